//! `Launch`: the options of a start that few processes have. They wrap the task of the process,
//! so that other processes pay nothing for them.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::coop::{Unconstrained, unconstrained};
use tokio::time::{Sleep, sleep};
use tracing::Span;

use super::AnyProcess;
use super::run::AnyTask;
use super::shared_task::TaskOwner;
use crate::exit::ExitReason;
use crate::node::LocalNode;
use crate::trace::ProcessSpan;

type Task = Pin<Box<dyn AnyTask>>;

/// How the task of a new process begins. If it is dropped with a deferred task, the process ends
/// without having run, and neither its parent nor the log is told.
#[derive(Default)]
pub struct Launch {
    span: Option<ProcessSpan>,
    is_shared: bool,
    is_deferred: bool,
    deferred: Option<Task>,
}

impl Launch {
    /// Makes all code of the process run in `span`.
    pub fn set_span(&mut self, span: Span) {
        self.span = Some(ProcessSpan::new(span));
    }

    /// Lets the initialization of the process get a [`SharedTask`](super::SharedTask).
    pub const fn share(&mut self) {
        self.is_shared = true;
    }

    /// Keeps the task from running until [`run_unawaited`](Self::run_unawaited) is called.
    pub const fn defer(&mut self) {
        self.is_deferred = true;
    }

    /// Spawns the deferred task. If its initialization fails, the process exits like any other. If
    /// that takes longer than `timeout`, the process exits with the reason from `timed_out`.
    pub fn run_unawaited(self, node: &LocalNode, timeout: Duration, timed_out: fn() -> ExitReason) {
        let Some(task) = self.deferred else {
            return;
        };
        if let Some(process) = task.process() {
            process.mailbox().mark_unawaited();
        }
        if timeout == Duration::MAX {
            // The task of a process turns a panic into its exit reason.
            return drop(node.spawn_task(task));
        }

        let _runtime = node.runtime().enter();
        let limited = WithTimeout {
            task,
            deadline: Some(Box::pin(unconstrained(sleep(timeout)))),
            timed_out,
        };
        // The inner task catches the panics of the process.
        drop(node.spawn_task(Box::pin(limited)));
    }

    /// Returns `true` if no caller will await the initialization.
    #[must_use]
    pub const fn is_deferred(&self) -> bool {
        self.is_deferred
    }

    /// Returns the task to run now, unless it is deferred.
    #[cold]
    pub(super) fn wrap(&mut self, mut task: Task) -> Option<Task> {
        if let Some(span) = self.span.take() {
            if let Some(process) = task.process() {
                process.mailbox().set_span(span.clone());
            }
            task = Box::pin(InSpan { task, span });
        }
        if self.is_shared {
            task = Box::pin(TaskOwner::new(task));
        }
        if self.is_deferred {
            self.deferred = Some(task);
            return None;
        }
        Some(task)
    }
}

impl fmt::Debug for Launch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Launch")
            .field("is_deferred", &self.is_deferred)
            .finish_non_exhaustive()
    }
}

struct InSpan {
    task: Task,
    span: ProcessSpan,
}

impl Future for InSpan {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { task, span } = self.get_mut();
        let _entered = span.enter();
        task.as_mut().poll(cx)
    }
}

impl AnyTask for InSpan {
    fn process(&self) -> Option<&Arc<dyn AnyProcess>> {
        self.task.process()
    }

    fn is_starting(&self) -> bool {
        self.task.is_starting()
    }

    fn poll_start(self: Pin<&mut Self>) -> Poll<()> {
        let Self { task, span } = self.get_mut();
        let _entered = span.enter();
        task.as_mut().poll_start()
    }
}

/// A task whose initialization has a time limit.
struct WithTimeout {
    task: Task,
    /// `None` after the initialization. It needs none of tokio's budget, which `init` may use up.
    deadline: Option<Pin<Box<Unconstrained<Sleep>>>>,
    timed_out: fn() -> ExitReason,
}

impl Future for WithTimeout {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        // The task is polled first, so that a late poll does not fail an `init` that can finish.
        if self.task.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        if !self.task.is_starting() {
            self.deadline = None;
        }

        if let Some(deadline) = &mut self.deadline
            && deadline.as_mut().poll(cx).is_ready()
        {
            self.deadline = None;
            if let Some(process) = self.task.process() {
                process.mailbox().request_exit((self.timed_out)());
            }
        }
        Poll::Pending
    }
}
