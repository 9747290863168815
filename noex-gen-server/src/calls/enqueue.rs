//! Sends the request of a queued call. Like a cast, it is queued or refused immediately.
//!
//! The reply cell is opened without a caller. The sender is still free, so a call back to it is no
//! deadlock. Each poll records the process that is waiting.
//!
//! A durable sender holds the request among its casts, because sending it at once would break the
//! order. A handler that awaits its own held request could only time out, so the call fails
//! immediately with `Deadlock`.

use std::task::{Context, Poll, Waker};
use std::time::Duration;

use noex_core::call::{CallEdge, CallGuard};
use noex_core::process::Process;
use noex_core::{CallError, Encoded, LocalNode, Target, TraceContext, Wire, codec, effects};

use super::{Build, CallType, Exchange, Unsent, push};
use crate::hosting::entity::table_target;
use crate::run::request::{Plain, protocol_of};
use crate::{Address, Dest, GenServer, Request};

/// Builds the request, and sends it to `to`. Returns an [`Unsent`] if a durable sender holds it.
#[inline]
pub(super) fn send<S: GenServer>(
    to: &impl Dest<S>,
    parts: &mut impl Build<S::Call>,
    exchange: &mut Exchange,
) -> Result<Option<Unsent>, CallError> {
    exchange.options.begin()?;
    let Some(process) = to.as_local().filter(|_| !effects::are_held()) else {
        return send_routed(to, parts, exchange);
    };
    let (call, guard) = build::<S>(parts, exchange, CallEdge::to(process), process.node());
    match push(process, call, guard, false) {
        None => Ok(None),
        Some(refused) => send_refused(to, process, refused, exchange.options.timeout()),
    }
}

/// Sends an encoded request. Without flow-control credit, it is refused like a cast.
pub(crate) fn send_encoded<C: Wire>(
    node: &LocalNode,
    target: &Target,
    mut message: Encoded,
    call: &C,
) -> Result<(), CallError> {
    codec::encode_into(&mut message, node, target, call)?;
    node.send_message(target, message)
}

#[inline(never)]
fn send_routed<S: GenServer>(
    to: &dyn Dest<S>,
    parts: &mut dyn Build<S::Call>,
    exchange: &mut Exchange,
) -> Result<Option<Unsent>, CallError> {
    let address = to.route()?;
    let (edge, node) = match &address {
        Address::Local(process) => (CallEdge::to(process), process.node()),
        Address::Remote { node, .. } => (CallEdge::remote(), node),
        Address::Unplaced(entity) => (CallEdge::remote(), &entity.node),
    };
    let (call, guard) = build::<S>(parts, exchange, edge, node);
    if !effects::are_held() {
        deliver(to, address, call, guard, exchange.options.timeout())?;
        return Ok(None);
    }

    // As for a held cast, a name that can move is looked up again, and other addresses are not.
    let node = node.clone();
    let name = to.to_boxed();
    let is_process = to.is_process() || to.can_move();
    let send = move |left| match name {
        Some(name) => deliver(&*name, name.route()?, call, guard, left),
        None => deliver(&Found { is_process }, address, call, guard, left),
    };
    Unsent::hold(node, guard, Box::new(send))
}

#[cold]
fn send_refused<S: GenServer>(
    to: &dyn Dest<S>,
    process: &Process<Request<S>>,
    request: Request<S>,
    timeout: Duration,
) -> Result<Option<Unsent>, CallError> {
    let (call, guard) = into_call(request);
    deliver(to, next_address(to, process)?, call, guard, timeout)?;
    Ok(None)
}

#[cfg_attr(not(debug_assertions), inline(always))]
fn build<S: GenServer>(
    parts: &mut (impl Build<S::Call> + ?Sized),
    exchange: &mut Exchange,
    edge: CallEdge,
    node: &LocalNode,
) -> (S::Call, CallGuard) {
    // Nothing waits for the reply before the first poll, which supplies the caller and the waker.
    let kind = &const { CallType::of_server::<S>() };
    exchange.build(parts, kind, edge.without_caller(), node, Waker::noop())
}

/// Gives the request to the server at `address`, or to its next process.
fn deliver<S: GenServer>(
    to: &dyn Dest<S>,
    mut address: Address<S>,
    mut call: S::Call,
    guard: CallGuard,
    timeout: Duration,
) -> Result<(), CallError> {
    loop {
        match address {
            Address::Local(process) => {
                guard.note_receiver(&process);
                let Some(refused) = push(&process, call, guard, false) else {
                    return Ok(());
                };
                (call, _) = into_call(refused);
                address = next_address(to, &process)?;
            }
            Address::Remote { node, target } => {
                let mut message = Encoded::empty(protocol_of::<S>(), Some(timeout));
                message.flow.order = to.order();
                return send_encoded(&node, &target, message, &call);
            }
            Address::Unplaced(entity) => {
                let request = Request::<S>::call(call, guard, TraceContext::current());
                let _not_sent_again = entity.hold_call(request, timeout)?;
                return Ok(());
            }
        }
    }
}

/// Finds the next receiver after `process` has refused a request. It is the one that a cast would
/// go to, or the two could lose their order.
#[cold]
fn next_address<S: GenServer>(
    to: &dyn Dest<S>,
    process: &Process<Request<S>>,
) -> Result<Address<S>, CallError> {
    if !process.mailbox().is_sealed() {
        return Err(CallError::Full);
    }
    if let Some(id) = to.as_entity() {
        return match to.route()? {
            Address::Local(next) if next.mailbox().is_sealed() => {
                let node = next.node().clone();
                let target = table_target(&node, id);
                Ok(Address::Remote { node, target })
            }
            address => Ok(address),
        };
    }

    if to.can_move() {
        // The table of a distributed child keeps the request for the next process.
        if let Ok(table @ Address::Unplaced(_)) = to.route() {
            return Ok(table);
        }
    } else if !to.is_process()
        && let Some(successor) = process.successor()
    {
        return Ok(Address::Local(successor));
    }
    match process
        .mailbox()
        .poll_refusal(&mut None, &Context::from_waker(Waker::noop()))
    {
        Poll::Ready(error) => Err(error),
        Poll::Pending => Err(CallError::NoProcess),
    }
}

fn into_call<S: GenServer>(request: Request<S>) -> (S::Call, CallGuard) {
    match request.into_plain() {
        Plain::Call(call, guard) => (call, guard),
        Plain::Cast(_) => unreachable!("a mailbox returns the request that it refused"),
    }
}

/// Stands for the address of a held request, which was looked up when the request was built.
struct Found {
    /// Whether the request must not follow a kept mailbox.
    is_process: bool,
}

impl<S: GenServer> Dest<S> for Found {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        Err(CallError::NoProcess)
    }

    fn is_process(&self) -> bool {
        self.is_process
    }
}
