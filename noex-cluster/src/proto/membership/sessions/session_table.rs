//! Pure: `SessionTable`, the sessions from their acceptance to their end.

use std::time::Instant;

use noex_core::Creation;
use noex_core::sorted::SortedMap;

use crate::proto::membership::context::Context;
use crate::proto::membership::input::{Stream, Via};
use crate::proto::membership::members::{MemberSlot, MemberTable};
use crate::proto::membership::message::Message;
use crate::proto::membership::output::{Output, SessionId};

/// The open sessions, and the accepted ones that are not open yet.
#[derive(Debug, Default)]
pub(crate) struct SessionTable {
    open: SortedMap<SessionId, Session>,
    by_slot: SortedMap<MemberSlot, SessionId>,
    accepting: SortedMap<SessionId, Creation>,
}

/// Why the session with a member has to be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The session broke. Signals may be lost.
    Lost(MemberSlot),
    /// The peer said goodbye, and its signals were delivered.
    Left(MemberSlot),
    /// The session was idle, and each side has read everything that the other one sent.
    Idle(MemberSlot),
}

/// An open session. Only the table has a mutable reference to it.
#[derive(Debug)]
pub(crate) struct Session {
    /// The peer's slot in the table of members.
    pub slot: MemberSlot,
    pub via: Via,
    pub opened_at: Instant,
    /// Whether the peer has ended its lane, and everything on it was read.
    pub is_lane_ended: bool,
    /// When authenticated bytes last arrived.
    heard_at: Instant,
    idle_close: Option<IdleClose>,
}

/// The progress of closing an idle session.
#[derive(Debug, Clone, Copy)]
struct IdleClose {
    /// When the session counts as lost if it is still open.
    until: Instant,
    /// Whether the peer confirmed that it read everything that this node sent.
    is_confirmed: bool,
}

impl SessionTable {
    /// Records an accepted request for a session. Closes any earlier session of the same peer that
    /// was accepted but is not open yet.
    pub(crate) fn accept(&mut self, session: SessionId, peer: Creation, cx: &mut Context) {
        for (session, _) in self.accepting.extract_if(.., |_, other| *other == peer) {
            cx.emit(Output::CloseSession { session });
        }
        self.accepting.insert(session, peer);
    }

    /// Removes an accepted session that opened or failed, and returns its peer.
    pub(crate) fn end_accept(&mut self, session: SessionId) -> Option<Creation> {
        self.accepting.remove(&session)
    }

    /// Adds a session with a member that has none.
    pub(crate) fn open(&mut self, session: SessionId, slot: MemberSlot, via: Via, now: Instant) {
        let former = self.by_slot.insert(slot, session);
        debug_assert_eq!(former, None, "a member has at most one session");
        let opened = Session {
            slot,
            via,
            opened_at: now,
            is_lane_ended: false,
            heard_at: now,
            idle_close: None,
        };
        self.open.insert(session, opened);
    }

    /// Closes the session with a member, and returns its id.
    pub(crate) fn close(&mut self, slot: MemberSlot, cx: &mut Context) -> Option<SessionId> {
        let session = self.by_slot.remove(&slot)?;
        self.open.remove(&session);
        cx.emit(Output::CloseSession { session });
        Some(session)
    }

    /// Records that authenticated bytes arrived.
    pub(crate) fn heard(&mut self, session: SessionId, now: Instant) {
        if let Some(open) = self.open.get_mut(&session) {
            open.heard_at = now;
        }
    }

    /// Records that everything that the peer sent on its lane was delivered.
    pub(crate) fn lane_ended(
        &mut self,
        session: SessionId,
        members: &MemberTable,
        cx: &mut Context,
    ) -> Option<Ending> {
        let open = self.open.get_mut(&session)?;
        open.is_lane_ended = true;
        if members.is_leaving(open.slot) {
            return Some(Ending::Left(open.slot));
        }
        let idle_close = open.idle_close?;
        cx.send(session, Message::IdleCloseAck);
        if idle_close.is_confirmed {
            Some(Ending::Idle(open.slot))
        } else {
            None
        }
    }

