//! Pure: `Lag`, which decides what calls a server refuses while it is behind.
//!
//! Calls are handled in order. Under overload, each would begin just before its deadline, and its
//! reply would be late. `docs/design/overload.md` has the reasons for the rules.

use std::collections::VecDeque;
use std::time::Duration;

use crate::call::CallTime;

/// How many calls or messages an estimate rests on, once there were so many.
const SAMPLES: usize = 16;

/// With fewer answers, a single slow one would decide.
const ANSWERS_MIN: usize = 3;

/// The pace is also an average over at least this time, because a durable server can take a thousand
/// messages at once, and then wait for their commit.
const PERIOD_MIN: Duration = Duration::from_millis(500);

/// A server whose mailbox never becomes empty has caught up after this time without a failed call.
const CALM_TIME: Duration = Duration::from_mins(1);

/// The time for the round trip to a remote caller, which is not measured. The part of its time-out
/// is too short for a call that has spent most of its time waiting for credit.
const ROUND_TRIP: Duration = Duration::from_millis(150);

/// How long stricter rules apply, at least, after a call did not fit, or has timed out.
const OVERFLOW_TIME: Duration = Duration::from_secs(10);

/// What is known of a server that is behind. Times are those of the node's uptime.
#[derive(Debug)]
pub(super) struct Lag {
    /// The messages of the previous period, and those of the current one.
    periods: [Period; 2],
    /// How long the latest calls took from their start to their reply.
    answers: VecDeque<Duration>,
    /// A time within which three of four of them were answered. Each refusal needs it.
    answer: Duration,
    /// The shortest of these times.
    answer_min: Duration,
    /// When the last handler has ended.
    handled_at: Duration,
    /// When a call has last timed out, or was refused.
    failed_at: Duration,
    /// When a call has last timed out in the mailbox.
    timed_out_at: Duration,
    /// When a new call has last found more messages than fit into its time-out.
    overflowed_at: Option<Duration>,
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
            answer: Duration::ZERO,
            answer_min: Duration::ZERO,
            handled_at: now,
            failed_at: now,
            timed_out_at: now,
            overflowed_at: None,
            is_passed: false,
            measured: Measured::Nothing,
        }
    }

    /// Records that a call has timed out in the mailbox.
    pub(super) const fn handle_timed_out(&mut self, now: Duration) {
        self.timed_out_at = now;
        self.failed_at = now;
    }

    /// Records that a call was refused.
    pub(super) const fn handle_refused(&mut self, now: Duration) {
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

    /// Records that a call arrives after so many `waiting` messages. Returns `true` if it would be
    /// too late at its turn.
    pub(super) fn handle_new(&mut self, call: CallTime, waiting: usize, now: Duration) -> bool {
        if waiting == 0 {
            return false;
        }
        if !self.fits(call, waiting) {
            self.overflowed_at = Some(now);
            return true;
        }
        let wait_max = call.left.saturating_sub(self.time_needed(call));
        self.has_overflowed(call, now) && self.time_for(waiting) > wait_max
    }

    /// Returns `true` if the server is no longer behind, with so many messages `waiting`.
    pub(super) fn is_over(&self, waiting: usize, now: Duration) -> bool {
        waiting == 0 || now.saturating_sub(self.failed_at) >= CALM_TIME
    }

    /// Returns `true` if a call must not begin at its turn, with so many messages `waiting` after it.
    pub(super) fn is_too_late(&self, call: CallTime, waiting: usize, now: Duration) -> bool {
        if waiting > 0 && self.is_hopeless(call, now) {
            return true;
        }
        // If all calls fit, a refusal with a margin saves none of them. Without this condition,
        // callers in a loop that just fit would be refused again and again.
        let is_overloaded = !self.fits(call, waiting) || self.has_overflowed(call, now);
        is_overloaded && call.left < self.time_needed(call) + self.head_start(call, waiting)
    }

    /// Returns `true` if a call would only delay the next ones, so that they are late too. It may be
    /// of a faster kind than the measured ones, so this ends unless calls go on timing out.
    fn is_hopeless(&self, call: CallTime, now: Duration) -> bool {
        now.saturating_sub(self.timed_out_at) < OVERFLOW_TIME
            && call.left < self.answer_min.min(time_needed_max(call))
    }

    fn add_answer(&mut self, time: Duration) {
        if self.answers.len() == SAMPLES {
            self.answers.pop_front();
        }
        self.answers.push_back(time);
        self.measured = Measured::Nothing;

        if self.answers.len() >= ANSWERS_MIN {
            let mut times = Vec::from_iter(self.answers.iter().copied());
            times.sort_unstable();
            self.answer = times[(times.len() - 1) * 3 / 4];
            self.answer_min = times[0];
        }
    }

    /// Returns `true` if a call could be answered after so many messages, without any margin.
    fn fits(&self, call: CallTime, waiting: usize) -> bool {
        self.time_for(waiting).saturating_add(self.answer) <= call.timeout
    }

    /// Returns `true` if a new call did not fit lately. Refusals on arrival keep the mailbox short, so
    /// this ends regularly, and the mailbox then shows whether the overload lasts.
    fn has_overflowed(&self, call: CallTime, now: Duration) -> bool {
        let time = OVERFLOW_TIME.max(2 * call.timeout);
        self.overflowed_at
            .is_some_and(|at| now.saturating_sub(at) < time)
    }

    /// Returns how much of its time a call must have left when it begins.
    fn time_needed(&self, call: CallTime) -> Duration {
        let way_back = if call.is_remote {
            ROUND_TRIP.min(call.timeout / 3).max(call.timeout / 20)
        } else {
            call.timeout / 50
        };
        (2 * self.answer + way_back).min(time_needed_max(call))
    }

    /// Returns how much more time a call needs, so that its followers are not too late. They have
    /// arrived faster than the server handles them.
    fn head_start(&self, call: CallTime, waiting: usize) -> Duration {
        let backlog = self.time_for(waiting);
        if backlog <= call.timeout {
            return Duration::ZERO;
        }
        let surplus = 1.0 - call.timeout.div_duration_f64(backlog);
        let time = self.time_for(call.followers).mul_f64(surplus);
        time.min(call.timeout / 5)
    }

    /// Returns how long the server takes for so many messages.
    fn time_for(&self, messages: usize) -> Duration {
        let [previous, current] = self.periods;
        let measured = previous.messages + current.messages;
        let each = (previous.time + current.time) / measured.max(1);
        each.saturating_mul(u32::try_from(messages).unwrap_or(u32::MAX))
    }
}

