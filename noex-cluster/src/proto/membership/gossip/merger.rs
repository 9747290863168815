//! Pure: `Merger`, which compares the statements of other nodes with the member table.

use std::time::Instant;

use noex_core::Creation;
use noex_core::sorted::SortedMap;

use crate::proto::membership::context::Context;
use crate::proto::membership::injected_fault::InjectedFault;
use crate::proto::membership::members::{MemberSlot, MemberTable};
use crate::proto::membership::message::{Life, MemberRecord, MemberState, Update};
use crate::proto::membership::output::SessionId;

/// The maximum difference by which a reported incarnation can exceed the known one. Incarnations
/// start as timestamps in milliseconds, so this is almost nine thousand years.
const INCARNATION_STEP_MAX: u64 = 1 << 48;

/// Turns gossip about members into changes of the member table, and stores the gossip that can't
/// take effect yet.
#[derive(Debug, Default)]
pub(crate) struct Merger {
    /// Members that others reported as down, and until when each can refute it.
    reports: SortedMap<Creation, Instant>,
    /// The records of restarted nodes, keyed by the creation of the previous run, which is still
    /// considered up. Each record is merged once that run is down.
    successors: SortedMap<Creation, MemberRecord>,
    /// Gossip can mention other runs of this node. This is the creation of the last one seen. This
    /// node has already raised its incarnation above that run's.
    outranked_life: Option<Creation>,
}

/// A change of the member table that follows from received gossip.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// An unknown life (run) of a node is up. Its record is forwarded only if the member table has
    /// room for it.
    Joined(MemberRecord, Option<SessionId>),
    /// A member that was not up is up at this incarnation.
    Returned(MemberSlot, u64),
    /// A member that is up has raised its incarnation, which refutes all votes against it.
    Raised(MemberSlot, u64),
    /// A member is down.
    Down(MemberSlot),
    /// A member has left the cluster at this incarnation.
    Left(MemberSlot, u64),
    /// This node has to raise its own incarnation above this one.
    Refute(u64),
}

impl Merger {
    /// Merges a peer's record of a member.
    pub(crate) fn record(
        &mut self,
        record: &MemberRecord,
        from: Option<SessionId>,
        members: &MemberTable,
        cx: &mut Context,
    ) -> Option<Change> {
        let life = record.life();
        let id = &record.identity.peer.id;
        let other_life = || members.by_id(id).map(|(_, member)| member.incarnation);
        if !is_step_credible(life, known_incarnation(life, members).or_else(other_life)) {
            return None;
        }
        if *id == members.own_peer().id {
            return self.own_record(record, members);
        }
        match record.state {
            MemberState::Up => self.up(record, from, members, cx),
            MemberState::Down => self.down(life, from, members, cx),
            MemberState::Left => Self::left(life, from, members, cx),
        }
    }

    /// Handles a report that a member is down.
    pub(crate) fn down(
        &mut self,
        life: Life,
        from: Option<SessionId>,
        members: &MemberTable,
        cx: &mut Context,
    ) -> Option<Change> {
        if life.creation == members.own_peer().creation {
            return Some(Change::Refute(life.incarnation));
        }
        let (slot, member) = members.up(life.creation)?;
        if life.incarnation < member.incarnation || self.reports.contains_key(&life.creation) {
            return None;
        }
        if cx.rules.fault == InjectedFault::MergeDowns {
            return Some(Change::Down(slot));
        }
        let deadline = cx.now + cx.rules.heartbeat_interval;
        self.reports.insert(life.creation, deadline);
        cx.gossip(Update::Down(life), from);
        None
    }

    /// Handles a report that a member left the cluster.
    pub(crate) fn left(
        life: Life,
        from: Option<SessionId>,
        members: &MemberTable,
        cx: &mut Context,
    ) -> Option<Change> {
        if life.creation == members.own_peer().creation {
            return Some(Change::Refute(life.incarnation));
        }
        let (slot, member) = members.by_life(life.creation)?;
        let is_known = life.incarnation == member.incarnation && member.state == MemberState::Left;
        if life.incarnation < member.incarnation || is_known {
            return None;
        }
        if member.is_up() {
            cx.gossip(Update::Left(life), from);
        }
        Some(Change::Left(slot, life.incarnation))
    }

