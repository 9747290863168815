//! A move waits for late replies and tasks, and an idle stop for the casts that a message has asked for.

use std::future::pending;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::{Instant, sleep};

/// How a call is answered, or how a cast comes about.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Way {
    Task,
    Result,
    Timer,
    OwnCast,
    Never,
}

const WAYS: [Way; 4] = [Way::Task, Way::Result, Way::Timer, Way::OwnCast];

macro_rules! clerk {
    ($name:ident, $cast:ident, $($arguments:tt)*) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name {
            done: u32,
            #[serde(skip)]
            waiting: Vec<ReplyTo<()>>,
        }

        #[noex::server($($arguments)*)]
        impl $name {
            fn init(_key: u64) -> Self {
                Self::default()
            }

            #[call]
            fn ask(&mut self, way: Way, time: Duration, reply: ReplyTo<()>, cx: &mut Context<Self>) {
                if let Way::Task = way {
                    cx.spawn(async move {
                        sleep(time).await;
                        reply.send(());
                    });
                } else {
                    self.waiting.push(reply);
                    self.begin(way, time, cx);
                }
            }

            #[call]
            fn begin(&self, way: Way, time: Duration, cx: &mut Context<Self>) {
                let this = cx.this();
                match way {
                    Way::Result => _ = cx.cast_when(async move {
                        sleep(time).await;
                        $cast::Finish
                    }),
                    Way::Timer => {
                        cx.cast_after(time, $cast::Finish);
                    }
                    Way::OwnCast => _ = cx.spawn(async move {
                        sleep(time).await;
                        this.finish().unwrap();
                    }),
                    Way::Task => _ = cx.spawn(pending::<()>()),
                    Way::Never => {}
                }
            }

            #[cast]
            fn finish(&mut self) {
                self.done += 1;
                for reply in self.waiting.drain(..) {
                    reply.send(());
                }
            }

            #[call]
            async fn nap(&self, time: Duration) {
                sleep(time).await;
            }

            #[call]
            fn done(&self) -> u32 {
                self.done
            }
        }
    };
}

clerk!(
    Movable,
    MovableCast,
    entity,
    movable,
    protocol = "movable clerk"
);
clerk!(
    Stored,
    StoredCast,
    entity,
    durable,
    protocol = "stored clerk"
);
clerk!(Child, ChildCast, movable, protocol = "movable child");
clerk!(Plain, PlainCast, protocol = "plain child");

async fn host(net: &TestCluster, node: &str) {
    net.open_store(node).await.unwrap();
    net.run_on(node, Movable::host(())).await.unwrap();
    net.run_on(node, Stored::host(())).await.unwrap();
    let mut children = DistributedSupervisor::builder("children");
    for number in 0..WAYS.len() {
        children = children
            .child(ChildSpec::new(format!("movable {number}"), || {
                Child::start(0)
            }))
            .child(ChildSpec::new(format!("plain {number}"), || {
                Plain::start(0)
            }));
    }
    net.run_on(node, children.start()).await.unwrap();
}

/// Returns a cluster in which "a" is the only host.
async fn running() -> TestCluster {
    let net = cluster(3).await;
    host(&net, "a").await;
    sleep(secs(5)).await;
    net
}

