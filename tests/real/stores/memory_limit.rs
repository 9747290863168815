//! Nodes with a memory limit stay within their memory, whatever asks for their entities of 1 MB.
//!
//! Nothing enforces the cap here. The tests compare it with the peak resident size of each process.

use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use noex::prelude::*;
use noex_testkit::{
    NodeCommand, PostgresServer, Process, SECRET, eventually_within, example, free_port,
    quick_or_thorough,
};
use tempfile::TempDir;
use test_stores::heavy::{Heavy, HeavyClient};
use test_stores::wait::TIMEOUT;

use crate::deploy::http_load::request;
use crate::stores::host::start_caller;

/// Returns the memory of a node, in MiB.
fn cap() -> u32 {
    quick_or_thorough(256, 512)
}

fn command(name: &str, limit: &str) -> NodeCommand {
    NodeCommand::new(example("test_store_node"), name)
        .listen("127.0.0.1")
        .secret(Some(SECRET))
        .log("warn")
        .variable("NOEX_MEMORY_LIMIT", limit)
        .variable("TEST_HEAVY", quick_or_thorough(1_000, 1_000_000))
}

fn start_hosts(names: &[&str], seed: &Node, url: &str) -> Vec<Process> {
    let limit = format!("{}MiB", cap() * 80 / 100);
    let hosts = Vec::from_iter(names.iter().map(|name| {
        let node = command(name, &limit).seed(seed.id()).store(url);
        node.variable("TEST_HOSTS", names.len()).spawn()
    }));
    for host in &hosts {
        assert_eq!(host.read_line(TIMEOUT).as_deref(), Some("running"));
    }
    hosts
}

/// Calls each of the `keys`, this many `at_a_time`, and checks that 99 % are answered.
async fn crawl(what: &str, keys: Range<u32>, at_a_time: usize, timeout: Duration) {
    let began = Instant::now();
    let count = keys.len();
    let calls = stream::iter(keys).map(async |key| Heavy::of(key).visits().timeout(timeout).await);
    let results: Vec<_> = calls.buffer_unordered(at_a_time).collect().await;
    let errors = Vec::from_iter(results.into_iter().filter_map(Result::err));
    let failed = errors.len();
    let time = began.elapsed();
    println!("measured: {what}: {failed} of {count} calls failed, in {time:.1?}");
    assert!(failed <= count / 100, "{errors:?}");
}

