//! `Children`: starts and stops the children that a distributed supervisor owns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex_core::mailbox::Info;
use noex_core::{CallError, EventKind, ExitReason, LocalNode, Pid, Signal, Target, report};
use noex_gen_server::moving::LastState;
use noex_gen_server::store::{Claim, States, is_lease_lost};
use noex_gen_server::task::Task;
use noex_gen_server::{StartError, Store};
use noex_registry::Item;
use noex_supervisor::Shutdown;
use noex_supervisor::parts::{
    AnyState, FailedStart, PlacedSpec, Tasks, stop_child_with, stop_children,
};
use tokio::sync::oneshot;

use crate::host::{Cause, Change, Decoded, Done, End, ItemEnded, Servers};
use crate::log_target::CHILDREN as LOG;
use crate::plan::ItemId;

/// The maximum number of child ids in one log line.
const LOGGED_IDS_MAX: usize = 20;

/// The time limit for a movable child to handle its last messages and send its state. It applies
/// instead of the child's [`Shutdown`].
const MOVE_TIMEOUT: Duration = Duration::from_mins(5);

/// The children of a distributed supervisor.
#[derive(Debug)]
pub(super) struct Children {
    node: LocalNode,
    host: Pid,
    supervisor: Arc<str>,
    /// Whether rebalancing also moves children that lose their state in a move.
    moves_all: bool,
    specs: BTreeMap<ItemId, PlacedSpec>,
    servers: BTreeMap<ItemId, Server>,
    items_by_pid: BTreeMap<Pid, ItemId>,
    /// The exit reasons of recently ended processes that are not in `items_by_pid`. They are kept
    /// because the exit of a server can be reported before its start.
    ended_early: BTreeMap<Pid, ExitReason>,
    tasks: Tasks,
    /// The node's store. `None` unless the store is shared between nodes or a child is durable.
    store: Option<Store>,
    /// The items that are waiting for their claim in the store. Removing an entry cancels the wait.
    claiming: BTreeMap<ItemId, oneshot::Sender<()>>,
}

/// The server of an item that this node owns.
#[derive(Debug)]
enum Server {
    /// The server is starting. If a stop was requested in the meantime, the value says how to stop
    /// the server once it has started.
    Starting(Option<End>),
    Running(Pid),
    /// The server handles its last messages, and then sends its state.
    Moving(Pid, LastState),
}

/// Posted to the supervisor when a server has started, or has failed to start.
struct Started {
    item: ItemId,
    result: Result<Pid, FailedStart>,
}

impl Children {
    pub(super) fn new(
        node: &LocalNode,
        host: Pid,
        supervisor: Arc<str>,
        children: Vec<PlacedSpec>,
        moves_all: bool,
    ) -> Result<Self, ExitReason> {
        let mut specs = BTreeMap::new();
        for child in children {
            let item: ItemId = format!("{supervisor}/{}", child.id()).into();
            if let Some(child) = specs.insert(item, child) {
                let text = format!("two children have the id `{}`", child.id());
                return Err(ExitReason::error(text));
            }
        }
        let store = if specs
            .values()
            .any(|it| it.movable().is_some_and(|it| it.format.is_some()))
        {
            Some(Store::of(node).map_err(ExitReason::error)?)
        } else {
            Store::of(node).ok().filter(|it| it.backend().is_shared())
        };
        Ok(Self {
            node: node.clone(),
            host,
            supervisor,
            moves_all,
            specs,
            servers: BTreeMap::new(),
            items_by_pid: BTreeMap::new(),
            ended_early: BTreeMap::new(),
            tasks: Tasks::default(),
            store,
            claiming: BTreeMap::new(),
        })
    }

    /// Returns a future that claims the item in the store. Without a store, the future returns
    /// `Ok(None)` at once.
    fn claim(
        &mut self,
        item: &ItemId,
    ) -> impl Future<Output = Result<Option<Claim>, ExitReason>> + use<> {
        let (store, item, (tx, stopped)) =
            (self.store.clone(), Arc::clone(item), oneshot::channel());
        self.claiming.insert(Arc::clone(&item), tx);
        async move {
            let Some(store) = store else { return Ok(None) };
            tokio::select! {
                biased;
                claim = store.claim(&item) => claim.map(Some).map_err(ExitReason::error),
                _ = stopped => Err(ExitReason::Shutdown),
            }
        }
    }

