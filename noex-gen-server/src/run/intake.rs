//! `Intake`: decides what a server does with an encoded message, a timer, a signal or a posted value.
//! It is compiled once for all types of servers.

use std::any::Any;

use noex_core::call::{Inbound, OwedReplies};
use noex_core::explorer::{self, Data, Seen};
use noex_core::inspect::MessageKind;
use noex_core::mailbox::Info;
use noex_core::trace::Step;
use noex_core::undecodable::Sender;
use noex_core::{CallError, ExitReason, LocalNode, Pid, ReplyTo, TimerRef, TraceContext, report};

use crate::calls::enveloped::{self, COMMIT_WAIT, Envelope, READ_AHEAD_MAX, READING};
use crate::connections::{AnyClients, OnTimer, PresenceChanged};
use crate::context::move_wait::{Checked, DelayedStop};
use crate::context::moving_timers::{self, CastCodec};
use crate::context::pending_work::{Expired, LazyWork, Message, PendingWork};
use crate::context::server_context::Deadline;
use crate::durable::{Alarm, Change, IdleEarly, Keeper, Prompted, WokenUp, is_wake_up};
use crate::hosting::entity::{AnyEntity, answer_locate};
use crate::hosting::moving::{StopRequest, WaitRequest, cause_of};
use crate::run::admission::{Taker, is_part_of_noex};
use crate::run::request::protocol_of;
use crate::run::traced::Traced;
use crate::task::{StreamItem, TaskResult};

/// A server that takes a message.
pub(crate) struct Intake<'a> {
    pub(crate) node: &'a LocalNode,
    pub(crate) pid: Pid,
    pub(crate) deadline: &'a mut Deadline,
    pub(crate) work: &'a LazyWork,
    pub(crate) taker: Taker<'a>,
    pub(crate) is_durable: bool,
    pub(crate) takes_wake_ups: bool,
    pub(crate) stops_when_idle: bool,
    pub(crate) cast_codec: Option<&'static CastCodec>,
    pub(crate) typed: &'a mut dyn Typed,
}

/// The steps that need the type of the server. It keeps the request that one of them yields.
pub(crate) trait Typed {
    /// Returns the id of the server's own protocol.
    fn protocol(&self) -> u64;

    /// Returns `true` for its own protocol, and for those that it implements.
    fn accepts(&self, protocol: u64) -> bool;

    /// Decodes a message of a protocol that it accepts.
    fn decode(&mut self, inbound: Box<Inbound>) -> Result<(), CallError>;

    /// Decodes a stored cast, and returns its trace.
    fn decode_stored(&mut self, data: &[u8]) -> Result<Option<TraceContext>, String>;

    /// Takes the content of a [`Message::Cast`].
    fn take_cast(&mut self, cast: &mut dyn Any);

    fn note_kind(&self, kind: MessageKind);

    fn parent(&self) -> Option<Pid>;
}

/// What the server does next.
pub(crate) enum Next {
    /// It handles the call or the cast that [`Typed`] keeps.
    Request(Option<Traced>),
    Info(Info, Option<Traced>),
    /// It sends a description of its state.
    Describe(ReplyTo<Option<String>>),
    Stop(ExitReason),
    Nothing,
}

impl<'a> Intake<'a> {
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn take_encoded(&mut self, inbound: Box<Inbound>) -> Next {
        if self.is_durable && is_wake_up(inbound.protocol()) {
            self.work.keep_idle_timer();
            self.keeper().took_wake_up();
            return Next::Nothing;
        }
        if self.takes_wake_ups && is_wake_up(inbound.protocol()) {
            return Next::Info(Info::Other(Box::new(WokenUp)), None);
        }
        self.typed.note_kind(MessageKind::of_encoded(&inbound));
        self.decode(inbound)
    }

