//! `Scope`: a context together with the `tracing` span in which its code runs.

use std::fmt::Display;

use tokio::time::Instant;
use tracing::Id;
use tracing::field::{self, Empty};

use super::propagator::Propagator;
use super::span::GuardedSpan;
use super::{ProcessSpan, Step, TraceContext, TraceParent, current};
use crate::effects;
use crate::log::clip;
use crate::process::{current_key, current_server};

const HTTP_METHODS: [&str; 9] = [
    "CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE",
];

/// A span, and the context of the code in it.
///
/// There is one span for each request, handler and task. A second one for the details would hide
/// `trace_id` in JSON, where `span` has only the fields of the innermost span.
#[derive(Debug, Clone)]
pub struct Scope {
    pub(super) trace: TraceContext,
    pub(super) span: GuardedSpan,
}

/// What the span of a handler or a task says about it.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "noex-gen-server creates it")]
pub struct Handler<'a> {
    /// How the trace gets here.
    pub step: Step,
    /// The protocol name of the server. `None` for a task.
    pub protocol: Option<&'a str>,
    /// The name of the message.
    pub message: &'a str,
    /// When the message was queued on this node.
    pub queued: Option<Instant>,
}

/// What the span of an HTTP request says about it, by the conventions of OpenTelemetry.
#[derive(Clone, Copy)]
struct HttpRequest<'a> {
    /// `None` for a method that is not standard. Clients could invent any number of those.
    method: Option<&'a str>,
    /// The pattern of the path, such as `/orders/{number}`. The path itself is left out, because it
    /// can hold personal data or a token.
    route: Option<&'a str>,
    scheme: &'static str,
}

impl Scope {
    /// Begins the span of a handler of the current process, as a child of `sender`. Returns `None`
    /// if the trace has had too many steps.
    #[must_use]
    pub fn handler(sender: TraceContext, handler: Handler<'_>) -> Option<Self> {
        let trace = sender.after(handler.step)?;
        // In `tracing`, the parent is the span of the server, whose fields then stay in the log. The
        // sender's span would be kept open by a child. It is only the parent in an exported trace.
        let outer = if is_exported_root(&trace) {
            None
        } else {
            ProcessSpan::current().and_then(|span| span.id())
        };
        Some(Self::begin(trace, outer.as_ref(), Some(handler), None))
    }

    /// Begins the span of an HTTP request that this program answers.
    #[must_use]
    pub fn http_request(
        trace: TraceContext,
        method: &str,
        route: Option<&str>,
        is_https: bool,
    ) -> Self {
        let scheme = if is_https { "https" } else { "http" };
        let method = Some(method).filter(|method| HTTP_METHODS.contains(method));
        // If the span is not exported, these fields would only make each log line longer.
        let http = Propagator::get().map(|_| HttpRequest {
            method,
            route,
            scheme,
        });
        Self::begin_request(trace, http)
    }

    /// Returns the scope of the running code, so that another thread can enter it.
    #[must_use]
    pub fn current() -> Option<Self> {
        let trace = TraceContext::current()?;
        let span = GuardedSpan::current();
        Some(Self { trace, span })
    }

    pub(super) fn request(trace: TraceContext) -> Self {
        Self::begin_request(trace, None)
    }

    /// Runs `work` in this scope. If it panics, the span has failed.
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.span.entered();
        let _restore = current::enter(Some(self.trace.clone()));
        let mut unfinished = Unfinished(Some(&self.span));
        let done = work();
        unfinished.0 = None;
        done
    }

    /// Returns the context of the code in this scope.
    #[must_use]
    pub const fn trace(&self) -> &TraceContext {
        &self.trace
    }

    /// Gives the span an error status.
    pub fn fail(&self, reason: &dyn Display) {
        fail(&self.span, reason);
    }

    /// Records the status of an HTTP response. An error of the server fails the span.
    pub fn set_http_status(&self, status: u16) {
        if Propagator::get().is_none() {
            return;
        }
        self.span
            .record("http.response.status_code", i64::from(status));
        if status >= 500 {
            self.span.record("error.type", status.to_string());
            self.fail(&format_args!("status {status}"));
        }
    }

    /// Ends the span of a handler. If its effects are held, that happens when they are released.
    pub fn end(self) {
        if !self.trace.is_sampled() || !effects::are_held() {
            return;
        }
        let mut held = HeldSpan {
            span: self.span,
            since: Instant::now(),
            failure: Some(effects::unreleased_text()),
        };
        effects::notify(Box::new(move || held.set_released()));
    }

    fn begin_request(trace: TraceContext, http: Option<HttpRequest<'_>>) -> Self {
        let outer = if is_exported_root(&trace) {
            None
        } else {
            GuardedSpan::current().id()
        };
        Self::begin(trace, outer.as_ref(), None, http)
    }

    fn begin(
        mut trace: TraceContext,
        outer: Option<&Id>,
        handler: Option<Handler<'_>>,
        http: Option<HttpRequest<'_>>,
    ) -> Self {
        current::set_used();
        let Some(propagator) = Propagator::get() else {
            if trace.parent().is_none() {
                trace = trace.with_parent(TraceParent::random());
            }
            let span = new_span(&trace, outer, handler, None, None);
            return Self { trace, span };
        };

        let name = handler.map(exported_name).or_else(|| http.map(http_name));
        let span = new_span(&trace, outer, handler, http, name.as_deref());
        let is_root = trace.parent().is_none();
        if !is_root && !propagator.set_parent(&span, &trace) {
            return Self { trace, span };
        }

        let trace = match propagator.context_of(&span) {
            Some(of_span) => trace.moved_to(&of_span),
            None if is_root => trace.with_parent(TraceParent::random()),
            None => trace,
        };
        if is_root {
            span.record("trace_id", trace.trace_id().map(field::display));
        }
        Self { trace, span }
    }
}

