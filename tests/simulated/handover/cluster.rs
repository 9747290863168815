//! `Cluster`: a test cluster that runs counters of one kind, and the functions that run a test.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_testkit::SEEDS;
use tokio::time::{Instant, sleep, timeout};

use crate::checker::check;
use crate::counter::{ADD, Answer, CHILDREN, READ, Then, Work};
use crate::history::{Id, Key, Kind};
use crate::world::{World, millis, next_id, note, print_log, secs, world};

/// The node that never stops and hosts nothing.
pub(crate) const CALLER: &str = "z";

pub(crate) const ENTITIES: [Kind; 3] = [Kind::Plain, Kind::Movable, Kind::Durable];
pub(crate) const ALL_KINDS: [Kind; 4] = [Kind::Plain, Kind::Movable, Kind::Durable, Kind::Child];

/// Keys that exist in all kinds.
pub(crate) const KEYS: [Key; CHILDREN as usize] = [0, 1, 2, 3, 4, 5];

pub(crate) const SLOTS: usize = 1_024;

/// The default time-out of a call.
pub(crate) const CALL_TIMEOUT: Duration = secs(5);

/// The documented limit of `Node::stop`.
const STOP_TIMEOUT: Duration = secs(20);

/// How long a test waits for messages that have no time limit.
const PATIENCE: Duration = secs(150);

/// Runs a test with a paused clock, once for each kind.
pub(crate) fn for_kinds(kinds: &[Kind], test: impl AsyncFn(Kind)) {
    let has_failed = |kind: &&Kind| !passes(&format!("{kind:?}"), test(**kind));
    let failed: Vec<_> = kinds.iter().filter(has_failed).collect();
    assert!(failed.is_empty(), "failed for {failed:?} of {kinds:?}");
}

