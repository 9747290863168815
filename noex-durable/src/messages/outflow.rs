//! Pure: `Outflow`, which decides when a sender wakes its receivers, and when it pauses for them.

use std::collections::VecDeque;

use noex_core::sorted::SortedMap;

use crate::backend::auxiliary::{MessageNumber, Receiver};
use crate::backend::message_page::LaneFront;
use crate::backend::{Key, Version};

/// The number of messages of one handler between two checks of a lane. It is prime, so that a sender that serves
/// several receivers in turn checks each of them.
const CHECK_INTERVAL: u32 = 61;

/// A commit in a handler pauses while more of its messages wait for one receiver.
pub(crate) const LANE_MAX: usize = 1_024;

/// `W` wakes a receiver.
pub(crate) struct Outflow<W> {
    /// The receivers of the running handler.
    current: SortedMap<Receiver, W>,
    /// The receivers of each version that is not stored yet.
    queued: VecDeque<QueuedReceivers<W>>,
    unchecked: u32,
    /// The receiver whose lane is checked at the next commit in the running handler.
    to_check: Option<Key>,
    is_checking: bool,
    /// The first message of each lane that was too long at its last check in the running handler.
    long_lanes: SortedMap<Key, MessageNumber>,
    /// Whether the last lane that was measured is too long, and has moved.
    is_backed_up: bool,
}

/// The receivers of the messages of one commit.
struct QueuedReceivers<W> {
    version: Version,
    receivers: SortedMap<Receiver, W>,
}

impl<W> Outflow<W> {
    pub(crate) const fn new() -> Self {
        Self {
            current: SortedMap::new(),
            queued: VecDeque::new(),
            unchecked: 0,
            to_check: None,
            is_checking: false,
            long_lanes: SortedMap::new(),
            is_backed_up: false,
        }
    }

    pub(crate) fn handle_sent(&mut self, to: Receiver, wake: W) {
        self.current.insert(to, wake);
    }

    /// Counts a message to another server.
    pub(crate) fn count(&mut self, to: &Key) {
        self.unchecked += 1;
        if self.unchecked == CHECK_INTERVAL {
            self.unchecked = 0;
            self.to_check = Some(to.clone());
        }
    }

    /// Handles a commit in a handler. Returns the receiver if a check of its lane begins.
    pub(crate) fn handle_commit(&mut self) -> Option<Key> {
        let to = self.to_check.take_if(|_| !self.is_checking)?;
        self.is_checking = true;
        Some(to)
    }

    pub(crate) fn end_handler(&mut self) {
        self.unchecked = 0;
        self.to_check = None;
        self.long_lanes.clear();
        self.is_backed_up = false;
    }

    /// Takes the front of the lane. Returns `true` if the check goes on.
    pub(crate) fn handle_front(&mut self, to: &Key, front: Option<LaneFront>) -> bool {
        let before = self.long_lanes.remove(to);
        self.is_backed_up = false;
        if let Some(front) = front.filter(|front| front.length > LANE_MAX) {
            self.long_lanes.insert(to.clone(), front.number);
            self.is_backed_up = before.is_some_and(|before| before < front.number);
        }
        self.is_backed_up
    }

    pub(crate) const fn handle_check_ended(&mut self) {
        self.is_checking = false;
    }

    pub(crate) fn handle_queued(&mut self, version: Version) {
        let receivers = std::mem::take(&mut self.current);
        if receivers.is_empty() {
            return;
        }
        match self.queued.back_mut() {
            Some(last) if last.version == version => last.receivers.extend(receivers),
            Some(_) | None => self
                .queued
                .push_back(QueuedReceivers { version, receivers }),
        }
    }

    /// Returns the receivers to wake, each once for each commit.
    pub(crate) fn handle_stored(&mut self, version: Version) -> Vec<(Receiver, W)> {
        let mut woken = Vec::new();
        while let Some(stored) = self.queued.pop_front_if(|commit| commit.version <= version) {
            woken.extend(stored.receivers);
        }
        woken
    }

    /// Returns `true` if the handler must not go on after its commit. It does not wait for the result
    /// of a check unless the previous one has found a backlog that moves.
    pub(crate) const fn is_paused(&self) -> bool {
        self.is_checking && self.is_backed_up
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::auxiliary::{NextAttempt, ReceiverSlot};

    #[test]
    fn a_receiver_is_woken_once_for_each_commit_after_it_is_stored() {
        let mut outflow = Outflow::new();
        for (version, slot) in [(1, 7), (1, 7), (1, 8), (2, 7)] {
            let key = Key::claim(b"");
            let slot = ReceiverSlot::entity(slot);
            outflow.handle_sent(Receiver { key, slot }, ());
            outflow.handle_queued(Version::new(version));
        }
        let woken = [0, 1, 2].map(|version| outflow.handle_stored(Version::new(version)).len());
        assert_eq!(woken, [0, 2, 1]);
    }

    #[test]
    fn a_handler_only_pauses_for_a_long_lane_that_moves() {
        let mut outflow = Outflow::<()>::new();
        let to = Key::claim(b"");
        for (first, length, pauses) in [
            (1, 1_025, false),
            (1, 1_025, false),
            (2, 1_025, true),
            (3, 1_024, false),
        ] {
            for _message in 0..CHECK_INTERVAL {
                assert_eq!(outflow.handle_commit(), None);
                outflow.count(&to);
            }
            assert_eq!(outflow.handle_commit().as_ref(), Some(&to));
            let front = LaneFront {
                number: MessageNumber::from_stored(first),
                due: NextAttempt::AT_ONCE,
                length,
            };
            assert_eq!(outflow.handle_front(&to, Some(front)), pauses);
            assert_eq!(outflow.is_paused(), pauses);
            outflow.handle_check_ended();
            assert!(!outflow.is_paused());
        }
    }

    #[test]
    fn handlers_with_a_few_messages_each_check_nothing() {
        let mut outflow = Outflow::<()>::new();
        for _handler in 0..2 * CHECK_INTERVAL {
            outflow.count(&Key::claim(b""));
            assert_eq!(outflow.handle_commit(), None);
            outflow.end_handler();
        }
    }
}
