//! Pure: `Seed`, which identifies a message, a timer or a job, and is the same after a restore.
//! This is a stored format: `docs/design/jobs.md` has the rules.

use bytes::Bytes;
use noex_core::codec::encode_value;
use noex_gen_server::durable::{has_if_exists, stored_cast_of};
use serde::Serialize;

use super::auxiliary::{Message, ROW_BYTES_MAX, is_large};
use super::{Key, Origin, RowKind};

/// What precedes the seed in [`Seeded`], after the header of the map.
const FIELD: &[u8] = b"\xa4seed\xc4\x10";

/// A seed would make longer data [large](is_large), which a timer must not be, and which release
/// 0.1.5 can't store again. Data that is large anyway gets one.
const DATA_BYTES_MAX: usize = ROW_BYTES_MAX - 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Seed(pub(crate) [u8; 16]);

/// The data of a row with a seed. Release 0.1.2 ignores the first field.
#[derive(Serialize)]
struct Seeded {
    seed: Bytes,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    if_exists: bool,
    stored: Bytes,
}

impl Seed {
    pub(crate) fn hash(parts: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new();
        for part in parts {
            hasher.update(&(part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        let mut bytes = [0; 16];
        hasher.finalize_xof().fill(&mut bytes);
        Self(bytes)
    }

    /// Returns the seed that [`add_to`](Self::add_to) has put into `data`.
    pub(crate) fn stored_in(data: &[u8]) -> Option<Self> {
        let rest = data.get(1..)?.strip_prefix(FIELD)?;
        rest.first_chunk().copied().map(Self)
    }

    /// Returns the seed of a `row` that has none in its data, from the parts that no failure
    /// changes.
    pub(crate) fn implied_by(origin: Origin, receiver: &Key, row: &Message) -> Option<Self> {
        if row.id.kind() == RowKind::Result {
            // Its lane has the id of its job, which ends at another time after a restore.
            return Some(Self::hash(&[b"result", &row.id.lane]));
        }
        if row.id.is_timer() && row.data.len() > DATA_BYTES_MAX {
            // Nothing tells it from another timer that is set for the same time.
            return None;
        }
        Some(Self::hash(&[
            b"row",
            // Two installations can have equal timers, and one account at a provider.
            origin.as_bytes(),
            receiver.kind.as_bytes(),
            &receiver.key.0,
            &row.id.lane,
            &row.id.number.to_stored().to_be_bytes(),
            // Numbers repeat after a restore.
            &row.since.as_millis().to_be_bytes(),
        ]))
    }

    /// Returns the `data` of a message or of a single timer with this seed, if it has room for it.
    pub(crate) fn add_to(self, data: Bytes) -> Bytes {
        if data.len() > DATA_BYTES_MAX && !is_large(data.len()) {
            return data;
        }
        let seeded = Seeded {
            seed: Bytes::copy_from_slice(&self.0),
            if_exists: has_if_exists(&data),
            stored: stored_cast_of(&data).into_owned().into(),
        };
        encode_value(&seeded).expect("plain data can be encoded")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::{RowLane, StoredTime};

    fn seed(store: u64, sent_at: u64) -> Option<Seed> {
        let server = Key {
            kind: "plan".into(),
            key: [1][..].into(),
        };
        let now = StoredTime::from_millis(sent_at);
        let row = Message::sent(RowLane::of_sender(&server), Bytes::new(), now);
        Seed::implied_by(Origin::of(store, None), &server, &row)
    }

    #[test]
    fn data_with_a_seed_has_a_fixed_format() {
        let seed = Seed(*b"0123456789abcdef");
        let data = seed.add_to(Bytes::from_static(b"\x81\xa4cast\x07"));
        let expected = b"\x82\xa4seed\xc4\x100123456789abcdef\xa6stored\xc4\x07\x81\xa4cast\x07";
        assert_eq!(data, expected[..]);
        assert_eq!(Seed::stored_in(&data), Some(seed));
    }

    #[test]
    fn a_seed_takes_no_data_over_the_limit() {
        for size in [DATA_BYTES_MAX, ROW_BYTES_MAX] {
            assert!(Seed([0; 16]).add_to(vec![0; size].into()).len() <= ROW_BYTES_MAX);
        }
    }

    #[test]
    fn contract_c94_a_large_message_has_a_seed() {
        let seed = Seed([1; 16]);
        let data = seed.add_to(vec![0; ROW_BYTES_MAX + 1].into());
        assert_eq!(Seed::stored_in(&data), Some(seed));
    }

    #[test]
    fn equal_rows_of_two_installations_have_other_seeds() {
        assert_ne!(seed(1, 9), seed(2, 9));
    }

    #[test]
    fn a_later_message_with_the_same_number_has_another_seed() {
        assert_ne!(seed(1, 1), seed(1, 2));
    }
}
