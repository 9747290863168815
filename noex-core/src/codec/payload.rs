//! The payload codec: MessagePack with named fields, and a list of the reply handles.
//!
//! In the payload, a reply handle is an index into a list that is sent beside the payload. The list
//! contains the addresses of the calls, so a node can fail the calls of a message that it can't
//! decode.

use std::cell::RefCell;
use std::ops::Range;

use bytes::Bytes;
use rmp_serde::config::BytesMode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use smallvec::SmallVec;

use super::large::{LARGE_SIZE, is_worker, run_large};
use super::parts::{Payload, PayloadWriter};
use crate::call::{CallError, RemoteReplier, ReplyAddress};
use crate::id::Creation;
use crate::node::LocalNode;
use crate::process::{catch, is_current_node};
use crate::signal::Encoded;

/// The maximum nesting depth of a message. A deeper message could overflow the stack of a worker
/// thread.
const DEPTH_MAX: usize = 64;

/// A message or reply that can be sent to other nodes.
///
/// Implemented for every type with these bounds. Derive `Serialize` and `Deserialize` to get it. A
/// large value can be serialized twice, so its serialization must have no side effects.
#[diagnostic::on_unimplemented(
    message = "`{Self}` can't be sent to other nodes",
    label = "not a message",
    note = "it and the types that it contains need \
            `#[derive(serde::Serialize, serde::Deserialize)]`, and must be `Send`"
)]
pub trait Wire: Serialize + DeserializeOwned + Send + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + 'static> Wire for T {}

/// The reply handles of a message that this thread is encoding or decoding.
enum Scope {
    Encoding {
        /// The sending node. `None` if it is the current node, which saves a clone.
        node: Option<LocalNode>,
        to: Creation,
        replies: Vec<ReplyAddress>,
        /// If a large message is encoded a second time: the indices of the handles that the first
        /// attempt took, and that the second attempt has not reached yet.
        repeated: Range<usize>,
        local_only: bool,
    },
    Decoding {
        given: SmallVec<[Option<RemoteReplier>; 1]>,
        /// Handles that were taken out of `given`, but dropped before the whole message was
        /// decoded.
        dropped: Vec<RemoteReplier>,
        /// The payload, if it is large enough for decoded `Bytes` to share its memory.
        source: Option<Bytes>,
    },
}

thread_local! {
    static SCOPE: RefCell<Vec<Scope>> = const { RefCell::new(Vec::new()) };
}

/// Pushes a new scope. The scope is built and [dropped](leave) in place, which is much faster than
/// moving it.
#[inline(always)]
fn enter(make: impl FnOnce() -> Scope) {
    SCOPE.with_borrow_mut(|scopes| scopes.extend(std::iter::once_with(make)));
}

/// Removes the innermost scope, and returns the value that `take` extracts from it.
#[inline(always)]
fn leave<T>(take: impl FnOnce(&mut Scope) -> T) -> T {
    SCOPE.with_borrow_mut(|scopes| {
        let taken = take(scopes.last_mut().expect("a scope was entered"));
        scopes.truncate(scopes.len() - 1);
        taken
    })
}

/// Encodes `value` for the node `to`. Returns the bytes, and the addresses of the calls that its
/// reply handles answer.
///
/// # Errors
/// [`CallError::LocalOnly`] if the value contains a [`NodeLocal`](super::NodeLocal), otherwise
/// [`CallError::Codec`]. If reply handles were already encoded, their calls fail with this error.
pub fn encode<T: Serialize + ?Sized>(
    node: &LocalNode,
    to: Creation,
    value: &T,
) -> Result<(Payload, Vec<ReplyAddress>), CallError> {
    let mut payload = Payload::EMPTY;
    let replies = encode_payload(&mut payload, node, to, value)?;
    Ok((payload, replies))
}

/// Like [`encode`], but writes the payload and the reply addresses into `message`. That is faster
/// than moving them there.
///
/// # Errors
/// The same as [`encode`].
#[inline]
pub fn encode_into<T: Serialize + ?Sized>(
    message: &mut Encoded,
    node: &LocalNode,
    to: Creation,
    value: &T,
) -> Result<(), CallError> {
    message.replies = encode_payload(&mut message.payload, node, to, value)?.into();
    Ok(())
}

