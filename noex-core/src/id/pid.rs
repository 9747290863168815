//! `Pid`, and the identifiers of runs of nodes, monitors, calls and timers.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The ID of a process, valid on every node. A pid takes 16 bytes, and is never reused.
///
/// A pid is displayed in the form `<9f3c01d2.42>`, which is the first half of its node's
/// [creation](Self::creation), followed by the process's serial number.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let pid: Pid = Agent::start(|| 42_u32).await?.pid();
/// assert_eq!(Agent::get(pid, |number: &u32| *number).await?, 42);
/// assert_eq!(node.local().node_of(pid.creation()).as_ref(), Some(node.id()));
///
/// // A later process never gets the same pid.
/// Agent::<u32>::stop(pid).await?;
/// let next = Agent::start(|| 0_u32).await?.pid();
/// assert!(next.serial() > pid.serial());
/// assert_eq!(Agent::<u32>::stop(pid).await, Err(CallError::NoProcess));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Pid {
    creation: Creation,
    serial: u64,
}

impl Pid {
    /// Creates the pid of the process `serial` in the run `creation` of a node.
    #[doc(hidden)]
    #[must_use]
    pub const fn new(creation: Creation, serial: u64) -> Self {
        Self { creation, serial }
    }

    /// Returns the creation of the node that the process belongs to. A creation identifies one run
    /// of a node.
    #[must_use]
    pub const fn creation(self) -> Creation {
        self.creation
    }

    /// Returns the serial number of the process on its node. Serial numbers start at 1.
    #[must_use]
    pub const fn serial(self) -> u64 {
        self.serial
    }
}

impl fmt::Display for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{:08x}.{}>", self.creation.bits() >> 32, self.serial)
    }
}

impl fmt::Debug for Pid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Identifies one run of a node, from startup to shutdown. A creation consists of 64 random bits,
/// and is part of every pid.
///
/// A node that restarts under the same name gets a new creation, so a pid from an earlier run never
/// refers to a process in the new run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Creation(u64);

impl Creation {
    /// Generates a random creation. Two runs of nodes have the same creation with a probability of
    /// 2^-64.
    ///
    /// # Panics
    /// Panics if the operating system can't provide random numbers.
    #[doc(hidden)]
    #[must_use]
    pub fn random() -> Self {
        let bits = getrandom::u64();
        Self(bits.expect("the operating system provides random numbers"))
    }

    /// Returns the creation with these bits, as read from the wire.
    #[doc(hidden)]
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the bits, as written to the wire.
    #[doc(hidden)]
    #[must_use]
    pub const fn bits(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Creation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for Creation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Creation({self})")
    }
}

/// Identifies a monitor. The reference is unique on the node that created the monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MonitorRef(u64);

impl MonitorRef {
    /// Creates a reference from its number, as read from the wire.
    #[doc(hidden)]
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the number, as written to the wire.
    #[doc(hidden)]
    #[must_use]
    pub const fn bits(self) -> u64 {
        self.0
    }
}

/// Identifies an open call on the node of the caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CallRef(u64);

impl CallRef {
    /// Creates a reference from its number, as read from the wire.
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the number, as written to the wire.
    #[must_use]
    pub const fn bits(self) -> u64 {
        self.0
    }
}

/// Identifies a timer. The reference is unique on the node where the timer's owner runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimerRef(u64);

impl TimerRef {
    /// Creates a reference from its number.
    #[doc(hidden)]
    #[must_use]
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the number.
    #[doc(hidden)]
    #[must_use]
    pub const fn bits(self) -> u64 {
        self.0
    }
}
