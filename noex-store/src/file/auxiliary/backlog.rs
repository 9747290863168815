//! `BacklogCount`: counts the messages that are due or have failed, in steps of a bounded size.

use std::collections::BTreeMap;
use std::sync::Arc;

use noex_durable::backend::StoredTime;
use noex_durable::backend::auxiliary::{Message, NextAttempt};
use noex_durable::backend::auxiliary_tables::Backlog;
use redb::Error;

use super::layout::{Fields, Section};
use super::queries::{AuxiliaryView, READ_STEP};

#[derive(Clone)]
pub(super) struct BacklogCount {
    now: StoredTime,
    /// The name from which the next step goes on. `None` after the last step.
    next: Option<Fields>,
    kinds: BTreeMap<Arc<str>, Backlog>,
}

impl BacklogCount {
    pub(super) fn new(now: StoredTime) -> Self {
        Self {
            now,
            next: Some(Section::Ready.name()),
            kinds: BTreeMap::new(),
        }
    }

    pub(super) fn step(mut self, view: &AuxiliaryView) -> Result<Self, Error> {
        if let Some(start) = self.next.take() {
            self.next = match self.add_ready(view, start.clone())? {
                Some(next) => Some(next),
                None => self.add_stuck(view, &start.max(Section::Stuck.name()))?,
            };
        }
        Ok(self)
    }

    pub(super) const fn is_finished(&self) -> bool {
        self.next.is_none()
    }

    pub(super) fn into_backlogs(self) -> Vec<Backlog> {
        self.kinds.into_values().collect()
    }

    /// Returns the name of the first row that did not fit into the step.
    fn add_ready(
        &mut self,
        view: &AuxiliaryView,
        mut start: Fields,
    ) -> Result<Option<Fields>, Error> {
        let end = Section::Ready.name().end();
        let due_by = self.now.min(NextAttempt::LATEST.time());
        let mut count = 0;
        while let Some(first) = view.first(&start, &end)? {
            let mut name = first.name.parse();
            let kind = name.string();
            let slot = Section::Ready.of_kind(&kind).slot(name.slot());
            for row in view.range(&first.name, &slot.clone().time(due_by).end())? {
                let row = row?;
                if count == READ_STEP {
                    return Ok(Some(row.name));
                }
                count += 1;

                let mut value = row.fields();
                let since = value.time();
                let failures = value.number();
                // The failed ones are also in `Stuck`.
                if failures == 0 {
                    self.backlog_of(&kind).add_waiting(since);
                }
            }
            start = slot.end();
        }
        Ok(None)
    }

    /// Like [`add_ready`](Self::add_ready), for the messages that have failed or are blocked.
    fn add_stuck(&mut self, view: &AuxiliaryView, start: &Fields) -> Result<Option<Fields>, Error> {
        for (count, row) in view.range(start, &Section::Stuck.name().end())?.enumerate() {
            let row = row?;
            if count == READ_STEP {
                return Ok(Some(row.name));
            }

            let mut value = row.fields();
            let due = value.due();
            let since = value.time();
            let failures = value.number();
            if due.is_due_by(self.now) || failures > 0 {
                let mut name = row.name.parse();
                let server = name.server();
                let id = name.message_id();
                let backlog = self.backlog_of(&server.kind);
                if Message::may_have_trials(due, failures)
                    && let Some(row) = view.get(Section::Messages.of_message(&server, &id))?
                    && row.message().1.has_trials()
                {
                    backlog.parked += 1;
                } else {
                    backlog.add(&id, due, since, failures > 0);
                }
            }
        }
        Ok(None)
    }

    fn backlog_of(&mut self, kind: &Arc<str>) -> &mut Backlog {
        self.kinds
            .entry(Arc::clone(kind))
            .or_insert_with(|| Backlog {
                kind: Arc::clone(kind),
                ..Backlog::default()
            })
    }
}
