//! Ends the start of a host that still waits for its store while its node stops.
//!
//! Such a host has no items yet, but each step of the stop would wait for it until its timeout.

use std::time::Duration;

use noex_core::{ExitReason, LocalNode};
use tokio::sync::SetOnce;
use tokio::time::sleep;

/// How long a wait may continue on a node that stops. A healthy store answers in this time.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Stopping(SetOnce<()>);

/// Tells the hosts that are starting on `node`, now or later, that the node stops.
#[doc(hidden)]
pub fn interrupt_starts(node: &LocalNode) {
    let _is_first = node.extension_or_default::<Stopping>().0.set(());
}

/// Runs `wait`, which is a step of a host's start. Fails if it delays the stop of `node`.
pub(super) async fn unless_stopping<T>(
    node: &LocalNode,
    wait: impl Future<Output = T>,
) -> Result<T, ExitReason> {
    let stopping = node.extension_or_default::<Stopping>();
    let too_late = async {
        stopping.0.wait().await;
        sleep(GRACE_PERIOD).await;
    };
    tokio::select! {
        biased;
        done = wait => Ok(done),
        () = too_late => Err(ExitReason::Shutdown),
    }
}
