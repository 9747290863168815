//! Queued calls whose sender stops before the server has reached them.

use std::time::Duration;

use noex::gen_server::QueuedCall;
use noex::prelude::*;
use noex::process::LocalNode;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_testkit::quick_or_thorough;
use serde::{Deserialize, Serialize};
use test_servers::log::Log;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// Remembers the order of its messages. Runs as an entity, and as a distributed child.
#[derive(Default, Serialize, Deserialize)]
struct Journal {
    numbers: Vec<u32>,
    #[serde(skip)]
    kept: Vec<ReplyTo<()>>,
}

#[noex::server(entity, movable)]
impl Journal {
    fn init(_key: u8) -> Self {
        Self::default()
    }

    #[cast]
    fn note(&mut self, number: u32) {
        self.numbers.push(number);
    }

    #[call]
    async fn write(&mut self, number: u32) {
        self.numbers.push(number);
        sleep(10 * MILLISECOND).await;
    }

    #[call]
    fn keep(&mut self, reply: ReplyTo<()>) {
        self.kept.push(reply);
    }

    #[cast]
    async fn pause(&self, time: Duration) {
        sleep(time).await;
    }

    #[call]
    fn take(&mut self) -> Vec<u32> {
        self.kept.clear();
        std::mem::take(&mut self.numbers)
    }
}

/// How a sender makes its calls, and where it keeps them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Way {
    InTask,
    InState,
    InCancelledTask,
    /// The journal handles the calls at once, but does not reply.
    Unanswered,
}

#[derive(Default, Serialize, Deserialize)]
struct Sender {
    #[serde(skip)]
    calls: Vec<QueuedCall<()>>,
}

#[noex::server(entity, movable, idle_timeout = SECOND)]
impl Sender {
    fn init(_key: u8) -> Self {
        Self::default()
    }

    /// Sends the numbers below 10: the even ones as calls, and the odd ones as casts.
    #[call]
    fn send(&mut self, way: Way, cx: &mut Context<Self>) {
        let journal = Journal::at(Global("journal"));
        for number in (0..10).step_by(2) {
            let call = match way {
                Way::Unanswered => journal.keep().enqueue(),
                Way::InTask | Way::InState | Way::InCancelledTask => {
                    journal.write(number).enqueue()
                }
            };
            journal.note(number + 1).unwrap();
            if way == Way::InState {
                self.calls.push(call);
                continue;
            }
            let task = cx.cast_when(async { SenderCast::Answered { _reply: call.await } });
            if way == Way::InCancelledTask {
                cx.exit(task, ExitReason::Shutdown);
            }
        }
    }

    #[cast]
    fn answered(&self, _reply: Result<(), CallError>) {}

    #[cast]
    fn crash(&self) {
        unreachable!("on purpose");
    }

    #[cast]
    fn cancel_and_stop(&mut self, cx: &mut Context<Self>) -> Flow {
        self.calls.clear();
        let call = Journal::at(Global("journal")).write(100).enqueue();
        cx.exit(cx.spawn(call), ExitReason::Shutdown);
        Flow::Stop(ExitReason::Normal)
    }
}

/// Keeps the calls that a test has sent in its state.
async fn keeper(calls: Vec<QueuedCall<()>>) -> ServerRef<Agent<Vec<QueuedCall<()>>>> {
    Agent::start(|| calls).await.unwrap()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Graceful,
    Idle,
    Node,
    Crash,
    Kill,
    AfterCancelling,
}

/// Lets a sender on `a` send to a journal on `home`, which is `busy` for this long. Returns what the
/// journal has handled after the sender has stopped.
async fn send_and_stop(home: &str, busy: Duration, way: Way, stop: Stop) -> Vec<u32> {
    let net = cluster(2).await;
    let start = Journal::start(0).name(Global("journal"));
    let journal = net.run_on(home, start).await.unwrap();
    net.run_on("a", Sender::host(())).await.unwrap();
    net.settle().await;

    let send = async {
        journal.pause(busy).unwrap();
        if stop == Stop::Idle {
            return Sender::of(0).send(way).await.unwrap();
        }
        let sender = Sender::start(0).await.unwrap();
        sender.send(way).await.unwrap();
        sleep(100 * MILLISECOND).await;
        match stop {
            Stop::Graceful => sender.stop().await.unwrap(),
            Stop::Crash => sender.crash().unwrap(),
            Stop::Kill => {
                let node = LocalNode::current().unwrap();
                node.exit(node.pid(), sender.pid(), ExitReason::Killed)
                    .unwrap();
            }
            Stop::AfterCancelling => sender.cancel_and_stop().unwrap(),
            Stop::Idle | Stop::Node => {}
        }
    };
    net.run_on("a", send).await;
    if stop == Stop::Node {
        net.stop("a").await;
    }
    sleep(busy + 2 * SECOND).await;
    let numbers = net.run_on(home, journal.take()).await.unwrap();
    sleep(SECOND).await;
    if stop != Stop::Node {
        // This writes the repeats of warnings.
        net.stop("a").await;
    }
    numbers
}

