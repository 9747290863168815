//! Delivers signals to processes of this node.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::observe::missing_pid;
use super::relate::BrokenLink;
use super::remote::peer_quotas::Admission;
use super::{LocalNode, WeakNode};
use crate::call::{CallError, Inbound};
use crate::exit::ExitReason;
use crate::id::{Creation, KeyedId, MonitorRef, Pid};
use crate::mailbox::{
    CAPACITY_DEFAULT, Down, EndingSignal, Exit, Info, LEASED, Overload, PushError,
};
use crate::process::{AnyProcess, ExitEffect, Failure, Relations};
use crate::signal::{Encoded, Signal, Target};
use crate::{EventKind, report};

/// The delay before the first log line about dropped casts, so that this line covers a whole burst.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(1);

/// The interval of the log lines about dropped casts.
const REPORT_INTERVAL: Duration = Duration::from_mins(1);

/// The most casts that a [`Delivery`] puts into a mailbox at once.
const CASTS_MAX: usize = 64;

/// Delivers small messages that have arrived together from one node. Faster than
/// `LocalNode::deliver`: it remembers the last receiver, reads the clock only once, and copies
/// each payload from the read buffer straight to its place in the mailbox.
#[derive(Debug)]
pub struct Delivery<'a> {
    node: &'a LocalNode,
    from: Creation,
    last: Option<(Pid, Arc<dyn AnyProcess>)>,
    /// The casts to the last receiver that are not in its mailbox yet.
    #[expect(clippy::vec_box, reason = "the mailbox keeps the boxes")]
    casts: Vec<Box<Inbound>>,
    arrived_at: Option<Instant>,
}

impl<'a> Delivery<'a> {
    /// Starts to deliver messages to `node`, which has already received them from the node `from`.
    #[must_use]
    pub const fn new(node: &'a LocalNode, from: Creation) -> Self {
        Self {
            node,
            from,
            last: None,
            casts: Vec::new(),
            arrived_at: None,
        }
    }

    /// Delivers a message with a copy of `payload` instead of its own payload. Never blocks.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn deliver(&mut self, to: Pid, message: Encoded, payload: &[u8]) {
        let Self { node, from, .. } = *self;
        self.turn_to(to);
        let now = || *self.arrived_at.get_or_insert_with(Instant::now);
        let process = self.last.as_ref().map(|(_, process)| &**process);
        let inbound = Inbound::new(node, from, process, message, Some(payload), now);
        node.post_inbound(from, &Target::Process(to), process, inbound);
    }

    /// Delivers a cast, at the latest in the next [`flush`](Self::flush). Consecutive casts to one
    /// process enter its mailbox together, which saves taking the lock for each of them.
    #[doc(hidden)]
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub fn add_cast(&mut self, to: Pid, cast: Box<Inbound>) {
        let has_room = cast.is_accepted() && cast.protocol() != Encoded::WAKE_UP_PROTOCOL;
        if has_room && self.is_last(to) {
            self.casts.push(cast);
            if self.casts.len() == CASTS_MAX {
                self.post_casts();
            }
            return;
        }
        self.turn_to(to);
        let process = self.last.as_ref().map(|(_, process)| &**process);
        self.node
            .post_inbound(self.from, &Target::Process(to), process, cast);
    }

    /// Delivers the casts that were added. Must be called before any signal takes another way, and
    /// at the end.
    #[doc(hidden)]
    #[inline]
    pub fn flush(&mut self) {
        if !self.casts.is_empty() {
            self.post_casts();
        }
    }

    /// Delivers the earlier casts, and makes `to` the last receiver if it is running.
    #[inline]
    fn turn_to(&mut self, to: Pid) {
        self.flush();
        if !self.is_last(to) {
            self.last = self.node.cached_process(to).map(|process| (to, process));
        }
    }

    fn post_casts(&mut self) {
        let (to, process) = self.last.as_ref().expect("added casts have a receiver");
        process.mailbox().push_casts(&mut self.casts);
        // A sealed mailbox has left them.
        for cast in self.casts.drain(..) {
            let to = Target::Process(*to);
            self.node
                .refuse(self.from, &to, *cast, &CallError::NoProcess);
        }
    }

    #[inline]
    fn is_last(&self, to: Pid) -> bool {
        matches!(self.last, Some((last, _)) if last == to)
    }
}

