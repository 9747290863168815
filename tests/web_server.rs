//! Runs the program of `docs/guide/in-a-web-server.md`.

#![expect(
    clippy::disallowed_methods,
    reason = "separate processes run in real time"
)]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// How long to wait for something that should happen soon.
const TIMEOUT: Duration = Duration::from_secs(20);

struct WebServer {
    process: Child,
    port: u16,
    /// Kept open, so that the program can write to it.
    _output: BufReader<ChildStdout>,
}

impl WebServer {
    /// Starts the example, which `cargo test` builds first.
    fn start() -> Self {
        let mut path = std::env::current_exe().expect("this test runs from a file");
        path.pop();
        path.pop();
        path.push("examples/test_web_server");
        let mut process = Command::new(path)
            .envs([("HTTP_ADDR", "127.0.0.1:0"), ("NOEX_PORT", "0")])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("run `cargo build --example test_web_server` first");
        let mut output = BufReader::new(process.stdout.take().expect("it is piped"));
        let mut line = String::new();
        while !line.starts_with("listening on ") {
            line.clear();
            let count = output.read_line(&mut line).expect("it prints UTF-8");
            assert_ne!(count, 0, "it ended before it listened");
        }
        let port = line.trim().rsplit(':').next().expect("an address");
        Self {
            port: port.parse().expect("a port"),
            process,
            _output: output,
        }
    }

    /// Sends a request and returns the connection, which contains the response.
    fn send(&self, method: &str, path: &str) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("not zero");
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n"
        )
        .expect("it reads");
        BufReader::new(stream)
    }

    /// Sends a request and returns the status and the body of the response.
    fn ask(&self, method: &str, path: &str) -> (u16, String) {
        let response = rest_of(self.send(method, path));
        let (head, body) = response.split_once("\r\n\r\n").expect("a response");
        let status = head.split(' ').nth(1).expect("a status");
        (status.parse().expect("a number"), body.to_owned())
    }
}

impl Drop for WebServer {
    fn drop(&mut self) {
        // It has ended, unless the test failed.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn rest_of(mut response: BufReader<TcpStream>) -> String {
    let mut text = String::new();
    response.read_to_string(&mut text).expect("it ends");
    text
}

/// Reads until the next event, and returns its data.
fn next_event(live: &mut BufReader<TcpStream>) -> String {
    let mut lines = live.lines().map(|line| line.expect("an event comes"));
    let event = lines.find_map(|line| Some(line.strip_prefix("data: ")?.to_owned()));
    event.expect("the stream is open")
}

#[test]
fn a_web_server_stops_without_losing_a_request() {
    let mut server = WebServer::start();
    assert_eq!(server.ask("GET", "/ready").0, 200);
    let mut live = server.send("GET", "/live/tea");
    assert_eq!(next_event(&mut live), "0");
    assert_eq!(server.ask("POST", "/vote/tea"), (200, "1".into()));
    assert_eq!(next_event(&mut live), "1");

    let pid = Pid::from_child(&server.process);
    kill_process(pid, Signal::TERM).expect("it runs");
    assert!(!rest_of(live).contains("data"), "the stream only ends");
    assert_eq!(server.ask("GET", "/ready").0, 503);
    assert_eq!(server.ask("POST", "/vote/tea"), (200, "2".into()));

    let deadline = Instant::now() + TIMEOUT;
    let status = loop {
        match server.process.try_wait().expect("a child process") {
            Some(status) => break status,
            None => assert!(Instant::now() < deadline, "it does not end"),
        }
        thread::sleep(Duration::from_millis(10));
    };
    assert!(status.success(), "{status}");
}
