//! Includes docs/guide/, so that its snippets are compiled and run as doc tests.
//!
//! This module only exists for doc tests. For `cargo doc`, `noex_macros::guide!` generates one of the
//! same name, with all pages of the folder, and with links that work in HTML.
//!
//! The programs of the tutorial are only compiled here. `scripts/tutorial.sh` runs them.
//! A page that only has excerpts is not included. Its programs are in `tests/programs/guide`.

#[doc = include_str!("../docs/guide/first-server.md")]
mod first_server {}

#[doc = include_str!("../docs/guide/entities.md")]
mod entities {}

#[doc = include_str!("../docs/guide/state-that-survives.md")]
mod state_that_survives {}

#[doc = include_str!("../docs/guide/exactly-once.md")]
mod exactly_once {}

#[doc = include_str!("../docs/guide/jobs.md")]
mod jobs {}

#[doc = include_str!("../docs/guide/in-a-web-server.md")]
mod in_a_web_server {}

#[doc = include_str!("../docs/guide/cluster.md")]
mod cluster {}

#[doc = include_str!("../docs/guide/testing.md")]
#[doc = include_str!("../docs/guide/testing-in-depth.md")]
mod testing {}

#[doc = include_str!("../docs/guide/in-production.md")]
mod in_production {}

#[doc = include_str!("../docs/guide/slow-work.md")]
mod slow_work {}

#[doc = include_str!("../docs/guide/backpressure.md")]
mod backpressure {}

#[doc = include_str!("../docs/guide/shared-protocols.md")]
mod shared_protocols {}

#[doc = include_str!("../docs/guide/gen-server.md")]
mod gen_server {}

#[doc = include_str!("../docs/guide/compile-errors.md")]
mod compile_errors {}

#[doc = include_str!("../docs/guide/forming-a-cluster.md")]
mod forming_a_cluster {}

#[doc = include_str!("../docs/guide/supervision.md")]
mod supervision {}

#[doc = include_str!("../docs/guide/children-at-run-time.md")]
mod children_at_run_time {}

#[doc = include_str!("../docs/guide/connections.md")]
mod connections {}

#[doc = include_str!("../docs/guide/publishing.md")]
mod publishing {}

#[doc = include_str!("../docs/guide/history-and-queries.md")]
mod history_and_queries {}

#[doc = include_str!("../docs/guide/views.md")]
mod views {}

#[doc = include_str!("../docs/guide/new-version.md")]
mod new_version {}

#[doc = include_str!("../docs/guide/changing-messages.md")]
mod changing_messages {}

#[doc = include_str!("../docs/guide/timers.md")]
mod timers {}

#[doc = include_str!("../docs/guide/life-of-a-job.md")]
mod life_of_a_job {}

#[doc = include_str!("../docs/guide/limits-and-rates.md")]
mod limits_and_rates {}

#[doc = include_str!("../docs/guide/shutdown.md")]
mod shutdown {}

#[doc = include_str!("../docs/guide/traces.md")]
mod traces {}

#[doc = include_str!("../docs/guide/forming-a-cluster.cs.md")]
mod forming_a_cluster_cs {}

/// Makes a doc test of a program from which the pages show excerpts.
macro_rules! program {
    ($name:ident, $path:literal) => {
        #[doc = "```"]
        #[doc = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), $path))]
        #[doc = "```"]
        mod $name {}
    };
}

