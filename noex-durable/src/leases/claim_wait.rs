//! Pure: `ClaimWait`, which decides when the wait for a claim of another lease is logged.
//!
//! The wait is measured in renewals of the owner's lease instead of in time. So an outage of the
//! store does not count, and a lease that is about to expire is never reported.

use std::collections::BTreeMap;

use crate::backend::LeaseId;

/// How often the owner renews its lease before the wait is logged. This takes 5 s.
const RENEWALS_MAX: u64 = 10;

/// The wait for one claim.
#[derive(Debug, Default)]
pub(super) struct ClaimWait {
    owner: Option<Owner>,
}

#[derive(Debug)]
struct Owner {
    lease: LeaseId,
    first_beat: u64,
    is_reported: bool,
}

impl ClaimWait {
    /// Records that `lease` has the claim. `beats` are the renewal counters of all leases. Returns
    /// `true` if this must be logged now, which happens once for each owner.
    pub(super) fn handle_taken(
        &mut self,
        lease: LeaseId,
        beats: Option<&BTreeMap<LeaseId, u64>>,
    ) -> bool {
        let Some(&beat) = beats.and_then(|beats| beats.get(&lease)) else {
            return false;
        };
        self.owner.take_if(|owner| owner.lease != lease);
        let owner = self.owner.get_or_insert(Owner {
            lease,
            first_beat: beat,
            is_reported: false,
        });
        if owner.is_reported || beat < owner.first_beat + RENEWALS_MAX {
            return false;
        }
        owner.is_reported = true;
        true
    }
}
