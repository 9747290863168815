//! The files in `deploy/` agree with each other, and with the configuration of a node.

use std::cell::RefCell;
use std::time::Duration;

use noex::MemoryLimit;
use noex::observe::parse_address;
use noex::prelude::*;
use noex_core::units::parse_duration;
use noex_testkit::SECRET;
use tempfile::NamedTempFile;

use crate::deploy::manifest::{
    Manifest, NAMESPACE, Pairs, docker_instruction, environment, headless_name, port,
    pre_stop_command, read, replicas,
};

/// The documented limit for the orderly stop of a program.
const STOP_TIMEOUT: Duration = Duration::from_secs(25);

/// Returns the variables of a pod, and the temporary file that replaces its mounted secret.
fn pod_variables(secret: &str) -> (Pairs, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, secret).unwrap();
    let mut variables = environment("counters-0", [10, 0, 0, 1].into());
    *variables.get_mut("NOEX_SECRET_FILE").unwrap() = file.path().display().to_string();
    (variables, file)
}

fn config(variables: &Pairs) -> ClusterConfig {
    ClusterConfig::from_vars(|name| variables.get(name).cloned()).unwrap()
}

fn stop_time(variables: &Pairs) -> Duration {
    STOP_TIMEOUT + parse_duration(&variables["NOEX_JOB_STOP_TIMEOUT"]).unwrap()
}

/// Returns the `NOEX_` variables that a node would ignore.
fn unknown(variables: &Pairs) -> Vec<String> {
    let unread = RefCell::new(variables.clone());
    ClusterConfig::from_vars(|name| unread.borrow_mut().remove(name)).unwrap();
    let mut unread = unread.into_inner();
    // `#[noex::main]` reads these itself.
    let http = parse_address(&unread.remove("NOEX_HTTP").unwrap()).unwrap();
    assert_eq!(http, ([0, 0, 0, 0], port("metrics")).into());
    unread.remove("NOEX_HTTP_TOKEN");
    unread.remove("NOEX_JOB_STOP_TIMEOUT");
    unread.remove("NOEX_MEMORY_LIMIT");
    unread.remove("NOEX_LOG_OVERFLOW");
    assert!(unread.remove("NOEX_LOG").is_none_or(|log| log == "json"));
    unread
        .into_keys()
        .filter(|name| name.starts_with("NOEX_"))
        .collect()
}

#[test]
fn contract_c73_every_setting_of_a_pod_is_known() {
    let (mut variables, _file) = pod_variables(SECRET);
    assert_eq!(unknown(&variables), [""; 0]);
    variables.insert("NOEX_COOKIE".into(), "1".into());
    assert_eq!(unknown(&variables), ["NOEX_COOKIE"]);
}

#[test]
fn contract_c73_a_node_refuses_the_placeholder_of_the_secret() {
    let validate = |secret: &str| {
        let (variables, _file) = pod_variables(secret);
        config(&variables).validate()
    };
    validate(SECRET).unwrap();
    let placeholder = Manifest::kubernetes("secret").text("stringData.secret");
    let error = validate(&placeholder).unwrap_err().to_string();
    assert!(error.contains("16 bytes"), "{error}");
}

#[test]
fn contract_c73_the_manifests_describe_the_same_pods() {
    let labels = Manifest::pod().pairs("metadata.labels");
    let selectors = [
        ("stateful-set", "spec.selector.matchLabels"),
        ("headless-service", "spec.selector"),
        ("service", "spec.selector"),
        ("network-policy", "spec.podSelector.matchLabels"),
        ("disruption-budget", "spec.selector.matchLabels"),
    ];
    let applied = Manifest::kubernetes("kustomization").list("resources");
    assert_eq!(applied.len(), selectors.len());
    for ((name, selector), file) in selectors.into_iter().zip(applied) {
        assert_eq!(file.text(""), format!("{name}.yaml"));
        assert_eq!(Manifest::kubernetes(name).pairs(selector), labels, "{name}");
    }
    let [set, headless, .., budget] = selectors.map(|(name, _)| Manifest::kubernetes(name));
    assert_eq!(set.text("spec.serviceName"), headless.text("metadata.name"));
    assert_eq!(headless.text("spec.clusterIP"), "None");
    assert!(headless.is_true("spec.publishNotReadyAddresses"));
    assert_eq!(budget.number("spec.maxUnavailable"), 1);
    let seed = format!("{}:{}", headless_name(), port("cluster"));
    assert_eq!(pod_variables(SECRET).0["NOEX_SEEDS"], seed);
}

