//! `Notices`: events that reach a supervisor while it does not read its mailbox.

use std::sync::Arc;

use noex_core::{ExitReason, Pid};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::child_spec::ChildId;

/// Events that a start or a stop in progress may depend on. Each task that watches a child adds
/// one, so their number is limited by that of the children.
#[derive(Debug, Clone, Default)]
pub(super) struct Notices(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    unread: Mutex<Vec<ChildNotice>>,
    added: Notify,
}

#[derive(Debug)]
pub(super) enum ChildNotice {
    /// The name that the child waits for is free.
    NameReleased(ChildId),
    /// This process of the child has ended.
    Exited(ChildId, Pid, ExitReason),
}

impl Notices {
    pub(super) fn add(&self, notice: ChildNotice) {
        self.0.unread.lock().push(notice);
        self.0.added.notify_one();
    }

    pub(super) fn take(&self) -> Vec<ChildNotice> {
        std::mem::take(&mut self.0.unread.lock())
    }

    /// Waits until there may be a notice to take.
    pub(super) async fn wait(&self) {
        self.0.added.notified().await;
    }
}
