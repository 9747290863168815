//! Pure: `Release`, the nodes with one version and one share, compared with the ordinary nodes.

use std::collections::VecDeque;
use std::time::Duration;

use noex_core::{NodeId, Share};
use serde::{Deserialize, Serialize};

use super::briefs::Brief;
use super::report::Millis;
use crate::work::Work;

const WINDOW: Duration = Duration::from_mins(5);

/// A release is worse if it has more than `FACTOR` times the expected failures, plus `MARGIN`. The
/// margin allows for chance in a small sample. The alert `NoexCanaryFails` has the same numbers.
const FACTOR: f64 = 2.0;
const MARGIN: f64 = 3.0;

/// The share of a node, and how its code has done within the window.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Standing {
    pub(super) share: Share,
    /// The slots of the entity type of which the node holds most.
    pub(super) slots: usize,
    pub(super) work: Work,
    /// Since when each window has had a failure.
    pub(super) failing_since: Option<Millis>,
}

/// Recent totals of a node's work, each with its uptime.
#[derive(Debug, Default)]
pub(super) struct WorkWindow {
    readings: VecDeque<(Duration, Work)>,
    before: Work,
}

impl WorkWindow {
    /// Adds a reading, and returns the work within the window.
    pub(super) fn advance(&mut self, total: Work, now: Duration) -> Work {
        while let Some((_, old)) = self.readings.pop_front_if(|(at, _)| *at + WINDOW <= now) {
            self.before = old;
        }
        self.readings.push_back((now, total));
        Work {
            messages: total.messages.saturating_sub(self.before.messages),
            failures: total.failures.saturating_sub(self.before.failures),
        }
    }
}

/// The numbers are `None` for nodes whose first report is not known.
#[derive(Debug, Default, Serialize)]
pub(super) struct Release {
    pub(super) program: Option<String>,
    pub(super) share: Share,
    nodes: Vec<NodeId>,
    slots: Option<usize>,
    #[serde(flatten)]
    pub(super) work: Option<Work>,
    pub(super) is_worse: bool,
    #[serde(skip)]
    pub(super) failing_since: Option<Millis>,
}

/// Returns the releases of these nodes, the ordinary ones first, and the work of the ordinary nodes.
pub(super) fn compare(briefs: &[(&NodeId, &Brief)]) -> (Vec<Release>, Work) {
    let key = |brief: &Brief| {
        (
            brief.share().slots(),
            brief.program().cloned(),
            brief.standing.is_some(),
        )
    };
    let mut briefs = briefs.to_vec();
    briefs.sort_by_cached_key(|(_, brief)| key(brief));

    let mut releases = Vec::new();
    let mut ordinary = Work::default();
    for nodes in briefs.chunk_by(|(_, a), (_, b)| key(a) == key(b)) {
        let mut release = Release::of(nodes);
        let work = release.work.unwrap_or_default();
        match release.share.slots() {
            None => ordinary.add(work),
            // It is taken back, so its failures are over.
            Some(0) => {}
            Some(_) => release.is_worse = is_worse(work, ordinary),
        }
        releases.push(release);
    }
    (releases, ordinary)
}

impl Release {
    fn of(nodes: &[(&NodeId, &Brief)]) -> Self {
        let (_, first) = nodes[0];
        let standings = || nodes.iter().filter_map(|(_, brief)| brief.standing);
        let mut release = Self {
            program: first.program().cloned(),
            share: first.share(),
            nodes: nodes.iter().map(|(id, _)| (*id).clone()).collect(),
            slots: standings()
                .map(|node| node.slots)
                .reduce(usize::saturating_add),
            failing_since: standings().filter_map(|node| node.failing_since).min(),
            ..Self::default()
        };
        for standing in standings() {
            release.work.get_or_insert_default().add(standing.work);
        }
        release
    }
}

fn is_worse(work: Work, ordinary: Work) -> bool {
    // Few messages say little about the ordinary nodes. Without any, one in ten may fail.
    let usual = (ordinary.failures as f64 + 1.0) / (ordinary.messages as f64 + 10.0);
    work.failures as f64 > FACTOR * usual * work.messages as f64 + MARGIN
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    const fn work(messages: u64, failures: u64) -> Work {
        Work { messages, failures }
    }

    fn node(program: &str, share: &str, failures: u64) -> Value {
        let standing = json!({ "share": share, "slots": 5, "work": work(100, failures) });
        json!({ "versions": { "program": program }, "standing": standing })
    }

    fn releases(nodes: &[Value]) -> Vec<Release> {
        let id = "a@h:1".parse().unwrap();
        let briefs: Vec<Brief> = from_value(json!(nodes)).unwrap();
        compare(&Vec::from_iter(briefs.iter().map(|brief| (&id, brief)))).0
    }

    #[test]
    fn a_release_is_worse_only_while_it_has_a_share_above_zero() {
        for (share, is_worse) in [("1%", true), ("0%", false), ("off", false)] {
            let all = releases(&[node("2", share, 50), node("1", "off", 0)]);
            assert_eq!([all[0].is_worse, all[1].is_worse], [false, is_worse]);
        }
    }

    #[test]
    fn a_canary_is_compared_also_if_its_version_was_not_raised() {
        assert!(releases(&[node("1", "1%", 50), node("1", "off", 0)])[1].is_worse);
    }

    #[test]
    fn equal_nodes_add_up_and_those_without_a_standing_have_no_numbers() {
        let old = json!({ "versions": { "program": "1" } });
        let all = releases(&[node("1", "off", 1), old, node("1", "off", 2)]);
        assert_eq!((all[0].slots, all[0].work), (None, None));
        assert_eq!((all[1].slots, all[1].work), (Some(10), Some(work(200, 3))));
    }

    #[test]
    fn rates_are_compared_and_a_small_sample_proves_nothing() {
        assert!(is_worse(work(4, 4), work(400, 0)));
        assert!(is_worse(work(100, 20), work(10_000, 500)));
        assert!(!is_worse(work(100, 9), work(10_000, 500)));
        assert!(!is_worse(work(3, 3), work(400, 0)));
        assert!(!is_worse(work(10_000, 500), work(0, 0)));
        assert!(is_worse(work(10_000, 2_500), work(0, 0)));
    }

    #[test]
    fn the_window_has_the_failures_of_the_start_and_forgets_them() {
        let mut window = WorkWindow::default();
        assert_eq!(window.advance(work(9, 5), Duration::ZERO), work(9, 5));
        assert_eq!(window.advance(work(20, 5), WINDOW), work(11, 0));
    }
}
