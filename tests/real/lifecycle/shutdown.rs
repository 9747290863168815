//! How a program with `#[noex::main]` shuts down after a signal.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{assert_in_time, eventually, retry_after_stall_of};
use rustix::process::Signal;
use test_servers::probe::{Probe, ProbeCall};
use tokio::task::JoinHandle;

use crate::nodes::mesh::{Mesh, ask, known, whereis};
use crate::nodes::plan::down;

#[test]
fn contract_c54_a_program_that_gets_sigterm_answers_leaves_and_exits_with_0() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        ends_in_order(Signal::TERM).await;
    });
}

#[test]
fn contract_c60_a_program_that_gets_sigint_answers_leaves_and_exits_with_0() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        ends_in_order(Signal::INT).await;
    });
}

async fn ends_in_order(signal: Signal) {
    let Mesh {
        node,
        mut events,
        others: [mut b, c],
    } = Mesh::start(["b", "c"]).await;
    let _inside = node.enter();
    let start = |reply| ProbeCall::Start("busy".to_owned(), reply);
    let busy = ask("probe-b", start).await.unwrap();
    let time = Duration::from_millis(300);
    let mut slow = pin!(Probe::call(busy, |reply| ProbeCall::Slow(time, reply)));
    assert_in_time!(
        tokio::time::timeout(Duration::ZERO, &mut slow)
            .await
            .is_err()
    );
    eventually(
        "the other node has the call, besides this question",
        async || ask("probe-b", ProbeCall::OpenCalls).await == (0, 2),
    )
    .await;
    let asked = Instant::now();
    b.signal(signal);
    let answered = slow.await;
    assert!(answered.is_ok(), "{answered:?}");
    let reason = down(&mut events, &b.id).await;
    assert_eq!(reason, NodeDownReason::GracefulShutdown);
    assert_eq!(c.wait_down(&b.id), "graceful_shutdown");
    assert!(b.ended(Duration::from_secs(5)), "the exit code is not 0");
    assert_in_time!(asked.elapsed() < Duration::from_secs(5));
    assert_eq!(node.registry().whereis("probe-b"), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c60_an_orderly_shutdown_logs_each_step_and_no_lost_connection() {
    let mut mesh = Mesh::start_with_log("info", ["b", "c"]).await;
    let [b, c] = &mut mesh.others;
    assert!(b.leave(), "the exit code is not 0");
    b.logged(&["node stopped"]).await;
    let log = b.log();
    let mut rest = log.iter();
    for step in [
        "handing over its names",
        "waiting for calls in flight",
        "releasing names",
        "leaving the cluster",
        "node stopped",
    ] {
        assert!(rest.any(|line| line.contains(step)), "{step}: {log:#?}");
    }
    // The others are still up.
    assert_eq!(b.logged_times(&["node down"]), 0, "{log:#?}");
    assert_eq!(c.wait_down(&b.id), "graceful_shutdown");
    for node in [&*b, c] {
        let times = node.logged_times(&["without a goodbye"]);
        assert_eq!(times, 0, "{:#?}", node.log());
    }
}

/// Starts nodes, and this many probes on `b`, each of which can be busy with one call.
async fn with_busy_probes(count: usize) -> (Mesh<2>, Vec<Pid>) {
    let mesh = Mesh::start(["b", "c"]).await;
    let mut busy = Vec::new();
    let _inside = mesh.enter();
    for number in 0..count {
        let start = |reply| ProbeCall::Start(format!("busy-{number}"), reply);
        busy.push(ask("probe-b", start).await.unwrap());
    }
    (mesh, busy)
}

#[test]
fn contract_c60_all_calls_in_flight_are_answered_by_a_node_that_ends() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        const CALLS: usize = 10;
        let (mut mesh, busy) = with_busy_probes(CALLS).await;
        let node = mesh.node.clone();
        let _inside = node.enter();
        let calls = busy.into_iter().zip(1..).map(|(busy, number)| {
            let time = Duration::from_millis(number * 100);
            noex::spawn(
                async move { Probe::call(busy, |reply| ProbeCall::Slow(time, reply)).await },
            )
        });
        let calls: Vec<_> = calls.collect();
        eventually("all calls are there, besides this question", async || {
            ask("probe-b", ProbeCall::OpenCalls).await == (0, CALLS + 1)
        })
        .await;
        let [b, c] = &mut mesh.others;
        b.signal(Signal::TERM);
        for call in calls {
            // The reply is the number of earlier calls. The probe keeps running until it has
            // replied.
            assert_eq!(call.await.unwrap(), Ok(0));
        }
        let reason = down(&mut mesh.events, &b.id).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        assert_eq!(c.wait_down(&b.id), "graceful_shutdown");
        assert!(b.ended(Duration::from_secs(5)), "the exit code is not 0");
    });
}