impl LocalNode {
    /// Delivers a signal from the node `from` to a target on this node. Never blocks.
    #[doc(hidden)]
    pub fn deliver(&self, from: Creation, to: &Target, signal: Signal) {
        let process = self.process_at(to);
        match signal {
            Signal::Message(message) => self.deliver_message(from, to, process.as_deref(), message),
            Signal::Link { from } => self.deliver_link(to, process, from),
            Signal::Unlink { from } => {
                if let Some(process) = process {
                    self.relate(&*process, from, |relations| relations.unlink(from));
                }
            }
            Signal::Exit {
                from,
                reason,
                linked,
            } => {
                if let Target::Process(to) = to {
                    self.exit_signal(*to, from, reason, linked);
                }
            }
            Signal::Monitor { from, monitor } => self.deliver_monitor(to, process, from, monitor),
            Signal::Demonitor { from, monitor } => {
                if let Some(process) = process {
                    self.relate(&*process, from, |relations| {
                        relations.remove_watcher(from, monitor);
                    });
                }
            }
            Signal::Down {
                pid,
                monitor,
                reason,
            } => {
                if let Target::Process(watcher) = to {
                    self.down(*watcher, &Down::new(pid, monitor, reason));
                } else if *to == Target::Node(self.creation()) && pid.creation() == from {
                    self.deliver_end_notice(pid, monitor);
                }
            }
            Signal::Stop { reason } => {
                if let Some(process) = process {
                    self.report_stop_to(from, &*process);
                    process.post(Info::Stop(reason));
                }
            }
            Signal::Flood { payload, .. } if *to == Target::Node(self.creation()) => {
                if !self.deliver_stop_report(&payload) {
                    self.deliver_probe(from, &payload);
                }
            }
            Signal::Flood { from, payload } => {
                if self.handle_flood(from, to, &payload) {
                    return;
                }
                if !process.is_some_and(|process| process.mailbox().push_flood(from, payload)) {
                    self.inner().dead_letters.fetch_add(1, Ordering::Relaxed);
                    crate::debug!(
                        %from, ?to,
                        "flooded message dropped: process missing or mailbox full"
                    );
                }
            }
            answer @ (Signal::Reply { .. }
            | Signal::CallFailed { .. }
            | Signal::CallMoved { .. }
            | Signal::CallCancelled { .. }) => self.deliver_answer(from, answer),
        }
    }

    /// Finds the process that `target` leads to, if it is on this node.
    pub(super) fn process_at(&self, target: &Target) -> Option<Arc<dyn AnyProcess>> {
        match target {
            Target::Process(pid) => self.process(*pid),
            Target::Named { node, name } if *node == self.creation() => self.named_process(name),
            // A name with another creation was meant for an earlier run of this node. The other
            // targets are not processes.
            Target::Named { .. } | Target::Node(_) | Target::Keyed { .. } => None,
        }
    }

    fn deliver_message(
        &self,
        from: Creation,
        to: &Target,
        process: Option<&dyn AnyProcess>,
        message: Encoded,
    ) {
        if let Some((table, id)) = self.keyed_table_of(to) {
            return table.deliver(self, from, id, message);
        }
        if matches!(to, Target::Keyed { id, .. } if id.slot == KeyedId::TABLE_SLOT) {
            // This node has no such table.
            return self.fail_calls(message.calls(), &CallError::NoHost);
        }
        let inbound = Inbound::new(self, from, process, message, None, Instant::now);
        self.post_inbound(from, to, process, inbound);
    }

