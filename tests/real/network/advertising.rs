//! The address that a node advertises on a host that is in several networks.

use std::process::Command;
use std::time::{Duration, Instant};

use noex_testkit::{Network, host_address, run};
use tempfile::TempDir;

use crate::network::hosts::HOSTS;
use crate::nodes::plan::{NodeProcess, Plan};

/// Mounts the hosts file `$0`, turns off DNS, and runs the program.
const WITH_HOSTS_FILE: &str = r#"
    mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf &&
    exec "$@"
"#;

/// Three hosts that share IPv4 and IPv6 networks on the bridge. The default route of each leads to
/// a private IPv4 network, which the others can't reach.
struct Site {
    network: Network,
    files: TempDir,
}

fn private(host: usize) -> String {
    format!("172.19.{host}.2")
}

fn six(host: usize) -> String {
    format!("fdaa::{}", host + 1)
}

impl Site {
    fn new() -> Self {
        let network = Network::create(HOSTS);
        for host in 0..3 {
            let private = private(host);
            let six = six(host);
            let script = format!(
                "ip link add own type veth peer name unused
                 ip link set own up; ip link set unused up
                 ip address add {private}/29 dev own
                 ip route add default via 172.19.{host}.1
                 ip -6 address add {six}/64 dev eth0 nodad"
            );
            network.host(host).run(&script);
        }
        let files = TempDir::new().unwrap();
        std::fs::write(files.path().join("nsswitch.conf"), "hosts: files\n").unwrap();
        let site = Self { network, files };
        site.resolve_to(&[]);
        site
    }

    /// Sets the addresses of the name `shop.internal`.
    fn resolve_to(&self, addresses: &[String]) {
        let lines = addresses.iter().map(|ip| format!("{ip} shop.internal\n"));
        std::fs::write(self.files.path().join("hosts"), lines.collect::<String>()).unwrap();
    }

    fn plan(&self, host: usize, listen: &str, seeds: &str) -> Plan {
        let files = self.files.path().to_str().unwrap();
        let mut prefix = self.network.host(host).prefix();
        prefix
            .extend(["unshare", "--mount", "sh", "-c", WITH_HOSTS_FILE, files].map(str::to_owned));
        Plan::new(&format!("node{host}"))
            .prefix(prefix)
            .port(4369)
            .seed(seeds)
            .variable("NOEX_LISTEN", listen)
            .variable("NOEX_DISCOVERY_INTERVAL", "200ms")
            .variable("RESOLV_MULTI", "on")
    }
}