/// A call that has hardly waited always begins. It shows whether the server is fast again.
fn time_needed_max(call: CallTime) -> Duration {
    call.timeout - call.timeout / 10
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// A local call with a time-out of 5 s.
    const fn call(left: u64) -> CallTime {
        CallTime {
            timeout: ms(5_000),
            left: ms(left),
            is_remote: false,
            followers: 0,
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
        let mut lag = after_calls([]);
        assert!(!lag.is_too_late(call(1), 10_000, NOW));
        assert!(!lag.handle_new(call(5_000), 10_000, NOW));
    }

    #[test]
    fn a_call_is_too_late_if_it_has_little_time_and_the_next_ones_do_not_fit() {
        let lag = after_calls([10; 20]);
        assert!(lag.is_too_late(call(119), 1_000, NOW));
        assert!(!lag.is_too_late(call(120), 1_000, NOW));
        assert!(!lag.is_too_late(call(20), 499, NOW));
    }

    #[test]
    fn a_call_without_the_time_for_the_fastest_answer_is_too_late_even_if_the_next_ones_fit() {
        let mut lag = after_calls([200, 300].repeat(10));
        lag.handle_timed_out(NOW);
        assert!(lag.is_too_late(call(199), 10, NOW));
        assert!(!lag.is_too_late(call(200), 10, NOW));
        assert!(!lag.is_too_late(call(199), 0, NOW));

        lag.handle_refused(NOW + OVERFLOW_TIME);
        assert!(!lag.is_too_late(call(199), 10, NOW + OVERFLOW_TIME));
    }

    #[test]
    fn a_remote_call_needs_more_time() {
        let remote = CallTime {
            is_remote: true,
            ..call(200)
        };
        assert!(after_calls([10]).is_too_late(remote, 1_000, NOW));
    }

    #[test]
    fn a_call_that_has_hardly_waited_begins_however_slow_the_server_was() {
        let mut lag = after_calls([60_000; 3]);
        assert!(!lag.is_too_late(call(4_500), 1_000, NOW));
        assert!(!lag.handle_new(call(5_000), 0, NOW));
    }

    #[test]
    fn frequent_slow_calls_set_the_time_that_is_needed_and_rare_ones_do_not() {
        let frequent = after_calls([1, 1, 300].repeat(10));
        assert!(frequent.is_too_late(call(500), 1_000, NOW));
        let rare = after_calls([10; 15].into_iter().chain([1_000]));
        assert!(!rare.is_too_late(call(500), 1_000, NOW));
    }

    #[test]
    fn new_calls_need_a_margin_for_a_while_after_one_did_not_fit() {
        let mut lag = after_calls([10; 100]);
        assert!(!lag.handle_new(call(5_000), 499, NOW));
        assert!(lag.handle_new(call(5_000), 500, NOW));

        assert!(!lag.handle_new(call(5_000), 488, NOW));
        assert!(lag.handle_new(call(5_000), 489, NOW));
        assert!(lag.is_too_late(call(20), 488, NOW));
        assert!(!lag.handle_new(call(5_000), 499, NOW + OVERFLOW_TIME));
    }

    #[test]
    fn one_slow_call_does_not_refuse_a_backlog_of_fast_ones() {
        for fast_calls in 0..20 {
            let lag = after_calls([1_500].into_iter().chain([1].repeat(fast_calls)));
            assert!(!lag.is_too_late(call(2_000), 300, NOW));
        }
    }

    #[test]
    fn a_call_with_followers_needs_the_time_that_they_would_lose() {
        let lag = after_calls([1; 20]);
        assert!(lag.is_too_late(call(320).with_followers(250), 50_000, NOW));
        assert!(!lag.is_too_late(call(330).with_followers(250), 50_000, NOW));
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
        assert_eq!(lag.answer, ms(10));
    }

    #[test]
    fn the_answer_of_a_durable_server_includes_its_commit() {
        let mut lag = Lag::new(ms(0));
        for began in [0, 400, 800].map(ms) {
            assert!(lag.handle_call(true, began));
            lag.handle_done(began + ms(10));
            assert!(!lag.handle_call(true, began), "one is measured at a time");
            lag.handle_stored(began + ms(400));
        }
        assert_eq!(lag.answer, ms(400));
    }

    #[test]
    fn a_server_catches_up_with_an_empty_mailbox_or_a_calm_minute() {
        let mut lag = Lag::new(ms(0));
        lag.handle_refused(ms(1_000));
        assert!(lag.is_over(0, ms(1_000)));
        assert!(!lag.is_over(1, ms(60_999)));
        assert!(lag.is_over(1, ms(61_000)));
    }
}
