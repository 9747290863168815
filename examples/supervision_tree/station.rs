//! The supervision tree. Every node runs this program.
//!
//! ```text
//! root                 on every node
//! └─ channels          on every node; together, they run each channel once
//!    └─ jazz, news, …  a supervisor that moves when its node stops or crashes
//!       ├─ playlist    on the channel's node
//!       └─ encoder     on another node
//! ```

use noex::gen_server::Start;
use noex::prelude::*;

use crate::encoder::Encoder;
use crate::playlist::Playlist;

pub(crate) const CHANNELS: [&str; 3] = ["jazz", "news", "rock"];

#[noex::main]
pub(crate) async fn main() -> Result<(), StartError> {
    Supervisor::builder()
        .child(ChildSpec::supervisor("channels", channels))
        .start()
        .name(Global(format!("root/{}", this_node().name())))
        .await?;
    shutdown_signal().await;
    Ok(())
}

fn channels() -> Start<DistributedSupervisor> {
    DistributedSupervisor::builder("channels")
        .children(CHANNELS.map(|name| ChildSpec::supervisor(name, move || channel(name))))
        // Wait up to 30 s for the other nodes, so that the first one doesn't take all channels.
        .min_hosts(3)
        // A channel that keeps failing on one node tries the next.
        .move_after(3)
        .start()
}

fn channel(name: &'static str) -> Start<Supervisor> {
    let playlist = ChildSpec::new("playlist", move || {
        Playlist::start(()).name(Playlist::name(name))
    });
    let here = this_node();
    let encoder = ChildSpec::remote::<Encoder>("encoder", name.to_owned(), move |nodes| {
        next_studio(nodes, &here)
    });

    Supervisor::builder()
        // The encoder depends on the playlist, so it restarts whenever the playlist does.
        .strategy(Strategy::RestForOne)
        // Messages to the playlist wait while it restarts or moves, instead of failing.
        .keep_global_names()
        .child(playlist)
        .child(encoder)
        .start()
}

/// Picks the studio that follows `here` in the sorted `nodes`, or else the first one.
fn next_studio(nodes: &[NodeId], here: &NodeId) -> Option<NodeId> {
    let studios = || {
        nodes
            .iter()
            .filter(|node| node.name().starts_with("studio"))
    };
    let next = studios().find(|node| *node > here);
    next.or_else(|| studios().next()).cloned()
}

fn this_node() -> NodeId {
    Node::current().expect("main has a node").id().clone()
}
