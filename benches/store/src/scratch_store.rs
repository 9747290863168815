//! `ScratchStore`: a new store for one part of the benchmark.

use std::fs;
use std::sync::Arc;

use noex::prelude::*;
use noex::store::Store;
use noex_core::codec::encode_value;
use noex_durable::backend::auxiliary::AuxiliaryRows;
use noex_durable::backend::{Commit, Key, Row, Version};
use noex_testkit::PostgresServer;
use tempfile::TempDir;

use crate::spy::Spy;

pub(crate) enum ScratchStore {
    File(TempDir),
    Postgres(PostgresServer),
}

impl ScratchStore {
    /// Takes the argument that selects a store.
    pub(crate) async fn new(store: &str) -> Self {
        match store {
            "file" => Self::File(TempDir::new().unwrap()),
            _ => Self::Postgres(PostgresServer::new().await),
        }
    }

    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::File(_) => "file",
            Self::Postgres(_) => "PostgreSQL",
        }
    }

    pub(crate) fn url(&self) -> String {
        match self {
            Self::File(folder) => format!("file:{}/noex", folder.path().display()),
            Self::Postgres(server) => server.url(),
        }
    }

    pub(crate) async fn start_node(&self) -> (Node, Store, Arc<Spy>) {
        let spy = Spy::new(noex_store::open(&self.url()).await.unwrap());
        let node = Node::start_local().await;
        let store = Store::open(node.local(), Arc::clone(&spy) as _).await;
        (node, store.unwrap(), spy)
    }

    /// Writes batches without a node.
    pub(crate) async fn fill(&self, batches: impl Iterator<Item = Vec<Commit>>) {
        let store = noex_store::open(&self.url()).await.unwrap();
        let lease = store.begin_lease().await.unwrap();
        for mut batch in batches {
            batch.sort_by(|a, b| a.row.key.cmp(&b.row.key));
            assert_eq!(store.write(lease, batch.into()).await, Ok(vec![]));
        }
        store.close(lease).await.unwrap();
    }

    /// Returns the size of the file, or of the tables and their indexes.
    pub(crate) async fn bytes(&self) -> u64 {
        match self {
            Self::File(folder) => fs::metadata(folder.path().join("noex")).unwrap().len(),
            Self::Postgres(server) => {
                let sql = "SELECT sum(pg_total_relation_size(oid))::bigint FROM pg_class \
                           WHERE relkind = 'r' AND relname LIKE 'noex%'";
                let row = server.client().await.query_one(sql, &[]).await.unwrap();
                row.get::<_, i64>(0).cast_unsigned()
            }
        }
    }
}

/// Returns a commit of an entity that has a number as its key, and the number 0 as its state.
pub(crate) fn commit(kind: &Arc<str>, key: u64, version: u64, rows: AuxiliaryRows) -> Commit {
    let kind = Arc::clone(kind);
    let key = encode_value(&key).unwrap()[..].into();
    let row = Row {
        key: Key { kind, key },
        version: Version::new(version),
        format: 0,
        due: None,
        data: Some(encode_value(&0).unwrap()),
    };
    let auxiliary = Some(Arc::new(rows));
    Commit { row, auxiliary }
}
