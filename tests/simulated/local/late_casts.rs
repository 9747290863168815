//! Casts that are sent while their server stops.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use noex::CastError;
use noex::prelude::*;
use tokio::time::{Instant, sleep};

const STEP: Duration = Duration::from_millis(10);

#[derive(Clone, Default)]
struct Tally(Arc<(AtomicU32, AtomicBool)>);

impl Tally {
    fn handled(&self) -> u32 {
        self.0.0.load(Ordering::Relaxed)
    }

    fn has_terminated(&self) -> bool {
        self.0.1.load(Ordering::Relaxed)
    }
}

struct Worker(Tally);

#[noex::server]
impl Worker {
    fn init(tally: Tally) -> Self {
        Self(tally)
    }

    #[cast]
    async fn work(&self) {
        sleep(STEP).await;
        self.0.0.0.fetch_add(1, Ordering::Relaxed);
    }

    #[cast]
    async fn spin(&self, cx: &mut Context<Self>) {
        sleep(STEP).await;
        cx.this().spin().unwrap();
    }

    #[cast]
    fn quit(&self) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }

    #[call]
    fn trap(&self, cx: &mut Context<Self>) {
        cx.trap_exit(true);
    }

    #[terminate]
    async fn finish(&self) {
        sleep(5 * STEP).await;
        self.0.0.1.store(true, Ordering::Relaxed);
    }
}

/// Gives the worker 100 casts, and sends ten more for each that it handles while `stop` runs. Each
/// accepted cast must be handled, and the sender must not prolong the stop.
async fn stop_under_load(tally: &Tally, stop: impl Future<Output = ()>) {
    let worker = Worker::at("worker");
    for _ in 0..100 {
        worker.work().unwrap();
    }
    let send = async {
        let mut accepted = 100;
        for _ in 0..1_000 {
            sleep(STEP / 10).await;
            match worker.work() {
                Ok(()) => accepted += 1,
                Err(error) => assert!(matches!(error, CastError::NoProcess(_))),
            }
        }
        accepted
    };
    let began = Instant::now();
    let ((), accepted) = tokio::join!(stop, send);
    sleep(10 * STEP).await;
    assert_eq!(tally.handled(), accepted);
    assert!(tally.has_terminated());
    assert!(began.elapsed() < 200 * STEP, "{:?}", began.elapsed());
}

fn start(tally: &Tally) -> noex::gen_server::Start<Worker> {
    Worker::start(tally.clone()).name("worker")
}

