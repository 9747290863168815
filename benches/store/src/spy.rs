//! `Spy`: a backend that passes requests on, and notes some of them.

use std::collections::BTreeSet;
use std::future::ready;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    Message, MessageId, NextAttempt, Receipt, Receiver, RequestHash, View,
};
use noex_durable::backend::auxiliary_tables::{
    AuxiliaryTables, Backlog, DueMessage, LogPage, LogRead, MessageList, MessageScan, Rewind,
    RowVerdict, ViewList,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead};
use noex_durable::backend::{
    Answer, Backend, Beat, Blocker, Commit, DueRows, Key, LeaseId, Replacement, RowLane, Scan,
    StartRead, StartRows, StateInfo, StoredRow, StoredTime, stored,
};
use parking_lot::Mutex;
use tokio::runtime::Handle;

/// The second byte in the lane of a running job.
const RUNNING: u8 = stored!(stage_running);

#[derive(Debug)]
pub(crate) struct Spy {
    inner: Arc<dyn Backend>,
    /// When the store has last confirmed a commit that sends a message.
    pub(crate) last_sent: Mutex<Instant>,
    requests: AtomicU64,
    log_requests: AtomicU64,
    removed_jobs: AtomicU64,
    read_jobs: AtomicU64,
}

impl Spy {
    pub(crate) fn new(inner: Arc<dyn Backend>) -> Arc<Self> {
        Arc::new(Self {
            inner,
            last_sent: Mutex::new(Instant::now()),
            requests: AtomicU64::new(0),
            log_requests: AtomicU64::new(0),
            removed_jobs: AtomicU64::new(0),
            read_jobs: AtomicU64::new(0),
        })
    }

    /// Returns the number of all requests since the last call.
    pub(crate) fn take_requests(&self) -> u64 {
        self.requests.swap(0, Ordering::Relaxed)
    }

    /// Returns the number of requests for entries since the last call.
    pub(crate) fn take_log_requests(&self) -> u64 {
        self.log_requests.swap(0, Ordering::Relaxed)
    }

    /// Returns the number of jobs whose end the store has confirmed since the last call.
    pub(crate) fn take_removed_jobs(&self) -> u64 {
        self.removed_jobs.swap(0, Ordering::Relaxed)
    }

    /// Returns how often queues have stored a job again, because it begins or is filed.
    pub(crate) fn read_jobs(&self) -> u64 {
        self.read_jobs.load(Ordering::Relaxed)
    }

    fn note_write<'a>(
        &'a self,
        commits: &[Commit],
        write: Answer<'a, Vec<Key>>,
    ) -> Answer<'a, Vec<Key>> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let mut read = 0;
        let mut removed = 0;
        for (id, row) in commits.iter().flat_map(jobs_of) {
            read += u64::from(row.is_some());
            // The row of a job is replaced by one with another id when it begins.
            removed += u64::from(row.is_none() && id.lane[1] == RUNNING);
        }
        let mut rows = commits.iter().flat_map(|commit| &commit.auxiliary);
        let is_sending = rows.any(|rows| !rows.sent.is_empty());
        Box::pin(async move {
            let refused = write.await?;
            if is_sending {
                *self.last_sent.lock() = Instant::now();
            }
            self.removed_jobs.fetch_add(removed, Ordering::Relaxed);
            self.read_jobs.fetch_add(read, Ordering::Relaxed);
            Ok(refused)
        })
    }
}

/// Returns the jobs that a commit stores again, or removes.
fn jobs_of(commit: &Commit) -> impl Iterator<Item = (&MessageId, &Option<Message>)> {
    let own = commit.auxiliary.iter().flat_map(|rows| &rows.own);
    own.filter(|(id, _)| id.is_job())
}

/// Implements methods by calling them on what `$part` returns for the inner backend.
macro_rules! pass_on {
    ($part:expr; $($method:ident($($name:ident: $type:ty),*) -> $answer:ty;)*) => {$(
        fn $method<'a>(&'a self, $($name: $type),*) -> Answer<'a, $answer> {
            self.requests.fetch_add(1, Ordering::Relaxed);
            $part(&*self.inner).$method($($name),*)
        }
    )*};
}

