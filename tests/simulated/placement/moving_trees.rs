//! What the workers of a tree keep when it moves, and the calls between them that can't wait.
//!
//! Node "a" only sends. The tree starts on "b", and "c" is the next host.

use std::sync::Arc;

use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::supervisor::{PartitionSupervisor, RestartDelay, SupervisorBuilder};
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use parking_lot::Mutex;
use test_servers::fragile::{BROKEN, Fragile, FragileClient, Health};
use test_servers::lists::{millis, secs};
use tokio::time::{Duration, Instant, sleep};

use crate::failing::Ward;

#[derive(Serialize, Deserialize)]
struct Counter(u32);

#[noex::server(movable, protocol = "moving-counter")]
impl Counter {
    const fn init() -> Self {
        Self(0)
    }

    #[cast]
    async fn add(&mut self, time: Duration) {
        sleep(time).await;
        self.0 += 1;
    }

    #[cast]
    fn add_later(&self, delay: Duration, cx: &mut Context<Self>) {
        cx.cast_after(delay, CounterCast::Tick);
    }

    #[cast]
    const fn tick(&mut self) {
        self.0 += 1;
    }

    #[call]
    const fn total(&self) -> u32 {
        self.0
    }
}

/// Has a cast that can't be encoded.
struct Doer;

#[noex::server]
impl Doer {
    const fn init() -> Self {
        Self
    }

    #[cast]
    async fn count(&self, done: NodeLocal<Arc<Mutex<u32>>>) {
        sleep(millis(10)).await;
        *done.lock() += 1;
    }
}

/// The results of the calls that the peers have made.
type Results = Arc<Mutex<Vec<Result<(), CallError>>>>;

/// What a peer does besides handling messages.
#[derive(Clone, Copy, Default)]
struct Habits {
    init_time: Duration,
    calls_in_init: Option<&'static str>,
    calls_in_terminate: Option<&'static str>,
}

struct Peer(Results, Habits);

#[noex::server]
impl Peer {
    async fn init(results: Results, habits: Habits) -> Self {
        sleep(habits.init_time).await;
        let peer = Self(results, habits);
        if let Some(name) = habits.calls_in_init {
            peer.ask(name).await;
        }
        peer
    }

    /// Calls `next` before it replies.
    #[call]
    async fn relay(&self, next: Option<String>) {
        if let Some(next) = next {
            self.ask(&next).await;
        }
    }

    #[cast]
    async fn forward(&self, next: String) {
        sleep(millis(10)).await;
        self.ask(&next).await;
    }

    #[terminate]
    async fn terminate(&mut self) {
        if let Some(name) = self.1.calls_in_terminate {
            self.ask(name).await;
        }
    }
}

impl Peer {
    /// Calls the first name of `path`, which passes the call on to the rest.
    async fn ask(&self, path: &str) {
        let (name, next) = match path.split_once('>') {
            Some((name, next)) => (name, Some(next.to_owned())),
            None => (path, None),
        };
        let result = Self::at(Global(name)).relay(next).await;
        self.0.lock().push(result);
    }
}

fn peer(name: &'static str, results: &Results, habits: Habits) -> ChildSpec {
    let results = Arc::clone(results);
    ChildSpec::new(name, move || {
        Peer::start((Arc::clone(&results), habits)).name(Global(name))
    })
}

fn global(name: &'static str) -> ChildSpec {
    ChildSpec::new(name, move || Counter::start(()).name(Global(name)))
}

fn local(id: &'static str, name: &'static str) -> ChildSpec {
    ChildSpec::new(id, move || Counter::start(()).name(name))
}

fn fragile(ward: &Arc<Ward>) -> ChildSpec {
    let around = ward.shared();
    ChildSpec::new("fragile", move || {
        Fragile::start(Arc::clone(&around)).name(Global("fragile"))
    })
}

fn supervisor(id: &'static str, builder: SupervisorBuilder) -> ChildSpec {
    ChildSpec::supervisor(id, move || builder.clone().start())
}

