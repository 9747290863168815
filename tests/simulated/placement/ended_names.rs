//! A node that has seen a process end finds its names and memberships gone.

use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::process::{Receiver, SpawnOptions};
use test_servers::probe::{Probe, ProbeCall};
use tokio::time::sleep;

const NODES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

/// How a process learns of the end of another one.
#[derive(Debug, Clone, Copy)]
enum Sight {
    Stop,
    Ended,
    /// The monitor is set when the process has already ended.
    LateEnded,
    Down,
    Exit,
    LateExit,
    FailedCall,
}

/// Returns a ring of nodes, in which a change of a name takes up to four hops.
async fn ring() -> TestCluster {
    let net = cluster(0).await;
    net.set_observers(1);
    for name in NODES {
        net.start(name).await;
    }
    net.settle().await;
    net.set_delay(Duration::from_millis(10)..=Duration::from_millis(10));
    net
}

async fn start_session(net: &TestCluster, on: &str) -> Pid {
    let start = async {
        let start = Probe::start(()).name(Global("session"));
        start.name(Group("sessions")).await
    };
    net.run_on(on, start).await.unwrap().pid()
}

/// Ends `pid`, a process of the node `a`, and waits until the current node has seen that.
async fn end(net: &TestCluster, pid: Pid, sight: Sight) {
    let node = Node::current().unwrap().local().clone();
    let kill = || node.exit(node.pid(), pid, ExitReason::Killed).unwrap();
    let watcher = node.spawn(
        SpawnOptions::default(),
        |mut mailbox: Receiver<()>| async move {
            mailbox.recv().await;
            ExitReason::Normal
        },
    );
    let kill_at_home = async || {
        let home = net.node("a").local().clone();
        home.exit(home.pid(), pid, ExitReason::Killed).unwrap();
        sleep(Duration::from_millis(1)).await;
    };

    match sight {
        Sight::Stop => Probe::stop(pid).await.unwrap(),
        Sight::Ended => {
            let ended = node.ended(pid);
            kill();
            assert_eq!(ended.await, ExitReason::Killed);
        }
        Sight::LateEnded => {
            kill_at_home().await;
            assert_eq!(node.ended(pid).await, ExitReason::NoProcess);
        }
        Sight::Down => {
            node.monitor(watcher.pid(), pid);
            kill();
            assert_eq!(watcher.ended().await, ExitReason::Normal);
        }
        Sight::Exit => {
            node.link(watcher.pid(), pid);
            kill();
            assert_eq!(watcher.ended().await, ExitReason::Killed);
        }
        Sight::LateExit => {
            kill_at_home().await;
            node.link(watcher.pid(), pid);
            assert_eq!(watcher.ended().await, ExitReason::NoProcess);
        }
        Sight::FailedCall => {
            let call = Probe::call(pid, |reply| ProbeCall::Panic("on purpose".into(), reply));
            assert!(matches!(call.await, Err(CallError::Exited(_))));
        }
    }
}

/// Lets each node end a session of `a`, which is `age` old, and take its name at once.
async fn take_over(age: Duration) {
    let net = ring().await;
    let sights = [
        Sight::Stop,
        Sight::Ended,
        Sight::LateEnded,
        Sight::Down,
        Sight::Exit,
        Sight::LateExit,
        Sight::FailedCall,
    ];
    for sight in sights {
        for observer in &NODES[1..] {
            let old = start_session(&net, "a").await;
            sleep(age).await;
            net.run_on(observer, end(&net, old, sight)).await;
            let node = net.node(observer);
            assert_eq!(node.registry().whereis("session"), None, "{sight:?}");
            assert_eq!(node.registry().members("sessions"), [], "{sight:?}");

            let new = start_session(&net, observer).await;
            sleep(Duration::from_millis(100)).await;
            for name in NODES {
                let node = net.node(name);
                assert_eq!(node.registry().whereis("session"), Some(new), "{sight:?}");
                assert_eq!(node.registry().members("sessions"), [new], "{sight:?}");
            }
            net.run_on(observer, Probe::stop(new)).await.unwrap();
            sleep(Duration::from_millis(100)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c86_a_node_that_has_seen_a_process_end_can_take_its_name() {
    take_over(Duration::from_millis(100)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c86_a_claim_that_arrives_after_the_end_of_its_process_displaces_no_holder() {
    take_over(Duration::ZERO).await;
}

#[tokio::test(start_paused = true)]
async fn the_names_of_a_distributed_child_do_not_lead_to_a_process_that_was_seen_to_end() {
    let net = ring().await;
    let starter = start_session(&net, "a").await;
    let supervise = |reply| ProbeCall::Supervise(vec!["child".into()], 1, reply);
    let started = net.run_on("a", Probe::call(starter, supervise)).await;
    started.unwrap().unwrap();
    for observer in &NODES[1..] {
        sleep(Duration::from_secs(10)).await;
        let node = net.node(observer);
        let old = node.registry().whereis("child").unwrap();
        net.run_on(observer, end(&net, old, Sight::Ended)).await;
        for name in ["child", "probes/child"] {
            assert_ne!(node.registry().whereis(name), Some(old));
        }
        let call = net.run_on(observer, Probe::call(Global("child"), ProbeCall::Where));
        assert_ne!(call.await.unwrap().1, old);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_connection_frees_no_name() {
    let net = ring().await;
    let pid = start_session(&net, "a").await;
    net.settle().await;
    for observer in &NODES[1..] {
        let node = net.node(observer);
        let ended = net.run_on(observer, async {
            let ended = node.local().ended(pid);
            net.cut("a", observer);
            ended.await
        });
        assert_eq!(ended.await, ExitReason::NoConnection);
        if node.local().node_of(pid.creation()).is_some() {
            assert_eq!(node.registry().whereis("session"), Some(pid));
        }
        net.heal();
        net.settle().await;
    }
}
