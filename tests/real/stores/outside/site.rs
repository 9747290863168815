//! `Site`: a database, a process that hosts inboxes, and a node that only shares its store.

use noex::prelude::*;
use noex::store::{PreparedMessage, Store};
use noex_testkit::{NodeCommand, PostgresServer, Process, example};
use test_stores::inbox::Inbox;
use test_stores::wait::{TIMEOUT, eventually};

pub(super) struct Site {
    pub(super) host: Process,
    /// The store of the node that hosts nothing.
    pub(super) store: Store,
    _node: Node,
    pub(super) server: PostgresServer,
}

impl Site {
    pub(super) async fn start() -> Self {
        let server = PostgresServer::new().await;
        let node = Node::start_local().await;
        Self {
            store: node.open_store(&server.url()).await.unwrap(),
            host: start_host(&server),
            _node: node,
            server,
        }
    }

    /// Kills the host, and starts another one.
    pub(super) fn crash(&mut self) {
        self.host.kill();
        self.host = start_host(&self.server);
    }

    pub(super) fn prepare(&self, inbox: &str, text: &str) -> PreparedMessage {
        let message = self
            .store
            .prepare(Inbox::of(inbox), |to| to.put(text.into()));
        message.unwrap()
    }

    /// Waits until no committed message is left.
    pub(super) async fn handled(&self) {
        let is_empty = async || self.store.backlog().await.unwrap().is_empty();
        eventually("all messages are handled", is_empty).await;
    }

    pub(super) async fn texts(&self, inbox: &str) -> Vec<String> {
        let inbox = self.store.read::<Inbox>(inbox).await.unwrap();
        inbox.map(|inbox| inbox.texts).unwrap_or_default()
    }
}

fn start_host(server: &PostgresServer) -> Process {
    let host = NodeCommand::new(example("test_store_node"), "host")
        .store(&server.url())
        .log("warn")
        .variable("TEST_SIGN_UP", server.url())
        .spawn();
    assert_eq!(host.read_line(TIMEOUT).as_deref(), Some("running"));
    host
}
