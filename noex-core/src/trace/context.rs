//! `TraceContext`: what travels with the messages of a request.

use std::sync::Arc;

use super::lists::{join_baggage, join_state, starts_with_key, trim, value_of, with_member};
use super::{BaggageCharge, Scope, Step, TraceParent, current, within};
use crate::report;

/// Baggage and `tracestate` of up to this many bytes count as a part of their message's overhead.
const UNCOUNTED_SIZE_MAX: usize = 128;

/// The trace context that is propagated with a request's messages: the W3C headers `traceparent`,
/// `tracestate` and `baggage`. It is cheap to clone.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// Calls, casts, timers, durable messages and tasks that start within [`scope`](Self::scope) carry
/// the context with them, even to other nodes. All of a request's log lines therefore have the same
/// `trace_id` and `baggage` fields.
///
/// # Limits
/// | header | limit | what is dropped |
/// |---|---|---|
/// | `baggage` | 64 members, 8,192 bytes after percent-encoding | members that are invalid or don't fit |
/// | `tracestate` | 32 members | the whole header, if it has more, an invalid one, or no valid `traceparent` |
/// | `tracestate` | 512 bytes | members from the end, those over 128 bytes first |
///
/// An invalid header never fails a request, and a request with two `traceparent` headers starts a
/// new trace. Of the trace flags, only `sampled` and `random-trace-id` are passed on. Baggage is
/// logged percent-encoded.
///
/// Queued messages can hold 16 MiB of baggage in each of these places: on the way to one node, on
/// the way from one node (where consecutive identical baggage counts once), and in the moving
/// mailboxes of one entity type or child. Beyond that, a message keeps its `traceparent`, but loses
/// its baggage and `tracestate`, unless these total at most 128 bytes. For messages that wait for
/// an entity's host, baggage counts toward the size of the buffer.
///
/// # Examples
/// ```
/// use noex::observe::TraceContext;
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let trace = TraceContext::new().with_baggage("tenant", "acme");
/// let tenant = trace.scope(async { TraceContext::current()?.baggage("tenant") }).await;
/// assert_eq!(tenant.as_deref(), Some("acme"));
/// # }
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TraceContext(Arc<Fields>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Fields {
    /// `None` until the first scope of a new trace.
    parent: Option<TraceParent>,
    state: Arc<str>,
    baggage: Arc<str>,
    /// The sum of the [steps](Step) that have led here.
    steps: u8,
    charge: Charged,
}

/// The budget in which the state and the baggage count. It is not a part of the value.
#[derive(Debug, Clone, Default)]
struct Charged {
    _charge: Option<Arc<BaggageCharge>>,
}

impl PartialEq for Charged {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for Charged {}

impl TraceContext {
    /// Returns a context that starts a new trace when you run code in its [`scope`](Self::scope).
    /// If a [propagator](super::set_trace_propagator) is installed, your sampler decides whether
    /// the trace is exported.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the current trace context, or `None` if the running code is not part of a trace.
    #[must_use]
    #[inline]
    pub fn current() -> Option<Self> {
        current::context()
    }

    /// Reads the headers of an incoming request, such as `request.headers()` in axum. If the
    /// `traceparent` header is missing, invalid or repeated, the returned context starts a new
    /// trace.
    ///
    /// Members of `baggage` are dropped if they are invalid, or exceed the limits of 64 members and
    /// 8,192 bytes. An invalid `tracestate` is dropped entirely. If `tracestate` is longer than 512
    /// bytes, some of its members are dropped.
    ///
    /// noex logs and stores baggage, so only pass the `baggage` header of a sender that you trust.
    #[must_use]
    pub fn from_headers(
        headers: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<[u8]>)>,
    ) -> Self {
        let mut parents = Vec::new();
        let mut states = Vec::new();
        let mut baggages = Vec::new();
        for (name, value) in headers {
            let values = match name.as_ref() {
                name if name.eq_ignore_ascii_case("traceparent") => &mut parents,
                name if name.eq_ignore_ascii_case("tracestate") => &mut states,
                name if name.eq_ignore_ascii_case("baggage") => &mut baggages,
                _ => continue,
            };
            values.push(String::from_utf8_lossy(value.as_ref()).into_owned());
        }

        let parent: Option<TraceParent> = match parents.as_slice() {
            [only] => trim(only).parse().ok(),
            _ => None,
        };
        if parent.is_none() {
            states.clear();
        }
        Self(Arc::new(Fields {
            parent,
            state: join_state(states.iter().map(String::as_str)),
            baggage: join_baggage(baggages.iter().map(String::as_str)),
            ..Fields::default()
        }))
    }

    /// Returns a context in which the baggage entry `key` is set to `value`. The entry is visible
    /// to code that runs in the new context's [`scope`](Self::scope). If the baggage is full, other
    /// entries are dropped.
    ///
    /// `key` can contain ASCII letters, digits and punctuation such as `.`, `_` and `-`. `value`
    /// can be any string, but `key=value` must fit into 8,192 bytes after percent-encoding. A byte
    /// takes three bytes there if it is not printable ASCII, or is a space or one of `"%,;\`. If
    /// `key` is not valid or the entry is too large, the entry is not set, and noex logs a warning.
    #[must_use]
    pub fn with_baggage(self, key: &str, value: impl AsRef<str>) -> Self {
        self.with_entry(key, value.as_ref())
    }

    /// Runs `future` as part of this trace, in a `tracing` span named `request`.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        within(Some(Scope::request(self)), future)
    }

    /// Like [`scope`](Self::scope), for code that is not async.
    pub fn sync_scope<T>(self, work: impl FnOnce() -> T) -> T {
        Scope::request(self).enter(work)
    }

    /// Returns the value of the baggage entry with the given key.
    #[must_use]
    pub fn baggage(&self, key: &str) -> Option<String> {
        value_of(&self.0.baggage, key)
    }

    /// Returns the `traceparent`, or `None` if the trace has not started.
    #[must_use]
    pub fn parent(&self) -> Option<TraceParent> {
        self.0.parent
    }

    /// Returns the trace headers to add to an outgoing request to another service, as name-value
    /// pairs.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let parent = self.0.parent.map(|parent| parent.to_string());
        let headers = [
            ("traceparent", parent.unwrap_or_default()),
            ("tracestate", self.0.state.to_string()),
            ("baggage", self.0.baggage.to_string()),
        ];
        headers
            .into_iter()
            .filter(|(_name, value)| !value.is_empty())
    }

    /// Continues below the current context, unless this one belongs to another trace. So a request
    /// is the child of the span that an outer middleware has made for it.
    #[doc(hidden)]
    #[must_use]
    pub fn below_current(self) -> Self {
        match Self::current() {
            Some(outer) if self.0.parent.is_none() || self.is_same_trace(&outer) => {
                outer.with_baggage_of(&self)
            }
            Some(_) | None => self,
        }
    }

    /// Returns all but the `traceparent` in its encoded form, or `None` if there is nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn rest(&self) -> Option<String> {
        let Fields {
            steps,
            state,
            baggage,
            ..
        } = &*self.0;
        if *steps == 0 && state.is_empty() && baggage.is_empty() {
            return None;
        }
        Some(format!("{steps}\n{state}\n{baggage}"))
    }

    /// Reads a `traceparent` and a [`rest`](Self::rest). Ignores what is not valid.
    #[doc(hidden)]
    #[must_use]
    pub fn from_parts(parent: &str, rest: Option<&str>) -> Option<Self> {
        let mut lines = rest.unwrap_or_default().split('\n');
        Some(Self(Arc::new(Fields {
            parent: Some(parent.parse().ok()?),
            steps: lines.next().and_then(|line| line.parse().ok()).unwrap_or(0),
            state: join_state(lines.next()),
            baggage: join_baggage(lines.next()),
            charge: Charged::default(),
        })))
    }

    /// Returns the value of the log field `trace_id`.
    #[doc(hidden)]
    #[must_use]
    pub fn trace_id(&self) -> Option<String> {
        self.0
            .parent
            .map(|parent| format!("{:032x}", parent.trace_id()))
    }

    /// Returns the value of the log field `baggage`.
    #[doc(hidden)]
    #[must_use]
    pub fn baggage_text(&self) -> Option<&str> {
        let baggage = &*self.0.baggage;
        if baggage.is_empty() {
            None
        } else {
            Some(baggage)
        }
    }

    /// Returns how many bytes the baggage and the state count for in a queue.
    #[doc(hidden)]
    #[must_use]
    pub fn counted_size(&self) -> usize {
        let size = self.0.state.len() + self.0.baggage.len();
        if size > UNCOUNTED_SIZE_MAX { size } else { 0 }
    }

    /// Removes the baggage and the state.
    #[doc(hidden)]
    pub fn remove_baggage(&mut self) {
        self.0 = Arc::new(Fields {
            parent: self.0.parent,
            steps: self.0.steps,
            ..Fields::default()
        });
    }

    /// Uses the memory of `other` for the baggage and the state. Returns `false` if they differ.
    pub(super) fn share(&mut self, Self(other): &Self) -> bool {
        let is_equal = self.0.baggage == other.baggage && self.0.state == other.state;
        if is_equal {
            let fields = Arc::make_mut(&mut self.0);
            *fields = Fields {
                parent: fields.parent,
                steps: fields.steps,
                ..Fields::clone(other)
            };
        }
        is_equal
    }

    pub(super) fn set_charge(&mut self, charge: BaggageCharge) {
        Arc::make_mut(&mut self.0).charge = Charged {
            _charge: Some(Arc::new(charge)),
        };
    }

    /// Returns the context of `parent`, with the rest of `outer` if that is the same trace.
    pub(super) fn of_parent(parent: TraceParent, outer: Option<Self>) -> Self {
        let rest = match outer {
            Some(outer) if outer.parent().map(TraceParent::trace_id) == Some(parent.trace_id()) => {
                outer
            }
            Some(_) | None => Self::default(),
        };
        rest.with_parent(parent)
    }

    pub(super) fn with_parent(self, parent: TraceParent) -> Self {
        self.changed(|fields| fields.parent = Some(parent))
    }

    /// Returns the context of a `span` that was begun within this one. The baggage stays, even if
    /// the span has begun another trace.
    pub(super) fn moved_to(self, span: &Self) -> Self {
        let steps = if self.is_same_trace(span) {
            self.0.steps
        } else {
            0
        };
        self.with_baggage_of(span).changed(|fields| {
            fields.parent = span.0.parent;
            fields.state = Arc::clone(&span.0.state);
            fields.steps = steps;
        })
    }

    /// Returns `None` if the trace ends before `step`.
    pub(super) fn after(self, step: Step) -> Option<Self> {
        let steps = step.added_to(self.0.steps)?;
        if steps == self.0.steps {
            return Some(self);
        }
        Some(self.changed(|fields| fields.steps = steps))
    }

    pub(super) fn is_sampled(&self) -> bool {
        self.0.parent.is_some_and(TraceParent::is_sampled)
    }

    fn with_entry(self, key: &str, value: &str) -> Self {
        let baggage = with_member(&self.0.baggage, key, value);
        if !starts_with_key(&baggage, key) {
            let size = value.len();
            report!(
                warn,
                EventKind::BaggageDropped,
                key,
                size,
                "baggage entry not set: its key is not valid, or it has more than 8,192 bytes \
                 after percent-encoding"
            );
        }
        self.changed(|fields| fields.baggage = baggage)
    }

    /// Adds the members that only `other` has.
    fn with_baggage_of(self, other: &Self) -> Self {
        let Some(other) = other.baggage_text() else {
            return self;
        };
        self.changed(|fields| fields.baggage = join_baggage([&*fields.baggage, other]))
    }

    fn is_same_trace(&self, other: &Self) -> bool {
        let id = |trace: &Self| trace.0.parent.map(TraceParent::trace_id);
        id(self) == id(other)
    }

    fn changed(mut self, change: impl FnOnce(&mut Fields)) -> Self {
        change(Arc::make_mut(&mut self.0));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: &str = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";

    #[test]
    fn a_context_comes_back_from_its_parts() {
        let headers = [
            ("TraceParent", PARENT),
            ("tracestate", "a=1"),
            ("baggage", "b=2"),
        ];
        let trace = TraceContext::from_headers(headers)
            .after(Step::Cast)
            .unwrap();
        assert_eq!(trace.rest().as_deref(), Some("1\na=1\nb=2"));
        let read = TraceContext::from_parts(PARENT, Some("1\na=1\nb=2\nof a later release"));
        assert_eq!(read, Some(trace));
        assert_eq!(TraceContext::from_parts(PARENT, None).unwrap().rest(), None);
    }

    #[test]
    fn a_parent_can_have_blanks_around_it_but_no_second_one() {
        let header = ("traceparent", format!(" {PARENT}\t"));
        let once = TraceContext::from_headers([header.clone()]);
        assert_eq!(once.parent(), Some(PARENT.parse().unwrap()));
        let twice = TraceContext::from_headers([header.clone(), header]);
        assert_eq!(twice.parent(), None);
    }

    #[test]
    fn a_state_needs_a_valid_parent_and_baggage_does_not() {
        let headers = [
            ("traceparent", "?"),
            ("tracestate", "a=1"),
            ("baggage", "b=2"),
        ];
        let kept: Vec<_> = TraceContext::from_headers(headers).headers().collect();
        assert_eq!(kept, [("baggage", "b=2".into())]);
    }
}
