//! What an operator sees of running nodes: health checks, metrics and logs.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use noex::observe::{EventKind, SortBy};
use noex::prelude::*;
use noex_testkit::{TIMEOUT, eventually, free_port, repository};
use rustix::process::Signal;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::nodes::plan::{NodeProcess, Plan, config};
use crate::observe::dashboard::TOKEN;

const TRACE_ID: &str = "0123456789abcdef0123456789abcdef";
const TILL: &str = r#"server="test_node::observed::Till""#;

const METRICS: &str = include_str!("../../../deploy/monitoring/README.md");
const TROUBLESHOOTING: &str = include_str!("../../../docs/guide/troubleshooting.md");
const ALERTS: &str = include_str!("../../../deploy/monitoring/alerts.yaml");
const GRAFANA: &str = include_str!("../../../deploy/monitoring/grafana.json");

/// A node that runs `tests/programs/observed.rs`.
pub(crate) struct Observed {
    pub(crate) node: NodeProcess,
    /// The port from `NOEX_HTTP`.
    pub(crate) port: u16,
    service_port: u16,
}

impl Observed {
    pub(crate) fn start(plan: Plan) -> Self {
        Self::start_on(plan, free_port())
    }

    fn start_on(plan: Plan, port: u16) -> Self {
        let plan = plan.program("observed").log("info");
        let plan = plan.variable("NOEX_HTTP_TOKEN", TOKEN);
        let node = plan.variable("NOEX_HTTP", &port).start();
        let service_port = node.wait_for("its port", |_| true).parse().unwrap();
        Self {
            node,
            port,
            service_port,
        }
    }

    /// Starts the nodes `a` and `b`, with logs in this format.
    fn pair(format: &str) -> (Self, Self) {
        let a = Self::start(Plan::new("a").variable("NOEX_LOG", format));
        let b = Self::start(Plan::new("b").variable("NOEX_LOG", format).seed(&a.node.id));
        (a, b)
    }

    pub(crate) async fn request(&self, path: &str) -> String {
        get(self.service_port, path).await.unwrap().1
    }

    async fn metrics(&self) -> String {
        get(self.port, "/metrics").await.unwrap().1
    }

    pub(crate) async fn metric(&self, series: &str) -> Option<f64> {
        let metrics = self.metrics().await;
        let mut lines = metrics.lines();
        lines.find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
    }

    async fn rises(&self, series: &str) {
        eventually(series, async || self.metric(series).await > Some(0.0)).await;
    }

