//! `Birth`: when an entity was created, so that it drops the results of a deleted predecessor's jobs.
//!
//! The birth is only stored if the key has the version of a deleted state, which is kept for a day.
//! It is a receipt under the key of the remnant, so it does not keep the key of an erased person,
//! and expires after 30 days.
//!
//! A result without a stamp is delivered, because release 0.1.9 stores none. So is any result if
//! the birth is missing or above the server's own stamp, as after a partial restore.

use std::sync::Weak;
use std::sync::atomic::Ordering;

use noex_gen_server::durable::Keeper;

use super::Record;
use super::collected::{Added, Collected};
use crate::backend::auxiliary::{Message, Receipt};
use crate::backend::{BackendError, Key, Version};
use crate::messages::Stamp;

/// What a running entity knows of its creation.
#[derive(Debug, Default)]
pub(super) struct Birth {
    /// An older job is that of a predecessor. `None` until it is needed.
    stamp: Option<Stamp>,
    /// The stamp of the first job that this server has enqueued. The birth is no later.
    first_job: Option<Stamp>,
    /// The row that the first commit of a state stores.
    unstored: Option<Box<(Key, Receipt)>>,
}

impl Collected {
    /// Adds the birth to the commit of a state, unless it is stored or need not be.
    pub(super) fn store_birth(&mut self) {
        if let Some(row) = self.birth.unstored.take() {
            self.add_single(Added::Reply, row.1.size(), |rows| rows.birth = Some(row));
        }
    }
}

/// Records that an entity starts without a state, so that all stored jobs are older.
pub(super) fn begin_life(record: &Record) {
    if !record.shared.has_jobs(&record.key().kind) {
        return;
    }
    record.shared.births.fetch_add(1, Ordering::Relaxed);
    let stamp = stamp_now(record);

    // A key has a version for a day after its deletion. The other keys get no row.
    let mut unstored = None;
    if record.version() > Version::NONE {
        let (key, _) = Stamp::place_of_birth(record.key());
        unstored = Some(Box::new((key, stamp.to_birth(record.now()))));
    }
    record.with_collected(|collected| {
        collected.birth.stamp = Some(stamp);
        collected.birth.unstored = unstored;
    });
}

/// Returns the stamp for a job that the running handler enqueues.
pub(super) fn stamp_of_job(record: &Record) -> Stamp {
    let stamp = stamp_now(record);
    record.with_collected(|collected| *collected.birth.first_job.get_or_insert(stamp))
}

/// Reads the birth of an entity, if a result in this `page` can be older.
pub(super) async fn read_birth(
    record: &Weak<Record>,
    page: &[Message],
) -> Result<(), BackendError> {
    let Some(oldest) = page.iter().filter_map(Stamp::of_result).min() else {
        return Ok(());
    };
    // The record must not be kept, because the next server of its key waits for its end.
    let Some(read) = record.upgrade().and_then(|record| ask(&record, oldest)) else {
        return Ok(());
    };
    let stored = read.await?.first().and_then(Stamp::of_birth);

    if let Some(record) = record.upgrade() {
        // After a partial restore, the epochs can be lower than the stored birth.
        let stored = stored.filter(|birth| *birth <= stamp_now(&record));
        let stamp = stored.unwrap_or(Stamp::MIN);
        record.with_collected(|collected| collected.birth.stamp = Some(stamp));
    }
    Ok(())
}

/// Returns `true` if `row` is certainly the result of a job that a deleted entity has enqueued.
pub(super) fn is_for_predecessor(record: &Record, row: &Message) -> bool {
    let Some(job) = Stamp::of_result(row) else {
        return false;
    };
    let birth = record.with_collected(|collected| collected.birth.stamp);
    birth.is_some_and(|birth| job < birth)
}

/// Begins to read the birth, unless it is known that the `job` is not older.
fn ask(
    record: &Record,
    job: Stamp,
) -> Option<impl Future<Output = Result<Vec<Receipt>, BackendError>> + use<>> {
    let is_known = record.with_collected(|Collected { birth, .. }| {
        birth.stamp.is_some() || birth.first_job.is_some_and(|first| first <= job)
    });
    if is_known {
        return None;
    }
    let place = Stamp::place_of_birth(record.key());
    Some(record.lease().reads.receipts.ask(place))
}

fn stamp_now(record: &Record) -> Stamp {
    let births = record.shared.births.load(Ordering::Relaxed);
    Stamp(record.epoch(), births)
}
