//! Compares a log of a million entries with logs of ten.

use noex::prelude::*;
use noex::store::Store;
use noex_core::codec::encode_value;
use noex_durable::backend::auxiliary::AuxiliaryRows;

use crate::memory;
use crate::rounds::{header, line, medians, scaled, time};
use crate::scratch_store::{ScratchStore, commit};

const ENTRY_SIZE: usize = 100;
const SHORT: u64 = 10;
const BATCH: u64 = 8_192;

/// The key of the long log. The keys from 1 have short ones.
const LONG: u64 = 0;

/// A short log is used for this many rounds, because each round makes it longer.
const ROUNDS_PER_LOG: u64 = 10;
const SHORT_LOGS: u64 = 30;

#[derive(Serialize, Deserialize)]
pub(crate) struct Journal(u64);

#[noex::server(entity, durable, protocol = "journal", log = String, vis = pub(crate))]
impl Journal {
    fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn write(&mut self, cx: &mut Context<Self>) -> u64 {
        self.0 += 1;
        cx.append("x".repeat(ENTRY_SIZE))
    }

    #[call]
    fn count(&self) -> u64 {
        self.0
    }
}

pub(crate) async fn measure(scratch: &ScratchStore) {
    let length = scaled(1_000_000, 10_000);
    fill(scratch, length).await;
    let memory = [LONG, SHORT_LOGS + 1].map(|key| memory::of(scratch, &key.to_string()));
    let (node, store, _) = scratch.start_node().await;
    Journal::host(()).await.unwrap();
    let mut round = 0;
    let times = medians((SHORT_LOGS * ROUNDS_PER_LOG) as usize, async || {
        let mut keys = [LONG, 1 + round / ROUNDS_PER_LOG];
        round += 1;
        // The one that goes first finds the threads asleep.
        keys.rotate_left(round as usize % 2);
        let mut times = [steps(&store, keys[0]).await, steps(&store, keys[1]).await];
        times.rotate_left(round as usize % 2);
        std::array::from_fn::<_, 6, _>(|index| times[index % 2][index / 2])
    })
    .await;
    assert!(Journal::of(LONG).write().await.unwrap() > length);
    let title = format!("{}: a log of {length} entries", scratch.name());
    header(&title, ["this", "ten"]);
    for (step, pair) in ["start", "append", "read the last page"]
        .iter()
        .zip(times.as_chunks().0)
    {
        line(&format!("µs to {step}"), *pair, "≤ 1.2");
    }
    line("KiB of a node that has done all three", memory, "≤ 1.2");
    node.stop().await;
}

pub(crate) async fn use_log(store: &Store, key: u64) {
    Journal::host(()).await.unwrap();
    steps(store, key).await;
    Journal::of(key).count().await.unwrap();
}

/// Returns the times to start an entity, to append, and to read the last page.
async fn steps(store: &Store, key: u64) -> [f64; 3] {
    let journal = Journal::of(key);
    let log = store.log::<Journal>(key);
    let last_page = async {
        let page = log.before(u64::MAX, SHORT as usize).await.unwrap();
        assert_eq!(page.len(), SHORT as usize);
    };
    let times = [
        time(async { journal.count().await.unwrap() }).await,
        time(async { journal.write().await.unwrap() }).await,
        time(last_page).await,
    ];
    journal.stop().await.unwrap();
    times
}

async fn fill(scratch: &ScratchStore, length: u64) {
    let kind = "journal".into();
    let entry = encode_value(&"x".repeat(ENTRY_SIZE)).unwrap();
    let commit = |key, version, first, last| {
        let rows = AuxiliaryRows {
            entries: (first..=last)
                .map(|number| (number, entry.clone()))
                .collect(),
            ..AuxiliaryRows::default()
        };
        commit(&kind, key, version, rows)
    };
    let long = (0..length.div_ceil(BATCH)).map(|index| {
        let last = length.min((index + 1) * BATCH);
        vec![commit(LONG, index + 1, index * BATCH + 1, last)]
    });
    let short = (1..=SHORT_LOGS + 1).map(|key| commit(key, 1, 1, SHORT));
    scratch.fill(long.chain([short.collect()])).await;
}
