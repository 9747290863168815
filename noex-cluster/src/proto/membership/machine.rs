//! Pure: `Machine`, the membership state machine. It passes each input to the responsible part
//! (such as gossip or the failure detector), and that part's result to the other parts.
//!
//! There is no queue of events between the parts, because a part would then decide on an outdated
//! table: one verdict can change the next, and the delay of a redial depends on whether the failed
//! dial took the member down.

use std::time::{Duration, Instant};

use noex_core::{Creation, NodeDownReason, NodeId, Peer};

use super::admission::AdmissionControl;
use super::context::Context;
use super::detector::{FailureDetector, Request};
use super::dialling::{DialPlanner, DialTarget, Evidence};
use super::gossip::{Change, Gossiper, Merger, is_credible};
use super::injected_fault::InjectedFault;
use super::input::{DialFailure, Input, Stream, Via};
use super::members::{Member, MemberSlot, OwnIdentity};
use super::message::{
    MemberRecord, MemberState, Message, RECORDS_MAX, State, UPDATES_MAX, Update, Vote,
};
use super::output::{DialId, Output, SessionId};
use super::rules::Rules;
use super::sessions::Ending;
use super::status::Status;
use super::tables::Tables;
use crate::proto::wire::Refusal;

/// How long this node waits for its sessions to close when it leaves the cluster.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Decides which nodes to dial, which sessions to keep, and which members are up.
#[derive(Debug)]
pub struct Machine {
    cx: Context,
    tables: Tables,
    admission: AdmissionControl,
    dials: DialPlanner,
    gossiper: Gossiper,
    merger: Merger,
    detector: FailureDetector,
    /// When the status changes to `Running` even if this node has not joined a cluster.
    join_at: Option<Instant>,
    /// When to stop waiting for sessions to close after saying goodbye.
    stop_at: Option<Instant>,
}

impl Machine {
    /// Creates the machine of a node that knows no other node yet. `seeds` has the expected node
    /// name of each seed, and `entropy` seeds the random number generator.
    #[must_use]
    pub fn new(
        own: OwnIdentity,
        rules: Rules,
        seeds: Vec<Option<String>>,
        entropy: u64,
        now: Instant,
    ) -> Self {
        let cx = Context::new(rules, entropy, now);
        let join_at = if seeds.is_empty() {
            None
        } else {
            Some(now + rules.join_timeout)
        };
        let mut machine = Self {
            join_at,
            stop_at: None,
            tables: Tables::new(own, &cx),
            admission: AdmissionControl::default(),
            dials: DialPlanner::new(seeds, &cx),
            gossiper: Gossiper::new(now),
            merger: Merger::default(),
            detector: FailureDetector::new(now),
            cx,
        };

        if machine.join_at.is_none() {
            machine.run();
        }
        machine
    }

    /// Adds members that are up to a new machine, as if it had joined their cluster before.
    pub fn add_known_members(&mut self, records: &[MemberRecord], now: Instant) {
        self.cx.now = now;
        let members = &mut self.tables.members;
        for record in records {
            if record.identity.peer != *members.own_peer() {
                members.insert(record, &mut self.cx);
            }
        }
        self.tables.neighbours.add_all(members);
        for slot in members.select(|_| true) {
            self.mark_up(slot);
        }
    }

