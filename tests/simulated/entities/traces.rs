//! Which messages carry a trace and its baggage, without a propagator. `tests/real/examples` has the
//! exported spans.

use std::cell::RefCell;
use std::time::Duration;

use noex::blocking::{BlockingContext, BlockingServer};
use noex::observe::{TraceContext, TraceParent};
use noex::prelude::*;
use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
use noex::testing::{TestCluster, cluster};
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::sleep;

// All nodes of a test run on one thread.
thread_local! {
    /// What has run, and for which tenant.
    static SEEN: RefCell<Vec<String>> = RefCell::default();
}

fn tenant() -> Option<String> {
    TraceContext::current()?.baggage("tenant")
}

fn see(what: &str) {
    let tenant = tenant().unwrap_or_else(|| "nobody".into());
    tracing::info!("saw {what}");
    SEEN.with_borrow_mut(|it| it.push(format!("{what} for {tenant}")));
}

/// Returns what has run after a while, sorted.
async fn seen() -> Vec<String> {
    sleep(secs(3)).await;
    let mut seen = SEEN.take();
    seen.sort();
    seen
}

async fn as_tenant<F: IntoFuture>(name: &str, future: F) -> F::Output {
    let trace = TraceContext::new().with_baggage("tenant", name);
    trace.scope(future.into_future()).await
}

#[derive(Serialize, Deserialize)]
struct Relay;

struct Later;

#[noex::server(entity, movable)]
impl Relay {
    fn init(key: u32, cx: &mut Context<Self>) -> Self {
        if key == 0 {
            tracing::info!("in init");
            cx.cast_after(
                millis(1),
                RelayCast::Note {
                    what: "init".into(),
                },
            );
        }
        Self
    }

    #[call]
    fn ask(&self, _padding: String) -> Option<String> {
        tenant()
    }

    #[cast]
    fn note(&self, what: String) {
        see(&what);
    }

    #[cast]
    async fn rest(&self, time: Duration) {
        sleep(time).await;
    }

    #[call]
    async fn fan_out(&self, cx: &mut Context<Self>) {
        cx.cast_after(
            millis(1),
            RelayCast::Note {
                what: "timer".into(),
            },
        );
        cx.send_after(millis(1), Later);
        let what = "continue".into();
        cx.continue_with(RelayContinue::Continued { what });
        cx.spawn(async { see("own task") });
        Task::spawn(async { see("task") }).await.unwrap();
        cx.cast_interval(secs(2), || RelayCast::Note {
            what: "interval".into(),
        });
    }

    #[info]
    fn info(&self, _later: Later) {
        see("info");
    }

    #[continue_]
    fn continued(&self, what: String) {
        see(&what);
    }

    /// Goes on until it has no trace.
    #[cast]
    fn again(&self, after: Option<Duration>, cx: &mut Context<Self>) {
        see("again");
        match (tenant(), after) {
            (Some(_), Some(delay)) => drop(cx.cast_after(delay, RelayCast::Again { after })),
            (Some(_), None) => cx.this().again(None).unwrap(),
            (None, _) => {}
        }
    }

    #[call]
    fn poll_hourly(&self, cx: &mut Context<Self>) {
        cx.spawn(async {
            see("first poll");
            sleep(secs(3_600)).await;
            see("second poll");
        });
    }
}

#[derive(Serialize, Deserialize)]
struct Vault(u32);

#[noex::server(entity, durable, protocol = "traces.vault")]
impl Vault {
    fn init(_key: u32) -> Self {
        Self(0)
    }

    #[call]
    fn fan_out(&mut self, cx: &mut Context<Self>) {
        self.0 += 1;
        Relay::of(1).note("held cast".into()).unwrap();
        cx.deliver(Self::of(2)).note("message".into());
        cx.schedule("later", secs(1)).note("timer".into());
        cx.spawn(async { see("task") });
    }

    #[call]
    fn send_too_much(&mut self, to: ServerRef<Relay>) {
        self.0 += 1;
        to.note("x".repeat(17 << 20)).unwrap();
    }

    #[call]
    fn ask(&self) -> Option<String> {
        tenant()
    }

    #[cast]
    fn note(&self, what: String) {
        see(&what);
    }
}

/// Returns a cluster in which `b` hosts all entities.
async fn hosted_on_b() -> TestCluster {
    let net = cluster(3).await;
    net.open_store("b").await.unwrap();
    net.run_on("b", Relay::host(())).await.unwrap();
    net.run_on("b", Vault::host(())).await.unwrap();
    net.settle().await;
    net
}

