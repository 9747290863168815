//! The leases and states in the simulated store, and the requests on their way to it.

use std::collections::VecDeque;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::testing::{Rest, Rng, WallClock};
use noex_durable::backend::auxiliary::{AuxiliaryRows, Message, Receiver};
use noex_durable::backend::auxiliary_tables::{AuxiliaryTables, LogPosition, LogRead, MessageScan};
use noex_durable::backend::{
    Answer, Backend, BackendError, Beat, Commit, DueRows, ExtraConnections, Insert, Key, LeaseId,
    NO_LEASE, Outcome, Replacement, Row, Scan, StartRead, StartRows, StateInfo, StoredRow,
    StoredTime, is_state,
};
use noex_durable::job_function_of;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep};

use super::auxiliary_rows::AuxiliaryData;
use super::interceptor::{Fate, Interceptor};
use super::outside::insert_of;
use super::speed::{Speed, Statements};
use super::table::Table;

/// The range of the one-way delay of a request or an answer.
const DELAY: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_millis(2);

/// The range of the delay of a late request. Such a request fails for the client, but still takes
/// effect when it arrives.
const LATE_DELAY: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(5);

/// The time after which a request fails if its node is cut off from the store.
const TIMEOUT: Duration = Duration::from_millis(500);

/// How long the row of an expired claim is kept, as in PostgreSQL.
const EXPIRED_CLAIM_TIME: Duration = Duration::from_hours(24);

type Request = Box<dyn FnOnce(&mut Database) + Send>;

#[derive(Clone)]
pub(crate) struct SimulatedStore {
    database: Arc<Mutex<Database>>,
    /// Unless this is set, the store shows each node the time of that node, so a test can skip time
    /// on one node.
    pub(crate) clock: Arc<OnceLock<WallClock>>,
    /// Each request that changes a row or the set of leases interrupts it.
    pub(super) rest: Rest,
}

pub(crate) struct Database {
    /// The names of the nodes that can't reach the store.
    pub(crate) cut_off: SortedSet<String>,
    pub(crate) failure_rate: f64,
    pub(crate) speed: Speed,
    /// How many extra connections a node gets when it opens the store.
    pub(crate) extra_connections: usize,
    /// Counts the requests on them.
    pub(crate) extra_requests: u64,
    pub(crate) interceptor: Option<Box<dyn Interceptor>>,
    /// The stored rows, each with the lease under which it was written.
    pub(super) rows: Table<Key, (Row, LeaseId)>,
    pub(super) auxiliary: AuxiliaryData,
    /// The rows of expired claims, oldest first, each with the time of its deletion.
    expired_claims: VecDeque<(Instant, Row)>,
    beats: SortedMap<LeaseId, u64>,
    /// The wall clock of the node of each lease.
    clocks: SortedMap<LeaseId, WallClock>,
    last_lease: u64,
    /// The requests in flight, by arrival time. They arrive even if their node is killed meanwhile.
    in_flight: SortedMap<Instant, Vec<Request>>,
    pub(super) rng: Rng,
}

impl SimulatedStore {
    pub(crate) fn new(seed: u64, rest: Rest, clock: WallClock) -> Self {
        let database = Database {
            cut_off: SortedSet::new(),
            failure_rate: 0.0,
            speed: Speed::default(),
            extra_connections: 0,
            extra_requests: 0,
            interceptor: None,
            rows: Table::default(),
            auxiliary: AuxiliaryData::new(clock),
            expired_claims: VecDeque::new(),
            beats: SortedMap::new(),
            clocks: SortedMap::new(),
            last_lease: 0,
            in_flight: SortedMap::new(),
            rng: Rng::new(seed),
        };
        Self {
            database: Arc::new(Mutex::new(database)),
            clock: Arc::default(),
            rest,
        }
    }

    /// Returns a store with the same id, rows and leases, and without faults.
    pub(crate) fn copy(&self, clock: WallClock) -> Self {
        let original = self.database();
        let store = Self::new(original.last_lease, self.rest.clone(), clock);
        let mut copy = store.database();
        copy.rows = original.rows.clone();
        copy.auxiliary = original.auxiliary.clone();
        copy.expired_claims = original.expired_claims.clone();
        copy.beats = original.beats.clone();
        copy.clocks = original.clocks.clone();
        // In PostgreSQL the numbers are random, so those of the two stores never collide.
        copy.last_lease = original.last_lease + (1 << 32);
        drop(copy);
        store
    }

