//! Pure: the limits of the wire format.

use noex_core::Signal;

/// The size of a frame's length field.
pub(super) const LENGTH_SIZE: usize = 4;

/// The maximum size of a local name, in bytes. This is about four times the limit of a host name.
pub(super) const NAME_SIZE_MAX: usize = 1024;

/// The maximum number of reply handles in one message. A handle takes 16 bytes in memory and as few
/// as 2 on the wire, so this limits the memory that a small frame can reserve.
pub(super) const REPLIES_MAX: usize = 1024;

/// The maximum size of a text in an exit reason or an error, in bytes. Longer texts are truncated
/// instead of refused, because the reason must arrive.
pub(super) const TEXT_SIZE_MAX: usize = 8 << 10;

/// The maximum size of an encoded exit reason or error, in bytes. It has room for the two texts of
/// a panic: the message and the location.
pub(super) const MSGPACK_SIZE_MAX: usize = 3 * TEXT_SIZE_MAX;

/// How deep an encoded exit reason or error can be nested. The current types need at most four
/// levels.
pub(super) const MSGPACK_DEPTH_MAX: usize = 16;

/// The maximum size of the text that explains a refusal, in bytes.
pub(super) const REFUSAL_SIZE_MAX: usize = 256;

/// The maximum size of a frame besides its payload, in bytes: a name, [`REPLIES_MAX`] handles of up
/// to 19 bytes, and fields of fixed size. It is also more than [`MSGPACK_SIZE_MAX`].
const HEADER_SIZE_MAX: usize = 32 << 10;

/// The size limit of frames if messages have at most `message_size_max` bytes.
pub(crate) const fn frame_size_max(message_size_max: usize) -> usize {
    message_size_max.saturating_add(HEADER_SIZE_MAX)
}

/// The bytes of a signal that count towards the size limit of messages: the user's payload.
#[inline]
pub(crate) fn message_size(signal: &Signal) -> usize {
    match signal {
        Signal::Message(message) => message.payload.size(),
        Signal::Reply { body, .. } => body.size(),
        Signal::Flood { payload, .. } => payload.len(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use noex_core::CallRef;

    use super::*;

    #[test]
    fn only_the_payload_of_the_user_counts_towards_the_message_size() {
        let body = Bytes::from_static(b"12345").into();
        let call = CallRef::from_bits(1);
        assert_eq!(message_size(&Signal::Reply { call, body }), 5);
        let error = noex_core::CallError::Codec("a long text".into());
        assert_eq!(message_size(&Signal::CallFailed { call, error }), 0);
    }

    #[test]
    fn a_frame_has_room_for_the_largest_message_and_everything_around_it() {
        let name = NAME_SIZE_MAX + 2;
        let varint = 10;
        let creation = 9;
        let replies = REPLIES_MAX * (creation + varint);
        let message = 1 + creation + name + 1 + 8 + 2 * varint + 2 + replies;
        let reason = 1 + creation + name + 2 * varint + 1 + MSGPACK_SIZE_MAX;
        assert!(frame_size_max(0) >= message.max(reason));
        assert_eq!(frame_size_max(usize::MAX), usize::MAX);
    }
}
