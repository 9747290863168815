//! `RegistryServer`: the process that receives node events and messages from other registries.

use std::sync::Arc;

use noex_core::inspect::Role;
use noex_core::mailbox::Info;
use noex_core::{ExitReason, LocalNode, PeerEvent, Pid, WeakNode, report, task};
use noex_gen_server::{Context, Flow, GenServer};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::sleep_until;

use crate::Registry;
use crate::driver::neighbours_of;
use crate::proto::{Envelope, Input};
use crate::publishing::Relay;

/// The local name of the registry on every node.
pub(crate) const NAME: &str = "noex.registry";

/// The registry's process.
#[derive(Debug)]
pub(crate) struct RegistryServer {
    registry: Arc<Registry>,
    timer: AbortHandle,
    relay: AbortHandle,
}

/// The call type of a server that accepts no calls. Code on the same node reads from [`Registry`]
/// directly.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Never {}

/// Sent when a time-out of the machine is due.
struct TimeoutDue;

impl GenServer for RegistryServer {
    type Args = Arc<Registry>;
    type Call = Never;
    type Cast = Envelope;

    const __ROLE: Role = Role::Service;

    async fn init(registry: Arc<Registry>, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        registry.published().relay.open(cx.node(), &registry);
        registry.server_started(cx.node(), cx.pid());
        // Attach the registry to the node. This can't race with another registry process, because
        // this server already owns the unique local name.
        cx.node().extend_permanently(Arc::clone(&registry));
        cx.node().vitals().guard_process("registry", cx.pid());
        let timer = run_timer(Arc::clone(&registry), cx.node().downgrade(), cx.pid());
        let timer = cx.node().vitals().guard("registry", timer);
        let timer = task::spawn_on(&Handle::current(), timer).abort_handle();
        let relay = Relay::run(Arc::clone(&registry));
        let relay = cx.node().vitals().guard("publishing", relay);
        let relay = task::spawn_on(&Handle::current(), relay).abort_handle();
        Ok(Self {
            registry,
            timer,
            relay,
        })
    }

    async fn handle_call(&mut self, call: Never, _cx: &mut Context<Self>) -> Flow {
        match call {}
    }

    async fn handle_cast(&mut self, envelope: Envelope, cx: &mut Context<Self>) -> Flow {
        let Envelope {
            from,
            message,
            clocks,
        } = envelope;
        if let Some(clocks) = clocks {
            self.registry.handle_clocks(cx.node(), from, clocks);
        }
        self.registry
            .handle(cx.node(), Input::Message { from, message });
        self.registry.report_rejoin(cx.node());
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Other(other) if other.is::<TimeoutDue>() => {
                self.registry.handle_timeout(cx.node());
            }
            info => self.handle_event(info, cx.node()).await,
        }
        self.registry.report_rejoin(cx.node());
        Flow::Continue
    }

    fn protocol() -> &'static str {
        NAME
    }
}

impl RegistryServer {
    async fn handle_event(&self, info: Info, node: &LocalNode) {
        if let Info::Node(event) = &info {
            self.registry.handle_peer(node, event);
        }

        let input = match info {
            Info::Node(PeerEvent::Up(peer)) => Input::NodeUp {
                node: peer.creation,
            },
            Info::Node(PeerEvent::Reconnected(peer)) => Input::Reconnected {
                node: peer.creation,
            },
            Info::Node(PeerEvent::NeighboursChanged) => neighbours_of(node),
            Info::Node(PeerEvent::Down { peer, .. }) => {
                // Listeners that reload after the gap must not find the entries of that node.
                let down = peer.creation;
                self.registry.remove_in_slices(node, down).await;
                self.registry.handle(node, Input::NodeDown { node: down });
                let relay = &self.registry.published().relay;
                return relay.handle_down(node, down);
            }
            Info::Other(other) if other.is::<Input>() => {
                *other.downcast().expect("the type was checked")
            }
            Info::Flood { from, payload } => match noex_core::codec::decode_value(&payload) {
                Ok(message) => Input::Message { from, message },
                Err(error) => {
                    report!(
                        warn, EventKind::IncompatibleNode, node = node.node_of(from), %error,
                        "registry message dropped: it can't be decoded; check that both nodes use \
                         compatible versions of noex"
                    );
                    return;
                }
            },
            other => {
                noex_core::debug!(?other, "unexpected message dropped");
                return;
            }
        };

        self.registry.handle(node, input);
    }
}

impl Drop for RegistryServer {
    fn drop(&mut self) {
        self.timer.abort();
        self.relay.abort();
        self.registry.published().relay.close();
    }
}

/// Posts [`TimeoutDue`] to `server` whenever a time-out of the machine is due.
async fn run_timer(registry: Arc<Registry>, node: WeakNode, server: Pid) {
    loop {
        tokio::select! {
            // A random choice would keep a simulated run from being repeated.
            biased;
            () = registry.rescheduled.notified() => continue,
            () = sleep_until(registry.timeout()) => {}
        }
        if let Some(awake) = node.upgrade().map(|node| node.until_awake()) {
            awake.await;
        }
        match node.upgrade() {
            Some(node) if node.post(server, Info::Other(Box::new(TimeoutDue))) => {}
            Some(_) | None => return,
        }
        registry.rescheduled.notified().await;
    }
}
