//! The thread of a `BlockingServer`. It runs one job after the other until the process of the
//! server has ended.

use std::any::Any;
use std::future::poll_fn;
use std::task::Poll;
use std::{mem, thread};

use crossbeam_channel::{Receiver, Sender, TryRecvError, bounded};
use noex_core::call::dropping_state;
use noex_core::mailbox::Info;
use noex_core::process::{DroppedReplies, SharedTask, ThreadScope, run_as};
use noex_core::trace::{ProcessSpan, Scope};
use noex_core::{ExitReason, LocalNode, Panic, Pid, ReplyTo, report};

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

/// A job, and how the thread runs it.
pub(super) struct QueuedJob<B: BlockingServer> {
    pub(super) job: Job<B>,
    /// The trace of the handler that waits for the job.
    pub(super) scope: Option<Box<Scope>>,
    /// Whether the process paces a paused clock while it waits. Only the runtime can do that.
    pub(super) is_paced: bool,
}

/// The result of a job. After a panic, the thread drops the state and ends.
pub(super) struct JobResult {
    pub(super) flow: Result<Flow, Panic>,
    pub(super) dropped: DroppedReplies,
}

/// The channels from a process to its thread and back.
pub(super) struct Thread<B: BlockingServer> {
    jobs: Sender<QueuedJob<B>>,
    results: Receiver<JobResult>,
}

impl<B: BlockingServer> Thread<B> {
    /// Passes `job` to the thread. The future returns `None` if the thread has ended. It needs no
    /// waker, because the thread polls or wakes the task of the process after each job.
    pub(super) fn run(&self, job: QueuedJob<B>) -> impl Future<Output = Option<JobResult>> {
        // Sending only fails if the thread has ended, which also closes the other channel.
        let mut is_just_sent = self.jobs.try_send(job).is_ok();
        poll_fn(move |_| {
            if mem::take(&mut is_just_sent) {
                return Poll::Pending;
            }
            match self.results.try_recv() {
                Ok(result) => Poll::Ready(Some(result)),
                Err(TryRecvError::Empty) => Poll::Pending,
                Err(TryRecvError::Disconnected) => Poll::Ready(None),
            }
        })
    }
}

/// The thread's way back to its process. The fields are dropped in this order, so the process wakes
/// up to a closed channel.
struct Results {
    tx: Sender<JobResult>,
    task: WokenOnDrop,
}

struct WokenOnDrop(SharedTask);

impl Drop for WokenOnDrop {
    fn drop(&mut self) {
        self.0.wake();
    }
}

impl Results {
    /// Passes a result to the process. If the server continues, the next job is usually queued
    /// when this method returns.
    fn send(&self, result: JobResult, is_paced: bool) {
        let continues = matches!(result.flow, Ok(Flow::Continue));
        // Ignore the error: sending only fails if the process was killed.
        drop(self.tx.try_send(result));
        if continues && !is_paced {
            self.task.0.poll_here();
        } else {
            self.task.0.wake();
        }
    }
}

/// Starts the thread of a server from its `init`. The thread ends when the [`Thread`] is dropped,
/// and the process ends after the thread when the [`AwaitedThread`] is dropped.
///
/// # Errors
/// An exit reason, if the system can't start another thread.
pub(super) fn start<B: BlockingServer>(
    cx: BlockingContext<B>,
) -> Result<(Thread<B>, AwaitedThread), ExitReason> {
    // A capacity of one is enough: the process waits for the result of each job before it sends the
    // next one.
    let (jobs, job_rx) = bounded(1);
    let (tx, results) = bounded(1);
    let task = SharedTask::starting().expect("a blocking server is spawned with a shared task");
    let node = cx.node().clone();
    let pid = cx.pid();
    let (progress, watched) = Progress::new();
    let span = ProcessSpan::current();
    // A panic on this thread ends the server.
    let thread = thread::Builder::new().name(format!("noex {pid}"));
    // The thread is not joined: it can still be in a callback after its process was killed.
    let run = move || {
        let task = WokenOnDrop(task);
        work(&job_rx, &Results { tx, task }, cx, span.as_ref(), progress);
    };
    match thread.spawn(run) {
        Ok(_detached) => Ok((
            Thread { jobs, results },
            AwaitedThread::new(node, pid, watched),
        )),
        Err(error) => Err(ExitReason::error(format_args!(
            "can't start a thread: {error}"
        ))),
    }
}

fn work<B: BlockingServer>(
    jobs: &Receiver<QueuedJob<B>>,
    results: &Results,
    mut cx: BlockingContext<B>,
    span: Option<&ProcessSpan>,
    progress: Progress,
) {
    let node = cx.node().clone();
    let pid = cx.pid();
    let _runtime = enter_runtime(&node);
    let mut process = ThreadScope::new(&node, pid);
    let mut state = None;
    while let Ok(queued) = jobs.recv() {
        let QueuedJob {
            job,
            scope,
            is_paced,
        } = queued;
        let in_span = span.map(ProcessSpan::enter);
        let (flow, dropped) = process.run(|| match scope {
            Some(scope) => scope.enter(|| perform(&mut state, job, &mut cx)),
            None => perform(&mut state, job, &mut cx),
        });
        drop(in_span);
        let has_panicked = flow.is_err();
        results.send(JobResult { flow, dropped }, is_paced);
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
