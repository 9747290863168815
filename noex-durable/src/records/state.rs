//! Pure: `RecordState`, which decides whether a handler needs a commit, and what is in it.
//!
//! ```text
//!   end_handler ──► needs_commit ──► draft ──► handle_queued ──► handle_stored
//!        │               │                                  └──► handle_refused
//!        └───────────────┴──► nothing has changed
//! ```
//!
//! A server goes on to its next handler after `handle_queued`, so several versions can be on their
//! way. Times are in milliseconds since 1970.

use std::mem;
use std::sync::Arc;

use noex_core::codec::Unchecked;
use noex_gen_server::moving::cause_of;
use noex_gen_server::versions::{Carrier, EncodedState, Storable};

use super::alarm::Alarm;
use super::collected::Collected;
use super::last_row::LastRow;
use super::post::Post;
use super::progress::{DueWork, Progress, WorkStatus};
use super::unconfirmed_casts::UnconfirmedCasts;
use crate::backend::auxiliary::{AuxiliaryRows, Load};
use crate::backend::{Commit, Key, Row, StoredTime, Version};
use crate::messages::Intake;

/// What one running server has stored, and what it has yet to store.
pub(super) struct RecordState {
    /// The version of the last row that was read or queued, or 0.
    queued: Version,
    /// The last version that the store has confirmed.
    stored: Version,
    last_row: LastRow,
    /// Exists for as long as the row has fields of a later release.
    carrier: Option<Box<Carrier>>,
    /// The time of the alarm in the last row.
    last_alarm: Option<StoredTime>,
    alarm: Alarm,
    access: Access,
    fate: Fate,
    progress: Progress,
    casts: UnconfirmedCasts,
    /// Exists from the first auxiliary row on.
    collected: Option<Box<Collected>>,
    /// Exists from the first message, timer or wake-up on.
    post: Option<Box<Post>>,
}

/// What the running handler does to the state.
///
/// | from | `set_read_only` | `delete` | `end_handler` |
/// |---|---|---|---|
/// | `Write` | `Read` | `Delete` | |
/// | `Read` | | `Delete` | `Write` |
/// | `Delete` | | | |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    Write,
    Read,
    Delete,
}

/// How a server has ended, with the cause that is stored for a message that it has failed on.
///
/// | from | `handle_failed` | `handle_refused` |
/// |---|---|---|
/// | `Healthy` | `Failed` | `Refused` |
/// | `Failed` | | `Refused` |
/// | `Refused` | | `Refused` |
#[derive(Debug, Clone, PartialEq, Eq)]
enum Fate {
    /// It runs, has stopped in an orderly way, or was killed.
    Healthy,
    Failed(Box<str>),
    /// The store has refused a commit.
    Refused(Box<str>),
}

/// The state of a server at the time of a commit.
pub(super) struct Snapshot<'a> {
    pub(super) value: &'a dyn Storable,
    /// The value in its own format.
    pub(super) data: Unchecked,
    pub(super) hash: u64,
}

/// What must be remembered of a commit once it is queued.
pub(super) struct Drafted {
    hash: Option<u64>,
    alarm: Option<StoredTime>,
    rows: Option<(Arc<AuxiliaryRows>, Load)>,
}

/// What is left when a server has ended, and all its writes have an outcome.
pub(crate) struct Remains {
    /// The last version that the store has confirmed.
    pub(crate) stored: Version,
    /// Whether the store has refused a commit with auxiliary rows.
    pub(crate) is_refused: bool,
    /// Why the server has ended.
    pub(crate) cause: Option<Box<str>>,
}

impl RecordState {
    /// Creates the record of a key that has a row with this `version`, or 0 if it has none.
    pub(super) fn new(version: Version) -> Self {
        Self {
            queued: version,
            stored: version,
            last_row: LastRow::NoState,
            carrier: None,
            last_alarm: None,
            alarm: Alarm::Off,
            access: Access::Write,
            fate: Fate::Healthy,
            progress: Progress::Starting,
            casts: UnconfirmedCasts::default(),
            collected: None,
            post: None,
        }
    }

    /// Records the state and the alarm of that row.
    pub(super) fn handle_loaded(&mut self, last_row: LastRow, alarm: Option<StoredTime>) {
        self.last_row = last_row;
        self.last_alarm = alarm;
        self.alarm = Alarm::new(alarm);
    }

    pub(super) fn carry(&mut self, carrier: Carrier) {
        self.carrier = Some(Box::new(carrier));
    }

    pub(super) const fn set_alarm(&mut self, due: Option<StoredTime>) {
        self.alarm = Alarm::new(due);
    }

