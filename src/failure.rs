//! Stops the node when a vital task dies.

use noex_core::process::catch_future;
use noex_core::task;
use noex_supervisor::RootFailure;
use tokio::time::Instant;

use crate::{Node, shutdown_request};

/// Tells the program, and begins to stop `node`. The stop is graceful, so that the parts that still
/// work save what they can. Each step has a timeout, so the dead part can only delay it.
pub(crate) fn stop_failed(node: Node) {
    let local = node.local().clone();
    if let Some(program) = local.extension::<RootFailure>() {
        program.trigger();
    }
    shutdown_request::request_of_node(&local);

    // A step can panic on what the dead task has left behind. The node must still leave then.
    drop(task::spawn(&local, async move {
        let stop = node.stop_since(Instant::now());
        if catch_future(stop).await.is_err() {
            node.abort().await;
        }
    }));
}
