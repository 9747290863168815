//! `Counter`: a durable entity for the tests of handovers and of a slow store.

use std::time::Duration;

use noex::prelude::*;
use tokio::time::sleep;

#[derive(Serialize, Deserialize)]
pub struct Counter(u64);

#[noex::server(entity, durable, protocol = "counter", vis = pub)]
impl Counter {
    async fn init(_key: u32, time: Duration) -> Self {
        sleep(time).await;
        Self(0)
    }

    #[cast]
    pub async fn add(&mut self, amount: u64, time: Duration) {
        sleep(time).await;
        self.0 += amount;
    }

    #[call]
    pub const fn increment(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }

    #[call]
    pub fn count(&self) -> u64 {
        self.0
    }
}
