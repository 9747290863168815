//! Servers that are started without `.await`, and servers that run in a span.

#![expect(clippy::panic, reason = "a server crashes on purpose")]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use noex::gen_server::{NodeLocal, Start};
use noex::observe::TraceContext;
use noex::prelude::*;
use noex::testing;
use serde::{Deserialize, Serialize};
use test_servers::log::Log;
use tokio::time::sleep;
use tracing::{info, info_span};

const SECOND: Duration = Duration::from_secs(1);

/// How `init` ends.
#[derive(Debug, Clone, Copy)]
enum Init {
    Succeeds,
    Fails,
    Panics,
    Spins,
}

struct Counter(u32);

#[noex::server]
impl Counter {
    async fn init(delay: Duration, init: Init) -> Result<Self, ExitReason> {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        match init {
            Init::Succeeds => Ok(Self(0)),
            Init::Fails => Err(ExitReason::error("no disk")),
            Init::Panics => panic!("no disk"),
            Init::Spins => loop {
                tokio::task::coop::consume_budget().await;
            },
        }
    }

    #[cast]
    const fn add(&mut self, amount: u32) {
        self.0 += amount;
    }

    #[call]
    const fn get(&self) -> u32 {
        self.0
    }
}

fn counter(init: Init) -> Start<Counter> {
    Counter::start((SECOND, init))
}

#[tokio::test(start_paused = true)]
async fn contract_c100_a_spawned_server_has_its_names_at_once_and_its_messages_wait_for_init() {
    let _node = Node::start_local().await;
    let start = counter(Init::Succeeds).name("local").name(Global("global"));
    let server = start.spawn().unwrap();
    server.add(1).unwrap();
    Counter::at("local").add(2).unwrap();
    Counter::at(Global("global")).add(4).unwrap();
    assert_eq!(server.get().await, Ok(7));

    server.stop().await.unwrap();
    assert_eq!(server.get().await, Err(CallError::NoProcess));
}

#[tokio::test(start_paused = true)]
async fn any_number_of_servers_are_spawned_in_one_poll_and_no_init_runs_in_the_caller() {
    let _node = Node::start_local().await;
    let count = Arc::new(Mutex::new(0));
    let mut agents = Vec::new();
    {
        let _locked = count.lock().unwrap();
        for _ in 0..1_000 {
            let count = Arc::clone(&count);
            let start = Agent::start(move || *count.try_lock().unwrap() += 1);
            agents.push(start.spawn().unwrap());
        }
    }
    for agent in agents {
        agent.stop().await.unwrap();
        assert_eq!(agent.ended().await, ExitReason::Normal);
    }
    assert_eq!(*count.lock().unwrap(), 1_000);
}

