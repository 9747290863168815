//! `Work`: what the simulated store has that is due, or will be without a timer ringing.

use noex_durable::backend::auxiliary::Message;
use noex_durable::backend::{Key, RowKind};

use super::SimulatedStore;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Work {
    pub(crate) server: Key,
    /// A message, a timer or a job. It is `None` for an alarm.
    pub(crate) row: Option<Message>,
    /// Whether the test hides it from the server.
    pub(crate) is_delayed: bool,
}

impl SimulatedStore {
    /// Returns the messages and jobs, and the timers and alarms that are due or have failed.
    pub(crate) fn work(&self) -> Vec<Work> {
        let database = self.database();
        let now = database.auxiliary.now();
        let mut work = Vec::new();

        for (server, row) in database.auxiliary.rows() {
            let is_work = match row.id.kind() {
                RowKind::Timer => row.due.is_due_by(now) || row.failures > 0,
                kind => !kind.is_internal(),
            };
            if is_work {
                work.push(Work {
                    server: server.clone(),
                    row: Some(row.clone()),
                    is_delayed: database.auxiliary.is_hidden(server, row),
                });
            }
        }

        for (state, _) in database.rows.values() {
            if state.data.is_some() && state.due.is_some_and(|due| due <= now) {
                work.push(Work {
                    server: state.key.clone(),
                    row: None,
                    is_delayed: false,
                });
            }
        }
        work
    }

    /// Ends the delays of all messages and timers.
    pub(crate) fn end_delays(&self) {
        self.database().auxiliary.reveal();
        self.rest.interrupt();
    }
}
