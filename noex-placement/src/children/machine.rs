//! Pure: `Machine`, which decides how a host starts and stops one child.
//!
//! The placement decides *whether* a child runs on this host. This machine decides the steps, and
//! what the end of a process means. It has no time-outs, so it returns its outputs directly.

use std::mem::replace;

use noex_core::{ExitReason, Pid};
use noex_durable::Blame;
use noex_gen_server::StartError;
use noex_supervisor::parts::{Failure, PlacedSpec, has_given_up};

use super::event::{Exit, Gate, Input, Outcome, Output};
use crate::EXIT_CAUSES;
use crate::host::{Cause, End, Fate};

/// The error of a child that runs at most once, on any other host than its first one.
const SPENT: &str =
    "the child runs at most once, and its host has stopped or was lost: removing it";

/// What one host is doing with one child.
#[derive(Debug)]
pub(super) struct Machine {
    is_dynamic: bool,
    state: State,
    listing: Listing,
    /// Whether another host has the child, although it has not ended here yet.
    is_lost: bool,
    /// Whether any end of the present start is final.
    is_once: bool,
}

/// ```text
///   Idle ──► Arriving ──► Delayed ──► Starting ──► Running ──► Ending ──► Idle
/// ```
///
/// `Arriving` and `Delayed` can be skipped. After a stop or a failure, each state before `Ending`
/// leads to `Ending`. So each start that the placement asks for has exactly one end.
#[derive(Debug)]
pub(super) enum State {
    /// The child is on another host, waits for its restart, or has finished.
    Idle,
    /// The child starts once its previous holder has released it. Before that, both nodes could
    /// handle the messages that have arrived.
    Arriving,
    /// The child waits, because it may have made its last node crash.
    Delayed,
    /// The child waits for its claims or its name, or is in `init`.
    Starting {
        /// How to stop the child once it has started.
        stop: Option<End>,
    },
    Running {
        pid: Pid,
        /// Whether it was asked to stop for a move.
        is_moving: bool,
        /// Whether its start is not reported yet, because callers could not find all its names.
        is_announcing: bool,
    },
    /// The process has ended, but workers below it may still have their mailboxes.
    Ending {
        /// The exit reason, if the child is not restarted.
        finished: Option<ExitReason>,
        cause: Option<Cause>,
    },
}

/// What the list says about a child. A fixed child is always `Placed`.
///
/// ```text
///   Placed ⇄ Restarting ──► Finished ──► Removed        (each phase can be skipped)
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Listing {
    Placed,
    /// A caller of `restart_child` waits.
    Restarting,
    /// The host keeps the claim, so that no other one starts the child before it is removed.
    Finished,
    /// The child is stopping, and is then forgotten.
    Removed,
}

impl Machine {
    pub(super) const fn new(is_dynamic: bool) -> Self {
        Self {
            is_dynamic,
            state: State::Idle,
            listing: Listing::Placed,
            is_lost: false,
            is_once: false,
        }
    }

    /// Returns what the host must do, in order. An output that asks for an input is the last one.
    pub(super) fn handle_input(&mut self, input: Input, spec: &PlacedSpec) -> Vec<Output> {
        let mut outputs = Vec::new();
        let out = &mut outputs;
        match (input, &self.state) {
            (Input::Arrive, State::Idle) => self.state = State::Arriving,
            (Input::Start(gate), State::Idle | State::Arriving | State::Delayed) => {
                self.start(gate, out);
            }
            (Input::DelayOver, State::Delayed) => out.push(Output::AnnounceRetry),
            (Input::RetryAnnounced, State::Delayed) => out.push(Output::Retry),
            (Input::Started(outcome), &State::Starting { stop }) => {
                self.started(outcome, stop, spec, out);
            }
            (Input::NamesAnnounced, State::Running { .. }) => self.end_announcement(out),
            (Input::Exited(exit), &State::Running { pid, is_moving, .. }) => {
                self.exited(pid, exit, is_moving, spec, out);
            }
            (Input::WorkersEnded, State::Ending { .. }) => self.workers_ended(out),
            (Input::Stop(end), _) => self.stop(end, out),
            (Input::Hurry, _) => self.hurry(out),
            (Input::Left(fate), _) => self.left(fate, out),
            (Input::Restart, _) => self.restart(out),
            (Input::Remove, _) => self.remove(out),
            // These come from a step that is over.
            (
                Input::Arrive
                | Input::Start(_)
                | Input::DelayOver
                | Input::RetryAnnounced
                | Input::Started(_)
                | Input::NamesAnnounced
                | Input::Exited(_)
                | Input::WorkersEnded,
                _,
            ) => {}
        }
        outputs
    }

