//! How a courier passes on everything that it has, before its node leaves the cluster.
//!
//! What has a holder goes there. The rest goes to a *caretaker*: a node that stays and uses the same
//! entities. Then the courier tells all nodes that know it to send nothing more. A courier that has
//! only made calls waits for no other node.
//!
//! Each route keeps its first choice between holder and caretaker, so that its messages stay in
//! order. No courier waits for a wake-up, or counts one as a dropped cast.

use std::future::pending;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::stop_budget::StopMark;
use noex_core::{Creation, EventKind, LocalNode, report, task};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::item_route::ItemRoute;
use super::{Answer, Contact, Courier, Key, Left, Request, SLOTS};
use crate::clock::now;

/// How often a closing courier checks what is left.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How long a closing courier waits before it looks for a caretaker again, while entities run.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The size of the states that one caretaker gets. The others go to the next one.
const CARETAKER_BYTES_MAX: usize = 256 << 20;

#[derive(Default)]
pub(super) struct Closing {
    /// The last one is the current caretaker.
    caretakers: Vec<Caretaker>,
    /// The number of keys that were given to caretakers, and how many of them have arrived.
    deposits: u64,
    confirmed: u64,
    /// The activity of the channels when all nodes had last confirmed `Close`.
    closed_at: Option<u64>,
}

#[derive(Clone, Copy)]
struct Caretaker {
    node: Creation,
    /// The size of the states that it was given.
    bytes: usize,
}

impl Closing {
    /// Returns the number of keys that were given to caretakers, unless some are still on their way.
    pub(super) fn confirmed_deposits(&self) -> Option<u64> {
        if self.confirmed == self.deposits {
            Some(self.deposits)
        } else {
            None
        }
    }
}

/// Returns `true` if the deadline for passing states and casts to other nodes has passed. If any are
/// dropped after that deadline, the stop counts as failed.
pub(crate) fn is_out_of_time(node: &LocalNode) -> bool {
    let limit = node.stop_time(StopMark::Tables);
    limit.is_some_and(|limit| limit.into_std() <= now())
}

impl Courier {
    /// Returns the node that takes what has no holder, if this one stops and has found such a node.
    pub(crate) fn caretaker(&self, node: &LocalNode) -> Option<Creation> {
        let Caretaker { node: peer, bytes } = *self.closing.lock().caretakers.last()?;
        let is_open = self.channels.lock().contact(peer) == Contact::Open;
        if is_open && bytes < CARETAKER_BYTES_MAX && node.node_of(peer).is_some() {
            Some(peer)
        } else {
            None
        }
    }

    /// Counts a key with a state of `size` bytes that was given to the caretaker.
    pub(crate) fn count_deposit(&self, size: usize) {
        let mut closing = self.closing.lock();
        closing.deposits += 1;
        if let Some(caretaker) = closing.caretakers.last_mut() {
            caretaker.bytes += size;
        }
    }

