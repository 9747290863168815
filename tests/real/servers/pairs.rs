//! The core's rules for calls, links, monitors, exits and timers. A test runs twice: with its
//! pairs of processes on one node, and on two nodes in different programs.

use std::task::Waker;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use noex::ExitReason::{self, Killed, NoProcess, Normal, Shutdown};
use noex::prelude::{CallError, GenServer, Node, NodeId, Pid};
use noex::process::LocalNode;
use noex::{CastError, ReplyTo};
use noex_core::Target;
use noex_core::call::ReplyFuture;
use noex_core::codec::{self, Payload};
use noex_core::signal::Encoded;
use noex_gen_server::entity::protocol_of;
use noex_testkit::{TIMEOUT, assert_in_time, eventually, retry_after_stall};
use test_servers::puppet::Action::{
    self, After, Call, CancelledAfter, Cast, Demonitor, DropReply, End, Exit, Finish, KeepReply,
    Link, Monitor, Note, Nothing, Panic, PassKeptReply, PassReply, Register, ReplyAfter, Resume,
    Stop, Suspend, TrapExit, Unlink,
};
use test_servers::puppet::{Filter, Puppet, PuppetCall, Seen};

use crate::nodes::mesh::Mesh;
use crate::nodes::plan::{Plan, config};

const SHORT: Duration = Duration::from_millis(30);

/// The nodes for a pair of processes.
struct Pair {
    /// A puppet on each of them. The first one is on the test's own node.
    roots: [Pid; 2],
}

async fn near_and_far(test: impl AsyncFn(Pair)) {
    let config = config("t").heartbeat_interval(TIMEOUT);
    let mesh = Mesh::start_with(config, [with_puppet("b")]).await;
    let _inside = mesh.enter();
    let near = Puppet::start(()).await.unwrap().pid();
    let far = start_on(&mesh.others[0].id).await;
    for (place, other) in [("one node", near), ("two nodes", far)] {
        println!("on {place}");
        let roots = [near, other];
        test(Pair { roots }).await;
    }
    mesh.has_no_open_calls().await;
}

/// Returns the plan of a node for [`start_on`], which tolerates long pauses.
pub(crate) fn with_puppet(name: &str) -> Plan {
    Plan::new(name)
        .interval(TIMEOUT)
        .variable("TEST_PUPPET", "1")
}

impl Pair {
    async fn start(&self) -> (Pid, Pid) {
        (start(self.roots[0]).await, start(self.roots[1]).await)
    }

