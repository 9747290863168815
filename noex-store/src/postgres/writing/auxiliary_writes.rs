//! Pure: `AuxiliaryWrites`, the auxiliary rows of a transaction, and the statement that writes them.
//!
//! The statement only has the parts that its rows need. So it locks no other table, and a server
//! that plans it for each request has less to do.

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, DISCARDED, Message, MessageId, Receipt, ReceiverSlot, View,
};
use noex_durable::backend::layouts::{lane_layout, timer_layout};
use noex_durable::backend::{Key, Row, StoredTime, is_state, stored};
use tokio_postgres::types::{ToSql, Type};

use crate::postgres::statements::sql::Frame;

/// A part of the statement. `{rows}` stands for the rows `r` of the commits that are written.
type Part = &'static str;

const RECEIPTS: Part = "receipts AS (
    INSERT INTO {schema}.noex_receipt (kind, key, id, part, digest, expires, reply)
    SELECT kind, key, id, part, digest, expires, reply FROM {rows}
)";

const SUMMARIES: Part = "summaries AS (
    INSERT INTO {schema}.noex_receipt (kind, key, id, part, digest, expires, reply)
    SELECT kind, key, id, part, digest, expires, reply FROM {rows} ON CONFLICT DO NOTHING
)";

const BIRTHS: Part = "births AS (
    INSERT INTO {schema}.noex_receipt (kind, key, id, part, digest, expires, reply)
    SELECT kind, key, id, part, digest, expires, reply FROM {rows}
    ON CONFLICT (kind, key, id, part) DO UPDATE
    SET digest = excluded.digest, expires = excluded.expires, reply = excluded.reply
)";

const SENT: Part = "sent AS (
    INSERT INTO {schema}.noex_message (kind, key, lane, due, since, failures, slot, error, data)
    SELECT kind, key, lane, due, since, failures, slot, error, data FROM {rows}
)";

const PUT: Part = "put AS (
    INSERT INTO {schema}.noex_message
        (kind, key, lane, number, due, since, failures, slot, error, data)
    SELECT kind, key, lane, number, due, since, failures, slot, error, data FROM {rows}
    ON CONFLICT (kind, key, lane, number) DO UPDATE
    SET due = excluded.due, since = excluded.since, failures = excluded.failures,
        slot = excluded.slot, error = excluded.error, data = excluded.data
)";

/// Finds the row `r`. As a join, this could scan the whole index.
macro_rules! place {
    () => {
        "(SELECT ctid FROM {schema}.noex_message WHERE (kind, key, lane) = (r.kind, r.key, r.lane)
            AND number BETWEEN r.number AND r.number ORDER BY number)"
    };
}

/// Counts the rows that it has found, but missed because a tool has changed them meanwhile.
const REMOVED: Part = concat!(
    "to_remove (place) AS (SELECT ",
    place!(),
    " FROM {rows}), removed AS (
        DELETE FROM {schema}.noex_message WHERE ctid = ANY (ARRAY(TABLE to_remove)) RETURNING 1
    ), not_removed AS (SELECT count(place) - (SELECT count(*) FROM removed) FROM to_remove)"
);

