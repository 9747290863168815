//! `PostgresStore`: translates the requests of the `Backend` trait into SQL statements.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use noex_core::id::Creation;
use noex_core::node::Vitals;
use noex_core::{report, task};
use noex_durable::backend::auxiliary::Receiver;
use noex_durable::backend::auxiliary_tables::AuxiliaryTables;
use noex_durable::backend::{
    Answer, Backend, BackendError, Beat, Blocker, Commit, DueRows, ExtraConnections, Insert, Key,
    LeaseId, Location, Replacement, Row, Scan, StartRead, StartRows, StateInfo, StoreError,
    StoredRow, StoredTime,
};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::first_connection::first_connection;
use super::lease_thread::LeaseThread;
use super::locator::Locator;
use super::server_clock::ServerClock;
use crate::open::Opener;
use crate::postgres::connecting::channel::Channel;
use crate::postgres::connecting::connection::{Connection, within};
use crate::postgres::connecting::database::{Database, Hold, Role};
use crate::postgres::connecting::hold;
use crate::postgres::connecting::locate::locate;
use crate::postgres::connecting::other_hosts;
use crate::postgres::connecting::pool::Pool;
use crate::postgres::connecting::primary::open_patiently;
use crate::postgres::connecting::timeouts::OPEN_TIMEOUT;
use crate::postgres::endpoint::address::Address;
use crate::postgres::prefetching::prefetcher::Prefetcher;
use crate::postgres::reading::auxiliary_client::AuxiliaryClient;
use crate::postgres::reading::{due_rows, reads, start_reads};
use crate::postgres::schema::auxiliary_access::AuxiliaryAccess;
use crate::postgres::schema::{alterations, migrations};
use crate::postgres::statements::columns::{column, number};
use crate::postgres::statements::purges::Purge;
use crate::postgres::statements::session::{Parameters, WRITER};
use crate::postgres::statements::{settings, sql};
use crate::postgres::writing::history::{History, Renewal};
use crate::postgres::writing::history_check::{explain, keep_checking};
use crate::postgres::writing::locks;
use crate::postgres::writing::outside_insert::OutsideInsert;
use crate::postgres::writing::patches::Patches;
use crate::postgres::writing::writes::Writer;
use crate::schema::NewerSchema;

/// The time-out of lease statements. It is short, so that a failed renewal can be retried on a new
/// connection before the lease expires.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The time-out of reads and writes. It is longer than the server's `statement_timeout`, so that
/// the server's own error arrives first.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);

/// How often a node removes the rows of states that were deleted more than a day ago.
const PURGE_INTERVAL: Duration = Duration::from_mins(10);

/// How many of them a statement removes at most.
const PURGED_MAX: usize = 500;

/// The PostgreSQL backend. It has separate connections for leases, writes and reads, so that lease
/// renewals and reads don't wait for a batch of writes. A fourth one is opened at the first scan or
/// purge of auxiliary rows, so that no handler waits for these. Any further ones are in the pool.
#[derive(Debug)]
pub(crate) struct PostgresStore {
    id: i64,
    /// Whether it had the current schema when it was opened.
    pub(crate) is_migrated: bool,
    narrow_encoding: Option<String>,
    database: Arc<Database>,
    leases: Arc<Channel>,
    writes: Arc<Channel>,
    reads: Arc<Channel>,
    pub(super) pool: Option<Arc<Pool>>,
    pub(crate) auxiliary: AuxiliaryClient<Channel>,
    outside_insert: OutsideInsert,
    history: Arc<Mutex<History>>,
    patches: Patches,
    commit_prefetcher: Prefetcher,
    load_prefetcher: Prefetcher,
    maintenance: Vec<JoinHandle<()>>,
    lease_thread: LeaseThread,
    clock: Mutex<ServerClock>,
    locator: Locator,
}

impl PostgresStore {
    /// Opens the store. If it is missing, it is created, together with the row `copy_mark`.
    pub(crate) async fn open(
        url: &str,
        copy_mark: Option<&Row>,
        opener: Opener,
    ) -> Result<Self, StoreError> {
        let address = Box::pin(locate(url)).await?;
        noex_core::info!(?address, "opening the store");
        let open = async {
            let lease_thread = LeaseThread::start()
                .await
                .map_err(|error| BackendError::Unavailable(error.to_string()))?;
            let leases = first_connection(&address, &lease_thread, opener).await?;
            let connect = Self::connect(&address, copy_mark, opener, lease_thread, leases);
            within(OPEN_TIMEOUT, Box::pin(connect)).await
        };
        Box::pin(open)
            .await
            .map_err(|error| StoreError::Unavailable(format!("{address:?}: {error}")))?
            .map_err(|newer| StoreError::Invalid(format!("{address:?}: {newer}")))
    }

