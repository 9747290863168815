//! Pure: `DialPlanner`, which starts, repeats and cancels all dials.
//!
//! - The lane is tried at the seed's address before the advertised one. A node can be reachable at
//!   a seed's address although the one that it advertises is wrong.
//! - A redial that a member answers ends in the middle of the handshake. It needs no new message,
//!   and the member neither logs it nor opens a session.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use noex_core::{Creation, Peer};
use rand::RngExt;

use super::dial_schedule::DialSchedule;
use super::dial_table::{Dial, DialTable, DialTarget};
use super::discovery::{Discovery, is_forwarded};
use crate::proto::membership::context::Context;
use crate::proto::membership::injected_fault::InjectedFault;
use crate::proto::membership::input::DialFailure;
use crate::proto::membership::members::{Member, MemberSlot, MemberTable, ReportedState};
use crate::proto::membership::message::{Life, MemberState};
use crate::proto::membership::output::{DialId, Notice, Output};
use crate::proto::membership::status::Status;
use crate::proto::membership::tables::Tables;
use crate::proto::wire::Refusal;

/// The delay before a member is dialled again, after its session was lost or was not opened by the
/// peer.
const REDIAL_DELAY: Duration = Duration::from_millis(200);

/// While this many dials are in progress, further dials to seeds and lost members are postponed.
/// The limit exists because each dial uses a socket.
const DIALS_MAX: usize = 64;

/// While this many dials are in progress, even the dials that users wait for are postponed. A
/// program that sends to all members at once has to wait a little, but does not run out of sockets.
pub(crate) const WANTED_DIALS_MAX: usize = 256;

/// The minimum time before an unanswered dial to a neighbour that is up is replaced by a new dial.
const DIAL_AGE_MIN: Duration = Duration::from_secs(1);

/// How long a lost member that does not answer is dialled once per heartbeat interval, before the
/// usual back-off applies. If a partition heals within this time, the member is found at once.
const FAST_REDIAL_TIME: Duration = Duration::from_mins(10);

/// When a session breaks, its peer is redialled at once only if the session was open for at least
/// this long. Otherwise a new one would probably break for the same reason.
const SESSION_AGE_MIN: Duration = Duration::from_secs(1);

/// Tracks the dials in progress, and schedules future ones.
#[derive(Debug)]
pub(crate) struct DialPlanner {
    discovery: Discovery,
    schedule: DialSchedule,
    dials: DialTable,
    /// When an address of a seed is dialled again although a member has answered there.
    redial_at: Option<Instant>,
}

/// What a failed dial reveals about a member that is up and has no session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// The member does not accept sessions, so it has probably ended.
    Refuses(MemberSlot),
    /// The member is leaving the cluster.
    Leaves(Life),
}

impl DialPlanner {
    /// Creates the planner. `seeds` contains the expected node name of each seed, if there is one.
    pub(crate) fn new(seeds: Vec<Option<String>>, cx: &Context) -> Self {
        let rules = &cx.rules;
        Self {
            discovery: Discovery::new(seeds, rules.discovery_interval, rules.backoff, cx.now),
            schedule: DialSchedule::default(),
            dials: DialTable::default(),
            redial_at: None,
        }
    }

    // Events that start or schedule dials.

    /// Updates the addresses of a seed.
    pub(crate) fn resolved(&mut self, seed: usize, addresses: &[SocketAddr], cx: &mut Context) {
        self.discovery
            .resolved(seed, addresses, cx.now, &mut cx.rng);
        if self.redial_at.is_none() && cx.rules.fault != InjectedFault::SkipRedial {
            self.schedule_redial(cx);
        }
    }

    /// Schedules a dial to a new neighbour. Unless `is_urgent` is set, the node with the greater id
    /// first waits for the other node to dial.
    pub(crate) fn neighbour_added(
        &mut self,
        slot: MemberSlot,
        is_urgent: bool,
        tables: &Tables,
        cx: &Context,
    ) {
        let Some(member) = tables.members.get(slot) else {
            return;
        };
        if tables.sessions.is_open(slot) || !member.is_session_allowed() {
            return;
        }
        let due = if is_urgent || tables.members.own_peer().id < member.peer().id {
            cx.now
        } else {
            cx.now + cx.rules.heartbeat_interval / 2
        };
        self.schedule.schedule(slot, cx.rules.backoff, due);
    }

