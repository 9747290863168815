//! Keeps the failure of a start that is not awaited, for the calls that come too late for `init`.
//!
//! Such a call races with `init`. It should report the same reason whether it wins or loses.
//!
//! If such a process ends in `init`, it keeps its link, and logs the reason.

use std::task::{Context, Poll};

use super::shared::{Header, UNAWAITED};
use super::{AnyMailbox, Mailbox, RoomClaim};
use crate::call::CallError;
use crate::exit::ExitReason;
use crate::sync::Ordering;

impl<M> Mailbox<M> {
    /// Returns the error of a call that this mailbox has refused because it is sealed. Waits if a
    /// start is failing, and its reason is not known yet.
    #[doc(hidden)]
    pub fn poll_refusal(&self, claim: &mut Option<RoomClaim>, cx: &Context<'_>) -> Poll<CallError> {
        self.as_any().poll_refusal(claim, cx)
    }
}

impl AnyMailbox<'_> {
    pub(crate) fn mark_unawaited(&self) {
        let _locked = self.locked.lock();
        self.header.pressure.fetch_or(UNAWAITED, Ordering::Relaxed);
    }

    /// Records that the process ends, but not in its `init`.
    #[cold]
    pub(crate) fn clear_unawaited(&self) {
        let _locked = self.locked.lock();
        let pressure = &self.header.pressure;
        pressure.fetch_and(!UNAWAITED, Ordering::Relaxed);
    }

    fn poll_refusal(&self, claim: &mut Option<RoomClaim>, cx: &Context<'_>) -> Poll<CallError> {
        let mut locked = self.locked.lock();
        let state = &mut locked.state;
        if !self.header.is_unawaited() || state.received > 0 {
            return Poll::Ready(CallError::NoProcess);
        }
        if state.phase.has_ended() {
            let reason = state.control.as_ref().and_then(|left| left.exit.clone());
            return Poll::Ready(CallError::Exited(reason.unwrap_or(ExitReason::Normal)));
        }

        let extras = state.extras();
        if let Some(notes) = &extras.exit_notes
            && let Some(reason) = &notes.failed_init
        {
            return Poll::Ready(CallError::Exited(reason.clone()));
        }
        // The reason is recorded before the mailbox is closed, which wakes the senders.
        let _dropped_after_the_lock = self.header.add_sender(state, claim, cx.waker(), None);
        drop(locked);
        Poll::Pending
    }
}

impl Header {
    #[inline]
    pub(crate) fn is_unawaited(&self) -> bool {
        self.pressure.load(Ordering::Relaxed) & UNAWAITED != 0
    }
}
