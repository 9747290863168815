//! Starts and terminations, and how they outlast the nodes.

use futures_util::future::join_all;
use noex::prelude::*;
use noex::supervisor::{RestartChildError, StartChildError, TerminateChildError};
use test_servers::lists::{millis, secs};
use tokio::time::{Instant, sleep};

use super::feed::{Manner, alive, copies_of, feed, set_manner};
use super::fleet::{
    CALLER, ESTABLISHED, FAILOVER, Fleet, HOSTS, Storage, feeds, simulate, supervisor,
    with_and_without_store,
};

#[test]
fn contract_c97_any_node_starts_restarts_lists_and_terminates_a_child() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        set_manner("acme", Manner::Busy(millis(300)));
        for node in ["a", "b", "c", CALLER] {
            let first = fleet.start_on(node, "acme", "feed:acme").await.unwrap();
            let again = fleet.start_on(node, "acme", "another").await;
            assert_eq!(again, Err(StartChildError::AlreadyStarted(first)));
            assert_eq!(fleet.listed().await, ["acme"]);

            let second = fleet
                .net
                .run_on(node, feeds().restart_child("acme"))
                .await
                .unwrap();
            assert_ne!(second, first);
            assert_eq!(alive()[0].pid, second);
            fleet.assert_runs(&["acme"]).await;

            fleet
                .net
                .run_on(node, feeds().terminate_child("acme"))
                .await
                .unwrap();
            fleet.assert_runs(&[""; 0]).await;
        }

        let began = Instant::now();
        assert_eq!(fleet.url("acme").await, Err(CallError::NoProcess));
        assert_eq!(
            fleet.terminate("acme").await,
            Err(TerminateChildError::NotFound)
        );
        assert_eq!(
            fleet.call(feeds().restart_child("acme")).await,
            Err(RestartChildError::NotFound)
        );
        assert!(began.elapsed() < secs(1));
    });
}

#[test]
fn contract_c97_children_outlast_the_replacement_of_every_node() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        let ids = fleet.establish(9).await;
        fleet.terminate(&ids[0]).await.unwrap();
        for (old, new) in [("a", "d"), ("b", "e"), ("c", "f")] {
            fleet.join(new).await;
            fleet.net.stop(old).await;
        }
        sleep(ESTABLISHED).await;
        fleet.assert_runs(&ids[1..]).await;

        fleet.net.power_off("d");
        sleep(FAILOVER + ESTABLISHED).await;
        fleet.assert_runs(&ids[1..]).await;

        // A host knows all children as soon as its start has returned.
        fleet.join("g").await;
        fleet.net.kill("e");
        fleet.net.kill("f");
        sleep(secs(10)).await;
        fleet.assert_runs(&ids[1..]).await;
    });
}

#[test]
fn contract_c97_any_one_host_keeps_what_was_just_acknowledged() {
    for survivor in HOSTS {
        simulate(async {
            let fleet = Fleet::new(Storage::None).await;
            fleet.start("old").await.unwrap();
            // It is late, but not late enough to count as down.
            fleet.net.freeze(survivor, secs(2));
            let outcomes = tokio::join!(fleet.start("new"), fleet.terminate("old"));
            assert!(matches!(outcomes, (Ok(_), Ok(()))), "{outcomes:?}");
            for host in HOSTS.into_iter().filter(|host| *host != survivor) {
                fleet.net.power_off(host);
            }
            sleep(secs(45)).await;
            fleet.assert_runs(&["new"]).await;
            assert_eq!(copies_of("old").len(), 1);
        });
    }
}

/// Akka 22868.
#[test]
fn contract_c97_with_a_store_children_return_after_a_full_restart() {
    simulate(async {
        let fleet = Fleet::new(Storage::Shared).await;
        let ids = fleet.establish(9).await;
        fleet.terminate(&ids[0]).await.unwrap();
        for host in HOSTS {
            fleet.net.kill(host);
        }
        fleet.net.restart(CALLER).await;
        join_all(HOSTS.map(|host| fleet.join(host))).await;
        sleep(FAILOVER).await;
        fleet.assert_runs(&ids[1..]).await;

        join_all(HOSTS.map(|host| fleet.net.stop(host))).await;
        fleet.join("d").await;
        sleep(secs(5)).await;
        fleet.assert_runs(&ids[1..]).await;
        assert_eq!(copies_of(&ids[0]).len(), 1);
    });
}