    pub(super) fn close(&self, node: &LocalNode) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let this = self.to_arc();
        let node = node.clone();
        Box::pin(async move {
            let was_closing = this.is_closing.swap(true, Ordering::SeqCst);
            this.is_sealed.store(was_closing, Ordering::SeqCst);
            this.change_routes(&node, |_| true);

            loop {
                let kill = async {
                    node.until_stop_time(StopMark::Entities).await;
                    this.seats.kill(&node);
                    pending::<()>().await;
                };
                tokio::select! {
                    biased;
                    () = this.empty(&node) => {}
                    () = kill => {}
                }

                let (peers, activity) = {
                    let mut channels = this.channels.lock();
                    channels.is_closed = true;
                    let peers = if this.expects_mail.load(Ordering::SeqCst) {
                        channels.current_peers()
                    } else {
                        channels.peers_with_data()
                    };
                    (peers, channels.activity)
                };
                if this.closing.lock().closed_at == Some(activity) {
                    return;
                }

                let close = |peer| this.request(&node, peer, Request::Close);
                for answer in peers.into_iter().map(close).collect::<Vec<_>>() {
                    answer.await;
                }
                this.closing.lock().closed_at = Some(activity);
            }
        })
    }

    pub(super) fn abandon(&self, node: &LocalNode) {
        if self.is_abandoned.swap(true, Ordering::SeqCst) {
            return;
        }
        self.has_work.notify_one();
        self.was_abandoned.notify_waiters();

        let mut left = self.seats.abandon(node);
        for shard in &self.shards {
            let mut routes = shard.routes.lock();
            left.extend(routes.iter_mut().flat_map(|(_, route)| route.take_all()));
        }

        let casts = left.iter().filter(|held| held.mail.is_cast()).count();
        if casts > 0 {
            let entity = self.name;
            report!(
                warn,
                node,
                EventKind::EntityUnavailable,
                entity,
                casts,
                "casts dropped: no node took them before this node stopped"
            );
            node.count_overdue_kills(usize::from(is_out_of_time(node)));
        }
        for held in left {
            held.mail.fail(node, &self.expiry_error());
        }

        let entity = self.name;
        let bytes = self.channels.lock().unsent_data_bytes();
        if bytes > 0 && node.is_draining() {
            report!(
                warn,
                EventKind::UncleanStop,
                entity,
                bytes,
                "data for other nodes not sent before this node stopped: it may contain states and \
                 casts; check the links to these nodes"
            );
        }
        self.problems.report_all(node);
    }

    /// Waits until nothing is left that another node can take.
    async fn empty(&self, node: &LocalNode) {
        let mut search_at = now();
        loop {
            // Read this first: an entity that ends in between leaves something behind.
            let is_running = self.seats.running() > 0;
            let left = self.left(node);
            self.confirm_deposits(node).await;
            if !left.for_holders && !left.for_caretaker {
                return;
            }
            let is_last_chance = !is_running && !left.for_holders;
            if left.for_caretaker
                && self.caretaker(node).is_none()
                && (is_last_chance || now() >= search_at)
            {
                search_at = now() + SEARCH_INTERVAL;
                if !self.find_caretaker(node).await && is_last_chance {
                    return;
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn left(&self, node: &LocalNode) -> Left {
        let mut left = self.seats.left();
        let is_left = if self.expects_mail.load(Ordering::SeqCst) {
            ItemRoute::has_mail
        } else {
            ItemRoute::has_mail_to_keep
        };
        for (slot, shard) in (0..).zip(&self.shards) {
            if self.is_clear(slot) {
                continue;
            }
            let routes = shard.routes.lock();
            for (name, route) in routes.iter().filter(|(_, route)| is_left(route)) {
                let holder = self.seats.holder(slot, &name.0);
                if route.is_ready(node.creation()) && holder.is_none() {
                    left.for_caretaker = true;
                } else {
                    left.for_holders = true;
                }
            }
        }
        left
    }

    /// Asks the members, until one stays and has a courier for these entities.
    async fn find_caretaker(&self, node: &LocalNode) -> bool {
        let mut peers: Vec<Creation> = node.peers().iter().map(|peer| peer.creation).collect();
        peers.retain(|peer| {
            let closing = self.closing.lock();
            closing
                .caretakers
                .iter()
                .all(|caretaker| caretaker.node != *peer)
        });

        let ask = |peer| {
            let this = self.to_arc();
            let own = node.clone();
            task::within(node, async move {
                if this.contact(&own, peer).await != Contact::Open {
                    return None;
                }
                match this.request(&own, peer, Request::TakeCare).await {
                    Some(Answer::Yes) => Some(peer),
                    _ => None,
                }
            })
        };

        let mut answers: JoinSet<_> = peers.into_iter().map(ask).collect();
        while let Some(answer) = answers.join_next().await {
            if let Ok(Some(peer)) = answer {
                // A greeting that is cut off would leave its contact unknown.
                answers.detach_all();
                self.closing.lock().caretakers.push(Caretaker {
                    node: peer,
                    bytes: 0,
                });
                self.change_routes(node, |route| route.has_mail());
                if self.seats.left().for_caretaker {
                    for slot in 0..SLOTS {
                        self.visit_soon(node, Key::slot(slot));
                    }
                }
                return true;
            }
        }
        false
    }

    async fn confirm_deposits(&self, node: &LocalNode) {
        let (deposits, caretakers) = {
            let closing = self.closing.lock();
            if closing.confirmed == closing.deposits {
                return;
            }
            (closing.deposits, closing.caretakers.clone())
        };
        for caretaker in caretakers {
            self.request(node, caretaker.node, Request::Flush).await;
        }
        self.closing.lock().confirmed = deposits;
    }
}
