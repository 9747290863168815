//! Random faults in deep trees. Afterwards, each worker must run exactly once.
//!
//! ```text
//! app                    a distributed supervisor on each node
//! ├─ solo                a distributed child
//! └─ 0, 1, 2             supervisors that are distributed children, one for each strategy
//!    ├─ local
//!    ├─ remote           on a random node
//!    └─ branch           a supervisor on a random node
//!       ├─ inner
//!       └─ leaf          on a random node
//! ```

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{catch_unwind, resume_unwind};

use noex::gen_server::Start;
use noex::prelude::*;
use noex::supervisor::{RemoteStart, register_server};
use noex::testing::{TestCluster, cluster_with_seed};
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use test_servers::lists::{millis, secs};
use tokio::time::{Duration, sleep};

const NODES: [&str; 3] = ["a", "b", "c"];
const STRATEGIES: [Strategy; 3] = [
    Strategy::OneForOne,
    Strategy::OneForAll,
    Strategy::RestForOne,
];
const FAULTS: usize = 6;

/// The timeout of local workers, for which a `HANG` is endless. Remote ones wait until it ends.
const INIT_TIMEOUT: Duration = secs(10);
const HANG: Duration = secs(20);

thread_local! {
    static WORLD: RefCell<World> = RefCell::new(World::new(0));
}

struct World {
    rng: StdRng,
    /// The workers that exist, including those in `init` or `terminate`.
    alive: BTreeMap<Pid, String>,
    /// The node on which each `init` fails, and how much longer it takes there.
    broken: Option<(&'static str, Duration)>,
    has_faults: bool,
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            alive: BTreeMap::new(),
            broken: None,
            has_faults: true,
        }
    }
}

fn below(limit: usize) -> usize {
    WORLD.with_borrow_mut(|world| world.rng.random_range(0..limit))
}

/// Takes some time, sometimes more than a shutdown allows. Returns `true` if the callback must fail.
async fn misbehave() -> bool {
    sleep(millis(below(400) as u64)).await;
    if !WORLD.with_borrow(|world| world.has_faults) {
        return false;
    }
    if below(20) == 0 {
        sleep(secs(7)).await;
    }
    below(15) == 0
}

struct Worker(Pid);

impl GenServer for Worker {
    type Args = String;
    type Call = ReplyTo<Pid>;
    type Cast = ();

    async fn init(name: String, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        let worker = Self(cx.pid());
        WORLD.with_borrow_mut(|world| world.alive.insert(worker.0, name));
        let broken = WORLD.with_borrow(|world| world.broken);
        let broken = broken.filter(|(node, _)| *node == cx.node().id().name());
        if let Some((_, time)) = broken {
            sleep(time).await;
        }
        if misbehave().await || broken.is_some() {
            return Err(ExitReason::error("`init` fails on purpose"));
        }
        Ok(worker)
    }

    async fn handle_call(&mut self, reply: ReplyTo<Pid>, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.0);
        Flow::Continue
    }

    async fn handle_cast(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Stop(ExitReason::error("a crash on purpose"))
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        if misbehave().await {
            resume_unwind(Box::new("`terminate` fails on purpose"));
        }
    }

    fn protocol() -> &'static str {
        "scheduled worker"
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        WORLD.with_borrow_mut(|world| world.alive.remove(&self.0));
    }
}

register_server!(Worker);

struct Branch;

impl RemoteStart for Branch {
    type Input = usize;
    type Server = Supervisor;

    fn type_name() -> &'static str {
        "scheduled branch"
    }

    fn start_here(number: usize) -> Start<Supervisor> {
        // Without a name, no conflict of names can remove a second copy of the leaf.
        let leaf = ChildSpec::remote::<Worker>("leaf", format!("leaf {number}"), any_node);
        Supervisor::builder()
            .strategy(STRATEGIES[(number + 1) % STRATEGIES.len()])
            .child(local(format!("inner {number}")))
            .child(leaf)
            .start()
    }
}

register_server!(Branch);

fn any_node(nodes: &[NodeId]) -> Option<NodeId> {
    nodes.get(below(nodes.len().max(1))).cloned()
}

fn local(name: String) -> ChildSpec {
    ChildSpec::new(name.clone(), move || {
        Worker::start(name.clone())
            .name(Global(name.clone()))
            .timeout(INIT_TIMEOUT)
    })
}

fn tree(number: usize) -> Start<Supervisor> {
    let name = format!("remote {number}");
    Supervisor::builder()
        .strategy(STRATEGIES[number])
        .child(local(format!("local {number}")))
        .child(ChildSpec::remote_named::<Worker>(
            "remote",
            Global(&name),
            name.clone(),
            any_node,
        ))
        .child(ChildSpec::remote::<Branch>("branch", number, any_node))
        .start()
}

fn worker_names() -> Vec<String> {
    let mut names = vec![String::from("solo")];
    for number in 0..STRATEGIES.len() {
        names.extend(["local", "remote", "inner", "leaf"].map(|role| format!("{role} {number}")));
    }
    names.sort();
    names
}

struct Schedule {
    net: TestCluster,
    has_store: bool,
}

