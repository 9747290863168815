//! `Outages`: the failing children of one supervisor, in a table of its node.

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::{LocalNode, Pid};
use parking_lot::Mutex;

use super::streak::{Failure, Streak};

/// Longer errors are cut. The log has the whole text.
const ERROR_SIZE_MAX: usize = 400;

/// A child that should run, but has been failing for some seconds.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DownChild {
    /// The process of its supervisor.
    pub supervisor: Pid,
    /// The name of its supervisor, if that is a distributed one.
    pub supervisor_name: Option<Arc<str>>,
    /// Its id within the supervisor.
    pub id: Arc<str>,
    /// See [`Outages::is_fixed`].
    pub is_fixed: bool,
    /// How it has failed last.
    pub failure: Failure,
    /// Whether the failure is a [`Failure::Start`] that was not attempted: the supervisor delays
    /// the start, because the child may have made its last node crash.
    pub is_delayed: bool,
    /// Its last error.
    pub error: String,
    /// Whether it has just moved to another node.
    pub has_left: bool,
}

impl DownChild {
    /// Returns the cluster-wide name of a distributed child, and the id of any other.
    #[must_use]
    pub fn name(&self) -> String {
        child_name(self.supervisor_name.as_deref(), &self.id)
    }
}

pub(super) fn child_name(supervisor: Option<&str>, id: &str) -> String {
    match supervisor {
        Some(supervisor) => format!("{supervisor}/{id}"),
        None => id.to_owned(),
    }
}

/// Returns the children that are down on `node`.
#[must_use]
pub fn down_children(node: &LocalNode) -> Vec<DownChild> {
    let now = now();
    let mut down = Vec::new();
    for (supervisor, entry) in &*node.extension_or_default::<Table>().0.lock() {
        for (id, streak) in &entry.streaks {
            if streak.is_down(now) {
                down.push(DownChild {
                    supervisor: *supervisor,
                    supervisor_name: entry.name.clone(),
                    id: Arc::clone(id),
                    is_fixed: entry.fixed.contains(id),
                    failure: streak.last,
                    is_delayed: streak.is_delayed,
                    error: streak.error.clone(),
                    has_left: streak.has_left(),
                });
            }
        }
    }
    down
}

/// Returns the last failure of a child of `supervisor`: its error, and how long ago it was.
#[must_use]
pub fn last_error(node: &LocalNode, supervisor: Pid, child: &str) -> Option<(String, Duration)> {
    let table = node.extension_or_default::<Table>();
    let table = table.0.lock();
    let streak = table.get(&supervisor)?.streaks.get(child)?;
    let age = now().saturating_duration_since(streak.failed_at);
    Some((streak.error.clone(), age))
}

/// Records the failures of one supervisor's children. Dropping it forgets them.
#[derive(Debug)]
pub struct Outages {
    supervisor: Pid,
    name: Option<Arc<str>>,
    fixed: SortedSet<Arc<str>>,
    /// `None` until the first failure, so that healthy supervisors share no lock.
    table: Option<Arc<Table>>,
}

/// An extension of a node.
#[derive(Debug, Default)]
struct Table(Mutex<SortedMap<Pid, Entry>>);

#[derive(Debug)]
struct Entry {
    name: Option<Arc<str>>,
    fixed: SortedSet<Arc<str>>,
    streaks: Streaks,
}

type Streaks = SortedMap<Arc<str>, Streak>;

impl Outages {
    /// Returns an empty record. Only a distributed supervisor has a `name`. `fixed` has the IDs of
    /// the children in the supervisor's builder.
    #[must_use]
    pub const fn new(supervisor: Pid, name: Option<Arc<str>>, fixed: SortedSet<Arc<str>>) -> Self {
        Self {
            supervisor,
            name,
            fixed,
            table: None,
        }
    }

    /// Records a failure, and returns the number of consecutive ones.
    pub fn failed(
        &mut self,
        node: &LocalNode,
        child: &str,
        failure: Failure,
        error: &dyn Display,
    ) -> u32 {
        self.record(node, child, failure, false, error)
    }

    /// Records that the start of a child is [delayed](DownChild::is_delayed).
    pub fn delayed(&mut self, node: &LocalNode, child: &str, error: &dyn Display) {
        self.record(node, child, Failure::Start, true, error);
    }

    /// Returns `true` for a child of the supervisor's builder. The ID of a child that was added at
    /// run time can be personal data.
    #[must_use]
    pub fn is_fixed(&self, child: &str) -> bool {
        self.fixed.contains(child)
    }

    /// Records that a child begins to start.
    pub fn starting(&self, child: &str) {
        self.update(child, Streak::starting);
    }

    /// Records that a child runs.
    pub fn started(&self, child: &str) {
        self.update(child, Streak::started);
    }

    /// Records that a child was working off its messages when it crashed.
    pub fn progressed(&self, child: &str) {
        self.update(child, Streak::progressed);
    }

    /// Records that a child has moved to another node.
    pub fn left(&self, child: &str) {
        self.update(child, Streak::left);
    }

    /// Forgets the failures of a child.
    pub fn forget(&self, child: &str) {
        self.with_streaks(|streaks| drop(streaks.remove(child)));
    }

    /// Forgets the children that should no longer run, and those that have recovered.
    pub(crate) fn retain(&self, should_run: impl Fn(&str) -> bool) {
        self.with_streaks(|streaks| {
            let now = now();
            streaks.retain(|child, streak| should_run(child) && !streak.is_over(now));
        });
    }

    fn record(
        &mut self,
        node: &LocalNode,
        child: &str,
        failure: Failure,
        is_delayed: bool,
        error: &dyn Display,
    ) -> u32 {
        let error = error.to_string();
        let error = error[..error.floor_char_boundary(ERROR_SIZE_MAX)].to_owned();

        let table = self
            .table
            .get_or_insert_with(|| node.extension_or_default());
        let mut table = table.0.lock();
        let entry = table.entry(self.supervisor).or_insert_with(|| Entry {
            name: self.name.clone(),
            fixed: self.fixed.clone(),
            streaks: Streaks::new(),
        });
        let mut streak = Streak::after(entry.streaks.remove(child), failure, error, now());
        streak.is_delayed = is_delayed;
        let count = streak.count;
        entry.streaks.insert(child.into(), streak);
        count
    }

    fn update(&self, child: &str, change: fn(&mut Streak, Instant)) {
        self.with_streaks(|streaks| {
            // A streak that is over stays so, and is only kept for its error.
            if let Some(streak) = streaks.get_mut(child)
                && !streak.is_over(now())
            {
                change(streak, now());
            }
        });
    }

    fn with_streaks(&self, change: impl FnOnce(&mut Streaks)) {
        if let Some(table) = &self.table
            && let Some(entry) = table.0.lock().get_mut(&self.supervisor)
        {
            change(&mut entry.streaks);
        }
    }
}

impl Drop for Outages {
    fn drop(&mut self) {
        if let Some(table) = &self.table {
            table.0.lock().remove(&self.supervisor);
        }
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
