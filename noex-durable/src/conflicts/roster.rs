//! The roster: rows that say to which cluster the node of each lease belongs, and which hosts it
//! has.
//!
//! Two clusters can use one store, unless they run the same servers: then they would wait for each
//! other's claims. Clusters with different names can never join, so the host or the server that
//! comes second is refused. Clusters with the same name look like the sides of a partition, or like
//! a node that has not joined yet, so they are [joined](super::joiner), or only logged.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, LocalNode, report};
use noex_registry::{Counting, Registry};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::joiner::Joiner;
use super::own_hosts::OwnHosts;
use super::subjects::States;
use crate::backend::{
    BackendError, CLAIMS, Key, LeaseId, Row, Scan, StateInfo, StoreError, StoredRow, Version,
};
use crate::leases::{Lease, ROSTER, reserved_key};

/// How often a starting host checks whether the lease of another cluster is renewed or has expired.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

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

/// The row of a node. Its key is that of the lease. The key of a host's row continues with the name
/// of the host, and its data is a list of [`States`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(super) cluster: String,
    pub(super) node: String,
    pub(super) creation: Creation,
    /// When the lease began, by the wall clock of its node. Older releases don't write it.
    #[serde(default)]
    pub(super) since: Duration,
    /// Whether the node counts in a partition. Older releases don't write it.
    #[serde(default)]
    pub(super) counts: Counting,
}

/// How the node of another lease is related to this one.
#[derive(Debug, Default)]
pub(crate) enum Relation {
    /// One of the nodes has no network.
    #[default]
    Unknown,
    Member,
    /// The node has the same cluster name, but is not up.
    Stranger(Entry),
    OtherCluster(Entry),
}

/// Tells a running node from one that has crashed, but still has a lease.
#[derive(Debug, Default)]
pub(crate) struct Renewals(SortedMap<LeaseId, u64>);

/// The extension of a node with the nodes of its cluster name, as of its last listing of the roster.
#[derive(Debug, Default)]
struct LastListing(Mutex<Option<SortedMap<LeaseId, Creation>>>);

impl Entry {
    /// Returns the entry of this node, if it needs one.
    pub(crate) fn own(lease: &Lease) -> Option<Self> {
        let cluster = lease.node.extension::<ClusterName>()?;
        if !lease.is_shared() {
            return None;
        }
        let counts = Registry::of(&lease.node).map(|registry| registry.counting());
        Some(Self {
            cluster: cluster.0.clone(),
            node: lease.node.id().to_string(),
            creation: lease.node.creation(),
            since: lease.since,
            counts: counts.unwrap_or_default(),
        })
    }

    /// Returns the error for a host or an item that the node of this entry runs too.
    pub(crate) fn refusal(&self, name: &str) -> StoreError {
        StoreError::Invalid(format!(
            "the cluster {:?} runs {name:?} with this store (node {:?}), and this node has another \
             cluster name: give each cluster its own database or schema; to rename a cluster, stop \
             all its nodes first",
            self.cluster, self.node
        ))
    }
}

impl Relation {
    pub(crate) async fn to(other: LeaseId, lease: &Lease) -> Result<Self, BackendError> {
        let Some(own) = Entry::own(lease) else {
            return Ok(Self::Unknown);
        };
        let stored = lease.read(reserved_key(ROSTER, other)).await?;
        Ok(match stored.as_ref().and_then(value_of::<Entry>) {
            None => Self::Unknown,
            Some(entry) if entry.cluster != own.cluster => Self::OtherCluster(entry),
            Some(entry) if lease.node.node_of(entry.creation).is_some() => Self::Member,
            Some(entry) => Self::Stranger(entry),
        })
    }
}

impl Renewals {
    /// Returns `true` if the lease `other` was renewed since the previous call.
    pub(crate) fn is_renewed(&mut self, other: LeaseId, lease: &Lease) -> bool {
        let Some(beats) = lease.beats() else {
            return false;
        };
        let Some(&beat) = beats.get(&other) else {
            return false;
        };
        let previous = self.0.insert(other, beat);
        previous.is_some_and(|previous| previous != beat)
    }
}

