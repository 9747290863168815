//! Single connections that stop delivering without being closed, between nodes that stay up.

use std::future::poll_fn;
use std::process::Command;
use std::task::Poll;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use noex::prelude::*;
use noex_testkit::{Cut, Namespace, Proxy, TIMEOUT, eventually, free_port};
use test_servers::probe::{Probe, ProbeCall, ProbeCast};
use tokio::time::{sleep, timeout};

use crate::nodes::mesh::{Mesh, ask, known};
use crate::nodes::plan::{INTERVAL, Plan, THRESHOLD, config};

/// The time after which a silent node is down.
const DETECTION: Duration = INTERVAL.saturating_mul(THRESHOLD);

/// Longer than a silent connection is kept, and than [`forgetful_namespace`] remembers one.
pub(crate) const LONG: Duration = DETECTION.saturating_mul(3);

/// Moves this thread into a network whose firewall drops the packets of a connection that was idle
/// for 2 s.
pub(crate) fn forgetful_namespace() -> Namespace {
    let namespace = Namespace::create();
    namespace.run(
        "nft add table ip firewall
         nft 'add chain ip firewall input { type filter hook input priority 0; }'
         nft add rule ip firewall input ct state invalid drop
         echo 0 > /proc/sys/net/netfilter/nf_conntrack_tcp_loose
         echo 2 > /proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established",
    );
    namespace.enter();
    namespace
}

/// Drops all packets of the connection that has sent the most bytes.
fn drop_busiest_connection(namespace: &Namespace) {
    let prefix = namespace.prefix();
    let mut ss = Command::new(&prefix[0]);
    ss.args(&prefix[1..]);
    ss.args(["ss", "-tinHO", "state", "established"]);
    let sockets = String::from_utf8(ss.output().unwrap().stdout).unwrap();
    let sent = |line: &&str| {
        let (_, rest) = line.split_once("bytes_sent:")?;
        rest.split(' ').next()?.parse::<u64>().ok()
    };
    let busiest = sockets.lines().max_by_key(sent).unwrap();
    let words: Vec<&str> = busiest.split_whitespace().collect();
    let [one, other] = [words[2], words[3]].map(|addr| addr.rsplit_once(':').unwrap().1);
    namespace.run(&format!(
        "nft add table ip faults
         nft 'add chain ip faults input {{ type filter hook input priority 0; }}'
         nft add rule ip faults input tcp sport {one} tcp dport {other} drop
         nft add rule ip faults input tcp sport {other} tcp dport {one} drop"
    ));
}

async fn answers_again(pid: Pid) {
    eventually("a new session works", async || {
        let call = Probe::call(pid, ProbeCall::Where);
        call.timeout(INTERVAL).await.is_ok()
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft"]
async fn contract_c86_a_dead_lane_is_replaced_whether_it_is_idle_or_full() {
    let namespace = Namespace::create();
    namespace.enter();
    let plan = Plan::new("b").prefix(namespace.prefix());
    let mesh = Mesh::start_with(config("t"), [plan]).await;
    let _inside = mesh.enter();
    let pid = known(&mesh, "probe-b").await;

    for unsent in [0, 1, 1_000_000] {
        let lost = mesh.local().ended(pid);
        ask("probe-b", |reply| ProbeCall::Text(500_000, reply)).await;
        drop_busiest_connection(&namespace);
        if unsent > 0 {
            Probe::cast(pid, ProbeCast::LargeNote(0, vec![0; unsent].into())).unwrap();
        }
        let reason = timeout(TIMEOUT, lost).await;
        assert_eq!(reason, Ok(ExitReason::NoConnection), "{unsent}");
        answers_again(pid).await;
    }
    assert_eq!(mesh.others[0].events_so_far(mesh.id()), ["up"]);
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft"]
async fn contract_c86_a_firewall_does_not_forget_an_idle_lane() {
    let namespace = forgetful_namespace();
    let plan = Plan::new("b").prefix(namespace.prefix());
    let mesh = Mesh::start_with(config("t"), [plan]).await;
    let _inside = mesh.enter();
    let pid = known(&mesh, "probe-b").await;

    let lost = mesh.local().ended(pid);
    sleep(LONG).await;
    ask("probe-b", ProbeCall::Where).await;
    assert_eq!(lost.now_or_never(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: waits until connections count as dead"]
async fn contract_c86_each_connection_that_dies_behind_a_proxy_is_replaced() {
    // The control connection is opened first, and then the lane.
    for number in [0, 1] {
        let port = free_port();
        let proxy = Proxy::start(port).await;
        let address = format!("127.0.0.1:{}", proxy.port);
        let b = Plan::new("b").port(port);
        let b = b.variable("NOEX_ADVERTISE", &address).start();
        let node = Node::start(config("t").seed(address)).await.unwrap();
        let _inside = node.enter();
        let pid = known(&node, "probe-b").await;
        // This node confirms to each of the others that the other one is alive.
        let c = Plan::new("c").seed(node.id()).start();
        c.wait_events_of(&b.id, &["up"]).await;

        let lost = node.local().ended(pid);
        ask("probe-b", ProbeCall::Where).await;
        proxy.cut(Cut::Number(number));
        let reason = timeout(TIMEOUT, lost).await;
        assert_eq!(reason, Ok(ExitReason::NoConnection), "{number}");
        answers_again(pid).await;
    }
}

#[tokio::test]
#[ignore = "takes long: waits until connections would count as dead"]
async fn contract_c86_a_node_with_a_longer_heartbeat_interval_keeps_its_session() {
    let mesh = Mesh::start_with(config("t"), [Plan::new("b").interval(4 * LONG)]).await;
    let _inside = mesh.enter();
    let pid = known(&mesh, "probe-b").await;

    let lost = mesh.local().ended(pid);
    sleep(LONG).await;
    ask("probe-b", ProbeCall::Where).await;
    assert_eq!(lost.now_or_never(), None);
}

/// Keeps the runtime busy for `time`, with a task that is always ready.
async fn spin(time: Duration) {
    let began = Instant::now();
    let spinning = tokio::spawn(poll_fn(move |cx| {
        if began.elapsed() > time {
            return Poll::Ready(());
        }
        std::thread::sleep(Duration::from_millis(5));
        cx.waker().wake_by_ref();
        Poll::Pending
    }));
    spinning.await.unwrap();
}

#[test]
#[ignore = "takes long: waits until connections would count as dead"]
fn contract_c86_a_busy_node_that_neither_reads_nor_writes_its_lane_keeps_its_session() {
    // While this runtime is busy, it starts new tasks, but looks at neither sockets nor timers.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .global_queue_interval(2)
        .event_interval(100_000)
        .build();
    runtime.unwrap().block_on(async {
        let mesh = Mesh::start(["b"]).await;
        let _inside = mesh.enter();
        let own = known(&mesh, "probe-t").await;
        let other = known(&mesh, "probe-b").await;
        let lost = mesh.local().ended(other);

        // The flood begins when this node is busy, and fills the buffers of the sockets.
        Probe::cast(other, ProbeCast::Pause(INTERVAL, noex::Bytes::new())).unwrap();
        Probe::cast(other, ProbeCast::Flood(own)).unwrap();
        sleep(INTERVAL / 5).await;
        spin(LONG).await;

        let sent = ask("probe-b", ProbeCall::Casts).await[0];
        eventually("all casts arrive", async || {
            let arrived = ask("probe-t", ProbeCall::Casts).await;
            arrived.into_iter().eq(0..sent)
        })
        .await;
        assert_eq!(lost.now_or_never(), None);
    });
}
