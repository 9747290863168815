//! Like `checkout`, with orders that belong to tenants. `TEST_METERED` is the address of the
//! payment provider.

use std::env::var;
use std::error::Error;
use std::net::SocketAddr;

use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use test_stores::purchase::{REQUESTS_MAX, TENANT_REQUESTS_MAX, tenant_of};
use tokio::task::JoinSet;

use crate::checkout::{TIMEOUT, charge, read_numbers};

/// Its number, and the results of its jobs.
#[derive(Serialize, Deserialize)]
struct Bill(u64, Vec<Result<bool, JobError>>);

#[noex::server(entity, durable, protocol = "metered")]
impl Bill {
    const fn init(number: u64, _provider: SocketAddr) -> Self {
        Self(number, Vec::new())
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) {
        cx.job().collect(tenant_of(self.0));
    }

    #[job(
        then = finished,
        timeout = TIMEOUT,
        limit = REQUESTS_MAX,
        rate = "100/s",
        per(_tenant, limit = TENANT_REQUESTS_MAX, rate = "40/s")
    )]
    async fn collect(_tenant: u64, job: Job<Self>) -> Result<bool, Failure> {
        job.step("charge", |id| charge(job.shared(), id, *job.key()))
            .await
    }

    #[cast]
    fn finished(&mut self, _job: JobId, result: Result<bool, JobError>) {
        self.1.push(result);
        println!("{}", self.0);
    }
}

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let mut numbers = read_numbers();
    Bill::host(var("TEST_METERED")?.parse()?).await?;
    println!("ready");

    let place = async |number: u64| Bill::of(number).place().id("place").timeout(TIMEOUT).await;
    let mut calls = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            () = shutdown_signal() => return Ok(()),
            Some(ended) = calls.join_next() => ended??,
            Some(number) = numbers.recv() => drop(calls.spawn(place(number))),
        }
    }
}
