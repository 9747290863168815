//! `ReplyTo`: answers a call.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Deref;

use bytes::Bytes;
use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::cell::{AnyHandle, Handle, Replier};
use super::{CallError, RemoteReplier};
use crate::codec::{self, Wire};
use crate::effects::{self, CopiedReply};
use crate::process::{Unanswered, fail_unanswered};

/// A handle for replying to a call, like `From` in OTP. You can reply immediately or later, from
/// any process on any node.
///
/// Dropping the handle without replying fails the call:
///
/// - The caller gets [`CallError::ReplyDropped`] as soon as the process that dropped the handle
///   next waits or receives a message.
/// - If the handler stops its server or panics before then, the caller gets [`CallError::Exited`]
///   instead. As with any unanswered call, this error arrives once the server has exited.
///
/// A handle can only be serialized as part of a noex message, and only once. After that, only the
/// deserialized handle can answer the call.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// /// Replies to all callers when it is opened.
/// struct Gate(Vec<ReplyTo<()>>);
///
/// #[noex::server]
/// impl Gate {
///     fn init() -> Self {
///         Self(Vec::new())
///     }
///
///     #[call]
///     fn wait(&mut self, reply: ReplyTo<()>) {
///         self.0.push(reply);
///     }
///
///     #[cast]
///     fn open(&mut self) {
///         for reply in self.0.drain(..) {
///             reply.send(());
///         }
///     }
///
///     #[cast]
///     fn turn_away(&mut self) {
///         for reply in self.0.drain(..) {
///             reply.fail(CallError::Timeout);
///         }
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let gate = Gate::start(()).await?;
/// let first = gate.wait().enqueue();
/// gate.open()?;
/// assert_eq!(first.await, Ok(()));
///
/// let second = gate.wait().enqueue();
/// gate.turn_away()?;
/// assert_eq!(second.await, Err(CallError::Timeout));
/// # Ok(())
/// # }
/// ```
pub struct ReplyTo<R: Send + 'static>(Handle<R>);

impl<R: Send + 'static> ReplyTo<R> {
    pub(super) const fn local(handle: Handle<R>) -> Self {
        Self(handle)
    }

    pub(super) fn caller(&mut self) -> usize {
        self.0.any_mut().caller()
    }

    /// Creates a handle that answers no call.
    #[doc(hidden)]
    #[must_use]
    pub const fn without_call() -> Self {
        Self(Handle::empty())
    }

    /// Fails the call with `error`. If `error` would suggest to the caller that the call was never
    /// handled, it is wrapped in [`CallError::Forwarded`].
    pub fn fail(mut self, error: CallError) {
        fail(self.0.take_own(), error);
    }

    /// Whether the caller may still be waiting.
    pub(crate) fn is_wanted(&self) -> bool {
        self.0.any().is_wanted()
    }

    /// Returns `false` if the caller has gone away, also if its call was encoded.
    #[doc(hidden)]
    pub fn has_caller(&mut self) -> bool {
        let Some(remote) = self.0.take_remote(|_| true) else {
            return self.is_wanted();
        };
        let is_wanted = remote.is_wanted();
        self.0 = Handle::remote(Some(remote));
        is_wanted
    }

    /// Tells the deadlock detector that the reply to an encoded call waits for `pid`, a process of
    /// this node, and no longer for the process that received the call.
    #[doc(hidden)]
    pub fn note_depends_on(&mut self, pid: crate::Pid) {
        if let Some(remote) = self.0.take_remote(|_| true) {
            remote.note_receiver(pid);
            self.0 = Handle::remote(Some(remote));
        }
    }
}

impl<R: Wire> ReplyTo<R> {
    /// Sends the reply. The reply is discarded if the caller has stopped waiting. The call fails if
    /// the caller is on another node and the reply can't be encoded.
    ///
    /// In a durable server, the reply is only sent once the server's state has been stored.
    #[inline]
    pub fn send(self, reply: R) {
        codec::announce_reply(&reply);
        if effects::are_held() {
            self.hold(reply);
        } else {
            self.send_now(reply);
        }
    }

    #[inline]
    pub(crate) fn send_now(mut self, reply: R) {
        if let Some((remote, reply)) = self.0.reply(reply) {
            remote.reply(&reply);
        }
    }

    #[cold]
    #[inline(never)]
    fn hold(mut self, reply: R) {
        if effects::copied_call().is_some()
            && let Some(remote) = self.0.take_remote(is_copied)
        {
            let encoded = encode_checked(&reply);
            drop(reply);
            return hold_and_copy(remote, Ok(encoded));
        }
        effects::hold(Box::new(move || self.send_now(reply)));
    }
}

fn fail(replier: Option<Replier>, mut error: CallError) {
    // That is the error of another call. The changes of this one may well be stored.
    if matches!(error, CallError::NotCommitted(_)) {
        error = CallError::Forwarded(Box::new(error));
    }
    if !effects::are_held() {
        return match replier {
            Some(Replier::Local(replier)) => replier.fail(error.forwarded()),
            Some(Replier::Remote(remote)) => remote.fail(error.forwarded()),
            None => {}
        };
    }
    match replier {
        Some(Replier::Remote(remote)) if is_copied(&remote) => hold_and_copy(remote, Err(error)),
        replier => {
            let mut held = HeldReplier(replier);
            effects::hold(Box::new(move || fail(held.take(), error)));
        }
    }
}

/// Whether `remote` answers the [copied call](effects::copied_call).
fn is_copied(remote: &RemoteReplier) -> bool {
    effects::copied_call() == Some(remote.address())
}

/// Like a [`ReplyTo`], it fails its call if the effect that holds it is dropped.
struct HeldReplier(Option<Replier>);

