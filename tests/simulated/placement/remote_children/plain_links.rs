//! Processes that have a parent on another node, but are not remote children, on a stopping node.

use std::time::Duration;

use noex::prelude::*;
use noex::process::{Incoming, Info, Receiver, SpawnOptions};
use noex::supervisor::{Spawner, register_server};
use noex::testing::{TestCluster, cluster};
use tokio::task::JoinHandle;

use super::stage::{HOUR, Script, Stage, alive, journal, local, pass_time, remote, script, start};

/// Starts a worker on its own node for a parent.
struct Launcher;

#[noex::server]
impl Launcher {
    async fn init(parent: Pid) -> Result<Self, StartError> {
        Stage::start(script("worker")).link_with(parent).await?;
        Ok(Self)
    }
}

register_server!(Launcher);

/// Has a worker on the first other node that is up, and doesn't trap exits.
struct Parent;

#[noex::server]
impl Parent {
    async fn init(cx: &mut Context<Self>) -> Result<Self, StartError> {
        let peers = cx.node().peers().into_iter();
        let host = peers.map(|peer| peer.id).min().unwrap();
        Spawner::start_server::<Launcher>(&host, cx.pid()).await?;
        Ok(Self)
    }
}

fn start_parent(net: &TestCluster) -> Pid {
    let idle = |_mailbox: Receiver<()>| std::future::pending();
    let node = net.node("a");
    node.local().spawn(SpawnOptions::default(), idle).pid()
}

/// Monitors `pid` from the node `name`.
fn watch(net: &TestCluster, name: &str, pid: Pid) -> JoinHandle<ExitReason> {
    let node = net.node(name);
    let _inside = node.enter();
    noex::spawn(node.local().ended(pid))
}

async fn stop_b(net: &TestCluster) {
    pass_time().await;
    net.stop("b").await;
    pass_time().await;
}

#[tokio::test(start_paused = true)]
async fn a_transient_parent_is_restarted_once_after_the_node_of_its_worker_has_left() {
    let net = cluster(3).await;
    // This server stops after the worker, and keeps the node in the cluster meanwhile.
    let slow = Script {
        terminate: Duration::from_secs(3),
        ..script("slow")
    };
    net.run_on("b", Stage::start(slow)).await.unwrap();
    let parent = ChildSpec::new("parent", || Parent::start(())).restart(Restart::Transient);
    start(&net, Supervisor::builder().intensity(1, HOUR).child(parent)).await;

    stop_b(&net).await;
    assert_eq!(journal(), "+slow@b +worker@b -worker@b -slow@b +worker@c");
    assert_eq!(alive(), "worker@c");
}

#[tokio::test(start_paused = true)]
async fn other_nodes_see_no_connection_for_a_worker_and_for_the_processes_below_it() {
    let net = cluster(3).await;
    let parent = start_parent(&net);
    let tree = Supervisor::builder().child(local("inner")).start();
    let worker = net.run_on("b", tree.link_with(parent)).await.unwrap().pid();
    let inner = net.node("b").registry().whereis("inner").unwrap();
    let watches = [("a", parent), ("a", worker), ("c", worker), ("c", inner)];
    let watches = watches.map(|(name, pid)| watch(&net, name, pid));

    stop_b(&net).await;
    assert_eq!(journal(), "+inner@b -inner@b");
    for watch in watches {
        assert_eq!(watch.await.unwrap(), ExitReason::NoConnection);
    }
}

#[tokio::test(start_paused = true)]
async fn the_parent_sees_no_connection_if_a_plain_process_answers_the_stop_with_normal() {
    let net = cluster(2).await;
    let parent = start_parent(&net);
    let options = SpawnOptions::default().link(parent);
    let body = |mut mailbox: Receiver<()>| async move {
        let first = mailbox.recv().await;
        assert!(matches!(first, Incoming::Info(info) if matches!(*info, Info::Stop(_))));
        ExitReason::Normal
    };
    let worker = net.node("b").local().spawn(options, body).pid();
    let watches = [parent, worker].map(|pid| watch(&net, "a", pid));

    stop_b(&net).await;
    for watch in watches {
        assert_eq!(watch.await.unwrap(), ExitReason::NoConnection);
    }
}

#[tokio::test(start_paused = true)]
async fn the_parents_of_workers_that_are_killed_see_no_connection() {
    let net = cluster(2).await;
    let parents = [start_parent(&net), start_parent(&net)];
    for parent in parents {
        let hanging = Script {
            terminate: HOUR,
            ..script("worker")
        };
        let worker = Stage::start(hanging).link_with(parent);
        net.run_on("b", worker).await.unwrap();
    }
    let watches = parents.map(|parent| watch(&net, "a", parent));
    let b = net.node("b");

    stop_b(&net).await;
    assert_eq!(alive(), "");
    assert_eq!(b.local().overdue_kills(), 2);
    for watch in watches {
        assert_eq!(watch.await.unwrap(), ExitReason::NoConnection);
    }
}

#[tokio::test(start_paused = true)]
async fn the_parent_sees_no_connection_if_no_time_is_left_to_ask_its_worker_to_stop() {
    let net = cluster(2).await;
    let parent = start_parent(&net);
    let worker = Stage::start(script("worker")).link_with(parent);
    net.run_on("b", worker).await.unwrap();
    let watch = watch(&net, "a", parent);
    pass_time().await;

    let b = net.node("b");
    let registry = b.local().whereis("noex.registry");
    let no_time = Duration::ZERO;
    let stop = b.local().stop_processes_except(registry, no_time, no_time);
    net.run_on("b", stop).await;
    assert_eq!(alive(), "");
    stop_b(&net).await;
    assert_eq!(watch.await.unwrap(), ExitReason::NoConnection);
}

#[tokio::test(start_paused = true)]
async fn a_monitor_of_a_remote_child_learns_that_its_node_is_stopping() {
    let net = cluster(3).await;
    start(&net, Supervisor::builder().child(remote(script("x"), "b"))).await;
    let child = net.node("b").registry().whereis("x").unwrap();
    let watch = watch(&net, "c", child);

    stop_b(&net).await;
    let reason = ExitReason::ShutdownWith("its node is stopping".into());
    assert_eq!(watch.await.unwrap(), reason);
}
