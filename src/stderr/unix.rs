//! Tells whether a write to standard error would block.

use std::fs::File;
use std::io::{self, stderr};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::LazyLock;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::Errno;
use rustix::stdio::dup2_stderr;

/// A writable pipe takes this many bytes without blocking.
const PIPE_BUF: usize = if cfg!(target_os = "linux") {
    4_096
} else {
    512
};

static IS_FILE: LazyLock<bool> = LazyLock::new(|| {
    let metadata = duplicate().and_then(|stderr| File::from(stderr).metadata());
    metadata.is_ok_and(|metadata| metadata.is_file())
});

/// Returns how many bytes can be written after [`has_room`].
pub(super) fn write_size_max() -> usize {
    // Programs can append to the same file, so a line must remain one write there.
    if *IS_FILE { usize::MAX } else { PIPE_BUF }
}

/// Waits until a write would succeed or fail immediately. Returns `false` if it would still block.
pub(super) fn has_room(timeout: Duration) -> bool {
    let stderr = stderr();
    let timeout = Timespec::try_from(timeout).expect("the timeout is short");
    let ready = poll(&mut [PollFd::new(&stderr, PollFlags::OUT)], Some(&timeout));
    !matches!(ready, Ok(0) | Err(Errno::INTR))
}

/// Another process that shares standard error can change the mode at any time.
pub(crate) fn is_non_blocking() -> bool {
    fcntl_getfl(stderr()).is_ok_and(|flags| flags.contains(OFlags::NONBLOCK))
}

/// Discards what the program writes to standard error while `print` runs.
pub(super) fn muted<T>(print: impl FnOnce() -> T) -> T {
    let Ok(original) = mute() else {
        return print();
    };
    let outcome = print();
    let _stays_muted_otherwise = dup2_stderr(original);
    outcome
}

fn mute() -> io::Result<OwnedFd> {
    let original = duplicate()?;
    dup2_stderr(File::options().write(true).open("/dev/null")?)?;
    Ok(original)
}

fn duplicate() -> io::Result<OwnedFd> {
    stderr().as_fd().try_clone_to_owned()
}
