//! `Shell`: performs the outputs of a supervisor's machine.
//!
//! The shell passes an input to the machine, and performs outputs until there are none. Meanwhile
//! the supervisor does not read its mailbox. But a start or a stop can depend on another child,
//! which may have to be restarted first. So such events arrive as [`Notices`], and the work that
//! they cause runs inside the step that waits. These nested steps form a stack of [`Waiting`].
//!
//! A *kept* child has a mailbox that outlives its processes. To *drain* it is to let the child
//! handle the messages in that mailbox before it stops.

use std::fmt::Display;
use std::future::{Future, pending, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::mailbox::Info;
use noex_core::process::{Fault, Keep, KeptMailbox, ParkedMailbox, note_restarted_child};
use noex_core::sorted::SortedMap;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};
use noex_gen_server::{Context, Flow, GenServer, HolderChange, StartError};
use tokio::time::{Instant, sleep_until, timeout};

use super::child_spec::{ChildId, ChildKind, ChildSpec, Given, StartFuture};
use super::children::{ChildState, Children};
use super::error::Answer;
use super::giving_up::has_given_up;
use super::kept_child::{KeptChild, drain};
use super::lost_node::LossWindow;
use super::machine::{AfterExit, Input, Machine, Output, SupervisorKind, WaitingMail, Work};
use super::notices::{ChildNotice, Notices};
use super::taken_name::{FailedStart, TakenName};
use super::termination::{TerminateReply, Terminated, Termination};
use crate::machine_timer::{MachineTimer, Tick};
use crate::outages::{Failure, Outages, SLOW_START, watch_start};
use crate::root_failure::gave_up;
use crate::stop_child::{stop_child, stop_children_with};
use crate::subtree::{Branch, NestedStart, Worker};
use crate::tasks::Tasks;
use crate::{Restart, Shutdown};

/// The process of a supervisor. It runs the supervisor's machine, and performs the outputs.
#[derive(Debug)]
pub(super) struct Shell {
    node: LocalNode,
    pid: Pid,
    machine: Machine,
    timer: MachineTimer,
    outages: Outages,
    /// The children that are waiting for another process to release their name, each with the task
    /// that watches the name.
    standbys: SortedMap<ChildId, Tasks>,
    notices: Notices,
    /// The mailboxes of the children, except for the temporary ones of a dynamic supervisor.
    kept: SortedMap<ChildId, KeptChild>,
    /// Replaces the entry in `kept` while a dynamic child runs as its first process.
    parked: SortedMap<Pid, ParkedMailbox>,
    terminations: SortedMap<Pid, Termination>,
    /// How long the starts have taken that have failed while the supervisor stops.
    wasted_time: Duration,
    /// Whether the exits of children become notices.
    watches_exits: bool,
    /// `None` outside of a distributed child.
    branch: Option<Arc<Branch>>,
}

/// Posted after a [`ChildNotice`], for a supervisor that waits for its mailbox.
#[derive(Debug)]
struct NewNotice;

/// A start or a stop that is in progress.
struct Waiting {
    child: ChildId,
    step: Pin<Box<dyn Future<Output = Done> + Send>>,
    /// When to warn of a slow start.
    slow_at: Option<Instant>,
}

/// The result of a [`Waiting`] step.
enum Done {
    /// Has the time that the start has taken.
    Start(Result<Pid, FailedStart>, Duration),
    /// Has an exit reason if the process has failed before its mailbox was empty.
    Stop(Pid, Option<ExitReason>),
}

/// What the supervisor has to do after an input: reply to a request, or end.
#[derive(Debug, Default)]
struct Outcome {
    answer: Option<Answer>,
    end: Option<ExitReason>,
}

