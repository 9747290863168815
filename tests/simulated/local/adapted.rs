//! References that depend only on the sender's types.

use std::num::NonZeroUsize;
use std::time::Duration;

use noex::CastError;
use noex::gen_server::{Adapted, AdaptedCaller, NodeLocal, StopOnDrop};
use noex::prelude::*;
use noex::testing::cluster;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::recipients::Frame;

const SECOND: Duration = Duration::from_secs(1);

/// Needs `pace` for each word.
struct Text {
    words: Vec<String>,
    pace: Duration,
}

#[noex::server]
impl Text {
    fn init(pace: Duration) -> Self {
        let words = Vec::new();
        Self { words, pace }
    }

    #[cast]
    async fn add(&mut self, word: String) {
        sleep(self.pace).await;
        self.words.push(word);
    }

    #[call]
    fn join(&self, separator: String) -> String {
        self.words.join(&separator)
    }

    #[cast]
    fn feed(&self, numbers: Adapted<u32>) {
        numbers.cast(0).unwrap();
    }
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "an adapter takes its message"
)]
fn word(value: impl ToString) -> TextCast {
    let word = value.to_string();
    TextCast::Add { word }
}

fn join(separator: char, reply: ReplyTo<String>) -> TextCall {
    let separator = separator.to_string();
    TextCall::Join { separator, reply }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_adapted_references_keep_the_order_of_a_local_or_remote_sender() {
    let net = cluster(2).await;
    for sender in ["a", "b"] {
        let text = net.run_on("a", Text::start(Duration::ZERO)).await.unwrap();
        let numbers: Adapted<u32> = Adapted::new(text.clone(), word);
        let frames = Adapted::new(text.clone(), |Frame(number)| word(number));
        let joined = AdaptedCaller::new(text.clone(), join);
        let send = async {
            numbers.cast(1).unwrap();
            frames.clone().cast_wait(Frame(2)).await.unwrap();
            let early = joined.call('+').enqueue();
            text.add("3".into()).unwrap();
            assert_eq!(joined.call('-').await.unwrap(), "1-2-3");
            assert_eq!(early.await.unwrap(), "1+2");
        };
        net.run_on(sender, send).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_an_adapted_reference_keeps_backpressure() {
    let _node = Node::start_local().await;
    let start = Text::start(SECOND).mailbox_capacity(NonZeroUsize::MIN);
    let text = start.await.unwrap();
    let numbers: Adapted<u32> = Adapted::new(text.clone(), word);
    let joined = AdaptedCaller::new(text.clone(), join);

    let began = Instant::now();
    let sender = numbers.clone();
    let send = async move {
        for number in 0..4 {
            sender.cast_wait(number).await.unwrap();
        }
    };
    noex::spawn(send).await.unwrap();
    assert_eq!(began.elapsed(), 2 * SECOND);

    assert_eq!(numbers.cast(4), Err(CastError::Full(())));
    let brief = numbers.cast_wait(4).timeout(SECOND / 10);
    assert_eq!(brief.await, Err(CastError::Full(())));
    assert_eq!(joined.call(' ').enqueue().await, Err(CallError::Full));
    let brief = joined.call(' ').timeout(SECOND / 10);
    assert_eq!(brief.await, Err(CallError::Full));
    assert_eq!(joined.call(' ').await.unwrap(), "0 1 2 3");

    text.stop().await.unwrap();
    assert_eq!(numbers.cast(5), Err(CastError::NoProcess(())));
    let failure = joined.call(' ').detailed().await.unwrap_err();
    assert_eq!(failure.error(), &CallError::NoProcess);
    assert_eq!(failure.message(), "join");
}

#[tokio::test(start_paused = true)]
async fn an_adapted_name_reaches_the_next_holder() {
    let _node = Node::start_local().await;
    let numbers: Adapted<u32> = Adapted::new(Text::at("text"), word);
    let joined = AdaptedCaller::new(Text::at("text"), join);
    for number in 0..2 {
        let text = Text::start(Duration::ZERO).name("text").await.unwrap();
        numbers.cast(number).unwrap();
        assert_eq!(joined.call(' ').await.unwrap(), number.to_string());
        text.stop().await.unwrap();
    }
}

fn numbers_for(to: impl noex::gen_server::Dest<Text> + Send + Sync + 'static) -> Adapted<u32> {
    Adapted::new(to, word)
}

#[tokio::test(start_paused = true)]
async fn contract_c98_adapted_references_tell_whether_they_lead_to_one_server() {
    let _node = Node::start_local().await;
    let named = numbers_for("text");
    let global = numbers_for(Global("text"));
    assert!(named.is_same_server(&numbers_for(Text::at("text".to_owned()))));
    assert!(global.is_same_server(&numbers_for(Global("text"))));
    assert!(!named.is_same_server(&global));
    assert!(!named.is_same_server(&numbers_for("other")));

    let text = Text::start(Duration::ZERO).name("text").await.unwrap();
    let other = Text::start(Duration::ZERO).name(Global("text"));
    let other = numbers_for(other.await.unwrap());
    let direct = Adapted::new(text.clone(), |Frame(number)| word(number));
    assert!(direct.is_same_server(&numbers_for(text.pid())));
    assert!(direct.is_same_server(&named));
    assert!(!direct.is_same_server(&other));
    assert!(global.is_same_server(&other));
    let joined = AdaptedCaller::new(text.clone(), join);
    assert!(joined.is_same_server(&AdaptedCaller::new(Text::at("text"), join)));

    text.stop().await.unwrap();
    Text::start(Duration::ZERO).name("text").await.unwrap();
    assert!(!direct.is_same_server(&named));
}

#[tokio::test(start_paused = true)]
async fn an_adapted_process_ends_but_an_adapted_name_does_not() {
    let _node = Node::start_local().await;
    let text = Text::start(Duration::ZERO).name("text").await.unwrap();
    let adapted = [
        numbers_for(text.clone()),
        numbers_for(text.pid()),
        numbers_for("text"),
    ];
    let joined = AdaptedCaller::new(text.clone(), join);
    assert_eq!(adapted.each_ref().map(Adapted::has_ended), [false; 3]);
    assert!(!joined.has_ended());

    text.stop().await.unwrap();
    let ended = adapted.each_ref().map(Adapted::has_ended);
    assert_eq!(ended, [true, true, false]);
    assert!(joined.has_ended());
}

#[tokio::test(start_paused = true)]
async fn an_adapted_reference_learns_that_a_server_of_another_node_has_ended() {
    let net = cluster(2).await;
    let text = net.run_on("a", Text::start(Duration::ZERO)).await.unwrap();
    let on_b = async {
        let numbers = numbers_for(text.clone());
        assert!(!numbers.has_ended());
        sleep(SECOND).await;
        assert!(!numbers.has_ended());
        assert!(numbers.is_same_server(&numbers_for(text.pid())));

        text.stop().await.unwrap();
        sleep(SECOND).await;
        assert!(numbers.has_ended());
        assert!(numbers.clone().has_ended());
    };
    net.run_on("b", on_b).await;
}

struct Tally;

#[noex::server(entity)]
impl Tally {
    fn init(_number: u32) -> Self {
        Self
    }

    #[cast]
    fn count(&self) {}
}

#[tokio::test(start_paused = true)]
async fn adapted_entities_are_compared_without_starting_them() {
    let node = Node::start_local().await;
    Tally::host(()).await.unwrap();
    sleep(SECOND).await;
    let processes = node.local().process_count();
    let tally = |number: u32| Adapted::new(Tally::of(number), |()| TallyCast::Count);
    assert!(tally(1).is_same_server(&tally(1)));
    assert!(!tally(1).is_same_server(&tally(2)));
    assert!(!tally(1).has_ended());
    assert_eq!(node.local().process_count(), processes);
}

#[tokio::test(start_paused = true)]
async fn an_adapted_owner_keeps_its_server_running() {
    let _node = Node::start_local().await;
    let text = Text::start(Duration::ZERO).await.unwrap();
    let owner = StopOnDrop::new(text.clone());
    let numbers = numbers_for(owner.clone());
    let joined = AdaptedCaller::new(owner, join);
    numbers.cast(1).unwrap();
    drop(numbers);
    assert_eq!(joined.call(' ').await.unwrap(), "1");

    drop(joined);
    assert_eq!(text.ended().await, ExitReason::Normal);
}

#[tokio::test(start_paused = true)]
async fn an_adapted_reference_cannot_leave_its_node() {
    let net = cluster(2).await;
    let text = net.run_on("a", Text::start(Duration::ZERO)).await.unwrap();
    let feed = async || text.feed(Adapted::new(text.clone(), word));
    net.run_on("a", feed()).await.unwrap();
    let refused = net.run_on("b", feed()).await;
    assert!(matches!(
        refused,
        Err(CastError::Other(_, CallError::LocalOnly))
    ));
}

/// A server without the macro.
struct Last(u32);

#[derive(Serialize, Deserialize)]
enum LastCall {
    Plus(u32, ReplyTo<u32>),
    AsFrame(ReplyTo<NodeLocal<Frame>>),
}

#[derive(Serialize, Deserialize)]
enum LastCast {
    Set(u32),
}

impl GenServer for Last {
    type Args = ();
    type Call = LastCall;
    type Cast = LastCast;

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn handle_call(&mut self, call: LastCall, _cx: &mut Context<Self>) -> Flow {
        match call {
            LastCall::Plus(more, reply) => reply.send(self.0 + more),
            LastCall::AsFrame(reply) => reply.send(NodeLocal(Frame(self.0))),
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, cast: LastCast, _cx: &mut Context<Self>) -> Flow {
        let LastCast::Set(number) = cast;
        self.0 = number;
        Flow::Continue
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_the_variants_of_a_hand_written_server_adapt_its_reference() {
    let _node = Node::start_local().await;
    let last = Last::start(()).await.unwrap();
    let set = Adapted::new(last.clone(), LastCast::Set);
    let plus = AdaptedCaller::new(last.clone(), LastCall::Plus);
    let frame = AdaptedCaller::local(last.clone(), |(), reply| LastCall::AsFrame(reply));

    set.cast(1).unwrap();
    let direct = last.call(|reply| LastCall::Plus(1, reply)).enqueue();
    let queued = frame.call(()).enqueue();
    set.cast(2).unwrap();
    let in_task = async move { (plus.call(40).await, frame.call(()).await) };
    assert_eq!(noex::spawn(in_task).await.unwrap(), (Ok(42), Ok(Frame(2))));
    assert_eq!((direct.await, queued.await), (Ok(2), Ok(Frame(1))));
}
