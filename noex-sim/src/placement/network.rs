//! `Network`: which sites can reach each other, and what each node knows about the others.

use std::collections::{BTreeMap, BTreeSet};

use crate::time::At;

/// The network between the sites.
#[derive(Debug, Default)]
pub(crate) struct Network {
    /// The blocked paths: messages from the first site of a pair to the second one do not arrive.
    pub cuts: BTreeSet<(usize, usize)>,
    /// What the first node of each pair knows about the second one.
    pub sides: BTreeMap<(usize, usize), Side>,
    /// The number of the latest session.
    pub sessions: u32,
}

/// What a node knows about another one.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Side {
    pub is_up: bool,
    /// The open session. Messages of other sessions are dropped.
    pub session: Option<u32>,
    /// The change that is scheduled next for this pair of nodes, if any.
    pub next: Option<Change>,
    /// Incremented when `next` changes, so that a change that was scheduled earlier has no effect.
    pub version: u32,
    /// The arrival times of the latest message to the registry and of the latest one to the
    /// distributed supervisor. Later messages must not overtake them.
    pub last_arrivals: [At; 2],
}

/// A change in what a node knows about another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// The two nodes open a session.
    Connect,
    /// A third node reports that the other one is up.
    Up,
    /// The session is lost, but the other node is up.
    Lost,
    Down,
}

impl Network {
    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// Cuts both directions between two sites.
    pub(crate) fn cut(&mut self, one: usize, other: usize) {
        self.cuts.extend([(one, other), (other, one)]);
    }

    pub(crate) fn side(&self, here: usize, there: usize) -> Side {
        self.sides.get(&(here, there)).copied().unwrap_or_default()
    }

    pub(crate) fn side_mut(&mut self, here: usize, there: usize) -> &mut Side {
        self.sides.entry((here, there)).or_default()
    }

    /// Returns the nodes with which `here` has a session.
    pub(crate) fn connected(&self, here: usize) -> impl Iterator<Item = usize> + '_ {
        let sides = self.sides.range((here, 0)..(here + 1, 0));
        let open = sides.filter(|(_, side)| side.session.is_some());
        open.map(|((_, there), _)| *there)
    }
}
