//! Pure: `Standstill`, which lets servers that hang share the time that one of them gets.
//!
//! Servers stop one after the other. While one of them is slow, the node notes which others are in a
//! handler. If the first turns out to hang, their time counts from that note.

use std::time::{Duration, Instant};

use crate::id::Pid;
use crate::sorted::SortedMap;

/// After this time without progress, the others are looked at. They also get it after the first kill,
/// because they may only have waited for the killed server.
pub(super) const CENSUS_DELAY: Duration = Duration::from_secs(1);

/// The least time between two looks at all servers.
const CENSUS_INTERVAL: Duration = Duration::from_secs(5);

/// How long a hang affects other stops.
const HANG_MEMORY: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(super) struct Standstill {
    /// The servers that were in a handler, with the number of their taken items, and since when.
    busy: SortedMap<Pid, (u64, Instant)>,
    last_census: Option<Instant>,
    last_hang: Option<Instant>,
}

impl Standstill {
    /// Returns `true` if the caller has to [record](Self::record) the busy servers.
    pub(super) fn begin_census(&mut self, now: Instant) -> bool {
        let last = self.last_census;
        let is_due = last.is_none_or(|last| now - last >= CENSUS_INTERVAL);
        if is_due {
            self.last_census = Some(now);
        }
        is_due
    }

    pub(super) fn record(&mut self, busy: Vec<(Pid, u64)>, now: Instant) {
        let before = std::mem::take(&mut self.busy);
        for (pid, taken) in busy {
            let since = match before.get(&pid) {
                Some((earlier, since)) if *earlier == taken => *since,
                Some(_) | None => now,
            };
            self.busy.insert(pid, (taken, since));
        }
    }

    /// Records that a server has used up all of its own time.
    pub(super) const fn note_hang(&mut self, now: Instant) {
        self.last_hang = Some(now);
    }

    /// Returns when `pid` is out of time, if it has hung beside a server that was killed.
    pub(super) fn end_of(
        &self,
        pid: Pid,
        taken: u64,
        patience: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let hang = self.last_hang.filter(|hang| now - *hang < HANG_MEMORY)?;
        let (_, since) = self.busy.get(&pid).filter(|(seen, _)| *seen == taken)?;
        Some((*since + patience).max(hang + CENSUS_DELAY))
    }
}
