//! How a host claims items, follows their holders, and handles the end of their servers.

use std::sync::Arc;

use noex_core::log::Escaped;
use noex_core::{EventKind, ExitReason, report};
use noex_durable::Blame;
use noex_gen_server::Context;
use noex_registry::{ItemEvent, ItemHolder};

use super::client::DistributedChildInfo;
use super::server::{DistributedSupervisor, Role};
use super::servers::{Cause, Change, Fate, ItemEnded};
use crate::clock::now;
use crate::plan::{Input, ItemId};

impl DistributedSupervisor {
    /// Asks for free items. Their servers start when the claims are granted.
    pub(super) fn claim(&mut self, items: Vec<ItemId>, cx: &Context<Self>) {
        self.servers.expect_mail();
        let claimed = self.registry.ask_for_items(&items, cx.pid());
        for (item, is_claimed) in items.into_iter().zip(claimed) {
            if !is_claimed {
                let input = Input::Claimed { item, is_claimed };
                self.placement.handle_input(input, now());
            }
        }
    }

    fn granted(&mut self, mut items: Vec<ItemId>, cx: &Context<Self>) {
        if self.servers.is_dynamic() {
            // An item may have been removed since.
            items.retain(|item| self.registry.claim_history(item).is_some());
        }
        if self.role != Role::Active {
            for item in items {
                self.registry.release_item(item);
            }
            return;
        }
        self.servers.log(Change::Claimed, &items);
        for item in items {
            let is_claimed = true;
            self.placement
                .handle_input(Input::Claimed { item, is_claimed }, now());
        }
        self.perform(cx);
    }

    /// Passes the changes of a dynamic list to the placement. Returns `true` if there were any.
    pub(super) fn follow_list(&mut self) -> bool {
        let mut has_changed = false;
        while let Some(input) = self.servers.poll_input() {
            if let Input::Removed { item } = &input {
                self.end_offer(item);
                self.arrived.remove(item);
                self.hosts.unloadable.remove(item);
                drop(self.transfers.take_received(item));
            }
            self.placement.handle_input(input, now());
            has_changed = true;
        }
        has_changed
    }

    pub(super) fn item_event(&mut self, event: ItemEvent, cx: &Context<Self>) {
        let input = match event {
            ItemEvent::AllChanged { changes } => {
                for (item, holder) in changes {
                    if !holder.is_some_and(|holder| holder.is_draining) {
                        drop(self.transfers.take_received(&item));
                    }
                    if let Some(holder) = holder
                        && holder.node == cx.node().creation()
                        && !holder.is_arriving
                    {
                        self.servers.arrived(&item);
                    }
                    let input = self.holder_changed(item, holder, cx);
                    self.placement.handle_input(input, now());
                }
                return self.perform(cx);
            }
            ItemEvent::Lost {
                item,
                winner,
                was_handed_over,
            } => {
                self.end_offer(&item);
                if was_handed_over {
                    self.servers
                        .left(&item, Fate::HandedOver(winner.creation()));
                } else {
                    self.servers.left(&item, Fate::Lost);
                    self.servers.log(Change::Lost(winner), &[Arc::clone(&item)]);
                }
                self.arrived.remove(&item);
                Input::Lost { item, winner }
            }
            ItemEvent::Granted { items } => return self.granted(items, cx),
            ItemEvent::CaughtUp => Input::CaughtUp,
            _ => return,
        };

        self.handle(input, cx);
    }

    pub(super) fn server_ended(&mut self, ended: ItemEnded, cx: &Context<Self>) {
        let ItemEnded {
            item,
            is_restarted,
            has_progressed,
            cause,
        } = ended;
        if has_progressed {
            let item = Arc::clone(&item);
            self.placement
                .handle_input(Input::Progressed { item }, now());
        }
        let input = Input::ServerEnded {
            item: Arc::clone(&item),
            is_restarted,
        };
        self.handle(input, cx);
        if let Some(cause) = cause {
            self.log_end(&item, cause, cx);
        }
    }

    pub(super) fn finish(&self, item: ItemId) {
        noex_core::info!(
            supervisor = %Escaped(&self.name), child = self.child_id(&item),
            "child has ended and is not restarted: calls to it fail"
        );
        self.registry.finish_item(item);
    }

    pub(super) fn holder_changed(
        &mut self,
        item: ItemId,
        mut holder: Option<ItemHolder>,
        cx: &Context<Self>,
    ) -> Input {
        // Ignore the finished flag if the child is permanent on this node. The child may have
        // finished on a node with another version of the program, and must start again here.
        if let Some(holder) = &mut holder {
            holder.is_finished &= self.servers.can_finish(&item);
        }

        self.servers
            .holder_changed(&item, self.placement.holder(&item), holder);

        let mut was_lost = false;
        if holder.is_none()
            && let Some(previous) = self.placement.holder(&item)
        {
            was_lost = cx.node().node_of(previous.node).is_none();
            // The news that a node has left can arrive before the release of its items.
            if cx.node().has_crashed(previous.node) {
                self.servers.holder_crashed(&item);
            }
        }

        Input::HolderChanged {
            item,
            holder,
            was_lost,
        }
    }

    pub(super) fn infos(&self, cx: &Context<Self>) -> Vec<DistributedChildInfo> {
        self.placement
            .holders()
            .map(|(item, holder)| DistributedChildInfo {
                id: self.child_id(item).into(),
                node: holder.and_then(|holder| cx.node().node_of(holder.node)),
                pid: self.registry.whereis(item),
            })
            .collect()
    }

    pub(super) fn child_id<'a>(&self, item: &'a str) -> &'a str {
        item.get(self.name.len() + 1..).unwrap_or(item)
    }

    fn log_end(&self, item: &str, cause: Cause, cx: &Context<Self>) {
        let supervisor = &self.name;
        let child = self.child_id(item);
        let restart_in = self
            .placement
            .restart_at(item)
            .map(|at| at.saturating_duration_since(now()));

        let is_worker = self.placement.settings.are_workers();
        match (cause, restart_in) {
            (Cause::NotStarted(error), _) => {
                // The coordinator may remove a dynamic child instead.
                let restart_in = restart_in
                    .filter(|_| !self.servers.is_dynamic())
                    .map(|time| format!("{time:?}"));
                report!(
                    warn, cx.node(), EventKind::ChildFailed,
                    %supervisor, child, error, restart_in?,
                    "child failed to start"
                );
            }
            // The line about the cause, such as a lost lease, is all that users need.
            (Cause::Exited(_, reason), _) if is_worker && Blame::of(&reason) == Blame::Eviction => {
                let kind = match restart_in {
                    Some(_) => EventKind::ChildBacksOff,
                    None => EventKind::ChildFailed,
                };
                cx.node().count_events(kind, 1);
            }
            (Cause::Exited(pid, reason), Some(restart_in)) => {
                let reason = reason.to_string();
                report!(
                    warn, cx.node(), EventKind::ChildBacksOff,
                    %supervisor, child, %pid, reason, ?restart_in,
                    "child ended: restarting it on this node"
                );
            }
            (Cause::Exited(pid, reason), None)
                if reason.is_orderly() || matches!(reason, ExitReason::NameConflict(_)) =>
            {
                noex_core::debug!(
                    supervisor = %Escaped(&supervisor), child, %pid,
                    reason = %Escaped(&reason), "child ended"
                );
            }
            (Cause::Exited(pid, reason), None) => {
                let reason = reason.to_string();
                report!(
                    warn, cx.node(), EventKind::ChildFailed,
                    %supervisor, child, %pid, reason,
                    "child ended: not restarting it on this node"
                );
            }
        }
    }
}
