//! What a server does if a newer program has stored its state.

use std::sync::Arc;
use std::time::Duration;

use noex_core::mailbox::Info;
use noex_core::{LocalNode, Pid};
use noex_gen_server::versions::EncodedState;
use tokio::sync::oneshot;
use tokio::time::sleep;

/// How long a server waits for its item to move, before it ends and its next process reads the
/// state again.
const MOVE_DELAY: Duration = Duration::from_millis(50);

/// Posted to the host of a server that can't start, because a newer program has stored its state.
#[derive(Debug)]
#[non_exhaustive]
pub struct NewerFormat {
    /// The claimed item that the server belongs to: the slot of the entity, or the name of the
    /// server.
    pub item: Arc<str>,
    /// The format number of the state.
    pub format: u32,
    /// Takes `false` if no other host can load the state.
    pub may_move: oneshot::Sender<bool>,
}

/// Posted to the host of an entity that can't decode its state, although the format is not newer. A
/// canary may have changed the type without raising its format.
#[derive(Debug)]
#[non_exhaustive]
pub struct UndecodedState {
    /// The slot of the entity.
    pub item: Arc<str>,
    /// The state, as it is stored.
    pub state: EncodedState,
    /// Why it can't be loaded.
    pub reason: String,
    /// Takes `false` if no other host can load the state.
    pub may_move: oneshot::Sender<bool>,
}

/// Asks `host` to give the item to a host that can load this format. Returns `false` if there is
/// none. Otherwise the messages of the server must wait for the move.
pub(super) async fn pass_on(node: &LocalNode, host: Pid, item: Arc<str>, format: u32) -> bool {
    let (may_move, answer) = oneshot::channel();
    let request = NewerFormat {
        item,
        format,
        may_move,
    };
    node.post(host, Info::Other(Box::new(request)));
    wait_for_move(answer).await
}

/// Like [`pass_on`], for a state that can't be decoded.
pub(super) async fn pass_on_undecoded(
    node: &LocalNode,
    host: Pid,
    item: Arc<str>,
    state: EncodedState,
    reason: String,
) -> bool {
    let (may_move, answer) = oneshot::channel();
    let request = UndecodedState {
        item,
        state,
        reason,
        may_move,
    };
    node.post(host, Info::Other(Box::new(request)));
    wait_for_move(answer).await
}

async fn wait_for_move(answer: oneshot::Receiver<bool>) -> bool {
    // A host that has ended leaves its items to the others.
    if answer.await == Ok(false) {
        return false;
    }
    sleep(MOVE_DELAY).await;
    true
}
