//! The invariants that must hold in every run.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use noex_core::NodeDownReason;

use crate::balancer::BALANCER;
use crate::node::address_of;
use crate::time::At;
use crate::truth::{EventKind, Instance, InstanceIndex, Load, LogEntry, Truth};

/// A rule that is checked throughout a run.
pub trait Invariant: fmt::Debug {
    /// The name of the rule.
    fn name(&self) -> &'static str;

    /// Checks an event that a node received.
    ///
    /// # Errors
    /// A description of the violation.
    fn check_event(&mut self, _entry: &LogEntry, _truth: &Truth) -> Result<(), String> {
        Ok(())
    }

    /// Checks the current number of sessions and dials of a node.
    ///
    /// # Errors
    /// A description of the violation.
    fn check_load(
        &mut self,
        _instance: InstanceIndex,
        _load: Load,
        _truth: &Truth,
    ) -> Result<(), String> {
        Ok(())
    }

    /// Checks which instances a live node considers up. Called only when the nodes have had enough
    /// time since the last fault to agree again.
    ///
    /// # Errors
    /// A description of the violation.
    fn check_view(
        &mut self,
        _instance: InstanceIndex,
        _view: &[InstanceIndex],
        _truth: &Truth,
    ) -> Result<(), String> {
        Ok(())
    }
}

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The name of the invariant.
    pub invariant: &'static str,
    /// The time of the violation.
    pub at: At,
    /// What is wrong.
    pub what: String,
}

impl Violation {
    pub(crate) const fn new(invariant: &'static str, at: At, what: String) -> Self {
        Self {
            invariant,
            at,
            what,
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {}: {}: {}", self.at, self.invariant, self.what)
    }
}

/// Creates all invariants.
#[must_use]
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(OneDownPerUp),
        Box::new(NeverEarly),
        Box::new(NoFalseDowns),
        Box::new(DeadNodesStayDown::default()),
        Box::new(SessionsWithUpNodes::default()),
        Box::new(Reasons),
        Box::new(SessionsBounded),
        Box::new(DialsBounded),
        Box::new(SharedSeeds),
        Box::new(OneView),
    ]
}

/// There is exactly one down event for each up event.
#[derive(Debug)]
struct OneDownPerUp;

impl Invariant for OneDownPerUp {
    fn name(&self) -> &'static str {
        "exactly one down per up"
    }

    fn check_event(&mut self, entry: &LogEntry, _truth: &Truth) -> Result<(), String> {
        match (entry.kind, entry.was_up) {
            (EventKind::Up, true) => Err(format!(
                "{:?} received two events that {:?} is up",
                entry.to, entry.about
            )),
            (EventKind::Down(_), false) => Err(format!(
                "{:?} received a down event for {:?}, which it did not consider up",
                entry.to, entry.about
            )),
            _ => Ok(()),
        }
    }
}

/// If the faults of a run are mild enough, no live node considers another live node down.
#[derive(Debug)]
struct NoFalseDowns;

impl Invariant for NoFalseDowns {
    fn name(&self) -> &'static str {
        "no live node is reported down"
    }

    fn check_event(&mut self, entry: &LogEntry, truth: &Truth) -> Result<(), String> {
        let is_down = matches!(entry.kind, EventKind::Down(_));
        let instances = [entry.to, entry.about];
        if is_down
            && truth.forbids_false_downs
            && !instances.iter().any(|instance| truth.is_over(*instance))
        {
            return Err(format!("{:?} considers {:?} down", entry.to, entry.about));
        }
        Ok(())
    }
}

/// The tolerance for differences between clocks, and for the latency of a message.
const SLACK: Duration = Duration::from_millis(1);

/// A silent node is not reported down too early. It must have been silent for at least the
/// detection time minus one heartbeat interval.
#[derive(Debug)]
struct NeverEarly;

