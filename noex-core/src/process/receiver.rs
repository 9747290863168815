//! `Receiver` and `Inbox`: the receiving side of a mailbox.

use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::task::coop::{has_budget_remaining, poll_proceed};

use super::Process;
use super::handle::ProcessHeader;
use super::scope::{begin_time_slice, fail_all, take_unanswered, time_slice_began};
use super::time_slice::TimeSlice;
use super::turns::Turns;
use crate::call::CallError;
use crate::id::Pid;
use crate::inspect::{MessageKind, trace_event, trace_taken};
use crate::mailbox::{
    AnyMailbox, Batch, EXIT, Incoming, Info, LEASED, MARKED, SUSPENDED, UNANSWERED, URGENT,
};
use crate::node::LocalNode;

/// Receives the messages of a process.
///
/// # Examples
/// A process that adds up numbers until it is asked to stop:
/// ```
/// use noex::prelude::*;
/// use noex::process::{Incoming, Receiver};
///
/// async fn add_up(mut mailbox: Receiver<u64>) -> ExitReason {
///     let mut sum = 0;
///     loop {
///         match mailbox.recv().await {
///             Incoming::Message(number) => sum += number,
///             Incoming::Info(info) => {
///                 if let Info::Stop(reason) = *info {
///                     println!("{sum}");
///                     return reason;
///                 }
///             }
///             Incoming::Encoded(_) => {}
///         }
///     }
/// }
/// ```
pub struct Receiver<M> {
    process: Arc<Process<M>>,
    inbox: Inbox<M>,
}

/// A [`Receiver`] without its process, for code that has access to the process anyway. The process
/// is passed to each method.
pub struct Inbox<M> {
    batch: Batch<M>,
    time_slice: TimeSlice,
}

impl<M: Send + 'static> Receiver<M> {
    pub(crate) fn new(process: Arc<Process<M>>) -> Self {
        let inbox = Inbox {
            batch: Batch::new(),
            time_slice: TimeSlice::new(),
        };
        Self { process, inbox }
    }

    /// Splits the receiver into the process and its inbox.
    #[doc(hidden)]
    pub fn into_parts(self) -> (Arc<Process<M>>, Inbox<M>) {
        (self.process, self.inbox)
    }

    /// Receives the next item. Items are received in the order in which they arrived.
    ///
    /// # Cancel safety
    /// No message is lost if the future is dropped.
    pub async fn recv(&mut self) -> Incoming<M> {
        let mut next = None;
        poll_fn(|cx| {
            ready!(self.inbox.poll_next(&self.process, &mut next, cx));
            let Some(next) = next.take() else {
                return Poll::Pending;
            };
            self.note(&next);
            Poll::Ready(next)
        })
        .await
    }

    /// Returns the pid of the process.
    #[must_use]
    pub fn pid(&self) -> Pid {
        self.process.pid()
    }

    /// Returns the node that the process runs on.
    #[must_use]
    pub fn node(&self) -> &LocalNode {
        self.process.node()
    }

    /// Returns the process.
    #[must_use]
    pub const fn process(&self) -> &Arc<Process<M>> {
        &self.process
    }

    /// Receives the next item for which `wanted` returns `true` (OTP's selective receive).
    ///
    /// Skipped items stay in the mailbox in their original order and are received later. Until
    /// then, they count towards the capacity of the mailbox.
    ///
    /// # Examples
    /// Wait for an answer before handling other messages:
    /// ```
    /// use noex::process::{Incoming, Receiver};
    ///
    /// async fn answer(mailbox: &mut Receiver<(u32, String)>, question: u32) -> Option<String> {
    ///     let answers = |incoming: &Incoming<_>| {
    ///         matches!(incoming, Incoming::Message((number, _)) if *number == question)
    ///     };
    ///     match mailbox.recv_matching(answers).await {
    ///         Incoming::Message((_, text)) => Some(text),
    ///         _ => None,
    ///     }
    /// }
    /// ```
    ///
    /// # Cancel safety
    /// No message is lost if the future is dropped.
    pub async fn recv_matching(
        &mut self,
        mut wanted: impl FnMut(&Incoming<M>) -> bool,
    ) -> Incoming<M> {
        let process = &self.process.header;
        poll_fn(|cx| poll_time_slice(&mut self.inbox.time_slice, process, cx)).await;

        let mut seen = 0;
        poll_fn(|cx| {
            let coop = ready!(poll_proceed(cx));
            let process = &self.process.header;
            let mailbox = self.process.mailbox();
            let batch = &mut self.inbox.batch;
            // Drop requests for the state of the process, so that they don't wait until a matching
            // message arrives. Their senders then learn that the process does not show its state.
            while let Some(request) =
                ready!(poll_control(process, &mailbox.as_any(), batch.len(), cx))
            {
                drop(request);
            }

            loop {
                if let Some(found) = batch.remove_matching(seen, &mut wanted) {
                    coop.made_progress();
                    mailbox.as_any().update_batch_len(batch.len());
                    mailbox.header().release(found.view());
                    self.note(&found);
                    trace(&self.process, &found);
                    return Poll::Ready(found);
                }

                seen = batch.len();
                ready!(mailbox.poll_more(batch, cx));
            }
        })
        .await
    }

    fn note(&self, taken: &Incoming<M>) {
        match taken {
            Incoming::Message(_) => self.process.note_kind(MessageKind::Message),
            Incoming::Encoded(inbound) => self.process.note_kind(MessageKind::of_encoded(inbound)),
            Incoming::Info(info) => self.process.note_info(info),
        }
    }
}

