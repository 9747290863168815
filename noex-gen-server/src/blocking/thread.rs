//! The thread of a `BlockingServer`. It runs one job after the other until the process of the
//! server has ended.

use std::any::Any;
use std::thread;

use crossbeam_channel::{Receiver, Sender, bounded};
use noex_core::mailbox::Info;
use noex_core::process::{DroppedReplies, run_as};
use noex_core::trace::Scope;
use noex_core::{ExitReason, LocalNode, Panic, Pid, ReplyTo, report};
use tokio::sync::oneshot;

use super::{BlockingContext, BlockingServer};
use crate::Flow;
use crate::context::Deadline;

/// A job for the thread.
pub(super) enum Job<B: BlockingServer> {
    Init(B::Args),
    Call(B::Call, Deadline),
    Cast(B::Cast),
    Info(Info),
    Continue(Box<dyn Any + Send>),
    Describe(ReplyTo<Option<String>>),
    /// Call `terminate`, then drop the state.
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
/// sender is dropped.
///
/// # Errors
/// An exit reason, if the system can't start another thread.
pub(super) fn start<B: BlockingServer>(
    cx: BlockingContext<B>,
) -> Result<Sender<QueuedJob<B>>, ExitReason> {
    // A capacity of one is enough: the process waits for the result of each job before it sends the
    // next one.
    let (tx, jobs) = bounded(1);
    let name = format!("noex {}", cx.pid());
    let thread = thread::Builder::new().name(name);
    let started = thread.spawn(move || work(&jobs, cx));
    // The thread is not joined: it can still be in a callback after its process was killed.
    started
        .map(|_thread| tx)
        .map_err(|error| ExitReason::error(format_args!("can't start a thread: {error}")))
}

fn work<B: BlockingServer>(jobs: &Receiver<QueuedJob<B>>, mut cx: BlockingContext<B>) {
    let node = cx.node().clone();
    let pid = cx.pid();
    let mut state = None;
    while let Ok(QueuedJob { job, scope, done }) = jobs.recv() {
        let (flow, dropped) = run_as(&node, pid, || match scope {
            Some(scope) => scope.enter(|| perform(&mut state, job, &mut cx)),
            None => perform(&mut state, job, &mut cx),
        });
        if flow.is_err() {
            let late = drop_state(&node, pid, &mut state);
            report(done, JobResult { flow, dropped });
            drop(late);
            return;
        }
        report(done, JobResult { flow, dropped });
    }
    drop(drop_state(&node, pid, &mut state));
}

fn report(done: oneshot::Sender<JobResult>, outcome: JobResult) {
    // Ignore the error: sending only fails if the process was killed.
    drop(done.send(outcome));
}

/// Drops the state, and returns the reply handles that were dropped with it. A panic is only
/// logged, because the server has already ended.
fn drop_state<B>(node: &LocalNode, pid: Pid, state: &mut Option<B>) -> DroppedReplies {
    let (outcome, dropped) = run_as(node, pid, || drop(state.take()));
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
        return match B::init(args, cx) {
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
            *state = None;
            Flow::Continue
        }
        Job::Init(_) => Flow::Continue,
    }
}
