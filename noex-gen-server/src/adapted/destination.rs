//! `Destination`: where the address of an adapted reference leads.

use noex_core::id::KeyedId;
use noex_core::{CallError, LocalNode, Pid, Target};

use crate::detailed::Addressee;
use crate::remote_watch::RemoteWatch;
use crate::{Address, Dest, GenServer};

/// Where an address leads at one moment, independent of the type of its server.
pub(super) enum Destination {
    Entity(KeyedId),
    /// A name, which can pass to another process.
    Name(Addressee, Option<Pid>),
    /// One particular process. Its pid is unknown if the address could not be resolved.
    Process(Option<Pid>, Life),
}

/// What this node knows about a process without asking another node.
pub(super) enum Life {
    Running,
    Ended,
    /// The process is on another node. Contains the current node.
    Remote(LocalNode),
}

impl Destination {
    pub(super) fn of<S: GenServer>(to: &impl Dest<S>) -> Self {
        // Resolving the address of an entity could start the entity.
        if let Some(entity) = to.as_entity() {
            return Self::Entity(entity.clone());
        }
        let (pid, life) = match to.resolve() {
            Ok(Address::Local(process)) if process.mailbox().is_closed() => {
                (Some(process.pid()), Life::Ended)
            }
            Ok(Address::Local(process)) => (Some(process.pid()), Life::Running),
            Ok(Address::Remote {
                node,
                target: Target::Process(pid),
            }) => (Some(pid), Life::Remote(node)),
            Err(CallError::NoProcess) => (None, Life::Ended),
            Ok(Address::Remote { .. } | Address::Unplaced(_)) | Err(_) => (None, Life::Running),
        };
        if to.is_process() {
            Self::Process(pid, life)
        } else {
            Self::Name(to.addressee(), pid)
        }
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Entity(one), Self::Entity(other)) => one == other,
            // A custom name has no description.
            (Self::Name(one, _), Self::Name(other, _)) if one.address.is_some() && one == other => {
                true
            }
            _ => self.pid().is_some() && self.pid() == other.pid(),
        }
    }

    /// Returns `true` if no message can arrive any more. `watch` must belong to the same address.
    pub(super) fn has_ended(&self, watch: &RemoteWatch) -> bool {
        match self {
            Self::Process(_, Life::Ended) => true,
            Self::Process(Some(pid), Life::Remote(node)) => watch.has_ended(node, *pid),
            Self::Process(..) | Self::Entity(_) | Self::Name(..) => false,
        }
    }

    const fn pid(&self) -> Option<Pid> {
        match self {
            Self::Name(_, pid) | Self::Process(pid, _) => *pid,
            Self::Entity(_) => None,
        }
    }
}