    fn started(&mut self, Started { item, result }: Started) {
        self.claiming.remove(&item);
        let end = match self.servers.remove(&item) {
            Some(Server::Starting(end)) => end,
            Some(Server::Running(_) | Server::Moving(..)) | None => None,
        };
        match result {
            Ok(pid) => {
                self.items_by_pid.insert(pid, Arc::clone(&item));
                self.servers.insert(Arc::clone(&item), Server::Running(pid));
                if let Some(reason) = self.ended_early.remove(&pid) {
                    self.exited(pid, reason);
                } else if let Some(end) = end {
                    self.stop(item, end);
                }
            }
            Err(error) => {
                let is_ignored = matches!(
                    error,
                    FailedStart::Other(StartError::Init(ExitReason::Normal))
                );
                let is_logged = !is_ignored && end.is_none();
                let ended = ItemEnded {
                    item,
                    is_restarted: !is_ignored,
                    state: Bytes::new(),
                    cause: is_logged.then(|| Cause::NotStarted(error.to_string())),
                };
                ended.post(&self.node, self.host);
            }
        }
    }

    /// Handles the end of a process that is linked to this supervisor.
    fn exited(&mut self, pid: Pid, reason: ExitReason) {
        let Some(item) = self.items_by_pid.remove(&pid) else {
            self.ended_early.insert(pid, reason);
            // Keep at most two early exits per item: one for its server, and one for the task that
            // starts the server.
            if self.ended_early.len() > 2 * self.specs.len() {
                self.ended_early.pop_first();
            }
            return;
        };
        let state = match self.servers.remove(&item) {
            Some(Server::Moving(_, mut state)) => state.try_recv().unwrap_or_default(),
            Some(Server::Starting(_) | Server::Running(_)) | None => Bytes::new(),
        };
        let ended = ItemEnded {
            is_restarted: self.specs[&item].is_restarted(&reason) || is_lease_lost(&reason),
            item,
            state,
            cause: Some(Cause::Exited(pid, reason)),
        };
        ended.post(&self.node, self.host);
    }
}

impl Servers for Children {
    fn items(&self) -> Vec<ItemId> {
        self.specs.keys().cloned().collect()
    }

    fn start(&mut self, item: ItemId, state: Option<AnyState>) {
        let (node, host, spec) = (self.node.clone(), self.host, self.specs[&item].clone());
        let supervisor = &self.supervisor;
        tracing::debug!(target: LOG, %supervisor, child = spec.id(), "starting child on this node");
        self.servers
            .insert(Arc::clone(&item), Server::Starting(None));
        let claim = self.claim(&item);
        // Run the child's start closure in a process, because the closure may use the current node.
        // Each child gets a separate process, so that a slow `init` does not delay the other
        // children.
        drop(Task::spawn_child(&self.node, host, None, async move {
            let has_moved = state.is_some();
            let result = match claim.await {
                Ok(claim) => {
                    spec.start(host, (Item(Arc::clone(&item)), state, claim))
                        .await
                }
                Err(reason) => Err(FailedStart::Other(StartError::Init(reason))),
            };
            if has_moved && result.is_err() {
                report!(
                    target: LOG, error, node, EventKind::StateLost, %item,
                    "child failed to start after a move: its state is dropped"
                );
            }
            node.post(host, Info::Other(Box::new(Started { item, result })));
        }));
    }

    fn stop(&mut self, item: ItemId, end: End) {
        let pid = match self.servers.get_mut(&item) {
            Some(Server::Running(pid) | Server::Moving(pid, _)) => *pid,
            Some(Server::Starting(requested)) => {
                *requested = Some(end);
                self.claiming.remove(&item);
                return;
            }
            None => return,
        };
        let spec = &self.specs[&item];
        let (mut shutdown, movable) = (spec.shutdown(), spec.movable());
        let (node, host) = (self.node.clone(), self.host);
        if let (End::InOrder, Some(movable)) = (end, movable)
            && let Some(state) = (movable.stop)(&node, pid)
        {
            self.servers.insert(item, Server::Moving(pid, state));
            shutdown = Shutdown::After(MOVE_TIMEOUT);
        }
        self.tasks.spawn(async move {
            let request = || match end {
                End::InOrder if movable.is_some() => Ok(()),
                End::InOrder => {
                    let reason = ExitReason::Shutdown;
                    node.send(&Target::Process(pid), Signal::Stop { reason })
                }
                End::Evicted(winner) => node.exit(host, pid, ExitReason::NameConflict(winner)),
            };
            stop_child_with(&node, host, pid, shutdown, request).await;
        });
    }

