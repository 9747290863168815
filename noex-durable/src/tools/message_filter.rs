//! Pure: `MessageFilter`, which says which of the waiting messages an operator means.

use std::fmt;
use std::sync::Arc;

use noex_core::id::EncodedKey;
use noex_core::key::KeyCodec;
use noex_gen_server::durable::JobId;

use super::key_pattern::KeyPattern;
use super::parked::failures_of;
use super::waiting::{MessageStatus, WaitingMessage};
use crate::backend::auxiliary::Message;
use crate::backend::{Key, MessageRef, RowLane, Source, Stage, StoreError};
use crate::jobs::{error_group, job_kind};
use crate::messages::{awaits_release, has_cast};
use crate::store::StateKey;

/// Selects durable messages, timers and jobs that are waiting in the store. Pass a filter to
/// [`Store::messages`](crate::Store::messages), or to the methods that count, park, retry and
/// discard messages. A message is selected if it meets all of the filter's conditions.
///
/// A filter doesn't refer to Rust types, so it also finds messages for casts and servers that no
/// longer exist in the program.
///
/// # Examples
/// ```
/// use noex::store::{MessageFilter, Store, StoreError};
///
/// async fn remove_faxes(store: &Store) -> Result<(), StoreError> {
///     let faxes = MessageFilter::new("mailer").cast("send_fax");
///     println!("{} are waiting", store.count_messages(&faxes).await?);
///     println!("{} were removed", store.discard_messages(&faxes).await?);
///     Ok(())
/// }
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct MessageFilter {
    pub(super) kind: Arc<str>,
    pub(super) receiver: Option<KeyPattern>,
    pub(super) sender_kind: Option<String>,
    pub(super) sender_key: Option<KeyPattern>,
    pub(super) timer: Option<String>,
    pub(super) cast: Option<String>,
    /// The group of the last error.
    pub(super) error_group: Option<String>,
    pub(super) is_failed_only: bool,
    pub(super) is_parked_only: bool,
    pub(super) is_running_only: bool,
    pub(super) is_retried_only: bool,
    pub(super) only: Option<MessageRef>,
    pub(super) job: Option<JobId>,
    /// The highest [order](Message::order) of a row. It leaves out the messages that are sent after a count.
    pub(super) up_to: Option<u64>,
    /// Why a key could not be encoded. Each use of the filter fails with it.
    pub(super) error: Option<StoreError>,
}

impl MessageFilter {
    /// Selects all messages and timers for the servers with the protocol name `kind`, including the
    /// timers that are not due yet.
    pub fn new(kind: &str) -> Self {
        Self {
            kind: kind.into(),
            receiver: None,
            sender_kind: None,
            sender_key: None,
            timer: None,
            cast: None,
            error_group: None,
            is_failed_only: false,
            is_parked_only: false,
            is_running_only: false,
            is_retried_only: false,
            only: None,
            job: None,
            up_to: None,
            error: None,
        }
    }

    /// Selects the jobs of one `#[job]` function, along with any pending requests to cancel them.
    /// `owner` is the protocol name of the entity type that defines `function`. The owner of a job
    /// counts as its [`sender`](Self::sender).
    ///
    /// You can't filter jobs by their arguments, but the `cast` field of a listed job holds their
    /// first 4 KiB as a string. noex can't report a job's position in its queue. To estimate it,
    /// count the function's jobs when you enqueue, which may have to read all of them.
    ///
    /// # Examples
    /// ```
    /// use noex::job::JobId;
    /// use noex::store::{MessageFilter, Store, StoreError};
    ///
    /// async fn print_steps(store: &Store, id: JobId) -> Result<(), StoreError> {
    ///     let filter = MessageFilter::jobs("order", "checkout").job(id);
    ///     for listed in store.messages(&filter, None).await? {
    ///         println!("{:?}: {:?}", listed.status, listed.job.map(|job| job.steps));
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub fn jobs(owner: &str, function: &str) -> Self {
        Self::new(&job_kind(owner, function))
    }

