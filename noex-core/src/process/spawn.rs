//! Starts processes.
//!
//! `start().await` waits for `init`, as in OTP. Most `init` functions never wait, and a switch to
//! the new task and back would be most of the cost of their start. So `init` is polled once in the
//! code that starts the process, within the scope of the new process. If it has to wait, it
//! continues in its task; if it fails, no task is created. The message loop only runs in the task,
//! because it needs the waker of the task, and must not use the time of another process.
//!
//! - A future can't move after it was polled, so it is boxed. That costs an allocation, but an idle
//!   server still needs less memory: its task has 128 bytes, and what only `init` needs is
//!   released.
//! - Until it first waits, `init` has the stack, the task id, the task-locals and the span of its
//!   starter. So at most 8 starts are nested on one thread, and each uses one unit of tokio's
//!   budget.
//! - `init` runs in the task from the beginning if its starter is not on the node's runtime, or does
//!   not await it. A process from `LocalNode::spawn` has no `init`.

use std::cell::Cell;
use std::future::{Future, Pending};
use std::marker::PhantomData;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use pin_project_lite::pin_project;
use tokio::runtime::Handle;

use super::run::{AnyTask, ProcessTask};
use super::{AnyProcess, Launch, Process, Receiver, catch};
use crate::exit::{ExitReason, Panic};
use crate::id::{EncodedKey, Pid};
use crate::inspect::ProcessType;
use crate::mailbox::{CAPACITY_DEFAULT, Overflow};
use crate::node::LocalNode;
use crate::{effects, trace};

/// Options for a new process.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct SpawnOptions {
    /// The capacity of the mailbox in messages. Defaults to [`CAPACITY_DEFAULT`].
    pub capacity: NonZeroUsize,
    /// What happens to a message if the mailbox is full.
    pub overflow: Overflow,
    /// The process to link the new process to when it starts.
    pub link: Option<Pid>,
    /// Whether `link` only names the parent.
    pub(crate) is_unlinked: bool,
    /// Describes the process for inspection. [`ProcessType::PLAIN`] by default.
    #[doc(hidden)]
    pub process_type: &'static ProcessType,
    /// A process without a task, which is started instead of a new one.
    pub(super) unstarted: Option<Pid>,
}

impl Default for SpawnOptions {
    fn default() -> Self {
        Self {
            capacity: CAPACITY_DEFAULT,
            overflow: Overflow::Refuse,
            link: None,
            is_unlinked: false,
            process_type: &ProcessType::PLAIN,
            unstarted: None,
        }
    }
}

impl SpawnOptions {
    /// Links the new process with `other`.
    #[must_use]
    pub const fn link(mut self, other: Pid) -> Self {
        self.link = Some(other);
        self
    }

    /// Has the effect of [`link`](Self::link) and an immediate `unlink`: the process belongs to
    /// `parent`, and pauses with it.
    #[doc(hidden)]
    #[must_use]
    pub const fn unlinked_child_of(mut self, parent: Pid) -> Self {
        self.link = Some(parent);
        self.is_unlinked = true;
        self
    }

    /// Sets the capacity of the mailbox.
    #[must_use]
    pub const fn capacity(mut self, capacity: NonZeroUsize) -> Self {
        self.capacity = capacity;
        self
    }

    /// Sets what happens to a message if the mailbox is full.
    #[must_use]
    pub const fn overflow(mut self, overflow: Overflow) -> Self {
        self.overflow = overflow;
        self
    }
}

impl LocalNode {
    /// Starts a process that receives messages of type `M`. The process runs the future that `body`
    /// returns, and the future's output becomes the exit reason. If `body` itself panics, the
    /// process exits immediately.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    /// use noex::process::{Incoming, SpawnOptions};
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let node = Node::start_local().await;
    /// let local = node.local();
    /// let process = local.spawn(SpawnOptions::default(), |mut mailbox| async move {
    ///     while let Incoming::Message(number) = mailbox.recv().await {
    ///         if number == 0_u32 {
    ///             break;
    ///         }
    ///     }
    ///     ExitReason::Normal
    /// });
    /// process.mailbox().push(0).unwrap();
    /// assert_eq!(local.ended(process.pid()).await, ExitReason::Normal);
    /// # }
    /// ```
    pub fn spawn<M, F, B>(&self, options: SpawnOptions, body: B) -> Arc<Process<M>>
    where
        M: Send + 'static,
        F: Future<Output = ExitReason> + Send + 'static,
        B: FnOnce(Receiver<M>) -> F,
    {
        self.spawn_phases(options, None, |receiver| {
            let run = body(receiver);
            Phases::<NoStart<F>, F>::Run { run }
        })
    }

