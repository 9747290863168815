//! `Pool`: the extra connections of a node. They open under load, close when they are idle, and
//! give way to the main ones.
//!
//! They log in one at a time, in the background, so no batch waits for a login. All of them are
//! aborted if a renewal or the login of a main connection fails, because they may occupy the slots
//! that the lease needs. Behind a pooler, the same happens when a renewal has waited for 1 s.
//!
//! If an extra connection fails, half of them close, and their limit only rises again slowly.
//! Otherwise one busy node would keep the database full, and no other node could start.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::runtime::timeout;
use noex_durable::backend::BackendError;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

use super::channel::Channel;
use super::database::Database;
use super::pool_limit::PoolLimit;
use crate::postgres::endpoint::tuning::CONNECTIONS_MIN;

const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a renewal may wait in a pooler. The rest of its timeout is enough for it to succeed.
const RENEWAL_WAIT_MAX: Duration = Duration::from_secs(1);

/// The minimum time between two log lines about a shortage.
const REPORT_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct Pool {
    database: Arc<Database>,
    /// The main channels for writes, reads and scans.
    mains: [Arc<Channel>; 3],
    is_behind_pooler: bool,
    state: Mutex<State>,
    /// The caller that gets the next connection has the permit.
    front: Semaphore,
    has_idle: Notify,
    has_demand: Notify,
}

#[derive(Debug)]
struct State {
    /// The one that was used last is at the back.
    idle: VecDeque<Idle>,
    busy: Vec<Arc<Channel>>,
    limit: PoolLimit,
    reported: Option<Instant>,
}

#[derive(Debug)]
struct Idle {
    channel: Arc<Channel>,
    since: Instant,
}

/// A connection that returns to its pool when this is dropped.
pub(crate) struct Acquired<'a> {
    pool: &'a Pool,
    pub(crate) channel: Arc<Channel>,
}

impl Pool {
    /// Returns `None` if the settings allow no extra connections.
    pub(crate) fn new(
        database: &Arc<Database>,
        mains: [Arc<Channel>; 3],
        is_behind_pooler: bool,
    ) -> Option<Self> {
        let count_max = database.address.tuning.connections_max - CONNECTIONS_MIN;
        if count_max == 0 {
            return None;
        }
        Some(Self {
            database: Arc::clone(database),
            mains,
            is_behind_pooler,
            state: Mutex::new(State {
                idle: VecDeque::new(),
                busy: Vec::new(),
                limit: PoolLimit::new(count_max),
                reported: None,
            }),
            front: Semaphore::new(1),
            has_idle: Notify::new(),
            has_demand: Notify::new(),
        })
    }

