//! Finds and corrects the rows that wait for too long, because the clock has gone back.

use std::collections::BTreeSet;

use noex_durable::backend::Key;
use noex_durable::backend::auxiliary::{JOB_KINDS, Message, MessageId};
use noex_durable::backend::auxiliary_tables::Rewind;
use redb::Error;

use super::editor::{Editor, STEP_BYTES};
use super::layout::{Parser, Section};
use super::queries::AuxiliaryView;

impl AuxiliaryView {
    /// Returns the rows that have an [earlier](Rewind::due_of) time. Waiting timers cost nothing.
    pub(super) fn to_rewind(&self, rewind: &Rewind) -> Result<Vec<(Key, MessageId)>, Error> {
        let far = rewind.suspects.clone();
        let mut candidates = BTreeSet::new();
        for row in self.under(&Section::Stuck.name())? {
            let row = row?;
            if far.contains(&row.fields().due()) {
                let mut name = row.name.parse();
                candidates.insert((name.server(), name.message_id()));
            }
        }

        // A job has a time even if it has not failed.
        let mut start = Section::Timed.name().raw(JOB_KINDS.as_bytes());
        let end = start.clone().end();
        while let Some(first) = self.first(&start, &end)? {
            let queue = first.name.parse().server();
            let timed = Section::Timed.of(&queue);
            for row in self.range(&timed.clone().due(far.start), &timed.clone().due(far.end))? {
                let id = Parser(&row?.name.0[timed.0.len() + 8..]).message_id();
                candidates.insert((queue.clone(), id));
            }
            start = timed.end();
        }

        let mut found = Vec::new();
        for (key, id) in candidates {
            let row = self.get(Section::Messages.of_message(&key, &id))?;
            if let Some((_, message)) = row.map(|row| row.message())
                && rewind.due_of(&message).is_some()
            {
                found.push((key, id));
            }
        }
        Ok(found)
    }
}

impl Editor<'_> {
    /// Corrects the first `rows` that fit into a step, and returns their number.
    pub(super) fn rewind(
        &mut self,
        rows: &[(Key, MessageId)],
        rewind: &Rewind,
    ) -> Result<usize, Error> {
        let mut bytes = 0;
        for (index, (key, id)) in rows.iter().enumerate() {
            if bytes >= STEP_BYTES {
                return Ok(index);
            }
            let row = self.rows.get(Section::Messages.of_message(key, id))?;
            if let Some((to, message)) = row.map(|row| row.message())
                && let Some(due) = rewind.due_of(&message)
            {
                bytes += message.data.len();
                self.set_message(&to, id, Some(&Message { due, ..message }))?;
            }
        }
        Ok(rows.len())
    }
}
