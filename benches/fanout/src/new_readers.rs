//! F2: many tasks each become a reader at once, while another node is connected.
//!
//! The tasks and entities exist before, and the time ends when the other node knows what it
//! needs to. Then the tasks end, so the memory is that of the readers alone.

use std::sync::Arc;
use std::time::Instant;

use fanout::{Requests, Worker, allocated_bytes, answer};
use futures_util::FutureExt;
use tokio::sync::{Barrier, mpsc};
use tokio::task::{JoinSet, unconstrained};

use crate::peer::{Peer, Role};
use crate::report;

pub async fn run<P: Peer>(role: Role, count: u64, topics: u64) {
    let peer = Arc::new(P::start(role).await);
    let Role::First(addr) = role else {
        peer.own((0..topics.min(count)).map(topic)).await;
        peer.settled().await;
        let mut requests = Requests::open();
        while let Some(()) = requests.recv().await {
            answer(allocated_bytes());
        }
        return;
    };
    let mut worker = Worker::start(addr);
    peer.settled().await;
    let other_before: f64 = worker.ask(()).await;
    let before = allocated_bytes();

    let barrier = Arc::new(Barrier::new(count as usize));
    let (tx, mut rx) = mpsc::unbounded_channel();
    let mut tasks = JoinSet::new();
    for number in 0..count {
        let peer = Arc::clone(&peer);
        let barrier = Arc::clone(&barrier);
        let topic = topic(number % topics);
        let tx = tx.clone();
        tasks.spawn(async move {
            let ready_at = Instant::now();
            barrier.wait().await;
            let reader = peer.reader(&topic).await;
            tx.send((ready_at, reader)).expect("the workload waits");
            std::future::pending::<()>().await;
        });
    }

    // The time begins when the last task is ready.
    let mut start = None;
    let mut readers = Vec::with_capacity(tasks.len());
    for _ in 0..count {
        let (ready_at, reader) = rx.recv().await.expect("the tasks run");
        start = start.max(Some(ready_at));
        readers.push(reader);
    }
    peer.settled().await;
    let seconds = start.expect("there is a task").elapsed().as_secs_f64();
    report(P::NAME, "", count as f64 / seconds, "readers/s");
    tasks.shutdown().await;

    // A reader may allocate when it first waits.
    for reader in &mut readers {
        assert!(unconstrained(P::recv(reader)).now_or_never().is_none());
    }
    let other = worker.ask::<f64>(()).await - other_before;
    let each = (allocated_bytes() - before) / count as f64;
    report(P::NAME, ".memory_each", each, "B");
    report(P::NAME, ".memory_other_node", other / 1e3, "kB");
    report(P::NAME, ".memory_both", each + other / count as f64, "B");

    // The process ends now, and dropping the readers would only delay that.
    std::mem::forget(readers);
}

fn topic(number: u64) -> String {
    format!("topic/{number}")
}
