//! Pure: `Update`, the row in which a residence tells its queue of steps and ends.
//!
//! An update has the time of its node, so that a failure from before an outage does not make its
//! job give up.

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_gen_server::durable::JobId;
use serde::{Deserialize, Serialize};

use super::resident::ResidenceId;
use crate::backend::StoredTime;
use crate::backend::auxiliary::{Message, MessageId, NextAttempt};
use crate::jobs::functions::Next;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Update {
    pub(crate) residence: ResidenceId,
    /// When it was written. The queue can read it much later.
    pub(crate) time: StoredTime,
    /// The earliest is first.
    pub(crate) entries: Vec<UpdateEntry>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct UpdateEntry {
    pub(crate) job: JobId,
    pub(crate) attempt: u32,
    pub(crate) news: News,
}

/// What a resident has done. All but a step end it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum News {
    Step {
        name: String,
        value: Bytes,
        began: StoredTime,
    },
    /// With this cast for the owner, if any.
    Done(Option<Bytes>),
    Failed {
        cause: String,
        next: Next,
    },
    Interrupted,
}

impl Update {
    /// Returns the row for the update with this `number` in its residence. It is never due.
    pub(crate) fn encode(&self, number: u64) -> Message {
        let id = MessageId::of_update(self.residence.to_bytes(), number);
        let data = encode_value(self).expect("plain data can be encoded");
        Message {
            since: self.time,
            ..Message::timer(id, NextAttempt::LATEST, data)
        }
    }
}
