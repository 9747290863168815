//! `ToServer`: the steps of a plain call that need the type of its server.

use std::sync::Arc;
use std::task::Waker;

use noex_core::call::{CallEdge, CallGuard};
use noex_core::process::Process;
use noex_core::{CallError, LocalNode, Target, TraceContext, codec};

use super::sending::{Callee, Sending};
use super::{AnyReply, Build, CallType, Exchange, Unqueued, push};
use crate::calls::any_dest::{AnyDest, Erased, Route};
use crate::hosting::holding_address::Unplaced;
use crate::run::request::{Plain, protocol_of};
use crate::{Address, Dest, GenServer, Request};

/// A call to an `S`, with the address `D` and the [`Parts`](super::Parts) `P`.
pub(super) struct ToServer<'a, S, D: ?Sized, P: ?Sized> {
    pub(super) to: Erased<'a, S, D>,
    pub(super) parts: &'a mut P,
}

impl<S, D, P> Callee for ToServer<'_, S, D, P>
where
    S: GenServer,
    D: Dest<S> + ?Sized,
    P: Build<S::Call> + ?Sized,
{
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn send(&mut self, sending: &mut Sending, caller: &Waker) -> Result<(), CallError> {
        if !sending.exchange.is_built
            && let Some(process) = self.to.0.as_local()
        {
            return self.push(&mut sending.exchange, process, caller);
        }
        match &self.to.0.route() {
            Ok(Address::Local(process)) => self.push(&mut sending.exchange, process, caller),
            Ok(Address::Remote { node, target }) => self.encode(sending, node, target, caller),
            Ok(Address::Unplaced(entity)) => self.hold(sending, entity, caller),
            Err(error) => Err(error.clone()),
        }
    }

    fn target(&self) -> Result<Target, CallError> {
        match self.to.0.route() {
            Ok(address) => Ok(Route::of(address).target),
            Err(error) => Err(error),
        }
    }

    #[inline]
    fn to(&self) -> &dyn AnyDest {
        &self.to
    }

    #[inline]
    fn reply(&mut self) -> &mut dyn AnyReply {
        self.parts.reply()
    }

    #[inline]
    fn as_dyn(&mut self) -> &mut dyn Callee {
        self
    }
}

impl<S, D, P> ToServer<'_, S, D, P>
where
    S: GenServer,
    D: Dest<S> + ?Sized,
    P: Build<S::Call> + ?Sized,
{
    /// Queues the request for a process of this node, or keeps it if the mailbox is full or closed.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn push(
        &mut self,
        exchange: &mut Exchange,
        process: &Arc<Process<Request<S>>>,
        caller: &Waker,
    ) -> Result<(), CallError> {
        let refused = if exchange.is_built {
            Some(take_unqueued(exchange))
        } else {
            let edge = CallEdge::to(process);
            if edge.is_self_call() {
                return Err(CallError::CallingSelf);
            }
            let (call, guard) = self.build(exchange, edge, process.node(), caller);
            push(process, call, guard, true)
        };
        if let Some(request) = refused {
            exchange.keep_unqueued(Unqueued::boxed(Arc::clone(process), request), &self.to);
        }
        Ok(())
    }

    /// Sends the request to another node.
    fn encode(
        &mut self,
        sending: &mut Sending,
        node: &LocalNode,
        target: &Target,
        caller: &Waker,
    ) -> Result<(), CallError> {
        let exchange = &mut sending.exchange;
        let call = if exchange.is_built {
            match take_unqueued::<S>(exchange).into_plain() {
                Plain::Call(call, _guard) => call,
                Plain::Cast(_) => return Err(CallError::NoProcess),
            }
        } else {
            self.build(exchange, CallEdge::remote(), node, caller).0
        };
        let mut message = exchange.message(protocol_of::<S>(), self.to.0.order());
        codec::encode_into(&mut message, node, target, &call)?;
        sending.send_encoded(node, target, message, self.to.0.can_move())
    }

    /// Leaves the request with the table of an entity whose node is not known yet.
    #[cold]
    fn hold(
        &mut self,
        sending: &mut Sending,
        entity: &Unplaced,
        caller: &Waker,
    ) -> Result<(), CallError> {
        let exchange = &mut sending.exchange;
        let request = if exchange.is_built {
            take_unqueued::<S>(exchange)
        } else {
            let (call, guard) = self.build(exchange, CallEdge::remote(), &entity.node, caller);
            Request::call(call, guard, TraceContext::current())
        };
        let held = entity.hold_call(request, exchange.options.timeout());
        sending.record_held(entity, held)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn build(
        &mut self,
        exchange: &mut Exchange,
        edge: CallEdge,
        node: &LocalNode,
        caller: &Waker,
    ) -> (S::Call, CallGuard) {
        let kind = &const { CallType::of_server::<S>() };
        exchange.build(self.parts, kind, edge, node, caller)
    }
}

/// Takes back the request that the previous holder of the name, a process of this node, has refused.
#[cold]
fn take_unqueued<S: GenServer>(exchange: &mut Exchange) -> Request<S> {
    let mut unqueued = exchange.unqueued.take().expect("it is not queued");
    Unqueued::take(&mut *unqueued)
}
