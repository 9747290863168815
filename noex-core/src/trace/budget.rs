//! `BaggageBudget`: the limit on the memory for the baggage of waiting messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::TraceContext;

/// The most bytes of baggage and `tracestate` in one queue. Flow control does not count them, so
/// further messages go on without them.
pub const BAGGAGE_QUEUED_MAX: usize = 16 << 20;

/// Keeps the baggage and the `tracestate` of the messages in one queue within
/// [`BAGGAGE_QUEUED_MAX`].
#[derive(Debug, Default)]
pub struct BaggageBudget {
    used: Arc<AtomicUsize>,
    /// The last context that was kept. Consecutive messages often have the same baggage.
    last: Option<TraceContext>,
}

impl BaggageBudget {
    /// Counts the baggage of a received message until it is freed, or removes it if there is no
    /// room. If it is equal to that of the last message, both share it.
    pub fn keep(&mut self, trace: &mut Option<TraceContext>) {
        let Some(new) = trace else {
            return;
        };
        if new.counted_size() == 0 {
            return;
        }
        if self.last.as_ref().is_some_and(|last| new.share(last)) {
            return;
        }
        if let Some(charge) = self.charge(new) {
            new.set_charge(charge);
            self.last = Some(new.clone());
        }
    }

    /// Counts a copy of the baggage until the result is dropped, or removes the baggage from
    /// `trace` if there is no room.
    pub fn charge(&mut self, trace: &mut TraceContext) -> Option<BaggageCharge> {
        let size = trace.counted_size();
        if size == 0 {
            return None;
        }
        if self.used.load(Ordering::Relaxed) + size > BAGGAGE_QUEUED_MAX {
            trace.remove_baggage();
            return None;
        }
        self.used.fetch_add(size, Ordering::Relaxed);
        Some(BaggageCharge {
            used: Arc::clone(&self.used),
            size,
        })
    }
}

/// A part of a [`BaggageBudget`]. Dropping it gives that part back.
#[derive(Debug)]
pub struct BaggageCharge {
    used: Arc<AtomicUsize>,
    size: usize,
}

impl Drop for BaggageCharge {
    fn drop(&mut self) {
        self.used.fetch_sub(self.size, Ordering::Relaxed);
    }
}
