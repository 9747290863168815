//! Pure: names that have no holder but are expected to get one, for example because the last
//! holder's node is stopping.

use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::sorted::{SortedMap, SortedSet};

/// How long a new holder is awaited after the previous holder is gone. This equals the default
/// time-out of a call.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The names for which a new holder is awaited. There can be thousands, so the methods that run for
/// every input never iterate over all of them.
#[derive(Debug, Default)]
pub(crate) struct NameHandoff {
    names: SortedMap<Arc<str>, Handoff>,
    /// The names that became [`Handoff::Gone`] since deadlines were last set. Some of them may have
    /// changed their state again.
    gone: Vec<Arc<str>>,
    deadlines: SortedSet<(Instant, Arc<str>)>,
}

/// The state of a name for which a new holder is awaited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Handoff {
    /// The last holder's node is stopping. Until that holder is gone, there is no deadline.
    Draining,
    /// The last holder is gone, and [`NameHandoff::set_deadlines`] has not set a deadline yet.
    Gone,
    /// The last holder is gone. A new one is awaited until this deadline.
    Until(Instant),
}

impl NameHandoff {
    /// Records that the name's holder is on a node that is stopping. Returns `true` if the name was
    /// not already waiting for a new holder.
    pub(crate) fn holder_draining(&mut self, name: &Arc<str>) -> bool {
        let was_awaited = self.holder_found(name);
        self.names.insert(Arc::clone(name), Handoff::Draining);
        !was_awaited
    }

    /// Records that there are no claims to the name any more.
    pub(crate) fn holder_gone(&mut self, name: &Arc<str>) {
        if let Some(handoff @ Handoff::Draining) = self.names.get_mut(name) {
            *handoff = Handoff::Gone;
            self.gone.push(Arc::clone(name));
        }
    }

    /// Records that the name has a holder. Returns `true` if a new holder was awaited.
    pub(crate) fn holder_found(&mut self, name: &Arc<str>) -> bool {
        let handoff = self.names.remove(name);
        if let Some(Handoff::Until(deadline)) = handoff {
            self.deadlines.remove(&(deadline, Arc::clone(name)));
        }
        handoff.is_some()
    }

    /// Sets a deadline for each name that has lost its holder since this method was last called.
    pub(crate) fn set_deadlines(&mut self, now: Instant) {
        for name in self.gone.drain(..) {
            if let Some(handoff @ Handoff::Gone) = self.names.get_mut(&name) {
                *handoff = Handoff::Until(now + TIMEOUT);
                self.deadlines.insert((now + TIMEOUT, name));
            }
        }
    }

    /// Removes and returns the names with an expired deadline.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<Arc<str>> {
        let mut due = Vec::new();
        while self.deadline().is_some_and(|deadline| deadline <= now)
            && let Some((_, name)) = self.deadlines.pop_first()
        {
            self.names.remove(&name);
            due.push(name);
        }
        due
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}
