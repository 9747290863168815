//! Pure: `PathMonitor`, which follows the dials and sessions of the membership machine.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;
use noex_core::{Creation, NodeId, Peer};

use super::path_fault::PathFault;
use crate::proto::membership::{DialFailure, DialId, Endpoint, Input, Output, Rules, Via};
use crate::proto::wire::Refusal;

/// After this many detection times of failed dials, a path is broken even without a sign that the
/// member is alive.
const UNCONFIRMED_DETECTIONS: u32 = 4;

/// How long a stall is remembered. Only a large message causes the next one.
const STALL_MEMORY: Duration = Duration::from_mins(10);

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

#[derive(Debug)]
struct Trouble {
    /// The failed dials since the last session.
    outage: Option<Outage>,
    stall: Option<Stall>,
    /// When the path was last dialled, or has last failed.
    tried_at: Instant,
    /// The fault that is being reported.
    fault: Option<PathFault>,
}

#[derive(Debug)]
struct Outage {
    /// When the first of the dials began.
    since: Instant,
    failed_at: Instant,
    fault: PathFault,
    /// Whether the member is known to have been alive after the first failure.
    is_member_alive: bool,
}

/// The last session that has stalled.
#[derive(Debug)]
struct Stall {
    at: Instant,
    /// Whether it was not the first one, and no session has lasted since.
    is_repeated: bool,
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
            Output::SessionLost { peer } | Output::IdleSessionClosed { peer } => {
                if let Some(member) = self.members.get_mut(&peer.id) {
                    member.opened_at = None;
                }
            }
            Output::Stats { peer, age, .. } => self.heard_of(&peer.id, *age, now),
            // The other outputs say nothing about a path, and neither does the dial of a seed.
            _ => {}
        }
    }

    /// Records that a session is closed because one of its connections has stopped delivering.
    pub(crate) fn handle_stall(&mut self, node: &NodeId, now: Instant) {
        if self.members.contains_key(node) {
            let trouble = self.trouble(node, now);
            trouble.stall = Some(Stall {
                at: now,
                is_repeated: trouble.stall.is_some(),
            });
        }
    }

    /// Checks the paths that have failed lately.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        let detection_time = self.rules.detection_time();
        for (node, trouble) in &mut self.troubles {
            let member = &self.members[node];

            if member
                .opened_at
                .is_some_and(|at| now >= at + 2 * self.stall_time)
            {
                if let Some(stall) = &mut trouble.stall {
                    stall.is_repeated = false;
                }
                self.outputs.extend(trouble.heal(node));
            }
            trouble
                .stall
                .take_if(|stall| now >= stall.at + STALL_MEMORY);

            trouble.judge_outage(detection_time);
            self.outputs.extend(trouble.report(node));

            // Membership dials a neighbour within its longest back-off, so that this adds no dials
            // to a neighbour whose path is broken.
            let pause = match trouble.fault {
                Some(_) => detection_time + self.rules.backoff.max,
                None => detection_time,
            };
            if member.opened_at.is_none() && trouble.is_failing() && now >= trouble.tried_at + pause
            {
                trouble.tried_at = now;
                let peer = member.creation;
                self.outputs.push_back(PathOutput::Dial { peer });
            }
        }

        self.troubles
            .retain(|_, trouble| trouble.is_failing() || trouble.stall.is_some());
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
            trouble.tried_at = now;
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
        if self.members[&dial.to].opened_at.is_some() {
            return;
        }
        let trouble = self.trouble(&dial.to, now);
        if fault != PathFault::Stalled {
            // If even a handshake fails, the size of the packets does not explain the last stall.
            trouble.stall = None;
        }
        match &mut trouble.outage {
            Some(outage) => {
                outage.failed_at = now;
                outage.fault = fault;
            }
            None => {
                trouble.outage = Some(Outage {
                    since: dial.began_at,
                    failed_at: now,
                    fault,
                    is_member_alive: false,
                });
            }
        }
    }

    fn session_opened(&mut self, node: &NodeId, now: Instant) {
        if let Some(member) = self.members.get_mut(node) {
            member.opened_at = Some(now);
        }
        let Some(trouble) = self.troubles.get_mut(node) else {
            return;
        };
        trouble.outage = None;
        if trouble
            .stall
            .as_ref()
            .is_some_and(|stall| stall.is_repeated)
        {
            trouble.fault = Some(PathFault::Stalled);
            self.outputs.extend(trouble.report(node));
        } else {
            self.outputs.extend(trouble.heal(node));
        }
    }

    /// Records that the member was alive `age` ago. The age leaves out the time that the gossip has
    /// spent in the network, so it needs a margin.
    fn heard_of(&mut self, node: &NodeId, age: Duration, now: Instant) {
        if let Some(trouble) = self.troubles.get_mut(node)
            && let Some(outage) = &mut trouble.outage
            && now - outage.since >= age.saturating_add(self.rules.heartbeat_interval)
        {
            outage.is_member_alive = true;
        }
    }

    /// Returns the record of a path that has just failed.
    fn trouble(&mut self, node: &NodeId, now: Instant) -> &mut Trouble {
        self.check_at
            .get_or_insert(now + self.rules.heartbeat_interval);
        let trouble = self.troubles.entry(node.clone()).or_insert(Trouble {
            outage: None,
            stall: None,
            tried_at: now,
            fault: None,
        });
        trouble.tried_at = now;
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

impl Trouble {
    fn judge_outage(&mut self, detection_time: Duration) {
        let Some(outage) = &self.outage else { return };
        let limit = if outage.is_member_alive {
            detection_time
        } else {
            detection_time * UNCONFIRMED_DETECTIONS
        };
        if outage.failed_at >= outage.since + limit {
            self.fault = Some(outage.fault.clone());
        }
    }

    fn heal(&mut self, node: &NodeId) -> Option<PathOutput> {
        self.fault.take()?;
        Some(PathOutput::Healed { node: node.clone() })
    }

    fn report(&self, node: &NodeId) -> Option<PathOutput> {
        Some(PathOutput::Broken {
            fault: self.fault.clone()?,
            node: node.clone(),
        })
    }

    const fn is_failing(&self) -> bool {
        self.outage.is_some() || self.fault.is_some()
    }
}
