//! `StoreServer`: the process that takes what other nodes send about their stores.

use std::sync::Arc;

use noex_core::inspect::Role;
use noex_core::{CallError, Creation, ExitReason, LocalNode, Pid, Target};
use noex_gen_server::{Address, Context, Dest, Flow, GenServer};

use super::Conflicts;
use super::questions::Compare;
use crate::backend::StoreError;
use crate::log::{Followers, News, STORE_SERVER};

/// Answers the comparisons of other nodes, and receives the entries of the logs that this node
/// follows. Each node with a store has one.
pub(crate) struct StoreServer {
    pub(crate) conflicts: Conflicts,
    pub(crate) followers: Arc<Followers>,
}

impl StoreServer {
    pub(crate) async fn start_on(self, node: &LocalNode) -> Result<(), StoreError> {
        match Self::start(self).on(node).name(STORE_SERVER).await {
            Ok(server) => {
                node.vitals().guard_process("store server", server.pid());
                Ok(())
            }
            Err(error) => Err(StoreError::Invalid(format!(
                "`{STORE_SERVER}` did not start: {error}"
            ))),
        }
    }

    /// Sends `news` from `node` to the store server `member`.
    pub(crate) fn send_news(node: &LocalNode, member: Pid, news: News) {
        let _read_from_the_store_otherwise = Self::cast(Member(node, member), news);
    }
}

impl GenServer for StoreServer {
    type Args = Self;
    type Call = Compare;
    type Cast = News;

    const __ROLE: Role = Role::Service;

    async fn init(server: Self, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(server)
    }

    async fn handle_call(&mut self, call: Compare, cx: &mut Context<Self>) -> Flow {
        self.conflicts.answer(cx.node(), call);
        Flow::Continue
    }

    async fn handle_cast(&mut self, news: News, _cx: &mut Context<Self>) -> Flow {
        self.followers
            .handle_news(news, self.conflicts.leases.backend().id());
        Flow::Continue
    }

    fn protocol() -> &'static str {
        STORE_SERVER
    }
}

/// The address of the [`StoreServer`] of another node, for calls from this one.
#[derive(Debug)]
pub(super) struct ServerOf(pub(super) LocalNode, pub(super) Creation);

impl Dest<StoreServer> for ServerOf {
    fn resolve(&self) -> Result<Address<StoreServer>, CallError> {
        Ok(Address::Remote {
            node: self.0.clone(),
            target: Target::Named {
                node: self.1,
                name: STORE_SERVER.into(),
            },
        })
    }
}

/// The address of a member of the group of a log, for casts from this node.
struct Member<'a>(&'a LocalNode, Pid);

impl Dest<StoreServer> for Member<'_> {
    fn resolve(&self) -> Result<Address<StoreServer>, CallError> {
        Address::of_pid(self.0.clone(), self.1)
    }
}
