//! Clusters of nodes within one test.
//! <span class="stab portability">Requires the `testing` feature</span>
//!
//! [`cluster`] starts several nodes in the tokio runtime of a test. They are ordinary nodes, with
//! their registries, supervisors and names, and with the queues, flow control and wire format of a
//! real cluster. Only the sockets and the detection of failures are simulated, so a test can cut
//! connections, and freeze or kill nodes. With tokio's [paused clock], a test that simulates
//! minutes takes milliseconds.
//!
//! To test a single server, [`node`] is all the setup you need.
//!
//! [`explore`] searches for crashes, delays and failures that break your program.
//! [`crash_at_each_commit`] only injects crashes, but does so at every commit.
//!
//! Enable the `testing` feature in the `[dev-dependencies]`:
//!
//! ```toml
//! [dev-dependencies]
//! noex = { path = "../noex", features = ["testing"] }
//! tokio = { version = "1", features = ["macros", "test-util"] }
//! ```
//!
//! # Examples
//! ```
//! use noex::prelude::*;
//! use noex::testing;
//!
//! struct Counter(u64);
//!
//! #[noex::server]
//! impl Counter {
//!     fn init() -> Self {
//!         Self(0)
//!     }
//!
//!     #[call]
//!     fn next(&mut self) -> u64 {
//!         self.0 += 1;
//!         self.0
//!     }
//! }
//!
//! // In a test, this is `#[tokio::test(start_paused = true)]`.
//! #[tokio::main(flavor = "current_thread", start_paused = true)]
//! async fn main() {
//!     let net = testing::cluster(2).await;
//!     let start = async || Counter::start(()).name(Global("counter")).await;
//!     net.run_on("a", start()).await.unwrap();
//!     net.settle().await;
//!     assert_eq!(net.run_on("b", async { Global("counter").next().await }).await, Ok(1));
//!
//!     net.kill("a");
//!     net.settle().await;
//!     let call = net.run_on("b", async { Global("counter").next().await });
//!     assert_eq!(call.await, Err(CallError::NoProcess));
//! }
//! ```
//!
//! # The simulated network
//!
//! - A message takes 1 to 3 ms. [`set_delay`](TestCluster::set_delay) changes this. Messages from
//!   one process to another keep their order. Messages from different processes can overtake each
//!   other.
//! - A connection carries up to 1 MiB at a time. Larger messages and bursts take longer.
//! - The limits are those of the default [`ClusterConfig`](crate::cluster::ClusterConfig), such as
//!   16 MiB for a message, with a memory budget of 512 MiB.
//! - A node is always connected to its neighbours, which in a small cluster are all other nodes
//!   ([`set_observers`](TestCluster::set_observers)). It connects to any other node on first use.
//! - The connections of a [killed](TestCluster::kill) node are closed, so the other nodes consider
//!   it down after a few milliseconds. A message spends a part of its delay in the queue of its
//!   sender, so the last messages of a killed node can be lost.
//! - If two nodes can't send to each other, their messages wait. After 5 s
//!   ([`set_detection_time`](TestCluster::set_detection_time)) the connection is lost: calls fail,
//!   and monitors report [`ExitReason::NoConnection`](crate::ExitReason::NoConnection). The nodes
//!   consider each other down only if they can't reach each other through other nodes either.
//! - Nodes connect again half a second after a fault has ended.
//!
//! All delays depend only on the seed, so a test is deterministic unless the code under test uses
//! randomness. Use [`cluster_with_seed`] to try a different order of events.
//!
//! # Long waits
//!
//! If nothing has happened for a minute, the nodes pause their periodic work, such as renewing
//! leases and scanning the store. Their leases stay valid. The work resumes before a stored alarm,
//! timer or message is due, and as soon as the test acts or a server commits. Simulating an idle
//! day therefore takes no longer than simulating an idle minute.
//!
//! The nodes don't pause while a fault is active, their clocks differ, or a row in the store is
//! overdue. They also don't pause if a node has a store other than the one from
//! [`open_store`](TestCluster::open_store).
//!
//! Plain timers, log followers and the observer keep running during a pause. If a server commits
//! every minute, the periodic work never pauses, and a simulated hour takes seconds in a debug
//! build.
//!
//! # Limits
//!
//! - In a real cluster, the time to detect a failure depends on the configuration.
//! - Connections are not encrypted, and are not closed when they are idle.
//! - Freezing or killing a node does not stop threads, such as those of
//!   [blocking servers](crate::blocking), or tasks started with `tokio::spawn`, because they do not
//!   belong to a node. Start tasks with [`noex::spawn`](crate::spawn) instead.
//! - Events and lists of nodes contain no statistics about the nodes.
//!   [`Cluster::node_info`](crate::cluster::Cluster::node_info) returns them.
//! - All nodes share the memory of the test, such as `static` variables.
//! - Outside of [`run_on`](TestCluster::run_on), the code of a test belongs to no node. There, a
//!   [`ServerRef`](crate::ServerRef) from the server's node reaches the server without the network.
//!   The same applies on any node for `inspect`, an [`Agent`](crate::Agent) and a `local` server.
//!
//! [paused clock]: https://docs.rs/tokio/latest/tokio/time/fn.pause.html
#![expect(clippy::panic, reason = "this is how tests fail")]

mod test_cluster;
mod rest_guard;
mod delivered;
mod crash_test;
mod crash_point;
mod explore;

pub use crash_test::crash_at_each_commit;
pub use delivered::delivered;
pub use explore::{Explore, Explored, Fault, Transaction, explore, on_host, quiet, request};
pub use test_cluster::{TestCluster, cluster, cluster_with_seed, node};

#[doc(hidden)]
pub use crate::simulated_store::{Fate, Interceptor};
