//! Pure: the lanes of messages and timers, as they are stored.
//!
//! | of | bytes |
//! |---|---|
//! | a timer | `TIMER`, the name |
//! | a message | `SENDER`, the kind of the sender, `SEPARATOR`, its key |
//! | a job | `TIMER`, its stage, its id, and the lane that a message of its owner has |

use bytes::Bytes;
use noex_core::id::EncodedKey;

use super::auxiliary::{JOB_KINDS, Message, MessageId, MessageNumber};
use super::{JobLane, Key};

/// The first byte of a lane.
pub(super) const TIMER: u8 = 0;
const SENDER: u8 = 1;

/// Ends the kind of a sender. No UTF-8 text has this byte.
const SEPARATOR: u8 = 0xff;

const TIMER_NAME_MAX: usize = 256;

/// The parts of a stored lane.
pub(crate) enum Lane<'a> {
    Timer { name: &'a [u8] },
    Sender { kind: &'a [u8], key: &'a [u8] },
}

impl<'a> Lane<'a> {
    /// Accepts any bytes. A lane that is not a timer's is a sender's, and its missing parts are
    /// empty.
    pub(crate) fn parse(lane: &'a [u8]) -> Self {
        // The owner of a job counts as its sender.
        let lane = JobLane::parse(lane).map_or(lane, |job| job.owner);
        if let [TIMER, name @ ..] = lane {
            return Self::Timer { name };
        }
        let sender = lane.get(1..).unwrap_or_default();
        let mut parts = sender.splitn(2, |byte| *byte == SEPARATOR);
        Self::Sender {
            kind: parts.next().unwrap_or_default(),
            key: parts.next().unwrap_or_default(),
        }
    }

    /// Returns the key of the sender that has this lane. It is empty for a timer.
    pub(crate) fn key_of_sender(lane: &[u8]) -> EncodedKey {
        match Lane::parse(lane) {
            Lane::Sender { key, .. } => key.into(),
            Lane::Timer { .. } => EncodedKey::default(),
        }
    }
}

pub(crate) fn timer_id(name: &str) -> Result<MessageId, String> {
    let size = name.len();
    if size > TIMER_NAME_MAX {
        return Err(format!(
            "a timer's name of {size} bytes is over the limit of {TIMER_NAME_MAX}"
        ));
    }
    let lane = [&[TIMER], name.as_bytes()].concat().into();
    Ok(MessageId {
        lane,
        number: MessageNumber::TIMER,
    })
}

pub(crate) fn lane_of_sender(sender: &Key) -> Bytes {
    let kind = sender.kind.as_bytes();
    [&[SENDER], kind, &[SEPARATOR], &sender.key.0[..]]
        .concat()
        .into()
}

/// Returns `true` if `row` is the result of a job.
#[must_use]
pub fn is_result(row: &Message) -> bool {
    match Lane::parse(&row.id.lane) {
        Lane::Sender { kind, .. } => kind.starts_with(JOB_KINDS.as_bytes()),
        Lane::Timer { .. } => false,
    }
}
