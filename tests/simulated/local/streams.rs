//! `cx.attach`.

use std::future::pending;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use noex::prelude::*;
use noex::process::Overflow;
use noex::testing;
use noex_testkit::eventually;
use test_servers::log::Log;
use tokio::time::{Instant, sleep};

type Numbers = BoxStream<'static, u64>;

/// The number of items that were taken from a stream.
type Taken = Arc<AtomicU64>;

fn numbers(from: u64, taken: &Taken) -> Numbers {
    let taken = Arc::clone(taken);
    stream::iter(from..)
        .inspect(move |_| _ = taken.fetch_add(1, SeqCst))
        .boxed()
}

/// An item whose handler never returns.
const HANG: u64 = 1_000_000;

struct Reader {
    task: Pid,
    seen: Vec<u64>,
    end: Option<(ExitReason, Vec<u64>)>,
}

#[noex::server]
impl Reader {
    async fn init(numbers: Numbers, cx: &mut Context<Self>) -> Self {
        let task = cx.attach(numbers);
        // A stream must not end before its monitor is set, however late that is.
        sleep(Duration::from_secs(1)).await;
        cx.monitor(task);
        Self {
            task,
            seen: Vec::new(),
            end: None,
        }
    }

    #[info]
    async fn number(&mut self, number: u64) {
        if number == HANG {
            pending::<()>().await;
        }
        sleep(Duration::from_millis(10)).await;
        self.seen.push(number);
    }

    #[info]
    fn down(&mut self, down: Down) {
        self.end = Some((down.reason, self.seen.clone()));
    }

    #[cast]
    fn poke(&self) {}

    #[call]
    fn cancel(&self, cx: &mut Context<Self>) {
        cx.exit(self.task, ExitReason::Shutdown);
    }

    #[call]
    fn attach_letters(&self, cx: &mut Context<Self>) -> Pid {
        cx.attach(stream::iter('a'..='z'))
    }

    #[call]
    fn end(&self) -> Option<(ExitReason, Vec<u64>)> {
        self.end.clone()
    }
}

async fn end_of(reader: &ServerRef<Reader>) -> (ExitReason, Vec<u64>) {
    eventually("the stream ends", async || {
        reader.end().await.unwrap().is_some()
    })
    .await;
    reader.end().await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_stream_follows_its_items() {
    let _node = Node::start_local().await;
    for items in [vec![], vec![1, 2, 3]] {
        let reader = Reader::start(stream::iter(items.clone()).boxed())
            .await
            .unwrap();
        assert_eq!(end_of(&reader).await, (ExitReason::Normal, items));
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_of_a_stream_does_not_end_its_server() {
    let _node = Node::start_local().await;
    let broken = stream::iter(0..).inspect(|number| assert!(*number < 2));
    let reader = Reader::start(broken.boxed()).await.unwrap();
    let (reason, seen) = end_of(&reader).await;
    assert!(matches!(reason, ExitReason::Panic(_)), "{reason}");
    assert_eq!(seen, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn contract_c88_a_stream_waits_for_its_server_and_ends_with_it() {
    let node = Node::start_local().await;
    let taken = Taken::default();
    let reader = Reader::start(numbers(HANG - 2, &taken).take(9).boxed())
        .await
        .unwrap();
    eventually("it hangs", async || reader.end().await.is_err()).await;
    assert_eq!(taken.load(SeqCst), 3);

    let node = node.local();
    node.exit(node.pid(), reader.pid(), ExitReason::Killed)
        .unwrap();
    eventually("the stream is dropped", async || {
        Arc::strong_count(&taken) == 1
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn neither_a_full_mailbox_nor_a_cancellation_loses_an_item() {
    let _node = Node::start_local().await;
    for overflow in [Overflow::default(), Overflow::DropOldest] {
        let taken = Taken::default();
        let start = Reader::start(numbers(0, &taken)).mailbox_capacity(NonZeroUsize::MIN);
        let reader = start.mailbox_overflow(overflow).await.unwrap();
        eventually("items arrive", async || {
            for _ in 0..5 {
                let _may_be_full = reader.poke();
            }
            taken.load(SeqCst) > 20
        })
        .await;

        reader.cancel().await.unwrap();
        let end = end_of(&reader).await;
        assert_eq!(
            end,
            (ExitReason::Shutdown, Vec::from_iter(0..taken.load(SeqCst)))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn items_without_a_handler_are_reported_once() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let reader = Reader::start(stream::empty().boxed()).await.unwrap();
    node.local()
        .ended(reader.attach_letters().await.unwrap())
        .await;
    node.stop().await;
    assert_eq!(log.counts("item=\"char\""), [1]);
}

/// Reads the numbers below 100, from where it has stopped.
#[derive(Serialize, Deserialize)]
struct Consumer(Vec<u64>);

#[noex::server(entity, durable, protocol = "consumer", idle_timeout = Duration::from_secs(20))]
impl Consumer {
    fn init(_key: u8, _taken: Taken) -> Self {
        Self(Vec::new())
    }

    #[continue_]
    fn open(&self, cx: &mut Context<Self>) {
        let rest = numbers(self.0.len() as u64, &Self::shared(cx)).take(100 - self.0.len());
        cx.attach(rest.chain(stream::pending()));
    }

    #[info]
    fn number(&mut self, number: u64) {
        self.0.push(number);
    }

    #[call]
    fn seen(&self) -> Vec<u64> {
        self.0.clone()
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_entity_reads_each_item_once_through_a_crash_or_a_move_and_goes_idle() {
    for is_crash in [true, false] {
        let net = testing::cluster(2).await;
        let taken = Taken::default();
        for name in ["a", "b"] {
            net.open_store(name).await.unwrap();
        }
        net.run_on("a", Consumer::host(Arc::clone(&taken)))
            .await
            .unwrap();
        let consumer = Consumer::of(1);
        let seen = net
            .run_on("b", consumer.seen().until(|seen| seen.len() > 5))
            .await;
        assert!(seen.unwrap().len() < 100);

        if is_crash {
            net.kill("a");
        }
        net.run_on("b", Consumer::host(Arc::clone(&taken)))
            .await
            .unwrap();
        if !is_crash {
            net.stop("a").await;
        }
        net.settle().await;
        let seen = net
            .run_on("b", consumer.seen().until(|seen| seen.len() == 100))
            .await;
        assert_eq!(seen, Ok(Vec::from_iter(0..100)));
        assert!(taken.load(SeqCst) <= 101, "{taken:?}");

        let silent_since = Instant::now();
        let server = net.run_on("b", consumer.locate()).await.unwrap();
        assert_eq!(
            net.node("b").local().ended(Pid::from(server)).await,
            ExitReason::Normal
        );
        assert!(silent_since.elapsed() < Duration::from_secs(25));
    }
}
