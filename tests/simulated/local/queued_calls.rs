//! Calls that are queued at once, and keep their order with the sender's casts.

#![expect(clippy::panic, reason = "a handler crashes on purpose")]

use std::num::NonZeroUsize;
use std::time::Duration;

use futures_util::future::join_all;
use noex::gen_server::{Dest, QueuedCall};
use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::recipients::{Frame, Sink, SinkRef};

const SECOND: Duration = Duration::from_secs(1);

#[noex::protocol]
trait Notes {
    #[cast]
    fn note(&mut self, number: u32);

    /// Notes the number, and returns it.
    #[call]
    fn echo(&mut self, number: u32) -> u32;
}

/// Remembers the order of its messages.
struct Journal(Vec<u32>);

#[noex::server(implements(Notes))]
impl Journal {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn note(&mut self, number: u32) {
        self.0.push(number);
    }

    #[call]
    fn echo(&mut self, number: u32) -> u32 {
        self.0.push(number);
        number
    }

    #[call]
    fn take(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.0)
    }

    #[cast]
    async fn pause(&self, seconds: u32) {
        sleep(SECOND * seconds).await;
    }

    #[cast]
    fn fail(&self) -> anyhow::Result<()> {
        anyhow::bail!("on purpose")
    }

    #[call]
    async fn ask_back(&self, front: ServerRef<Front>) -> Result<(), CallError> {
        front.ping().fail_on_deadlock().await
    }
}

/// A [`Journal`] that is an entity.
#[derive(Serialize, Deserialize)]
struct Diary(Vec<u32>);

#[noex::server(entity, movable)]
impl Diary {
    fn init(_key: u8) -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn note(&mut self, number: u32) {
        self.0.push(number);
    }

    #[call]
    fn echo(&mut self, number: u32) -> u32 {
        self.0.push(number);
        number
    }

    #[call]
    fn take(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.0)
    }
}

/// Uses the recipes of the guide.
struct Front {
    journal: ServerRef<Journal>,
    echoed: Vec<Result<u32, CallError>>,
    later: Option<QueuedCall<Result<(), CallError>>>,
}

#[noex::server]
impl Front {
    fn init(journal: ServerRef<Journal>) -> Self {
        Self {
            journal,
            echoed: Vec::new(),
            later: None,
        }
    }

    #[call]
    fn forward(&self, number: u32, reply: ReplyTo<u32>, cx: &mut Context<Self>) {
        let answer = self.journal.echo(number).deadline(cx.deadline()).enqueue();
        cx.spawn(async move {
            match answer.await {
                Ok(number) => reply.send(number),
                Err(error) => reply.fail(error),
            }
        });
    }

    #[cast]
    fn call_and_cast(&self, number: u32, cx: &mut Context<Self>) -> anyhow::Result<()> {
        let answer = self.journal.echo(number).enqueue();
        self.journal.note(number + 1)?;
        cx.cast_when(async {
            let answer = answer.await;
            FrontCast::Echoed { answer }
        });
        Ok(())
    }

    #[cast]
    fn echoed(&mut self, answer: Result<u32, CallError>) {
        self.echoed.push(answer);
    }

    #[call]
    fn answers(&self) -> Vec<Result<u32, CallError>> {
        self.echoed.clone()
    }

    #[call]
    fn ping(&self) {}

    /// Stays busy while the journal calls back, but does not wait for the journal.
    #[call]
    async fn ask_and_work(&mut self, cx: &mut Context<Self>) {
        self.later = Some(self.journal.ask_back(cx.this()).enqueue());
        sleep(3 * SECOND).await;
    }

    #[call]
    async fn collect(&mut self) -> Result<(), CallError> {
        self.later.take().unwrap().await?
    }

    #[call]
    async fn ask_and_wait(&self, cx: &mut Context<Self>) -> Result<(), CallError> {
        let answer = self.journal.ask_back(cx.this()).enqueue();
        sleep(SECOND).await;
        answer.await?
    }
}

/// A durable sender to the global name "journal".
#[derive(Serialize, Deserialize)]
struct Clerk(u32);

#[noex::server(entity, durable, protocol = "queued_calls.clerk")]
impl Clerk {
    fn init(_key: u8) -> Self {
        Self(0)
    }

    /// Sends five numbers, in five ways.
    #[call]
    fn send(&mut self, reply: ReplyTo<Vec<Result<u32, CallError>>>, cx: &mut Context<Self>) {
        let first = self.0;
        self.0 += 5;
        let journal = Journal::at(Global("journal"));
        let notes = NotesRef::named(Global("journal")).unwrap();
        journal.note(first).unwrap();
        let by_name = journal.echo(first + 1).enqueue();
        let by_pid = Journal::at(notes.pid()).echo(first + 2).enqueue();
        let by_protocol = notes.echo(first + 3).enqueue();
        notes.note(first + 4).unwrap();
        cx.spawn(async move { reply.send(join_all([by_name, by_pid, by_protocol]).await) });
    }

