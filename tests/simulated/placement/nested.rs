//! Workers with global names below a distributed child.
//!
//! The tree has `back`, a sibling without a name, and a supervisor with `front`. Node "a" only sends.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::{RestartDelay, SupervisorBuilder};
use noex::testing::{self, TestCluster};
use noex_core::EventKind;
use noex_testkit::{quick_or_thorough, seeds};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const FRONT: Global<&str> = Global("front");
/// It looks like the name of another distributed child.
const BACK: Global<&str> = Global("trees/back");
const SHOP: Global<&str> = Global("trees/shop");

const SLOW: Duration = Duration::from_millis(300);
const PATIENCE: Duration = Duration::from_secs(300);

/// The numbers that the workers have recorded, on all nodes.
type Journal = Arc<Mutex<Vec<u32>>>;

struct Stage(Journal);

#[noex::server]
impl Stage {
    async fn init(journal: Journal, time: Duration) -> Self {
        sleep(time).await;
        Self(journal)
    }

    #[cast]
    async fn pass(&self, number: u32, time: Duration) {
        sleep(time).await;
        Self::at(BACK).record(number).await.unwrap();
    }

    #[cast]
    async fn work(&self, number: u32, time: Duration) {
        sleep(time).await;
        self.0.lock().push(number);
    }

    #[call]
    fn record(&self, number: u32) {
        self.0.lock().push(number);
    }

    #[cast]
    fn crash(&self) {
        panic!("on request");
    }

    #[cast]
    async fn hang(&self) {
        pending::<()>().await;
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) -> String {
        cx.node().id().name().to_owned()
    }

    #[terminate]
    async fn terminate(&mut self) {
        sleep(SLOW).await;
    }
}

#[derive(Serialize, Deserialize)]
struct Till(u32);

#[noex::server(durable, protocol = "till")]
impl Till {
    const fn init() -> Self {
        Self(0)
    }

    #[cast]
    async fn pay(&mut self) {
        sleep(Duration::from_millis(50)).await;
        self.0 += 1;
    }

    #[call]
    const fn total(&self) -> u32 {
        self.0
    }
}

struct Shop {
    net: TestCluster,
    journal: Journal,
    has_store: bool,
}

impl Shop {
    async fn new(seed: u64, has_store: bool) -> Self {
        let net = testing::cluster_with_seed(1, seed).await;
        net.set_delay(Duration::ZERO..=Duration::from_millis(5));
        let journal = Journal::default();
        Self {
            net,
            journal,
            has_store,
        }
    }

    /// Runs the usual tree on "b". "c" is the next host.
    async fn running() -> Self {
        let shop = Self::new(0, false).await;
        shop.first_host(&shop.tree(SLOW)).await;
        shop.host("c", &shop.tree(SLOW)).await;
        shop
    }

    fn stage(&self, name: Global<&'static str>) -> ChildSpec {
        let journal = Arc::clone(&self.journal);
        ChildSpec::new(name.0, move || {
            Stage::start((Arc::clone(&journal), SLOW)).name(name)
        })
    }

    fn tree(&self, sibling_time: Duration) -> SupervisorBuilder {
        let sibling = move || Stage::start((Journal::default(), sibling_time));
        let inner = Supervisor::builder().child(self.stage(FRONT));
        Supervisor::builder()
            .child(self.stage(BACK))
            .child(ChildSpec::new("sibling", sibling))
            .child(supervisor("inner", &inner))
    }

    async fn first_host(&self, tree: &SupervisorBuilder) {
        self.host("b", tree).await;
        self.on_client(SHOP.wait_for_holder()).await.unwrap();
        self.on_client(async { Supervisor::at(SHOP).count_children().await })
            .await
            .unwrap();
        sleep(SLOW).await;
    }

    async fn host(&self, node: &str, tree: &SupervisorBuilder) {
        self.net.start(node).await;
        if self.has_store {
            self.net.open_store(node).await.unwrap();
        }
        let trees = DistributedSupervisor::builder("trees").child(supervisor("shop", tree));
        self.net.run_on(node, trees.start()).await.unwrap();
        self.net.settle().await;
    }

