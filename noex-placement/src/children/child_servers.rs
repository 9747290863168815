//! `Children`: the children of a distributed supervisor, as its host sees them. It turns the requests
//! of the host into inputs for the machine of each child.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use noex_core::mailbox::Info;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_core::stop_budget::StopMark;
use noex_core::{Creation, EventKind, ExitReason, LocalNode, Pid, report};
use noex_durable::{Residences, States, Store, Urgency, Vacate};
use noex_gen_server::placed_types;
use noex_registry::{ItemHolder, NameKeeper, Registry};
use noex_supervisor::parts::{Outages, PlacedSpec, Tasks};
use tokio::sync::mpsc;

use super::builder::{DistributedSupervisorBuilder, Workers};
use super::child::{Child, Event};
use super::early_exits::EarlyExits;
use super::event::Input;
use super::listed::{Listed, check_name};
use super::local_child::Arrival;
use super::machine::State;
use super::residents::{announce, has_other_host};
use super::route_children;
use super::table::courier_of;
use crate::dynamic::{Update, item_of, states_of};
use crate::host::{
    AnyState, Change, Decoded, Done, End, Fate, Leaving, Packed, Posted, Prepared, Remaining,
    Servers,
};
use crate::plan::{self, ItemId};

/// The children of a distributed supervisor.
#[derive(Debug)]
pub(super) struct Children {
    pub(super) node: LocalNode,
    pub(super) host: Pid,
    pub(super) registry: Arc<Registry>,
    /// The node's store. `None` unless the store is shared, or has a state of this supervisor.
    pub(super) store: Option<Store>,

    // The settings.
    pub(super) supervisor: Arc<str>,
    /// Whether rebalancing also moves children that lose their state in a move.
    moves_all: bool,
    /// See [`DistributedSupervisorBuilder::move_after`].
    pub(super) move_after: Option<u32>,
    /// See [`DistributedSupervisorBuilder::keep_running_in_store_outages`].
    pub(super) runs_in_store_outages: bool,
    pub(super) workers: Option<Workers>,
    /// See [`DistributedSupervisorBuilder::list_name`].
    list_name: Option<Arc<str>>,

    // The children.
    pub(super) children: SortedMap<ItemId, Child>,
    /// Those that are running.
    pub(super) items_by_pid: SortedMap<Pid, ItemId>,
    pub(super) ended_early: EarlyExits,
    pub(super) outages: Outages,
    pub(super) listed: Listed,
    /// The hosts that ignore the states of nested workers.
    pub(super) hosts_without_worker_states: Vec<Creation>,
    /// What the placement has yet to learn.
    pub(super) inputs: VecDeque<plan::Input>,
    pub(super) tasks: Tasks,

    // The stop of the node.
    is_stopping: bool,
    /// Set once all children must run empty.
    pub(super) leaving: Option<mpsc::WeakSender<Infallible>>,
    /// The attempts that workers have left on this node.
    residences: Residences,
}

impl Children {
    pub(super) fn new(
        node: &LocalNode,
        host: Pid,
        builder: DistributedSupervisorBuilder,
    ) -> Result<Self, ExitReason> {
        if builder.factory.is_some() && !builder.children.is_empty() {
            let text = "a dynamic supervisor can't have fixed children: use two supervisors";
            return Err(ExitReason::error(text));
        }

        if builder.factory.is_none() && (builder.detects_late_aborts || builder.is_at_most_once) {
            let text = "`detect_late_aborts` and `at_most_once` need a dynamic supervisor";
            return Err(ExitReason::error(text));
        }
        let listed = Listed::new(&builder);
        check_name(node, &builder.name, builder.factory.is_some())?;

        let mut children = SortedMap::new();
        let mut fixed = SortedSet::new();
        for spec in builder.children {
            fixed.insert(spec.id().into());
            if let Some(server) = spec.type_name() {
                placed_types::add(node, server);
            }
            let item = item_of(&builder.name, spec.id());
            if let Some(child) = children.insert(item, Child::new(spec, None)) {
                let text = format!("two children have the id `{}`", child.spec.id());
                return Err(ExitReason::error(text));
            }
        }

        let has_durable = children.values().any(|child| is_durable(&child.spec));
        let store = match Store::of(node) {
            Ok(store) if has_durable || store.backend().is_shared() => Some(store),
            Ok(store) if builder.list_name.is_some() => Some(store),
            Err(error) if has_durable => return Err(ExitReason::error(error)),
            Ok(_) | Err(_) => None,
        };

        if builder.factory.is_some()
            && let Some(store) = &store
        {
            store.leases().expire_claims(&builder.name);
        }

        let residences = Residences::default();
        if builder.workers.is_some() {
            announce(node, &builder.name, residences.clone());
        }

        route_children(node);
        Ok(Self {
            node: node.clone(),
            host,
            outages: Outages::new(host, Some(Arc::clone(&builder.name)), fixed),
            supervisor: builder.name,
            move_after: builder.move_after,
            moves_all: builder.moves_all,
            runs_in_store_outages: builder.runs_in_store_outages,
            workers: builder.workers,
            residences,
            children,
            items_by_pid: SortedMap::new(),
            hosts_without_worker_states: Vec::new(),
            inputs: VecDeque::new(),
            is_stopping: false,
            leaving: None,
            ended_early: EarlyExits::default(),
            tasks: Tasks::default(),
            store,
            registry: Registry::of(node).expect("a host checks that first"),
            listed,
            list_name: builder.list_name,
        })
    }

