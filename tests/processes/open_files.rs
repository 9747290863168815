//! The limit of open files, which all tests of a binary share.

use rustix::process::{Resource, getrlimit, setrlimit};

/// The highest limit that all versions of macOS accept.
const LIMIT: u64 = 10_240;

/// Raises the limit for this process and its children. The default of macOS, 256, is too low for
/// several tests at the same time.
pub(crate) fn raise_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(LIMIT, |maximum| maximum.min(LIMIT));
    if limit.current.is_some_and(|current| current < wanted) {
        limit.current = Some(wanted);
        setrlimit(Resource::Nofile, limit).expect("it is below the hard limit");
    }
}