    pub(crate) fn connect(&self, node: &str, node_clock: WallClock) -> Arc<dyn Backend> {
        let extras = self
            .database
            .lock()
            .expect("no request panics")
            .extra_connections;
        Arc::new(Client {
            store: self.clone(),
            node: node.into(),
            node_clock,
            writes: Statements::default(),
            reads: Statements::default(),
            scans: Statements::default(),
            has_extras: extras > 0,
            extras: Semaphore::new(extras),
        })
    }

    /// Returns the database, after it has executed the requests that have arrived.
    pub(crate) fn database(&self) -> MutexGuard<'_, Database> {
        let mut database = self.database.lock().expect("no request panics");
        while let Some(first) = database.in_flight.first_entry()
            && *first.key() <= Instant::now()
        {
            for request in first.remove() {
                request(&mut database);
            }
        }
        database
    }
}

impl fmt::Debug for SimulatedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimulatedStore")
    }
}

impl Database {
    /// Drops the requests in flight, and undoes the writes of the last `lag`.
    pub(crate) fn fail_over(&mut self, lag: Duration) {
        self.in_flight.clear();
        self.rows.undo(lag);
        self.auxiliary.undo(lag);
    }

    /// Removes the claims that expired a day ago, unless they were taken again.
    pub(super) fn purge_claims(&mut self) {
        while let Some((_, expired)) = self
            .expired_claims
            .pop_front_if(|(deleted, _)| deleted.elapsed() > EXPIRED_CLAIM_TIME)
        {
            if self
                .rows
                .get(&expired.key)
                .is_some_and(|(row, _)| *row == expired)
            {
                self.rows.set(expired.key, None);
            }
        }
    }

    /// Returns `true` if requests can fail or are slow, or a late one is on its way.
    pub(crate) fn has_faults(&self) -> bool {
        let usual = Instant::now() + *DELAY.end();
        let has_late_request = self.in_flight.keys().any(|arrival| *arrival > usual);
        has_late_request
            || self.failure_rate > 0.0
            || self.speed.is_slow()
            || !self.cut_off.is_empty()
    }

    pub(crate) fn lease_count(&self) -> usize {
        self.beats.len()
    }

    /// Returns the earliest time at which a periodic loop finds a row, in milliseconds since 1970.
    pub(crate) fn next_due(&self) -> Option<StoredTime> {
        let states = self.rows.values().filter(|(row, _)| row.data.is_some());
        let alarms = states.filter_map(|(row, _)| row.due);
        alarms.chain(self.auxiliary.next_due()).min()
    }

    pub(super) fn check_lease(&self, lease: LeaseId) -> Result<(), BackendError> {
        if self.beats.contains_key(&lease) {
            Ok(())
        } else {
            Err(BackendError::LeaseLost)
        }
    }

    fn write(&mut self, lease: LeaseId, commits: &[Commit]) -> Result<Vec<Key>, BackendError> {
        self.check_lease(lease)?;

        let mut written = Vec::new();
        let mut refused = Vec::new();
        for commit in commits {
            let stored = self.rows.get(&commit.row.key);
            let is_same_lease = stored.is_some_and(|(_, by)| *by == lease);
            match commit.outcome(stored.map(|(row, _)| row.version), is_same_lease) {
                Outcome::Written => written.push(commit),
                Outcome::Repeated => {}
                Outcome::Refused => refused.push(commit.row.key.clone()),
            }
        }

        for commit in &written {
            if let Some(auxiliary) = &commit.auxiliary {
                self.auxiliary.check(&commit.row.key, auxiliary)?;
            }
            if let Some(interceptor) = &mut self.interceptor
                && let Some(cause) = interceptor.refusal(commit)
            {
                return Err(BackendError::BadData(cause));
            }
        }

        for mut commit in written.into_iter().cloned() {
            if let Some(interceptor) = &mut self.interceptor {
                interceptor.written(&mut commit);
            }
            self.put(&commit.row, commit.auxiliary.as_deref(), lease);
        }
        Ok(refused)
    }

