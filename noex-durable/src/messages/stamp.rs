//! Pure: `Stamp`, which orders the creation of an entity and the jobs that it enqueues, without a
//! clock. This is a stored format: `docs/design/jobs.md` has the rules.

use std::time::Duration;

use bytes::Bytes;
use noex_core::codec::{decode_value, encode_value};
use noex_gen_server::durable::{has_if_exists, stored_cast_of};
use serde::{Deserialize, Serialize};

use crate::backend::auxiliary::{Message, Receipt, RequestHash};
use crate::backend::{Key, RowKind, StoredTime};

/// What follows the header of the map in [`Stamped`].
const FIELD: &[u8] = b"\xa5stamp";

/// The id of the receipt that has the birth of an entity.
const BIRTH_ID: RequestHash = [0; 16];

/// For how long the store keeps a birth.
const BIRTH_TIME: Duration = Duration::from_hours(30 * 24);

/// The epoch of a server, and how many entities its node has created. Servers of one key that share
/// an epoch run on the same node, so the stamps of a key never decrease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Stamp(pub(crate) u64, pub(crate) u64);

/// The data of a result with a stamp. Earlier releases ignore the first field.
#[derive(Serialize)]
struct Stamped {
    stamp: Stamp,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    if_exists: bool,
    stored: Bytes,
}

impl Stamp {
    /// No job is older.
    pub(crate) const MIN: Self = Self(0, 0);

    /// Returns the stamp of the job, if `row` is a result that has one.
    pub(crate) fn of_result(row: &Message) -> Option<Self> {
        #[derive(Deserialize)]
        struct Data {
            stamp: Stamp,
        }
        if !row.data.get(1..)?.starts_with(FIELD) || row.id.kind() != RowKind::Result {
            return None;
        }
        let Data { stamp } = decode_value(&row.data).ok()?;
        Some(stamp)
    }

    /// Returns the key and the id of the receipt that can have the birth of `entity`. It is not
    /// under the entity's own key, because it outlasts a deletion.
    pub(crate) fn place_of_birth(entity: &Key) -> (Key, RequestHash) {
        (entity.remnant(), BIRTH_ID)
    }

    /// The inverse of [`to_birth`](Self::to_birth).
    pub(crate) fn of_birth(receipt: &Receipt) -> Option<Self> {
        decode_value(receipt.reply.as_deref()?).ok()
    }

    /// Returns `true` if the job with this stamp, which is stored `since` this time, is certainly older
    /// than a stored `birth`. After a partial restore, a later job can have a lower stamp.
    pub(crate) fn precedes(self, since: StoredTime, birth: &Receipt) -> bool {
        Self::of_birth(birth).is_some_and(|birth| self < birth)
            && since + BIRTH_TIME <= birth.expires
    }

    /// Returns the receipt that stores this as the birth of an entity.
    pub(crate) fn to_birth(self, now: StoredTime) -> Receipt {
        Receipt {
            id: BIRTH_ID,
            part: 0,
            digest: 0,
            reply: Some(encode_value(&self).expect("plain data can be encoded")),
            expires: now + BIRTH_TIME,
        }
    }

    /// Returns the `data` of a result with this stamp.
    pub(crate) fn add_to(self, data: &[u8]) -> Bytes {
        let stamped = Stamped {
            stamp: self,
            if_exists: has_if_exists(data),
            stored: stored_cast_of(data).into_owned().into(),
        };
        encode_value(&stamped).expect("plain data can be encoded")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_with_a_stamp_has_a_fixed_format() {
        let data = Stamp(3, 5).add_to(b"\x81\xa4cast\x07");
        let expected = b"\x82\xa5stamp\x92\x03\x05\xa6stored\xc4\x07\x81\xa4cast\x07";
        assert_eq!(data, expected[..]);
    }
}