/// This is [`Message::over`]. The highest `due` is that of a parked row. The first 15 bytes of the
/// data can have the last run.
const KEPT: Part = concat!(
    "kept AS (
    INSERT INTO {schema}.noex_message AS stored
        (kind, key, lane, number, due, since, failures, slot, error, data)
    SELECT kind, key, lane, number, due, since, failures, slot, error, data FROM {rows}
    ON CONFLICT (kind, key, lane, number) DO UPDATE
    SET slot = excluded.slot, data = CASE
        WHEN substr(stored.data, 1, ",
    timer_layout!(before_time),
    ") = decode('",
    timer_layout!(hex_with_run),
    "', 'hex')
            AND substr(excluded.data, 1, 1) = decode('",
    timer_layout!(hex_without_run),
    "', 'hex')
            AND octet_length(excluded.data) + ",
    timer_layout!(field_size),
    " <= ",
    timer_layout!(size_max),
    "
        THEN substr(stored.data, 1, ",
    timer_layout!(field_end),
    ") || substr(excluded.data, 2) ELSE excluded.data
    END, (due, since, failures, error) = (
        SELECT due, since, failures, error FROM (VALUES
            (true, stored.due, stored.since, stored.failures, stored.error),
            (false, excluded.due, excluded.since, excluded.failures, excluded.error)
        ) both_rows (is_stored, due, since, failures, error)
        WHERE is_stored = (stored.due <= excluded.due OR stored.due = ",
    stored!(due_parked),
    ")
    )
)"
);

/// These two count the rows that they have not found. A row that is inserted has no `xmax`.
const REPLACED: Part = concat!(
    "replaced AS (
    INSERT INTO {schema}.noex_message AS stored
        (kind, key, lane, number, due, since, failures, slot, error, data)
    SELECT kind, key, lane, number, due, since, failures, slot, error, data FROM {rows}
    ON CONFLICT (kind, key, lane, number) DO UPDATE
    SET due = CASE stored.due WHEN ",
    stored!(due_parked),
    " THEN stored.due ELSE excluded.due END,
        failures = greatest(excluded.failures, (stored.due = ",
    stored!(due_parked),
    ")::int),
        since = excluded.since, slot = excluded.slot, error = excluded.error, data = excluded.data
    RETURNING xmax::text = '0' is_new
), not_replaced AS (SELECT count(*) FROM replaced WHERE is_new)"
);
const TAKEN: Part = concat!(
    "taken AS (DELETE FROM {schema}.noex_message WHERE ctid = ANY (ARRAY(SELECT ",
    place!(),
    " FROM {rows})) RETURNING 1
    ), not_taken AS (SELECT count(*) - (SELECT count(*) FROM taken) count FROM {rows})"
);

/// The lanes of timers begin with a zero byte, so this passes over no message that waits for the key.
const DELETED: Part = concat!(
    "timers AS (
    DELETE FROM {schema}.noex_message WHERE ctid = ANY (ARRAY(
        SELECT unnest(ARRAY(
            SELECT ctid FROM {schema}.noex_message
            WHERE (kind, key, number) = (r.kind, r.key, 0) AND lane < decode('",
    lane_layout!(hex_after_timers),
    "', 'hex')
            ORDER BY lane
        )) FROM {rows}
    ))
), old_views AS (
    DELETE FROM {schema}.noex_view WHERE ctid = ANY (ARRAY(
        SELECT (
            SELECT ctid FROM {schema}.noex_view
            WHERE kind = r.kind AND key BETWEEN r.key AND r.key ORDER BY key
        ) FROM {rows}
    ))
)"
);

const ENTRIES: Part = "entries AS (
    INSERT INTO {schema}.noex_log (kind, key, number, data)
    SELECT kind, key, number, data FROM {rows}
)";

const COPIED_ENTRIES: Part = "copied AS (
    INSERT INTO {schema}.noex_log (kind, key, number, data, appended)
    SELECT kind, key, number, data, appended FROM {rows}
)";

const TRIMS: Part = "trims AS (
    INSERT INTO {schema}.noex_trim (kind, key, first, purge) SELECT kind, key, first, 0 FROM {rows}
    ON CONFLICT (kind, key) DO UPDATE SET first = excluded.first, purge = 0
)";

/// The time of their purge never comes, so all releases keep them.
const REMNANTS: Part = "remnants AS (
    INSERT INTO {schema}.noex_trim AS stored (kind, key, first, purge)
    SELECT kind, remnant, first, 9223372036854775807 FROM {rows}
    ON CONFLICT (kind, key) DO UPDATE
    SET first = greatest(stored.first, excluded.first), purge = excluded.purge
)";

/// This is [`trim_of_deletion`](noex_durable::backend::auxiliary::trim_of_deletion), followed by the
/// last two parts. A key that has never had a log costs two lookups.
const OLD_LOGS: Part = "old_logs AS (
    INSERT INTO {schema}.noex_trim AS stored (kind, key, first, purge)
    SELECT kind, new.key, greatest(newest + 1, trim) + 1, new.purge FROM {rows}, LATERAL (
        SELECT (
            SELECT number FROM {schema}.noex_log WHERE (kind, key) = (r.kind, r.key)
            ORDER BY number DESC LIMIT 1
        ) newest, coalesce((
            SELECT first FROM {schema}.noex_trim
            WHERE kind = r.kind AND key BETWEEN r.key AND r.key ORDER BY key
        ), 1) AS trim OFFSET 0
    ) ends, LATERAL (VALUES (r.key, 0), (r.remnant, 9223372036854775807)) new (key, purge)
    WHERE newest >= trim OR trim > 1 AND trim > coalesce((
        SELECT first FROM {schema}.noex_trim
        WHERE kind = r.kind AND key BETWEEN r.remnant AND r.remnant ORDER BY key
    ), 1)
    ON CONFLICT (kind, key) DO UPDATE
    SET first = greatest(stored.first, excluded.first), purge = excluded.purge
)";

