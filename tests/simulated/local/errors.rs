//! Errors of handlers and of supervised tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use anyhow::Context as _;
use futures_util::stream;
use noex::prelude::*;
use noex::testing;
use noex_testkit::eventually;
use test_servers::log::Log;

const CAUSES: &str = "no port: invalid digit found in string";

fn port(text: &str) -> anyhow::Result<u16> {
    text.parse().context("no port")
}

#[derive(Serialize, Deserialize)]
enum Way {
    Cast,
    Info,
    Continue,
}

struct Parser;

#[noex::server]
impl Parser {
    fn init() -> Self {
        Self
    }

    #[cast]
    fn parse(&self, way: Way, text: String, cx: &mut Context<Self>) -> anyhow::Result<()> {
        match way {
            Way::Cast => _ = port(&text)?,
            Way::Info => _ = cx.attach(stream::iter([text])),
            Way::Continue => cx.continue_with(ParserContinue::Later { text }),
        }
        Ok(())
    }

    #[info]
    async fn item(&mut self, text: String) -> Result<(), Box<dyn std::error::Error>> {
        port(&text)?;
        Ok(())
    }

    #[continue_]
    fn later(&self, text: String) -> Result<Flow, ExitReason> {
        port(&text).map_err(ExitReason::error)?;
        Ok(Flow::Stop(ExitReason::Shutdown))
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c88_an_error_of_a_handler_ends_its_server_with_the_causes() {
    for way in [Way::Cast, Way::Info, Way::Continue] {
        let (log, _guard) = Log::start();
        let _node = Node::start_local().await;
        let parser = Parser::start(()).await.unwrap();
        parser.parse(way, "x".into()).unwrap();
        let reason = tokio::time::timeout(noex_testkit::TIMEOUT, parser.ended()).await;
        assert_eq!(reason, Ok(ExitReason::error(CAUSES)));
        assert_eq!(log.counts(CAUSES), [1]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_ok_continues_unless_its_flow_stops() {
    let _node = Node::start_local().await;
    let parser = Parser::start(()).await.unwrap();
    parser.parse(Way::Cast, "80".into()).unwrap();
    parser.parse(Way::Continue, "80".into()).unwrap();
    assert_eq!(parser.ended().await, ExitReason::Shutdown);
}

#[tokio::test(start_paused = true)]
async fn a_supervisor_logs_the_error_of_a_handler_and_restarts_its_server() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let child = ChildSpec::new("parser", || Parser::start(()).name("parser"));
    let root = Supervisor::builder().child(child.restart(Restart::Transient));
    root.start().await.unwrap();
    let holder = || node.local().whereis("parser");
    let first = holder();

    Parser::at("parser").parse(Way::Cast, "x".into()).unwrap();
    eventually("it restarts", async || {
        holder().is_some() && holder() != first
    })
    .await;
    assert_eq!(log.counts(CAUSES), [1]);
}

#[derive(Serialize, Deserialize)]
struct Tally(u32);

#[noex::server(entity, durable, protocol = "tally")]
impl Tally {
    fn init(_key: u8) -> Self {
        Self(0)
    }

    #[cast]
    fn add_and_fail(&mut self) -> Result<(), &'static str> {
        self.0 += 1;
        Err("too late")
    }

    #[call]
    fn send(&self, to: u8, cx: &mut Context<Self>) {
        cx.deliver(Self::of(to)).add_and_fail();
    }

    #[call]
    fn get(&self) -> u32 {
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_handler_that_returns_an_error_commits_and_is_not_retried() {
    let (log, _guard) = Log::start();
    let _node = testing::node().await;
    Tally::host(()).await.unwrap();
    Tally::of(1).send(2).await.unwrap();
    testing::delivered().await;
    assert_eq!(Tally::of(2).get().await, Ok(1));
    assert_eq!(log.counts("too late"), [1], "{:#?}", log.lines(""));
}

#[tokio::test(start_paused = true)]
async fn contract_c88_a_task_is_restarted_until_it_returns_no_error() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let runs = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&runs);
    let task = ChildSpec::try_task("acceptor", move || {
        let text = ["x", "80"][counted.fetch_add(1, SeqCst) as usize];
        async move { port(text).map(drop) }
    });
    let root = Supervisor::builder().child(task.significant());
    let root = root.auto_shutdown(noex::supervisor::AutoShutdown::AnySignificant);
    assert_eq!(run_application(root).await, Ok(()));
    assert_eq!(runs.load(SeqCst), 2);
    assert_eq!(log.counts(CAUSES), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_program_whose_task_keeps_failing_ends_and_logs_the_error() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let task = ChildSpec::try_task("acceptor", async || port("x").map(drop));
    let error = run_application(Supervisor::builder().child(task))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("acceptor"), "{error}");
    assert!(!log.lines(CAUSES).is_empty());
}
