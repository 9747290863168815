//! Items: cluster-wide names that a distributed supervisor (a host) owns for the servers that it
//! runs.

use std::sync::Arc;

use noex_core::{Creation, LocalNode, NameError, Pid};
use noex_gen_server::Name;

use crate::global::registry_of;
use crate::proto::{HandedOver, Input, Interest};
use crate::{ClaimHistory, ItemHolder, ItemRouter, Losses, Probation, Registry};

/// Methods used by *hosts*, the processes that make up a distributed supervisor.
///
/// An *item* is a cluster-wide name that is owned by a host, rather than by the server that handles
/// the calls. The host keeps the name while it restarts the server. When the host's node stops, the
/// host hands the name over to another node. Calls to the name wait until the restart or handover
/// is complete.
impl Registry {
    /// Subscribes `host`, a process of this node, to the changes of all items. Each change is
    /// posted as an [`ItemEvent`](crate::ItemEvent). Returns all items that currently have a
    /// holder.
    #[doc(hidden)]
    pub fn watch_items(&self, host: Pid) -> Vec<(Arc<str>, ItemHolder)> {
        self.handle_now(Input::WatchItems {
            host,
            interest: Interest::AllItems,
        });
        self.item_holders("")
    }

    /// Like [`watch_items`](Self::watch_items), but only for the items that start with `prefix`,
    /// which ends with `/`.
    /// Changes that happen together are posted as one `ItemEvent::AllChanged`.
    #[doc(hidden)]
    pub fn watch_items_of(&self, prefix: &str, host: Pid) -> Vec<(Arc<str>, ItemHolder)> {
        self.handle_now(Input::WatchItems {
            host,
            interest: Interest::Prefix(prefix.to_owned()),
        });
        self.item_holders(prefix)
    }

    /// Claims free items tentatively for `host`, a process of this node, and asks all members about
    /// them. Returns, for each item, whether this node has a claim now. A claim fails if another
    /// node owns the item, or if this node's view of the cluster's names is currently incomplete.
    ///
    /// `host` must not use an item before it gets [`ItemEvent::Granted`](crate::ItemEvent) for it.
    /// By then, every member that this node can reach shows it as the holder. If the claim loses,
    /// the host only sees that the holder changes.
    #[doc(hidden)]
    pub fn ask_for_items(&self, items: &[Arc<str>], host: Pid) -> Vec<bool> {
        let input = Input::AskForItems {
            items: items.to_vec(),
            host,
        };
        self.claim(input, items)
    }

    /// Asks all members for an answer. `host` gets [`ItemEvent::CaughtUp`](crate::ItemEvent) after
    /// the events for all names and groups that they had when they answered.
    #[doc(hidden)]
    pub fn catch_up(&self, host: Pid) {
        self.handle_now(Input::CatchUp { host });
    }

    /// Takes over an item from a host of the node `from`. `history` is the history of the claim, as
    /// sent by that host. Returns `false` if the node `from` does not own the item any more.
    #[doc(hidden)]
    pub fn take_over_item(
        &self,
        item: &Arc<str>,
        host: Pid,
        from: Creation,
        history: ClaimHistory,
    ) -> bool {
        self.handle_now(Input::ClaimItem {
            item: Arc::clone(item),
            host,
            handed_over: Some(HandedOver { from, history }),
        });
        self.local_claim(item) == Some(history)
    }

    /// Returns the history of this node's claim to an item.
    #[doc(hidden)]
    #[must_use]
    pub fn claim_history(&self, item: &str) -> Option<ClaimHistory> {
        self.local_claim(item)
    }

    /// Makes calls to these items wait, because their servers are about to move to other nodes.
    /// Completes when all nodes that have a session with this node have confirmed the announcement.
    /// The caller should apply a time-out.
    #[doc(hidden)]
    pub async fn announce_handover(&self, items: Vec<Arc<str>>) {
        self.confirmed(|asked, request| Input::AnnounceHandover {
            items,
            asked,
            request,
        })
        .await;
    }

    /// Waits until all nodes that have a session with this node know its current names and groups.
    /// The caller should apply a time-out.
    #[doc(hidden)]
    pub async fn announce_entries(&self) {
        self.announce_handover(Vec::new()).await;
    }

    /// Records that the server of an item of this node has ended and will not be restarted.
    #[doc(hidden)]
    pub fn finish_item(&self, item: Arc<str>) {
        self.handle_now(Input::FinishItem { item });
    }

    /// Sets the probation of those of `items` that this node owns.
    #[doc(hidden)]
    pub fn set_probation(&self, items: Vec<Arc<str>>, probation: Probation) {
        self.handle_now(Input::SetProbation { items, probation });
    }

    /// Sets the losses of an item, if this node owns it.
    #[doc(hidden)]
    pub fn set_losses(&self, item: Arc<str>, losses: Losses) {
        self.handle_now(Input::SetLosses { item, losses });
    }

    /// Records that no other host will start an item again, if this node owns it.
    #[doc(hidden)]
    pub fn set_runs_once(&self, item: Arc<str>) {
        self.handle_now(Input::SetRunsOnce { item });
    }

    /// Returns `true` if `name` belongs to an item, and its server has ended and is not restarted.
    #[doc(hidden)]
    #[must_use]
    pub fn is_finished(&self, name: &str) -> bool {
        self.find(name).is_finished()
    }

    /// Returns `true` if `name` waits for a holder, because the node of the last one was lost.
    #[doc(hidden)]
    #[must_use]
    pub fn has_lost_holder(&self, node: &LocalNode, name: &str) -> bool {
        let found = self.find(name);
        found.holder.is_none() && found.node.is_some_and(|last| node.has_crashed(last))
    }

    /// Sets the router for messages to the names of items, unless one is set.
    #[doc(hidden)]
    pub fn route_items(&self, router: Arc<dyn ItemRouter>) {
        self.router.get_or_init(|| router);
    }

    /// Releases an item that this node owns.
    #[doc(hidden)]
    pub fn release_item(&self, item: Arc<str>) {
        self.handle_now(Input::ReleaseItem { item });
    }
}

/// The name under which a distributed supervisor starts the server of an item that it owns.
/// Register it before any other name of the server, because those names share the item's claim.
#[derive(Debug, Clone)]
#[expect(clippy::exhaustive_structs, reason = "a transparent wrapper")]
pub struct Item(pub Arc<str>);

impl Name for Item {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        let registry = registry_of(node).ok_or(NameError::NoProcess)?;
        node.require_lease(pid);
        registry.run_item(&self.0, pid)
    }

    fn as_key(&self) -> Option<&str> {
        Some(&self.0)
    }
}
