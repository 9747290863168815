//! What an eavesdropper can learn, and whether a node keeps its secret in memory.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use noex::prelude::*;
use noex_testkit::{Process, SECRET, TamperingProxy};
use test_servers::probe::ProbeCall;

use crate::nodes::mesh::{ask, known};
use crate::nodes::plan::{NodeProcess, Plan, config};

const PAYLOAD: &str = "a text that only the two of them may read";

/// Starts a node in a process, and a node in the test that reaches it through a proxy.
pub(crate) async fn through_a_proxy() -> (Node, TamperingProxy, NodeProcess) {
    let process = Plan::new("b").start();
    let proxy = TamperingProxy::start(process.address());
    let node = config("t").seed(proxy.address.to_string());
    let node = Node::start(node).await.unwrap();
    known(&node, "probe-b").await;
    (node, proxy, process)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_says_how_many_secrets_a_node_has() {
    for (secret, count) in [(None, "secrets=0"), (Some(SECRET), "secrets=1")] {
        let node = Plan::new("a").secret(secret).log("info").start();
        // The node logs this line last, so the other lines are complete.
        node.logged(&["status=running"]).await;
        let times = node.logged_times(&["starting cluster node", count]);
        assert_eq!(times, 1, "{:?}", node.log());
        let without = node.logged_times(&["no cluster secret set"]);
        assert_eq!(without, usize::from(secret.is_none()), "{:?}", node.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_recorded_traffic_contains_neither_messages_nor_the_secret() {
    let (node, proxy, _process) = through_a_proxy().await;
    let _inside = node.enter();
    let echo = ask("probe-b", |reply| {
        ProbeCall::Echo(PAYLOAD.to_owned(), reply)
    })
    .await;
    assert_eq!(echo, PAYLOAD);
    let there = proxy.bytes_from_clients();
    let back = proxy.bytes_from_server();
    assert_eq!(there.len(), 2, "a session has two connections");
    for recorded in there.iter().chain(&back) {
        assert!(recorded.len() > 100);
        for text in [PAYLOAD, SECRET, "probe"] {
            assert!(!contains(recorded, text), "{text}");
        }
    }
    assert!(there.iter().all(|recorded| recorded.starts_with(b"NOEX")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
async fn contract_c13_a_running_node_has_no_secret_in_its_memory_and_none_in_its_log() {
    let secret = Secret::generate();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("secret");
    fs::write(&path, secret.expose()).unwrap();
    let node = Node::start(config("t").secret(secret.clone()))
        .await
        .unwrap();
    let process = Plan::new("b")
        .secret_file(&path)
        .log("trace")
        .seed(node.id());
    let process = process.start();
    let _inside = node.enter();
    known(&node, "probe-b").await;
    let echo = ask("probe-b", |reply| {
        ProbeCall::Echo(PAYLOAD.to_owned(), reply)
    });
    assert_eq!(echo.await, PAYLOAD);
    process.logged(&["DEBUG", "handshake done"]).await;
    let log = process.log();
    assert!(log.iter().all(|line| !line.contains(secret.expose())));
    // The name of the probe is found, which shows that the search works.
    assert!(memory_holds(&process, "probe-b"));
    assert!(!memory_holds(&process, secret.expose()));
}

/// Whether this text is anywhere in the writable memory of the process. Only for Linux.
fn memory_holds(process: &Process, text: &str) -> bool {
    let folder = format!("/proc/{}", process.pid());
    let maps = fs::read_to_string(format!("{folder}/maps")).expect("it runs");
    let memory = File::open(format!("{folder}/mem")).expect("its parent may read it");
    maps.lines()
        .filter(|line| line.contains(" rw"))
        .any(|line| {
            let (range, _) = line.split_once(' ').unwrap();
            let (start, end) = range.split_once('-').unwrap();
            let start = u64::from_str_radix(start, 16).unwrap();
            let end = u64::from_str_radix(end, 16).unwrap();
            let mut bytes = vec![0; (end - start) as usize];
            // Memory that was freed in the meantime can't be read.
            let is_read = memory.read_exact_at(&mut bytes, start).is_ok();
            is_read && contains(&bytes, text)
        })
}

fn contains(bytes: &[u8], text: &str) -> bool {
    let mut windows = bytes.windows(text.len());
    windows.any(|window| window == text.as_bytes())
}
