//! The requests that read and change [`Controls`](super::Controls).

use crate::backend::{Backend, BackendError, Key, LeaseId, Replacement, Row, Version};

/// Returns the row of the controls for the jobs of this `kind`. It has no data if none is stored.
pub(crate) async fn read_controls(backend: &dyn Backend, kind: &str) -> Result<Row, BackendError> {
    let keys = [Key::job_controls(kind)];
    let stored = backend.read(&keys).await?.pop().flatten();
    let [key] = keys;
    Ok(stored.map_or_else(|| Row::deleted(key, Version::NONE), |stored| stored.row))
}

/// Returns `false`, and changes nothing, if the store has another row than `old`.
pub(crate) async fn write_controls(
    backend: &dyn Backend,
    lease: LeaseId,
    old: Row,
    new: Row,
) -> Result<bool, BackendError> {
    // Only the first queue creates the row. A write can't tell two writers of one node apart.
    let refused = if old.data.is_none() {
        backend.write(lease, [new.into()].into()).await?
    } else {
        let replacement = Replacement::with_view(old, new, None);
        backend.replace(lease, [replacement].into()).await?
    };
    Ok(refused.is_empty())
}
