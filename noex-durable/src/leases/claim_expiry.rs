//! Deletes the free claims of dynamic children, because their ids may never be used again.
//!
//! The store purges a deleted row after a day, and its version with it. So one row, the *watermark*,
//! is raised to that version first, and the next claim of the same child continues above it.
//!
//! A node first reserves a missing claim with the version that every node would choose, and then
//! writes its epoch. Otherwise two nodes could read different watermarks, write consecutive
//! versions, and both succeed. The reservation is marked, so that after a crash between the two
//! writes, the next node also consults the watermark.
//!
//! A node relies on the version that it has released for only an hour, because the row may be
//! purged later. A deletion replaces only the row that was read, so it can't free a claim that was
//! taken again.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use noex_registry::HostName;
use tokio::time::{Instant, sleep};

use super::claim::RETRY_DELAY_MAX;
use super::lease::Lease;
use crate::backend::{
    BackendError, CLAIMS, Key, Replacement, Row, Scan, StateInfo, StoredRow, Version, read_row,
};

/// How often a node deletes the claims that it has released.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);

/// When a node scans for the claims that crashes and errors have left behind.
const FIRST_SCAN_DELAY: Duration = Duration::from_mins(1);
const SCAN_INTERVAL: Duration = Duration::from_hours(1);

/// The number of claims in one request.
const PAGE_SIZE: usize = 256;

/// How often a node tries to raise the watermark, before it leaves its claims to the next scan.
const RAISES_MAX: u32 = 10;

/// Returns the key of the watermark row. Its version is at least the epoch of every deleted claim.
pub(super) fn watermark_key() -> Key {
    Key::claim(b"\xfdexpired")
}

/// Returns `true` if `item` could ever have been the name of a dynamic child.
pub(super) fn may_expire(item: &str) -> bool {
    item.contains('/') && matches!(HostName::parse(item), HostName::Supervisor(_))
}

pub(crate) async fn expire_claims(lease: &Lease) -> Infallible {
    let mut next_scan = Instant::now() + FIRST_SCAN_DELAY;
    loop {
        lease.node.sleep_or_rest(EXPIRY_INTERVAL).await;
        let prefixes = lease.connection.expiring_prefixes.lock().clone();

        for prefix in &prefixes {
            let _the_next_scan_finds_the_rest = expire_released(lease, prefix).await;
        }
        if next_scan <= Instant::now() {
            for prefix in &prefixes {
                let _the_next_scan_finds_the_rest = expire_all(lease, prefix).await;
            }
            next_scan = Instant::now() + SCAN_INTERVAL;
        }
    }
}

/// Deletes the claims that this lease has released, and forgets their versions.
async fn expire_released(lease: &Lease, prefix: &str) -> Result<(), BackendError> {
    let keys = lease.with(|state| {
        state
            .released
            .extract_if(.., |item, _| item.starts_with(prefix))
            .map(|(item, _)| Key::claim(item.as_bytes()))
            .collect::<Vec<_>>()
    });
    for page in keys.unwrap_or_default().chunks(PAGE_SIZE) {
        expire(lease, page).await?;
    }
    Ok(())
}

async fn expire_all(lease: &Lease, prefix: &str) -> Result<(), BackendError> {
    let mut scan = Scan::first_states(CLAIMS.into(), PAGE_SIZE);
    scan.after = Some(StateInfo {
        key: prefix.as_bytes().into(),
        ..StateInfo::default()
    });
    loop {
        let mut page = lease.backend().scan(&scan).await?;
        page.retain(|claim| claim.key.0.starts_with(prefix.as_bytes()));
        if page.is_empty() {
            return Ok(());
        }
        let keys = Vec::from_iter(page.iter().map(|claim| Key::claim(&claim.key.0)));
        expire(lease, &keys).await?;
        scan.after = page.pop();
    }
}

/// Deletes those of the claims that are free. A claim that is taken meanwhile stays.
async fn expire(lease: &Lease, keys: &[Key]) -> Result<(), BackendError> {
    let claims = lease.backend().read(keys).await?;
    let mut deletions = Vec::new();
    for StoredRow { row, .. } in claims.into_iter().flatten().filter(is_free) {
        let deleted = Row::deleted(row.key.clone(), row.version.next());
        deletions.push(Replacement::new(row, deleted, None));
    }
    let Some(highest) = deletions.iter().map(|claim| claim.new.version).max() else {
        return Ok(());
    };

    raise_watermark(lease, highest).await?;
    let backend = lease.backend();
    let _taken_meanwhile = backend.replace(lease.number, deletions.into()).await?;
    Ok(())
}

/// Returns `true` if a claim is not deleted, and was released or has lost its lease.
fn is_free(claim: &StoredRow) -> bool {
    match &claim.row.data {
        Some(owner) => owner.is_empty() || claim.lease.is_none(),
        None => false,
    }
}

async fn raise_watermark(lease: &Lease, version: Version) -> Result<(), BackendError> {
    for _ in 0..RAISES_MAX {
        let old = read_row(lease.backend(), &watermark_key()).await?;
        if old.version >= version {
            return Ok(());
        }
        let new = Row::plain(watermark_key(), version, Some(Bytes::new()));
        let raise = Replacement::new(old, new, None);
        if raise.apply(lease.backend(), lease.number).await? {
            return Ok(());
        }
        // Either another node has raised it, or another client keeps the row locked.
        sleep(RETRY_DELAY_MAX).await;
    }
    Err(BackendError::Locked)
}