    /// Like [`spawn`](Self::spawn), but with an initialization. The first future returns the main
    /// future of the process, or the reason why it ends at once.
    ///
    /// If possible, the initialization is polled once before this method returns. If the
    /// initialization does not have to wait, it is complete when the method returns.
    ///
    /// If the process ends before its initialization is complete, the process in
    /// [`SpawnOptions::link`] receives no exit signal. The initialization has to report its failure
    /// itself.
    ///
    /// `launch` decides how the task begins.
    #[doc(hidden)]
    pub fn spawn_with_launch<M, I, L, B>(
        &self,
        options: SpawnOptions,
        launch: Option<&mut Launch>,
        body: B,
    ) -> Arc<Process<M>>
    where
        M: Send + 'static,
        I: Future<Output = Result<L, ExitReason>> + Send + 'static,
        L: Future<Output = ExitReason> + Send + 'static,
        B: FnOnce(Receiver<M>) -> I,
    {
        self.spawn_phases(options, launch, |receiver| {
            let start = body(receiver);
            Phases::Start { start }
        })
    }

    /// Creates a process that can be sent messages, but has no task yet. This runs no other code,
    /// so it can be called under a lock.
    ///
    /// The process [requires a lease](Self::require_lease). [`SpawnOptions::link`] only sets its
    /// parent, which is responsible for stopping it. There is no link, which saves memory.
    /// Its log lines show `key`.
    #[doc(hidden)]
    pub fn create_keyed<M: Send + 'static>(
        &self,
        options: SpawnOptions,
        key: Option<EncodedKey>,
    ) -> Unstarted<M> {
        let process = Process::new(self, &options, key);
        self.add_leased(Arc::clone(&process) as _);
        Unstarted(process)
    }

    /// Returns the key of `pid`, if it is a keyed process of this node.
    #[doc(hidden)]
    #[must_use]
    pub fn key_of(&self, pid: Pid) -> Option<EncodedKey> {
        self.process(pid)?.key().cloned()
    }

    /// Whether `pid` is a keyed process of this node.
    #[doc(hidden)]
    #[must_use]
    pub fn has_key(&self, pid: Pid) -> bool {
        self.process(pid)
            .is_some_and(|process| process.key().is_some())
    }

    fn spawn_phases<M, I, L, B>(
        &self,
        options: SpawnOptions,
        launch: Option<&mut Launch>,
        body: B,
    ) -> Arc<Process<M>>
    where
        M: Send + 'static,
        I: Future<Output = Result<L, ExitReason>> + Send + 'static,
        L: Future<Output = ExitReason> + Send + 'static,
        B: FnOnce(Receiver<M>) -> Phases<I, L>,
    {
        let process = self.process_for(&options);
        let any = self.add_linked(Arc::clone(&process) as _, &options);
        match catch(|| body(Receiver::new(Arc::clone(&process)))) {
            Ok(body) => self.run(Box::pin(ProcessTask::new(any, body)), launch),
            Err(panic) => self.end_unstarted(&*any, panic),
        }
        process
    }

    fn add_leased(&self, process: Arc<dyn AnyProcess>) {
        process.mailbox().require_lease();
        self.process_started(process);
    }

    /// Adds a new process to the node, links it as `options` say, and returns it.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn add_linked(
        &self,
        process: Arc<dyn AnyProcess>,
        options: &SpawnOptions,
    ) -> Arc<dyn AnyProcess> {
        self.process_started(Arc::clone(&process));
        if let Some(other) = options.link
            && !options.is_unlinked
        {
            self.link(process.pid(), other);
        }
        process
    }

    /// Ends a process that has no task, because the creation of its future has panicked.
    #[cold]
    fn end_unstarted(&self, process: &dyn AnyProcess, panic: Panic) {
        process.close();
        self.free_names(process.pid(), process.relations());
        self.process_ended(process, &ExitReason::Panic(panic), None);
    }

    /// Polls the initialization once, if possible, and spawns the task unless the process has
    /// ended. The task is boxed, so that it can be polled before it is moved to the runtime.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn run(&self, mut task: Pin<Box<dyn AnyTask>>, launch: Option<&mut Launch>) {
        if let Some(launch) = launch {
            match launch.wrap(task) {
                Some(wrapped) => task = wrapped,
                None => return,
            }
        }

        // The process outlives the request that starts it, so it does not join that trace.
        if task.is_starting()
            && !self.test_control().is_killed()
            && let Some(_guard) = InlineStartGuard::enter(self.runtime())
            && effects::immediately(|| trace::outside(|| task.as_mut().poll_start())).is_ready()
        {
            return;
        }
        drop(self.spawn_task(task));
    }
}

