//! One request over three nodes, exported to OpenTelemetry as one trace. Start the nodes in three
//! terminals. Each one prints its spans:
//!
//! ```sh
//! export NOEX_SEEDS=127.0.0.1:4401
//! NOEX_NAME=orders NOEX_PORT=4401 cargo run --example traces
//! NOEX_NAME=stock NOEX_PORT=4402 cargo run --example traces
//! NOEX_NAME=web NOEX_PORT=4403 cargo run --example traces
//! curl -X POST -H 'x-tenant: acme' localhost:3000/orders/7
//! ```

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
use opentelemetry_sdk::trace::SdkTracerProvider;
use tokio::net::TcpListener;
use tracing::level_filters::LevelFilter;
use tracing::{Instrument, info_span};
use tracing_subscriber::prelude::*;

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

/// Logs as usual, and exports spans. To send them to a collector, use the exporter of the crate
/// `opentelemetry-otlp` instead. Dropping the provider exports the last spans.
fn set_up_logging() -> Result<SdkTracerProvider, Box<dyn Error + Send + Sync>> {
    let provider = SdkTracerProvider::builder()
        .with_simple_exporter(opentelemetry_stdout::SpanExporter::default())
        .build();
    tracing_subscriber::registry()
        .with(LevelFilter::INFO)
        .with(noex::logging::layer())
        .with(telemetry::connect(&provider))
        .try_init()?;
    Ok(provider)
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