    pub(crate) fn take_info(&mut self, info: Info) -> Next {
        match info {
            Info::Stop(reason) => self.take_stop(reason),
            Info::Exit(exit)
                if Some(exit.from) == self.typed.parent()
                    && let Some(work) = self.work.waiting_to_move() =>
            {
                self.stop_after_wait(work.end_wait(self.node, self.pid))
            }
            Info::Exit(exit) if Some(exit.from) == self.typed.parent() => Next::Stop(exit.reason),
            // The registry of this node stops a server that has lost its cluster-wide name.
            Info::Exit(exit)
                if exit.from == self.node.pid()
                    && matches!(exit.reason, ExitReason::NameConflict(_)) =>
            {
                Next::Stop(exit.reason)
            }
            Info::Down(down)
                if self
                    .clients()
                    .is_some_and(|clients| clients.handle_down(&down)) =>
            {
                if self.is_durable {
                    self.keeper().change(Change::ReadOnly);
                }
                Next::Nothing
            }
            Info::Timer(timer) if let Some(next) = self.check_wait(timer) => next,
            Info::Timer(timer)
                if let Some(clients) = self.clients()
                    && let Some(on_timer) = clients.handle_timer(timer) =>
            {
                self.take_timer_of_clients(&on_timer)
            }
            Info::Timer(timer) => match self.work.get_or_create().due(self.node, self.pid, timer) {
                Some(Expired::Idle) => self.take_idle(),
                Some(Expired::Message(message, trace)) => {
                    let traced = trace.map(|trace| Traced::new(Step::Timer, trace));
                    self.take_own_message(message, traced)
                }
                // The timer was cancelled after it had expired, or it was the idle timer and has been
                // restarted.
                None => Next::Nothing,
            },
            Info::Idle => self.take_idle(),
            Info::Describe(reply) => {
                self.work.keep_idle_timer();
                Next::Describe(reply)
            }
            Info::Other(posted) => self.take_posted(posted),
            info => Next::Info(info, None),
        }
    }

    fn take_stop(&self, reason: ExitReason) -> Next {
        let Some(work) = self.work.get() else {
            return Next::Stop(reason);
        };
        if work.is_waiting_to_move() {
            if work.delays_stop(&reason) {
                return self.pass();
            }
            return self.stop_after_wait(work.end_wait(self.node, self.pid));
        }
        if reason == ExitReason::Shutdown
            && let Some(request) = work.take_wait_request()
        {
            let leaves_state = false;
            return self.wait_and_stop(
                work,
                DelayedStop {
                    reason,
                    leaves_state,
                },
                &request,
            );
        }
        self.stop(reason)
    }

    fn take_stop_request(&self, StopRequest(reason, made): StopRequest) -> Next {
        let work = self.work.get_or_create();
        if work.is_waiting_to_move() {
            return self.pass();
        }
        let leaves_state = true;
        let stop = DelayedStop {
            reason,
            leaves_state,
        };
        if let Some(request) = work.take_wait_request() {
            return self.wait_and_stop(work, stop, &request);
        }
        if self.node.key_of(self.pid).is_some() && !self.work.is_asked_to_stop() {
            return self.wait_and_stop(work, stop, &WaitRequest { made, limit: None });
        }
        self.stop_after_wait(stop)
    }

    /// Stops for a move, after the late replies and the tasks have finished.
    fn wait_and_stop(&self, work: &PendingWork, stop: DelayedStop, request: &WaitRequest) -> Next {
        if is_part_of_noex((self.taker.protocol)()) {
            return self.stop_after_wait(stop);
        }
        let replies = OwedReplies::of(self.node, self.pid, request.made);
        match work.begin_wait(self.node, self.pid, stop, replies, request.limit) {
            Some(stop) => self.stop_after_wait(stop),
            None => self.pass(),
        }
    }

    /// Returns `None` if `timer` does not belong to the wait before a move.
    fn check_wait(&self, timer: TimerRef) -> Option<Next> {
        let work = self.work.waiting_to_move()?;
        match work.check_wait(self.node, self.pid, timer) {
            Checked::OtherTimer => None,
            Checked::Waiting => Some(self.pass()),
            Checked::Over(stop) => Some(self.stop_after_wait(stop)),
        }
    }

    fn stop_after_wait(&self, stop: DelayedStop) -> Next {
        if stop.leaves_state {
            self.work.get_or_create().set_asked_to_stop();
        }
        self.stop(stop.reason)
    }

