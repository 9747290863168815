//! Temporary children that must not run a second time.

use noex::prelude::*;
use noex::supervisor::DistributedSupervisorBuilder;
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::sleep;

use super::aborts::running;
use super::feed::{ERROR, Manner, alive, copies_of, feed, set_manner};
use super::fleet::{FAILOVER, Fleet, HOSTS, Storage, feeds, ids, simulate, with_and_without_store};

/// All children are temporary, except for `permanent`.
pub(super) fn temporary() -> DistributedSupervisorBuilder {
    DistributedSupervisor::dynamic("feeds", |id, url: String| match id {
        "permanent" => feed(id, url),
        _ => feed(id, url).restart(Restart::Temporary),
    })
}

async fn fleet(storage: Storage) -> Fleet {
    Fleet::with(storage, &HOSTS, temporary().at_most_once().rebalance()).await
}

/// Returns the ids of the running children that are not on `host`.
pub(super) fn beside(host: &str) -> Vec<String> {
    let others = alive().into_iter().filter(|copy| copy.node != host);
    others.map(|copy| copy.id).collect()
}

pub(super) fn assert_each_ran_once(ids: &[String]) {
    for id in ids {
        assert_eq!(copies_of(id).len(), 1, "{id}");
    }
}

#[test]
fn contract_c97_a_child_that_runs_at_most_once_is_removed_with_its_node() {
    for is_killed in [true, false] {
        with_and_without_store(async |storage| {
            let fleet = fleet(storage).await;
            fleet.start("permanent").await.unwrap();
            let ids = fleet.establish(6).await;
            let host = running("permanent").unwrap().node;
            let mut expected = beside(&host);
            expected.push("permanent".into());

            let (log, _guard) = Log::start();
            if is_killed {
                fleet.net.kill(&host);
            } else {
                fleet.net.stop(&host).await;
            }
            sleep(secs(10)).await;
            assert_ne!(log.lines("runs at most once"), [""; 0]);
            fleet.assert_runs(&expected).await;
            assert_each_ran_once(&ids);
        });
    }
}

#[test]
fn by_default_a_temporary_child_starts_again_when_its_node_is_lost() {
    simulate(async {
        let fleet = Fleet::with(Storage::None, &HOSTS, temporary()).await;
        let ids = fleet.establish(3).await;
        fleet.net.kill("a");
        sleep(secs(2)).await;
        fleet.assert_runs(&ids).await;
    });
}

#[test]
fn contract_c97_no_rebalancing_or_full_restart_repeats_a_child_that_runs_at_most_once() {
    simulate(async {
        let program = temporary().at_most_once().rebalance();
        let fleet = Fleet::with(Storage::Shared, &["a"], program).await;
        let ids = fleet.establish(4).await;
        fleet.join("b").await;
        sleep(secs(20)).await;
        fleet.assert_runs(&ids).await;

        fleet.net.kill("a");
        fleet.net.kill("b");
        fleet.join("a").await;
        sleep(FAILOVER).await;
        fleet.assert_runs(&[""; 0]).await;
        assert_each_ran_once(&ids);
    });
}

#[test]
fn contract_c97_no_partition_repeats_a_child_that_runs_at_most_once() {
    with_and_without_store(async |storage| {
        let fleet = fleet(storage).await;
        let ids = fleet.establish(6).await;
        let larger_side = beside("c");
        fleet.net.split(&["c"]);
        sleep(2 * FAILOVER).await;
        fleet.net.heal();
        sleep(FAILOVER).await;
        match storage {
            Storage::Shared => fleet.assert_runs(&larger_side).await,
            Storage::None => fleet.assert_runs(&ids).await,
        }
        assert_each_ran_once(&ids);
    });
}

#[test]
fn a_child_that_runs_at_most_once_tries_no_second_init() {
    simulate(async {
        let program = temporary().at_most_once().move_after(2);
        let fleet = Fleet::with(Storage::None, &HOSTS, program).await;
        set_manner("bad", Manner::InitFails);
        let error = fleet.start("bad").await.unwrap_err().to_string();
        assert!(error.contains(ERROR), "{error}");
        sleep(secs(5)).await;
        assert_eq!(copies_of("bad").len(), 1);
        fleet.assert_runs(&[""; 0]).await;
    });
}

#[test]
fn a_child_that_runs_at_most_once_can_be_restarted_and_its_id_reused() {
    with_and_without_store(async |storage| {
        let fleet = fleet(storage).await;
        fleet.net.set_delay(millis(0)..=millis(30));
        // The host that has retired the id claims it, although the coordinator chooses another one.
        for round in 1..=4 {
            fleet.start("000").await.unwrap();
            fleet.call(feeds().restart_child("000")).await.unwrap();
            sleep(millis(200)).await;
            fleet.assert_runs(&ids(1)).await;
            fleet.terminate("000").await.unwrap();
            assert_eq!(copies_of("000").len(), 2 * round);
        }
    });
}