    async fn on_client<T>(&self, work: impl Future<Output = T>) -> T {
        self.net.run_on("a", work).await
    }

    /// Gives `front` work for 20 s.
    async fn send_backlog(&self) {
        self.on_client(async {
            for number in 0..200 {
                Stage::at(FRONT)
                    .work(number, Duration::from_millis(100))
                    .unwrap();
            }
        })
        .await;
        sleep(Duration::from_millis(50)).await;
    }

    async fn place(&self, name: Global<&str>) -> Result<String, CallError> {
        self.on_client(async { Stage::at(name).place().timeout(PATIENCE).await })
            .await
    }

    /// Checks that `front` runs on `node`, and that these numbers were recorded once and in order.
    async fn check(&self, node: &str, numbers: std::ops::Range<u32>) {
        assert_eq!(self.place(FRONT).await.unwrap(), node);
        assert_eq!(*self.journal.lock(), Vec::from_iter(numbers));
    }

    /// Replaces the host twice under load. Each cast takes `front` the `handler_time`.
    async fn deploy(&self, tree: &SupervisorBuilder, handler_time: Duration, timeout: Duration) {
        self.first_host(tree).await;
        let mut sent = 0;
        let casts = async {
            loop {
                Stage::at(FRONT).pass(sent, handler_time).unwrap();
                sent += 1;
                sleep(Duration::from_millis(100)).await;
            }
        };
        let calls = async |name: Global<&'static str>| loop {
            Stage::at(name).place().timeout(timeout).await.unwrap();
            sleep(Duration::from_millis(100)).await;
        };
        let deployment = async {
            for (old, new) in [("b", "c"), ("c", "d")] {
                self.host(new, tree).await;
                sleep(Duration::from_secs(8)).await;
                self.net.stop(old).await;
            }
            sleep(Duration::from_secs(8)).await;
        };
        tokio::select! {
            biased;
            () = self.on_client(casts) => {}
            () = self.on_client(calls(FRONT)) => {}
            () = self.on_client(calls(BACK)) => {}
            () = deployment => {}
        }
        self.check("d", 0..sent).await;
    }
}

fn supervisor(id: &'static str, builder: &SupervisorBuilder) -> ChildSpec {
    let builder = builder.clone();
    ChildSpec::supervisor(id, move || builder.clone().start().name(id))
}

