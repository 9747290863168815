//! Random requests during random faults. `promises.rs` checks each round.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::catch_unwind;

use noex::prelude::*;
use noex::supervisor::{
    DynamicChildState, RestartChildError, StartChildError, TerminateChildError,
};
use noex::testing::{TestCluster, cluster_with_seed};
use noex_core::task;
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use test_servers::lists::{millis, secs};
use tokio::time::{Instant, sleep};

use super::feed::{FeedClient, JOURNAL, Manner, alive, set_manner};
use super::fleet::{CALLER, HOSTS, Storage, child, feeds, simulate, supervisor};
use super::promises::broken;
use super::round::{Action, Outcome, Request, Round, Weather};

const IDS: [&str; 8] = ["p", "q", "r", "s", "t", "u", "v", "w"];
const WEATHERS: [Weather; 4] = [
    Weather::Deployments,
    Weather::Crashes,
    Weather::Cuts,
    Weather::All,
];
const ROUNDS: usize = 3;
const FAULTS: usize = 4;

thread_local! {
    static REQUESTS: RefCell<Vec<Request>> = RefCell::default();
    /// The hosts whose supervisor has started.
    static READY: RefCell<BTreeSet<&'static str>> = RefCell::default();
}

#[test]
fn contract_c97_the_promises_hold_under_random_faults_without_a_store() {
    run_seeds(Storage::None, quick_or_thorough(0..2, 0..40));
}

#[test]
fn contract_c97_the_promises_hold_under_random_faults_with_a_store() {
    run_seeds(Storage::Shared, quick_or_thorough(0..1, 0..20));
}

