//! `Backend`: the interface that a file or a database implements to serve as a store. This is not
//! part of the public API.
#![expect(
    clippy::exhaustive_structs,
    clippy::exhaustive_enums,
    reason = "only noex-store uses them"
)]

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use noex_core::CallError;
use noex_core::Panic;
use noex_core::codec::decode_value;
use noex_core::id::EncodedKey;
use noex_gen_server::StoreError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::runtime::Handle;

use super::auxiliary::{AuxiliaryRows, JOB_KINDS, Receiver, ReceiverSlot};
use super::auxiliary_tables::AuxiliaryTables;
use super::layouts::claim_layout;
use super::start_read::{StartRead, StartRows};
use super::{ExtraConnections, LeaseId, Location, StoredTime, Version};

/// The `Key::kind` of the rows that store claims.
pub(crate) const CLAIMS: &str = claim_layout!(kind);

/// The `Key::kind` of the rows that store the lists of dynamic children.
pub const DYNAMIC_CHILDREN: &str = "noex.dynamic_children";

/// The answer of a backend. If the future is dropped, the request may still take effect.
pub type Answer<'a, T> = Pin<Box<dyn Future<Output = Result<T, BackendError>> + Send + 'a>>;

/// The storage behind a store: a file or a database. A backend does not retry requests, and fails
/// those that time out.
pub trait Backend: Debug + Send + Sync + 'static {
    /// Returns the ID of the store: a random number that was chosen when the store was created.
    fn id(&self) -> u64;

    /// Returns `true` if several nodes can use the store. Otherwise there is only one lease at a
    /// time, which needs no renewal and has a higher number than all earlier ones.
    fn is_shared(&self) -> bool;

    /// Returns the name of the store's encoding for text, if it lacks some characters.
    fn narrow_encoding(&self) -> Option<&str> {
        None
    }

    /// Returns a runtime that runs no code of the application, if the backend has one. Then
    /// `begin_lease` and `renew` are called on it, and must not depend on any other runtime.
    fn lease_runtime(&self) -> Option<&Handle> {
        None
    }

    /// Returns the connections for parallel batches, if the backend may open any.
    fn extra_connections(&self) -> Option<&dyn ExtraConnections> {
        None
    }

    /// Completes if a panic has ended a thread that the backend can't work without.
    fn died(&self) -> Pin<Box<dyn Future<Output = Panic> + Send + '_>> {
        Box::pin(std::future::pending())
    }

    /// Returns the time since 1970 by the store's own clock, without a request. It is `None` if the
    /// store has no clock, and before the first lease.
    fn clock(&self) -> Option<Duration> {
        None
    }

    /// Creates a lease with a number that was never used before.
    fn begin_lease(&self) -> Answer<'_, LeaseId>;

    /// Increments the beat (renewal counter) of `lease`, and removes the `expired` leases unless
    /// they have been renewed in the meantime. Returns all leases that are left. This must not wait
    /// for reads or writes.
    ///
    /// Like `write`, it fails with [`BackendError::LeaseLost`] if `lease` does not exist.
    fn renew<'a>(&'a self, lease: LeaseId, expired: &'a [Beat]) -> Answer<'a, Vec<Beat>>;

    /// Returns where a lease was last renewed, without a request. It is `None` if the store has no
    /// server, and before the first renewal.
    fn location(&self) -> Option<Location> {
        None
    }

    /// Returns why commits and new job steps must wait, without a request. The store would accept
    /// them, but is likely to lose them later. Leases are still renewed.
    fn reason_to_hold(&self) -> Option<String> {
        None
    }

    /// Returns `true` if `lease` counts as lost because the store lacks commits that it has confirmed.
    fn has_gone_back(&self, _lease: LeaseId) -> bool {
        false
    }

    /// Removes `lease`, and closes the file or the connections. Closing a file a second time is
    /// allowed.
    fn close(&self, lease: LeaseId) -> Answer<'_, ()>;

    /// Writes commits in one transaction, provided that `lease` exists for its whole duration. The
    /// keys are distinct and sorted. Returns the keys of the commits that are
    /// [refused](Commit::outcome).
    fn write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>>;

    /// Like `write`, but soon fails with [`BackendError::Locked`] instead of waiting for a lock.
    fn try_write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        self.write(lease, commits)
    }

    /// Returns the keys of commits that would wait for a lock now. It may miss some.
    fn locked<'a>(&'a self, _lease: LeaseId, _commits: &'a [Commit]) -> Answer<'a, BTreeSet<Key>> {
        Box::pin(async { Ok(BTreeSet::new()) })
    }

    /// Counts the requests that have given up waiting for a lock. It is `None` if the store has no
    /// other clients that can lock anything.
    fn lock_timeouts(&self) -> Option<u64> {
        None
    }

    /// Returns the clients for whose locks a request waits at this moment.
    fn blockers(&self) -> Answer<'_, Vec<Blocker>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Replaces the rows that are still as they were read, in one transaction, provided that `lease`
    /// exists for its whole duration. The keys are distinct. Returns the keys of the other rows, and
    /// of those that another transaction is writing.
    fn replace(&self, lease: LeaseId, replacements: Arc<[Replacement]>) -> Answer<'_, Vec<Key>>;

    /// Returns the row of each key. A deleted state is returned either as `None` or as a row
    /// without data.
    fn read<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<StoredRow>>>;

    /// Like `read`, and answers all `starts` for the same moment. If the store can't do that now, it
    /// answers none of them.
    fn read_for_starts<'a>(
        &'a self,
        keys: &'a [Key],
        _starts: &'a [StartRead],
    ) -> Answer<'a, (Vec<Option<StoredRow>>, Vec<StartRows>)> {
        Box::pin(async move { Ok((self.read(keys).await?, Vec::new())) })
    }

    /// Lists states that are not deleted.
    fn scan<'a>(&'a self, scan: &'a Scan) -> Answer<'a, Vec<StateInfo>>;

    /// Returns `true` if this kind has a state. The cost is bounded, so a store may also say so if it
    /// finds thousands of recently deleted states first.
    fn may_have_states(&self, kind: Arc<str>) -> Answer<'_, bool> {
        Box::pin(async move { Ok(!self.scan(&Scan::first_states(kind, 1)).await?.is_empty()) })
    }

    /// Returns for each of `rows` whether its scan for the time `due_by` would find something. This
    /// takes one request for all alarms, and one for all messages. It does not wait for a standby.
    /// If many messages are blocked, it may return `true` instead of looking at them all.
    fn are_due<'a>(&'a self, rows: &'a [DueRows], due_by: StoredTime) -> Answer<'a, Vec<bool>>;

    /// Returns the distinct values of `Key::kind` among all rows, sorted.
    fn kinds(&self) -> Answer<'_, Vec<String>>;

    /// Returns the tables of the rows that commits store together with states.
    fn auxiliary(&self) -> &dyn AuxiliaryTables;

    /// Returns a statement with which another client stores a message with this `data` in the
    /// [lane for that](super::auxiliary::OUTSIDE_LANE). It is `None` if the store has no SQL.
    fn insert_of(&self, _to: &Receiver, _data: &[u8]) -> Option<Insert> {
        None
    }
}

