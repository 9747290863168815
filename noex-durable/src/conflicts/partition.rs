//! `Partition`: leaves the items of a host to a better [`Side`] of a network partition.
//!
//! The claims keep an item from running twice, but each side would take those that it asks for
//! first, and neither could serve all keys. So the worse side ends the servers of its hosts, and
//! takes no claims for them until the partition is over or the other side has lost its leases.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{EventKind, LocalNode, Pid, report, task};
use noex_gen_server::entity::protocol_id;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::joiner::Joiner;
use super::newcomer::Newcomer;
use super::roster::Entry;
use super::side::{LeaseStarts, Side};
use super::{Conflicts, roster};
use crate::backend::{BackendError, Key, LeaseId, Row, Version};
use crate::blame::Eviction;
use crate::leases::Lease;

/// How often the sides are compared. This needs no request while all nodes with a lease are up.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(crate) struct Partition {
    hosts: Mutex<SortedMap<Pid, Arc<Host>>>,
    /// The hosts that leave their items to another side.
    yielding: watch::Sender<Vec<Arc<Host>>>,
}

#[derive(Debug)]
struct Host {
    name: Arc<str>,
    items: Items,
    /// The hash of `items`. A host only yields to one that can run all of them.
    hash: u64,
    /// Whether the host is new, and has yet to be compared with nodes that have never connected.
    is_undecided: AtomicBool,
}

#[derive(Debug)]
enum Items {
    Fixed(BTreeSet<Arc<str>>),
    /// All names with this prefix.
    Dynamic(String),
}

impl Conflicts {
    /// Records that the process `pid` is the host `name`, which runs these `items` unless a better
    /// side of a network partition does.
    pub fn add_items(&self, node: &LocalNode, pid: Pid, name: Arc<str>, items: BTreeSet<Arc<str>>) {
        if items.is_empty() {
            return;
        }
        let names = Vec::from_iter(items.iter().map(|item| &**item));
        let hash = protocol_id(&names.join("\0"));
        let items = Items::Fixed(items);
        self.add_partition_host(node, pid, name, items, hash);
    }

    /// Like [`add_items`](Self::add_items), for a host that can run any item below its name.
    pub fn add_dynamic_items(&self, node: &LocalNode, pid: Pid, name: Arc<str>) {
        let prefix = format!("{name}/");
        let hash = protocol_id(&prefix);
        let items = Items::Dynamic(prefix);
        self.add_partition_host(node, pid, name, items, hash);
    }

    fn add_partition_host(
        &self,
        node: &LocalNode,
        pid: Pid,
        name: Arc<str>,
        items: Items,
        hash: u64,
    ) {
        if !self.leases.backend().is_shared() {
            return;
        }
        let partition = Arc::clone(&self.partition);
        let ended = node.ended(pid);
        let beats = self.leases.lease().and_then(|lease| lease.beats());
        let is_undecided = roster::may_have_strangers(node, beats.as_ref()).into();
        let host = Arc::new(Host {
            name,
            items,
            hash,
            is_undecided,
        });
        partition.hosts.lock().insert(pid, host);
        // This only removes an entry, so it can't panic.
        drop(task::spawn(node, async move {
            ended.await;
            partition.hosts.lock().remove(&pid);
        }));
    }

    /// Returns `true` until each new host knows whether a node that this one can't reach runs its
    /// items. After that, [`is_yielding`](Self::is_yielding) has the answer.
    #[must_use]
    pub fn may_have_to_yield(&self) -> bool {
        let hosts = self.partition.hosts.lock();
        hosts
            .values()
            .any(|host| host.is_undecided.load(Ordering::Acquire))
    }

    /// Returns `true` while this node leaves the items of a host to nodes that it can't reach.
    #[must_use]
    pub fn is_yielding(&self) -> bool {
        !self.partition.yielding.borrow().is_empty()
    }
}

impl Partition {
    /// Waits until this node leaves `item` to another side.
    pub(crate) async fn yields(&self, item: &str) {
        let mut hosts = self.yielding.subscribe();
        drop(hosts.wait_for(|hosts| has_item(hosts, item)).await);
    }

