//! The example `agents`.

use std::io::{BufRead, BufReader, Lines, Write};
use std::net::TcpStream;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Instant;

use noex_testkit::{Browser, PostgresServer, free_port};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::examples::support::{Example, TIMEOUT, node_command, poll};

const MARKUP: &str = "<img src=x onerror=alert(1)><b>bold</b>";

#[test]
#[ignore = "needs Chromium"]
fn contract_c69_a_conversation_in_a_browser_survives_a_deployment_and_a_kill() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    let addr = format!("127.0.0.1:{}", free_port());
    let start = |name| Example::serve(on_file(name, folder.path()).env("HTTP_ADDR", &addr));
    let mut node = start("a");
    // These fill more than one page of the history.
    for _prompt in 0..20 {
        ask(&node, 7, "count to 1");
    }
    open(&browser, &addr);
    type_prompt(&browser, MARKUP);
    browser.sees(".text", &format!("You said “{MARKUP}”"));
    type_prompt(&browser, "search cats");
    browser.sees(".text", "I read 285000 bytes: A page about cats.");

    type_prompt(&browser, "refund 7");
    browser.sees(".note", "May I use");
    node.signal(Signal::TERM);
    node.wait_for_success();
    browser.sees("#status", "connecting");
    node = start("b");
    browser.click("#approve", "Approve");
    browser.sees(".text", "Order 7 is refunded.");
    assert_eq!(node.logged("using a tool").len(), 1);

    type_prompt(&browser, "count to 2000");
    browser.sees("#draft", "1 2 3 ");
    drop(node);
    browser.sees("#status", "connecting");
    let length = browser.run("pick('#draft', '').textContent.length");
    let _node = start("c");
    browser.until(&format!(
        "pick('#draft', '').textContent.length > {length} + 20"
    ));
    assert_counts(
        browser
            .run("pick('#draft', '').textContent")
            .as_str()
            .unwrap(),
    );
    browser.click("#cancel", "Cancel");
    browser.until("pick('#draft', '').hidden && pick('#cancel', '').disabled");
    let last = browser.run("[...document.querySelectorAll('.text')].at(-1).textContent");
    assert!(last.as_str().unwrap().starts_with("1 2 3 "), "{last}");
    assert_counts(last.as_str().unwrap());

    // A new page gets the same transcript from the store.
    let whole_transcript = || {
        browser.until("pick('#earlier', '').hidden || pick('#earlier', '').click()");
        browser.run("pick('#turns', '').innerHTML")
    };
    let transcript = whole_transcript();
    browser.run("window.isOld = true");
    browser.open(&format!("http://{addr}/?session=7&again"));
    browser.until("!window.isOld && pick('#status', '')?.textContent == 'connected'");
    assert_eq!(browser.run("pick('#earlier', '').hidden"), false);
    assert_eq!(whole_transcript(), transcript);
    assert_eq!(
        browser.run("document.querySelectorAll('.prompt').length"),
        24
    );
    assert_eq!(
        browser.run("document.querySelectorAll('#turns p *').length"),
        0
    );
    assert_only_network_errors(&browser);
}