#[inline(always)]
fn encode_payload<T: Serialize + ?Sized>(
    payload: &mut Payload,
    node: &LocalNode,
    to: Creation,
    value: &T,
) -> Result<Vec<ReplyAddress>, CallError> {
    enter(|| Scope::Encoding {
        node: (!is_current_node(node)).then(|| node.clone()),
        to,
        replies: Vec::new(),
        repeated: 0..0,
        local_only: false,
    });
    let mut body = PayloadWriter::new();
    let written = catch(|| write(value, &mut body, repeat_handles));
    let (replies, local_only) = leave(|scope| match scope {
        Scope::Encoding {
            replies,
            local_only,
            ..
        } => (std::mem::take(replies), *local_only),
        Scope::Decoding { .. } => unreachable!("scopes are nested"),
    });
    let error = match written {
        Ok(Ok(())) => {
            body.finish(payload);
            return Ok(replies);
        }
        Ok(Err(_)) if local_only => CallError::LocalOnly,
        Ok(Err(error)) => CallError::Codec(error.to_string().into()),
        Err(panic) => CallError::Codec(panic.to_string().into()),
    };
    for address in replies {
        node.fail_call(address, error.clone().forwarded());
    }
    Err(error)
}

/// Encodes a value without reply handles, such as the state of a server.
///
/// # Errors
/// [`CallError::Codec`] if the value can't be encoded.
pub fn encode_value<T: Serialize + ?Sized>(value: &T) -> Result<Bytes, CallError> {
    let mut body = PayloadWriter::new();
    match catch(|| write(value, &mut body, || {})) {
        Ok(Ok(())) => {
            let mut payload: Payload = Payload::EMPTY;
            body.finish(&mut payload);
            Ok(payload.into_bytes())
        }
        Ok(Err(error)) => Err(CallError::Codec(error.to_string().into())),
        Err(panic) => Err(CallError::Codec(panic.to_string().into())),
    }
}

/// Decodes a value without reply handles.
///
/// # Errors
/// [`CallError::Codec`] if the bytes are not a `T`.
pub fn decode_value<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CallError> {
    decode_from(bytes, None, &mut [])
}

/// Serializes a value. If it turns out to be large, calls `before_restart`, and starts over while
/// another thread takes over this thread's tasks.
#[inline]
fn write<T: Serialize + ?Sized>(
    value: &T,
    out: &mut PayloadWriter,
    before_restart: fn(),
) -> Result<(), Box<rmp_serde::encode::Error>> {
    let attempt = |out: &mut PayloadWriter| {
        let serializer = rmp_serde::Serializer::new(out).with_struct_map();
        value.serialize(&mut serializer.with_bytes(BytesMode::ForceIterables))
    };
    let mut written = attempt(out);
    if out.has_stopped {
        before_restart();
        out.restart();
        run_large(&mut || written = attempt(out));
    }
    written.map_err(Box::new)
}

/// Decodes a `T`, and takes its reply handles out of `replies`.
#[inline]
pub(crate) fn decode<T: DeserializeOwned, const INLINE: usize>(
    payload: &Payload<INLINE>,
    replies: &mut [Option<RemoteReplier>],
) -> Result<T, CallError> {
    match payload.parts() {
        (body, []) if replies.is_empty() && SCOPE.with_borrow(Vec::is_empty) => read(body),
        (body, []) => decode_from(body, None, replies),
        _shared => {
            let body = payload.clone().into_bytes();
            decode_from(&body, Some(&body), replies)
        }
    }
}

/// Returns `bytes` as a shared slice of the payload that is being decoded, if they are part of that
/// payload and make up at least a quarter of it.
pub(super) fn slice_of_source(bytes: &[u8]) -> Option<Bytes> {
    SCOPE.with_borrow(|scopes| {
        let Scope::Decoding {
            source: Some(source),
            ..
        } = scopes.last()?
        else {
            return None;
        };
        let is_part = source.as_ptr_range().contains(&bytes.as_ptr());
        (is_part && bytes.len() >= source.len() / 4).then(|| source.slice_ref(bytes))
    })
}

