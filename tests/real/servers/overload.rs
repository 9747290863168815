//! More messages than a connection or a server can take.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use noex::CastError;
use noex::prelude::*;
use noex_testkit::{TIMEOUT, eventually, is_long_run};
use rustix::process::Signal;
use test_servers::probe::{FLOOD_MAX, Probe, ProbeCall, ProbeCast};
use tokio::time::{Instant, timeout};

use crate::nodes::mesh::{Mesh, ask};
use crate::nodes::plan::{Plan, config};

/// How long a node reads nothing.
const SUSPENDED: Duration = Duration::from_secs(1);

/// Starts another probe on the node of `probe-b`.
async fn start_on_b(name: &str) -> Pid {
    let start = |reply| ProbeCall::Start(name.to_owned(), reply);
    ask("probe-b", start).await.unwrap()
}

/// Starts the node "b". Both nodes have the smallest windows, and tolerate long pauses.
async fn small_windows() -> Mesh<1> {
    let plan = Plan::new("b")
        .interval(TIMEOUT)
        .variable("NOEX_MEMORY_BUDGET", "24MiB");
    let config = config("t")
        .heartbeat_interval(TIMEOUT)
        .memory_budget(24 << 20);
    Mesh::start_with(config, [plan]).await
}

fn pause(time: Duration, size: usize) -> ProbeCast {
    ProbeCast::Pause(time, vec![1; size].into())
}

/// Casts numbers until there is no room, and returns them.
fn flood(to: Pid) -> Vec<u64> {
    let is_queued = |number: &u64| match Probe::cast(to, ProbeCast::Note(*number)) {
        Err(CastError::Full(_)) => false,
        sent => sent.map(|()| true).unwrap(),
    };
    let numbers: Vec<_> = (0..100_000).take_while(is_queued).collect();
    assert!(numbers.len() < 100_000, "no cast was refused");
    numbers
}