#[tokio::test(start_paused = true)]
async fn the_errors_that_are_known_at_once_are_returned_and_leave_nothing_behind() {
    let error_of = |start: Start<Counter>| start.spawn().unwrap_err();
    assert_eq!(error_of(counter(Init::Succeeds)), StartError::NoNode);

    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let holder = Agent::start(|| ()).name("taken").await.unwrap();
    let start = counter(Init::Panics).name("free").name("taken");
    let error = error_of(start.owned_by(holder.pid()));
    assert_eq!(error, StartError::AlreadyStarted(holder.pid()));
    assert_eq!(node.local().whereis("free"), None);
    assert_eq!(
        error_of(counter(Init::Panics).name("")),
        StartError::InvalidName
    );

    sleep(2 * SECOND).await;
    holder.stop().await.unwrap();
    let error = error_of(counter(Init::Panics).owned_by(holder.pid()));
    assert!(error.to_string().ends_with("has exited"), "{error}");
    assert_eq!(log.lines("WARN"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn contract_c100_a_failed_init_reaches_calls_ended_and_the_log() {
    for (start, cause) in [
        (counter(Init::Fails), "no disk"),
        (counter(Init::Panics), "no disk"),
        (
            counter(Init::Succeeds).timeout(SECOND / 2),
            "init timed out",
        ),
    ] {
        let (log, _guard) = Log::start();
        let node = Node::start_local().await;
        let server = start.name("counter").spawn().unwrap();
        let early = server.get().await;
        let reason = server.ended().await;
        assert!(reason.to_string().contains(cause), "{reason}");

        let exited = Err(CallError::Exited(reason));
        assert_eq!(early, exited);
        assert_eq!(server.get().await, exited);
        assert_eq!(server.get().enqueue().await, exited);
        assert_eq!(node.local().whereis("counter"), None);

        let warnings = log.lines("WARN");
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        for part in ["init failed", cause, "Counter", "counter"] {
            assert!(warnings[0].contains(part), "{warnings:?}");
        }
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_races_with_a_failing_init_always_gets_the_reason() {
    let _node = Node::start_local().await;
    for round in 0..1_000 {
        let init = [Init::Fails, Init::Panics][usize::from(round % 10 == 0)];
        let server = Counter::start((Duration::ZERO, init)).spawn().unwrap();
        for _ in 0..round {
            std::hint::spin_loop();
        }
        let error = server.get().await.unwrap_err();
        assert_eq!(error, CallError::Exited(server.ended().await));
    }
}

#[tokio::test(start_paused = true)]
async fn casts_that_wait_for_a_failing_init_are_logged_with_its_reason() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let server = counter(Init::Fails).spawn().unwrap();
    server.add(1).unwrap();
    server.ended().await;
    let lines = log.lines("dropped=1");
    assert!(lines[0].contains("no disk"), "{lines:?}");
}

#[tokio::test]
async fn the_timeout_ends_an_init_that_always_spends_its_whole_budget() {
    let _node = Node::start_local().await;
    let start = Counter::start((Duration::ZERO, Init::Spins)).timeout(SECOND / 100);
    let error = start.spawn().unwrap().get().await.unwrap_err();
    assert_eq!(error, CallError::Exited(StartError::Timeout.into()));
}

#[tokio::test(start_paused = true)]
async fn the_timeout_only_limits_init() {
    let _node = Node::start_local().await;
    let server = counter(Init::Succeeds).timeout(2 * SECOND).spawn().unwrap();
    sleep(10 * SECOND).await;
    assert_eq!(server.get().await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn a_failed_init_reaches_the_parent_only_if_the_start_is_not_awaited() {
    let _node = Node::start_local().await;
    let parent = Agent::start(|| ()).await.unwrap();
    let awaited = counter(Init::Fails).owned_by(parent.pid()).await;
    assert_eq!(
        awaited.unwrap_err(),
        StartError::Init(ExitReason::error("no disk"))
    );
    assert_eq!(Agent::get(&parent, |()| ()).await, Ok(()));

    counter(Init::Fails).owned_by(parent.pid()).spawn().unwrap();
    assert_eq!(parent.ended().await, ExitReason::error("no disk"));
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_stops_during_init_waits_for_the_messages_of_its_child() {
    let node = Node::start_local().await;
    let parent = Agent::start(|| ()).await.unwrap();
    let start = counter(Init::Succeeds).owned_by(parent.pid());
    let child = start.spawn().unwrap();
    child.add(3).unwrap();
    let answer = child.get().enqueue();
    parent.stop().await.unwrap();
    assert!(!node.local().is_alive(child.pid()));
    assert_eq!(answer.await, Ok(3));
}

#[test]
fn a_thread_without_a_runtime_spawns_a_server_on_a_node() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let node = runtime.block_on(Node::start_local());
    let start = Counter::start((Duration::ZERO, Init::Succeeds)).timeout(60 * SECOND);
    let server = start.on(node.local()).spawn().unwrap();
    server.add(5).unwrap();
    assert_eq!(runtime.block_on(server.get()), Ok(5));
}

#[derive(Serialize, Deserialize)]
struct Account(u32);

#[noex::server(durable, protocol = "spawned_account")]
impl Account {
    const fn init() -> Self {
        Self(0)
    }

    #[call]
    const fn deposit(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn a_spawned_durable_server_loads_its_state_and_reports_a_taken_name_at_once() {
    let net = testing::cluster(1).await;
    let spawn = || Account::start(()).name("account").spawn();
    let without_store = net.run_on("a", async { spawn().unwrap().deposit().await });
    let error = without_store.await.unwrap_err();
    assert!(error.to_string().contains("store"), "{error}");

    net.open_store("a").await.unwrap();
    net.run_on("a", async {
        for balance in 1..=2 {
            let account = spawn().unwrap();
            let second = spawn().unwrap_err();
            assert_eq!(second, StartError::AlreadyStarted(account.pid()));
            assert_eq!(account.deposit().await, Ok(balance));
            account.stop().await.unwrap();
        }
    })
    .await;
}

/// Logs a line in each callback.
struct Talker {
    has_event: bool,
}

#[noex::server]
impl Talker {
    async fn init(cx: &mut Context<Self>) -> Self {
        info!("says init");
        sleep(SECOND).await;
        info!("says more");
        cx.send_after(SECOND, 0_u8);
        Self { has_event: true }
    }

    #[continue_]
    fn begin(&self) {
        info!("says continue");
    }

    #[next(then = handle_event)]
    async fn next_event(&mut self) {
        if !std::mem::take(&mut self.has_event) {
            std::future::pending::<()>().await;
        }
    }

    fn handle_event(&self, (): ()) {
        info!("says event");
    }

    #[info]
    fn timer(&self, _zero: u8) {
        info!("says info");
    }

    #[call]
    fn talk(&self) {
        info!("says call");
    }

    #[terminate]
    fn end(&self) {
        info!("says terminate");
    }
}

#[tokio::test(start_paused = true)]
async fn a_span_covers_all_callbacks_and_contains_the_span_of_a_traced_call() {
    for is_awaited in [true, false] {
        let (log, _guard) = Log::start();
        let node = Node::start_local().await;
        let start = Talker::start(()).span(info_span!("session", user = "ann"));
        let talker = if is_awaited {
            start.await
        } else {
            start.spawn()
        };
        let talker = talker.unwrap();
        sleep(3 * SECOND).await;
        TraceContext::default().scope(talker.talk()).await.unwrap();
        info!("the caller");
        node.stop().await;

        let lines = log.lines("says");
        assert_eq!(lines.len(), 7, "{lines:#?}");
        assert!(lines.iter().all(|line| line.contains(r#"user="ann""#)));
        assert!(log.lines("says call")[0].contains("}:request{"));
        assert!(!log.lines("the caller")[0].contains("session"));
    }
}

struct OnItsThread;

#[noex::server(blocking)]
impl OnItsThread {
    const fn init() -> Self {
        Self
    }

    #[call]
    fn talk(&self, subscriber: NodeLocal<tracing::Dispatch>) {
        tracing::dispatcher::with_default(&subscriber.0, || info!("says call"));
    }
}

#[tokio::test]
async fn a_span_covers_the_thread_of_a_blocking_server() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let start = OnItsThread::start(()).span(info_span!("session", user = "ann"));
    let server = start.spawn().unwrap();
    let subscriber = tracing::dispatcher::get_default(Clone::clone);
    server.talk(NodeLocal(subscriber)).await.unwrap();
    assert!(log.lines("says call")[0].contains(r#"user="ann""#));
}
