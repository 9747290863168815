//! Sends a cast that does not wait for room.

use std::any::type_name;
use std::task::Context;

use noex_core::explorer::IS_BUILT;
use noex_core::inspect::MessageKind;
use noex_core::mailbox::{PushError, RoomClaim};
use noex_core::process::Process;
use noex_core::{CallError, LocalNode, Target, TraceContext, effects};

use super::any_cast::{Outgoing, Push, push_in_turn, push_request, request_of};
use super::{AnyCast, Mode, Place, into_cast};
use crate::durable::hold_cast;
use crate::hosting::entity::table_target;
use crate::run::explorer_hooks::{announce_refused_cast, announce_sent_cast};
use crate::{Address, CastError, Dest, GenServer, Request};

/// Queues `message` for the server at `to`. The error contains the message.
#[inline]
pub(crate) fn send<S: GenServer, D: Dest<S>>(
    to: &D,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    announce_sent_cast::<S>(&message);
    match to.as_local() {
        Some(process) if !effects::are_held() => push(process, message),
        _ => send_routed(to, message),
    }
}

/// Like [`send`], for a process of this node and a cast that is not held.
pub(crate) fn push<S: GenServer>(
    process: &Process<Request<S>>,
    message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    match push_request(process, message) {
        Ok(()) => Ok(()),
        Err(PushError::Full(request)) => {
            S::COUNT_REFUSED_CAST();
            announce_refused_cast(type_name::<S>, &CallError::Full);
            Err(CastError::Full(into_cast(request)))
        }
        Err(PushError::Closed(request)) => {
            // The next process of an entity gets the cast.
            if IS_BUILT && process.encoded_key().is_none() {
                announce_refused_cast(type_name::<S>, &CallError::NoProcess);
            }
            Err(CastError::NoProcess(into_cast(request)))
        }
    }
}

/// Like [`push`], for one of several attempts of a cast that can wait. With a `cx`, a cast that
/// finds no room gets a `claim`, and is woken at its turn.
pub(crate) fn try_push<S: GenServer>(
    process: &Process<Request<S>>,
    message: S::Cast,
    claim: &mut Option<RoomClaim>,
    cx: Option<&Context<'_>>,
) -> Result<(), CastError<S::Cast>> {
    let pushed = match cx {
        Some(cx) => process.poll_push(MessageKind::Cast, request_of(message), claim, cx),
        None => push_in_turn(process, message),
    };
    match pushed {
        Ok(()) => Ok(()),
        Err(PushError::Full(request)) => Err(CastError::Full(into_cast(request))),
        Err(PushError::Closed(request)) => Err(CastError::NoProcess(into_cast(request))),
    }
}

/// Like [`send`], and always asks the address where its server is.
#[inline(never)]
pub(crate) fn send_routed<S: GenServer>(
    to: &dyn Dest<S>,
    mut message: S::Cast,
) -> Result<(), CastError<S::Cast>> {
    let mut outgoing;
    let sent = if effects::are_held() {
        outgoing = Outgoing::new(message);
        hold_cast(&mut outgoing.to(to), Mode::HeldCast, false)
    } else {
        let address = to.route();
        if let Ok(Address::Local(process)) = &address {
            match push(process, message) {
                Err(CastError::NoProcess(refused)) => message = refused,
                outcome => return outcome,
            }
        }
        outgoing = Outgoing::new(message);
        let place = outgoing.place_of(address);
        send_to(&mut outgoing.to(to), place)
    };
    match sent {
        Ok(()) => Ok(()),
        Err(error) => Err(outgoing.refused(error)),
    }
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn send_to(cast: &mut dyn AnyCast, place: Result<Place, CallError>) -> Result<(), CallError> {
    let mut place = place?;
    let sent = loop {
        match place {
            Place::Local => match cast.push(Push::Now) {
                Ok(()) => return Ok(()),
                Err(PushError::Full(())) => break Err(CallError::Full),
                Err(PushError::Closed(())) => place = next_place(cast)?,
            },
            Place::Unplaced(entity) if entity.is_host => break cast.leave_with(&entity, false),
            // Encode the cast now, while its sender can still be told if that fails.
            Place::Unplaced(entity) => break send_encoded(cast, &entity.node, &entity.target()),
            Place::Remote { node, target } => break send_encoded(cast, &node, &target),
        }
    };
    if matches!(sent, Err(CallError::Full)) {
        cast.count_refused();
    }
    sent
}

/// Finds the next receiver of a cast, after its process has ended.
#[cold]
fn next_place(cast: &mut dyn AnyCast) -> Result<Place, CallError> {
    if cast.to().as_entity().is_some() {
        // Ask the table for the next process. If that has ended too, as while the runtime shuts down,
        // leave the cast to the table.
        let place = cast.route()?;
        if matches!(place, Place::Local)
            && cast.process().refuses_cast()
            && let Some(id) = cast.to().as_entity()
        {
            let node = cast.process().node().clone();
            let target = table_target(&node, id);
            return Ok(Place::Remote { node, target });
        }
        return Ok(place);
    }

    if cast.follow_name() {
        return Ok(Place::Local);
    }

    // The table of a distributed child keeps the cast for the next process.
    if cast.to().can_move()
        && let Ok(table @ Place::Unplaced(_)) = cast.route()
    {
        return Ok(table);
    }
    Err(CallError::NoProcess)
}

#[inline]
fn send_encoded(cast: &dyn AnyCast, node: &LocalNode, target: &Target) -> Result<(), CallError> {
    let trace = TraceContext::current();
    let mut encoded = cast.empty_message();
    encoded.trace = trace;
    cast.encode(&mut encoded, node, target)?;
    node.send_message(target, encoded)
}
