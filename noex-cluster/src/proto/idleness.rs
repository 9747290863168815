//! Pure: finds sessions that have been idle for a long time.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;

/// The upper limit of the time between two checks.
const CHECK_INTERVAL_MAX: Duration = Duration::from_mins(1);

/// Finds sessions that have been idle for a long time, by comparing their use counters.
#[derive(Debug)]
pub(crate) struct Idleness<Session> {
    timeout: Duration,
    check_at: Instant,
    /// The use counter of each session at the last check, and when that value was first seen.
    seen: SortedMap<Session, (u64, Instant)>,
}

impl<Session: Copy + Ord> Idleness<Session> {
    /// Creates a tracker that considers a session idle after `timeout` without use.
    pub(crate) fn new(timeout: Duration, now: Instant) -> Self {
        Self {
            timeout,
            check_at: now,
            seen: SortedMap::new(),
        }
    }

    /// When the next check is due.
    pub(crate) const fn timeout(&self) -> Instant {
        self.check_at
    }

    /// Checks all sessions, each with its use counter, and returns the idle ones. A session is
    /// returned by every check until it is used or missing from `sessions`.
    pub(crate) fn check(
        &mut self,
        sessions: impl Iterator<Item = (Session, u64)>,
        now: Instant,
    ) -> Vec<Session> {
        self.check_at = now + (self.timeout / 4).min(CHECK_INTERVAL_MAX);
        let former = std::mem::take(&mut self.seen);
        self.seen = sessions
            .map(|(session, uses)| {
                let same = former.get(&session).filter(|(before, _)| *before == uses);
                (session, same.copied().unwrap_or((uses, now)))
            })
            .collect();
        let is_idle = |since: Instant| now.saturating_duration_since(since) >= self.timeout;
        self.seen
            .iter()
            .filter(|(_, (_, since))| is_idle(*since))
            .map(|(session, _)| *session)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(300);

    /// When a check takes place, in seconds, and the use counter of each session at that time.
    type Look<'a> = (u64, &'a [(u8, u64)]);

    /// Returns the idle sessions of the last check.
    fn idle_after(looks: &[Look<'_>]) -> Vec<u8> {
        let began = tokio::time::Instant::now().into_std();
        let mut idleness = Idleness::new(TIMEOUT, began);
        let mut idle = Vec::new();
        for (at, sessions) in looks {
            let now = began + Duration::from_secs(*at);
            idle = idleness.check(sessions.iter().copied(), now);
        }
        idle
    }

    #[test]
    fn a_session_is_idle_when_it_was_not_used_for_the_timeout() {
        let table: &[(&[Look<'_>], &[u8])] = &[
            // Unused since the first check.
            (&[(0, &[(1, 7)]), (299, &[(1, 7)])], &[]),
            (&[(0, &[(1, 7)]), (300, &[(1, 7)])], &[1]),
            // Used in between, which restarts the time-out.
            (&[(0, &[(1, 7)]), (200, &[(1, 8)]), (300, &[(1, 8)])], &[]),
            (&[(0, &[(1, 7)]), (200, &[(1, 8)]), (500, &[(1, 8)])], &[1]),
            // Each session has its own time-out, and is returned again while it stays idle.
            (&[(0, &[(1, 7), (2, 0)]), (300, &[(1, 7), (2, 1)])], &[1]),
            (&[(0, &[(1, 7)]), (300, &[(1, 7)]), (301, &[(1, 7)])], &[1]),
            // The time-out restarts for a session that was missing from a check.
            (&[(0, &[(1, 7)]), (200, &[]), (300, &[(1, 7)])], &[]),
        ];
        for (looks, idle) in table {
            assert_eq!(idle_after(looks), *idle, "{looks:?}");
        }
    }

    #[test]
    fn checks_are_a_quarter_of_the_timeout_apart_and_a_minute_at_most() {
        let now = tokio::time::Instant::now().into_std();
        for (timeout, interval) in [(40, 10), (240, 60), (3_000, 60)] {
            let mut idleness = Idleness::<u8>::new(Duration::from_secs(timeout), now);
            assert_eq!(idleness.timeout(), now);
            idleness.check(std::iter::empty(), now);
            assert_eq!(idleness.timeout(), now + Duration::from_secs(interval));
        }
    }
}