impl<M: Send + 'static> Inbox<M> {
    /// Puts the next item for `process` into `place`, which must be empty. The caller must record
    /// the kind of the item with `Process::note_kind`.
    pub fn poll_next(
        &mut self,
        process: &Process<M>,
        place: &mut Option<Incoming<M>>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let next = if process.mailbox().header().control_flags() == 0 {
            self.poll_queue(process, place, cx)
        } else {
            self.poll_watched(process, place, cx)
        };
        if next.is_pending() {
            self.time_slice.end();
        }
        next
    }

    /// Like [`poll_next`](Self::poll_next), for a process that also waits for events of its own.
    /// Returns an event, or `None` if `place` has an item. `poll_event` is only called while the
    /// process may take a message.
    #[doc(hidden)]
    #[inline]
    pub fn poll_beside_events<E>(
        &mut self,
        process: &Process<M>,
        turns: &mut Turns,
        place: &mut Option<Incoming<M>>,
        poll_event: impl FnOnce(&mut Context<'_>) -> Poll<E>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<E>> {
        let mailbox = process.mailbox();
        let header = mailbox.header();
        if header.control_flags() != 0 {
            let left = self.batch.len();
            let urgent = ready!(poll_control(&process.header, &mailbox.as_any(), left, cx));
            if let Some(urgent) = urgent {
                trace(process, place.insert(Incoming::Info(urgent)));
                return Poll::Ready(None);
            }
        }
        if self.time_slice.should_check_clock()
            && let Some(length) = end_time_slice(&mut self.time_slice, process.node(), cx)
        {
            turns.handle_slice_end(length);
            return Poll::Pending;
        }

        let is_stop_queued = header.is_stop_queued();
        if turns.owes_time() {
            turns.handle_time(self.measure_next(process.node()), is_stop_queued);
        }
        let is_mailbox_first = turns.is_mailbox_first();
        if is_mailbox_first {
            // Events may spend none of tokio's budget, and a paused clock ends no time slice.
            ready!(poll_proceed(cx)).made_progress();
            turns.handle_mailbox();
            if self.poll_item(process, place, cx).is_ready() {
                return Poll::Ready(None);
            }
            turns.handle_no_message();
        }

        let had_budget = has_budget_remaining();
        if let Poll::Ready(event) = poll_event(cx) {
            turns.handle_event(is_stop_queued);
            process.note_kind(MessageKind::Event);
            if header.is_traced() {
                trace_event(process);
            }
            return Poll::Ready(Some(event));
        }
        if had_budget {
            turns.handle_no_event();
        }

        if !is_mailbox_first {
            if had_budget && !has_budget_remaining() {
                turns.handle_spent_budget(is_stop_queued);
            }
            // Events that had no budget only seem to be pending, and so they keep their turn.
            let coop = ready!(poll_proceed(cx));
            turns.handle_mailbox();
            if self.poll_item(process, place, cx).is_ready() {
                coop.made_progress();
                return Poll::Ready(None);
            }
        }
        self.time_slice.end();
        Poll::Pending
    }

    /// Like [`poll_beside_events`](Self::poll_beside_events), while the queued items must stay in
    /// the mailbox. Returns `None` if `place` has an urgent request.
    #[doc(hidden)]
    pub fn poll_only_events<E>(
        &mut self,
        process: &Process<M>,
        place: &mut Option<Incoming<M>>,
        poll_event: impl FnOnce(&mut Context<'_>) -> Poll<E>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<E>> {
        let mailbox = process.mailbox().as_any();
        let left = self.batch.len();
        if let Some(urgent) = ready!(poll_control(&process.header, &mailbox, left, cx)) {
            trace(process, place.insert(Incoming::Info(urgent)));
            return Poll::Ready(None);
        }
        ready!(poll_time_slice(&mut self.time_slice, &process.header, cx));

        let budget = ready!(poll_proceed(cx));
        let event = ready!(poll_event(cx));
        budget.made_progress();
        process.note_kind(MessageKind::Event);
        if process.mailbox().header().is_traced() {
            trace_event(process);
        }
        Poll::Ready(Some(event))
    }

    /// Passes all queued items to `take`, unless the process is suspended or must exit. The next
    /// item wakes the task of `cx`.
    ///
    /// The items count towards the capacity of the mailbox until `Mailbox::release_held` is called.
    /// `held` is the number of earlier items that still count.
    #[doc(hidden)]
    pub fn take_held(
        &mut self,
        process: &Process<M>,
        held: usize,
        cx: &Context<'_>,
        mut take: impl FnMut(Incoming<M>),
    ) {
        let mailbox = process.mailbox();
        loop {
            match poll_control(&process.header, &mailbox.as_any(), held, cx) {
                // The sender learns that the process does not show its state.
                Poll::Ready(Some(request)) => drop(request),
                Poll::Ready(None) => break,
                Poll::Pending => return,
            }
        }

        mailbox.take_held(held, &mut self.batch, cx);
        while let Some(item) = self.batch.pop_front() {
            mailbox.header().release(item.view());
            trace(process, &item);
            take(item);
        }
        self.batch.shrink_if_large();
    }

    /// Frees unused memory of the inbox and of the mailbox of `process`. Useful before a long wait.
    pub fn shrink(&mut self, process: &Process<M>) {
        self.batch.shrink();
        process.mailbox().shrink();
    }

    /// Makes the mailbox of `process` refuse further messages, and returns the items that were not
    /// received, in their order.
    pub fn take_all(&mut self, process: &Process<M>) -> Vec<Incoming<M>> {
        let mut items = Vec::new();
        self.take_each(process, |item| items.push(item));
        items
    }

    /// Makes the mailbox of `process` refuse further messages. Returns the number of items that
    /// were not received.
    #[doc(hidden)]
    pub fn seal(&self, process: &Process<M>) -> usize {
        process.mailbox().as_any().seal() + self.batch.len()
    }

    pub(super) const fn batch(&mut self) -> &mut Batch<M> {
        &mut self.batch
    }

    /// Like [`take_all`](Self::take_all), and passes the items to `take`.
    #[doc(hidden)]
    pub fn take_each(&mut self, process: &Process<M>, mut take: impl FnMut(Incoming<M>)) {
        let mailbox = process.mailbox();
        mailbox.seal();
        mailbox.take_all(&mut self.batch);
        while let Some(item) = self.batch.pop_front() {
            take(item);
        }
    }

    /// Returns `true` if `process` has no item and no control request to handle. Takes no lock, and
    /// can return `false` although there is none.
    #[doc(hidden)]
    #[must_use]
    pub fn is_quiet(&self, process: &Process<M>) -> bool {
        self.batch.is_empty() && process.mailbox().header().is_quiet()
    }

    /// Returns one of the items that are received before those in the mailbox.
    #[doc(hidden)]
    #[must_use]
    pub fn peek(&self, index: usize) -> Option<&Incoming<M>> {
        self.batch.get(index)
    }

    /// Takes in all queued items, so that [`peek`](Self::peek) shows them, and makes the next one
    /// wake the task of `cx`. Returns `true` if an urgent request or an exit comes before them.
    #[doc(hidden)]
    pub fn gather(&mut self, process: &Process<M>, cx: &Context<'_>) -> bool {
        let mailbox = process.mailbox();
        while mailbox.poll_more(&mut self.batch, cx).is_ready() {}
        mailbox.header().control_flags() & (EXIT | URGENT) != 0
    }

    /// Makes the item that [`peek`](Self::peek) shows at `index` the next one.
    #[doc(hidden)]
    pub fn prefer(&mut self, index: usize) {
        if let Some(item) = self.batch.remove(index) {
            self.batch.push_front(item);
        }
    }

    /// Puts an item before all others, for a process that only takes its items to pass them on.
    #[doc(hidden)]
    pub fn leave_first(&mut self, item: Incoming<M>) {
        self.batch.push_front(item);
    }

    /// Returns the time, and makes the time slice measure the next handler. Fast messages would
    /// otherwise hide the slow events after them.
    #[cold]
    fn measure_next(&mut self, node: &LocalNode) -> Duration {
        let now = node.uptime();
        time_slice_began(now);
        self.time_slice.expect_slow();
        now
    }

    /// Like [`poll_queue`](Self::poll_queue), but first handles control requests, such as one to
    /// exit or to suspend the process, and logs the item if the process is traced.
    #[cold]
    #[inline(never)]
    fn poll_watched(
        &mut self,
        process: &Process<M>,
        place: &mut Option<Incoming<M>>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let mailbox = process.mailbox();
        let header = mailbox.header();
        let left = self.batch.len();
        if header.control_flags() == LEASED && left == 0 && header.is_still_empty(cx) {
            // There is no message to take, so skip the lease check, which would read the clock.
            return Poll::Pending;
        }
        match ready!(poll_control(&process.header, &mailbox.as_any(), left, cx)) {
            Some(urgent) => *place = Some(Incoming::Info(urgent)),
            None => ready!(self.poll_queue(process, place, cx)),
        }
        if let Some(taken) = place {
            trace(process, taken);
        }
        Poll::Ready(())
    }

    // Always inline: most messages take only this path.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn poll_queue(
        &mut self,
        process: &Process<M>,
        place: &mut Option<Incoming<M>>,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let mailbox = process.mailbox();
        if self.batch.is_empty() {
            if mailbox.header().is_still_empty(cx) {
                return Poll::Pending;
            }
            ready!(poll_time_slice(&mut self.time_slice, &process.header, cx));
            // Spend tokio's cooperative budget once per batch, not once per message.
            let coop = ready!(poll_proceed(cx));
            ready!(mailbox.poll_recv(place, &mut self.batch, cx));
            coop.made_progress();
        } else {
            ready!(poll_time_slice(&mut self.time_slice, &process.header, cx));
            *place = self.batch.pop_front();
            mailbox.as_any().update_batch_len(self.batch.len());
        }

        if matches!(place, Some(Incoming::Message(_))) {
            return Poll::Ready(());
        }
        self.poll_release(process, place, cx)
    }

    /// Like [`poll_queue`](Self::poll_queue), but never yields to other tasks.
    fn poll_item(
        &mut self,
        process: &Process<M>,
        place: &mut Option<Incoming<M>>,
        cx: &Context<'_>,
    ) -> Poll<()> {
        let mailbox = process.mailbox();
        if !self.batch.is_empty() {
            *place = self.batch.pop_front();
            mailbox.as_any().update_batch_len(self.batch.len());
        } else if mailbox.header().is_still_empty(cx) {
            return Poll::Pending;
        } else {
            ready!(mailbox.poll_recv(place, &mut self.batch, cx));
        }

        ready!(self.poll_release(process, place, cx));
        if let Some(taken) = place {
            trace(process, taken);
        }
        Poll::Ready(())
    }

    /// Frees the bytes that the item in `place` took in the mailbox. A call from a congested node
    /// is first replaced with another item.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn poll_release(
        &mut self,
        process: &Process<M>,
        place: &mut Option<Incoming<M>>,
        cx: &Context<'_>,
    ) -> Poll<()> {
        let mailbox = process.mailbox();
        if let Some(taken) = place
            && taken.view().is_congested(cx.waker())
        {
            ready!(mailbox.poll_uncongested(place, &mut self.batch, cx));
        }

        if let Some(taken) = place {
            mailbox.header().release(taken.view());
        }
        Poll::Ready(())
    }
}

