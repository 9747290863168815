//! Pure: `Relations`, the links, monitors and names of one process.
//!
//! The rules are those of the chapter "Processes" in Erlang's reference manual, with two
//! differences:
//! - Erlang has the reasons `kill` and `killed`, and noex only has `Killed`. It can't be trapped if
//!   it was sent directly, but it can if it came over a link.
//! - `Normal` never ends the process that receives it. In Erlang, a process can stop by sending
//!   this reason to itself. Here, a server stops by returning a `Flow`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::names::Names;
use crate::exit::ExitReason;
use crate::id::{Creation, MonitorRef, Pid};

/// The links, monitors and names of one process. Kept small, because every process has one and most
/// of them have few relations.
#[derive(Debug, Default)]
#[cfg_attr(test, derive(Clone))]
pub(crate) struct Relations {
    /// `None` until the first relation is added.
    inner: Option<Box<Inner>>,
    trap_exit: bool,
    /// Whether other nodes may know the process by a name, or as a member of a group.
    pub(crate) is_known: bool,
    lifecycle: Lifecycle,
    /// When the process was started, in milliseconds since the start of the node. That lasts for 34
    /// years, and only takes bytes that would be padding.
    started: [u8; 5],
}

#[derive(Debug, Default)]
#[cfg_attr(test, derive(Clone, PartialEq, Eq))]
struct Inner {
    links: BTreeSet<Pid>,
    watchers: BTreeSet<(Pid, MonitorRef)>,
    monitoring: BTreeMap<MonitorRef, Pid>,
    names: Names,
}

/// The stages that a process goes through: `Running ─► NamesReleased ─► Ended`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Lifecycle {
    #[default]
    Running,
    /// The process has released its names, but its links and monitors have not been notified yet.
    NamesReleased,
    Ended,
}

/// The effect of an exit signal on the process that receives it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ExitEffect {
    /// The signal has no effect.
    None,
    /// The process receives the signal as a message.
    Notify,
    /// The process exits with this reason.
    End(ExitReason),
}

/// The process has ended and accepts no new relations.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ended;

/// The processes that must be notified of an exit.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ExitNotifications {
    pub(crate) links: Vec<Pid>,
    pub(crate) watchers: Vec<(Pid, MonitorRef)>,
    pub(crate) monitoring: Vec<(MonitorRef, Pid)>,
}

/// The relations of a process, for inspection.
#[derive(Debug, Default)]
pub(crate) struct RelationsSnapshot {
    pub(crate) names: Vec<Arc<str>>,
    pub(crate) links: Vec<Pid>,
    pub(crate) monitors: Vec<Pid>,
    pub(crate) monitored_by: Vec<Pid>,
    pub(crate) trap_exit: bool,
}

/// The links and monitors that broke because the connection to a node was lost.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct BrokenRelations {
    pub(crate) links: Vec<Pid>,
    pub(crate) monitors: Vec<(MonitorRef, Pid)>,
}

impl ExitNotifications {
    /// Returns the other side of each relation.
    pub(crate) fn others(&self) -> impl Iterator<Item = Pid> {
        let watchers = self.watchers.iter().map(|(watcher, _)| watcher);
        let monitored = self.monitoring.iter().map(|(_, target)| target);
        self.links.iter().chain(watchers).chain(monitored).copied()
    }
}

impl Relations {
    pub(crate) fn since(uptime: Duration) -> Self {
        let mut relations = Self::default();
        let millis = uptime.as_millis().to_le_bytes();
        relations.started.copy_from_slice(&millis[..5]);
        relations
    }

    pub(crate) fn started(&self) -> Duration {
        let mut millis = [0; 8];
        millis[..5].copy_from_slice(&self.started);
        Duration::from_millis(u64::from_le_bytes(millis))
    }

    pub(crate) fn link(&mut self, other: Pid) -> Result<(), Ended> {
        self.check_not_ended()?;
        self.inner_mut().links.insert(other);
        Ok(())
    }

