//! How an [`Editor`] indexes a lane again after it has become blocked or free.
//!
//! A lane can have millions of messages, and all writes wait for the one that runs. So this is done in
//! steps, from the front of the lane. `Unfinished` has the number from which a lane's messages may be
//! indexed as ready although they are not, or the other way round.

use std::mem;

use noex_durable::backend::Key;
use noex_durable::backend::auxiliary::{MessageId, MessageNumber};
use redb::Error;

use super::editor::{Editor, STEP_BYTES};
use super::layout::{Fields, Section, has_failed};
use crate::file::migrations::record_unfinished_lanes;

/// How many messages are indexed in each lane that a transaction has changed.
const COMMIT_STEP: usize = 32;

impl Editor<'_> {
    /// Returns `true` if the message `id` may be indexed wrongly.
    pub(super) fn is_unfinished(&mut self, key: &Key, id: &MessageId) -> Result<bool, Error> {
        let name = Section::Unfinished.of(key).text(&id.lane);
        let Some(row) = self.rows.get(name)? else {
            return Ok(false);
        };
        let from = row.fields().message_number();
        self.changed_lanes.insert(row.name);
        Ok(from <= id.number)
    }

    /// Records that the messages after `id`, which is not [unfinished](Self::is_unfinished), have
    /// become blocked or free.
    pub(super) fn reindex_after(&mut self, key: &Key, id: &MessageId) -> Result<(), Error> {
        let name = Section::Unfinished.of(key).text(&id.lane);
        let from = Fields::default().number(id.number.to_stored() + 1);
        self.put(name.clone(), from)?;
        self.changed_lanes.insert(name);
        Ok(())
    }

    /// Takes a step in each lane that this transaction has changed. The front of each lane is then
    /// indexed correctly, so scans find its receiver.
    pub(super) fn reindex_changed_lanes(&mut self) -> Result<(), Error> {
        if self.changed_lanes.is_empty() {
            return Ok(());
        }
        for name in mem::take(&mut self.changed_lanes) {
            self.reindex(name, COMMIT_STEP)?;
        }
        let is_unfinished = self.rows.count(&Section::Unfinished.name(), 1)? > 0;
        record_unfinished_lanes(self.transaction, is_unfinished)
    }

    /// Indexes about `limit` messages of any lane. Returns `true` if more may be left.
    pub(crate) fn reindex_some(&mut self, limit: usize) -> Result<bool, Error> {
        let all = Section::Unfinished.name();
        let Some(row) = self.rows.first(&all, &all.clone().end())? else {
            return Ok(false);
        };
        self.changed_lanes.insert(row.name.clone());
        self.reindex(row.name, limit)?;
        Ok(true)
    }

    /// Indexes up to `limit` messages of the lane that has this `name` in `Unfinished`.
    fn reindex(&mut self, name: Fields, limit: usize) -> Result<(), Error> {
        let Some(unfinished) = self.remove(name)? else {
            return Ok(());
        };
        let mut fields = unfinished.name.parse();
        let key = fields.server();
        let mut next = MessageId {
            lane: fields.text().into(),
            number: unfinished.fields().message_number(),
        };

        let mut is_ready = self.is_ready(&key, &next)?;
        let end = Section::Messages.of(&key).text(&next.lane).end();
        let mut bytes = 0;
        for _ in 0..limit {
            let start = Section::Messages.of_message(&key, &next);
            let Some(row) = self.rows.first(&start, &end)? else {
                return Ok(());
            };
            let (to, message) = row.message();
            self.unindex(&to, &message, !is_ready)?;
            self.index(&to, &message, is_ready)?;
            is_ready &= !has_failed(&message);
            next.number = MessageNumber::from_stored(message.id.number.to_stored() + 1);

            bytes += message.data.len();
            if bytes >= STEP_BYTES {
                break;
            }
        }

        let from = Fields::default().message_number(next.number);
        self.put(unfinished.name, from).map(drop)
    }
}
