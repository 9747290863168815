//! How jobs, stored rows and commits reach the director: each hook adds to the story, and
//! asks the script for a fault.

use std::sync::Arc;
use std::time::Duration;

use noex_core::testing::WallClock;
use noex_durable::backend::auxiliary::{Message, MessageId};
use noex_durable::backend::{Commit, Key, is_state};
use noex_durable::explorer::{BegunAttempt, JobExplorer, StepFault};

use super::director::{Actor, CLIENT, Director, OWN, State, Unstored, current_node};
use super::plan::{Failing, Harm};
use super::script::{Name, Verdict};
use super::site::Place;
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
        self.during_run(|state| state.taken_row = Some(row_of(row)));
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
            actor.attempt = Some(attempt);
            state.story.has_jobs = true;
            let text = format!("attempt {number} begins");
            let weight = match number {
                1 => Weight::Minor,
                _ => Weight::Usual,
            };
            state.tell(&actor.who, "another attempt", text, weight);

            let harm = state.disturb(&actor, "the attempt", Place::Attempt);
            state.set_actor(actor);
            harm.map(Harm::time)
        })
    }

    fn step_begins(&self, name: &str) -> Option<StepFault> {
        self.during_run(|state| {
            let actor = state.actor();
            state.set_actor(Actor {
                has_failed_step: false,
                ..actor.clone()
            });
            let place = Place::Step(actor.give_up_time());
            let step = format!("step {name:?}");
            match state.disturb(&actor, &step, place)? {
                Harm::Delay(delay) => Some(StepFault::Delay(delay)),
                Harm::Fail(Failing::Refused, _) => {
                    state.set_actor(Actor {
                        has_failed_step: true,
                        ..actor
                    });
                    Some(StepFault::Refused)
                }
                harm @ Harm::Fail(..) => {
                    state.lost_steps.insert((actor.who.name, step), harm);
                    Some(StepFault::ReplyLost)
                }
                Harm::CrashBefore | Harm::CrashAfter | Harm::Node(..) | Harm::Kill => None,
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
            let lost = state
                .lost_steps
                .remove(&(actor.who.name.clone(), step.clone()));
            state.set_actor(Actor {
                has_failed_step: outcome.is_err() || lost.is_some(),
                ..actor.clone()
            });
            let text = match outcome {
                Ok(value) if value == "()" => format!("{step}{has_run} is done"),
                Ok(value) => format!("{step}{has_run} returns {value}"),
                Err(error) => format!("{step}{has_run} fails: {error}"),
            };
            match lost {
                Some(harm) => state.tell(&actor.who, &step, harm_to(&step, harm), Weight::Fault),
                None => state.tell(&actor.who, &step, text, Weight::Usual),
            };
            (state.unstored).insert(attempt.kind.to_string(), Unstored::new(&actor.who, &step));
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
            (state.unstored).insert(attempt.kind.to_string(), Unstored::new(&actor.who, end));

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
                    state.see_timer(clock.now(), delay);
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
            state.see_timer(clock.now(), due - state.now());
            state.changed_at = state.now();

            let name = Name {
                actor: &format!("{} {:?}", to.kind, to.key),
                action: &row_of(&row.id),
                job: None,
            };
            let harm = state.meet(name, &current_node(), Place::Row, due).harm()?;
            state.tell(
                &Who::new(name.actor, ""),
                "",
                harm_to(name.action, harm),
                Weight::Fault,
            );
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
            (Harm::CrashBefore | Harm::CrashAfter | Harm::Node(..) | Harm::Kill, _) => {
                return Some(harm);
            }
        };
        self.tell(&actor.who, action, text, weight);
        Some(harm)
    }

    fn meet_as(&mut self, actor: &Actor, action: &str, place: Place) -> Verdict {
        let name = Name {
            actor: &actor.who.name,
            action,
            job: actor.attempt.as_ref().map(|attempt| &*attempt.job),
        };
        self.meet(name, &current_node(), place, self.now())
    }

    /// Records that the next commit of a server has the handler with this `line`.
    pub(super) fn will_store(&mut self, line: usize, is_reading: bool) {
        let now = self.now();
        let line = self.story.line(line);
        self.activity.add(line.who.does(&line.action), now);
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
        self.unstored.insert(line.who.name.clone(), unstored);
    }

    fn disturb_commit(&mut self, key: &Key) -> Option<Harm> {
        let function = function_of(&key.kind);
        let writer = match function {
            Some(_) => key.kind.to_string(),
            None => format!("{} {:?}", key.kind, key.key),
        };
        let node = current_node();
        let unstored = match (self.unstored.remove(&writer), function) {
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
        self.changed_at = self.now();
        let harm = self.meet(name, &node, Place::Commit, self.now()).harm()?;
        self.recover_after(COMMIT_RETRY_TIME);
        self.tell(
            &unstored.who,
            "",
            harm_to_commit(&unstored.text, harm),
            Weight::Fault,
        );
        if !harm.hits_node() {
            // The node sends the commit again.
            self.unstored.insert(writer, unstored);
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
