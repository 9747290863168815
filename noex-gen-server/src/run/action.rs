//! `Action`: what a server does with a message that is not a plain call or cast from this node.

use std::any::Any;

use noex_core::call::{CallGuard, CallKind, Inbound};
use noex_core::inspect::MessageKind;
use noex_core::mailbox::{Incoming, Info};
use noex_core::process::Process;
use noex_core::{CallError, Pid, ReplyTo, TraceContext};

use crate::context::moving_timers::CastCodec;
use crate::context::server_context::Deadline;
use crate::durable::{decode_stored, is_durable};
use crate::protocols::Decoder;
use crate::run::admission::{Admission, Taker, is_snapshot, refuse_local};
use crate::run::intake::{Intake, Next, Typed};
use crate::run::request::{Plain, TracedRequest, protocol_of};
use crate::run::traced::{Traced, Work};
use crate::{Context, Flow, GenServer, Request};

/// What to do with an incoming message.
pub(crate) enum Action<S: GenServer> {
    Call(S::Call),
    Cast(S::Cast),
    Info(Info),
    /// Run a handler in a span.
    Traced(Work<S>, Traced),
    /// Send a description of the state.
    Describe(ReplyTo<Option<String>>),
    /// Run no handler.
    Done(Flow),
}

/// Decides on a call from this node, and sets its deadline if it is handled.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn admit<S: GenServer>(
    call: &S::Call,
    guard: CallGuard,
    cx: &mut Context<S>,
) -> Admission {
    let (process, deadline, work) = cx.parts();
    process.note_kind(MessageKind::Call);
    let overload = process.overload();
    let skip_reason = guard.skip_reason(process.node());
    if skip_reason.is_some() || overload.is_behind() {
        let taker = Taker {
            overload,
            work,
            protocol: S::protocol,
        };
        let admission = taker.admit_local(
            guard,
            skip_reason,
            CallKind::of(call),
            is_snapshot::<S>(call),
        );
        if !matches!(admission, Admission::Handle) {
            return admission;
        }
    }
    *deadline = Deadline::OfCall(guard);
    Admission::Handle
}

/// Decides what to do with a message. If the server `stops_when_idle`, it does not get [`Info::Idle`].
// Not inlined: this is most of the code of the loop, but few messages need it.
#[inline(never)]
pub(crate) fn into_action<S: GenServer>(
    incoming: Incoming<Request<S>>,
    cx: &mut Context<S>,
    stops_when_idle: bool,
) -> Action<S> {
    let (process, deadline, work) = cx.parts();
    let mut decoded = Decoded::<S> {
        process,
        work: None,
    };
    let mut intake = Intake {
        node: process.node(),
        pid: process.pid(),
        deadline,
        work,
        taker: Taker {
            overload: process.overload(),
            work,
            protocol: S::protocol,
        },
        is_durable: const { is_durable::<S>() },
        takes_wake_ups: S::TAKES_WAKE_UPS,
        stops_when_idle,
        cast_codec: const { CastCodec::of::<S>() },
        typed: &mut decoded,
    };
    let next = match incoming {
        Incoming::Message(Request::Traced(request)) => return traced_action(*request, cx),
        Incoming::Message(_) => unreachable!("the loop dispatches plain requests itself"),
        Incoming::Encoded(inbound) => intake.take_encoded(inbound),
        Incoming::Info(info) => {
            process.note_info(&info);
            intake.take_info(*info)
        }
    };

    let (work, traced) = match next {
        Next::Request(traced) => (decoded.work.expect("it was decoded"), traced),
        Next::Info(info, traced) => (Work::Info(info), traced),
        Next::Describe(reply) => return Action::Describe(reply),
        Next::Stop(reason) => return Action::Done(Flow::Stop(reason)),
        Next::Nothing => return Action::Done(Flow::Continue),
    };
    match (work, traced) {
        (work, Some(traced)) => Action::Traced(work, traced),
        (Work::Call(call), None) => Action::Call(call),
        (Work::Cast(cast), None) => Action::Cast(cast),
        (Work::Info(info), None) => Action::Info(info),
        (Work::Continue(_), None) => unreachable!("a continuation is no message"),
    }
}

fn traced_action<S: GenServer>(request: TracedRequest<S>, cx: &mut Context<S>) -> Action<S> {
    let (work, is_call) = match request.plain {
        Plain::Call(call, guard) => match admit(&call, guard, cx) {
            Admission::Handle => (Work::Call(call), true),
            Admission::Skip => return Action::Done(Flow::Continue),
            Admission::Refuse => {
                refuse_local(call);
                return Action::Done(Flow::Continue);
            }
        },
        Plain::Cast(cast) => {
            cx.process().note_kind(MessageKind::Cast);
            (Work::Cast(cast), false)
        }
    };
    Action::Traced(work, Traced::queued(is_call, request.trace, request.queued))
}

/// Keeps the request that an [`Intake`] has let it decode.
struct Decoded<'a, S: GenServer> {
    process: &'a Process<Request<S>>,
    work: Option<Work<S>>,
}

impl<S: GenServer> Typed for Decoded<'_, S> {
    fn protocol(&self) -> u64 {
        protocol_of::<S>()
    }

    #[inline]
    fn accepts(&self, protocol: u64) -> bool {
        Decoder::<S>::find(protocol).is_some()
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn decode(&mut self, inbound: Box<Inbound>) -> Result<(), CallError> {
        let Some(decoder) = Decoder::<S>::find(inbound.protocol()) else {
            unreachable!("the server accepts the protocol")
        };
        match decoder.decode(*inbound) {
            Ok(work) => self.work = Some(work),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn decode_stored(&mut self, data: &[u8]) -> Result<Option<TraceContext>, String> {
        if const { is_durable::<S>() } {
            return match decode_stored::<S::Cast>(data) {
                Ok((cast, trace)) => {
                    self.work = Some(Work::Cast(cast));
                    Ok(trace)
                }
                Err(cause) => Err(cause),
            };
        }
        unreachable!("only a durable server has a keeper")
    }

    fn take_cast(&mut self, cast: &mut dyn Any) {
        if let Some(place) = cast.downcast_mut::<Option<S::Cast>>()
            && let Some(cast) = place.take()
        {
            self.work = Some(Work::Cast(cast));
        }
    }

    fn note_kind(&self, kind: MessageKind) {
        self.process.note_kind(kind);
    }

    fn parent(&self) -> Option<Pid> {
        self.process.parent()
    }
}
