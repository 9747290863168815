//! `Conditions` and `Listed`: what the dashboard and `noex store` ask for, and what they show of a
//! row. Each of them only adds its own form of JSON. This is not part of the public API.

use noex_gen_server::durable::stored_cast_of;
use serde::Deserialize;
use serde_json::{Value, json};

use super::waiting::retry_time;
use super::{KeyPattern, MessageFilter, MessageStatus, WaitingMessage};
use crate::backend::auxiliary::Message;
use crate::backend::auxiliary_tables::AuxiliaryTables;
use crate::backend::{Key, MessageRef, StoreError, StoredTime, json_of, last_run_in};
use crate::jobs::{JobRow, with_first_steps};

/// The conditions of a [`MessageFilter`], as a person has written them. A mistyped name is refused,
/// because the filter would select more without it.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "the methods of the filter have them")]
#[expect(clippy::exhaustive_structs, reason = "only the tools of noex use it")]
pub struct Conditions {
    pub kind: String,
    pub id: Option<String>,
    pub receiver: Option<String>,
    pub sender: Option<String>,
    pub sender_key: Option<String>,
    pub timer: Option<String>,
    pub cast: Option<String>,
    pub error: Option<String>,
    pub job: Option<String>,
    #[serde(default)]
    pub parked: bool,
    #[serde(default)]
    pub running: bool,
    #[serde(default)]
    pub retried: bool,
    /// The `up_to` of a count. It leaves out the messages that were sent after it.
    pub up_to: Option<u64>,
    /// The `next` of the previous answer.
    pub after: Option<String>,
}

/// A message, a timer or a job in a list.
#[derive(Debug)]
pub struct Listed {
    /// What programs see of it.
    pub message: WaitingMessage,
    /// Names it in a later request.
    pub id: MessageRef,
    /// See [`WaitingMessage::since`].
    pub since: StoredTime,
    /// The time of the next attempt after a failure. A parked row can have one too.
    pub retry_at: Option<StoredTime>,
    /// When a recurring timer has last rung.
    pub last_run: Option<StoredTime>,
    row: Message,
}

impl Conditions {
    /// Returns the filter. `pattern` reads a key.
    ///
    /// # Errors
    /// [`StoreError::Codec`] if `job` or `id` is not valid.
    pub fn filter(&self, pattern: fn(&str) -> KeyPattern) -> Result<MessageFilter, StoreError> {
        let mut filter = MessageFilter::new(&self.kind);
        if let Some(id) = &self.job {
            let invalid = |_cause| StoreError::Codec("`job` is not the id of a job".into());
            filter = filter.job(id.trim().parse().map_err(invalid)?);
        }
        if let Some(id) = &self.id {
            let invalid = || StoreError::Codec("`id` is not the id of a message".into());
            filter = filter.id(MessageRef::parse(id).ok_or_else(invalid)?);
        }
        if let Some(error) = &self.error {
            filter = filter.error(error);
        }

        Ok(MessageFilter {
            receiver: self.receiver.as_deref().map(pattern),
            sender_kind: self.sender.clone(),
            sender_key: self.sender_key.as_deref().map(pattern),
            timer: self.timer.clone(),
            cast: self.cast.clone(),
            is_parked_only: self.parked,
            is_running_only: self.running,
            is_retried_only: self.retried,
            up_to: self.up_to,
            ..filter
        })
    }
}

impl Listed {
    /// Describes a row. A job only has the steps that are in that row.
    #[must_use]
    pub fn new(receiver: &Key, row: &Message) -> Self {
        let message = WaitingMessage::new(receiver, row);
        let is_retried = matches!(message.status, MessageStatus::RetryAt(_))
            || row.has_trials() && !row.has_open_attempt();
        Self {
            id: message.position(),
            message,
            since: row.since,
            retry_at: is_retried.then_some(retry_time(row)),
            last_run: last_run_in(&row.data),
            row: row.clone(),
        }
    }

    /// Like [`new`](Self::new), with the first steps of a job wherever they are.
    ///
    /// # Errors
    /// Those of `tables`.
    pub async fn read(
        tables: &dyn AuxiliaryTables,
        receiver: &Key,
        row: &Message,
    ) -> Result<Self, StoreError> {
        let row = with_first_steps(tables, receiver, row.clone()).await?;
        Ok(Self::new(receiver, &row))
    }

    /// Returns the cast and its arguments.
    #[must_use]
    pub fn cast(&self) -> Value {
        let data = json_of(&stored_cast_of(&self.row.data));
        data.get("cast").cloned().unwrap_or(data)
    }

    /// Returns the name and the value of each step, if this is a job that is not damaged.
    #[must_use]
    pub fn steps(&self) -> Vec<Value> {
        let mut steps = Vec::new();
        if let Ok(job) = JobRow::decode(&self.row) {
            for (name, value) in job.steps_in_row() {
                steps.push(json!({ "name": name, "value": json_of(value) }));
            }
        }
        steps
    }

    /// Returns the times of the attempts and steps of a job, as in its summary.
    #[must_use]
    pub fn times(&self) -> Value {
        let Ok(job) = JobRow::decode(&self.row) else {
            return Value::Null;
        };
        let trail = job.data.trail;
        json!({
            "began": trail.began, "failures": trail.failures, "attempts": trail.attempts,
            "steps": trail.steps, "first_error": trail.first_error,
        })
    }
}
