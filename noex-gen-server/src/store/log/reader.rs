//! `Log`: reads the log of one server.

use std::any::type_name;
use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::ops::Range;

use noex_core::codec::decode_state;
use noex_core::effects;
use thiserror::Error;

use super::{Follow, HasLog};
use crate::moving::cause_of;
use crate::store::auxiliary_tables::{LogPage, LogPosition, LogRead, PAGE_ROWS};
use crate::store::backend::{BackendError, Key};
use crate::store::{StateKey, Store, StoreError};

/// The highest number that a store can compare with.
pub(super) const NUMBER_MAX: u64 = i64::MAX.unsigned_abs() - 1;

/// The log of one durable server. Created by [`Store::log`] and
/// [`Context::log`](crate::Context::log).
///
/// It reads the store, so it works on any node, and starts no server. The first entry has the
/// number 1, and each further one the next number. A key without a state has an empty log.
///
/// # Examples
/// ```
/// use noex::store::{LogError, Store};
/// # use noex::prelude::*;
/// # #[derive(Serialize, Deserialize)]
/// # struct Chat;
/// # #[noex::server(entity, durable, protocol = "chat", log = String)]
/// # impl Chat {
/// #     fn init(_room: u64) -> Self { Self }
/// # }
///
/// /// Returns the last 20 lines, the newest one first.
/// async fn latest(room: u64) -> Result<Vec<(u64, String)>, LogError> {
///     Store::current()?.log::<Chat>(room).before(u64::MAX, 20).await
/// }
/// ```
pub struct Log<S> {
    source: Result<(Store, Key), StoreError>,
    server: PhantomData<fn() -> S>,
}

/// Why a [`Log`] or a [`Follow`] did not return an entry.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LogError {
    /// The log does not go on where the follower is: the next entries were trimmed or deleted, or
    /// the follower has asked for those after a number that does not exist yet.
    #[error("the log goes on at entry {first}")]
    Trimmed {
        /// The number of the entry that the follower gets next.
        first: u64,
    },
    /// This program can't decode an entry. Those before and after it can still be read.
    #[error("{message}")]
    Undecodable {
        /// The number of the entry.
        number: u64,
        /// Names the server, the key, the number and the cause.
        message: String,
    },
    /// The store does not answer, or the key can't be encoded.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Store {
    /// Returns the [`Log`] of the entity with this key, or of the server with this name.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "a key can be a reference")]
    pub fn log<S: HasLog>(&self, key: impl StateKey) -> Log<S> {
        let kind = S::protocol().into();
        let key = key.encoded(S::KEY_CODEC);
        Log::new(key.map(|key| (self.clone(), Key { kind, key })))
    }

    /// Reads pages of logs in one request.
    pub(in crate::store) async fn entries(
        &self,
        reads: &[LogRead],
    ) -> Result<Vec<LogPage>, BackendError> {
        let lease = self.lease_number()?;
        self.backend().auxiliary().entries(lease, reads).await
    }
}

impl<S: HasLog> Log<S> {
    pub(crate) const fn new(source: Result<(Store, Key), StoreError>) -> Self {
        let server = PhantomData;
        Self { source, server }
    }

    /// Returns the `count` entries before `number` with their numbers, the newest one first. There
    /// are fewer only at the beginning of the log. Pass `u64::MAX` for the last page, and the number
    /// of the last entry in the result for the page before it.
    ///
    /// # Errors
    /// [`LogError::Store`], or [`LogError::Undecodable`] for the first such entry.
    pub async fn before(
        &self,
        number: u64,
        count: usize,
    ) -> Result<Vec<(u64, S::Entry)>, LogError> {
        self.read(LogPosition::Before, number, count).await
    }