    /// Schedules an immediate dial. It is skipped if the member no longer needs a session.
    pub(crate) fn schedule_now(&mut self, slot: MemberSlot, cx: &Context) {
        self.schedule.schedule(slot, cx.rules.backoff, cx.now);
    }

    /// Dials a member, because a signal to it needs a session.
    pub(crate) fn wanted(&mut self, creation: Creation, tables: &Tables, cx: &mut Context) {
        let Some((slot, member)) = tables.members.by_life(creation) else {
            return;
        };
        if tables.sessions.is_open(slot) {
            return;
        }
        if !member.is_session_allowed() {
            let peer = member.peer().clone();
            return cx.emit(Output::SessionLost { peer });
        }
        let scheduled = self.schedule.schedule(slot, cx.rules.backoff, cx.now);
        scheduled.is_wanted = true;
        self.dial_members(tables, cx);
    }

    /// Dials a member at the user's request, even if it is not up.
    pub(crate) fn reconnect(&mut self, slot: MemberSlot, tables: &Tables, cx: &mut Context) {
        let scheduled = self.schedule.schedule(slot, cx.rules.backoff, cx.now);
        scheduled.backoff.reset();
        scheduled.is_wanted = true;
        self.dial_members(tables, cx);
    }

    /// Redials a neighbour after the loss of a session that had this `age`.
    pub(crate) fn session_lost(
        &mut self,
        slot: MemberSlot,
        age: Duration,
        tables: &Tables,
        cx: &mut Context,
    ) {
        if !tables.is_needed(slot) {
            return self.search(slot, tables, cx);
        }
        let due = if age < SESSION_AGE_MIN {
            cx.now + REDIAL_DELAY
        } else {
            cx.now
        };
        self.schedule.schedule(slot, cx.rules.backoff, due);
        self.dial_members(tables, cx);
    }

    /// Schedules a dial to a member whose incoming session failed to open, if a session with it is
    /// still needed.
    pub(crate) fn accept_failed(&mut self, peer: Creation, tables: &Tables, cx: &Context) {
        if let Some(slot) = tables.members.slot_of_life(peer)
            && !tables.sessions.is_open(slot)
            && (self.schedule.get(slot).is_some() || tables.is_needed(slot))
        {
            self.schedule_now(slot, cx);
        }
    }

    /// Starts to redial a member that went down without leaving, if this node is one of the nodes
    /// responsible for finding it again.
    pub(crate) fn search(&mut self, slot: MemberSlot, tables: &Tables, cx: &mut Context) {
        if self.schedule.get(slot).is_some() || cx.is_leaving() || !is_sought(slot, tables, cx) {
            return;
        }
        let scheduled = self.schedule.schedule(slot, cx.rules.backoff, cx.now);
        let delay = scheduled.backoff.next_delay(&mut cx.rng);
        self.schedule.postpone(slot, cx.now + delay);
    }

    /// Checks whether a member answers, without opening a session.
    pub(crate) fn probe(&mut self, peer: Peer, cx: &mut Context) {
        if self.dials.len() < DIALS_MAX && !self.dials.is_probing(&peer) {
            self.dials.begin(DialTarget::Probe(peer), cx);
        }
    }

    /// Dials a node once, unless it is up, has left, or was disconnected.
    pub(crate) fn introduce(&mut self, peer: Peer, tables: &Tables, cx: &mut Context) {
        if let Some((_, member)) = tables.members.by_life(peer.creation)
            && (member.state != MemberState::Down || member.reported != ReportedState::NotUp)
        {
            return;
        }
        if self.dials.len() < DIALS_MAX && !self.is_opening(&peer, tables) {
            self.dials.begin(DialTarget::Stranger(peer), cx);
        }
    }

    /// Dials the members that a partition check wants to contact. Cancels the check's earlier dials
    /// that have not been answered.
    pub(crate) fn contact(&mut self, peers: Vec<Peer>, cx: &mut Context) {
        let is_earlier =
            |dial: &Dial| dial.found.is_none() && matches!(dial.target, DialTarget::Contact(_));
        self.dials.cancel_all(is_earlier, cx);
        for peer in peers {
            if !self.dials.is_dialling(&peer) {
                self.dials.begin(DialTarget::Contact(peer), cx);
            }
        }
    }

    // Events that cancel dials.