/// An SQL statement that stores a message.
#[derive(Debug)]
pub struct Insert {
    /// Its text, which is the same for all messages of a store.
    pub sql: &'static str,
    /// The value of `$1`.
    pub parameter: Vec<u8>,
}

/// Why a request has failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum BackendError {
    /// The request had no effect.
    #[error("the lease of this node no longer exists")]
    LeaseLost,
    /// The request may have taken effect, or may still do so.
    #[error("{0}")]
    Unavailable(String),
    /// One of the rows can never be written. The request had no effect.
    #[error("{0}")]
    BadData(String),
    /// The request had no effect, and can succeed when the lock has ended.
    #[error("another client of the database holds a lock that the request needs")]
    Locked,
}

impl From<BackendError> for StoreError {
    fn from(error: BackendError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// A client of the database that holds a lock, or is ahead in the queue for one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocker {
    /// The ID of its process on the server, or 0 for a prepared transaction.
    pub pid: u32,
    /// The name of its user.
    pub user: String,
    /// The name that it has given itself.
    pub application: String,
}

/// Identifies a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    /// The protocol name of the server.
    pub kind: Arc<str>,
    /// The key of the entity, or the name of the server.
    pub key: EncodedKey,
}

/// By kind, and then by key. All releases lock the rows of a batch in this order.
impl Ord for Key {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if Arc::ptr_eq(&self.kind, &other.kind) {
            return self.key.cmp(&other.key);
        }
        (&self.kind, &self.key).cmp(&(&other.kind, &other.key))
    }
}

