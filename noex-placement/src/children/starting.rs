//! The steps with which a host starts a child.

use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, report, task};
use noex_durable::Claim;
use noex_gen_server::ending::Seat;
use noex_gen_server::task::Task;
use noex_gen_server::{StartError, placed_types};
use noex_registry::{Item, NameKeeper};
use noex_supervisor::parts::{FailedStart, PlacedSpec, Root, Subtree, TakenName, watch_start};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::child::Event;
use super::child_servers::{Children, is_durable};
use super::event::{Gate, Input, Outcome};
use super::kept::fetch;
use super::local_child::Arrival;
use super::table::id_of;
use crate::courier::Key;
use crate::host::local_name;
use crate::plan::{self, ItemId};
use crate::start_limits::init_timeout;

/// A dynamic child is logged if its `init` takes this long.
const SLOW_INIT: Duration = Duration::from_secs(5);

impl Children {
    /// Asks the machine of a child to start it.
    pub(super) fn begin_start(&mut self, item: &ItemId) {
        let gate = match self.delay_of(item) {
            Some(delay) => Gate::Suspected(delay),
            None => {
                self.start_undelayed(item);
                self.describe(item);
                self.gate_of(item)
            }
        };
        self.record_gate(item, gate);
        self.handle(item, Input::Start(gate));
    }

    fn gate_of(&self, item: &ItemId) -> Gate {
        let Some(child) = self.children.get(item) else {
            return Gate::Open;
        };
        let Some(listed) = &child.listed else {
            return Gate::Open;
        };
        let is_host = |node| {
            let hosts = self.registry.members(&local_name(&self.supervisor));
            hosts.iter().any(|host| host.creation() == node)
        };
        listed.history.gate(
            self.listed.rules,
            &child.spec,
            child.machine.listing(),
            self.node.creation(),
            is_host,
        )
    }

    /// Asks the program how to start a dynamic child.
    fn describe(&mut self, item: &ItemId) {
        let Some(spec) = self.make_spec(item) else {
            return;
        };
        if let Some(server) = spec.type_name() {
            placed_types::add(&self.node, server);
        }
        self.inputs.push_back(plan::Input::Pinned {
            item: Arc::clone(item),
            is_pinned: self.is_pinned(&spec),
        });
        if let Some(child) = self.children.get_mut(item) {
            if let Some(local) = &mut child.local {
                local.decode_late(&self.node, item, spec.movable());
            }
            child.spec = spec;
        }
    }

    pub(super) fn spawn(&mut self, item: &ItemId) {
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        if let Some(listed) = &mut child.listed {
            child.has_no_parcel |= listed.history.spawn();
        }
        self.outages.starting(child.spec.id());
        self.spawn_after(item, None);
    }

    pub(super) fn claim_only(&mut self, item: &ItemId) {
        let (claiming, cancelled) = oneshot::channel();
        let claim = self.claim(item, None, cancelled);
        if let Some(child) = self.children.get_mut(item) {
            child.claiming = Some(claiming);
        }
        let node = self.node.clone();
        let host = self.host;
        let item = Arc::clone(item);
        self.tasks.spawn(task::within(&self.node, async move {
            let outcome = match claim.await {
                Ok(_claims) => Outcome::Claimed,
                Err(reason) => Outcome::Failed(StartError::Init(reason)),
            };
            Event::Input(item, Input::Started(outcome)).post(&node, host);
        }));
    }

    /// Like [`Self::spawn`], but first waits for the name that was `taken`.
    pub(super) fn spawn_after(&mut self, item: &ItemId, taken: Option<TakenName>) {
        let (claiming, cancelled) = oneshot::channel();
        let claim = self.claim(item, taken, cancelled);
        let Some(child) = self.children.get_mut(item) else {
            return;
        };
        noex_core::debug!(
            supervisor = %Escaped(&self.supervisor), child = child.spec.id(),
            "starting child on this node"
        );

        child.claiming = Some(claiming);
        let has_no_parcel = take(&mut child.has_no_parcel);
        let was_free = !has_no_parcel && child.arrival.is_none() && child.local.is_none();
        child.seat_arrival(&self.node);
        let spec = child.spec.clone();
        let is_dynamic = child.listed.is_some();
        let pauses = !self.runs_in_store_outages || is_durable(&spec);
        let local = child.local();
        let keeper = NameKeeper::new(&self.node, item);
        local.subtree.prepare_start(&keeper);
        let root = Root::new(local.subtree.clone(), keeper);
        local.root = Some(root.clone());
        let slow_inits = local.slow_inits;
        let child = Starting {
            node: self.node.clone(),
            host: self.host,
            supervisor: Arc::clone(&self.supervisor),
            item: Arc::clone(item),
            spec,
            seat: local.seat.clone(),
            subtree: local.subtree.clone(),
            root,
            is_dynamic,
        };

        // Run the child's start closure in a process, because the closure may use the current node.
        // Each child gets a separate process, so that a slow `init` does not delay the other
        // children.
        let host = self.host;
        drop(Task::spawn_child(&self.node, host, None, async move {
            if was_free {
                child.fetch().await;
            }
            let outcome = match claim.await {
                Ok(Claims { mut in_store, name }) => {
                    if !pauses {
                        in_store = in_store.map(Claim::without_pause);
                    }
                    let outcome = child.start(in_store, slow_inits).await;
                    drop(name);
                    outcome
                }
                Err(reason) => StartOutcome::failed_with(reason),
            };
            let Starting { node, item, .. } = child;
            Event::Started(item, outcome).post(&node, host);
        }));
    }

