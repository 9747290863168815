//! Compares variables, keys, routes, metrics and flags with those of a real node of the latest release.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader, Write, read_to_string};
use std::net::TcpStream;

use noex_testkit::cli;
use serde_json::Value;
use tempfile::NamedTempFile;
use test_stores::wait::{TIMEOUT, eventually};

use super::cluster::{Cluster, TOKEN};
use super::program::{Program, Release, log_of};

/// Returns the variables for the keys of a configuration file.
fn variables_of(settings: &str) -> BTreeMap<String, String> {
    let keys = settings.lines().filter_map(|line| line.split_once(" = "));
    keys.map(|(key, value)| {
        let value = value.replace(['"', '[', ']', ' '], "");
        (format!("NOEX_{}", key.to_uppercase()), value)
    })
    .collect()
}

#[test]
#[ignore = "needs the latest release: `scripts/releases.sh node`"]
fn contract_c80_the_keys_and_variables_of_the_latest_release_are_read() {
    let secrets = NamedTempFile::new().unwrap();
    fs::write(&secrets, "3f9c2a7e51d84b06a1c7\n").unwrap();
    let release = Release::latest();
    let path = release.fixture("settings.toml");
    let variables = variables_of(&fs::read_to_string(&path).unwrap());
    let others = [
        "CONFIG",
        "SECRET_FILE",
        "STORE",
        "HTTP",
        "HTTP_TOKEN",
        "CHECK_STORE",
        "JOB_STOP_TIMEOUT",
        "SHARE",
        "STOP_TIMEOUT",
        "MEMORY_LIMIT",
    ];
    let names = variables.keys().cloned();
    let names: Vec<_> = names
        .chain(others.map(|name| format!("NOEX_{name}")))
        .collect();
    for program in [release.program(), Program::current()] {
        let start = || program.command("start");
        log_of(start().env("NOEX_CONFIG", &path)).unwrap();
        log_of(start().envs(&variables)).unwrap();
        let secret_file = secrets.path().to_str().unwrap();
        let local = [("NOEX_PORT", "0"), ("NOEX_LISTEN", "127.0.0.1")];
        log_of(start().envs(local).env("NOEX_SECRET_FILE", secret_file)).unwrap();
    }
    // A variable that is no longer read would not be refused.
    let refused = |program: Program| -> BTreeSet<_> {
        let is_refused = |name: &&String| {
            let mut start = program.command("start");
            start.envs([("NOEX_PORT", "0"), ("NOEX_LISTEN", "127.0.0.1")]);
            log_of(start.env("NOEX_HTTP", "0").env(name, "?,,@")).is_err()
        };
        names.iter().filter(is_refused).collect()
    };
    let old = refused(release.program());
    let new = refused(Program::current());
    assert!(old.len() > 20 && old.is_subset(&new), "{old:?}\n{new:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL, an idle machine, and the latest release: `scripts/releases.sh node`"]
async fn contract_c80_the_routes_metrics_and_flags_of_the_latest_release_stay() {
    let release = Release::latest();
    let routes = fs::read_to_string(release.fixture("routes.txt")).unwrap();
    let cluster = start_with_dashboard(&release.program()).await;
    let old = Interface::read(cluster.runs[0].http_port, &routes);
    assert!(old.metrics.len() > 30, "{:?}", old.metrics);
    for (route, status) in &old.statuses {
        assert!(!status.contains(" 404 "), "{route}");
    }
    // Only one cluster runs at a time, because its load takes most of a small machine.
    drop(cluster);

    let cluster = start_with_dashboard(&Program::current()).await;
    let port = cluster.runs[0].http_port;
    // Labels can only be compared once a metric has samples, and these are collected periodically.
    for sample in [
        "\nnoex_processes{",
        "\nnoex_session_round_trip_seconds{",
        "\nnoex_store_backlog_known 1",
    ] {
        eventually(sample, async || body(port, "GET /metrics").contains(sample)).await;
    }
    // Some keys only appear once the node has something to report.
    eventually("the node has all keys, metrics and labels", async || {
        let new = Interface::read(port, &routes);
        assert_eq!(new.statuses, old.statuses);
        let missing = old.missing_in(&new);
        println!("missing: {missing:?}");
        missing.is_empty()
    })
    .await;
}

/// What a node answers over HTTP.
struct Interface {
    /// The status line of each route.
    statuses: BTreeMap<String, String>,
    /// Each route with each of the [`keys`] of its body.
    keys: BTreeSet<String>,
    metrics: BTreeMap<String, Option<BTreeSet<String>>>,
}

impl Interface {
    fn read(port: u16, routes: &str) -> Self {
        let mut statuses = BTreeMap::new();
        let mut route_keys = BTreeSet::new();
        for route in routes.lines() {
            let (status, _rest) = send(port, route);
            statuses.insert(route.into(), status);
            // This is a stream.
            if route != "GET /api/live" {
                for key in keys(&body(port, route)) {
                    route_keys.insert(format!("{route}: {key}"));
                }
            }
        }
        Self {
            statuses,
            keys: route_keys,
            metrics: metrics(port),
        }
    }

    /// Returns the keys, metrics and labels that `new` lacks.
    fn missing_in(&self, new: &Self) -> Vec<String> {
        let mut missing: Vec<_> = self.keys.difference(&new.keys).cloned().collect();
        for (metric, old_labels) in &self.metrics {
            let Some(new_labels) = new.metrics.get(metric) else {
                missing.push(metric.clone());
                continue;
            };
            if let Some(old) = old_labels
                && let Some(new) = new_labels
            {
                missing.extend(
                    old.difference(new)
                        .map(|label| format!("{metric}: {label}")),
                );
            }
        }
        missing
    }
}

/// Starts a cluster, waits for its dashboard, and checks the flags of `noex` and the form of the log.
async fn start_with_dashboard(program: &Program) -> Cluster {
    let cluster = Cluster::start([program; 3]).await;
    let port = cluster.runs[0].http_port;
    eventually("the dashboard has all nodes", async || {
        body(port, "GET /api/moment").contains("n2@")
    })
    .await;
    check_flags(port);

    let log = cluster.log(0);
    let first_line = keys(log.lines().next().unwrap());
    for key in ["timestamp", "level", "fields", "target"] {
        assert!(first_line.contains(key), "{first_line:?}");
    }
    cluster
}

fn check_flags(port: u16) {
    let port = port.to_string();
    let run =
        |arguments: &[&str]| noex_testkit::run(cli().args(arguments).env("NOEX_HTTP_TOKEN", TOKEN));
    assert!(run(&["status", &port]).contains("n2"));
    assert!(keys(&run(&["status", "--json", &port])).contains("problems"));
    assert!(run(&["-h"]).contains("top") && run(&["--help"]).contains("top"));
}

/// Returns the status line of the response, and the rest.
fn send(port: u16, request: &str) -> (String, BufReader<TcpStream>) {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let headers = format!("host: localhost\r\nauthorization: Bearer {TOKEN}");
    let request = format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut status = String::new();
    let mut rest = BufReader::new(stream);
    rest.read_line(&mut status).unwrap();
    (status, rest)
}

fn body(port: u16, request: &str) -> String {
    let (_status, rest) = send(port, request);
    let rest = read_to_string(rest).unwrap();
    let (_headers, body) = rest.split_once("\r\n\r\n").unwrap();
    body.into()
}

/// Returns the paths in the nested objects of a JSON text, or nothing for any other text. The
/// contents of lists are left out, because they differ from node to node.
fn keys(text: &str) -> BTreeSet<String> {
    let object: BTreeMap<String, Value> = serde_json::from_str(text).unwrap_or_default();
    let mut paths = BTreeSet::new();
    for (mut key, value) in object {
        // A key can be the id of a node, whose port differs from cluster to cluster.
        if let Some(name_size) = key.find('@') {
            key.truncate(name_size);
        }
        for inner in keys(&value.to_string()) {
            paths.insert(format!("{key}.{inner}"));
        }
        paths.insert(key);
    }
    paths
}

/// Returns the name and type of each metric, with the names of its labels if it has samples.
fn metrics(port: u16) -> BTreeMap<String, Option<BTreeSet<String>>> {
    let text = body(port, "GET /metrics");
    let metrics = text.split("# TYPE ").skip(1).map(|metric| {
        let (name, samples) = metric.split_once('\n').unwrap();
        let before_values = samples
            .split_inclusive("=\"")
            .filter_map(|part| part.strip_suffix("=\""));
        let labels = before_values.filter_map(|part| part.rsplit(['{', ',']).next());
        if samples.starts_with("noex_") {
            (name.into(), Some(labels.map(String::from).collect()))
        } else {
            (name.into(), None)
        }
    });
    metrics.collect()
}
