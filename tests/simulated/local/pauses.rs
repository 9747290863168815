//! Long work lets other tasks run. The tests let real time pass, but only assert counts, which a
//! slow machine can't make worse.

#![expect(clippy::disallowed_methods, reason = "the work takes real time")]

use std::future::poll_fn;
use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context as TaskContext, Poll};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt, stream};
use noex::gen_server::Adapted;
use noex::prelude::*;
use noex::supervisor::PartitionSupervisor;
use tokio::sync::oneshot;
use tokio::task::yield_now;

/// With 10 µs between them, a streak of casts yields after this many at the latest.
const STREAK_MAX: usize = 6 * 65 + 2;

fn work(micros: u64) {
    let begin = Instant::now();
    while begin.elapsed() < Duration::from_micros(micros) {
        std::hint::spin_loop();
    }
}

#[derive(Default)]
struct Numbers(Vec<usize>);

#[noex::server]
impl Numbers {
    fn init() -> Self {
        Self::default()
    }

    #[cast]
    fn add(&mut self, number: usize) {
        self.0.push(number);
    }

    #[call]
    fn take(&mut self) -> Vec<usize> {
        std::mem::take(&mut self.0)
    }
}

const fn add(number: usize) -> NumbersCast {
    NumbersCast::Add { number }
}

async fn numbers() -> (Node, ServerRef<Numbers>) {
    let node = Node::start_local().await;
    let start = Numbers::start(()).name("numbers");
    let server = start.mailbox_capacity(NonZeroUsize::MAX).await.unwrap();
    (node, server)
}

async fn count_polls(future: impl Future<Output = ()>) -> usize {
    let mut future = pin!(future);
    let mut polls = 0;
    poll_fn(|cx| {
        polls += 1;
        future.as_mut().poll(cx)
    })
    .await;
    polls
}

async fn send_slowly(count: usize, send: impl AsyncFn(usize)) -> usize {
    count_polls(async {
        for number in 0..count {
            work(10);
            send(number).await;
        }
    })
    .await
}

#[tokio::test]
async fn a_loop_of_casts_yields_but_only_after_many_of_them() {
    let (_node, server) = numbers().await;
    let adapted = Adapted::new(server.clone(), add);
    let by_reference = async |number| server.cast_wait(add(number)).await.unwrap();
    let by_name = async |number| Numbers::cast_wait("numbers", add(number)).await.unwrap();
    let by_adapter = async |number| adapted.cast_wait(number).await.unwrap();
    for polls in [
        send_slowly(4_000, by_reference).await,
        send_slowly(4_000, by_name).await,
        send_slowly(4_000, by_adapter).await,
    ] {
        assert!(
            (4_000 / STREAK_MAX..4_000 / 100).contains(&polls),
            "{polls}"
        );
    }
    let expected = Vec::from_iter((0..3).flat_map(|_| 0..4_000));
    assert!(server.take().await.unwrap() == expected);
}