    /// Takes the members that did not refute a report in time.
    pub(crate) fn take_unrefuted(&mut self, members: &MemberTable, now: Instant) -> Vec<Change> {
        self.reports
            .extract_if(.., |_, deadline| *deadline <= now)
            .filter_map(|(creation, _)| members.slot_of_life(creation))
            .map(Change::Down)
            .collect()
    }

    /// Drops the report against a member that has raised its incarnation.
    pub(crate) fn member_raised(&mut self, creation: Creation) {
        self.reports.remove(&creation);
    }

    /// Drops the state for a member that went down. Returns the record of a later run of the same
    /// node, if there is one, so that the caller can merge it now.
    pub(crate) fn member_down(&mut self, creation: Creation) -> Option<MemberRecord> {
        self.reports.remove(&creation);
        self.successors.remove(&creation)
    }

    /// Whether a later life (run) of the same node is reported as up.
    pub(crate) fn has_successor(&self, creation: Creation) -> bool {
        self.successors.contains_key(&creation)
    }

    /// Refutes a record that reports this node as down or left, or that is about another life (run)
    /// of this node. Each other life is refuted only once: if it is a running node with the same
    /// identity, the two would otherwise raise their incarnations forever.
    fn own_record(&mut self, record: &MemberRecord, members: &MemberTable) -> Option<Change> {
        let life = record.life();
        let is_new = if life.creation == members.own_peer().creation {
            record.state != MemberState::Up
        } else {
            self.outranked_life.replace(life.creation) != Some(life.creation)
        };
        if is_new {
            Some(Change::Refute(life.incarnation))
        } else {
            None
        }
    }

    fn up(
        &mut self,
        record: &MemberRecord,
        from: Option<SessionId>,
        members: &MemberTable,
        cx: &mut Context,
    ) -> Option<Change> {
        let Some((slot, member)) = members.by_life(record.life().creation) else {
            return self.unknown_life(record, from, members, cx);
        };
        if record.incarnation <= member.incarnation || member.contradicts(record.identity.key) {
            return None;
        }
        cx.gossip(Update::Up(record.clone()), from);
        Some(if member.is_up() {
            Change::Raised(slot, record.incarnation)
        } else {
            Change::Returned(slot, record.incarnation)
        })
    }

    /// Handles a report that an unknown life (one run of a node) is up. If another life of the same
    /// node is up, either the earlier one has ended, or two running nodes have the same identity.
    fn unknown_life(
        &mut self,
        record: &MemberRecord,
        from: Option<SessionId>,
        members: &MemberTable,
        cx: &mut Context,
    ) -> Option<Change> {
        let joined = || Change::Joined(record.clone(), from);
        let Some((_, member)) = members.by_id(&record.identity.peer.id) else {
            return Some(joined());
        };

        let known = member.life();
        let reported = record.life();
        if !member.is_up() {
            return if reported.is_later_than(known) {
                Some(joined())
            } else {
                None
            };
        }

        if !reported.is_later_than(known) {
            cx.send_updates(from?, &[Update::Down(reported)]);
            return None;
        }

        let successor = self.successors.get(&known.creation).map(MemberRecord::life);
        if successor.is_some_and(|successor| !reported.is_later_than(successor)) {
            return None;
        }

        self.successors.insert(known.creation, record.clone());
        // If the known life is still running, it receives this update, and raises its incarnation
        // above the reported one.
        cx.gossip(Update::Up(record.clone()), from);
        if successor.is_some_and(|successor| successor.creation == reported.creation) {
            return None;
        }
        self.down(known, None, members, cx)
    }
}

/// Whether this incarnation is plausible. A node uses its start time as its first incarnation, and
/// only raises it in small steps.
pub(crate) fn is_credible(life: Life, members: &MemberTable) -> bool {
    is_step_credible(life, known_incarnation(life, members))
}

fn is_step_credible(life: Life, known: Option<u64>) -> bool {
    life.incarnation.saturating_sub(known.unwrap_or(0)) <= INCARNATION_STEP_MAX
}

fn known_incarnation(life: Life, members: &MemberTable) -> Option<u64> {
    if life.creation == members.own_peer().creation {
        return Some(members.own().incarnation);
    }
    let (_, member) = members.by_life(life.creation)?;
    Some(member.incarnation)
}
