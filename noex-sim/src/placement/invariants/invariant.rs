//! `Invariant`: a rule that is checked at the end of a run.

use std::collections::BTreeMap;
use std::fmt;

use noex_placement::sim::ItemId;
use noex_registry::ItemHolder;

use crate::placement::copies::{Copy, Span};
use crate::time::At;

/// A rule that is checked at the end of a run.
pub trait Invariant: fmt::Debug {
    /// The name of the rule.
    fn name(&self) -> &'static str;

    /// Checks a run.
    ///
    /// # Errors
    /// The time and a description of the first violation.
    fn check(&self, record: &Record<'_>) -> Result<(), (At, String)>;
}

/// A conflict between two copies of the same item, in which one of them was stopped.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Conflict {
    /// When the losing copy was stopped.
    pub at: At,
    /// The index of the copy that was stopped.
    pub loser: usize,
    /// The index of the other copy.
    pub winner: usize,
}

/// The record of a finished run, which the invariants check. At the end of a run, all nodes can
/// reach each other.
#[derive(Debug)]
#[non_exhaustive]
pub struct Record<'a> {
    /// When the run ended.
    pub end: At,
    /// All copies of all items.
    pub copies: &'a [Copy],
    /// The number of running copies of each item at the end.
    pub counts: BTreeMap<ItemId, usize>,
    /// The holders of items, as each registry knows them at the end.
    pub registries: Vec<(usize, Vec<(ItemId, ItemHolder)>)>,
    /// All conflicts.
    pub conflicts: &'a [Conflict],
    /// The periods in which an item did not have exactly one copy.
    pub spans: &'a [Span],
    /// When faults began or ended.
    pub faults: &'a [At],
}

impl Record<'_> {
    /// Returns how long a span lasted after the last fault within it, or its whole length if there
    /// was no such fault.
    pub(super) fn undisturbed(&self, span: &Span) -> std::time::Duration {
        let faults = self.faults.iter().copied();
        let last = faults.filter(|fault| *fault <= span.until).max();
        span.until - span.since.max(last.unwrap_or_default())
    }
}
