//! A web service that tests observe. Requests to `/NODE/ACTION` make a server on that node work, or
//! get it into trouble. With `TEST_CUSTOMERS`, it runs the shop in `observed_shop.rs` instead.

#![expect(clippy::disallowed_methods, reason = "the server blocks on request")]

use std::error::Error;
use std::future::pending;
use std::num::NonZeroUsize;
use std::time::Duration;

use axum::extract::Path;
use axum::middleware::from_fn;
use axum::routing::get;
use noex::observe::{TraceParent, trace_request};
use noex::prelude::*;
use tokio::io::{copy, sink, stdin};
use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::{observed_overload, observed_shop};

const CAPACITY: NonZeroUsize = NonZeroUsize::new(1_000).unwrap();

struct Till;

#[noex::server]
impl Till {
    fn init() -> Self {
        Self
    }

    #[call]
    fn sell(&self) -> Option<String> {
        tracing::info!("sold");
        TraceParent::current().map(|trace| trace.to_string())
    }

    #[cast]
    async fn hang(&mut self) {
        pending::<()>().await;
    }

    #[cast]
    fn block(&self) {
        std::thread::sleep(Duration::from_mins(1));
    }

    #[cast]
    async fn work(&mut self) {
        sleep(Duration::from_millis(100)).await;
    }

    #[cast]
    fn fail(&self) {
        panic!("the till is \"broken\"\non two lines");
    }
}

async fn act(Path((node, action)): Path<(String, String)>) -> String {
    let till = Global(format!("till-{node}"));
    match action.as_str() {
        "sell" => format!("{:?}", till.sell().await),
        "hurry" => format!("{:?}", till.sell().timeout(Duration::from_millis(50)).await),
        "hang" => format!("{:?}", till.hang()),
        "block" => format!("{:?}", till.block()),
        "fail" => format!("{:?}", till.fail()),
        "flood" => format!("{:?}", noex::spawn(flood(till))),
        "host-stalls" => format!("{:?}", observed_overload::host().await),
        "rush-one" => format!("{:?}", noex::spawn(observed_overload::rush(0..1, 6))),
        "rush-many" => format!("{:?}", noex::spawn(observed_overload::rush(1..5, 2))),
        "lack" => format!("{:?}", observed_overload::report_shortages()),
        _ => format!("{:?}", observed_shop::act(&node, &action).await),
    }
}

/// Sends 20 times as much work as the server can do.
async fn flood(till: Global<String>) {
    loop {
        (0..20).for_each(|_| drop(till.work()));
        sleep(Duration::from_millis(100)).await;
    }
}

async fn start_tills(node: &Node) -> Result<(), Box<dyn Error>> {
    let name = Global(format!("till-{}", node.id().name()));
    let till = move || {
        Till::start(())
            .mailbox_capacity(CAPACITY)
            .name(name.clone())
    };
    Supervisor::builder()
        .child(ChildSpec::new("till", till))
        .start()
        .await?;
    let spare = ChildSpec::new("spare", || Till::start(()));
    DistributedSupervisor::builder("spares")
        .child(spare)
        .start()
        .await?;
    Ok(())
}

#[noex::main(worker_threads = 1)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let node = Node::current().ok_or("a main has a node")?;
    match std::env::var("TEST_CUSTOMERS") {
        Ok(customers) => observed_shop::start(node.id().name(), customers.parse()?).await?,
        Err(_not_set) => start_tills(&node).await?,
    }
    std::thread::spawn(|| tracing::info!("a thread of the program"));

    let routes = node
        .observer()
        .await
        .router()
        .route("/{node}/{action}", get(act));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    // A program that has polled this gets time after a signal, so tests can see it stopping.
    futures_util::FutureExt::now_or_never(shutdown_signal());
    println!("ready {}\n{}", node.id(), listener.local_addr()?.port());
    noex::spawn(axum::serve(listener, routes.layer(from_fn(trace_request))).into_future());
    copy(&mut stdin(), &mut sink()).await?;
    Ok(())
}