    async fn connect(
        address: &Address,
        copy_mark: Option<&Row>,
        opener: Opener,
        lease_thread: LeaseThread,
        leases: Connection,
    ) -> Result<Result<Self, NewerSchema>, BackendError> {
        let connect = || open_patiently(address, leases.server.host);
        let (writes, reads) = tokio::try_join!(connect(), connect())?;

        let (tables, schema) = migrations::prepare(&writes, address, copy_mark).await?;
        if let Err(newer) = schema.check() {
            return Ok(Err(newer));
        }

        alterations::check(&writes, &tables.namespace).await?;
        for cause in writes.list(settings::HAZARDS, &tables.namespace).await? {
            report!(
                warn,
                EventKind::UnsafeSetting,
                cause,
                "a crash of the database can lose answered changes"
            );
        }
        migrations::warn_of_exposed(&writes, &tables).await?;
        let narrow_encoding = writes.list(settings::OTHER_ENCODING, "UTF8").await?.pop();

        let (writes, reads) =
            tokio::try_join!(writes.with_short_waits(), reads.with_short_waits())?;
        let id = tables.id;
        let database = Arc::new(Database::new(address.clone(), tables, &leases));
        let channel = |first, role, timeout| Channel::new(first, role, &database, timeout);
        let [writes, reads, scans] = [Some(writes), Some(reads), None]
            .map(|first| Arc::new(channel(first, Role::States, REQUEST_TIMEOUT)));
        let mains = [&writes, &reads, &scans].map(Arc::clone);
        let pool = Pool::new(&database, mains, leases.is_pooled).map(Arc::new);

        let access = AuxiliaryAccess::new(WRITER);
        // After an error, the first request that needs the tables asks again.
        if let Ok(Some(obstacle)) = access.obstacle(&*reads).await {
            migrations::warn_of(&obstacle, &database.tables, schema);
        }

        let mut maintenance = Vec::new();
        if opener == Opener::Node {
            maintenance = Box::pin(hold::start(&database, &reads)).await;
        }
        let history: Arc<Mutex<History>> = Arc::default();
        let start = {
            let database = Arc::clone(&database);
            let writes = Arc::clone(&writes);
            let history = Arc::clone(&history);
            let pool = pool.clone();
            move || {
                let migrate = migrations::keep_trying(Arc::clone(&database), schema);
                maintain(
                    Arc::clone(&writes),
                    Arc::clone(&history),
                    pool.clone(),
                    migrate,
                )
            }
        };
        let upkeep = Vitals::default().restarting("store maintenance", start);
        maintenance.push(task::spawn_on(&Handle::current(), upkeep));
        let leases = Arc::new(channel(Some(leases), Role::Leases, RENEWAL_TIMEOUT));
        if opener == Opener::Node {
            maintenance.extend(other_hosts::spawn_checks(&database, &leases));
        }
        Ok(Ok(Self {
            id,
            is_migrated: !schema.needs_migration(),
            narrow_encoding,
            leases,
            auxiliary: AuxiliaryClient::new(access, Arc::clone(&reads), scans),
            reads,
            pool,
            outside_insert: OutsideInsert::new(&database.tables),
            history,
            patches: Patches::default(),
            commit_prefetcher: Prefetcher::default(),
            load_prefetcher: Prefetcher::default(),
            maintenance,
            writes,
            lease_thread,
            clock: Mutex::default(),
            locator: Locator::new(&database),
            database,
        }))
    }