#[test]
fn contract_c60_callers_get_a_reply_or_learn_that_the_call_was_not_handled() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        const CALLERS: usize = 4;
        let (mut mesh, busy) = with_busy_probes(CALLERS).await;
        let node = mesh.node.clone();
        let _inside = node.enter();
        // This call keeps the node from ending before a slow caller has sent its next one.
        let open = Probe::call(busy[0], ProbeCall::Never).timeout(Duration::from_secs(60));
        let open = noex::spawn(open);
        eventually("the call is there, besides this question", async || {
            ask("probe-b", ProbeCall::OpenCalls).await == (0, 2)
        })
        .await;
        let answered = Arc::new(AtomicUsize::new(0));
        let callers = busy.into_iter().map(|busy| {
            let answered = Arc::clone(&answered);
            noex::spawn(async move {
                loop {
                    let call = Probe::call(busy, |reply| ProbeCall::Slow(Duration::ZERO, reply));
                    match call.await {
                        Ok(_) => answered.fetch_add(1, Ordering::Relaxed),
                        Err(error) => return error,
                    };
                }
            })
        });
        let callers: Vec<_> = callers.collect();
        eventually("all are busy", async || {
            answered.load(Ordering::Relaxed) > CALLERS * 10
        })
        .await;
        let [b, _c] = &mut mesh.others;
        b.signal(Signal::TERM);
        for caller in callers {
            let error = caller.await.unwrap();
            assert_eq!(error, CallError::Draining);
            assert!(error.is_not_executed());
        }
        open.abort();
        let reason = down(&mut mesh.events, &b.id).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        assert!(b.ended(Duration::from_secs(5)), "the exit code is not 0");
    });
}

#[test]
fn contract_c60_a_shutdown_waits_5_s_for_an_unanswered_call() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        let (mut mesh, busy) = with_busy_probes(1).await;
        let node = mesh.node.clone();
        let _inside = node.enter();
        let never = Probe::call(busy[0], ProbeCall::Never).timeout(Duration::from_secs(60));
        let never = noex::spawn(never);
        eventually("the call is there, besides this question", async || {
            ask("probe-b", ProbeCall::OpenCalls).await == (0, 2)
        })
        .await;
        let b = &mut mesh.others[0];
        let asked = Instant::now();
        b.signal(Signal::TERM);
        let error = never.await.unwrap().unwrap_err();
        let took = asked.elapsed();
        assert!(!error.is_not_executed(), "{error}");
        let timeout = Duration::from_secs(5);
        assert_in_time!((timeout..timeout * 2).contains(&took), "{took:?}");
        let reason = down(&mut mesh.events, &b.id).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        assert!(b.ended(timeout), "the exit code is not 0");
    });
}

/// Calls the holder of the name `one` without a pause, from several tasks, until it is stopped.
struct Callers {
    answered: Arc<AtomicUsize>,
    is_over: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Result<(), CallError>>>,
}

