//! What is left of a server when it counts as ended.

#![expect(
    clippy::disallowed_methods,
    reason = "a slow `Drop` blocks its thread in real time"
)]
#![expect(clippy::panic, reason = "the servers fail on purpose")]

use std::future::pending;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex_core::EventKind;
use noex_testkit::eventually;
use test_servers::log::{Log, field};
use tokio::time::{Instant, sleep};

/// Like a port: it has one owner at a time.
#[derive(Default)]
struct Port {
    is_bound: AtomicBool,
    binds: AtomicU32,
    refusals: AtomicU32,
    /// If it is set, `Drop` waits until its sender is dropped.
    gate: Mutex<Option<mpsc::Receiver<()>>>,
}

struct Bound(Arc<Port>);

impl Port {
    fn bind(self: &Arc<Self>) -> anyhow::Result<Bound> {
        if self.is_bound.swap(true, SeqCst) {
            self.refusals.fetch_add(1, SeqCst);
            anyhow::bail!("the port is in use");
        }
        self.binds.fetch_add(1, SeqCst);
        Ok(Bound(Arc::clone(self)))
    }

    fn hang_in_next_drop(&self) -> mpsc::Sender<()> {
        let (open, gate) = mpsc::channel();
        *self.gate.lock().unwrap() = Some(gate);
        open
    }

    fn is_free(&self) -> bool {
        !self.is_bound.load(SeqCst)
    }

    async fn bound_for_the(&self, time: u32) {
        eventually("the port is bound", async || {
            self.binds.load(SeqCst) == time
        })
        .await;
        assert_eq!(self.refusals.load(SeqCst), 0);
    }
}

impl Drop for Bound {
    fn drop(&mut self) {
        let gate = self.0.gate.lock().unwrap().take();
        match gate {
            Some(gate) => _ = gate.recv(),
            None => thread::sleep(Duration::from_millis(10)),
        }
        self.0.is_bound.store(false, SeqCst);
    }
}

fn listen<S: GenServer>(port: &Arc<Port>, cx: &Context<S>) -> anyhow::Result<()> {
    let bound = port.bind()?;
    cx.attach(stream::pending::<u8>().inspect(move |_| _ = &bound));
    Ok(())
}

struct Acceptor;

#[noex::server]
impl Acceptor {
    fn init(port: Arc<Port>, fails: bool, cx: &mut Context<Self>) -> anyhow::Result<Self> {
        listen(&port, cx)?;
        anyhow::ensure!(!fails, "on purpose");
        Ok(Self)
    }

