//! `OwnTasks`: the tasks that belong to one server, and the method that starts them.

use noex_core::process::SpawnOptions;
use noex_core::sorted::SortedMap;
use noex_core::trace::in_task;
use noex_core::{ExitReason, LocalNode, Pid, effects, explorer, report};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::TaskOutput;
use super::task_ref::stop_asked;
use crate::context::origin::Origin;
use crate::lifecycle::ending::{Activity, Cause};
use crate::{Context, GenServer};

/// Methods for running slow work in the background.
impl<S: GenServer> Context<S> {
    /// Runs `work` in a task that belongs to this server, so that the server can handle other
    /// messages in the meantime. Returns the pid of the task.
    ///
    /// - **The task stops with the server**, even if the server stops normally or moves to another
    ///   node. The task's exit reason is then [`ExitReason::Shutdown`]. `work` is dropped before
    ///   the server is considered to have exited, unless the server is killed. A move first waits
    ///   for the task for up to 2 s, unless the server's start has begun it in `#[continue_]`. The
    ///   task does not keep an idle entity running.
    /// - **In a durable server, the task starts after the handler's changes are stored.** If they
    ///   are not stored, for example because the handler panics, `work` never runs.
    /// - **The server keeps running when the task exits**, even after a panic. To be notified, use
    ///   [`monitor`](Self::monitor). To cancel the task, use [`exit`](Self::exit).
    ///
    /// `work` returns [`()` or a `Result`](TaskOutput). An error is logged, and becomes the task's
    /// exit reason. Use [`cast_when`](Self::cast_when) to deliver one result to the server, and
    /// send any further results to [`this`](Self::this). To await a value within the handler, use
    /// [`Task::spawn`](super::Task::spawn), which starts immediately.
    ///
    /// Tasks are not persisted. If the work must continue after the server crashes or moves to
    /// another node, record the work in the state, and spawn the task again in a `#[continue_]`
    /// method.
    ///
    /// Casts from an earlier task can still be in the mailbox when the next task starts. If the
    /// server is an entity or has a supervisor, those casts can even arrive after the server has
    /// restarted. To recognize stale casts, have each task include its pid in its casts.
    ///
    /// # Examples
    /// The task waits for the bank and then replies, while the server stays responsive:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// struct Rates;
    ///
    /// #[noex::server]
    /// impl Rates {
    ///     fn init() -> Self {
    ///         Self
    ///     }
    ///
    ///     #[call]
    ///     fn quote(&self, reply: ReplyTo<u64>, cx: &mut Context<Self>) {
    ///         cx.spawn(async move { reply.send(ask_the_bank().await) });
    ///     }
    /// }
    ///
    /// async fn ask_the_bank() -> u64 {
    ///     tokio::time::sleep(Duration::from_secs(3)).await;
    ///     108
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let rates = Rates::start(()).await?;
    /// // If they ran in sequence, the second call would exceed its 5 s timeout.
    /// assert_eq!(tokio::join!(rates.quote(), rates.quote()), (Ok(108), Ok(108)));
    /// # Ok(())
    /// # }
    /// ```
    pub fn spawn(&self, work: impl Future<Output: TaskOutput> + Send + 'static) -> Pid {
        self.spawn_as(TaskKind::Spawn, work)
    }

    pub(super) fn spawn_as(
        &self,
        kind: TaskKind,
        work: impl Future<Output: TaskOutput> + Send + 'static,
    ) -> Pid {
        let node = self.node();
        let server = self.pid();
        let work = in_task(work);
        let (go, gate) = oneshot::channel();
        let owner = self.lazy_work().downgrade();

        let options = SpawnOptions::default().unlinked_child_of(server);
        let task = node.spawn::<(), _, _>(options, |mut mailbox| async move {
            let run = async move {
                let mut reason = ExitReason::Normal;
                if gate.await.is_ok() {
                    reason = work.await.into_exit_reason();
                    report_if_failed(server, &reason);
                }
                if let Some(owner) = owner.upgrade() {
                    owner.tasks.finish();
                }
                reason
            };
            tokio::select! {
                biased;
                reason = stop_asked(&mut mailbox) => reason,
                reason = run => reason,
            }
        });
        let work = self.active_work();
        let origin = work.begin_task(self.last_message());
        work.tasks.add(node, task.pid(), origin, kind);

        let begin = move || {
            // This only fails if the task has been ended.
            let _ended: Result<(), ()> = go.send(());
        };
        explorer::did(|| explorer::Effect::Spawns);
        effects::hold_or_run(begin);
        task.pid()
    }
}

/// The tasks of a server.
pub(crate) struct OwnTasks(Mutex<State>);

struct State {
    /// Among them are some that have ended. `None` after the server has ended, when the thread of a
    /// blocking server can still be in a handler.
    tasks: Option<Vec<OwnTask>>,
    /// The number of tasks whose work has not returned, even if they have ended.
    unfinished: usize,
    /// The tasks whose results the server still wants.
    awaited: SortedMap<Pid, Origin>,
    /// Whether the server waits for events of its own.
    has_events: bool,
}