    /// Runs no handler, for an item that is not a message of the program.
    fn pass(&self) -> Next {
        self.work.keep_idle_timer();
        self.taker.pass();
        Next::Nothing
    }

    /// Follows a request to stop. `#[presence]` may have to run before that.
    fn stop(&self, reason: ExitReason) -> Next {
        if self
            .clients()
            .is_some_and(|clients| clients.handle_stop(&reason))
        {
            self.node.post_urgent(self.pid, Info::Stop(reason));
            return Next::Info(Info::Other(Box::new(PresenceChanged)), None);
        }
        Next::Stop(reason)
    }

    fn take_timer_of_clients(&self, on_timer: &OnTimer) -> Next {
        // The program has not set this timer, so it is not shown as one.
        self.typed.note_kind(MessageKind::Other);
        match on_timer {
            OnTimer::RunPresence => {
                self.work.get_or_create().note_own_message();
                Next::Info(Info::Other(Box::new(PresenceChanged)), None)
            }
            OnTimer::Nothing => {
                self.work.keep_idle_timer();
                if self.is_durable {
                    self.keeper().change(Change::ReadOnly);
                }
                Next::Nothing
            }
        }
    }

    /// An idle entity stops, unless it has clients, a caller waits for its next commit, or a cast
    /// that a message has asked for is pending.
    fn take_idle(&self) -> Next {
        if !self.stops_when_idle {
            return Next::Info(Info::Idle, None);
        }
        if self.is_in_use() {
            self.work.get_or_create().restart_idle_timer();
            return Next::Nothing;
        }
        let work = self.work.get_or_create();
        if work.is_waiting_to_move() || work.delay_idle_stop(self.node, self.pid) {
            return self.pass();
        }
        Next::Stop(ExitReason::Normal)
    }

    /// Returns `true` if the server has clients, or a caller waits for its next commit.
    fn is_in_use(&self) -> bool {
        let has_clients = self.clients().is_some_and(AnyClients::is_in_use);
        has_clients || (self.is_durable && self.keeper().is_awaited())
    }

    /// Brings the idle stop of a durable entity forward, if nothing would prevent that stop.
    fn take_early_idle(&self, request: IdleEarly) -> Next {
        let is_in_use = self.is_in_use();
        let work = self.work.get_or_create();
        if self.stops_when_idle && !is_in_use && request.applies_to(self.node, self.pid, work) {
            return Next::Stop(ExitReason::Normal);
        }
        self.work.keep_idle_timer();
        self.keeper().change(Change::ReadOnly);
        Next::Nothing
    }

    /// Takes the message of a timer, or the result of a task.
    fn take_own_message(&mut self, message: Message, traced: Option<Traced>) -> Next {
        match message {
            Message::Cast(mut cast) => {
                self.typed.take_cast(&mut *cast);
                Next::Request(traced)
            }
            Message::Info(info) => Next::Info(Info::Other(info), traced),
        }
    }

    fn take_posted(&mut self, posted: Box<dyn Any + Send>) -> Next {
        if self.is_durable
            && let Some(next) = self.take_turn(&*posted)
        {
            return next;
        }
        if let Some(request) = posted.downcast_ref::<IdleEarly>() {
            return self.take_early_idle(*request);
        }
        let posted = match posted.downcast::<StreamItem>() {
            Ok(streamed) => return self.take_stream_item(streamed),
            Err(other) => other,
        };
        let posted = match posted.downcast::<TaskResult>() {
            Ok(result) => return self.take_task_result(*result),
            Err(other) => other,
        };
        let posted = match posted.downcast::<WaitRequest>() {
            Ok(request) => {
                self.work.get_or_create().expect_move(*request);
                return self.pass();
            }
            Err(other) => other,
        };
        match posted.downcast::<StopRequest>() {
            Ok(request) => self.take_stop_request(*request),
            Err(other) => Next::Info(Info::Other(other), None),
        }
    }

