//! `StoredLog`: reads the log of one server from the store.

use std::fmt;
use std::future::poll_fn;
use std::ops::Range;
use std::sync::Arc;
use std::task::{Poll, Waker, ready};

use bytes::Bytes;
use noex_core::effects;
use noex_gen_server::durable::{BoxFuture, LogSource};
use noex_gen_server::{HasLog, Log, LogError};

use super::feed::Item;
use crate::backend::auxiliary_tables::{LogPage, LogPosition, LogRead, PAGE_ROWS};
use crate::backend::{BackendError, Key};
use crate::{StateKey, Store, StoreError};

/// The highest number that a store can compare with.
pub(super) const NUMBER_MAX: u64 = i64::MAX.unsigned_abs() - 1;

/// The log of the server with this key.
pub(crate) struct StoredLog {
    store: Store,
    key: Key,
}

impl Store {
    /// Returns the [`Log`] of the entity with this key, or of the server with this name.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "a key can be a reference")]
    pub fn log<S: HasLog>(&self, key: impl StateKey) -> Log<S> {
        match key.encoded(S::KEY_CODEC) {
            Ok(key) => {
                let kind = S::protocol().into();
                let log = StoredLog::new(self.clone(), Key { kind, key });
                Log::new(Ok(Arc::new(log)))
            }
            Err(error) => Log::new(Err(error)),
        }
    }

    /// Reads pages of logs in one request.
    pub(crate) async fn entries(&self, reads: &[LogRead]) -> Result<Vec<LogPage>, BackendError> {
        let lease = self.lease_number()?;
        self.backend().auxiliary().entries(lease, reads).await
    }
}

impl StoredLog {
    pub(crate) const fn new(store: Store, key: Key) -> Self {
        Self { store, key }
    }

    /// Reads `count` entries, from `number` on in the direction of `position`.
    async fn read(
        &self,
        position: fn(u64) -> LogPosition,
        number: u64,
        count: usize,
    ) -> Result<Vec<(u64, Bytes)>, StoreError> {
        let mut entries = Vec::new();
        let mut last = number.min(NUMBER_MAX);
        while entries.len() < count {
            let from = position(last);
            let read = LogRead {
                key: self.key.clone(),
                from,
                limit: PAGE_ROWS.min(count - entries.len()),
            };
            let page = self.read_page(read).await?;
            // A trim between two pages must not leave a gap in the result.
            entries.retain(|(number, _)| *number >= page.first);
            match page.entries.last() {
                Some((number, _)) => last = *number,
                None => break,
            }
            entries.extend(page.entries);
            let is_at_end = match from {
                LogPosition::After(_) => last + 1 >= page.next,
                LogPosition::Before(_) => last <= page.first,
            };
            if is_at_end {
                break;
            }
        }
        Ok(entries)
    }

    async fn read_page(&self, read: LogRead) -> Result<LogPage, StoreError> {
        // A handler sees the entries of earlier handlers.
        poll_fn(|cx| effects::poll_earlier(cx)).await;
        let page = self.store.entries(&[read]).await?.pop();
        Ok(page.expect("each read has an answer"))
    }
}

impl LogSource for StoredLog {
    fn before(
        &self,
        number: u64,
        count: usize,
    ) -> BoxFuture<'_, Result<Vec<(u64, Bytes)>, StoreError>> {
        Box::pin(self.read(LogPosition::Before, number, count))
    }

    fn after(
        &self,
        number: u64,
        count: usize,
    ) -> BoxFuture<'_, Result<Vec<(u64, Bytes)>, StoreError>> {
        Box::pin(self.read(LogPosition::After, number, count))
    }

    fn numbers(&self) -> BoxFuture<'_, Result<Range<u64>, StoreError>> {
        Box::pin(async {
            let page = self.read_page(LogRead::bounds(self.key.clone())).await?;
            Ok(page.first..page.next)
        })
    }

    fn add_follower(&self, number: u64) -> u64 {
        self.store.followers.add(&self.key, number.min(NUMBER_MAX))
    }

    fn poll_follower(
        &self,
        id: u64,
        waker: &Waker,
    ) -> Poll<Option<Result<(u64, Bytes), LogError>>> {
        let item = ready!(self.store.followers.poll_next(&self.key, id, waker));
        Poll::Ready(item.map(|item| match item {
            Item::Entry(number, data) => Ok((number, data)),
            Item::Trimmed { first } => Err(LogError::Trimmed { first }),
        }))
    }

    fn remove_follower(&self, id: u64) {
        self.store.followers.remove(&self.key, id);
    }
}

impl fmt::Display for StoredLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.key.kind, self.key.key)
    }
}

impl LogRead {
    /// Returns a read of `first` and `next` alone.
    pub(crate) const fn bounds(key: Key) -> Self {
        Self {
            key,
            from: LogPosition::Before(1),
            limit: 0,
        }
    }
}
