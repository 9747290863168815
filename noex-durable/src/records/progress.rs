//! Pure: `Progress`, how far an entity has come with the work for which a scan has started it.

use crate::backend::StoredTime;

/// The work that a scan of the store has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "noex-placement creates it")]
pub enum DueWork {
    /// The alarm for this time, in milliseconds since 1970.
    Alarm(StoredTime),
    /// Messages or timers, of which the first one is due at this time.
    Messages(StoredTime),
}

/// How far a running server has come with its [`DueWork`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "noex-placement matches it")]
pub enum WorkStatus {
    /// The server has not loaded or created its state yet.
    Loading,
    /// The server waits for the time of the work, or does it.
    Pending,
    /// The work is done, or the scan was out of date.
    Done,
}

/// How far a server has come since its start.
///
/// | from | `ring` | `end_handler` |
/// |---|---|---|
/// | `Starting` | | `Started` |
/// | `Started` | `FirstAlarm` | |
/// | `FirstAlarm` | | `PastFirstAlarm` |
/// | `PastFirstAlarm` | | |
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// The start ends like a handler.
    Starting,
    Started,
    /// The running handler is that of the first alarm.
    FirstAlarm,
    PastFirstAlarm,
}

impl Progress {
    pub(super) const fn ring(&mut self) {
        if let Self::Started = self {
            *self = Self::FirstAlarm;
        }
    }

    pub(super) const fn end_handler(&mut self) {
        match self {
            Self::Starting => *self = Self::Started,
            Self::FirstAlarm => *self = Self::PastFirstAlarm,
            Self::Started | Self::PastFirstAlarm => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Progress::{FirstAlarm, PastFirstAlarm, Started, Starting};

    #[test]
    fn the_progress_follows_its_table() {
        for (from, after_ring, after_handler) in [
            (Starting, Starting, Started),
            (Started, FirstAlarm, Started),
            (FirstAlarm, FirstAlarm, PastFirstAlarm),
            (PastFirstAlarm, PastFirstAlarm, PastFirstAlarm),
        ] {
            let mut progress = from;
            progress.ring();
            assert_eq!(progress, after_ring);

            let mut progress = from;
            progress.end_handler();
            assert_eq!(progress, after_handler);
        }
    }
}