/// Adds a host of this node to the roster. Returns a running node of another cluster instead, if
/// that node has a host with some of these `states`.
pub(crate) async fn add_host(
    lease: &Lease,
    name: &str,
    states: &[States],
) -> Result<Option<Entry>, BackendError> {
    let Some(own) = Entry::own(lease) else {
        return Ok(None);
    };
    // A host that is refused here has written nothing that could refuse another one.
    if let Some(rival) = rival(lease, &own, name, states).await? {
        return Ok(Some(rival));
    }
    let key = host_key(lease.number, name);
    let node = write(lease, reserved_key(ROSTER, lease.number), encode(&own));
    let (_merged_with_queued_row, host) =
        tokio::join!(node, write(lease, key.clone(), encode(states)));
    host?;
    // Of two hosts that start at the same time, at least one sees the row of the other now.
    let rival = rival(lease, &own, name, states).await?;
    if rival.is_some() {
        write(lease, key, None).await?;
    }
    Ok(rival)
}

/// Removes a host of this node from the roster.
pub(crate) async fn remove_host(lease: &Lease, name: &str) -> Result<(), BackendError> {
    if Entry::own(lease).is_none() {
        return Ok(());
    }
    write(lease, host_key(lease.number, name), None).await
}

/// Adds this node and its `hosts` to the roster, removes the nodes without a lease, and then joins or
/// logs the nodes that use the store without being in this cluster.
pub(crate) async fn keep(lease: &Lease, hosts: &OwnHosts) -> Infallible {
    if let Some(own) = Entry::own(lease) {
        let names = hosts.names();
        let _has_outcome = write(lease, reserved_key(ROSTER, lease.number), encode(&own)).await;
        for name in names {
            // The host may have ended during the previous writes.
            let Some(states) = hosts.states(&name) else {
                continue;
            };
            let _has_outcome = write(lease, host_key(lease.number, &name), encode(&*states)).await;
        }
        let watching = async {
            let _left_to_the_next_node = remove_ended(lease).await;
            let _lease_has_ended = watch(lease, &own).await;
        };
        tokio::select! {
            biased;
            () = watching => {}
            never = Box::pin(Joiner::keep(lease, &own, hosts)) => match never {},
        }
    }
    pending().await
}

