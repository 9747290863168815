//! `ProcessTask`: the future that runs a process until it has ended.

use std::future::Future;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use pin_project_lite::pin_project;

use super::failed_exit::{report_unawaited_start, silence};
use super::finish::finish;
use super::scope::{begin_time_slice, fail_all};
use super::spawn::Phases;
use super::{AnyProcess, Scope, Unanswered, catch};
use crate::call::CallError;
use crate::exit::{ExitReason, Panic};
use crate::mailbox::{EXIT, LEASED, UNBOUND};
use crate::report;

pin_project! {
    /// Runs the body of a process within its scope. Catches panics, handles exit requests, and
    /// cleans up when the process ends for any reason.
    pub(crate) struct ProcessTask<I, L>
    where
        I: Future<Output = Result<L, ExitReason>>,
        L: Future<Output = ExitReason>,
    {
        // `None` while the process is polled, and after it has ended.
        process: Option<Arc<dyn AnyProcess>>,
        #[pin]
        body: Phases<I, L>,
    }

    impl<I, L> PinnedDrop for ProcessTask<I, L>
    where
        I: Future<Output = Result<L, ExitReason>>,
        L: Future<Output = ExitReason>,
    {
        fn drop(this: Pin<&mut Self>) {
            let this = this.project();
            // If the process has not ended yet, the runtime is shutting down and dropping its
            // tasks.
            if let Some(process) = this.process.take() {
                silence(&process);
                end(process, ExitReason::Killed, None, this.body);
            }
        }
    }
}

impl<I, L> ProcessTask<I, L>
where
    I: Future<Output = Result<L, ExitReason>>,
    L: Future<Output = ExitReason>,
{
    pub(crate) fn new(process: Arc<dyn AnyProcess>, body: Phases<I, L>) -> Self {
        Self {
            process: Some(process),
            body,
        }
    }

    /// Handles an exit request, or polls the process once. Returns `Ready` if the process has
    /// ended. `waker` is the waker of the task. Before the task is spawned, it is `None`, and only
    /// the initialization is polled.
    #[inline]
    fn step(self: Pin<&mut Self>, waker: Option<&Waker>, cx: &mut Context<'_>) -> Poll<()> {
        let mut this = self.project();
        let mut scope = match before_poll(this.process, waker, this.body.as_mut()) {
            ControlFlow::Continue(scope) => scope,
            ControlFlow::Break(poll) => return poll,
        };
        let (polled, unanswered) = scope.run(|| {
            catch(|| match waker {
                Some(_) => this.body.as_mut().poll(cx),
                None => this.body.as_mut().poll_start(cx),
            })
        });
        after_poll(this.process, scope, polled, unanswered, this.body)
    }
}

/// A [`ProcessTask`] with any body.
pub(super) trait AnyTask: Future<Output = ()> + Send {
    /// Returns `None` after the process has ended.
    fn process(&self) -> Option<&Arc<dyn AnyProcess>>;

    fn is_starting(&self) -> bool;

    /// Polls the initialization before the task is spawned. Returns `Ready` if the process has
    /// ended.
    fn poll_start(self: Pin<&mut Self>) -> Poll<()>;
}

impl<I, L> AnyTask for ProcessTask<I, L>
where
    I: Future<Output = Result<L, ExitReason>> + Send,
    L: Future<Output = ExitReason> + Send,
{
    fn process(&self) -> Option<&Arc<dyn AnyProcess>> {
        self.process.as_ref()
    }

    fn is_starting(&self) -> bool {
        self.body.is_starting()
    }

    fn poll_start(self: Pin<&mut Self>) -> Poll<()> {
        // A no-op waker loses no wake-ups, because the spawned task polls the future again with its
        // own waker.
        self.step(None, &mut Context::from_waker(Waker::noop()))
    }
}

impl<I, L> Future for ProcessTask<I, L>
where
    I: Future<Output = Result<L, ExitReason>>,
    L: Future<Output = ExitReason>,
{
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        begin_time_slice();
        self.step(Some(cx.waker()), cx)
    }
}

/// The body of any process, for the code that ends it.
trait AnyBody {
    fn is_starting(&self) -> bool;
    fn clear(self: Pin<&mut Self>);
}

impl<I, L> AnyBody for Phases<I, L> {
    fn is_starting(&self) -> bool {
        matches!(self, Self::Start { .. })
    }

