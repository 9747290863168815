//! `AuxiliaryTables`: how a backend is asked for the [auxiliary rows](super::auxiliary) of commits. This
//! is not part of the public API.
#![expect(
    clippy::exhaustive_structs,
    clippy::exhaustive_enums,
    reason = "only noex-store uses them"
)]

use std::ops::Bound;
use std::sync::Arc;

use noex_core::id::EncodedKey;

use super::auxiliary::{
    Message, MessageId, NextAttempt, Receipt, Receiver, ReceiverSlot, RequestHash, View,
};
use super::interface::{Answer, Key};

pub use noex_gen_server::durable::{LogPage, LogPosition};

/// The limits of a page of messages or entries. A page ends with the row that reaches `PAGE_BYTES`.
pub const PAGE_ROWS: usize = 256;
/// See [`PAGE_ROWS`].
pub const PAGE_BYTES: usize = 1 << 20;

/// The tables of receipts, messages, logs and views. If they are missing, they read as empty.
///
/// A method that takes a slice returns one answer for each element. One that reads with a `lease`
/// returns only rows that a fail-over to a synchronous standby keeps, and may fail with `LeaseLost`.
/// With [`NO_LEASE`](super::NO_LEASE), it does neither.
pub trait AuxiliaryTables: Send + Sync {
    /// Fails with `BadData` and the remedy if this node can't use the tables. Until it can, a commit
    /// that has a row for them is bad data.
    fn check(&self) -> Answer<'_, ()>;

    /// Returns the receipts of each call, ordered by part, including those that have expired.
    fn receipts<'a>(&'a self, calls: &'a [(Key, RequestHash)]) -> Answer<'a, Vec<Vec<Receipt>>>;

    /// Returns the first page of the ready messages of each receiver. It has those that wait for
    /// a time up to `due_by`, ordered by time, and then those that are tried at once, ordered by
    /// number. The limits of a page hold for each of these two parts.
    fn messages<'a>(
        &'a self,
        lease: u64,
        receivers: &'a [Receiver],
        due_by: u64,
    ) -> Answer<'a, Vec<Vec<Message>>>;

    /// Finds the servers that have ready messages. The result is sorted, and has no duplicates. An
    /// empty one ends the scan.
    fn scan_messages<'a>(&'a self, scan: &'a MessageScan) -> Answer<'a, Vec<DueMessage>>;

    /// Counts the messages in a lane of the server `key`, up to `limit`.
    fn lane_length<'a>(&'a self, key: &'a Key, lane: &'a [u8], limit: usize) -> Answer<'a, usize>;

    /// Lists messages and timers, ordered by key and id, within the limits of a page.
    fn list_messages<'a>(&'a self, list: &'a MessageList) -> Answer<'a, Vec<(Receiver, Message)>>;

    /// Retries or discards a parked message. Returns `false` if there is no such parked message.
    fn settle<'a>(&'a self, key: &'a Key, id: &'a MessageId, verdict: Verdict) -> Answer<'a, bool>;

    /// Returns the backlog of each kind that has one, sorted by kind. Timers that are due after `now`
    /// do not add to the cost.
    fn backlog(&self, now: u64) -> Answer<'_, Vec<Backlog>>;

    /// Reads pages of logs. Each page is consistent in itself. A log without entries goes on at its
    /// trim or at its [remnant](Key::remnant), whichever is higher.
    fn entries<'a>(&'a self, lease: u64, reads: &'a [LogRead]) -> Answer<'a, Vec<LogPage>>;

    /// Returns the digest of each key's view.
    fn view_digests<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<u64>>>;

    /// Lists views, ordered by key, within the limits of a page.
    fn views<'a>(&'a self, list: &'a ViewList) -> Answer<'a, Vec<(EncodedKey, View)>>;

    /// Removes some receipts that have expired by `now`, and some trimmed entries. Returns `true` if
    /// more may be left. Several nodes can do this at once.
    fn purge(&self, now: u64) -> Answer<'_, bool>;
}

/// Selects the ready messages of one kind.
#[derive(Debug, Clone)]
pub struct MessageScan {
    /// The protocol name of the receivers.
    pub kind: Arc<str>,
    /// Their slots, sorted.
    pub slots: Vec<ReceiverSlot>,
    /// The time by which the messages are due.
    pub due_by: u64,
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

/// What happens to a parked message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Its `due` becomes [`NextAttempt::EARLIEST`], and its `failures` 1.
    Retry,
    /// It is removed.
    Discard,
}

/// The messages and timers of one kind that are due, have failed, or are parked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backlog {
    /// The protocol name of the receivers.
    pub kind: Arc<str>,
    /// The number of those that are not parked.
    pub waiting: u64,
    /// The lowest `since` among those that are not parked.
    pub oldest: Option<u64>,
    /// The number of parked ones.
    pub parked: u64,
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