    /// Handles an event.
    pub fn handle_input(&mut self, input: Input, now: Instant) {
        self.cx.now = now;
        let Self { tables, cx, .. } = self;
        match input {
            Input::Heard { session } => return tables.sessions.heard(session, now),
            Input::Resolved { seed, addresses } => self.dials.resolved(seed, &addresses, cx),
            Input::Wanted { peer } => self.dials.wanted(peer, tables, cx),
            Input::Introduce { peer } => self.dials.introduce(peer, tables, cx),
            Input::Identified { dial, peer, key } => self.identified(dial, &peer, key),
            Input::DialFailed { dial, how } => self.dial_failed(dial, &how),
            Input::Asked { session, peer, key } => self.asked(session, &peer, key),
            Input::AcceptFailed { session } => self.accept_failed(session),
            Input::SessionOpened {
                session,
                peer,
                key,
                incarnation,
                via,
            } => self.session_opened(session, MemberRecord::up(peer, key, incarnation), via),
            Input::Message { session, message } => self.message(session, message),
            Input::Closed { session, stream } => self.stream_closed(session, stream),
            Input::Goodbye { session } => self.goodbye(session),
            Input::LaneEnded { session } => {
                let ending = tables.sessions.lane_ended(session, &tables.members, cx);
                self.handle_ending(ending);
            }
            Input::CloseIdle { session } if self.is_unneeded(session) => self.close_idle(session),
            Input::CloseIdle { .. } => {}
            Input::Synced => self.run(),
            Input::Reconnect { node } => self.reconnect(&node),
            Input::Disconnect { node } => self.disconnect(&node),
            Input::Leave => self.leave(),
        }

        self.flush();
    }

