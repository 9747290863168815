//! Pure: `Event`, what the nodes of a random test have done. A history has the events of all nodes,
//! in the order in which they happened.

use noex::prelude::*;

pub type Key = u32;

/// Identifies one run of a node. A node that is restarted gets a new number.
pub type Run = u32;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Event {
    /// A call or a cast is about to be sent.
    Sent(Message),
    /// The handler of a message has begun, and has changed the state to this one.
    Handled(Message, Run, State),
    /// A call has returned this state.
    Answered(Message, State),
    /// A call or a cast has returned an error.
    Failed(Message, CallError),
    /// A copy of an entity has started with this state.
    Started(Key, Run, State),
    /// A copy of an entity was dropped.
    Ended(Key, Run),
    /// A node has crashed. The states of these keys may have been on their way to it.
    Crashed(Run, Vec<Key>),
    /// All nodes have noticed the crashes so far, and all slots have a node again.
    Recovered,
}

/// Identifies a call or a cast.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    pub key: Key,
    /// The node, and the number of the task on it.
    pub sender: (Run, u32),
    /// The entity that has sent this message while it handled one of `sender`.
    pub via: Option<Key>,
    /// Grows with each message of the sender.
    pub number: u32,
}

/// The state of an entity: a checksum of the messages that it has handled, and of their order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State(u32);

impl State {
    #[must_use]
    pub fn after(self, message: Message) -> Self {
        let (run, task) = message.sender;
        let add = |sum: u32, part: u32| (sum ^ part).wrapping_mul(0x9e37_79b1).rotate_left(15);
        let parts = [1, message.key, run, task, message.number];
        Self(parts.into_iter().fold(self.0, add))
    }
}
