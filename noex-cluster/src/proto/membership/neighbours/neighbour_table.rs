//! Pure: `NeighbourTable`, which keeps the rings in sync with the member table, and computes this
//! node's neighbours from them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use noex_core::Creation;
use noex_core::sorted::SortedSet;

use super::rings::Rings;
use crate::proto::membership::context::Context;
use crate::proto::membership::members::{MemberSlot, MemberTable, RingMember};
use crate::proto::membership::output::Output;
use crate::proto::membership::sessions::SessionTable;

/// The delay before the neighbours are recomputed, to collect further changes.
const BATCH: Duration = Duration::from_millis(100);

/// The rings, and the neighbours of this node on them.
#[derive(Debug)]
pub(crate) struct NeighbourTable {
    own: RingMember,
    /// The members that are up, and those that went down recently.
    rings: Rings,
    /// Members that went down recently, and when they are removed from the rings.
    recently_down: VecDeque<(Instant, RingMember)>,
    watchers: SortedSet<MemberSlot>,
    /// All neighbours: the members that monitor this node, and the members that it monitors.
    all: SortedSet<MemberSlot>,
    /// When to recompute the neighbours.
    update_at: Option<Instant>,
    /// The neighbours with a session, as last reported to the driver.
    reported: Vec<Creation>,
    is_report_due: bool,
}

/// The result of recomputing the neighbours.
#[derive(Debug)]
pub(crate) struct NewNeighbours {
    /// All members that send their heartbeats to this node.
    pub subjects: SortedSet<MemberSlot>,
    /// The members that have just become neighbours.
    pub added: Vec<MemberSlot>,
    /// Whether members went down recently. If so, a new subject may have lost all its former
    /// watchers, and has to be checked at once.
    pub is_adoption: bool,
}

impl NeighbourTable {
    pub(crate) fn new(creation: Creation, watchers: usize) -> Self {
        let slot = MemberSlot::OWN;
        let own = RingMember { creation, slot };
        let mut rings = Rings::new(watchers);
        rings.insert(own);
        Self {
            own,
            rings,
            recently_down: VecDeque::new(),
            watchers: SortedSet::new(),
            all: SortedSet::new(),
            update_at: None,
            reported: Vec::new(),
            is_report_due: false,
        }
    }

    /// Adds all members to the rings, which is cheaper than adding them as each comes up.
    pub(crate) fn add_all(&mut self, members: &MemberTable) {
        let places = members.iter().filter_map(|(slot, _)| members.place(slot));
        self.rings.extend(&places.collect::<Vec<_>>());
    }

    /// Handles a member that has come up or gone down.
    pub(crate) fn member_changed(&mut self, slot: MemberSlot, members: &MemberTable, cx: &Context) {
        let Some(place) = members.place(slot) else {
            return;
        };
        if members.is_up(slot) {
            self.rings.insert(place);
        } else {
            let until = cx.now + cx.rules.vote_memory();
            self.recently_down.push_back((until, place));
        }
        let is_small = members.len() <= cx.rules.observers;
        let at = if is_small { cx.now } else { cx.now + BATCH };
        self.update_at.get_or_insert(at);
    }

    /// Removes a member from the rings, before its slot in the member table is reused.
    pub(crate) fn remove(&mut self, slot: MemberSlot, members: &MemberTable) {
        if let Some(place) = members.place(slot) {
            self.rings.remove(place);
        }
    }

    /// Removes the members that went down some time ago from the rings.
    pub(crate) fn expire(&mut self, members: &MemberTable, now: Instant) {
        while let Some((_, place)) = self.recently_down.pop_front_if(|(at, _)| *at <= now) {
            if !members.is_up(place.slot) || members.place(place.slot) != Some(place) {
                self.rings.remove(place);
            }
        }
    }

    /// Recomputes the neighbours if that is due.
    pub(crate) fn update(&mut self, members: &MemberTable, now: Instant) -> Option<NewNeighbours> {
        self.update_at.take_if(|at| *at <= now)?;
        let is_live = |slot| slot == MemberSlot::OWN || members.is_up(slot);
        let watchers = |place| self.rings.watchers(place, is_live);
        let is_subject = |slot: &MemberSlot| {
            let place = members.place(*slot);
            place.is_some_and(|place| watchers(place).contains(&MemberSlot::OWN))
        };
        let candidates = self.rings.candidates(self.own, is_live);
        let subjects: SortedSet<MemberSlot> = candidates.into_iter().filter(is_subject).collect();
        self.watchers = watchers(self.own).into_iter().collect();
        let all = self.watchers.iter().chain(&subjects).copied().collect();
        let before = std::mem::replace(&mut self.all, all);
        self.is_report_due = true;
        Some(NewNeighbours {
            subjects,
            added: self.all.difference(&before).copied().collect(),
            is_adoption: !self.recently_down.is_empty() && !before.is_empty(),
        })
    }

    /// Records that a session has opened or closed.
    pub(crate) const fn sessions_changed(&mut self) {
        self.is_report_due = true;
    }

    /// Reports the neighbours with a session to the driver, if they have changed.
    pub(crate) fn report(
        &mut self,
        members: &MemberTable,
        sessions: &SessionTable,
        cx: &mut Context,
    ) {
        if !std::mem::take(&mut self.is_report_due) {
            return;
        }
        let nodes: Vec<Creation> = self
            .slots()
            .filter(|slot| sessions.is_open(*slot))
            .filter_map(|slot| members.reported_up(slot))
            .map(|peer| peer.creation)
            .collect();
        if nodes != self.reported {
            self.reported.clone_from(&nodes);
            cx.emit(Output::Neighbours { nodes });
        }
    }

    /// All neighbours.
    pub(crate) fn slots(&self) -> impl Iterator<Item = MemberSlot> {
        self.all.iter().copied()
    }

    pub(crate) fn contains(&self, slot: MemberSlot) -> bool {
        self.all.contains(&slot)
    }

    /// The neighbours that receive this node's heartbeats.
    pub(crate) fn watchers(&self) -> impl Iterator<Item = MemberSlot> {
        self.watchers.iter().copied()
    }

    /// The watchers of another member, out of the slots that `is_eligible` accepts.
    pub(crate) fn watchers_of(
        &self,
        place: RingMember,
        is_eligible: impl Fn(MemberSlot) -> bool,
    ) -> Vec<MemberSlot> {
        self.rings.watchers(place, is_eligible)
    }

    /// Whether this node is responsible for redialling the member if it goes down without leaving.
    pub(crate) fn is_searcher(&self, slot: MemberSlot, members: &MemberTable) -> bool {
        let is_live = |slot| slot == MemberSlot::OWN || members.is_up(slot);
        members.place(slot).is_some_and(|place| {
            self.rings
                .searchers(place, is_live)
                .any(|slot| slot == MemberSlot::OWN)
        })
    }

    pub(crate) const fn timeout(&self) -> Option<Instant> {
        self.update_at
    }
}
