//! `Replica`: the copy of the list on one host. It is a process of its own, so that it also answers
//! while its host is starting or busy.
//!
//! A replica only accepts changes from the last coordinator that has read it, and notifies the
//! previous one, so that lists don't diverge. It reads errors and slow starts from the tables of
//! its own node, so these survive a move of the coordinator.

use std::sync::Arc;
use std::time::Duration;

use noex_core::inspect::Role;
use noex_core::mailbox::Info;
use noex_core::{CallError, Creation, ExitReason, LocalNode, Pid, ReplyTo, task};
use noex_gen_server::{Context, Flow, GenServer};
use noex_registry::Registry;
use noex_supervisor::parts::{last_error, slow_starts};
use tokio::time::{sleep, timeout};

use super::coordinator::Coordinator;
use super::list::{Change, List, PAGES, count_for};
use super::message::{LocalState, Pages, Question, ReplicaCall, part_size};
use super::names::helper_name;
use super::page::{ChildId, Entry};
use super::trust::Trust;

/// The delay before a failed call to a replica or the coordinator is repeated.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// How long a new replica waits until the other nodes know of it.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// The encoded size of a slow start without its id, at most.
const SLOW_START_OVERHEAD: usize = 48;

pub(crate) struct Replica {
    host: Pid,
    list: List,
    /// The coordinator that has last read this copy. Only its changes follow without a gap.
    coordinator: Option<Pid>,
}

/// What a replica posts to its host, as a `Vec`.
pub(crate) enum Update {
    /// The entry that should run now. If it is new, also the host that should claim it.
    Entry(ChildId, Option<Entry>, Option<Creation>),
    /// The entry of the previous update was hidden until now, so its child runs at most once.
    Returned(ChildId),
    Question(ChildId, Question, ReplyTo<LocalState>),
}

impl Replica {
    /// Starts the replica of `host`, and waits until it has the list of the running hosts.
    pub(crate) async fn start_for(
        node: &LocalNode,
        registry: &Registry,
        host: Pid,
        supervisor: &str,
    ) -> Result<Pid, ExitReason> {
        let own = Self::start(host).link_with(host).await?.pid();
        let group = helper_name(supervisor);
        registry.join(&group, own).map_err(ExitReason::error)?;
        let _unconfirmed = timeout(ANNOUNCE_TIMEOUT, registry.announce_entries()).await;

        loop {
            let mut others = registry.members(&group);
            others.retain(|other| other.creation() != node.creation());
            others.retain(|other| Trust::of(node, *other) == Trust::Trusted);
            let mut has_failed = false;
            let mut list = List::new();
            for other in others {
                match Self::read(other, None).await {
                    Ok(copy) => drop(list.merge(&copy.pages, node.wall_clock())),
                    Err(_) => has_failed = true,
                }
            }

            // The replicas that have answered may be as new as this one.
            if has_failed && list == List::new() {
                sleep(RETRY_DELAY).await;
                continue;
            }
            let changes = list.missing_in(&[]);
            Self::call(own, |reply| ReplicaCall::Apply(None, changes, reply))
                .timeout(Duration::MAX)
                .await
                .map_err(ExitReason::error)?;
            return Ok(own);
        }
    }

    /// Reads all pages of a replica. Waits for as long as there is a session with its node.
    pub(super) async fn read(replica: Pid, coordinator: Option<Pid>) -> Result<Pages, CallError> {
        let mut all = Pages::default();
        while all.pages.len() < PAGES {
            let first = all.pages.len();
            let make = |reply| ReplicaCall::Read(first, coordinator, reply);
            let part = Self::call(replica, make).timeout(Duration::MAX).await?;
            all.pages.extend(part.pages);
            all.has_switched |= part.has_switched;
        }
        Ok(all)
    }

    /// Applies changes, and tells the host. Returns `true` if they have affected any child.
    fn apply(&mut self, changes: &[Change], node: &LocalNode) -> bool {
        let wall = node.wall_clock();
        let mut updates = Vec::new();
        for change in changes {
            let first_host = match change {
                Change::Add { host, .. } => *host,
                Change::Remove { .. } | Change::Merge { .. } => None,
            };
            let hidden = self.list.hidden_before(change);
            for id in self.list.apply(change, wall) {
                let entry = self.list.entries(&id).first().cloned();
                let has_returned = entry.as_ref().is_some_and(|new| hidden.contains(&new.tag));
                updates.push(Update::Entry(Arc::clone(&id), entry, first_host));
                if has_returned {
                    updates.push(Update::Returned(id));
                }
            }
        }
        if updates.is_empty() {
            return false;
        }
        node.post(self.host, Info::Other(Box::new(updates)));
        true
    }

    /// Tells the coordinator that it must read this copy again. If the session is lost first, it
    /// does so anyway.
    fn leave_coordinator(&mut self, cx: &Context<Self>) {
        if let Some(coordinator) = self.coordinator.take() {
            let sent = Coordinator::cast_wait(coordinator, cx.pid()).timeout(Duration::MAX);
            // The cast runs no code of the program, so it does not panic.
            drop(task::spawn(cx.node(), sent));
        }
    }

    /// Returns as many of the host's slow starts as fit into a message.
    fn slowest_starts(&self, node: &LocalNode) -> Vec<(ChildId, Duration)> {
        let mut starts = Vec::new();
        for start in slow_starts(node) {
            if start.supervisor == self.host {
                starts.push((start.id, start.elapsed));
            }
        }
        let sizes = starts.iter().map(|(id, _)| id.len() + SLOW_START_OVERHEAD);
        starts.truncate(count_for(part_size(node), sizes));
        starts
    }
}

impl GenServer for Replica {
    type Args = Pid;
    type Call = ReplicaCall;
    type Cast = ();

    const __ROLE: Role = Role::Host;

    async fn init(host: Pid, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self {
            host,
            list: List::new(),
            coordinator: None,
        })
    }

    async fn handle_call(&mut self, call: ReplicaCall, cx: &mut Context<Self>) -> Flow {
        match call {
            ReplicaCall::Read(first, coordinator, reply) => {
                let mut has_switched = false;
                if coordinator.is_some() && coordinator != self.coordinator {
                    has_switched = self.coordinator.is_some();
                    self.leave_coordinator(cx);
                    self.coordinator = coordinator;
                }
                let pages = self.list.pages_from(first, part_size(cx.node())).to_vec();
                reply.send(Pages {
                    pages,
                    has_switched,
                });
            }
            ReplicaCall::Apply(None, changes, reply) => {
                if self.apply(&changes, cx.node()) {
                    self.leave_coordinator(cx);
                }
                reply.send(true);
            }
            ReplicaCall::Apply(coordinator, changes, reply) => {
                let is_followed = coordinator == self.coordinator;
                if is_followed {
                    self.apply(&changes, cx.node());
                }
                reply.send(is_followed);
            }
            ReplicaCall::Ask(id, question, reply) => {
                let updates = vec![Update::Question(id, question, reply)];
                cx.node().post(self.host, Info::Other(Box::new(updates)));
            }
            ReplicaCall::LastError(id, reply) => reply.send(last_error(cx.node(), self.host, &id)),
            ReplicaCall::SlowStarts(reply) => reply.send(self.slowest_starts(cx.node())),
        }
        Flow::Continue
    }

    fn protocol() -> &'static str {
        "noex.dynamic_replica"
    }
}
