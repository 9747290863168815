//! Pure: `OutsideInsert`, the statement with which another client stores a message.
//!
//! Its only parameter has the slot, the size of the kind and the size of the key, as numbers of four
//! bytes, and then the kind, the key and the data.
//!
//! A database function would need a schema migration and its own privilege. The statement sends no
//! `NOTIFY`, because that serializes the commits of all notifying transactions, and `LISTEN` does
//! not work behind a pooler.

use std::sync::OnceLock;

use noex_durable::backend::Insert;
use noex_durable::backend::auxiliary::{OUTSIDE_LANE, Receiver};

use crate::postgres::connecting::connection::Tables;
use crate::postgres::formats::layouts::outside_layout;

#[derive(Debug)]
pub(crate) struct OutsideInsert {
    text: String,
    /// The same text. sqlx only trusts a static one, so a store that uses it leaks it once.
    leaked: OnceLock<&'static str>,
}

impl OutsideInsert {
    /// The statement inserts a row or fails, also if row security hides the id of the store. It locks
    /// no row and changes no setting. Plain SQL can only raise an error by causing one.
    pub(crate) fn new(Tables { id, namespace }: &Tables) -> Self {
        let lane = Vec::from_iter(OUTSIDE_LANE.iter().map(|byte| format!("{byte:02x}"))).concat();
        let text = format!(
            "INSERT INTO {namespace}.noex_message (slot, kind, key, data, lane, due, failures, since)
            SELECT slot, convert_from(substr(bytes, {kind_at}, kind_size), 'UTF8'),
                substr(bytes, {kind_at} + kind_size, key_size), substr(bytes, {kind_at} + kind_size + key_size),
                decode('{lane}', 'hex'), 0, 0, floor(extract(epoch FROM clock_timestamp()) * 1000)
            FROM (SELECT $1::bytea AS bytes) message, LATERAL (
                SELECT ('x' || encode(substr(bytes, {slot_at}, {number_size}), 'hex'))::bit(32)::int AS slot,
                    ('x' || encode(substr(bytes, {kind_size_at}, {number_size}), 'hex'))::bit(32)::int AS kind_size,
                    ('x' || encode(substr(bytes, {key_size_at}, {number_size}), 'hex'))::bit(32)::int AS key_size
            ) header
            WHERE (CASE (SELECT id FROM {namespace}.noex_store) WHEN {id} THEN 'true'
                ELSE 'this message was prepared for another noex store, or row security hides noex_store'
            END)::boolean",
            number_size = outside_layout!(number_size),
            slot_at = outside_layout!(slot_at),
            kind_size_at = outside_layout!(kind_size_at),
            key_size_at = outside_layout!(key_size_at),
            kind_at = outside_layout!(kind_at),
        );
        Self {
            text,
            leaked: OnceLock::new(),
        }
    }

    pub(crate) fn of(&self, to: &Receiver, data: &[u8]) -> Insert {
        let kind = to.key.kind.as_bytes();
        let key = &to.key.key.0[..];
        let slot = i32::from(to.slot.to_stored());
        let header: [[u8; outside_layout!(number_size)]; 3] =
            [slot, kind.len() as i32, key.len() as i32].map(i32::to_be_bytes);
        Insert {
            sql: self.leaked.get_or_init(|| self.text.clone().leak()),
            parameter: [header.as_flattened(), kind, key, data].concat(),
        }
    }
}
