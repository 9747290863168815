//! Pure: decides which children to stop and start, when a child exits or a request arrives.
//!
//! The strategies are those of `supervisor` in Erlang/OTP, but [the limits](super::limits) are not.
//! If a supervisor ends because of a child, its exit reason names that child.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::process::Fault;
use noex_core::{ExitReason, Pid};
use noex_gen_server::StartError;

use super::child_spec::{ChildId, ChildSpec};
use super::children::{Child, ChildState, Children};
use super::error::Answer;
use super::giving_up;
use super::limits::call_wait_max;
use super::lost_node::LossWindow;
use super::nested_start::Suspended;
use super::taken_name::TakenName;
use crate::exit_causes::{ExitCause, ExitCauses};
use crate::intensity::Intensity;
use crate::schedule::Schedule;
use crate::{AutoShutdown, Restart, RestartDelay, Shutdown, Strategy};

#[derive(Debug, Default)]
pub(super) struct Machine {
    pub(super) rules: Rules,
    pub(super) causes: ExitCauses,
    pub(super) children: Children,
    pub(super) work: Work,
    pub(super) steps: VecDeque<Step>,
    pub(super) in_flight: Option<Step>,
    /// The activities that wait for a nested start, the innermost last.
    pub(super) suspended: Vec<Suspended>,
    pub(super) schedule: Schedule,
    pub(super) loss_window: LossWindow,
    pub(super) outputs: VecDeque<Output>,
    /// Whether the significant children have ended, so that the supervisor has to end after the
    /// current work.
    is_done: bool,
}

impl Machine {
    pub(super) fn new(rules: Rules) -> Self {
        Self {
            rules,
            ..Self::default()
        }
    }

    pub(super) fn handle_input(&mut self, input: Input, now: Instant) {
        self.loss_window.advance(&self.work, now);
        match input {
            Input::Begin(specs) => self.begin(specs),
            Input::Started(pid) => self.started(pid, now),
            Input::StartIgnored => self.start_ignored(),
            Input::NameTaken(name) => self.name_taken(name, now),
            Input::StartBlocked(error) => {
                self.stand_by(error, now);
            }
            Input::NameReleased(id) => {
                if self.state(&id) == Some(ChildState::Standby) && !self.is_ending() {
                    self.schedule.set(id, now);
                }
            }
            Input::StartFailed(error) => self.start_failed(error, now),
            Input::Stopped => self.stopped(),
            Input::StoppedAll { unfinished } => self.stopped_all(&unfinished),
            Input::DrainFailed(reason, fault) => self.drain_failed(&reason, fault, now),
            Input::Served(id) => {
                if let Some(child) = self.children.find_mut(&id) {
                    child.attempts.establish();
                }
            }
            Input::Exited { pid, reason, fault } => self.exited(pid, &reason, fault, now),
            Input::StartChild(spec) => self.start_child(spec),
            Input::TerminateChild(id) => self.terminate_child(id),
            Input::TerminatePid(pid) => self.terminate_pid(pid),
            Input::Terminated(pid) => {
                if let Some(child) = self.children.find_running(pid) {
                    self.child_finished(&Arc::clone(&child.spec.id));
                }
            }
            Input::RestartChild(id) => self.restart_child(id),
            Input::DeleteChild(id) => self.delete_child(&id),
            Input::Shutdown => self.end(ExitReason::Shutdown),
        }
    }

