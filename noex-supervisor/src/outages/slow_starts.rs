//! `SlowStart`: a child whose `init` has been running for some time, in a table of its supervisor's
//! node.
//!
//! A supervisor answers no calls while it waits for a start. A slow start is a warning and never a
//! failure, because only the program knows how long an `init` may take.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::{LocalNode, Pid};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::table::child_name;

/// How long a start may take without being reported.
pub(crate) const SLOW_START: Duration = Duration::from_secs(5);

/// A child that has been starting for some seconds. It has not failed.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SlowStart {
    /// The process of its supervisor.
    pub supervisor: Pid,
    /// The name of its supervisor, if that is a distributed one.
    pub supervisor_name: Option<Arc<str>>,
    /// Its id within the supervisor.
    pub id: Arc<str>,
    /// See [`Outages::is_fixed`](super::Outages::is_fixed).
    pub is_fixed: bool,
    /// How long it has been starting.
    pub elapsed: Duration,
}

impl SlowStart {
    /// Returns the cluster-wide name of a distributed child, and the id of any other.
    #[must_use]
    pub fn name(&self) -> String {
        child_name(self.supervisor_name.as_deref(), &self.id)
    }
}

/// Returns the slow starts of the supervisors on `node`, the oldest first.
#[must_use]
pub fn slow_starts(node: &LocalNode) -> Vec<SlowStart> {
    let table = node.extension_or_default::<Table>();
    let rows = table.0.lock();
    let mut starts = Vec::new();
    for (listed_at, start) in rows.starts.values() {
        starts.push(SlowStart {
            elapsed: start.elapsed + listed_at.elapsed(),
            ..start.clone()
        });
    }
    starts
}

/// Awaits the start of a child, and lists it among the [`slow_starts`] while it is slow. Only a
/// distributed supervisor has a name.
pub async fn watch_start<F: Future>(
    node: &LocalNode,
    supervisor: Pid,
    supervisor_name: Option<&str>,
    id: &str,
    is_fixed: bool,
    start: F,
) -> F::Output {
    let began = Instant::now();
    let mut start = pin!(start);
    // Starts that are fast share no lock.
    if let Ok(outcome) = timeout(SLOW_START, &mut start).await {
        return outcome;
    }

    let slow = SlowStart {
        supervisor,
        supervisor_name: supervisor_name.map(Arc::from),
        id: id.into(),
        is_fixed,
        elapsed: began.elapsed(),
    };
    let _listed = Listed::new(node, slow);
    start.await
}

/// An extension of a node.
#[derive(Debug, Default)]
struct Table(Mutex<Rows>);

#[derive(Debug, Default)]
struct Rows {
    /// Each start as it was when it was listed.
    starts: SortedMap<u64, (Instant, SlowStart)>,
    next_number: u64,
}

/// A row of the table. Dropping it removes the row.
struct Listed {
    table: Arc<Table>,
    number: u64,
}

impl Listed {
    fn new(node: &LocalNode, start: SlowStart) -> Self {
        let table = node.extension_or_default::<Table>();
        let mut rows = table.0.lock();
        let number = rows.next_number;
        rows.next_number += 1;
        rows.starts.insert(number, (Instant::now(), start));
        drop(rows);
        Self { table, number }
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.table.0.lock().starts.remove(&self.number);
    }
}
