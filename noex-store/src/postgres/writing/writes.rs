//! The writes of states, together with their auxiliary rows.
//!
//! If a commit that is sent alone times out, PostgreSQL gives its next attempt 60 s. The request
//! still ends after 6 s, and a later attempt finds the commit stored. Otherwise one very large
//! commit would block all commits of its node. If the node dies meanwhile, its lease can only be
//! removed when that statement has ended.
//!
//! Behind a pooler, a large commit gets no more time, because a statement can't change its own
//! `statement_timeout`. Nor does its upload, so 8 MiB need a connection with more than 1.4 MB/s.

use noex_durable::backend::auxiliary::{self, DISCARDED};
use noex_durable::backend::{
    BackendError, Commit, Key, LeaseId, Pace, Replacement, StoredTime, is_state,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::auxiliary_writes::{AuxiliaryWrites, is_deletion};
use super::history::{Fence, History};
use super::history_check::explain;
use super::patches::{Patched, Patches, large_state};
use crate::postgres::connecting::channel::Channel;
use crate::postgres::formats::patch::head_of;
use crate::postgres::prefetching::prefetcher::Prefetcher;
use crate::postgres::schema::auxiliary_access::AuxiliaryAccess;
use crate::postgres::statements::columns::column;
use crate::postgres::statements::session::{Parameters, Session};
use crate::postgres::statements::sql::{self, Frame, Statement};

/// How often a statement runs that does not find a message.
const ATTEMPTS_MAX: usize = 2;

/// A commit with this many auxiliary rows may be too large for the usual time limit of a slow server.
const LARGE_ROWS: usize = 16;

#[derive(Clone, Copy)]
pub(crate) struct Writer<'a> {
    pub(crate) channel: &'a Channel,
    pub(crate) access: &'a AuxiliaryAccess,
    pub(crate) history: &'a Mutex<History>,
    pub(crate) patches: &'a Patches,
    pub(crate) prefetcher: &'a Prefetcher,
    pub(crate) lease: LeaseId,
    /// Whether a statement that meets a lock is repeated.
    pub(crate) waits_for_locks: bool,
}

impl Session for Writer<'_> {
    async fn run(
        &self,
        statement: &Statement<'_>,
        parameters: Parameters<'_>,
    ) -> Result<Vec<tokio_postgres::Row>, BackendError> {
        if self.waits_for_locks {
            self.channel.run(statement, parameters).await
        } else {
            self.channel.try_execute(statement, parameters).await
        }
    }
}