    #[call]
    fn crash(&self) {
        panic!("on purpose");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c89_the_streams_of_a_server_are_dropped_before_its_end_is_seen() {
    let node = Node::start_local().await;
    let port = Arc::new(Port::default());
    let start = |fails| Acceptor::start((Arc::clone(&port), fails)).name("acceptor");
    for _ in 0..5 {
        start(false).await.unwrap().stop().await.unwrap();
        assert!(port.is_free(), "after a stop");

        let error = start(false).await.unwrap().crash().await.unwrap_err();
        assert!(matches!(error, CallError::Exited(ExitReason::Panic(_))));
        assert!(port.is_free(), "after a panic");

        start(true).await.unwrap_err();
        assert!(port.is_free(), "after a failed start");

        let server = start(false).await.unwrap();
        let local = node.local();
        local
            .exit(local.pid(), server.pid(), ExitReason::Shutdown)
            .unwrap();
        assert_eq!(server.ended().await, ExitReason::Shutdown);
        assert!(port.is_free(), "after an exit signal");
    }
}

struct Room;

#[noex::server(entity)]
impl Room {
    fn init(_key: u8, port: Arc<Port>, cx: &mut Context<Self>) -> anyhow::Result<Self> {
        listen(&port, cx)?;
        Ok(Self)
    }

    #[cast]
    fn crash(&self) {
        panic!("on purpose");
    }

    #[call]
    fn ping(&self) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn contract_c89_the_next_process_of_an_entity_waits_for_the_streams_of_the_last_one() {
    let _node = Node::start_local().await;
    let port = Arc::new(Port::default());
    Room::host(Arc::clone(&port)).await.unwrap();
    let room = Room::of(1_u8);
    room.ping().await.unwrap();
    for _ in 0..10 {
        room.crash().unwrap();
        room.ping().await.unwrap();
    }
    port.bound_for_the(11).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "takes long: waits in real time for a `Drop` that hangs"]
async fn a_stream_whose_drop_hangs_only_delays_the_end() {
    let node = Node::start_local().await;
    node.local().keep_events();
    let port = Arc::new(Port::default());
    let _hangs = port.hang_in_next_drop();
    let server = Acceptor::start((Arc::clone(&port), false)).await.unwrap();
    server.stop().timeout(Duration::MAX).await.unwrap();
    assert!(!port.is_free());
    assert_eq!(slow_ends(&node), 1);
}

fn slow_ends(node: &Node) -> usize {
    let events = node.local().events().into_iter();
    events
        .filter(|event| event.kind == EventKind::SlowEnd)
        .count()
}

struct Writer {
    _bound: Bound,
    waiting: Vec<ReplyTo<()>>,
}

#[noex::server(blocking)]
impl Writer {
    fn init(port: Arc<Port>) -> anyhow::Result<Self> {
        Ok(Self {
            _bound: port.bind()?,
            waiting: Vec::new(),
        })
    }

    #[call]
    fn wait(&mut self, reply: ReplyTo<()>) {
        self.waiting.push(reply);
    }

    #[cast]
    fn crash(&self) {
        panic!("on purpose");
    }

    #[cast]
    fn hang(&self, gate: NodeLocal<mpsc::Receiver<()>>) {
        _ = gate.0.recv();
    }

    #[cast]
    fn fail(&self) -> anyhow::Result<()> {
        anyhow::bail!("on purpose")
    }
}

fn writer(port: &Arc<Port>) -> ChildSpec {
    let port = Arc::clone(port);
    ChildSpec::new("writer", move || {
        Writer::start(Arc::clone(&port)).name("writer")
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c89_a_blocking_server_has_dropped_its_state_when_its_node_has_stopped() {
    let node = Node::start_local().await;
    let port = Arc::new(Port::default());
    let supervisor = Supervisor::builder().child(writer(&port));
    supervisor.start().await.unwrap();
    node.stop().await;
    assert!(port.is_free());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_stops_waits_for_a_blocking_server_that_ends_by_a_link() {
    let node = Node::start_local().await;
    let port = Arc::new(Port::default());
    let root = Slow::start(()).await.unwrap();
    let middle = Slow::start(()).link_with(root.pid()).await.unwrap();
    let writer = Writer::start(Arc::clone(&port)).link_with(middle.pid());
    writer.await.unwrap();
    node.stop().await;
    assert!(port.is_free());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c89_a_restart_finds_the_state_of_a_blocking_server_dropped() {
    let _node = Node::start_local().await;
    let port = Arc::new(Port::default());
    let siblings = Arc::new(Port::default());
    let sibling = move || Acceptor::start((Arc::clone(&siblings), false)).name("sibling");
    let supervisor = Supervisor::builder()
        .strategy(Strategy::OneForAll)
        .intensity(9, Duration::from_mins(1))
        .child(ChildSpec::new("sibling", sibling))
        .child(writer(&port));
    supervisor.start().await.unwrap();

    for round in 0..3 {
        Acceptor::at("sibling").crash().await.unwrap_err();
        port.bound_for_the(3 * round + 2).await;
        Writer::at("writer").crash().unwrap();
        port.bound_for_the(3 * round + 3).await;
        Writer::at("writer").fail().unwrap();
        port.bound_for_the(3 * round + 4).await;
    }
}

#[tokio::test]
async fn the_calls_in_the_state_of_a_blocking_server_fail_with_its_exit_reason() {
    let _node = Node::start_local().await;
    let server = Writer::start(Arc::default()).await.unwrap();
    let (waited, ()) = tokio::join!(biased; server.wait(), async { server.fail().unwrap() });
    assert_eq!(waited, Err(CallError::Exited(server.ended().await)));
}

#[tokio::test(start_paused = true)]
async fn a_paused_clock_does_not_jump_while_a_thread_drops_its_state() {
    let _node = Node::start_local().await;
    let port = Arc::new(Port::default());
    let supervisor = Supervisor::builder().child(writer(&port));
    let supervisor = supervisor.start().await.unwrap();
    let began = Instant::now();
    supervisor.stop().await.unwrap();
    assert!(port.is_free());
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: waits in real time for a `Drop` that hangs"]
async fn a_blocking_server_whose_drop_hangs_is_restarted_later() {
    let node = Node::start_local().await;
    node.local().keep_events();
    let ports = [Arc::new(Port::default()), Arc::default()];
    let _hangs = ports[0].hang_in_next_drop();
    let left = Mutex::new(ports.clone().into_iter());
    let start = move || Writer::start(left.lock().unwrap().next().unwrap()).name("writer");
    let supervisor = Supervisor::builder().child(ChildSpec::new("writer", start));
    supervisor.start().await.unwrap();

    Writer::at("writer").crash().unwrap();
    while ports[1].is_free() {
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(slow_ends(&node), 2);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: waits in real time for handlers that hang"]
async fn handlers_that_hang_share_one_wait_while_their_node_stops() {
    let node = Node::start_local().await;
    let mut supervisor = Supervisor::builder();
    for number in 0..4 {
        let start = move || Writer::start(Arc::default()).name(format!("writer {number}"));
        supervisor = supervisor.child(ChildSpec::new(number.to_string(), start));
    }
    supervisor.start().await.unwrap();
    let mut gates = Vec::new();
    for number in 0..4 {
        let (hangs, gate) = mpsc::channel();
        gates.push(hangs);
        let writer = Writer::at(format!("writer {number}"));
        writer.hang(NodeLocal(gate)).unwrap();
    }
    sleep(Duration::from_millis(1)).await;

    let began = Instant::now();
    node.stop().await;
    // The first one gets 5 s without progress, and the others one more second together.
    assert_eq!(began.elapsed().as_secs(), 6);
}

#[tokio::test]
async fn a_kill_ends_the_wait_for_a_thread() {
    let node = Node::start_local().await;
    let local = node.local();
    local.keep_events();
    for is_waiting in [false, true] {
        let port = Arc::new(Port::default());
        let _hangs = port.hang_in_next_drop();
        let server = Writer::start(Arc::clone(&port)).await.unwrap();
        let exit = |reason| local.exit(local.pid(), server.pid(), reason).unwrap();
        exit(ExitReason::Shutdown);
        if is_waiting {
            let is_dropping = async || port.gate.lock().unwrap().is_none();
            eventually("it drops its state", is_dropping).await;
            assert!(local.is_alive(server.pid()));
        }
        exit(ExitReason::Killed);
        server.ended().await;
        assert!(!port.is_free());
    }
    assert_eq!(slow_ends(&node), 0);
}

struct Slow;

#[noex::server]
impl Slow {
    fn init() -> Self {
        Self
    }

    #[cast]
    async fn work(&self) {
        sleep(Duration::from_millis(100)).await;
    }

    #[cast]
    async fn hang(&self) {
        pending::<()>().await;
    }

    #[call]
    fn ping(&self) {}
}

fn dropped_casts(log: &Log) -> Vec<Option<u64>> {
    let lines = log.lines("event=casts_unhandled");
    lines.iter().map(|line| field(line, "dropped")).collect()
}

#[tokio::test(start_paused = true)]
async fn a_call_behind_a_request_to_stop_fails_with_the_exit_and_a_cast_is_refused() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let server = Slow::start(()).await.unwrap();
    for _ in 0..20 {
        server.work().unwrap();
    }
    let send = async {
        let mut accepted = 0;
        while server.work().is_ok() {
            accepted += 1;
            sleep(Duration::from_millis(10)).await;
        }
        accepted
    };
    let (stopped, pinged, accepted) = tokio::join!(biased; server.stop(), server.ping(), send);
    stopped.unwrap();
    assert_eq!(pinged, Err(CallError::Exited(ExitReason::Normal)));
    assert_eq!(accepted, 0);
    assert_eq!(dropped_casts(&log), []);
}

#[tokio::test(start_paused = true)]
async fn an_exit_signal_counts_the_casts_that_it_drops_and_a_clean_stop_logs_nothing() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let server = Slow::start(()).await.unwrap();
    server.work().unwrap();
    server.stop().await.unwrap();
    assert_eq!(dropped_casts(&log), []);

    let server = Slow::start(()).await.unwrap();
    for _ in 0..4 {
        server.hang().unwrap();
    }
    sleep(Duration::from_secs(1)).await;
    let local = node.local();
    local
        .exit(local.pid(), server.pid(), ExitReason::Shutdown)
        .unwrap();
    server.ended().await;
    assert_eq!(dropped_casts(&log), [Some(3)]);
}
