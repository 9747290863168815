//! `StoredLog`: reads the log of one server from the store.

use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker, ready};

use bytes::Bytes;
use noex_core::effects;
use noex_gen_server::LogError;
use noex_gen_server::durable::{BoxFuture, LogFeed, LogSource};

use super::Followers;
use super::feed::Item;
use crate::backend::auxiliary_tables::{LogPage, LogPosition, LogRead, PAGE_ROWS};
use crate::backend::{Key, StoreError};
use crate::leases::Leases;

/// The highest number that a store can compare with.
pub(super) const NUMBER_MAX: u64 = i64::MAX.unsigned_abs() - 1;

/// The log of the server with this key.
pub(crate) struct StoredLog {
    pub(crate) leases: Leases,
    pub(crate) followers: Arc<Followers>,
    pub(crate) key: Key,
}

/// The followers of the log of the server with this key.
struct StoredFeed {
    followers: Arc<Followers>,
    key: Key,
}

impl LogSource for StoredLog {
    fn page(&self, from: LogPosition, limit: usize) -> BoxFuture<'_, Result<LogPage, StoreError>> {
        let read = LogRead {
            key: self.key.clone(),
            from: match from {
                LogPosition::After(number) => LogPosition::After(number.min(NUMBER_MAX)),
                LogPosition::Before(number) => LogPosition::Before(number.min(NUMBER_MAX)),
            },
            limit: limit.min(PAGE_ROWS),
        };
        Box::pin(async {
            // A handler sees the entries of earlier handlers.
            poll_fn(|cx| effects::poll_earlier(cx)).await;
            let page = self.leases.entries(&[read]).await?.pop();
            Ok(page.expect("each read has an answer"))
        })
    }

    fn feed(&self) -> Arc<dyn LogFeed> {
        Arc::new(StoredFeed {
            followers: Arc::clone(&self.followers),
            key: self.key.clone(),
        })
    }
}

impl LogFeed for StoredFeed {
    fn add_follower(&self, number: u64) -> u64 {
        self.followers.add(&self.key, number.min(NUMBER_MAX))
    }

    fn poll_follower(
        &self,
        id: u64,
        waker: &Waker,
    ) -> Poll<Option<Result<(u64, Bytes), LogError>>> {
        let item = ready!(self.followers.poll_next(&self.key, id, waker));
        Poll::Ready(item.map(|item| match item {
            Item::Entry(number, data) => Ok((number, data)),
            Item::Trimmed { first } => Err(LogError::Trimmed { first }),
        }))
    }

    fn remove_follower(&self, id: u64) {
        self.followers.remove(&self.key, id);
    }
}

impl fmt::Display for StoredLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.key.kind, self.key.key)
    }
}

impl fmt::Display for StoredFeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.key.kind, self.key.key)
    }
}
