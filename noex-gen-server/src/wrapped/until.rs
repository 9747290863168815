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
use std::task::{Poll, Waker};
use std::time::Duration;

use noex_core::call::{ReplyFuture, deadline_after};
use noex_core::codec::{self, Payload};
use noex_core::{CallError, Creation, Encoded, LocalNode, ReplyTo, Wire, effects};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::attempts::{TIMEOUT_DEFAULT, require_own_handle};
use super::envelope::{COMMIT_WAIT, Envelope, PROTOCOL, READING};
use super::repeats::{Next, OutsideCauses, Reach, Repeats};
use super::{Absent, CallIfExists};
use crate::any_dest::Route;
use crate::calls::{CallOptions, Exchange};
use crate::durable::{BoxFuture, CommitMark, NOT_READ_ONLY, is_durable};
use crate::entity::EntityDest;
use crate::request::protocol_of;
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

/// Waits until a call to a durable server has the wanted reply. Created by [`Call::until`].
///
/// # Delivery
/// The handler runs any number of times. The caller can miss a state that lasts only briefly, but
/// not the last one. The wait goes on through moves, crashes and lost connections. It does not
/// create an entity again that is deleted meanwhile.
///
/// # Errors
/// [`CallError::Timeout`] if no reply was the wanted one within 30 s, or the chosen
/// [`timeout`](Self::timeout). Otherwise those of a [`CallOnce`](crate::CallOnce).
///
/// If the handler takes `&mut self`, or changes anything, as by starting a job, the error is
/// [`CallError::Exited`] with that cause, and nothing is stored. A handler that has run ends its
/// server, as a panic does.
///
/// # Cancel safety
/// Dropping the future ends the wait, also on the server's node.
#[must_use = "a call does nothing unless it is awaited"]
pub struct Until<'a, S: GenServer, R: Send + 'static, D> {
    to: D,
    make: Make<'a, S, R>,
    is_wanted: Box<dyn FnMut(&R) -> bool + Send + 'a>,
    options: CallOptions,
    if_exists: bool,
}

type Make<'a, S, R> = Box<dyn FnOnce(ReplyTo<R>) -> <S as GenServer>::Call + Send + 'a>;

impl<S: GenServer, R: Send + 'static, D, F> Call<S, R, D, F> {
    /// Makes this call again after each commit of its durable server, until `is_wanted` accepts the
    /// reply. The handler must take `&self`, and only read.
    ///
    /// While nothing is committed, the wait costs no request to the store, and keeps an entity from
    /// ending as idle. A host at its limit can still stop the entity to make room. The caller then
    /// pauses for up to a second before it starts the entity again.
    ///
    /// # Panics
    /// If the call has been polled.
    ///
    /// # Examples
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
    /// /// Answers a long poll of a browser that shows `shown`.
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
    /// See [`Call::until`] and [`Until::if_exists`]. An id of the call is not used.
    pub fn until<'a>(self, is_wanted: impl FnMut(&R) -> bool + Send + 'a) -> Until<'a, S, R, D>
    where
        F: FnOnce(ReplyTo<R>) -> S::Call + Send + 'a,
    {
        self.0.into_call().until(is_wanted).if_exists()
    }
}

impl<S: GenServer, R: Send + 'static, D> Until<'_, S, R, D> {
    /// Waits for at most `timeout` in all, instead of 30 s.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.set_timeout(timeout);
        self
    }

    /// See [`Call::deadline`].
    pub const fn deadline(mut self, deadline: Option<Instant>) -> Self {
        self.options.inherit(deadline);
        self
    }

    /// Waits for the entity to be created, instead of creating it. Until then, this asks less and
    /// less often, down to once a second, and each time costs a read from the store.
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
            let asker = Asker {
                to: &self.to,
                if_exists: self.if_exists,
                deadline,
            };
            let waiting = asker.until(Request::Unbuilt(Some(self.make)), self.is_wanted);
            let ended = timeout_at(deadline, waiting).await;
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

/// Sends the calls of one wait.
struct Asker<'a, S> {
    to: &'a (dyn Dest<S> + Sync),
    if_exists: bool,
    deadline: Instant,
}

/// The user's call. It is built once, and then sent with a new reply handle each time.
enum Request<'a, S: GenServer, R: Send + 'static> {
    Unbuilt(Option<Make<'a, S, R>>),
    Encoded(Payload),
}

/// Encodes a call with this reply handle into the message, and returns its payload.
type Encode<'a, T> =
    &'a mut (dyn FnMut(ReplyTo<T>, Draft<'_>) -> Result<Payload, CallError> + Send);

/// A message that lacks its call, and the nodes from and to which it goes.
struct Draft<'a>(&'a mut Encoded, &'a LocalNode, Creation);

