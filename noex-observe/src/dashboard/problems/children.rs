//! Pure: the problems of children that are down, or slow to start.

use std::collections::BTreeMap;

use noex_core::{NodeId, Pid};
use noex_durable::job_function_of;
use noex_supervisor::parts::{DownChild, Failure, SlowStart};

use crate::dashboard::report::Report;
use crate::dashboard::report::names::cut;
use crate::dashboard::report::problem::{Problem, Subject};

/// If more children of one supervisor have the same trouble on a node, they are a single problem.
const NAMED_MAX: usize = 3;

pub(super) fn of_down_children(node: &NodeId, report: &Report) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut dynamic = BTreeMap::<&str, Vec<&DownChild>>::new();
    for child in &report.down_children {
        match child.supervisor_name.as_deref() {
            Some(name) if report.dynamic_supervisors.iter().any(|known| known == name) => {
                dynamic.entry(name).or_default().push(child);
            }
            Some(_) | None => problems.push(of_child(node, child)),
        }
    }

    for (supervisor, children) in dynamic {
        if children.len() > NAMED_MAX {
            problems.push(of_many(node, supervisor, &children));
        } else {
            problems.extend(children.iter().map(|child| of_child(node, child)));
        }
    }
    problems
}

fn of_child(node: &NodeId, child: &DownChild) -> Problem {
    let name = cut(&child.name());
    let title = format!("{name} is down");
    let text = format!("It {} on {}: {}", symptom(child), node.name(), child.error);
    Problem::failure(Subject::Child(name), title, text).about(child.supervisor_name.as_deref())
}

fn of_many(node: &NodeId, supervisor: &str, children: &[&DownChild]) -> Problem {
    let count = children.len();
    let title = format!(
        "{count} children of {} are down on {}",
        cut(supervisor),
        node.name()
    );
    let first = children[0];
    let text = format!(
        "`noex children` lists those of all nodes. For example, {} {}: {}",
        cut(&first.name()),
        symptom(first),
        first.error
    );
    // The page filters the tree by this prefix of their names.
    let subject = Subject::Child(cut(&format!("{supervisor}/")));
    Problem::failure(subject, title, text).about(Some(supervisor))
}

fn symptom(child: &DownChild) -> &'static str {
    match child.failure {
        Failure::Start if child.is_delayed => "is waiting to start",
        Failure::Start => "fails to start",
        Failure::Crash => "keeps crashing",
    }
}

/// Returns only warnings, because a start may take as long as the program allows.
pub(super) fn of_slow_starts(starts: &[SlowStart]) -> Vec<Problem> {
    let mut by_supervisor = BTreeMap::<Pid, Vec<&SlowStart>>::new();
    for start in starts {
        // Jobs have problems of their own, which can change the exit code of `noex status`.
        if job_function_of(&start.name()).is_none() {
            by_supervisor
                .entry(start.supervisor)
                .or_default()
                .push(start);
        }
    }

    let mut problems = Vec::new();
    for starts in by_supervisor.values() {
        match starts[0].supervisor_name.as_deref() {
            Some(supervisor) if starts.len() > NAMED_MAX => {
                problems.push(of_many_starts(supervisor, starts));
            }
            Some(_) | None => problems.extend(starts.iter().copied().map(of_slow_start)),
        }
    }
    problems
}

fn of_slow_start(start: &SlowStart) -> Problem {
    let name = cut(&start.name());
    let title = format!("{name} is slow to start");
    let mut text = format!("It has been starting for {} s.", start.elapsed.as_secs());
    if start.supervisor_name.is_none() {
        text += " Its supervisor waits for it. If its `init` can hang, give the start a timeout.";
    }
    Problem::warning(Subject::Child(name), title, text).about(start.supervisor_name.as_deref())
}

fn of_many_starts(supervisor: &str, starts: &[&SlowStart]) -> Problem {
    let title = format!(
        "{} children of {} are slow to start",
        starts.len(),
        cut(supervisor)
    );
    let oldest = starts[0];
    let text = format!(
        "For example, {} has been starting for {} s.",
        cut(&oldest.name()),
        oldest.elapsed.as_secs()
    );
    let subject = Subject::Child(cut(&format!("{supervisor}/")));
    Problem::warning(subject, title, text).about(Some(supervisor))
}
