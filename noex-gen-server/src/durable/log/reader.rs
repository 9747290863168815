//! `Log`: reads the log of one server.

use std::any::type_name;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Range;
use std::sync::Arc;

use noex_core::codec::decode_state;
use thiserror::Error;

use super::{Follow, HasLog, LogPosition, LogSource};
use crate::durable::StoreError;
use crate::hosting::moving::cause_of;

/// The log of one durable server. Created by `Store::log` and
/// [`Context::log`](crate::Context::log).
///
/// A `Log` reads from the store, so it works on any node and does not start the server. Entries are
/// numbered consecutively from 1. If no state is stored for a key, its log is empty. If a key is
/// deleted and then used again, the entry numbers continue from where they left off, with a gap of
/// one.
///
/// # Examples
/// `Chat` is the entity from the [`HasLog`] example, which logs strings.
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
/// /// Returns the last 20 lines, newest first.
/// async fn latest(room: u64) -> Result<Vec<(u64, String)>, LogError> {
///     Store::current()?.log::<Chat>(room).before(u64::MAX, 20).await
/// }
/// ```
pub struct Log<S> {
    source: Result<Arc<dyn LogSource>, StoreError>,
    server: PhantomData<fn() -> S>,
}

/// Why a [`Log`] or a [`Follow`] did not return an entry.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LogError {
    /// The entry that a [`Follow`] stream expected next is missing.
    ///
    /// This happens if the entry was trimmed, or if the server's state was deleted. It also happens
    /// if the stream was asked to start after an entry number that does not exist yet. The log has
    /// no entries numbered below `first`.
    #[error("the log goes on at entry {first}")]
    Trimmed {
        /// The entry number at which the stream resumes.
        first: u64,
    },
    /// This program can't decode an entry. The entries before and after it can still be read.
    #[error("{message}")]
    Undecodable {
        /// The number of the entry.
        number: u64,
        /// An error message that includes the server, the key, the entry number and the cause.
        message: String,
    },
    /// The store is not responding, or the key can't be encoded.
    #[error(transparent)]
    Store(#[from] StoreError),
}

noex_core::exit_reason_from!(LogError);

impl<S: HasLog> Log<S> {
    #[doc(hidden)]
    #[must_use]
    pub const fn new(source: Result<Arc<dyn LogSource>, StoreError>) -> Self {
        let server = PhantomData;
        Self { source, server }
    }

    /// Returns up to `count` entries that precede entry `number`, newest first. Each entry is
    /// paired with its number. The result is shorter than `count` only if it reaches the beginning
    /// of the log. Pass `u64::MAX` to get the newest page. To get the next older page, pass the
    /// number of the last entry in the result.
    ///
    /// # Errors
    /// Returns [`LogError::Store`], or [`LogError::Undecodable`] for the first entry that can't be
    /// decoded.
    pub async fn before(
        &self,
        number: u64,
        count: usize,
    ) -> Result<Vec<(u64, S::Entry)>, LogError> {
        self.read(LogPosition::Before, number, count).await
    }

    /// Returns up to `count` entries that follow entry `number`, oldest first. Each entry is paired
    /// with its number. The result is shorter than `count` only if it reaches the end of the log.
    /// Pass 0 for the first page. Trimmed and deleted entries are skipped, in which case the first
    /// number is higher than `number + 1`.
    ///
    /// # Errors
    /// Fails with the same errors as [`before`](Self::before).
    ///
    /// # Examples
    /// `Chat` is the entity from the [`HasLog`] example, which logs strings.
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

    /// Returns the range of entry numbers that are currently stored. The end of the range is the
    /// number that the next entry will get, so `log.follow(numbers.end - 1)` yields only new
    /// entries.
    ///
    /// # Errors
    /// Returns [`LogError::Store`].
    pub async fn numbers(&self) -> Result<Range<u64>, LogError> {
        let page = self.source()?.page(LogPosition::Before(1), 0).await?;
        Ok(page.first..page.next)
    }

    /// Returns a stream of the entries after entry `number`. The stream yields the stored entries
    /// first, and then each new entry as it is committed. Pass 0 to get all entries. See
    /// [`Follow`].
    pub fn follow(&self, number: u64) -> Follow<S> {
        Follow::new(self.source().map(LogSource::feed), number)
    }

    /// Reads `count` entries, from `number` on in the direction of `position`.
    async fn read(
        &self,
        position: fn(u64) -> LogPosition,
        number: u64,
        count: usize,
    ) -> Result<Vec<(u64, S::Entry)>, LogError> {
        let source = self.source()?;
        let mut entries = Vec::new();
        let mut from = position(number);
        while entries.len() < count {
            let page = source.page(from, count - entries.len()).await?;
            // A trim between two pages must not leave a gap in the result.
            entries.retain(|(number, _)| *number >= page.first);
            let Some(&(last, _)) = page.entries.last() else {
                break;
            };

            for (number, data) in &page.entries {
                entries.push(decode::<S>(source, *number, data)?);
            }

            let is_at_end = match from {
                LogPosition::After(_) => last + 1 >= page.next,
                LogPosition::Before(_) => last <= page.first,
            };
            if is_at_end {
                break;
            }
            from = position(last);
        }
        Ok(entries)
    }

    fn source(&self) -> Result<&dyn LogSource, StoreError> {
        self.source.as_deref().map_err(StoreError::clone)
    }
}

impl<S> Clone for Log<S> {
    fn clone(&self) -> Self {
        Self {
            source: self.source.clone(),
            server: PhantomData,
        }
    }
}

impl<S> fmt::Debug for Log<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Ok(source) => write!(f, "Log({source})"),
            Err(error) => write!(f, "Log({error})"),
        }
    }
}

pub(super) fn decode<S: HasLog>(
    log: &dyn fmt::Display,
    number: u64,
    data: &[u8],
) -> Result<(u64, S::Entry), LogError> {
    match decode_state(data) {
        Ok(entry) => Ok((number, entry)),
        Err(error) => {
            let name = type_name::<S::Entry>();
            let cause = cause_of(&error);
            let message = format!("entry {number} of {log} is not a `{name}`: {cause}");
            Err(LogError::Undecodable { number, message })
        }
    }
}
