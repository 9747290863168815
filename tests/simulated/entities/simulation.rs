//! Random schedules: all nodes send to random entities while nodes join, stop and crash.
//!
//! Some durable rooms tick or listen meanwhile. They get no message, and must still run at the end.
//!
//! `NOEX_TEST_SEEDS=0..2000` runs these schedules instead of the first few. `NOEX_TEST_SEEDS=17`
//! repeats one. Schedules with an even seed have no crash.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use noex::gen_server::Dest;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_core::task;
use noex_testkit::{SEEDS, seeds};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use test_servers::ledger_checker::{Totals, assert_correct};
use test_servers::ledger_history::{Event, Key, Run};
use test_servers::ledger_load::{Ledger, Load};
use test_servers::lists::{millis, secs};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::rooms::{self, ENDLESS, Rooms};

const SEEDS_DEFAULT: Range<u64> = 0..4;

const KEYS: Key = 100;
const STEPS: usize = 3;

/// The longest pause of a sender: while slots move, and while the schedule only waits.
const BUSY: Duration = millis(60);
const QUIET: Duration = secs(2);

#[test]
#[ignore = "takes long: many random schedules"]
fn contract_c59_random_schedules_lose_only_what_a_crashed_node_had() {
    let seeds = Mutex::new(seeds(SEEDS_DEFAULT));
    let results = Mutex::new(Vec::new());
    let work = || {
        for seed in std::iter::from_fn(|| seeds.lock().unwrap().next()) {
            let totals = run(seed);
            results.lock().unwrap().push((seed, totals));
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        work();
    });
    let results = results.into_inner().unwrap();
    let passed = || results.iter().flat_map(|(_, totals)| totals);
    let sum = |count: fn(&Totals) -> usize| passed().map(count).sum::<usize>();
    println!(
        "measured: {} schedules, {} messages handled, {} failed, {} states moved, {} lost",
        passed().count(),
        sum(|it| it.handled),
        sum(|it| it.errors.values().sum()),
        sum(|it| it.states_moved),
        sum(|it| it.states_lost),
    );
    let failed = results.iter().filter(|(_, totals)| totals.is_none());
    let failed: Vec<_> = failed.map(|(seed, _)| seed).collect();
    assert!(failed.is_empty(), "set {SEEDS} to one of {failed:?}");
}

/// Runs and checks one schedule. If it fails, prints its steps and returns `None`.
fn run(seed: u64) -> Option<Totals> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let mut schedule = runtime.block_on(Schedule::new(seed));
    let run = || assert_correct(&runtime.block_on(schedule.run()));
    let totals = catch_unwind(AssertUnwindSafe(run)).ok();
    if totals.is_none() {
        println!("seed {seed} has failed:\n{}", schedule.log.join("\n"));
    }
    totals
}

fn room_keys() -> Vec<rooms::Key> {
    rooms::keys(&ENDLESS, 3)
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Join,
    Restart,
    StopTwo,
    JoinDuringStop,
    Rebalance,
    Crash,
    CrashOfStoppingNode,
    CrashDuringStop,
    CrashDuringRebalance,
}

const ORDERLY_STEPS: [Step; 5] = [
    Step::Join,
    Step::Restart,
    Step::StopTwo,
    Step::JoinDuringStop,
    Step::Rebalance,
];
const CRASH_STEPS: [Step; 4] = [
    Step::Crash,
    Step::CrashOfStoppingNode,
    Step::CrashDuringStop,
    Step::CrashDuringRebalance,
];

struct Schedule {
    rng: StdRng,
    net: Arc<TestCluster>,
    has_crashes: bool,
    slow_share: f64,
    /// The longest delay of the network.
    delay: Duration,
    /// The nodes that are not stopping.
    members: Vec<Member>,
    /// The names of the nodes that have ended. New nodes use them again.
    free_names: Vec<String>,
    runs: Run,
    rooms: Rooms,
    history: Arc<Mutex<Vec<Event>>>,
    began: Instant,
    log: Vec<String>,
}

