//! `Timers`: posts a message to a process when a timer is due.
//!
//! One task sleeps until the earliest timer of the node is due, and posts its message to the
//! mailbox. The message thus gets its place in the queue on time, even while the process is busy.

use std::any::Any;
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};

use super::queue::TimerQueue;
use crate::id::{Pid, TimerRef};
use crate::mailbox::Info;
use crate::process::{AnyProcess, Contained};
use crate::task;

/// What a timer does when it is due.
pub(crate) struct TimerMessage {
    pub(crate) to: Weak<dyn AnyProcess>,
    /// The message to post. If `None`, the number of the timer is posted.
    pub(crate) message: Option<Contained<Box<dyn Any + Send>>>,
    /// Set if the timer was started while effects were held. Completes when they are released; the
    /// message is not posted before then.
    pub(crate) released: Option<oneshot::Receiver<()>>,
}

impl TimerMessage {
    fn send(self, timer: TimerRef) {
        // If the process has ended, nothing is posted.
        let Some(process) = self.to.upgrade() else {
            return;
        };
        let message = self.message;
        let info = move || match message {
            Some(message) => Info::Other(message.into_inner()),
            None => Info::Timer(timer),
        };
        if let Some(mut released) = self.released
            && let Err(error) = released.try_recv()
        {
            // Post the message once it is released. The task ends by itself, at the latest
            // when the server has ended.
            // A panic affects no other timer.
            return drop(task::spawn(&process.node().clone(), async move {
                error == TryRecvError::Empty && released.await.is_ok() && process.post(info())
            }));
        }
        process.post(info());
    }
}

pub(crate) struct Timers {
    queue: Mutex<TimerQueue<TimerMessage>>,
    /// Whether a timer was ever started. If not, there is nothing to remove when a process ends.
    used: AtomicBool,
    rearm: Notify,
}

impl Timers {
    pub(crate) fn new() -> Self {
        Self {
            queue: Mutex::new(TimerQueue::new()),
            used: AtomicBool::new(false),
            rearm: Notify::new(),
        }
    }

    pub(crate) fn start(&self, owner: Pid, at: Instant, message: TimerMessage) -> TimerRef {
        self.used.store(true, Ordering::Release);
        self.change(|queue| queue.insert(owner, at.into_std(), message))
    }

    pub(crate) fn restart(&self, owner: Pid, timer: TimerRef, at: Instant, message: TimerMessage) {
        self.change(|queue| queue.insert_again(owner, timer, at.into_std(), message));
    }

    fn change<R>(&self, change: impl FnOnce(&mut TimerQueue<TimerMessage>) -> R) -> R {
        let mut queue = self.queue.lock();
        let next = queue.poll_timeout();
        let changed = change(&mut queue);
        let earlier = queue.poll_timeout() != next;
        drop(queue);
        if earlier {
            self.rearm.notify_one();
        }
        changed
    }

    /// Removes a timer. Returns the time at which it would have been due.
    pub(crate) fn cancel(&self, owner: Pid, timer: TimerRef) -> Option<Instant> {
        // Drop the message after releasing the lock.
        let removed = self.queue.lock().remove(owner, timer);
        removed.map(|(at, _)| Instant::from_std(at))
    }

    /// Returns the time at which a timer is due.
    pub(crate) fn due_at(&self, owner: Pid, timer: TimerRef) -> Option<Instant> {
        let at = self.queue.lock().due_at(owner, timer);
        at.map(Instant::from_std)
    }

    /// Removes the timers of a process that has ended.
    pub(crate) fn forget(&self, owner: Pid) {
        if self.used.load(Ordering::Acquire) {
            let gone = self.queue.lock().remove_all(owner);
            drop(gone);
        }
    }

    /// Posts the messages of the timers that are due. Runs until its task is aborted, when the node
    /// ends.
    pub(crate) async fn run(&self) {
        loop {
            let now = Instant::now().into_std();
            // Lock for each timer separately: posting, and the wakers that it calls, run without
            // the lock.
            while let Some((timer, message)) = self.poll_due(now) {
                message.send(timer);
            }
            let next = self.queue.lock().poll_timeout();
            let Some(next) = next else {
                self.rearm.notified().await;
                continue;
            };
            tokio::select! {
                // A random choice would keep a simulated run from being repeated.
                biased;
                () = sleep_until(Instant::from_std(next)) => {}
                () = self.rearm.notified() => {}
            }
        }
    }

    fn poll_due(&self, now: std::time::Instant) -> Option<(TimerRef, TimerMessage)> {
        self.queue.lock().poll_due(now)
    }
}
