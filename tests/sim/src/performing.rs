//! The `World` methods that carry out the state machines' outputs, like a real node's driver.

use noex_cluster::sim::{Input, Message, Output, SessionId};

use crate::connection::{EndIndex, Packet};
use crate::truth::{EventKind, Load, LogEntry};
use crate::world::{Event, World};
use noex_core::Creation;

/// The overhead of a message on the wire, in bytes: the length and kind fields of its frame, and
/// the length field and authentication tag of its encrypted record.
const OVERHEAD: usize = 4 + 1 + 2 + 16;

impl World {
    pub(crate) fn perform(&mut self, host: usize) {
        while let Some(output) = self.nodes[host].machine.poll_output() {
            self.perform_one(host, output);
        }
        self.arm(host);
    }

    fn perform_one(&mut self, host: usize, output: Output) {
        match output {
            Output::Heartbeat { session } => {
                let stats = self.nodes[host].stats;
                self.send_message(host, session, Message::Heartbeat(stats));
            }
            Output::Send { session, message } => self.send_message(host, session, message),
            Output::Neighbours { nodes } => {
                let instances = nodes.iter().map(|creation| self.creations[creation]);
                self.nodes[host].neighbours = instances.collect();
            }
            Output::Notice(notice) => self.notices.push((host, notice)),
            Output::Resolve { seed } => self.look_up(host, seed),
            Output::Dial { dial, to } => self.dial(host, dial, &to),
            Output::Proceed { dial } => self.proceed(host, dial),
            Output::CancelDial { dial } => drop(self.dials.remove(&(host, dial))),
            Output::Answer { session, answer } => self.answer(host, session, answer),
            Output::Goodbye { session } => {
                let end = EndIndex::of_session(session);
                self.send(end, Packet::LaneEnd);
                self.send(end, Packet::Goodbye);
            }
            Output::EndLane { session } => {
                self.send(EndIndex::of_session(session), Packet::LaneEnd);
            }
            Output::CloseSession { session } => self.close(host, EndIndex::of_session(session)),
            Output::PeerUp { peer } => self.record_event(host, peer.creation, EventKind::Up),
            Output::PeerDown { peer, reason } => {
                self.record_event(host, peer.creation, EventKind::Down(reason));
            }
            Output::SessionOpened { peer, .. } => {
                self.record_event(host, peer.creation, EventKind::Opened);
            }
            Output::SessionLost { peer } => self.record_event(host, peer.creation, EventKind::Lost),
            Output::IdleSessionClosed { peer } => {
                self.record_event(host, peer.creation, EventKind::IdleClosed);
            }
            Output::Stats { .. } | Output::Forgotten { .. } | Output::Status(_) => {}
        }
    }

    fn look_up(&mut self, host: usize, seed: usize) {
        let node = &self.nodes[host];
        let addresses = node.seeds[seed].clone();
        let event = Event::Input {
            host,
            instance: node.instance,
            input: Input::Resolved { seed, addresses },
        };
        self.queue.push(self.now, event);
    }

    fn send_message(&mut self, host: usize, session: SessionId, message: Message) {
        let end = EndIndex::of_session(session);
        if !self.connections[end.connection()].ends[end.end()].is_open {
            return;
        }
        let is_routine = matches!(message, Message::Heartbeat(_) | Message::Digest(_));
        let size = if self.is_counting_bytes {
            size_of(&message)
        } else {
            0
        };
        self.tally.add(&message);
        let sent = &mut self.nodes[host].sent;
        sent.messages += 1;
        sent.changes += usize::from(!is_routine);
        sent.bytes += size;
        self.send(end, Packet::Message(message));
    }

    /// Closes one end of a connection. The other end is closed after it has received all packets
    /// that were sent before.
    pub(crate) fn close(&mut self, host: usize, end: EndIndex) {
        let own = &mut self.connections[end.connection()].ends[end.end()];
        if !std::mem::take(&mut own.is_open) {
            return;
        }
        self.nodes[host].ends.remove(&end);
        self.send(end, Packet::Close);
    }

    pub(crate) fn record_event(&mut self, host: usize, about: Creation, kind: EventKind) {
        let about = self.creations[&about];
        let node = &mut self.nodes[host];
        let was_up = match kind {
            EventKind::Up => node.set_up(about, true),
            EventKind::Down(_) => node.set_up(about, false),
            EventKind::Requested | EventKind::Opened | EventKind::Lost | EventKind::IdleClosed => {
                node.considers_up(about)
            }
        };

        let load = Load {
            sessions: node.machine.session_count(),
            dials: node.machine.dial_count(),
        };
        let to = node.instance;
        let at = self.now;
        self.log_event(LogEntry {
            at,
            to,
            about,
            kind,
            was_up,
        });
        self.check_load(to, load);
    }
}

/// Returns the size of a message on the wire, in bytes.
fn size_of(message: &Message) -> usize {
    let encoded = rmp_serde::to_vec_named(message);
    encoded.expect("a message can be encoded").len() + OVERHEAD
}