    fn take_task_result(&mut self, result: TaskResult) -> Next {
        let work = self.work.get_or_create();
        let Some(origin) = work.tasks.forget_result(result.task) else {
            // The task is cancelled.
            return Next::Nothing;
        };
        work.note_result(origin);
        let traced = result.trace.map(|trace| Traced::new(Step::Cast, trace));
        self.take_own_message(result.cast, traced)
    }

    /// Takes the item of an attached stream, or lets the stream go on. Only the item is a message.
    fn take_stream_item(&self, mut streamed: Box<StreamItem>) -> Next {
        if let Some(item) = streamed.item.take() {
            self.work.get_or_create().keep_streamed(streamed);
            return Next::Info(Info::Other(item), None);
        }

        self.work.keep_idle_timer();
        if self.is_durable {
            self.keeper().change(Change::ReadOnly);
        }
        streamed.grant();
        Next::Nothing
    }

    /// Passes a posted value to the keeper, which says whether the alarm, a message or a timer is due.
    /// Returns `None` if the value is not the keeper's.
    fn take_turn(&mut self, posted: &dyn Any) -> Option<Next> {
        let keeper = self.keeper();
        let mut trace = None;
        let mut decode = |data: &[u8]| {
            trace = self
                .typed
                .decode_stored(data)
                .inspect_err(|cause| explorer::cannot_decode(Data::StoredCast, cause))?;
            Ok(())
        };
        let step = match keeper.took_posted(posted, &mut decode)? {
            Prompted::Nothing => {
                self.work.keep_idle_timer();
                return Some(Next::Nothing);
            }
            Prompted::Alarm => return Some(Next::Info(Info::Other(Box::new(Alarm)), None)),
            Prompted::Message => {
                self.typed.note_kind(MessageKind::Cast);
                Step::Delivery
            }
            Prompted::Timer => Step::Timer,
        };
        Some(Next::Request(trace.map(|trace| Traced::new(step, trace))))
    }

    /// Decodes a message from another node. It stays boxed, because each move would copy it.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn decode(&mut self, mut inbound: Box<Inbound>) -> Next {
        if !self.typed.accepts(inbound.protocol()) {
            if inbound.protocol() == enveloped::PROTOCOL {
                return self.decode_wrapped(*inbound);
            }
            if inbound.protocol() == moving_timers::PROTOCOL && !inbound.is_call() {
                return self.take_moved_timers(&inbound);
            }
            return match handle_other_protocol(*inbound, self.pid, self.work) {
                Some(reason) => self.stop(reason),
                None => Next::Nothing,
            };
        }

        let is_call = inbound.is_call();
        if is_call {
            if let Some(error) = self.taker.check_encoded(&inbound, 0) {
                return fail(*inbound, &error);
            }
            if self.taker.overload.is_behind() {
                self.taker.begin_encoded(&mut inbound);
            }
            *self.deadline = Deadline::new(inbound.deadline(), self.node);
            if self.is_durable {
                self.keeper().effects().set_encoded_call(inbound.own_call());
            }
        }