    /// Waits for an idle connection.
    pub(crate) async fn acquire(&self) -> Acquired<'_> {
        let _front = self.front.acquire().await;
        loop {
            let idle = self.state.lock().take_idle();
            if let Some(channel) = idle {
                return Acquired {
                    pool: self,
                    channel,
                };
            }
            self.has_demand.notify_one();
            self.has_idle.notified().await;
        }
    }

    /// Counts the idle connections, and the next one that may be opened.
    pub(crate) fn available(&self) -> usize {
        let state = self.state.lock();
        state.idle.len() + usize::from(state.allows_login())
    }

    /// Runs a statement of the lease, and makes room for it if it fails or waits in a pooler.
    pub(crate) async fn give_way_to<T>(
        &self,
        statement: impl Future<Output = Result<T, BackendError>>,
    ) -> Result<T, BackendError> {
        let mut statement = pin!(statement);
        let outcome = match timeout(RENEWAL_WAIT_MAX, &mut statement).await {
            Ok(outcome) => outcome,
            Err(_elapsed) => {
                if self.is_behind_pooler {
                    self.database.needs_room.notify_one();
                }
                statement.await
            }
        };
        if outcome.is_err() {
            self.database.needs_room.notify_one();
        }
        outcome
    }

    /// Opens and closes connections, until the future is dropped.
    pub(crate) async fn maintain(&self) {
        loop {
            // This also cancels a login, which may be waiting in a pooler.
            tokio::select! {
                biased;
                () = self.database.needs_room.notified() => {}
                never = self.follow_demand() => match never {},
            }

            let mut state = self.state.lock();
            if state.count() > 0 {
                state.handle_shortage("a main connection has failed or is waiting");
            } else {
                // No extra connection is to blame, but a new one could take the slot of a main one.
                state.limit.handle_shortage(0, Instant::now().into_std());
            }
            state.idle.clear();
            for channel in &state.busy {
                channel.disconnect();
            }
        }
    }

    /// Closes all connections. [`maintain`](Self::maintain) must have been stopped.
    pub(crate) async fn close(&self) {
        let busy = self.state.lock().busy.clone();
        for channel in busy {
            channel.disconnect();
        }
        let all_idle = mem::take(&mut self.state.lock().idle);
        for idle in all_idle {
            idle.channel.close().await;
        }
    }

    async fn follow_demand(&self) -> Infallible {
        loop {
            let demand = timeout(IDLE_CHECK_INTERVAL, self.has_demand.notified()).await;
            while let Some(channel) = self.take_surplus() {
                channel.close().await;
            }
            if demand.is_ok() && self.state.lock().allows_login() {
                self.open().await;
            }
        }
    }

    async fn open(&self) {
        let opened = self.log_in().await;
        let mut state = self.state.lock();
        match opened {
            Ok(channel) => {
                state.add_idle(Arc::new(channel));
                self.has_idle.notify_one();
            }
            Err(error) => state.handle_shortage(&error.to_string()),
        }
    }

    async fn log_in(&self) -> Result<Channel, BackendError> {
        // These connect on demand, and an extra connection must not take their slots.
        let [writes, reads, scans] = &self.mains;
        reads.connection().await?;
        scans.connection().await?;
        writes.open_extra().await
    }

    /// Removes a connection that has been idle for too long, or is over the limit.
    fn take_surplus(&self) -> Option<Arc<Channel>> {
        let mut state = self.state.lock();
        let is_over = state.count() > state.limit.at(Instant::now().into_std());
        let is_surplus = |idle: &mut Idle| is_over || idle.since.elapsed() >= IDLE_TIMEOUT;
        Some(state.idle.pop_front_if(is_surplus)?.channel)
    }
}

impl State {
    fn add_idle(&mut self, channel: Arc<Channel>) {
        let since = Instant::now();
        self.idle.push_back(Idle { channel, since });
    }

    fn take_idle(&mut self) -> Option<Arc<Channel>> {
        if self.busy.len() >= self.limit.at(Instant::now().into_std()) {
            return None;
        }
        loop {
            let channel = self.idle.pop_back()?.channel;
            if channel.is_connected() {
                self.busy.push(Arc::clone(&channel));
                return Some(channel);
            }
        }
    }

    fn handle_shortage(&mut self, cause: &str) {
        let now = Instant::now();
        let extra = self.count();
        self.limit.handle_shortage(extra, now.into_std());
        if self.reported.is_none_or(|at| now - at >= REPORT_INTERVAL) {
            self.reported = Some(now);
            noex_core::info!(
                cause,
                extra,
                "using fewer connections for a while; if this repeats, check that the database or \
                 its pooler has room for NOEX_STORE_CONNECTIONS from each node"
            );
        }
    }

    fn allows_login(&self) -> bool {
        self.limit
            .allows_login(self.count(), Instant::now().into_std())
    }

    fn count(&self) -> usize {
        self.idle.len() + self.busy.len()
    }
}

impl Drop for Acquired<'_> {
    fn drop(&mut self) {
        let mut state = self.pool.state.lock();
        if self.channel.is_connected() {
            state.add_idle(Arc::clone(&self.channel));
        } else {
            // On a saturated disk, the parallel batches may be the cause of a timeout.
            state.handle_shortage("a request on an extra connection has failed");
        }
        state.busy.retain(|busy| !Arc::ptr_eq(busy, &self.channel));
        self.pool.has_idle.notify_one();
    }
}
