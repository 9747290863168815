//! How the commit of an owner gets a new job, or the request to cancel one.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_gen_server::durable::{CastDigest, JobId, JobOptions};
use serde::{Deserialize, Serialize};

use super::address::QueueAddress;
use super::row::JobRow;
use crate::backend::auxiliary::{Message, NextAttempt};
use crate::messages::{PostShell, lane_of_sender};
use crate::records::Record;

/// The data of the only message that a queue gets. It looks like a stored cast, for the tools.
#[derive(Serialize, Deserialize)]
struct Request {
    cast: Cast,
}

#[derive(Serialize, Deserialize)]
enum Cast {
    CancelJob { id: JobId },
}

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
        let count = owner.lease().job_count.fetch_add(1, Ordering::Relaxed);
        JobId::new(function, now, count, owner.node().creation().bits())
    };

    match arguments {
        Ok(arguments) => {
            let mut row = JobRow::new(id, owner.key(), arguments, now);
            if function.limit.is_some() {
                row.due = NextAttempt::at(owner.with_post(|post| post.job_order.next_due(id, now)));
            }
            send(owner, function, id, "a job", row.encode());
        }
        Err(cause) => owner.with_collected(|collected| collected.refuse(cause)),
    }
    id
}

pub(crate) fn cancel_job(owner: &Record, function: &JobOptions, id: JobId) {
    let cast = Cast::CancelJob { id };
    let data = encode_value(&Request { cast }).expect("plain data can be encoded");
    let message = Message::new(lane_of_sender(owner.key()), data, owner.now());
    send(owner, function, id, "a message", message);
}

/// Returns the job that a message cancels.
pub(super) fn cancelled_by(message: &Message) -> Option<JobId> {
    let request: Request = decode_value(&message.data).ok()?;
    let Cast::CancelJob { id } = request.cast;
    Some(id)
}

fn send(owner: &Record, function: &JobOptions, id: JobId, what: &str, row: Message) {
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
