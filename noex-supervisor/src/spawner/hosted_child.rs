//! `HostedChild`: starts a remote child on this node, and sees that it does not outlive its
//! supervisor.
//!
//! The link alone is not enough. A child that traps exits only reads the signal after its `init`
//! and its backlog, and may hang in `terminate`.

use std::future::poll_fn;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use noex_core::process::catch;
use noex_core::sorted::SortedMap;
use noex_core::{ExitReason, LocalNode, Pid, ReplyTo};
use noex_gen_server::StartError;
use noex_registry::Registry;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::child_request::{ChildReply, ChildRequest};
use super::server_type::ServerType;
use crate::stop_child::stop_child;
use crate::supervisor::ChildId;
use crate::supervisor::taken_name::FailedStart;

/// How long a start waits for a taken name. The supervisor can learn that the previous holder is
/// gone before this node does.
const NAME_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a slow start checks that the supervisor still waits for it.
const CALLER_INTERVAL: Duration = Duration::from_millis(100);

/// The running processes with one type and child id, each with its supervisor.
type Copies = SortedMap<Pid, Pid>;

/// The remote children that run on a node, by their type and id.
#[derive(Debug, Default)]
pub(super) struct HostedChildren(Mutex<SortedMap<(String, ChildId), Copies>>);

/// Keeps `Spawner` unwind safe. No code of the user runs under the lock.
impl RefUnwindSafe for HostedChildren {}

pub(super) struct HostedChild {
    pub(super) node: LocalNode,
    pub(super) server_type: &'static ServerType,
    pub(super) request: ChildRequest,
    pub(super) all: Arc<HostedChildren>,
}

impl HostedChild {
    /// Starts the child, replies, and returns when the child has exited.
    pub(super) async fn run(mut self, reply: ReplyTo<ChildReply>) {
        let parent = self.request.parent;
        let mut parent_lost = self.node.ended(parent);
        let reply = Mutex::new(reply);
        // Dropping the start kills a child that is still in its `init`.
        let started = tokio::select! {
            biased;
            _ = &mut parent_lost => return,
            () = cancelled(&reply) => return,
            started = self.start(&reply) => started,
        };
        let mut reply = reply.into_inner();
        let ChildReply::Started(pid) = started else {
            return reply.send(started);
        };
        self.request.args = Vec::new();
        self.remember(pid);

        // The next child may call this one by its name, from another node.
        if let Some(registry) = Registry::of(&self.node) {
            registry.announce_briefly(None).await;
        }

        if reply.has_caller() {
            reply.send(started);
            tokio::select! {
                biased;
                _ = self.node.ended(pid) => {}
                _ = parent_lost => self.stop(pid).await,
            }
        } else {
            self.stop(pid).await;
        }
        self.forget(pid);
    }

    async fn start(&self, reply: &Mutex<ReplyTo<ChildReply>>) -> ChildReply {
        self.wait_for_predecessors().await;

        let mut started = self.attempt(reply).await;
        // The name stays reserved until the first result is dropped.
        if let Err(FailedStart::NameTaken(taken)) = &mut started
            && timeout(NAME_TIMEOUT, taken.reserve()).await.is_ok()
        {
            started = self.attempt(reply).await;
        }

        match started {
            Ok(pid) => ChildReply::Started(pid),
            Err(_) if self.node.is_draining() => ChildReply::Stopping,
            Err(FailedStart::NameTaken(taken)) => ChildReply::NameTaken(taken.holder),
            Err(FailedStart::Blocked(blocked)) => ChildReply::Failed(blocked.error),
            Err(FailedStart::Other(error)) => ChildReply::Failed(error),
        }
    }

    async fn attempt(&self, reply: &Mutex<ReplyTo<ChildReply>>) -> Result<Pid, FailedStart> {
        let failed = |reason| FailedStart::Other(StartError::Init(reason));
        if self.node.is_draining() {
            return Err(failed(ExitReason::Shutdown));
        }
        // Decoding the arguments and building the start both run user code.
        let mut start = catch(|| (self.server_type.start_child)(&self.node, &self.request))
            .map_err(|panic| failed(ExitReason::Panic(panic)))?
            .map_err(|error| FailedStart::Other(StartError::Node(error)))?;

        poll_fn(|cx| {
            let polled = start.poll_started(cx);
            if let Some(pid) = start.pid() {
                reply.lock().note_depends_on(pid);
            }
            polled
        })
        .await
    }

    /// Waits for the earlier processes of this child, which may still have its local names or its
    /// files. They remain for a moment after a lost connection.
    async fn wait_for_predecessors(&self) {
        let copies = self.all.0.lock().get(&self.key()).cloned();
        for (pid, parent) in copies.unwrap_or_default() {
            if parent == self.request.parent {
                self.stop(pid).await;
            } else if let Some(info) = self.node.process_info(pid)
                && !info.links.contains(&parent)
            {
                self.node.ended(pid).await;
            }
        }
    }

    async fn stop(&self, pid: Pid) {
        stop_child(&self.node, self.request.parent, pid, self.request.shutdown).await;
    }

    fn remember(&self, pid: Pid) {
        let mut all = self.all.0.lock();
        let copies = all.entry(self.key()).or_default();
        copies.insert(pid, self.request.parent);
    }

    fn forget(&self, pid: Pid) {
        let key = self.key();
        let mut all = self.all.0.lock();
        if let Some(copies) = all.get_mut(&key) {
            copies.remove(&pid);
            if copies.is_empty() {
                all.remove(&key);
            }
        }
    }

    fn key(&self) -> (String, ChildId) {
        (self.request.protocol.clone(), Arc::clone(&self.request.id))
    }
}

/// Waits until the supervisor has given up its request.
async fn cancelled(reply: &Mutex<ReplyTo<ChildReply>>) {
    while reply.lock().has_caller() {
        sleep(CALLER_INTERVAL).await;
    }
}
