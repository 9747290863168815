//! Children that run at most once, while a host without a store is cut off or paused.

use std::collections::BTreeSet;

use noex::prelude::*;
use noex::supervisor::{StartChildError, TerminateChildError};
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use test_servers::lists::{millis, secs};
use tokio::time::{Duration, Instant, sleep};

use super::at_most_once::{assert_each_ran_once, beside, temporary};
use super::feed::{Copy, Feed, FeedClient, Manner, alive, copies_of, set_manner};
use super::fleet::{CALLER, Fleet, HOSTS, Storage, feeds, ids, simulate, url_of};

const OUTAGE: Duration = secs(12);

/// The default of the test cluster.
const DETECTION: Duration = secs(5);

/// Covers the merge of the lists, and the removal of the children that have ended.
const RECOVERY: Duration = secs(15);

async fn fleet(hosts: &[&str]) -> Fleet {
    Fleet::with(Storage::None, hosts, temporary().at_most_once().rebalance()).await
}

async fn heal(fleet: &Fleet) {
    fleet.net.heal();
    sleep(RECOVERY).await;
}

fn child_on(host: &str) -> Copy {
    alive().into_iter().find(|copy| copy.node == host).unwrap()
}

fn without(ids: &[String], gone: &[&Copy]) -> Vec<String> {
    let mut rest = ids.to_vec();
    rest.retain(|id| gone.iter().all(|copy| copy.id != *id));
    rest
}

/// One of the hosts runs the coordinator.
#[test]
fn contract_c97_children_that_run_at_most_once_keep_running_when_a_partition_heals() {
    for lonely in HOSTS {
        simulate(async {
            let fleet = fleet(&HOSTS).await;
            let ids = fleet.establish(30).await;
            let larger_side = beside(lonely);
            fleet.net.split(&[lonely]);
            sleep(OUTAGE).await;
            assert_eq!(fleet.listed().await, larger_side);

            heal(&fleet).await;
            fleet.assert_runs(&ids).await;
            assert_each_ran_once(&ids);
        });
    }
}

#[test]
fn they_outlast_even_splits_one_after_another() {
    simulate(async {
        let fleet = fleet(&["a", "b", "c", "d"]).await;
        let ids = fleet.establish(8).await;
        for (side, calm) in [(["a", "b"], 0), (["a", "c"], 50), (["a", "b"], 5_000)] {
            fleet.net.split(&side);
            sleep(OUTAGE).await;
            fleet.net.heal();
            sleep(millis(calm)).await;
        }
        sleep(RECOVERY).await;
        fleet.assert_runs(&ids).await;
        assert_each_ran_once(&ids);
    });
}

/// The last host would delay a young child, and meanwhile keep a claim that wins over the child's.
#[test]
fn young_ones_outlast_a_pause_of_either_of_two_hosts() {
    for frozen in ["a", "b"] {
        simulate(async {
            let fleet = fleet(&["a", "b"]).await;
            for id in ids(4) {
                fleet.start(&id).await.unwrap();
            }
            fleet.net.freeze(frozen, OUTAGE);
            sleep(OUTAGE + RECOVERY).await;
            fleet.assert_runs(&ids(4)).await;
            assert_each_ran_once(&ids(4));
        });
    }
}

/// One of the other two hosts can't ask the coordinator to remove the children that it claims.
#[test]
fn they_outlast_a_partition_in_which_the_other_hosts_do_not_reach_each_other() {
    for [lonely, one, other] in [["a", "b", "c"], ["b", "c", "a"], ["c", "a", "b"]] {
        simulate(async {
            let fleet = fleet(&HOSTS).await;
            let ids = fleet.establish(12).await;
            fleet.net.cut(one, other);
            fleet.net.split(&[lonely]);
            sleep(2 * OUTAGE).await;
            heal(&fleet).await;
            fleet.assert_runs(&ids).await;

            // No host still waits for the removal of a child that has kept running.
            for host in HOSTS {
                let began = Instant::now();
                fleet.net.stop(host).await;
                assert!(began.elapsed() < secs(4), "{host}: {:?}", began.elapsed());
            }
        });
    }
}

/// The host `b` sees `a` claim the children of `c`, and then loses `a` too. It must not take them
/// for the cause.
#[test]
fn they_outlast_the_loss_of_a_host_that_was_about_to_remove_them() {
    simulate(async {
        let fleet = fleet(&HOSTS).await;
        let ids = fleet.establish(12).await;
        fleet.net.set_delay(millis(20)..=millis(20));
        for late in (10..100).step_by(10) {
            fleet.net.split(&["c"]);
            sleep(DETECTION + millis(late)).await;
            fleet.net.split(&["a"]);
            sleep(OUTAGE).await;
            heal(&fleet).await;
            fleet.assert_runs(&ids).await;
        }
    });
}

