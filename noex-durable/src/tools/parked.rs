//! `ParkedMessage`: a durable message or a timer that noex or an operator has set aside.

use std::time::SystemTime;

use noex_core::codec::decode_value;
use noex_gen_server::Every;
use noex_gen_server::durable::{schedule_of, stored_cast_of};
use serde::Deserialize;

use super::message_filter::MessageFilter;
use super::shown::Shown;
use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::auxiliary_tables::{MessageList, RowVerdict};
use crate::backend::{Key, StoreError};
use crate::messages::{MessageSource, ServerId, awaits_release};
use crate::store::Store;

/// The size in bytes after which the text of a cast is cut.
const CAST_SIZE_MAX: usize = 4 << 10;

/// A durable message or timer that has been parked, which means set aside as a dead letter. Later
/// messages from the same sender to the same receiver wait behind it.
///
/// If the message was parked because it kept failing, noex tries it about hourly. If it was parked
/// by an operator or after crashes, it is not retried until you call [`Store::retry`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParkedMessage {
    /// The receiving server.
    pub receiver: ServerId,
    /// The message's sender, or the name of the timer.
    pub source: MessageSource,
    /// The number of failed attempts. This is 0 if an operator parked the message before any
    /// failure.
    pub failures: u32,
    /// The cause of the last failure, or an empty string if there is none.
    pub error: String,
    /// The time at which the message was sent. For a timer, this is the due time.
    pub since: SystemTime,
    /// The cast and its arguments, as human-readable text, truncated to 4 KiB.
    pub cast: String,
    /// The timer's schedule, if this is a recurring timer.
    pub every: Option<Every>,
    #[doc(hidden)]
    pub id: MessageId,
}

impl Store {
    /// Lists up to 256 parked messages and timers for the servers with the protocol name `kind`,
    /// ordered by receiver. To get the next page, pass the last entry as `after`. An empty page
    /// marks the end. [`backlog`](Self::backlog) shows which kinds have parked messages, and
    /// [`messages`](Self::messages) also lists messages that are not parked.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer.
    ///
    /// # Examples
    /// ```
    /// use noex::store::{Store, StoreError};
    ///
    /// async fn retry_all(store: &Store) -> Result<(), StoreError> {
    ///     let mut page = store.parked("account", None).await?;
    ///     while !page.is_empty() {
    ///         for message in &page {
    ///             println!("{} to {}: {}", message.cast, message.receiver, message.error);
    ///             store.retry(message).await?;
    ///         }
    ///         page = store.parked("account", page.last()).await?;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub async fn parked(
        &self,
        kind: &str,
        after: Option<&ParkedMessage>,
    ) -> Result<Vec<ParkedMessage>, StoreError> {
        let list = MessageList {
            kind: kind.into(),
            is_parked_only: true,
            after: after.map(|last| (last.receiver.key.clone(), last.id.clone())),
        };
        let rows = self.backend().auxiliary().list_messages(&list).await?;
        let rows = rows
            .iter()
            .map(|(to, message)| ParkedMessage::new(&to.key, message));
        Ok(rows.collect())
    }

    /// Retries a parked message within about a second. If the message keeps failing, it is retried
    /// with backoff and eventually parked again.
    ///
    /// Returns `false`, and changes nothing, if the message is no longer parked.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer. The operation may still
    /// have taken effect.
    pub async fn retry(&self, message: &ParkedMessage) -> Result<bool, StoreError> {
        self.settle(message, RowVerdict::Retry).await
    }

    /// Removes a parked message, so that later messages from its sender are handled. The sender is
    /// not notified. However, if the message is a job, its `then` handler receives `GaveUp`.
    ///
    /// Returns `false`, and changes nothing, if the message is no longer parked.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer. The operation may still
    /// have taken effect.
    pub async fn discard(&self, message: &ParkedMessage) -> Result<bool, StoreError> {
        let Some(id) = message.id.job_id() else {
            return self.settle(message, RowVerdict::Discard).await;
        };
        // A trial may have given the job another row since it was listed.
        let job = MessageFilter::new(&message.receiver.kind).job(id).parked();
        Ok(self.discard_messages(&job).await? > 0)
    }

    async fn settle(
        &self,
        message: &ParkedMessage,
        verdict: RowVerdict,
    ) -> Result<bool, StoreError> {
        let key = Key::new(message.receiver.kind.as_str(), message.receiver.key.clone());
        let tables = self.backend().auxiliary();
        Ok(tables.settle(&[(key, message.id.clone())], verdict).await? > 0)
    }
}

impl ParkedMessage {
    /// Describes a stored row, whether or not it is parked.
    #[doc(hidden)]
    #[must_use]
    pub fn new(receiver: &Key, message: &Message) -> Self {
        Self {
            receiver: ServerId {
                kind: (*receiver.kind).into(),
                key: receiver.key.clone(),
            },
            source: MessageSource::of(&message.id),
            failures: failures_of(message),
            error: message.cause().unwrap_or_default().into(),
            since: message
                .since
                .to_system_time()
                .unwrap_or(SystemTime::UNIX_EPOCH),
            cast: cast_of(&stored_cast_of(&message.data)).line(CAST_SIZE_MAX),
            // Damaged data is shown in `cast`.
            every: schedule_of(&message.data).unwrap_or_default(),
            id: message.id.clone(),
        }
    }
}

/// Returns how often the handling of a row has really failed.
pub(super) fn failures_of(row: &Message) -> u32 {
    // The attempt of a job is stored as a failure when it begins. An operator may have parked it since.
    if row.has_open_attempt() {
        return row.failures.saturating_sub(1);
    }
    // So is the wait for a later release.
    if awaits_release(row.error.as_deref()) {
        return row.failures.saturating_sub(1);
    }
    // A parked row is stored with at least one failure, but only a real one has an error.
    if row.failures > 1 || row.error.is_some() {
        row.failures
    } else {
        0
    }
}

/// Returns the cast in the data of a message, or else the bytes.
fn cast_of(data: &[u8]) -> Shown {
    #[derive(Deserialize)]
    struct Data {
        cast: Shown,
    }
    match decode_value(data) {
        Ok(Data { cast }) => cast,
        Err(_invalid) => Shown::of(data),
    }
}
