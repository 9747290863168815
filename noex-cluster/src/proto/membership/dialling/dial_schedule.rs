//! Pure: `DialSchedule`, the members to dial and the time of each next attempt.

use std::time::Instant;

use noex_core::sorted::{SortedMap, SortedSet};

use crate::proto::backoff::{Backoff, BackoffPolicy};
use crate::proto::membership::members::MemberSlot;

/// A member to dial until there is a session with it.
#[derive(Debug, Clone)]
pub(super) struct ScheduledDial {
    /// The back-off between attempts.
    pub backoff: Backoff,
    /// Whether a queued signal or a reconnect request is waiting for the session.
    pub is_wanted: bool,
    /// When the first attempt was due.
    pub since: Instant,
    due: Option<Instant>,
}

/// The members to dial, ordered by the time of the next attempt.
#[derive(Debug, Default)]
pub(super) struct DialSchedule {
    dials: SortedMap<MemberSlot, ScheduledDial>,
    by_time: SortedSet<(Instant, MemberSlot)>,
}

impl ScheduledDial {
    /// Whether the next attempt is scheduled.
    pub(super) const fn is_scheduled(&self) -> bool {
        self.due.is_some()
    }
}

impl DialSchedule {
    /// Schedules an attempt at `due`, unless an earlier one is already scheduled.
    pub(super) fn schedule(
        &mut self,
        slot: MemberSlot,
        policy: BackoffPolicy,
        due: Instant,
    ) -> &mut ScheduledDial {
        let scheduled = self.dials.entry(slot).or_insert_with(|| ScheduledDial {
            backoff: Backoff::new(policy),
            is_wanted: false,
            since: due,
            due: None,
        });
        if scheduled.due.is_none_or(|earlier| due < earlier) {
            if let Some(earlier) = scheduled.due.replace(due) {
                self.by_time.remove(&(earlier, slot));
            }
            self.by_time.insert((due, slot));
        }
        scheduled
    }

    /// Moves the next attempt to `due`.
    pub(super) fn postpone(&mut self, slot: MemberSlot, due: Instant) {
        if let Some(scheduled) = self.dials.get_mut(&slot) {
            if let Some(earlier) = scheduled.due.replace(due) {
                self.by_time.remove(&(earlier, slot));
            }
            self.by_time.insert((due, slot));
        }
    }

    /// Removes a member from the schedule.
    pub(super) fn remove(&mut self, slot: MemberSlot) -> Option<ScheduledDial> {
        let scheduled = self.dials.remove(&slot)?;
        if let Some(due) = scheduled.due {
            self.by_time.remove(&(due, slot));
        }
        Some(scheduled)
    }

    /// Takes the next member that is due. It stays in the schedule without a next attempt.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<MemberSlot> {
        let &(at, slot) = self.by_time.first()?;
        if at > now {
            return None;
        }
        self.by_time.pop_first();
        if let Some(scheduled) = self.dials.get_mut(&slot) {
            scheduled.due = None;
        }
        Some(slot)
    }

    pub(super) fn get_mut(&mut self, slot: MemberSlot) -> Option<&mut ScheduledDial> {
        self.dials.get_mut(&slot)
    }

    /// The members for which a signal or a reconnect request is waiting, but no attempt is
    /// scheduled.
    pub(super) fn waiting(&self) -> Vec<MemberSlot> {
        self.dials
            .iter()
            .filter(|(_, scheduled)| scheduled.is_wanted && scheduled.due.is_none())
            .map(|(slot, _)| *slot)
            .collect()
    }

    pub(super) fn get(&self, slot: MemberSlot) -> Option<&ScheduledDial> {
        self.dials.get(&slot)
    }

    /// When the next attempt is due.
    pub(super) fn timeout(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const POLICY: BackoffPolicy = BackoffPolicy {
        base: Duration::from_secs(1),
        max: Duration::from_secs(30),
        jitter: false,
    };

    #[test]
    fn of_two_attempts_only_the_earlier_one_takes_place() {
        let now = tokio::time::Instant::now().into_std();
        let later = now + Duration::from_secs(1);
        let mut dials = DialSchedule::default();
        for due in [later, now, later] {
            dials.schedule(MemberSlot(1), POLICY, due);
        }
        assert_eq!(dials.take_due(later), Some(MemberSlot(1)));
        assert_eq!(dials.take_due(later), None);
    }

    #[test]
    fn a_removed_member_is_not_due() {
        let now = tokio::time::Instant::now().into_std();
        let mut dials = DialSchedule::default();
        dials.schedule(MemberSlot(1), POLICY, now);
        dials.remove(MemberSlot(1));
        assert_eq!(dials.timeout(), None);
        assert!(dials.get(MemberSlot(1)).is_none());
    }
}
