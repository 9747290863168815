//! Pure: `Lag`, which decides what calls a server refuses while it is behind.
//!
//! Calls are handled in order. Under overload, each would begin just before its deadline, and its
//! reply would be late. `docs/design/overload.md` has the reasons for the rules.
//!
//! Refused calls are not measured, so a wrong estimate could refuse a whole backlog. After three
//! refusals in a row, a call therefore runs as a *probe*, which can disprove the estimates. Probes
//! are 16 answers apart, because more of them would remove the margin.
//!
//! A refusal on arrival also needs a real wait in the last 5 to 10 s that supports it. Otherwise
//! cheap calls would be counted at the pace of slow ones, and once they are refused, only slow
//! calls would be measured.

use std::time::Duration;

use super::answer_times::{AnswerTimes, SAMPLES};
use super::deferred_replies::DeferredReplies;
use super::waits::Waits;
use crate::call::CallTime;

/// The pace is also an average over at least this time, because a durable server can take a thousand
/// messages at once, and then wait for their commit.
const PERIOD_MIN: Duration = Duration::from_millis(500);

/// A server whose mailbox never becomes empty has caught up after this time without a failed call.
const CALM_TIME: Duration = Duration::from_mins(1);

/// After so many refusals in a row, a call runs as a probe, because a refused call is not measured.
const REFUSALS_BEFORE_PROBE: usize = 3;

/// A probe disproves the estimates if it is so many times faster than each of the latest answers.
const PROBE_FACTOR: u32 = 4;