    pub(super) const fn state(&self) -> &State {
        &self.state
    }

    pub(super) const fn listing(&self) -> Listing {
        self.listing
    }

    pub(super) const fn is_lost(&self) -> bool {
        self.is_lost
    }

    pub(super) const fn is_once(&self) -> bool {
        self.is_once
    }

    pub(super) const fn is_running(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }

    /// Returns `true` if the child runs, and [`Output::Report`] has yet to say so.
    pub(super) const fn is_announcing(&self) -> bool {
        matches!(
            self.state,
            State::Running {
                is_announcing: true,
                ..
            }
        )
    }

    /// Returns `true` if a start is in progress, so that [`Input::Restart`] has no effect.
    pub(super) const fn is_starting(&self) -> bool {
        match self.state {
            _ if matches!(self.listing, Listing::Restarting) => true,
            State::Arriving | State::Starting { .. } => true,
            State::Running { is_announcing, .. } => is_announcing,
            State::Idle | State::Delayed | State::Ending { .. } => false,
        }
    }

    fn start(&mut self, gate: Gate, out: &mut Vec<Output>) {
        self.is_once = matches!(gate, Gate::Once);
        match gate {
            Gate::Open | Gate::Once => {
                self.state = State::Starting { stop: None };
                out.push(Output::Spawn);
            }
            Gate::Spent => {
                self.state = State::Starting { stop: None };
                out.extend([Output::SeatArrival, Output::ClaimOnly]);
            }
            Gate::Reserved(host) => {
                out.extend([Output::SeatArrival, Output::PassOn(host)]);
                self.cancel_restart(out);
                self.end(None, None, out);
            }
            Gate::Suspected(delay) => {
                self.state = State::Delayed;
                out.extend([Output::SeatArrival, Output::Delay(delay)]);
            }
        }
    }

    fn started(
        &mut self,
        outcome: Outcome,
        stop: Option<End>,
        spec: &PlacedSpec,
        out: &mut Vec<Output>,
    ) {
        if !matches!(outcome, Outcome::NameTaken) {
            out.push(Output::BeginProbation);
        }
        match outcome {
            Outcome::Running(pid, exit) => {
                out.push(Output::Adopt(pid));
                self.state = State::Running {
                    pid,
                    is_moving: false,
                    is_announcing: self.is_dynamic,
                };
                if let Some(exit) = exit {
                    return self.exited(pid, exit, false, spec, out);
                }

                if self.is_dynamic {
                    out.push(Output::AnnounceNames(pid));
                }
                if self.listing == Listing::Removed {
                    out.push(Output::ShutDown(pid));
                } else if let Some(end) = stop {
                    self.stop(end, out);
                } else {
                    out.push(Output::RepeatVacate);
                }
            }
            Outcome::NameTaken if stop.is_none() => out.push(Output::StandBy),
            Outcome::Claimed if stop.is_none() => {
                self.fail_finally(StartError::Init(ExitReason::error(SPENT)), out);
            }
            Outcome::Failed(error) if self.is_once => self.fail_finally(error, out),
            Outcome::TimedOut if self.is_once => self.fail_finally(StartError::Timeout, out),
            Outcome::NameTaken if self.is_once => {
                self.fail_finally(StartError::Init(ExitReason::Shutdown), out);
            }
            Outcome::TimedOut => {
                let error = "init took too long";
                out.push(Output::ExtendInitTimeout);
                self.report(Err(StartError::Timeout), out);
                out.push(Output::CountFailure(Failure::Start, error.to_owned()));
                self.end(None, Some(Cause::NotStarted(error.to_owned())), out);
            }
            // After `Moved`, only a newer program can load the state. The messages wait for that.
            Outcome::NameTaken
            | Outcome::Claimed
            | Outcome::Failed(StartError::Init(ExitReason::Moved)) => {
                self.end(None, None, out);
            }
            Outcome::Failed(error) => self.start_failed(error, stop, spec, out),
        }
    }

