//! `Handle` and `LocalReplier`: the side of a reply cell that answers the call.
#![expect(
    unsafe_code,
    reason = "a handle points to a cell that is never freed, and writes its body"
)]

use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicPtr, Ordering};

use super::reply_cell::{ANSWERED, CALLER_DONE, ENCODED, FAILED, PINNED, REMOTE, ReplyCell};
use crate::call::{CallError, RemoteReplier, pool};
use crate::codec::Payload;
use crate::id::{CallRef, Creation};
use crate::node::LocalNode;
use crate::process::wake;

/// Answers one call that was made on this node, regardless of the type of its reply. Dropping it
/// fails the call with [`CallError::ReplyDropped`].
#[derive(Debug)]
pub(crate) struct LocalReplier(&'static ReplyCell);

/// Answers one call from this node or another one. Its content, a `Replier`, can be taken out once,
/// even through a shared reference.
///
/// A handle points to the reply cell of the caller, or to a cell that holds the route to a caller
/// on another node. It is thus only one word, which keeps queued calls small.
#[derive(Debug)]
pub(in crate::call) struct Handle<R> {
    any: AnyHandle,
    reply: PhantomData<fn(R)>,
}

/// The part of a [`Handle`] that does not depend on the type of the reply.
#[derive(Debug)]
pub(in crate::call) struct AnyHandle {
    /// The reply cell. Null after the `Replier` has been taken out of the handle.
    cell: AtomicPtr<ReplyCell>,
}

/// The body of a failed call: its error, and the node that had the handle, if that was encoded.
pub(super) type Failure = (CallError, Option<Creation>);

/// The content of a handle.
#[derive(Debug)]
pub(in crate::call) enum Replier {
    /// Answers a call that was made on this node.
    Local(LocalReplier),
    /// Answers a call from another node.
    Remote(RemoteReplier),
}

impl LocalReplier {
    /// Returns `true` if this answers the call that uses `cell`.
    pub(in crate::call) fn has_cell(&self, cell: &ReplyCell) -> bool {
        std::ptr::eq(self.0, cell)
    }

    pub(crate) fn fail(self, error: CallError) {
        self.fail_on(error, None);
    }

    /// Fails the call, and tells the caller which node had the encoded handle.
    pub(crate) fn fail_on(self, error: CallError, holder: Option<Creation>) {
        // SAFETY: the caller reads a `FAILED` body as a `Failure`.
        unsafe { self.complete::<Failure>(FAILED, (error, holder)) };
    }

    pub(crate) fn reply_encoded(self, body: Payload) {
        // SAFETY: the caller reads an `ENCODED` body as `Payload`.
        unsafe { self.complete(ENCODED, body) };
    }

    /// Records in the cell that the handle is being sent to another node, together with the
    /// caller's `node` and the number of the call. Returns `false` if the caller no longer waits.
    pub(in crate::call) fn export(&self, node: &LocalNode, call: CallRef) -> bool {
        let to = Box::new((node.clone(), call));
        // SAFETY: this side has the handle, and `PendingCalls` exports it only once.
        unsafe { self.0.export(to) & CALLER_DONE == 0 }
    }

    /// Returns the address of the calling process, or 0 if the caller is not a process.
    pub(crate) fn caller(&self) -> usize {
        self.0.edge().get().caller()
    }

    pub(in crate::call) fn cell_addr(&self) -> usize {
        std::ptr::from_ref(self.0).addr()
    }

    /// Writes `value` as the outcome of the call, and wakes the caller. The flags in `kind` tell
    /// the caller which type the value has.
    ///
    /// # Safety
    /// If the flags in `kind` are set, the caller of the call must read the body as a `T`.
    #[inline]
    unsafe fn complete<T>(self, kind: u64, value: T) {
        let cell = ManuallyDrop::new(self).0;
        // SAFETY: this side has the handle, and the body belongs to it until `ANSWERED` is set.
        unsafe { cell.write_body(value) };
        if publish(cell, kind) {
            return;
        }

        // SAFETY: the caller is done, so the body still belongs to the handle. It was written
        // above.
        let unwanted = unsafe { cell.read_body::<T>() };
        leave(cell);
        // Drop the value last, because its destructor can panic or start other calls.
        drop(unwanted);
    }
}

/// Passes the body to the caller, and wakes the caller. Returns `false` if the caller is done, so
/// that the body stays with the handle.
#[cfg_attr(not(debug_assertions), inline(always))]
fn publish(cell: &'static ReplyCell, kind: u64) -> bool {
    let (mut word, caller) = cell.settle();
    while word & CALLER_DONE == 0 {
        let answered = word | ANSWERED | kind;
        match cell
            .word
            .compare_exchange_weak(word, answered, Ordering::AcqRel, Ordering::Acquire)
        {
            Ok(_) => {
                if let Some(caller) = caller {
                    wake(caller);
                }
                return true;
            }
            Err(now) => word = now,
        }
    }
    false
}

/// Releases the cell for the handle, after the caller has cancelled the call.
fn leave(cell: &'static ReplyCell) {
    if cell.word.fetch_or(ANSWERED, Ordering::AcqRel) & PINNED == 0 {
        cell.recycle();
    }
}

impl Drop for LocalReplier {
    fn drop(&mut self) {
        Self(self.0).fail(CallError::ReplyDropped);
    }
}

impl<R> Handle<R> {
    pub(super) const fn of(cell: &'static ReplyCell) -> Self {
        Self {
            any: AnyHandle::of(cell),
            reply: PhantomData,
        }
    }

    /// Creates a handle for a call from another node. Without `remote`, it answers no call.
    pub(in crate::call) fn remote(remote: Option<RemoteReplier>) -> Self {
        Self {
            any: AnyHandle::remote(remote),
            reply: PhantomData,
        }
    }

    /// Creates a handle that answers no call.
    pub(in crate::call) const fn empty() -> Self {
        Self {
            any: AnyHandle::empty(),
            reply: PhantomData,
        }
    }

    /// Sends the reply if the caller is on this node. Otherwise returns the reply, and the
    /// [`RemoteReplier`] to send it with.
    #[inline]
    pub(in crate::call) fn reply(&mut self, reply: R) -> Option<(RemoteReplier, R)> {
        match self.any.take_own() {
            Some(Replier::Local(replier)) => {
                // SAFETY: the caller was created together with this handle, for the same `R`.
                unsafe { replier.complete(0, reply) };
                None
            }
            Some(Replier::Remote(remote)) => Some((remote, reply)),
            None => None,
        }
    }

    /// Like [`AnyHandle::take`], for a handle that is not shared.
    #[inline]
    pub(in crate::call) fn take_own(&mut self) -> Option<Replier> {
        self.any.take_own()
    }

    /// Takes the replier if it is that of a call from another node, and `is_taken` accepts it.
    pub(in crate::call) fn take_remote(
        &mut self,
        is_taken: fn(&RemoteReplier) -> bool,
    ) -> Option<RemoteReplier> {
        self.any.take_remote(is_taken)
    }

    /// The reference is shared, so that handles for different types can't be swapped through it.
    pub(in crate::call) const fn any(&self) -> &AnyHandle {
        &self.any
    }

    pub(in crate::call) const fn any_mut(&mut self) -> &mut AnyHandle {
        &mut self.any
    }
}

impl AnyHandle {
    const fn of(cell: &'static ReplyCell) -> Self {
        let cell = AtomicPtr::new(std::ptr::from_ref(cell).cast_mut());
        Self { cell }
    }

    const fn empty() -> Self {
        let cell = AtomicPtr::new(std::ptr::null_mut());
        Self { cell }
    }

    #[inline]
    fn remote(remote: Option<RemoteReplier>) -> Self {
        let Some(remote) = remote else {
            return Self::empty();
        };
        let cell = pool::take();
        // SAFETY: only the thread that took a free cell from the pool accesses it.
        unsafe { cell.write_body(remote) };
        cell.word.fetch_or(REMOTE, Ordering::Relaxed);
        Self::of(cell)
    }

    /// Whether the caller may still be waiting. Callers on other nodes are assumed to be waiting.
    pub(in crate::call) fn is_wanted(&self) -> bool {
        // SAFETY: the pointer is null or points to a cell, and cells are never freed. This cell is
        // not recycled before the content of the handle is taken.
        let cell = unsafe { self.cell.load(Ordering::Relaxed).as_ref() };
        cell.is_some_and(|cell| cell.word.load(Ordering::Relaxed) & CALLER_DONE == 0)
    }

    /// Takes the `Replier` out of the handle. Returns `None` if it was already taken.
    #[inline]
    pub(in crate::call) fn take(&self) -> Option<Replier> {
        let cell = self.cell.swap(std::ptr::null_mut(), Ordering::Relaxed);
        Self::open(cell)
    }

    #[inline]
    fn take_own(&mut self) -> Option<Replier> {
        let cell = std::mem::replace(self.cell.get_mut(), std::ptr::null_mut());
        Self::open(cell)
    }

    /// Returns the address of the calling process, or 0 if that is not a process of this node.
    pub(in crate::call) fn caller(&mut self) -> usize {
        let mut caller = 0;
        *self = match self.take_own() {
            Some(Replier::Local(local)) => {
                caller = local.caller();
                Self::of(ManuallyDrop::new(local).0)
            }
            Some(Replier::Remote(remote)) => Self::remote(Some(remote)),
            None => Self::empty(),
        };
        caller
    }

    fn take_remote(&mut self, is_taken: fn(&RemoteReplier) -> bool) -> Option<RemoteReplier> {
        *self = match self.take_own()? {
            Replier::Remote(remote) if is_taken(&remote) => return Some(remote),
            Replier::Remote(remote) => Self::remote(Some(remote)),
            Replier::Local(local) => Self::of(ManuallyDrop::new(local).0),
        };
        None
    }

    #[inline]
    fn open(cell: *mut ReplyCell) -> Option<Replier> {
        // SAFETY: the pointer is null or points to a cell, and cells are never freed. Everything
        // that is read here was written before the handle was passed on.
        let cell = unsafe { cell.as_ref() }?;
        if cell.word.load(Ordering::Relaxed) & REMOTE == 0 {
            return Some(Replier::Local(LocalReplier(cell)));
        }
        // SAFETY: only the handle uses a `REMOTE` cell. Its body was written when the handle was
        // created.
        let remote = unsafe { cell.read_body::<RemoteReplier>() };
        cell.recycle();
        Some(Replier::Remote(remote))
    }
}

impl Drop for AnyHandle {
    #[inline]
    fn drop(&mut self) {
        debug_assert!(
            self.cell.get_mut().is_null(),
            "the content is taken before the drop"
        );
    }
}
