//! Pure: `Outflow`, which decides when a sender wakes its receivers, and when it pauses for them.

use std::collections::{BTreeMap, VecDeque};

use crate::backend::auxiliary::Receiver;

/// The number of messages between two checks of a lane. It is prime, so that a sender that serves
/// several receivers in turn checks each of them.
const CHECK_INTERVAL: u32 = 61;

/// A sender pauses while more of its messages wait for one receiver.
pub(super) const LANE_MAX: usize = 1_024;

/// `W` wakes a receiver.
pub(super) struct Outflow<W> {
    /// The receivers of the running handler.
    current: BTreeMap<Receiver, W>,
    /// The receivers of each version that is not stored yet.
    queued: VecDeque<QueuedReceivers<W>>,
    unchecked: u32,
    is_checking: bool,
    /// Whether the last lane that was measured is too long.
    is_backed_up: bool,
}

/// The receivers of the messages of one commit.
struct QueuedReceivers<W> {
    version: u64,
    receivers: BTreeMap<Receiver, W>,
}

impl<W> Outflow<W> {
    pub(super) const fn new() -> Self {
        Self {
            current: BTreeMap::new(),
            queued: VecDeque::new(),
            unchecked: 0,
            is_checking: false,
            is_backed_up: false,
        }
    }

    pub(super) fn handle_sent(&mut self, to: Receiver, wake: W) {
        self.current.insert(to, wake);
    }

    /// Counts a message to another server. Returns `true` if a check of its lane begins.
    pub(super) const fn count(&mut self) -> bool {
        self.unchecked = self.unchecked.saturating_add(1);
        let begins = self.unchecked >= CHECK_INTERVAL && !self.is_checking;
        if begins {
            self.unchecked = 0;
            self.is_checking = true;
        }
        begins
    }

    /// Takes the length of the lane. Returns `true` if the check goes on.
    pub(super) const fn handle_length(&mut self, length: usize) -> bool {
        self.is_backed_up = length > LANE_MAX;
        self.is_backed_up
    }

    pub(super) const fn handle_check_ended(&mut self) {
        self.is_checking = false;
    }

    pub(super) fn handle_queued(&mut self, version: u64) {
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
    pub(super) fn handle_stored(&mut self, version: u64) -> Vec<(Receiver, W)> {
        let mut woken = Vec::new();
        while let Some(stored) = self.queued.pop_front_if(|commit| commit.version <= version) {
            woken.extend(stored.receivers);
        }
        woken
    }

    /// Returns `true` if the server must not take its next message. It does not wait for the result
    /// of a check unless the previous one has found a backlog.
    pub(super) const fn is_paused(&self) -> bool {
        self.is_checking && self.is_backed_up
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::Key;
    use crate::backend::auxiliary::ReceiverSlot;

    #[test]
    fn a_receiver_is_woken_once_for_each_commit_after_it_is_stored() {
        let mut outflow = Outflow::new();
        for (version, slot) in [(1, 7), (1, 7), (1, 8), (2, 7)] {
            let key = Key::claim(b"");
            let slot = ReceiverSlot::entity(slot);
            outflow.handle_sent(Receiver { key, slot }, ());
            outflow.handle_queued(version);
        }
        let woken = [0, 1, 2].map(|version| outflow.handle_stored(version).len());
        assert_eq!(woken, [0, 2, 1]);
    }

    #[test]
    fn a_sender_only_waits_for_a_check_after_a_backlog() {
        let mut outflow = Outflow::<()>::new();
        for (waits, length) in [(false, 0), (false, 1_025), (true, 1_024), (false, 0)] {
            assert_eq!((1..100).find(|_| outflow.count()), Some(CHECK_INTERVAL));
            assert_eq!(outflow.is_paused(), waits);
            assert_eq!(outflow.handle_length(length), length > 1_024);
            assert_eq!(outflow.is_paused(), length > 1_024);
            outflow.handle_check_ended();
            assert!(!outflow.is_paused());
        }
    }
}
