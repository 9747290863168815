//! `Operator`: leaves notices, and deletes all that is stored for a key. This is not part of the
//! public API. `docs/design/store-tools.md` has the rules.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::sorted::SortedSet;
use noex_core::{EventKind, report};
use tokio::time::{Instant, sleep};

use super::dossier::is_function_of;
use super::message_filter::MessageFilter;
use super::selection::Selection;
use crate::backend::auxiliary::{AuxiliaryRows, first_after_deletion};
use crate::backend::auxiliary_tables::{LogRead, PARK_DELAY};
use crate::backend::{
    Backend, BackendError, DYNAMIC_CHILDREN, Key, LeaseId, NO_LEASE, Replacement, Row, StoreError,
    StoredTime, is_state, read_row,
};
use crate::jobs::{job_function_of, remove_tickets};
use crate::leases::Lease;
use crate::store::{Hold, OperatorNotice, Store, end_deleted};

/// For how long a deletion is tried while the state keeps changing.
const BUSY_TIME: Duration = Duration::from_secs(20);
const BUSY_PAUSE: Duration = Duration::from_millis(50);
const BUSY: &str = "the state keeps changing, so only its jobs, timers and messages are removed";

/// After this many, the node of the server is asked to hold it back.
const ATTEMPTS_BEFORE_HOLD: usize = 5;

/// How far the clock of a tool may be behind.
const CLOCK_MARGIN: Duration = Duration::from_mins(10);

/// How many steps of the purge a deletion makes. The nodes do the rest.
const PURGES_MAX: usize = 100;

/// Makes the changes of an operator, from a node or from the command line.
#[expect(missing_debug_implementations, reason = "a lease has none")]
pub struct Operator<'a> {
    pub(super) backend: &'a dyn Backend,
    means: Means,
    /// The time at which it was created.
    pub now: StoredTime,
}

enum Means {
    Node(Arc<Lease>),
    Tool {
        user: Option<String>,
        lease: LeaseId,
    },
}

impl<'a> Operator<'a> {
    /// Creates an operator for `noex store`. `user` is the login name for the log.
    #[must_use]
    pub const fn with_tool(
        backend: &'a dyn Backend,
        user: Option<String>,
        now: StoredTime,
    ) -> Self {
        let means = Means::Tool {
            user,
            lease: NO_LEASE,
        };
        Self {
            backend,
            means,
            now,
        }
    }

    /// Creates an operator for the dashboard of the node with this `store`.
    ///
    /// # Errors
    /// If the node has no lease.
    pub fn on_node(store: &'a Store) -> Result<Self, StoreError> {
        let lease = store.leases.lease().ok_or(BackendError::LeaseLost)?;
        Ok(Self {
            backend: store.backend(),
            now: StoredTime::floor(lease.now()),
            means: Means::Node(lease),
        })
    }