const VIEWS: Part = "views AS (
    INSERT INTO {schema}.noex_view (kind, key, digest, view)
    SELECT kind, key, digest, view::jsonb FROM {rows}
    ON CONFLICT (kind, key) DO UPDATE SET digest = excluded.digest, view = excluded.view
)";

/// The rows for one part of the statement.
pub(crate) struct Rows<'a, T>(Vec<KeyedRow<'a, T>>);

struct KeyedRow<'a, T> {
    /// The position of its commit, counted from 1.
    n: i64,
    /// The key that it is stored under.
    key: &'a Key,
    value: T,
}

#[derive(Clone, Copy)]
pub(crate) struct MessageRow<'a> {
    pub(crate) slot: ReceiverSlot,
    pub(crate) id: &'a MessageId,
    pub(crate) message: &'a Message,
}

#[derive(Default)]
pub(crate) struct AuxiliaryWrites<'a> {
    pub(crate) receipts: Rows<'a, &'a Receipt>,
    summaries: Rows<'a, &'a Receipt>,
    births: Rows<'a, &'a Receipt>,
    /// New messages.
    sent: Rows<'a, MessageRow<'a>>,
    /// Messages that have a number.
    pub(crate) put: Rows<'a, MessageRow<'a>>,
    removed: Rows<'a, &'a MessageId>,
    /// Like `put` and `removed`, for rows that must be stored.
    replaced: Rows<'a, MessageRow<'a>>,
    taken: Rows<'a, &'a MessageId>,
    /// Timers that keep a stored time if it is earlier.
    kept: Rows<'a, MessageRow<'a>>,
    /// The deleted states. Their timers and views go with them.
    deleted: Rows<'a, ()>,
    /// Those of them that may have a log which their commit does not delete.
    old_logs: Rows<'a, ()>,
    pub(crate) entries: Rows<'a, (u64, &'a [u8])>,
    /// Entries that keep their time, or stay without one.
    pub(crate) copied_entries: Rows<'a, (u64, &'a [u8], Option<StoredTime>)>,
    pub(crate) trims: Rows<'a, u64>,
    /// The key of each remnant, and its number.
    pub(crate) remnants: Rows<'a, (EncodedKey, u64)>,
    pub(crate) views: Rows<'a, &'a View>,
}

/// A statement, and the parameters that follow those of its frame.
pub(crate) struct Draft<'a> {
    pub(crate) text: String,
    pub(crate) types: Vec<Type>,
    pub(crate) values: Vec<Values<'a>>,
}

type Values<'a> = Box<dyn ToSql + Send + Sync + 'a>;

/// The name of a column, and the type and the values of its array.
struct Column<'a> {
    name: &'static str,
    array: Type,
    values: Values<'a>,
}

/// A value that can be in a column.
trait Element: ToSql + Send + Sync {
    const ARRAY: Type;
}

impl<'a> AuxiliaryWrites<'a> {
    /// Collects the rows that go with each state.
    pub(crate) fn of(states: impl Iterator<Item = (&'a Row, Option<&'a AuxiliaryRows>)>) -> Self {
        let mut all = Self::default();
        for (n, (state, auxiliary)) in (1..).zip(states) {
            if let Some(auxiliary) = auxiliary {
                all.add(n, state, auxiliary);
            }
            if is_deletion(state) {
                all.deleted.push(n, &state.key, ());
                if !auxiliary.is_some_and(AuxiliaryRows::changes_log) {
                    all.old_logs.push(n, &state.key, ());
                }
            }
        }
        all
    }

    /// Leaves the timers, views and logs of deleted states as they are.
    pub(crate) fn forget_deletions(&mut self) {
        self.deleted.0.clear();
        self.old_logs.0.clear();
    }

    /// Returns `true` if there is a row to store or to take. A deleted state does not count.
    pub(crate) const fn has_rows(&self) -> bool {
        let expected = self.replaced.len() + self.taken.len();
        let own = self.put.len() + self.kept.len() + self.removed.len() + expected;
        let messages = self.sent.len() + own;
        let entries = self.entries.len() + self.copied_entries.len();
        let log = entries + self.trims.len() + self.remnants.len();
        let receipts = self.receipts.len() + self.summaries.len() + self.births.len();
        receipts + messages + log + self.views.len() > 0
    }

    pub(crate) const fn has_deletions(&self) -> bool {
        self.deleted.len() > 0
    }

    pub(crate) fn draft(&self, frame: &Frame) -> Draft<'a> {
        let mut draft = Draft {
            text: frame.head.into(),
            types: frame.types.into(),
            values: Vec::new(),
        };