/// Checks the advertised hosts, and that a node can dial the others there: when the seed is killed,
/// only a refused dial to its advertised address shows that it has crashed.
fn assert_reachable(mut nodes: [NodeProcess; 3], expected: fn(usize) -> String) {
    for (host, node) in nodes.iter().enumerate() {
        assert_eq!(node.id.host(), expected(host));
    }
    for node in &nodes[1..] {
        node.wait_up(&nodes[0].id);
    }
    nodes[0].kill();
    for node in &nodes[1..] {
        assert_eq!(node.wait_down(&nodes[0].id), "connection_closed");
    }
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c73_nodes_advertise_the_address_from_which_they_reach_their_seeds() {
    let site = Site::new();
    // The only seed of the first node is the node itself.
    let start = |listen, seed: String| [0, 1, 2].map(|it| site.plan(it, listen, &seed).start());
    assert_reachable(start("::", format!("[{}]:4369", six(0))), six);
    assert_reachable(
        start("0.0.0.0", format!("{}:4369", host_address(0))),
        host_address,
    );
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c104_one_manifest_advertises_the_address_of_a_pod_of_either_family() {
    let site = Site::new();
    let start = |advertise: &str, address: fn(usize) -> String| {
        [0, 1, 2].map(|host| {
            Plan::new(&format!("node{host}"))
                .prefix(site.network.host(host).prefix())
                .port(4369)
                .seed(&format!("[{}]:4369", address(0)))
                // An empty variable counts as unset, so the node listens on its default address.
                .variable("NOEX_LISTEN", "")
                .variable(
                    "NOEX_ADVERTISE",
                    &advertise.replace("$(POD_IP)", &address(host)),
                )
                .start()
        })
    };
    for advertise in ["$(POD_IP):4369", "[$(POD_IP)]:4369"] {
        for address in [six, host_address] {
            assert_reachable(start(advertise, address), address);
        }
    }
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn a_node_waits_for_the_addresses_of_a_seed_that_does_not_resolve_yet() {
    let site = Site::new();
    let plan = |host| site.plan(host, "::", "shop.internal:4369");
    let first = plan(0).variable("NOEX_JOIN_TIMEOUT", "30s");
    let first = std::thread::spawn(|| first.start());
    // The name gets its addresses this much later.
    std::thread::sleep(Duration::from_secs(1));
    site.resolve_to(&[six(0), six(1), six(2)]);
    let second = plan(1).start();
    let third = plan(2).start();
    assert_reachable([first.join().unwrap(), second, third], six);
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft"]
async fn a_node_keeps_the_address_of_its_default_route_unless_the_seeds_show_another() {
    let site = Site::new();
    let host_of = |plan: Plan| {
        plan.variable("NOEX_JOIN_TIMEOUT", "0s")
            .start()
            .id
            .host()
            .to_owned()
    };
    let both = format!("[{}]:4369,172.19.0.3:4369", six(1));
    for seeds in ["", "127.0.0.1:4370,[::1]:4370", "[fdbb::1]:4369", &both] {
        assert_eq!(host_of(site.plan(0, "::", seeds)), private(0), "{seeds}");
    }
    let seed = format!("[{}]:4369", six(1));
    assert_eq!(host_of(site.plan(0, "0.0.0.0", &seed)), private(0));
    let given = site
        .plan(0, "::", &seed)
        .variable("NOEX_ADVERTISE", "shop.example");
    assert_eq!(host_of(given), "shop.example");
    // The host's own addresses tell less than those of other hosts.
    site.resolve_to(&[private(0), six(0), six(1)]);
    assert_eq!(host_of(site.plan(0, "::", "shop.internal:4369")), six(0));

    let guessing = site.plan(0, "::", "other.internal:4369").start();
    assert_eq!(guessing.id.host(), private(0));
    guessing
        .logged(&["WARN", "several networks", "`advertise`"])
        .await;
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn a_node_does_not_advertise_a_virtual_ip_that_is_its_seed() {
    let site = Site::new();
    let script = "ip address add 10.96.0.10/32 dev lo; ip address add 10.96.0.11/32 dev lo
                  ip address add 10.77.0.100/32 dev eth0
                  ip -6 address add fdcc::10/128 dev lo nodad";
    site.network.host(0).run(script);
    for seed in ["10.96.0.10:4369", "10.77.0.100:4369", "[fdcc::10]:4369"] {
        let plan = site.plan(0, "::", seed).variable("NOEX_JOIN_TIMEOUT", "0s");
        assert_eq!(plan.start().id.host(), private(0), "{seed}");
    }
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn a_node_in_one_network_without_a_default_route_finds_its_address_by_the_name_of_a_seed() {
    let site = Site::new();
    site.resolve_to(&[host_address(4)]);
    let plan = site.plan(3, "0.0.0.0", "shop.internal:4369");
    let node = plan.variable("NOEX_JOIN_TIMEOUT", "0s").start();
    assert_eq!(node.id.host(), host_address(3));
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn a_lookup_that_hangs_delays_a_node_only_if_it_has_a_choice_and_may_wait() {
    let site = Site::new();
    // The resolver waits forever for a writer of this pipe.
    let hosts = site.files.path().join("hosts");
    std::fs::remove_file(&hosts).unwrap();
    run(Command::new("mkfifo").arg(hosts));
    let start = |host, seeds: &str, join_timeout: &str| {
        let plan = site.plan(host, "0.0.0.0", seeds);
        let began = Instant::now();
        let node = plan.variable("NOEX_JOIN_TIMEOUT", join_timeout).start();
        // This is the time-out of one lookup.
        assert!(began.elapsed() < Duration::from_secs(5), "host {host}");
        node
    };
    assert_eq!(start(0, "shop.internal:4369", "0s").id.host(), private(0));

    let seed = site.plan(4, &host_address(4), "").start();
    site.network
        .host(3)
        .run("ip route add default via 10.77.0.254");
    let seeds = format!("shop.internal:4369,{}", seed.address());
    assert_eq!(start(3, &seeds, "60s").id.host(), host_address(3));
}
