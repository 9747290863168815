//! An entity for each key, with its state in memory.

use axum::Router;
use axum::extract::Path;
use axum::routing::{get, post};
use noex::prelude::*;

use crate::{ADD, Failure, SUM, padding, unavailable};

pub(crate) async fn routes() -> Router {
    Counter::host(padding()).await.expect("the host starts");
    Router::new().route(ADD, post(add)).route(SUM, get(sum))
}

struct Counter {
    count: u64,
    _padding: String,
}

#[noex::server(entity)]
impl Counter {
    fn init(_key: u64, padding: String) -> Self {
        Self {
            count: 0,
            _padding: padding,
        }
    }

    #[call]
    fn add(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    #[call]
    fn count(&self) -> u64 {
        self.count
    }
}

async fn add(Path(key): Path<u64>) -> Result<String, Failure> {
    let count = Counter::of(key).add().await.map_err(unavailable)?;
    Ok(count.to_string())
}

async fn sum(Path(keys): Path<u64>) -> Result<String, Failure> {
    let mut sum = 0;
    for key in 0..keys {
        sum += Counter::of(key).count().await.map_err(unavailable)?;
    }
    Ok(sum.to_string())
}
