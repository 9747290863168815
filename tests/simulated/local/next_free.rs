//! How a pool chooses its workers: `any` and `next_free`.

#![expect(clippy::panic, reason = "a handler crashes on purpose")]

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::supervisor::{PartitionSupervisor, RestartDelay, SupervisorBuilder};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// The items that were begun, or finished for a cast.
type Items = Arc<Mutex<Vec<u32>>>;

struct Worker {
    number: usize,
    items: Items,
}

#[noex::server(local)]
impl Worker {
    fn init(number: usize, items: Items) -> Self {
        Self { number, items }
    }

    /// Returns the number of the worker.
    #[call]
    async fn work(&self, item: u32, time: Duration) -> usize {
        self.items.lock().push(item);
        if !time.is_zero() {
            sleep(time).await;
        }
        self.number
    }

    #[cast]
    async fn put(&self, item: u32, time: Duration) {
        sleep(time).await;
        self.items.lock().push(item);
    }

    #[call]
    fn crash(&self) {
        panic!("on purpose");
    }
}

fn pool_of(workers: usize) -> PartitionSupervisor {
    PartitionSupervisor::new("workers").partitions(NonZeroUsize::new(workers).unwrap())
}

fn builder(pool: &PartitionSupervisor) -> (SupervisorBuilder, Items) {
    let items = Items::default();
    let shared = Arc::clone(&items);
    let builder = pool.builder(move |number| Worker::start((number, Arc::clone(&shared))));
    (builder.intensity(1_000, SECOND), items)
}

async fn start(workers: usize) -> (PartitionSupervisor, ServerRef<Supervisor>, Items) {
    let pool = pool_of(workers);
    let (builder, items) = builder(&pool);
    let supervisor = builder.start().await.unwrap();
    // The workers reach their message loops.
    sleep(MILLI).await;
    (pool, supervisor, items)
}

fn count_by_worker(answers: Vec<Result<usize, CallError>>) -> [usize; 4] {
    let mut counts = [0; 4];
    for answer in answers {
        counts[answer.unwrap()] += 1;
    }
    counts
}

#[tokio::test(start_paused = true)]
async fn contract_c98_any_takes_turns_among_equally_busy_workers_before_anything_is_sent() {
    let _node = Node::start_local().await;
    let (pool, _supervisor, _items) = start(4).await;
    let work = async |worker| Worker::at(worker).work(0, 100 * MILLI).await;

    let workers = Vec::from_iter((0..100).map(|_| pool.any()));
    let answers = join_all(workers.into_iter().map(work)).await;
    assert_eq!(count_by_worker(answers), [25; 4]);

    // It makes no difference if the program builds the value anew each time.
    let first = Worker::at(pool.iter().next().unwrap());
    first.put(0, 60 * SECOND).unwrap();
    sleep(SECOND).await;
    let workers = Vec::from_iter((0..99).map(|_| pool_of(4).any()));
    let answers = join_all(workers.into_iter().map(work)).await;
    assert_eq!(count_by_worker(answers), [0, 33, 33, 33]);
}

