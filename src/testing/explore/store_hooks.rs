//! How jobs, stored rows and commits reach the director: each hook adds to the story, and
//! asks the script for a fault.

use std::sync::Arc;
use std::time::Duration;

use noex_core::testing::WallClock;
use noex_durable::backend::auxiliary::{Message, MessageId};
use noex_durable::backend::{Commit, Key, is_state};
use noex_durable::explorer::{BegunAttempt, JobExplorer, StepFault};
use noex_durable::job_function_of;

use super::director::Director;
use super::durable_work::Unstored;
use super::plan::{Failing, Harm};
use super::script::{Name, SiteVerdict};
use super::site::Place;
use super::state::{Actor, CLIENT, OWN, State, current_node};
use super::story::{Weight, Who};
use super::words::{function_of, harm_to, harm_to_commit, row_of};
use crate::simulated_store::{Fate, Interceptor};

/// After this time, a node has repeated a commit that the store has lost.
const COMMIT_RETRY_TIME: Duration = Duration::from_secs(1);

/// The longest back-off of a job.
const BACKOFF_MAX: Duration = Duration::from_mins(5);

/// A job gives up after this long without a new step, whatever its options say.
const OUTAGE_MAX: Duration = Duration::from_hours(24);

/// Shows the commits of the store to a director.
pub(super) struct StoreHooks(pub(super) Arc<Director>, pub(super) WallClock);

impl JobExplorer for Director {
    fn row_taken(&self, row: &MessageId) {
        self.during_run(|state| state.durable.set_origin(row_of(row)));
    }

    fn attempt_begins(&self, attempt: BegunAttempt) -> Option<Duration> {
        self.during_run(|state| {
            let number = attempt.number;
            let mut who = Who::new(
                format!("{} of {}", attempt.function, attempt.owner),
                current_node(),
            );
            who.owner = Some(attempt.owner.clone());
            let mut actor = Actor::new(state.story.number(who, attempt.job.clone()));
            let function = job_function_of(&attempt.kind).unwrap_or(attempt.function);
            state.versions.handle_work(function, &actor.who.node);
            actor.attempt = Some(attempt);

            let text = format!("attempt {number} begins");
            let weight = match number {
                1 => Weight::Minor,
                _ => Weight::Usual,
            };
            state.tell(&actor.who, "another attempt", text, weight);

            let harm = disturb(state, &actor, "the attempt", Place::Attempt);
            state.set_actor(actor);
            harm.map(Harm::time)
        })
    }

    fn step_is_reached(&self, name: &str) {
        let state = &mut *self.state();
        let Actor { who, attempt, .. } = state.actor();
        if let Some(attempt) = attempt {
            state.versions.handle_step(attempt.job, name, &who.node);
        }
    }

    fn step_begins(&self, name: &str) -> Option<StepFault> {
        self.during_run(|state| {
            let mut actor = state.actor();
            actor.has_failed_step = false;
            state.set_actor(actor.clone());
            let place = Place::Step(actor.give_up_time());
            let step = format!("step {name:?}");
            match disturb(state, &actor, &step, place)? {
                Harm::Delay(delay) => Some(StepFault::Delay(delay)),
                Harm::Fail(Failing::Refused, _) => {
                    actor.has_failed_step = true;
                    state.set_actor(actor);
                    Some(StepFault::Refused)
                }
                harm @ Harm::Fail(..) => {
                    state.durable.lose_reply(&actor.who, &step, harm);
                    Some(StepFault::ReplyLost)
                }
                Harm::CrashBefore | Harm::CrashAfter | Harm::Node(..) | Harm::Kill => None,
            }
        })
    }