impl Shell {
    /// Starts the initial children of the supervisor that runs in `cx`. Also enables `trap_exit`,
    /// so that the supervisor receives the exits of linked processes as messages.
    pub(super) async fn begin<S: GenServer>(
        mut machine: Machine,
        specs: Vec<ChildSpec>,
        cx: &Context<S>,
    ) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        let is_static = machine.rules.kind == SupervisorKind::Static;
        let branch = Branch::join(cx.node(), cx.pid(), is_static);
        machine.causes = *cx.node().extension_or_default();
        machine.loss_window = LossWindow::new(cx.node().router().silence_max());
        let fixed = specs.iter().map(|spec| Arc::clone(&spec.id)).collect();
        let mut shell = Self {
            node: cx.node().clone(),
            pid: cx.pid(),
            machine,
            timer: MachineTimer::new(cx.node(), cx.pid()),
            outages: Outages::new(cx.pid(), None, fixed),
            standbys: SortedMap::new(),
            notices: Notices::default(),
            kept: SortedMap::new(),
            parked: SortedMap::new(),
            terminations: SortedMap::new(),
            wasted_time: Duration::ZERO,
            watches_exits: false,
            branch,
        };
        match shell.handle(Input::Begin(specs)).await.end {
            None => Ok(shell),
            Some(reason) => Err(reason),
        }
    }

    /// Handles a request, and returns its answer once all its starts and stops are done.
    pub(super) async fn request(&mut self, input: Input) -> Answer {
        let outcome = self.handle(input).await;
        self.outages.retain(|child| {
            matches!(
                self.machine.state(child),
                Some(ChildState::Running(_) | ChildState::Restarting | ChildState::Standby)
            )
        });
        outcome
            .answer
            .expect("the machine answers requests while it is idle")
    }

    /// Stops and removes a child of a dynamic supervisor, which serves other requests meanwhile.
    pub(super) async fn terminate(&mut self, pid: Pid, reply: TerminateReply) {
        let Some(child) = self.machine.children().find_running(pid) else {
            let answer = self.request(Input::TerminatePid(pid)).await;
            return reply.send(answer.into_terminated());
        };

        let ChildSpec { id, shutdown, .. } = &child.spec;
        let termination = self.terminations.entry(pid).or_insert_with(|| {
            noex_core::debug!(supervisor = %self.pid, child = %Escaped(id), %pid, "stopping child");
            let kept = match self.parked.remove(&pid) {
                Some(parked) => Some(KeptChild::new(Arc::clone(id), parked.unpark(), None)),
                None => self.kept.remove(id),
            };
            Termination::begin(&self.node, self.pid, pid, *shutdown, kept)
        });
        termination.add_caller(&self.node, pid, reply);
    }

    /// Handles an exit, a notice or a time-out. Returns whether the supervisor goes on.
    pub(super) async fn handle_info(&mut self, info: Info) -> Flow {
        let outcome = match info {
            Info::Other(posted) if posted.is::<NewNotice>() => {
                self.handle_notices();
                self.perform().await
            }
            Info::Exit(exit) => {
                self.handle_exit(exit.from, exit.reason);
                self.perform().await
            }
            Info::Other(posted) if posted.is::<Terminated>() => {
                if let Some(Terminated(pid)) = posted.downcast_ref() {
                    self.end_termination(*pid);
                }
                self.perform().await
            }
            Info::Other(posted) if posted.is::<Tick>() => {
                self.timer.fired();
                self.machine.handle_timeout(now());
                self.perform().await
            }
            other => {
                noex_core::debug!(supervisor = %self.pid, info = ?other, "unexpected message");
                Outcome::default()
            }
        };

        match outcome.end {
            None => Flow::Continue,
            Some(ExitReason::Shutdown) => {
                noex_core::info!(
                    supervisor = %self.pid,
                    "supervisor ends: its significant children have ended"
                );
                Flow::Stop(ExitReason::Shutdown)
            }
            Some(reason) => {
                gave_up(&self.node, self.pid, &reason);
                Flow::Stop(reason)
            }
        }
    }

    /// Stops all children.
    pub(super) async fn shut_down(&mut self) {
        // The process is ending already, and has its exit reason.
        let _ended = self.handle(Input::Shutdown).await;
    }

    pub(super) const fn children(&self) -> &Children {
        self.machine.children()
    }

    /// Removes the child if it was terminated on request, and returns `true` in that case.
    fn end_termination(&mut self, pid: Pid) -> bool {
        let Some(termination) = self.terminations.remove(&pid) else {
            return false;
        };
        self.machine.handle_input(Input::Terminated(pid), now());
        termination.finish();
        true
    }

    fn handle_exit(&mut self, pid: Pid, reason: ExitReason) {
        if self.end_termination(pid) {
            return;
        }
        self.unpark(pid);
        // The machine no longer knows the pid after the input, so the child is looked up first.
        let child = self
            .children()
            .find_running(pid)
            .map(|child| Arc::clone(&child.spec.id));
        let now = now();
        let exited = reason.clone();
        let fault = match &child {
            Some(child) => self.note_end(child, &reason),
            None => Fault::Own,
        };
        self.machine
            .handle_input(Input::Exited { pid, reason, fault }, now);
        if let Some(child) = child {
            let next = self.machine.after_exit(&child, now);
            log_exit(&self.node, self.pid, &child, pid, &exited, next);
            if self.machine.is_ending() && matches!(next, AfterExit::Restarted { .. }) {
                note_restarted_child(pid);
            }
            if matches!(next, AfterExit::RestartedAfter(_)) && self.is_own_fault(&exited) {
                self.record_failure(&child, Failure::Crash, &exited);
            }
        } else {
            noex_core::debug!(
                supervisor = %self.pid, %pid, reason = %Escaped(&exited), "linked process ended"
            );
        }
    }

    /// Tells the machine if the process that has ended had got through its start. Returns what has
    /// ended it.
    fn note_end(&mut self, child: &ChildId, reason: &ExitReason) -> Fault {
        let (Some(kept), Some(found)) = (self.kept.get(child), self.children().find(child)) else {
            return Fault::Own;
        };
        // A supervisor takes messages even while its children fail in their starts.
        if found.spec.kind == ChildKind::Supervisor || has_given_up(reason) {
            return Fault::Own;
        }
        let end = kept.mailbox().last_end();
        if end.has_served {
            let served = Input::Served(Arc::clone(child));
            self.machine.handle_input(served, now());
        } else {
            // The next start may be as slow and as futile as this one.
            kept.mailbox().refuse_calls();
        }
        end.fault
    }

    async fn handle(&mut self, input: Input) -> Outcome {
        self.machine.handle_input(input, now());
        self.perform().await
    }

    /// Performs outputs until the machine has none, and no start or stop is in progress.
    ///
    /// The waits are boxed, because this future is moved several times for each request and exit.
    async fn perform(&mut self) -> Outcome {
        let mut outcome = Outcome::default();
        // The starts and stops that have to wait, the innermost last.
        let mut waiting: Vec<Waiting> = Vec::new();
        let mut checks = None;
        loop {
            let Some(output) = self.machine.poll_output() else {
                self.end_reservations();
                if waiting.is_empty() {
                    break;
                }
                self.fail_blocking_calls(&mut checks);
                Box::pin(self.wait(&mut waiting)).await;
                continue;
            };

            // An output that is done at once gives the next input. The others `continue`.
            let input = match output {
                Output::StartToDrain(child) if !self.is_start_needed(&child) => Input::StartIgnored,
                Output::Start(child) | Output::StartToDrain(child) => {
                    let mut start = self.start_child(&child);
                    // Most starts don't wait, and so need no timer.
                    let polled = poll_fn(|cx| Poll::Ready(start.as_mut().poll(cx))).await;
                    let Poll::Ready(started) = polled else {
                        waiting.push(self.waiting_start(child, start));
                        continue;
                    };
                    self.start_result(&child, started)
                }
                Output::AbortStart => {
                    // Dropping the start kills its process.
                    let Waiting { child, .. } = waiting.pop().expect("a start is in progress");
                    let reason = ExitReason::error("an earlier child was restarted too often");
                    self.start_result(&child, Err(FailedStart::Other(StartError::Init(reason))))
                }
                Output::Stop {
                    child,
                    pid,
                    shutdown,
                    mail,
                } => {
                    noex_core::debug!(
                        supervisor = %self.pid, child = %Escaped(&child), %pid, "stopping child"
                    );
                    self.note_restart(pid);
                    self.unpark(pid);
                    // To handle its mail, the child may need another one that must be restarted.
                    if self.kept.contains_key(&child) {
                        waiting.push(self.stop_kept(child, pid, shutdown, mail));
                        continue;
                    }
                    Box::pin(stop_child(&self.node, self.pid, pid, shutdown)).await;
                    Input::Stopped
                }
                Output::StopAll(mut children) => {
                    let count = children.len();
                    noex_core::debug!(supervisor = %self.pid, count, "stopping all children");
                    self.fail_blocking_calls(&mut checks);
                    // A second watch would take the reports of progress from the first.
                    children.retain(|(pid, _)| !self.terminations.contains_key(pid));
                    for (pid, _) in &children {
                        self.unpark(*pid);
                    }
                    let kept = self.kept_by_pid();
                    let request = |pid| kept.get(&pid).is_some_and(drain);
                    Box::pin(stop_children_with(&self.node, self.pid, children, &request)).await;
                    while let Some((_, termination)) = self.terminations.pop_first() {
                        Box::pin(termination.wait()).await;
                    }
                    let unfinished = self.close_finished_mailboxes();
                    Input::StoppedAll { unfinished }
                }
                Output::StandBy(child, name) => {
                    self.stand_by(child, name);
                    continue;
                }
                Output::RefuseCalls(child) => {
                    if let Some(kept) = self.kept.get(&child) {
                        kept.refuse_calls();
                    }
                    continue;
                }
                Output::CloseMailbox(child) => {
                    self.close_mailbox(&child);
                    continue;
                }
                Output::Answer(answer) => {
                    outcome.answer = Some(answer);
                    continue;
                }
                Output::End(reason) => {
                    self.kept.clear();
                    outcome.end = Some(reason);
                    continue;
                }
            };
            self.machine.handle_input(input, now());
        }

        // The supervisor reads its mailbox again, and gets further exits from there.
        if std::mem::take(&mut self.watches_exits) {
            self.kept.values_mut().for_each(KeptChild::stop_watching);
        }
        self.timer.set(self.machine.poll_timeout());
        self.retire_unused_names();
        outcome
    }

    /// Waits for the innermost start or stop, or for something that can't wait until its end.
    async fn wait(&mut self, waiting: &mut Vec<Waiting>) {
        let innermost = waiting
            .last_mut()
            .expect("a start or a stop is in progress");
        let due = self.machine.poll_timeout().map(Instant::from_std);
        // A step that is done comes first, so that it is not reported as slow.
        tokio::select! {
            biased;
            done = &mut innermost.step => {
                let Waiting { child, .. } = waiting.pop().expect("it was in progress");
                self.handle_done(&child, done);
            }
            () = self.notices.wait() => self.handle_notices(),
            () = sleep_until_some(due) => self.machine.handle_timeout(now()),
            () = sleep_until_some(innermost.slow_at) => {
                innermost.slow_at = None;
                log_slow_start(&self.node, self.pid, &innermost.child);
            }
        }
    }

    /// Tells the machine the result of a step that had to wait.
    fn handle_done(&mut self, child: &ChildId, done: Done) {
        match done {
            Done::Start(started, took) => {
                if started.is_err() && self.machine.is_draining() {
                    self.wasted_time += took;
                }
                let input = self.start_result(child, started);
                self.machine.handle_input(input, now());
            }
            Done::Stop(_, None) => {
                self.note_end(child, &ExitReason::Shutdown);
                self.machine.handle_input(Input::Stopped, now());
            }
            Done::Stop(pid, Some(reason)) => {
                let now = now();
                let input = Input::DrainFailed(reason.clone(), self.note_end(child, &reason));
                self.machine.handle_input(input, now);
                if self.machine.state(child) == Some(ChildState::Restarting) {
                    let next = AfterExit::Restarted { others: 0 };
                    log_exit(&self.node, self.pid, child, pid, &reason, next);
                    if self.machine.is_ending() {
                        note_restarted_child(pid);
                    }
                }
            }
        }
    }

    fn handle_notices(&mut self) {
        for notice in self.notices.take() {
            match notice {
                ChildNotice::NameReleased(child) => {
                    self.machine.handle_input(Input::NameReleased(child), now());
                }
                // The step that stops this child reports its end.
                ChildNotice::Exited(child, ..) if self.machine.is_stopping(&child) => {}
                ChildNotice::Exited(_, pid, reason) => self.handle_exit(pid, reason),
            }
        }
    }

    /// Gives up the names for which no child stands by any more.
    fn end_reservations(&mut self) {
        // Dropping an entry aborts its task, which ends the reservation of the name.
        let stands_by = |child: &str| self.machine.state(child) == Some(ChildState::Standby);
        self.standbys.retain(|child, _| stands_by(child));
    }

    /// Turns the exits of children with kept mailboxes into notices, until the current work is
    /// done. The child that the supervisor waits for may itself be waiting for an earlier one.
    fn watch_exits(&mut self) {
        if !self.watches_exits && self.machine.rules.kind == SupervisorKind::Static {
            self.watches_exits = true;
            for kept in self.kept.values_mut() {
                kept.watch_exit(&self.notices);
            }
        }
    }

    /// Returns the step for a start that was not done at its first poll.
    fn waiting_start(&mut self, child: ChildId, mut start: StartFuture) -> Waiting {
        self.watch_exits();
        let spec = &self.children().find(&child).expect("it is starting").spec;

        // An `init` that hangs must not use up the time of the children that stop after this one.
        if self.machine.is_draining()
            && let Some(kept) = self.kept.get(&child)
            && let Some(limit) = kept.time_to_drain(spec.shutdown, self.patience_left())
        {
            let limited = timeout(limit, start);
            let node = self.node.clone();
            start = Box::pin(async move {
                limited.await.unwrap_or_else(|_elapsed| {
                    node.count_overdue_kills(1);
                    Err(FailedStart::Other(StartError::Timeout))
                })
            });
        }

        // A nested supervisor names its own slow child.
        let slow_at = match spec.kind {
            ChildKind::Worker => Some(Instant::now() + SLOW_START),
            ChildKind::Supervisor => None,
        };
        let node = self.node.clone();
        let supervisor = self.pid;
        let id = Arc::clone(&child);
        let is_fixed = self.outages.is_fixed(&id);
        let began = Instant::now();
        let step = async move {
            let started = watch_start(&node, supervisor, None, &id, is_fixed, start).await;
            Done::Start(started, began.elapsed())
        };
        Waiting {
            child,
            step: Box::pin(step),
            slow_at,
        }
    }

    /// Returns what is left of the time that the failing starts of a stopping supervisor share.
    fn patience_left(&self) -> Duration {
        let patience = self.node.stop_budget().patience();
        patience.saturating_sub(self.wasted_time)
    }

    /// Returns the step that stops a child with a kept mailbox.
    fn stop_kept(
        &mut self,
        child: ChildId,
        pid: Pid,
        shutdown: Shutdown,
        mail: WaitingMail,
    ) -> Waiting {
        if self.machine.is_draining() {
            self.watch_exits();
        }
        let kept = self.kept.get_mut(&child).expect("the child runs");
        let stop = kept.stop(self.node.clone(), self.pid, pid, shutdown, mail);
        Waiting {
            child,
            step: Box::pin(async move { Done::Stop(pid, stop.await) }),
            slow_at: None,
        }
    }

    /// Frees the memory for the mailbox of a child that has just started. A dynamic supervisor can
    /// have millions, and only needs it when the child ends.
    fn park(&mut self, child: &str, pid: Pid) {
        if self.machine.rules.kind != SupervisorKind::Static
            && self.branch.is_none()
            && let Some(parked) = self.kept.get(child).and_then(|kept| kept.mailbox().park())
        {
            self.kept.remove(child);
            self.parked.insert(pid, parked);
        }
    }

    fn unpark(&mut self, pid: Pid) {
        if let Some(parked) = self.parked.remove(&pid)
            && let Some(child) = self.children().find_running(pid)
        {
            let id = Arc::clone(&child.spec.id);
            let kept = KeptChild::new(Arc::clone(&id), parked.unpark(), None);
            self.kept.insert(id, kept);
        }
    }

    /// Returns `true` if the kept mailbox of a child needs a process to drain it.
    fn is_start_needed(&self, child: &str) -> bool {
        let kept = self.kept.get(child);
        kept.is_some_and(KeptChild::is_start_needed)
    }

    /// Closes the mailboxes after all children have stopped. Returns those that stay open, because
    /// their child has failed before it could empty them, and no time limit applies.
    fn close_finished_mailboxes(&mut self) -> Vec<ChildId> {
        let children = self.machine.children();
        self.kept.retain(|child, kept| {
            let has_time = children.find(child).is_some_and(|child| {
                matches!(
                    child.spec.shutdown,
                    Shutdown::WhileProgressing | Shutdown::Unlimited
                )
            });
            has_time && kept.is_start_needed() && !kept.mailbox().last_end().is_ended_by_others
        });
        self.kept.keys().cloned().collect()
    }

    /// Returns the kept mailboxes of the running children.
    fn kept_by_pid(&self) -> SortedMap<Pid, KeptMailbox> {
        let mut by_pid = SortedMap::new();
        for (child, kept) in &self.kept {
            if let Some(ChildState::Running(pid)) = self.machine.state(child) {
                by_pid.insert(pid, kept.mailbox().clone());
            }
        }
        by_pid
    }

    /// Logs that another process has the name of a child, and spawns the task that waits for it.
    fn stand_by(&mut self, child: ChildId, taken: TakenName) {
        let TakenName {
            name,
            holder,
            node,
            released,
        } = taken;

        if holder.creation() == node {
            report!(
                warn, EventKind::ProgrammingError, supervisor = %self.pid, %child, %name, %holder,
                "child stands by: its name is held on the same node; if two children have this \
                 name, rename one of them"
            );
        } else {
            let holder_node = self.node.node_of(holder.creation());
            let holder_node = holder_node.as_ref().map(tracing::field::display);
            noex_core::info!(
                supervisor = %self.pid, child = %Escaped(&child), name = %Escaped(&name), %holder,
                holder_node, "child stands by: its name is held"
            );
        }
        self.start_after(child, released);
    }

    /// Spawns the task that tells the supervisor when a child that stands by can start.
    fn start_after(&mut self, child: ChildId, mut released: HolderChange) {
        let node = self.node.clone();
        let supervisor = self.pid;
        let notices = self.notices.clone();
        let notice = ChildNotice::NameReleased(Arc::clone(&child));
        let mut waiting = Tasks::default();
        waiting.spawn(async move {
            (&mut released).await;
            notices.add(notice);
            node.post(supervisor, Info::Other(Box::new(NewNotice)));
            // The task goes on, and must not keep the node alive.
            drop(node);
            // The name stays reserved while `released` exists. The task is aborted after the start.
            pending::<()>().await;
        });
        self.standbys.insert(child, waiting);
    }

    /// Returns the start of a child. All processes of a kept child get the same mailbox.
    fn start_child(&mut self, child: &ChildId) -> StartFuture {
        let found = self.machine.children().find(child);
        let spec = &found
            .expect("the machine only starts children that exist")
            .spec;
        // A temporary child of a static supervisor may need an earlier one restarted while it stops.
        let is_kept = spec.restart != Restart::Temporary
            || self.machine.rules.kind == SupervisorKind::Static
            || self.branch.is_some();
        if !is_kept {
            return spec.start(self.pid, Given::Nothing);
        }
        let new_worker = || Some(Worker::new(&self.node, self.branch.as_ref()?, child));
        let entry = self.kept.entry(Arc::clone(child));
        let kept = entry.or_insert_with(|| {
            KeptChild::new(
                Arc::clone(child),
                KeptMailbox::new(Keep::Never),
                new_worker(),
            )
        });
        let mailbox = kept.for_start(spec.restart);
        let given = match kept.worker() {
            Some(worker) => Given::Nested(NestedStart { worker, mailbox }),
            None => Given::Mailbox(mailbox),
        };
        spec.start(self.pid, given)
    }

    /// Closes the mailbox of a child. If this supervisor ends, its next process may start the child
    /// again, so the global names stay.
    fn close_mailbox(&mut self, child: &str) {
        if let Some(kept) = self.kept.remove(child)
            && !self.machine.is_ending()
        {
            kept.finish();
        }
    }

    /// Tells the workers below a stopping `child` if they will be restarted with their messages.
    fn note_restart(&self, child: Pid) {
        let is_restart = match self.machine.outermost_work() {
            Work::Restarting(_) => true,
            Work::Ending(reason) => *reason != ExitReason::Shutdown,
            Work::Idle | Work::Starting | Work::Requested(_) | Work::Ended => false,
        };
        if is_restart && let Some(branch) = &self.branch {
            branch.stops_for_restart(child);
        }
    }

    /// Gives up the global names that ended supervisors have left, unless a restart is due.
    fn retire_unused_names(&self) {
        if let Some(branch) = &self.branch
            && self.machine.work == Work::Idle
            && self.machine.poll_timeout().is_none()
        {
            branch.retire_unused(&self.node, &|pid| {
                self.children().find_running(pid).is_some()
            });
        }
    }

    /// Below a distributed child, fails the calls that would deadlock while this supervisor waits.
    fn fail_blocking_calls(&self, checks: &mut Option<Tasks>) {
        if checks.is_none()
            && let Some(branch) = &self.branch
        {
            *checks = Some(branch.fail_blocking_calls(&self.node));
        }
    }

    fn record_start(&mut self, child: &str, started: &Result<Pid, FailedStart>) {
        match started {
            Ok(_) => self.outages.started(child),
            Err(FailedStart::Other(StartError::Init(reason))) if !self.is_own_fault(reason) => {
                self.outages.forget(child);
            }
            Err(FailedStart::Other(error)) => self.record_failure(child, Failure::Start, error),
            Err(FailedStart::NameTaken(_)) => self.outages.forget(child),
            Err(FailedStart::Blocked(blocked)) => {
                if matches!(blocked.error, StartError::AlreadyStarted(_)) {
                    self.outages.forget(child);
                } else {
                    self.record_failure(child, Failure::Start, &blocked.cause);
                }
            }
        }
    }

    fn is_own_fault(&self, reason: &ExitReason) -> bool {
        self.machine.causes.is_own_fault(reason)
    }

    fn record_failure(&mut self, child: &str, failure: Failure, error: &dyn Display) {
        // The children of a dynamic supervisor have no names that an operator would know.
        if self.machine.rules.kind == SupervisorKind::Static {
            self.outages.failed(&self.node, child, failure, error);
        }
    }

    /// Logs the result of a start, and returns it as an input for the machine.
    fn start_result(&mut self, child: &ChildId, started: Result<Pid, FailedStart>) -> Input {
        self.record_start(child, &started);
        let supervisor = self.pid;
        match started {
            Ok(pid) => {
                if pid.creation() != self.node.creation() {
                    let host = self.node.last_id_of(pid.creation());
                    let host = host.as_ref().map(tracing::field::display);
                    noex_core::info!(
                        %supervisor, child = %Escaped(child), %pid, host, "remote child started"
                    );
                } else if self.standbys.contains_key(child) {
                    noex_core::info!(
                        %supervisor, child = %Escaped(child), %pid,
                        "child takes over: its name is free"
                    );
                } else {
                    noex_core::debug!(%supervisor, child = %Escaped(child), %pid, "child started");
                }
                if let Some(kept) = self.kept.get_mut(child) {
                    kept.mailbox().note_started();
                    // `watch_exits` has only seen the processes that were running then.
                    if self.watches_exits {
                        kept.watch_exit(&self.notices);
                    }
                }
                self.park(child, pid);
                Input::Started(pid)
            }
            Err(FailedStart::NameTaken(name)) => Input::NameTaken(name),
            Err(FailedStart::Blocked(blocked)) => {
                if self.machine.work.allows_standby() {
                    if !self.standbys.contains_key(child) {
                        noex_core::info!(
                            %supervisor, child = %Escaped(child),
                            "child stands by: {}", Escaped(&blocked.cause)
                        );
                    }
                    self.start_after(Arc::clone(child), blocked.retry);
                }
                Input::StartBlocked(blocked.error)
            }
            Err(FailedStart::Other(StartError::Init(ExitReason::Normal))) => {
                noex_core::debug!(%supervisor, child = %Escaped(child), "child has nothing to do");
                Input::StartIgnored
            }
            // The registry has logged the conflict, and the child does not count as failed.
            Err(FailedStart::Other(error @ StartError::Init(ExitReason::NameConflict(_)))) => {
                Input::StartFailed(error)
            }
            Err(FailedStart::Other(error)) => {
                if let Some(kept) = self.kept.get(child) {
                    kept.mailbox().refuse_calls();
                }
                let is_removed = matches!(self.machine.work, Work::Restarting(_))
                    && self.machine.is_temporary(child);
                let next = if is_removed {
                    self.outages.forget(child);
                    "not restarting it"
                } else {
                    self.machine.work.after_failed_start()
                };
                report!(
                    warn, self.node, EventKind::ChildFailed, %supervisor, %child,
                    error = error.to_string(),
                    "child failed to start: {next}"
                );
                Input::StartFailed(error)
            }
        }
    }
}

