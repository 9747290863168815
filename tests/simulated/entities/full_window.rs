//! The warning about a flow control window that is full by bytes.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::{events, secs};
use tokio::time::sleep;

/// The size of a message.
const SIZE: usize = 1 << 20;

struct Sink;

#[noex::server]
impl Sink {
    const fn init() -> Self {
        Self
    }

    #[cast]
    async fn rest(&mut self, seconds: u64) {
        sleep(secs(seconds)).await;
    }

    #[cast]
    fn take(&mut self, bytes: noex::Bytes) {
        drop(bytes);
    }
}

/// Starts a sink on "b" that takes no message for this time.
async fn resting_sink(seconds: u64) -> (TestCluster, Pid) {
    let net = cluster(2).await;
    net.node("a").local().keep_events();
    let sink = net.run_on("b", Sink::start(())).await.unwrap();
    net.run_on("b", async { sink.rest(seconds) }).await.unwrap();
    (net, sink.pid())
}

fn bytes() -> noex::Bytes {
    vec![0; SIZE].into()
}

fn warning(net: &TestCluster) -> String {
    let mut events = net.node("a").local().events().into_iter();
    let found = events.find(|it| it.kind == EventKind::WindowFull);
    found.expect("the window is reported").text
}

/// Casts to the sink from "a" until a cast is refused.
async fn fill(net: &TestCluster, sink: Pid) {
    let fill = async {
        while Sink::cast(sink, SinkCast::Take { bytes: bytes() }).is_ok() {
            tokio::task::yield_now().await;
        }
    };
    net.run_on("a", fill).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c74_a_full_window_is_logged_with_its_peer_and_its_cause() {
    let (net, sink) = resting_sink(100).await;
    let send = async {
        loop {
            let cast = Sink::cast_wait(sink, SinkCast::Take { bytes: bytes() });
            if cast.timeout(secs(70)).await.is_err() {
                return;
            }
        }
    };
    net.run_on("a", send).await;
    let text = warning(&net);
    let pid = format!("pid={sink}");
    for part in ["node=b@", "the receiver is slower", &pid, "waiting=1"] {
        assert!(text.contains(part), "{part} in {text}");
    }
    // It is repeated after a minute, and ends with its cause.
    sleep(secs(200)).await;
    assert_eq!(events(&net, "a", EventKind::WindowFull), 2);
}

#[tokio::test(start_paused = true)]
async fn casts_that_are_refused_because_their_node_is_frozen_are_logged() {
    let (net, sink) = resting_sink(0).await;
    net.freeze("b", secs(3));
    fill(&net, sink).await;
    sleep(secs(2)).await;
    let text = warning(&net);
    for part in ["node=b@", "that node is frozen", "refused=1"] {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_wait_for_credit_is_not_logged() {
    let (net, sink) = resting_sink(0).await;
    let send = async {
        for _ in 0..80 {
            let cast = Sink::cast_wait(sink, SinkCast::Take { bytes: bytes() });
            cast.await.unwrap();
        }
    };
    net.run_on("a", send).await;
    sleep(secs(5)).await;
    assert_eq!(events(&net, "a", EventKind::WindowFull), 0);
}
