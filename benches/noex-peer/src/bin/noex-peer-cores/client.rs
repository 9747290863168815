//! `Client`: the work of each row. Every client has a server of its own.

use std::error::Error;

use noex::prelude::*;
use noex::registry::Listener;
use tokio::sync::{mpsc, oneshot};

use crate::servers::*;

pub const ROWS: [&str; 11] = [
    "tokio",
    "call",
    "cast",
    "entity",
    "name",
    "entity_tokio_main",
    "global",
    "group",
    "timer",
    "publish",
    "remote",
];

/// After this many operations, a client waits until they have taken effect.
pub const BATCH: u64 = 16;

pub enum Client {
    Tokio(mpsc::Sender<oneshot::Sender<u64>>),
    Call(ServerRef<Worker>),
    Cast(ServerRef<Worker>),
    Entity(String),
    Name(String),
    Global(String),
    Group(ServerRef<Worker>, String),
    Timer(ServerRef<Worker>),
    Publish(ServerRef<Worker>, Listener<u64>),
}

impl Client {
    pub async fn start(row: &str, name: String) -> Result<Self, Box<dyn Error>> {
        let worker = Worker::start(name.clone());
        Ok(match row {
            "tokio" => Self::Tokio(start_task()),
            "call" => Self::Call(worker.await?),
            "cast" => Self::Cast(worker.await?),
            "entity" | "entity_tokio_main" => Self::Entity(name),
            "name" => {
                worker.name(name.clone()).await?;
                Self::Name(name)
            }
            "global" => {
                worker.name(Global(name.clone())).await?;
                Self::Global(name)
            }
            "group" => Self::Group(worker.name(Group(name.clone())).await?, name),
            "timer" => Self::Timer(worker.await?),
            "publish" => Self::Publish(worker.await?, Group(name).listen().await?),
            "remote" => Self::Call(ServerRef::from_pid(Global(name).wait_for_holder().await?)),
            other => return Err(format!("no such row: {other}").into()),
        })
    }

    pub async fn run_batch(&mut self) -> Result<(), Box<dyn Error>> {
        for value in 0..BATCH {
            self.send(value).await?;
        }
        match self {
            Self::Cast(worker) | Self::Group(worker, _) | Self::Timer(worker) => {
                worker.total().await?;
            }
            Self::Publish(_, listener) => {
                for value in 0..BATCH {
                    assert_eq!(listener.recv().await, Some(Ok(value)));
                }
            }
            Self::Tokio(_) | Self::Call(_) | Self::Entity(_) | Self::Name(_) | Self::Global(_) => {}
        }
        Ok(())
    }

    async fn send(&self, value: u64) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Tokio(requests) => {
                let (tx, rx) = oneshot::channel();
                requests.send(tx).await?;
                rx.await?;
            }
            Self::Call(worker) => {
                worker.total().await?;
            }
            Self::Entity(key) => {
                Account::of(key.as_str()).balance().await?;
            }
            Self::Name(name) => {
                Worker::at(name.as_str()).total().await?;
            }
            Self::Global(name) => {
                Global(name.as_str()).total().await?;
            }
            Self::Group(_, group) => {
                assert!(Worker::cast_many(Group(group), || WorkerCast::Increment).is_empty());
            }
            Self::Cast(worker) => worker.increment()?,
            Self::Timer(worker) => worker.reset_timer()?,
            Self::Publish(worker, _) => worker.announce(value)?,
        }
        Ok(())
    }
}

/// Starts a plain task that answers calls.
fn start_task() -> mpsc::Sender<oneshot::Sender<u64>> {
    let (tx, mut rx) = mpsc::channel::<oneshot::Sender<u64>>(1_024);
    tokio::spawn(async move {
        while let Some(reply) = rx.recv().await {
            reply.send(0).expect("the client waits");
        }
    });
    tx
}
