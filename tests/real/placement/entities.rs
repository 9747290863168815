//! Four nodes send to random entities while nodes are killed, are deployed and join. The checker of
//! the simulation reads their history.

use std::collections::VecDeque;
use std::io::{Read, Seek, SeekFrom, Write};
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use noex::prelude::*;
use noex_testkit::{TIMEOUT, eventually, is_long_run};
use rustix::process::Signal;
use tempfile::NamedTempFile;
use test_servers::ledger_checker::assert_correct;
use test_servers::ledger_history::{Event, Run};

use crate::nodes::plan::{NodeProcess, Plan, config};
use crate::placement::places::check_time;

#[tokio::test]
#[ignore = "takes long: restarts and kills nodes under load"]
async fn contract_c59_entities_under_load_lose_only_what_a_killed_node_had() {
    let keys = if is_long_run() { 100_000 } else { 2_000 };
    let mut cluster = Cluster::start(keys);
    cluster.call_all();

    // The crashes come first, because the checker excuses all casts that are lost before one.
    let (run, node) = cluster.take_oldest();
    cluster.kill(run, node);
    cluster.join();
    let (run, node) = cluster.take_oldest();
    cluster.begin_handover(&node).await;
    cluster.kill(run, node);
    cluster.join();
    cluster.call_all();

    for _ in 0..if is_long_run() { 4 } else { 2 } {
        let (began, (_, mut node)) = (Instant::now(), cluster.take_oldest());
        node.signal(Signal::TERM);
        assert!(node.ended(TIMEOUT), "the exit code is not 0");
        println!("measured: a node stops: {} ms", began.elapsed().as_millis());
        cluster.join();
    }
    let joined = Instant::now();
    cluster.join();
    cluster.wait_for_even_load(joined);

    let totals = assert_correct(&cluster.finish());
    println!("measured: {keys} entities, {totals:?}");
    assert!(totals.states_moved > keys / 2 && totals.states_lost > 0);
}

struct Notes(Vec<u8>);

#[noex::server(entity)]
impl Notes {
    fn init(_key: u32) -> Self {
        Self(Vec::new())
    }

    #[call]
    fn add(&mut self, note: u8) -> Vec<u8> {
        self.0.push(note);
        self.0.clone()
    }
}

#[tokio::test]
async fn calls_that_were_queued_for_a_lost_host_are_not_overtaken() {
    let node = Node::start(config("a")).await.unwrap();
    let other = tokio::runtime::Runtime::new().unwrap();
    let other_config = config("b").seed(node.id().to_string());
    let other_node = other.spawn(async {
        let node = Node::start(other_config).await.unwrap();
        Notes::host(()).min_hosts(2).await.unwrap();
        node
    });
    Notes::host(()).min_hosts(2).await.unwrap();
    let _other_node = other_node.await.unwrap();
    let mut key = 0;
    while Notes::of(key).locate().await.unwrap().pid().creation() == node.local().creation() {
        key += 1;
    }

    // The lane's writer runs on this thread, so the calls stay queued until the test awaits again.
    let notes = Notes::of(key);
    let cx = &mut Context::from_waker(Waker::noop());
    let mut first = pin!(notes.add(1));
    let mut second = pin!(notes.add(2));
    assert!(first.as_mut().poll(cx).is_pending() && second.as_mut().poll(cx).is_pending());
    other.shutdown_background();
    let began = Instant::now();
    while !node.local().peers().is_empty() {
        assert!(began.elapsed() < TIMEOUT, "the other node never went down");
        std::thread::yield_now();
    }

    assert_eq!(notes.add(3).timeout(TIMEOUT).await, Ok(vec![1, 2, 3]));
    assert_eq!((first.await, second.await), (Ok(vec![1]), Ok(vec![1, 2])));
}

/// Nodes that run `tests/programs/ledgers.rs`.
struct Cluster {
    keys: usize,
    runs: Run,
    /// The oldest node is first.
    running: VecDeque<(Run, NodeProcess)>,
    history: NamedTempFile,
}

/// What a node prints several times a second.
#[derive(Deserialize)]
struct Status {
    answered: usize,
    running: usize,
    /// The names of the nodes that have slots. `None` if a slot has no node.
    holders: Option<Vec<String>>,
}

impl Cluster {
    fn start(keys: usize) -> Self {
        let mut cluster = Self {
            keys,
            runs: 0,
            running: VecDeque::new(),
            history: tempfile::Builder::new().append(true).tempfile().unwrap(),
        };
        for _ in 0..4 {
            let node = cluster.next_plan().start();
            cluster.running.push_back((cluster.runs, node));
        }
        cluster
    }

