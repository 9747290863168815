//! Panics in the user's code wherever noex runs it. A failure of most of these tests aborts the
//! whole test program.

use std::any::Any;
use std::error::Error;
use std::future::{Future, pending, ready};
use std::panic::panic_any;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use noex::blocking::{BlockingContext, BlockingServer};
use noex::gen_server::{Name, NodeLocal};
use noex::prelude::*;
use noex::process::{LocalNode, NameError};
use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
use noex::supervisor::{ApplicationServer, SupervisorBuilder};
use noex::testing::cluster;
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

/// Panics when it is dropped, and counts that.
#[derive(Default, Serialize, Deserialize)]
struct Faulty {
    #[serde(skip)]
    drops: Drops,
}

impl Faulty {
    fn drops(&self) -> usize {
        self.drops.count()
    }
}

impl Drop for Faulty {
    fn drop(&mut self) {
        self.drops.0.fetch_add(1, Ordering::SeqCst);
        panic!("in drop");
    }
}

#[derive(Clone, Default)]
struct Drops(Arc<AtomicUsize>);

impl Drops {
    fn faulty(&self) -> Faulty {
        Faulty {
            drops: self.clone(),
        }
    }

    fn count(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }
}

/// A server whose state panics when it is dropped. Its messages are functions, which it calls
/// before it returns the future of its handler.
struct Puppet {
    _state: Faulty,
    terminate_panics: bool,
}

type Handled = Pin<Box<dyn Future<Output = Flow> + Send>>;
type Work = NodeLocal<Box<dyn FnOnce(&mut Context<Puppet>) -> Handled + Send>>;

fn work(work: impl FnOnce(&mut Context<Puppet>) + Send + 'static) -> Work {
    NodeLocal(Box::new(|cx| {
        work(cx);
        Box::pin(ready(Flow::Continue))
    }))
}

/// A message that owns `value`, and never finishes.
fn stuck(value: impl Send + 'static) -> Work {
    NodeLocal(Box::new(|_cx| {
        Box::pin(async move {
            let _local = value;
            pending().await
        })
    }))
}

impl GenServer for Puppet {
    type Args = (Faulty, bool);
    type Call = ReplyTo<NodeLocal<Faulty>>;
    type Cast = Work;

    async fn init(args: Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let (_state, terminate_panics) = args;
        Ok(Self {
            _state,
            terminate_panics,
        })
    }

    async fn handle_call(&mut self, reply: Self::Call, _cx: &mut Context<Self>) -> Flow {
        sleep(secs(10)).await;
        reply.send(NodeLocal(Faulty::default()));
        Flow::Continue
    }

