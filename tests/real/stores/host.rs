//! `Host`: a node in another OS process, which joins the node of the test.

use noex::prelude::*;
use noex_testkit::{NodeCommand, Process, SECRET, example};
use test_stores::wait::TIMEOUT;

/// Starts the node of the test, which only calls.
pub(crate) async fn start_caller() -> Node {
    let config = ClusterConfig::new("t").listen("127.0.0.1").port(0);
    Node::start(config.secret(Secret::new(SECRET)))
        .await
        .unwrap()
}

/// A process that runs `test_store_node`. Dropping this kills it.
pub(crate) struct Host {
    process: Process,
}

impl Host {
    /// Waits until the process prints that it is running. `variables` select its program.
    pub(crate) fn start(
        name: &str,
        seed: &Node,
        url: &str,
        variables: &[(&'static str, String)],
    ) -> Self {
        let mut node = NodeCommand::new(example("test_store_node"), name)
            .listen("127.0.0.1")
            .secret(Some(SECRET))
            .seed(seed.id())
            .store(url)
            .log("warn");
        for (name, value) in variables {
            node = node.variable(name, value);
        }
        let process = node.spawn();
        assert_eq!(process.read_line(TIMEOUT).as_deref(), Some("running"));
        Self { process }
    }

    pub(crate) const fn process(&self) -> &Process {
        &self.process
    }

    pub(crate) async fn terminate(mut self) {
        assert!(self.process.terminate(TIMEOUT).await.success());
    }
}
