//! `StartedEntity`: an entity that a scan has started, and how far it has come with its work.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use noex_core::Pid;
use noex_core::id::EncodedKey;
use noex_durable::backend::StoredTime;
use noex_durable::{Blame, DueWork, Store, WorkStatus};

use super::alarm_pacer::Progress;
use crate::entity::address::key;
use crate::entity::table::{EntityProcess, TableRef};

/// What entities are started for. Each has a task of its own, so that a backlog of one does not
/// delay the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Alarms,
    /// Messages and timers.
    Messages,
}

/// An entity that a scan has started.
pub(super) struct StartedEntity {
    pub(super) key: EncodedKey,
    pub(super) process: EntityProcess,
}

impl StartedEntity {
    /// Returns how far the entity has come with the work that is `due` at this time.
    pub(super) fn progress(
        &self,
        table: &TableRef,
        store: &Store,
        purpose: Purpose,
        due: u64,
    ) -> Progress {
        let pid = self.process.pid();
        let due = StoredTime::from_millis(due);
        let work = match purpose {
            Purpose::Alarms => DueWork::Alarm(due),
            Purpose::Messages => DueWork::Messages(due),
        };
        let status_of = |pid| store.status_of(table.entities().common.name, &self.key, pid, work);
        if table.node.is_alive(pid) {
            return match status_of(pid) {
                WorkStatus::Loading => Progress::Loading,
                WorkStatus::Pending => Progress::Loaded,
                WorkStatus::Done => Progress::Done,
            };
        }

        let ended = pin!(self.process.ended()).poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(reason) = ended else {
            return Progress::Loaded;
        };
        // A message that fails has a delay of its own, which must not hold back others.
        let has_own_delay = purpose == Purpose::Messages && self.process.has_taken_message();
        if reason.is_orderly() || Blame::of(&reason) == Blame::Eviction || has_own_delay {
            return Progress::Done;
        }
        // An `init` that exceeds its time limit runs again in a new process, which keeps the place.
        match self.successor(table) {
            Some(next) if status_of(next) == WorkStatus::Loading => Progress::Loaded,
            Some(_) | None => Progress::Failed,
        }
    }

    fn successor(&self, table: &TableRef) -> Option<Pid> {
        let keys = &table.table().seats;
        let id = key::id_of_encoded((keys.kind.protocol_id)(), self.key.clone());
        keys.lock_slot(id.slot).processes.pid(&self.key)
    }
}
