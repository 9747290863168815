//! Pure: `Context`, which gives the parts of the membership machine the time and the configuration,
//! and collects their outputs.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use rand::{SeedableRng, rngs::StdRng};

use super::message::{Message, Update};
use super::output::{Notice, Output, SessionId};
use super::rules::Rules;
use super::status::Status;

/// The state that each part of the membership machine gets while it handles an event.
#[derive(Debug)]
pub(crate) struct Context {
    pub rules: Rules,
    /// The time of the input or time-out that is being handled.
    pub now: Instant,
    pub rng: StdRng,
    status: Status,
    outputs: VecDeque<Output>,
    updates: Vec<QueuedUpdate>,
}

/// An update that waits to be gossiped.
#[derive(Debug)]
pub(crate) struct QueuedUpdate {
    pub update: Update,
    /// The session that the update came from. The update is not sent back on that session.
    pub from: Option<SessionId>,
}

impl Context {
    pub(crate) fn new(rules: Rules, entropy: u64, now: Instant) -> Self {
        Self {
            rules,
            now,
            rng: StdRng::seed_from_u64(entropy),
            status: Status::Starting,
            outputs: VecDeque::new(),
            updates: Vec::new(),
        }
    }

    /// Changes the status of this node, and reports it.
    pub(crate) fn enter(&mut self, status: Status) {
        self.status = status;
        self.emit(Output::Status(status));
    }

    pub(crate) fn emit(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub(crate) fn notice(&mut self, notice: Notice) {
        self.emit(Output::Notice(notice));
    }

    pub(crate) fn send(&mut self, session: SessionId, message: Message) {
        self.emit(Output::Send { session, message });
    }

    /// Sends updates to one peer, without delay.
    pub(crate) fn send_updates(&mut self, session: SessionId, updates: &[Update]) {
        for message in Update::messages(updates) {
            self.send(session, message);
        }
    }

    /// Queues an update for the whole cluster. `from` is the session that it came from.
    pub(crate) fn gossip(&mut self, update: Update, from: Option<SessionId>) {
        self.updates.push(QueuedUpdate { update, from });
    }

    pub(crate) fn take_updates(&mut self) -> impl Iterator<Item = QueuedUpdate> {
        self.updates.drain(..)
    }

    pub(crate) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) const fn status(&self) -> Status {
        self.status
    }

    /// Whether this node is leaving its cluster, or has left it.
    pub(crate) const fn is_leaving(&self) -> bool {
        matches!(self.status, Status::Stopping | Status::Stopped)
    }

    pub(crate) fn elapsed(&self, since: Instant) -> Duration {
        self.now.saturating_duration_since(since)
    }

    /// Whether a timer is set and has expired.
    pub(crate) fn is_due(&self, deadline: Option<Instant>) -> bool {
        deadline.is_some_and(|at| at <= self.now)
    }
}