#[derive(Clone, Copy)]
struct OwnTask {
    pid: Pid,
    origin: Origin,
    kind: TaskKind,
}

/// The method that has started a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TaskKind {
    Spawn,
    CastWhen,
    Attach,
}

impl Default for OwnTasks {
    fn default() -> Self {
        Self(Mutex::new(State {
            tasks: Some(Vec::new()),
            unfinished: 0,
            awaited: SortedMap::new(),
            has_events: false,
        }))
    }
}

impl OwnTasks {
    /// Ends all tasks. None of them is polled again, and the end of `server` waits for them.
    pub(crate) fn end(&self, node: &LocalNode, server: Pid) {
        let tasks = self.0.lock().tasks.take();
        if let Some(tasks) = tasks {
            node.end_tasks_of(server, tasks.iter().map(|task| task.pid).collect());
        }
    }

    /// Returns what the tasks add to the activity of their server, which ends for this `cause`.
    pub(crate) fn activity(&self, node: &LocalNode, cause: Cause) -> Activity {
        let state = self.0.lock();
        // A lost fence ends a server and its tasks together, and a task can be the first to end.
        let has_lost_work = cause == Cause::Killed && state.unfinished > 0;
        match state.tasks.as_deref() {
            Some(_) if state.has_events => Activity::Active,
            None | Some([]) => Activity::Idle,
            Some(_) if has_lost_work => Activity::Active,
            Some(tasks) if tasks.iter().any(|task| node.is_alive(task.pid)) => Activity::Active,
            Some(_) => Activity::HadTasks,
        }
    }

    /// Records that the server waits for its own events. They count as a stream that never ends.
    pub(crate) fn add_events(&self) {
        self.0.lock().has_events = true;
    }

    /// Stops waiting for the result of `task`. Returns its origin, if the result was awaited.
    pub(crate) fn forget_result(&self, task: Pid) -> Option<Origin> {
        self.0.lock().awaited.remove(&task)
    }

    /// Returns the tasks that still owe a result, in order.
    pub(crate) fn awaited(&self) -> Vec<Pid> {
        self.0.lock().awaited.keys().copied().collect()
    }

    /// Returns the number of the results that are awaited for calls and casts.
    pub(crate) fn count_requested_results(&self, node: &LocalNode) -> usize {
        let state = self.0.lock();
        let awaited = state.awaited.iter();
        awaited
            .filter(|(task, origin)| **origin == Origin::Request && node.is_alive(**task))
            .count()
    }

    /// Returns the number of the tasks for which a move waits. A stream may never end. The next
    /// process begins the tasks of the start again, so they only count if they are `included`.
    pub(crate) fn count_open(&self, node: &LocalNode, included: &[Pid]) -> usize {
        let state = self.0.lock();
        let is_open = |task: &&OwnTask| state.is_open(node, task, included);
        state.tasks.iter().flatten().filter(is_open).count()
    }

    /// Returns `true` if [`count_open`](Self::count_open) would find a task.
    pub(crate) fn has_open(&self, node: &LocalNode, included: &[Pid]) -> bool {
        let state = self.0.lock();
        let is_open = |task: &OwnTask| state.is_open(node, task, included);
        // The oldest tasks usually finish first.
        state.tasks.iter().flatten().rev().any(is_open)
    }

    fn add(&self, node: &LocalNode, pid: Pid, origin: Origin, kind: TaskKind) {
        let state = &mut *self.0.lock();
        state.unfinished += 1;
        let Some(tasks) = &mut state.tasks else {
            return node.end_process(pid, ExitReason::Shutdown);
        };
        if tasks.len() == tasks.capacity() {
            tasks.retain(|task| node.is_alive(task.pid));
            state.awaited.retain(|task, _| node.is_alive(*task));
            // The next search for ended tasks comes after as many new ones as are running.
            tasks.reserve(tasks.len());
        }
        tasks.push(OwnTask { pid, origin, kind });
        if kind == TaskKind::CastWhen {
            state.awaited.insert(pid, origin);
        }
    }

    /// Records that the work of a task has returned.
    fn finish(&self) {
        self.0.lock().unfinished -= 1;
    }
}

impl State {
    fn is_open(&self, node: &LocalNode, task: &OwnTask, included: &[Pid]) -> bool {
        let is_wanted = match task.kind {
            TaskKind::Spawn => true,
            TaskKind::CastWhen => self.awaited.contains_key(&task.pid),
            TaskKind::Attach => false,
        };
        is_wanted
            && (task.origin != Origin::Start || included.binary_search(&task.pid).is_ok())
            && node.is_alive(task.pid)
    }
}

fn report_if_failed(server: Pid, reason: &ExitReason) {
    if !reason.is_orderly() {
        report!(
            warn, EventKind::ChildFailed, pid = %server, reason = reason.to_string(),
            "task returned an error: the task ends, and its server continues"
        );
    }
}
