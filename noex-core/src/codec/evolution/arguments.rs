//! `Arguments`: matches the entries of a generated message with the parameters of its handler.
//!
//! The sender may have another version of the handler. `docs/protocol.md` has the rules.

use super::dropped_arguments;
use crate::codec::error::Error;
use crate::codec::msgpack::token::{Reader, Token, are_equal};
use crate::codec::scope;

/// The name that the macros give to their enums for decoding. Other enums are read strictly.
pub(in crate::codec) const MESSAGE: &str = "$noex::Message";

/// The alias that the macros give to the reply handle of a call. serde sorts the names of a field,
/// so this one directly precedes the name of the handle.
const HANDLE: Name = "";

/// The maximum number of entries in a message that has an unknown one.
const ENTRIES_MAX: u32 = 1_024;

type Name = &'static str;

/// Gives the entries of one message the names that the receiver knows.
pub(in crate::codec) struct Arguments<'de> {
    /// The input at the name of the message.
    message: Reader<'de>,
    shape: Shape,
    fields: &'static [Name],
    /// The fields that follow if the sender has the same handler.
    likely: &'static [Name],
    /// Empty until there is an entry with an unknown name.
    entries: Vec<Entry<'de>>,
}

/// What follows the name of a message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Nothing,
    Handle,
    Entries,
}

/// A message with entries, read without its types.
struct Outline<'de> {
    name: &'de [u8],
    entries: Vec<Entry<'de>>,
    /// The input after the message.
    rest: Reader<'de>,
}

struct Entry<'de> {
    name: &'de [u8],
    value: Reader<'de>,
    /// The field that gets the value.
    field: Option<Name>,
}

impl<'de> Arguments<'de> {
    /// `next` is the first byte after the name of the message, if the message has one.
    #[inline]
    pub(in crate::codec) fn new(
        message: Reader<'de>,
        next: Option<u8>,
        fields: &'static [Name],
    ) -> Self {
        let shape = match next {
            None => Shape::Nothing,
            Some(0x00..=0x7f | 0xcc | 0xcd) if fields.contains(&HANDLE) => Shape::Handle,
            Some(_) => Shape::Entries,
        };
        Self {
            message,
            shape,
            fields,
            likely: fields,
            entries: Vec::new(),
        }
    }

    /// Consumes the name of the next entry, and returns its field. Consumes nothing if it has none.
    #[inline]
    pub(in crate::codec) fn take_name(
        &mut self,
        input: &mut Reader<'de>,
    ) -> Result<Option<Name>, Error> {
        let likely = match self.likely.split_off_first() {
            Some(&HANDLE) => self.likely.split_off_first(),
            likely => likely,
        };
        let mut rest = *input;
        if let Some(&likely) = likely
            && let Some(name) = rest.short_text()
            && are_equal(likely.as_bytes(), name)
        {
            *input = rest;
            return Ok(Some(likely));
        }
        self.take_other_name(input)
    }

    /// Returns the number of entries if the message has no map, because its sender's handler has no
    /// parameters.
    #[inline]
    pub(in crate::codec) const fn implied_len(&self) -> Option<u32> {
        match self.shape {
            Shape::Nothing => Some(0),
            Shape::Handle => Some(1),
            Shape::Entries => None,
        }
    }

    /// Adds the name of the message to `error` if the path of the field lacks it.
    #[cold]
    pub(in crate::codec) fn explain(&self, error: Error) -> Error {
        match (self.shape, { self.message }.token()) {
            (Shape::Nothing, Ok(Token::Text(name))) => {
                let name = String::from_utf8_lossy(name);
                Error::new(format_args!("`{name}` has no arguments: {error}"))
            }
            _ => error,
        }
    }

    #[cold]
    fn take_other_name(&mut self, input: &mut Reader<'de>) -> Result<Option<Name>, Error> {
        if self.shape == Shape::Handle {
            return Ok(Some(HANDLE));
        }
        let mut rest = *input;
        let Token::Text(name) = rest.token()? else {
            return Ok(None);
        };
        let mut field = field_named(self.fields, name);
        if field.is_none() {
            if self.entries.is_empty() {
                let mut outline = Outline::read(self.message)?;
                outline.assign(self.fields)?;
                outline.report_dropped();
                self.entries = outline.entries;
            }
            let entry = self.entries.iter().find(|entry| entry.name == name);
            field = entry.and_then(|entry| entry.field);
        }
        if field.is_some() {
            *input = rest;
        }
        Ok(field)
    }
}

/// An argument of a stored cast that is not `None`.
#[derive(Debug)]
#[non_exhaustive]
pub struct StoredArgument<'a> {
    /// The name of its parameter.
    pub name: &'a str,
    /// Whether it is zero, `false` or empty.
    pub is_zero: bool,
}

