//! Writes views without a commit of their server, so that a view that the store refuses ends none.

use std::sync::Arc;

use super::auxiliary::{AuxiliaryRows, View};
use super::{Backend, BackendError, LeaseId, Replacement, Row};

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
    /// Returns the replacement of `old` with `new`, which also stores `view`.
    pub(crate) fn with_view(old: Row, new: Row, view: Option<View>) -> Self {
        let auxiliary = view.map(|view| {
            Arc::new(AuxiliaryRows {
                view: Some(view),
                ..AuxiliaryRows::default()
            })
        });
        Self {
            old,
            new,
            auxiliary,
        }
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