    /// Returns `true` if the server has to handle its alarm `now`.
    pub(super) fn ring(&mut self, now: StoredTime) -> bool {
        let is_due = self.alarm.ring(now);
        if is_due {
            self.progress.ring();
        }
        is_due
    }

    pub(super) const fn set_read_only(&mut self) {
        if let Access::Write = self.access {
            self.access = Access::Read;
        }
    }

    pub(super) const fn begin_cast(&mut self) {
        self.casts.begin_cast();
    }

    /// Records that a handler has ended, and has queued its commit if it needs one. Returns the
    /// [version](Self::version) that its effects wait for.
    pub(super) fn handle_saved(&mut self) -> Version {
        self.casts.end_handler(self.stored == self.queued);
        self.queued
    }

    pub(super) const fn delete(&mut self) {
        self.access = Access::Delete;
    }

    /// Returns the auxiliary rows that are not stored yet. From then on, the commits of this server
    /// must follow the stored version exactly.
    pub(super) fn collected(&mut self) -> &mut Collected {
        self.collected.get_or_insert_default()
    }

    /// Returns what the server knows of its messages and timers.
    pub(super) fn post(&mut self) -> &mut Post {
        self.post
            .get_or_insert_with(|| Box::new(Post::new(self.queued, self.stored)))
    }

    /// Like [`post`](Self::post), if the server has had a message, a timer or a wake-up.
    pub(super) fn existing_post(&mut self) -> Option<&mut Post> {
        self.post.as_deref_mut()
    }

    /// Ends the running handler. Returns `false` if it is known without a [`Snapshot`] that nothing
    /// has changed.
    pub(super) fn end_handler(&mut self) -> bool {
        self.alarm.end_handler();
        self.progress.end_handler();
        if let Some(post) = &mut self.post {
            post.end_handler();
        }
        match self.access {
            Access::Write | Access::Delete => true,
            Access::Read => {
                self.access = Access::Write;
                self.alarm.to_store() != self.last_alarm || self.is_outdated()
            }
        }
    }

    /// Returns the commit of a state, or of its deletion.
    ///
    /// # Errors
    /// Why the commit can't be stored.
    pub(super) fn draft(
        &mut self,
        key: &Key,
        snapshot: Option<Snapshot<'_>>,
    ) -> Result<(Commit, Drafted), String> {
        let hash = snapshot.as_ref().map(|snapshot| snapshot.hash);
        if let Some(collected) = &mut self.collected {
            let value = snapshot.as_ref().map(|snapshot| snapshot.value);
            collected.complete_history(value, hash != self.last_row.hash());
        }

        let mut row = Row::deleted(key.clone(), self.queued.next());
        if let Some(snapshot) = snapshot {
            let EncodedState { format, data } = self.encode_row(snapshot)?;
            row.format = format;
            row.data = Some(data);
            row.due = self.alarm.to_store();
        }

        let mut drafted = Drafted {
            hash,
            alarm: row.due,
            rows: None,
        };
        let mut commit = Commit::from(row);
        if let Some(collected) = &mut self.collected {
            let (mut rows, load) = collected.take()?;
            if commit.row.data.is_none() {
                rows.delete_state();
            }
            let rows = Arc::new(rows);
            commit.auxiliary = Some(Arc::clone(&rows));
            drafted.rows = Some((rows, load));
        }
        Ok((commit, drafted))
    }

    /// Records that a commit is queued. If it has replaced one in the queue, it has its `version`.
    pub(super) fn handle_queued(&mut self, version: Version, drafted: Drafted) {
        if version != self.queued {
            self.casts.handle_queued();
        }
        self.queued = version;
        self.last_row.handle_commit(drafted.hash);
        self.last_alarm = drafted.alarm;
        if let Some(post) = &mut self.post {
            let rows = drafted.rows.as_ref().map(|(rows, _)| &**rows);
            post.handle_queued(version, rows);
        }
        if let Some((rows, load)) = drafted.rows {
            self.collected().queue(version, rows, load);
        }
    }

    /// Records that the store has confirmed `version`. The post is told separately.
    pub(super) fn handle_stored(&mut self, version: Version) {
        self.stored = version;
        self.casts
            .handle_stored(self.queued.get().saturating_sub(version.get()));
        if let Some(collected) = &mut self.collected {
            collected.stored(version);
        }
    }

    /// Records that the store has refused a commit. Returns `true` if that has a message in it.
    pub(super) fn handle_refused(&mut self, reason: &str) -> bool {
        self.fate = Fate::Refused(format!("its commit was refused: {reason}").into());
        self.intake().is_some_and(Intake::is_committing)
    }