#[tokio::test(start_paused = true)]
async fn after_a_burst_any_finds_the_only_worker_that_does_not_hang() {
    let _node = Node::start_local().await;
    let (pool, _supervisor, _items) = start(256).await;
    for (number, worker) in pool.iter().enumerate() {
        let time = if number == 200 { SECOND } else { 60 * SECOND };
        Worker::at(worker).put(0, time).unwrap();
    }
    sleep(MILLI).await;
    for _ in 0..10 {
        Worker::at(pool.any()).put(0, Duration::ZERO).unwrap();
    }

    sleep(2 * SECOND).await;
    for item in 0..20 {
        assert_eq!(Worker::at(pool.any()).work(item, MILLI).await, Ok(200));
        sleep(MILLI).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_next_free_gives_calls_to_free_workers_in_the_order_of_arrival() {
    let _node = Node::start_local().await;
    let (pool, _supervisor, items) = start(4).await;
    let workers = Worker::at(pool.next_free());

    // The worker stays busy after its caller has given up.
    let slow = workers.work(0, 60 * SECOND).timeout(SECOND).await;
    assert_eq!(slow, Err(CallError::Timeout));
    let answers = join_all((1..100).map(|item| workers.work(item, 100 * MILLI))).await;
    let mut counts = count_by_worker(answers);
    counts.sort_unstable();
    assert_eq!(counts, [0, 33, 33, 33]);
    assert_eq!(*items.lock(), Vec::from_iter(0..100));
}

#[tokio::test(start_paused = true)]
async fn next_free_passes_over_a_worker_that_is_busy_with_a_keyed_message() {
    let _node = Node::start_local().await;
    let (pool, _supervisor, _items) = start(2).await;
    let workers = Worker::at(pool.next_free());
    for key in ["alice", "bob", "alice"] {
        let keyed = Worker::at(pool.of(key)).work(0, 2 * SECOND).enqueue();
        sleep(MILLI).await;
        let others = join_all((0..10).map(|_| workers.work(0, MILLI))).await;
        assert!(!others.contains(&keyed.await));
        assert!(others.iter().all(Result::is_ok));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_call_that_gets_no_worker_in_time_fails_as_not_executed() {
    let _node = Node::start_local().await;
    let (pool, _supervisor, items) = start(1).await;
    let workers = Worker::at(pool.next_free());

    let running = workers.work(0, 10 * SECOND).enqueue();
    let patient = workers.work(1, MILLI).timeout(60 * SECOND).enqueue();
    let queued = workers.work(2, MILLI).enqueue();
    drop(workers.work(3, MILLI).enqueue());
    assert_eq!(
        workers.work(4, MILLI).timeout(SECOND).await,
        Err(CallError::Full)
    );
    assert_eq!(queued.await, Err(CallError::Full));
    assert_eq!(running.await, Err(CallError::Timeout));
    assert_eq!(patient.await, Ok(0));
    assert_eq!(workers.work(5, MILLI).await, Ok(0));
    assert_eq!(*items.lock(), [0, 1, 5]);
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_pool_keeps_answering_in_time() {
    let _node = Node::start_local().await;
    let (pool, _supervisor, _items) = start(4).await;
    let workers = Worker::at(pool.next_free());

    // The workers can handle about 1,400 of these calls before the last deadline.
    let mut calls = Vec::new();
    for item in 0..3_000 {
        calls.push(workers.work(item, 100 * MILLI).enqueue());
        sleep(10 * MILLI).await;
    }
    let mut in_time = 0;
    let mut late = 0;
    for call in calls {
        match call.await {
            Ok(_) => in_time += 1,
            Err(CallError::Timeout) => late += 1,
            Err(error) => assert_eq!(error, CallError::Full),
        }
    }
    assert!(in_time > 1_100, "{in_time} in time, {late} late");
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_crash_of_a_worker_loses_only_the_call_that_it_had() {
    let _node = Node::start_local().await;
    let pool = pool_of(1);
    let (builder, items) = builder(&pool);
    let delay = RestartDelay {
        first: 100 * MILLI,
        max: 100 * MILLI,
    };
    let supervisor = builder.restart_delay(delay).start().await.unwrap();

    let workers = Worker::at(pool.next_free());
    let mut answers = Vec::new();
    for item in 0..5 {
        answers.push((
            workers.crash().enqueue(),
            workers.work(item, MILLI).enqueue(),
        ));
    }
    for (crash, work) in answers {
        assert!(matches!(crash.await, Err(CallError::Exited(_))));
        assert_eq!(work.await, Ok(0));
    }
    assert_eq!(*items.lock(), [0, 1, 2, 3, 4]);
    supervisor.stop().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_pool_that_stops_first_handles_what_waits_for_a_free_worker() {
    for is_stopped_alone in [false, true] {
        let node = Node::start_local().await;
        let pool = pool_of(2);
        let (builder, items) = builder(&pool);
        let supervisor = builder.start().await.unwrap();

        let workers = Worker::at(pool.next_free());
        for item in 0..20 {
            workers.put(item, 100 * MILLI).unwrap();
        }
        if is_stopped_alone {
            supervisor.stop().await.unwrap();
            assert_eq!(workers.work(0, MILLI).await, Err(CallError::NoProcess));
            assert_eq!(node.local().whereis("workers.next_free"), None);
        }
        node.stop().await;
        items.lock().sort_unstable();
        assert_eq!(*items.lock(), Vec::from_iter(0..20));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_queue_that_hands_out_its_backlog_makes_progress() {
    let node = Node::start_local().await;
    let pool = pool_of(2);
    let (builder, items) = builder(&pool);
    builder.start().await.unwrap();
    let workers = Worker::at(pool.next_free());
    for item in 0..160 {
        workers.put(item, 100 * MILLI).unwrap();
    }

    node.stop().await;
    assert_eq!(items.lock().len(), 160);
    assert_eq!(
        node.local().event_count(noex_core::EventKind::ChildFailed),
        0
    );
}

#[tokio::test(start_paused = true)]
async fn no_item_is_lost_if_all_workers_crash_while_the_pool_stops() {
    let _node = Node::start_local().await;
    let pool = pool_of(2);
    let (builder, items) = builder(&pool);
    let builder = builder.shutdown(Shutdown::Unlimited);
    let supervisor = builder.start().await.unwrap();

    let workers = Worker::at(pool.next_free());
    let mut crashes = Vec::new();
    for item in 0..10 {
        workers.put(item, 100 * MILLI).unwrap();
        crashes.push(workers.crash().enqueue());
    }
    supervisor.stop().await.unwrap();
    items.lock().sort_unstable();
    assert_eq!(*items.lock(), Vec::from_iter(0..10));
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_all_workers_loses_no_item_of_a_long_backlog() {
    let _node = Node::start_local().await;
    let pool = pool_of(2);
    let (builder, items) = builder(&pool);
    let builder = builder.strategy(Strategy::OneForAll);
    let _supervisor = builder.start().await.unwrap();

    // The backlog takes longer than the shutdown time of the queue.
    let workers = Worker::at(pool.next_free());
    let crash = workers.crash().enqueue();
    for item in 0..20 {
        workers.put(item, SECOND).unwrap();
    }
    assert!(matches!(crash.await, Err(CallError::Exited(_))));
    sleep(60 * SECOND).await;
    items.lock().sort_unstable();
    assert_eq!(*items.lock(), Vec::from_iter(0..20));
}

#[tokio::test(start_paused = true)]
async fn the_calls_that_still_wait_at_the_end_of_the_shutdown_time_fail_as_not_executed() {
    let _node = Node::start_local().await;
    let (pool, supervisor, items) = start(1).await;
    let workers = Worker::at(pool.next_free());
    workers.put(0, 600 * SECOND).unwrap();
    let waiting = workers.work(1, MILLI).timeout(60 * SECOND).enqueue();

    let began = Instant::now();
    supervisor.stop().timeout(60 * SECOND).await.unwrap();
    assert_eq!(waiting.await, Err(CallError::NoProcess));
    // The queue and the worker share their time.
    assert!(began.elapsed() < 7 * SECOND, "{:?}", began.elapsed());
    assert!(items.lock().is_empty());

    // A new pool with the same name gets a new queue.
    let _restarted = start(1).await;
    assert_eq!(workers.work(2, MILLI).await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn the_queue_is_bounded_and_stops_even_if_it_is_full_and_has_no_worker() {
    let node = Node::start_local().await;
    let pool = pool_of(1);
    let builder = builder(&pool).0.shutdown(Shutdown::Unlimited);
    let supervisor = builder.start().await.unwrap();
    let workers = Worker::at(pool.next_free());
    workers.work(0, MILLI).await.unwrap();
    supervisor.terminate_child("workers.0").await.unwrap();

    let mut accepted = 0;
    for _ in 0..3 {
        while workers.put(0, MILLI).is_ok() {
            accepted += 1;
        }
        sleep(MILLI).await;
    }
    assert_eq!(accepted, 2 * 65_536);
    supervisor.stop().await.unwrap();
    assert_eq!(node.local().whereis("workers.next_free"), None);
}

#[tokio::test(start_paused = true)]
async fn next_free_fails_for_a_pool_that_does_not_run_or_has_other_workers() {
    let _node = Node::start_local().await;
    let next_free = pool_of(2).next_free();
    let unstarted = Worker::at(&next_free).crash().await;
    assert_eq!(unstarted, Err(CallError::NoProcess));

    let (_pool, supervisor, _items) = start(2).await;
    let other = Supervisor::at(&next_free).count_children().await;
    assert_eq!(other.unwrap_err(), CallError::WrongServer);
    assert_eq!(supervisor.count_children().await.unwrap().active, 2);
}

#[derive(Serialize, Deserialize)]
struct Ledger(u64);

#[noex::server(durable, protocol = "next_free.ledger")]
impl Ledger {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn next_free_refuses_a_call_whose_retry_could_reach_another_worker() {
    let _node = Node::start_local().await;
    let ledgers = Ledger::at(pool_of(2).next_free());
    assert_eq!(ledgers.add().once().await, Err(CallError::WrongServer));
    assert_eq!(ledgers.add().id("a").await, Err(CallError::WrongServer));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_callers_start_one_queue_and_all_get_their_replies() {
    let _node = Node::start_local().await;
    let (pool, supervisor, items) = start(4).await;
    let caller = |_| {
        let workers = Worker::at(pool.next_free());
        noex::spawn(async move {
            for item in 0..1_000 {
                let work = workers.work(item, Duration::ZERO).timeout(60 * SECOND);
                work.await.unwrap();
            }
        })
    };
    for finished in join_all((0..16).map(caller)).await {
        finished.unwrap();
    }
    assert_eq!(items.lock().len(), 16_000);
    assert_eq!(supervisor.count_children().await.unwrap().active, 5);
}
