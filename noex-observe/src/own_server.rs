//! `OwnServer`: one of the observer's servers, which have no supervisor.

use std::convert::Infallible;

use noex_core::mailbox::Info;
use noex_core::{ExitReason, LocalNode};
use noex_gen_server::{GenServer, ServerRef, StartError};

/// A server with a local name. Dropping this stops it.
pub(crate) struct OwnServer<S: GenServer> {
    node: LocalNode,
    name: &'static str,
    args: S::Args,
    server: ServerRef<S>,
}

impl<S: GenServer<Args: Clone>> OwnServer<S> {
    pub(crate) async fn start(
        node: &LocalNode,
        name: &'static str,
        args: S::Args,
    ) -> Result<Self, StartError> {
        let server = S::start(args.clone()).name(name).on(node).await?;
        let node = node.clone();
        Ok(Self {
            node,
            name,
            args,
            server,
        })
    }

    /// Restarts the server whenever it panics. Any other exit was requested.
    pub(crate) async fn keep_running(mut self) -> Infallible {
        while let ExitReason::Panic(_) = self.server.ended().await {
            let start = S::start(self.args.clone()).name(self.name).on(&self.node);
            match start.await {
                Ok(server) => self.server = server,
                Err(_name_is_taken) => break,
            }
        }
        std::future::pending().await
    }
}

impl<S: GenServer> Drop for OwnServer<S> {
    fn drop(&mut self) {
        let stop = Info::Stop(ExitReason::Shutdown);
        self.node.post(self.server.pid(), stop);
    }
}
