//! Calls with an id while nodes, servers and the store fail.

use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::TestCluster;
use noex_core::EventKind;
use noex_core::testing::run_on;
use test_servers::lists::{events, millis, secs};
use tokio::time::{Instant, sleep};

use super::till::{Till, TillClient, host, stored, tills};

/// Adds to 8 tills during `fault`, and for a second after it. No call may fail, and each reply must
/// be the number of calls so far.
async fn under_load(net: &TestCluster, fault: impl Future) {
    let end = std::sync::OnceLock::new();
    let load = async |key: u64| {
        let till = Till::of(key);
        let mut count = 0;
        while end.get().is_none_or(|it| Instant::now() < *it) {
            count += 1;
            let call = till.add(1);
            let call = if key.is_multiple_of(2) {
                call.once()
            } else {
                call.id(&count)
            };
            assert_eq!(call.await, Ok(count), "till {key}");
            // Calls follow each other closely only around the fault, to keep the test fast.
            sleep(millis(if count < 20 { 0 } else { 500 })).await;
        }
        assert_eq!(till.coins().once().await, Ok(count));
    };
    let fault = async {
        sleep(millis(100)).await;
        fault.await;
        end.get_or_init(|| Instant::now() + secs(1));
    };
    tokio::join!(net.run_on("z", join_all((0..8).map(load))), fault);
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_killed_host_fails_no_call_with_an_id() {
    let net = tills(&["a", "b", "c"]).await;
    under_load(&net, async { net.kill("a") }).await;
}

#[tokio::test(start_paused = true)]
async fn a_host_that_loses_power_fails_no_call_with_an_id() {
    let net = tills(&["a", "b", "c"]).await;
    under_load(&net, async { net.power_off("a") }).await;
}

#[tokio::test(start_paused = true)]
async fn the_only_host_can_be_killed_and_started_again() {
    let net = tills(&["a"]).await;
    let restart = async {
        net.kill("a");
        sleep(secs(8)).await;
        net.start("a").await;
        host(&net, "a").await;
    };
    under_load(&net, restart).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_frozen_host_fails_no_call_with_an_id() {
    for time in [secs(4), secs(40)] {
        let net = tills(&["a", "b", "c"]).await;
        let freeze = async {
            net.freeze("a", time);
            sleep(time.min(secs(10))).await;
        };
        under_load(&net, freeze).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_lost_lease_fails_no_call_with_an_id() {
    let net = tills(&["a", "b", "c"]).await;
    under_load(&net, async { net.cut_store("a") }).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_connection_fails_no_call_with_an_id() {
    let net = tills(&["a", "b"]).await;
    let cut = async {
        net.cut_one_way("a", "z");
        sleep(secs(8)).await;
        net.heal();
    };
    under_load(&net, cut).await;
}

#[tokio::test(start_paused = true)]
async fn a_deployment_and_an_unreliable_store_fail_no_call_with_an_id() {
    let net = tills(&["a", "b"]).await;
    let restarts = async {
        net.set_store_failure_rate(0.1);
        for node in ["a", "b"] {
            net.restart(node).await;
            // Opening a store is not retried.
            net.set_store_failure_rate(0.0);
            host(&net, node).await;
            net.set_store_failure_rate(0.1);
            net.fail_over_store(Duration::ZERO);
        }
    };
    under_load(&net, restarts).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_killed_again_and_again_fails_no_call_with_an_id() {
    let net = tills(&["a"]).await;
    let kills = async {
        let node = net.node("a");
        for _ in 0..20 {
            let mut pids = Vec::new();
            let tables = node.local().entity_tables();
            tables.for_each(|it| it.for_each(&mut |_, _, pid| pids.push(pid)));
            for pid in pids {
                node.local().end_process(pid, ExitReason::Killed);
            }
            sleep(millis(7)).await;
        }
    };
    under_load(&net, kills).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c68_a_crash_after_a_commit_does_not_run_the_handler_again() {
    let net = tills(&["a", "b"]).await;
    let till = Till::of(1);
    let first = net.run_on("z", till.node()).await.unwrap();
    let kill = async {
        sleep(millis(500)).await;
        net.kill(&first);
    };
    let (added, ()) = tokio::join!(net.run_on("z", till.add_in_steps(secs(1)).once()), kill);
    assert_eq!(added, Err(CallError::ReplyNotStored));
    assert_eq!(net.run_on("z", till.coins()).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_repeat_gets_its_reply_whatever_the_clocks_of_the_caller_and_the_host_show() {
    // Minutes ahead of the store, and whether the caller has the store too.
    let cases = [(0, 2_880, false), (0, -2_880, false), (2_880, 0, false)];
    for (caller, host, has_store) in cases
        .into_iter()
        .chain([(-20, 0, false), (-2_880, 0, true)])
    {
        let net = tills(&["a"]).await;
        if has_store {
            net.open_store("z").await.unwrap();
        }
        let till = Till::of(1);
        net.run_on("z", till.coins()).await.unwrap();
        let set_clock = |node, minutes: i64| {
            net.set_clock_offset(node, secs(60 * (10_000 + minutes).unsigned_abs()));
        };
        net.set_store_clock("store");
        set_clock("store", 0);
        set_clock("a", host);
        set_clock("z", caller);
        // After the jump of its clock, "a" answers only when it has heard from "z".
        net.run_on("z", till.coins()).await.unwrap();
        net.cut_one_way("a", "z");
        let heal = async {
            sleep(secs(15)).await;
            net.heal();
        };
        let (added, ()) = tokio::join!(net.run_on("z", till.add(1).once()), heal);
        assert_eq!(added, Ok(1), "{caller} {host}");
        assert_eq!(stored(&net, "a", 1).await, Some(1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_may_have_been_executed_never_says_that_it_was_not() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let began = Instant::now();
    let kill = async {
        sleep(millis(500)).await;
        net.kill("a");
    };
    let (added, ()) = tokio::join!(net.run_on("z", till.add_in_steps(secs(1)).once()), kill);
    assert_eq!(added, Err(CallError::Timeout));
    assert_eq!(began.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_outlasts_the_stop_of_its_own_node_gets_a_true_error() {
    for (caller, kind) in ["a", "z"]
        .into_iter()
        .flat_map(|it| (0..4).map(move |kind| (it, kind)))
    {
        let net = tills(&["a"]).await;
        let node = net.node(caller);
        let add = async || {
            let till = Till::of(1);
            let call = till.add_in_steps(secs(100)).timeout(secs(60));
            match kind {
                0 => call.await.unwrap_err(),
                1 => call.once().await.unwrap_err(),
                2 => call.id("one").await.unwrap_err(),
                _ => call.if_exists().await.unwrap_err(),
            }
        };
        net.run_on("a", Till::of(1).add(1)).await.unwrap();
        let stop = async {
            sleep(secs(1)).await;
            net.stop(caller).await;
        };
        let (error, ()) = tokio::join!(run_on(node.local(), add()), stop);
        let is_true = matches!(
            error,
            CallError::Exited(_) | CallError::NoConnection { sent: true }
        );
        assert!(is_true, "{caller} {kind}: {error:?}");

        let late = run_on(node.local(), add()).await;
        assert_eq!(late, CallError::NoNode, "{caller} {kind}");
        assert!(
            late.to_string()
                .contains("the node is stopping or has stopped")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_panics_is_tried_three_times_and_its_id_stays_unused() {
    let net = tills(&["a"]).await;
    let till = Till::of(1);
    let both = async { tokio::join!(biased; till.crash().id("one"), till.add(1).once()) };
    let (crashed, added) = net.run_on("z", both).await;
    assert!(matches!(
        crashed,
        Err(CallError::Exited(ExitReason::Panic(_)))
    ));
    assert_eq!(added, Ok(1));
    assert_eq!(events(&net, "a", EventKind::EntityFailed), 3);
    assert_eq!(net.run_on("z", till.add(1).id("one")).await, Ok(2));
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Meter(u64);

#[noex::server(durable, protocol = "meter")]
impl Meter {
    fn init() -> Self {
        Self::default()
    }

    #[call]
    fn tick(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }

    #[call]
    async fn jam(&self) {
        sleep(secs(1)).await;
        panic!("this server was asked to crash");
    }
}

#[tokio::test(start_paused = true)]
async fn the_panics_of_other_messages_do_not_fail_a_call_to_a_named_server() {
    let net = tills(&["a"]).await;
    let meter = Meter::at("meter");
    let restarts = async {
        for _ in 0..5 {
            let server = Meter::start(()).name("meter").await.unwrap();
            server.jam().await.unwrap_err();
            let ended = server.tick().once().await;
            assert_eq!(ended, Err(CallError::NoProcess));
        }
        Meter::start(()).name("meter").await.unwrap();
    };
    let tick = async {
        sleep(millis(500)).await;
        meter.tick().id("one").await
    };
    let ((), ticked) = net
        .run_on("a", async { tokio::join!(restarts, tick) })
        .await;
    assert_eq!(ticked, Ok(1));
    assert_eq!(net.run_on("a", meter.tick().id("one")).await, Ok(1));
}
