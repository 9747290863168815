//! Pure: `StopBudget`, the time limits of a node that stops.
//!
//! A stop has one deadline. Each `StopMark` lies a fixed time before it, so that slow work leaves
//! time for what follows. The tests check the promises of `docs/guide/shutdown.md`.

use std::time::Duration;

/// How long `main` may take to return after a signal.
pub const MAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a server that is asked to stop may make no progress.
const PATIENCE: Duration = Duration::from_secs(5);

/// The longest time for which hosts wait for those before them, in one turn.
pub const TURN_MAX: Duration = Duration::from_millis(400);

/// The same in all turns.
const TURNS_MAX: Duration = Duration::from_secs(2);

/// The least time that a queue of jobs waits for its attempts.
pub const JOB_GRACE_TIME: Duration = Duration::from_secs(4);

/// How long it then waits for those that it has interrupted. They may block their threads.
pub const JOB_INTERRUPT_TIME: Duration = Duration::from_millis(500);

/// How long a child that can't take its state or its mailbox along works off that mailbox, at most.
pub const CHILD_BACKLOG_MAX: Duration = Duration::from_secs(5);

/// How long an entity that can't take its state along does so, and how long `init` may continue.
pub const ENTITY_BACKLOG_MAX: Duration = Duration::from_secs(10);

/// How long the connected nodes have to confirm the handover of the names.
pub const NAMES_TIMEOUT: Duration = Duration::from_millis(500);

/// The time that jobs, entities and children leave for the supervision tree of the application.
pub const TREE_TIME: Duration = Duration::from_secs(9);

/// The least time for that tree, however late it is asked to stop.
pub const TREE_TIME_MIN: Duration = Duration::from_secs(3);

/// The time that the tree leaves for `Application::stop`.
pub const STOP_HOOK_RESERVE: Duration = Duration::from_secs(1);

/// How long a host that ends waits while its entities work off their mailboxes. If its node stops,
/// they continue after that.
pub const HOST_BACKLOG_TIMEOUT: Duration = Duration::from_millis(4_500);

/// How long durable servers have to release the casts that they hold.
pub const HELD_TIMEOUT: Duration = Duration::from_millis(500);

/// How long the registry has, which is the last process to end.
const REGISTRY_TIMEOUT_MIN: Duration = Duration::from_millis(50);
const REGISTRY_TIMEOUT_MAX: Duration = Duration::from_secs(1);

/// How long the last writes to the store have.
const STORE_TIMEOUT_MIN: Duration = Duration::from_millis(200);
const STORE_TIMEOUT_MAX: Duration = Duration::from_secs(5);

/// How much of that the removal of the lease may take. Without it, other nodes wait 3 s.
pub const LEASE_REMOVAL_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the node has to leave its cluster.
pub const CLUSTER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long the remaining tasks of the runtime have to yield.
pub const RUNTIME_TIMEOUT: Duration = Duration::from_millis(100);

/// How long the program may take to exit after a second signal.
pub const SECOND_SIGNAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The times at which a stopping node gives up on some work, the earliest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopMark {
    /// The steps of jobs are interrupted, and mailboxes no longer delay the application's tree.
    Steps,
    /// Busy distributed children are interrupted.
    Interrupt,
    /// The node no longer waits for the handover.
    Handover,
    /// Linked children and queued calls no longer delay the last moves of entities.
    Orphans,
    /// Servers skip the rest of their messages, and trees that hang are killed.
    Backlogs,
    /// The tree that is still stopping is killed, so that the older servers can stop.
    Trees,
    /// Entities in a callback are killed, so that their mailboxes can move.
    Entities,
    /// The remaining processes are killed.
    Servers,
    /// The entities and messages are dropped that no other node has taken.
    Tables,
    /// A program no longer waits for its node, so that it can still exit by itself.
    Leave,
    /// A program is forced to exit.
    Deadline,
}

impl StopMark {
    const fn before_deadline(self) -> Duration {
        Duration::from_millis(match self {
            Self::Steps => 10_000,
            Self::Interrupt => 9_700,
            Self::Handover | Self::Orphans => 9_000,
            Self::Backlogs => 8_000,
            Self::Trees => 5_000,
            Self::Entities => 4_000,
            Self::Servers => 3_000,
            Self::Tables => 2_500,
            Self::Leave => 200,
            Self::Deadline => 0,
        })
    }

    /// Returns `true` if this limits the jobs, entities and children of hosts, which stop concurrently.
    pub(crate) const fn is_for_hosts(self) -> bool {
        matches!(
            self,
            Self::Steps | Self::Interrupt | Self::Handover | Self::Entities
        )
    }
}

