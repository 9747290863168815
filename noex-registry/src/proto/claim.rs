//! Pure: claims to a name, their age, and which of them owns the name.
//!
//! The clock is the hybrid logical clock of Kulkarni et al., "Logical Physical Clocks" (2014).
//! Unlike in the paper, receiving a stamp only advances the clock up to that stamp. The clock moves
//! past it when the next claim is made.

use std::cmp::Reverse;
use std::time::Duration;

use noex_core::{Creation, Pid};
use serde::{Deserialize, Serialize};

use super::entries::node_pid::node_pid;
use super::items::probation::{Losses, Probation};

/// The maximum length of a name, in bytes.
const NAME_SIZE_MAX: usize = 255;

/// Returns `true` if `name` is 1 to 255 bytes long.
pub(crate) const fn is_valid_name(name: &str) -> bool {
    !name.is_empty() && name.len() <= NAME_SIZE_MAX
}

/// The time of a claim, according to a hybrid logical clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Stamp {
    /// Milliseconds since the Unix epoch.
    millis: u64,
    counter: u32,
}

impl Stamp {
    const fn next(self) -> Self {
        match self.counter.checked_add(1) {
            Some(counter) => Self { counter, ..self },
            None => Self {
                millis: self.millis.saturating_add(1),
                counter: 0,
            },
        }
    }

    fn of_wall(wall: Duration) -> Self {
        Self {
            millis: u64::try_from(wall.as_millis()).unwrap_or(u64::MAX),
            counter: 0,
        }
    }
}

/// A hybrid logical clock. A new stamp is never behind the wall clock, and is later than all stamps
/// that this node has made or seen. A new claim is therefore younger than every claim that this
/// node knows, even if this node's wall clock is slow.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    last: Stamp,
}

impl Clock {
    /// Returns a stamp that is later than all stamps made or seen so far.
    pub(crate) fn tick(&mut self, wall: Duration) -> Stamp {
        self.last = self.last.next().max(Stamp::of_wall(wall));
        self.last
    }

    /// Records a stamp from another node, so that future claims of this node get later stamps.
    pub(crate) fn update(&mut self, stamp: Stamp) {
        self.last = self.last.max(stamp);
    }

    /// Returns the time of the latest stamp that was made or seen, since the Unix epoch.
    pub(crate) const fn latest(&self) -> Duration {
        Duration::from_millis(self.last.millis)
    }
}

/// When a name was first claimed, and how many times the claim has been handed over since then. A
/// claim keeps its age when it is handed over to another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClaimHistory {
    since: Stamp,
    /// The node that made the first claim.
    first: Creation,
    handovers: u32,
}

impl ClaimHistory {
    pub(crate) const fn new(since: Stamp, first: Creation) -> Self {
        Self {
            since,
            first,
            handovers: 0,
        }
    }

    /// Returns the history of the claim after `times` more handovers.
    #[must_use]
    pub const fn handed_over(self, times: u32) -> Self {
        Self {
            handovers: self.handovers.saturating_add(times),
            ..self
        }
    }

    /// Returns `true` if this history results from handing over the claim with the history
    /// `earlier` one or more times.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        self.since == earlier.since
            && self.first == earlier.first
            && self.handovers > earlier.handovers
    }

    pub(crate) const fn since(&self) -> Stamp {
        self.since
    }
}

/// A process's claim to a name. The claim belongs to the node on which the process runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// The process that has the name. If the name belongs to an item and the item's server is not
    /// running, this is the item's host (its distributed supervisor).
    pub(crate) pid: Pid,
    pub(crate) history: ClaimHistory,
    /// Whether the name is being handed over to another node.
    #[serde(default)]
    is_draining: bool,
    /// The process that owns the item (its host), if the name belongs to an item.
    #[serde(default)]
    pub(crate) host: Option<Pid>,
    /// Whether the item's server has ended and will not be restarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_finished: bool,
    /// Whether the claim is not in use yet, because its node is still asking the other members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_tentative: bool,
    #[serde(default, skip_serializing_if = "Probation::is_new")]
    pub(crate) probation: Probation,
    #[serde(default, skip_serializing_if = "Losses::is_none")]
    pub(crate) losses: Losses,
    /// Whether the item is a dynamic child that no other host will start again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) runs_once: bool,
    /// Whether the worker of this kept name backs off, so that calls must not wait for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) refuses_calls: bool,
}

impl Claim {
    pub(crate) const fn new(pid: Pid, since: Stamp) -> Self {
        Self {
            pid,
            history: ClaimHistory::new(since, pid.creation()),
            is_draining: false,
            host: None,
            is_finished: false,
            is_tentative: false,
            probation: Probation::New,
            losses: Losses::NONE,
            runs_once: false,
            refuses_calls: false,
        }
    }

