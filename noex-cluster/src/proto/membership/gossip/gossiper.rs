//! Pure: `Gossiper`, which sends updates, digests and whole views.

use std::time::{Duration, Instant};

use noex_core::Peer;
use noex_core::sorted::{SortedMap, SortedSet, sort};
use rand::RngExt;

use super::stats_gossip::StatsGossip;
use crate::proto::membership::context::{Context, QueuedUpdate};
use crate::proto::membership::members::MemberTable;
use crate::proto::membership::message::{
    Digest, MemberRecord, Message, NodeStats, REPORTS_MAX, Report, State, Update,
};
use crate::proto::membership::output::{Output, SessionId};
use crate::proto::membership::tables::Tables;

/// The minimum time between two batches of updates. Updates that arise in between are collected for
/// the next batch.
const BATCH: Duration = Duration::from_millis(20);

/// How often a digest (a hash of this node's view of the members) is sent to a random neighbour.
const INTERVAL: Duration = Duration::from_secs(1);

/// How often a digest is sent while two parts of the cluster merge.
const MERGE_INTERVAL: Duration = Duration::from_millis(300);

/// When a member that was down comes up again, this node assumes for this long that two parts of
/// the cluster are merging.
const MERGE_TIME: Duration = Duration::from_secs(3);

/// How long the view of the members must be unchanged to count as settled. Only settled views are
/// compared.
const SETTLED_AFTER: Duration = Duration::from_secs(1);

/// The minimum time before the whole view of the members is sent again to a peer that asks for it.
const STATE_INTERVAL: Duration = Duration::from_secs(1);

/// The minimum time before the whole view is sent to a peer again because its digest differs.
const SHORT_STATE_INTERVAL: Duration = Duration::from_millis(200);

/// How long a new session carries gossip even if its peer is not a neighbour.
const NEW_SESSION_GOSSIP_TIME: Duration = Duration::from_secs(5);

/// Decides what is gossiped on which session, and when.
#[derive(Debug)]
pub(crate) struct Gossiper {
    /// The updates of the next batch.
    outbox: Vec<QueuedUpdate>,
    /// The earliest time for the next batch.
    batch_at: Instant,
    digest_at: Instant,
    /// Until when two parts of the cluster are assumed to be merging. Digests are sent more often
    /// until then.
    merging_until: Instant,
    /// New sessions, and until when they carry gossip even if the peer is not a neighbour.
    new_sessions: SortedMap<SessionId, Instant>,
    /// When the whole view was last sent on each session.
    view_sent_at: SortedMap<SessionId, Instant>,
    stats: StatsGossip,
}