/// The other hosts have claimed the children by then, but have not removed them yet.
#[test]
fn they_outlast_a_partition_that_heals_just_after_it_is_noticed() {
    for lonely in HOSTS {
        simulate(async {
            let fleet = fleet(&HOSTS).await;
            let ids = fleet.establish(6).await;
            fleet.net.set_delay(millis(20)..=millis(30));
            for late in (0..500).step_by(40) {
                fleet.net.split(&[lonely]);
                sleep(DETECTION + millis(late)).await;
                heal(&fleet).await;
                fleet.assert_runs(&ids).await;
            }
            assert_each_ran_once(&ids);
        });
    }
}

#[test]
fn contract_c97_a_termination_on_either_side_stops_a_child_that_runs_at_most_once() {
    for (host, caller) in [("a", "a"), ("a", "c"), ("c", "a"), ("c", "c")] {
        simulate(async {
            let fleet = fleet(&HOSTS).await;
            let ids = fleet.establish(6).await;
            let child = child_on(host);
            fleet.net.split(&["c"]);
            sleep(OUTAGE).await;
            let terminate = async { feeds().terminate_child(&child.id).await };
            let result = fleet.net.run_on(caller, terminate).await;
            if host == caller {
                assert_eq!(result, Ok(()));
            } else {
                assert_eq!(result, Err(TerminateChildError::NotFound));
            }

            heal(&fleet).await;
            fleet.assert_runs(&without(&ids, &[&child])).await;
            assert_each_ran_once(&ids);
        });
    }
}

#[test]
fn a_child_whose_id_the_larger_side_has_reused_gives_way_to_the_new_one() {
    simulate(async {
        let fleet = fleet(&HOSTS).await;
        let ids = fleet.establish(6).await;
        let old = child_on("c");
        fleet.net.split(&["c"]);
        sleep(OUTAGE).await;
        let new = fleet.start(&old.id).await.unwrap();

        heal(&fleet).await;
        fleet.assert_runs(&ids).await;
        assert!(alive().iter().any(|copy| copy.pid == new));
        assert_eq!(copies_of(&old.id).len(), 2);
    });
}

/// The new child loses its name to the old one, which the list no longer has.
#[test]
fn an_id_that_the_smaller_side_has_reused_ends_both_children() {
    simulate(async {
        let fleet = fleet(&HOSTS).await;
        let ids = fleet.establish(6).await;
        let old = child_on("a");
        fleet.net.split(&["c"]);
        sleep(OUTAGE).await;
        fleet.start_on("c", &old.id, "another").await.unwrap();

        heal(&fleet).await;
        fleet.assert_runs(&without(&ids, &[&old])).await;
        assert_eq!(copies_of(&old.id).len(), 2);
    });
}

#[test]
fn a_child_that_ends_during_the_partition_does_not_return() {
    simulate(async {
        let fleet = fleet(&HOSTS).await;
        let ids = fleet.establish(6).await;
        let finished = child_on("a");
        let crashed = child_on("c");
        fleet.net.split(&["c"]);
        sleep(OUTAGE).await;
        let finish = async { Feed::at(finished.pid).finish() };
        fleet.net.run_on("a", finish).await.unwrap();
        let crash = async { Feed::at(crashed.pid).crash() };
        fleet.net.run_on("c", crash).await.unwrap();

        heal(&fleet).await;
        let rest = without(&ids, &[&finished, &crashed]);
        fleet.assert_runs(&rest).await;
        assert_each_ran_once(&ids);
    });
}

#[test]
fn a_child_keeps_running_although_all_other_hosts_were_replaced_meanwhile() {
    simulate(async {
        let fleet = fleet(&HOSTS).await;
        let ids = fleet.establish(6).await;
        let elsewhere = beside("c");
        fleet.net.split(&["c"]);
        sleep(OUTAGE).await;
        fleet.net.kill("a");
        fleet.start_node("d").await;
        fleet.net.cut("c", "d");
        let start = fleet.program.clone().start();
        fleet.net.run_on("d", start).await.unwrap();
        fleet.net.stop("b").await;
        sleep(OUTAGE).await;

        heal(&fleet).await;
        let mut on_c = ids.clone();
        on_c.retain(|id| !elsewhere.contains(id));
        fleet.assert_runs(&on_c).await;
        assert_each_ran_once(&ids);
    });
}

#[test]
fn the_children_of_a_crashed_host_take_no_room_from_new_ones() {
    simulate(async {
        let fleet = fleet(&["a", "b"]).await;
        let url = "x".repeat(16_000);
        let start = async |number: usize| {
            // The list only remembers the ID of a lost child, so the IDs are long.
            let id = format!("{number:0240}");
            fleet.start_on(CALLER, &id, &url).await
        };
        let mut capacity = 0;
        while start(capacity).await.is_ok() {
            capacity += 1;
        }
        fleet.net.kill("b");
        sleep(RECOVERY).await;

        for number in alive().len()..capacity {
            start(capacity + number).await.unwrap();
        }
        let full = Err(StartChildError::MaxChildren(capacity));
        assert_eq!(start(2 * capacity).await, full);
    });
}

#[test]
fn contract_c97_under_random_partitions_a_child_keeps_running_and_none_runs_twice() {
    for seed in seeds(quick_or_thorough(0..3, 0..200)) {
        println!("seed {seed}");
        simulate(Storm::run(seed));
    }
}

