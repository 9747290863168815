//! How an [`Editor`] counts and deletes the auxiliary rows of a type.

use redb::Error;

use super::editor::{Editor, STEP_BYTES, expiry};
use super::layout::{Fields, Section, VerifiedRow};
use super::queries::AuxiliaryView;
use crate::retirement::{Action, Position, Step, Stepped, Table};

impl AuxiliaryView {
    pub(crate) fn next_message_kind(&self, after: &str) -> Result<Option<String>, Error> {
        let start = Section::Messages.of_kind(after).end();
        let row = self.first(&start, &Section::Messages.name().end())?;
        Ok(row.map(|row| row.name.parse().string().to_string()))
    }
}

impl Editor<'_> {
    pub(crate) fn retire(&mut self, step: &Step) -> Result<Stepped, Error> {
        let rows = self.rows_of(step)?;
        let Some(last) = rows.last() else {
            return Ok(Stepped::End);
        };
        let stepped = Stepped::Rows {
            count: rows.len() as u64,
            last: Position {
                key: last.name.0.clone(),
                ..Position::default()
            },
        };

        if step.action == Action::Delete {
            for row in rows {
                self.remove_with_indexes(row)?;
            }
            self.traces.has_deleted_auxiliary = true;
        }
        Ok(stepped)
    }

    fn remove_with_indexes(&mut self, row: VerifiedRow) -> Result<(), Error> {
        if row.name.is_in(Section::Messages) {
            let (to, message) = row.message();
            return self.set_message(&to, &message.id, None).map(drop);
        }
        if row.name.is_in(Section::Receipts) {
            self.remove(expiry(row.receipt().expires, &row.name))?;
        } else if row.name.is_in(Section::Trims) {
            self.remove(Section::Trimmed.of(&row.name.parse().server()))?;
        }
        self.remove(row.name).map(drop)
    }

    fn rows_of(&self, step: &Step) -> Result<Vec<VerifiedRow>, Error> {
        let section = match step.table {
            Table::Messages => Section::Messages,
            Table::Views => Section::Views,
            Table::Entries => Section::Entries,
            Table::Trims => Section::Trims,
            Table::Receipts => Section::Receipts,
            Table::States => unreachable!("states are not auxiliary rows"),
        };
        let start = section.of_kind(&step.kind);
        let end = match &step.before {
            Some(last) => Fields(last.key.clone()),
            None => start.clone().end(),
        };

        let mut rows = Vec::new();
        let mut bytes = 0;
        for row in self.rows.range(&start, &end)?.rev().take(step.limit) {
            let row = row?;
            bytes += row.value.len();
            rows.push(row);
            if bytes >= STEP_BYTES {
                break;
            }
        }
        Ok(rows)
    }
}