    #[call]
    async fn wait(&mut self, commits: bool, cx: &mut Context<Self>) -> Result<u32, CallError> {
        self.0 += 1;
        let answer = Journal::at(Global("journal")).echo(self.0).enqueue();
        if commits {
            cx.commit(self).await;
        }
        answer.await
    }

    #[call]
    async fn send_and_panic(&mut self) {
        self.0 += 1;
        let _answer = Journal::at(Global("journal")).echo(self.0).enqueue();
        sleep(SECOND).await;
        panic!("on purpose");
    }
}

/// Sends the numbers below 100, alternating between a queued call and a cast. Checks the replies.
async fn alternate(call: impl Fn(u32) -> QueuedCall<u32>, cast: impl Fn(u32)) {
    let mut answers = Vec::new();
    for number in (0..100).step_by(2) {
        answers.push((number, call(number)));
        cast(number + 1);
    }
    // The order in which the replies are awaited has no effect.
    for (number, answer) in answers.into_iter().rev() {
        assert_eq!(answer.await, Ok(number));
    }
}

async fn check_order(to: impl Dest<Journal>) {
    let journal = Journal::at(to);
    let cast = |number| journal.note(number).unwrap();
    alternate(|number| journal.echo(number).enqueue(), cast).await;
    assert_eq!(journal.take().await.unwrap(), Vec::from_iter(0..100));
}

