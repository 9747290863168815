//! The part of the world that decides which nodes consider each other up. It replaces the real
//! membership protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use noex_core::{Creation, NodeDownReason, PeerEvent};
use noex_registry::sim::Input;
use rand::RngExt;

use super::defect::Defect;
use super::event::{Event, Stage};
use super::host::before_start_delay;
use super::network::Change;
use super::world::{DETECTION_MAX, DETECTION_MIN, World};

/// The maximum time between the first and the last node learning that another node is down
/// (`SPREAD`) or up (`CONNECT_SPREAD`).
const SPREAD: Duration = Duration::from_millis(20);
const CONNECT_SPREAD: Duration = Duration::from_millis(60);

/// The maximum extra time that a node which can receive but not send takes to consider others down.
const MUTE_DELAY: Duration = Duration::from_secs(2);

/// The number of neighbours that a node has in each direction on the ring. The real membership
/// protocol uses the same number of observers.
const OBSERVERS: usize = 8;

/// The maximum size of a message in bytes.
const MESSAGE_SIZE_MAX: usize = 1 << 20;

impl World {
    /// Schedules the membership changes that follow a fault or a repair. Nodes that can reach each
    /// other again reconnect after a random delay from the range `contact`.
    pub(crate) fn check_paths(&mut self, contact: Range<Duration>) {
        let parts = self.parts();
        let contact = self.rng.random_range(contact);
        let count = self.nodes.len();
        let silences: Vec<Duration> = (0..count)
            .map(|_| self.rng.random_range(DETECTION_MIN..DETECTION_MAX))
            .collect();
        for here in (0..count).filter(|node| parts.contains_key(node)) {
            for there in (0..count).filter(|there| *there != here) {
                let side = self.network.side(here, there);
                let next = self.next_change(here, there, &parts);
                if side.next != next && (self.nodes[there].is_live() || side.is_up) {
                    let (after, spread) = match next {
                        Some(Change::Down | Change::Lost) => (silences[there], self.spread(here)),
                        Some(Change::Connect | Change::Up) | None => (contact, CONNECT_SPREAD),
                    };
                    let delay = after + self.rng.random_range(Duration::ZERO..spread);
                    self.plan(here, there, next, delay);
                }
            }
        }
        self.update_parts(parts);
    }

    /// Returns the maximum extra delay with which `node` notices that another node is silent.
    fn spread(&self, node: usize) -> Duration {
        if self.is_mute(node) {
            SPREAD + MUTE_DELAY
        } else {
            SPREAD
        }
    }

    /// Schedules a change in what the node `here` knows about `there`. It replaces any change that
    /// is already scheduled for this pair.
    pub(crate) fn plan(
        &mut self,
        here: usize,
        there: usize,
        next: Option<Change>,
        delay: Duration,
    ) {
        let side = self.network.side_mut(here, there);
        side.next = next;
        side.version += 1;
        let version = side.version;
        // A single event connects both nodes, so only the node with the lower number schedules it.
        if let Some(change) = next.filter(|next| *next != Change::Connect || here < there) {
            let event = Event::Peer {
                node: here,
                about: there,
                change,
                version,
            };
            self.after(delay, event);
        }
    }

    /// Records which hosts can reach each other.
    pub(crate) fn update_parts(&mut self, mut parts: BTreeMap<usize, usize>) {
        parts.retain(|node, _| self.nodes[*node].placement.is_some());
        self.copies.set_parts(parts, &self.items, self.now);
    }

    /// Returns the part of the cluster to which each running node belongs. The nodes of a part can
    /// reach each other, directly or through others. The smallest index among them identifies it.
    pub(crate) fn parts(&self) -> BTreeMap<usize, usize> {
        let running = (0..self.nodes.len()).filter(|node| self.nodes[*node].is_running());
        let mut rest: BTreeSet<usize> = running.collect();
        let mut parts = BTreeMap::new();
        while let Some(first) = rest.pop_first() {
            let mut found = vec![first];
            while let Some(node) = found.pop() {
                parts.insert(node, first);
                found.extend(rest.extract_if(.., |other| self.is_path(node, *other)));
            }
        }
        parts
    }

    pub(crate) fn peer_changed(&mut self, here: usize, there: usize, change: Change) {
        self.network.side_mut(here, there).next = None;
        match change {
            Change::Connect => {
                self.network.side_mut(there, here).next = None;
                if !self.is_path(here, there) {
                    // The other node has just been frozen or killed.
                    return;
                }
                self.network.sessions += 1;
                for (here, there) in [(here, there), (there, here)] {
                    self.network.side_mut(here, there).session = Some(self.network.sessions);
                }
                self.up(here, there);
                self.up(there, here);
            }
            Change::Up => self.up(here, there),
            Change::Lost => {
                self.network.side_mut(here, there).session = None;
                self.update_neighbours(here);
                self.perform(here);
            }
            Change::Down => self.down(here, there),
        }
    }

