//! `SkewLog`: warns if the wall clock of another node is far ahead of this node's.
//!
//! A node logs `clock_skew` if a message was sent more than 10 s after it arrived, by the two wall
//! clocks. A slow link or a pause can only hide that, so there are no false alarms and no further
//! messages. Only the node that is behind logs it.

use std::time::Duration;

use noex_core::{Creation, EventKind, LocalNode, report};
use tokio::time::Instant;

use crate::proto::Clocks;

/// The minimum time between two warnings. It applies to all nodes together, because all of them are
/// ahead if the clock of this node is wrong.
const QUIET_TIME: Duration = Duration::from_mins(1);

/// Warns about wall clocks that differ. Of two nodes, only the one that is behind can be sure.
#[derive(Debug, Default)]
pub(crate) struct SkewLog {
    logged_at: Option<Instant>,
}

impl SkewLog {
    /// Compares the clocks in a message from the node `from` with the wall clock of this node.
    pub(crate) fn check(&mut self, own: &LocalNode, from: Creation, clocks: Clocks) {
        if let Some(difference) = clocks.lead_over(own.wall_clock())
            && self.logged_at.is_none_or(|at| at.elapsed() >= QUIET_TIME)
            && let Some(ahead) = own.node_of(from)
        {
            self.logged_at = Some(Instant::now());
            let behind = own.id();
            report!(
                warn, own, EventKind::ClockSkew, %ahead, %behind, ?difference,
                "the wall clocks of two nodes differ: logs and events can be out of order, and \
                 `.once()` can time out on a node without a store; check NTP on both machines"
            );
        }
    }
}