impl Backend for Spy {
    pass_on! { std::convert::identity;
        begin_lease() -> LeaseId;
        renew(lease: LeaseId, expired: &'a [Beat]) -> Vec<Beat>;
        close(lease: LeaseId) -> ();
        replace(lease: LeaseId, all: Arc<[Replacement]>) -> Vec<Key>;
        read(keys: &'a [Key]) -> Vec<Option<StoredRow>>;
        read_for_starts(keys: &'a [Key], starts: &'a [StartRead])
            -> (Vec<Option<StoredRow>>, Vec<StartRows>);
        scan(scan: &'a Scan) -> Vec<StateInfo>;
        are_due(rows: &'a [DueRows], due_by: StoredTime) -> Vec<bool>;
        kinds() -> Vec<String>;
        locked(lease: LeaseId, commits: &'a [Commit]) -> BTreeSet<Key>;
        blockers() -> Vec<Blocker>;
    }

    fn id(&self) -> u64 {
        self.inner.id()
    }

    fn is_shared(&self) -> bool {
        self.inner.is_shared()
    }

    fn lease_runtime(&self) -> Option<&Handle> {
        self.inner.lease_runtime()
    }

    fn clock(&self) -> Option<Duration> {
        self.inner.clock()
    }

    fn lock_timeouts(&self) -> Option<u64> {
        self.inner.lock_timeouts()
    }

    fn write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        let write = self.inner.write(lease, Arc::clone(&commits));
        self.note_write(&commits, write)
    }

    fn try_write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        let write = self.inner.try_write(lease, Arc::clone(&commits));
        self.note_write(&commits, write)
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        self
    }
}

impl AuxiliaryTables for Spy {
    pass_on! { Backend::auxiliary;
        check() -> ();
        receipts(calls: &'a [(Key, RequestHash)]) -> Vec<Vec<Receipt>>;
        messages(lease: LeaseId, reads: &'a [MessageRead], due_by: StoredTime) -> Vec<Vec<Message>>;
        scan_messages(scan: &'a MessageScan) -> Vec<DueMessage>;
        sweep(scan: &'a MessageScan, from: NextAttempt) -> Vec<DueMessage>;
        lanes(reads: &'a [LaneRead]) -> Vec<Option<LaneFront>>;
        ranges(reads: &'a [RangeRead]) -> Vec<Vec<Message>>;
        receipts_from(key: &'a Key, from: RequestHash) -> Vec<Receipt>;
        list_messages(list: &'a MessageList) -> Vec<(Receiver, Message)>;
        settle(rows: &'a [(Key, MessageId)], verdict: RowVerdict) -> u64;
        backlog(now: StoredTime) -> Vec<Backlog>;
        view_digests(keys: &'a [Key]) -> Vec<Option<u64>>;
        views(list: &'a ViewList) -> Vec<(EncodedKey, View)>;
        purge(now: StoredTime) -> bool;
        skip_to_sender(list: &'a MessageList, lane: &'a RowLane) -> Option<(EncodedKey, MessageId)>;
        next_due(kind: &'a str, after: &'a (NextAttempt, EncodedKey), limit: usize)
            -> Vec<DueMessage>;
        entry_times(key: &'a Key, numbers: Range<u64>) -> Vec<(u64, StoredTime)>;
        remove_summaries(key: &'a Key) -> u64;
        passed_time(now: StoredTime) -> Option<StoredTime>;
    }

    fn entries<'a>(&'a self, lease: LeaseId, reads: &'a [LogRead]) -> Answer<'a, Vec<LogPage>> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.log_requests.fetch_add(1, Ordering::Relaxed);
        self.inner.auxiliary().entries(lease, reads)
    }

    // No benchmark sets a clock back, so there is nothing to rewind.
    fn rewind(&self, _rewind: Rewind) -> Answer<'_, ()> {
        Box::pin(ready(Ok(())))
    }
}