    /// Selects only the given message or job. If `message` is a timer, the filter selects the
    /// receiver's current timer with that name.
    pub fn only(message: &WaitingMessage) -> Self {
        Self::new(&message.receiver.kind).id(message.position())
    }

    /// Keeps only the messages for one server. `key` is the key of an entity, the name of a server,
    /// or the [`&ServerId`](crate::ServerId) of a listed message.
    #[expect(clippy::needless_pass_by_value, reason = "a key can be a reference")]
    pub fn receiver(mut self, key: impl StateKey) -> Self {
        self.receiver = self.encode(&key);
        self
    }

    /// Keeps only the messages from one server. `kind` is the sender's protocol name, and `key`
    /// accepts the same values as in [`receiver`](Self::receiver).
    #[expect(clippy::needless_pass_by_value, reason = "a key can be a reference")]
    pub fn sender(mut self, kind: &str, key: impl StateKey) -> Self {
        self.sender_key = self.encode(&key);
        self.sender_kind(kind)
    }

    /// Keeps only the messages from the servers with the protocol name `kind`.
    pub fn sender_kind(mut self, kind: &str) -> Self {
        self.sender_kind = Some(kind.into());
        self
    }

    /// Keeps only the timers with this name.
    pub fn timer(mut self, name: &str) -> Self {
        self.timer = Some(name.into());
        self
    }

    /// Keeps only the messages for one cast. `name` is the cast's method name, such as `send_mail`,
    /// or its stored variant name, such as `SendMail`. If the cast was renamed, each message
    /// matches the name under which it was stored.
    pub fn cast(mut self, name: &str) -> Self {
        self.cast = Some(name.into());
        self
    }

    /// Keeps only the messages whose most recent error matches `error`. The comparison ignores
    /// differences in numbers, IDs and email addresses, but error codes such as `status 503` must
    /// match exactly.
    pub fn error(mut self, error: &str) -> Self {
        self.error_group = Some(error_group(error));
        self.failed()
    }

    /// Keeps only parked messages.
    pub const fn parked(mut self) -> Self {
        self.is_parked_only = true;
        self
    }

    /// Keeps only running jobs.
    pub const fn running(mut self) -> Self {
        self.is_running_only = true;
        self
    }

    /// Keeps only the messages that have failed and are waiting for a retry.
    pub const fn retried(mut self) -> Self {
        self.is_retried_only = true;
        self
    }

    /// Keeps only the job with this ID. The lookup takes only a few reads, no matter how many other
    /// jobs are queued.
    pub const fn job(mut self, id: JobId) -> Self {
        self.job = Some(id);
        self
    }

    /// Returns `true` if no later row of the receiver of `row` can match.
    pub(super) fn ends_at(&self, row: &Message) -> bool {
        let is_new = row.id.stage() == Some(Stage::New);
        is_new && (self.excludes_parked() || self.is_failed_only && !self.is_parked_only)
    }

    /// Returns the lane of the only sender that can have selected rows, if it is known.
    pub(super) fn lane(&self) -> Option<RowLane> {
        let pattern = self.sender_key.as_ref().filter(|key| key.is_exact())?;
        Some(RowLane::of_sender(&Key::new(
            self.sender_kind.as_deref()?,
            pattern.readings.first()?.clone(),
        )))
    }

    pub(super) const fn excludes_parked(&self) -> bool {
        self.is_running_only || self.is_retried_only
    }

    pub(super) fn matches(&self, receiver: &EncodedKey, message: &Message) -> bool {
        if !self.matches_status(MessageStatus::of(message)) {
            return false;
        }
        if let Some(MessageRef(key, id)) = &self.only
            && (key != receiver || *id != message.id)
        {
            return false;
        }
        if self.up_to.is_some_and(|last| last < message.order()) {
            return false;
        }
        if let Some(wanted) = &self.receiver
            && !wanted.matches(receiver)
        {
            return false;
        }
        if !self.matches_source(message.id.source()) {
            return false;
        }
        let error = message
            .cause()
            .filter(|error| failures_of(message) > 0 || awaits_release(Some(error)));
        if self.is_failed_only && error.is_none() {
            return false;
        }
        if self.error_group.is_some() && self.error_group != error.map(error_group) {
            return false;
        }
        // This comes last, because it decodes the message.
        self.cast
            .as_ref()
            .is_none_or(|name| has_cast(&message.data, name))
    }