    /// Starts to close an idle session, on this node's initiative or at the request of the peer.
    pub(crate) fn begin_idle_close(
        &mut self,
        session: SessionId,
        members: &MemberTable,
        cx: &mut Context,
    ) {
        let Some(open) = self.open.get_mut(&session) else {
            return;
        };
        if open.is_closing() || !members.is_session_allowed(open.slot) || cx.is_leaving() {
            return;
        }
        open.idle_close = Some(IdleClose {
            until: cx.now + cx.rules.detection_time(),
            is_confirmed: false,
        });
        cx.send(session, Message::IdleClose);
        cx.emit(Output::EndLane { session });
        if open.is_lane_ended {
            cx.send(session, Message::IdleCloseAck);
        }
    }

    /// Records that the peer has received everything that this node sent.
    pub(crate) fn idle_close_confirmed(
        &mut self,
        session: SessionId,
        members: &MemberTable,
    ) -> Option<Ending> {
        let open = self.open.get_mut(&session)?;
        open.idle_close.as_mut()?.is_confirmed = true;
        let ending = if members.is_leaving(open.slot) {
            Ending::Left(open.slot)
        } else {
            Ending::Idle(open.slot)
        };
        if open.is_lane_ended {
            Some(ending)
        } else {
            None
        }
    }

    /// Decides whether a closed stream ends its session.
    pub(crate) fn stream_closed(
        &self,
        session: SessionId,
        stream: Stream,
        members: &MemberTable,
    ) -> Option<Ending> {
        let open = self.get(session)?;
        let is_leaving = members.is_leaving(open.slot);
        match stream {
            // Expected during an idle close: both sides have ended the lane.
            Stream::Lane if open.is_closing() && open.is_lane_ended => None,
            Stream::Lane if is_leaving => Some(Ending::Left(open.slot)),
            Stream::Control if is_leaving => None,
            Stream::Lane | Stream::Control => Some(Ending::Lost(open.slot)),
        }
    }

    /// Returns `Ending::Lost` for each idle session that did not finish closing in time.
    pub(crate) fn overdue_idle_closes(&self, cx: &Context) -> Vec<Ending> {
        let is_overdue = |open: &&Session| cx.is_due(open.idle_close.map(|close| close.until));
        self.open
            .values()
            .filter(is_overdue)
            .map(|open| Ending::Lost(open.slot))
            .collect()
    }

    pub(crate) fn get(&self, session: SessionId) -> Option<&Session> {
        self.open.get(&session)
    }

    /// The open session with a member.
    pub(crate) fn of(&self, slot: MemberSlot) -> Option<&Session> {
        self.get(self.id_of(slot)?)
    }

    pub(crate) fn id_of(&self, slot: MemberSlot) -> Option<SessionId> {
        self.by_slot.get(&slot).copied()
    }

    pub(crate) fn is_open(&self, slot: MemberSlot) -> bool {
        self.by_slot.contains_key(&slot)
    }

    /// When data last arrived on the session with a member.
    pub(crate) fn heard_at(&self, slot: MemberSlot) -> Option<Instant> {
        self.of(slot).map(|open| open.heard_at)
    }

    /// Whether data from the member arrived within the last heartbeat interval.
    pub(crate) fn is_heard_lately(&self, slot: MemberSlot, cx: &Context) -> bool {
        self.heard_at(slot)
            .is_some_and(|at| cx.elapsed(at) < cx.rules.heartbeat_interval)
    }

    /// Whether a session with this peer was accepted and is not open yet.
    pub(crate) fn is_accepting(&self, creation: Creation) -> bool {
        self.accepting.values().any(|peer| *peer == creation)
    }

    /// The open sessions.
    pub(crate) fn ids(&self) -> impl Iterator<Item = SessionId> + '_ {
        self.open.keys().copied()
    }

    /// The number of open sessions.
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Whether there is neither an open nor an accepted session.
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_empty() && self.accepting.is_empty()
    }
}

impl Session {
    /// Whether the session is being closed because it is idle.
    pub(crate) const fn is_closing(&self) -> bool {
        self.idle_close.is_some()
    }
}
