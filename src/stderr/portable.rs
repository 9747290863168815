//! For systems that can't tell whether a write would block. There, the shutdown timer ends a
//! program that waits for standard error.

use std::time::Duration;

pub(super) const fn write_size_max() -> usize {
    usize::MAX
}

pub(super) const fn has_room(_timeout: Duration) -> bool {
    true
}

pub(crate) const fn is_non_blocking() -> bool {
    false
}

pub(super) fn muted<T>(print: impl FnOnce() -> T) -> T {
    print()
}
