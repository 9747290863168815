//! `EventLog`: which nodes reported each other up or down, and when.

use std::fmt;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use noex_testkit::TIMEOUT;

/// The events that all nodes reported, in the order in which they arrived.
#[derive(Default)]
pub(crate) struct EventLog {
    entries: Mutex<Vec<Entry>>,
    added: Condvar,
}

/// An event: the node of one host reported the node of another host up or down.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) at: Instant,
    pub(crate) reporter: usize,
    pub(crate) of: usize,
    /// `up`, or the reason of a `down`.
    pub(crate) what: String,
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} {}", self.reporter, self.of, self.what)
    }
}

impl EventLog {
    pub(crate) fn add(&self, entry: Entry) {
        self.lock().push(entry);
        self.added.notify_all();
    }

    /// Removes the events of a node that is about to start again.
    pub(crate) fn clear(&self, reporter: usize) {
        self.lock().retain(|entry| entry.reporter != reporter);
    }

    /// Waits until `condition` accepts the events, but not longer than [`TIMEOUT`].
    ///
    /// # Panics
    /// If `condition` does not accept them in time.
    pub(crate) fn wait_until(&self, what: &str, condition: impl Fn(&[Entry]) -> bool) {
        let is_not = |entries: &mut Vec<Entry>| !condition(entries);
        let waited = self.added.wait_timeout_while(self.lock(), TIMEOUT, is_not);
        let (entries, waited) = waited.unwrap_or_else(PoisonError::into_inner);
        let reported = entries.clone();
        drop(entries);
        assert!(
            !waited.timed_out(),
            "timed out: {what}; events: {reported:?}"
        );
    }

    /// Waits for `time`, and checks that no event arrives.
    ///
    /// # Panics
    /// If there is an event.
    pub(crate) fn expect_none_for(&self, time: Duration) {
        let reported = self.next_within(time);
        assert!(reported.is_empty(), "unexpected events: {reported:?}");
    }

    /// Waits until there is an event, or until `time` is over. Returns the new events.
    pub(crate) fn next_within(&self, time: Duration) -> Vec<Entry> {
        let entries = self.lock();
        let before = entries.len();
        let is_quiet = |entries: &mut Vec<Entry>| entries.len() == before;
        let waited = self.added.wait_timeout_while(entries, time, is_quiet);
        let (entries, _) = waited.unwrap_or_else(PoisonError::into_inner);
        entries[before..].to_vec()
    }

    /// Returns all events since this instant.
    pub(crate) fn since(&self, instant: Instant) -> Vec<Entry> {
        let entries = self.lock();
        let late = entries.iter().filter(|entry| entry.at >= instant);
        late.cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
