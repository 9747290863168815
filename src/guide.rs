//! Includes docs/guide/, so that its snippets are compiled and run as doc tests.
//!
//! This module only exists for doc tests. For `cargo doc`, `noex_macros::guide!` generates one of the
//! same name, with all pages of the folder, and with links that work in HTML.
//!
//! The programs of the tutorial are only compiled here. `scripts/tutorial.sh` runs them.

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
mod testing {}

#[doc = include_str!("../docs/guide/in-production.md")]
mod in_production {}

#[doc = include_str!("../docs/guide/servers.md")]
mod servers {}

#[doc = include_str!("../docs/guide/streams.md")]
mod streams {}

#[doc = include_str!("../docs/guide/in-an-existing-program.md")]
mod in_an_existing_program {}

#[doc = include_str!("../docs/guide/names.md")]
mod names {}

#[doc = include_str!("../docs/guide/presence.md")]
mod presence {}

#[doc = include_str!("../docs/guide/supervision.md")]
mod supervision {}

#[doc = include_str!("../docs/guide/across-nodes.md")]
mod across_nodes {}

#[doc = include_str!("../docs/guide/publishing.md")]
mod publishing {}

#[doc = include_str!("../docs/guide/guarantees.md")]
mod guarantees {}

#[doc = include_str!("../docs/guide/exactly-once-in-depth.md")]
mod exactly_once_in_depth {}

#[doc = include_str!("../docs/guide/testing-in-depth.md")]
mod testing_in_depth {}

#[doc = include_str!("../docs/guide/limits-and-rates.md")]
mod limits_and_rates {}

#[doc = include_str!("../docs/guide/placement.md")]
mod placement {}

#[doc = include_str!("../docs/guide/history-and-queries.md")]
mod history_and_queries {}

#[doc = include_str!("../docs/guide/new-version.md")]
mod new_version {}

#[doc = include_str!("../docs/guide/recipes.md")]
mod recipes {}

#[doc = include_str!("../docs/guide/your-own-tables.md")]
mod your_own_tables {}

#[doc = include_str!("../docs/guide/forming-a-cluster.md")]
mod forming_a_cluster {}

#[doc = include_str!("../docs/guide/forming-a-cluster.cs.md")]
mod forming_a_cluster_cs {}

#[doc = include_str!("../docs/guide/shutdown.md")]
mod shutdown {}

#[doc = include_str!("../docs/guide/operating-a-file.md")]
mod operating_a_file {}

#[doc = include_str!("../docs/guide/operating-postgresql.md")]
mod operating_postgresql {}

#[doc = include_str!("../docs/guide/postgresql-addresses.md")]
mod postgresql_addresses {}

#[doc = include_str!("../docs/guide/on-call.md")]
mod on_call {}

#[doc = include_str!("../docs/guide/reading-a-store.md")]
mod reading_a_store {}

#[doc = include_str!("../docs/guide/dashboard.md")]
mod dashboard {}

#[doc = include_str!("../docs/guide/looking-inside.md")]
mod looking_inside {}

#[doc = include_str!("../docs/guide/traces.md")]
mod traces {}

#[doc = include_str!("../docs/guide/glossary.md")]
mod glossary {}

#[doc = include_str!("../docs/guide/troubleshooting.md")]
mod troubleshooting {}

#[doc = include_str!("../docs/guide/configuration.md")]
mod configuration {}

#[doc = include_str!("../docs/guide/values-and-keys.md")]
mod values_and_keys {}

#[doc = include_str!("../docs/guide/migrations-in-detail.md")]
mod migrations_in_detail {}

#[doc = include_str!("../docs/guide/stores-in-detail.md")]
mod stores_in_detail {}

#[doc = include_str!("../docs/guide/cluster-in-detail.md")]
mod cluster_in_detail {}

#[doc = include_str!("../docs/guide/coming-from-elixir.md")]
mod coming_from_elixir {}

#[doc = include_str!("../docs/guide/coming-from-akka.md")]
mod coming_from_akka {}

#[doc = include_str!("../docs/guide/coming-from-ractor.md")]
mod coming_from_ractor {}

#[doc = include_str!("../docs/guide/coming-from-kameo.md")]
mod coming_from_kameo {}

#[doc = include_str!("../docs/guide/coming-from-temporal.md")]
mod coming_from_temporal {}

#[doc = include_str!("../docs/guide/upgrading-to-0-1-1.md")]
mod upgrading_to_0_1_1 {}

#[doc = include_str!("../docs/guide/upgrading-to-0-1-2.md")]
mod upgrading_to_0_1_2 {}

#[doc = include_str!("../docs/guide/upgrading-to-0-1-3.md")]
mod upgrading_to_0_1_3 {}

#[doc = include_str!("../docs/guide/upgrading-to-0-1-4.md")]
mod upgrading_to_0_1_4 {}

/// Sends the newsletter of `exactly-once-in-depth.md`, with a crash at each commit.
///
/// ```
/// include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs/newsletter.rs"));
///
/// #[tokio::main(flavor = "current_thread", start_paused = true)]
/// async fn main() {
///     let host_all = async || {
///         Newsletter::host(()).await.unwrap();
///         Reader::host(()).await.unwrap();
///     };
///     noex::testing::crash_at_each_commit(host_all, async || {
///         let news = Newsletter::of("news");
///         for reader in 0..5 {
///             news.subscribe(reader).once().await.unwrap();
///         }
///         news.publish("hello".into()).once().await.unwrap();
///         noex::testing::delivered().await;
///         let store = noex::store::Store::current().unwrap();
///         for reader in 0..5 {
///             let stored = store.read::<Reader>(reader).await.unwrap();
///             assert_eq!(stored.unwrap().texts, ["hello"]);
///         }
///     })
///     .await;
/// }
/// ```
mod many_receivers {}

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
///         let mut lines = (&mut self.1).lines().take(20).map(Result::unwrap);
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
