//! `Notes`: what a detailed call has reached so far.

use noex_core::{CallError, Creation, LocalNode};

use super::call_failure::Facts;
use super::{Addressee, CallFailure};

/// What a detailed call has reached so far.
#[derive(Default)]
pub(crate) struct Notes {
    /// The name of the message, after it was built.
    message: Option<&'static str>,
    caller: Option<LocalNode>,
    /// The node on which an attempt has last failed.
    reached: Option<Creation>,
}

impl Notes {
    /// Records that `message` was built on the node `caller`.
    #[cold]
    pub(crate) fn built(&mut self, message: &'static str, caller: &LocalNode) {
        self.message = Some(message);
        self.caller = Some(caller.clone());
    }

    /// Records that an attempt has failed. `holder` had its reply handle, if that was encoded.
    pub(crate) fn failed(&mut self, error: &CallError, holder: Option<Creation>) {
        let own = self.caller.as_ref().map(LocalNode::creation);
        match holder.filter(|holder| Some(*holder) != own) {
            Some(other) => self.reached = Some(other),
            // It may have waited here for another node.
            None if error.is_not_executed() && !error.is_not_understood() => {}
            None => self.reached = own,
        }
    }

    /// Describes a failed call to the server or protocol `server`. `unsent` is the name of its message, if
    /// the call has failed before that was built.
    pub(crate) fn into_failure(
        self,
        error: CallError,
        server: &'static str,
        to: Addressee,
        unsent: Option<&'static str>,
    ) -> CallFailure {
        let is_here = self.reached == self.caller.as_ref().map(LocalNode::creation);
        let reached = match (self.caller, self.reached) {
            (Some(caller), Some(reached)) => caller.last_id_of(reached),
            (None, _) | (_, None) => None,
        };

        let node = match error {
            // An earlier attempt may have been refused by another node.
            CallError::NoConnection { sent: false } => to.node.or(reached),
            // It may have waited here for another node.
            CallError::Timeout | CallError::DeadlineInherited if is_here => to.node.or(reached),
            _ => reached.or(to.node),
        };

        CallFailure(Box::new(Facts {
            error,
            message: self.message.or(unsent).unwrap_or("unknown"),
            server,
            address: to.address,
            node,
        }))
    }
}