/// Waits until each node of another cluster that has some of these states has lost its lease, or
/// one has renewed it.
async fn rival(
    lease: &Lease,
    own: &Entry,
    name: &str,
    states: &[States],
) -> Result<Option<Entry>, BackendError> {
    let states = SortedSet::from_iter(states);
    let mut renewals = Renewals::default();
    loop {
        let mut is_undecided = false;
        for stored in nodes(lease, &list(lease).await?).await? {
            let (Some(other), Some(entry)) = (stored.lease, value_of::<Entry>(&stored)) else {
                continue;
            };
            if entry.cluster == own.cluster {
                continue;
            }

            let host = lease.read(host_key(other, name)).await?;
            let theirs = host.as_ref().and_then(value_of::<Vec<States>>);
            if theirs
                .unwrap_or_default()
                .iter()
                .any(|theirs| states.contains(theirs))
            {
                if renewals.is_renewed(other, lease) {
                    return Ok(Some(entry));
                }
                is_undecided = true;
            }
        }

        if !is_undecided {
            return Ok(None);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

pub(super) async fn remove_ended(lease: &Lease) -> Result<(), BackendError> {
    let rows = list(lease).await?;
    let nodes = nodes(lease, &rows).await?;
    for node in nodes {
        // The row of the node goes last, because the rows of its hosts are found by it.
        for StateInfo { key, version, .. } in rows.iter().rev() {
            if node.lease.is_none() && key.0.starts_with(&node.row.key.key.0) {
                let deleted = Row::deleted(Key::claim(&key.0), Version::new(*version).next());
                let _maybe_by_another_node = lease.write_and_wait(deleted).await;
            }
        }
    }
    Ok(())
}

async fn watch(lease: &Lease, own: &Entry) -> Result<Infallible, BackendError> {
    let mut sightings = SortedMap::new();
    loop {
        lease.node.sleep_or_rest(WATCH_INTERVAL).await;
        let Some(beats) = lease.beats() else { continue };
        sightings.retain(|other, _| beats.contains_key(other));

        for other in beats.into_keys().filter(|other| *other != lease.number) {
            let count = sightings.entry(other).or_insert(0);
            if *count == SIGHTINGS_MAX {
                continue;
            }
            *count = match Relation::to(other, lease).await? {
                Relation::Unknown => *count,
                Relation::Member => SIGHTINGS_MAX,
                Relation::Stranger(_) if *count + 1 < SIGHTINGS_MAX => *count + 1,
                Relation::Stranger(entry) => {
                    report!(
                        error,
                        EventKind::StoreShared,
                        own = own.node,
                        other = entry.node,
                        cluster = own.cluster,
                        "a node outside of this cluster uses the same store, and has the same \
                         cluster name: servers that it runs can't start here; if it should be a \
                         member, check its seeds, its secret and the network; otherwise give each \
                         cluster its own database or schema"
                    );
                    SIGHTINGS_MAX
                }
                Relation::OtherCluster(entry) => {
                    report!(
                        warn,
                        EventKind::StoreShared,
                        other = entry.node,
                        other_cluster = entry.cluster,
                        cluster = own.cluster,
                        "another cluster uses the same store: a server that both want to run is \
                         refused in one of them; give each cluster its own database or schema"
                    );
                    SIGHTINGS_MAX
                }
            };
        }
    }
}

/// Lists the rows of the roster, in the order of their keys.
pub(super) async fn list(lease: &Lease) -> Result<Vec<StateInfo>, BackendError> {
    let mut rows = Vec::new();
    let mut scan = Scan::first_states(CLAIMS.into(), PAGE_SIZE);
    scan.after = Some(StateInfo {
        key: [ROSTER][..].into(),
        ..StateInfo::default()
    });
    loop {
        let page = lease.backend().scan(&scan).await?;
        let is_last = page.len() < PAGE_SIZE;
        scan.after = page.last().cloned();
        rows.extend(page);
        if is_last {
            return Ok(rows);
        }
    }
}

/// Reads those of the `rows` that belong to a node, and not to a host.
pub(super) async fn nodes(
    lease: &Lease,
    rows: &[StateInfo],
) -> Result<Vec<StoredRow>, BackendError> {
    let size = reserved_key(ROSTER, LeaseId::new(0)).key.0.len();
    let keys: Vec<_> = rows
        .iter()
        .filter(|row| row.key.0.len() == size)
        .map(|row| Key::claim(&row.key.0))
        .collect();
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let stored = lease.backend().read(&keys).await?;
    let nodes = Vec::from_iter(stored.into_iter().flatten());
    remember(lease, &nodes);
    Ok(nodes)
}

fn remember(lease: &Lease, nodes: &[StoredRow]) {
    let Some(cluster) = lease.node.extension::<ClusterName>() else {
        return;
    };
    let mut listed = SortedMap::new();
    for stored in nodes {
        if let Some(number) = stored.lease
            && let Some(entry) = value_of::<Entry>(stored)
            && entry.cluster == cluster.0
        {
            listed.insert(number, entry.creation);
        }
    }
    *lease.node.extension_or_default::<LastListing>().0.lock() = Some(listed);
}

/// Returns `false` if all nodes with this cluster name in the last listing have connected to `node`,
/// or have lost their leases. `beats` has the current leases, if they are known.
pub(super) fn may_have_strangers(
    node: &LocalNode,
    beats: Option<&SortedMap<LeaseId, u64>>,
) -> bool {
    if node.extension::<ClusterName>().is_none() {
        return false;
    }
    let listed = node.extension_or_default::<LastListing>().0.lock().clone();
    let Some(listed) = listed else {
        return true;
    };
    listed.iter().any(|(number, creation)| {
        node.last_id_of(*creation).is_none() && beats.is_none_or(|beats| beats.contains_key(number))
    })
}

/// Writes a row of this lease. It needs no new version, because no other lease writes it.
async fn write(lease: &Lease, key: Key, data: Option<Bytes>) -> Result<(), BackendError> {
    let row = Row::plain(key, Version::FIRST, data);
    match lease.write_and_wait(row).await {
        Some(true) => Ok(()),
        Some(false) | None => Err(BackendError::Unavailable("not written".into())),
    }
}

pub(super) fn host_key(lease: LeaseId, name: &str) -> Key {
    key_below(lease, name.as_bytes())
}

/// Returns the key of the row of the node with this lease, followed by `suffix`.
pub(crate) fn key_below(lease: LeaseId, suffix: &[u8]) -> Key {
    Key::claim(&[&reserved_key(ROSTER, lease).key.0[..], suffix].concat())
}

pub(crate) fn encode(value: &(impl Serialize + ?Sized)) -> Option<Bytes> {
    Some(encode_value(value).expect("plain data can be encoded"))
}

pub(crate) fn value_of<T: DeserializeOwned>(stored: &StoredRow) -> Option<T> {
    decode_value(stored.row.data.as_ref()?).ok()
}
