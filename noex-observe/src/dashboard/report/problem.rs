//! Pure: `Problem`, a description of a current fault for the operator.

use std::collections::BTreeSet;

use noex_core::{EventKind, NodeId};
use serde::{Deserialize, Serialize};

use super::names::cut;
use super::time::Millis;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Level {
    Warning,
    Failure,
}

/// A current fault in the cluster, with a title and an explanation for the operator.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Problem {
    pub(crate) level: Level,
    /// It must name nothing but the subject, because `api/counts.rs` shows it without a token
    /// unless the subject can be a key.
    pub(crate) title: String,
    pub(crate) text: String,
    pub(crate) since: Millis,
    /// What the problem is about. Problems with the same subject count as the same problem, even if
    /// they come from different reports or nodes.
    pub(crate) subject: Subject,
    /// The node that detected the problem. `None` if the problem is that a node is silent, down or
    /// not answering.
    pub(crate) node: Option<NodeId>,
    /// The name of the process, server type or supervisor that has the problem, if `subject` is not
    /// this name.
    #[serde(default)]
    pub(crate) about: Option<String>,
    /// If the problem is an overload, the types of the servers that refuse calls.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) overloaded: BTreeSet<String>,
    /// If this server type is overloaded, that explains the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) symptom_of: Option<String>,
}

/// What a problem is about. The dashboard opens the subject when the user clicks the problem.
///
/// A node of the previous release can't decode a brief that has a new variant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Subject {
    Node(NodeId),
    Process(String),
    /// The id or the cluster-wide name of a child, or the kind of a function with jobs.
    Child(String),
    Calls(String),
    Placement(String),
    Events(EventKind),
    Release(String),
}

impl Problem {
    pub(crate) fn new(level: Level, subject: Subject, title: String, text: String) -> Self {
        Self {
            level,
            title,
            text,
            since: 0,
            subject,
            node: None,
            about: None,
            overloaded: BTreeSet::new(),
            symptom_of: None,
        }
    }

    pub(crate) fn warning(subject: Subject, title: String, text: String) -> Self {
        Self::new(Level::Warning, subject, title, text)
    }

    pub(crate) fn failure(subject: Subject, title: String, text: String) -> Self {
        Self::new(Level::Failure, subject, title, text)
    }

    pub(crate) fn about(self, name: Option<&str>) -> Self {
        Self {
            about: name.map(cut),
            ..self
        }
    }

    /// Whether this is the same problem as `earlier`, and so has lasted since its start. Jobs that
    /// failed and are now paused have the same subject, but another problem.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        if self.subject != earlier.subject {
            return false;
        }
        // A count in the title can change. Each kind of event stands for one problem.
        let words = |problem: &Self| problem.title.replace(|c: char| c.is_ascii_digit(), "");
        matches!(self.subject, Subject::Events(_)) || words(self) == words(earlier)
    }

    pub(crate) fn explains(&self, other: &Self) -> bool {
        let server = other.symptom_of.as_ref();
        server.is_some_and(|server| self.overloaded.contains(server))
    }
}
