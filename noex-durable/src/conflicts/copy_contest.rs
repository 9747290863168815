//! The [`Contest`] between a node on a store and a node on its copy.
//!
//! A node that finds a copy checks all its peers, and contests each subject for which it is ready.
//! Otherwise a standby on the copy would take the name that its neighbour has lost.

use noex_core::{Creation, EventKind, LocalNode, report};

use super::contest::Contest;
use super::other_stores::OtherStore;
use super::standing::{CopyStanding, Refusal, Standing};
use super::subjects::Subject;
use super::{Conflicts, roster};
use crate::blame::Eviction;

impl Conflicts {
    /// Records that `other` has a copy of this store, or its original.
    pub(super) fn note_copy(&self, node: &LocalNode, other: Creation) {
        let mut is_new = false;
        self.others.update(other, |known| {
            is_new = known.store != OtherStore::Copy;
            known.store = OtherStore::Copy;
            known.proof = None;
        });
        if !is_new {
            return;
        }

        let subjects = self.comparisons.subjects.read().ready();
        for subject in subjects {
            if let Some(contest) = Contest::new(self, node, other, subject) {
                drop(contest.start());
            }
        }
        // More nodes may use the copy, and stand by for the servers that `other` is about to lose.
        for peer in node.peers() {
            let _asked_in_the_background = self.store_of(node, peer.creation);
        }
    }
}

impl Contest {
    /// Exchanges the standings, and acts on them. Returns `None` if that has to be repeated.
    pub(super) async fn ask_copy(&self) -> Option<()> {
        // Both nodes must decide from the same facts, so this is not read again.
        let own = self.copy_standing().await?;
        if let Some(other) = self.exchange(own).await.ok()? {
            self.conclude(&own, own.against(&other));
        }
        Some(())
    }

    /// Acts on the standing of the other node, which has the proof. Returns that of this node.
    pub(super) async fn answer_copy(&self, other: &Standing) -> Option<Standing> {
        self.conflicts.note_copy(&self.node, self.other);
        let own = self.copy_standing().await?;
        self.conclude(&own, own.against(other));
        Some(own)
    }

    /// Returns `None` if the store does not answer.
    async fn copy_standing(&self) -> Option<Standing> {
        let leases = &self.conflicts.leases;
        // A row of the roster stays for a day after its lease has ended, without its data.
        let live = self.conflicts.others.node(self.other).live_leases;
        let keys = live.iter().map(|lease| roster::key_below(*lease, &[]));
        let rows = leases.lease()?.read_all(keys.collect()).await.ok()?;

        let mut standing = self.standing().await.ok()?;
        standing.copy = Some(CopyStanding {
            is_ready: self.is_ready(),
            has_copied_lease: rows.iter().any(Option::is_some),
            has_written: leases.has_written_states(),
        });
        Some(standing)
    }

    fn conclude(&self, own: &Standing, refusal: Option<Refusal>) {
        let Some(refusal) = refusal else {
            return self.report_copy(None);
        };
        let subjects = &self.conflicts.comparisons.subjects;
        let is_new = subjects
            .write()
            .refuse(&self.subject, &self.states, refusal);
        if is_new {
            self.report_copy(Some(refusal));
        }
        self.end_servers();

        // Such a node would otherwise take each server that the others don't run at this moment.
        let has_copied_lease = own.copy.is_some_and(|copy| copy.has_copied_lease);
        let is_outsider = has_copied_lease || !subjects.read().has_been_ready();
        if refusal == Refusal::Lost && is_outsider {
            subjects.write().refuse_all();
            if let Some(lease) = self.conflicts.leases.lease() {
                for pid in lease.servers(|_| true) {
                    self.node.end_process(pid, Eviction::WrongStore.into());
                }
            }
        }
    }

    fn report_copy(&self, refusal: Option<Refusal>) {
        let node = &self.node;
        let other = self.node.node_of(self.other);
        let (Subject::Host(name) | Subject::Name(name)) = &self.subject;
        match refusal {
            None => report!(
                error, node, EventKind::WrongStore, %name, other?,
                "another node has joined with a copy of this store: it gets none of these durable \
                 servers; stop that node, and give nodes on a copy their own NOEX_SECRET and \
                 NOEX_CLUSTER_NAME"
            ),
            Some(Refusal::Lost) => report!(
                error, node, EventKind::WrongStore, %name, other?,
                "this node and the running cluster use two copies of one store: this node neither \
                 runs nor calls these durable servers; correct its NOEX_STORE, or give it its own \
                 NOEX_SECRET and NOEX_CLUSTER_NAME, and restart it"
            ),
            Some(Refusal::Disputed) => report!(
                error, node, EventKind::WrongStore, %name, other?,
                "this node and another one have both served from their own copy of one store: \
                 neither runs nor calls these durable servers any more; stop the nodes with the \
                 wrong copy, and then restart the others"
            ),
        }
    }
}