    fn clear(mut self: Pin<&mut Self>) {
        self.set(Self::Done);
    }
}

/// Takes the process out of `place`, and returns the scope in which its body is polled. If it must
/// not be polled, returns the result for the task instead.
#[cfg_attr(not(debug_assertions), inline(always))]
fn before_poll(
    place: &mut Option<Arc<dyn AnyProcess>>,
    waker: Option<&Waker>,
    body: Pin<&mut dyn AnyBody>,
) -> ControlFlow<Poll<()>, Scope> {
    let Some(process) = place.take() else {
        return ControlFlow::Break(Poll::Ready(()));
    };

    let mailbox = process.mailbox();
    let mut flags = mailbox.header.control_flags();
    if flags & UNBOUND != 0
        && let Some(waker) = waker
    {
        mailbox.bind_task(waker);
        flags = mailbox.header.control_flags();
    }

    if flags & EXIT != 0
        && let Some(reason) = mailbox.take_exit()
    {
        if !body.is_starting() {
            warn_of_skipped_terminate(&*process, &reason);
        }
        end(process, reason, None, body);
        return ControlFlow::Break(Poll::Ready(()));
    }
    if flags & LEASED != 0 && waker.is_some_and(|waker| is_paused(&*process, waker)) {
        *place = Some(process);
        return ControlFlow::Break(Poll::Pending);
    }
    ControlFlow::Continue(Scope::Process(process))
}

/// Puts the process of `scope` back into `place`, or cleans up if it has ended.
#[cfg_attr(not(debug_assertions), inline(always))]
fn after_poll(
    place: &mut Option<Arc<dyn AnyProcess>>,
    scope: Scope,
    polled: Result<Poll<ExitReason>, Panic>,
    unanswered: Option<Vec<Unanswered>>,
    body: Pin<&mut dyn AnyBody>,
) -> Poll<()> {
    let Scope::Process(process) = scope else {
        return Poll::Ready(());
    };

    match polled.unwrap_or_else(|panic| Poll::Ready(ExitReason::Panic(panic))) {
        Poll::Pending => {
            *place = Some(process);
            if let Some(unanswered) = unanswered {
                fail_all(unanswered, &CallError::ReplyDropped);
            }
            Poll::Pending
        }
        Poll::Ready(reason) => {
            end(process, reason, unanswered, body);
            Poll::Ready(())
        }
    }
}

/// Returns `true` if a process must not run now, because it is fenced and the deadline of the fence
/// has passed, or because it was asked to exit.
#[inline(never)]
fn is_paused(process: &dyn AnyProcess, waker: &Waker) -> bool {
    // Also check `EXIT`: if a lease was lost, its processes are asked to exit just before the next
    // lease begins. That request has already woken the task.
    process.node().poll_fence(process.pid(), waker).is_pending()
        || process.control_flags() & EXIT != 0
}

#[cold]
fn warn_of_skipped_terminate(process: &dyn AnyProcess, reason: &ExitReason) {
    let process_type = process.origin().process_type();
    let is_child = !process.is_root() && process.key().is_none();
    if let Some(kind) = process_type.skipped_terminate
        && is_child
        && *reason == ExitReason::Shutdown
    {
        let server = process_type.server_type();
        report!(
            warn, *process.node(), kind, pid = %process.pid(), server?,
            "server stopped without its terminate method: start it with `owned_by` or under a \
             supervisor, or call `cx.trap_exit(true)` when it starts"
        );
    }
}

/// Drops the body of a process, and ends it.
fn end(
    process: Arc<dyn AnyProcess>,
    reason: ExitReason,
    unanswered: Option<Vec<Unanswered>>,
    mut body: Pin<&mut dyn AnyBody>,
) {
    let mailbox = process.mailbox();
    match (body.is_starting(), mailbox.header.is_unawaited()) {
        (false, false) => {}
        (false, true) => mailbox.clear_unawaited(),
        (true, false) => leave_report_to_starter(&process),
        (true, true) => report_unawaited_start(&*process, &reason),
    }
    finish(process, reason, unanswered, &mut || body.as_mut().clear());
}

/// The initialization reports its failure to the starter itself. An exit signal or a log line would
/// report the failure a second time.
#[cold]
fn leave_report_to_starter(process: &Arc<dyn AnyProcess>) {
    if let Some(parent) = process.parent() {
        process.node().unlink(process.pid(), parent);
    }
    if process.key().is_none() {
        silence(process);
    }
}
