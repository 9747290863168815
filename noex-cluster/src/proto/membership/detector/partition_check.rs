//! Pure: detects members that are unreachable after a partition.
//!
//! After a partition, all watchers of a member may be on the other side, so that none is left to
//! vote against it. So when many members fall silent at once, each node announces itself to all
//! that it can reach, and members that do not announce themselves are considered unreachable.
//!
//! A node announces itself only if it has started a check of its own. If this node hears from a
//! member that does not announce itself, the fault is in this node's connection, and no member is
//! considered unreachable.

use std::time::{Duration, Instant};

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{Creation, Peer};
use rand::seq::IteratorRandom;

use super::watches::Watches;
use crate::proto::membership::context::Context;
use crate::proto::membership::message::Update;
use crate::proto::membership::tables::Tables;

/// A node with fewer live neighbours than this dials other members during a check, because gossip
/// may not reach all nodes on its side of the partition.
const FEW_NEIGHBOURS: usize = 6;

/// How often a running check is evaluated again. Members that start their own check later can still
/// announce themselves.
const EVALUATION_INTERVAL: Duration = Duration::from_millis(100);

/// The number of members that are dialled in each of the [`ROUNDS`] of a check.
const CONTACTS: usize = 48;

/// How many times a node with few live neighbours dials other members during a check.
const ROUNDS: u32 = 6;

/// Finds out which members this node can reach. A check lasts for the detection time.
#[derive(Debug, Default)]
pub(super) struct PartitionCheck {
    running: Option<Running>,
    /// The members that recently announced themselves while this node was not running a check, each
    /// with the time of its announcement.
    early: SortedMap<Creation, Instant>,
}

#[derive(Debug)]
struct Running {
    /// When the check began.
    began_at: Instant,
    /// How many rounds of dials have begun.
    rounds: u32,
    /// When the next round of dials is due.
    round_at: Option<Instant>,
    /// When to evaluate the check next.
    evaluate_at: Instant,
    /// Whether members that have not announced themselves count as unreachable.
    is_valid: bool,
    /// The members that have announced themselves as reachable during this check.
    present: SortedSet<Creation>,
    /// The members that have answered a dial of this check.
    answered: SortedSet<Creation>,
}

impl PartitionCheck {
    /// Starts a check and announces this node. Returns the members that announced themselves
    /// shortly before.
    pub(super) fn begin(&mut self, own: Creation, cx: &mut Context) -> Vec<Creation> {
        self.running = Some(Running {
            began_at: cx.now,
            rounds: 0,
            round_at: Some(cx.now),
            evaluate_at: cx.now + cx.rules.heartbeat_interval,
            is_valid: false,
            present: SortedSet::from([own]),
            answered: SortedSet::new(),
        });
        cx.gossip(Update::Present(own), None);
        self.forget_early(cx);
        std::mem::take(&mut self.early).into_keys().collect()
    }

    /// Records that a member announced itself. Returns `true` if a check is running and had not
    /// seen this announcement yet.
    pub(super) fn add(&mut self, creation: Creation, cx: &Context) -> bool {
        if let Some(check) = &mut self.running {
            return check.present.insert(creation);
        }
        self.early.insert(creation, cx.now);
        self.forget_early(cx);
        false
    }

    pub(super) fn contact_answered(&mut self, creation: Creation) {
        if let Some(check) = &mut self.running {
            check.answered.insert(creation);
        }
    }

    pub(super) fn expire(&mut self, cx: &Context) {
        let length = cx.rules.detection_time();
        self.running
            .take_if(|check| cx.elapsed(check.began_at) >= length);
    }

    /// Returns the members to dial, if a round is due. The list is empty if enough neighbours are
    /// alive to spread the announcements.
    pub(super) fn take_round(
        &mut self,
        watches: &Watches,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Vec<Peer>> {
        let check = self.running.as_mut()?;
        check.round_at.take_if(|at| *at <= cx.now)?;

        let interval = cx.rules.heartbeat_interval;
        check.rounds += 1;
        check.round_at = if check.rounds < ROUNDS {
            Some(cx.now + interval.mul_f64(0.15))
        } else {
            None
        };

        let live = tables
            .neighbours
            .slots()
            .filter_map(|slot| tables.sessions.heard_at(slot))
            .filter(|at| cx.elapsed(*at) <= interval.mul_f64(1.2));
        if live.count() >= FEW_NEIGHBOURS && !watches.suspects_most() {
            return Some(Vec::new());
        }

        let candidates = tables.members.iter().filter(|(slot, member)| {
            member.is_session_allowed()
                && !tables.sessions.is_open(*slot)
                && !check.present.contains(&member.creation())
        });
        let peers = candidates.map(|(_, member)| member.peer().clone());
        Some(peers.sample(&mut cx.rng, CONTACTS))
    }

    /// Evaluates the check if that is due. Returns `true` if the check has just become valid, so
    /// that members that have not announced themselves now count as unreachable.
    pub(super) fn evaluate(&mut self, tables: &Tables, cx: &Context) -> bool {
        let check = self.running.as_mut();
        let Some(check) = check.filter(|check| check.evaluate_at <= cx.now) else {
            return false;
        };
        check.evaluate_at = cx.now + EVALUATION_INTERVAL;
        let was_valid = check.is_valid;
        check.is_valid =
            check.answered.is_subset(&check.present) && !check.has_unaware_neighbour(tables, cx);
        check.is_valid && !was_valid
    }

    /// Whether this member is unreachable: it has neither announced itself nor been heard from
    /// since a valid check began.
    pub(super) fn is_absent(&self, creation: Creation, tables: &Tables) -> bool {
        let Some(check) = &self.running else {
            return false;
        };
        if !check.is_valid || check.present.contains(&creation) {
            return false;
        }
        let slot = tables.members.slot_of_life(creation);
        let heard_at = slot.and_then(|slot| tables.sessions.heard_at(slot));
        heard_at.is_none_or(|at| at < check.began_at)
    }

    pub(super) const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Whether any other node has announced itself in the current check.
    pub(super) fn has_others(&self) -> bool {
        self.present().nth(1).is_some()
    }

    /// The creations of the members that have announced themselves in the current check.
    pub(super) fn present(&self) -> impl Iterator<Item = Creation> {
        self.running
            .iter()
            .flat_map(|check| &check.present)
            .copied()
    }

    pub(super) fn timeout(&self) -> Option<Instant> {
        let check = self.running.as_ref()?;
        check.round_at.into_iter().chain([check.evaluate_at]).min()
    }

    fn forget_early(&mut self, cx: &Context) {
        let memory = cx.rules.heartbeat_interval.mul_f64(1.5);
        self.early.retain(|_, at| cx.elapsed(*at) < memory);
    }
}

impl Running {
    /// Whether a neighbour was heard from since shortly before the check began, but has not
    /// announced itself. Neighbours on the other side of a partition have been silent for longer.
    fn has_unaware_neighbour(&self, tables: &Tables, cx: &Context) -> bool {
        let since = self
            .began_at
            .checked_sub(cx.rules.ping_timeout() / 2)
            .unwrap_or(self.began_at);
        tables.neighbours.slots().any(|slot| {
            let is_heard = tables.sessions.heard_at(slot).is_some_and(|at| at >= since);
            let member = tables.members.get(slot);
            is_heard && member.is_some_and(|member| !self.present.contains(&member.creation()))
        })
    }
}
