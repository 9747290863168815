//! Hosts that can't be heard, or can't hear the others.

use noex_testkit::{Change, host_address};

use crate::network::hosts::{DETECTION, Hosts, INTERVAL, SPLIT_BOUND, THRESHOLD, undisturbed};

const OTHERS: [usize; 4] = [0, 1, 2, 3];
const LOST: usize = 4;

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_a_host_that_falls_silent_is_down_in_time_on_all_others() {
    let hosts = Hosts::start();
    let cut = falls_silent(&hosts);
    hosts.heal();
    for other in OTHERS {
        let story = ["heartbeat_timeout", "up"];
        assert_eq!(hosts.reported(other, LOST, cut.began), story);
        assert_eq!(hosts.reported(LOST, other, cut.began), story);
    }
}

/// Cuts one host off. It and the others must report each other down in time. Returns when it was
/// cut off.
pub(crate) fn falls_silent(hosts: &Hosts) -> Change {
    let lost = host_address(LOST);
    let rules = ["saddr", "daddr"].map(|end| format!("ip {end} {lost} drop"));
    let cut = hosts.separate(&rules, &[OTHERS.to_vec(), vec![LOST]]);
    let window = INTERVAL * (THRESHOLD - 1)..=DETECTION + DETECTION / 10;
    hosts.assert_reported_down(&OTHERS, &[LOST], (cut, window), "heartbeat_timeout");
    // For the isolated host this is a split: all the others disappear at once.
    let window = INTERVAL * (THRESHOLD - 1)..=SPLIT_BOUND;
    hosts.assert_reported_down(&[LOST], &OTHERS, (cut, window), "heartbeat_timeout");
    cut
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_a_host_that_is_not_heard_but_hears_is_down_in_time_on_all_others() {
    one_way("saddr");
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_a_host_that_hears_nothing_but_is_heard_is_down_in_time_on_all_others() {
    one_way("daddr");
}

/// Drops the packets to the host (`daddr`) or from it (`saddr`).
fn one_way(end: &str) {
    let hosts = Hosts::start();
    let rule = format!("ip {end} {} drop", host_address(LOST));
    let cut = hosts.separate(&[rule], &[OTHERS.to_vec(), vec![LOST]]);
    let window = INTERVAL * (THRESHOLD - 1)..=SPLIT_BOUND;
    hosts.assert_reported_down(&OTHERS, &[LOST], (cut, window), "heartbeat_timeout");
    // The nodes do not change their view while the fault lasts.
    hosts.events.expect_none_for(DETECTION);
    hosts.heal();
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c31_a_node_that_restarts_while_it_is_cut_off_rejoins_when_the_network_is_back() {
    let mut hosts = Hosts::start();
    let lost = host_address(LOST);
    let rules = ["saddr", "daddr"].map(|end| format!("ip {end} {lost} drop"));
    let undisturbed = undisturbed();
    let cut = hosts.network.set_bridge_rules(&rules);
    // The others can't notice the kill, because the host is already cut off.
    // Dropping the process kills it with SIGKILL.
    hosts.nodes[LOST] = None;
    hosts.wait_down_on(&OTHERS, LOST);
    drop(undisturbed);
    let window = INTERVAL * (THRESHOLD - 1)..=DETECTION + DETECTION / 10;
    hosts.assert_reported_down(&OTHERS, &[LOST], (cut, window), "heartbeat_timeout");
    hosts.start_node(LOST);
    hosts.heal();
}
