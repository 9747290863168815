//! `Until`: repeats a call after each commit of its server, until the reply is the wanted one.
//!
//! ```text
//!   read ──► not yet ──► get the server's mark ──► read ──► not yet ──► wait for another mark ─┐
//!                                                   ▲──────────────────────────────────────────┘
//! ```
//!
//! The mark is taken before the read, so no commit between the two is missed.

use std::fmt;
use std::future::poll_fn;
use std::task::Waker;
use std::time::Duration;

use noex_core::call::deadline_after;
use noex_core::{CallError, Encoded, LocalNode, ReplyTo, Wire, codec, runtime};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::attempts::{Attempts, Finish, TIMEOUT_DEFAULT, WrappedCallee};
use super::envelope::{COMMIT_WAIT, READING};
use super::{Absent, CallIfExists};
use crate::calls::any_dest::{AnyDest, Erased, Route};
use crate::calls::{AnyReply, Build, CallOptions, Exchange, Parts};
use crate::durable::{BoxFuture, CommitMark, NOT_READ_ONLY, is_durable};
use crate::hosting::entity::EntityDest;
use crate::run::request::protocol_of;
use crate::{Call, Dest, GenServer};

/// The limits of the pause between two reads if no server can be asked to wait. It doubles.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const POLL_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The shortest pause after the entity was stopped to make room. The next read stops another one.
const NO_ROOM_PAUSE_MIN: Duration = Duration::from_millis(250);

/// A caller reads once in this time on average, so that many can't flood a server that keeps
/// committing. It can save up the reads of the second time.
const READ_INTERVAL: Duration = Duration::from_millis(10);
const READ_BURST: Duration = Duration::from_millis(200);

/// A future that repeats a call to a durable server until the reply meets a condition. Created by
/// [`Call::until`].
///
/// # Delivery
/// The handler can run any number of times. The caller can miss a short-lived state, but never
/// misses the latest state. The call keeps waiting if the server moves to another node or crashes,
/// or if the connection is lost. If the entity is deleted in the meantime, the call does not
/// recreate it.
///
/// # Errors
/// Returns [`CallError::Timeout`] if no reply met the condition within 30 s, or within the time set
/// by [`timeout`](Self::timeout). Other errors are the same as for [`CallOnce`](crate::CallOnce).
///
/// If the handler takes `&mut self` or changes anything, for example by enqueuing a job, the call
/// fails with [`CallError::NotCommitted`], and nothing is stored. If the handler did
/// run, its server is terminated as if the handler had panicked.
///
/// # Cancel safety
/// Dropping the future cancels the wait, both locally and on the server's node.
#[must_use = "a call does nothing unless it is awaited"]
pub struct Until<'a, S: GenServer, R: Send + 'static, D> {
    to: D,
    make: Make<'a, S::Call, R>,
    is_wanted: Box<dyn FnMut(&R) -> bool + Send + 'a>,
    options: CallOptions,
    if_exists: bool,
}

type Make<'a, C, R> = Box<dyn FnOnce(ReplyTo<R>) -> C + Send + 'a>;

impl<S: GenServer, R: Send + 'static, D, F> Call<S, R, D, F> {
    /// Repeats this call after each of the durable server's commits, until `is_wanted` accepts the
    /// reply. The handler must take `&self`, and must be read-only.
    ///
    /// Between commits, a waiting call does not access the store. A waiting call also prevents an
    /// entity's idle timeout from expiring. However, a node that has reached its entity or memory
    /// limit can still stop the entity to make room for another. The caller then backs off for up
    /// to a second before starting the entity again.
    ///
    /// # Panics
    /// Panics if the call has already been polled.
    ///
    /// # Examples
    /// `Import` is a durable entity. Its `percent` call returns its progress.
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Import(u32);
    /// # #[noex::server(entity, durable, protocol = "import")]
    /// # impl Import {
    /// #     fn init(_number: u64) -> Self { Self(0) }
    /// #     #[call] fn percent(&self) -> u32 { self.0 }
    /// # }
    ///
    /// /// Answers a long poll from a browser that currently displays `shown`.
    /// async fn next_percent(number: u64, shown: u32) -> Result<u32, CallError> {
    ///     let import = Import::of(number);
    ///     let changed = import.percent().if_exists().until(|percent| *percent != shown);
    ///     changed.timeout(Duration::from_secs(20)).await
    /// }
    /// ```
    pub fn until<'a>(self, is_wanted: impl FnMut(&R) -> bool + Send + 'a) -> Until<'a, S, R, D>
    where
        F: FnOnce(ReplyTo<R>) -> S::Call + Send + 'a,
    {
        const {
            assert!(is_durable::<S>(), "`until` needs #[noex::server(durable)]");
        }
        let (to, make, options) = self.into_parts();
        Until {
            to,
            make: Box::new(make.expect("the call has not been sent")),
            is_wanted: Box::new(is_wanted),
            options,
            if_exists: false,
        }
    }
}

