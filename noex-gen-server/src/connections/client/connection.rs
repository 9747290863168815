//! `Connection`: the snapshots and values of a server, as a stream.

use std::fmt;
use std::future::poll_fn;
use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use noex_core::codec::text_of;
use noex_core::{CallError, EventKind, Wire, explorer, report, task};
use parking_lot::Mutex;
use tokio::task::{JoinHandle, coop};
use tokio::time::Instant;

use super::backlog::Front;
use super::opening::{Answer, Opened, Opening, Refusal};
use super::receiver::Reader;
use super::{Connect, ConnectionEnd};
use crate::connections::message::Occasion;

/// After a connection that has lasted less than this, the pause before the next one doubles.
const SHORT_LIFE: Duration = Duration::from_secs(1);
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A [`Stream`] that yields a snapshot from a server, and then the values that the server pushes.
/// Dropping the stream disconnects from the server.
///
/// A connection keeps the server's address in order to reconnect, so that address must own its
/// name: write `Global(name.clone())`, not `Global(&name)`.
///
/// `recv` returns `None` if the server has closed the connection or rejected a reconnect, or if
/// a durable entity was deleted. `end_reason` tells these cases apart.
///
/// # Delivery
/// After a snapshot, the client receives every pushed value in order, unless a new snapshot
/// replaces those values. The client gets a new snapshot if the server restarts or moves to another
/// node, if the connection between the nodes is lost, or if the client falls far behind. The
/// `#[connect]` handler runs again for each snapshot, so it must not start any work, such as a
/// task.
///
/// # Failures
/// After a move, a crash or a network partition, connecting waits up to 30 s unless you set a
/// timeout, and then fails with a call error such as `NoHost`. An open connection yields the values
/// that have arrived, and then a snapshot. It fails with the same error if no snapshot arrives for
/// 60 s. The other cases are:
///
/// | event | connecting | `recv` on an open connection |
/// |---|---|---|
/// | the `#[connect]` handler returns `Err(e)` | `Ok(Err(e))` | `None` |
/// | the `#[connect]` handler or `init` panics | `Exited` | `Exited`, after three attempts |
/// | another handler panics, and the server restarts | as for a call | a snapshot |
/// | a server addressed by its pid has exited | `NoProcess` | `NoProcess` |
/// | no server has the name | `NoProcess` | waits for a server |
/// | the server's version lacks `#[connect]` | `NotUnderstood` | waits for a version with it |
/// | a snapshot is too large, or can't be decoded | `Codec` | `Codec` |
/// | a value is too large, or can't be encoded or decoded | | a snapshot, and a warning |
/// | the client's own node stops | `NoNode` | `NoNode` |
///
/// The size limit is `message_size_max`. On the server's own node, a snapshot that exceeds it only
/// causes a warning.
///
/// Connecting creates an entity that doesn't exist, or returns `None` with `if_exists`. If a
/// durable entity is deleted, its open connections end with `None`. If a non-durable entity loses
/// its state, they get a new entity's snapshot, or `NoProcess` with `if_exists`.
///
/// # Slow clients and mass reconnects
/// Above a node's memory limit for unread values, noex drops the largest and oldest buffers. A
/// client that loses its buffer disappears from the server's `connections()`, and its next `recv`
/// returns a new snapshot.
///
/// If a server pushes values faster than the network carries them to another node, the clients on
/// that node get a new snapshot, and the congestion can also affect clients of other servers. Even
/// clients on the server's own node get a new snapshot if more than 16 MiB of the server's values
/// are waiting for delivery.
///
/// If a connection keeps breaking within a second of opening, its reconnect delay doubles, up to
/// 2 s. Each node lets at most eight of its clients reconnect to one server at a time, so ordinary
/// calls get through in between. The other clients wait in a queue, and their timeout restarts
/// whenever the server answers any client on their node.
///
/// # Deployments
/// You can rename the `#[connect]` handler freely, because its name is not sent.
///
/// A client that can't decode a pushed value recovers by fetching a new snapshot, which doesn't
/// change the list of clients. So if the `#[connect]` handler itself pushes a value, all
/// clients must be able to decode that value. Otherwise an older client asks for snapshots in a
/// loop.
///
/// Switching a running program from publish/subscribe to connections takes two deployments.
/// First, add the `#[connect]` handler, and have the server both push and publish each update.
/// Once all nodes have the handler, switch the clients to connections.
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
#[must_use = "the client disconnects when this is dropped: keep it in a variable"]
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
    Ended(Ended),
}

