//! The queue behind `next_free`: its capacity, and protocol references to it.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex::CastError;
use noex::prelude::*;
use noex::supervisor::PartitionSupervisor;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// The items that were finished.
type Items = Arc<Mutex<Vec<u32>>>;

#[noex::protocol(local)]
trait Sink {
    #[cast]
    fn put(&self, item: u32, time: Duration);

    #[call]
    fn work(&self, item: u32, time: Duration);
}

struct Press(Items);

#[noex::server(local, implements(Sink))]
impl Press {
    fn init(items: Items) -> Self {
        Self(items)
    }

    #[cast]
    async fn put(&self, item: u32, time: Duration) {
        self.work(item, time).await;
    }

    #[call]
    async fn work(&self, item: u32, time: Duration) {
        sleep(time).await;
        self.0.lock().push(item);
    }

    /// Keeps `share` until the item is finished.
    #[cast]
    async fn carry(&self, share: Arc<()>) {
        sleep(MILLI).await;
        drop(share);
    }
}

fn pool_of(workers: usize, capacity: Option<usize>) -> PartitionSupervisor {
    let mut pool = PartitionSupervisor::new("presses");
    if let Some(capacity) = capacity {
        pool = pool.queue_capacity(NonZeroUsize::new(capacity).unwrap());
    }
    pool.partitions(NonZeroUsize::new(workers).unwrap())
}

async fn start(pool: &PartitionSupervisor) -> (ServerRef<Supervisor>, Items) {
    let items = Items::default();
    let shared = Arc::clone(&items);
    let builder = pool.builder(move |_| Press::start(Arc::clone(&shared)));
    (builder.start().await.unwrap(), items)
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_pools_queue_with_a_capacity_has_the_backpressure_of_a_mailbox() {
    let _node = Node::start_local().await;
    let pool = pool_of(2, Some(4));
    let (_supervisor, items) = start(&pool).await;
    let presses = Press::at(pool.next_free());

    // Each worker gets one item, and four wait.
    for item in 0..6 {
        presses.put(item, 10 * SECOND).unwrap();
        sleep(MILLI).await;
    }
    assert!(matches!(presses.put(6, MILLI), Err(CastError::Full(_))));
    assert_eq!(presses.work(6, MILLI).enqueue().await, Err(CallError::Full));
    let hasty = presses.work(6, MILLI).timeout(SECOND);
    assert_eq!(hasty.await, Err(CallError::Full));

    let began = Instant::now();
    let patient = noex::cast_wait(&presses).put(6, 10 * SECOND);
    patient.timeout(60 * SECOND).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 8);
    let last = presses.work(7, 10 * SECOND).timeout(60 * SECOND);
    last.await.unwrap();
    assert_eq!(*items.lock(), Vec::from_iter(0..8));
}