    /// Lets a puppet perform actions. After each one, waits until its signals have arrived.
    async fn run(&self, puppet: Pid, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            Puppet::call(puppet, request(action)).await.unwrap();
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

    /// Starts a suspended puppet on the second node, and fills its mailbox with the notes 1 and 2.
    async fn start_full(&self) -> Pid {
        let start = |reply| PuppetCall::StartWithCapacity(2.try_into().unwrap(), reply);
        let full = Puppet::call(self.roots[1], start).await.unwrap();
        // Another node learns the capacity when the credit for its first message returns.
        seen(full).await;
        eventually("all credit has returned", async || {
            let sessions = Node::current().unwrap().cluster().sessions();
            sessions.iter().all(|it| it.unhandled_sent_bytes == 0)
        })
        .await;
        self.run(self.roots[1], [Suspend(full)]).await;
        Puppet::cast(full, (Note(1), None)).unwrap();
        Puppet::cast_wait(full, (Note(2), None)).await.unwrap();
        full
    }

    fn is_far(&self) -> bool {
        self.roots[0].creation() != self.roots[1].creation()
    }
}

pub(crate) async fn start_on(node: &NodeId) -> Pid {
    Puppet::call(("puppet", node), PuppetCall::Start)
        .await
        .unwrap()
}

pub(crate) async fn start(root: Pid) -> Pid {
    Puppet::call(root, PuppetCall::Start).await.unwrap()
}

async fn relations(puppet: Pid) -> Vec<Pid> {
    Puppet::call(puppet, PuppetCall::Relations).await.unwrap()
}

pub(crate) async fn seen(puppet: Pid) -> Vec<Seen> {
    Puppet::call(puppet, PuppetCall::Seen).await.unwrap()
}

async fn sees(puppet: Pid, expected: &[Seen]) {
    eventually("all signals arrive", async || {
        seen(puppet).await.len() >= expected.len()
    })
    .await;
    assert_eq!(seen(puppet).await, expected);
}

/// Calls `keeper`, and gives up the call. Then `keeper` passes the reply handle on to `receiver`.
/// If the receiver's node is not told of the cancellation, [`Mesh::has_no_open_calls`] fails.
async fn give_up_and_move(keeper: Pid, receiver: Pid) {
    let mut given_up = Puppet::call(keeper, request(KeepReply));
    assert_eq!((&mut given_up).now_or_never(), None);
    seen(keeper).await;
    drop(given_up);
    for action in [PassKeptReply(receiver), cast(receiver, Note(1))] {
        Puppet::call(keeper, request(action)).await.unwrap();
    }
    // The note arrives after the handle.
    sees(receiver, &[Seen::Note(1)]).await;
}

pub(crate) fn request(action: Action) -> impl Fn(ReplyTo<()>) -> PuppetCall + Clone {
    move |reply| PuppetCall::Do(action.clone(), reply)
}

pub(crate) fn call(to: Pid, action: Action) -> Action {
    Call(to, action.into(), TIMEOUT)
}

pub(crate) fn cast(to: Pid, action: Action) -> Action {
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
async fn a_second_demonitor_has_no_effect_and_a_queued_down_stays() {
    near_and_far(async |pair| {
        let (node, (a, b)) = (LocalNode::current().unwrap(), pair.start().await);
        let [early, late] = [(); 2].map(|()| node.monitor(a, b));
        node.demonitor(a, early);
        node.demonitor(a, early);
        assert_eq!(relations(b).await, [a]);
        assert!(node.suspend(a));
        pair.finish(b, End(Shutdown)).await;
        eventually("the monitor has fired", async || {
            node.process_info(a).unwrap().monitors.is_empty()
        })
        .await;
        node.demonitor(a, late);
        assert!(node.resume(a));
        sees(a, &[Seen::Down(b, Shutdown)]).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_end_of_a_process_can_be_awaited_by_its_name() {
    near_and_far(async |pair| {
        let named = Target::Named {
            node: pair.roots[1].creation(),
            name: "one".into(),
        };
        let ended = || {
            let ended = LocalNode::current().unwrap().ended(named.clone());
            tokio::time::timeout(TIMEOUT, ended)
        };
        // The second process shows that the name is looked up each time.
        for reason in [Shutdown, Normal] {
            let b = start(pair.roots[1]).await;
            pair.run(b, [Register("one".into())]).await;
            let waiting = ended();
            pair.finish(b, End(reason.clone())).await;
            assert_eq!(waiting.await, Ok(reason));
            assert_eq!(ended().await, Ok(NoProcess));
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_end_of_a_watcher_removes_its_monitor_at_the_target() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        pair.run(a, [Monitor(b)]).await;
        assert_eq!(relations(b).await, [a]);
        pair.finish(a, End(Shutdown)).await;
        eventually("the monitor is removed", async || {
            relations(b).await.is_empty()
        })
        .await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relations_that_are_added_while_a_process_ends_are_removed() {
    near_and_far(async |pair| {
        let node = LocalNode::current().unwrap();
        let b = start(pair.roots[1]).await;
        pair.run(b, [TrapExit]).await;
        for _ in 0..1_000 {
            let a = Puppet::start(()).await.unwrap().pid();
            let ended = node.ended(a);
            Puppet::cast(a, (End(Shutdown), None)).unwrap();
            // This thread adds the relations while the process ends on a worker thread.
            node.monitor(a, b);
            node.link(a, b);
            ended.await;
        }
        eventually("the relations are removed", async || {
            relations(b).await.is_empty()
        })
        .await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relations_with_a_process_that_is_ending_each_fire_once() {
    near_and_far(async |pair| {
        let node = LocalNode::current().unwrap();
        for _ in 0..50 {
            let (a, b) = pair.start().await;
            node.trap_exit(a, true);
            Puppet::cast(b, (End(Shutdown), None)).unwrap();
            node.monitor(a, b);
            node.link(a, b);
            eventually("both fire", async || seen(a).await.len() >= 2).await;
            let seen = seen(a).await;
            let ([
                Seen::Down(down, Shutdown | NoProcess),
                Seen::Exit(exit, Shutdown | NoProcess),
            ]
            | [
                Seen::Exit(exit, Shutdown | NoProcess),
                Seen::Down(down, Shutdown | NoProcess),
            ]) = seen[..]
            else {
                panic!("{seen:?}")
            };
            assert_eq!((down, exit), (b, b));
            assert_eq!(relations(a).await, []);
        }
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
async fn a_kill_can_not_be_trapped_and_goes_over_links_as_killed() {
    near_and_far(async |pair| {
        let ((linked, killed), (killer, _)) = (pair.start().await, pair.start().await);
        pair.run(killed, [TrapExit, Link(linked)]).await;
        pair.run(killer, [Monitor(killed)]).await;
        assert_eq!(
            pair.end_of(linked, killer, Exit(killed, Killed)).await,
            Killed
        );
        sees(killer, &[Seen::Down(killed, Killed)]).await;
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
async fn a_call_can_have_the_longest_time_out() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        let longest = |action: Action| Call(b, action.into(), Duration::MAX);
        let passed_on = pair.pass_on(ReplyAfter(SHORT), 2).await;
        pair.run(a, [longest(passed_on), Stop(b), longest(Nothing)])
            .await;
        let done = Seen::Returned(Ok(()));
        assert_eq!(
            seen(a).await,
            [done.clone(), done, failed(CallError::NoProcess)]
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_fails_to_decode_after_its_handle_is_not_understood() {
    near_and_far(async |pair| {
        let b = start(pair.roots[1]).await;
        let result = Puppet::call(b, |reply| PuppetCall::Undecodable(reply, ())).await;
        if pair.is_far() {
            assert!(
                matches!(result, Err(CallError::NotUnderstood(_))),
                "{result:?}"
            );
        } else {
            assert_eq!(result, Ok(()), "a local message is not encoded");
        }
        assert_eq!(seen(b).await, [], "the server continues");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c66_a_message_of_thousands_of_levels_fails_its_call_and_no_node() {
    let mesh = Mesh::start_with(config("t").heartbeat_interval(TIMEOUT), [with_puppet("b")]).await;
    let _inside = mesh.enter();
    let node = LocalNode::current().unwrap();
    let b = start_on(&mesh.others[0].id).await;
    let is_too_deep = |result: Result<(), CallError>| {
        let error = result.unwrap_err().to_string();
        assert!(error.contains("at `Filter[0].Not.Not"), "{error}");
        assert!(error.contains("the limit of 128 levels"), "{error}");
    };
    let word = Filter::Word("x".into());
    let deep = (0..5_000).fold(word, |inner, _| Filter::Not(Box::new(inner)));
    is_too_deep(Puppet::call(b, |reply| PuppetCall::Filter(deep, reply)).await);

    // The same message, as a node of release 0.1.0 sends it.
    let (answer, reply, _guard) = ReplyFuture::<()>::new(&node, TIMEOUT, Waker::noop());
    let (_, replies) = codec::encode(&node, b.creation(), &reply).unwrap();
    let nots = b"\x81\xa3Not".repeat(5_000);
    let bytes = [b"\x81\xa6Filter\x92", &nots[..], b"\x81\xa4Word\xa1x\x00"].concat();
    let protocol = protocol_of::<Puppet>();
    let payload = Payload::copy_from_slice(&bytes);
    let message = Encoded::new(None, protocol, Some(TIMEOUT), replies, payload);
    node.send_message(&Target::Process(b), message).unwrap();
    is_too_deep(answer.await);
    assert_eq!(seen(b).await, [], "the server continues");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_caller_is_told_of_a_reply_that_is_too_large() {
    const SIZE: usize = 17 << 20;
    near_and_far(async |pair| {
        let b = start(pair.roots[1]).await;
        let reply = Puppet::call(b, |reply| PuppetCall::Zeros(SIZE, reply)).await;
        let size = reply.map(|bytes| bytes.0.len());
        if pair.is_far() {
            let error = size.unwrap_err();
            let is_told = matches!(&error, CallError::Codec(it) if it.contains("over the limit"));
            assert!(is_told && !error.is_not_executed(), "{error:?}");
        } else {
            assert_eq!(size, Ok(SIZE), "a local reply has no limit");
        }
        assert_eq!(seen(b).await, [], "the server continues");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_handle_that_returns_to_its_node_after_the_caller_gave_up_is_cancelled_there() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        give_up_and_move(b, a).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_handle_that_leaves_its_node_after_the_caller_gave_up_is_cancelled_where_it_arrives() {
    near_and_far(async |pair| {
        let (a, b) = pair.start().await;
        give_up_and_move(a, b).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_handle_that_moves_to_a_third_node_after_the_caller_gave_up_is_cancelled_there() {
    let config = config("t").heartbeat_interval(TIMEOUT);
    let mesh = Mesh::start_with(config, ["b", "c"].map(with_puppet)).await;
    let _inside = mesh.enter();
    let [b, c] = &mesh.others;
    give_up_and_move(start_on(&b.id).await, start_on(&c.id).await).await;
    mesh.has_no_open_calls().await;
}

#[test]
fn casts_and_calls_fail_with_full_while_a_mailbox_has_no_room() {
    retry_after_stall(async || {
        // The server with room must reply within this time.
        const LONG: Duration = Duration::from_millis(500);
        near_and_far(async |pair| {
            let full = pair.start_full().await;
            let other = start(pair.roots[1]).await;
            let refused = Puppet::cast(full, (Note(3), None));
            assert!(matches!(refused, Err(CastError::Full((Note(3), None)))));

            let began = Instant::now();
            let refused = Puppet::cast_wait(full, (Note(4), None))
                .timeout(SHORT)
                .await;
            assert!(matches!(refused, Err(CastError::Full((Note(4), None)))));
            assert!(began.elapsed() >= SHORT);

            let began = Instant::now();
            let refused = Puppet::call(full, request(Note(5))).timeout(SHORT).await;
            assert_in_time!(refused != Err(CallError::Timeout));
            assert_eq!(refused, Err(CallError::Full));
            assert!(began.elapsed() >= SHORT);

            let began = Instant::now();
            let outcome = Puppet::call_many([full, other], request(Note(6)))
                .timeout(LONG)
                .await;
            assert_in_time!(!outcome.failures.contains(&(other, CallError::Timeout)));
            assert_eq!(outcome.replies, [(other, ())]);
            assert_eq!(outcome.failures, [(full, CallError::Full)]);
            assert!(began.elapsed() >= LONG);

            pair.run(pair.roots[1], [Resume(full)]).await;
            assert_eq!(seen(full).await, [Seen::Note(1), Seen::Note(2)]);
        })
        .await;
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn casts_and_calls_that_wait_for_room_succeed_when_there_is_room() {
    near_and_far(async |pair| {
        let full = pair.start_full().await;
        let mut cast = Puppet::cast_wait(full, (Note(3), None));
        let mut call = Puppet::call(full, request(Note(4)));
        let mut many = Box::pin(Puppet::call_many([full], request(Note(5))));
        assert!((&mut cast).now_or_never().is_none());
        assert!((&mut call).now_or_never().is_none());
        assert!((&mut many).now_or_never().is_none());
        pair.run(pair.roots[1], [Resume(full)]).await;
        let (cast, call, many) = tokio::join!(cast, call, many);
        cast.unwrap();
        assert_eq!((call, many.replies), (Ok(()), vec![(full, ())]));
        // The three senders were concurrent, so their messages can have any order.
        let seen = seen(full).await;
        let has_all = (1..=5).all(|number| seen.contains(&Seen::Note(number)));
        assert!(has_all && seen.len() == 5, "{seen:?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_message_of_a_timer_is_dropped_when_its_owner_ends() {
    near_and_far(async |pair| {
        let b = start(pair.roots[1]).await;
        // The message contains the reply handle, so the call fails when the message is dropped.
        let mut call = Puppet::call(b, request(ReplyAfter(2 * TIMEOUT))).timeout(TIMEOUT);
        assert_eq!((&mut call).now_or_never(), None);
        pair.run(b, [Nothing]).await;
        assert_eq!((&mut call).now_or_never(), None);
        pair.finish(b, End(Shutdown)).await;
        assert_eq!(call.await, Err(CallError::Exited(Shutdown)));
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
