//! Pure: `Trouble`, the recent failures of the path to one member.

use std::time::{Duration, Instant};

use super::path_fault::PathFault;
use crate::proto::membership::Rules;

/// After this many detection times of failed dials, a path is broken even without a sign that the
/// member is alive.
const UNCONFIRMED_DETECTIONS: u32 = 4;

/// The number of sessions in a row that must be reset for a path to count as broken.
const RESETS_MIN: u32 = 3;

/// How long a stall or a reset is remembered. The next one may need a large message.
const MEMORY: Duration = Duration::from_mins(10);

/// The recent failures of the path to one member, and whether they show that it is broken.
#[derive(Debug)]
pub(super) struct Trouble {
    outage: Option<Outage>,
    stall: Option<Stall>,
    resets: Option<Resets>,
    /// When the path was last dialled, or has last failed.
    tried_at: Instant,
    /// The fault that is being reported.
    fault: Option<PathFault>,
}

/// The failed dials since the last session.
#[derive(Debug)]
struct Outage {
    /// When the first of the dials began.
    since: Instant,
    failed_at: Instant,
    fault: PathFault,
    /// Whether the member is known to have been alive after the first failure.
    is_member_alive: bool,
}

/// The last session that has stalled.
#[derive(Debug)]
struct Stall {
    at: Instant,
    /// Whether it was not the first one, and no session has lasted since.
    is_repeated: bool,
}

/// The last sessions, which were all lost soon after they had opened.
#[derive(Debug)]
struct Resets {
    /// When the first of the sessions opened.
    since: Instant,
    lost_at: Instant,
    count: u32,
}

impl Trouble {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            outage: None,
            stall: None,
            resets: None,
            tried_at: now,
            fault: None,
        }
    }

    pub(super) const fn tried(&mut self, now: Instant) {
        self.tried_at = now;
    }

    pub(super) fn dial_failed(&mut self, fault: PathFault, began_at: Instant, now: Instant) {
        if fault != PathFault::Stalled {
            // If even a handshake fails, the size of the packets does not explain the last stall.
            self.stall = None;
        }
        match &mut self.outage {
            Some(outage) => {
                outage.failed_at = now;
                outage.fault = fault;
            }
            None => {
                self.outage = Some(Outage {
                    since: began_at,
                    failed_at: now,
                    fault,
                    is_member_alive: false,
                });
            }
        }
    }

    /// Records that the member was alive at most `age_max` ago.
    pub(super) fn member_was_alive(&mut self, age_max: Duration, now: Instant) {
        if let Some(outage) = &mut self.outage
            && now - outage.since >= age_max
        {
            outage.is_member_alive = true;
        }
    }

    pub(super) fn forget_outage(&mut self) {
        self.outage = None;
    }

    /// Records a new session. Returns `true` if that heals a broken path.
    pub(super) fn session_opened(&mut self, detection_time: Duration) -> bool {
        self.outage = None;
        if let Some(stall) = &self.stall
            && stall.is_repeated
        {
            self.fault = Some(PathFault::Stalled);
            return false;
        }
        if let Some(resets) = &self.resets
            && resets.count >= RESETS_MIN
            && resets.lost_at >= resets.since + detection_time
        {
            self.fault = Some(PathFault::Reset);
            return false;
        }
        self.fault.take().is_some()
    }

    /// Records that the session has neither stalled nor been reset for a long time. Returns `true`
    /// if that heals a broken path.
    pub(super) fn session_lasted(&mut self) -> bool {
        if let Some(stall) = &mut self.stall {
            stall.is_repeated = false;
        }
        self.resets = None;
        self.fault.take().is_some()
    }

    pub(super) const fn session_stalled(&mut self, now: Instant) {
        self.stall = Some(Stall {
            at: now,
            is_repeated: self.stall.is_some(),
        });
    }

    /// Records that a session was lost soon after it had opened.
    pub(super) fn session_reset(&mut self, opened_at: Instant, now: Instant) {
        let resets = self.resets.get_or_insert(Resets {
            since: opened_at,
            lost_at: now,
            count: 0,
        });
        resets.lost_at = now;
        resets.count = resets.count.saturating_add(1);
    }

    pub(super) const fn forget_resets(&mut self) {
        self.resets = None;
    }

    /// Forgets old failures, and decides whether the dials have failed for long enough.
    pub(super) fn check(&mut self, detection_time: Duration, now: Instant) {
        self.stall.take_if(|stall| now >= stall.at + MEMORY);
        self.resets.take_if(|resets| now >= resets.lost_at + MEMORY);

        let Some(outage) = &self.outage else { return };
        let limit = if outage.is_member_alive {
            detection_time
        } else {
            detection_time * UNCONFIRMED_DETECTIONS
        };
        if outage.failed_at >= outage.since + limit {
            self.fault = Some(outage.fault.clone());
        }
    }

    /// Returns why the path is broken, if it is.
    pub(super) const fn fault(&self) -> Option<&PathFault> {
        self.fault.as_ref()
    }

    /// Whether a path without a session should be dialled, to find out whether it works.
    pub(super) fn is_dial_due(&self, rules: &Rules, now: Instant) -> bool {
        // Membership already redials an unreachable neighbour within its longest backoff. Waiting
        // longer than that avoids extra dials.
        let pause = match self.fault {
            Some(_) => rules.detection_time() + rules.backoff.max,
            None => rules.detection_time(),
        };
        self.is_failing() && now >= self.tried_at + pause
    }

    /// Whether nothing is left to remember.
    pub(super) const fn is_over(&self) -> bool {
        !self.is_failing() && self.stall.is_none() && self.resets.is_none()
    }

    const fn is_failing(&self) -> bool {
        self.outage.is_some() || self.fault.is_some()
    }
}
