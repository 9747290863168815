//! The log lines about jobs that have failed, or whose owner is deleted.

use noex_core::{EventKind, LocalNode, report};
use noex_gen_server::durable::{JobId, trace_of};

use super::JobError;
use super::changes::{Change, Effect};
use crate::backend::auxiliary::Message;
use crate::backend::{JobLane, Key};
use crate::messages::MessageSource;

/// The log target, beside the released ones.
pub(super) const LOG: &str = "noex_gen_server::durable::jobs";

pub(crate) fn report_dropped_result(node: &LocalNode, owner: &Key, result: &Message) {
    let Key { kind, key } = owner;
    let from = MessageSource::of_lane(&result.id.lane);
    report!(
        target: LOG, warn, node, EventKind::JobResultDropped, %kind, ?key, %from,
        "result of a job dropped: its owner was deleted before the job ended"
    );
}

/// Reports a `change` that the `queue` has stored, if it is a setback.
pub(super) fn report_change(node: &LocalNode, queue: &Key, change: &Change) {
    let Some(JobLane { id, owner, .. }) = JobLane::parse(&change.old.lane) else {
        return;
    };
    let report = |what, reason: Option<&str>, stored: &[u8]| {
        let setback = Setback {
            kind: &queue.kind,
            job: id,
            owner: MessageSource::of_lane(owner),
            reason: reason.unwrap_or_default(),
            stored,
        };
        setback.report(node, what);
    };

    match &change.effect {
        Effect::Keep {
            job,
            has_failed: true,
        } => {
            let what = if job.due.is_parked() {
                What::Parked
            } else {
                What::Retried {
                    failures: job.failures,
                }
            };
            report(what, job.error.as_deref(), &job.data.stored);
        }
        Effect::Abandon(job, JobError::GaveUp(cause)) => {
            report(What::GaveUp, Some(cause), &job.stored);
        }
        Effect::Park(row) => report(What::Parked, row.error.as_deref(), &[]),
        Effect::Begin(_)
        | Effect::Advance(_)
        | Effect::Keep { .. }
        | Effect::Finish(..)
        | Effect::Abandon(..)
        | Effect::Forward(_)
        | Effect::Remove => {}
    }
}

#[derive(Clone, Copy)]
enum What {
    Retried { failures: u32 },
    GaveUp,
    Parked,
}

struct Setback<'a> {
    kind: &'a str,
    job: JobId,
    owner: MessageSource,
    reason: &'a str,
    /// The arguments, with the trace.
    stored: &'a [u8],
}

impl Setback<'_> {
    fn report(self, node: &LocalNode, what: What) {
        let Self {
            kind,
            job,
            owner,
            reason,
            stored,
        } = self;
        let trace = trace_of(stored).unwrap_or_default();
        let trace_id = trace.trace_id();
        let baggage = trace.baggage_text();

        match what {
            What::Retried { failures } => report!(
                target: LOG, warn, node, EventKind::JobFailed, kind, %job, %owner, failures, reason,
                trace_id, baggage,
                "job failed: trying it again; its stored steps are not repeated"
            ),
            What::GaveUp => report!(
                target: LOG, warn, node, EventKind::JobFailed, kind, %job, %owner, reason, trace_id,
                baggage,
                "job failed for the last of its attempts: giving up; its steps are not undone"
            ),
            What::Parked => report!(
                target: LOG, error, node, EventKind::JobParked, kind, %job, %owner, reason, trace_id,
                baggage,
                "job parked: its owner gets no result yet; fix the cause, then retry or discard it"
            ),
        }
    }
}
