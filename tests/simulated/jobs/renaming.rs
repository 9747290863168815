//! Deployments that rename a function, or give it a limit for each node, while it has jobs.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster, delivered};
use tokio::time::sleep;

use crate::lab::secs;

/// Declares a release of one entity, whose job takes a second. The owner counts the results.
macro_rules! release {
    ($module:ident, $(#[$names:meta])* $function:ident($($options:tt)*)) => {
        mod $module {
            use noex::job::{Failure, Job, JobError, JobId};
            use noex::prelude::*;

            use crate::lab::{TIMEOUT, secs};

            #[derive(Default, Serialize, Deserialize)]
            pub(super) struct User {
                jobs: Vec<JobId>,
                done: u32,
                cancelled: u32,
            }

            #[noex::server(entity, durable, protocol = "user")]
            impl User {
                fn init(_key: u64) -> Self {
                    Self::default()
                }

                #[call]
                fn submit(&mut self, count: u32, cx: &mut Context<Self>) {
                    self.jobs.extend((0..count).map(|number| cx.job().$function(number)));
                }

                #[call]
                fn cancel_last(&self, cx: &mut Context<Self>) {
                    cx.cancel_job(*self.jobs.last().unwrap());
                }

                #[call]
                const fn counts(&self) -> (u32, u32) {
                    (self.done, self.cancelled)
                }

                #[job(then = finished, timeout = TIMEOUT, $($options)*)]
                $(#[$names])*
                async fn $function(number: u32, _job: Job<Self>) -> Result<u32, Failure> {
                    tokio::time::sleep(secs(1)).await;
                    Ok(number)
                }

                #[cast]
                fn finished(&mut self, _id: JobId, result: Result<u32, JobError>) {
                    self.done += u32::from(result.is_ok());
                    self.cancelled += u32::from(result.is_err());
                }
            }

            pub(super) async fn deploy(net: &noex::testing::TestCluster, node: &str) {
                net.start(node).await;
                net.open_store(node).await.unwrap();
                net.run_on(node, User::host(())).await.unwrap();
            }
        }
    };
}

release!(original, send_mail(limit = 1));
release!(
    renamed,
    #[serde(rename = "send_mail")]
    notify(limit = 1)
);
release!(
    aliased,
    #[serde(alias = "SendMail")]
    notify(limit = 1)
);
release!(spread, send_mail(limit_per_node = 1));

use original::{User, UserClient};

async fn twenty_jobs_of_the_original() -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    original::deploy(&net, "b").await;
    net.run_on("a", User::of(0).submit(20)).await.unwrap();
    net
}

async fn counts(net: &TestCluster) -> (u32, u32) {
    net.run_on("a", User::of(0).counts()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c82_a_renamed_function_runs_the_stored_jobs_and_so_does_the_roll_back() {
    let net = twenty_jobs_of_the_original().await;
    net.stop("b").await;
    renamed::deploy(&net, "b").await;
    net.run_on("a", User::of(0).submit(10)).await.unwrap();
    sleep(secs(10)).await;
    assert!((8..=12).contains(&counts(&net).await.0));

    net.stop("b").await;
    original::deploy(&net, "b").await;
    net.run_on("a", delivered()).await;
    assert_eq!(counts(&net).await, (30, 0));
}

#[tokio::test(start_paused = true)]
async fn contract_c82_the_jobs_of_an_alias_count_towards_the_limit_and_can_be_cancelled() {
    let net = twenty_jobs_of_the_original().await;
    net.stop("b").await;
    aliased::deploy(&net, "b").await;
    sleep(secs(2)).await;
    net.run_on("a", User::of(0).cancel_last()).await.unwrap();
    net.run_on("a", User::of(0).submit(10)).await.unwrap();
    sleep(secs(8)).await;
    assert!((8..=12).contains(&counts(&net).await.0));

    net.run_on("a", delivered()).await;
    assert_eq!(counts(&net).await, (29, 1));
}

#[tokio::test(start_paused = true)]
async fn releases_that_disagree_about_the_name_or_the_limit_run_each_job_once() {
    let net = twenty_jobs_of_the_original().await;
    renamed::deploy(&net, "c").await;
    aliased::deploy(&net, "d").await;
    spread::deploy(&net, "e").await;
    for node in ["b", "e", "c"] {
        net.run_on("a", User::of(0).submit(10)).await.unwrap();
        sleep(secs(12)).await;
        net.stop(node).await;
    }
    net.run_on("a", delivered()).await;
    assert_eq!(counts(&net).await, (50, 0));
}
