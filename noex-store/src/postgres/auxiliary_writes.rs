//! Pure: `AuxiliaryWrites`, the auxiliary rows of a transaction, and the statement that writes them.
//!
//! The statement only has the parts that its rows need. So it locks no other table, and a server
//! that plans it for each request has less to do.

use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, Receipt, ReceiverSlot, View,
};
use noex_durable::backend::{Key, Row};
use tokio_postgres::types::{ToSql, Type};

use super::sql::Frame;

/// A part of the statement. `{rows}` stands for the rows `r` of the commits that are written.
type Part = &'static str;

const RECEIPTS: Part = "receipts AS (
    INSERT INTO {schema}.noex_receipt (kind, key, id, part, digest, expires, reply)
    SELECT kind, key, id, part, digest, expires, reply FROM {rows}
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

/// As a join, this could scan the whole index.
const TAKEN: Part = "taken AS (
    DELETE FROM {schema}.noex_message WHERE ctid = ANY (ARRAY(
        SELECT (
            SELECT ctid FROM {schema}.noex_message
            WHERE (kind, key, lane, number) = (r.kind, r.key, r.lane, r.number)
        ) FROM {rows}
    ))
)";

const DELETED: Part = "timers AS (
    DELETE FROM {schema}.noex_message WHERE ctid = ANY (ARRAY(
        SELECT unnest(ARRAY(
            SELECT ctid FROM {schema}.noex_message WHERE (kind, key, number) = (r.kind, r.key, 0)
        )) FROM {rows}
    ))
), old_views AS (
    DELETE FROM {schema}.noex_view WHERE ctid = ANY (ARRAY(
        SELECT (SELECT ctid FROM {schema}.noex_view WHERE (kind, key) = (r.kind, r.key)) FROM {rows}
    ))
)";

const ENTRIES: Part = "entries AS (
    INSERT INTO {schema}.noex_log (kind, key, number, data)
    SELECT kind, key, number, data FROM {rows}
)";

const TRIMS: Part = "trims AS (
    INSERT INTO {schema}.noex_trim (kind, key, first, purge) SELECT kind, key, first, 0 FROM {rows}
    ON CONFLICT (kind, key) DO UPDATE SET first = excluded.first, purge = 0
)";

const VIEWS: Part = "views AS (
    INSERT INTO {schema}.noex_view (kind, key, digest, view)
    SELECT kind, key, digest, view::jsonb FROM {rows}
    ON CONFLICT (kind, key) DO UPDATE SET digest = excluded.digest, view = excluded.view
)";

/// Rows, each with the position of its commit, counted from 1, and with the key that it is stored
/// under.
type Rows<'a, T> = Vec<(i64, &'a Key, T)>;

#[derive(Default)]
pub(super) struct AuxiliaryWrites<'a> {
    pub(super) receipts: Rows<'a, &'a Receipt>,
    /// New messages, with their slots.
    sent: Rows<'a, (ReceiverSlot, &'a MessageId, &'a Message)>,
    /// Messages that have a number, with their slots.
    pub(super) put: Rows<'a, (ReceiverSlot, &'a MessageId, &'a Message)>,
    taken: Rows<'a, &'a MessageId>,
    /// The deleted states. Their timers and views go with them.
    deleted: Rows<'a, ()>,
    pub(super) entries: Rows<'a, (u64, &'a [u8])>,
    pub(super) trims: Rows<'a, u64>,
    pub(super) views: Rows<'a, &'a View>,
}

/// A statement, and the parameters that follow those of its frame.
pub(super) struct Draft<'a> {
    pub(super) text: String,
    pub(super) types: Vec<Type>,
    pub(super) values: Vec<Values<'a>>,
}

type Values<'a> = Box<dyn ToSql + Send + Sync + 'a>;

/// The name of a column, and the type and the values of its array.
struct Column<'a>(&'static str, Type, Values<'a>);

/// A value that can be in a column.
trait Element: ToSql + Send + Sync {
    const ARRAY: Type;
}

impl<'a> AuxiliaryWrites<'a> {
    /// Collects the rows that go with each state.
    pub(super) fn of(states: impl Iterator<Item = (&'a Row, Option<&'a AuxiliaryRows>)>) -> Self {
        let mut all = Self::default();
        for (n, (state, auxiliary)) in (1..).zip(states) {
            if let Some(auxiliary) = auxiliary {
                all.add(n, state, auxiliary);
            }
        }
        all
    }

    /// Leaves the timers and views of deleted states as they are.
    pub(super) fn forget_deletions(&mut self) {
        self.deleted.clear();
    }

