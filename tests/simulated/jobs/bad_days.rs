//! Random jobs on random bad days, without an operator. `NOEX_TEST_SEEDS=0..10000` runs more of
//! them.

use std::collections::BTreeMap;
use std::time::Duration;

use noex::job::{JobError, JobId};
use noex::prelude::*;
use noex::testing::TestCluster;
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

use crate::lab::Function::{Hasty, Patient, Thrice};
use crate::lab::{
    Act, Function, HASTE, LIMIT_PER_NODE, PATIENT_LIMIT, Script, World, add_host, laboratory,
    millis, run_name, run_seed, secs, slow_step, step, store_of, until_empty, world,
};
use crate::lab::{Lab, LabClient, Outcome};

const ROUNDS: usize = 2;

/// How long a queue may take to learn of a job.
const NOTICE: Duration = secs(3);

struct Submitted {
    function: Function,
    /// Before the call that has started it, and after that.
    asked: Instant,
    stored: Instant,
}

struct Day {
    net: TestCluster,
    rng: StdRng,
    hosts: Vec<String>,
    jobs: BTreeMap<JobId, Submitted>,
    /// When a node has first stopped, or was first killed or cut off. After that, an attempt that
    /// is not the first one of its job need not be a retry.
    disturbed: Option<Instant>,
}

#[test]
fn contract_c82_random_jobs_outlast_random_bad_days() {
    seeds(quick_or_thorough(0..4, 0..20)).for_each(|seed| run_seed(seed, run));
}

#[test]
#[ignore = "takes long: many seeds"]
fn contract_c82_jobs_outlast_many_more_bad_days() {
    seeds(quick_or_thorough(20..50, 20..200)).for_each(|seed| run_seed(seed, run));
}

async fn run(seed: u64) {
    let mut day = Day {
        net: laboratory(seed, &["b"]).await,
        rng: StdRng::seed_from_u64(seed),
        hosts: vec!["b".into()],
        jobs: BTreeMap::new(),
        disturbed: None,
    };
    for _round in 0..ROUNDS {
        for function in [Patient, Hasty, Thrice] {
            let scripts = Vec::from_iter((0..4).map(|_| day.script(function)));
            day.submit(function, scripts).await;
        }
        sleep(millis(day.rng.random_range(0..1_500))).await;
        day.go_wrong().await;
    }

    let results = day.results().await;
    day.check_results(&results);
    world(|world| {
        check_steps(world);
        day.check_places(world);
    });
    for function in ["patient", "hasty", "thrice"] {
        until_empty(&day.net, &format!("noex.job:lab.{function}")).await;
    }
}

impl Day {
    fn script(&mut self, function: Function) -> Script {
        let mut script = vec![Act::Versioned];
        script.push(match self.rng.random_range(0..6) {
            0 => Act::MailAndFail(1),
            1 => Act::FailAfter(secs(self.rng.random_range(1..5))),
            2 => slow_step("long", secs(self.rng.random_range(5..20))),
            3 => Act::Loop(self.rng.random_range(15..25)),
            4 if function == Hasty && self.rng.random_bool(0.3) => Act::Hang,
            _ => slow_step("short", millis(self.rng.random_range(0..1_500))),
        });
        // An outage would use up its attempts.
        if function != Thrice {
            script.push(Act::Charge);
        }
        script.push(step("ship"));
        script
    }

    async fn submit(&mut self, function: Function, scripts: Vec<Script>) {
        let asked = Instant::now();
        let lab = Lab::of(0);
        let submit = lab.submit(function, scripts).once().timeout(secs(120));
        let ids = self.net.run_on("a", submit).await.unwrap();
        for id in &ids {
            let stored = Instant::now();
            let job = Submitted {
                function,
                asked,
                stored,
            };
            self.jobs.insert(*id, job);
        }
    }

