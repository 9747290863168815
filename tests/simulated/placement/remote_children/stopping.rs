//! A remote child may take as long as it makes progress, like a local one.

use std::cell::Cell;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::register_server;
use noex::testing::{TestCluster, cluster};
use noex_core::stop_budget::StopBudget;
use tokio::time::{Instant, sleep};

use super::stage::{HOUR, journal, local, prefer, start};

const TENTH: Duration = Duration::from_millis(100);

thread_local! {
    static HANDLED: Cell<usize> = const { Cell::new(0) };
}

/// Has no `terminate`.
struct Packer;

#[noex::server]
impl Packer {
    const fn init() -> Self {
        Self
    }

    #[cast]
    async fn pack(&self, time: Duration) {
        sleep(time).await;
        HANDLED.set(HANDLED.get() + 1);
    }
}

register_server!(Packer);

/// Starts a child on `b` with this many casts, after an older sibling on `a`.
async fn busy_child(count: usize, time: Duration) -> TestCluster {
    HANDLED.set(0);
    let net = cluster(2).await;
    let packer = ChildSpec::remote_named::<Packer>("packer", Global("packer"), (), prefer("b"));
    let builder = Supervisor::builder().children([local("older"), packer]);
    start(&net, builder).await;
    let fill = async {
        for _ in 0..count {
            Packer::at(Global("packer")).pack(time).unwrap();
        }
    };
    net.run_on("b", fill).await;
    assert_eq!(journal(), "+older@a");
    net
}

/// Stops `a`. Returns the whole seconds that this takes, and the kills that count for the exit code.
async fn stop(net: &TestCluster, budget: StopBudget) -> (u64, u64) {
    let local = net.node("a").local().clone();
    let began = Instant::now();
    local.plan_stop(budget);
    net.stop("a").await;
    assert_eq!(journal(), "-older@a");
    (began.elapsed().as_secs(), local.overdue_kills())
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_remote_child_handles_its_queued_work() {
    for (count, budget) in [(80, StopBudget::DIRECT), (600, StopBudget::DIRECT.lifted())] {
        let net = busy_child(count, TENTH).await;
        assert_eq!(stop(&net, budget).await, (count as u64 / 10, 0));
        assert_eq!(HANDLED.get(), count);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_remote_child_with_an_endless_backlog_leaves_time_for_its_siblings() {
    let net = busy_child(600, TENTH).await;
    assert_eq!(stop(&net, StopBudget::DIRECT).await, (11, 1));
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_kill_of_a_hung_remote_child_only_counts_if_it_loses_work() {
    for (count, kills) in [(1, 0), (2, 1)] {
        let net = busy_child(count, HOUR).await;
        assert_eq!(stop(&net, StopBudget::DIRECT.lifted()).await, (5, kills));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_remote_child_on_a_frozen_node_makes_no_progress() {
    let net = busy_child(600, TENTH).await;
    let freeze = async {
        sleep(20 * TENTH).await;
        net.freeze("b", HOUR);
    };
    let ((taken, _), ()) = tokio::join!(stop(&net, StopBudget::DIRECT.lifted()), freeze);
    assert!(taken < 16, "{taken}");
}