    /// Removes a member from the dial schedule.
    pub(crate) fn unschedule(&mut self, slot: MemberSlot) {
        self.schedule.remove(slot);
    }

    /// Cancels the dials to a peer that now has a session, or that the user has disconnected.
    pub(crate) fn cancel(&mut self, peer: &Peer, cx: &mut Context) {
        for target in self.dials.cancel_all(|dial| dial.is_to(peer), cx) {
            self.settle(&target, cx.now);
        }
    }

    /// Stops dialling a member that went down. If it was a seed, its address is dialled again soon,
    /// to find the node after a restart.
    pub(crate) fn member_down(
        &mut self,
        slot: MemberSlot,
        peer: &Peer,
        tables: &Tables,
        cx: &mut Context,
    ) {
        self.schedule.remove(slot);
        for target in self.dials.cancel_all(|dial| dial.is_to(peer), cx) {
            self.retry(&target, None, tables, cx);
        }
        self.discovery.lost(peer.creation, cx.now, &mut cx.rng);
    }

    /// Called when this node leaves. Cancels the dials that have not asked for a session yet. The
    /// others continue, because their peers have to be told that this node leaves.
    pub(crate) fn leave(&mut self, cx: &mut Context) {
        self.dials.cancel_all(|dial| dial.found.is_none(), cx);
    }

    // The steps of a dial.

