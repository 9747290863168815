//! `OperatorNotice`: a row with which a tool tells the nodes what an operator has done. One of them
//! logs it, and each ends the server of a state that is deleted.
//!
//! The notice of a deletion is written before the deletion, and stays for a minute, so an
//! interrupted tool leaves no server that answers from the deleted state. A node only ends a server
//! if it finds that deletion, and only once for each notice, so the next life of the key is safe.
//! After five refused deletions, another notice keeps the server from starting for 2 s, because a
//! busy server would win each race.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_core::id::EncodedKey;
use noex_core::sorted::SortedMap;
use noex_core::{EventKind, report};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use crate::backend::{BackendError, CLAIMS, Key, LeaseId, Replacement, Row, StoredTime, Version};
use crate::blame::Eviction;
use crate::leases::{Lease, NOTICE};
use crate::scans::{Scanner, Sought};

/// For how long the notice of a deletion stays. A node that has not read the store for this long
/// has lost its lease, or can't start or change a server either.
const DELETION_TIME: Duration = Duration::from_mins(1);

/// For how long a busy server is kept from starting, and how often its node tries to end it.
const HOLD_TIME: Duration = Duration::from_secs(2);
const HOLD_INTERVAL: Duration = Duration::from_millis(20);

/// Keeps the servers of a key from starting on this node, for as long as it exists.
pub(crate) struct Hold<'a>(&'a Lease, &'a Key);

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename = "Notice", default)]
pub(crate) struct OperatorNotice {
    /// What is to be logged. It is `None` once a node has done that.
    pub(crate) change: Option<String>,
    /// The login name of the operator.
    pub(crate) user: Option<String>,
    /// The kind and the key of a state that is being deleted.
    pub(crate) deleted: Option<(String, Bytes)>,
    /// Whether its server commits too often for that, and must be kept from starting.
    pub(crate) is_busy: bool,
}

/// What a node remembers of the notice of a deletion.
struct Seen {
    since: Instant,
    /// Whether this node has found the state deleted, or has held its busy server back.
    is_handled: bool,
}

impl OperatorNotice {
    /// Returns its row. That has an alarm which is always due, so the scan of each node finds it.
    pub(crate) fn row(&self, lease: LeaseId, now: StoredTime) -> Row {
        let data = self.encode();
        let hash = blake3::hash(&data);
        let [now, lease] = [now.as_millis(), lease.get()].map(u64::to_be_bytes);
        let key = Key::claim(&[&[NOTICE][..], &now, &lease, &hash.as_bytes()[..8]].concat());
        Row {
            due: Some(StoredTime::from_millis(1)),
            data: Some(data),
            ..Row::deleted(key, Version::FIRST)
        }
    }

    fn encode(&self) -> Bytes {
        encode_value(self).expect("plain data can be encoded")
    }
}

impl<'a> Hold<'a> {
    /// Ends the server of `key`, and waits until its writes have an outcome. Returns `None` if it
    /// does not run here, or that takes long.
    pub(crate) async fn take(lease: &'a Lease, key: &'a Key) -> Option<Self> {
        let mut pid = lease.server_of(key)?;
        let began = Instant::now();
        while began.elapsed() < HOLD_TIME {
            lease.node.end_process(pid, Eviction::Deleted.into());
            // The next server can be faster.
            match timeout(HOLD_INTERVAL, lease.lock_key(key, pid)).await {
                Ok(locked) => return locked.ok().map(|()| Self(lease, key)),
                Err(_elapsed) => pid = lease.server_of(key).unwrap_or(pid),
            }
        }
        None
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.0.unlock_key(self.1);
    }
}

pub(super) async fn watch_notices(lease: &Lease, scanner: &Scanner) -> Infallible {
    let has_other_clients = lease.backend().lock_timeouts().is_some();
    let mut seen = SortedMap::new();
    // A tool can only write a file while no node has it, so one pass finds all its notices.
    while has_other_clients || !lease.is_shared() {
        let mut pass = scanner.next_pass(&lease.node, CLAIMS, Sought::Alarms).await;
        while let Some(page) = pass.next_page().await {
            let keys = Vec::from_iter(page.iter().map(|notice| Key::claim(&notice.key.0)));
            let _the_next_pass_finds_them = handle_all(lease, &keys, &mut seen).await;
        }
        seen.retain(|_, notice: &mut Seen| notice.since.elapsed() < 2 * DELETION_TIME);
        if !has_other_clients {
            break;
        }
    }
    pending().await
}

/// Ends the server of `key` on this node, if a tool has deleted its state. Returns `false` if the
/// store has no such deletion.
pub(crate) async fn end_deleted(lease: &Lease, key: &Key) -> Result<bool, BackendError> {
    let stored = lease.read(key.clone()).await?;
    let is_deleted =
        stored.is_some_and(|stored| stored.row.data.is_none() && stored.lease.is_none());
    // A server may have loaded the state during the read. If it has found none, its end does no
    // harm.
    if is_deleted && let Some(pid) = lease.server_of(key) {
        lease.node.end_process(pid, Eviction::Deleted.into());
    }
    Ok(is_deleted)
}

async fn handle_all(
    lease: &Lease,
    keys: &[Key],
    seen: &mut SortedMap<EncodedKey, Seen>,
) -> Result<(), BackendError> {
    let mut replacements = Vec::new();
    for old in lease.backend().read(keys).await?.into_iter().flatten() {
        let old = old.row;
        let Some(data) = &old.data else { continue };
        let mut notice: OperatorNotice = decode_value(data).unwrap_or_default();

        // It is logged before it is changed. So two nodes can log it, but no crash loses the line.
        let change = notice.change.take();
        if let Some(change) = &change {
            let user = notice.user.as_deref();
            report!(
                info,
                lease.node,
                EventKind::OperatorAction,
                change,
                user,
                "action requested through `noex store`"
            );
        }

        let mut is_needed = false;
        if let Some((kind, key)) = &notice.deleted {
            let known = seen.entry(old.key.key.clone()).or_insert_with(|| Seen {
                since: Instant::now(),
                is_handled: false,
            });
            let key = Key::new(kind.as_str(), key[..].into());
            if notice.is_busy && !known.is_handled {
                known.is_handled = true;
                if let Some(_hold) = Hold::take(lease, &key).await {
                    sleep(HOLD_TIME).await;
                }
            }
            known.is_handled = known.is_handled || end_deleted(lease, &key).await?;
            is_needed = known.since.elapsed() < DELETION_TIME;
        }

        let mut new = Row::deleted(old.key.clone(), old.version.next());
        if is_needed {
            (new.due, new.data) = (old.due, Some(notice.encode()));
        }
        if change.is_some() || !is_needed {
            replacements.push(Replacement::new(old, new, None));
        }
    }
    if !replacements.is_empty() {
        lease
            .backend()
            .replace(lease.number, replacements.into())
            .await?;
    }
    Ok(())
}
