//! Calls to a supervised child that can't start until their caller has returned or stopped.

use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::cluster;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

type Replies = Arc<Mutex<Vec<Result<(), CallError>>>>;

/// Calls `other` when it is told to, and in the callbacks that it is set up for.
#[derive(Clone)]
struct Peer {
    other: (&'static str, NodeId),
    calls_in_init: bool,
    calls_after_init: bool,
    calls_in_terminate: bool,
    replies: Replies,
}

#[noex::server]
impl Peer {
    async fn init(this: Self) -> Self {
        if this.calls_in_init {
            this.call_other().await;
        }
        this
    }

    #[continue_]
    async fn set_up(&mut self) {
        if self.calls_after_init {
            self.call_other().await;
        }
    }

    #[cast]
    async fn count_siblings(&mut self) {
        let counts = Supervisor::at("root").count_children().await;
        self.replies.lock().push(counts.map(drop));
    }

    #[call]
    fn ping(&self) {}

    #[cast]
    async fn relay(&mut self) {
        self.call_other().await;
    }

    #[cast]
    async fn crash_after(&mut self, time: Duration) -> anyhow::Result<()> {
        sleep(time).await;
        anyhow::bail!("a bad message")
    }

    #[terminate]
    async fn finish(&mut self) {
        if self.calls_in_terminate {
            self.call_other().await;
        }
    }

    async fn call_other(&self) {
        let reply = Self::at((self.other.0, &self.other.1)).ping().await;
        self.replies.lock().push(reply);
    }
}

fn peer_of(other: &'static str, node: &Node) -> Peer {
    Peer {
        other: (other, node.id().clone()),
        calls_in_init: false,
        calls_after_init: false,
        calls_in_terminate: false,
        replies: Replies::default(),
    }
}

fn spec(name: &'static str, peer: &Peer) -> ChildSpec {
    let peer = peer.clone();
    ChildSpec::new(name, move || Peer::start(peer.clone()).name(name))
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_restart_that_calls_a_busy_dispatcher_gets_its_reply() {
    for (host, limit, in_init) in [
        ("a", SECOND, true),
        ("a", SECOND, false),
        ("b", 2 * SECOND, true),
    ] {
        let net = cluster(2).await;
        let dispatcher = peer_of("worker", &net.node("a"));
        let mut worker = peer_of("dispatcher", &net.node(host));
        worker.calls_in_init = in_init;
        worker.calls_after_init = !in_init;
        let start = Peer::start(dispatcher.clone()).name("dispatcher");
        let relay = net.run_on(host, start).await.unwrap();
        let builder = Supervisor::builder().child(spec("worker", &worker));
        net.run_on("a", builder.start()).await.unwrap();
        net.run_on("a", Peer::at("worker").ping()).await.unwrap();

        let crash = async { Peer::at("worker").crash_after(SECOND / 10) };
        net.run_on("a", crash).await.unwrap();
        for _ in 0..100 {
            net.run_on(host, async { relay.relay() }).await.unwrap();
        }
        sleep(limit).await;
        assert_eq!(*worker.replies.lock(), [Ok(()), Ok(())], "{host}");
        assert_eq!(dispatcher.replies.lock()[0], Err(CallError::NoProcess));
        assert_eq!(net.run_on("a", Peer::at("worker").ping()).await, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_sibling_that_calls_the_failed_child_does_not_hold_up_the_restart() {
    for in_terminate in [false, true] {
        let node = Node::start_local().await;
        let mut second = peer_of("first", &node);
        second.calls_in_terminate = in_terminate;
        let builder = Supervisor::builder().strategy(Strategy::OneForAll);
        let children = [spec("first", &peer_of("", &node)), spec("second", &second)];
        builder.children(children).start().await.unwrap();

        let began = Instant::now();
        let old = node.local().whereis("second").unwrap();
        Peer::at("first").crash_after(SECOND / 10).unwrap();
        if !in_terminate {
            Peer::at("second").relay().unwrap();
        }
        assert_eq!(node.local().ended(old).await, ExitReason::Shutdown);
        assert_eq!(Peer::at("second").ping().await, Ok(()));
        assert_eq!(*second.replies.lock(), [Err(CallError::NoProcess)]);
        assert!(began.elapsed() < SECOND / 2, "{:?}", began.elapsed());
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_two_children_that_call_each_other_in_init_and_terminate_restart_and_stop() {
    for strategy in [Strategy::OneForOne, Strategy::OneForAll] {
        let node = Node::start_local().await;
        let [first, second] = ["second", "first"].map(|other| Peer {
            calls_in_init: true,
            calls_in_terminate: true,
            ..peer_of(other, &node)
        });
        let children = [spec("first", &first), spec("second", &second)];
        let builder = Supervisor::builder().strategy(strategy).children(children);
        let supervisor = builder.start().await.unwrap();

        let began = Instant::now();
        for name in ["first", "second"] {
            let pid = node.local().whereis(name).unwrap();
            node.local().exit(pid, pid, ExitReason::Killed).unwrap();
        }
        sleep(SECOND).await;
        assert_eq!(supervisor.count_children().await.unwrap().active, 2);
        supervisor.stop().await.unwrap();
        assert!(began.elapsed() < 3 * SECOND / 2, "{:?}", began.elapsed());
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_dynamic_children_that_call_each_other_in_terminate_stop_quickly() {
    let node = Node::start_local().await;
    let supervisor = DynamicSupervisor::builder().start().await.unwrap();
    for (name, other) in [("first", "second"), ("second", "first")] {
        let mut peer = peer_of(other, &node);
        peer.calls_in_terminate = true;
        supervisor.start_child(spec(name, &peer)).await.unwrap();
    }

    let began = Instant::now();
    supervisor.stop().await.unwrap();
    assert!(began.elapsed() < SECOND, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_child_that_calls_its_stopping_supervisor_is_not_killed() {
    let node = Node::start_local().await;
    let child = peer_of("", &node);
    let builder = Supervisor::builder().child(spec("child", &child));
    let supervisor = builder.start().name("root").await.unwrap();

    let began = Instant::now();
    for _ in 0..10 {
        Peer::at("child").count_siblings().unwrap();
    }
    supervisor.stop().await.unwrap();
    assert_eq!(child.replies.lock().len(), 10);
    assert!(began.elapsed() < SECOND, "{:?}", began.elapsed());
}