#[tokio::test(start_paused = true)]
async fn contract_c98_queued_calls_keep_their_order_with_casts_at_each_kind_of_address() {
    let net = cluster(2).await;
    let start = Journal::start(()).name("journal").name(Global("journal"));
    let journal = net.run_on("a", start).await.unwrap();
    net.settle().await;
    let home = net.node("a");
    for sender in ["a", "b"] {
        let each_address = async {
            check_order(&journal).await;
            check_order(journal.pid()).await;
            check_order(("journal", home.id())).await;
            check_order(Global("journal")).await;

            let notes = NotesRef::from(&journal);
            let cast = |number| notes.note(number).unwrap();
            alternate(|number| notes.echo(number).enqueue(), cast).await;
            assert_eq!(journal.take().await.unwrap(), Vec::from_iter(0..100));
        };
        net.run_on(sender, each_address).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_queued_calls_keep_their_order_while_entities_start_and_move() {
    for seed in 0..2 {
        let net = cluster_with_seed(3, seed).await;
        net.run_on("b", Diary::host(())).await.unwrap();
        // With an even seed, the sender is a host itself.
        let other_host = if seed % 2 == 0 { "a" } else { "c" };
        net.run_on(other_host, Diary::host(())).await.unwrap();

        let send = async |key| {
            let diary = Diary::of(key);
            let mut answers = Vec::new();
            for number in (0..200).step_by(2) {
                answers.push((number, diary.echo(number).enqueue()));
                diary.note(number + 1).unwrap();
                sleep(Duration::from_millis(20)).await;
            }
            let mut expected = Vec::new();
            for (number, answer) in answers {
                match answer.await {
                    Ok(_) => expected.push(number),
                    Err(error) => assert_eq!(error, CallError::Draining, "seed {seed}"),
                }
                expected.push(number + 1);
            }
            assert!(expected.len() > 150, "seed {seed}: most calls run");
            assert_eq!(diary.take().await.unwrap(), expected, "seed {seed}");
        };
        let stop = async {
            sleep(SECOND).await;
            net.stop("b").await;
        };
        tokio::join!(net.run_on("a", join_all((0..8).map(send))), stop);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c98_the_recipes_for_forwarding_and_for_cast_when_keep_the_order() {
    let _node = Node::start_local().await;
    let journal = Journal::start(()).await.unwrap();
    let front = Front::start(journal.clone()).await.unwrap();
    for _ in 0..100 {
        let answers = (0..10).map(|number| front.forward(number).enqueue());
        let answers = join_all(answers).await;
        assert_eq!(answers, Vec::from_iter((0..10).map(Ok)));
        assert_eq!(journal.take().await.unwrap(), Vec::from_iter(0..10));
    }

    for number in (0..100).step_by(2) {
        front.call_and_cast(number).unwrap();
    }
    let has_all = async || front.answers().await.unwrap().len() == 50;
    noex_testkit::eventually("all replies arrive as casts", has_all).await;
    assert!(front.answers().await.unwrap().iter().all(Result::is_ok));
    assert_eq!(journal.take().await.unwrap(), Vec::from_iter(0..100));
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_queued_call_is_refused_at_once_if_a_cast_would_be() {
    let net = cluster(2).await;
    let start = Journal::start(()).mailbox_capacity(NonZeroUsize::new(4).unwrap());
    let journal = net.run_on("a", start).await.unwrap();
    for sender in ["a", "b"] {
        let overfill = async {
            // The other node learns the capacity.
            journal.take().await.unwrap();
            journal.pause(3).unwrap();
            sleep(SECOND).await;
            while journal.note(0).is_ok() {}

            let began = Instant::now();
            assert_eq!(journal.echo(1).enqueue().await, Err(CallError::Full));
            let by_protocol = NotesRef::from(&journal).echo(1).enqueue();
            assert_eq!(by_protocol.await, Err(CallError::Full));
            assert_eq!(began.elapsed(), Duration::ZERO);
            assert!(!journal.take().await.unwrap().contains(&1));
        };
        net.run_on(sender, overfill).await;
    }

    let unknown = net.run_on("a", async { Journal::at("none").take().enqueue().await });
    assert_eq!(unknown.await, Err(CallError::NoProcess));
    journal.stop().await.unwrap();
    assert_eq!(journal.take().enqueue().await, Err(CallError::NoProcess));
}

#[tokio::test(start_paused = true)]
async fn contract_c98_the_timeout_starts_at_enqueue_and_a_dropped_call_is_skipped() {
    let _node = Node::start_local().await;
    let journal = Journal::start(()).await.unwrap();
    let in_time = journal.echo(1).timeout(SECOND).enqueue();
    journal.pause(3).unwrap();
    let late = journal.echo(2).timeout(2 * SECOND).enqueue();
    let deadline = Some(Instant::now() + SECOND);
    let inherited = journal.echo(3).deadline(deadline).enqueue();
    drop(journal.echo(4).enqueue());

    sleep(10 * SECOND).await;
    assert_eq!(in_time.await, Ok(1));
    assert_eq!(late.await, Err(CallError::Timeout));
    assert_eq!(inherited.await, Err(CallError::DeadlineInherited));
    assert_eq!(journal.take().await.unwrap(), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_queued_call_to_a_name_stays_in_a_kept_mailbox() {
    let _node = Node::start_local().await;
    let child = ChildSpec::new("journal", || Journal::start(()).name("journal"));
    let supervisor = Supervisor::builder().child(child);
    supervisor.start().await.unwrap();
    Journal::at("journal").fail().unwrap();
    check_order("journal").await;
}

#[tokio::test(start_paused = true)]
async fn a_queued_call_only_counts_for_a_deadlock_while_it_is_awaited() {
    let _node = Node::start_local().await;
    let journal = Journal::start(()).await.unwrap();
    let front = Front::start(journal).await.unwrap();

    front.ask_and_work().await.unwrap();
    sleep(SECOND).await;
    assert_eq!(front.collect().await, Ok(Ok(())));
    assert_eq!(front.ask_and_wait().await, Ok(Err(CallError::Deadlock)));
}

struct Frames(Vec<Frame>);

#[noex::server(local, implements(Sink<Frame>))]
impl Frames {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn put(&mut self, item: Frame) {
        self.0.push(item);
    }

    #[call]
    fn take(&mut self) -> Vec<Frame> {
        std::mem::take(&mut self.0)
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_calls_with_local_replies_can_be_queued() {
    let _node = Node::start_local().await;
    let frames = Frames::start(()).await.unwrap();
    frames.put(Frame(1)).unwrap();
    let direct: QueuedCall<Vec<Frame>> = frames.take().enqueue();
    frames.put(Frame(2)).unwrap();
    let by_protocol: QueuedCall<Vec<Frame>> = SinkRef::<Frame>::from(&frames).take().enqueue();
    frames.put(Frame(3)).unwrap();

    assert_eq!(by_protocol.await, Ok(vec![Frame(2)]));
    assert_eq!(direct.await, Ok(vec![Frame(1)]));
}

/// Starts a host of clerks on `a`, and the journal on `home`.
async fn start_clerks(home: &str) -> (TestCluster, ServerRef<Journal>) {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Clerk::host(())).await.unwrap();
    let start = Journal::start(()).name(Global("journal"));
    let journal = net.run_on(home, start).await.unwrap();
    net.settle().await;
    net.run_on("a", Clerk::of(0).wait(true))
        .await
        .unwrap()
        .unwrap();
    net.run_on("a", journal.take()).await.unwrap();
    (net, journal)
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_durable_server_sends_queued_calls_with_its_casts_after_the_commit() {
    for home in ["a", "b"] {
        let (net, journal) = start_clerks(home).await;
        net.stall_commits(2 * SECOND);
        let send_twice = async {
            let first = Clerk::of(0).send().enqueue();
            let second = Clerk::of(0).send().enqueue();
            sleep(SECOND).await;
            assert_eq!(journal.take().await.unwrap(), [0_u32; 0]);
            assert_eq!(first.await.unwrap(), [Ok(2), Ok(3), Ok(4)]);
            assert_eq!(second.await.unwrap(), [Ok(7), Ok(8), Ok(9)]);
            assert_eq!(journal.take().await.unwrap(), Vec::from_iter(1..11));
        };
        net.run_on("a", send_twice).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_handler_gets_no_reply_to_a_queued_call_before_its_commit() {
    let (net, journal) = start_clerks("a").await;
    let calls = async {
        assert_eq!(Clerk::of(0).wait(false).await, Ok(Err(CallError::Deadlock)));
        assert_eq!(Clerk::of(0).wait(true).await, Ok(Ok(3)));
        Clerk::of(0).send_and_panic().await.unwrap_err();
        assert_eq!(journal.take().await.unwrap(), [3]);
    };
    net.run_on("a", calls).await;
}
