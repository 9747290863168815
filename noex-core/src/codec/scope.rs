//! The scope of the message that this thread is encoding or decoding, with its reply handles.
//!
//! In the payload, a reply handle is an index into a list that is sent beside the payload. The list
//! contains the addresses of the calls, so a node can fail the calls of a message that it can't
//! decode.

use std::cell::RefCell;
use std::ops::Range;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::call::{CallError, RemoteReplier, ReplyAddress};
use crate::effects::discarding;
use crate::id::Creation;
use crate::node::LocalNode;
use crate::process::is_current_node;

/// The name of the newtype in which a reply handle is serialized.
pub(crate) const REPLY_HANDLE: &str = "$noex::ReplyTo";

/// The reply handles that have arrived with a message. Decoding takes them out.
pub(super) type Handles = [Option<RemoteReplier>];

/// The reply handles of a message that this thread is encoding or decoding.
enum Scope {
    Encoding {
        /// The sending node. `None` if it is the current node, which saves a clone.
        node: Option<LocalNode>,
        to: Creation,
        replies: Vec<ReplyAddress>,
        /// If a message is encoded a second time: the indices of the handles that the first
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
    /// The sender decodes a copy of its own value, and may encode that again.
    Trial {
        /// The shared parts of the payload.
        parts: Vec<Bytes>,
        /// The number of handles of the copy that were encoded.
        handles: u32,
    },
}

thread_local! {
    static SCOPE: RefCell<Vec<Scope>> = const { RefCell::new(Vec::new()) };
}

/// Pushes a new scope. The scope is built and [dropped](leave) in place, which is much faster than
/// moving it.
#[cfg_attr(not(debug_assertions), inline(always))]
fn enter(make: impl FnOnce() -> Scope) {
    SCOPE.with_borrow_mut(|scopes| scopes.extend(std::iter::once_with(make)));
}

/// Removes the innermost scope, and returns the value that `take` extracts from it.
#[cfg_attr(not(debug_assertions), inline(always))]
fn leave<T>(take: impl FnOnce(&mut Scope) -> T) -> T {
    SCOPE.with_borrow_mut(|scopes| {
        let taken = take(scopes.last_mut().expect("a scope was entered"));
        scopes.truncate(scopes.len() - 1);
        taken
    })
}

#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn begin_encoding(node: &LocalNode, to: Creation) {
    enter(|| Scope::Encoding {
        node: if is_current_node(node) {
            None
        } else {
            Some(node.clone())
        },
        to,
        replies: Vec::new(),
        repeated: 0..0,
        local_only: false,
    });
}

/// Returns the addresses of the reply handles, and whether the message can't leave its node.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(super) fn end_encoding() -> (Vec<ReplyAddress>, bool) {
    leave(|scope| match scope {
        Scope::Encoding {
            replies,
            local_only,
            ..
        } => (std::mem::take(replies), *local_only),
        Scope::Decoding { .. } | Scope::Trial { .. } => unreachable!("scopes are nested"),
    })
}

/// Runs `work`, which must not panic, and which makes a copy of a value from these `parts`.
#[inline]
pub(super) fn on_trial<T>(parts: &[Bytes], work: impl FnOnce() -> T) -> T {
    enter(|| Scope::Trial {
        parts: parts.to_vec(),
        handles: 0,
    });
    let done = without_effects(work);
    leave(|_| {});
    done
}

/// Runs `work`, which drops a copy of a value. In a durable handler, whatever the destructors of the
/// copy send is discarded.
#[inline]
pub(super) fn without_effects<T>(work: impl FnOnce() -> T) -> T {
    discarding(work)
}

/// Returns `true` unless this thread is encoding or decoding a message.
#[inline]
pub(super) fn is_outside() -> bool {
    SCOPE.with_borrow(Vec::is_empty)
}

/// Returns `true` while a copy is made on trial. Its reply handles answer no call.
pub(crate) fn is_trial() -> bool {
    SCOPE.with_borrow(|scopes| matches!(scopes.last(), Some(Scope::Trial { .. })))
}

/// While a copy is encoded on trial, returns the index of its next handle.
pub(crate) fn export_on_trial() -> Option<u32> {
    SCOPE.with_borrow_mut(|scopes| match scopes.last_mut()? {
        Scope::Trial { handles, .. } => Some(std::mem::replace(handles, *handles + 1)),
        Scope::Encoding { .. } | Scope::Decoding { .. } => None,
    })
}

/// Returns `bytes` as a shared slice of the payload that is being decoded, if they are part of that
/// payload and make up at least a quarter of it.
pub(super) fn slice_of_source(bytes: &[u8]) -> Option<Bytes> {
    SCOPE.with_borrow(|scopes| {
        let sources = match scopes.last()? {
            Scope::Decoding { source, .. } => source.as_slice(),
            Scope::Trial { parts, .. } => parts,
            Scope::Encoding { .. } => return None,
        };
        let wanted = bytes.as_ptr_range();
        for source in sources {
            let range = source.as_ptr_range();
            let is_inside = range.contains(&wanted.start) && wanted.end <= range.end;
            if is_inside && bytes.len() >= source.len() / 4 {
                return Some(source.slice_ref(bytes));
            }
        }
        None
    })
}

pub(super) fn begin_decoding(source: Option<&Bytes>, replies: &mut Handles) {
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
pub(super) fn end_decoding(replies: &mut Handles) {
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
        Some(Scope::Decoding { .. } | Scope::Trial { .. }) | None => Err(OUTSIDE_MESSAGE),
    })
}

/// Returns the maximum size of the message that is being encoded.
pub(super) fn message_size_max() -> usize {
    match destination() {
        Ok((node, _to)) => node.borrow_router().message_size_max(),
        Err(_outside) => usize::MAX,
    }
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
        Some(Scope::Decoding { .. } | Scope::Trial { .. }) | None => Err(OUTSIDE_MESSAGE),
    })
}

/// While a message is encoded a second time, returns the index that the first attempt gave to
/// the next handle. Otherwise returns `None`.
pub(crate) fn export_again() -> Option<usize> {
    SCOPE.with_borrow_mut(|scopes| match scopes.last_mut()? {
        Scope::Encoding { repeated, .. } => repeated.next(),
        Scope::Decoding { .. } | Scope::Trial { .. } => None,
    })
}

/// Gives the handles of a value the same indices when it is encoded again.
pub(super) fn repeat_handles() {
    SCOPE.with_borrow_mut(|scopes| match scopes.last_mut() {
        Some(Scope::Encoding {
            replies, repeated, ..
        }) => *repeated = 0..replies.len(),
        Some(Scope::Trial { handles, .. }) => *handles = 0,
        Some(Scope::Decoding { .. }) | None => {}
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

/// Returns the number of handles that were sent with the message that is being decoded.
pub(super) fn handle_count() -> usize {
    SCOPE.with_borrow(|scopes| match scopes.last() {
        Some(Scope::Decoding { given, .. }) => given.len(),
        Some(Scope::Encoding { .. } | Scope::Trial { .. }) | None => 0,
    })
}

/// Takes the handle at `index` out of the message that is being decoded.
pub(crate) fn import(index: u32) -> Result<RemoteReplier, &'static str> {
    SCOPE.with_borrow_mut(|scopes| match scopes.last_mut() {
        Some(Scope::Decoding { given, .. }) => usize::try_from(index)
            .ok()
            .and_then(|index| given.get_mut(index)?.take())
            .ok_or("no such reply handle in this message"),
        Some(Scope::Encoding { .. } | Scope::Trial { .. }) | None => Err(OUTSIDE_MESSAGE),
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
