//! Checks with a counting allocator that calls and casts allocate nothing once their queues have
//! grown.

#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

use std::pin::Pin;
use std::task::{self, Poll};
use std::time::Duration;

use allocation_counter::measure;
use futures_core::Stream;
use noex_core::mailbox::Info;
use noex_core::{ExitReason, LocalNode, ReplyTo};
use noex_gen_server::task::Task;
use noex_gen_server::{Context, Flow, GenServer, HasEvents, OwnEvents, ServerRef};
use tokio::runtime::{Builder, Runtime};

const MESSAGES: u64 = 10_000;

/// The number of casts that are sent before the server runs.
const BURST: u64 = 100;

/// The number of allocations that are allowed. Background work on the thread, such as the regular
/// check for calls that have timed out, allocates from time to time, but far less than once per
/// message.
const OTHERS: u64 = MESSAGES / 100;

struct Counter(u64);

impl GenServer for Counter {
    type Args = ();
    type Call = ReplyTo<u64>;
    type Cast = u64;

    async fn init((): (), _: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn handle_call(&mut self, reply: ReplyTo<u64>, _: &mut Context<Self>) -> Flow {
        reply.send(self.0);
        Flow::Continue
    }

    async fn handle_cast(&mut self, add: u64, _: &mut Context<Self>) -> Flow {
        self.0 += add;
        Flow::Continue
    }
}

/// Starts a server in a runtime that uses only this thread, because only its allocations are
/// counted.
fn setting() -> (Runtime, ServerRef<Counter>) {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let counter = runtime.block_on(async {
        let node = LocalNode::start("a@127.0.0.1:4369".parse().unwrap());
        Counter::start(()).on(&node).await.unwrap()
    });
    (runtime, counter)
}

async fn calls(counter: &ServerRef<Counter>) {
    for _ in 0..MESSAGES {
        counter.call(|reply| reply).await.unwrap();
    }
}

async fn casts(counter: &ServerRef<Counter>) {
    for _ in 0..MESSAGES / BURST {
        for _ in 0..BURST {
            counter.cast(1).unwrap();
        }
        counter.call(|reply| reply).await.unwrap();
    }
}

#[test]
fn a_call_allocates_nothing() {
    let (runtime, counter) = setting();
    runtime.block_on(calls(&counter));
    let counted = measure(|| runtime.block_on(calls(&counter)));
    assert!(counted.count_total <= OTHERS, "{}", counted.count_total);
}

#[test]
fn a_cast_allocates_nothing_once_the_queue_has_grown() {
    let (runtime, counter) = setting();
    runtime.block_on(casts(&counter));
    let counted = measure(|| runtime.block_on(casts(&counter)));
    assert!(counted.count_total <= OTHERS, "{}", counted.count_total);
}

/// tokio aligns its tasks to 128 bytes, so making a server 8 bytes larger can cost 190 bytes.
#[test]
fn a_server_needs_three_allocations_with_464_bytes() {
    let (runtime, counter) = setting();
    let start = || measure(|| drop(runtime.block_on(Counter::start(()))));
    // Some of the starts also grow the table of processes.
    let starts = (0..16).map(|_| start());
    let least = starts.map(|it| (it.count_total, it.bytes_total)).min();
    let (count, bytes) = least.unwrap();
    assert!(count == 3 && bytes <= 464, "{count} with {bytes} bytes");
    drop(counter);
}

/// These are for the process, its future, tokio's task and the channel for the value.
#[test]
fn a_task_needs_four_allocations() {
    let (runtime, _counter) = setting();
    let run = || runtime.block_on(async { Task::spawn(async { 1 }).await.unwrap() });
    let counts = (0..16).map(|_| measure(|| assert_eq!(run(), 1)).count_total);
    assert_eq!(counts.min(), Some(4));
}

/// Has as many events as its last call has asked for, and then replies.
struct Countdown(u64, Option<ReplyTo<()>>);

impl GenServer for Countdown {
    type Args = ();
    type Call = ReplyTo<()>;
    type Cast = ();

