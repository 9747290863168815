//! One request over three nodes, exported to OpenTelemetry as one trace. Start a collector such as
//! Jaeger, and then the nodes in three terminals:
//!
//! ```sh
//! docker run --rm -d -p 127.0.0.1:4318:4318 -p 127.0.0.1:16686:16686 \
//!     cr.jaegertracing.io/jaegertracing/jaeger:2.15.0
//! export NOEX_SEEDS=127.0.0.1:4401
//! NOEX_NAME=orders OTEL_SERVICE_NAME=orders NOEX_PORT=4401 cargo run --example traces
//! NOEX_NAME=stock OTEL_SERVICE_NAME=stock NOEX_PORT=4402 cargo run --example traces
//! NOEX_NAME=web OTEL_SERVICE_NAME=web NOEX_PORT=4403 cargo run --example traces
//! curl -X POST -H 'x-tenant: acme' localhost:3000/orders/7
//! ```
//!
//! After 5 s, the trace is at <http://localhost:16686>. For a collector at another address, set
//! `OTEL_EXPORTER_OTLP_ENDPOINT`.

mod export;
mod shop;
mod telemetry;

use std::error::Error;

use axum::Router;
use axum::extract::{Path, Request};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::routing::post;
use noex::observe::{TraceContext, trace_request};
use noex::prelude::*;
use noex::store::Store;
use tokio::net::TcpListener;
use tracing::{Instrument, info_span};

use crate::export::set_up_logging;
use crate::shop::{Order, Sales, Stock, StockClient};

#[noex::main(logging = set_up_logging)]
async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::current().ok_or("no node")?;
    match node.id().name() {
        "orders" => {
            if Store::of(&node).is_err() {
                node.open_store("file:traces.redb").await?;
            }
            Order::host(()).await?;
            Sales::host(()).await?;
        }
        "stock" => {
            Stock::host(()).await?;
        }
        _ => return serve().await,
    }
    tracing::info!("hosting entities");
    shutdown_signal().await;
    Ok(())
}

async fn serve() -> Result<(), Box<dyn Error>> {
    let routes = Router::new()
        .route("/orders/{number}", post(order))
        .layer(from_fn(authenticate))
        .layer(from_fn(trace_request));
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}

/// Puts the tenant into the baggage. A real service would get it from a token that it has checked.
async fn authenticate(request: Request, next: Next) -> Response {
    let header = request.headers().get("x-tenant");
    let tenant = header
        .and_then(|header| header.to_str().ok())
        .unwrap_or("guest");
    let trace = TraceContext::current().unwrap_or_default();
    let trace = trace.with_baggage("tenant", tenant);
    trace.scope(next.run(request)).await
}

/// Answers with the `traceparent`, so that a client can look its request up.
async fn order(Path(number): Path<u64>) -> (StatusCode, String) {
    let sold = async { Stock::of("tea").sell(number).await };
    let sold = sold.instrument(info_span!("checkout", number)).await;
    let parent = TraceContext::current().and_then(|trace| trace.parent());
    match (sold, parent) {
        (Ok(true), Some(parent)) => (StatusCode::OK, format!("{parent}\n")),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "try again\n".into()),
    }
}
