//! Pure: how many votes take a member down.

use super::partition_check::PartitionCheck;
use super::suspicion::{Suspicion, SuspicionTable};
use crate::proto::membership::context::Context;
use crate::proto::membership::injected_fault::InjectedFault;
use crate::proto::membership::members::Slot;
use crate::proto::membership::tables::Tables;

/// A member is down if this many votes against it are mature, whichever nodes they come from.
pub(super) const QUORUM: usize = 3;

/// Whether the suspect is down. That needs [`QUORUM`] mature votes. If none of its observers can
/// add another one, a single vote is enough, or none if it is absent from the partition check.
pub(super) fn is_down(
    suspicion: &Suspicion,
    suspicions: &SuspicionTable,
    partition_check: &PartitionCheck,
    tables: &Tables,
    cx: &Context,
) -> bool {
    let votes = suspicion.mature_count(cx.now);
    if votes >= QUORUM || (votes > 0 && cx.rules.fault == InjectedFault::OneVote) {
        return true;
    }
    let has_voted = |voter| suspicion.is_mature_from(voter, cx.now);
    let is_unreachable = |creation| {
        let against = suspicions.get(creation);
        against.is_some_and(|against| against.has_mature(cx.now))
            || partition_check.is_absent(creation, tables)
    };
    let can_add_vote = |&observer: &Slot| {
        if observer == Slot::OWN {
            return !has_voted(tables.members.own_peer().creation);
        }
        tables.members.get(observer).is_some_and(|member| {
            member.is_up() && !has_voted(member.creation()) && !is_unreachable(member.creation())
        })
    };
    is_unreachable(suspicion.life.creation) && !suspicion.observers.iter().any(can_add_vote)
}