        let from = inbound.from();
        let trace = inbound.trace();
        match self.typed.decode(inbound) {
            Ok(()) => {
                Next::Request(trace.map(|(trace, queued)| Traced::queued(is_call, trace, queued)))
            }
            Err(error) => {
                announce_undecodable(is_call, &error);
                report_undecodable(self.pid, from, &error);
                Next::Nothing
            }
        }
    }

    #[cold]
    fn take_moved_timers(&self, timers: &Inbound) -> Next {
        let work = self.work.activate(self.node, self.pid);
        work.unpack_timers(self.node, self.pid, timers.payload(), self.cast_codec);
        self.pass()
    }

    /// Decodes a message with an id, `if_exists` or `until`, unless its receipt answers it.
    #[inline(never)]
    fn decode_wrapped(&mut self, inbound: Inbound) -> Next {
        let own = self.typed.protocol();
        let is_own = |envelope: &Envelope| match envelope.id {
            Some(_) => self.is_durable && envelope.protocol == own,
            None if self.is_durable => {
                [own, own ^ READING, COMMIT_WAIT].contains(&envelope.protocol)
            }
            None => envelope.protocol == own,
        };
        let (envelope, reply) = match (Envelope::of(&inbound), inbound.own_call()) {
            (Some(envelope), Some(reply)) if is_own(&envelope) => (envelope, reply),
            (Some(envelope), None) if !inbound.is_call() && envelope.protocol == own => {
                return self.decode(Box::new(inbound.unwrapped(own, envelope.size())));
            }
            _ => {
                inbound.fail(&CallError::WrongServer);
                return Next::Nothing;
            }
        };

        let unwrap = |call: Inbound| call.unwrapped(own, envelope.size());
        // Only a durable server accepts another protocol or an id.
        if envelope.protocol == COMMIT_WAIT {
            // The caller repeats this wait after a move, so the move need not wait for it.
            inbound.forget_receiver(self.node);
            wait_for_commit(unwrap(inbound), self.keeper());
            return Next::Nothing;
        }
        if envelope.protocol != own {
            self.keeper().change(Change::MustOnlyRead);
        }
        let Some(id) = envelope.id else {
            return self.decode(Box::new(unwrap(inbound)));
        };
        let keeper = self.keeper();

        let looks_up = self.taker.overload.is_behind() && keeper.would_look_up(&id);
        let followers = if looks_up { READ_AHEAD_MAX } else { 0 };
        // A server that has fallen behind could not catch up if each skipped call needed a lookup.
        // A refusal must also come before the receipt, so that the id can be used again.
        if let Some(error) = self.taker.check_encoded(&inbound, followers) {
            return fail(inbound, &error);
        }

        let next = match keeper.admit(inbound, &id) {
            Some(call) => self.decode(Box::new(unwrap(call))),
            None => Next::Nothing,
        };
        match next {
            Next::Nothing => self.taker.pass(),
            _ => {
                explorer::sees(Seen::CallWithId(id.hash));
                keeper.begin_call(id, reply);
            }
        }
        next
    }

    fn clients(&self) -> Option<&'a dyn AnyClients> {
        Some(&**self.work.get()?.clients.get()?)
    }

    fn keeper(&self) -> &'a dyn Keeper {
        &**self.work.get_or_create().keeper()
    }
}

/// Fails an encoded call instead of handling it.
#[cold]
fn fail(call: Inbound, error: &CallError) -> Next {
    call.fail(error);
    Next::Nothing
}

fn wait_for_commit(call: Inbound, keeper: &dyn Keeper) {
    keeper.change(Change::ReadOnly);
    // If decoding fails, the caller receives the error.
    if let Ok((seen, reply)) = call.decode() {
        keeper.wait_for_commit(seen, reply);
    }
}

/// Handles a message whose protocol is not one of the server's: answers a `Locate`, and rejects
/// anything else. Returns a reason if the server must stop.
#[cold]
fn handle_other_protocol(inbound: Inbound, pid: Pid, work: &LazyWork) -> Option<ExitReason> {
    if inbound.protocol() != protocol_of::<AnyEntity>() {
        if !is_wake_up(inbound.protocol()) {
            announce_undecodable(inbound.is_call(), &CallError::WrongServer);
        }
        inbound.fail(&CallError::WrongServer);
        return None;
    }
    let (reason, reply) = answer_locate(inbound, pid)?;
    work.keep_stop_reply(reply);
    Some(reason)
}

#[cold]
fn announce_undecodable(is_call: bool, error: &CallError) {
    if explorer::is_installed() {
        let data = if is_call { Data::Call } else { Data::Cast };
        explorer::cannot_decode(data, &cause_of(error));
    }
}

/// Logs a message that can't be decoded. The decoder has already sent the error to the callers, but
/// for a cast this log line is the only trace.
fn report_undecodable(pid: Pid, from: Option<Pid>, error: &CallError) {
    if let Some(from) = from
        && let Some(node) = LocalNode::current()
    {
        node.note_undecodable("calls or casts".into(), Sender::Node(from.creation()));
    }
    report!(
        warn, EventKind::BadMessage, %pid, ?from, %error,
        "message dropped: it can't be decoded as a message of this server; check that both nodes \
         use compatible message types"
    );
}
