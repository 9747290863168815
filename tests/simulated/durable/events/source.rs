//! `Source`: numbered records, which the servers of a test read. All its nodes run on one thread.

use std::cell::RefCell;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Default)]
pub(super) struct Source {
    /// The records from 1 to this number exist.
    pub(super) last: watch::Sender<u64>,
    /// The handler panics when it gets the record with this number.
    pub(super) bad: Option<u64>,
    /// Whether the wait for a record panics.
    pub(super) is_broken: bool,
    pub(super) handler_time: Duration,
    /// Whether each handler casts to its own server.
    pub(super) has_echo: bool,
    /// The number of tasks that each handler starts.
    pub(super) tasks: usize,
    /// When the source was opened.
    pub(super) opened: Vec<Instant>,
    /// The number of handlers that have run.
    pub(super) handled: u64,
    pub(super) acknowledged: u64,
    /// Whether records are acknowledged before their commits, which is a bug.
    pub(super) is_hasty: bool,
}

thread_local! {
    static SOURCE: RefCell<Source> = RefCell::default();
}

pub(super) fn with<T>(work: impl FnOnce(&mut Source) -> T) -> T {
    SOURCE.with_borrow_mut(work)
}

pub(super) fn publish(count: u64) {
    with(|source| source.last.send_modify(|last| *last += count));
}

pub(super) fn starts() -> usize {
    with(|source| source.opened.len())
}

/// A connection to the source.
#[derive(Default)]
pub(super) struct Reader(u64);

impl Reader {
    pub(super) fn after(position: u64) -> Self {
        with(|source| source.opened.push(Instant::now()));
        Self(position)
    }

    pub(super) async fn next(&mut self) -> u64 {
        assert!(!with(|source| source.is_broken), "the source is broken");
        let mut last = with(|source| source.last.subscribe());
        last.wait_for(|last| *last > self.0).await.unwrap();
        self.0 += 1;
        self.0
    }
}
