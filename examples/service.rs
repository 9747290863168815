//! A web service for a cluster. Its counters are spread over the nodes, and each node answers for
//! all of them. `deploy/README.md` shows how to run it in Docker and in Kubernetes. Try
//! `curl -X POST localhost:3000/counters/7`. Ctrl+C ends the service.

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::{get_service, post};
use noex::HttpStatus;
use noex::prelude::*;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

const COUNTERS: u32 = 12;

/// Counts requests. The count is only in memory, so it restarts at 0 when the counter moves.
struct Counter {
    node: NodeId,
    count: u64,
}

/// The reply of a counter. It is a struct, so that a later version can add fields.
#[derive(Serialize, Deserialize)]
struct Counted {
    node: NodeId,
    count: u64,
}

// With a fixed protocol name, a later version can rename or move this type.
#[noex::server(protocol = "counter")]
impl Counter {
    fn init(node: NodeId) -> Self {
        Self { node, count: 0 }
    }

    #[call]
    fn add(&mut self) -> Counted {
        self.count += 1;
        Counted {
            node: self.node.clone(),
            count: self.count,
        }
    }
}

/// Returns the name that the supervisor gives to this child.
fn name(number: u32) -> Global<String> {
    Global(format!("counters/{number}"))
}

async fn add(Path(number): Path<u32>) -> (StatusCode, String) {
    if number >= COUNTERS {
        return (StatusCode::NOT_FOUND, "no such counter\n".to_owned());
    }
    // If the node of the counter is stopping, the call waits until another node has taken over.
    match Counter::at(name(number)).add().await {
        Ok(Counted { node, count }) => (StatusCode::OK, format!("{count} on {node}\n")),
        Err(error) => (status(&error), format!("{error}\n")),
    }
}

/// Status 503 means that the call has not run. After other errors, a retry may count twice.
fn status(error: &CallError) -> StatusCode {
    StatusCode::from_u16(error.http_status()).expect("the status is valid")
}

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::current().ok_or("there is no current node")?;
    let counter = |number: u32| {
        let id = node.id().clone();
        ChildSpec::new(number.to_string(), move || Counter::start(id.clone()))
    };
    DistributedSupervisor::builder("counters")
        .children((0..COUNTERS).map(counter))
        .rebalance()
        .start()
        .await?;
    // In a new cluster, calls fail until the counters run for the first time.
    for number in 0..COUNTERS {
        name(number).wait_for_holder().await?;
    }

    // On this port, `/readyz` only answers once the service does. The other routes of the observer
    // are left out, because clients should not see the metrics.
    let routes = Router::new()
        .route("/counters/{number}", post(add))
        .route("/readyz", get_service(node.observer().await.router()));
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}
