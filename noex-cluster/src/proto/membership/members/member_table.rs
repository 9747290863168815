//! Pure: `MemberTable`, the members and every change of their states.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, NodeDownReason, NodeId, Peer};

use super::member::{Member, MemberSlot, ReportedState, RingMember};
use crate::proto::membership::context::Context;
use crate::proto::membership::injected_fault::InjectedFault;
use crate::proto::membership::message::{
    Life, MemberIdentity, MemberRecord, MemberState, Update, mix,
};
use crate::proto::membership::output::{Notice, Output, SessionId};

/// The maximum number of members that are kept.
pub(super) const MEMBERS_MAX: usize = 16_384;

/// How long a member that is not up is remembered.
pub(super) const MEMORY: Duration = Duration::from_hours(24);

/// How often the table is searched for members that can be forgotten.
const FORGET_INTERVAL: Duration = Duration::from_mins(1);

/// How long to wait for the remaining signals of a member that said goodbye. The member has written
/// everything by then, but a busy node may need a while to read it.
const LANE_END_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The identity of this node.
#[derive(Debug, Clone)]
pub struct OwnIdentity {
    /// The node id and the creation.
    pub peer: Peer,
    /// The static key.
    pub key: [u8; 32],
    /// The incarnation that this node starts with. It must be higher than that of any earlier run
    /// of the node, so it is the start time.
    pub incarnation: u64,
}

/// This node and the other members, indexed by node id and by creation.
#[derive(Debug)]
pub(crate) struct MemberTable {
    own: MemberRecord,
    slots: Vec<Option<Member>>,
    free: Vec<MemberSlot>,
    by_id: SortedMap<NodeId, MemberSlot>,
    by_life: SortedMap<Creation, MemberSlot>,
    /// Members that are down and did not leave.
    lost: SortedSet<MemberSlot>,
    view: View,
    /// The earliest deadline of the members that are leaving.
    leave_at: Option<Instant>,
    /// When to look for members that can be forgotten.
    forget_at: Instant,
}

/// A summary of the members that are up, including this node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct View {
    /// A hash of the members' creations and incarnations, which does not depend on their order.
    pub hash: u64,
    pub changed_at: Instant,
}

impl MemberTable {
    pub(crate) fn new(own: OwnIdentity, now: Instant) -> Self {
        let own = MemberRecord::up(own.peer, own.key, own.incarnation);
        let mut view = View {
            hash: 0,
            changed_at: now,
        };
        view.toggle(own.life(), now);
        Self {
            own,
            slots: Vec::new(),
            free: Vec::new(),
            by_id: SortedMap::new(),
            by_life: SortedMap::new(),
            lost: SortedSet::new(),
            view,
            leave_at: None,
            forget_at: now,
        }
    }

