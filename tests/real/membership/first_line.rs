//! A program can rely on the names of its cluster from the first line of its `main`.

use std::time::Instant;

use noex::prelude::*;
use noex_testkit::{TIMEOUT, assert_in_time, retry_after_stall};
use test_servers::probe::Probe;

use crate::membership::joining::dead_seed;
use crate::nodes::plan::{NodeProcess, Plan, config};

/// The number of names. There are so many that the registry sends them in several messages.
const NAMES: usize = 5_000;

/// Starts a node that holds all the names.
async fn start_holder(config: ClusterConfig) -> Node {
    let holder = Node::start(config).await.unwrap();
    let server = Probe::start(()).on(holder.local()).await.unwrap();
    for number in 0..NAMES {
        let name = format!("name-{number}");
        holder.registry().register(&name, server.pid()).unwrap();
    }
    holder
}

/// Returns the plan of a program that looks for the names. Its join time-out is longer than the
/// test waits for the program, so the test fails if the program does not join.
fn joiner(number: usize) -> Plan {
    Plan::new(&format!("joiner-{number}"))
        .program("joiner")
        .variable("NOEX_JOIN_TIMEOUT", "1m")
}

/// Starts all these programs at the same time.
pub(crate) fn start_together(plans: impl IntoIterator<Item = Plan>) -> Vec<NodeProcess> {
    let starts = plans.into_iter();
    let starts = starts.map(|plan| std::thread::spawn(|| plan.start()));
    let starts: Vec<_> = starts.collect();
    let started = starts.into_iter().map(|start| start.join().unwrap());
    started.collect()
}

fn knew_all(joiner: &NodeProcess) {
    let known = joiner.wait_for("names", |line| line.ends_with(" names"));
    assert_eq!(known, format!("{NAMES} names"), "{}", joiner.id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c46_a_program_finds_every_name_of_its_cluster_in_its_first_line() {
    let holder = start_holder(config("t")).await;
    let mut running = Vec::new();
    for number in 0..3 {
        running.push(joiner(number).seed(holder.id()).start());
        knew_all(&running[number]);
    }
    let plans = (3..11).map(|number| joiner(number).seed(holder.id()));
    start_together(plans).iter().for_each(knew_all);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes long: many nodes"]
async fn contract_c46_programs_that_start_together_find_every_name_by_any_seed() {
    // All programs have the same seeds, so they can meet each other before they meet the holder.
    let seeds: Vec<(String, u16)> = (0..6).map(|_| dead_seed()).collect();
    let all = || seeds.iter().map(|(seed, _)| seed);
    let _holder = start_holder(config("t").port(seeds[0].1)).await;
    let plans = seeds.iter().enumerate().skip(1).map(|(number, (_, port))| {
        let plan = joiner(number).port(*port);
        all().fold(plan, |plan, seed| plan.seed(seed))
    });
    start_together(plans).iter().for_each(knew_all);
}

#[test]
fn contract_c46_the_first_nodes_of_a_cluster_do_not_wait_for_the_join_timeout() {
    retry_after_stall(async || {
        let seeds: Vec<(String, u16)> = (0..4).map(|_| dead_seed()).collect();
        let plans = seeds.iter().enumerate().map(|(number, (_, port))| {
            let plan = joiner(number).port(*port);
            seeds.iter().fold(plan, |plan, (seed, _)| plan.seed(seed))
        });
        let began = Instant::now();
        start_together(plans);
        let took = began.elapsed();
        assert_in_time!(took < TIMEOUT / 2, "{took:?}");
    });
}
