//! Buffers the casts of children that keep failing to start.
//!
//! These casts give back their flow control credit, so that they slow no sender. This buffer limits
//! them instead, for all children of a node together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use noex_core::LocalNode;
use noex_gen_server::ending::Seat;

const BYTES_MAX: usize = 16 << 20;

/// What a cast counts for besides its size.
const OVERHEAD: usize = 128;

#[derive(Debug, Default)]
struct Buffer(AtomicUsize);

/// The part of the buffer that the casts of one child take, until this is dropped.
#[derive(Debug)]
pub(super) struct BufferedCasts {
    buffer: Arc<Buffer>,
    size: usize,
}

impl BufferedCasts {
    /// Counts the messages in `seats` for the buffer. Returns `None` if they don't fit.
    pub(super) fn new(node: &LocalNode, seats: &[Seat]) -> Option<Self> {
        let mut size = 0;
        for seat in seats {
            for mail in &mut seat.lock().mail {
                size += mail.size() + mail.baggage_size() + OVERHEAD;
                mail.release_credit();
            }
        }
        let buffer = node.extension_or_default::<Buffer>();
        let others = buffer.0.fetch_add(size, Ordering::Relaxed);
        let casts = Self { buffer, size };
        (others + size <= BYTES_MAX).then_some(casts)
    }
}

impl Drop for BufferedCasts {
    fn drop(&mut self) {
        self.buffer.0.fetch_sub(self.size, Ordering::Relaxed);
    }
}
