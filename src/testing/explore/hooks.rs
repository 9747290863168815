//! How handlers, jobs, calls and the store reach the director: each hook adds to the story, and
//! asks the script for a fault.

use std::sync::Arc;
use std::time::Duration;

use noex_core::Pid;
use noex_core::explorer::{BegunAttempt, COMMITS, CONTINUES, DELETES, Explorer, StepFault};
use noex_core::testing::WallClock;
use noex_durable::backend::auxiliary::Message;
use noex_durable::backend::{Commit, Key, is_state};

use super::director::{Actor, CLIENT, Director, State, current_node};
use super::plan::{Failing, Harm};
use super::script::{Name, Verdict};
use super::site::Place;
use super::story::{Line, Weight};
use super::words::{function_of, harm_to, harm_to_commit, method_of, row_of};
use crate::simulated_store::{Fate, Interceptor};

/// The beginning of the protocol names of noex's own servers.
const OWN: &str = "noex.";

/// After this time, a node has repeated a commit that the store has lost.
const COMMIT_RETRY_TIME: Duration = Duration::from_secs(1);

/// The longest back-off of a job.
const BACKOFF_MAX: Duration = Duration::from_mins(5);

/// A job gives up after this long without a new step, whatever its options say.
const OUTAGE_MAX: Duration = Duration::from_hours(24);

/// Shows the commits of the store to a director.
pub(super) struct StoreHooks(pub(super) Arc<Director>, pub(super) WallClock);

impl Explorer for Director {
    fn row_taken(&self, lane: &[u8]) {
        self.during_run(|state| state.taken_row = Some(row_of(lane)));
    }

    fn handler_begins(&self, pid: Pid, server: String, message: &str) {
        self.during_run(|state| {
            let row = state.taken_row.take();
            if server.starts_with(OWN) {
                return;
            }
            let (method, arguments) = method_of(message);
            let (text, weight) = match (message, row) {
                ("init", _) if state.deleted.remove(&server) => {
                    ("init: it is created again".into(), Weight::Usual)
                }
                ("init" | "continue", _) => (method.clone(), Weight::Minor),
                (_, Some(row)) => (format!("{method}{arguments}, {row}"), Weight::Usual),
                (_, None) => (format!("{method}{arguments}"), Weight::Usual),
            };

            let line = state.tell(&server, &method, text, weight);
            let actor = Actor {
                name: server.clone(),
                line: Some(line),
                attempt: None,
            };
            if weight == Weight::Usual {
                state.meet_as(&actor, &method, Place::Handler);
            }
            state.set_actor(actor);
            state.handlers.insert(pid, (state.now(), line));
        });
    }

    fn handler_ends(&self, pid: Pid) {
        self.during_run(|state| {
            if let Some((_, line)) = state.handlers.remove(&pid) {
                state.changed_at = state.now();
                state.will_store(line);
            }
        });
    }

    fn did(&self, effect: String) {
        self.during_run(|state| {
            let actor = state.actor();
            let Some(number) = actor.line else {
                return;
            };
            match &*effect {
                DELETES => _ = state.deleted.insert(actor.name),
                COMMITS => state.will_store(number),
                CONTINUES if state.story.line(number).action == "init" => return,
                _ => {}
            }
            state.story.line(number).effects.push(effect);
        });
    }

    fn call_begins(&self, protocol: &str) -> Option<Duration> {
        if current_node().as_deref() != Some(CLIENT) {
            return None;
        }
        self.during_run(|state| {
            let call = format!("a call to {protocol}");
            let harm = state.disturb(&state.actor(), &call, Place::Call)?;
            Some(harm.time())
        })
    }

    fn attempt_begins(&self, attempt: BegunAttempt) -> Option<Duration> {
        self.during_run(|state| {
            let number = attempt.number;
            let actor = Actor {
                name: format!("{} of {}", attempt.function, attempt.owner),
                line: None,
                attempt: Some(attempt),
            };
            let text = format!("attempt {number} begins");
            let weight = match number {
                1 => Weight::Minor,
                _ => Weight::Usual,
            };
            state.tell(&actor.name, "another attempt", text, weight);

            let harm = state.disturb(&actor, "the attempt", Place::Attempt);
            state.set_actor(actor);
            harm.map(Harm::time)
        })
    }

