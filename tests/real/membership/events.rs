//! The events that a node reports, as a stream and to callbacks.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{TIMEOUT, assert_in_time, eventually, retry_after_stall};
use test_servers::probe::{Probe, ProbeCall};

use crate::nodes::mesh::{Mesh, ask};
use crate::nodes::plan::{Plan, config, down, up};

/// How many events are kept for a slow subscriber.
const EVENTS_MAX: usize = 1_024;

/// An event without the values that change all the time.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Reported {
    Up(NodeId),
    Down(NodeId, NodeDownReason),
    Status(Status),
}

impl Reported {
    fn of(event: ClusterEvent) -> Self {
        match event {
            ClusterEvent::NodeUp(info) => Self::Up(info.id),
            ClusterEvent::NodeDown { id, reason } => Self::Down(id, reason),
            ClusterEvent::StatusChanged(status) => Self::Status(status),
            other => panic!("no test covers {other:?}"),
        }
    }
}

/// Returns all events of a stream until it ends.
async fn all(mut events: Events) -> Vec<Reported> {
    let mut reported = Vec::new();
    let to_its_end = async {
        while let Some(event) = events.next().await {
            reported.push(Reported::of(event.expect("nothing was missed")));
        }
    };
    let ended = tokio::time::timeout(TIMEOUT, to_its_end).await;
    ended.expect("the stream ends with its cluster");
    reported
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c42_the_statuses_come_in_order_by_stream_and_by_callback() {
    let config = config("t").seed("127.0.0.1:1");
    let node = Node::start(config).await.unwrap();
    let cluster = node.cluster();
    let called = Arc::new(Mutex::new(Vec::new()));
    let calls = Arc::clone(&called);
    let subscription = cluster.on_status_change(move |status| calls.lock().unwrap().push(status));
    subscription.detach();
    let events = cluster.subscribe();
    // The node is looking for a seed that does not exist.
    assert_eq!(cluster.status(), Status::Starting);
    cluster.running().await;
    assert_eq!(cluster.status(), Status::Running);
    node.stop().await;
    assert_eq!(cluster.status(), Status::Stopped);
    let statuses = [Status::Running, Status::Stopping, Status::Stopped];
    assert_eq!(all(events).await, statuses.map(Reported::Status));
    eventually("the callback got all of them", async || {
        *called.lock().unwrap() == statuses
    })
    .await;
    // A new subscriber does not get past events.
    assert!(cluster.subscribe().next().await.is_none());
}

#[test]
fn contract_c42_a_node_is_stopping_while_it_finishes_what_it_was_asked() {
    retry_after_stall(async || {
        let mesh = Mesh::start(["b"]).await;
        let node = mesh.node.clone();
        let _inside = node.enter();
        let slow = |reply| ProbeCall::Slow(Duration::from_secs(1), reply);
        let mut slow = Probe::call(Global("probe-t"), slow);
        // The first poll queues the call, so that the call of the other node has to wait for it.
        assert_in_time!(
            tokio::time::timeout(Duration::ZERO, &mut slow)
                .await
                .is_err()
        );
        let asked = |reply| ProbeCall::Ask("probe-t".to_owned(), reply);
        let asked = noex::spawn(async move { ask("probe-b", asked).await });
        eventually("the other node waits for an answer", async || {
            node.local().calls_in_flight() == 1
        })
        .await;
        // This keeps the node up while the other one passes the answer back to this test.
        let last = |reply| ProbeCall::Slow(Duration::from_millis(500), reply);
        let mut last = Probe::call(Global("probe-t"), last);
        let queued = tokio::time::timeout(Duration::ZERO, &mut last).await;
        assert_in_time!(queued.is_err());
        let mut stop = pin!(node.stop());
        let begun = tokio::time::timeout(Duration::ZERO, &mut stop).await;
        assert_in_time!(begun.is_err(), "it did not wait");
        assert_eq!(node.cluster().status(), Status::Stopping);
        stop.await;
        assert!(slow.await.is_ok());
        assert!(last.await.is_ok());
        assert!(asked.await.unwrap().is_ok());
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c40_callbacks_get_the_events_of_the_stream_until_they_are_dropped() {
    let mut mesh = Mesh::start(["b"]).await;
    let cluster = mesh.cluster().clone();
    let called = Arc::new(Mutex::new(Vec::new()));
    let [ups, downs, dropped] = [(); 3].map(|()| Arc::clone(&called));
    let _ups = cluster.on_node_up(move |info| ups.lock().unwrap().push(Reported::Up(info.id)));
    let _downs = cluster.on_node_down(move |id, reason| {
        downs.lock().unwrap().push(Reported::Down(id, reason));
    });
    let too_much = cluster.on_node_down(move |id, reason| {
        dropped.lock().unwrap().push(Reported::Down(id, reason));
    });
    drop(too_much);
    let mut stream = cluster.subscribe();
    let mut expected = Vec::new();
    for reason in [
        NodeDownReason::ConnectionClosed,
        NodeDownReason::GracefulShutdown,
    ] {
        let mut c = Plan::new("c").seed(mesh.id()).start();
        up(&mut mesh.events, &c.id).await;
        expected.push(Reported::Up(c.id.clone()));
        match reason {
            NodeDownReason::GracefulShutdown => assert!(c.leave()),
            _ => c.kill(),
        }
        assert_eq!(down(&mut mesh.events, &c.id).await, reason);
        expected.push(Reported::Down(c.id.clone(), reason));
        // Each callback has its own task, so one can be slightly ahead of the other.
        eventually("the callbacks were called", async || {
            *called.lock().unwrap() == expected
        })
        .await;
    }
    for reported in expected {
        let event = stream.next().await.expect("the cluster runs").unwrap();
        assert_eq!(Reported::of(event), reported);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: causes more events than a subscription holds"]
async fn contract_c40_a_slow_subscriber_is_told_how_many_events_it_missed() {
    let mesh = Mesh::start(["b"]).await;
    let cluster = mesh.cluster().clone();
    let b = &mesh.others[0].id;
    let mut events = cluster.subscribe();
    let mut slow = cluster.subscribe();
    let began = std::time::Instant::now();
    for _ in 0..EVENTS_MAX / 2 + 1 {
        cluster.disconnect(b);
        down(&mut events, b).await;
        cluster.reconnect(b);
        up(&mut events, b).await;
    }
    println!("took {:?}", began.elapsed());
    let missed = slow.next().await.expect("the cluster runs").unwrap_err();
    assert_eq!(missed.0, 2);
    assert_eq!(
        missed.to_string(),
        "2 events were missed; read the list of nodes again"
    );
    // The oldest event that was kept comes next, and then all the others.
    let gone = Reported::Down(b.clone(), NodeDownReason::GracefulShutdown);
    for _ in 0..EVENTS_MAX / 2 {
        for reported in [gone.clone(), Reported::Up(b.clone())] {
            let event = slow.next().await.expect("the cluster runs");
            assert_eq!(Reported::of(event.unwrap()), reported);
        }
    }
    let more = tokio::time::timeout(Duration::ZERO, slow.next()).await;
    assert!(more.is_err(), "{more:?}");
}