mod programs {
    program!(across_nodes, "/tests/programs/guide/across_nodes.rs");
    program!(attached_stream, "/tests/programs/guide/attached_stream.rs");
    program!(cached_price, "/tests/programs/guide/cached_price.rs");
    program!(cheat_sheet, "/tests/programs/guide/cheat_sheet.rs");
    program!(closed_channel, "/tests/programs/guide/closed_channel.rs");
    program!(continuation, "/tests/programs/guide/continuation.rs");
    program!(
        distributed_workers,
        "/tests/programs/guide/distributed_workers.rs"
    );
    program!(durable, "/tests/programs/guide/durable.rs");
    program!(durable_child, "/tests/programs/guide/durable_child.rs");
    program!(echo_service, "/tests/programs/guide/echo_service.rs");
    program!(jobs, "/tests/programs/guide/jobs.rs");
    program!(library, "/tests/programs/guide/library.rs");
    program!(local_messages, "/tests/programs/guide/local_messages.rs");
    program!(moving_tree, "/tests/programs/guide/moving_tree.rs");
    program!(notifications, "/tests/programs/guide/notifications.rs");
    program!(other_threads, "/tests/programs/guide/other_threads.rs");
    program!(overload, "/tests/programs/guide/overload.rs");
    program!(own_cluster, "/tests/programs/guide/own_cluster.rs");
    program!(own_events, "/tests/programs/guide/own_events.rs");
    program!(own_main, "/tests/programs/guide/own_main.rs");
    program!(own_signals, "/tests/programs/guide/own_signals.rs");
    program!(own_store, "/tests/programs/guide/own_store.rs");
    program!(owned_children, "/tests/programs/guide/owned_children.rs");
    program!(presence, "/tests/programs/guide/presence.rs");
    program!(remote_child, "/tests/programs/guide/remote_child.rs");
    program!(remote_subtree, "/tests/programs/guide/remote_subtree.rs");
    program!(servers, "/tests/programs/guide/servers.rs");
    program!(socket_client, "/tests/programs/guide/socket_client.rs");
    program!(stand_in, "/tests/programs/guide/stand_in.rs");
    program!(state_codec, "/tests/programs/guide/state_codec.rs");
    program!(state_machines, "/tests/programs/guide/state_machines.rs");
    program!(stop_on_error, "/tests/programs/guide/stop_on_error.rs");
    program!(stopping_parent, "/tests/programs/guide/stopping_parent.rs");
    program!(streamed_reply, "/tests/programs/guide/streamed_reply.rs");
    program!(
        supervised_prices,
        "/tests/programs/guide/supervised_prices.rs"
    );
    program!(tokio_tasks, "/tests/programs/guide/tokio_tasks.rs");
}

/// Runs the program of `forming-a-cluster.cs.md` in three processes, and stops and kills them.
/// The test starts copies of itself, which saves building another program.
///
/// ```
/// use std::io::{BufRead, BufReader};
/// use std::process::{Child, ChildStdout, Command, Stdio};
///
/// use rustix::process::{Pid, Signal, kill_process};
///
/// mod program {
///     include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/visits.rs"));
///
///     pub fn run() {
///         let _ended = main();
///     }
/// }
///
/// struct Node(Child, BufReader<ChildStdout>);
///
/// impl Node {
///     fn start(name: &str, seed: &str) -> Self {
///         let mut child = Command::new(std::env::current_exe().unwrap())
///             .envs([("NOEX_NAME", name), ("NOEX_PORT", "0"), ("NOEX_SEEDS", seed)])
///             .env("IS_NODE", "1")
///             .stdout(Stdio::piped())
///             .spawn()
///             .unwrap();
///         let output = BufReader::new(child.stdout.take().unwrap());
///         Self(child, output)
///     }
///
///     /// Waits for a reply from the node `name`. Returns the count, and the id of that node.
///     fn visit_on(&mut self, name: &str) -> (u64, String) {
///         let mut lines = (&mut self.1).lines().take(120).map(Result::unwrap);
///         let visit = lines.find_map(|line| {
///             let (count, id) = line.strip_prefix("visit ")?.split_once(" on ")?;
///             id.starts_with(name).then(|| (count.parse().unwrap(), id.to_owned()))
///         });
///         visit.expect("the page runs there")
///     }
/// }
///
/// impl Drop for Node {
///     fn drop(&mut self) {
///         self.0.kill().unwrap();
///         self.0.wait().unwrap();
///     }
/// }
///
/// fn main() {
///     if std::env::var_os("IS_NODE").is_some() {
///         return program::run();
///     }
///     let mut a = Node::start("a", "");
///     let mut b = Node::start("b", &a.visit_on("a").1);
///     let (before, _) = b.visit_on("a");
///     kill_process(Pid::from_child(&a.0), Signal::INT).unwrap();
///     let (after, seed) = b.visit_on("b");
///     assert!(after > before, "the state moves");
///     assert!(a.0.wait().unwrap().success());
///
///     let mut c = Node::start("c", &seed);
///     let (before, _) = c.visit_on("b");
///     drop(b);
///     assert!(c.visit_on("c").0 < before, "a crash loses the state");
/// }
/// ```
#[cfg(unix)]
mod cluster_in_processes {}
