//! `Joiner`: joins the nodes in the roster that belong in the cluster of this one.
//!
//! One task reads the roster and dials. The start of a host or a server asks it for a new reading,
//! and waits until the rivals have joined.
//!
//! A start waits for `join_timeout` at most. Only then is its host compared with other sides of a
//! partition, or two new nodes would end the servers of the one that runs.
//!
//! Write access to the store must not be enough to join. So an ID is parsed like a seed, and the
//! handshake needs the secret. A node without one only dials loopback, unless it is `insecure`. The
//! dial ends if another run answers, which may have taken over the port of a crashed node.
//!
//! A former member is no rival, so the store does not undo a `disconnect`.

use std::convert::Infallible;
use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use noex_core::sorted::SortedSet;
use noex_core::{Creation, EventKind, LocalNode, report};
use noex_registry::Registry;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::Conflicts;
use super::own_hosts::OwnHosts;
use super::roster::{self, Entry};
use super::strangers::{ListedNode, Listing, Output, Strangers};
use super::subjects::States;
use crate::backend::{BackendError, Key, LeaseId};
use crate::leases::Lease;

/// How often the roster is read and the rivals are dialled. This needs no request while the leases
/// stay the same, and none of them belongs to a stranger.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// The same while a rival has yet to renew its lease. It does that, or loses it, within seconds.
const NEW_RIVAL_INTERVAL: Duration = Duration::from_millis(100);

/// How often the roster is searched for members that were lost.
const SEARCH_INTERVAL: Duration = Duration::from_mins(10);

/// How often a start checks whether the rivals have joined.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Which nodes with the same store and the same cluster name a node joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "only the crate noex uses it")]
pub enum JoinScope {
    /// All of them.
    All,
    /// Those that run one of its hosts or items.
    SameServers,
}

/// Dials a run of the node with this id, which is not checked yet.
type Dial = dyn Fn(&str, Creation) + Send + Sync;

/// The extension of a node that looks for other nodes in its store.
pub struct Joiner {
    scope: JoinScope,
    /// The longest time that a start waits.
    join_timeout: Duration,
    dial: Box<Dial>,
    strangers: Mutex<Strangers>,
    has_work: Notify,
    /// How many readings of the roster were asked for, and how many of these requests are served.
    requested: AtomicU64,
    served: AtomicU64,
    has_opened_store: AtomicBool,
}

impl Joiner {
    /// Creates the extension. `dial` gets the id of a node as the store has it, and its creation.
    pub fn new(
        scope: JoinScope,
        join_timeout: Duration,
        dial: impl Fn(&str, Creation) + Send + Sync + 'static,
    ) -> Self {
        Self {
            scope,
            join_timeout,
            dial: Box::new(dial),
            strangers: Mutex::default(),
            has_work: Notify::new(),
            requested: AtomicU64::new(1),
            served: AtomicU64::new(0),
            has_opened_store: AtomicBool::new(false),
        }
    }

    /// Returns `true` while `node` is new, and has yet to join its rivals, or to open the store that is
    /// its seed.
    #[must_use]
    pub fn is_starting(node: &LocalNode) -> bool {
        let Some(joiner) = node.extension::<Self>() else {
            return false;
        };
        if node.uptime() >= joiner.join_timeout {
            return false;
        }
        let lacks_store =
            joiner.scope == JoinScope::All && !joiner.has_opened_store.load(Ordering::Relaxed);
        lacks_store || !joiner.has_joined_rivals(node)
    }

    /// Waits until `node` has joined the nodes in its new store, if it has the store as a seed.
    pub(crate) async fn join_all(node: &LocalNode, conflicts: &Conflicts) {
        if let Some(joiner) = node.extension::<Self>()
            && joiner.scope == JoinScope::All
        {
            conflicts.join_rivals(node, &[]).await;
            joiner.has_opened_store.store(true, Ordering::Relaxed);
        }
    }

