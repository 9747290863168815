//! Pure: `Outages`, which tells a seed that is starting or restarting from one that stays away.

use std::time::{Duration, Instant};

use noex_core::sorted::SortedMap;

/// How long a seed may take to restart. It is also the limit of the time for its first start.
const RESTART_TIME: Duration = Duration::from_mins(1);

/// The maximum number of outages that are remembered. The oldest one makes room for a new one.
const REMEMBERED_MAX: usize = 1_024;

/// How long an outage has lasted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outage {
    /// This is its first failure.
    New,
    /// A start or a deployment can explain it.
    Short,
    Long,
}

/// Since when each seed, or each address of a seed, has been failing.
#[derive(Debug)]
pub(crate) struct Outages<Key> {
    /// How long an outage is short.
    short_time: Duration,
    since: SortedMap<Key, Instant>,
}

impl<Key: Ord + Copy> Outages<Key> {
    /// `join_timeout` is the time in which the nodes of a new cluster are expected to start.
    pub(crate) fn new(join_timeout: Duration) -> Self {
        Self {
            short_time: join_timeout.min(RESTART_TIME),
            since: SortedMap::new(),
        }
    }

    /// Records that the cluster has started. From now on, a seed that fails may be restarting.
    pub(crate) const fn handle_started(&mut self) {
        self.short_time = RESTART_TIME;
    }

    pub(crate) fn handle_success(&mut self, key: Key) {
        self.since.remove(&key);
    }

    pub(crate) fn handle_failure(&mut self, key: Key, now: Instant) -> Outage {
        let is_new = !self.since.contains_key(&key);
        if is_new
            && self.since.len() >= REMEMBERED_MAX
            && let Some((&oldest, _)) = self.since.iter().min_by_key(|(_, since)| **since)
        {
            self.since.remove(&oldest);
        }
        let since = *self.since.entry(key).or_insert(now);
        if now >= since + self.short_time {
            Outage::Long
        } else if is_new {
            Outage::New
        } else {
            Outage::Short
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_long_after_the_join_timeout_or_after_the_time_for_a_restart() {
        let began = tokio::time::Instant::now().into_std();
        let at = |secs| began + Duration::from_secs(secs);
        let mut outages = Outages::new(Duration::from_secs(10));
        assert_eq!(outages.handle_failure(1, at(0)), Outage::New);
        assert_eq!(outages.handle_failure(1, at(9)), Outage::Short);
        assert_eq!(outages.handle_failure(2, at(10)), Outage::New);
        assert_eq!(outages.handle_failure(1, at(10)), Outage::Long);
        outages.handle_success(1);
        outages.handle_started();
        assert_eq!(outages.handle_failure(1, at(100)), Outage::New);
        assert_eq!(outages.handle_failure(1, at(159)), Outage::Short);
        assert_eq!(outages.handle_failure(1, at(160)), Outage::Long);
    }
}
