use std::time::Duration;

use noex::job::{Failure, Job};
use noex::prelude::*;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
struct Mailer;

#[noex::server(entity, durable, protocol = "mailer")]
impl Mailer {
    fn init(_key: u64) -> Self {
        Self
    }

    #[job(timeout = TIMEOUT, rate = "100/day")]
    async fn mail(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }
}

fn main() {}
