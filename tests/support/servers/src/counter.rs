//! `Counter`: a movable entity for the tests of handovers.

use std::time::Duration;

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
pub struct Counter(u64);

#[noex::server(entity, movable, protocol = "counter", vis = pub)]
impl Counter {
    fn init(_key: u32) -> Self {
        Self(0)
    }

    #[cast]
    pub async fn add(&mut self, amount: u64, time: Duration) {
        tokio::time::sleep(time).await;
        self.0 += amount;
    }

    #[cast]
    pub fn fail(&self) {
        panic!("this counter was asked to fail");
    }

    #[call]
    pub fn count(&self) -> u64 {
        self.0
    }
}
