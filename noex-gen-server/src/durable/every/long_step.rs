//! Warns of a cron expression such as `*/90 * * * *`, which does not ring every 90 minutes.

use noex_core::sorted::SortedSet;
use noex_core::{EventKind, LocalNode, report};
use parking_lot::Mutex;

use super::{Every, Schedule};

/// The number of values of each field, and how often a longer step matches.
const FIELDS: [(u32, &str); 5] = [
    (60, "hourly"),
    (24, "daily"),
    (31, "monthly"),
    (12, "yearly"),
    (7, "weekly"),
];

/// The maximum number of expressions that a program reports.
const REPORTS_MAX: usize = 1_024;

/// Each start of each entity may set the same schedule.
static REPORTED: Mutex<SortedSet<String>> = Mutex::new(SortedSet::new());

pub(in super::super) fn warn_of_long_step(node: &LocalNode, kind: &str, every: &Every) {
    let Schedule::Cron { expression, .. } = &every.0 else {
        return;
    };
    let Some((step, matches)) = long_step(expression) else {
        return;
    };

    let is_new = {
        let mut reported = REPORTED.lock();
        reported.len() < REPORTS_MAX && reported.insert(expression.clone())
    };
    if is_new {
        report!(
            warn,
            node,
            EventKind::BadSetting,
            kind,
            ?expression,
            step,
            matches,
            "cron step is longer than its field: the timer rings more often than the step says; \
             use Every::period for such an interval"
        );
    }
}

/// Returns the first part of `expression` with such a step, and how often it matches.
fn long_step(expression: &str) -> Option<(&str, &'static str)> {
    for (field, (size, matches)) in expression.split_whitespace().zip(FIELDS) {
        for part in field.split(',') {
            if let Some((_, step)) = part.split_once('/')
                && step.parse().is_ok_and(|step: u32| step > size)
            {
                return Some((part, matches));
            }
        }
    }
    None
}
