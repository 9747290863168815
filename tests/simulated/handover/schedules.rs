//! Random schedules without crashes: all nodes send to random keys while nodes join, stop and are
//! frozen.
//!
//! `NOEX_TEST_SEEDS=0..10000` runs these schedules instead of the first ones. `NOEX_TEST_SEEDS=17`
//! repeats one. The seed modulo 4 chooses the kind of server. `RUST_LOG=debug` adds the log.
//!
//! Apart from panics, the schedules avoid the exceptions to the promise: handlers end before the
//! deadline of a stopping node, a caller stays, and so does a host that can decode all states.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex_core::task;
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::{
    ALL_KINDS, CALL_TIMEOUT, CALLER, Cluster, KEYS, assert_promise_kept, for_seeds, wait_for_casts,
};
use crate::counter::{ADD, READ, Then, Work};
use crate::history::{Key, Kind};
use crate::world::{Init, millis, next_id, note, secs, world};

const STEPS: usize = 3;
const NODES_MAX: usize = 5;

#[test]
#[ignore = "takes long: many seeds"]
fn contract_c67_random_schedules_without_a_crash_lose_nothing() {
    for_seeds(seeds(quick_or_thorough(0..40, 0..200)), async |seed| {
        Schedule::start(seed).await.run().await;
    });
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Join,
    /// A host joins, and the next step begins while it pulls slots.
    Rebalance,
    Restart,
    StopSeveral,
    JoinDuringStop,
    /// All hosts stop, and a new one joins during or after that.
    StopAllHosts,
}

const ALL_STEPS: [Step; 6] = [
    Step::Join,
    Step::Rebalance,
    Step::Restart,
    Step::StopSeveral,
    Step::JoinDuringStop,
    Step::StopAllHosts,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    /// A host that can't decode the states of fragile keys.
    OldHost,
    Host,
    Caller,
}

/// What the senders of a schedule send.
#[derive(Debug)]
struct Load {
    kind: Kind,
    /// Sorted. Handlers only call smaller keys, so they can't deadlock.
    keys: Vec<Key>,
    slow_share: f64,
    panic_share: f64,
    /// The longest pause of a sender.
    pause: Duration,
}

struct Member {
    name: String,
    role: Role,
    sender: JoinHandle<()>,
}

struct Schedule {
    rng: StdRng,
    cluster: Cluster,
    load: Arc<Load>,
    /// The keys that are checked in the end.
    keys: Vec<Key>,
    /// Whether each slot has a running key. Otherwise rebalancing may only move empty slots.
    is_crowded: bool,
    has_old_hosts: bool,
    /// The nodes that are not stopping.
    members: Vec<Member>,
    /// The names of the nodes that have ended. New nodes use them again.
    free_names: Vec<String>,
    joined: usize,
    /// The end of the last freeze.
    thawed: Instant,
}

impl Schedule {
    async fn start(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let kind = ALL_KINDS[seed as usize % 4];
        let cluster = Cluster::empty(kind, seed).await;
        let delay = millis(*[2, 2, 10, 50, 150, 400].choose(&mut rng).unwrap());
        let observers = *[1, 8, 8].choose(&mut rng).unwrap();
        cluster.net.set_delay(millis(1)..=delay);
        cluster.net.set_observers(observers);
        cluster.net.set_detection_time(secs(15));
        let hosts = &["n1", "n2", "n3"][..rng.random_range(1..=3)];
        cluster.fill(hosts).await;

        let is_crowded = kind != Kind::Child && rng.random_ratio(1, 20);
        let (keys, active) = choose_keys(&cluster, is_crowded, &mut rng);
        if is_crowded {
            cluster.call_all(&keys, ADD).await;
        }
        plan_inits(&active, &mut rng);
        let load = Arc::new(Load {
            kind,
            keys: active,
            slow_share: *[0.0, 0.03, 0.1].choose(&mut rng).unwrap(),
            panic_share: *[0.0, 0.0, 0.03].choose(&mut rng).unwrap(),
            pause: millis(400) + delay * 4,
        });
        note(&format!(
            "delays up to {delay:?}, {observers} observers, {load:?}"
        ));
        let mut schedule = Self {
            has_old_hosts: matches!(kind, Kind::Movable | Kind::Child) && rng.random(),
            rng,
            cluster,
            load,
            keys,
            is_crowded,
            members: Vec::new(),
            free_names: Vec::new(),
            joined: hosts.len(),
            thawed: Instant::now(),
        };
        schedule.add_member(CALLER.into(), Role::Caller);
        for name in hosts {
            schedule.add_member((*name).into(), Role::Host);
        }
        schedule
    }

