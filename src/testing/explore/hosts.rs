//! `Hosts`: the nodes of a run that get the faults, and their open requests.

use noex_core::LocalNode;
use noex_core::sorted::SortedMap;
use tokio::sync::watch;

#[derive(Default)]
pub(super) struct Hosts {
    names: Vec<String>,
    /// Whether `host` runs. A start may fail in production, but a test unwraps it.
    pub(super) is_starting: bool,
    /// Those that take requests. Each open request has a receiver, and ends with the sender.
    ready: SortedMap<String, (LocalNode, watch::Sender<()>)>,
    /// Chooses the host of the next request.
    turn: usize,
}

impl Hosts {
    pub(super) fn new(names: Vec<String>) -> Self {
        Self {
            names,
            ..Self::default()
        }
    }

    pub(super) fn open(&mut self, node: LocalNode) {
        self.ready
            .insert(node.id().name().into(), (node, watch::Sender::new(())));
    }

    /// Gives a host no further requests. Dropping the result ends its open ones.
    pub(super) fn close(&mut self, name: &str) -> Option<watch::Sender<()>> {
        self.ready.remove(name).map(|(_, requests)| requests)
    }

    /// Chooses the host of a request, as a load balancer would.
    pub(super) fn choose(&mut self) -> Option<(LocalNode, watch::Receiver<()>)> {
        let index = self.turn.checked_rem(self.ready.len())?;
        self.turn += 1;
        let (node, requests) = self.ready.values().nth(index)?;
        Some((node.clone(), requests.subscribe()))
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.names.clone()
    }
}