#[test]
fn contract_c73_the_grace_period_is_longer_than_an_orderly_stop() {
    let script = pre_stop_command().pop().unwrap();
    let time_of = |name: &str| {
        let mut words = script.split_whitespace().skip_while(|word| *word != name);
        let seconds = words.nth(1).unwrap().trim_end_matches('s');
        Duration::from_secs(seconds.parse().unwrap())
    };
    let pre_stop = time_of("sleep") + time_of("--timeout");
    let grace = Manifest::pod().seconds("spec.terminationGracePeriodSeconds");
    assert!(grace > pre_stop + stop_time(&pod_variables(SECRET).0));
}

#[test]
fn a_blocked_pod_is_restarted_within_a_minute() {
    let probe = Manifest::container().at("livenessProbe");
    let period = probe.seconds("periodSeconds") + probe.seconds("timeoutSeconds");
    let detection = period * probe.number("failureThreshold").into();
    // The hook ends with this grace period. The kubelet then waits for 2 s after SIGTERM.
    let stop = probe.seconds("terminationGracePeriodSeconds") + Duration::from_secs(2);
    assert!(detection + stop < Duration::from_mins(1));
}

#[test]
fn the_canary_and_the_other_pods_reach_the_cluster_port_of_each_other() {
    let policy = Manifest::read("canary/network-policy.yaml").at("spec");
    for path in ["", "ingress.0.from.0.", "egress.0.to.0."] {
        assert_selects_all_nodes(&policy.at(&format!("{path}podSelector")));
    }
    for rule in ["ingress.0", "egress.0"] {
        assert_eq!(policy.at(rule).number("ports.0.port"), port("cluster"));
    }
}

#[test]
fn contract_c73_the_image_has_the_user_and_the_ports_of_the_pods() {
    let context = Manifest::pod().at("spec.securityContext");
    let user = context.number("runAsUser");
    let group = context.number("runAsGroup");
    assert_ne!(user, 0);
    assert_eq!(docker_instruction("USER"), format!("{user}:{group}"));
    let ports = ["http", "cluster", "metrics"].map(|name| port(name).to_string());
    assert_eq!(docker_instruction("EXPOSE"), ports.join(" "));
    assert_eq!(
        docker_instruction("COPY --from=build /cli/bin/noex"),
        "/noex"
    );
    let toolchain = concat!("rust:", env!("CARGO_PKG_RUST_VERSION"));
    assert!(docker_instruction("FROM").starts_with(toolchain));
}

#[test]
fn the_image_has_the_certificate_authorities_that_verify_full_needs() {
    let dockerfile = read("Dockerfile");
    let (_, last_stage) = dockerfile.rsplit_once("\nFROM ").unwrap();
    let (as_root, _) = last_stage.split_once("\nUSER ").unwrap();
    let installs = |line: &str| line.contains("install") && line.contains("ca-certificates");
    assert!(as_root.lines().any(installs));
}

