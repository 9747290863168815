//! `Inquiry`: asks another node which store it has, and runs the rounds of a [`Proof`].
//!
//! After it has accepted a node that is locked out, a new node remembers the leases that this node
//! saw being renewed. So all nodes that saw these leases accept the new one too. They learn from it
//! that their leases are removed, and hand over their items.

use std::future::pending;
use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::{CallError, Creation, EventKind, LocalNode, report};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::other_stores::{OtherNode, OtherStore};
use super::proof::{LeasePair, LeaseReport, Proof, Verdict};
use super::{Conflicts, lockout, roster};
use crate::backend::{LeaseId, Location};
use crate::leases::Lease;

const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The pause between two rounds with a node that has a copy. Its address may be corrected.
const COPY_DELAY: Duration = Duration::from_secs(5);

/// How long the other node may take to reconnect to a new server, before the wait is explained.
const EXPLANATION_DELAY: Duration = Duration::from_secs(5);

/// How many live leases a report names. Any one of them is enough to relate two stores.
const REPORTED_MAX: usize = 64;

/// How often the row of a new lease is read. Its node writes it just after it has opened the store.
const READ_INTERVAL: Duration = Duration::from_millis(50);

/// Asks a node to look for a lease in its store.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Search {
    lease: LeaseId,
    /// Whether the node must renew its own lease first.
    renews: bool,
}

pub(super) struct Inquiry {
    conflicts: Conflicts,
    node: LocalNode,
    other: Creation,
    proof: Proof,
    /// Since when the other node has not used the server of this node, although it has its address.
    avoids_server_since: Option<Instant>,
    has_explained: bool,
}

/// What follows a round.
enum Next {
    End,
    Round,
    Pause(Duration),
}

impl Inquiry {
    pub(super) fn new(conflicts: &Conflicts, node: &LocalNode, other: Creation) -> Self {
        Self {
            conflicts: conflicts.clone(),
            node: node.clone(),
            other,
            proof: Proof::default(),
            avoids_server_since: None,
            has_explained: false,
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            match self.round().await {
                Next::End => return,
                Next::Round => {}
                Next::Pause(delay) => sleep(delay).await,
            }
            if self.node.node_of(self.other).is_none() || self.conflicts.leases.is_closed() {
                return;
            }
        }
    }

    async fn round(&mut self) -> Next {
        let conflicts = &self.conflicts;
        let renews = self.proof.needs_renewals();
        let lease = conflicts.leases.renewed_lease();
        let search = lease.as_ref().map(|lease| Search {
            lease: lease.number,
            renews,
        });
        let answer = match conflicts
            .ask_for_store(&self.node, self.other, search)
            .await
        {
            Ok(answer) => answer,
            Err(CallError::NoProcess) => return self.handle_silence(),
            Err(_) => return Next::Pause(RETRY_DELAY),
        };

        let backend = conflicts.leases.backend();
        if answer.id != backend.id() {
            return Next::End;
        }
        if !backend.is_shared() {
            // Only one node at a time can open a file.
            if !conflicts.leases.is_closed() {
                self.update(|known| known.store = OtherStore::Copy);
            }
            return Next::End;
        }

        let report = answer.leases;
        if let Some(lease) = lease
            && let Some(other) = report.own
            && let Some(has_found_own) = answer.has_found
            && let Some(has_found_other) = (Search {
                lease: other,
                renews,
            })
            .run(&lease)
            .await
        {
            let own = lease.number;
            let are_both_found = has_found_own && has_found_other;
            let verdict = self
                .proof
                .handle_round(LeasePair { own, other }, are_both_found);
            return self.handle_verdict(verdict);
        }
        self.compare_memories(&report);
        self.explain_wait(&report);
        Next::Pause(RETRY_DELAY)
    }

    fn handle_silence(&self) -> Next {
        self.update(|known| {
            if known.store == OtherStore::Asked {
                known.store = OtherStore::Silent;
            }
        });
        if self.conflicts.is_silent(self.other) {
            Next::End
        } else {
            Next::Pause(RETRY_DELAY)
        }
    }

    fn handle_verdict(&self, verdict: Verdict) -> Next {
        match verdict {
            Verdict::Same(leases) => {
                self.update(|known| {
                    known.store = OtherStore::Same;
                    known.proof = Some(leases);
                });
                Next::End
            }
            Verdict::Suspect => Next::Round,
            Verdict::Copy => {
                self.conflicts.note_copy(&self.node, self.other);
                Next::Pause(COPY_DELAY)
            }
        }
    }