async fn supervise(tally: &Tally) -> ServerRef<Supervisor> {
    let tally = tally.clone();
    let child = ChildSpec::new("worker", move || start(&tally));
    Supervisor::builder().child(child).start().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_cast_during_a_stop_is_handled_or_refused() {
    let _node = Node::start_local().await;
    let tally = Tally::default();
    let worker = start(&tally).await.unwrap();
    stop_under_load(&tally, async { worker.stop().await.unwrap() }).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_cast_during_the_stop_of_the_node_is_handled_or_refused() {
    let node = Node::start_local().await;
    let tally = Tally::default();
    let worker = start(&tally).await.unwrap();
    worker.work().unwrap();
    let send = async {
        let mut accepted = 1;
        while worker.work().is_ok() {
            accepted += 1;
            sleep(STEP / 10).await;
        }
        accepted
    };
    let ((), accepted) = tokio::join!(node.stop(), send);
    assert_eq!(tally.handled(), accepted);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_cast_during_the_stop_of_a_supervisor_is_handled_or_refused() {
    let _node = Node::start_local().await;
    let tally = Tally::default();
    let supervisor = supervise(&tally).await;
    stop_under_load(&tally, async { supervisor.stop().await.unwrap() }).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_cast_during_the_stop_of_a_permanent_child_reaches_its_successor() {
    let _node = Node::start_local().await;
    let tally = Tally::default();
    let _supervisor = supervise(&tally).await;
    let worker = Worker::at("worker");
    let send = async {
        for _ in 0..100 {
            worker.work().unwrap();
            sleep(STEP / 10).await;
        }
    };
    let (stopped, ()) = tokio::join!(worker.stop(), send);
    stopped.unwrap();
    sleep(1_000 * STEP).await;
    assert_eq!(tally.handled(), 100);
}

#[tokio::test(start_paused = true)]
async fn a_cast_to_a_child_that_stops_with_its_parent_is_handled_or_refused() {
    let _node = Node::start_local().await;
    for (is_owned, traps_exits) in [(true, false), (false, false), (false, true)] {
        let tally = Tally::default();
        let parent = Agent::start(|| 0_u32).await.unwrap();
        let worker = if is_owned {
            start(&tally).owned_by(parent.pid())
        } else {
            start(&tally).link_with(parent.pid())
        };
        let worker = worker.await.unwrap();
        if traps_exits {
            worker.trap().await.unwrap();
        }
        stop_under_load(&tally, async { parent.stop().await.unwrap() }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_that_has_timed_out_still_refuses_casts_and_stops_the_server() {
    let _node = Node::start_local().await;
    let tally = Tally::default();
    let worker = start(&tally).await.unwrap();
    worker.work().unwrap();
    assert_eq!(worker.stop().timeout(STEP).await, Err(CallError::Timeout));
    let waiting = Worker::cast_wait(&worker, WorkerCast::Work {}).await;
    assert!(matches!(waiting, Err(CastError::NoProcess(_))));
    assert_eq!(worker.ended().await, ExitReason::Normal);
    assert_eq!(tally.handled(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_has_stopped_itself_refuses_casts_during_its_terminate() {
    let _node = Node::start_local().await;
    let tally = Tally::default();
    let worker = start(&tally).await.unwrap();
    worker.quit().unwrap();
    sleep(STEP).await;
    assert!(!tally.has_terminated());
    assert!(matches!(worker.work(), Err(CastError::NoProcess(_))));
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_loop_of_casts_to_itself_neither_prolongs_nor_fails_a_stop() {
    let _node = Node::start_local().await;
    let tally = Tally::default();
    let worker = start(&tally).await.unwrap();
    worker.spin().unwrap();
    worker.work().unwrap();
    worker.stop().timeout(10 * STEP).await.unwrap();
    assert_eq!(tally.handled(), 1);
    assert!(tally.has_terminated());
}

#[tokio::test(start_paused = true)]
async fn a_child_that_fails_because_its_cast_is_refused_does_not_interrupt_the_stop() {
    let _node = Node::start_local().await;
    let tally = Tally::default();
    let worker = start(&tally).await.unwrap();
    let child = Agent::start(|| ()).link_with(worker.pid()).await.unwrap();
    let stop = async {
        let report = async { Agent::cast(&child, |()| Worker::at("worker").work().unwrap()) };
        let (stopped, sent) = tokio::join!(biased; worker.stop(), report);
        assert!(stopped.is_ok() && sent.is_ok());
    };
    stop_under_load(&tally, stop).await;
    assert!(matches!(child.ended().await, ExitReason::Panic(_)));
}

static NOTES: AtomicU32 = AtomicU32::new(0);

struct Notebook;

#[noex::server(entity)]
impl Notebook {
    fn init(_key: u8) -> Self {
        Self
    }

    #[cast]
    async fn note(&self) {
        sleep(STEP).await;
        NOTES.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_cast_during_the_stop_of_an_entity_or_a_distributed_child_reaches_its_successor()
 {
    let net = noex::testing::node().await;
    Notebook::host(()).await.unwrap();
    let child = ChildSpec::new("notebook", || Notebook::start(0).name(Global("notebook")));
    let children = DistributedSupervisor::builder("notebooks").child(child);
    let _children = children.start().await.unwrap();
    net.settle().await;

    let entity = Notebook::of(0);
    let child = Notebook::at(Global("notebook"));
    let send = async {
        for _ in 0..100 {
            entity.note().unwrap();
            child.note().unwrap();
            sleep(STEP / 10).await;
        }
    };
    let stop = async {
        sleep(STEP).await;
        tokio::try_join!(entity.stop(), child.stop()).unwrap();
    };
    tokio::join!(send, stop);
    sleep(1_000 * STEP).await;
    assert_eq!(NOTES.load(Ordering::Relaxed), 200);
}
