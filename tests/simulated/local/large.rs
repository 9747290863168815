//! Servers with large states, arguments and futures. The tests abort if they overflow the stack.

#![expect(clippy::large_futures, reason = "the tests are about large futures")]
#![expect(clippy::panic, reason = "a server crashes on purpose")]

use std::hint::black_box;
use std::time::Duration;

use noex::observe::TraceContext;
use noex::prelude::*;
use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
use noex::testing;
use tokio::runtime::Builder;
use tokio::task::yield_now;

const STATE_SIZE: usize = 128 * 1024;
const FUTURE_SIZE: usize = 256 * 1024;

type Table = [u8; STATE_SIZE];

/// Runs `test` on a worker thread with tokio's default stack.
#[expect(clippy::disallowed_methods, reason = "the task starts the node")]
fn on_worker(test: impl Future<Output = ()> + Send + 'static) {
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .thread_stack_size(2 * 1024 * 1024)
        .enable_all()
        .build()
        .unwrap();
    let task = runtime.spawn(async {
        let _node = Node::start_local().await;
        test.await;
    });
    runtime.block_on(task).unwrap();
}

/// Returns `value`, from a future of `FUTURE_SIZE` bytes.
async fn through_buffer(value: u8) -> u8 {
    let buffer = [value; FUTURE_SIZE];
    yield_now().await;
    black_box(&buffer)[FUTURE_SIZE - 1]
}

/// Has a large state.
struct Cache(Table);

#[noex::server]
impl Cache {
    fn init(value: u8) -> Self {
        Self([value; STATE_SIZE])
    }

    #[call]
    fn last(&self) -> u8 {
        self.0[STATE_SIZE - 1]
    }

    #[cast]
    fn crash(&self) {
        panic!("told to crash");
    }
}

/// Has large arguments, and keeps them as its state.
struct Mirror(Table);

#[noex::server]
impl Mirror {
    fn init(table: Table) -> Self {
        Self(table)
    }

    #[call]
    fn first(&self) -> u8 {
        self.0[0]
    }
}

/// Each of its callbacks has a large future.
struct Parser(u8);

#[noex::server]
impl Parser {
    async fn init(value: u8) -> Self {
        Self(through_buffer(value).await)
    }

    #[call]
    async fn parsed(&self) -> u8 {
        through_buffer(self.0).await
    }

    #[cast]
    async fn parse(&mut self, value: u8, cx: &mut Context<Self>) {
        self.0 += through_buffer(value).await;
        cx.send_after(Duration::ZERO, value);
    }

    #[info]
    async fn remind(&mut self, value: u8) {
        through_buffer(value).await;
    }

    #[continue_]
    async fn warm_up(&mut self) {
        self.0 += through_buffer(1).await;
    }

    #[terminate]
    async fn flush(&mut self) {
        through_buffer(self.0).await;
    }
}

/// Has a large state and large futures, without the macro.
struct ByHand(Table);

impl GenServer for ByHand {
    type Args = u8;
    type Call = ReplyTo<u8>;
    type Cast = u8;

    async fn init(value: u8, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let value = through_buffer(value).await;
        Ok(Self([value; STATE_SIZE]))
    }

    async fn handle_call(&mut self, reply: ReplyTo<u8>, _cx: &mut Context<Self>) -> Flow {
        reply.send(through_buffer(self.0[0]).await);
        Flow::Continue
    }

    async fn handle_cast(&mut self, value: u8, _cx: &mut Context<Self>) -> Flow {
        self.0[0] += through_buffer(value).await;
        Flow::Continue
    }
}

struct Tile(Table);

#[noex::server(entity)]
impl Tile {
    fn init(key: u8) -> Self {
        Self([key; STATE_SIZE])
    }

    #[call]
    async fn colour(&self) -> u8 {
        through_buffer(self.0[0]).await
    }
}

#[derive(Serialize, Deserialize)]
struct Tally(u8);

#[noex::server(entity, durable, protocol = "large-tally")]
impl Tally {
    async fn init(key: u8) -> Self {
        Self(through_buffer(key).await)
    }

    #[call]
    async fn raise(&mut self) -> u8 {
        self.0 += through_buffer(1).await;
        self.0
    }
}

struct Scanner(Table);

impl GenStateMachine for Scanner {
    type Args = u8;
    type State = ();
    type Call = ReplyTo<u8>;
    type Cast = ();

    async fn init(value: u8, _cx: &mut StateContext<Self>) -> Result<(Self, ()), ExitReason> {
        Ok((Self([value; STATE_SIZE]), ()))
    }

