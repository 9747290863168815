//! Pure: merges, sorts and limits a list of problems.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use noex_core::EventKind;

use crate::dashboard::report::problem::{Level, Problem, Subject};

/// The maximum number of problems in a list.
const PROBLEMS_MAX: usize = 16;

/// Returns the names of the processes, server types and supervisors that have these problems.
pub(crate) fn names(problems: &[Problem]) -> Vec<String> {
    let names = problems
        .iter()
        .filter_map(|problem| match &problem.subject {
            Subject::Calls(name) | Subject::Placement(name) => Some(name),
            Subject::Node(_)
            | Subject::Process(_)
            | Subject::Child(_)
            | Subject::Events(_)
            | Subject::Release(_) => problem.about.as_ref(),
        });
    names.cloned().collect()
}

/// Removes the problems that an overload on any node explains. The overload takes their level, so
/// that the exit code of `noex status` is the same as with them.
pub(crate) fn merge_symptoms(problems: &mut Vec<Problem>) {
    let (mut overloads, mut others): (Vec<_>, Vec<_>) = problems
        .drain(..)
        .partition(|problem| !problem.overloaded.is_empty());
    for overload in &mut overloads {
        for other in &others {
            if overload.explains(other) {
                overload.level = overload.level.max(other.level);
            }
        }
    }
    others.retain(|other| !overloads.iter().any(|overload| overload.explains(other)));
    problems.extend(overloads);
    problems.extend(others);
}

/// Says how many nodes have a slow store or low memory, because only one of them is listed.
pub(crate) fn add_node_counts(problems: &mut [Problem]) {
    for kind in [EventKind::StoreSlow, EventKind::MemoryLow] {
        let is_of_kind = |problem: &&mut Problem| problem.subject == Subject::Events(kind);
        let same = Vec::from_iter(problems.iter_mut().filter(is_of_kind));
        let count = same.len();
        if count > 1 {
            for problem in same {
                problem.text += &format!(" (on {count} nodes)");
            }
        }
    }
}

/// Returns the worst level of the problems `of_node`, after symptoms were merged in `of_cluster`.
pub(crate) fn level_of(of_node: &[Problem], of_cluster: &[Problem]) -> Option<Level> {
    let is_release = |problem: &Problem| {
        problem.level == Level::Failure && matches!(problem.subject, Subject::Release(_))
    };
    let has_bad_canary = of_cluster.iter().any(is_release);
    let mut worst = None;
    for problem in of_node {
        // The callers of a bad canary are healthy.
        if has_bad_canary && matches!(problem.subject, Subject::Calls(_)) {
            continue;
        }
        if of_cluster.iter().any(|other| other.explains(problem)) {
            continue;
        }
        let is_same =
            |other: &&Problem| other.subject == problem.subject && other.node == problem.node;
        let merged = of_cluster.iter().find(is_same).unwrap_or(problem);
        worst = worst.max(Some(merged.level));
    }
    worst
}

/// Sorts the problems, and removes duplicates. Failures come before warnings.
/// Within a level, lost nodes come first, and then the oldest problem, because it often causes the
/// others.
pub(crate) fn rank(problems: impl Iterator<Item = Problem>) -> Vec<Problem> {
    let mut problems: Vec<_> = problems.collect();
    problems.sort_by_key(|problem| {
        (
            Reverse(problem.level),
            problem.node.is_some(),
            problem.since,
        )
    });
    let mut subjects = BTreeSet::new();
    problems.retain(|problem| subjects.insert(problem.subject.clone()));
    problems
}

/// Cuts a ranked list at its limit, and returns the number of problems that it has lost.
pub(crate) fn limit(problems: &mut Vec<Problem>) -> usize {
    let more = problems.len().saturating_sub(PROBLEMS_MAX);
    problems.truncate(PROBLEMS_MAX);
    more
}
