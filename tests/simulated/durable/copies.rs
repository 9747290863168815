//! Nodes on a store, and nodes on a copy of it.

use std::sync::Arc;

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_durable::ClusterName;
use noex_durable::backend::Backend;
use test_servers::lists::{events, millis, secs};
use tokio::time::{Instant, sleep};

use crate::one_node::{Purse, PurseClient};
use crate::stores::Jar;

const KEYS: u64 = 20;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Entities,
    Children,
    Named,
}

const KINDS: [Kind; 3] = [Kind::Entities, Kind::Children, Kind::Named];

impl Kind {
    async fn start(self, net: &TestCluster, node: &str) -> Result<(), StartError> {
        match self {
            Self::Entities => net.run_on(node, Purse::host(())).await.map(drop),
            Self::Children => {
                let child = |key: u64| ChildSpec::new(key.to_string(), move || Purse::start(key));
                let builder = DistributedSupervisor::builder("s").children((0..KEYS).map(child));
                net.run_on(node, builder.rebalance().start())
                    .await
                    .map(drop)
            }
            Self::Named => {
                let child = ChildSpec::new("0", || Purse::start(0).name(Global("s/0")));
                let builder = Supervisor::builder().child(child);
                net.run_on(node, builder.start()).await.map(drop)
            }
        }
    }

    /// Adds a coin to each purse, and returns the balance, which must be the same in all.
    async fn add(self, net: &TestCluster, node: &str) -> Result<u64, CallError> {
        let keys = if self == Self::Named { 1 } else { KEYS };
        let mut balances = Vec::new();
        for key in 0..keys {
            let name = Global(format!("s/{key}"));
            balances.push(match self {
                Self::Entities => net.run_on(node, Purse::of(key).add(1)).await?,
                Self::Children | Self::Named => net.run_on(node, Purse::at(name).add(1)).await?,
            });
        }
        balances.dedup();
        assert_eq!(balances.len(), 1, "{self:?}: {balances:?}");
        Ok(balances[0])
    }

    /// Starts production on "a", with one coin in each purse. "b" has no store.
    async fn production(self) -> TestCluster {
        let net = cluster(2).await;
        net.open_store("a").await.unwrap();
        self.start(&net, "a").await.unwrap();
        sleep(secs(3)).await;
        assert_eq!(self.add(&net, "b").await, Ok(1));
        net
    }

    /// Restarts production, so that an earlier copy has none of its leases.
    async fn restart(self, net: &TestCluster) {
        net.restart("a").await;
        net.open_store("a").await.unwrap();
        self.start(net, "a").await.unwrap();
        sleep(secs(3)).await;
    }

    /// Runs a larger cluster on `copy`, which can't reach production.
    async fn start_apart(self, net: &TestCluster, copy: &Arc<dyn Backend>) {
        let nodes = ["x", "y", "z"];
        for node in nodes {
            net.start(node).await;
        }
        net.split(&nodes);
        sleep(secs(30)).await;
        for node in nodes {
            open_copy(net, node, copy).await;
            self.start(net, node).await.unwrap();
            sleep(secs(4)).await;
        }
    }
}

