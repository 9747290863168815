//! `WrappedCall`: the steps of a wrapped call that need its types.

use std::marker::PhantomData;
use std::task::{Context, Poll, Waker};

use noex_core::{CallError, Encoded, ReplyTo, Wire, codec};
use serde::Serialize;

use super::attempts::{Attempts, Finish, Naming, WrappedCallee};
use super::given_id::hash_of_id;
use crate::calls::any_dest::{AnyDest, Erased, Route};
use crate::calls::stats::Named;
use crate::calls::{AnyReply, Build, CallOptions, CallType, Exchange, Parts};
use crate::detailed::CallFailure;
use crate::durable::is_durable;
use crate::run::request::protocol_of;
use crate::{Call, Dest, GenServer, Request};

/// A wrapped call. The public futures only differ in their output.
pub(super) struct WrappedCall<S: GenServer, R, D, F> {
    to: D,
    parts: Parts<R, F>,
    attempts: Attempts,
    /// The public futures are `Sync` under the same conditions as their request.
    server: PhantomData<Request<S>>,
}

/// No field is ever pinned.
impl<S: GenServer, R, D, F> Unpin for WrappedCall<S, R, D, F> {}

impl<S: GenServer, R: Send + 'static, D, F> WrappedCall<S, R, D, F> {
    pub(super) fn new(call: Call<S, R, D, F>) -> Self {
        let (to, make, options) = call.into_parts();
        Self {
            to,
            attempts: Attempts::new(options, make.is_none()),
            parts: Parts::new(make),
            server: PhantomData,
        }
    }

    pub(super) fn into_call(self) -> Call<S, R, D, F> {
        Call::from_parts(self.to, self.parts.make, self.attempts.exchange.options)
    }
}

impl<S: GenServer, R, D, F> WrappedCall<S, R, D, F> {
    pub(super) fn id(self, id: &(impl Serialize + ?Sized)) -> Self {
        self.named(Naming::Given(hash_of_id(id)))
    }

    pub(super) fn once(self) -> Self {
        self.named(Naming::Once)
    }

    pub(super) fn if_exists(mut self) -> Self {
        self.attempts.set_if_exists();
        self
    }

    pub(super) const fn options(&mut self) -> &mut CallOptions {
        &mut self.attempts.exchange.options
    }

    fn named(mut self, naming: Naming) -> Self {
        const {
            assert!(
                is_durable::<S>(),
                "a call with an id needs #[noex::server(durable)]"
            );
        }
        self.attempts.set_naming(naming);
        self
    }
}

impl<S, R, D, F> WrappedCall<S, R, D, F>
where
    S: GenServer,
    R: Wire,
    D: Dest<S>,
    F: FnOnce(ReplyTo<R>) -> S::Call,
{
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<R, CallError>> {
        let mut callee = Encoding::<S> {
            to: Erased::new(&self.to),
            parts: &mut self.parts,
        };
        let polled = self.attempts.poll(&mut callee, cx);
        let polled = self.attempts.take_reply(polled, &mut self.parts.reply);

        let server = const { &Named::of::<S>() };
        match &polled {
            Poll::Ready(Ok(_)) => self.attempts.count_end(server, None),
            Poll::Ready(Err(error)) => self.attempts.count_end(server, Some(error)),
            Poll::Pending => {}
        }
        polled
    }

    pub(super) fn take_notes(&mut self) {
        self.attempts.exchange.take_notes();
    }

    pub(super) fn explain(&mut self, error: CallError) -> CallFailure {
        let to = self.to.addressee();
        let unsent = self.parts.unsent_name(S::call_name);
        let server = &Named::of::<S>();
        self.attempts.exchange.explain(error, server, to, unsent)
    }
}

/// A wrapped call to an `S`, whatever its address and its reply are.
struct Encoding<'a, S: GenServer> {
    to: Erased<'a, S>,
    parts: &'a mut dyn Build<S::Call>,
}

impl<S: GenServer> WrappedCallee for Encoding<'_, S> {
    fn encode(
        &mut self,
        exchange: &mut Exchange,
        route: &Route,
        message: &mut Encoded,
        caller: &Waker,
        finish: Finish<'_>,
    ) -> Result<(), CallError> {
        let kind = &const { CallType::of_server::<S>() };
        let (call, _guard) = exchange.build(self.parts, kind, route.edge, &route.node, caller);
        codec::encode_into(message, &route.node, &route.target, &call)?;
        finish(message, &|| codec::canonical(&call));
        Ok(())
    }

    fn to(&self) -> &dyn AnyDest {
        &self.to
    }

    fn reply(&mut self) -> &mut dyn AnyReply {
        self.parts.reply()
    }

    fn protocol(&self) -> (&'static str, u64) {
        (S::protocol(), protocol_of::<S>())
    }
}
