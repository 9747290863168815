//! Addresses that lead to several nodes, or that pass to a node of another installation.

use std::collections::BTreeSet;
use std::time::Duration;

use noex_testkit::{Network, TIMEOUT, block_until, host_address};

use crate::nodes::plan::{NodeProcess, Plan};

/// The address of the load balancer, which is on the host after those of the nodes.
const BALANCER: &str = "10.77.0.100";

/// The time between two redials of a seed, instead of 30 s.
const REDIAL: &str = "500ms";

/// Hosts for nodes, and one more host with a load balancer in front of them.
struct Site {
    network: Network,
    size: usize,
}

impl Site {
    fn new(size: usize) -> Self {
        let network = Network::create(size + 1);
        network.host(size).run(&format!(
            "ip address add {BALANCER}/24 dev eth0; echo 1 > /proc/sys/net/ipv4/ip_forward"
        ));
        Self { network, size }
    }

    /// Lets the balancer choose the host of each new connection by this expression of nftables.
    fn balance(&self, choice: &str) {
        self.network.host(self.size).run(&format!(
            "nft -f - <<END
             table ip balancer
             delete table ip balancer
             table ip balancer {{
                 chain choose {{
                     type nat hook prerouting priority -100
                     ip daddr {BALANCER} dnat to {choice}
                 }}
                 chain reply {{
                     type nat hook postrouting priority 100
                     masquerade
                 }}
             }}\nEND"
        ));
    }

    /// Lets the balancer choose among all hosts: `inc` takes them in turn, `random` at random.
    fn balance_all(&self, order: &str) {
        let size = self.size;
        let hosts: Vec<String> = (0..size)
            .map(|host| format!("{host} : {}", host_address(host)))
            .collect();
        let hosts = hosts.join(", ");
        self.balance(&format!("numgen {order} mod {size} map {{ {hosts} }}"));
    }

    /// Lets the balancer send the connections of each host to the host that `target` returns.
    fn balance_by_source(&self, target: fn(usize) -> usize) {
        let hosts: Vec<String> = (0..self.size)
            .map(|host| format!("{} : {}", host_address(host), host_address(target(host))))
            .collect();
        self.balance(&format!("ip saddr map {{ {} }}", hosts.join(", ")));
    }

    /// A node without seeds, which a busy machine doesn't take down.
    fn plan(&self, host: usize, name: &str) -> Plan {
        Plan::new(name)
            .prefix(self.network.host(host).prefix())
            .port(4369)
            .variable("NOEX_LISTEN", &host_address(host))
            .variable("NOEX_MISS_THRESHOLD", "60")
    }

    /// Starts a node on each host at once, with the balancer as its seed.
    fn start(&self, change: impl Fn(Plan) -> Plan) -> Vec<NodeProcess> {
        let starting: Vec<_> = (0..self.size)
            .map(|host| {
                let plan = self.plan(host, &format!("node{host}"));
                let plan = change(plan.seed(&format!("{BALANCER}:4369")));
                std::thread::spawn(|| plan.start())
            })
            .collect();
        let started = starting.into_iter().map(|thread| thread.join().unwrap());
        started.collect()
    }
}

fn eager(plan: Plan) -> Plan {
    plan.variable("NOEX_RECONNECT_BASE_DELAY", "100ms")
        .variable("NOEX_RECONNECT_MAX_DELAY", REDIAL)
}

/// Waits until each of the nodes has reported the others up, and checks that it has reported
/// nothing else.
fn wait_cluster(nodes: &[NodeProcess]) {
    for node in nodes {
        let others = nodes.iter().filter(|other| other.id != node.id);
        let expected: BTreeSet<String> = others.map(|other| format!("up {}", other.id)).collect();
        let what = format!("{} reports {expected:?}", node.id);
        block_until(TIMEOUT, &what, || {
            node.lines_so_far().len() >= expected.len()
        });
        assert_eq!(BTreeSet::from_iter(node.lines_so_far()), expected);
    }
}