    /// Begins the next restart that is due, or starts a child that waited for its cluster-wide name
    /// to become free.
    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.loss_window.advance(&self.work, now);
        if self.work != Work::Idle {
            return self.start_nested(now);
        }
        let Some(id) = self.schedule.pop(now) else {
            return;
        };
        if self.state(&id) == Some(ChildState::Standby) {
            // This child did not fail: it waited until its name was free. So its start does not
            // count as a restart, and no other children are restarted with it.
            self.begin_attempt(&id, now);
            self.steps.push_back(Step::Start(Arc::clone(&id)));
            self.work = Work::Restarting(id);
        } else {
            self.restart(&id, now);
        }
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        loop {
            if let Some(output) = self.outputs.pop_front() {
                return Some(output);
            }
            if self.in_flight.is_some() {
                return None;
            }

            let Some(step) = self.steps.pop_front() else {
                if self.finish() {
                    continue;
                }
                return None;
            };
            if let Step::Stop(id) = &step
                && self.is_draining()
                && let Some(child) = self.children.find(id)
                && (matches!(child.state, ChildState::Restarting | ChildState::Standby)
                    || waits_for_sibling(child))
            {
                // The stop is repeated after the start.
                self.in_flight = Some(Step::Start(Arc::clone(id)));
                return Some(Output::StartToDrain(Arc::clone(id)));
            }
            let output = match &step {
                Step::Start(id) => Some(Output::Start(Arc::clone(id))),
                Step::Stop(id) => self.stop_output(id),
                Step::StopAll => Some(self.stop_all_output()),
            };
            if output.is_some() {
                self.in_flight = Some(step);
                return output;
            }
        }
    }

    /// Returns when the next restart is due. While other work is in progress, only the starts count
    /// that can be [nested](super::nested_start) in it.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        if self.work == Work::Idle {
            self.schedule.next()
        } else {
            self.next_nested().map(|(at, _)| *at)
        }
    }

    pub(super) const fn children(&self) -> &Children {
        &self.children
    }

    pub(super) fn state(&self, id: &str) -> Option<ChildState> {
        self.children.find(id).map(|child| child.state)
    }

    /// Returns what happens next to a child that has ended, for the log. Must be called right after
    /// [`Input::Exited`], before any output is performed.
    pub(super) fn after_exit(&self, id: &str, now: Instant) -> AfterExit {
        if matches!(self.work, Work::Ending(_)) && !self.is_draining() {
            return AfterExit::GivenUp;
        }
        match self.state(id) {
            Some(ChildState::Restarting) => {}
            Some(ChildState::Standby) => return AfterExit::StandsBy,
            _ => return AfterExit::NotRestarted,
        }
        if let Some(at) = self.schedule.get(id) {
            if at <= now && self.is_draining() {
                return AfterExit::Restarted { others: 0 };
            }
            return AfterExit::RestartedAfter(at.saturating_duration_since(now));
        }
        let starts = self
            .steps
            .iter()
            .filter(|step| matches!(step, Step::Start(_)));
        AfterExit::Restarted {
            others: starts.count().saturating_sub(1),
        }
    }

    /// Whether the supervisor ends as planned, and restarts children until their kept mailboxes are
    /// empty.
    pub(super) fn is_draining(&self) -> bool {
        *self.outermost_work() == Work::Ending(ExitReason::Shutdown)
    }

    pub(super) fn is_ending(&self) -> bool {
        matches!(self.outermost_work(), Work::Ending(_))
    }

    fn begin(&mut self, specs: Vec<ChildSpec>) {
        self.work = Work::Starting;
        for spec in specs {
            let id = Arc::clone(&spec.id);
            if !self.children.add(spec) {
                let text = format!("two children have the id `{id}`");
                return self.end(ExitReason::error(text));
            }
            self.steps.push_back(Step::Start(id));
        }
    }

    fn started(&mut self, pid: Pid, now: Instant) {
        let Some(Step::Start(id)) = self.in_flight.take() else {
            return;
        };
        self.schedule.remove(&id);
        if let Some(child) = self.children.find_mut(&id) {
            child.attempts.started(now);
            child.is_taking_over = false;
            child.has_free_restart = false;
            child.predates_last_loss = false;
            child.has_mailbox = true;
            child.spec.started();
        }
        self.children.set_state(&id, ChildState::Running(pid));
        match self.work {
            Work::Requested(_) => {
                self.work = Work::Idle;
                self.outputs.push_back(Output::Answer(Answer::Started(pid)));
            }
            Work::Ending(_) => self.steps.push_front(Step::Stop(id)),
            Work::Idle | Work::Starting | Work::Restarting(_) | Work::Ended => {}
        }
    }

    fn start_ignored(&mut self) {
        let Some(Step::Start(id)) = self.in_flight.take() else {
            return;
        };
        self.child_finished(&id);
        if let Work::Requested(_) = self.work {
            self.work = Work::Idle;
            self.outputs.push_back(Output::Answer(Answer::Ignored));
        }
    }

    fn name_taken(&mut self, name: TakenName, now: Instant) {
        if let Some(id) = self.stand_by(StartError::AlreadyStarted(name.holder), now) {
            // If its takeover failed fast, an outage would end one node after the other.
            if let Some(child) = self.children.find_mut(&id) {
                child.attempts.establish();
                child.attempts.excuse(now);
            }
            self.outputs.push_back(Output::StandBy(id, name));
        }
    }

    /// Lets the child that is starting stand by, and returns it. If the current work can't wait,
    /// the start fails with `error` instead.
    fn stand_by(&mut self, error: StartError, now: Instant) -> Option<ChildId> {
        if !self.work.allows_standby() {
            self.start_failed(error, now);
            return None;
        }
        let Some(Step::Start(id)) = self.in_flight.take() else {
            return None;
        };
        self.schedule.remove(&id);
        self.children.set_state(&id, ChildState::Standby);
        if let Some(child) = self.children.find_mut(&id) {
            child.is_taking_over = true;
        }
        // The child may stand by for days, so messages must not wait for it.
        self.close_mailbox(&id);
        Some(id)
    }

    fn start_failed(&mut self, error: StartError, now: Instant) {
        let Some(Step::Start(id)) = self.in_flight.take() else {
            return;
        };

        let is_name_lost =
            matches!(&error, StartError::Init(reason) if self.causes.is_name_lost(reason));
        match &self.work {
            Work::Starting | Work::Restarting(_) if is_name_lost => self.name_lost(id, now),
            Work::Starting => {
                self.end(giving_up::not_started(&id, &error));
            }
            Work::Restarting(_) if self.is_temporary(&id) => self.child_finished(&id),
            Work::Restarting(first) => {
                let first = Arc::clone(first);
                if first != id && self.state(&first) == Some(ChildState::Restarting) {
                    // The next attempt begins with the child that failed to start, not with the
                    // child that caused the restart.
                    self.children.set_state(&first, ChildState::Stopped);
                }
                self.steps.clear();
                self.work = Work::Idle;
                let delay = self.note_failure(&id, Fault::Own, now);
                self.postpone(id, Fault::Own, delay, now);
            }
            Work::Requested(request) => {
                if *request == Request::Start {
                    self.children.remove(&id);
                }
                self.close_mailbox(&id);
                self.work = Work::Idle;
                self.outputs
                    .push_back(Output::Answer(Answer::Failed(error)));
            }
            Work::Idle | Work::Ending(_) | Work::Ended => self.close_mailbox(&id),
        }
    }

    fn stopped(&mut self) {
        if let Some(Step::Stop(id)) = self.in_flight.take() {
            self.child_stopped(&id);
        }
    }

    /// Lets the children that have left messages handle them, one after the other.
    fn stopped_all(&mut self, unfinished: &[ChildId]) {
        self.in_flight = None;
        self.schedule = Schedule::default();
        let all = std::mem::take(&mut self.children);
        if !self.is_draining() {
            return;
        }
        for child in unfinished.iter().filter_map(|id| all.find(id)) {
            let id = &child.spec.id;
            self.children.add(child.spec.clone());
            self.children.set_state(id, ChildState::Restarting);
            self.steps.push_back(Step::Stop(Arc::clone(id)));
        }
    }

    /// Starts the child again that was being stopped, if its policy and the limit allow that.
    fn drain_failed(&mut self, reason: &ExitReason, fault: Fault, now: Instant) {
        if let Some(Step::Stop(id)) = self.in_flight.clone()
            && self.is_draining()
            && let Some(child) = self.children.find(&id)
            && child.spec.restart.applies_to(reason)
        {
            let _no_time_to_wait = self.note_failure(&id, fault, now);
            if self.admit_restart(&id, now) {
                self.children.set_state(&id, ChildState::Restarting);
                self.steps.push_front(Step::Stop(id));
                self.in_flight = None;
                return;
            }
        }
        self.stopped();
    }

    fn exited(&mut self, pid: Pid, reason: &ExitReason, fault: Fault, now: Instant) {
        let Some(child) = self.children.find_running(pid) else {
            return;
        };
        let id = Arc::clone(&child.spec.id);
        if self.is_stopping(&id) {
            return;
        }

        // A transient child that its node has stopped has not finished its work.
        let is_remote = child.spec.is_remote();
        let is_displaced =
            is_remote && reason.is_node_stopping() && child.spec.restart == Restart::Transient;
        if !child.spec.restart.applies_to(reason) && !is_displaced {
            let is_significant = child.spec.is_significant;
            self.child_finished(&id);
            let auto_shutdown = self.rules.auto_shutdown;
            self.is_done |= is_significant && auto_shutdown.is_due(self.children.significant());
            return;
        }

        // Neither counts as a restart. A failed message has a delay of its own.
        if self.causes.is_name_lost(reason) || self.causes.of(reason) == ExitCause::Message {
            return self.name_lost(id, now);
        }
        if is_remote {
            self.note_remote_exit(&id, pid, reason, now);
        }
        let fault = match self.causes.of(reason) {
            ExitCause::Ordinary => fault,
            ExitCause::Eviction | ExitCause::Outage | ExitCause::Message => Fault::Own,
        };
        let delay = self.note_failure(&id, fault, now);
        if self.work == Work::Idle && delay.is_zero() {
            self.children.set_state(&id, ChildState::Restarting);
            self.restart(&id, now);
        } else {
            self.postpone(id, fault, delay, now);
        }
    }

    /// Handles a child that has lost its cluster-wide name to another process. The child is started
    /// again at once. If another process still owns the name, the child then waits until the name
    /// is free.
    fn name_lost(&mut self, id: ChildId, now: Instant) {
        self.children.set_state(&id, ChildState::Standby);
        self.schedule.set(id, now);
    }

    /// Handles the end of a child that was stopped, either for a restart or permanently.
    fn child_stopped(&mut self, id: &ChildId) {
        if matches!(self.work, Work::Restarting(_)) && !self.is_temporary(id) {
            self.mark_stopped(id);
        } else {
            self.child_finished(id);
        }
    }

    /// Handles the end of a child that is not restarted.
    pub(super) fn child_finished(&mut self, id: &ChildId) {
        self.mark_stopped(id);
        self.close_mailbox(id);
        if let Some(child) = self.children.find_mut(id) {
            child.attempts.reset();
        }
    }

    fn close_mailbox(&mut self, id: &ChildId) {
        if let Some(child) = self.children.find_mut(id) {
            child.has_mailbox = false;
        }
        self.outputs.push_back(Output::CloseMailbox(Arc::clone(id)));
    }

    /// Closes the mailboxes that wait for the restart of a sibling, if a request has cancelled
    /// that.
    fn close_abandoned_mailboxes(&mut self) {
        if self.rules.strategy == Strategy::OneForOne {
            return;
        }
        let mut abandoned = Vec::new();
        for child in self.children.iter() {
            if child.state == ChildState::Restarting {
                return;
            }
            if waits_for_sibling(child) {
                abandoned.push(Arc::clone(&child.spec.id));
            }
        }
        for id in abandoned {
            self.close_mailbox(&id);
        }
    }

    fn mark_stopped(&mut self, id: &ChildId) {
        self.schedule.remove(id);
        match self.rules.kind {
            SupervisorKind::Static if !self.is_temporary(id) => {
                self.children.set_state(id, ChildState::Stopped);
            }
            SupervisorKind::Static | SupervisorKind::Dynamic { .. } => self.children.remove(id),
        }
    }

    pub(super) fn is_temporary(&self, id: &str) -> bool {
        self.children
            .find(id)
            .is_some_and(|child| child.spec.restart == Restart::Temporary)
    }

    /// Schedules a restart for later. This is needed if a restart delay applies, if the previous
    /// attempt has failed, or if other work is in progress. Restarts that are already due run
    /// first.
    fn postpone(&mut self, id: ChildId, fault: Fault, delay: Duration, now: Instant) {
        self.children.set_state(&id, ChildState::Restarting);
        if delay > call_wait_max(fault) {
            self.refuse_calls(&id);
        }
        // If the restart time is too far in the future for the clock, the child is never restarted.
        if let Some(at) = now.checked_add(delay) {
            self.schedule.set(id, at);
        }
    }

    /// Fails the calls to a child that backs off, and to the siblings that wait for its restart.
    fn refuse_calls(&mut self, id: &ChildId) {
        self.outputs.push_back(Output::RefuseCalls(Arc::clone(id)));
        if self.rules.strategy == Strategy::OneForOne {
            return;
        }
        for child in self.children.iter() {
            if waits_for_sibling(child) {
                let id = Arc::clone(&child.spec.id);
                self.outputs.push_back(Output::RefuseCalls(id));
            }
        }
    }

    pub(super) fn begin_attempt(&mut self, id: &str, now: Instant) {
        if let Some(child) = self.children.find_mut(id) {
            child.attempts.begin(now);
        }
    }

    fn restart(&mut self, id: &ChildId, now: Instant) {
        if !self.admit_restart(id, now) {
            return self.end(giving_up::restarted_too_often(id));
        }
        self.work = Work::Restarting(Arc::clone(id));
        let affected: Vec<&Child> = match self.rules.strategy {
            Strategy::OneForOne => {
                self.begin_attempt(id, now);
                return self.steps.push_back(Step::Start(Arc::clone(id)));
            }
            Strategy::OneForAll => self.children.iter().collect(),
            Strategy::RestForOne => self.children.iter_from(id).collect(),
        };
        let id_of = |child: &&Child| Arc::clone(&child.spec.id);
        let running = |child: &&&Child| child.state.pid().is_some();
        let starts = |child: &&&Child| {
            child.spec.restart != Restart::Temporary && child.state != ChildState::Standby
        };
        let stops = affected.iter().rev().filter(running).map(id_of);
        let starts = affected.iter().filter(starts).map(id_of);
        self.steps = stops
            .map(Step::Stop)
            .chain(starts.map(Step::Start))
            .collect();
        for step in &self.steps {
            if let Step::Start(id) = step
                && let Some(child) = self.children.find_mut(id)
            {
                child.attempts.begin(now);
            }
        }
    }

    /// Stops all children, and then ends the supervisor.
    fn end(&mut self, reason: ExitReason) {
        self.work = Work::Ending(reason);
        self.finish_idle_children();

        let left = self
            .children
            .iter()
            .rev()
            .filter(|child| self.needs_stop(child));
        self.steps = match self.rules.kind {
            SupervisorKind::Static => left
                .map(|child| Step::Stop(Arc::clone(&child.spec.id)))
                .collect(),
            SupervisorKind::Dynamic { .. } => [Step::StopAll].into(),
        };
    }

    /// Whether a child of a supervisor that ends runs, or may have to run again for its messages.
    fn needs_stop(&self, child: &Child) -> bool {
        match child.state {
            ChildState::Running(_) => true,
            ChildState::Restarting => self.is_draining(),
            ChildState::Standby => self.is_draining() && !child.is_taking_over,
            ChildState::Stopped => self.is_draining() && child.has_mailbox,
        }
    }

    /// Closes the mailboxes that no process will empty, so that no stopping child waits for them.
    fn finish_idle_children(&mut self) {
        let mut idle = Vec::new();
        for child in self.children.iter() {
            if !self.needs_stop(child) {
                idle.push(Arc::clone(&child.spec.id));
            }
        }
        for id in idle {
            self.child_finished(&id);
        }
    }

    /// Returns the output that stops a child, or `None` if the child has already ended.
    fn stop_output(&mut self, id: &ChildId) -> Option<Output> {
        let child = self.children.find(id)?;
        let Some(pid) = child.state.pid() else {
            self.child_stopped(id);
            return None;
        };
        let mail = match self.work {
            // The child could wait for the sibling that has failed, which starts after this stop.
            Work::Restarting(_) if child.spec.restart != Restart::Temporary => {
                WaitingMail::PassedOn
            }
            _ => WaitingMail::Handled,
        };
        Some(Output::Stop {
            child: Arc::clone(id),
            pid,
            shutdown: child.spec.shutdown,
            mail,
        })
    }

    fn stop_all_output(&self) -> Output {
        let running = self
            .children
            .iter()
            .rev()
            .filter_map(|child| Some((child.state.pid()?, child.spec.shutdown)));
        Output::StopAll(running.collect())
    }

    /// Completes the current work after its last step. Returns `true` if there is more to do.
    fn finish(&mut self) -> bool {
        if self.resume_suspended() {
            return true;
        }
        match std::mem::replace(&mut self.work, Work::Idle) {
            Work::Idle | Work::Starting | Work::Restarting(_) => {
                if self.is_done {
                    self.is_done = false;
                    self.end(ExitReason::Shutdown);
                    return true;
                }
                false
            }
            Work::Requested(_) => {
                self.close_abandoned_mailboxes();
                self.outputs.push_back(Output::Answer(Answer::Done));
                true
            }
            Work::Ending(reason) => {
                self.work = Work::Ended;
                self.outputs.push_back(Output::End(reason));
                true
            }
            Work::Ended => {
                self.work = Work::Ended;
                false
            }
        }
    }
}