    /// Queues a message for a process of this node, even while the node is draining.
    ///
    /// # Errors
    /// Returns the message, with its calls unanswered, if the mailbox refuses it.
    #[doc(hidden)]
    pub fn try_deliver(&self, to: Pid, message: Encoded) -> Result<(), PushError<Box<Encoded>>> {
        let Some(process) = self.process(to) else {
            return Err(PushError::Closed(Box::new(message)));
        };
        let from = self.creation();
        let inbound = Inbound::new(self, from, Some(&*process), message, None, Instant::now);
        match push_inbound(&*process, inbound) {
            Ok(()) => Ok(()),
            Err(PushError::Closed(back)) => Err(PushError::Closed(Box::new(back.into_encoded()))),
            Err(PushError::Full(back)) => Err(PushError::Full(Box::new(back.into_encoded()))),
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn post_inbound(
        &self,
        from: Creation,
        to: &Target,
        process: Option<&dyn AnyProcess>,
        inbound: Box<Inbound>,
    ) {
        let is_foreign = inbound.is_call() && from != self.creation();
        let is_refused = is_foreign && self.inner().draining.load(Ordering::Relaxed);
        let (refused, error) = match process {
            _ if is_refused => (inbound, CallError::Draining),
            None => (inbound, CallError::NoProcess),
            Some(process) => match push_inbound(process, inbound) {
                Ok(()) => return,
                Err(PushError::Closed(inbound)) => {
                    return self.post_to_successor(from, to, process, inbound);
                }
                Err(PushError::Full(inbound)) => (inbound, CallError::Full),
            },
        };
        self.refuse(from, to, *refused, &error);
    }

    /// Handles a message that the sealed mailbox of `process` has refused. If it was sent to a
    /// name, it follows the name.
    #[cold]
    #[inline(never)]
    fn post_to_successor(
        &self,
        from: Creation,
        to: &Target,
        process: &dyn AnyProcess,
        inbound: Box<Inbound>,
    ) {
        if let Target::Named { .. } = to
            && let Some(successor) = process.successor()
        {
            inbound.note_any_receiver(&*successor);
            self.post_inbound(from, to, Some(&*successor), inbound);
        } else {
            self.refuse(from, to, *inbound, &CallError::NoProcess);
        }
    }

    /// Fails the calls in a message that can't be delivered, and counts it if it is a cast.
    #[cold]
    fn refuse(&self, from: Creation, to: &Target, refused: Inbound, error: &CallError) {
        if !refused.is_call() && refused.protocol() != Encoded::WAKE_UP_PROTOCOL {
            self.inner().dead_letters.fetch_add(1, Ordering::Relaxed);
            crate::debug!(from = ?refused.from(), %error, "cast from another node dropped");
            if *error == CallError::Full && self.inner().dropped_casts.lock().count(to, from) {
                // The task ends by itself when no more casts are dropped, or when the node is gone.
                let reports = report_dropped_casts(self.downgrade());
                // A panic only loses log lines.
                drop(self.spawn_task(Box::pin(reports)));
            }
        }
        refused.fail(error);
    }

    fn deliver_monitor(
        &self,
        to: &Target,
        process: Option<Arc<dyn AnyProcess>>,
        from: Pid,
        monitor: MonitorRef,
    ) {
        let add = |relations: &mut Relations| relations.add_watcher(from, monitor);
        let reason = match process {
            Some(_) if !self.is_admitted(from) => ExitReason::NoConnection,
            Some(process) if self.relate(&*process, from, add).is_ok() => return,
            Some(_) | None => ExitReason::NoProcess,
        };

        let pid = missing_pid(to);
        if reason == ExitReason::NoProcess {
            self.announce_end(pid, [from.creation()]);
        }
        self.send_down(from, pid, monitor, reason);
    }

    fn deliver_link(&self, to: &Target, process: Option<Arc<dyn AnyProcess>>, from: Pid) {
        let link = |relations: &mut Relations| relations.link(from);
        let reason = match process {
            Some(_) if !self.is_admitted(from) => ExitReason::NoConnection,
            Some(process) if self.relate(&*process, from, link).is_ok() => return,
            Some(_) | None => ExitReason::NoProcess,
        };
        if let Target::Process(to) = to {
            if reason == ExitReason::NoProcess {
                self.announce_end(*to, [from.creation()]);
            }
            let link = BrokenLink {
                ended: *to,
                survivor: from,
            };
            self.send_linked_exit(link, reason);
        }
    }

    /// Whether the node of `from` may set another monitor or link on processes of this node.
    fn is_admitted(&self, from: Pid) -> bool {
        let peer = from.creation();
        if peer == self.creation() {
            return true;
        }

        let held = |process: Arc<dyn AnyProcess>| process.relations().lock().count_from(peer);
        let count = || self.processes_related_to(peer).map(held).sum();
        match self.inner().peer_quotas.lock().admit(peer, count) {
            Admission::Admitted => true,
            Admission::Refused => false,
            Admission::Full { limit } => {
                report!(
                    warn, EventKind::LimitReached, %peer, limit,
                    "too many monitors and links set by another node: refusing further ones with \
                     NoConnection; check that node for processes that never remove them"
                );
                false
            }
        }
    }

    /// Delivers an exit signal to the process `to`.
    pub(super) fn exit_signal(&self, to: Pid, from: Pid, reason: ExitReason, linked: bool) {
        self.exit_signal_with(to, Exit::new(from, reason), linked, None);
    }

    /// Like [`exit_signal`](Self::exit_signal). Returns `true` if `to` takes the exit: it gets it as
    /// a message, or ends and passes `failure` on.
    pub(super) fn exit_signal_with(
        &self,
        to: Pid,
        Exit { from, reason }: Exit,
        linked: bool,
        failure: Option<&Failure>,
    ) -> bool {
        let Some(process) = self.process(to) else {
            return false;
        };
        let is_from_parent = linked && process.parent() == Some(from);
        let mut relations = process.relations().lock();
        let effect = self.change_relations(to, &mut relations, from.creation(), |relations| {
            relations.handle_exit(from, reason.clone(), linked)
        });
        if is_from_parent && effect != ExitEffect::None {
            // Under the lock, so that a stopping node sees either the link or this mark.
            process.mailbox().mark_lost_parent();
        }
        drop(relations);
        if effect == ExitEffect::Notify && process.parent() == Some(from) {
            process.refuse_late_casts(&reason);
            process.mailbox().note_queued_stop();
        }

        match effect {
            ExitEffect::None => false,
            // A server that has lost its name to a replacement must stop before it handles its
            // queued messages, so this signal bypasses the queue.
            ExitEffect::Notify
                if from == self.pid()
                    && matches!(reason, ExitReason::NameConflict(_))
                    && process.control_flags() & LEASED != 0 =>
            {
                process.post_urgent(Info::Exit(Exit::new(from, reason)))
            }
            ExitEffect::Notify if is_from_parent => {
                if !reason.is_orderly() {
                    let mailbox = process.mailbox();
                    mailbox.change_exit_notes(|notes| notes.explain(&reason));
                }
                process.post(Info::Exit(Exit::new(from, reason)));
                false
            }
            ExitEffect::Notify => process.mailbox().push_exit(Exit::new(from, reason)),
            // A refused cast may be what has failed the other process. This one is stopping anyway,
            // and would lose its queued messages.
            ExitEffect::End(reason)
                if linked
                    && !is_from_parent
                    && reason != ExitReason::Killed
                    && process.mailbox().has_refused_late_cast() =>
            {
                false
            }
            ExitEffect::End(reason) => {
                // The kill of one owned child must not kill its siblings.
                let is_kill =
                    reason == ExitReason::Killed && !(linked && process.mailbox().owns(from));
                let cause = match failure {
                    Some(failure) => Some(failure.clone()),
                    None if is_from_parent => None,
                    None => Some(Failure::of_pid(from, reason.clone())),
                };
                let is_taken = process.mailbox().end_by_signal(EndingSignal {
                    reason,
                    is_kill,
                    is_linked: linked,
                    failure: cause,
                });
                is_taken && failure.is_some()
            }
        }
    }

    /// Posts `info` to `pid`, a process on this node. It is queued behind all earlier messages.
    /// Returns `false` if the process is not running.
    pub fn post(&self, pid: Pid, info: Info) -> bool {
        self.process(pid).is_some_and(|process| process.post(info))
    }

    /// Like [`post`](Self::post), for a request to stop that is no [`Info::Stop`].
    #[doc(hidden)]
    pub fn post_stop(&self, pid: Pid, request: Info) -> bool {
        self.expect_stop(pid);
        self.post(pid, request)
    }

    /// Lets a server with events put its mailbox first, because it will be asked to stop.
    #[doc(hidden)]
    pub fn expect_stop(&self, pid: Pid) {
        if let Some(process) = self.process(pid)
            && process.origin().process_type().has_events
        {
            process.mailbox().note_queued_stop();
        }
    }

    /// Lets `pid` accept casts while it stops, because another process gets what it leaves behind.
    #[doc(hidden)]
    pub fn mark_mail_inherited(&self, pid: Pid) {
        if let Some(process) = self.process(pid) {
            process.mailbox().mark_inherited();
        }
    }

    /// Like [`post`](Self::post), but the process receives `info` before its queued messages.
    #[doc(hidden)]
    pub fn post_urgent(&self, pid: Pid, info: Info) -> bool {
        self.process(pid)
            .is_some_and(|process| process.post_urgent(info))
    }
}

/// Queues an encoded message, unless it is a call that an overloaded server refuses at once.
#[inline]
fn push_inbound(
    process: &dyn AnyProcess,
    inbound: Box<Inbound>,
) -> Result<(), PushError<Box<Inbound>>> {
    let mailbox = process.mailbox();
    if mailbox.header.is_behind()
        && Overload::new(process.header(), mailbox).refuses_encoded(&inbound)
    {
        return Err(PushError::Full(inbound));
    }
    match mailbox.push_encoded(inbound, 0) {
        // An encoded call of this node has no other place to wait. Casts could otherwise keep an
        // entity with a small mailbox from getting a call with an id, or a request to stop.
        Err(PushError::Full(call)) if call.is_call() && process.key().is_some() => {
            mailbox.push_encoded(call, CAPACITY_DEFAULT.get())
        }
        pushed => pushed,
    }
}

/// Logs at intervals how many casts from other nodes found a full mailbox.
async fn report_dropped_casts(node: WeakNode) {
    tokio::time::sleep(FIRST_REPORT_DELAY).await;
    while let Some(own) = node.upgrade() {
        let Some(counts) = own.inner().dropped_casts.lock().report() else {
            return;
        };
        for ((to, from), dropped) in counts {
            let (pid, name) = match &to {
                Target::Process(pid) => (Some(pid), None),
                Target::Named { name, .. } => (None, Some(&**name)),
                Target::Node(_) | Target::Keyed { .. } => (None, None),
            };
            let key = match &to {
                Target::Keyed { id, .. } => Some(id.key.clone()),
                _ => pid.and_then(|pid| own.key_of(*pid)),
            };
            let key = key.map(|key| format!("{key:?}"));
            let node = own.node_of(from);

            report!(
                warn,
                own,
                EventKind::MailboxFull,
                pid?,
                name?,
                key?,
                node?,
                dropped,
                "casts from another node dropped: the mailbox is full, because the server is \
                 slower than its senders"
            );
        }

        // The task must not keep the node alive while it sleeps.
        drop(own);
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}

#[cfg(all(test, not(noex_loom)))]
mod tests {
    use std::num::NonZeroUsize;

    use bytes::Bytes;
    use parking_lot::Mutex;

    use super::super::remote::peer_quotas::PeerQuotas;
    use super::*;
    use crate::flow::MessageFlow;
    use crate::mailbox::Incoming;
    use crate::process::{Receiver, SpawnOptions};
    use crate::router::{RouteError, Router};

    /// Records the signals to other nodes.
    #[derive(Debug, Default)]
    struct Outside(Mutex<Vec<(Target, Signal)>>);

    impl Router for Outside {
        fn route(&self, to: &Target, signal: Signal) -> Result<(), RouteError> {
            self.0.lock().push((to.clone(), signal));
            Ok(())
        }

        fn neighbours(&self) -> Vec<Creation> {
            Vec::new()
        }
    }

    /// Returns a cast that no limit refuses. Its protocol is its number.
    fn accepted_cast(number: u64) -> Box<Inbound> {
        let mut flow = MessageFlow::NEW;
        flow.is_accepted = true;
        Inbound::cast(None, number, flow, &[1, 2, 3])
    }

    #[tokio::test]
    async fn casts_that_are_delivered_together_keep_their_receivers_and_their_order() {
        let node = LocalNode::start("a@127.0.0.1:1".parse().unwrap());
        let idle = |_mailbox: Receiver<()>| std::future::pending();
        let first = node.spawn(SpawnOptions::default(), idle);
        let second = node.spawn(SpawnOptions::default(), idle);

        let mut delivery = Delivery::new(&node, Creation::from_bits(7));
        for number in 0..200 {
            let to = if number < 190 { &first } else { &second };
            if number == 100 {
                let message = Encoded::new(None, number, None, Vec::new(), Bytes::new());
                delivery.deliver(to.pid(), message, &[]);
            } else {
                delivery.add_cast(to.pid(), accepted_cast(number));
            }
        }
        delivery.flush();

        for (process, sent) in [(first, 0..190), (second, 190..200)] {
            let mut numbers = Vec::new();
            while let Some(Incoming::Encoded(cast)) = process.mailbox().take_first(|_| true) {
                numbers.push(cast.protocol());
            }
            assert_eq!(numbers, sent.collect::<Vec<u64>>());
        }
    }

    #[tokio::test]
    async fn casts_that_a_sealed_mailbox_refuses_together_are_dead_letters() {
        let node = LocalNode::start("a@127.0.0.1:1".parse().unwrap());
        let idle = |_mailbox: Receiver<()>| std::future::pending();
        let process = node.spawn(SpawnOptions::default(), idle);
        process.mailbox().seal();

        let mut delivery = Delivery::new(&node, Creation::from_bits(7));
        for number in 0..3 {
            delivery.add_cast(process.pid(), accepted_cast(number));
        }
        delivery.flush();
        assert_eq!(node.inner().dead_letters.load(Ordering::Relaxed), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_report_of_dropped_casts_covers_the_burst() {
        let node = LocalNode::start("a@127.0.0.1:1".parse().unwrap());
        let options = SpawnOptions::default().capacity(NonZeroUsize::MIN);
        let process = node.spawn(options, |_mailbox: Receiver<()>| std::future::pending());
        process.mailbox().push(()).unwrap();
        let to = Target::Process(process.pid());
        let peer = Creation::from_bits(7);
        for _ in 0..3 {
            let cast = Encoded::new(None, 0, None, Vec::new(), Bytes::new());
            node.deliver(peer, &to, Signal::Message(cast));
            // Let the task that reports dropped casts run.
            tokio::task::yield_now().await;
        }
        let counts = node.inner().dropped_casts.lock().report();
        assert_eq!(counts, Some([((to, peer), 3)].into()));
    }

    #[tokio::test]
    async fn a_node_that_sets_too_many_monitors_and_links_is_refused_further_ones() {
        let node = LocalNode::start("a@127.0.0.1:1".parse().unwrap());
        let outside = Arc::new(Outside::default());
        node.attach(Arc::clone(&outside) as _);
        *node.inner().peer_quotas.lock() = PeerQuotas::new(2);
        let process = node.spawn(SpawnOptions::default(), |_mailbox: Receiver<()>| async {
            std::future::pending().await
        });
        let pid = process.pid();
        let to = Target::Process(pid);
        let peer = Creation::from_bits(7);
        let from = |serial| Pid::new(peer, serial);
        let monitor = MonitorRef::from_bits(1);
        let watch = |serial| {
            let from = from(serial);
            node.deliver(peer, &to, Signal::Monitor { from, monitor });
        };
        let link = |serial| {
            let from = from(serial);
            node.deliver(peer, &to, Signal::Link { from });
        };
        watch(1);
        link(2);
        assert_eq!(*outside.0.lock(), []);
        watch(3);
        link(4);
        let reason = ExitReason::NoConnection;
        let refused = [
            (
                Target::Process(from(3)),
                Signal::Down {
                    pid,
                    monitor,
                    reason: reason.clone(),
                },
            ),
            (
                Target::Process(from(4)),
                Signal::Exit {
                    from: pid,
                    reason,
                    linked: true,
                },
            ),
        ];
        assert_eq!(*outside.0.lock(), refused);
        // The limit applies to each node separately, and the count is reset when the session is
        // lost.
        let other = Pid::new(Creation::from_bits(8), 1);
        let signal = Signal::Monitor {
            from: other,
            monitor,
        };
        node.deliver(other.creation(), &to, signal);
        node.session_lost(peer);
        watch(5);
        assert_eq!(outside.0.lock().len(), refused.len());
    }
}
