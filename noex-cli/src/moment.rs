//! `Moment` and `Lookup`: the parts of a node's HTTP responses that this program shows.
//!
//! The serialized fields are the output of `noex status --json`, so scripts rely on them.
//! Timestamps are in milliseconds since the Unix epoch.

use std::collections::BTreeSet;

use noex_core::Share;
use noex_durable::job_function_of;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A snapshot of the cluster at one point in time.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Moment {
    pub(crate) time: u64,
    pub(crate) served_by: String,
    pub(crate) figures: Figures,
    pub(crate) problems: Vec<Problem>,
    /// The number of problems that the list has no room for.
    #[serde(default)]
    pub(crate) more_problems: usize,
    pub(crate) nodes: Vec<Node>,
    #[serde(default)]
    pub(crate) releases: Vec<Release>,
}

/// The nodes with one version and one share. Those that have not reported yet have no numbers.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Release {
    pub(crate) program: Option<String>,
    pub(crate) share: Share,
    pub(crate) nodes: Vec<String>,
    pub(crate) slots: Option<u64>,
    pub(crate) messages: Option<u64>,
    pub(crate) failures: Option<u64>,
    pub(crate) is_worse: bool,
    /// `None` unless it is a canary with keys, or is worse.
    #[serde(default)]
    pub(crate) is_judged: Option<bool>,
    #[serde(default)]
    pub(crate) findings: Vec<Finding>,
}

/// A reason for which a release is worse.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Finding {
    pub(crate) reason: String,
    text: String,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Figures {
    pub(crate) processes: u64,
    pub(crate) message_rate: f64,
    call_rate: f64,
    pub(crate) failure_rate: f64,
    p99_ms: f64,
    longest_mailbox: u64,
    pub(crate) memory_bytes: u64,
    pub(crate) cpu_percent: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Level {
    Warning,
    Failure,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Problem {
    pub(crate) level: Level,
    pub(crate) title: String,
    pub(crate) text: String,
    since: u64,
    pub(crate) node: Option<String>,
    #[serde(default, skip_serializing)]
    subject: Value,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Node {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) state: String,
    pub(crate) since: u64,
    pub(crate) reason: Option<String>,
    pub(crate) level: Option<Level>,
    pub(crate) processes: u64,
    pub(crate) figures: Option<Figures>,
    /// `None` if the node was not asked.
    pub(crate) versions: Option<Versions>,
    pub(crate) share: Option<Share>,
    #[serde(skip_serializing)]
    pub(crate) lists: Option<Lists>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Versions {
    pub(crate) noex: String,
    pub(crate) program: Option<String>,
    pub(crate) formats: Vec<Format>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Format {
    pub(crate) kind: String,
    pub(crate) format: u32,
    pub(crate) writes: u32,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Lists {
    pub(crate) processes: Vec<Process>,
    pub(crate) tree: Vec<Branch>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Process {
    pub(crate) pid: String,
    pub(crate) name: Option<String>,
    pub(crate) server: Option<String>,
    pub(crate) mailbox: u64,
    pub(crate) rate: f64,
    pub(crate) memory: u64,
    pub(crate) age: u64,
    pub(crate) trouble: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Branch {
    pub(crate) depth: u16,
    pub(crate) id: Option<String>,
    pub(crate) process: Option<Process>,
    pub(crate) state: Option<String>,
    pub(crate) down: Option<Down>,
    pub(crate) starting: Option<Starting>,
    pub(crate) children: Option<u64>,
    /// The node of a remote child.
    pub(crate) node: Option<String>,
    pub(crate) restarts: Restarts,
}

/// How long a child has been starting, in milliseconds.
#[derive(Debug, Deserialize)]
pub(crate) struct Starting {
    pub(crate) elapsed: u64,
}

/// Why a child is down.
#[derive(Debug, Deserialize)]
pub(crate) struct Down {
    pub(crate) error: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Restarts {
    pub(crate) count: u64,
    pub(crate) reason: String,
}

/// The result of asking for the details of one process.
#[derive(Debug, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub(crate) enum Lookup {
    Running(Box<Inspection>),
    Ended,
    NoAnswer,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Inspection {
    pub(crate) node: String,
    pub(crate) process: Process,
    pub(crate) status: String,
    pub(crate) messages: Vec<Message>,
    pub(crate) state: Option<String>,
    #[serde(default)]
    pub(crate) is_hidden: bool,
    pub(crate) is_busy: bool,
    pub(crate) called: Relatives,
    pub(crate) called_nodes: Vec<String>,
    pub(crate) links: Relatives,
    pub(crate) monitors: Relatives,
    pub(crate) monitored_by: Relatives,
    /// How long to wait before requesting these details again, in milliseconds.
    pub(crate) refresh: u64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Message {
    pub(crate) kind: String,
    pub(crate) name: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Relatives {
    /// The pids and names of the first few of the `total` processes.
    pub(crate) first: Vec<(String, Option<String>)>,
    pub(crate) total: usize,
}

impl Release {
    pub(crate) fn verdict(&self) -> String {
        let reasons = BTreeSet::from_iter(self.findings.iter().map(|finding| &*finding.reason));
        if !reasons.is_empty() {
            format!("worse: {}", Vec::from_iter(reasons).join(", "))
        } else if self.is_worse {
            "worse".into()
        } else if self.is_judged == Some(false) {
            "not yet judged".into()
        } else {
            String::new()
        }
    }
}

impl Problem {
    pub(crate) fn is_of_jobs(&self) -> bool {
        self.subject["child"]
            .as_str()
            .and_then(job_function_of)
            .is_some()
    }
}

impl Process {
    pub(crate) fn label(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.pid)
    }
}
