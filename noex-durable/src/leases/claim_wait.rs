//! Pure: `ClaimWait`, which decides when the wait for a claim of another lease is logged.
//!
//! The wait is measured in renewals of the owner's lease instead of in time. So an outage of the
//! store does not count, and a lease that is about to expire is never reported.

use noex_core::sorted::SortedMap;

use crate::backend::LeaseId;

/// How often the owner renews its lease before the wait is logged. This takes 5 s.
const RENEWALS_MAX: u64 = 10;

/// The wait for one claim.
#[derive(Debug, Default)]
pub(super) struct ClaimWait {
    owner: Option<LeaseId>,
    /// The renewal of the owner at which the wait is logged, or `None` once it is.
    report_at: Option<u64>,
}

impl ClaimWait {
    /// Records that `lease` has the claim. `beats` are the renewal counters of all leases. Returns
    /// `true` if this must be logged now, which happens once for each owner.
    pub(super) fn handle_taken(
        &mut self,
        lease: LeaseId,
        beats: Option<&SortedMap<LeaseId, u64>>,
    ) -> bool {
        let Some(&beat) = beats.and_then(|beats| beats.get(&lease)) else {
            return false;
        };
        if self.owner != Some(lease) {
            self.owner = Some(lease);
            self.report_at = Some(beat + RENEWALS_MAX);
        }
        self.report_at.take_if(|due| beat >= *due).is_some()
    }
}
