//! Pure: `Watches`, which monitors the subjects of this node (the members that send it their
//! heartbeats), and decides when to vote against one.
//!
//! A watcher that replaces failed ones has shorter times, so that a node that fails together with
//! all of its watchers is still detected soon. They don't apply to a member that has just come up,
//! because other nodes have heard from it then.

use std::time::{Duration, Instant};

use noex_core::Peer;
use noex_core::sorted::SortedMap;
use rand::seq::SliceRandom;

use super::penalty::Penalty;
use crate::proto::membership::context::Context;
use crate::proto::membership::members::{Member, MemberSlot, MemberTable, RingMember};
use crate::proto::membership::message::{Cause, Message};
use crate::proto::membership::neighbours::NewNeighbours;
use crate::proto::membership::output::{Notice, SessionId};
use crate::proto::membership::sessions::SessionTable;
use crate::proto::membership::tables::Tables;

/// The number of other nodes that are asked to ping a monitored member that is silent.
const HELPERS: usize = 3;

/// Counts how often the time-out for a member was doubled because it was wrongly suspected. The
/// count is at most three, and drops by one every 30 s.
type Doublings = Penalty<3, 30>;

/// The monitoring state of each subject (a member that sends its heartbeats to this node).
#[derive(Debug, Default)]
pub(super) struct Watches {
    watches: SortedMap<MemberSlot, Watch>,
    /// The time of the next check. It is cached, because it is needed after every input.
    due: Option<Instant>,
    is_due_outdated: bool,
}

/// What has to be done about a monitored member (subject) that does not answer.
#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    /// Open a session, to ping the subject.
    Dial,
    /// Vote against the subject.
    Vote(Cause),
}

/// The state of one monitored member (subject). `I` is the heartbeat interval, and `M` the miss
/// threshold.
///
/// ```text
/// Healthy ──silent for (M−1)·I──▶ Pinging ──still silent 0.3·I later──▶ Voted
///    ▲                              │                                     │
///    └─────────heard from───────────┴────────heard from, or refuted───────┘
/// ```
#[derive(Debug, Clone)]
struct Watch {
    /// When the subject was last known to be alive. Its silence is measured from this time, or from
    /// the last data on its session if that is later.
    since: Instant,
    phase: Phase,
    /// When to check the subject again.
    due: Instant,
    /// Whether this node took over the subject from watchers that went down, and has not heard
    /// from the subject yet. The subject may have failed with them, so it is pinged at once and has
    /// a shorter time-out.
    is_adopted: bool,
    /// Whether the operator was told that the subject is silent.
    is_silence_reported: bool,
    doublings: Doublings,
}

/// The phases of monitoring a subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The subject has not been silent for longer than its time-out.
    Healthy,
    /// The subject was pinged, directly and by other nodes.
    Pinging {
        /// When to vote against the subject.
        vote_at: Instant,
        /// The reason for the vote.
        cause: Cause,
        /// Whether another node has confirmed that the subject is silent. Also `true` if there is
        /// no other node to ask.
        is_confirmed: bool,
    },
    /// This node voted against the subject.
    Voted {
        /// When to ping the subject again and repeat the vote, if there is no verdict.
        retry_at: Instant,
        /// Whether the vote was gossiped.
        is_sent: bool,
    },
}

impl Watches {
    /// Updates the set of monitored members (subjects) after the neighbours have changed.
    pub(super) fn set_subjects(
        &mut self,
        new: &NewNeighbours,
        members: &MemberTable,
        cx: &Context,
    ) {
        let timeout = cx.rules.ping_timeout();
        self.is_due_outdated = true;
        self.watches.retain(|slot, _| new.subjects.contains(slot));
        for &slot in &new.subjects {
            // A member that came up recently is known to be alive, so it gets the normal time-out.
            let is_old = |member: &Member| cx.elapsed(member.since) >= timeout;
            let is_adopted = new.is_adoption && members.get(slot).is_some_and(is_old);
            self.watches.entry(slot).or_insert_with(|| Watch {
                since: cx.now,
                phase: Phase::Healthy,
                due: if is_adopted { cx.now } else { cx.now + timeout },
                is_adopted,
                is_silence_reported: false,
                doublings: Doublings::default(),
            });
        }
    }

