//! `Request`: a call or a cast to a server of this node. Such messages are not encoded.

use std::cell::Cell;
use std::fmt;

use noex_core::TraceContext;
use noex_core::call::CallGuard;
use noex_core::inspect::MessageKind;
use noex_core::mailbox::{Mailbox, PushError};
use noex_core::process::KeptMessage;
use tokio::time::Instant;

use crate::GenServer;

/// A message to a server of this node.
#[non_exhaustive]
pub enum Request<S: GenServer> {
    /// A call, with a guard that tells whether the caller still waits.
    Call(S::Call, CallGuard),
    /// A cast.
    Cast(S::Cast),
    /// A call or a cast that belongs to a trace. Boxed, so that this variant does not make every
    /// `Request` larger.
    Traced(Box<TracedRequest<S>>),
}

/// A call or a cast that belongs to a trace.
pub struct TracedRequest<S: GenServer> {
    pub(crate) plain: Plain<S::Call, S::Cast>,
    pub(crate) trace: TraceContext,
    pub(crate) queued: Instant,
}

/// A request without its trace.
pub(crate) enum Plain<C, T> {
    Call(C, CallGuard),
    Cast(T),
}

impl<S: GenServer> Request<S> {
    /// Creates a call that belongs to `trace`, if there is one.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn call(call: S::Call, guard: CallGuard, trace: Option<TraceContext>) -> Self {
        match trace {
            None => Self::Call(call, guard),
            Some(trace) => Self::Traced(TracedRequest::new(Plain::Call(call, guard), trace)),
        }
    }

    /// Like [`call`](Self::call), for a cast.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn cast(cast: S::Cast, trace: Option<TraceContext>) -> Self {
        match trace {
            None => Self::Cast(cast),
            Some(trace) => Self::Traced(TracedRequest::new(Plain::Cast(cast), trace)),
        }
    }

    /// Queues the request. Not inlined, to keep the code for requests without a trace small.
    #[inline(never)]
    pub(crate) fn push_traced(
        self,
        kind: MessageKind,
        mailbox: &Mailbox<Self>,
    ) -> Result<(), PushError<Self>> {
        mailbox.push_as(kind, self)
    }

    pub(crate) fn into_plain(self) -> Plain<S::Call, S::Cast> {
        match self {
            Self::Call(call, guard) => Plain::Call(call, guard),
            Self::Cast(cast) => Plain::Cast(cast),
            Self::Traced(traced) => traced.plain,
        }
    }

    pub(crate) fn as_plain(&self) -> Plain<&S::Call, &S::Cast> {
        match self {
            Self::Call(call, guard) => Plain::Call(call, *guard),
            Self::Cast(cast) => Plain::Cast(cast),
            Self::Traced(traced) => match &traced.plain {
                Plain::Call(call, guard) => Plain::Call(call, *guard),
                Plain::Cast(cast) => Plain::Cast(cast),
            },
        }
    }

    /// Returns the guard of a call, or `None` for a cast.
    #[doc(hidden)]
    #[must_use]
    pub fn guard(&self) -> Option<CallGuard> {
        match self.as_plain() {
            Plain::Call(_, guard) => Some(guard),
            Plain::Cast(_) => None,
        }
    }

    pub(crate) fn is_call(&self) -> bool {
        self.guard().is_some()
    }
}

impl<S: GenServer> KeptMessage for Request<S> {
    fn call_guard(&self) -> Option<CallGuard> {
        self.guard()
    }
}

impl<S: GenServer> TracedRequest<S> {
    #[cold]
    fn new(plain: Plain<S::Call, S::Cast>, trace: TraceContext) -> Box<Self> {
        Box::new(Self {
            plain,
            trace,
            queued: Instant::now(),
        })
    }
}

impl<S: GenServer> fmt::Debug for Request<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_call() { "Call" } else { "Cast" })
    }
}

impl<S: GenServer> fmt::Debug for TracedRequest<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TracedRequest").field(&self.trace).finish()
    }
}

/// Returns the id that identifies the messages of `S` on the wire.
#[must_use]
pub fn protocol_of<S: GenServer>() -> u64 {
    match S::PROTOCOL_ID {
        Some(id) => id,
        None => cached_id(S::protocol()),
    }
}

#[inline]
fn cached_id(name: &'static str) -> u64 {
    thread_local! {
        /// The last name that was hashed, and its id. Most threads send many messages to few server
        /// types, so the name is rarely hashed again.
        static LAST: Cell<(&'static str, u64)> = const { Cell::new(("", protocol_id(""))) };
    }
    let (last, id) = LAST.get();
    if std::ptr::eq(last, name) {
        return id;
    }
    let id = protocol_id(name);
    LAST.set((name, id));
    id
}

/// Returns the id of a protocol on the wire: the FNV-1a hash of its name. It does not protect
/// against deliberate collisions, because the members of a cluster are trusted.
#[must_use]
pub const fn protocol_id(name: &str) -> u64 {
    let mut bytes = name.as_bytes();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    while let [first, rest @ ..] = bytes {
        hash = (hash ^ *first as u64).wrapping_mul(0x0100_0000_01b3);
        bytes = rest;
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocol_ids_are_fnv_1a_hashes() {
        assert_eq!(protocol_id(""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(protocol_id("a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(protocol_id("foobar"), 0x8594_4171_f739_67e8);
    }
}
