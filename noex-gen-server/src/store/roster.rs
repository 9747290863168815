//! The roster: a row for each lease, which says to which cluster its node belongs.
//!
//! Two clusters with one store wait for each other's claims. A node is refused if a running node
//! has another cluster name, because these two can never join. Two clusters with the same name look
//! like the sides of a partition, so they are only logged.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use noex_core::Creation;
use noex_core::codec::{decode_value, encode_value};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::backend::{BackendError, Key, Row, Scan, StateInfo, StoredRow};
use super::claim::{CLAIMS, ROSTER, reserved_key};
use super::handle::StoreError;
use super::lease::Lease;

/// How often a starting node checks whether the lease of another cluster is renewed or has expired,
/// and for how long.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// How often a node looks for leases of nodes that it has never seen in its cluster.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);

/// How often such a lease is seen before it is logged. Its node may still be joining.
const SIGHTINGS_MAX: u32 = 3;

const PAGE_SIZE: usize = 1_000;

/// The name of a node's cluster. A node without this extension has no network. It is not in the
/// roster, and is never refused.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct ClusterName(pub String);

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    cluster: String,
    node: String,
    creation: Creation,
}

impl Entry {
    /// Returns the entry of this node, if it needs one.
    fn own(lease: &Lease) -> Option<Self> {
        let cluster = lease.node.extension::<ClusterName>()?;
        lease.is_shared().then(|| Self {
            cluster: cluster.0.clone(),
            node: lease.node.id().to_string(),
            creation: lease.node.creation(),
        })
    }

    fn of(stored: &StoredRow) -> Option<Self> {
        decode_value(stored.row.data.as_ref()?).ok()
    }
}

/// Fails if a node of a cluster with another name renews its lease. `lease` must be running.
pub(super) async fn check(lease: &Lease) -> Result<(), StoreError> {
    let Some(own) = Entry::own(lease) else {
        return Ok(());
    };
    let other = timeout(CHECK_TIMEOUT, other_cluster(lease, &own)).await;
    let no_answer = |_elapsed| StoreError::Unavailable("the lease was not renewed".into());
    other.map_err(no_answer)??.map_or(Ok(()), |other| {
        Err(StoreError::Invalid(format!(
            "the cluster {:?} uses this store (node {:?}), but this node belongs to {:?}: give \
             each cluster its own database or schema; to rename one, stop all its nodes first",
            other.cluster, other.node, own.cluster
        )))
    })
}

/// Adds this node to the roster, removes the nodes whose leases have ended, and then logs the nodes
/// that use the store without being in this cluster.
pub(super) async fn keep(lease: &Lease) -> Infallible {
    if let Some(own) = Entry::own(lease) {
        let row = Row {
            key: reserved_key(ROSTER, lease.number),
            version: 1,
            format: 0,
            due: None,
            data: Some(encode_value(&own).expect("plain data can be encoded")),
        };
        let _has_outcome = lease.write_and_wait(row).await;
        // After an error, the rows stay until the next node starts.
        let rows = rows(lease).await.unwrap_or_default();
        let has_ended = |it: &StoredRow| it.lease.is_none() && Entry::of(it).is_some();
        for StoredRow { row, .. } in rows.into_iter().filter(has_ended) {
            let (version, data) = (row.version + 1, None);
            let deleted = Row {
                version,
                data,
                ..row
            };
            let _maybe_by_another_node = lease.write_and_wait(deleted).await;
        }
        let _lease_has_ended = watch(lease, &own).await;
    }
    pending().await
}

/// Waits until each node of another cluster has lost its lease, or one has renewed it.
async fn other_cluster(lease: &Lease, own: &Entry) -> Result<Option<Entry>, BackendError> {
    let rows = rows(lease).await?;
    let entries = rows.iter().filter_map(|it| it.lease.zip(Entry::of(it)));
    let mut others: BTreeMap<_, _> = entries.filter(|it| it.1.cluster != own.cluster).collect();
    let mut first_beats = BTreeMap::new();
    while !others.is_empty() {
        sleep(CHECK_INTERVAL).await;
        let Some(beats) = lease.beats() else { continue };
        others.retain(|other, _| beats.contains_key(other));
        for (other, beat) in beats {
            if *first_beats.entry(other).or_insert(beat) != beat && others.contains_key(&other) {
                return Ok(others.remove(&other));
            }
        }
    }
    Ok(None)
}

async fn watch(lease: &Lease, own: &Entry) -> Result<Infallible, BackendError> {
    let mut sightings = BTreeMap::new();
    loop {
        sleep(WATCH_INTERVAL).await;
        let Some(beats) = lease.beats() else { continue };
        sightings.retain(|other, _| beats.contains_key(other));
        for other in beats.into_keys().filter(|it| *it != lease.number) {
            let count = sightings.entry(other).or_insert(0);
            if *count == SIGHTINGS_MAX {
                continue;
            }
            // A node without a network, or of an older release, has no entry.
            let stored = lease.read(reserved_key(ROSTER, other)).await?;
            let Some(entry) = stored.as_ref().and_then(Entry::of) else {
                continue;
            };
            if lease.node.node_of(entry.creation).is_some() {
                *count = SIGHTINGS_MAX;
                continue;
            }
            *count += 1;
            if *count == SIGHTINGS_MAX {
                tracing::error!(
                    other = entry.node,
                    other_cluster = entry.cluster,
                    cluster = own.cluster,
                    "a node outside of this cluster uses the same store: durable servers that it \
                     runs can't start here; if it should be a member, check its seeds, its secret \
                     and the network; otherwise give each cluster its own database or schema"
                );
            }
        }
    }
}

/// Returns the rows of the roster, and the few reserved rows whose keys come after them.
async fn rows(lease: &Lease) -> Result<Vec<StoredRow>, BackendError> {
    let mut scan = Scan {
        kind: CLAIMS.into(),
        due_by: None,
        after: Some(StateInfo {
            key: [ROSTER][..].into(),
            ..StateInfo::default()
        }),
        limit: PAGE_SIZE,
    };
    let mut rows = Vec::new();
    loop {
        let mut page = lease.backend().scan(&scan).await?;
        let key = |it: &StateInfo| Key {
            kind: CLAIMS.into(),
            key: it.key.clone(),
        };
        let keys: Vec<_> = page.iter().map(key).collect();
        if !keys.is_empty() {
            rows.extend(lease.backend().read(&keys).await?.into_iter().flatten());
        }
        if page.len() < PAGE_SIZE {
            return Ok(rows);
        }
        scan.after = page.pop();
    }
}
