//! How a host meets the other hosts, and exchanges messages with them.

use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::{Creation, Pid, task};
use noex_gen_server::{CastError, Context, GenServer};
use noex_registry::GroupEvent;

use super::admission::Direction;
use super::host_store::HostStore;
use super::message::{AllSlots, Content, HostMessage};
use super::server::{DistributedSupervisor, local_name};
use crate::clock::now;
use crate::plan::{Input, Offer, Seed};

impl DistributedSupervisor {
    /// Handles a change of the group of ordinary hosts, or of those with a share.
    pub(super) fn group_changed(&mut self, event: GroupEvent, cx: &Context<Self>) {
        self.read_shares(cx);
        let ordinary = local_name(&self.name);
        match event {
            GroupEvent::Joined { group, pid, .. } if *group == *ordinary => {
                self.host_joined(pid, cx);
            }
            GroupEvent::Left { group, pid, .. } if *group == *ordinary => self.host_left(pid, cx),
            GroupEvent::Joined { .. } | GroupEvent::Left { .. } => {}
        }
        self.perform(cx);
    }

    pub(super) fn host_joined(&mut self, host: Pid, cx: &Context<Self>) {
        let node = host.creation();
        let is_known = self.placement.is_host(node) && self.hosts.pid(node) == Some(host);
        if host == cx.pid() || is_known {
            return;
        }
        let Some(id) = cx.node().node_of(node) else {
            return;
        };
        self.hosts
            .joined(host, |other| cx.node().node_of(other).is_some());
        let seed = Seed::of_node(&id);
        self.handle(Input::HostUp { node, seed }, cx);
        self.update_share(host);
        self.update_host(node, cx);
        if self.hosts.is_heard(node) {
            self.handle(Input::Heard { node }, cx);
        }
        self.introduce(node, cx);
    }

    pub(super) fn host_left(&mut self, host: Pid, cx: &Context<Self>) {
        let node = host.creation();
        if self.hosts.pid(node) == Some(host) && !self.hosts.shares.contains_key(&host) {
            let was_lost = cx.node().node_of(node).is_none();
            self.handle(Input::HostGone { node, was_lost }, cx);
        }
    }

    pub(super) fn handle_message(&mut self, message: HostMessage, cx: &Context<Self>) {
        let HostMessage {
            from,
            host,
            stalled_lease,
            all_slots,
            is_dynamic,
            takes_worker_states,
            content,
        } = message;

        if let Some(host) = host {
            self.hosts.heard_from(from, host);
        }
        self.hosts.set_heard(from);

        if matches!(content, Content::Items(_)) && !takes_worker_states {
            self.servers.host_ignores_worker_states(from);
        }
        if let Some(lease) = stalled_lease {
            self.probe_for(from, lease, cx);
        }
        if let Some(AllSlots { store }) = all_slots {
            if let Some(store) = store {
                self.store_announced(from, store, cx);
            }
            self.hosts.set_all_items(from);
            self.update_host(from, cx);
        } else if self.servers.is_dynamic() && matches!(content, Content::Items(_)) {
            if is_dynamic {
                self.hosts.set_all_items(from);
            } else {
                self.hosts.set_items(from, Vec::new());
            }
            self.update_host(from, cx);
        } else if matches!(content, Content::Pull(_) | Content::Offer { .. }) {
            self.pass_move(from, Direction::Incoming, content, cx);
        } else {
            self.handle_content(from, content, cx);
        }

        self.handle(Input::Heard { node: from }, cx);
    }

    pub(super) fn handle_content(&mut self, from: Creation, content: Content, cx: &Context<Self>) {
        let input = match content {
            Content::Items(items) => {
                self.hosts.set_items(from, items);
                return self.update_host(from, cx);
            }
            Content::Store(store) => return self.store_announced(from, store, cx),
            Content::Introduce => return self.introduce(from, cx),
            Content::LeaseOverdue(lease) => {
                if self
                    .store_of(from, cx)
                    .is_some_and(|store| store.leases().is_removed(lease))
                {
                    self.send(from, Content::LeaseRemoved(lease), cx);
                }
                return;
            }
            Content::LeaseRemoved(lease) => {
                if let Some(store) = self.store_of(from, cx) {
                    store.leases().cut_off(lease);
                }
                return;
            }
            Content::Wrote(lease) => {
                if let Some(store) = self.store_of(from, cx) {
                    store.leases().other_wrote(lease);
                }
                return;
            }
            Content::Offer {
                item,
                attempt,
                history,
                state_size,
                is_forced,
                is_needed,
                tag,
            } => {
                let offer = Offer {
                    from,
                    attempt,
                    history,
                    state_size,
                    is_forced,
                    is_needed,
                };
                if tag != self.servers.tag(&item) {
                    return self.refuse(item, offer, cx);
                }
                Input::Offered { item, offer }
            }
            Content::Refused { item, attempt } => return self.offer_refused(item, attempt, cx),
            Content::StateRefused(item) => Input::StateRefused { item, by: from },
            Content::Pull(items) => Input::Pulled {
                items,
                by: from,
                pinned: self.servers.pinned(),
                busy: self.servers.busy(),
            },
        };

        self.handle(input, cx);
    }

    /// Tells the placement which items another host can run.
    fn update_host(&mut self, node: Creation, cx: &Context<Self>) {
        for input in self.hosts.inputs_about(node) {
            self.placement.handle_input(input, now());
        }
        self.perform(cx);
        self.retry_unloadable(cx);
    }

    pub(super) fn send(&self, to: Creation, content: Content, cx: &Context<Self>) {
        self.send_with(to, content, None, cx);
    }

    fn send_with(
        &self,
        to: Creation,
        content: Content,
        all_slots: Option<AllSlots>,
        cx: &Context<Self>,
    ) {
        let Some(host) = self.hosts.pid(to) else {
            return;
        };

        let message = HostMessage {
            from: cx.node().creation(),
            host: Some(cx.pid()),
            stalled_lease: match content {
                Content::LeaseOverdue(_) => self
                    .servers
                    .store()
                    .and_then(|store| store.leases().stalled_lease()),
                _ => None,
            },
            all_slots,
            is_dynamic: self.servers.is_dynamic(),
            takes_worker_states: matches!(content, Content::Items(_)),
            content,
        };

        match Self::cast(host, message) {
            Ok(()) => {}
            // The queue to that node is full of other messages, so wait for room in a separate
            // task. The task ends with the session, at the latest.
            Err(CastError::Full(message)) => {
                let sent = Self::cast_wait(host, message).timeout(Duration::MAX);
                drop(task::spawn_linked(cx.node(), cx.pid(), sent));
            }
            Err(error) => {
                noex_core::debug!(
                    supervisor = %Escaped(&self.name), %host, %error,
                    "message not sent"
                );
            }
        }
    }

    fn introduce(&self, node: Creation, cx: &Context<Self>) {
        if self.placement.settings.has_slots {
            // Each host of this name can run all slots, so it needs no list of them.
            let store = self.hosts.own_store.as_ref().map(HostStore::without_list);
            let nothing = Content::Pull(Vec::new());
            return self.send_with(node, nothing, Some(AllSlots { store }), cx);
        }
        if let Some(store) = &self.hosts.own_store {
            self.send(node, Content::Store(store.clone()), cx);
        }
        let items = if self.servers.is_dynamic() {
            Vec::new()
        } else {
            self.servers.items()
        };
        self.send(node, Content::Items(items), cx);
    }
}
