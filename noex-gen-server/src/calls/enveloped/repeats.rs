//! Pure: `Repeats`, which decides what follows a failed attempt of a wrapped call.

use std::mem;
use std::time::Duration;

use noex_core::{CallError, ExitReason};

use super::absent::Absent;
use crate::calls::{HELD_MARGIN, is_move};

/// The pause before a repeat. It doubles with each one.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(320);

/// How often a call is repeated after a failure that it may have caused itself.
const FAILURES_MAX: u8 = 2;

/// Recognizes the errors with which a durable server ends although none of its messages is the
/// cause. It is an extension of each node, because a caller need not have a store.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::exhaustive_structs, reason = "noex-durable creates it")]
pub struct OutsideCauses(pub fn(&ExitReason) -> bool);

impl OutsideCauses {
    pub(crate) const NONE: Self = Self(|_| false);

    /// Returns `true` if a server has ended for a reason that none of its messages has caused.
    pub(crate) fn contain(self, reason: &ExitReason) -> bool {
        match reason {
            ExitReason::Normal | ExitReason::Panic(_) => false,
            ExitReason::Error(_) => (self.0)(reason),
            _ => true,
        }
    }
}

/// What the address of a call leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// One process, which has no successor.
    Process,
    /// The process that has a name or a key at the time.
    Holder,
}

/// What follows a failed attempt.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Repeat { after: Duration },
    Fail(CallError),
    FailAtDeadline(CallError),
}

/// The failed attempts of one call.
#[derive(Debug)]
pub(crate) struct Repeats {
    reach: Reach,
    has_id: bool,
    /// The error of the last attempt that may have been executed.
    uncertain: Option<CallError>,
    failures: u8,
    pause: Duration,
}

/// Why an attempt has failed.
enum Cause {
    /// Something that passes, and has nothing to do with the call.
    Passing,
    /// The call itself, or another message of its server.
    Unclear,
    Final,
}

impl Repeats {
    pub(crate) const fn new(reach: Reach, has_id: bool) -> Self {
        Self {
            reach,
            has_id,
            uncertain: None,
            failures: 0,
            pause: Duration::ZERO,
        }
    }

    /// Records that an attempt has failed with `error`, when there was this much time `left`.
    pub(crate) fn failed(
        &mut self,
        error: CallError,
        left: Duration,
        outside: OutsideCauses,
    ) -> Next {
        let earlier = self.uncertain.clone();
        if !error.is_not_executed() {
            self.uncertain = Some(error.clone());
        }

        let is_repeated = match self.cause_of(&error, outside) {
            // Like any call to an entity, it only follows a move.
            _ if !self.has_id => is_move(&error),
            Cause::Passing => true,
            Cause::Unclear => {
                self.failures += 1;
                self.failures <= FAILURES_MAX
            }
            Cause::Final => false,
        };
        if !is_repeated {
            return Next::Fail(match (earlier, error) {
                // The receipt of another call also proves that no attempt of this one was stored.
                (None, error) | (Some(_), error @ CallError::IdReused) => error,
                // The caller's node has stopped, so there was no further attempt.
                (Some(earlier), CallError::NoNode) => earlier,
                (Some(_), error) => error.forwarded(),
            });
        }

        // The first repeat follows at once, because the next process often exists already.
        let next = (2 * self.pause).clamp(PAUSE_MIN, PAUSE_MAX);
        let after = mem::replace(&mut self.pause, next);
        match (self.uncertain.is_some(), left.saturating_sub(after)) {
            (true, Duration::ZERO) => Next::FailAtDeadline(CallError::Timeout),
            (false, rest) if rest <= HELD_MARGIN => Next::FailAtDeadline(error),
            _ => Next::Repeat { after },
        }
    }

    /// Returns `true` if the call ends because an attempt that `took` this long has failed with
    /// `Full`. An overloaded server refuses a call near its deadline, so a repeat could only time out.
    pub(crate) fn ends_when_full(
        &self,
        took: Duration,
        left: Duration,
        fails_at_once: bool,
    ) -> bool {
        self.is_first() && (fails_at_once || left < took / 2)
    }

    /// Returns `true` if no attempt so far can have been executed.
    pub(crate) const fn is_first(&self) -> bool {
        self.uncertain.is_none()
    }

