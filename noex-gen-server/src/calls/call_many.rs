//! `CallMany`: one call to several servers at once.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::{CallError, ReplyTo, Wire, effects};
use tokio::time::Instant;

use super::CallOptions;
use crate::wake_queue::WakeQueue;
use crate::{Call, Dest, GenServer};

/// The results of a call to several servers, in the order in which the servers were listed. Each
/// reply or error is paired with the address that was called.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CallManyOutcome<D, R> {
    /// The servers that replied, and their replies.
    pub replies: Vec<(D, R)>,
    /// The servers that did not reply, each paired with its error.
    pub failures: Vec<(D, CallError)>,
}

/// A future that calls several servers. Created by [`GenServer::call_many`]. When first polled, the
/// future looks up the servers and sends the requests. It completes once every call has returned a
/// reply or failed.
///
/// # Cancel safety
/// Dropping the future cancels the calls that have not been answered.
#[must_use = "a call does nothing unless it is awaited"]
pub struct CallMany<S: GenServer, R: Send + 'static, T: IntoIterator, F> {
    /// The addresses, and the function that builds the requests. `None` after the first poll.
    unsent: Option<(T, F)>,
    options: CallOptions,
    calls: Calls<S, R, T::Item, F>,
    /// The number of `calls` that are waiting.
    waiting: usize,
    /// The places of the calls that need a poll. `None` until the requests are sent.
    woken: Option<WakeQueue>,
}

type Calls<S, R, D, F> = Vec<(D, State<Call<S, R, D, F>, R>)>;

enum State<C, R> {
    Waiting(C),
    Done(Result<R, CallError>),
}

impl<S, R, T, F> CallMany<S, R, T, F>
where
    S: GenServer,
    R: Send + 'static,
    T: IntoIterator<Item: Dest<S> + Clone>,
    F: FnOnce(ReplyTo<R>) -> S::Call + Clone,
{
    pub(crate) const fn new(to: T, make: F) -> Self {
        Self {
            unsent: Some((to, make)),
            options: CallOptions::DEFAULT,
            calls: Vec::new(),
            waiting: 0,
            woken: None,
        }
    }

    /// Sets the timeout of each call. The default is 5 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.set_timeout(timeout);
        self
    }

    /// Sets a deadline for each call; see [`Call::deadline`].
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.options.inherit(deadline);
        self
    }

    /// Fails calls that are part of a deadlock; see [`Call::fail_on_deadlock`].
    pub const fn fail_on_deadlock(mut self) -> Self {
        self.options.fail_on_deadlock();
        self
    }
}

/// No field is ever pinned.
impl<S: GenServer, R: Send + 'static, T: IntoIterator, F> Unpin for CallMany<S, R, T, F> {}

impl<S, R, T, F> Future for CallMany<S, R, T, F>
where
    S: GenServer,
    R: Wire,
    T: IntoIterator<Item: Dest<S> + Clone>,
    F: FnOnce(ReplyTo<R>) -> S::Call + Clone,
{
    type Output = CallManyOutcome<T::Item, R>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some((to, make)) = self.unsent.take() {
            let options = self.options;
            self.calls = to
                .into_iter()
                .map(|to| {
                    let call = S::call(to.clone(), make.clone()).options(options);
                    (to, State::Waiting(call))
                })
                .collect();
            self.waiting = self.calls.len();
        }
        if self.waiting > 0 {
            ready!(self.poll_calls(cx));
        }

        let mut outcome = CallManyOutcome {
            replies: Vec::new(),
            failures: Vec::new(),
        };
        for (to, state) in std::mem::take(&mut self.calls) {
            match state {
                State::Done(Ok(reply)) => outcome.replies.push((to, reply)),
                State::Done(Err(error)) => outcome.failures.push((to, error)),
                State::Waiting(_) => {}
            }
        }
        Poll::Ready(outcome)
    }
}

impl<S, R, T, F> CallMany<S, R, T, F>
where
    S: GenServer,
    R: Wire,
    T: IntoIterator<Item: Dest<S> + Clone>,
    F: FnOnce(ReplyTo<R>) -> S::Call + Clone,
{
    /// Sends the requests, and waits until no call is waiting.
    fn poll_calls(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // Otherwise each call of a durable server would wait for this with its own waker.
        ready!(effects::poll_earlier(cx));

        let count = self.calls.len();
        let mut poll_call = |place: usize, cx: &mut Context<'_>| {
            let (_, state) = &mut self.calls[place];
            if let State::Waiting(call) = state
                && let Poll::Ready(result) = Pin::new(call).poll(cx)
            {
                *state = State::Done(result);
                self.waiting -= 1;
            }
            if self.waiting == 0 {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        };

        let is_sent = self.woken.is_some();
        let woken = self.woken.get_or_insert_default();
        if !is_sent {
            for place in 0..count {
                if poll_call(place, &mut Context::from_waker(&woken.waker(place))).is_ready() {
                    return Poll::Ready(());
                }
            }
        }
        woken.poll_woken(cx, &mut poll_call)
    }
}

impl<S: GenServer, R: Send + 'static, T: IntoIterator, F> fmt::Debug for CallMany<S, R, T, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallMany")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use noex_core::{Creation, ExitReason, Pid, ReplyTo};

    use crate::{Call, Context, Dest, Flow, GenServer};

    static CALLS: AtomicUsize = AtomicUsize::new(0);

    /// Overrides `call`, to count its uses.
    struct Counted;

    impl GenServer for Counted {
        type Args = ();
        type Call = ReplyTo<u64>;
        type Cast = u64;

        async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
            Ok(Self)
        }

        async fn handle_call(&mut self, _reply: ReplyTo<u64>, _cx: &mut Context<Self>) -> Flow {
            Flow::Continue
        }

        async fn handle_cast(&mut self, _number: u64, _cx: &mut Context<Self>) -> Flow {
            Flow::Continue
        }

        fn call<R, D, F>(to: D, make: F) -> Call<Self, R, D, F>
        where
            R: Send + 'static,
            D: Dest<Self>,
            F: FnOnce(ReplyTo<R>) -> Self::Call,
        {
            CALLS.fetch_add(1, Ordering::Relaxed);
            Call::new(to, make)
        }
    }

    #[tokio::test]
    async fn a_server_that_overrides_call_builds_each_call_itself() {
        let pid = Pid::new(Creation::from_bits(1), 1);
        let outcome = Counted::call_many([pid; 2], |reply: ReplyTo<u64>| reply).await;
        assert_eq!(outcome.failures.len(), 2);
        assert_eq!(CALLS.load(Ordering::Relaxed), 2);
    }
}
