//! Health checks and exits of nodes with a stalled log, a silent store or an unreachable peer.

use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use noex_testkit::{
    Cut, NodeCommand, PostgresServer, Process, Proxy, TIMEOUT, block_until, example, free_port,
    postgres_url, run,
};
use rustix::fs::{Mode, OFlags, open};
use rustix::process::Signal;
use tempfile::TempDir;

/// For waits that include a timeout of the node.
const LONG_TIMEOUT: Duration = Duration::from_mins(1);

/// The number of lines that the command `flood` logs.
const FLOOD: usize = 500;

/// The standard error of a node. It is only read on request.
struct Pipe {
    folder: TempDir,
    file: File,
    received: Vec<u8>,
}

impl Pipe {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        run(Command::new("mkfifo").arg(&path));
        let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = open(&path, flags, Mode::empty()).unwrap().into();
        Self {
            folder,
            file,
            received: Vec::new(),
        }
    }

    /// Makes the node's next line block.
    fn fill(&mut self) {
        while self.file.write(&[b'\n'; 512]).is_ok() {}
        while self.file.write(b"\n").is_ok() {}
    }

    /// Empties the pipe, and returns all that it has carried so far.
    fn read(&mut self) -> &str {
        let error = self.file.read_to_end(&mut self.received).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::WouldBlock);
        str::from_utf8(&self.received).unwrap()
    }

    fn connect(&self, command: NodeCommand) -> NodeCommand {
        let path = self.folder.path().join("log");
        let words = ["sh", "-c", r#"exec "$@" 2>"$0""#, path.to_str().unwrap()];
        command.prefix(words.map(str::to_owned).into())
    }
}

/// A node that runs `tests/programs/health.rs`.
struct Patient {
    process: Process,
    port: u16,
}

impl Patient {
    fn start(command: &NodeCommand) -> Self {
        let process = command.spawn();
        let port = process.read_line(LONG_TIMEOUT).unwrap().parse().unwrap();
        Self { process, port }
    }

    fn with_stalled_log(command: NodeCommand) -> (Self, Pipe) {
        let mut pipe = Pipe::new();
        let node = Self::start(&pipe.connect(command));
        pipe.fill();
        (node, pipe)
    }

    fn send(&self, command: &str) {
        self.process.write(&format!("{command}\n")).unwrap();
    }

    fn perform(&self, command: &str) {
        self.send(command);
        assert_eq!(self.process.read_line(TIMEOUT).as_deref(), Some("done"));
    }

    /// Returns the status and the body.
    fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        format!("{} {}", &head[9..12], body.trim())
    }

    fn answers(&self, path: &str, expected: &str) {
        let mut last = String::new();
        block_until(LONG_TIMEOUT, expected, || {
            let answer = self.get(path);
            if answer != last {
                println!("{path}: {answer}");
                last = answer;
            }
            last == expected
        });
    }

    fn dropped_lines(&self) -> usize {
        let metrics = self.get("/metrics");
        let (_, rest) = metrics
            .split_once("\nnoex_log_lines_dropped_total ")
            .unwrap();
        rest.lines().next().unwrap().parse().unwrap()
    }
}

fn node(name: &str) -> NodeCommand {
    NodeCommand::new(example("test_node"), name)
        .variable("TEST_PROGRAM", "health")
        .listen("127.0.0.1")
        .log("info")
}

fn with_foreign_log(name: &str) -> NodeCommand {
    node(name).variable("TEST_PROGRAM", "health_with_foreign_log")
}

#[test]
fn contract_c71_a_stalled_log_does_not_keep_a_program_from_stopping_gracefully() {
    let mut stopping = Vec::new();
    for overflow in ["block", "drop"] {
        for (cause, code) in [
            ("signal", 0),
            ("request", 0),
            ("return", 0),
            ("fail", 1),
            ("panic", 101),
        ] {
            let command = node(cause).variable("NOEX_LOG_OVERFLOW", overflow);
            let (node, pipe) = Patient::with_stalled_log(command);
            node.perform("note");
            match cause {
                "signal" => node.process.signal(Signal::TERM),
                command => node.send(command),
            }
            stopping.push((node.process, pipe, cause, code));
        }
    }

    for (mut process, _unread, cause, code) in stopping {
        assert_eq!(process.wait_within(TIMEOUT).code(), Some(code), "{cause}");
        if cause != "panic" {
            assert!(process.output().text().contains("terminated"), "{cause}");
        }
    }
}

#[test]
fn a_program_that_can_not_start_exits_beside_a_stalled_log() {
    let mut pipe = Pipe::new();
    pipe.fill();
    let refused = ["error", "off"].map(|level| {
        let command = node("a").log(level).variable("NOEX_STOP_TIMEOUT", "soon");
        pipe.connect(command).spawn()
    });
    for mut process in refused {
        assert_eq!(process.wait_within(TIMEOUT).code(), Some(1));
    }
}

