//! `WaitingMessage`: a durable message or a timer in the store, and what an operator can do with it.

use std::time::SystemTime;

use noex_gen_server::Every;

use super::job_info::JobInfo;
use super::listing::Listed;
use super::message_filter::MessageFilter;
use super::parked::{ParkedMessage, failures_of};
use super::selection::Selection;
use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::{JobState, Key, MessageRef, StoreError, StoredTime, last_run_in};
use crate::messages::{MessageSource, ServerId, awaits_release, cast_name};
use crate::store::Store;

/// A durable message, a timer or a job that has not been handled yet. Returned by
/// [`Store::messages`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitingMessage {
    /// The receiving server.
    pub receiver: ServerId,
    /// The message's sender, the name of the timer, or the owner of the job.
    pub source: MessageSource,
    /// The message's status, which indicates when the next attempt will happen.
    pub status: MessageStatus,
    /// The time at which the message was sent. For a timer, this is the due time.
    pub since: SystemTime,
    /// The name of the cast's method, such as `send_mail`. It is `None` if the data is damaged, or
    /// if the cast is not a variant of an enum.
    pub method: Option<String>,
    /// The cast and its arguments, as human-readable text, truncated to 4 KiB.
    pub cast: String,
    /// The timer's schedule, if this is a recurring timer.
    pub every: Option<Every>,
    /// When a recurring timer last fired.
    pub last_run: Option<SystemTime>,
    /// The number of failed attempts.
    pub failures: u32,
    /// The cause of the last failure.
    pub error: Option<String>,
    /// The job's ID and steps, if the message is a job.
    pub job: Option<JobInfo>,
    id: MessageId,
}

/// The status of a [`WaitingMessage`], which indicates when the next attempt to handle it will
/// happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MessageStatus {
    /// The message has not failed. It is waiting for the receiver to handle it, is queued behind an
    /// earlier message from the same sender, or is a timer that is not due yet. The handler may
    /// already be running.
    Waiting,
    /// The message has failed, and is retried at or after this time. The time equals
    /// [`since`](WaitingMessage::since) if an operator skipped the backoff, or if the message is
    /// only waiting for its turn under a per-key limit or rate.
    RetryAt(SystemTime),
    /// The message is [set aside](ParkedMessage) as a dead letter. It keeps this status while noex
    /// tries it about hourly. If a parked message has no failures, an operator parked it manually.
    Parked,
    /// The message is a job, and an attempt has started. If the job's node crashes, the status
    /// stays `Running` until another node takes over the job.
    Running,
}

impl MessageStatus {
    pub(super) fn of(row: &Message) -> Self {
        if row.is_parked() {
            Self::Parked
        } else if row.id.job_state(row.due) == Some(JobState::Running) {
            Self::Running
        } else if (failures_of(row) > 0 || awaits_release(row.error.as_deref()))
            && let Some(time) = retry_time(row).to_system_time()
        {
            Self::RetryAt(time)
        } else {
            Self::Waiting
        }
    }
}

pub(super) fn retry_time(row: &Message) -> StoredTime {
    if row.due.has_time() {
        row.due.time()
    } else {
        row.since
    }
}

