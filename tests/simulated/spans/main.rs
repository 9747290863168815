//! The spans that OpenTelemetry gets if it is connected as in the example `traces`, on simulated
//! nodes.

#[path = "../../../examples/traces/telemetry.rs"]
mod telemetry;

use std::fmt::Debug;
use std::panic::resume_unwind;
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::time::Duration;

use noex::job::{Failure, Job, JobError, JobId};
use noex::observe::{TraceContext, TraceParent};
use noex::prelude::*;
use noex::testing::{TestCluster, cluster, delivered};
use opentelemetry::trace::{SpanKind, Status};
use opentelemetry::{SpanId, Value};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use tokio::time::sleep;
use tracing::field::Field;
use tracing::{Event, Instrument, Level, Subscriber, info_span};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{self, Layer};
use tracing_subscriber::prelude::*;

/// The tests share the subscriber, and each one looks at its own trace.
static CONNECTED: LazyLock<SdkTracerProvider> = LazyLock::new(|| {
    let provider = SdkTracerProvider::builder().with_simple_exporter(Keeper);
    let provider = provider.build();
    let filter = Targets::new().with_default(Level::WARN);
    tracing_subscriber::registry()
        .with(filter.with_target(module_path!(), Level::INFO))
        .with(Keeper)
        .with(telemetry::connect(&provider))
        .init();
    // Another test may have reached a callsite while there was no subscriber yet.
    tracing::callsite::rebuild_interest_cache();
    provider
});
static SPANS: Mutex<Vec<SpanData>> = Mutex::new(Vec::new());
static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Keeps spans and log lines.
#[derive(Debug)]
struct Keeper;

impl SpanExporter for Keeper {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        lock(&SPANS).extend(batch);
        Ok(())
    }
}

impl<S: Subscriber> Layer<S> for Keeper {
    fn on_event(&self, event: &Event<'_>, _cx: layer::Context<'_, S>) {
        let mut line = String::new();
        event.record(&mut |name: &Field, it: &dyn Debug| line += &format!("{name}={it:?} "));
        lock(&LINES).push(line);
    }
}

fn lock<T>(kept: &Mutex<T>) -> MutexGuard<'_, T> {
    kept.lock().expect("no test panics under the lock")
}

#[derive(Serialize, Deserialize)]
struct Till(u32);

#[noex::server(entity, durable, protocol = "till")]
impl Till {
    const fn init(_key: u32) -> Self {
        Self(0)
    }

    #[call]
    fn sell(&mut self) {
        self.0 += 1;
    }

    #[call]
    fn headers(&self) -> Vec<String> {
        let headers = TraceContext::current().unwrap_or_default().headers();
        headers.map(|it| it.1).collect()
    }

    #[call]
    async fn forward(&self, to: u32) -> bool {
        let call = async { Self::of(to).sell().await.is_ok() };
        call.instrument(info_span!("inner")).await
    }

    #[cast]
    async fn rest(&self) {
        sleep(Duration::from_secs(1)).await;
    }

    #[call]
    fn send_poison(&self, cx: &mut Context<Self>) {
        cx.deliver(Self::of(9)).poison();
        cx.spawn(async { resume_unwind(Box::new("on purpose")) });
    }

    #[cast]
    fn poison(&self) {
        resume_unwind(Box::new("on purpose"));
    }
}

#[derive(Serialize, Deserialize)]
struct Bill(bool);

#[noex::server(entity, durable, protocol = "bill")]
impl Bill {
    const fn init(_key: u32) -> Self {
        Self(false)
    }

    #[call]
    fn settle(&self, cx: &mut Context<Self>) {
        cx.job().pay();
    }

    /// Its first attempt fails after its step.
    #[job(then = paid, timeout = Duration::from_secs(30))]
    async fn pay(job: Job<Self>) -> Result<(), Failure> {
        let till = Till::of(1);
        job.step("charge", |_| till.sell()).await?;
        match job.attempt() {
            1 => Err(Failure::after(Duration::from_millis(10), "busy")),
            _ => Ok(()),
        }
    }

    #[cast]
    fn paid(&mut self, _id: JobId, result: Result<(), JobError>) {
        self.0 = result == Ok(());
    }
}

