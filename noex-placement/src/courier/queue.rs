//! `Queue`: the messages that wait for one key.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::flow::Line;
use noex_core::{CallError, Encoded, LocalNode};
use noex_gen_server::mail::Mail;
use parking_lot::Mutex;

use super::Held;

/// The delay before something is tried again that has found its item closed, or no connection.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The delay before a message is tried again that has found no flow control credit.
pub(super) const CREDIT_DELAY: Duration = Duration::from_millis(5);

/// How often a queue with calls looks for those that were cancelled.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// A queue is short while it has fewer messages and bytes than this.
const SHORT_LEN: usize = 64;
const SHORT_BYTES: usize = 1 << 20;

/// Messages to fail after the locks are released, with their errors.
pub(crate) type Failed = Vec<(Held, CallError)>;

/// The messages that wait for one key.
#[derive(Default)]
pub(crate) struct Queue {
    items: VecDeque<Held>,
    /// Whether the worker has taken the first messages out, to encode them.
    is_lent: bool,
    is_out_of_credit: bool,
    /// In an overload, the queue does not end after a move. Its calls then wait for room here instead
    /// of in the session, so they need the same rules. Most queues never have a line.
    line: Option<Arc<Mutex<Line>>>,
    /// When the queue is checked for calls that must fail. `None` if it has no calls.
    sweep_at: Option<Instant>,
}

/// The result of [`Queue::send`].
pub(crate) enum Sent {
    All,
    /// The next message has to be [encoded](Queue::lend) first.
    UpToUnencoded,
    /// The next message is tried again after this delay.
    Blocked(Duration),
}

impl Queue {
    pub(crate) fn push(&mut self, held: Held) {
        self.watch(&held);
        self.items.push_back(held);
    }

    pub(crate) fn push_front(&mut self, held: Held) {
        self.watch(&held);
        self.items.push_front(held);
    }

    /// Puts `earlier` messages before the others.
    pub(crate) fn prepend(&mut self, earlier: impl DoubleEndedIterator<Item = Held>) {
        for held in earlier.rev() {
            self.push_front(held);
        }
    }

    /// Queues a message of a node that stops. It goes before those of this node, which may have
    /// been sent after it.
    pub(super) fn push_passed(&mut self, mut held: Held) {
        self.watch(&held);
        held.is_passed = true;
        let index = match self.items.iter().rposition(|queued| queued.is_passed) {
            Some(last_passed) => last_passed + 1,
            None => 0,
        };
        self.items.insert(index, held);
    }

    pub(crate) fn pop(&mut self) -> Option<Held> {
        self.items.pop_front()
    }

    pub(crate) fn take(&mut self) -> VecDeque<Held> {
        mem::take(&mut self.items)
    }

    /// Takes out the messages that are `wanted`.
    pub(super) fn withdraw(&mut self, wanted: &mut dyn FnMut(&Mail) -> bool) -> Vec<Mail> {
        let mut withdrawn = Vec::new();
        let mut index = 0;
        while let Some(held) = self.items.get(index) {
            if wanted(&held.mail) {
                withdrawn.extend(self.items.remove(index).map(|held| held.mail));
            } else {
                index += 1;
            }
        }
        withdrawn
    }

    /// Removes the calls, which fail as not executed.
    pub(super) fn refuse_calls(&mut self, failed: &mut Failed) {
        // Each new cast causes a visit, which must not look at all earlier ones.
        if self.sweep_at.take().is_none() {
            return;
        }
        for held in self.take() {
            if held.mail.is_call() {
                failed.push((held, CallError::NoProcess));
            } else {
                self.push(held);
            }
        }
    }

    /// Drops the wake-ups, so that a node that stops does not wait for them.
    pub(crate) fn drop_wake_ups(&mut self) {
        self.items.retain(|held| !held.mail.is_wake_up());
    }

    /// Takes the messages out. The queue does not count as empty until they are given back.
    pub(crate) fn lend(&mut self) -> VecDeque<Held> {
        self.is_lent = true;
        self.take()
    }

    pub(crate) fn give_back(&mut self, items: VecDeque<Held>) {
        self.is_lent = false;
        self.prepend(items.into_iter());
    }