impl Store {
    /// Lists up to 256 of the messages and timers that `filter` selects, ordered by receiver, then
    /// by source, and then by the order in which they were sent. To get the next page, pass the
    /// last entry as `after`. An empty page marks the end.
    ///
    /// Any method that takes a filter may scan all messages for the filter's `kind`, unless the
    /// filter specifies a receiver or selects only parked messages. These methods keep one page in
    /// memory at a time. Methods that modify messages may also keep the IDs of the selected rows in
    /// memory.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer, or [`StoreError::Codec`]
    /// if a key in the filter can't be encoded.
    ///
    /// # Examples
    /// ```
    /// use noex::store::{MessageFilter, Store, StoreError};
    ///
    /// async fn print_all(store: &Store) -> Result<(), StoreError> {
    ///     let filter = MessageFilter::new("account").receiver(7);
    ///     let mut page = store.messages(&filter, None).await?;
    ///     while !page.is_empty() {
    ///         for message in &page {
    ///             println!("{} from {}: {:?}", message.cast, message.source, message.status);
    ///         }
    ///         page = store.messages(&filter, page.last()).await?;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub async fn messages(
        &self,
        filter: &MessageFilter,
        after: Option<&WaitingMessage>,
    ) -> Result<Vec<WaitingMessage>, StoreError> {
        let selection = self.select(filter).await?;
        let mut pages = selection.pages(after.map(WaitingMessage::position));
        let mut messages = Vec::new();
        while messages.is_empty()
            && let Some(page) = pages.next().await?
        {
            for (receiver, row) in page {
                let listed = Listed::read(self.backend().auxiliary(), &receiver, &row).await?;
                messages.push(listed.message);
            }
        }
        Ok(messages)
    }

    /// Counts the messages and timers that `filter` selects.
    ///
    /// # Errors
    /// Fails with the same errors as [`messages`](Self::messages).
    pub async fn count_messages(&self, filter: &MessageFilter) -> Result<u64, StoreError> {
        let selection = self.select(filter).await?;
        Ok(selection.count().await?.count)
    }

    /// Parks the messages and timers that `filter` selects, and aborts their running handlers.
    /// Later messages from the same senders wait until the parked messages are retried or
    /// discarded. For messages that are already parked, this ends the hourly attempts.
    ///
    /// This method waits a few seconds for the receivers, and then returns how many of the selected
    /// messages are parked. Messages that were handled in the meantime are not counted.
    ///
    /// Side effects that an aborted handler caused outside its commit, such as a request to another
    /// service, are not rolled back.
    ///
    /// Like discarding, parking doesn't affect messages or jobs that are added while it runs, but
    /// does affect new matching timers.
    ///
    /// # Errors
    /// Fails with the same errors as [`messages`](Self::messages), and with
    /// [`StoreError::Unavailable`] if jobs keep restarting. Some of the messages may have been
    /// parked.
    pub async fn park_messages(&self, filter: &MessageFilter) -> Result<u64, StoreError> {
        self.select(filter).await?.park().await
    }

    /// Retries the parked messages that `filter` selects, and returns the number of these messages.
    /// The retries happen within about a second.
    ///
    /// Retrying a job after its [`safe_until`](crate::JobInfo::safe_until) time can repeat a side
    /// effect. This method does not check that time.
    ///
    /// # Errors
    /// Fails with the same errors as [`messages`](Self::messages). Some of the messages may have
    /// been retried.
    pub async fn retry_messages(&self, filter: &MessageFilter) -> Result<u64, StoreError> {
        self.select(filter).await?.retry().await
    }

    /// Like [`retry_messages`](Self::retry_messages), but also skips the backoff of failed messages
    /// that are waiting for a retry. Their failure counts are not reset.
    ///
    /// # Errors
    /// Fails with the same errors as [`messages`](Self::messages). Some of the messages may have
    /// been retried.
    pub async fn retry_messages_now(&self, filter: &MessageFilter) -> Result<u64, StoreError> {
        self.select(filter).await?.retry_now().await
    }

    /// Removes the messages and timers that `filter` selects, and aborts their running handlers.
    /// Their senders are not notified. However, if a job is removed, its `then` handler
    /// receives `GaveUp`. Messages that are not parked yet are [parked](Self::park_messages) first,
    /// which takes a few seconds.
    ///
    /// Returns the number of removed messages. None of the removed messages has changed its
    /// receiver's state. A message that is handled in the meantime is not counted.
    ///
    /// # Errors
    /// Fails with the same errors as [`messages`](Self::messages). Some of the messages may have
    /// been removed, and others parked.
    ///
    /// # Cancel safety
    /// If the future is dropped, some of the messages may stay parked. Discard them again, or
    /// [retry](Self::retry_messages) them.
    pub async fn discard_messages(&self, filter: &MessageFilter) -> Result<u64, StoreError> {
        self.select(filter).await?.discard().await
    }

    /// Like [`discard_messages`](Self::discard_messages), but no `then` handler runs for the
    /// removed jobs. Use this method if the owners must not react, for example because the jobs
    /// had already finished before the store was restored from a backup.
    ///
    /// # Errors
    /// Fails with the same errors as [`discard_messages`](Self::discard_messages).
    pub async fn discard_messages_silently(
        &self,
        filter: &MessageFilter,
    ) -> Result<u64, StoreError> {
        let mut selection = self.select(filter).await?;
        selection.tell_no_owner();
        selection.discard().await
    }

    async fn select(&self, filter: &MessageFilter) -> Result<Selection<'_>, StoreError> {
        Selection::new(self.backend().auxiliary(), filter).await
    }
}

impl WaitingMessage {
    /// Describes a stored row.
    #[doc(hidden)]
    #[must_use]
    pub fn new(receiver: &Key, message: &Message) -> Self {
        let described = ParkedMessage::new(receiver, message);
        Self {
            receiver: described.receiver,
            source: described.source,
            status: MessageStatus::of(message),
            since: described.since,
            method: cast_name(&message.data),
            cast: described.cast,
            every: described.every,
            last_run: last_run_in(&message.data).and_then(StoredTime::to_system_time),
            failures: described.failures,
            error: message.cause().map(Into::into),
            job: JobInfo::of(message),
            id: described.id,
        }
    }

    pub(super) fn position(&self) -> MessageRef {
        MessageRef(self.receiver.key.clone(), self.id.clone())
    }
}