#[test]
fn contract_c73_the_compose_file_configures_three_nodes_that_are_each_others_seeds() {
    let names = ["a", "b", "c"];
    for name in names {
        let service = Manifest::read("compose.yaml").at("services").at(name);
        assert_eq!(service.text("hostname"), name);
        let variables = service.pairs("environment");
        assert_eq!(unknown(&variables), [""; 0]);
        assert!(variables["NOEX_SECRET"].starts_with("${NOEX_SECRET:?"));
        assert_eq!(variables["NOEX_HTTP_TOKEN"], "${NOEX_HTTP_TOKEN:-}");
        let is_on_loopback = |port: &Manifest| port.text("").starts_with("127.0.0.1:");
        assert!(service.list("ports").iter().all(is_on_loopback));
        let config = config(&variables).validate().unwrap();
        let seeds = names.map(|host| format!("{host}:{}", config.port));
        assert_eq!(variables["NOEX_SEEDS"], seeds.join(","));
        let grace = service.text("stop_grace_period");
        let grace = grace.trim_end_matches('s').parse().unwrap();
        assert!(Duration::from_secs(grace) > stop_time(&variables));
    }
}

#[test]
fn contract_c73_the_network_policy_allows_only_nodes_dns_requests_and_metrics() {
    let [http, cluster, metrics] = ["http", "cluster", "metrics"].map(|name| (port(name), "TCP"));
    let node = Manifest::pod().pairs("metadata.labels");
    let dns = label("k8s-app", "kube-dns");
    let other = label("app", "other");
    let lookups = vec![(53, "TCP"), (53, "UDP")];
    for (peer, ingress, egress) in [
        (
            Peer::Pod(NAMESPACE, &node),
            vec![http, cluster],
            vec![cluster],
        ),
        (Peer::Pod(NAMESPACE, &other), vec![http], vec![]),
        (Peer::Pod(NAMESPACE, &dns), vec![http], vec![]),
        (Peer::Pod("other", &node), vec![http], vec![]),
        (Peer::Pod("monitoring", &other), vec![http, metrics], vec![]),
        (Peer::Pod("kube-system", &dns), vec![http], lookups),
        (Peer::Pod("kube-system", &other), vec![http], vec![]),
        (Peer::Internet, vec![http], vec![]),
    ] {
        peer.assert_allowed(("Ingress", "from"), &ingress);
        peer.assert_allowed(("Egress", "to"), &egress);
    }
}

#[test]
fn contract_c73_the_service_monitor_scrapes_each_pod_once_even_if_it_is_not_ready() {
    let monitor = Manifest::read("monitoring/service-monitor.yaml").at("spec");
    let mut scraped = Vec::new();
    for name in ["service", "headless-service"] {
        let service = Manifest::kubernetes(name);
        let labels = service.pairs("metadata.labels");
        assert!(is_match(&monitor.at("selector"), &labels), "{name}");
        assert!(labels.contains_key(&monitor.text("jobLabel")));
        for endpoint in monitor.list("endpoints") {
            // Otherwise a label of the target would rename one that the alerts use.
            assert!(endpoint.is_true("honorLabels"));
            let ports = service.list("spec.ports").into_iter();
            let ports = ports.filter(|it| it.text("name") == endpoint.text("port"));
            let has_all_pods = service.is_true("spec.publishNotReadyAddresses");
            scraped.extend(ports.map(|it| (port(&it.text("targetPort")), has_all_pods)));
        }
    }
    assert_eq!(scraped, [(port("metrics"), true)]);
}

/// Returns a private constant of `noex-cluster`, which is written as `3` or as `48 << 20`.
fn constant(file: &str, name: &str) -> usize {
    let source = read(&format!("../noex-cluster/src/{file}"));
    let (_, rest) = source.split_once(&format!(" {name}: usize = ")).unwrap();
    let numbers = rest.split(';').next().unwrap().split(" << ");
    let numbers = numbers.map(|it| it.parse::<usize>().unwrap());
    numbers.reduce(|value, shift| value << shift).unwrap()
}

/// Returns what the queues of a node may hold, by the rules of `ClusterConfig::memory_budget`.
fn queued_max(variables: &Pairs, peers: usize) -> usize {
    // The default depends on the machine that runs the test.
    assert!(variables.contains_key("NOEX_MEMORY_BUDGET"));
    let config = config(variables).validate().unwrap();
    let rule = |name| constant("proto/flow/rules.rs", name);
    let message = config.message_size_max;
    let credit = (config.memory_budget / peers).max(2 * rule("WINDOW_MIN") + message);
    let signals = constant("net/lane/queue.rs", "OTHERS_FACTOR") * config.send_queue_size_max;
    peers * (2 * credit + signals + rule("UNFINISHED_MAX") + message)
}

