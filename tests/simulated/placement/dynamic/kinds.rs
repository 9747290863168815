//! A dynamic child can do all that a fixed one can.

use std::cell::Cell;

use noex::Share;
use noex::prelude::*;
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

use super::feed::{Feed, FeedClient, JOURNAL, alive};
use super::fleet::{
    FAILOVER, Fleet, HOSTS, Storage, child, feeds, simulate, supervisor, with_and_without_store,
};

#[derive(Serialize, Deserialize)]
struct Tally(u32);

#[noex::server(movable, protocol = "tally")]
impl Tally {
    const fn init() -> Self {
        Self(0)
    }

    #[call]
    fn count(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[derive(Serialize, Deserialize)]
struct Cursor(u32);

#[noex::server(durable, protocol = "cursor")]
impl Cursor {
    const fn init() -> Self {
        Self(0)
    }

    #[call]
    fn advance(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

fn cursor(id: &str, _url: String) -> ChildSpec {
    ChildSpec::new(id, || Cursor::start(()))
}

#[derive(Serialize, Deserialize)]
struct Bookmark(String);

#[noex::server(durable, protocol = "bookmark")]
impl Bookmark {
    const fn init(url: String) -> Self {
        Self(url)
    }

    #[call]
    fn target(&self) -> String {
        self.0.clone()
    }

    #[call]
    fn reset(&mut self, url: String) {
        *self = Self::init(url);
    }
}

/// Returns a supervisor whose worker is named `worker`.
pub(super) fn subtree(id: &str, url: String) -> ChildSpec {
    let args = (id.to_owned(), url);
    let worker = ChildSpec::new("worker", move || {
        Feed::start(args.clone()).name(Global("worker"))
    });
    ChildSpec::supervisor(id, move || {
        Supervisor::builder().child(worker.clone()).start()
    })
}

/// Casts to `name` faster than it works, during a restart of the child and a deployment.
async fn assert_no_cast_is_lost(fleet: &Fleet, name: &'static str) {
    let is_done = Cell::new(false);
    let disturb = async {
        sleep(secs(1)).await;
        fleet.call(feeds().restart_child("acme")).await.unwrap();
        fleet.deploy(&HOSTS).await;
        is_done.set(true);
    };
    let send = async {
        let mut sent = 0;
        while !is_done.get() {
            Global(name).note(sent, millis(30)).unwrap();
            sent += 1;
            sleep(millis(20)).await;
        }
        sent
    };
    let ((), sent) = tokio::join!(disturb, fleet.call(send));
    sleep(secs(20)).await;
    JOURNAL.with_borrow(|journal| assert_eq!(journal.notes, Vec::from_iter(0..sent)));
}

#[test]
fn contract_c97_a_child_moves_with_its_mailbox() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        fleet.start("acme").await.unwrap();
        assert_no_cast_is_lost(&fleet, "feeds/acme").await;
    });
}

#[test]
fn contract_c97_a_child_can_be_a_supervisor() {
    with_and_without_store(async |storage| {
        let program = DistributedSupervisor::dynamic("feeds", subtree);
        let fleet = Fleet::with(storage, &HOSTS, program).await;
        fleet.start("acme").await.unwrap();
        assert_no_cast_is_lost(&fleet, "worker").await;

        fleet.terminate("acme").await.unwrap();
        assert_eq!(alive(), []);
        let call = async { Global("worker").url().await };
        assert_eq!(fleet.call(call).await, Err(CallError::NoProcess));
    });
}

#[test]
fn contract_c97_a_movable_child_keeps_its_state_until_it_is_terminated() {
    with_and_without_store(async |storage| {
        let tally = |id: &str, _url: String| ChildSpec::new(id, || Tally::start(()));
        let fleet = Fleet::with(
            storage,
            &["a"],
            DistributedSupervisor::dynamic("feeds", tally),
        )
        .await;
        let count = async |id: &str| fleet.call(async { child(id).count().await }).await;
        let ids = fleet.establish(6).await;
        for id in &ids {
            assert_eq!(count(id).await, Ok(1));
        }

        fleet.join("b").await;
        sleep(secs(20)).await;
        let children = fleet.call(feeds().which_children()).await.unwrap();
        let nodes = children.into_iter().filter_map(|child| child.node);
        assert_eq!(nodes.filter(|node| node.name() == "b").count(), 3);
        fleet.deploy(&["a", "b"]).await;
        for id in &ids {
            assert_eq!(count(id).await, Ok(2));
            fleet.terminate(id).await.unwrap();
            fleet.start(id).await.unwrap();
            assert_eq!(count(id).await, Ok(1));
        }
    });
}

#[test]
fn contract_c97_a_durable_child_keeps_its_state_through_a_crash_and_a_termination() {
    simulate(async {
        let program = DistributedSupervisor::dynamic("feeds", cursor);
        let fleet = Fleet::with(Storage::Shared, &HOSTS, program).await;
        let advance = async |id: &str| fleet.call(async { child(id).advance().await }).await;
        let ids = fleet.establish(6).await;
        for id in &ids {
            assert_eq!(advance(id).await, Ok(1));
        }
        fleet.net.kill("a");
        fleet.net.kill("b");
        sleep(FAILOVER).await;
        for id in &ids {
            assert_eq!(advance(id).await, Ok(2));
            fleet.terminate(id).await.unwrap();
            fleet.start(id).await.unwrap();
            assert_eq!(advance(id).await, Ok(3));
        }
    });
}

#[test]
fn contract_c97_a_durable_child_ignores_new_arguments_until_it_is_reset() {
    simulate(async {
        let bookmark =
            |id: &str, url: String| ChildSpec::new(id, move || Bookmark::start(url.clone()));
        let program = DistributedSupervisor::dynamic("feeds", bookmark);
        let fleet = Fleet::with(Storage::Shared, &HOSTS, program).await;
        let target = async || {
            fleet
                .call(async { child("acme").target().await })
                .await
                .unwrap()
        };
        fleet.start_on("a", "acme", "old").await.unwrap();
        assert_eq!(target().await, "old");
        fleet.terminate("acme").await.unwrap();
        fleet.start_on("a", "acme", "new").await.unwrap();
        assert_eq!(target().await, "old");

        let reset = async { child("acme").reset("new".into()).await };
        fleet.call(reset).await.unwrap();
        fleet.deploy(&HOSTS).await;
        assert_eq!(target().await, "new");
    });
}

#[test]
fn a_durable_child_without_a_store_is_refused_with_the_cause() {
    simulate(async {
        let program = DistributedSupervisor::dynamic("feeds", cursor);
        let fleet = Fleet::with(Storage::None, &HOSTS, program).await;
        let error = fleet.start("acme").await.unwrap_err().to_string();
        assert!(error.contains("store"), "{error}");
        assert_eq!(fleet.listed().await, [""; 0]);
    });
}

#[test]
fn contract_c97_children_spread_over_the_hosts_and_respect_shares() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::with(storage, &HOSTS, supervisor().rebalance()).await;
        let loads = || HOSTS.map(|host| alive().iter().filter(|copy| copy.node == host).count());
        fleet.net.node("a").set_share(Share::percent(0.0));
        sleep(secs(2)).await;
        let ids = fleet.establish(12).await;
        assert_eq!(loads(), [0, 6, 6]);
        JOURNAL.with_borrow(|journal| assert!(journal.copies.iter().all(|copy| copy.node != "a")));

        fleet.net.node("a").set_share(Share::OFF);
        fleet.net.node("b").set_share(Share::percent(0.0));
        sleep(secs(30)).await;
        assert_eq!(loads(), [6, 0, 6]);
        fleet.assert_runs(&ids).await;
    });
}

#[test]
fn a_reused_id_gets_its_new_arguments_and_no_old_message() {
    with_and_without_store(async |storage| {
        let fleet = Fleet::new(storage).await;
        fleet.start_on("a", "acme", "old").await.unwrap();
        fleet.net.settle().await;
        for number in 0..20 {
            fleet
                .call(async { child("acme").note(number, secs(1)) })
                .await
                .unwrap();
        }
        fleet.terminate("acme").await.unwrap();
        let handled = JOURNAL.with_borrow(|journal| journal.notes.clone());
        fleet.start("acme").await.unwrap();
        sleep(secs(10)).await;
        fleet.assert_runs(&["acme"]).await;
        JOURNAL.with_borrow(|journal| assert_eq!(journal.notes, handled));
    });
}
