//! Pure: `StandbyHistory`, what a node has seen of one run of a server beside its primary.
//!
//! A *run* of a server is identified by its start time. A node takes a run for a promoted standby
//! if all of these are true:
//!
//! - The node has seen this run in recovery, during this run of its own primary. That rules out an
//!   old primary that boots, a logical replica, and an earlier promotion.
//! - The run has a renewal of the node's lease from after that first sighting. That rules out a
//!   point-in-time restore, a standby of another server, and another store.
//! - It accepts writes in two readings, and no lease was renewed between any two. That rules out a
//!   drill that already runs.
//!
//! Timelines play no part, so reused numbers and missing privileges on the control functions don't
//! matter.

use noex_durable::backend::Beat;

use super::lease_activity::{Beats, LeaseActivity};

#[derive(Debug, Default)]
pub(super) struct StandbyHistory {
    origin: Origin,
    /// The last reading of the leases while the server accepted writes.
    leases: Option<Beats>,
    is_used: bool,
}

/// Whether the server has been a standby of this node's primary.
///
/// ```text
///   Unknown ── seen in recovery ──► InRecovery ── has a later renewal of this node ──► Standby
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Origin {
    #[default]
    Unknown,
    /// The server may be replaying a backup. That can't have a renewal after `last_renewal`, which
    /// was the latest one when the node first saw the server.
    InRecovery {
        last_renewal: Option<Beat>,
    },
    Standby,
}

/// What a server does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ServerRole {
    InRecovery,
    ReadOnly,
    Writable,
}

/// What a node tells the others about a server that accepts writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    /// It has been a standby of the primary, and no node uses it.
    Promoted,
    /// No node uses it, and only another node can know that it has been a standby.
    Unused,
    /// Nodes have renewed leases there, as in a drill.
    Used,
}

impl StandbyHistory {
    /// Records that the server is in recovery. `last_renewal` is from before the request.
    pub(super) fn handle_recovery(&mut self, last_renewal: Option<Beat>) {
        if self.origin == Origin::Unknown {
            self.origin = Origin::InRecovery { last_renewal };
        }
    }

    /// Takes the `leases` that were read after the server has shown its `role`, and the latest
    /// `renewal` of this node.
    pub(super) fn handle_leases(
        &mut self,
        role: ServerRole,
        leases: Beats,
        renewal: Option<Beat>,
    ) -> Option<Finding> {
        if let Origin::InRecovery { last_renewal } = self.origin
            && let Some(Beat { lease, .. }) = renewal
            && let Some(&beat) = leases.get(&lease.cast_signed())
            && last_renewal.is_none_or(|last| last.lease != lease || last.beat.cast_signed() < beat)
        {
            self.origin = Origin::Standby;
        }
        if role != ServerRole::Writable {
            return None;
        }

        let before = self.leases.take();
        let leases = self.leases.insert(leases);
        self.is_used |= LeaseActivity::between(&before?, leases) != LeaseActivity::Idle;
        Some(if self.is_used {
            Finding::Used
        } else if self.origin == Origin::Standby {
            Finding::Promoted
        } else {
            Finding::Unused
        })
    }
}

#[cfg(test)]
mod tests {
    use noex_durable::backend::LeaseId;

    use super::*;

    /// A renewal of this node, which has the lease 1.
    const fn own(beat: u64) -> Beat {
        let lease = LeaseId::new(1);
        Beat { lease, beat }
    }

    fn recovering_at(last_renewal: Option<Beat>) -> StandbyHistory {
        let mut history = StandbyHistory::default();
        history.handle_recovery(last_renewal);
        history
    }

    fn read(
        history: &mut StandbyHistory,
        role: ServerRole,
        leases: &[(i64, i64)],
    ) -> Option<Finding> {
        history.handle_leases(role, leases.iter().copied().collect(), Some(own(100)))
    }

    fn promote(history: &mut StandbyHistory, leases: &[(i64, i64)]) -> Option<Finding> {
        assert_eq!(read(history, ServerRole::Writable, leases), None);
        read(history, ServerRole::Writable, leases)
    }

    #[test]
    fn a_standby_counts_as_promoted_however_far_it_lags_by_then() {
        for first in [None, Some(own(10))] {
            let finding = promote(&mut recovering_at(first), &[(1, 11)]);
            assert_eq!(finding, Some(Finding::Promoted));
        }
    }

    #[test]
    fn a_point_in_time_restore_and_a_standby_of_another_server_do_not_count() {
        for leases in [(1, 10), (2, 99)] {
            let mut history = recovering_at(Some(own(10)));
            assert_eq!(read(&mut history, ServerRole::InRecovery, &[(1, 5)]), None);
            assert_eq!(promote(&mut history, &[leases]), Some(Finding::Unused));
        }
    }

    #[test]
    fn a_server_that_was_never_seen_in_recovery_does_not_count() {
        let finding = promote(&mut StandbyHistory::default(), &[(1, 100)]);
        assert_eq!(finding, Some(Finding::Unused));
    }

    #[test]
    fn a_promoted_server_that_stays_read_only_does_not_count() {
        let mut history = recovering_at(None);
        for _ in 0..2 {
            assert_eq!(read(&mut history, ServerRole::ReadOnly, &[(1, 11)]), None);
        }
    }

    #[test]
    fn only_renewals_after_the_promotion_show_a_drill_and_they_count_for_good() {
        let mut history = recovering_at(None);
        read(&mut history, ServerRole::InRecovery, &[(1, 11)]);
        assert_eq!(promote(&mut history, &[(1, 12)]), Some(Finding::Promoted));

        let mut see = |leases: &[(i64, i64)]| read(&mut history, ServerRole::Writable, leases);
        assert_eq!(see(&[(1, 12), (2, 0)]), Some(Finding::Promoted));
        assert_eq!(see(&[(2, 1)]), Some(Finding::Used));
        assert_eq!(see(&[]), Some(Finding::Used));
    }
}
