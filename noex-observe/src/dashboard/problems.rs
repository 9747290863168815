//! Pure: `Problem`, a description of a current fault for the operator.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use noex_core::{CallError, EventKind, NodeId};
use noex_durable::{Backlog, Ends, Failing, JobActivity, job_function_of};
use noex_gen_server::durable::NOT_DECODED;
use noex_placement::Holding;
use noex_registry::HostName;
use noex_supervisor::parts::{DownChild, Failure};
use serde::{Deserialize, Serialize};

use super::calls::CallRow;
use super::census::{Process, Trouble};
use super::events::EventRow;
use super::members::{Member, MemberState};
use super::names::cut;
use super::overload::Overload;
use super::placement::Placement;
use super::releases::Release;
use super::report::{MINUTE, Millis, Report};
use crate::watch::OVERLOAD_DELAY;

/// The maximum number of problems in a list.
const PROBLEMS_MAX: usize = 16;

/// If more nodes than this are down (or silent), they are combined into a single problem.
const NAMED_NODES_MAX: usize = 3;

/// Failing calls are reported if at least the share `FAILURE_SHARE` of the calls fails, and there
/// are at least `FAILURE_RATE` failures per second.
const FAILURE_SHARE: f32 = 0.05;
const FAILURE_RATE: f32 = 0.25;

/// How long an event is shown as a problem. A lasting fault stays visible, because its event is
/// repeated every minute.
const EVENT_TIME: Millis = 2 * MINUTE;

/// A durable message that fails is tried again within this time.
const RETRY_TIME: Millis = 6 * MINUTE;

/// How long a down node is shown as a failure. After that it is only a warning, because a node with
/// a different name may have replaced it.
const DOWN_TIME: Millis = 10 * MINUTE;

/// A child is reported as a problem after this many restarts within [`EVENT_TIME`].
const RESTARTS_MIN: usize = 3;

/// A function fails if this many of its jobs give up in a row. [`Ends`] has as many times.
const STREAK_MIN: u64 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Level {
    Warning,
    Failure,
}

/// A current fault in the cluster, with a title and an explanation for the operator.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Problem {
    pub(super) level: Level,
    pub(super) title: String,
    text: String,
    pub(super) since: Millis,
    /// What the problem is about. Problems with the same subject count as the same problem, even if
    /// they come from different reports or nodes.
    pub(super) subject: Subject,
    /// The node that detected the problem. `None` if the problem is that a node is silent, down or
    /// not answering.
    node: Option<NodeId>,
    /// The name of the process, server type or supervisor that has the problem, if `subject` is not
    /// this name.
    #[serde(default)]
    about: Option<String>,
    /// If the problem is an overload, the types of the servers that refuse calls.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    overloaded: BTreeSet<String>,
    /// A type of servers whose overload would explain this problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    symptom_of: Option<String>,
}

/// What a problem is about. The dashboard opens the subject when the user clicks the problem.
///
/// A node of the previous release can't decode a brief that has a new variant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Subject {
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
    fn new(level: Level, subject: Subject, title: String, text: String) -> Self {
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

    fn warning(subject: Subject, title: String, text: String) -> Self {
        Self::new(Level::Warning, subject, title, text)
    }

    fn failure(subject: Subject, title: String, text: String) -> Self {
        Self::new(Level::Failure, subject, title, text)
    }

    fn about(self, name: Option<&str>) -> Self {
        Self {
            about: name.map(cut),
            ..self
        }
    }

    fn explains(&self, other: &Self) -> bool {
        let server = other.symptom_of.as_ref();
        server.is_some_and(|server| self.overloaded.contains(server))
    }
}

