//! Long work lets other tasks run. The tests let real time pass, but only assert counts, which a
//! slow machine can't make worse.

#![expect(clippy::disallowed_methods, reason = "the work takes real time")]

use std::future::ready;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::join_all;
use noex::prelude::*;
use noex_testkit::TIMEOUT;
use parking_lot::{Condvar, Mutex};
use tokio::sync::{mpsc, oneshot};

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

#[tokio::test]
async fn a_cast_wait_that_finds_room_is_sent_at_its_first_poll() {
    let (_node, server) = numbers().await;
    for number in 0..20_000 {
        work(1);
        tokio::select! {
            biased;
            sent = server.cast_wait(add(number)) => sent.unwrap(),
            () = ready(()) => {}
        }
    }
    assert!(server.take().await.unwrap() == Vec::from_iter(0..20_000));
}

#[tokio::test]
async fn casts_that_find_room_and_are_awaited_together_keep_their_order() {
    let (_node, server) = numbers().await;
    let expected = Vec::from_iter(0..20_000);
    for size in [20, 40, 20_000] {
        for batch in expected.chunks(size) {
            let send = async |number: &usize| {
                work(1);
                Numbers::cast_wait("numbers", add(*number)).await.unwrap();
            };
            join_all(batch.iter().map(send)).await;
        }
        assert!(server.take().await.unwrap() == expected, "{size}");
    }
}

#[tokio::test]
async fn casts_leave_the_budget_of_a_task_to_its_other_futures() {
    let (_node, server) = numbers().await;
    for number in 0..3_000 {
        server.cast_wait(add(number)).await.unwrap();
    }
    assert!(tokio::sync::Mutex::new(()).lock().now_or_never().is_some());
}

/// A count for which a handler can wait, and so block its worker.
#[derive(Default)]
struct Progress {
    count: Mutex<usize>,
    changed: Condvar,
}

impl Progress {
    fn advance(&self) {
        *self.count.lock() += 1;
        self.changed.notify_all();
    }

    /// Returns the count, which is only below `goal` if the others are stuck.
    fn block_until(&self, goal: usize) -> usize {
        let mut count = self.count.lock();
        let is_early = |count: &mut usize| *count < goal;
        self.changed.wait_while_for(&mut count, is_early, TIMEOUT);
        *count
    }
}

type Handler = Box<dyn FnMut() + Send>;

/// Runs a closure for each message, and passes each cast on to the next stage.
struct Stage {
    handler: Handler,
    next: Option<ServerRef<Self>>,
}

#[noex::server(local)]
impl Stage {
    const fn init(handler: Handler, next: Option<ServerRef<Self>>) -> Self {
        Self { handler, next }
    }

    #[cast]
    fn item(&mut self) {
        (self.handler)();
        if let Some(next) = &self.next {
            next.item().unwrap();
        }
    }

    #[call]
    fn request(&mut self) {
        (self.handler)();
    }

    /// Gives this server a backlog at once.
    #[cast]
    fn fill(&self, items: usize, cx: &mut Context<Self>) {
        let this = ServerRef::<Self>::from_pid(cx.pid());
        for _ in 0..items {
            this.item().unwrap();
        }
    }

    #[cast]
    fn ring_now(&self, timers: usize, cx: &mut Context<Self>) {
        for _ in 0..timers {
            cx.cast_after(SHORTEST_DELAY, StageCast::Item);
        }
    }

    #[cast]
    fn item_at(&self, due: Instant, cx: &mut Context<Self>) {
        let delay = due.saturating_duration_since(Instant::now());
        cx.cast_after(delay, StageCast::Item);
    }
}

async fn stage(
    handler: impl FnMut() + Send + 'static,
    next: Option<ServerRef<Stage>>,
) -> ServerRef<Stage> {
    let handler: Handler = Box::new(handler);
    Stage::start((handler, next)).await.unwrap()
}

/// Starts a server whose first handler blocks until `progress` reaches `goal`. The receiver gets the
/// count at which it has continued.
async fn blocker(
    progress: &Arc<Progress>,
    goal: usize,
) -> (ServerRef<Stage>, oneshot::Receiver<usize>) {
    let progress = Arc::clone(progress);
    let (tx, rx) = oneshot::channel();
    let mut tx = Some(tx);
    let handler = move || {
        if let Some(tx) = tx.take() {
            tx.send(progress.block_until(goal)).unwrap();
        }
    };
    (stage(handler, None).await, rx)
}