    pub(crate) fn writer(&self, lease: LeaseId) -> Writer<'_> {
        Writer {
            channel: &self.writes,
            access: &self.auxiliary.access,
            history: &self.history,
            patches: &self.patches,
            prefetcher: &self.commit_prefetcher,
            lease,
            waits_for_locks: true,
        }
    }

    /// Answers [`Backend::read_for_starts`] on `channel`.
    pub(super) fn load<'a>(
        &'a self,
        channel: &'a Channel,
        keys: &'a [Key],
        starts: &'a [StartRead],
    ) -> Answer<'a, (Vec<Option<StoredRow>>, Vec<StartRows>)> {
        let place = self.history.lock().lease_place();
        let access = &self.auxiliary.access;
        Box::pin(async move {
            let read = || start_reads::read(channel, access, keys, starts, place.as_deref());
            self.load_prefetcher
                .run(channel, keys, |key| key, read)
                .await
        })
    }

    fn stop_maintenance(&self) {
        for task in &self.maintenance {
            task.abort();
        }
    }

    /// Runs a statement that returns leases, and records the time in its answer.
    async fn query_leases(
        &self,
        statement: &sql::Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<tokio_postgres::Row>, BackendError> {
        let sent = Instant::now();
        let query = Box::pin(self.leases.query(statement, parameters));
        let rows = match &self.pool {
            Some(pool) => pool.give_way_to(query).await?,
            None => query.await?,
        };
        if let Some(row) = rows.first() {
            let time = Duration::from_micros(number(row, 2));
            let now = Instant::now();
            self.clock
                .lock()
                .handle_answer(time, now - sent, now.into_std());
        }
        Ok(rows)
    }
}

impl Backend for PostgresStore {
    fn id(&self) -> u64 {
        self.id.cast_unsigned()
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn narrow_encoding(&self) -> Option<&str> {
        self.narrow_encoding.as_deref()
    }

    fn lease_runtime(&self) -> Option<&Handle> {
        Some(&self.lease_thread.runtime)
    }

    fn extra_connections(&self) -> Option<&dyn ExtraConnections> {
        if self.pool.is_some() {
            Some(self)
        } else {
            None
        }
    }

    fn clock(&self) -> Option<Duration> {
        self.clock.lock().time(Instant::now().into_std())
    }

    fn begin_lease(&self) -> Answer<'_, LeaseId> {
        Box::pin(async {
            // The lease number is random, because a database sequence could repeat a number after a
            // fail-over.
            let lease = LeaseId::new(Creation::random().bits());
            let rows = self
                .query_leases(&sql::BEGIN_LEASE, &[&lease.cast_signed()])
                .await?;
            let row = rows.first().ok_or(BackendError::LeaseLost)?;
            *self.history.lock() = History::new(lease, renewal_of(row));
            self.database.handle_renewal(beat_of(row));
            self.auxiliary.handle_new_lease();
            Ok(lease)
        })
    }

    fn renew<'a>(&'a self, lease: LeaseId, expired: &'a [Beat]) -> Answer<'a, Vec<Beat>> {
        Box::pin(async move {
            let fence = self.history.lock().fence(lease)?;
            let ids = column(expired, |beat| beat.lease.cast_signed());
            let beats = column(expired, |beat| beat.beat.cast_signed());
            let rows = self
                .query_leases(&sql::RENEW, &[&fence.lease, &ids, &beats, &fence.beat])
                .await;
            if rows.is_err() {
                // Drop the other connections too. They are probably also dead, but their longer
                // time-out would detect that later.
                self.writes.disconnect();
                self.reads.disconnect();
                self.auxiliary.scans.disconnect();
            }

            let rows = rows?;
            let Some(own) = rows.iter().find(|row| number(row, 0) == lease.get()) else {
                return Err(explain(&self.leases, &self.history, &fence).await);
            };
            self.history.lock().handle_renewal(&fence, renewal_of(own));
            self.database.handle_renewal(beat_of(own));
            self.locator.handle_renewal(beat_of(own), own.get(4));
            Ok(column(&rows, beat_of))
        })
    }

    fn location(&self) -> Option<Location> {
        self.locator.location()
    }

    fn reason_to_hold(&self) -> Option<String> {
        let Hold {
            primary, promoted, ..
        } = self.database.hold()?;
        Some(format!(
            "commits are held, because {promoted} was promoted while {primary} still runs; stop \
             one of them, or run `noex store keep-primary` to continue on {primary}"
        ))
    }

    fn has_gone_back(&self, lease: LeaseId) -> bool {
        self.history.lock().has_gone_back(lease)
    }

