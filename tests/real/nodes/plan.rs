//! Nodes that run `tests/programs/test_node.rs`, what they report, and the node of the test itself.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::panic::{set_hook, take_hook};
use std::path::Path;
use std::sync::Once;
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{
    NodeCommand, Process, SECRET, TIMEOUT, block_until, eventually, example, raise_open_files_limit,
};

/// The heartbeat settings of the tests. A silent node is down after 1.5 s.
pub(crate) const INTERVAL: Duration = Duration::from_millis(500);
pub(crate) const THRESHOLD: u32 = 3;

/// How long a node looks for others before it runs alone.
pub(crate) const JOIN_TIMEOUT: Duration = Duration::from_millis(500);

/// How a node of `test_node` is started.
pub(crate) struct Plan(NodeCommand);

impl Plan {
    pub(crate) fn new(name: &str) -> Self {
        let command = NodeCommand::new(example("test_node"), name)
            .listen("127.0.0.1")
            .secret(Some(SECRET))
            .heartbeat_interval(INTERVAL)
            .log("warn")
            .variable("TEST_PROGRAM", "node")
            .variable(
                "NOEX_JOIN_TIMEOUT",
                format!("{}ms", JOIN_TIMEOUT.as_millis()),
            )
            .variable("NOEX_MISS_THRESHOLD", THRESHOLD)
            // Capturing a backtrace takes long in a debug build, and delays the end of a server.
            .variable("RUST_BACKTRACE", 0);
        Self(command)
    }

    pub(crate) fn variable(self, name: &'static str, value: &(impl ToString + ?Sized)) -> Self {
        self.change(|command| command.variable(name, value.to_string()))
    }

    pub(crate) fn prefix(self, prefix: Vec<String>) -> Self {
        self.change(|command| command.prefix(prefix))
    }

    /// Starts this module of `tests/programs` instead of `node`.
    pub(crate) fn program(self, program: &str) -> Self {
        self.variable("TEST_PROGRAM", program)
    }

    pub(crate) fn arguments(self, arguments: &[&str]) -> Self {
        self.change(|command| command.arguments(arguments))
    }

    pub(crate) fn interval(self, interval: Duration) -> Self {
        self.change(|command| command.heartbeat_interval(interval))
    }

    pub(crate) fn port(self, port: u16) -> Self {
        self.change(|command| command.port(port))
    }

    pub(crate) fn seed(self, seed: &(impl ToString + ?Sized)) -> Self {
        self.change(|command| command.seed(seed.to_string()))
    }

    pub(crate) fn secret(self, secret: Option<&str>) -> Self {
        self.change(|command| command.secret(secret))
    }

    /// Reads the secrets from this file.
    pub(crate) fn secret_file(self, path: &Path) -> Self {
        self.secret(None)
            .variable("NOEX_SECRET_FILE", &path.display())
    }

    /// Sets the log level, which is `warn` by default.
    pub(crate) fn log(self, level: &str) -> Self {
        self.change(|command| command.log(level))
    }

    pub(crate) fn shift_clock(self, offset: &str) -> Self {
        self.change(|command| command.shift_clock(offset))
    }

    /// Starts the process and waits until its node is ready.
    pub(crate) fn start(self) -> NodeProcess {
        let process = self.spawn();
        let ready = process.read_line(TIMEOUT).expect("the node gets ready");
        let id = ready
            .strip_prefix("ready ")
            .expect("its first line says so");
        NodeProcess {
            id: id.parse().expect("it is a node id"),
            process,
            printed: RefCell::default(),
        }
    }

    /// Starts the process, which must refuse to run. Returns its log.
    pub(crate) fn refused(self) -> String {
        let mut process = self.spawn();
        let status = process.wait();
        let printed = process.output().text();
        assert!(
            !status.success() && printed.is_empty(),
            "it runs: {printed}"
        );
        process.log().text()
    }

    /// Starts the process without waiting for it.
    pub(crate) fn spawn(self) -> Process {
        let Self(command) = self;
        command.spawn()
    }

    fn change(self, change: impl FnOnce(NodeCommand) -> NodeCommand) -> Self {
        let Self(command) = self;
        Self(change(command))
    }
}

/// A node in a process of its own. Dropping this kills the process.
pub(crate) struct NodeProcess {
    pub(crate) id: NodeId,
    process: Process,
    /// The lines of its standard output that were read so far.
    printed: RefCell<Vec<String>>,
}

impl NodeProcess {
    /// Lets the node shut down, and waits for its end. Returns whether it ended with code 0.
    pub(crate) fn leave(&mut self) -> bool {
        self.process.wait().success()
    }

    /// Waits for the process to end. Returns whether it ended with code 0.
    pub(crate) fn ended(&mut self, timeout: Duration) -> bool {
        self.process.wait_within(timeout).success()
    }

    /// Waits for a line that `is_wanted` accepts. Skips other lines.
    pub(crate) fn wait_for(&self, what: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        match self.next_line(TIMEOUT, is_wanted) {
            Some(line) => line,
            None => panic!("{} never printed `{what}`", self.id),
        }
    }

    /// Whether no line that `is_wanted` accepts is printed within `time`.
    pub(crate) fn prints_no_line(&self, time: Duration, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.next_line(time, is_wanted).is_none()
    }

