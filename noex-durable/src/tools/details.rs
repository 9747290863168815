//! `Details`: what the store has for one server besides its state, as the dashboard and
//! `noex store` show it. This is not part of the public API.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use crate::backend::auxiliary::{Message, MessageId, View};
use crate::backend::auxiliary_tables::{
    AuxiliaryTables, LogPage, LogPosition, LogRead, ViewList, messages_of,
};
use crate::backend::{BackendError, Key, NO_LEASE, StoredTime};

/// The number of entries of the log.
const ENTRIES_MAX: usize = 20;

/// The view of a server, a page of its log, and what waits for it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Details {
    /// The view, if there is one.
    pub view: Option<View>,
    /// The highest number is first.
    pub log: LogPage,
    /// When those entries were stored that have a time.
    pub entry_times: BTreeMap<u64, StoredTime>,
    /// The first page of its timers and messages.
    pub waiting: Vec<Message>,
    /// Whether there are more of them.
    pub has_more_waiting: bool,
}

impl Details {
    /// Reads the details, with the entries just `before` a number, or else the newest ones.
    ///
    /// # Errors
    /// Those of `tables`.
    pub async fn read(
        tables: &dyn AuxiliaryTables,
        key: &Key,
        before: Option<u64>,
    ) -> Result<Self, BackendError> {
        Self::read_with(tables, key, before, ENTRIES_MAX).await
    }

    /// Like [`read`](Self::read), with up to `limit` entries.
    pub(super) async fn read_with(
        tables: &dyn AuxiliaryTables,
        key: &Key,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Self, BackendError> {
        let views = ViewList {
            kind: Arc::clone(&key.kind),
            from: Bound::Included(key.key.clone()),
            limit: 1,
        };
        let view = match tables.views(&views).await?.pop() {
            Some((owner, view)) if owner == key.key => Some(view),
            Some(_) | None => None,
        };

        let end = i64::MAX.unsigned_abs();
        let log = [LogRead {
            key: key.clone(),
            from: LogPosition::Before(before.unwrap_or(end).min(end)),
            limit,
        }];
        let log = tables.entries(NO_LEASE, &log).await?.pop();
        let log = log.ok_or_else(|| BackendError::Unavailable("no page of the log".into()))?;
        let mut entry_times = BTreeMap::new();
        if let (Some((newest, _)), Some((oldest, _))) = (log.entries.first(), log.entries.last()) {
            entry_times.extend(tables.entry_times(key, *oldest..newest + 1).await?);
        }

        let waiting = messages_of(tables, key, MessageId::MIN).await?;
        let mut has_more_waiting = false;
        if let Some(last) = waiting.last() {
            has_more_waiting = !messages_of(tables, key, last.id.clone()).await?.is_empty();
        }

        Ok(Self {
            view,
            log,
            entry_times,
            waiting,
            has_more_waiting,
        })
    }

    /// Returns `true` if the server has ever appended to its log.
    #[must_use]
    pub const fn has_log(&self) -> bool {
        self.log.next > 1
    }

    /// Returns `true` if there is no view, no entry and no message. The numbers of a log don't
    /// count, because they outlive a deletion.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.view.is_none() && self.log.first >= self.log.next && self.waiting.is_empty()
    }
}