    async fn handle_event(
        &mut self,
        _state: &(),
        event: Event<Self>,
        _cx: &mut StateContext<Self>,
    ) -> Transition<Self> {
        if let Event::Call(reply) = event {
            reply.send(through_buffer(self.0[0]).await);
        }
        Transition::keep()
    }
}

struct Device(Table);

#[noex::server(blocking)]
impl Device {
    fn init(value: u8) -> Self {
        Self([value; STATE_SIZE])
    }

    #[call]
    fn register(&self) -> u8 {
        self.0[0]
    }
}

#[test]
fn contract_c98_a_server_can_have_a_large_state() {
    on_worker(async {
        let cache = Cache::start(7).await.unwrap();
        assert_eq!(cache.last().await, Ok(7));
        cache.stop().await.unwrap();
    });
}

#[test]
fn contract_c98_a_server_can_have_large_arguments() {
    on_worker(async {
        let start = Mirror::start([7; STATE_SIZE]).name("mirror").link();
        let mirror = start.timeout(Duration::from_mins(1)).await.unwrap();
        assert_eq!(mirror.first().await, Ok(7));
    });
}

#[test]
fn contract_c98_each_callback_can_have_a_large_future() {
    on_worker(async {
        let parser = Parser::start(1).await.unwrap();
        parser.parse(5).unwrap();
        assert_eq!(parser.parsed().await, Ok(7));
        assert_eq!(TraceContext::new().scope(parser.parsed()).await, Ok(7));
        parser.stop().await.unwrap();
    });
}

#[test]
fn contract_c98_a_server_without_the_macro_can_be_large() {
    on_worker(async {
        let server = ByHand::start(2).await.unwrap();
        server.cast(5).unwrap();
        assert_eq!(server.call(|reply| reply).await, Ok(7));
        server.stop().await.unwrap();
    });
}

#[test]
fn contract_c98_a_supervisor_starts_and_restarts_large_servers() {
    on_worker(async {
        let inner = || {
            let cache = || Cache::start(1).name("cache");
            let mirror = || Mirror::start([2; STATE_SIZE]).name("mirror");
            let parser = || Parser::start(2).name("parser");
            Supervisor::builder()
                .child(ChildSpec::new("cache", cache))
                .child(ChildSpec::new("mirror", mirror))
                .child(ChildSpec::new("parser", parser))
                .start()
        };
        let outer = Supervisor::builder().child(ChildSpec::supervisor("inner", inner));
        let supervisor = outer.start().await.unwrap();

        Cache::at("cache").crash().unwrap();
        assert_eq!(Cache::at("cache").last().await, Ok(1));
        assert_eq!(Mirror::at("mirror").first().await, Ok(2));
        assert_eq!(Parser::at("parser").parsed().await, Ok(3));
        supervisor.stop().await.unwrap();
    });
}

#[test]
fn contract_c98_an_entity_can_be_large() {
    on_worker(async {
        Tile::host(()).await.unwrap();
        assert_eq!(Tile::of(7_u8).colour().await, Ok(7));
        Tile::of(7_u8).stop().await.unwrap();
    });
}

// The thread of a test has the same stack as a worker.
#[tokio::test(start_paused = true)]
async fn contract_c98_a_durable_entity_can_have_large_futures() {
    let _node = testing::node().await;
    Tally::host(()).await.unwrap();
    assert_eq!(Tally::of(5_u8).raise().await, Ok(6));
    Tally::of(5_u8).stop().await.unwrap();
    assert_eq!(Tally::of(5_u8).raise().await, Ok(7));
}

#[test]
fn contract_c98_a_state_machine_can_be_large() {
    on_worker(async {
        let scanner = Scanner::start(7).await.unwrap();
        assert_eq!(scanner.call(|reply| reply).await, Ok(7));
        scanner.stop().await.unwrap();
    });
}

#[test]
fn contract_c98_a_blocking_server_can_have_a_large_state() {
    on_worker(async {
        let device = Device::start(7).await.unwrap();
        assert_eq!(device.register().await, Ok(7));
        device.stop().await.unwrap();
    });
}

/// Has large futures for its events.
struct Listener(u8);

#[noex::server]
impl Listener {
    const fn init() -> Self {
        Self(0)
    }

    #[next(then = keep)]
    async fn scan(&mut self) -> u8 {
        through_buffer(7).await
    }

    async fn keep(&mut self, value: u8) -> Flow {
        self.0 = through_buffer(value).await;
        Flow::Stop(ExitReason::error(self.0))
    }
}

#[test]
fn the_events_of_a_server_can_have_large_futures() {
    on_worker(async {
        let listener = Listener::start(()).spawn().unwrap();
        assert_eq!(listener.ended().await, ExitReason::error(7));
    });
}
