//! Crashes, pauses and bad children among the processes of `tests/releases/node/games.rs`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use noex_testkit::{NodeCommand, Process, eventually_within, example, free_port};
use rustix::process::Signal;
use tokio::time::Instant;

use crate::observe::dashboard::{TOKEN, status};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const PLAIN: &str = "games-host";
/// A host with `detect_late_aborts` and `at_most_once`.
pub(crate) const CAREFUL: &str = "games-careful-host";

/// No node is considered down because the machine is busy.
const INTERVAL: Duration = Duration::from_secs(5);

/// A child, as `which_children` lists it.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) id: String,
    pub(crate) node: String,
    pub(crate) state: String,
}

/// A client, and the hosts by name. Those that have ended stay, with their output.
pub(crate) struct Arena {
    client: Process,
    port: u16,
    http_port: u16,
    interval: Duration,
    pub(crate) hosts: BTreeMap<String, Process>,
}

impl Arena {
    pub(crate) fn new(client: &Path) -> Self {
        Self::with_interval(client, INTERVAL)
    }

    pub(crate) fn with_interval(client: &Path, interval: Duration) -> Self {
        let port = free_port();
        let http_port = free_port();
        let client = node(client, "client", "games-client", interval)
            .port(port)
            .variable("NOEX_HTTP", http_port)
            .variable("NOEX_HTTP_TOKEN", TOKEN);
        Self {
            client: run(&client),
            port,
            http_port,
            interval,
            hosts: BTreeMap::new(),
        }
    }

    fn with_hosts(count: usize, task: &str) -> Self {
        let program = example("test_store_node");
        let mut arena = Self::new(&program);
        for _ in 0..count {
            arena.join(&program, task);
        }
        arena
    }

    /// Starts a host, and returns its name.
    pub(crate) fn join(&mut self, program: &Path, task: &str) -> String {
        let name = format!("host{}", self.hosts.len());
        let host = node(program, &name, task, self.interval)
            .seed_ports([self.port])
            .variable("NOEX_JOIN_TIMEOUT", "60s")
            // Only a node with an observer reports its problems to `noex status`.
            .variable("NOEX_HTTP", free_port());
        self.hosts.insert(name.clone(), run(&host));
        name
    }

    pub(crate) fn host(&mut self, name: &str) -> &mut Process {
        self.hosts.get_mut(name).unwrap()
    }

    pub(crate) fn ask(&self, command: &str) -> String {
        ask(&self.client, command)
    }

    /// Starts a child, calls it by its second name, and returns its node.
    pub(crate) fn start(&self, id: &str) -> String {
        let node = self.ask(&format!("start {id}"));
        assert!(self.hosts.contains_key(&node), "{id}: {node}");
        node
    }

    pub(crate) fn rows(&self) -> Vec<Row> {
        let list = self.ask("list");
        let mut rows = Vec::new();
        for row in list.split_terminator(';') {
            let [id, node, state] = Vec::from_iter(row.split('/').map(str::to_owned))
                .try_into()
                .expect(&list);
            rows.push(Row { id, node, state });
        }
        rows
    }

    /// Waits until `count` children are listed, and all of them run on hosts that are alive.
    pub(crate) async fn all_run(&self, count: usize) {
        let runs = |row: &Row| {
            let host = self.hosts.get(&row.node);
            row.state == "Running" && host.is_some_and(|host| !host.has_ended())
        };
        eventually_within(TIMEOUT, "all children run", async || {
            let rows = self.rows();
            rows.len() == count && rows.iter().all(runs)
        })
        .await;
    }

    /// Returns the lines of all hosts' logs that have this text.
    pub(crate) fn logged(&self, text: &str) -> Vec<String> {
        let logs = self.hosts.values().map(Process::log);
        logs.flat_map(|log| log.lines_with(&[text])).collect()
    }

    pub(crate) fn starts_of(&self, id: &str) -> usize {
        let lines = self.hosts.values().flat_map(|host| host.output().lines());
        lines
            .filter(|line| *line == format!("started {id}"))
            .count()
    }

    /// Waits until `noex status` prints this text, and returns its exit code and all its output.
    async fn status_with(&self, text: &str) -> (i32, String) {
        let mut last = (0, String::new());
        eventually_within(TIMEOUT, text, async || {
            last = status(&[&format!("127.0.0.1:{}", self.http_port)], &[]);
            last.1.contains(text)
        })
        .await;
        last
    }
}

fn node(program: &Path, name: &str, task: &str, interval: Duration) -> NodeCommand {
    NodeCommand::new(program, name)
        .heartbeat_interval(interval)
        .log("info")
        .variable("NOEX_MISS_THRESHOLD", 3)
        .variable("RELEASE_TASK", task)
}

