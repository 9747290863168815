//! Pure: `LeaseWatch`, which decides when the leases of other nodes have expired.
//!
//! A lease has expired if its beat has not changed for [`LEASE_TIME`], by the monotonic clock of the
//! watching node. That time begins when the answer with the beat arrives. The owner of the lease
//! counts from before it sent the renewal, so it stops first. No wall clock is involved.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::backend::Beat;

const LEASE_TIME: Duration = Duration::from_secs(3);

/// How long a node relies on its own lease. It is 2 % less, because clocks differ in speed.
pub(super) const OWN_LEASE_TIME: Duration = Duration::from_millis(2_940);

const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// After a longer time without an answer, all leases get their full time again. The store may have
/// been away, so that their nodes could not renew them.
const GAP_MAX: Duration = Duration::from_millis(1_500);

#[derive(Debug, Default)]
pub(super) struct LeaseWatch {
    /// The beats in the last answer, each with the time at which it expires.
    beats: BTreeMap<Beat, Instant>,
    answered: Option<Instant>,
}

impl LeaseWatch {
    /// Records the answer to a renewal. Returns when the next one is due.
    pub(super) fn handle_answer(&mut self, beats: &[Beat], now: Instant) -> Instant {
        let expiry = |beat: &Beat| match self.beats.get(beat) {
            Some(at) if self.is_current(now) => (*beat, *at),
            Some(_) | None => (*beat, now + LEASE_TIME),
        };
        self.beats = beats.iter().map(expiry).collect();
        self.answered = Some(now);
        let expiries = self.beats.values().copied().filter(|at| *at > now);
        expiries.fold(now + RENEWAL_INTERVAL, Instant::min)
    }

    pub(super) fn expired(&self, now: Instant) -> Vec<Beat> {
        let beats = self
            .beats
            .iter()
            .filter(|(_, at)| **at <= now && self.is_current(now));
        beats.map(|(beat, _)| *beat).collect()
    }

    /// Returns `true` if there is a recent answer, and `lease` is not in it.
    pub(super) fn is_removed(&self, lease: u64, now: Instant) -> bool {
        self.is_current(now) && self.beats.keys().all(|beat| beat.lease != lease)
    }

    fn is_current(&self, now: Instant) -> bool {
        self.answered.is_some_and(|at| now <= at + GAP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives the watch answers at these milliseconds, with these beats of one lease.
    fn has_expired(answers: &[(u64, u64)], millis: u64) -> bool {
        let (mut watch, start) = (
            LeaseWatch::default(),
            tokio::time::Instant::now().into_std(),
        );
        for &(at, beat) in answers {
            watch.handle_answer(
                &[Beat { lease: 7, beat }],
                start + Duration::from_millis(at),
            );
        }
        !watch
            .expired(start + Duration::from_millis(millis))
            .is_empty()
    }

    #[test]
    fn a_lease_expires_three_seconds_after_its_last_beat_was_seen() {
        let answers = [(0, 1), (1_000, 2), (2_000, 2), (3_000, 2)];
        assert!(!has_expired(&answers, 3_999));
        assert!(has_expired(&answers, 4_000));
    }

    #[test]
    fn no_lease_expires_because_the_store_was_away() {
        assert!(!has_expired(&[(0, 1)], 10_000));
        assert!(!has_expired(&[(0, 1), (10_000, 1)], 10_500));
    }
}
