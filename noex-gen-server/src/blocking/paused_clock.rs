//! Keeps the paused clock of a test from jumping while a thread works.

use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use noex_core::LocalNode;
use noex_core::task::run_blocking_on;
use tokio::time::Instant;

/// Stops a paused clock until the result is dropped, and for at most `limit` of real time.
///
/// When all tasks wait, tokio sets a paused clock to the next timer, unless it has blocking work of
/// its own. It does not know the thread of a server, so each wait for that would time out at once.
pub(super) fn hold_paused_clock(node: &LocalNode, limit: Duration) -> Option<Sender<()>> {
    // tokio has no other way to ask. A coarse clock that runs can pass too, which is harmless.
    let is_paused = Instant::now().elapsed().is_zero();
    if !is_paused {
        return None;
    }
    let (hold, released) = bounded(0);
    let _detached = run_blocking_on(node.runtime(), move || released.recv_timeout(limit));
    Some(hold)
}