impl<S: GenServer, R: Send + 'static, D: EntityDest, F> CallIfExists<S, R, D, F> {
    /// See [`Call::until`] and [`Until::if_exists`]. The call's ID, if any, is ignored.
    pub fn until<'a>(self, is_wanted: impl FnMut(&R) -> bool + Send + 'a) -> Until<'a, S, R, D>
    where
        F: FnOnce(ReplyTo<R>) -> S::Call + Send + 'a,
    {
        self.0.into_call().until(is_wanted).if_exists()
    }
}

impl<S: GenServer, R: Send + 'static, D> Until<'_, S, R, D> {
    /// Sets the total timeout. The default is 30 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.set_timeout(timeout);
        self
    }

    /// See [`Call::deadline`].
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.options.inherit(deadline);
        self
    }

    /// Waits for the entity to be created, instead of creating it. Until the entity exists, the
    /// call polls for it with a backoff of up to one second. Each poll reads from the store.
    pub const fn if_exists(mut self) -> Self
    where
        D: EntityDest,
    {
        self.if_exists = true;
        self
    }
}

impl<'a, S, R, D> IntoFuture for Until<'a, S, R, D>
where
    S: GenServer,
    R: Wire,
    D: Dest<S> + Send + Sync + 'a,
{
    type Output = Result<R, CallError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let mut options = self.options;
        Box::pin(async move {
            options.set_timeout(options.timeout_or(TIMEOUT_DEFAULT));
            options.begin()?;
            let deadline = deadline_after(Instant::now(), options.timeout());
            let to = Erased::<S, dyn Dest<S> + Sync>::new(&self.to);
            let question = Question {
                to: &to,
                server: S::protocol(),
                protocol: protocol_of::<S>(),
                parts: Parts::new(Some(self.make)),
                is_mutating: |call| S::MUTATING_CALLS.contains(&S::call_name(call)),
                deadline,
            };
            let waiting = question.until(self.if_exists, self.is_wanted);
            let node = node_for_timers(&to)?;
            let limit = || timeout_at(deadline, waiting);
            let ended = runtime::lend(|| node, limit).await;
            let outcome = ended.unwrap_or(Err(CallError::Timeout));
            outcome.map_err(|error| options.precise_timeout(error))
        })
    }
}

impl<S: GenServer, R: Send + 'static, D> fmt::Debug for Until<'_, S, R, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Until").finish_non_exhaustive()
    }
}

/// Returns the node whose runtime has the timers of a wait, if the caller has no runtime.
fn node_for_timers(to: &dyn AnyDest) -> Result<Option<LocalNode>, CallError> {
    match LocalNode::current() {
        None if runtime::is_missing() => Ok(Some(to.route_encoded()?.node)),
        node => Ok(node),
    }
}

/// A call of the type `C` that a wait makes: that of the user, or the one for the next mark. The
/// statistics of calls count neither.
struct Question<'a, C, R: Send + 'static> {
    to: &'a (dyn AnyDest + Sync),
    /// The protocol name of the server.
    server: &'static str,
    /// The protocol in the envelope.
    protocol: u64,
    parts: Parts<R, Make<'a, C, R>>,
    is_mutating: fn(&C) -> bool,
    deadline: Instant,
}

