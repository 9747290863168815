//! `Timers`: lists the timers of a kind in the order in which they ring. This is not part of the
//! public API.

use std::fmt;
use std::sync::Arc;

use noex_core::id::EncodedKey;

use crate::backend::auxiliary::{Message, NextAttempt, Receiver};
use crate::backend::auxiliary_tables::AuxiliaryTables;
use crate::backend::message_page::MessageRead;
use crate::backend::{BackendError, Key, MessageRef, NO_LEASE, RowLane, StoredTime};

/// The number of servers and times on a page.
const PAGE_SIZE: usize = 50;

/// A position in the timers: the time and the server of the last one.
#[derive(Debug, Clone)]
pub struct Timers((NextAttempt, EncodedKey));

impl Timers {
    /// Returns the position before the first timer.
    #[must_use]
    pub fn first() -> Self {
        Self((NextAttempt::EARLIEST, EncodedKey::default()))
    }

    /// Returns the position that was displayed as `text`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (due, key) = MessageRef::parse(text)?.into_time();
        Some(Self((due, key))).filter(|_| !due.is_at_once())
    }

    /// Returns the next timers with their servers, or `None` after the last one that rings by
    /// `until`. A page can be empty. It has at most 256 timers of one server for the same
    /// millisecond.
    ///
    /// # Errors
    /// Those of `tables`.
    pub async fn next(
        &mut self,
        tables: &dyn AuxiliaryTables,
        kind: &str,
        until: StoredTime,
    ) -> Result<Option<Vec<(Key, Message)>>, BackendError> {
        let mut found = tables.next_due(kind, &self.0, PAGE_SIZE).await?;
        found.retain(|found| found.due.is_due_by(until) && !found.due.is_parked());
        let Some(last) = found.last() else {
            return Ok(None);
        };
        self.0 = (last.due, last.key.clone());

        let kind: Arc<str> = kind.into();
        let reads = Vec::from_iter(found.into_iter().map(|found| {
            let key = Key::new(Arc::clone(&kind), found.key);
            let receiver = Receiver {
                key,
                slot: found.slot,
            };
            MessageRead {
                from: found.due,
                until: found.due,
                ..MessageRead::from(receiver).after_lane(RowLane::MAX)
            }
        }));

        let mut timers = Vec::new();
        let mut unread = &reads[..];
        while !unread.is_empty() {
            let pages = tables.messages(NO_LEASE, unread, StoredTime::MAX).await?;
            let (answered, rest) = unread.split_at(pages.len());
            for (read, page) in answered.iter().zip(pages) {
                let own = page.into_iter().filter(|row| row.id.is_timer());
                timers.extend(own.map(|row| (read.receiver.key.clone(), row)));
            }
            unread = rest;
        }
        Ok(Some(timers))
    }
}

impl fmt::Display for Timers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self((due, key)) = self;
        MessageRef::at_time(*due, key.clone()).fmt(f)
    }
}
