//! Pure: `Usage`, how much room the rows of each type take in a store.
#![expect(clippy::exhaustive_enums, reason = "only noex-store uses it")]

use std::collections::BTreeMap;

use noex_core::sorted::sort_by_key;
use serde::Serialize;

use super::auxiliary::JOB_KINDS;
use super::is_state;

/// What a row has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names are those of the guide")]
pub enum Content {
    States,
    Views,
    Logs,
    Receipts,
    Messages,
    Jobs,
    Summaries,
}

/// The rows and bytes of each type, by their content. Indexes and free space don't count.
#[derive(Debug, Default)]
pub struct Usage(BTreeMap<String, BTreeMap<Content, Amount>>);

#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Amount {
    rows: u64,
    bytes: u64,
}

#[derive(Serialize)]
struct Line<'a> {
    kind: &'a str,
    #[serde(flatten)]
    total: Amount,
    #[serde(flatten)]
    parts: &'a BTreeMap<Content, Amount>,
}

impl Usage {
    /// Counts rows of this `kind`. Jobs count for the type of their owners.
    pub fn add(&mut self, kind: &str, content: Content, rows: u64, bytes: u64) {
        let function = kind.strip_prefix(JOB_KINDS);
        let (kind, content) = match function.and_then(|function| function.rsplit_once('.')) {
            // The states of queues have no contents.
            Some(_) if content == Content::States => return,
            Some((owner, _)) => (owner, Content::Jobs),
            None if is_state(kind) => (kind, content),
            None => return,
        };
        let parts = self.0.entry(kind.into()).or_default();
        let amount = parts.entry(content).or_default();
        amount.rows += rows;
        amount.bytes += bytes;
    }

    /// Returns a line for each type, the largest first.
    #[must_use]
    pub fn lines(&self) -> Vec<impl Serialize> {
        let lines = self.0.iter().map(|(kind, parts)| {
            let total = Amount {
                rows: parts.values().map(|part| part.rows).sum(),
                bytes: parts.values().map(|part| part.bytes).sum(),
            };
            Line { kind, total, parts }
        });
        let mut lines = Vec::from_iter(lines);
        sort_by_key(&mut lines, |line| std::cmp::Reverse(line.total.bytes));
        lines
    }
}
