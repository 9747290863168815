//! Like `checkout`, with a job that has a deadline, and in two releases. `TEST_BILLING` is the
//! address of the payment provider. With `TEST_BAD_RELEASE`, the value of a step has one more
//! field.

use std::env::{var, var_os};
use std::error::Error;

use noex::prelude::*;
use tokio::task::JoinSet;

use crate::checkout::read_numbers;

macro_rules! release {
    ($name:ident, { $($field:ident),* }) => {
        mod $name {
            use std::net::SocketAddr;
            use std::time::Duration;

            use noex::job::{Failure, Job, JobError, JobId};
            use noex::prelude::*;

            use crate::checkout::{TIMEOUT, charge};

            #[derive(Default, Serialize, Deserialize)]
            struct Quote {
                $($field: u64),*
            }

            /// The results of its jobs.
            #[derive(Serialize, Deserialize)]
            pub(super) struct Bill(u64, Vec<Result<bool, JobError>>);

            #[noex::server(entity, durable, protocol = "bill")]
            impl Bill {
                const fn init(number: u64, _provider: SocketAddr) -> Self {
                    Self(number, Vec::new())
                }

                #[call]
                fn place(&self, cx: &mut Context<Self>) {
                    cx.job().collect();
                }

                #[job(then = finished, timeout = TIMEOUT, give_up_after = Duration::from_hours(6), limit = 50)]
                async fn collect(job: Job<Self>) -> Result<bool, Failure> {
                    job.step("quote", async |_id| Ok::<_, Failure>(Quote::default())).await?;
                    job.step("charge", |id| charge(job.shared(), id, *job.key())).await
                }

                #[cast]
                fn finished(&mut self, _job: JobId, result: Result<bool, JobError>) {
                    self.1.push(result);
                    println!("{}", self.0);
                }
            }

            pub(super) async fn place(number: u64) -> Result<(), CallError> {
                Bill::of(number).place().id("place").timeout(TIMEOUT).await
            }
        }
    };
}

release!(good, { cents });
release!(bad, { cents, tax });

#[noex::main(worker_threads = 2)]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let mut numbers = read_numbers();
    let provider = var("TEST_BILLING")?.parse()?;
    let is_bad = var_os("TEST_BAD_RELEASE").is_some();
    if is_bad {
        bad::Bill::host(provider).await?;
    } else {
        good::Bill::host(provider).await?;
    }
    println!("ready");

    let mut calls = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            () = shutdown_signal() => return Ok(()),
            Some(ended) = calls.join_next() => ended??,
            Some(number) = numbers.recv() => {
                if is_bad {
                    calls.spawn(bad::place(number));
                } else {
                    calls.spawn(good::place(number));
                }
            }
        }
    }
}