    /// Records that the server has failed. Returns `true` if it was handling a message.
    pub(super) fn handle_failed(&mut self, cause: &impl ToString) -> bool {
        let Some(post) = &self.post else {
            return false;
        };
        if self.fate == Fate::Healthy {
            self.fate = Fate::Failed(cause.to_string().into());
        }
        post.intake.is_handling()
    }

    pub(super) fn take_remains(&mut self) -> Remains {
        let (is_refused, cause) = match mem::replace(&mut self.fate, Fate::Healthy) {
            Fate::Healthy => (false, None),
            Fate::Failed(cause) => (false, Some(cause)),
            Fate::Refused(cause) => (self.collected.is_some(), Some(cause)),
        };
        Remains {
            stored: self.stored,
            is_refused,
            cause,
        }
    }

    pub(super) const fn take_post(&mut self) -> Option<Box<Post>> {
        self.post.take()
    }

    /// Returns `true` if this state, or its deletion, differs from the last row.
    pub(super) fn needs_commit(&self, snapshot: Option<&Snapshot<'_>>) -> bool {
        let is_changed = match snapshot {
            Some(snapshot) => !self.is_stored(snapshot) || self.alarm.to_store() != self.last_alarm,
            None => self.last_row != LastRow::NoState,
        };
        is_changed || self.is_outdated()
    }

    /// Returns `true` if the last row has this state.
    pub(super) fn is_stored(&self, snapshot: &Snapshot<'_>) -> bool {
        Some(snapshot.hash) == self.last_row.hash()
    }

    /// Returns `true` if the running handler has changed more than the value of the state.
    pub(super) fn has_other_changes(&self) -> bool {
        self.has_new_rows() || self.is_deleted() || self.alarm.to_store() != self.last_alarm
    }

    pub(super) const fn is_read_only(&self) -> bool {
        matches!(self.access, Access::Read)
    }

    /// Returns `true` if all commits must be stored before the next handler.
    pub(super) fn awaits_commits(&self) -> bool {
        let is_retrying = self.intake().is_some_and(Intake::is_retrying);
        let has_room = self.existing_collected().is_none_or(Collected::has_room);
        is_retrying || !has_room
    }

    pub(super) fn intake(&self) -> Option<&Intake> {
        self.post.as_ref().map(|post| &post.intake)
    }

    /// Like [`collected`](Self::collected), if the server has had an auxiliary row.
    pub(super) fn existing_collected(&self) -> Option<&Collected> {
        self.collected.as_deref()
    }

    /// Returns the version of the last row that was read or queued, or 0.
    pub(super) const fn version(&self) -> Version {
        self.queued
    }

    /// Returns the time of an alarm that has yet to ring.
    pub(super) const fn alarm(&self) -> Option<StoredTime> {
        self.alarm.pending()
    }

    /// Returns how far the server has come with the `work` for which it was started.
    pub(super) fn status_of(&self, work: DueWork, now: StoredTime) -> WorkStatus {
        let is_pending = match (self.progress, work) {
            (Progress::Starting, _) => return WorkStatus::Loading,
            (Progress::Started, DueWork::Alarm(due)) => self.last_alarm == Some(due),
            (Progress::FirstAlarm, DueWork::Alarm(_)) => true,
            (Progress::PastFirstAlarm, DueWork::Alarm(_)) => false,
            (_, DueWork::Messages(due)) => {
                now < due || self.intake().is_some_and(Intake::is_at_first_row)
            }
        };
        if is_pending {
            WorkStatus::Pending
        } else {
            WorkStatus::Done
        }
    }

    pub(super) fn unconfirmed_casts(&self) -> u64 {
        self.casts.count()
    }

    pub(super) const fn is_deleted(&self) -> bool {
        matches!(self.access, Access::Delete)
    }

    /// Returns `true` if there must be a commit, even if the state has not changed.
    fn is_outdated(&self) -> bool {
        self.last_row.is_outdated() || self.has_new_rows()
    }

    fn has_new_rows(&self) -> bool {
        self.existing_collected()
            .is_some_and(Collected::has_changes)
    }

    fn encode_row(&mut self, snapshot: Snapshot<'_>) -> Result<EncodedState, String> {
        if let Some(preserved) = self.last_row.preserved(snapshot.hash) {
            return Ok(preserved.clone());
        }
        let row = match &mut self.carrier {
            Some(carrier) => carrier.store(snapshot.value, snapshot.data),
            None => snapshot.value.to_store(snapshot.data),
        };
        self.carrier.take_if(|carrier| carrier.is_empty());
        row.map_err(|error| format!("it could not be loaded again: {}", cause_of(&error)))
    }
}

#[cfg(test)]
#[path = "state_tests.rs"]
mod tests;
