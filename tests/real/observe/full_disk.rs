//! Nodes that can't write their log.

use noex::prelude::*;
use noex_testkit::eventually;
use test_servers::probe::{Probe, ProbeCall};

use crate::nodes::mesh::{Mesh, ask};
use crate::nodes::plan::{Plan, config, down, up};

/// Every write to this file fails, as on a full disk.
const FULL_DISK: &str = "/dev/full";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /dev/full of Linux")]
async fn a_node_with_its_log_on_a_full_disk_keeps_running() {
    let prefix = ["sh", "-c", r#"exec "$@" 2>"$0""#, FULL_DISK].map(str::to_owned);
    // With this level, all threads of the node write log lines.
    let plan = |name| Plan::new(name).log("trace").prefix(prefix.to_vec());
    let mut mesh = Mesh::start_with(config("t"), ["b", "c"].map(plan)).await;
    let node = mesh.node.clone();
    let _inside = node.enter();
    let [b, c] = &mut mesh.others;
    c.kill();
    assert_eq!(b.wait_down(&c.id), "connection_closed");
    let back = plan("c").port(c.id.port()).seed(node.id()).start();
    b.wait_up(&back.id);
    down(&mut mesh.events, &c.id).await;
    up(&mut mesh.events, &back.id).await;
    for asked in ["probe-b", "probe-c"] {
        eventually("its probe has its name again", async || {
            node.registry().whereis(asked).is_some()
        })
        .await;
        let panicking = |reply| ProbeCall::Panic("on purpose".to_owned(), reply);
        let start = |reply| ProbeCall::Start(format!("{asked}-2"), reply);
        let second = ask(asked, start).await.unwrap();
        // The panic can't be logged, which must not affect other processes.
        Probe::call(second, panicking).await.unwrap_err();
        assert_eq!(ask(asked, ProbeCall::Where).await.0.name(), &asked[6..]);
    }
    assert!(b.leave(), "the exit code is not 0");
    let reason = down(&mut mesh.events, &b.id).await;
    assert_eq!(reason, NodeDownReason::GracefulShutdown);
}
