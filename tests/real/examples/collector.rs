//! `Collector`: receives spans by OTLP over HTTP, on loopback.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::post;
use bytes::Bytes;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1 as otlp;
use parking_lot::Mutex;
use prost::Message;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

/// The attributes of a span and of its service. Its own fields have capitals, as in `TraceId`.
pub(super) type Span = BTreeMap<String, String>;

type Spans = Arc<Mutex<Vec<Span>>>;

/// A running collector. Dropping this stops it.
pub(super) struct Collector {
    _runtime: Runtime,
    addr: SocketAddr,
    spans: Spans,
}

impl Collector {
    pub(super) fn start() -> Self {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let addr = listener.local_addr().unwrap();
        let spans = Spans::default();
        let routes = Router::new()
            .route("/v1/traces", post(receive))
            .with_state(Arc::clone(&spans));
        runtime.spawn(axum::serve(listener, routes).into_future());
        Self {
            _runtime: runtime,
            addr,
            spans,
        }
    }

    /// Returns the variables with which a program sends its spans here, and to no other place.
    pub(super) fn variables(&self) -> [(&'static str, String); 2] {
        let url = format!("http://{}/v1/traces", self.addr);
        [
            ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", url),
            ("NO_PROXY", self.addr.ip().to_string()),
        ]
    }

    pub(super) fn spans(&self) -> Vec<Span> {
        self.spans.lock().clone()
    }
}

async fn receive(spans: State<Spans>, body: Bytes) {
    let request = ExportTraceServiceRequest::decode(body).unwrap();
    for service in request.resource_spans {
        let shared = service.resource.unwrap_or_default().attributes;
        for scope in &service.scope_spans {
            let received = scope.spans.iter().map(|span| flatten(span, &shared));
            spans.lock().extend(received);
        }
    }
}

fn flatten(span: &otlp::Span, shared: &[KeyValue]) -> Span {
    let status = span.status.clone().unwrap_or_default();
    let mut fields = Span::from([
        ("TraceId".into(), hex(&span.trace_id)),
        ("SpanId".into(), hex(&span.span_id)),
        ("ParentSpanId".into(), hex(&span.parent_span_id)),
        ("TraceState".into(), span.trace_state.clone()),
        ("Name".into(), span.name.clone()),
        ("Kind".into(), format!("{:?}", span.kind())),
        ("Status".into(), format!("{:?}", status.code())),
    ]);
    for attribute in shared.iter().chain(&span.attributes) {
        let text = match attribute.value.clone().unwrap_or_default().value {
            Some(Value::StringValue(text)) => text,
            Some(Value::IntValue(number)) => number.to_string(),
            other => format!("{other:?}"),
        };
        fields.insert(attribute.key.clone(), text);
    }
    fields
}

fn hex(bytes: &[u8]) -> String {
    let digits = Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    digits.concat()
}
