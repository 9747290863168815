//! Reads the states that release 0.1.0 has written in the compact form, although they don't come
//! back from it.
//!
//! The bytes don't say whether a buffered byte string was a `Vec<u8>` or a UUID, or whether four
//! numbers were an address. So this file tries out readings, beginning with the likeliest one.
//!
//! The search is limited. It takes the reading that, encoded again, is closest to the stored bytes,
//! and gives back each value that it has read differently.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

use serde::de::DeserializeOwned;

use crate::codec::erased::Copier;
use crate::codec::msgpack::decoder::Decoder;
use crate::codec::msgpack::form::Form;
use crate::codec::msgpack::limits::DEPTH_MAX;
use crate::codec::msgpack::token::{Position, Reader, Token};
use crate::codec::parts::Payload;
use crate::codec::round_trip::loss::lost_tokens;
use crate::codec::round_trip::trial::{Write, make_copy, write_as};
use crate::sorted::{SortedMap, SortedSet};

/// The search decodes about this many bytes, but tries between 16 and 512 readings.
const WORK_MAX: usize = 16 << 20;

/// Limits the memory of the search. Later values keep their plain reading.
const SITES_MAX: usize = 1 << 19;

/// How many of the fields that were read last are candidates for a different reading.
const FIELDS_MAX: usize = 64;

/// Another way to show a value to a buffer of serde.
pub(in crate::codec) enum Replacement<'de> {
    List(&'de [u8]),
    Text(&'de str),
    Unit,
}

/// The values of a state that have a second reading.
pub(in crate::codec) struct Sites<'de> {
    bytes: &'de [u8],
    sites: SortedMap<Position, Site<'de>>,
}

struct Site<'de> {
    kind: Kind,
    /// The name of the innermost field or variant around the value.
    field: &'de [u8],
    bytes: &'de [u8],
    address: String,
    /// The whole value, as it is in the input.
    original: &'de [u8],
    rest: Reader<'de>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Bytes,
    /// Has the size of a UUID, which needs to stay a byte string.
    SixteenBytes,
    /// May be a unit struct.
    EmptyArray,
    /// An `IpAddr` or a `SocketAddr`, with the name of its variant.
    NamedAddress,
    /// Numbers that may be an address of one version.
    BareAddress,
}

/// Turns around the guess for all values of a kind, or for those in one field.
type Switch<'de> = (Kind, Option<&'de [u8]>);

/// A decision for each site.
pub(in crate::codec) struct Reading<'de> {
    sites: &'de Sites<'de>,
    switches: SortedSet<Switch<'de>>,
    /// The sites that the decoder has read without a type.
    reached: RefCell<Vec<Position>>,
}

/// Returns `true` unless a byte string of `input` has become something else in the decoded value.
pub(in crate::codec) fn keeps_bytes(input: Reader<'_>, decoded: Write<'_>) -> bool {
    let is_bytes = |token: &Token<'_>| matches!(token, Token::Bytes(_));
    let count = |input: Reader<'_>| input.tokens().filter(is_bytes).count();
    let is_less = |again: Reader<'_>| !again.has_same_bytes(&input) && count(again) < count(input);
    !input.tokens().any(|token| is_bytes(&token))
        || !write_as(Form::Compact, decoded).is_ok_and(|again| is_less(again.payload.reader()))
}

impl<'de> Sites<'de> {
    pub(in crate::codec) fn of(bytes: &'de [u8]) -> Self {
        let between = |start: Reader<'_>, rest: Reader<'_>| {
            &bytes[bytes.len() - start.len()..bytes.len() - rest.len()]
        };

        let mut input = Reader::new(bytes);
        let mut fields = Vec::new();
        let mut sites = SortedMap::new();
        while sites.len() < SITES_MAX && fields.len() <= DEPTH_MAX {
            let start = input;
            let Ok(token) = input.token() else {
                break;
            };

            let field = field_of(token, &mut fields);
            let (kind, bytes, (address, rest)) = match token {
                Token::Bytes(content) if content.len() == 16 => {
                    (Kind::SixteenBytes, content, no_address(input))
                }
                Token::Bytes(content) => (Kind::Bytes, content, no_address(input)),
                Token::Array(0) => (Kind::EmptyArray, &[][..], no_address(input)),
                _ if let Some((kind, found)) = address(token, start, input) => {
                    (kind, &[][..], found)
                }
                _ => continue,
            };

            let site = Site {
                kind,
                field,
                bytes,
                address,
                original: between(start, rest),
                rest,
            };
            sites.insert(start.position(), site);
        }

        Self { bytes, sites }
    }

    /// Returns the reading whose value, encoded again, is closest to the bytes. Returns `None` if
    /// no reading is better than the plain one. A reading only counts if all that it has replaced
    /// comes back: otherwise it has invented data, such as an address for a list of four numbers.
    pub(in crate::codec) fn best_reading(&'de self, copy: Copier) -> Option<Reading<'de>> {
        let input = Reader::new(self.bytes);
        let mut best_loss = self.loss(written(&mut Decoder::new(input), copy).as_ref());
        let mut best_switches = None;

        // The readings that are next to the most successful ones come first.
        let mut queue = BinaryHeap::from([((Reverse(0), None), Reverse((0, 0)), SortedSet::new())]);
        let mut known = SortedSet::from([SortedSet::new()]);
        for _ in 0..(WORK_MAX / self.bytes.len()).clamp(16, 512) {
            if best_loss == 0 {
                break;
            }
            let Some((.., switches)) = queue.pop() else {
                break;
            };

            let reading = self.reading(switches.clone());
            let again = written(&mut Decoder::repairing(input, &reading), copy);
            let loss = self.loss(again.as_ref());
            let success = (Reverse(loss), reading.progress());

            for switch in reading.next_switches() {
                let mut next = switches.clone();
                if next.insert(switch) && known.insert(next.clone()) {
                    queue.push((success, Reverse((next.len(), known.len())), next));
                }
            }

            if loss < best_loss && again.is_some_and(|again| reading.comes_back_in(&again)) {
                best_loss = loss;
                best_switches = Some(switches);
            }
        }

        best_switches.map(|switches| self.reading(switches))
    }

    fn reading(&'de self, switches: SortedSet<Switch<'de>>) -> Reading<'de> {
        Reading {
            sites: self,
            switches,
            reached: RefCell::default(),
        }
    }

