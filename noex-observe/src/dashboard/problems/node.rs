//! Pure: the problems that a node finds in its own report.

use std::sync::Arc;
use std::time::Duration;

use noex_core::{CallError, EventKind, NodeId};
use noex_durable::{Backlog, Failing, JobActivity, job_function_of};
use noex_gen_server::durable::NOT_DECODED;
use noex_placement::Holding;
use noex_registry::HostName;
use noex_supervisor::parts::DownChild;

use super::children::{of_down_children, of_slow_starts};
use super::paths::of_broken_paths;
use super::ranking::rank;
use crate::dashboard::report::Report;
use crate::dashboard::report::calls::CallRow;
use crate::dashboard::report::census::{Process, Trouble};
use crate::dashboard::report::events::EventRow;
use crate::dashboard::report::overload::Overload;
use crate::dashboard::report::placement::Placement;
use crate::dashboard::report::problem::{Level, Problem, Subject};
use crate::dashboard::report::time::{MINUTE, Millis};
use crate::watch::OVERLOAD_DELAY;

/// Failing calls are reported if at least the share `FAILURE_SHARE` of the calls fails, and there
/// are at least `FAILURE_RATE` failures per second.
const FAILURE_SHARE: f32 = 0.05;
const FAILURE_RATE: f32 = 0.25;

/// How long an event is shown as a problem. A lasting fault stays visible, because its event is
/// repeated every minute.
const EVENT_TIME: Millis = 2 * MINUTE;

/// A durable message that fails is tried again within this time.
const RETRY_TIME: Millis = 6 * MINUTE;

/// A child is reported as a problem after this many restarts within [`EVENT_TIME`].
const RESTARTS_MIN: usize = 3;

/// Returns the problems of the node `id`. A problem that is also in `before` keeps its start time.
pub(crate) fn of_node(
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
    found.extend(of_broken_paths(id, &report.broken_paths));
    if lacks_store {
        found.push(of_store(recent));
    } else {
        found.extend(of_slow_store(id, report.waiting_for_store, recent));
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
    found.extend(of_down_children(id, report));
    found.extend(of_slow_starts(&report.slow_starts));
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
        problem.since = match before.iter().find(|known| problem.continues(known)) {
            Some(known) => known.since,
            None => report.time,
        };
        problem.node = Some(id.clone());
    }
    rank(found.into_iter())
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
        "Durable servers wait for it. With PostgreSQL, distributed children are paused by \
         default, even those that never use it, unless the lease is still renewed. Cause: {}",
        cause.map_or("no answer", String::as_str)
    );
    Problem::failure(
        Subject::Events(kind),
        "The store is unavailable".into(),
        text,
    )
}

/// Returns the problem of a store that is available, but slow or locked.
fn of_slow_store(id: &NodeId, waiting: usize, recent: &[EventRow]) -> Option<Problem> {
    let kind = EventKind::StoreSlow;
    let title = format!("The store is slow for {}", id.name());
    let servers = match waiting {
        0 => return of_shortage(kind, title, recent),
        1 => "A server waits".to_owned(),
        count => format!("{count} servers wait"),
    };
    let text = format!("{servers} for it. Check the load of the database, and its locks.");
    Some(Problem::warning(Subject::Events(kind), title, text))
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
         messages of the same sender wait until a retry succeeds, or you discard it.",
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
         result until a retry succeeds, or you discard it.",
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
        EventKind::ClockSkew if event.fields.contains_key("setback") => "Timers may be late",
        EventKind::WrongStore => "Two nodes have different stores",
        EventKind::NewerPrimary => "Another database server was promoted",
        EventKind::StateNotStored => "A commit was not stored",
        EventKind::NameConflict => "Two processes had the same name",
        EventKind::EntityUnavailable => "Entities were unavailable",
        EventKind::StateNeedsCanary => "Only a canary can load a state",
        EventKind::DuplicateNode => "Two nodes have the same id",
        EventKind::WrongSecret => "A peer has a different secret",
        _ => return None,
    };

    let mut text = event.fields.get("chain").unwrap_or(&event.message).clone();
    if event.kind == EventKind::ClockSkew {
        text = format!("By up to {}, because {text}", event.field("setback"));
    }
    if event.kind == EventKind::StateNeedsCanary {
        text = format!("{text}: {}", event.field("reason"));
    }
    if event.kind == EventKind::NewerPrimary {
        // An event stays listed for minutes, and its advice would then stop the only server.
        text = format!(
            "{text}: {}. If one of these servers has stopped since, leave the other one running.",
            event.field("servers")
        );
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
pub(crate) fn example() -> Problem {
    of_runtime(&"a@h:1".parse().unwrap(), OVERLOAD_DELAY).unwrap()
}