    /// Returns `true` if the next server of `node` may have a rival.
    pub(crate) fn may_have_rivals(node: &LocalNode, conflicts: &Conflicts) -> bool {
        let Some(joiner) = node.extension::<Self>() else {
            return false;
        };
        let has_listing = joiner.served.load(Ordering::Acquire) > 0;
        conflicts.leases.backend().is_shared()
            && !(has_listing && joiner.strangers.lock().is_empty())
    }

    /// Joins the node with the lease `other` in the background, if it is a stranger.
    pub(crate) fn add_rival(node: &LocalNode, other: LeaseId) {
        if let Some(joiner) = node.extension::<Self>()
            && joiner.strangers.lock().handle_rival(other)
        {
            joiner.has_work.notify_one();
        }
    }

    /// Reads the roster and dials the rivals. The row of this node must be written, so that of two
    /// nodes that start together, at least one sees the other.
    pub(super) async fn keep(lease: &Lease, own: &Entry, hosts: &OwnHosts) -> Infallible {
        let Some(joiner) = lease.node.extension::<Self>() else {
            return pending().await;
        };
        let mut searched = Instant::now();
        loop {
            let _repeated_in_the_next_round = joiner.run_round(lease, own, hosts).await;
            if searched.elapsed() >= SEARCH_INTERVAL {
                searched = Instant::now();
                let _repeated_later = joiner.dial_lost_members(lease).await;
            }
            let interval = if joiner.strangers.lock().has_new_rival() {
                NEW_RIVAL_INTERVAL
            } else {
                ROUND_INTERVAL
            };
            let _elapsed = timeout(interval, joiner.has_work.notified()).await;
        }
    }

    async fn run_round(
        &self,
        lease: &Lease,
        own: &Entry,
        hosts: &OwnHosts,
    ) -> Result<(), BackendError> {
        let requested = self.requested.load(Ordering::Acquire);
        let beats = lease.beats().unwrap_or_default();
        let is_served = self.served.load(Ordering::Acquire) == requested;
        if is_served && self.strangers.lock().is_current(&beats) {
            return Ok(());
        }

        let (listing, has_ended_nodes) = read_listing(lease, own).await?;
        let rivals = match self.scope {
            JoinScope::All => listing.strangers.keys().copied().collect(),
            JoinScope::SameServers => with_same_hosts(lease, &listing, hosts).await?,
        };

        let outputs = {
            let mut strangers = self.strangers.lock();
            strangers.handle_listing(listing);
            for rival in rivals {
                strangers.handle_rival(rival);
            }
            let renewed = lease.connection.renewed.lock();
            strangers.handle_beats(&beats, |rival| renewed.contains(rival))
        };
        self.served.store(requested, Ordering::Release);

        for output in outputs {
            match output {
                Output::Dial(other) => (self.dial)(&other.id, other.creation),
                Output::ReportUnreachable(other) => report_unreachable(&lease.node, &other),
            }
        }
        if has_ended_nodes {
            roster::remove_ended(lease).await?;
        }
        Ok(())
    }

    /// Dials the former members that still have a lease. The membership protocol forgets them after
    /// a day, and a partition can last longer.
    async fn dial_lost_members(&self, lease: &Lease) -> Result<(), BackendError> {
        let node = &lease.node;
        for stored in roster::nodes(lease, &roster::list(lease).await?).await? {
            if stored.lease.is_some()
                && let Some(entry) = roster::value_of::<Entry>(&stored)
                && node.node_of(entry.creation).is_none()
                && node.last_id_of(entry.creation).is_some()
            {
                (self.dial)(&entry.node, entry.creation);
            }
        }
        Ok(())
    }

    /// Waits for a new reading of the roster, and then until its rivals have joined.
    async fn wait_for_rivals(&self, node: &LocalNode) {
        let request = self.requested.fetch_add(1, Ordering::AcqRel) + 1;
        self.has_work.notify_one();
        while self.served.load(Ordering::Acquire) < request || !self.has_joined_rivals(node) {
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn has_joined_rivals(&self, node: &LocalNode) -> bool {
        let awaited = self.strangers.lock().awaited(&node.id().to_string());
        awaited.into_iter().all(|other| has_joined(node, other))
    }
}

impl fmt::Debug for Joiner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Joiner({:?})", self.scope)
    }
}