#[test]
fn contract_c73_full_queues_fit_into_the_memory_limit() {
    let bytes = |text: String| match text.split_at(text.find(char::is_alphabetic).unwrap()) {
        (number, "Mi" | "m") => number.parse::<usize>().unwrap() << 20,
        (number, "Gi" | "g") => number.parse::<usize>().unwrap() << 30,
        _ => panic!("unsupported: {text}"),
    };
    let resources = Manifest::container().at("resources");
    let program = bytes(resources.text("requests.memory"));
    let (variables, _file) = pod_variables(SECRET);
    for peers in 1..usize::from(replicas("Scale")) {
        let needed = program + queued_max(&variables, peers);
        assert!(needed <= bytes(resources.text("limits.memory")), "{needed}");
    }
    for name in ["a", "b", "c"] {
        let service = Manifest::read("compose.yaml").at("services").at(name);
        let needed = program + queued_max(&service.pairs("environment"), 2);
        assert!(needed <= bytes(service.text("mem_limit")), "{needed}");
    }
    let per_peer = queued_max(&variables, 100) / 100;
    let advice = format!("Add {} MiB for each further node", per_peer >> 20);
    assert!(read("README.md").contains(&advice), "{advice}");
}

#[test]
fn contract_c93_each_container_has_a_memory_limit() {
    let mut values = vec![pod_variables(SECRET).0["NOEX_MEMORY_LIMIT"].clone()];
    for name in ["a", "b", "c"] {
        let service = Manifest::read("compose.yaml").at("services").at(name);
        values.push(service.pairs("environment")["NOEX_MEMORY_LIMIT"].clone());
    }
    for value in values {
        assert_eq!(value.parse(), Ok(MemoryLimit::percent(80.0)));
    }
    assert!(read("Dockerfile").contains("\nENV NOEX_MEMORY_LIMIT=80%\n"));
}

#[test]
fn a_stalled_log_collector_blocks_no_container() {
    assert_eq!(pod_variables(SECRET).0["NOEX_LOG_OVERFLOW"], "drop");
    for name in ["a", "b", "c"] {
        let service = Manifest::read("compose.yaml").at("services").at(name);
        assert_eq!(service.pairs("environment")["NOEX_LOG_OVERFLOW"], "drop");
    }
    assert!(read("Dockerfile").contains("\nENV NOEX_LOG_OVERFLOW=drop\n"));
}

#[test]
fn the_variant_with_a_database_fits_the_files_that_it_extends() {
    let services = Manifest::read("postgres/compose.yaml").at("services");
    let database = services.pairs("database.environment");
    let user = &database["POSTGRES_USER"];
    let name = &database["POSTGRES_DB"];
    for node in ["a", "b", "c"] {
        let variables = services.at(node).pairs("environment");
        assert_eq!(
            variables["NOEX_STORE"],
            format!("postgres://{user}@database/{name}")
        );
        assert_eq!(variables["PGPASSWORD"], database["POSTGRES_PASSWORD"]);
        // With this, Compose stops the database after the node.
        assert!(services.at(node).find("depends_on.database").is_some());
    }

    let overlay = Manifest::read("postgres/kustomization.yaml");
    let read = |path| Manifest::read(&format!("postgres/{}", overlay.text(path)));
    let policy = read("resources.1");
    let patch = read("patches.0.path");
    assert_eq!(
        policy.pairs("spec.podSelector.matchLabels"),
        Manifest::pod().pairs("metadata.labels")
    );
    for path in ["metadata.name", "spec.template.spec.containers.0.name"] {
        assert_eq!(
            patch.text(path),
            Manifest::kubernetes("stateful-set").text(path)
        );
    }
}