    pub(crate) fn unlink(&mut self, other: Pid) {
        self.remove_link(other);
    }

    pub(crate) fn is_linked_to(&self, other: Pid) -> bool {
        self.inner
            .as_ref()
            .is_some_and(|inner| inner.links.contains(&other))
    }

    fn remove_link(&mut self, other: Pid) -> bool {
        let Some(inner) = &mut self.inner else {
            return false;
        };
        inner.links.remove(&other)
    }

    pub(crate) fn add_watcher(&mut self, watcher: Pid, monitor: MonitorRef) -> Result<(), Ended> {
        self.check_not_ended()?;
        self.inner_mut().watchers.insert((watcher, monitor));
        Ok(())
    }

    pub(crate) fn remove_watcher(&mut self, watcher: Pid, monitor: MonitorRef) {
        if let Some(inner) = &mut self.inner {
            inner.watchers.remove(&(watcher, monitor));
        }
    }

    pub(crate) fn has_watcher(&self, watcher: Pid, monitor: MonitorRef) -> bool {
        self.inner
            .as_ref()
            .is_some_and(|inner| inner.watchers.contains(&(watcher, monitor)))
    }

    pub(crate) fn monitor(&mut self, monitor: MonitorRef, target: Pid) -> Result<(), Ended> {
        self.check_not_ended()?;
        self.inner_mut().monitoring.insert(monitor, target);
        Ok(())
    }

    /// Removes a monitor. Returns its target if it was still set.
    pub(crate) fn take_monitor(&mut self, monitor: MonitorRef) -> Option<Pid> {
        self.inner.as_mut()?.monitoring.remove(&monitor)
    }

    /// Removes a monitor because `target` ended. Returns `false` if the monitor is not set on
    /// `target`.
    pub(crate) fn remove_monitor_of(&mut self, monitor: MonitorRef, target: Pid) -> bool {
        let Some(inner) = &mut self.inner else {
            return false;
        };
        let expected = inner.monitoring.get(&monitor) == Some(&target);
        if expected {
            inner.monitoring.remove(&monitor);
        }
        expected
    }

    pub(crate) fn add_name(&mut self, name: Arc<str>) -> Result<(), Ended> {
        if self.lifecycle != Lifecycle::Running {
            return Err(Ended);
        }
        self.inner_mut().names.push(name);
        Ok(())
    }

    pub(crate) fn remove_name(&mut self, name: &Arc<str>) {
        if let Some(inner) = &mut self.inner {
            inner.names.remove(name);
        }
    }

    pub(crate) fn names(&self) -> Vec<Arc<str>> {
        let inner = self.inner.as_ref();
        inner.map_or_else(Vec::new, |inner| inner.names.to_vec())
    }

    pub(crate) fn trap_exit(&mut self, trap: bool) {
        self.trap_exit = trap;
    }

    pub(crate) const fn is_trapping_exits(&self) -> bool {
        self.trap_exit
    }

    /// Handles an exit signal. `Killed` can't be trapped, unless it came over a link.
    pub(crate) fn handle_exit(
        &mut self,
        from: Pid,
        reason: ExitReason,
        linked: bool,
    ) -> ExitEffect {
        if linked && !self.remove_link(from) {
            return ExitEffect::None;
        }
        match reason {
            ExitReason::Killed if !linked => ExitEffect::End(ExitReason::Killed),
            _ if self.trap_exit => ExitEffect::Notify,
            ExitReason::Normal => ExitEffect::None,
            reason => ExitEffect::End(reason),
        }
    }

    /// Takes the names of the process, because it ended. They must be freed before links and
    /// monitors are notified, so that a notified process can register them.
    pub(crate) fn end_names(&mut self) -> Vec<Arc<str>> {
        if self.lifecycle == Lifecycle::Running {
            self.lifecycle = Lifecycle::NamesReleased;
        }
        let inner = self.inner.as_mut();
        inner.map_or_else(Vec::new, |inner| inner.names.take())
    }

