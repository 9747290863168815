//! Pure: `DeferredReplies`, which times the replies that are sent after their handlers have returned.
//!
//! Such a reply may wait for work, as in a task, or be held on purpose, as in a long poll. So its
//! time only counts for calls of its own kind, and only after the mailbox has made one of them late.
//!
//! One call of each kind is timed at a time. After each message, the server checks whether that
//! call's reply handle still exists. So sending a reply reads no clock, and a reply after the
//! deadline is measured too.
//!
//! A task that takes more than half of the timeout is taken for a long poll, so a storm of such
//! calls can last. A long poll is taken for work if it waits in the mailbox for that long, and is
//! then answered late. While prompt calls alone overload a server, they leave too little time for
//! deferred replies with the same timeout.

use std::time::Duration;

use super::answer_times::AnswerTimes;
use crate::call::{CallKind, CallTime};
use crate::sorted::SortedMap;

/// A peer chooses the names of its calls, so the number of kinds needs a limit.
const KINDS_MAX: usize = 64;

/// A reply that takes longer than this, or than half of its timeout, is held on purpose.
const WORK_TIME_MAX: Duration = Duration::from_mins(1);

/// The deferred replies of a server that is behind. Times are those of the node's uptime.
#[derive(Debug, Default)]
pub(super) struct DeferredReplies {
    /// The calls that are being timed. There is one of each kind at a time.
    timed: SortedMap<CallKind, Timed>,
    histories: SortedMap<CallKind, History>,
}

#[derive(Debug, Clone, Copy)]
struct Timed {
    call: CallTime,
    began: Duration,
    /// Whether the call was still unanswered after its handler.
    is_deferred: bool,
}

#[derive(Debug, Default)]
struct History {
    times: AnswerTimes,
    /// Without a new measurement, the history ends then. A kind that is always refused could
    /// otherwise never show that it is fast again.
    expires_at: Duration,
    /// When a reply that was not held on purpose has last missed its deadline.
    late_at: Option<Duration>,
}

impl DeferredReplies {
    /// Records that the handler of a call begins. Returns `true` if the call is timed, so that
    /// [`handle_status`](Self::handle_status) must follow after each message.
    pub(super) fn handle_call(&mut self, call: CallTime, now: Duration) -> bool {
        if self.timed.contains_key(&call.kind) || self.timed.len() == KINDS_MAX {
            return false;
        }
        let timed = Timed {
            call,
            began: now,
            is_deferred: false,
        };
        self.timed.insert(call.kind, timed);
        true
    }

    /// Records whether the timed call of a kind has been answered. Returns `true` if it is still timed.
    pub(super) fn handle_status(
        &mut self,
        kind: CallKind,
        is_answered: bool,
        now: Duration,
    ) -> bool {
        let timed = self.timed.get_mut(&kind).expect("the call is timed");
        let call = timed.call;
        let time = now.saturating_sub(timed.began);
        let is_held = time > WORK_TIME_MAX.min(call.timeout / 2);
        if !is_answered && !is_held {
            timed.is_deferred = true;
            return true;
        }

        if timed.is_deferred
            && let Some(history) = self.renew_history(call, now)
        {
            if is_held {
                history.times.add(Duration::ZERO);
            } else {
                history.times.add(time);
                if time >= call.left_for_answer() {
                    history.late_at = Some(now);
                }
            }
        }
        self.timed.remove(&kind);
        false
    }

    /// Returns how long the reply to a call will take, or zero if none of its kind has been late.
    pub(super) fn usual_time(&self, call: CallTime, now: Duration) -> Duration {
        match self.histories.get(&call.kind) {
            Some(history) if self.were_late(call, now) => history.times.usual(),
            Some(_) | None => Duration::ZERO,
        }
    }

    /// Returns `true` if a reply of the same kind as `call` was late, and that kind is not forgotten.
    pub(super) fn were_late(&self, call: CallTime, now: Duration) -> bool {
        let history = self.histories.get(&call.kind);
        history.is_some_and(|history| history.late_at.is_some() && now < history.expires_at)
    }

    /// Returns `true` if a reply of the same kind as `call` was late recently.
    pub(super) fn are_late(&self, call: CallTime, now: Duration) -> bool {
        let history = self.histories.get(&call.kind);
        let late_at = history.and_then(|history| history.late_at);
        late_at.is_some_and(|at| now.saturating_sub(at) < call.recent_time())
    }

    /// Returns the history for a new measurement, unless there are too many kinds.
    fn renew_history(&mut self, call: CallTime, now: Duration) -> Option<&mut History> {
        self.histories.retain(|_, history| now < history.expires_at);
        if self.histories.len() == KINDS_MAX && !self.histories.contains_key(&call.kind) {
            return None;
        }
        let history = self.histories.entry(call.kind).or_default();
        history.expires_at = now + call.recent_time().min(2 * WORK_TIME_MAX);
        Some(history)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn call(left: u64) -> CallTime {
        CallTime::new(ms(5_000), ms(left), false)
    }

    /// Times three calls. Each has `left` until its deadline, and its reply takes `time`.
    fn after_replies(left: u64, time: u64) -> DeferredReplies {
        let call = call(left);
        let mut replies = DeferredReplies::default();
        for began in [0, time, 2 * time].map(ms) {
            assert!(replies.handle_call(call, began));
            assert!(replies.handle_status(call.kind, false, began));
            assert!(!replies.handle_call(call, began), "one is timed at a time");
            assert!(!replies.handle_status(call.kind, true, began + ms(time)));
        }
        replies
    }

    #[test]
    fn late_replies_count_for_their_own_kind_until_they_expire() {
        let replies = after_replies(100, 300);
        assert_eq!(replies.usual_time(call(100), ms(900)), ms(300));
        assert_eq!(replies.usual_time(call(100), ms(10_900)), ms(0));

        let other = call(100).with_kind(CallKind::of(&Some(())));
        assert_eq!(replies.usual_time(other, ms(900)), ms(0));
    }

    #[test]
    fn replies_that_are_in_time_or_held_on_purpose_do_not_count() {
        for (left, time) in [(2_000, 1_900), (100, 2_600)] {
            let replies = after_replies(left, time);
            assert_eq!(replies.usual_time(call(100), ms(3 * time)), ms(0));
            assert!(!replies.are_late(call(100), ms(3 * time)));
        }
    }

    #[test]
    fn a_reply_that_never_comes_lets_the_next_call_be_timed() {
        let mut replies = DeferredReplies::default();
        assert!(replies.handle_call(call(100), ms(0)));
        assert!(!replies.handle_status(call(100).kind, false, ms(2_501)));
        assert!(replies.handle_call(call(100), ms(2_501)));
    }
}