fn run(node: &NodeCommand) -> Process {
    let process = node.spawn().quiet();
    while process.read_line(TIMEOUT).unwrap() != "running" {}
    process
}

fn ask(node: &Process, command: &str) -> String {
    node.write(&format!("{command}\n")).unwrap();
    loop {
        let line = node.read_line(TIMEOUT).expect(command);
        if let Some(answer) = line.strip_prefix("answer ") {
            return answer.to_owned();
        }
    }
}

#[tokio::test]
async fn contract_c97_no_young_child_waits_after_one_process_is_killed() {
    let mut arena = Arena::with_hosts(3, PLAIN);
    for number in 0..15 {
        arena.start(&format!("game{number}"));
    }
    let crash = Instant::now();
    // The first host also runs the coordinator.
    arena.host("host0").kill();
    for number in 0..15 {
        eventually_within(TIMEOUT, "the game answers", async || {
            arena
                .ask(&format!("place game{number}"))
                .starts_with("host")
        })
        .await;
    }
    println!("measured: all games answer after {:?}", crash.elapsed());
    assert_eq!(arena.logged("delaying the next start"), [""; 0]);
}

#[tokio::test]
#[ignore = "takes long: each abort comes after 12 s"]
async fn contract_c97_the_status_names_a_child_that_aborts_its_processes_late() {
    let mut arena = Arena::with_hosts(3, CAREFUL);
    for number in 0..9 {
        arena.start(&format!("game{number}"));
    }
    arena.start("bomb");

    let mut crashes = 0;
    while arena.logged("probably aborts its node").is_empty() {
        assert!(crashes < 6, "{:?}", arena.rows());
        eventually_within(TIMEOUT, "a host aborts", async || {
            arena.hosts.values().filter(|host| host.has_ended()).count() > crashes
        })
        .await;
        crashes += 1;
        eventually_within(TIMEOUT, "the bomb starts or waits", async || {
            arena.starts_of("bomb") > crashes
                || !arena.logged("probably aborts its node").is_empty()
        })
        .await;
        arena.join(&example("test_store_node"), CAREFUL);
    }
    println!("measured: the child is named after {crashes} crashes");

    let (code, text) = arena.status_with("games/bomb is down").await;
    assert!(code == 1 && text.contains("probably aborts"), "{text}");
    assert_eq!(arena.logged("delaying the next start").len(), 1);
}

#[tokio::test]
#[ignore = "takes long: a node is frozen for some seconds"]
async fn contract_c96_a_frozen_process_reorders_no_cast() {
    let program = example("test_store_node");
    let mut arena = Arena::with_interval(&program, Duration::from_secs(1));
    for _ in 0..3 {
        arena.join(&program, PLAIN);
    }
    let frozen = &arena.hosts[&arena.start("game")];
    let noted = |host: &Process| -> Vec<u32> {
        let lines = host.output().lines_with(&["noted"]);
        Vec::from_iter(
            lines
                .iter()
                .map(|line| line["noted ".len()..].parse().unwrap()),
        )
    };
    let has_noted = |number| {
        arena
            .hosts
            .values()
            .any(|host| noted(host).contains(&number))
    };

    arena.client.write("stream game\n").unwrap();
    eventually_within(TIMEOUT, "a backlog builds", async || has_noted(20)).await;
    frozen.signal(Signal::STOP);
    eventually_within(TIMEOUT, "a new copy gets casts", async || has_noted(350)).await;
    frozen.signal(Signal::CONT);
    eventually_within(TIMEOUT, "the old copy ends", async || {
        has_noted(399) && !arena.logged("dropping the casts in its mailbox").is_empty()
    })
    .await;

    assert!(noted(frozen).iter().all(|number| *number < 100));
    for host in arena.hosts.values() {
        let noted = noted(host);
        assert!(noted.is_sorted_by(|one, next| one < next), "{noted:?}");
    }
}

#[tokio::test]
async fn contract_c97_a_task_that_runs_at_most_once_ends_with_its_process() {
    let mut arena = Arena::with_hosts(4, CAREFUL);
    for number in 0..8 {
        assert_eq!(arena.ask(&format!("add task{number}")), "done");
    }
    arena.host("host0").kill();
    arena.all_run(6).await;
    assert!(arena.host("host1").terminate(TIMEOUT).await.success());
    arena.all_run(4).await;
    for number in 0..8 {
        assert_eq!(arena.starts_of(&format!("task{number}")), 1);
    }
}

#[test]
fn contract_c97_second_names_and_subtrees_answer_as_soon_as_another_process_has_started_them() {
    let arena = Arena::with_hosts(3, PLAIN);
    for number in 0..50 {
        for kind in ["game", "tree", "timed"] {
            arena.start(&format!("{kind}{number}"));
        }
    }
}
