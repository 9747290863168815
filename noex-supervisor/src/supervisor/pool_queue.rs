//! `PoolQueue`: the process behind `NextFree`, which gives each message to a free worker.
//!
//! Its mailbox has the same type as those of the workers, so senders treat it like any server.
//!
//! A call that expires in the queue fails with `Full`. The queue marks the call's reply cell, and
//! removes the mark before a worker gets the call. The caller reads the mark after the expiry, so
//! this needs no timer. A call that is still in the queue's own mailbox has no mark, and reports
//! `Timeout`.
//!
//! With a capacity, the queue still takes each message immediately, but only frees its place in the
//! mailbox when a worker gets it. So backpressure, metrics and alerts are those of any mailbox.
//! Without a capacity, the first 65,536 messages only appear in `pool_backlog.rs`, because counting
//! them would raise alerts in programs that work.
//!
//! The queue is the newest child of the pool, so it stops first, while the workers can still handle
//! the backlog. No worker is restarted meanwhile. With `OneForAll` and `RestForOne`, a restart
//! stops the queue too, and so can be delayed by up to the shutdown time.

use std::any::type_name;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::call::{CallGuard, SkipReason};
use noex_core::inspect::Status;
use noex_core::mailbox::{CAPACITY_DEFAULT, Incoming, Info, PoolLag, PushError};
use noex_core::process::{Inbox, Process, Receiver, drop_contained, refuse};
use noex_core::{CallError, EventKind, ExitReason, report};
use noex_gen_server::{GenServer, Request};
use tokio::time::{Sleep, sleep};

use super::pool_backlog::BacklogGauge;

/// The number of waiting messages at which further ones stay in the mailbox, unless the queue has a
/// capacity.
const WAITING_MAX: usize = CAPACITY_DEFAULT.get();

/// How often the queue looks for a worker that is being restarted, while messages wait.
const RESTART_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// A call or a cast.
type Message<S> = Incoming<Request<S>>;

/// The messages that wait for a worker of one pool.
pub(super) struct PoolQueue<S: GenServer> {
    name: Arc<str>,
    process: Arc<Process<Request<S>>>,
    inbox: Inbox<Request<S>>,
    waiting: VecDeque<Message<S>>,
    /// Whether the waiting messages keep their places in the mailbox, whose capacity is then that
    /// of the whole queue.
    is_mailbox: bool,
    /// The senders that waited for room when messages were last taken. Only set if `is_mailbox`.
    senders: usize,
    gauge: BacklogGauge,
    workers: Vec<Worker<S>>,
    /// The worker that is asked first, so that free workers take turns.
    next: usize,
    lag: PoolLag,
    restart_check: Option<Pin<Box<Sleep>>>,
    /// Set when the queue was asked to stop. It first hands out the waiting messages.
    stop: Option<ExitReason>,
}

struct Worker<S: GenServer> {
    name: Arc<str>,
    /// The process that had the name at the last lookup.
    process: Option<Arc<Process<Request<S>>>>,
    /// Whether it may still be handling a message from this queue.
    has_message: bool,
}

impl<S: GenServer> PoolQueue<S> {
    pub(super) fn new(
        receiver: Receiver<Request<S>>,
        name: &Arc<str>,
        workers: &[Arc<str>],
        is_mailbox: bool,
    ) -> Self {
        let (process, inbox) = receiver.into_parts();
        let gauge = BacklogGauge::new(process.node(), process.pid(), type_name::<S>(), is_mailbox);
        let worker = |name: &Arc<str>| Worker {
            name: Arc::clone(name),
            process: None,
            has_message: false,
        };
        Self {
            name: Arc::clone(name),
            process,
            inbox,
            waiting: VecDeque::new(),
            is_mailbox,
            senders: 0,
            gauge,
            workers: workers.iter().map(worker).collect(),
            next: 0,
            lag: PoolLag::default(),
            restart_check: None,
            stop: None,
        }
    }