/// Returns the handler and the arguments of a `stored` cast, which is a map that begins with the
/// field `cast`. Returns `None` unless the cast is a variant with named fields.
#[must_use]
pub fn arguments_of(stored: &[u8]) -> Option<(&str, Vec<StoredArgument<'_>>)> {
    let mut input = Reader::new(stored);
    let head = [
        input.token().ok()?,
        input.token().ok()?,
        input.token().ok()?,
    ];
    let [Token::Map(_), Token::Text(b"cast"), Token::Map(1)] = head else {
        return None;
    };

    let outline = Outline::read(input).ok()?;
    let mut arguments = Vec::new();
    for mut entry in outline.entries {
        let is_zero = match entry.value.token().ok()? {
            Token::Nil => continue,
            Token::Bool(value) => !value,
            Token::F32(number) => number.to_bits() == 0,
            Token::F64(number) => number.to_bits() == 0,
            Token::Text(bytes) | Token::Bytes(bytes) => bytes.is_empty(),
            Token::Array(len) | Token::Map(len) => len == 0,
            other => other.integer() == Some(0),
        };
        let name = str::from_utf8(entry.name).ok()?;
        arguments.push(StoredArgument { name, is_zero });
    }
    Some((str::from_utf8(outline.name).ok()?, arguments))
}

/// Drops the entries of a cast for a handler without parameters. Returns the input after them.
#[cold]
pub(in crate::codec) fn drop_all(message: Reader<'_>) -> Result<Reader<'_>, Error> {
    let outline = Outline::read(message)?;
    outline.report_dropped();
    Ok(outline.rest)
}

/// Drops the entries of a call for a handler without parameters. Returns the input at the reply
/// handle, and after the entries.
#[cold]
pub(in crate::codec) fn drop_all_but_handle(message: Reader<'_>) -> Result<[Reader<'_>; 2], Error> {
    let mut outline = Outline::read(message)?;
    let is_named = |entry: &Entry<'_>| entry.name == b"reply";
    let index = outline
        .only_handle()
        .or_else(|| outline.entries.iter().position(is_named));
    let handle = &mut outline.entries[index.ok_or_else(no_handle)?];
    handle.field = Some(HANDLE);
    let handle = handle.value;
    outline.report_dropped();
    Ok([handle, outline.rest])
}

impl<'de> Outline<'de> {
    fn read(mut input: Reader<'de>) -> Result<Self, Error> {
        let malformed = || Error::new("expected a message with at most 1,024 named arguments");
        let (Token::Text(name), Token::Map(len @ ..=ENTRIES_MAX)) =
            (input.token()?, input.token()?)
        else {
            return Err(malformed());
        };

        let mut entries = Vec::new();
        for _ in 0..len {
            let Token::Text(name) = input.token()? else {
                return Err(malformed());
            };
            entries.push(Entry {
                name,
                value: input,
                field: None,
            });

            let mut left = 1_u64;
            while left > 0 {
                left = (left - 1).saturating_add(input.token()?.children());
            }
        }

        Ok(Self {
            name,
            entries,
            rest: input,
        })
    }

    /// Finds the field of each entry: by its name, then without underscores, then as the handle.
    fn assign(&mut self, fields: &'static [Name]) -> Result<(), Error> {
        let is_sent = |field: Name| {
            self.entries
                .iter()
                .any(|entry| entry.name == field.as_bytes())
        };
        let free: Vec<Name> = fields
            .iter()
            .copied()
            .filter(|field| *field != HANDLE && !is_sent(field))
            .collect();

        for entry in &mut self.entries {
            entry.field = match field_named(fields, entry.name) {
                None => field_spelled_like(&free, &String::from_utf8_lossy(entry.name))?,
                field => field,
            };
        }

        let Some(&handle) = fields.iter().skip_while(|field| **field != HANDLE).nth(1) else {
            return Ok(());
        };
        if self.entries.iter().all(|entry| entry.field != Some(handle)) {
            let index = self.only_handle().ok_or_else(no_handle)?;
            self.entries[index].field = Some(handle);
        }
        Ok(())
    }

    /// Returns an entry without a field that has the index of the message's only handle. If there
    /// are several, each gives the same handle.
    fn only_handle(&self) -> Option<usize> {
        if scope::handle_count() != 1 {
            return None;
        }
        let is_handle =
            |entry: &Entry<'_>| entry.field.is_none() && entry.starts_with(Token::U8(0));
        self.entries.iter().rposition(is_handle)
    }

    fn report_dropped(&self) {
        for entry in &self.entries {
            if entry.field.is_none() && !entry.starts_with(Token::Nil) {
                dropped_arguments::report(self.name, entry.name);
            }
        }
    }
}

impl Entry<'_> {
    fn starts_with(&self, token: Token<'_>) -> bool {
        let mut value = self.value;
        value.token().is_ok_and(|first| first == token)
    }
}

fn field_named(fields: &[Name], name: &[u8]) -> Option<Name> {
    fields
        .iter()
        .copied()
        .find(|field| field.as_bytes() == name)
}

/// Returns the field that only differs from `name` by underscores at its start and its end.
fn field_spelled_like(fields: &[Name], name: &str) -> Result<Option<Name>, Error> {
    let is_alike = |field: &&Name| field.trim_matches('_') == name.trim_matches('_');
    let mut alike = fields.iter().filter(is_alike);
    match (alike.next(), alike.next()) {
        (Some(one), Some(other)) => Err(Error::new(format_args!(
            "the argument `{name}` can be `{one}` or `{other}`"
        ))),
        (field, _) => Ok(field.copied()),
    }
}

fn no_handle() -> Error {
    Error::new("can't tell which argument is the reply handle; give it the same name on both nodes")
}
