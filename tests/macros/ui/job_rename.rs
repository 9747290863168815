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

    #[job(timeout = TIMEOUT)]
    #[serde(rename = "SendMail")]
    async fn notify(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[job(timeout = TIMEOUT)]
    async fn send_mail(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[job(timeout = TIMEOUT)]
    #[serde(rename = "nag")]
    async fn remind(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[job(timeout = TIMEOUT)]
    #[serde(rename = "nag")]
    async fn warn(_job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }
}

fn main() {}
