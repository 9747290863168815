//! The servers that are called on their own node.

use std::time::Instant;

use harness::latency::{Casts, Entities, PATIENCE, Server, Timers, count_timer};
use noex::prelude::*;

pub struct Idle;

#[noex::server(local)]
impl Idle {
    fn init() -> Self {
        Self
    }

    #[call]
    fn ping(&self) {}

    #[cast]
    fn note(&self) {}

    #[call]
    fn set_timers(&self, count: u64, due: Instant, cx: &mut Context<Self>) {
        for _ in 0..count {
            let delay = due.saturating_duration_since(Instant::now());
            cx.cast_after(delay, IdleCast::Fire);
        }
    }

    #[cast]
    fn fire(&self) {
        count_timer();
    }
}

#[derive(Serialize, Deserialize)]
pub struct Cart {
    items: u64,
}

#[noex::server(entity, movable, protocol = "bench.Cart")]
impl Cart {
    fn init(_key: u64) -> Self {
        Self { items: 0 }
    }

    #[call]
    fn add(&mut self) {
        self.items += 1;
    }
}

impl Cart {
    pub async fn start_host() {
        Self::host(()).await.expect("the host starts");
    }
}

#[derive(Clone)]
pub struct Peer(ServerRef<Idle>);

impl Server for Peer {
    async fn start() -> Self {
        Self(Idle::start(()).await.expect("the server starts"))
    }

    async fn call(&self) {
        let call = self.0.ping().timeout(PATIENCE);
        call.await.expect("the server replies");
    }
}

impl Casts for Peer {
    async fn cast_wait(&self) {
        let cast = noex::cast_wait(&self.0).note();
        cast.await.expect("the server runs");
    }
}

impl Timers for Peer {
    async fn set_timers(&self, count: u64, due: Instant) {
        let call = self.0.set_timers(count, due);
        call.await.expect("the server replies");
    }
}

impl Entities for Peer {
    async fn call_entity(key: u64) {
        let reply = Cart::of(key).add().timeout(PATIENCE).await;
        reply.expect("the entity replies");
    }
}