    fn up(&mut self, here: usize, there: usize) {
        let site = self.nodes[there].site;
        let earlier = (0..there).filter(|node| self.nodes[*node].site == site);
        for earlier in earlier.collect::<Vec<_>>() {
            self.down(here, earlier);
        }
        let peer = self.nodes[there].peer.clone();
        let node = peer.creation;
        let was_up = std::mem::replace(&mut self.network.side_mut(here, there).is_up, true);
        let input = if was_up {
            Input::Reconnected { node }
        } else {
            self.trace(|| format!("n{here}: n{there} is up"));
            self.record_peer(here, &PeerEvent::Up(peer));
            Input::NodeUp { node }
        };
        let mut now = self.time_of(here);
        if self.defect == Defect::NoInitialSync {
            now.at = before_start_delay(now.at);
        }
        self.nodes[here].registry.handle_input(input, now);
        self.update_neighbours(here);
        if self.nodes[here].stage == Stage::Starting {
            self.input(here, Input::Connected);
            if self.defect == Defect::NoInitialSync {
                self.join_ended(here);
            }
        }
        self.perform(here);
    }

    fn down(&mut self, here: usize, there: usize) {
        let side = self.network.side_mut(here, there);
        side.session = None;
        if !std::mem::take(&mut side.is_up) {
            return;
        }
        self.trace(|| format!("n{here}: n{there} is down"));
        let peer = self.nodes[there].peer.clone();
        let node = peer.creation;
        let reason = if self.nodes[there].stage == Stage::Leaving {
            NodeDownReason::GracefulShutdown
        } else {
            NodeDownReason::HeartbeatTimeout
        };
        self.record_peer(here, &PeerEvent::Down { peer, reason });
        self.input(here, Input::NodeDown { node });
        self.update_neighbours(here);
        self.perform(here);
    }

    fn record_peer(&mut self, here: usize, event: &PeerEvent) {
        if self.defect != Defect::NoRank {
            let now = self.time_of(here);
            self.nodes[here].registry.handle_peer(event, now);
        }
    }

    fn update_neighbours(&mut self, here: usize) {
        let input = Input::Neighbours {
            nodes: self.neighbours(here),
            message_size_max: MESSAGE_SIZE_MAX,
            silence_max: Duration::from_secs(5),
        };
        self.input(here, input);
    }

    /// Returns the nodes that are at most `OBSERVERS` positions away from `here`, on a ring of the
    /// nodes connected to it. In a small cluster, all connected nodes are neighbours.
    fn neighbours(&self, here: usize) -> BTreeSet<Creation> {
        let mut ring: Vec<usize> = self.network.connected(here).chain([here]).collect();
        ring.sort_unstable();
        let own = ring.iter().position(|node| *node == here);
        let own = own.expect("the node itself is on the ring");
        let is_neighbour = |place: usize| {
            let distance = place.abs_diff(own);
            let distance = distance.min(ring.len() - distance);
            (1..=OBSERVERS).contains(&distance)
        };
        let near = (0..ring.len()).filter(|place| is_neighbour(*place));
        near.map(|place| self.nodes[ring[place]].peer.creation)
            .collect()
    }

    /// Returns the next change that `here` will notice about `there` if the network stays as it is.
    fn next_change(
        &self,
        here: usize,
        there: usize,
        parts: &BTreeMap<usize, usize>,
    ) -> Option<Change> {
        let (side, other) = (
            self.network.side(here, there),
            self.network.side(there, here),
        );
        if parts.get(&here) != parts.get(&there) {
            side.is_up.then_some(Change::Down)
        } else if self.is_path(here, there) {
            let is_open = side.session.is_some() && side.session == other.session;
            (!is_open).then_some(Change::Connect)
        } else if side.session.is_some() {
            Some(Change::Lost)
        } else {
            (!side.is_up).then_some(Change::Up)
        }
    }

    /// Returns `true` if both nodes run and can send to each other.
    fn is_path(&self, one: usize, other: usize) -> bool {
        let [a, b] = [one, other].map(|node| &self.nodes[node]);
        let is_cut = self.network.is_cut(a.site, b.site) || self.network.is_cut(b.site, a.site);
        a.is_running() && b.is_running() && !is_cut
    }

    /// Returns `true` if a node receives messages from others that it can't send to.
    fn is_mute(&self, node: usize) -> bool {
        let site = self.nodes[node].site;
        let mut cuts = self.network.cuts.iter();
        cuts.any(|(from, to)| *from == site && !self.network.is_cut(*to, site))
    }
}
