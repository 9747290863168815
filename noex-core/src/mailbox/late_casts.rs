//! Refuses the casts that would arrive behind a request to stop.
//!
//! A server handles nothing behind a request to stop. Handling later casts would let a fast sender
//! prolong the stop by a whole mailbox.
//!
//! These are not refused:
//!
//! - A cast to an entity, to a distributed child, or to a child whose mailbox will be kept. The
//!   next process gets it.
//! - A server's cast to itself. Handling it would never end a loop, so it is dropped and logged.
//! - A cast that a durable sender has held for its commit. The sender already has `Ok`, so the cast
//!   is dropped and logged.
//! - A call. Its caller gets an error anyway.
//!
//! A refusal can fail the sender, and a link would pass that on. So once a server has refused a
//! cast, only a kill or its parent's exit ends it over a link.

use super::shared::{Header, INHERITED, STOP_QUEUED, State};
use super::{AnyMailbox, Mailbox};
use crate::process::is_mailbox_of_current_process;
use crate::sync::Ordering;

/// What a mailbox does with the casts of this node: `Accepted ─► Unwanted ─► Refused`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum LateCasts {
    #[default]
    Accepted,
    /// The server is stopping, and refuses them.
    Unwanted,
    /// It has refused at least one.
    Refused,
}

impl<M> Mailbox<M> {
    /// Returns `true` if a cast of the running code is refused, because the server stops or has ended.
    #[doc(hidden)]
    #[must_use]
    pub fn refuses_cast(&self) -> bool {
        self.as_any().refuses_cast()
    }
}

impl AnyMailbox<'_> {
    /// Records that the messages which the process leaves behind go to another one.
    pub(crate) fn mark_inherited(&self) {
        let _locked = self.locked.lock();
        self.header.pressure.fetch_or(INHERITED, Ordering::Relaxed);
    }

    /// Refuses casts from now on, unless the messages are [inherited](Self::mark_inherited).
    pub(crate) fn refuse_late_casts(&self) {
        let pressure = &self.header.pressure;
        let mut locked = self.locked.lock();
        if locked.state.phase.is_closed() || pressure.load(Ordering::Relaxed) & INHERITED != 0 {
            return;
        }
        let late_casts = &mut locked.state.control().late_casts;
        if *late_casts == LateCasts::Accepted {
            *late_casts = LateCasts::Unwanted;
        }
        pressure.fetch_or(STOP_QUEUED, Ordering::Relaxed);
    }

    pub(crate) fn has_refused_late_cast(&self) -> bool {
        let locked = self.locked.lock();
        let control = locked.state.control.as_ref();
        control.is_some_and(|control| control.late_casts == LateCasts::Refused)
    }

    fn refuses_cast(&self) -> bool {
        let state = &mut self.locked.lock().state;
        state.phase.is_sealed()
            || (self.header.is_stop_queued() && self.header.refuses_late_cast(state))
    }
}

impl Header {
    /// Decides on a cast of the running code, after a request to stop was queued.
    #[cold]
    pub(super) fn refuses_late_cast(&self, state: &mut State) -> bool {
        let Some(control) = &mut state.control else {
            return false;
        };
        // An error would fail the server's own handler, and with it the messages before the stop.
        if control.late_casts == LateCasts::Accepted
            || is_mailbox_of_current_process(std::ptr::from_ref(self).addr())
        {
            return false;
        }
        control.late_casts = LateCasts::Refused;
        true
    }
}
