//! A supervisor on the node `a` with children on other nodes, which run `remote_tree.rs`.

use std::fs;
use std::io::{Write, read_to_string};
use std::net::TcpStream;

use noex_testkit::{Browser, cli, eventually};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::cli::terminal::Terminal;
use crate::nodes::plan::{NodeProcess, Plan};
use crate::observe::dashboard::{TOKEN, sign_in, status};

pub(crate) struct Tree {
    pub(crate) a: NodeProcess,
    b: NodeProcess,
    c: NodeProcess,
    directory: TempDir,
    /// The number of journal entries that were checked.
    seen: usize,
}

fn plan(name: &str, directory: &TempDir) -> Plan {
    Plan::new(name)
        .program("remote_tree")
        .log("info")
        .variable("NOEX_MISS_THRESHOLD", "6")
        .variable("NOEX_HTTP", "127.0.0.1:0")
        .variable("NOEX_HTTP_TOKEN", TOKEN)
        .variable("TEST_DIRECTORY", &directory.path().display())
}

impl Tree {
    pub(crate) fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let a = plan("a", &directory).start();
        let [b, c] = ["b", "c"].map(|name| plan(name, &directory).seed(&a.id).start());
        // A nested supervisor chooses among the hosts that its own node knows.
        for node in [&a, &b, &c] {
            node.write("hosts 3\n").unwrap();
            node.wait_for("hosts 3", |line| line == "hosts 3");
        }
        Self {
            a,
            b,
            c,
            directory,
            seen: 0,
        }
    }

    /// Waits for the next entries of the journal, and compares them.
    pub(crate) async fn sees(&mut self, expected: &str) {
        assert_eq!(self.next(expected).await.join(" "), expected);
    }

    async fn sees_in_any_order(&mut self, sorted: &str) {
        let mut entries = self.next(sorted).await;
        entries.sort();
        assert_eq!(entries.join(" "), sorted);
    }

    async fn next(&mut self, expected: &str) -> Vec<String> {
        let path = self.directory.path().join("journal");
        let read = || -> Vec<String> {
            let journal = fs::read_to_string(&path).unwrap_or_default();
            journal
                .split_whitespace()
                .skip(self.seen)
                .map(str::to_owned)
                .collect()
        };
        eventually(expected, async || {
            read().len() >= expected.split(' ').count()
        })
        .await;
        let entries = read();
        self.seen += entries.len();
        entries
    }

    pub(crate) fn add(&self, name: &str) -> NodeProcess {
        plan(name, &self.directory).seed(&self.a.id).start()
    }

    pub(crate) fn order(&self, command: &str) {
        self.a.write(&format!("{command}\n")).unwrap();
    }

    fn hang_inits_on(&self, node: &str) {
        fs::write(self.directory.path().join(node), "").unwrap();
    }

    async fn metrics(&self) -> String {
        let mut stream = TcpStream::connect(format!("127.0.0.1:{}", self.port().await)).unwrap();
        stream
            .write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")
            .unwrap();
        read_to_string(stream).unwrap()
    }

    /// Waits until the output of `noex status` has these words, and returns its exit code.
    async fn status_with(&self, words: &str) -> i32 {
        let port = self.port().await;
        let mut exit_code = 0;
        eventually(words, async || {
            let (code, text) = status(&[&port], &[]);
            exit_code = code;
            text.contains(words)
        })
        .await;
        exit_code
    }

    async fn port(&self) -> String {
        let line = self.a.logged(&["serving the dashboard"]).await;
        let (_, address) = line.split_once("address=").unwrap();
        let (_, port) = address.split_once(':').unwrap();
        port.chars().take_while(char::is_ascii_digit).collect()
    }
}

#[tokio::test]
async fn contract_c96_strategies_and_order_hold_across_processes() {
    let mut tree = Tree::start();
    for (strategy, restart) in [
        ("OneForOne", "-x@c +x@c"),
        ("RestForOne", "-x@c -z@b -y@a +x@c +y@a +z@b"),
        ("OneForAll", "-x@c -z@b -y@a -w@b +w@b +x@c +y@a +z@b"),
    ] {
        tree.order(&format!("start {strategy} w:b x:c y z:b"));
        tree.sees("+w@b +x@c +y@a +z@b").await;
        tree.order("crash x");
        tree.sees(restart).await;
        tree.order("stop");
        tree.sees("-z@b -y@a -x@c -w@b").await;
    }
}