    /// Waits while this node leaves `item` to another side.
    pub(crate) async fn resumes(&self, item: &str) {
        let mut hosts = self.yielding.subscribe();
        drop(hosts.wait_for(|hosts| !has_item(hosts, item)).await);
    }

    /// Compares the sides for as long as `lease` lasts.
    pub(crate) async fn keep(&self, lease: &Lease) -> Infallible {
        if let Some(own) = Entry::own(lease) {
            let _lease_has_ended = self.compare_forever(lease, own).await;
        }
        pending().await
    }

    async fn compare_forever(&self, lease: &Lease, own: Entry) -> Result<Infallible, BackendError> {
        let mut rows = Rows {
            lease,
            nodes: [(lease.number, own.clone())].into(),
            own,
            written: None,
            with_side: SortedSet::new(),
            version: Version::NONE,
        };
        let mut newcomer = Newcomer::default();
        loop {
            lease.node.sleep_or_rest(CHECK_INTERVAL).await;
            // Without the other leases, a host that yields would seem to be alone.
            let Some(beats) = lease.beats() else { continue };
            let hosts = Vec::from_iter(self.hosts.lock().values().cloned());
            let lost = rows
                .compare(hosts.iter().map(|host| host.hash).collect())
                .await?;
            let mut yielding = hosts.clone();
            yielding.retain(|host| lost.contains_key(&host.hash));
            self.set_yielding(lease, &yielding, &lost);

            let is_conclusive = newcomer.handle_comparison(&rows.silent_strangers(beats));
            let decided = if is_conclusive { hosts } else { yielding };
            for host in decided {
                host.is_undecided.store(false, Ordering::Release);
            }
        }
    }

    fn set_yielding(&self, lease: &Lease, hosts: &[Arc<Host>], lost: &Lost) {
        let names = |hosts: &[Arc<Host>]| {
            SortedSet::from_iter(hosts.iter().map(|host| (Arc::clone(&host.name), host.hash)))
        };
        let before = names(&self.yielding.borrow());
        let now = names(hosts);
        for (host, hash) in now.difference(&before) {
            report_yielding(&lease.node, host, &lost[hash]);
        }
        for (host, _) in before.difference(&now) {
            noex_core::info!(
                host = %Escaped(&host), "no other side runs the servers of this host: resuming them"
            );
        }
        if before != now {
            self.yielding.send_replace(hosts.to_vec());
        }
        // This is repeated, because a server may have got its claim just before the change.
        if !hosts.is_empty() {
            end_trees(&lease.node, lease.fenced(|item| has_item(hosts, item)));
        }
    }
}

fn report_yielding(node: &LocalNode, host: &str, winner: &Entry) {
    if node.last_id_of(winner.creation).is_some() {
        report!(
            warn, node, EventKind::ClaimTaken, %host,
            "network partition: ending the servers of this host, because a larger or older side \
             runs them; messages on this side wait; repair the network, or give each cluster its \
             own database or schema"
        );
    } else {
        report!(
            warn, node, EventKind::ClaimTaken, %host, own = %node.id(),
            other = winner.node,
            "a node that has never connected to this one runs the servers of this host: messages \
             to them wait, and this node is not ready; compare the secrets and seeds of both, and \
             check the network; or give each cluster its own database or schema"
        );
    }
}

fn has_item(hosts: &[Arc<Host>], item: &str) -> bool {
    hosts.iter().any(|host| match &host.items {
        Items::Fixed(items) => items.contains(item),
        Items::Dynamic(prefix) => item.starts_with(prefix),
    })
}

/// Ends processes, and those that they have started with a link, without `terminate`. The claim of
/// a process is released when it has ended, so its children must not outlast it.
fn end_trees(node: &LocalNode, mut pids: Vec<Pid>) {
    while let Some(pid) = pids.pop() {
        let links = node
            .process_info(pid)
            .map_or_else(Vec::new, |process| process.links);
        for link in links {
            if let Some(linked) = node.process_info(link)
                && linked.started_linked
                && linked.parent == Some(pid)
            {
                pids.push(linked.pid);
            }
        }
        node.end_process(pid, Eviction::WorseSide.into());
    }
}