/// A node that hosts entities and sends to them.
struct Member {
    name: String,
    load: Arc<Load>,
    host: ServerRef<DistributedSupervisor>,
    senders: Option<(watch::Sender<Duration>, JoinHandle<()>)>,
}

impl Schedule {
    async fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let net = Arc::new(cluster_with_seed(0, seed).await);
        let delay = millis(*[2, 5, 20, 50].choose(&mut rng).unwrap());
        net.set_delay(millis(1)..=delay);
        net.set_detection_time(millis(rng.random_range(1_000..=5_000)));
        Self {
            net,
            has_crashes: seed % 2 == 1,
            slow_share: *[0.0, 0.02, 0.1].choose(&mut rng).unwrap(),
            delay,
            members: Vec::new(),
            free_names: Vec::new(),
            runs: 0,
            rooms: Rooms::default(),
            history: Arc::default(),
            began: Instant::now(),
            log: vec![format!("delays up to {delay:?}")],
            rng,
        }
    }

    async fn run(&mut self) -> Vec<Event> {
        for index in 0..STEPS {
            while self.members.len() < 4 {
                self.join().await;
            }
            if index == 0 {
                self.open_rooms().await;
            }
            let pause = self.rng.random_range(0..500) + if index == 0 { 500 } else { 0 };
            sleep(millis(pause)).await;
            let is_crash = self.has_crashes && self.rng.random_bool(0.5);
            let steps: &[Step] = if is_crash {
                &CRASH_STEPS
            } else {
                &ORDERLY_STEPS
            };
            let step = *steps.choose(&mut self.rng).unwrap();
            self.note(&format!("{step:?}"));
            self.perform(step).await;
            if is_crash {
                self.recover().await;
            }
        }
        for member in &mut self.members {
            member.stop_sending().await;
        }
        // This is enough time for the last casts.
        sleep(secs(5)).await;
        let Member { name, load, .. } = &self.members[0];
        self.net.run_on(name, load.call_all()).await;
        assert_eq!(self.rooms.silent(&self.net, name, &room_keys()).await, []);
        std::mem::take(&mut self.history.lock().unwrap())
    }

    async fn perform(&mut self, step: Step) {
        // A handover takes about 8 batches of 6 messages in a row.
        let within_handover = (self.delay * 40).mul_f64(self.rng.random());
        let net = Arc::clone(&self.net);
        match step {
            Step::Join => self.join().await,
            Step::Restart => {
                self.stop_during(async |_| {}).await;
                self.join().await;
            }
            Step::StopTwo => {
                let second = self.choose_to_stop().await;
                self.stop_during(async |_| {
                    sleep(within_handover / 2).await;
                    net.stop(&second.name).await;
                })
                .await;
                self.free_names.push(second.name);
            }
            Step::JoinDuringStop => {
                self.stop_during(async |this| {
                    sleep(within_handover / 2).await;
                    this.join().await;
                })
                .await;
            }
            Step::Rebalance => self.begin_rebalancing().await,
            Step::Crash => self.crash_any().await,
            Step::CrashOfStoppingNode => {
                let member = self.choose_to_stop().await;
                let keys = member.keys().await;
                let _may_be_done = timeout(within_handover, net.node(&member.name).stop()).await;
                self.crash(member, keys);
            }
            Step::CrashDuringStop => {
                self.stop_during(async |this| {
                    sleep(within_handover).await;
                    this.crash_any().await;
                })
                .await;
            }
            Step::CrashDuringRebalance => {
                self.begin_rebalancing().await;
                sleep(within_handover / 4).await;
                self.crash_any().await;
            }
        }
    }

    async fn join(&mut self) {
        self.runs += 1;
        let run = self.runs;
        let history = Arc::clone(&self.history);
        let name = self.free_names.pop().unwrap_or_else(|| format!("n{run}"));
        self.note(&format!("{run} joins as {name}"));
        let node = self.net.start(&name).await;
        let load = Arc::new(Load {
            run,
            keys: KEYS,
            slow_share: self.slow_share,
            call_timeout: secs(5),
            record: Box::new(move |event| history.lock().unwrap().push(event)),
        });
        let host = self.net.run_on(&name, Ledger::host(Arc::clone(&load)));
        let host = host.await.unwrap();
        let ((tx, rx), seed, own) = (watch::channel(BUSY), self.rng.random(), Arc::clone(&load));
        let send = async move { own.send_at_random(seed, rx).await };
        let senders = Some((tx, task::spawn(node.local(), send)));
        self.members.push(Member {
            name: name.clone(),
            load,
            host,
            senders,
        });
        self.rooms.host(&self.net, &name).await;
    }

    async fn open_rooms(&self) {
        rooms::open(&self.net, &self.members[0].name, &room_keys()).await;
    }

    /// Adds a node, and returns at a time when it asks for slots. It does so twice a second.
    async fn begin_rebalancing(&mut self) {
        self.join().await;
        self.wait_quietly(secs(30)).await;
        sleep(millis(500) * self.rng.random_range(1..8)).await;
    }

    fn choose(&mut self) -> Member {
        let index = self.rng.random_range(0..self.members.len());
        self.members.remove(index)
    }

    /// Like a program, a node waits for its own calls before it stops.
    async fn choose_to_stop(&mut self) -> Member {
        let mut member = self.choose();
        member.stop_sending().await;
        self.note(&format!("{} is about to stop", member.load.run));
        member
    }

    async fn stop_during(&mut self, work: impl AsyncFnOnce(&mut Self)) {
        let member = self.choose_to_stop().await;
        let net = Arc::clone(&self.net);
        tokio::join!(net.stop(&member.name), work(self));
        self.note(&format!("{} has stopped", member.load.run));
        self.free_names.push(member.name);
    }

    async fn crash_any(&mut self) {
        let member = self.choose();
        let keys = member.keys().await;
        self.crash(member, keys);
    }

    fn crash(&mut self, member: Member, keys: Vec<Key>) {
        let run = member.load.run;
        if self.rng.random() {
            self.note(&format!("{run} is killed"));
            self.net.kill(&member.name);
        } else {
            self.note(&format!("{run} is powered off"));
            self.net.power_off(&member.name);
        }
        (member.load.record)(Event::Crashed(run, keys));
        self.free_names.push(member.name);
    }

    /// Waits until a crash is detected, the slots are claimed, and all earlier calls have ended.
    async fn recover(&mut self) {
        if self.rng.random() {
            self.join().await;
        }
        sleep(millis(500)).await;
        self.wait_quietly(secs(10)).await;
        self.history.lock().unwrap().push(Event::Recovered);
        // The rooms of a crashed node only start again for a message.
        self.open_rooms().await;
    }

    fn note(&mut self, text: &str) {
        let time = self.began.elapsed();
        let index = self.history.lock().unwrap().len();
        self.log.push(format!("{index}: at {time:?}, {text}"));
    }

    /// Waits with few messages, which keeps long waits cheap.
    async fn wait_quietly(&self, time: Duration) {
        let set_pause = |pause| {
            for (tx, _) in self.members.iter().flat_map(|it| &it.senders) {
                tx.send_replace(pause);
            }
        };
        set_pause(QUIET);
        sleep(time).await;
        set_pause(BUSY);
    }
}

impl Member {
    async fn stop_sending(&mut self) {
        let (pause, task) = self.senders.take().unwrap();
        drop(pause);
        task.await.unwrap();
    }

    /// Returns the keys in the slots that this node has claimed.
    async fn keys(&self) -> Vec<Key> {
        let mut slots = self.host.which_children().await.unwrap();
        slots.retain(|slot| slot.node.as_ref().is_some_and(|it| it.name() == self.name));
        let slots: Vec<u16> = slots.iter().map(|it| it.id.parse().unwrap()).collect();
        let is_own = |key: &Key| slots.contains(&Ledger::of(key).as_entity().unwrap().slot);
        (0..KEYS).filter(is_own).collect()
    }
}
