//! `Hosts`: a node on each host of a network, and which of them see each other.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::ops::{Range, RangeInclusive};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use noex_testkit::{
    Change, Network, NodeCommand, Process, SECRET, TIMEOUT, block_until, example, host_address,
};

use crate::network::event_log::{Entry, EventLog};

/// The number of hosts.
pub(crate) const HOSTS: usize = 5;

/// The heartbeat settings of most tests, and the time after which a silent node is down.
pub(crate) const INTERVAL: Duration = Duration::from_millis(300);
pub(crate) const THRESHOLD: u32 = 4;
pub(crate) const DETECTION: Duration = Duration::from_millis(1_200);

/// After a split, each side reports the nodes of the other side down within this time.
pub(crate) const SPLIT_BOUND: Duration = Duration::from_millis(1_200 + 600 + 500);

/// After the network is repaired, all nodes see each other again within this time.
pub(crate) const HEAL_BOUND: Duration = Duration::from_secs(2);

const PORT: u16 = 4369;

/// Starting hosts and their nodes takes much processor time. A test holds the write lock while it
/// does so, and the read lock while it measures how fast nodes react.
static STARTING: RwLock<()> = RwLock::new(());

/// A node on each host. Dropping this stops the nodes and removes the network.
pub(crate) struct Hosts {
    pub(crate) nodes: Vec<Option<NodeProcess>>,
    pub(crate) events: Arc<EventLog>,
    pub(crate) network: Network,
    settings: Vec<(&'static str, String)>,
}

/// The process of a node. The node shuts down when the standard input of the process closes.
/// Dropping this kills it.
pub(crate) struct NodeProcess {
    _process: Process,
    /// Whether the node has reported that it is ready.
    is_running: Arc<AtomicBool>,
}

impl Hosts {
    /// Starts a node on each host, and waits until all see each other.
    pub(crate) fn start() -> Self {
        Self::start_with(Vec::new())
    }

    /// Like [`start`](Self::start), with these environment variables on all hosts.
    pub(crate) fn start_with(settings: Vec<(&'static str, String)>) -> Self {
        let mut hosts = Self::without_nodes(settings);
        hosts.start_nodes(0..HOSTS);
        hosts.wait_all_connected();
        hosts
    }

    /// Creates the hosts, but starts no nodes.
    pub(crate) fn without_nodes(settings: Vec<(&'static str, String)>) -> Self {
        let _starting = starting();
        Self {
            nodes: (0..HOSTS).map(|_| None).collect(),
            events: Arc::default(),
            network: Network::create(HOSTS),
            settings,
        }
    }

    /// Starts the nodes of these hosts, and waits until they are ready.
    pub(crate) fn start_nodes(&mut self, hosts: Range<usize>) {
        let _starting = starting();
        for host in hosts.clone() {
            self.start_node(host);
        }
        for host in hosts {
            self.wait_ready(host);
        }
    }

    /// Starts the node of a host. Its seed is the first host.
    pub(crate) fn start_node(&mut self, host: usize) {
        let mut node = NodeCommand::new(example("test_node"), &format!("node{host}"))
            .prefix(self.network.host(host).prefix())
            .listen(&host_address(host))
            .port(PORT)
            .seed(format!("{}:{PORT}", host_address(0)))
            .secret(Some(SECRET))
            .heartbeat_interval(INTERVAL)
            .log("warn")
            .variable("NOEX_JOIN_TIMEOUT", "500ms")
            .variable("NOEX_RECONNECT_MAX_DELAY", "1s")
            .variable("NOEX_MISS_THRESHOLD", THRESHOLD);
        for (name, value) in &self.settings {
            node = node.variable(name, value);
        }
        // The events come through a pipe, so that their times are exact.
        let mut process = Process::spawn_with_own_stdout(node.command().stdout(Stdio::piped()));
        let output = BufReader::new(process.take_stdout());
        self.events.clear(host);
        let events = Arc::clone(&self.events);
        let is_running = Arc::new(AtomicBool::new(false));
        let runs = Arc::clone(&is_running);
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                runs.fetch_or(line.starts_with("ready "), Ordering::Relaxed);
                if let Some((of, what)) = read(&line) {
                    events.add(Entry {
                        at: Instant::now(),
                        reporter: host,
                        of,
                        what,
                    });
                }
            }
        });
        self.nodes[host] = Some(NodeProcess {
            _process: process,
            is_running,
        });
    }

    /// Waits until this node is ready, whether it found others or not.
    pub(crate) fn wait_ready(&self, host: usize) {
        let node = self.nodes[host].as_ref().expect("it was started");
        let is_running = || node.is_running.load(Ordering::Relaxed);
        block_until(
            TIMEOUT,
            &format!("the node of host {host} is ready"),
            is_running,
        );
    }

    /// Waits until each node sees all the others.
    pub(crate) fn wait_all_connected(&self) {
        self.wait_connected(&[(0..HOSTS).collect()]);
    }