/// The node of the journal, and how the sender stops.
const CASES: [(&str, Stop); 5] = [
    ("a", Stop::Graceful),
    ("b", Stop::Graceful),
    ("a", Stop::Idle),
    ("b", Stop::Idle),
    ("b", Stop::Node),
];

fn warnings(log: &Log) -> Vec<String> {
    log.lines("event=casts_unhandled")
}

#[tokio::test(start_paused = true)]
async fn contract_c101_queued_calls_run_after_their_sender_has_stopped() {
    let (log, _guard) = Log::start();
    for way in [Way::InTask, Way::InState] {
        for (home, stop) in CASES {
            let numbers = send_and_stop(home, 3 * SECOND, way, stop).await;
            assert_eq!(numbers, Vec::from_iter(0..10), "{way:?} {home} {stop:?}");
        }
    }
    assert_eq!(warnings(&log), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_queued_calls_run_like_casts_after_their_sender_has_failed() {
    for way in [Way::InTask, Way::InState] {
        for stop in [Stop::Crash, Stop::Kill] {
            let numbers = send_and_stop("b", 3 * SECOND, way, stop).await;
            assert_eq!(numbers, Vec::from_iter(0..10), "{way:?} {stop:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_queued_call_that_is_dropped_on_purpose_is_cancelled() {
    let (log, _guard) = Log::start();
    for (home, stop) in CASES {
        let numbers = send_and_stop(home, 3 * SECOND, Way::InCancelledTask, stop).await;
        assert_eq!(numbers, [1, 3, 5, 7, 9], "{home} {stop:?}");
    }
    let numbers = send_and_stop("a", 3 * SECOND, Way::InState, Stop::AfterCancelling).await;
    assert_eq!(numbers, [1, 3, 5, 7, 9]);
    assert_eq!(warnings(&log), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_call_whose_reply_handle_is_dropped_after_its_sender_has_stopped_causes_no_warning() {
    let (log, _guard) = Log::start();
    for (home, stop) in [("a", Stop::Graceful), ("b", Stop::Idle)] {
        send_and_stop(home, Duration::ZERO, Way::Unanswered, stop).await;
    }
    assert_eq!(warnings(&log), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_outlives_its_sender_is_logged_if_it_times_out_or_is_refused() {
    let (log, _guard) = Log::start();
    let numbers = send_and_stop("b", 6 * SECOND, Way::InTask, Stop::Graceful).await;
    assert_eq!(numbers, [1, 3, 5, 7, 9]);
    assert!(warnings(&log)[0].contains("queued call failed"));

    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let refused = || Journal::at("none").write(0).enqueue();
    assert_eq!(refused().await, Err(CallError::NoProcess));
    assert_eq!(warnings(&log), [""; 0]);
    keeper(vec![refused()]).await.stop().await.unwrap();
    assert_eq!(warnings(&log).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_an_unanswered_call_delays_the_stop_of_its_node_by_five_seconds_at_most() {
    for (home, limit) in [("a", SECOND), ("b", 6 * SECOND)] {
        let (log, _guard) = Log::start();
        let net = cluster(2).await;
        let journal = net.run_on(home, Journal::start(0)).await.unwrap();
        let call = journal.keep().timeout(Duration::MAX);
        net.run_on("a", async { keeper(vec![call.enqueue()]).await })
            .await;

        let began = Instant::now();
        net.stop("a").await;
        assert!(began.elapsed() < limit, "{home}: {:?}", began.elapsed());
        if home == "b" {
            assert!(warnings(&log)[0].contains("node stops before its queued calls are answered"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_stopping_node_waits_for_a_hundred_queued_calls_that_make_progress() {
    let net = cluster(2).await;
    let journal = net.run_on("b", Journal::start(0)).await.unwrap();
    let send = async {
        let mut calls = Vec::new();
        for number in 0..100 {
            journal.pause(70 * MILLISECOND).unwrap();
            calls.push(journal.write(number).timeout(60 * SECOND).enqueue());
        }
        keeper(calls).await;
    };
    net.run_on("a", send).await;
    net.stop("a").await;
    let numbers = net.run_on("b", journal.take()).await.unwrap();
    assert_eq!(numbers, Vec::from_iter(0..100));
}

#[tokio::test(start_paused = true)]
async fn contract_c101_queued_calls_get_the_extra_time_and_fail_a_stop_that_cuts_them_off() {
    // The calls finish, are cut off by the deadline, and have stalled.
    for (pause, extra, handled, kills) in [(8, 120, true, 0), (4, 0, false, 1), (8, 0, false, 0)] {
        let net = cluster(2).await;
        let journal = net.run_on("b", Journal::start(0)).await.unwrap();
        let send = async {
            let mut calls = Vec::new();
            for number in 0..10 {
                journal.pause(pause * SECOND).unwrap();
                calls.push(journal.write(number).timeout(Duration::MAX).enqueue());
            }
            keeper(calls).await;
        };
        net.run_on("a", send).await;
        let local = net.node("a").local().clone();
        local.plan_stop(noex_core::stop_budget::StopBudget::DIRECT.with_extra_time(extra * SECOND));
        net.stop("a").await;

        assert_eq!(local.overdue_kills(), kills, "{pause} {extra}");
        let take = journal.take().timeout(Duration::MAX);
        let numbers = net.run_on("b", take).await.unwrap();
        assert_eq!(numbers.len() == 10, handled, "{pause} {extra}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_calls_of_a_lost_node_are_skipped() {
    let net = cluster(2).await;
    let journal = net.run_on("b", Journal::start(0)).await.unwrap();
    let send = async {
        journal.pause(3 * SECOND).unwrap();
        let sender = keeper(vec![journal.write(0).enqueue()]).await;
        sender.stop().await.unwrap();
        journal.note(1).unwrap();
        sleep(SECOND).await;
    };
    net.run_on("a", send).await;
    net.kill("a");
    assert_eq!(net.run_on("b", journal.take()).await.unwrap(), [1]);
}

/// A durable sender, whose calls wait for its commit.
#[derive(Serialize, Deserialize)]
struct Clerk(u32);

#[noex::server(entity, durable, protocol = "stopped_senders.clerk")]
impl Clerk {
    fn init(_key: u8) -> Self {
        Self(0)
    }

    #[cast]
    fn send_and_stop(&mut self, cx: &mut Context<Self>) -> Flow {
        self.0 += 1;
        let call = Journal::at("journal").write(self.0).enqueue();
        cx.spawn(call);
        Flow::Stop(ExitReason::Normal)
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_waits_for_a_commit_outlives_its_sender() {
    let (log, _guard) = Log::start();
    let net = noex::testing::node().await;
    net.set_store_write_time(100 * MILLISECOND);
    Clerk::host(()).await.unwrap();
    let journal = Journal::start(0).name("journal").await.unwrap();
    Clerk::of(0).send_and_stop().unwrap();
    sleep(3 * SECOND).await;
    assert_eq!(journal.take().await.unwrap(), [1]);
    assert_eq!(warnings(&log), [""; 0]);
}

async fn host_journals(net: &TestCluster, node: &str) {
    let child = |key: u8| {
        let start = move || Journal::start(key).name(Global(format!("journal-{key}")));
        ChildSpec::new(key.to_string(), start)
    };
    let children = DistributedSupervisor::builder("journals").children((0..4).map(child));
    net.run_on(node, children.start()).await.unwrap();
    net.run_on(node, Journal::host(())).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c98_no_queued_call_is_skipped_while_its_sender_and_its_server_move_or_stop() {
    for seed in quick_or_thorough(0..4, 0..60) {
        let (log, _guard) = Log::start();
        let net = cluster_with_seed(3, seed).await;
        net.set_delay(MILLISECOND..=20 * MILLISECOND);
        // With an even seed, some journals leave the node of the sender.
        let leaving = if seed % 2 == 0 { "a" } else { "b" };
        host_journals(&net, leaving).await;
        host_journals(&net, "c").await;
        net.settle().await;

        // The node stops with backlogs, and the last messages are sent while it does.
        let send = async {
            let mut calls = Vec::new();
            for number in (0..60).step_by(2) {
                for key in 0..4 {
                    let entity = Journal::of(key);
                    let child = Journal::at(Global(format!("journal-{key}")));
                    calls.push(entity.write(number).enqueue());
                    calls.push(child.write(number).enqueue());
                    entity.note(number + 1).unwrap();
                    child.note(number + 1).unwrap();
                }
                sleep(MILLISECOND * (seed % 3) as u32).await;
            }
            keeper(calls).await;
        };
        let stop_other = async {
            sleep(MILLISECOND * (seed * 7 % 100) as u32).await;
            net.stop("b").await;
        };
        let send_and_stop = async {
            net.run_on("a", send).await;
            net.stop("a").await;
        };
        tokio::join!(send_and_stop, stop_other);

        let check = async {
            for key in 0..4 {
                let all = Ok(Vec::from_iter(0..60));
                let child = Journal::at(Global(format!("journal-{key}")));
                assert_eq!(Journal::of(key).take().await, all, "seed {seed}");
                assert_eq!(child.take().await, all, "seed {seed}");
            }
        };
        net.run_on("c", check).await;
        assert_eq!(warnings(&log), [""; 0], "seed {seed}");
    }
}
