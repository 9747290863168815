//! The core's rules for calls, links, monitors, exits and timers. Each test runs twice: with its
//! pairs of processes on one node, and on two nodes in different programs.

use std::time::{Duration, Instant};

use noex::ExitReason::{self, Killed, NoProcess, Normal, Shutdown};
use noex::prelude::{CallError, GenServer, Pid};
use noex::process::LocalNode;

use crate::mesh::Mesh;
use crate::puppet::Action::{
    self, After, Call, CancelledAfter, Cast, Demonitor, DropReply, End, Exit, Finish, KeepReply,
    Link, Monitor, Note, Nothing, Panic, PassReply, Stop, TrapExit, Unlink,
};
use crate::puppet::{Puppet, PuppetCall, Seen};
use crate::support::{Plan, TIMEOUT, config, eventually};

const SHORT: Duration = Duration::from_millis(30);

/// The nodes for a pair of processes.
struct Pair {
    /// A puppet on each of them. The first one is on the test's own node.
    roots: [Pid; 2],
}

async fn near_and_far(test: impl AsyncFn(Pair)) {
    let plan = Plan::new("b")
        .interval(TIMEOUT)
        .variable("TEST_PUPPET", "1");
    let mesh = Mesh::start_with(config("t").heartbeat_interval(TIMEOUT), [plan]).await;
    let _inside = mesh.enter();
    let near = Puppet::start(()).await.unwrap().pid();
    let far = Puppet::call(("puppet", &mesh.others[0].id), PuppetCall::Start)
        .await
        .unwrap();
    for (place, other) in [("one node", near), ("two nodes", far)] {
        println!("on {place}");
        test(Pair {
            roots: [near, other],
        })
        .await;
    }
    mesh.has_no_open_calls().await;
}

impl Pair {
    async fn start(&self) -> (Pid, Pid) {
        (start(self.roots[0]).await, start(self.roots[1]).await)
    }

    /// Lets a puppet perform actions. After each one, waits until its signals have arrived.
    async fn run(&self, puppet: Pid, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            let done = Puppet::call(puppet, |reply| PuppetCall::Do(action, reply));
            done.await.unwrap();
            // On a session without a backlog, this round trip overtakes nothing.
            seen(self.roots[1]).await;
        }
    }

    /// Lets a puppet of the second node end, and waits until its signals have arrived.
    async fn finish(&self, puppet: Pid, action: Action) {
        self.run(self.roots[1], [Finish(puppet, action.into())])
            .await;
    }

    /// Returns an action that passes the reply handle from node to node, and then does `action`.
    async fn pass_on(&self, mut action: Action, hops: usize) -> Action {
        for hop in 0..hops {
            action = PassReply(start(self.roots[hop % 2]).await, action.into());
        }
        action
    }

    /// Returns the reason with which `victim` ends when `puppet` performs an action.
    async fn end_of(&self, victim: Pid, puppet: Pid, action: Action) -> ExitReason {
        let ended = LocalNode::current().unwrap().ended(victim);
        self.run(victim, [Nothing]).await;
        Puppet::cast(puppet, (action, None)).unwrap();
        tokio::time::timeout(TIMEOUT, ended).await.unwrap()
    }
}

async fn start(root: Pid) -> Pid {
    Puppet::call(root, PuppetCall::Start).await.unwrap()
}

async fn seen(puppet: Pid) -> Vec<Seen> {
    Puppet::call(puppet, PuppetCall::Seen).await.unwrap()
}

async fn sees(puppet: Pid, expected: &[Seen]) {
    eventually("all signals arrive", async || {
        seen(puppet).await.len() >= expected.len()
    })
    .await;
    assert_eq!(seen(puppet).await, expected);
}

fn call(to: Pid, action: Action) -> Action {
    Call(to, action.into(), TIMEOUT)
}

fn cast(to: Pid, action: Action) -> Action {
    Cast(to, action.into())
}

fn failed(error: CallError) -> Seen {
    Seen::Returned(Err(error))
}

