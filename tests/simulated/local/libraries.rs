//! Private nodes that are used from the wrong runtime, or outside of `within`.

use std::time::Duration;

use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::eventually;
use test_servers::log::Log;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep, timeout};

use crate::recipients::{Sink, SinkRef};

struct Page;

#[noex::server(entity)]
impl Page {
    fn init(_number: u8) -> Self {
        Self
    }

    #[call]
    fn visit(&self) {}
}

struct Bin(Vec<u8>);

#[noex::server(local, implements(Sink<u8>))]
impl Bin {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn put(&mut self, item: u8) {
        self.0.push(item);
    }

    #[call]
    fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.0)
    }
}

fn single_threaded(is_paused: bool) -> Runtime {
    let mut builder = Builder::new_current_thread();
    builder
        .enable_all()
        .start_paused(is_paused)
        .build()
        .unwrap()
}

async fn open() -> (Node, ServerRef<Bin>) {
    let node = Node::start_private().await;
    node.local().keep_events();
    node.within(Page::host(())).await.unwrap();
    node.within(Page::of(1).visit()).await.unwrap();
    let bin = node.within(Bin::start(()).name("bin")).await.unwrap();
    (node, bin)
}

/// Checks that each kind of call with this `limit` fails, and that a warning names the cause.
async fn all_calls_fail(node: &Node, bin: &ServerRef<Bin>, limit: Duration) {
    let calls = Box::pin(async {
        tokio::join!(
            async { bin.take().timeout(limit).await.unwrap_err() },
            async { Page::of(1).visit().timeout(limit).await.unwrap_err() },
            async { Page::of(2).visit().timeout(limit).await.unwrap_err() },
            async {
                Page::of(3)
                    .visit()
                    .timeout(limit)
                    .if_exists()
                    .await
                    .unwrap_err()
            },
        )
    });
    timeout(Duration::from_secs(20), node.within(calls))
        .await
        .unwrap();
    eventually("it warns", async || {
        let events = node.local().events();
        events
            .iter()
            .any(|event| event.kind == EventKind::RuntimeStopped)
    })
    .await;
}

#[test]
fn contract_c88_calls_fail_after_the_runtime_of_their_node_is_dropped() {
    for home in [
        single_threaded(false),
        single_threaded(true),
        Runtime::new().unwrap(),
    ] {
        let (node, bin) = home.block_on(open());
        drop(home);
        for limit in [Duration::from_millis(100), Duration::MAX] {
            single_threaded(false).block_on(all_calls_fail(&node, &bin, limit));
        }
    }
}

#[test]
fn contract_c88_calls_time_out_while_the_runtime_of_their_node_is_idle() {
    // The sweep still ticks at first, and later sleeps. A long time-out only begins in a pass.
    for (quiet, limit) in [(0, 50), (200, 1_001)] {
        let home = single_threaded(false);
        let (node, bin) = home.block_on(open());
        home.block_on(async { sleep(Duration::from_millis(quiet)).await });

        let limit = Duration::from_millis(limit);
        let began = Instant::now();
        single_threaded(false).block_on(all_calls_fail(&node, &bin, limit));
        assert!(began.elapsed() >= limit);

        let _entered = node.enter();
        let short = Duration::from_millis(10);
        let late = noex::blocking::call_within(short, Page::of(1), PageCall::Visit);
        assert_eq!(late, Err(CallError::Timeout));
        assert_eq!(home.block_on(bin.take()), Ok(Vec::new()));
    }
}

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "it stalls in real time")]
async fn a_stall_does_not_end_a_call_while_the_clock_is_paused() {
    let (_node, bin) = open().await;
    let call = bin.take().timeout(Duration::from_millis(1));
    let stall = async { std::thread::sleep(Duration::from_millis(200)) };
    assert_eq!(tokio::join!(biased; call, stall).0, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "it makes this mistake")]
async fn a_task_that_has_left_its_private_node_is_told_so() {
    let (log, _guard) = Log::start();
    let _program = Node::start_local().await;
    let (node, _bin) = open().await;
    let visit = || async { Page::of(1).visit().await };
    let inside = node.within(async { noex::spawn(visit()).await.unwrap() });
    assert_eq!(inside.await, Ok(()));
    assert_eq!(log.lines("event=wrong_node").len(), 0);

    for _ in 0..2 {
        let outside = node.within(async { tokio::spawn(visit()).await.unwrap() });
        let error = outside.await.unwrap_err();
        assert!(error.to_string().contains("private node"), "{error}");
    }
    assert_eq!(log.lines("event=wrong_node").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_reference_that_has_left_its_private_node_warns() {
    let (log, _guard) = Log::start();
    let _program = Node::start_local().await;
    Bin::start(()).name("bin").await.unwrap();
    let (node, bin) = open().await;
    let sink = node.within(async { SinkRef::<u8>::at("bin") }).await;
    node.within(async { sink.put(1).unwrap() }).await;
    SinkRef::<u8>::at("bin").put(2).unwrap();
    assert_eq!(bin.take().await, Ok(vec![1]));
    assert_eq!(log.lines("event=wrong_node").len(), 0);

    for item in 0..100 {
        sink.put(item).unwrap();
    }
    assert_eq!(log.lines("event=wrong_node").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_private_node_adds_nothing_to_the_log_of_its_program() {
    let (log, _guard) = Log::start();
    let private = Node::start_private().await;
    tokio::time::advance(Duration::from_mins(1)).await;
    private.stop().await;
    assert_eq!(log.lines("noex"), [""; 0]);

    Node::start_local().await.stop().await;
    assert_eq!(log.lines("node stopped").len(), 1);
}
