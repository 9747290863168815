//! `RoomClaim`: keeps the last free place of a mailbox for the senders that wait.
//!
//! A waiting sender is woken when there is room, and queues its message a moment later. Casts don't
//! wait, so a steady stream of them could take each place in that moment.

use std::sync::{Arc, Weak};

use super::shared::{CLAIMED, Header, State};
use super::{AnyMailbox, Overflow};
use crate::process::is_mailbox_of_current_process;
use crate::sync::Ordering;

/// A claim on room in a mailbox. While a claim exists, senders that don't wait leave one slot for
/// senders that do: the last free slot, or the last slot of the overdraft.
#[derive(Debug)]
pub struct RoomClaim {
    _shared: Arc<()>,
}

/// The mailbox's side of its claims.
#[derive(Debug, Default)]
pub(super) struct Claims(Weak<()>);

impl AnyMailbox<'_> {
    pub(super) fn claim_room(&self) -> RoomClaim {
        let mut locked = self.locked.lock();
        let claims = &mut locked.state.extras().claims;
        let shared = claims.0.upgrade().unwrap_or_default();
        claims.0 = Arc::downgrade(&shared);
        self.header.pressure.fetch_or(CLAIMED, Ordering::Relaxed);
        RoomClaim { _shared: shared }
    }

    pub(super) fn is_last_place_claimed(&self) -> bool {
        if !self.header.may_be_claimed() {
            return false;
        }
        let locked = self.locked.lock();
        self.header.claims_apply(&locked.state) && !self.header.has_room(locked.items.len() + 1)
    }
}

impl Header {
    /// Returns `false` if there is no claim. It can return `true` after the last one was dropped.
    #[inline]
    pub(super) fn may_be_claimed(&self) -> bool {
        self.pressure.load(Ordering::Relaxed) & CLAIMED != 0
    }

    /// Returns the number of places that a sender must leave empty if it does not wait: 0 or 1.
    #[inline]
    pub(super) fn claimed_places(&self, state: &State) -> usize {
        usize::from(self.may_be_claimed() && self.claims_apply(state))
    }

    /// Returns `true` if the running code must respect a claim.
    #[cold]
    fn claims_apply(&self, state: &State) -> bool {
        // The holder of a claim may not be polled any more, and must not close an idle mailbox.
        let is_idle = self.is_receiver_waiting();
        // A server that drives itself with casts needs the place of the message that it handles.
        let is_own = is_mailbox_of_current_process(std::ptr::from_ref(self).addr());
        self.update_claimed(state) && state.overflow == Overflow::Refuse && !is_idle && !is_own
    }

    /// Returns `true` if a claim exists. Otherwise clears the flag, which a dropped claim can't do.
    fn update_claimed(&self, state: &State) -> bool {
        let extras = state.existing_extras();
        let is_claimed = extras.is_some_and(|extras| extras.claims.0.strong_count() > 0);
        if !is_claimed {
            self.pressure.fetch_and(!CLAIMED, Ordering::Relaxed);
        }
        is_claimed
    }
}
