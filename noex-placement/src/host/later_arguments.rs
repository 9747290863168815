//! Items with a stored message or a job that only a later release can handle.
//!
//! The first node of a release can send such messages to all items. So a host only takes them up to
//! twice the average load, and the others wait for the next node of that release.

use std::time::Duration;

use noex_core::{Creation, LocalNode, Pid, task};
use noex_durable::{AwaitedArgument, LaterArguments};
use noex_gen_server::{Context, GenServer};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::client::DistributedSupervisorCall;
use super::server::{DistributedSupervisor, Posted, Role};
use crate::plan::{Input, ItemId, Tier};

/// How long a host has for its answer, and then counts an item that has not arrived.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// A host with fewer items always has room.
const ITEMS_MIN: usize = 16;

/// Asks a host to take an item, if its release has a parameter.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ArgumentQuestion {
    item: ItemId,
    from: Creation,
    protocol: String,
    /// `Handler.parameter`
    path: String,
}

impl DistributedSupervisor {
    /// Looks for a host that knows an argument.
    pub(super) fn give_to_later_release(&mut self, request: AwaitedArgument, cx: &Context<Self>) {
        let from = cx.node().creation();
        let holder = self.placement.holder(&request.item);
        if holder.is_none_or(|holder| holder.node != from) {
            return;
        }

        let mut hosts = Vec::new();
        for tier in [Tier::Ordinary, Tier::AboveZero] {
            for node in self.hosts.nodes() {
                if node != from
                    && self.placement.tier_of(node) == Some(tier)
                    && !self.hosts.has_other_store(node)
                {
                    hosts.extend(self.hosts.pid(node));
                }
            }
        }
        let question = ArgumentQuestion {
            item: request.item,
            from,
            protocol: request.argument.protocol.into(),
            path: request.argument.path,
        };
        let asking = ask_in_turn(cx.node().clone(), cx.pid(), hosts, question);
        self.tasks.spawn(task::within(cx.node(), asking));
    }

    /// Returns `true` if this host knows the argument, and has room for the item.
    pub(super) fn accepts_for_argument(
        &mut self,
        question: ArgumentQuestion,
        cx: &Context<Self>,
    ) -> bool {
        if self.role != Role::Active
            || !LaterArguments::is_known(cx.node(), &question.protocol, &question.path)
        {
            return false;
        }

        let now = Instant::now();
        self.promised.retain(|_, until| now < *until);
        let mut total = 0;
        let mut own = 0;
        for (item, holder) in self.placement.holders() {
            let Some(holder) = holder else {
                continue;
            };
            total += 1;
            if holder.node == cx.node().creation() || self.promised.contains_key(item) {
                own += 1;
            }
        }
        let is_other =
            |node: &Creation| *node != cx.node().creation() && self.placement.is_host(*node);
        let hosts = 1 + self.hosts.nodes().filter(is_other).count();
        if own >= ITEMS_MIN && own * hosts >= 2 * total {
            return false;
        }

        let ArgumentQuestion { item, from, .. } = question;
        if self.placement.holder(&item).is_some() {
            self.promised
                .insert(ItemId::clone(&item), now + ANSWER_TIMEOUT);
        }
        // Otherwise balancing could give the item back before its message is due.
        self.handle(Input::StateRefused { item, by: from }, cx);
        true
    }
}

async fn ask_in_turn(node: LocalNode, own: Pid, hosts: Vec<Pid>, question: ArgumentQuestion) {
    for host in hosts {
        let call = |reply| DistributedSupervisorCall::TakesArgument(question.clone(), reply);
        let answer = DistributedSupervisor::call(host, call).timeout(ANSWER_TIMEOUT);
        if answer.await == Ok(true) {
            let item = question.item;
            let to = host.creation();
            return Posted::Input(Input::Unloadable { item, to }).post(&node, own);
        }
    }
}
