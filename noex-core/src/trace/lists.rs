//! Pure: the lists in the W3C headers `baggage` and `tracestate`.
//!
//! A list is kept as the text of its header, with only valid members and within its limits.

use std::fmt::Write;
use std::sync::Arc;

/// The rules of one header.
pub(super) struct List {
    size_max: usize,
    members_max: usize,
    /// Returns a member in the form in which it is kept, or `None` if it is not valid.
    clean: fn(&str) -> Option<String>,
}

/// Has the limits up to which W3C Baggage demands that all members are passed on.
pub(super) const BAGGAGE: List = List {
    size_max: 8_192,
    members_max: 64,
    clean: clean_baggage,
};

/// Has the limits up to which W3C Trace Context demands that all members are passed on.
pub(super) const STATE: List = List {
    size_max: 512,
    members_max: 32,
    clean: clean_state,
};

impl List {
    /// Joins `headers` into one list. Leaves out the members that are not valid, that don't fit, or
    /// that have the key of an earlier one.
    pub(super) fn join<'a>(&self, headers: impl IntoIterator<Item = &'a str>) -> Arc<str> {
        let mut list = String::new();
        let mut keys = Vec::new();
        for member in headers.into_iter().flat_map(|header| header.split(',')) {
            if keys.len() == self.members_max {
                break;
            }
            let key = key_of(member);
            let comma = if keys.is_empty() { "" } else { "," };
            if let Some(member) = (self.clean)(member)
                && list.len() + comma.len() + member.len() <= self.size_max
                && !keys.contains(&key)
            {
                list.push_str(comma);
                list.push_str(&member);
                keys.push(key);
            }
        }
        if list.is_empty() {
            return Arc::default();
        }
        list.into()
    }
}

/// Returns `baggage` with a new first member, so that others can't crowd it out. The old value of
/// `key` is removed even if the new one does not fit.
pub(super) fn with_member(baggage: &str, key: &str, value: &str) -> Arc<str> {
    if !is_token(key) {
        return baggage.into();
    }
    let mut member = format!("{key}=");
    for byte in value.bytes() {
        if is_octet(byte) && byte != b'%' {
            member.push(byte.into());
        } else {
            write!(member, "%{byte:02X}").expect("a string takes any text");
        }
    }
    let others = baggage.split(',').filter(|other| key_of(other) != key);
    BAGGAGE.join([&*member].into_iter().chain(others))
}

/// Returns the decoded value of `key` in `baggage`, without its properties.
pub(super) fn value_of(baggage: &str, key: &str) -> Option<String> {
    let member = baggage.split(',').find(|member| key_of(member) == key)?;
    let without_properties = member.split(';').next()?;
    let (_key, value) = without_properties.split_once('=')?;
    Some(percent_decode(value))
}

/// Decodes each `%` that is followed by two hex digits. Any other `%` stays as it is.
fn percent_decode(text: &str) -> String {
    let mut decoded = Vec::new();
    let mut rest = text.as_bytes();
    while let [first, others @ ..] = rest {
        if let [b'%', high, low, after @ ..] = rest
            && let Some(high) = hex_digit(*high)
            && let Some(low) = hex_digit(*low)
        {
            decoded.push(high << 4 | low);
            rest = after;
        } else {
            decoded.push(*first);
            rest = others;
        }
    }
    String::from_utf8_lossy(&decoded).into_owned()
}

fn hex_digit(byte: u8) -> Option<u8> {
    let digit = char::from(byte).to_digit(16)?;
    u8::try_from(digit).ok()
}

fn key_of(member: &str) -> &str {
    match member.split_once('=') {
        Some((key, _value)) => trim(key),
        None => trim(member),
    }
}

/// Removes all blanks, so that a member can't look like further fields of a log line.
fn clean_baggage(member: &str) -> Option<String> {
    let mut parts = Vec::new();
    for (index, part) in member.split(';').enumerate() {
        let key = key_of(part);
        if !is_token(key) {
            return None;
        }
        match part.split_once('=') {
            Some((_key, value)) => {
                let value = trim(value);
                if !value.bytes().all(is_octet) {
                    return None;
                }
                parts.push(format!("{key}={value}"));
            }
            // Only a property can be without a value.
            None if index == 0 => return None,
            None => parts.push(key.to_owned()),
        }
    }
    Some(parts.join(";"))
}

fn clean_state(member: &str) -> Option<String> {
    let (key, value) = trim(member).split_once('=')?;
    if is_state_key(key) && is_state_value(value) {
        Some(format!("{key}={value}"))
    } else {
        None
    }
}

fn is_state_key(key: &str) -> bool {
    let is_allowed =
        |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'*' | b'/' | b'@');
    (1..=256).contains(&key.len()) && key.bytes().all(is_allowed)
}

fn is_state_value(value: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b' '..=b'~') && byte != b'=';
    (1..=256).contains(&value.len()) && value.bytes().all(is_allowed)
}

fn trim(text: &str) -> &str {
    text.trim_matches([' ', '\t'])
}

fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

const fn is_octet(byte: u8) -> bool {
    byte.is_ascii_graphic() && !matches!(byte, b'"' | b',' | b';' | b'\\')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_members_are_kept() {
        let headers = ["a = 1 ; p ; q = 2,, b, c=x y, d=\n, é=1, e=\"", "a=2,f="];
        assert_eq!(&*BAGGAGE.join(headers), "a=1;p;q=2,f=");
        let state = STATE.join(["a=1 2 , B=1, c=, d=1=2, e=\n, f@g=3, a=4"]);
        assert_eq!(&*state, "a=1 2,f@g=3");
    }

    #[test]
    fn a_list_stays_within_its_limits() {
        let many: Vec<_> = (0..100).map(|index| format!("k{index}=1")).collect();
        let count = |list: &List| {
            list.join(many.iter().map(String::as_str))
                .split(',')
                .count()
        };
        assert_eq!(count(&BAGGAGE), 64);
        assert_eq!(count(&STATE), 32);
        let full = format!("a={}", "x".repeat(8_190));
        assert_eq!(*BAGGAGE.join([&*full, "b=1"]), full);
        assert_eq!(&*BAGGAGE.join([&*format!("{full}x"), "b=1"]), "b=1");
    }

    #[test]
    fn any_value_comes_back_as_it_was_set() {
        for value in ["", "acme", "a b,c;d=e\n\u{1b}\u{202e}", "%41", "100%"] {
            let baggage = with_member("key=old,other=1", "key", value);
            assert!(baggage.bytes().all(|byte| byte.is_ascii_graphic()));
            assert_eq!(value_of(&baggage, "key").as_deref(), Some(value));
            assert_eq!(value_of(&baggage, "other").as_deref(), Some("1"));
        }
        assert_eq!(value_of("a=%ff%4;p=1", "a").as_deref(), Some("\u{fffd}%4"));
    }

    #[test]
    fn a_client_can_neither_crowd_out_a_member_nor_keep_its_own_value() {
        let full = format!("a={}", "x".repeat(8_190));
        assert_eq!(&*with_member(&full, "tenant", "acme"), "tenant=acme");
        assert_eq!(&*with_member("tenant=forged", "tenant", &full), "");
        assert_eq!(&*with_member("a=1", "b=2,c", "3"), "a=1");
    }
}
