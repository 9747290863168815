//! Pure: the inputs and outputs of a child's [`Machine`](super::machine::Machine).

use std::time::Duration;

use noex_core::{Creation, ExitReason, Pid};
use noex_gen_server::StartError;
use noex_supervisor::parts::Failure;

use crate::host::{Cause, End, Fate};

#[derive(Debug)]
pub(super) enum Input {
    /// The child has come with messages or names, which its previous holder must give up first.
    Arrive,
    /// This host has the child, and should start it.
    Start(Gate),
    /// The answer to [`Output::Delay`] or [`Output::SkipDelay`].
    DelayOver,
    /// The answer to [`Output::AnnounceRetry`].
    RetryAnnounced,
    /// The answer to [`Output::Spawn`], [`Output::StandBy`] or [`Output::ClaimOnly`].
    Started(Outcome),
    /// The answer to [`Output::AnnounceNames`].
    NamesAnnounced,
    /// The process of [`Output::Adopt`] has exited.
    Exited(Exit),
    /// The answer to [`Output::AwaitWorkers`].
    WorkersEnded,
    /// The placement stops the child.
    Stop(End),
    /// The node must stop soon.
    Hurry,
    /// An offer has ended, or this host has lost its claim.
    Left(Fate),
    /// `restart_child` was called.
    Restart,
    /// The child is no longer on the list.
    Remove,
}

/// Whether a child may start now.
#[derive(Debug, Clone, Copy)]
pub(super) enum Gate {
    Open,
    /// It may start, but only this time.
    Once,
    /// It runs at most once, and may have run.
    Spent,
    /// It runs at most once, and only this other host may start it.
    Reserved(Creation),
    /// It may have made its last node crash.
    Suspected(Delay),
}

/// Why and for how long a suspected child waits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Delay {
    pub(super) time: Duration,
    /// The number of nodes that were lost under the child.
    pub(super) crashes: u8,
    /// Whether no other child has run on all of them.
    pub(super) is_named: bool,
}

impl Delay {
    /// Returns the error that the status shows while the child waits.
    pub(super) fn error(self, detects_late_aborts: bool) -> String {
        let Self {
            time,
            crashes,
            is_named,
        } = self;
        if is_named {
            format!(
                "its last node was lost shortly after starting it, or later ({crashes} in a row). \
                 No other child has run on all of these nodes, so it probably aborts them. The \
                 next start is delayed by {time:.0?}; if the child is the cause, remove it with \
                 `noex children`"
            )
        } else if detects_late_aborts {
            format!(
                "its last node was lost shortly after starting it, or later ({crashes} in a row), \
                 so the next start is delayed by {time:.0?}; if the child is the cause, remove it \
                 with `noex children`"
            )
        } else {
            format!(
                "its last node was lost shortly after starting it ({crashes} in a row), so the \
                 next start is delayed by {time:.0?}; if the child is the cause, remove it with \
                 `noex children`"
            )
        }
    }
}

/// How a start has ended.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The exit of the process can be known before its start is.
    Running(Pid, Option<Exit>),
    /// Another process has one of the child's names.
    NameTaken,
    /// Its `init` has exceeded the time limit, and its process was killed.
    TimedOut,
    Failed(StartError),
    /// The answer to [`Output::ClaimOnly`]: this host is the one that would run the child.
    Claimed,
}

#[derive(Debug)]
pub(super) struct Exit {
    pub(super) reason: ExitReason,
    /// Whether the node is stopping all its processes.
    pub(super) is_node_stopping: bool,
}

#[derive(Debug)]
pub(super) enum Output {
    // Starting.
    /// Keep what has arrived with the child for its next process.
    SeatArrival,
    DropArrival,
    /// Tell the operator and the other hosts that the child waits.
    Delay(Delay),
    SkipDelay,
    CancelDelay,
    /// Tell the other hosts that a delayed child is about to start.
    AnnounceRetry,
    /// Drop the suspicion, and report [`Input::Start`].
    Retry,
    /// Get the child's claims, and run its `init`.
    Spawn,
    /// Like `Spawn`, as soon as the name that was taken is free.
    StandBy,
    /// Get the child's claims, but run nothing. A host that is cut off does not get them.
    ClaimOnly,
    /// Ask the placement to hand the child over to this host.
    PassOn(Creation),
    /// Fail the start if it still waits for its claims or its name.
    CancelClaims,

    // After a start.
    /// The node has survived the child's `init`.
    BeginProbation,
    /// Take this process for the child.
    Adopt(Pid),
    /// Wait until the other nodes know the names of this process and of its workers.
    AnnounceNames(Pid),
    /// Ask the new process to run empty, if the others were asked while it started.
    RepeatVacate,
    /// Tell the coordinator and the caller of `restart_child` how the start has ended.
    Report(Result<Pid, StartError>),
    /// Count a failure towards `move_after` and the status.
    CountFailure(Failure, String),
    /// The same for a supervisor that has given up. It has already retried, so it moves at once.
    CountGivingUp(String),
    ExtendInitTimeout,
    /// Fail the messages that must not wait for another attempt.
    FailMail(ExitReason),

    // Stopping.
    /// Stop the process so that its mailbox and its state can move.
    StopForMove(Pid),
    /// Stop the process, because `winner` has the child's name.
    Evict {
        pid: Pid,
        winner: Pid,
    },
    /// Stop the process as a local supervisor does.
    ShutDown(Pid),
    /// The same for the process that is in `init`, if there is one.
    ShutDownInit,
    /// Kill the process and the workers below it.
    Kill(Pid),
    /// The same for the process that is in `init`, if there is one.
    KillInit,
    KillWorkers,

    // After an end.
    /// Wait until the workers below the child have exited.
    AwaitWorkers,
    /// Tell the placement that the child has ended.
    Ended {
        is_restarted: bool,
        cause: Option<Cause>,
    },
    /// Fail the messages and give up the names of a child that is not restarted.
    Finish(ExitReason),
    /// Ask the placement to skip the backoff.
    RestartNow,
    /// The same, after the placement has learned of `Ended`.
    RestartAfterEnd,
    /// Tell the caller of `restart_child` that this host does not have the child.
    CancelRestart,
    /// Pass on, keep or drop the child's mailbox and state.
    Leave(Fate),
    /// Drop everything of a removed child, including this machine.
    Forget,
}
