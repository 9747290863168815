//! `Spy`: a store that counts requests, can be distant, and has an index on its views.

use std::future::{pending, ready};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, NextAttempt, Receipt, Receiver, RequestHash, View,
};
use noex_durable::backend::auxiliary_tables::{
    AuxiliaryTables, Backlog, DueMessage, LogPage, LogRead, MessageList, MessageScan, Rewind,
    RowVerdict, ViewList,
};
use noex_durable::backend::message_page::{LaneFront, LaneRead, MessageRead, RangeRead};
use noex_durable::backend::{
    Answer, Backend, BackendError, Beat, Commit, DueRows, Key, LeaseId, Replacement, RowLane, Scan,
    StartRead, StartRows, StateInfo, StoredRow, StoredTime,
};
use tokio::time::sleep;

/// How long each request to a distant store takes.
pub(super) const ROUND_TRIP: Duration = Duration::from_millis(100);

/// The index refuses a view that contains this.
pub(super) const TAKEN: &str = "taken";

/// Passes requests on to the store of another test cluster.
#[derive(Debug)]
pub(super) struct Spy {
    pub(super) lacks_tables: AtomicBool,
    pub(super) is_distant: AtomicBool,
    /// Requests for due messages get no answer while this is set.
    pub(super) are_messages_locked: AtomicBool,
    requests: AtomicUsize,
    log_reads: AtomicUsize,
    view_writes: AtomicUsize,
    store: Store,
    _owner: TestCluster,
}

impl Spy {
    pub(super) async fn new() -> Arc<Self> {
        let owner = cluster(1).await;
        Arc::new(Self {
            lacks_tables: false.into(),
            is_distant: false.into(),
            are_messages_locked: false.into(),
            requests: 0.into(),
            log_reads: 0.into(),
            view_writes: 0.into(),
            store: owner.open_store("a").await.unwrap(),
            _owner: owner,
        })
    }

    pub(super) async fn open(self: &Arc<Self>, net: &TestCluster, node: &str) -> Store {
        let opened = Store::open(net.node(node).local(), Arc::clone(self) as _).await;
        opened.unwrap()
    }

    /// Returns the number of all requests since the last call.
    pub(super) fn requests(&self) -> usize {
        self.requests.swap(0, Relaxed)
    }

    /// Returns the number of requests for entries since the last call.
    pub(super) fn log_reads(&self) -> usize {
        self.log_reads.swap(0, Relaxed)
    }

    /// Returns the number of views that were sent since the last call.
    pub(super) fn view_writes(&self) -> usize {
        self.view_writes.swap(0, Relaxed)
    }

    fn delayed<'a, T: 'a>(&self, request: Answer<'a, T>) -> Answer<'a, T> {
        self.requests.fetch_add(1, Relaxed);
        if !self.is_distant.load(Relaxed) {
            return request;
        }
        Box::pin(async {
            sleep(ROUND_TRIP).await;
            request.await
        })
    }

    fn index<'a>(
        &self,
        rows: impl Iterator<Item = &'a Arc<AuxiliaryRows>>,
    ) -> Result<(), BackendError> {
        for view in rows.filter_map(|it| it.view.as_ref()) {
            self.view_writes.fetch_add(1, Relaxed);
            if view.json.contains(TAKEN) {
                return Err(BackendError::BadData("duplicate key in an index".into()));
            }
        }
        Ok(())
    }
}

/// Implements methods by calling them on the result of `$inner`.
macro_rules! pass_on {
    ($inner:expr; $($method:ident($($name:ident: $type:ty),*) -> $answer:ty;)*) => {$(
        fn $method<'a>(&'a self, $($name: $type),*) -> Answer<'a, $answer> {
            self.delayed($inner(self.store.backend()).$method($($name),*))
        }
    )*};
}

impl Backend for Spy {
    pass_on! { std::convert::identity;
        begin_lease() -> LeaseId;
        renew(lease: LeaseId, expired: &'a [Beat]) -> Vec<Beat>;
        close(lease: LeaseId) -> ();
        read(keys: &'a [Key]) -> Vec<Option<StoredRow>>;
        read_for_starts(keys: &'a [Key], starts: &'a [StartRead])
            -> (Vec<Option<StoredRow>>, Vec<StartRows>);
        scan(scan: &'a Scan) -> Vec<StateInfo>;
        kinds() -> Vec<String>;
    }

    fn id(&self) -> u64 {
        0
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn write(&self, lease: LeaseId, all: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        Box::pin(async move {
            self.index(all.iter().flat_map(|it| &it.auxiliary))?;
            self.delayed(self.store.backend().write(lease, all)).await
        })
    }

    fn replace(&self, lease: LeaseId, all: Arc<[Replacement]>) -> Answer<'_, Vec<Key>> {
        Box::pin(async move {
            self.index(all.iter().flat_map(|it| &it.auxiliary))?;
            self.delayed(self.store.backend().replace(lease, all)).await
        })
    }

    fn are_due<'a>(&'a self, rows: &'a [DueRows], due_by: StoredTime) -> Answer<'a, Vec<bool>> {
        if self.are_messages_locked.load(Relaxed) && !rows.iter().all(DueRows::is_alarms) {
            return Box::pin(pending());
        }
        self.delayed(self.store.backend().are_due(rows, due_by))
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        self
    }
}

impl AuxiliaryTables for Spy {
    pass_on! { Backend::auxiliary;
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
    }

    fn check(&self) -> Answer<'_, ()> {
        Box::pin(ready(match self.lacks_tables.load(Relaxed) {
            true => Err(BackendError::BadData("run this script".into())),
            false => Ok(()),
        }))
    }

    fn entries<'a>(&'a self, lease: LeaseId, reads: &'a [LogRead]) -> Answer<'a, Vec<LogPage>> {
        self.log_reads.fetch_add(1, Relaxed);
        self.delayed(self.store.backend().auxiliary().entries(lease, reads))
    }

    // These tests have no wrong clocks, so the requests that make up for them are not counted.
    fn passed_time(&self, _now: StoredTime) -> Answer<'_, Option<StoredTime>> {
        Box::pin(ready(Ok(None)))
    }

    fn rewind(&self, _rewind: Rewind) -> Answer<'_, ()> {
        Box::pin(ready(Ok(())))
    }
}
