//! `TraceParent`: identifies the request to which a message belongs, as in W3C Trace Context.

use std::fmt;
use std::future::Future;
use std::str::FromStr;

use tokio::task::futures::TaskLocalFuture;
use tracing::Instrument;
use tracing::instrument::Instrumented;

use super::current::PARENT;
use super::{Scope, TraceContext};
use crate::id::Creation;

/// The flags that W3C Trace Context Level 2 defines: `sampled` and `random-trace-id`. It demands
/// that all others are cleared.
const KNOWN_FLAGS: u8 = 0b11;

/// The value of a [`traceparent`](https://www.w3.org/TR/trace-context/) header.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// Messages that are sent within [`scope`](Self::scope) carry the value with them, even to other
/// nodes. All of a request's log lines therefore have the same `trace_id`. To propagate baggage as
/// well, use a [`TraceContext`].
///
/// Without a [propagator](super::set_trace_propagator), noex passes the IDs on unchanged. Of the
/// flags, it keeps `sampled` and `random-trace-id`, and clears the others.
///
/// # Examples
/// ```
/// use noex::observe::TraceParent;
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let header = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";
/// let trace: TraceParent = header.parse().unwrap();
/// let inside = trace.scope(async { TraceParent::current() }).await;
/// assert_eq!(inside.unwrap().to_string(), header);
/// # }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceParent {
    trace_id: [u8; 16],
    parent_id: [u8; 8],
    flags: u8,
}

/// A future that runs within the [scope](TraceParent::scope) of a trace.
pub type Traced<F> = Instrumented<TaskLocalFuture<TraceParent, F>>;

/// The value is not a valid `traceparent`.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a traceparent has the form 00-<32 hex digits>-<16 hex digits>-<2 hex digits>")]
#[non_exhaustive]
pub struct TraceParentError;

crate::exit_reason_from!(TraceParentError);

impl TraceParent {
    /// The `tracing` target of the span in which traced code runs.
    pub const TARGET: &str = "noex::request";

    /// Starts a new trace that is not sampled, so it only appears in the log. To let a sampler
    /// decide, use [`TraceContext::new`].
    #[must_use]
    pub fn random() -> Self {
        let random = || Creation::random().bits().max(1);
        Self {
            trace_id: (u128::from(random()) << 64 | u128::from(random())).to_be_bytes(),
            parent_id: random().to_be_bytes(),
            flags: 0,
        }
    }

    /// Returns the `traceparent` of the current trace, if the running code is part of one.
    #[must_use]
    #[inline]
    pub fn current() -> Option<Self> {
        TraceContext::current()?.parent()
    }

    /// Runs `future` as part of this trace, in a `tracing` span with the field `trace_id`.
    pub fn scope<F: Future>(self, future: F) -> Traced<F> {
        let Scope { trace, span } = Scope::request(self.into_context());
        let parent = trace.parent().unwrap_or(self);
        PARENT
            .scope(parent, future)
            .instrument(span.into_unguarded())
    }

    /// Like [`scope`](Self::scope), for code that is not async.
    pub fn sync_scope<T>(self, work: impl FnOnce() -> T) -> T {
        self.into_context().sync_scope(work)
    }

    pub(super) const fn trace_id(self) -> u128 {
        u128::from_be_bytes(self.trace_id)
    }

    pub(super) const fn is_sampled(self) -> bool {
        self.flags & 1 == 1
    }

    fn into_context(self) -> TraceContext {
        TraceContext::of_parent(self, TraceContext::current())
    }
}

impl FromStr for TraceParent {
    type Err = TraceParentError;

    fn from_str(text: &str) -> Result<Self, TraceParentError> {
        let mut parts = text.split('-');
        let [version] = hex(parts.next())?;
        let trace_id = hex(parts.next())?;
        let parent_id = hex(parts.next())?;
        let [flags] = hex(parts.next())?;
        // Only version 0 has exactly four parts. Later versions of the header may append more.
        let is_too_long = version == 0 && parts.next().is_some();
        if version == 0xff || is_too_long || trace_id == [0; 16] || parent_id == [0; 8] {
            return Err(TraceParentError);
        }
        Ok(Self {
            trace_id,
            parent_id,
            flags: flags & KNOWN_FLAGS,
        })
    }
}

/// Parses exactly `N` bytes, written as lower-case hexadecimal digits.
fn hex<const N: usize>(text: Option<&str>) -> Result<[u8; N], TraceParentError> {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    if let Some(text) = text
        && text.len() == 2 * N
        && text.bytes().all(is_digit)
        && let Ok(number) = u128::from_str_radix(text, 16)
        && let Some(bytes) = number.to_be_bytes().last_chunk()
    {
        return Ok(*bytes);
    }
    Err(TraceParentError)
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let trace = u128::from_be_bytes(self.trace_id);
        let parent = u64::from_be_bytes(self.parent_id);
        write!(f, "00-{trace:032x}-{parent:016x}-{:02x}", self.flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_headers_are_accepted() {
        let trace = "a1".repeat(16);
        let parent = "b2".repeat(8);
        for (text, is_valid) in [
            (format!("00-{trace}-{parent}-01"), true),
            (format!("01-{trace}-{parent}-01-later"), true),
            (format!("00-{trace}-{parent}-01-later"), false),
            (format!("ff-{trace}-{parent}-01"), false),
            (format!("00-{trace}-{parent}-+1"), false),
            (format!("00-{trace}-{parent}-0A"), false),
            (format!("00-{trace}-{:016}-01", 0), false),
            (format!("00-{:032}-{parent}-01", 0), false),
            (format!("00-{parent}-{parent}-01"), false),
            (String::new(), false),
        ] {
            assert_eq!(text.parse::<TraceParent>().is_ok(), is_valid, "{text}");
        }
    }
}