/// An event for the machine. The variants that are marked as requests each concern one child.
#[derive(Debug)]
pub(super) enum Input {
    /// The supervisor starts with these children.
    Begin(Vec<ChildSpec>),
    /// The start in progress has succeeded. The child runs as this process.
    Started(Pid),
    /// The start in progress has ended, because the child has nothing to do.
    StartIgnored,
    /// The start in progress has failed, because another process owns the child's name.
    NameTaken(TakenName),
    /// The remote child whose start is in progress has no node, or its name is taken there.
    StartBlocked(StartError),
    /// The name or the node that this child is waiting for has become available.
    NameReleased(ChildId),
    /// The start in progress has failed.
    StartFailed(StartError),
    /// The stop in progress is complete.
    Stopped,
    /// [`Output::StopAll`] is complete. These children have left messages, and have time for them.
    StoppedAll { unfinished: Vec<ChildId> },
    /// The stop in progress is complete, but the child has failed with this reason. It has left
    /// messages, and a part of its shutdown time.
    DrainFailed(ExitReason, Fault),
    /// A process of this child that has ended had got through its start.
    Served(ChildId),
    /// A linked process ended.
    Exited {
        pid: Pid,
        reason: ExitReason,
        fault: Fault,
    },
    /// Request: add a child and start it.
    StartChild(ChildSpec),
    /// Request: stop a child.
    TerminateChild(ChildId),
    /// Request: stop the child that runs as this process, or that ran as this process and waits for
    /// a restart.
    TerminatePid(Pid),
    /// A child has ended that was stopped on request, but without an [`Output::Stop`].
    Terminated(Pid),
    /// Request: start a stopped child.
    RestartChild(ChildId),
    /// Request: remove a stopped child.
    DeleteChild(ChildId),
    /// The supervisor has to end.
    Shutdown,
}

