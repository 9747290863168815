//! Pure: `Fault`, the kinds of faults that a search can have, and `Scope`, those that it has.

use std::time::Duration;

/// A kind of fault, for [`Explore::faults`](super::Explore::faults).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// A host ends as by `kill -9`, and starts again.
    Crash,
    /// One server ends without `terminate`, as after a panic. Or a supervisor below the topmost one
    /// gives up.
    Kill,
    /// A host stops gracefully, and starts again. Brings a second host.
    Deploy,
    /// A host reaches neither the other nodes nor the store for 7 s. Brings a second host.
    Split,
    /// A host runs no code for 7 s. Brings a second host.
    Freeze,
    /// A handler, a connection or a commit is slow. Durable messages, durable timers and jobs can
    /// be late by hours.
    Delay,
    /// A step of a job or a mock's [`request`](super::request) fails, before or after its work.
    Failure,
    /// A call is handled after its caller has timed out. This spares calls that wait for more than
    /// three minutes.
    Timeout,
}

impl Fault {
    /// All but [`Timeout`](Self::Timeout), which even a call with an id does not outlast.
    pub const COMMON: [Self; 7] = [
        Self::Crash,
        Self::Kill,
        Self::Deploy,
        Self::Split,
        Self::Freeze,
        Self::Delay,
        Self::Failure,
    ];

    const fn needs_second_host(self) -> bool {
        matches!(self, Self::Deploy | Self::Split | Self::Freeze)
    }
}

/// What a search may do.
#[derive(Debug, Clone)]
pub(super) struct Scope {
    pub(super) faults: Vec<Fault>,
    pub(super) hosts: usize,
    pub(super) delay_max: Duration,
    /// If not, it only knows durable servers, and its runs must stay as they were released.
    pub(super) has_all_servers: bool,
}

impl Scope {
    pub(super) fn new(chosen: Option<&[Fault]>, hosts: usize, delay_max: Duration) -> Self {
        let mut faults = chosen.unwrap_or(&Fault::COMMON).to_vec();
        if chosen.is_none() && hosts == 1 {
            faults.retain(|fault| !fault.needs_second_host());
        }
        let needs_second_host = faults.iter().any(|fault| fault.needs_second_host());
        Self {
            faults,
            hosts: hosts.max(1 + usize::from(needs_second_host)),
            delay_max,
            has_all_servers: chosen.is_some(),
        }
    }

    pub(super) fn host_names(&self) -> Vec<String> {
        match self.hosts {
            1 => vec!["host".into()],
            count => (1..=count).map(|number| format!("host{number}")).collect(),
        }
    }
}