    async fn run(mut self) {
        for index in 0..STEPS {
            sleep_until(self.thawed).await;
            self.pause(secs(1)).await;
            let mut step = *ALL_STEPS.choose(&mut self.rng).unwrap();
            if self.is_crowded && index == 0 {
                step = Step::Rebalance;
            }
            note(&format!("{step:?}"));
            if self.rng.random_ratio(1, 3) {
                self.add_backlog();
            }
            Box::pin(self.perform(step)).await;
        }
        self.pause(secs(1)).await;
        sleep_until(self.thawed).await;
        for member in &self.members {
            member.sender.abort();
        }
        note("the load ends");
        world(|world| {
            world.is_hurried = true;
            world.inits = BTreeMap::new();
        });
        wait_for_casts().await;
        // A call shows the state of its key. Handlers that are still running can send more casts.
        for _ in 0..2 {
            self.cluster.call_all(&self.load.keys, READ).await;
        }
        self.cluster.counts(&self.keys).await;
        assert_promise_kept();
    }

    async fn perform(&mut self, step: Step) {
        let is_full = self.members.len() >= NODES_MAX;
        match step {
            Step::Join | Step::Rebalance if is_full => self.stop_some(1, None).await,
            Step::Join => {
                let role = self.choose_role();
                self.join(role).await;
            }
            Step::Rebalance => {
                let role = self.choose_host_role();
                self.join(role).await;
                sleep(secs(10)).await;
                self.freeze_at_times();
                self.pause(secs(if self.is_crowded { 8 } else { 2 })).await;
            }
            Step::Restart => {
                self.stop_some(1, None).await;
                let role = self.choose_host_role();
                self.join(role).await;
            }
            Step::StopSeveral => self.stop_some(3, None).await,
            Step::JoinDuringStop => {
                let role = self.choose_role();
                self.stop_some(1, Some(role)).await;
            }
            Step::StopAllHosts => self.stop_all_hosts().await,
        }
    }

    /// Stops up to `count` nodes. [`CALLER`] stays, and so does a host that decodes all states.
    async fn stop_some(&mut self, count: usize, joiner: Option<Role>) {
        if self.members.len() < 3 {
            self.join(Role::Host).await;
        }
        self.members.shuffle(&mut self.rng);
        let keeper = self.members.iter().find(|member| member.role == Role::Host);
        let keeper = keeper.unwrap().name.clone();
        let may_stop = |member: &mut Member| member.name != CALLER && member.name != keeper;
        let stopping = self.members.extract_if(.., may_stop).take(count).collect();
        self.stop(stopping, joiner).await;
    }

    async fn stop_all_hosts(&mut self) {
        let is_host = |member: &mut Member| member.role != Role::Caller;
        let mut hosts: Vec<_> = self.members.extract_if(.., is_host).collect();
        // Otherwise the old hosts would be the only ones that stay, for a moment.
        hosts.sort_by_key(|member| member.role);
        if self.load.kind == Kind::Child {
            // After 5 s without a host, the names of children are gone, and casts are refused.
            self.join(Role::Host).await;
            self.stop(hosts, None).await;
        } else if self.rng.random() {
            self.stop(hosts, Some(Role::Host)).await;
        } else {
            self.stop(hosts, None).await;
            self.pause(secs(2)).await;
            self.join(Role::Host).await;
        }
    }

    /// Stops nodes at about the same time. They begin in this order.
    async fn stop(&mut self, members: Vec<Member>, joiner: Option<Role>) {
        let mut wait = Duration::ZERO;
        let mut next_wait = || {
            wait += millis(*[1, 5, 30, 300].choose(&mut self.rng).unwrap());
            wait
        };
        let waits: Vec<_> = members.iter().map(|_| next_wait()).collect();
        let join_wait = next_wait();
        let joiner = joiner.map(|role| (self.next_name(role), role));
        self.freeze_at_times();
        let cluster = &self.cluster;
        let stop = async |(member, wait): (&Member, Duration)| {
            sleep(wait).await;
            // This cancels its call, if it has one. Its casts are still on their way.
            member.sender.abort();
            cluster.stop(&member.name).await;
        };
        let join = async {
            if let Some((name, role)) = &joiner {
                sleep(join_wait).await;
                start_node(cluster, name, *role).await;
            }
        };
        tokio::join!(join_all(members.iter().zip(waits).map(stop)), join);
        self.free_names
            .extend(members.into_iter().map(|member| member.name));
        if let Some((name, role)) = joiner {
            self.add_member(name, role);
        }
    }

    async fn join(&mut self, role: Role) {
        let name = self.next_name(role);
        start_node(&self.cluster, &name, role).await;
        self.add_member(name, role);
    }

    fn next_name(&mut self, role: Role) -> String {
        self.joined += 1;
        let name = self.free_names.pop();
        let name = name.unwrap_or_else(|| format!("n{}", self.joined));
        world(|world| world.old_nodes.remove(&name));
        if role == Role::OldHost {
            note(&format!("{name} can't decode odd keys"));
            world(|world| world.old_nodes.insert(name.clone()));
        }
        name
    }

    fn add_member(&mut self, name: String, role: Role) {
        let send = Arc::clone(&self.load).send(StdRng::from_rng(&mut self.rng));
        let sender = task::spawn(self.cluster.net.node(&name).local(), send);
        self.members.push(Member { name, role, sender });
    }

