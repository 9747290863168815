//! The log lines about jobs.

use noex_core::log::Escaped;
use noex_core::{EventKind, LocalNode, report};
use noex_gen_server::durable::{JobId, trace_of};

use crate::backend::auxiliary::Message;
use crate::backend::{Key, RowLane};
use crate::jobs::rows::{Change, Effect, Reason};
use crate::jobs::{JobError, job_function_of};
use crate::messages::{MessageSource, awaits_release};

pub(crate) fn report_dropped_result(node: &LocalNode, owner: &Key, result: &Message) {
    let Key { kind, key } = owner;
    let from = MessageSource::of(&result.id);
    report!(
        warn, node, EventKind::JobResultDropped, %kind, ?key, %from,
        "result of a job dropped: its owner was deleted before the job ended"
    );
}

pub(crate) fn report_blocking(
    node: &LocalNode,
    queue: &Key,
    job: JobId,
    owner: &RowLane,
    step: Option<&str>,
) {
    let kind = &queue.kind;
    let owner = MessageSource::new(owner.source());
    report!(
        warn, node, EventKind::JobBlocks, %kind, %job, %owner, step?,
        "job blocks its thread: other tasks of this node wait, and its `timeout` can't end it; \
         move the blocking code into `spawn_blocking`"
    );
}

pub(crate) fn report_other_keys(node: &LocalNode, queue: &Key) {
    let kind = &queue.kind;
    report!(
        warn, node, EventKind::BadSetting, %kind,
        "`per` of a job has changed: the jobs that have waited under a paused key stay until that \
         key is resumed, and its old limits hold back no job; check `noex store settings`"
    );
}

pub(crate) fn report_unfit_key(node: &LocalNode, queue: &Key, key: &str) {
    let kind = &queue.kind;
    report!(
        warn, node, EventKind::BadSetting, %kind, %key,
        "key does not fit the type of `per`: its pause or limit holds back no job; check \
         `noex store settings`"
    );
}

pub(crate) fn report_one_node(node: &LocalNode, queue: &Key, limit_per_node: usize) {
    let kind = &queue.kind;
    report!(
        warn, node, EventKind::BadSetting, %kind, limit_per_node,
        "`limit_per_node` limits the whole cluster: a function with `limit`, `rate` or `per` runs \
         on one node; remove these to use all nodes, or write only `limit`"
    );
}

pub(crate) fn report_interrupted(queue: &Key, count: usize) {
    noex_core::info!(
        kind = %Escaped(&queue.kind), count,
        "interrupting jobs: their running steps begin again; to let them finish, set \
         NOEX_JOB_STOP_TIMEOUT"
    );
}

pub(crate) fn report_stuck(node: &LocalNode) {
    report!(
        warn,
        node,
        EventKind::UncleanStop,
        "job queue did not stop in time: the steps that it has not stored run again; check the store"
    );
}

pub(crate) fn report_abandoned(queue: &Key, count: usize) {
    noex_core::info!(
        kind = %Escaped(&queue.kind), count,
        "interrupting jobs that have stayed on this node, because their steps can no longer be \
         stored: they begin again on the node of their queue"
    );
}

/// Reports the setbacks among the `changes` that a `queue` has stored.
pub(crate) fn report_changes(node: &LocalNode, queue: &Key, changes: &[Change]) {
    let mut crashed = Vec::new();
    for change in changes {
        match &change.effect {
            Effect::Keep { job, reason } if *reason == Reason::Crash && !job.due.is_parked() => {
                crashed.push(job);
            }
            Effect::Refuse(job) => {
                let kind = &queue.kind;
                let owner = MessageSource::of(&change.old);
                report!(
                    info, node, EventKind::JobNotCancelled, %kind, %job, %owner,
                    "job not cancelled: it has begun, and is not `abortable`; it goes on"
                );
            }
            _ => report_change(node, queue, change),
        }
    }

    // A crash is one line, but each job counts.
    if let Some(job) = crashed.iter().max_by_key(|job| job.data.crashes) {
        let kind = &queue.kind;
        let count = crashed.len();
        let reason = job.error.as_deref().unwrap_or_default();
        report!(
            warn, node, EventKind::JobFailed, %kind, count, reason,
            "jobs interrupted by a crash: they continue after their last stored step"
        );
        node.count_events(EventKind::JobFailed, count as u64 - 1);
    }
}