    async fn go_wrong(&mut self) {
        let fault = self.rng.random_range(0..8);
        println!("fault {fault}");
        match fault {
            0 => {
                // The long one would park a job without a deadline.
                let is_long = self.rng.random_bool(0.1);
                let time = if is_long {
                    4_200
                } else {
                    self.rng.random_range(5..80)
                };
                world(|world| world.is_provider_down = true);
                sleep(secs(time)).await;
                world(|world| world.is_provider_down = false);
            }
            1 => {
                world(|world| world.is_release_bad = true);
                sleep(secs(self.rng.random_range(10..70))).await;
                world(|world| world.is_release_bad = false);
            }
            2 => {
                let host = format!("n{}", self.hosts.len());
                add_host(&self.net, &host).await;
                self.hosts.push(host);
                self.submit(Thrice, vec![vec![slow_step("long", secs(20))]; 8])
                    .await;
                sleep(secs(12)).await;
            }
            3 => {
                self.net.cut_store("a");
                self.hosts.iter().for_each(|host| self.net.cut_store(host));
                sleep(secs(self.rng.random_range(4..12))).await;
                self.net.heal();
                sleep(secs(2)).await;
            }
            4 => {
                self.submit(Patient, vec![vec![Act::HangUntil(2)]; 4]).await;
                self.submit(Patient, vec![vec![slow_step("new", secs(4))]; 24])
                    .await;
            }
            _ => self.disturb(fault).await,
        }
    }

    async fn disturb(&mut self, fault: u32) {
        self.disturbed.get_or_insert_with(Instant::now);
        let net = &self.net;
        let host = &self.hosts[self.rng.random_range(0..self.hosts.len())];
        let excuse = || world(|world| world.excused.push(run_name(&net.node(host))));
        match fault {
            5 => {
                // A stop with enough time cuts no step.
                net.node(host).finish_steps(secs(40)).await;
                net.stop(host).await;
                add_host(net, host).await;
            }
            6 => {
                excuse();
                net.kill(host);
                add_host(net, host).await;
            }
            _ => {
                excuse();
                net.cut_store(host);
                sleep(secs(self.rng.random_range(2..10))).await;
                net.heal();
                sleep(secs(2)).await;
            }
        }
    }

    async fn has_jobs(&self) -> bool {
        let backlog = store_of(&self.net).backlog().await;
        !backlog.is_ok_and(|all| all.iter().all(|kind| kind.waiting == 0))
    }

    async fn results(&self) -> Vec<(JobId, Outcome)> {
        let deadline = Instant::now() + Duration::from_mins(15);
        while self.has_jobs().await {
            assert!(Instant::now() < deadline, "some jobs never end");
            sleep(secs(2)).await;
        }
        crate::lab::results(&self.net).await
    }

    fn check_results(&self, results: &[(JobId, Outcome)]) {
        let mut ids = Vec::from_iter(results.iter().map(|(id, _)| id));
        ids.sort();
        assert_eq!(
            ids,
            Vec::from_iter(self.jobs.keys()),
            "each job has one result"
        );

        for (id, result) in results {
            let job = &self.jobs[id];
            match result {
                Ok(_) => {}
                Err(JobError::GaveUp(cause)) if job.function == Hasty => {
                    assert!(job.asked.elapsed() >= HASTE, "{id}: {cause}");
                    assert!(!cause.contains("decoded"), "{id}: {cause}");
                }
                Err(error) => panic!("{id} of {:?}: {error}", job.function),
            }
        }
    }

    fn check_places(&self, world: &World) {
        assert!(world.per_node_max <= LIMIT_PER_NODE);
        for (own, others) in &world.company {
            assert!(
                others.len() < PATIENT_LIMIT,
                "{own:?} has exceeded the limit"
            );
            if own.attempt == 1 || self.disturbed.is_some_and(|time| time <= own.began) {
                continue;
            }

            let has_begun = |id: &JobId| {
                let mut attempts = world.attempts.iter();
                attempts.any(|(job, _, time)| job == id && *time <= own.began)
            };
            let does_new_job_wait = self.jobs.iter().any(|(id, job)| {
                job.function == Patient && job.stored + NOTICE < own.began && !has_begun(id)
            });
            let retries = 1 + others.iter().filter(|other| other.attempt > 1).count();
            assert!(
                retries <= PATIENT_LIMIT / 2 || !does_new_job_wait,
                "{own:?} has taken the place of a new job"
            );
        }
    }
}

fn check_steps(world: &World) {
    for (effect, node) in &world.cut {
        assert!(world.excused.contains(node), "{effect:?} was cut off");
    }
    for (index, effect) in world.effects.iter().enumerate() {
        let finished = world.finished.get(&(effect.job, effect.step.clone()));
        assert!(
            finished.is_none_or(|count| index < *count),
            "{effect:?} ran again"
        );
    }
}
