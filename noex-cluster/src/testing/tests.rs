//! Tests of the topology. `tests/simulated/testing/network.rs` tests the lanes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use noex_core::{NodeDownReason, Peer};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::topology::{Ends, Input, Output, Topology};
use crate::proto::membership::SessionId;

const SECOND: Duration = Duration::from_secs(1);

/// A topology, and what its nodes were told. It checks that the outputs are in a valid order.
struct World {
    topology: Topology,
    now: Instant,
    peers: Vec<Peer>,
    /// The peers that are up, with their sessions.
    up: BTreeMap<Ends, Option<SessionId>>,
    /// What the first node was told.
    told: Vec<String>,
}

impl World {
    fn new(size: usize, seed: u64) -> Self {
        let mut world = Self {
            topology: Topology::new(seed),
            now: tokio::time::Instant::now().into_std(),
            peers: Vec::new(),
            up: BTreeMap::new(),
            told: Vec::new(),
        };
        world.peers = (0..size).map(|index| world.join(index)).collect();
        world.run_for(SECOND);
        world
    }

    fn join(&mut self, index: usize) -> Peer {
        let creation = noex_core::Creation::from_bits(self.topology.rng.next_u64());
        let peer = Peer::new(format!("n{index}@h:1").parse().unwrap(), creation);
        self.input(Input::Join(peer.clone()));
        peer
    }

    fn input(&mut self, input: Input) {
        self.topology.handle_input(input, self.now);
    }

    fn cut(&mut self, from: usize, to: usize) {
        let [from, to] = [from, to].map(|index| self.peers[index].id.clone());
        self.input(Input::Cut(from, to));
    }

    /// Lets a node read to the end of its session with another one.
    fn close(&mut self, at: usize, peer: usize) {
        let ends = (self.peers[at].creation, self.peers[peer].creation);
        if let Some(Some(session)) = self.up.get(&ends) {
            self.input(Input::Closed(ends, *session));
        }
    }

    /// Returns what the first node is told in this time.
    fn run_for(&mut self, time: Duration) -> Vec<String> {
        let end = self.now + time;
        loop {
            self.topology.handle_timeout(self.now);
            self.check_outputs();
            let next = self.topology.poll_timeout().filter(|next| *next <= end);
            self.now = next.unwrap_or(end);
            if next.is_none() {
                return std::mem::take(&mut self.told);
            }
        }
    }

    fn check_outputs(&mut self) {
        while let Some((at, output)) = self.topology.poll_output() {
            let (peer, text) = match output {
                Output::Up(peer) => {
                    assert_eq!(self.up.insert((at, peer.creation), None), None);
                    (peer, "up".to_owned())
                }
                Output::SessionOpened(peer, session) => {
                    assert_eq!(
                        self.up.insert((at, peer.creation), Some(session)),
                        Some(None)
                    );
                    (peer, "opened".to_owned())
                }
                Output::SessionLost(peer) => {
                    assert!(self.up.insert((at, peer.creation), None).is_some());
                    (peer, "lost".to_owned())
                }
                Output::Down(peer, reason) => {
                    assert!(self.up.remove(&(at, peer.creation)).is_some());
                    (peer, reason.to_string())
                }
                Output::Neighbours(_) | Output::Thawed => continue,
            };
            if at == self.peers[0].creation {
                self.told.push(format!("{} {text}", peer.id.name()));
            }
        }
    }
}

#[test]
fn a_node_that_others_can_reach_stays_up_without_a_session() {
    let mut world = World::new(3, 1);
    world.cut(0, 1);
    assert_eq!(world.run_for(4 * SECOND), [""; 0]);
    assert_eq!(world.run_for(SECOND), ["n1 lost"]);
    world.input(Input::Wanted((
        world.peers[0].creation,
        world.peers[1].creation,
    )));
    assert_eq!(world.run_for(SECOND), ["n1 lost"]);
    world.input(Input::Heal);
    assert_eq!(world.run_for(SECOND / 4), [""; 0]);
    assert_eq!(world.run_for(SECOND / 4), ["n1 opened"]);
}

#[test]
fn a_frozen_node_is_down_for_others_but_not_the_others_for_it() {
    let mut world = World::new(2, 1);
    world.input(Input::Freeze(world.peers[1].creation, 8 * SECOND));
    assert_eq!(world.run_for(8 * SECOND), ["n1 heartbeat_timeout"]);
    assert_eq!(world.up.len(), 1);
    world.close(1, 0);
    assert_eq!(world.run_for(SECOND), ["n1 up", "n1 opened"]);
}

#[test]
fn a_node_without_a_session_learns_of_a_crash_from_the_others() {
    let mut world = World::new(3, 1);
    world.cut(0, 1);
    world.run_for(5 * SECOND);
    let reason = NodeDownReason::ConnectionClosed;
    world.input(Input::End(world.peers[1].creation, Some(reason)));
    world.close(2, 1);
    assert_eq!(world.run_for(SECOND / 10), ["n1 connection_closed"]);
}

#[test]
fn events_alternate_and_the_nodes_settle_after_random_faults() {
    use NodeDownReason::{ConnectionClosed, GracefulShutdown};
    for seed in 0..20 {
        println!("seed {seed}");
        let mut world = World::new(4, seed);
        let mut rng = StdRng::seed_from_u64(seed);
        world.topology.neighbour_count = rng.random_range(1..4);
        for _ in 0..200 {
            let one = rng.random_range(0..4_usize);
            let other = rng.random_range(0..4_usize);
            let node = world.peers[one].creation;
            match rng.random_range(0..12) {
                0..4 => world.cut(one, other),
                4 => world.input(Input::Heal),
                5..7 => world.input(Input::Freeze(node, SECOND * rng.random_range(0..9))),
                7 => {
                    let reasons = [None, Some(ConnectionClosed), Some(GracefulShutdown)];
                    world.input(Input::End(node, reasons[rng.random_range(0..3)]));
                    world.close(other, one);
                    world.peers[one] = world.join(one);
                }
                8 => world.close(one, other),
                _ => world.input(Input::Wanted((node, world.peers[other].creation))),
            }
            world.run_for(rng.random_range(Duration::ZERO..2 * SECOND));
        }
        world.input(Input::Heal);
        world.run_for(20 * SECOND);
        // Each node reads to the end of the sessions that its peer has lost.
        for ((here, there), session) in world.up.clone() {
            if let Some(session) =
                session.filter(|_| world.up.get(&(there, here)) != Some(&session))
            {
                world.input(Input::Closed((here, there), session));
            }
        }
        world.run_for(SECOND);
        assert!(world.topology.is_settled());
    }
}
