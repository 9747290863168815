//! Pure: `Progress`, how far a server has come with the messages from before its stop.

/// The counts of a mailbox at one moment.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) taken: u64,
    pub(super) queued: u64,
    /// Whether the process is in the handler of the last item that it has taken.
    pub(super) is_handling: bool,
}

/// A handler has finished when the next item is taken. The last such item is the request to stop.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Progress {
    /// The number of taken items at the last look.
    taken: u64,
    /// The number up to which taking an item is no progress.
    credited: u64,
    /// The number of taken items with the last message from before the stop.
    last: u64,
}

impl Progress {
    /// `counts` are from just before the request to stop.
    pub(super) fn new(counts: Counts) -> Self {
        Self {
            taken: counts.taken,
            credited: counts.taken + u64::from(!counts.is_handling),
            last: counts.taken + counts.queued,
        }
    }

    /// Records a look. Returns `true` if a handler has finished that counts.
    pub(super) fn advance(&mut self, taken: u64) -> bool {
        self.taken = self.taken.max(taken);
        let before = self.credited;
        self.credited = before.max(taken.min(self.last + 1));
        self.credited > before
    }

    /// Returns the number of messages from before the stop that were not seen to be taken.
    pub(super) const fn left(self) -> u64 {
        self.last.saturating_sub(self.taken)
    }

    /// Returns `true` once the request to stop was seen to be taken.
    pub(super) const fn is_terminating(self) -> bool {
        self.taken > self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(queued: u64, is_handling: bool) -> Progress {
        Progress::new(Counts {
            taken: 10,
            queued,
            is_handling,
        })
    }

    #[test]
    fn only_finished_handlers_of_earlier_messages_count() {
        for (is_handling, expected) in [
            (true, [false, true, true, true, false]),
            (false, [false, false, true, true, false]),
        ] {
            let mut progress = progress(2, is_handling);
            let looks = [10, 11, 12, 13, 14].map(|taken| progress.advance(taken));
            assert_eq!(looks, expected);
            assert_eq!(progress.left(), 0);
        }
    }
}
