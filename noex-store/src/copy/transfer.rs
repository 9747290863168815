//! `Transfer`: the steps of a copy.

use std::fs;
use std::path::Path;

use noex_durable::backend::StoreError;

use super::auxiliary_rows;
use super::error::CopyError;
use super::reader::keys_of;
use super::source::{Epochs, Source};
use super::target::{Target, check_is_whole, deleted, is_copy};
use crate::file::{Snapshot, disk};
use crate::open::file_of;

/// The number of auxiliary rows between two reports.
const AUXILIARY_ROWS_PER_REPORT: u64 = 100_000;

/// How far a copy has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// What the copy is doing.
    pub step: Step,
    /// The number of states or rows that this step has handled.
    pub done: u64,
    /// The number of states in the source.
    pub total: u64,
}

/// A pass over the rows of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "only noex-cli uses it")]
pub enum Step {
    /// The states are written to the target.
    Copying,
    /// The receipts, messages, entries and views are written to the target. Their total is not known.
    CopyingAuxiliary,
    /// The states are read from both stores.
    Comparing,
}

/// Copies a store that no node uses to an empty one, and compares the two. The copy has the states,
/// the receipts, the messages and timers, the logs and the views. Returns the number of states.
///
/// # Errors
/// See [`CopyError`].
///
/// # Cancel safety
/// Nodes refuse a target that has only some states. A second call finishes the copy.
pub async fn copy(from: &str, to: &str, report: &dyn Fn(Progress)) -> Result<u64, CopyError> {
    check_are_different(from, to)?;
    run(Source::open_stopped(from).await?, to, report).await
}

/// Like [`copy`], from a file to a file. A node may use the source: the copy then has the states of
/// one moment after the start of this call.
///
/// # Errors
/// See [`CopyError`].
pub async fn backup(from: &str, to: &str, report: &dyn Fn(Progress)) -> Result<u64, CopyError> {
    let source = file_of(from).ok_or(CopyError::NotAFile)?;
    let target = file_of(to).ok_or(CopyError::NotAFile)?;
    check_are_different(from, to)?;

    let is_new = fs::symlink_metadata(&target).is_err();
    let mut outcome = Err(CopyError::NoRoom);
    if let Some(image) = Snapshot::of_image(&source, &target).map_err(CopyError::Source)? {
        outcome = run(Source::File(image.into()), to, report).await;
    }
    // Without the image, the target may have enough room.
    if matches!(outcome, Err(CopyError::NoRoom)) {
        outcome = async { run(Source::open_running(&source)?, to, report).await }.await;
    }

    if is_new && matches!(outcome, Err(CopyError::NoRoom | CopyError::Source(_))) {
        return_space(&source, &target).await;
    }
    outcome
}

/// Removes an unfinished backup from the disk of its source, because the node needs the space.
async fn return_space(source: &Path, target: &Path) {
    // Another process may have finished the backup, or still be writing it.
    if disk::are_on_one_disk(source, target)
        && let Ok(Some(backup)) = Snapshot::of_closed(target)
        && matches!(check_is_whole(&backup).await, Err(StoreError::Invalid(_)))
    {
        let _the_first_error_matters_more = fs::remove_file(target);
    }
}

/// Compares the paths of files, because the ids can't be compared while the source is locked.
fn check_are_different(from: &str, to: &str) -> Result<(), CopyError> {
    match [from, to].map(|url| fs::canonicalize(file_of(url)?).ok()) {
        [Some(from), Some(to)] if from == to => Err(CopyError::SameStore),
        _ => Ok(()),
    }
}

async fn run(source: Source, to: &str, report: &dyn Fn(Progress)) -> Result<u64, CopyError> {
    let copy = async {
        source.check_is_whole().await?;
        let target = Target::open(to, source.id()?).await?;
        let outcome = transfer(&source, &target, report).await;
        target.close().await;
        outcome
    };
    let outcome = Box::pin(copy).await;
    source.close().await;
    outcome
}

async fn transfer(
    source: &Source,
    target: &Target,
    report: &dyn Fn(Progress),
) -> Result<u64, CopyError> {
    // The mark comes before all that takes long, because nodes accept an empty store without it.
    let is_marked = target.mark().await?;
    let epochs = source.epochs().await?;
    let transfer = Transfer {
        source,
        target,
        total: source.reader().count_states().await?,
        report,
    };

    if is_marked {
        transfer.run(epochs).await?;
    } else if transfer.are_equal().await? {
        // An earlier run may have been killed after its last write.
        target
            .raise_epochs(epochs.highest, source.origin().await?)
            .await?;
    } else {
        return Err(CopyError::TargetHasStates);
    }
    Ok(transfer.total)
}