    /// Checks whether a monitored member that is [due](Self::due) needs a ping or a vote against
    /// it. `delay` extends its time-out.
    pub(super) fn check(
        &mut self,
        slot: MemberSlot,
        delay: Duration,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Action> {
        let now = cx.now;
        let interval = cx.rules.heartbeat_interval;
        self.catch_up(slot, &tables.sessions);
        let watch = self.get_mut(slot)?;
        if !tables.members.is_session_allowed(slot) {
            watch.due = now + interval;
            return None;
        }

        let is_heard = tables.sessions.is_heard_lately(slot, cx);
        watch.report_silence(tables.members.get(slot)?.peer(), is_heard, cx);
        let deadline = watch.deadline(delay, cx);
        watch.due = now + interval / 4;

        match watch.phase {
            Phase::Pinging { cause, .. } if now >= deadline => return Some(Action::Vote(cause)),
            Phase::Healthy | Phase::Voted { .. } if now >= deadline => {
                return watch.start_pinging(slot, Cause::Silent, tables, cx);
            }
            Phase::Healthy if !watch.is_adopted => {
                if !watch.is_silence_reported {
                    watch.due = watch.since + cx.rules.missed_heartbeat();
                }
                watch.due = watch.due.min(deadline);
            }
            Phase::Healthy | Phase::Pinging { .. } => {
                watch.due = watch.due.min(deadline);
                ping(slot, tables, cx);
            }
            Phase::Voted { .. } => ping(slot, tables, cx),
        }
        None
    }

    /// Handles a subject that refuses connections. This node votes at once, but asks other nodes
    /// first if it has suspected the subject wrongly before.
    pub(super) fn refused(
        &mut self,
        slot: MemberSlot,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Action> {
        let watch = self.get_mut(slot)?;
        let is_trusted = watch.doublings.count(cx.now) == 0;
        match watch.phase {
            Phase::Healthy | Phase::Pinging { .. } if is_trusted => {
                Some(Action::Vote(Cause::Closed))
            }
            Phase::Healthy => watch.start_pinging(slot, Cause::Closed, tables, cx),
            Phase::Pinging { .. } | Phase::Voted { .. } => None,
        }
    }

    /// Records that another node has not heard from the subject either.
    pub(super) fn confirm_silence(&mut self, slot: MemberSlot) {
        if let Some(watch) = self.get_mut(slot)
            && let Phase::Pinging { is_confirmed, .. } = &mut watch.phase
        {
            *is_confirmed = true;
        }
    }

    /// Records this node's vote. Returns whether another node had confirmed the silence.
    pub(super) fn mark_voted(&mut self, slot: MemberSlot, cx: &Context) -> bool {
        let voted = Phase::Voted {
            retry_at: cx.now + cx.rules.detection_time(),
            is_sent: false,
        };
        let watch = self.get_mut(slot);
        let before = watch.map(|watch| std::mem::replace(&mut watch.phase, voted));
        matches!(before, Some(Phase::Pinging { is_confirmed, .. }) if is_confirmed)
    }

    /// Records that this node's vote is gossiped. Returns `false` if there is no unsent vote.
    pub(super) fn mark_sent(&mut self, slot: MemberSlot) -> bool {
        match self.get_mut(slot).map(|watch| &mut watch.phase) {
            Some(Phase::Voted { is_sent, .. }) => !std::mem::replace(is_sent, true),
            Some(Phase::Healthy | Phase::Pinging { .. }) | None => false,
        }
    }

    /// Records that the subject is alive.
    pub(super) fn clear(&mut self, slot: MemberSlot, now: Instant) {
        if let Some(watch) = self.get_mut(slot) {
            watch.clear(now);
        }
    }

    /// Records that another node has heard from the subject, and postpones the next check by the
    /// ping time-out.
    pub(super) fn heard_indirectly(&mut self, slot: MemberSlot, cx: &Context) {
        if let Some(watch) = self.get_mut(slot) {
            watch.clear(cx.now);
            watch.due = cx.now + cx.rules.ping_timeout();
        }
    }

    /// Resets the watch if the subject's session has received data since the watch was last
    /// updated.
    pub(super) fn catch_up(&mut self, slot: MemberSlot, sessions: &SessionTable) {
        if let Some(watch) = self.get_mut(slot)
            && let Some(heard_at) = sessions.heard_at(slot).filter(|at| *at > watch.since)
        {
            watch.clear(heard_at);
        }
    }

    pub(super) fn double_timeout(&mut self, slot: MemberSlot, now: Instant) {
        if let Some(watch) = self.get_mut(slot) {
            watch.doublings.increase(now);
        }
    }

    /// Resets all watches after this process was paused. The silence of each member until now
    /// counts as at most one heartbeat interval.
    pub(super) fn resume(&mut self, cx: &Context) {
        let interval = cx.rules.heartbeat_interval;
        let since = cx.now.checked_sub(interval).unwrap_or(cx.now);
        self.is_due_outdated = true;
        for watch in self.watches.values_mut() {
            watch.clear(watch.since.max(since));
            watch.due = cx.now + cx.rules.ping_timeout() - interval;
        }
    }

    pub(super) fn update_timeout(&mut self) {
        if std::mem::take(&mut self.is_due_outdated) {
            self.due = self.watches.values().map(|watch| watch.due).min();
        }
    }

    /// When to check the next subject, as of the last [`update_timeout`](Self::update_timeout).
    pub(super) const fn timeout(&self) -> Option<Instant> {
        self.due
    }

    /// The monitored members that are due for a check.
    pub(super) fn due(&self, cx: &Context) -> Vec<MemberSlot> {
        if cx.is_leaving() || !cx.is_due(self.due) {
            return Vec::new();
        }
        self.watches
            .iter()
            .filter(|(_, watch)| watch.due <= cx.now)
            .map(|(slot, _)| *slot)
            .collect()
    }

    /// How long a member has been silent, or `None` if this node does not monitor it.
    pub(super) fn silence(
        &self,
        slot: MemberSlot,
        tables: &Tables,
        cx: &Context,
    ) -> Option<Duration> {
        let since = self.watches.get(&slot)?.since;
        let heard_at = tables.sessions.heard_at(slot);
        Some(cx.elapsed(heard_at.unwrap_or(since).max(since)))
    }

    pub(super) fn contains(&self, slot: MemberSlot) -> bool {
        self.watches.contains_key(&slot)
    }

    pub(super) fn is_adopted(&self, slot: MemberSlot) -> bool {
        self.watches
            .get(&slot)
            .is_some_and(|watch| watch.is_adopted)
    }

    pub(super) fn has_voted(&self, slot: MemberSlot) -> bool {
        matches!(self.phase(slot), Some(Phase::Voted { .. }))
    }

    pub(super) fn is_vote_sent(&self, slot: MemberSlot) -> bool {
        matches!(self.phase(slot), Some(Phase::Voted { is_sent: true, .. }))
    }

    /// Whether this node votes against most of the members that it monitors.
    pub(super) fn suspects_most(&self) -> bool {
        let is_suspect = |watch: &&Watch| matches!(watch.phase, Phase::Voted { .. });
        2 * self.watches.values().filter(is_suspect).count() > self.watches.len()
    }

    /// The monitored members that have missed a heartbeat, and were not heard from since.
    pub(super) fn silent(&self) -> impl Iterator<Item = MemberSlot> {
        self.watches
            .iter()
            .filter(|(_, watch)| watch.is_silence_reported)
            .map(|(slot, _)| *slot)
    }

    fn phase(&self, slot: MemberSlot) -> Option<Phase> {
        self.watches.get(&slot).map(|watch| watch.phase)
    }

    fn get_mut(&mut self, slot: MemberSlot) -> Option<&mut Watch> {
        let watch = self.watches.get_mut(&slot)?;
        self.is_due_outdated = true;
        Some(watch)
    }
}

impl Watch {
    const fn clear(&mut self, heard_at: Instant) {
        self.since = heard_at;
        self.phase = Phase::Healthy;
        self.is_adopted = false;
    }

    /// Pings the subject and asks other nodes to ping it too.
    fn start_pinging(
        &mut self,
        slot: MemberSlot,
        cause: Cause,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Action> {
        let interval = cx.rules.heartbeat_interval;
        self.phase = Phase::Pinging {
            vote_at: cx.now + interval.mul_f64(0.3),
            cause,
            is_confirmed: tables.neighbours.slots().all(|other| other == slot),
        };
        self.due = cx.now + interval / 4;

        ping(slot, tables, cx);
        let place = tables.members.place(slot)?;
        let about = place.creation;
        for session in helpers(place, tables, cx) {
            cx.send(session, Message::IndirectPing { about });
        }

        if tables.sessions.is_open(slot) {
            None
        } else {
            Some(Action::Dial)
        }
    }

    /// Tells the operator when the heartbeats are missing, and when the subject is heard again.
    fn report_silence(&mut self, peer: &Peer, is_heard: bool, cx: &mut Context) {
        let silence = cx.elapsed(self.since);
        let notice = match self.is_silence_reported {
            true if is_heard => Notice::HeardAgain { peer: peer.clone() },
            false if silence >= cx.rules.missed_heartbeat() => Notice::Silent {
                peer: peer.clone(),
                silence,
                detection_time: cx.rules.detection_time(),
            },
            true | false => return,
        };
        self.is_silence_reported = !self.is_silence_reported;
        cx.notice(notice);
    }

    /// When the phase ends if the subject stays silent.
    fn deadline(&self, delay: Duration, cx: &Context) -> Instant {
        match self.phase {
            Phase::Healthy if self.is_adopted => {
                self.since + cx.rules.heartbeat_interval.mul_f64(0.9)
            }
            Phase::Healthy => {
                let factor = 2_u32.pow(self.doublings.count(cx.now));
                self.since + cx.rules.ping_timeout() * factor + delay
            }
            Phase::Pinging { vote_at, .. } => vote_at,
            Phase::Voted { retry_at, .. } => retry_at,
        }
    }
}

fn ping(slot: MemberSlot, tables: &Tables, cx: &mut Context) {
    if let Some(session) = tables.sessions.id_of(slot) {
        cx.send(session, Message::Ping);
    }
}

/// Chooses the sessions on which to request indirect pings of a member. The member's other
/// watchers are preferred.
fn helpers(about: RingMember, tables: &Tables, cx: &mut Context) -> Vec<SessionId> {
    let is_up = |slot| tables.members.is_up(slot);
    let mut watchers = tables.neighbours.watchers_of(about, is_up);
    watchers.shuffle(&mut cx.rng);
    let mut others: Vec<MemberSlot> = tables.neighbours.slots().collect();
    others.shuffle(&mut cx.rng);
    others.retain(|slot| *slot != about.slot && !watchers.contains(slot));
    watchers
        .into_iter()
        .chain(others)
        .filter_map(|slot| tables.sessions.id_of(slot))
        .take(HELPERS)
        .collect()
}