    const OWN_EVENTS: Option<OwnEvents<Self>> = Some(OwnEvents::of::<u64>());

    async fn init((): (), _: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(0, None))
    }

    async fn handle_call(&mut self, reply: ReplyTo<()>, _: &mut Context<Self>) -> Flow {
        *self = Self(MESSAGES, Some(reply));
        Flow::Continue
    }
}

impl HasEvents<u64> for Countdown {
    async fn next_event(&mut self) -> u64 {
        if self.0 == 0 {
            std::future::pending::<()>().await;
        }
        self.0 - 1
    }

    async fn handle_event(&mut self, left: u64, _: &mut Context<Self>) -> Flow {
        self.0 = left;
        if let Some(reply) = self.1.take_if(|_| left == 0) {
            reply.send(());
        }
        Flow::Continue
    }
}

#[test]
fn an_event_allocates_nothing() {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let countdown = runtime.block_on(async {
        let node = LocalNode::start("a@127.0.0.1:4369".parse().unwrap());
        Countdown::start(()).on(&node).await.unwrap()
    });
    let run = || runtime.block_on(countdown.call(|reply| reply)).unwrap();
    run();
    let counted = measure(run);
    assert!(counted.count_total <= OTHERS, "{}", counted.count_total);
}

/// Sends itself one message after the other, and replies after the last one.
struct Repeater {
    send: fn(&Context<Self>),
    left: u64,
    reply: Option<ReplyTo<()>>,
}

impl Repeater {
    fn count(&mut self) -> Flow {
        self.left -= 1;
        if let Some(reply) = self.reply.take_if(|_| self.left == 0) {
            reply.send(());
        }
        Flow::Continue
    }
}

impl GenServer for Repeater {
    type Args = fn(&Context<Self>);
    type Call = ReplyTo<()>;
    type Cast = u64;

    async fn init(send: Self::Args, _: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self {
            send,
            left: MESSAGES,
            reply: None,
        })
    }

    async fn handle_call(&mut self, reply: ReplyTo<()>, cx: &mut Context<Self>) -> Flow {
        self.reply = Some(reply);
        (self.send)(cx);
        Flow::Continue
    }

    async fn handle_cast(&mut self, _: u64, cx: &mut Context<Self>) -> Flow {
        if self.left > 1 {
            (self.send)(cx);
        }
        self.count()
    }

    async fn handle_info(&mut self, _: Info, _: &mut Context<Self>) -> Flow {
        self.count()
    }
}

/// Returns the number of allocations for each message of a [`Repeater`].
fn allocations_of(send: fn(&Context<Repeater>)) -> u64 {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let repeater = runtime.block_on(async {
        let node = LocalNode::start("a@127.0.0.1:4369".parse().unwrap());
        Repeater::start(send).on(&node).await.unwrap()
    });
    let call = async { repeater.call(|reply| reply).timeout(Duration::MAX).await };
    measure(|| runtime.block_on(call).unwrap()).count_total / MESSAGES
}

/// A stream with this many items.
struct Numbers(u64);

impl Stream for Numbers {
    type Item = u64;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<Option<u64>> {
        let next = self.0.checked_sub(1);
        self.0 = next.unwrap_or(0);
        Poll::Ready(next)
    }
}

#[test]
fn an_item_of_a_stream_passes_through_an_empty_mailbox_once() {
    assert_eq!(allocations_of(|cx| _ = cx.attach(Numbers(MESSAGES))), 4);
}

#[test]
fn a_timer_without_a_delay_needs_two_allocations() {
    assert_eq!(allocations_of(|cx| _ = cx.cast_after(Duration::ZERO, 1)), 2);
}

#[test]
fn the_result_of_a_task_needs_no_link() {
    let count = allocations_of(|cx| _ = cx.cast_when(async { 1 }));
    assert!(count <= 8, "{count}");
}
