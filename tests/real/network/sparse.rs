//! Clusters in which only two nodes watch each node, so that not every pair has a session.

use noex_testkit::host_address;

use crate::network::hosts::{DETECTION, HOSTS, Hosts};
use crate::network::silence::falls_silent;

/// Starts all hosts, with two observers for each node.
fn sparse() -> Hosts {
    Hosts::start_with(vec![("NOEX_OBSERVERS", "2".to_owned())])
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_with_two_observers_a_silent_host_is_down_in_time_on_all_others() {
    let hosts = sparse();
    falls_silent(&hosts);
    hosts.heal_and_settle();
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_with_two_observers_hosts_that_can_not_reach_each_other_stay_up() {
    let hosts = sparse();
    for other in 1..HOSTS {
        let from = host_address(0);
        let to = host_address(other);
        let rules = [(&from, &to), (&to, &from)]
            .map(|(from, to)| format!("ip saddr {from} ip daddr {to} drop"));
        hosts.network.set_bridge_rules(&rules);
        hosts.events.expect_none_for(DETECTION.mul_f64(1.5));
    }
}
