//! Situations from the issue trackers of Horde, Swarm and Akka. Each test names its reports.

use std::cell::Cell;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::registry::Registry;
use noex::supervisor::StartChildError;
use noex_testkit::quick_or_thorough;
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

use super::feed::{Feed, FeedClient, Manner, alive, copies_of, feed, set_manner};
use super::fleet::{
    CALLER, FAILOVER, Fleet, HOSTS, Storage, child, ids, simulate, supervisor, url_of,
    with_and_without_store,
};
use super::kinds::subtree;

fn transient(id: &str, url: String) -> ChildSpec {
    feed(id, url).restart(Restart::Transient)
}

/// Horde 200. If each start left an entry, the list would be full after a few hundred.
#[test]
fn starting_one_id_again_and_again_leaves_nothing_behind() {
    simulate(async {
        let fleet = Fleet::new(Storage::None).await;
        let footprint = async || {
            sleep(secs(70)).await;
            let tasks = tokio::runtime::Handle::current()
                .metrics()
                .num_alive_tasks();
            let names = Registry::of(fleet.net.node("a").local()).unwrap().names();
            (tasks, names.len())
        };
        let pid = fleet.start("acme").await.unwrap();
        let before = footprint().await;
        let url = "x".repeat(16_000);
        for _ in 0..quick_or_thorough(300, 10_000) {
            let outcome = fleet.start_on(CALLER, "acme", &url).await;
            assert_eq!(outcome, Err(StartChildError::AlreadyStarted(pid)));
        }
        assert_eq!(footprint().await, before);
        fleet.start_on(CALLER, "other", &url).await.unwrap();
    });
}

/// Horde 214.
#[test]
fn contract_c97_a_call_right_after_the_start_is_answered() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        fleet.net.set_delay(millis(0)..=millis(80));
        for round in 0..8 {
            for node in ["a", "b", "c", CALLER] {
                let id = format!("{node}{}", round / 2);
                let url = round.to_string();
                fleet.start_on(node, &id, &url).await.unwrap();
                let call = async { child(&id).url().await };
                assert_eq!(fleet.net.run_on(node, call).await, Ok(url), "{id}");
                fleet.terminate(&id).await.unwrap();
            }
        }
    });
}

/// Horde 4.
#[test]
fn a_transient_child_stays_finished_when_its_node_leaves() {
    for host in HOSTS {
        with_and_without_store(async |storage| {
            let program = DistributedSupervisor::dynamic("feeds", transient);
            let fleet = Fleet::with(storage, &HOSTS, program).await;
            let mut ids = fleet.establish(9).await;
            let copy = alive().into_iter().find(|copy| copy.node == host).unwrap();
            fleet
                .net
                .run_on(host, async { child(&copy.id).finish() })
                .await
                .unwrap();
            sleep(millis(1)).await;
            fleet.net.stop(host).await;
            sleep(secs(10)).await;
            ids.retain(|id| *id != copy.id);
            fleet.assert_runs(&ids).await;
            assert_eq!(copies_of(&copy.id).len(), 1);
        });
    }
}

/// Horde 207, 224 and 262.
#[test]
fn one_copy_runs_while_two_nodes_restart_alternately() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::with(storage, &["a", "b"], supervisor()).await;
        fleet.start("acme").await.unwrap();
        fleet.deploy(&["a", "b"].repeat(5)).await;
        sleep(secs(2)).await;
        fleet.assert_runs(&["acme"]).await;
        for pair in copies_of("acme").windows(2) {
            assert!(pair[0].ended.unwrap() <= pair[1].began, "{pair:?}");
        }
    });
}

/// Horde 186.
#[test]
fn one_copy_has_both_names_after_a_partition() {
    for lonely in HOSTS {
        simulate(async {
            let named = |id: &str, url: String| {
                let args = (id.to_owned(), url);
                ChildSpec::new(id, move || Feed::start(args.clone()).name(Global("alias")))
            };
            let program = DistributedSupervisor::dynamic("feeds", named);
            let fleet = Fleet::with(Storage::None, &HOSTS, program).await;
            let ids = fleet.establish(1).await;
            fleet.net.split(&[lonely]);
            sleep(FAILOVER).await;
            assert_eq!(alive().len(), 2);
            fleet.net.heal();
            sleep(secs(10)).await;
            fleet.assert_runs(&ids).await;
            for host in HOSTS {
                for name in ["alias", "feeds/000"] {
                    let holder = fleet.net.run_on(host, Global(name).wait_for_holder()).await;
                    assert_eq!(holder, Ok(alive()[0].pid));
                }
            }
        });
    }
}

