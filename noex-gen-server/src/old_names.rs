//! The names of earlier releases, which the documentation no longer shows.

use std::num::NonZeroUsize;

use crate::{GenServer, Start};

impl<S: GenServer> Start<S> {
    #[deprecated(note = "use `mailbox_capacity(NonZeroUsize::MAX)`")]
    #[doc(hidden)]
    pub fn mailbox_unbounded(self) -> Self {
        self.mailbox_capacity(NonZeroUsize::MAX)
    }
}