fn run_seeds(storage: Storage, default: Range<u64>) {
    let mut failed = Vec::new();
    for seed in seeds(default) {
        println!("seed {seed}");
        REQUESTS.take();
        READY.take();
        if catch_unwind(|| simulate(Schedule::run(storage, seed))).is_err() {
            failed.push(seed);
        }
    }
    assert!(
        failed.is_empty(),
        "set NOEX_TEST_SEEDS to one of {failed:?}"
    );
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Deploy,
    Kill,
    PowerOff,
    KillAll,
    Split,
    CutTo(&'static str),
    Freeze(u64),
    CutStore,
    FlakyStore,
    Heal,
}

struct Schedule {
    net: TestCluster,
    rng: StdRng,
    storage: Storage,
    rebalances: bool,
    starts: u32,
    /// The hosts that have run since the round began.
    survivors: Vec<&'static str>,
    /// The hosts that could not open the store.
    waiting: BTreeSet<&'static str>,
}

impl Schedule {
    async fn run(storage: Storage, seed: u64) {
        let mut schedule = Self {
            net: cluster_with_seed(HOSTS.len(), seed).await,
            rng: StdRng::seed_from_u64(seed),
            storage,
            rebalances: seed % 2 == 1,
            starts: 0,
            survivors: Vec::new(),
            waiting: BTreeSet::new(),
        };
        schedule.set_up().await;
        let mut children = BTreeMap::new();
        for _ in 0..ROUNDS {
            let round = schedule.round(children).await;
            for id in IDS {
                let broken = broken(&round, id);
                if !broken.is_empty() {
                    round.print(id);
                    panic!("broken promises: {broken:?}");
                }
            }
            children = round.after;
        }
    }

    async fn set_up(&mut self) {
        let delay = millis(self.pick(&[3, 3, 30]));
        let detection = millis(self.rng.random_range(1_000..5_000));
        println!("delay {delay:?}, detection {detection:?}");
        self.net.set_delay(millis(1)..=delay);
        self.net.set_detection_time(detection);
        for id in IDS {
            set_manner(id, Manner::Busy(millis(self.pick(&[0, 0, 20, 700]))));
        }
        self.net.start(CALLER).await;
        for host in HOSTS {
            self.start_program(host).await;
        }
        self.wait_for_hosts().await;
    }

    async fn round(&mut self, before: BTreeMap<String, String>) -> Round {
        let began = Instant::now();
        let weather = self.pick(&WEATHERS);
        println!("round with {weather:?}");
        self.survivors = HOSTS.to_vec();
        for _ in 0..FAULTS {
            // Some requests are in flight when the fault strikes, and others meet its effects.
            for window in [20, 20, 20, 200, 200, 8_000, 8_000] {
                self.send_request_within(window);
            }
            sleep(millis(self.rng.random_range(0..40))).await;
            let host = self.pick(&HOSTS);
            let fault = self.choose_fault(weather, host);
            println!("  {:?}: {fault:?} on {host}", began.elapsed());
            self.inject(fault, host).await;
            if matches!(weather, Weather::Deployments | Weather::Crashes) {
                self.wait_for_hosts().await;
            }
            let pause = self.pick(&[100, 3_000, 20_000]);
            sleep(millis(self.rng.random_range(0..pause))).await;
        }
        println!("  {:?}: the faults end", began.elapsed());
        self.inject(Fault::Heal, CALLER).await;
        self.wait_for_hosts().await;
        sleep(secs(45)).await;

        let after = self.calm_children().await;
        let mut copies = JOURNAL.with_borrow(|journal| journal.copies.clone());
        copies.retain(|copy| copy.ended.is_none_or(|ended| ended >= began));
        Round {
            storage: self.storage,
            weather,
            began,
            before,
            after,
            survivors: self.survivors.clone(),
            requests: REQUESTS.take(),
            copies,
        }
    }

    fn send_request_within(&mut self, window: u64) {
        let id = self.pick(&IDS);
        let node = self.pick(&["a", "b", "c", CALLER]);
        let delay = millis(self.rng.random_range(0..window));
        let action = match self.rng.random_range(0..10) {
            0..5 => {
                self.starts += 1;
                Action::Start(format!("url{}", self.starts))
            }
            5..9 => Action::Terminate,
            _ => Action::Restart,
        };
        task::spawn(self.net.node(node).local(), async move {
            sleep(delay).await;
            record(id, node, action).await;
        });
    }

    fn choose_fault(&mut self, weather: Weather, host: &'static str) -> Fault {
        let mut crashes = vec![Fault::Deploy, Fault::Kill, Fault::Kill, Fault::PowerOff];
        let others = Vec::from_iter(HOSTS.into_iter().filter(|other| *other != host));
        let mut cuts = vec![
            Fault::Split,
            Fault::Split,
            Fault::CutTo(self.pick(&others)),
            Fault::Freeze(self.rng.random_range(100..20_000)),
            Fault::Heal,
        ];
        if self.storage == Storage::Shared {
            crashes.push(Fault::KillAll);
            cuts.extend([Fault::CutStore, Fault::FlakyStore]);
        }
        match weather {
            Weather::Deployments => Fault::Deploy,
            Weather::Crashes => self.pick(&crashes),
            Weather::Cuts => self.pick(&cuts),
            // A new host may be cut off from the list, so one of the old hosts has to survive.
            Weather::All if self.storage == Storage::None && self.survivors == [host] => {
                self.pick(&cuts)
            }
            Weather::All => self.pick(&[crashes, cuts].concat()),
        }
    }

    async fn inject(&mut self, fault: Fault, host: &'static str) {
        match fault {
            Fault::Deploy => {
                self.net.stop(host).await;
                self.replace(host).await;
            }
            Fault::Kill => {
                self.net.kill(host);
                self.replace(host).await;
            }
            Fault::PowerOff => {
                self.net.power_off(host);
                self.replace(host).await;
            }
            Fault::KillAll => {
                for host in HOSTS {
                    self.net.kill(host);
                }
                for host in HOSTS {
                    self.replace(host).await;
                }
            }
            Fault::Split => self.net.split(&[host]),
            Fault::CutTo(other) => self.net.cut_one_way(host, other),
            Fault::Freeze(time) => self.net.freeze(host, millis(time)),
            Fault::CutStore => self.net.cut_store(host),
            Fault::FlakyStore => self.net.set_store_failure_rate(0.2),
            Fault::Heal => {
                self.net.heal();
                self.net.set_store_failure_rate(0.0);
                for host in self.waiting.clone() {
                    self.net.kill(host);
                    self.replace(host).await;
                }
            }
        }
    }

    async fn replace(&mut self, host: &'static str) {
        self.survivors.retain(|survivor| *survivor != host);
        self.waiting.remove(host);
        READY.with_borrow_mut(|ready| ready.remove(host));
        self.net.start(host).await;
        self.start_program(host).await;
    }

    async fn start_program(&mut self, host: &'static str) {
        if self.storage == Storage::Shared && self.net.open_store(host).await.is_err() {
            self.waiting.insert(host);
            return;
        }
        let program = if self.rebalances {
            supervisor().rebalance()
        } else {
            supervisor()
        };
        task::spawn(self.net.node(host).local(), async move {
            match program.start().await {
                Ok(_) => _ = READY.with_borrow_mut(|ready| ready.insert(host)),
                Err(error) => println!("  the supervisor on {host} did not start: {error}"),
            }
        });
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.rng).unwrap()
    }

    async fn wait_for_hosts(&self) {
        let began = Instant::now();
        while READY.with_borrow(BTreeSet::len) < HOSTS.len() {
            assert!(
                began.elapsed() < secs(60),
                "only {:?} have started",
                READY.take()
            );
            sleep(millis(10)).await;
        }
    }

    /// Checks that each listed child runs once and answers all nodes. Returns their URLs.
    async fn calm_children(&self) -> BTreeMap<String, String> {
        let list = async || {
            self.net
                .run_on(CALLER, feeds().which_children())
                .await
                .unwrap()
        };
        let began = Instant::now();
        while list()
            .await
            .iter()
            .any(|child| matches!(child.state, DynamicChildState::Delayed { .. }))
        {
            assert!(began.elapsed() < secs(600), "a child is still delayed");
            sleep(secs(10)).await;
        }
        // A child whose delay has just ended can still be in `init`, or be rebalanced.
        sleep(secs(15)).await;

        let copies = alive();
        let running = Vec::from_iter(copies.iter().map(|copy| (copy.id.as_str(), Some(copy.pid))));
        let listed = list().await;
        assert_eq!(
            Vec::from_iter(listed.iter().map(|child| (&*child.id, child.pid))),
            running,
            "{listed:?}"
        );
        let urls = BTreeMap::from_iter(copies.into_iter().map(|copy| (copy.id, copy.url)));
        for node in ["a", "b", "c", CALLER] {
            for id in IDS {
                let answer = self.net.run_on(node, async { child(id).url().await }).await;
                let expected = urls.get(id).cloned().ok_or(CallError::NoProcess);
                assert_eq!(answer, expected, "{id} from {node}");
            }
        }
        urls
    }
}