impl<S: GenServer> Asker<'_, S> {
    async fn until<R: Wire>(
        mut self,
        mut request: Request<'_, S, R>,
        mut is_wanted: Box<dyn FnMut(&R) -> bool + Send + '_>,
    ) -> Result<R, CallError> {
        let mut mark = None;
        let mut pause = POLL_PAUSE_MIN;
        let mut next_read = Instant::now();
        loop {
            let has_state = match self.read(&mut request).await {
                Ok(reply) if is_wanted(&reply) => return Ok(reply),
                Ok(_) => true,
                Err(error) if Absent::is_error(&error) => false,
                Err(error) => return Err(error),
            };

            // A wait must not undo a deletion.
            self.if_exists = true;

            let seen = mark.take();
            if has_state {
                match self.next_mark(seen).await {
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
                    sleep(pause).await;
                    pause = POLL_PAUSE_MAX.min(2 * pause);
                }
            }

            let now = Instant::now();
            next_read = next_read.max(now) + READ_INTERVAL;
            if next_read > now + READ_BURST {
                sleep_until(next_read - READ_BURST).await;
            }
        }
    }

    /// Makes the user's call. It only reads, so it is repeated like a call with an id.
    async fn read<R: Wire>(&self, request: &mut Request<'_, S, R>) -> Result<R, CallError> {
        let reach = match self.to.is_process() {
            true => Reach::Process,
            false => Reach::Holder,
        };
        let mut repeats = Repeats::new(reach, true);
        let mut protocol = protocol_of::<S>() ^ READING;
        loop {
            let mut encode = |reply, draft: Draft<'_>| request.encode(reply, draft);
            let error = match self.ask(protocol, &mut encode).await {
                Ok(reply) => return Ok(reply),
                Err(error) if Absent::is_error(&error) => return Err(error),
                // Another version of the program may not have made the server durable.
                Err(CallError::WrongServer) if protocol != protocol_of::<S>() => {
                    protocol = protocol_of::<S>();
                    continue;
                }
                // This is the answer of a host in the last step of its stop.
                Err(CallError::NoNode) if LocalNode::current().is_some() => CallError::Draining,
                Err(error) => error,
            };

            let known = LocalNode::current().and_then(|node| node.extension().map(|known| *known));
            let outside = known.unwrap_or(OutsideCauses::NONE);
            match repeats.failed(error, self.time_left(), outside) {
                Next::Repeat { after } => sleep(after).await,
                Next::Fail(error) => return Err(error),
                Next::FailAtDeadline(error) => {
                    sleep_until(self.deadline).await;
                    return Err(error);
                }
            }
        }
    }

    /// Returns the mark of the server as soon as it differs from `seen`.
    async fn next_mark(&self, seen: Option<CommitMark>) -> Result<CommitMark, CallError> {
        let mut encode = |reply, draft: Draft<'_>| draft.encode(&(seen, reply));
        self.ask(COMMIT_WAIT, &mut encode).await
    }

    async fn ask<T: Wire>(&self, protocol: u64, encode: Encode<'_, T>) -> Result<T, CallError> {
        poll_fn(|cx| effects::poll_earlier(cx)).await;
        let caller = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let (mut exchange, reply) = self.send(protocol, encode, &caller)?;
        let mut reply = Some(reply);
        poll_fn(|cx| exchange.poll(&mut reply, cx)).await?;
        exchange.take_reply(&mut reply)
    }

    fn send<T: Wire>(
        &self,
        protocol: u64,
        encode: Encode<'_, T>,
        caller: &Waker,
    ) -> Result<(Exchange, ReplyFuture<T>), CallError> {
        let Route { edge, node, target } = Route::of(self.to.route_encoded()?);
        if edge.is_self_call() {
            return Err(CallError::CallingSelf);
        }
        let mut exchange = Exchange::new(CallOptions::DEFAULT, true);
        exchange.options.set_timeout(self.time_left());
        let (reply, handle, _guard) = exchange.options.opening(edge, &node, caller).open();

        let mut message = exchange.message(PROTOCOL, self.to.order());
        let call = encode(handle, Draft(&mut message, &node, target.creation()))?;
        let envelope = Envelope {
            protocol,
            if_exists: self.if_exists,
            id: None,
        };
        message.payload = envelope.wrap(&call);
        exchange.waiting = node.send_or_wait(&target, message)?;
        Ok((exchange, reply))
    }

    fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }
}

impl<S: GenServer, R: Wire> Request<'_, S, R> {
    fn encode(&mut self, reply: ReplyTo<R>, draft: Draft<'_>) -> Result<Payload, CallError> {
        let make = match self {
            // Reply handles are not part of the payload.
            Self::Encoded(payload) => return draft.encode(&reply).map(|_| payload.clone()),
            Self::Unbuilt(make) => make.take().ok_or(CallError::ReplyDropped)?,
        };
        let call = make(reply);
        if S::MUTATING_CALLS.contains(&S::call_name(&call)) {
            return Err(CallError::unstorable(NOT_READ_ONLY));
        }
        let payload = draft.encode(&call)?;
        *self = Self::Encoded(payload.clone());
        Ok(payload)
    }
}

impl Draft<'_> {
    fn encode(self, call: &impl Wire) -> Result<Payload, CallError> {
        let Self(message, node, to) = self;
        codec::encode_into(message, node, to, call)?;
        if let Err(error) = require_own_handle(message) {
            node.fail_calls(message.calls(), &error);
            return Err(error);
        }
        Ok(message.payload.clone())
    }
}