        draft.add(RECEIPTS, &self.receipts, receipt_columns);
        draft.add(SUMMARIES, &self.summaries, receipt_columns);
        draft.add(BIRTHS, &self.births, receipt_columns);

        draft.add(SENT, &self.sent, message_columns);
        draft.add(PUT, &self.put, message_columns);
        draft.add(KEPT, &self.kept, message_columns);
        draft.add(REMOVED, &self.removed, id_columns);
        draft.add(REPLACED, &self.replaced, message_columns);
        draft.add(TAKEN, &self.taken, id_columns);
        draft.add(DELETED, &self.deleted, |_| Vec::new());

        draft.add(ENTRIES, &self.entries, |rows| {
            vec![
                column("number", rows, |(number, _)| number.cast_signed()),
                column("data", rows, |(_, data)| data),
            ]
        });
        draft.add(COPIED_ENTRIES, &self.copied_entries, |rows| {
            vec![
                column("number", rows, |(number, ..)| number.cast_signed()),
                column("data", rows, |(_, data, _)| data),
                column("appended", rows, |(.., time)| {
                    time.map(StoredTime::cast_signed)
                }),
            ]
        });
        draft.add(TRIMS, &self.trims, |rows| {
            vec![column("first", rows, u64::cast_signed)]
        });
        draft.add(REMNANTS, &self.remnants, |rows| {
            vec![
                Column::new("remnant", rows.values().map(|(key, _)| key.0.to_vec())),
                Column::new("first", rows.values().map(|(_, first)| first.cast_signed())),
            ]
        });
        draft.add(OLD_LOGS, &self.old_logs, |rows| {
            let remnants = rows.0.iter().map(|row| row.key.remnant().key.0.to_vec());
            vec![Column::new("remnant", remnants)]
        });

        draft.add(VIEWS, &self.views, |rows| {
            vec![
                column("digest", rows, |view| view.digest.cast_signed()),
                column("view", rows, |view| &*view.json),
            ]
        });

        debug_assert_eq!(
            draft.types.len(),
            frame.types.len() + draft.values.len(),
            "each added parameter has a type and a value"
        );
        draft.text.push_str(frame.tail);
        draft.text.push_str(&self.check());
        draft
    }

    /// Returns a condition for the end of the statement, which fails it with [`DISCARDED`] in its
    /// error if an expected row is missing. Plain SQL can only raise an error by causing one.
    fn check(&self) -> String {
        let counts = [
            (self.replaced.len(), "(TABLE not_replaced)"),
            (self.taken.len(), "(TABLE not_taken)"),
            (self.removed.len(), "(TABLE not_removed)"),
        ];
        let used = counts.into_iter().filter(|(rows, _)| *rows > 0);
        let missing = Vec::from_iter(used.map(|(_, count)| count)).join(" + ");
        if missing.is_empty() {
            return missing;
        }
        format!(" WHERE (CASE {missing} WHEN 0 THEN 'true' ELSE '{DISCARDED}' END)::boolean")
    }

    fn add(&mut self, n: i64, state: &'a Row, auxiliary: &'a AuxiliaryRows) {
        let key = &state.key;
        for receipt in &auxiliary.receipts {
            self.receipts.push(n, key, receipt);
        }
        for (owner, summary) in &auxiliary.summaries {
            self.summaries.push(n, owner, summary);
        }
        if let Some((key, birth)) = auxiliary.birth.as_deref() {
            self.births.push(n, key, birth);
        }

        for (to, message) in &auxiliary.sent {
            let row = MessageRow {
                slot: to.slot,
                id: &message.id,
                message,
            };
            if message.id.needs_number() {
                self.sent.push(n, &to.key, row);
            } else {
                self.put.push(n, &to.key, row);
            }
        }

        let slot = auxiliary.slot;
        for (id, message) in &auxiliary.own {
            let row = message
                .as_ref()
                .map(|message| MessageRow { slot, id, message });
            match (row, auxiliary.expected.contains(id)) {
                (Some(row), false) if auxiliary.kept.contains(id) => self.kept.push(n, key, row),
                (Some(row), false) => self.put.push(n, key, row),
                (Some(row), true) => self.replaced.push(n, key, row),
                (None, false) => self.removed.push(n, key, id),
                (None, true) => self.taken.push(n, key, id),
            }
        }

        for (number, data) in &auxiliary.entries {
            self.entries.push(n, key, (*number, data));
        }
        if let Some(first) = auxiliary.first {
            self.trims.push(n, key, first);
            if state.data.is_none() {
                self.remnants.push(n, key, (key.remnant().key, first));
            }
        }

        if let Some(view) = &auxiliary.view {
            self.views.push(n, key, view);
        }
    }
}

