//! Pure: `Turns` decides whether a server looks at its own events or at its mailbox first.
//!
//! The rules are explained in `docs/design/own-events.md`.

/// The most events that are handled while a message waits.
const EVENTS_IN_A_ROW_MAX: u8 = 32;

/// The turns of a server that waits for events beside its mailbox. Events usually come first.
#[derive(Debug, Default)]
pub struct Turns {
    /// The number of events since the last look at the mailbox.
    events_in_a_row: u8,
    /// Whether the server has had its last event before a stop.
    is_draining: bool,
}

impl Turns {
    /// Records that the server lets other tasks run. If it was busy with an event, the mailbox is
    /// next, so that slow events don't delay a message 32 times.
    #[inline]
    pub const fn handle_pause(&mut self) {
        if self.events_in_a_row > 0 {
            self.events_in_a_row = EVENTS_IN_A_ROW_MAX;
        }
    }

    /// After a stop is queued, one more event is handled, which can be a cancellation. Further
    /// events would delay the queued messages until the stop times out.
    #[inline]
    pub(super) const fn handle_event(&mut self, is_stop_queued: bool) {
        self.events_in_a_row += 1;
        self.is_draining = is_stop_queued;
    }

    /// Records that the wait for an event has spent all of tokio's budget, as a filter can.
    pub(super) const fn handle_spent_budget(&mut self, is_stop_queued: bool) {
        self.events_in_a_row = EVENTS_IN_A_ROW_MAX;
        self.is_draining = is_stop_queued;
    }

    /// Records a look at the mailbox, whether or not it had a message.
    #[inline]
    pub(super) const fn handle_mailbox(&mut self) {
        self.events_in_a_row = 0;
    }

    #[inline]
    pub(super) const fn is_mailbox_first(&self) -> bool {
        self.is_draining || self.events_in_a_row >= EVENTS_IN_A_ROW_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        for earlier in 0..=EVENTS_IN_A_ROW_MAX {
            let mut turns = Turns::default();
            for _ in 0..earlier {
                turns.handle_event(false);
            }
            let events = (0..5).map(|_| events_before_message(&mut turns, true));
            assert_eq!(events.sum::<u8>(), 1);
        }
    }
}
