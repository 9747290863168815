//! Pure: what a call with an id leaves in the store, and what its repeats get.
//!
//! Times are in milliseconds since 1970.

use std::time::Duration;

use bytes::Bytes;
use noex_core::{CallError, codec};
use noex_gen_server::durable::{Answer, Origin, RequestId};

use crate::backend::StoredTime;
use crate::backend::auxiliary::Receipt;

/// How long a receipt is kept.
const RETENTION: Duration = Duration::from_hours(24);

/// How far the clock of a caller that has no store may be behind.
const CLOCK_SKEW_MAX: Duration = Duration::from_mins(5);

/// The first byte of a stored reply.
const VALUE: u8 = 0;
const ERROR: u8 = 1;

/// Returns the answer to a call that must not be executed. `receipts` are those of its id, and were
/// read before `now`.
pub(crate) fn answer_of(id: &RequestId, receipts: &[Receipt], now: StoredTime) -> Option<Answer> {
    let Some(last) = receipts.iter().max_by_key(|receipt| receipt.part) else {
        // After this time, a receipt may be missing because it was purged.
        let last_time = match id.origin {
            Origin::Given { .. } => return None,
            Origin::Once {
                deadline,
                is_first: false,
            } => StoredTime::from_millis(deadline) + CLOCK_SKEW_MAX,
            Origin::Once {
                deadline,
                is_first: true,
            } => StoredTime::from_millis(deadline) + RETENTION.saturating_sub(CLOCK_SKEW_MAX),
        };
        return if now >= last_time {
            Some(Err(CallError::Timeout))
        } else {
            None
        };
    };

    if last.digest != digest_of(id) {
        return Some(Err(CallError::IdReused));
    }
    let stored = last.reply.as_ref().and_then(read);
    Some(stored.unwrap_or(Err(CallError::ReplyNotStored)))
}

/// A call with an id, while its handler runs.
#[derive(Debug)]
pub(crate) struct Handling {
    id: RequestId,
    /// Whether a commit of the handler has a receipt already.
    has_receipt: bool,
}

impl Handling {
    pub(crate) const fn new(id: RequestId) -> Self {
        Self {
            id,
            has_receipt: false,
        }
    }

    /// Returns the receipt for a commit of the handler, if it needs one. `answer` is what the handler
    /// has replied since its last commit.
    pub(crate) fn commit(&mut self, answer: Option<&Answer>, now: StoredTime) -> Option<Receipt> {
        if self.has_receipt && answer.is_none() {
            return None;
        }

        let part = u8::from(self.has_receipt);
        self.has_receipt = true;
        let expires = match self.id.origin {
            Origin::Given { .. } => now + RETENTION,
            // The caller's clock can be behind, and nodes of release 0.1.1 purge by their own.
            Origin::Once {
                deadline,
                is_first: true,
            } => StoredTime::from_millis(deadline).max(now) + 2 * CLOCK_SKEW_MAX,
            // The first attempt may still arrive.
            Origin::Once {
                deadline,
                is_first: false,
            } => StoredTime::from_millis(deadline).max(now) + RETENTION,
        };

        Some(Receipt {
            id: self.id.hash,
            part,
            digest: digest_of(&self.id),
            reply: answer.and_then(write),
            expires: expires.min(StoredTime::MAX),
        })
    }

    /// Returns `true` if the call needs no receipt if its handler does nothing but reply.
    pub(crate) const fn can_be_forgotten(&self) -> bool {
        !self.has_receipt && !self.id.needs_lookup()
    }

    /// Returns `true` if the next message must wait for the commit of this call.
    pub(crate) const fn is_alone(&self) -> bool {
        self.id.is_alone
    }
}

const fn digest_of(id: &RequestId) -> u64 {
    match id.origin {
        Origin::Given { digest } => digest,
        Origin::Once { .. } => 0,
    }
}

fn write(answer: &Answer) -> Option<Bytes> {
    let (tag, body) = match answer {
        Ok(value) => (VALUE, value.clone()),
        Err(error) => (ERROR, codec::encode_value(error).ok()?),
    };
    Some([&[tag], &*body].concat().into())
}

/// Returns `None` for what a later release has stored.
fn read(stored: &Bytes) -> Option<Answer> {
    match stored.split_first()? {
        (&VALUE, _) => Some(Ok(stored.slice(1..))),
        (&ERROR, error) => codec::decode_value(error).ok().map(Err),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(origin: Origin) -> RequestId {
        RequestId {
            hash: [1; 16],
            origin,
            is_alone: false,
        }
    }

    #[test]
    fn the_format_of_a_stored_reply_never_changes() {
        let error = CallError::Forwarded(Box::new(CallError::Full));
        let cases: [(Answer, &[u8]); 2] = [
            (Ok(Bytes::from_static(b"\x07")), b"\0\x07"),
            (Err(error), b"\x01\x81\xa9Forwarded\xa4Full"),
        ];
        for (answer, stored) in cases {
            assert_eq!(write(&answer).unwrap(), stored);
            assert_eq!(read(&Bytes::from_static(stored)), Some(answer));
        }
        assert_eq!(read(&Bytes::from_static(b"\x02later")), None);
    }

    #[test]
    fn no_attempt_of_once_is_executed_after_the_receipt_of_another_may_be_purged() {
        let once = |is_first| {
            id(Origin::Once {
                deadline: 1_000,
                is_first,
            })
        };
        for (stored, late) in [(true, false), (false, false), (false, true)] {
            let receipt = Handling::new(once(stored))
                .commit(None, StoredTime::ZERO)
                .unwrap();
            let slowest_clock =
                StoredTime::floor(receipt.expires.to_duration().saturating_sub(CLOCK_SKEW_MAX));
            let answer = answer_of(&once(late), &[], slowest_clock);
            assert_eq!(answer, Some(Err(CallError::Timeout)));
            assert_eq!(
                answer_of(&once(late), &[], StoredTime::ZERO + CLOCK_SKEW_MAX),
                None
            );
        }
    }
}
