//! An operator finds and terminates dynamic children that fail, panic or abort their node.

use std::fs;
use std::future::pending;
use std::io::{Write, read_to_string};
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{Browser, TIMEOUT, cli, eventually_within, free_port};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::nodes::plan::{NodeProcess, Plan, config};
use crate::observe::dashboard::sign_in;

/// No node may be considered down in these tests because the machine is busy.
const INTERVAL: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(45);
const TOKEN: &str = "the-token-of-the-operator";

/// Longer than the names that the dashboard shows, and harmful in a URL, a page and a terminal.
fn odd_id() -> String {
    format!(
        "-<img src=x>&id=a/b%20+\"\n\u{1b}[2J\u{202e}{}",
        "é".repeat(80)
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn contract_c97_an_operator_lists_children_and_terminates_one_with_the_token() {
    let site = Site::new().await;
    let a = site.start("a");
    let id = odd_id();
    site.start_child("feeds", &id, "healthy").await;
    site.start_child("feeds", "acme", "healthy").await;

    let (_, text) = a.noex(&["children", "feeds"]);
    assert!(!text.contains(['\u{1b}', '\u{202e}']), "{text:?}");
    assert_eq!(a.ids().await, [&id, "acme"]);

    let refused = a.request("POST /api/children/terminate?supervisor=feeds&id=acme");
    assert!(
        refused.contains("needs the node's NOEX_HTTP_TOKEN"),
        "{refused}"
    );
    let (code, text) = a.noex(&["children", "feed", "--terminate", "acme"]);
    assert!(
        code == 2 && text.contains(r#"["feeds", "mirrors"]"#),
        "{text}"
    );

    a.terminate(&id).await;
    a.process
        .logged(&["event=operator_action", "supervisor=feeds"])
        .await;
    assert_eq!(a.terminate(&id).await, 1);
    assert_eq!(a.ids().await, ["acme"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: a child is down after 5 s"]
async fn contract_c97_a_child_that_aborts_its_node_waits_and_an_operator_terminates_it() {
    let site = Site::new().await;
    let mut hosts = Vec::from(["a", "b", "c"].map(|name| site.start(name)));
    fs::write(site.fault("poison"), "abort").unwrap();
    let feeds = DynamicChildren::<PathBuf>::of("feeds");
    let start = async {
        feeds
            .start_child("poison", site.fault("poison"))
            .await
            .unwrap_err();
        pending::<()>().await;
    };
    let abort = eventually_within(PATIENCE, "a node aborts", async || {
        hosts.retain(|host| !host.process.has_ended());
        // The first crash is free.
        hosts.len() < 2
    });
    tokio::select! {
        () = start => {}
        () = abort => {}
    }

    let survivor = &hosts[0];
    let text = survivor.status_with("feeds/poison is down").await;
    assert!(text.contains("node was lost"), "{text}");
    let children = survivor.children().await;
    assert_eq!(children[0]["state"], "delayed");
    assert_eq!(children[0]["crashes"], 2);

    survivor.terminate("poison").await;
    survivor.status_without("feeds/poison").await;
    assert!(feeds.which_children().await.unwrap().is_empty());
    // The id is free, and its next child does not inherit the delay.
    site.start_child("feeds", "poison", "healthy").await;
    hosts.retain(|host| !host.process.has_ended());
    assert_eq!(hosts.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: a child is down after 5 s"]
async fn contract_c97_many_failing_children_are_one_problem_and_hide_no_other() {
    let site = Site::new().await;
    let a = site.start("a");
    let mut pids = Vec::new();
    for number in 0..70 {
        pids.push(site.start_child("feeds", &number.to_string(), "many").await);
    }
    site.break_children(&pids, "many", "fail");
    let mirror = site.start_child("mirrors", "acme", "one").await;
    site.break_children(&[mirror], "one", "panic");

    a.status_with("mirrors/acme is down").await;
    let text = a.status_with("70 children of feeds are down on a").await;
    assert!(
        text.contains("the feed is gone") && text.contains("the feed is garbled"),
        "{text}"
    );
    assert_eq!(text.matches(" is down").count(), 1, "{text}");

    let metrics = a.request("GET /metrics");
    assert_eq!(metrics.matches("noex_child_down{").count(), 64);
    assert!(metrics.contains(r#"noex_child_down{child="mirrors/#3a""#));
    eventually_within(
        PATIENCE,
        "the tree has 20 feeds and the mirror",
        async || {
            let tree = a.tree();
            tree.matches(r#""down":{"#).count() == 21
        },
    )
    .await;

    a.terminate("7").await;
    a.status_with("69 children of feeds are down").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "takes long: a start is slow after 5 s"]
async fn contract_c96_children_that_hang_in_a_restart_are_shown_as_starting() {
    let site = Site::new().await;
    let a = site.start("a");
    site.start_child("feeds", "acme", "healthy").await;
    let mut pids = Vec::new();
    for id in ["w", "x", "y", "z"] {
        pids.push(site.start_child("feeds", id, "many").await);
    }
    pids.push(site.start_child("mirrors", "acme", "many").await);
    site.break_children(&pids, "many", "hang");

    let problems = [
        "4 children of feeds are slow",
        "mirrors/acme is slow to start",
    ];
    let has_warnings =
        |code, text: &str| code == 0 && problems.iter().all(|words| text.contains(words));
    a.noex_until(&["status"], has_warnings).await;
    let children = a.children().await;
    assert_eq!(children[0]["id"], "w");
    assert_eq!(children[0]["state"], "starting");
    assert!(children[0]["starting_seconds"].as_u64() >= Some(5));
    assert_eq!(children[4]["state"], "running");

    let metrics = a.request("GET /metrics");
    assert!(metrics.contains(r#"noex_child_starting_seconds{child="feeds/#77"}"#));
    eventually_within(PATIENCE, "the tree has each child once", async || {
        let tree = a.tree();
        tree.matches(r#""starting":{"#).count() == 5
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs Chromium"]
async fn the_problem_of_a_dynamic_child_leads_to_the_button_that_terminates_it() {
    let site = Site::new().await;
    let a = site.start("a");
    site.start_child("feeds", "acme", "healthy").await;
    let odd = site.start_child("feeds", &odd_id(), "odd").await;
    site.break_children(&[odd], "odd", "fail");
    let browser = Browser::start();
    a.status_with("is down").await;

    browser.open(&format!("http://127.0.0.1:{}/", a.port));
    sign_in(&browser, TOKEN);
    browser.click("main a.problem", "is down");
    browser.click(".tree tr.failure button", "Terminate");
    browser.sees("dialog[open] h2", "<img src=x>");
    browser.click("dialog[open] button", "Yes, terminate");

    a.status_without("is down").await;
    assert_eq!(a.ids().await, ["acme"]);
    assert_eq!(browser.console.take(), [""; 0]);
}

/// The node of the test, and the files that break children.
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

    fn start(&self, name: &str) -> Program {
        let port = free_port();
        let process = Plan::new(name)
            .program("troubled_feeds")
            .interval(INTERVAL)
            .log("info")
            .variable("NOEX_HTTP", &port)
            .variable("NOEX_HTTP_TOKEN", TOKEN)
            .variable("NOEX_JOIN_TIMEOUT", "20s")
            .seed(self.node.id())
            .start();
        process.wait_for("running", |line| line == "running");
        Program { process, port }
    }

    async fn start_child(&self, supervisor: &str, id: &str, fault: &str) -> Pid {
        let children = DynamicChildren::<PathBuf>::of(supervisor);
        children.start_child(id, self.fault(fault)).await.unwrap()
    }

    /// Kills children, and makes their next starts end with `outcome`.
    fn break_children(&self, pids: &[Pid], fault: &str, outcome: &str) {
        fs::write(self.fault(fault), outcome).unwrap();
        let node = self.node.local();
        for pid in pids {
            node.exit(node.pid(), *pid, ExitReason::Killed).unwrap();
        }
    }

    fn fault(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

/// A process that runs `tests/programs/troubled_feeds.rs`.
struct Program {
    process: NodeProcess,
    port: u16,
}

impl Program {
    async fn children(&self) -> Vec<Value> {
        let (_, text) = self
            .noex_until(&["children", "feeds"], |code, _| code == 0)
            .await;
        Vec::from_iter(text.lines().map(|line| serde_json::from_str(line).unwrap()))
    }

    async fn ids(&self) -> Vec<String> {
        let children = self.children().await;
        Vec::from_iter(
            children
                .iter()
                .map(|child| child["id"].as_str().unwrap().to_owned()),
        )
    }

    /// Returns the exit code. A busy machine may need a second attempt for the confirmation.
    async fn terminate(&self, id: &str) -> i32 {
        let arguments = ["children", "feeds", "--terminate", id];
        let (code, text) = self.noex_until(&arguments, |code, _| code != 2).await;
        assert_eq!(code == 0, text.contains("is terminated"), "{text}");
        code
    }

    async fn status_with(&self, words: &str) -> String {
        let has_words = |code, text: &str| code == 1 && text.contains(words);
        self.noex_until(&["status"], has_words).await.1
    }

    async fn status_without(&self, words: &str) {
        let lacks_words = |code, text: &str| code != 2 && !text.contains(words);
        self.noex_until(&["status"], lacks_words).await;
    }

    async fn noex_until(
        &self,
        arguments: &[&str],
        is_expected: impl Fn(i32, &str) -> bool,
    ) -> (i32, String) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let (code, text) = self.noex(arguments);
            if is_expected(code, &text) {
                return (code, text);
            }
            assert!(
                Instant::now() < deadline,
                "{arguments:?} exits with {code}: {text}"
            );
            sleep(Duration::from_millis(200)).await;
        }
    }

    fn noex(&self, arguments: &[&str]) -> (i32, String) {
        let output = cli()
            .args(arguments)
            .env("NOEX_HTTP", format!("127.0.0.1:{}", self.port))
            .env("NOEX_HTTP_TOKEN", TOKEN)
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), text)
    }

    fn tree(&self) -> String {
        self.request_with("GET /api/moment?view=tree", TOKEN)
    }

    /// Sends a request without the token.
    fn request(&self, line: &str) -> String {
        self.request_with(line, "")
    }

    fn request_with(&self, line: &str, token: &str) -> String {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let request = format!("{line} HTTP/1.0\r\nHost: localhost\r\nNoex-Token: {token}\r\n\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        read_to_string(stream).unwrap()
    }
}
