//! Pure: `Penalty`, a count of recent wrong suspicions.

use std::time::{Duration, Instant};

/// A counter that is at most `MAX`, and decreases by one every `RECOVERY_SECS` seconds.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Penalty<const MAX: u32, const RECOVERY_SECS: u64> {
    zero_at: Option<Instant>,
}

impl<const MAX: u32, const RECOVERY_SECS: u64> Penalty<MAX, RECOVERY_SECS> {
    const RECOVERY_TIME: Duration = Duration::from_secs(RECOVERY_SECS);

    pub(super) fn increase(&mut self, now: Instant) {
        if self.count(now) < MAX {
            self.zero_at = Some(now + self.time_left(now) + Self::RECOVERY_TIME);
        }
    }

    pub(super) fn count(self, now: Instant) -> u32 {
        let left = self.time_left(now);
        (0..MAX)
            .find(|count| left <= *count * Self::RECOVERY_TIME)
            .unwrap_or(MAX)
    }

    fn time_left(self, now: Instant) -> Duration {
        self.zero_at.unwrap_or(now).saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_penalty_grows_up_to_its_limit_and_shrinks_with_time() {
        let now = tokio::time::Instant::now().into_std();
        let mut penalty = Penalty::<3, 30>::default();
        for expected in [1, 2, 3, 3] {
            penalty.increase(now);
            assert_eq!(penalty.count(now), expected);
        }
        let after = |seconds| penalty.count(now + Duration::from_secs(seconds));
        assert_eq!([29, 30, 89, 90].map(after), [3, 2, 1, 0]);
    }
}