impl PartialOrd for Key {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Key {
    /// Returns the key of a row of this kind.
    #[must_use]
    pub fn new(kind: impl Into<Arc<str>>, key: EncodedKey) -> Self {
        Self {
            kind: kind.into(),
            key,
        }
    }

    /// Returns the key of a row that a copied store has. The version of this row is the highest
    /// epoch of the original, and all epochs in the copy are higher. Its data is the
    /// [`Origin`](super::Origin).
    #[must_use]
    pub fn epoch_floor() -> Self {
        // This is not UTF-8, so it is not the name of an item.
        Self::claim(b"\xfdepoch")
    }

    /// Returns the key of the state that has the pauses and limits for the jobs of this `kind`.
    pub(crate) fn job_controls(kind: &str) -> Self {
        // This is MessagePack. The keys of the queues are numbers.
        Self::new(kind, b"\xa8controls"[..].into())
    }

    /// Returns `true` for the key of the state that has the pauses and limits of a function.
    #[must_use]
    pub fn is_job_controls(&self) -> bool {
        self.kind.starts_with(JOB_KINDS) && *self == Self::job_controls(&self.kind)
    }

    /// Returns a key of the kind of claims, which are not states.
    #[must_use]
    pub fn claim(item: &[u8]) -> Self {
        Self::new(CLAIMS, item.into())
    }
}

/// Encodes the name of a server, or a key in the compact form.
///
/// # Errors
/// Returns [`StoreError::Codec`] if that fails.
pub fn encode_key(key: &impl Serialize) -> Result<EncodedKey, StoreError> {
    match rmp_serde::to_vec(key) {
        Ok(bytes) => Ok(EncodedKey::from(&*bytes)),
        Err(error) => Err(StoreError::Codec(error.to_string())),
    }
}

/// Returns `true` if the rows of this kind are states, and not claims.
#[must_use]
pub fn is_state(kind: &str) -> bool {
    kind != CLAIMS
}

/// The number that no lease has.
pub const NO_LEASE: LeaseId = LeaseId::new(0);

/// A row of the store. It contains the state of a server, or a node's claim on an item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Identifies the row.
    pub key: Key,
    /// Counts the writes of the row.
    pub version: Version,
    /// The state's format number, as set by the program that wrote it.
    pub format: u32,
    /// The time of the alarm. At most [`StoredTime::MAX`].
    pub due: Option<StoredTime>,
    /// The encoded state, or `None` if the state is deleted. A shared store keeps such a row for a
    /// day, so that a delayed copy of an earlier write does not create the state again.
    pub data: Option<Bytes>,
}

impl Row {
    /// Returns the row of a state that is deleted.
    #[must_use]
    pub const fn deleted(key: Key, version: Version) -> Self {
        Self::plain(key, version, None)
    }

    /// Returns a row that has neither a format nor an alarm.
    #[must_use]
    pub const fn plain(key: Key, version: Version, data: Option<Bytes>) -> Self {
        Self {
            key,
            version,
            format: 0,
            due: None,
            data,
        }
    }

    /// Returns the entry of this row in a list.
    #[must_use]
    pub fn info(&self) -> StateInfo {
        StateInfo {
            key: self.key.key.clone(),
            version: self.version.get(),
            format: self.format,
            size: self.data.as_ref().map_or(0, Bytes::len),
            due: self.due,
        }
    }

    /// Returns `true` if this row may replace the stored one: either it has the next version, or
    /// both were written under the same lease and this row is not older. Any row may replace a
    /// missing one.
    #[must_use]
    pub fn replaces(&self, stored_version: Version, is_same_lease: bool) -> bool {
        self.version == stored_version.next() || is_same_lease && self.version >= stored_version
    }
}

/// What one server writes in a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// The state.
    pub row: Row,
    /// The auxiliary rows. Once a server has written some, all its commits have this, even if it is
    /// empty. If such a commit deletes a state, every store keeps the version for a day.
    pub auxiliary: Option<Arc<AuxiliaryRows>>,
}