    /// Returns the claim of a child that stands by on `node`. It is marked as draining, so that it
    /// has no holder and loses against all other claims.
    pub(crate) const fn reservation(node: Creation, since: Stamp) -> Self {
        Self::new(node_pid(node), since)
            .draining(true)
            .tentative(true)
    }

    /// Returns the claim that `host` has to an item before the item's server has started.
    pub(crate) const fn of_host(host: Pid, history: ClaimHistory) -> Self {
        Self {
            pid: host,
            history,
            is_draining: false,
            host: Some(host),
            is_finished: false,
            is_tentative: false,
            probation: Probation::New,
            losses: Losses::NONE,
            runs_once: false,
            refuses_calls: false,
        }
    }

    /// Returns the claim to a kept name that has no worker any more. It makes waiting messages fail,
    /// and loses against the claim of any process.
    pub(crate) const fn retired(host: Pid, history: ClaimHistory) -> Self {
        Self::of_host(host, history).finished().tentative(true)
    }

    /// Returns the same claim with `pid` as the process that has the name.
    pub(crate) const fn with_pid(self, pid: Pid) -> Self {
        Self { pid, ..self }
    }

    /// Returns the same claim with a later stamp.
    pub(crate) fn later_by(mut self, time: Duration) -> Self {
        let since = &mut self.history.since;
        since.millis = since.millis.saturating_add(Stamp::of_wall(time).millis);
        self
    }

    /// Returns the claim with `is_draining` set to the given value.
    pub(crate) const fn draining(self, is_draining: bool) -> Self {
        Self {
            is_draining,
            ..self
        }
    }

    /// Returns the same claim, marked as finished: the item's server will not be restarted.
    pub(crate) const fn finished(self) -> Self {
        Self {
            is_finished: true,
            ..self
        }
    }

    pub(crate) const fn with_probation(self, probation: Probation) -> Self {
        Self { probation, ..self }
    }

    pub(crate) const fn with_losses(self, losses: Losses) -> Self {
        Self { losses, ..self }
    }

    /// A child that never starts again can't abort a second node, so it needs no probation.
    pub(crate) const fn running_once(self) -> Self {
        Self {
            runs_once: true,
            probation: Probation::Passed,
            ..self
        }
    }

    pub(crate) const fn tentative(self, is_tentative: bool) -> Self {
        Self {
            is_tentative,
            ..self
        }
    }

    pub(crate) const fn is_tentative(&self) -> bool {
        self.is_tentative
    }

    pub(crate) const fn is_retired(&self) -> bool {
        self.is_tentative && self.is_finished
    }

    pub(crate) const fn is_reservation(&self) -> bool {
        self.is_tentative && self.host.is_none()
    }

    pub(crate) const fn is_draining(&self) -> bool {
        self.is_draining
    }

    pub(crate) const fn origin(&self) -> Creation {
        self.pid.creation()
    }

    /// Returns the owner of the claim: the claim is released when this process ends.
    pub(crate) fn owner(&self) -> Pid {
        self.host.unwrap_or(self.pid)
    }

    /// Returns the process that answers calls by this name, or `None` if the name belongs to an
    /// item and the item's server is not running.
    pub(crate) fn process(&self) -> Option<Pid> {
        if self.host == Some(self.pid) {
            None
        } else {
            Some(self.pid)
        }
    }

    /// Returns `true` if any other process can take over the name, because the holder's node is
    /// stopping. An item can only be taken over by the node to which it is handed over.
    pub(crate) const fn is_offered(&self) -> bool {
        self.is_draining && self.host.is_none() && !self.is_tentative
    }
}

/// Returns the claim that owns the name. `rank` returns the rank of a node.
///
/// If a claim was handed over, the new claim wins over the earlier ones. Otherwise, the claim from
/// the node with the highest rank wins, and among equal ranks the oldest claim. Tentative claims
/// come after those, and among them only the age counts. A claim that a stopping node offers to
/// others wins only if there is no other claim. The result does not depend on the order of `claims`.
pub(crate) fn winner(claims: &[Claim], rank: impl Fn(Creation) -> u32) -> Option<&Claim> {
    if let [only] = claims {
        return Some(only);
    }
    let is_continued = |claim: &&Claim| {
        claims
            .iter()
            .any(|other| other.history.continues(&claim.history))
    };
    let candidates = claims.iter().filter(|claim| !is_continued(claim));
    candidates.min_by_key(|claim| {
        let rank = if claim.is_tentative {
            None
        } else {
            Some(rank(claim.origin()))
        };
        (claim.is_offered(), Reverse(rank), claim.history, claim.pid)
    })
}
