//! Connections that are reset, and connections that can't be opened.

use std::time::{Duration, Instant};

use noex_testkit::{Change, TIMEOUT, block_until, host_address};

use crate::network::hosts::{DETECTION, Hosts, undisturbed};

const OTHERS: [usize; 4] = [0, 1, 2, 3];
const LOST: usize = 4;

/// Rules that answer packets from these hosts with a reset, unless the packet is a reset itself.
fn resets(from: &[usize]) -> Vec<String> {
    let rule = |host: &usize| {
        format!(
            "ip saddr {} tcp flags & rst == 0 reject with tcp reset",
            host_address(*host)
        )
    };
    from.iter().map(rule).collect()
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c41_a_host_whose_connections_are_reset_is_down_with_connection_closed() {
    let hosts = Hosts::start();
    let undisturbed = undisturbed();
    let began = Instant::now();
    for other in OTHERS {
        hosts.network.set_input_rules(other, &resets(&[LOST]));
    }
    hosts.network.set_input_rules(LOST, &resets(&OTHERS));
    hosts.wait_connected(&[OTHERS.to_vec(), vec![LOST]]);
    drop(undisturbed);
    let cut = Change {
        began,
        complete: began,
    };
    let window = Duration::ZERO..=DETECTION;
    hosts.assert_reported_down(&OTHERS, &[LOST], (cut, window), "connection_closed");
    hosts.heal();
    for other in OTHERS {
        assert_eq!(
            hosts.reported(other, LOST, began),
            ["connection_closed", "up"]
        );
    }
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c41_two_hosts_that_reset_each_other_s_connections_stay_up() {
    let hosts = Hosts::start();
    hosts.network.set_input_rules(0, &resets(&[1]));
    hosts.network.set_input_rules(1, &resets(&[0]));
    hosts.events.expect_none_for(DETECTION * 3);
    for host in [0, 1] {
        hosts.network.set_input_rules(host, &[]);
    }
    hosts.events.expect_none_for(DETECTION);
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c31_connections_that_are_reset_once_are_opened_again_and_no_node_is_down() {
    let hosts = Hosts::start();
    // Each session has two connections. If both nodes dialled, there are more for a moment.
    let count = 2 * OTHERS.len();
    block_until(
        TIMEOUT,
        "there is one session with each of the others",
        || hosts.network.connections(LOST).len() == count,
    );
    // New connections use other ports, so these rules do not match them.
    let connections = hosts.network.connections(LOST);
    let rules: Vec<String> = connections
        .iter()
        .map(|connection| format!("{connection} reject with tcp reset"))
        .collect();
    hosts.network.set_input_rules(LOST, &rules);
    block_until(
        TIMEOUT,
        "new connections have replaced the old ones",
        || {
            let left = hosts.network.connections(LOST);
            left.len() == count && !left.iter().any(|left| connections.contains(left))
        },
    );
    hosts.events.expect_none_for(DETECTION);
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c04_a_host_whose_connections_can_not_be_opened_runs_alone_and_joins_when_they_can() {
    let mut hosts = Hosts::without_nodes(Vec::new());
    hosts.start_nodes(0..LOST);
    hosts.wait_connected(&[OTHERS.to_vec()]);
    // Open connections stay open, but no new ones can be opened.
    let rule = "ip protocol tcp tcp flags & (syn | ack) == syn drop".to_owned();
    hosts.network.set_bridge_rules(&[rule]);
    let began = Instant::now();
    hosts.start_node(LOST);
    hosts.wait_ready(LOST);
    hosts.events.expect_none_for(DETECTION * 2);
    let reported = hosts.events.since(began);
    assert!(reported.is_empty(), "it runs alone: {reported:?}");
    hosts.heal();
}
