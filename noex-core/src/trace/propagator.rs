//! `Propagator`: the two functions that connect the spans of `tracing` with W3C headers.

use std::collections::HashMap;
use std::sync::OnceLock;

use tracing::Span;

use super::span::GuardedSpan;
use super::{TraceContext, current};
use crate::process::catch;

static PROPAGATOR: OnceLock<Propagator> = OnceLock::new();

/// Connects noex's traces to a library that exports spans, such as OpenTelemetry. The span of each
/// handler then becomes a child of the span in which the message was sent, even if the sender is on
/// another node.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// - `inject` writes the W3C headers of a span, such as `traceparent`, into the map. It writes
///   nothing if the library does not recognize the span.
/// - `extract` sets the parent of a new span from the headers. The span has not been entered yet at
///   that point.
///
/// If either function panics, the span is treated as unknown, and the trace is passed on unchanged.
///
/// Call this function once, before the first request. The propagator applies to all nodes in the
/// program. Any later call has no effect and returns `false`.
///
/// The example `examples/traces/telemetry.rs` implements both functions for OpenTelemetry.
pub fn set_trace_propagator(
    inject: impl Fn(&Span, &mut HashMap<String, String>) + Send + Sync + 'static,
    extract: impl Fn(&Span, &HashMap<String, String>) + Send + Sync + 'static,
) -> bool {
    current::set_used();
    let inject = Box::new(inject);
    let extract = Box::new(extract);
    PROPAGATOR.set(Propagator { inject, extract }).is_ok()
}

type Headers = HashMap<String, String>;
type Inject = dyn Fn(&Span, &mut Headers) + Send + Sync;
type Extract = dyn Fn(&Span, &Headers) + Send + Sync;

pub(super) struct Propagator {
    inject: Box<Inject>,
    extract: Box<Extract>,
}

impl Propagator {
    pub(super) fn get() -> Option<&'static Self> {
        PROPAGATOR.get()
    }

    /// Returns the context for the children of `span`, or `None` if the library does not know it.
    pub(super) fn context_of(&self, span: &GuardedSpan) -> Option<TraceContext> {
        let mut headers = Headers::new();
        catch(|| (self.inject)(span.unguarded(), &mut headers)).ok()?;
        if !headers.contains_key("traceparent") {
            return None;
        }
        let trace = TraceContext::from_headers(&headers);
        if trace.parent().is_some() {
            Some(trace)
        } else {
            None
        }
    }

    /// Returns `false` if the library has panicked.
    pub(super) fn set_parent(&self, span: &GuardedSpan, parent: &TraceContext) -> bool {
        let headers = parent
            .headers()
            .map(|(name, value)| (name.to_owned(), value));
        catch(|| (self.extract)(span.unguarded(), &headers.collect())).is_ok()
    }
}
