//! Pure: `StopBudget`, the time limits of a node that stops.
//!
//! Several crates perform the steps of a stop, and each limit must fit into that of its caller. So
//! all are here, in the order of the steps in `docs/guide/shutdown-in-detail.md`. The tests check the
//! promises of that page.

use std::time::Duration;

/// How long `main` may take to return after a signal.
pub const MAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the hosts have to give their items to other nodes.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest time for which hosts wait for those before them, in one turn.
pub const TURN_MAX: Duration = Duration::from_millis(400);

/// The same in all turns.
const TURNS_MAX: Duration = Duration::from_secs(2);

/// The last part of the handover. It moves the items of the servers that were killed.
pub const LAST_MOVE: Duration = Duration::from_millis(700);

/// How long a queue of jobs waits for its attempts.
pub const JOB_GRACE_TIME: Duration = Duration::from_secs(4);

/// How long it then waits for those that it has interrupted. They may block their threads.
pub const JOB_INTERRUPT_TIME: Duration = Duration::from_millis(500);

/// How long a child that can't take its state or its mailbox along works off that mailbox, at most.
pub const CHILD_BACKLOG_MAX: Duration = Duration::from_secs(5);

/// How long an entity that can't take its state along does so, and how long `init` may continue.
pub const ENTITY_BACKLOG_MAX: Duration = Duration::from_secs(10);

/// How long the connected nodes have to confirm the handover of the names.
pub const NAMES_TIMEOUT: Duration = Duration::from_millis(500);

/// How long `prep_stop` and the calls in flight have, after a quick handover.
const CALLS_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the application has as a whole, after a quick handover.
const APPLICATION_TIMEOUT: Duration = Duration::from_secs(10);

/// The part of that time which its children must leave for `Application::stop`.
const STOP_HOOK_RESERVE: Duration = Duration::from_secs(1);

/// How long each hook of an application may run.
pub const HOOK_TIMEOUT: Duration = Duration::from_secs(5);

/// How long each process outside of the application has.
pub const PROCESS_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that linked children must leave for the last moves of entities, and for the store.
const LAST_STEPS_RESERVE: Duration = Duration::from_secs(6);

/// How long a host that ends waits while its entities work off their mailboxes. If its node stops,
/// they continue after that.
pub const HOST_BACKLOG_TIMEOUT: Duration = Duration::from_millis(4_500);

/// How long a killed process has to yield.
const KILL_TIMEOUT: Duration = crate::LocalNode::KILL_TIMEOUT;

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

// These count from the end of the lead time. The methods of `StopBudget` explain them.
const ENTITIES_END: Duration = Duration::from_secs(15);
const PROCESSES_END: Duration = Duration::from_secs(16);
const LEAVE_END: Duration = Duration::from_millis(18_800);
const PROGRAM_END: Duration = Duration::from_secs(19);

/// When the steps of one stop must end. Each end counts from the request to stop.
#[derive(Debug, Clone, Copy)]
pub struct StopBudget {
    /// The time for the steps before the handover, which can use what they leave. All ends move
    /// with it, so a longer lead time takes nothing from the later steps.
    lead_time: Duration,
    /// The time that the application and the other servers have in addition, together. All ends
    /// after the handover move with it.
    extra_time: Duration,
}

/// The limits that depend on how long the handover has taken.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct AfterHandover {
    /// For `prep_stop` and the calls in flight, and for the items that are still moving.
    pub calls_timeout: Duration,
    /// For the application as a whole.
    pub application_timeout: Duration,
    /// For the children of the application.
    pub children_timeout: Duration,
    /// For each process outside of the application.
    pub process_timeout: Duration,
    /// When the remaining processes are killed.
    pub processes_end: Duration,
}

impl StopBudget {
    /// The budget of `Node::stop`, which begins with the handover.
    pub const DIRECT: Self = Self {
        lead_time: Duration::ZERO,
        extra_time: Duration::ZERO,
    };