fn decode_from<T: DeserializeOwned>(
    body: &[u8],
    source: Option<&Bytes>,
    replies: &mut [Option<RemoteReplier>],
) -> Result<T, CallError> {
    begin_decoding(source, replies);
    let decoded = if body.len() > LARGE_SIZE && is_worker() {
        let mut decoded = None;
        run_large(&mut || decoded = Some(read(body)));
        decoded.expect("the closure has run")
    } else {
        read(body)
    };
    end_decoding(replies);
    decoded
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, CallError> {
    let read = catch(|| {
        let mut deserializer = rmp_serde::Deserializer::from_read_ref(body);
        deserializer.set_max_depth(DEPTH_MAX);
        T::deserialize(&mut deserializer)
    });
    match read {
        Ok(read) => read.map_err(|error| CallError::Codec(error.to_string().into())),
        Err(panic) => Err(CallError::Codec(panic.to_string().into())),
    }
}

fn begin_decoding(source: Option<&Bytes>, replies: &mut [Option<RemoteReplier>]) {
    enter(|| Scope::Decoding {
        given: match replies {
            [only] => SmallVec::from_buf([only.take()]),
            _ => replies.iter_mut().map(Option::take).collect(),
        },
        dropped: Vec::new(),
        source: source.cloned(),
    });
}

/// Ends the decoding scope. Handles that did not end up in the decoded value are put back into
/// `replies`.
fn end_decoding(replies: &mut [Option<RemoteReplier>]) {
    let others = leave(|scope| {
        let Scope::Decoding { given, dropped, .. } = scope else {
            unreachable!("scopes are nested")
        };
        for (slot, left) in replies.iter_mut().zip(given) {
            *slot = left.take().or_else(|| dropped.pop());
        }
        std::mem::take(dropped)
    });
    for other in others {
        other.fail(CallError::ReplyDropped);
    }
}

/// The error for a reply handle that is used with a serializer other than noex's.
const OUTSIDE_MESSAGE: &str = "a reply handle can only be sent in a noex message";

/// Returns the sending node and the destination of the message that is being encoded.
pub(crate) fn destination() -> Result<(LocalNode, Creation), &'static str> {
    SCOPE.with_borrow(|scopes| match scopes.last() {
        Some(Scope::Encoding { node, to, .. }) => {
            let node = node.clone().or_else(LocalNode::current);
            Ok((node.ok_or(OUTSIDE_MESSAGE)?, *to))
        }
        Some(Scope::Decoding { .. }) | None => Err(OUTSIDE_MESSAGE),
    })
}

/// Adds a reply handle to the message that is being encoded. Returns its index in the list.
pub(crate) fn export(address: ReplyAddress) -> Result<u32, &'static str> {
    SCOPE.with_borrow_mut(|scopes| match scopes.last_mut() {
        Some(Scope::Encoding { replies, .. }) => {
            let index =
                u32::try_from(replies.len()).map_err(|_too_many| "too many reply handles")?;
            // Reserve exactly: the list becomes a boxed slice, and that conversion reallocates if
            // there is spare capacity.
            replies.reserve_exact(1);
            replies.push(address);
            Ok(index)
        }
        Some(Scope::Decoding { .. }) | None => Err(OUTSIDE_MESSAGE),
    })
}

/// While a large message is encoded a second time, returns the index that the first attempt gave to
/// the next handle. Otherwise returns `None`.
pub(crate) fn export_again() -> Option<usize> {
    SCOPE.with_borrow_mut(|scopes| match scopes.last_mut()? {
        Scope::Encoding { repeated, .. } => repeated.next(),
        Scope::Decoding { .. } => None,
    })
}

fn repeat_handles() {
    SCOPE.with_borrow_mut(|scopes| {
        if let Some(Scope::Encoding {
            replies, repeated, ..
        }) = scopes.last_mut()
        {
            *repeated = 0..replies.len();
        }
    });
}

/// Called for a handle that is dropped. If this thread is decoding a message, the handle is left to
/// the decoder, which fails the call. Otherwise returns the handle.
pub(crate) fn keep_dropped(remote: RemoteReplier) -> Option<RemoteReplier> {
    let mut remote = Some(remote);
    // Access fails while the thread exits. The thread can't be decoding a message then.
    let _ended = SCOPE.try_with(|scopes| {
        if let Some(Scope::Decoding { dropped, .. }) = scopes.borrow_mut().last_mut() {
            dropped.extend(remote.take());
        }
    });
    remote
}

/// Takes the handle at `index` out of the message that is being decoded.
pub(crate) fn import(index: u32) -> Result<RemoteReplier, &'static str> {
    SCOPE.with_borrow_mut(|scopes| match scopes.last_mut() {
        Some(Scope::Decoding { given, .. }) => usize::try_from(index)
            .ok()
            .and_then(|index| given.get_mut(index)?.take())
            .ok_or("no such reply handle in this message"),
        Some(Scope::Encoding { .. }) | None => Err(OUTSIDE_MESSAGE),
    })
}

/// Records that the message that is being encoded can't leave its node.
pub(crate) fn mark_local_only() {
    SCOPE.with_borrow_mut(|scopes| {
        if let Some(Scope::Encoding { local_only, .. }) = scopes.last_mut() {
            *local_only = true;
        }
    });
}
