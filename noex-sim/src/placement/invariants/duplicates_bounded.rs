//! An item does not run on two nodes for long if those nodes can reach each other.

use std::time::Duration;

use super::{Invariant, Record};
use crate::time::At;

/// How long an item may have two copies. After a fault, the nodes need this time to find each other
/// and compare their registries.
const DUPLICATES_MAX: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct DuplicatesBounded;

impl Invariant for DuplicatesBounded {
    fn name(&self) -> &'static str {
        "an item does not have two copies for long"
    }

    fn check(&self, record: &Record<'_>) -> Result<(), (At, String)> {
        let mut duplicates = record.spans.iter().filter(|span| span.count > 1);
        let long = duplicates.find(|span| record.undisturbed(span) > DUPLICATES_MAX);
        long.map_or(Ok(()), |span| {
            let text = format!("{} had two copies since {}", span.item, span.since);
            Err((span.until, text))
        })
    }
}