    fn stop_all(&mut self) -> Done {
        let running = self.items_by_pid.iter();
        let running = running.map(|(pid, item)| (*pid, self.specs[item].shutdown()));
        let (node, host, running) = (self.node.clone(), self.host, running.collect());
        Box::pin(async move { stop_children(&node, host, running).await })
    }

    fn decode(&self, item: &str, state: &[u8]) -> Decoded {
        let state = match self.specs[item].movable() {
            Some(movable) => (movable.decode)(state),
            None => Err(CallError::Codec("the server is not movable".into())),
        };
        let mut errors = Vec::new();
        let state = state.map_err(|error| errors.push(error)).ok();
        Decoded { state, errors }
    }

    fn pinned(&self) -> BTreeSet<ItemId> {
        let is_pinned = |item: &&ItemId| !self.moves_all && self.specs[*item].movable().is_none();
        self.servers.keys().filter(is_pinned).cloned().collect()
    }

    fn log(&self, change: Change, items: &[ItemId]) {
        let specs = items.iter().filter_map(|item| self.specs.get(item));
        let ids: Vec<&str> = specs.map(PlacedSpec::id).collect();
        let (supervisor, count, children) = (&self.supervisor, ids.len(), first_ids(&ids));
        match change {
            Change::Claimed => report!(
                target: LOG, info, self.node, EventKind::ChildrenClaimed,
                %supervisor, count, children,
                "starting children that no other node runs"
            ),
            Change::Leaving => tracing::info!(
                target: LOG, %supervisor, count, children, "moving children to other nodes"
            ),
            Change::TakenOver => tracing::info!(
                target: LOG, %supervisor, count, children, "took over children from another node"
            ),
            Change::Lost(winner) => {
                let (child, winner_node) = (children, self.node.node_of(winner.creation()));
                report!(
                    target: LOG, warn, self.node, EventKind::NameConflict,
                    %supervisor, child, %winner, winner_node?,
                    "child also runs on another node: stopping it here"
                );
            }
        }
    }

    fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    fn format(&self, item: &str) -> Option<u32> {
        self.specs.get(item)?.movable()?.format
    }

    fn states(&self) -> Vec<States> {
        let states = self.specs.iter().filter_map(|(item, spec)| {
            let kind = (spec.movable().filter(|it| it.format.is_some())?.protocol)().into();
            let name = Some(Arc::clone(item));
            Some(States { kind, name })
        });
        states.collect()
    }

    fn can_finish(&self, item: &str) -> bool {
        let spec = self.specs.get(item);
        spec.is_some_and(|spec| !spec.is_restarted(&ExitReason::Normal))
    }

    fn handle_info(&mut self, info: Info) {
        if let Info::Exit(exit) = info {
            self.exited(exit.from, exit.reason);
        } else if let Info::Other(posted) = info
            && let Ok(started) = posted.downcast()
        {
            self.started(*started);
        }
    }
}

/// Formats the first `LOGGED_IDS_MAX` ids for a log line. The full list can have thousands of ids.
fn first_ids(ids: &[&str]) -> String {
    match ids.get(..LOGGED_IDS_MAX) {
        Some(first) if ids.len() > first.len() => format!("{}, …", first.join(", ")),
        _ => ids.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use noex_core::mailbox::Exit;
    use noex_registry::Registry;
    use noex_supervisor::{ChildSpec, Restart};
    use tokio::sync::mpsc::channel;
    use tokio::time::timeout;

    use super::*;
    use crate::DistributedSupervisor;

    #[tokio::test(start_paused = true)]
    async fn a_child_is_restarted_even_if_its_end_is_reported_before_its_start() {
        let node = LocalNode::start("a@localhost:1".parse().unwrap());
        let _registry = Registry::start(&node).await.unwrap();
        let (tx, mut starts) = channel(2);
        let child = ChildSpec::task("child", move || {
            tx.try_send(()).unwrap();
            pending::<()>()
        });
        let supervisor =
            DistributedSupervisor::builder("s").child(child.restart(Restart::Permanent));
        let supervisor = supervisor.start().await.unwrap();
        starts.recv().await.unwrap();
        let pid = Pid::new(node.creation(), u64::MAX);
        let reason = ExitReason::Killed;
        let exit = Exit::new(pid, reason);
        assert!(node.post(supervisor.pid(), Info::Exit(exit)));
        let (item, result) = ("s/child".into(), Ok(pid));
        let started = Box::new(Started { item, result });
        assert!(node.post(supervisor.pid(), Info::Other(started)));
        let restarted = timeout(Duration::from_secs(1), starts.recv());
        assert_eq!(restarted.await, Ok(Some(())));
    }
}
