//! `Retire`: how a backend counts and deletes the rows of a type, in steps of a bounded size.
#![cfg_attr(
    not(feature = "postgres"),
    expect(dead_code, reason = "a file has no other clients")
)]

use std::sync::Arc;

use noex_durable::backend::{Answer, Beat};

use super::Survey;

/// The default methods suit a store that only one process can open.
pub(crate) trait Retire {
    /// Returns the first kind that sorts after this one, and has rows in the table of messages.
    fn next_message_kind<'a>(&'a self, after: &'a str) -> Answer<'a, Option<String>>;

    /// Runs a step in one transaction.
    fn step(&self, step: Step) -> Answer<'_, Stepped>;

    /// Returns the clients that have a lease, and how they use the type `owner`.
    fn survey<'a>(&'a self, _owner: &'a str) -> Answer<'a, Survey> {
        Box::pin(async { Ok(Survey::default()) })
    }

    /// Removes a lease, unless it has been renewed since.
    fn expire(&self, _beat: Beat) -> Answer<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// Selects the next rows of one kind in one table. Steps go from the last row to the first.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    pub(crate) action: Action,
    pub(crate) table: Table,
    /// The protocol name of the type.
    pub(crate) owner: Arc<str>,
    /// That name, or the kind of one of its job functions.
    pub(crate) kind: Arc<str>,
    /// Where the previous step has ended.
    pub(crate) before: Option<Position>,
    /// The maximum number of rows to read. Large rows can end a step earlier.
    pub(crate) limit: usize,
    /// What [`Survey::claim_writes`] must still be.
    pub(crate) claim_writes: u64,
    /// The leases whose hosts and claims don't count.
    pub(crate) expired: Vec<Beat>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Count,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Table {
    Messages,
    States,
    Views,
    Entries,
    Trims,
    Receipts,
}

/// The primary key of a row, without its kind. Only the backend knows what the parts mean.
#[derive(Debug, Clone, Default)]
pub(crate) struct Position {
    pub(crate) key: Vec<u8>,
    pub(crate) bytes: Vec<u8>,
    pub(crate) number: i64,
}

#[derive(Debug)]
pub(crate) enum Stepped {
    /// It has counted or deleted this many rows. There are none if it has only passed tombstones.
    Rows {
        count: u64,
        last: Position,
    },
    End,
    /// Nothing was changed, because a node has begun to host the type.
    Hosted,
    /// Nothing was changed, because a server with this name runs, and some rows have its key.
    Named(String),
}
