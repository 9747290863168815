//! `Recording`: the latest report of a node, and its history.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec;
use noex_core::LocalNode;
use noex_core::codec::{decode_value, encode_value};
use noex_placement::Holding;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};

use super::copies::{Copies, Packed};
use super::history::{Entry, History};
use super::job_history::JobPoint;
use super::timeline::Point;
use crate::dashboard::report::Report;
use crate::dashboard::report::branch::Branch;
use crate::dashboard::report::briefs::Briefs;
use crate::dashboard::report::census::Process;
use crate::dashboard::report::events::EventLog;
use crate::dashboard::report::overload::Overload;
use crate::dashboard::report::placement::Placement;
use crate::dashboard::report::time::{Millis, millis};
use crate::state::State;

/// How long the node counts as watched after a client's request. During this time, the inventory is
/// rebuilt after each scan of the processes.
const WATCH_TIME: Duration = Duration::from_secs(3);

/// The deflate level for the reports in the history. 1 is the fastest.
const COMPRESSION: u8 = 1;

/// The recorded data of a node. `recorder.rs` writes it, and dashboard requests read it.
#[derive(Debug)]
pub(crate) struct Recording {
    pub(crate) state: Arc<State>,
    pub(crate) latest: watch::Sender<Arc<Report>>,
    pub(crate) inventory: Mutex<Inventory>,
    pub(crate) holdings: Mutex<Arc<[Holding]>>,
    pub(crate) events: Mutex<EventLog>,
    pub(crate) briefs: Mutex<Arc<Briefs>>,
    pub(crate) points: Mutex<History<Point>>,
    pub(crate) job_points: Mutex<History<JobPoint>>,
    pub(crate) copies: Mutex<Copies>,
    /// Allows only one request at a time to scan all processes.
    pub(crate) scans: Arc<Semaphore>,
    /// Whether an operator has set the share of this node since its start.
    pub(crate) has_set_share: AtomicBool,
    reports: Mutex<History<Arc<[u8]>>>,
    /// The node's uptime at which [`is_watched`](Self::is_watched) becomes `false`.
    watched_until: Mutex<Duration>,
}

/// The lists of a report that are too expensive to rebuild every second.
#[derive(Debug, Clone, Default)]
pub(crate) struct Inventory {
    pub(crate) processes: Arc<[Process]>,
    pub(crate) tree: Arc<[Branch]>,
    pub(crate) placement: Arc<[Placement]>,
    pub(crate) overload: Option<Overload>,
    /// How many names and children were read to build this inventory. It determines the pause
    /// before the next one.
    pub(crate) effort: usize,
}

impl Recording {
    pub(crate) fn new(state: Arc<State>) -> Self {
        Self {
            state,
            latest: watch::Sender::default(),
            inventory: Mutex::default(),
            holdings: Mutex::default(),
            events: Mutex::default(),
            briefs: Mutex::default(),
            points: Mutex::new(History::new()),
            job_points: Mutex::new(History::new()),
            copies: Mutex::default(),
            scans: Arc::new(Semaphore::new(1)),
            has_set_share: AtomicBool::new(false),
            reports: Mutex::new(History::new()),
            watched_until: Mutex::default(),
        }
    }

    pub(crate) fn node(&self) -> &LocalNode {
        &self.state.node
    }

    pub(crate) fn now(&self) -> Millis {
        millis(self.node().wall_clock())
    }

    /// Returns the report that was current at `time`, or the latest report if `time` is `None`.
    pub(crate) fn report(&self, time: Option<Millis>) -> Option<Arc<Report>> {
        let Some(time) = time else {
            self.watch();
            let latest = Arc::clone(&self.latest.borrow());
            // Until the first report is made, the latest one is the default.
            return if latest.time == 0 { None } else { Some(latest) };
        };
        let packed = Arc::clone(self.reports.lock().at(time)?);
        let encoded = decompress_to_vec(&packed).expect("`keep` has compressed it");
        Some(decode_value(&encoded).expect("`keep` has encoded it"))
    }

    /// Adds a report to the history, and offers it to the neighbours.
    pub(crate) fn keep(&self, report: &Report, is_change: bool) {
        // The neighbours have their own view of the other nodes.
        let offered = Report {
            members: Arc::default(),
            briefs: Arc::default(),
            ..report.clone()
        };
        let packed = Packed {
            age: 0,
            data: compress(&offered).into(),
        };
        let node = self.node();
        let mut copies = self.copies.lock();
        copies.add(node.id(), node.creation(), packed, report.time);
        drop(copies);

        let value: Arc<[u8]> = compress(report).into();
        self.reports.lock().push(Entry {
            time: report.time,
            is_change,
            size: value.len(),
            value,
        });
    }

    pub(crate) fn watch(&self) {
        *self.watched_until.lock() = self.node().uptime() + WATCH_TIME;
    }

    pub(crate) fn is_watched(&self) -> bool {
        self.node().uptime() < *self.watched_until.lock()
    }
}

fn compress(report: &Report) -> Vec<u8> {
    let encoded = encode_value(report).expect("a report is plain data");
    compress_to_vec(&encoded, COMPRESSION)
}