#[tokio::test(start_paused = true)]
async fn contract_c75_calls_and_casts_carry_the_baggage_on_any_node() {
    let net = hosted_on_b().await;
    for (node, key) in [("a", 1), ("b", 2)] {
        // The first message waits for its entity, and the others find it running.
        let send = async {
            let relay = Relay::of(key);
            relay.note("first".into()).unwrap();
            for size in [0, 100_000] {
                assert_eq!(relay.ask("x".repeat(size)).await.unwrap().unwrap(), "acme");
            }
            relay.note("cast".into()).unwrap();
            let waiting = RelayCast::Note {
                what: "cast_wait".into(),
            };
            Relay::cast_wait(&relay, waiting).await.unwrap();
            let with_id = Vault::of(key).ask().id("a").await;
            assert_eq!(with_id.unwrap().unwrap(), "acme");
        };
        net.run_on(node, as_tenant("acme", send)).await;
        let untraced = async { Relay::of(key).note("untraced".into()).unwrap() };
        net.run_on(node, untraced).await;
        assert_eq!(
            seen().await,
            [
                "cast for acme",
                "cast_wait for acme",
                "first for acme",
                "untraced for nobody"
            ]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c75_timers_and_tasks_carry_the_baggage_but_intervals_and_init_do_not() {
    let net = hosted_on_b().await;
    let call = async { Relay::of(0).fan_out().await.unwrap() };
    net.run_on("b", as_tenant("acme", call)).await;
    assert_eq!(
        seen().await,
        [
            "continue for acme",
            "info for acme",
            "init for nobody",
            "interval for nobody",
            "own task for acme",
            "task for acme",
            "timer for acme",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c75_what_waits_for_a_commit_keeps_the_trace_of_its_own_handler() {
    let net = hosted_on_b().await;
    let call = async || Vault::of(1).fan_out().await.unwrap();
    let both = async { tokio::join!(call(), as_tenant("acme", call())) };
    net.run_on("a", both).await;
    // The second timer has replaced the first one.
    assert_eq!(
        seen().await,
        [
            "held cast for acme",
            "held cast for nobody",
            "message for acme",
            "message for nobody",
            "task for acme",
            "task for nobody",
            "timer for acme",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c75_casts_keep_their_baggage_when_their_entity_moves() {
    let net = hosted_on_b().await;
    net.run_on("a", Relay::of(1).ask(String::new()))
        .await
        .unwrap();
    let send = async |node: &str| {
        let cast = async { Relay::of(1).note(format!("from {node}")).unwrap() };
        net.run_on(node, as_tenant(node, cast)).await;
    };
    net.run_on("c", Relay::host(())).await.unwrap();
    let keep_busy = async { Relay::of(1).rest(secs(1)).unwrap() };
    net.run_on("b", keep_busy).await;
    let during = async {
        for _ in 0..20 {
            send("a").await;
            sleep(millis(100)).await;
        }
    };
    send("b").await;
    tokio::join!(net.stop("b"), during);
    let expected = [["from a for a"; 20].as_slice(), &["from b for b"]].concat();
    assert_eq!(seen().await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_keeps_itself_busy_leaves_the_trace() {
    let net = hosted_on_b().await;
    for (after, traced) in [(None, 64), (Some(millis(1)), 4)] {
        let cast = async { Relay::of(1).again(after).unwrap() };
        net.run_on("a", as_tenant("acme", cast)).await;
        let expected = [vec!["again for acme"; traced], vec!["again for nobody"]];
        assert_eq!(seen().await, expected.concat());
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_leaves_the_trace_after_an_hour() {
    let _node = Node::start_local().await;
    let relay = Relay::start(1).await.unwrap();
    as_tenant("acme", relay.poll_hourly()).await.unwrap();
    sleep(secs(3_600)).await;
    assert_eq!(
        seen().await,
        ["first poll for acme", "second poll for nobody"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_server_does_not_join_the_trace_that_starts_it() {
    let _node = Node::start_local().await;
    let (log, _guard) = Log::start();
    let start = async {
        let relay = Relay::start(0).await.unwrap();
        tracing::info!("after the start");
        relay
    };
    let _relay = as_tenant("outer", as_tenant("acme", start)).await;
    assert_eq!(seen().await, ["init for nobody"]);
    assert!(!log.lines("in init")[0].contains("trace_id"));
    assert!(log.lines("after the start")[0].contains("tenant=acme"));
}

#[tokio::test]
async fn the_scope_of_a_traceparent_keeps_the_baggage_of_the_same_trace_only() {
    let nested = async {
        let same = TraceParent::current().unwrap();
        let other = TraceParent::random();
        let look = async || (TraceParent::current().unwrap(), tenant());
        assert_eq!(same.scope(look()).await, (same, Some("acme".into())));
        assert_eq!(other.scope(look()).await, (other, None));
        let inner = other.scope(as_tenant("inner", look())).await;
        assert!(inner.0 != other && inner.1.unwrap() == "inner");
    };
    as_tenant("acme", nested).await;
    assert_eq!(TraceContext::current(), None);
}

struct Door;

impl GenStateMachine for Door {
    type Args = ();
    type State = bool;
    type Call = ();
    type Cast = String;

    async fn init((): (), _cx: &mut StateContext<Self>) -> Result<(Self, bool), ExitReason> {
        Ok((Self, false))
    }

    async fn handle_event(
        &mut self,
        is_open: &bool,
        event: Event<Self>,
        _cx: &mut StateContext<Self>,
    ) -> Transition<Self> {
        match &event {
            Event::Cast(it) if it == "open" => Transition::to(true).state_timeout(secs(1)),
            Event::Cast(_) if !is_open => Transition::keep().postpone(event),
            Event::Cast(_) => {
                see("knock");
                Transition::keep().timeout("leave", secs(2))
            }
            other => {
                see(&format!("{other:?}"));
                Transition::keep()
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn postponed_events_and_time_outs_of_a_state_machine_keep_their_own_traces() {
    let _node = Node::start_local().await;
    let door = Door::start(()).await.unwrap();
    for (name, cast) in [("guest", "knock"), ("porter", "open")] {
        as_tenant(name, async { door.cast(cast.into()).unwrap() }).await;
    }
    assert_eq!(
        seen().await,
        [
            "StateTimeout for porter",
            "Timeout(\"leave\") for guest",
            "knock for guest"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_postponed_event_without_a_trace_does_not_join_that_of_a_later_message() {
    let _node = Node::start_local().await;
    let (log, _guard) = Log::start();
    let door = Door::start(()).await.unwrap();
    door.cast("knock".into()).unwrap();
    as_tenant("porter", async { door.cast("open".into()).unwrap() }).await;
    assert_eq!(
        seen().await,
        [
            "StateTimeout for porter",
            "Timeout(\"leave\") for nobody",
            "knock for nobody"
        ]
    );
    assert!(!log.lines("saw knock")[0].contains("porter"));
}

#[tokio::test(start_paused = true)]
async fn the_warning_about_a_dropped_cast_has_the_trace_of_its_handler() {
    let net = hosted_on_b().await;
    let (log, _guard) = Log::start();
    let relay = net.run_on("a", Relay::start(1)).await.unwrap();
    let call = async { Vault::of(1).send_too_much(relay.clone()).await.unwrap() };
    net.run_on("a", as_tenant("acme", call)).await;
    sleep(secs(10)).await;
    let lines = log.lines("cast of a durable server dropped");
    assert!(lines[0].contains("trace_id") && lines[0].contains("tenant=acme"));
}

/// Counts its casts, and those of them that have baggage.
#[derive(Serialize, Deserialize)]
struct Tally(usize, usize);

#[noex::server(entity, movable)]
impl Tally {
    fn init(_key: u32) -> Self {
        Self(0, 0)
    }

    /// The first casts outlast a stop, so that the others are still in the mailbox when it moves.
    #[cast]
    async fn add(&mut self) {
        if self.0 < 30 {
            sleep(secs(1)).await;
        }
        let has_baggage = |it: TraceContext| it.baggage_text().is_some();
        self.0 += 1;
        self.1 += usize::from(TraceContext::current().is_some_and(has_baggage));
    }

    #[call]
    fn counts(&self) -> (usize, usize) {
        (self.0, self.1)
    }
}

#[tokio::test(start_paused = true)]
async fn a_mailbox_with_too_much_baggage_moves_with_all_of_its_casts() {
    let net = cluster(2).await;
    net.run_on("b", Tally::host(())).await.unwrap();
    net.settle().await;
    net.run_on("b", Tally::of(1).counts()).await.unwrap();
    let send = async { (0..2_200).for_each(|_| Tally::of(1).add().unwrap()) };
    net.run_on("b", as_tenant(&"x".repeat(8_185), send)).await;
    net.run_on("a", Tally::host(())).await.unwrap();
    net.settle().await;
    net.stop("b").await;
    let counts = async { Tally::of(1).counts().timeout(secs(60)).await };
    let (all, with_baggage) = net.run_on("a", counts).await.unwrap();
    assert_eq!(all, 2_200);
    assert!((2_000..all).contains(&with_baggage), "{with_baggage}");
}

#[tokio::test(start_paused = true)]
async fn baggage_counts_for_the_casts_that_wait_for_a_host() {
    let net = cluster(1).await;
    let flood = async { (0..5_000).find_map(|_| Relay::of(1).rest(millis(0)).err()) };
    let refused = net.run_on("a", as_tenant(&"x".repeat(8_000), flood)).await;
    assert!(matches!(refused, Some(noex::CastError::Full(_))));
}

/// Remembers the tenant of its last cast.
struct Solver(Option<String>);

impl BlockingServer for Solver {
    type Args = ();
    type Call = ReplyTo<[Option<String>; 2]>;
    type Cast = ();

    fn init((): (), _cx: &mut BlockingContext<Self>) -> Result<Self, ExitReason> {
        Ok(Self(None))
    }

    fn handle_call(&mut self, reply: Self::Call, _cx: &mut BlockingContext<Self>) -> Flow {
        reply.send([self.0.take(), tenant()]);
        Flow::Continue
    }

    fn handle_cast(&mut self, (): (), _cx: &mut BlockingContext<Self>) -> Flow {
        self.0 = tenant();
        Flow::Continue
    }
}

#[tokio::test]
async fn the_thread_of_a_blocking_server_has_the_baggage() {
    let _node = Node::start_local().await;
    let solver = Solver::start(()).await.unwrap();
    as_tenant("first", async { solver.cast(()).unwrap() }).await;
    let tenants = as_tenant("second", solver.call(|it| it).timeout(secs(60))).await;
    assert_eq!(tenants.unwrap().map(Option::unwrap), ["first", "second"]);
}
