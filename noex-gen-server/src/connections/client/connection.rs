//! `Connection`: the snapshots and values of a server, as a stream.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use noex_core::codec::text_of;
use noex_core::{CallError, EventKind, Wire, explorer, report, task};
use tokio::task::{JoinHandle, coop};
use tokio::time::Instant;

use super::Connect;
use super::backlog::Front;
use super::opening::{Answer, Opened, Opening};
use super::receiver::Reader;

/// The released log target, on which users filter.
const LOG: &str = "noex_gen_server::connections::connection";

/// After a connection that has lasted less than this, the pause before the next one doubles.
const SHORT_LIFE: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A [`Stream`] of a snapshot of a server, and of the values that the server pushes after it.
/// Dropping it leaves the server.
///
/// # Delivery
/// After a snapshot come all later values in their order, or another snapshot. A new snapshot follows
/// a move, a restart, a lost connection between the nodes, and a reader that is far too slow. The
/// `#[connect]` handler runs again for it, so that handler must not start work.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// struct Score(u32);
///
/// #[noex::server]
/// impl Score {
///     fn init() -> Self {
///         Self(0)
///     }
///
///     #[connect]
///     fn watch(&self) -> u32 {
///         self.0
///     }
///
///     #[cast]
///     fn goal(&mut self, cx: &mut Context<Self>) {
///         self.0 += 1;
///         cx.push_all(&self.0);
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let score = Score::start(()).await?;
/// let mut goals = score.watch().await?;
/// score.goal()?;
/// assert_eq!(goals.recv().await?, Some(0));
/// assert_eq!(goals.recv().await?, Some(1));
/// # Ok(())
/// # }
/// ```
pub struct Connection<T> {
    opening: Opening<T>,
    state: State<T>,
    /// The pause before the last reconnect.
    pause: Duration,
}

/// ```text
///   Open ◄──► Reconnecting
///    └──► Ended ◄──┘
/// ```
enum State<T> {
    Open {
        /// `None` after it was read.
        snapshot: Option<T>,
        reader: Reader,
        since: Instant,
    },
    /// It has a task, so that its time does not run out while the client does something else.
    Reconnecting(JoinHandle<Opened<T>>),
    Ended,
}

/// No field is ever pinned.
impl<T> Unpin for Connection<T> {}

impl<T: Wire + Clone> Connection<T> {
    pub(super) fn new(opening: Opening<T>, opened: (T, Reader)) -> Self {
        Self {
            opening,
            state: State::open(opened),
            pause: Duration::ZERO,
        }
    }

    /// Waits for the next snapshot or value. The first item is a snapshot.
    ///
    /// Returns `None` if the server has closed the connection or refused a reconnect, or if it is a
    /// durable entity that was deleted.
    ///
    /// # Errors
    /// The error of the last attempt, if a new snapshot is needed and none can be had: the server was
    /// out of reach for 60 s, has failed in three attempts, or was addressed by its pid and has
    /// ended. [`CallError::Codec`] if the snapshot is too large or can't be decoded, and
    /// [`CallError::NoNode`] if this node has stopped. The connection has then ended.
    ///
    /// # Cancel safety
    /// No item is lost if the future is dropped.
    pub async fn recv(&mut self) -> Result<Option<T>, CallError> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Replaces the request that gets the next snapshot. With an argument such as the number of the
    /// last line that was read, the handler can return only what is missing. This sends nothing.
    pub fn resume_with<O>(&mut self, request: Connect<T, O>) {
        self.opening.request = request.request;
    }

    fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<T>, CallError>> {
        let budget = ready!(coop::poll_proceed(cx));
        loop {
            match &mut self.state {
                State::Open {
                    snapshot: snapshot @ Some(_),
                    ..
                } => {
                    return Poll::Ready(Ok(snapshot.take()));
                }
                State::Open { reader, since, .. } => {
                    let since = *since;
                    match ready!(reader.backlog.poll_next(cx)) {
                        Front::Value(value) => {
                            budget.made_progress();
                            return Poll::Ready(Ok(Some(value)));
                        }
                        Front::Undecodable(error) => {
                            report!(
                                target: LOG, warn, self.opening.node, EventKind::BadMessage, %error,
                                "pushed value can't be decoded: asking for a new snapshot"
                            );
                            self.reconnect(since);
                        }
                        Front::Cut => self.reconnect(since),
                        Front::Closed => self.state = State::Ended,
                    }
                }
                State::Reconnecting(task) => {
                    let joined = ready!(Pin::new(task).poll(cx));
                    self.state = State::Ended;
                    // The task is cancelled with the runtime of its node.
                    if let Answer::Accepted(opened) = joined.unwrap_or(Err(CallError::NoNode))? {
                        let (snapshot, _) = &opened;
                        explorer::tell("gets a new snapshot", || {
                            format!("gets a new snapshot: {}", text_of(snapshot))
                        });
                        self.state = State::open(opened);
                    }
                }
                State::Ended => return Poll::Ready(Ok(None)),
            }
        }
    }

    fn reconnect(&mut self, open_since: Instant) {
        self.pause = if open_since.elapsed() < SHORT_LIFE {
            (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX)
        } else {
            Duration::ZERO
        };
        let again = self.opening.clone().again(self.pause);
        self.state = State::Reconnecting(task::spawn(&self.opening.node, again));
    }
}

impl<T> State<T> {
    fn open((snapshot, reader): (T, Reader)) -> Self {
        Self::Open {
            snapshot: Some(snapshot),
            reader,
            since: Instant::now(),
        }
    }
}

impl<T: Wire + Clone> Stream for Connection<T> {
    type Item = Result<T, CallError>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.get_mut().poll_recv(cx).map(Result::transpose)
    }
}

impl<T> Drop for Connection<T> {
    fn drop(&mut self) {
        if let State::Reconnecting(task) = &self.state {
            task.abort();
        }
    }
}

impl<T> fmt::Debug for Connection<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").finish_non_exhaustive()
    }
}
