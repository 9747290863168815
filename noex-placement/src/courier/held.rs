//! Pure: `Held`, a message that waits, with its destination.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use noex_core::flow::{self, Deferred, Waiting};
use noex_core::id::KeyedId;
use noex_core::{CallError, LocalNode, Pid};
use noex_gen_server::mail::Mail;

use super::Refused;

/// The maximum total size, in bytes, of the messages of this node that one courier holds.
pub(super) const HELD_BYTES_MAX: usize = 8 << 20;

/// A fixed number of bytes that each held message counts for, in addition to its size. This makes
/// `HELD_BYTES_MAX` limit the number of held messages too, so that they all fit into one mailbox.
const OVERHEAD: usize = 128;

/// A held call is failed this long before its deadline. Otherwise the caller would get a time-out
/// error, which does not tell the caller that the call was never handled.
const DEADLINE_MARGIN: Duration = Duration::from_millis(50);

/// A message that waits.
pub(crate) struct Held {
    pub(crate) to: Arc<KeyedId>,
    pub(crate) mail: Mail,
    /// Whether it counts as a message of this node. Flow control and mailboxes limit the others.
    pub(super) is_own: bool,
    /// Whether a stopping node has passed it to this one.
    pub(super) is_passed: bool,
    /// The size of its baggage, if the courier could have refused the message. The baggage of one
    /// that was accepted elsewhere is limited there.
    pub(crate) baggage_size: usize,
    charge: Option<Charge>,
    /// Lets the caller tell the queue if this call fails after it was sent. Only
    /// [`watch_failure`](Self::watch_failure) sets it.
    pub(super) deferred: Option<Deferred>,
}

/// Adds the size of a message to a sum, for as long as the message waits.
struct Charge {
    sum: Arc<AtomicUsize>,
    size: usize,
}

impl Held {
    /// Wraps a message from another node or from a mailbox.
    pub(crate) fn new(to: Arc<KeyedId>, mut mail: Mail) -> Self {
        mail.accept();
        Self {
            is_own: false,
            ..Self::own(to, mail)
        }
    }

    /// Wraps a message from this node.
    pub(super) const fn own(to: Arc<KeyedId>, mail: Mail) -> Self {
        Self {
            to,
            mail,
            is_own: true,
            is_passed: false,
            baggage_size: 0,
            charge: None,
            deferred: None,
        }
    }

    /// Counts the message in `sum` from now on, and nowhere else.
    pub(crate) fn charge(&mut self, sum: &Arc<AtomicUsize>) {
        self.charge_with(sum, 0);
    }

    /// Like [`charge`](Self::charge), with `extra` bytes.
    pub(crate) fn charge_with(&mut self, sum: &Arc<AtomicUsize>, extra: usize) {
        let size = self.mail.size() + self.to.key.0.len() + OVERHEAD + self.baggage_size + extra;
        sum.fetch_add(size, Ordering::Relaxed);
        self.charge = Some(Charge {
            sum: Arc::clone(sum),
            size,
        });
        self.mail.release_credit();
    }

    /// Queues the message for `pid`. Returns [`Refused::NotHere`] if that process has ended.
    pub(crate) fn deliver(self, node: &LocalNode, pid: Pid) -> Result<(), Box<Refused>> {
        self.mail.deliver(node, pid).map_err(|(mail, error)| {
            let held = Self { mail, ..self };
            Box::new(match error {
                CallError::NoProcess => Refused::NotHere(held),
                error => Refused::Failed(held, error),
            })
        })
    }

    /// Replaces the message by its encoded form.
    pub(super) fn encode(self, node: &LocalNode, limit: usize) -> Result<Self, CallError> {
        let mail = self.mail.encode(node, limit).inspect_err(|error| {
            if *error == CallError::LocalOnly {
                node.report_local_message(&self.to);
            }
        })?;
        Ok(Self { mail, ..self })
    }

    /// Returns the handle with which the caller tells the queue if this call fails after it was sent.
    /// Returns `None` for a message that is never refused for being late.
    pub(super) fn watch_failure(&mut self) -> Option<Waiting> {
        if !self.mail.is_refusable() {
            return None;
        }
        let (waiting, deferred) = flow::pause();
        self.deferred = Some(deferred);
        Some(waiting)
    }

    /// Returns the time-out and the waiting time of a call of this node that may be refused.
    pub(super) fn refusable_times(&self, now: Instant) -> Option<(Duration, Duration)> {
        let (since, timeout) = self.mail.timeout()?;
        let waited = now.saturating_duration_since(since.into_std());
        (self.is_own && self.mail.is_refusable()).then_some((timeout, waited))
    }

    /// Returns when a call is failed. A cast waits without a limit.
    pub(super) fn expiry(&self) -> Option<Instant> {
        let (since, timeout) = self.mail.timeout()?;
        let timeout = timeout - DEADLINE_MARGIN.min(timeout / 2);
        Some(noex_core::call::deadline_after(since, timeout).into_std())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.sum.fetch_sub(self.size, Ordering::Relaxed);
    }
}
