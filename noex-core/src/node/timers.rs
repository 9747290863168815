//! Timers of processes.

use std::any::Any;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::call::deadline_after;
use crate::effects;
use crate::id::{Pid, TimerRef};
use crate::mailbox::Info;
use crate::node::LocalNode;
use crate::process::{AnyProcess, Contained, Process, current_process};
use crate::timer::TimerMessage;

impl LocalNode {
    /// Posts [`Info::Timer`] to `owner`, a process of this node, after `delay`. The
    /// timer is removed if its owner ends.
    ///
    /// # Examples
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use noex::process::{Incoming, SpawnOptions};
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let node = Node::start_local().await;
    /// let local = node.local();
    /// let process = local.spawn::<(), _, _>(SpawnOptions::default(), |mut mailbox| async move {
    ///     let timer = mailbox.node().start_timer(mailbox.pid(), Duration::from_millis(1));
    ///     let Incoming::Info(info) = mailbox.recv().await else {
    ///         return ExitReason::error("not a timer");
    ///     };
    ///     assert!(matches!(*info, Info::Timer(due) if due == timer));
    ///     ExitReason::Normal
    /// });
    /// assert_eq!(local.ended(process.pid()).await, ExitReason::Normal);
    /// # }
    /// ```
    #[doc(hidden)]
    pub fn start_timer(&self, owner: Pid, delay: Duration) -> TimerRef {
        let at = deadline_after(Instant::now(), delay);
        self.start_owned(owner, at, self.timer_message(owner, None))
    }

    /// Like [`start_timer`](Self::start_timer), but posts a timer without a delay before it returns,
    /// unless an earlier timer of `owner` has yet to be posted.
    #[doc(hidden)]
    pub fn start_or_post_timer<M: Send + 'static>(
        &self,
        owner: &Process<M>,
        delay: Duration,
    ) -> TimerRef {
        if delay.is_zero()
            && let Some(timer) = self.timers().skip_queue(owner.pid())
        {
            owner.post(Info::Timer(timer));
            return timer;
        }
        self.start_timer(owner.pid(), delay)
    }

    /// Starts an earlier timer of `owner` again, with the same number. It is due at `at`.
    #[doc(hidden)]
    pub fn restart_timer(&self, owner: Pid, timer: TimerRef, at: Instant) {
        let message = self.timer_message(owner, None);
        self.timers().restart(owner, timer, at, message);
        self.forget_if_ended(owner);
    }

    /// Posts `message` to `to`, a process of this node, after `delay`, unless `owner` or `to` has
    /// ended by then. Does nothing if `to` is on another node, because only calls and casts can be
    /// sent there.
    #[doc(hidden)]
    pub fn post_after(
        &self,
        owner: Pid,
        to: Pid,
        delay: Duration,
        message: Box<dyn Any + Send>,
    ) -> TimerRef {
        let at = deadline_after(Instant::now(), delay);
        let mut message = self.timer_message(to, Some(message));
        if effects::are_held() {
            let (tx, rx) = oneshot::channel();
            message.released = Some(rx);
            effects::hold(Box::new(move || {
                let _cancelled = tx.send(());
            }));
        }
        self.start_owned(owner, at, message)
    }

    /// Cancels a timer of `owner` and returns the remaining time. Returns `None` if the timer was
    /// not running. In this case, its message may already be in the mailbox.
    #[doc(hidden)]
    pub fn cancel_timer(&self, owner: Pid, timer: TimerRef) -> Option<Duration> {
        let at = self.timers().cancel(owner, timer)?;
        Some(at.saturating_duration_since(Instant::now()))
    }

    /// Returns the remaining time of a timer of `owner`, if it is running.
    #[doc(hidden)]
    #[must_use]
    pub fn read_timer(&self, owner: Pid, timer: TimerRef) -> Option<Duration> {
        let at = self.timers().due_at(owner, timer)?;
        Some(at.saturating_duration_since(Instant::now()))
    }

    fn start_owned(&self, owner: Pid, at: Instant, message: TimerMessage) -> TimerRef {
        let timer = self.timers().start(owner, at, message);
        self.forget_if_ended(owner);
        timer
    }

    /// Removes the timers of `owner` if that process has ended. Called after starting a timer,
    /// because the cleanup of the process may have run just before the timer was added.
    fn forget_if_ended(&self, owner: Pid) {
        // If the mailbox is open under its lock, the cleanup comes later, and sees the timer.
        let process = self.timer_process(owner);
        let is_open = process.is_some_and(|process| !process.mailbox().is_closed());
        if !is_open && !self.is_alive(owner) {
            self.timers().forget(owner);
        }
    }

    /// Like [`process`](Self::process). Most timers belong to the current process, which needs no
    /// lookup.
    fn timer_process(&self, pid: Pid) -> Option<Arc<dyn AnyProcess>> {
        if let Some(process) = current_process()
            && process.pid() == pid
            && process.node().is(self)
            && !process.mailbox().header.is_closed()
        {
            return Some(process);
        }
        self.cached_process(pid)
    }

    fn timer_message(&self, to: Pid, message: Option<Box<dyn Any + Send>>) -> TimerMessage {
        let to: Weak<dyn AnyProcess> = match self.timer_process(to) {
            Some(process) => Arc::downgrade(&process),
            // With a dangling reference, the timer has no effect.
            None => Weak::<Process<()>>::new(),
        };
        TimerMessage {
            to,
            message: message.map(Contained::new),
            released: None,
        }
    }
}
