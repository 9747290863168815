//! `StoredList`: the copy of the list in the store, with one row for each page.

use std::sync::Arc;

use noex_core::codec::{decode_value, encode_value};
use noex_core::sorted::SortedSet;
use noex_core::{ExitReason, LocalNode, task};
use noex_durable::backend::{DYNAMIC_CHILDREN as KIND, Key, Row, Version};
use noex_durable::{Claim, States, Store, encode_key};
use tokio::sync::RwLock;

use super::list::{List, PAGES};
use super::names::coordinator_name;
use super::page::Page;

/// Returns the stored states of a dynamic supervisor.
pub(crate) fn states_of(supervisor: &str) -> Vec<States> {
    let state = |number| States {
        kind: KIND.into(),
        name: Some(row_name(supervisor, number).into()),
    };
    (0..PAGES).map(state).collect()
}

pub(super) struct StoredList {
    node: LocalNode,
    claim: Claim,
    keys: Vec<Key>,
    versions: Vec<Version>,
}

/// Each write of a node shares this lock. The claim does not keep a restarted coordinator from
/// reading while a write of its predecessor on the same node is still open.
#[derive(Default)]
struct OpenWrites(Arc<RwLock<()>>);

impl StoredList {
    pub(super) async fn load(
        node: &LocalNode,
        store: &Store,
        supervisor: &str,
    ) -> Result<(Self, Vec<Page>), ExitReason> {
        let item = coordinator_name(supervisor);
        let claim = store.claim(&item).await.map_err(ExitReason::error)?;
        drop(node.extension_or_default::<OpenWrites>().0.write().await);

        let mut keys = Vec::new();
        for number in 0..PAGES {
            let key = encode_key(&row_name(supervisor, number)).map_err(ExitReason::error)?;
            keys.push(Key::new(KIND, key));
        }

        let rows = claim.read_rows(keys.clone()).await;
        let mut versions = vec![Version::NONE; PAGES];
        let mut pages = vec![Page::default(); PAGES];
        for (number, row) in rows.map_err(ExitReason::error)?.into_iter().enumerate() {
            let Some(row) = row else { continue };
            versions[number] = row.version;
            pages[number] = decode(&row).map_err(|cause| {
                let name = row_name(supervisor, number);
                ExitReason::error(format!(
                    "the state {KIND} {name:?} can't be loaded: {cause}"
                ))
            })?;
        }

        let stored = Self {
            node: node.clone(),
            claim,
            keys,
            versions,
        };
        Ok((stored, pages))
    }

    /// Fails if a row is not the one that was last read or written, as after a failover of the
    /// database. The next coordinator then repairs it from the replicas.
    pub(super) async fn verify(&self) -> Result<(), ExitReason> {
        let rows = self.claim.read_rows(self.keys.clone()).await;
        for (row, version) in rows.map_err(ExitReason::error)?.iter().zip(&self.versions) {
            if row.as_ref().map_or(Version::NONE, |row| row.version) != *version {
                return Err(ExitReason::error(
                    "the stored list of children has changed: merging it with the lists of the hosts",
                ));
            }
        }
        Ok(())
    }

    /// Writes the pages with these `numbers`. After an error, the list must be loaded again.
    pub(super) async fn write(
        &mut self,
        list: &List,
        numbers: SortedSet<usize>,
    ) -> Result<(), ExitReason> {
        let mut rows = Vec::new();
        for number in numbers {
            let data = encode_value(list.page(number)).map_err(ExitReason::error)?;
            let version = self.versions[number].next();
            self.versions[number] = version;
            rows.push(Row::plain(self.keys[number].clone(), version, Some(data)));
        }

        // The task keeps the claim until the rows have an outcome, even if the coordinator is killed.
        let claim = self.claim.clone();
        let writes = self.node.extension_or_default::<OpenWrites>();
        let open = Arc::clone(&writes.0).read_owned().await;
        // A panic is returned as an error.
        let written = task::spawn(&self.node, async move {
            let _open = open;
            claim.write_rows(rows).await.map_err(ExitReason::error)
        });
        written.await.map_err(ExitReason::error)?
    }
}

fn row_name(supervisor: &str, number: usize) -> String {
    format!("{supervisor}/{number}")
}

fn decode(row: &Row) -> Result<Page, String> {
    match &row.data {
        None => Ok(Page::default()),
        Some(_) if row.format > 0 => Err("a newer release of noex has written it".to_owned()),
        Some(data) => decode_value(data).map_err(|error| error.to_string()),
    }
}