/// From the end of the lead time to the deadline. This is a second less than the documented limit,
/// because a busy machine needs time to end a process.
const STOP_TIME: Duration = Duration::from_secs(19);

/// The deadline of one stop, counted from the request to stop.
#[derive(Debug, Clone, Copy, Default)]
pub struct StopBudget {
    /// The time for `main` and for `NOEX_JOB_STOP_TIMEOUT`. The later work can use what they leave.
    lead_time: Duration,
    /// The time of `NOEX_STOP_TIMEOUT`.
    extra_time: Duration,
    /// How much of that `main` has used.
    used_by_main: Duration,
    /// The lead time that the application's tree uses instead, if there is none for `main`.
    lent_to_tree: Duration,
    is_lifted: bool,
}

impl StopBudget {
    /// The budget of `Node::stop`, which begins with the handover.
    pub const DIRECT: Self = Self {
        lead_time: Duration::ZERO,
        extra_time: Duration::ZERO,
        used_by_main: Duration::ZERO,
        lent_to_tree: Duration::ZERO,
        is_lifted: false,
    };

    /// The budget after a signal, or after the topmost supervisor has given up.
    pub const AFTER_SIGNAL: Self = Self {
        lead_time: MAIN_TIMEOUT,
        ..Self::DIRECT
    };

    /// Returns the budget of a stop that has this much more `time`.
    #[must_use]
    pub const fn with_extra_time(self, time: Duration) -> Self {
        Self {
            extra_time: time,
            ..self
        }
    }

    /// Returns the budget of a stop that nobody has asked for. It counts from the last progress, so
    /// that any backlog is handled, and a program with a server that hangs still ends.
    #[must_use]
    pub const fn lifted(self) -> Self {
        Self {
            is_lifted: true,
            ..self
        }
    }

    /// Returns the budget of a [lifted](Self::lifted) stop, once a signal has arrived.
    #[must_use]
    pub fn fixed(self) -> Self {
        Self {
            lead_time: self.lead_time.max(MAIN_TIMEOUT),
            is_lifted: false,
            ..self
        }
    }

    /// Returns `true` if the time counts from the last progress.
    pub(crate) const fn is_lifted(self) -> bool {
        self.is_lifted
    }

    /// Returns the budget if the jobs have until `time` after the request to finish their steps.
    #[must_use]
    pub fn after_jobs(self, time: Duration) -> Self {
        let lead_time = self.lead_time.max(time.saturating_sub(self.used_by_main));
        Self { lead_time, ..self }
    }

    /// Returns the budget if the application's tree needs this much more `time`. The deadline becomes
    /// no later than after a signal.
    #[must_use]
    pub fn with_late_tree(self, time: Duration) -> Self {
        Self {
            lent_to_tree: time.min(MAIN_TIMEOUT),
            ..self
        }
    }

    /// Returns when the program no longer waits for `main`, which can use all of the extra time.
    #[must_use]
    pub fn main_end(self) -> Duration {
        MAIN_TIMEOUT + self.extra_time
    }

    /// Returns the budget after a `main` that has returned `elapsed` after the request.
    #[must_use]
    pub fn after_main(self, elapsed: Duration) -> Self {
        Self {
            used_by_main: elapsed.saturating_sub(MAIN_TIMEOUT).min(self.extra_time),
            ..self
        }
    }

    /// Returns how long a server may make no progress, and how long a hook of an application may run.
    #[must_use]
    pub fn patience(self) -> Duration {
        PATIENCE + self.extra_time
    }

    /// Returns the time from the request to `mark`.
    #[must_use]
    pub fn time_of(self, mark: StopMark) -> Duration {
        // A distributed child that hangs must leave some of the extra time to the local servers.
        let share = (self.extra_time - self.used_by_main) / 4;
        let lead_time = self.lead_time.max(self.lent_to_tree);
        let kept = match mark {
            StopMark::Steps => share + lead_time.min(MAIN_TIMEOUT),
            StopMark::Interrupt | StopMark::Handover => share,
            _ => Duration::ZERO,
        };
        lead_time + self.extra_time + STOP_TIME - mark.before_deadline() - kept
    }
}

// In these functions, `left` is the time until `StopMark::Servers`.

/// Returns how long `prep_stop` and the calls in flight have.
#[must_use]
pub fn calls_timeout(left: Duration, patience: Duration) -> Duration {
    patience.min(left / 3)
}

