//! Children and singletons that fail to start in real processes, and what an operator sees of them.

use std::fs;
use std::io::{Write, read_to_string};
use std::net::TcpStream;
use std::ops::Deref;
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{Browser, TIMEOUT, eventually, eventually_within, free_port};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use test_servers::fragile::{ERROR, FragileClient};
use tokio::time::sleep;

use crate::nodes::plan::{NodeProcess, Plan, config};
use crate::observe::dashboard::{TOKEN, sign_in, status};

/// No node may be considered down in these tests because the machine is busy.
const INTERVAL: Duration = Duration::from_secs(5);

/// Longer than the longest backoff, and than the time limit of a shutdown.
const PATIENCE: Duration = Duration::from_secs(45);

const HOSTS: [&str; 3] = ["a", "b", "c"];

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: rebalancing begins after 10 s"]
async fn contract_c96_a_broken_new_program_returns_the_children_that_it_took() {
    let site = Site::new().await;
    let _healthy = ["a", "b"].map(|name| site.start(name, "moving"));
    place("all/0").await;
    site.break_node("c");
    let broken = site.start("c", "moving");
    eventually_within(PATIENCE, "c takes children", async || {
        broken.failed_starts() > 0
    })
    .await;
    for child in 0..12 {
        assert_ne!(place(&format!("all/{child}")).await, "c");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: a child is down after 5 s"]
async fn contract_c96_a_child_that_is_down_is_in_the_status_the_tree_and_the_metrics() {
    let site = Site::new().await;
    site.break_node("a");
    let a = site.start("a", "staying");
    a.logged(&["child failed to start"]).await;
    let b = site.start("b", "staying");

    let text = b.status_becomes(1).await;
    assert!(
        text.contains("all/0 is down") && text.contains(ERROR),
        "{text}"
    );
    eventually("the tree has the child", async || {
        let tree = b.get("/api/moment?view=tree");
        tree.contains(r#""down":{"#) && tree.contains(r#""name":"all/0""#)
    })
    .await;
    let metrics = a.get("/metrics");
    let series = metrics
        .lines()
        .find(|line| line.starts_with(r#"noex_child_down{child="all/0""#));
    let category = r#"error="it fails to start; the dashboard has the error"} 1"#;
    assert!(series.unwrap().ends_with(category), "{series:?}");
    assert!(!metrics.contains("licence"));

    site.repair_node("a");
    assert_eq!(place("all/0").await, "a");
    b.status_becomes(0).await;
    assert!(!a.get("/metrics").contains("noex_child_down{"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs Chromium"]
async fn the_problem_of_a_child_that_is_down_leads_to_its_row_in_the_tree() {
    let site = Site::new().await;
    site.break_node("a");
    let a = site.start("a", "staying");
    a.status_becomes(1).await;
    let browser = Browser::start();
    browser.open(&format!("http://127.0.0.1:{}/", a.port));
    sign_in(&browser, TOKEN);
    browser.click("main a", "all/0 is down");
    browser.sees(".tree tr.failure", ERROR);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: restarts three nodes"]
async fn contract_c96_no_program_exits_when_its_singleton_fails_to_start() {
    let site = Site::new().await;
    let mut programs = HOSTS.map(|name| site.start(name, "singleton"));
    place("gold").await;
    for name in HOSTS {
        site.break_node(name);
    }
    Global("gold").crash().unwrap();
    for program in &programs {
        program.logged(&["child failed to start"]).await;
    }
    for name in HOSTS {
        site.repair_node(name);
    }
    place("gold").await;

    // A release whose `init` always fails.
    for (program, name) in programs.iter_mut().zip(HOSTS) {
        program.stop();
        site.break_node(name);
        *program = site.start(name, "singleton");
    }
    let text = programs[0].status_becomes(1).await;
    assert!(text.contains("singletons/gold is down"), "{text}");
    programs.iter_mut().for_each(Program::stop);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: two deployments"]
async fn contract_c96_programs_switch_to_a_distributed_singleton_which_then_loses_no_cast() {
    let site = Site::new().await;
    let mut programs = HOSTS.map(|name| site.start(name, "standby"));
    for (program, name) in programs.iter_mut().zip(HOSTS).rev() {
        program.stop();
        Global("gold").node_name().await.unwrap();
        *program = site.start(name, "singleton");
        if name == "c" {
            program.logged(&["child stands by"]).await;
        }
    }
    assert!(programs.iter().all(|program| program.failed_starts() == 0));

    let deployment = tokio::task::spawn_blocking(move || {
        let mut programs = Vec::from(programs);
        for (index, name) in HOSTS.into_iter().enumerate() {
            programs[index].stop();
            programs.push(site.start(name, "singleton"));
        }
        (site, programs)
    });
    let mut sent = 0;
    while !deployment.is_finished() {
        Global("gold").note(sent).unwrap();
        sent += 1;
        sleep(Duration::from_millis(5)).await;
    }
    let (_site, programs) = deployment.await.unwrap();
    eventually("each cast is handled once", async || {
        let lines = programs.iter().flat_map(|program| program.lines_so_far());
        let mut noted: Vec<u32> = lines
            .filter_map(|line| line.strip_prefix("noted ")?.parse().ok())
            .collect();
        noted.sort_unstable();
        noted.into_iter().eq(0..sent)
    })
    .await;
    let (code, text) = programs[3].status();
    assert_eq!(code, 0, "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn contract_c96_calls_that_find_no_server_are_judged_with_the_other_calls() {
    let site = Site::new().await;
    let a = site.start("a", "caller");
    eventually("failed calls are counted", async || {
        let moment: Value = serde_json::from_str(&a.get("/api/moment")).unwrap();
        moment["figures"]["failure_rate"].as_f64() > Some(1.0)
    })
    .await;
    let (code, text) = a.status();
    assert_eq!(code, 0, "{text}");

    site.break_node("a");
    let text = a.status_becomes(1).await;
    assert!(
        text.contains("% of the calls to Fragile end with “no process”"),
        "{text}"
    );
}

/// The node of the test, and the files that break the other nodes.
struct Site {
    node: Node,
    folder: TempDir,
}

impl Site {
    async fn new() -> Self {
        let node = Node::start(config("t").heartbeat_interval(INTERVAL))
            .await
            .unwrap();
        let folder = TempDir::new().unwrap();
        Self { node, folder }
    }

    fn start(&self, name: &str, part: &str) -> Program {
        let port = free_port();
        let process = Plan::new(name)
            .program("failing")
            .arguments(&[part])
            .interval(INTERVAL)
            .variable("TEST_BROKEN", &self.folder.path().join(name).display())
            .variable("NOEX_HTTP", &port)
            .variable("NOEX_HTTP_TOKEN", TOKEN)
            .variable("NOEX_JOIN_TIMEOUT", "20s")
            .seed(self.node.id())
            .start();
        process.wait_for("running", |line| line == "running");
        Program { process, port }
    }

    fn break_node(&self, name: &str) {
        fs::write(self.folder.path().join(name), "").unwrap();
    }

    fn repair_node(&self, name: &str) {
        fs::remove_file(self.folder.path().join(name)).unwrap();
    }
}

/// A process that runs `tests/programs/failing.rs`.
struct Program {
    process: NodeProcess,
    port: u16,
}

impl Program {
    fn stop(&mut self) {
        self.signal(Signal::TERM);
        assert!(self.process.ended(PATIENCE), "the exit code is not 0");
    }

    fn failed_starts(&self) -> usize {
        self.logged_times(&["child failed to start"])
    }

    fn status(&self) -> (i32, String) {
        status(&[&format!("127.0.0.1:{}", self.port)], &[])
    }

    /// Waits until `noex status` has this exit code, and returns its output.
    async fn status_becomes(&self, expected: i32) -> String {
        let mut output = String::new();
        eventually_within(PATIENCE, "the status changes", async || {
            let (code, text) = self.status();
            output = text;
            code == expected
        })
        .await;
        output
    }

    fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let request = format!("GET {path} HTTP/1.0\r\nNoex-Token: {TOKEN}\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let response = read_to_string(stream).unwrap();
        response.split_once("\r\n\r\n").unwrap().1.to_owned()
    }
}

impl Deref for Program {
    type Target = NodeProcess;

    fn deref(&self) -> &NodeProcess {
        &self.process
    }
}

/// Waits until a child answers, and returns the name of its node.
async fn place(name: &str) -> String {
    let mut place = None;
    eventually_within(PATIENCE, name, async || {
        place = Global(name).node_name().await.ok();
        place.is_some()
    })
    .await;
    place.unwrap()
}