    fn close(&self, lease: LeaseId) -> Answer<'_, ()> {
        Box::pin(async move {
            self.stop_maintenance();
            let ended = self
                .leases
                .query(&sql::END_LEASE, &[&lease.cast_signed()])
                .await;
            tokio::join!(
                self.leases.close(),
                self.writes.close(),
                self.reads.close(),
                self.auxiliary.scans.close()
            );
            if let Some(pool) = &self.pool {
                pool.close().await;
            }
            ended.map(drop)
        })
    }

    fn write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        Box::pin(async move { self.writer(lease).write(&commits).await })
    }

    fn try_write(&self, lease: LeaseId, commits: Arc<[Commit]>) -> Answer<'_, Vec<Key>> {
        let writer = Writer {
            waits_for_locks: false,
            ..self.writer(lease)
        };
        Box::pin(async move { writer.write(&commits).await })
    }

    fn locked<'a>(&'a self, lease: LeaseId, commits: &'a [Commit]) -> Answer<'a, BTreeSet<Key>> {
        Box::pin(self.writer(lease).locked(commits))
    }

    fn lock_timeouts(&self) -> Option<u64> {
        let channels = [&self.writes, &self.reads, &self.auxiliary.scans];
        Some(channels.iter().map(|channel| channel.lock_timeouts()).sum())
    }

    fn blockers(&self) -> Answer<'_, Vec<Blocker>> {
        Box::pin(locks::blockers(&self.auxiliary.scans))
    }

    fn replace(&self, lease: LeaseId, replacements: Arc<[Replacement]>) -> Answer<'_, Vec<Key>> {
        Box::pin(async move { self.writer(lease).replace(&replacements).await })
    }

    fn read<'a>(&'a self, keys: &'a [Key]) -> Answer<'a, Vec<Option<StoredRow>>> {
        let place = self.history.lock().lease_place();
        Box::pin(async move { reads::read(&*self.reads, keys, place.as_deref()).await })
    }

    fn read_for_starts<'a>(
        &'a self,
        keys: &'a [Key],
        starts: &'a [StartRead],
    ) -> Answer<'a, (Vec<Option<StoredRow>>, Vec<StartRows>)> {
        self.load(&self.reads, keys, starts)
    }

    fn scan<'a>(&'a self, scan: &'a Scan) -> Answer<'a, Vec<StateInfo>> {
        Box::pin(reads::scan(&*self.reads, scan))
    }

    fn may_have_states(&self, kind: Arc<str>) -> Answer<'_, bool> {
        Box::pin(async move { reads::may_have_states(&*self.reads, &kind).await })
    }

    fn auxiliary(&self) -> &dyn AuxiliaryTables {
        &self.auxiliary
    }

    fn are_due<'a>(&'a self, rows: &'a [DueRows], due_by: StoredTime) -> Answer<'a, Vec<bool>> {
        Box::pin(due_rows::are_due(
            &self.reads,
            &self.auxiliary,
            rows,
            due_by,
        ))
    }

    fn kinds(&self) -> Answer<'_, Vec<String>> {
        Box::pin(reads::kinds(&*self.reads))
    }

    fn insert_of(&self, to: &Receiver, data: &[u8]) -> Option<Insert> {
        Some(self.outside_insert.of(to, data))
    }
}

impl Drop for PostgresStore {
    fn drop(&mut self) {
        self.stop_maintenance();
    }
}

fn beat_of(row: &tokio_postgres::Row) -> Beat {
    Beat {
        lease: LeaseId::new(number(row, 0)),
        beat: number(row, 1),
    }
}

fn renewal_of(row: &tokio_postgres::Row) -> Renewal {
    Renewal {
        beat: number(row, 1),
        place: row.get(3),
        time: number(row, 2),
    }
}

async fn maintain(
    channel: Arc<Channel>,
    history: Arc<Mutex<History>>,
    pool: Option<Arc<Pool>>,
    migrate: impl Future<Output = ()>,
) {
    let maintain_pool = async {
        if let Some(pool) = &pool {
            Box::pin(pool.maintain()).await;
        }
    };
    tokio::join!(
        maintain_pool,
        purge(&channel),
        keep_checking(&channel, &history),
        Box::pin(migrate)
    );
}

async fn purge(channel: &Channel) {
    let purge = Purge::new(PURGED_MAX);
    let remove = |limit: i64| async move {
        let purged = channel.query(&sql::PURGE, &[&limit]).await?;
        Ok(purged.len() as i64 == limit)
    };
    loop {
        match purge.step(remove).await {
            Ok(true) => continue,
            Ok(false) => {}
            Err(error) => report!(
                warn, EventKind::StoreNotPurged,
                %error, "deleted states not purged: trying again later"
            ),
        }
        sleep(PURGE_INTERVAL).await;
    }
}
