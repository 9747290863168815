//! `OnThread`: the process of a server with its own thread.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, resume_unwind};

use noex_core::mailbox::Info;
use noex_core::trace::Scope;
use noex_core::{ExitReason, Panic, ReplyTo};

use super::paused_clock::Pace;
use super::thread::{Job, JobResult, QueuedJob, Thread, start};
use super::thread_end::AwaitedThread;
use super::{AcceptsOnThread, BlockingContext, BlockingServer};
use crate::{Accepted, Accepts, Flow, GenServer, Protocol};

/// The server that runs a [`BlockingServer`]. Started by [`BlockingServer::start`].
///
/// This is an ordinary process that passes each message to the blocking server's thread, and waits
/// until the message has been handled. Message order, mailbox limits, deadlines and exit signals
/// therefore work as in any other process. While messages are queued, the thread goes from one to
/// the next without waiting for the runtime.
pub struct OnThread<B: BlockingServer> {
    thread: Thread<B>,
    /// It is only dropped, so a panic can't leave it half changed.
    _awaited: AssertUnwindSafe<AwaitedThread>,
    /// Whether the thread has panicked or ended. If so, the state is gone and `terminate` is
    /// skipped.
    broken: bool,
    pace: Pace,
}

impl<B: BlockingServer> OnThread<B> {
    async fn perform(&mut self, job: Job<B>) -> Flow {
        let is_paced = self.pace.is_needed();
        let outcome = self.thread.run(QueuedJob {
            job,
            scope: Scope::current().map(Box::new),
            is_paced,
        });
        let result = if is_paced {
            self.pace.wait(outcome).await
        } else {
            outcome.await
        };
        let Some(JobResult { flow, dropped }) = result else {
            self.broken = true;
            return Flow::Stop(ExitReason::error("the server's thread ended unexpectedly"));
        };
        // The callback on the thread may have dropped reply handles without a reply. Drop them
        // here, within the process, so that their calls fail with its exit reason if the process
        // ends now.
        drop(dropped);
        flow.unwrap_or_else(|panic| {
            self.broken = true;
            Flow::Stop(ExitReason::Panic(panic))
        })
    }
}

impl<B: BlockingServer> GenServer for OnThread<B> {
    type Args = B::Args;
    type Call = B::Call;
    type Cast = B::Cast;

    const IS_LOCAL: bool = B::IS_LOCAL;
    const __MAY_HAVE_PROTOCOLS: bool = B::__MAY_HAVE_PROTOCOLS;
    const __HAS_THREAD: bool = true;
    const MUTATING_CALLS: &'static [&'static str] = B::MUTATING_CALLS;
    const HAS_TERMINATE: bool = B::HAS_TERMINATE;
    const IMPLEMENTS_TERMINATE: bool = B::HAS_TERMINATE;

    async fn init(args: B::Args, cx: &mut BlockingContext<B>) -> Result<Self, ExitReason> {
        let (thread, awaited) = start(cx.clone_for_thread())?;
        let mut server = Self {
            thread,
            _awaited: AssertUnwindSafe(awaited),
            broken: false,
            pace: Pace::default(),
        };
        match server.perform(Job::Init(Box::new(args))).await {
            Flow::Continue => Ok(server),
            Flow::Stop(reason) => Err(reason),
        }
    }

    async fn handle_call(&mut self, call: B::Call, cx: &mut BlockingContext<B>) -> Flow {
        // Earlier work must not count against the time-out of this call.
        self.pace = Pace::default();
        let job = Job::Call(call, cx.stored_deadline());
        self.perform(job).await
    }

    async fn handle_cast(&mut self, cast: B::Cast, _cx: &mut BlockingContext<B>) -> Flow {
        self.perform(Job::Cast(cast)).await
    }

    async fn handle_info(&mut self, info: Info, _cx: &mut BlockingContext<B>) -> Flow {
        self.perform(Job::Info(info)).await
    }

    async fn handle_continue(
        &mut self,
        value: Box<dyn Any + Send>,
        _cx: &mut BlockingContext<B>,
    ) -> Flow {
        self.perform(Job::Continue(value)).await
    }

    async fn terminate(&mut self, reason: &ExitReason, _cx: &mut BlockingContext<B>) {
        if self.broken {
            return;
        }
        if let Flow::Stop(error) = self.perform(Job::End(reason.clone())).await {
            let panic = match error {
                ExitReason::Panic(panic) => panic,
                other => Panic::new(other.to_string().into(), None),
            };
            // Continue the panic of the thread here, so that it becomes the exit reason of the
            // process.
            resume_unwind(Box::new(panic));
        }
    }

    async fn handle_describe(&mut self, reply: ReplyTo<Option<String>>) -> Flow {
        self.perform(Job::Describe(reply)).await
    }

    fn protocol() -> &'static str {
        B::protocol()
    }

    fn call_name(call: &B::Call) -> &'static str {
        B::call_name(call)
    }

    fn protocols() -> &'static [Accepted<Self>] {
        B::protocols()
    }
}

#[diagnostic::do_not_recommend]
impl<P: Protocol + ?Sized, B: AcceptsOnThread<P>> Accepts<P> for OnThread<B> {
    fn wrap_call(call: P::Call) -> B::Call {
        B::wrap_call(call)
    }

    fn wrap_cast(cast: P::Cast) -> B::Cast {
        B::wrap_cast(cast)
    }

    fn unwrap_cast(cast: B::Cast) -> Option<P::Cast> {
        B::unwrap_cast(cast)
    }
}

impl<B: BlockingServer> fmt::Debug for OnThread<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnThread")
    }
}