/// An action that the supervisor must perform. After an output that starts or stops a child, the
/// machine returns no other outputs until it has received the result, except after a time-out: it
/// may then [nest](super::nested_start) another start, and needs the result of that first.
#[derive(Debug)]
pub(super) enum Output {
    Start(ChildId),
    /// Start the child if messages wait for it. Otherwise it has nothing to do.
    StartToDrain(ChildId),
    /// Kill the child whose start is in progress, and report that the start has failed.
    AbortStart,
    Stop {
        child: ChildId,
        pid: Pid,
        shutdown: Shutdown,
        mail: WaitingMail,
    },
    /// Stop all these processes concurrently.
    StopAll(Vec<(Pid, Shutdown)>),
    /// Wait until the child's name is free. Stop waiting if the child is no longer in the state
    /// `Standby`.
    StandBy(ChildId, TakenName),
    /// Fail the calls to the child until it starts again.
    RefuseCalls(ChildId),
    /// Drop the messages and free the names that were kept for the child.
    CloseMailbox(ChildId),
    /// Reply to the current request.
    Answer(Answer),
    /// End the supervisor. All its children have ended.
    End(ExitReason),
}

/// What becomes of the messages that wait for a child which is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WaitingMail {
    /// The child handles them first.
    Handled,
    /// The next process of the child gets them.
    PassedOn,
}

