//! Checks with a counting allocator that calls and casts allocate nothing once their queues have
//! grown.

#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

use allocation_counter::measure;
use noex_core::{ExitReason, LocalNode, ReplyTo};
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
