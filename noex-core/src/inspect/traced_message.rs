//! `TracedMessage`: a message that a traced process has taken, without its content.

use std::time::SystemTime;

use super::MessageKind;

/// A message that a process has taken while it was [traced](crate::LocalNode::trace).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TracedMessage {
    /// When the process took the message.
    pub time: SystemTime,
    /// The kind of the message.
    pub kind: MessageKind,
    /// The name of its variant, if that is known.
    pub name: Option<Box<str>>,
    /// The number of messages that still waited.
    pub queued: usize,
}

/// Returns the name of an encoded variant with fields, which is the only key of a MessagePack map.
/// A variant without fields can't be distinguished from a string of the user, so it has no name.
pub(super) fn encoded_variant(payload: &[u8]) -> Option<&str> {
    let (len, rest) = match payload {
        [0x81, fixstr @ 0xa0..=0xbf, rest @ ..] => (fixstr - 0xa0, rest),
        [0x81, 0xd9, len, rest @ ..] => (*len, rest),
        _ => return None,
    };
    str::from_utf8(rest.get(..usize::from(len))?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::encode_value;

    #[test]
    fn only_a_whole_variant_has_a_name() {
        let variant = encode_value(&Ok::<_, ()>("secret")).unwrap();
        assert_eq!(encoded_variant(&variant), Some("Ok"));
        assert_eq!(encoded_variant(&variant[..3]), None);
        assert_eq!(encoded_variant(&encode_value("secret").unwrap()), None);
    }
}