/// The settings of a supervisor's machine.
#[derive(Debug, Clone, Default)]
pub(super) struct Rules {
    pub(super) strategy: Strategy,
    pub(super) intensity: Intensity,
    pub(super) auto_shutdown: AutoShutdown,
    pub(super) restart_delay: RestartDelay,
    pub(super) kind: SupervisorKind,
    /// Whether the program has set the intensity or the delay.
    pub(super) has_own_limit: bool,
}

/// Whether the supervisor has a fixed list of children, or starts them at run time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum SupervisorKind {
    /// A `Supervisor`. Each child has its own id, and is kept after it has ended, unless it is
    /// temporary. Children are stopped in reverse order.
    #[default]
    Static,
    /// A `DynamicSupervisor`. It has at most `children_max` children. A number is appended to the
    /// id of each child. A child is removed when it has ended. When the supervisor ends, it stops
    /// all children concurrently.
    Dynamic { children_max: usize },
}

/// One step of the current activity.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Step {
    Start(ChildId),
    Stop(ChildId),
    StopAll,
}

/// The current activity.
///
/// ```text
///   Idle ── Begin ───────────► Starting ── all children have started ───► Idle
///                                 └──────── a start has failed ─────────► Ending
///   Idle ── a child exits ───► Restarting ── finished, or failed ───────► Idle
///   Idle ── a request ───────► Requested ── finished, or failed ────────► Idle
///
///   The restart limit is reached, the significant children have ended, or Shutdown:
///   any of them ─────────────► Ending ── all children have ended ───────► Ended
/// ```
#[derive(Debug, Default, PartialEq)]
pub(super) enum Work {
    #[default]
    Idle,
    Starting,
    /// The supervisor is performing a restart that this child caused, or is starting this child
    /// because its name has become free.
    Restarting(ChildId),
    Requested(Request),
    Ending(ExitReason),
    Ended,
}