/// Returns the names of the processes, server types and supervisors that have these problems.
pub(super) fn names(problems: &[Problem]) -> Vec<String> {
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

/// Returns the problems of the node `id`. A problem that is also in `before` keeps its start time.
pub(super) fn of_node(
    id: &NodeId,
    report: &Report,
    runtime_delay: Duration,
    lacks_store: bool,
    backlog: &[Backlog],
    activity: &[(Arc<str>, JobActivity)],
    before: &[Problem],
) -> Vec<Problem> {
    let recent = report
        .events
        .iter()
        .take_while(|event| report.time < event.time + EVENT_TIME);
    let recent = &report.events[..recent.count()];

    let mut found = Vec::new();
    let mut processes = Vec::from_iter(report.processes.iter());
    if let Some(overload) = &report.overload {
        let is_symptom = |process: &&Process| {
            process.trouble.is_some_and(Trouble::is_symptom)
                && overload.covers(&process.pid, process.server.as_deref())
        };
        let symptoms: Vec<_>;
        (symptoms, processes) = processes.into_iter().partition(is_symptom);
        found.push(of_overload(id, overload, &symptoms));
    }
    found.extend(of_runtime(id, runtime_delay));
    if lacks_store {
        found.push(of_store(recent));
    } else {
        let title = format!("The store is slow for {}", id.name());
        found.extend(of_shortage(EventKind::StoreSlow, title, recent));
    }
    let title = format!("{} is low on memory", id.name());
    found.extend(of_shortage(EventKind::MemoryLow, title, recent));

    let is_job = |backlog: &&Backlog| job_function_of(&backlog.kind).is_some();
    let (jobs, messages): (Vec<_>, Vec<_>) = backlog.iter().partition(is_job);
    found.extend(of_backlog(&messages));
    found.extend(of_jobs(&jobs));
    found.extend(of_undecodable(report, &messages));
    found.extend(
        activity
            .iter()
            .filter_map(|(kind, activity)| of_function(kind, activity, backlog)),
    );
    found.extend(
        report
            .down_children
            .iter()
            .map(|child| of_down_child(id, child)),
    );
    found.extend(processes.into_iter().filter_map(of_process));
    // Only the first problem of a type stays. Prefer one that no overload can hide.
    let mut calls = Vec::from_iter(
        report
            .calls
            .iter()
            .filter_map(|row| of_calls(row, &report.calls)),
    );
    calls.sort_by_key(|problem| problem.symptom_of.is_some());
    found.extend(calls);
    found.extend(report.placement.iter().filter_map(of_placement));
    found.extend(
        report
            .holdings
            .iter()
            .filter_map(|holding| of_holding(id, holding)),
    );
    found.extend(recent.iter().filter_map(|event| of_event(event, recent)));
    for event in recent {
        let is_its_child = |child: &DownChild| {
            *child.id == *event.field("child")
                && child.supervisor_name.as_deref() == Some(event.field("supervisor"))
        };
        if let Some(problem) = of_restart(event, recent)
            && !report.down_children.iter().any(is_its_child)
        {
            found.push(problem);
        }
    }

    for problem in &mut found {
        problem.since = match before.iter().find(|known| known.subject == problem.subject) {
            Some(known) => known.since,
            None => report.time,
        };
        problem.node = Some(id.clone());
    }
    rank(found.into_iter())
}

/// Returns the problem to show for a node that is up, but does not answer requests for its status.
pub(super) fn of_no_answer(id: &NodeId, since: Millis) -> Problem {
    let title = format!("{} does not answer", id.name());
    let text = "It may be overloaded. Its figures are not up to date.".to_owned();
    Problem {
        since,
        ..Problem::warning(Subject::Node(id.clone()), title, text)
    }
}

/// Returns the problems to show for the nodes that are down or silent.
pub(super) fn of_members(members: &[Member], now: Millis) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (state, level, word) in [
        (MemberState::Down, Level::Failure, "down"),
        (MemberState::Silent, Level::Warning, "silent"),
    ] {
        let mut nodes: Vec<_> = members
            .iter()
            .filter(|member| member.state == state)
            .collect();
        nodes.sort_by_key(|member| Reverse(member.since));

        let problem = |node: &Member, title, text| Problem {
            since: node.since,
            level: if now < node.since + DOWN_TIME {
                level
            } else {
                Level::Warning
            },
            ..Problem::new(level, Subject::Node(node.id.clone()), title, text)
        };

        if nodes.len() > NAMED_NODES_MAX {
            let text = format!("The latest is {}. {}", nodes[0].name, cause(nodes[0]));
            let title = format!("{} nodes are {word}", nodes.len());
            problems.push(problem(nodes[0], title, text));
        } else {
            for node in nodes {
                let title = format!("{} is {word}", node.name);
                problems.push(problem(node, title, cause(node).to_owned()));
            }
        }
    }
    problems
}

/// Returns the problem of a release that is worse than the ordinary nodes.
pub(super) fn of_release(release: &Release, now: Millis) -> Problem {
    let program = release.program.as_deref().unwrap_or("An unknown version");
    let title = format!("{program} fails more often than the ordinary nodes");
    let mut sentences = Vec::from_iter(release.findings.iter().map(|finding| finding.text.clone()));
    sentences.push(if release.nodes.is_empty() {
        "None of its nodes is up, so the others have its keys. Kill one that is frozen.".into()
    } else if release.is_reset {
        "It has restarted, which has reset its share to 0%. Set its share to 0% to end this.".into()
    } else {
        let share = release.share;
        format!("To take its {share} of the keys back, set its share to 0%.")
    });
    Problem {
        since: release.failing_since.unwrap_or(now),
        ..Problem::failure(Subject::Release(program.into()), title, sentences.join(" "))
    }
}

