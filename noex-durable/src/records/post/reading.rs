//! Reads the pages of a server's messages and timers, and passes them to its intake.

use std::sync::Weak;

use noex_core::task;
use tokio::sync::OwnedSemaphorePermit;

use super::PostShell;
use crate::backend::auxiliary::{Message, Receiver};
use crate::backend::message_page::MessageRead;
use crate::backend::{BackendError, RowLane, StoredTime};
use crate::messages::{RewriteGuard, RewriteLimit, slot_of};
use crate::records::birth::read_birth;

impl PostShell<'_> {
    /// Reads the first page of an entity that a wake-up has started.
    pub(crate) async fn read_first_page(self) -> Result<Vec<Message>, BackendError> {
        self.step(|post| post.intake.handle_first_read());
        self.accept_wake_ups();
        self.ask_for_page(None).await
    }

    /// Takes the result of [`read_first_page`](Self::read_first_page).
    pub(crate) fn take_first_page(self, page: Vec<Message>) {
        let now = self.0.now();
        let has_due_rows = page.iter().any(|row| row.due.is_due_by(now));
        self.0.with_post(|post| post.is_summoned = has_due_rows);
        self.take_page(page, None, None, now);
    }

    /// Reads the lanes `after` this one. `permit` is one of the [`RewriteLimit`].
    pub(super) fn read_page(self, after: Option<RowLane>, permit: Option<OwnedSemaphorePermit>) {
        let page = self.ask_for_page(after.clone());
        let record = Weak::clone(&self.0.this);
        // The task ends with the answer, or with the lease.
        let read = async move {
            if let Ok(page) = page.await
                && let Some(record) = record.upgrade()
            {
                PostShell(&record).take_page(page, after, permit, record.now());
            }
        };
        drop(task::spawn_linked(self.0.node(), self.0.pid(), read));
    }

    fn take_page(
        self,
        page: Vec<Message>,
        after: Option<RowLane>,
        permit: Option<OwnedSemaphorePermit>,
        now: StoredTime,
    ) {
        let Self(record) = self;
        let guard = if RewriteLimit::applies_to(&page, now, record.lease().crashed_at()) {
            let Some(permit) = permit.or_else(|| record.shared.rewrite_limit.try_acquire()) else {
                return self.read_again_with_permit(after);
            };
            Some(RewriteGuard::new(record.node(), permit))
        } else {
            None
        };
        self.step(|post| {
            post.rewrite = guard;
            post.has_deferred_page = false;
            post.intake.handle_page(page, now);
        });
    }

    /// To the intake, both reads look like a single slow one.
    fn read_again_with_permit(self, after: Option<RowLane>) {
        self.0.with_post(|post| post.has_deferred_page = true);
        let limit = self.0.shared.rewrite_limit.clone();
        let record = Weak::clone(&self.0.this);
        let wait = async move {
            let permit = limit.acquire().await;
            if let Some(record) = record.upgrade() {
                PostShell(&record).read_page(after, Some(permit));
            }
        };
        drop(task::spawn_linked(self.0.node(), self.0.pid(), wait));
    }

    fn ask_for_page(
        self,
        after: Option<RowLane>,
    ) -> impl Future<Output = Result<Vec<Message>, BackendError>> + use<> {
        let Self(record) = self;
        let mut read = MessageRead::from(Receiver {
            key: record.key().clone(),
            slot: slot_of(record.home),
        });
        if let Some(after) = after {
            read = read.after_lane(after);
        }
        let page = record.lease().reads.messages.ask(read);
        let record = Weak::clone(&record.this);
        async move {
            let page = page.await?;
            read_birth(&record, &page).await?;
            Ok(page)
        }
    }
}
