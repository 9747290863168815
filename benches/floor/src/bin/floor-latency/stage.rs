//! A task that runs a closure for each message.

use harness::latency::{Stage, Work};
use tokio::sync::{mpsc, oneshot};

use crate::server::CAPACITY;

/// A message is a call if it has a sender for the reply.
#[derive(Clone)]
pub struct Worker(mpsc::Sender<Option<oneshot::Sender<()>>>);

impl Stage for Worker {
    async fn start(mut work: Work, next: Option<Self>) -> Self {
        let (tx, mut rx) = mpsc::channel::<Option<oneshot::Sender<()>>>(CAPACITY);
        tokio::spawn(async move {
            while let Some(reply) = rx.recv().await {
                work();
                if let Some(reply) = reply {
                    reply.send(()).expect("the caller waits");
                } else if let Some(next) = &next {
                    next.cast();
                }
            }
        });
        Self(tx)
    }

    fn cast(&self) {
        self.0.try_send(None).expect("the channel has room");
    }

    async fn call(&self) {
        let (tx, rx) = oneshot::channel();
        self.0.send(Some(tx)).await.expect("the server runs");
        rx.await.expect("the server replies");
    }
}