/// Runs a test with a paused clock, once for each seed, on two threads.
pub(crate) fn for_seeds(seeds: impl Iterator<Item = u64> + Send, test: impl AsyncFn(u64) + Sync) {
    let seeds = Mutex::new(seeds);
    let failed = Mutex::new(Vec::new());
    let work = || {
        for seed in std::iter::from_fn(|| seeds.lock().unwrap().next()) {
            if !passes(&format!("seed {seed}"), test(seed)) {
                failed.lock().unwrap().push(seed);
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        work();
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "set {SEEDS} to one of {failed:?}");
}

/// Runs `test` in a new runtime and a new world. If it fails, prints its steps.
fn passes(name: &str, test: impl Future<Output = ()>) -> bool {
    world(|world| *world = World::default());
    let level = std::env::var("RUST_LOG").ok();
    let _log = level.and_then(|level| level.parse().ok()).map(print_log);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let test = Box::pin(async { timeout(secs(1_800), test).await.expect("the test ends") });
    let has_passed = catch_unwind(AssertUnwindSafe(|| runtime.block_on(test))).is_ok();
    if !has_passed {
        let steps = world(|world| world.steps.join("\n"));
        println!("{name} has failed, after these steps:\n{steps}\n");
    }
    has_passed
}

pub(crate) struct Cluster {
    pub(crate) net: TestCluster,
    pub(crate) kind: Kind,
    /// Identifies the test's own code on each node, as a sender.
    senders: Mutex<BTreeMap<String, Id>>,
}

impl Cluster {
    /// Starts [`CALLER`] and `hosts`, and waits until they serve.
    pub(crate) async fn start(kind: Kind, hosts: &[&str]) -> Self {
        let cluster = Self::empty(kind, 1).await;
        cluster.fill(hosts).await;
        cluster
    }

    pub(crate) async fn empty(kind: Kind, seed: u64) -> Self {
        let net = cluster_with_seed(0, seed).await;
        let senders = Mutex::default();
        Self { net, kind, senders }
    }

    /// Starts [`CALLER`] and `hosts`. Afterwards `CALLER` is a node that calls the type.
    pub(crate) async fn fill(&self, hosts: &[&str]) {
        self.join(CALLER).await;
        for node in hosts {
            self.join(node).await;
        }
        for node in hosts {
            self.host(node).await;
        }
        sleep(secs(1)).await;
        if self.kind == Kind::Child {
            let nodes = hosts.iter().chain([&CALLER]);
            for (node, key) in nodes.flat_map(|node| KEYS.map(|key| (node, key))) {
                let holder = async { self.kind.of(key).name().wait_for_holder().await };
                self.net.run_on(node, holder).await.unwrap();
            }
        } else {
            self.read_with(Key::MAX - 1, READ.then(Then::Stop)).await;
        }
    }

    /// Starts a node that hosts nothing.
    pub(crate) async fn join(&self, node: &str) {
        note(&format!("{node} joins"));
        world(|world| world.stopping_nodes.remove(node));
        self.senders.lock().unwrap().insert(node.into(), next_id());
        Box::pin(self.net.start(node)).await;
    }

    pub(crate) async fn host(&self, node: &str) {
        if self.kind == Kind::Durable {
            Box::pin(self.net.open_store(node)).await.unwrap();
        }
        self.net.run_on(node, Box::pin(self.kind.host())).await;
        note(&format!("{node} is a host"));
    }

    pub(crate) async fn join_as_host(&self, node: &str) {
        self.join(node).await;
        self.host(node).await;
    }

    pub(crate) async fn stop(&self, node: &str) {
        note(&format!("{node} begins to stop"));
        world(|world| world.stopping_nodes.insert(node.into()));
        let began = Instant::now();
        self.net.stop(node).await;
        note(&format!("{node} has stopped"));
        let time = began.elapsed();
        assert!(time <= STOP_TIMEOUT, "{node} took {time:?} to stop");
    }

    pub(crate) fn freeze(&self, node: &str, time: Duration) {
        note(&format!("{node} is frozen for {time:?}"));
        self.net.freeze(node, time);
    }

    /// Casts `work` to each of `keys`.
    pub(crate) fn cast(&self, node: &str, keys: &[Key], work: Work) {
        let sender = self.sender(node);
        let node = self.net.node(node);
        let _current = node.enter();
        for key in keys {
            self.kind.of(*key).cast(sender, work);
        }
    }

    /// Casts `ADD` to each of [`KEYS`], `rounds` times, with 10 ms between the rounds. Waits while
    /// the node is frozen.
    pub(crate) async fn cast_steadily(&self, node: &str, rounds: u64) {
        for _ in 0..rounds {
            let round = async { self.cast(node, &KEYS, ADD) };
            self.net.run_on(node, round).await;
            sleep(millis(10)).await;
        }
    }

    pub(crate) async fn call(&self, node: &str, key: Key, work: Work) -> Result<Answer, CallError> {
        let sender = self.sender(node);
        let call = self.kind.of(key).call(sender, work, CALL_TIMEOUT);
        self.net.run_on(node, call).await
    }

    /// Calls all `keys` from [`CALLER`] at the same time, and waits long for the answers.
    pub(crate) async fn call_all(&self, keys: &[Key], work: Work) -> Vec<Answer> {
        join_all(keys.iter().map(|key| self.read_with(*key, work))).await
    }

    /// Returns the counts of `keys`, after all casts have been handled.
    pub(crate) async fn counts(&self, keys: &[Key]) -> Vec<u64> {
        wait_for_casts().await;
        let answers = self.call_all(keys, READ).await;
        answers.iter().map(|answer| answer.count).collect()
    }

    /// Returns how many of `keys` run on `node`. This starts them.
    pub(crate) async fn share_of(&self, node: &str, keys: &[Key]) -> usize {
        let answers = self.call_all(keys, READ).await;
        answers.iter().filter(|answer| answer.node == node).count()
    }

    /// Returns a key for each slot, in the order of the slots. All are at least `first`.
    pub(crate) fn key_of_each_slot(&self, first: Key) -> Vec<Key> {
        let mut keys = BTreeMap::new();
        let mut candidates = first..;
        while keys.len() < SLOTS {
            let key = candidates.next().unwrap();
            keys.entry(self.kind.of(key).slot()).or_insert(key);
        }
        keys.into_values().collect()
    }

    /// Checks the history, and that each of `keys` has the count `expected` in the end.
    pub(crate) async fn assert_counts(&self, keys: &[Key], expected: u64) {
        let mut counts = self.counts(keys).await;
        counts.retain(|count| *count != expected);
        let wrong = counts.len();
        let first = &counts[..counts.len().min(10)];
        if wrong > 0 {
            println!(
                "{wrong} of {} counts are not {expected}: {first:?}",
                keys.len()
            );
        }
        assert_promise_kept();
        assert_eq!(wrong, 0, "counts differ from {expected}");
    }

    async fn read_with(&self, key: Key, work: Work) -> Answer {
        let call = self.kind.of(key).call(self.sender(CALLER), work, PATIENCE);
        let result = self.net.run_on(CALLER, call).await;
        result.unwrap_or_else(|error| {
            let history = history_of(self.kind, key);
            panic!("key {key} does not answer: {error}\n{history}")
        })
    }

    fn sender(&self, node: &str) -> Id {
        self.senders.lock().unwrap()[node]
    }
}

/// Waits until the handlers of all accepted casts have begun, but not for ever.
pub(crate) async fn wait_for_casts() {
    let began = Instant::now();
    while !world(|world| world.open_casts.is_empty()) && began.elapsed() < PATIENCE {
        sleep(millis(100)).await;
    }
}

/// Checks the history. If a key has broken a rule, panics with the history of this key.
pub(crate) fn assert_promise_kept() {
    let violations = world(|world| check(&world.history));
    let lost = world(|world| world.open_casts.len());
    if let Some((target, violation)) = violations.first() {
        let keys = violations.len();
        let history = history_of(target.kind, target.key);
        panic!(
            "{violation:?} for {target:?}; {keys} keys broke a rule, {lost} casts are lost\n{history}"
        );
    }
}

fn history_of(kind: Kind, key: Key) -> String {
    world(|world| {
        let entries = world
            .history
            .iter()
            .filter(|entry| entry.target == kind.of(key));
        let lines = entries.map(|entry| format!("{:>10.3?} {:?}", entry.at, entry.event));
        lines.collect::<Vec<_>>().join("\n")
    })
}
