//! The next version of `examples/service.rs`, for the test of an upgrade. It has one more counter,
//! a new message before the existing one, and a new field in the reply.

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::{get_service, post};
use noex::prelude::*;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

const COUNTERS: u32 = 13;

struct Counter {
    node: NodeId,
    count: u64,
}

#[derive(Serialize, Deserialize)]
struct Counted {
    #[serde(default)]
    is_first: bool,
    node: NodeId,
    count: u64,
}

#[noex::server(protocol = "counter")]
impl Counter {
    fn init(node: NodeId) -> Self {
        Self { node, count: 0 }
    }

    #[call]
    fn reset(&mut self) {
        self.count = 0;
    }

    #[call]
    fn add(&mut self) -> Counted {
        self.count += 1;
        Counted {
            is_first: self.count == 1,
            node: self.node.clone(),
            count: self.count,
        }
    }
}

fn name(number: u32) -> Global<String> {
    Global(format!("counters/{number}"))
}

async fn add(Path(number): Path<u32>) -> (StatusCode, String) {
    if number >= COUNTERS {
        return (StatusCode::NOT_FOUND, "no such counter\n".to_owned());
    }
    match Counter::at(name(number)).add().await {
        Ok(Counted { node, count, .. }) => (StatusCode::OK, format!("{count} on {node}\n")),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")),
    }
}

#[noex::main]
pub(crate) async fn main() -> Result<(), Box<dyn std::error::Error>> {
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
    for number in 0..COUNTERS {
        name(number).wait_for_holder().await?;
    }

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
