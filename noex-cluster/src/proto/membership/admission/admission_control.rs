//! Pure: `AdmissionControl`, which checks the identities of peers and their requests for sessions.

use std::time::{Duration, Instant};

use noex_core::{Creation, Peer};

use crate::proto::membership::context::Context;
use crate::proto::membership::input::Via;
use crate::proto::membership::members::ReportedState;
use crate::proto::membership::output::Notice;
use crate::proto::membership::tables::Tables;
use crate::proto::wire::Refusal;

/// The time-out of a handshake.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Refuses sessions, and detects that another live node has this node's identity.
#[derive(Debug, Default)]
pub(crate) struct AdmissionControl {
    /// The first node that refused this node as a duplicate of another running node, and the time
    /// of its first refusal.
    name_refused: Option<(Creation, Instant)>,
    /// Whether the operator was told that another live node has this node's identity.
    is_conflict_reported: bool,
}

impl AdmissionControl {
    /// Accepts or refuses a peer's request for a session. `is_crossing` is `true` if this node has
    /// asked the peer for a session at the same time.
    pub(crate) fn admit(
        &mut self,
        peer: &Peer,
        key: [u8; 32],
        is_crossing: bool,
        tables: &Tables,
        cx: &mut Context,
    ) -> Result<(), Refusal> {
        if cx.is_leaving() {
            return Err(Refusal::Stopping);
        }
        self.check_identity(peer, key, tables, cx)?;

        let is_smaller = tables.members.own_peer().id < peer.id;
        if is_crossing && is_smaller {
            return Err(Refusal::Crossing);
        }

        let slot = tables.members.slot_of_life(peer.creation);
        let Some(open) = slot.and_then(|slot| tables.sessions.of(slot)) else {
            return Ok(());
        };
        let is_young = cx.elapsed(open.opened_at) < HANDSHAKE_TIMEOUT;
        let has_just_won = is_smaller && is_young && open.via != Via::Accept;
        if has_just_won || open.is_closing() {
            return Err(Refusal::AlreadyConnected);
        }
        Ok(())
    }

    /// Checks the identity of a node that asks for a session or answers a dial.
    pub(crate) fn check_identity(
        &mut self,
        peer: &Peer,
        key: [u8; 32],
        tables: &Tables,
        cx: &mut Context,
    ) -> Result<(), Refusal> {
        let own = tables.members.own_peer();
        if peer.creation == own.creation {
            return Err(Refusal::OwnAddress);
        }
        if peer.id == own.id && tables.sessions.len() == 0 {
            // This node has not joined a cluster, so it is the duplicate.
            self.report_conflict(tables, cx);
            return Err(Refusal::NameTaken);
        }

        let member = tables.members.by_life(peer.creation);
        if member.is_some_and(|(_, member)| member.contradicts(key)) {
            cx.notice(Notice::KeyMismatch { peer: peer.clone() });
            return Err(Refusal::WrongKey);
        }

        if peer.id == own.id || is_other_life_alive(peer, tables, cx) {
            cx.notice(Notice::DuplicatePeer { peer: peer.clone() });
            return Err(Refusal::NameTaken);
        }
        Ok(())
    }

    /// Handles a refusal by the node `by`, which considers another life (run) of this node up.
    pub(crate) fn refused_as_duplicate(&mut self, by: Creation, tables: &Tables, cx: &mut Context) {
        let certain = cx.rules.detection_time() + 2 * cx.rules.heartbeat_interval;
        let memory = certain + 2 * cx.rules.backoff.max;
        self.name_refused
            .take_if(|(_, since)| cx.elapsed(*since) >= memory);
        let (refuser, since) = *self.name_refused.get_or_insert((by, cx.now));
        if refuser == by && cx.elapsed(since) >= certain {
            self.report_conflict(tables, cx);
        }
    }

    /// Tells the operator that another node has this node's identity. Only the first call has an
    /// effect, because the conflict is detected repeatedly.
    fn report_conflict(&mut self, tables: &Tables, cx: &mut Context) {
        if !std::mem::replace(&mut self.is_conflict_reported, true) {
            let is_member = tables.sessions.len() > 0;
            cx.notice(Notice::IdentityInUse { is_member });
        }
    }
}

/// Whether another life (run) of the peer's node is up, as far as this node can tell.
///
/// If this node has a session with the other life, or should have one, the state of that session
/// decides: it closes or falls silent when the life ends. Otherwise, this node waits until the
/// watchers of the other life have voted it down.
fn is_other_life_alive(peer: &Peer, tables: &Tables, cx: &Context) -> bool {
    let Some((slot, member)) = tables.members.by_id(&peer.id) else {
        return false;
    };
    if !member.is_up() || member.creation() == peer.creation {
        return false;
    }
    match tables.sessions.heard_at(slot) {
        Some(heard_at) => cx.elapsed(heard_at) < cx.rules.heartbeat_interval.mul_f64(1.5),
        None => !tables.neighbours.contains(slot) && member.reported != ReportedState::Disconnected,
    }
}
