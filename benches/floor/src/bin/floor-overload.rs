//! A tokio task with a bounded channel, and a one-shot channel for each reply. It skips a call whose
//! caller has left.
//!
//! A caller waits for room, with `tokio::time::timeout` around the whole call. With the variant
//! `try-send`, it gives up at once if the channel is full.

use std::time::Duration;

use harness::{Overload, arg, overload_main, work};
use tokio::sync::{mpsc, oneshot};

/// The same as the default of kameo.
const CAPACITY: usize = 64;

struct Floor<const WAITS: bool>(mpsc::Sender<oneshot::Sender<()>>);

impl<const WAITS: bool> Overload for Floor<WAITS> {
    const NAME: &'static str = if WAITS {
        "tokio:send"
    } else {
        "tokio:try-send"
    };

    async fn start() -> Self {
        let (tx, mut rx) = mpsc::channel::<oneshot::Sender<()>>(CAPACITY);
        tokio::spawn(async move {
            while let Some(reply) = rx.recv().await {
                if !reply.is_closed() {
                    work();
                    let _ = reply.send(());
                }
            }
        });
        Self(tx)
    }

    async fn call(&self, timeout: Duration) -> bool {
        let call = async {
            let (tx, rx) = oneshot::channel();
            let is_sent = if WAITS {
                self.0.send(tx).await.is_ok()
            } else {
                self.0.try_send(tx).is_ok()
            };
            is_sent && rx.await.is_ok()
        };
        tokio::time::timeout(timeout, call).await == Ok(true)
    }
}

fn main() {
    match arg("--variant").as_deref() {
        Some("try-send") => overload_main::<Floor<false>>(),
        _ => overload_main::<Floor<true>>(),
    }
}
