//! The shutdown of a node: which processes it stops, and how long that takes.

use std::future::pending;
use std::sync::mpsc;
use std::time::Duration;

use noex_core::LocalNode;
use noex_core::mailbox::Incoming;
use noex_core::process::SpawnOptions;
use noex_testkit::memory::{Net, soon, until};
use tokio::time::Instant;

/// Starts `count` processes that block their threads in a handler until the returned senders are
/// dropped.
async fn blocked(node: &LocalNode, count: usize) -> Vec<mpsc::Sender<()>> {
    let (entered_tx, entered) = mpsc::channel();
    let mut gates = Vec::new();
    for _ in 0..count {
        let (gate, closed) = mpsc::channel::<()>();
        let entered = entered_tx.clone();
        let process = node.spawn(SpawnOptions::default(), |mut mailbox| async move {
            if let Incoming::Message(()) = mailbox.recv().await {
                entered.send(()).unwrap();
                assert!(closed.recv().is_err());
            }
            pending().await
        });
        process.mailbox().push(()).unwrap();
        gates.push(gate);
    }
    let mut there = 0;
    let all = async {
        while there < count {
            there += entered.try_iter().count();
            tokio::task::yield_now().await;
        }
    };
    soon("all are blocked", all).await;
    gates
}

// There are more worker threads than blocked processes.
#[test]
fn contract_c60_however_many_processes_do_not_yield_they_are_waited_for_together() {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    noex_testkit::retry_after_stall_on(runtime.worker_threads(12), async || {
        let (_net, nodes) = Net::of(1);
        let node = &nodes[0];
        let gates = blocked(node, 10).await;
        let began = Instant::now();
        let killed = node.stop_processes(Duration::ZERO, Duration::ZERO).await;
        let took = began.elapsed();
        assert_eq!(killed, gates.len());
        assert!(took >= LocalNode::KILL_TIMEOUT, "{took:?}");
        noex_testkit::assert_in_time!(took < LocalNode::KILL_TIMEOUT * 3, "{took:?}");
        drop(gates);
        until("they are gone when they yield", || {
            node.process_count() == 0
        })
        .await;
    });
}
