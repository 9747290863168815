//! Pure: `PathMonitor`, which follows the dials and sessions of the membership machine.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;
use noex_core::{Creation, NodeId, Peer};

use super::path_fault::PathFault;
use super::trouble::Trouble;
use crate::proto::membership::{DialFailure, DialId, Endpoint, Input, Notice, Output, Rules, Via};
use crate::proto::wire::Refusal;

/// Decides which paths to other members are broken. It reads the inputs and outputs of the
/// membership machine.
#[derive(Debug)]
pub(crate) struct PathMonitor {
    rules: Rules,
    /// How long a connection must be silent to count as stalled.
    stall_time: Duration,
    /// The members that are up.
    members: SortedMap<NodeId, Member>,
    /// The dials to these members that are in progress.
    dials: SortedMap<DialId, Dial>,
    /// The paths that have failed lately. It is empty in a healthy cluster.
    troubles: SortedMap<NodeId, Trouble>,
    check_at: Option<Instant>,
    outputs: VecDeque<PathOutput>,
}

/// What the shell must do next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PathOutput {
    /// The path is broken. This is repeated once per heartbeat interval, until the path has healed
    /// or the member is down.
    Broken { node: NodeId, fault: PathFault },
    /// A path that was broken works again.
    Healed { node: NodeId },
    /// Ask for a session, to find out whether the path works.
    Dial { peer: Creation },
}

#[derive(Debug)]
struct Member {
    creation: Creation,
    /// When its session was opened, if it has one.
    opened_at: Option<Instant>,
}

#[derive(Debug)]
struct Dial {
    to: NodeId,
    began_at: Instant,
    /// Whether the member has answered.
    is_identified: bool,
}

impl PathMonitor {
    pub(crate) const fn new(rules: Rules, stall_time: Duration) -> Self {
        Self {
            rules,
            stall_time,
            members: SortedMap::new(),
            dials: SortedMap::new(),
            troubles: SortedMap::new(),
            check_at: None,
            outputs: VecDeque::new(),
        }
    }

    /// Reads an input of the membership machine.
    pub(crate) fn handle_input(&mut self, input: &Input, now: Instant) {
        if let Input::Identified { dial, peer, .. } = input {
            self.identified(*dial, peer, now);
        }
        if let Input::DialFailed { dial, how } = input
            && let Some(dial) = self.dials.remove(dial)
            && let Some(fault) = dial.fault_of(how)
        {
            self.failed(&dial, fault, now);
        }
        if let Input::SessionOpened {
            via: Via::Dial(dial),
            ..
        } = input
        {
            self.dials.remove(dial);
        }
    }

    /// Reads an output of the membership machine.
    pub(crate) fn handle_output(&mut self, output: &Output, now: Instant) {
        match output {
            Output::PeerUp { peer } => {
                let member = Member {
                    creation: peer.creation,
                    opened_at: None,
                };
                self.members.insert(peer.id.clone(), member);
            }
            Output::PeerDown { peer, .. } => {
                self.members.remove(&peer.id);
                self.troubles.remove(&peer.id);
                self.dials.retain(|_, dial| dial.to != peer.id);
            }
            Output::Dial {
                dial,
                to: Endpoint::Node(node),
            } => self.dial_began(*dial, node, now),
            Output::CancelDial { dial } => self.dial_cancelled(*dial, now),
            Output::SessionOpened { peer, .. } => self.session_opened(&peer.id, now),
            Output::SessionLost { peer } => self.session_lost(&peer.id, now),
            Output::IdleSessionClosed { peer } => {
                if let Some(member) = self.members.get_mut(&peer.id) {
                    member.opened_at = None;
                }
            }
            Output::Notice(Notice::Paused) => self.resumed(),
            Output::Stats { peer, age, .. } => self.heard_of(&peer.id, *age, now),
            // The other outputs say nothing about a path, and neither does the dial of a seed.
            _ => {}
        }
    }

    /// Records that a dial fails because of its host name. For membership, it only has no answer.
    pub(crate) fn handle_unresolved(&mut self, dial: DialId, now: Instant) {
        if let Some(dial) = self.dials.remove(&dial) {
            self.failed(&dial, PathFault::Unresolved, now);
        }
    }

    /// Records that a session is closed because one of its connections has stopped delivering.
    pub(crate) fn handle_stall(&mut self, node: &NodeId, now: Instant) {
        if self.members.contains_key(node) {
            self.trouble(node, now).session_stalled(now);
        }
    }

    /// Checks the paths that have failed lately.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        let detection_time = self.rules.detection_time();
        for (node, trouble) in &mut self.troubles {
            let member = &self.members[node];

            if let Some(opened_at) = member.opened_at
                && now >= opened_at + 2 * self.stall_time
                && trouble.session_lasted()
            {
                let node = node.clone();
                self.outputs.push_back(PathOutput::Healed { node });
            }
            trouble.check(detection_time, now);
            self.outputs.extend(report(node, trouble));

            if member.opened_at.is_none() && trouble.is_dial_due(&self.rules, now) {
                trouble.tried(now);
                let peer = member.creation;
                self.outputs.push_back(PathOutput::Dial { peer });
            }
        }

