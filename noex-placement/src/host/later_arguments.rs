//! Items with a stored message or a job that only a later release can handle.
//!
//! The first node of a release can send such messages to all items, and so can each item that it
//! takes. So an ordinary host only takes them up to twice the average load, and a canary takes a few.
//! The others wait for the next node of that release.

use std::time::Duration;

use noex_core::{Creation, LocalNode, Pid, task};
use noex_durable::{AwaitedArgument, LaterArguments};
use noex_gen_server::{Context, GenServer};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::client::DistributedSupervisorCall;
use super::server::{DistributedSupervisor, Posted, Role};
use super::shares::share_of;
use crate::plan::{Input, ItemId, Tier};

/// How long a host has for its answer, and then counts an item that has not arrived.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// An ordinary host with fewer items always has room.
const ITEMS_MIN: usize = 16;

/// How many items a canary takes besides its share.
const CANARY_ITEMS_MAX: usize = 16;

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
        let own = cx.node().creation();
        self.taken_for_arguments.retain(|item, expected_until| {
            let holder = self.placement.holder(item);
            now < *expected_until || holder.is_some_and(|holder| holder.node == own)
        });
        let has_room = match share_of(cx.node()).slots() {
            None => self.is_below_twice_the_average(own),
            Some(0) => false,
            Some(_) => self.taken_for_arguments.len() < CANARY_ITEMS_MAX,
        };
        if !has_room {
            return false;
        }

        let ArgumentQuestion { item, from, .. } = question;
        self.taken_for_arguments
            .insert(ItemId::clone(&item), now + ANSWER_TIMEOUT);
        // Otherwise balancing could give the item back before its message is due.
        self.handle(Input::StateRefused { item, by: from }, cx);
        true
    }

    /// Lets a new share give back the items that this host has taken. The old hosts can run them.
    pub(super) fn unpin_taken_for_arguments(&mut self) {
        for item in self.taken_for_arguments.keys() {
            self.placement.forget_refusals(item);
        }
    }

    fn is_below_twice_the_average(&self, own: Creation) -> bool {
        let mut total = 0;
        let mut held = 0;
        for (item, holder) in self.placement.holders() {
            let Some(holder) = holder else {
                continue;
            };
            total += 1;
            if holder.node == own || self.taken_for_arguments.contains_key(item) {
                held += 1;
            }
        }
        let is_other = |node: &Creation| *node != own && self.placement.is_host(*node);
        let hosts = 1 + self.hosts.nodes().filter(is_other).count();
        held < ITEMS_MIN || held * hosts < 2 * total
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
