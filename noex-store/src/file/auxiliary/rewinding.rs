//! Finds and corrects the rows that wait for too long, because the clock has gone back.

use noex_durable::backend::Key;
use noex_durable::backend::auxiliary::{JOB_KINDS, Message, MessageId};
use noex_durable::backend::auxiliary_tables::{PAGE_ROWS, Rewind};
use redb::Error;

use super::editor::{Editor, STEP_BYTES};
use super::layout::{Fields, Parser, Section};
use super::queries::{AuxiliaryView, Found, READ_STEP};

impl AuxiliaryView {
    /// Takes a step from the name `start`, and returns the rows that have an
    /// [earlier](Rewind::due_of) time. Waiting timers cost nothing.
    pub(super) fn to_rewind(
        &self,
        rewind: &Rewind,
        start: &Fields,
    ) -> Result<Found<(Key, MessageId)>, Error> {
        let mut suspects = self.suspect_jobs(rewind, start)?;
        if suspects.next.is_none() {
            let failed = self.suspect_failures(rewind, start)?;
            suspects.rows.extend(failed.rows);
            suspects.next = failed.next;
        }

        let mut rows = Vec::new();
        for (key, id) in suspects.rows {
            let row = self.get(Section::Messages.of_message(&key, &id))?;
            if let Some((_, message)) = row.map(|row| row.message())
                && rewind.due_of(&message).is_some()
            {
                rows.push((key, id));
            }
        }
        let next = suspects.next;
        Ok(Found { rows, next })
    }

    /// A job has a time even if it has not failed.
    fn suspect_jobs(
        &self,
        rewind: &Rewind,
        start: &Fields,
    ) -> Result<Found<(Key, MessageId)>, Error> {
        let far = &rewind.suspects;
        let jobs = Section::Timed.name().raw(JOB_KINDS.as_bytes());
        let end = jobs.clone().end();
        let mut start = jobs.max(start.clone());
        let mut rows = Vec::new();
        while let Some(first) = self.first(&start, &end)? {
            let queue = first.name.parse().server();
            let timed = Section::Timed.of(&queue);
            let from = first.name.max(timed.clone().due(far.start));
            for row in self.range(&from, &timed.clone().due(far.end))? {
                let name = row?.name;
                if rows.len() == PAGE_ROWS {
                    let next = Some(name);
                    return Ok(Found { rows, next });
                }
                let id = Parser(&name.0[timed.0.len() + 8..]).message_id();
                rows.push((queue.clone(), id));
            }
            start = timed.end();
        }
        Ok(Found { rows, next: None })
    }

    fn suspect_failures(
        &self,
        rewind: &Rewind,
        start: &Fields,
    ) -> Result<Found<(Key, MessageId)>, Error> {
        let start = Section::Stuck.name().max(start.clone());
        let mut rows = Vec::new();
        for (count, row) in self
            .range(&start, &Section::Stuck.name().end())?
            .enumerate()
        {
            let row = row?;
            if count == READ_STEP || rows.len() == PAGE_ROWS {
                let next = Some(row.name);
                return Ok(Found { rows, next });
            }
            if rewind.suspects.contains(&row.fields().due()) {
                let mut name = row.name.parse();
                rows.push((name.server(), name.message_id()));
            }
        }
        Ok(Found { rows, next: None })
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