    /// Returns `true` if there is a row to store or to take. A deleted state does not count.
    pub(super) const fn has_rows(&self) -> bool {
        let messages = self.sent.len() + self.put.len() + self.taken.len();
        let log = self.entries.len() + self.trims.len();
        self.receipts.len() + messages + log + self.views.len() > 0
    }

    pub(super) const fn has_deletions(&self) -> bool {
        !self.deleted.is_empty()
    }

    pub(super) fn draft(&self, frame: &Frame) -> Draft<'a> {
        let mut draft = Draft {
            text: frame.head.into(),
            types: frame.types.into(),
            values: Vec::new(),
        };
        draft.add(RECEIPTS, &self.receipts, |rows| {
            vec![
                column("id", rows, |it| &it.id[..]),
                column("part", rows, |it| i16::from(it.part)),
                column("digest", rows, |it| it.digest.cast_signed()),
                column("expires", rows, |it| it.expires.cast_signed()),
                column("reply", rows, |it| it.reply.as_deref()),
            ]
        });
        draft.add(SENT, &self.sent, message_columns);
        draft.add(PUT, &self.put, message_columns);
        draft.add(TAKEN, &self.taken, |rows| {
            vec![
                column("lane", rows, |it| &it.lane[..]),
                column("number", rows, |it| it.number.to_stored().cast_signed()),
            ]
        });
        draft.add(DELETED, &self.deleted, |_| Vec::new());
        draft.add(ENTRIES, &self.entries, |rows| {
            vec![
                column("number", rows, |it| it.0.cast_signed()),
                column("data", rows, |it| it.1),
            ]
        });
        draft.add(TRIMS, &self.trims, |rows| {
            vec![column("first", rows, u64::cast_signed)]
        });
        draft.add(VIEWS, &self.views, |rows| {
            vec![
                column("digest", rows, |it| it.digest.cast_signed()),
                column("view", rows, |it| &*it.json),
            ]
        });
        draft.text.push_str(frame.tail);
        draft
    }

    fn add(&mut self, n: i64, state: &'a Row, auxiliary: &'a AuxiliaryRows) {
        let key = &state.key;
        let receipts = auxiliary.receipts.iter();
        self.receipts.extend(receipts.map(|it| (n, key, it)));
        for (to, message) in &auxiliary.sent {
            self.sent
                .push((n, &to.key, (to.slot, &message.id, message)));
        }
        for (id, message) in &auxiliary.own {
            match message {
                Some(message) => self.put.push((n, key, (auxiliary.slot, id, message))),
                None => self.taken.push((n, key, id)),
            }
        }
        for (number, data) in &auxiliary.entries {
            self.entries.push((n, key, (*number, data)));
        }
        self.trims.extend(auxiliary.first.map(|it| (n, key, it)));
        self.views
            .extend(auxiliary.view.as_ref().map(|it| (n, key, it)));
        if state.data.is_none() {
            self.deleted.push((n, key, ()));
        }
    }
}

impl<'a> Draft<'a> {
    fn add<T>(
        &mut self,
        part: Part,
        rows: &[(i64, &'a Key, T)],
        columns: impl FnOnce(&[(i64, &'a Key, T)]) -> Vec<Column<'a>>,
    ) {
        if rows.is_empty() {
            return;
        }
        let shared = [
            Column::new("n", rows.iter().map(|it| it.0)),
            Column::new("kind", rows.iter().map(|&(_, key, _)| &*key.kind)),
            Column::new("key", rows.iter().map(|&(_, key, _)| &*key.key.0)),
        ];
        let (mut names, mut parameters) = (Vec::new(), Vec::new());
        for Column(name, array, values) in shared.into_iter().chain(columns(rows)) {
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
        Self(name, V::ARRAY, Box::new(Vec::from_iter(values)))
    }
}

fn column<'a, T: Copy, V: Element + 'a>(
    name: &'static str,
    rows: &[(i64, &Key, T)],
    value: impl Fn(T) -> V,
) -> Column<'a> {
    Column::new(name, rows.iter().map(|it| value(it.2)))
}

fn message_columns<'a>(
    rows: &[(i64, &'a Key, (ReceiverSlot, &'a MessageId, &'a Message))],
) -> Vec<Column<'a>> {
    vec![
        column("slot", rows, |it| it.0.to_stored()),
        column("lane", rows, |it| &it.1.lane[..]),
        column("number", rows, |it| it.1.number.to_stored().cast_signed()),
        column("due", rows, |it| it.2.due.to_stored().cast_signed()),
        column("since", rows, |it| it.2.since.cast_signed()),
        column("failures", rows, |it| i64::from(it.2.failures)),
        column("error", rows, |it| it.2.error.as_deref().map(str::as_bytes)),
        column("data", rows, |it| &it.2.data[..]),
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

impl<V: Element> Element for Option<V> {
    const ARRAY: Type = V::ARRAY;
}
