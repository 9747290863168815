//! All nodes have one seed, which is a load balancer in front of them.

use std::time::Duration;

use noex_cluster::sim::Rules;

use super::outcome::{Outcome, count_of, seconds};
use crate::balancer::Balancing;
use crate::world::World;

/// The time within which all nodes start.
const SPREAD: Duration = Duration::from_secs(1);

/// How long the balancer connects the nodes in pairs before it chooses at random.
const PAIRING_TIME: Duration = Duration::from_secs(15);

/// The time limit for all nodes to have the same view.
const JOIN_MAX: Duration = Duration::from_mins(5);

pub(super) fn run(rules: Rules, balancing: Balancing, size: usize, seed: u64) -> Outcome {
    let mut outcome = Outcome::default();
    let mut world = World::new(rules, seed);
    world.truth.forbids_false_downs = true;
    world.balance(balancing, size);

    let begin = world.now;
    for host in 0..size {
        world.start_behind_balancer(host);
        world.run_for(SPREAD.div_f64(count_of(size)));
    }
    if balancing == Balancing::Pairs {
        world.run_for(PAIRING_TIME);
        world.balance(Balancing::Random, size);
    }

    let joined = world.run_until_one_view(JOIN_MAX);
    outcome.add(
        "joined",
        joined.map_or(f64::INFINITY, |_| seconds(world.now - begin)),
    );
    outcome.add_false_downs("false", &world);
    outcome.end(world)
}
