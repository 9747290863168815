//! An entity with jobs. The test program only has it for `NOEX_CHECK_STORE`.

use std::future::pending;
use std::time::Duration;

use noex::job::{Failure, Job, JobId};
use noex::prelude::*;

const HOUR: Duration = Duration::from_hours(1);

#[derive(Serialize, Deserialize)]
pub struct Courier(u64);

#[noex::server(entity, durable, protocol = "courier")]
impl Courier {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn order(&mut self, address: String, cx: &mut Context<Self>) -> JobId {
        self.0 += 1;
        cx.job().ship(address)
    }

    /// After its step, it fails for an address with markup, and otherwise goes on running.
    #[job(timeout = HOUR, limit = 1)]
    async fn ship(address: String, job: Job<Self>) -> Result<(), Failure> {
        let label = async |_id| Ok::<_, Failure>(format!("to {address}"));
        job.step("label", label).await?;
        if address.contains('<') {
            return Err(Failure::after(HOUR, format!("no way to {address}")));
        }
        pending().await
    }
}