/// Horde 218 and Swarm 4.
#[test]
fn all_nodes_start_children_while_others_restart() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        let mut started = Vec::new();
        for host in HOSTS {
            let is_done = Cell::new(false);
            let restart = async {
                sleep(millis(5)).await;
                fleet.deploy(&[host]).await;
                is_done.set(true);
            };
            let start_children = async |node: &str| {
                let mut ids = Vec::new();
                while !is_done.get() {
                    let id = format!("{host}{node}{}", ids.len());
                    fleet.start_on(node, &id, &url_of(&id)).await.unwrap();
                    sleep(millis(10 * ids.len() as u64)).await;
                    ids.push(id);
                }
                ids
            };
            let others = ["a", "b", "c", CALLER]
                .into_iter()
                .filter(|node| *node != host);
            let (ids, ()) = tokio::join!(join_all(others.map(&start_children)), restart);
            started.extend(ids.concat());
        }
        started.sort();
        sleep(secs(2)).await;
        fleet.assert_runs(&started).await;
    });
}

/// Horde 221 and Swarm 60.
#[test]
fn nodes_that_boot_together_and_start_the_same_subtree_run_it_once() {
    with_and_without_store(async |storage| {
        let program = DistributedSupervisor::dynamic("feeds", subtree);
        let fleet = Fleet::with(storage, &[], program).await;
        let boot = async |host| {
            fleet.join(host).await;
            fleet.start_on(host, "acme", host).await
        };
        let outcomes = join_all(["a", "b", "c", "d", "e"].map(boot)).await;
        let [pid] = Vec::from_iter(outcomes.iter().flatten())
            .try_into()
            .unwrap();
        for error in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
            assert_eq!(*error, StartChildError::AlreadyStarted(*pid));
        }
        sleep(secs(10)).await;
        assert_eq!(copies_of("acme").len(), 1);
        assert_eq!(alive().len(), 1);
    });
}

/// Horde 227.
#[test]
fn no_call_times_out_while_many_nodes_join_together() {
    simulate(async {
        let fleet = Fleet::with(Storage::None, &["a", "b", "c", "d"], supervisor()).await;
        let hosts =
            Vec::from_iter((4..quick_or_thorough(10, 20)).map(|number| format!("n{number}")));
        let ids = ids(20);
        let work = async {
            for id in &ids {
                let start = tokio::time::timeout(secs(2), fleet.start(id));
                start.await.unwrap().unwrap();
                assert_eq!(fleet.url(id).await, Ok(url_of(id)));
            }
        };
        tokio::join!(join_all(hosts.iter().map(|host| fleet.join(host))), work);
        fleet.assert_runs(&ids).await;
    });
}

/// Swarm 126.
#[test]
fn the_id_of_a_child_that_exits_immediately_can_be_reused() {
    with_and_without_store(async |storage| {
        let program = DistributedSupervisor::dynamic("feeds", transient);
        let fleet = Fleet::with(storage, &HOSTS, program).await;
        let ids = ids(9);
        for (id, node) in ids.iter().zip(HOSTS.repeat(3)) {
            set_manner(id, Manner::FinishesAfterInit);
            fleet.start_on(node, id, "old").await.unwrap();
            assert!(copies_of(id)[0].ended.is_some());
            set_manner(id, Manner::Good);
            fleet.start_on(node, id, &url_of(id)).await.unwrap();
        }
        sleep(secs(10)).await;
        fleet.assert_runs(&ids).await;
    });
}

/// Akka 29250.
#[test]
fn a_child_that_old_hosts_cannot_run_finds_a_new_host() {
    with_and_without_store(async |storage| {
        let numbered = |id: &str, number: u64| feed(id, number.to_string());
        let old = DistributedSupervisor::dynamic("feeds", numbered).move_after(2);
        let mut fleet = Fleet::with(storage, &HOSTS, old).await;
        fleet.program = supervisor().move_after(2);
        fleet.join("d").await;
        let ids = fleet.establish(6).await;
        fleet.assert_runs(&ids).await;
    });
}