    /// Returns `true` if the next attempt must not share its commit. Otherwise a call that the store
    /// refuses could take the same innocent call with it each time.
    pub(crate) const fn is_alone(&self) -> bool {
        self.failures > 0
    }

    fn cause_of(&self, error: &CallError, outside: OutsideCauses) -> Cause {
        match error {
            CallError::Exited(_) if Absent::is_error(error) => Cause::Final,
            CallError::NoProcess | CallError::Exited(_) if self.reach == Reach::Process => {
                Cause::Final
            }
            CallError::Exited(reason) if outside.contain(reason) => Cause::Passing,
            CallError::Exited(_) | CallError::ReplyDropped => Cause::Unclear,
            CallError::Timeout
            | CallError::DeadlineInherited
            | CallError::NoProcess
            | CallError::NoConnection { .. }
            | CallError::Full
            | CallError::ReplyQueueFull
            | CallError::Draining
            | CallError::NoHost
            | CallError::TooManyEntities => Cause::Passing,
            _ => Cause::Final,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(30);
    const OUTSIDE: OutsideCauses = OutsideCauses(|reason| *reason == ExitReason::error("outage"));
    const LOST: CallError = CallError::NoConnection { sent: true };

    fn repeats_of(mut repeats: Repeats, error: &CallError) -> usize {
        let outcomes = (0..100).map(|_| repeats.failed(error.clone(), LONG, OUTSIDE));
        outcomes
            .take_while(|next| matches!(next, Next::Repeat { .. }))
            .count()
    }

    #[test]
    fn the_cause_of_a_failure_decides_how_often_a_call_is_repeated() {
        let exited = |text: &str| CallError::Exited(ExitReason::error(text));
        // With an id to a key or a name, with an id to a process, and without an id.
        let cases = [
            (LOST, [100, 100, 0]),
            (CallError::Draining, [100, 100, 100]),
            (CallError::NoProcess, [100, 0, 100]),
            (CallError::Full, [100, 100, 0]),
            (CallError::ReplyQueueFull, [100, 100, 0]),
            (CallError::Exited(ExitReason::Killed), [100, 0, 0]),
            (exited("outage"), [100, 0, 0]),
            (exited("no such customer"), [2, 0, 0]),
            (CallError::ReplyDropped, [2, 2, 0]),
            (CallError::NotCommitted("too large".into()), [0, 0, 0]),
            (CallError::NotUnderstood("unknown".into()), [0, 0, 0]),
            (CallError::WrongServer, [0, 0, 0]),
            (Absent::error(), [0, 0, 0]),
        ];
        for (error, expected) in cases {
            let kinds = [
                (Reach::Holder, true),
                (Reach::Process, true),
                (Reach::Holder, false),
            ];
            let counts =
                kinds.map(|(reach, has_id)| repeats_of(Repeats::new(reach, has_id), &error));
            assert_eq!(counts, expected, "{error}");
        }
    }

    #[test]
    fn a_refusal_ends_a_call_near_its_deadline_or_with_the_option_unless_it_may_have_run() {
        let mut repeats = Repeats::new(Reach::Holder, true);
        assert!(repeats.ends_when_full(LONG, PAUSE_MAX, false));
        assert!(repeats.ends_when_full(PAUSE_MAX, LONG, true));
        assert!(!repeats.ends_when_full(PAUSE_MAX, LONG, false));
        repeats.failed(LOST, LONG, OUTSIDE);
        assert!(!repeats.ends_when_full(LONG, PAUSE_MAX, true));
    }

    #[test]
    fn after_an_attempt_that_may_have_been_executed_no_error_denies_that() {
        let mut repeats = Repeats::new(Reach::Holder, true);
        let last = repeats.failed(CallError::NoHost, HELD_MARGIN, OUTSIDE);
        assert_eq!(last, Next::FailAtDeadline(CallError::NoHost));
        assert!(repeats.is_first());
        repeats.failed(LOST, LONG, OUTSIDE);
        assert!(!repeats.is_first());
        let last = repeats.failed(CallError::NoHost, PAUSE_MIN, OUTSIDE);
        assert_eq!(last, Next::FailAtDeadline(CallError::Timeout));
        let forwarded = CallError::Forwarded(Box::new(CallError::WrongServer));
        assert_eq!(
            repeats.failed(CallError::WrongServer, LONG, OUTSIDE),
            Next::Fail(forwarded)
        );
    }
}
