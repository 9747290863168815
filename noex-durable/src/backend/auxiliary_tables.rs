//! `AuxiliaryTables`: how a backend is asked for the [auxiliary rows](super::auxiliary) of commits. This
//! is not part of the public API.
#![expect(
    clippy::exhaustive_structs,
    clippy::exhaustive_enums,
    reason = "only noex-store uses them"
)]

use std::ops::{Bound, Range};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::id::EncodedKey;

use super::auxiliary::{
    Message, MessageId, NextAttempt, Receipt, Receiver, ReceiverSlot, RequestHash, View,
};
use super::interface::{Answer, BackendError, Key};
use super::job_lane::JobLane;
use super::message_page::{LaneFront, LaneRead, MessageRead, RangeRead};
use super::{JobState, LeaseId, RowLane, Stage, StoredTime, stored};

pub use noex_gen_server::durable::{LogPage, LogPosition};

/// The limits of a page of messages or entries. A page ends with the row that reaches `PAGE_BYTES`.
pub const PAGE_ROWS: usize = 256;
/// See [`PAGE_ROWS`].
pub const PAGE_BYTES: usize = 1 << 20;

/// A request for many pages is only answered up to the page that reaches this size.
pub const ANSWER_BYTES: usize = 8 << 20;

/// How many rows one request [skips](AuxiliaryTables::skip_to_sender) at most.
pub const SKIPPED_MAX: usize = 32_768;

/// How long a running server needs to notice that one of its messages is parked, unless it or the
/// store is slow. A tool waits for this long before it removes the message. That spares the server a
/// refused commit, and is all that stops a server of an earlier release.
pub const PARK_DELAY: Duration = Duration::from_secs(3);

/// The tables of receipts, messages, logs and views. If they are missing, they read as empty.
///
/// A method that takes a slice returns one answer for each element, or only the
/// [first answers](first_answers) if it says so. One that reads with a `lease` returns only rows that
/// a fail-over to a synchronous standby keeps, and may fail with `LeaseLost`. With
/// [`NO_LEASE`](super::NO_LEASE), it does neither.
///
/// No method has a default, so that a backend or a wrapper around one can't overlook a request.
pub trait AuxiliaryTables: Send + Sync {
    /// Fails with `BadData` and the remedy if this node can't use the tables. Until it can, a commit
    /// that has a row for them is bad data.
    fn check(&self) -> Answer<'_, ()>;

    /// Returns the receipts of each call, ordered by part, including those that have expired.
    fn receipts<'a>(&'a self, calls: &'a [(Key, RequestHash)]) -> Answer<'a, Vec<Vec<Receipt>>>;

    /// Lists the receipts of a server `from` an id on, ordered by id, within the limits of a page.
    fn receipts_from<'a>(&'a self, key: &'a Key, from: RequestHash) -> Answer<'a, Vec<Receipt>>;