#[test]
fn a_second_signal_ends_a_program_whose_own_subscriber_blocks() {
    let (mut node, _unread) = Patient::with_stalled_log(with_foreign_log("a"));
    block_until(TIMEOUT, "the node exits", || {
        node.process.signal(Signal::TERM);
        // Signals in quick succession count as one.
        std::thread::sleep(Duration::from_millis(300));
        node.process.has_ended()
    });
    assert_eq!(node.process.wait().code(), Some(1));
}

#[test]
#[ignore = "takes long: waits for the forced exit"]
fn a_program_whose_own_subscriber_blocks_exits_after_one_signal_or_the_end_of_main() {
    let (signalled, _unread) = Patient::with_stalled_log(with_foreign_log("a"));
    let (returned, _unread) = Patient::with_stalled_log(with_foreign_log("b"));
    signalled.process.signal(Signal::TERM);
    returned.send("return");
    for mut node in [signalled, returned] {
        assert_eq!(node.process.wait_within(LONG_TIMEOUT).code(), Some(1));
    }
}

#[test]
#[ignore = "takes long: outlasts the forced exit"]
fn a_slow_logging_guard_finishes_after_the_end_of_main() {
    let mut node = Patient::start(&node("a").variable("TEST_PROGRAM", "health_with_slow_exporter"));
    node.send("return");
    for expected in ["terminated", "exported"] {
        let line = node.process.read_line(LONG_TIMEOUT);
        assert_eq!(line.as_deref(), Some(expected));
    }
    assert!(node.process.wait_within(TIMEOUT).success());
}

#[test]
fn by_default_a_slow_reader_gets_every_line() {
    let (node, mut pipe) = Patient::with_stalled_log(node("a"));
    node.send("flood");
    // This is longer than a program that exits would wait.
    assert_eq!(node.process.read_line(Duration::from_millis(1_200)), None);
    block_until(LONG_TIMEOUT, "the flood ends", || {
        pipe.read();
        node.process.output().text().contains("done")
    });
    let text = "x".repeat(10_000);
    assert_eq!(pipe.read().matches(&text).count(), FLOOD);
    assert_eq!(node.dropped_lines(), 0);
}

#[test]
fn a_full_pipe_in_non_blocking_mode_blocks_nothing_and_its_lines_are_counted() {
    let command = node("a").log("test_node=info,noex::logging=warn");
    let (node, mut pipe) = Patient::with_stalled_log(command);
    node.perform("unblock stderr");
    node.perform("flood");
    let dropped = node.dropped_lines();
    let queued = FLOOD - dropped;
    assert!(dropped > 0 && queued >= 200, "{dropped}");

    let warning = format!("dropped={dropped} event=log_lines_dropped\n");
    block_until(TIMEOUT, &warning, || pipe.read().ends_with(&warning));
    assert_eq!(pipe.read().matches(&"x".repeat(10_000)).count(), queued);
    node.perform("note");
    block_until(TIMEOUT, "the note", || pipe.read().ends_with("noted\n"));
    assert!(!pipe.read().lines().last().unwrap().contains("flood"));
}

#[test]
fn with_block_a_full_pipe_in_non_blocking_mode_gets_every_line() {
    let command = node("a").variable("NOEX_LOG_OVERFLOW", "block");
    let (node, mut pipe) = Patient::with_stalled_log(command.log("test_node=info"));
    node.perform("unblock stderr");
    node.send("flood");
    assert_eq!(node.process.read_line(Duration::from_millis(300)), None);
    block_until(LONG_TIMEOUT, "the flood ends", || {
        pipe.read().matches(" number=").count() == FLOOD
    });
    assert_eq!(node.dropped_lines(), 0);
}

#[test]
fn a_log_that_drops_lines_blocks_nothing_and_counts_them() {
    let command = node("a").variable("NOEX_LOG_OVERFLOW", "Drop");
    // A busy machine causes warnings, which would be counted too.
    let command = command.log("test_node=info,noex::logging=warn");
    let (node, mut pipe) = Patient::with_stalled_log(command);
    node.perform("flood");
    let dropped = node.dropped_lines();
    assert!(dropped > 0);

    let warning = format!("dropped={dropped} event=log_lines_dropped\n");
    block_until(TIMEOUT, &warning, || pipe.read().ends_with(&warning));
    assert_eq!(pipe.read().matches("flood").count() + dropped, FLOOD);
}

#[test]
fn queued_lines_are_written_before_the_exit() {
    for (command, last_words) in [("return", "node stopped"), ("panic", "main has a bug")] {
        let mut node = Patient::start(&node("a").variable("NOEX_LOG_OVERFLOW", "drop"));
        node.send(command);
        node.process.wait_within(TIMEOUT);
        assert!(node.process.log().text().contains(last_words));
    }
}