impl Writer<'_> {
    pub(crate) async fn write(self, all: &[Commit]) -> Result<Vec<Key>, BackendError> {
        if let [only] = all
            && is_large(only)
        {
            return self
                .channel
                .write_large(Box::pin(self.write_all(all)))
                .await;
        }

        let sent = Instant::now();
        let write = || self.write_all(all);
        let outcome = self
            .prefetcher
            .run(self.channel, all, |commit| &commit.row.key, write)
            .await;
        // The large commit is now sent alone. A time-out of that too would make a third attempt
        // necessary, which is late enough for the node to give up its lease.
        if outcome.is_err() && Pace::is_timeout(sent.elapsed()) && all.iter().any(is_large) {
            self.channel.handle_large_timeout();
        }
        outcome
    }

    async fn write_all(self, all: &[Commit]) -> Result<Vec<Key>, BackendError> {
        let fence = self.history.lock().fence(self.lease)?;
        let rows = column(all, |commit| &commit.row);
        let mut outcome = if self.patches.are_on(&self, &rows).await? {
            self.commit_patches(&fence, all).await
        } else {
            self.commit(&fence, all, None).await
        };
        // The failed statement had no effect, and whole states fit whatever the rows have.
        if self.has_met_patch_conflict(&outcome) {
            let whole = column(all, |_| None);
            outcome = self.commit(&fence, all, Some(&whole)).await;
        }

        let refused = self.explained(&fence, outcome).await?;
        let refused = column(&refused, |index| all[*index as usize].row.key.clone());

        let mut written = all
            .iter()
            .map(|commit| &commit.row)
            .filter(|row| !refused.contains(&row.key));
        self.history.lock().handle_batch(&fence, written.clone());
        // Other nodes write claims too, so a state is the better witness.
        let state = written.clone().find(|row| is_state(&row.key.kind));
        if let Some(witness) = state.or_else(|| written.next()) {
            self.history.lock().handle_write(&fence, witness);
        }
        Ok(refused)
    }

    pub(crate) async fn replace(self, all: &[Replacement]) -> Result<Vec<Key>, BackendError> {
        let fence = self.history.lock().fence(self.lease)?;
        let old = column(all, |replacement| &replacement.old);
        let columns: Parameters<'_> = &[
            &column(all, |replacement| &*replacement.old.key.kind),
            &column(all, |replacement| &*replacement.old.key.key.0),
            &column(all, |replacement| replacement.old.version.cast_signed()),
            &column(all, |replacement| i64::from(replacement.old.format)),
            &column(all, |replacement| replacement.old.data.as_deref()),
            &column(all, |replacement| replacement.new.version.cast_signed()),
            &column(all, |replacement| i64::from(replacement.new.format)),
            &column(all, |replacement| {
                replacement.new.due.map(StoredTime::cast_signed)
            }),
            &column(all, |replacement| replacement.new.data.as_deref()),
            &column(&old, |row| large_state(row).map(head_of)),
        ];
        let rows = || {
            AuxiliaryWrites::of(
                all.iter()
                    .map(|replacement| (&replacement.new, replacement.auxiliary.as_deref())),
            )
        };
        let parameters = [&fence.parameters(), columns].concat();

        let frame = if self.patches.are_on(&self, &old).await? {
            &sql::REPLACE_WITH_BASES
        } else {
            &sql::REPLACE
        };
        let mut outcome = self.run(frame, &parameters, rows()).await;
        if self.has_met_patch_conflict(&outcome) {
            let frame = &sql::REPLACE_WITH_BASES;
            outcome = self.run(frame, &parameters, rows()).await;
        }

        let refused = self.explained(&fence, outcome).await?;
        Ok(column(&refused, |index| {
            all[*index as usize].old.key.clone()
        }))
    }

    /// Runs the statement of `frame` with the parts that `rows` need. Returns the indexes of the
    /// refused states.
    pub(crate) async fn run(
        self,
        frame: &Frame,
        parameters: Parameters<'_>,
        mut rows: AuxiliaryWrites<'_>,
    ) -> Result<Vec<i64>, BackendError> {
        if rows.has_rows() {
            self.access.check(self.channel).await?;
        } else if rows.has_deletions() && !self.access.admits_deletions(self.channel).await? {
            rows.forget_deletions();
        }

        let draft = rows.draft(frame);
        let mut parameters = parameters.to_vec();
        for values in &draft.values {
            parameters.push(&**values);
        }
        let statement = Statement {
            text: &draft.text,
            types: &draft.types,
        };

        // A statement also misses a message that is parked or retried while it runs.
        for _attempt in 0..ATTEMPTS_MAX {
            match self.access.run(&self, &statement, &parameters).await {
                Err(BackendError::BadData(cause)) if cause.contains(DISCARDED) => {}
                answer => return refused(&answer?),
            }
        }
        Err(BackendError::BadData(DISCARDED.into()))
    }

    /// Like [`commit`](Self::commit), with patches for all large states.
    async fn commit_patches(self, fence: &Fence, all: &[Commit]) -> Result<Vec<i64>, BackendError> {
        let mut patched = column(all, |commit| self.patches.prepare(&commit.row));
        let refused = self.commit(fence, all, Some(&patched)).await?;
        for index in &refused {
            patched[*index as usize] = None;
        }
        for (commit, patched) in all.iter().zip(patched) {
            if let Some(patched) = patched {
                self.patches.handle_write(&commit.row, patched);
            }
        }
        Ok(refused)
    }

    /// Writes commits, and returns the indexes of the refused ones. With `patched`, which has an entry
    /// for each commit, the store must have the column `base`.
    async fn commit(
        self,
        fence: &Fence,
        all: &[Commit],
        patched: Option<&[Option<Patched<'_>>]>,
    ) -> Result<Vec<i64>, BackendError> {
        debug_assert!(
            patched.is_none_or(|patched| patched.len() == all.len()),
            "patches are matched with commits by their position"
        );

        let mut data = column(all, |commit| commit.row.data.as_deref());
        let mut bases = Vec::new();
        for (data, patched) in data.iter_mut().zip(patched.unwrap_or_default()) {
            if let Some(patched) = patched {
                *data = Some(&patched.patch[..]);
            }
            bases.push(patched.as_ref().map(|patched| patched.new_base));
        }

        let columns: Parameters<'_> = &[
            &column(all, |commit| &*commit.row.key.kind),
            &column(all, |commit| &*commit.row.key.key.0),
            &column(all, |commit| commit.row.version.cast_signed()),
            &column(all, |commit| i64::from(commit.row.format)),
            &column(all, |commit| commit.row.due.map(StoredTime::cast_signed)),
            &data,
        ];
        let parameters = [&fence.parameters(), columns].concat();
        if patched.is_none() && self.has_only_states(all).await? {
            return refused(&Session::run(&self, &sql::WRITE, &parameters).await?);
        }

        let is_plain = column(all, |commit| commit.auxiliary.is_none());
        let mut parameters = [&parameters[..], &[&is_plain]].concat();
        let mut frame = &sql::COMMIT;
        if patched.is_some() {
            frame = &sql::COMMIT_WITH_BASES;
            parameters.push(&bases);
        }
        let rows = AuxiliaryWrites::of(
            all.iter()
                .map(|commit| (&commit.row, commit.auxiliary.as_deref())),
        );
        self.run(frame, &parameters, rows).await
    }

    /// Returns `true` if the commits change no auxiliary row.
    async fn has_only_states(self, all: &[Commit]) -> Result<bool, BackendError> {
        if all.iter().any(|commit| commit.auxiliary.is_some()) {
            return Ok(false);
        }
        let has_deletions = all.iter().any(|commit| is_deletion(&commit.row));
        Ok(!has_deletions || !self.access.admits_deletions(self.channel).await?)
    }

    /// Returns `true` if a write must be repeated with whole states, and remove their bases.
    fn has_met_patch_conflict(self, outcome: &Result<Vec<i64>, BackendError>) -> bool {
        match outcome {
            Ok(_) | Err(BackendError::Locked | BackendError::LeaseLost) => false,
            Err(BackendError::Unavailable(cause) | BackendError::BadData(cause)) => {
                self.patches.handle_failure();
                cause == sql::PATCH_CONFLICT
            }
        }
    }

    async fn explained(
        self,
        fence: &Fence,
        outcome: Result<Vec<i64>, BackendError>,
    ) -> Result<Vec<i64>, BackendError> {
        match outcome {
            Err(BackendError::LeaseLost) => Err(explain(self.channel, self.history, fence).await),
            outcome => outcome,
        }
    }
}

/// Returns `true` if a commit writes many rows, or large ones. The deletion of a state removes all its
/// timers.
fn is_large(commit: &Commit) -> bool {
    let Some(rows) = &commit.auxiliary else {
        return false;
    };
    let load = rows.load();
    is_deletion(&commit.row) || load.rows >= LARGE_ROWS || auxiliary::is_large(load.bytes)
}

fn refused(answer: &[tokio_postgres::Row]) -> Result<Vec<i64>, BackendError> {
    Ok(answer.first().ok_or(BackendError::LeaseLost)?.get(0))
}
