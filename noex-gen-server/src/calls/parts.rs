//! `Parts`: what a call keeps of the types of its request and its reply.

use std::task::{Context, Poll};

use noex_core::call::{CallGuard, ReplyFuture};
use noex_core::{CallError, Creation, ReplyTo};

use super::Opening;

/// What a call keeps of the types of its request and its reply.
pub(crate) struct Parts<R, F> {
    /// Builds the request from the reply handle. `None` after the request was built.
    pub(crate) make: Option<F>,
    /// Waits for the reply to the first attempt. `None` until the request was built.
    pub(crate) reply: Option<ReplyFuture<R>>,
}

/// [`Parts`] that build a request of the type `C`.
pub(crate) trait Build<C> {
    /// Begins the call, and builds its request.
    fn build(&mut self, opening: Opening<'_>) -> (C, CallGuard);

    fn reply(&mut self) -> &mut dyn AnyReply;
}

/// The wait for a reply of any type.
pub(crate) trait AnyReply {
    /// See [`ReplyFuture::poll_replied`].
    fn poll_replied(
        &mut self,
        cx: &Context<'_>,
        holder: &mut Option<Creation>,
    ) -> Poll<Result<(), CallError>>;

    fn cancel(&mut self);
}

impl<R, F> Parts<R, F> {
    pub(crate) const fn new(make: Option<F>) -> Self {
        Self { make, reply: None }
    }

    /// If the request was not built, builds it without a call, and returns its name.
    pub(crate) fn unsent_name<C>(&mut self, name: fn(&C) -> &'static str) -> Option<&'static str>
    where
        R: Send + 'static,
        F: FnOnce(ReplyTo<R>) -> C,
    {
        let make = self.make.take()?;
        Some(name(&make(ReplyTo::without_call())))
    }
}

impl<R: Send + 'static, C, F: FnOnce(ReplyTo<R>) -> C> Build<C> for Parts<R, F> {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn build(&mut self, opening: Opening<'_>) -> (C, CallGuard) {
        let Some(make) = self.make.take() else {
            unreachable!("a request is built once")
        };
        let (reply, reply_to, guard) = opening.open();
        let request = make(reply_to);
        self.reply = Some(reply);
        (request, guard)
    }

    #[inline]
    fn reply(&mut self) -> &mut dyn AnyReply {
        &mut self.reply
    }
}

impl<R> AnyReply for Option<ReplyFuture<R>> {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn poll_replied(
        &mut self,
        cx: &Context<'_>,
        holder: &mut Option<Creation>,
    ) -> Poll<Result<(), CallError>> {
        match self {
            Some(reply) => reply.poll_replied(cx, holder),
            None => Poll::Ready(Err(CallError::ReplyDropped)),
        }
    }

    fn cancel(&mut self) {
        *self = None;
    }
}