async fn casts_of(probe: Pid) -> Vec<u64> {
    Probe::call(probe, ProbeCall::Casts)
        .timeout(3 * TIMEOUT)
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c63_a_node_that_stops_reading_gets_every_cast_that_was_ok_and_no_refused_call() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let probe = start_on_b("probe").await;
    mesh.others[0].signal(Signal::STOP);
    let accepted = flood(probe);
    let short = Duration::from_millis(50);
    let forget = Probe::call(probe, ProbeCall::Forget).timeout(short).await;
    assert_eq!(forget, Err(CallError::Full));
    let cast = Probe::cast_wait(probe, ProbeCast::Note(0))
        .timeout(short)
        .await;
    assert!(matches!(cast, Err(CastError::Full(ProbeCast::Note(0)))));
    mesh.others[0].signal(Signal::CONT);
    assert_eq!(casts_of(probe).await, accepted);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_server_stops_no_other_one_and_waiting_calls_were_not_sent() {
    let mut mesh = small_windows().await;
    let _inside = mesh.enter();
    let blocked = start_on_b("blocked").await;
    Probe::cast(blocked, pause(10 * TIMEOUT, 0)).unwrap();
    // The credit of the first cast returns before the second flood.
    for _ in 0..3 {
        flood(blocked);
        ask("probe-b", ProbeCall::Where).await;
    }
    let call = Probe::call(blocked, ProbeCall::Where).timeout(TIMEOUT);
    let (failed, ()) = tokio::join!(biased; call, async { mesh.others[0].kill() });
    assert_eq!(failed, Err(CallError::NoConnection { sent: false }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
async fn contract_c63_casts_to_a_slow_server_all_arrive_and_its_node_stays_within_its_budget() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let slow = start_on_b("slow").await;
    let other = start_on_b("other").await;
    let calls_in = async |time| {
        let is_over = Arc::new(AtomicBool::new(false));
        let calls = noex::spawn(call_until(other, Arc::clone(&is_over)));
        tokio::time::sleep(time).await;
        is_over.store(true, Ordering::Relaxed);
        calls.await.unwrap().unwrap() as f64 / time.as_secs_f64()
    };
    let time = Duration::from_secs(if is_long_run() { 60 } else { 2 });
    let alone = calls_in(time / 4).await;
    let before = mesh.others[0].memory();
    let end = Instant::now() + time;
    let producer = noex::spawn(async move {
        let mut sent = 0;
        while Instant::now() < end {
            for message in [
                pause(Duration::from_millis(2), 10_000),
                ProbeCast::Note(sent),
            ] {
                Probe::cast_wait(slow, message).await.unwrap();
            }
            sent += 1;
        }
        sent
    });
    let speed = calls_in(time).await / alone;
    let grown = mesh.others[0].memory().saturating_sub(before);
    let sent = producer.await.unwrap();
    println!("measured: {sent} pairs of casts, {grown} KiB more, other calls at {speed:.2}");
    assert_eq!(casts_of(slow).await, Vec::from_iter(0..sent));
    assert!(grown < 24 << 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_are_still_queued_when_their_node_is_killed_were_not_sent() {
    let mut mesh = small_windows().await;
    let _inside = mesh.enter();
    let probe = start_on_b("probe").await;
    let call = || Probe::call(probe, ProbeCall::Never).timeout(TIMEOUT);
    let mut written = call();
    let mut queued = call();
    assert_eq!((&mut written).now_or_never(), None);
    casts_of(probe).await;
    mesh.others[0].signal(Signal::STOP);
    // This is more than the sockets take. The call has credit, and is queued after it.
    Probe::cast(probe, pause(Duration::ZERO, 16 << 20)).unwrap();
    assert_eq!((&mut queued).now_or_never(), None);
    mesh.others[0].kill();
    assert_eq!(written.await, Err(CallError::NoConnection { sent: true }));
    assert_eq!(queued.await, Err(CallError::NoConnection { sent: false }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
async fn a_peer_that_grants_itself_credit_loses_its_session_and_is_told_of_the_gap() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let blocked = start_on_b("blocked").await;
    let other = start_on_b("other").await;
    let linked = Probe::start(()).await.unwrap();
    mesh.local().link(linked.pid(), start_on_b("linked").await);
    let monitor = mesh.local().ended(other);
    let mut call = Probe::call(blocked, |it| ProbeCall::Slow(10 * TIMEOUT, it)).timeout(TIMEOUT);
    assert_eq!((&mut call).now_or_never(), None);
    Probe::cast(other, ProbeCast::Note(1)).unwrap();
    assert_eq!(casts_of(other).await, [1]);

    let before = mesh.others[0].memory();
    mesh.cluster().grant_itself_credit(blocked.creation());
    while Probe::cast(blocked, pause(Duration::ZERO, 60_000)).is_ok() {}
    mesh.others[0].logged(&["WARN", "without credit"]).await;
    assert!(mesh.others[0].memory() < before + (24 << 10));

    assert_eq!(call.await, Err(CallError::NoConnection { sent: true }));
    assert_eq!(monitor.await, ExitReason::NoConnection);
    assert_eq!(linked.ended().await, ExitReason::NoConnection);
    Probe::cast_wait(other, ProbeCast::Note(2)).await.unwrap();
    assert_eq!(casts_of(other).await, [1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exits_and_stops_arrive_when_no_receiver_has_credit() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let idle = start_on_b("idle").await;
    let mut blocked = Vec::new();
    for number in 0..150 {
        let probe = start_on_b(&format!("blocked-{number}")).await;
        Probe::cast(probe, pause(10 * TIMEOUT, 0)).unwrap();
        blocked.push(probe);
    }
    // Larger messages leave room for smaller ones.
    let fill = |probe: &Pid| {
        for size in (0..17).map(|halved| 60_000 >> halved) {
            while Probe::cast(*probe, pause(Duration::ZERO, size)).is_ok() {}
        }
        flood(*probe);
    };
    eventually("no receiver has credit", async || {
        blocked.iter().for_each(fill);
        flood(idle).is_empty()
    })
    .await;
    Probe::stop(idle).await.unwrap();
    let node = mesh.local();
    for probe in blocked {
        let ended = node.ended(probe);
        node.exit(node.pid(), probe, ExitReason::Killed).unwrap();
        assert_eq!(timeout(TIMEOUT, ended).await, Ok(ExitReason::Killed));
    }
    // The credit of the dropped messages has returned.
    ask("probe-b", ProbeCall::Where).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_and_replies_in_both_directions_continue_when_both_windows_are_full() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let near = Probe::start(()).await.unwrap();
    let far = start_on_b("far").await;
    let storm = |from, to| {
        Probe::call(Global(from), move |it| ProbeCall::EchoMany(to, 300, it)).timeout(3 * TIMEOUT)
    };
    let answered = tokio::join!(storm("probe-t", far), storm("probe-b", near.pid()));
    assert_eq!(answered, (Ok(300), Ok(300)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_to_many_servers_only_waits_for_the_one_without_room() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let blocked = start_on_b("blocked").await;
    let other = start_on_b("other").await;
    Probe::cast(blocked, pause(10 * TIMEOUT, 0)).unwrap();
    while Probe::cast(blocked, pause(Duration::ZERO, 60_000)).is_ok() {}
    let outcome = Probe::call_many([blocked, other], ProbeCall::Handled)
        .timeout(SUSPENDED)
        .await;
    assert_eq!(outcome.replies, [(other, 0)]);
    assert_eq!(outcome.failures, [(blocked, CallError::Full)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_senders_wait_for_one_server() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let probe = start_on_b("probe").await;
    let senders = 100_000;
    mesh.others[0].signal(Signal::STOP);
    let cast = |number| Probe::cast_wait(probe, ProbeCast::Note(number)).timeout(3 * TIMEOUT);
    let mut casts: Vec<_> = (0..senders).map(cast).collect();
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    casts.retain_mut(|cast| std::pin::Pin::new(cast).poll(&mut cx).is_pending());
    assert!(casts.len() > 80_000);
    mesh.others[0].signal(Signal::CONT);
    for cast in casts {
        cast.await.unwrap();
    }
    assert_eq!(casts_of(probe).await, Vec::from_iter(0..senders));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_servers_that_wait_for_room_in_each_other_continue() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let near = Probe::start(()).await.unwrap();
    let far = start_on_b("far").await;
    near.inspect().suspend();
    near.cast(ProbeCast::Flood(far)).unwrap();
    Probe::cast(far, ProbeCast::Flood(near.pid())).unwrap();
    eventually("the far server has begun", async || {
        near.inspect().info().unwrap().mailbox.len > 1
    })
    .await;
    near.inspect().resume();
    // Each server remembers how many casts it has sent, and then the numbers that it receives.
    let sent = [casts_of(near.pid()).await[0], casts_of(far).await[0]];
    assert!(sent.iter().all(|count| *count > 0), "{sent:?}");
    assert!(
        sent.iter().any(|count| *count < FLOOD_MAX),
        "no cast timed out"
    );
    for (probe, count) in [(far, sent[0]), (near.pid(), sent[1])] {
        eventually("all casts arrive", async || {
            casts_of(probe).await.len() as u64 > count
        })
        .await;
        assert_eq!(casts_of(probe).await[1..], Vec::from_iter(0..count));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn senders_of_the_same_node_have_room_in_a_mailbox_that_another_node_keeps_full() {
    let mesh = small_windows().await;
    let _inside = mesh.enter();
    let near = Probe::start(())
        .mailbox_capacity(2.try_into().unwrap())
        .await
        .unwrap();
    near.inspect().suspend();
    let far = start_on_b("far").await;
    Probe::cast(far, ProbeCast::Flood(near.pid())).unwrap();
    assert_eq!(
        casts_of(far).await,
        [near.inspect().info().unwrap().mailbox.len as u64]
    );
    assert_eq!(flood(near.pid()), [0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sixteen_mebibytes_pass_with_the_default_limits() {
    let plan = Plan::new("b").interval(TIMEOUT);
    let mesh = Mesh::start_with(config("t").heartbeat_interval(TIMEOUT), [plan]).await;
    let _inside = mesh.enter();
    let text = "0123456789abcde\n".repeat(1 << 20);
    let parts = [&text[..100_000], "", "small", &text[7..40_000]];
    let parts = Vec::from(parts.map(|it| noex::Bytes::from(it.to_owned())));
    assert!(ask("probe-b", |it| ProbeCall::EchoBytes(parts.clone(), it)).await == parts);
    let echo = Probe::call(Global("probe-b"), |it| ProbeCall::Echo(text.clone(), it));
    assert!(echo.timeout(TIMEOUT).await.unwrap() == text);
}

/// Calls the server, one call after the other, until `is_over`. Returns the number of replies.
async fn call_until(server: Pid, is_over: Arc<AtomicBool>) -> Result<usize, CallError> {
    let mut replies = 0;
    while !is_over.load(Ordering::Relaxed) {
        let call = Probe::call(server, ProbeCall::Where).timeout(TIMEOUT);
        call.await?;
        replies += 1;
    }
    Ok(replies)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c63_calls_wait_in_the_mailbox_while_their_replies_would_exceed_the_queue() {
    const CALLS: usize = 2_000;
    const SIZE: usize = 100_000;
    // The test suspends its node for less than the detection time.
    let interval = 2 * SUSPENDED;
    let plan = Plan::new("b").interval(interval);
    let plan = plan.variable("NOEX_SEND_QUEUE_SIZE_MAX", "16MiB");
    let mesh = Mesh::start_with(config("t").heartbeat_interval(interval), [plan]).await;
    let _inside = mesh.enter();
    let busy = start_on_b("busy").await;
    let other = start_on_b("other").await;
    ask("probe-t", |reply| ProbeCall::Watch(other, reply)).await;
    let is_over = Arc::new(AtomicBool::new(false));
    let small = noex::spawn(call_until(other, Arc::clone(&is_over)));

    // All calls are queued before the server begins to reply. While the server replies, this node
    // is blocked and reads nothing, so the replies would fill the send queue of `b`.
    let slow = Probe::call(busy, |reply| ProbeCall::Slow(SUSPENDED, reply)).timeout(TIMEOUT);
    let slow = noex::spawn(slow);
    let large = || Probe::call(busy, |reply| ProbeCall::Text(SIZE, reply)).timeout(3 * TIMEOUT);
    let round = || Vec::from_iter((0..CALLS).map(|_| noex::spawn(large())));
    let calls = round();
    eventually("all calls have arrived", async || {
        slow.is_finished() || ask("probe-b", ProbeCall::OpenCalls).await.1 > CALLS
    })
    .await;
    Probe::cast(Global("probe-t"), ProbeCast::Block(2 * SUSPENDED)).unwrap();
    slow.await.unwrap().unwrap();
    let later_rounds = (1..if is_long_run() { 10 } else { 1 }).map(|_| round());
    for call in [calls].into_iter().chain(later_rounds).flatten() {
        assert_eq!(call.await.unwrap().unwrap().len(), SIZE);
    }
    is_over.store(true, Ordering::Relaxed);
    assert!(small.await.unwrap().unwrap() > 0);

    // The monitor is still set, and fires when the process ends.
    assert_eq!(ask("probe-t", ProbeCall::Casts).await, [0_u64; 0]);
    Probe::stop(other).await.unwrap();
    eventually("the monitor fires", async || {
        ask("probe-t", ProbeCall::Casts).await == [u64::MAX]
    })
    .await;
    let end = ask("probe-t", |reply| ProbeCall::EndOf(other, reply)).await;
    assert_eq!(end, Some(ExitReason::Normal));
    mesh.has_no_open_calls().await;
}
