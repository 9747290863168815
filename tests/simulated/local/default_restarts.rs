//! What a supervisor with default settings does about bad messages, outages and bad releases.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use anyhow::ensure;
use noex::prelude::*;
use noex::supervisor::{PartitionSupervisor, SupervisorBuilder};
use noex::testing::cluster;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// What the workers of a test depend on, and what they have done.
#[derive(Default)]
struct World {
    is_database_down: AtomicBool,
    starts: AtomicUsize,
    items: Mutex<Vec<u32>>,
}

/// What a worker does after its start.
#[derive(Clone, Copy, Debug)]
enum Habit {
    Waits,
    CastsBadItems,
    HasTaskThatCastsBadItem,
    FailsAfter(Duration),
}

struct Worker(Arc<World>);

#[noex::server]
impl Worker {
    fn init(world: Arc<World>, habit: Habit, cx: &mut Context<Self>) -> Self {
        world.starts.fetch_add(1, SeqCst);
        let this = cx.this();
        match habit {
            Habit::Waits => {}
            Habit::CastsBadItems => {
                this.put(0).unwrap();
                this.put(0).unwrap();
            }
            Habit::HasTaskThatCastsBadItem => {
                cx.spawn(async move { this.put(0).unwrap() });
            }
            Habit::FailsAfter(time) => {
                cx.cast_after(time, WorkerCast::Put { item: 0 });
            }
        }
        Self(world)
    }

    #[continue_]
    fn connect(&mut self) -> anyhow::Result<()> {
        ensure!(!self.0.is_database_down.load(SeqCst), "connection refused");
        Ok(())
    }

    #[cast]
    fn put(&mut self, item: u32) -> anyhow::Result<()> {
        ensure!(item != 0, "a bad item");
        self.0.items.lock().push(item);
        Ok(())
    }

    #[call]
    fn divide(&self, by: u32) -> u32 {
        100 / by
    }
}

fn spec(name: &str, world: &Arc<World>, habit: Habit) -> ChildSpec {
    let world = Arc::clone(world);
    let own = name.to_owned();
    ChildSpec::new(name, move || {
        Worker::start((Arc::clone(&world), habit)).name(own.clone())
    })
}

fn tree(habit: Habit) -> (SupervisorBuilder, Arc<World>) {
    let world = Arc::default();
    let builder = Supervisor::builder().child(spec("worker", &world, habit));
    (builder, world)
}

