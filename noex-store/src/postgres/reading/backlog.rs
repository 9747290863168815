//! Counts the messages that are due or have failed, one [stretch](mod@crate::postgres::statements::stretch) at a time.
//!
//! One statement reads a stretch of both indexes. So a small backlog is counted at a single moment,
//! and never looks empty while a row moves from one index to the other.
//!
//! The index of due rows is not unique: the timers or jobs that one receiver has for the same
//! millisecond have equal entries, and no statement can start in the middle of them. If they fill a
//! stretch, the receiver is *crowded*, and its remaining rows are counted by the primary key.

use std::collections::BTreeMap;

use noex_durable::backend::auxiliary_tables::Backlog;
use noex_durable::backend::{BackendError, StoredTime, stored};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::auxiliary_client::{AuxiliaryClient, IfDenied, signed};
use crate::postgres::statements::auxiliary_sql::is_parked;
use crate::postgres::statements::columns::{column, number, optional_number};
use crate::postgres::statements::progress;
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::sql::Statement;
use crate::postgres::statements::stretch::{STRETCH_ROWS, stretch};

/// Sums up the rows that are due by `$1` from the [`DuePosition`] `$2` to `$6` on, and the failed
/// rows after the [`FailedPosition`] `$7` to `$10`. It jumps from each slot and kind to the next,
/// over the timers that are due later. `$11` and `$12` are the crowded receivers.
///
/// Each row ends with the next two positions. A position is `NULL` at the end of its index.
static SUMS: Statement<'_> = Statement {
    text: concat!(
        r#"
    WITH RECURSIVE queues (slot, kind, due, key, number) AS (
        SELECT $2, $3 COLLATE "C", $4, $5, $6 WHERE $2 IS NOT NULL
        UNION ALL
        SELECT next.*, (-9223372036854775808)::bigint, ''::bytea, 0::bigint FROM queues, LATERAL (
            SELECT slot, kind FROM {schema}.noex_message
            WHERE slot IS NOT NULL AND (slot, kind) > (queues.slot, queues.kind)
            ORDER BY slot, kind LIMIT 1
        ) next
    ), due_rows AS "#,
        stretch!(
            "SELECT found.* FROM queues, LATERAL (
                SELECT slot, kind, due, key, number, since, failures FROM {schema}.noex_message
                WHERE (slot, kind) = (queues.slot, queues.kind) AND due <= $1
                    AND (due, key, number) >= (queues.due, queues.key, queues.number)
                ORDER BY due, key, number OFFSET 0
            ) found"
        ),
        ", failed_rows AS ",
        stretch!(
            "SELECT kind, key, lane, number, due, since, ",
            is_parked!(),
            " is_parked FROM {schema}.noex_message
            WHERE failures > 0 AND $7 IS NOT NULL AND (kind, key, lane, number) > ($7, $8, $9, $10)
            ORDER BY kind, key, lane, number"
        ),
        ", next_due (due_slot, due_kind, due_time, due_key, due_number) AS (
        SELECT slot, kind, due, key, number FROM due_rows WHERE is_last
    ), last_failed (failed_kind, failed_key, failed_lane, failed_number) AS (
        SELECT kind, key, lane, number FROM failed_rows WHERE is_last
    ), counted AS (
        SELECT kind, since, false has_failed, false is_parked, false is_running FROM due_rows
        WHERE failures = 0 AND (slot, kind, due, key, number) NOT IN (TABLE next_due)
            AND (kind, key) NOT IN (SELECT * FROM unnest($11, $12))
        UNION ALL
        SELECT kind, since, true, is_parked, NOT is_parked AND due = ",
        stored!(due_running),
        " AND substr(lane, 1, 2) = decode('",
        stored!(hex_running_lanes),
        "', 'hex')
        FROM failed_rows
    ), sums (kind, waiting, oldest, parked, running, retried) AS (
        SELECT kind, count(*) FILTER (WHERE NOT is_parked), min(since) FILTER (WHERE NOT is_parked),
            count(*) FILTER (WHERE is_parked), count(*) FILTER (WHERE is_running),
            count(*) FILTER (WHERE has_failed AND NOT is_parked AND NOT is_running)
        FROM counted GROUP BY kind
    )
    SELECT * FROM (SELECT) one_row
        LEFT JOIN sums ON true LEFT JOIN next_due ON true LEFT JOIN last_failed ON true
    WHERE {guard}"
    ),
    types: &[
        Type::INT8,
        Type::INT2,
        Type::TEXT,
        Type::INT8,
        Type::BYTEA,
        Type::INT8,
        Type::TEXT,
        Type::BYTEA,
        Type::BYTEA,
        Type::INT8,
        Type::TEXT_ARRAY,
        Type::BYTEA_ARRAY,
    ],
};

/// Sums up the rows of the receiver `$1` and `$2` after the lane and number `$3` and `$4`, if they are
/// due from `$5` to `$6`. It has the first columns of [`SUMS`], and the end of a full stretch.
static CROWDED_SUMS: Statement<'_> = Statement {
    text: concat!(
        "SELECT * FROM (WITH stretch AS ",
        stretch!(
            "SELECT lane, number, due, since, failures FROM {schema}.noex_message
            WHERE (kind, key) = ($1, $2) AND (lane, number) > ($3, $4) ORDER BY lane, number"
        ),
        " SELECT sums.*, lane, number FROM (
            SELECT $1 kind, count(*) waiting, min(since) oldest,
                0::bigint parked, 0::bigint running, 0::bigint retried
            FROM stretch WHERE failures = 0 AND due BETWEEN $5 AND $6
        ) sums LEFT JOIN stretch ON is_last
        ) found WHERE {guard}"
    ),
    types: &[
        Type::TEXT,
        Type::BYTEA,
        Type::BYTEA,
        Type::INT8,
        Type::INT8,
        Type::INT8,
    ],
};

