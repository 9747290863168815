//! How the `cast_after` and `cast_when` of a call or a cast delay the idle stop of an entity.
//!
//! Work that a start, a timer or a result begins can repeat forever, and would keep each entity in
//! memory.

use std::time::Duration;

use noex_core::process::current_server;
use noex_core::{EventKind, LocalNode, Pid, report};
use tokio::time::Instant;

use super::origin::Origin;
use super::pending_work::{Entry, Message, PendingWork};

/// How long an idle stop is delayed at most. A task may never finish.
const DELAY_MAX: Duration = Duration::from_hours(1);

impl PendingWork {
    /// Called when the idle timeout of an entity has expired. Returns `true` if its stop must wait.
    /// The timeout then expires again, because a task can end without a message.
    pub(crate) fn delay_idle_stop(&self, node: &LocalNode, pid: Pid) -> bool {
        let dropped = self.count_requested_casts(node);
        if dropped == 0 {
            return false;
        }
        if let Some(idle) = &mut self.state.lock().idle {
            let until = idle.since + idle.after + DELAY_MAX;
            let left = until.saturating_duration_since(Instant::now());
            if !left.is_zero() {
                let delay = idle.after.max(Duration::from_secs(1)).min(left);
                idle.timer = Some(node.start_timer(pid, delay));
                return true;
            }
        }

        let server = current_server();
        let key = node.key_of(pid);
        report!(
            warn, node, EventKind::CastsUnhandled, server?, %pid, ?key, dropped,
            "idle entity has waited an hour for a `cast_after` or `cast_when`: it stops without it; \
             use a named timer or a job, or a longer idle timeout"
        );
        false
    }

    /// Returns the number of the pending `cast_after` and `cast_when` that calls and casts have set.
    pub(crate) fn count_requested_casts(&self, node: &LocalNode) -> usize {
        let mut count = self.tasks.count_requested_results(node);
        for entry in self.state.lock().timers.values() {
            if let Entry::Once(once) = &**entry
                && once.origin == Origin::Request
                && matches!(once.message, Message::Cast(_))
            {
                count += 1;
            }
        }
        count
    }
}
