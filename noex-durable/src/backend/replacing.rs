//! Reads and replaces rows without a commit of their server. Views are written this way, so that a
//! view that the store refuses ends no server.

use std::sync::Arc;

use super::auxiliary::{AuxiliaryRows, View};
use super::{Backend, BackendError, Commit, Key, LeaseId, Replacement, Row, Version};

/// What became of a [`Replacement`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Replaced {
    Done,
    /// The row has changed since it was read.
    Changed,
    /// The store has refused the view for this reason. The row was replaced with the view `null`.
    WithoutView(String),
    /// The store has refused the row with the view `null` too.
    Refused(String),
}

impl Replacement {
    pub(crate) fn new(old: Row, new: Row, rows: Option<AuxiliaryRows>) -> Self {
        Self {
            old,
            new,
            auxiliary: rows.map(Arc::new),
        }
    }

    /// Returns the replacement of `old` with `new`, which also stores `view`.
    pub(crate) fn with_view(old: Row, new: Row, view: Option<View>) -> Self {
        let rows = view.map(|view| AuxiliaryRows {
            view: Some(view),
            ..AuxiliaryRows::default()
        });
        Self::new(old, new, rows)
    }

    /// Stores the new row, even if the old one has no data. Returns `false` if the row has changed
    /// since it was read.
    pub(crate) async fn apply(
        self,
        backend: &dyn Backend,
        lease: LeaseId,
    ) -> Result<bool, BackendError> {
        // A write can't tell two writers of one node apart, so it is only for rows without data.
        let refused = if self.old.data.is_some() {
            backend.replace(lease, [self].into()).await?
        } else {
            let commit = Commit {
                row: self.new,
                auxiliary: self.auxiliary,
            };
            backend.write(lease, [commit].into()).await?
        };
        Ok(refused.is_empty())
    }
}

/// Reads one row. A row that does not exist has no data, and [`Version::NONE`].
pub(crate) async fn read_row(backend: &dyn Backend, key: &Key) -> Result<Row, BackendError> {
    match backend.read(std::slice::from_ref(key)).await?.pop() {
        Some(Some(stored)) => Ok(stored.row),
        Some(None) | None => Ok(Row::deleted(key.clone(), Version::NONE)),
    }
}

/// Like [`Backend::replace`], with an outcome for each row. It does not fail with `BadData`.
pub(crate) async fn replace_all(
    backend: &dyn Backend,
    lease: LeaseId,
    all: &[Replacement],
) -> Result<Vec<Replaced>, BackendError> {
    let mut parts = vec![all];
    let mut outcomes = Vec::new();
    while let Some(part) = parts.pop()
        && !part.is_empty()
    {
        match (backend.replace(lease, part.into()).await, part) {
            (Ok(changed), _) => {
                for replacement in part {
                    if changed.contains(&replacement.old.key) {
                        outcomes.push(Replaced::Changed);
                    } else {
                        outcomes.push(Replaced::Done);
                    }
                }
            }
            (Err(BackendError::BadData(cause)), [only]) if only.auxiliary.is_none() => {
                outcomes.push(Replaced::Refused(cause));
            }
            (Err(BackendError::BadData(cause)), [Replacement { old, new, .. }]) => {
                let null = Replacement::with_view(old.clone(), new.clone(), Some(View::null()));
                match backend.replace(lease, [null].into()).await {
                    Ok(changed) if !changed.is_empty() => outcomes.push(Replaced::Changed),
                    Ok(_) => outcomes.push(Replaced::WithoutView(cause)),
                    Err(BackendError::BadData(_)) => outcomes.push(Replaced::Refused(cause)),
                    Err(error) => return Err(error),
                }
            }
            (Err(BackendError::BadData(_)), _) => {
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second, first]);
            }
            (Err(error), _) => return Err(error),
        }
    }
    Ok(outcomes)
}
