//! The wake-up: an empty cast that tells a server to read its messages.
//!
//! It has a protocol of its own, which a node of an older release drops.

use noex_core::codec::Payload;
use noex_core::flow::Order;
use noex_core::mailbox::Incoming;
use noex_core::process::Process;
use noex_core::{Encoded, LocalNode};

use crate::request::protocol_id;
use crate::store::auxiliary::{NO_SLOT, Receiver};

const PROTOCOL: u64 = protocol_id("noex.wake");

/// MessagePack's nil.
const PAYLOAD: &[u8] = &[0xc0];

/// Sends a wake-up to an entity, which starts it if it is not running.
pub type WakeUp = fn(&LocalNode, &Receiver);

/// How the messages of a server find it.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "noex-placement creates it")]
pub struct Home {
    /// The slot of the entity.
    pub slot: i16,
    /// `None` for a named server.
    pub wake: Option<WakeUp>,
}

impl Home {
    pub(crate) const NAMED: Self = Self {
        slot: NO_SLOT,
        wake: None,
    };
}

/// Returns a wake-up.
#[must_use]
pub fn wake_up() -> Encoded {
    let payload = Payload::copy_from_slice(PAYLOAD);
    let mut message = Encoded::new(None, PROTOCOL, None, Vec::new(), payload);
    message.flow.order = Order::ToMovable;
    message
}

/// Returns `true` if a message of this protocol is a wake-up.
#[must_use]
pub const fn is_wake_up(protocol: u64) -> bool {
    protocol == PROTOCOL
}

/// Takes the first wake-up out of a mailbox. Returns `false` if there is none.
pub(super) fn take_wake_up<M: Send + 'static>(process: &Process<M>) -> bool {
    let is_wanted = |it: &_| matches!(it, Incoming::Encoded(it) if is_wake_up(it.protocol()));
    process.mailbox().take_first(is_wanted).is_some()
}