    /// Returns a lease for the next write. Nodes remove that of a tool after a few seconds.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn lease(&mut self) -> Result<LeaseId, StoreError> {
        let lease = match &mut self.means {
            Means::Node(lease) => return Ok(lease.number),
            Means::Tool { lease, .. } => lease,
        };
        let is_shared = self.backend.is_shared();
        if *lease == NO_LEASE || is_shared && self.backend.renew(*lease, &[]).await.is_err() {
            *lease = self.backend.begin_lease().await?;
        }
        Ok(*lease)
    }

    /// Closes the store of a tool.
    pub async fn close(self) {
        if let Means::Tool { lease, .. } = self.means {
            let _each_change_is_stored = self.backend.close(lease).await;
        }
    }

    /// Lets a node log a `change` as `operator_action`.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn announce(&mut self, change: String) -> Result<(), StoreError> {
        match &self.means {
            Means::Node(lease) => report!(
                info,
                lease.node,
                EventKind::OperatorAction,
                change,
                "action requested through the dashboard"
            ),
            Means::Tool { user, .. } => {
                let change = Some(change);
                let user = user.clone();
                self.leave_notice(OperatorNotice {
                    change,
                    user,
                    ..OperatorNotice::default()
                })
                .await?;
            }
        }
        Ok(())
    }

    /// Removes the state of `key`, its view, its log, its jobs and their summaries, and the timers
    /// and messages that wait for it. Ends its server. Returns `false` if the state exists again
    /// afterwards.
    ///
    /// # Errors
    /// Those of the store; [`StoreError::Refused`] for a kind of noex itself. A part may be
    /// removed, and it is safe to call this again.
    pub async fn delete(&mut self, key: &Key) -> Result<bool, StoreError> {
        let kind = &*key.kind;
        if !is_state(kind) || job_function_of(kind).is_some() || kind == DYNAMIC_CHILDREN {
            return Err(StoreError::Refused(
                "this kind belongs to noex itself".into(),
            ));
        }
        self.announce(format!("delete {} {:?}", key.kind, key.key))
            .await?;

        // The queue of a function may never have written a state.
        let mut functions = SortedSet::from_iter(self.backend.kinds().await?);
        let waiting = self
            .backend
            .auxiliary()
            .backlog(self.now + CLOCK_MARGIN)
            .await?;
        functions.extend(waiting.iter().map(|backlog| backlog.kind.to_string()));
        functions.retain(|kind| is_function_of(kind, key));
        let jobs = functions
            .iter()
            .map(|kind| MessageFilter::new(kind).sent_by(key));
        let filters = Vec::from_iter(jobs.chain([MessageFilter::to(key)]));

        // These go first, because a message or the call of a job would create the state again.
        for filter in &filters {
            self.discard(filter).await?;
        }

        let is_shared = self.backend.is_shared();
        if is_shared {
            self.leave_notice(notice_of_deletion(key, false)).await?;
        }
        let node = match &self.means {
            Means::Node(lease) => Some(Arc::clone(lease)),
            Means::Tool { .. } => None,
        };
        let hold = match &node {
            Some(lease) => Hold::take(lease, key).await,
            None => None,
        };
        let has_deleted = self.delete_state(key).await?;
        let deleted_at = Instant::now();
        if let (Some(lease), None) = (&node, &hold) {
            end_deleted(lease, key).await?;
        }
        drop(hold);

        // The last commits of the server may have added some.
        for filter in &filters {
            self.discard(filter).await?;
        }
        let tables = self.backend.auxiliary();
        for kind in &functions {
            remove_tickets(tables, kind, key).await?;
        }
        while tables.remove_summaries(key).await? > 0 {}
        // No receipt has expired by this time, so the clock of a tool does not count.
        for _step in 0..PURGES_MAX {
            if !tables.purge(StoredTime::ZERO).await? {
                break;
            }
        }
        if is_shared && has_deleted {
            sleep(PARK_DELAY.saturating_sub(deleted_at.elapsed())).await;
        }
        let stored = self
            .backend
            .read(std::slice::from_ref(key))
            .await?
            .pop()
            .flatten();
        Ok(stored.is_none_or(|stored| stored.row.data.is_none()))
    }

    async fn leave_notice(&mut self, notice: OperatorNotice) -> Result<(), StoreError> {
        let lease = self.lease().await?;
        self.backend
            .write(lease, [notice.row(lease, self.now).into()].into())
            .await?;
        Ok(())
    }

    async fn discard(&self, filter: &MessageFilter) -> Result<(), StoreError> {
        let tables = self.backend.auxiliary();
        let tally = Selection::new(tables, filter).await?.count().await?;
        if tally.count == 0 {
            return Ok(());
        }
        let mut selection = Selection::new(tables, filter).await?;
        selection.tell_no_owner();
        if !self.backend.is_shared() && matches!(self.means, Means::Tool { .. }) {
            selection.assume_no_servers();
        }
        selection.discard().await.map(drop)
    }

    /// Returns `false` if there was no state. The rows that go with one are removed all the same.
    async fn delete_state(&mut self, key: &Key) -> Result<bool, StoreError> {
        let began = Instant::now();
        let logs = [LogRead::bounds(key.clone())];
        let mut attempts = 0;
        while began.elapsed() < BUSY_TIME {
            let lease = self.lease().await?;
            // The state is read first. So if its server has appended since, the deletion is
            // refused.
            let old = read_row(self.backend, key).await?;
            let had_state = old.data.is_some();
            let log = self
                .backend
                .auxiliary()
                .entries(NO_LEASE, &logs)
                .await?
                .pop();
            let log = log.filter(|log| log.first < log.next || had_state);
            let rows = AuxiliaryRows {
                first: log.and_then(|log| first_after_deletion(log.next)),
                ..AuxiliaryRows::default()
            };

            if !had_state && !self.has_history(key).await? {
                return Ok(false);
            }
            let new = Row::deleted(key.clone(), old.version.next());
            let deletion = Replacement::new(old, new, Some(rows));
            if deletion.apply(self.backend, lease).await? {
                return Ok(had_state);
            }

            attempts += 1;
            if attempts == ATTEMPTS_BEFORE_HOLD && self.backend.is_shared() {
                self.leave_notice(notice_of_deletion(key, true)).await?;
            }
            if attempts >= ATTEMPTS_BEFORE_HOLD {
                sleep(BUSY_PAUSE).await;
            }
        }
        Err(StoreError::Unavailable(BUSY.into()))
    }

    /// Release 0.1.0 leaves the log and the view of a state that it deletes.
    async fn has_history(&self, key: &Key) -> Result<bool, StoreError> {
        let details = super::Details::read(self.backend.auxiliary(), key, None).await?;
        Ok(details.view.is_some() || !details.log.entries.is_empty())
    }
}

fn notice_of_deletion(key: &Key, is_busy: bool) -> OperatorNotice {
    OperatorNotice {
        deleted: Some((key.kind.to_string(), Bytes::copy_from_slice(&key.key.0))),
        is_busy,
        ..OperatorNotice::default()
    }
}