async fn hosted_on_b() -> TestCluster {
    LazyLock::force(&CONNECTED);
    let net = cluster(2).await;
    net.open_store("b").await.expect("the store is simulated");
    net.run_on("b", Till::host(())).await.expect("a store");
    net.settle().await;
    net
}

/// Runs `work` on `node` in a span of the user. Returns the spans of that trace, sorted by name.
async fn trace_of(net: &TestCluster, node: &str, work: impl Future) -> Vec<SpanData> {
    let traced = async {
        work.await;
        TraceParent::current().expect("the span is exported")
    };
    let parent = net.run_on(node, traced.instrument(info_span!("own"))).await;
    sleep(Duration::from_millis(500)).await;
    let mut spans = lock(&SPANS).clone();
    spans.retain(|it| (parent.to_string()).contains(&it.span_context.trace_id().to_string()));
    spans.sort_by_key(|it| it.name.clone());
    spans
}

/// Returns each span as `parent > child`.
fn edges(spans: &[SpanData]) -> Vec<String> {
    let name_of = |id| match spans.iter().find(|it| it.span_context.span_id() == id) {
        Some(span) => &*span.name,
        None if id == SpanId::INVALID => "root",
        None => "missing",
    };
    let edge = |it: &SpanData| format!("{} > {}", name_of(it.parent_span_id), it.name);
    spans.iter().map(edge).collect()
}

fn attribute(span: &SpanData, name: &str) -> Value {
    let found = span.attributes.iter().find(|it| it.key.as_str() == name);
    found.expect("the span has the attribute").value.clone()
}