/// The hashes of the hosts on better sides, each with a node that has the host.
type Lost = SortedMap<u64, Entry>;

/// The rows that a lease has read and written to compare the sides.
struct Rows<'a> {
    lease: &'a Lease,
    own: Entry,
    /// The node of each lease.
    nodes: SortedMap<LeaseId, Entry>,
    /// The other leases that had a side in the last comparison.
    with_side: SortedSet<LeaseId>,
    written: Option<Side>,
    version: Version,
}

impl Rows<'_> {
    /// Returns the hosts on better sides. `hosts` has the hashes of those of this node.
    async fn compare(&mut self, hosts: BTreeSet<u64>) -> Result<Lost, BackendError> {
        if !hosts.is_empty() {
            self.read_nodes().await?;
        }

        let mut nodes = SortedMap::new();
        let mut leases = LeaseStarts::new();
        let mut down = Vec::new();
        for (number, entry) in &self.nodes {
            if entry.cluster != self.own.cluster {
                continue;
            }
            leases.insert(entry.creation, entry.since);
            if self.lease.node.node_of(entry.creation).is_some() {
                nodes.insert(entry.creation, entry.counts);
            } else {
                down.push(side_key(*number));
            }
        }
        let members = leases.keys().copied().collect();
        self.lease.with(|state| state.members = members);

        self.with_side.clear();
        let mut lost = Lost::new();
        if hosts.is_empty() || down.is_empty() {
            self.write(None).await;
            return Ok(lost);
        }

        let own = Side::new(nodes, hosts);
        self.write(Some(&own)).await;
        for stored in self.lease.read_all(down).await? {
            if let Some(stored) = stored
                && let Some(number) = stored.lease
                && let Some(entry) = self.nodes.get(&number)
                && let Some(other) = roster::value_of::<Side>(&stored)
            {
                self.with_side.insert(number);
                if own.hosts.is_disjoint(&other.hosts) {
                    continue;
                }
                Joiner::add_rival(&self.lease.node, number);
                if own.yields_to(&other, &leases) {
                    lost.extend(other.hosts.iter().map(|host| (*host, entry.clone())));
                }
            }
        }
        Ok(lost)
    }

    /// Looks up the nodes of new leases in the roster, and forgets the leases that have ended.
    async fn read_nodes(&mut self) -> Result<(), BackendError> {
        let lease = self.lease;
        let Some(beats) = lease.beats() else {
            return Ok(());
        };
        self.nodes.retain(|number, _| beats.contains_key(number));
        let new: Vec<LeaseId> = beats
            .into_keys()
            .filter(|number| !self.nodes.contains_key(number))
            .collect();
        let keys = new
            .iter()
            .map(|number| roster::key_below(*number, &[]))
            .collect();
        let stored = lease.read_all(keys).await?;
        for (number, stored) in new.into_iter().zip(stored) {
            if let Some(entry) = stored.as_ref().and_then(roster::value_of::<Entry>) {
                self.nodes.insert(number, entry);
            }
        }
        Ok(())
    }

    async fn write(&mut self, side: Option<&Side>) {
        if self.written.as_ref() == side {
            return;
        }
        self.version = self.version.next();
        let key = side_key(self.lease.number);
        let row = Row::plain(key, self.version, side.and_then(roster::encode));
        if self.lease.write_and_wait(row).await == Some(true) {
            self.written = side.cloned();
        }
    }

    /// Keeps the `beats` of the nodes that have never connected, and have written no side.
    fn silent_strangers(&self, mut beats: SortedMap<LeaseId, u64>) -> SortedMap<LeaseId, u64> {
        beats.retain(|number, _| {
            let Some(entry) = self.nodes.get(number) else {
                return false;
            };
            entry.cluster == self.own.cluster
                && self.lease.node.last_id_of(entry.creation).is_none()
                && !self.with_side.contains(number)
        });
        beats
    }
}

/// The key begins with that of the node's row in the roster, so it is removed with that row. Its
/// last byte is not valid UTF-8, so it is not the name of a host.
fn side_key(lease: LeaseId) -> Key {
    roster::key_below(lease, &[0xff])
}
