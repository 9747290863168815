//! `RoomClaim`: keeps the last free place of a mailbox for the senders that wait.
//!
//! A waiting sender is woken when there is room, and queues its message a moment later. Casts don't
//! wait, so a steady stream of them could take each place in that moment.

use std::sync::{Arc, Weak};

use super::shared::{CLAIMED, Header, State};
use super::{AnyMailbox, Overflow};
use crate::sync::Ordering;

/// While one exists, senders that don't wait leave the last free place of the mailbox empty.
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
        let is_claimed = self.may_be_claimed() && self.update_claimed(state);
        usize::from(is_claimed && state.overflow == Overflow::Refuse)
    }

    /// Returns `true` if a claim exists. Otherwise clears the flag, which a dropped claim can't do.
    #[cold]
    fn update_claimed(&self, state: &State) -> bool {
        let extras = state.existing_extras();
        let is_claimed = extras.is_some_and(|extras| extras.claims.0.strong_count() > 0);
        if !is_claimed {
            self.pressure.fetch_and(!CLAIMED, Ordering::Relaxed);
        }
        is_claimed
    }
}
