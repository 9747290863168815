//! Pure: `FirstMessages`, which detects replays of the first handshake message.

use std::collections::VecDeque;

use noex_core::sorted::SortedSet;

/// The maximum number of first messages that are remembered. Members dial rarely, so this covers a
/// long time. A replay of a forgotten message is answered, but its sender still can't complete the
/// handshake.
const REMEMBERED_MAX: usize = 4_096;

/// The number of leading bytes by which a first message is identified. They are part of its
/// ephemeral key, so they are random.
const MARK_SIZE: usize = 16;

/// Recent first messages that were answered, to refuse them if they are replayed. Without the
/// secret, a peer can't create a message that gets an answer, but it can replay a recorded one.
/// Answering replays would waste CPU time: each answer takes four multiplications on the elliptic
/// curve, and one more for each secret that was tried.
#[derive(Debug, Default)]
pub(crate) struct FirstMessages {
    marks: SortedSet<[u8; MARK_SIZE]>,
    in_order: VecDeque<[u8; MARK_SIZE]>,
}

impl FirstMessages {
    /// Whether this message was received before.
    pub(crate) fn has(&self, message: &[u8]) -> bool {
        mark_of(message).is_some_and(|mark| self.marks.contains(&mark))
    }

    /// Remembers a message from a peer that knows the secret.
    pub(crate) fn remember(&mut self, message: &[u8]) {
        let Some(mark) = mark_of(message) else { return };
        if !self.marks.insert(mark) {
            return;
        }
        self.in_order.push_back(mark);
        if self.in_order.len() > REMEMBERED_MAX
            && let Some(oldest) = self.in_order.pop_front()
        {
            self.marks.remove(&oldest);
        }
    }
}

fn mark_of(message: &[u8]) -> Option<[u8; MARK_SIZE]> {
    message.first_chunk().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_remembered_until_many_others_arrived() {
        let message = |number: u32| [&number.to_be_bytes()[..], &[7; 60]].concat();
        let mut first = FirstMessages::default();
        assert!(!first.has(&message(0)));
        for number in 0..u32::try_from(REMEMBERED_MAX).unwrap() {
            first.remember(&message(number));
            first.remember(&message(number));
        }
        assert!(first.has(&message(0)));
        first.remember(&message(u32::MAX));
        assert!(!first.has(&message(0)) && first.has(&message(1)) && first.has(&message(u32::MAX)));
        assert_eq!(
            (first.marks.len(), first.in_order.len()),
            (REMEMBERED_MAX, REMEMBERED_MAX)
        );
    }

    #[test]
    fn bytes_that_are_too_short_for_a_message_are_not_remembered() {
        let mut first = FirstMessages::default();
        first.remember(b"short");
        assert!(!first.has(b"short"));
    }
}