/// Returns how long the supervisor lasts, or `None` if that is an hour or more.
async fn lifetime(node: &Node, builder: SupervisorBuilder) -> Option<Duration> {
    let began = Instant::now();
    let supervisor = builder.start().await.unwrap();
    let ended = node.local().ended(supervisor.pid());
    timeout(3_600 * SECOND, ended).await.ok()?;
    Some(began.elapsed())
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_bad_cast_costs_only_itself() {
    let _node = Node::start_local().await;
    let (builder, world) = tree(Habit::Waits);
    builder.start().await.unwrap();

    let began = Instant::now();
    let worker = Worker::at("worker");
    for item in 1..=100 {
        worker.put(0).unwrap();
        worker.put(item).unwrap();
    }
    assert_eq!(worker.divide(4).await, Ok(25));
    assert_eq!(*world.items.lock(), Vec::from_iter(1..=100));
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_bad_item_costs_a_pool_only_itself() {
    let _node = Node::start_local().await;
    let world = Arc::<World>::default();
    let own = Arc::clone(&world);
    let pool = PartitionSupervisor::new("pool").partitions(NonZeroUsize::new(4).unwrap());
    let builder = pool.builder(move |_| Worker::start((Arc::clone(&own), Habit::Waits)));
    let supervisor = builder.start().await.unwrap();

    for item in 0..1_000 {
        Worker::at(pool.of(&item)).put(item % 100).unwrap();
    }
    supervisor.stop().await.unwrap();
    assert_eq!(world.items.lock().len(), 990);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_bad_requests_from_all_nodes_for_minutes_end_no_program() {
    let net = cluster(2).await;
    let (builder, _world) = tree(Habit::Waits);
    net.run_on("a", builder.start()).await.unwrap();

    let host = net.node("a").id().clone();
    let remote = Worker::at(("worker", &host));
    for _ in 0..200 {
        let bad = net.run_on("a", Worker::at("worker").divide(0)).await;
        assert!(matches!(bad, Err(CallError::Exited(_))));
        let bad = net.run_on("b", remote.divide(0)).await;
        assert!(matches!(bad, Err(CallError::Exited(_))));
        assert_eq!(net.run_on("b", remote.divide(5)).await, Ok(20));
        sleep(SECOND / 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_during_an_outage_casts_wait_and_calls_fail_at_once() {
    for outage in [SECOND, 50 * SECOND] {
        let net = cluster(2).await;
        let (builder, world) = tree(Habit::Waits);
        net.run_on("a", builder.start()).await.unwrap();
        let local = Worker::at("worker");
        let host = net.node("a").id().clone();
        let remote = Worker::at(("worker", &host));
        assert_eq!(net.run_on("a", local.divide(1)).await, Ok(100));

        world.is_database_down.store(true, SeqCst);
        net.run_on("a", local.divide(0)).await.unwrap_err();
        for item in 1..=10 {
            let began = Instant::now();
            net.run_on("a", async { local.put(item) }).await.unwrap();
            for (node, refused) in [
                ("a", net.run_on("a", local.divide(1)).await),
                ("b", net.run_on("b", remote.divide(1)).await),
            ] {
                assert_eq!(refused, Err(CallError::NoProcess), "{node}");
            }
            assert!(began.elapsed() < SECOND / 20, "{:?}", began.elapsed());
            sleep(outage / 10).await;
        }

        world.is_database_down.store(false, SeqCst);
        sleep(5 * SECOND).await;
        assert_eq!(net.run_on("b", remote.divide(1)).await, Ok(100));
        assert_eq!(*world.items.lock(), Vec::from_iter(1..=10));
        assert!(world.starts.load(SeqCst) < 20);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_bad_release_fails_fast_at_any_depth() {
    for depth in 0..4 {
        let node = Node::start_local().await;
        let (mut builder, world) = tree(Habit::Waits);
        world.is_database_down.store(true, SeqCst);
        for _ in 0..depth {
            let inner = ChildSpec::supervisor("inner", move || builder.clone().start());
            builder = Supervisor::builder().child(inner);
        }
        assert_eq!(lifetime(&node, builder).await, Some(Duration::ZERO));
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_task_that_has_never_run_for_long_fails_fast() {
    let node = Node::start_local().await;
    let bind = || async { Err(std::io::Error::other("address in use")) };
    let builder = Supervisor::builder().child(ChildSpec::try_task("acceptor", bind));
    assert_eq!(lifetime(&node, builder).await, Some(Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_child_that_keeps_failing_by_itself_backs_off_and_is_given_up_after_a_minute()
 {
    for habit in [
        Habit::CastsBadItems,
        Habit::HasTaskThatCastsBadItem,
        Habit::FailsAfter(SECOND / 10),
    ] {
        let node = Node::start_local().await;
        let (builder, world) = tree(habit);
        let lifetime = lifetime(&node, builder).await.unwrap();
        assert!((60..66).contains(&lifetime.as_secs()), "{habit:?}");
        assert!(world.starts.load(SeqCst) < 25, "{habit:?}");
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_slower_failures_are_retried_forever() {
    let node = Node::start_local().await;
    let (builder, world) = tree(Habit::FailsAfter(7 * SECOND / 2));
    assert_eq!(lifetime(&node, builder).await, None);
    assert!(world.starts.load(SeqCst) > 1_000);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_dynamic_children_do_not_notice_the_failures_of_others() {
    let _node = Node::start_local().await;
    let supervisor = DynamicSupervisor::builder().start().await.unwrap();
    let healthy = Arc::default();
    for index in 0..1_000 {
        let child = spec(&index.to_string(), &healthy, Habit::Waits);
        supervisor.start_child(child).await.unwrap();
    }
    let broken = Arc::<World>::default();
    broken.is_database_down.store(true, SeqCst);
    let child = spec("broken", &broken, Habit::Waits);
    supervisor.start_child(child).await.unwrap();

    for name in ["0", "1", "2", "3"] {
        Worker::at(name).divide(0).await.unwrap_err();
    }
    sleep(600 * SECOND).await;
    assert_eq!(healthy.starts.load(SeqCst), 1_004);
    assert_eq!(supervisor.count_children().await.unwrap().specs, 1_001);
    assert!(broken.starts.load(SeqCst) < 130);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_bad_cast_costs_only_itself_while_a_dynamic_supervisor_stops() {
    let _node = Node::start_local().await;
    let supervisor = DynamicSupervisor::builder().start().await.unwrap();
    let world = Arc::default();
    for name in ["a", "b"] {
        let child = spec(name, &world, Habit::Waits);
        supervisor.start_child(child).await.unwrap();
    }

    for item in 0..100 {
        Worker::at("a").put(item % 10).unwrap();
        Worker::at("b").put(item % 10).unwrap();
    }
    supervisor.stop().await.unwrap();
    assert_eq!(world.items.lock().len(), 180);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_an_intensity_counts_a_backlog_of_bad_casts_once_and_later_ones_each() {
    let node = Node::start_local().await;
    let (builder, _world) = tree(Habit::Waits);
    let supervisor = builder.intensity(2, 60 * SECOND).start().await.unwrap();
    let ended = node.local().ended(supervisor.pid());

    let worker = Worker::at("worker");
    for _ in 0..2 {
        for _ in 0..50 {
            worker.put(0).unwrap();
        }
        assert_eq!(worker.divide(1).await, Ok(100));
    }
    worker.put(0).unwrap();
    assert!(matches!(ended.await, ExitReason::ShutdownWith(_)));
}

#[tokio::test(start_paused = true)]
async fn a_name_that_was_registered_at_run_time_is_free_after_a_restart() {
    let node = Node::start_local().await;
    tree(Habit::Waits).0.start().await.unwrap();
    let old = node.local().whereis("worker").unwrap();
    node.local().register("session", old).unwrap();

    Worker::at("worker").divide(0).await.unwrap_err();
    assert_eq!(Worker::at("worker").divide(1).await, Ok(100));
    assert_eq!(node.local().whereis("session"), None);
}

#[tokio::test(start_paused = true)]
async fn a_killed_dynamic_supervisor_leaves_no_name_taken() {
    let node = Node::start_local().await;
    let supervisor = DynamicSupervisor::builder().start().await.unwrap();
    let child = spec("worker", &Arc::default(), Habit::Waits);
    let worker = supervisor.start_child(child).await.unwrap();

    let local = node.local();
    let ended = local.ended(worker);
    local
        .exit(worker, supervisor.pid(), ExitReason::Killed)
        .unwrap();
    ended.await;
    noex_testkit::eventually("the name is free", async || {
        local.whereis("worker").is_none()
    })
    .await;
}