    /// Returns the number of tokens that the decoded value has lost, or the maximum if it fails.
    fn loss(&self, again: Option<&Payload>) -> usize {
        match again {
            Some(again) => lost_tokens(Reader::new(self.bytes), again.reader()),
            None => usize::MAX,
        }
    }
}

/// Decodes a copy, and returns its compact form.
fn written(decoder: &mut Decoder<'_>, copy: Copier) -> Option<Payload> {
    let mut again = None;
    let copied = make_copy(copy, decoder, &[], &mut |_, copy| {
        again = write_as(Form::Compact, copy).ok();
    });
    copied.ok()?;
    Some(again?.payload)
}

impl<'de> Reading<'de> {
    /// Returns what to show instead of the value at `position`, and the input after that value.
    pub(in crate::codec) fn replace(
        &self,
        position: Position,
    ) -> Option<(Replacement<'de>, Reader<'de>)> {
        let site = self.sites.sites.get(&position)?;
        self.reached.borrow_mut().push(position);
        let replacement = match site.kind {
            Kind::Bytes | Kind::SixteenBytes => Replacement::List(site.bytes),
            Kind::EmptyArray => Replacement::Unit,
            Kind::NamedAddress | Kind::BareAddress => Replacement::Text(&site.address),
        };
        if self.replaces(site) {
            Some((replacement, site.rest))
        } else {
            None
        }
    }

    fn replaces(&self, site: &Site<'de>) -> bool {
        let is_on = |field| self.switches.contains(&(site.kind, field));
        let guess = matches!(site.kind, Kind::Bytes | Kind::NamedAddress);
        guess ^ is_on(None) ^ is_on(Some(site.field))
    }

    /// Returns `true` if `again` has the original form of all values that were replaced.
    fn comes_back_in(&self, again: &Payload) -> bool {
        let reached: SortedSet<_> = self.reached.borrow().iter().copied().collect();
        let mut original = Vec::new();
        for position in &reached {
            let site = &self.sites.sites[position];
            if self.replaces(site) {
                original.extend_from_slice(site.original);
            }
        }
        lost_tokens(Reader::new(&original), again.reader()) == 0
    }

    /// Returns how far the decoder has come.
    fn progress(&self) -> Option<Position> {
        self.reached.borrow().last().copied()
    }

    /// Returns the switches that would change this reading: whole kinds first, then the fields.
    fn next_switches(&self) -> Vec<Switch<'de>> {
        let reached = self.reached.borrow();
        let reached: Vec<_> = reached
            .iter()
            .map(|position| &self.sites.sites[position])
            .collect();
        let kinds: SortedSet<_> = reached.iter().map(|site| (site.kind, None)).collect();
        let mut seen = SortedSet::new();
        let fields = reached
            .iter()
            .rev()
            .map(|site| (site.kind, Some(site.field)))
            .filter(|switch| seen.insert(*switch))
            .take(FIELDS_MAX);
        kinds.into_iter().chain(fields).collect()
    }
}

/// An array or a map that has been read in part.
struct Level<'de> {
    left: u64,
    is_map: bool,
    field: &'de [u8],
}

/// Returns the name of the field that the next `token` is in, and updates the open `levels`.
fn field_of<'de>(token: Token<'de>, levels: &mut Vec<Level<'de>>) -> &'de [u8] {
    let mut field = &[][..];
    if let Some(level) = levels.last_mut() {
        if let Token::Text(key) = token
            && level.is_map
            && level.left.is_multiple_of(2)
        {
            level.field = key;
        }
        level.left -= 1;
        field = level.field;
    }
    levels.push(Level {
        left: token.children(),
        is_map: matches!(token, Token::Map(_)),
        field,
    });
    while levels.pop_if(|level| level.left == 0).is_some() {}
    field
}

const fn no_address(rest: Reader<'_>) -> (String, Reader<'_>) {
    (String::new(), rest)
}

/// Returns the text of the address at `start`, and the input after it. `inside` is after `first`.
fn address<'de>(
    first: Token<'de>,
    start: Reader<'de>,
    mut inside: Reader<'de>,
) -> Option<(Kind, (String, Reader<'de>))> {
    fn read<T: DeserializeOwned + ToString>(start: Reader<'_>) -> Option<(String, Reader<'_>)> {
        let mut decoder = Decoder::new(start);
        let address = T::deserialize(&mut decoder).ok()?;
        Some((address.to_string(), decoder.rest()))
    }
    let found = match (first, inside.token().ok()?) {
        (Token::Map(1), Token::Text(b"V4" | b"V6")) => {
            let found = read::<IpAddr>(start).or_else(|| read::<SocketAddr>(start))?;
            return Some((Kind::NamedAddress, found));
        }
        (Token::Array(4), Token::U8(_)) => read::<Ipv4Addr>(start),
        (Token::Array(16), Token::U8(_)) => read::<Ipv6Addr>(start),
        (Token::Array(2), Token::Array(4)) => read::<SocketAddrV4>(start),
        (Token::Array(2), Token::Array(16)) => read::<SocketAddrV6>(start),
        _ => None,
    };
    Some((Kind::BareAddress, found?))
}