    /// The budget after a signal, or after the topmost supervisor has given up.
    pub const AFTER_SIGNAL: Self = Self {
        lead_time: MAIN_TIMEOUT,
        extra_time: Duration::ZERO,
    };

    /// Returns the budget if the jobs have until `time` after the request to finish their steps.
    #[must_use]
    pub fn after_jobs(self, time: Duration) -> Self {
        let lead_time = self.lead_time.max(time);
        Self { lead_time, ..self }
    }

    /// Returns the budget of a stop that has this much more `time`.
    #[must_use]
    pub const fn with_extra_time(self, time: Duration) -> Self {
        Self {
            extra_time: time,
            ..self
        }
    }

    /// Returns when the program no longer waits for `main`, which can use all of the extra time.
    #[must_use]
    pub fn main_end(self) -> Duration {
        MAIN_TIMEOUT + self.extra_time
    }

    /// Returns the budget after a `main` that has returned `elapsed` after the request. The later
    /// steps get the extra time that it has left.
    #[must_use]
    pub fn after_main(self, elapsed: Duration) -> Self {
        let used = elapsed.saturating_sub(MAIN_TIMEOUT).min(self.extra_time);
        Self {
            lead_time: self.lead_time.max(MAIN_TIMEOUT + used),
            extra_time: self.extra_time - used,
        }
    }

    /// Returns when the node no longer waits for the handover.
    #[must_use]
    pub fn handover_end(self) -> Duration {
        self.lead_time + HANDOVER_TIMEOUT
    }

    /// Returns the limits after a handover that has ended `elapsed` after the request.
    #[must_use]
    pub fn after_handover(self, elapsed: Duration) -> AfterHandover {
        // Names, calls and the application can take 15.5 s, and the processes are killed after
        // 16 s. So a handover of 10 s needs 9.5 s of their time: the calls give 3.5 s, and the
        // application gives 6 s. They give the same shares of a shorter handover.
        let handover = elapsed.saturating_sub(self.lead_time);
        let calls_timeout = CALLS_TIMEOUT.saturating_sub(handover * 35 / 100);
        let application_timeout =
            APPLICATION_TIMEOUT.saturating_sub(handover * 60 / 100) + self.extra_time;

        AfterHandover {
            calls_timeout,
            application_timeout,
            children_timeout: application_timeout.saturating_sub(STOP_HOOK_RESERVE),
            process_timeout: PROCESS_TIMEOUT + self.extra_time,
            // Processes that hang don't get the lead time that is still left.
            processes_end: elapsed.min(self.lead_time) + self.extra_time + PROCESSES_END,
        }
    }

    /// Returns when entities in a callback are killed, so that their mailboxes can move.
    #[must_use]
    pub fn entities_end(self) -> Duration {
        self.lead_time + self.extra_time + ENTITIES_END
    }

    /// Returns when the entities and messages are dropped that no other node has taken.
    #[must_use]
    pub fn tables_end(self) -> Duration {
        self.lead_time + self.extra_time + PROCESSES_END + KILL_TIMEOUT
    }

    /// Returns when a program no longer waits for its node, so that it can still exit by itself.
    #[must_use]
    pub fn leave_end(self) -> Duration {
        self.lead_time + self.extra_time + LEAVE_END
    }

    /// Returns when a program is forced to exit. This is a second before the documented limit,
    /// because a busy machine needs time to end a process.
    #[must_use]
    pub fn program_end(self) -> Duration {
        self.lead_time + self.extra_time + PROGRAM_END
    }
}

impl AfterHandover {
    /// Returns how long all remaining processes have together, `elapsed` after the request.
    #[must_use]
    pub const fn processes_timeout(self, elapsed: Duration) -> Duration {
        self.processes_end.saturating_sub(elapsed)
    }

    /// Returns how long linked children may delay the last moves of entities.
    #[must_use]
    pub const fn orphans_timeout(self, elapsed: Duration) -> Duration {
        self.processes_timeout(elapsed)
            .saturating_sub(LAST_STEPS_RESERVE)
    }

