use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
struct Order;

#[noex::server(entity, durable, protocol = "order")]
impl Order {
    fn init(_number: u64) -> Self {
        Self
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) {
        cx.job().pay(5);
        cx.job().mail();
    }

    #[job(timeout = TIMEOUT)]
    async fn pay(_cents: u64) -> Result<(), Failure> {
        Ok(())
    }

    #[job(timeout = TIMEOUT)]
    async fn mail(_job: &Job<Order>) -> Result<(), Failure> {
        Ok(())
    }
}

fn main() {}
