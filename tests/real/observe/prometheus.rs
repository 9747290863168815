//! A real Prometheus scrapes real nodes, and evaluates the rules of `deploy/monitoring`.

use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{Process, TIMEOUT, eventually, free_port, repository};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::deploy::http_load::request;
use crate::nodes::plan::{NodeProcess, Plan, config};

/// Prometheus takes 5 s to find its targets.
const QUERY_TIMEOUT: Duration = Duration::from_mins(1);

/// A running Prometheus. Dropping this kills it.
pub(crate) struct Prometheus {
    _process: Process,
    addr: SocketAddr,
    _folder: TempDir,
}

impl Prometheus {
    /// Scrapes these ports on loopback. Each has a job, which stands for a cluster, and a name.
    pub(crate) fn start(targets: &[(&str, &str, u16)]) -> Self {
        let targets = targets.iter().map(|(job, instance, port)| {
            let labels = json!({ "job": job, "instance": instance });
            json!({ "targets": [format!("127.0.0.1:{port}")], "labels": labels })
        });
        let settings = json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "500ms" },
            "rule_files": [repository().join("deploy/monitoring/alerts.yaml")],
            "scrape_configs": [{ "job_name": "all", "static_configs": Value::from_iter(targets) }],
        });
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("settings.yaml"), settings.to_string()).unwrap();
        let addr = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let mut command = Command::new("prometheus");
        command
            .args(["--config.file=settings.yaml", "--storage.tsdb.path=data"])
            .args(["--log.level=warn", &format!("--web.listen-address={addr}")])
            .current_dir(&folder);
        Self {
            _process: Process::spawn(&mut command),
            addr,
            _folder: folder,
        }
    }

    /// Whether the query has a result, or `None` if Prometheus does not answer it.
    pub(crate) fn finds(&self, query: &str) -> Option<bool> {
        let mut line = "GET /api/v1/query?query=".to_owned();
        for byte in query.bytes() {
            write!(line, "%{byte:02x}").unwrap();
        }
        let body = request(self.addr, &line, TIMEOUT).ok()?;
        Some(body.contains(r#""metric":"#))
    }

    pub(crate) fn wait_for(&self, query: &str) {
        let deadline = Instant::now() + QUERY_TIMEOUT;
        while self.finds(query) != Some(true) {
            assert!(Instant::now() < deadline, "no result: {query}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Waits until an alert is pending or firing.
    pub(crate) fn wait_for_alert(&self, name: &str, labels: &str) {
        self.wait_for(&format!(r#"ALERTS{{alertname="{name}",{labels}}}"#));
    }

    fn wait_for_scrape(&self, node: &NodeProcess) {
        self.wait_for(&format!(r#"noex_node_info{{node="{}"}}"#, node.id));
    }
}

fn observed(name: &str, port: u16) -> Plan {
    // These nodes must not take each other for down on a busy machine.
    let plan = Plan::new(name).interval(TIMEOUT);
    let plan = plan.variable("NOEX_JOIN_TIMEOUT", "1m");
    plan.variable("NOEX_HTTP", &port)
}

/// Starts a program that ends with its root supervisor as soon as its child `part` fails.
fn failing(plan: Plan) -> NodeProcess {
    let node = plan.program("program").arguments(&["part fails"]).start();
    node.wait_for("its stop", |line| line.starts_with("status "));
    node
}

#[test]
#[ignore = "needs prometheus"]
fn contract_c72_a_crash_loop_and_a_lost_node_raise_alerts_in_prometheus() {
    let [alone, a, b, c] = [(); 4].map(|()| free_port());
    let targets = [("shop", "a", a), ("shop", "b", b), ("shop", "c", c)];
    let prometheus = Prometheus::start(&[&targets[..], &[("loop", "alone", alone)]].concat());
    let a = observed("a", a).start();
    let [mut b, mut c] = [("b", b), ("c", c)].map(|it| observed(it.0, it.1).seed(&a.id).start());
    for node in [&b, &c] {
        prometheus.wait_for_scrape(node);
    }

    // A scrape can miss a run, so the program is restarted until the alert has seen enough.
    let restarts = r#"ALERTS{alertname="NoexNodeRestarts",instance="alone"}"#;
    let deadline = Instant::now() + QUERY_TIMEOUT;
    let mut runs = 0;
    while prometheus.finds(restarts) != Some(true) {
        assert!(Instant::now() < deadline, "no alert after {runs} runs");
        let mut node = failing(observed("alone", alone));
        let scraped = format!(r#"noex_node_info{{node="{}"}}"#, node.id);
        let is_over = Instant::now() + Duration::from_secs(5);
        while prometheus.finds(&scraped) != Some(true) && Instant::now() < is_over {
            std::thread::sleep(Duration::from_millis(100));
        }
        assert!(!node.leave());
        runs += 1;
    }
    assert!(runs >= 3, "an alert after {runs} runs");
    prometheus.wait_for_alert("NoexNodeUnreachable", r#"instance="alone""#);

    // Prometheus never scrapes this node.
    let mut unseen = failing(observed("unseen", 0).seed(&a.id));
    assert!(!unseen.leave());
    let instance = format!(r#"instance="{}""#, unseen.id);
    prometheus.wait_for_alert("NoexSupervisionFailed", &instance);

    assert!(c.leave());
    prometheus.wait_for(r#"noex:target_left{instance="c"} == 1"#);
    b.kill();
    prometheus.wait_for_alert("NoexNodeLost", r#"job="shop""#);
    prometheus.wait_for_alert("NoexNodeUnreachable", r#"instance="b""#);
    let has_left = prometheus.finds(r#"noex:target_left{instance="b"} == 1"#);
    assert_eq!(has_left, Some(false));
}

#[derive(Serialize, Deserialize)]
struct Cart;

#[noex::server(entity, movable, protocol = "cart that is lost")]
impl Cart {
    fn init(_customer: u64) -> Self {
        Self
    }

    #[call]
    fn open(&self) {}
}

#[tokio::test]
async fn contract_c72_a_state_that_is_lost_in_a_stop_stays_in_the_metrics_of_the_cluster() {
    let start = async |name, seed: Option<&Node>| {
        let mut config = config(name).heartbeat_interval(TIMEOUT);
        if let Some(seed) = seed {
            config = config.join_timeout(TIMEOUT).seed(seed.id().to_string());
        }
        let node = Node::start(config).await.unwrap();
        node.observer().await;
        node.cluster().running().await;
        if let Some(seed) = seed {
            let knows = |one: &Node, other: &Node| {
                let mut neighbours = one.local().neighbours().into_iter();
                neighbours.any(|it| one.local().node_of(it).as_ref() == Some(other.id()))
            };
            let are_neighbours = async || knows(seed, &node) && knows(&node, seed);
            eventually("the nodes are neighbours", are_neighbours).await;
        }
        node
    };
    let reports = async |node: &Node, series: String| {
        let observer = node.observer().await;
        eventually(&series, async || observer.metrics().await.contains(&series)).await;
    };
    let a = start("a", None).await;
    let b = start("b", Some(&a)).await;
    let on_b = b.enter();
    Cart::host(()).await.unwrap();
    Cart::of(7).open().await.unwrap();
    drop(on_b);
    // No other node knows the type, so none takes the state.
    b.stop().await;
    let peer = format!(r#"peer="{}""#, b.id());
    let lost = format!(r#"noex_stopped_peer_event{{{peer},event="state_lost"}} 1"#);
    reports(&a, lost.clone()).await;
    reports(&a, format!("noex_peer_left{{{peer}}} 1")).await;

    // The deployment goes on, and replaces the node that has seen it.
    let c = start("c", Some(&a)).await;
    a.stop().await;
    reports(&c, lost).await;
    c.stop().await;
}
