//! `ClusterEvent`: a change in the cluster. Users get them from a stream or through a callback.

use noex_core::process::{catch, shielded};
use noex_core::task::spawn_on;
use noex_core::{NodeDownReason, NodeId, report};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::broadcast;
use tokio::task::{JoinHandle, yield_now};

use crate::node_info::NodeInfo;
use crate::proto::membership::Status;

/// A change in the cluster.
///
/// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterEvent {
    /// A node is up.
    NodeUp(NodeInfo),
    /// A node is down. Exactly one `NodeDown` follows each [`NodeUp`](Self::NodeUp).
    NodeDown {
        /// The ID of the node.
        id: NodeId,
        /// Why the node is down.
        reason: NodeDownReason,
    },
    /// The status of this node changed.
    StatusChanged(Status),
}

/// The number of events that were dropped because the subscriber was too slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("{0} events were missed; read the list of nodes again")]
#[non_exhaustive]
pub struct Missed(pub u64);

noex_core::exit_reason_from!(Missed);

/// A stream of cluster events, in the order in which they happened.
///
/// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
///
/// See [`Cluster`](crate::Cluster) for an example.
#[derive(Debug)]
pub struct Events {
    receiver: Option<broadcast::Receiver<ClusterEvent>>,
}

impl Events {
    pub(crate) const fn new(receiver: Option<broadcast::Receiver<ClusterEvent>>) -> Self {
        Self { receiver }
    }

    /// Waits for the next event. Returns `None` once the node has left its cluster.
    ///
    /// # Errors
    /// Returns [`Missed`] if events were dropped because this subscriber was too slow. The next
    /// call returns the oldest remaining event.
    ///
    /// # Cancel safety
    /// No event is lost when the future is dropped.
    pub async fn next(&mut self) -> Option<Result<ClusterEvent, Missed>> {
        match shielded(self.receiver.as_mut()?.recv()).await {
            Ok(event) => Some(Ok(event)),
            Err(broadcast::error::RecvError::Lagged(count)) => Some(Err(Missed(count))),
            Err(broadcast::error::RecvError::Closed) => None,
        }
    }
}

/// Keeps a callback for cluster events registered until this handle is dropped.
///
/// To keep the callback for as long as the node is in its cluster, [`detach`](Self::detach) the
/// subscription. If the callback panics, the panic is logged, and the callback is called again for
/// the next event. If the callback is running when the subscription is dropped, that invocation
/// runs to completion.
///
/// A subscription owned by `main` is dropped before the node stops. Detach the subscription to keep
/// receiving events during shutdown.
#[derive(Debug)]
#[must_use = "dropping this removes the callback, and so does `let _ =`: call `.detach()`, or keep \
              it in a named variable"]
pub struct Subscription {
    /// `None` after `detach`.
    task: Option<JoinHandle<()>>,
}

impl Subscription {
    pub(crate) const fn new(task: JoinHandle<()>) -> Self {
        let task = Some(task);
        Self { task }
    }

    /// Keeps the callback registered until the node has left its cluster.
    pub fn detach(mut self) {
        self.task = None;
    }

    /// Calls `callback` on `runtime` for each event. `node` is this node, for the log.
    pub(crate) fn to(
        mut events: Events,
        node: NodeId,
        runtime: &Handle,
        mut callback: impl FnMut(ClusterEvent) + Send + 'static,
    ) -> Self {
        // `call` catches the panics of the callback.
        Self::new(spawn_on(runtime, async move {
            while let Some(event) = events.next().await {
                match event {
                    Ok(event) => call(&mut callback, &event, &node),
                    Err(missed) => report!(
                        warn, EventKind::SlowSubscriber, %node, %missed,
                        "cluster callback too slow: events were dropped; move slow work out of it"
                    ),
                }
                // A task can be aborted only when it yields, and `next` does not yield while
                // events are waiting.
                yield_now().await;
            }
        }))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

/// Calls the callback, and logs a panic instead of propagating it. This is safe because a panic can
/// only leave the callback's own state inconsistent.
fn call(callback: &mut impl FnMut(ClusterEvent), event: &ClusterEvent, node: &NodeId) {
    let argument = event.clone();
    if catch(|| callback(argument)).is_err() {
        report!(
            error, EventKind::Panicked,
            %node, cluster_event = ?event,
            "cluster callback panicked; later events still call it"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use tokio::sync::broadcast;

    use super::*;
    use crate::proto::membership::Status;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_callback_is_not_called_again_once_its_subscription_was_dropped() {
        let (sender, events) = broadcast::channel(8);
        for _ in 0..8 {
            sender
                .send(ClusterEvent::StatusChanged(Status::Running))
                .unwrap();
        }
        let (begun, calls) = channel();
        let (go, may_go) = channel::<()>();
        let events = Events::new(Some(events));
        let node = "a@h:1".parse().unwrap();
        let subscription = Subscription::to(events, node, &Handle::current(), move |_| {
            begun.send(()).unwrap();
            // Blocks until the test drops `go`.
            may_go.recv().unwrap_err();
        });
        // The subscription is dropped during the first call.
        calls.recv().unwrap();
        drop(subscription);
        drop(go);
        // When the subscription's task ends, it drops the callback and with it the sender `begun`,
        // which ends this iterator.
        assert_eq!(calls.iter().count(), 0);
    }
}