    fn step_begins(&self, name: &str) -> Option<StepFault> {
        self.during_run(|state| {
            let actor = state.actor();
            let place = Place::Step(actor.give_up_time());
            let step = format!("step {name:?}");
            match state.disturb(&actor, &step, place)? {
                Harm::Delay(delay) => Some(StepFault::Delay(delay)),
                Harm::Fail(Failing::Refused, _) => Some(StepFault::Refused),
                harm @ Harm::Fail(..) => {
                    state.lost_steps.insert((actor.name, step), harm);
                    Some(StepFault::ReplyLost)
                }
                Harm::CrashBefore | Harm::CrashAfter | Harm::Node(..) => None,
            }
        })
    }

    fn step_ends(&self, name: &str, outcome: Result<String, String>) {
        self.during_run(|state| {
            let actor = state.actor();
            let Some(attempt) = &actor.attempt else {
                return;
            };
            let step = format!("step {name:?}");
            let is_first = state.begun_steps.insert((attempt.job.clone(), name.into()));
            let has_run = if is_first { "" } else { " has run again, and" };
            let text = match outcome {
                Ok(value) if value == "()" => format!("{step}{has_run} is done"),
                Ok(value) => format!("{step}{has_run} returns {value}"),
                Err(error) => format!("{step}{has_run} fails: {error}"),
            };
            match state.lost_steps.remove(&(actor.name.clone(), step.clone())) {
                Some(harm) => state.tell(&actor.name, &step, harm_to(&step, harm), Weight::Fault),
                None => state.tell(&actor.name, &step, text, Weight::Usual),
            };
            (state.unstored).insert(attempt.kind.to_string(), (actor.name, step));
        });
    }

    fn attempt_ends(&self, outcome: Option<Result<(), String>>) -> Option<Duration> {
        self.during_run(|state| {
            let actor = state.actor();
            let attempt = actor.attempt.as_ref()?;
            let number = attempt.number;
            let (end, text, weight) = match &outcome {
                Some(Ok(())) => ("its end", "ends".into(), Weight::Usual),
                // The story has the failure of a step.
                Some(Err(error)) if error.starts_with("step \"") && !error.contains("within") => {
                    ("its failure", String::new(), Weight::Minor)
                }
                Some(Err(error)) => {
                    let text = format!("attempt {number} fails: {error}");
                    ("its failure", text, Weight::Usual)
                }
                None => {
                    let text = format!("attempt {number} is interrupted");
                    ("its interruption", text, Weight::Usual)
                }
            };
            state.tell(&actor.name, end, text, weight);
            (state.unstored).insert(attempt.kind.to_string(), (actor.name.clone(), end.into()));

            outcome?.err()?;
            if !state.script.is_doomed(&attempt.job) {
                return state.script.late_retries.remove(&attempt.job);
            }
            // The attempts of an outage of hours would only repeat this one.
            state.extend_faults(state.now() + actor.give_up_time()?);
            attempt.give_up_after.filter(|_| attempt.attempts.is_none())
        })
    }
}

impl Interceptor for StoreHooks {
    fn sent(&mut self, node: &str, batch: &[Commit]) -> Fate {
        let Self(director, clock) = self;
        if node == CLIENT {
            return Fate::Usual;
        }
        let harm = director.during_run(|state| {
            for Commit { row, .. } in batch.iter().filter(|commit| is_state(&commit.row.key.kind)) {
                if let Some(alarm) = row.due {
                    let delay = alarm.to_duration().saturating_sub(clock.now());
                    state.moments.insert(state.now() + delay);
                }
                if let Some(harm) = state.disturb_commit(&row.key) {
                    return Some(harm);
                }
            }
            None
        });
        match harm {
            None => Fate::Usual,
            Some(Harm::CrashAfter) => Fate::Unanswered,
            Some(_) => Fate::Lost,
        }
    }