const STORM_HOSTS: [&str; 4] = ["a", "b", "c", "d"];

/// Random partitions and pauses, with requests on all sides.
struct Storm {
    fleet: Fleet,
    rng: StdRng,
    detection: Duration,
    /// Whether hosts are replaced. The last one that knows of a termination can be among them.
    replaces_hosts: bool,
    ids: Vec<String>,
    /// The children that have started, and that no request or stop of their host has concerned.
    untouched: BTreeSet<String>,
    terminated: BTreeSet<String>,
}

impl Storm {
    async fn run(seed: u64) {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut storm = Self {
            fleet: fleet(&STORM_HOSTS).await,
            detection: millis(rng.random_range(1_000..5_000)),
            rng,
            replaces_hosts: seed % 2 == 1,
            ids: Vec::new(),
            untouched: BTreeSet::new(),
            terminated: BTreeSet::new(),
        };
        let delay = millis(storm.pick(&[3, 30]));
        storm.fleet.net.set_delay(millis(1)..=delay);
        storm.fleet.net.set_detection_time(storm.detection);
        for _ in 0..8 {
            storm.start(CALLER).await;
        }

        for _ in 0..5 {
            storm.outage().await;
            let calm = storm.pick(&[10, 300, 15_000]);
            sleep(millis(storm.rng.random_range(0..calm))).await;
        }
        sleep(3 * RECOVERY).await;
        storm.check().await;
    }

    async fn outage(&mut self) {
        let host = self.pick(&STORM_HOSTS);
        let other = self.pick(&["a", "b", "c", "d", CALLER]);
        let excess = self.pick(&[300, 2_000, 15_000]);
        let time = self.detection + millis(self.rng.random_range(0..excess));
        let fault = self.pick(&["split", "pair", "three sides", "pause"]);
        println!("  {fault} of {host} and {other} for {time:?}");
        match fault {
            "split" => self.fleet.net.split(&[host]),
            "pair" => self.fleet.net.split(&[host, other]),
            "three sides" => {
                self.fleet.net.split(&[host]);
                // The sides notice the two cuts at different times.
                sleep(self.detection / 2).await;
                self.fleet.net.split(&[other]);
            }
            _ => self.fleet.net.freeze(host, time),
        }
        sleep(time).await;

        if self.rng.random_bool(0.5) {
            for _ in 0..3 {
                self.act().await;
            }
        }
        self.fleet.net.heal();
    }

    async fn act(&mut self) {
        let host = self.pick(&STORM_HOSTS);
        let id = self.ids.choose(&mut self.rng).unwrap().clone();
        match self.rng.random_range(0..6) {
            0 => {
                println!("    terminate {id} on {host}");
                self.untouched.remove(&id);
                let hasty = feeds().timeout(secs(3));
                let terminate = hasty.terminate_child(&id);
                if self.fleet.net.run_on(host, terminate).await.is_ok() {
                    self.terminated.insert(id);
                }
            }
            1 => {
                let Some(copy) = alive().into_iter().find(|copy| copy.id == id) else {
                    return;
                };
                println!("    finish {id}");
                self.untouched.remove(&id);
                let finish = async { Feed::at(copy.pid).finish() };
                let _may_have_ended = self.fleet.net.run_on(&copy.node, finish).await;
            }
            2 if self.replaces_hosts => self.replace(host).await,
            _ => self.start(host).await,
        }
    }

    async fn start(&mut self, node: &str) {
        let id = format!("{:03}", self.ids.len());
        self.ids.push(id.clone());
        set_manner(&id, Manner::Busy(millis(self.pick(&[0, 0, 700]))));
        let hasty = feeds().timeout(secs(3));
        let start = hasty.start_child(&id, url_of(&id));
        let result = self.fleet.net.run_on(node, start).await;
        println!("    start {id} on {node}: {result:?}");
        if result.is_ok() {
            self.untouched.insert(id);
        }
    }

    async fn replace(&mut self, host: &str) {
        println!("    replace {host}");
        for copy in alive().into_iter().filter(|copy| copy.node == host) {
            self.untouched.remove(&copy.id);
        }
        if self.rng.random_bool(0.5) {
            self.fleet.net.kill(host);
        } else {
            self.fleet.net.stop(host).await;
        }
        self.fleet.join(host).await;
    }

    async fn check(&self) {
        let running = Vec::from_iter(alive().into_iter().map(|copy| copy.id));
        for id in &self.ids {
            let copies = copies_of(id);
            assert!(copies.len() <= 1, "it has run twice: {copies:?}");
            if self.untouched.contains(id) {
                assert!(running.contains(id), "it was stopped: {copies:?}");
            }
            if self.terminated.contains(id) && !self.replaces_hosts {
                assert!(!running.contains(id), "it was terminated: {copies:?}");
            }
        }
        self.fleet.assert_runs(&running).await;
    }

    fn pick<T: std::marker::Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.rng).unwrap()
    }
}
