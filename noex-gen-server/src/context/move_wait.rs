//! `MoveWait`: a server that must move first lets its late replies and its tasks finish.
//!
//! Meanwhile, calls and casts stay in the mailbox and move with it, because they would begin more
//! work that is cut off. The server only takes what can end the wait:
//!
//! | item | is taken |
//! |---|---|
//! | the result of a task | always |
//! | a timer, or another info message | while a reply is owed |
//! | one of its own events | while a reply is owed, and no item is taken |
//! | a cast | while a reply is owed and no task is awaited, if it is the first message and has arrived after the request to stop |
//!
//! Such a cast usually comes from a task or a helper, and has the answer to a call.
//!
//! Some work is not awaited, because it would delay each move: the reply to `until`, whose caller
//! repeats it, and work that descends from a continuation of the start, which the next process
//! begins again. Nor are the info messages in a backlog, which would overtake the casts of their
//! senders. The movable workers of a tree share one deadline, so that their waits don't add up.

use std::sync::atomic::Ordering;
use std::time::Duration;

use noex_core::call::OwedReplies;
use noex_core::mailbox::Info;
use noex_core::stop_budget::StopMark;
use noex_core::{EventKind, ExitReason, LocalNode, Pid, TimerRef, report};
use tokio::time::Instant;

use super::mailbox_scan::{Firsts, ItemAt, MailboxScan, QueuedItem};
use super::pending_work::PendingWork;
use crate::hosting::moving::WaitRequest;
use crate::task::TaskResult;

/// How long a server waits at most.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Nothing tells a server that a reply was sent, so it checks after a delay that doubles.
const CHECK_DELAY_MIN: Duration = Duration::from_millis(1);
const CHECK_DELAY_MAX: Duration = Duration::from_millis(64);

/// What a distributed child keeps for `terminate`, before its stopping node interrupts it.
const TERMINATE_RESERVE: Duration = Duration::from_secs(2);

/// The stop that follows a wait.
#[derive(Debug)]
pub(crate) struct DelayedStop {
    pub(crate) reason: ExitReason,
    /// Whether it was asked for with a `StopRequest`.
    pub(crate) leaves_state: bool,
}

pub(super) struct MoveWait {
    stop: DelayedStop,
    is_entity: bool,
    until: Instant,
    replies: OwedReplies,
    /// The tasks that still owed a result when the wait began.
    first_tasks: Vec<Pid>,
    check: TimerRef,
    check_delay: Duration,
    scan: MailboxScan,
}

/// What a timer means for the wait.
pub(crate) enum Checked {
    OtherTimer,
    Waiting,
    Over(DelayedStop),
}

impl PendingWork {
    /// Makes the next stop of a distributed child wait.
    pub(crate) fn expect_move(&self, request: WaitRequest) {
        self.state.lock().moving().wait_request = Some(request);
    }

    /// Returns the request from [`expect_move`](Self::expect_move), once.
    pub(crate) fn take_wait_request(&self) -> Option<WaitRequest> {
        self.state.lock().moving.as_mut()?.wait_request.take()
    }

    #[inline]
    pub(crate) fn is_waiting_to_move(&self) -> bool {
        self.is_waiting_to_move.load(Ordering::Relaxed)
    }

    /// Begins to wait. `replies` can include calls in the mailbox. Returns the `stop` if nothing is
    /// open.
    pub(crate) fn begin_wait(
        &self,
        node: &LocalNode,
        owner: Pid,
        stop: DelayedStop,
        mut replies: OwedReplies,
        limit: Option<Instant>,
    ) -> Option<DelayedStop> {
        let first_tasks = self.tasks.awaited();
        if !replies.has_waiting(node) && !self.tasks.has_open(node, &first_tasks) {
            return Some(stop);
        }

        let until = Instant::now() + WAIT_MAX;
        self.state.lock().moving().wait = Some(MoveWait {
            stop,
            is_entity: node.key_of(owner).is_some(),
            until: limit.map_or(until, |limit| limit.min(until)),
            replies,
            first_tasks,
            check: node.start_timer(owner, CHECK_DELAY_MIN),
            check_delay: CHECK_DELAY_MIN,
            scan: MailboxScan::default(),
        });
        self.is_waiting_to_move.store(true, Ordering::Relaxed);
        self.set_pending();
        None
    }