impl<'a, T> Rows<'a, T> {
    /// Adds a row of the `n`th commit.
    pub(crate) fn push(&mut self, n: i64, key: &'a Key, value: T) {
        self.0.push(KeyedRow { n, key, value });
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|row| &row.value)
    }

    const fn len(&self) -> usize {
        self.0.len()
    }
}

impl<T> Default for Rows<'_, T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'a> Draft<'a> {
    fn add<T>(
        &mut self,
        part: Part,
        rows: &Rows<'a, T>,
        columns: impl FnOnce(&Rows<'a, T>) -> Vec<Column<'a>>,
    ) {
        if rows.0.is_empty() {
            return;
        }

        let shared = [
            Column::new("n", rows.0.iter().map(|row| row.n)),
            Column::new(
                "kind",
                rows.0.iter().map(|&KeyedRow { key, .. }| &*key.kind),
            ),
            Column::new(
                "key",
                rows.0.iter().map(|&KeyedRow { key, .. }| &*key.key.0),
            ),
        ];
        let mut names = Vec::new();
        let mut parameters = Vec::new();
        for Column {
            name,
            array,
            values,
        } in shared.into_iter().chain(columns(rows))
        {
            self.types.push(array);
            self.values.push(values);
            names.push(name);
            parameters.push(format!("${}", self.types.len()));
        }

        let rows = format!(
            "(SELECT r.* FROM gate, unnest({}) r ({}) WHERE n <> ALL (skipped)) r",
            parameters.join(", "),
            names.join(", ")
        );
        self.text.push_str(", ");
        self.text.push_str(&part.replace("{rows}", &rows));
    }
}

impl<'a> Column<'a> {
    fn new<V: Element + 'a>(name: &'static str, values: impl Iterator<Item = V>) -> Self {
        Self {
            name,
            array: V::ARRAY,
            values: Box::new(Vec::from_iter(values)),
        }
    }
}

pub(super) fn is_deletion(row: &Row) -> bool {
    row.data.is_none() && is_state(&row.key.kind)
}

fn column<'a, T: Copy, V: Element + 'a>(
    name: &'static str,
    rows: &Rows<'_, T>,
    value: impl Fn(T) -> V,
) -> Column<'a> {
    Column::new(name, rows.values().copied().map(value))
}

fn receipt_columns<'a>(rows: &Rows<'a, &'a Receipt>) -> Vec<Column<'a>> {
    vec![
        column("id", rows, |receipt| &receipt.id[..]),
        column("part", rows, |receipt| i16::from(receipt.part)),
        column("digest", rows, |receipt| receipt.digest.cast_signed()),
        column("expires", rows, |receipt| receipt.expires.cast_signed()),
        column("reply", rows, |receipt| receipt.reply.as_deref()),
    ]
}

fn id_columns<'a>(rows: &Rows<'a, &'a MessageId>) -> Vec<Column<'a>> {
    vec![
        column("lane", rows, |id| &id.lane[..]),
        column("number", rows, |id| id.number.to_stored().cast_signed()),
    ]
}

fn message_columns<'a>(rows: &Rows<'a, MessageRow<'a>>) -> Vec<Column<'a>> {
    vec![
        column("slot", rows, |row| row.slot.to_stored()),
        column("lane", rows, |row| &row.id.lane[..]),
        column("number", rows, |row| {
            row.id.number.to_stored().cast_signed()
        }),
        column("due", rows, |row| row.message.due.to_stored().cast_signed()),
        column("since", rows, |row| row.message.since.cast_signed()),
        column("failures", rows, |row| i64::from(row.message.failures)),
        column("error", rows, |row| {
            row.message.error.as_deref().map(str::as_bytes)
        }),
        column("data", rows, |row| &row.message.data[..]),
    ]
}

impl Element for i16 {
    const ARRAY: Type = Type::INT2_ARRAY;
}

impl Element for i64 {
    const ARRAY: Type = Type::INT8_ARRAY;
}

impl Element for &str {
    const ARRAY: Type = Type::TEXT_ARRAY;
}

impl Element for &[u8] {
    const ARRAY: Type = Type::BYTEA_ARRAY;
}

impl Element for Vec<u8> {
    const ARRAY: Type = Type::BYTEA_ARRAY;
}

impl<V: Element> Element for Option<V> {
    const ARRAY: Type = V::ARRAY;
}
