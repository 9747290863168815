//! Health checks and metrics over HTTP, and the `traceparent` of incoming requests.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::{self, MatchedPath, Request};
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use noex_cluster::Status;
use noex_core::setting::clean;
use noex_core::trace::{Scope, within};
use noex_core::{TraceContext, report, task};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::metrics;
use crate::state::State;

/// The maximum number of open HTTP connections. At this limit, a new connection closes the oldest
/// one, so that idle clients can neither use up the node's file descriptors nor block health
/// checks.
const CONNECTIONS_MAX: usize = 64;

/// The timeout of an HTTP connection, which carries one request and its response.
pub(crate) const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

const BAGGAGE: &str = "baggage";

/// The error that [`parse_address`] returns if the string is neither a port nor a socket address.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("must be a port such as 9464, or an IP address with a port such as 0.0.0.0:9464")]
#[non_exhaustive]
pub struct AddressError;

noex_core::exit_reason_from!(AddressError);

/// Parses the value of `NOEX_HTTP`. If the value is just a port, or has the form `localhost:port`,
/// the IP address is `127.0.0.1`. Surrounding whitespace and quotes are ignored.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// # Errors
/// Returns [`AddressError`] if the string is neither a port nor an IP address with a port.
pub fn parse_address(text: &str) -> Result<SocketAddr, AddressError> {
    let text = clean(text).to_ascii_lowercase();
    // The URL of the dashboard is accepted too, as it is by `noex top`.
    let text = text.trim_start_matches("http://").trim_end_matches('/');
    match text.trim_start_matches("localhost:").parse::<u16>() {
        Ok(port) => Ok((Ipv4Addr::LOCALHOST, port).into()),
        Err(_not_a_port) => text.parse().or(Err(AddressError)),
    }
}

/// An axum middleware that runs each request within the [`TraceContext`] given by the request's
/// `traceparent` and `tracestate` headers. Without a valid `traceparent`, the request starts a new
/// trace. Add the middleware with `.layer(middleware::from_fn(trace_request))`.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// If a [propagator](noex_core::set_trace_propagator) is set, the request's span has the kind
/// `server`, and records the method, scheme, route and status. A status of 500 or above marks the
/// span as an error. The URL path is not recorded, because it can contain personal data or a token.
///
/// The fields are `http.request.method`, `http.response.status_code`, `error.type`, `http.route`
/// and `url.scheme`. `error.type` is the error status, or `panic`. The route is only known if you
/// add the middleware with `Router::layer` or `Router::route_layer`. The scheme comes from the
/// `Forwarded` or `X-Forwarded-Proto` header, or else from the request URI. It defaults to `http`,
/// even if your program serves HTTP/1 over TLS.
///
/// The `baggage` header is ignored, because any client could otherwise write to your log and your
/// store, or claim to be another tenant. The first request with that header causes a warning. To
/// accept the baggage from a gateway, use [`trace_trusted_request`].
pub async fn trace_request(request: Request, next: Next) -> Response {
    if request.headers().contains_key(BAGGAGE) {
        report_ignored_baggage();
    }
    let headers = request.headers().iter();
    let trace = TraceContext::from_headers(headers.filter(|(name, _)| *name != BAGGAGE));
    run_traced(trace, request, next).await
}

/// Like [`trace_request`], but also accepts the request's `baggage` header.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// noex logs the baggage, and stores it with jobs and durable messages. Use this middleware if all
/// requests come from your own services, or through a gateway that sets or removes the header.
pub async fn trace_trusted_request(request: Request, next: Next) -> Response {
    let trace = TraceContext::from_headers(request.headers());
    run_traced(trace, request, next).await
}

/// Warns only once in each run of the program, so that clients can't fill the log.
fn report_ignored_baggage() {
    static IS_REPORTED: AtomicBool = AtomicBool::new(false);
    if !IS_REPORTED.swap(true, Ordering::Relaxed) {
        report!(
            warn,
            EventKind::BaggageDropped,
            "ignoring the `baggage` header of HTTP requests: if a gateway that you trust sets it, \
             use `trace_trusted_request` instead of `trace_request`"
        );
    }
}

async fn run_traced(trace: TraceContext, request: Request, next: Next) -> Response {
    let trace = trace.below_current();
    let route = request.extensions().get().map(MatchedPath::as_str);
    let scope = Scope::http_request(trace, request.method().as_str(), route, is_https(&request));
    let response = within(Some(scope.clone()), next.run(request)).await;
    scope.set_http_status(response.status().as_u16());
    response
}

pub(crate) fn router(state: Arc<State>) -> Router {
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(state)
}

/// Whether the client has used TLS. If there are proxies, the first one knows that.
fn is_https(request: &Request) -> bool {
    let first = |name: &str| {
        request
            .headers()
            .get(name)?
            .to_str()
            .ok()?
            .split(',')
            .next()
    };
    for pair in first("forwarded").unwrap_or_default().split(';') {
        if let Some((name, scheme)) = pair.trim().split_once('=')
            && name.eq_ignore_ascii_case("proto")
        {
            return scheme.trim_matches('"').eq_ignore_ascii_case("https");
        }
    }
    let scheme = first("x-forwarded-proto").or_else(|| request.uri().scheme_str());
    scheme.is_some_and(|scheme| scheme.trim().eq_ignore_ascii_case("https"))
}

async fn livez(state: extract::State<Arc<State>>) -> impl IntoResponse {
    match state.reason_not_alive() {
        None => (StatusCode::OK, "alive\n".to_owned()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

async fn readyz(state: extract::State<Arc<State>>) -> impl IntoResponse {
    match state.reason_not_ready() {
        None => (StatusCode::OK, format!("{}\n", Status::Running)),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

async fn metrics(state: extract::State<Arc<State>>) -> impl IntoResponse {
    let format = [(
        header::CONTENT_TYPE,
        "text/plain; version=0.0.4; charset=utf-8",
    )];
    (format, metrics::render(&state).await)
}

pub(crate) async fn serve(mut listener: TcpListener, router: Router) {
    let mut connections: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        // axum's `accept` waits and tries again after an error.
        let (stream, address) = Listener::accept(&mut listener).await;
        connections.retain(|connection| !connection.is_finished());
        if connections.len() == CONNECTIONS_MAX
            && let Some(oldest) = connections.pop_front()
        {
            oldest.abort();
        }
        let service = TowerToHyperService::new(router.clone());
        let connection = http1::Builder::new()
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service);
        // A panic only closes this connection.
        connections.push_back(task::spawn_on(&Handle::current(), async move {
            let outcome = timeout(CONNECTION_TIMEOUT, connection).await;
            noex_core::trace!(%address, ?outcome, "HTTP connection ended");
        }));
    }
}