impl Work {
    pub(super) const fn allows_standby(&self) -> bool {
        matches!(self, Self::Starting | Self::Restarting(_))
    }

    /// Returns what happens next if a child fails to start during the current work, for the log.
    pub(super) const fn after_failed_start(&self) -> &'static str {
        match self {
            Self::Starting => "stopping the supervisor",
            Self::Restarting(_) => "trying again",
            Self::Requested(_) => "the caller gets the error",
            Self::Idle | Self::Ending(_) | Self::Ended => "the supervisor is ending",
        }
    }
}

/// The request that is being carried out.
#[derive(Debug, PartialEq)]
pub(super) enum Request {
    /// Start a new child, and remove it if it does not start.
    Start,
    Restart,
    Terminate,
}

/// What a supervisor does after a child has ended by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AfterExit {
    /// The child is restarted now, together with this many other children.
    Restarted { others: usize },
    /// The child is restarted after this time.
    RestartedAfter(Duration),
    /// The child does not have to be restarted.
    NotRestarted,
    /// The child has lost its name to another process. It starts again when the name is free.
    StandsBy,
    /// The supervisor has reached its restart limit, so it stops all children and ends.
    GivenUp,
}

impl fmt::Display for AfterExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Restarted { others: 0 } => f.write_str("restarting it now"),
            Self::Restarted { others } => write!(f, "restarting it now, and {others} others"),
            Self::RestartedAfter(delay) => write!(f, "restarting it in {delay:?}"),
            Self::NotRestarted => f.write_str("not restarting it"),
            Self::StandsBy => f.write_str("starting it again when its name is free"),
            Self::GivenUp => f.write_str("restart limit reached, stopping the supervisor"),
        }
    }
}

