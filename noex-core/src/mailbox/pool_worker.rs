//! `PoolWorker`: what a pool keeps in the mailbox of one of its workers.
//!
//! A receiver usually learns without the lock that its queue is still empty, and so nothing can be
//! notified when it becomes idle. While a sender waits for room, the receiver takes the lock instead.
//! A watched worker therefore counts as having a waiting sender, and other processes pay nothing.
//!
//! A reply does not show that a worker is free, because handlers outlive timeouts, and keyed
//! messages arrive too.

use std::task::{Context, Poll, Waker};

use tokio::time::Instant;

use super::{AnyMailbox, Mailbox, PushError};
use crate::id::Pid;
use crate::node::LocalNode;
use crate::sync::Ordering;

/// The state of a process that is a worker of a pool.
#[derive(Debug, Default)]
pub(super) struct PoolWorker {
    /// Once this is set, `wake_on_push` is only set while the receiver sleeps.
    pub(super) is_watched: bool,
    /// Woken when the receiver goes to sleep, or the mailbox is sealed.
    pub(super) watcher: Option<Waker>,
    turn: PoolTurn,
}

/// Where the next search for the least busy worker of a pool begins.
#[doc(hidden)]
#[derive(Debug, Default, Clone, Copy)]
#[non_exhaustive]
pub struct PoolTurn {
    pub number: usize,
    /// When a complete search found no idle worker, unless one has turned up since.
    pub saturated_at: Option<Instant>,
}

impl PoolTurn {
    /// Passes over `count` workers.
    pub const fn advance(&mut self, count: usize) {
        self.number = self.number.wrapping_add(count);
    }
}

impl<M> Mailbox<M> {
    /// Waits until the process has handled all of its messages, and waits for another one. Only the
    /// task that has called this method last is woken.
    ///
    /// # Errors
    /// [`PushError::Closed`] if the process takes no more messages.
    #[doc(hidden)]
    pub fn poll_idle(&self, cx: &Context<'_>) -> Poll<Result<(), PushError<()>>> {
        self.as_any().poll_idle(cx)
    }

    /// Returns `true` if a supervisor keeps this mailbox for the next process of its child. Between
    /// two processes, the mailbox is only marked as suspended.
    #[doc(hidden)]
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.header.is_suspended() || self.as_any().kept().is_some()
    }
}

impl AnyMailbox<'_> {
    fn poll_idle(&self, cx: &Context<'_>) -> Poll<Result<(), PushError<()>>> {
        let mut locked = self.locked.lock();
        if locked.state.phase.is_sealed() {
            return Poll::Ready(Err(PushError::Closed(())));
        }
        let worker = &mut locked.state.extras().pool_worker;
        if worker.is_watched && self.header.wake_on_push.load(Ordering::Relaxed) {
            return Poll::Ready(Ok(()));
        }

        match &mut worker.watcher {
            Some(watcher) => watcher.clone_from(cx.waker()),
            None => worker.watcher = Some(cx.waker().clone()),
        }
        if !worker.is_watched {
            worker.is_watched = true;
            // The flag may have been set before the current handler began. An idle receiver sets it
            // again.
            self.wake(locked);
        }
        Poll::Pending
    }
}

impl LocalNode {
    /// Changes the turn that is kept in the process `pid`, and returns its previous value. All
    /// senders to a pool share the turn of one worker. `change` runs under the lock of its mailbox.
    #[doc(hidden)]
    pub fn change_turn(&self, pid: Pid, change: &dyn Fn(&mut PoolTurn)) -> PoolTurn {
        let Some(process) = self.process(pid) else {
            return PoolTurn::default();
        };
        let mailbox = process.mailbox();
        let mut locked = mailbox.locked.lock();
        let turn = &mut locked.state.extras().pool_worker.turn;
        let previous = *turn;
        change(turn);
        previous
    }
}
