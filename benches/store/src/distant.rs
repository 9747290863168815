//! Counts round trips to a distant PostgreSQL server.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::store::Store;
use noex_core::task::within;
use noex_testkit::{PgBouncer, Proxy, postgres_url};
use tokio::time::sleep;

use crate::rounds::{header, line, medians, micros, scaled, time};
use crate::scratch_store::ScratchStore;
use crate::speed::{Durable, DurableClient};

const ROUND_TRIP: Duration = Duration::from_millis(20);

/// The number of concurrent calls to one key.
const BURST: usize = 150;

#[derive(Serialize, Deserialize)]
struct Recorded(u64);

#[noex::server(entity, durable, protocol = "recorded", log = u64)]
impl Recorded {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn add(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        cx.append(self.0);
    }

    #[view]
    const fn view(&self) -> u64 {
        self.0
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let ScratchStore::Postgres(server) = scratch else {
        return;
    };
    let pooler = PgBouncer::start(server, 4).await;
    let keys = 0..scaled(10, 3);
    for (name, port) in [("PostgreSQL", server.port), ("PgBouncer", pooler.port)] {
        // Another node is the last one that has had the slots.
        let (node, _) = start_node(server.port).await;
        within(node.local(), first_calls(keys.clone())).await;
        node.stop().await;

        let proxy = Proxy::with_delay(port, ROUND_TRIP).await;
        let (node, store) = start_node(proxy.port).await;
        within(node.local(), sleeping(name, &store, keys.clone())).await;
        within(node.local(), bursts(name)).await;
        node.stop().await;
    }
}

async fn start_node(port: u16) -> (Node, Store) {
    let node = Node::start_local().await;
    let store = node.open_store(&postgres_url(port)).await.unwrap();
    within(node.local(), Durable::host(()).into_future())
        .await
        .unwrap();
    within(node.local(), Recorded::host(()).into_future())
        .await
        .unwrap();
    (node, store)
}

async fn sleeping(name: &str, store: &Store, keys: Range<u64>) {
    let title = format!("{name}: round trips for a change of a sleeping entity");
    println!("\n{title:<56}{:>10}{:>20}", "plain", "log, view and id");
    let print = |slot: &str, [plain, recorded]: [f64; 2]| {
        println!("{slot:<56}{plain:>10.1}{recorded:>20.1}");
    };
    let of_other = first_calls(keys.clone()).await;
    print("if another node has last had its slot", of_other);
    let released = first_calls(keys.clone()).await;
    print("if this node has last had its slot", released);
    let mut slots = Vec::<Arc<str>>::new();
    for protocol in ["durable", "recorded"] {
        slots.extend((0..1_024).map(|slot| format!("entity:{protocol}/{slot}").into()));
    }
    let claims = join_all(slots.iter().map(|slot| store.claim(slot))).await;
    print("if its slot is in use (goal: 2)", first_calls(keys).await);
    drop(claims);
}

/// Calls the entities, and stops them again. Returns the round trips of the fastest call of each type,
/// because all else that takes time only adds to them.
async fn first_calls(keys: Range<u64>) -> [f64; 2] {
    let mut plain = f64::INFINITY;
    let mut recorded = f64::INFINITY;
    for key in keys {
        let entity = Durable::of(key);
        plain = plain.min(time(async { entity.add().await.unwrap() }).await);
        entity.stop().await.unwrap();
        wait_for_release().await;

        let entity = Recorded::of(key);
        let id = rand::random::<u64>();
        recorded = recorded.min(time(async { entity.add().id(&id).await.unwrap() }).await);
        entity.stop().await.unwrap();
        wait_for_release().await;
    }
    [plain, recorded].map(|fastest| fastest / micros(ROUND_TRIP))
}

/// The next commit would otherwise wait for the write that releases a claim.
async fn wait_for_release() {
    sleep(3 * ROUND_TRIP).await;
}

async fn bursts(name: &str) {
    let entity = Durable::of(0);
    let with_id = || async { entity.add().id(&rand::random::<u64>()).await.unwrap() };
    let once = || async { entity.add().once().await.unwrap() };
    with_id().await;
    let times = medians(5, async || {
        [
            time(join_all((0..BURST).map(|_| with_id()))).await / 1e3,
            time(join_all((0..BURST).map(|_| once()))).await / 1e3,
        ]
    })
    .await;
    header(&format!("{name}: milliseconds"), [".id(…)", ".once()"]);
    let work = format!("{BURST} concurrent calls to one key");
    line(&work, times, "≤ 3");
}
