//! Pure: `Lag`, which decides what calls a server refuses while it is behind.
//!
//! Calls are handled in order. Under overload, each would begin just before its deadline, and its
//! reply would be late. `docs/design/overload.md` has the reasons for the rules.

use std::collections::VecDeque;
use std::time::Duration;

use crate::call::CallTime;

/// How many calls or messages an estimate rests on, at least.
const SAMPLES: usize = 16;

/// The pace is also an average over at least this time, because a durable server can take a thousand
/// messages at once, and then wait for their commit.
const PERIOD_MIN: Duration = Duration::from_millis(500);

/// A server whose mailbox never becomes empty has caught up after this time without a failed call.
const CALM_TIME: Duration = Duration::from_mins(1);

/// What is known of a server that is behind. Times are those of the node's uptime.
#[derive(Debug)]
pub(super) struct Lag {
    /// The messages of the previous period, and those of the current one.
    periods: [Period; 2],
    /// How long the latest calls took from their start to their reply.
    answers: VecDeque<Duration>,
    /// When the last handler has ended.
    handled_at: Duration,
    /// When a call has last timed out, or was refused.
    failed_at: Duration,
    /// Whether no handler runs for the current message.
    is_passed: bool,
    measured: Measured,
}

#[derive(Debug, Clone, Copy, Default)]
struct Period {
    time: Duration,
    messages: u32,
}

/// The call whose answer is being timed. There is one at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Measured {
    Nothing,
    UntilHandled { began: Duration },
    UntilStored { began: Duration },
}

