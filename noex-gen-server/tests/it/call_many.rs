//! Calls and casts to many servers.

use std::num::NonZeroUsize;
use std::pin::pin;
use std::time::Duration;

use noex_core::{CallError, ExitReason, LocalNode, NodeId, Pid, ReplyTo};
use noex_gen_server::{CastError, Context, Dest, Flow, GenServer, ServerRef};
use noex_testkit::memory::{Net, id, on};
use tokio::time::Instant;

use crate::server::{Ask, Other, Probe, Tell, wakers_kept_by};

/// Returns the replies of all servers in `to`. None of them may fail.
async fn sums<D: Dest<Probe> + Clone>(
    node: &LocalNode,
    to: impl IntoIterator<Item = D>,
) -> Vec<(D, u64)> {
    let outcome = on(node, Probe::call_many(to, Ask::Sum)).await;
    assert!(outcome.failures.is_empty());
    outcome.replies
}

#[tokio::test(start_paused = true)]
async fn each_reply_and_failure_has_the_pid_that_was_called() {
    let (_net, nodes) = Net::of(2);
    let (one, _) = Probe::on(&nodes[0]).await;
    let (two, _) = Probe::on(&nodes[1]).await;
    let (busy, board) = Probe::on(&nodes[1]).await;
    let (gone, _) = Probe::on(&nodes[0]).await;
    two.cast(Tell::Add(2)).unwrap();
    busy.cast(Tell::Wait).unwrap();
    gone.stop().await.unwrap();
    board.saw("waits").await;
    let to = [&one, &two, &busy, &gone].map(ServerRef::pid);
    let began = Instant::now();
    let call = Probe::call_many(to, Ask::Sum).timeout(Duration::from_secs(1));
    let answers = on(&nodes[0], call).await;
    assert_eq!(answers.replies, [(to[0], 0), (to[1], 2)]);
    assert_eq!(
        answers.failures,
        [(to[2], CallError::Timeout), (to[3], CallError::NoProcess)]
    );
    assert_eq!(began.elapsed().as_secs(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_default_time_out_is_that_of_a_single_call() {
    let (_net, nodes) = Net::of(1);
    let (busy, board) = Probe::on(&nodes[0]).await;
    busy.cast(Tell::Wait).unwrap();
    board.saw("waits").await;
    let began = Instant::now();
    let answers = Probe::call_many([busy.clone()], Ask::Sum).await;
    assert_eq!(answers.failures, [(busy, CallError::Timeout)]);
    assert_eq!(began.elapsed().as_secs(), 5);
}

#[tokio::test]
async fn any_addresses_can_be_called() {
    let (_net, nodes) = Net::of(3);
    let mut servers = Vec::new();
    for (number, node) in [(1, &nodes[0]), (2, &nodes[1])] {
        let (server, _) = Probe::on(node).await;
        server.cast(Tell::Add(number)).unwrap();
        node.register("shard", server.pid()).unwrap();
        servers.push(server);
    }
    let one = &servers[0];
    let two = &servers[1];
    assert_eq!(sums(&nodes[0], &servers).await, [(one, 1), (two, 2)]);
    let pids = [one.pid(), two.pid()];
    assert_eq!(sums(&nodes[0], pids).await, [(pids[0], 1), (pids[1], 2)]);
    assert_eq!(sums(&nodes[0], Vec::<Pid>::new()).await, []);

    let ids: Vec<NodeId> = (1..=4).map(id).collect();
    let names = ids.iter().map(|id| ("shard", id));
    let outcome = on(&nodes[0], Probe::call_many(names, Ask::Sum)).await;
    assert_eq!(
        outcome.replies,
        [(("shard", &ids[0]), 1), (("shard", &ids[1]), 2)]
    );
    let unreachable = CallError::NoConnection { sent: false };
    assert_eq!(
        outcome.failures,
        [
            (("shard", &ids[2]), CallError::NoProcess),
            (("shard", &ids[3]), unreachable)
        ]
    );
}

#[tokio::test]
async fn without_a_current_node_only_pids_can_not_be_found() {
    let (_net, nodes) = Net::of(2);
    let (one, _) = Probe::on(&nodes[0]).await;
    let answers = Probe::call_many([one.pid()], Ask::Sum).await;
    assert_eq!(answers.failures, [(one.pid(), CallError::NoNode)]);
    let answers = Probe::call_many([one.clone()], Ask::Sum).await;
    assert_eq!(answers.replies, [(one, 0)]);
}

#[tokio::test]
async fn dropping_the_future_cancels_all_calls() {
    let (_net, nodes) = Net::of(2);
    let (keeper, board) = Probe::on(&nodes[1]).await;
    let call = Probe::call_many([keeper.pid(); 2], Ask::Keep);
    let kept = async {
        board.saw("kept").await;
        assert_eq!(nodes[0].pending_calls(), 2);
    };
    tokio::select! {
        answers = on(&nodes[0], call) => panic!("no server may answer: {answers:?}"),
        () = kept => {}
    }
    assert_eq!(nodes[0].pending_calls(), 0);
}

#[tokio::test]
async fn a_server_of_another_type_fails_alone() {
    let (_net, nodes) = Net::of(2);
    let (one, _) = Probe::on(&nodes[0]).await;
    for node in &nodes {
        let other = Other::start(()).on(node).await.unwrap();
        let call = Probe::call_many([one.pid(), other.pid()], Ask::Sum);
        let answers = on(&nodes[0], call).await;
        assert_eq!(answers.replies, [(one.pid(), 0)]);
        assert_eq!(answers.failures, [(other.pid(), CallError::WrongServer)]);
    }
}

/// Adds up the numbers that it receives.
struct Sum(u64);

impl GenServer for Sum {
    type Args = ();
    type Call = ReplyTo<u64>;
    type Cast = u64;

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn handle_call(&mut self, reply: ReplyTo<u64>, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.0);
        Flow::Continue
    }

    async fn handle_cast(&mut self, more: u64, _cx: &mut Context<Self>) -> Flow {
        self.0 += more;
        Flow::Continue
    }
}

#[tokio::test]
async fn the_first_poll_sends_all_requests_and_later_ones_skip_the_unanswered_calls() {
    const CALLS: usize = 1_000;
    let node = LocalNode::start(id(1));
    let _inside = node.enter();
    let sum = Sum::start(()).await.unwrap();
    let mut call = pin!(Sum::call_many(vec![&sum; CALLS], |reply| reply));
    wakers_kept_by(call.as_mut());
    assert_eq!(node.process_info(sum.pid()).unwrap().mailbox.len, CALLS);
    assert_eq!(wakers_kept_by(call.as_mut()), 1);
    assert_eq!(call.await.replies.len(), CALLS);
}

#[tokio::test(start_paused = true)]
async fn calls_that_wait_for_room_are_sent_when_there_is_some() {
    let node = LocalNode::start(id(1));
    let start = Sum::start(()).mailbox_capacity(NonZeroUsize::MIN);
    let sum = start.on(&node).await.unwrap();
    let outcome = on(&node, Sum::call_many(vec![&sum; 1_000], |reply| reply)).await;
    assert_eq!(outcome.replies.len(), 1_000);
}

#[tokio::test]
async fn a_cast_to_many_returns_the_addresses_that_failed() {
    let (_net, nodes) = Net::of(2);
    let mut sums = Vec::new();
    for node in [&nodes[0], &nodes[1], &nodes[0]] {
        sums.push(Sum::start(()).on(node).await.unwrap());
    }
    sums[2].stop().await.unwrap();
    let to: Vec<Pid> = sums.iter().map(ServerRef::pid).collect();
    let refused = on(&nodes[0], async { Sum::cast_many(&to, || 3) }).await;
    let gone = (&to[2], CastError::NoProcess(3));
    assert_eq!(refused, [gone]);
    let call = Sum::call_many(&to[..2], |reply| reply);
    let answers = on(&nodes[0], call).await;
    assert_eq!(answers.replies, [(&to[0], 3), (&to[1], 3)]);
}
