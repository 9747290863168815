//! Pure: `FailureDetector`, which casts, forwards, counts and drops votes.

use std::time::{Duration, Instant};

use noex_core::{Creation, Peer};

use super::heartbeats::Heartbeats;
use super::indirect_pings::IndirectPings;
use super::objections::Objections;
use super::partition_check::PartitionCheck;
use super::penalty::Penalty;
use super::suspicion::{Ballot, Suspicion, SuspicionTable};
use super::verdict::{QUORUM, is_down};
use super::watches::{Action, Watches};
use crate::proto::membership::context::Context;
use crate::proto::membership::injected_fault::InjectedFault;
use crate::proto::membership::members::{Member, MemberTable, Place, Slot};
use crate::proto::membership::message::{Cause, Life, Update, Vote};
use crate::proto::membership::neighbours::NewNeighbours;
use crate::proto::membership::output::SessionId;
use crate::proto::membership::tables::Tables;

/// The maximum number of votes of other nodes that are forwarded for one suspicion. They are enough
/// for a verdict.
const RELAYS_MAX: usize = QUORUM;

/// How often all suspicions are judged. A verdict can become possible without a new vote, when an
/// observer of the suspect fails too.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

/// The local health score of Lifeguard (Dadgar et al., 2018): up to eight wrong votes of this node,
/// of which one is forgotten every 5 s. Each extends all time-outs by half an interval.
type WrongVotes = Penalty<8, 5>;

/// With this many recent wrong votes, a node does not send further ones.
const UNHEALTHY_SCORE: u32 = 4;

/// Decides which members are down.
#[derive(Debug)]
pub(crate) struct FailureDetector {
    heartbeats: Heartbeats,
    watches: Watches,
    indirect_pings: IndirectPings,
    suspicions: SuspicionTable,
    objections: Objections,
    partition_check: PartitionCheck,
    wrong_votes: WrongVotes,
    /// When to judge all suspicions.
    review_at: Option<Instant>,
}

/// What the failure detector needs from the machine.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// A vote against this life was counted. Act on the [verdict](FailureDetector::verdict), then
    /// [consider a partition check](FailureDetector::consider_partition_check).
    Judge(Creation),
    /// Open a session with a silent subject.
    Dial(Slot),
    /// Check whether this member answers a dial.
    Probe(Peer),
    /// Open sessions with these members for the partition check.
    Contact(Vec<Peer>),
}