    /// Waits until an event is logged with these words. It must also be counted, and its message
    /// must be in the troubleshooting guide.
    pub(crate) async fn reports(&self, event: &str, message: &str, words: &[&str]) {
        let field = format!("event={event}");
        self.node
            .logged(&[&[&field, message], words].concat())
            .await;
        self.rises(&format!(r#"noex_events_total{{event="{event}"}}"#))
            .await;
        let mut blocks = TROUBLESHOOTING.split("```");
        assert!(blocks.any(|it| it.contains(message) && it.contains(&field)));
    }
}

/// Returns the status and the body of the response, or `None` if the port is closed.
async fn get(port: u16, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.ok()?;
    let request = format!(
        "GET {path} HTTP/1.0\r\ntraceparent: 00-{TRACE_ID}-{:016}-01\r\n\r\n",
        7
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    Some((head[9..12].parse().unwrap(), body.to_owned()))
}

async fn answers(port: u16, path: &str, status: u16, text: &str) {
    let expected = Some((status, format!("{text}\n")));
    eventually(text, async || get(port, path).await == expected).await;
}

fn promtool(arguments: &[&str], input: &str) {
    let mut command = Command::new("promtool");
    command.current_dir(repository());
    let child = command.args(arguments).stdin(Stdio::piped()).spawn();
    let mut child = child.expect("this test needs promtool, which is part of Prometheus");
    child
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    assert!(child.wait().unwrap().success(), "promtool {arguments:?}");
}

#[tokio::test]
async fn contract_c71_a_node_is_ready_from_its_join_until_it_begins_to_stop() {
    let seed = free_port();
    let port = free_port();
    let plan = Plan::new("b")
        .seed(&format!("127.0.0.1:{seed}"))
        .variable("NOEX_JOIN_TIMEOUT", "1m");
    let starting = std::thread::spawn(move || Observed::start_on(plan, port));
    answers(port, "/readyz", 503, "starting").await;
    answers(port, "/livez", 200, "alive").await;
    let _a = Plan::new("a").port(seed).start();
    answers(port, "/readyz", 200, "running").await;
    let b = starting.join().unwrap();
    answers(b.service_port, "/readyz", 200, "running").await;
    b.node.signal(Signal::TERM);
    answers(port, "/readyz", 503, "stopping").await;
    answers(port, "/livez", 200, "alive").await;
}

#[tokio::test]
#[ignore = "takes long: waits until a runtime counts as blocked"]
async fn contract_c71_a_node_with_a_blocked_runtime_says_why_it_is_not_alive() {
    let a = Observed::start(Plan::new("a"));
    // The response may never come.
    let mut stream = TcpStream::connect(("127.0.0.1", a.service_port))
        .await
        .unwrap();
    stream
        .write_all(b"GET /a/block HTTP/1.0\r\n\r\n")
        .await
        .unwrap();
    a.reports("runtime_overloaded", "runtime overloaded", &[])
        .await;
    a.reports("runtime_blocked", "runtime blocked", &[]).await;
    a.reports("slow_handler", "slow handler", &["name=till-a"])
        .await;
    answers(a.port, "/livez", 503, "runtime blocked").await;
}

#[tokio::test]
#[cfg_attr(
    not(target_os = "linux"),
    ignore = "needs the loopback addresses of Linux"
)]
async fn contract_c71_the_port_is_on_loopback_and_idle_clients_do_not_block_it() {
    let a = Observed::start(Plan::new("a"));
    assert!(TcpStream::connect(("127.0.0.2", a.port)).await.is_err());
    let mut idle = Vec::new();
    for _ in 0..100 {
        idle.push(TcpStream::connect(("127.0.0.1", a.port)).await.unwrap());
    }
    assert_eq!(get(a.port, "/livez").await.unwrap().0, 200);
    // The oldest connection is closed long before its time-out of 10 s.
    let closed = timeout(Duration::from_secs(8), idle[0].read_u8()).await;
    assert!(closed.unwrap().is_err());
    for (address, error) in [(&*a.port.to_string(), "in use"), ("web", "must be a port")] {
        let log = Plan::new("b").variable("NOEX_HTTP", address).refused();
        assert!(log.contains("NOEX_HTTP") && log.contains(error), "{log}");
    }
}

#[tokio::test]
async fn contract_c70_each_json_line_has_its_node_its_process_and_its_trace() {
    let (mut a, b) = Observed::pair("json");
    assert!(b.request("/a/sell").await.contains(TRACE_ID));
    b.request("/a/fail").await;
    let parse = |line: String| serde_json::from_str::<Value>(&line).unwrap();
    let sold = parse(a.node.logged(&["sold"]).await);
    let panicked = parse(a.node.logged(&["process panicked"]).await);
    assert_eq!(sold["span"]["trace_id"], TRACE_ID);
    assert_eq!(sold["server"], "test_node::observed::Till");
    assert!(sold["pid"].is_string() && sold["pid"] == panicked["fields"]["pid"]);
    assert_eq!(panicked["span"]["trace_id"], TRACE_ID, "a cast has a trace");
    a.node.logged(&["a thread of the program"]).await;
    assert!(a.node.leave());
    a.node.logged(&["node stopped"]).await;
    for line in a.node.log().into_iter().map(parse) {
        assert_eq!(line["node"], a.node.id.to_string(), "{line}");
    }
}

#[tokio::test]
async fn contract_c70_a_line_of_text_has_its_node_its_process_and_its_trace() {
    let a = Observed::start(Plan::new("a"));
    a.request("/a/sell").await;
    let origin = format!("{} <", a.node.id);
    a.node
        .logged(&[&origin, "> test_node::observed::Till", TRACE_ID, "sold"])
        .await;
}

/// Starts two nodes, and waits until the second one has counted calls, traffic and a restart.
async fn pair_with_metrics() -> (Observed, Observed) {
    let (a, b) = Observed::pair("text");
    for path in ["/a/sell", "/a/sell", "/b/sell", "/c/sell", "/b/fail"] {
        b.request(path).await;
    }
    let sell = format!(r#"{{{TILL},message="sell"}}"#);
    let missing = format!(r#"{{{TILL},message="unknown",error="no_process"}}"#);
    for (series, value) in [
        (format!("noex_calls_total{sell}"), 3.0),
        (format!("noex_call_duration_seconds_count{sell}"), 3.0),
        (format!("noex_call_errors_total{missing}"), 1.0),
        (r#"noex_peers{status="up"}"#.to_owned(), 1.0),
    ] {
        assert_eq!(b.metric(&series).await, Some(value), "{series}");
    }
    for name in [
        "sent_bytes_total",
        "received_bytes_total",
        "round_trip_seconds",
    ] {
        b.rises(&format!(r#"noex_session_{name}{{peer="{}"}}"#, a.node.id))
            .await;
    }
    b.rises(&format!("noex_processes{{{TILL}}}")).await;
    b.reports("child_restarted", "child ended", &["broken"])
        .await;
    (a, b)
}

#[tokio::test]
async fn contract_c72_metrics_count_calls_traffic_restarts_and_lost_nodes() {
    let (mut a, b) = pair_with_metrics().await;
    a.node.kill();
    b.reports("node_crashed", "node down", &[]).await;
    b.rises(r#"noex_events_total{event="children_claimed"}"#)
        .await;
    b.rises(r#"noex_distributed_children{supervisor="spares",place="here"}"#)
        .await;
}

#[tokio::test]
async fn contract_c72_alerts_dashboard_and_guide_use_the_metrics_that_exist() {
    let metrics = Observed::start(Plan::new("a")).metrics().await;
    let types = metrics.lines().filter_map(|it| it.strip_prefix("# TYPE "));
    let mut names: Vec<&str> = types.filter_map(|it| it.split(' ').next()).collect();
    if cfg!(not(target_os = "linux")) {
        // Only nodes on Linux report this one.
        names.push("noex_resident_memory_bytes");
    }
    for name in &names {
        assert!(METRICS.contains(name), "the README does not list {name}");
    }
    let words = [ALERTS, GRAFANA].map(|it| it.split(|c: char| !c.is_alphabetic() && c != '_'));
    for word in words
        .into_iter()
        .flatten()
        .filter(|it| it.starts_with("noex_"))
    {
        assert!(names.contains(&word.trim_end_matches("_bucket")), "{word}");
    }
    let selectors = ALERTS.split("{event=").skip(1);
    for event in selectors.flat_map(|it| it.split('"').nth(1).unwrap().split('|')) {
        assert!(metrics.contains(&format!("\"{event}\"")), "{event}");
    }
}

#[tokio::test]
#[ignore = "needs promtool"]
async fn prometheus_accepts_the_metrics() {
    let (_a, b) = pair_with_metrics().await;
    promtool(&["check", "metrics"], &b.metrics().await);
}

#[test]
#[ignore = "needs promtool"]
fn prometheus_accepts_the_alerts_and_the_queries_of_the_dashboard() {
    promtool(&["test", "rules", "deploy/monitoring/alerts.test.yaml"], "");

    // promtool only checks queries that are part of a rule.
    let dashboard: Value = serde_json::from_str(GRAFANA).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let rules = panels.enumerate().map(|(number, panel)| {
        let query = panel["targets"][0]["expr"]
            .as_str()
            .unwrap()
            .replace("$__rate_interval", "1m");
        serde_json::json!({ "record": format!("panel{number}"), "expr": query })
    });
    let rules: Value = rules.collect();
    let file = serde_json::json!({ "groups": [{ "name": "dashboard", "rules": rules }] });
    promtool(&["check", "rules", "/dev/stdin"], &file.to_string());
}

#[tokio::test]
async fn contract_c74_nodes_that_do_not_connect_report_the_cause() {
    let a = Observed::start(Plan::new("a"));
    let closed = format!("127.0.0.1:{}", free_port());
    let plan = Plan::new("b").secret(Some("another secret for tests"));
    let b = Observed::start(plan.seed(&a.node.id).seed(&closed));
    a.reports("wrong_secret", "peer refused", &[]).await;
    b.reports("wrong_secret", "handshake rejected", &[]).await;
    b.reports(
        "seed_unreachable",
        "seed does not answer",
        &[&closed, "refused"],
    )
    .await;
    let first = Observed::start(Plan::new("c").seed(&a.node.id));
    let twin = Plan::new("c").variable("NOEX_ADVERTISE", &first.node.address());
    let twin = Observed::start(twin.seed(&a.node.id));
    twin.reports("duplicate_node", "refused by the peer", &[])
        .await;
    twin.reports("duplicate_node", "another live node", &[])
        .await;
}

#[tokio::test]
async fn contract_c74_a_node_that_advertises_a_wrong_address_is_reported() {
    let a = Observed::start(Plan::new("a"));
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let [_b, c] = ["b", "c"].map(|name| {
        let plan = Plan::new(name).variable("NOEX_ADVERTISE", &silent.local_addr().unwrap());
        Observed::start(plan.seed(&a.node.id))
    });
    c.request("/b/hurry").await;
    c.reports(
        "node_unreachable",
        "node is up but can't be reached",
        &["node=b@", "cause=dropped"],
    )
    .await;
}

#[tokio::test]
async fn contract_c74_a_node_that_goes_and_comes_back_reports_its_pause() {
    let (a, b) = Observed::pair("text");
    b.node.signal(Signal::STOP);
    a.reports("node_suspected", "no heartbeats", &[]).await;
    a.reports("node_timed_out", "node down", &[]).await;
    b.node.signal(Signal::CONT);
    b.reports("node_paused", "did nothing for a while", &[])
        .await;
}

#[tokio::test]
async fn contract_c74_a_mailbox_that_grows_is_reported_with_its_server() {
    let a = Observed::start(Plan::new("a"));
    a.request("/a/flood").await;
    a.reports("mailbox_growing", "mailbox growing", &["name=till-a"])
        .await;
    a.reports(
        "mailbox_full",
        "mailbox full",
        &["name=till-a", "capacity=1000"],
    )
    .await;
    a.rises(&format!("noex_full_mailboxes{{{TILL}}}")).await;
    a.rises(&format!("noex_refused_casts_total{{{TILL}}}"))
        .await;
    assert_eq!(a.node.logged_times(&["slow handler"]), 0);
    assert_eq!(a.node.logged_times(&["mailbox growing"]), 1);
}

#[tokio::test]
async fn contract_c74_a_handler_that_hangs_is_reported_by_its_node_and_by_its_callers() {
    let (a, b) = Observed::pair("text");
    for path in ["/a/hang", "/a/hurry", "/a/hurry", "/a/hurry"] {
        b.request(path).await;
    }
    b.reports(
        "calls_time_out",
        "calls keep timing out",
        &["Till", "call=sell"],
    )
    .await;
    a.reports("slow_handler", "slow handler", &["name=till-a"])
        .await;
    a.rises(&format!("noex_slow_handlers{{{TILL}}}")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_answers_questions_from_another_node() {
    let a = Observed::start(Plan::new("a"));
    let config = config("t")
        .join_timeout(TIMEOUT)
        .seed(a.node.id.to_string());
    let node = Node::start(config).await.unwrap();
    node.cluster().running().await;
    Global("spares/spare").wait_for_holder().await.unwrap();
    a.request("/a/flood").await;
    let view = node.observer().await.node(&a.node.id);
    let till = node.registry().whereis("till-a").unwrap();

    for sort in [SortBy::Rate, SortBy::Mailbox, SortBy::Memory] {
        let rows = view.processes(sort, 0..3).await.unwrap().rows;
        assert!(
            rows.iter().any(|row| row.names == ["till-a".into()]),
            "{rows:?}"
        );
    }
    let oldest = view.processes(SortBy::Age, 0..usize::MAX).await.unwrap();
    assert!(oldest.rows.is_sorted_by_key(|row| row.process.pid));
    let second = view.processes(SortBy::Age, 1..2).await.unwrap().rows;
    assert_eq!((second.len(), &second[0].names), (1, &oldest.rows[1].names));

    let trees = view.supervision_trees().await.unwrap();
    let shape: Vec<_> = trees
        .iter()
        .map(|row| (row.depth, row.id.as_deref()))
        .collect();
    assert_eq!(
        shape,
        [(0, None), (1, Some("till")), (0, None), (1, Some("spare"))]
    );
    let detail = view.process(till).await.unwrap().unwrap();
    assert_eq!(detail.links, [trees[0].process.pid]);
    assert_eq!(
        view.names(1..9).await.unwrap().rows,
        [("till-a".into(), till)]
    );
    assert_eq!(
        view.placement().await.unwrap()["spares"][0].node,
        Some(a.node.id.clone())
    );
    assert_eq!(view.nodes().await.unwrap().nodes[0].id, *node.id());
    assert_eq!(view.sessions().await.unwrap()[0].stats.peer, *node.id());
    let events = view.events().await.unwrap();
    assert!(events.iter().any(|event| event.kind == EventKind::NodeUp));
}
