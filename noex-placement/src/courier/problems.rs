//! `Problems`: counts the problems of one entity type, and logs totals instead of single events.

use std::sync::Arc;
use std::time::Duration;

use noex_core::sorted::SortedMap;
use noex_core::{CallError, EventKind, LocalNode, report, task};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// The delay before a problem is first logged, so that one log line covers a whole burst.
const REPORT_DELAY: Duration = Duration::from_millis(100);

/// The minimum time between two log lines about the same problem.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// A problem that is counted instead of logged each time, because it can affect thousands of
/// entities or messages at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    /// An entity was not started, because the node has reached its limit of entities.
    LimitReached,
    /// Entities with alarms, messages or timers that are due have long been waiting for room.
    WorkStalled,
    /// A cast was dropped for this reason.
    DroppedCast(&'static str),
    /// An entity was stopped, because another node now owns its slot.
    Conflict,
}

impl Problem {
    pub(crate) const fn dropped_cast(error: &CallError) -> Self {
        Self::DroppedCast(match error {
            CallError::NoProcess => "their server has ended for good",
            CallError::NoHost => "no node was ready to run them",
            CallError::Exited(_) => "their server does not start, or has ended for good",
            other => other.name(),
        })
    }
}

pub(crate) struct Problems {
    entity: &'static str,
    counts: Mutex<SortedMap<Problem, Occurrences>>,
}

#[derive(Default)]
struct Occurrences {
    /// How often the problem has occurred since it was last logged.
    count: u64,
    /// The earliest time at which it may be logged again.
    allowed_at: Option<Instant>,
}

impl Problems {
    pub(crate) fn new(entity: &'static str) -> Arc<Self> {
        let counts = Mutex::default();
        Arc::new(Self { entity, counts })
    }

    pub(crate) fn count(self: &Arc<Self>, node: &LocalNode, problem: Problem) {
        let mut counts = self.counts.lock();
        let Occurrences { count, allowed_at } = counts.entry(problem).or_default();
        *count += 1;
        if *count == 1 {
            let soon = Instant::now() + REPORT_DELAY;
            let at = allowed_at.unwrap_or(soon).max(soon);
            let this = Arc::clone(self);
            let own = node.clone();
            // A panic only loses log lines.
            drop(task::spawn(node, async move {
                sleep_until(at).await;
                this.report(&own, problem);
            }));
        }
    }

    pub(super) fn report_all(&self, node: &LocalNode) {
        let problems: Vec<Problem> = self.counts.lock().keys().copied().collect();
        for problem in problems {
            self.report(node, problem);
        }
    }

    fn report(&self, node: &LocalNode, problem: Problem) {
        let next = Occurrences {
            count: 0,
            allowed_at: Some(Instant::now() + REPORT_INTERVAL),
        };
        let Occurrences { count, .. } =
            self.counts.lock().insert(problem, next).unwrap_or_default();

        let entity = self.entity;
        let unavailable = EventKind::EntityUnavailable;
        match problem {
            _ if count == 0 => {}
            Problem::LimitReached => report!(
                warn,
                node,
                unavailable,
                entity,
                count,
                "entities not started: this node has reached its limit; raise the limit, add \
                 nodes, or set an idle time-out"
            ),
            Problem::WorkStalled => report!(
                warn,
                node,
                unavailable,
                entity,
                "entities not started for their timers, alarms or durable messages: busy entities \
                 take up the limit of this node; end the handlers that hang, or raise the limit"
            ),
            Problem::DroppedCast(reason) => report!(
                warn,
                node,
                unavailable,
                entity,
                count,
                reason,
                "casts to entities dropped"
            ),
            Problem::Conflict => report!(
                warn,
                node,
                EventKind::NameConflict,
                entity,
                count,
                "entities belong to another node after a partition or a pause: stopping them \
                 here, and dropping their states unless they are durable"
            ),
        }
    }
}
