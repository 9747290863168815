//! A server that panics: its caller gets the reason at once, and its supervisor starts another one.

use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{assert_in_time, eventually, retry_after_stall};
use test_servers::probe::{Probe, ProbeCall};

use crate::nodes::mesh::{Mesh, ask, whereis};
use crate::nodes::plan::{Plan, config};

/// Makes `pid` panic while another call is in its queue. In time, the caller must get the reason, and
/// the other call the answer of the next process.
async fn panic(pid: Pid, message: &str) {
    const AT_ONCE: Duration = Duration::from_secs(1);
    // Keeps the server busy until both calls are in its mailbox.
    let busy = Probe::call(pid, |reply| {
        ProbeCall::Slow(Duration::from_millis(300), reply)
    });
    let asked = Instant::now();
    let culprit = Probe::call(pid, |reply| ProbeCall::Panic(message.to_owned(), reply));
    let behind = Probe::call(pid, ProbeCall::Where);
    let (busy, culprit, behind) = tokio::join!(busy, culprit, behind);
    busy.unwrap();
    assert_in_time!(asked.elapsed() < AT_ONCE, "{:?}", asked.elapsed());
    let Err(CallError::Exited(ExitReason::Panic(panic))) = &culprit else {
        panic!("the caller got {culprit:?}");
    };
    assert_eq!(&*panic.message, message);
    assert!(panic.location.as_ref().unwrap().contains("probe.rs"));
    assert_ne!(behind.unwrap().1, pid);
}

#[test]
fn contract_c55_callers_on_another_node_learn_of_a_panic_at_once() {
    retry_after_stall(async || {
        let mesh = Mesh::start(["b", "c"]).await;
        let _inside = mesh.enter();
        let old = mesh.registry().whereis("probe-b").unwrap();
        panic(old, "over there").await;
        for asked in mesh.probes() {
            eventually("the name has a new holder", async || {
                // This probe may be the one that is being restarted, so it can't be asked.
                let holder = if asked == "probe-b" {
                    mesh.registry().whereis("probe-b")
                } else {
                    whereis(&asked, "probe-b").await
                };
                holder.is_some_and(|pid| pid != old)
            })
            .await;
        }
        let (node, new) = ask("probe-b", ProbeCall::Where).await;
        assert_eq!(node, mesh.others[0].id);
        assert_eq!(new.creation(), old.creation());
        assert_ne!(new, old);
        mesh.has_no_open_calls().await;
    });
}

#[test]
fn contract_c55_callers_on_the_same_node_learn_of_a_panic_at_once() {
    retry_after_stall(async || {
        let mesh = Mesh::start(["b"]).await;
        let _inside = mesh.enter();
        let child = || Probe::start(()).name(Global("supervised"));
        let supervisor = Supervisor::builder().child(ChildSpec::new("supervised", child));
        supervisor.start().await.unwrap();
        let old = mesh.registry().whereis("supervised").unwrap();
        panic(old, "over here").await;
        for asked in mesh.probes() {
            eventually("the name has a new holder", async || {
                let holder = whereis(&asked, "supervised").await;
                holder.is_some_and(|pid| pid != old)
            })
            .await;
        }
        let (node, new) = ask("supervised", ProbeCall::Where).await;
        assert_eq!((&node, new.creation()), (mesh.id(), old.creation()));
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn panics_are_json_lines_and_the_supervisor_logs_what_happens_next() {
    let plan = Plan::new("b").log("info").variable("NOEX_LOG", "json");
    let mesh = Mesh::start_with(config("t"), [plan]).await;
    let _inside = mesh.enter();
    let [b] = &mesh.others;
    let pid = mesh.registry().whereis("probe-b").unwrap();
    let panicked = Probe::call(pid, |reply| ProbeCall::Panic("no money".to_owned(), reply));
    panicked.await.unwrap_err();
    let pid = pid.to_string();
    b.logged(&["process panicked", "no money", "probe.rs", &pid])
        .await;
    b.logged(&["child ended: restarting it now", "no money", &pid])
        .await;
    let is_json = |line: &String| line.starts_with('{') && line.ends_with('}');
    assert!(b.log().iter().all(is_json), "{:#?}", b.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_is_logged_even_if_the_filter_hides_the_supervisors() {
    let plan = Plan::new("b").log("test_node=info");
    let mesh = Mesh::start_with(config("t"), [plan]).await;
    let _inside = mesh.enter();
    let [b] = &mesh.others;
    let pid = mesh.registry().whereis("probe-b").unwrap();
    let panicked = Probe::call(pid, |reply| ProbeCall::Panic("no time".to_owned(), reply));
    panicked.await.unwrap_err();
    b.logged(&["process panicked", "no time", &pid.to_string()])
        .await;
}
