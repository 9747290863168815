//! Pure: `Residents`, the attempts that a queue counts although it has moved away from them.
//!
//! No job begins in the round that puts a resident back among the waiting jobs, or under
//! `limit = 1`, the next job would run between two steps of an older one. None begins while a
//! resident has no row either, because its key is unknown. The updates of a parked resident are
//! still applied, so that a step that has returned does not run again.
//!
//! A queue treats a damaged list as empty, and starts the jobs again. The limits can be exceeded
//! until the residence has read the list and interrupted its attempts, and the steps in unread
//! updates run again.
//!
//! `docs/design/jobs.md` has the rules.

use std::mem;
use std::time::Duration;

use bytes::Bytes;
use noex_core::sorted::{SortedMap, SortedSet};
use noex_gen_server::durable::JobId;

use crate::backend::StoredTime;
use crate::jobs::rows::{ResidenceId, Resident};

/// How often a queue reads the updates of its residents, and a residence reads their list.
pub(crate) const RESIDENTS_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(crate) struct Residents {
    by_job: SortedMap<JobId, Resident>,
    /// Whether the list must be stored, even if no row changes.
    is_changed: bool,
    /// When the last read has begun. `None` if the next one is due at once.
    read_at: Option<StoredTime>,
}

impl Residents {
    /// Takes the list that an earlier queue has stored.
    pub(super) fn new(stored: Vec<Resident>) -> Self {
        let by_job = stored.into_iter().map(|resident| (resident.job, resident));
        Self {
            by_job: by_job.collect(),
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, resident: Resident) {
        self.by_job.insert(resident.job, resident);
        self.is_changed = true;
    }

    pub(super) fn remove(&mut self, id: JobId) {
        self.is_changed |= self.by_job.remove(&id).is_some();
    }

    /// Marks the attempt of this job, if it is a resident.
    pub(super) fn interrupt(&mut self, id: JobId) {
        if let Some(resident) = self.by_job.get_mut(&id)
            && !resident.is_interrupted
        {
            resident.is_interrupted = true;
            self.is_changed = true;
        }
    }

    /// The commit of the step that has made the series longer also stores the list.
    pub(super) fn set_series_rows(&mut self, id: JobId, rows: u32) {
        if let Some(resident) = self.by_job.get_mut(&id) {
            resident.series_rows = rows;
        }
    }

    /// Returns `true`, once, if the list must be stored.
    pub(super) fn poll_change(&mut self) -> bool {
        mem::take(&mut self.is_changed)
    }

    /// Returns the residences, if their claims and the next update must be read now.
    pub(super) fn poll_read(&mut self, now: StoredTime) -> Option<Vec<ResidenceId>> {
        let is_recent = |time: StoredTime| now.abs_diff(time) < RESIDENTS_INTERVAL;
        if self.is_empty() || self.read_at.is_some_and(is_recent) {
            return None;
        }
        self.read_at = Some(now);
        let residences = SortedSet::from_iter(self.iter().map(|resident| resident.residence));
        Some(Vec::from_iter(residences))
    }

    /// Records that another update may follow the one that was read.
    pub(super) const fn expect_more(&mut self) {
        self.read_at = None;
    }

    pub(super) fn poll_timeout(&self) -> Option<StoredTime> {
        if self.is_empty() {
            return None;
        }
        Some(self.read_at.unwrap_or(StoredTime::ZERO) + RESIDENTS_INTERVAL)
    }

    pub(super) fn get(&self, id: JobId) -> Option<&Resident> {
        self.by_job.get(&id)
    }

    pub(super) fn contains(&self, id: JobId) -> bool {
        self.by_job.contains_key(&id)
    }

    pub(super) fn len(&self) -> usize {
        self.by_job.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_job.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Resident> {
        self.by_job.values()
    }

    /// Returns the state of the queue, which each of its commits stores.
    pub(crate) fn encode(&self) -> Bytes {
        Resident::encode_all(&Vec::from_iter(self.iter()))
    }
}
