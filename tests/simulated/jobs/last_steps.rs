//! The steps that are running when their node stops.

use std::time::Duration;

use noex::job::JobId;
use noex::prelude::*;
use noex::supervisor::{ApplicationServer, Shutdown};
use noex::testing::TestCluster;
use noex_core::EventKind;
use noex_core::stop_budget::StopBudget;
use tokio::time::{Instant, sleep};

use crate::lab::Function::{Limited, Plain};
use crate::lab::{
    Act, add_host, attempts, done, effects, final_results, laboratory, millis, secs, slow_step,
    step, submit, until, world,
};

/// Returns once the first of two steps has begun, which takes this `time`.
async fn begin_job(net: &TestCluster, time: Duration) -> JobId {
    let id = submit(net, Plain, vec![slow_step("slow", time), step("next")]).await;
    until(|| attempts(id).len() == 1).await;
    sleep(millis(100)).await;
    id
}

/// Stops "b", checks that its stop has not failed, and returns how long it has taken.
async fn stop(net: &TestCluster, budget: StopBudget) -> Duration {
    let local = net.node("b").local().clone();
    let began = Instant::now();
    local.plan_stop(budget);
    net.stop("b").await;
    assert_eq!(local.overdue_kills(), 0);
    assert_eq!(local.event_count(EventKind::UncleanStop), 0);
    began.elapsed()
}

async fn assert_each_step_has_run_once(net: &TestCluster, id: JobId) {
    assert!(final_results(net).await.contains(&done(id)));
    assert_eq!(world(|world| world.cut.len()), 0);
    assert_eq!(effects(id), ["slow", "next"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_step_of_8_s_finishes_and_the_handover_does_not_wait_for_it() {
    let net = laboratory(0, &["b"]).await;
    let id = submit(
        &net,
        Limited,
        vec![slow_step("slow", secs(8)), step("next")],
    )
    .await;
    until(|| attempts(id).len() == 1).await;
    add_host(&net, "c").await;

    let began = Instant::now();
    let same_queue = async {
        sleep(millis(200)).await;
        let other = submit(&net, Limited, Vec::new()).await;
        until(|| attempts(other).len() == 1).await;
        assert!(began.elapsed() < secs(2), "{:?}", began.elapsed());
    };
    tokio::join!(stop(&net, StopBudget::DIRECT), same_queue);
    assert_each_step_has_run_once(&net, id).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_step_of_8_s_finishes_on_the_last_host() {
    let net = laboratory(0, &["b"]).await;
    let id = begin_job(&net, secs(8)).await;
    stop(&net, StopBudget::DIRECT).await;
    add_host(&net, "c").await;
    assert_each_step_has_run_once(&net, id).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_step_of_8_s_finishes_if_all_hosts_stop_together() {
    let net = laboratory(0, &["b"]).await;
    let id = begin_job(&net, secs(8)).await;
    add_host(&net, "c").await;
    tokio::join!(net.stop("b"), net.stop("c"));
    add_host(&net, "d").await;
    assert_each_step_has_run_once(&net, id).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_short_job_finishes_on_the_last_host() {
    let net = laboratory(0, &["b"]).await;
    let id = begin_job(&net, secs(2)).await;
    stop(&net, StopBudget::DIRECT).await;
    assert_eq!(effects(id), ["slow", "next"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_long_step_finishes_with_more_time() {
    let net = laboratory(0, &["b"]).await;
    let id = begin_job(&net, secs(28)).await;
    add_host(&net, "c").await;
    stop(&net, StopBudget::DIRECT.with_extra_time(secs(120))).await;
    assert_each_step_has_run_once(&net, id).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_hung_job_is_interrupted_even_without_a_deadline() {
    let direct = StopBudget::DIRECT;
    for budget in [direct, direct.lifted()] {
        let net = laboratory(0, &["b"]).await;
        let id = submit(&net, Plain, vec![Act::HangUntil(1)]).await;
        until(|| attempts(id).len() == 1).await;
        let time = stop(&net, budget).await;
        assert!(time < secs(11), "{time:?}");
        add_host(&net, "c").await;
        assert_eq!(final_results(&net).await, [done(id)]);
    }
}

/// A server of the application, with a `terminate` of 6 s.
struct Flusher;

#[noex::server]
impl Flusher {
    const fn init() -> Self {
        Self
    }

    #[terminate]
    async fn flush(&self) {
        sleep(secs(6)).await;
    }
}

async fn start_application() {
    let child = ChildSpec::new("flusher", || Flusher::start(()));
    let root = Supervisor::builder().child(child.shutdown(Shutdown::After(secs(8))));
    ApplicationServer::start(root).await.unwrap();
}

const BUDGETS: [StopBudget; 3] = [
    StopBudget::AFTER_SIGNAL,
    StopBudget::DIRECT,
    StopBudget::DIRECT.lifted(),
];

#[tokio::test(start_paused = true)]
async fn contract_c101_a_long_step_leaves_the_application_its_time() {
    for budget in BUDGETS {
        for (step, interrupted) in [(8, 0), (60, 1)] {
            let net = laboratory(0, &["b"]).await;
            net.run_on("b", start_application()).await;
            begin_job(&net, secs(step)).await;
            let time = stop(&net, budget).await;
            assert!(time > secs(13), "{time:?}");
            assert_eq!(world(|world| world.cut.len()), interrupted);
        }
    }
}