#[test]
#[ignore = "takes long: waits until a thread counts as blocked"]
fn contract_c71_a_node_is_neither_alive_nor_ready_while_the_log_blocks_one_of_its_threads() {
    let ports = [free_port(), free_port()];
    let dropping = node("a").variable("NOEX_LOG_OVERFLOW", "drop");
    let (dropping, _unread) = Patient::with_stalled_log(dropping.port(ports[0]));
    let default = Patient::with_stalled_log(node("b").port(ports[1]));
    let _peers = ports.map(|port| node("peer").seed_ports([port]).spawn());
    let (hanging, unread) = Patient::with_stalled_log(with_foreign_log("d"));
    hanging.perform("hang");
    let without_cluster = Patient::start(&node("e").log("off"));
    without_cluster.perform("block cluster");

    // At this level, the observer's thread logs the end of each connection.
    let http_port = free_port();
    let verbose = with_foreign_log("c").log("noex_observe::http=trace");
    let verbose = Patient::with_stalled_log(verbose.variable("NOEX_HTTP", http_port));
    drop(TcpStream::connect(("127.0.0.1", http_port)).unwrap());

    for ((node, mut pipe), answer) in [
        (default, "503 log blocked"),
        (verbose, "503 observer thread blocked"),
        ((hanging, unread), "503 log blocked"),
    ] {
        node.answers("/livez", answer);
        assert_eq!(node.get("/readyz"), answer);
        pipe.read();
        node.answers("/livez", "200 alive");
        node.answers("/readyz", "200 running");
    }
    without_cluster.answers("/livez", "503 cluster thread blocked");
    assert_eq!(dropping.get("/livez"), "200 alive");
    assert_eq!(dropping.get("/readyz"), "200 running");
}

#[test]
#[ignore = "takes long: waits until a thread counts as blocked"]
fn contract_c71_a_thread_of_the_program_that_waits_for_the_log_fails_no_health_check() {
    let start = |command| {
        // A busy machine causes warnings, which would block noex's own threads.
        let (node, pipe) = Patient::with_stalled_log(node("a").log("test_node=info"));
        node.perform(command);
        (node, pipe)
    };
    let mut working = ["log in thread", "log in task"].map(start);
    let (blocked, _unread) = start("log in vital task");

    blocked.answers("/livez", "503 log blocked");
    for (node, pipe) in &mut working {
        assert_eq!(node.get("/livez"), "200 alive");
        assert_eq!(node.get("/readyz"), "200 running");
        block_until(TIMEOUT, "the line", || pipe.read().contains("in a t"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes long, and needs PostgreSQL"]
async fn contract_c71_a_blocked_lease_thread_fails_the_health_checks_but_a_lost_store_does_not() {
    let mut server = PostgresServer::new().await;
    let proxy = Proxy::start(server.port).await;
    let silent = Patient::start(&node("a").store(&postgres_url(proxy.port)));
    let refused = Patient::start(&node("b").store(&server.url()));
    let blocked = Patient::start(&node("c").store(&server.url()));
    proxy.cut(Cut::All);
    server.stop(Signal::QUIT);
    blocked.perform("block lease");

    let began = Instant::now();
    block_until(LONG_TIMEOUT, "only the blocked node fails", || {
        for node in [&silent, &refused] {
            assert_eq!(node.get("/livez"), "200 alive");
            assert_eq!(node.get("/readyz"), "200 running");
        }
        began.elapsed() > Duration::from_secs(13)
            && blocked.get("/livez") == "503 lease thread blocked"
    });
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c71_a_new_node_that_can_not_reach_the_old_one_is_never_ready_beside_it() {
    let server = PostgresServer::new().await;
    let apart = |name: &str| {
        let secret = format!("the long secret of the node {name}");
        node(name)
            .store(&server.url())
            .secret(Some(&secret))
            .variable("NOEX_JOIN_TIMEOUT", "500ms")
    };
    let port = free_port();
    let mut old = Patient::start(&apart("a").port(port));
    assert_eq!(old.get("/readyz"), "200 running");

    for command in [
        apart("b").seed_ports([port]),
        apart("c"),
        apart("d").seed("store"),
    ] {
        let new = Patient::start(&command);
        block_until(TIMEOUT, "the new node yields", || {
            assert_eq!(old.get("/readyz"), "200 running");
            let answer = new.get("/readyz");
            assert!(answer.starts_with("503"), "{answer}");
            answer == "503 cut off"
        });
        assert_eq!(new.get("/livez"), "200 alive");

        assert!(old.process.terminate(TIMEOUT).await.success());
        new.answers("/readyz", "200 running");
        old = new;
    }
}
