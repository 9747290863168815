//! Pure: `LastEvents`, the kinds of events that other nodes had shortly before they stopped.

use std::collections::BTreeMap;
use std::time::Duration;

use noex_core::{EventKind, NodeId};
use serde::{Deserialize, Serialize};

/// How long after an event it is still reported. The alerts look back for the same time.
pub(crate) const REPORT_TIME: Duration = Duration::from_mins(10);

/// The maximum number of nodes for each kind. The limit is per kind, so that frequent events don't
/// displace rare ones.
const NODES_MAX: usize = 16;

/// A node had an event of this kind. It contains no timestamp, because clocks can differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastEvent {
    pub(crate) node: NodeId,
    pub(crate) kind: EventKind,
    /// How much longer the event is reported.
    pub(crate) remaining: Duration,
}

/// The deadline of each report, as an uptime of this node.
#[derive(Debug, Default)]
pub(crate) struct LastEvents {
    deadlines: BTreeMap<EventKind, BTreeMap<NodeId, Duration>>,
}

impl LastEvents {
    /// Adds an event. Adding it again changes nothing, so it may arrive on several paths.
    pub(crate) fn add(&mut self, event: LastEvent, now: Duration) {
        let nodes = self.deadlines.entry(event.kind).or_default();
        let deadline = nodes.entry(event.node).or_default();
        *deadline = (*deadline).max(now + event.remaining.min(REPORT_TIME));
        if nodes.len() > NODES_MAX
            && let Some((oldest, _)) = nodes.iter().min_by_key(|(_, deadline)| **deadline)
        {
            nodes.remove(&oldest.clone());
        }
    }

    /// Returns the events that are still reported.
    pub(crate) fn current(&self, now: Duration) -> Vec<LastEvent> {
        let mut events = Vec::new();
        for (kind, nodes) in &self.deadlines {
            for (node, &deadline) in nodes {
                if deadline > now {
                    events.push(LastEvent {
                        node: node.clone(),
                        kind: *kind,
                        remaining: deadline - now,
                    });
                }
            }
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(node: usize, kind: EventKind, remaining: Duration) -> LastEvent {
        LastEvent {
            node: format!("n{node}@h:1").parse().unwrap(),
            kind,
            remaining,
        }
    }

    #[test]
    fn passing_an_event_on_neither_repeats_nor_prolongs_it() {
        let mut events = LastEvents::default();
        let half = REPORT_TIME / 2;
        let lost = |remaining| event(0, EventKind::StateLost, remaining);
        events.add(lost(Duration::MAX), Duration::ZERO);
        events.add(lost(half), half);
        events.add(lost(half / 2), half);
        assert_eq!(events.current(half), [lost(half)]);
        assert_eq!(events.current(REPORT_TIME), []);
    }

    #[test]
    fn frequent_events_are_limited_and_displace_no_others() {
        let mut events = LastEvents::default();
        let lost = event(0, EventKind::StateLost, Duration::from_secs(1));
        events.add(lost.clone(), Duration::ZERO);
        for node in 0..100 {
            let failed = event(node, EventKind::ChildFailed, REPORT_TIME);
            events.add(failed, Duration::ZERO);
        }
        let current = events.current(Duration::ZERO);
        assert!(current.contains(&lost) && current.len() == NODES_MAX + 1);
    }
}
