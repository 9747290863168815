//! Distributed children while their nodes can't reach the store.

use std::sync::Arc;

use noex::prelude::*;
use noex::supervisor::DistributedSupervisorBuilder;
use noex::testing::{TestCluster, cluster};
use noex::{CallError, Pid};
use parking_lot::Mutex;
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::sleep;

const NODES: [&str; 3] = ["a", "b", "c"];

/// Never uses the store.
struct Socket;

#[noex::server]
impl Socket {
    fn init() -> Self {
        Self
    }

    #[call]
    fn process(&self, cx: &mut Context<Self>) -> Pid {
        cx.pid()
    }
}

#[derive(Serialize, Deserialize)]
struct Ledger;

#[noex::server(durable, protocol = "outage-ledger")]
impl Ledger {
    fn init() -> Self {
        Self
    }

    /// Leaves a trace without a reply or a commit, for which the server would have to wait.
    #[cast]
    fn mark(&self, cx: &mut Context<Self>) {
        *cx.node().extension::<Marks>().unwrap().0.lock() += 1;
    }
}

#[derive(Default)]
struct Marks(Mutex<usize>);

/// The nodes on which a task has run lately.
type Ticks = Arc<Mutex<Vec<String>>>;

fn socket(id: &str) -> ChildSpec {
    ChildSpec::new(id, || Socket::start(()))
}

/// Returns a tree whose only worker records its node ten times per second.
fn ticking_tree(node: &'static str, ticks: &Ticks) -> ChildSpec {
    async fn tick(node: &str, ticks: Ticks) {
        loop {
            ticks.lock().push(node.into());
            sleep(millis(100)).await;
        }
    }
    let ticks = Arc::clone(ticks);
    let task = ChildSpec::task("ticker", move || tick(node, Arc::clone(&ticks)));
    ChildSpec::supervisor("tree", move || {
        Supervisor::builder().child(task.clone()).start()
    })
}

/// Starts the supervisor on `a` first, so that this node gets the children that can't move.
async fn start(builder: impl Fn(&'static str) -> DistributedSupervisorBuilder) -> TestCluster {
    let net = cluster(3).await;
    for node in NODES {
        net.open_store(node).await.unwrap();
        net.run_on(node, builder(node).start()).await.unwrap();
        sleep(secs(5)).await;
    }
    net
}

async fn start_ticking_tree() -> (TestCluster, Ticks) {
    let ticks = Ticks::default();
    let net = start(|node| {
        DistributedSupervisor::builder("feeds")
            .child(ticking_tree(node, &ticks))
            .keep_running_in_store_outages()
    })
    .await;
    assert_eq!(running(&ticks).await, ["a"]);
    (net, ticks)
}

/// Returns the nodes on which the tree runs during the next second.
async fn running(ticks: &Ticks) -> Vec<String> {
    ticks.lock().clear();
    sleep(secs(1)).await;
    let mut nodes = ticks.lock().clone();
    nodes.sort();
    nodes.dedup();
    nodes
}

fn cut_store_of_all(net: &TestCluster) {
    for node in NODES {
        net.cut_store(node);
    }
}

async fn process_of(net: &TestCluster, name: &'static str) -> Result<Pid, CallError> {
    let call = async { Global(name).process().timeout(secs(1)).await };
    net.run_on("c", call).await
}

#[tokio::test(start_paused = true)]
async fn contract_c103_children_pause_in_a_store_outage_and_the_log_says_so() {
    let (log, _guard) = Log::start();
    let net = start(|_| DistributedSupervisor::builder("feeds").child(socket("one"))).await;
    let process = process_of(&net, "feeds/one").await.unwrap();

    cut_store_of_all(&net);
    sleep(secs(45)).await;
    process_of(&net, "feeds/one").await.unwrap_err();
    let lines = log.lines("store unavailable");
    assert!(lines[0].contains("children are paused"), "{lines:#?}");

    net.heal();
    sleep(secs(5)).await;
    assert_eq!(process_of(&net, "feeds/one").await, Ok(process));
}

#[tokio::test(start_paused = true)]
async fn contract_c103_children_that_opt_out_answer_throughout_a_store_outage() {
    let net = start(|_| {
        DistributedSupervisor::builder("feeds")
            .child(socket("one"))
            .keep_running_in_store_outages()
    })
    .await;
    let process = process_of(&net, "feeds/one").await.unwrap();

    for outage in [1, 120] {
        cut_store_of_all(&net);
        for second in 0..outage + 10 {
            if second == outage {
                net.heal();
            }
            assert_eq!(process_of(&net, "feeds/one").await, Ok(process));
            sleep(secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c103_dynamic_children_that_opt_out_keep_their_stored_list() {
    let builder = || {
        DistributedSupervisor::dynamic("feeds", |id, (): ()| socket(id))
            .keep_running_in_store_outages()
    };
    let net = start(|_| builder()).await;
    let feeds = DynamicChildren::<()>::of("feeds");
    let process = net.run_on("c", feeds.start_child("one", ())).await.unwrap();

    cut_store_of_all(&net);
    sleep(secs(45)).await;
    assert_eq!(process_of(&net, "feeds/one").await, Ok(process));

    net.heal();
    for node in NODES {
        net.kill(node);
    }
    net.start("c").await;
    net.open_store("c").await.unwrap();
    net.run_on("c", builder().start()).await.unwrap();
    sleep(secs(90)).await;
    process_of(&net, "feeds/one").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c103_durable_children_and_workers_pause_despite_the_opt_out() {
    let worker = ChildSpec::new("ledger", || Ledger::start(()).name(Global("nested")));
    let tree = ChildSpec::supervisor("tree", move || {
        Supervisor::builder().child(worker.clone()).start()
    });
    let net = start(|_| {
        DistributedSupervisor::builder("feeds")
            .child(ChildSpec::new("ledger", || Ledger::start(())))
            .child(tree.clone())
            .keep_running_in_store_outages()
    })
    .await;
    let marks = Arc::<Marks>::default();
    for node in NODES {
        net.node(node).local().extend(Arc::clone(&marks));
    }
    sleep(secs(30)).await;

    cut_store_of_all(&net);
    sleep(secs(4)).await;
    for name in ["feeds/ledger", "nested"] {
        let mark = async { Global(name).mark() };
        net.run_on("c", mark).await.unwrap();
    }
    sleep(secs(10)).await;
    assert_eq!(*marks.0.lock(), 0);

    net.heal();
    sleep(secs(5)).await;
    assert_eq!(*marks.0.lock(), 2);
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_child_that_opts_out_runs_on_one_side_of_a_partition() {
    let (net, ticks) = start_ticking_tree().await;
    net.split(&["a"]);
    ticks.lock().clear();
    sleep(secs(40)).await;
    let mut turns = ticks.lock().clone();
    turns.dedup();
    assert_eq!(turns.len(), 2, "{turns:?}");
    let nodes = running(&ticks).await;
    assert!(nodes == ["b"] || nodes == ["c"], "{nodes:?}");
}

#[tokio::test(start_paused = true)]
async fn contract_c103_a_child_that_opts_out_ends_with_the_lease_of_its_node() {
    let (net, ticks) = start_ticking_tree().await;
    net.split(&["a"]);
    net.cut_store("a");
    sleep(secs(40)).await;
    let both = running(&ticks).await;
    assert_eq!(both.len(), 2, "{both:?}");

    // Only the store comes back, so the registry can't end the old copy.
    net.heal();
    net.split(&["a"]);
    sleep(secs(5)).await;
    assert_eq!(running(&ticks).await, both[1..]);
}
