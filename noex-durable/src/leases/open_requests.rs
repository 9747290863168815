//! `OpenRequests`: since when a node has been waiting for answers of its store.

use std::time::Duration;

use noex_core::sorted::SortedMap;
use parking_lot::Mutex;
use tokio::time::Instant;

/// When each request without an outcome was first sent.
#[derive(Debug, Default)]
pub(super) struct OpenRequests(Mutex<Requests>);

#[derive(Debug, Default)]
struct Requests {
    sent: SortedMap<u64, Instant>,
    count: u64,
}

/// Keeps a request open until it is dropped.
pub(super) struct OpenRequest<'a> {
    requests: &'a OpenRequests,
    number: u64,
}

impl OpenRequests {
    pub(super) fn open(&self) -> OpenRequest<'_> {
        let mut requests = self.0.lock();
        let number = requests.count;
        requests.count += 1;
        requests.sent.insert(number, Instant::now());
        OpenRequest {
            requests: self,
            number,
        }
    }

    pub(super) fn longest_wait(&self) -> Duration {
        let oldest = self.0.lock().sent.values().next().copied();
        oldest.map_or(Duration::ZERO, |sent| sent.elapsed())
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        self.requests.0.lock().sent.remove(&self.number);
    }
}