    /// Returns `true` if a child only moves when its host stops.
    pub(super) fn is_pinned(&self, spec: &PlacedSpec) -> bool {
        (!self.moves_all && spec.movable().is_none()) || self.listed.rules.runs_once(spec)
    }

    pub(super) fn stop_host(&self, reason: ExitReason) {
        self.node.post(self.host, Info::Stop(reason));
    }

    /// Returns `true` if the node stops, and another one may keep what the children leave behind.
    pub(super) fn may_have_caretaker(&self) -> bool {
        self.node.is_draining() && !self.node.peers().is_empty()
    }

    fn state_of(&self, item: &str) -> Option<&State> {
        Some(self.children.get(item)?.machine.state())
    }
}

pub(super) fn is_durable(spec: &PlacedSpec) -> bool {
    spec.movable()
        .is_some_and(|movable| movable.format.is_some())
}

/// Passes the messages that the children have not handled to their next holders.
impl Drop for Children {
    fn drop(&mut self) {
        // They end by themselves.
        drop(self.residences.stop(&self.node));

        let node = &self.node;
        let may_have_caretaker = self.may_have_caretaker();
        for (item, child) in &mut self.children {
            child.seat_arrival(node);
            let Some(local) = &mut child.local else {
                continue;
            };
            if child.machine.is_lost() {
                local.leave(node, item, Fate::Lost);
            } else if may_have_caretaker {
                local.deposit(node, item);
            } else {
                local.abandon(node, item);
            }
        }
    }
}

impl Servers for Children {
    fn items(&self) -> Vec<ItemId> {
        self.children.keys().cloned().collect()
    }

    fn is_dynamic(&self) -> bool {
        self.listed.factory.is_some()
    }

    fn host_ignores_worker_states(&mut self, host: Creation) {
        if !self.hosts_without_worker_states.contains(&host) {
            self.hosts_without_worker_states.push(host);
        }
    }

    fn prepare(&mut self) -> Prepared {
        if self.is_dynamic() {
            self.start_helpers()
        } else {
            Box::pin(ready(Ok(())))
        }
    }

    fn poll_input(&mut self) -> Option<plan::Input> {
        // The host has passed on all changes of one event by now.
        self.count_losses();
        self.inputs.pop_front()
    }

    fn tag(&self, item: &str) -> Option<[u64; 2]> {
        Some(self.listed_child(item)?.entry.tag.to_array())
    }

    fn holder_changed(
        &mut self,
        item: &str,
        before: Option<ItemHolder>,
        holder: Option<ItemHolder>,
    ) {
        if holder.is_some_and(|holder| holder.node != self.node.creation())
            && let Some(child) = self.children.get_mut(item)
        {
            child.has_no_parcel = false;
        }
        self.follow_holder(item, before, holder);
    }

    fn expect_mail(&self) {
        courier_of(&self.node).expect_mail();
    }

    fn start(&mut self, item: ItemId, state: Option<AnyState>) {
        if let Some(state) = state
            && let Some(child) = self.children.get_mut(&item)
        {
            let mut arrival = state.downcast::<Arrival>().unwrap_or_default();
            if let Some(state) = arrival.undecoded.take() {
                child.local().undecoded = Some(state);
            }
            let arrival = child.arrival.insert(arrival);
            if arrival.needs_release() {
                NameKeeper::new(&self.node, &item).claim(arrival.names());
                return self.handle(&item, Input::Arrive);
            }
        }
        self.begin_start(&item);
    }

    fn arrived(&mut self, item: &ItemId) {
        if let Some(State::Arriving) = self.state_of(item) {
            self.begin_start(item);
        }
    }

    fn stop(&mut self, item: ItemId, end: End) {
        self.handle(&item, Input::Stop(end));
    }

    fn pack(&mut self, item: &ItemId) -> Packed {
        let local = match self.children.get_mut(item) {
            Some(child) => child.local(),
            None => return Box::pin(ready(None)),
        };
        let state = match local.encode_state() {
            Ok(state) => state,
            Err(error) if self.is_stopping => {
                report!(
                    error, self.node, EventKind::StateLost, %item, %error,
                    "state can't be encoded: the child starts without it on the next node"
                );
                None
            }
            Err(error) => {
                report!(
                    warn, self.node, EventKind::StateRefused, %item, %error,
                    "state can't be encoded: the child stays on this node"
                );
                return Box::pin(ready(None));
            }
        };
        let packed = local.pack(&self.node, state);
        if local.named_children.is_empty() {
            return Box::pin(ready(packed));
        }

        // If the next host still saw their names, a movable child would fail to start its children.
        let registry = Arc::clone(&self.registry);
        Box::pin(async move {
            registry.announce_briefly(None).await;
            packed
        })
    }

