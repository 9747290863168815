//! How an [`Editor`] changes messages and timers.
//!
//! Only ready messages are in the indexes that scans read, so a blocked lane costs them nothing. In
//! exchange, a lane is [indexed again](super::reindexing) when it becomes blocked or free.

use noex_durable::backend::Key;
use noex_durable::backend::auxiliary::{Message, MessageId, MessageNumber, Receiver};
use noex_durable::backend::auxiliary_tables::RowVerdict;
use noex_durable::backend::message_page::BEFORE_SENDERS;
use redb::Error;

use super::editor::Editor;
use super::layout::{Section, has_failed, index_rows, message_value};

impl Editor<'_> {
    /// Returns how many of the messages `verdict` has changed.
    pub(super) fn settle(
        &mut self,
        rows: &[(Key, MessageId)],
        verdict: RowVerdict,
    ) -> Result<u64, Error> {
        let mut count = 0;
        for (key, id) in rows {
            let row = self.rows.get(Section::Messages.of_message(key, id))?;
            if let Some((to, message)) = row.map(|row| row.message())
                && verdict.applies_to(&message)
            {
                let new = verdict.apply(message);
                if new.as_ref().is_none_or(|new| new.id != *id) {
                    self.set_message(&to, id, None)?;
                    self.traces.has_deleted_auxiliary = true;
                }
                if let Some(new) = new {
                    self.set_message(&to, &new.id, Some(&new))?;
                }
                count += 1;
            }
        }
        Ok(count)
    }

    pub(super) fn send(&mut self, to: &Receiver, message: &Message) -> Result<(), Error> {
        let mut message = message.clone();
        if message.id.needs_number() {
            let number = self.last_number()? + 1;
            self.last_number = Some(number);
            message.id.number = MessageNumber::from_stored(number);
        }
        self.set_message(to, &message.id, Some(&message)).map(drop)
    }

    /// Stores, replaces or removes a message. Returns `true` if it was stored before.
    pub(super) fn set_message(
        &mut self,
        to: &Receiver,
        id: &MessageId,
        new: Option<&Message>,
    ) -> Result<bool, Error> {
        let name = Section::Messages.of_message(&to.key, id);
        let old = match new {
            Some(new) => self.put(name, message_value(to.slot, new))?,
            None => self.remove(name)?,
        };
        let old = old.map(|row| row.message());

        let is_ready = !id.has_number() || self.is_ready(&to.key, id)?;
        let is_unfinished = id.has_number() && self.is_unfinished(&to.key, id)?;
        if let Some((to, old)) = &old {
            self.unindex(to, old, is_ready)?;
            if is_unfinished {
                self.unindex(to, old, !is_ready)?;
            }
        }
        if let Some(new) = new {
            self.index(to, new, is_ready)?;
        }

        let was_blocking = old.as_ref().is_some_and(|(_, old)| has_failed(old));
        let is_blocking = new.is_some_and(has_failed);
        if was_blocking != is_blocking && is_ready && !is_unfinished && id.has_number() {
            self.reindex_after(&to.key, id)?;
        }
        Ok(old.is_some())
    }

    pub(super) fn remove_timers(&mut self, key: &Key) -> Result<(), Error> {
        let mut start = Section::Messages.of(key);
        // The lanes of senders have no timers, and the first row of each can be large.
        let end = start.clone().text(BEFORE_SENDERS).end();
        while let Some(row) = self.rows.first(&start, &end)? {
            let (to, Message { id, .. }) = row.message();
            if !id.has_number() {
                self.set_message(&to, &id, None)?;
            }
            start = Section::Messages.of(key).text(&id.lane).end();
        }
        Ok(())
    }

    pub(super) fn last_number(&self) -> Result<u64, Error> {
        if let Some(number) = self.last_number {
            return Ok(number);
        }
        let stored = self.rows.get(Section::Sequence.name())?;
        Ok(stored.map_or(0, |row| row.fields().number()))
    }

    /// Returns `true` unless `Stuck` has an earlier message of the lane of `id`.
    pub(super) fn is_ready(&self, key: &Key, id: &MessageId) -> Result<bool, Error> {
        let lane = Section::Stuck.of(key).text(&id.lane);
        let end = lane.clone().message_number(id.number);
        Ok(self.rows.first(&lane, &end)?.is_none())
    }

    pub(super) fn index(
        &mut self,
        to: &Receiver,
        message: &Message,
        is_ready: bool,
    ) -> Result<(), Error> {
        for (name, value) in index_rows(to, message, is_ready) {
            self.put(name, value)?;
        }
        Ok(())
    }

    pub(super) fn unindex(
        &mut self,
        to: &Receiver,
        message: &Message,
        is_ready: bool,
    ) -> Result<(), Error> {
        for (name, _) in index_rows(to, message, is_ready) {
            self.remove(name)?;
        }
        Ok(())
    }
}