#[tokio::test]
async fn contract_c96_a_killed_node_is_one_failure_and_a_stopped_one_is_none() {
    let mut tree = Tree::start();
    tree.order("start OneForOne w:bca x:bca y:bca z:bca last");
    tree.sees("+w@b +x@b +y@b +z@b +last@a").await;
    tree.b.kill();
    tree.sees_in_any_order("+w@c +x@c +y@c +z@c").await;
    assert!(tree.c.leave());
    tree.sees_in_any_order("+w@a +x@a +y@a +z@a -w@c -x@c -y@c -z@c")
        .await;

    tree.order("crash last");
    tree.a
        .logged(&["supervisor gave up", "name=", "root", "`last`"])
        .await;
}

#[tokio::test]
#[ignore = "takes long: two detection times"]
async fn contract_c96_a_paused_supervisor_counts_its_four_lost_nodes_once() {
    let mut tree = Tree::start();
    let _others = ["d", "e"].map(|name| tree.add(name));
    tree.order("hosts 5");
    tree.order("start OneForOne w:b x:c y:d z:e last");
    tree.sees("+w@b +x@c +y@d +z@e +last@a").await;

    tree.a.signal(Signal::STOP);
    tree.sees_in_any_order("-w@b -x@c -y@d -z@e").await;
    tree.a.signal(Signal::CONT);
    tree.sees_in_any_order("+w@b +x@c +y@d +z@e").await;

    tree.a.signal(Signal::STOP);
    tree.sees_in_any_order("-w@b -x@c -y@d -z@e").await;
    tree.a.signal(Signal::CONT);
    tree.a.logged(&["supervisor gave up", "root"]).await;
}

#[tokio::test]
async fn contract_c96_a_child_leaves_its_preferred_node_if_its_init_fails_there() {
    let mut tree = Tree::start();
    tree.order("start OneForOne x:bc!");
    tree.sees("+x@b").await;
    fs::write(tree.directory.path().join("b.broken"), "").unwrap();
    tree.order("crash x");
    tree.sees("-x@b +x@b -x@b +x@c").await;
    tree.a
        .logged(&["avoids that node", "host=b@", "the driver is missing"])
        .await;
    tree.order("stop");
    tree.sees("-x@c").await;
}

#[tokio::test]
#[ignore = "needs Chromium, and `cargo build -p noex-cli`"]
async fn contract_c96_operators_see_how_long_a_remote_child_has_been_starting() {
    let browser = Browser::start();
    let mut tree = Tree::start();
    tree.order("start OneForOne encoder:c");
    tree.sees("+encoder@c").await;
    tree.hang_inits_on("c");
    tree.order("crash encoder");
    tree.sees("-encoder@c +encoder@c").await;

    let node = &tree.a.id;
    let words = format!("encoder is slow to start ({node}): It has been starting for");
    assert_eq!(tree.status_with(&words).await, 0);
    let metrics = tree.metrics().await;
    let series = r#"noex_child_starting_seconds{child="encoder"} "#;
    let seconds = metrics.lines().find_map(|line| line.strip_prefix(series));
    assert!(seconds.unwrap().parse::<u64>().unwrap() >= 5);
    assert!(!metrics.contains("noex_child_down{"));

    let port = tree.port().await;
    browser.open(&format!("http://localhost:{port}"));
    sign_in(&browser, TOKEN);
    browser.click("main a.problem", "encoder is slow to start");
    browser.until(
        "[...document.querySelectorAll('.tree tr.warning')]
            .some((row) => /encoder.*on c.*starting for \\d+.s/s.test(row.textContent))",
    );
    assert_eq!(browser.console.take(), [""; 0]);

    let mut top = cli();
    top.args(["top", &port]).env_clear();
    top.env("NOEX_HTTP_TOKEN", TOKEN);
    let mut terminal = Terminal::run(top);
    terminal.expect("", &["3 of 3 nodes up"]);
    terminal.expect("3", &["encoder on c", "Starting for"]);
}

#[tokio::test]
#[ignore = "takes long, and needs `cargo build -p noex-cli`"]
async fn contract_c96_a_nested_child_that_hangs_is_only_down_after_its_timeout() {
    let mut tree = Tree::start();
    tree.order("start OneForOne impatient");
    tree.sees("+impatient@a").await;
    tree.hang_inits_on("a");
    tree.order("crash impatient");
    assert_eq!(tree.status_with("impatient is slow to start").await, 0);
    assert_eq!(tree.status_with("impatient is down").await, 1);
}