    /// Returns a future that waits for the name that was `taken`, if any, and then claims the item
    /// in the store, if there is one.
    fn claim(
        &self,
        item: &ItemId,
        mut taken: Option<TakenName>,
        cancelled: oneshot::Receiver<()>,
    ) -> impl Future<Output = Result<Claims, ExitReason>> + use<> {
        let store = self.store.clone();
        let permission = self.permission(item);
        let item = Arc::clone(item);
        let claims = async move {
            if let Some(name) = &mut taken {
                name.reserve().await;
            }
            let in_store = match (permission, store) {
                (Some(permission), store) => permission.claim(store, &item).await?,
                (None, Some(store)) => Some(store.claim(&item).await.map_err(ExitReason::error)?),
                (None, None) => None,
            };
            Ok(Claims {
                in_store,
                name: taken,
            })
        };
        async move {
            tokio::select! {
                biased;
                claims = claims => claims,
                _ = cancelled => Err(ExitReason::Shutdown),
            }
        }
    }
}

/// What a child needs before it starts.
struct Claims {
    in_store: Option<Claim>,
    /// The name for which the child has stood by. It is reserved until this is dropped.
    name: Option<TakenName>,
}

/// A child that is about to start.
struct Starting {
    node: LocalNode,
    host: Pid,
    supervisor: Arc<str>,
    item: ItemId,
    spec: PlacedSpec,
    seat: Seat,
    subtree: Subtree,
    root: Root,
    is_dynamic: bool,
}

/// How the start of a child has ended.
pub(super) enum StartOutcome {
    Running(Pid),
    Failed(FailedStart),
    /// Its `init` has exceeded the time limit, and its process was killed.
    TimedOut,
}

impl Starting {
    /// Fills the seat with what the last host has left to a caretaker, if anything.
    async fn fetch(&self) {
        let Self { node, item, .. } = self;
        let Some(id) = id_of(item) else { return };
        let Some(parcel) = fetch(node, Key::of(&id)).await else {
            return;
        };
        let (arrival, errors) = Arrival::decode(node, self.spec.movable(), &parcel);
        for error in errors {
            report!(
                error, node, EventKind::StateLost, %item, %error,
                "state can't be decoded: the child starts again without it"
            );
        }
        NameKeeper::new(node, item).claim(arrival.names());
        arrival.take_seat(node, &self.seat, &self.subtree);
    }

    /// Starts the child. If its `init` takes too long, kills it.
    async fn start(&self, claim: Option<Claim>, slow_inits: u32) -> StartOutcome {
        let Self {
            node, item, seat, ..
        } = self;
        let (previous, had_state) = {
            let remains = seat.lock();
            (remains.pid, remains.state.is_some())
        };

        let name = Item(Arc::clone(item));
        let root = self.root.clone();
        let mut start = pin!(self.spec.start(self.host, name, seat.clone(), claim, root));
        let new_process = || seat.lock().pid.filter(|pid| Some(*pid) != previous);
        let logged = self.log_if_slow(&mut start);
        let supervisor = Some(&*self.supervisor);
        let id = self.spec.id();
        let watched = watch_start(node, self.host, supervisor, id, !self.is_dynamic, logged);
        let outcome = match timeout(init_timeout(slow_inits), watched).await {
            Ok(result) => StartOutcome::from(result),
            Err(_elapsed) => match new_process() {
                Some(pid) => {
                    node.end_process(pid, ExitReason::Killed);
                    StartOutcome::TimedOut
                }
                // There is no process to kill yet.
                None => StartOutcome::from(start.await),
            },
        };

        if !matches!(outcome, StartOutcome::Running(_))
            && let Some(pid) = new_process()
        {
            // Its mailbox is back in the seat when it has ended.
            node.ended(pid).await;
            if had_state && seat.lock().state.is_none() {
                report!(
                    error, node, EventKind::StateLost, %item,
                    "child failed to start after a move: its state is dropped"
                );
            }
        }
        outcome
    }

    /// Waits for `start`, and names a dynamic child that keeps its caller waiting.
    async fn log_if_slow<F: Future + Unpin>(&self, mut start: F) -> F::Output {
        if self.is_dynamic {
            if let Ok(result) = timeout(SLOW_INIT, &mut start).await {
                return result;
            }
            let child = &*self.item;
            report!(
                warn, self.node, EventKind::SlowHandler, child, waited = ?SLOW_INIT,
                "child is slow to start: it is killed if its `init` times out; move slow work from \
                 `init` to a #[continue_] method"
            );
        }
        start.await
    }
}

impl StartOutcome {
    const fn failed_with(reason: ExitReason) -> Self {
        Self::Failed(FailedStart::Other(StartError::Init(reason)))
    }
}

impl From<Result<Pid, FailedStart>> for StartOutcome {
    fn from(result: Result<Pid, FailedStart>) -> Self {
        match result {
            Ok(pid) => Self::Running(pid),
            Err(error) => Self::Failed(error),
        }
    }
}