    pub(super) async fn run(mut self) -> ExitReason {
        poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ExitReason> {
        if self.is_mailbox {
            self.receive_held(cx);
            self.hand_out(cx);
            self.process.mailbox().release_held(self.waiting.len());
        } else {
            loop {
                let is_inbox_empty = self.receive(cx);
                self.hand_out(cx);
                if is_inbox_empty || self.waiting.len() >= WAITING_MAX {
                    break;
                }
            }
        }
        self.gauge.set_taken(self.waiting.len());

        if self.waiting.is_empty() && self.stop.is_none() {
            self.restart_check = None;
            self.waiting.shrink_to(4 * self.workers.len() + 256);
            return Poll::Pending;
        }

        let leaves_unread = !self.is_mailbox && self.waiting.len() >= WAITING_MAX;
        if leaves_unread && !self.has_running_worker() && self.has_unread_stop() {
            // The request waits behind messages that no worker will make room for.
            self.begin_stop(ExitReason::Shutdown);
        }
        if let Some(reason) = self.stop.clone() {
            return self.poll_stopped(cx).map(|()| reason);
        }
        if leaves_unread || self.workers.iter().any(|worker| worker.process.is_none()) {
            self.check_again_later(cx);
        }
        Poll::Pending
    }

    /// Waits until the workers have handled all messages, or none of them runs.
    #[cold]
    fn poll_stopped(&mut self, cx: &Context<'_>) -> Poll<()> {
        if self.waiting.is_empty() {
            return self.poll_handled(cx);
        }
        if self.has_running_worker() {
            return Poll::Pending;
        }

        // The supervisor restarts no worker while it waits for this process.
        self.pass_to_kept_mailboxes();
        Poll::Ready(())
    }

    /// Spreads the waiting messages over the kept mailboxes, which outlive this process.
    #[cold]
    fn pass_to_kept_mailboxes(&mut self) {
        let mut kept = Vec::from_iter(0..self.workers.len());
        while !self.waiting.is_empty() && !kept.is_empty() {
            kept.retain(|index| self.workers[*index].has_kept_mailbox(&self.process));
            for index in &kept {
                self.give_next_to(*index);
            }
        }
    }

    /// Takes messages out of the mailbox. Returns `false` if it has stopped at the limit.
    fn receive(&mut self, cx: &mut Context<'_>) -> bool {
        while self.waiting.len() < WAITING_MAX {
            let mut next = None;
            if self
                .inbox
                .poll_next(&self.process, &mut next, cx)
                .is_pending()
            {
                return true;
            }
            if let Some(item) = next
                && let Some(reason) = add(&mut self.waiting, item)
            {
                self.begin_stop(reason);
            }
        }
        false
    }

    /// Takes all messages out of the mailbox, without making room for others.
    fn receive_held(&mut self, cx: &Context<'_>) {
        self.senders = self.process.mailbox().waiting_senders();
        let mut stop = None;
        let held = self.waiting.len();
        self.inbox.take_held(&self.process, held, cx, |item| {
            if let Some(reason) = add(&mut self.waiting, item) {
                stop.get_or_insert(reason);
            }
        });
        if let Some(reason) = stop {
            self.begin_stop(reason);
        }
    }

    /// Refuses further messages, and takes over all that were accepted.
    #[cold]
    fn begin_stop(&mut self, reason: ExitReason) {
        self.stop.get_or_insert(reason);
        for item in self.inbox.take_all(&self.process) {
            let _later_stop = add(&mut self.waiting, item);
        }
    }

    /// Gives one message to each free worker. If messages remain, every running worker wakes the
    /// task when it becomes free.
    fn hand_out(&mut self, cx: &Context<'_>) {
        let mut unavailable = 0;
        while unavailable < self.workers.len() && !self.waiting.is_empty() {
            let index = self.next;
            self.next = (index + 1) % self.workers.len();
            let worker = &mut self.workers[index];
            let had_message = worker.has_message;
            let is_free = worker.is_free(&self.process, cx);
            if had_message && !worker.has_message {
                self.lag.handle_done(self.process.node(), index);
                if self.stop.is_some() {
                    self.process.node().note_progress_of(self.process.pid());
                }
            }
            if is_free {
                self.give_next_to(index);
                unavailable = 0;
            } else {
                unavailable += 1;
            }
        }

        // While all workers hang, the calls that have ended must not fill the queue.
        while let Some(guard) = self.waiting.front().and_then(guard_of)
            && let Some(why) = guard.skip_reason(self.process.node())
        {
            self.note_skipped(guard, why);
            refuse(self.waiting.pop_front(), true, &CallError::Full);
        }
        let backlog = self.backlog();
        self.lag.end_if_over(self.process.node(), backlog);
    }

    /// Gives the oldest message that is still wanted to a free worker.
    fn give_next_to(&mut self, index: usize) {
        while let Some(message) = self.waiting.pop_front() {
            let guard = guard_of(&message);
            if let Some(guard) = guard
                && !self.assign(guard, index)
            {
                refuse(message, true, &CallError::Full);
                continue;
            }

            let worker = &mut self.workers[index];
            worker.has_message = true;
            let process = worker.process.as_ref().expect("the worker has a process");
            match message {
                Incoming::Message(request) => {
                    if let Err(PushError::Closed(request) | PushError::Full(request)) =
                        process.mailbox().push_accepted(request)
                    {
                        // The worker has just exited.
                        if let Some(guard) = guard {
                            guard.note_unassigned();
                        }
                        self.waiting.push_front(Incoming::Message(request));
                    }
                }
                Incoming::Encoded(inbound) => {
                    process.node().inherit_encoded(process.pid(), inbound);
                }
                Incoming::Info(_) => unreachable!("only calls and casts wait"),
            }
            return;
        }
    }

    /// Records that a worker gets a call. Returns `false` if the caller no longer waits, or the
    /// reply would be late.
    fn assign(&mut self, call: CallGuard, index: usize) -> bool {
        let worker = &self.workers[index];
        let process = worker.process.as_ref().expect("the worker has a process");
        if let Err(why) = call.assign(process) {
            self.note_skipped(call, why);
            return false;
        }
        let backlog = self.backlog();
        self.lag.admit(self.process.node(), call, index, backlog)
    }

    #[cold]
    fn note_skipped(&mut self, call: CallGuard, why: SkipReason) {
        self.process.count_skipped(why);
        if why == SkipReason::Expired {
            self.lag.handle_timed_out(self.process.node(), call);
        }
    }

    /// Waits until the workers have handled the messages that they got from this queue.
    fn poll_handled(&mut self, cx: &Context<'_>) -> Poll<()> {
        for worker in &mut self.workers {
            if worker.has_message {
                // This clears `has_message`, also if the worker has exited.
                worker.is_free(&self.process, cx);
            }
            if worker.has_message {
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }

    /// Returns the number of messages that wait in the queue, or for room in it. A small queue is
    /// often empty for a moment, even in an overload.
    fn backlog(&self) -> usize {
        self.waiting.len() + self.senders
    }

    /// A kept mailbox belongs to a suspended process until its worker is restarted.
    #[cold]
    fn has_running_worker(&self) -> bool {
        let is_running = |process: &Arc<Process<_>>| {
            let load = process.node().load_of(process.pid());
            !matches!(load, Some((Status::Suspended, _)))
        };
        self.workers
            .iter()
            .filter_map(|worker| worker.process.as_ref())
            .any(is_running)
    }

    #[cold]
    fn has_unread_stop(&self) -> bool {
        let is_stop = |item: &Message<S>| match item {
            Incoming::Info(info) => matches!(**info, Info::Stop(_) | Info::Exit(_)),
            Incoming::Message(_) | Incoming::Encoded(_) => false,
        };
        let mut has_stop = (0..).map_while(|index| self.inbox.peek(index)).any(is_stop);
        let look = |item: &Message<S>| has_stop |= is_stop(item);
        self.process.mailbox().peek(usize::MAX, look);
        has_stop
    }

    /// Wakes the task after a delay, because nothing announces that a worker has its name again, or
    /// that a request to stop has arrived while the queue is full.
    #[cold]
    fn check_again_later(&mut self, cx: &mut Context<'_>) {
        let start = || Box::pin(sleep(RESTART_CHECK_INTERVAL));
        let check = self.restart_check.get_or_insert_with(start);
        if check.as_mut().poll(cx).is_ready() {
            self.restart_check = None;
            cx.waker().wake_by_ref();
        }
    }
}

/// Passes on the messages that no worker has got, or else fails them, also if the queue is killed.
impl<S: GenServer> Drop for PoolQueue<S> {
    fn drop(&mut self) {
        self.begin_stop(ExitReason::Shutdown);
        self.pass_to_kept_mailboxes();

        let mut dropped = 0_usize;
        for message in self.waiting.drain(..) {
            match message {
                Incoming::Encoded(inbound) if inbound.is_call() => {
                    inbound.fail(&CallError::NoProcess);
                }
                call if guard_of(&call).is_some() => refuse(call, true, &CallError::NoProcess),
                cast => {
                    dropped += 1;
                    drop_contained(cast);
                }
            }
        }
        if dropped > 0 {
            let child = &*self.name;
            report!(
                warn,
                self.process.node(),
                EventKind::CastsUnhandled,
                child,
                dropped,
                "pool stopped while casts were waiting for a free worker: dropping them"
            );
        }
    }
}

impl<S: GenServer> Worker<S> {
    /// Returns `true` if the worker is free. Otherwise it either wakes the task of `cx` when that
    /// changes, or has no process.
    fn is_free(&mut self, queue: &Process<Request<S>>, cx: &Context<'_>) -> bool {
        loop {
            if let Some(process) = &self.process {
                match process.mailbox().poll_idle(cx) {
                    Poll::Pending => return false,
                    Poll::Ready(Ok(())) => {
                        self.has_message = false;
                        return true;
                    }
                    Poll::Ready(Err(_exited)) => self.has_message = false,
                }
            }

            self.find_next_process(queue);
            if self.process.is_none() {
                return false;
            }
        }
    }

    fn has_kept_mailbox(&mut self, queue: &Process<Request<S>>) -> bool {
        match &self.process {
            Some(process) if !process.mailbox().is_sealed() => {}
            Some(_) | None => self.find_next_process(queue),
        }
        self.process
            .as_ref()
            .is_some_and(|process| process.mailbox().is_kept())
    }

    /// Looks the worker up, if it has no process that takes messages.
    fn find_next_process(&mut self, queue: &Process<Request<S>>) {
        let node = queue.node();
        // A kept mailbox is passed on before the name.
        let successor = self.process.as_ref().and_then(|exited| exited.successor());
        let found = successor.or_else(|| node.find(node.whereis(&self.name)?).ok());
        self.process = found.filter(|next: &Arc<Process<_>>| !next.mailbox().is_sealed());
    }
}

/// Adds a call or a cast to the `waiting` messages. Returns the reason if `item` is a request to
/// stop.
fn add<S: GenServer>(waiting: &mut VecDeque<Message<S>>, item: Message<S>) -> Option<ExitReason> {
    if let Incoming::Info(info) = item {
        return match *info {
            Info::Stop(reason) => Some(reason),
            Info::Exit(exit) => Some(exit.reason),
            _has_no_handler => None,
        };
    }
    if let Some(guard) = guard_of(&item) {
        guard.note_unassigned();
    }
    waiting.push_back(item);
    None
}

fn guard_of<S: GenServer>(message: &Message<S>) -> Option<CallGuard> {
    match message {
        Incoming::Message(request) => request.guard(),
        Incoming::Encoded(_) | Incoming::Info(_) => None,
    }
}