    /// Waits until each node sees exactly the others of its group.
    pub(crate) fn wait_connected(&self, groups: &[Vec<usize>]) {
        self.events
            .wait_until(&format!("all see {groups:?}"), |entries| {
                groups.iter().flatten().all(|host| {
                    let group = groups.iter().find(|group| group.contains(host));
                    let group = group.expect("it was found there").iter();
                    let others = group.copied().filter(|other| other != host);
                    view(entries, *host) == others.collect()
                })
            });
    }

    /// Sets rules for the bridge that separate the hosts into groups, and waits until each node sees
    /// exactly the others of its group. Returns when the rules changed.
    pub(crate) fn separate(&self, rules: &[String], groups: &[Vec<usize>]) -> Change {
        let _undisturbed = undisturbed();
        let cut = self.network.set_bridge_rules(rules);
        self.wait_connected(groups);
        cut
    }

    /// Waits until all of `reporters` have reported `gone` down.
    pub(crate) fn wait_down_on(&self, reporters: &[usize], gone: usize) {
        self.events
            .wait_until(&format!("{reporters:?} miss {gone}"), |entries| {
                let misses = |reporter: &usize| {
                    let mut of_it = entries.iter().rev();
                    let last = of_it.find(|entry| (entry.reporter, entry.of) == (*reporter, gone));
                    last.is_some_and(|entry| entry.what != "up")
                };
                reporters.iter().all(misses)
            });
    }

    /// Removes all faults. All nodes must see each other again in time. Nodes that were about to
    /// report another one down may still do so first.
    pub(crate) fn heal_and_settle(&self) {
        let _undisturbed = undisturbed();
        let healed = self.network.set_bridge_rules(&[]).complete;
        loop {
            self.wait_all_connected();
            let took = healed.elapsed();
            assert!(took < SPLIT_BOUND + HEAL_BOUND, "healed after {took:?}");
            if self.events.next_within(DETECTION).is_empty() {
                return;
            }
        }
    }

    /// Removes all faults. All nodes must see each other again in time.
    pub(crate) fn heal(&self) {
        let _undisturbed = undisturbed();
        for host in 0..HOSTS {
            self.network.set_input_rules(host, &[]);
        }
        let healed = self.network.set_bridge_rules(&[]).complete;
        self.wait_all_connected();
        let took = healed.elapsed();
        assert!(took < HEAL_BOUND, "healed after {took:?}");
    }

    /// Returns what `reporter` has reported about `of` after `since`.
    pub(crate) fn reported(&self, reporter: usize, of: usize, since: Instant) -> Vec<String> {
        let entries = self.events.since(since);
        let of_it = entries
            .iter()
            .filter(|entry| (entry.reporter, entry.of) == (reporter, of));
        of_it.map(|entry| entry.what.clone()).collect()
    }

    /// Checks that each of `reporters` has reported each of `gone` down exactly once, for this
    /// reason, and that the time from `change` to the report is in `window`. They must not have
    /// reported anything else since then.
    pub(crate) fn assert_reported_down(
        &self,
        reporters: &[usize],
        gone: &[usize],
        (change, window): (Change, RangeInclusive<Duration>),
        reason: &str,
    ) {
        let entries = self.events.since(change.began);
        let window = change.began + *window.start()..=change.complete + *window.end();
        let reported = entries
            .iter()
            .filter(|entry| reporters.contains(&entry.reporter));
        let mut expected: BTreeSet<(usize, usize)> = reporters
            .iter()
            .flat_map(|reporter| gone.iter().map(|gone| (*reporter, *gone)))
            .collect();
        for entry in reported {
            assert_eq!(entry.what, reason, "{entry:?}");
            assert!(
                expected.remove(&(entry.reporter, entry.of)),
                "{entry:?} in {entries:?}"
            );
            let took = entry.at - change.began;
            assert!(window.contains(&entry.at), "{entry:?} after {took:?}");
        }
        assert!(expected.is_empty(), "not reported: {expected:?}");
    }
}

fn starting() -> RwLockWriteGuard<'static, ()> {
    // A poisoned lock is fine: it protects no data.
    STARTING.write().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a guard that keeps other tests from starting their nodes. [`Hosts::separate`] and
/// [`Hosts::heal`] take it themselves, so a test must not hold it when it calls them.
pub(crate) fn undisturbed() -> RwLockReadGuard<'static, ()> {
    STARTING.read().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the hosts that are up for `reporter`, according to its events.
fn view(entries: &[Entry], reporter: usize) -> BTreeSet<usize> {
    let mut seen = BTreeSet::new();
    for entry in entries.iter().filter(|entry| entry.reporter == reporter) {
        match &*entry.what {
            "up" => assert!(seen.insert(entry.of), "a second up: {entry:?}"),
            _ => assert!(seen.remove(&entry.of), "a second down: {entry:?}"),
        }
    }
    seen
}

/// Parses an event: returns the host that it is about, and what happened.
fn read(line: &str) -> Option<(usize, String)> {
    let mut words = line.split(' ');
    let what = words.next()?;
    let name = words.next()?.split('@').next()?;
    let host = name.strip_prefix("node")?.parse().ok()?;
    match what {
        "up" => Some((host, what.to_owned())),
        "down" => Some((host, words.next()?.to_owned())),
        _ => None,
    }
}
