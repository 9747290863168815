//! Pure: the problem of nodes that are up, but can't reach each other.
//!
//! The serving node makes one problem of all pairs of nodes that can't reach each other, because
//! one wrong address would otherwise fill the list.

use noex_cluster::PathFault;
use noex_core::{EventKind, NodeId};

use crate::dashboard::report::briefs::Brief;
use crate::dashboard::report::problem::{Problem, Subject};

/// All broken paths are one problem, so that a node with a wrong address does not fill the list.
const SUBJECT: Subject = Subject::Events(EventKind::NodeUnreachable);

/// The maximum number of further paths that the problem names.
const NAMED_PATHS_MAX: usize = 8;

/// Returns the problem of the first of the broken paths from the node `id`.
pub(super) fn of_broken_paths(id: &NodeId, paths: &[(NodeId, PathFault)]) -> Option<Problem> {
    let (peer, fault) = paths.first()?;
    let title = format!("{} can't reach {}", id.name(), peer.name());
    let text = format!("{peer} is up, but {fault}.");
    Some(Problem::warning(SUBJECT, title, text))
}

/// Names the other broken paths in the problem of the cluster, which is that of only one path.
pub(super) fn add_other_paths(problems: &mut [Problem], briefs: &[(&NodeId, &Brief)]) {
    let Some(problem) = problems
        .iter_mut()
        .find(|problem| problem.subject == SUBJECT)
    else {
        return;
    };
    let mut others = Vec::new();
    for (id, brief) in briefs {
        let is_in_title = problem.node.as_ref() == Some(*id);
        for (peer, cause) in brief.unreachable.iter().skip(usize::from(is_in_title)) {
            let cause = cause.replace('_', " ");
            others.push(format!("{} to {} ({cause})", id.name(), peer.name()));
        }
    }
    if others.len() > NAMED_PATHS_MAX {
        others.truncate(NAMED_PATHS_MAX);
        others.push("and more".to_owned());
    }
    if !others.is_empty() {
        problem.text += &format!(" Also broken: {}.", others.join(", "));
    }
}