#[tokio::test]
async fn a_transient_parent_is_restarted_when_the_node_of_its_linked_worker_stops() {
    let mut tree = Tree::start();
    tree.order("start OneForOne parent last");
    tree.sees("+worker@b +last@a").await;
    assert!(tree.b.leave());
    tree.sees("-worker@b +worker@c").await;
}

#[tokio::test]
async fn contract_c96_no_child_outlives_the_killed_node_of_its_supervisor() {
    let mut tree = Tree::start();
    let _d = tree.add("d");
    tree.hang_inits_on("d");
    tree.order("hosts 4");
    tree.order("start OneForAll subtree:b x:d");
    tree.sees("+inner@b +leaf@c +x@d").await;
    tree.a.kill();
    tree.sees_in_any_order("-inner@b -leaf@c -x@d").await;
}

#[tokio::test]
async fn contract_c96_a_node_that_is_silent_during_a_slow_init_keeps_no_copy() {
    let mut tree = Tree::start();
    tree.hang_inits_on("b");
    tree.order("start OneForAll x:bc");
    tree.sees("+x@b").await;
    tree.b.signal(Signal::STOP);
    tree.sees("+x@c").await;
    tree.b.signal(Signal::CONT);
    tree.sees("-x@b").await;
    tree.order("hosts 3");
    tree.order("stop");
    tree.sees("-x@c").await;
}

#[tokio::test]
async fn contract_c96_an_init_that_calls_its_starting_supervisor_gets_an_error() {
    for child in ["asker", "asker:b"] {
        let tree = Tree::start();
        tree.order(&format!("start OneForOne {child}"));
        let words = ["a child can't start while a caller waits for it"];
        eventually("a node fails the call", async || {
            tree.a.logged_times(&words) + tree.b.logged_times(&words) > 0
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs Chromium, and `cargo build -p noex-cli`"]
async fn contract_c96_operators_see_a_remote_child_under_its_supervisor() {
    let browser = Browser::start();
    let mut tree = Tree::start();
    tree.order("start OneForOne encoder:c subtree:b");
    tree.sees("+encoder@c +inner@b +leaf@c").await;
    tree.order("crash encoder");
    tree.sees("-encoder@c +encoder@c").await;
    let port = tree.port().await;

    browser.open(&format!("http://localhost:{port}"));
    sign_in(&browser, TOKEN);
    browser.sees(".verdict", "3 of 3");
    browser.press("3");
    for row in [
        "encoder.*below root.*Stage.*on c.*asked to crash",
        "subtree.*below root.*Supervisor.*on b",
        "inner.*below subtree",
        "leaf.*below subtree.*Stage.*on c",
    ] {
        browser.until(&format!(
            "[...document.querySelectorAll('.tree tr')]
                .filter((row) => /{row}/s.test(row.textContent)).length == 1"
        ));
    }
    assert_eq!(browser.console.take(), [""; 0]);

    let mut top = cli();
    top.args(["top", &port]).env_clear();
    top.env("NOEX_HTTP_TOKEN", TOKEN);
    let mut terminal = Terminal::run(top);
    terminal.expect("", &["3 of 3 nodes up"]);
    terminal.expect(
        "3",
        &[
            "│ │ root (2)",
            "│ │ │ subtree (2) on b",
            "│ │ │ │ leaf on c",
        ],
    );

    // An operator's restart goes through the supervisor, so it does not count towards the limit.
    browser.click(".tree a", "encoder");
    browser.click(".actions button", "Restart");
    browser.click(".actions button", "Yes");
    tree.sees("-encoder@c +encoder@c").await;

    tree.order("crash encoder");
    let text = "Supervisor root: children were restarted too often, most recently `encoder`";
    eventually(text, async || status(&[&port], &[]).1.contains(text)).await;
}

#[tokio::test]
#[ignore = "takes long, and needs `cargo build -p noex-cli`"]
async fn a_child_without_a_node_is_a_problem_until_it_runs() {
    let mut tree = Tree::start();
    tree.order("start OneForOne encoder:d");
    let port = tree.port().await;
    let is_down = || status(&[&port], &[]).1.contains("encoder is down");
    eventually("it is a problem", async || is_down()).await;
    let _d = tree.add("d");
    tree.sees("+encoder@d").await;
    eventually("the problem is gone", async || !is_down()).await;
}
