//! Pure: `Members`, the state of each node and, if it is down, the reason.

use std::collections::BTreeMap;

use noex_cluster::{NodeInfo, NodeStatus};
use noex_core::{NodeDownReason, NodeId};
use serde::{Deserialize, Serialize};

use super::time::{MINUTE, Millis, millis};

/// For how long a node is still shown after it has left or was replaced.
const GONE_TIME: Millis = 10 * MINUTE;

/// A node of the cluster, as seen by the node that made the report.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Member {
    pub(crate) id: NodeId,
    /// The name of the node, or its whole id if several nodes have this name.
    pub(crate) name: String,
    pub(crate) state: MemberState,
    /// When the node entered `state`: the time at which it started, fell silent, or went down.
    pub(crate) since: Millis,
    /// Why the node is down, if that is known.
    pub(crate) reason: Option<String>,
    pub(crate) processes: u64,
}

/// ```text
/// Left ◄── Up ◄──► Silent ──► Down
///          └───────────────────▲
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MemberState {
    Up,
    /// Its heartbeats are missing, but it is not down yet.
    Silent,
    Down,
    Left,
}

/// When other nodes were suspected or went down, as recorded from cluster events.
#[derive(Debug, Default)]
pub(crate) struct Members {
    downs: BTreeMap<NodeId, (Millis, Option<NodeDownReason>)>,
    suspicions: BTreeMap<NodeId, Millis>,
}

impl Member {
    pub(crate) fn up(id: NodeId, since: Millis, processes: u64) -> Self {
        Self {
            name: id.name().to_owned(),
            id,
            state: MemberState::Up,
            since,
            reason: None,
            processes,
        }
    }
}

impl Members {
    pub(crate) fn handle_down(&mut self, id: NodeId, reason: NodeDownReason, now: Millis) {
        self.downs.insert(id, (now, Some(reason)));
    }

    pub(crate) fn handle_suspicion(&mut self, id: NodeId, time: Millis) {
        self.suspicions.insert(id, time);
    }

    /// Returns the nodes to show, sorted by name. Nodes that have left or were replaced are omitted
    /// after `GONE_TIME`.
    pub(crate) fn list(&mut self, own: Member, peers: &[NodeInfo], now: Millis) -> Vec<Member> {
        // Clear the recorded entries. `Self::member` puts back the ones that still apply.
        let known = std::mem::take(self);
        let peers = peers.iter().map(|peer| self.member(&known, peer, now));
        let mut members: Vec<Member> = peers.chain([own]).collect();
        // Comparing the lengths first puts `a-9` before `a-10`.
        members.sort_by(|a, b| (a.name.len(), &a.id).cmp(&(b.name.len(), &b.id)));

        let mut shown = Vec::with_capacity(members.len());
        for namesakes in members.chunk_by(|a, b| a.name == b.name) {
            let running = namesakes
                .iter()
                .filter(|member| member.state == MemberState::Up);
            let last_start = running.map(|member| member.since).max();
            let is_shown = |member: &&Member| {
                let is_replaced =
                    member.state == MemberState::Down && last_start > Some(member.since);
                now < member.since + GONE_TIME
                    || !(is_replaced || member.state == MemberState::Left)
            };
            let first = shown.len();
            shown.extend(namesakes.iter().filter(is_shown).cloned());
            if let ambiguous @ [_, _, ..] = &mut shown[first..] {
                for member in ambiguous {
                    member.name = member.id.to_string();
                }
            }
        }
        shown
    }

    fn member(&mut self, known: &Self, peer: &NodeInfo, now: Millis) -> Member {
        let started = now.saturating_sub(millis(peer.uptime));
        let heard = now.saturating_sub(millis(peer.last_heartbeat_ago));
        let mut member = Member::up(peer.id.clone(), started, peer.process_count);

        if peer.status != NodeStatus::Up {
            let (since, reason) = known.downs.get(&peer.id).copied().unwrap_or((heard, None));
            self.downs.insert(peer.id.clone(), (since, reason));
            let has_left = peer.status == NodeStatus::Left;
            member.state = if has_left {
                MemberState::Left
            } else {
                MemberState::Down
            };
            member.reason = reason.map(|reason| reason.to_string());
            member.since = since;
            member.processes = 0;
        } else if let Some(time) = known.suspicions.get(&peer.id)
            && heard < *time
        {
            self.suspicions.insert(peer.id.clone(), *time);
            member.state = MemberState::Silent;
            member.since = heard;
        }
        member
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    const NOW: Millis = 60 * MINUTE;

    /// Calls `Members::list` with `peers`, and returns the name and state of each. A peer is given
    /// as its id, its status and the seconds since its last heartbeat.
    fn list(members: &mut Members, peers: &[(&str, &str, u64)]) -> Vec<String> {
        let info = |(id, status, ago): &_| from_value(json!([id, status, 1, [9, 0], [ago, 0]]));
        let peers: Vec<NodeInfo> = peers.iter().map(|peer| info(peer).unwrap()).collect();
        let list = members.list(Member::up("a@h:1".parse().unwrap(), 0, 1), &peers, NOW);
        list[1..]
            .iter()
            .map(|member| format!("{} {:?}", member.name, member.state))
            .collect()
    }

    #[test]
    fn a_suspect_is_silent_until_its_next_heartbeat() {
        let mut members = Members::default();
        members.handle_suspicion("b@h:1".parse().unwrap(), NOW - 1_000);
        assert_eq!(list(&mut members, &[("b@h:1", "Up", 3)]), ["b Silent"]);
        assert_eq!(list(&mut members, &[("b@h:1", "Up", 0)]), ["b Up"]);
    }

    #[test]
    fn a_node_that_is_down_is_shown_until_another_one_with_its_name_has_started() {
        let mut members = Members::default();
        let peers = [("b@h:1", "Down", 900), ("b@h:2", "Up", 0)];
        assert_eq!(list(&mut members, &peers[..1]), ["b Down"]);
        assert_eq!(list(&mut members, &peers), ["b Up"]);
    }
}
