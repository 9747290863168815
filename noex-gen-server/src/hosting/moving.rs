//! Moving a server: it stops, and continues with the same state in another process.

use std::any::Any;
use std::fmt;

use bytes::Bytes;
use noex_core::call::{Moment, dropping_state};
use noex_core::codec::preserve;
use noex_core::explorer::{self, Data, Seen};
use noex_core::id::EncodedKey;
use noex_core::mailbox::Info;
use noex_core::process::Contained;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, report};
use tokio::time::Instant;

use crate::versions::{self, DroppedFields, EncodedState, decode_known};
use crate::{Context, GenServer};

/// Starts a moving state that has another format than 0, and is followed by this number. It reads as
/// a string of 4 GiB, so that the releases without such formats refuse it.
const FORMAT_HEADER: &[u8] = &[0xc1, 0xdb, 0xff, 0xff, 0xff, 0xff];

/// Decodes the state of a server that has moved.
fn decode_state<S: GenServer>(bytes: &[u8]) -> Result<Box<S>, CallError> {
    let (format, data) = split_format(bytes);
    decode_known(format, data)
}

/// Returns the format number of a moving state, and its data.
fn split_format(bytes: &[u8]) -> (u32, &[u8]) {
    let numbered = bytes.strip_prefix(FORMAT_HEADER);
    match numbered.and_then(<[u8]>::split_first_chunk) {
        Some((format, data)) => (u32::from_be_bytes(*format), data),
        None => (0, bytes),
    }
}

/// The reverse of [`split_format`].
fn with_format(EncodedState { format, data }: EncodedState) -> Bytes {
    if format == 0 {
        return data;
    }
    [FORMAT_HEADER, &format.to_be_bytes(), &data]
        .concat()
        .into()
}

/// Returns the text of an error of the state codec, which is not about a message.
#[must_use]
pub fn cause_of(error: &CallError) -> String {
    match error {
        CallError::Codec(cause) => cause.to_string(),
        CallError::TooLarge { size, limit } if *limit != EncodedKey::SIZE_MAX => {
            format!("a value of at least {size} bytes is over the limit of {limit}")
        }
        other => other.to_string(),
    }
}

/// The state of a movable server between two of its processes, independent of its type. Encoding,
/// decoding and dropping it run code of the user.
pub struct State(Box<dyn AnyState>);

trait AnyState: Any + Send {
    /// Returns the protocol name of the server, if the state is decoded.
    fn protocol(&self) -> Option<&'static str>;

    fn encode(&self) -> Result<Bytes, CallError>;
}

impl<S: GenServer> AnyState for Contained<Box<S>> {
    fn protocol(&self) -> Option<&'static str> {
        Some(S::protocol())
    }

    fn encode(&self) -> Result<Bytes, CallError> {
        versions::encode::<S>(self).map(with_format)
    }
}

impl AnyState for Bytes {
    fn protocol(&self) -> Option<&'static str> {
        None
    }

    fn encode(&self) -> Result<Bytes, CallError> {
        Ok(self.clone())
    }
}

impl State {
    pub(crate) fn new<S: GenServer>(state: Box<S>) -> Self {
        Self(Box::new(Contained::new(state)))
    }

    /// Wraps a state that is only decoded when its server starts.
    #[must_use]
    pub fn encoded(bytes: Bytes) -> Self {
        Self(Box::new(bytes))
    }

    /// Decodes the state of a server that has moved.
    ///
    /// # Errors
    /// [`CallError::Codec`] if the bytes are not an `S`, if they have a newer format, or if an `S`
    /// can't move.
    pub fn decode<S: GenServer>(bytes: &[u8]) -> Result<Self, CallError> {
        match decode_state::<S>(bytes) {
            Ok(state) => Ok(Self::new(state)),
            Err(error) => Err(error),
        }
    }