    /// Ends a child that runs at most once, and has not started.
    fn fail_finally(&mut self, error: StartError, out: &mut Vec<Output>) {
        self.is_once = true;
        let cause = match error {
            StartError::Init(ExitReason::Normal) => None,
            _ => Some(Cause::NotStarted(error.to_string())),
        };
        let reason = ExitReason::from(error.clone());
        self.report(Err(error), out);
        self.end(Some(reason), cause, out);
    }

    fn start_failed(
        &mut self,
        error: StartError,
        stop: Option<End>,
        spec: &PlacedSpec,
        out: &mut Vec<Output>,
    ) {
        let cause = Cause::NotStarted(error.to_string());
        let reason = match error {
            StartError::Init(reason) => reason,
            other => ExitReason::error(other),
        };
        let has_declined = reason == ExitReason::Normal;
        // One host must not remove a permanent dynamic child for all others.
        let must_run = self.is_dynamic && spec.is_restarted(&ExitReason::Normal);
        if has_declined && !must_run {
            return self.end(Some(reason), None, out);
        }
        if stop.is_some() {
            return self.end(None, None, out);
        }

        out.push(Output::FailMail(reason.clone()));
        if has_declined || EXIT_CAUSES.is_own_fault(&reason) {
            out.push(Output::CountFailure(Failure::Start, reason.to_string()));
        }
        if !is_evicted(&reason) && !matches!(reason, ExitReason::NameConflict(_)) {
            self.report(Err(StartError::Init(reason)), out);
        }
        self.end(None, Some(cause), out);
    }

    fn exited(
        &mut self,
        pid: Pid,
        exit: Exit,
        is_moving: bool,
        spec: &PlacedSpec,
        out: &mut Vec<Output>,
    ) {
        self.end_announcement(out);
        let reason = exit.reason;
        if self.is_once && self.listing != Listing::Restarting {
            return self.end(Some(reason.clone()), Some(Cause::Exited(pid, reason)), out);
        }

        // A dynamic child that finishes is removed everywhere, so the exit must be its own.
        let is_displaced = matches!(reason, ExitReason::NameConflict(_)) || exit.is_node_stopping;
        if self.listing == Listing::Restarting || (self.is_dynamic && is_displaced) {
            return self.end(None, None, out);
        }

        let is_restarted = spec.is_restarted(&reason) || is_evicted(&reason);
        if is_restarted && !is_moving && EXIT_CAUSES.is_own_fault(&reason) {
            if has_given_up(&reason) {
                out.push(Output::CountGivingUp(reason.to_string()));
            } else {
                out.push(Output::CountFailure(Failure::Crash, reason.to_string()));
            }
        }
        let finished = if is_restarted || is_moving {
            None
        } else {
            Some(reason.clone())
        };
        self.end(finished, Some(Cause::Exited(pid, reason)), out);
    }

    fn end(&mut self, finished: Option<ExitReason>, cause: Option<Cause>, out: &mut Vec<Output>) {
        self.state = State::Ending { finished, cause };
        out.push(Output::AwaitWorkers);
    }

    fn workers_ended(&mut self, out: &mut Vec<Output>) {
        let State::Ending { finished, cause } = replace(&mut self.state, State::Idle) else {
            return;
        };
        if self.listing == Listing::Removed {
            return out.push(Output::Forget);
        }

        out.push(Output::Ended {
            is_restarted: finished.is_none(),
            cause,
        });
        if replace(&mut self.is_lost, false) {
            self.left(Fate::Lost, out);
        } else if let Some(reason) = finished {
            if self.is_dynamic {
                self.cancel_restart(out);
                self.listing = Listing::Finished;
            }
            out.push(Output::Finish(reason));
        } else if self.listing == Listing::Restarting {
            out.push(Output::RestartAfterEnd);
        }
    }