impl Gossiper {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            outbox: Vec::new(),
            batch_at: now,
            digest_at: now,
            merging_until: now,
            new_sessions: SortedMap::new(),
            view_sent_at: SortedMap::new(),
            stats: StatsGossip::default(),
        }
    }

    pub(crate) fn session_opened(&mut self, session: SessionId, now: Instant) {
        self.new_sessions
            .insert(session, now + NEW_SESSION_GOSSIP_TIME);
    }

    pub(crate) fn session_closed(&mut self, session: SessionId) {
        self.new_sessions.remove(&session);
        self.view_sent_at.remove(&session);
    }

    /// Stops gossiping on sessions that only carried gossip because they were new.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.new_sessions.retain(|_, until| *until > now);
    }

    /// Records that a member that was down is up again, so two parts of the cluster may be merging.
    pub(crate) fn member_returned(&mut self, now: Instant) {
        self.merging_until = now + MERGE_TIME;
        self.digest_at = self.digest_at.min(now + MERGE_INTERVAL);
    }

    /// Collects the updates that were queued in `cx`, and sends them if a batch is due.
    pub(crate) fn flush(&mut self, tables: &Tables, cx: &mut Context) {
        self.outbox.extend(cx.take_updates());
        if self.outbox.is_empty() || cx.now < self.batch_at {
            return;
        }
        self.batch_at = cx.now + BATCH;
        let batch = std::mem::take(&mut self.outbox);
        let sources: SortedSet<SessionId> = batch.iter().filter_map(|queued| queued.from).collect();
        let all: Vec<Update> = batch.iter().map(|queued| queued.update.clone()).collect();
        let all: Vec<Message> = Update::messages(&all).collect();

        let new = self.new_sessions.iter().filter(|(_, at)| **at > cx.now);
        let sessions = tables.neighbour_sessions().chain(new.map(|(id, _)| *id));
        for session in sessions.collect::<SortedSet<_>>() {
            if sources.contains(&session) {
                let others: Vec<Update> = batch
                    .iter()
                    .filter(|queued| queued.from != Some(session))
                    .map(|queued| queued.update.clone())
                    .collect();
                cx.send_updates(session, &others);
            } else {
                for message in &all {
                    cx.send(session, message.clone());
                }
            }
        }
    }

    /// Sends a digest on a random session that carries gossip, if one is due.
    pub(crate) fn handle_timeout(&mut self, tables: &Tables, cx: &mut Context) {
        if cx.is_leaving() || cx.now < self.digest_at {
            return;
        }
        let is_merging = cx.now < self.merging_until;
        self.digest_at = cx.now + if is_merging { MERGE_INTERVAL } else { INTERVAL };
        let new = self.new_sessions.keys().copied();
        let mut sessions: Vec<SessionId> = tables.neighbour_sessions().chain(new).collect();
        sort(&mut sessions);
        sessions.dedup();
        if sessions.is_empty() {
            return;
        }
        let chosen = sessions[cx.rng.random_range(0..sessions.len())];
        let digest = Digest {
            view: tables.members.view().hash,
            is_settled: self.is_settled(&tables.members, cx),
            reports: self.stats.choose(cx.now, &mut cx.rng),
        };
        cx.send(chosen, Message::Digest(digest));
    }

    /// Reports the statistics of a member to the driver, and keeps them to pass them on in digests.
    pub(crate) fn stats_received(
        &mut self,
        peer: &Peer,
        stats: NodeStats,
        age: Duration,
        cx: &mut Context,
    ) {
        let creation = peer.creation;
        let peer = peer.clone();
        cx.emit(Output::Stats { peer, stats, age });
        let report = Report {
            creation,
            stats,
            age,
        };
        self.stats.add(report, cx.now);
    }

    /// Handles a peer's digest. Exchanges the whole views of the members if their hashes differ and
    /// neither view has changed recently.
    pub(crate) fn digest_received(
        &mut self,
        session: SessionId,
        digest: &Digest,
        members: &MemberTable,
        cx: &mut Context,
    ) {
        for report in digest.reports.iter().take(REPORTS_MAX) {
            if let Some((_, member)) = members.by_life(report.creation) {
                self.stats_received(member.peer(), report.stats, report.age, cx);
            }
        }
        if digest.view != members.view().hash
            && digest.is_settled
            && self.is_settled(members, cx)
            && !self.has_sent_view(session, SHORT_STATE_INTERVAL, cx)
        {
            self.exchange_views(session, members, cx);
        }
    }

    /// Sends the whole view to a peer, and asks for the peer's view.
    pub(crate) fn exchange_views(
        &mut self,
        session: SessionId,
        members: &MemberTable,
        cx: &mut Context,
    ) {
        self.send_view(session, true, members, cx);
    }

    /// Sends the whole view to a peer that asks for it, unless the peer has just received it.
    pub(crate) fn view_requested(&mut self, session: SessionId, tables: &Tables, cx: &mut Context) {
        // The records that came with the request may have closed the session.
        let is_open = tables.sessions.get(session).is_some();
        if is_open && !self.has_sent_view(session, STATE_INTERVAL, cx) {
            self.send_view(session, false, &tables.members, cx);
        }
    }

    /// Whether the session carries gossip because it is new.
    pub(crate) fn is_new(&self, session: SessionId) -> bool {
        self.new_sessions.contains_key(&session)
    }

    pub(crate) fn timeout(&self) -> Instant {
        if self.outbox.is_empty() {
            self.digest_at
        } else {
            self.digest_at.min(self.batch_at)
        }
    }

    fn send_view(
        &mut self,
        session: SessionId,
        is_request: bool,
        members: &MemberTable,
        cx: &mut Context,
    ) {
        self.view_sent_at.insert(session, cx.now);
        let others = members.iter().map(|(_, member)| member.record());
        let records: Vec<MemberRecord> = others.chain([members.own().clone()]).collect();
        for message in State::messages(&records, is_request) {
            cx.send(session, message);
        }
    }

    fn has_sent_view(&self, session: SessionId, within: Duration, cx: &Context) -> bool {
        self.view_sent_at
            .get(&session)
            .is_some_and(|at| cx.elapsed(*at) < within)
    }

    /// Whether the view has been unchanged for long enough to compare it with a peer's view. Always
    /// `true` while parts of the cluster merge.
    fn is_settled(&self, members: &MemberTable, cx: &Context) -> bool {
        cx.elapsed(members.view().changed_at) >= SETTLED_AFTER || cx.now < self.merging_until
    }
}