/// Returns how long linked children and queued calls have after the last moves of entities.
#[must_use]
pub fn last_orphans_timeout(left: Duration, has_store: bool) -> Duration {
    if has_store {
        left.saturating_sub(STORE_TIMEOUT_MAX).max(left / 3)
    } else {
        left.saturating_sub(REGISTRY_TIMEOUT_MAX)
    }
}

/// Returns how long other nodes have to confirm the last published values.
#[must_use]
pub fn publishing_timeout(left: Duration) -> Duration {
    left.max(REGISTRY_TIMEOUT_MIN)
}

/// Returns how long the registry has.
#[must_use]
pub fn registry_timeout(left: Duration) -> Duration {
    left.clamp(REGISTRY_TIMEOUT_MIN, REGISTRY_TIMEOUT_MAX)
}

/// Returns how long the store has. `patience` includes the extra time.
#[must_use]
pub fn store_timeout(left: Duration, patience: Duration) -> Duration {
    left.clamp(STORE_TIMEOUT_MIN, STORE_TIMEOUT_MAX.max(patience))
}

/// Returns how long hosts take turns, if this much of the handover is `left`. Turns only shorten
/// the waits of calls, so the last hosts keep at least three quarters of the time.
#[must_use]
pub fn turns_timeout(left: Duration) -> Duration {
    TURNS_MAX.min(left / 4)
}

/// Returns how long a child that is killed after `limit` works off its mailbox, if another host can
/// handle the rest. The other half is for its last handler and for `terminate`.
#[must_use]
pub fn child_backlog(limit: Duration) -> Duration {
    CHILD_BACKLOG_MAX.min(limit / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn the_marks_after_a_signal_are_those_of_the_guide() {
        for (mark, time) in [
            (StopMark::Interrupt, 14_300),
            (StopMark::Handover, 15_000),
            (StopMark::Backlogs, 16_000),
            (StopMark::Trees, 19_000),
            (StopMark::Entities, 20_000),
            (StopMark::Servers, 21_000),
            (StopMark::Deadline, 24_000),
        ] {
            assert_eq!(StopBudget::AFTER_SIGNAL.time_of(mark), millis(time));
            assert_eq!(StopBudget::DIRECT.time_of(mark), millis(time - 5_000));
        }
    }

    #[test]
    fn steps_leave_the_tree_its_time_within_the_deadline_of_a_signal() {
        for budget in [StopBudget::AFTER_SIGNAL, StopBudget::DIRECT] {
            let steps = budget.time_of(StopMark::Steps);
            assert_eq!(steps, millis(9_000));
            let latest = budget.with_late_tree(TREE_TIME);
            assert!(latest.time_of(StopMark::Trees) >= steps + TREE_TIME);
            assert_eq!(latest.time_of(StopMark::Deadline), millis(24_000));
        }
    }

    #[test]
    fn a_node_has_time_to_leave_and_a_program_to_exit() {
        let time_of = |mark| StopBudget::DIRECT.time_of(mark);
        let leave = time_of(StopMark::Tables)
            + registry_timeout(Duration::ZERO)
            + store_timeout(Duration::ZERO, PATIENCE);
        assert_eq!(leave + CLUSTER_TIMEOUT, millis(19_750));
        assert!(time_of(StopMark::Leave) + RUNTIME_TIMEOUT < time_of(StopMark::Deadline));
    }

    #[test]
    fn the_time_of_jobs_moves_the_deadline_and_includes_that_of_main() {
        let after = |time| StopBudget::AFTER_SIGNAL.after_jobs(millis(time));
        assert_eq!(after(3_000).time_of(StopMark::Deadline), millis(24_000));
        assert_eq!(after(60_000).time_of(StopMark::Deadline), millis(79_000));
    }

    #[test]
    fn the_handover_gets_most_of_the_extra_time_that_main_leaves() {
        let budget = StopBudget::AFTER_SIGNAL.with_extra_time(millis(60_000));
        assert_eq!(budget.main_end(), millis(65_000));
        assert_eq!(budget.patience(), millis(65_000));
        for (main, handover) in [(1_000, 60_000), (25_000, 65_000), (65_000, 75_000)] {
            let rest = budget.after_main(millis(main));
            assert_eq!(rest.time_of(StopMark::Handover), millis(handover));
            assert_eq!(rest.time_of(StopMark::Deadline), millis(84_000));
        }
    }

    #[test]
    fn turns_and_backlogs_take_a_share_up_to_a_limit() {
        assert_eq!(turns_timeout(millis(4_000)), millis(1_000));
        assert_eq!(turns_timeout(millis(15_000)), millis(2_000));
        assert_eq!(child_backlog(millis(5_000)), millis(2_500));
        assert_eq!(child_backlog(Duration::MAX), millis(5_000));
    }
}
