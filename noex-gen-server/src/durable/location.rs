//! `StateLocation` and `Destination`: where the state of a durable server and its messages go.
#![expect(
    clippy::exhaustive_structs,
    clippy::exhaustive_enums,
    reason = "noex-placement creates them, and noex-durable handles each part"
)]

use std::fmt;
use std::sync::Arc;

use noex_core::id::EncodedKey;
use noex_core::{LocalNode, Pid};

/// Identifies the state of a server among those of its type.
#[derive(Debug)]
pub struct StateLocation {
    /// What is placed on a node as a whole: the slot of the entity, or the name of the server.
    pub item: Arc<str>,
    /// The key of the entity, or the name of the server.
    pub key: EncodedKey,
    /// The host that has placed the item on this node, and can give it to another one.
    pub host: Option<Pid>,
    /// How the messages of the server find it.
    pub home: Home,
}

/// Whether a durable server has a name or a key.
#[derive(Debug, Clone, Copy)]
pub enum Home {
    /// It is started by its supervisor or by the program, and never by a message.
    Named,
    /// It is an entity in this slot.
    Entity(EntitySlot),
}

/// The slot of an entity.
#[derive(Debug, Clone, Copy)]
pub struct EntitySlot {
    /// The number of the slot.
    pub number: u16,
    /// Sends a wake-up to the entity with this slot and key, which starts it if it is not running.
    pub send_wake_up: fn(&LocalNode, u16, &EncodedKey),
}

/// The receiver of a durable message.
#[derive(Debug)]
pub struct Destination {
    /// Its protocol name.
    pub protocol: &'static str,
    /// The key of the entity, or the name of the server.
    pub key: EncodedKey,
    /// How it learns of the message.
    pub wake_up: WakeUp,
}

/// The way to wake a server that may run on another node.
pub enum WakeUp {
    /// A function that looks up the name of the server.
    Named(Box<dyn FnOnce() + Send>),
    /// The slot of the entity.
    Entity(EntitySlot),
}

impl WakeUp {
    /// Sends a wake-up to the server with this key.
    pub fn send(self, node: &LocalNode, key: &EncodedKey) {
        match self {
            Self::Named(send) => send(),
            Self::Entity(slot) => (slot.send_wake_up)(node, slot.number, key),
        }
    }
}

impl fmt::Debug for WakeUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(_) => f.write_str("Named"),
            Self::Entity(slot) => slot.fmt(f),
        }
    }
}

/// Returns the key of the state of a named server.
pub(super) fn key_of_name(name: &str) -> EncodedKey {
    let bytes = rmp_serde::to_vec(name).expect("a text can be encoded");
    EncodedKey::from(&*bytes)
}