struct Ended {
    cause: ConnectionEnd,
    /// Whether the connection was cut, and has got no snapshot after that.
    was_cut: bool,
    /// The lock only makes the connection `Sync`.
    refusal: Mutex<Option<Refusal>>,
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
    /// Returns `None` if the server has closed the connection or refused a reconnect, or if the
    /// server was a durable entity and has been deleted. Call [`end_reason`](Self::end_reason) to
    /// tell these cases apart.
    ///
    /// # Errors
    /// Any error closes the connection. This method returns:
    ///
    /// - The error from the last attempt to fetch a new snapshot, if the server has been
    ///   unreachable for 60 s or has failed on three attempts.
    /// - [`CallError::NoProcess`] if the server was addressed by its pid and has exited. The same
    ///   applies to a non-durable server that was addressed with `if_exists`.
    /// - [`CallError::Codec`] if the snapshot is too large or can't be decoded.
    /// - [`CallError::NoNode`] if this node has stopped.
    ///
    /// # Cancel safety
    /// No item is lost if the future is dropped.
    pub async fn recv(&mut self) -> Result<Option<T>, CallError> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Replaces the request that is used to fetch the next snapshot. If you pass an argument such
    /// as the number of the last line you read, the handler can return only what you missed.
    /// Calling this method sends nothing.
    pub fn resume_with<O>(&mut self, request: Connect<T, O>) {
        self.opening.request = request.request;
    }

    /// Takes the error that the `#[connect]` handler returned when it rejected a reconnect. Returns
    /// `None` if no reconnect was rejected, or if `E` is not the handler's error type.
    pub fn take_refusal<E: Wire>(&mut self) -> Option<E> {
        let State::Ended(ended) = &mut self.state else {
            return None;
        };
        let refusal = ended.refusal.get_mut().take_if(|any| any.is::<E>())?;
        Some(*refusal.downcast().expect("it has this type"))
    }

    /// Returns why the connection has ended, once [`recv`](Self::recv) has returned `None` or an
    /// error.
    #[must_use]
    pub const fn end_reason(&self) -> Option<ConnectionEnd> {
        match &self.state {
            State::Ended(ended) => Some(ended.cause),
            State::Open { .. } | State::Reconnecting(_) => None,
        }
    }

    /// Returns `true` if the connection was interrupted, and no new snapshot has arrived since.
    /// Once the connection has closed, `false` means that the client has received all values,
    /// including the last one.
    #[must_use]
    pub const fn may_have_missed_values(&self) -> bool {
        match &self.state {
            State::Open { .. } => false,
            State::Reconnecting(_) => true,
            State::Ended(ended) => ended.was_cut,
        }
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
                State::Open { reader, .. } => match ready!(reader.backlog.poll_next(cx)) {
                    Front::Value(value) => {
                        budget.made_progress();
                        return Poll::Ready(Ok(Some(value)));
                    }
                    Front::Undecodable(error) => {
                        report!(
                            warn, self.opening.node, EventKind::BadMessage, %error,
                            "pushed value can't be decoded: asking for a new snapshot"
                        );
                        self.reconnect(Occasion::Replacement);
                    }
                    Front::Cut => self.reconnect(Occasion::Return),
                    Front::End(cause) => {
                        self.state = State::Ended(Ended {
                            cause,
                            was_cut: false,
                            refusal: Mutex::new(None),
                        });
                    }
                },
                State::Reconnecting(task) => {
                    let joined = ready!(Pin::new(task).poll(cx));
                    // The task is cancelled with the runtime of its node.
                    self.reopen(joined.unwrap_or(Err(CallError::NoNode)))?;
                }
                State::Ended(_) => return Poll::Ready(Ok(None)),
            }
        }
    }

    /// Handles the outcome of a reconnect.
    fn reopen(&mut self, opened: Opened<T>) -> Result<(), CallError> {
        self.state = match opened {
            Ok(Answer::Accepted(opened)) => {
                let (snapshot, _) = &opened;
                explorer::tell("gets a new snapshot", || {
                    format!("gets a new snapshot: {}", text_of(snapshot))
                });
                State::open(opened)
            }
            Ok(Answer::Refused(refusal)) => State::after_cut(ConnectionEnd::Refused, Some(refusal)),
            Ok(Answer::Absent) => State::after_cut(ConnectionEnd::Deleted, None),
            Err(error) => {
                self.state = State::after_cut(ConnectionEnd::Failed, None);
                return Err(error);
            }
        };
        Ok(())
    }

    fn reconnect(&mut self, occasion: Occasion) {
        let meanwhile = State::after_cut(ConnectionEnd::Failed, None);
        let State::Open { reader, since, .. } = mem::replace(&mut self.state, meanwhile) else {
            unreachable!("only an open connection reconnects")
        };
        let replaced = if occasion == Occasion::Replacement {
            Some(reader)
        } else {
            None
        };

        self.pause = if since.elapsed() < SHORT_LIFE {
            (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX)
        } else {
            Duration::ZERO
        };
        let again = self.opening.clone().again(self.pause, replaced);
        // The connection awaits the task, so it notices a panic.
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

    const fn after_cut(cause: ConnectionEnd, refusal: Option<Refusal>) -> Self {
        Self::Ended(Ended {
            cause,
            was_cut: true,
            refusal: Mutex::new(refusal),
        })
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
