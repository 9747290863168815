//! `Aftermath`: what is left to do when a server has ended, and all its writes have an outcome.

use std::collections::BTreeMap;
use std::sync::Arc;

use noex_core::sorted::inserted;
use noex_core::{EventKind, LocalNode, report, task};
use noex_gen_server::durable::{Home, WakeUp, trace_of};

use super::state::Post;
use crate::backend::auxiliary::{AuxiliaryRows, Message};
use crate::backend::{Commit, Key, Row, StoredTime};
use crate::leases::OpenKey;
use crate::messages::{FailedCounts, MessageSource, after_failure, cast_name, slot_of};
use crate::records::Remains;

/// The cause of a failure if the server had no chance to name one.
const INTERRUPTED: &str = "its server was killed before the commit, or its state has panicked";

pub(crate) struct Aftermath {
    /// Keeps the next server of the key from loading.
    open: Arc<OpenKey>,
    home: Home,
    remains: Remains,
    /// A row that is stored as begun, as it was before that. Its handler has not begun.
    counted: Option<Message>,
}

impl Aftermath {
    /// Starts a task if there is something to do. This may be called under any lock.
    pub(crate) fn begin(open: Arc<OpenKey>, home: Home, remains: Remains, post: Option<Box<Post>>) {
        let mut failed = Vec::new();
        let mut counted = None;
        let mut is_woken = false;
        if let Some(mut post) = post {
            failed = post.intake.take_failed();
            counted = post.intake.counted();
            // A server that ends before it gets to its rows would start again without a pause.
            let is_stuck = post.is_summoned && !post.intake.has_progressed();
            is_woken = post.intake.has_work() && !is_stuck;
        }

        let lease = &open.fenced.claim.lease;
        let has_rows = !failed.is_empty() || counted.is_some();
        if (remains.is_refused || is_woken || has_rows) && !lease.has_ended() {
            let node = lease.node.clone();
            // Otherwise a stop would leave a counted attempt, which looks like a crash.
            let unconfirmed = lease.expect_write();
            let aftermath = Self {
                open,
                home,
                remains,
                counted,
            };
            // The task ends when its write has an outcome, or with the lease.
            // A panic releases the key, and a scan finds the stored messages.
            drop(task::spawn(&node, async move {
                aftermath.run(failed, is_woken).await;
                drop(unconfirmed);
            }));
        }
    }

    async fn run(self, failed: Vec<Message>, mut is_woken: bool) {
        let has_failed = !failed.is_empty();
        if self.remains.is_refused || has_failed || self.counted.is_some() {
            let is_stored = self.write_again(failed).await;
            is_woken = is_stored && has_failed;
        }
        let node = self.open.fenced.claim.lease.node.clone();
        let key = self.open.key.key.clone();
        let home = self.home;
        drop(self);
        if let Home::Entity(slot) = home
            && is_woken
            && !node.is_draining()
        {
            WakeUp::Entity(slot).send(&node, &key);
        }
    }

    /// Writes the stored state again, together with the `failed` rows. This uses up the version of
    /// a refused commit, so that a delayed copy of it can't succeed under the next server. Returns
    /// `true` if the write is stored.
    async fn write_again(&self, failed: Vec<Message>) -> bool {
        let lease = &self.open.fenced.claim.lease;
        let key = &self.open.key;
        let mut row = match lease.read(key.clone()).await {
            Ok(Some(stored)) => stored.row,
            Ok(None) => Row::deleted(key.clone(), self.remains.stored),
            Err(_) => return false,
        };
        // With another version, the rows may be handled already, and must not be stored again.
        if row.version != self.remains.stored {
            return false;
        }
        row.version = row.version.next();

        let cause = self.remains.cause.as_deref().unwrap_or(INTERRUPTED);
        let now = StoredTime::ceil(lease.now());
        let mut own = BTreeMap::new();
        let mut reports = Vec::new();
        for message in failed {
            let was_parked = message.has_trials();
            let trial_delay = FailedCounts::delay_of(&lease.node, key, &message);
            let message = after_failure(message, cause, trial_delay, now);
            own.insert(message.id.clone(), Some(message.clone()));
            reports.push((message, was_parked));
        }
        if let Some(message) = &self.counted {
            own.insert(message.id.clone(), Some(message.clone()));
        }
        let auxiliary = Some(Arc::new(AuxiliaryRows {
            expected: inserted(own.keys().cloned()),
            own,
            slot: slot_of(self.home),
            ..AuxiliaryRows::default()
        }));

        let Some(is_stored) = lease.write_and_wait(Commit { row, auxiliary }).await else {
            return false;
        };
        if !is_stored {
            lease.set_unsettled(key);
            return false;
        }

        for (row, was_parked) in reports {
            report_failure(&lease.node, key, &row, was_parked);
        }
        true
    }
}

/// Reports a `row` that has just failed. If it `was_parked`, the attempt was a trial.
pub(super) fn report_failure(node: &LocalNode, receiver: &Key, row: &Message, was_parked: bool) {
    let Key { kind, key } = receiver;
    let from = MessageSource::of(&row.id);
    let cast = cast_name(&row.data);
    let failures = row.failures;
    let reason = row.cause().unwrap_or_default();
    let trace = trace_of(&row.data).unwrap_or_default();
    let trace_id = trace.trace_id();
    let baggage = trace.baggage_text();
    if row.has_trials() && was_parked {
        report!(
            warn, node, EventKind::MessageFailed, %kind, ?key, %from, cast, failures,
            reason, trace_id, baggage,
            "parked message failed again: it stays parked, and is tried about hourly"
        );
    } else if row.has_trials() {
        report!(
            error, node, EventKind::MessageParked, %kind, ?key, %from, cast, failures,
            reason, trace_id, baggage,
            "durable message parked: it has failed too often, and later messages of its sender \
             wait; it is tried about hourly; fix the cause, or discard it"
        );
    } else if row.due.is_parked() {
        report!(
            error, node, EventKind::MessageParked, %kind, ?key, %from, cast, failures,
            reason, trace_id, baggage,
            "durable message parked: it has failed too often, and later messages of its sender \
             wait; fix the cause, then retry or discard it"
        );
    } else {
        report!(
            warn, node, EventKind::MessageFailed, %kind, ?key, %from, cast, failures,
            reason, trace_id, baggage,
            "durable message failed: retrying it after a delay; later messages of its sender wait"
        );
    }
}
