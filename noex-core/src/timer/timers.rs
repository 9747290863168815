//! `Timers`: posts a message to a process when a timer is due.
//!
//! One task sleeps until the earliest timer of the node is due, and posts its message to the
//! mailbox. The message thus gets its place in the queue on time, even while the process is busy.
//! A server's timer without a delay skips that task, unless it could overtake an earlier timer.

use std::any::Any;
use std::sync::{OnceLock, Weak};

use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};

use super::queue::TimerQueue;
use super::shards::TimerShards;
use crate::cores::Sharding;
use crate::id::{Pid, TimerRef};
use crate::mailbox::Info;
use crate::process::{AnyProcess, Contained};
use crate::task;
use crate::yielding::Slices;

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
    sharding: Sharding,
    /// Created for the first timer. Until then, there is nothing to remove when a process ends.
    shards: OnceLock<TimerShards<TimerMessage>>,
    rearm: Notify,
}

impl Timers {
    pub(crate) fn new(sharding: Sharding) -> Self {
        Self {
            sharding,
            shards: OnceLock::new(),
            rearm: Notify::new(),
        }
    }

    pub(crate) fn start(&self, owner: Pid, at: Instant, message: TimerMessage) -> TimerRef {
        self.add(owner, |queue| queue.insert(owner, at.into_std(), message))
    }

    pub(crate) fn restart(&self, owner: Pid, timer: TimerRef, at: Instant, message: TimerMessage) {
        let at = at.into_std();
        self.add(owner, |queue| queue.insert_again(owner, timer, at, message));
    }

    /// Returns a number for a timer that is due now, and that the caller posts. Returns `None` if
    /// the timer has to wait behind another one.
    pub(crate) fn skip_queue(&self, owner: Pid) -> Option<TimerRef> {
        self.shards()
            .skip_queue(owner, || Instant::now().into_std())
    }

    fn shards(&self) -> &TimerShards<TimerMessage> {
        let create = || TimerShards::new(self.sharding.timer_shards());
        self.shards.get_or_init(create)
    }

    fn add<R>(&self, owner: Pid, add: impl FnOnce(&mut TimerQueue<TimerMessage>) -> R) -> R {
        let (added, has_new_timeout) = self.shards().add(owner, add);
        if has_new_timeout {
            self.rearm.notify_one();
        }
        added
    }

    /// Removes a timer. Returns the time at which it would have been due.
    pub(crate) fn cancel(&self, owner: Pid, timer: TimerRef) -> Option<Instant> {
        let removed = self.shards.get()?.remove(owner, timer);
        removed.map(|(at, _)| Instant::from_std(at))
    }

    /// Returns the time at which a timer is due.
    pub(crate) fn due_at(&self, owner: Pid, timer: TimerRef) -> Option<Instant> {
        let at = self.shards.get()?.due_at(owner, timer);
        at.map(Instant::from_std)
    }

    /// Removes the timers of a process that has ended.
    pub(crate) fn forget(&self, owner: Pid) {
        if let Some(shards) = self.shards.get() {
            drop(shards.remove_all(owner));
        }
    }

    /// Posts the messages of the timers that are due. Runs until its task is aborted, when the node
    /// ends.
    pub(crate) async fn run(&self) {
        loop {
            let now = Instant::now();
            let mut slices = Slices::new(now);
            // Lock for each timer separately: posting, and the wakers that it calls, run without
            // the lock.
            while let Some((timer, message)) = self.poll_due(now.into_std()) {
                message.send(timer);
                slices.yield_if_over().await;
            }
            let next = self.shards.get().and_then(TimerShards::poll_timeout);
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
        self.shards.get()?.poll_due(now)
    }
}
