//! Two of three nodes can't reach each other. Each node has a host of its own.

use std::time::Duration;

use noex_testkit::{Browser, Network, eventually_within, host_address};
use rustix::process::Signal;

use crate::nodes::plan::{Plan, THRESHOLD};
use crate::observe::dashboard::{TOKEN, get, sign_in, status};
use crate::observe::observing::Observed;

const INTERVAL: Duration = Duration::from_secs(1);
const DETECTION: Duration = INTERVAL.saturating_mul(THRESHOLD);
const TIMEOUT: Duration = Duration::from_mins(1);
const PORT: u16 = 4369;

/// The address that Docker gives to the first container on each host.
const BRIDGE_ADDRESS: &str = "172.17.0.2";

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

/// The nodes `a`, `b` and `c`. `a` is the seed, and reaches both others.
struct Site {
    nodes: Vec<Observed>,
    network: Network,
}

impl Site {
    /// Starts the nodes. `change` adjusts the plans of `b` and `c`.
    fn start(network: Network, change: impl Fn(usize, Plan) -> Plan) -> Self {
        let mut site = Self {
            nodes: Vec::new(),
            network,
        };
        site.nodes.push(Observed::start(site.plan(A)));
        for host in [B, C] {
            site.nodes
                .push(Observed::start(change(host, site.plan(host))));
        }
        site
    }

    fn plan(&self, host: usize) -> Plan {
        let plan = Plan::new(["a", "b", "c"][host])
            .prefix(self.network.host(host).prefix())
            .interval(INTERVAL)
            .port(PORT)
            .variable("NOEX_LISTEN", "0.0.0.0")
            .variable("NOEX_ADVERTISE", &host_address(host))
            .variable("NOEX_RECONNECT_MAX_DELAY", "1s");
        if host == A {
            return plan;
        }
        plan.seed(&format!("{}:{PORT}", host_address(A)))
            .variable("NOEX_JOIN_TIMEOUT", "20s")
    }

    /// Moves this thread to a host, and returns the node there.
    fn on(&self, host: usize) -> &Observed {
        self.network.host(host).enter();
        &self.nodes[host]
    }

    /// Returns what `noex status` prints for the seed.
    fn status(&self) -> String {
        status(&[&self.on(A).port.to_string()], &[]).1
    }