    fn handle_cast(
        &mut self,
        work: Work,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Flow> + Send {
        work.0(cx)
    }

    async fn handle_continue(&mut self, _: Box<dyn Any + Send>, _: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        assert!(!self.terminate_panics, "in terminate");
    }
}

async fn puppet(drops: &Drops) -> ServerRef<Puppet> {
    Puppet::start((drops.faulty(), false)).await.unwrap()
}

fn kill(node: &Node, pid: Pid) {
    let node = node.local();
    node.exit(node.pid(), pid, ExitReason::Killed).unwrap();
}

/// Returns the message of a panic in this file.
fn message(reason: &ExitReason) -> &str {
    let ExitReason::Panic(panic) = reason else {
        panic!("not a panic: {reason}");
    };
    assert!(panic.location.as_ref().unwrap().contains("destructors.rs"));
    &panic.message
}

#[tokio::test(start_paused = true)]
async fn contract_c66_a_panic_in_terminate_and_one_in_drop_end_only_their_server() {
    let _node = Node::start_local().await;
    let drops = Drops::default();
    for (terminate_panics, first) in [(true, "in terminate"), (false, "in drop")] {
        let server = Puppet::start((drops.faulty(), terminate_panics));
        let Err(CallError::Exited(reason)) = server.await.unwrap().stop().await else {
            panic!("the server has stopped without an error");
        };
        assert_eq!(message(&reason), first);
    }
    assert_eq!(drops.count(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_kill_drops_the_handler_the_state_and_each_message_and_timer() {
    let node = Node::start_local().await;
    let drops = Drops::default();
    let server = puppet(&drops).await;
    let other = puppet(&Drops::default()).await.pid();
    let own = drops.clone();
    let timers = work(move |cx| {
        for _ in 0..2 {
            cx.send_after(secs(9), own.faulty());
            cx.send_after_to(other, secs(9), own.faulty());
            let captured = own.faulty();
            cx.send_interval(secs(9), move || captured.drops());
        }
    });
    server.cast(timers).unwrap();
    // The server takes three messages at once. The later ones stay in its mailbox.
    for _ in 0..2 {
        (0..3).for_each(|_| server.cast(stuck(drops.faulty())).unwrap());
        sleep(millis(1)).await;
    }
    kill(&node, server.pid());
    assert_eq!(server.ended().await, ExitReason::Killed);
    assert_eq!(drops.count(), 1 + 6 + 6);
}

#[tokio::test(start_paused = true)]
async fn a_panic_outside_of_the_future_of_a_handler_is_the_exit_reason() {
    let _node = Node::start_local().await;
    let before_the_future = work(|cx| {
        (0..2).for_each(|_| cx.continue_with(Faulty::default()));
        panic!("first");
    });
    let in_a_timer = work(|cx| {
        let captured = Faulty::default();
        cx.cast_interval(secs(1), move || {
            let _captured = &captured;
            panic!("first")
        });
    });
    for failing in [before_the_future, in_a_timer] {
        let server = puppet(&Drops::default()).await;
        server.cast(failing).unwrap();
        assert_eq!(message(&server.ended().await), "first");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_that_no_caller_takes_ends_only_its_server() {
    let _node = Node::start_local().await;
    let server = puppet(&Drops::default()).await;
    let late = server.call(|reply| reply).await;
    assert_eq!(late.err(), Some(CallError::Timeout));
    assert_eq!(message(&server.ended().await), "in drop");
}

#[tokio::test(start_paused = true)]
async fn the_payload_of_a_panic_can_panic_when_it_is_dropped() {
    struct Endless;
    impl Drop for Endless {
        fn drop(&mut self) {
            panic_any(Self);
        }
    }
    let _node = Node::start_local().await;
    let server = puppet(&Drops::default()).await;
    server.cast(work(|_cx| panic_any(Endless))).unwrap();
    assert!(message(&server.ended().await).contains("not a string"));
    let task = Task::spawn_unlinked(async { panic_any(Endless) });
    let reason = task.await.unwrap_err();
    assert!(message(&reason).contains("not a string"));
}

#[tokio::test(start_paused = true)]
async fn timers_go_on_after_a_message_for_an_ended_process_was_dropped() {
    let node = Node::start_local().await;
    let drops = Drops::default();
    let [server, referenced, gone] = [
        puppet(&drops).await,
        puppet(&drops).await,
        puppet(&drops).await,
    ];
    let receivers = [referenced.pid(), gone.pid()];
    let own = drops.clone();
    let timers = work(move |cx| {
        for to in receivers {
            cx.send_after_to(to, secs(1), own.faulty());
        }
        cx.cast_after(secs(2), work(|_cx| panic!("on time")));
    });
    server.cast(timers).unwrap();
    sleep(millis(1)).await;
    drop(gone);
    receivers.into_iter().for_each(|pid| kill(&node, pid));
    let ended = tokio::time::timeout(secs(3), server.ended()).await;
    assert_eq!(message(&ended.unwrap()), "on time");
    assert_eq!(drops.count(), 3 + 2);
}

#[derive(Debug)]
enum FaultyName {
    Register,
    Released,
}

impl Name for FaultyName {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        assert!(matches!(self, Self::Released), "in register");
        node.register("taken", pid)
    }

    fn released(&self, _: &LocalNode, _: Pid) -> Option<Pin<Box<dyn Future<Output = ()> + Send>>> {
        panic!("in released")
    }
}

#[tokio::test(start_paused = true)]
async fn a_supervisor_survives_the_names_arguments_and_closures_of_its_children() {
    let _node = Node::start_local().await;
    let drops = Drops::default();
    let supervisor = DynamicSupervisor::builder().start().await.unwrap();
    Agent::start(|| ()).name("taken").await.unwrap();
    let args = || (Faulty::default(), false);
    let register = move || Puppet::start(args()).name(FaultyName::Register);
    let released = || Agent::start(|| ()).name(FaultyName::Released);
    let captured = drops.faulty();
    let closure = move || -> noex::gen_server::Start<Puppet> { panic!("at {}", captured.drops()) };
    for (spec, cause) in [
        (ChildSpec::new("register", register), ""),
        (ChildSpec::new("released", released), "in released"),
        (ChildSpec::new("closure", closure), "at 0"),
    ] {
        let error = supervisor.start_child(spec).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    let captured = drops.faulty();
    let task = ChildSpec::task("task", move || ready(Ok::<_, ExitReason>(captured.drops())));
    supervisor.start_child(task).await.unwrap();
    supervisor.which_children().await.unwrap();
    assert_eq!(drops.count(), 2);
}

#[tokio::test(start_paused = true)]
async fn agents_and_tasks_end_alone() {
    let node = Node::start_local().await;
    let drops = Drops::default();
    let state = drops.faulty();
    let agent = Agent::start(|| state).await.unwrap();
    Agent::cast(&agent, |_| panic!("first")).unwrap();
    for queued in [drops.faulty(), drops.faulty()] {
        Agent::cast(&agent, |_| drop(queued)).unwrap();
    }
    assert_eq!(message(&agent.ended().await), "first");
    let local = drops.faulty();
    let task = Task::spawn_unlinked(async move {
        pending::<()>().await;
        drop(local);
    });
    for queued in [drops.faulty(), drops.faulty()] {
        node.local().post(task.pid(), Info::Other(Box::new(queued)));
    }
    kill(&node, task.pid());
    assert_eq!(task.await, Err(ExitReason::Killed));
    assert_eq!(drops.count(), 3 + 3);
}

struct Postponer(#[expect(dead_code, reason = "only dropped")] Faulty);

impl GenStateMachine for Postponer {
    type Args = Faulty;
    type State = ();
    type Call = ();
    type Cast = Faulty;

    async fn init(data: Faulty, _: &mut StateContext<Self>) -> Result<(Self, ()), ExitReason> {
        Ok((Self(data), ()))
    }

    async fn handle_event(
        &mut self,
        (): &(),
        event: Event<Self>,
        _: &mut StateContext<Self>,
    ) -> Transition<Self> {
        Transition::keep().postpone(event)
    }
}

#[tokio::test(start_paused = true)]
async fn a_state_machine_drops_its_data_and_each_postponed_event() {
    let _node = Node::start_local().await;
    let drops = Drops::default();
    let machine = Postponer::start(drops.faulty()).await.unwrap();
    (0..2).for_each(|_| machine.cast(drops.faulty()).unwrap());
    machine.stop().await.unwrap_err();
    assert_eq!(drops.count(), 3);
}

struct Blocker(#[expect(dead_code, reason = "only dropped")] Faulty);

impl BlockingServer for Blocker {
    type Args = Faulty;
    type Call = ();
    type Cast = ();

    fn init(state: Faulty, cx: &mut BlockingContext<Self>) -> Result<Self, ExitReason> {
        (0..2).for_each(|_| _ = cx.send_after(secs(999), Faulty::default()));
        Ok(Self(state))
    }

    fn handle_call(&mut self, (): (), _: &mut BlockingContext<Self>) -> Flow {
        Flow::Continue
    }

    fn terminate(&mut self, _: &ExitReason, _: &mut BlockingContext<Self>) {
        panic!("in terminate");
    }
}

#[tokio::test]
async fn a_blocking_server_ends_alone() {
    let _node = Node::start_local().await;
    let drops = Drops::default();
    let server = Blocker::start(drops.faulty()).await.unwrap();
    server.stop().timeout(secs(60)).await.unwrap_err();
    assert_eq!(message(&server.ended().await), "in terminate");
    assert_eq!(drops.count(), 1);
}

struct FaultyApplication {
    _state: Faulty,
    starts: bool,
}

impl Application for FaultyApplication {
    async fn start(&mut self) -> Result<SupervisorBuilder, Box<dyn Error + Send + Sync>> {
        assert!(self.starts, "in start");
        Ok(Supervisor::builder())
    }

    async fn prep_stop(&mut self) {
        panic!("in prep_stop");
    }
}

#[tokio::test(start_paused = true)]
async fn an_application_is_dropped_after_a_panic_in_its_hook() {
    let _node = Node::start_local().await;
    let drops = Drops::default();
    let start = |starts| {
        let _state = drops.faulty();
        ApplicationServer::start(FaultyApplication { _state, starts })
    };
    let Err(StartError::Init(reason)) = start(false).await else {
        panic!("the application has started");
    };
    assert_eq!(message(&reason), "in start");
    start(true).await.unwrap().stop().await.unwrap();
    assert_eq!(drops.count(), 2);
}

#[derive(Serialize, Deserialize)]
struct Mover(u64, Faulty);

#[noex::server(entity, movable)]
impl Mover {
    fn init(_key: u64, _shared: Arc<Faulty>) -> Self {
        Self(0, Faulty::default())
    }

    #[call]
    fn count(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }

    #[cast]
    fn take(&self, _value: Faulty) {}
}

#[tokio::test(start_paused = true)]
async fn an_entity_moves_with_its_state_although_its_destructor_panics() {
    let net = cluster(2).await;
    net.run_on("a", Mover::host(Arc::default())).await.unwrap();
    assert_eq!(net.run_on("b", Mover::of(1).count()).await, Ok(1));
    net.run_on("b", Mover::host(Arc::default())).await.unwrap();
    net.stop("a").await;
    assert_eq!(net.run_on("b", Mover::of(1).count()).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_host_ends_in_order_although_what_it_shares_or_holds_panics() {
    let node = Node::start_local().await;
    let drops = Drops::default();
    let host = Mover::host(Arc::new(drops.faulty())).await.unwrap();
    assert_eq!(Mover::of(1).count().await, Ok(1));
    host.stop().await.unwrap();
    let host = Mover::host(Arc::default()).await.unwrap();
    assert_eq!(Mover::of(1).count().await, Ok(1));
    host.stop().await.unwrap();
    (0..2).for_each(|_| Mover::of(1).take(drops.faulty()).unwrap());
    node.stop().await;
    assert_eq!(drops.count(), 3);
}

#[derive(Serialize, Deserialize)]
struct Sender;

#[noex::server(entity, durable, protocol = "sender")]
impl Sender {
    fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn send_and_panic(&mut self, to: ServerRef<Puppet>, drops: NodeLocal<Drops>) {
        (0..2).for_each(|_| to.cast(stuck(drops.faulty())).unwrap());
        panic!("first");
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_server_drops_each_cast_of_a_handler_that_has_panicked() {
    let net = cluster(1).await;
    let drops = Drops::default();
    net.open_store("a").await.unwrap();
    let failed = net.run_on("a", async {
        Sender::host(()).await.unwrap();
        let to = puppet(&Drops::default()).await;
        Sender::of(1)
            .send_and_panic(to, NodeLocal(drops.clone()))
            .await
    });
    let Err(CallError::Exited(reason)) = failed.await else {
        panic!("the call has not failed with the panic");
    };
    assert_eq!((message(&reason), drops.count()), ("first", 2));
}

#[derive(Serialize, Deserialize)]
struct Ledger {
    #[serde(skip)]
    _argument: Option<Faulty>,
}

#[noex::server(durable, protocol = "ledger")]
impl Ledger {
    fn init(argument: Faulty) -> Self {
        let _argument = Some(argument);
        Self { _argument }
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_server_drops_the_arguments_that_it_does_not_need() {
    let net = cluster(1).await;
    let drops = Drops::default();
    net.open_store("a").await.unwrap();
    let start = || Ledger::start(drops.faulty()).name("ledger");
    let test = async {
        start().await.unwrap().stop().await.unwrap_err();
        // The state is loaded now, so `init` does not run.
        start().await.unwrap();
        let refused = Ledger::start(drops.faulty()).name(FaultyName::Register);
        refused.await.unwrap_err();
    };
    net.run_on("a", test).await;
    assert_eq!(drops.count(), 3);
}
