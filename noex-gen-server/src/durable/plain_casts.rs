//! `PlainCasts`: warns of the plain casts between durable servers, which a crash can lose.

use noex_core::process::current_server;
use noex_core::sorted::SortedSet;
use noex_core::{EventKind, LocalNode, report};
use parking_lot::RwLock;

/// No other line has this target, so a log filter turns off only this warning.
const LOG: &str = "noex::plain_cast";

/// The casts that a node has reported. The program has a limited number of them.
#[derive(Default)]
pub(super) struct PlainCasts(RwLock<SortedSet<PlainCast>>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PlainCast {
    name: &'static str,
    sender: &'static str,
    receiver: &'static str,
}

impl PlainCasts {
    /// Reports the cast `name` from the running durable server to another durable server, if it is the
    /// first such one.
    pub(super) fn report_once(&self, node: &LocalNode, name: &'static str, receiver: &'static str) {
        let cast = PlainCast {
            name,
            sender: current_server().unwrap_or_default(),
            receiver,
        };
        if self.0.read().contains(&cast) {
            return;
        }
        let is_first = self.0.write().insert(cast);
        if is_first {
            report!(
                target: LOG, warn, node, EventKind::PlainCast, #[unfolded] from = cast.sender,
                to = cast.receiver, cast = cast.name,
                "plain cast between durable servers: a crash can lose it after the sender's change \
                 is stored; send it with `cx.deliver`"
            );
        }
    }
}
