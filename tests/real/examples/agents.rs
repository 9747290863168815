//! The example `agents`.

use std::io::{BufRead, BufReader, Lines};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use noex_testkit::{Browser, free_port};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::examples::support::{Example, TIMEOUT, node_command, poll};

const MARKUP: &str = "<img src=x onerror=alert(1)><b>bold</b>";

#[test]
#[ignore = "needs Chromium"]
fn contract_c69_a_streaming_answer_in_a_browser_survives_a_deployment_and_a_kill() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    let addr = format!("127.0.0.1:{}", free_port());
    let start = |name| Example::serve(on_file(name, folder.path()).env("HTTP_ADDR", &addr));
    let mut node = start("a");
    browser.open(&format!("http://{addr}/?session=7"));
    browser.sees("#status", "connected");
    let ask = |prompt| {
        browser.until("document.querySelector('#prompt').value == ''");
        browser.run("document.querySelector('#prompt').focus()");
        browser.write(prompt);
        browser.press("Enter");
    };
    ask(MARKUP);
    browser.sees(".done", &format!("You said “{MARKUP}”"));
    ask("count to 2000");
    browser.sees(".streaming", "1 2 3 ");
    // The page only ever appends to this element, so a gap or a repeat would stay in it.
    browser.run("void (window.answer = pick('.streaming', ''))");

    for (signal, name) in [(Signal::TERM, "b"), (Signal::KILL, "c")] {
        node.signal(signal);
        if signal == Signal::TERM {
            node.wait_for_success();
        }
        drop(node);
        browser.sees("#status", "connecting");
        let length = browser.run("answer.textContent.length");
        // The browser only reads the log, so it is the job that starts the session.
        node = start(name);
        browser.until(&format!("answer.dataset.node == '{name}'"));
        browser.until(&format!("answer.textContent.length > {length} + 20"));
    }
    browser.click("#cancel", "Cancel");
    browser.until("answer.isConnected && answer.className == 'cancelled'");
    let text = browser.run("answer.textContent");
    assert_counts(text.as_str().unwrap());
    assert_eq!(browser.run("document.querySelectorAll('main *').length"), 4);

    // A new page gets the same transcript from the store.
    browser.open(&format!("http://{addr}/?session=7&again"));
    browser.until("!window.answer && pick('.cancelled', '')");
    assert_eq!(browser.run("pick('.cancelled', '').textContent"), text);
    // The browser logs each connection that has failed.
    let console = browser.console.take();
    let is_network = |line: &String| line.contains(r#""source":"network""#);
    assert!(console.iter().all(is_network), "{console:?}");
}