/// Starts a server whose handlers advance `progress`, and take `micros` each.
async fn worker(
    progress: &Arc<Progress>,
    micros: u64,
    next: Option<ServerRef<Stage>>,
) -> ServerRef<Stage> {
    let progress = Arc::clone(progress);
    let handler = move || {
        work(micros);
        progress.advance();
    };
    stage(handler, next).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn the_stages_of_a_pipeline_overlap() {
    let _node = Node::start_local().await;
    let progress = Arc::default();
    let (third, continued_at) = blocker(&progress, 2 * 50).await;
    let second = worker(&progress, 1_000, Some(third)).await;
    let first = worker(&progress, 1_000, Some(second)).await;
    first.fill(50).unwrap();
    // The first two stages handle all items while the third one is at its first.
    assert_eq!(continued_at.await.unwrap(), 2 * 50);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_server_with_a_backlog_continues_while_its_receiver_blocks() {
    let _node = Node::start_local().await;
    let progress = Arc::default();
    let (receiver, continued_at) = blocker(&progress, 100).await;
    let sender = worker(&progress, 100, Some(receiver)).await;
    sender.fill(100).unwrap();
    assert_eq!(continued_at.await.unwrap(), 100);
}

/// Returns how many calls of a loop pass while another server handles 200 queued casts.
async fn calls_beside_a_backlog() -> usize {
    let _node = Node::start_local().await;
    let handled = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&handled);
    let count = move || {
        work(250);
        counted.fetch_add(1, Ordering::Relaxed);
    };
    let behind = stage(count, None).await;
    let called = stage(|| work(100), None).await;

    let caller = Task::spawn_unlinked(async move {
        behind.fill(200).unwrap();
        let mut calls = 0;
        while handled.load(Ordering::Relaxed) < 200 {
            called.request().await.unwrap();
            calls += 1;
        }
        calls
    });
    caller.await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_backlog_takes_turns_with_a_loop_of_calls_on_one_worker() {
    let calls = calls_beside_a_backlog().await;
    assert!((20..=400).contains(&calls), "{calls}");
}

#[tokio::test]
async fn a_backlog_takes_turns_with_a_loop_of_calls_on_the_current_thread() {
    let calls = calls_beside_a_backlog().await;
    assert!((20..=400).contains(&calls), "{calls}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn timers_fire_while_the_handlers_of_other_timers_block() {
    let _node = Node::start_local().await;
    let progress = Arc::default();
    let mut servers = Vec::new();
    let mut blockers = Vec::new();
    for _ in 0..4 {
        let (server, continued_at) = blocker(&progress, 2_000).await;
        servers.push(server);
        blockers.push(continued_at);
        for _ in 0..500 {
            servers.push(worker(&progress, 0, None).await);
        }
    }

    let due = Instant::now() + Duration::from_millis(200);
    for server in &servers {
        server.item_at(due).unwrap();
    }
    for continued_at in blockers {
        assert_eq!(continued_at.await.unwrap(), 2_000);
    }
}

#[tokio::test]
async fn a_burst_of_timers_takes_turns_with_busy_servers() {
    let _node = Node::start_local().await;
    let calls = Arc::new(Progress::default());
    let mut callers = Vec::new();
    for _ in 0..4 {
        let called = worker(&calls, 1_000, None).await;
        let caller = async move { while called.request().await.is_ok() {} };
        callers.push(Task::spawn_unlinked(caller));
    }

    // For each timer, the number of calls that have passed before it.
    let (tx, mut rx) = mpsc::channel(20_000);
    let note = move || tx.try_send(*calls.count.lock()).unwrap();
    stage(note, None).await.ring_now(20_000).unwrap();
    let mut passed = Vec::new();
    while passed.len() < 20_000 {
        rx.recv_many(&mut passed, 20_000).await;
    }
    let most = passed.windows(2).map(|pair| pair[1] - pair[0]).max();
    assert!(matches!(most, Some(1..=12)), "{most:?}");
}

/// Starts many timers, and reports the numbers that they have delivered.
struct Alarms {
    numbers: Vec<usize>,
    done: Option<oneshot::Sender<Vec<usize>>>,
}

const ALARMS: usize = 50_000;

/// A timer without any delay would not pass through the task of the timers.
const SHORTEST_DELAY: Duration = Duration::from_nanos(1);

#[noex::server]
impl Alarms {
    fn init(done: oneshot::Sender<Vec<usize>>, cx: &mut Context<Self>) -> Self {
        for number in 0..ALARMS {
            cx.send_after(SHORTEST_DELAY, number);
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
