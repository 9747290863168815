//! Lists of processes and names, and one process in detail.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::ProcessSummary;
use noex_core::{LocalNode, Pid, task};
use noex_registry::Registry;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

/// The maximum length of a page, and of each list in a [`ProcessDetail`].
const ROWS_MAX: usize = 1_000;

/// The maximum size of the state in a [`ProcessDetail`], in bytes.
pub(crate) const STATE_SIZE_MAX: usize = 64 << 10;

/// How long handled messages are counted to measure the message rate of a process.
const RATE_TIME: Duration = Duration::from_millis(500);

/// How long the observer waits for the answer of a process.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// One page of a sorted list.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Page<T> {
    /// The requested rows.
    pub rows: Vec<T>,
    /// The length of the whole list.
    pub total: usize,
}

/// The sort key for a list of processes. The list is sorted in descending order.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SortBy {
    /// The number of waiting messages.
    Mailbox,
    /// The number of messages handled per second. Measuring this rate takes half a second.
    Rate,
    /// [`ProcessSummary::memory`].
    Memory,
    /// The time since the process started.
    Age,
}

/// One row of a process list.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProcessRow {
    /// The process.
    pub process: ProcessSummary,
    /// The process's cluster-wide and local names.
    pub names: Vec<Arc<str>>,
    /// The number of messages handled per second. The rate is measured only when sorting by
    /// [`SortBy::Rate`].
    pub rate: Option<u64>,
}

/// The details of a process. Each list in this struct has at most 1,000 entries.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProcessDetail {
    /// The process.
    pub process: ProcessSummary,
    /// The process's cluster-wide and local names.
    pub names: Vec<Arc<str>>,
    /// The linked processes.
    pub links: Vec<Pid>,
    /// The processes that this process monitors.
    pub monitors: Vec<Pid>,
    /// The processes that monitor this process.
    pub monitored_by: Vec<Pid>,
    /// The first 64 KiB of the process's state, as text. `None` if the process does not expose its
    /// state, or is too busy to answer.
    pub state: Option<String>,
}

pub(crate) async fn page(node: &LocalNode, sort: SortBy, rows: Range<usize>) -> Page<ProcessRow> {
    let mut before = Vec::new();
    if sort == SortBy::Rate {
        let count =
            |process: ProcessSummary| (process.pid, process.mailbox.handled, process.uptime);
        before = unblock(node, move |node| all(node).map(count).collect()).await;
        sleep(RATE_TIME).await;
    }

    let value = move |process: &ProcessSummary| match sort {
        SortBy::Mailbox => process.mailbox.len as u64,
        SortBy::Rate => rate(process, &before),
        SortBy::Memory => process.memory as u64,
        // Give every process the same value: ties are broken by pid, and pids are in start order.
        SortBy::Age => 0,
    };

    unblock(node, move |node| {
        let values = all(node).map(|process| (Reverse(value(&process)), process.pid));
        let Page { rows, total } = Page::of(values.collect(), rows);
        let mut names = names_of(node, rows.iter().map(|(_, pid)| *pid));
        let rows = rows.into_iter().filter_map(|(Reverse(value), pid)| {
            Some(ProcessRow {
                process: node.process_summary(pid)?,
                names: names.remove(&pid)?,
                rate: if sort == SortBy::Rate {
                    Some(value)
                } else {
                    None
                },
            })
        });
        Page {
            rows: rows.collect(),
            total,
        }
    })
    .await
}

/// Returns the messages that `process` has handled per second since an earlier reading. `before`
/// contains the pid, message count and uptime of each process at that reading.
fn rate(process: &ProcessSummary, before: &[(Pid, u64, Duration)]) -> u64 {
    let (handled, time) = match before.binary_search_by_key(&process.pid, |(pid, ..)| *pid) {
        Ok(index) => {
            let (_, handled, uptime) = before[index];
            (handled, process.uptime.saturating_sub(uptime))
        }
        Err(_is_new) => (0, RATE_TIME),
    };
    let handled = process.mailbox.handled.saturating_sub(handled);
    (handled as f64 / time.max(RATE_TIME).as_secs_f64()).round() as u64
}

pub(crate) async fn detail(node: &LocalNode, pid: Pid) -> Option<ProcessDetail> {
    let process = node.process_summary(pid)?;
    let info = node.process_info(pid)?;
    let state = match timeout(ANSWER_TIMEOUT, node.process_state(pid)).await {
        Ok(Ok(Some(text))) => Some(text[..text.floor_char_boundary(STATE_SIZE_MAX)].to_owned()),
        Ok(Ok(None) | Err(_)) | Err(_) => None,
    };
    let first = |pids| Page::of(pids, 0..ROWS_MAX).rows;
    Some(ProcessDetail {
        process,
        names: unblock(node, move |node| names_of(node, [pid]))
            .await
            .remove(&pid)?,
        links: first(info.links),
        monitors: first(info.monitors),
        monitored_by: first(info.monitored_by),
        state,
    })
}

pub(crate) async fn names(node: &LocalNode, rows: Range<usize>) -> Page<(Arc<str>, Pid)> {
    unblock(node, |node| Page::of(global_names(node), rows)).await
}

/// Returns the cluster-wide and local names of each of these processes.
pub(crate) fn names_of(
    node: &LocalNode,
    pids: impl IntoIterator<Item = Pid>,
) -> BTreeMap<Pid, Vec<Arc<str>>> {
    let mut names: BTreeMap<Pid, Vec<_>> = pids.into_iter().map(|pid| (pid, Vec::new())).collect();
    for (name, pid) in global_names(node).into_iter().chain(node.names()) {
        if let Some(names) = names.get_mut(&pid) {
            names.push(name);
        }
    }
    names
}

pub(crate) fn global_names(node: &LocalNode) -> Vec<(Arc<str>, Pid)> {
    Registry::of(node)
        .map(|registry| registry.names())
        .unwrap_or_default()
}

/// Returns all processes, sorted by pid. The iterator holds no lock between items.
pub(crate) fn all(node: &LocalNode) -> impl Iterator<Item = ProcessSummary> {
    node.processes()
        .into_iter()
        .filter_map(|pid| node.process_summary(pid))
}

/// Runs `work` on the blocking thread pool. Used for work that is slow on a node with many
/// processes.
pub(crate) async fn unblock<T: Send + 'static>(
    node: &LocalNode,
    work: impl FnOnce(&LocalNode) -> T + Send + 'static,
) -> T {
    let node = node.clone();
    let work = move || {
        let _inside = node.enter_block();
        work(&node)
    };
    task::unblock(work).await
}

impl<T: Ord> Page<T> {
    fn of(mut all: Vec<T>, rows: Range<usize>) -> Self {
        all.sort_unstable();
        let total = all.len();
        let page = all
            .drain(..)
            .skip(rows.start)
            .take(rows.len().min(ROWS_MAX));
        Self {
            rows: page.collect(),
            total,
        }
    }
}