    /// Returns the `count` entries after `number` with their numbers, the oldest one first. There
    /// are fewer only at the end of the log. Pass 0 for the first page. Trimmed entries are left out.
    ///
    /// # Errors
    /// The same as [`before`](Self::before).
    ///
    /// # Examples
    /// ```
    /// use noex::store::{Log, LogError};
    /// # use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Chat;
    /// # #[noex::server(entity, durable, protocol = "chat", log = String)]
    /// # impl Chat {
    /// #     fn init(_room: u64) -> Self { Self }
    /// # }
    ///
    /// async fn print_all(log: Log<Chat>) -> Result<(), LogError> {
    ///     let mut page = log.after(0, 100).await?;
    ///     while let Some(&(last, _)) = page.last() {
    ///         println!("{page:?}");
    ///         page = log.after(last, 100).await?;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    pub async fn after(&self, number: u64, count: usize) -> Result<Vec<(u64, S::Entry)>, LogError> {
        self.read(LogPosition::After, number, count).await
    }

    /// Returns the numbers of the stored entries. The end of the range is the number of the next
    /// entry, so `log.follow(numbers.end - 1)` yields only new ones.
    ///
    /// # Errors
    /// [`LogError::Store`].
    pub async fn numbers(&self) -> Result<Range<u64>, LogError> {
        let (store, key) = self.source.clone()?;
        let page = read_page(&store, LogRead::bounds(key)).await?;
        Ok(page.first..page.next)
    }

    /// Returns a stream of the entries after `number`: the stored ones, and then each new one. Pass
    /// 0 for all entries. See [`Follow`].
    pub fn follow(&self, number: u64) -> Follow<S> {
        Follow::new(self.source.clone(), number.min(NUMBER_MAX))
    }

    async fn read(
        &self,
        position: fn(u64) -> LogPosition,
        number: u64,
        count: usize,
    ) -> Result<Vec<(u64, S::Entry)>, LogError> {
        let (store, key) = self.source.clone()?;
        let (mut entries, mut number) = (Vec::new(), number.min(NUMBER_MAX));
        while entries.len() < count {
            let (from, limit) = (position(number), PAGE_ROWS.min(count - entries.len()));
            let key = key.clone();
            let read = LogRead { key, from, limit };
            let page = read_page(&store, read.clone()).await?;
            // A trim between two pages must not leave a gap in the result.
            entries.retain(|(number, _)| *number >= page.first);
            for (at, data) in &page.entries {
                entries.push((*at, decode::<S>(&read.key, *at, data)?));
                number = *at;
            }
            let is_at_end = match from {
                LogPosition::After(_) => number + 1 >= page.next,
                LogPosition::Before(_) => number <= page.first,
            };
            if is_at_end || page.entries.is_empty() {
                break;
            }
        }
        Ok(entries)
    }
}

impl<S> Clone for Log<S> {
    fn clone(&self) -> Self {
        let (source, server) = (self.source.clone(), PhantomData);
        Self { source, server }
    }
}

impl<S> fmt::Debug for Log<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Ok((_, Key { kind, key })) => write!(f, "Log({kind} {key:?})"),
            Err(error) => write!(f, "Log({error})"),
        }
    }
}

impl LogRead {
    /// Returns a read of `first` and `next` alone.
    pub(crate) const fn bounds(key: Key) -> Self {
        let (from, limit) = (LogPosition::Before(1), 0);
        Self { key, from, limit }
    }
}

pub(super) fn decode<S: HasLog>(key: &Key, number: u64, data: &[u8]) -> Result<S::Entry, LogError> {
    decode_state(data).map_err(|error| {
        let (Key { kind, key }, name) = (key, type_name::<S::Entry>());
        let cause = cause_of(&error);
        let message = format!("entry {number} of {kind} {key:?} is not a `{name}`: {cause}");
        LogError::Undecodable { number, message }
    })
}

async fn read_page(store: &Store, read: LogRead) -> Result<LogPage, StoreError> {
    // A handler sees the entries of earlier handlers.
    poll_fn(|cx| effects::poll_earlier(cx)).await;
    let page = store.entries(&[read]).await?.pop();
    Ok(page.expect("each read has an answer"))
}
