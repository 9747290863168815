//! A durable entity for each key, with the defaults of noex unless the variant is `patches`.
//! Its reply waits for the commit.

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use noex::prelude::*;
use noex::store::Store;
use tokio::task::JoinSet;

use crate::{ADD, Failure, SUM, option, padding, unavailable};

const CONCURRENT_READS: u64 = 64;

pub(crate) async fn routes() -> Router {
    let node = Node::current().expect("`noex::main` starts it");
    let store = node.open_store(&option("--database")).await;
    let store = store.expect("the store opens");
    if option("--variant") == "patches" {
        let turned_on = noex_store::set_patches(&option("--database"), true).await;
        turned_on.expect("this user owns the tables");
    }
    Counter::host(padding()).await.expect("the host starts");
    let sum = get(sum).with_state(store);
    Router::new().route(ADD, post(add)).route(SUM, sum)
}

#[derive(Serialize, Deserialize)]
struct Counter {
    count: u64,
    padding: String,
}

#[noex::server(entity, durable, protocol = "counter")]
impl Counter {
    fn init(_key: u64, padding: String) -> Self {
        Self { count: 0, padding }
    }

    #[call]
    fn add(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

async fn add(Path(key): Path<u64>) -> Result<String, Failure> {
    let count = Counter::of(key).add().await.map_err(unavailable)?;
    Ok(count.to_string())
}

/// Reads the store instead of the entities, so only stored counts are included.
async fn sum(State(store): State<Store>, Path(keys): Path<u64>) -> Result<String, Failure> {
    let mut readers = JoinSet::new();
    for first in 0..CONCURRENT_READS {
        let keys = (first..keys).step_by(CONCURRENT_READS as usize);
        readers.spawn(stored_sum(store.clone(), keys));
    }
    let sum: Result<u64, Failure> = readers.join_all().await.into_iter().sum();
    Ok(sum?.to_string())
}

async fn stored_sum(store: Store, keys: impl Iterator<Item = u64>) -> Result<u64, Failure> {
    let mut sum = 0;
    for key in keys {
        let counter = store.read::<Counter>(key).await.map_err(unavailable)?;
        sum += counter.map_or(0, |counter| counter.count);
    }
    Ok(sum)
}
