//! `Subscription`: the values that are published to a group, as a stream.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Duration;

use futures_core::Stream;
use noex_core::explorer::{is_installed, tell_of_group};
use noex_core::mailbox::Info;
use noex_core::{ExitReason, LocalNode, Pid, Wire, codec};
use noex_gen_server::{Context, Flow, GenServer, StartError};
use tokio::sync::mpsc;

use super::relay::Relay;
use super::shared_value::report_undecodable;
use super::subscribers::Parcel;
use crate::server::Never;
use crate::{Group, Registry};

/// The maximum number of unread values. If this limit is reached and no value is read for
/// [`READ_TIMEOUT`], the subscription ends.
const UNREAD_MAX: usize = 256;
const READ_TIMEOUT: Duration = Duration::from_secs(1);

impl<N: AsRef<str>> Group<N> {
    /// Returns a stream of the values that are [published](Self::publish) to this group from now
    /// on.
    ///
    /// A subscription is a member of the group, and is not notified if it misses values. Prefer
    /// [`listen`](Self::listen), which reports missed values and needs far less memory.
    ///
    /// `subscribe` waits up to 0.5 s for the connected nodes to learn of the subscription. If a
    /// node does not respond in time, subsequent calls stop waiting for that node until it
    /// responds.
    ///
    /// # Errors
    /// Returns [`StartError::InvalidName`] if the group's name is not 1 to 255 bytes long, and
    /// [`StartError::NoNode`] outside of a node.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let mut prices = Group("prices").subscribe::<u32>().await?;
    /// assert_eq!(Group("prices").members().len(), 1);
    ///
    /// assert!(Group("prices").publish(&120_u32).is_empty()); // no subscription has failed
    /// assert_eq!(prices.recv().await, Some(120));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn subscribe<T: Wire>(&self) -> Result<Subscription<T>, StartError> {
        let node = LocalNode::current().ok_or(StartError::NoNode)?;
        let (tx, values) = mpsc::channel(UNREAD_MAX);
        let group = Group(self.0.as_ref().to_owned());
        let start = Subscriber::start((tx, self.0.as_ref().into()));
        let pid = start.name(group).await?.pid();
        let subscription = Subscription { node, pid, values };
        if let Some(registry) = Registry::of(&subscription.node) {
            registry.announce_members().await;
        }
        Ok(subscription)
    }
}

/// A [`Stream`] of the values that are published to a group. Created by [`Group::subscribe`].
/// Dropping the stream unsubscribes from the group.
///
/// The stream ends when its node stops. It also ends if 256 unread values have accumulated and you
/// don't read any of them for one second.
#[derive(Debug)]
#[must_use = "the subscription ends when this is dropped: keep it in a variable"]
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
    ///
    /// # Examples
    /// See [`Group::subscribe`].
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

/// The server that joins the group on behalf of a subscription, and forwards values to it. Those
/// from the relays of other nodes arrive in parcels, and all others as casts.
pub(super) struct Subscriber<T> {
    tx: mpsc::Sender<T>,
    group: Arc<str>,
    pid: Pid,
    relay: Arc<Relay>,
}

impl<T: Wire> GenServer for Subscriber<T> {
    type Args = (mpsc::Sender<T>, Arc<str>);
    type Call = Never;
    type Cast = T;

    async fn init((tx, group): Self::Args, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        let registry = Registry::of(cx.node()).expect("the process has joined a group");
        let relay = Arc::clone(&registry.published().relay);
        let pid = cx.pid();
        relay.subscribers.lock().add(Arc::clone(&group), pid);
        Ok(Self {
            tx,
            group,
            pid,
            relay,
        })
    }

    async fn handle_call(&mut self, call: Never, _cx: &mut Context<Self>) -> Flow {
        match call {}
    }

    async fn handle_cast(&mut self, value: T, _cx: &mut Context<Self>) -> Flow {
        tell_of_group(&self.group, "gets from", &|| codec::text_of(&value));
        // Creating a timeout writes to a reference count that all threads of the runtime share. This
        // is the only sender, so free room stays free.
        let is_sent = if self.tx.capacity() > 0 {
            self.tx.send(value).await.is_ok()
        } else {
            self.tx.send_timeout(value, READ_TIMEOUT).await.is_ok()
        };
        if is_sent {
            Flow::Continue
        } else {
            Flow::Stop(ExitReason::Normal)
        }
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Flow {
        let Info::Other(other) = info else {
            return Flow::Continue;
        };
        let Ok(mut parcel) = other.downcast::<Parcel>() else {
            return Flow::Continue;
        };

        while let Some(value) = parcel.next_for(self.pid) {
            let decoded = match codec::decode_value(&value.bytes) {
                Ok(decoded) => decoded,
                Err(error) => {
                    report_undecodable(cx.node(), &value.group, &error);
                    continue;
                }
            };
            if is_installed() && self.tx.capacity() > 0 {
                tell_of_group(&self.group, "gets from", &|| codec::text_of::<T>(&decoded));
            }
            if let Err(refused) = self.tx.try_send(decoded) {
                // One handler waits only once, so that a slow reader is no slow handler.
                cx.node().post_urgent(self.pid, Info::Other(parcel));
                return self.handle_cast(refused.into_inner(), cx).await;
            }
        }
        Flow::Continue
    }

    fn protocol() -> &'static str {
        "noex.subscriber"
    }
}

impl<T> Drop for Subscriber<T> {
    fn drop(&mut self) {
        let group = Arc::clone(&self.group);
        self.relay.subscribers.lock().remove(group, self.pid);
    }
}
