//! The reads that only the tools of operators need.

use std::ops::Range;

use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{MessageId, NextAttempt, Receipt, RequestHash};
use noex_durable::backend::auxiliary_tables::{DueMessage, MessageList, SKIPPED_MAX};
use noex_durable::backend::{Content, Key, StoredTime, Usage};
use redb::{Error, ReadableTable};

use super::layout::{Fields, Parser, Section, ready_name};
use super::sections::{Raw, Sections, page, verified_row};

impl<T: ReadableTable<Raw, Raw>> Sections<T> {
    pub(super) fn receipts_from(
        &self,
        key: &Key,
        from: RequestHash,
    ) -> Result<Vec<Receipt>, Error> {
        let all = Section::Receipts.of(key);
        let rows = self.range(&all.clone().raw(&from), &all.end())?;
        page(rows.map(|row| Ok(row?.receipt())), Receipt::size)
    }

    /// It reads only names. The lane of a job ends with that of its owner.
    pub(super) fn skip_to_sender(
        &self,
        list: &MessageList,
        lane: &[u8],
    ) -> Result<Option<(EncodedKey, MessageId)>, Error> {
        let Some(table) = &self.0 else {
            return Ok(None);
        };
        let (start, end) = Section::Messages.names_of(list);
        let ending = Fields::default().text(lane).0;
        for (passed, row) in table.range(&*start.0..&*end.0)?.enumerate() {
            let (name, stored) = row?;
            let up_to_lane = name.value().split_last_chunk::<8>();
            if passed == SKIPPED_MAX || up_to_lane.is_some_and(|(rest, _)| rest.ends_with(&ending))
            {
                let row = verified_row(Fields(name.value().into()), stored.value())?;
                let (to, message) = row.message();
                return Ok(Some((to.key.key, message.id)));
            }
        }
        Ok(None)
    }

    /// Each slot is sorted by time. So it is left at its first row that is too late for the page.
    pub(super) fn next_due(
        &self,
        kind: &str,
        (after_due, after_key): &(NextAttempt, EncodedKey),
        limit: usize,
    ) -> Result<Vec<DueMessage>, Error> {
        let all = Section::Ready.of_kind(kind);
        let end = all.clone().end();
        let mut start = all.clone();
        let mut found: Vec<DueMessage> = Vec::new();
        while let Some(row) = self.first(&start, &end)? {
            let mut name = Parser(&row.name.0[all.0.len()..]);
            let slot = name.slot();
            let due = name.due();
            let key = EncodedKey::from(&name.text()[..]);
            let place = found.partition_point(|other| (other.due, &other.key) < (due, &key));

            if (due, &key) <= (*after_due, after_key) {
                start = ready_name(kind, slot, *after_due, &after_key.0).end();
            } else if place < limit {
                start = ready_name(kind, slot, due, &key.0).end();
                found.insert(place, DueMessage { slot, due, key });
                found.truncate(limit);
            } else {
                start = all.clone().slot(slot).end();
            }
        }
        Ok(found)
    }

    pub(super) fn entry_times(
        &self,
        key: &Key,
        numbers: &Range<u64>,
    ) -> Result<Vec<(u64, StoredTime)>, Error> {
        let name = |number| Section::Entries.of(key).number(number);
        let mut times = Vec::new();
        for row in self.range(&name(numbers.start), &name(numbers.end))? {
            let row = row?;
            if let Some(time) = row.entry_time() {
                times.push((row.entry().0, time));
            }
        }
        Ok(times)
    }

    pub(crate) fn add_usage(&self, usage: &mut Usage) -> Result<(), Error> {
        for (section, content) in [
            (Section::Receipts, Content::Receipts),
            (Section::Messages, Content::Messages),
            (Section::Entries, Content::Logs),
            (Section::Views, Content::Views),
        ] {
            for row in self.under(&section.name())? {
                let row = row?;
                let content = match content {
                    Content::Receipts if row.receipt().part == Receipt::SUMMARY => {
                        Content::Summaries
                    }
                    other => other,
                };
                let size = row.name.0.len() + row.value.len();
                usage.add(&row.name.parse().string(), content, 1, size as u64);
            }
        }
        Ok(())
    }
}
