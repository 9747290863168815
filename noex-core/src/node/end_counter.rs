//! Lets an observer count the work of the processes that have ended.

use super::LocalNode;
use crate::exit::ExitReason;
use crate::id::EncodedKey;
use crate::process::AnyProcess;

/// The function of [`LocalNode::count_ends`].
pub(super) type EndCounter =
    Box<dyn Fn(Option<&str>, Option<&EncodedKey>, u64, &ExitReason) + Send + Sync>;

impl LocalNode {
    /// Calls `count` for each process that no longer runs, with the type of its server, its key, the
    /// number of its messages and its exit reason. The servers of noex itself are left out. `count`
    /// must not block. Later calls have no effect.
    #[doc(hidden)]
    pub fn count_ends(
        &self,
        count: impl Fn(Option<&str>, Option<&EncodedKey>, u64, &ExitReason) + Send + Sync + 'static,
    ) {
        self.inner().end_counter.get_or_init(|| Box::new(count));
    }

    #[inline]
    pub(super) fn count_end(&self, process: &dyn AnyProcess, reason: &ExitReason) {
        let Some(count) = self.inner().end_counter.get() else {
            return;
        };
        if process.role().is_internal() {
            return;
        }
        let server = process.origin().process_type().server_type();
        let handled = process.mailbox().info().handled;
        count(server, process.key(), handled, reason);
    }
}
