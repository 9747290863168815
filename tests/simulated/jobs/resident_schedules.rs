//! Moves the queues of random jobs while the jobs run, and injects random faults.
//! `NOEX_TEST_SEEDS=0..10000` runs more of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use noex::Share;
use noex::job::{JobError, JobId};
use noex::testing::TestCluster;
use noex_testkit::{eventually_within, parallel_seeds, quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use crate::agent::Function::{self, Answer, Local, Metered, Paced, Plain, Solo};
use crate::agent::{
    KEY_LIMIT, Part, Run, agency, all_of, ask, cancel, deploy, drain, finish, record, remainder,
    runs_of,
};
use crate::lab::{millis, run_name, run_seed, secs, store_of};

const HOSTS: [&str; 3] = ["b", "c", "d"];
const ROUNDS: usize = 2;
const FAULTS: u64 = 11;

/// The short jobs of a function with a rate in each round. Some still wait when the queue moves.
const BURST: u32 = 8;

struct Schedule {
    net: TestCluster,
    rng: StdRng,
    /// The result that each job must have.
    jobs: BTreeMap<JobId, usize>,
    cancelled: BTreeSet<JobId>,
    discarded: BTreeSet<JobId>,
    /// Whether anything has happened that may interrupt a step.
    may_repeat: bool,
    /// The residents that existed when the faults came.
    residents: usize,
}

#[test]
fn contract_c94_queues_move_without_their_attempts_through_random_faults() {
    seeds(quick_or_thorough(0..1, 0..20)).for_each(|seed| run_seed(seed, run));
}

#[test]
fn queues_move_without_their_attempts_with_parallel_batches() {
    for seed in parallel_seeds(quick_or_thorough(1, 20)) {
        run_seed(seed, run);
    }
}

#[test]
#[ignore = "takes long: many seeds"]
fn contract_c94_queues_move_without_their_attempts_in_many_more_schedules() {
    seeds(quick_or_thorough(20..40, 20..200)).for_each(|seed| run_seed(seed, run));
}

async fn run(seed: u64) {
    let mut schedule = Schedule {
        net: agency(seed).await,
        rng: StdRng::seed_from_u64(seed),
        jobs: BTreeMap::new(),
        cancelled: BTreeSet::new(),
        discarded: BTreeSet::new(),
        may_repeat: false,
        residents: 0,
    };
    for host in &HOSTS[1..] {
        deploy(&schedule.net, host).await;
    }
    // Any eleven seeds in a row have each fault.
    let mut fault = seed % FAULTS;
    for _round in 0..ROUNDS {
        schedule.round(fault).await;
        fault = schedule.rng.random_range(0..FAULTS);
    }
    schedule.check().await;
    // In a few seeds, both faults come before the move or after the last step.
    assert!(seed != 0 || schedule.residents > 0);
}

impl Schedule {
    async fn round(&mut self, fault: u64) {
        let mut ids = Vec::new();
        for function in [
            Answer, Answer, Answer, Answer, Solo, Solo, Plain, Local, Paced, Paced,
        ] {
            let parts = Vec::from_iter((0..2).map(|_| self.part()));
            let tenant = u32::from(function == Answer && self.rng.random_bool(0.2));
            ids.push(self.ask(function, tenant, parts).await);
        }
        for number in 0..BURST {
            let time = millis(if number < 2 { 4_000 } else { 10 });
            self.ask(Metered, number % 2, vec![Part::Step(time)]).await;
            self.ask(Paced, 0, vec![Part::Step(millis(10))]).await;
        }
        sleep(millis(self.rng.random_range(100..1_000))).await;

        let old = self.busy_host();
        drain(&self.net, old);
        // The fault comes in the move, or after it.
        let window = *[200, 2_000].choose(&mut self.rng).unwrap();
        sleep(millis(100 + self.rng.random_range(0..window))).await;
        self.residents += remainder(&self.net, old).await.1;
        if self.rng.random_bool(0.3) {
            self.cancelled.insert(ids[0]);
            cancel(&self.net, ids[0]).await;
        }
        if self.rng.random_bool(0.3) {
            let choices = [("answer", ids[1]), ("solo", ids[4]), ("plain", ids[6])];
            let (function, id) = *choices.choose(&mut self.rng).unwrap();
            self.discard(function, id).await;
        }
        self.disturb(fault, old).await;
        for host in HOSTS {
            self.net.node(host).set_share(Share::OFF);
        }
    }

    async fn ask(&mut self, function: Function, tenant: u32, parts: Vec<Part>) -> JobId {
        let size = parts.iter().map(size_of_part).sum();
        let id = ask(&self.net, function, tenant, parts).await;
        self.jobs.insert(id, size);
        id
    }

    /// A job that is discarded before its end must have an error as its result.
    async fn discard(&mut self, function: &str, id: JobId) {
        let store = store_of(&self.net);
        let job = all_of(function).job(id);
        if store.discard_messages(&job).await.unwrap() > 0 {
            self.discarded.insert(id);
        }
    }

    fn part(&mut self) -> Part {
        let time = millis(self.rng.random_range(0..5_000));
        match self.rng.random_range(0..8) {
            0 => Part::Many(self.rng.random_range(14..20)),
            1 if self.rng.random_bool(0.2) => Part::Large(time, 2_000 << 10),
            1 => Part::Large(time, 200 << 10),
            2 | 3 => Part::Nested(self.rng.random_range(1..5)),
            4 if self.rng.random_bool(0.5) => Part::Fail(time),
            4 => Part::Panic(time),
            5 if self.rng.random_bool(0.2) => Part::Hang,
            _ => Part::Step(time),
        }
    }

    /// Returns the host of a random attempt that runs.
    fn busy_host(&mut self) -> &'static str {
        let mut runs = record(|record| record.runs.clone());
        runs.retain(|run| run.ended.is_none());
        let node = runs.choose(&mut self.rng).map_or("b", |run| &run.node);
        let is_its_host = |host: &&str| node.starts_with(*host);
        HOSTS.into_iter().find(is_its_host).unwrap()
    }

    async fn disturb(&mut self, fault: u64, old: &'static str) {
        let others = Vec::from_iter(HOSTS.into_iter().filter(|host| *host != old));
        let new = *others.choose(&mut self.rng).unwrap();
        let either = *[old, new].choose(&mut self.rng).unwrap();
        let time = millis(self.rng.random_range(100..6_000));
        println!("fault {fault} after {old} has left: new {new}, either {either}, {time:?}");
        self.may_repeat |= (3..=9).contains(&fault);

        let net = &self.net;
        let excuse = || record(|record| record.excused.push(run_name(&net.node(either))));
        match fault {
            0 => {
                drain(net, new);
                sleep(time).await;
            }
            1 => replace(net, &[old], time).await,
            2 => replace(net, &HOSTS, time).await,
            3 => net.split(&[either]),
            4 => {
                net.split(&[either]);
                net.cut_store(either);
            }
            5 => net.set_store_failure_rate(0.2),
            6 => {
                excuse();
                net.kill(either);
                deploy(net, either).await;
            }
            7 => {
                excuse();
                net.freeze(either, time);
            }
            8 => {
                net.stop(either).await;
                deploy(net, either).await;
            }
            9 => {
                let store = store_of(net);
                for function in ["answer", "solo"] {
                    store.park_messages(&all_of(function)).await.unwrap();
                    store.retry_messages(&all_of(function)).await.unwrap();
                }
            }
            _ => {
                let answer = store_of(net).job_control("agent", "answer");
                answer.pause().await.unwrap();
                answer.each_key().set_limit(1).await.unwrap();
                sleep(time).await;
                answer.each_key().set_limit(KEY_LIMIT).await.unwrap();
                answer.resume().await.unwrap();
            }
        }
        sleep(time).await;
        net.heal();
        net.set_store_failure_rate(0.0);
    }

    async fn check(&self) {
        let results = finish(&self.net).await;
        assert!(results.keys().eq(self.jobs.keys()));
        for (id, result) in results {
            if result != Err(JobError::Cancelled) || !self.cancelled.contains(&id) {
                let expected = if self.discarded.contains(&id) {
                    Err(JobError::GaveUp("an operator has discarded it".into()))
                } else {
                    Ok(self.jobs[&id])
                };
                assert_eq!(result, expected, "{id}");
            }
            let numbers = Vec::from_iter(runs_of(id).into_iter().map(|run| run.attempt));
            assert!(numbers.is_sorted_by(|one, next| one < next), "{id}");
        }
        if !self.may_repeat {
            let mut repeated = record(|record| record.calls.clone());
            let failed = record(|record| record.failed.clone());
            repeated.retain(|step, count| *count > 1 + usize::from(failed.contains(step)));
            assert_eq!(repeated, BTreeMap::new());
        }
        self.check_rate(Paced, 0, millis(200));
        self.check_rate(Metered, 0, secs(1));
        self.check_rate(Metered, 1, secs(1));
        for host in HOSTS {
            let is_free = async || remainder(&self.net, host).await.1 == 0;
            eventually_within(secs(5), "no resident is left", is_free).await;
        }
    }

    /// After each move, crash or outage, one attempt may begin early. Two in a row need two moves.
    fn check_rate(&self, function: Function, tenant: u32, interval: Duration) {
        let mut runs = record(|record| record.runs.clone());
        runs.retain(|run| (run.function, run.tenant) == (function, tenant));
        // A function may catch up on 50 ms of its rate, and commits differ in their time.
        let gap_min = interval.saturating_sub(millis(100));
        let is_early = |pair: &[Run]| pair[1].began - pair[0].began < gap_min;
        // A queue can leave its node and return before another attempt begins.
        let has_moved = |pair: &[Run]| {
            let is_new =
                matches!((pair[0].queue, pair[1].queue), (Some(old), Some(new)) if old != new);
            is_new || pair[0].node != pair[1].node
        };
        for three in runs.windows(3) {
            let has_moved_twice = three.windows(2).all(has_moved);
            let time = three[2].began - three[0].began;
            assert!(has_moved_twice || time >= gap_min, "{three:?}");
        }
        for pair in runs.windows(2).filter(|pair| is_early(pair)) {
            assert!(self.may_repeat || has_moved(pair), "{pair:?}");
        }
    }
}

/// Stops hosts at the same time, each after its steps, and starts them again after a `pause`.
async fn replace(net: &TestCluster, hosts: &[&str], pause: Duration) {
    let stop = async |host: &&str| {
        net.node(host).finish_steps(secs(60)).await;
        net.stop(host).await;
    };
    join_all(hosts.iter().map(stop)).await;
    sleep(pause).await;
    for host in hosts {
        deploy(net, host).await;
    }
}

const fn size_of_part(part: &Part) -> usize {
    match part {
        Part::Many(size) | Part::Large(_, size) => *size,
        Part::Step(_) | Part::Nested(_) | Part::Fail(_) | Part::Panic(_) | Part::Hang => 1,
    }
}
