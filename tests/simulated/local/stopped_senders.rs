//! Queued calls whose sender stops before the server has reached them.

use std::time::Duration;

use noex::gen_server::QueuedCall;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_testkit::quick_or_thorough;
use serde::{Deserialize, Serialize};
use test_servers::log::{Log, field};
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
    Outliving,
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
                Way::Outliving => journal.write(number).enqueue().outlive_sender(),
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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Graceful,
    Idle,
    Node,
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
        if stop == Stop::Graceful {
            sender.stop().await.unwrap();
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

/// The node of the journal, how long it is busy, and how the sender stops.
const CASES: [(&str, Duration, Stop); 5] = [
    ("a", Duration::from_secs(3), Stop::Graceful),
    ("b", Duration::from_secs(3), Stop::Graceful),
    ("a", Duration::from_secs(3), Stop::Idle),
    ("b", Duration::from_secs(3), Stop::Idle),
    ("b", Duration::from_millis(900), Stop::Node),
];

fn warnings(log: &Log) -> Vec<String> {
    log.lines("event=casts_unhandled")
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_queued_call_can_outlive_its_sender() {
    let (log, _guard) = Log::start();
    for (home, _, stop) in CASES {
        let numbers = send_and_stop(home, 3 * SECOND, Way::Outliving, stop).await;
        assert_eq!(numbers, Vec::from_iter(0..10), "{home} {stop:?}");
    }
    assert_eq!(warnings(&log), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_stop_that_skips_queued_calls_is_logged() {
    for way in [Way::InTask, Way::InState] {
        for (home, busy, stop) in CASES {
            let (log, _guard) = Log::start();
            let numbers = send_and_stop(home, busy, way, stop).await;
            assert_eq!(numbers, [1, 3, 5, 7, 9], "{way:?} {home} {stop:?}");

            let lines = warnings(&log);
            let counts = lines.iter().map(|line| field(line, "count").unwrap());
            assert_eq!(counts.sum::<u64>(), 5, "{way:?} {home} {stop:?}: {lines:?}");
            assert!(lines.len() <= 2, "repeats are merged: {lines:?}");
            assert!(lines[0].contains("Sender") && lines[0].contains("Journal"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn calls_that_were_handled_or_cancelled_on_purpose_cause_no_warning() {
    let (log, _guard) = Log::start();
    for (home, busy, stop) in CASES {
        send_and_stop(home, Duration::ZERO, Way::Unanswered, stop).await;
        send_and_stop(home, busy, Way::InCancelledTask, stop).await;
    }
    assert_eq!(warnings(&log), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_outlives_its_sender_is_logged_if_it_times_out_or_is_refused() {
    let (log, _guard) = Log::start();
    let numbers = send_and_stop("b", 6 * SECOND, Way::Outliving, Stop::Graceful).await;
    assert_eq!(numbers, [1, 3, 5, 7, 9]);
    assert!(warnings(&log)[0].contains("queued call failed"));

    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let refused = || Journal::at("none").write(0).enqueue().outlive_sender();
    assert_eq!(refused().await, Err(CallError::NoProcess));
    assert_eq!(warnings(&log), [""; 0]);
    drop(refused());
    assert_eq!(warnings(&log).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_call_without_a_timeout_does_not_keep_its_node_from_stopping() {
    let (log, _guard) = Log::start();
    let net = cluster(2).await;
    let journal = net.run_on("b", Journal::start(0)).await.unwrap();
    let call = journal.keep().timeout(Duration::MAX);
    net.run_on("a", async { drop(call.enqueue().outlive_sender()) })
        .await;

    let began = Instant::now();
    net.stop("a").await;
    assert!(began.elapsed() < 16 * SECOND);
    assert!(warnings(&log)[0].contains("node stops before its queued calls are answered"));
}

#[tokio::test(start_paused = true)]
async fn the_calls_of_a_lost_node_are_skipped() {
    let net = cluster(2).await;
    let journal = net.run_on("b", Journal::start(0)).await.unwrap();
    let send = async {
        journal.pause(3 * SECOND).unwrap();
        drop(journal.write(0).enqueue().outlive_sender());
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
    fn send_and_stop(&mut self, outlives: bool, cx: &mut Context<Self>) -> Flow {
        self.0 += 1;
        let call = Journal::at("journal").write(self.0).enqueue();
        cx.spawn(if outlives {
            call.outlive_sender()
        } else {
            call
        });
        Flow::Stop(ExitReason::Normal)
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_waits_for_a_commit_outlives_its_sender_or_is_logged() {
    let (log, _guard) = Log::start();
    let net = noex::testing::node().await;
    net.set_store_write_time(100 * MILLISECOND);
    Clerk::host(()).await.unwrap();
    let journal = Journal::start(0).name("journal").await.unwrap();
    for (outlives, expected) in [(true, vec![1]), (false, vec![])] {
        Clerk::of(0).send_and_stop(outlives).unwrap();
        sleep(3 * SECOND).await;
        assert_eq!(journal.take().await.unwrap(), expected);
        assert_eq!(warnings(&log).len(), usize::from(!outlives));
    }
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
            for number in (0..60).step_by(2) {
                for key in 0..4 {
                    let entity = Journal::of(key);
                    let child = Journal::at(Global(format!("journal-{key}")));
                    drop(entity.write(number).enqueue().outlive_sender());
                    drop(child.write(number).enqueue().outlive_sender());
                    entity.note(number + 1).unwrap();
                    child.note(number + 1).unwrap();
                }
                sleep(MILLISECOND * (seed % 3) as u32).await;
            }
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
