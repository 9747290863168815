//! How a host delays a dynamic child that may have made its last node crash. The child's
//! [`History`](super::history::History) decides, and this file has the claims and the timers.
//!
//! When a host starts a delayed suspect, it resets the loss counts of the suspects that have
//! already completed `init` there. Otherwise, the delays of innocent children would grow along with
//! the culprit's.

use std::hash::BuildHasher;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use foldhash::quality::FixedState;
use noex_core::sorted::sort;
use noex_core::{Creation, EventKind, report};
use noex_registry::{ClaimHistory, ItemHolder, Losses, Probation};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::child::Event;
use super::child_servers::Children;
use super::event::{Delay, Input};
use super::history::ClaimUpdate;
use super::late_aborts::{MEMORY, count_loss, to_deal};
use super::listed::listed_mut;
use super::residents::has_other_host;
use crate::dynamic::PROBATION_TIME;
use crate::host::{hosts_named, local_name};
use crate::plan::{self, ItemId};

/// A probation ends up to this much earlier, so that one update of the registry ends many.
const BATCH_TIME: Duration = Duration::from_millis(250);

/// How long a delayed start waits until the other nodes know that it begins.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);

/// A child that has recently started under this claim.
#[derive(Debug)]
pub(super) struct OnProbation {
    item: ItemId,
    claim: ClaimHistory,
    until: Instant,
}

impl Children {
    pub(super) fn follow_holder(
        &mut self,
        item: &str,
        before: Option<ItemHolder>,
        holder: Option<ItemHolder>,
    ) {
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        if let Some(before) = before
            && holder.is_none_or(|holder| holder.node != before.node)
            && self.node.node_of(before.node).is_none()
            && self.node.has_crashed(before.node)
        {
            let record = child
                .history
                .holder_crashed(before.probation, self.listed.rules);
            if let Some(record) = record {
                let of_node = self.listed.uncounted.entry(before.node).or_default();
                of_node.push((item.into(), record));
            }
        }
        if let Some(holder) = holder
            && holder.node != self.node.creation()
        {
            child.history.observe(holder, self.listed.rules);
        }
    }

    /// Counts the nodes that were just lost against their children, and separates the suspects. All
    /// hosts see the same children, so they come to the same result.
    pub(super) fn count_losses(&mut self) {
        for mut children in take(&mut self.listed.uncounted).into_values() {
            count_loss(&mut children);
            for (item, record) in &children {
                if let Some(child) = listed_mut(&mut self.children, item) {
                    child.history.loss_counted(*record);
                }
            }

            let mut hosts = self.registry.members(&local_name(&self.supervisor));
            sort(&mut hosts);
            for (item, host) in to_deal(children).into_iter().zip(hosts.iter().cycle()) {
                let to = host.creation();
                self.inputs.push_back(plan::Input::Assigned { item, to });
            }
        }
    }

    /// Suspects a child because the host to which it was offered is lost.
    pub(super) fn suspect_offered(&mut self, item: &ItemId, lost: Creation) {
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        let mut hosts = hosts_named(&self.registry, &self.supervisor);
        hosts.retain(|host| host.creation() != lost);

        let probation = child.history.offer_lost(hosts.len());
        self.registry
            .set_probation(vec![Arc::clone(item)], probation);
    }

    pub(super) fn is_suspected(&self, item: &str) -> bool {
        let child = self.listed_child(item);
        child.is_some_and(|child| child.history.is_suspected())
    }

    /// Returns how long the start of a child must wait, if it is suspected.
    pub(super) fn delay_of(&self, item: &ItemId) -> Option<Delay> {
        let history = &self.listed_child(item)?.history;
        // Most children have lost no node, and their starts need not look up the hosts.
        if !history.is_suspected() && !history.has_losses() {
            return None;
        }
        let has_other_host = has_other_host(&self.node, self.host, &self.supervisor);
        let random = FixedState::default().hash_one((item, self.host, history.crashes()));
        history.delay(self.listed.rules, has_other_host, random)
    }

    /// Puts the counts of a child that is about to start into its claim.
    pub(super) fn start_undelayed(&mut self, item: &ItemId) {
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        // The start need not wait for this, because the other hosts have counted the same crash.
        let update = child.history.start_undelayed();
        self.update_claim(item, &update);
    }

    pub(super) fn delay(&mut self, item: &ItemId, delay: Delay) {
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        let update = child.history.begin_delay(delay, self.listed.rules);
        self.update_claim(item, &update);

        let error = delay.error(self.listed.rules.detects_late_aborts);
        let Delay {
            time: delay,
            crashes,
            is_named,
        } = delay;
        let supervisor = &self.supervisor;
        let child = self.children[item].spec.id();
        if is_named {
            report!(
                warn, self.node, EventKind::ChildBacksOff, %supervisor, child, %crashes,
                ?delay,
                "child probably aborts its node: delaying the next start; no other child has run on \
                 all of the lost nodes, so terminate it or fix it"
            );
        } else {
            report!(
                warn, self.node, EventKind::ChildBacksOff, %supervisor, child, %crashes,
                ?delay,
                "child's node was lost shortly after its start: delaying the next start; if this \
                 repeats, the child may be the cause, so terminate it"
            );
        }
        self.outages.delayed(&self.node, child, &error);
        self.start_after(item, delay);
    }