impl Machine {
    pub(super) fn start_child(&mut self, spec: ChildSpec) {
        if self.work != Work::Idle {
            return;
        }
        let added = match self.rules.kind {
            SupervisorKind::Static => self.add_named(spec),
            SupervisorKind::Dynamic { children_max } if self.children.len() >= children_max => {
                Err(Answer::Full(children_max))
            }
            SupervisorKind::Dynamic { .. } => Ok(self.children.add_numbered(spec)),
        };
        match added {
            Ok(id) => self.begin_request(Request::Start, Step::Start(id)),
            Err(answer) => self.outputs.push_back(Output::Answer(answer)),
        }
    }

    fn add_named(&mut self, spec: ChildSpec) -> Result<ChildId, Answer> {
        let id = Arc::clone(&spec.id);
        match self.state(&id) {
            Some(ChildState::Running(pid)) => return Err(Answer::Running(pid)),
            Some(ChildState::Restarting | ChildState::Standby | ChildState::Stopped) => {
                return Err(Answer::Present);
            }
            None => self.children.add(spec),
        };
        Ok(id)
    }

    pub(super) fn terminate_pid(&mut self, pid: Pid) {
        match self.children.find_by_pid(pid) {
            None => self.outputs.push_back(Output::Answer(Answer::NotFound)),
            Some(child) => self.terminate_child(Arc::clone(&child.spec.id)),
        }
    }

