//! How the commit of an owner gets a new job, or the request to cancel one.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use noex_core::effects::discarding;
use noex_core::process::catch;
use noex_gen_server::durable::{CastDigest, JobId, JobOptions};

use super::Record;
use super::birth::stamp_of_job;
use super::collected::Added;
use super::post::PostShell;
use crate::backend::auxiliary::{AuxiliaryRows, Message, NextAttempt, Receiver};
use crate::backend::{KeyHash, RowLane};
use crate::jobs::{JobRow, QueueAddress, job_function_of, request_to_cancel};

/// Adds a job with these `arguments` to the commit of the running handler, or fails that commit.
pub(crate) fn add_job(
    owner: &Record,
    function: &JobOptions,
    arguments: Result<Bytes, String>,
    digest: &CastDigest,
) -> JobId {
    let now = owner.now();
    let seed = owner.with_post(|post| post.lineage.next_job(function.name, digest));
    let id = if let Some(seed) = seed {
        JobId::derived(function, seed.0)
    } else {
        let count = owner.shared.job_count.fetch_add(1, Ordering::Relaxed);
        JobId::new(
            function,
            now.as_millis(),
            count,
            owner.node().creation().bits(),
        )
    };

    match arguments {
        Ok(arguments) => {
            let mut row = JobRow::new(id, owner.key(), arguments, function, now);
            row.data.stamp = Some(stamp_of_job(owner));
            row.data.key = key_of_job(owner, function, &row.data.stored).map(KeyHash::to_stored);
            if function.has_one_queue() {
                row.due = NextAttempt::at(owner.with_post(|post| post.job_order.next_due(id, now)));
            }
            send(owner, function, id, Added::Job, row.encode());
        }
        Err(cause) => owner.with_collected(|collected| collected.refuse(cause)),
    }
    id
}

pub(crate) fn cancel_job(owner: &Record, function: &JobOptions, id: JobId) {
    let data = request_to_cancel(id);
    let message = Message::sent(RowLane::of_sender(owner.key()), data, owner.now());
    send(owner, function, id, Added::Message, message);
}

/// Returns the job of these `commits`, unless they have another job or a request to cancel.
pub(super) fn lone_job<'a>(
    commits: impl Iterator<Item = &'a AuxiliaryRows>,
) -> Option<(Receiver, Message)> {
    let sent = commits.flat_map(|rows| &rows.sent);
    let mut for_queues = sent.filter(|(to, _)| job_function_of(&to.key.kind).is_some());
    let (to, row) = for_queues.next()?;
    if !row.id.is_job() || for_queues.next().is_some() {
        return None;
    }
    Some((to.clone(), row.clone()))
}

/// A release without this `per` can't find the key, but must leave the job if the key is paused.
fn key_of_job(owner: &Record, function: &JobOptions, arguments: &[u8]) -> Option<KeyHash> {
    let per = function.per?;
    let key = owner.shared.job_key(&owner.key().kind, function.name)?;
    let text = discarding(|| catch(|| (key.text)(arguments, &owner.key().key)));
    Some(KeyHash::of(per.name, &text.ok()??))
}

fn send(owner: &Record, function: &JobOptions, id: JobId, what: Added, row: Message) {
    let queue = QueueAddress {
        owner: &owner.key().kind,
        function: function.name,
        number: id.queue(),
    };
    PostShell(owner).send_row(
        what,
        row.data.len(),
        queue.receiver(),
        row,
        queue.wake_up(owner.node()),
    );
}