    /// Whether the metrics of `from` have this cause for the path to `to`.
    async fn has_cause(&self, from: usize, to: usize, cause: &str) -> bool {
        let peer = &self.nodes[to].node.id;
        let series = format!(r#"noex_peer_unreachable{{peer="{peer}",cause="{cause}"}}"#);
        self.on(from).metric(&series).await == Some(1.0)
    }

    /// Lets `b` ask the others for their reports, which can be larger than a packet, until its path
    /// to `c` has this cause.
    async fn asks_for_reports_until(&self, cause: &str) {
        eventually_within(TIMEOUT, cause, async || {
            get(self.on(B), "moment?view=events");
            self.has_cause(B, C, cause).await
        })
        .await;
    }

    /// Waits until the log, the metrics and `noex status` name the path from `from` to `to`. All
    /// nodes must still be ready.
    async fn reports(&self, from: usize, to: usize, cause: &str, remedy: &str) {
        eventually_within(TIMEOUT, cause, async || {
            self.has_cause(from, to, cause).await
        })
        .await;
        let node = format!("node={}", self.nodes[to].node.id);
        let words = ["WARN", &node, &format!("cause={cause}"), remedy];
        self.on(from)
            .reports(
                "node_unreachable",
                "node is up but can't be reached",
                &words,
            )
            .await;

        eventually_within(TIMEOUT, "`noex status` names the pair", async || {
            let text = self.status();
            let has_pair = text.contains("b can't reach c") || text.contains("c can't reach b");
            has_pair && text.contains(remedy)
        })
        .await;
        for host in [A, B, C] {
            assert_eq!(self.on(host).metric("noex_ready").await, Some(1.0));
        }
        assert_eq!(self.warnings(A), 0);
    }

    /// Waits until nothing names the path from `from` to `to`, and calls pass it.
    async fn heals(&self, from: usize, to: usize, cause: &str) {
        eventually_within(TIMEOUT, "the path heals", async || {
            !self.has_cause(from, to, cause).await && !self.status().contains("can't reach")
        })
        .await;
        let node = self.on(from);
        node.node.logged(&["node can be reached again"]).await;
        let sell = format!("/{}/sell", self.nodes[to].node.id.name());
        let answer = node.request(&sell).await;
        assert!(answer.starts_with("Ok("), "{answer}");
    }

    fn warnings(&self, host: usize) -> usize {
        let node = &self.nodes[host].node;
        node.logged_times(&["event=node_unreachable"])
    }
}

/// Returns rules that apply `action` to the packets between `b` and `c`.
fn between_b_and_c(action: &str) -> Vec<String> {
    let rule = |(from, to)| {
        let from = host_address(from);
        let to = host_address(to);
        format!("ip saddr {from} ip daddr {to} {action}")
    };
    [(B, C), (C, B)].map(rule).to_vec()
}

/// Starts the nodes, with the firewall rule `action` for all packets between `b` and `c`.
fn behind_firewalls(action: &str) -> Site {
    let network = Network::create(3);
    for host in [B, C] {
        network.set_input_rules(host, &between_b_and_c(action));
    }
    Site::start(network, |_, plan| plan)
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft, and `cargo build -p noex-cli`"]
async fn contract_c104_nodes_that_advertise_the_address_of_dockers_bridge_are_reported() {
    let network = Network::create(3);
    for host in [B, C] {
        let script = format!("ip address add {BRIDGE_ADDRESS}/32 dev lo");
        network.host(host).run(&script);
    }
    let site = Site::start(network, |_, plan| {
        plan.variable("NOEX_ADVERTISE", BRIDGE_ADDRESS)
    });
    site.reports(B, C, "other_node", "Docker's bridge").await;
    let answer = format!("the node b@{BRIDGE_ADDRESS}:{PORT} answers");
    site.nodes[B].node.logged(&[&answer]).await;
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft, and `cargo build -p noex-cli`"]
async fn contract_c104_a_port_that_is_not_forwarded_is_reported_until_it_is() {
    let site = Site::start(Network::create(3), |host, plan| {
        plan.variable("NOEX_ADVERTISE", &format!("{}:14369", host_address(host)))
    });
    site.reports(B, C, "refused", "its port is forwarded").await;

    site.network.host(C).run(&format!(
        "nft add table ip forwarding
         nft 'add chain ip forwarding ports {{ type nat hook prerouting priority -100; }}'
         nft add rule ip forwarding ports tcp dport 14369 dnat to {}:{PORT}",
        host_address(C)
    ));
    site.heals(B, C, "refused").await;
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft, and `cargo build -p noex-cli`"]
async fn contract_c104_firewalls_that_reset_connections_are_reported() {
    let site = behind_firewalls("tcp flags & psh == psh reject with tcp reset");
    site.reports(B, C, "reset", "proxies and firewalls").await;
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft"]
async fn firewalls_that_reset_open_sessions_are_reported() {
    let site = behind_firewalls("tcp flags & rst == 0 ct packets > 40 reject with tcp reset");
    site.asks_for_reports_until("reset").await;
    site.nodes[B].node.logged(&["node reconnected"]).await;
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft, and `cargo build -p noex-cli`"]
async fn a_host_name_that_does_not_resolve_is_reported() {
    let site = Site::start(Network::create(3), |host, plan| {
        plan.variable("NOEX_ADVERTISE", &format!("host{host}.invalid"))
    });
    site.reports(B, C, "unresolved", "DNS records").await;
}

#[tokio::test]
#[ignore = "needs root, network namespaces, nft and Chromium, and `cargo build -p noex-cli`"]
async fn contract_c104_firewalls_that_reject_connections_are_in_the_picture_of_the_cluster() {
    let site = behind_firewalls(&format!("tcp dport {PORT} reject"));
    site.reports(B, C, "refused", "no firewall rejects").await;

    let port = site.on(A).port;
    let browser = Browser::start();
    browser.open(&format!("http://localhost:{port}"));
    sign_in(&browser, TOKEN);
    browser.sees(".wire.warning", "broken: refused");
    browser.sees(".node.warning", "Can't reach c");
    browser.sees(".node.warning", "Can't reach b");
    browser.sees(".problem", "Also broken");

    for host in [B, C] {
        site.network.set_input_rules(host, &[]);
    }
    site.heals(B, C, "refused").await;
    browser.until("!pick('.wire', 'broken') && !pick('.node', 'reach')");
    assert_eq!(browser.console.take(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft, and `cargo build -p noex-cli`"]
async fn contract_c104_dropped_packets_are_reported_by_both_nodes_until_the_path_heals() {
    let site = Site::start(Network::create(3), |_, plan| plan);
    site.network.set_bridge_rules(&between_b_and_c("drop"));
    site.reports(B, C, "dropped", "firewalls and routes").await;
    site.reports(C, B, "dropped", "firewalls and routes").await;

    site.network.set_bridge_rules(&[]);
    site.heals(B, C, "dropped").await;
}

#[tokio::test]
#[ignore = "takes long: sessions must stall twice; needs root, namespaces, nft and `noex-cli`"]
async fn contract_c104_a_path_that_drops_full_sized_packets_is_reported_with_the_mtu() {
    let network = Network::create(3);
    network.set_bridge_rules(&between_b_and_c("meta length > 1400 drop"));
    let site = Site::start(network, |_, plan| plan);
    site.asks_for_reports_until("stalled").await;
    site.reports(B, C, "stalled", "MTU").await;

    site.network.set_bridge_rules(&[]);
    site.heals(B, C, "stalled").await;
}

#[tokio::test]
#[ignore = "needs root, network namespaces and nft"]
async fn contract_c104_a_deployment_a_crash_and_a_frozen_node_break_no_path() {
    // Behind a proxy, a closed port is no evidence, so dials fail until the heartbeats time out.
    let mut site = Site::start(Network::create(3), |_, plan| {
        plan.variable("NOEX_BEHIND_PROXY", "true")
    });
    let c = site.nodes[C].node.id.clone();
    assert!(site.nodes[C].node.leave());
    site.nodes[C] = Observed::start(site.plan(C));
    site.nodes[C].node.kill();
    site.nodes[C] = Observed::start(site.plan(C));
    site.nodes[C].node.signal(Signal::STOP);
    let down = ["node down", &format!("node={c}"), "event=node_timed_out"];
    site.nodes[B].node.logged(&down).await;

    site.nodes[A].node.kill();
    let b = &site.nodes[B].node;
    b.logged(&["node down", "node=a@"]).await;
    // Nothing must happen in this time.
    tokio::time::sleep(DETECTION + INTERVAL).await;
    assert_eq!([A, B].map(|host| site.warnings(host)), [0, 0]);
}