#[tokio::test(start_paused = true)]
async fn a_loop_of_casts_never_yields_while_the_clock_is_paused() {
    let (_node, server) = numbers().await;
    for _ in 0..3 {
        let send = async |number| server.cast_wait(add(number)).await.unwrap();
        assert_eq!(send_slowly(1_000, send).await, 1);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test]
async fn a_task_that_yields_by_itself_sends_each_cast_at_its_first_poll() {
    let (_node, server) = numbers().await;
    for number in 0..3_000 {
        work(10);
        let send = async { server.cast_wait(add(number)).await.unwrap() };
        assert_eq!(count_polls(send).await, 1, "{number}");
        if number % 50 == 0 {
            yield_now().await;
        }
    }
}

#[noex::protocol]
trait Sink {
    #[cast]
    fn put(&mut self, number: usize);
}

struct Drain;

#[noex::server(implements(Sink))]
impl Drain {
    const fn init() -> Self {
        Self
    }

    #[cast]
    const fn put(&mut self, number: usize) {
        _ = number;
    }
}

#[tokio::test]
async fn a_loop_of_casts_to_a_pool_yields() {
    let _node = Node::start_local().await;
    let pool = PartitionSupervisor::new("drains");
    pool.builder(|_index| Drain::start(()))
        .start()
        .await
        .unwrap();
    let sink = SinkRef::at(pool.any());
    let send = async |number| noex::cast_wait(&sink).put(number).await.unwrap();
    let polls = send_slowly(4_000, send).await;
    assert!(polls >= 4_000 / STREAK_MAX, "{polls}");
}

#[tokio::test]
async fn casts_leave_the_budget_of_a_task_to_its_other_futures() {
    let (_node, server) = numbers().await;
    let lock = tokio::sync::Mutex::new(());
    for number in 0..3_000 {
        work(10);
        server.cast_wait(add(number)).await.unwrap();
        assert!(lock.lock().now_or_never().is_some(), "{number}");
        yield_now().await;
    }
}

#[tokio::test]
async fn a_loop_of_casts_in_a_nested_executor_does_not_hang() {
    let (_node, server) = numbers().await;
    let sender = server.clone();
    let task = Task::spawn_unlinked(async move {
        for number in 0..2_000 {
            work(10);
            noex_testkit::block_on(sender.cast_wait(add(number))).unwrap();
        }
        noex_testkit::block_on(async {
            for number in 2_000..4_000 {
                work(10);
                sender.cast_wait(add(number)).await.unwrap();
            }
        });
    });
    task.await.unwrap();
    assert!(server.take().await.unwrap() == Vec::from_iter(0..4_000));
}

#[tokio::test]
async fn casts_that_are_awaited_together_keep_their_order() {
    let (_node, server) = numbers().await;
    let cast = |number| server.cast_wait(add(number));
    let send = async |number| {
        work(10);
        cast(number).await.unwrap();
    };
    let expected = Vec::from_iter(0..3_000);
    let assert_order = async |way| assert!(server.take().await.unwrap() == expected, "{way}");

    // tokio's `join!` begins with another branch at each poll.
    for first in (0..3_000).step_by(3) {
        tokio::join!(send(first), send(first + 1), send(first + 2));
    }
    assert_order("join!").await;
    for chunk in expected.chunks(20) {
        join_all(chunk.iter().copied().map(&send)).await;
    }
    assert_order("a short join_all").await;
    join_all((0..3_000).map(&send)).await;
    assert_order("a long join_all").await;
    for width in [1, 2, 8] {
        let casts = stream::iter(0..3_000).map(&send).buffered(width);
        casts.count().await;
        assert_order("buffered").await;
    }
}

#[tokio::test]
async fn a_cast_that_is_dropped_while_it_yields_is_not_sent() {
    let (_node, server) = numbers().await;
    let mut sent = Vec::new();
    poll_fn(|cx: &mut TaskContext<'_>| {
        for number in 0..2_000 {
            work(10);
            if pin!(server.cast_wait(add(number))).poll(cx).is_ready() {
                sent.push(number);
            }
        }
        Poll::Ready(())
    })
    .await;
    assert!((1_980..2_000).contains(&sent.len()), "{}", sent.len());
    assert!(server.take().await.unwrap() == sent);
}

#[tokio::test]
async fn now_or_never_always_sends() {
    let (_node, server) = numbers().await;
    for number in 0..2_000 {
        work(10);
        assert!(server.cast_wait(add(number)).now_or_never().is_some());
    }
}

/// Counts its messages, each of which takes a whole time slice.
struct Slow(Arc<AtomicUsize>);

#[noex::server]
impl Slow {
    const fn init(handled: Arc<AtomicUsize>) -> Self {
        Self(handled)
    }

    #[cast]
    fn compute(&self) {
        work(1_000);
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn a_worker_polls_its_timers_after_each_time_slice_of_a_busy_server() {
    let _node = Node::start_local().await;
    let handled = Arc::new(AtomicUsize::new(0));
    let server = Slow::start(Arc::clone(&handled)).await.unwrap();
    for _ in 0..300 {
        server.compute().unwrap();
    }
    for _ in 0..5 {
        let before = handled.load(Ordering::Relaxed);
        tokio::time::sleep(Duration::from_millis(1)).await;
        // A time slice has two such messages, and tokio alone would run 61 slices.
        let meanwhile = handled.load(Ordering::Relaxed) - before;
        assert!(meanwhile <= 10, "{meanwhile}");
    }
}

/// Starts many timers, and reports the numbers that they have delivered.
struct Alarms {
    numbers: Vec<usize>,
    done: Option<oneshot::Sender<Vec<usize>>>,
}

const ALARMS: usize = 50_000;

#[noex::server]
impl Alarms {
    fn init(done: oneshot::Sender<Vec<usize>>, cx: &mut Context<Self>) -> Self {
        for number in 0..ALARMS {
            cx.send_after(Duration::ZERO, number);
        }
        let numbers = Vec::new();
        let done = Some(done);
        Self { numbers, done }
    }

    #[info]
    fn ring(&mut self, number: usize) {
        self.numbers.push(number);
        if let Some(done) = self.done.take_if(|_| self.numbers.len() == ALARMS) {
            done.send(std::mem::take(&mut self.numbers)).unwrap();
        }
    }
}

#[tokio::test]
async fn timers_that_are_due_together_are_posted_in_slices_and_in_order() {
    let node = Node::start_local().await;
    let (done, numbers) = oneshot::channel();
    let server = Alarms::start(done).await.unwrap();
    // The server can only take a timer while the task of the timers has yielded.
    let numbers = numbers.await.unwrap();
    assert!(numbers == Vec::from_iter(0..ALARMS));
    let mailbox = node.local().process_info(server.pid()).unwrap().mailbox;
    assert!(mailbox.high_water < ALARMS, "{}", mailbox.high_water);
}