/// Waits until the node, which logs at the level `debug`, has seen this many more dials that ended
/// in the middle of the handshake.
fn wait_hang_ups(node: &NodeProcess, count: usize) {
    let words = ["handshake failed", "closed the connection"];
    let expected = node.logged_times(&words) + count;
    block_until(TIMEOUT, "dials hang up", || {
        node.logged_times(&words) >= expected
    });
}

fn warnings(node: &NodeProcess) -> Vec<String> {
    let mut log = node.unexpected_log();
    log.retain(|line| line.contains("WARN") || line.contains("ERROR"));
    log
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c104_nodes_join_through_a_round_robin_balancer_within_the_join_timeout() {
    let site = Site::new(3);
    site.balance_all("inc");
    let nodes = site.start(|plan| plan.variable("NOEX_JOIN_TIMEOUT", "20s"));
    wait_cluster(&nodes);
    for node in &nodes {
        assert_eq!(node.logged_times(&["running alone"]), 0);
        assert_eq!(warnings(node), [""; 0]);
    }
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c104_pairs_behind_a_random_balancer_merge_and_then_redial_without_a_trace() {
    let site = Site::new(4);
    site.balance_by_source(|host| host ^ 1);
    let nodes = site.start(|plan| eager(plan).log("debug"));
    nodes.chunks(2).for_each(wait_cluster);

    site.balance_all("random");
    wait_cluster(&nodes);

    // All redials reach one node, from the one address of the balancer.
    site.balance_by_source(|_| 0);
    wait_hang_ups(&nodes[0], 8);
    let logged = |node: &NodeProcess| {
        ["INFO", "WARN", "handshake done"].map(|word| node.logged_times(&[word]))
    };
    let before: Vec<_> = nodes.iter().map(logged).collect();
    wait_hang_ups(&nodes[0], 16);
    assert_eq!(nodes.iter().map(logged).collect::<Vec<_>>(), before);
    wait_cluster(&nodes);
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn a_redial_with_a_new_secret_causes_no_warning_on_a_member_that_only_has_the_old_one() {
    const OLD: &str = "the secret that everybody has at first";
    const NEW: &str = "the secret that everybody has at last";
    let site = Site::new(2);
    site.balance_by_source(|_| 0);
    let files = tempfile::tempdir().unwrap();
    let [file, draft] = ["secrets", "draft"].map(|name| files.path().join(name));
    std::fs::write(&file, OLD).unwrap();
    let member = site.plan(0, "a").secret(Some(OLD)).log("debug").start();
    let dialler = eager(site.plan(1, "b")).seed(&format!("{BALANCER}:4369"));
    let dialler = dialler.secret_file(&file).log("info").start();
    member.wait_up(&dialler.id);

    std::fs::write(&draft, format!("{NEW}\n{OLD}")).unwrap();
    std::fs::rename(&draft, &file).unwrap();
    let outcomes = ["succeeded after a retry", "another secret"];
    block_until(TIMEOUT, "the member sees the new secret", || {
        outcomes.iter().any(|line| member.logged_times(&[line]) > 0)
    });
    assert_eq!(warnings(&member), [""; 0]);
}

#[test]
#[ignore = "needs root, network namespaces and nft"]
fn contract_c104_another_installation_at_the_address_of_a_dead_member_is_not_joined() {
    let site = Site::new(3);
    let a = eager(site.plan(0, "a")).start();
    let mut b = site.plan(1, "b").seed(&a.id).start();
    let other = site.plan(2, "other").start();
    a.wait_up(&b.id);

    b.kill();
    a.wait_down(&b.id);
    let mut stranger = site
        .plan(1, "stranger")
        .seed(&other.id)
        .log("debug")
        .start();
    other.wait_up(&stranger.id);
    wait_hang_ups(&stranger, 3);
    assert_eq!(stranger.lines_so_far(), [format!("up {}", other.id)]);
    assert_eq!(warnings(&stranger), [""; 0]);

    // The member itself is found again, although it has no seeds.
    assert!(stranger.leave());
    let b = site.plan(1, "b").start();
    a.wait_up(&b.id);
    for node in [&other, &stranger] {
        assert_eq!(a.events_so_far(&node.id), [""; 0]);
    }
    assert!(b.prints_no_line(Duration::ZERO, |line| line.contains("other")));
}