impl<C: Wire, R: Wire> Question<'_, C, R> {
    async fn until(
        mut self,
        if_exists: bool,
        mut is_wanted: Box<dyn FnMut(&R) -> bool + Send + '_>,
    ) -> Result<R, CallError> {
        let mut attempts = Attempts::new(CallOptions::DEFAULT, false);
        if if_exists {
            attempts.set_if_exists();
        }

        let node = node_for_timers(self.to)?;
        let mut mark = None;
        let mut pause = POLL_PAUSE_MIN;
        let mut next_read = Instant::now();
        loop {
            let has_state = match self.read(&mut attempts).await {
                Ok(reply) if is_wanted(&reply) => return Ok(reply),
                Ok(_) => true,
                Err(error) if Absent::is_error(&error) => false,
                Err(error) => return Err(error),
            };

            // A wait must not undo a deletion.
            attempts.set_if_exists();

            let seen = mark.take();
            if has_state {
                match next_mark(self.to, self.server, seen, self.deadline).await {
                    Ok(next) => mark = Some(next),
                    Err(CallError::Forwarded(cause)) if *cause == CallError::TooManyEntities => {
                        pause = pause.max(NO_ROOM_PAUSE_MIN);
                    }
                    // The next read shows whether the cause lasts.
                    Err(_) => {}
                }
            }
            match (seen, mark) {
                // The first mark does not show that the server stays.
                (None, Some(_)) => {}
                (Some((seen_pid, _)), Some((pid, _))) if seen_pid == pid => pause = POLL_PAUSE_MIN,
                // No server has kept the wait, or the server has ended between two calls.
                (_, None) | (Some(_), Some(_)) => {
                    runtime::lend(|| node.clone(), || sleep(pause)).await;
                    pause = POLL_PAUSE_MAX.min(2 * pause);
                }
            }

            let now = Instant::now();
            next_read = next_read.max(now) + READ_INTERVAL;
            if next_read > now + READ_BURST {
                runtime::lend(|| node.clone(), || sleep_until(next_read - READ_BURST)).await;
            }
        }
    }

    /// Makes the user's call, and tells the server that it must only read.
    async fn read(&mut self, attempts: &mut Attempts) -> Result<R, CallError> {
        let plain = self.protocol;
        self.protocol = plain ^ READING;
        let is_handled = |error: &_| Absent::is_error(error) || *error == CallError::WrongServer;
        let outcome = self.ask(attempts, is_handled).await;
        self.protocol = plain;
        match outcome {
            // Another version of the program may not have made the server durable.
            Err(CallError::WrongServer) => self.ask(attempts, Absent::is_error).await,
            outcome => outcome,
        }
    }

    async fn ask(
        &mut self,
        attempts: &mut Attempts,
        is_handled: fn(&CallError) -> bool,
    ) -> Result<R, CallError> {
        attempts.begin_read(self.to, self.deadline, is_handled);
        let outcome = match poll_fn(|cx| attempts.poll(self, cx)).await {
            Ok(()) => attempts.exchange.take_reply(&mut self.parts.reply),
            Err(error) => Err(error),
        };
        attempts.end_read(self);
        outcome
    }
}

impl<C: Wire, R: Wire> WrappedCallee for Question<'_, C, R> {
    fn encode(
        &mut self,
        exchange: &mut Exchange,
        route: &Route,
        message: &mut Encoded,
        caller: &Waker,
        finish: Finish<'_>,
    ) -> Result<(), CallError> {
        exchange.is_built = true;
        let opening = exchange.options.opening(route.edge, &route.node, caller);
        let (call, _guard) = self.parts.build(opening);
        if (self.is_mutating)(&call) {
            return Err(CallError::NotCommitted(NOT_READ_ONLY.into()));
        }
        codec::encode_into(message, &route.node, &route.target, &call)?;
        finish(message, &|| unreachable!("a read has no id"));
        Ok(())
    }

    fn to(&self) -> &dyn AnyDest {
        self.to
    }

    fn reply(&mut self) -> &mut dyn AnyReply {
        &mut self.parts.reply
    }

    fn protocol(&self) -> (&'static str, u64) {
        (self.server, self.protocol)
    }
}

/// Returns the mark of the server as soon as it differs from `seen`. This makes one attempt.
async fn next_mark(
    to: &(dyn AnyDest + Sync),
    server: &'static str,
    seen: Option<CommitMark>,
    deadline: Instant,
) -> Result<CommitMark, CallError> {
    let make: Make<'_, _, CommitMark> = Box::new(move |reply| (seen, reply));
    let mut question = Question {
        to,
        server,
        protocol: COMMIT_WAIT,
        parts: Parts::new(Some(make)),
        is_mutating: |_| false,
        deadline,
    };
    let mut attempts = Attempts::new(CallOptions::DEFAULT, false);
    attempts.set_if_exists();
    question.ask(&mut attempts, |_| true).await
}