/// Records a request before it is sent, because its node may not live to see the answer.
async fn record(id: &'static str, node: &'static str, action: Action) {
    let index = REQUESTS.with_borrow_mut(|requests| {
        requests.push(Request {
            id,
            node,
            action: action.clone(),
            outcome: Outcome::Unknown("no answer".into()),
            began: Instant::now(),
            answered: None,
        });
        requests.len() - 1
    });
    let outcome = perform(id, action).await;
    REQUESTS.with_borrow_mut(|requests| {
        if !matches!(outcome, Outcome::Unknown(_)) {
            requests[index].answered = Some(Instant::now());
        }
        requests[index].outcome = outcome;
    });
}

async fn perform(id: &str, action: Action) -> Outcome {
    let feeds = feeds().timeout(secs(20));
    match action {
        Action::Start(url) => match feeds.start_child(id, url).await {
            Ok(_) => Outcome::Done,
            Err(StartChildError::AlreadyStarted(pid)) => Outcome::Found(pid),
            Err(StartChildError::AlreadyPresent) => Outcome::Present,
            Err(error) => Outcome::Unknown(error.to_string()),
        },
        Action::Terminate => match feeds.terminate_child(id).await {
            Ok(()) => Outcome::Done,
            Err(TerminateChildError::NotFound) => Outcome::NotFound,
            Err(error) => Outcome::Unknown(error.to_string()),
        },
        Action::Restart => match feeds.restart_child(id).await {
            Ok(pid) => Outcome::Found(pid),
            Err(RestartChildError::NotFound) => Outcome::NotFound,
            Err(error) => Outcome::Unknown(error.to_string()),
        },
    }
}
