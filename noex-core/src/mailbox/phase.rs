//! Pure: `Phase`, how far a process has come on its way to its end.

/// The phase of a process. Its mailbox keeps it under the lock, because it decides what may still be
/// queued. A process can skip phases, but never goes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Running,
    /// The process must exit before it handles another message. Its mailbox still takes messages,
    /// which a successor may get.
    Exiting,
    /// New messages are refused.
    Sealed,
    /// All new items are refused, including `Info` items.
    Closed,
    /// Links and monitors have been notified of the exit. No more observers are accepted.
    Ended,
}

impl Phase {
    /// Enters `next`, unless the process is already past it.
    #[inline]
    pub(super) fn advance(&mut self, next: Self) {
        *self = next.max(*self);
    }

    #[inline]
    pub(super) const fn is_exiting(self) -> bool {
        self.has_reached(Self::Exiting)
    }

    #[inline]
    pub(super) const fn is_sealed(self) -> bool {
        self.has_reached(Self::Sealed)
    }

    #[inline]
    pub(super) const fn is_closed(self) -> bool {
        self.has_reached(Self::Closed)
    }

    #[inline]
    pub(super) const fn has_ended(self) -> bool {
        self.has_reached(Self::Ended)
    }

    #[inline]
    const fn has_reached(self, phase: Self) -> bool {
        self as u8 >= phase as u8
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_exit_request_does_not_open_a_sealed_mailbox() {
        let mut phase = Phase::Running;
        phase.advance(Phase::Sealed);
        phase.advance(Phase::Exiting);
        assert!(phase.is_exiting() && phase.is_sealed() && !phase.is_closed());
    }
}
