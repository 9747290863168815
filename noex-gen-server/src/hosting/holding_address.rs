//! `Unplaced`: the address of an entity or a distributed child that can't take messages yet. This is
//! not part of the public API.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use noex_core::id::KeyedId;
use noex_core::{CallError, LocalNode, Pid, Target, TraceContext, codec};

use crate::casts::into_cast;
use crate::hosting::mail::{EncodedLater, Mail};
use crate::{GenServer, Request};

/// A cast of this size fills the queues of a table, so a larger one is not measured to its end.
const MEASURED_SIZE_MAX: usize = 16 << 20;

/// Keeps messages until their servers can take them. Implemented by noex-placement.
pub trait HoldMail: Send + Sync {
    /// Queues `mail` after the other messages for `to`.
    ///
    /// # Errors
    /// Returns the message and the cause, for example if too many messages are waiting.
    #[expect(clippy::result_large_err, reason = "the error contains the message")]
    fn hold(
        &self,
        node: &LocalNode,
        to: &Arc<KeyedId>,
        mail: Mail,
    ) -> Result<(), (Mail, CallError)>;

    /// Returns the process of `to`, if it owns children and the running process is below it.
    fn owner_of_sender(&self, node: &LocalNode, to: &KeyedId) -> Option<Pid>;
}

/// The address of an entity or a distributed child that can't take messages yet. They wait in a table.
#[derive(Clone)]
pub struct Unplaced {
    pub(crate) node: LocalNode,
    pub(crate) id: Arc<KeyedId>,
    table: Arc<dyn HoldMail>,
    /// Whether this node hosts such servers, or has done so.
    pub(crate) is_host: bool,
}

impl Unplaced {
    /// Creates the address.
    pub fn new(node: LocalNode, id: &KeyedId, table: Arc<dyn HoldMail>, is_host: bool) -> Self {
        let id = Arc::new(id.clone());
        Self {
            node,
            id,
            table,
            is_host,
        }
    }

    /// Returns the target for messages that are already encoded.
    pub(crate) fn target(&self) -> Target {
        Target::Keyed {
            node: self.node.creation(),
            id: Arc::clone(&self.id),
        }
    }

    /// Queues a call. Fails with [`CallError::Full`] if too many messages are waiting, and with
    /// [`CallError::Deadlock`] if the server is exiting and waits for the caller to stop.
    pub(crate) fn hold_call<S: GenServer>(
        &self,
        call: Request<S>,
        timeout: Duration,
    ) -> Result<EncodedLater, CallError> {
        // If the server exits later and waits for the caller, the deadlock detector fails the call.
        if let Some(owner) = self.table.owner_of_sender(&self.node, &self.id)
            && let Ok(owner) = self.node.find::<Request<S>>(owner)
            && let Some(guard) = call.guard()
        {
            guard.note_receiver(&owner);
        }

        let encoded = EncodedLater::default();
        let size = size_of::<Request<S>>();
        let mail = Mail::of_request(call, size, Some(timeout), Some(Arc::clone(&encoded)));
        match self.table.hold(&self.node, &self.id, mail) {
            Ok(()) => Ok(encoded),
            Err((_call, error)) => Err(error),
        }
    }

    /// Queues a cast, or returns it with the cause. No limit refuses a cast that `is_accepted`.
    pub(crate) fn hold_cast<S: GenServer>(
        &self,
        cast: S::Cast,
        is_accepted: bool,
    ) -> Result<(), (S::Cast, CallError)> {
        // No caller waits for a cast, so only its size limits the memory of the queue.
        let size = match codec::encode_value_within(&cast, MEASURED_SIZE_MAX) {
            Ok(encoded) => encoded.len(),
            Err(CallError::TooLarge { size, .. }) => size,
            Err(_only_local) => size_of::<Request<S>>(),
        };
        let request = Request::<S>::cast(cast, TraceContext::current());
        let mut mail = Mail::of_request(request, size, None, None);
        if is_accepted {
            mail.accept();
        }
        let Err((mail, error)) = self.table.hold(&self.node, &self.id, mail) else {
            return Ok(());
        };
        let Some(request) = mail.into_request::<S>() else {
            unreachable!("the table returns the same cast")
        };
        Err((into_cast(request), error))
    }
}

impl fmt::Debug for Unplaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Unplaced({:?})", self.id.key)
    }
}
