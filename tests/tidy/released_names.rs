//! Pins the names that other nodes, dashboards and log filters rely on, and that a move can change.
//!
//! `tests/simulated/local/type_names.rs` pins the paths of the public types.

use std::collections::BTreeSet;

use crate::events::library;
use crate::files::{Files, words};

/// The servers of noex itself. A path is the label `server` of their metrics. If a server names no
/// protocol, the hash of its path is also its protocol number.
const SERVERS: &[&str] = &[
    "noex_durable::conflicts::store_server::StoreServer",
    "noex_observe::dashboard::server::DashboardServer",
    "noex_observe::query::QueryServer",
    "noex_observe::witness::Witness",
    "noex_placement::dynamic::coordinator::Coordinator",
    "noex_placement::dynamic::replica::Replica",
    "noex_placement::entity::jobs::queues::QueueServer",
    "noex_placement::host::server::DistributedSupervisor",
    "noex_registry::presence::member::Member",
    "noex_registry::server::RegistryServer",
    "noex_supervisor::application::server::ApplicationServer",
    "noex_supervisor::spawner::server::Spawner",
    "noex_supervisor::supervisor::dynamic::DynamicSupervisor",
    "noex_supervisor::supervisor::server::Supervisor",
];

/// Returns the path and the `impl` block of each server in the crates above `noex-gen-server`.
fn servers(files: &Files) -> Vec<(String, String)> {
    let mut servers = Vec::new();
    for (path, code) in library(files) {
        let Some((package, file)) = path.split_once("/src/") else {
            continue;
        };
        if ["noex-gen-server", "noex-macros"].contains(&package) {
            continue;
        }
        let package = package.replace('-', "_");
        let module = file.trim_end_matches(".rs").replace('/', "::");
        for rest in code.split(" GenServer for ").skip(1) {
            let name = words(rest).next().expect("a name follows");
            let block = rest.split("\n}").next().expect("a split has a first part");
            servers.push((format!("{package}::{module}::{name}"), block.to_owned()));
        }
    }
    servers
}

#[test]
fn the_servers_of_noex_keep_their_paths() {
    let servers = servers(&Files::read());
    let paths = Vec::from_iter(servers.iter().map(|(path, _)| path));
    assert_eq!(paths, SERVERS);
}

#[test]
fn each_server_of_noex_names_its_role() {
    for (path, block) in servers(&Files::read()) {
        assert!(block.contains("const __ROLE"), "{path}");
    }
}

#[test]
fn the_labels_of_metrics_keep_their_names() {
    let released = "cause child entity error event function kind le message node outcome peer \
                    place program_version reason server status supervisor version";
    let files = Files::read();
    let code = &files.0["noex-observe/src/metrics.rs"];
    for label in released.split(' ') {
        assert!(code.contains(&format!("(\"{label}\", ")), "{label}");
    }
}

/// All other lines have the path of their module as their target, which any release may change.
#[test]
fn the_named_log_targets_keep_their_names() {
    let files = Files::read();
    let mut targets = BTreeSet::new();
    for (_, code) in library(&files) {
        for rest in code.split("&str = \"noex::").skip(1) {
            targets.insert(words(rest).next().unwrap().to_owned());
        }
    }
    assert_eq!(
        Vec::from_iter(targets),
        ["panic", "plain_cast", "request", "stopping", "trace"]
    );
}
