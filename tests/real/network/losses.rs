//! A network that loses one packet in twenty.

use std::time::Duration;

use crate::network::hosts::{HOSTS, Hosts};

/// How long the packet loss lasts if there is no outage.
const TIME: Duration = Duration::from_secs(8);

/// The length of a complete outage. It is longer than the detection time of the presets `lan` and
/// `kubernetes`.
const OUTAGE: Duration = Duration::from_secs(20);

/// How long the test runs after the outage. TCP doubles the delay between retransmissions, so after
/// a long outage it takes a while until lost data is sent again.
const AFTER: Duration = Duration::from_secs(15);

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c23_with_the_unreliable_preset_no_node_is_down_at_5_percent_packet_loss() {
    let hosts = start_with_loss(vec![
        ("NOEX_PRESET", "unreliable".to_owned()),
        // Otherwise the settings of the tests would override the preset.
        ("NOEX_HEARTBEAT_INTERVAL", String::new()),
        ("NOEX_MISS_THRESHOLD", String::new()),
    ]);
    hosts.network.set_bridge_rules(&["drop".to_owned()]);
    hosts.events.expect_none_for(OUTAGE);
    hosts.network.set_bridge_rules(&[loss()]);
    hosts.events.expect_none_for(AFTER);
}

/// With a miss threshold of 5 and a short heartbeat interval, there is little time to retransmit
/// lost packets.
#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c23_with_a_tolerant_threshold_no_node_is_down_at_5_percent_packet_loss() {
    let hosts = start_with_loss(vec![
        ("NOEX_HEARTBEAT_INTERVAL", "1s".to_owned()),
        ("NOEX_MISS_THRESHOLD", "5".to_owned()),
    ]);
    hosts.events.expect_none_for(TIME);
}

/// A rule that drops one packet in twenty.
fn loss() -> String {
    "ether type ip numgen random mod 100 < 5 drop".to_owned()
}

/// Starts all nodes while packets are lost, and waits until they have found each other.
fn start_with_loss(settings: Vec<(&'static str, String)>) -> Hosts {
    let mut hosts = Hosts::without_nodes(settings);
    hosts.network.set_bridge_rules(&[loss()]);
    hosts.start_nodes(0..HOSTS);
    hosts.wait_all_connected();
    hosts
}