    /// Returns how long linked children have after those moves, before they are killed.
    #[must_use]
    pub const fn last_orphans_timeout(self, elapsed: Duration, has_store: bool) -> Duration {
        let reserve = if has_store {
            STORE_TIMEOUT_MAX
        } else {
            REGISTRY_TIMEOUT_MAX
        };
        self.processes_timeout(elapsed).saturating_sub(reserve)
    }

    /// Returns how long other nodes have to confirm the last published values.
    #[must_use]
    pub fn publishing_timeout(self, elapsed: Duration) -> Duration {
        self.processes_timeout(elapsed).max(REGISTRY_TIMEOUT_MIN)
    }

    /// Returns how long the registry has: what the other processes have left, within bounds.
    #[must_use]
    pub fn registry_timeout(self, elapsed: Duration) -> Duration {
        self.processes_timeout(elapsed)
            .clamp(REGISTRY_TIMEOUT_MIN, REGISTRY_TIMEOUT_MAX)
    }

    /// Returns how long the store has: what the processes have left, within bounds.
    #[must_use]
    pub fn store_timeout(self, elapsed: Duration) -> Duration {
        self.processes_timeout(elapsed)
            .clamp(STORE_TIMEOUT_MIN, STORE_TIMEOUT_MAX)
    }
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

/// Like [`child_backlog`], on the last host. The rest of the mailbox is lost if the whole cluster
/// stops, so only a fifth is kept for the last handler and for `terminate`.
#[must_use]
pub fn child_backlog_on_last_host(limit: Duration) -> Duration {
    CHILD_BACKLOG_MAX.min(limit / 5 * 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    /// Returns the times at which a handover can end.
    fn handover_ends(budget: StopBudget) -> impl Iterator<Item = Duration> {
        let times = (0..).step_by(10).map(millis);
        times.take_while(move |time| *time <= budget.handover_end())
    }

    /// Returns when the node begins to leave, if each step after the handover uses all of its time.
    /// A process that never yields is waited for a second time, together with the registry.
    fn latest_leave(budget: StopBudget, second_kill: Duration) -> Duration {
        let leave = |mut elapsed| {
            let limits = budget.after_handover(elapsed);
            elapsed += NAMES_TIMEOUT + limits.calls_timeout + limits.application_timeout;
            elapsed += limits.processes_timeout(elapsed) + KILL_TIMEOUT;
            elapsed = budget.tables_end().max(elapsed);
            elapsed += limits.registry_timeout(elapsed) + second_kill;
            elapsed + limits.store_timeout(elapsed)
        };
        handover_ends(budget).map(leave).max().unwrap()
    }

    #[test]
    fn the_limits_after_a_signal_are_those_of_the_guide() {
        let budget = StopBudget::AFTER_SIGNAL;
        assert_eq!(MAIN_TIMEOUT, millis(5_000));
        assert_eq!(JOB_GRACE_TIME, millis(4_000));
        assert_eq!(budget.handover_end() - LAST_MOVE, millis(14_300));
        assert_eq!(budget.handover_end() + NAMES_TIMEOUT, millis(15_500));
        assert_eq!(PROCESS_TIMEOUT, millis(5_000));
        assert_eq!(budget.entities_end(), millis(20_000));
        assert_eq!(budget.tables_end(), millis(21_500));
        assert_eq!(budget.program_end(), millis(24_000));
    }

    #[test]
    fn a_slow_handover_leaves_less_time_for_calls_and_the_application() {
        for (elapsed, calls, application, children, processes_end) in [
            (0, 5_000, 10_000, 9_000, 16_000),
            (5_000, 5_000, 10_000, 9_000, 21_000),
            (7_000, 4_300, 8_800, 7_800, 21_000),
            (15_000, 1_500, 4_000, 3_000, 21_000),
            // The node was frozen.
            (60_000, 0, 0, 0, 21_000),
        ] {
            let limits = StopBudget::AFTER_SIGNAL.after_handover(millis(elapsed));
            assert_eq!(limits.calls_timeout, millis(calls));
            assert_eq!(limits.application_timeout, millis(application));
            assert_eq!(limits.children_timeout, millis(children));
            assert_eq!(limits.processes_end, millis(processes_end));
        }
    }

    #[test]
    fn the_application_has_ended_when_the_processes_are_killed() {
        for lead_time in [0, 5_000, 60_000].map(millis) {
            let budget = StopBudget::DIRECT.after_jobs(lead_time);
            for elapsed in handover_ends(budget) {
                let limits = budget.after_handover(elapsed);
                let steps = NAMES_TIMEOUT + limits.calls_timeout + limits.application_timeout;
                assert!(elapsed + steps <= limits.processes_end, "{elapsed:?}");
            }
        }
    }

    #[test]
    fn a_node_whose_processes_yield_stops_within_20_s() {
        let leave = latest_leave(StopBudget::DIRECT, Duration::ZERO);
        assert_eq!(leave + CLUSTER_TIMEOUT, millis(19_750));
    }

    #[test]
    fn a_program_has_time_to_leave_and_exit_before_it_is_forced_to() {
        let budget = StopBudget::AFTER_SIGNAL;
        let time_to_leave = |second_kill| budget.leave_end() - latest_leave(budget, second_kill);
        assert_eq!(time_to_leave(Duration::ZERO), millis(2_050));
        assert_eq!(time_to_leave(KILL_TIMEOUT), millis(1_550));
        assert!(budget.leave_end() + RUNTIME_TIMEOUT < budget.program_end());
    }

    #[test]
    fn the_time_of_jobs_moves_all_later_ends_and_includes_that_of_main() {
        let after = |time| StopBudget::AFTER_SIGNAL.after_jobs(millis(time));
        assert_eq!(after(3_000).program_end(), millis(24_000));
        assert_eq!(after(60_000).entities_end(), millis(75_000));
        assert_eq!(after(60_000).program_end(), millis(79_000));
    }

    #[test]
    fn main_and_the_servers_share_the_extra_time() {
        let budget = StopBudget::AFTER_SIGNAL.with_extra_time(millis(60_000));
        assert_eq!(budget.main_end(), millis(65_000));
        for (main, children) in [(1_000, 69_000), (25_000, 49_000), (65_000, 9_000)] {
            let rest = budget.after_main(millis(main));
            let limits = rest.after_handover(millis(main));
            assert_eq!(limits.children_timeout, millis(children));
            assert_eq!(limits.process_timeout, millis(children - 4_000));
            assert_eq!(rest.program_end(), millis(84_000));
            assert!(latest_leave(rest, KILL_TIMEOUT) < rest.leave_end());
        }
    }

    #[test]
    fn each_wait_ends_before_its_process_is_killed() {
        assert!(JOB_GRACE_TIME + JOB_INTERRUPT_TIME < PROCESS_TIMEOUT);
        assert!(HOST_BACKLOG_TIMEOUT < PROCESS_TIMEOUT);
        assert!(TURNS_MAX + CHILD_BACKLOG_MAX < HANDOVER_TIMEOUT - LAST_MOVE);
        assert!(TURNS_MAX + ENTITY_BACKLOG_MAX < ENTITIES_END);
    }

    #[test]
    fn turns_and_backlogs_take_a_share_up_to_a_limit() {
        assert_eq!(turns_timeout(millis(4_000)), millis(1_000));
        assert_eq!(turns_timeout(millis(15_000)), millis(2_000));
        assert_eq!(child_backlog(millis(5_000)), millis(2_500));
        assert_eq!(child_backlog_on_last_host(millis(5_000)), millis(4_000));
        assert_eq!(child_backlog(Duration::MAX), millis(5_000));
        assert_eq!(child_backlog_on_last_host(Duration::MAX), millis(5_000));
    }
}
