//! After a fault, an item has a copy again within a bounded time.

use std::time::Duration;

use super::{Invariant, Record};
use crate::time::At;

/// The maximum time for which an item may have no running copy. It covers the failure detection,
/// which is slowest for a node that can receive but not send, plus one second in case the host that
/// should claim the item first is lost too.
const ABSENCE_MAX: Duration = Duration::from_millis(8_500);

#[derive(Debug)]
pub(super) struct AbsenceBounded;

impl Invariant for AbsenceBounded {
    fn name(&self) -> &'static str {
        "an item has a copy again in time"
    }

    fn check(&self, record: &Record<'_>) -> Result<(), (At, String)> {
        let mut absent = record.spans.iter().filter(|span| span.count == 0);
        let long = absent.find(|span| record.undisturbed(span) > ABSENCE_MAX);
        long.map_or(Ok(()), |span| {
            let text = format!("{} had no copy since {}", span.item, span.since);
            Err((span.until, text))
        })
    }
}