    fn replace(&mut self, lease: LeaseId, all: &[Replacement]) -> Result<Vec<Key>, BackendError> {
        self.check_lease(lease)?;
        let mut refused = Vec::new();
        for replacement in all {
            let Replacement {
                old,
                new,
                auxiliary,
            } = replacement;
            match self.rows.get(&old.key) {
                Some((row, writer)) if row == old => {
                    let lease = if replacement.is_unnoticed() {
                        *writer
                    } else {
                        NO_LEASE
                    };
                    self.put(new, auxiliary.as_deref(), lease);
                    if new.data.is_none() && !is_state(&new.key.kind) {
                        self.expired_claims.push_back((Instant::now(), new.clone()));
                    }
                }
                Some(_) | None => refused.push(old.key.clone()),
            }
        }
        Ok(refused)
    }

    fn put(&mut self, row: &Row, auxiliary: Option<&AuxiliaryRows>, lease: LeaseId) {
        self.rows.set(row.key.clone(), Some((row.clone(), lease)));
        let mut delay = |to: &Key, row: &Message| self.interceptor.as_mut()?.delay(to, row);
        if let Some(auxiliary) = auxiliary {
            self.auxiliary.write(row, auxiliary, &mut delay);
        } else if row.data.is_none() && is_state(&row.key.kind) {
            self.auxiliary
                .write(row, &AuxiliaryRows::default(), &mut delay);
        }
    }

    fn read(&self, key: &Key) -> Option<StoredRow> {
        let (row, lease) = self.rows.get(key)?.clone();
        let lease = if self.beats.contains_key(&lease) {
            Some(lease)
        } else {
            None
        };
        Some(StoredRow { row, lease })
    }

    fn read_start(&self, start: &StartRead) -> StartRows {
        let mut rows = StartRows::default();
        if start.has_log {
            rows.log = Some(self.auxiliary.entries(&LogRead {
                key: start.key.clone(),
                from: LogPosition::After(0),
                limit: 0,
            }));
        }
        if start.has_view {
            let view = self.auxiliary.views.get(&start.key);
            rows.view_digest = view.map(|view| view.digest);
        }
        for id in &start.calls {
            let call = (start.key.clone(), *id);
            rows.receipts.extend(self.auxiliary.receipts(&call));
        }
        rows
    }

    fn is_due(&self, rows: &DueRows, due_by: StoredTime) -> bool {
        match rows {
            DueRows::Alarms(kind) => !self.scan(&Scan::first_alarms(kind, due_by, 1)).is_empty(),
            DueRows::Messages(kind, slots) => {
                let scan = MessageScan {
                    kind: Arc::clone(kind),
                    slots: slots.clone(),
                    due_by,
                    after: None,
                    limit: 1,
                };
                !self.auxiliary.scan(&scan).is_empty()
            }
        }
    }

    fn scan(&self, scan: &Scan) -> Vec<StateInfo> {
        let order = |state: &StateInfo| (scan.due_by.and(state.due), state.key.clone());
        let after = scan.after.as_ref().map(order);
        let mut states = Vec::new();
        for (row, _) in self.rows.values() {
            let is_selected = match scan.due_by {
                Some(due_by) => row.due.is_some_and(|due| due <= due_by),
                None => true,
            };
            if is_selected && row.key.kind == scan.kind && row.data.is_some() {
                states.push(row.info());
            }
        }
        states.retain(|state| Some(order(state)) > after);
        states.sort_by_key(order);
        states.truncate(scan.limit);
        states
    }
}

/// The connection of one node to the simulated store.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) store: SimulatedStore,
    node: String,
    node_clock: WallClock,
    writes: Statements,
    pub(super) reads: Statements,
    pub(super) scans: Statements,
    has_extras: bool,
    /// Has a permit for each idle extra connection.
    pub(super) extras: Semaphore,
}

