//! Sends one message to each of many entities, by the recipe of the guide.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex::store::Store;
use noex_core::codec::decode_value;
use noex_durable::backend::Key;
use tokio::time::sleep;

use crate::scratch_store::ScratchStore;

const BATCH: usize = 1_000;
const TIMEOUT: Duration = Duration::from_mins(1);

/// How often a reader has handled the message. Asking the store would slow the broadcast down.
static HANDLED: AtomicU64 = AtomicU64::new(0);

#[derive(Serialize, Deserialize)]
struct Newsletter;

#[noex::server(entity, durable, protocol = "newsletter", log = u64)]
impl Newsletter {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn subscribe(&self, readers: Vec<u64>, cx: &mut Context<Self>) {
        for reader in readers {
            cx.append(reader);
        }
    }

    #[call]
    fn publish(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(0)).send_after(0);
    }

    #[cast]
    async fn send_after(&self, cursor: u64, cx: &mut Context<Self>) {
        let batch = cx.log().after(cursor, BATCH).await.unwrap();
        for (_, reader) in &batch {
            cx.deliver(Reader::of(*reader)).receive();
        }
        if let Some((last, _)) = batch.last() {
            cx.deliver(Self::of(0)).send_after(*last);
        }
    }
}

/// Counts its messages.
#[derive(Serialize, Deserialize)]
struct Reader(u64);

#[noex::server(entity, durable, protocol = "reader", idle_timeout = Duration::from_secs(1))]
impl Reader {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[cast]
    fn receive(&mut self) {
        self.0 += 1;
        HANDLED.fetch_add(1, Ordering::Relaxed);
    }
}

pub(crate) async fn measure(scratch: &ScratchStore, count: u64) {
    let (node, store, _spy) = scratch.start_node().await;
    Newsletter::host(()).await.unwrap();
    Reader::host(()).await.unwrap();
    let newsletter = Newsletter::of(0);
    for readers in Vec::from_iter(0..count).chunks(BATCH) {
        let subscribe = newsletter.subscribe(readers.into());
        subscribe.timeout(TIMEOUT).await.unwrap();
    }

    HANDLED.store(0, Ordering::Relaxed);
    let began = Instant::now();
    newsletter.publish().once().await.unwrap();
    while HANDLED.load(Ordering::Relaxed) < count || !store.backlog().await.unwrap().is_empty() {
        sleep(Duration::from_millis(20)).await;
    }
    let seconds = began.elapsed().as_secs_f64();

    assert_eq!(count_readers(&store).await, count);
    let name = scratch.name();
    let rate = count as f64 / seconds;
    println!(
        "\n{name}: {count} entities got a message once, in {seconds:.1} s ({rate:.0} a second)"
    );
    node.stop().await;
}

/// Returns the number of stored readers, and checks that each has got one message.
async fn count_readers(store: &Store) -> u64 {
    let mut count = 0;
    let mut after = None;
    loop {
        let page = store.states("reader", after).await.unwrap();
        if page.is_empty() {
            return count;
        }
        after = page.last().cloned();
        let keys = Vec::from_iter(page.into_iter().map(|state| Key {
            kind: "reader".into(),
            key: state.key,
        }));
        for stored in store.backend().read(&keys).await.unwrap() {
            let row = stored.unwrap().row;
            let reader: Reader = decode_value(&row.data.unwrap()).unwrap();
            assert_eq!(reader.0, 1, "{:?}", row.key);
            count += 1;
        }
    }
}