impl Schedule {
    async fn run(seed: u64) {
        let schedule = Self {
            net: cluster_with_seed(NODES.len(), seed).await,
            has_store: seed % 4 == 3,
        };
        schedule
            .net
            .set_detection_time(millis(1_000 + below(4_000) as u64));
        for node in NODES {
            schedule.start_program(node).await;
        }
        for _ in 0..FAULTS {
            sleep(millis(below(6_000) as u64)).await;
            schedule.fault().await;
        }
        sleep(millis(below(10_000) as u64)).await;

        WORLD.with_borrow_mut(|world| {
            world.has_faults = false;
            world.broken = None;
        });
        schedule.net.heal();
        // A child that has failed often waits 30 s for its restart.
        sleep(HANG + secs(60)).await;
        schedule.check().await;
    }

    async fn start_program(&self, node: &str) {
        if self.has_store {
            self.net.open_store(node).await.unwrap();
        }
        let spec = |number: usize| ChildSpec::supervisor(number.to_string(), move || tree(number));
        let app = DistributedSupervisor::builder("app")
            .child(local("solo".into()))
            .children((0..STRATEGIES.len()).map(spec))
            .move_after(2)
            .rebalance();
        self.net.run_on(node, app.start()).await.unwrap();
    }

    async fn fault(&self) {
        let net = &self.net;
        let node = NODES[below(NODES.len())];
        let fault = below(9);
        println!("fault {fault} on {node}");
        match fault {
            0 => net.freeze(node, millis(100 + below(15_000) as u64)),
            1 | 2 => net.split(&[node]),
            3 => net.heal(),
            4 => {
                let time = [Duration::ZERO, secs(2), HANG][below(3)];
                WORLD.with_borrow_mut(|world| world.broken = Some((node, time)));
            }
            5 => {
                let names = worker_names();
                let name = Global(names[below(names.len())].clone());
                let _may_be_down = net.run_on(node, async { Worker::cast(name, ()) }).await;
            }
            6 => {
                for node in NODES {
                    net.restart(node).await;
                    self.start_program(node).await;
                }
            }
            _ => {
                if fault == 7 {
                    net.kill(node);
                } else {
                    net.power_off(node);
                }
                net.start(node).await;
                self.start_program(node).await;
            }
        }
    }

    async fn check(&self) {
        let alive = WORLD.with_borrow(|world| world.alive.clone());
        let mut names = Vec::from_iter(alive.values().cloned());
        names.sort();
        assert_eq!(names, worker_names());

        for (pid, name) in alive.iter().filter(|(_, name)| !name.starts_with("leaf")) {
            for node in NODES {
                let call = async { Worker::call(Global(name), |reply| reply).await };
                assert_eq!(
                    self.net.run_on(node, call).await,
                    Ok(*pid),
                    "{name} from {node}"
                );
            }
        }
        sleep(secs(10)).await;
        WORLD.with_borrow(|world| assert_eq!(world.alive, alive, "the tree is not at rest"));
    }
}

#[test]
fn contract_c96_each_child_of_a_deep_tree_runs_once_after_random_faults() {
    let mut failed = Vec::new();
    for seed in seeds(quick_or_thorough(0..4, 0..500)) {
        println!("seed {seed}");
        WORLD.set(World::new(seed));
        let passed = catch_unwind(|| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let runtime = runtime.enable_time().start_paused(true).build().unwrap();
            runtime.block_on(Schedule::run(seed));
        });
        if passed.is_err() {
            failed.push(seed);
        }
    }
    assert!(
        failed.is_empty(),
        "set NOEX_TEST_SEEDS to one of {failed:?}"
    );
}

/// A worker that is still in `terminate` for a while after it has lost its name.
struct Lingering;

impl GenServer for Lingering {
    type Args = ();
    type Call = ReplyTo<()>;
    type Cast = ();

    async fn init((): (), cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        Ok(Self)
    }

    async fn handle_call(&mut self, reply: ReplyTo<()>, _cx: &mut Context<Self>) -> Flow {
        reply.send(());
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, cx: &mut Context<Self>) {
        if cx.node().id().name() == "c" {
            sleep(secs(4)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_returns_while_its_evicted_copy_stops_is_started() {
    let net = cluster_with_seed(NODES.len(), 0).await;
    let tree = || {
        let worker = ChildSpec::new("worker", || Lingering::start(()).name(Global("worker")));
        Supervisor::builder().child(worker).start()
    };
    for node in ["a", "c"] {
        let app = DistributedSupervisor::builder("app").child(ChildSpec::supervisor("tree", tree));
        net.run_on(node, app.start()).await.unwrap();
        sleep(secs(2)).await;
    }
    net.split(&["c"]);
    sleep(secs(30)).await;
    net.heal();
    while net.node("a").local().peers().len() < 2 {
        sleep(millis(10)).await;
    }
    sleep(millis(500)).await;
    net.stop("a").await;

    sleep(secs(10)).await;
    let call = async { Lingering::call(Global("worker"), |reply| reply).await };
    assert_eq!(net.run_on("b", call).await, Ok(()));
}
