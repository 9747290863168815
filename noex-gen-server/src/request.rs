//! `Request`: a call or a cast to a server of this node. Such messages are not encoded.

use std::cell::Cell;
use std::fmt;

use noex_core::TraceParent;
use noex_core::call::CallGuard;

use crate::GenServer;

/// A message to a server of this node.
#[non_exhaustive]
pub enum Request<S: GenServer> {
    /// A call, with a guard that tells whether the caller still waits.
    Call(S::Call, CallGuard),
    /// A cast.
    Cast(S::Cast),
    /// A call that belongs to a trace. Boxed, so that this variant does not make every `Request`
    /// larger.
    TracedCall(Box<(S::Call, CallGuard, TraceParent)>),
}

impl<S: GenServer> Request<S> {
    /// Creates a call that belongs to the current trace, if there is one.
    #[inline(always)]
    pub(crate) fn call(call: S::Call, guard: CallGuard) -> Self {
        match TraceParent::current() {
            None => Self::Call(call, guard),
            Some(trace) => Self::TracedCall(Box::new((call, guard, trace))),
        }
    }
}

impl<S: GenServer> fmt::Debug for Request<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Call(..) | Self::TracedCall(_) => "Call",
            Self::Cast(_) => "Cast",
        })
    }
}

/// Returns the id that identifies the messages of `S` on the wire.
#[must_use]
pub fn protocol_of<S: GenServer>() -> u64 {
    thread_local! {
        /// The last name that was hashed, and its id. Most threads send many messages to few server
        /// types, so the name is rarely hashed again.
        static LAST: Cell<(&'static str, u64)> = const { Cell::new(("", protocol_id(""))) };
    }
    if let Some(id) = S::PROTOCOL_ID {
        return id;
    }
    let name = S::protocol();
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
pub(crate) const fn protocol_id(name: &str) -> u64 {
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