    /// Adds a member without marking it as up, and removes the member that it
    /// [displaces](Self::displaced_by). Returns `None` if the table is full of members that are up.
    pub(crate) fn insert(&mut self, record: &MemberRecord, cx: &mut Context) -> Option<MemberSlot> {
        let peer = &record.identity.peer;
        match self.displaced_by(&peer.id) {
            Some(slot) if self.by_id.contains_key(&peer.id) => drop(self.remove(slot)),
            Some(slot) => self.forget(slot, cx),
            None if self.len() >= MEMBERS_MAX => {
                let node = peer.id.clone();
                cx.notice(Notice::MemberLimitReached { node });
                return None;
            }
            None => {}
        }
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            // `MEMBERS_MAX` is far below `u32::MAX`.
            MemberSlot(u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX))
        });
        self.by_id.insert(peer.id.clone(), slot);
        self.by_life.insert(peer.creation, slot);
        self.slots[slot.0 as usize] = Some(Member::new(record, cx.now));
        Some(slot)
    }

    /// Removes a member that is not up.
    pub(crate) fn forget(&mut self, slot: MemberSlot, cx: &mut Context) {
        if let Some(member) = self.remove(slot) {
            let node = member.peer().id.clone();
            cx.emit(Output::Forgotten { node });
        }
    }

    /// Records the key with which a member has authenticated. Returns `false` if it has
    /// authenticated with another key before.
    pub(crate) fn prove(&mut self, slot: MemberSlot, identity: &Arc<MemberIdentity>) -> bool {
        match self.get_mut(slot) {
            Some(member) if !member.contradicts(identity.key) => {
                member.prove(identity);
                true
            }
            Some(_) | None => false,
        }
    }

    /// Sets the state of a member in the cluster, without a report to users.
    pub(crate) fn set_state(&mut self, slot: MemberSlot, state: MemberState, now: Instant) {
        let Some(member) = self.get_mut(slot) else {
            return;
        };
        let life = member.life();
        let was_up = member.is_up();
        member.state = state;
        member.since = now;
        if member.is_up() != was_up {
            self.view.toggle(life, now);
        }
        if state == MemberState::Down {
            self.lost.insert(slot);
        } else {
            self.lost.remove(&slot);
        }
    }

    /// Records the incarnation of a member if it is higher than the known one, and returns whether
    /// it is.
    pub(crate) fn raise(&mut self, slot: MemberSlot, incarnation: u64, now: Instant) -> bool {
        let member = self.get_mut(slot);
        let Some(member) = member.filter(|member| member.incarnation < incarnation) else {
            return false;
        };
        let before = member.life();
        member.incarnation = incarnation;
        if member.is_up() {
            let after = member.life();
            self.view.toggle(before, now);
            self.view.toggle(after, now);
        }
        true
    }

    /// Refutes a vote or a report against this node at `incarnation`, by raising this node's
    /// incarnation above it and gossiping the new one.
    pub(crate) fn refute(&mut self, incarnation: u64, cx: &mut Context) {
        if incarnation < self.own.incarnation || cx.is_leaving() {
            return;
        }
        self.view.toggle(self.own.life(), cx.now);
        if cx.rules.fault != InjectedFault::ReuseIncarnation {
            self.own.incarnation = incarnation.saturating_add(1);
        }
        self.view.toggle(self.own.life(), cx.now);
        cx.gossip(Update::Up(self.own.clone()), None);
    }

    /// Tells users that a member is up, and which session it has. Does nothing if they know that it
    /// is up, or if it was disconnected.
    pub(crate) fn report_up(
        &mut self,
        slot: MemberSlot,
        session: Option<SessionId>,
        cx: &mut Context,
    ) {
        let Some(member) = self
            .get_mut(slot)
            .filter(|member| member.is_up_unreported())
        else {
            return;
        };
        member.reported = ReportedState::Up;
        let peer = member.peer().clone();
        cx.emit(Output::PeerUp { peer });
        if let Some(session) = session {
            let peer = member.peer().clone();
            cx.emit(Output::SessionOpened { peer, session });
        }
    }

    /// Tells users about a new session, if its peer is up. A peer that was disconnected is reported
    /// as up again.
    pub(crate) fn report_session(
        &mut self,
        slot: MemberSlot,
        session: SessionId,
        cx: &mut Context,
    ) {
        self.end_disconnection(slot);
        self.report_up(slot, None, cx);
        if let Some(member) = self.get(slot).filter(|member| member.is_up()) {
            let peer = member.peer().clone();
            cx.emit(Output::SessionOpened { peer, session });
        }
    }

    /// Tells users that a member is down, unless they know it as down already.
    pub(crate) fn report_down(
        &mut self,
        slot: MemberSlot,
        reason: NodeDownReason,
        cx: &mut Context,
    ) {
        let Some(member) = self.get_mut(slot) else {
            return;
        };
        let (reported, reason) = match member.reported {
            ReportedState::NotUp | ReportedState::Disconnected => return,
            ReportedState::Up => (ReportedState::NotUp, reason),
            ReportedState::Leaving {
                is_disconnected, ..
            } => {
                let reported = if is_disconnected {
                    ReportedState::Disconnected
                } else {
                    ReportedState::NotUp
                };
                (reported, NodeDownReason::GracefulShutdown)
            }
        };
        member.reported = reported;
        let peer = member.peer().clone();
        cx.emit(Output::PeerDown { peer, reason });
    }

    /// Starts to wait for the last signals of a member. `is_disconnected` means that the member
    /// stays in the cluster, and only its session with this node ends. Returns `false` if there is
    /// nothing to wait for, because users were not told that the member is up.
    pub(crate) fn begin_leave(
        &mut self,
        slot: MemberSlot,
        is_disconnected: bool,
        now: Instant,
    ) -> bool {
        let Some(member) = self.get_mut(slot) else {
            return false;
        };
        if matches!(
            member.reported,
            ReportedState::NotUp | ReportedState::Disconnected
        ) {
            if is_disconnected {
                member.reported = ReportedState::Disconnected;
            }
            return false;
        }
        let deadline = now + LANE_END_TIMEOUT;
        member.reported = ReportedState::Leaving {
            deadline,
            is_disconnected,
        };
        self.leave_at.get_or_insert(deadline);
        true
    }

    /// Allows a member that was disconnected to be reported as up again.
    pub(crate) fn end_disconnection(&mut self, slot: MemberSlot) {
        if let Some(member) = self.get_mut(slot)
            && member.reported == ReportedState::Disconnected
        {
            member.reported = ReportedState::NotUp;
        }
    }

    /// The leaving members that have passed their deadline.
    pub(crate) fn take_overdue_leaves(&mut self, cx: &Context) -> Vec<MemberSlot> {
        if !cx.is_due(self.leave_at) {
            return Vec::new();
        }
        self.leave_at = self
            .iter()
            .filter_map(|(_, member)| member.leave_deadline())
            .filter(|at| *at > cx.now)
            .min();
        self.select(|member| cx.is_due(member.leave_deadline()))
    }

    /// Returns the members that went down or left at least [`MEMORY`] ago. Returns an empty list if
    /// the next search is not due yet.
    pub(crate) fn take_expired(&mut self, cx: &Context) -> Vec<MemberSlot> {
        if cx.now < self.forget_at {
            return Vec::new();
        }
        self.forget_at = cx.now + FORGET_INTERVAL;
        self.select(|member| !member.is_up() && cx.elapsed(member.since) >= MEMORY)
    }

    /// The record of this node.
    pub(crate) const fn own(&self) -> &MemberRecord {
        &self.own
    }

    pub(crate) fn own_peer(&self) -> &Peer {
        &self.own.identity.peer
    }

    pub(crate) const fn view(&self) -> View {
        self.view
    }

    /// Returns the member that must be removed before the node `id` is added: the previous run of
    /// that node or, if the table is full, the member that has been gone longest.
    pub(crate) fn displaced_by(&self, id: &NodeId) -> Option<MemberSlot> {
        let previous = self.slot_of(id);
        if previous.is_some() || self.len() < MEMBERS_MAX {
            return previous;
        }
        self.iter()
            .filter(|(_, member)| !member.is_up())
            .min_by_key(|(_, member)| member.since)
            .map(|(slot, _)| slot)
    }

    /// Returns the table's record of another life (run) of the same node, if that life seems to be
    /// later than the one in `record`.
    pub(crate) fn later_life(&self, record: &MemberRecord) -> Option<MemberRecord> {
        let peer = &record.identity.peer;
        let (_, member) = self.by_id(&peer.id)?;
        let is_other = member.creation() != peer.creation;
        if is_other && !record.life().is_later_than(member.life()) {
            Some(member.record())
        } else {
            None
        }
    }

    pub(crate) fn get(&self, slot: MemberSlot) -> Option<&Member> {
        self.slots.get(slot.0 as usize)?.as_ref()
    }

    /// Whether there is a member in this slot and it is up.
    pub(crate) fn is_up(&self, slot: MemberSlot) -> bool {
        self.get(slot).is_some_and(Member::is_up)
    }

    pub(crate) fn is_session_allowed(&self, slot: MemberSlot) -> bool {
        self.get(slot).is_some_and(Member::is_session_allowed)
    }

    /// Whether the member said goodbye, and its last signals are still being delivered.
    pub(crate) fn is_leaving(&self, slot: MemberSlot) -> bool {
        self.get(slot).and_then(Member::leave_deadline).is_some()
    }

    /// The member in this slot, if users were told that it is up.
    pub(crate) fn reported_up(&self, slot: MemberSlot) -> Option<&Peer> {
        let member = self.get(slot)?;
        if member.reported == ReportedState::Up {
            Some(member.peer())
        } else {
            None
        }
    }

    /// The slot of the node with this identity.
    pub(crate) fn slot_of(&self, id: &NodeId) -> Option<MemberSlot> {
        self.by_id.get(id).copied()
    }

    /// The slot of the member with this creation. Only the latest known run of each node is found.
    pub(crate) fn slot_of_life(&self, creation: Creation) -> Option<MemberSlot> {
        self.by_life.get(&creation).copied()
    }

    /// The member with this identity.
    pub(crate) fn by_id(&self, id: &NodeId) -> Option<(MemberSlot, &Member)> {
        let slot = self.slot_of(id)?;
        Some((slot, self.get(slot)?))
    }

    /// The member with this creation. Only the latest known run of each node is found.
    pub(crate) fn by_life(&self, creation: Creation) -> Option<(MemberSlot, &Member)> {
        let slot = self.slot_of_life(creation)?;
        Some((slot, self.get(slot)?))
    }

    /// The member with this creation, if it is up.
    pub(crate) fn up(&self, creation: Creation) -> Option<(MemberSlot, &Member)> {
        self.by_life(creation).filter(|(_, member)| member.is_up())
    }

    /// The creation and slot by which a member is found on the rings.
    pub(crate) fn place(&self, slot: MemberSlot) -> Option<RingMember> {
        let creation = self.get(slot)?.creation();
        Some(RingMember { creation, slot })
    }

    /// All members, in the order of their slots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (MemberSlot, &Member)> {
        (0..)
            .map(MemberSlot)
            .zip(&self.slots)
            .filter_map(|(slot, member)| Some((slot, member.as_ref()?)))
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// The slots of the members for which `is_selected` returns `true`.
    pub(crate) fn select(&self, is_selected: impl Fn(&Member) -> bool) -> Vec<MemberSlot> {
        self.iter()
            .filter(|(_, member)| is_selected(member))
            .map(|(slot, _)| slot)
            .collect()
    }

    /// The members that are down and did not leave.
    pub(crate) const fn lost(&self) -> &SortedSet<MemberSlot> {
        &self.lost
    }

    pub(crate) const fn timeout(&self) -> Option<Instant> {
        self.leave_at
    }

    fn get_mut(&mut self, slot: MemberSlot) -> Option<&mut Member> {
        self.slots.get_mut(slot.0 as usize)?.as_mut()
    }

    fn remove(&mut self, slot: MemberSlot) -> Option<Member> {
        let member = self.slots.get_mut(slot.0 as usize)?.take()?;
        self.by_id.remove(&member.peer().id);
        self.by_life.remove(&member.creation());
        self.lost.remove(&slot);
        self.free.push(slot);
        Some(member)
    }
}

impl View {
    /// Adds a member's creation and incarnation to the hash. The hash uses XOR, so a second call
    /// with the same `life` removes them again.
    const fn toggle(&mut self, life: Life, now: Instant) {
        self.hash ^= mix(life.creation.bits() ^ mix(life.incarnation));
        self.changed_at = now;
    }
}