impl FailureDetector {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            heartbeats: Heartbeats::new(now),
            watches: Watches::default(),
            indirect_pings: IndirectPings::default(),
            suspicions: SuspicionTable::default(),
            objections: Objections::default(),
            partition_check: PartitionCheck::default(),
            wrong_votes: WrongVotes::default(),
            review_at: None,
        }
    }

    // Subjects and pings.

    pub(crate) fn set_subjects(&mut self, new: &NewNeighbours, tables: &Tables, cx: &Context) {
        self.watches.set_subjects(new, &tables.members, cx);
    }

    /// Whether this node monitors the member instead of observers that went down.
    pub(crate) fn is_adopted(&self, slot: Slot) -> bool {
        self.watches.is_adopted(slot)
    }

    pub(crate) fn due_subjects(&self, cx: &Context) -> Vec<Slot> {
        self.watches.due(cx)
    }

    /// Pings a subject or votes against it, if it has been silent for long enough.
    pub(crate) fn check_subject(
        &mut self,
        slot: Slot,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Request> {
        let delay = self.wrong_votes.count(cx.now) * (cx.rules.heartbeat_interval / 2);
        let action = self.watches.check(slot, delay, tables, cx)?;
        self.act(slot, action, tables, cx)
    }

    /// Handles a member that has no session and refuses a new one.
    pub(crate) fn refused(
        &mut self,
        slot: Slot,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Request> {
        let action = self.watches.refused(slot, tables, cx)?;
        self.act(slot, action, tables, cx)
    }

    /// Records that a member is alive, because it has asked for a session or opened one.
    pub(crate) fn connected(&mut self, slot: Slot, now: Instant) {
        self.watches.clear(slot, now);
    }

    /// Keeps the time of the last data on a session that is about to close. Otherwise the silence
    /// of its peer would seem longer than it is.
    pub(crate) fn session_closing(&mut self, slot: Slot, tables: &Tables) {
        self.watches.catch_up(slot, &tables.sessions);
    }

    /// Handles a peer's request to check whether another node is alive.
    pub(crate) fn indirect_ping(
        &mut self,
        from: SessionId,
        about: Creation,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Request> {
        let peer = self.indirect_pings.requested(from, about, tables, cx);
        peer.map(Request::Probe)
    }

    /// Handles a life's answer to a ping or a probe.
    pub(crate) fn pong(&mut self, creation: Creation, cx: &mut Context) {
        self.indirect_pings.answered(creation, cx);
    }

    pub(crate) fn expire_indirect_pings(&mut self, cx: &mut Context) {
        self.indirect_pings.expire(cx);
    }

    /// Handles an answer to an indirect ping: the other node has just heard from the member.
    pub(crate) fn indirect_ack(&mut self, about: Creation, tables: &Tables, cx: &Context) {
        if let Some(slot) = tables.members.slot_of_life(about) {
            self.watches.heard_indirectly(slot, cx);
        }
    }

    /// Handles an answer to an indirect ping: the other node has not heard from the member either.
    pub(crate) fn indirect_nack(&mut self, about: Creation, tables: &Tables, cx: &mut Context) {
        if let Some(slot) = tables.members.slot_of_life(about) {
            self.watches.confirm_silence(slot);
            self.send_own_vote(slot, tables, cx);
        }
    }

    // Votes and objections.

    /// The suspect of a vote, if the vote is valid: the voter and the suspect are up, and the
    /// suspect has not refuted it yet.
    pub(crate) fn suspect_of(vote: &Vote, members: &MemberTable) -> Option<Slot> {
        let (slot, suspect) = members.up(vote.suspect.creation)?;
        members.up(vote.voter)?;
        (vote.suspect.incarnation >= suspect.incarnation).then_some(slot)
    }

    /// Handles a [valid](Self::suspect_of) vote of another node: objects to it, or counts it,
    /// forwards it, and joins it if this node misses the suspect too.
    pub(crate) fn vote_received(
        &mut self,
        slot: Slot,
        mut vote: Vote,
        from: SessionId,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Request> {
        vote.age = vote.age.min(cx.rules.detection_time());
        let (suspect, is_silent) = (vote.suspect.creation, vote.cause == Cause::Silent);
        if is_silent && tables.sessions.is_heard_lately(slot, cx) {
            if self.confirm_alive(slot, suspect, tables, cx) {
                cx.gossip(Update::Heard(vote.suspect), None);
            } else {
                cx.send_updates(from, &[Update::Heard(vote.suspect)]);
            }
            return None;
        }
        let is_outdated = is_silent && self.objections.is_alive(suspect, cx.now);
        if is_outdated || !self.count(slot, vote, tables, cx) {
            return None;
        }
        let suspicion = self.suspicions.get_mut(suspect)?;
        if suspicion.relayed < RELAYS_MAX && cx.rules.fault != InjectedFault::RelayNothing {
            suspicion.relayed += 1;
            suspicion.sent += 1;
            self.objections.forward(vote, Some(from), cx);
        }
        let silence = self.watches.silence(slot, tables, cx);
        if self.watches.has_voted(slot) {
            self.send_own_vote(slot, tables, cx);
        } else if silence >= Some(cx.rules.ping_timeout()) && self.is_healthy(cx.now) {
            return self.vote(slot, Cause::Silent, tables, cx);
        }
        Some(Request::Judge(suspect))
    }

    /// Handles the report that another node has just heard from a suspect. It is forwarded only if
    /// votes were, so it reaches the same nodes as the votes.
    pub(crate) fn objection_received(
        &mut self,
        life: Life,
        from: SessionId,
        tables: &Tables,
        cx: &mut Context,
    ) {
        if let Some((slot, member)) = tables.members.up(life.creation)
            && member.incarnation <= life.incarnation
            && !self.objections.is_alive(life.creation, cx.now)
            && self.confirm_alive(slot, life.creation, tables, cx)
        {
            cx.gossip(Update::Heard(life), Some(from));
        }
    }

    /// Drops the votes against a member that proved to be alive.
    pub(crate) fn clear_suspicion(&mut self, slot: Slot, tables: &Tables, cx: &Context) {
        let Some(suspect) = tables.members.get(slot).map(Member::creation) else {
            return;
        };
        self.objections.revoke(suspect);
        self.watches.clear(slot, cx.now);
        let Some(suspicion) = self.suspicions.drop(suspect) else {
            return;
        };
        self.objections.refuted(suspect, cx.now);
        let own = tables.members.own_peer().creation;
        let has_voted = suspicion.ballot_of(own).is_some();
        if has_voted {
            self.wrong_votes.increase(cx.now);
        }
        if has_voted || !tables.sessions.is_heard_lately(slot, cx) {
            self.watches.double_timeout(slot, cx.now);
        }
    }

    /// Sends the announcements and votes to the peer of a new session, which may have missed some.
    /// This node's own vote is left out until it has been gossiped.
    pub(crate) fn send_open_votes(
        &mut self,
        session: SessionId,
        tables: &Tables,
        cx: &mut Context,
    ) {
        let own = tables.members.own_peer().creation;
        let present = self.partition_check.present();
        let mut updates: Vec<Update> = present.map(Update::Present).collect();
        for suspicion in self.suspicions.iter() {
            let is_own_sent = self.watches.is_vote_sent(suspicion.slot);
            let ballots = suspicion.ballots().iter();
            let sent = ballots.filter(|ballot| ballot.voter != own || is_own_sent);
            updates.extend(sent.map(|ballot| Update::Vote(suspicion.vote(ballot, cx))));
        }
        self.suspicions.mark_all_sent();
        cx.send_updates(session, &updates);
    }

    // Verdicts. The machine asks for one at a time, because each can change the next.

    /// Takes the suspects with votes that have just become mature.
    pub(crate) fn take_matured(&mut self, cx: &Context) -> Vec<Creation> {
        if self.heartbeats.is_verdict_held(cx) {
            return Vec::new();
        }
        self.suspicions.take_matured(cx.now)
    }

    /// Returns all suspects, if it is time to judge them. Call [`end_review`](Self::end_review)
    /// afterwards.
    pub(crate) fn begin_review(&mut self, cx: &Context) -> Option<Vec<Creation>> {
        if !cx.is_due(self.review_at) || self.heartbeats.is_verdict_held(cx) {
            return None;
        }
        self.suspicions.forget(cx.now, cx.rules.vote_memory());
        Some(self.suspicions.undecided())
    }

    /// Schedules the next review.
    pub(crate) fn end_review(&mut self, cx: &Context) {
        self.review_at = if self.suspicions.has_undecided() {
            Some(cx.now + REVIEW_INTERVAL)
        } else {
            let oldest = self.suspicions.oldest();
            oldest.map(|since| since + cx.rules.vote_memory())
        };
    }

    /// The slot of the suspect, if it has to be marked as down now.
    pub(crate) fn verdict(&self, suspect: Creation, tables: &Tables, cx: &Context) -> Option<Slot> {
        let (all, partition_check) = (&self.suspicions, &self.partition_check);
        let suspicion = all.get(suspect)?;
        if suspicion.is_decided() || self.heartbeats.is_verdict_held(cx) {
            return None;
        }
        is_down(suspicion, all, partition_check, tables, cx).then_some(suspicion.slot)
    }

    /// Whether a mature vote says that the suspect refuses connections.
    pub(crate) fn is_closed(&self, suspect: Creation, now: Instant) -> bool {
        let suspicion = self.suspicions.get(suspect);
        suspicion.is_some_and(|suspicion| suspicion.cause(now) == Cause::Closed)
    }

    pub(crate) fn member_down(&mut self, creation: Creation) {
        self.suspicions.decide(creation);
    }

    pub(crate) fn member_up(&mut self, creation: Creation) {
        self.suspicions.drop(creation);
    }

    // Partition checks.

    /// Starts a partition check if many members are suspected, or if this node suspects most of the
    /// members that it observes.
    pub(crate) fn consider_partition_check(&mut self, tables: &Tables, cx: &mut Context) {
        let members = &tables.members;
        let size = members.len() - members.lost().len();
        let is_many = self.suspicions.shared() >= (size / 20).max(2);
        if !self.partition_check.is_running() && (is_many || self.watches.suspects_most()) {
            for creation in self.partition_check.begin(members.own_peer().creation, cx) {
                self.present(creation, None, tables, cx);
            }
        }
    }

    /// Handles the announcement of a life. That node misses members too, so this node sends the
    /// votes that it has kept back.
    pub(crate) fn present(
        &mut self,
        creation: Creation,
        from: Option<SessionId>,
        tables: &Tables,
        cx: &mut Context,
    ) {
        let is_member = tables.members.slot_of_life(creation).is_some();
        if is_member && !cx.is_leaving() && self.partition_check.add(creation, cx) {
            cx.gossip(Update::Present(creation), from);
            for slot in tables.neighbours.slots() {
                self.send_own_vote(slot, tables, cx);
            }
        }
    }

    pub(crate) fn contact_answered(&mut self, creation: Creation) {
        self.partition_check.contact_answered(creation);
    }

    /// Suspects the absent members once the check is valid, and asks for the dials that are due.
    pub(crate) fn continue_partition_check(
        &mut self,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Request> {
        let check = &mut self.partition_check;
        check.expire(cx);
        let contacts = check.take_round(&self.watches, tables, cx);
        if check.evaluate(tables, cx) {
            let is_absent =
                |member: &Member| member.is_up() && check.is_absent(member.creation(), tables);
            for slot in tables.members.select(is_absent) {
                self.suspect(slot, tables, cx.now);
            }
            self.review_at = Some(cx.now);
        }
        contacts.map(Request::Contact)
    }

    // Timers.

    /// Sends the heartbeats. Called at [`tick_at`](Self::tick_at).
    pub(crate) fn tick(&mut self, tables: &Tables, cx: &mut Context) {
        if self.heartbeats.is_resuming(cx) {
            self.watches.resume(cx);
        }
        self.heartbeats.send(tables, cx);
        self.objections.expire(cx.now);
    }

    /// Gossips the delayed votes that are due, and updates the time-out. Called after each event.
    pub(crate) fn flush(&mut self, cx: &mut Context) {
        self.objections.flush(cx);
        self.watches.update_timeout();
    }

    pub(crate) const fn tick_at(&self) -> Instant {
        self.heartbeats.timeout()
    }

    pub(crate) fn timeout(&self) -> Option<Instant> {
        let held = |at: Instant| at.max(self.heartbeats.verdicts_at());
        let timeouts = [
            Some(self.heartbeats.timeout()),
            self.watches.timeout(),
            self.indirect_pings.timeout(),
            self.objections.timeout(),
            self.partition_check.timeout(),
            self.suspicions.timeout().map(held),
            self.review_at.map(held),
        ];
        timeouts.into_iter().flatten().min()
    }

    fn act(
        &mut self,
        slot: Slot,
        action: Action,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Request> {
        match action {
            Action::Dial => Some(Request::Dial(slot)),
            Action::Vote(cause) => self.vote(slot, cause, tables, cx),
        }
    }

    /// Votes against a subject. A vote for silence is sent only if another node misses a member
    /// too, or if there is no other node to ask.
    fn vote(
        &mut self,
        slot: Slot,
        cause: Cause,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Request> {
        let silence = self.watches.silence(slot, tables, cx)?;
        let suspect = tables.members.get(slot)?.life();
        let vote = Vote {
            suspect,
            voter: tables.members.own_peer().creation,
            age: if self.watches.is_adopted(slot) {
                cx.rules.age_max()
            } else {
                silence.min(cx.rules.age_max())
            },
            cause,
        };
        let is_confirmed = self.watches.mark_voted(slot, cx);
        self.count(slot, vote, tables, cx);
        if cause == Cause::Closed
            || is_confirmed
            || self.suspicions.is_shared(suspect.creation)
            || self.partition_check.has_others()
        {
            self.send_own_vote(slot, tables, cx);
        }
        Some(Request::Judge(suspect.creation))
    }

    /// Gossips this node's vote against a member, if there is one that was not sent yet.
    fn send_own_vote(&mut self, slot: Slot, tables: &Tables, cx: &mut Context) {
        if self.is_healthy(cx.now)
            && let Some(member) = tables.members.get(slot)
            && let Some(suspicion) = self.suspicions.get_mut(member.creation())
            && let Some(ballot) = suspicion.ballot_of(tables.members.own_peer().creation)
            && self.watches.mark_sent(slot)
        {
            let vote = Vote {
                suspect: member.life(),
                ..suspicion.vote(ballot, cx)
            };
            suspicion.sent += 1;
            if self.suspicions.is_shared(member.creation()) {
                self.objections.forward(vote, None, cx);
            } else {
                // The first vote is never delayed: no node can object before it is sent.
                cx.gossip(Update::Vote(vote), None);
            }
        }
    }

    /// Counts a vote. Returns whether it was new.
    fn count(&mut self, slot: Slot, vote: Vote, tables: &Tables, cx: &Context) -> bool {
        self.suspect(slot, tables, cx.now);
        let ballot = Ballot {
            voter: vote.voter,
            mature_at: match vote.cause {
                Cause::Closed => cx.now,
                Cause::Silent => cx.now + cx.rules.detection_time().saturating_sub(vote.age),
            },
            cause: vote.cause,
        };
        self.suspicions.add(vote.suspect.creation, ballot)
    }

    /// Opens a suspicion against a member, unless there is one at its current incarnation.
    fn suspect(&mut self, slot: Slot, tables: &Tables, now: Instant) {
        let Some(life) = tables.members.get(slot).map(Member::life) else {
            return;
        };
        let creation = life.creation;
        let known = self.suspicions.get(creation);
        if known.is_some_and(|known| known.life == life) {
            return;
        }
        let place = Place { creation, slot };
        let observers = tables.neighbours.observers_of(place, |_| true);
        self.suspicions
            .open(Suspicion::new(life, slot, observers, now));
        let soon = now + REVIEW_INTERVAL;
        self.review_at = Some(self.review_at.map_or(soon, |at| at.min(soon)));
    }

    /// Drops the votes against a suspect that was heard from. Returns whether this node has already
    /// sent one of them.
    fn confirm_alive(
        &mut self,
        slot: Slot,
        suspect: Creation,
        tables: &Tables,
        cx: &Context,
    ) -> bool {
        self.objections.heard(suspect, cx);
        let revoked = self.objections.revoke(suspect);
        let sent = self.suspicions.get(suspect).map_or(0, |found| found.sent);
        self.clear_suspicion(slot, tables, cx);
        sent > revoked
    }

    fn is_healthy(&self, now: Instant) -> bool {
        self.wrong_votes.count(now) < UNHEALTHY_SCORE
    }
}
