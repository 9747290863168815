//! The part of the world that opens connections. A dial consists of several steps, and each waits
//! for messages to cross the network.

use std::time::Duration;

use noex_cluster::sim::{DialFailure, DialId, Endpoint, Input, Refusal, SessionId, Via};

use crate::balancer::BALANCER;
use crate::connection::{Connection, End, EndIndex};
use crate::dial::{Dial, Step};
use crate::node::{Condition, host_of, key_of};
use crate::paths::Transmission;
use crate::world::{Event, World};

/// The time limit of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

impl World {
    pub(crate) fn dial(&mut self, from: usize, dial: DialId, to: &Endpoint) {
        let is_balanced = [Endpoint::Address(BALANCER), Endpoint::Redial(BALANCER)].contains(to);
        let to = match to {
            _ if is_balanced => self.balancer.choose(from, &mut self.rng),
            Endpoint::Address(address) | Endpoint::Redial(address) => host_of(address.port()),
            Endpoint::Node(node) => host_of(node.port()),
        };
        let instance = self.nodes[from].instance;
        self.nodes[from].sent.dials += 1;
        self.dials.insert(
            (from, dial),
            Dial {
                to,
                is_balanced,
                instance,
                session: None,
            },
        );
        let timeout = (self.rules.detection_time() / 2).min(HANDSHAKE_TIMEOUT);
        self.queue.push(
            self.now + timeout,
            Event::Dial(Step::TimeOut { from, dial }),
        );
        self.trip(from, to, 1, Step::Reach { from, dial });
    }

    pub(crate) fn proceed(&mut self, from: usize, dial: DialId) {
        if let Some(found) = self.dials.get(&(from, dial)).copied() {
            self.trip(from, found.to, 1, Step::Ask { from, dial });
        }
    }

    pub(crate) fn answer(&mut self, to: usize, session: SessionId, answer: Result<(), Refusal>) {
        let Some((from, dial)) = self.asked.remove(&(to, session)) else {
            return;
        };

        match answer {
            Ok(()) => {
                // Four one-way trips: one for the answer, two to connect the lane, and one for the
                // first message on it. It takes four more if the balancer sends the lane to another
                // node, so that it is dialled again at the advertised address.
                let is_balanced = self
                    .dials
                    .get(&(from, dial))
                    .is_some_and(|dial| dial.is_balanced);
                let is_astray = is_balanced && self.balancer.choose(from, &mut self.rng) != to;
                self.trip(
                    to,
                    from,
                    if is_astray { 8 } else { 4 },
                    Step::Attach {
                        from,
                        dial,
                        session,
                    },
                );
                let at = self.now + HANDSHAKE_TIMEOUT;
                self.queue
                    .push(at, Event::Dial(Step::Overdue { to, session }));
            }
            Err(refusal) => self.fail_later(to, from, dial, DialFailure::Declined(refusal)),
        }
    }

    pub(crate) fn step(&mut self, step: Step) {
        match step {
            Step::Reach { from, dial } => self.reach(from, dial),
            Step::Ask { from, dial } => self.ask(from, dial),
            Step::Attach {
                from,
                dial,
                session,
            } => self.attach(from, dial, session),
            Step::Attached {
                from,
                dial,
                session,
            } => self.attached(from, dial, session),
            Step::TimeOut { from, dial } => {
                let is_open = self
                    .dials
                    .get(&(from, dial))
                    .is_some_and(|d| d.session.is_none());
                if is_open {
                    self.fail(from, dial, DialFailure::NoAnswer);
                }
            }
            Step::Overdue { to, session } => {
                let end = EndIndex::of_session(session);
                if !self.connections[end.connection()].ends[end.end()].is_open {
                    self.input(to, Input::AcceptFailed { session });
                }
            }
        }
    }

    fn reach(&mut self, from: usize, dial: DialId) {
        let Some(found) = self.dials.get(&(from, dial)).copied() else {
            return;
        };
        let Some(target) = self.nodes.get(found.to) else {
            return self.fail_later(from, from, dial, DialFailure::Refused);
        };
        match target.condition {
            Condition::Ended => self.fail_later(found.to, from, dial, DialFailure::Refused),
            // The kernel accepts the connection, but the process does not answer.
            Condition::Paused => {}
            Condition::Running => {
                let peer = target.peer.clone();
                let key = key_of(peer.creation);
                let input = Input::Identified { dial, peer, key };
                // Connecting and the handshake take one round trip each. The first of these four
                // one-way trips is already over.
                self.deliver(found.to, from, 3, input);
            }
        }
    }