    fn choose_role(&mut self) -> Role {
        if self.rng.random_ratio(1, 3) {
            return Role::Caller;
        }
        self.choose_host_role()
    }

    fn choose_host_role(&mut self) -> Role {
        if self.has_old_hosts && self.rng.random() {
            return Role::OldHost;
        }
        Role::Host
    }

    /// Freezes a node that stays, for less than the detection time and the lease of the store.
    fn freeze_at_times(&mut self) {
        if !self.rng.random_ratio(1, 4) || Instant::now() < self.thawed {
            return;
        }
        let is_durable = self.load.kind == Kind::Durable;
        let time = secs(if is_durable { 2 } else { 4 }).mul_f64(self.rng.random());
        let member = self.members.choose(&mut self.rng).unwrap();
        self.cluster.freeze(&member.name, time);
        self.thawed = Instant::now() + time;
    }

    /// Sends a key more than it can handle while its node stops.
    fn add_backlog(&mut self) {
        let key = *self.load.keys.choose(&mut self.rng).unwrap();
        let node = &self.members.choose(&mut self.rng).unwrap().name;
        note(&format!("{node} sends a backlog to key {key}"));
        self.cluster.cast(node, &[key; 50], ADD.taking(millis(400)));
    }

    async fn pause(&mut self, longest: Duration) {
        sleep(longest.mul_f64(self.rng.random())).await;
    }
}

impl Load {
    /// Sends bursts of casts to random keys. Some bursts end with a call.
    async fn send(self: Arc<Self>, mut rng: StdRng) {
        let sender = next_id();
        loop {
            let index = rng.random_range(0..self.keys.len());
            let target = self.kind.of(self.keys[index]);
            for _ in 0..rng.random_range(0..=3) {
                target.cast(sender, self.choose_work(index, &mut rng));
            }
            if rng.random_ratio(1, 3) {
                let work = self.choose_work(index, &mut rng);
                let timeout = *[millis(100), secs(1), CALL_TIMEOUT]
                    .choose(&mut rng)
                    .unwrap();
                let _is_in_the_history = target.call(sender, work, timeout).await;
            }
            // Most pauses are short, so that messages are in flight when something happens.
            sleep(self.pause.mul_f64(rng.random::<f64>().powi(2))).await;
        }
    }

    fn choose_work(&self, index: usize, rng: &mut StdRng) -> Work {
        // With a call of 2 s, a handler still ends 3 s before its stopping node would kill it.
        let longest = secs(if self.kind == Kind::Child { 4 } else { 10 });
        let mut work = ADD;
        if rng.random_bool(self.slow_share) {
            work.time = longest.mul_f64(rng.random::<f64>().powi(2));
        }
        if rng.random_bool(self.panic_share) {
            return work.then(Then::Panic);
        }
        let Some(other) = self.keys[..index].choose(rng) else {
            return work;
        };
        match rng.random_range(0..12) {
            0 => work.then(Then::Call(self.kind.of(*other))),
            1 => work.then(Then::Cast(self.kind.of(*other))),
            _ => work,
        }
    }
}

async fn start_node(cluster: &Cluster, name: &str, role: Role) {
    cluster.join(name).await;
    if role != Role::Caller {
        cluster.host(name).await;
    }
}

/// Returns all keys of a schedule, and those that get messages all the time.
fn choose_keys(cluster: &Cluster, is_crowded: bool, rng: &mut StdRng) -> (Vec<Key>, Vec<Key>) {
    let first = rng.random_range(0..1_000_000);
    if cluster.kind == Kind::Child {
        return (KEYS.into(), KEYS.into());
    }
    if is_crowded {
        let keys = cluster.key_of_each_slot(first);
        let mut active = Vec::from_iter(keys.iter().copied().step_by(64));
        active.sort_unstable();
        return (keys, active);
    }
    // These are pairs of keys that share a slot, so that one can be busy while the other one moves.
    let mut unpaired = BTreeMap::new();
    let pair = |key| Some([unpaired.insert(cluster.kind.of(key).slot(), key)?, key]);
    let mut keys = Vec::from_iter((first..).filter_map(pair).take(5).flatten());
    keys.sort_unstable();
    keys.dedup();
    (keys.clone(), keys)
}

/// In half of the schedules, lets the next runs of `init` be slow, fail or hang for some keys.
fn plan_inits(keys: &[Key], rng: &mut StdRng) {
    if rng.random() {
        return;
    }
    // A second `init` of a key that hangs would make the schedule a minute longer.
    let mut may_hang = rng.random_ratio(1, 3);
    for key in keys {
        let mut choose = || match rng.random_range(0..8) {
            0 if std::mem::take(&mut may_hang) => Init::Hangs,
            1 => Init::Fails,
            2 | 3 => Init::Takes(millis(rng.random_range(1..8_000))),
            _ => Init::Takes(Duration::ZERO),
        };
        let inits = vec![choose(), choose()];
        world(|world| world.inits.insert(*key, inits));
    }
}
