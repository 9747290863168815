//! Holds back the messages and timers that have an argument of a later release.

use std::sync::Weak;

use noex_core::{EventKind, report, task};

use super::shell::PostShell;
use crate::backend::auxiliary::Message;
use crate::messages::{MessageSource, awaiting_release, awaits_release, cast_name};
use crate::shapes::{Admission, LaterArgument, LaterArguments, Lookup};

impl PostShell<'_> {
    /// Returns `true` if the `row` that the intake has taken must not run now. The rest of its lane
    /// then waits too.
    pub(super) fn holds_back(self, row: &Message) -> bool {
        let Self(record) = self;
        match LaterArguments::admit(record.lease(), &record.key().kind, &row.data) {
            Admission::Run => return false,
            Admission::Wait(argument) => self.await_release(row, &argument),
            Admission::Unsure(lookup) => self.look_up(lookup),
        }
        true
    }

    fn await_release(self, row: &Message, argument: &LaterArgument) {
        let Self(record) = self;
        self.step(|post| post.intake.reject());
        let waiting = awaiting_release(row.clone(), argument.name(), record.now());

        if !awaits_release(row.error.as_deref()) {
            let kind = &record.key().kind;
            let key = &record.key().key;
            let from = MessageSource::of(&row.id);
            let cast = cast_name(&row.data);
            let reason = waiting.error.as_deref().unwrap_or_default();
            report!(
                warn, record.node(), EventKind::MessageWaits, %kind, ?key, %from, cast, reason,
                "durable message waits for a later release, and so do later messages of its \
                 sender: deploy one with the parameter; with a leading `_`, it drops the value"
            );
        }
        self.change_stored(row.id.clone(), Some(waiting));
        if let Some(item) = record.item() {
            argument.ask_for_other_host(record.node(), &item);
        }
    }

    /// Leaves the row as it is, and reads it again after the `lookup`.
    fn look_up(self, lookup: Lookup) {
        let Self(record) = self;
        self.step(|post| {
            post.intake.reject();
            if post.intake.is_between_rows() {
                post.permit = None;
            }
        });
        let this = Weak::clone(&record.this);
        // The task ends with its read, or with the lease. After a panic, a scan finds the row.
        drop(task::spawn(record.node(), async move {
            lookup.run().await;
            if let Some(record) = this.upgrade() {
                PostShell(&record).wake();
            }
        }));
    }
}
