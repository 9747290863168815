//! Tasks whose result is a cast that ends with their server.

use noex_core::mailbox::Info;
use noex_core::process::current_pid;
use noex_core::{LocalNode, Pid, TraceContext};
use tokio::sync::oneshot;

use crate::pending_work::Message;
use crate::{Context, GenServer};

/// The results of slow work.
impl<S: GenServer> Context<S> {
    /// Runs `work` in a task of [`spawn`](Self::spawn), and casts its result to the server itself.
    /// Returns the pid of the task.
    ///
    /// # Delivery
    /// As with [`cast_after`](Self::cast_after), a full mailbox does not refuse the cast, and **the
    /// cast ends with this process**. So if its handler starts the next task, a restart or a move
    /// can't leave the server with two such loops. A cast to [`this`](Self::this) would reach the
    /// next process of an entity or of a kept mailbox.
    ///
    /// A task that is cancelled with [`exit`](Self::exit) delivers nothing, even if it has its result.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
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
    /// }
    /// # async fn next_rate() -> u64 { 108 }
    /// ```
    pub fn cast_when(&self, work: impl Future<Output = S::Cast> + Send + 'static) -> Pid {
        let node = self.node().clone();
        let server = self.pid();
        let task = self.spawn(async move {
            let cast = Message::cast::<S>(work.await);
            hand_over(&node, server, cast).await;
        });
        self.pending_work().tasks.await_result(task);
        task
    }
}

/// Posts the result of the current task, and waits until the server has taken it.
async fn hand_over(node: &LocalNode, server: Pid, cast: Message) {
    let (until_taken, taken) = oneshot::channel();
    let result = TaskResult {
        task: current_pid().expect("a task is a process"),
        cast,
        trace: TraceContext::current(),
        _until_taken: until_taken,
    };
    node.post(server, Info::Other(Box::new(result)));
    // The task lives until then, so that a durable entity counts as active if it moves.
    let _dropped: Result<(), _> = taken.await;
}

/// The result of a task, in the mailbox of its server.
pub(crate) struct TaskResult {
    pub(crate) task: Pid,
    pub(crate) cast: Message,
    pub(crate) trace: Option<TraceContext>,
    _until_taken: oneshot::Sender<()>,
}
