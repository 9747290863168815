//! `Shell`: performs the outputs of a supervisor's machine.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::{Future, pending};
use std::sync::Arc;

use noex_core::log::Escaped;
use noex_core::mailbox::Info;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report};
use noex_gen_server::{Context, Flow, GenServer, StartError};
use tokio::time::Instant;

use super::child_spec::{ChildId, ChildSpec};
use super::children::{ChildState, Children};
use super::error::Answer;
use super::machine::{AfterExit, Input, Machine, Output};
use super::taken_name::{FailedStart, TakenName};
use crate::machine_timer::{MachineTimer, Tick};
use crate::root_failure::gave_up;
use crate::stop_child::{stop_child, stop_children};
use crate::tasks::Tasks;

/// The process of a supervisor. It runs the supervisor's machine, and performs the outputs.
#[derive(Debug)]
pub(super) struct Shell {
    node: LocalNode,
    pid: Pid,
    machine: Machine,
    timer: MachineTimer,
    /// The children that are waiting for another process to release their name, each with the task
    /// that watches the name.
    standbys: BTreeMap<ChildId, Tasks>,
}

/// Posted when the name that a child waits for is free.
#[derive(Debug, Clone)]
struct NameReleased(ChildId);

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
        machine: Machine,
        specs: Vec<ChildSpec>,
        cx: &Context<S>,
    ) -> Result<Self, ExitReason> {
        cx.trap_exit(true);
        let mut shell = Self {
            node: cx.node().clone(),
            pid: cx.pid(),
            machine,
            timer: MachineTimer::new(cx.node(), cx.pid()),
            standbys: BTreeMap::new(),
        };
        match shell.handle(Input::Begin(specs)).await.end {
            None => Ok(shell),
            Some(reason) => Err(reason),
        }
    }

    pub(super) async fn request(&mut self, input: Input) -> Answer {
        self.handle(input)
            .await
            .answer
            .expect("the machine answers requests while it is idle")
    }

    pub(super) async fn handle_info(&mut self, info: Info) -> Flow {
        let outcome = match info {
            Info::Other(posted)
                if let Some(NameReleased(child)) = posted.downcast_ref().cloned() =>
            {
                self.handle(Input::NameReleased(child)).await
            }
            Info::Exit(exit) => {
                self.handle_exit(exit.from, exit.reason);
                self.perform().await
            }
            Info::Other(posted) if posted.is::<Tick>() => {
                self.timer.fired();
                self.machine.handle_timeout(now());
                self.perform().await
            }
            other => {
                tracing::debug!(supervisor = %self.pid, info = ?other, "unexpected message");
                Outcome::default()
            }
        };

        match outcome.end {
            None => Flow::Continue,
            Some(ExitReason::Shutdown) => {
                tracing::info!(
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

    pub(super) async fn shut_down(&mut self) {
        let _ended = self.handle(Input::Shutdown).await;
    }

    pub(super) const fn children(&self) -> &Children {
        self.machine.children()
    }

    fn handle_exit(&mut self, pid: Pid, reason: ExitReason) {
        let child = self
            .children()
            .find_running(pid)
            .map(|child| Arc::clone(&child.spec.id));
        let now = now();
        let exited = reason.clone();
        self.machine
            .handle_input(Input::Exited { pid, reason }, now);
        if let Some(child) = child {
            let next = self.machine.after_exit(&child, now);
            log_exit(&self.node, self.pid, &child, pid, &exited, next);
        } else {
            tracing::debug!(
                supervisor = %self.pid, %pid, reason = %Escaped(&exited), "linked process ended"
            );
        }
    }

    async fn handle(&mut self, input: Input) -> Outcome {
        self.machine.handle_input(input, now());
        self.perform().await
    }

    async fn perform(&mut self) -> Outcome {
        let mut outcome = Outcome::default();
        while let Some(output) = self.machine.poll_output() {
            let input = match output {
                Output::Start(id) => self.start_child(id).await,
                Output::Stop {
                    child,
                    pid,
                    shutdown,
                } => {
                    tracing::debug!(
                        supervisor = %self.pid, child = %Escaped(&child), %pid, "stopping child"
                    );
                    stop_child(&self.node, self.pid, pid, shutdown).await;
                    Input::Stopped
                }
                Output::StopAll(children) => {
                    let count = children.len();
                    tracing::debug!(supervisor = %self.pid, count, "stopping all children");
                    stop_children(&self.node, self.pid, children).await;
                    Input::Stopped
                }
                Output::StandBy(child, name) => {
                    self.stand_by(child, name);
                    continue;
                }
                Output::Answer(answer) => {
                    outcome.answer = Some(answer);
                    continue;
                }
                Output::End(reason) => {
                    outcome.end = Some(reason);
                    continue;
                }
            };
            self.machine.handle_input(input, now());
        }

        self.timer.set(self.machine.poll_timeout());
        // Dropping an entry aborts its task, which ends the reservation of the name.
        let stands_by = |child: &str| self.machine.state(child) == Some(ChildState::Standby);
        self.standbys.retain(|child, _| stands_by(child));
        outcome
    }

    fn stand_by(&mut self, child: ChildId, taken: TakenName) {
        let TakenName {
            name,
            holder,
            node,
            mut released,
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
            tracing::info!(
                supervisor = %self.pid, child = %Escaped(&child), name = %Escaped(&name), %holder,
                holder_node, "child stands by: its name is held"
            );
        }

        let node = self.node.clone();
        let supervisor = self.pid;
        let posted = NameReleased(Arc::clone(&child));
        let mut waiting = Tasks::default();
        waiting.spawn(async move {
            (&mut released).await;
            node.post(supervisor, Info::Other(Box::new(posted)));
            drop(node);
            // The name stays reserved while `released` exists. The task is aborted after the start.
            pending::<()>().await;
        });
        self.standbys.insert(child, waiting);
    }

    /// Starts a child. Returns the input that tells the machine the result. The future must be
    /// `Send`, so it can't borrow the machine, which is not `Sync`.
    fn start_child(&self, child: ChildId) -> impl Future<Output = Input> + Send + use<> {
        let node = self.node.clone();
        let supervisor = self.pid;
        let stood_by = self.standbys.contains_key(&child);
        let start = self
            .children()
            .find(&child)
            .expect("the machine only starts children that exist")
            .spec
            .start(supervisor);
        let next = self.machine.work.after_failed_start();

        async move {
            match start.await {
                Ok(pid) => {
                    if stood_by {
                        tracing::info!(
                            %supervisor, child = %Escaped(&child), %pid,
                            "child takes over: its name is free"
                        );
                    } else {
                        tracing::debug!(
                            %supervisor, child = %Escaped(&child), %pid, "child started"
                        );
                    }
                    Input::Started(pid)
                }
                Err(FailedStart::NameTaken(name)) => Input::NameTaken(name),
                Err(FailedStart::Other(StartError::Init(ExitReason::Normal))) => {
                    tracing::debug!(
                        %supervisor, child = %Escaped(&child), "child has nothing to do"
                    );
                    Input::StartIgnored
                }
                // The registry has logged the conflict, and the child does not count as failed.
                Err(FailedStart::Other(error @ StartError::Init(ExitReason::NameConflict(_)))) => {
                    Input::StartFailed(error)
                }
                Err(FailedStart::Other(error)) => {
                    log_failed_start(&node, supervisor, &child, &error, next);
                    Input::StartFailed(error)
                }
            }
        }
    }
}

fn log_failed_start(
    node: &LocalNode,
    supervisor: Pid,
    child: &str,
    error: &StartError,
    next: impl Display,
) {
    let error = error.to_string();
    report!(
        warn, node, EventKind::ChildFailed, %supervisor, %child, error,
        "child failed to start: {next}"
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
        tracing::debug!(
            %supervisor, child, %pid, reason = %Escaped(&reason), "child ended: {next}"
        );
    } else if matches!(reason, ExitReason::NameConflict(_)) && next == AfterExit::StandsBy {
        // The registry warns of the conflict.
        let reason = reason.to_string();
        tracing::info!(%supervisor, child, %pid, reason, "child ended: {next}");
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