#[tokio::test(start_paused = true)]
async fn contract_c96_nested_workers_lose_no_message_in_a_deployment() {
    for seed in seeds(quick_or_thorough(0..2, 0..20)) {
        let shop = Shop::new(seed, seed % 2 == 1).await;
        shop.deploy(&shop.tree(SLOW), Duration::ZERO, Duration::from_secs(5))
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_nested_backlog_moves_and_waits_for_a_slow_sibling() {
    for seed in seeds(quick_or_thorough(0..2, 0..20)) {
        let shop = Shop::new(seed, seed % 2 == 1).await;
        let tree = shop.tree(Duration::from_secs(7));
        shop.deploy(&tree, SLOW, PATIENCE).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_workers_of_a_deeper_supervisor_lose_no_message() {
    let shop = Shop::new(0, false).await;
    let tree = Supervisor::builder().child(supervisor("middle", &shop.tree(SLOW)));
    shop.deploy(&tree, Duration::ZERO, Duration::from_secs(5))
        .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_nested_crash_loses_only_its_own_message() {
    // With more crashes, the inner supervisor gives up, and then the outer one.
    for crashes in [1, 5, 40] {
        for moves in [false, true] {
            let shop = Shop::running().await;
            shop.on_client(async {
                for number in 0..crashes {
                    Stage::at(FRONT).crash().unwrap();
                    Stage::at(FRONT).work(number, Duration::ZERO).unwrap();
                }
            })
            .await;
            if moves {
                shop.net.stop("b").await;
            }
            shop.check(if moves { "c" } else { "b" }, 0..crashes).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_survives_the_restart_of_a_supervisor_for_a_sibling() {
    for restarts in [0, 3] {
        let shop = Shop::new(0, false).await;
        let tree = shop.tree(SLOW).strategy(Strategy::OneForAll);
        shop.first_host(&tree.intensity(restarts, PATIENCE)).await;
        shop.send_backlog().await;
        shop.on_client(async { Stage::at(BACK).crash().unwrap() })
            .await;
        shop.check("b", 0..200).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_waits_for_its_restart_moves_with_its_messages() {
    let shop = Shop::new(0, false).await;
    let delay = RestartDelay {
        first: PATIENCE,
        max: PATIENCE,
    };
    let tree = Supervisor::builder()
        .restart_delay(delay)
        .child(shop.stage(FRONT));
    shop.first_host(&tree).await;
    shop.host("c", &tree).await;
    shop.on_client(async {
        Stage::at(FRONT).work(0, SLOW).unwrap();
        Stage::at(FRONT).crash().unwrap();
        Stage::at(FRONT).work(1, SLOW).unwrap();
        sleep(Duration::from_secs(10)).await;
        Stage::at(FRONT).work(2, SLOW).unwrap();
    })
    .await;
    shop.net.stop("b").await;
    shop.check("c", 0..3).await;
}

#[tokio::test(start_paused = true)]
async fn the_mailbox_of_a_hanging_worker_moves() {
    for shutdown in [Shutdown::default(), Shutdown::Unlimited] {
        let shop = Shop::new(0, false).await;
        let tree = Supervisor::builder().child(shop.stage(FRONT).shutdown(shutdown));
        shop.first_host(&tree).await;
        shop.host("c", &tree).await;
        shop.on_client(async { Stage::at(FRONT).hang().unwrap() })
            .await;
        shop.send_backlog().await;
        shop.net.stop("b").await;
        shop.check("c", 0..200).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_killed_supervisor_costs_at_most_the_current_message() {
    for (name, lost) in [("shop", 0), ("inner", 1)] {
        let shop = Shop::running().await;
        shop.send_backlog().await;
        let node = shop.net.node("b");
        let local = node.local();
        let pid = local.whereis(name).unwrap();
        local.exit(local.pid(), pid, ExitReason::Killed).unwrap();
        shop.check("b", lost..200).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_survives_the_restart_of_the_only_host() {
    let shop = Shop::new(0, false).await;
    shop.first_host(&shop.tree(SLOW)).await;
    shop.send_backlog().await;
    shop.net.stop("b").await;
    shop.host("c", &shop.tree(SLOW)).await;
    shop.check("c", 0..200).await;
}

#[tokio::test(start_paused = true)]
async fn a_backlog_is_handed_over_to_a_host_that_has_just_started() {
    let shop = Shop::new(0, false).await;
    let tree = shop.tree(SLOW);
    shop.first_host(&tree).await;
    shop.net.start("c").await;
    shop.net.settle().await;
    shop.send_backlog().await;

    let delay = Duration::from_millis(20);
    shop.net.set_delay(delay..=delay);
    let trees = DistributedSupervisor::builder("trees").child(supervisor("shop", &tree));
    shop.net.run_on("c", trees.start()).await.unwrap();
    let began = Instant::now();
    shop.net.stop("b").await;

    // A host that takes itself for the last one works on the backlog for 2.5 s, and then stops the
    // workers.
    let took = began.elapsed();
    assert!(took < Duration::from_secs(3), "{took:?}");
    shop.check("c", 0..200).await;
}

/// The stopping host takes itself for the last one, and leaves the backlog to a caretaker while the
/// next host is already asking for it.
#[tokio::test(start_paused = true)]
async fn a_backlog_reaches_a_host_that_joins_while_the_last_one_stops() {
    for seed in seeds(quick_or_thorough(0..8, 0..200)) {
        let shop = Shop::new(seed, false).await;
        let tree = shop.tree(SLOW);
        shop.first_host(&tree).await;
        shop.send_backlog().await;

        let delay = Duration::from_millis([1, 20, 100, 300][seed as usize % 4]);
        shop.net.set_delay(Duration::ZERO..=delay);
        let joins = async {
            sleep(Duration::from_millis(10 + seed * 470 % 4_000)).await;
            shop.host("c", &tree).await;
        };
        tokio::join!(shop.net.stop("b"), joins);
        sleep(Duration::from_secs(10)).await;
        shop.check("c", 0..200).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_version_with_another_tree_gets_the_backlog_and_frees_removed_names() {
    let shop = Shop::new(0, false).await;
    shop.first_host(&shop.tree(SLOW)).await;
    shop.host("c", &Supervisor::builder().child(shop.stage(FRONT)))
        .await;
    shop.send_backlog().await;
    shop.net.stop("b").await;
    assert_eq!(shop.place(BACK).await, Err(CallError::NoProcess));
    shop.check("c", 0..200).await;
}

#[tokio::test(start_paused = true)]
async fn the_name_of_a_terminated_worker_fails_calls_and_is_free() {
    for (child, name) in [(BACK.0, BACK), ("inner", FRONT)] {
        for (node, wait) in [("a", 0), ("b", 0), ("a", 2)] {
            let shop = Shop::running().await;
            let terminate = async { Supervisor::at(SHOP).terminate_child(child).await };
            shop.on_client(terminate).await.unwrap();
            sleep(Duration::from_secs(wait)).await;
            let began = Instant::now();
            assert_eq!(shop.place(name).await, Err(CallError::NoProcess));
            assert!(began.elapsed() < SLOW);

            let other = Stage::start((Journal::default(), SLOW)).name(name);
            shop.net.run_on(node, other).await.unwrap();
            sleep(Duration::from_secs(10)).await;
            assert_eq!(shop.place(name).await.unwrap(), node);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_stands_by_while_another_process_has_its_name() {
    let shop = Shop::new(0, false).await;
    let other = Stage::start((Journal::default(), SLOW)).name(FRONT);
    let other = shop.on_client(other).await.unwrap();
    shop.first_host(&shop.tree(SLOW)).await;
    shop.host("c", &shop.tree(SLOW)).await;
    shop.check("a", 0..0).await;
    other.stop().await.unwrap();
    shop.on_client(FRONT.wait_for_holder()).await.unwrap();
    shop.send_backlog().await;
    shop.net.stop("b").await;
    shop.check("c", 0..200).await;
}

#[tokio::test(start_paused = true)]
async fn one_tree_has_all_names_after_a_partition_or_a_crash() {
    for has_store in [false, true] {
        let shop = Shop::new(0, has_store).await;
        shop.first_host(&shop.tree(SLOW)).await;
        shop.host("c", &shop.tree(SLOW)).await;
        shop.net.split(&["b"]);
        sleep(Duration::from_secs(60)).await;
        shop.net.heal();
        sleep(Duration::from_secs(30)).await;

        let winner = shop.place(FRONT).await.unwrap();
        let loser = if winner == "b" { "c" } else { "b" };
        assert_eq!(shop.place(BACK).await.unwrap(), winner);
        assert_eq!(shop.net.node(loser).local().whereis("inner"), None);

        shop.net.kill(&winner);
        sleep(Duration::from_secs(30)).await;
        shop.send_backlog().await;
        shop.check(loser, 0..200).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_worker_keeps_its_state_and_its_backlog() {
    const TILL: Global<&str> = Global("till");
    let shop = Shop::new(0, true).await;
    let tree = Supervisor::builder().child(ChildSpec::new("till", || Till::start(()).name(TILL)));
    shop.first_host(&tree).await;
    shop.host("c", &tree).await;
    let old = shop.net.node("b");
    let payments = shop.on_client(async {
        for _ in 0..300 {
            Till::at(TILL).pay().unwrap();
            sleep(Duration::from_millis(10)).await;
        }
        Till::at(TILL).total().timeout(PATIENCE).await
    });
    let (total, ()) = tokio::join!(payments, async {
        sleep(Duration::from_secs(1)).await;
        shop.net.stop("b").await;
    });
    assert_eq!(total, Ok(300));
    assert_eq!(old.local().event_count(EventKind::StateLost), 0);
}