struct Transfer<'a> {
    source: &'a Source,
    target: &'a Target,
    total: u64,
    report: &'a dyn Fn(Progress),
}

impl Transfer<'_> {
    async fn run(&self, epochs: Epochs) -> Result<(), CopyError> {
        let source = self.source;
        let target = self.target;
        target.clear_auxiliary().await?;
        self.delete_surplus().await?;
        self.copy_states().await?;
        self.copy_auxiliary().await?;
        self.copy_shapes().await?;
        target
            .raise_epochs(epochs.highest, source.origin().await?)
            .await?;
        if !self.are_equal().await? {
            return Err(CopyError::Different);
        }
        source.check_is_unused().await?;
        // A node may have come and gone between two checks.
        if source.epochs().await? != epochs {
            return Err(CopyError::SourceInUse);
        }
        target.unmark().await
    }

    /// Deletes the states that an earlier run has copied, and that the source no longer has.
    async fn delete_surplus(&self) -> Result<(), CopyError> {
        let mut states = self.target.reader().states().await?;
        while let Some(mut rows) = states.next().await? {
            let kept = keys_of(&self.source.reader().read_existing(&keys_of(&rows)).await?);
            rows.retain(|row| !kept.contains(&row.key));
            let rows = rows.into_iter().map(deleted).collect();
            self.target.put(rows).await?;
        }
        Ok(())
    }

    async fn copy_states(&self) -> Result<(), CopyError> {
        let mut states = self.source.reader().states().await?;
        let mut done = 0;
        while let Some(rows) = states.next().await? {
            self.source.check_is_unused().await?;
            done += rows.len() as u64;
            self.target.put(rows).await?;
            self.report(Step::Copying, done);
        }
        Ok(())
    }

    async fn copy_auxiliary(&self) -> Result<(), CopyError> {
        let mut pages = self.source.auxiliary_rows();
        let mut done = 0;
        let mut reported = 0;
        while let Some(rows) = pages.next_page().await? {
            self.source.check_is_unused().await?;
            done += rows.len() as u64;
            self.target.put_auxiliary(rows).await?;
            if reported == 0 || done >= reported + AUXILIARY_ROWS_PER_REPORT {
                self.report(Step::CopyingAuxiliary, done);
                reported = done;
            }
        }
        if done > reported {
            self.report(Step::CopyingAuxiliary, done);
        }
        Ok(())
    }

    /// Makes the recorded shapes of the target those of the source. A node may have recorded some
    /// in a target that has no states.
    async fn copy_shapes(&self) -> Result<(), CopyError> {
        let source = self.source.reader();
        let target = self.target.reader();
        let keys = source.shape_keys().await?;
        let mut surplus = target.shape_keys().await?;
        surplus.retain(|key| !keys.contains(key));

        let mut rows = source.read_existing(&keys).await?;
        for row in target.read_existing(&surplus).await? {
            rows.push(deleted(row));
        }
        // A write needs sorted keys.
        rows.sort_by(|one, other| one.key.cmp(&other.key));
        self.target.put(rows).await
    }

    async fn are_equal(&self) -> Result<bool, CopyError> {
        Ok(self.are_states_equal().await? && self.are_auxiliary_rows_equal().await?)
    }

    async fn are_auxiliary_rows_equal(&self) -> Result<bool, CopyError> {
        let mut pages = self.source.auxiliary_rows();
        let mut copies = self.target.auxiliary_rows();
        while let Some(rows) = pages.next_page().await? {
            self.target.check_is_unused().await?;
            for row in &rows {
                let copy = copies.next().await?;
                if !copy.is_some_and(|copy| auxiliary_rows::is_copy(&copy, row)) {
                    return Ok(false);
                }
            }
        }
        Ok(copies.next().await?.is_none())
    }

    async fn are_states_equal(&self) -> Result<bool, CopyError> {
        if self.target.reader().count_states().await? != self.total {
            return Ok(false);
        }
        let mut states = self.source.reader().states().await?;
        let mut done = 0;
        while let Some(rows) = states.next().await? {
            self.target.check_is_unused().await?;
            let copies = self.target.reader().read(&keys_of(&rows)).await?;
            let mut pairs = copies.iter().zip(&rows);
            if !pairs.all(|(copy, row)| copy.as_ref().is_some_and(|copy| is_copy(copy, row))) {
                return Ok(false);
            }
            done += rows.len() as u64;
            self.report(Step::Comparing, done);
        }
        Ok(done == self.total)
    }

    fn report(&self, step: Step, done: u64) {
        let total = self.total;
        (self.report)(Progress { step, done, total });
    }
}