pub(crate) async fn open_copy(net: &TestCluster, node: &str, copy: &Arc<dyn Backend>) {
    let node = net.node(node);
    node.local().extend(Arc::new(ClusterName("noex".into())));
    Store::open(node.local(), Arc::clone(copy)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c95_a_node_on_a_copy_stays_out_and_production_keeps_serving() {
    for kind in KINDS {
        let net = kind.production().await;
        let copy = net.copy_store();
        kind.restart(&net).await;
        for node in ["x", "y"] {
            net.start(node).await;
            open_copy(&net, node, &copy).await;
        }
        let calls = async {
            for balance in 2..12 {
                assert_eq!(kind.add(&net, "b").await, Ok(balance), "{kind:?}");
                sleep(millis(300)).await;
            }
        };
        let (x, y, ()) = tokio::join!(kind.start(&net, "x"), kind.start(&net, "y"), calls);
        // A supervisor keeps running without its child.
        assert_eq!([x.is_ok(), y.is_ok()], [kind == Kind::Named; 2]);
        assert_eq!(events(&net, "x", EventKind::WrongStore), 1);
        assert_eq!(kind.add(&net, "x").await, Err(CallError::NoHost));
        assert!(net.run_on("x", Jar::host(())).await.is_err());

        kind.restart(&net).await;
        assert_eq!(kind.add(&net, "b").await, Ok(12), "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c95_a_copy_takes_nothing_while_the_database_of_production_is_down() {
    for kind in KINDS {
        let net = kind.production().await;
        let copy = net.copy_store();
        assert_eq!(kind.add(&net, "b").await, Ok(2));
        net.cut_store("a");
        sleep(secs(5)).await;
        net.start("x").await;
        open_copy(&net, "x", &copy).await;
        kind.start(&net, "x").await.unwrap();
        if kind == Kind::Named {
            let node = net.node("a");
            let holder = node.registry().whereis("s/0").unwrap();
            node.local().end_process(holder, ExitReason::Killed);
        }
        sleep(secs(30)).await;
        assert_eq!(events(&net, "x", EventKind::WrongStore), 0);
        assert_eq!(events(&net, "a", EventKind::LeaseLost), 0);

        net.heal();
        sleep(secs(5)).await;
        assert_eq!(kind.add(&net, "b").await, Ok(3), "{kind:?}");
        assert_eq!(events(&net, "x", EventKind::WrongStore), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c95_a_copy_that_has_served_yields_if_it_has_a_lease_of_production() {
    for kind in [Kind::Children, Kind::Named] {
        let net = kind.production().await;
        kind.start_apart(&net, &net.copy_store()).await;
        assert_eq!(kind.add(&net, "x").await, Ok(2));
        net.heal();
        sleep(secs(20)).await;
        assert_eq!(kind.add(&net, "b").await, Ok(2), "{kind:?}");
        for node in ["x", "y", "z"] {
            assert_eq!(kind.add(&net, node).await, Err(CallError::NoHost));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c95_both_sides_stop_if_nothing_tells_which_is_the_copy() {
    let kind = Kind::Entities;
    let net = kind.production().await;
    let copy = net.copy_store();
    kind.restart(&net).await;
    kind.start_apart(&net, &copy).await;
    for node in ["a", "x"] {
        assert_eq!(kind.add(&net, node).await, Ok(2));
    }
    net.heal();
    sleep(secs(20)).await;
    for node in ["a", "b", "x"] {
        assert_eq!(kind.add(&net, node).await, Err(CallError::NoHost), "{node}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_copy_that_has_written_nothing_yields_when_it_joins_late() {
    let kind = Kind::Children;
    let net = kind.production().await;
    let copy = net.copy_store();
    kind.restart(&net).await;
    kind.start_apart(&net, &copy).await;
    assert_eq!(kind.add(&net, "a").await, Ok(2));
    net.heal();
    sleep(secs(20)).await;
    assert_eq!(kind.add(&net, "b").await, Ok(3));
}

#[tokio::test(start_paused = true)]
async fn a_host_that_has_waited_for_its_proof_serves_afterwards() {
    let kind = Kind::Entities;
    let net = kind.production().await;
    net.cut_store("a");
    sleep(secs(5)).await;
    net.open_store("b").await.unwrap();
    kind.start(&net, "b").await.unwrap();
    assert_eq!(events(&net, "b", EventKind::ClaimTaken), 1);
    net.heal();
    sleep(secs(3)).await;
    net.stop("a").await;
    assert_eq!(kind.add(&net, "b").await, Ok(2));
    assert_eq!(events(&net, "b", EventKind::WrongStore), 0);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_from_the_store_calls_hosts_that_start_later() {
    let kind = Kind::Entities;
    let net = kind.production().await;
    net.open_store("b").await.unwrap();
    sleep(secs(2)).await;
    net.cut_store("b");
    for (balance, [old, new]) in (2..).zip([["a", "c"], ["c", "d"]]) {
        sleep(secs(5)).await;
        net.start(new).await;
        net.open_store(new).await.unwrap();
        kind.start(&net, new).await.unwrap();
        sleep(secs(1)).await;
        net.stop(old).await;
        assert_eq!(kind.add(&net, "b").await, Ok(balance));
    }
}

#[tokio::test(start_paused = true)]
async fn the_proof_of_a_new_host_waits_for_no_renewal() {
    let net = Kind::Entities.production().await;
    for node in ["c", "d", "e"] {
        net.start(node).await;
        net.open_store(node).await.unwrap();
        let began = Instant::now();
        Kind::Entities.start(&net, node).await.unwrap();
        assert!(began.elapsed() < millis(200), "{:?}", began.elapsed());
    }
}