impl HeldReplier {
    const fn take(&mut self) -> Option<Replier> {
        self.0.take()
    }
}

impl Drop for HeldReplier {
    fn drop(&mut self) {
        if let Some(replier) = self.take() {
            drop_replier(replier);
        }
    }
}

fn encode_checked<R: Wire>(reply: &R) -> Result<Bytes, CallError> {
    let limit = effects::COPIED_REPLY_SIZE_MAX;
    checked(codec::encode_to_store(reply, limit, None))
}

fn checked(encoded: Result<codec::Unchecked, CallError>) -> Result<Bytes, CallError> {
    let encoded = encoded.map_err(|error| match error {
        CallError::TooLarge { size, limit } => CallError::reply_too_large(size, limit),
        other => other,
    })?;
    encoded.check()
}

/// Holds the reply to the [copied call](effects::copied_call), and leaves the copy.
fn hold_and_copy(remote: RemoteReplier, reply: Result<Result<Bytes, CallError>, CallError>) {
    let answer = match reply {
        Ok(Ok(bytes)) => Ok(bytes),
        Ok(Err(error)) => {
            // The owner of the effects refuses them, which fails the call.
            effects::set_copied_reply(CopiedReply::Unencodable(error.clone()));
            return answer_encoded(remote, Err(error));
        }
        Err(error @ CallError::Forwarded(_)) => Err(error),
        // The caller's node must not take it for a failure of the attempt.
        Err(error) => Err(CallError::Forwarded(Box::new(error))),
    };
    effects::set_copied_reply(CopiedReply::Sent(answer.clone()));
    answer_encoded(remote, answer);
}

/// Sends an encoded reply or an error as it is. If effects are held, so is this reply.
pub(super) fn answer_encoded(remote: RemoteReplier, answer: Result<Bytes, CallError>) {
    let mut held = HeldReplier(Some(Replier::Remote(remote)));
    let send = move || match (held.take(), answer) {
        (Some(Replier::Remote(remote)), Ok(body)) => remote.reply_encoded(&body),
        (Some(Replier::Remote(remote)), Err(error)) => remote.fail(error),
        (Some(Replier::Local(_)) | None, _) => {}
    };
    effects::hold_or_run(send);
}

impl<R: Send + 'static> Drop for ReplyTo<R> {
    #[inline]
    fn drop(&mut self) {
        if let Some(replier) = self.0.take_own() {
            drop_replier(replier);
        }
    }
}

#[cold]
fn drop_replier(replier: Replier) {
    match replier {
        Replier::Local(replier) => fail_unanswered(Unanswered::Local(replier)),
        Replier::Remote(remote) => {
            if let Some(remote) = codec::keep_dropped(remote) {
                fail_unanswered(Unanswered::Remote(remote));
            }
        }
    }
}

impl<R: Send + 'static> Serialize for ReplyTo<R> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The encoder probes the elements of a sequence to see whether they are bytes. The probe must
        // not take the handle, so wrap the handle in a newtype, which the probe does not enter.
        serializer.serialize_newtype_struct(codec::REPLY_HANDLE, &Export(self.0.any()))
    }
}

/// A wrapper whose `Serialize` implementation consumes the reply handle.
struct Export<'a>(&'a AnyHandle);

impl Serialize for Export<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match export(self.0) {
            Ok(index) => serializer.serialize_u32(index),
            Err(cause) => Err(S::Error::custom(cause)),
        }
    }
}

/// Returns the index that stands for a reply handle in the payload.
fn export(handle: &AnyHandle) -> Result<u32, &'static str> {
    // Check the serializer before taking the handle, so that the handle stays usable if a
    // serializer other than noex's is used.
    let (node, to) = match codec::destination() {
        Ok(destination) => destination,
        Err(outside) => return codec::export_on_trial().ok_or(outside),
    };
    match handle.take() {
        Some(Replier::Local(replier)) => codec::export(node.open_call(replier, to)),
        Some(Replier::Remote(remote)) => codec::export(remote.pass_on(to)),
        None => match codec::export_again() {
            Some(index) => Ok(index as u32),
            None => Err("a reply handle can only be encoded once"),
        },
    }
}

impl<'de, R: Send + 'static> Deserialize<'de> for ReplyTo<R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match import(deserializer) {
            Ok(remote) => Ok(Self(Handle::remote(remote))),
            Err(error) => Err(error),
        }
    }
}

/// Reads an index, and returns the replier for which it stands. A trial has no repliers.
#[inline]
fn import<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<RemoteReplier>, D::Error> {
    let index = u32::deserialize(deserializer)?;
    match codec::import(index) {
        Ok(remote) => Ok(Some(remote)),
        Err(_outside) if codec::is_trial() => Ok(None),
        Err(error) => Err(D::Error::custom(error)),
    }
}

impl<R: Send + 'static> fmt::Debug for ReplyTo<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReplyTo")
    }
}

/// Makes the compiler explain why a reply can't be sent.
///
/// The compiler shows the hint of [`Wire`] for an unmet bound of a method, but not for one of an
/// impl block. So a handle dereferences to this type, which has the bound on the method.
#[derive(Debug)]
#[expect(unnameable_types, reason = "no program uses it")]
pub struct ReplyHints<R>(PhantomData<R>);

impl<R> ReplyHints<R> {
    /// Never called: if the bound is met, the handle has the method itself.
    pub fn send(&self, _reply: R)
    where
        R: Wire,
    {
        unreachable!("the program does not compile")
    }
}

#[doc(hidden)]
impl<R: Send + 'static> Deref for ReplyTo<R> {
    type Target = ReplyHints<R>;

    fn deref(&self) -> &ReplyHints<R> {
        &ReplyHints(PhantomData)
    }
}
