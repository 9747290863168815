//! How a host gives an item to another host, and takes one over.

use std::sync::Arc;
use std::time::Duration;

use noex_core::log::Escaped;
use noex_core::{EventKind, report};
use noex_gen_server::Context;
use tokio::time::{sleep, timeout};

use super::admission::Direction;
use super::message::Content;
use super::server::{DistributedSupervisor, Posted};
use super::servers::{Change, Decoded, Fate};
use super::transfers::Progress;
use crate::clock::now;
use crate::plan::{Input, ItemId, Offer, OwnOffer};

/// How long a handover waits for the connected nodes to confirm that they are holding back calls to
/// the children that are about to move.
pub(super) const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// The delay before a takeover is logged, so that one log line covers all children that are taken
/// over within this time.
const TAKEOVER_LOG_DELAY: Duration = Duration::from_millis(100);

impl DistributedSupervisor {
    pub(super) fn announce_handover(&mut self, items: Vec<ItemId>, cx: &Context<Self>) {
        self.servers.log(Change::Leaving, &items);
        let node = cx.node().clone();
        let host = cx.pid();
        let registry = Arc::clone(&self.registry);
        let supervisor = Arc::clone(&self.name);
        let ready = self.servers.ready_for_more();
        self.tasks.spawn(async move {
            ready.await;
            let announced = registry.announce_handover(items.clone());
            if timeout(ANNOUNCE_TIMEOUT, announced).await.is_err() {
                noex_core::debug!(
                    supervisor = %Escaped(&supervisor),
                    "handover not confirmed by all nodes: their late messages are sent back"
                );
            }
            Posted::Input(Input::HandoverAnnounced { items }).post(&node, host);
        });
    }

    pub(super) fn send_state(&mut self, offer: OwnOffer, cx: &Context<Self>) {
        let node = cx.node().clone();
        let host = cx.pid();
        let item = Arc::clone(&offer.item);
        self.end_offer(&item);
        let to = self.hosts.pid_if_heard(offer.to);
        let report = move |progress| Posted::Offer(offer.clone(), progress).post(&node, host);
        let Some(to) = to else {
            return report(Progress::NotSent);
        };
        let packed = self.servers.pack(&item);
        self.transfers.send(cx.node(), item, packed, to, report);
    }

    pub(super) fn continue_offer(&mut self, offer: OwnOffer, step: Progress, cx: &Context<Self>) {
        let OwnOffer {
            item,
            to,
            attempt,
            is_forced,
            is_needed,
        } = offer;
        if !self.placement.is_offered(&item, attempt) {
            return;
        }

        match (step, self.registry.claim_history(&item)) {
            (Progress::Sent(state_size), Some(history)) => {
                let content = Content::Offer {
                    tag: self.servers.tag(&item),
                    item,
                    attempt,
                    history: history.handed_over(attempt),
                    state_size,
                    is_forced,
                    is_needed,
                };
                return self.pass_move(to, Direction::Outgoing, content, cx);
            }
            (Progress::NotPacked, _) => {
                let item = Arc::clone(&item);
                self.handle(Input::StateRefused { item, by: to }, cx);
            }
            (Progress::HostLost, Some(_)) => self.servers.left(&item, Fate::Unconfirmed(to)),
            (Progress::NotSent, _) | (Progress::Sent(_) | Progress::HostLost, None) => {}
        }
        self.offer_refused(item, attempt, cx);
    }

    pub(super) fn offer_refused(&mut self, item: ItemId, attempt: u32, cx: &Context<Self>) {
        // If the claim is gone, another host has taken the item, and `ItemEvent::Lost` follows.
        if self.placement.is_offered(&item, attempt) && self.registry.claim_history(&item).is_some()
        {
            self.end_offer(&item);
            self.servers.left(&item, Fate::Refused);
            self.handle(Input::OfferRefused { item, attempt }, cx);
        }
    }

    pub(super) fn take_over(&mut self, item: ItemId, offer: Offer, cx: &Context<Self>) {
        let state = self.transfers.take_received(&item);
        if state.len() != offer.state_size {
            return self.refuse(item, offer, cx);
        }

        let decoded = if state.is_empty() {
            Decoded::nothing()
        } else {
            self.servers.decode(&item, &state)
        };
        if !offer.is_forced
            && let Some(error) = decoded.errors.first()
        {
            let from = cx.node().node_of(offer.from);
            report!(
                warn, cx.node(), EventKind::StateRefused, %item, from?, %error,
                "state can't be decoded: leaving it to other nodes; check that both nodes use \
                 compatible versions of the server"
            );
            self.send(offer.from, Content::StateRefused(Arc::clone(&item)), cx);
            return self.refuse(item, offer, cx);
        }

        self.servers.expect_mail();
        if self
            .registry
            .take_over_item(&item, cx.pid(), offer.from, offer.history)
        {
            self.log_takeover_soon(&item, cx);
            self.start_with(item, decoded, cx);
        } else {
            self.refuse(item, offer, cx);
        }
    }

    pub(super) fn take_back(&mut self, item: ItemId, attempts: u32, cx: &Context<Self>) {
        let me = cx.node().creation();
        // Claim the item again. This fails if another node has taken it in the meantime. The
        // placement then learns of that from an item event.
        let Some(history) = self.registry.claim_history(&item) else {
            return;
        };
        let history = history.handed_over(attempts + 1);
        if self.registry.take_over_item(&item, cx.pid(), me, history) {
            self.start_with(item, Decoded::nothing(), cx);
        }
    }

    pub(super) fn release(&mut self, item: ItemId, attempts: u32, cx: &Context<Self>) {
        // If the whole cluster stops, only this host can still handle these messages.
        if self.servers.has_mail(&item) && !cx.node().is_draining() {
            return self.take_back(item, attempts, cx);
        }
        self.servers.left(&item, Fate::Released);
        self.registry.release_item(item);
    }

    pub(super) fn refuse(&self, item: ItemId, offer: Offer, cx: &Context<Self>) {
        let attempt = offer.attempt;
        self.send(offer.from, Content::Refused { item, attempt }, cx);
    }

    /// Tells the placement that this host has claimed an item, and keeps the decoded state for the
    /// start of the item's server.
    fn start_with(&mut self, item: ItemId, decoded: Decoded, cx: &Context<Self>) {
        if let Some(error) = decoded.errors.first() {
            let servers = decoded.errors.len();
            report!(
                error, cx.node(), EventKind::StateLost, %item, servers, %error,
                "state can't be decoded: the servers start again without it"
            );
        }
        self.arrived.insert(Arc::clone(&item), decoded.state);
        let is_claimed = true;
        self.placement
            .handle_input(Input::Claimed { item, is_claimed }, now());
    }

    fn log_takeover_soon(&mut self, item: &ItemId, cx: &Context<Self>) {
        let supervisor = &self.name;
        let child = self.child_id(item);
        report!(
            debug, cx.node(), EventKind::ChildMoved, %supervisor, child,
            "took over a child"
        );
        if self.taken_over.is_empty() {
            let node = cx.node().clone();
            let host = cx.pid();
            self.tasks.spawn(async move {
                sleep(TAKEOVER_LOG_DELAY).await;
                Posted::LogTakeovers.post(&node, host);
            });
        }
        self.taken_over.push(Arc::clone(item));
    }
}
