//! Pure: reservations, the tentative claims of children that stand by for a name.
//!
//! A reservation has no process, so calls by the name wait. It ends when a process of its node
//! registers the name.

use std::sync::Arc;

use noex_core::Pid;

use crate::proto::claim::{Claim, ClaimHistory};
use crate::proto::entries::entry::{Entry, Key};
use crate::proto::event::Now;
use crate::proto::machine::Machine;

/// What a standby finds when it looks at its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Prospect {
    /// The name has no claim.
    Free,
    /// This process has the name, but its node is stopping.
    Offered(Pid),
    /// This process has the name.
    Held(Pid),
    /// Nothing can be done before the claims change.
    Undecided,
    /// The reservation of this standby is granted.
    Granted,
}

impl Machine {
    /// Reserves a name, unless it is taken.
    pub(in crate::proto) fn reserve(&mut self, name: Arc<str>, now: Now) {
        if matches!(
            self.prospect(&name, None),
            Prospect::Free | Prospect::Offered(_)
        ) {
            let claim = Claim::reservation(self.me, self.clock.tick(now.wall));
            self.asking.add(Arc::clone(&name), claim.history);
            self.add_local(Entry::Claim { name, claim });
        }
    }

    /// Releases the reservation with this history, if it still exists.
    pub(in crate::proto) fn cancel_reservation(&mut self, name: Arc<str>, history: ClaimHistory) {
        if self.reservation(&name) == Some(history) {
            self.release_local(&Key::Name(name));
        }
    }

    /// Returns the history of this node's reservation of a name.
    pub(crate) fn reservation(&self, name: &str) -> Option<ClaimHistory> {
        let claim = self.table.claim(name, self.me)?;
        if claim.is_reservation() {
            Some(claim.history)
        } else {
            None
        }
    }

    /// Returns the prospect of the standby that has made the reservation `own`, if any.
    pub(crate) fn prospect(&self, name: &str, own: Option<ClaimHistory>) -> Prospect {
        // A node that is stopping takes over no names.
        if self.is_draining {
            return Prospect::Undecided;
        }
        match self.table.winner(name) {
            None => Prospect::Free,
            Some(claim) if Some(claim.history) == own && !self.asking.is_pending(name) => {
                Prospect::Granted
            }
            Some(claim) if claim.is_tentative() => Prospect::Undecided,
            Some(claim) if claim.is_offered() => Prospect::Offered(claim.pid),
            Some(claim) => match claim.process() {
                Some(holder) => Prospect::Held(holder),
                None => Prospect::Undecided,
            },
        }
    }
}
