//! Networks that split in two, once or repeatedly.

use std::time::{Duration, Instant};

use noex_testkit::host_address;

use crate::network::hosts::{DETECTION, Hosts, INTERVAL, SPLIT_BOUND, THRESHOLD, undisturbed};

pub(crate) const MINORITY: [usize; 2] = [0, 1];
const MAJORITY: [usize; 3] = [2, 3, 4];

/// Rules for the bridge that separate the two sides.
pub(crate) fn apart() -> Vec<String> {
    let list = |side: &[usize]| {
        let addresses: Vec<String> = side.iter().map(|host| host_address(*host)).collect();
        format!("{{ {} }}", addresses.join(", "))
    };
    let minority = list(&MINORITY);
    let majority = list(&MAJORITY);
    vec![
        format!("ip saddr {minority} ip daddr {majority} drop"),
        format!("ip saddr {majority} ip daddr {minority} drop"),
    ]
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c21_a_split_leaves_two_clusters_in_time_which_merge_when_it_is_healed() {
    let hosts = Hosts::start();
    let cut = hosts.separate(&apart(), &[MINORITY.to_vec(), MAJORITY.to_vec()]);
    let window = INTERVAL * (THRESHOLD - 1)..=SPLIT_BOUND;
    for (here, there) in [(&MINORITY[..], &MAJORITY[..]), (&MAJORITY, &MINORITY)] {
        hosts.assert_reported_down(here, there, (cut, window.clone()), "heartbeat_timeout");
    }
    // Neither side reports anything else while the split lasts.
    hosts.events.expect_none_for(DETECTION);
    hosts.heal();
    for (here, there) in MINORITY.iter().zip(MAJORITY) {
        let story = ["heartbeat_timeout", "up"];
        assert_eq!(hosts.reported(*here, there, cut.began), story);
        assert_eq!(hosts.reported(there, *here, cut.began), story);
    }
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c41_each_outage_of_a_slowly_flapping_network_is_reported_once() {
    let hosts = Hosts::start();
    let began = Instant::now();
    for _ in 0..3 {
        hosts.separate(&apart(), &[MINORITY.to_vec(), MAJORITY.to_vec()]);
        hosts.heal();
    }
    let story = ["heartbeat_timeout", "up"].repeat(3);
    for here in MINORITY {
        for there in MAJORITY {
            assert_eq!(hosts.reported(here, there, began), story);
            assert_eq!(hosts.reported(there, here, began), story);
        }
    }
    for side in [&MINORITY[..], &MAJORITY] {
        for (here, there) in side.iter().zip(&side[1..]) {
            assert_eq!(hosts.reported(*here, *there, began), [""; 0]);
        }
    }
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c23_outages_that_are_shorter_than_the_detection_time_change_nothing() {
    let hosts = Hosts::start();
    // TCP sends lost data again after 200 ms, and once more after another 400 ms.
    let gap = Duration::from_millis(150);
    let between = Duration::from_millis(600);
    for _ in 0..6 {
        let _undisturbed = undisturbed();
        hosts.network.set_bridge_rules(&apart());
        hosts.events.expect_none_for(gap);
        hosts.network.set_bridge_rules(&[]);
        hosts.events.expect_none_for(between);
    }
    hosts.events.expect_none_for(DETECTION);
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c41_after_outages_of_about_the_detection_time_all_nodes_agree_again() {
    let hosts = Hosts::start();
    // What the nodes report depends on the timing, but up and down events must alternate.
    for gap in [1_100, 1_300, 900, 1_500, 1_250] {
        hosts.network.set_bridge_rules(&apart());
        std::thread::sleep(Duration::from_millis(gap));
        hosts.network.set_bridge_rules(&[]);
        std::thread::sleep(Duration::from_millis(400));
    }
    hosts.heal_and_settle();
}
