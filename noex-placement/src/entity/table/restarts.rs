//! Pure: `Restarts`, the active durable entities of one slot that start again without a message.
//!
//! ```text
//!         it ends while active, or arrives with a wake-up           it starts
//!   none ─────────────────────────────────────────────────► Due ─────────────────► Started
//!     ▲                                                      │ ◄─────────────────     │
//!     │                          it leaves                   │  it ends while active  │
//!     ├──────────────────────────────────────────────────────┘                        │
//!     └───────────────────────────────────────────────────────────────────────────────┘
//!                        it stops, ends while idle, or has failed too often
//! ```
//!
//! A restart that is due holds back no message: any message starts the entity at once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use noex_core::id::EncodedKey;

use crate::start_limits::{FAILED_STARTS_MAX, restart_delay};

/// A process that runs for this long resets the back-off. A handled message does not, because a
/// tick that always panics is one.
const HEALTHY_TIME: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct Restarts(BTreeMap<EncodedKey, Restart>);

/// How the process of an entity has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// It was idle, or was meant to stop.
    Final,
    /// It was active, and a move or the store has ended it.
    Interrupted,
    /// It was active, and has failed.
    Failed,
}

/// What follows the end of a process, unless a message starts the entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stopped,
    Restarts,
    GivenUp,
}

#[derive(Debug)]
struct Restart {
    stage: Stage,
    /// The ends in a row, each of which doubles the delay.
    ends: u32,
    /// How many of them were failures.
    failures: u32,
}

#[derive(Debug, Clone, Copy)]
enum Stage {
    Due(Instant),
    Started(Instant),
}

impl Restart {
    const fn due(at: Instant) -> Self {
        Self {
            stage: Stage::Due(at),
            ends: 0,
            failures: 0,
        }
    }

    const fn due_at(&self) -> Option<Instant> {
        match self.stage {
            Stage::Due(at) => Some(at),
            Stage::Started(_) => None,
        }
    }
}

impl Restarts {
    /// Records the end of the process of `key`.
    pub(crate) fn ended(&mut self, key: &EncodedKey, end: End, now: Instant) -> Outcome {
        let earlier = self.0.remove(key);
        if end == End::Final {
            return Outcome::Stopped;
        }

        let mut restart = earlier.unwrap_or_else(|| Restart::due(now));
        if let Stage::Started(at) = restart.stage
            && now >= at + HEALTHY_TIME
        {
            restart = Restart::due(now);
        }
        if end == End::Failed {
            restart.failures += 1;
        }
        if restart.failures >= FAILED_STARTS_MAX {
            return Outcome::GivenUp;
        }

        restart.stage = Stage::Due(now + restart_delay(restart.ends));
        restart.ends = restart.ends.saturating_add(1);
        self.0.insert(key.clone(), restart);
        Outcome::Restarts
    }

    /// Records that a key without a process was active on another node.
    pub(crate) fn arrived(&mut self, key: &EncodedKey, now: Instant) {
        self.0
            .entry(key.clone())
            .or_insert_with(|| Restart::due(now));
    }

    /// Records that `key` has got a process, for whatever reason.
    pub(crate) fn started(&mut self, key: &EncodedKey, now: impl FnOnce() -> Instant) {
        if let Some(restart) = self.0.get_mut(key) {
            restart.stage = Stage::Started(now());
        }
    }

    /// Forgets a key that leaves this node. Returns `true` if it must start on the next one.
    pub(crate) fn remove(&mut self, key: &EncodedKey) -> bool {
        self.0.remove(key).is_some()
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns `true` if `key` waits for its restart, or its process is one.
    pub(crate) fn contains(&self, key: &EncodedKey) -> bool {
        self.0.contains_key(key)
    }

    /// Returns the keys that wait for their restarts, with the times of these.
    pub(crate) fn due(&self) -> impl Iterator<Item = (&EncodedKey, Instant)> {
        self.0
            .iter()
            .filter_map(|(key, restart)| Some((key, restart.due_at()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::now;

    /// Lets each process run for `life`, up to 20 times. Returns the delays in milliseconds.
    fn delays(end: End, life: Duration) -> Vec<u128> {
        let key = EncodedKey::from(&b"key"[..]);
        let mut restarts = Restarts::default();
        let mut now = now();
        let mut delays = Vec::new();
        while delays.len() < 20 && restarts.ended(&key, end, now) == Outcome::Restarts {
            let (_, at) = restarts.due().next().unwrap();
            delays.push((at - now).as_millis());
            restarts.started(&key, || at);
            now = at + life;
        }
        delays
    }

    #[test]
    fn the_delay_doubles_until_the_tenth_failure_in_a_row() {
        let expected = [100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600];
        assert_eq!(delays(End::Failed, Duration::from_secs(29)), expected);
    }

    #[test]
    fn a_process_that_runs_for_30_s_resets_the_delay() {
        assert_eq!(delays(End::Failed, HEALTHY_TIME), [100; 20]);
    }

    #[test]
    fn interruptions_back_off_to_30_s_and_never_end_the_restarts() {
        assert_eq!(delays(End::Interrupted, Duration::ZERO)[9..], [30_000; 11]);
    }
}
