//! Pure: how a cast is stored in a row.

use std::borrow::Cow;

use bytes::Bytes;
use noex_core::codec::by_table::{
    FieldSlot, Fields, FromFields, Names, Source, read_struct, take_filled,
};
use noex_core::codec::{Unchecked, decode_state, decode_value, encode_to_store, encode_value};
use noex_core::effects::discarding;
use noex_core::process::catch;
use noex_core::{CallError, TraceContext, Wire};
use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::cast_digest::{CastDigest, digest_of};
use super::schedule_of;
use crate::GenServer;
use crate::hosting::moving::cause_of;

/// Stored as a struct with the fields `cast`, `trace` and `trace_rest`, without those that are
/// `None`. Its serde is not derived, because it is compiled for each type of cast.
struct StoredCast<C> {
    cast: C,
    trace: StoredTrace,
}

const NAME: &str = "StoredCast";
const FIELD_NAMES: &[&str] = &["cast", "trace", "trace_rest"];
const FIELDS: &Fields = &Fields {
    expecting: "struct StoredCast",
    names: Names {
        written: FIELD_NAMES,
        known: FIELD_NAMES,
        indices: &[0, 1, 2],
    },
    required: 1,
};

/// A [`StoredCast`] without its cast, which may be what can't be decoded.
#[derive(Serialize, Deserialize)]
struct StoredTrace {
    trace: Option<String>,
    trace_rest: Option<String>,
}

/// A message that does not create its entity. It has no field `cast`, so a release without
/// `if_exists` fails to decode it, and keeps it.
#[derive(Serialize, Deserialize)]
struct Conditional {
    if_exists: bool,
    stored: Bytes,
}

/// Checks that an `S` could handle the row with this `data`.
///
/// # Errors
/// The cause, if the cast can't be decoded, or this program can't use its schedule.
pub fn check_cast<S: GenServer>(data: &[u8]) -> Result<(), String> {
    check_with(data, |data| match decode_stored::<S::Cast>(data) {
        Ok(_dropped) => Ok(()),
        Err(cause) => Err(cause),
    })
}

fn check_with(data: &[u8], decode: fn(&[u8]) -> Result<(), String>) -> Result<(), String> {
    if let Some(every) = schedule_of(data)? {
        every.first_run(0)?;
    }
    let checked = discarding(|| catch(|| decode(data)));
    checked.map_err(|panic| format!("its destructor {panic}"))?
}

/// Returns the stored cast in the `data` of a row: the bytes in its field `stored` if it has one, as a
/// recurring timer does, and otherwise all of it.
#[must_use]
pub fn stored_cast_of(data: &[u8]) -> Cow<'_, [u8]> {
    #[derive(Deserialize)]
    struct Data {
        stored: Bytes,
    }
    if !is_plain_cast(data)
        && let Ok(Data { stored }) = decode_value(data)
    {
        return Cow::Owned(stored.into());
    }
    Cow::Borrowed(data)
}

/// Returns `true` if the row with this `data` must not create its entity.
#[must_use]
pub fn has_if_exists(data: &[u8]) -> bool {
    !is_plain_cast(data) && decode_value(data).is_ok_and(|row: Conditional| row.if_exists)
}

/// Returns the data of a message with this `stored` cast that does not create its entity.
///
/// # Errors
/// If the result is over the limits of the codec.
pub fn encode_if_exists(stored: Bytes) -> Result<Bytes, CallError> {
    let if_exists = true;
    encode_value(&Conditional { if_exists, stored })
}

/// Returns `true` if the first field of `data` is `cast`. This saves most rows a second decoding.
pub(super) fn is_plain_cast(data: &[u8]) -> bool {
    matches!(data, [_map, 0xa4, b'c', b'a', b's', b't', ..])
}

/// The maximum size of a message, a log entry, and a job's arguments, steps and result.
pub const VALUE_BYTES_MAX: usize = 2 << 20;

/// Encodes a cast, or the arguments of a job.
///
/// # Errors
/// The cause, if the value is too large, can't be encoded, or could not be decoded again.
pub fn encode_stored<C: Wire>(cast: C, trace: Option<&TraceContext>) -> Result<Bytes, String> {
    let encoded = StoredCast::new(cast, trace).encode();
    encoded.map_err(|error| cause_of(&error))
}

/// Like [`encode_stored`], and also returns the digest if the commit `uses_digest`.
pub(super) fn encode_with_digest<C: Wire>(
    cast: C,
    trace: Option<&TraceContext>,
    uses_digest: bool,
) -> (Result<Bytes, CallError>, CastDigest) {
    let stored = StoredCast::new(cast, trace);
    let encoded = stored.encode();
    // The digest has no size limit of its own, so it comes second.
    let digest = if uses_digest && encoded.is_ok() {
        digest_of(&stored.cast)
    } else {
        CastDigest::default()
    };
    (encoded, digest)
}

impl<C: Wire> StoredCast<C> {
    fn new(cast: C, trace: Option<&TraceContext>) -> Self {
        let trace = StoredTrace::of(trace);
        Self { cast, trace }
    }

    fn encode(&self) -> Result<Bytes, CallError> {
        checked(encode_to_store(self, VALUE_BYTES_MAX, None))
    }
}

fn checked(encoded: Result<Unchecked, CallError>) -> Result<Bytes, CallError> {
    encoded?.check().map_err(|error| {
        let cause = format!("it could not be decoded again: {}", cause_of(&error));
        CallError::Codec(cause.into())
    })
}

