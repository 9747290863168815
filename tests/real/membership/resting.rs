//! Idle sessions are closed, and opened again by the next message.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use noex::prelude::*;
use noex_testkit::eventually;
use test_servers::probe::{Probe, ProbeCall, ProbeCast};

use crate::membership::sparse::{KEPT, Sparse};
use crate::nodes::plan::INTERVAL;

/// How long a session must be idle until it is closed.
const IDLE: Duration = Duration::from_millis(200);

/// Waits until only those sessions are left that a node always keeps.
async fn rests(sparse: &Sparse) {
    eventually("idle sessions are closed", async || {
        sparse.sessions() == KEPT
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: waits until sessions count as idle"]
async fn idle_sessions_are_closed_and_opened_again_without_any_event() {
    let mut sparse = Sparse::start(INTERVAL, IDLE).await;
    let node = sparse.node.clone();
    let _inside = node.enter();
    // All nodes joined through this one, so each had a session with it.
    rests(&sparse).await;
    let mut events = node.cluster().subscribe();
    for _ in 0..2 {
        for pid in sparse.pids() {
            let (_, same) = Probe::call(pid, ProbeCall::Where).await.unwrap();
            assert_eq!(same, pid);
        }
        rests(&sparse).await;
    }
    let reported = tokio::time::timeout(Duration::ZERO, events.next()).await;
    assert!(reported.is_err(), "{reported:?}");
    assert_eq!(node.cluster().connected_nodes().len(), sparse.others.len());
    for other in &sparse.others {
        let lost = other.logged_times(&["lost"]);
        assert_eq!(lost, 0, "{:?}", other.log());
    }
    // The nodes consider each other up, although they have no session.
    sparse.others[0].kill();
    let down = events.next().await.unwrap().unwrap();
    let expected = &sparse.others[0].id;
    assert!(
        matches!(&down, ClusterEvent::NodeDown { id, .. } if id == expected),
        "{down:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: waits until sessions count as idle"]
async fn no_message_is_lost_or_overtaken_while_sessions_are_closed_again_and_again() {
    const ROUNDS: u64 = 3;
    let sparse = Sparse::start(INTERVAL, IDLE).await;
    let node = sparse.node.clone();
    let _inside = node.enter();
    let pids = sparse.pids();
    let all = sparse.others.len();
    let mut sent = 0;
    for _ in 0..ROUNDS {
        // A peer can close its session just after the last cast, so open the sessions with calls.
        eventually("all have a session", async || {
            let calls = pids.iter().map(|pid| Probe::call(*pid, ProbeCall::Where));
            for reply in join_all(calls).await {
                reply.unwrap();
            }
            sparse.sessions() == all
        })
        .await;
        // All idle sessions are closed at about the same time. Send while that is going on.
        while sparse.sessions() == all {
            tokio::task::yield_now().await;
        }
        for _ in 0..100 {
            for pid in &pids {
                Probe::cast(*pid, ProbeCast::Note(sent)).unwrap();
            }
            sent += 1;
            tokio::task::yield_now().await;
        }
    }
    for pid in pids {
        let casts = Probe::call(pid, ProbeCall::Casts).await.unwrap();
        assert!(casts.into_iter().eq(0..sent), "{pid}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: waits until sessions count as idle"]
async fn waiting_for_a_process_on_another_node_keeps_the_session_open() {
    let sparse = Sparse::start(INTERVAL, IDLE).await;
    let node = sparse.node.clone();
    let _inside = node.enter();
    rests(&sparse).await;
    let pids = sparse.pids();
    let mut ends: Vec<_> = pids.iter().map(|pid| node.local().ended(*pid)).collect();
    let all = sparse.others.len();
    eventually("each has a session", async || sparse.sessions() == all).await;
    let since = Instant::now();
    while since.elapsed() < IDLE * 5 {
        assert_eq!(sparse.sessions(), all);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Probe::stop(pids[0]).await.unwrap();
    let first = ends.remove(0);
    assert_eq!(first.await, ExitReason::Normal);
    drop(ends);
    rests(&sparse).await;
}
