//! The variants of noex in which each call or cast is a request with a trace and baggage.
//!
//! `traced` has a subscriber that only keeps the spans. `exported` connects OpenTelemetry as
//! `examples/traces` does, and samples every request. Its spans are recorded, and sent nowhere.

use harness::{Local, Remote};
use noex::observe::TraceContext;
use opentelemetry_sdk::trace::SdkTracerProvider;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::UnboundedSender;
use tracing_subscriber::prelude::*;

#[path = "../../../examples/traces/telemetry.rs"]
mod telemetry;

/// The peer `P`, with a trace around each call and cast.
#[derive(Clone)]
pub struct Traced<P, const IS_EXPORTED: bool>(P);

impl<P, const IS_EXPORTED: bool> Traced<P, IS_EXPORTED> {
    const VARIANT: &str = if IS_EXPORTED {
        "noex:exported"
    } else {
        "noex:traced"
    };

    fn set_subscriber() {
        let provider = SdkTracerProvider::builder().build();
        let layer = IS_EXPORTED.then(|| telemetry::connect(&provider));
        match layer {
            Some(layer) => tracing_subscriber::registry().with(layer).init(),
            None => tracing_subscriber::registry().init(),
        }
    }
}

async fn in_trace<T>(work: impl Future<Output = T>) -> T {
    let trace = TraceContext::new().with_baggage("tenant", "acme");
    trace.scope(work).await
}

impl<P: Local, const IS_EXPORTED: bool> Local for Traced<P, IS_EXPORTED> {
    const NAME: &'static str = Self::VARIANT;
    type Counter = P::Counter;
    type Ring = P::Ring;

    async fn spawn() -> P::Counter {
        P::spawn().await
    }

    async fn call(counter: &P::Counter, add: u64) -> u64 {
        in_trace(P::call(counter, add)).await
    }

    async fn cast(counter: &P::Counter, add: u64) {
        in_trace(P::cast(counter, add)).await;
    }

    async fn stop(counter: P::Counter) {
        P::stop(counter).await;
    }

    async fn ring(size: usize, done: UnboundedSender<()>) -> P::Ring {
        P::ring(size, done).await
    }

    async fn kick(ring: &P::Ring, hops: u64) {
        P::kick(ring, hops).await;
    }

    fn block_on<F: Future<Output = ()> + Send + 'static>(runtime: &str, work: F) {
        Self::set_subscriber();
        P::block_on(runtime, work);
    }
}

impl<P: Remote, const IS_EXPORTED: bool> Remote for Traced<P, IS_EXPORTED> {
    const NAME: &'static str = Self::VARIANT;

    async fn serve(port: u16) {
        P::serve(port).await;
    }

    async fn connect(port: u16) -> Self {
        Self(P::connect(port).await)
    }

    async fn call(&self, value: u64) -> u64 {
        in_trace(self.0.call(value)).await
    }

    async fn cast(&self, payload: Vec<u8>) {
        in_trace(self.0.cast(payload)).await;
    }

    async fn take_received(&self) -> u64 {
        self.0.take_received().await
    }

    async fn down(&self) {
        self.0.down().await;
    }

    fn runtime(name: &str) -> Runtime {
        Self::set_subscriber();
        P::runtime(name)
    }
}
