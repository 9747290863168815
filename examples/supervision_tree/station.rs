//! The supervision tree. Every node runs this program.
//!
//! ```text
//! root                 on every node
//! ├─ channels          on every node; together, they run each channel once
//! │  └─ jazz, news, …  a supervisor that moves when its node stops or crashes
//! │     ├─ playlist    on the channel's node
//! │     └─ encoder     on another node
//! └─ events            like `channels`, but any node adds and removes its children at run time
//!    └─ concert, …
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
        .child(ChildSpec::supervisor("events", events))
        .start()
        .name(Global(format!("root/{}", this_node().name())))
        .await?;
    shutdown_signal().await;
    Ok(())
}

fn channels() -> Start<DistributedSupervisor> {
    DistributedSupervisor::builder("channels")
        .children(CHANNELS.map(|name| ChildSpec::supervisor(name, move || channel(name, 0))))
        // Wait up to 30 s for the other nodes, so that the first one doesn't take all channels.
        .min_hosts(3)
        // A channel that keeps failing on one node tries the next.
        .move_after(3)
        .start()
}

fn events() -> Start<DistributedSupervisor> {
    // The node that runs an event builds its spec from the id and the arguments of `start_child`.
    let event = |id: &str, first_track: u64| {
        let name = id.to_owned();
        ChildSpec::supervisor(id, move || channel(&name, first_track))
    };
    DistributedSupervisor::dynamic("events", event).start()
}

/// Returns the handle with which any node starts, lists and terminates events.
pub(crate) fn live_events() -> DynamicChildren<u64> {
    DynamicChildren::of("events")
}

fn channel(name: &str, first_track: u64) -> Start<Supervisor> {
    let playlist_name = Playlist::name(name);
    let playlist = ChildSpec::new("playlist", move || {
        Playlist::start(first_track).name(playlist_name.clone())
    });
    let here = this_node();
    let encoder = ChildSpec::remote::<Encoder>("encoder", name.to_owned(), move |nodes| {
        next_studio(nodes, &here)
    });

    Supervisor::builder()
        // The encoder depends on the playlist, so it restarts whenever the playlist does.
        .strategy(Strategy::RestForOne)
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