impl Invariant for NeverEarly {
    fn name(&self) -> &'static str {
        "silent nodes are not down too early"
    }

    fn check_event(&mut self, entry: &LogEntry, truth: &Truth) -> Result<(), String> {
        let EventKind::Down(NodeDownReason::HeartbeatTimeout) = entry.kind else {
            return Ok(());
        };

        let to = truth.instance(entry.to);
        let about = truth.instance(entry.about);
        let silent = |instance: &Instance| {
            if instance.is_silent(entry.at, truth.silence_min) {
                instance.silent_since
            } else {
                None
            }
        };

        // If the reporting node (`to`) can't send, it gets no answers either. So it may also report
        // another node down when it is the silent one itself.
        let reasons = [silent(about), about.ended_at, silent(to)];
        let Some(since) = reasons.into_iter().flatten().min() else {
            return Err(format!(
                "{:?} considers {:?} down, but neither was silent",
                entry.to, entry.about
            ));
        };

        let after = entry.at - since;
        // Allow 2 % less, because the clocks of the nodes can run at different rates.
        let earliest = truth.silence_min.mul_f64(0.98).saturating_sub(SLACK);
        if after >= earliest {
            return Ok(());
        }
        Err(format!(
            "{:?} considers {:?} down after only {after:?} of silence",
            entry.to, entry.about
        ))
    }
}

/// An instance that has ended and was reported down is never reported up again. Creations are not
/// reused, and late gossip does not revive dead nodes.
#[derive(Debug, Default)]
struct DeadNodesStayDown {
    reported_down: BTreeSet<(InstanceIndex, InstanceIndex)>,
}

impl Invariant for DeadNodesStayDown {
    fn name(&self) -> &'static str {
        "dead nodes stay down"
    }

    fn check_event(&mut self, entry: &LogEntry, truth: &Truth) -> Result<(), String> {
        let pair = (entry.to, entry.about);
        match entry.kind {
            EventKind::Down(_) if truth.is_over(entry.about) => {
                self.reported_down.insert(pair);
                Ok(())
            }
            EventKind::Up if self.reported_down.contains(&pair) => Err(format!(
                "{:?} considers {:?} up again after its end",
                entry.to, entry.about
            )),
            _ => Ok(()),
        }
    }
}

/// A session opens only with a node that is up, and its end is reported exactly once. Otherwise,
/// users would draw wrong conclusions about which messages were delivered.
#[derive(Debug, Default)]
struct SessionsWithUpNodes {
    open: BTreeSet<(InstanceIndex, InstanceIndex)>,
    wanted: BTreeSet<(InstanceIndex, InstanceIndex)>,
}

impl Invariant for SessionsWithUpNodes {
    fn name(&self) -> &'static str {
        "sessions are only with nodes that are up"
    }

    fn check_event(&mut self, entry: &LogEntry, _truth: &Truth) -> Result<(), String> {
        let pair = (entry.to, entry.about);
        match entry.kind {
            EventKind::Opened if !entry.was_up => Err(format!(
                "{:?} has a session with {:?}, which is not up",
                entry.to, entry.about
            )),
            EventKind::Requested => {
                if !self.open.contains(&pair) {
                    self.wanted.insert(pair);
                }
                Ok(())
            }
            EventKind::Opened => {
                self.wanted.remove(&pair);
                match self.open.insert(pair) {
                    true => Ok(()),
                    false => Err(format!(
                        "{:?} has two sessions with {:?}",
                        entry.to, entry.about
                    )),
                }
            }
            EventKind::Lost | EventKind::IdleClosed => {
                match self.open.remove(&pair) || self.wanted.remove(&pair) {
                    true => Ok(()),
                    false => Err(format!(
                        "{:?} received the end of a session with {:?} that it did not have",
                        entry.to, entry.about
                    )),
                }
            }
            EventKind::Down(_) => {
                self.open.remove(&pair);
                self.wanted.remove(&pair);
                Ok(())
            }
            EventKind::Up => Ok(()),
        }
    }
}

/// A node is reported down with the reason "graceful shutdown" only if it has left, if the node
/// that reports it has left, or after a disconnect.
#[derive(Debug)]
struct Reasons;

impl Invariant for Reasons {
    fn name(&self) -> &'static str {
        "down reasons are correct"
    }

    fn check_event(&mut self, entry: &LogEntry, truth: &Truth) -> Result<(), String> {
        let EventKind::Down(reason) = entry.kind else {
            return Ok(());
        };
        let is_graceful = reason == NodeDownReason::GracefulShutdown;
        let has_left = |instance| truth.instance(instance).left_at.is_some();
        let hosts = [entry.to, entry.about].map(|instance| truth.instance(instance).node);
        let is_disconnected = truth.disconnected.contains(&hosts);
        if is_graceful && !is_disconnected && !has_left(entry.about) && !has_left(entry.to) {
            return Err(format!(
                "{:?} received an event that {:?} left, but it did not leave",
                entry.to, entry.about
            ));
        }
        Ok(())
    }
}

