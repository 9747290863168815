//! Pure: what the deletion of a state does to the numbers of its log.

/// Returns the number at which a log goes on after its deletion, if `next` was its next number.
/// Returns `None` if the log has never had an entry.
///
/// One number is left out. So each follower is below the new beginning, and is told, even if it has
/// seen all entries.
pub(crate) const fn first_after_deletion(next: u64) -> Option<u64> {
    if next > 1 { Some(next + 1) } else { None }
}
