//! Where a server keeps its state and the futures of its callbacks: inline, or boxed if they are
//! large.
//!
//! Without optimization, a function has stack space for each move of a value, even in branches that
//! it never takes. Starting a server moves its state and its futures some twenty times. So a large
//! value must be boxed by the function that creates it, and the other functions must be compiled
//! for a type that does not contain it.

use std::any::Any;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{self, Poll};

use noex_core::ExitReason;
use noex_core::mailbox::Info;
use noex_core::process::Contained;
use tokio::task::yield_now;

use crate::{Context, Flow, GenServer, HasEvents};

/// The size in bytes above which a value is boxed. An optimized build makes fewer copies.
const INLINE_SIZE_MAX: usize = if cfg!(debug_assertions) {
    16 * 1024
} else {
    64 * 1024
};

/// Selects the instance of a generic function that suits the sizes of `S`. The candidates have
/// these types for [`Held`] and [`Handlers`]:
///
/// | candidate | state | handlers |
/// |---|---|---|
/// | `small` | `S` | [`Inline`] |
/// | `large_state` | `Box<S>` | [`Inline`] |
/// | `large_handlers` | `Box<S>` | [`Boxed`] |
///
/// Call it in a `const` block, so that only the selected instance is compiled.
pub(crate) const fn by_size<S: GenServer, F: Copy>(
    small: F,
    large_state: F,
    large_handlers: F,
) -> F {
    if is_large(S::handle_call)
        || is_large(S::handle_cast)
        || is_large(S::handle_info)
        || is_large(S::handle_continue)
        || is_large(S::terminate)
    {
        large_handlers
    } else if size_of::<S>() > INLINE_SIZE_MAX || is_large_init(S::init) {
        large_state
    } else {
        small
    }
}

/// Returns `true` if the futures of the server's own events must be [`Boxed`].
pub(crate) const fn has_large_events<S: HasEvents<E>, E>() -> bool {
    is_large_next(<S as HasEvents<E>>::next_event) || is_large(<S as HasEvents<E>>::handle_event)
}

const fn is_large_next<S, F>(_next_event: fn(S) -> F) -> bool {
    size_of::<F>() > INLINE_SIZE_MAX
}

const fn is_large<S, M, C, F>(_callback: fn(S, M, C) -> F) -> bool {
    size_of::<F>() > INLINE_SIZE_MAX
}

const fn is_large_init<A, C, F>(_init: fn(A, C) -> F) -> bool {
    size_of::<A>() > INLINE_SIZE_MAX || size_of::<F>() > INLINE_SIZE_MAX
}

/// The arguments of `init`, on their way to it. A debug build boxes them whatever their size,
/// because they are part of a [`Start`](crate::Start), which each of its options moves.
pub(crate) struct InitArgs<A> {
    #[cfg(debug_assertions)]
    args: Box<A>,
    #[cfg(not(debug_assertions))]
    args: A,
}

#[cfg(debug_assertions)]
impl<A> InitArgs<A> {
    pub(crate) fn new(args: A) -> Self {
        let args = Box::new(args);
        Self { args }
    }

    pub(crate) fn into_inner(self) -> A {
        *self.args
    }
}

#[cfg(not(debug_assertions))]
impl<A> InitArgs<A> {
    pub(crate) const fn new(args: A) -> Self {
        Self { args }
    }

    pub(crate) fn into_inner(self) -> A {
        self.args
    }
}

/// The state of a server as its message loop holds it: `S` or `Box<S>`.
pub(crate) trait Held<S: GenServer>: Sized + Send + 'static {
    /// Runs `init`.
    fn create(
        args: InitArgs<S::Args>,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Result<Self, ExitReason>> + Send;

    fn state(held: &mut Self) -> &mut S;

    fn from_box(state: Box<S>) -> Self;

    fn into_box(held: Self) -> Box<S>;
}

