//! Pure: the lists in the W3C headers `baggage` and `tracestate`.
//!
//! A list is kept as the text of its header, with only valid members and within its limits.

use std::fmt::Write;
use std::sync::Arc;

/// The limits up to which W3C Baggage demands that all members are passed on.
const BAGGAGE_SIZE_MAX: usize = 8_192;
const BAGGAGE_MEMBERS_MAX: usize = 64;

/// The size up to which W3C Trace Context demands that all members are passed on.
const STATE_SIZE_MAX: usize = 512;

/// A state with more members is not valid.
const STATE_MEMBERS_MAX: usize = 32;

/// If a state is too large, its members over this size are removed first.
const SMALL_MEMBER_SIZE_MAX: usize = 128;

/// Joins `headers` into one baggage. Leaves out the members that are not valid, that don't fit, or
/// that have the key of an earlier one.
pub(super) fn join_baggage<'a>(headers: impl IntoIterator<Item = &'a str>) -> Arc<str> {
    let mut list = String::new();
    let mut keys = Vec::new();
    for member in headers.into_iter().flat_map(|header| header.split(',')) {
        if keys.len() == BAGGAGE_MEMBERS_MAX {
            break;
        }
        let key = key_of(member);
        let comma = if keys.is_empty() { "" } else { "," };
        if let Some(member) = clean_baggage(member)
            && list.len() + comma.len() + member.len() <= BAGGAGE_SIZE_MAX
            && !keys.contains(&key)
        {
            list.push_str(comma);
            list.push_str(&member);
            keys.push(key);
        }
    }
    shared(list)
}

/// Joins `headers` into one state, which is empty if any part is not valid. Leaves out the members
/// that don't fit, or that have the key of an earlier one.
pub(super) fn join_state<'a>(headers: impl IntoIterator<Item = &'a str>) -> Arc<str> {
    let members = headers.into_iter().flat_map(|header| header.split(','));
    let members = members.map(trim).filter(|member| !member.is_empty());
    let mut kept: Vec<&str> = Vec::new();
    for (index, member) in members.enumerate() {
        if index == STATE_MEMBERS_MAX || !is_state_member(member) {
            return Arc::default();
        }
        if kept.iter().all(|other| key_of(other) != key_of(member)) {
            kept.push(member);
        }
    }

    let mut list = kept.join(",");
    while list.len() > STATE_SIZE_MAX {
        let is_large = |member: &&str| member.len() > SMALL_MEMBER_SIZE_MAX;
        kept.remove(kept.iter().rposition(is_large).unwrap_or(kept.len() - 1));
        list = kept.join(",");
    }
    shared(list)
}

/// An empty list needs no allocation.
fn shared(list: String) -> Arc<str> {
    if list.is_empty() {
        return Arc::default();
    }
    list.into()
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
    join_baggage([&*member].into_iter().chain(others))
}

/// Returns `true` if the first member of `baggage` has this key.
pub(super) fn starts_with_key(baggage: &str, key: &str) -> bool {
    !baggage.is_empty() && key_of(baggage) == key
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

fn is_state_member(member: &str) -> bool {
    member
        .split_once('=')
        .is_some_and(|(key, value)| is_state_key(key) && is_state_value(value))
}

fn is_state_key(key: &str) -> bool {
    let is_allowed =
        |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b'*' | b'/' | b'@');
    let starts_well = key.starts_with(|first: char| first.is_ascii_alphanumeric());
    starts_well && key.len() <= 256 && key.bytes().all(is_allowed)
}

fn is_state_value(value: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b' '..=b'~') && byte != b'=';
    (1..=256).contains(&value.len()) && value.bytes().all(is_allowed)
}

pub(super) fn trim(text: &str) -> &str {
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
        assert_eq!(&*join_baggage(headers), "a=1;p;q=2,f=");
        let state = join_state(["a=1 2 ,, \tf@g= 3", "", "a=4,0=5"]);
        assert_eq!(&*state, "a=1 2,f@g= 3,0=5");
    }

    #[test]
    fn a_state_with_a_bad_member_is_dropped_whole() {
        let long_key = format!("{}=1", "k".repeat(257));
        let long_value = format!("k={}", "v".repeat(257));
        let short = [
            "B=1", "@b=1", "b =1", "b.c=1", "b", "=1", "b=", "b=1=2", "b=\n",
        ];
        for bad in short.into_iter().chain([&*long_key, &*long_value]) {
            assert_eq!(&*join_state(["a=1", bad, "c=3"]), "", "{bad}");
        }
    }

    #[test]
    fn a_state_that_is_too_large_loses_its_large_members_and_then_its_last_ones() {
        let kept = |sizes: &[usize]| {
            let member = |(key, size): (char, &usize)| format!("{key}={}", "x".repeat(size - 2));
            let members = Vec::from_iter(('a'..).zip(sizes).map(member));
            let state = join_state(members.iter().map(String::as_str));
            String::from_iter(state.split(',').map(key_of))
        };
        assert_eq!(kept(&[255, 256]), "ab");
        assert_eq!(kept(&[200, 200, 100, 100]), "acd");
        assert_eq!(kept(&[128, 128, 128, 128, 3]), "abc");
    }

    #[test]
    fn a_list_stays_within_its_limits() {
        let many: Vec<_> = (0..100).map(|index| format!("k{index}=1")).collect();
        let many: Vec<_> = many.iter().map(String::as_str).collect();
        assert_eq!(*join_baggage(many.clone()), many[..64].join(","));
        assert_eq!(*join_state(many[..32].to_vec()), many[..32].join(","));
        assert_eq!(&*join_state(many[..33].to_vec()), "");
        let full = format!("a={}", "x".repeat(8_190));
        assert_eq!(*join_baggage([&*full, "b=1"]), full);
        assert_eq!(&*join_baggage([&*format!("{full}x"), "b=1"]), "b=1");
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