/// A supervisor that is killed must close all mailboxes, or the names of its children stay taken.
impl Drop for Shell {
    fn drop(&mut self) {
        while let Some(pid) = self.parked.keys().next().copied() {
            self.unpark(pid);
        }
    }
}

/// Waits until `deadline`, or forever if there is none.
async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => pending().await,
    }
}

fn log_slow_start(node: &LocalNode, supervisor: Pid, child: &str) {
    report!(
        warn, node, EventKind::SlowHandler, %supervisor, %child, waited = ?SLOW_START,
        "child is slow to start: its supervisor waits for it, and answers no request; move slow \
         work from `init` to a #[continue_] method"
    );
}

/// Logs the end of a child, and what happens next.
fn log_exit(
    node: &LocalNode,
    supervisor: Pid,
    child: &str,
    pid: Pid,
    reason: &ExitReason,
    next: AfterExit,
) {
    if reason.is_orderly() && next == AfterExit::NotRestarted {
        noex_core::debug!(
            %supervisor, child, %pid, reason = %Escaped(&reason), "child ended: {next}"
        );
    } else if (matches!(reason, ExitReason::NameConflict(_)) && next == AfterExit::StandsBy)
        || reason.is_node_stopping()
    {
        // The registry warns of a conflict, and a deployment is no failure.
        let reason = reason.to_string();
        noex_core::info!(%supervisor, child, %pid, reason, "child ended: {next}");
    } else {
        // Log the reason as a string, so that the line breaks in a multi-line panic message are
        // escaped.
        let reason = reason.to_string();
        let kind = match next {
            AfterExit::Restarted { .. } => EventKind::ChildRestarted,
            AfterExit::RestartedAfter(_) => EventKind::ChildBacksOff,
            AfterExit::NotRestarted | AfterExit::StandsBy | AfterExit::GivenUp => {
                EventKind::ChildFailed
            }
        };
        report!(warn, node, kind, %supervisor, child, %pid, reason, "child ended: {next}");
    }
}

fn now() -> std::time::Instant {
    Instant::now().into_std()
}
