//! `Overload`: keeps the [`Lag`] of a server in its mailbox, where its senders can see it too.
//!
//! A server that is not behind has no `Lag`. It and its senders only read one flag.

use std::fmt;
use std::time::Duration;

use super::AnyMailbox;
use super::items::AnyItems;
use super::lag::Lag;
use super::shared::{BEHIND, Locked};
use crate::call::{CallGuard, CallKind, CallTime, Inbound, ReplyWatch, SkipReason};
use crate::effects;
use crate::id::Pid;
use crate::node::LocalNode;
use crate::process::ProcessHeader;
use crate::sync::Ordering;

/// Returns the kind of an encoded call, or `None` for the calls that are never refused.
pub type RefusableKind = fn(&Inbound) -> Option<CallKind>;

/// The state of a mailbox whose server is behind.
#[derive(Debug)]
pub(super) struct Behind {
    lag: Lag,
    kind_of: RefusableKind,
    /// The pending replies that are being timed.
    watches: Vec<(CallKind, ReplyWatch)>,
}

/// Refuses the calls that a server can't answer in time. This is not part of the public API.
#[derive(Clone, Copy)]
pub struct Overload<'a> {
    process: &'a ProcessHeader,
    mailbox: AnyMailbox<'a>,
}

impl<'a> Overload<'a> {
    #[inline]
    pub(crate) const fn new(process: &'a ProcessHeader, mailbox: AnyMailbox<'a>) -> Self {
        Self { process, mailbox }
    }

    /// Returns the node of the server.
    #[inline]
    #[must_use]
    pub const fn node(&self) -> &'a LocalNode {
        self.process.node()
    }

    /// Returns `true` if a call has timed out in the mailbox, and the server has not caught up since.
    #[inline]
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.mailbox.header.is_behind()
    }

    /// Counts a call that the server has taken and skipped.
    pub fn count_skipped(&self, why: SkipReason) {
        self.node().skip_counters().count(why);
        self.mailbox.count_skipped(why);
    }

    /// Counts a call that was refused before the server has started.
    pub fn count_refused(&self) {
        self.node().skip_counters().count_refused();
    }

    /// Records that a call with this `timeout` has timed out in the mailbox. From now on, the server
    /// must call [`end_message`](Self::end_message) after each message, until that returns `false`.
    pub fn fall_behind(&self, timeout: Duration, kind_of: RefusableKind) {
        let now = self.node().uptime();
        let mut locked = self.mailbox.locked.lock();
        let behind = locked.state.extras().behind.get_or_insert_with(|| {
            Box::new(Behind {
                lag: Lag::new(now),
                kind_of,
                watches: Vec::new(),
            })
        });
        behind.lag.handle_timed_out(timeout, now);
        let header = self.mailbox.header;
        header.pressure.fetch_or(BEHIND, Ordering::Relaxed);
    }

    /// Records that no handler runs for the current message.
    pub fn pass_message(&self) {
        if self.is_behind()
            && let Some(behind) = behind_of(&mut self.mailbox.locked.lock())
        {
            behind.lag.handle_passed();
        }
    }

    /// Returns `true` if the call whose turn it is must fail with `Full`, and counts it.
    #[must_use]
    pub fn refuses_next(&self, call: CallTime) -> bool {
        self.refuses(&|lag, waiting, now| lag.handle_turn(call, waiting, now))
    }

    /// Returns `true` if a call must fail with `Full` instead of being queued, and counts it.
    #[must_use]
    pub fn refuses_new(&self, call: CallTime) -> bool {
        self.node().fails_on_overload()
            && !self.mailbox.is_sealed()
            && self.refuses(&|lag, waiting, now| lag.handle_new(call, waiting, now))
    }

    /// Records that the handler of a typed call has started.
    pub fn begin_local(&self, call: CallTime, guard: CallGuard) {
        self.begin_call(call, || ReplyWatch::Local(guard));
    }

    /// Records that the handler of an encoded call has started.
    pub fn begin_encoded(&self, call: CallTime, message: &mut Inbound) {
        self.begin_call(call, || message.watch_reply());
    }

    /// Records that the server is done with a message. Returns `true` if it is still behind.
    #[must_use]
    pub fn end_message(&self) -> bool {
        let now = self.node().uptime();
        let mut locked = self.mailbox.locked.lock();
        let waiting = self.waiting(&locked);
        let Some(behind) = behind_of(&mut locked) else {
            return false;
        };
        behind.lag.handle_done(now);
        let deferred = &mut behind.lag.deferred;
        behind
            .watches
            .retain(|(kind, watch)| deferred.handle_status(*kind, watch.is_answered(), now));
        if !behind.lag.is_over(waiting, now) {
            return true;
        }

        locked.state.extras().behind = None;
        let header = self.mailbox.header;
        header.pressure.fetch_and(!BEHIND, Ordering::Relaxed);
        false
    }

    /// Like [`refuses_new`](Self::refuses_new), for any encoded message.
    #[cold]
    pub(crate) fn refuses_encoded(&self, message: &Inbound) -> bool {
        let Some(call) = message.time(self.node()) else {
            return false;
        };
        let kind_of = behind_of(&mut self.mailbox.locked.lock()).map(|behind| behind.kind_of);
        match kind_of.and_then(|kind_of| kind_of(message)) {
            Some(kind) => self.refuses_new(call.with_kind(kind)),
            None => false,
        }
    }

    fn begin_call(&self, call: CallTime, watch: impl FnOnce() -> ReplyWatch) {
        let now = self.node().uptime();
        let mut locked = self.mailbox.locked.lock();
        let Some(behind) = behind_of(&mut locked) else {
            return;
        };
        if behind.lag.deferred.handle_call(call, now) {
            behind.watches.push((call.kind, watch()));
        }
        let awaits_commit = behind.lag.handle_call(call, effects::are_held(), now);
        drop(locked);

        if awaits_commit {
            let node = self.node().clone();
            let pid = self.process.pid();
            effects::notify(Box::new(move || note_stored(&node, pid)));
        }
    }

    fn refuses(&self, is_refused: &dyn Fn(&mut Lag, usize, Duration) -> bool) -> bool {
        let now = self.node().uptime();
        let mut locked = self.mailbox.locked.lock();
        let waiting = self.waiting(&locked);
        let Some(behind) = behind_of(&mut locked) else {
            return false;
        };
        if !is_refused(&mut behind.lag, waiting, now) {
            return false;
        }

        behind.lag.handle_refused(now);
        locked.state.extras().skipped.refused += 1;
        self.node().skip_counters().count_refused();
        true
    }

    /// Returns the number of messages that wait in the mailbox, or for room in it.
    fn waiting(&self, locked: &Locked<dyn AnyItems + '_>) -> usize {
        let extras = locked.state.existing_extras();
        let senders = extras.map_or(0, |extras| extras.claims.asleep());
        self.mailbox.header.waiting(locked.items.len()) + senders
    }
}

