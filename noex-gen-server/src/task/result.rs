//! Tasks whose result is a cast that ends with their server.

use std::sync::Arc;

use noex_core::mailbox::Info;
use noex_core::process::current_pid;
use noex_core::{Pid, TraceContext};
use tokio::sync::oneshot;

use super::own_tasks::TaskKind;
use crate::context::pending_work::Message;
use crate::{Context, GenServer};

/// Methods for receiving the results of background work.
impl<S: GenServer> Context<S> {
    /// Runs `work` in a task, like [`spawn`](Self::spawn), and casts its result to the server
    /// itself. Returns the pid of the task.
    ///
    /// # Delivery
    /// As with [`cast_after`](Self::cast_after), the cast is accepted even if the mailbox is full,
    /// and is discarded if this process exits. A move waits for it for up to 2 s. If the handler of a
    /// call or a cast starts the task, it delays the idle stop of an entity by up to an hour.
    ///
    /// You can therefore build a loop by starting the next task from the cast's handler. The loop
    /// is never duplicated when the server restarts or moves to another node. In contrast, a cast
    /// to [`this`](Self::this) can arrive after a restart if the server is an entity or has a
    /// supervisor.
    ///
    /// A task that is cancelled with [`exit`](Self::exit) delivers nothing, even if it has already
    /// produced its result.
    ///
    /// # Examples
    /// A server that polls for a rate, and answers calls in the meantime:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use tokio::time::sleep;
    ///
    /// struct Rate(u64);
    ///
    /// #[noex::server]
    /// impl Rate {
    ///     fn init() -> Self {
    ///         Self(0)
    ///     }
    ///
    ///     #[continue_]
    ///     fn poll(&self, cx: &mut Context<Self>) {
    ///         cx.cast_when(async { RateCast::Set { cents: next_rate().await } });
    ///     }
    ///
    ///     #[cast]
    ///     fn set(&mut self, cents: u64, cx: &mut Context<Self>) {
    ///         self.0 = cents;
    ///         self.poll(cx);
    ///     }
    ///
    ///     #[call]
    ///     fn get(&self) -> u64 {
    ///         self.0
    ///     }
    /// }
    ///
    /// async fn next_rate() -> u64 {
    ///     sleep(Duration::from_secs(10)).await;
    ///     108
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let rate = Rate::start(()).await?;
    /// assert_eq!(rate.get().await?, 0);
    /// sleep(Duration::from_secs(11)).await;
    /// assert_eq!(rate.get().await?, 108);
    /// # Ok(())
    /// # }
    /// ```
    pub fn cast_when(&self, work: impl Future<Output = S::Cast> + Send + 'static) -> Pid {
        let server = Arc::clone(self.process());
        self.spawn_as(TaskKind::CastWhen, async move {
            let cast = Message::cast::<S>(work.await);
            let (result, taken) = TaskResult::info(cast);
            server.post(result);
            // The task lives until the server takes its result, so that a durable entity counts as
            // active if it moves, and so that a monitor or a link that is set before then finds it.
            let _dropped: Result<(), _> = taken.await;
        })
    }
}

/// The result of a task, in the mailbox of its server.
pub(crate) struct TaskResult {
    pub(crate) task: Pid,
    pub(crate) cast: Message,
    pub(crate) trace: Option<TraceContext>,
    _until_taken: oneshot::Sender<()>,
}

impl TaskResult {
    /// Returns the item that delivers `cast` as the result of the current task, and a channel that
    /// closes when the item is taken.
    fn info(cast: Message) -> (Info, oneshot::Receiver<()>) {
        let (until_taken, taken) = oneshot::channel();
        let result = Self {
            task: current_pid().expect("a task is a process"),
            cast,
            trace: TraceContext::current(),
            _until_taken: until_taken,
        };
        (Info::Other(Box::new(result)), taken)
    }
}