/// Warns if two canary nodes run the same version but ask for different shares of the keys.
///
/// The largest share applies. Nodes with a share of 0 % are ignored.
pub(super) fn of_uneven_shares(releases: &[Release], now: Millis) -> Vec<Problem> {
    let mut shares = BTreeMap::<&str, Vec<String>>::new();
    for release in releases {
        if let Some(program) = &release.program
            && release.share.slots() > Some(0)
        {
            shares
                .entry(program)
                .or_default()
                .push(release.share.to_string());
        }
    }
    shares.retain(|_, shares| shares.len() > 1);

    let mut problems = Vec::new();
    for (program, shares) in shares {
        let title = format!("The nodes of {program} have different shares");
        let text = format!(
            "They have {}, so the version gets the keys of the highest one. Set its share again.",
            shares.join(" and ")
        );
        problems.push(Problem {
            since: now,
            ..Problem::warning(Subject::Release(program.into()), title, text)
        });
    }
    problems
}

/// Adds the number of jobs that gave up to the problems of their function, or adds such a problem.
/// If jobs are rare, no node sees enough of them by itself.
pub(super) fn add_given_up(problems: &mut Vec<Problem>, kind: &str, nodes: &[(&NodeId, &Ends)]) {
    let mut all = Ends::default();
    for (_, ends) in nodes {
        all.done = all.done.saturating_add(ends.done);
        all.gave_up = all.gave_up.saturating_add(ends.gave_up);
        all.done_at = all.done_at.max(ends.done_at);
    }
    let count = match all.gave_up {
        0 => return,
        1 => "A job has given up in the last hour.".to_owned(),
        count => format!("{count} jobs have given up in the last hour."),
    };
    let subject = Subject::Child(kind.into());
    let mut is_known = false;
    for problem in problems.iter_mut().filter(|known| known.subject == subject) {
        problem.text = format!("{} {count}", problem.text);
        is_known = true;
    }

    let mut failing = nodes.to_vec();
    failing.retain(|(_, ends)| ends.gave_up > 0 && ends.gave_up_at[0] > all.done_at);
    failing.sort_by_key(|(_, ends)| ends.gave_up_at);
    let Some((node, last)) = failing.last().filter(|_| !is_known) else {
        return;
    };
    let mut since = last.streak_since;
    for (_, ends) in &failing {
        let times = ends.gave_up_at.iter();
        all.streak += times.filter(|time| **time > all.done_at).count() as u64;
        since = since.min(ends.streak_since);
    }
    if all.streak >= STREAK_MIN || all.gave_up > all.done {
        let title = format!("Jobs of {} fail", job_function_of(kind).unwrap_or(kind));
        let text = format!("{count} The last error is “{}”.", last.error);
        problems.push(Problem {
            since: since.max(all.done_at).as_millis(),
            node: Some((*node).clone()),
            ..Problem::warning(subject, title, text)
        });
    }
}

