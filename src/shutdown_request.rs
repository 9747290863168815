//! `request_shutdown`: a program ends itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use noex_core::{LocalNode, report};
use tokio::sync::SetOnce;

/// Whether the program runs under `#[noex::main]`.
static HAS_NOEX_MAIN: AtomicBool = AtomicBool::new(false);

/// The request to a program under `#[noex::main]`.
static OF_PROGRAM: SetOnce<()> = SetOnce::const_new();

/// The request to any other node. One OS process can run many tests, so it can't be a static.
#[derive(Default)]
struct NodeRequest(SetOnce<()>);

/// Starts a graceful shutdown of the program, as SIGTERM does. Returns immediately, so a handler
/// can still reply.
///
/// Under [`#[noex::main]`](macro@crate::main), any task or thread can call this function.
/// [`shutdown_signal`](crate::shutdown_signal) then completes, the node stops, and the program
/// exits with code 0. Further calls have no effect. However, a signal that arrives during the
/// shutdown is treated as a second signal, which makes the program exit immediately.
///
/// Without the macro, or on a node in a test cluster, the only effect is that `shutdown_signal` and
/// [`run_application`](crate::run_application) return on the [current node](crate::Node::current).
/// Your code then has to call [`Node::stop`](crate::Node::stop) itself. If you don't use the macro
/// and there is no current node, this function only logs a warning.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// Task::spawn(async {
///     // The import is complete, so there is nothing left to do.
///     noex::request_shutdown();
/// });
///
/// shutdown_signal().await;
/// node.stop().await;
/// assert_eq!(node.cluster().status(), Status::Stopped);
/// # Ok(())
/// # }
/// ```
pub fn request_shutdown() {
    let node = LocalNode::current();
    let is_simulated = node.as_ref().is_some_and(LocalNode::is_simulated);
    if HAS_NOEX_MAIN.load(Ordering::Acquire) && !is_simulated {
        let _is_first = OF_PROGRAM.set(());
    } else if let Some(node) = node {
        if request_of_node(&node) {
            noex_core::info!(node = %node.id(), "shutdown requested: `shutdown_signal` completes");
        }
    } else {
        report!(
            warn,
            EventKind::UncleanStop,
            "shutdown requested without a current node: ignoring it; call `node.set_default()` \
             first, or use `node.within`"
        );
    }
}

/// Completes `shutdown_signal` on `node`. Returns `true` for the first request.
pub(crate) fn request_of_node(node: &LocalNode) -> bool {
    node.extension_or_default::<NodeRequest>().0.set(()).is_ok()
}

/// Makes [`request_shutdown`] end the whole program from now on.
pub(crate) fn accept_for_program() {
    HAS_NOEX_MAIN.store(true, Ordering::Release);
}

/// Waits until the program under `#[noex::main]` was asked to end.
pub(crate) async fn requested_of_program() {
    OF_PROGRAM.wait().await;
}

/// Waits until the current node was asked to end. Never completes if there is none.
pub(crate) async fn requested_of_node() {
    let request: Arc<NodeRequest> = match LocalNode::current() {
        Some(node) => node.extension_or_default(),
        None => Arc::default(),
    };
    request.0.wait().await;
}