/// The maximum number of sessions of a node. It allows for the node's eight watchers, the eight
/// nodes that it observes, its neighbours from before the last change of the rings, and nodes that
/// it dialled for a join or a partition check.
const SESSIONS_MAX: usize = 400;

/// A node only has sessions with its neighbours and a few others. A seed node also keeps sessions
/// with all nodes that joined through it.
#[derive(Debug)]
struct SessionsBounded;

impl Invariant for SessionsBounded {
    fn name(&self) -> &'static str {
        "sessions are bounded"
    }

    fn check_load(
        &mut self,
        instance: InstanceIndex,
        load: Load,
        truth: &Truth,
    ) -> Result<(), String> {
        let is_seed = truth.seeds.contains(&truth.instance(instance).node);
        let most = if is_seed { usize::MAX } else { SESSIONS_MAX };
        let limit = most.min(truth.size + 1);
        if load.sessions <= limit {
            return Ok(());
        }
        Err(format!(
            "{instance:?} has {} sessions, more than {limit}",
            load.sessions
        ))
    }
}

/// The maximum number of dials that a node has in progress: 64 to lost members, 48 for a partition
/// check, and the rest to neighbours with broken connections.
const DIALS_MAX: usize = 64 + 48 + 32;

/// The number of dials that a node has in progress is limited.
#[derive(Debug)]
struct DialsBounded;

impl Invariant for DialsBounded {
    fn name(&self) -> &'static str {
        "dials are bounded"
    }

    fn check_load(
        &mut self,
        instance: InstanceIndex,
        load: Load,
        _truth: &Truth,
    ) -> Result<(), String> {
        if load.dials <= DIALS_MAX {
            return Ok(());
        }
        Err(format!(
            "{instance:?} has {} dials in progress, more than {DIALS_MAX}",
            load.dials
        ))
    }
}

/// After all faults, live nodes that share the address of a seed are in one cluster, provided that
/// a live node is at this address.
#[derive(Debug)]
struct SharedSeeds;

impl Invariant for SharedSeeds {
    fn name(&self) -> &'static str {
        "nodes that share a seed address end in one cluster"
    }

    fn check_view(
        &mut self,
        of: InstanceIndex,
        view: &[InstanceIndex],
        truth: &Truth,
    ) -> Result<(), String> {
        let instances = (0..).map(InstanceIndex).take(truth.instances.len());
        let living: Vec<InstanceIndex> = instances
            .filter(|instance| !truth.is_over(*instance))
            .collect();
        for seed in &truth.instance(of).seeds {
            let is_there =
                |instance: &InstanceIndex| address_of(truth.instance(*instance).node) == *seed;
            if *seed != BALANCER && !living.iter().any(is_there) {
                continue;
            }
            for other in living.iter().filter(|other| **other != of) {
                if truth.instance(*other).seeds.contains(seed) && !view.contains(other) {
                    return Err(format!(
                        "{of:?} shares {seed} with {other:?}, but doesn't consider it up"
                    ));
                }
            }
        }
        Ok(())
    }
}

/// After all faults, each live node considers exactly the live nodes up.
#[derive(Debug)]
struct OneView;

impl Invariant for OneView {
    fn name(&self) -> &'static str {
        "all nodes have the same view at the end"
    }

    fn check_view(
        &mut self,
        of: InstanceIndex,
        view: &[InstanceIndex],
        truth: &Truth,
    ) -> Result<(), String> {
        let instances = (0..).map(InstanceIndex).take(truth.instances.len());
        let living: Vec<InstanceIndex> = instances
            .filter(|instance| *instance != of && !truth.is_over(*instance))
            .collect();
        if view == living {
            return Ok(());
        }

        let missing: Vec<_> = living
            .iter()
            .filter(|instance| !view.contains(instance))
            .take(5)
            .collect();
        let excess: Vec<_> = view
            .iter()
            .filter(|instance| !living.contains(instance))
            .take(5)
            .collect();
        Err(format!(
            "{of:?} wrongly considers {missing:?} down and {excess:?} up"
        ))
    }
}