    fn left(&mut self, item: &ItemId, fate: Fate) {
        self.handle(item, Input::Left(fate));
    }

    fn holder_crashed(&mut self, item: &ItemId) {
        if let Some(child) = self.children.get_mut(item) {
            child.has_no_parcel = true;
        }
    }

    fn begin_to_stop(&mut self) {
        self.is_stopping = true;
    }

    fn vacate(&mut self, item: &ItemId, urgency: Urgency, leaving: Option<Leaving>) {
        if let Some(leaving) = &leaving {
            self.leaving = Some(leaving.downgrade());
        }
        let Some(&State::Running { pid, .. }) = self.state_of(item) else {
            return;
        };

        let node = self.node.clone();
        let host = self.host;
        let item = Arc::clone(item);
        let own_node = node.clone();
        let supervisor = Arc::clone(&self.supervisor);
        let request = Vacate {
            urgency,
            can_leave: Box::new(move || has_other_host(&own_node, host, &supervisor)),
            residences: self.residences.clone(),
            done: Box::new(move || {
                Posted::Input(plan::Input::Vacated { item }).post(&node, host);
                drop(leaving);
            }),
        };
        self.node.post(pid, Info::Other(Box::new(request)));
    }

    fn hurry(&mut self) {
        for item in self.items() {
            self.handle(&item, Input::Hurry);
        }
    }

    fn has_mail(&self, item: &str) -> bool {
        let local = self
            .children
            .get(item)
            .and_then(|child| child.local.as_ref());
        local.is_some_and(|local| local.has_mail())
    }

    fn remaining(&self) -> Remaining {
        self.remaining_children()
    }

    fn stop_all(&mut self) -> Done {
        let residences = self.residences.stop(&self.node);
        let servers = self.stop_servers();
        let helpers = self.stop_helpers();
        Box::pin(async {
            servers.await;
            residences.await;
            helpers.await;
        })
    }

    fn decode(&self, item: &str, state: &[u8]) -> Decoded {
        let (arrival, errors) = if self.is_suspected(item) {
            Arrival::unpack(&self.node, state)
        } else {
            let movable = match self.make_spec(item) {
                Some(spec) => spec.movable(),
                None => self.children[item].spec.movable(),
            };
            Arrival::decode(&self.node, movable, state)
        };
        let state = Box::new(arrival);
        Decoded { state, errors }
    }

    fn finish_handover(&mut self) -> Done {
        let residences = self.residences.stop(&self.node);
        let removals = self.listed.await_removals();
        // A node that stops waits for the attempts after the handover.
        let is_node_stopping = self.node.stop_time(StopMark::Interrupt).is_some();
        Box::pin(async move {
            if !is_node_stopping {
                residences.await;
            }
            removals.await;
        })
    }

    fn residents(&self) -> usize {
        self.residences.attempts()
    }

    fn pinned(&self) -> SortedSet<ItemId> {
        let is_pinned = |item: &&ItemId| self.is_pinned(&self.children[*item].spec);
        self.children.keys().filter(is_pinned).cloned().collect()
    }

    fn log(&self, change: Change, items: &[ItemId]) {
        self.log_change(change, items);
    }

    fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    fn format(&self, item: &str) -> Option<u32> {
        if self.list_name.is_some() && !self.is_dynamic() {
            // The coordinator stores the list.
            return Some(0);
        }
        self.children.get(item)?.spec.movable()?.format
    }

    fn states(&self) -> Vec<States> {
        if let Some(name) = &self.list_name {
            return states_of(name);
        }
        let mut states = Vec::new();
        for (item, child) in &self.children {
            if let Some(movable) = child.spec.movable()
                && movable.format.is_some()
            {
                states.push(States {
                    kind: (movable.protocol)().into(),
                    name: Some(Arc::clone(item)),
                });
            }
        }
        states
    }

    fn can_finish(&self, item: &str) -> bool {
        // A finished claim may be that of an earlier dynamic child with the same id.
        if self.is_dynamic() {
            return false;
        }
        self.children
            .get(item)
            .is_some_and(|child| !child.spec.is_restarted(&ExitReason::Normal))
    }

    fn handle_info(&mut self, info: Info) {
        match info {
            Info::Exit(exit) => self.exited(exit.from, exit.reason),
            Info::Other(posted) => match posted.downcast::<Event>() {
                Ok(event) => self.handle_event(*event),
                Err(posted) => {
                    for update in *posted.downcast::<Vec<Update>>().unwrap_or_default() {
                        self.handle_update(update);
                    }
                }
            },
            _ => {}
        }
    }
}
