//! `Child`: all that a host has of one child, and `Event`, what its tasks tell it.

use noex_core::mailbox::Info;
use noex_core::{LocalNode, Pid};
use noex_registry::ClaimHistory;
use noex_supervisor::parts::{PlacedSpec, TakenName};
use tokio::sync::oneshot;

use super::event::Input;
use super::listed::ListedChild;
use super::local_child::{Arrival, LocalChild};
use super::machine::Machine;
use super::starting::StartOutcome;
use crate::plan::ItemId;

/// One child of a distributed supervisor, on whichever node it runs.
#[derive(Debug)]
pub(super) struct Child {
    pub(super) machine: Machine,
    /// For a dynamic child, this is a placeholder until the child starts on this host.
    pub(super) spec: PlacedSpec,
    /// `None` for a fixed child.
    pub(super) listed: Option<Box<ListedChild>>,
    /// `None` while the child is on another node.
    pub(super) local: Option<Box<LocalChild>>,
    /// What has come from the previous holder, and is not in the seats yet.
    pub(super) arrival: Option<Box<Arrival>>,
    /// Whether no caretaker can have anything of the child, so that its next start need not ask.
    pub(super) has_no_parcel: bool,
    /// The name that the last start has found taken.
    pub(super) taken: Option<Box<TakenName>>,
    /// Dropping it ends the wait of a start for a name, or for its claim in the store.
    pub(super) claiming: Option<oneshot::Sender<()>>,
}

impl Child {
    pub(super) fn new(spec: PlacedSpec, listed: Option<ListedChild>) -> Self {
        Self {
            machine: Machine::new(listed.is_some()),
            spec,
            listed: listed.map(Box::new),
            local: None,
            arrival: None,
            has_no_parcel: false,
            taken: None,
            claiming: None,
        }
    }

    pub(super) fn local(&mut self) -> &mut LocalChild {
        self.local.get_or_insert_default()
    }

    pub(super) fn seat_arrival(&mut self, node: &LocalNode) {
        if let Some(arrival) = self.arrival.take() {
            let local = self.local();
            arrival.take_seat(node, &local.seat, &local.subtree);
        }
    }

    /// Returns the last process that had the child's seat, which may be in `init`.
    pub(super) fn last_process(&self) -> Option<Pid> {
        self.local.as_ref()?.seat.lock().pid
    }
}

/// What a task posts to the host of the children.
pub(super) enum Event {
    Input(ItemId, Input),
    Started(ItemId, StartOutcome),
    /// An input for the child that runs as this process.
    InputFor(Pid, Input),
    /// The oldest probations are over.
    EndOfProbation,
    /// A child has run under this claim for so long that it forgets its lost nodes.
    Cleared(ItemId, ClaimHistory),
    /// A child that this host has presumed to have ended runs on another host.
    RunsElsewhere(ItemId),
    /// The supervisor of the coordinator and the replica have started.
    HelpersStarted(Vec<Pid>),
}

impl Event {
    pub(super) fn post(self, node: &LocalNode, host: Pid) {
        node.post(host, Info::Other(Box::new(self)));
    }
}
