//! `Node`: a simulated host, which runs at most one node process at a time.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_cluster::sim::{Input, Machine, MemberIdentity, MemberRecord, MemberState, NodeStats};
use noex_core::{Creation, NodeId, Peer};

use crate::connection::EndIndex;
use crate::tally::Sent;
use crate::time::At;
use crate::truth::InstanceIndex;

/// A simulated host, which runs at most one node process at a time.
#[derive(Debug)]
pub(crate) struct Node {
    pub peer: Peer,
    pub instance: InstanceIndex,
    /// The incarnation with which the process started.
    pub incarnation: u64,
    pub machine: Machine,
    pub condition: Condition,
    /// The current addresses of each seed.
    pub seeds: Vec<Vec<SocketAddr>>,
    /// When the next time-out of the machine is scheduled.
    pub timer_at: Option<At>,
    /// Inputs that have arrived while the process is paused.
    pub inbox: Vec<Input>,
    /// The speed of the node's clock relative to virtual time. 1.0 is an exact clock.
    pub rate: f64,
    pub ends: BTreeSet<EndIndex>,
    /// The instances that the node considers up, with one bit for each instance.
    pub view: Vec<u64>,
    pub sent: Sent,
    /// The neighbours with which the node has sessions.
    pub neighbours: Vec<InstanceIndex>,
    pub stats: NodeStats,
}

/// The state of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Running,
    Paused,
    Ended,
}

impl Node {
    /// Converts the virtual time `at` to the time on the node's clock.
    pub(crate) fn local(&self, base: Instant, at: At) -> Instant {
        base + scaled(at.elapsed(), self.rate)
    }

    /// Returns the virtual time at which the node's clock shows `local`.
    pub(crate) fn global(&self, base: Instant, local: Instant) -> At {
        let elapsed = local.saturating_duration_since(base);
        // Round up. If the result were even a nanosecond too early, the time-out would not be due
        // yet, and the machine would ask for it again.
        let mut at = At::START + scaled(elapsed, 1.0 / self.rate);
        while self.local(base, at) < local {
            at = at + Duration::from_nanos(1);
        }
        at
    }

    /// Returns the membership record that other nodes have of this node right after its start.
    pub(crate) fn record(&self) -> MemberRecord {
        MemberRecord {
            identity: Arc::new(MemberIdentity {
                peer: self.peer.clone(),
                key: key_of(self.peer.creation),
            }),
            incarnation: self.incarnation,
            state: MemberState::Up,
        }
    }

    pub(crate) fn considers_up(&self, instance: InstanceIndex) -> bool {
        let word = instance.0 as usize / 64;
        let bit = instance.0 % 64;
        self.view.get(word).is_some_and(|word| word >> bit & 1 == 1)
    }

    /// Records whether an instance is up. Returns whether it was up before.
    pub(crate) fn set_up(&mut self, instance: InstanceIndex, is_up: bool) -> bool {
        let word = instance.0 as usize / 64;
        let bit = instance.0 % 64;
        if self.view.len() <= word {
            self.view.resize(word + 1, 0);
        }
        let was_up = self.view[word] >> bit & 1 == 1;
        if is_up {
            self.view[word] |= 1 << bit;
        } else {
            self.view[word] &= !(1 << bit);
        }
        was_up
    }

    /// Returns the instances that the node considers up.
    pub(crate) fn up_instances(&self) -> Vec<InstanceIndex> {
        let instances = 0..u32::try_from(64 * self.view.len()).expect("an instance's index fits");
        instances
            .map(InstanceIndex)
            .filter(|instance| self.considers_up(*instance))
            .collect()
    }
}

fn scaled(duration: Duration, rate: f64) -> Duration {
    if rate == 1.0 {
        return duration;
    }
    duration.mul_f64(rate)
}

/// Returns the id of the node on a host.
pub(crate) fn id_of(host: usize) -> NodeId {
    NodeId::new("n", "127.0.0.1", port_of(host)).expect("the id is valid")
}

/// Returns the address of a host.
pub(crate) fn address_of(host: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port_of(host)))
}

/// Returns the host of the node with this port.
pub(crate) fn host_of(port: u16) -> usize {
    usize::from(port - 1_000)
}

/// Returns the static key of an instance.
pub(crate) fn key_of(creation: Creation) -> [u8; 32] {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&creation.bits().to_be_bytes());
    key
}

fn port_of(host: usize) -> u16 {
    1_000 + u16::try_from(host).expect("fewer than 64,000 hosts")
}