    /// Returns the pages of the [first](first_answers) `reads`, without the rows that are due after `due_by`.
    fn messages<'a>(
        &'a self,
        lease: LeaseId,
        reads: &'a [MessageRead],
        due_by: StoredTime,
    ) -> Answer<'a, Vec<Vec<Message>>>;

    /// Finds the servers that have ready messages. The result is sorted, and has no duplicates. An
    /// empty one ends the scan.
    fn scan_messages<'a>(&'a self, scan: &'a MessageScan) -> Answer<'a, Vec<DueMessage>>;

    /// Like [`scan_messages`](Self::scan_messages), but skips the rows that are due before `from`
    /// without reading them. The result may have duplicates, and servers whose rows are not ready.
    /// It is shorter than the limit only at the end of the scan.
    fn sweep<'a>(&'a self, scan: &'a MessageScan, from: NextAttempt)
    -> Answer<'a, Vec<DueMessage>>;

    /// Returns the front of each lane, or `None` if it has no such rows.
    fn lanes<'a>(&'a self, reads: &'a [LaneRead]) -> Answer<'a, Vec<Option<LaneFront>>>;

    /// Returns the rows of the [first](first_answers) ranges, ordered by id.
    fn ranges<'a>(&'a self, reads: &'a [RangeRead]) -> Answer<'a, Vec<Vec<Message>>>;

    /// Lists messages and timers, ordered by key and id, within the limits of a page.
    fn list_messages<'a>(&'a self, list: &'a MessageList) -> Answer<'a, Vec<(Receiver, Message)>>;

    /// Applies `verdict` to the messages and timers, and returns how many it has changed. It may leave
    /// out those that a commit is changing.
    fn settle<'a>(&'a self, rows: &'a [(Key, MessageId)], verdict: RowVerdict) -> Answer<'a, u64>;

    /// Returns the backlog of each kind that has one, sorted by kind. Timers that are due after `now`
    /// do not add to the cost. A backlog of thousands of rows may be counted in parts, each at its own
    /// moment.
    fn backlog(&self, now: StoredTime) -> Answer<'_, Vec<Backlog>>;

    /// Returns the pages of the [first](first_answers) `reads`. Each is consistent in itself. A log
    /// without entries goes on at its trim or at its [remnant](Key::remnant), whichever is higher.
    fn entries<'a>(&'a self, lease: LeaseId, reads: &'a [LogRead]) -> Answer<'a, Vec<LogPage>>;

    /// Returns the digest of each key's view.
    fn view_digests<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<u64>>>;

    /// Lists views, ordered by key, within the limits of a page.
    fn views<'a>(&'a self, list: &'a ViewList) -> Answer<'a, Vec<(EncodedKey, View)>>;

    /// Removes some receipts that have expired by `now`, and some trimmed entries. Returns `true` if
    /// more may be left. Several nodes can do this at once.
    fn purge(&self, now: StoredTime) -> Answer<'_, bool>;

    // Only the tools of operators make the next four requests.

    /// Returns the first row of a `list` that is a message or a job of the sender with this `lane`,
    /// or else a row that comes before it. Returns `None` if the list has no such row.
    fn skip_to_sender<'a>(
        &'a self,
        list: &'a MessageList,
        lane: &'a RowLane,
    ) -> Answer<'a, Option<(EncodedKey, MessageId)>>;

    /// Lists the first `limit` distinct pairs of a `due` and a key that follow `after`, among the
    /// ready rows of a kind that wait for a time.
    fn next_due<'a>(
        &'a self,
        kind: &'a str,
        after: &'a (NextAttempt, EncodedKey),
        limit: usize,
    ) -> Answer<'a, Vec<DueMessage>>;

    /// Returns when those entries of a log with these `numbers` were stored that have a time.
    fn entry_times<'a>(
        &'a self,
        key: &'a Key,
        numbers: Range<u64>,
    ) -> Answer<'a, Vec<(u64, StoredTime)>>;

    /// Removes some [summaries](Receipt::SUMMARY) of a server, and returns their number. It is 0 if
    /// none is left.
    fn remove_summaries<'a>(&'a self, key: &'a Key) -> Answer<'a, u64>;

    // The last two requests make up for a node's clock that is or was wrong.

    /// Returns a time that has passed even if `now` is ahead: when the row was written that has
    /// expired last by `now`. It is at most `now`. A store with a [clock](super::Backend::clock)
    /// may return `None`.
    fn passed_time(&self, now: StoredTime) -> Answer<'_, Option<StoredTime>>;

    /// Gives failed rows and jobs their [earlier](Rewind::due_of) times. A store with a
    /// [clock](super::Backend::clock) may do nothing.
    fn rewind(&self, rewind: Rewind) -> Answer<'_, ()>;
}

/// Selects the rows whose next attempt was set by a clock that was ahead.
#[derive(Debug, Clone)]
pub struct Rewind {
    /// The times that such rows can have.
    pub suspects: Range<NextAttempt>,
    pub(crate) now: StoredTime,
    pub(crate) rule: fn(&Message, StoredTime) -> Option<NextAttempt>,
}