    /// Passes the messages to `send`, until one has to wait.
    pub(crate) fn send(
        &mut self,
        node: &LocalNode,
        now: Instant,
        failed: &mut Failed,
        mut send: impl FnMut(&Held, Encoded) -> Result<(), CallError>,
    ) -> Sent {
        self.is_out_of_credit = false;
        while let Some(held) = self.items.front() {
            if let Some(line) = &self.line
                && let Some((timeout, waited)) = held.refusable_times(now)
                && line.lock().is_too_late(timeout, waited, now)
            {
                failed.extend(self.pop().map(|held| (held, CallError::Full)));
                continue;
            }

            let result = match held.mail.to_message() {
                _ if held.mail.is_cancelled(node) => Err(CallError::Timeout),
                None => return Sent::UpToUnencoded,
                Some(mut message) => {
                    // A message that waited in the session could be overtaken by a `Sync`.
                    message.flow.can_wait = false;
                    send(held, message)
                }
            };

            self.is_out_of_credit = result == Err(CallError::Full);
            match result {
                Err(CallError::Full) => return Sent::Blocked(CREDIT_DELAY),
                Err(CallError::NoConnection { .. } | CallError::NoHost) => {
                    return Sent::Blocked(RETRY_DELAY);
                }
                Err(error) => failed.extend(self.pop().map(|held| (held, error))),
                Ok(()) => {
                    if let Some(deferred) = self.pop().and_then(|held| held.deferred) {
                        deferred.sent_from(Arc::clone(self.line.get_or_insert_default()));
                    }
                }
            }
        }
        Sent::All
    }

    /// Removes the calls that have expired or were cancelled. Returns when to call this again.
    pub(crate) fn sweep(
        &mut self,
        node: &LocalNode,
        now: Instant,
        error: &CallError,
        failed: &mut Failed,
    ) -> Option<Instant> {
        if self.sweep_at.is_some_and(|at| at <= now) {
            self.sweep_at = None;
            // In an outage, `is_out_of_credit` still has its value from before.
            let lacks_room = self.is_out_of_credit && *error == CallError::Full;
            for held in self.take() {
                match held.expiry() {
                    Some(at) if at <= now || held.mail.is_cancelled(node) => {
                        if lacks_room
                            && at <= now
                            && let Some((_, waited)) = held.refusable_times(now)
                        {
                            let line = self.line.get_or_insert_default();
                            line.lock().handle_failed(waited, now);
                        }
                        failed.push((held, error.clone()));
                        continue;
                    }
                    Some(at) => self.sweep_by(at.min(now + SWEEP_INTERVAL)),
                    None => {}
                }
                self.items.push_back(held);
            }

            // Calls with different deadlines would otherwise cause a sweep each.
            self.sweep_at = self.sweep_at.map(|at| at.max(now + CREDIT_DELAY));
        }
        self.sweep_at
    }

    pub(super) fn first(&self) -> Option<&Held> {
        self.items.front()
    }

    pub(super) fn ends_with_wake_up(&self) -> bool {
        self.items.back().is_some_and(|held| held.mail.is_wake_up())
    }

    pub(super) fn is_short(&self) -> bool {
        let size = || {
            self.items
                .iter()
                .map(|held| held.mail.size())
                .sum::<usize>()
        };
        self.items.len() < SHORT_LEN && size() < SHORT_BYTES
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty() && !self.is_lent
    }

    pub(super) const fn is_out_of_credit(&self) -> bool {
        self.is_out_of_credit
    }

    /// Returns `true` if `held` is a cast that is refused, because its receiver is too slow.
    pub(crate) const fn refuses(&self, held: &Held) -> bool {
        self.is_out_of_credit && !held.mail.is_call() && !held.mail.is_accepted()
    }

    fn watch(&mut self, held: &Held) {
        if let Some(at) = held.expiry()
            && let Some((since, _)) = held.mail.timeout()
        {
            self.sweep_by(at.min(since.into_std() + SWEEP_INTERVAL));
        }
    }

    fn sweep_by(&mut self, at: Instant) {
        if self.sweep_at.is_none_or(|planned| at < planned) {
            self.sweep_at = Some(at);
        }
    }
}
