//! The recipe for an entity that listens to a group.

use std::cell::Cell;

use noex::prelude::*;
use noex::registry::Missed;
use noex::store::Store;
use noex::testing::cluster;
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Price {
    version: u64,
}

thread_local! {
    /// All nodes of a test run on one thread.
    static PRICE: Cell<Price> = Cell::default();
}

async fn load_price() -> Price {
    sleep(millis(10)).await;
    PRICE.get()
}

#[derive(Default, Serialize, Deserialize)]
struct Board(Price);

#[noex::server(entity, durable, protocol = "board")]
impl Board {
    fn init(_key: u32) -> Self {
        Self::default()
    }

    #[continue_]
    async fn follow(&mut self, cx: &mut Context<Self>) -> Result<(), ExitReason> {
        cx.set_idle_timeout(None); // it must listen through quiet times too
        let prices = Group("prices").listen::<Price>().await;
        cx.attach(prices.map_err(ExitReason::error)?);
        // Load after `listen`, so that no change falls between the two.
        self.apply(load_price().await);
        Ok(())
    }

    #[info]
    async fn changed(&mut self, item: Result<Price, Missed>) {
        match item {
            Ok(price) => self.apply(price),
            Err(Missed) => self.apply(load_price().await),
        }
    }
}

impl Board {
    const fn apply(&mut self, price: Price) {
        if price.version > self.0.version {
            self.0 = price;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_loads_after_it_listens_has_the_latest_value_after_a_move() {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    net.run_on("a", Board::host(())).await.unwrap();
    net.run_on("a", Board::of(0).locate()).await.unwrap();
    net.run_on("b", Board::host(())).await.unwrap();
    let stored_version = async || {
        sleep(secs(2)).await;
        let board = Store::current().unwrap().read::<Board>(0_u32).await;
        board.unwrap().unwrap().0.version
    };

    // No listener gets this change.
    PRICE.set(Price { version: 1 });
    net.stop("a").await;
    assert_eq!(net.run_on("b", stored_version()).await, 1);

    let publish = async { Group("prices").publish(&Price { version: 2 }) };
    net.run_on("b", publish).await;
    assert_eq!(net.run_on("b", stored_version()).await, 2);
}
