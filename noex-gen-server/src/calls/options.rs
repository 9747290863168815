//! `CallOptions`: how long a call waits, and whether it fails in a deadlock.

use std::task::Waker;
use std::time::Duration;

use noex_core::call::{CallEdge, CallGuard, ReplyFuture, Wait};
use noex_core::{CallError, LocalNode, ReplyTo};
use tokio::time::Instant;

/// The time-out of calls that don't set one.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// The options of a call: its time-out, an inherited deadline, and whether it fails in a deadlock.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallOptions {
    timeout: Duration,
    has_own_timeout: bool,
    /// The deadline that was set with [`Call::deadline`](crate::Call::deadline). [`begin`](Self::begin) resets it to
    /// `None` if the time-out expires first.
    inherited: Option<Instant>,
    fail_on_deadlock: bool,
}

impl CallOptions {
    pub(crate) const DEFAULT: Self = Self {
        timeout: TIMEOUT_DEFAULT,
        has_own_timeout: false,
        inherited: None,
        fail_on_deadlock: false,
    };

    pub(crate) const fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
        self.has_own_timeout = true;
    }

    pub(crate) const fn inherit(&mut self, deadline: Option<Instant>) {
        self.inherited = deadline;
    }

    pub(crate) const fn fail_on_deadlock(&mut self) {
        self.fail_on_deadlock = true;
    }

    /// Combines the time-out with the inherited deadline. Must be called when the call begins.
    ///
    /// # Errors
    /// [`CallError::DeadlineInherited`] if the deadline has already passed.
    #[inline]
    pub(crate) fn begin(&mut self) -> Result<(), CallError> {
        match self.inherited {
            None => Ok(()),
            Some(deadline) => self.begin_before(deadline),
        }
    }

    #[cold]
    fn begin_before(&mut self, deadline: Instant) -> Result<(), CallError> {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(CallError::DeadlineInherited);
        }
        if left < self.timeout {
            self.timeout = left;
        } else {
            self.inherited = None;
        }
        Ok(())
    }

    /// Reduces the time-out by the `time` that has already passed.
    pub(crate) const fn reduce_timeout(&mut self, time: Duration) {
        self.timeout = self.timeout.saturating_sub(time);
    }

    /// The time-out. After [`begin`](Self::begin) it does not exceed the inherited deadline.
    pub(crate) const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns the time-out that was set, or else `default`.
    pub(crate) const fn timeout_or(&self, default: Duration) -> Duration {
        if self.has_own_timeout {
            self.timeout
        } else {
            default
        }
    }

    /// Replaces a time-out error if it is the inherited deadline that has passed.
    pub(crate) fn precise_timeout(&self, error: CallError) -> CallError {
        match error {
            CallError::Timeout if self.inherited.is_some() => CallError::DeadlineInherited,
            error => error,
        }
    }

    /// Returns what begins a call from `node` with these options. Its reply wakes `caller`.
    #[inline]
    pub(crate) const fn opening<'a>(
        &self,
        edge: CallEdge,
        node: &'a LocalNode,
        caller: &'a Waker,
    ) -> Opening<'a> {
        let wait = match self.inherited {
            None => Wait::For(self.timeout),
            Some(deadline) => Wait::Until(deadline),
        };
        Opening {
            edge: edge.fail_on_deadlock(self.fail_on_deadlock),
            node,
            wait,
            caller,
        }
    }
}

/// Everything that begins a call, except for the type of its reply.
pub(crate) struct Opening<'a> {
    edge: CallEdge,
    node: &'a LocalNode,
    wait: Wait,
    caller: &'a Waker,
}

impl Opening<'_> {
    /// Creates the future that waits for the reply, the handle that sends it, and the guard of the
    /// request.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn open<R: Send + 'static>(self) -> (ReplyFuture<R>, ReplyTo<R>, CallGuard) {
        ReplyFuture::with_edge(self.edge, self.node, self.wait, self.caller)
    }
}