    fn stop(&mut self, end: End, out: &mut Vec<Output>) {
        match (&mut self.state, end) {
            (State::Arriving, End::InOrder) => {
                out.push(Output::SeatArrival);
                self.end(None, None, out);
            }
            // The previous holder still has these messages.
            (State::Arriving, End::Evicted(_)) => {
                out.push(Output::DropArrival);
                self.end(None, None, out);
            }
            (State::Delayed, _) => {
                out.push(Output::CancelDelay);
                self.end(None, None, out);
            }
            (State::Starting { stop }, _) => {
                *stop = Some(end);
                out.push(Output::CancelClaims);
            }
            (State::Running { pid, is_moving, .. }, End::InOrder) => {
                *is_moving = true;
                out.push(Output::StopForMove(*pid));
            }
            (&mut State::Running { pid, .. }, End::Evicted(winner)) => {
                out.push(Output::Evict { pid, winner });
            }
            (State::Idle | State::Ending { .. }, _) => {}
        }
    }

    fn hurry(&self, out: &mut Vec<Output>) {
        match self.state {
            State::Running { pid, is_moving, .. } if is_moving => out.push(Output::Kill(pid)),
            State::Starting { stop: Some(_) } => out.push(Output::KillInit),
            State::Ending { .. } => out.push(Output::KillWorkers),
            State::Idle
            | State::Arriving
            | State::Delayed
            | State::Starting { .. }
            | State::Running { .. } => {}
        }
    }

    fn left(&mut self, fate: Fate, out: &mut Vec<Output>) {
        self.cancel_restart(out);
        let is_final = !matches!(fate, Fate::Refused | Fate::Unconfirmed(_));
        if is_final && !matches!(self.state, State::Idle) {
            self.is_lost = true;
        } else {
            out.push(Output::Leave(fate));
        }
    }

    fn restart(&mut self, out: &mut Vec<Output>) {
        if self.is_starting() || self.listing != Listing::Placed {
            return;
        }
        self.listing = Listing::Restarting;
        match self.state {
            State::Idle => out.push(Output::RestartNow),
            State::Delayed => out.push(Output::SkipDelay),
            State::Running { pid, .. } => out.push(Output::ShutDown(pid)),
            State::Arriving | State::Starting { .. } | State::Ending { .. } => {}
        }
    }

    fn remove(&mut self, out: &mut Vec<Output>) {
        if self.listing == Listing::Removed {
            return;
        }
        self.cancel_restart(out);
        self.listing = Listing::Removed;
        match self.state {
            State::Idle => out.push(Output::Forget),
            State::Running { pid, .. } => out.push(Output::ShutDown(pid)),
            State::Starting { .. } => {
                self.stop(End::InOrder, out);
                out.push(Output::ShutDownInit);
            }
            State::Arriving | State::Delayed | State::Ending { .. } => self.stop(End::InOrder, out),
        }
    }

    fn end_announcement(&mut self, out: &mut Vec<Output>) {
        if let State::Running {
            pid, is_announcing, ..
        } = &mut self.state
            && replace(is_announcing, false)
        {
            let pid = *pid;
            self.report(Ok(pid), out);
        }
    }

    fn report(&mut self, result: Result<Pid, StartError>, out: &mut Vec<Output>) {
        if self.listing == Listing::Restarting {
            self.listing = Listing::Placed;
        }
        if self.is_dynamic {
            out.push(Output::Report(result));
        }
    }

    fn cancel_restart(&mut self, out: &mut Vec<Output>) {
        if self.listing == Listing::Restarting {
            self.listing = Listing::Placed;
            out.push(Output::CancelRestart);
        }
    }
}

/// Returns `true` if a child has exited because its node has lost its lease in the store.
fn is_evicted(reason: &ExitReason) -> bool {
    Blame::of(reason) == Blame::Eviction
}