    pub(super) fn terminate_child(&mut self, id: ChildId) {
        match self.children.find(&id) {
            None => self.outputs.push_back(Output::Answer(Answer::NotFound)),
            Some(_) => self.begin_request(Request::Terminate, Step::Stop(id)),
        }
    }

    pub(super) fn restart_child(&mut self, id: ChildId) {
        match self.why_not_stopped(&id) {
            Some(answer) => self.outputs.push_back(Output::Answer(answer)),
            None => self.begin_request(Request::Restart, Step::Start(id)),
        }
    }

    pub(super) fn delete_child(&mut self, id: &str) {
        let answer = self.why_not_stopped(id).unwrap_or_else(|| {
            self.children.remove(id);
            self.close_mailbox(&id.into());
            Answer::Done
        });
        self.outputs.push_back(Output::Answer(answer));
    }

    fn why_not_stopped(&self, id: &str) -> Option<Answer> {
        match self.state(id) {
            None => Some(Answer::NotFound),
            Some(ChildState::Running(pid)) => Some(Answer::Running(pid)),
            Some(ChildState::Restarting | ChildState::Standby) => Some(Answer::Restarting),
            Some(ChildState::Stopped) => None,
        }
    }

    /// Begins the step that a request needs. The supervisor passes no requests to the machine while
    /// other work is in progress.
    fn begin_request(&mut self, request: Request, step: Step) {
        if self.work == Work::Idle {
            self.work = Work::Requested(request);
            self.steps.push_back(step);
        }
    }
}

/// Whether a child was stopped for the restart of a sibling, and its messages wait for that.
fn waits_for_sibling(child: &Child) -> bool {
    child.state == ChildState::Stopped && child.has_mailbox
}
