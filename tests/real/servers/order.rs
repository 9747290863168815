//! What one process sends to another arrives in order, on one node and between nodes.

use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{TIMEOUT, eventually};
use test_servers::probe::{Probe, ProbeCall, ProbeCast};

use crate::nodes::mesh::{Mesh, ask};
use crate::nodes::plan::config;

/// More messages than fit in one write.
const MANY: u64 = 20_000;

/// Starts a probe without a supervisor on the node of `asked`.
async fn start(asked: &str, name: &str) -> Pid {
    let started = ask(asked, |reply| ProbeCall::Start(name.to_owned(), reply)).await;
    started.unwrap()
}

/// Starts a probe on the test's own node, and one on the other node.
async fn each_node(mesh: &Mesh<1>) -> [Pid; 2] {
    let _inside = mesh.enter();
    [
        start("probe-t", "here").await,
        start("probe-b", "there").await,
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c52_a_stop_is_handled_after_all_casts_of_a_local_or_remote_sender() {
    let mesh = Mesh::start(["b"]).await;
    for pid in each_node(&mesh).await {
        let _inside = mesh.enter();
        let watcher = mesh.registry().whereis("probe-t").unwrap();
        ask("probe-t", |reply| ProbeCall::Watch(pid, reply)).await;
        for number in 0..MANY {
            Probe::cast(pid, ProbeCast::Note(number)).unwrap();
        }
        // When the probe stops, it sends the watcher the casts that it has received.
        Probe::cast(pid, ProbeCast::ForwardCastsAtEnd(watcher)).unwrap();
        Probe::stop(pid).await.unwrap();
        let casts = ended(watcher).await;
        assert_eq!(casts.len() as u64, MANY + 1);
        assert!(
            casts
                .iter()
                .zip(0..MANY)
                .all(|(cast, number)| *cast == number)
        );
        ask("probe-t", ProbeCall::Forget).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_message_of_a_process_arrives_before_the_notification_of_its_end() {
    let mesh = Mesh::start(["b"]).await;
    for pid in each_node(&mesh).await {
        let _inside = mesh.enter();
        let watcher = mesh.registry().whereis("probe-t").unwrap();
        ask("probe-t", |reply| ProbeCall::Watch(pid, reply)).await;
        let numbers: Vec<u64> = (0..MANY).collect();
        let end = |reply| ProbeCall::CastAndEnd(watcher, numbers.clone(), reply);
        Probe::call(pid, end).await.unwrap();
        let mut expected = numbers.clone();
        expected.push(u64::MAX);
        assert!(ended(watcher).await == expected, "in another order");
        ask("probe-t", ProbeCall::Forget).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c98_queued_calls_keep_their_order_with_the_casts_of_a_local_or_remote_sender() {
    let mesh = Mesh::start(["b"]).await;
    for pid in each_node(&mesh).await {
        let _inside = mesh.enter();
        let mut answers = Vec::new();
        for number in 0..1_000 {
            Probe::cast(pid, ProbeCast::Note(number)).unwrap();
            let casts = Probe::call(pid, ProbeCall::Casts).enqueue();
            let forgotten = Probe::call(pid, ProbeCall::Forget).enqueue();
            answers.push((number, casts, forgotten));
        }
        for (number, casts, forgotten) in answers.into_iter().rev() {
            forgotten.await.unwrap();
            assert_eq!(casts.await.unwrap(), [number]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c98_queued_calls_outlive_a_node_that_stops_while_their_server_is_busy() {
    let mesh = Mesh::start(["b"]).await;
    let probe = mesh.registry().whereis("probe-b").unwrap();
    let sender = Node::start(config("s").seed(mesh.id().to_string()))
        .await
        .unwrap();
    let knows_probe = async || sender.registry().whereis("probe-b").is_some();
    eventually("the sender knows the probe", knows_probe).await;

    sender
        .within(async {
            let pause = ProbeCast::Pause(Duration::from_millis(500), noex::Bytes::new());
            Probe::cast(probe, pause).unwrap();
            let mut calls = Vec::new();
            for number in (0..10).step_by(2) {
                let call = Probe::call(probe, |reply| ProbeCall::Note(number, reply));
                calls.push(call.timeout(TIMEOUT).enqueue());
                Probe::cast(probe, ProbeCast::Note(number + 1)).unwrap();
            }
            Agent::start(|| calls).await.unwrap();
        })
        .await;
    sender.stop().await;

    let notes = mesh.within(Probe::call(probe, ProbeCall::Casts)).await;
    assert_eq!(notes.unwrap(), Vec::from_iter(0..10));
}

/// Waits until the watcher is notified of the end. Returns the casts that it has received.
async fn ended(watcher: Pid) -> Vec<u64> {
    let casts = async || Probe::call(watcher, ProbeCall::Casts).await.unwrap();
    let reported = async || casts().await.contains(&u64::MAX);
    eventually("the watcher is notified of the end", reported).await;
    casts().await
}
