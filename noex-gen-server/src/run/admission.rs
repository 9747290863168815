//! `Admission`: whether a server runs the handler of a call. It skips a call whose caller has left,
//! and while it is behind, it refuses one that it can't answer in time.

use std::time::Duration;

use noex_core::call::{CallGuard, CallKind, CallTime, Inbound, SkipReason};
use noex_core::mailbox::Overload;
use noex_core::process::refuse;
use noex_core::{CallError, Encoded};
use tokio::time::Instant;

use crate::GenServer;
use crate::calls::enveloped::{COMMIT_WAIT, Envelope, PROTOCOL};
use crate::context::pending_work::LazyWork;
use crate::durable::Change;
use crate::hosting::entity::AnyEntity;
use crate::run::request::protocol_of;

/// How the encoded call of a `#[connect]` handler begins: a map with one entry, and its variant.
const SNAPSHOT_PREFIX: &[u8] = b"\x81\xa8Connect_";

/// What a server does with a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Handle,
    /// The caller no longer waits.
    Skip,
    /// The call must fail with [`CallError::Full`].
    Refuse,
}

/// A server that takes a call.
#[derive(Clone, Copy)]
pub(crate) struct Taker<'a> {
    pub(crate) overload: Overload<'a>,
    pub(crate) work: &'a LazyWork,
    pub(crate) protocol: fn() -> &'static str,
}

impl Taker<'_> {
    /// Decides on a call of this node, if it has a `skip_reason` or the server is behind.
    #[cold]
    pub(crate) fn admit_local(
        self,
        guard: CallGuard,
        skip_reason: Option<SkipReason>,
        kind: CallKind,
        is_exempt: bool,
    ) -> Admission {
        if let Some(why) = skip_reason {
            self.skip(why, guard.timeout());
            return Admission::Skip;
        }
        if let Some(time) = guard.time(self.overload.node()) {
            let time = time.with_kind(kind);
            if !is_exempt && self.refuses(time) {
                return Admission::Refuse;
            }
            self.overload.begin_local(time, guard);
        }
        Admission::Handle
    }

    /// Returns the error of an encoded call whose handler must not run. It would look up the receipts
    /// of so many `followers`.
    #[inline]
    pub(crate) fn check_encoded(self, call: &Inbound, followers: usize) -> Option<CallError> {
        if let Some(why) = call.skip_reason(Instant::now()) {
            self.skip(why, call.timeout());
            return Some(CallError::Timeout);
        }
        if self.overload.is_behind()
            && let Some(kind) = refusable_kind(call)
            && let Some(time) = call.time(self.overload.node())
            && self.refuses(time.with_kind(kind).with_followers(followers))
        {
            return Some(CallError::Full);
        }
        None
    }

    /// Records that the handler of an encoded call begins, while the server is behind.
    #[cold]
    pub(crate) fn begin_encoded(self, call: &mut Inbound) {
        if let Some(time) = call.time(self.overload.node()) {
            let time = time.with_kind(kind_of(call));
            self.overload.begin_encoded(time, call);
        }
    }

    /// Records that no handler runs for the current message.
    pub(crate) fn pass(self) {
        self.overload.pass_message();
        // A durable server would otherwise encode its state, and could not catch up.
        if let Some(work) = self.work.get()
            && let Some(keeper) = work.keeper.get()
        {
            keeper.change(Change::ReadOnly);
        }
    }

    #[cold]
    fn skip(self, why: SkipReason, timeout: Duration) {
        self.overload.count_skipped(why);
        if why == SkipReason::Expired && !is_part_of_noex((self.protocol)()) {
            self.overload.fall_behind(timeout, refusable_kind);
            self.work.get_or_create().set_pending();
        }
        self.pass();
    }

    #[cold]
    fn refuses(self, time: CallTime) -> bool {
        let is_refused = self.overload.refuses_next(time);
        if is_refused {
            self.pass();
        }
        is_refused
    }
}

/// Returns `true` if a new call of this node must fail instead of being queued.
#[cold]
pub(crate) fn refuses_new(overload: Overload<'_>, guard: CallGuard, kind: CallKind) -> bool {
    let time = guard.time(overload.node());
    time.is_some_and(|time| overload.refuses_new(time.with_kind(kind)))
}

/// Fails a call of this node with [`CallError::Full`].
#[cold]
pub(crate) fn refuse_local<C>(call: C) {
    refuse(call, true, &CallError::Full);
}

/// Returns `true` if `call` asks for a snapshot. Each node limits these requests by itself.
#[inline]
pub(crate) fn is_snapshot<S: GenServer>(call: &S::Call) -> bool {
    if const { S::CONNECT_CALL.is_empty() } {
        return false;
    }
    S::call_name(call) == S::CONNECT_CALL
}

/// Returns `true` for the encoded calls that are never refused: requests for a snapshot, and those
/// that noex answers without a handler.
pub(crate) fn is_exempt(call: &Inbound) -> bool {
    is_exempt_request(Envelope::of(call), call.protocol(), call.payload())
}

/// Like [`is_exempt`], for a call that has not left its node.
pub(crate) fn is_exempt_unsent(call: &Encoded) -> bool {
    let (copied, shared) = call.payload.parts();
    let start = shared.first().map_or(copied, |part| part);
    let envelope = if call.protocol == PROTOCOL {
        Envelope::read(start)
    } else {
        None
    };
    is_exempt_request(envelope, call.protocol, start)
}

fn is_exempt_request(envelope: Option<Envelope>, protocol: u64, payload: &[u8]) -> bool {
    let (protocol, payload) = unwrapped(envelope, protocol, payload);
    protocol == protocol_of::<AnyEntity>()
        || protocol == COMMIT_WAIT
        || payload.starts_with(SNAPSHOT_PREFIX)
}

fn refusable_kind(call: &Inbound) -> Option<CallKind> {
    if is_exempt(call) {
        None
    } else {
        Some(kind_of(call))
    }
}

fn kind_of(call: &Inbound) -> CallKind {
    let (protocol, payload) = unwrapped(Envelope::of(call), call.protocol(), call.payload());
    CallKind::of_encoded(protocol, payload)
}

/// Returns the protocol and the payload of a request without its envelope.
fn unwrapped(envelope: Option<Envelope>, protocol: u64, payload: &[u8]) -> (u64, &[u8]) {
    match envelope {
        Some(envelope) => (envelope.protocol, &payload[envelope.size()..]),
        None => (protocol, payload),
    }
}

/// Returns `true` for the protocol names of noex's own servers, whose callers expect no refusal.
pub(super) fn is_part_of_noex(protocol: &str) -> bool {
    protocol.starts_with("noex.") || protocol.starts_with("noex_supervisor::")
}
