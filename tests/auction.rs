//! Runs the auction example as OS processes, which are stopped and killed while clients use them.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]

use std::io::{BufRead, BufReader, Write, read_to_string};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::RwLock;
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// How long to wait for something that should happen soon.
const TIMEOUT: Duration = Duration::from_secs(30);

const NAMES: [&str; 3] = ["a", "b", "c"];
const ROOMS: [&str; 6] = ["vase", "lamp", "clock", "chair", "rug", "map"];

#[test]
fn a_deployment_loses_no_bid_and_fails_no_request() {
    // Like a load balancer, the test takes a node out of this list before the node closes its port.
    let nodes = RwLock::new(cluster());
    let mut amount = 0;
    for name in NAMES {
        // The node of these viewers is the next one to restart, so they then connect again.
        let mut viewers = ROOMS.map(|room| nodes.read().unwrap()[1].watch(room));
        let mut bid_in_all_rooms = || {
            amount += 1;
            for (room, viewer) in ROOMS.iter().zip(&mut viewers) {
                let nodes = nodes.read().unwrap();
                let node = &nodes[amount % nodes.len()];
                assert_eq!(node.bid(room, amount), (200, String::new()));
                let view = viewer.wait_for(|view| view["bids"][0]["amount"] == amount);
                assert_eq!(view["bid_count"], amount, "{room} has lost bids");
            }
        };
        bid_in_all_rooms();
        thread::scope(|scope| {
            let restart = scope.spawn(|| {
                let mut old = nodes.write().unwrap().remove(0);
                old.signal(Signal::TERM);
                old.wait_for_success();
                let new = Node::start(name, &nodes.read().unwrap());
                nodes.write().unwrap().push(new);
            });
            while !restart.is_finished() {
                bid_in_all_rooms();
            }
        });
        bid_in_all_rooms();
    }
}

#[test]
fn viewers_follow_a_room_that_starts_again_after_a_crash() {
    let mut nodes = cluster();
    assert_eq!(nodes[0].bid("vase", 10).0, 200);
    let host = nodes[0].watch("vase").wait_for(|_| true)["node"].take();
    let victim = nodes.remove(NAMES.iter().position(|name| host == *name).unwrap());
    let mut viewers = [nodes[0].watch("vase"), nodes[1].watch("vase")];
    for viewer in &mut viewers {
        viewer.wait_for(|view| view["bid_count"] == 1);
    }

    victim.signal(Signal::KILL);
    for viewer in &mut viewers {
        assert_eq!(viewer.wait_for(|view| view["node"] != host)["bid_count"], 0);
    }
    assert_eq!(nodes[0].bid("vase", 5).0, 200);
    for viewer in &mut viewers {
        viewer.wait_for(|view| view["bids"][0]["amount"] == 5);
    }
}

#[test]
fn a_stopping_node_ends_its_streams_and_still_accepts_bids() {
    let mut node = Node::start("a", &[]);
    assert_eq!(node.ask("GET /readyz", "").0, 200);
    let mut viewer = node.watch("vase");
    viewer.wait_for(|view| view["bid_count"] == 0);

    node.signal(Signal::TERM);
    read_to_string(viewer.0).expect("the stream ends");
    assert_eq!(node.ask("GET /readyz", "").0, 503);
    assert_eq!(node.bid("vase", 10).0, 200);
    node.wait_for_success();
}

#[test]
fn low_bids_and_long_names_are_refused() {
    let node = Node::start("a", &[]);
    assert_eq!(node.bid("vase", 10).0, 200);
    assert_eq!(node.bid("vase", 10), (409, "Bid more than 10.".into()));
    assert_eq!(node.bid(&"x".repeat(33), 10).0, 400);
}

fn cluster() -> Vec<Node> {
    let mut nodes = Vec::new();
    for name in NAMES {
        nodes.push(Node::start(name, &nodes));
    }
    nodes
}

/// A process of the example.
struct Node {
    process: Child,
    log: NamedTempFile,
    id: String,
    http_addr: String,
}

impl Node {
    /// Starts the example, which `cargo test` builds first, and waits until it serves requests.
    fn start(name: &str, seeds: &[Self]) -> Self {
        let mut path = std::env::current_exe().expect("this test runs from a file");
        path.pop();
        path.set_file_name("examples/auction");
        let seeds: Vec<&str> = seeds.iter().map(|seed| seed.id.as_str()).collect();
        let log = NamedTempFile::new().expect("a temporary file");
        let process = Command::new(path)
            .envs([("NOEX_NAME", name), ("NOEX_SEEDS", &seeds.join(","))])
            .envs([("NOEX_PORT", "0"), ("HTTP_ADDR", "127.0.0.1:0")])
            .envs([("NOEX_LOG", "json"), ("RUST_LOG", "info")])
            .stdin(Stdio::null())
            .stderr(log.reopen().expect("the file exists"))
            .spawn()
            .expect("run `cargo build --example auction` first");
        // Created before the wait, so that a time-out kills the process.
        let mut node = Self {
            process,
            log,
            id: String::new(),
            http_addr: String::new(),
        };
        let line: Value = poll(|| {
            let log = node.log();
            serde_json::from_str(log.lines().find(|line| line.contains("serving requests"))?).ok()
        });
        node.id = line["node"].as_str().expect("a node id").into();
        node.http_addr = line["fields"]["addr"].as_str().expect("an address").into();
        node
    }

    fn wait_for_success(&mut self) {
        let status = poll(|| self.process.try_wait().expect("a child process"));
        assert!(status.success(), "{status}");
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).expect("it runs");
    }

    fn bid(&self, room: &str, amount: usize) -> (u16, String) {
        let bid = json!({ "bidder": "Ann", "amount": amount });
        self.ask(&format!("POST /rooms/{room}/bids"), &bid.to_string())
    }

    fn watch(&self, room: &str) -> Viewer {
        let response = self.send(&format!("GET /rooms/{room}/live"), "");
        Viewer(BufReader::new(response))
    }

    /// Sends a request and returns the status and the body of the response.
    fn ask(&self, request: &str, body: &str) -> (u16, String) {
        let response = read_to_string(self.send(request, body)).expect("it responds");
        let (head, body) = response.split_once("\r\n\r\n").expect("a response");
        let status = head.split(' ').nth(1).expect("a status");
        (status.parse().expect("a number"), body.to_owned())
    }

    /// Sends a request. With HTTP/1.0, the response has no chunks and ends with the connection.
    fn send(&self, request: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(&self.http_addr).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("not zero");
        let length = body.len();
        let headers = format!("content-type: application/json\r\ncontent-length: {length}");
        let request = format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}");
        stream.write_all(request.as_bytes()).expect("it reads");
        stream
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).expect("the log is readable")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The process may have ended already.
        drop(self.process.kill());
        drop(self.process.wait());
        // This is only shown if the test fails.
        println!("{}", self.log());
    }
}

/// A stream of server-sent events.
struct Viewer(BufReader<TcpStream>);

impl Viewer {
    fn wait_for(&mut self, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        let mut lines = (&mut self.0).lines();
        let view = lines.find_map(|line| {
            let line = line.expect("an event arrives");
            let view = serde_json::from_str(line.strip_prefix("data: ")?).expect("JSON");
            assert!(Instant::now() < deadline, "the view is still {view}");
            Some(view).filter(&is_wanted)
        });
        view.expect("the stream stays open")
    }
}

/// Calls `check` until it returns a value.
#[track_caller]
fn poll<T>(mut check: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = check() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out");
        thread::sleep(Duration::from_millis(10));
    }
}
