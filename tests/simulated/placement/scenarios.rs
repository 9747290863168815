//! The scenarios: their faults, and the goals that the cluster meets despite them.

use crate::check::{Goal, check, check_seeds};
use crate::plan::Fault::{
    Crash, Freeze, Heal, Kill, KillWhileStopping, PowerOff, Slow, Start, Stop,
};
use crate::plan::{Plan, cut_between, millis};

const KILL: Goal = goal(120, 0);
const HANDOVER: Goal = goal(15, 0);
/// Nodes of the test cluster connect again half a second after a freeze.
const FREEZE: Goal = goal(5_100, 630);
const SPLIT: Goal = goal(5_100, 1_300);

const fn goal(absence: u64, duplicates: u64) -> Goal {
    Goal {
        absence,
        duplicates,
        handover: 150,
    }
}

const fn slow_handover(handover: u64, goal: Goal) -> Goal {
    Goal { handover, ..goal }
}

// ---- nodes start ----

#[test]
fn nodes_start_one_after_the_other() {
    check(5, goal(1_000, 60), |plan| plan.start_within(3_000));
}

#[test]
#[ignore = "takes long: many nodes"]
fn many_nodes_start_together() {
    check(20, goal(1_100, 50), |plan| plan.start_within(100));
}

#[test]
fn a_node_joins() {
    check(5, HANDOVER, |plan| plan.join(plan.sites[0]));
}

/// The claims of the others arrive later than a new supervisor waits for them by itself.
#[test]
fn contract_c46_a_node_that_joins_over_a_slow_network_replaces_no_child() {
    check(3, HANDOVER, |plan| {
        plan.add(0, Slow(millis(700)));
        plan.join(plan.sites[0]);
        plan.add(6_000, Heal);
    });
}

#[test]
fn a_node_starts_while_it_is_cut_off_and_runs_all_children() {
    check(5, goal(600, 1_300), |plan| {
        // The test cluster only cuts off a node that runs. The cut outlives it.
        let site = plan.sites[0];
        plan.faults.push((millis(2_000), plan.cut_off(&[site])));
        plan.faults.push((millis(2_001), Kill(site)));
        plan.slow_clock(site);
        plan.add(0, Start(site));
        let end = 20_000 + plan.below(1_000);
        plan.add(end, Heal);
    });
}

// ---- nodes crash ----

#[test]
fn a_node_is_killed() {
    check(5, KILL, |plan| plan.add(0, Kill(plan.sites[0])));
}

#[test]
fn two_nodes_are_killed() {
    check(5, goal(200, 60), |plan| {
        plan.add(0, Kill(plan.sites[0]));
        let later = plan.below(200);
        plan.add(later, Kill(plan.sites[1]));
    });
}

#[test]
fn a_node_loses_power() {
    check(5, goal(5_100, 0), |plan| {
        plan.add(0, PowerOff(plan.sites[0]));
    });
}

#[test]
fn a_node_is_killed_again_and_again() {
    check(5, KILL, |plan| {
        for round in 0..8 {
            plan.add(9_000 * round, Kill(plan.sites[0]));
            plan.add(9_000 * round + 3_000, Start(plan.sites[0]));
        }
    });
}

// ---- nodes stop ----

#[test]
fn a_node_stops() {
    check(5, HANDOVER, |plan| plan.add(0, Stop(plan.sites[0])));
}

#[test]
fn all_nodes_restart_in_turn() {
    check(5, HANDOVER, |plan| {
        for (turn, site) in (0..).zip(plan.sites.clone()) {
            plan.add(10_000 * turn, Stop(site));
            plan.add(10_000 * turn + 3_000, Start(site));
        }
    });
}

#[test]
fn a_node_is_killed_while_it_hands_over() {
    check(5, slow_handover(450, goal(350, 0)), |plan| {
        let later = plan.within_handover();
        plan.add(0, KillWhileStopping(plan.sites[0], millis(later)));
    });
}

