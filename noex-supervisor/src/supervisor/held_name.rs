//! `HeldName`: a cluster-wide name that a child needs, but that another process holds.

use std::fmt;

use noex_core::{Creation, LocalNode, Pid};
use noex_gen_server::{HolderChange, Name, StartError};

/// A cluster-wide name that another process holds, which prevented a child from starting.
pub(crate) struct HeldName {
    pub(super) name: Box<dyn Name>,
    pub(super) holder: Pid,
    /// The node on which the child should have started.
    pub(super) node: Creation,
    /// A future that completes when the name is free for the child to take.
    pub(super) released: HolderChange,
}

/// Why a child did not start.
#[derive(Debug)]
pub(crate) enum FailedStart {
    NameHeld(HeldName),
    Other(StartError),
}

impl FailedStart {
    /// Classifies the error of a child's start. If the start failed because a name could not be
    /// registered, `refused_name` contains the node that refused the name, and the name itself.
    pub(super) fn new(error: StartError, refused_name: Option<(LocalNode, Box<dyn Name>)>) -> Self {
        if let (StartError::AlreadyStarted(holder), Some((node, name))) = (&error, refused_name)
            && let Some(released) = name.released(&node, *holder)
        {
            return Self::NameHeld(HeldName {
                name,
                holder: *holder,
                node: node.creation(),
                released,
            });
        }
        Self::Other(error)
    }
}

impl fmt::Debug for HeldName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {}", self.name, self.holder)
    }
}

impl fmt::Display for FailedStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NameHeld(held) => write!(f, "another process has its name: {held:?}"),
            Self::Other(error) => error.fmt(f),
        }
    }
}
