//! Nodes end in three ways: by a loss of power, by a kill, and by leaving.

use std::time::Duration;

use noex_cluster::sim::Rules;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::outcome::{Outcome, count_of};
use crate::world::World;

/// The maximum number of nodes that end in each way.
const EACH: usize = 3;

/// How many times several nodes lose power at once (`ROUNDS`), and how long the cluster runs
/// undisturbed before each round (`CALM`).
const ROUNDS: usize = 3;
const CALM: Duration = Duration::from_secs(20);

pub(super) fn run(rules: Rules, size: usize, seed: u64) -> Outcome {
    let mut outcome = Outcome::default();
    let mut world = World::formed(rules, size, seed);
    for _ in 0..EACH.min(size / 3) {
        end_one(&mut world, &mut outcome, &POWER_OFF);
        end_one(&mut world, &mut outcome, &KILL);
        end_one(&mut world, &mut outcome, &LEAVE);
    }
    for _ in 0..ROUNDS {
        world.run_for(CALM);
        power_off_many(&mut world, &mut outcome);
    }
    outcome.end(world)
}

/// Cuts the power of several nodes at once, but too few to look like a partition. This gives more
/// samples of the detection time, which depends on the random moment of each node's last heartbeat.
/// Even with forty samples, the median is only accurate to about 50 ms.
fn power_off_many(world: &mut World, outcome: &mut Outcome) {
    let mut hosts: Vec<usize> = world.live_hosts().collect();
    hosts.shuffle(world.rng());
    hosts.truncate(hosts.len() / 25);
    let since = world.now;
    for host in &hosts {
        world.power_off(*host);
    }
    world.run_for(Duration::from_secs(8));
    for host in hosts {
        outcome.add_downs("power-off", world, world.instance_on(host), since);
    }
    outcome.add_false_downs("false", world);
    world.log.clear();
}

/// A way in which a node ends, and the names of the values that are measured for it.
struct Ending {
    end: fn(&mut World, usize),
    after: &'static str,
    spread: &'static str,
    messages: &'static str,
    messages_max: &'static str,
}

const POWER_OFF: Ending = Ending {
    end: World::power_off,
    after: "power-off",
    spread: "power-off spread",
    messages: "power-off messages",
    messages_max: "power-off messages of one",
};

const KILL: Ending = Ending {
    end: World::kill,
    after: "kill",
    spread: "kill spread",
    messages: "kill messages",
    messages_max: "kill messages of one",
};

const LEAVE: Ending = Ending {
    end: World::leave,
    after: "leave",
    spread: "leave spread",
    messages: "leave messages",
    messages_max: "leave messages of one",
};

fn end_one(world: &mut World, outcome: &mut Outcome, ending: &Ending) {
    let pause = Duration::from_millis(world.rng().random_range(0..2_000));
    world.run_for(pause);

    let hosts: Vec<usize> = world.live_hosts().collect();
    let host = hosts[world.rng().random_range(0..hosts.len())];
    let instance = world.instance_on(host);
    let since = world.now;
    let before = world.traffic();

    (ending.end)(world, host);
    world.run_for(Duration::from_secs(8));
    let after = world.traffic();

    outcome.add_downs(ending.after, world, instance, since);
    outcome.add_spread(ending.spread, world, instance);

    let hosts: Vec<usize> = world.live_hosts().collect();
    let sent: Vec<usize> = hosts
        .iter()
        .map(|h| after[*h].changes - before[*h].changes)
        .collect();
    let mean = count_of(sent.iter().sum()) / count_of(sent.len());
    outcome.add(ending.messages, mean);
    outcome.add(
        ending.messages_max,
        count_of(sent.into_iter().max().unwrap_or(0)),
    );

    outcome.add_false_downs("false", world);
    world.log.clear();
}
