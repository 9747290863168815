//! Pure: `DurableWork`, the handlers and steps of a run, from their start to their commit.

use std::time::Duration;

use noex_core::Pid;
use noex_core::sorted::{SortedMap, SortedSet};

use super::plan::Harm;
use super::story::{Line, Weight, Who};

#[derive(Default)]
pub(super) struct DurableWork {
    /// The stored row or the request id that the next handler gets.
    origin: Option<String>,
    /// The hash of the id that the next handler gets, if `once` has made it.
    pub(super) once_id: Option<[u8; 16]>,
    pub(super) handlers: SortedMap<Pid, RunningHandler>,
    /// What the next commit of a server or a function stores.
    unstored: SortedMap<String, Unstored>,
    deleted: SortedSet<String>,
    /// Each step that has done its work, as the id of its job and its own name.
    done_steps: SortedSet<(String, String)>,
    /// The running steps that will lose their replies, by their actors and actions.
    lost_steps: SortedMap<(String, String), Harm>,
}

pub(super) struct RunningHandler {
    pub(super) since: Duration,
    pub(super) line: usize,
    /// Whether it is a call that takes `&self`.
    pub(super) is_reading: bool,
}

pub(super) struct Unstored {
    pub(super) who: Who,
    pub(super) action: String,
    /// What the story calls it.
    pub(super) text: String,
    has_change: bool,
}

impl Unstored {
    pub(super) fn new(who: &Who, action: &str) -> Self {
        Self {
            who: who.clone(),
            action: action.into(),
            text: action.into(),
            has_change: true,
        }
    }
}

impl DurableWork {
    pub(super) fn set_origin(&mut self, origin: String) {
        self.origin = Some(origin);
    }

    /// Returns the line for a `handler` of `server` that begins.
    pub(super) fn describe(&mut self, server: &str, handler: &str) -> (String, Weight) {
        match (handler, self.origin.take()) {
            ("init", _) if self.deleted.remove(server) => {
                ("init: it is created again".into(), Weight::Usual)
            }
            ("init" | "continue", _) => (handler.into(), Weight::Minor),
            (_, Some(origin)) => (format!("{handler}, {origin}"), Weight::Usual),
            (_, None) => (handler.into(), Weight::Usual),
        }
    }

    pub(super) fn handle_deleted(&mut self, server: String) {
        self.deleted.insert(server);
    }

    /// Records that the next commit of a server has the handler with this `line`.
    pub(super) fn will_store_handler(&mut self, line: &Line, is_reading: bool) {
        let mut unstored = Unstored::new(&line.who, &line.action);
        if is_reading && line.effects.is_empty() {
            // The commit has what earlier handlers have changed, or the receipt of a call with an id.
            unstored.text = match self.unstored.remove(&line.who.name) {
                Some(earlier) if earlier.has_change => earlier.text,
                Some(_) | None => {
                    unstored.has_change = false;
                    format!("the reply of {}", line.action)
                }
            };
        }
        self.will_store(&line.who.name, unstored);
    }

    pub(super) fn will_store(&mut self, writer: &str, unstored: Unstored) {
        self.unstored.insert(writer.into(), unstored);
    }

    pub(super) fn take_unstored(&mut self, writer: &str) -> Option<Unstored> {
        self.unstored.remove(writer)
    }

    /// Returns `true` if this step of the job has done its work for the first time.
    pub(super) fn end_step(&mut self, job: &str, step: &str) -> bool {
        self.done_steps.insert((job.into(), step.into()))
    }

    pub(super) fn lose_reply(&mut self, who: &Who, step: &str, harm: Harm) {
        self.lost_steps
            .insert((who.name.clone(), step.into()), harm);
    }

    pub(super) fn take_lost_reply(&mut self, who: &Who, step: &str) -> Option<Harm> {
        self.lost_steps.remove(&(who.name.clone(), step.into()))
    }
}
