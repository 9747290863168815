//! Pure: `Presence`, which decides when a server's list of clients is complete, and when its
//! `#[presence]` handler runs.
//!
//! The handler must never see an empty list that its clients have not caused, because a room would
//! delete its state. So an empty list is not complete for 25 s after a client's monitor has ended
//! with another reason than `Normal`, or after the start of a server that may have had clients.
//! Clients of a stopping node need that time to reconnect through another one.
//!
//! A list with a client is complete despite this, or a busy room might never free a seat. For the
//! same reason, only reconnects keep a list incomplete, and new clients don't.

use std::time::{Duration, Instant};

/// The handler runs this long after the last change, and at most that long after the first. The
/// list is complete when no client has come back for the first of these times.
const DELAY: Duration = Duration::from_millis(250);
const DELAY_MAX: Duration = Duration::from_secs(1);

/// How long an empty list is not believed after clients were cut off. This outlasts the shutdown of
/// a node. It is shorter than the time after which a run of an entity counts as healthy, so that a
/// handler that always panics at its end is given up.
const DOUBT_TIME: Duration = Duration::from_secs(25);

pub(super) struct Presence {
    has_handler: bool,
    stage: Stage,
    /// The changes that the handler has not seen.
    unseen: Option<Changes>,
    /// The snapshots of returning clients that wait for a commit. The next clients of their nodes
    /// only ask after them.
    unsent: usize,
    /// Until then, clients that were cut off may come back.
    doubt_until: Option<Instant>,
}

/// ```text
///   Starting ──► Filling ──► Complete
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The server has not finished its start, or the messages that it has inherited.
    Starting,
    /// The clients of the previous process may be on their way. None has come since this time.
    Filling(Instant),
    Complete,
}

#[derive(Clone, Copy)]
struct Changes {
    first: Instant,
    last: Instant,
}

impl Presence {
    pub(super) const fn new(has_handler: bool) -> Self {
        Self {
            has_handler,
            stage: Stage::Starting,
            unseen: None,
            unsent: 0,
            doubt_until: None,
        }
    }

    pub(super) fn handle_change(&mut self, now: Instant) {
        // The end of the start counts as a change anyway.
        if !self.has_handler || self.stage == Stage::Starting {
            return;
        }
        let first = self.unseen.map_or(now, |changes| changes.first);
        self.unseen = Some(Changes { first, last: now });
    }

    /// Records that clients may be missing although they have not chosen to leave.
    pub(super) fn handle_cut(&mut self, now: Instant) {
        self.doubt_until = Some(now + DOUBT_TIME);
    }

    /// Records that a client has come back. [`handle_sent`](Self::handle_sent) must follow.
    pub(super) const fn handle_return(&mut self) {
        self.unsent += 1;
    }

    /// Records that the snapshot of such a client has left.
    pub(super) const fn handle_sent(&mut self, now: Instant) {
        self.unsent -= 1;
        if let Stage::Filling(since) = &mut self.stage {
            *since = now;
        }
    }

    /// Handles the timer that was set for `expiry`. Returns `true` if the handler must run now.
    ///
    /// A timer waits in the mailbox, so the server has only seen the requests up to its expiry.
    /// While the list fills, that time counts instead of `now`.
    pub(super) fn handle_timeout(&mut self, expiry: Instant, now: Instant, is_empty: bool) -> bool {
        if self.stage == Stage::Starting && self.has_doubt() {
            // No client could come back during the start.
            self.handle_cut(now);
        }
        if self.doubt_until.take_if(|until| *until <= expiry).is_some() && is_empty {
            self.handle_change(now);
        }

        let seen_until = match self.stage {
            Stage::Starting => {
                self.stage = Stage::Filling(now);
                self.handle_change(now);
                return false;
            }
            Stage::Filling(_) if self.unsent > 0 => {
                self.stage = Stage::Filling(now);
                expiry
            }
            Stage::Filling(since) if expiry < since + DELAY => expiry,
            Stage::Filling(since) => {
                self.stage = Stage::Complete;
                // The handler may have seen all changes, but not that the list is complete.
                if self.unseen.is_none() {
                    self.handle_change(since);
                }
                now
            }
            Stage::Complete => now,
        };

        let is_due = self.next_run().is_some_and(|at| at <= seen_until);
        if is_due {
            self.unseen = None;
        }
        is_due
    }

    /// Records that the handler runs for the last time, ahead of its time.
    pub(super) const fn handle_last_run(&mut self) {
        self.unseen = None;
    }

    /// Returns when the timer must expire.
    pub(super) fn poll_timeout(&self, now: Instant) -> Option<Instant> {
        let next = match (self.stage, self.next_run()) {
            (Stage::Starting, _) => Some(now),
            (Stage::Filling(since), Some(run)) => Some(run.min(since + DELAY)),
            (Stage::Filling(since), None) => Some(since + DELAY),
            (Stage::Complete, run) => run,
        };
        next.into_iter().chain(self.doubt_until).min()
    }

    /// Returns `true` while an empty list does not mean that all clients have left.
    pub(super) const fn has_doubt(&self) -> bool {
        self.doubt_until.is_some()
    }

    /// Returns `true` if the list is complete, and the handler has not seen its last change.
    pub(super) fn needs_last_run(&self) -> bool {
        self.is_complete() && self.unseen.is_some()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.stage == Stage::Complete
    }

    /// Returns `true` if the handler has yet to see the list as it is, or that an empty one is final.
    pub(super) fn is_run_pending(&self) -> bool {
        self.has_handler && (self.unseen.is_some() || !self.is_complete() || self.has_doubt())
    }

    fn next_run(&self) -> Option<Instant> {
        let Changes { first, mut last } = self.unseen?;
        if let Stage::Filling(since) = self.stage {
            last = last.max(since);
        }
        Some(Instant::min(last + DELAY, first + DELAY_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a list that begins to fill at the returned time.
    fn filling() -> (Presence, Instant) {
        let now = tokio::time::Instant::now().into_std();
        let mut presence = Presence::new(true);
        assert!(!presence.handle_timeout(now, now, false));
        (presence, now)
    }

    #[test]
    fn a_timer_that_has_waited_in_the_mailbox_does_not_complete_the_list() {
        let (mut presence, began) = filling();
        presence.handle_return();
        presence.handle_sent(began + DELAY / 2);

        let late = began + 2 * DELAY_MAX;
        assert!(!presence.handle_timeout(began + DELAY, late, false));
        assert!(!presence.is_complete());
        let expiry = presence.poll_timeout(late).unwrap();
        assert!(presence.handle_timeout(expiry, late, false));
        assert!(presence.is_complete());
    }

    #[test]
    fn the_handler_runs_after_a_second_and_again_when_the_list_is_complete() {
        let (mut presence, began) = filling();
        presence.handle_return();

        let mut runs = Vec::new();
        let mut now = began;
        while let Some(expiry) = presence.poll_timeout(now) {
            now = expiry;
            if now == began + 3 * DELAY_MAX {
                presence.handle_sent(now);
            }
            if presence.handle_timeout(expiry, now, false) {
                runs.push(((now - began).as_millis(), presence.is_complete()));
            }
        }
        assert_eq!(runs, [(1_000, false), (3_250, true)]);
    }
}
