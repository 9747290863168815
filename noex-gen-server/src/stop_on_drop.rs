//! `StopOnDrop`: a reference that owns its server.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use noex_core::process::Process;
use noex_core::{CallError, ExitReason, LocalNode, Pid, Signal, Target, effects};

use crate::detailed::Addressee;
use crate::{Address, Dest, GenServer, Request, ServerRef};

/// A reference that stops its server when the last of its clones is dropped. It dereferences to a
/// [`ServerRef`], but clones of that `ServerRef` don't keep the server running. It is also an
/// [address](Dest), so an [`Adapted`](crate::Adapted) reference can own its server.
///
/// The effect is the same as calling [`stop`](ServerRef::stop): the server handles its queued
/// messages, runs `terminate`, and exits with [`ExitReason::Normal`]. Dropping does not wait for
/// the exit. A server on another node keeps running if that node can't be reached, or if this node
/// crashes.
///
/// # Examples
/// ```
/// use noex::gen_server::StopOnDrop;
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let counter = StopOnDrop::new(Agent::start(|| 0_u32).await?);
/// let ended = counter.ended();
/// drop(counter);
/// assert_eq!(ended.await, ExitReason::Normal);
/// # Ok(())
/// # }
/// ```
#[must_use = "the server stops when this is dropped, even by `let _ =`: keep it in a variable"]
pub struct StopOnDrop<S: GenServer> {
    server: ServerRef<S>,
    /// `None` if there is no node from which the server could be reached.
    stopper: Option<Arc<Stopper>>,
}

impl<S: GenServer> StopOnDrop<S> {
    /// Takes ownership of `server`.
    pub fn new(server: ServerRef<S>) -> Self {
        let node = match server.process() {
            Some(process) => Some(process.node().clone()),
            None => LocalNode::current(),
        };
        let pid = server.pid();
        let stopper = node.map(|node| Arc::new(Stopper { node, pid }));
        Self { server, stopper }
    }
}

impl<S: GenServer> Deref for StopOnDrop<S> {
    type Target = ServerRef<S>;

    fn deref(&self) -> &ServerRef<S> {
        &self.server
    }
}

impl<S: GenServer> Dest<S> for StopOnDrop<S> {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        self.server.resolve()
    }

    fn as_local(&self) -> Option<&Arc<Process<Request<S>>>> {
        self.server.as_local()
    }

    fn addressee(&self) -> Addressee {
        self.server.addressee()
    }

    fn is_process(&self) -> bool {
        true
    }
}

impl<S: GenServer> Clone for StopOnDrop<S> {
    fn clone(&self) -> Self {
        Self {
            server: self.server.clone(),
            stopper: self.stopper.clone(),
        }
    }
}

impl<S: GenServer> Drop for StopOnDrop<S> {
    fn drop(&mut self) {
        // The request follows the casts that a durable owner holds. If these are discarded, so is
        // the closure, which stops the server too.
        let stopper = self.stopper.take();
        effects::hold_or_run(move || drop(stopper));
    }
}

impl<S: GenServer> fmt::Debug for StopOnDrop<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StopOnDrop({})", self.pid())
    }
}

struct Stopper {
    node: LocalNode,
    pid: Pid,
}

impl Drop for Stopper {
    fn drop(&mut self) {
        let reason = ExitReason::Normal;
        if let Err(error) = self
            .node
            .send(&Target::Process(self.pid), Signal::Stop { reason })
        {
            noex_core::debug!(pid = %self.pid, %error, "could not stop a server that has no owner");
        }
    }
}
