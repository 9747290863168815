//! Streams whose items go to the `#[info]` methods of a server.

use std::any::{Any, type_name};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use futures_core::Stream;
use noex_core::explorer::{self, Seen};
use noex_core::mailbox::Info;
use noex_core::process::Process;
use noex_core::{Pid, effects};
use tokio::sync::oneshot;

use super::own_tasks::TaskKind;
use crate::{Context, GenServer};

/// Methods for consuming streams.
impl<S: GenServer> Context<S> {
    /// Passes each item of `stream` to the `#[info]` method that takes its type, as an
    /// [`Info::Other`]. Returns the pid of the task that reads the stream.
    ///
    /// - **The server sets the pace.** The stream is first polled after the current handler
    ///   returns, and again after each item has been handled. In a durable server, polling also
    ///   waits for those handlers' commits. Items are interleaved with other messages, and are
    ///   accepted even if the mailbox is full. A stream has at most one item in the mailbox.
    /// - **The task behaves like one from [`spawn`](Self::spawn).** It drops the stream when the
    ///   server exits or moves, and you can cancel it with [`exit`](Self::exit). An item that the
    ///   task has already read still arrives after `exit`.
    /// - **The server keeps running when the stream finishes.** To be notified,
    ///   [`monitor`](Self::monitor) the pid in the same handler. The `Down` arrives after the last
    ///   item, with the reason `Normal`, or with the stream's panic.
    ///
    /// # Delivery
    /// At most once, in order. If the server exits or moves, at most one item is taken from the
    /// stream and not handled.
    ///
    /// # Examples
    /// A server that follows the prices that are published to a group. `noex::guide::own_events`
    /// also shows sockets and channels.
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use noex::registry::Missed;
    ///
    /// struct Ticker(Option<u32>);
    ///
    /// #[noex::server]
    /// impl Ticker {
    ///     async fn init(cx: &mut Context<Self>) -> Result<Self, StartError> {
    ///         cx.attach(Group("prices").listen::<u32>().await?);
    ///         Ok(Self(None))
    ///     }
    ///
    ///     #[info]
    ///     fn changed(&mut self, price: Result<u32, Missed>) {
    ///         self.0 = price.ok();
    ///     }
    ///
    ///     #[call]
    ///     fn latest(&self) -> Option<u32> {
    ///         self.0
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let ticker = Ticker::start(()).await?;
    /// Group("prices").publish(&120_u32);
    /// tokio::time::sleep(Duration::from_millis(10)).await;
    /// assert_eq!(ticker.latest().await?, Some(120));
    /// # Ok(())
    /// # }
    /// ```
    pub fn attach<T: Any + Send>(&self, stream: impl Stream<Item = T> + Send + 'static) -> Pid {
        let server = Arc::clone(self.process());
        self.spawn_as(TaskKind::Attach, async move {
            let mut stream = pin!(stream);
            let mut item_type = Some(type_name::<T>());
            let mut granted = StreamItem::request(&server, None, None);
            while granted.await.is_ok()
                && let Some(item) = poll_fn(|cx| stream.as_mut().poll_next(cx)).await
            {
                granted = StreamItem::request(&server, Some(Box::new(item)), item_type.take());
            }
        })
    }
}

/// An item of a stream, and the request to take the next one. If messages have arrived while the
/// item was handled, the request is queued again, so that they come first.
pub(crate) struct StreamItem {
    pub(crate) item: Option<Box<dyn Any + Send>>,
    /// For the warning that no handler takes the items. Only the first item has it.
    pub(crate) item_type: Option<&'static str>,
    tx: oneshot::Sender<()>,
}

impl StreamItem {
    fn request<M: Send + 'static>(
        server: &Process<M>,
        item: Option<Box<dyn Any + Send>>,
        item_type: Option<&'static str>,
    ) -> oneshot::Receiver<()> {
        explorer::sees(Seen::ReadsStreamOf(server.pid()));
        let (tx, granted) = oneshot::channel();
        let streamed = Self {
            item,
            item_type,
            tx,
        };
        server.post(Info::Other(Box::new(streamed)));
        granted
    }

    pub(crate) fn grant(self) {
        effects::hold_or_run(move || {
            // This only fails if the task has been ended.
            let _ended: Result<(), ()> = self.tx.send(());
        });
    }
}