    /// Decodes the state of `server` with an instance of [`decode`](Self::decode), and reports what
    /// that loses to the log, and to the explorer of a test.
    ///
    /// # Errors
    /// That of `decode`.
    pub fn arrive(
        server: &dyn fmt::Display,
        bytes: &[u8],
        decode: fn(&[u8]) -> Result<Self, CallError>,
    ) -> Result<Self, CallError> {
        let decoded = decode(bytes);
        explorer::with(|explorer| match &decoded {
            Ok(state) => explorer.sees(Seen::Loads(&server.to_string(), &|| {
                state.unknown_fields(bytes, decode)
            })),
            Err(error) => {
                explorer::cannot_decode(
                    Data::State,
                    &format_args!("{server}: {}", cause_of(error)),
                );
            }
        });

        if let Ok(state) = &decoded
            && let Some(protocol) = state.0.protocol()
            && let Some(node) = LocalNode::current()
            && DroppedFields::admit_check(&node, protocol, bytes.len())
        {
            DroppedFields::report(&node, protocol, &state.unknown_fields(bytes, decode));
        }
        decoded
    }

    /// Encodes the state for another node.
    ///
    /// # Errors
    /// [`CallError::Codec`] if the state can't be encoded, or [`CallError::TooLarge`].
    pub fn encode(&self) -> Result<Bytes, CallError> {
        self.0.encode()
    }

    /// Returns the value. If it is encoded and can't be decoded, logs that it is lost.
    pub(crate) fn into_value<S: GenServer>(mut self, cx: &Context<S>) -> Option<Box<S>> {
        let state: Box<dyn Any> = self.take();
        let bytes = match state.downcast::<Contained<Box<S>>>() {
            Ok(state) => return Some(state.into_inner()),
            Err(other) => other
                .downcast::<Bytes>()
                .expect("a state stays with its type"),
        };
        match decode_state(&bytes) {
            Ok(state) => Some(state),
            Err(error) => {
                report_lost(cx.node(), S::protocol(), cx.pid(), &error);
                None
            }
        }
    }

    fn take(&mut self) -> Box<dyn AnyState> {
        std::mem::replace(&mut self.0, Box::new(Bytes::new()))
    }

    /// Returns the paths of the values that `decode` has dropped when it made this state from `bytes`,
    /// unless it has converted them to another format.
    fn unknown_fields(
        &self,
        bytes: &[u8],
        decode: fn(&[u8]) -> Result<Self, CallError>,
    ) -> Vec<String> {
        let (format, data) = split_format(bytes);
        let in_same_format = |encode: &dyn Fn() -> Result<Bytes, CallError>| {
            let again = versions::contained(encode).ok()?.ok()?;
            let (new_format, data) = split_format(&again);
            (new_format == format).then(|| again.slice_ref(data))
        };
        let reload = |data: &[u8]| {
            let data = Bytes::copy_from_slice(data);
            let moving = with_format(EncodedState { format, data });
            in_same_format(&|| decode(&moving)?.encode())
        };
        match in_same_format(&|| self.encode()) {
            Some(loaded) => preserve(&Bytes::copy_from_slice(data), &loaded, &reload).dropped,
            None => Vec::new(),
        }
    }
}

fn report_lost(node: &LocalNode, server: &'static str, pid: Pid, error: &CallError) {
    explorer::cannot_decode(Data::State, &cause_of(error));
    report!(
        error, node, EventKind::StateLost, server, %pid, %error,
        "state can't be decoded: the server starts again without it"
    );
}

impl Drop for State {
    fn drop(&mut self) {
        // A field that does not move can hold a queued call.
        dropping_state(|| drop(self.take()));
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("State")
    }
}

/// Asks a server to stop with this reason, and to leave its state to its next process.
#[derive(Debug)]
pub(crate) struct StopRequest(pub(crate) ExitReason, pub(crate) Moment);

/// Returns the request to stop with `reason`. After `terminate`, a movable server leaves its state
/// to its [hook](crate::lifecycle::ending::ExitHook) or [seat](crate::lifecycle::ending::Seat).
///
/// An entity first waits for its late replies and its tasks, for up to 2 s.
#[must_use]
pub fn stop_request(reason: ExitReason) -> Info {
    Info::Other(Box::new(StopRequest(reason, Moment::now())))
}

/// Tells a distributed child that its next stop is for a move.
#[derive(Debug)]
pub(crate) struct WaitRequest {
    pub(crate) made: Moment,
    pub(crate) limit: Option<Instant>,
}

/// Returns the request that makes a server wait at its next stop, as an entity does, but not beyond
/// `limit`. It must arrive before the request to stop.
#[must_use]
pub fn wait_request(limit: Option<Instant>) -> Info {
    let made = Moment::now();
    Info::Other(Box::new(WaitRequest { made, limit }))
}
