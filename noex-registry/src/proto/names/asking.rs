//! Pure: how a node asks all members before it uses a name that seems to be free.
//!
//! The node makes a *tentative* claim, which loses against every claim that is in use. Then it asks
//! each member. A member answers when it knows the claim, and no other one to the same name. The
//! claim is *granted* when all have answered, and this node knows their entries up to their answers.
//! If there is another claim, one of the two loses and is released, so no answer is ever negative.
//!
//! # Rejected alternatives
//!
//! - **Turns**, in which each host waits for the ones before it. On busy nodes, a turn ends before
//!   the claim of the first host has arrived.
//! - **Asking only the hosts of the item.** A node may not know all of them yet.
//! - **Asking before each start with a cluster-wide name.** Each node with such a server would need
//!   a session with every other one, and a frozen node would block the supervisors of all others.

use std::sync::Arc;
use std::time::Instant;

use noex_core::sorted::SortedMap;
use noex_core::{Creation, Pid};

use super::round::Round;
use crate::proto::claim::ClaimHistory;
use crate::proto::entries::entry::Entry;
use crate::proto::event::Output;
use crate::proto::item_table::ItemEvent;
use crate::proto::machine::Machine;
use crate::proto::sync::message::{Answer, Confirm, Message};

/// The questions of this node, and those of other nodes that it has not answered yet.
#[derive(Debug, Default)]
pub(crate) struct Asking {
    /// The round in progress. There is at most one, for all names.
    pub(in crate::proto) round: Option<Round>,
    /// The tentative claims that wait for the next round.
    next: SortedMap<Arc<str>, ClaimHistory>,
    /// The hosts that wait for the next round, without a claim.
    next_hosts: Vec<Pid>,
    rounds: u64,
    /// The last question of each node that waits for an answer.
    askers: SortedMap<Creation, Question>,
}

/// A question of another node. A later one is greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Question {
    round: u64,
    /// The version of the asker's entries that contains its claims.
    version: u64,
}

impl Asking {
    /// Adds a new tentative claim of this node.
    pub(in crate::proto) fn add(&mut self, name: Arc<str>, history: ClaimHistory) {
        self.next.insert(name, history);
    }

    /// Adds a host that is told when the next round is complete.
    pub(in crate::proto) fn add_host(&mut self, host: Pid) {
        self.next_hosts.push(host);
    }

    /// Records the question of another node. It replaces earlier ones.
    pub(in crate::proto) fn asked_by(&mut self, node: Creation, round: u64, version: u64) {
        let asked = self.askers.entry(node).or_default();
        *asked = Question { round, version }.max(*asked);
    }

    /// Returns `true` if the tentative claim to this name is not granted yet.
    pub(super) fn is_pending(&self, name: &str) -> bool {
        let is_in_round = |round: &Round| round.claims.contains_key(name);
        self.next.contains_key(name) || self.round.as_ref().is_some_and(is_in_round)
    }

    pub(in crate::proto) fn deadline(&self) -> Option<Instant> {
        self.round.as_ref().and_then(Round::deadline)
    }
}

impl Machine {
    /// Answers the questions that can be answered now, ends the round if it is complete, and begins
    /// the next one. Called after each input.
    pub(in crate::proto) fn advance_asking(&mut self, now: Instant) {
        self.answer_askers();
        loop {
            // After a pause, the answers may be from before this node was considered down.
            let is_complete =
                |round: &mut Round| round.is_complete(&self.origins) && self.initial_sync.is_none();
            if let Some(round) = self.asking.round.take_if(is_complete) {
                self.grant(round);
            }
            let is_needed = !self.asking.next.is_empty() || !self.asking.next_hosts.is_empty();
            if self.asking.round.is_some() || !is_needed {
                return;
            }
            self.asking.rounds += 1;
            let claims = std::mem::take(&mut self.asking.next);
            let hosts = std::mem::take(&mut self.asking.next_hosts);
            self.asking.round = Some(Round::new(self.asking.rounds, claims, hosts));
            for member in self.nodes().collect::<Vec<_>>() {
                self.add_to_round(member, now);
            }
        }
    }

    /// Asks a member, if a round is in progress.
    pub(in crate::proto) fn add_to_round(&mut self, member: Creation, now: Instant) {
        if let Some(round) = &mut self.asking.round {
            round.add(member, now);
            let number = round.number;
            self.ask(member, number);
        }
    }

    /// Repeats the question to the members that have not answered, if that is due. The question or
    /// the answer may have been lost, or there may be no connection.
    pub(in crate::proto) fn repeat_questions(&mut self, now: Instant) {
        let Some(round) = &mut self.asking.round else {
            return;
        };
        let number = round.number;
        for node in round.take_due(now) {
            self.ask(node, number);
            self.outputs.push_back(Output::CheckReachable {
                node,
                round: number,
            });
        }
    }

    /// Must be called before the version of a node that is down is forgotten. If the node has not
    /// answered, the round is repeated: it may have handed over an item to a node that had answered.
    pub(in crate::proto) fn asked_node_down(&mut self, node: Creation) {
        self.asking.askers.remove(&node);
        let is_awaited = |round: &mut Round| round.forget(node, &self.origins);
        if let Some(mut round) = self.asking.round.take_if(is_awaited) {
            self.outputs.push_back(Output::RoundEnded);
            round.claims.append(&mut self.asking.next);
            self.asking.next = round.claims;
            self.asking.next_hosts.append(&mut round.hosts);
        }
    }

    /// Records the answer of `from` in the round `number`. `version` is that of its own entries.
    pub(in crate::proto) fn answered(&mut self, from: Creation, number: u64, version: u64) {
        if let Some(round) = &mut self.asking.round
            && round.number == number
        {
            round.answered(from, version);
        }
    }

    fn ask(&mut self, to: Creation, round: u64) {
        self.send_changes();
        let version = self.local.version();
        let round = Some(round);
        let message = Message::Confirm(Confirm { version, round });
        self.outputs.push_back(Output::Send { to, message });
    }

    fn answer_askers(&mut self) {
        let can_answer = |node: &Creation, question: &mut Question| {
            self.origins.version(*node) >= Some(question.version)
                && !self.table.has_disputed_claims(*node)
        };
        let askers: Vec<_> = self.asking.askers.extract_if(.., can_answer).collect();
        for (to, Question { round, .. }) in askers {
            self.send_changes();
            let version = self.local.version();
            let message = Message::Answer(Answer { round, version });
            self.outputs.push_back(Output::Send { to, message });
        }
    }

    /// Grants the claims of a complete round, except those that have lost in the meantime.
    fn grant(&mut self, round: Round) {
        self.outputs.push_back(Output::RoundEnded);

        let mut granted: SortedMap<Pid, Vec<Arc<str>>> = SortedMap::new();
        for (name, history) in round.claims {
            let claim = match self.table.claim(&name, self.me) {
                Some(claim) if claim.history == history => *claim,
                Some(_) | None => continue,
            };
            if let Some(host) = claim.host {
                granted.entry(host).or_default().push(Arc::clone(&name));
                let claim = claim.tentative(false);
                self.add_local(Entry::Claim { name, claim });
            } else {
                // A reservation stays until a process takes the name. This wakes its standby.
                self.publish_name(&name);
            }
        }
        self.send_changes();

        for (host, items) in granted {
            let event = ItemEvent::Granted { items };
            self.outputs.push_back(Output::NotifyHost { host, event });
        }
        for host in round.hosts {
            let event = ItemEvent::CaughtUp;
            self.outputs.push_back(Output::NotifyHost { host, event });
        }
    }
}