impl Rewind {
    /// Returns the earlier attempt of `row`, if it is such a row.
    #[must_use]
    pub fn due_of(&self, row: &Message) -> Option<NextAttempt> {
        (self.rule)(row, self.now)
    }
}

/// Selects the ready messages of one kind.
#[derive(Debug, Clone)]
pub struct MessageScan {
    /// The protocol name of the receivers.
    pub kind: Arc<str>,
    /// Their slots, sorted.
    pub slots: Vec<ReceiverSlot>,
    /// The time by which the messages are due.
    pub due_by: StoredTime,
    /// The last entry of the previous page.
    pub after: Option<DueMessage>,
    /// The maximum number of entries.
    pub limit: usize,
}

/// A server that has a ready message with this `due`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueMessage {
    /// The slot of the server.
    pub slot: ReceiverSlot,
    /// See [`Message::due`].
    pub due: NextAttempt,
    /// The key of the server.
    pub key: EncodedKey,
}

/// Selects messages and timers of one kind.
#[derive(Debug, Clone)]
pub struct MessageList {
    /// The protocol name of the receivers.
    pub kind: Arc<str>,
    /// Whether to leave out those that are not parked.
    pub is_parked_only: bool,
    /// The last row of the previous page.
    pub after: Option<(EncodedKey, MessageId)>,
}

impl MessageList {
    /// Selects the rows of a kind, whether they are parked or not.
    pub(crate) const fn all(kind: Arc<str>, after: Option<(EncodedKey, MessageId)>) -> Self {
        Self {
            kind,
            is_parked_only: false,
            after,
        }
    }
}

/// What an operator does to a message or a timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowVerdict {
    /// It is parked, and counts as failed at least once, so that it blocks its lane. This ends its
    /// [trials](Message::has_trials).
    Park,
    /// If it is parked, it is due again, with one failure. If it has no error, it has never failed,
    /// and becomes what it was before it was parked.
    Retry,
    /// If it has failed, and waits for the time of another attempt, it is due now.
    Hasten,
    /// If it is parked, it is removed.
    Discard,
    /// If the job is parked, it is replaced by a row without data, which its queue removes. The new
    /// row has another stage, so a commit that expects the old one is refused.
    GiveUp,
}

impl RowVerdict {
    /// Returns `true` if this changes `message`.
    #[must_use]
    pub fn applies_to(self, message: &Message) -> bool {
        match self {
            Self::Park => !message.due.is_parked(),
            Self::Hasten => message.failures > 0 && message.due.is_delay(),
            Self::Retry | Self::Discard | Self::GiveUp => message.is_parked(),
        }
    }

    /// Returns what becomes of a message that this [applies to](Self::applies_to).
    #[must_use]
    pub fn apply(self, message: Message) -> Option<Message> {
        let (due, failures) = match self {
            Self::Park => (NextAttempt::PARKED, message.failures.max(1)),
            Self::Retry if message.error.is_some() => (NextAttempt::RETRIED, 1),
            Self::Retry if !message.id.has_number() => (NextAttempt::at(message.since), 0),
            Self::Retry => (NextAttempt::AT_ONCE, 0),
            Self::Hasten => (NextAttempt::HASTENED, message.failures),
            Self::Discard => return None,
            Self::GiveUp => return given_up(&message),
        };
        Some(Message {
            due,
            failures,
            ..message
        })
    }
}

fn given_up(job: &Message) -> Option<Message> {
    let mut lane = JobLane::parse(&job.id.lane)?;
    lane.stage = match lane.stage {
        Stage::Again => Stage::Running,
        Stage::Running | Stage::New => Stage::Again,
    };
    Some(Message {
        since: job.since,
        error: Some(stored!(given_up).into()),
        ..Message::timer(lane.row_id(), NextAttempt::EARLIEST, Bytes::new())
    })
}

