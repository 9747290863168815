//! `Subscription`: the values that are published to a group, as a stream.

use std::pin::Pin;
use std::task::{self, Poll};
use std::time::Duration;

use futures_core::Stream;
use noex_core::mailbox::Info;
use noex_core::{ExitReason, LocalNode, Pid, Wire};
use noex_gen_server::{CastError, Context, Flow, GenServer, StartError};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::server::Never;
use crate::{Group, Registry};

/// How long `subscribe` waits at most for the other nodes to learn of a new subscription.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of unread values. If this limit is reached and no value is read for
/// [`READ_TIMEOUT`], the subscription ends.
const UNREAD_MAX: usize = 256;
const READ_TIMEOUT: Duration = Duration::from_secs(1);

impl<N: AsRef<str>> Group<N> {
    /// Returns a stream of the values that are [published](Self::publish) to this group from now
    /// on. This is for code outside of servers, such as the handler of a WebSocket.
    ///
    /// Waits until the connected nodes know of the subscription, but at most 0.5 s.
    ///
    /// # Errors
    /// [`StartError::InvalidName`] if the group's name is not 1 to 255 bytes long,
    /// [`StartError::NoNode`] outside of a node.
    pub async fn subscribe<T: Wire>(&self) -> Result<Subscription<T>, StartError> {
        let node = LocalNode::current().ok_or(StartError::NoNode)?;
        let (tx, values) = mpsc::channel(UNREAD_MAX);
        let group = Group(self.0.as_ref().to_owned());
        let pid = Subscriber::start(tx).name(group).await?.pid();
        let subscription = Subscription { node, pid, values };
        if let Some(registry) = Registry::of(&subscription.node) {
            let _unconfirmed = timeout(ANNOUNCE_TIMEOUT, registry.announce_entries()).await;
        }
        Ok(subscription)
    }

    /// Sends `value` to all [subscriptions](Self::subscribe) of this group, on all nodes. Returns
    /// the members for which the value could not be queued, each with the error.
    ///
    /// # Delivery
    /// Each subscription gets the value with the same guarantees as [`GenServer::cast`].
    pub fn publish<T: Wire + Clone>(&self, value: &T) -> Vec<(Pid, CastError<T>)> {
        Subscriber::cast_many(self.members(), || value.clone())
    }
}

/// A [`Stream`] of the values that are published to a group. Created by [`Group::subscribe`].
/// Dropping it leaves the group.
///
/// The stream ends when its node stops, or if 256 values are unread and none of them is read for
/// one second.
#[derive(Debug)]
pub struct Subscription<T> {
    node: LocalNode,
    pid: Pid,
    values: mpsc::Receiver<T>,
}

impl<T> Subscription<T> {
    /// Waits for the next value. Returns `None` at the end of the stream.
    ///
    /// # Cancel safety
    /// No value is lost if the future is dropped.
    pub async fn recv(&mut self) -> Option<T> {
        self.values.recv().await
    }
}

impl<T> Stream for Subscription<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Option<T>> {
        self.values.poll_recv(cx)
    }
}

impl<T> Drop for Subscription<T> {
    fn drop(&mut self) {
        self.node.post(self.pid, Info::Stop(ExitReason::Normal));
    }
}

/// The server that joins the group on behalf of a subscription, and forwards the casts that it
/// receives to that subscription.
struct Subscriber<T>(mpsc::Sender<T>);

impl<T: Wire> GenServer for Subscriber<T> {
    type Args = mpsc::Sender<T>;
    type Call = Never;
    type Cast = T;

    async fn init(tx: Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(tx))
    }

    async fn handle_call(&mut self, call: Never, _cx: &mut Context<Self>) -> Flow {
        match call {}
    }

    async fn handle_cast(&mut self, value: T, _cx: &mut Context<Self>) -> Flow {
        match self.0.send_timeout(value, READ_TIMEOUT).await {
            Ok(()) => Flow::Continue,
            Err(_unread_or_dropped) => Flow::Stop(ExitReason::Normal),
        }
    }

    fn protocol() -> &'static str {
        "noex.subscriber"
    }
}