#[test]
fn the_policy_for_istio_opens_its_tunnel_and_lets_its_probes_in() {
    let policy = Manifest::read("istio/network-policy.yaml").at("spec");
    assert_selects_all_nodes(&policy.at("podSelector"));
    assert_eq!(policy.number("ingress.0.ports.0.port"), 15008);
    assert_eq!(policy.number("egress.0.ports.0.port"), 15008);
    assert_selects_all_nodes(&policy.at("egress.0.to.0.podSelector"));

    let allowed = policy.list("ingress.1.ports");
    for probe in ["livenessProbe", "readinessProbe"] {
        let probed = port(&Manifest::container().at(probe).text("httpGet.port"));
        assert!(allowed.iter().any(|it| it.number("port") == probed));
    }
    let proxy = Manifest::read("proxy/stateful-set.yaml").at("spec.template.spec.initContainers.0");
    let probed = proxy.number("startupProbe.httpGet.port");
    assert!(allowed.iter().any(|it| it.number("port") == probed));
}

/// The other end of a connection with one of the pods.
#[derive(Debug)]
enum Peer<'a> {
    /// A pod in this namespace, with these labels.
    Pod(&'a str, &'a Pairs),
    Internet,
}

impl Peer<'_> {
    /// Checks that the policy allows exactly these ports. `peers` is the key of a rule's peers.
    fn assert_allowed(&self, (direction, peers): (&str, &str), expected: &[(u16, &str)]) {
        let policy = Manifest::kubernetes("network-policy").at("spec");
        let restricted = policy.list("policyTypes");
        assert!(restricted.iter().any(|kind| kind.text("") == direction));
        let mut allowed = Vec::new();
        for rule in policy.list(&direction.to_lowercase()) {
            rule.assert_only(&[peers, "ports"]);
            let peers = rule.list(peers);
            let ports = rule.list("ports");
            assert!(!ports.is_empty(), "a rule opens all ports");
            if !peers.is_empty() && !peers.iter().any(|peer| self.is_selected(peer)) {
                continue;
            }
            for port in ports {
                port.assert_only(&["port", "protocol"]);
                allowed.push((port.number("port"), port.text("protocol")));
            }
        }
        allowed.sort();
        let allowed = allowed.iter().map(|(port, protocol)| (*port, &**protocol));
        assert_eq!(Vec::from_iter(allowed), expected, "{direction}: {self:?}");
    }

    fn is_selected(&self, peer: &Manifest) -> bool {
        peer.assert_only(&["namespaceSelector", "podSelector"]);
        let Self::Pod(namespace, labels) = *self else {
            return false;
        };
        let is_in_namespace = match peer.find("namespaceSelector") {
            Some(selector) => is_match(&selector, &label("kubernetes.io/metadata.name", namespace)),
            None => namespace == NAMESPACE,
        };
        let selector = peer.find("podSelector");
        is_in_namespace && selector.is_none_or(|selector| is_match(&selector, labels))
    }
}

/// Checks that a selector has the pods of the `StatefulSet` and the canary, and no others.
fn assert_selects_all_nodes(selector: &Manifest) {
    selector.assert_only(&["matchExpressions"]);
    let rule = selector.at("matchExpressions.0");
    assert_eq!(rule.text("operator"), "In");
    let canary = Manifest::read("canary/deployment.yaml").at("spec.template");
    let key = rule.text("key");
    let expected = [Manifest::pod(), canary].map(|pod| pod.at("metadata.labels").text(&key));
    let values = Vec::from_iter(rule.list("values").iter().map(|value| value.text("")));
    assert_eq!(values, expected);
}

fn is_match(selector: &Manifest, labels: &Pairs) -> bool {
    selector.assert_only(&["matchLabels"]);
    let wanted = selector.pairs("matchLabels");
    wanted
        .iter()
        .all(|(key, value)| labels.get(key) == Some(value))
}

fn label(key: &str, value: &str) -> Pairs {
    Pairs::from([(key.to_owned(), value.to_owned())])
}