impl Conflicts {
    /// Waits until `node` has joined the strangers that have one of its hosts, or the claim of one
    /// of these `items`. The wait is limited, and the attempts continue after it.
    pub async fn join_rivals(&self, node: &LocalNode, items: &[Arc<str>]) {
        let Some(joiner) = node.extension::<Joiner>() else {
            return;
        };
        if !self.leases.backend().is_shared() {
            return;
        }
        let join = async {
            joiner.wait_for_rivals(node).await;
            if joiner.strangers.lock().is_empty() {
                return;
            }
            let mut has_new_rivals = false;
            for holder in self.holders_of(items).await {
                has_new_rivals |= joiner.strangers.lock().handle_rival(holder);
            }
            if has_new_rivals {
                joiner.wait_for_rivals(node).await;
            }
        };
        let _continues = timeout(joiner.join_timeout, join).await;
    }

    /// Returns the leases that have the claims of these items, or none if this node has no lease.
    async fn holders_of(&self, items: &[Arc<str>]) -> SortedSet<LeaseId> {
        let mut holders = SortedSet::new();
        let Some(lease) = self.leases.lease() else {
            return holders;
        };
        let keys = items.iter().map(|item| Key::claim(item.as_bytes()));
        let claims = lease.read_all(keys.collect()).await.unwrap_or_default();
        for claim in claims.into_iter().flatten() {
            if claim.row.data.is_some_and(|name| !name.is_empty()) {
                holders.extend(claim.lease);
            }
        }
        holders
    }
}

/// Reads the nodes of the roster. Also returns whether it has nodes without a lease.
async fn read_listing(lease: &Lease, own: &Entry) -> Result<(Listing, bool), BackendError> {
    let mut listing = Listing::default();
    let mut has_ended_nodes = false;
    for stored in roster::nodes(lease, &roster::list(lease).await?).await? {
        let Some(number) = stored.lease else {
            has_ended_nodes = true;
            continue;
        };
        match roster::value_of::<Entry>(&stored) {
            Some(entry)
                if entry.cluster == own.cluster && !has_joined(&lease.node, entry.creation) =>
            {
                let id = entry.node;
                let creation = entry.creation;
                listing
                    .strangers
                    .insert(number, ListedNode { id, creation });
            }
            Some(_) | None => drop(listing.others.insert(number)),
        }
    }
    Ok((listing, has_ended_nodes))
}

/// Returns the leases of the strangers that have one of these `hosts`, with some of its states.
async fn with_same_hosts(
    lease: &Lease,
    listing: &Listing,
    hosts: &OwnHosts,
) -> Result<Vec<LeaseId>, BackendError> {
    let mut rivals = Vec::new();
    for name in hosts.names() {
        let own = hosts.states(&name).unwrap_or_default();
        let keys = listing
            .strangers
            .keys()
            .map(|other| roster::host_key(*other, &name));
        for host in lease.read_all(keys.collect()).await?.into_iter().flatten() {
            let theirs = roster::value_of::<Vec<States>>(&host).unwrap_or_default();
            if theirs.iter().any(|states| own.contains(states)) {
                rivals.extend(host.lease);
            }
        }
    }
    Ok(rivals)
}

/// Returns `true` if `other` is `node` itself, a member whose names it knows, or a former member.
/// The cluster itself looks for members that it has lost.
fn has_joined(node: &LocalNode, other: Creation) -> bool {
    if other != node.creation() && node.node_of(other).is_some() {
        Registry::of(node).is_none_or(|registry| registry.knows_entries_of(other))
    } else {
        node.last_id_of(other).is_some()
    }
}

fn report_unreachable(node: &LocalNode, other: &ListedNode) {
    // A member whose names are late is only slow.
    if node.node_of(other.creation).is_some() {
        return;
    }
    report!(
        warn, node, EventKind::SeedUnreachable, own = %node.id(), other = other.id,
        "can't connect to a node that uses the same store: trying again; give both the same \
         NOEX_SECRET, without which a node only uses loopback, and check that each can reach the \
         address of the other (firewall, NOEX_ADVERTISE)"
    );
}
