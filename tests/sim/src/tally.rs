//! `Tally`: the number of messages that all nodes have sent, by kind.

use noex_cluster::sim::{Message, Update};

/// The names of the counters: the kinds of messages, then the kinds of gossip updates.
const KINDS: [&str; 17] = [
    "Heartbeat",
    "Ping",
    "Pong",
    "IndirectPing",
    "IndirectAck",
    "IndirectNack",
    "State",
    "Digest",
    "IdleClose",
    "IdleCloseAck",
    "Updates",
    "- Up",
    "- Left",
    "- Down",
    "- Vote",
    "- Heard",
    "- Present",
];

/// The index of `Updates` in `KINDS`.
const UPDATES: usize = 10;

/// The number of messages that all nodes have sent, by kind, and the number of updates in them.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tally([usize; KINDS.len()]);

/// The traffic that a node has sent.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Sent {
    /// The number of messages.
    pub messages: usize,
    /// The number of messages that are neither heartbeats nor digests.
    pub changes: usize,
    /// The size of all messages on the wire, in bytes.
    pub bytes: usize,
    /// The number of dials.
    pub dials: usize,
}

impl Tally {
    /// Counts a message.
    pub(crate) fn add(&mut self, message: &Message) {
        self.0[index_of(message)] += 1;
        if let Message::Updates(updates) = message {
            for update in updates.iter() {
                self.0[index_of_update(update)] += 1;
            }
        }
    }

    /// Adds the counts of another run.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (own, other) in self.0.iter_mut().zip(other.0) {
            *own += other;
        }
    }

    /// Returns the kinds that were sent at least once, with their counts.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, usize)> + '_ {
        KINDS
            .into_iter()
            .zip(self.0)
            .filter(|(_, count)| *count > 0)
    }
}

const fn index_of(message: &Message) -> usize {
    match message {
        Message::Heartbeat(_) => 0,
        Message::Ping => 1,
        Message::Pong => 2,
        Message::IndirectPing { .. } => 3,
        Message::IndirectAck { .. } => 4,
        Message::IndirectNack { .. } => 5,
        Message::State(_) => 6,
        Message::Digest(_) => 7,
        Message::IdleClose => 8,
        Message::IdleCloseAck => 9,
        Message::Updates(_) => UPDATES,
    }
}

const fn index_of_update(update: &Update) -> usize {
    UPDATES
        + match update {
            Update::Up(_) => 1,
            Update::Left(_) => 2,
            Update::Down(_) => 3,
            Update::Vote(_) => 4,
            Update::Heard(_) => 5,
            Update::Present(_) => 6,
        }
}
