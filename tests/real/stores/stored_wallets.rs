//! The versions of a wallet, and `NodePair`, which runs one test on each kind of store.

use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::codec::encode_value;
use noex_durable::backend::{Key, LeaseId, Row, Version};
use noex_durable::encode_key;
use noex_testkit::PostgresServer;
use tempfile::TempDir;

use crate::cli::program::file_url;

/// Format 0.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Euros {
    pub(crate) euros: i64,
}

#[noex::server(entity, durable, protocol = "wallet", vis = pub(crate))]
impl Euros {
    const fn init(_key: u32) -> Self {
        Self { euros: 0 }
    }

    #[call]
    const fn add(&mut self, euros: u64) -> u64 {
        self.euros += euros.cast_signed();
        self.euros.cast_unsigned()
    }
}

/// Format 1. Its migration panics for a negative balance.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Cents {
    pub(crate) cents: u64,
}

#[noex::server(entity, durable, protocol = "wallet", format = 1, vis = pub(crate))]
impl Cents {
    const fn init(_key: u32) -> Self {
        Self { cents: 0 }
    }

    #[migrate(from = 0)]
    fn upgrade(old: Euros) -> Self {
        let euros = u64::try_from(old.euros).expect("overdrawn \x1b[2J");
        Self { cents: euros * 100 }
    }

    #[call]
    const fn add(&mut self, euros: u64) -> u64 {
        self.cents += euros * 100;
        self.cents / 100
    }
}

/// Returns the first row of a state.
pub(crate) fn state(kind: &str, key: impl Serialize, format: u32, value: impl Serialize) -> Row {
    Row {
        key: Key {
            kind: kind.into(),
            key: encode_key(&key).unwrap(),
        },
        version: Version::FIRST,
        format,
        due: None,
        data: Some(encode_value(&value).unwrap()),
    }
}

pub(crate) fn euros(key: u32, euros: i64) -> Row {
    state("wallet", key, 0, Euros { euros })
}

/// Two nodes with one store. With a file, they are the same node.
pub(crate) struct NodePair {
    pub(crate) host: Node,
    /// The store of the node that hosts nothing.
    pub(crate) store: Store,
    pub(crate) net: Option<TestCluster>,
    _kept: Box<dyn Send + Sync>,
}

impl NodePair {
    pub(crate) async fn simulated() -> Self {
        Self::of_cluster(cluster(2).await).await
    }

    pub(crate) async fn of_cluster(net: TestCluster) -> Self {
        net.open_store("a").await.unwrap();
        Self {
            host: net.node("a"),
            store: net.open_store("b").await.unwrap(),
            net: Some(net),
            _kept: Box::new(()),
        }
    }

    pub(crate) async fn file() -> Self {
        let folder = TempDir::new().unwrap();
        let host = Node::start_local().await;
        Self {
            store: host.open_store(&file_url(&folder, "data")).await.unwrap(),
            host,
            net: None,
            _kept: Box::new(folder),
        }
    }

    pub(crate) async fn postgres() -> Self {
        let server = PostgresServer::new().await;
        let host = Node::start_local().await;
        let other = Node::start_local().await;
        host.open_store(&server.url()).await.unwrap();
        Self {
            store: other.open_store(&server.url()).await.unwrap(),
            host,
            net: None,
            _kept: Box::new((other, server)),
        }
    }

    pub(crate) async fn on_host<F: IntoFuture>(&self, work: F) -> F::Output {
        noex_core::task::within(self.host.local(), async { work.await }).await
    }

    /// Stores rows as an earlier run has left them. No server may have run yet.
    pub(crate) async fn put(&self, rows: impl IntoIterator<Item = Row>) {
        let mut rows = Vec::from_iter(rows);
        rows.sort_by(|one, other| one.key.cmp(&other.key));
        let backend = self.store.backend();
        // A new lease would end that of the file's node, which is its first one.
        let lease = match backend.is_shared() {
            true => backend.begin_lease().await.unwrap(),
            false => LeaseId::new(1),
        };
        assert_eq!(
            backend
                .write(lease, rows.into_iter().map(Into::into).collect())
                .await,
            Ok(vec![])
        );
    }

    /// Returns the stored row with the key of `row`, unless it is deleted.
    pub(crate) async fn stored(&self, row: &Row) -> Option<Row> {
        let stored = crate::stores::conformance::read(self.store.backend(), row).await;
        stored.filter(|it| it.data.is_some())
    }
}

/// Defines three tests, which run a scenario on the simulated store, a file and PostgreSQL.
macro_rules! on_each_store {
    ($scenario:ident) => {
        mod $scenario {
            use $crate::stores::stored_wallets::NodePair;

            #[tokio::test(start_paused = true)]
            async fn simulated() {
                Box::pin(super::$scenario(NodePair::simulated().await)).await;
            }

            #[tokio::test]
            async fn file() {
                Box::pin(super::$scenario(NodePair::file().await)).await;
            }

            #[tokio::test]
            #[ignore = "needs PostgreSQL"]
            async fn postgres() {
                Box::pin(super::$scenario(NodePair::postgres().await)).await;
            }
        }
    };
}

pub(crate) use on_each_store;