/// Within another span, such a trace would be exported as a part of that span's trace.
fn is_exported_root(trace: &TraceContext) -> bool {
    trace.parent().is_none() && Propagator::get().is_some()
}

fn new_span(
    trace: &TraceContext,
    outer: Option<&Id>,
    handler: Option<Handler<'_>>,
    http: Option<HttpRequest<'_>>,
    name: Option<&str>,
) -> GuardedSpan {
    let exported_kind = match handler {
        Some(handler) => name.map(|_| handler.step.exported_kind()),
        None => http.map(|_| "server"),
    };
    let handler = if trace.is_sampled() { handler } else { None };
    // Use the level `error`, so that the span is enabled whenever any log line is.
    GuardedSpan::new(|| {
        tracing::error_span!(
            target: TraceParent::TARGET, parent: outer.cloned(), "request",
            trace_id = trace.trace_id().map(field::display),
            baggage = trace.baggage_text().map(field::display),
            otel.name = name,
            otel.kind = exported_kind,
            http.request.method = http.map(|http| http.method.unwrap_or("_OTHER")),
            http.route = http.and_then(|http| http.route),
            http.response.status_code = Empty,
            url.scheme = http.map(|http| http.scheme),
            error.type = Empty,
            server = handler.and_then(|_| current_server()),
            key = handler.and_then(|_| current_key()).map(field::debug),
            kind = handler.map(|handler| handler.step.name()),
            message_name = handler.map(|handler| handler.message),
            mailbox_wait_us = handler.and_then(|handler| handler.queued).map(micros_since),
            commit_wait_us = Empty,
            otel.status_description = Empty,
        )
    })
}

/// Returns a name such as `Cart.add`.
fn exported_name(handler: Handler<'_>) -> String {
    let path = handler.protocol.and_then(|name| name.split('<').next());
    match path.and_then(|path| path.rsplit("::").next()) {
        Some(server) => format!("{server}.{}", handler.message),
        None => handler.message.to_owned(),
    }
}

/// Returns a name such as `POST /orders/{number}`.
fn http_name(request: HttpRequest<'_>) -> String {
    let method = request.method.unwrap_or("HTTP");
    match request.route {
        Some(route) => format!("{method} {route}"),
        None => method.to_owned(),
    }
}

/// Returns a signed number, because OpenTelemetry has no others.
fn micros_since(start: Instant) -> i64 {
    i64::try_from(start.elapsed().as_micros()).unwrap_or(i64::MAX)
}

fn fail(span: &GuardedSpan, reason: &dyn Display) {
    span.record("otel.status_description", clip(reason.to_string()));
}

/// Fails a span when it is dropped, unless it was emptied.
struct Unfinished<'a>(Option<&'a GuardedSpan>);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if let Some(span) = self.0 {
            span.record("error.type", Propagator::get().map(|_| "panic"));
            fail(span, &"panicked");
        }
    }
}

/// The span of a handler that waits for the release of its effects.
struct HeldSpan {
    span: GuardedSpan,
    since: Instant,
    /// The error with which the span ends. `None` once the effects are released.
    failure: Option<&'static str>,
}

impl HeldSpan {
    const fn set_released(&mut self) {
        self.failure = None;
    }
}

impl Drop for HeldSpan {
    fn drop(&mut self) {
        // An exported span ends when it was last left.
        let _entered = self.span.entered();
        self.span.record("commit_wait_us", micros_since(self.since));
        if let Some(failure) = self.failure {
            fail(&self.span, &failure);
        }
    }
}
