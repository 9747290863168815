//! Two hosts that can't reach each other, while all the others can reach both.

use std::time::Instant;

use noex_testkit::host_address;

use crate::network::hosts::{DETECTION, Hosts};

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_two_hosts_that_can_not_reach_each_other_stay_up() {
    assert_stay_up_without(&[(0, 1), (1, 0)]);
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_two_hosts_that_are_connected_in_one_direction_only_stay_up() {
    assert_stay_up_without(&[(2, 4)]);
}

/// Blocks the packets from the first to the second host of each pair in `ways`. Checks that no node
/// is reported down.
fn assert_stay_up_without(ways: &[(usize, usize)]) {
    let hosts = Hosts::start();
    let began = Instant::now();
    let rule = |(from, to): &(usize, usize)| {
        format!(
            "ip saddr {} ip daddr {} drop",
            host_address(*from),
            host_address(*to)
        )
    };
    hosts
        .network
        .set_bridge_rules(&ways.iter().map(rule).collect::<Vec<_>>());
    hosts.events.expect_none_for(DETECTION * 3);
    hosts.network.set_bridge_rules(&[]);
    hosts.events.expect_none_for(DETECTION);
    hosts.wait_all_connected();
    assert!(hosts.events.since(began).is_empty());
}
