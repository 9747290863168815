//! How values, replies, ids and the errors of decoders reach the story. None of them is a site.
//!
//! The functions in a `Seen` run code of the user, so the state must not be locked meanwhile.

use std::time::Duration;

use noex_core::explorer::{Data, Seen};
use noex_core::process::current_pid;
use noex_core::{EventKind, log};

use super::blind::Used;
use super::director::Director;
use super::state::{Actor, State, current_node, is_host};
use super::story::Who;
use super::words::reply_of;

/// The events of the log that a story has. It has its own words for the others.
const TOLD_EVENTS: [EventKind; 7] = [
    EventKind::SupervisorGaveUp,
    EventKind::StateLost,
    EventKind::StateRefused,
    EventKind::CastDropped,
    EventKind::BadMessage,
    EventKind::ProgrammingError,
    EventKind::TerminateSkipped,
];

pub(super) fn see(director: &Director, seen: Seen<'_>) {
    let node = current_node();
    match seen {
        Seen::Line(action, text) => {
            let text = text();
            add_line(&mut director.state(), action, text);
        }
        Seen::UsesGroup(group) => director.act(|state| {
            if is_host(&node) {
                state.sight.handle_use(Used::Group);
                state.versions.handle_group(group, &node);
            }
        }),
        Seen::ReadsStreamOf(server) => {
            if let Some(task) = current_pid() {
                director.state().servers.add_stream(task, server);
            }
        }
        Seen::SetsUp(what) => director.act(|state| state.see_set_up(what, Duration::MAX)),
        Seen::Cancels(what) => director.act(|state| state.see_set_up(what, Duration::ZERO)),
        Seen::Reply(encode) => {
            let Actor { who, line, .. } = director.state().actor();
            // The answer to a start is no reply of the program.
            if let Some(line) = line
                && director.state().story.line(line).action != "init"
                && let Some(bytes) = encode()
            {
                let reply = reply_of(&bytes);
                let state = &mut *director.state();
                state.restarts.handle_reply(&who, &reply);
                state.story.line(line).reply = Some(reply);
            }
        }
        Seen::GivenId(hash, text) => director.state().story.add_id(hash, text),
        Seen::CallWithId(hash) => director.act(|state| {
            if !state.has_begun() {
                return;
            }
            match state.story.id(&hash) {
                Some(id) => state.durable.set_origin(id),
                None => state.durable.once_id = Some(hash),
            }
        }),
        Seen::RepeatedId(hash) => director.act(|state| {
            let id = state.story.id(&hash).unwrap_or_else(|| "its id".into());
            add_line(
                state,
                "a repeat",
                format!("runs no handler for a call: it already knows {id}"),
            );
        }),
        Seen::Undecodable(data, error) => see_undecodable(director, data, &error.to_string()),
        Seen::DropsArgument(handler, argument) => director.act(|state| {
            state
                .versions
                .handle_dropped_argument(handler, argument, &node);
            let text = format!("drops the argument `{argument}` of {handler}");
            add_line(state, "a dropped argument", text);
        }),
        Seen::Loads(server, dropped) => {
            if director.state().versions.of(&node).is_none() {
                return;
            }
            let who = Who::new(server, node);
            for path in dropped() {
                let state = &mut *director.state();
                state.versions.handle_dropped_field(&who, &path);
                let text = format!("does not know the field `{path}`, and will drop it");
                state.note(&who, "a dropped field", text);
            }
        }
    }
}

pub(super) fn see_log(director: &Director, node: &str, line: &log::Line) {
    if line.kind() == EventKind::BadMessage
        && let Some(group) = line.field("group").or_else(|| line.field("key"))
        && let Some(error) = line.field("error")
    {
        director
            .state()
            .versions
            .handle_skipped_value(&group, &error);
    }
    if TOLD_EVENTS.contains(&line.kind()) {
        let text = match line.field("error") {
            Some(error) => format!("{} ({error})", line.message()),
            None => line.message().to_string(),
        };
        director
            .state()
            .note(&Who::new("the log", node), line.kind().name(), text);
    }
}

fn add_line(state: &mut State, action: &str, text: String) {
    let who = match current_pid().and_then(|task| state.servers.tell_item(task)) {
        Some(server) => server.who,
        None => state.teller(),
    };
    let text = state.servers.name_pids(text);
    state.note(&who, action, text);
}

fn see_undecodable(director: &Director, data: Data, error: &str) {
    let state = &mut *director.state();
    let Some(version) = state.versions.of(&current_node()) else {
        return;
    };
    let is_of_noex = current_pid().is_some_and(|pid| state.servers.is_of_noex(pid));
    let what = match data {
        Data::Call | Data::Cast if is_of_noex => return,
        Data::State => "a state",
        Data::Call => "a call",
        Data::Cast => "a cast",
        Data::StoredCast => "a durable message or timer",
        Data::Job => "the arguments of a job",
        Data::Step => "the value of a step",
        Data::StepName => "the steps of a job",
    };
    state.versions.handle_undecodable(data, version, error);
    add_line(state, "its decoder fails", format!("can't decode {what}"));
    // The caller gets an error, and may expect it.
    if !matches!(data, Data::Call) {
        director.fail(
            what,
            format!(
                "the {} version can't decode {what}: {error}",
                version.name()
            ),
        );
    }
}
