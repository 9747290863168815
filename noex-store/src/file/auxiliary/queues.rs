//! How an [`Editor`] changes messages and timers.
//!
//! Only ready messages are in the indexes that servers and scans read, so a blocked lane costs them
//! nothing. In exchange, a lane is indexed again when it becomes blocked or free.

use noex_durable::backend::Key;
use noex_durable::backend::auxiliary::{Message, MessageId, MessageNumber, NextAttempt, Receiver};
use noex_durable::backend::auxiliary_tables::Verdict;
use redb::Error;

use super::editor::Editor;
use super::layout::{Section, has_failed, index_rows, message_value};

impl Editor<'_> {
    /// Retries or discards a parked message. Returns `false` if there is none with this id.
    pub(super) fn settle(
        &mut self,
        key: &Key,
        id: &MessageId,
        verdict: Verdict,
    ) -> Result<bool, Error> {
        let Some(row) = self.rows.get(Section::Messages.of_message(key, id))? else {
            return Ok(false);
        };
        let (to, mut message) = row.message();
        if !message.due.is_parked() {
            return Ok(false);
        }
        match verdict {
            Verdict::Retry => {
                message.due = NextAttempt::EARLIEST;
                message.failures = 1;
                self.set_message(&to, id, Some(&message))?;
            }
            Verdict::Discard => {
                self.set_message(&to, id, None)?;
                self.traces.has_deleted_auxiliary = true;
            }
        }
        Ok(true)
    }

    pub(super) fn send(&mut self, to: &Receiver, message: &Message) -> Result<(), Error> {
        let mut message = message.clone();
        let number = self.last_number()? + 1;
        self.last_number = Some(number);
        message.id.number = MessageNumber::from_stored(number);
        self.set_message(to, &message.id, Some(&message))
    }

    /// Stores, replaces or removes a message.
    pub(super) fn set_message(
        &mut self,
        to: &Receiver,
        id: &MessageId,
        new: Option<&Message>,
    ) -> Result<(), Error> {
        let name = Section::Messages.of_message(&to.key, id);
        let old = match new {
            Some(new) => self.put(name, message_value(to.slot, new))?,
            None => self.remove(name)?,
        };
        let old = old.map(|row| row.message());
        let lane = Section::Stuck.of(&to.key).text(&id.lane);
        let earlier = || {
            self.rows
                .first(&lane, &lane.clone().message_number(id.number))
        };
        let is_ready = id.is_timer() || earlier()?.is_none();
        if let Some((to, old)) = &old {
            self.unindex(to, old, is_ready)?;
        }
        if let Some(new) = new {
            self.index(to, new, is_ready)?;
        }
        let was_blocking = old.is_some_and(|(_, old)| has_failed(&old));
        let is_blocking = new.is_some_and(has_failed);
        if is_ready && was_blocking != is_blocking {
            self.index_later(&to.key, id, !is_blocking)?;
        }
        Ok(())
    }

    pub(super) fn remove_timers(&mut self, key: &Key) -> Result<(), Error> {
        let mut start = Section::Messages.of(key);
        let end = start.clone().end();
        while let Some(row) = self.rows.first(&start, &end)? {
            let (to, Message { id, .. }) = row.message();
            if id.is_timer() {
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

    /// Frees or blocks the messages after `id` in its lane, up to the next one that has failed.
    fn index_later(&mut self, key: &Key, id: &MessageId, is_ready: bool) -> Result<(), Error> {
        let mut start = Section::Messages.of_message(key, id).end();
        let end = Section::Messages.of(key).text(&id.lane).end();
        while let Some(row) = self.rows.first(&start, &end)? {
            let (to, message) = row.message();
            self.unindex(&to, &message, !is_ready)?;
            self.index(&to, &message, is_ready)?;
            if has_failed(&message) {
                break;
            }
            start = row.name.end();
        }
        Ok(())
    }

    fn index(&mut self, to: &Receiver, message: &Message, is_ready: bool) -> Result<(), Error> {
        for (name, value) in index_rows(to, message, is_ready) {
            self.put(name, value)?;
        }
        Ok(())
    }

    fn unindex(&mut self, to: &Receiver, message: &Message, is_ready: bool) -> Result<(), Error> {
        for (name, _) in index_rows(to, message, is_ready) {
            self.remove(name)?;
        }
        Ok(())
    }
}