async fn host(net: &TestCluster, node: &str, tree: &SupervisorBuilder) {
    net.start(node).await;
    let trees = DistributedSupervisor::builder("trees").child(supervisor("shop", tree.clone()));
    net.run_on(node, trees.start()).await.unwrap();
    net.settle().await;
    sleep(secs(2)).await;
}

async fn deploy(tree: &SupervisorBuilder) -> TestCluster {
    let net = cluster(1).await;
    host(&net, "b", tree).await;
    host(&net, "c", tree).await;
    net
}

/// Stops a node, and returns how many states it has lost.
async fn stop(net: &TestCluster, name: &str) -> u64 {
    let node = net.node(name);
    net.stop(name).await;
    node.local().event_count(EventKind::StateLost)
}

async fn add(net: &TestCluster, node: &str, counter: impl CounterClient, count: u32) {
    let casts = async {
        for _ in 0..count {
            counter.add(millis(10)).unwrap();
        }
    };
    net.run_on(node, casts).await;
    sleep(millis(20)).await;
}

async fn total(net: &TestCluster, node: &str, counter: impl CounterClient) -> u32 {
    let call = async { counter.total().timeout(secs(60)).await };
    net.run_on(node, call).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_worker_keeps_its_casts_and_its_state_when_its_tree_moves() {
    let inner = Supervisor::builder().child(global("deep"));
    let tree = Supervisor::builder()
        .child(global("top"))
        .child(supervisor("inner", inner));
    let net = deploy(&tree).await;
    for name in ["top", "deep"] {
        add(&net, "a", Counter::at(Global(name)), 1_000).await;
    }
    assert_eq!(stop(&net, "b").await, 0);
    for name in ["top", "deep"] {
        assert_eq!(total(&net, "a", Counter::at(Global(name))).await, 1_000);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_workers_without_a_global_name_handle_their_backlog_and_keep_their_states() {
    let inner = Supervisor::builder().child(local("counter", "deep"));
    let tree = Supervisor::builder()
        .child(local("counter", "top"))
        .child(supervisor("inner", inner));
    let net = deploy(&tree).await;
    let timer = async { Counter::at("top").add_later(secs(20)) };
    net.run_on("b", timer).await.unwrap();
    add(&net, "b", Counter::at("top"), 300).await;
    add(&net, "b", Counter::at("deep"), 200).await;
    assert_eq!(stop(&net, "b").await, 0);

    sleep(secs(1)).await;
    assert_eq!(total(&net, "c", Counter::at("top")).await, 300);
    assert_eq!(total(&net, "c", Counter::at("deep")).await, 200);
    sleep(secs(20)).await;
    assert_eq!(total(&net, "c", Counter::at("top")).await, 301);
}

#[tokio::test(start_paused = true)]
async fn the_states_of_workers_survive_the_restart_of_the_only_host() {
    let tree = Supervisor::builder().children([global("far"), local("near", "near")]);
    let net = cluster(1).await;
    host(&net, "b", &tree).await;
    add(&net, "a", Counter::at(Global("far")), 3).await;
    add(&net, "b", Counter::at("near"), 4).await;
    assert_eq!(stop(&net, "b").await, 0);

    host(&net, "c", &tree).await;
    assert_eq!(total(&net, "a", Counter::at(Global("far"))).await, 3);
    assert_eq!(total(&net, "c", Counter::at("near")).await, 4);
}

#[tokio::test(start_paused = true)]
async fn a_state_that_has_moved_survives_the_failed_start_of_a_sibling() {
    let ward = Arc::<Ward>::default();
    let workers = [global("far"), local("near", "near"), fragile(&ward)];
    let net = deploy(&Supervisor::builder().children(workers)).await;
    add(&net, "a", Counter::at(Global("far")), 3).await;
    add(&net, "b", Counter::at("near"), 4).await;

    ward.set(&["c"], BROKEN);
    net.stop("b").await;
    sleep(secs(10)).await;
    ward.set(&["c"], Health::Good);
    sleep(secs(30)).await;
    assert_eq!(total(&net, "a", Counter::at(Global("far"))).await, 3);
    assert_eq!(total(&net, "c", Counter::at("near")).await, 4);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_worker_loses_only_its_own_state() {
    let net = deploy(&Supervisor::builder().children([global("good"), global("hung")])).await;
    let hang = async { Counter::at(Global("hung")).add(secs(9_999)) };
    net.run_on("a", hang).await.unwrap();
    add(&net, "a", Counter::at(Global("hung")), 5).await;
    add(&net, "a", Counter::at(Global("good")), 3).await;
    assert_eq!(stop(&net, "b").await, 1);
    assert_eq!(total(&net, "a", Counter::at(Global("hung"))).await, 5);
    assert_eq!(total(&net, "a", Counter::at(Global("good"))).await, 3);
}

#[tokio::test(start_paused = true)]
async fn the_state_of_a_worker_that_the_next_version_lacks_is_logged_as_lost() {
    let net = cluster(1).await;
    host(&net, "b", &Supervisor::builder().child(local("old", "n"))).await;
    host(&net, "c", &Supervisor::builder().child(local("new", "n"))).await;
    add(&net, "b", Counter::at("n"), 3).await;
    assert_eq!(stop(&net, "b").await, 0);
    sleep(secs(1)).await;
    assert_eq!(total(&net, "c", Counter::at("n")).await, 0);
    assert_eq!(net.node("c").local().event_count(EventKind::StateLost), 1);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_stops_reports_no_loss_for_a_tree_with_nothing_but_names() {
    let worker = peer("one", &Results::default(), Habits::default());
    let net = deploy(&Supervisor::builder().child(worker)).await;
    for node in ["b", "c", "a"] {
        assert_eq!(stop(&net, node).await, 0, "{node}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_workers_that_call_each_other_in_init_and_terminate_do_not_hold_up_a_move() {
    let results = Results::default();
    let calling = |name| Habits {
        calls_in_init: Some(name),
        calls_in_terminate: Some(name),
        ..Habits::default()
    };
    let tree = Supervisor::builder()
        .child(peer("one", &results, calling("two")))
        .child(peer("two", &results, calling("one")));
    let net = deploy(&tree).await;
    results.lock().clear();

    let began = Instant::now();
    net.stop("b").await;
    let call = async { Peer::at(Global("two")).relay(None).await };
    net.run_on("a", call).await.unwrap();
    assert!(began.elapsed() < secs(1), "{:?}", began.elapsed());
    let refused = || Err(CallError::NoProcess);
    assert_eq!(*results.lock(), [Ok(()), refused(), refused(), Ok(())]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_call_that_blocks_the_start_of_a_tree_through_another_worker_fails_at_once()
{
    let results = Results::default();
    let second = Habits {
        calls_in_init: Some("one>three"),
        ..Habits::default()
    };
    let tree = Supervisor::builder()
        .child(peer("one", &results, Habits::default()))
        .child(peer("two", &results, second))
        .child(peer("three", &results, Habits::default()));
    let net = deploy(&tree).await;
    results.lock().clear();

    net.stop("b").await;
    sleep(millis(500)).await;
    assert_eq!(*results.lock(), [Err(CallError::NoProcess), Ok(())]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_worker_that_needs_a_later_sibling_fails_one_call_and_keeps_its_backlog() {
    let results = Results::default();
    let slow = Habits {
        init_time: secs(1),
        ..Habits::default()
    };
    let tree = Supervisor::builder()
        .child(peer("one", &results, Habits::default()))
        .child(peer("two", &results, slow));
    let net = deploy(&tree).await;
    let casts = async {
        for _ in 0..500 {
            Peer::at(Global("one")).forward("two".into()).unwrap();
        }
    };
    net.run_on("a", casts).await;
    sleep(millis(50)).await;

    let began = Instant::now();
    net.stop("b").await;
    assert!(began.elapsed() < secs(2), "{:?}", began.elapsed());
    sleep(secs(10)).await;
    let results = results.lock();
    let errors = Vec::from_iter(results.iter().filter_map(|result| result.clone().err()));
    assert_eq!(errors, [CallError::NoProcess]);
    assert_eq!(results.len(), 500);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_no_node_waits_for_a_worker_that_backs_off() {
    let ward = Arc::<Ward>::default();
    let delay = RestartDelay {
        first: secs(20),
        max: secs(20),
    };
    let tree = Supervisor::builder().restart_delay(delay);
    let net = deploy(&tree.child(fragile(&ward))).await;
    net.run_on("a", async { Global("fragile").crash() })
        .await
        .unwrap();
    sleep(secs(1)).await;

    let call = |node| net.run_on(node, async { Global("fragile").node_name().await });
    for (node, note) in [("b", 7), ("a", 8), ("c", 9)] {
        let began = Instant::now();
        assert_eq!(call(node).await, Err(CallError::NoProcess));
        assert!(began.elapsed() < millis(100));
        let cast = async { Global("fragile").note(note) };
        net.run_on(node, cast).await.unwrap();
    }

    sleep(secs(20)).await;
    for node in ["a", "b"] {
        assert_eq!(call(node).await.unwrap(), "b");
    }
    let mut notes = ward.notes();
    notes.sort_unstable();
    assert_eq!(notes, [7, 8, 9]);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_under_way_fails_when_its_worker_begins_to_back_off() {
    let ward = Arc::<Ward>::default();
    let net = deploy(&Supervisor::builder().child(fragile(&ward))).await;
    sleep(secs(10)).await;
    ward.set(&["b"], BROKEN);

    let began = Instant::now();
    let call = async {
        Global("fragile").crash().unwrap();
        Global("fragile").node_name().await
    };
    assert_eq!(net.run_on("a", call).await, Err(CallError::NoProcess));
    assert!(began.elapsed() < millis(500), "{:?}", began.elapsed());
}

/// A tree with three pools: of workers, of workers with global names, and of supervisors.
fn pools(size: usize) -> SupervisorBuilder {
    let pool = |name| PartitionSupervisor::new(name).partitions(size.try_into().unwrap());
    let plain = pool("plain").builder(|_| Counter::start(()));
    let named =
        pool("named").builder(|number| Counter::start(()).name(Global(format!("far.{number}"))));
    let deep = pool("deep").builder_of_supervisors(|number| {
        let start = move || Counter::start(()).name(format!("below.{number}"));
        let worker = ChildSpec::new("counter", start);
        Supervisor::builder().child(worker).start()
    });
    Supervisor::builder()
        .child(supervisor("plain", plain))
        .child(supervisor("named", named))
        .child(supervisor("deep", deep))
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_states_of_a_pool_only_move_to_a_pool_of_the_same_size() {
    const WORKERS: [&str; 3] = ["plain.1", "named.1", "below.1"];
    for (size, expected, lost) in [(3, 5, 0), (2, 0, 9), (4, 0, 9)] {
        let net = cluster(1).await;
        host(&net, "b", &pools(3)).await;
        host(&net, "c", &pools(size)).await;
        for name in WORKERS {
            add(&net, "b", Counter::at(name), 4).await;
            let timer = async { Counter::at(name).add_later(secs(5)) };
            net.run_on("b", timer).await.unwrap();
        }
        assert_eq!(stop(&net, "b").await, 0);

        sleep(secs(10)).await;
        for name in WORKERS {
            let total = total(&net, "c", Counter::at(name)).await;
            assert_eq!(total, expected, "{name} of {size}");
        }
        let logged = net.node("c").local().event_count(EventKind::StateLost);
        assert_eq!(logged, lost);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_worker_has_5_s_for_messages_that_can_not_move() {
    let doer = ChildSpec::new("doer", || Doer::start(()).name(Global("doer")));
    let net = deploy(&Supervisor::builder().child(doer)).await;
    let done = Arc::<Mutex<u32>>::default();
    let casts = async {
        for _ in 0..400 {
            let done = NodeLocal(Arc::clone(&done));
            Doer::at(Global("doer")).count(done).unwrap();
        }
    };
    net.run_on("b", casts).await;
    net.stop("b").await;
    assert_eq!(*done.lock(), 400);
}