impl Lag {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            periods: [Period::default(); 2],
            answers: VecDeque::with_capacity(SAMPLES),
            handled_at: now,
            failed_at: now,
            is_passed: false,
            measured: Measured::Nothing,
        }
    }

    /// Records that a call has timed out in the mailbox, or was refused.
    pub(super) const fn handle_failed(&mut self, now: Duration) {
        self.failed_at = now;
    }

    /// Records that no handler runs for the current message.
    pub(super) const fn handle_passed(&mut self) {
        self.is_passed = true;
    }

    /// Records that the handler of a call begins. Returns `true` if its reply `is_held` until a
    /// commit, and [`handle_stored`](Self::handle_stored) must follow.
    pub(super) fn handle_call(&mut self, is_held: bool, now: Duration) -> bool {
        if self.measured != Measured::Nothing {
            return false;
        }
        self.measured = if is_held {
            Measured::UntilStored { began: now }
        } else {
            Measured::UntilHandled { began: now }
        };
        is_held
    }

    /// Records that the commit of the measured call is stored.
    pub(super) fn handle_stored(&mut self, now: Duration) {
        if let Measured::UntilStored { began } = self.measured {
            self.add_answer(now.saturating_sub(began));
        }
    }

    /// Records that the server is done with a message.
    pub(super) fn handle_done(&mut self, now: Duration) {
        if std::mem::take(&mut self.is_passed) {
            // Its time counts for the next message, so that refusals don't make the server seem fast.
            return;
        }
        if let Measured::UntilHandled { began } = self.measured {
            self.add_answer(now.saturating_sub(began));
        }

        let [previous, current] = &mut self.periods;
        current.time += now.saturating_sub(self.handled_at);
        current.messages += 1;
        self.handled_at = now;
        if current.messages as usize >= SAMPLES && current.time >= PERIOD_MIN {
            *previous = std::mem::take(current);
        }
    }

    /// Returns `true` if the server is no longer behind, with so many messages `waiting`.
    pub(super) fn is_over(&self, waiting: usize, now: Duration) -> bool {
        waiting == 0 || now.saturating_sub(self.failed_at) >= CALM_TIME
    }

    /// Returns `true` if a call must not begin at its turn, with so many messages `waiting` after it.
    pub(super) fn is_too_late(&self, call: CallTime, waiting: usize) -> bool {
        // If the next calls fit, a refusal saves none of them. Without this condition, callers in a
        // loop that just fit would be refused again and again.
        let is_overloaded = self.time_for(waiting).saturating_add(self.answer()) > call.timeout;
        is_overloaded && call.left < self.time_needed(call)
    }

    /// Returns `true` if a new call would be too late after so many `waiting` messages.
    pub(super) fn has_no_chance(&self, call: CallTime, waiting: usize) -> bool {
        waiting > 0 && self.time_for(waiting) > call.left.saturating_sub(self.time_needed(call))
    }

    fn add_answer(&mut self, time: Duration) {
        if self.answers.len() == SAMPLES {
            self.answers.pop_front();
        }
        self.answers.push_back(time);
        self.measured = Measured::Nothing;
    }

    /// Returns how much of its time a call must have left when it begins.
    fn time_needed(&self, call: CallTime) -> Duration {
        // The caller must be woken, and a remote one is a round trip away, which is not measured.
        let way_back = call.timeout / if call.is_remote { 20 } else { 50 };
        // A call that has hardly waited always begins. It shows whether the server is fast again.
        let most = call.timeout - call.timeout / 10;
        (self.answer().saturating_mul(2) + way_back).min(most)
    }

    /// Returns a time within which three of four calls are answered once they have begun.
    fn answer(&self) -> Duration {
        let mut times = [Duration::ZERO; SAMPLES];
        let times = &mut times[..self.answers.len()];
        if times.is_empty() {
            return self.time_for(1);
        }
        for (place, time) in times.iter_mut().zip(&self.answers) {
            *place = *time;
        }
        *times.select_nth_unstable(times.len() * 3 / 4).1
    }

    /// Returns how long the server takes for so many messages.
    fn time_for(&self, messages: usize) -> Duration {
        let [previous, current] = self.periods;
        let measured = previous.messages + current.messages;
        let each = (previous.time + current.time) / measured.max(1);
        each.saturating_mul(u32::try_from(messages).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// A local call with a time-out of 5 s.
    const fn call(left: u64) -> CallTime {
        CallTime {
            timeout: ms(5_000),
            left: ms(left),
            is_remote: false,
        }
    }

    /// Lets a server handle calls that take these times.
    fn after_calls(times: impl IntoIterator<Item = u64>) -> Lag {
        let mut now = Duration::ZERO;
        let mut lag = Lag::new(now);
        for time in times {
            assert!(!lag.handle_call(false, now));
            now += ms(time);
            lag.handle_done(now);
        }
        lag
    }

    #[test]
    fn nothing_is_refused_before_a_message_was_measured() {
        let lag = after_calls([]);
        assert!(!lag.is_too_late(call(1), 10_000));
        assert!(!lag.has_no_chance(call(5_000), 10_000));
    }

    #[test]
    fn a_call_is_too_late_if_it_has_little_time_and_the_next_ones_do_not_fit() {
        let lag = after_calls([10; 20]);
        assert!(lag.is_too_late(call(119), 1_000));
        assert!(!lag.is_too_late(call(120), 1_000));
        assert!(!lag.is_too_late(call(20), 499));
    }

    #[test]
    fn a_remote_call_needs_more_time() {
        let remote = CallTime {
            is_remote: true,
            ..call(200)
        };
        assert!(after_calls([10]).is_too_late(remote, 1_000));
    }

    #[test]
    fn a_call_that_has_hardly_waited_begins_however_slow_the_server_was() {
        let lag = after_calls([60_000]);
        assert!(!lag.is_too_late(call(4_500), 1_000));
        assert!(!lag.has_no_chance(call(5_000), 0));
    }

    #[test]
    fn frequent_slow_calls_set_the_time_that_is_needed_and_rare_ones_do_not() {
        let frequent = after_calls([1, 1, 300].repeat(10));
        assert!(frequent.is_too_late(call(500), 1_000));
        let rare = after_calls([10; 15].into_iter().chain([1_000]));
        assert!(!rare.is_too_late(call(500), 1_000));
    }

    #[test]
    fn a_new_call_has_no_chance_after_more_messages_than_fit_into_its_time() {
        let lag = after_calls([10; 100]);
        assert!(!lag.has_no_chance(call(5_000), 488));
        assert!(lag.has_no_chance(call(5_000), 489));
    }

    #[test]
    fn refusals_do_not_make_a_server_seem_fast() {
        let mut lag = after_calls([10]);
        for _ in 0..100 {
            lag.handle_passed();
            lag.handle_done(ms(10));
        }
        assert_eq!(lag.time_for(100), ms(1_000));
    }

    #[test]
    fn the_pace_follows_a_server_that_is_fast_again() {
        let lag = after_calls([1_000; 20].into_iter().chain([10; 100]));
        assert_eq!(lag.time_for(1), ms(10));
        assert_eq!(lag.answer(), ms(10));
    }

    #[test]
    fn the_answer_of_a_durable_server_includes_its_commit() {
        let mut lag = Lag::new(ms(0));
        assert!(lag.handle_call(true, ms(0)));
        lag.handle_done(ms(10));
        assert!(!lag.handle_call(true, ms(10)), "one is measured at a time");
        lag.handle_stored(ms(400));
        assert_eq!(lag.answer(), ms(400));
    }

    #[test]
    fn a_server_catches_up_with_an_empty_mailbox_or_a_calm_minute() {
        let mut lag = Lag::new(ms(0));
        lag.handle_failed(ms(1_000));
        assert!(lag.is_over(0, ms(1_000)));
        assert!(!lag.is_over(1, ms(60_999)));
        assert!(lag.is_over(1, ms(61_000)));
    }
}