/// Replaces the host "a" by "b", after the messages of the test have arrived.
async fn deploy(net: &TestCluster) {
    sleep(millis(100)).await;
    tokio::join!(host(net, "b"), async {
        sleep(millis(100)).await;
        net.stop("a").await;
    });
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_move_lets_late_replies_finish() {
    let (log, _guard) = Log::start();
    let net = running().await;
    let time = millis(1_500);
    let ask_all = |number: usize| async move {
        let way = WAYS[number];
        let movable = Movable::of(number as u64);
        let stored = Stored::of(number as u64);
        let child_name = format!("children/movable {number}");
        let child = Child::at(Global(child_name.as_str()));
        let plain_name = format!("children/plain {number}");
        let plain = Plain::at(Global(plain_name.as_str()));
        let answers = tokio::join!(
            movable.ask(way, time),
            stored.ask(way, time),
            child.ask(way, time),
            plain.ask(way, time),
        );
        assert_eq!(answers, (Ok(()), Ok(()), Ok(()), Ok(())), "{way:?}");
    };
    let calls = net.run_on("c", async {
        tokio::join!(ask_all(0), ask_all(1), ask_all(2), ask_all(3))
    });
    tokio::join!(calls, deploy(&net));
    assert_eq!(log.lines("must leave its node"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_join_lets_the_late_replies_to_local_callers_finish() {
    let net = running().await;
    let calls = net.run_on("a", async {
        let calls = (0..20).map(|key| {
            let call = async move {
                let time = millis(1_800);
                let movable = Movable::of(key);
                let stored = Stored::of(key);
                tokio::join!(movable.ask(Way::Result, time), stored.ask(Way::Task, time))
            };
            Task::spawn(call)
        });
        noex::task::await_many(Vec::from_iter(calls)).await
    });
    let join = async {
        sleep(millis(100)).await;
        host(&net, "b").await;
    };
    let (answers, ()) = tokio::join!(calls, join);
    assert_eq!(answers, vec![Ok((Ok(()), Ok(()))); 20]);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_move_keeps_the_results_of_cast_when() {
    let net = running().await;
    let child = Child::at(Global("children/movable 0"));
    net.run_on("c", async {
        for key in 0..20 {
            Movable::of(key)
                .begin(Way::Result, millis(1_800))
                .await
                .unwrap();
            Stored::of(key)
                .begin(Way::Result, millis(1_800))
                .await
                .unwrap();
        }
        child.begin(Way::Result, millis(1_800)).await.unwrap();
    })
    .await;

    let began = Instant::now();
    deploy(&net).await;
    assert!(began.elapsed() < secs(4), "the waits overlap");
    net.run_on("c", async {
        for key in 0..20 {
            assert_eq!(Movable::of(key).done().await, Ok(1));
            assert_eq!(Stored::of(key).done().await, Ok(1));
        }
        assert_eq!(child.done().await, Ok(1));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_work_that_never_ends_delays_a_move_by_2_s_and_is_logged() {
    let (log, _guard) = Log::start();
    let net = running().await;
    let entity = Movable::of(1);
    net.run_on("c", entity.begin(Way::Task, secs(0)))
        .await
        .unwrap();
    net.run_on("c", async { entity.finish() }).await.unwrap();

    let long_poll = net.run_on("c", entity.ask(Way::Never, secs(0)).timeout(secs(60)));
    let later_call = net.run_on("c", async {
        sleep(secs(1)).await;
        entity.done().timeout(secs(2)).await
    });
    let (polled, done, ()) = tokio::join!(long_poll, later_call, deploy(&net));
    assert_eq!(polled, Err(CallError::ReplyDropped));
    assert_eq!(done, Ok(1));
    assert_eq!(log.counts("still owes late replies"), [1]);
    assert_eq!(log.counts("its tasks have not finished"), [1]);
}

#[tokio::test(start_paused = true)]
async fn the_backlog_of_a_waiting_entity_moves_without_beginning_work() {
    let net = running().await;
    let entity = Movable::of(1);
    let calls = net.run_on("c", async {
        let open = entity.ask(Way::Task, millis(1_900)).enqueue();
        let nap = entity.nap(millis(1_500)).enqueue();
        // On the old node, the move would cut this one off.
        let queued = entity.ask(Way::Task, secs(3)).timeout(secs(10)).enqueue();
        tokio::join!(open, nap, queued)
    });
    let (answers, ()) = tokio::join!(calls, deploy(&net));
    assert_eq!(answers, (Ok(()), Ok(()), Ok(())));
}

/// Returns whether a durable entity has got its cast, a while after it should have.
async fn is_done_after(way: Way, time: Duration) -> bool {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", async {
        Stored::host(()).await.unwrap();
        Stored::of(1).begin(way, time).await.unwrap();
        sleep(time + secs(60)).await;
        Stored::of(1).done().await.unwrap() == 1
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_cast_that_a_call_has_asked_for_delays_the_idle_stop() {
    assert!(is_done_after(Way::Timer, secs(15 * 60)).await);
    assert!(is_done_after(Way::Result, secs(15 * 60)).await);
}

/// Has work that the start, a timer, a result or an interval has begun.
struct Poller;

#[noex::server(entity, idle_timeout = secs(60))]
impl Poller {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[continue_]
    fn start(&self, cx: &mut Context<Self>) {
        self.wait(cx);
    }

    #[cast]
    fn wait(&self, cx: &mut Context<Self>) {
        cx.cast_after(secs(100_000), PollerCast::Wait);
        cx.cast_when(pending());
    }

    #[call]
    fn begin_indirectly(&self, cx: &mut Context<Self>) -> Pid {
        cx.cast_after(secs(1), PollerCast::Wait);
        cx.cast_when(async { PollerCast::Wait });
        cx.cast_interval(secs(600), || PollerCast::Wait);
        cx.continue_with(PollerContinue::Start);
        cx.pid()
    }

    #[call]
    fn begin_directly(&self, cx: &mut Context<Self>) -> Pid {
        self.wait(cx);
        cx.pid()
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_other_work_does_not_delay_the_idle_stop_and_none_for_more_than_an_hour() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    Poller::host(()).await.unwrap();
    let indirect = Poller::of(1).begin_indirectly().await.unwrap();
    let direct = Poller::of(2).begin_directly().await.unwrap();

    sleep(secs(62)).await;
    assert!(!node.local().is_alive(indirect));
    sleep(secs(3_590)).await;
    assert!(node.local().is_alive(direct));
    sleep(secs(10)).await;
    assert!(!node.local().is_alive(direct));
    assert_eq!(log.lines("has waited an hour").len(), 1);
}
