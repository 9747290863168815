//! `News`: the message that brings the entries of a commit to the nodes that follow the log.
//!
//! Each followed log has a group. Its members are the store servers of those nodes.

use bytes::Bytes;
use noex_core::{LocalNode, Pid};
use noex_registry::Registry;
use serde::{Deserialize, Serialize};

use crate::backend::Key;
use crate::backend::auxiliary::{AuxiliaryRows, is_large};
use crate::backend::auxiliary_tables::page_of;
use crate::leases::Lease;

/// The local name and the protocol name of the server that takes the news for its node.
pub(crate) const STORE_SERVER: &str = "noex.store";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct News {
    /// The id of the sender's store.
    store: u64,
    kind: String,
    key: Bytes,
    /// The first entries of the commit, within the limits of a page, and before any large one.
    entries: Vec<(u64, Bytes)>,
    /// The number after the last entry of the commit, or its trim if that is higher.
    next: u64,
}

/// The key of a log, entries, and the next number.
type Opened = (Key, Vec<(u64, Bytes)>, u64);

impl News {
    /// Tells the members of `group` what `commits`, which are stored, have done to the log.
    pub(crate) fn publish<'a>(
        lease: &Lease,
        key: &Key,
        group: &str,
        commits: impl Iterator<Item = &'a AuxiliaryRows> + Clone,
        send: fn(&LocalNode, Pid, Self),
    ) {
        let node = &lease.node;
        let Some(next) = commits.clone().filter_map(end_of).max() else {
            return;
        };
        let Some(registry) = Registry::of(node) else {
            return;
        };
        let members = registry.members(group);
        if members.is_empty() {
            return;
        }

        let entries = commits.flat_map(|rows| &rows.entries);
        // A node reads a large entry when a follower has room for it. Copies for all nodes would fill
        // the lanes and the mailboxes, which the news of other logs need.
        let entries = entries.take_while(|(_, data)| !is_large(data.len()));
        let news = Self {
            store: lease.backend().id(),
            kind: key.kind.to_string(),
            key: Bytes::copy_from_slice(&key.key.0),
            entries: page_of(entries.cloned(), |(_, data)| data.len()),
            next,
        };
        for member in members {
            send(node, member, news.clone());
        }
    }

    /// Returns `None` if the message is not about the store `store_id`, or is not well-formed.
    pub(super) fn open(self, store_id: u64) -> Option<Opened> {
        let follows = |one: &(u64, Bytes), next: &(u64, Bytes)| one.0 < next.0;
        let is_valid = self.entries.is_sorted_by(follows) && self.store == store_id;
        let key = Key::new(self.kind, self.key[..].into());
        if is_valid {
            Some((key, self.entries, self.next))
        } else {
            None
        }
    }
}

/// Returns a number that the log has reached with `rows`, if they change it.
fn end_of(rows: &AuxiliaryRows) -> Option<u64> {
    let after_entries = rows.entries.last().map(|(number, _)| number + 1);
    after_entries.max(rows.first)
}

/// Returns the name of the group of a log. Two logs may share it, because a message has the key.
pub(crate) fn group_of(key: &Key) -> Box<str> {
    let mut hasher = blake3::Hasher::new();
    hasher.update(key.kind.as_bytes()).update(&[0xff]);
    let hash = hasher.update(&key.key.0).finalize().to_hex();
    format!("noex.log:{}", &hash[..16]).into()
}

pub(super) fn join(node: &LocalNode, key: &Key) {
    if let Some(registry) = Registry::of(node)
        && let Some(pid) = node.whereis(STORE_SERVER)
    {
        let _process_has_ended = registry.join(&group_of(key), pid);
    }
}

pub(super) fn leave(node: &LocalNode, key: &Key) {
    if let Some(registry) = Registry::of(node)
        && let Some(pid) = node.whereis(STORE_SERVER)
    {
        let _was_member = registry.leave(&group_of(key), pid);
    }
}
