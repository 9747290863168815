//! Nodes that crash, are suspended, or leave, and come back.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{assert_in_time, eventually, retry_after_stall, retry_after_stall_of};
use rustix::process::Signal;
use test_servers::probe::{Probe, ProbeCall, ProbeCast};

use crate::nodes::mesh::{Mesh, ask, known};
use crate::nodes::plan::{INTERVAL, NodeProcess, Plan, THRESHOLD, config, down, up};

/// Returns the up and down events about the node `of` since `events` began, in the format that the
/// node processes print.
pub(crate) async fn events_of(mut events: Events, of: &NodeId) -> Vec<String> {
    let mut reported = Vec::new();
    while let Ok(Some(event)) = tokio::time::timeout(Duration::ZERO, events.next()).await {
        match event.unwrap() {
            ClusterEvent::NodeUp(info) if info.id == *of => reported.push("up".to_owned()),
            ClusterEvent::NodeDown { id, reason } if id == *of => {
                reported.push(format!("down {reason}"));
            }
            _ => {}
        }
    }
    reported
}

#[test]
fn contract_c41_a_killed_node_is_down_within_a_second_on_every_other() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        let Mesh {
            node,
            mut events,
            others: [mut b, c],
        } = Mesh::start(["b", "c"]).await;
        let all_events = node.cluster().subscribe();
        let killed = Instant::now();
        b.kill();
        let reason = down(&mut events, &b.id).await;
        assert_eq!(reason, NodeDownReason::ConnectionClosed);
        assert_in_time!(killed.elapsed() < Duration::from_secs(1));
        assert_eq!(c.wait_down(&b.id), "connection_closed");
        let took = killed.elapsed();
        assert_in_time!(took < Duration::from_secs(1), "{took:?}");
        // The next event after `down` is about another node, which shows that there was no second
        // `down`.
        let last = Plan::new("last").seed(node.id()).start();
        up(&mut events, &last.id).await;
        c.wait_up(&last.id);
        assert_eq!(
            events_of(all_events, &b.id).await,
            ["down connection_closed"]
        );
        assert_eq!(c.events_of(&b.id), ["up", "down connection_closed"]);
    });
}

#[test]
fn the_first_missed_heartbeats_of_a_suspended_node_are_logged_and_its_return() {
    retry_after_stall(async || {
        let interval = Duration::from_secs(2);
        let plans = ["b", "c"].map(|name| Plan::new(name).interval(interval).log("info"));
        let config = config("t").heartbeat_interval(interval);
        let mesh = Mesh::start_with(config, plans).await;
        let [b, c] = &mesh.others;
        let id = format!("node={}", b.id);
        let silent = ["no heartbeats from this node", &id, "silent_for=", "6s"];
        b.signal(Signal::STOP);
        c.logged(&silent).await;
        b.signal(Signal::CONT);
        c.logged(&["node sends heartbeats again", &id]).await;
        assert_in_time!(c.logged_times(&silent) == 1, "{:#?}", c.log());
        assert_in_time!(c.logged_times(&["node down"]) == 0, "{:#?}", c.log());
    });
}

