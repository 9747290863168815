//! Nodes find each other through a host name. They use the system's resolver, and a name server
//! with answers that change.

use std::sync::Arc;

use noex_testkit::{Namespace, eventually};

use crate::nodes::name_server::NameServer;
use crate::nodes::namespace::{self, OWN_ADDRESS, POD_NAME};
use crate::nodes::plan::{NodeProcess, Plan};

const PORT: u16 = 4369;

/// How often the nodes resolve the name.
const INTERVAL: &str = "200ms";

/// A plan for a node in the namespace, which listens only at this address.
fn plan(namespace: &Namespace, name: &str, host: &str) -> Plan {
    let plan = Plan::new(name).prefix(namespace.prefix()).port(PORT);
    plan.variable("NOEX_LISTEN", host)
        .variable("NOEX_DISCOVERY_INTERVAL", INTERVAL)
        .variable("NOEX_RECONNECT_MAX_DELAY", "1s")
}

fn seed() -> String {
    format!("{}:{PORT}", NameServer::NAME)
}

/// Waits until each node has reported all the others up.
async fn met(nodes: &[&NodeProcess]) {
    for node in nodes {
        for other in nodes.iter().filter(|other| other.id != node.id) {
            node.wait_events_of(&other.id, &["up"]).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and network namespaces"]
async fn contract_c03_nodes_that_are_added_to_a_host_name_are_found_as_long_as_a_node_runs() {
    let namespace = Arc::new(namespace::with_resolver());
    let names = NameServer::start(&namespace);
    // The name has no addresses yet. The other nodes have no seed, so only this one can find them.
    let finder = plan(&namespace, "finder", "127.0.0.2")
        .seed(&seed())
        .start();
    finder
        .logged(&["WARN", "seed nodes.test:4369", "discovery failed"])
        .await;
    let one = plan(&namespace, "one", "127.0.0.3").start();
    let two = plan(&namespace, "two", "127.0.0.4").start();
    let six = plan(&namespace, "six", "::1").start();
    // The answer contains all the other nodes at once, and the node itself.
    names.set(&["127.0.0.2", "127.0.0.3", "127.0.0.4"]);
    met(&[&finder, &one, &two]).await;
    // The name is still resolved long after the node has joined.
    names.set(&["127.0.0.2", "127.0.0.3", "127.0.0.4", "::1"]);
    met(&[&finder, &one, &two, &six]).await;
    // When the addresses disappear, the nodes stay up, and the name is still resolved.
    names.set(&[]);
    let asked = names.asked();
    eventually("both address types are requested again", async || {
        let now = names.asked();
        now[0] > asked[0] + 1 && now[1] > asked[1] + 1
    })
    .await;
    let late = plan(&namespace, "late", "127.0.0.5").start();
    names.set(&["127.0.0.5"]);
    met(&[&finder, &one, &two, &six, &late]).await;
    let log = finder.log();
    let about_itself = log
        .iter()
        .filter(|line| line.contains("address=127.0.0.2:4369"));
    assert_eq!(about_itself.count(), 0, "{log:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and network namespaces"]
async fn contract_c03_nodes_that_share_a_name_find_each_other_and_skip_themselves() {
    let namespace = Arc::new(namespace::with_resolver());
    let names = NameServer::start(&namespace);
    names.set(&["127.0.0.2", "::1", "127.0.0.3"]);
    let hosts = [("a", "127.0.0.2"), ("b", "::1"), ("c", "127.0.0.3")];
    // All nodes have the same seed, like the pods of a service.
    let nodes = hosts.map(|(name, host)| plan(&namespace, name, host).seed(&seed()).start());
    let [a, b, c] = &nodes;
    met(&[a, b, c]).await;
    for node in &nodes {
        assert_eq!(node.unexpected_log(), [""; 0]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and network namespaces"]
async fn contract_c02_a_seed_with_a_name_and_a_host_name_is_resolved() {
    let namespace = Arc::new(namespace::with_resolver());
    let names = NameServer::start(&namespace);
    names.set(&["127.0.0.2"]);
    let first = plan(&namespace, "first", "127.0.0.2").start();
    let seed = format!("first@{}", seed());
    let second = plan(&namespace, "second", "127.0.0.3").seed(&seed).start();
    met(&[&first, &second]).await;
    assert_eq!(second.unexpected_log(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and network namespaces"]
async fn contract_c02_a_node_that_listens_everywhere_finds_out_where_others_reach_it() {
    let namespace = namespace::with_resolver();
    let everywhere = |name| plan(&namespace, name, "0.0.0.0").variable("HOSTNAME", "shop-0");
    let machine = everywhere("machine").port(PORT + 1).start();
    assert_eq!(
        machine.id.to_string(),
        format!("machine@{OWN_ADDRESS}:4370")
    );
    // A pod advertises its DNS name, which survives a restart. Its host name is the default for the
    // name of the node.
    let pod = everywhere("").variable("KUBERNETES_SERVICE_HOST", "10.96.0.1");
    let pod = pod.seed(&machine.id).start();
    assert_eq!(pod.id.to_string(), format!("shop-0@{POD_NAME}:4369"));
    met(&[&machine, &pod]).await;
    // Other nodes reach the pod by this name.
    let other = plan(&namespace, "other", "127.0.0.9").port(PORT + 2);
    let other = other.seed(&machine.id).start();
    met(&[&machine, &pod, &other]).await;
}

/// A network with a route for IPv6 only. Without `nodad`, the address is tentative for a moment, and
/// the kernel refuses it as the source of the route.
const IPV6_ALONE: &str = "
    ip link set lo up && ip -6 address add 2001:db8:1::5/128 dev lo nodad &&
    ip -6 route add default dev lo src 2001:db8:1::5 && exec \"$0\"
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs root and network namespaces"]
async fn a_node_that_listens_at_an_unreachable_address_logs_a_warning() {
    // This fails with the reason if the machine does not allow namespaces.
    drop(Namespace::create());
    let words = ["unshare", "--net", "sh", "-c", IPV6_ALONE];
    let alone = |listen| {
        let plan = Plan::new("six").variable("NOEX_LISTEN", listen);
        plan.prefix(words.map(str::to_owned).to_vec()).start()
    };
    let everywhere = alone("::");
    assert_eq!(everywhere.id.host(), "2001:db8:1::5");
    assert_eq!(everywhere.unexpected_log(), [""; 0]);
    // The node does not advertise an address at which it does not listen.
    let deaf = alone("0.0.0.0");
    assert_eq!(deaf.id.host(), "127.0.0.1");
    deaf.logged(&["WARN", "only by IPv6", "`listen`"]).await;
}