/// The messages and timers of one kind that are due, have failed, or are parked.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The protocol name of the receivers.
    pub kind: Arc<str>,
    /// The number of those that are not parked.
    pub waiting: u64,
    /// How many of these are running jobs.
    pub running: u64,
    /// How many of the others have failed.
    pub retried: u64,
    /// The lowest `since` among those that are not parked.
    pub oldest: Option<StoredTime>,
    /// The number of parked ones.
    pub parked: u64,
}

impl Backlog {
    /// The time by which all rows are due, except for those with the steps of jobs.
    pub const ANY_TIME: StoredTime = StoredTime::from_millis(stored!(due_latest) - 1);

    /// Counts a row that is not parked.
    pub fn add_waiting(&mut self, since: StoredTime) {
        self.waiting += 1;
        self.oldest = Some(self.oldest.unwrap_or(since).min(since));
    }

    /// Counts any row that has no [trials](Message::has_trials).
    pub fn add(&mut self, id: &MessageId, due: NextAttempt, since: StoredTime, has_failed: bool) {
        if due.is_parked() {
            self.parked += 1;
            return;
        }
        self.add_waiting(since);
        if id.job_state(due) == Some(JobState::Running) {
            self.running += 1;
        } else if has_failed {
            self.retried += 1;
        }
    }
}

/// Selects entries of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRead {
    /// The server that the log belongs to.
    pub key: Key,
    /// Where the page begins.
    pub from: LogPosition,
    /// The maximum number of entries. The limits of a page hold too.
    pub limit: usize,
}

impl LogRead {
    /// Returns a read of `first` and `next` alone.
    pub(crate) const fn bounds(key: Key) -> Self {
        Self {
            key,
            from: LogPosition::Before(1),
            limit: 0,
        }
    }
}

/// Selects views of one kind.
#[derive(Debug, Clone)]
pub struct ViewList {
    /// The protocol name of the servers.
    pub kind: Arc<str>,
    /// The lowest key.
    pub from: Bound<EncodedKey>,
    /// The maximum number of views.
    pub limit: usize,
}

/// Takes the rows that fit into a page. `size` returns the size of a row's value.
pub fn page_of<T>(rows: impl IntoIterator<Item = T>, size: impl Fn(&T) -> usize) -> Vec<T> {
    let mut rows = rows.into_iter();
    let mut page = Vec::new();
    let mut bytes = 0;
    while page.len() < PAGE_ROWS
        && bytes < PAGE_BYTES
        && let Some(row) = rows.next()
    {
        bytes += size(&row);
        page.push(row);
    }
    page
}

/// Takes the answers up to the one that reaches [`ANSWER_BYTES`], and so at least one. The caller
/// must ask the other questions again.
pub fn first_answers<A>(
    answers: impl IntoIterator<Item = A>,
    size: impl Fn(&A) -> usize,
) -> Vec<A> {
    let mut taken = Vec::new();
    let mut bytes = 0;
    for answer in answers {
        bytes += size(&answer);
        taken.push(answer);
        if bytes >= ANSWER_BYTES {
            break;
        }
    }
    taken
}

/// Returns the size of the values in a page of messages.
#[must_use]
pub fn size_of_messages(page: &[Message]) -> usize {
    page.iter().map(|row| row.data.len()).sum()
}

/// Returns the size of the values in a page of a log.
#[must_use]
pub fn size_of_entries(page: &LogPage) -> usize {
    page.entries.iter().map(|(_, data)| data.len()).sum()
}

/// Lists a page of the messages and timers of one receiver.
pub(crate) async fn messages_of(
    tables: &dyn AuxiliaryTables,
    key: &Key,
    after: MessageId,
) -> Result<Vec<Message>, BackendError> {
    let list = MessageList::all(Arc::clone(&key.kind), Some((key.key.clone(), after)));
    let mut listed = tables.list_messages(&list).await?;
    listed.retain(|(to, _)| to.key == *key);
    Ok(listed.into_iter().map(|(_, row)| row).collect())
}