#[tokio::test]
#[ignore = "needs Chromium and PostgreSQL"]
async fn contract_c94_a_rolling_deployment_repeats_no_answer_and_a_kill_only_those_of_its_node() {
    const LENGTH: usize = 500;
    let postgres = PostgresServer::new().await;
    let browser = Browser::start();
    let addrs = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let start = |name: &str, addr: &str, seeds: &[Example]| {
        let mut command = node_command("agents", name, seeds);
        command.env("NOEX_STORE", postgres.url());
        command.envs([("HTTP_ADDR", addr), ("NOEX_JOB_STOP_TIMEOUT", "2m")]);
        Example::serve(&mut command)
    };
    let mut nodes = Vec::new();
    for (name, addr) in ["a", "b", "c"].into_iter().zip(&addrs) {
        nodes.push(start(name, addr, &nodes));
    }

    open(&browser, &addrs[0]);
    browser.run(
        "window.shown = []; new MutationObserver(() => shown.push(pick('#draft', '').textContent))
            .observe(pick('#draft', ''), { childList: true })",
    );
    let prompt = format!("count to {LENGTH}");
    type_prompt(&browser, &prompt);
    let others = (1..=12).filter(|session| *session != 7);
    let readers = Vec::from_iter(others.map(|session| {
        ask_as(&nodes[0], session, &format!("t{}", session % 4), &prompt);
        let addr = addrs[session as usize % 3].clone();
        thread::spawn(move || read_growing_answer(&addr, session))
    }));
    poll(|| (calls(&nodes, 1..=12).len() == 12).then_some(()));

    // Each new node takes the address of an old one, which still finishes its answers.
    let mut old = Vec::new();
    for (session, (name, addr)) in (100..).zip(["d", "e", "f"].into_iter().zip(&addrs)) {
        let leaving = nodes.remove(0);
        leaving.signal(Signal::TERM);
        poll(|| TcpStream::connect(addr).is_err().then_some(()));
        old.push(leaving);
        nodes.push(start(name, addr, &nodes));

        let asked = Instant::now();
        ask_as(&nodes[2], session, "other", "count to 3");
        assert_eq!(Client::connect(addr, session).wait_for_end(), "done");
        println!(
            "measured: another tenant is answered in {:?}",
            asked.elapsed()
        );
    }
    assert!(readers.iter().all(|reader| !reader.is_finished()));

    let whole = counting(LENGTH);
    for reader in readers {
        assert_eq!(reader.join().unwrap(), whole);
    }
    browser.sees(".text", &whole);
    let shown: Vec<String> = serde_json::from_value(browser.run("shown")).unwrap();
    let shown = Vec::from_iter(shown.iter().skip_while(|text| text.is_empty()));
    let (after_end, drafts) = shown.split_last().unwrap();
    assert!(after_end.is_empty() && drafts.len() > 10, "{shown:?}");
    assert!(drafts.is_sorted_by_key(|text| text.len()), "{drafts:?}");
    assert!(drafts.iter().all(|text| whole.starts_with(*text)));
    assert_eq!(calls(old.iter().chain(&nodes), 1..=12).len(), 12);
    old.iter_mut().for_each(Example::wait_for_success);

    // Three answers stay on a node that stops, and three run on the next one, which is killed.
    let begin = |nodes: &[Example], sessions: RangeInclusive<u64>| {
        for session in sessions.clone() {
            ask_as(&nodes[0], session, &format!("t{session}"), "count to 300");
        }
        poll(|| (calls(nodes, sessions.clone()).len() == 3).then_some(()));
        let runs_them = |node| calls([node], sessions.clone()).len() == 3;
        nodes.iter().position(runs_them).unwrap()
    };
    let stopping = nodes.remove(begin(&nodes, 21..=23));
    stopping.signal(Signal::TERM);
    let killed = nodes.remove(begin(&nodes, 24..=26));
    killed.signal(Signal::KILL);
    for session in 21..=26 {
        let mut client = Client::of(&nodes[0], session);
        assert_eq!(client.wait_for_end(), "done");
        assert_eq!(client.answer, counting(300));
    }
    let all = [&stopping, &killed, &nodes[0]];
    assert_eq!(calls(all, 21..=26), [21, 22, 23, 24, 24, 25, 25, 26, 26]);
    assert_only_network_errors(&browser);
}