    const fn matches_status(&self, status: MessageStatus) -> bool {
        (!self.is_parked_only || matches!(status, MessageStatus::Parked))
            && (!self.is_running_only || matches!(status, MessageStatus::Running))
            && (!self.is_retried_only || matches!(status, MessageStatus::RetryAt(_)))
    }

    fn matches_source(&self, source: Source<'_>) -> bool {
        let allows = |wanted: Option<&str>, found: &[u8]| {
            wanted.is_none_or(|wanted| wanted.as_bytes() == found)
        };
        let sender_key = self.sender_key.as_ref();
        match source {
            Source::Timer { name } => {
                self.sender_kind.is_none()
                    && sender_key.is_none()
                    && allows(self.timer.as_deref(), name)
            }
            Source::Sender { kind, key } => {
                self.timer.is_none()
                    && allows(self.sender_kind.as_deref(), kind)
                    && sender_key.is_none_or(|wanted| wanted.matches(&key.into()))
            }
        }
    }

    fn encode(&mut self, key: &impl StateKey) -> Option<KeyPattern> {
        match key.encoded(KeyCodec::UNTYPED) {
            Ok(key) => Some(KeyPattern::exact(key)),
            Err(error) => {
                self.error = Some(error);
                None
            }
        }
    }
}

/// These methods are for the dashboard and `noex store`.
#[doc(hidden)]
impl MessageFilter {
    pub fn id(mut self, id: MessageRef) -> Self {
        let MessageRef(_, row) = &id;
        match row.job_id() {
            // A job gets another row when it begins or fails.
            Some(named) if self.job.is_none_or(|job| job == named) => self.job = Some(named),
            Some(_) | None => self.only = Some(id),
        }
        self
    }

    /// Keeps only the messages that have failed, regardless of their current status.
    pub const fn failed(mut self) -> Self {
        self.is_failed_only = true;
        self
    }

    #[must_use]
    pub const fn has_error(&self) -> bool {
        self.error_group.is_some()
    }

    pub(super) fn to(server: &Key) -> Self {
        let mut filter = Self::new(&server.kind);
        filter.receiver = Some(KeyPattern::exact(server.key.clone()));
        filter
    }

    pub(super) fn sent_by(mut self, server: &Key) -> Self {
        self.sender_key = Some(KeyPattern::exact(server.key.clone()));
        self.sender_kind(&server.kind)
    }

    /// Keeps the messages and jobs up to the [`newest`](super::Tally::newest) one of a count, and timers.
    pub const fn up_to(mut self, newest: u64) -> Self {
        self.up_to = Some(newest);
        self
    }
}

/// Lists the conditions, such as `kind "mailer", receiver 7, cast "send_fax"`.
impl fmt::Display for MessageFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kind {:?}", self.kind)?;
        if let Some(id) = &self.only {
            write!(f, ", id {id}")?;
        }
        if let Some(id) = &self.job {
            write!(f, ", job {id}")?;
        }
        if let Some(key) = &self.receiver {
            write!(f, ", receiver {key}")?;
        }
        if let Some(kind) = &self.sender_kind {
            write!(f, ", sender {kind:?}")?;
        }
        if let Some(key) = &self.sender_key {
            write!(f, ", sender key {key}")?;
        }
        if let Some(name) = &self.timer {
            write!(f, ", timer {name:?}")?;
        }
        if let Some(name) = &self.cast {
            write!(f, ", cast {name:?}")?;
        }
        if let Some(group) = &self.error_group {
            write!(f, ", error {group:?}")?;
        }

        if self.is_parked_only {
            f.write_str(", parked")?;
        }
        if self.is_running_only {
            f.write_str(", running")?;
        }
        if self.is_retried_only {
            f.write_str(", retried")?;
        }
        Ok(())
    }
}
