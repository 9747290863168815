//! Moving a server: it stops, and continues with the same state in another process.

use std::fmt;

use bytes::Bytes;
use noex_core::codec;
use noex_core::mailbox::{Incoming, Info};
use noex_core::process::{Process, drop_contained};
use noex_core::{CallError, EventKind, ExitReason, Wire, report};
use tokio::sync::oneshot;

use crate::{Context, GenServer, Request};

/// Encodes and decodes the state of a server; see [`GenServer::STATE_CODEC`].
pub struct StateCodec<S> {
    encode: fn(&S) -> Result<Bytes, CallError>,
    decode: fn(&[u8]) -> Result<S, CallError>,
    check: fn(&[u8]) -> Result<(), CallError>,
    /// The format number of the stored state. `None` unless the server is durable.
    pub(crate) format: Option<u32>,
}

impl<S: Wire> StateCodec<S> {
    /// Encodes the state like a message, with its `Serialize` and `Deserialize`.
    pub const SERDE: Self = Self {
        encode: codec::encode_state,
        decode: codec::decode_state,
        check: codec::check_state::<S>,
        format: None,
    };

    /// Like [`SERDE`](Self::SERDE), and keeps the state in the [store](crate::Store) of the node,
    /// under the [protocol name](GenServer::protocol) of the server. A program does not load states
    /// that were stored with a higher `format`.
    #[must_use]
    pub const fn durable(format: u32) -> Self {
        Self {
            format: Some(format),
            ..Self::SERDE
        }
    }
}

impl<S> fmt::Debug for StateCodec<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StateCodec")
    }
}

/// Decodes the state of a server that has moved.
///
/// # Errors
/// [`CallError::Codec`] if the bytes are not an `S`, or if an `S` can't move.
pub fn decode_state<S: GenServer>(bytes: &[u8]) -> Result<Box<S>, CallError> {
    match S::STATE_CODEC {
        Some(codec) => (codec.decode)(bytes).map(Box::new),
        None => Err(CallError::Codec("the server is not movable".into())),
    }
}

pub(crate) fn encode_state<S: GenServer>(state: &S) -> Result<Bytes, CallError> {
    (S::STATE_CODEC
        .expect("the server is movable or durable")
        .encode)(state)
}

/// Checks that the result of `encode_state` can be decoded again.
pub(crate) fn check_state<S: GenServer>(bytes: &[u8]) -> Result<(), CallError> {
    (S::STATE_CODEC.expect("the server is durable").check)(bytes)
}

/// Returns the text of an error of the state codec, which is not about a message.
pub(crate) fn cause_of(error: &CallError) -> String {
    match error {
        CallError::Codec(cause) => cause.to_string(),
        other => other.to_string(),
    }
}

/// Where the initial state of a server comes from.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "complete by nature")]
pub enum FirstState<S, Args> {
    /// [`init`](GenServer::init) creates the state from these arguments.
    New(Args),
    /// The state has moved here from another process.
    Moved(Box<S>),
}

/// Receives the encoded state of a server that moves. If the server ends without sending its state,
/// the channel is closed.
pub type LastState = oneshot::Receiver<Bytes>;

/// A request to stop. It is queued after the last message of a sealed mailbox, which accepts no new
/// messages.
pub(crate) struct StopRequest {
    pub(crate) reason: ExitReason,
    pub(crate) state: oneshot::Sender<Bytes>,
}

/// Makes a server refuse new messages, handle those that are already queued, and stop. This way, no
/// accepted message is dropped. If `reason` is [`ExitReason::Moved`], the server sends its state to
/// the returned receiver.
pub fn seal_and_stop<S: GenServer>(process: &Process<Request<S>>, reason: ExitReason) -> LastState {
    let (state, rx) = oneshot::channel();
    let request = Info::Other(Box::new(StopRequest { reason, state }));
    process.mailbox().seal();
    process
        .mailbox()
        .force_push(Incoming::Info(Box::new(request)));
    rx
}

/// Drops the state of a server after `terminate`. If the server is moving and is not durable, also
/// encodes the state and sends it to the caller of `seal_and_stop`.
pub(crate) fn release_state<S: GenServer>(state: S, reason: &ExitReason, cx: &Context<S>) {
    let (Some(StateCodec { format: None, .. }), ExitReason::Moved) = (S::STATE_CODEC, reason)
    else {
        return;
    };
    let Some(tx) = cx.pending_work().take_state_sender() else {
        return;
    };
    let encoded = encode_state(&state);
    // Drop the state before sending it, so that its destructor has finished when the server starts
    // on the new node.
    drop_contained(state);
    let (server, pid) = (S::protocol(), cx.pid());
    match encoded.map_err(|error| cause_of(&error)) {
        // Ignore the error: sending only fails if the host, which requested the move, has ended.
        Ok(bytes) => drop(tx.send(bytes)),
        Err(error) => report!(
            error, cx.node(), EventKind::StateLost, server, %pid, %error,
            "state can't be encoded: the server starts again without it; change the field, or mark \
             it with #[serde(skip)]"
        ),
    }
}
