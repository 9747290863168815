//! Pure: `LeaseWatch`, which decides when the leases of other nodes have expired.
//!
//! A lease has expired if its beat (renewal counter) has not changed for [`LEASE_TIME`], measured
//! by the monotonic clock of the watching node. This node starts counting when it first receives
//! the beat from the store. The owner of the lease starts counting before it sends the renewal, so
//! the owner stops using the lease before other nodes consider it expired. No wall clock is
//! involved.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;

use crate::backend::{Beat, LeaseId};

const LEASE_TIME: Duration = Duration::from_secs(3);

/// How long a node relies on its own lease. This is 2 % less than `LEASE_TIME`, because clocks
/// differ in speed.
pub(crate) const OWN_LEASE_TIME: Duration = Duration::from_millis(2_940);

const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// The longest tolerated gap between an answer of the store and the next request that succeeds.
/// After a longer gap, the expiry of all leases starts over, because the store may have been down,
/// so that no node could renew its lease.
const GAP_MAX: Duration = Duration::from_millis(1_500);

/// The most that the time between two answers counts towards an expiry. So if the store is slow,
/// other nodes still have several attempts to renew their leases.
const STEP_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct LeaseWatch {
    /// The leases in the store's last answer with their renewal counts, each with its expiry time.
    beats: SortedMap<Beat, Instant>,
    answered: Option<Instant>,
}

impl LeaseWatch {
    /// Records the answer to a renewal that was `sent` at this time. Returns the time at which the
    /// next renewal is due.
    pub(crate) fn handle_answer(&mut self, sent: Instant, beats: &[Beat], now: Instant) -> Instant {
        let counted_until = self.answered.map_or(now, |at| at + STEP_MAX);
        let not_counted = now.saturating_duration_since(counted_until);
        let expiry = |beat: &Beat| match self.beats.get(beat) {
            Some(at) if self.is_current(sent) => (*beat, *at + not_counted),
            Some(_) | None => (*beat, now + LEASE_TIME),
        };
        self.beats = beats.iter().map(expiry).collect();
        self.answered = Some(now);
        let expiries = self.beats.values().copied().filter(|at| *at > now);
        expiries.fold(sent + RENEWAL_INTERVAL, Instant::min)
    }

    /// Returns the beat of each lease in the store's last answer, if there was one.
    pub(crate) fn beats(&self) -> Option<SortedMap<LeaseId, u64>> {
        self.answered?;
        let beats = self.beats.keys().map(|&Beat { lease, beat }| (lease, beat));
        Some(beats.collect())
    }

    pub(crate) fn expired(&self, now: Instant) -> Vec<Beat> {
        if !self.is_current(now) {
            return Vec::new();
        }
        self.beats
            .iter()
            .filter(|(_, expiry)| **expiry <= now)
            .map(|(beat, _)| *beat)
            .collect()
    }

    /// Returns `true` if the store has answered recently, and its answer did not list `lease`.
    pub(crate) fn is_removed(&self, lease: LeaseId, now: Instant) -> bool {
        self.is_current(now) && self.beats.keys().all(|beat| beat.lease != lease)
    }

    fn is_current(&self, now: Instant) -> bool {
        self.answered.is_some_and(|at| now <= at + GAP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds `answers`, which are pairs of a time in milliseconds and the beat of one lease, to a
    /// new watch. Returns `true` if the lease has expired at the time `millis`.
    fn has_expired(answers: &[(u64, u64)], millis: u64) -> bool {
        let mut watch = LeaseWatch::default();
        let start = tokio::time::Instant::now().into_std();
        for &(at, beat) in answers {
            let at = start + Duration::from_millis(at);
            watch.handle_answer(
                at,
                &[Beat {
                    lease: LeaseId::new(7),
                    beat,
                }],
                at,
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
    fn a_lease_expires_after_four_answers_however_slow_they_are() {
        for millis in [1_100, 1_900, 10_000] {
            let mut watch = LeaseWatch::default();
            let mut sent = tokio::time::Instant::now().into_std();
            for _ in 0..4 {
                assert_eq!(watch.expired(sent), []);
                let now = sent + Duration::from_millis(millis);
                let due = watch.handle_answer(
                    sent,
                    &[Beat {
                        lease: LeaseId::new(7),
                        beat: 1,
                    }],
                    now,
                );
                assert!(due <= now, "the next renewal is sent at once");
                sent = now;
            }
            assert_eq!(watch.expired(sent).len(), 1);
        }
    }

    #[test]
    fn no_lease_expires_because_the_store_was_away() {
        assert!(!has_expired(&[(0, 1)], 10_000));
        assert!(!has_expired(&[(0, 1), (10_000, 1)], 10_500));
    }
}