    fn ask(&mut self, from: usize, dial: DialId) {
        let Some(found) = self.dials.get(&(from, dial)).copied() else {
            return;
        };
        let target = &self.nodes[found.to];
        if target.condition != Condition::Running {
            return;
        }

        let instance = target.instance;
        let connection = self.connections.len();
        self.connections.push(Connection {
            ends: [End::new(from, found.instance), End::new(found.to, instance)],
        });
        let session = EndIndex::of(connection, 1).session();
        if let Some(dialled) = self.dials.get_mut(&(from, dial)) {
            dialled.session = Some(session);
        }
        self.asked.insert((found.to, session), (from, dial));

        let peer = self.nodes[from].peer.clone();
        let key = key_of(peer.creation);
        self.input(found.to, Input::Asked { session, peer, key });

        let at = self.now + HANDSHAKE_TIMEOUT;
        let instance = self.nodes[from].instance;
        let input = Input::DialFailed {
            dial,
            how: DialFailure::Lost,
        };
        self.queue.push(
            at,
            Event::Input {
                host: from,
                instance,
                input,
            },
        );
    }

    fn attach(&mut self, from: usize, dial: DialId, session: SessionId) {
        let end = EndIndex::of_session(session);
        let target = &self.connections[end.connection()].ends[end.end()];
        let to = target.host;
        let instance = target.instance;
        let node = &self.nodes[to];
        if node.instance != instance || node.condition == Condition::Ended {
            return self.fail_later(to, from, dial, DialFailure::Lost);
        }
        if !self.dials.contains_key(&(from, dial)) {
            return self.input(to, Input::AcceptFailed { session });
        }

        self.connections[end.connection()].ends[end.end()].is_open = true;
        self.connections[end.connection()].ends[end.other().end()].is_open = true;
        self.nodes[to].ends.insert(end);
        self.nodes[from].ends.insert(end.other());

        let peer = self.nodes[from].peer.clone();
        let incarnation = self.nodes[from].incarnation;
        let key = key_of(peer.creation);
        let via = Via::Accept;
        if let Some(delay) = self.delay(to, from, 1) {
            // Packets that the target sends later must not overtake the `Attached` step.
            let at = self.now + delay;
            self.connections[end.connection()].ends[end.other().end()].last_at = at;
            let step = Step::Attached {
                from,
                dial,
                session,
            };
            self.queue.push(at, Event::Dial(step));
        }

        self.input(
            to,
            Input::SessionOpened {
                session,
                peer,
                key,
                incarnation,
                via,
            },
        );
    }

    fn attached(&mut self, from: usize, dial: DialId, session: SessionId) {
        let end = EndIndex::of_session(session);
        let own = end.other();
        if self.dials.remove(&(from, dial)).is_none() {
            return self.close(from, own);
        }
        let to = self.connections[end.connection()].ends[end.end()].host;
        let peer = self.nodes[to].peer.clone();
        let incarnation = self.nodes[to].incarnation;
        let key = key_of(peer.creation);
        let via = Via::Dial(dial);
        let session = own.session();
        self.input(
            from,
            Input::SessionOpened {
                session,
                peer,
                key,
                incarnation,
                via,
            },
        );
    }

    fn fail(&mut self, from: usize, dial: DialId, how: DialFailure) {
        self.dials.remove(&(from, dial));
        self.input(from, Input::DialFailed { dial, how });
    }

    fn fail_later(&mut self, to: usize, from: usize, dial: DialId, how: DialFailure) {
        self.deliver(to, from, 1, Input::DialFailed { dial, how });
        self.dials.remove(&(from, dial));
    }

    /// Schedules `step` after the time of `count` one-way trips between two hosts. Does nothing if
    /// a path is blocked.
    fn trip(&mut self, from: usize, to: usize, count: u32, step: Step) {
        if let Some(delay) = self.delay(from, to, count) {
            self.queue.push(self.now + delay, Event::Dial(step));
        }
    }

    fn deliver(&mut self, from: usize, to: usize, count: u32, input: Input) {
        if let Some(delay) = self.delay(from, to, count) {
            let instance = self.nodes[to].instance;
            let event = Event::Input {
                host: to,
                instance,
                input,
            };
            self.queue.push(self.now + delay, event);
        }
    }

    fn delay(&mut self, from: usize, to: usize, count: u32) -> Option<Duration> {
        let mut delay = Duration::ZERO;
        for leg in 0..count {
            let (from, to) = if leg.is_multiple_of(2) {
                (from, to)
            } else {
                (to, from)
            };
            match self.paths.transmit(from, to, &mut self.rng) {
                Transmission::Arrives { delay: time, .. } => delay += time,
                Transmission::Reset | Transmission::Blocked => return None,
            }
        }
        Some(delay)
    }
}
