//! The methods with which a server reaches its clients, and what `#[connect]` expands to.

use std::any::Any;
use std::borrow::Borrow;

use noex_core::codec::{self, Bytes, text_of};
use noex_core::{CallError, LocalNode, Pid, ReplyTo, Wire, effects, explorer};
use parking_lot::{Mutex, MutexGuard};

use super::clients::Clients;
use super::list::Addressed;
use super::outlet::{report_only_local, report_unsent};
use crate::blocking::{BlockingServer, OnThread};
use crate::connections::ClientId;
use crate::connections::message::{Push, UNSENT};
use crate::durable::is_durable;
use crate::{Context, GenServer};

/// A server with a `#[connect]` handler. Implemented by `#[noex::server]`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no connections",
    note = "add a handler such as `#[connect] fn join(&self, user: String) -> Event`"
)]
pub trait HasConnections {
    /// The label of a connection. This is the type of the `#[connect]` handler's first parameter,
    /// or `()` if there is none. Several connections can have the same label.
    type Label: Ord + Clone + Wire;
    /// The type of the snapshot, and of the values that are pushed afterwards.
    type Value: Wire + Clone;

    #[doc(hidden)]
    const IS_UNCOMMITTED: bool;
    #[doc(hidden)]
    const HAS_PRESENCE: bool;
}

impl<B: BlockingServer + HasConnections> HasConnections for OnThread<B> {
    type Label = B::Label;
    type Value = B::Value;

    const IS_UNCOMMITTED: bool = B::IS_UNCOMMITTED;
    const HAS_PRESENCE: bool = B::HAS_PRESENCE;
}

/// The message of a `#[presence]` handler.
#[derive(Debug)]
#[non_exhaustive]
pub struct PresenceChanged;

/// Methods for the clients of a server with a `#[connect]` handler; see
/// [`Connection`](crate::Connection).
impl<S: GenServer + HasConnections> Context<S> {
    /// Sends `value` to all connections, without waiting for any client.
    ///
    /// # Delivery
    /// Each client either receives the value in order, or receives a later snapshot instead. A
    /// durable server sends the value after the commit, unless its connect handler is marked
    /// `#[connect(uncommitted)]`.
    ///
    /// # Examples
    /// See [`push`](Self::push).
    pub fn push_all(&self, value: &S::Value) {
        let outlets = clients(self).list().outlets();
        if outlets.is_empty() {
            return;
        }
        explorer::did(|| format!("pushes {} to all", text_of(value)));
        let limits = outlets.iter().map(|outlet| outlet.value_size_max());
        let value = encode(self, value, limits.max().unwrap_or_default());
        if S::IS_UNCOMMITTED
            && let Some(others) = clients(self).list().except_closed()
        {
            // The value would overtake a `Close` that waits for its commit.
            return send_to(others, &value);
        }
        send_values::<S>(move || {
            for outlet in outlets {
                outlet.send_or_cut(Push::All(value.clone()));
            }
        });
    }

    /// Like [`push_all`](Self::push_all), but only sends to the connections with this label, if
    /// there are any.
    ///
    /// A value is encoded once and cloned for each client, so wrap large values in an `Arc`. Even
    /// with `#[connect(uncommitted)]`, snapshots and `close` wait for the commit.
    ///
    /// # Examples
    /// A chat room, whose connections are labelled with the user's name:
    /// ```
    /// use noex::prelude::*;
    ///
    /// struct Room;
    ///
    /// #[noex::server]
    /// impl Room {
    ///     fn init() -> Self {
    ///         Self
    ///     }
    ///
    ///     #[connect]
    ///     fn enter(&self, _user: String) -> String {
    ///         "welcome".into()
    ///     }
    ///
    ///     #[call]
    ///     fn whisper(&self, to: String, text: String, cx: &mut Context<Self>) -> bool {
    ///         cx.push(&to, &text);
    ///         cx.is_connected(&to)
    ///     }
    ///
    ///     #[call]
    ///     fn kick(&self, user: String, cx: &mut Context<Self>) -> Vec<String> {
    ///         cx.close(&user);
    ///         cx.push_all(&format!("{user} was removed"));
    ///         cx.connections()
    ///     }
    ///
    ///     #[presence]
    ///     fn count_users(&self, cx: &mut Context<Self>) {
    ///         if cx.has_all_connections() && cx.connections().len() > 100 {
    ///             cx.close_all();
    ///         }
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let room = Room::start(()).await?;
    /// let mut ann = room.enter("Ann".into()).await?;
    /// let _bob = room.enter("Bob".into()).await?;
    /// assert!(room.whisper("Ann".into(), "psst".into()).await?);
    /// assert_eq!(room.kick("Bob".into()).await?, ["Ann"]);
    ///
    /// for expected in ["welcome", "psst", "Bob was removed"] {
    ///     assert_eq!(ann.recv().await?.as_deref(), Some(expected));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn push<L>(&self, label: &L, value: &S::Value)
    where
        S::Label: Borrow<L>,
        L: Ord + ?Sized,
    {
        let addressed = clients(self).list().with_label(label);
        if addressed.is_empty() {
            return;
        }
        explorer::did(|| {
            let label = text_of_label(self, label);
            format!("pushes {} to {label}", text_of(value))
        });
        let limits = addressed
            .values()
            .map(|(outlet, _)| outlet.value_size_max());
        let value = encode(self, value, limits.max().unwrap_or_default());
        send_values::<S>(move || send_to(addressed, &value));
    }

