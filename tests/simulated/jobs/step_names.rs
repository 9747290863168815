//! Deployments that change the names of steps while a job is between two of them.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use noex::__private::{JobFunction, JobFunctions};
use noex::job::Failure;
use noex::prelude::*;
use noex::store::MessageFilter;
use noex::testing::{TestCluster, cluster, delivered};
use tokio::time::sleep;

use crate::lab::secs;

thread_local! {
    static EFFECTS: RefCell<Vec<&'static str>> = RefCell::default();
    static CAN_SHIP: Cell<bool> = Cell::default();
}

async fn effect(name: &'static str) -> Result<(), Failure> {
    sleep(Duration::from_millis(1)).await;
    if name == "ship" && !CAN_SHIP.get() {
        return Err(Failure::after(secs(20), "the carrier is down"));
    }
    EFFECTS.with_borrow_mut(|effects| effects.push(name));
    Ok(())
}

/// Declares a release whose job begins with the step `$step`.
macro_rules! release {
    ($module:ident, $step:tt, $($options:tt)*) => {
        mod $module {
            use noex::job::{Failure, Job};
            use noex::prelude::*;

            use super::effect;
            use crate::lab::TIMEOUT;

            #[derive(Serialize, Deserialize)]
            pub(super) struct Order {}

            #[noex::server(entity, durable, protocol = "order")]
            impl Order {
                fn init(_key: u64) -> Self {
                    Self {}
                }

                #[call]
                fn place(&self, pages: u32, cx: &mut Context<Self>) {
                    cx.job().checkout(pages);
                }

                #[job(timeout = TIMEOUT, attempts = 2, $($options)*)]
                async fn checkout(pages: u32, job: Job<Self>) -> Result<(), Failure> {
                    job.step($step, |_id| effect($step)).await?;
                    // Steps of this size are not in the row of their job.
                    for page in 0..pages {
                        let text = async { Ok::<_, Failure>("x".repeat(200_000)) };
                        job.step(format!("page {page}"), |_id| text).await?;
                    }
                    job.step("ship", |_id| effect("ship")).await
                }
            }

            pub(super) async fn deploy(net: &noex::testing::TestCluster) {
                net.start("b").await;
                net.open_store("b").await.unwrap();
                net.run_on("b", Order::host(())).await.unwrap();
            }
        }
    };
}

release!(original, "charge",);
release!(renamed, "pay",);
release!(declared, "pay", renamed_steps = [("charge", "pay")]);
release!(replaced, "audit", removed_steps = ["charge"]);

use original::{Order, OrderClient};

/// Returns a cluster without a host. Its job has charged the card, and has not shipped.
async fn half_done_order(pages: u32) -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    original::deploy(&net).await;
    net.run_on("a", Order::of(1).place(pages)).await.unwrap();
    sleep(secs(5)).await;
    net.stop("b").await;
    CAN_SHIP.set(true);
    net
}

async fn final_effects(net: &TestCluster) -> Vec<&'static str> {
    net.run_on("a", delivered()).await;
    EFFECTS.take()
}

async fn waits_for_the_rollback(pages: u32) {
    let net = half_done_order(pages).await;
    renamed::deploy(&net).await;
    sleep(secs(35)).await;
    let store = net.run_on("a", async { noex::store::Store::current() });
    let filter = MessageFilter::jobs("order", "checkout");
    let jobs = store.await.unwrap().messages(&filter, None).await.unwrap();
    let error = jobs[0].error.as_deref().unwrap();
    assert!(
        error.contains(r#"renamed_steps = [("charge", "pay")]"#),
        "{error}"
    );

    net.stop("b").await;
    original::deploy(&net).await;
    assert_eq!(final_effects(&net).await, ["charge", "ship"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_job_waits_instead_of_repeating_a_renamed_step() {
    waits_for_the_rollback(0).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_job_with_large_steps_waits_instead_of_repeating_a_renamed_step() {
    waits_for_the_rollback(2).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_waiting_job_continues_when_the_new_name_is_declared() {
    let net = half_done_order(0).await;
    renamed::deploy(&net).await;
    sleep(secs(30)).await;
    net.stop("b").await;
    declared::deploy(&net).await;
    assert_eq!(final_effects(&net).await, ["charge", "ship"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_a_new_step_runs_if_the_lost_one_is_declared_as_removed() {
    let net = half_done_order(0).await;
    replaced::deploy(&net).await;
    assert_eq!(final_effects(&net).await, ["charge", "audit", "ship"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c102_the_store_check_finds_a_renamed_step() {
    let net = half_done_order(0).await;
    let store = net.run_on("a", async { noex::store::Store::current() });
    let rows = store.await.unwrap().rows();
    let check = async |all: &[JobFunction]| all[0].check_jobs(&rows).await.unwrap();

    let report = check(renamed::Order::ALL).await;
    assert_eq!(report.failed, 1);
    assert!(report.to_string().contains("\"charge\""), "{report}");
    for all in [Order::ALL, declared::Order::ALL, replaced::Order::ALL] {
        let report = check(all).await;
        assert_eq!((report.jobs, report.failed), (1, 0), "{report}");
    }
}
