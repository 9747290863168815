//! Tests of addresses that lead to several nodes, or that pass to another node.

use std::time::Duration;

use noex_cluster::sim::{InjectedFault, RULES};
use noex_core::NodeId;
use noex_sim::balancer::Balancing;
use noex_sim::scenarios::{Run, Scenario};
use noex_sim::world::World;
use noex_testkit::quick_or_thorough;

const BALANCINGS: [Balancing; 3] = [Balancing::RoundRobin, Balancing::Random, Balancing::Pairs];

/// Returns the seconds until the nodes were one cluster.
fn joined(balancing: Balancing, size: usize, seed: u64) -> f64 {
    let run = Run::new(Scenario::Balanced(balancing), size, seed);
    let outcome = run.run();
    assert_eq!(outcome.violations, [], "{run}");
    outcome.figures["joined"][0]
}

fn dials(world: &World) -> Vec<usize> {
    world.traffic().iter().map(|sent| sent.dials).collect()
}

/// Kills the node on a host, and starts one with another name and without seeds in its place.
fn replace_by_stranger(world: &mut World, host: usize) {
    let former = world.peer(host).id.clone();
    let id = NodeId::new("stranger", former.host(), former.port()).expect("a valid ID");
    world.kill(host);
    world.start_as(id, host, &[]);
}

#[test]
fn contract_c104_nodes_behind_a_balancer_end_in_one_cluster() {
    for balancing in BALANCINGS {
        for size in [2, 3, 4, 5, 10] {
            for seed in 0..quick_or_thorough(5, 50) {
                let time = joined(balancing, size, seed);
                assert!(time < 240.0, "{balancing:?}, {size} nodes, seed {seed}");
            }
        }
    }
}

#[test]
#[ignore = "takes long: simulates large clusters"]
fn contract_c104_a_hundred_nodes_behind_a_balancer_end_in_one_cluster() {
    for balancing in BALANCINGS {
        assert!(joined(balancing, 100, 1) < 120.0, "{balancing:?}");
    }
}

#[test]
fn contract_c104_three_nodes_behind_a_balancer_meet_within_the_join_timeout() {
    for balancing in [Balancing::RoundRobin, Balancing::Random] {
        for seed in 0..quick_or_thorough(30, 300) {
            let time = joined(balancing, 3, seed);
            assert!(
                time < RULES.join_timeout.as_secs_f64(),
                "{balancing:?}, seed {seed}: {time}"
            );
        }
    }
}

#[test]
fn pairs_that_never_redial_their_seed_are_caught() {
    let run = Run::new(Scenario::Balanced(Balancing::Pairs), 4, 1);
    let violations = run.broken(InjectedFault::SkipRedial).run().violations;
    let shared = "nodes that share a seed address end in one cluster";
    assert!(
        violations
            .iter()
            .any(|violation| violation.invariant == shared)
    );
}

#[test]
fn contract_c104_a_healthy_cluster_only_redials_its_balancer_about_every_30_seconds() {
    // With this many nodes, most of those that answer have no session with the node that dials.
    const SIZE: usize = 30;
    let mut world = World::new(RULES, 1);
    world.balance(Balancing::Random, SIZE);
    for host in 0..SIZE {
        world.start_behind_balancer(host);
    }
    world.run_until_one_view(Duration::from_mins(3)).unwrap();
    world.run_for(Duration::from_secs(40));
    world.log.clear();

    let before = world.traffic();
    let dials_before: usize = dials(&world).iter().sum();
    let mut busiest_second = 0;
    for _ in 0..300 {
        let earlier: usize = dials(&world).iter().sum();
        world.run_for(Duration::from_secs(1));
        busiest_second = busiest_second.max(dials(&world).iter().sum::<usize>() - earlier);
    }
    for (after, before) in world.traffic().iter().zip(before) {
        let count = after.dials - before.dials;
        // A node that reaches itself dials once more.
        assert!((7..=16).contains(&count), "{count} dials in five minutes");
        assert_eq!(after.changes, before.changes);
    }
    let mean = (dials(&world).iter().sum::<usize>() - dials_before) / SIZE;
    assert!((9..=10).contains(&mean), "{mean} dials in five minutes");
    assert!(busiest_second < SIZE / 3, "{busiest_second} dials at once");
    assert_eq!(world.log.len(), 0, "no session opens");
    assert_eq!(world.notices, []);
}

#[test]
fn a_seed_address_that_a_member_advertises_is_not_redialled() {
    let mut world = World::new(RULES, 1);
    world.start(0, &[]);
    world.start(1, &[0]);
    world.run_for(Duration::from_secs(10));
    let before = dials(&world);
    world.run_for(Duration::from_mins(5));
    assert_eq!(dials(&world), before);
}

#[test]
fn contract_c104_another_node_at_a_members_address_shows_the_crash_and_stays_apart() {
    for seed in 0..10 {
        let mut world = World::formed(RULES, 3, seed);
        replace_by_stranger(&mut world, 2);
        world.run_for(Duration::from_millis(200));
        assert_eq!([0, 1].map(|host| world.view(host)), [[1], [0]]);

        let before = dials(&world)[0];
        world.run_for(Duration::from_mins(2));
        assert!(world.holds_sides(&[2]));
        let count = dials(&world)[0] - before;
        assert!(count < 25, "{count} dials, so they don't back off");

        // The member itself is found again, although it has no seeds.
        world.kill(2);
        world.start(2, &[]);
        world.run_until_one_view(Duration::from_secs(31)).unwrap();
        assert_eq!(world.violations, []);
    }
}

#[test]
fn contract_c104_another_node_at_a_seeds_address_is_only_joined_if_the_seed_still_has_it() {
    for is_listed in [false, true] {
        let mut world = World::new(RULES, 1);
        world.start(0, &[]);
        world.start(1, &[0]);
        world.run_for(Duration::from_secs(1));
        assert!(world.has_one_view());

        replace_by_stranger(&mut world, 0);
        if !is_listed {
            world.set_seed(1, 0, &[1]);
        }
        world.run_for(Duration::from_secs(5));
        assert_eq!(world.has_one_view(), is_listed);
    }
}
