//! `Receivers`: the receivers of one node, and the limit of their unread values.

use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};

use noex_core::sorted::sort_by_key;
use noex_core::{CallError, LocalNode};

use super::batch::Usage;
use super::receiver::Receiver;

/// With one receiver, a server that floods would take the credit of all others.
const COUNT: usize = 16;

#[derive(Default)]
pub(super) struct Receivers {
    started: [OnceLock<Arc<Receiver>>; COUNT],
    pub(super) usage: Arc<Usage>,
}

impl Receivers {
    pub(super) fn of(node: &LocalNode) -> Arc<Self> {
        node.extension_or_default()
    }

    /// Returns the receiver for the server whose address has this `hash`.
    pub(super) fn for_server(
        &self,
        node: &LocalNode,
        hash: u64,
    ) -> Result<Arc<Receiver>, CallError> {
        // The receivers end one by one now, and nothing would stop a new one.
        if node.is_stopping_processes() {
            return Err(CallError::NoNode);
        }
        let place = &self.started[hash as usize % COUNT];
        Ok(Arc::clone(place.get_or_init(|| Receiver::start(node))))
    }

    /// If more than `limit` bytes are unread, drops the backlogs that are largest and oldest.
    pub(super) fn enforce(&self, limit: usize) {
        if self.usage.unread() <= limit {
            return;
        }

        let mut backlogs = Vec::new();
        for receiver in self.started.iter().filter_map(OnceLock::get) {
            for (number, weight) in receiver.routes.lock().weights() {
                backlogs.push((weight, receiver, number));
            }
        }
        sort_by_key(&mut backlogs, |(weight, ..)| Reverse(*weight));

        // With some room, the next search is not due at once.
        let wanted = limit - limit / 8;
        for (_, receiver, number) in backlogs {
            if self.usage.unread() <= wanted {
                return;
            }
            receiver.routes.lock().drop_backlog(number);
        }
    }
}
