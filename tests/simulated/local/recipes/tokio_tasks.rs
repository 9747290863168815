//! The table of `coming-from-tokio.md`.

use std::future::pending;
use std::mem;
use std::time::Duration;

use noex::gen_server::StopOnDrop;
use noex::prelude::*;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

/// Takes a second for each item, and sends the number of items when it ends.
struct Worker {
    cancelled: watch::Receiver<bool>,
    done: u32,
    result: Option<oneshot::Sender<u32>>,
}

#[noex::server(local)]
impl Worker {
    fn init(cancelled: watch::Receiver<bool>, result: oneshot::Sender<u32>) -> Self {
        Self {
            cancelled,
            done: 0,
            result: Some(result),
        }
    }

    #[cast]
    async fn work(&mut self) {
        sleep(SECOND).await;
        self.done += 1;
    }

    #[call]
    fn finish(&self) -> (u32, Flow) {
        (self.done, Flow::Stop(ExitReason::Normal))
    }

    #[next(then = cancel)]
    async fn next_event(&mut self) {
        self.cancelled.changed().await.unwrap();
    }

    fn cancel(&self, (): ()) -> Flow {
        Flow::Stop(ExitReason::Shutdown)
    }

    #[terminate]
    fn report(&mut self) {
        self.result.take().unwrap().send(self.done).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_skips_the_queue_and_runs_terminate() {
    let _node = Node::start_local().await;
    let (cancel, cancelled) = watch::channel(false);
    let (tx, result) = oneshot::channel();
    let worker = Worker::start((cancelled, tx)).await.unwrap();
    for _ in 0..100 {
        worker.work().unwrap();
    }
    sleep(SECOND * 5 / 2).await;
    cancel.send(true).unwrap();
    assert_eq!(result.await, Ok(3), "the running handler finishes");
    assert_eq!(worker.ended().await, ExitReason::Shutdown);
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_during_a_stop_skips_the_rest_of_the_queue() {
    let _node = Node::start_local().await;
    let (cancel, cancelled) = watch::channel(false);
    let (tx, result) = oneshot::channel();
    let worker = StopOnDrop::new(Worker::start((cancelled, tx)).await.unwrap());
    for _ in 0..100 {
        worker.work().unwrap();
    }
    drop(worker);
    sleep(SECOND * 5 / 2).await;
    cancel.send(true).unwrap();
    assert_eq!(result.await, Ok(3));
}

#[tokio::test(start_paused = true)]
async fn a_final_call_returns_the_result_after_the_queue() {
    let _node = Node::start_local().await;
    let (_cancel, cancelled) = watch::channel(false);
    let (tx, _result) = oneshot::channel();
    let worker = Worker::start((cancelled, tx)).await.unwrap();
    worker.work().unwrap();
    worker.work().unwrap();
    assert_eq!(worker.finish().await, Ok(2));
    assert_eq!(worker.ended().await, ExitReason::Normal);
}

/// Makes batches of the items from a channel, and of those from its mailbox.
struct Batcher {
    items: mpsc::Receiver<u32>,
    batch: Vec<u32>,
    batches: mpsc::Sender<Vec<u32>>,
}

#[noex::server(local)]
impl Batcher {
    fn init(items: mpsc::Receiver<u32>, batches: mpsc::Sender<Vec<u32>>) -> Self {
        Self {
            items,
            batch: Vec::new(),
            batches,
        }
    }

    #[cast]
    fn add(&mut self, item: u32, cx: &mut Context<Self>) {
        if self.batch.is_empty() {
            cx.cast_after(Duration::ZERO, BatcherCast::Flush);
        }
        self.batch.push(item);
    }

    #[cast]
    fn flush(&mut self) {
        self.batches.try_send(mem::take(&mut self.batch)).unwrap();
    }

    #[next(then = received)]
    async fn next_event(&mut self) -> usize {
        self.items.recv_many(&mut self.batch, 3).await
    }

    fn received(&mut self, count: usize) -> Flow {
        if count == 0 {
            return Flow::Stop(ExitReason::Normal);
        }
        self.flush();
        Flow::Continue
    }
}

#[tokio::test(start_paused = true)]
async fn recv_many_makes_batches_of_a_channel_until_it_is_closed() {
    let _node = Node::start_local().await;
    let (items, rx) = mpsc::channel(8);
    let (tx, mut batches) = mpsc::channel(8);
    for item in 1..=5 {
        items.try_send(item).unwrap();
    }
    drop(items);
    Batcher::start((rx, tx)).await.unwrap();
    assert_eq!(batches.recv().await, Some(vec![1, 2, 3]));
    assert_eq!(batches.recv().await, Some(vec![4, 5]));
    assert_eq!(batches.recv().await, None);
}

#[tokio::test(start_paused = true)]
async fn a_cast_without_a_delay_flushes_the_queued_casts_together() {
    let _node = Node::start_local().await;
    let (_items, rx) = mpsc::channel(8);
    let (tx, mut batches) = mpsc::channel(8);
    let batcher = Batcher::start((rx, tx)).await.unwrap();
    for size in [100, 1] {
        for item in 0..size {
            batcher.add(item).unwrap();
        }
        assert_eq!(batches.recv().await, Some(Vec::from_iter(0..size)));
    }
}

/// Runs at most two tasks, and publishes how many have finished.
struct Runner {
    tasks: JoinSet<()>,
    finished: watch::Sender<u32>,
}

#[noex::server(local)]
impl Runner {
    fn init(finished: watch::Sender<u32>) -> Self {
        Self {
            tasks: JoinSet::new(),
            finished,
        }
    }

    #[cast]
    async fn run(&mut self, done: oneshot::Sender<()>) {
        if self.tasks.len() == 2 {
            self.tasks.join_next().await;
            self.count(());
        }
        self.tasks.spawn(async {
            sleep(SECOND).await;
            done.send(()).unwrap();
        });
    }

    #[next(then = count)]
    async fn next_event(&mut self) {
        if self.tasks.join_next().await.is_none() {
            pending::<()>().await;
        }
    }

    fn count(&self, (): ()) {
        self.finished.send_modify(|count| *count += 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_awaits_a_task_limits_the_work_in_flight() {
    let _node = Node::start_local().await;
    let (tx, mut finished) = watch::channel(0);
    let runner = Runner::start(tx).await.unwrap();
    let start = Instant::now();
    let mut results = Vec::new();
    for _ in 0..10 {
        let (done, result) = oneshot::channel();
        runner.run(done).unwrap();
        results.push(result);
    }
    finished.wait_for(|count| *count == 10).await.unwrap();
    assert_eq!(start.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn a_stop_aborts_the_tasks_of_a_join_set() {
    let _node = Node::start_local().await;
    let (tx, _finished) = watch::channel(0);
    let runner = Runner::start(tx).await.unwrap();
    let (done, result) = oneshot::channel();
    runner.run(done).unwrap();
    runner.stop().await.unwrap();
    assert!(result.await.is_err());
}
