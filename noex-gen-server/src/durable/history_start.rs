//! What the start of a server with a log or a view reads and writes besides its state.

use noex_core::{ExitReason, report};

use super::record::Record;
use crate::GenServer;
use crate::store::auxiliary::View;
use crate::store::auxiliary_tables::LogRead;
use crate::store::backend::{BackendError, Key, Replacement, Row};
use crate::store::{Replaced, Store, group_of};

/// Returns `true` if an `S` has a log or a view.
#[must_use]
pub const fn has_history<S: GenServer>() -> bool {
    matches!(S::STATE_CODEC, Some(codec) if codec.check_entry.is_some() || codec.view.is_some())
}

pub(super) const fn has_log<S: GenServer>() -> bool {
    matches!(S::STATE_CODEC, Some(codec) if codec.check_entry.is_some())
}

/// What a start has found in the store.
pub(super) enum Found {
    NoState,
    /// A state, and its view if its type has one.
    State(Row, Option<Result<View, String>>),
}

impl Record {
    /// Reads where the log goes on, and brings the stored view up to date.
    pub(super) fn open_history<S: GenServer>(
        &self,
        found: Found,
    ) -> impl Future<Output = Result<(), ExitReason>> {
        // Boxed, so that the start of other servers does not grow.
        Box::pin(self.open_log_and_view(has_log::<S>(), found))
    }

    async fn open_log_and_view(&self, has_log: bool, found: Found) -> Result<(), ExitReason> {
        let store = Store::of(self.node()).map_err(ExitReason::error)?;
        store.check_tables().await.map_err(ExitReason::error)?;
        // From here on each commit has auxiliary rows, so that a deletion removes the view.
        self.auxiliary(|_| {});
        let has_state = matches!(found, Found::State(..));
        let log = async {
            match has_log {
                true => self.open_log(has_state).await,
                false => Ok(()),
            }
        };
        let view = async {
            match found {
                Found::State(row, Some(view)) => self.open_view(row, view).await,
                Found::State(_, None) | Found::NoState => Ok(()),
            }
        };
        let opened = tokio::try_join!(biased; log, view);
        opened.map(drop).map_err(ExitReason::error)
    }

    async fn open_log(&self, has_state: bool) -> Result<(), BackendError> {
        let read = LogRead::bounds(self.key().clone());
        let page = self.lease().reads.entries.ask(read).await?;
        let group = group_of(self.key());
        self.auxiliary(|collected| {
            let history = &mut collected.history;
            (history.first, history.next, history.group) = (page.first, page.next, group);
            // A program that knows no log leaves it behind when it deletes a state.
            if !has_state {
                collected.trim(page.next);
            }
        });
        Ok(())
    }

    /// The view is not written by a commit: if an index refused it, the server could never start.
    async fn open_view(&self, row: Row, view: Result<View, String>) -> Result<(), BackendError> {
        let reads = &self.lease().reads;
        let is_excused = view.is_err();
        let view = view.unwrap_or_else(|cause| {
            self.log_bad_view(&cause);
            View::null()
        });
        let mut digest = Some(view.digest);
        if reads.view_digests.ask(self.key().clone()).await? != digest {
            let replacement = Replacement::with_view(row.clone(), row, Some(view));
            match reads.new_views.ask(replacement).await? {
                Replaced::Done => {}
                Replaced::Changed => digest = None,
                Replaced::WithoutView(cause) | Replaced::Refused(cause) => {
                    self.log_bad_view(&cause);
                }
            }
        }
        self.auxiliary(|it| (it.history.digest, it.history.is_excused) = (digest, is_excused));
        Ok(())
    }

    fn log_bad_view(&self, cause: &str) {
        let Key { kind, key } = self.key();
        report!(
            warn, EventKind::ViewFailed, %kind, ?key, cause,
            "bad view of a stored state: starting the server with the view `null`, so queries miss \
             it until a change gives it a good view"
        );
    }
}