        self.troubles.retain(|_, trouble| !trouble.is_over());
        self.check_at = if self.troubles.is_empty() {
            None
        } else {
            Some(now + self.rules.heartbeat_interval)
        };
    }

    pub(crate) fn poll_output(&mut self) -> Option<PathOutput> {
        self.outputs.pop_front()
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        self.check_at
    }

    fn dial_began(&mut self, dial: DialId, node: &NodeId, now: Instant) {
        if !self.members.contains_key(node) {
            return;
        }
        let begun = Dial {
            to: node.clone(),
            began_at: now,
            is_identified: false,
        };
        self.dials.insert(dial, begun);
        if let Some(trouble) = self.troubles.get_mut(node) {
            trouble.tried(now);
        }
    }

    fn identified(&mut self, id: DialId, peer: &Peer, now: Instant) {
        let Some(mut dial) = self.dials.remove(&id) else {
            return;
        };
        if self.members[&dial.to].creation == peer.creation {
            dial.is_identified = true;
            self.dials.insert(id, dial);
        } else {
            self.failed(&dial, PathFault::OtherNode(Some(peer.id.clone())), now);
        }
    }

    /// Membership replaces the unanswered dial of a neighbour before that dial times out. A dial
    /// that is cancelled sooner has had no time to be answered.
    fn dial_cancelled(&mut self, dial: DialId, now: Instant) {
        if let Some(dial) = self.dials.remove(&dial)
            && !dial.is_identified
            && now >= dial.began_at + self.rules.heartbeat_interval / 2
        {
            self.failed(&dial, PathFault::Dropped, now);
        }
    }

    fn failed(&mut self, dial: &Dial, fault: PathFault, now: Instant) {
        if self.members[&dial.to].opened_at.is_none() {
            self.trouble(&dial.to, now)
                .dial_failed(fault, dial.began_at, now);
        }
    }

    fn session_opened(&mut self, node: &NodeId, now: Instant) {
        if let Some(member) = self.members.get_mut(node) {
            member.opened_at = Some(now);
        }
        let Some(trouble) = self.troubles.get_mut(node) else {
            return;
        };
        if trouble.session_opened(self.rules.detection_time()) {
            let node = node.clone();
            self.outputs.push_back(PathOutput::Healed { node });
        }
        self.outputs.extend(report(node, trouble));
    }

    fn session_lost(&mut self, node: &NodeId, now: Instant) {
        let Some(member) = self.members.get_mut(node) else {
            return;
        };
        // A dial that a signal has waited for also ends in this output.
        let Some(opened_at) = member.opened_at.take() else {
            return;
        };
        if now < opened_at + self.rules.detection_time() {
            self.trouble(node, now).session_reset(opened_at, now);
        } else if let Some(trouble) = self.troubles.get_mut(node) {
            trouble.forget_resets();
        }
    }

    /// A pause of this node fails the dials in progress, and makes a short outage seem long.
    fn resumed(&mut self) {
        self.dials.clear();
        for trouble in self.troubles.values_mut() {
            trouble.forget_outage();
        }
    }

    /// Records that the member was alive `age` ago. The age leaves out the time that the gossip has
    /// spent in the network, so it needs a margin.
    fn heard_of(&mut self, node: &NodeId, age: Duration, now: Instant) {
        if let Some(trouble) = self.troubles.get_mut(node) {
            trouble.member_was_alive(age.saturating_add(self.rules.heartbeat_interval), now);
        }
    }

    /// Returns the record of a path that has just failed.
    fn trouble(&mut self, node: &NodeId, now: Instant) -> &mut Trouble {
        self.check_at
            .get_or_insert(now + self.rules.heartbeat_interval);
        let trouble = self
            .troubles
            .entry(node.clone())
            .or_insert(Trouble::new(now));
        trouble.tried(now);
        trouble
    }
}

impl Dial {
    /// Returns `None` if the failure shows that the path works.
    const fn fault_of(&self, how: &DialFailure) -> Option<PathFault> {
        match how {
            DialFailure::NoAnswer if self.is_identified => Some(PathFault::Stalled),
            DialFailure::NoAnswer => Some(PathFault::Dropped),
            DialFailure::Refused => Some(PathFault::Refused),
            DialFailure::Reset | DialFailure::Lost => Some(PathFault::Reset),
            // The second connection of the session has reached another node than the first.
            DialFailure::Declined(Refusal::WrongKey) => Some(PathFault::OtherNode(None)),
            DialFailure::Declined(_) => None,
        }
    }
}

/// Returns the report of a path, if it is broken.
fn report(node: &NodeId, trouble: &Trouble) -> Option<PathOutput> {
    Some(PathOutput::Broken {
        fault: trouble.fault()?.clone(),
        node: node.clone(),
    })
}
