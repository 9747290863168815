//! `LeaseThread`: the thread on which the lease is renewed. It runs no code of the application.

use std::convert::Infallible;
use std::{io, thread};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A thread with its own runtime. It ends when this value is dropped.
#[derive(Debug)]
pub(super) struct LeaseThread {
    pub(super) runtime: Handle,
    _running: oneshot::Sender<Infallible>,
}

impl LeaseThread {
    pub(super) async fn start() -> io::Result<Self> {
        let (running, dropped) = oneshot::channel();
        let (started, runtime) = oneshot::channel();
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                drop(started.send(Ok(runtime.handle().clone())));
                let _dropped = runtime.block_on(dropped);
                runtime.shutdown_background();
            }
            Err(error) => drop(started.send(Err(error))),
        };
        // The runtime catches the panics of its tasks.
        thread::Builder::new()
            .name("noex-lease".into())
            .spawn(run)?;
        Ok(Self {
            runtime: runtime.await.expect("the thread answers")?,
            _running: running,
        })
    }
}
