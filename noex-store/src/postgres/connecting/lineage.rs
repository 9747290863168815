//! Pure: `Lineage`, which usually tells a former primary from the server that has replaced it.

use std::cmp::Ordering;

/// Returns the system identifier and the current timeline of a server that accepts writes.
///
/// The name of a WAL file begins with its timeline. `pg_control_checkpoint()` would show the old
/// timeline until the first checkpoint after a promotion has ended, which can take minutes.
pub(super) const LINEAGE: &str = "
    SELECT system_identifier, ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint
    FROM pg_control_system() WHERE NOT pg_is_in_recovery()";

/// Where the data of a server comes from. Unlike the start time, it stays the same in a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lineage {
    /// A primary shares this with its standbys and its physical backups.
    pub(super) system: i64,
    /// A promotion begins a timeline above all that the standby knows of. If the standby has missed
    /// an earlier promotion, the new timeline can be the same as that one's, or lower.
    pub(super) timeline: i64,
}

/// A running database server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Server {
    /// The index of the host through which it was reached.
    pub(crate) host: usize,
    /// See [`sql::SERVER`](crate::postgres::statements::sql::SERVER).
    pub(crate) id: i64,
    /// `None` if it was not read, or if the server does not tell it, as some hosted databases don't.
    pub(crate) lineage: Option<Lineage>,
}

impl Server {
    /// Returns `true` if `other` has the same origin, and a higher timeline.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        self.compare_timelines(other) == Some(Ordering::Less)
    }

    /// Returns `None` unless both servers are known to have the same origin.
    pub(super) fn compare_timelines(&self, other: &Self) -> Option<Ordering> {
        let ours = self.lineage?;
        let theirs = other.lineage?;
        if ours.system != theirs.system {
            return None;
        }
        Some(ours.timeline.cmp(&theirs.timeline))
    }
}