/// Removes the problems that an overload on any node explains. The overload takes their level, so
/// that the exit code of `noex status` is the same as with them.
pub(super) fn merge_symptoms(problems: &mut Vec<Problem>) {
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
pub(super) fn add_node_counts(problems: &mut [Problem]) {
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
pub(super) fn level_of(of_node: &[Problem], of_cluster: &[Problem]) -> Option<Level> {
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
pub(super) fn rank(problems: impl Iterator<Item = Problem>) -> Vec<Problem> {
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
pub(super) fn limit(problems: &mut Vec<Problem>) -> usize {
    let more = problems.len().saturating_sub(PROBLEMS_MAX);
    problems.truncate(PROBLEMS_MAX);
    more
}

fn cause(node: &Member) -> &'static str {
    match node.reason.as_deref() {
        Some("connection_closed") => "Its connections closed: it crashed or was killed.",
        None if node.state == MemberState::Down => "The reason was not recorded.",
        _ => "Its heartbeats stopped: it is frozen, powered off or cut off.",
    }
}

fn of_runtime(id: &NodeId, delay: Duration) -> Option<Problem> {
    if delay < OVERLOAD_DELAY {
        return None;
    }
    let title = format!("{} is overloaded", id.name());
    let text = format!("New tasks wait {delay:.1?}. Look for blocking code, or add CPU.");
    Some(Problem::warning(Subject::Node(id.clone()), title, text))
}

/// Returns one problem for the servers that refuse calls, and for the long mailboxes of `symptoms`.
/// Its subjects are ones that the previous release can decode.
fn of_overload(id: &NodeId, overload: &Overload, symptoms: &[&Process]) -> Problem {
    let Overload { servers, worst, .. } = overload;
    let name = &worst.name;
    let refused = match overload.refused {
        1 => "a call".to_owned(),
        count => format!("{count} calls, now {:.0} a second", overload.rate),
    };

    let mut problem = if overload.is_of_node() {
        let title = format!("{} is overloaded", id.name());
        let text = format!(
            "{servers} servers have refused {refused}; {name} has refused most. Add nodes or CPU, \
             look for a slow service that their handlers wait for, or send fewer calls."
        );
        Problem::warning(Subject::Node(id.clone()), title, text)
    } else {
        let title = format!("{name} is overloaded");
        let waiting = match worst.queued {
            0 | 1 => String::new(),
            count => format!(", and {count} messages wait"),
        };
        let text = format!(
            "It has refused {refused}{waiting}. Make its handler faster, divide its work among \
             more keys or servers, or send it fewer calls."
        );
        Problem::warning(Subject::Process(worst.pid.to_string()), title, text)
    };

    let is_full = |process: &&Process| process.trouble == Some(Trouble::Full);
    if symptoms.iter().any(is_full) {
        problem.level = Level::Failure;
        problem.text += " A mailbox is full, so casts are refused too.";
    }
    problem.overloaded.clone_from(&overload.types);
    problem.about(Some(name))
}

/// Returns the problem of the latest event of `kind`, which says that the node lacks a resource.
fn of_shortage(kind: EventKind, title: String, recent: &[EventRow]) -> Option<Problem> {
    let event = recent.iter().find(|event| event.kind == kind)?;
    let text = event.message.clone();
    Some(Problem::warning(Subject::Events(kind), title, text))
}

fn of_process(process: &Process) -> Option<Problem> {
    let (level, state, effect) = match process.trouble? {
        Trouble::Suspended => (Level::Warning, "is suspended", "It takes no messages"),
        Trouble::Stuck => (Level::Warning, "is stuck", "Its handler has not returned"),
        Trouble::Full => (Level::Failure, "has a full mailbox", "Casts are refused"),
        Trouble::Behind => (
            Level::Warning,
            "can't keep up",
            "It is slower than its senders",
        ),
    };

    let pid = &process.pid;
    let name = process
        .name
        .as_ref()
        .or(process.server.as_ref())
        .unwrap_or(pid);
    let text = match process.mailbox {
        0 | 1 => format!("{effect}."),
        count => format!("{effect}. {count} messages wait."),
    };
    let title = format!("{name} {state}");
    Some(Problem::new(level, Subject::Process(pid.clone()), title, text).about(Some(name)))
}

fn of_down_child(id: &NodeId, child: &DownChild) -> Problem {
    let name = cut(&child.name());
    let what = match child.failure {
        Failure::Start => "fails to start",
        Failure::Crash => "keeps crashing",
    };
    let title = format!("{name} is down");
    let text = format!("It {what} on {}: {}", id.name(), child.error);
    Problem::failure(Subject::Child(name), title, text).about(child.supervisor_name.as_deref())
}

fn of_calls(calls: &CallRow, all: &[CallRow]) -> Option<Problem> {
    let (error, _) = calls
        .errors
        .iter()
        .max_by(|(_, a), (_, b)| a.total_cmp(b))?;
    let server = &calls.server;
    // A call that found no server could have had any message.
    let (judged, rate) = if calls.has_message() {
        (format!("{server}::{}", calls.message), calls.rate)
    } else {
        let of_server = all.iter().filter(|row| row.server == *server);
        (
            format!("the calls to {server}"),
            of_server.map(|row| row.rate).sum(),
        )
    };
    let share = (calls.failure_rate() / rate).min(1.0);
    let is_failing = share >= FAILURE_SHARE && calls.failure_rate() >= FAILURE_RATE;
    if !is_failing {
        return None;
    }
    let is_symptom = [CallError::Full.name(), CallError::Timeout.name()].contains(&error.as_str());
    let percent = share * 100.0;
    let error = error.replace('_', " ");
    let text = format!("{percent:.0} % of {judged} end with “{error}”.");
    let title = format!("Calls to {server} fail");
    let mut problem = Problem::failure(Subject::Calls(server.clone()), title, text);
    if is_symptom {
        problem.symptom_of = Some(server.clone());
    }
    Some(problem)
}

fn of_placement(placement: &Placement) -> Option<Problem> {
    let count = placement.unplaced;
    if count == 0 {
        return None;
    }
    let items = if placement.is_entity {
        "slots"
    } else {
        "children"
    };
    let title = format!("{} is not fully placed", placement.name);
    let text = format!("No node holds {count} of its {items}.");
    let subject = Subject::Placement(placement.supervisor.clone());
    Some(Problem::warning(subject, title, text))
}

fn of_holding(id: &NodeId, holding: &Holding) -> Option<Problem> {
    let (state, count, cause) = match (holding.standing_in, holding.staying) {
        (0, 0) => return None,
        (0, count) => (
            "can't give everything back",
            count,
            "have a state that can't move, or that no ordinary node can load",
        ),
        (count, _) => (
            "runs more than its share",
            count,
            "can run on no ordinary node",
        ),
    };
    let items = match (
        HostName::parse(&holding.name),
        job_function_of(&holding.name),
    ) {
        (HostName::Entities { protocol }, _) => format!("slots of {protocol}"),
        (HostName::Supervisor(_), Some(owner)) => format!("job queues of {owner}"),
        (HostName::Supervisor(name), None) => format!("children of {name}"),
    };
    let title = format!("{} {state}", id.name());
    let text = format!("It keeps the {items} that {cause}: {count}.");
    let subject = Subject::Placement(holding.name.clone());
    Some(Problem::warning(subject, title, text))
}

/// Returns the problem to show while the store is unavailable. The cause is taken from the latest
/// `StoreUnavailable` event in `recent`.
fn of_store(recent: &[EventRow]) -> Problem {
    let kind = EventKind::StoreUnavailable;
    let cause = recent
        .iter()
        .find(|event| event.kind == kind)
        .and_then(|event| event.fields.get("error"));
    let text = format!(
        "Durable servers wait for it: {}",
        cause.map_or("no answer", String::as_str)
    );
    Problem::failure(
        Subject::Events(kind),
        "The store is unavailable".into(),
        text,
    )
}

/// Returns one problem for all parked messages. Unlike their events, it lasts until they are gone.
fn of_backlog(kinds: &[&Backlog]) -> Option<Problem> {
    let most = kinds.iter().max_by_key(|backlog| backlog.parked)?;
    let title = match kinds.iter().map(|backlog| backlog.parked).sum::<u64>() {
        0 => return None,
        1 => "A message is parked".to_owned(),
        count => format!("{count} messages are parked"),
    };
    let text = format!(
        "A message for the kind {} has failed too often, or an operator has parked it. Later \
         messages of the same sender wait until you retry or discard it.",
        most.kind
    );
    let subject = Subject::Events(EventKind::MessageParked);
    Some(Problem::failure(subject, title, text).about(Some(&most.kind)))
}

/// The same for all parked jobs.
fn of_jobs(functions: &[&Backlog]) -> Option<Problem> {
    let most = functions.iter().max_by_key(|backlog| backlog.parked)?;
    let title = match functions.iter().map(|backlog| backlog.parked).sum::<u64>() {
        0 => return None,
        1 => "A job is parked".to_owned(),
        count => format!("{count} jobs are parked"),
    };
    let text = format!(
        "A job of the function {} can't go on, or an operator has parked it. Its owner gets no \
         result until you retry it.",
        job_function_of(&most.kind)?
    );
    let subject = Subject::Events(EventKind::JobParked);
    Some(Problem::failure(subject, title, text))
}

/// Returns one problem for the durable messages and timers that this node retries, because it can't
/// decode them. They hold back the later messages of their senders long before they are parked.
fn of_undecodable(report: &Report, kinds: &[&Backlog]) -> Option<Problem> {
    let is_retried = |kind: &str| {
        let mut kinds = kinds.iter();
        kinds.any(|backlog| backlog.kind == kind && backlog.retried > 0)
    };
    let event = report.events.iter().find(|event| {
        event.kind == EventKind::MessageFailed
            && report.time < event.time + RETRY_TIME
            && event.field("reason").starts_with(NOT_DECODED)
            && is_retried(event.field("kind"))
    })?;
    let kind = event.field("kind");
    let text = format!(
        "A message for the kind {kind} is retried, because {}. Later messages of its sender wait. \
         Deploy a release that can decode it, or discard it.",
        event.field("reason")
    );
    let title = "Durable messages can't be decoded".to_owned();
    let subject = Subject::Events(EventKind::MessageFailed);
    Some(Problem::warning(subject, title, text).about(Some(kind)))
}

/// It is a warning, because a failure changes the exit code of `noex status`. Its subject is one
/// that all releases can decode.
fn of_function(kind: &str, activity: &JobActivity, backlog: &[Backlog]) -> Option<Problem> {
    let function = job_function_of(kind)?;
    let stored = backlog.iter().find(|known| known.kind == kind);
    let waiting = stored.map_or(0, |known| known.waiting);
    let (state, mut text) = match &activity.failing {
        Some(Failing {
            step: Some(step),
            error,
            ..
        }) => (
            "fail",
            format!("Most often, the step “{step}” fails with “{error}”."),
        ),
        Some(Failing { error, .. }) => ("fail", format!("Most often, they fail with “{error}”.")),
        None if activity.is_paused && waiting > 0 => (
            "are paused",
            "They wait until an operator resumes the function.".into(),
        ),
        None => return None,
    };
    match waiting {
        0 => {}
        1 => text += " A job has not ended yet.",
        count => text += &format!(" {count} jobs have not ended yet."),
    }
    let title = format!("Jobs of {function} {state}");
    Some(Problem::warning(Subject::Child(kind.into()), title, text))
}

fn of_event(event: &EventRow, recent: &[EventRow]) -> Option<Problem> {
    let title = match event.kind {
        EventKind::Deadlock => "Processes were deadlocked",
        EventKind::SupervisorGaveUp => "A supervisor gave up",
        EventKind::StateLost => "A state was lost",
        EventKind::LeaseLost => "A node lost its lease in the store",
        EventKind::StoreWentBack => "The store went back in time",
        EventKind::WrongStore => "Two nodes have different stores",
        EventKind::StateNotStored => "A commit was not stored",
        EventKind::NameConflict => "Two processes had the same name",
        EventKind::EntityUnavailable => "Entities were unavailable",
        EventKind::StateNeedsCanary => "Only a canary can load a state",
        EventKind::NodeUnreachable => "A node is unreachable",
        EventKind::DuplicateNode => "Two nodes have the same id",
        EventKind::WrongSecret => "A peer has a different secret",
        _ => return None,
    };

    let mut text = event.fields.get("chain").unwrap_or(&event.message).clone();
    if event.kind == EventKind::StateNeedsCanary {
        text = format!("{text}: {}", event.field("reason"));
    }
    if event.kind == EventKind::SupervisorGaveUp {
        let reason = event.field("reason").trim_start_matches("shutdown: ");
        text = format!(
            "Supervisor {}: {reason}; {text}",
            supervisor_name(event, recent)
        );
    }
    let name = ["entity", "kind", "supervisor", "item", "server"]
        .into_iter()
        .find_map(|field| event.fields.get(field));
    let problem = Problem::new(
        event.level?,
        Subject::Events(event.kind),
        title.to_owned(),
        text,
    );
    Some(problem.about(name.map(String::as_str)))
}

/// Returns the name of a supervisor that gave up, or else its id as a child, or else its pid.
fn supervisor_name<'a>(event: &'a EventRow, recent: &'a [EventRow]) -> &'a str {
    if let Some(name) = event.fields.get("name") {
        return name;
    }
    let pid = event.field("supervisor");
    let id = recent
        .iter()
        .filter(|other| other.field("pid") == pid)
        .find_map(|exit| exit.fields.get("child"));
    id.map_or(pid, String::as_str)
}

fn of_restart(event: &EventRow, recent: &[EventRow]) -> Option<Problem> {
    if !event.is_restart() {
        return None;
    }
    let supervisor = event.field("supervisor");
    let child = event.field("child");
    let restarts = recent.iter().filter(|other| {
        other.is_restart()
            && other.field("supervisor") == supervisor
            && other.field("child") == child
    });
    if restarts.count() < RESTARTS_MIN {
        return None;
    }
    let subject = Subject::Child(child.to_owned());
    let title = format!("{child} keeps restarting");
    let text = event.field("reason").to_owned();
    Some(Problem::warning(subject, title, text).about(Some(supervisor)))
}

#[cfg(test)]
pub(super) fn example() -> Problem {
    of_runtime(&"a@h:1".parse().unwrap(), OVERLOAD_DELAY).unwrap()
}