impl<S: GenServer> Held<S> for S {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn create(
        args: InitArgs<S::Args>,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Result<Self, ExitReason>> + Send {
        S::init(args.into_inner(), cx)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn state(held: &mut Self) -> &mut S {
        held
    }

    fn from_box(state: Box<S>) -> Self {
        *state
    }

    fn into_box(held: Self) -> Box<S> {
        Box::new(held)
    }
}

impl<S: GenServer> Held<S> for Box<S> {
    fn create(
        args: InitArgs<S::Args>,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Result<Self, ExitReason>> + Send {
        let args = Contained::new(args);
        async move {
            // The first poll is on the stack of the starter. After it, the server has its own task.
            yield_now().await;
            let mut init = boxed_init(args.into_inner(), cx);
            poll_fn(|waker| match init.as_mut().poll(waker) {
                Poll::Ready(Ok(state)) => Poll::Ready(Ok(Self::new(state))),
                Poll::Ready(Err(reason)) => Poll::Ready(Err(reason)),
                Poll::Pending => Poll::Pending,
            })
            .await
        }
    }

    fn state(held: &mut Self) -> &mut S {
        held
    }

    fn from_box(state: Self) -> Self {
        state
    }

    fn into_box(held: Self) -> Self {
        held
    }
}

/// This is a function of its own, so that its stack space is free again when `init` is polled.
#[inline(never)]
fn boxed_init<S: GenServer>(
    args: InitArgs<S::Args>,
    cx: &mut Context<S>,
) -> Pin<Box<impl Future<Output = Result<S, ExitReason>> + Send>> {
    Box::pin(S::init(args.into_inner(), cx))
}

/// Creates the futures of the callbacks that run after `init`.
pub(crate) trait Handlers<S: GenServer>: 'static {
    fn call(state: &mut S, call: S::Call, cx: &mut Context<S>)
    -> impl Future<Output = Flow> + Send;

    fn cast(state: &mut S, cast: S::Cast, cx: &mut Context<S>)
    -> impl Future<Output = Flow> + Send;

    fn info(state: &mut S, info: Info, cx: &mut Context<S>) -> impl Future<Output = Flow> + Send;

    fn continuation(
        state: &mut S,
        value: Box<dyn Any + Send>,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Flow> + Send;

    fn terminate(
        state: &mut S,
        reason: &ExitReason,
        cx: &mut Context<S>,
    ) -> impl Future<Output = ()> + Send;

    /// Does the same for the future of any other callback.
    fn place<F: Future + Send>(
        create: impl FnOnce() -> F,
    ) -> impl Future<Output = F::Output> + Send;
}

/// The futures are part of the message loop, so a message needs no allocation.
pub(crate) enum Inline {}

/// Each future is boxed.
pub(crate) enum Boxed {}

impl<S: GenServer> Handlers<S> for Inline {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn call(
        state: &mut S,
        call: S::Call,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Flow> + Send {
        state.handle_call(call, cx)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn cast(
        state: &mut S,
        cast: S::Cast,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Flow> + Send {
        state.handle_cast(cast, cx)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn info(state: &mut S, info: Info, cx: &mut Context<S>) -> impl Future<Output = Flow> + Send {
        state.handle_info(info, cx)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn continuation(
        state: &mut S,
        value: Box<dyn Any + Send>,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Flow> + Send {
        state.handle_continue(value, cx)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn terminate(
        state: &mut S,
        reason: &ExitReason,
        cx: &mut Context<S>,
    ) -> impl Future<Output = ()> + Send {
        state.terminate(reason, cx)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn place<F: Future + Send>(
        create: impl FnOnce() -> F,
    ) -> impl Future<Output = F::Output> + Send {
        create()
    }
}

impl<S: GenServer> Handlers<S> for Boxed {
    fn call(
        state: &mut S,
        call: S::Call,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Flow> + Send {
        Box::pin(state.handle_call(call, cx))
    }

    fn cast(
        state: &mut S,
        cast: S::Cast,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Flow> + Send {
        Box::pin(state.handle_cast(cast, cx))
    }

    fn info(state: &mut S, info: Info, cx: &mut Context<S>) -> impl Future<Output = Flow> + Send {
        Box::pin(state.handle_info(info, cx))
    }

    fn continuation(
        state: &mut S,
        value: Box<dyn Any + Send>,
        cx: &mut Context<S>,
    ) -> impl Future<Output = Flow> + Send {
        Box::pin(state.handle_continue(value, cx))
    }

    fn terminate(
        state: &mut S,
        reason: &ExitReason,
        cx: &mut Context<S>,
    ) -> impl Future<Output = ()> + Send {
        Box::pin(state.terminate(reason, cx))
    }

    fn place<F: Future + Send>(
        create: impl FnOnce() -> F,
    ) -> impl Future<Output = F::Output> + Send {
        Box::pin(create())
    }
}

/// The future of the default handlers. It has no size, and all servers share its code, whereas an
/// `async` block would be compiled for each server type.
pub(crate) struct Continues;

impl Future for Continues {
    type Output = Flow;

    #[inline]
    fn poll(self: Pin<&mut Self>, _waker: &mut task::Context<'_>) -> Poll<Flow> {
        Poll::Ready(Flow::Continue)
    }
}