    /// Takes the links and monitors of the process, because it ended and its names are free.
    /// Returns `None` if it never had a relation.
    #[inline]
    pub(crate) fn end(&mut self) -> Option<ExitNotifications> {
        self.lifecycle = Lifecycle::Ended;
        let inner = self.inner.as_mut()?;
        Some(ExitNotifications {
            links: std::mem::take(&mut inner.links).into_iter().collect(),
            watchers: std::mem::take(&mut inner.watchers).into_iter().collect(),
            monitoring: std::mem::take(&mut inner.monitoring).into_iter().collect(),
        })
    }

    /// Removes all monitors between this process and those of the node `lost`, because the
    /// connection broke. Links are returned but not removed, because the exit signals that follow
    /// remove them.
    pub(crate) fn disconnect(&mut self, lost: Creation) -> BrokenRelations {
        let Some(inner) = &mut self.inner else {
            return BrokenRelations::default();
        };
        let first = Pid::new(lost, 0);
        let last = Pid::new(lost, u64::MAX);
        let watchers = (first, MonitorRef::from_bits(0))..=(last, MonitorRef::from_bits(u64::MAX));
        inner.watchers.extract_if(watchers, |_| true).for_each(drop);
        let links = inner.links.range(first..=last).copied().collect();
        let monitors = inner
            .monitoring
            .extract_if(.., |_, pid| pid.creation() == lost)
            .collect();
        BrokenRelations { links, monitors }
    }

    /// Removes the links and the watchers that are not on `node`, without telling them.
    /// Returns the other side of each relation that was removed.
    pub(crate) fn notify_only(&mut self, node: Creation) -> Vec<Pid> {
        let Some(inner) = &mut self.inner else {
            return Vec::new();
        };
        let links = inner.links.extract_if(.., |other| other.creation() != node);
        let watchers = inner
            .watchers
            .extract_if(.., |(watcher, _)| watcher.creation() != node);
        links.chain(watchers.map(|(watcher, _)| watcher)).collect()
    }

    /// Returns the number of links and monitors, in both directions.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        match &self.inner {
            Some(inner) => inner.links.len() + inner.watchers.len() + inner.monitoring.len(),
            None => 0,
        }
    }

    /// Returns the number of links and monitors through which processes of `node` are notified when
    /// this process ends.
    pub(crate) fn count_from(&self, node: Creation) -> usize {
        let Some(inner) = &self.inner else {
            return 0;
        };
        let watchers = inner.watchers.iter().map(|(watcher, _)| watcher);
        inner
            .links
            .iter()
            .chain(watchers)
            .filter(|pid| pid.creation() == node)
            .count()
    }

    pub(crate) fn snapshot(&self) -> RelationsSnapshot {
        let trap_exit = self.trap_exit;
        let Some(inner) = &self.inner else {
            return RelationsSnapshot {
                trap_exit,
                ..RelationsSnapshot::default()
            };
        };
        RelationsSnapshot {
            names: inner.names.to_vec(),
            links: inner.links.iter().copied().collect(),
            monitors: inner.monitoring.values().copied().collect(),
            monitored_by: inner.watchers.iter().map(|(watcher, _)| *watcher).collect(),
            trap_exit,
        }
    }

    fn inner_mut(&mut self) -> &mut Inner {
        self.inner.get_or_insert_default()
    }

    fn check_not_ended(&self) -> Result<(), Ended> {
        match self.lifecycle {
            Lifecycle::Running | Lifecycle::NamesReleased => Ok(()),
            Lifecycle::Ended => Err(Ended),
        }
    }
}

// The tests are a child module, because they compare private fields. The `path` avoids a folder
// with the name of this file.
#[cfg(test)]
#[path = "tests.rs"]
mod tests;