/// The first entry in the index of due rows that is not counted yet.
#[derive(Clone, Default, PartialEq, Eq)]
struct DuePosition {
    slot: i16,
    kind: String,
    due: i64,
    key: Vec<u8>,
    number: i64,
}

/// The last failed row that is counted.
#[derive(Default)]
struct FailedPosition {
    kind: String,
    key: Vec<u8>,
    lane: Vec<u8>,
    number: i64,
}

/// A count in progress.
struct Count<'a, S> {
    client: &'a AuxiliaryClient<S>,
    due_by: i64,
    crowded: Vec<DuePosition>,
    backlogs: BTreeMap<String, Backlog>,
}

pub(crate) async fn count(
    client: &AuxiliaryClient<impl Session>,
    now: StoredTime,
) -> Result<Vec<Backlog>, BackendError> {
    let mut count = Count {
        client,
        due_by: signed(now.as_millis()),
        crowded: Vec::new(),
        backlogs: BTreeMap::new(),
    };
    let mut due = Some(DuePosition {
        slot: i16::MIN,
        ..DuePosition::default()
    });
    let mut failed = Some(FailedPosition {
        number: -1,
        ..FailedPosition::default()
    });

    while due.is_some() || failed.is_some() {
        let rows = count.read_sums(due.as_ref(), failed.as_ref()).await?;
        count.add(&rows);
        failed = rows.first().and_then(FailedPosition::of_row);

        let mut next = rows.first().and_then(DuePosition::of_row);
        let is_stuck = next == due;
        if is_stuck && let Some(position) = &mut next {
            count.add_crowded(position).await?;
            position.number += 1;
        }
        due = next;

        let full_stretches = usize::from(due.is_some()) + usize::from(failed.is_some());
        progress::add_rows(full_stretches * STRETCH_ROWS);
    }
    Ok(count.backlogs.into_values().collect())
}

impl<S: Session> Count<'_, S> {
    /// Counts the rows of a crowded receiver, unless that is already done.
    async fn add_crowded(&mut self, from: &DuePosition) -> Result<(), BackendError> {
        // The rows of earlier slots and kinds don't come again.
        self.crowded
            .retain(|known| known.slot == from.slot && known.kind == from.kind);
        if self.crowded.iter().any(|known| known.key == from.key) {
            return Ok(());
        }
        self.crowded.push(from.clone());

        let mut lane: Vec<u8> = Vec::new();
        let mut number: i64 = -1;
        loop {
            let parameters: Parameters<'_> = &[
                &from.kind,
                &from.key,
                &lane,
                &number,
                &from.due,
                &self.due_by,
            ];
            let rows = self
                .client
                .scan(IfDenied::Fail, &CROWDED_SUMS, parameters)
                .await?;
            self.add(&rows);

            if let Some(row) = rows.first()
                && let Some(last_lane) = row.get("lane")
            {
                lane = last_lane;
                number = row.get("number");
                progress::add_rows(STRETCH_ROWS);
            } else {
                return Ok(());
            }
        }
    }

    fn add(&mut self, sums: &[Row]) {
        for row in sums {
            let Some(kind) = row.get::<_, Option<&str>>(0) else {
                continue;
            };
            let waiting = number(row, 1);
            let parked = number(row, 3);
            if waiting + parked == 0 {
                continue;
            }

            let backlog = self.backlogs.entry(kind.into()).or_insert_with(|| Backlog {
                kind: kind.into(),
                ..Backlog::default()
            });
            backlog.waiting += waiting;
            backlog.parked += parked;
            backlog.running += number(row, 4);
            backlog.retried += number(row, 5);
            if let Some(since) = optional_number(row, 2).map(StoredTime::from_millis) {
                backlog.oldest = Some(backlog.oldest.unwrap_or(since).min(since));
            }
        }
    }

    async fn read_sums(
        &self,
        due: Option<&DuePosition>,
        failed: Option<&FailedPosition>,
    ) -> Result<Vec<Row>, BackendError> {
        let parameters: Parameters<'_> = &[
            &self.due_by,
            &due.map(|from| from.slot),
            &due.map(|from| &from.kind),
            &due.map(|from| from.due),
            &due.map(|from| &from.key),
            &due.map(|from| from.number),
            &failed.map(|after| &after.kind),
            &failed.map(|after| &after.key),
            &failed.map(|after| &after.lane),
            &failed.map(|after| after.number),
            &column(&self.crowded, |receiver| &receiver.kind),
            &column(&self.crowded, |receiver| &receiver.key),
        ];
        self.client.scan(IfDenied::Fail, &SUMS, parameters).await
    }
}

impl DuePosition {
    fn of_row(row: &Row) -> Option<Self> {
        Some(Self {
            slot: row.get::<_, Option<i16>>("due_slot")?,
            kind: row.get("due_kind"),
            due: row.get("due_time"),
            key: row.get("due_key"),
            number: row.get("due_number"),
        })
    }
}

impl FailedPosition {
    fn of_row(row: &Row) -> Option<Self> {
        Some(Self {
            kind: row.get::<_, Option<String>>("failed_kind")?,
            key: row.get("failed_key"),
            lane: row.get("failed_lane"),
            number: row.get("failed_number"),
        })
    }
}