#[test]
fn the_hosts_restore_what_a_failover_of_the_store_has_lost() {
    simulate(async {
        let fleet = Fleet::new(Storage::Shared).await;
        fleet.start("old").await.unwrap();
        sleep(ESTABLISHED).await;
        fleet.start("new").await.unwrap();
        fleet.terminate("old").await.unwrap();
        fleet.net.fail_over_store(secs(5));
        sleep(secs(60)).await;
        fleet.assert_runs(&["new"]).await;

        for host in HOSTS {
            fleet.net.kill(host);
        }
        fleet.join("d").await;
        sleep(FAILOVER).await;
        fleet.assert_runs(&["new"]).await;
    });
}

#[test]
fn contract_c97_concurrent_starts_of_one_id_give_one_child() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        set_manner("acme", Manner::Busy(millis(300)));
        let nodes = ["a", "b", "c", CALLER].repeat(4);
        let outcomes = join_all(nodes.iter().map(|node| fleet.start_on(node, "acme", node))).await;
        assert_eq!(outcomes.iter().flatten().count(), 1);

        let [copy] = copies_of("acme").try_into().unwrap();
        for (node, outcome) in nodes.into_iter().zip(outcomes) {
            match outcome {
                Ok(pid) => assert_eq!((pid, node), (copy.pid, copy.url.as_str())),
                Err(error) => assert_eq!(error, StartChildError::AlreadyStarted(copy.pid)),
            }
        }
    });
}

#[test]
fn a_start_that_has_timed_out_can_be_retried() {
    simulate(async {
        let fleet = Fleet::new(Storage::None).await;
        set_manner("acme", Manner::Busy(secs(3)));
        let hasty = feeds().timeout(secs(1));
        let first = fleet
            .call(hasty.start_child("acme", "feed:acme".into()))
            .await;
        assert_eq!(first, Err(StartChildError::Call(CallError::Timeout)));
        let second = fleet.start("acme").await;
        assert_eq!(second, Err(StartChildError::AlreadyPresent));
        sleep(secs(3)).await;
        assert_eq!(copies_of("acme").len(), 1);
        fleet.assert_runs(&["acme"]).await;
    });
}

#[test]
fn a_start_without_a_host_fails_and_changes_nothing() {
    simulate(async {
        let fleet = Fleet::with(Storage::None, &[], supervisor()).await;
        assert_eq!(
            fleet.start("early").await,
            Err(StartChildError::Call(CallError::NoProcess))
        );
        fleet.join("a").await;
        fleet.start_on("a", "acme", "feed:acme").await.unwrap();
        sleep(secs(10)).await;
        fleet.assert_runs(&["acme"]).await;
    });
}

#[test]
fn two_supervisors_keep_their_children_apart() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        let other = DistributedSupervisor::dynamic("other", feed);
        fleet.net.run_on("a", other.start()).await.unwrap();
        let others = DynamicChildren::<String>::of("other");
        fleet.start("acme").await.unwrap();
        fleet
            .net
            .run_on("a", others.start_child("acme", "another".into()))
            .await
            .unwrap();
        assert_eq!(alive().len(), 2);
        fleet.call(others.terminate_child("acme")).await.unwrap();
        fleet.assert_runs(&["acme"]).await;
    });
}

#[test]
fn children_outlast_a_restart_of_the_supervisor_on_each_host() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::with(storage, &[], supervisor()).await;
        let mut roots = Vec::new();
        for host in HOSTS {
            fleet.start_node(host).await;
            let root = Supervisor::builder()
                .child(ChildSpec::supervisor("feeds", || supervisor().start()));
            roots.push(fleet.net.run_on(host, root.start()).await.unwrap());
        }
        let ids = fleet.establish(6).await;
        for (host, root) in HOSTS.into_iter().zip(roots) {
            let children = fleet.net.run_on(host, root.which_children()).await.unwrap();
            fleet
                .net
                .node(host)
                .local()
                .end_process(children[0].pid.unwrap(), ExitReason::Killed);
            sleep(FAILOVER).await;
            fleet.assert_runs(&ids).await;
            fleet
                .net
                .run_on(host, root.terminate_child("feeds"))
                .await
                .unwrap();
            fleet
                .net
                .run_on(host, root.restart_child("feeds"))
                .await
                .unwrap();
            sleep(ESTABLISHED).await;
            fleet.assert_runs(&ids).await;
        }
    });
}