    /// Returns the connection labels in ascending order, without duplicates.
    ///
    /// Connections are not part of the server's state. After the server restarts or moves to
    /// another node, the list is empty until the clients reconnect; see
    /// [`has_all_connections`](Self::has_all_connections).
    ///
    /// The `#[presence]` handler runs 250 ms after the last change to this list, and at most 1 s
    /// after the first change. It also runs after each start, once the server has handled any
    /// messages from before a move or restart. The handler may modify the state, but if it always
    /// panics, the room keeps restarting for as long as it has clients. The list can also be too
    /// long, because the clients of a crashed node stay in it until noex notices that the network
    /// connection is lost.
    ///
    /// # Examples
    /// See [`push`](Self::push).
    #[must_use]
    pub fn connections(&self) -> Vec<S::Label> {
        clients(self).list().labels()
    }

    /// Returns `false` while clients may still be reconnecting after the server has restarted or
    /// moved to another node. During that time, a client that is missing from the connection list
    /// has not necessarily left.
    ///
    /// The connection list counts as complete once the server has been ready for 250 ms without any
    /// client reconnecting. The `#[presence]` handler runs at that point. The server does not wait
    /// for clients that aren't reading from their connection, can't reach the server, or are
    /// backing off after several short-lived connections.
    ///
    /// An *empty* list needs more evidence. It does not count as complete while this node shuts
    /// down, nor for 25 s after clients were cut off by a move, a restart, or the shutdown or loss of
    /// their node, nor for 25 s after the state was loaded from the store. The `#[presence]` handler
    /// runs again if the list is still empty after that time.
    ///
    /// A connection that your program drops after it has received the shutdown signal counts as cut
    /// off.
    ///
    /// # Examples
    /// See [`push`](Self::push).
    #[must_use]
    pub fn has_all_connections(&self) -> bool {
        clients(self).has_all()
    }

    /// Returns `true` if a connection has this label.
    ///
    /// # Examples
    /// See [`push`](Self::push).
    #[must_use]
    pub fn is_connected<L>(&self, label: &L) -> bool
    where
        S::Label: Borrow<L>,
        L: Ord + ?Sized,
    {
        clients(self).list().find(label).is_some()
    }

    /// Closes the connections with this label. The clients receive the values that were already
    /// pushed, followed by `None`.
    ///
    /// A client that needs a new snapshot at that moment doesn't notice that its connection was
    /// closed, and reconnects. To keep a client out, also reject it in the `#[connect]` handler.
    ///
    /// # Examples
    /// See [`push`](Self::push).
    pub fn close<L>(&self, label: &L)
    where
        S::Label: Borrow<L>,
        L: Ord + ?Sized,
    {
        if self.is_connected(label) {
            explorer::did(|| format!("disconnects {}", text_of_label(self, label)));
        }
        let closed = clients(self).close(label);
        send_close(closed);
    }

    /// Like [`close`](Self::close), but for all connections. In the `#[connect]` handler, this also
    /// closes the new connection once its snapshot has been sent.
    ///
    /// # Examples
    /// See [`push`](Self::push).
    pub fn close_all(&self) {
        let closed = clients(self).close_all();
        if !closed.is_empty() {
            explorer::did(|| "closes all connections".to_owned());
        }
        send_close(closed);
    }
}