    fn next_line(&self, timeout: Duration, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
        let deadline = Instant::now() + timeout;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let line = self.process.read_line(left)?;
            self.printed.borrow_mut().push(line.clone());
            if is_wanted(&line) {
                return Some(line);
            }
        }
    }

    /// Returns the up and down events about `other` that the node has printed so far, without the
    /// node's name.
    pub(crate) fn events_so_far(&self, other: &NodeId) -> Vec<String> {
        self.lines_so_far();
        self.events_of(other)
    }

    /// Returns all lines after the first one that the node has printed so far.
    pub(crate) fn lines_so_far(&self) -> Vec<String> {
        let mut printed = self.printed.borrow_mut();
        while let Some(line) = self.process.output().next_line() {
            printed.push(line);
        }
        printed.clone()
    }

    /// Returns the up and down events about `other` that were read so far, without the node's name.
    pub(crate) fn events_of(&self, other: &NodeId) -> Vec<String> {
        let other = format!(" {other}");
        let printed = self.printed.borrow();
        let of_other = printed.iter().filter(|line| line.contains(&other));
        of_other.map(|line| line.replace(&other, "")).collect()
    }

    /// Waits until the node has printed exactly these up and down events about `other`. Lines about
    /// other nodes do not matter.
    pub(crate) async fn wait_events_of(&self, other: &NodeId, expected: &[&str]) {
        let what = format!("{} reports {other}: {expected:?}", self.id);
        eventually(&what, async || self.events_so_far(other) == expected).await;
    }

    /// Waits until the node has logged a line with all of these words. Returns the line.
    pub(crate) async fn logged(&self, words: &[&str]) -> String {
        let what = format!("{} logs {words:?}", self.id);
        eventually(&what, async || self.logged_times(words) > 0).await;
        self.process.log().lines_with(words).remove(0)
    }

    /// Returns how many lines with all of these words were logged.
    pub(crate) fn logged_times(&self, words: &[&str]) -> usize {
        self.process.log().lines_with(words).len()
    }

    /// Returns the address at which other nodes dial this one.
    pub(crate) fn address(&self) -> SocketAddr {
        let host = self.id.host().parse().expect("tests listen on an address");
        SocketAddr::new(host, self.id.port())
    }

    /// Returns all lines after the first one that the process prints, once it has ended.
    pub(crate) fn all_lines(&self) -> Vec<String> {
        block_until(TIMEOUT, "the node ends", || self.process.has_ended());
        self.lines_so_far()
    }

    /// Returns the log so far.
    pub(crate) fn log(&self) -> Vec<String> {
        self.process.log().lines()
    }

    /// Returns the log so far, without the lines of a node that runs alone at first.
    pub(crate) fn unexpected_log(&self) -> Vec<String> {
        let mut log = self.log();
        log.retain(|line| {
            !line.contains("running alone") && !line.contains("seed does not answer")
        });
        log
    }

    pub(crate) fn wait_up(&self, other: &NodeId) {
        let line = format!("up {other}");
        self.wait_for(&line, |printed| printed == line);
    }

    /// Waits until this node reports `other` down. Returns the reason.
    pub(crate) fn wait_down(&self, other: &NodeId) -> String {
        let prefix = format!("down {other} ");
        let line = self.wait_for(&prefix, |printed| printed.starts_with(&prefix));
        line[prefix.len()..].to_owned()
    }

    /// Returns the global name of the node's probe.
    pub(crate) fn probe(&self) -> String {
        format!("probe-{}", self.id.name())
    }
}

impl Deref for NodeProcess {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

impl DerefMut for NodeProcess {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}

/// The configuration of a node in the test's own process.
pub(crate) fn config(name: &str) -> ClusterConfig {
    raise_open_files_limit();
    omit_server_backtraces();
    ClusterConfig::new(name)
        .listen("127.0.0.1")
        .port(0)
        .secret(Secret::new(SECRET))
        .heartbeat_interval(INTERVAL)
        .miss_threshold(THRESHOLD)
        .join_timeout(JOIN_TIMEOUT)
}

/// Prints panics of servers in the test's own process without a backtrace, as in the other
/// processes. Failed assertions of tests keep theirs.
fn omit_server_backtraces() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let next = take_hook();
        set_hook(Box::new(move |info| match noex::process::current_pid() {
            Some(pid) => {
                // If another test has started a node before, `next` is the hook of noex.
                noex_core::process::note_panic(info);
                eprintln!("{pid} {info}");
            }
            None => next(info),
        }));
    });
}

/// Waits until `events` report that the node is up.
pub(crate) async fn up(events: &mut Events, node: &NodeId) {
    let reported = async {
        loop {
            match events.next().await {
                Some(Ok(ClusterEvent::NodeUp(info))) if info.id == *node => return,
                Some(_) => {}
                None => panic!("the events ended"),
            }
        }
    };
    tokio::time::timeout(TIMEOUT, reported)
        .await
        .unwrap_or_else(|_| panic!("{node} never came up"));
}

/// Waits until `events` report that the node is down. Returns the reason.
pub(crate) async fn down(events: &mut Events, node: &NodeId) -> NodeDownReason {
    let reported = async {
        loop {
            match events.next().await {
                Some(Ok(ClusterEvent::NodeDown { id, reason })) if id == *node => return reason,
                Some(_) => {}
                None => panic!("the events ended"),
            }
        }
    };
    let reported = tokio::time::timeout(TIMEOUT, reported).await;
    reported.unwrap_or_else(|_| panic!("{node} never went down"))
}