    /// Returns the index of the item that a waiting server takes next, unless it has to sleep.
    pub(crate) fn choose_item<'a>(
        &self,
        node: &LocalNode,
        owner: Pid,
        item_at: &dyn Fn(usize) -> Option<QueuedItem<'a>>,
    ) -> Option<usize> {
        let mut state = self.state.lock();
        if !state.continuations.is_empty() {
            return Some(0);
        }
        let wait = state.moving().wait.as_mut().expect("the server waits");
        let mailbox = wait.look_through(item_at);
        let owes_replies = wait.replies.has_waiting(node);
        let has_tasks = self.tasks.has_open(node, &wait.first_tasks);
        if wait.is_overdue(node) || !(owes_replies || has_tasks) {
            node.post_urgent(owner, Info::Timer(wait.check));
            return Some(0);
        }

        if !owes_replies {
            return mailbox.own;
        }
        if !has_tasks {
            // A `Down` must not overtake the last cast of its process.
            return mailbox.info.into_iter().chain(mailbox.late_cast).min();
        }
        mailbox.info
    }

    /// Returns `true` if a waiting server has yet to send a reply.
    pub(crate) fn owes_replies(&self, node: &LocalNode) -> bool {
        let mut state = self.state.lock();
        let wait = state.moving().wait.as_mut().expect("the server waits");
        wait.replies.has_waiting(node)
    }

    /// Checks whether the wait is over, if `timer` is the one that asks for that.
    pub(crate) fn check_wait(&self, node: &LocalNode, owner: Pid, timer: TimerRef) -> Checked {
        let mut state = self.state.lock();
        let wait = state.moving().wait.as_mut().expect("the server waits");
        if timer != wait.check {
            return Checked::OtherTimer;
        }
        node.cancel_timer(owner, timer);

        let is_open =
            wait.replies.has_waiting(node) || self.tasks.has_open(node, &wait.first_tasks);
        if !is_open || wait.is_overdue(node) {
            drop(state);
            return Checked::Over(self.end_wait(node, owner));
        }
        wait.check_delay = CHECK_DELAY_MAX.min(wait.check_delay * 2);
        let left = wait.until.saturating_duration_since(Instant::now());
        wait.check = node.start_timer(owner, wait.check_delay.min(left));
        Checked::Waiting
    }

    /// Returns `true` if the wait has begun with an [`Info::Stop`] that has this `reason`.
    pub(crate) fn delays_stop(&self, reason: &ExitReason) -> bool {
        let mut state = self.state.lock();
        let wait = state.moving().wait.as_ref();
        wait.is_some_and(|wait| !wait.stop.leaves_state && wait.stop.reason == *reason)
    }

    /// Ends the wait, and logs what is cut off.
    pub(crate) fn end_wait(&self, node: &LocalNode, pid: Pid) -> DelayedStop {
        let wait = self.state.lock().moving().wait.take();
        let mut wait = wait.expect("the server waits");
        self.is_waiting_to_move.store(false, Ordering::Relaxed);

        let server = noex_core::process::current_server();
        let key = node.key_of(pid);
        let count = wait.replies.count(node);
        if count > 0 {
            report!(
                warn, node, EventKind::SlowEnd, server?, %pid, ?key, count,
                "server must leave its node, and still owes late replies: their calls fail, unless \
                 another process sends the replies"
            );
        }
        // The next process begins the tasks of the start again.
        let count = self.tasks.count_open(node, &[]);
        if count > 0 {
            report!(
                warn, node, EventKind::SlowEnd, server?, %pid, ?key, count,
                "server must leave its node, and its tasks have not finished: cancelling them; use \
                 a job for work that must survive a move"
            );
        }
        wait.stop
    }
}

impl MoveWait {
    fn look_through(&mut self, item_at: ItemAt<'_, '_>) -> Firsts {
        let is_own = |info: &Info| match info {
            Info::Other(value) => value.is::<TaskResult>(),
            Info::Timer(timer) => *timer == self.check,
            _ => false,
        };
        self.scan.search(item_at, &is_own, &mut self.replies)
    }

    /// A stopping node kills the servers that are late, so the wait ends well before that.
    fn is_overdue(&self, node: &LocalNode) -> bool {
        let now = Instant::now();
        let is_node_late = if self.is_entity {
            node.stop_time(StopMark::Handover)
                .is_some_and(|at| now >= at)
        } else {
            node.stop_time(StopMark::Interrupt)
                .is_some_and(|at| now + TERMINATE_RESERVE >= at)
        };
        now >= self.until || is_node_late
    }
}