/// Begins the cause that [`decode_stored`] returns for data of another type.
pub const NOT_DECODED: &str = "it can't be decoded";

/// The inverse of [`encode_stored`].
///
/// # Errors
/// The cause, if the data is not a `C`.
pub fn decode_stored<C: Wire>(data: &[u8]) -> Result<(C, Option<TraceContext>), String> {
    let mut cast = None;
    let mut decode = |data: &[u8]| match decode_state::<StoredCast<C>>(data) {
        Ok(stored) => {
            cast = Some(stored.cast);
            Ok(stored.trace)
        }
        Err(error) => Err(error),
    };
    match decode_with(data, &mut decode) {
        Ok(trace) => Ok((take_filled(&mut cast), trace)),
        Err(cause) => Err(cause),
    }
}

fn decode_with(
    data: &[u8],
    decode: &mut dyn FnMut(&[u8]) -> Result<StoredTrace, CallError>,
) -> Result<Option<TraceContext>, String> {
    let data = stored_cast_of(data);
    let decoded = catch(|| decode(&data)).map_err(|panic| format!("its decoder {panic}"))?;
    let trace = decoded.map_err(|error| format!("{NOT_DECODED}: {}", cause_of(&error)))?;
    Ok(trace.context())
}

/// Returns the trace of the row with this `data`.
#[must_use]
pub fn trace_of(data: &[u8]) -> Option<TraceContext> {
    decode_state::<StoredTrace>(&stored_cast_of(data))
        .ok()?
        .context()
}

impl StoredTrace {
    fn of(trace: Option<&TraceContext>) -> Self {
        Self {
            trace: trace.and_then(|trace| Some(trace.parent()?.to_string())),
            trace_rest: trace.and_then(TraceContext::rest),
        }
    }

    fn context(&self) -> Option<TraceContext> {
        TraceContext::from_parts(self.trace.as_ref()?, self.trace_rest.as_deref())
    }

    /// Starts a [`StoredCast`] with this trace.
    fn open<S: Serializer>(&self, serializer: S) -> Result<S::SerializeStruct, S::Error> {
        let len = 1 + usize::from(self.trace.is_some()) + usize::from(self.trace_rest.is_some());
        serializer.serialize_struct(NAME, len)
    }

    /// Ends a [`StoredCast`] whose cast has been `written`. The result is checked here, because `?`
    /// in the caller would be compiled for each type of casts.
    fn close<F: SerializeStruct>(
        &self,
        written: Result<(), F::Error>,
        mut fields: F,
    ) -> Result<F::Ok, F::Error> {
        written?;
        for (name, value) in [("trace", &self.trace), ("trace_rest", &self.trace_rest)] {
            match value {
                Some(_) => fields.serialize_field(name, value)?,
                None => fields.skip_field(name)?,
            }
        }
        fields.end()
    }
}

impl<C: Serialize> Serialize for StoredCast<C> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.trace.open(serializer) {
            Ok(mut fields) => {
                let written = fields.serialize_field("cast", &self.cast);
                self.trace.close(written, fields)
            }
            Err(error) => Err(error),
        }
    }
}

impl<'de, C: Deserialize<'de>> Deserialize<'de> for StoredCast<C> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_struct(deserializer, NAME, FIELDS)
    }
}

impl<'de, C: Deserialize<'de>> FromFields<'de> for StoredCast<C> {
    fn from_fields<S: Source<'de>>(
        _index: usize,
        fields: &'static Fields,
        source: S,
    ) -> Result<Self, S::Error> {
        let mut cast = None;
        match read_fields(fields, source, &mut cast) {
            Ok(trace) => Ok(Self {
                cast: take_filled(&mut cast),
                trace,
            }),
            Err(error) => Err(error),
        }
    }
}

fn read_fields<'de, S: Source<'de>>(
    fields: &'static Fields,
    source: S,
    cast: &mut dyn FieldSlot<'de, S>,
) -> Result<StoredTrace, S::Error> {
    let mut trace = None;
    let mut trace_rest = None;
    source.fill(fields, &mut [cast, &mut trace, &mut trace_rest])?;
    Ok(StoredTrace {
        trace: take_filled(&mut trace),
        trace_rest: take_filled(&mut trace_rest),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_message_with_if_exists_has_a_fixed_format_that_is_no_plain_cast() {
        let plain = encode_stored(7_u8, None).unwrap();
        let data = encode_if_exists(plain.clone()).unwrap();
        assert_eq!(
            data,
            b"\x82\xa9if_exists\xc3\xa6stored\xc4\x07\x81\xa4cast\x07"[..]
        );
        assert!(has_if_exists(&data) && !has_if_exists(&plain));
        assert_eq!(decode_stored::<u8>(&data), Ok((7, None)));
        // This is how release 0.1.1 decodes a message.
        assert!(decode_state::<StoredCast<u8>>(&data).is_err());
    }

    #[test]
    fn the_trace_of_a_row_is_read_with_or_without_its_rest() {
        let parent = format!("00-{:032}-{:016}-01", 1, 2);
        let read = |row| trace_of(&noex_core::codec::encode_state(&row).unwrap());
        let plain = read(json!({ "cast": { "Add": [1] }, "trace": parent }));
        assert_eq!(plain.unwrap().parent(), parent.parse().ok());
        let whole = read(json!({ "cast": 1, "trace": parent, "trace_rest": "0\n\na=1" }));
        assert_eq!(whole.unwrap().baggage("a").as_deref(), Some("1"));
        assert_eq!(read(json!({ "cast": 1 })), None);
    }
}
