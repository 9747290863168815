//! What a web service takes from the trace headers of its clients.

use axum::Router;
use axum::middleware::from_fn;
use axum::routing::get;
use noex::observe::{TraceContext, trace_request, trace_trusted_request};
use test_servers::log::Log;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A `traceparent` without its flags.
const IDS: &str = "00-0123456789abcdef0123456789abcdef-0123456789abcdef";

const WARNING: &str = "event=baggage_dropped";

/// The warning comes once in a program, so no other test may send baggage to `trace_request`.
#[tokio::test]
async fn contract_c103_the_baggage_of_a_visitor_is_ignored_with_one_warning() {
    let (log, _guard) = Log::start();
    let port = serve(routes().layer(from_fn(trace_request))).await;
    let parent = format!("traceparent: {IDS}-01\r\n");
    assert_eq!(ask(port, &parent).await, parent);
    assert_eq!(log.lines(WARNING), [""; 0]);

    let baggage = format!("Baggage: visitor={}\r\n", "x".repeat(8_000));
    for _ in 0..3 {
        let headers = format!("{parent}{baggage}baggage: tenant=visitor\r\n");
        assert_eq!(ask(port, &headers).await, parent);
    }
    assert_eq!(log.lines("answering").len(), 4);
    assert_eq!(log.lines("visitor"), [""; 0]);
    let warnings = log.lines(WARNING);
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(warnings[0].contains("trace_trusted_request"));
}

#[tokio::test]
async fn contract_c103_the_baggage_of_a_trusted_gateway_is_kept() {
    let (log, _guard) = Log::start();
    let port = serve(routes().layer(from_fn(trace_trusted_request))).await;
    let headers = format!("traceparent: {IDS}-01\r\nbaggage: tenant=acme\r\n");
    assert_eq!(ask(port, &headers).await, headers);
    assert!(log.lines("answering")[0].contains("tenant=acme"));
    assert_eq!(log.lines(WARNING), [""; 0]);
}

#[tokio::test]
async fn contract_c103_unknown_trace_flags_are_cleared() {
    let port = serve(routes().layer(from_fn(trace_request))).await;
    for (sent, kept) in [("ff", "03"), ("fc", "00"), ("02", "02"), ("01", "01")] {
        let forwarded = ask(port, &format!("traceparent: {IDS}-{sent}\r\n")).await;
        assert_eq!(forwarded, format!("traceparent: {IDS}-{kept}\r\n"));
    }
}

#[test]
fn contract_c103_a_baggage_entry_that_is_too_large_after_encoding_is_reported() {
    let (log, _guard) = Log::start();
    // Each letter takes six bytes, and `a=` two.
    let fitting = "é".repeat(1_365);
    let trace = TraceContext::new().with_baggage("a", &fitting);
    assert_eq!(trace.baggage("a"), Some(fitting));
    assert_eq!(log.lines(WARNING), [""; 0]);

    let trace = trace.with_baggage("a", "é".repeat(1_366));
    assert_eq!(trace.baggage("a"), None);
    let warnings = log.lines(WARNING);
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(warnings[0].contains("size=2732"), "{warnings:?}");
}

/// Answers with the headers that the handler would pass on to another service.
fn routes() -> Router {
    let answer = async || {
        tracing::info!("answering");
        let headers = TraceContext::current().unwrap().headers();
        String::from_iter(headers.map(|(name, value)| format!("{name}: {value}\r\n")))
    };
    Router::new().route("/", get(answer))
}

/// Returns the port of a server that runs until the test ends.
async fn serve(routes: Router) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    // After a panic, the requests of the test fail.
    tokio::spawn(axum::serve(listener, routes).into_future());
    port
}

async fn ask(port: u16, headers: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let request = format!("GET / HTTP/1.0\r\n{headers}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (_head, body) = response.split_once("\r\n\r\n").unwrap();
    body.to_owned()
}
