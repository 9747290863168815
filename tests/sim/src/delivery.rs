//! The part of the world that delivers packets and triggers timers.

use noex_cluster::sim::{Input, Stream};

use crate::connection::{Batch, EndIndex, Packet};
use crate::node::Condition;
use crate::paths::{RETRANSMISSION, Transmission};
use crate::time::At;
use crate::truth::InstanceIndex;
use crate::world::{Event, World};

impl World {
    pub(crate) fn handle_event(&mut self, event: Event) {
        match event {
            Event::Timer { host, instance } => self.timer(host, instance),
            Event::Packet { end, packet } => self.arrive(end, packet),
            Event::Retransmit { end } => self.retransmit(end),
            Event::GiveUp { end, since } => self.give_up(end, since),
            Event::Dial(step) => self.step(step),
            Event::Input {
                host,
                instance,
                input,
            } => {
                if self.nodes[host].instance == instance {
                    self.input(host, input);
                }
            }
        }
    }

    /// Passes an input to the process on a host. If the process is paused, the input waits.
    pub fn input(&mut self, host: usize, input: Input) {
        match self.nodes[host].condition {
            Condition::Running => {
                let now = self.local(host);
                self.nodes[host].machine.handle_input(input, now);
                self.perform(host);
            }
            Condition::Paused => self.nodes[host].inbox.push(input),
            Condition::Ended => {}
        }
    }

    fn timer(&mut self, host: usize, instance: InstanceIndex) {
        let node = &mut self.nodes[host];
        if node.instance != instance || node.timer_at != Some(self.now) {
            return;
        }
        node.timer_at = None;
        if node.condition != Condition::Running {
            return;
        }
        let now = node.local(self.base, self.now);
        if node.machine.poll_timeout().is_some_and(|at| at <= now) {
            node.machine.handle_timeout(now);
        }
        self.perform(host);
    }

    /// Schedules the next time-out of a machine.
    pub(crate) fn arm(&mut self, host: usize) {
        let node = &mut self.nodes[host];
        let Some(due) = node.machine.poll_timeout() else {
            return;
        };
        let at = node.global(self.base, due).max(self.now);
        if node.timer_at.is_some_and(|armed| armed <= at) {
            return;
        }
        node.timer_at = Some(at);
        let instance = node.instance;
        self.queue.push(at, Event::Timer { host, instance });
    }

    /// Sends a packet to the other end.
    ///
    /// While TCP retransmits a packet, later packets wait. After that they are sent at once, so
    /// they arrive together, or are retransmitted together.
    pub(crate) fn send(&mut self, from: EndIndex, packet: Packet) {
        let to = from.other();
        let now = self.now;
        let connection = &mut self.connections[from.connection()];
        let source = connection.ends[from.end()].host;
        let target = &mut connection.ends[to.end()];
        if target.held_since.is_some() {
            return self.hold(to, packet, now);
        }

        let (sent_at, batch) = target.departure(now);
        if let Some(batch) = batch {
            return self.queue.push(batch.at, Event::Packet { end: to, packet });
        }

        match self.paths.transmit(source, target.host, &mut self.rng) {
            Transmission::Arrives { delay, is_resent } => {
                let at = target.last_at.max(sent_at + delay);
                target.last_at = at;
                if sent_at > now {
                    target.batch = Some(Batch {
                        sent_at,
                        at,
                        is_resent,
                    });
                } else if is_resent {
                    target.resent_until = at;
                }
                self.queue.push(at, Event::Packet { end: to, packet });
            }
            Transmission::Reset | Transmission::Blocked => self.hold(to, packet, sent_at),
        }
    }

    /// Holds a packet that leaves at `sent_at`, because the path to the end `to` is blocked.
    fn hold(&mut self, to: EndIndex, packet: Packet, sent_at: At) {
        let target = &mut self.connections[to.connection()].ends[to.end()];
        target.held.push(packet);
        if target.held_since.is_none() {
            target.held_since = Some(sent_at);
            self.held.insert(to);
            let at = sent_at + self.paths.tcp_user_timeout;
            let since = sent_at;
            self.queue.push(at, Event::GiveUp { end: to, since });
        }
    }

    /// Schedules the next retransmission of all held packets, after the paths have changed.
    pub(crate) fn resend_held(&mut self) {
        for end in self.held.clone() {
            let target = &self.connections[end.connection()].ends[end.end()];
            let Some(since) = target.held_since else {
                continue;
            };
            let at = next_retransmission(since, self.now);
            self.queue.push(at, Event::Retransmit { end });
        }
    }

    fn retransmit(&mut self, end: EndIndex) {
        let connection = &mut self.connections[end.connection()];
        let source = connection.ends[end.other().end()].host;
        let host = connection.ends[end.end()].host;
        if self.paths.is_blocked(source, host) || connection.ends[end.end()].held_since.is_none() {
            return;
        }
        let target = &mut connection.ends[end.end()];
        target.held_since = None;
        let held = std::mem::take(&mut target.held);
        self.held.remove(&end);
        for packet in held {
            self.send(end.other(), packet);
        }
    }

    /// Closes a connection at both ends, because a packet was not acknowledged for too long.
    fn give_up(&mut self, end: EndIndex, since: At) {
        let target = &mut self.connections[end.connection()].ends[end.end()];
        if target.held_since != Some(since) {
            return;
        }
        target.held_since = None;
        target.held.clear();
        self.held.remove(&end);
        self.closed(end);
        self.closed(end.other());
    }

    fn arrive(&mut self, end: EndIndex, packet: Packet) {
        let target = &self.connections[end.connection()].ends[end.end()];
        let host = target.host;
        let instance = target.instance;
        let node = &self.nodes[host];

        if node.instance != instance || node.condition == Condition::Ended {
            // The receiving process has ended, so its host closes the connection. If the host has
            // no power, its path is blocked and the close does not arrive.
            if !matches!(packet, Packet::Close)
                && self.connections[end.connection()].ends[end.other().end()].is_open
            {
                self.send(end, Packet::Close);
            }
            return;
        }
        if !target.is_open {
            return;
        }

        let session = end.session();
        let input = match packet {
            Packet::Message(message) => Input::Message { session, message },
            Packet::LaneEnd => Input::LaneEnded { session },
            Packet::Goodbye => Input::Goodbye { session },
            Packet::Close => return self.closed(end),
        };
        self.input(host, input);
    }

    /// Tells one end that its connection is closed.
    pub(crate) fn closed(&mut self, end: EndIndex) {
        let target = &mut self.connections[end.connection()].ends[end.end()];
        if !std::mem::take(&mut target.is_open) {
            return;
        }
        let host = target.host;
        let instance = target.instance;
        let session = end.session();
        self.nodes[host].ends.remove(&end);
        if self.nodes[host].instance != instance {
            return;
        }
        for stream in [Stream::Control, Stream::Lane] {
            self.input(host, Input::Closed { session, stream });
        }
    }
}

/// Returns the first retransmission time from `now` on, for a packet that was first sent at
/// `since`.
fn next_retransmission(since: At, now: At) -> At {
    let mut at = since;
    let mut wait = RETRANSMISSION;
    while at < now {
        at = at + wait;
        wait *= 2;
    }
    at
}