/// What is known of a server that is behind. Times are those of the node's uptime.
#[derive(Debug)]
pub(super) struct Lag {
    /// The messages of the previous period, and those of the current one.
    periods: [Period; 2],
    /// How long the handlers of the latest calls took, with their commits.
    answers: AnswerTimes,
    pub(super) deferred: DeferredReplies,
    waits: Waits,
    /// Whether a call has been late or has timed out since the measurements began. Until then, the
    /// estimates may come from a few slow calls, and refuse no call that is already queued.
    is_confirmed: bool,
    /// Whether a measured answer has been late.
    was_late: bool,
    /// How many calls were refused at their turn since one has begun.
    refusals_in_a_row: usize,
    /// How many more calls must be measured before the next probe.
    answers_until_probe: usize,
    /// When the last handler has ended.
    handled_at: Duration,
    /// When a call has last timed out, or was refused.
    failed_at: Duration,
    /// When a call has last timed out in the mailbox.
    timed_out_at: Duration,
    overflow: Option<Overflow>,
    /// Whether no handler runs for the current message.
    is_passed: bool,
    measured: Option<Measured>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Period {
    time: Duration,
    messages: u32,
}

/// A new call has found more messages than fit into its timeout.
#[derive(Debug, Clone, Copy)]
struct Overflow {
    at: Duration,
    call: CallTime,
}

/// The call whose answer is being timed. There is one at a time.
#[derive(Debug, Clone, Copy)]
struct Measured {
    began: Duration,
    waited: Duration,
    late_at: Duration,
    /// Whether its reply waits for a commit.
    is_held: bool,
    is_probe: bool,
}

impl Lag {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            periods: [Period::default(); 2],
            answers: AnswerTimes::default(),
            deferred: DeferredReplies::default(),
            waits: Waits::new(now),
            is_confirmed: false,
            was_late: false,
            refusals_in_a_row: 0,
            answers_until_probe: 0,
            handled_at: now,
            failed_at: now,
            timed_out_at: now,
            overflow: None,
            is_passed: false,
            measured: None,
        }
    }

    /// Records that a call with this `timeout` has timed out in the mailbox.
    pub(super) fn handle_timed_out(&mut self, timeout: Duration, now: Duration) {
        self.waits.handle_waited(timeout, now);
        self.timed_out_at = now;
        self.failed_at = now;
        if self.measured_messages() > 0 {
            self.is_confirmed = true;
        }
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
    pub(super) fn handle_call(&mut self, call: CallTime, is_held: bool, now: Duration) -> bool {
        let is_probe = self.is_probe_due();
        self.refusals_in_a_row = 0;
        if self.measured.is_some() {
            return false;
        }
        self.measured = Some(Measured {
            began: now,
            waited: call.waited(),
            late_at: now + call.left_for_answer(),
            is_held,
            is_probe,
        });
        is_held
    }

    /// Records that the commit of the measured call is stored.
    pub(super) fn handle_stored(&mut self, now: Duration) {
        if let Some(measured) = self.measured.take_if(|measured| measured.is_held) {
            self.add_answer(measured, now);
        }
    }

    /// Records that the server is done with a message.
    pub(super) fn handle_done(&mut self, now: Duration) {
        if std::mem::take(&mut self.is_passed) {
            // Its time counts for the next message, so that refusals don't make the server seem fast.
            return;
        }
        if let Some(measured) = self.measured.take_if(|measured| !measured.is_held) {
            self.add_answer(measured, now);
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
        if !self.is_endangered(call, now) || !self.are_waits_too_long(call, now) {
            return false;
        }
        if !self.fits(call, waiting, now) {
            self.note_overflow(call, now);
            return true;
        }
        let needed = time_needed(call, 2 * self.answer_time(call, now));
        let wait_max = call.left.saturating_sub(needed);
        self.has_overflowed(call, now) && self.time_for(waiting) > wait_max
    }

    /// Records that it is the turn of a call. Returns `true` if the call must be refused.
    pub(super) fn handle_turn(&mut self, call: CallTime, waiting: usize, now: Duration) -> bool {
        self.waits.handle_waited(call.waited(), now);
        if !self.is_endangered(call, now) {
            return false;
        }

        let is_confirmed = self.is_confirmed || self.deferred.are_late(call, now);
        // Refusing the last call would help no other, and the empty mailbox would end the measurements.
        let is_refused = is_confirmed && waiting > 0 && self.is_too_late(call, waiting, now);
        if is_refused {
            self.refusals_in_a_row += 1;
        }
        is_refused
    }

    /// Returns `true` if the server is no longer behind, with so many messages `waiting`.
    pub(super) fn is_over(&self, waiting: usize, now: Duration) -> bool {
        waiting == 0 || now.saturating_sub(self.failed_at) >= CALM_TIME
    }

    /// Returns `true` if the server is behind for calls with this timeout. A call with a shorter one
    /// can time out in a mailbox in which all others fit.
    fn is_endangered(&self, call: CallTime, now: Duration) -> bool {
        self.waits.used_max() >= call.most_of_timeout() || self.deferred.were_late(call, now)
    }

    /// Returns `true` if calls have lately waited so long that even a fast answer would hardly be in
    /// time for this call.
    fn are_waits_too_long(&self, call: CallTime, now: Duration) -> bool {
        let deferred = self.deferred.usual_time(call, now);
        let answer = self.answers.fastest().max(deferred);
        self.waits.waited_max() + time_needed(call, 2 * answer) >= call.most_of_timeout()
    }

    /// Returns `true` if a call must not begin at its turn, with so many messages `waiting` after it.
    fn is_too_late(&self, call: CallTime, waiting: usize, now: Duration) -> bool {
        // Until a reply is late, the estimates must not refuse the probe that would check them. If
        // they are right, that probe is late, so this costs one call.
        if self.is_probe_due() && !self.was_late && !self.deferred.are_late(call, now) {
            return false;
        }
        if self.is_hopeless(call, now) {
            return true;
        }
        // If all calls fit, a refusal with a margin saves none of them. Without this condition,
        // callers in a loop that just fit would be refused again and again.
        let is_overloaded = !self.fits(call, waiting, now) || self.has_overflowed(call, now);
        let answer = self.answer_time(call, now);
        let margin = if self.is_probe_due() {
            Duration::ZERO
        } else {
            answer
        };
        is_overloaded
            && call.left < time_needed(call, answer + margin) + self.head_start(call, waiting)
    }

    /// Returns `true` if a call would only delay the next ones, so that they are late too. It may be
    /// of a faster kind than the measured ones, so this ends unless calls go on timing out.
    fn is_hopeless(&self, call: CallTime, now: Duration) -> bool {
        now.saturating_sub(self.timed_out_at) < CallTime::RECENT_TIME_MIN
            && call.left < self.answers.fastest().min(time_needed_max(call))
    }

    const fn is_probe_due(&self) -> bool {
        self.refusals_in_a_row >= REFUSALS_BEFORE_PROBE
            && self.answers_until_probe == 0
            && self.measured.is_none()
    }

    fn add_answer(&mut self, measured: Measured, now: Duration) {
        let time = now.saturating_sub(measured.began);
        self.answers_until_probe = self.answers_until_probe.saturating_sub(1);
        if measured.is_probe {
            self.answers_until_probe = SAMPLES;
            if time * PROBE_FACTOR < self.answers.fastest() {
                self.answers = AnswerTimes::default();
                self.periods = [Period::default(); 2];
            }
        }
        if now >= measured.late_at {
            self.was_late = true;
            self.is_confirmed = true;
        }
        self.answers.add(time);
        self.waits.handle_answered(measured.waited + time, now);
    }

    /// Returns how long a call will take from its start to its reply.
    fn answer_time(&self, call: CallTime, now: Duration) -> Duration {
        self.answers
            .usual()
            .max(self.deferred.usual_time(call, now))
    }

    /// Returns `true` if a call could be answered after so many messages.
    fn fits(&self, call: CallTime, waiting: usize, now: Duration) -> bool {
        // Deferred replies that arrive in time are no sign of an overload, however long they take.
        let answer = if self.deferred.are_late(call, now) {
            // A task that gives up at the deadline would have needed more than its measured time.
            self.answer_time(call, now) + call.way_back()
        } else {
            self.answers.usual()
        };
        self.time_for(waiting).saturating_add(answer) <= call.timeout
    }

    /// Records that a new call does not fit, unless that would end the margin of calls with more time.
    fn note_overflow(&mut self, call: CallTime, now: Duration) {
        if let Some(overflow) = self.overflow
            && call.timeout < overflow.call.most_of_timeout()
            && self.has_overflowed(call, now)
        {
            return;
        }
        self.overflow = Some(Overflow { at: now, call });
    }

    /// Returns `true` if a new call with about as much time, or more, did not fit lately. Refusals on
    /// arrival keep the mailbox short, so this ends regularly, and the mailbox then shows whether the
    /// overload lasts.
    fn has_overflowed(&self, call: CallTime, now: Duration) -> bool {
        let Some(overflow) = self.overflow else {
            return false;
        };
        now.saturating_sub(overflow.at) < call.recent_time()
            && overflow.call.timeout >= call.most_of_timeout()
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
        let each = (previous.time + current.time) / self.measured_messages().max(1);
        each.saturating_mul(u32::try_from(messages).unwrap_or(u32::MAX))
    }

    const fn measured_messages(&self) -> u32 {
        let [previous, current] = self.periods;
        previous.messages + current.messages
    }
}

/// Returns how much of its time a call must have left when it begins, if its `answer` takes so long.
fn time_needed(call: CallTime, answer: Duration) -> Duration {
    (answer + call.way_back()).min(time_needed_max(call))
}

/// A call that has hardly waited always begins. It shows whether the server is fast again.
fn time_needed_max(call: CallTime) -> Duration {
    call.most_of_timeout()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// A local call with a time-out of 5 s.
    fn call(left: u64) -> CallTime {
        CallTime::new(ms(5_000), ms(left), false)
    }

    /// Lets a call time out, and then lets the server handle calls that take these times.
    fn after_calls(times: impl IntoIterator<Item = u64>) -> Lag {
        let mut now = Duration::ZERO;
        let mut lag = Lag::new(now);
        lag.handle_timed_out(ms(5_000), now);
        for time in times {
            assert!(!lag.handle_call(call(5_000), false, now));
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
        lag.handle_timed_out(ms(5_000), NOW);
        assert!(lag.is_too_late(call(199), 10, NOW));
        assert!(!lag.is_too_late(call(200), 10, NOW));
        assert!(!lag.handle_turn(call(199), 0, NOW));

        lag.handle_refused(NOW + CallTime::RECENT_TIME_MIN);
        assert!(!lag.is_too_late(call(199), 10, NOW + CallTime::RECENT_TIME_MIN));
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
        assert!(!lag.handle_new(call(5_000), 499, NOW + CallTime::RECENT_TIME_MIN));
    }

    #[test]
    fn a_call_is_only_refused_if_another_one_has_lately_used_about_as_much_time() {
        let mut lag = after_calls([1_000; 20]);
        let patient = |left| CallTime::new(ms(6_000), ms(left), false);
        lag.handle_timed_out(ms(5_000), NOW);
        assert!(!lag.handle_new(patient(6_000), 100, NOW));
        assert!(!lag.handle_turn(patient(1_000), 100, NOW));
        assert!(lag.handle_turn(patient(600), 100, NOW));
        assert!(lag.handle_new(patient(6_000), 100, NOW));

        assert!(lag.handle_turn(patient(1_000), 100, NOW + ms(30_000)));
        assert!(!lag.handle_turn(patient(1_000), 100, NOW + ms(60_000)));
    }

    #[test]
    fn a_new_call_is_not_refused_if_the_real_waits_leave_time_for_a_fast_answer() {
        for (fastest, is_refused) in [(1, false), (1_000, true)] {
            let mut lag = after_calls([1_000, 1_000, 1_000, fastest]);
            for now in [ms(5_000), ms(10_000)] {
                lag.handle_turn(call(1_000), 4, now);
            }
            assert_eq!(lag.handle_new(call(5_000), 100, ms(10_000)), is_refused);
        }
    }

    #[test]
    fn a_new_call_that_does_not_fit_neither_starts_nor_ends_the_margin_of_calls_with_more_time() {
        let mut lag = after_calls([10; 100]);
        let impatient = CallTime::new(ms(1_000), ms(1_000), false);
        assert!(lag.handle_new(impatient, 489, NOW));
        assert!(!lag.handle_new(call(5_000), 489, NOW));

        assert!(lag.handle_new(call(5_000), 500, NOW));
        assert!(lag.handle_new(impatient, 489, NOW));
        assert!(lag.handle_new(call(5_000), 489, NOW));
    }

    #[test]
    fn one_slow_call_does_not_refuse_a_backlog_of_fast_ones() {
        for fast_calls in 0..20 {
            let lag = after_calls([1_500].into_iter().chain([1].repeat(fast_calls)));
            assert!(!lag.is_too_late(call(2_000), 300, NOW));
        }
    }

    #[test]
    fn a_queued_call_is_only_refused_after_a_late_reply_or_a_further_timeout() {
        let mut lag = after_calls([900; 4]);
        assert!(!lag.handle_turn(call(1_400), 200, NOW));
        lag.handle_timed_out(ms(5_000), NOW);
        assert!(lag.handle_turn(call(1_400), 200, NOW));

        let mut lag = after_calls([900, 900, 900, 5_000]);
        assert!(lag.handle_turn(call(1_400), 200, NOW));
    }

    #[test]
    fn a_fast_probe_ends_the_refusals_and_a_slow_one_is_not_repeated() {
        for (time, is_refused) in [(1, false), (900, true)] {
            let mut lag = after_calls([900; 4]);
            let began = ms(3_600);
            lag.handle_timed_out(ms(5_000), began);
            let turns = [(); 4].map(|()| lag.handle_turn(call(1_400), 200, began));
            assert_eq!(turns, [true, true, true, false]);

            let now = began + ms(time);
            lag.handle_call(call(1_400), false, began);
            lag.handle_done(now);
            let turns = [(); 10].map(|()| lag.handle_turn(call(1_400), 200, now));
            assert_eq!(turns, [is_refused; 10]);
        }
    }

    #[test]
    fn a_hopeless_call_is_a_probe_only_until_a_reply_is_late() {
        for (last_time, is_refused) in [(900, false), (5_000, true)] {
            let mut lag = after_calls([900, 900, 900, 900, last_time]);
            lag.handle_timed_out(ms(5_000), NOW);
            let turns = [(); 4].map(|()| lag.handle_turn(call(400), 200, NOW));
            assert_eq!(turns, [true, true, true, is_refused]);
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
        assert_eq!(lag.answers.usual(), ms(10));
    }

    #[test]
    fn the_answer_of_a_durable_server_includes_its_commit() {
        let mut lag = Lag::new(ms(0));
        for began in [0, 400, 800].map(ms) {
            assert!(lag.handle_call(call(5_000), true, began));
            lag.handle_done(began + ms(10));
            assert!(
                !lag.handle_call(call(5_000), true, began),
                "one is measured at a time"
            );
            lag.handle_stored(began + ms(400));
        }
        assert_eq!(lag.answers.usual(), ms(400));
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