    /// Records that `peer` answered a dial. Returns the original target, or `None` if the dial is
    /// unknown or has ended at a seed's address. A probe ends here, and so does a dial that the wrong
    /// node has answered. Other dials wait for [`proceed`](Self::proceed) or
    /// [`decline`](Self::decline).
    pub(crate) fn identified(
        &mut self,
        dial: DialId,
        peer: &Peer,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<DialTarget> {
        let target = self.dials.get(dial).map(|dial| dial.target.clone());
        match &target {
            None | Some(DialTarget::Probe(_)) => self.dials.cancel(dial, cx),
            Some(DialTarget::Stranger(expected)) => {
                if expected != peer {
                    self.dials.cancel(dial, cx);
                }
            }
            &Some(DialTarget::Address(address)) => {
                if !self.seed_answered(address, peer, tables, cx) {
                    self.dials.cancel(dial, cx);
                    return None;
                }
            }
            Some(DialTarget::Member(expected) | DialTarget::Contact(expected)) => {
                // Another node at a member's address may belong to another installation.
                if expected.id != peer.id {
                    self.dials.cancel(dial, cx);
                } else if expected != peer {
                    self.dials.retarget(dial, peer.clone());
                }
            }
        }
        target
    }

    /// Asks the node that answered for a session, unless one is open or being opened. A dial to a
    /// seed's address is also cancelled if the node there has left or was disconnected.
    pub(crate) fn proceed(
        &mut self,
        dial: DialId,
        target: &DialTarget,
        peer: &Peer,
        tables: &Tables,
        cx: &mut Context,
    ) {
        let member = tables.members.by_life(peer.creation);
        let has_left = member.is_some_and(|(_, member)| {
            member.state == MemberState::Left || member.reported == ReportedState::Disconnected
        });
        if member.is_some_and(|(slot, _)| tables.sessions.is_open(slot))
            || tables.sessions.is_accepting(peer.creation)
            || self.dials.is_proceeding_to(peer.creation)
            || (has_left && matches!(target, DialTarget::Address(_)))
        {
            return self.decline(dial, target, tables, cx);
        }
        self.dials.proceed(dial, peer.clone());
        cx.emit(Output::Proceed { dial });
    }

    /// Cancels a dial, because no session with the node that answered is wanted.
    pub(crate) fn decline(
        &mut self,
        dial: DialId,
        target: &DialTarget,
        tables: &Tables,
        cx: &mut Context,
    ) {
        self.dials.cancel(dial, cx);
        self.settle(target, cx.now);
        if let DialTarget::Member(peer) | DialTarget::Stranger(peer) = target {
            self.redial(peer, None, tables, cx);
        }
    }

    /// Ends a dial that has opened a session. Returns `false` if it was cancelled before.
    pub(crate) fn succeeded(&mut self, dial: DialId, now: Instant) -> bool {
        let Some(dial) = self.dials.end(dial) else {
            return false;
        };
        self.settle(&dial.target, now);
        true
    }

    /// Ends a dial that has failed. The caller acts on its [`Evidence`] before it calls
    /// [`retry`](Self::retry), because the next attempt depends on whether the member is still up.
    pub(crate) fn failed(&mut self, dial: DialId) -> Option<Dial> {
        self.dials.end(dial)
    }

    /// Schedules the next dial to the same target, if one is needed.
    pub(crate) fn retry(
        &mut self,
        target: &DialTarget,
        how: Option<&DialFailure>,
        tables: &Tables,
        cx: &mut Context,
    ) {
        match target {
            DialTarget::Address(at) => self.discovery.failed(*at, cx.now, &mut cx.rng),
            // A stranger may have become a member by gossip during the dial.
            DialTarget::Member(peer) | DialTarget::Stranger(peer) => {
                self.redial(peer, how, tables, cx);
            }
            DialTarget::Contact(_) | DialTarget::Probe(_) => {}
        }
    }

    // Timers and queries.

    /// Resolves the seeds and starts the dials that are due.
    pub(crate) fn handle_timeout(&mut self, tables: &Tables, cx: &mut Context) {
        if !cx.is_leaving() {
            self.dial_seeds(tables, cx);
            self.redial_seed(tables, cx);
            self.dial_members(tables, cx);
        }
    }

    /// Cancels and retries overdue dials. Also schedules a dial to each member for which a signal
    /// or a reconnect request is waiting, unless a session is already being opened. Called once per
    /// heartbeat interval.
    pub(crate) fn tick(&mut self, tables: &Tables, cx: &mut Context) {
        for (dial, target) in self.dials.end_all(|dial| is_overdue(dial, tables, cx)) {
            cx.emit(Output::CancelDial { dial });
            self.retry(&target, Some(&DialFailure::NoAnswer), tables, cx);
        }
        for slot in self.schedule.waiting() {
            let member = tables.members.get(slot);
            if member.is_some_and(|member| !self.is_opening(member.peer(), tables)) {
                self.schedule_now(slot, cx);
            }
        }
    }

    pub(crate) fn timeout(&self) -> Option<Instant> {
        let timeouts = [
            self.discovery.timeout(),
            self.redial_at,
            self.schedule.timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// The number of dials in progress.
    pub(crate) fn len(&self) -> usize {
        self.dials.len()
    }

    /// Whether this node has asked this peer for a session.
    pub(crate) fn is_proceeding_to(&self, creation: Creation) -> bool {
        self.dials.is_proceeding_to(creation)
    }

    /// Whether a seed has answered a dial, but is not up yet.
    pub(crate) fn is_waiting_for_seed(&self, members: &MemberTable) -> bool {
        let is_missing = |peer: &Peer| members.up(peer.creation).is_none();
        self.dials.is_proceeding_to_seed() || self.discovery.postponed().any(is_missing)
    }

    fn dial_seeds(&mut self, tables: &Tables, cx: &mut Context) {
        for seed in self.discovery.take_due_seeds(cx.now) {
            cx.emit(Output::Resolve { seed });
        }
        if self.dials.is_proceeding_to_seed() {
            self.discovery.extend_postponed(cx.now);
        }
        let room = DIALS_MAX.saturating_sub(self.dials.len());
        for at in self.discovery.take_due_addresses(cx.now, room) {
            let found = self.discovery.found_at(at);
            if found.is_some_and(|peer| tables.members.up(peer.creation).is_some()) {
                self.discovery.settle(at, cx.now);
            } else if found == Some(tables.members.own_peer()) && !is_looking(tables, cx) {
                self.dials.begin_redial(at, cx);
            } else {
                self.dials.begin(DialTarget::Address(at), cx);
            }
        }
    }

    /// Dials one address of a seed again if that is due. A load balancer can lead to another part of
    /// the cluster each time.
    fn redial_seed(&mut self, tables: &Tables, cx: &mut Context) {
        if !cx.is_due(self.redial_at) {
            return;
        }
        self.schedule_redial(cx);

        let is_up = |peer: &Peer| tables.members.up(peer.creation).is_some();
        if self.dials.len() < DIALS_MAX
            && let Some(at) = self.discovery.take_redial(is_up, &mut cx.rng)
        {
            self.dials.begin_redial(at, cx);
        }
    }

    /// The delay is random, so that nodes that start together don't redial together.
    fn schedule_redial(&mut self, cx: &mut Context) {
        let share = cx.rng.random_range(0.5..=1.5);
        self.redial_at = Some(cx.now + cx.rules.backoff.max.mul_f64(share));
    }

    /// Lets the next redial happen at any time within the interval. Of many nodes that start
    /// together, some then redial at once, and merge the groups that a load balancer has formed.
    fn hasten_redial(&mut self, cx: &mut Context) {
        if let Some(redial_at) = &mut self.redial_at {
            let share = cx.rng.random_range(0.0..=1.0);
            *redial_at = (*redial_at).min(cx.now + cx.rules.backoff.max.mul_f64(share));
        }
    }

    /// Records that `peer` answered at an address of a seed. Returns whether the dial goes on.
    /// Otherwise, the next dial to the address is scheduled.
    fn seed_answered(
        &mut self,
        address: SocketAddr,
        peer: &Peer,
        tables: &Tables,
        cx: &mut Context,
    ) -> bool {
        let members = &tables.members;
        let own = members.own_peer();
        let is_in_cluster = |node: &Peer| node == own || members.up(node.creation).is_some();
        let is_former_member =
            |node: &Peer| !is_in_cluster(node) && members.by_life(node.creation).is_some();

        let previous = self.discovery.found_at(address);
        let is_first_answer = previous.is_none_or(|previous| previous == own);
        let is_redial = previous.is_some_and(is_in_cluster);
        let has_changed_hands =
            previous.is_some_and(|previous| is_former_member(previous) && previous.id != peer.id);
        if let Some(expected) = self.discovery.answered(address, peer) {
            let found = peer.id.clone();
            cx.notice(Notice::SeedNameMismatch {
                address,
                expected,
                found,
            });
        }

        if peer == own && is_looking(tables, cx) {
            self.discovery
                .reached_itself(address, &own.id, cx.now, &mut cx.rng);
        } else if peer == own || (is_redial && is_in_cluster(peer)) {
            self.discovery.settle(address, cx.now);
        } else if has_changed_hands && !is_in_cluster(peer) {
            self.discovery.doubt(address, cx.now);
        } else if self.dials.is_proceeding_to_seed() {
            self.discovery.postpone(address, cx.now);
        } else {
            if is_first_answer && is_forwarded(address, &peer.id) {
                self.hasten_redial(cx);
            }
            return true;
        }
        false
    }

    fn dial_members(&mut self, tables: &Tables, cx: &mut Context) {
        while !cx.is_leaving()
            && let Some(slot) = self.schedule.take_due(cx.now)
        {
            self.attempt(slot, tables, cx);
        }
    }

    /// Dials a member that is due, if it still needs a session.
    fn attempt(&mut self, slot: MemberSlot, tables: &Tables, cx: &mut Context) {
        let Some(member) = tables.members.get(slot) else {
            return self.unschedule(slot);
        };
        let Some(scheduled) = self.schedule.get(slot) else {
            return self.unschedule(slot);
        };

        let is_wanted = scheduled.is_wanted;
        let is_needed = tables.is_needed(slot);
        let needs_session =
            is_wanted || is_needed || member.is_up_unreported() || is_sought(slot, tables, cx);
        if tables.sessions.is_open(slot) || !needs_session {
            return self.unschedule(slot);
        }
        if self.is_opening(member.peer(), tables) {
            return;
        }

        let limit = if is_wanted {
            WANTED_DIALS_MAX
        } else {
            DIALS_MAX
        };
        if is_needed || self.dials.len() < limit {
            self.dials
                .begin(DialTarget::Member(member.peer().clone()), cx);
        } else {
            self.schedule.postpone(slot, cx.now + REDIAL_DELAY);
        }
    }

    fn redial(
        &mut self,
        peer: &Peer,
        how: Option<&DialFailure>,
        tables: &Tables,
        cx: &mut Context,
    ) {
        let Some((slot, member)) = tables.members.by_life(peer.creation) else {
            return;
        };
        // No redial is needed if a session is open or being opened. If opening it fails, the member
        // is dialled again then.
        if tables.sessions.is_open(slot) || self.is_opening(peer, tables) {
            return;
        }
        let Some(scheduled) = self.schedule.get_mut(slot) else {
            return;
        };
        // The failed dial has marked the member as down, which has already scheduled the next dial.
        if member.state == MemberState::Down && scheduled.is_scheduled() {
            return;
        }

        let is_crossing = matches!(
            how,
            Some(DialFailure::Declined(
                Refusal::Crossing | Refusal::AlreadyConnected
            ))
        );
        let was_wanted = scheduled.is_wanted && !is_crossing;
        scheduled.is_wanted &= is_crossing;

        let is_unanswered = matches!(how, None | Some(DialFailure::NoAnswer | DialFailure::Lost));
        let is_fresh = cx.elapsed(scheduled.since) < cx.rules.detection_time();
        let is_needed = tables.is_needed(slot);
        let delay = match member.state {
            MemberState::Up if is_crossing || (is_needed && is_fresh) => Some(REDIAL_DELAY),
            MemberState::Up if is_needed || member.is_up_unreported() => {
                Some(scheduled.backoff.next_delay(&mut cx.rng))
            }
            MemberState::Down if is_sought(slot, tables, cx) => {
                let delay = scheduled.backoff.next_delay(&mut cx.rng);
                if is_unanswered && cx.elapsed(member.since) < FAST_REDIAL_TIME {
                    Some(delay.min(cx.rules.heartbeat_interval / 10))
                } else {
                    Some(delay)
                }
            }
            MemberState::Up | MemberState::Down | MemberState::Left => None,
        };

        match delay {
            Some(delay) => self.schedule.postpone(slot, cx.now + delay),
            None => self.unschedule(slot),
        }

        if was_wanted && member.reported == ReportedState::Up {
            cx.emit(Output::SessionLost { peer: peer.clone() });
        }
    }

    /// If the target is a seed's address, delays the next dial to it by the maximum back-off,
    /// because the node there already has a session or needs none.
    fn settle(&mut self, target: &DialTarget, now: Instant) {
        if let DialTarget::Address(at) = target {
            self.discovery.settle(*at, now);
        }
    }

    /// Whether either side is trying to open a session with the other.
    fn is_opening(&self, peer: &Peer, tables: &Tables) -> bool {
        tables.sessions.is_accepting(peer.creation) || self.dials.is_dialling(peer)
    }
}

impl Evidence {
    pub(crate) fn of(dial: &Dial, how: &DialFailure, tables: &Tables) -> Option<Self> {
        let peer = dial.found.as_ref().or_else(|| dial.target.peer())?;
        let (slot, member) = tables.up_without_session(peer.creation)?;
        match how {
            DialFailure::Refused
            | DialFailure::Reset
            | DialFailure::Declined(
                Refusal::NameTaken
                | Refusal::WrongKey
                | Refusal::OwnAddress
                | Refusal::Other { .. },
            ) => Some(Self::Refuses(slot)),
            DialFailure::Declined(Refusal::Stopping) => Some(Self::Leaves(member.life())),
            DialFailure::Declined(
                Refusal::AlreadyConnected | Refusal::Crossing | Refusal::UnknownSession,
            )
            | DialFailure::Lost
            | DialFailure::NoAnswer => None,
        }
    }
}

/// Whether this node still looks for a cluster: it is starting, or has no session.
fn is_looking(tables: &Tables, cx: &Context) -> bool {
    cx.status() == Status::Starting || tables.sessions.len() == 0
}

/// Whether the member went down without leaving, and this node is responsible for redialling it.
fn is_sought(slot: MemberSlot, tables: &Tables, cx: &Context) -> bool {
    let is_lost = |member: &Member| {
        member.state == MemberState::Down && member.reported == ReportedState::NotUp
    };
    cx.rules.fault != InjectedFault::SkipSearch
        && tables.members.get(slot).is_some_and(is_lost)
        && tables.neighbours.is_searcher(slot, &tables.members)
}

/// Whether a dial to a lost member or a neighbour has been unanswered for too long.
fn is_overdue(dial: &Dial, tables: &Tables, cx: &Context) -> bool {
    let Some(peer) = dial.target.peer() else {
        return false;
    };
    if dial.found.is_some() {
        return false;
    }
    let age = cx.elapsed(dial.began_at);
    let timeout = cx.rules.heartbeat_interval.mul_f64(0.85);
    match tables.members.up(peer.creation) {
        None => age >= timeout,
        Some((slot, _)) => tables.neighbours.contains(slot) && age >= timeout.max(DIAL_AGE_MIN),
    }
}