#[tokio::test(start_paused = true)]
async fn only_the_capacity_of_the_queue_limits_the_items_that_a_fast_sender_keeps_in_memory() {
    for (capacity, expected) in [(Some(4), 4 + 2), (None, 500)] {
        let _node = Node::start_local().await;
        let pool = pool_of(2, capacity);
        let (supervisor, _items) = start(&pool).await;
        let presses = Press::at(pool.next_free());

        let share = Arc::new(());
        let mut most = 0;
        for _ in 0..500 {
            let cast = noex::cast_wait(&presses).carry(Arc::clone(&share));
            cast.await.unwrap();
            most = most.max(Arc::strong_count(&share) - 1);
        }
        assert_eq!(most, expected);
        supervisor.stop().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_expires_in_a_queue_with_a_capacity_fails_as_not_executed() {
    let _node = Node::start_local().await;
    let pool = pool_of(1, Some(4));
    let (_supervisor, items) = start(&pool).await;
    let presses = Press::at(pool.next_free());

    presses.put(0, 10 * SECOND).unwrap();
    let calls = join_all((1..10).map(|item| presses.work(item, MILLI))).await;
    assert_eq!(calls, vec![Err(CallError::Full); 9]);
    presses.work(10, MILLI).timeout(60 * SECOND).await.unwrap();
    assert_eq!(*items.lock(), [0, 10]);
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_pool_with_a_capacity_keeps_answering_in_time() {
    for capacity in [1, 4, 100] {
        let _node = Node::start_local().await;
        let pool = pool_of(4, Some(capacity));
        let (supervisor, _items) = start(&pool).await;

        // The workers can handle about 1,000 of these calls before the last deadline.
        let mut calls = Vec::new();
        for item in 0..2_000 {
            let presses = Press::at(pool.next_free());
            let call = async move { presses.work(item, 100 * MILLI).await };
            calls.push(noex::spawn(call));
            sleep(10 * MILLI).await;
        }
        let answers = join_all(calls).await;
        let in_time = answers.iter().filter(|call| matches!(call, Ok(Ok(()))));
        let in_time = in_time.count();
        assert!(in_time > 750, "{in_time} in time with {capacity} places");
        supervisor.stop().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_that_stops_handles_its_items_and_refuses_the_waiting_senders() {
    let _node = Node::start_local().await;
    let pool = pool_of(1, Some(2));
    let (supervisor, items) = start(&pool).await;
    let presses = Press::at(pool.next_free());
    for item in 0..3 {
        noex::cast_wait(&presses).put(item, SECOND).await.unwrap();
    }

    let waiting = noex::cast_wait(&presses).put(3, SECOND);
    let (refused, stopped) = tokio::join!(waiting, supervisor.stop());
    stopped.unwrap();
    assert!(matches!(refused, Err(CastError::NoProcess(_))));
    assert_eq!(*items.lock(), [0, 1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_waiting_sender_is_forgotten_by_a_small_queue() {
    let _node = Node::start_local().await;
    let pool = pool_of(4, Some(1));
    let (_supervisor, items) = start(&pool).await;
    let caller = |_| {
        let presses = Press::at(pool.next_free());
        noex::spawn(async move {
            for item in 0..50 {
                let work = presses.work(item, Duration::ZERO).timeout(60 * SECOND);
                work.await.unwrap();
            }
        })
    };
    for finished in join_all((0..16).map(caller)).await {
        finished.unwrap();
    }
    assert_eq!(items.lock().len(), 800);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_protocols_reference_sends_to_the_next_free_worker() {
    let _node = Node::start_local().await;
    let pool = pool_of(2, Some(4));
    let sink = SinkRef::at(pool.next_free());
    assert_eq!(sink.work(0, MILLI).await, Err(CallError::NoProcess));

    // The reference also starts the queue of a pool that was restarted.
    for _ in 0..2 {
        let (supervisor, items) = start(&pool).await;
        sink.put(0, 4 * SECOND).unwrap();
        for item in 1..20 {
            noex::cast_wait(&sink).put(item, MILLI).await.unwrap();
        }
        // Both kinds of addresses share the queue.
        Press::at(pool.next_free()).work(20, MILLI).await.unwrap();
        sink.work(21, MILLI).await.unwrap();
        assert_eq!(*items.lock(), Vec::from_iter(1..22));
        assert_eq!(supervisor.count_children().await.unwrap().active, 3);
        supervisor.stop().await.unwrap();
    }
}

struct Idler;

#[noex::server]
impl Idler {
    fn init() -> Self {
        Self
    }
}

#[tokio::test(start_paused = true)]
async fn a_protocols_reference_to_a_queue_fails_if_the_workers_do_not_accept_the_protocol() {
    let _node = Node::start_local().await;
    let pool = pool_of(2, None);
    pool.builder(|_| Idler::start(())).start().await.unwrap();
    let sink = SinkRef::at(pool.next_free());
    assert_eq!(sink.work(0, MILLI).await, Err(CallError::WrongServer));
}
