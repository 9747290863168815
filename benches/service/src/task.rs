//! No framework: a tokio task with a channel for each key, and a one-shot channel for each reply.

use std::collections::HashMap;
use std::sync::{Arc, RwLock};

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use tokio::sync::{mpsc, oneshot};

use crate::{ADD, Failure, SUM, padding, unavailable};

/// Takes a number to add, and where to send the new count. The channel is unbounded like that of
/// the local floor, but each of wrk's connections has at most one request in it.
type Counter = mpsc::UnboundedSender<(u64, oneshot::Sender<u64>)>;

struct Counters {
    by_key: RwLock<HashMap<u64, Counter>>,
    padding: String,
}

impl Counters {
    async fn add(&self, key: u64, number: u64) -> Result<u64, Failure> {
        let (reply, count) = oneshot::channel();
        self.of(key).send((number, reply)).map_err(unavailable)?;
        count.await.map_err(unavailable)
    }

    fn of(&self, key: u64) -> Counter {
        if let Some(counter) = self.by_key.read().expect("nothing panics").get(&key) {
            return counter.clone();
        }
        let mut by_key = self.by_key.write().expect("nothing panics");
        let start = || start(self.padding.clone());
        by_key.entry(key).or_insert_with(start).clone()
    }
}

pub(crate) fn routes() -> Router {
    let counters = Counters {
        by_key: RwLock::default(),
        padding: padding(),
    };
    let routes = Router::new().route(ADD, post(add)).route(SUM, get(sum));
    routes.with_state(Arc::new(counters))
}

fn start(padding: String) -> Counter {
    let (counter, mut requests): (Counter, _) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut count = 0;
        let _padding = padding;
        while let Some((number, reply)) = requests.recv().await {
            count += number;
            let _client_has_left = reply.send(count);
        }
    });
    counter
}

async fn add(State(all): State<Arc<Counters>>, Path(key): Path<u64>) -> Result<String, Failure> {
    Ok(all.add(key, 1).await?.to_string())
}

async fn sum(State(all): State<Arc<Counters>>, Path(keys): Path<u64>) -> Result<String, Failure> {
    let mut sum = 0;
    for key in 0..keys {
        sum += all.add(key, 0).await?;
    }
    Ok(sum.to_string())
}
