//! The share of a node, and how its hosts publish it and follow the shares of other nodes.

use std::time::Duration;

use noex_core::process::shielded;
use noex_core::sorted::SortedMap;
use noex_core::{Creation, LocalNode, NameError, Pid, Share};
use noex_gen_server::Context;
use noex_registry::{Group, Registry, StandbyDelay};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::server::{DistributedSupervisor, Posted, Role, local_name};
use super::stopping::post_to_hosts;
use crate::clock::now;
use crate::plan::{Holding, Input};

/// The head start of ordinary nodes when the name of a singleton becomes free.
const STANDBY_DELAY: Duration = Duration::from_millis(500);

/// With this many shares of other nodes, those of the nodes that are down are forgotten.
const PEER_SHARES_MAX: usize = 256;

#[derive(Default)]
struct NodeShare(Mutex<Share>);

/// The slots that other nodes cover, or have covered until they went down.
#[derive(Default)]
struct PeerShares(Mutex<SortedMap<Creation, u16>>);

/// Sets the share of `node`, for its present and future hosts. Does not wait for any move.
pub fn set_share(node: &LocalNode, share: Share) {
    let own = node.extension_or_default::<NodeShare>();
    let mut current = own.0.lock();
    let before = std::mem::replace(&mut *current, share);
    let delay = share.slots().map(|_| STANDBY_DELAY);
    node.extend(StandbyDelay(delay).into());
    drop(current);

    if share != Share::OFF || before != Share::OFF {
        noex_core::info!(node = %node.id(), %share, %before, "share of this node set");
        post_to_hosts(node, || Posted::OwnShare);
    }
}

/// Returns the share of `node`.
#[must_use]
pub fn share_of(node: &LocalNode) -> Share {
    *node.extension_or_default::<NodeShare>().0.lock()
}

/// Returns how many slots the share of `peer` has covered last, if a host of `node` knows of one.
///
/// The hosts learn of a share before any slot moves. So this is also right if the first message has
/// made `peer` crash.
#[must_use]
pub fn last_share_of(node: &LocalNode, peer: Creation) -> Option<u16> {
    let shares = node.extension_or_default::<PeerShares>();
    shares.0.lock().get(&peer).copied()
}

fn note_share(node: &LocalNode, peer: Creation, share: Option<u16>) {
    let shares = node.extension_or_default::<PeerShares>();
    let mut shares = shares.0.lock();
    let Some(share) = share else {
        shares.remove(&peer);
        return;
    };
    if shares.len() >= PEER_SHARES_MAX {
        shares.retain(|peer, _| node.node_of(*peer).is_some());
    }
    shares.insert(peer, share);
}

/// Returns what each host of `node` has, sorted by name. Waits for hosts that are still starting.
pub async fn holdings(node: &LocalNode) -> Vec<Holding> {
    let mut holdings = Vec::new();
    for host in DistributedSupervisor::all(node).into_values() {
        let (tx, rx) = oneshot::channel();
        Posted::Count(tx).post(node, host.pid());
        // A host that has ended holds nothing.
        if let Ok(holding) = shielded(rx).await {
            holdings.push(holding);
        }
    }
    holdings
}

/// Returns `true` if `node` has hosts with a share, and no ordinary node has any of these hosts.
#[must_use]
pub fn lacks_ordinary_nodes(node: &LocalNode) -> bool {
    let Some(registry) = Registry::of(node) else {
        return false;
    };
    let mut names = Vec::from_iter(DistributedSupervisor::all(node).into_keys());
    names.retain(|name| !registry.local_members(&share_group(name)).is_empty());
    let has_ordinary_host = |name: &String| !registry.members(&local_name(name)).is_empty();
    !names.is_empty() && !names.iter().any(has_ordinary_host)
}

/// Returns the hosts with this name that accept items, the ordinary ones first.
pub(crate) fn hosts_named(registry: &Registry, name: &str) -> Vec<Pid> {
    let mut hosts = registry.members(&local_name(name));
    hosts.extend(registry.members(&share_group(name)));
    hosts
}

/// Returns the group of the hosts with this name that have a share.
pub(super) fn share_group(name: &str) -> String {
    format!("noex.shares/{name}")
}

impl DistributedSupervisor {
    /// Applies the share that the node has now.
    pub(super) fn apply_share(&mut self, cx: &Context<Self>) -> Result<(), NameError> {
        // A host without items joins no group, because the items are distributed among the members.
        if self.placement.holders().next().is_none() && !self.servers.is_dynamic() {
            return Ok(());
        }
        let share = share_of(cx.node()).slots();
        let pinned = self.servers.pinned();
        self.unpin_taken_for_arguments();
        self.placement
            .handle_input(Input::OwnShare { share, pinned }, now());
        if self.role != Role::Active {
            return Ok(());
        }

        // The host joins before it leaves, so that the others never take it for gone.
        let ordinary = local_name(&self.name);
        let shared = share_group(&self.name);
        if let Some(share) = share {
            self.registry.join_with(&shared, cx.pid(), &share);
            self.registry.leave(&ordinary, cx.pid());
        } else if !self.registry.local_members(&ordinary).contains(&cx.pid()) {
            self.registry.join(&ordinary, cx.pid())?;
            self.registry.leave(&shared, cx.pid());
        }
        Ok(())
    }

    pub(super) fn leave_groups(&self, cx: &Context<Self>) {
        self.registry.leave(&local_name(&self.name), cx.pid());
        self.registry.leave(&share_group(&self.name), cx.pid());
    }

    /// Tells the placement which other hosts have a share now.
    pub(super) fn read_shares(&mut self, cx: &Context<Self>) {
        let mut shares = SortedMap::from_iter(Group(share_group(&self.name)).values::<u16>());
        shares.remove(&cx.pid());
        let before = std::mem::replace(&mut self.hosts.shares, shares.clone());

        for host in before.into_keys().filter(|host| !shares.contains_key(host)) {
            let ordinary = self.registry.members(&local_name(&self.name));
            if ordinary.contains(&host) {
                note_share(cx.node(), host.creation(), None);
                self.update_share(host);
            } else {
                self.host_left(host, cx);
            }
        }
        for (host, share) in shares {
            note_share(cx.node(), host.creation(), Some(share));
            self.watch_shares(cx);
            self.host_joined(host, cx);
            self.update_share(host);
        }
    }

    pub(super) fn update_share(&mut self, host: Pid) {
        let node = host.creation();
        let share = self.hosts.shares.get(&host).copied();
        self.placement
            .handle_input(Input::HostShare { node, share }, now());
    }

    pub(super) fn holding(&self) -> Holding {
        Holding {
            name: self.name.to_string(),
            residents: self.servers.residents(),
            ..self.placement.holding()
        }
    }

    /// Follows the values of the group from now on. Its monitor only reports joins and leaves.
    fn watch_shares(&mut self, cx: &Context<Self>) {
        if !self.watches_shares
            && let Ok(mut watcher) = Group(share_group(&self.name)).watch::<u16>()
        {
            self.watches_shares = true;
            let node = cx.node().clone();
            let host = cx.pid();
            self.tasks.spawn(async move {
                while watcher.recv().await.is_some() {
                    Posted::OtherShares.post(&node, host);
                }
            });
        }
    }
}