impl Callers {
    fn start(count: usize) -> Self {
        let answered = Arc::new(AtomicUsize::new(0));
        let is_over = Arc::new(AtomicBool::new(false));
        let tasks = (0..count).map(|_| {
            let answered = Arc::clone(&answered);
            let is_over = Arc::clone(&is_over);
            noex::spawn(async move {
                while !is_over.load(Ordering::Relaxed) {
                    Probe::call(Global("one"), ProbeCall::Where).await?;
                    answered.fetch_add(1, Ordering::Relaxed);
                }
                Ok(())
            })
        });
        let tasks = tasks.collect();
        Self {
            answered,
            is_over,
            tasks,
        }
    }

    /// Waits until this many more calls are answered.
    async fn go_on(&self, calls: usize) {
        let goal = self.answered.load(Ordering::Relaxed) + calls;
        eventually("calls are answered", async || {
            let has_failed = self.tasks.iter().any(JoinHandle::is_finished);
            has_failed || self.answered.load(Ordering::Relaxed) >= goal
        })
        .await;
    }

    /// Stops the callers, and returns their results.
    async fn stop(self) -> Vec<Result<(), CallError>> {
        self.is_over.store(true, Ordering::Relaxed);
        let mut outcomes = Vec::new();
        for task in self.tasks {
            outcomes.push(task.await.unwrap());
        }
        outcomes
    }
}

const CALLERS: usize = 8;

#[test]
fn contract_c60_no_call_by_name_fails_while_the_name_moves_from_a_stopping_node() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        let mut mesh = Mesh::start(["b", "c"]).await;
        let node = mesh.node.clone();
        let _inside = node.enter();
        mesh.supervise(&["one"]).await;
        let (home, _) = ask("one", ProbeCall::Where).await;
        let callers = Callers::start(CALLERS);
        callers.go_on(1_000).await;
        let ending = mesh.others.iter_mut().find(|other| other.id == home);
        let ending = ending.unwrap();
        ending.signal(Signal::TERM);
        let reason = down(&mut mesh.events, &home).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        assert!(
            ending.ended(Duration::from_secs(5)),
            "the exit code is not 0"
        );
        callers.go_on(1_000).await;
        assert_eq!(callers.stop().await, [const { Ok(()) }; CALLERS]);
        let (elsewhere, _): (NodeId, Pid) = ask("one", ProbeCall::Where).await;
        assert_ne!(elsewhere, home);
    });
}

#[test]
fn contract_c60_a_name_moves_while_its_old_node_still_finishes_a_call() {
    retry_after_stall_of(Duration::from_millis(500), async || {
        let (mut mesh, _) = with_busy_probes(0).await;
        let node = mesh.node.clone();
        let _inside = node.enter();
        let start = |reply| ProbeCall::Start("one".to_owned(), reply);
        let old = ask("probe-b", start).await.unwrap();
        known(&node, "one").await;
        let time = Duration::from_secs(2);
        let slow = noex::spawn(Probe::call(Global("one"), move |reply| {
            ProbeCall::Slow(time, reply)
        }));
        eventually("the call is there, besides this question", async || {
            ask("probe-b", ProbeCall::OpenCalls).await == (0, 2)
        })
        .await;
        mesh.others[0].signal(Signal::TERM);
        eventually("the name is given up", async || {
            node.registry().whereis("one").is_none()
        })
        .await;
        // These calls wait for the next holder of the name.
        let callers = Callers::start(CALLERS);
        eventually("the name can be taken", async || {
            ask("probe-c", start).await.is_ok()
        })
        .await;
        let new = whereis("probe-c", "one").await;
        callers.go_on(100).await;
        assert_in_time!(!slow.is_finished(), "the old holder is still busy");
        assert_eq!(node.registry().whereis("one"), new);
        assert_eq!(callers.stop().await, [const { Ok(()) }; CALLERS]);
        assert_ne!(new, Some(old));
        assert_eq!(slow.await.unwrap(), Ok(0));
        let b = &mut mesh.others[0];
        let reason = down(&mut mesh.events, &b.id).await;
        assert_eq!(reason, NodeDownReason::GracefulShutdown);
        assert!(b.ended(Duration::from_secs(5)), "the exit code is not 0");
    });
}