#[tokio::test(start_paused = true)]
async fn contract_c75_a_call_in_a_span_of_the_user_is_its_child_on_any_node() {
    let net = hosted_on_b().await;
    for node in ["a", "b"] {
        let call = async { assert!(Till::of(1).forward(2).await.unwrap()) };
        assert_eq!(
            edges(&trace_of(&net, node, call).await),
            [
                "till.forward > inner",
                "root > own",
                "own > till.forward",
                "inner > till.sell"
            ]
        );
    }
    let untraced = net.run_on("a", Till::of(1).headers()).await;
    assert_eq!(untraced.unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_span_of_a_call_is_a_server_and_that_of_a_cast_a_consumer() {
    let net = hosted_on_b().await;
    let work = async {
        Till::of(1).rest().unwrap();
        Till::of(1).sell().await.unwrap();
    };
    let spans = trace_of(&net, "a", work).await;
    assert_eq!(
        Vec::from_iter(spans.iter().map(|span| (&*span.name, &span.span_kind))),
        [
            ("own", &SpanKind::Internal),
            ("till.Rest", &SpanKind::Consumer),
            ("till.sell", &SpanKind::Server)
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn a_span_has_its_server_key_message_and_waits() {
    let net = hosted_on_b().await;
    for node in ["a", "b"] {
        net.run_on(node, Till::of(1).sell()).await.unwrap();
        net.run_on(node, async { Till::of(1).rest().unwrap() })
            .await;
        let spans = trace_of(&net, node, async { Till::of(1).sell().await.unwrap() }).await;
        let texts =
            ["server", "key", "message_name"].map(|it| attribute(&spans[1], it).to_string());
        assert_eq!(texts, ["spans::Till", "1", "sell"]);
        let waits = ["mailbox_wait_us", "commit_wait_us"].map(|it| attribute(&spans[1], it));
        let is_right = matches!(
            waits,
            [Value::I64(900_000..1_100_000), Value::I64(0..100_000)]
        );
        assert!(is_right, "{waits:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_commit_lasts_until_the_store_answers() {
    let net = hosted_on_b().await;
    net.run_on("b", Till::of(1).sell()).await.unwrap();
    net.cut_store("b");
    let heal = async {
        sleep(Duration::from_secs(1)).await;
        net.heal();
    };
    let call = async { Till::of(1).sell().await.unwrap() };
    let (spans, ()) = tokio::join!(trace_of(&net, "b", call), heal);
    let wait = attribute(&spans[1], "commit_wait_us");
    assert!(matches!(wait, Value::I64(1_000_000..)), "{wait:?}");
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_its_span_and_message_failed_has_the_trace() {
    let net = hosted_on_b().await;
    let call = async { Till::of(1).send_poison().await.unwrap() };
    let trace = async {
        (TraceContext::current().unwrap().with_baggage("user", "7"))
            .scope(call)
            .await;
    };
    let spans = trace_of(&net, "a", trace).await;
    let failed = spans.iter().filter_map(|it| match &it.status {
        Status::Error { description } => Some((&*it.name, description.contains("on purpose"))),
        Status::Unset | Status::Ok => None,
    });
    assert_eq!(
        failed.collect::<Vec<_>>(),
        [("task", false), ("till.Poison", true)]
    );
    let id = spans[0].span_context.trace_id().to_string();
    let is_wanted = |it: &String| {
        ["message_failed", &id, "user=7"]
            .iter()
            .all(|part| it.contains(part))
    };
    assert!(lock(&LINES).clone().iter().any(is_wanted));
}

#[tokio::test(start_paused = true)]
async fn the_state_of_a_trace_reaches_the_handler_and_a_new_trace_is_a_root() {
    let net = hosted_on_b().await;
    let parent = format!("00-{}-{}-01", "d4".repeat(16), "e5".repeat(8));
    let headers = [
        ("traceparent", &*parent),
        ("tracestate", "a=1"),
        ("baggage", "b=2"),
    ];
    let call = async || Till::of(1).headers().await.unwrap();
    let seen = net
        .run_on("a", TraceContext::from_headers(headers).scope(call()))
        .await;
    assert!(
        seen[0][..36] == parent[..36] && seen[0] != parent,
        "{seen:?}"
    );
    assert_eq!(seen[1..], ["a=1", "b=2"]);

    let new = async { assert!(TraceContext::new().scope(call()).await[0].ends_with("-01")) };
    assert_eq!(edges(&trace_of(&net, "a", new).await), ["root > own"]);
}

#[tokio::test(start_paused = true)]
async fn a_span_gives_a_call_that_changes_nothing_no_receipt() {
    let net = hosted_on_b().await;
    net.run_on("b", Till::of(1).sell()).await.unwrap();
    net.cut_store("b");
    let call = async { Till::of(1).headers().once().await.unwrap() };
    let spans = trace_of(&net, "b", call).await;
    assert_eq!(attribute(&spans[1], "commit_wait_us"), Value::I64(0));
}

#[tokio::test(start_paused = true)]
async fn contract_c77_the_attempts_and_steps_of_a_job_are_spans_in_the_trace_of_its_owner() {
    let net = hosted_on_b().await;
    net.run_on("b", Bill::host(())).await.unwrap();
    net.settle().await;
    let work = async {
        Bill::of(1).settle().await.unwrap();
        delivered().await;
    };
    let spans = trace_of(&net, "b", work).await;
    assert_eq!(
        edges(&spans),
        [
            "bill.pay > bill.Paid",
            "bill.settle > bill.pay",
            "bill.settle > bill.pay",
            "bill.pay > bill.pay.charge",
            "own > bill.settle",
            "root > own",
            "bill.pay.charge > till.sell"
        ]
    );
    let [paid, first, second, step, ..] = &spans[..] else {
        unreachable!("there are seven spans");
    };
    assert_eq!(first.status, Status::error("busy"));
    assert_eq!(paid.parent_span_id, second.span_context.span_id());
    assert_eq!(attribute(second, "kind").as_str(), "job");
    assert_eq!(attribute(step, "kind").as_str(), "step");
}

#[tokio::test(start_paused = true)]
async fn the_handler_of_a_server_with_its_own_span_stays_below_its_caller() {
    let net = hosted_on_b().await;
    let start = Agent::start(|| ()).span(info_span!("server"));
    let agent = net.run_on("a", start).await.unwrap();
    let call = async { Agent::get(&agent, |()| ()).await.unwrap() };
    let edges = edges(&trace_of(&net, "a", call).await);
    assert_eq!(edges.len(), 2, "{edges:?}");
    assert!(edges.iter().any(|edge| edge.starts_with("own > ")));
}
