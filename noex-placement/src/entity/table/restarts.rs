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
//!
//! A restart is a wake-up, so it runs no `init` for a deleted state. In a move, the wake-up is made
//! when the key leaves, and goes before its mailbox, where it can't undo a stop. The key counts as
//! active until its first continuations have run, and the wake-up is repeated if the start is
//! interrupted. Otherwise a second move would end the entity permanently.
//!
//! Moves and failures of the store don't count towards the ten failures, or a long outage would
//! stop all active entities.

use std::time::{Duration, Instant};

use noex_core::id::EncodedKey;
use noex_core::sorted::SortedMap;

use crate::start_limits::{FAILED_STARTS_MAX, restart_delay};

/// An entity whose own work goes on for this long resets the back-off. A handled message does not,
/// because a tick that always panics is one.
const HEALTHY_TIME: Duration = Duration::from_secs(30);

/// How often the delay doubles after [`End::Disturbed`]. A sender must not be able to pause an entity
/// for long, but the sender could also be a task of that entity.
const DISTURBED_DOUBLINGS_MAX: u32 = 4;

#[derive(Debug, Default)]
pub(crate) struct Restarts(SortedMap<EncodedKey, Restart>);

/// How the process of an entity has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// It was idle, or was meant to stop.
    Final,
    /// It was active, and a move or the store has ended it.
    Interrupted,
    /// It was active, and a call or the cast of another node has failed.
    Disturbed,
    /// It was active, and either a sender or its own work has caused the failure. These ends only
    /// count while no message starts the entity. A sender would do so once the delay has grown.
    Unclear,
    /// It was active, and its start or its own work has failed.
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
    /// The failures and interruptions in a row, each of which doubles the delay.
    ends: u32,
    /// How many of them were failures.
    failures: u32,
    /// The disturbances since the last reset.
    disturbances: u32,
    /// The unclear ends since a message has started the entity.
    unclear: u32,
    /// How long the entity has run since its last failure or interruption.
    healthy: Duration,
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
            disturbances: 0,
            unclear: 0,
            healthy: Duration::ZERO,
        }
    }

    /// Counts an end, and returns the delay of the restart. Returns `None` if none follows.
    fn count(&mut self, end: End) -> Option<Duration> {
        let doublings;
        match end {
            End::Final => return None,
            End::Disturbed => {
                doublings = self.disturbances;
                self.disturbances = DISTURBED_DOUBLINGS_MAX.min(doublings + 1);
            }
            End::Unclear => {
                doublings = self.unclear;
                self.unclear += 1;
            }
            End::Interrupted | End::Failed => {
                doublings = self.ends;
                self.ends = doublings.saturating_add(1);
                self.failures += u32::from(end == End::Failed);
                self.healthy = Duration::ZERO;
            }
        }
        if self.failures.max(self.unclear) >= FAILED_STARTS_MAX {
            return None;
        }
        Some(restart_delay(doublings))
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
        if let Stage::Started(at) = restart.stage {
            restart.healthy += now.saturating_duration_since(at);
        }
        if restart.healthy >= HEALTHY_TIME {
            restart = Restart::due(now);
        }
        let Some(delay) = restart.count(end) else {
            return Outcome::GivenUp;
        };
        restart.stage = Stage::Due(now + delay);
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
            let now = now();
            if restart.due_at().is_some_and(|at| now < at) {
                restart.unclear = 0;
            }
            restart.stage = Stage::Started(now);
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
    fn disturbances_hardly_back_off_and_never_end_the_restarts() {
        assert_eq!(delays(End::Disturbed, Duration::ZERO)[4..], [1_600; 16]);
    }

    #[test]
    fn unclear_ends_are_given_up_if_they_follow_each_restart() {
        assert_eq!(
            delays(End::Unclear, Duration::from_secs(1)),
            delays(End::Failed, Duration::from_secs(1))
        );
    }

    #[test]
    fn a_sender_at_any_pace_causes_no_long_pause_with_unclear_ends() {
        let key = EncodedKey::from(&b"key"[..]);
        for pace in (50..40_000).step_by(50).map(Duration::from_millis) {
            let mut restarts = Restarts::default();
            let mut now = now();
            for _ in 0..50 {
                assert_eq!(restarts.ended(&key, End::Unclear, now), Outcome::Restarts);
                let (_, at) = restarts.due().next().unwrap();
                assert!(at - now < Duration::from_secs(7), "{pace:?}");
                now += pace;
                restarts.started(&key, || at.min(now));
            }
        }
    }

    #[test]
    fn interruptions_back_off_to_30_s_and_never_end_the_restarts() {
        assert_eq!(delays(End::Interrupted, Duration::ZERO)[9..], [30_000; 11]);
    }
}
