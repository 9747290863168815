//! `RateLimiter`: keeps repeated warnings from filling the log.

use std::time::Duration;

use noex_core::sorted::SortedMap;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The minimum time between two warnings with the same key.
const QUIET_TIME: Duration = Duration::from_mins(1);

/// The maximum number of keys that are remembered. While all of them are recent, warnings with
/// other keys are not logged, so a scan from many addresses can't fill the log.
const REMEMBERED_MAX: usize = 1_024;

/// Allows one warning a minute for each key, such as a node or an address.
#[derive(Debug)]
pub(super) struct RateLimiter<Key> {
    logged: Mutex<SortedMap<Key, Instant>>,
}

impl<Key> Default for RateLimiter<Key> {
    fn default() -> Self {
        Self {
            logged: Mutex::default(),
        }
    }
}

impl<Key: Ord> RateLimiter<Key> {
    /// Returns whether a warning with this key may be logged now, and if so, counts it as logged.
    pub(super) fn is_due(&self, key: Key) -> bool {
        let now = Instant::now();
        let is_recent = |at: &Instant| now.duration_since(*at) < QUIET_TIME;
        let mut logged = self.logged.lock();
        if logged.get(&key).is_some_and(is_recent) {
            return false;
        }
        if logged.len() >= REMEMBERED_MAX {
            logged.retain(|_, at| is_recent(at));
        }
        if logged.len() >= REMEMBERED_MAX {
            return false;
        }
        logged.insert(key, now);
        true
    }

    /// Undoes [`is_due`](Self::is_due), for a warning that was not logged after all.
    pub(super) fn undo(&self, key: &Key) {
        self.logged.lock().remove(key);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_warning_a_minute_is_due_unless_it_is_undone() {
        let warnings = RateLimiter::default();
        assert!(warnings.is_due(1) && !warnings.is_due(1) && warnings.is_due(2));
        advance(QUIET_TIME).await;
        assert!(warnings.is_due(1) && !warnings.is_due(1));
        warnings.undo(&1);
        assert!(warnings.is_due(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_scan_from_many_addresses_causes_a_limited_number_of_warnings() {
        let warnings = RateLimiter::default();
        let given = (0..2 * REMEMBERED_MAX).filter(|key| warnings.is_due(*key));
        assert_eq!(given.count(), REMEMBERED_MAX);
        advance(QUIET_TIME).await;
        assert!(warnings.is_due(2 * REMEMBERED_MAX));
    }
}