fn report_change(node: &LocalNode, queue: &Key, change: &Change) {
    let (what, reason, stored) = match &change.effect {
        Effect::Keep { job, reason } if *reason != Reason::None => {
            let what = if job.due.is_parked() {
                What::Parked
            } else if *reason == Reason::Trial {
                What::TrialFailed
            } else if job.has_trials {
                What::ParkedWithTrials
            } else if awaits_release(job.error.as_deref()) {
                if job.data.undecoded > 1 {
                    return;
                }
                What::AwaitsRelease
            } else if job.data.undecoded > 0 {
                if job.data.undecoded == 1 {
                    let function = job_function_of(&queue.kind).unwrap_or_default();
                    let what = format!("jobs of {function}");
                    MessageSource::of(&change.old).note_undecodable(node, what, job.since);
                }
                What::Undecodable
            } else {
                What::Retried {
                    failures: job.failures,
                }
            };
            (what, job.error.as_deref(), &job.data.stored[..])
        }
        Effect::Abandon { job, error, .. } => match error {
            JobError::GaveUp(cause) => (What::GaveUp, Some(cause.as_str()), &job.data.stored[..]),
            JobError::Cancelled => return,
        },
        Effect::Park(row) => (What::Parked, row.error.as_deref(), &[][..]),
        Effect::Begin(_)
        | Effect::Advance(_)
        | Effect::Stay
        | Effect::Keep { .. }
        | Effect::Finish(..)
        | Effect::Forward(..)
        | Effect::Put(_)
        | Effect::Remove
        | Effect::Refuse(_) => return,
    };
    let Some(job) = change.old.job_id() else {
        return;
    };

    let kind = &*queue.kind;
    let owner = MessageSource::of(&change.old);
    let reason = reason.unwrap_or_default();
    let trace = trace_of(stored).unwrap_or_default();
    let trace_id = trace.trace_id();
    let baggage = trace.baggage_text();

    match what {
        What::Retried { failures } => report!(
            warn, node, EventKind::JobFailed, kind, %job, %owner, failures, reason,
            trace_id, baggage,
            "job failed: trying it again; its stored steps are not repeated"
        ),
        What::Undecodable => {
            node.count_events(EventKind::JobFailed, 1);
            report!(
                error, node, EventKind::BadMessage, kind, %job, %owner, reason,
                trace_id, baggage,
                "job does not fit this release: it waits, and continues after a roll-back or a fix"
            );
        }
        What::AwaitsRelease => report!(
            warn, node, EventKind::MessageWaits, kind, %job, %owner, reason, trace_id, baggage,
            "job waits for a later release: deploy one with the parameter; with a leading `_`, it \
             drops the value"
        ),
        What::GaveUp => report!(
            warn, node, EventKind::JobFailed, kind, %job, %owner, reason, trace_id,
            baggage,
            "job failed for the last time: giving up; its steps are not undone"
        ),
        What::ParkedWithTrials => report!(
            error, node, EventKind::JobParked, kind, %job, %owner, reason, trace_id,
            baggage,
            "job parked: its owner gets no result yet; it is tried about hourly for nearly a day; \
             fix the cause, or discard it"
        ),
        What::TrialFailed => report!(
            warn, node, EventKind::JobFailed, kind, %job, %owner, reason, trace_id,
            baggage,
            "parked job failed again: it stays parked, and is tried about hourly"
        ),
        What::Parked => report!(
            error, node, EventKind::JobParked, kind, %job, %owner, reason, trace_id,
            baggage,
            "job parked: its owner gets no result yet; fix the cause, then retry or discard it"
        ),
    }
}

#[derive(Clone, Copy)]
enum What {
    Retried { failures: u32 },
    Undecodable,
    AwaitsRelease,
    GaveUp,
    ParkedWithTrials,
    TrialFailed,
    Parked,
}