    /// Handles the time-outs that are due at [`poll_timeout`](Self::poll_timeout). The driver must
    /// read its sockets first. Otherwise a node that was paused would mistake its own pause for
    /// silence of the others.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.cx.status() == Status::Stopped {
            return;
        }
        self.cx.now = now;
        self.check_stop();
        if self.detector.tick_at() <= now {
            self.tick();
        }
        for slot in self.tables.members.take_overdue_leaves(&self.cx) {
            self.finish_leave(slot);
        }
        self.update_neighbours();
        self.detect_failures();
        if self.cx.is_due(self.join_at) {
            self.run();
        }
        self.dials.handle_timeout(&self.tables, &mut self.cx);
        self.gossiper.handle_timeout(&self.tables, &mut self.cx);
        self.flush();
    }

    /// The next action to perform.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.cx.poll_output()
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        if self.is_leaving() {
            return self.stop_at.map(|at| at.min(self.detector.tick_at()));
        }
        let timeouts = [
            self.join_at,
            self.tables.members.timeout(),
            self.tables.neighbours.timeout(),
            self.dials.timeout(),
            Some(self.gossiper.timeout()),
            self.detector.timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// Whether this node is starting and has found its cluster: it has a session, and every
    /// seed that has answered is up. One session is not enough, because its peer may have just
    /// started too, and not know the whole cluster yet.
    #[must_use]
    pub fn is_joining(&self) -> bool {
        self.cx.status() == Status::Starting
            && self.session_count() > 0
            && !self.dials.is_waiting_for_seed(&self.tables.members)
    }

    /// Whether this node is leaving its cluster, or has left it.
    #[must_use]
    pub const fn is_leaving(&self) -> bool {
        self.cx.is_leaving()
    }

    /// Whether the membership protocol can do without the session.
    #[must_use]
    pub fn is_unneeded(&self, session: SessionId) -> bool {
        let is_used = |slot| self.tables.is_needed(slot) || self.gossiper.is_new(session);
        let open = self.tables.sessions.get(session);
        open.is_some_and(|open| !open.is_closing() && !is_used(open.slot))
    }

    /// The creations of the members that receive this node's heartbeats.
    #[must_use]
    pub fn watcher_lives(&self) -> Vec<Creation> {
        self.tables
            .neighbours
            .watchers()
            .filter_map(|slot| self.tables.members.get(slot))
            .map(Member::creation)
            .collect()
    }

    /// The number of open sessions.
    #[must_use]
    pub fn session_count(&self) -> usize {
        self.tables.sessions.len()
    }

    /// The number of dials in progress.
    #[must_use]
    pub fn dial_count(&self) -> usize {
        self.dials.len()
    }

    /// The number of members in the table, including those that are not up.
    #[must_use]
    pub fn member_count(&self) -> usize {
        self.tables.members.len()
    }

    // Passing the result of one part of the machine on to the other parts.

    fn handle_request(&mut self, request: Option<Request>) {
        match request {
            Some(Request::Judge(suspect)) => {
                // Silence is only judged in `handle_timeout`, after the sockets were read. After a
                // pause of this node, the refutation may be waiting there.
                if self.detector.is_closed(suspect, self.cx.now) {
                    self.judge(suspect);
                }
                self.detector
                    .consider_partition_check(&self.tables, &mut self.cx);
            }
            Some(Request::Dial(slot)) => self.dials.schedule_now(slot, &self.cx),
            Some(Request::Probe(peer)) => self.dials.probe(peer, &mut self.cx),
            Some(Request::Contact(peers)) => self.dials.contact(peers, &mut self.cx),
            None => {}
        }
    }

    fn handle_change(&mut self, change: Option<Change>) {
        match change {
            Some(Change::Joined(record, from)) => {
                self.add_member(&record, from);
            }
            Some(Change::Returned(slot, incarnation)) => {
                self.gossiper.member_returned(self.cx.now);
                self.raise(slot, incarnation);
                self.mark_up(slot);
            }
            Some(Change::Raised(slot, incarnation)) => {
                self.raise(slot, incarnation);
                self.detector.clear_suspicion(slot, &self.tables, &self.cx);
            }
            Some(Change::Down(slot)) => self.mark_failed(slot),
            Some(Change::Left(slot, incarnation)) => {
                // The member's `Up` with this incarnation may still be on its way.
                self.raise(slot, incarnation);
                self.mark_left(slot);
            }
            Some(Change::Refute(above)) => self.tables.members.refute(above, &mut self.cx),
            None => {}
        }
    }

    fn handle_evidence(&mut self, evidence: Option<Evidence>) {
        match evidence {
            Some(Evidence::Refuses(slot)) => {
                let request = self.detector.refused(slot, &self.tables, &mut self.cx);
                self.handle_request(request);
            }
            Some(Evidence::Leaves(life)) => {
                let change = Merger::left(life, None, &self.tables.members, &mut self.cx);
                self.handle_change(change);
            }
            None => {}
        }
    }

    fn handle_ending(&mut self, ending: Option<Ending>) {
        match ending {
            Some(Ending::Lost(slot)) => {
                if let Some(age) = self.lose_session(slot) {
                    self.dials
                        .session_lost(slot, age, &self.tables, &mut self.cx);
                    self.check_stop();
                }
            }
            Some(Ending::Left(slot)) => self.finish_leave(slot),
            Some(Ending::Idle(slot)) => {
                self.close_session(slot);
                if let Some(peer) = self.tables.members.reported_up(slot).cloned() {
                    self.cx.emit(Output::IdleSessionClosed { peer });
                }
                // The peer may have become a neighbour in the meantime.
                if self.tables.is_needed(slot) {
                    self.dials.schedule_now(slot, &self.cx);
                }
            }
            None => {}
        }
    }

    // Messages from members.

    fn message(&mut self, session: SessionId, message: Message) {
        self.tables.sessions.heard(session, self.cx.now);
        let Self { tables, cx, .. } = self;
        let members = &tables.members;
        let open = tables.sessions.get(session);
        let Some(sender) = open.and_then(|open| members.get(open.slot)) else {
            return;
        };

        match message {
            Message::Heartbeat(stats) => {
                self.gossiper
                    .stats_received(sender.peer(), stats, Duration::ZERO, cx);
            }
            Message::Ping => cx.send(session, Message::Pong),
            Message::Pong => self.detector.pong(sender.creation(), cx),
            Message::IndirectPing { about } => {
                let request = self.detector.indirect_ping(session, about, tables, cx);
                self.handle_request(request);
            }
            Message::IndirectAck { about } => self.detector.indirect_ack(about, tables, cx),
            Message::IndirectNack { about } => self.detector.indirect_nack(about, tables, cx),
            Message::Updates(updates) => {
                for update in updates.iter().take(UPDATES_MAX) {
                    self.update_received(update, session);
                }
            }
            Message::State(state) => {
                for record in state.records.iter().take(RECORDS_MAX) {
                    self.merge(record, Some(session));
                }
                if state.is_request {
                    self.gossiper
                        .view_requested(session, &self.tables, &mut self.cx);
                }
            }
            Message::Digest(digest) => self.gossiper.digest_received(session, &digest, members, cx),
            Message::IdleClose => self.close_idle(session),
            Message::IdleCloseAck => {
                let ending = tables.sessions.idle_close_confirmed(session, members);
                self.handle_ending(ending);
            }
        }
    }

    fn update_received(&mut self, update: &Update, from: SessionId) {
        let Self { tables, cx, .. } = self;
        match *update {
            Update::Left(life) | Update::Down(life) | Update::Vote(Vote { suspect: life, .. })
                if !is_credible(life, &tables.members) => {}
            Update::Up(ref record) => self.merge(record, Some(from)),
            Update::Left(life) => {
                let change = Merger::left(life, Some(from), &tables.members, cx);
                self.handle_change(change);
            }
            Update::Down(life) => {
                let change = self.merger.down(life, Some(from), &tables.members, cx);
                self.handle_change(change);
            }
            Update::Vote(vote) => self.vote_received(vote, from),
            Update::Heard(life) => self.detector.objection_received(life, from, tables, cx),
            Update::Present(creation) => self.detector.present(creation, Some(from), tables, cx),
        }
    }

    /// Refutes a vote against this node, and passes other votes to the failure detector.
    fn vote_received(&mut self, vote: Vote, from: SessionId) {
        let members = &mut self.tables.members;
        if vote.suspect.creation == members.own_peer().creation {
            if self.cx.rules.fault != InjectedFault::SkipRefutation {
                members.refute(vote.suspect.incarnation, &mut self.cx);
            }
        } else if let Some(slot) = FailureDetector::suspect_of(&vote, members) {
            self.raise(slot, vote.suspect.incarnation);
            let Self { tables, cx, .. } = self;
            let request = self.detector.vote_received(slot, vote, from, tables, cx);
            self.handle_request(request);
        }
    }

    fn merge(&mut self, record: &MemberRecord, from: Option<SessionId>) {
        let members = &self.tables.members;
        let change = self.merger.record(record, from, members, &mut self.cx);
        self.handle_change(change);
    }

    // Adding and removing members.

    /// Adds a new member as up and gossips its record. Returns `None` if the member table is full.
    fn add_member(&mut self, record: &MemberRecord, from: Option<SessionId>) -> Option<MemberSlot> {
        if let Some(slot) = self.tables.members.displaced_by(&record.identity.peer.id) {
            self.release(slot);
        }
        let slot = self.tables.members.insert(record, &mut self.cx)?;
        self.mark_up(slot);
        self.cx.gossip(Update::Up(record.clone()), from);
        Some(slot)
    }

    fn mark_up(&mut self, slot: MemberSlot) {
        let Self { tables, cx, .. } = self;
        let members = &mut tables.members;
        members.set_state(slot, MemberState::Up, cx.now);
        members.report_up(slot, tables.sessions.id_of(slot), cx);
        tables.neighbours.member_changed(slot, members, cx);
        self.dials.unschedule(slot);
        if let Some(member) = members.get(slot) {
            self.detector.member_up(member.creation());
        }
    }

    fn raise(&mut self, slot: MemberSlot, incarnation: u64) {
        if self.tables.members.raise(slot, incarnation, self.cx.now)
            && let Some(member) = self.tables.members.get(slot)
        {
            self.merger.member_raised(member.creation());
        }
    }

    fn judge(&mut self, suspect: Creation) {
        if let Some(slot) = self.detector.verdict(suspect, &self.tables, &self.cx) {
            self.mark_failed(slot);
        }
    }

    /// Marks a member as down. If its node is known to have restarted, the reason is a closed
    /// connection instead of a heartbeat time-out.
    fn mark_failed(&mut self, slot: MemberSlot) {
        let Some(life) = self.tables.members.get(slot).map(Member::creation) else {
            return;
        };
        if self.merger.has_successor(life) || self.detector.is_closed(life, self.cx.now) {
            self.mark_down(slot, NodeDownReason::ConnectionClosed);
        } else {
            self.mark_down(slot, NodeDownReason::HeartbeatTimeout);
        }
    }

    fn mark_left(&mut self, slot: MemberSlot) {
        let members = &mut self.tables.members;
        if members.is_up(slot) {
            self.mark_down(slot, NodeDownReason::GracefulShutdown);
        } else {
            members.set_state(slot, MemberState::Left, self.cx.now);
            self.dials.unschedule(slot);
        }
    }

    /// Tells all parts of the machine that a member that was up has failed or left.
    fn mark_down(&mut self, slot: MemberSlot, reason: NodeDownReason) {
        let Self { tables, cx, .. } = self;
        let Some(member) = tables.members.get(slot).filter(|member| member.is_up()) else {
            return;
        };

        let peer = member.peer().clone();
        let has_left = reason == NodeDownReason::GracefulShutdown;
        let state = if has_left {
            MemberState::Left
        } else {
            MemberState::Down
        };
        tables.members.set_state(slot, state, cx.now);
        tables.neighbours.member_changed(slot, &tables.members, cx);

        self.detector.member_down(peer.creation);
        self.dials.member_down(slot, &peer, tables, cx);
        if has_left && tables.sessions.is_open(slot) {
            self.begin_leave(slot, false);
        } else {
            self.report_down(slot, reason);
        }

        self.dials.search(slot, &self.tables, &mut self.cx);
        if let Some(successor) = self.merger.member_down(peer.creation) {
            self.merge(&successor, None);
        }
    }

    /// Tells users that a member is down, and closes the session with it.
    fn report_down(&mut self, slot: MemberSlot, reason: NodeDownReason) {
        self.tables.members.report_down(slot, reason, &mut self.cx);
        self.close_session(slot);
    }

    /// Removes all references to the slot of a member that is not up, so that the slot can be
    /// reused.
    fn release(&mut self, slot: MemberSlot) {
        self.report_down(slot, NodeDownReason::ConnectionClosed);
        self.dials.unschedule(slot);
        self.tables.neighbours.remove(slot, &self.tables.members);
    }

    // Opening sessions.

    fn reconnect(&mut self, node: &NodeId) {
        if let Some(slot) = self.tables.members.slot_of(node)
            && !self.tables.sessions.is_open(slot)
        {
            self.tables.members.end_disconnection(slot);
            self.dials.reconnect(slot, &self.tables, &mut self.cx);
        }
    }

    fn identified(&mut self, dial: DialId, peer: &Peer, key: [u8; 32]) {
        let Some(target) = self
            .dials
            .identified(dial, peer, &self.tables, &mut self.cx)
        else {
            return;
        };

        match &target {
            DialTarget::Probe(expected) | DialTarget::Stranger(expected) if expected != peer => {
                return;
            }
            DialTarget::Probe(_) => return self.detector.pong(peer.creation, &mut self.cx),
            // A different node, or a new run of the same node, answers at the member's address, so
            // the member has probably ended.
            DialTarget::Member(expected) | DialTarget::Contact(expected) if expected != peer => {
                let member = self.tables.up_without_session(expected.creation);
                self.handle_evidence(member.map(|(slot, _)| Evidence::Refuses(slot)));
                if expected.id != peer.id {
                    // The other node keeps answering, so the next dials back off as after a refusal.
                    let how = Some(&DialFailure::Refused);
                    return self.dials.retry(&target, how, &self.tables, &mut self.cx);
                }
                self.dials.retry(&target, None, &self.tables, &mut self.cx);
            }
            DialTarget::Address(_)
            | DialTarget::Member(_)
            | DialTarget::Contact(_)
            | DialTarget::Stranger(_) => {}
        }

        if matches!(target, DialTarget::Contact(_)) {
            self.detector.contact_answered(peer.creation);
        }

        let Self { tables, cx, .. } = self;
        if self.admission.check_identity(peer, key, tables, cx).is_ok() {
            self.dials.proceed(dial, &target, peer, tables, cx);
        } else {
            self.dials.decline(dial, &target, tables, cx);
        }
    }

    fn dial_failed(&mut self, dial: DialId, how: &DialFailure) {
        let Self { tables, cx, .. } = self;
        let Some(dial) = self.dials.failed(dial) else {
            return;
        };
        if let Some(by) = &dial.found
            && let DialFailure::Declined(Refusal::NameTaken) = how
        {
            self.admission.refused_as_duplicate(by.creation, tables, cx);
        }
        // A proxy that restarts closes its connections and its port, like a node that has crashed.
        let is_closed = matches!(how, DialFailure::Refused | DialFailure::Reset);
        if !(is_closed && self.cx.rules.is_behind_proxy) {
            self.handle_evidence(Evidence::of(&dial, how, &self.tables));
        }
        self.dials
            .retry(&dial.target, Some(how), &self.tables, &mut self.cx);
        self.check_stop();
    }

    fn asked(&mut self, session: SessionId, peer: &Peer, key: [u8; 32]) {
        let Self { tables, cx, .. } = self;
        let is_crossing = self.dials.is_proceeding_to(peer.creation);
        let answer = self.admission.admit(peer, key, is_crossing, tables, cx);
        if answer.is_ok() {
            tables.sessions.accept(session, peer.creation, cx);
            if let Some(slot) = tables.members.slot_of_life(peer.creation) {
                self.detector.connected(slot, cx.now);
            }
        }
        cx.emit(Output::Answer { session, answer });
    }

    fn accept_failed(&mut self, session: SessionId) {
        if let Some(peer) = self.tables.sessions.end_accept(session) {
            self.check_stop();
            self.dials.accept_failed(peer, &self.tables, &self.cx);
        }
    }

    fn session_opened(&mut self, session: SessionId, mut record: MemberRecord, via: Via) {
        let is_expected = match via {
            Via::Dial(dial) => self.dials.succeeded(dial, self.cx.now),
            Via::Accept => self.tables.sessions.end_accept(session).is_some(),
        };
        if !is_expected {
            return self.cx.emit(Output::CloseSession { session });
        }
        self.dials.cancel(&record.identity.peer, &mut self.cx);

        // If the peer's clock was set back, its previous life (run) has the higher incarnation, and
        // seems to be the later one. In that case, tell the peer that its previous life is down, so
        // that it raises its incarnation above that life's.
        let mut previous = self.tables.members.later_life(&record);
        if let Some(previous) = &mut previous {
            previous.state = MemberState::Down;
            record.incarnation = previous.incarnation.saturating_add(1);
        }

        let Some((slot, was_up)) = self.member_of_session(&record) else {
            return self.cx.emit(Output::CloseSession { session });
        };

        self.lose_session(slot);
        let Self { tables, cx, .. } = self;
        tables.sessions.open(session, slot, via, cx.now);
        tables.neighbours.sessions_changed();
        tables.members.report_session(slot, session, cx);
        self.dials.unschedule(slot);
        self.detector.connected(slot, cx.now);

        for message in State::messages(previous.as_slice(), false) {
            cx.send(session, message);
        }
        if !was_up {
            self.gossiper.exchange_views(session, &tables.members, cx);
        }

        if cx.is_leaving() {
            // The peer considers this node up, so it must be told that this node leaves.
            return cx.emit(Output::Goodbye { session });
        }
        self.gossiper.session_opened(session, cx.now);
        self.detector.send_open_votes(session, tables, cx);
    }

    /// Finds or adds the peer of a new session. Returns its slot, and whether it was up before. The
    /// peer is alive, so any other life (run) of its node has ended, even if gossip says otherwise.
    fn member_of_session(&mut self, record: &MemberRecord) -> Option<(MemberSlot, bool)> {
        let peer = &record.identity.peer;
        if let Some(slot) = self.tables.members.slot_of(&peer.id)
            && self.tables.members.is_leaving(slot)
        {
            self.finish_leave(slot);
        }

        // This is a loop because marking one life as down can bring up a later life of the same
        // node, which may not be the peer's life either.
        while let Some((slot, member)) = self.tables.members.by_id(&peer.id)
            && member.is_up()
            && member.creation() != peer.creation
        {
            self.mark_down(slot, NodeDownReason::ConnectionClosed);
        }

        let (slot, was_up) = match self.tables.members.by_life(peer.creation) {
            Some((slot, member)) => (slot, member.is_up()),
            None => (self.add_member(record, None)?, false),
        };
        // Check the key again: another session with the same creation but a different key may have
        // opened since this one was admitted.
        let is_proved = self.tables.members.prove(slot, &record.identity);
        if is_proved {
            Some((slot, was_up))
        } else {
            None
        }
    }

    // Closing sessions.

    fn stream_closed(&mut self, session: SessionId, stream: Stream) {
        let sessions = &self.tables.sessions;
        let members = &self.tables.members;
        if sessions.get(session).is_some() {
            self.handle_ending(sessions.stream_closed(session, stream, members));
        } else {
            self.accept_failed(session);
        }
    }

    fn close_idle(&mut self, session: SessionId) {
        let sessions = &mut self.tables.sessions;
        let members = &self.tables.members;
        sessions.begin_idle_close(session, members, &mut self.cx);
    }

    /// Handles the goodbye of a peer. If the peer is still up, it is not leaving the cluster, but
    /// only disconnecting from this node.
    fn goodbye(&mut self, session: SessionId) {
        let Some(open) = self.tables.sessions.get(session) else {
            return;
        };
        let slot = open.slot;
        let is_lane_ended = open.is_lane_ended;
        self.begin_leave(slot, self.tables.members.is_up(slot));
        if is_lane_ended {
            self.finish_leave(slot);
        }
    }

    /// Ends the session with a member, at the user's request. On both nodes, users are told that
    /// the other node left. Nothing changes for the rest of the cluster.
    fn disconnect(&mut self, node: &NodeId) {
        let Some((slot, member)) = self.tables.members.by_id(node) else {
            return;
        };
        if let Some(session) = self.tables.sessions.id_of(slot) {
            self.cx.emit(Output::Goodbye { session });
        }
        self.dials.unschedule(slot);
        self.dials.cancel(member.peer(), &mut self.cx);
        self.begin_leave(slot, true);
        self.finish_leave(slot);
    }

    fn begin_leave(&mut self, slot: MemberSlot, is_disconnected: bool) {
        let members = &mut self.tables.members;
        if !members.begin_leave(slot, is_disconnected, self.cx.now) {
            self.close_session(slot);
        }
    }

    /// Completes a leave: all signals of the member were delivered, or its deadline has passed.
    fn finish_leave(&mut self, slot: MemberSlot) {
        self.report_down(slot, NodeDownReason::GracefulShutdown);
        self.check_stop();
    }

    /// Closes the session with a member, if there is one, and reports it as lost. Returns its age.
    fn lose_session(&mut self, slot: MemberSlot) -> Option<Duration> {
        let age = self.cx.elapsed(self.tables.sessions.of(slot)?.opened_at);
        self.close_session(slot);
        if let Some(peer) = self.tables.members.reported_up(slot).cloned() {
            self.cx.emit(Output::SessionLost { peer });
        }
        Some(age)
    }

    /// Closes the session with a member, without a report to users.
    fn close_session(&mut self, slot: MemberSlot) {
        self.detector.session_closing(slot, &self.tables);
        if let Some(session) = self.tables.sessions.close(slot, &mut self.cx) {
            self.gossiper.session_closed(session);
            self.tables.neighbours.sessions_changed();
        }
    }

    // Timers.

    /// Sends the heartbeats, and checks the deadlines that need no timer of their own.
    fn tick(&mut self) {
        let now = self.cx.now;
        self.detector.tick(&self.tables, &mut self.cx);
        self.gossiper.expire(now);
        for change in self.merger.take_unrefuted(&self.tables.members, now) {
            self.handle_change(Some(change));
        }
        for ending in self.tables.sessions.overdue_idle_closes(&self.cx) {
            self.handle_ending(Some(ending));
        }
        self.dials.tick(&self.tables, &mut self.cx);
        self.tables.neighbours.expire(&self.tables.members, now);
        for slot in self.tables.members.take_expired(&self.cx) {
            self.release(slot);
            self.tables.members.forget(slot, &mut self.cx);
        }
    }

    fn update_neighbours(&mut self) {
        let Self { tables, cx, .. } = self;
        let Some(new) = tables.neighbours.update(&tables.members, cx.now) else {
            return;
        };
        self.detector.set_subjects(&new, tables, cx);
        for slot in new.added {
            let is_urgent = self.detector.is_adopted(slot);
            self.dials.neighbour_added(slot, is_urgent, tables, cx);
        }
        for &slot in tables.members.lost() {
            self.dials.search(slot, tables, cx);
        }
    }

    fn detect_failures(&mut self) {
        self.detector.expire_indirect_pings(&mut self.cx);
        for slot in self.detector.due_subjects(&self.cx) {
            let Self { tables, cx, .. } = self;
            let request = self.detector.check_subject(slot, tables, cx);
            self.handle_request(request);
        }
        let Self { tables, cx, .. } = self;
        let request = self.detector.continue_partition_check(tables, cx);
        self.handle_request(request);
        for suspect in self.detector.take_matured(&self.cx) {
            self.judge(suspect);
        }
        if let Some(suspects) = self.detector.begin_review(&self.cx) {
            for suspect in suspects {
                self.judge(suspect);
            }
            self.detector.end_review(&self.cx);
        }
    }

    /// Sends the updates that are due, and reports changed neighbours to the driver.
    fn flush(&mut self) {
        let Self { tables, cx, .. } = self;
        self.detector.flush(cx);
        self.gossiper.flush(tables, cx);
        let members = &tables.members;
        let sessions = &tables.sessions;
        tables.neighbours.report(members, sessions, cx);
    }

    // The status of this node.

    /// Changes the status to running, unless this node is already leaving.
    fn run(&mut self) {
        self.join_at = None;
        if self.cx.status() == Status::Starting {
            self.cx.enter(Status::Running);
        }
    }

    /// Starts to leave the cluster, and tells all peers. If a session is still being opened, its
    /// peer is told afterwards.
    fn leave(&mut self) {
        let Self { tables, cx, .. } = self;
        if cx.is_leaving() {
            return;
        }
        cx.enter(Status::Stopping);
        self.stop_at = Some(cx.now + STOP_TIMEOUT);
        self.dials.leave(cx);
        for session in tables.sessions.ids() {
            cx.send_updates(session, &[Update::Left(tables.members.own().life())]);
            cx.emit(Output::Goodbye { session });
        }
        self.check_stop();
    }

    /// Completes the leave when all peers have closed their sessions, or after the time-out.
    /// Members that are still up are then reported as down, so that users see one down for each up.
    fn check_stop(&mut self) {
        let is_idle = self.tables.sessions.is_idle() && self.dials.len() == 0;
        let is_over = |at: &mut Instant| is_idle || *at <= self.cx.now;
        if self.stop_at.take_if(is_over).is_some() {
            for slot in self.tables.members.select(|_| true) {
                self.report_down(slot, NodeDownReason::GracefulShutdown);
            }
            self.cx.enter(Status::Stopped);
        }
    }
}