fn reasons() -> impl Iterator<Item = ExitReason> {
    let panic = noex_core::Panic::new("it broke".into(), Some("a.rs:1:2".into()));
    let reasons = [
        Normal,
        Shutdown,
        ExitReason::ShutdownWith("the day is over".into()),
        Killed,
        ExitReason::Panic(panic),
        ExitReason::error("no disk"),
        NoProcess,
        ExitReason::NoConnection,
        ExitReason::NameConflict(LocalNode::current().unwrap().pid()),
    ];
    reasons.into_iter()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_down_and_an_exit_have_exactly_the_reason_of_the_end() {
    near_and_far(async |pair| {
        for reason in reasons() {
            let (a, b) = pair.start().await;
            pair.run(a, [TrapExit, Monitor(b), Link(b)]).await;
            pair.finish(b, End(reason.clone())).await;
            assert_eq!(
                seen(a).await,
                [Seen::Down(b, reason.clone()), Seen::Exit(b, reason)]
            );
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_has_ended_is_reported_as_missing() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        pair.finish(b, End(Normal)).await;
        pair.run(
            a,
            [TrapExit, Monitor(b), Link(b), call(b, Nothing), Stop(b)],
        )
        .await;
        let missing = failed(CallError::NoProcess);
        assert_eq!(
            seen(a).await,
            [
                Seen::Down(b, NoProcess),
                Seen::Exit(b, NoProcess),
                missing.clone(),
                missing
            ]
        );
        let (c, _) = pair.start().await;
        assert_eq!(pair.end_of(c, c, Link(b)).await, NoProcess);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_monitor_yields_one_down_unless_it_was_removed() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        pair.run(a, [Monitor(b), Monitor(b), Monitor(b), Demonitor])
            .await;
        pair.finish(b, End(Shutdown)).await;
        assert_eq!(seen(a).await, vec![Seen::Down(b, Shutdown); 2]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_end_of_a_watcher_and_the_normal_end_of_a_link_end_no_other_process() {
    near_and_far(async |pair| {
        for (relate, reason) in [(Monitor as fn(_) -> _, Killed), (Link, Normal)] {
            let (a, b) = pair.start().await;
            pair.run(b, [relate(a)]).await;
            pair.finish(b, End(reason)).await;
            assert_eq!(seen(a).await, []);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exit_reason_passes_unchanged_through_a_chain_of_links() {
    near_and_far(async |pair| {
        for reason in reasons().filter(|it| *it != Normal) {
            let ((a, b), (c, d)) = (pair.start().await, pair.start().await);
            pair.run(b, [Link(a), Link(c)]).await;
            pair.run(c, [Link(d)]).await;
            assert_eq!(pair.end_of(d, a, End(reason.clone())).await, reason);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_links_between_the_same_processes_are_one() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        pair.run(a, [TrapExit, Link(b), Link(b)]).await;
        pair.run(b, [Link(a)]).await;
        pair.finish(b, End(Shutdown)).await;
        assert_eq!(seen(a).await, [Seen::Exit(b, Shutdown)]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_that_either_side_removed_reports_no_exit() {
    near_and_far(async |pair| {
        for is_removed_by_a in [true, false] {
            let (a, b) = pair.start().await;
            pair.run(a, [TrapExit, Link(b), Link(b)]).await;
            let (one, other) = if is_removed_by_a { (a, b) } else { (b, a) };
            pair.run(one, [Unlink(other)]).await;
            pair.finish(b, End(Shutdown)).await;
            assert_eq!(seen(a).await, []);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exit_signal_ends_a_process_that_does_not_trap_exits_unless_it_is_normal() {
    near_and_far(async |pair| {
        for reason in reasons().filter(|it| *it != Normal) {
            let (a, b) = pair.start().await;
            pair.run(a, [Exit(b, Normal)]).await;
            assert_eq!(pair.end_of(b, a, Exit(b, reason.clone())).await, reason);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_traps_exits_receives_all_but_a_kill() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        let trapped = || reasons().filter(|it| *it != Killed);
        pair.run(b, [TrapExit]).await;
        pair.run(a, trapped().map(|it| Exit(b, it))).await;
        assert_eq!(
            seen(b).await,
            Vec::from_iter(trapped().map(|it| Seen::Exit(a, it)))
        );
        pair.run(a, [TrapExit, Link(b), Exit(b, Killed)]).await;
        sees(a, &[Seen::Exit(b, Killed)]).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_returns_when_the_process_has_ended() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        pair.run(a, [Stop(b), call(b, Nothing)]).await;
        assert_eq!(
            seen(a).await,
            [Seen::Returned(Ok(())), failed(CallError::NoProcess)]
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_ends_in_the_same_way_wherever_its_handle_is() {
    near_and_far(async |pair| {
        let outcomes = [
            (Nothing, Seen::Returned(Ok(()))),
            (DropReply, failed(CallError::ReplyDropped)),
            (End(Shutdown), failed(CallError::Exited(Shutdown))),
        ];
        for (action, outcome) in outcomes {
            for hops in 0..4 {
                let (a, b) = pair.start().await;
                let action = pair.pass_on(action.clone(), hops).await;
                pair.run(a, [call(b, action)]).await;
                assert_eq!(seen(a).await, std::slice::from_ref(&outcome), "{hops} hops");
            }
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_reaches_the_caller_with_its_message_and_location() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        pair.run(a, [call(b, Panic)]).await;
        let seen = seen(a).await;
        let [Seen::Returned(Err(CallError::Exited(ExitReason::Panic(panic))))] = &seen[..] else {
            panic!("{seen:?}")
        };
        assert_eq!(&*panic.message, "it broke");
        assert!(panic.location.as_ref().unwrap().contains("puppet.rs"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_ends_at_its_deadline_and_not_before() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        let began = Instant::now();
        pair.run(a, [Call(b, KeepReply.into(), SHORT)]).await;
        assert!(began.elapsed() >= SHORT);
        assert_eq!(seen(a).await, [failed(CallError::Timeout)]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timers_reach_the_other_process_in_order_unless_they_are_cancelled() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        let note = |number| Box::new(cast(b, Note(number)));
        pair.run(
            a,
            [
                CancelledAfter(SHORT, note(0)),
                After(SHORT, note(1)),
                After(2 * SHORT, note(2)),
            ],
        )
        .await;
        sees(b, &[Seen::Note(1), Seen::Note(2)]).await;
    })
    .await;
}
