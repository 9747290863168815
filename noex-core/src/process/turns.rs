//! Pure: `Turns` decides whether a server looks at its own events or at its mailbox first.
//!
//! Events come first, up to 32 in a row. One request can cause several events, which would pile up
//! with strict turns, and a stop token must overtake the queue. With `mailbox_first`, messages come
//! first in the same way.
//!
//! A handler that waits, or the end of a time slice, ends the run of events. After a slow event,
//! messages get as much time as it took, because one message for each event can't keep up. A pause
//! never skips the turn of the events, so slow messages can't starve them.
//!
//! A side that finds no budget of tokio keeps its turn, because a budget that always runs out at
//! the same point would starve that side. But a wait that spends the whole budget without an event
//! loses its turn, or a filter on a busy source would starve the mailbox.

use std::time::Duration;

/// The most events, or messages, that are handled while the other side waits.
const IN_A_ROW_MAX: u8 = 32;

/// A time slice that lasts this long had an event that kept the thread busy.
const SLOW_SLICE: Duration = Duration::from_millis(1);

/// The least time that a message counts for, so that the messages' time ends on a paused clock too.
const MESSAGE_TIME_MIN: Duration = Duration::from_micros(1);

/// The turns of a server that waits for events beside its mailbox. By default, events come first.
#[derive(Debug, Default)]
pub struct Turns {
    prefers_mailbox: bool,
    /// The number of events since the last look at the mailbox.
    events_in_a_row: u8,
    /// The number of looks at the mailbox since the last look at the events.
    messages_in_a_row: u8,
    /// Whether the server has had its last event before a stop.
    is_draining: bool,
    owed: Option<OwedTime>,
}

/// The time that messages still get after a slow event.
#[derive(Debug)]
struct OwedTime {
    left: Duration,
    /// When `left` was last reduced. The time only runs from the first look at the mailbox.
    counted_at: Option<Duration>,
}

impl Turns {
    /// Creates the turns of a server. If it `prefers_mailbox`, its messages come first.
    #[must_use]
    pub fn new(prefers_mailbox: bool) -> Self {
        Self {
            prefers_mailbox,
            ..Self::default()
        }
    }

    /// Records that an event took this long. The mailbox is next, for up to as much time.
    pub const fn handle_slow_event(&mut self, took: Duration) {
        self.events_in_a_row = IN_A_ROW_MAX;
        self.owed = Some(OwedTime {
            left: took,
            counted_at: None,
        });
    }

    /// Records that the server has waited this long for room in its commit queue. If an event has
    /// filled that queue, the time counts as part of the event.
    pub fn handle_full_queue(&mut self, waited: Duration) {
        if self.events_in_a_row > 0 {
            let owed = self.owed.as_ref().map_or(Duration::ZERO, |owed| owed.left);
            self.handle_slow_event(owed + waited);
        }
    }

    /// Records that the server lets other tasks run. If it was busy with an event, the mailbox is
    /// next, so that slow events don't delay a message 32 times.
    const fn handle_pause(&mut self) {
        if self.events_in_a_row > 0 {
            self.events_in_a_row = IN_A_ROW_MAX;
        }
    }

    /// Records the end of a time slice. Only its length shows a slow handler that never waits.
    pub(super) fn handle_slice_end(&mut self, length: Duration) {
        self.handle_pause();
        if self.events_in_a_row > 0 && length >= SLOW_SLICE && !self.owes_time() {
            self.handle_slow_event(length);
        }
    }

    /// Counts the time that messages have had. A stop ends that time, because the last event can be
    /// a cancellation, and the messages get all the time after it.
    pub(super) fn handle_time(&mut self, now: Duration, is_stop_queued: bool) {
        let Some(owed) = &mut self.owed else {
            return;
        };
        if let Some(before) = owed.counted_at.replace(now) {
            let spent = now.saturating_sub(before).max(MESSAGE_TIME_MIN);
            owed.left = owed.left.saturating_sub(spent);
        }
        if owed.left.is_zero() || is_stop_queued {
            self.owed = None;
        }
    }

    /// After a stop is queued, one more event is handled, which can be a cancellation. Further
    /// events would delay the queued messages until the stop times out.
    #[inline]
    pub(super) const fn handle_event(&mut self, is_stop_queued: bool) {
        self.events_in_a_row += 1;
        self.messages_in_a_row = 0;
        self.is_draining = is_stop_queued;
    }

    /// Records that the sources had their turn, and no event.
    #[inline]
    pub(super) const fn handle_no_event(&mut self) {
        self.messages_in_a_row = 0;
    }

    /// Records that the wait for an event has spent all of tokio's budget, as a filter can.
    pub(super) const fn handle_spent_budget(&mut self, is_stop_queued: bool) {
        self.events_in_a_row = IN_A_ROW_MAX;
        self.is_draining = is_stop_queued;
    }