#[test]
#[ignore = "takes long: nodes are killed and start again"]
fn a_second_node_on_the_file_continues_the_answer_of_a_killed_one() {
    let folder = tempfile::tempdir().unwrap();
    let old = Example::serve(&mut on_file("a", folder.path()));
    let mut client = Client::connect(&old);
    ask(&old, "count to 2000");
    client.wait_for_tokens_from("a");
    let mut command = node_command("agents", "b", std::slice::from_ref(&old));
    let mut new = Example::spawn(command.current_dir(&folder));
    poll(|| new.logged("waiting for the file").pop());

    old.signal(Signal::KILL);
    new.wait_until_serving();
    client.reconnect(&new);
    client.wait_for_tokens_from("b");
    assert_eq!(new.ask("POST /sessions/7/cancel", "").0, 200);
    assert_eq!(client.wait_for_end(), "cancelled");
    assert_counts(&client.answer);
    // No token of the cancelled answer follows.
    ask(&new, "count to 3");
    assert_eq!(client.next(), json!({ "prompt": "count to 3" }));
    assert_eq!(client.wait_for_end(), "done");
    assert_eq!(client.answer, "1 2 3 ");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c69_a_follower_on_another_node_sees_an_answer_through_a_move_and_a_kill() {
    let postgres = noex_testkit::PostgresServer::new().await;
    let start = |name: &str, seeds: &[Example]| {
        Example::serve(node_command("agents", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let mut nodes = vec![start("a", &[])];
    let mut client = Client::connect(&nodes[0]);
    ask(&nodes[0], "count to 2000");
    client.wait_for_tokens_from("a");
    for (signal, name) in [(Signal::TERM, "b"), (Signal::KILL, "c")] {
        let new = start(name, &nodes);
        client.reconnect(&new);
        nodes[0].signal(signal);
        if signal == Signal::TERM {
            nodes[0].wait_for_success();
        }
        nodes[0] = new;
        client.wait_for_tokens_from(name);
    }
    assert_eq!(nodes[0].ask("POST /sessions/7/cancel", "").0, 200);
    assert_eq!(client.wait_for_end(), "cancelled");
    assert_counts(&client.answer);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_tenant_is_answered_beside_a_busy_one_and_through_a_kill() {
    let postgres = noex_testkit::PostgresServer::new().await;
    let start = |name, seeds: &[Example]| {
        Example::serve(node_command("agents", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(start(name, &nodes));
    }
    for session in 1..=5 {
        let request = format!("POST /sessions/{session}/prompts?tenant=busy");
        assert_eq!(nodes[0].ask(&request, r#""count to 2000""#).0, 200);
    }
    let busy_answers = |nodes: &[Example]| {
        let lines = nodes.iter().flat_map(|node| node.logged("answering"));
        lines.filter(|line| line["tenant"] == "busy").count()
    };
    poll(|| (busy_answers(&nodes) >= 3).then_some(()));

    let mut client = Client::connect(&nodes[0]);
    ask(&nodes[0], "count to 60");
    let name = client.wait_for(|entry| entry["node"].is_string())["node"].take();
    client.wait_for(|entry| entry["token"] == "20 ");
    assert_eq!(busy_answers(&nodes), 3);
    let index = ["a", "b", "c"].iter().position(|other| name == *other);
    nodes.remove(index.unwrap()).signal(Signal::KILL);

    client.reconnect(&nodes[0]);
    client.wait_for(|entry| entry["node"].is_string());
    assert_eq!(client.wait_for_end(), "done");
    assert_counts(&client.answer);
    assert!(client.answer.ends_with(" 60 "));
}

#[test]
fn a_session_survives_a_panic_of_the_model_and_a_long_prompt() {
    let folder = tempfile::tempdir().unwrap();
    let node = Example::serve(&mut on_file("a", folder.path()));
    let mut client = Client::connect(&node);
    ask(&node, "panic");
    assert_eq!(client.wait_for_end(), "failed");
    let long = json!("x".repeat(5_000)).to_string();
    assert_eq!(node.ask("POST /sessions/7/prompts", &long).0, 413);
    ask(&node, "hello");
    assert_eq!(client.wait_for_end(), "done");
    assert!(client.answer.contains("“hello”, and began with “panic”"));
}

/// Returns the command for a node that uses its default file in `folder`.
fn on_file(name: &str, folder: &Path) -> Command {
    let mut command = node_command("agents", name, &[]);
    command.current_dir(folder);
    command
}

fn ask(node: &Example, prompt: &str) {
    let asked = node.ask("POST /sessions/7/prompts", &json!(prompt).to_string());
    assert_eq!(asked, (200, String::new()));
}

fn assert_counts(answer: &str) {
    let whole: String = (1..=2_000).map(|n| format!("{n} ")).collect();
    assert!(whole.starts_with(answer), "{answer}");
}

/// Follows the session 7 as a browser does.
struct Client {
    lines: Lines<BufReader<TcpStream>>,
    last_id: u64,
    /// The last answer so far.
    answer: String,
}

impl Client {
    fn connect(node: &Example) -> Self {
        Self {
            lines: Self::request(node, 0),
            last_id: 0,
            answer: String::new(),
        }
    }

    fn reconnect(&mut self, node: &Example) {
        self.lines = Self::request(node, self.last_id);
    }

    /// Waits until the answer has continued on this node.
    fn wait_for_tokens_from(&mut self, node: &str) {
        self.wait_for(|entry| entry["node"] == node);
        for _token in 0..3 {
            self.wait_for(|entry| entry["token"].is_string());
        }
    }

    fn wait_for_end(&mut self) -> Value {
        self.wait_for(|entry| entry["end"].is_string())["end"].take()
    }

    fn wait_for(&mut self, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let mut entries = std::iter::repeat_with(|| self.next());
        entries.find(is_wanted).expect("it repeats")
    }

    /// Returns the next entry, which must have the next number.
    fn next(&mut self) -> Value {
        self.last_id += 1;
        assert_eq!(self.field("id: "), self.last_id.to_string());
        let entry: Value = serde_json::from_str(&self.field("data: ")).expect("JSON");
        if entry["prompt"].is_string() {
            self.answer.clear();
        }
        self.answer += entry["token"].as_str().unwrap_or_default();
        entry
    }

    fn field(&mut self, prefix: &str) -> String {
        let deadline = Instant::now() + TIMEOUT;
        let value = self.lines.find_map(|line| {
            assert!(Instant::now() < deadline, "only comments arrive");
            Some(line.expect("a line arrives").strip_prefix(prefix)?.into())
        });
        value.expect("the stream stays open")
    }

    fn request(node: &Example, last_id: u64) -> Lines<BufReader<TcpStream>> {
        let header = format!("Last-Event-ID: {last_id}");
        BufReader::new(node.send_with("GET /sessions/7/events?after=0", &[&header], "")).lines()
    }
}