impl Client {
    pub(super) fn request<T: Send + 'static>(
        &self,
        execute: impl FnOnce(&mut Database) -> Result<T, BackendError> + Send + 'static,
    ) -> Answer<'_, T> {
        Box::pin(self.exchange(Fate::Usual, execute))
    }

    /// Like [`request`](Self::request), and then waits for the time of each row of the answer.
    pub(super) fn read_rows<'a, T: Send + 'static>(
        &'a self,
        statements: &'a Statements,
        execute: impl FnOnce(&mut Database) -> Result<Vec<T>, BackendError> + Send + 'static,
    ) -> Answer<'a, Vec<T>> {
        Box::pin(async move {
            let rows = self.exchange(Fate::Usual, execute).await?;
            statements.read(self.speed(), rows.len()).await?;
            Ok(rows)
        })
    }

    pub(super) fn write_on<'a>(
        &'a self,
        statements: &'a Statements,
        lease: LeaseId,
        commits: Arc<[Commit]>,
    ) -> Answer<'a, Vec<Key>> {
        // Hours of an outage have hundreds of retries, and each minute awake takes processor time.
        if commits.iter().all(only_retries_jobs) {
            self.store.rest.interrupt_briefly();
        } else {
            self.store.rest.interrupt();
        }
        Box::pin(async move {
            statements.write(self.speed(), &commits).await?;
            let fate = self.fate_of(&commits);
            let write = move |database: &mut Database| database.write(lease, &commits);
            self.exchange(fate, write).await
        })
    }

    pub(super) fn load_on<'a>(
        &'a self,
        statements: &'a Statements,
        keys: &[Key],
        starts: &[StartRead],
    ) -> Answer<'a, (Vec<Option<StoredRow>>, Vec<StartRows>)> {
        let keys = keys.to_vec();
        let starts = starts.to_vec();
        let count = keys.len();
        let read = self.request(move |database| {
            let rows = keys.iter().map(|key| database.read(key));
            let started = starts.iter().map(|start| database.read_start(start));
            Ok((rows.collect(), started.collect()))
        });
        Box::pin(async move {
            let answer = read.await?;
            statements.read(self.speed(), count).await?;
            Ok(answer)
        })
    }

    /// Returns `true` if the store has no clock of its own, and that of no other node is ahead.
    pub(super) fn has_latest_clock(&self) -> bool {
        let database = self.store.database();
        let is_behind = |lease| database.clocks[lease].now() <= self.node_clock.now();
        self.store.clock.get().is_none() && database.beats.keys().all(is_behind)
    }

    async fn exchange<T: Send + 'static>(
        &self,
        fate: Fate,
        execute: impl FnOnce(&mut Database) -> Result<T, BackendError> + Send + 'static,
    ) -> Result<T, BackendError> {
        let (tx, mut rx) = oneshot::channel();
        let request = Box::new(|database: &mut Database| drop(tx.send(execute(database))));
        sleep(self.send(fate, request)).await;
        let is_connected = !self.store.database().cut_off.contains(&self.node);
        match rx.try_recv() {
            Ok(answer) if is_connected && fate == Fate::Usual => answer,
            Ok(_) | Err(_) => Err(BackendError::Unavailable("no answer".into())),
        }
    }

    fn speed(&self) -> Speed {
        self.store.database().speed
    }

    fn fate_of(&self, batch: &[Commit]) -> Fate {
        let database = &mut *self.store.database();
        match &mut database.interceptor {
            Some(interceptor) if !database.cut_off.contains(&self.node) => {
                interceptor.sent(&self.node, batch)
            }
            Some(_) | None => Fate::Usual,
        }
    }

    /// Sends a request, and returns how long to wait for its answer.
    fn send(&self, fate: Fate, request: Request) -> Duration {
        let mut database = self.store.database();
        if database.cut_off.contains(&self.node) {
            return TIMEOUT;
        }
        let there = database.rng.duration(&DELAY);
        let back = database.rng.duration(&DELAY);
        let chance = database
            .rng
            .duration(&(Duration::ZERO..=Duration::from_secs(1)));
        let is_late = chance.as_secs_f64() < database.failure_rate;
        let delay = match fate {
            Fate::Usual if is_late => database.rng.duration(&LATE_DELAY),
            Fate::Usual | Fate::Unanswered => there,
            Fate::Late(delay) => delay,
            Fate::Lost => return TIMEOUT,
        };
        database
            .in_flight
            .entry(Instant::now() + delay)
            .or_default()
            .push(request);
        there + back + database.speed.round_trip
    }
}