fn assert_within_cap(what: &str, hosts: &[Process]) {
    for host in hosts {
        assert!(!host.has_ended());
        let status = fs::read_to_string(format!("/proc/{}/status", host.pid())).unwrap();
        let (_, rest) = status.split_once("VmHWM:").unwrap();
        let peak = rest.split_whitespace().next().unwrap();
        let peak = peak.parse::<u32>().unwrap() / 1_024;
        println!("measured: {what}: a peak of {peak} of {} MiB", cap());
        assert!((cap() / 2..cap()).contains(&peak), "{peak} MiB");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c93_neither_a_crawler_nor_the_keys_of_a_killed_node_fill_the_memory() {
    let database = PostgresServer::new().await;
    let node = start_caller().await;
    let mut hosts = start_hosts(&["a", "b", "c"], &node, &database.url());

    // A third more than fits into all nodes together.
    let keys = 4 * cap();
    crawl("crawler", 0..keys, 32, TIMEOUT).await;
    assert_within_cap("crawler", &hosts);

    hosts.pop().unwrap().kill();
    eventually_within(TIMEOUT, "the node is down", async || {
        node.cluster().connected_nodes().len() == 2
    })
    .await;
    crawl("after the kill", 0..keys, keys as usize, 5 * TIMEOUT).await;
    assert_within_cap("after the kill", &hosts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs PostgreSQL"]
async fn contract_c93_a_backlog_of_messages_does_not_fill_the_memory() {
    let database = PostgresServer::new().await;
    let node = start_caller().await;
    let store = node.open_store(&database.url()).await.unwrap();
    let count: u32 = quick_or_thorough(500, 5_000);
    let deliver = async |key| {
        store
            .deliver(Heavy::of(key), |to| to.visit())
            .await
            .unwrap();
    };
    let stored = stream::iter(0..count).map(deliver).buffer_unordered(64);
    stored.count().await;

    let began = Instant::now();
    let hosts = start_hosts(&["a"], &node, &database.url());
    crawl("beside the backlog", count..count + 100, 4, TIMEOUT).await;
    let mut looks = tokio::time::interval(Duration::from_secs(1));
    eventually_within(20 * TIMEOUT, "all messages are handled", async || {
        looks.tick().await;
        assert!(!hosts[0].has_ended());
        store.backlog().await.unwrap().is_empty()
    })
    .await;
    println!("measured: {count} messages in {:.1?}", began.elapsed());

    assert_within_cap("backlog", &hosts);
    assert_eq!(
        hosts[0].log().lines_with(&["event=message_failed"]),
        [""; 0]
    );
    for key in [0, count / 2, count - 1] {
        assert_eq!(Heavy::of(key).visits().timeout(TIMEOUT).await, Ok(1));
    }
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_limit_holds_without_a_free_file_descriptor() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};

    let directory = TempDir::new().unwrap();
    let node = start_caller().await;
    let file = directory.path().join("store.db");
    let hosts = start_hosts(&["a"], &node, &format!("file:{}", file.display()));
    crawl("with descriptors", 0..20, 4, TIMEOUT).await;

    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    let pid = Pid::from_raw(hosts[0].pid().cast_signed()).unwrap();
    prlimit(Some(pid), Resource::Nofile, none).unwrap();
    crawl("without descriptors", 20..2 * cap(), 16, TIMEOUT).await;
    assert_within_cap("without descriptors", &hosts);
}

#[tokio::test]
#[ignore = "needs mount namespaces"]
async fn a_percentage_follows_the_limit_of_a_hidden_parent_cgroup() {
    let directory = TempDir::new().unwrap();
    let root = directory.path().to_str().unwrap();
    fs::create_dir(format!("{root}/memory")).unwrap();
    let script = r#"mount --bind "$0" /sys/fs/cgroup && exec "$@""#;
    let prefix = ["unshare", "--mount", "sh", "-c", script, root].map(str::to_owned);
    let port = free_port();
    let host = command("a", "80%")
        .prefix(prefix.into())
        .variable("NOEX_HTTP", port)
        .store(&format!("file:{root}/store.db"))
        .variable("TEST_HOSTS", 1)
        .log("info")
        .spawn();
    let logs = async |text| {
        eventually_within(TIMEOUT, text, async || host.log().text().contains(text)).await;
    };

    logs("no container limit is visible").await;
    for (total, line) in [
        (250_u64, "limit_mib=200 total_mib=250"),
        (500, "limit_mib=400 total_mib=500"),
    ] {
        let stat = format!("hierarchical_memory_limit {}\n", total << 20);
        fs::write(format!("{root}/memory/memory.stat"), stat).unwrap();
        logs(line).await;

        eventually_within(TIMEOUT, "the metric has the new limit", async || {
            let metrics = request(([127, 0, 0, 1], port).into(), "GET /metrics", TIMEOUT).unwrap();
            let (_, rest) = metrics.split_once("\nnoex_memory_limit_bytes ").unwrap();
            let bytes: u64 = rest.lines().next().unwrap().parse().unwrap();
            bytes >> 20 == total * 80 / 100
        })
        .await;
    }
}

#[test]
fn contract_c93_a_node_refuses_a_wrong_memory_limit() {
    for (limit, cause) in [
        ("80", "add a percent sign or a unit"),
        ("400MB", "a size such as 400MiB"),
        ("0%", "write `off`"),
    ] {
        let mut node = command("a", limit).spawn();
        assert!(!node.wait_within(TIMEOUT).success());
        let lines = node.log().lines_with(&["NOEX_MEMORY_LIMIT", limit, cause]);
        assert_eq!(lines.len(), 1, "{}", node.log().text());
    }
}
