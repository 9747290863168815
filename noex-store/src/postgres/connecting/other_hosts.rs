//! Looks for a second primary among the hosts that a running node does not use.
//!
//! A node that is connected only changes its server if all of these hold:
//!
//! - The other server has a higher timeline. So a node never joins a straggler on the old primary.
//! - A lease that is being renewed there is older than every such lease on this node's server. So
//!   production does not join a restore drill that has started later.
//! - The node has never seen that host as a standby, as its own server, or with younger leases. So
//!   production stays after it has lost its leases in a long drill.
//!
//! This check has its own logins. It commits on the other server and compares timelines, which can
//! take long, and must not delay the refresh of a hold.

use std::sync::Arc;
use std::time::Duration;

use noex_core::node::Vitals;
use noex_core::{report, task};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::channel::Channel;
use super::conflict::{Conflict, REMEDY};
use super::connection::Connection;
use super::database::Database;
use super::lease_activity::LeaseActivity;
use super::timeouts::LOGIN_TIME_MAX;
use crate::postgres::endpoint::login::{Cause, LoginError};

/// The pause after a check that has not reached its host. After other errors, it doubles.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The longest pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How often a successor is reported again. `noex status` shows an event for two minutes.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_mins(1);

/// One host of the address.
struct Host {
    database: Arc<Database>,
    leases: Arc<Channel>,
    index: usize,
    /// Whether this node has ever seen that the host is not the server that it should have chosen.
    is_ruled_out: bool,
    /// What was last logged about the host.
    reported: Option<String>,
    /// When the host was last reported as the successor of this node's primary.
    reported_successor: Option<Instant>,
}

/// Starts a task for each host, if there are several.
pub(crate) fn spawn_checks(database: &Arc<Database>, leases: &Arc<Channel>) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::new();
    if database.address.hosts() == 1 {
        return tasks;
    }
    for index in 0..database.address.hosts() {
        let database = Arc::clone(database);
        let leases = Arc::clone(leases);
        let start = move || keep_checking(Arc::clone(&database), Arc::clone(&leases), index);
        let checks = Vitals::default().restarting("store maintenance", start);
        tasks.push(task::spawn_on(&Handle::current(), checks));
    }
    tasks
}

async fn keep_checking(database: Arc<Database>, leases: Arc<Channel>, index: usize) {
    let mut host = Host {
        database,
        leases,
        index,
        is_ruled_out: false,
        reported: None,
        reported_successor: None,
    };
    let mut pause = RETRY_DELAY;
    loop {
        let primary = host.database.primary();
        // Errors are not logged: a standby may be down for a long time, and nodes don't need it.
        pause = match timeout(LOGIN_TIME_MAX, Box::pin(host.check())).await {
            Ok(Ok(())) => CHECK_INTERVAL,
            Ok(Err(error)) if error.cause != Cause::Unreachable => CHECK_INTERVAL.min(pause * 2),
            Ok(Err(_)) | Err(_) => RETRY_DELAY,
        };
        // After a failover, the node must soon learn which hosts are still standbys.
        let failover = host.database.primary_is(|id| id != primary.id);
        let _has_failed_over = timeout(pause, failover).await;
    }
}

impl Host {
    async fn check(&mut self) -> Result<(), LoginError> {
        let Some(theirs) = self.open_second_primary().await? else {
            self.is_ruled_out = true;
            self.reported = None;
            self.reported_successor = None;
            return Ok(());
        };
        let other = theirs.server;
        let primary = self.database.primary();
        let ours = self.database.open(primary.host).await?;
        let ours = ours.with_lineage().await?;
        // In a switchover, the node may have moved to the other server since the check began.
        if ours.server.id != primary.id || other.id == primary.id {
            return Err(LoginError::new(Cause::Other, "the primary has changed"));
        }

        let connections = [ours, theirs];
        let conflict = Conflict::observe(&connections, &self.database.tables).await?;
        for connection in connections {
            connection.close().await;
        }
        let here = conflict.activities[0];
        let there = conflict.activities[1];
        if here == LeaseActivity::Idle {
            return Err(LoginError::new(
                Cause::Other,
                "this node's lease is not renewed",
            ));
        }
        let precedes = |one: &_, other: &_| self.database.history.lock().precedes(one, other);
        let servers = conflict.describe(&self.database.address, precedes);
        let may_have_missed_it =
            primary.precedes(&other) && precedes(&primary, &other) && !self.is_ruled_out;

        // If nodes have used that server for longer, the start would have chosen it.
        if may_have_missed_it && there > here {
            self.leases.move_to(other).await;
            self.is_ruled_out = true;
            report!(
                error,
                EventKind::WrongStore,
                servers,
                "this node has started on a former primary, because the current one did not \
                 answer: moving to the current primary; the changes that this node has stored \
                 since its start stay on the former one"
            );
            return Ok(());
        }

        let is_used = there != LeaseActivity::Idle;
        self.is_ruled_out |= is_used;
        let is_successor = {
            let mut history = self.database.history.lock();
            if is_used {
                history.handle_rival(&other);
            }
            history.is_successor(&other)
        };
        if is_successor && self.database.hold().is_none() {
            self.report_successor(&servers);
        }
        if self.reported.as_ref() != Some(&servers) {
            if may_have_missed_it || !is_successor {
                report_conflict(&servers, is_used, may_have_missed_it);
            }
            self.reported = Some(servers);
        }
        Ok(())
    }

    fn report_successor(&mut self, servers: &str) {
        let is_recent = |at: Instant| at.elapsed() < REPORT_INTERVAL;
        if self.reported_successor.is_some_and(is_recent) {
            return;
        }
        self.reported_successor = Some(Instant::now());
        report!(
            error,
            EventKind::NewerPrimary,
            servers,
            "another database server was promoted, but this node still writes to the earlier \
             primary, whose changes are lost if it is rewound; {REMEDY}"
        );
    }

    /// Returns `None` if the host leads to this node's primary or to a standby.
    async fn open_second_primary(&self) -> Result<Option<Connection>, LoginError> {
        let database = &self.database;
        if database.primary().host == self.index {
            return Ok(None);
        }
        let connection = match database.examine(self.index).await {
            Ok(connection) => connection,
            Err(error) if error.cause == Cause::ReadOnly => return Ok(None),
            Err(error) => return Err(error),
        };
        if connection.server.id == database.primary().id {
            connection.close().await;
            return Ok(None);
        }
        database.confirm(&connection).await?;
        Ok(Some(connection))
    }
}

fn report_conflict(servers: &str, is_used: bool, may_have_missed_it: bool) {
    if is_used {
        report!(
            error,
            EventKind::WrongStore,
            servers,
            "nodes write to two primaries of this store, and each lacks the other's changes; \
             {REMEDY}"
        );
    } else if may_have_missed_it {
        report!(
            error,
            EventKind::WrongStore,
            servers,
            "this node may be writing to a former primary, because a server that was promoted \
             later did not answer when the node started; {REMEDY}"
        );
    } else {
        report!(
            warn,
            EventKind::UnsafeSetting,
            servers,
            "a second server accepts writes to this store: no node can start unless another one \
             is running; {REMEDY}"
        );
    }
}
