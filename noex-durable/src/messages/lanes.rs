//! Pure: the lanes of messages and timers, as they are stored.

use bytes::Bytes;

use crate::backend::Key;
use crate::backend::auxiliary::MessageId;

/// The first byte of a lane.
const TIMER: u8 = 0;
const SENDER: u8 = 1;

/// Ends the kind of a sender. No UTF-8 text has this byte.
const SEPARATOR: u8 = 0xff;

const TIMER_NAME_MAX: usize = 256;

pub(super) fn timer_id(name: &str) -> Result<MessageId, String> {
    let size = name.len();
    if size > TIMER_NAME_MAX {
        return Err(format!(
            "a timer's name of {size} bytes is over the limit of {TIMER_NAME_MAX}"
        ));
    }
    let lane = [&[TIMER], name.as_bytes()].concat().into();
    Ok(MessageId { lane, number: 0 })
}

pub(super) fn lane_of_sender(sender: &Key) -> Bytes {
    let kind = sender.kind.as_bytes();
    [&[SENDER], kind, &[SEPARATOR], &sender.key.0[..]]
        .concat()
        .into()
}
