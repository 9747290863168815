//! kameo between two processes, over libp2p: TCP, Noise encryption and yamux. The client dials the
//! server instead of using mDNS, and finds the counter in the registry. The mailbox is unbounded,
//! and the limits for streams and requests are raised.
//!
//! Each message opens a stream, and `tell().send()` loses messages if too many streams are open.
//! Therefore a cast is `tell().send_ack()`, with many of them in flight and in no fixed order.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use harness::{Remote, ready, remote_main};
use kameo::error::Infallible;
use kameo::prelude::*;
use libp2p::futures::StreamExt;
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, Swarm, SwarmBuilder, noise, tcp, yamux};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, Semaphore};

/// The default of 100 is not enough for 256 callers.
const STREAMS_MAX: usize = 1_000;
const REQUEST_SIZE_MAX: u64 = 64 << 20;
/// All large casts share the connection, so each one can take as long as the whole figure.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Smaller windows are slower, and larger ones are not faster.
const WINDOW_SIZE: u32 = 128;

/// Limits the casts that are not acknowledged yet.
static WINDOW: Semaphore = Semaphore::const_new(WINDOW_SIZE as usize);

#[derive(Default, Actor, RemoteActor)]
struct Counter {
    sum: u64,
    received: u64,
}

#[derive(Serialize, Deserialize)]
struct Add(u64);

#[remote_message]
impl Message<Add> for Counter {
    type Reply = u64;

    async fn handle(&mut self, Add(value): Add, _: &mut Context<Self, u64>) -> u64 {
        self.sum += value;
        self.sum
    }
}

#[derive(Serialize, Deserialize)]
struct TakeReceived;

#[remote_message]
impl Message<TakeReceived> for Counter {
    type Reply = u64;

    async fn handle(&mut self, _: TakeReceived, _: &mut Context<Self, u64>) -> u64 {
        std::mem::take(&mut self.received)
    }
}

#[derive(Serialize, Deserialize)]
struct Data(#[serde(with = "serde_bytes")] Vec<u8>);

#[remote_message]
impl Message<Data> for Counter {
    type Reply = ();

    async fn handle(&mut self, Data(payload): Data, _: &mut Context<Self, ()>) {
        self.received += payload.len() as u64;
    }
}

/// Reports that a linked actor is down, because kameo has no monitors.
#[derive(RemoteActor)]
struct Watcher {
    down: Arc<Notify>,
}

impl Actor for Watcher {
    type Args = Arc<Notify>;
    type Error = Infallible;

    async fn on_start(down: Arc<Notify>, _: ActorRef<Self>) -> Result<Self, Infallible> {
        Ok(Self { down })
    }

    async fn on_link_died(
        &mut self,
        _: WeakActorRef<Self>,
        _: ActorId,
        _: ActorStopReason,
    ) -> Result<ControlFlow<ActorStopReason>, Infallible> {
        self.down.notify_one();
        Ok(ControlFlow::Continue(()))
    }
}

#[derive(Clone)]
struct Client {
    counter: RemoteActorRef<Counter>,
}

impl Remote for Client {
    const NAME: &'static str = "kameo";

    async fn serve(port: u16) {
        let mut swarm = new_swarm();
        swarm.listen_on(address(port)).expect("the port is free");
        while !matches!(swarm.next().await, Some(SwarmEvent::NewListenAddr { .. })) {}
        tokio::spawn(swarm.for_each(|_| async {}));
        let counter = Counter::spawn_with_mailbox(Counter::default(), mailbox::unbounded());
        counter.register("counter").await.expect("the name is free");
        ready();
        std::future::pending().await
    }

    async fn connect(port: u16) -> Self {
        let mut swarm = new_swarm();
        swarm.dial(address(port)).expect("the address is valid");
        let server = loop {
            if let Some(SwarmEvent::ConnectionEstablished { peer_id, .. }) = swarm.next().await {
                break peer_id;
            }
        };
        swarm.add_peer_address(server, address(port));
        tokio::spawn(swarm.for_each(|_| async {}));
        loop {
            // A lookup can fail until the registry knows the server.
            if let Ok(Some(counter)) = RemoteActorRef::lookup("counter").await {
                return Self { counter };
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    async fn call(&self, value: u64) -> u64 {
        let reply = self.counter.ask(&Add(value)).await;
        reply.expect("the counter replies")
    }

    async fn cast(&self, payload: Vec<u8>) {
        let permit = WINDOW.acquire().await.expect("the window is never closed");
        let counter = self.counter.clone();
        tokio::spawn(async move {
            let sent = counter.tell(&Data(payload)).send_ack().await;
            sent.expect("the server acknowledges the cast");
            drop(permit);
        });
    }

    async fn take_received(&self) -> u64 {
        // Wait for the casts in flight. Otherwise the harness could count slow ones as lost.
        let _all = WINDOW.acquire_many(WINDOW_SIZE).await;
        let reply = self.counter.ask(&TakeReceived).await;
        reply.expect("the counter replies")
    }

    async fn down(&self) {
        let down = Arc::new(Notify::new());
        let watcher = Watcher::spawn(Arc::clone(&down));
        let linked = watcher.link_remote(&self.counter).await;
        linked.expect("the counter runs");
        down.notified().await;
    }
}

fn new_swarm() -> Swarm<remote::Behaviour> {
    let config = remote::messaging::Config::default()
        .with_max_concurrent_streams(STREAMS_MAX)
        .with_request_timeout(REQUEST_TIMEOUT)
        .with_request_size_maximum(REQUEST_SIZE_MAX);
    let swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(
            tcp::Config::new(),
            noise::Config::new,
            yamux::Config::default,
        )
        .expect("the new key is valid")
        .with_behaviour(|key| remote::Behaviour::new(key.public().to_peer_id(), config))
        .expect("the constructor can't fail")
        .build();
    swarm.behaviour().init_global();
    swarm
}

fn address(port: u16) -> Multiaddr {
    let address = format!("/ip4/127.0.0.1/tcp/{port}");
    address.parse().expect("the address is valid")
}

fn main() {
    remote_main::<Client>();
}
