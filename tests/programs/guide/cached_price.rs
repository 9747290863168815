// A server that keeps a published price up to date, for the guide.

use std::time::Duration;

use noex::prelude::*;
use noex::registry::Missed;

#[derive(Clone, Serialize, Deserialize)]
struct Price {
    version: u64,
    cents: u32,
}

struct Board(Price);

#[noex::server]
impl Board {
    async fn init(cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.attach(Group("prices").listen::<Price>().await.map_err(ExitReason::error)?);
        Ok(Self(load_price().await))
    }

    #[info]
    async fn changed(&mut self, item: Result<Price, Missed>) {
        let price = match item {
            Ok(price) => price,
            Err(Missed) => {
                tokio::time::sleep(Duration::from_millis(rand::random_range(0..500))).await;
                load_price().await
            }
        };
        if price.version > self.0.version {
            self.0 = price;
        }
    }

    #[call]
    fn cents(&self) -> u32 {
        self.0.cents
    }
}

/// Stands for a call to the entity that publishes the price.
async fn load_price() -> Price {
    Price { version: 1, cents: 100 }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = Node::start_local().await;
    let board = Board::start(()).await?;
    Group("prices").publish(&Price { version: 2, cents: 120 });
    println!("{} cents", board.cents().await?); // 100 at first, and soon 120
    Ok(())
}
