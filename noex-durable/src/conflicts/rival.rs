//! `Rival`: what a node does about another one that has a claim which it waits for.

use noex_core::{EventKind, report};

use super::joiner::Joiner;
use super::roster::{Relation, Renewals};
use crate::backend::{BackendError, LeaseId, StoreError};
use crate::leases::{Lease, Rivalry};

#[derive(Debug, Default)]
pub(super) struct Rival {
    renewals: Renewals,
    relation: Relation,
}

impl Rivalry for Rival {
    async fn handle_taken(
        &mut self,
        lease: &Lease,
        item: &str,
        other: LeaseId,
    ) -> Result<Option<StoreError>, BackendError> {
        Joiner::add_rival(&lease.node, other);

        // A node that has crashed is no reason to refuse a server: its lease will expire.
        if !self.renewals.is_renewed(other, lease) {
            return Ok(None);
        }
        self.relation = Relation::to(other, lease).await?;
        Ok(match &self.relation {
            Relation::OtherCluster(entry) => Some(entry.refusal(item)),
            Relation::Unknown | Relation::Member | Relation::Stranger(_) => None,
        })
    }

    fn report_taken(&self, lease: &Lease, item: &str, owner: &[u8]) {
        let holder = String::from_utf8_lossy(owner);
        if matches!(self.relation, Relation::Stranger(_)) {
            report!(
                warn, lease.node, EventKind::ClaimTaken, %item, %holder,
                "server not started yet: a node outside of this cluster runs this item, with the \
                 same cluster name; if it should be a member, check its seeds, its secret and the \
                 network; otherwise give each cluster its own database or schema"
            );
        } else {
            let advice = if matches!(self.relation, Relation::Member) {
                "look for a slow handler on that node"
            } else {
                "check for a long handler, a network partition, or a second cluster with the same \
                 store"
            };
            report!(
                warn, lease.node, EventKind::ClaimTaken, %item, %holder,
                "server not started yet: another node still runs this item; {advice}"
            );
        }
    }
}