#[test]
#[ignore = "takes long: nodes are killed and start again"]
fn a_second_node_on_the_file_repeats_the_answer_of_a_killed_one() {
    let folder = tempfile::tempdir().unwrap();
    let old = Example::serve(&mut on_file("a", folder.path()));
    let mut client = Client::of(&old, 7);
    ask(&old, 7, "count to 2000");
    client.wait_for_tokens();
    let mut command = node_command("agents", "b", std::slice::from_ref(&old));
    let mut new = Example::spawn(command.current_dir(&folder));
    poll(|| new.logged("waiting for the file").pop());

    old.signal(Signal::KILL);
    new.wait_until_serving();
    client.reconnect(&new);
    client.wait_for_tokens();
    assert_eq!(new.ask("POST /sessions/7/cancel", "").0, 200);
    assert_eq!(client.wait_for_end(), "cancelled");
    assert_counts(&client.answer);
    // No token of the cancelled answer follows.
    ask(&new, 7, "count to 3");
    assert_eq!(client.wait_for_end(), "done");
    assert_eq!(client.answer, "1 2 3 ");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c69_a_follower_on_another_node_sees_an_answer_through_a_move_and_a_kill() {
    let postgres = PostgresServer::new().await;
    let start = |name: &str, seeds: &[Example]| {
        Example::serve(node_command("agents", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let mut nodes = vec![start("a", &[])];
    let mut client = Client::of(&nodes[0], 7);
    for (signal, name) in [(Signal::TERM, "b"), (Signal::KILL, "c")] {
        ask(&nodes[0], 7, "count to 2000");
        client.wait_for_tokens();
        let new = start(name, &nodes);
        client.reconnect(&new);
        nodes[0].signal(signal);
        if signal == Signal::TERM {
            nodes[0].wait_for_success();
        }
        nodes[0] = new;
        poll(|| nodes[0].logged("answering").pop());
        client.wait_for_tokens();
        assert_eq!(nodes[0].ask("POST /sessions/7/cancel", "").0, 200);
        assert_eq!(client.wait_for_end(), "cancelled");
        assert_counts(&client.answer);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_tenant_is_answered_beside_a_busy_one_and_through_a_kill() {
    let postgres = PostgresServer::new().await;
    let start = |name, seeds: &[Example]| {
        Example::serve(node_command("agents", name, seeds).env("NOEX_STORE", postgres.url()))
    };
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(start(name, &nodes));
    }
    for session in 1..=5 {
        ask_as(&nodes[0], session, "busy", "count to 2000");
    }
    poll(|| (calls(&nodes, 1..=5).len() >= 3).then_some(()));

    let mut client = Client::of(&nodes[0], 7);
    ask(&nodes[0], 7, "count to 60");
    client.wait_for_tokens();
    assert_eq!(calls(&nodes, 1..=5).len(), 3);
    let answers = |node| !calls([node], 7..=7).is_empty();
    let index = poll(|| nodes.iter().position(answers));
    nodes.remove(index).signal(Signal::KILL);

    client.reconnect(&nodes[0]);
    assert_eq!(client.wait_for_end(), "done");
    assert_eq!(client.answer, counting(60));
}

#[test]
fn a_session_survives_a_panic_of_the_model_and_a_long_prompt() {
    let folder = tempfile::tempdir().unwrap();
    let node = Example::serve(&mut on_file("a", folder.path()));
    let mut client = Client::of(&node, 7);
    ask(&node, 7, "panic");
    assert_eq!(client.wait_for_end(), "failed");
    let long = json!("x".repeat(5_000)).to_string();
    assert_eq!(node.ask("POST /sessions/7/prompts", &long).0, 413);
    assert_eq!(node.ask("POST /sessions/7/requests/1", "true").0, 409);
    ask(&node, 7, "hello");
    assert_eq!(client.wait_for_end(), "done");
    assert!(client.answer.contains("“hello”, and began with “panic”"));
}

#[test]
#[ignore = "needs Chromium"]
fn an_open_page_forgets_a_deleted_session_and_follows_the_next_one() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    let node = Example::serve(&mut on_file("a", folder.path()));
    open(&browser, node.addr.as_ref().unwrap());
    type_prompt(&browser, "refund 7");
    browser.sees(".note", "May I use");

    browser.run("(window.confirm = () => true)()");
    browser.click("#delete", "Delete");
    browser.until("pick('#turns', '').textContent == '' && pick('#request', '').hidden");
    assert_eq!(node.ask("GET /sessions/7/history", ""), (200, "[]".into()));
    assert_eq!(node.ask("DELETE /sessions/8", "").0, 200);

    type_prompt(&browser, "count to 2000");
    browser.sees("#draft", "1 2 3 ");
    assert_eq!(
        browser.run("pick('#turns', '').textContent"),
        "count to 2000"
    );
    assert_eq!(browser.run("pick('#earlier', '').hidden"), true);
    assert_only_network_errors(&browser);
}

/// Returns the command for a node that uses its default file in `folder`.
fn on_file(name: &str, folder: &Path) -> Command {
    let mut command = node_command("agents", name, &[]);
    command.current_dir(folder);
    command
}

fn open(browser: &Browser, addr: &str) {
    browser.open(&format!("http://{addr}/?session=7"));
    browser.sees("#status", "connected");
}

fn type_prompt(browser: &Browser, prompt: &str) {
    browser.until("document.querySelector('#prompt').value == '' && !pick('#send', '').disabled");
    browser.run("document.querySelector('#prompt').focus()");
    browser.write(prompt);
    browser.press("Enter");
}

/// The browser logs each connection that has failed.
fn assert_only_network_errors(browser: &Browser) {
    let console = browser.console.take();
    let is_network = |line: &String| line.contains(r#""source":"network""#);
    assert!(console.iter().all(is_network), "{console:?}");
}

fn ask(node: &Example, session: u64, prompt: &str) {
    ask_as(node, session, "", prompt);
}

fn ask_as(node: &Example, session: u64, tenant: &str, prompt: &str) {
    let request = format!("POST /sessions/{session}/prompts?tenant={tenant}");
    let asked = node.ask(&request, &json!(prompt).to_string());
    assert_eq!(asked, (200, String::new()));
}

/// Returns the session of each call of the model that is in `sessions`, sorted.
fn calls<'a>(
    nodes: impl IntoIterator<Item = &'a Example>,
    sessions: RangeInclusive<u64>,
) -> Vec<u64> {
    let lines = nodes.into_iter().flat_map(|node| node.logged("answering"));
    let mut calls = Vec::from_iter(lines.filter_map(|line| line["session"].as_u64()));
    calls.retain(|session| sessions.contains(session));
    calls.sort_unstable();
    calls
}

fn counting(last: usize) -> String {
    (1..=last).map(|n| format!("{n} ")).collect()
}

fn assert_counts(answer: &str) {
    assert!(counting(2_000).starts_with(answer), "{answer}");
}

/// Returns the stored text of an answer, and checks that its draft has only grown.
fn read_growing_answer(addr: &str, session: u64) -> String {
    let mut client = Client::connect(addr, session);
    let mut shown = String::new();
    while client.end.is_none() {
        client.next();
        assert!(client.draft.starts_with(&shown), "{}", client.draft);
        shown.clone_from(&client.draft);
    }
    assert!(!shown.is_empty() && client.answer.starts_with(&shown));
    client.answer
}

/// Follows a session as a browser does.
struct Client {
    addr: String,
    session: u64,
    lines: Lines<BufReader<TcpStream>>,
    last_id: u64,
    /// The stored text since the last prompt.
    answer: String,
    draft: String,
    end: Option<Value>,
}

impl Client {
    fn of(node: &Example, session: u64) -> Self {
        Self::connect(node.addr.as_ref().expect("it serves"), session)
    }

    fn connect(addr: &str, session: u64) -> Self {
        Self {
            addr: addr.into(),
            session,
            lines: Self::request(addr, session, 0),
            last_id: 0,
            answer: String::new(),
            draft: String::new(),
            end: None,
        }
    }

    fn reconnect(&mut self, node: &Example) {
        self.addr = node.addr.clone().expect("it serves");
        self.lines = Self::request(&self.addr, self.session, self.last_id);
    }

    fn wait_for_tokens(&mut self) {
        let mut count = 0;
        while count < 3 {
            let length = self.draft.len();
            self.next();
            count += usize::from(self.draft.len() > length);
        }
    }

    fn wait_for_end(&mut self) -> Value {
        loop {
            if let Some(end) = self.end.take() {
                return end;
            }
            self.next();
        }
    }

    /// Applies the next event. An entry must have the next number, and a piece the next offset.
    fn next(&mut self) {
        let (id, mut data) = self.event();
        if let Some(id) = id {
            self.last_id += 1;
            assert_eq!(id, self.last_id.to_string());
            if data["prompt"].is_string() {
                self.answer.clear();
            }
            self.answer += data["text"].as_str().unwrap_or_default();
            self.end = data.get_mut("end").map(Value::take);
        } else if let Some(text) = data["text"].as_str() {
            if data["offset"] == 0 {
                self.draft.clear();
            }
            assert_eq!(data["offset"], self.draft.len());
            self.draft += text;
        }
    }

    /// Returns the id and the data of the next event. It connects again if the stream ends.
    fn event(&mut self) -> (Option<String>, Value) {
        let deadline = Instant::now() + TIMEOUT;
        let mut id = None;
        loop {
            assert!(Instant::now() < deadline, "no event arrives");
            let Some(Ok(line)) = self.lines.next() else {
                self.lines = Self::request(&self.addr, self.session, self.last_id);
                id = None;
                continue;
            };
            if let Some(text) = line.strip_prefix("id: ") {
                id = Some(text.to_owned());
            } else if let Some(data) = line.strip_prefix("data: ") {
                return (id, serde_json::from_str(data).expect("JSON"));
            }
        }
    }

    fn request(addr: &str, session: u64, last_id: u64) -> Lines<BufReader<TcpStream>> {
        let request = format!(
            "GET /sessions/{session}/events?after=0 HTTP/1.0\r\nLast-Event-ID: {last_id}\r\n\r\n"
        );
        let stream = poll(|| {
            let mut stream = TcpStream::connect(addr).ok()?;
            stream.write_all(request.as_bytes()).ok()?;
            Some(stream)
        });
        stream.set_read_timeout(Some(TIMEOUT)).expect("not zero");
        BufReader::new(stream).lines()
    }
}