/// A process without a task. Created by `LocalNode::create_keyed`.
#[derive(Debug)]
#[must_use = "the process never ends unless it is started"]
pub struct Unstarted<M>(Arc<Process<M>>);

impl<M: Send + 'static> Unstarted<M> {
    /// Returns the process.
    #[must_use]
    pub const fn process(&self) -> &Arc<Process<M>> {
        &self.0
    }

    /// Like `LocalNode::spawn_with_launch`, but the initialization is only polled by the new task,
    /// never by this method.
    pub fn start<I, L>(self, body: impl FnOnce(Receiver<M>) -> I)
    where
        I: Future<Output = Result<L, ExitReason>> + Send + 'static,
        L: Future<Output = ExitReason> + Send + 'static,
    {
        let start = body(Receiver::new(Arc::clone(&self.0)));
        let task = ProcessTask::new(Arc::clone(&self.0) as _, Phases::Start { start });
        spawn_after_previous(&*self.0, Box::pin(task));
    }
}

/// Spawns the task of a process. It begins after the tasks and the children that the previous
/// process with its key has left.
fn spawn_after_previous(process: &dyn AnyProcess, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
    let node = process.node();
    let Some(predecessor) = node.predecessor(process) else {
        return drop(node.spawn_task(task));
    };
    let own = node.clone();
    let pid = process.pid();
    drop(node.spawn_task(Box::pin(async move {
        own.wait_for_predecessor(pid, predecessor).await;
        task.await;
    })));
}

/// The reason why looking up a process on this node failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FindError {
    /// The process does not exist, or has exited.
    #[error("no such process")]
    NoProcess,
    /// The process has a different message type.
    #[error("the process takes messages of another type")]
    OtherMessages,
}

crate::exit_reason_from!(FindError);

/// The maximum depth of nested initializations on one thread. Nesting occurs when a process starts
/// another one during its own initialization. The depth is limited because each level uses stack
/// space.
const DEPTH_MAX: u8 = 8;

thread_local! {
    static DEPTH: Cell<u8> = const { Cell::new(0) };
}

/// Held while the code that starts a process polls its initialization. Counts the nested
/// initializations on this thread.
pub(super) struct InlineStartGuard(PhantomData<*const ()>);

impl InlineStartGuard {
    /// Returns a guard if this thread belongs to `runtime` and the nesting limit is not reached.
    pub(super) fn enter(runtime: &Handle) -> Option<Self> {
        let depth = DEPTH.get();
        let is_within = || Handle::try_current().is_ok_and(|here| here.id() == runtime.id());
        if depth >= DEPTH_MAX || !is_within() {
            return None;
        }
        DEPTH.set(depth + 1);
        Some(Self(PhantomData))
    }
}

impl Drop for InlineStartGuard {
    fn drop(&mut self) {
        DEPTH.set(DEPTH.get() - 1);
    }
}

/// The type of the initialization if a process has none.
pub(crate) type NoStart<L> = Pending<Result<L, ExitReason>>;

pin_project! {
    /// The phases of a process: its initialization, then its main future. Both use the same memory.
    #[project = Phase]
    pub(crate) enum Phases<I, L> {
        /// The initialization. Its output is the main future, or an exit reason if it fails.
        Start { #[pin] start: I },
        Run { #[pin] run: L },
        Done,
    }
}

impl<I, L> Phases<I, L>
where
    I: Future<Output = Result<L, ExitReason>>,
    L: Future<Output = ExitReason>,
{
    /// Polls the initialization only. Returns `Ready` if the process ends.
    pub(crate) fn poll_start(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<ExitReason> {
        if let Phase::Start { start } = self.as_mut().project() {
            match ready!(start.poll(cx)) {
                Ok(run) => self.set(Self::Run { run }),
                Err(reason) => return Poll::Ready(reason),
            }
        }
        Poll::Pending
    }

    /// Polls the current phase. If the initialization is complete, polls the main future at once.
    pub(crate) fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<ExitReason> {
        if let Phase::Run { run } = self.as_mut().project() {
            return run.poll(cx);
        }
        if let Poll::Ready(reason) = self.as_mut().poll_start(cx) {
            return Poll::Ready(reason);
        }
        match self.project() {
            Phase::Run { run } => run.poll(cx),
            Phase::Start { .. } | Phase::Done => Poll::Pending,
        }
    }
}