    /// Sets the time at which a delayed child starts.
    pub(super) fn start_after(&mut self, item: &ItemId, delay: Duration) {
        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        let node = self.node.clone();
        let host = self.host;
        let item = Arc::clone(item);
        child.task.abort();
        child.task.spawn(async move {
            sleep(delay).await;
            Event::Input(item, Input::DelayOver).post(&node, host);
        });
    }

    /// Tells the other nodes that a suspect is about to start.
    pub(super) fn announce_retry(&mut self, item: &ItemId) {
        // If the node is lost now, this child is the likely cause. The earlier suspects stay on
        // probation, but their counts start over.
        let mut survivors = take(&mut self.listed.survivors);
        survivors.retain(|survivor| self.is_retried(survivor));
        self.registry
            .set_probation(survivors, Probation::Retried(0));

        let Some(child) = listed_mut(&mut self.children, item) else {
            return;
        };
        let node = self.node.clone();
        let host = self.host;
        let item = Arc::clone(item);
        let registry = Arc::clone(&self.registry);
        registry.set_probation(
            vec![Arc::clone(&item)],
            Probation::Retried(child.history.crashes()),
        );
        child.task.spawn(async move {
            let _unconfirmed = timeout(ANNOUNCE_TIMEOUT, registry.announce_entries()).await;
            Event::Input(item, Input::RetryAnnounced).post(&node, host);
        });
    }

    /// Must be called when the `init` of a child has ended.
    pub(super) fn begin_probation(&mut self, item: &ItemId) {
        if self.listed_child(item).is_none() {
            return;
        }
        let Some(claim) = self.registry.claim_history(item) else {
            return;
        };
        self.clear_losses_later(item, claim);
        if self.is_retried(item) {
            self.listed.survivors.push(Arc::clone(item));
        }
        self.listed.on_probation.push_back(OnProbation {
            item: Arc::clone(item),
            claim,
            until: Instant::now() + PROBATION_TIME - BATCH_TIME,
        });
        if self.listed.on_probation.len() == 1 {
            self.plan_end_of_probation();
        }
    }

    pub(super) fn cancel_delay(&mut self, item: &ItemId) {
        if let Some(child) = listed_mut(&mut self.children, item) {
            child.task.abort();
        }
    }

    pub(super) fn retry(&mut self, item: &ItemId) {
        if let Some(child) = listed_mut(&mut self.children, item) {
            child.history.end_delay();
        }
        self.begin_start(item);
    }

    pub(super) fn clear_losses(&mut self, item: ItemId, claim: ClaimHistory) {
        if self.registry.claim_history(&item) == Some(claim)
            && let Some(child) = listed_mut(&mut self.children, &item)
            && child.history.forget_losses()
        {
            self.registry.set_losses(item, Losses::NONE);
        }
    }

    fn clear_losses_later(&mut self, item: &ItemId, claim: ClaimHistory) {
        if let Some(child) = listed_mut(&mut self.children, item)
            && child.history.has_losses()
        {
            let node = self.node.clone();
            let host = self.host;
            let item = Arc::clone(item);
            child.task.spawn(async move {
                sleep(MEMORY).await;
                Event::Cleared(item, claim).post(&node, host);
            });
        }
    }

    fn update_claim(&self, item: &ItemId, update: &ClaimUpdate) {
        if let Some(losses) = update.losses {
            self.registry.set_losses(Arc::clone(item), losses);
        }
        if let Some(probation) = update.probation {
            self.registry
                .set_probation(vec![Arc::clone(item)], probation);
        }
    }

    fn is_retried(&self, item: &str) -> bool {
        let holder = self.registry.item_holder(item);
        holder.is_some_and(|holder| matches!(holder.probation, Probation::Retried(_)))
    }

    pub(super) fn end_probations(&mut self) {
        let limit = Instant::now() + BATCH_TIME;
        let queue = &mut self.listed.on_probation;
        let count = queue.partition_point(|child| child.until <= limit);
        let mut passed = Vec::new();
        for child in queue.drain(..count) {
            if self.registry.claim_history(&child.item) == Some(child.claim) {
                passed.push(child.item);
            }
        }
        queue.shrink_to(2 * queue.len());
        passed.retain(|item| !self.is_suspected(item));
        self.registry.set_probation(passed, Probation::Passed);

        let mut survivors = take(&mut self.listed.survivors);
        survivors.retain(|survivor| self.is_retried(survivor));
        self.listed.survivors = survivors;
        self.plan_end_of_probation();
    }

    fn plan_end_of_probation(&mut self) {
        let Some(first) = self.listed.on_probation.front() else {
            return;
        };
        let node = self.node.clone();
        let host = self.host;
        let until = first.until;
        self.tasks.spawn(async move {
            sleep_until(until).await;
            Event::EndOfProbation.post(&node, host);
        });
    }
}
