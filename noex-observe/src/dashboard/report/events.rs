//! `EventLog`: the latest events of a node, and restart counts derived from them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use noex_core::EventKind;
use noex_core::log::KeptEvent;
use serde::{Deserialize, Serialize};

use super::problem::Level;
use super::time::{Millis, millis};

/// The maximum number of events of one kind in a report. The limit is per kind, so that frequent
/// events don't displace rare ones.
const KIND_MAX: usize = 16;

/// The maximum number of restart counters, for children and supervisors together.
const COUNTERS_MAX: usize = 1_024;

/// An event, with its text split into the message and the fields.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct EventRow {
    pub(crate) time: Millis,
    pub(crate) kind: EventKind,
    pub(crate) level: Option<Level>,
    pub(crate) message: String,
    pub(crate) fields: BTreeMap<String, String>,
}

/// How often a child was restarted, with the time and the reason of the last restart.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Restarts {
    count: u64,
    time: Millis,
    reason: String,
}

#[derive(Debug, Default)]
pub(crate) struct EventLog {
    /// The latest events, the newest first.
    pub(crate) rows: Arc<[EventRow]>,
    /// The time and kind of the events passed to the previous `update`, sorted by time.
    seen: Vec<(SystemTime, EventKind)>,
    /// The restart counters, by supervisor and child id. The entry with the id `None` counts the
    /// restarts of all children of the supervisor.
    restarts: BTreeMap<(String, Option<String>), Restarts>,
}

impl EventLog {
    /// Updates the log from `events`, the node's full list of recent events. Returns those that are
    /// new since the previous update.
    pub(crate) fn update(&mut self, events: &[KeptEvent]) -> Vec<EventRow> {
        let identity = |kept: &KeptEvent| (kept.event.time, kept.event.kind);
        let is_new = |kept: &&KeptEvent| self.seen.binary_search(&identity(kept)).is_err();
        let new: Vec<_> = events.iter().filter(is_new).map(EventRow::new).collect();
        self.seen = events.iter().map(identity).collect();
        self.seen.sort_unstable();
        for row in &new {
            if row.is_restart() {
                self.count_restart(row);
            }
        }
        let mut counts = BTreeMap::<EventKind, usize>::new();
        let mut rows = Vec::new();
        for row in new.iter().rev().chain(&*self.rows) {
            let count = counts.entry(row.kind).or_default();
            *count += 1;
            if *count <= KIND_MAX {
                rows.push(row.clone());
            }
        }
        self.rows = rows.into();
        new
    }

    pub(crate) fn restarts(&self, supervisor: String, child: Option<&str>) -> Restarts {
        let key = (supervisor, child.map(str::to_owned));
        self.restarts.get(&key).cloned().unwrap_or_default()
    }

    fn count_restart(&mut self, event: &EventRow) {
        for child in [None, Some(event.field("child").to_owned())] {
            let key = (event.field("supervisor").to_owned(), child);
            let restarts = self.restarts.entry(key).or_default();
            restarts.count += 1;
            restarts.time = event.time;
            restarts.reason = event.field("reason").to_owned();
        }
        while self.restarts.len() > COUNTERS_MAX
            && let Some((oldest, _)) = self
                .restarts
                .iter()
                .min_by_key(|(_, restarts)| restarts.time)
        {
            self.restarts.remove(&oldest.clone());
        }
    }
}

impl EventRow {
    fn new(kept: &KeptEvent) -> Self {
        let event = &kept.event;
        let (message, fields) = kept.split();
        Self {
            time: since_epoch(event.time),
            kind: event.kind,
            level: level(event.kind),
            message,
            fields,
        }
    }

    pub(crate) fn field(&self, name: &str) -> &str {
        self.fields.get(name).map_or("", String::as_str)
    }

    pub(crate) const fn is_restart(&self) -> bool {
        matches!(
            self.kind,
            EventKind::ChildRestarted | EventKind::ChildBacksOff
        )
    }
}

pub(crate) fn since_epoch(time: SystemTime) -> Millis {
    millis(
        time.duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default(),
    )
}

const fn level(kind: EventKind) -> Option<Level> {
    match kind {
        EventKind::NodeUp
        | EventKind::NodeLeft
        | EventKind::ChildMoved
        | EventKind::SlotsMoved
        | EventKind::ChildrenClaimed
        | EventKind::JobNotCancelled
        | EventKind::ProgramEnded
        | EventKind::OperatorAction => None,
        EventKind::NodeCrashed
        | EventKind::NodeTimedOut
        | EventKind::RuntimeBlocked
        | EventKind::MailboxFull
        | EventKind::CallsTimeOut
        | EventKind::Deadlock
        | EventKind::StateLost
        | EventKind::StoreUnavailable
        | EventKind::WrongStore
        | EventKind::StateNotStored
        | EventKind::MessageParked
        | EventKind::SupervisorGaveUp => Some(Level::Failure),
        _ => Some(Level::Warning),
    }
}
