//! A pool as the target of a protocol's reference.

use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::Duration;

use noex::CastError;
use noex::prelude::*;
use noex::supervisor::{PartitionSupervisor, RestartDelay};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

#[noex::protocol(local)]
trait Work {
    /// Takes `seconds`, and then panics if `fails`.
    #[cast]
    fn work(&mut self, seconds: u32, fails: bool);

    #[call]
    fn number(&self) -> usize;

    /// Casts to `pool` until that fails.
    #[call]
    fn flood(&mut self, pool: WorkRef) -> CastError<WorkCast>;
}

/// The number of the worker for each item that was begun.
type Begun = Arc<Mutex<Vec<usize>>>;

struct Worker {
    number: usize,
    begun: Begun,
}

#[noex::server(local, implements(Work))]
impl Worker {
    fn init(number: usize, begun: Begun) -> Self {
        Self { number, begun }
    }

    #[cast]
    async fn work(&mut self, seconds: u32, fails: bool) {
        self.begun.lock().push(self.number);
        sleep(SECOND * seconds).await;
        assert!(!fails, "the item is broken");
    }

    #[call]
    fn number(&self) -> usize {
        self.number
    }

    #[call]
    async fn flood(&mut self, pool: WorkRef) -> CastError<WorkCast> {
        loop {
            if let Err(error) = noex::cast_wait(&pool).work(0, false).await {
                return error;
            }
        }
    }
}

fn pool_of(workers: usize) -> PartitionSupervisor {
    PartitionSupervisor::new("workers").partitions(NonZeroUsize::new(workers).unwrap())
}

/// Starts workers with room for one item, which are restarted after a second.
async fn start(pool: &PartitionSupervisor) -> Begun {
    let begun = Begun::default();
    let shared = Arc::clone(&begun);
    let worker = move |number| {
        Worker::start((number, Arc::clone(&shared))).mailbox_capacity(NonZeroUsize::MIN)
    };
    let builder = pool.builder(worker);
    let builder = builder.restart_delay(RestartDelay {
        first: SECOND,
        max: SECOND,
    });
    builder.start().await.unwrap();
    begun
}

/// Gives the worker `number` an item, and fills its mailbox with a quick one.
async fn fill(pool: &PartitionSupervisor, number: usize, seconds: u32, fails: bool) {
    let worker = WorkRef::at(pool.iter().nth(number).unwrap());
    noex::cast_wait(&worker).work(seconds, fails).await.unwrap();
    noex::cast_wait(&worker).work(0, false).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn each_message_to_a_pool_goes_to_the_least_busy_worker() {
    let _node = Node::start_local().await;
    let pool = pool_of(3);
    let work = WorkRef::at(pool.clone());
    assert!(matches!(work.work(1, false), Err(CastError::NoProcess(_))));

    start(&pool).await;
    work.work(1, false).unwrap();
    work.work(1, false).unwrap();
    assert_eq!(work.number().await, Ok(2));
    assert!(serde_json::to_string(&work).is_err());
}

#[tokio::test(start_paused = true)]
async fn the_reference_of_a_partition_stays_with_its_worker() {
    let _node = Node::start_local().await;
    let pool = pool_of(4);
    start(&pool).await;
    let alice = WorkRef::at(pool.of("alice"));
    alice.work(1, false).unwrap();
    assert_eq!(alice.number().await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_cast_to_a_full_pool_goes_to_the_first_worker_with_room() {
    let _node = Node::start_local().await;
    let pool = pool_of(2);
    let begun = start(&pool).await;
    fill(&pool, 0, 60, false).await;
    fill(&pool, 1, 1, false).await;
    let work = WorkRef::at(pool);
    assert!(matches!(work.work(1, false), Err(CastError::Full(_))));

    let began = Instant::now();
    for _ in 0..10 {
        noex::cast_wait(&work).work(1, false).await.unwrap();
    }
    assert_eq!(began.elapsed(), SECOND * 9);
    assert_eq!(begun.lock()[1..], [1; 11]);

    let refused = noex::cast_wait(&work).work(1, false).timeout(SECOND / 2);
    assert!(matches!(refused.await, Err(CastError::Full(_))));
    assert_eq!(began.elapsed(), SECOND * 9 + SECOND / 2);
}

#[tokio::test(start_paused = true)]
async fn a_cast_that_waits_for_a_full_pool_is_not_starved_by_casts_that_do_not() {
    let _node = Node::start_local().await;
    let pool = pool_of(1);
    start(&pool).await;
    fill(&pool, 0, 1, false).await;
    let work = WorkRef::at(pool);
    let flooded = work.clone();
    noex::spawn(async move {
        loop {
            // It tries a few times in the moment in which the worker takes its next item.
            for _ in 0..3 {
                let _mostly_full = flooded.work(1, false);
                tokio::task::yield_now().await;
            }
            sleep(SECOND / 2).await;
        }
    });

    for _ in 0..5 {
        sleep(SECOND * 3 + SECOND / 4).await;
        let began = Instant::now();
        noex::cast_wait(&work).work(1, false).await.unwrap();
        assert!(began.elapsed() <= SECOND);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cast_to_a_full_pool_outlasts_a_worker_and_finds_its_successor() {
    let _node = Node::start_local().await;
    let pool = pool_of(2);
    start(&pool).await;
    fill(&pool, 0, 1, true).await;
    fill(&pool, 1, 60, false).await;

    let began = Instant::now();
    let work = WorkRef::at(pool);
    noex::cast_wait(&work).work(0, false).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 2);
    assert_eq!(work.number().await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_cast_outlasts_the_restart_of_the_only_worker() {
    let _node = Node::start_local().await;
    let pool = pool_of(1);
    let begun = start(&pool).await;
    fill(&pool, 0, 1, true).await;
    let work = WorkRef::at(pool);
    noex::cast_wait(&work).work(0, false).await.unwrap();
    assert_eq!(work.number().await, Ok(0));
    assert_eq!(begun.lock().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_only_worker_does_not_wait_for_its_own_mailbox() {
    let _node = Node::start_local().await;
    let pool = pool_of(1);
    start(&pool).await;
    let work = WorkRef::at(pool);
    let began = Instant::now();
    let refused = work.flood(work.clone()).await;
    assert!(matches!(refused, Ok(CastError::Full(_))));
    assert_eq!(began.elapsed(), Duration::ZERO);
}

struct Sender;

impl Wake for Sender {
    fn wake(self: Arc<Self>) {}
}

#[tokio::test(start_paused = true)]
async fn a_full_worker_keeps_nothing_of_a_cast_that_no_longer_waits() {
    let _node = Node::start_local().await;
    let pool = pool_of(2);
    start(&pool).await;
    let work = WorkRef::at(pool);
    for _ in 0..4 {
        noex::cast_wait(&work).work(3_600, false).await.unwrap();
    }

    let sender = Arc::new(Sender);
    {
        let waker = Waker::from(Arc::clone(&sender));
        let cast = pin!(noex::cast_wait(&work).work(0, false).into_future());
        let mut task = std::task::Context::from_waker(&waker);
        assert!(cast.poll(&mut task).is_pending());
    }
    assert_eq!(Arc::strong_count(&sender), 1);
}