impl fmt::Debug for Overload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Overload({})", self.process.pid())
    }
}

impl LocalNode {
    /// Sets whether an overloaded server on this node rejects a call immediately when its mailbox
    /// holds more messages than the server can handle within the call's timeout. By default, the
    /// call waits instead, and is rejected shortly before its deadline. Either way, the call fails
    /// with [`CallError::Full`](crate::CallError::Full), and its handler does not run.
    ///
    /// The setting also affects calls that this node makes: a rejected call with an ID fails
    /// instead of being retried. You should therefore enable the setting on all nodes.
    ///
    /// A server only starts rejecting calls after a call has timed out in its mailbox, and stops
    /// once the mailbox is empty. Even then, a call is only rejected if recent response times are
    /// about as long as the call's timeout.
    ///
    /// A call can still wait in the mailbox before it is rejected. This mostly affects calls that
    /// arrived before the server noticed the overload, and servers that have both very fast and
    /// very slow handlers.
    ///
    /// # Which calls are rejected
    /// These rules apply with or without this setting. An overloaded server measures how long its
    /// replies take, including the time to store its state and to run any task that sends the
    /// reply. If the next call would time out before its reply, the server can reject it, but only
    /// if other messages are waiting behind it. The overload also ends after a minute in which no
    /// queued call was rejected or timed out.
    ///
    /// Calls with different timeouts are judged separately. A server only rejects a call if, within
    /// about the last minute, another call has needed nearly as long as this call's timeout, or a
    /// task has sent a late reply to the same kind of call. So a caller with a 1 s timeout can time
    /// out again and again while all calls with a 5 s timeout are answered. And if all calls have a
    /// 30 s timeout, nothing is rejected in the first 30 s.
    ///
    /// A server never rejects casts, `cast_wait`, timers, durable messages, `stop`, or the snapshot
    /// request of a client connection. It can reject a call with `until`, which noex retries after
    /// a delay.
    ///
    /// If a call has waited two thirds of its timeout for room in an entity's mailbox during an
    /// overload, the caller's node can decide not to send it, unless it is a `stop` or a snapshot
    /// request. The call fails with `Full`, though possibly not until its deadline.
    ///
    /// `skipped_calls().refused` counts the rejected calls of a node, and `mailbox.skipped_calls`
    /// in `inspect().info()` those of one server. Calls that never got room in an entity's mailbox
    /// are not counted.
    ///
    /// # Calls with an ID
    /// Rejections are not stored, so you can retry with the same ID. `Full` only means that this
    /// attempt didn't run: an earlier call with the same ID may have. Without this setting, noex
    /// retries a rejected call that has an ID, unless its deadline is near.
    ///
    /// If the connection between two nodes breaks, noex resends a call that has an ID. If the
    /// resent call is rejected, noex keeps retrying until the timeout, even with this setting. It
    /// can't return `Full`, because the first attempt may have run.
    pub fn fail_on_overload(&self, fail: bool) {
        self.overload_setting().store(fail, Ordering::Relaxed);
    }

    /// Returns the value of [`fail_on_overload`](Self::fail_on_overload).
    #[doc(hidden)]
    #[must_use]
    pub fn fails_on_overload(&self) -> bool {
        self.overload_setting().load(Ordering::Relaxed)
    }
}

fn behind_of<'a>(locked: &'a mut Locked<dyn AnyItems + '_>) -> Option<&'a mut Behind> {
    let control = locked.state.control.as_deref_mut()?;
    control.existing_extras_mut()?.behind.as_deref_mut()
}

fn note_stored(node: &LocalNode, pid: Pid) {
    if let Some(process) = node.process(pid)
        && let Some(behind) = behind_of(&mut process.mailbox().locked.lock())
    {
        behind.lag.handle_stored(node.uptime());
    }
}