impl Backend for Client {
    fn id(&self) -> u64 {
        0
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn extra_connections(&self) -> Option<&dyn ExtraConnections> {
        if self.has_extras { Some(self) } else { None }
    }

    fn clock(&self) -> Option<Duration> {
        let clock = self.store.clock.get().unwrap_or(&self.node_clock);
        Some(clock.now())
    }

    fn begin_lease(&self) -> Answer<'_, LeaseId> {
        self.store.rest.interrupt();
        let clock = self.node_clock.clone();
        self.request(|database| {
            database.last_lease += 1;
            let lease = LeaseId::new(database.last_lease);
            database.beats.insert(lease, 0);
            database.clocks.insert(lease, clock);
            Ok(lease)
        })
    }

    fn renew<'a>(&'a self, lease: LeaseId, expired: &'a [Beat]) -> Answer<'a, Vec<Beat>> {
        let expired = expired.to_vec();
        self.request(move |Database { beats, .. }| {
            *beats.get_mut(&lease).ok_or(BackendError::LeaseLost)? += 1;
            beats.retain(|&lease, &mut beat| !expired.contains(&Beat { lease, beat }));
            Ok(beats
                .iter()
                .map(|(&lease, &beat)| Beat { lease, beat })
                .collect())
        })
    }

    fn close(&self, lease: LeaseId) -> Answer<'_, ()> {
        self.store.rest.interrupt();
        self.request(move |database| {
            database.beats.remove(&lease);
            Ok(())
        })
    }

    fn write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        self.write_on(&self.writes, lease, commits)
    }

    fn replace(&self, lease: LeaseId, replacements: Arc<[Replacement]>) -> Answer<'_, Vec<Key>> {
        self.store.rest.interrupt();
        self.request(move |database| database.replace(lease, &replacements))
    }

    fn read<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<StoredRow>>> {
        let keys = keys.to_vec();
        self.read_rows(&self.reads, move |database| {
            Ok(keys.iter().map(|key| database.read(key)).collect())
        })
    }

    fn read_for_starts<'a>(
        &'a self,
        keys: &'a [Key],
        starts: &'a [StartRead],
    ) -> Answer<'a, (Vec<Option<StoredRow>>, Vec<StartRows>)> {
        self.load_on(&self.reads, keys, starts)
    }

    fn scan<'a>(&'a self, scan: &'a Scan) -> Answer<'a, Vec<StateInfo>> {
        let scan = scan.clone();
        self.read_rows(&self.reads, move |database| Ok(database.scan(&scan)))
    }

    fn are_due<'a>(&'a self, rows: &'a [DueRows], due_by: StoredTime) -> Answer<'a, Vec<bool>> {
        let all = rows.to_vec();
        self.request(move |database| {
            Ok(all
                .iter()
                .map(|rows| database.is_due(rows, due_by))
                .collect())
        })
    }

    fn kinds(&self) -> Answer<'_, Vec<String>> {
        self.request(|database| {
            let kinds: SortedSet<&str> = database.rows.keys().map(|key| &*key.kind).collect();
            Ok(kinds.into_iter().map(String::from).collect())
        })
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        self
    }

    fn insert_of(&self, to: &Receiver, data: &[u8]) -> Option<Insert> {
        Some(insert_of(to, data))
    }
}

/// Checks whether a commit only changes jobs that have failed before, and will be tried again.
fn only_retries_jobs(commit: &Commit) -> bool {
    let is_retry = |row: &Message| row.failures > 0 && !row.due.is_parked();
    let only_retries = |rows: &AuxiliaryRows| {
        // A job gets another row for its retry, so removed rows don't count.
        let stored = Vec::from_iter(rows.own.values().flatten());
        rows.sent.is_empty() && !stored.is_empty() && stored.into_iter().all(is_retry)
    };
    job_function_of(&commit.row.key.kind).is_some()
        && commit.auxiliary.as_deref().is_some_and(only_retries)
}
