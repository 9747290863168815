//! Nodes with different stores in one cluster, and different clusters in one store.

use std::sync::{Arc, Mutex};

use noex::gen_server::Whereis;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_durable::ClusterName;
use noex_durable::backend::auxiliary_tables::AuxiliaryTables;
use noex_durable::backend::{
    Answer, Backend, Beat, Commit, DueRows, Key, LeaseId, Replacement, Scan, StateInfo, StoredRow,
    StoredTime,
};
use test_servers::lists::{events, millis, secs};
use tokio::time::{sleep, timeout};

use crate::one_node::{Purse, PurseClient, host};

/// A durable server of another kind than [`Purse`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Jar(u64);

#[noex::server(entity, durable, protocol = "jar")]
impl Jar {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    const fn fill(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

/// What a node knows of a [`Purse`] if its program has only the messages.
struct Plain;

#[noex::server(protocol = "purse")]
impl Plain {
    const fn init() -> Self {
        Self
    }

    #[call]
    fn coins(&self) -> u64 {
        unreachable!("it is never started")
    }
}

/// The store of another test cluster, with an id of its own.
#[derive(Debug)]
struct Database {
    id: u64,
    store: Store,
    /// The store that the next renewal closes, as another thread can at any moment.
    to_close: Mutex<Option<Store>>,
    _owner: TestCluster,
}

impl Database {
    async fn new(id: u64) -> Arc<Self> {
        let owner = cluster(1).await;
        let store = owner.open_store("a").await.unwrap();
        Arc::new(Self {
            id,
            store,
            to_close: Mutex::default(),
            _owner: owner,
        })
    }

    async fn open(self: &Arc<Self>, net: &TestCluster, node: &str) {
        let opened = Store::open(net.node(node).local(), Arc::clone(self) as _).await;
        opened.unwrap();
    }
}

impl Backend for Database {
    fn id(&self) -> u64 {
        self.id
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn begin_lease(&self) -> Answer<'_, LeaseId> {
        self.store.backend().begin_lease()
    }

    fn renew<'a>(&'a self, lease: LeaseId, expired: &'a [Beat]) -> Answer<'a, Vec<Beat>> {
        let to_close = self.to_close.lock().unwrap().take();
        if let Some(store) = to_close {
            store.abort();
        }
        self.store.backend().renew(lease, expired)
    }

    fn close(&self, lease: LeaseId) -> Answer<'_, ()> {
        self.store.backend().close(lease)
    }

    fn write(&self, lease: LeaseId, rows: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        self.store.backend().write(lease, rows)
    }

    fn replace(&self, lease: LeaseId, replacements: Arc<[Replacement]>) -> Answer<'_, Vec<Key>> {
        self.store.backend().replace(lease, replacements)
    }

    fn read<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<StoredRow>>> {
        self.store.backend().read(keys)
    }

    fn scan<'a>(&'a self, scan: &'a Scan) -> Answer<'a, Vec<StateInfo>> {
        self.store.backend().scan(scan)
    }

    fn are_due<'a>(&'a self, rows: &'a [DueRows], due_by: StoredTime) -> Answer<'a, Vec<bool>> {
        self.store.backend().are_due(rows, due_by)
    }

    fn kinds(&self) -> Answer<'_, Vec<String>> {
        self.store.backend().kinds()
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        self.store.backend().auxiliary()
    }
}

/// Starts the nodes "a" and "b", each with its own store, and "c" without one.
async fn two_stores() -> (TestCluster, [Arc<Database>; 2]) {
    let stores = [Database::new(1).await, Database::new(2).await];
    let net = cluster(3).await;
    stores[0].open(&net, "a").await;
    stores[1].open(&net, "b").await;
    (net, stores)
}

/// Starts the clusters "a" and "b" with one store. Each has one node, which has its name.
async fn two_clusters(names: [&str; 2]) -> TestCluster {
    let net = cluster(2).await;
    net.split(&["a"]);
    sleep(secs(30)).await;
    for (node, name) in ["a", "b"].into_iter().zip(names) {
        let name = Arc::new(ClusterName(name.into()));
        net.node(node).local().extend(name);
        net.open_store(node).await.unwrap();
    }
    net
}

