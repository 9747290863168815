//! Pure: the request to cancel a job.

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_gen_server::durable::JobId;
use serde::{Deserialize, Serialize};

use crate::backend::Stage;
use crate::backend::auxiliary::{Message, MessageId};

/// A request to cancel a job, unless that interrupts an attempt.
#[derive(Debug)]
pub(crate) struct Cancellation {
    pub(crate) request: Message,
    pub(crate) id: JobId,
    /// The rows that the job may have.
    pub(crate) places: [MessageId; 3],
}

/// The data of the only message that a queue gets. It looks like a stored cast, for the tools.
#[derive(Serialize, Deserialize)]
struct Request {
    cast: Cast,
}

#[derive(Serialize, Deserialize)]
enum Cast {
    CancelJob { id: JobId },
}

impl Cancellation {
    pub(crate) fn new(id: JobId, request: Message) -> Self {
        let owner = request.id.owner();
        let places = Stage::ALL.map(|stage| MessageId::of_job(stage, id, &owner));
        Self {
            request,
            id,
            places,
        }
    }
}

/// Returns the data of the message that cancels the job `id`.
pub(crate) fn request_to_cancel(id: JobId) -> Bytes {
    let cast = Cast::CancelJob { id };
    encode_value(&Request { cast }).expect("plain data can be encoded")
}

/// Returns the job that a message cancels.
pub(crate) fn cancelled_by(message: &Message) -> Option<JobId> {
    let request: Request = decode_value(&message.data).ok()?;
    let Cast::CancelJob { id } = request.cast;
    Some(id)
}
