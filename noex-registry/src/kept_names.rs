//! `NameKeeper`: keeps the global names of the workers below a distributed child.

use std::sync::Arc;
use std::time::Duration;

use noex_core::{CallError, LocalNode, Pid, task};
use noex_gen_server::mail::Mail;
use tokio::time::sleep;

use crate::Registry;
use crate::proto::{Input, KeptChange, is_valid_name};

/// How long a retired name keeps its claim, so that all nodes fail the messages that wait for it.
const RETIRED_TIME: Duration = Duration::from_secs(1);

/// Changes the names that an item of this node keeps for its workers.
#[derive(Debug, Clone)]
pub struct NameKeeper {
    registry: Arc<Registry>,
    item: Arc<str>,
}

impl NameKeeper {
    /// Returns the keeper of `item`.
    ///
    /// # Panics
    /// If the node has no registry.
    #[must_use]
    pub fn new(node: &LocalNode, item: &Arc<str>) -> Self {
        Self {
            registry: Registry::of(node).expect("a node with items has a registry"),
            item: Arc::clone(item),
        }
    }

    /// Returns the name of the item.
    #[must_use]
    pub fn item(&self) -> &str {
        &self.item
    }

    /// Claims those of `names` that are not taken, so that messages wait for their workers.
    pub fn claim(&self, mut names: Vec<Arc<str>>) {
        names.retain(|name| is_valid_name(name));
        self.change(names, KeptChange::Claim);
    }

    /// Keeps `names` once the process `worker` has registered them.
    pub fn expect(&self, names: Vec<Arc<str>>, worker: Pid) {
        self.change(names, KeptChange::Expect(worker));
    }

    /// Makes the calls of all nodes to `names` fail, until a process registers them.
    pub fn refuse_calls(&self, names: Vec<Arc<str>>) {
        self.change(names, KeptChange::RefuseCalls(true));
    }

    /// Lets the calls to `names` wait again.
    pub fn hold_calls(&self, names: Vec<Arc<str>>) {
        self.change(names, KeptChange::RefuseCalls(false));
    }

    /// Releases names that no worker will use, and makes their waiting messages fail.
    pub fn retire(&self, node: &LocalNode, names: Vec<Arc<str>>) {
        self.change(names.clone(), KeptChange::Retire);
        self.forget_later(node, names);
    }

    /// Retires the item itself and the other names of its server, unless another node owns it.
    pub fn retire_item(&self, node: &LocalNode, host: Pid) {
        let names = self
            .registry
            .retire_item(node, Arc::clone(&self.item), host);
        self.forget_later(node, names);
    }

    /// Frees the name of the item if this node has retired it. Returns `true` in that case.
    #[must_use]
    pub fn reuse_item(&self) -> bool {
        let is_retired = self.registry.has_retired(&self.item);
        if is_retired {
            self.change(vec![Arc::clone(&self.item)], KeptChange::Forget);
        }
        is_retired
    }

    fn forget_later(&self, node: &LocalNode, names: Vec<Arc<str>>) {
        if names.is_empty() {
            return;
        }
        let keeper = self.clone();
        drop(task::spawn_vital(node, "registry", async move {
            sleep(RETIRED_TIME).await;
            keeper.change(names, KeptChange::Forget);
        }));
    }

    /// Sends accepted messages to the next holder of `name`. They fail if the name is retired.
    pub fn forward(&self, node: &LocalNode, name: &str, mail: Vec<Mail>) {
        if let Some(router) = self.registry.router.get() {
            return router.forward(node, name, mail);
        }
        for mail in mail {
            mail.fail(node, &CallError::NoProcess);
        }
    }

    /// Takes out those of the messages that wait on this node for a holder of `name` which are
    /// `wanted`. That function runs under a lock.
    pub fn withdraw(&self, name: &str, wanted: &mut dyn FnMut(&Mail) -> bool) -> Vec<Mail> {
        match self.registry.router.get() {
            Some(router) if self.registry.whereis(name).is_none() => router.withdraw(name, wanted),
            Some(_) | None => Vec::new(),
        }
    }

    fn change(&self, names: Vec<Arc<str>>, change: KeptChange) {
        if !names.is_empty() {
            self.registry.handle_now(Input::KeptNames {
                item: Arc::clone(&self.item),
                names,
                change,
            });
        }
    }
}
