//! Servers that wait for events in their own state, beside their mailbox.

#![expect(clippy::panic, reason = "a server crashes on purpose")]

use std::future::{pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use noex::gen_server::{HasEvents, OwnEvents, Start};
use noex::inspect::{MessageKind, Status};
use noex::prelude::*;
use noex::testing::{self, cluster};
use test_servers::log::Log;
use tokio::sync::{mpsc, watch};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// What a server has handled: `e` for an event, `m` for a message, and `t` for `terminate`.
#[derive(Debug, Clone, Default)]
struct Journal(Arc<Mutex<String>>);

impl Journal {
    fn add(&self, letter: char) {
        self.0.lock().unwrap().push(letter);
    }

    fn text(&self) -> String {
        self.0.lock().unwrap().clone()
    }
}

/// What each handler of a [`Busy`] server costs.
#[derive(Debug, Clone, Copy, Default)]
struct Cost {
    time: Duration,
    budget: u32,
}

impl Cost {
    const fn of_time(time: Duration) -> Self {
        Self { time, budget: 0 }
    }

    async fn pay(self) {
        for _ in 0..self.budget {
            consume_budget().await;
        }
        if !self.time.is_zero() {
            sleep(self.time).await;
        }
    }
}

/// Always has an event, until its token is cancelled. It has no events before its first message.
struct Busy {
    journal: Journal,
    cost: Cost,
    token: watch::Receiver<bool>,
    has_begun: bool,
}

enum Tick {
    Work,
    Cancelled,
}

#[noex::server]
impl Busy {
    fn init(
        journal: Journal,
        cost: Cost,
        token: watch::Receiver<bool>,
        cx: &mut Context<Self>,
    ) -> Self {
        cx.trap_exit(true);
        Self {
            journal,
            cost,
            token,
            has_begun: false,
        }
    }

    #[next(then = handle_tick)]
    async fn next_tick(&mut self) -> Tick {
        if *self.token.borrow() {
            return Tick::Cancelled;
        }
        tokio::select! {
            () = ready(()), if self.has_begun => Tick::Work,
            else => pending().await,
        }
    }

    async fn handle_tick(&mut self, tick: Tick) -> Flow {
        if matches!(tick, Tick::Cancelled) {
            return Flow::Stop(ExitReason::Normal);
        }
        self.journal.add('e');
        self.cost.pay().await;
        Flow::Continue
    }

    #[cast]
    async fn note(&mut self) {
        self.has_begun = true;
        self.journal.add('m');
        Cost {
            budget: self.cost.budget,
            ..Cost::default()
        }
        .pay()
        .await;
    }

    #[call]
    fn ping(&self) {}

    #[terminate]
    fn end(&self) {
        self.journal.add('t');
    }
}

fn busy(cost: Cost) -> (Start<Busy>, Journal, watch::Sender<bool>) {
    let journal = Journal::default();
    let (token, cancelled) = watch::channel(false);
    let start = Busy::start((journal.clone(), cost, cancelled));
    (start, journal, token)
}

fn queue_notes(server: &ServerRef<Busy>, count: usize) {
    for _ in 0..count {
        server.note().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c100_events_and_messages_take_turns_whatever_they_spend_of_the_budget() {
    let _node = Node::start_local().await;
    for budget in [0, 1, 3, 4, 127, 128] {
        let time = Duration::ZERO;
        let (start, journal, _token) = busy(Cost { time, budget });
        let server = start.await.unwrap();
        queue_notes(&server, 50);
        server.ping().await.unwrap();

        let text = journal.text();
        let runs = Vec::from_iter(text.split('m').map(str::len));
        assert_eq!(runs.len(), 51, "{budget}: {text}");
        for run in &runs[1..50] {
            assert!((1..=32).contains(run), "{budget}: {text}");
            assert!(budget > 0 || *run == 32, "{text}");
        }
        server.stop().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_handler_of_events_delays_a_call_only_once() {
    let _node = Node::start_local().await;
    let (start, _journal, _token) = busy(Cost::of_time(SECOND));
    let server = start.await.unwrap();
    server.note().unwrap();
    for _ in 0..40 {
        let begin = Instant::now();
        server.ping().await.unwrap();
        assert!(begin.elapsed() <= SECOND, "{:?}", begin.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c100_events_do_not_delay_the_backlog_of_a_server_that_stops() {
    let node = Node::start_local().await;
    for way in ["stop", "owner", "parent", "supervisor", "node"] {
        let (start, journal, _token) = busy(Cost::of_time(SECOND));
        let parent = Agent::start(|| ()).await.unwrap();
        let supervisor = DynamicSupervisor::builder().start().await.unwrap();
        let start = start.name(way);
        match way {
            "owner" => drop(start.owned_by(parent.pid()).await.unwrap()),
            "parent" => drop(start.link_with(parent.pid()).await.unwrap()),
            "supervisor" => {
                let child = ChildSpec::temporary("busy", start);
                supervisor.start_child(child).await.unwrap();
            }
            _ => drop(start.await.unwrap()),
        }
        let ended = node.local().ended(node.local().whereis(way).unwrap());
        for _ in 0..1_000 {
            Busy::at(way).note().unwrap();
        }
        sleep(MILLISECOND).await;

        match way {
            "stop" => Busy::stop(way).await.unwrap(),
            "owner" | "parent" => parent.stop().await.unwrap(),
            "supervisor" => supervisor.stop().await.unwrap(),
            _ => node.stop().await,
        }
        assert!(ended.await.is_orderly(), "{way}");
        assert_eq!(journal.text(), format!("meme{}t", "m".repeat(998)), "{way}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_token_overtakes_the_queue_and_terminate_still_runs() {
    let _node = Node::start_local().await;
    for is_also_stopped in [false, true] {
        let (start, journal, token) = busy(Cost::default());
        let server = start.await.unwrap();
        queue_notes(&server, 1_000);
        let skipped = server.ping().enqueue();
        token.send_replace(true);
        if is_also_stopped {
            server.stop().await.unwrap();
        }
        assert_eq!(skipped.await, Err(CallError::Exited(ExitReason::Normal)));
        assert_eq!(journal.text(), "t");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_with_endless_events_can_be_suspended_and_killed() {
    let node = Node::start_local().await;
    let (start, journal, _token) = busy(Cost::default());
    let server = start.await.unwrap();
    server.note().unwrap();
    server.ping().await.unwrap();

    server.inspect().suspend();
    let before = journal.text();
    sleep(SECOND).await;
    assert_eq!(server.inspect().state().await, Ok(None));
    assert_eq!(journal.text(), before);

    server.inspect().resume();
    server.ping().await.unwrap();
    server.ping().await.unwrap();
    assert!(journal.text().len() > before.len());
    let local = node.local();
    let killed = local.exit(local.pid(), server.pid(), ExitReason::Killed);
    killed.unwrap();
    assert_eq!(server.ended().await, ExitReason::Killed);
}

#[tokio::test]
async fn endless_events_leave_the_thread_to_other_servers() {
    let _node = Node::start_local().await;
    let (start, _journal, _token) = busy(Cost::default());
    let server = start.await.unwrap();
    server.note().unwrap();
    let neighbour = Agent::start(|| 0).await.unwrap();
    for _ in 0..20 {
        Agent::update(&neighbour, |count| *count += 1)
            .await
            .unwrap();
    }
    assert_eq!(Agent::get(&neighbour, |count| *count).await, Ok(20));
}

/// Waits for an item that its busy source never has.
struct Filter;

#[noex::server]
impl Filter {
    const fn init() -> Self {
        Self
    }

    #[next(then = handle_event)]
    async fn next_event(&mut self) {
        loop {
            consume_budget().await;
        }
    }

    const fn handle_event(&self, (): ()) {}

    #[call]
    const fn ping(&self) {}
}

#[tokio::test]
async fn a_wait_that_spends_the_whole_budget_does_not_starve_the_mailbox() {
    let _node = Node::start_local().await;
    let filter = Filter::start(()).await.unwrap();
    for _ in 0..10 {
        filter.ping().await.unwrap();
    }
    filter.stop().await.unwrap();
}

/// An event that needs no serde.
enum Order {
    Sleep(Duration),
    Fail,
    Panic,
    PanicInNext,
    Continue,
    Keep(ReplyTo<()>),
}

/// Does what its channel says.
struct Worker {
    orders: mpsc::Receiver<Order>,
    journal: Journal,
}

#[noex::server]
impl Worker {
    const fn init(orders: mpsc::Receiver<Order>, journal: Journal) -> Self {
        Self { orders, journal }
    }

    #[next(then = obey)]
    async fn next(&mut self) -> Order {
        match self.orders.recv().await {
            Some(Order::PanicInNext) => panic!("in next"),
            Some(order) => order,
            None => pending().await,
        }
    }

    async fn obey(&mut self, order: Order, cx: &mut Context<Self>) -> std::io::Result<()> {
        self.journal.add('e');
        match order {
            Order::Sleep(time) => sleep(time).await,
            Order::Fail => return Err(std::io::Error::other("no disk")),
            Order::Panic | Order::PanicInNext => panic!("in the handler"),
            Order::Continue => cx.continue_with(WorkerContinue::Follow { letter: 'c' }),
            Order::Keep(reply) => drop(reply),
        }
        Ok(())
    }

    #[continue_]
    fn follow(&self, letter: char) {
        self.journal.add(letter);
    }

    #[call]
    fn expire_after(&self, time: Duration, cx: &mut Context<Self>) {
        cx.set_idle_timeout(Some(time));
    }

    #[info]
    fn idle(&self, _info: Info) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }

    #[terminate]
    fn end(&self) {
        self.journal.add('t');
    }
}

async fn worker() -> (ServerRef<Worker>, mpsc::Sender<Order>, Journal) {
    let (tx, orders) = mpsc::channel(8);
    let journal = Journal::default();
    let server = Worker::start((orders, journal.clone())).await.unwrap();
    (server, tx, journal)
}

#[tokio::test(start_paused = true)]
async fn a_failure_of_an_event_ends_the_server_like_that_of_a_cast() {
    let _node = Node::start_local().await;
    for (order, cause, handled) in [
        (Order::Fail, "no disk", "et"),
        (Order::Panic, "in the handler", "e"),
        (Order::PanicInNext, "in next", ""),
    ] {
        let (server, orders, journal) = worker().await;
        assert!(orders.try_send(order).is_ok());
        let error = server.expire_after(SECOND).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
        assert!(server.ended().await.to_string().contains(cause));
        assert_eq!(journal.text(), handled);
    }
}

#[tokio::test(start_paused = true)]
async fn a_continuation_runs_before_the_next_event() {
    let _node = Node::start_local().await;
    let (server, orders, journal) = worker().await;
    for _ in 0..2 {
        assert!(orders.try_send(Order::Continue).is_ok());
    }
    server.expire_after(SECOND).await.unwrap();
    assert_eq!(journal.text(), "ecec");
}

#[tokio::test(start_paused = true)]
async fn events_restart_the_idle_timeout() {
    let _node = Node::start_local().await;
    let (server, orders, _journal) = worker().await;
    server.expire_after(2 * SECOND).await.unwrap();
    let begin = Instant::now();
    for _ in 0..5 {
        sleep(SECOND).await;
        assert!(orders.try_send(Order::Sleep(Duration::ZERO)).is_ok());
    }
    assert_eq!(server.ended().await, ExitReason::Normal);
    assert_eq!(begin.elapsed().as_secs(), 7);
}

/// Passes the reply handle of each call to a [`Worker`].
struct Relay(mpsc::Sender<Order>);

#[noex::server]
impl Relay {
    const fn init(orders: mpsc::Sender<Order>) -> Self {
        Self(orders)
    }

    #[call]
    fn pass(&self, reply: ReplyTo<()>) {
        assert!(self.0.try_send(Order::Keep(reply)).is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_handle_that_an_event_drops_fails_its_call_before_the_next_event() {
    let _node = Node::start_local().await;
    let (_server, orders, _journal) = worker().await;
    let relay = Relay::start(orders).await.unwrap();
    let begin = Instant::now();
    assert_eq!(relay.pass().await, Err(CallError::ReplyDropped));
    assert_eq!(begin.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn inspection_shows_an_event() {
    let node = Node::start_local().await;
    let (server, orders, _journal) = worker().await;
    node.local().trace(server.pid(), true);
    assert!(orders.try_send(Order::Sleep(2 * SECOND)).is_ok());

    for status in [Status::Handling, Status::Waiting] {
        sleep(3 * SECOND / 2).await;
        let info = node.local().process_info(server.pid()).unwrap();
        assert_eq!(info.status, status);
        assert_eq!(info.last_message, Some(MessageKind::Event));
        assert_eq!(info.traced_messages[0].kind, MessageKind::Event);
    }
    let summary = node.local().process_summary(server.pid());
    let summary = serde_json::to_value(summary).unwrap();
    assert_eq!(summary["last_message"], "Event");
}

/// Has calls in flight while it answers others later. It is written without the macro.
#[derive(Default)]
struct Fetcher {
    calls: FuturesUnordered<BoxFuture<'static, Result<(), CallError>>>,
    results: Vec<Result<(), CallError>>,
}

impl GenServer for Fetcher {
    type Args = ();
    type Call = ReplyTo<usize>;
    type Cast = ServerRef<Asker>;

    const OWN_EVENTS: Option<OwnEvents<Self>> = Some(OwnEvents::of::<Result<(), CallError>>());

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self::default())
    }

    async fn handle_call(&mut self, reply: ReplyTo<usize>, cx: &mut Context<Self>) -> Flow {
        let succeeded = self.results.iter().flatten().count();
        cx.spawn(async move {
            sleep(SECOND).await;
            reply.send(succeeded);
        });
        Flow::Continue
    }

    async fn handle_cast(&mut self, asker: ServerRef<Asker>, cx: &mut Context<Self>) -> Flow {
        let this = cx.this();
        let call = async move { asker.ask(this).fail_on_deadlock().await };
        self.calls.push(Box::pin(call));
        Flow::Continue
    }
}

impl HasEvents<Result<(), CallError>> for Fetcher {
    async fn next_event(&mut self) -> Result<(), CallError> {
        match self.calls.next().await {
            Some(result) => result,
            None => pending().await,
        }
    }

    async fn handle_event(&mut self, result: Result<(), CallError>, _: &mut Context<Self>) -> Flow {
        self.results.push(result);
        Flow::Continue
    }
}

struct Asker;

#[noex::server]
impl Asker {
    const fn init() -> Self {
        Self
    }

    #[call]
    async fn ask(&self, fetcher: ServerRef<Fetcher>) {
        fetcher.call(|reply| reply).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_polled_for_its_event_is_no_deadlock() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let fetcher = Fetcher::start(()).await.unwrap();
    fetcher.cast(Asker::start(()).await.unwrap()).unwrap();
    sleep(2 * SECOND).await;
    assert_eq!(fetcher.call(|reply| reply).await, Ok(1));
    assert_eq!(log.lines("deadlock"), [""; 0]);
}

/// Counts the ticks of an interval.
struct Clock {
    interval: tokio::time::Interval,
    ticks: u32,
}

#[noex::server]
impl Clock {
    fn init() -> Self {
        let interval = tokio::time::interval(SECOND);
        Self { interval, ticks: 0 }
    }

    #[next(then = count)]
    async fn tick(&mut self) {
        self.interval.tick().await;
    }

    const fn count(&mut self, (): ()) {
        self.ticks += 1;
    }

    #[call]
    const fn ticks(&self) -> u32 {
        self.ticks
    }
}

async fn host_clock() {
    let clock = ChildSpec::new("clock", || Clock::start(()).name(Global("clock")));
    let supervisor = DistributedSupervisor::builder("clocks").child(clock);
    supervisor.start().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_distributed_child_has_events_and_answers_other_nodes_after_each_host_ends() {
    let net = cluster(4).await;
    for host in ["a", "b", "c"] {
        net.run_on(host, host_clock()).await;
    }
    for (host, is_crash) in [("a", false), ("b", true)] {
        if is_crash {
            net.kill(host);
        } else {
            net.stop(host).await;
        }
        sleep(30 * SECOND).await;
        let ticks = async || net.run_on("d", Global("clock").ticks()).await.unwrap();
        let before = ticks().await;
        sleep(10 * SECOND).await;
        assert!((10..=11).contains(&(ticks().await - before)));
    }
}

#[tokio::test]
#[should_panic(expected = "Clock  event")]
async fn the_timeline_of_explore_shows_events() {
    let scenario = async |()| {
        sleep(3 * SECOND).await;
        assert_eq!(Global("clock").ticks().await, Ok(0));
    };
    let search = testing::explore(|| (), async |()| host_clock().await, scenario);
    search.faults([testing::Fault::Kill]).runs(1).await;
}