/// Starts a supervisor with a purse for each of the cluster-wide `names`.
async fn supervise(net: &TestCluster, node: &str, names: &[&'static str]) {
    let child =
        |&name: &&'static str| ChildSpec::new(name, move || Purse::start(0).name(Global(name)));
    let supervisor = Supervisor::builder().children(names.iter().map(child));
    net.run_on(node, supervisor.start()).await.unwrap();
}

async fn add(net: &TestCluster, node: &str, name: &str, coins: u64) -> Result<u64, CallError> {
    net.run_on(node, Purse::at(Global(name)).add(coins)).await
}

async fn start_child(net: &TestCluster, node: &str, id: &'static str) -> Result<(), StartError> {
    let child = ChildSpec::new(id, || Purse::start(0));
    let supervisor = DistributedSupervisor::builder("s").child(child);
    net.run_on(node, supervisor.start()).await.map(drop)
}

fn is_told_what_to_do<T>(started: Result<T, StartError>) -> bool {
    started.is_err_and(|it| it.to_string().contains("its own database or schema"))
}

#[tokio::test(start_paused = true)]
async fn contract_c65_if_two_stores_have_states_of_a_type_neither_answers() {
    let (net, [right, wrong]) = two_stores().await;
    net.run_on("a", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("a", Purse::of(1).add(100)).await, Ok(100));
    net.stop("a").await;
    net.run_on("b", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("b", Purse::of(1).add(1)).await, Ok(1));

    // The wrong store starts first, and again while the right one is there.
    for node in ["b", "a", "b"] {
        if node == "a" {
            net.start("a").await;
            right.open(&net, "a").await;
            net.run_on("a", Jar::host(())).await.unwrap();
        } else {
            net.restart("b").await;
            wrong.open(&net, "b").await;
        }
        net.run_on(node, Purse::host(())).await.unwrap();
        sleep(secs(2)).await;
    }
    for node in ["a", "b", "c"] {
        let answer = net.run_on(node, Purse::of(1).add(1)).await;
        assert_eq!(answer, Err(CallError::NoHost), "{node}");
    }
    assert_eq!(events(&net, "a", EventKind::WrongStore), 1);
    assert_eq!(net.run_on("b", Jar::of(1).fill()).await, Ok(1));

    net.stop("b").await;
    net.restart("a").await;
    right.open(&net, "a").await;
    net.run_on("a", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("c", Purse::of(1).coins()).await, Ok(100));
}

#[tokio::test(start_paused = true)]
async fn states_of_another_type_do_not_make_a_store_win() {
    let (net, [right, _wrong]) = two_stores().await;
    net.run_on("a", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("a", Purse::of(1).add(100)).await, Ok(100));
    net.stop("a").await;
    net.run_on("b", Jar::host(())).await.unwrap();
    net.run_on("b", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("b", Jar::of(1).fill()).await, Ok(1));
    sleep(secs(2)).await;

    net.start("a").await;
    right.open(&net, "a").await;
    net.run_on("a", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("a", Purse::of(1).coins()).await, Ok(100));
    let answer = net.run_on("b", Purse::of(1).coins()).await;
    assert_eq!(answer, Err(CallError::NoHost));
    assert_eq!(net.run_on("b", Jar::of(1).fill()).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_loses_a_name_keeps_its_other_servers_and_never_takes_the_name() {
    let (net, _stores) = two_stores().await;
    supervise(&net, "a", &["shared"]).await;
    assert_eq!(add(&net, "a", "shared", 100).await, Ok(100));
    net.settle().await;
    supervise(&net, "b", &["own", "shared"]).await;
    assert_eq!(add(&net, "b", "shared", 1).await, Err(CallError::NoHost));
    assert_eq!(add(&net, "c", "shared", 0).await, Ok(100));
    assert_eq!(add(&net, "b", "own", 1).await, Ok(1));

    // The caller need not know that the server is durable.
    let plain = Plain::at(Global("shared"));
    let answer = net.run_on("b", PlainClient::coins(&plain));
    assert_eq!(answer.await, Err(CallError::NoHost));
    assert_eq!(Global("shared").whereis(net.node("b").local()), None);

    net.stop("a").await;
    assert_eq!(add(&net, "b", "shared", 0).await, Err(CallError::NoHost));
    sleep(secs(10)).await;
    assert_eq!(add(&net, "c", "shared", 0).await, Err(CallError::NoProcess));
    assert_eq!(add(&net, "c", "own", 1).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_name_never_answers_from_another_store_when_two_parts_of_a_cluster_meet() {
    let (net, [_, second]) = two_stores().await;
    net.split(&["a"]);
    sleep(secs(30)).await;
    supervise(&net, "a", &["of a", "shared"]).await;
    supervise(&net, "b", &["of b", "shared"]).await;
    assert_eq!(add(&net, "a", "shared", 100).await, Ok(100));
    assert_eq!(add(&net, "b", "shared", 7).await, Ok(7));

    net.heal();
    let call_until_refused = async |node, own| {
        for _ in 0..100_000 {
            match add(&net, node, "shared", 0).await {
                Ok(coins) => assert_eq!(coins, own, "{node}"),
                Err(CallError::NoHost) => return,
                Err(_server_has_ended) => {}
            }
            sleep(millis(1)).await;
        }
        panic!("{node} is not refused");
    };
    tokio::join!(call_until_refused("a", 100), call_until_refused("b", 7));
    sleep(secs(10)).await;
    assert_eq!(add(&net, "c", "of a", 1).await, Ok(1));
    assert_eq!(add(&net, "c", "of b", 1).await, Ok(1));

    // A restart does not decide between the stores.
    net.stop("b").await;
    net.start("b").await;
    sleep(secs(1)).await;
    second.open(&net, "b").await;
    supervise(&net, "b", &["shared"]).await;
    for node in ["a", "b", "c"] {
        assert_eq!(add(&net, node, "shared", 0).await, Err(CallError::NoHost));
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_that_only_init_has_written_does_not_stop_the_store_in_use() {
    for wrong in ["a", "b"] {
        let right = if wrong == "a" { "b" } else { "a" };
        let (net, _stores) = two_stores().await;
        net.split(&[wrong]);
        sleep(secs(30)).await;
        for node in [wrong, right] {
            supervise(&net, node, &["named"]).await;
            start_child(&net, node, "x").await.unwrap();
            sleep(secs(5)).await;
        }
        for name in ["named", "s/x"] {
            assert_eq!(add(&net, right, name, 100).await, Ok(100));
        }
        net.heal();
        sleep(secs(60)).await;
        for name in ["named", "s/x"] {
            assert_eq!(add(&net, right, name, 0).await, Ok(100), "{name}");
            assert_eq!(add(&net, "c", name, 0).await, Ok(100), "{name}");
            assert_eq!(add(&net, wrong, name, 0).await, Err(CallError::NoHost));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_standby_does_not_call_a_later_holder_with_another_store() {
    let (net, [first, _]) = two_stores().await;
    first.open(&net, "c").await;
    supervise(&net, "a", &["named"]).await;
    net.settle().await;
    supervise(&net, "c", &["named"]).await;
    assert_eq!(add(&net, "c", "named", 100).await, Ok(100));
    let store = Store::of(&net.node("c")).unwrap();
    let node = net.node("c");
    let holder = net.node("b").local().whereis("noex.store");
    let check = || {
        store
            .conflicts()
            .check_holder(node.local(), "named", holder)
    };
    assert_eq!(check(), Err(CallError::Draining));
    sleep(secs(1)).await;
    assert_eq!(check(), Err(CallError::NoHost));
}

#[tokio::test(start_paused = true)]
async fn a_host_starts_while_the_store_is_away_and_is_refused_later() {
    let net = two_clusters(["shop", "bank"]).await;
    net.run_on("a", Purse::host(())).await.unwrap();
    net.cut_store("b");
    let started = timeout(secs(4), net.run_on("b", Purse::host(()))).await;
    let host = started.unwrap().unwrap();
    let ended = net.node("b").local().ended(host.pid());
    net.heal();
    net.split(&["a"]);
    let reason = timeout(secs(30), ended).await.unwrap();
    assert!(reason.to_string().contains("its own database or schema"));
    assert_eq!(net.run_on("a", Purse::of(1).add(1)).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_host_that_has_stopped_does_not_refuse_another_cluster() {
    let net = two_clusters(["shop", "bank"]).await;
    let host = net.run_on("a", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("a", Purse::of(1).add(1)).await, Ok(1));
    let node = net.node("a");
    node.local().end_process(host.pid(), ExitReason::Shutdown);
    sleep(secs(1)).await;
    net.run_on("b", Purse::host(())).await.unwrap();
    sleep(secs(10)).await;
    assert_eq!(net.run_on("b", Purse::of(1).add(1)).await, Ok(2));
    assert!(is_told_what_to_do(net.run_on("a", Purse::host(())).await));
}

#[tokio::test(start_paused = true)]
async fn a_second_cluster_is_refused_only_for_the_servers_that_the_first_runs() {
    let net = two_clusters(["shop", "bank"]).await;
    net.run_on("a", Purse::host(())).await.unwrap();
    start_child(&net, "a", "x").await.unwrap();
    supervise(&net, "a", &["named"]).await;

    assert!(is_told_what_to_do(net.run_on("b", Purse::host(())).await));
    assert!(is_told_what_to_do(start_child(&net, "b", "x").await));
    let named = Purse::start(0).name(Global("named"));
    assert!(is_told_what_to_do(net.run_on("b", named).await));

    net.run_on("b", Jar::host(())).await.unwrap();
    start_child(&net, "b", "y").await.unwrap();
    assert_eq!(net.run_on("b", Jar::of(1).fill()).await, Ok(1));
    assert_eq!(net.run_on("a", Purse::of(1).add(1)).await, Ok(1));

    // The lease of the killed node is still in the store.
    net.kill("a");
    net.run_on("b", Purse::host(())).await.unwrap();
    assert_eq!(net.run_on("b", Purse::of(1).add(1)).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn two_clusters_that_start_at_the_same_time_do_not_both_get_a_type() {
    let net = two_clusters(["shop", "bank"]).await;
    let host = |node| net.run_on(node, Purse::host(()));
    let (one, other) = tokio::join!(host("a"), host("b"));
    assert!(is_told_what_to_do(one) || is_told_what_to_do(other));
}

#[tokio::test(start_paused = true)]
async fn the_sides_of_a_partition_are_not_refused() {
    let net = two_clusters(["noex", "noex"]).await;
    for node in ["a", "b"] {
        net.run_on(node, Purse::host(())).await.unwrap();
    }
    assert_eq!(net.run_on("a", Purse::of(1).add(1)).await, Ok(1));
    net.heal();
    sleep(secs(30)).await;
    assert_eq!(net.run_on("b", Purse::of(1).add(1)).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_node_calls_a_host_whose_node_names_no_store() {
    let net = cluster(2).await;
    host(&net, "b").await;
    net.run_on("b", Purse::of(1).add(100)).await.unwrap();
    let node = net.node("b");
    let comparer = node.local().whereis("noex.store").unwrap();
    node.local().end_process(comparer, ExitReason::Killed);
    net.open_store("a").await.unwrap();
    assert_eq!(net.run_on("a", Purse::of(1).coins()).await, Ok(100));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_is_closed_while_its_lease_runs_reports_no_lost_lease() {
    let database = Database::new(1).await;
    let net = cluster(1).await;
    database.open(&net, "a").await;
    let store = Store::of(net.node("a").local()).unwrap();
    *database.to_close.lock().unwrap() = Some(store.clone());

    sleep(secs(1)).await;

    assert!(!store.stats().is_available);
    assert_eq!(events(&net, "a", EventKind::LeaseLost), 0);
}
