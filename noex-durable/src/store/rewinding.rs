//! Pure: which rows wait for too long because the clock has gone back. Times are in milliseconds
//! since 1970.

use std::ops::Range;
use std::time::Duration;

use crate::backend::auxiliary::{Message, NextAttempt};
use crate::backend::auxiliary_tables::Rewind;
use crate::backend::{RowKind, StoredTime};
use crate::jobs::JobRow;
use crate::messages::BACKOFF_MAX;

pub(super) fn rewind_at(now: StoredTime) -> Rewind {
    Rewind {
        now,
        suspects: beyond_backoff(now),
        rule: rewound,
    }
}

/// Returns the times that are further from `now` than any back-off.
fn beyond_backoff(now: StoredTime) -> Range<NextAttempt> {
    // A row may have failed since the caller has read its clock.
    let margin = Duration::from_secs(10);
    NextAttempt::at(now + BACKOFF_MAX + margin)..NextAttempt::RUNNING
}

fn rewound(row: &Message, now: StoredTime) -> Option<NextAttempt> {
    if !beyond_backoff(now).contains(&row.due) {
        return None;
    }

    let time = match row.id.kind() {
        // Its queue parks a damaged job.
        RowKind::Job { .. } => JobRow::decode(row).ok()?.rewound(now)?,
        // A trial is later than any back-off, and the row does not say by how much.
        _ if row.has_trials() => return None,
        RowKind::Timer => now.max(row.since),
        RowKind::Message | RowKind::Result => now,
        RowKind::Steps
        | RowKind::Purge
        | RowKind::Turn
        | RowKind::Head
        | RowKind::Ticket
        | RowKind::Update => {
            return None;
        }
    };
    if beyond_backoff(time).contains(&row.due) {
        Some(NextAttempt::at(time))
    } else {
        None
    }
}