#[test]
fn contract_c21_a_suspended_node_is_down_in_time_and_comes_back_with_its_processes() {
    retry_after_stall(async || {
        let interval = Duration::from_secs(1);
        let plans = ["b", "c"].map(|name| Plan::new(name).interval(interval));
        let config = config("t").heartbeat_interval(interval);
        let mut mesh = Mesh::start_with(config, plans).await;
        let all_events = mesh.cluster().subscribe();
        let node = mesh.node.clone();
        let _inside = node.enter();
        let [b, c] = &mesh.others;
        let pid = mesh.registry().whereis("probe-b").unwrap();
        let stopped = Instant::now();
        b.signal(Signal::STOP);
        let reason = down(&mut mesh.events, &b.id).await;
        let here = stopped.elapsed();
        assert_eq!(reason, NodeDownReason::HeartbeatTimeout);
        assert_eq!(c.wait_down(&b.id), "heartbeat_timeout");
        let there = stopped.elapsed();
        let detection = interval * THRESHOLD;
        let window = interval * (THRESHOLD - 1)..detection + detection / 10;
        assert_in_time!(window.contains(&here), "here: {here:?}");
        assert_in_time!(window.contains(&there), "there: {there:?}");
        eventually("its names are gone", async || {
            mesh.registry().whereis("probe-b").is_none()
        })
        .await;

        b.signal(Signal::CONT);
        up(&mut mesh.events, &b.id).await;
        c.wait_up(&b.id);
        assert_eq!(known(&mesh, "probe-b").await, pid);
        let (id, same) = Probe::call(pid, ProbeCall::Where).await.unwrap();
        assert_eq!((&id, same), (&b.id, pid));
        assert_eq!(
            events_of(all_events, &b.id).await,
            ["down heartbeat_timeout", "up"]
        );
        assert_eq!(c.events_of(&b.id), ["up", "down heartbeat_timeout", "up"]);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c21_a_node_with_blocked_workers_is_down_and_comes_back_with_its_processes() {
    let mut mesh = Mesh::start(["b", "c"]).await;
    let all_events = mesh.cluster().subscribe();
    let node = mesh.node.clone();
    let _inside = node.enter();
    let [b, c] = &mesh.others;
    let pid = mesh.registry().whereis("probe-b").unwrap();
    let detection = INTERVAL * THRESHOLD;
    let blocked = Instant::now();
    Probe::cast(pid, ProbeCast::Block(3 * detection)).unwrap();
    let reason = down(&mut mesh.events, &b.id).await;
    let took = blocked.elapsed();
    assert_eq!(reason, NodeDownReason::HeartbeatTimeout);
    assert_eq!(c.wait_down(&b.id), "heartbeat_timeout");
    assert!(took > detection, "it may only have been busy: {took:?}");
    up(&mut mesh.events, &b.id).await;
    c.wait_up(&b.id);
    assert_eq!(known(&mesh, "probe-b").await, pid);
    let reported = ["down heartbeat_timeout", "up"];
    assert_eq!(events_of(all_events, &b.id).await, reported);
    b.logged(&["WARN", "runtime blocked", "no heartbeats"])
        .await;
    b.logged(&["WARN", "runtime runs again"]).await;
}

#[test]
fn contract_c20_a_node_that_pauses_for_less_than_the_detection_time_stays_up() {
    retry_after_stall(async || {
        causes_no_down(async |b, time| {
            b.signal(Signal::STOP);
            tokio::time::sleep(time).await;
            b.signal(Signal::CONT);
        })
        .await;
    });
}

#[test]
fn contract_c20_a_program_that_blocks_for_less_than_the_detection_time_stays_up() {
    retry_after_stall(async || {
        causes_no_down(async |b, time| {
            Probe::cast(Global(b.probe()), ProbeCast::Block(time)).unwrap();
        })
        .await;
    });
}

/// Suspends or blocks a node three times, for 60 % of the detection time each. No node may be
/// reported down.
async fn causes_no_down(hold_up: impl AsyncFn(&NodeProcess, Duration)) {
    let mesh = Mesh::start(["b", "c"]).await;
    let _inside = mesh.node.enter();
    let all_events = [(); 2].map(|()| mesh.cluster().subscribe());
    let [b, c] = &mesh.others;
    let detection = INTERVAL * THRESHOLD;
    for _ in 0..3 {
        let began = Instant::now();
        hold_up(b, detection.mul_f64(0.6)).await;
        // The node replies, so everything that was delayed has arrived everywhere.
        let reply = Probe::call(Global("probe-b"), ProbeCall::Where).await;
        // A stall can extend the silence to the detection time. Then the node is rightly down.
        let took = began.elapsed();
        if matches!(
            reply,
            Err(CallError::NoConnection { .. } | CallError::NoProcess)
        ) {
            assert_in_time!(
                took < INTERVAL * (THRESHOLD - 1),
                "{reply:?} after {took:?}"
            );
        }
        assert_eq!(reply.unwrap().0, b.id);
        tokio::time::sleep(INTERVAL).await;
    }
    let is_down = |line: &str| line.starts_with("down");
    assert_in_time!(b.prints_no_line(detection, is_down));
    assert_in_time!(c.prints_no_line(Duration::ZERO, is_down));
    for (events, id) in all_events.into_iter().zip([&b.id, &c.id]) {
        let seen = events_of(events, id).await;
        assert_in_time!(seen.is_empty(), "{seen:?}");
    }
}

#[test]
fn contract_c20_interval_and_threshold_say_when_a_silent_node_is_down() {
    retry_after_stall(async || {
        for (interval, threshold) in [(250, 2), (200, 10)] {
            let interval = Duration::from_millis(interval);
            let config = config("t").heartbeat_interval(interval);
            let plan = Plan::new("b")
                .interval(interval)
                .variable("NOEX_MISS_THRESHOLD", &threshold);
            let mut mesh = Mesh::start_with(config.miss_threshold(threshold), [plan]).await;
            let stopped = Instant::now();
            mesh.others[0].signal(Signal::STOP);
            let reason = down(&mut mesh.events, &mesh.others[0].id).await;
            let took = stopped.elapsed();
            assert_eq!(reason, NodeDownReason::HeartbeatTimeout);
            let detection = interval * threshold;
            let window = interval * (threshold - 1)..detection + detection / 10;
            assert_in_time!(window.contains(&took), "{detection:?}: {took:?}");
        }
    });
}

#[test]
fn contract_c61_a_leave_is_seen_within_200_ms_without_any_heartbeat() {
    retry_after_stall(async || {
        let interval = Duration::from_secs(60);
        let plans = ["b", "c"].map(|name| Plan::new(name).interval(interval));
        let config = config("t").heartbeat_interval(interval);
        let mut mesh = Mesh::start_with(config, plans).await;
        let [b, c] = &mut mesh.others;
        let left = Instant::now();
        assert!(b.leave());
        let reason = down(&mut mesh.events, &b.id).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        assert_eq!(c.wait_down(&b.id), "graceful_shutdown");
        let took = left.elapsed();
        assert_in_time!(took < Duration::from_millis(200), "{took:?}");
    });
}

#[test]
fn contract_c61_a_node_that_leaves_is_down_at_once_and_is_not_dialled_again() {
    retry_after_stall(async || {
        let config = config("t").reconnect_base_delay(Duration::from_millis(50));
        let plans = ["b", "c"].map(Plan::new);
        let Mesh {
            node,
            mut events,
            others: [mut b, c],
        } = Mesh::start_with(config, plans).await;
        let all_events = node.cluster().subscribe();
        let left = Instant::now();
        assert!(b.leave());
        let reason = down(&mut events, &b.id).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        assert_eq!(c.wait_down(&b.id), "graceful_shutdown");
        let took = left.elapsed();
        assert_in_time!(took < Duration::from_millis(200), "{took:?}");
        eventually("its names are gone", async || {
            node.registry().whereis("probe-b").is_none()
        })
        .await;

        let listener = TcpListener::bind((b.id.host(), b.id.port())).unwrap();
        listener.set_nonblocking(true).unwrap();
        let is_about_b = |line: &str| line.contains(&b.id.to_string());
        assert!(c.prints_no_line(Duration::from_secs(1), is_about_b));
        assert!(listener.accept().is_err(), "the node was dialled");
        assert_eq!(
            events_of(all_events, &b.id).await,
            ["down graceful_shutdown"]
        );
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c31_a_node_that_was_killed_is_dialled_until_it_is_back() {
    let config = config("t").reconnect_base_delay(Duration::from_millis(50));
    let mesh = Mesh::start_with(config, [Plan::new("b")]).await;
    let _inside = mesh.node.enter();
    let node = &mesh.node;
    let mut events = node.cluster().subscribe();
    let [mut b] = mesh.others;
    b.kill();
    down(&mut events, &b.id).await;
    // The restarted node has no seed, so it does not look for the others.
    let back = Plan::new("b").port(b.id.port()).start();
    assert_eq!(back.id, b.id);
    up(&mut events, &b.id).await;
    known(node, "probe-b").await;
    assert_eq!(ask("probe-b", ProbeCall::Where).await.0, b.id);
}

/// Ends the node in the given way, and starts another one with the same identity.
async fn come_back(end: impl FnOnce(&mut NodeProcess) -> &'static str) {
    let mesh = Mesh::start(["b", "c"]).await;
    let _inside = mesh.node.enter();
    let node = &mesh.node;
    let mut events = node.cluster().subscribe();
    let all_events = node.cluster().subscribe();
    let [mut b, c] = mesh.others;
    let old = node.registry().whereis("probe-b").unwrap();
    let reason = end(&mut b);
    assert_eq!(down(&mut events, &b.id).await.to_string(), reason);
    assert_eq!(c.wait_down(&b.id), reason);
    let plan = Plan::new("b").port(b.id.port());
    let back = plan.seed(node.id()).start();
    assert_eq!(back.id, b.id);
    up(&mut events, &b.id).await;
    c.wait_up(&b.id);
    let new = known(node, "probe-b").await;
    assert_ne!(new.creation(), old.creation());
    let ended = node.local().ended(old).await;
    assert_eq!(ended, ExitReason::NoProcess);
    let error = Probe::call(old, ProbeCall::Where).await.unwrap_err();
    assert_eq!(error, CallError::NoProcess);
    // The restarted node has another process with the same number. The old pid must not reach it.
    eventually("the third node refuses the old pid, too", async || {
        let asked = ask("probe-c", |reply| ProbeCall::AskPid(old, reply)).await;
        asked == Err(CallError::NoProcess)
    })
    .await;
    let down = format!("down {reason}");
    assert_eq!(events_of(all_events, &b.id).await, [&*down, "up"]);
    assert_eq!(c.events_of(&b.id), ["up", &*down, "up"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c31_an_old_pid_reaches_no_process_after_a_crash_and_a_restart() {
    come_back(|node| {
        node.kill();
        "connection_closed"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c31_an_old_pid_reaches_no_process_after_a_leave_and_a_restart() {
    come_back(|node| {
        assert!(node.leave());
        "graceful_shutdown"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c40_a_node_that_is_up_is_listed_with_its_uptime_and_processes() {
    let mesh = Mesh::start(["b"]).await;
    let mut up = Vec::new();
    let mut events = mesh.events;
    while let Ok(Some(event)) = tokio::time::timeout(Duration::ZERO, events.next()).await {
        if let Ok(ClusterEvent::NodeUp(info)) = event {
            // A node starts its registry and its spawner before it can be seen.
            assert!(info.process_count >= 2 && info.uptime > Duration::ZERO);
            up.push(info.id);
        }
    }
    assert_eq!(up, [mesh.others[0].id.clone()]);
    eventually("its heartbeat reports its processes", async || {
        let nodes = mesh.node.cluster().nodes();
        let [b] = &*nodes else { return false };
        // These are the registry, the spawner, the supervisor and the probe.
        b.process_count >= 4 && b.uptime > Duration::ZERO
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_dropped_ends_and_the_next_one_on_its_runtime_is_the_current_one() {
    let other = Plan::new("b").start();
    let seed = other.id.to_string();
    let node = Node::start(config("t").seed(seed)).await.unwrap();
    other.wait_up(node.id());
    let id = node.id().clone();
    let local = node.local().downgrade();
    drop(node);
    let next = Node::start_local().await;
    let current = Node::current().expect("there is only one");
    assert_eq!(current.local().creation(), next.local().creation());
    assert_eq!(other.wait_down(&id), "connection_closed");
    eventually("its processes have ended", async || {
        local.upgrade().is_none()
    })
    .await;
    next.stop().await;
}
