//! When a parked message or job gets its next *trial*, and `FailedCounts`, which that depends on.
//!
//! If a trial never ends, the message runs alone once more and then gets no more trials. Otherwise
//! it would abort the program each hour.
//! A failed trial does not count towards a failing function.

use std::sync::Arc;
use std::time::Duration;

use noex_core::LocalNode;
use noex_core::sorted::SortedMap;
use parking_lot::Mutex;

use crate::backend::auxiliary::Message;
use crate::backend::auxiliary_tables::Backlog;
use crate::backend::{Key, ceil_millis};

/// A trial is at a random time in a window, which begins after this delay.
const DELAY_MIN: Duration = Duration::from_mins(45);
const WINDOW_MIN: Duration = Duration::from_mins(30);

/// The window has this many milliseconds for each failed or parked row of the kind. The mean delay is over half of the
/// window, so a kind has fewer than 50 trials in a second, on all nodes together.
const MILLIS_PER_ROW: u64 = 40;

/// How many rows of each kind had failed or were parked when this node last counted them.
#[derive(Default)]
pub(crate) struct FailedCounts(Mutex<SortedMap<Arc<str>, u64>>);

impl FailedCounts {
    pub(crate) fn record(node: &LocalNode, backlogs: &[Backlog]) {
        let mut sizes = SortedMap::new();
        for backlog in backlogs {
            // In an outage, those that are retried are about to be parked.
            sizes.insert(Arc::clone(&backlog.kind), backlog.parked + backlog.retried);
        }
        *node.extension_or_default::<Self>().0.lock() = sizes;
    }

    pub(crate) fn of(node: &LocalNode, kind: &Arc<str>) -> u64 {
        let counts = node.extension_or_default::<Self>();
        let sizes = counts.0.lock();
        sizes.get(kind).copied().unwrap_or(0)
    }

    /// Returns the delay before the next trial of a message or a timer, should it be parked now.
    pub(crate) fn delay_of(node: &LocalNode, receiver: &Key, row: &Message) -> Duration {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&receiver.key.0);
        hasher.update(&row.id.lane);
        hasher.update(&row.due.to_stored().to_le_bytes());
        let hash = hasher.finalize();
        let random = u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("it has 32 bytes"));
        trial_delay(Self::of(node, &receiver.kind), |max| random % (max + 1))
    }
}

/// Returns the delay before the next trial of a row, if `failed_count` rows of its kind have failed. `jitter` returns a
/// number up to its argument.
pub(crate) fn trial_delay(failed_count: u64, jitter: impl FnOnce(u64) -> u64) -> Duration {
    let window = (failed_count * MILLIS_PER_ROW).max(ceil_millis(WINDOW_MIN));
    DELAY_MIN + Duration::from_millis(jitter(window))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_c103_trials_are_hourly_unless_that_makes_fifty_in_a_second() {
        let mean = |failed_count| trial_delay(failed_count, |max| max / 2);
        assert_eq!([0, 45_000].map(mean), [Duration::from_hours(1); 2]);
        for failed_count in [100_000, 1_000_000, 100_000_000] {
            assert!(
                failed_count / mean(failed_count).as_secs() <= 50,
                "{failed_count}"
            );
        }
    }
}
