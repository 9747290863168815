//! The ids of the calls that wait for a server, so that one request can look up all their receipts.

use noex_core::call::Inbound;
use noex_core::mailbox::Incoming;
use noex_core::process::{Inbox, Process};
use tokio::time::Instant;

use super::envelope::{Envelope, RequestId};

/// How many messages are searched. Their ids and that of the current call fit into one request.
const MESSAGES_MAX: usize = 255;

/// Returns the ids of the next calls that need a lookup, in their order. A server that is still
/// starting has nothing in its `inbox`.
pub(crate) fn queued_ids<M: Send + 'static>(
    process: &Process<M>,
    inbox: Option<&Inbox<M>>,
) -> Vec<RequestId> {
    let mut ids = Vec::new();
    let mut look = |item: &Incoming<M>| {
        if let Incoming::Encoded(inbound) = item {
            ids.extend(id_to_look_up(inbound));
        }
    };
    let mut seen = 0;
    while seen < MESSAGES_MAX
        && let Some(inbox) = inbox
        && let Some(item) = inbox.peek(seen)
    {
        look(item);
        seen += 1;
    }
    process.mailbox().peek(MESSAGES_MAX - seen, look);
    ids
}

fn id_to_look_up(inbound: &Inbound) -> Option<RequestId> {
    let id = Envelope::of(inbound)?.id?;
    if id.needs_lookup() && inbound.skip_reason(Instant::now()).is_none() {
        Some(id)
    } else {
        None
    }
}
