//! Asks which kinds have alarms or messages that are due, with one statement for each table.

use noex_durable::backend::{BackendError, DueRows, StoredTime};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::auxiliary_client::{AuxiliaryClient, IfDenied, signed};
use crate::postgres::connecting::channel::Channel;
use crate::postgres::statements::auxiliary_sql::DUE_MESSAGES;
use crate::postgres::statements::columns::{column, kind_of, number};
use crate::postgres::statements::session::Parameters;
use crate::postgres::statements::sql::Statement;

/// Returns the index of each of the kinds `$1` that has an alarm which is due by `$2`.
static DUE_ALARMS: Statement<'_> = Statement {
    text: "
    SELECT n - 1 FROM unnest($1) WITH ORDINALITY sought (kind, n) WHERE {guard} AND (
        SELECT true FROM {schema}.noex_state
        WHERE kind = sought.kind AND due <= $2 AND data IS NOT NULL ORDER BY due, key LIMIT 1
    )",
    types: &[Type::TEXT_ARRAY, Type::INT8],
};

/// An array for each kind, as the arrays of a statement.
struct Slices<T> {
    elements: Vec<T>,
    /// For each kind, its first and its last position in `elements`, counted from 1.
    firsts: Vec<i32>,
    lasts: Vec<i32>,
}

/// Each statement gets `NULL` as the kind of the rows of the other one, so both return indexes of
/// `all`.
pub(crate) async fn are_due(
    reads: &Channel,
    auxiliary: &AuxiliaryClient<Channel>,
    all: &[DueRows],
    due_by: StoredTime,
) -> Result<Vec<bool>, BackendError> {
    let mut found = Vec::new();
    if all.iter().any(DueRows::is_alarms) {
        found.extend(due_alarms(reads, all, due_by).await?);
    }
    if !all.iter().all(DueRows::is_alarms) {
        found.extend(due_messages(auxiliary, all, due_by).await?);
    }

    let mut answers = vec![false; all.len()];
    for row in found {
        answers[number(&row, 0) as usize] = true;
    }
    Ok(answers)
}

async fn due_alarms(
    reads: &Channel,
    all: &[DueRows],
    due_by: StoredTime,
) -> Result<Vec<Row>, BackendError> {
    let kinds = column(all, |rows| match rows {
        DueRows::Alarms(kind) => kind_of(kind),
        DueRows::Messages(..) => None,
    });
    reads
        .query(&DUE_ALARMS, &[&kinds, &signed(due_by.as_millis())])
        .await
}

async fn due_messages(
    client: &AuxiliaryClient<Channel>,
    all: &[DueRows],
    due_by: StoredTime,
) -> Result<Vec<Row>, BackendError> {
    let kinds = column(all, |rows| match rows {
        DueRows::Alarms(_) => None,
        DueRows::Messages(kind, _) => kind_of(kind),
    });
    let slots = Slices::new(all, |rows| match rows {
        DueRows::Alarms(_) => Vec::new(),
        DueRows::Messages(_, slots) => column(slots, |slot| slot.to_stored()),
    });

    // A request that has opened a connection may have had the cursors of another server.
    loop {
        let era = client.era();
        let busy = Slices::new(all, |rows| match rows {
            DueRows::Alarms(_) => Vec::new(),
            DueRows::Messages(kind, _) => client.cursors_of(era).busy_receivers(kind),
        });
        let cursors = client.cursors_of(era).arrays(busy.elements.iter());
        let parameters: Parameters<'_> = &[
            &kinds,
            &slots.elements,
            &signed(due_by.as_millis()),
            &slots.firsts,
            &slots.lasts,
            &busy.firsts,
            &busy.lasts,
            &column(&busy.elements, |receiver| receiver.slot.to_stored()),
            &column(&busy.elements, |receiver| &*receiver.key.key.0),
            &cursors.lows,
            &cursors.highs,
            &cursors.lanes,
            &cursors.numbers,
        ];
        let found = client
            .scan(IfDenied::Empty, &DUE_MESSAGES, parameters)
            .await?;
        if era == client.era() {
            return Ok(found);
        }
    }
}

impl<T> Slices<T> {
    fn new(all: &[DueRows], elements_of: impl Fn(&DueRows) -> Vec<T>) -> Self {
        let mut slices = Self {
            elements: Vec::new(),
            firsts: Vec::new(),
            lasts: Vec::new(),
        };
        for rows in all {
            slices.firsts.push(slices.elements.len() as i32 + 1);
            slices.elements.extend(elements_of(rows));
            slices.lasts.push(slices.elements.len() as i32);
        }
        slices
    }
}