/// Runs when the server starts: begins the wait for its clients.
pub fn begin<S: GenServer + HasConnections>(cx: &Context<S>) {
    clients(cx).update(false);
}

/// Runs before the `#[connect]` handler. Returns a copy of the label.
pub fn prepare<S: GenServer + HasConnections>(cx: &Context<S>, label: &S::Label) -> S::Label {
    clients(cx).has_closed_all = false;
    label.clone()
}

/// Runs after the `#[connect]` handler: lists the client unless it is refused, and replies.
pub fn answer<S: GenServer + HasConnections, E: Wire>(
    cx: &Context<S>,
    client: ClientId,
    label: S::Label,
    reply: ReplyTo<Result<S::Value, E>>,
    snapshot: Result<S::Value, E>,
) {
    let Ok(value) = &snapshot else {
        return reply.send(snapshot);
    };
    let ClientId(receiver, _) = client;
    if receiver.creation() == cx.node().creation() && clients(cx).take_size_check() {
        check_size(cx.node(), cx.pid(), &|limit| {
            codec::encode_value_within(value, limit)
        });
    }

    explorer::did(|| format!("connects {}", text_of(&label)));
    let (outlet, monitor) = clients(cx).add(client, label);
    send_values::<S>(move || {
        if outlet.mark(client, monitor) {
            // With `uncommitted`, this is still held. Otherwise a client could connect to an
            // entity whose first state is never stored, and would later take it for deleted.
            reply.send(snapshot);
        } else {
            reply.fail(CallError::ReplyQueueFull);
        }
    });

    let has_closed_all = clients(cx).has_closed_all;
    if has_closed_all {
        cx.close_all();
    }
}

fn clients<S: GenServer + HasConnections>(cx: &Context<S>) -> MutexGuard<'_, Clients<S::Label>> {
    let clients = cx.pending_work().clients.get_or_init(|| {
        let clients =
            Clients::<S::Label>::new(cx.node(), cx.pid(), is_durable::<S>(), S::HAS_PRESENCE);
        Box::new(Box::new(Mutex::new(clients)))
    });
    let clients: &dyn Any = &**clients;
    clients
        .downcast_ref::<Mutex<Clients<S::Label>>>()
        .expect("a server has one type of label")
        .lock()
}

fn text_of_label<S: GenServer + HasConnections, L: Ord + ?Sized>(
    cx: &Context<S>,
    label: &L,
) -> String
where
    S::Label: Borrow<L>,
{
    let clients = clients(cx);
    let found = clients.list().find(label);
    found.map(text_of).unwrap_or_default()
}

/// Warns if a snapshot for a client of this node could not be sent to any other node.
fn check_size(
    node: &LocalNode,
    pid: Pid,
    encode: &dyn Fn(usize) -> Result<bytes::Bytes, CallError>,
) {
    let limit = node.router().message_size_max();
    // A node without a network has no limit.
    if limit == usize::MAX {
        return;
    }
    if let Err(CallError::TooLarge { size, limit }) = encode(limit) {
        report_only_local(node, pid, size, limit);
    }
}

fn encode<S: GenServer + HasConnections>(cx: &Context<S>, value: &S::Value, limit: usize) -> Bytes {
    // Only reply handles depend on the receiving node, and these can't be cloned.
    match codec::encode_within(cx.node(), value, limit) {
        Ok((payload, _handles)) => Bytes(payload.into_bytes()),
        Err(error) => {
            report_unsent(cx.node(), cx.pid(), &error);
            UNSENT
        }
    }
}

fn send_values<S: HasConnections>(send: impl FnOnce() + Send + 'static) {
    if S::IS_UNCOMMITTED {
        send();
    } else {
        effects::hold_or_run(send);
    }
}

fn send_to(addressed: Addressed, value: &Bytes) {
    for (outlet, numbers) in addressed.into_values() {
        outlet.send_or_cut(Push::To(numbers, value.clone()));
    }
}

fn send_close(closed: Addressed) {
    for (outlet, numbers) in closed.into_values() {
        effects::hold_or_run(move || outlet.send_or_cut(Push::Close(numbers)));
    }
}
