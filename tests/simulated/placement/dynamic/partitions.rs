//! Hosts that miss a change, because they are cut off or frozen.

use noex::prelude::*;
use noex::supervisor::TerminateChildError;
use test_servers::lists::{millis, secs};
use tokio::time::{Duration, Instant, sleep};

use super::feed::{Feed, FeedClient, Manner, alive, copies_of, set_manner};
use super::fleet::{
    CALLER, FAILOVER, Fleet, HOSTS, Storage, feeds, ids, simulate, with_and_without_store,
};

#[test]
fn contract_c97_a_healed_partition_keeps_the_starts_and_terminations_of_both_sides() {
    for lonely in HOSTS {
        simulate(async {
            let fleet = Fleet::new(Storage::None).await;
            fleet.establish(3).await;
            fleet.net.split(&[lonely]);
            sleep(FAILOVER).await;
            fleet.terminate("000").await.unwrap();
            fleet
                .net
                .run_on(lonely, feeds().terminate_child("001"))
                .await
                .unwrap();
            fleet.start("large").await.unwrap();
            fleet.start_on(lonely, "small", "feed:small").await.unwrap();
            let running = Vec::from_iter(alive().into_iter().map(|copy| copy.id));
            assert_eq!(running, ["000", "001", "002", "002", "large", "small"]);

            fleet.net.heal();
            sleep(secs(10)).await;
            fleet.assert_runs(&["002", "large", "small"]).await;
        });
    }
}

#[test]
fn contract_c97_an_id_that_three_sides_have_started_runs_once_and_is_terminated_once() {
    simulate(async {
        let fleet = Fleet::new(Storage::None).await;
        fleet.net.split(&["a"]);
        fleet.net.split(&["b"]);
        sleep(FAILOVER).await;
        for host in HOSTS {
            fleet.start_on(host, "acme", host).await.unwrap();
        }
        fleet.net.heal();
        sleep(secs(10)).await;
        let [copy] = alive().try_into().unwrap();
        fleet.deploy(&HOSTS).await;
        assert_eq!(fleet.url("acme").await, Ok(copy.url));

        fleet.terminate("acme").await.unwrap();
        sleep(FAILOVER).await;
        fleet.assert_runs(&[""; 0]).await;
    });
}

#[test]
fn contract_c97_a_host_that_was_frozen_brings_no_child_back() {
    for frozen in HOSTS {
        with_and_without_store(async |storage| {
            let fleet = Fleet::new(storage).await;
            let ids = fleet.establish(6).await;
            fleet.net.freeze(frozen, FAILOVER + secs(5));
            sleep(FAILOVER).await;
            for id in &ids {
                fleet.terminate(id).await.unwrap();
            }
            let terminated = Instant::now();
            fleet.start("new").await.unwrap();
            sleep(FAILOVER).await;
            fleet.assert_runs(&["new"]).await;
            for copy in ids.iter().flat_map(|id| copies_of(id)) {
                assert!(copy.began < terminated, "{copy:?}");
            }
        });
    }
}

#[test]
fn contract_c97_with_a_store_only_the_larger_side_runs_and_changes_children() {
    for lonely in HOSTS {
        simulate(async {
            let fleet = Fleet::new(Storage::Shared).await;
            for id in ids(6) {
                set_manner(&id, Manner::Busy(Duration::ZERO));
            }
            let ids = fleet.establish(6).await;
            fleet.net.split(&[lonely]);
            sleep(FAILOVER).await;
            fleet.terminate(&ids[0]).await.unwrap();
            fleet.assert_runs(&ids[1..]).await;
            assert!(alive().iter().all(|copy| copy.node != lonely));

            let hasty = feeds().timeout(secs(5));
            let start = hasty.start_child(&ids[1], "another".into());
            fleet.net.run_on(lonely, start).await.unwrap_err();
            fleet.net.heal();
            sleep(FAILOVER).await;
            fleet.assert_runs(&ids[1..]).await;
        });
    }
}

#[test]
fn with_a_store_a_terminated_child_does_not_keep_running_on_a_host_that_is_cut_off() {
    for (lonely, caller) in [("b", CALLER), ("a", "a")] {
        simulate(async {
            let fleet = Fleet::new(Storage::Shared).await;
            for id in ids(3) {
                set_manner(&id, Manner::Busy(Duration::ZERO));
            }
            fleet.establish(3).await;
            let copy = alive().into_iter().find(|copy| copy.node == "b").unwrap();
            fleet.net.split(&[lonely]);
            let terminate = async {
                while let Err(TerminateChildError::Call(_)) =
                    feeds().terminate_child(&copy.id).await
                {
                    sleep(secs(1)).await;
                }
                Instant::now()
            };
            // The casts keep it active for as long as it can run.
            let keep_busy = async {
                for _ in 0..400 {
                    let _may_be_gone = Feed::at(copy.pid).tick();
                    sleep(millis(50)).await;
                }
                fleet.net.heal();
            };
            let (terminated, ()) = tokio::join!(
                fleet.net.run_on(caller, terminate),
                fleet.net.run_on("b", keep_busy)
            );
            for copy in copies_of(&copy.id) {
                assert_eq!(
                    copy.active - terminated,
                    Duration::ZERO,
                    "{lonely} is cut off"
                );
            }
        });
    }
}
