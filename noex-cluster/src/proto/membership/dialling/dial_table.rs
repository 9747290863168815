//! Pure: `DialTable`, the dials in progress.

use std::net::SocketAddr;
use std::time::Instant;

use noex_core::sorted::SortedMap;
use noex_core::{Creation, Peer};

use crate::proto::membership::context::Context;
use crate::proto::membership::output::{DialId, Endpoint, Output};

/// The target of a dial, and its purpose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DialTarget {
    /// Any node at an address of a seed.
    Address(SocketAddr),
    /// A specific life (run) of a node. The dial opens a session with it.
    Member(Peer),
    /// A member that is dialled during a partition check. The dial opens a session for gossip,
    /// because few neighbours are reachable.
    Contact(Peer),
    /// A member that is dialled only to check whether it answers. No session is opened.
    Probe(Peer),
    /// A run of a node that was introduced to this one. The dial opens a session only with this run,
    /// because another program may listen at its address by now.
    Stranger(Peer),
}

/// A dial in progress.
#[derive(Debug, Clone)]
pub(crate) struct Dial {
    pub target: DialTarget,
    /// When the dial began.
    pub began_at: Instant,
    /// The node that answered, if this node asked it for a session.
    pub found: Option<Peer>,
}

/// The dials in progress.
#[derive(Debug, Default)]
pub(super) struct DialTable {
    dials: SortedMap<DialId, Dial>,
    last: u64,
}

impl DialTarget {
    /// The peer that is dialled, or `None` if the target is an address.
    pub(super) const fn peer(&self) -> Option<&Peer> {
        match self {
            Self::Address(_) => None,
            Self::Member(peer) | Self::Contact(peer) | Self::Probe(peer) | Self::Stranger(peer) => {
                Some(peer)
            }
        }
    }
}

impl Dial {
    /// Whether `peer` is the target of this dial, or has answered it and was asked for a session.
    pub(super) fn is_to(&self, peer: &Peer) -> bool {
        self.found.as_ref() == Some(peer) || self.target.peer() == Some(peer)
    }
}

impl DialTable {
    /// Starts a dial, unless this node is leaving.
    pub(super) fn begin(&mut self, target: DialTarget, cx: &mut Context) {
        let to = match &target {
            DialTarget::Address(address) => Endpoint::Address(*address),
            DialTarget::Member(peer)
            | DialTarget::Contact(peer)
            | DialTarget::Probe(peer)
            | DialTarget::Stranger(peer) => Endpoint::Node(peer.id.clone()),
        };
        self.begin_at(to, target, cx);
    }

    /// Like [`begin`](Self::begin), for an address of a seed that has already led to this cluster.
    pub(super) fn begin_redial(&mut self, at: SocketAddr, cx: &mut Context) {
        self.begin_at(Endpoint::Redial(at), DialTarget::Address(at), cx);
    }

    fn begin_at(&mut self, to: Endpoint, target: DialTarget, cx: &mut Context) {
        if cx.is_leaving() {
            return;
        }
        self.last += 1;
        let dial = DialId(self.last);
        let begun = Dial {
            target,
            began_at: cx.now,
            found: None,
        };
        self.dials.insert(dial, begun);
        cx.emit(Output::Dial { dial, to });
    }

    /// Removes a dial that has failed or opened a session.
    pub(super) fn end(&mut self, dial: DialId) -> Option<Dial> {
        self.dials.remove(&dial)
    }

    /// Removes the dials for which `is_ended` returns `true`.
    pub(super) fn end_all(
        &mut self,
        is_ended: impl Fn(&Dial) -> bool,
    ) -> Vec<(DialId, DialTarget)> {
        self.dials
            .extract_if(.., |_, dial| is_ended(dial))
            .map(|(id, dial)| (id, dial.target))
            .collect()
    }

    pub(super) fn cancel(&mut self, dial: DialId, cx: &mut Context) {
        self.dials.remove(&dial);
        cx.emit(Output::CancelDial { dial });
    }

    /// Cancels the dials for which `is_cancelled` returns `true`, and returns their targets.
    pub(super) fn cancel_all(
        &mut self,
        is_cancelled: impl Fn(&Dial) -> bool,
        cx: &mut Context,
    ) -> Vec<DialTarget> {
        let mut targets = Vec::new();
        for (dial, target) in self.end_all(is_cancelled) {
            cx.emit(Output::CancelDial { dial });
            targets.push(target);
        }
        targets
    }

    /// Records that `peer` answered and was asked for a session.
    pub(super) fn proceed(&mut self, dial: DialId, peer: Peer) {
        if let Some(dial) = self.dials.get_mut(&dial) {
            dial.found = Some(peer);
        }
    }

    /// Changes the target of a dial to `peer`, which is another life (run) of the expected node.
    pub(super) fn retarget(&mut self, dial: DialId, peer: Peer) {
        if let Some(dial) = self.dials.get_mut(&dial) {
            dial.target = DialTarget::Member(peer);
        }
    }

    pub(super) fn get(&self, dial: DialId) -> Option<&Dial> {
        self.dials.get(&dial)
    }

    pub(super) fn len(&self) -> usize {
        self.dials.len()
    }

    /// Whether a dial to open a session with `peer` is in progress.
    pub(super) fn is_dialling(&self, peer: &Peer) -> bool {
        let is_to_peer = |dial: &Dial| match &dial.target {
            DialTarget::Member(target)
            | DialTarget::Contact(target)
            | DialTarget::Stranger(target) => target == peer,
            DialTarget::Address(_) | DialTarget::Probe(_) => dial.found.as_ref() == Some(peer),
        };
        self.dials.values().any(is_to_peer)
    }

    /// Whether a dial to check whether `peer` answers is in progress.
    pub(super) fn is_probing(&self, peer: &Peer) -> bool {
        let is_probe =
            |dial: &Dial| matches!(&dial.target, DialTarget::Probe(target) if target == peer);
        self.dials.values().any(is_probe)
    }

    /// Whether a session with the node at a seed's address is being opened.
    pub(super) fn is_proceeding_to_seed(&self) -> bool {
        let is_proceeding_to_seed =
            |dial: &Dial| dial.found.is_some() && matches!(dial.target, DialTarget::Address(_));
        self.dials.values().any(is_proceeding_to_seed)
    }

    /// Whether a dial has reached the node with this creation, and has asked it for a session.
    pub(super) fn is_proceeding_to(&self, creation: Creation) -> bool {
        self.dials
            .values()
            .filter_map(|dial| dial.found.as_ref())
            .any(|peer| peer.creation == creation)
    }
}
