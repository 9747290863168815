//! Pure: `IndirectPings`, which pings members on behalf of their watchers.

use std::time::Instant;

use noex_core::{Creation, Peer};

use crate::proto::membership::context::Context;
use crate::proto::membership::message::Message;
use crate::proto::membership::output::SessionId;
use crate::proto::membership::tables::Tables;

/// The maximum number of open requests to ping a member for another node. Beyond that, the oldest
/// one is dropped.
const REQUESTS_MAX: usize = 64;

/// The unanswered requests of other nodes to ping a member.
#[derive(Debug, Default)]
pub(super) struct IndirectPings(Vec<IndirectPing>);

#[derive(Debug, Clone, Copy)]
struct IndirectPing {
    about: Creation,
    session: SessionId,
    until: Instant,
}

impl IndirectPings {
    /// Handles a peer's request to check a member. Returns the member if it has to be dialled.
    pub(super) fn requested(
        &mut self,
        session: SessionId,
        about: Creation,
        tables: &Tables,
        cx: &mut Context,
    ) -> Option<Peer> {
        let (slot, member) = tables.members.up(about)?;
        if cx.is_leaving() {
            return None;
        }

        if self.0.len() >= REQUESTS_MAX {
            self.0.remove(0);
        }
        let until = cx.now + cx.rules.heartbeat_interval / 5;
        self.0.push(IndirectPing {
            about,
            session,
            until,
        });

        match tables.sessions.id_of(slot) {
            Some(_) if tables.sessions.is_heard_lately(slot, cx) => self.answered(about, cx),
            Some(session) => cx.send(session, Message::Ping),
            None => return Some(member.peer().clone()),
        }
        None
    }

    /// Sends an `IndirectAck` to each peer that asked about this member, which has now answered.
    pub(super) fn answered(&mut self, about: Creation, cx: &mut Context) {
        for ping in self.0.extract_if(.., |ping| ping.about == about) {
            cx.send(ping.session, Message::IndirectAck { about });
        }
    }

    /// Sends an `IndirectNack` for each request whose member has not answered in time.
    pub(super) fn expire(&mut self, cx: &mut Context) {
        let now = cx.now;
        for ping in self.0.extract_if(.., |ping| ping.until <= now) {
            cx.send(ping.session, Message::IndirectNack { about: ping.about });
        }
    }

    /// When the next request expires.
    pub(super) fn timeout(&self) -> Option<Instant> {
        self.0.iter().map(|ping| ping.until).min()
    }
}