    /// Lets a node that is cut off from the store work with nodes that have started since.
    fn compare_memories(&self, report: &LeaseReport) {
        let own = self.conflicts.lease_report();
        let overlaps = own.overlaps(report);
        if overlaps {
            self.follow_server(&own, report);
        }
        if self.conflicts.others.node(self.other).store != OtherStore::Unproven {
            return;
        }

        if overlaps || self.is_at_last_location(&own, report) {
            if !overlaps {
                let others = &self.conflicts.others;
                others.has_used_location.store(true, Ordering::SeqCst);
            }
            // The next report of this node overlaps, so the other one needs no proof of its own.
            let renewed = &self.conflicts.leases.connection.renewed;
            renewed.lock().remember(&report.live);
            self.update(|known| known.store = OtherStore::Same);
        } else if own.own.is_none() && self.node.is_draining() && self.has_served() {
            // No proof can come any more, and the messages of this node would end with it.
            self.update(|known| known.store = OtherStore::Same);
        }
    }

    /// Logs once that the `other` node seems to refuse this database, if no proof can come for that.
    fn explain_wait(&mut self, other: &LeaseReport) {
        let own = self.conflicts.lease_report();
        let is_unproven = self.conflicts.others.node(self.other).store == OtherStore::Unproven;
        let may_refuse = current_and_last(&own, other)
            .is_some_and(|(current, last)| lockout::may_refuse_server(current, last));
        if !is_unproven || !may_refuse {
            self.avoids_server_since = None;
            return;
        }

        let since = *self.avoids_server_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= EXPLANATION_DELAY && !self.has_explained {
            self.has_explained = true;
            let other = self.node.node_of(self.other);
            report!(
                warn,
                self.node,
                EventKind::ClaimTaken,
                other?,
                "durable servers wait for a node that has this database address, but does not use \
                 the server that is there now; a running node refuses a former primary, an older \
                 snapshot, or the old side of a blue/green switch; if this server is meant to be \
                 the primary, stop all nodes that log store_unavailable"
            );
        }
    }

    /// Returns `true` if this node renews its lease where the other node has stopped doing so.
    fn is_at_last_location(&self, own: &LeaseReport, other: &LeaseReport) -> bool {
        let Some((current, last)) = current_and_last(own, other) else {
            return false;
        };
        let renewed = &self.conflicts.leases.connection.renewed;
        let has_last_renewal = renewed.lock().has_found(last.renewal);
        lockout::is_same_store(current, last, has_last_renewal)
    }

    /// Learns of restarts of the database from the `other` node, if only that node can use it.
    fn follow_server(&self, own: &LeaseReport, other: &LeaseReport) {
        if own.own.is_none()
            && other.own.is_some()
            && let Some(last) = &own.location
            && let Some(current) = &other.location
        {
            let lockout = &self.conflicts.others.lockout;
            lockout.lock().handle_proven(last, current);
        }
    }

    fn has_served(&self) -> bool {
        self.conflicts.comparisons.subjects.read().has_been_ready()
    }

    fn update(&self, change: impl FnOnce(&mut OtherNode)) {
        self.conflicts.others.update(self.other, change);
    }
}

impl Search {
    /// Returns whether the store of the lease `own` has the wanted lease, or `None` if `own` is not
    /// renewed in time.
    ///
    /// Only the answer to a new renewal can show that a lease is missing. It comes from a database
    /// that accepts writes, and that has not gone back in time.
    pub(super) async fn run(self, own: &Lease) -> Option<bool> {
        let is_listed = || {
            own.beats()
                .is_some_and(|beats| beats.contains_key(&self.lease))
        };
        if !self.renews && is_listed() {
            return Some(true);
        }
        tokio::select! {
            biased;
            renewed = own.next_renewal() => {
                renewed?;
                Some(own.beats()?.contains_key(&self.lease))
            }
            () = self.find_row(own), if !self.renews => Some(true),
        }
    }

    /// Waits until the roster shows that the lease exists, which is usually sooner.
    async fn find_row(self, own: &Lease) {
        while let Ok(row) = own.read(roster::key_below(self.lease, &[])).await {
            if row.is_some_and(|row| row.lease == Some(self.lease)) {
                return;
            }
            sleep(READ_INTERVAL).await;
        }
        pending::<()>().await;
    }
}

impl Conflicts {
    pub(super) fn lease_report(&self) -> LeaseReport {
        let own = self.leases.renewed_lease().map(|lease| lease.number);
        let location = self.leases.backend().location();
        let location = location.map(|own| self.others.lockout.lock().updated(own));
        let renewed = self.leases.connection.renewed.lock();
        let mut live = renewed.live();
        live.truncate(REPORTED_MAX);
        LeaseReport {
            own,
            live,
            earlier: renewed.earlier(),
            location,
        }
    }
}

/// Returns where this node renews its lease, and where the `other` node has stopped doing so. Returns
/// `None` unless only this node has a lease.
fn current_and_last<'a>(
    own: &'a LeaseReport,
    other: &'a LeaseReport,
) -> Option<(&'a Location, &'a Location)> {
    let current = own.location.as_ref()?;
    let last = other.location.as_ref()?;
    if own.own != Some(current.renewal.lease) || other.own.is_some() {
        return None;
    }
    Some((current, last))
}
