//! Pure: `Fault`, the kinds of faults that a search can have, and `Scope`, those that it has.

use std::time::Duration;

use noex_core::sorted::SortedMap;

use super::rules::Version;

/// A kind of fault, for [`Explore::faults`](super::Explore::faults).
///
/// <span class="stab portability">Requires the `testing` feature</span>
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// A node running your servers is killed, as if by `kill -9`, and then restarts.
    Crash,
    /// A single server exits without running `terminate`, as if it had panicked. This fault can
    /// also make a supervisor other than the root supervisor give up.
    Kill,
    /// A node running your servers stops gracefully and then restarts. This fault needs two such
    /// nodes, so it adds a second one to the test.
    Deploy,
    /// A node running your servers is cut off from the other nodes and the store for 7 s. This
    /// fault needs two such nodes, so it adds a second one to the test.
    Split,
    /// A node running your servers freezes for 7 s, and runs no code during that time. This fault
    /// needs two such nodes, so it adds a second one to the test.
    Freeze,
    /// A handler, a connection or a commit is slow. Durable messages, durable timers and jobs can
    /// be delayed by hours.
    Delay,
    /// A job step or a mock's [`request`](super::request) fails, either before or after doing its
    /// work.
    Failure,
    /// A call is handled after the caller has timed out. Calls with a timeout of more than three
    /// minutes are not affected.
    Timeout,
}

impl Fault {
    /// All faults except [`Timeout`](Self::Timeout), which is left out because it makes even calls
    /// with an ID fail.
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
    pub(super) reach: Reach,
    pub(super) layout: Layout,
}

/// What a search disturbs. A test that passes must keep its runs, so a search only reaches further
/// by an option, or if it would have nothing to disturb.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Reach {
    #[default]
    Durable,
    Servers,
    /// Also hosts that run no server, but tasks that use groups.
    Tasks,
}

/// Which hosts a run has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    Usual,
    OneHost,
    /// The first host has this version, and the others alternate.
    Mixed(Version),
}

impl Reach {
    pub(super) const fn has_all_servers(self) -> bool {
        !matches!(self, Self::Durable)
    }
}

impl Layout {
    /// Returns what stands before a plan in `NOEX_EXPLORE`.
    pub(super) const fn prefix(self) -> &'static str {
        match self {
            Self::Usual => "",
            Self::OneHost => "one-",
            Self::Mixed(Version::Old) => "old-",
            Self::Mixed(Version::New) => "new-",
        }
    }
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
            reach: chosen.map_or(Reach::Durable, |_| Reach::Servers),
            layout: Layout::Usual,
        }
    }

    /// Returns the scope of the runs with this `layout`.
    pub(super) fn with(mut self, layout: Layout) -> Self {
        self.layout = layout;
        self.reach = Reach::Tasks;
        match layout {
            Layout::Usual => {}
            Layout::OneHost => {
                self.hosts = 1;
                self.faults.retain(|fault| !fault.needs_second_host());
            }
            Layout::Mixed(_) => self.faults.push(Fault::Deploy),
        }
        self
    }

    /// Returns the version of each host, if there are two.
    pub(super) fn versions(&self) -> SortedMap<String, Version> {
        let Layout::Mixed(first) = self.layout else {
            return SortedMap::new();
        };
        let versions = [first, first.other()].into_iter().cycle();
        self.host_names().into_iter().zip(versions).collect()
    }

    pub(super) fn host_names(&self) -> Vec<String> {
        match self.hosts {
            1 => vec!["host".into()],
            count => (1..=count).map(|number| format!("host{number}")).collect(),
        }
    }
}
