//! The thread of a `BlockingServer`. It runs one job after the other until the process of the
//! server has ended.

use std::any::Any;
use std::thread;

use crossbeam_channel::{Receiver, Sender, bounded};
use noex_core::call::dropping_state;
use noex_core::mailbox::Info;
use noex_core::process::{DroppedReplies, run_as};
use noex_core::trace::{ProcessSpan, Scope};
use noex_core::{ExitReason, LocalNode, Panic, Pid, ReplyTo, report};
use tokio::sync::oneshot;

use super::call::enter_runtime;
use super::thread_end::{AwaitedThread, Progress};
use super::{BlockingContext, BlockingServer};
use crate::Flow;
use crate::context::server_context::Deadline;

/// A job for the thread.
pub(super) enum Job<B: BlockingServer> {
    Init(Box<B::Args>),
    Call(B::Call, Deadline),
    Cast(B::Cast),
    Info(Info),
    Continue(Box<dyn Any + Send>),
    Describe(ReplyTo<Option<String>>),
    /// Call `terminate`. After an orderly end, also drop the state.
    End(ExitReason),
}

/// A job, with the channel for its result.
pub(super) struct QueuedJob<B: BlockingServer> {
    pub(super) job: Job<B>,
    /// The trace of the handler that waits for the job.
    pub(super) scope: Option<Box<Scope>>,
    pub(super) done: oneshot::Sender<JobResult>,
}

/// The result of a job. After a panic, the thread drops the state and ends.
pub(super) struct JobResult {
    pub(super) flow: Result<Flow, Panic>,
    pub(super) dropped: DroppedReplies,
}

/// Starts the thread of a server, and returns the sender for its jobs. The thread ends when the
/// sender is dropped, and the process ends after the thread when the [`AwaitedThread`] is dropped.
///
/// # Errors
/// An exit reason, if the system can't start another thread.
pub(super) fn start<B: BlockingServer>(
    cx: BlockingContext<B>,
) -> Result<(Sender<QueuedJob<B>>, AwaitedThread), ExitReason> {
    // A capacity of one is enough: the process waits for the result of each job before it sends the
    // next one.
    let (tx, jobs) = bounded(1);
    let node = cx.node().clone();
    let pid = cx.pid();
    let (progress, watched) = Progress::new();
    let span = ProcessSpan::current();
    // A panic on this thread ends the server.
    let thread = thread::Builder::new().name(format!("noex {pid}"));
    // The thread is not joined: it can still be in a callback after its process was killed.
    match thread.spawn(move || work(&jobs, cx, span.as_ref(), progress)) {
        Ok(_detached) => Ok((tx, AwaitedThread::new(node, pid, watched))),
        Err(error) => Err(ExitReason::error(format_args!(
            "can't start a thread: {error}"
        ))),
    }
}

fn work<B: BlockingServer>(
    jobs: &Receiver<QueuedJob<B>>,
    mut cx: BlockingContext<B>,
    span: Option<&ProcessSpan>,
    progress: Progress,
) {
    let node = cx.node().clone();
    let pid = cx.pid();
    let _runtime = enter_runtime(&node);
    let mut state = None;
    while let Ok(QueuedJob { job, scope, done }) = jobs.recv() {
        let in_span = span.map(ProcessSpan::enter);
        let (flow, dropped) = run_as(&node, pid, || match scope {
            Some(scope) => scope.enter(|| perform(&mut state, job, &mut cx)),
            None => perform(&mut state, job, &mut cx),
        });
        drop(in_span);
        let has_panicked = flow.is_err();
        // Ignore the error: sending only fails if the process was killed.
        drop(done.send(JobResult { flow, dropped }));
        if has_panicked {
            break;
        }
    }
    progress.finish(|| drop_state(&node, pid, &mut state));
}

/// Drops the state, and returns the reply handles that were dropped with it. A panic is only
/// logged, because the server has already ended.
fn drop_state<B>(node: &LocalNode, pid: Pid, state: &mut Option<B>) -> DroppedReplies {
    let (outcome, dropped) = run_as(node, pid, || dropping_state(|| drop(state.take())));
    if let Err(panic) = outcome {
        report!(
            error, EventKind::Panicked, %pid, %panic,
            "panic while dropping the state of a server that has ended: ignoring it"
        );
    }
    dropped
}

fn perform<B: BlockingServer>(
    state: &mut Option<B>,
    job: Job<B>,
    cx: &mut BlockingContext<B>,
) -> Flow {
    let Some(server) = state else {
        // `Init` is always the first job.
        let Job::Init(args) = job else {
            return Flow::Continue;
        };
        return match B::init(*args, cx) {
            Ok(made) => {
                *state = Some(made);
                Flow::Continue
            }
            Err(reason) => Flow::Stop(reason),
        };
    };

    match job {
        Job::Call(call, deadline) => {
            cx.set_deadline(deadline);
            let flow = server.handle_call(call, cx);
            cx.set_deadline(Deadline::NONE);
            flow
        }
        Job::Cast(cast) => server.handle_cast(cast, cx),
        Job::Info(info) => server.handle_info(info, cx),
        Job::Continue(value) => server.handle_continue(value, cx),
        Job::Describe(reply) => {
            reply.send(server.describe());
            Flow::Continue
        }
        Job::End(reason) => {
            server.terminate(&reason, cx);
            // After a failure, the state is dropped later, with a time limit. If `Drop` hung here,
            // the supervisor would never learn of the failure.
            if reason.is_orderly() {
                dropping_state(|| *state = None);
            }
            Flow::Continue
        }
        Job::Init(_) => Flow::Continue,
    }
}
