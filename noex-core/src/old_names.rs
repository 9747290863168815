//! The names of earlier releases, which the documentation no longer shows.

use std::collections::BTreeSet;
use std::future::Future;
use std::num::NonZeroUsize;
use std::sync::Arc;

use crate::inspect::ProcessType;
use crate::mailbox::Incoming;
use crate::process::{Process, Receiver, SpawnOptions};
use crate::{Creation, ExitReason, LocalNode};

#[deprecated(note = "use `ProcessType`")]
#[doc(hidden)]
pub type Nature = ProcessType;

impl<M: Send + 'static> Receiver<M> {
    #[deprecated(note = "use `recv`")]
    #[doc(hidden)]
    pub async fn next(&mut self) -> Incoming<M> {
        self.recv().await
    }

    #[deprecated(note = "use `recv_matching`")]
    #[doc(hidden)]
    pub async fn next_where(&mut self, wanted: impl FnMut(&Incoming<M>) -> bool) -> Incoming<M> {
        self.recv_matching(wanted).await
    }
}

impl SpawnOptions {
    #[deprecated(note = "use `capacity(NonZeroUsize::MAX)`")]
    #[doc(hidden)]
    #[must_use]
    pub const fn unbounded(self) -> Self {
        self.capacity(NonZeroUsize::MAX)
    }
}

impl LocalNode {
    #[deprecated(note = "use `dependent_peers`")]
    #[doc(hidden)]
    #[must_use]
    pub fn bound_to(&self) -> BTreeSet<Creation> {
        self.dependent_peers()
    }

    #[deprecated(note = "use `spawn_with_init`")]
    #[doc(hidden)]
    pub fn spawn_started<M, I, L, B>(&self, options: SpawnOptions, body: B) -> Arc<Process<M>>
    where
        M: Send + 'static,
        I: Future<Output = Result<L, ExitReason>> + Send + 'static,
        L: Future<Output = ExitReason> + Send + 'static,
        B: FnOnce(Receiver<M>) -> I,
    {
        self.spawn_with_init(options, body)
    }
}
