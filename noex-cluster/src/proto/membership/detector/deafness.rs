//! Pure: `Deafness`, which detects that this node loses most of its incoming packets.

use crate::proto::membership::context::Context;

/// Detects that this node keeps missing most of its subjects, although no other node misses them. A
/// partition looks the same at first, until other nodes confirm it.
#[derive(Debug, Default)]
pub(super) struct Deafness {
    /// Rises by one in each heartbeat interval in which most subjects are missing, up to twice the
    /// miss threshold. Otherwise it drops by one, or to 0 if no subject is missing.
    score: u32,
}

impl Deafness {
    /// Records how many subjects only this node misses. Called once in each heartbeat interval.
    pub(super) fn record(&mut self, missing: usize, cx: &Context) {
        self.score = if missing > cx.rules.observers / 2 {
            (self.score + 1).min(2 * cx.rules.miss_threshold)
        } else if missing > 0 {
            self.score.saturating_sub(1)
        } else {
            0
        };
    }

    pub(super) const fn is_deaf(&self, cx: &Context) -> bool {
        self.score > cx.rules.miss_threshold
    }
}