impl Commit {
    /// Returns what a store does with this commit, if its key has a row with the `stored` version.
    #[must_use]
    pub fn outcome(&self, stored: Option<Version>, is_same_lease: bool) -> Outcome {
        let Some(stored) = stored else {
            return Outcome::Written;
        };
        match self.auxiliary {
            None if self.row.replaces(stored, is_same_lease) => Outcome::Written,
            Some(_) if self.row.version == stored.next() => Outcome::Written,
            Some(_) if self.row.version == stored && is_same_lease => Outcome::Repeated,
            None | Some(_) => Outcome::Refused,
        }
    }
}

impl From<Row> for Commit {
    fn from(row: Row) -> Self {
        Self {
            row,
            auxiliary: None,
        }
    }
}

/// What a store does with a [`Commit`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It writes the state and the auxiliary rows.
    Written,
    /// It has written this commit before. It changes nothing, and confirms the commit.
    Repeated,
    /// It changes nothing.
    Refused,
}

/// A change of a state that is not made by its server, and needs no claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replacement {
    /// The row as it was read. It has data.
    pub old: Row,
    /// The row that takes its place.
    pub new: Row,
    /// Rows that are written with it, as in a commit. Only `first` and `view` are used.
    pub auxiliary: Option<Arc<AuxiliaryRows>>,
}

impl Replacement {
    /// Returns `true` if the row keeps its version and its lease, so that a running server can go on
    /// writing it. Otherwise it belongs to no lease, and the next write of that server is refused.
    #[must_use]
    pub fn is_unnoticed(&self) -> bool {
        self.new.version == self.old.version
    }
}

/// A row that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRow {
    /// The row.
    pub row: Row,
    /// The lease that has written the row, if it still existed when the row was read.
    pub lease: Option<LeaseId>,
}

/// A lease, and how often it was renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Beat {
    /// The number of the lease.
    pub lease: LeaseId,
    /// The number of its renewals.
    pub beat: u64,
}

/// Selects states of one kind.
#[derive(Debug, Clone)]
pub struct Scan {
    /// The protocol name of the server.
    pub kind: Arc<str>,
    /// Only states with an alarm at or before this time, ordered by alarm and key. If this is
    /// `None`, all states, ordered by key.
    pub due_by: Option<StoredTime>,
    /// The last state of the previous page.
    pub after: Option<StateInfo>,
    /// The maximum number of states.
    pub limit: usize,
}

impl Scan {
    pub(crate) const fn first_states(kind: Arc<str>, limit: usize) -> Self {
        Self {
            kind,
            due_by: None,
            after: None,
            limit,
        }
    }

    /// Selects the first `limit` states with an alarm that is due by this time.
    #[must_use]
    pub fn first_alarms(kind: &Arc<str>, due_by: StoredTime, limit: usize) -> Self {
        Self {
            kind: Arc::clone(kind),
            due_by: Some(due_by),
            after: None,
            limit,
        }
    }
}

/// Selects the work of the servers with one protocol name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DueRows {
    /// The states with an alarm.
    Alarms(Arc<str>),
    /// The ready messages, timers and jobs in these slots, which are sorted.
    Messages(Arc<str>, Vec<ReceiverSlot>),
}

impl DueRows {
    /// Returns `true` for [`Self::Alarms`].
    #[must_use]
    pub const fn is_alarms(&self) -> bool {
        matches!(self, Self::Alarms(_))
    }
}

/// An entry in a list of stored states.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateInfo {
    #[doc(hidden)]
    pub key: EncodedKey,
    /// The number of times that the state has been written.
    pub version: u64,
    /// The state's format number, as set by the program that wrote it.
    pub format: u32,
    /// The size of the encoded state, in bytes.
    pub size: usize,
    #[doc(hidden)]
    pub due: Option<StoredTime>,
}

impl StateInfo {
    /// Returns the key of the entity, or the name of the server.
    ///
    /// # Errors
    /// Returns [`CallError::Codec`] if the key is not a `K`.
    pub fn key<K: DeserializeOwned>(&self) -> Result<K, CallError> {
        decode_value(&self.key.0)
    }

    /// Returns the time at which the server's alarm fires, if one is set.
    #[must_use]
    pub fn alarm(&self) -> Option<SystemTime> {
        self.due.and_then(StoredTime::to_system_time)
    }
}

impl StoredTime {
    /// Returns `None` if the platform can't represent this time.
    #[must_use]
    #[inline]
    pub fn to_system_time(self) -> Option<SystemTime> {
        SystemTime::UNIX_EPOCH.checked_add(self.to_duration())
    }
}