    fn delay(&mut self, to: &Key, row: &Message) -> Option<Duration> {
        let Self(director, clock) = self;
        if to.kind.starts_with(OWN) || row.failures > 0 {
            return None;
        }
        director.during_run(|state| {
            let due = state.now() + row.due.time().to_duration().saturating_sub(clock.now());
            state.moments.insert(due);
            state.changed_at = state.now();

            let name = Name {
                actor: &format!("{} {:?}", to.kind, to.key),
                action: &row_of(&row.id.lane),
                job: None,
            };
            let harm = state.meet(name, Place::Row, due).harm()?;
            state.tell(name.actor, "", harm_to(name.action, harm), Weight::Fault);
            Some(harm.time())
        })
    }
}

impl State {
    /// Returns the fault that strikes `actor` here, if any, and adds it to the story.
    pub(super) fn disturb(&mut self, actor: &Actor, action: &str, place: Place) -> Option<Harm> {
        let verdict = self.meet_as(actor, action, place);
        let harm = verdict.harm()?;
        let (action, text, weight) = match (harm, place) {
            _ if verdict == Verdict::InBurst => (action, format!("{action} fails"), Weight::Usual),
            // This fault is added to the story when the step ends.
            (Harm::Fail(Failing::ReplyLost, _), Place::Step(_)) => return Some(harm),
            (Harm::Fail(..), _) => (action, harm_to(action, harm), Weight::Fault),
            (Harm::Delay(_), _) => ("", harm_to(action, harm), Weight::Fault),
            (Harm::CrashBefore | Harm::CrashAfter | Harm::Node(..), _) => return Some(harm),
        };
        self.tell(&actor.name, action, text, weight);
        Some(harm)
    }

    fn meet_as(&mut self, actor: &Actor, action: &str, place: Place) -> Verdict {
        let name = Name {
            actor: &actor.name,
            action,
            job: actor.attempt.as_ref().map(|attempt| &*attempt.job),
        };
        self.meet(name, place, self.now())
    }

    /// Records that the next commit of a server has the handler with this `line`.
    fn will_store(&mut self, line: usize) {
        let Line { actor, action, .. } = self.story.line(line).clone();
        self.unstored.insert(actor.clone(), (actor, action));
    }

    fn disturb_commit(&mut self, key: &Key) -> Option<Harm> {
        let function = function_of(&key.kind);
        let writer = match function {
            Some(_) => key.kind.to_string(),
            None => format!("{} {:?}", key.kind, key.key),
        };
        let (actor, action) = match (self.unstored.remove(&writer), function) {
            (Some(unstored), _) => unstored,
            (None, Some(function)) => (function.into(), "the start of an attempt".into()),
            (None, None) => (writer.clone(), "a change".into()),
        };

        let name = Name {
            actor: &actor,
            action: &action,
            job: None,
        };
        self.changed_at = self.now();
        let harm = self.meet(name, Place::Commit, self.now()).harm()?;
        self.recover_after(COMMIT_RETRY_TIME);
        self.tell(&actor, "", harm_to_commit(&action, harm), Weight::Fault);
        if !harm.hits_node() {
            // The node sends the commit again.
            self.unstored.insert(writer, (actor, action));
        }
        Some(harm)
    }
}

impl Actor {
    /// Returns about how long its job fails before it gives up, if it can.
    pub(super) fn give_up_time(&self) -> Option<Duration> {
        let attempt = self.attempt.as_ref()?;
        let backoffs = attempt.attempts.map(|attempts| {
            let doubling = Duration::from_secs(1 << attempts.min(31));
            doubling.min(BACKOFF_MAX * attempts)
        });
        let time = backoffs.into_iter().chain(attempt.give_up_after).min()?;
        Some(time.min(OUTAGE_MAX))
    }
}