    fn step_ends(&self, name: &str, outcome: Result<String, String>) {
        self.during_run(|state| {
            let mut actor = state.actor();
            let Some(attempt) = &actor.attempt else {
                return;
            };
            let step = format!("step {name:?}");
            let is_first = state.durable.end_step(&attempt.job, name);
            let has_run = if is_first { "" } else { " has run again, and" };
            let lost = state.durable.take_lost_reply(&actor.who, &step);
            actor.has_failed_step = outcome.is_err() || lost.is_some();
            state.set_actor(actor.clone());
            let text = match outcome {
                Ok(value) if value == "()" => format!("{step}{has_run} is done"),
                Ok(value) => format!("{step}{has_run} returns {value}"),
                Err(error) => format!("{step}{has_run} fails: {error}"),
            };
            match lost {
                Some(harm) => state.tell(&actor.who, &step, harm_to(&step, harm), Weight::Fault),
                None => state.tell(&actor.who, &step, text, Weight::Usual),
            };
            state
                .durable
                .will_store(&attempt.kind, Unstored::new(&actor.who, &step));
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
                Some(Err(_)) if actor.has_failed_step => {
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
            state.tell(&actor.who, end, text, weight);
            state
                .durable
                .will_store(&attempt.kind, Unstored::new(&actor.who, end));

            outcome?.err()?;
            if !state.script.is_doomed(&attempt.job) {
                return state.script.take_late_retry(&attempt.job);
            }
            // The attempts of an outage of hours would only repeat this one.
            state
                .outages
                .extend(state.now() + actor.give_up_time()?, state.now());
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
                    state.timeline.add_moment(state.now() + delay);
                    state.see_timer(clock.now(), delay);
                }
                if let Some(harm) = disturb_commit(state, &row.key) {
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
            state.timeline.add_moment(due);
            state.see_timer(clock.now(), due - state.now());
            state.timeline.handle_change(state.now());

            let name = Name {
                actor: &format!("{} {:?}", to.kind, to.key),
                action: &row_of(&row.id),
                job: None,
            };
            let harm = state.meet(name, &current_node(), Place::Row, due).harm()?;
            state.tell_fault(&Who::new(name.actor, ""), harm_to(name.action, harm));
            Some(harm.time())
        })
    }
}

/// Returns the fault that strikes `actor` here, if any, and adds it to the story.
pub(super) fn disturb(
    state: &mut State,
    actor: &Actor,
    action: &str,
    place: Place,
) -> Option<Harm> {
    let name = Name {
        actor: &actor.who.name,
        action,
        job: actor.attempt.as_ref().map(|attempt| &*attempt.job),
    };
    let verdict = state.meet(name, &current_node(), place, state.now());
    let harm = verdict.harm()?;
    let (action, text, weight) = match (harm, place) {
        _ if verdict == SiteVerdict::InBurst => (action, format!("{action} fails"), Weight::Usual),
        // This fault is added to the story when the step ends.
        (Harm::Fail(Failing::ReplyLost, _), Place::Step(_)) => return Some(harm),
        (Harm::Fail(..), _) => (action, harm_to(action, harm), Weight::Fault),
        (Harm::Delay(_), _) => ("", harm_to(action, harm), Weight::Fault),
        (Harm::CrashBefore | Harm::CrashAfter | Harm::Node(..) | Harm::Kill, _) => {
            return Some(harm);
        }
    };
    state.tell(&actor.who, action, text, weight);
    Some(harm)
}

/// Records that the next commit of a server has the handler with this `line`.
pub(super) fn will_store(state: &mut State, line: usize, is_reading: bool) {
    let now = state.now();
    let line = state.story.line(line);
    state.activity.add(line.who.does(&line.action), now);
    state.durable.will_store_handler(line, is_reading);
}

fn disturb_commit(state: &mut State, key: &Key) -> Option<Harm> {
    let function = function_of(&key.kind);
    let writer = match function {
        Some(_) => key.kind.to_string(),
        None => format!("{} {:?}", key.kind, key.key),
    };
    let node = current_node();
    let unstored = match (state.durable.take_unstored(&writer), function) {
        (Some(unstored), _) => unstored,
        (None, Some(function)) => {
            Unstored::new(&Who::new(function, &node), "the start of an attempt")
        }
        (None, None) => Unstored::new(&Who::new(&writer, &node), "a change"),
    };

    let name = Name {
        actor: &unstored.who.name,
        action: &unstored.action,
        job: None,
    };
    state.timeline.handle_change(state.now());
    let harm = state.meet(name, &node, Place::Commit, state.now()).harm();
    if matches!(harm, None | Some(Harm::CrashAfter)) {
        state.restarts.handle_commit(&writer);
    }
    let harm = harm?;
    state.recover_after(COMMIT_RETRY_TIME);
    state.tell_fault(&unstored.who, harm_to_commit(&unstored.text, harm));
    if !harm.hits_node() {
        // The node sends the commit again.
        state.durable.will_store(&writer, unstored);
    }
    Some(harm)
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
