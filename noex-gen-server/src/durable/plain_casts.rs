//! `PlainCasts`: warns of the plain casts between durable servers, which a crash can lose.

use std::collections::BTreeSet;

use noex_core::process::current_server;
use noex_core::{EventKind, LocalNode, report, server_name};
use parking_lot::RwLock;

use super::is_durable;
use crate::call_stats::variant_name;
use crate::{Address, Dest, GenServer};

/// No other line has this target, so a log filter turns off only this warning.
const LOG: &str = "noex::plain_cast";

/// The casts that a node has reported. The program has a limited number of them.
#[derive(Default)]
pub(super) struct PlainCasts(RwLock<BTreeSet<PlainCast>>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PlainCast {
    name: &'static str,
    sender: &'static str,
    receiver: &'static str,
}

impl PlainCasts {
    /// Reports a cast of the running durable server, if it is the first such one to another durable
    /// server.
    pub(super) fn check<S: GenServer>(&self, node: &LocalNode, to: &dyn Dest<S>, cast: &S::Cast) {
        if !is_durable::<S>() {
            return;
        }
        let cast = PlainCast {
            name: variant_name(cast),
            sender: current_server().unwrap_or_default(),
            receiver: server_name::<S>(),
        };
        if self.0.read().contains(&cast) || is_sender(to) {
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

fn is_sender<S: GenServer>(to: &dyn Dest<S>) -> bool {
    matches!(to.route(), Ok(Address::Local(process)) if process.is_current())
}