#[test]
fn a_node_is_killed_while_it_takes_over() {
    check(5, slow_handover(450, goal(350, 60)), |plan| {
        plan.add(0, Stop(plan.sites[0]));
        let later = plan.within_handover();
        plan.add(later, Kill(plan.sites[1]));
    });
}

#[test]
fn a_node_that_stops_can_not_reach_another_one() {
    check(5, slow_handover(2_600, goal(2_100, 0)), |plan| {
        plan.add(0, cut_between(plan.sites[0], plan.sites[1]));
        plan.add(1_000, Stop(plan.sites[0]));
        plan.add(30_000, Heal);
    });
}

/// The children restart after 0.1, 0.2 and 0.4 s. The stop comes during the delay of 0.8 s.
#[test]
fn contract_c53_children_that_crash_restart_and_move_during_their_back_off() {
    check(5, goal(410, 0), |plan| {
        for at in [0, 150, 400, 850] {
            plan.add(at, Crash(plan.sites[0]));
        }
        plan.add(1_000, Stop(plan.sites[0]));
    });
}

// ---- nodes freeze ----

fn freeze(plan: &mut Plan, time: u64) {
    plan.add(0, Freeze(plan.sites[0], millis(time)));
}

#[test]
fn a_node_freezes_for_about_the_detection_time() {
    check(5, FREEZE, |plan| freeze(plan, 4_500));
}

#[test]
fn a_node_freezes_for_a_little_longer_than_the_detection_time() {
    check(5, FREEZE, |plan| freeze(plan, 5_500));
}

#[test]
fn a_node_freezes_for_a_long_time() {
    check(5, FREEZE, |plan| freeze(plan, 15_000));
}

#[test]
fn one_of_two_nodes_is_killed_while_the_other_is_frozen() {
    check(2, goal(2_100, 0), |plan| {
        freeze(plan, 2_000);
        let later = plan.below(1_900);
        plan.add(later, Kill(plan.sites[1]));
    });
}

/// The node has to get the claims of the unreachable node from another one.
#[test]
fn a_node_that_was_frozen_can_not_reach_another_one() {
    check(5, goal(5_100, 2_300), |plan| {
        freeze(plan, 10_000);
        plan.add(9_000, cut_between(plan.sites[0], plan.sites[1]));
        plan.add(20_000, Heal);
    });
}

// ---- the network splits ----

#[test]
fn contract_c64_a_node_that_was_cut_off_gives_up_its_children_and_gets_its_share_again() {
    check(3, SPLIT, |plan| _ = plan.split(1));
}

#[test]
fn contract_c64_three_nodes_keep_their_children_against_two() {
    check(5, SPLIT, |plan| _ = plan.split(2));
}

#[test]
#[ignore = "takes long: many nodes"]
fn two_of_many_nodes_are_cut_off() {
    check(20, SPLIT, |plan| _ = plan.split(2));
}

/// The clocks differ, so the new copies of one node would look older without the logical clock.
#[test]
fn two_nodes_are_split() {
    check(2, SPLIT, |plan| {
        plan.slow_clock(plan.sites[1]);
        plan.split(1);
    });
}

/// Nodes that have asked the killed node for claims ask another one.
#[test]
fn a_node_is_killed_while_the_nodes_compare_their_claims_after_a_split() {
    check(5, goal(5_100, 2_300), |plan| {
        let at = plan.split(2) + plan.below(1_200);
        plan.add(at, Kill(plan.sites[4]));
    });
}

#[test]
fn a_node_can_receive_but_not_send() {
    check(5, goal(7_100, 1_200), |plan| {
        plan.add(0, plan.mute(plan.sites[0]));
        let end = 8_000 + plan.below(8_000);
        plan.add(end, Heal);
    });
}

// ---- all of it ----

#[test]
#[ignore = "takes long: many random faults"]
fn random_faults_follow_each_other() {
    let goal = slow_handover(5_500, goal(8_500, 3_000));
    check_seeds(0..4, 7, goal, Plan::chaos);
}