    /// Records a look at the mailbox, whether or not it had a message.
    #[inline]
    pub(super) const fn handle_mailbox(&mut self) {
        self.events_in_a_row = 0;
        self.messages_in_a_row = self.messages_in_a_row.saturating_add(1);
    }

    /// Records that the mailbox is empty. It can't save its time for a later backlog.
    #[inline]
    pub(super) const fn handle_no_message(&mut self) {
        self.owed = None;
    }

    /// Returns `true` if [`handle_time`](Self::handle_time) must be called before each turn.
    #[inline]
    pub(super) const fn owes_time(&self) -> bool {
        self.owed.is_some()
    }

    #[inline]
    pub(super) const fn is_mailbox_first(&self) -> bool {
        self.is_draining
            || self.events_in_a_row >= IN_A_ROW_MAX
            || self.owes_time()
            || (self.prefers_mailbox && self.messages_in_a_row < IN_A_ROW_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    /// Returns how many messages are handled before the next event, if `each` takes this long.
    fn messages_before_event(turns: &mut Turns, each: Duration) -> u32 {
        let mut messages = 0;
        loop {
            turns.handle_time(Duration::from_secs(7) + each * messages, false);
            if !turns.is_mailbox_first() {
                turns.handle_event(false);
                return messages;
            }
            turns.handle_mailbox();
            messages += 1;
        }
    }

    /// Returns how many events are handled before the next message, if both are always ready.
    fn events_before_message(turns: &mut Turns, is_stop_queued: bool) -> u8 {
        let mut events = 0;
        while !turns.is_mailbox_first() {
            turns.handle_event(is_stop_queued);
            events += 1;
        }
        turns.handle_mailbox();
        events
    }

    #[test]
    fn a_message_follows_each_run_of_events() {
        let mut turns = Turns::default();
        assert_eq!(events_before_message(&mut turns, false), 32);
        assert_eq!(events_before_message(&mut turns, false), 32);
    }

    #[test]
    fn a_pause_ends_the_turn_of_events_but_never_skips_it() {
        let mut turns = Turns::default();
        turns.handle_pause();
        assert!(!turns.is_mailbox_first());
        turns.handle_event(false);
        turns.handle_pause();
        assert!(turns.is_mailbox_first());
    }

    #[test]
    fn one_event_follows_a_queued_stop_after_any_number_of_others() {
        for earlier in 0..=IN_A_ROW_MAX {
            let mut turns = Turns::default();
            for _ in 0..earlier {
                turns.handle_event(false);
            }
            let events = (0..5).map(|_| events_before_message(&mut turns, true));
            assert_eq!(events.sum::<u8>(), 1);
        }
    }

    #[test]
    fn an_event_follows_each_run_of_messages_that_come_first() {
        let mut turns = Turns::new(true);
        assert_eq!(messages_before_event(&mut turns, MILLISECOND), 32);
        assert_eq!(messages_before_event(&mut turns, MILLISECOND), 32);
    }

    #[test]
    fn messages_get_the_time_of_a_slow_event_once() {
        for (took, each, messages) in [(20, 1, 20), (20, 50, 1), (0, 0, 1), (20, 0, 20_000)] {
            let mut turns = Turns::default();
            turns.handle_slow_event(took * MILLISECOND);
            assert_eq!(
                messages_before_event(&mut turns, each * MILLISECOND),
                messages
            );
            assert_eq!(messages_before_event(&mut turns, each * MILLISECOND), 0);
        }
    }

    #[test]
    fn the_wait_for_room_only_counts_after_an_event() {
        let mut turns = Turns::default();
        turns.handle_slow_event(5 * MILLISECOND);
        turns.handle_full_queue(20 * MILLISECOND);
        assert_eq!(messages_before_event(&mut turns, MILLISECOND), 25);
        turns.handle_mailbox();
        turns.handle_full_queue(20 * MILLISECOND);
        assert_eq!(messages_before_event(&mut turns, MILLISECOND), 0);
    }

    #[test]
    fn an_empty_mailbox_or_a_stop_ends_the_time_of_messages() {
        let ends: [fn(&mut Turns); 2] = [Turns::handle_no_message, |turns| {
            turns.handle_time(Duration::ZERO, true);
        }];
        for end in ends {
            let mut turns = Turns::default();
            turns.handle_slow_event(20 * MILLISECOND);
            turns.handle_mailbox();
            end(&mut turns);
            assert!(!turns.is_mailbox_first());
        }
    }

    #[test]
    fn only_a_long_time_slice_that_ends_with_an_event_counts_as_a_slow_event() {
        let mut turns = Turns::default();
        turns.handle_slice_end(20 * MILLISECOND);
        assert_eq!(messages_before_event(&mut turns, MILLISECOND), 0);
        turns.handle_slice_end(MILLISECOND / 4);
        assert!(!turns.owes_time());
        assert_eq!(messages_before_event(&mut turns, MILLISECOND), 1);
        turns.handle_slice_end(20 * MILLISECOND);
        assert_eq!(messages_before_event(&mut turns, MILLISECOND), 20);
    }
}