/// Returns `Pending` if the time slice is over, so that other tasks run before the process
/// continues.
#[cfg_attr(not(debug_assertions), inline(always))]
fn poll_time_slice(slice: &mut TimeSlice, process: &ProcessHeader, cx: &Context<'_>) -> Poll<()> {
    if slice.should_check_clock() && end_time_slice(slice, &process.node, cx).is_some() {
        return Poll::Pending;
    }
    Poll::Ready(())
}

/// If the time slice is over, wakes the task and returns how long the slice has lasted.
#[cold]
fn end_time_slice(slice: &mut TimeSlice, node: &LocalNode, cx: &Context<'_>) -> Option<Duration> {
    let now = node.uptime();
    let began = time_slice_began(now);
    if !slice.check(began, now) {
        return None;
    }
    // Begin a new time slice here. The process's own task does so at each poll, but the receiver
    // may be polled by another task.
    begin_time_slice();
    cx.waker().wake_by_ref();
    Some(now.saturating_sub(began))
}

fn trace<M: Send + 'static>(process: &Process<M>, taken: &Incoming<M>) {
    if process.mailbox().header().is_traced() {
        trace_taken(process, taken);
    }
}

/// Returns the next request that bypasses the queue and must be answered by the handler, if there
/// is one. Returns `Pending` while the process exits, is suspended or waits for a lease. The batch
/// of the receiver has `left` items.
#[inline]
fn poll_control(
    process: &ProcessHeader,
    mailbox: &AnyMailbox<'_>,
    left: usize,
    cx: &Context<'_>,
) -> Poll<Option<Box<Info>>> {
    let flags = mailbox.header.control_flags();
    if flags & EXIT != 0 {
        // The task handles the exit request before it polls the process again.
        cx.waker().wake_by_ref();
        return Poll::Pending;
    }

    if flags & MARKED != 0 {
        mailbox.header.clear_mark();
        // Publish the exact mailbox length for the slow-handler check. The length is normally
        // updated only after many messages, so a slow process would seem to make no progress for a
        // long time.
        mailbox.header.publish_batch_len(left);
    }
    if flags & UNANSWERED != 0 {
        mailbox.header.clear_unanswered();
        fail_all(take_unanswered(), &CallError::ReplyDropped);
    }

    if flags & URGENT != 0
        && let Some(urgent) = mailbox.take_urgent()
    {
        return Poll::Ready(Some(urgent));
    }
    if flags & SUSPENDED != 0 {
        // `resume` wakes the task.
        return Poll::Pending;
    }

    if flags & LEASED != 0 {
        ready!(process.node.poll_lease(process.pid(), cx));
        // Check the flags again: if the process was replaced during a pause, it was asked to exit
        // just before the lease was renewed. That request has already woken the task.
        if mailbox.header.control_flags() & (EXIT | URGENT) != 0 {
            return Poll::Pending;
        }
    }
    Poll::Ready(None)
}

impl<M> fmt::Debug for Inbox<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox")
            .field("len", &self.batch.len())
            .finish_non_exhaustive()
    }
}

impl<M> fmt::Debug for Receiver<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Receiver")
            .field("process", &self.process)
            .finish_non_exhaustive()
    }
}