    fn next_plan(&mut self) -> Plan {
        self.runs += 1;
        let plan = Plan::new(&format!("n{}", self.runs))
            .program("ledgers")
            .variable("TEST_RUN", &self.runs)
            .variable("TEST_KEYS", &self.keys)
            .variable("TEST_PAUSE", if is_long_run() { "5" } else { "30" })
            .variable("TEST_HISTORY", &self.history.path().display())
            // A node that is slow must neither run alone nor be considered down.
            .variable("NOEX_JOIN_TIMEOUT", "1m")
            .variable("NOEX_MISS_THRESHOLD", "60");
        self.nodes().fold(plan, |plan, node| plan.seed(&node.id))
    }

    /// Starts a node, and waits until its calls are answered.
    fn join(&mut self) {
        let node = self.next_plan().start();
        wait_for_status(&node, "100 answers", |it| it.answered >= 100);
        self.running.push_back((self.runs, node));
    }

    /// Calls each entity, from a node that hosts none.
    fn call_all(&mut self) {
        let mut node = self.next_plan().arguments(&["call-all"]).start();
        assert!(node.ended(10 * TIMEOUT), "the exit code is not 0");
    }

    fn take_oldest(&mut self) -> (Run, NodeProcess) {
        self.running.pop_front().unwrap()
    }

    /// Kills a node that receives no states, and waits until the others have its slots.
    fn kill(&self, run: Run, mut node: NodeProcess) {
        // While the node is suspended, it adds no events, and the others don't react yet.
        node.signal(Signal::STOP);
        self.record(&Event::Crashed(run, Vec::new()));
        node.kill();
        let is_replaced = |names: Vec<String>| names.iter().all(|it| it != node.id.name());
        for other in self.nodes() {
            wait_for_status(other, "new holders", |it| {
                it.holders.is_some_and(is_replaced)
            });
        }
        self.record(&Event::Recovered);
    }

    /// Tells a node to stop, and waits until the first entity has left it.
    async fn begin_handover(&self, node: &NodeProcess) {
        let mut file = self.history.reopen().unwrap();
        file.seek(SeekFrom::End(0)).unwrap();
        node.signal(Signal::TERM);
        eventually("an entity moves", async || {
            let mut events = String::new();
            (&file).read_to_string(&mut events).unwrap();
            events.contains("Ended")
        })
        .await;
    }

    /// Waits until each node has about its share of the entities.
    fn wait_for_even_load(&self, joined: Instant) {
        let share = self.keys / self.running.len();
        // Nodes balance slots, so their numbers of keys vary by chance. Both tolerances are more
        // than five standard deviations, which are 126 of 20,000 keys and 18 of 400.
        let percent = if is_long_run() { 5 } else { 25 };
        let tolerance = share * percent / 100;
        loop {
            let load = |node| wait_for_status(node, "a status", |_| true).running;
            let loads: Vec<usize> = self.nodes().map(load).collect();
            let took = joined.elapsed();
            if loads.iter().all(|load| load.abs_diff(share) <= tolerance) {
                return check_time(
                    &format!("even load {loads:?}"),
                    took,
                    Duration::from_mins(1),
                );
            }
            assert!(took < 10 * TIMEOUT, "the load stays uneven: {loads:?}");
        }
    }

    /// Ends the load, calls each entity a last time, and returns the history.
    fn finish(mut self) -> Vec<Event> {
        self.nodes().for_each(|node| node.signal(Signal::USR1));
        for node in self.nodes() {
            node.wait_for("load ended", |line| line == "load ended");
        }
        self.call_all();
        // Suspended nodes are not in the middle of a write.
        self.nodes().for_each(|node| node.signal(Signal::STOP));
        let text = std::fs::read_to_string(self.history.path()).unwrap();
        let events = serde_json::Deserializer::from_str(&text).into_iter();
        events.map(Result::unwrap).collect()
    }

    fn record(&self, event: &Event) {
        let bytes = serde_json::to_vec(event).unwrap();
        self.history.as_file().write_all(&bytes).unwrap();
    }

    fn nodes(&self) -> impl Iterator<Item = &NodeProcess> {
        self.running.iter().map(|(_, node)| node)
    }
}

/// Waits until the node prints a new status that `is_it` accepts.
fn wait_for_status(node: &NodeProcess, what: &str, is_it: impl Fn(Status) -> bool) -> Status {
    let parse = |line: &str| serde_json::from_str(line).unwrap();
    node.lines_so_far();
    parse(&node.wait_for(what, |line| is_it(parse(line))))
}
