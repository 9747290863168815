//! `Delivery`: how a handler adds a message or a timer to its commit.

use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use noex_core::{CallError, TraceContext};
use parking_lot::Mutex;

use super::cast_digest::CastDigest;
use super::every::warn_of_long_step;
use super::location::key_of_name;
use super::stored_cast::{encode_if_exists, encode_with_digest};
use super::stored_series::encode_series;
use super::{
    Change, Destination, Every, Keeper, StoreError, WakeUp, has_casts, is_durable, store_time,
    wake_up,
};
use crate::hosting::moving::cause_of;
use crate::{Address, At, Context, Dest, GenServer, Name};

/// Durable messages and timers. Calling these methods in a server that is not durable is a compile
/// error.
impl<S: GenServer> Context<S> {
    /// Sends a cast to a durable server as part of this handler's commit. The returned builder has
    /// a method for each `#[cast]` of the receiver.
    ///
    /// `to` is an entity such as `Account::of(7)`, or a named server such as
    /// `Ledger::at(Global("ledger"))`. An entity is started automatically to receive the message. A
    /// message to a named server waits until that server is running. If you add
    /// [`.if_exists()`](Delivery::if_exists) before the cast, the message does not create an
    /// entity.
    ///
    /// # Delivery
    /// The message is stored atomically with the sender's state. Its effect on the receiver's state
    /// is applied exactly once. Messages from one server to another keep their order. They are not
    /// ordered relative to calls and plain casts. See `noex::guide::guarantees`.
    ///
    /// The receiver's handler runs again if its node crashes before the handler's first commit.
    ///
    /// If the handler panics, or the message can't be decoded, the message is retried with a
    /// backoff that doubles from 1 s to 5 minutes. Later messages from the same sender wait behind
    /// the failing message. After 20 failures, the message is *parked*: set aside, and only tried
    /// about hourly. A message whose handler aborts the program is parked after five crashes, and
    /// waits until an operator retries or discards it.
    ///
    /// The number of waiting messages is unbounded, and a stuck receiver never delays a sender.
    /// Check [`backlog`](Self::backlog) to decide when to reject new work.
    ///
    /// Backpressure only applies to a handler that sends many messages and [commits](Self::commit)
    /// in between. That handler is slowed down while it is more than 1,024 messages ahead of a
    /// receiver that is making progress.
    ///
    /// # Parked messages
    /// A parked message or job counts as parked until an attempt succeeds or, for a job, stores a
    /// step. If more than 45,000 messages of one kind or jobs of one function have failed or are
    /// parked, noex spreads the attempts out to fewer than 50 per second on average.
    ///
    /// If a handler aborts the program, other messages that ran at the same time are not parked. To
    /// find the culprit, each receiver commits up to 256 waiting messages one by one after any
    /// crash of its node, which is slow on a busy store.
    ///
    /// # Errors
    /// If the cast can't be stored, the server exits instead of committing. That happens in these
    /// cases:
    ///
    /// - The cast contains a reply handle or a node-local value.
    /// - The cast is larger than 2 MiB, or can't be decoded as its own type.
    /// - One commit has more than 8,192 messages, timers and log entries, or more than 8 MiB of
    ///   them. "Many receivers" in `noex::guide::recipes` shows how to reach more receivers.
    ///
    /// # Examples
    /// ```
    /// use noex::prelude::*;
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Account {
    ///     cents: u64,
    /// }
    ///
    /// #[noex::server(entity, durable, protocol = "account")]
    /// impl Account {
    ///     fn init(_number: u64) -> Self {
    ///         Self { cents: 0 }
    ///     }
    ///
    ///     #[call]
    ///     fn transfer(&mut self, to: u64, cents: u64, cx: &mut Context<Self>) -> Option<u64> {
    ///         self.cents = self.cents.checked_sub(cents)?;
    ///         cx.deliver(Account::of(to)).deposit(cents);
    ///         Some(self.cents)
    ///     }
    ///
    ///     #[cast]
    ///     fn deposit(&mut self, cents: u64) {
    ///         self.cents += cents;
    ///     }
    ///
    ///     #[call]
    ///     fn balance(&self) -> u64 {
    ///         self.cents
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = noex::testing::node().await;
    /// Account::host(()).await?;
    /// Account::of(1).deposit(100)?;
    /// assert_eq!(Account::of(1).transfer(2, 30).await?, Some(70));
    /// noex::testing::quiet().await;
    /// assert_eq!(Account::of(2).balance().await?, 30);
    /// # Ok(())
    /// # }
    /// ```
    pub fn deliver<R: Recipient>(&self, to: R) -> <R::Server as Durable>::Casts<'_> {
        const {
            assert!(
                is_durable::<R::Server>(),
                "the receiver of `deliver` needs #[noex::server(durable)]"
            );
        }
        self.casts::<R::Server>(Target::Server(to.destination()))
    }

    /// Returns the number of durable messages from this server that are waiting to be delivered to
    /// `to`. The count is capped at 10,000. It is read from the store, so it excludes messages that
    /// are not committed yet.
    ///
    /// # Examples
    /// A shop stops advertising while `Mailer`, another durable server, has a backlog:
    /// ```
    /// # use noex::prelude::*;
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Mailer;
    /// # #[noex::server(durable, protocol = "mailer")]
    /// # impl Mailer {
    /// #     fn init() -> Self { Self }
    /// #     #[cast] fn send(&mut self, _text: String) {}
    /// # }
    /// # #[derive(Serialize, Deserialize)]
    /// # struct Shop;
    /// #[noex::server(durable, protocol = "shop")]
    /// impl Shop {
    /// #   fn init() -> Self { Self }
    ///     #[call]
    ///     async fn advertise(&mut self, text: String, cx: &mut Context<Self>) -> bool {
    ///         let mailer = Mailer::at(Global("mailer"));
    ///         let has_room = cx.backlog(&mailer).await < 1_000;
    ///         if has_room {
    ///             cx.deliver(&mailer).send(text);
    ///         }
    ///         has_room
    ///     }
    /// }
    /// ```
    pub fn backlog<R: Recipient>(&self, to: R) -> impl Future<Output = usize> + use<R, S> {
        // No message can be stored for an address without a destination.
        let count = to.destination().map(|to| self.checked_keeper().backlog(to));
        async {
            match count {
                Ok(count) => count.await,
                Err(_) => 0,
            }
        }
    }

    /// Sets the timer `name` as part of this handler's commit.
    ///
    /// The returned builder has a method for each `#[cast]` of this server. The cast that you
    /// choose is handled at `due`, or as soon as possible afterwards.
    ///
    /// `due` is a [`Duration`] from now, or a [`SystemTime`]. A server can have any number of
    /// timers. A new timer replaces any existing timer with the same name, even if that timer is
    /// already due. [`delete_state`](Self::delete_state) removes all timers.
    ///
    /// # Delivery
    /// When a timer fires, its entity is started if necessary. The timer uses no memory until then.
    /// The handler's changes to the state are applied exactly once. If the handler fails, the timer
    /// is retried like a durable [message](Self::deliver), without delaying anything else.
    ///
    /// # Lookups and backlogs
    /// A handler can't look up its timers, so keep a flag in the state if it needs to know whether
    /// one is set. `Store::messages` lists timers, each with its due time in `since` and its
    /// previous run in `last_run`.
    ///
    /// If many timers fall due together, a timer that is due later doesn't wait for that backlog.
    /// If its entity is running, it fires within 2 s, unless the entity is busy or the store is
    /// overloaded. Otherwise, the entity waits in a separate queue, which takes turns with the
    /// backlog. That queue holds up to a thousand entities, and beyond that, those that have waited
    /// longest move to the backlog.
    ///
    /// # Errors
    /// Fails in the same way as [`deliver`](Self::deliver), and also if `name` is longer than 256
    /// bytes.
    ///
    /// # Examples
    /// A seat is held for ten seconds, unless it is paid for:
    /// ```
    /// use std::collections::BTreeSet;
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Show {
    ///     taken: BTreeSet<u32>,
    /// }
    ///
    /// #[noex::server(entity, durable, protocol = "show")]
    /// impl Show {
    ///     fn init(_name: String) -> Self {
    ///         Self { taken: BTreeSet::new() }
    ///     }
    ///
    ///     #[call]
    ///     fn hold(&mut self, seat: u32, cx: &mut Context<Self>) -> bool {
    ///         let is_free = self.taken.insert(seat);
    ///         if is_free {
    ///             cx.schedule(format!("hold/{seat}"), Duration::from_secs(10)).expire(seat);
    ///         }
    ///         is_free
    ///     }
    ///
    ///     #[call]
    ///     fn pay(&mut self, seat: u32, cx: &mut Context<Self>) {
    ///         cx.unschedule(format!("hold/{seat}"));
    ///     }
    ///
    ///     #[cast]
    ///     fn expire(&mut self, seat: u32) {
    ///         self.taken.remove(&seat);
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = noex::testing::node().await;
    /// Show::host(()).await?;
    /// let show = Show::of("Hamlet");
    /// show.hold(1).await?;
    /// show.hold(2).await?;
    /// show.pay(2).await?;
    ///
    /// tokio::time::sleep(Duration::from_secs(15)).await;
    /// assert!(show.hold(1).await?);
    /// assert!(!show.hold(2).await?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn schedule(&self, name: impl AsRef<str>, due: impl Into<Due>) -> S::Casts<'_>
    where
        S: Durable,
    {
        let due = match due.into() {
            Due::After(delay) => store_time(self.node()).saturating_add(delay),
            Due::At(time) => time
                .duration_since(SystemTime::UNIX_EPOCH)
                .unwrap_or_default(),
        };
        let name = name.as_ref().into();
        self.casts::<S>(Target::Timer { name, due })
    }

    /// Sets the recurring timer `name` as part of this handler's commit.
    ///
    /// The returned builder has a method for each `#[cast]` of this server. The cast that you
    /// choose is handled repeatedly on the schedule given by `every`, until you call
    /// [`unschedule`](Self::unschedule) or [`delete_state`](Self::delete_state).
    ///
    /// If a timer with this name exists, `repeat` replaces its schedule and its cast. The timer
    /// keeps its next due time if that is earlier than the first run of the new schedule. A server
    /// can therefore call `repeat` at every start, or in every handler, without skipping a run. A
    /// timer that was parked by an operator or after crashes stays parked. To restart the schedule
    /// from now, call `unschedule` first.
    ///
    /// Call `repeat` in the `#[continue_]` method, so that a new version of your program can change
    /// the schedule. That method runs every time the server starts, whereas `init` is skipped when
    /// the state is loaded from the store.
    ///
    /// # Delivery
    /// Each run starts the entity if necessary, and the run's changes to the state are applied
    /// exactly once. Missed runs are merged into a single run. A run does not continue the trace of
    /// the handler that set the timer.
    ///
    /// A failed run is retried like a durable [message](Self::deliver), but no later than the next
    /// scheduled run. The timer is only parked if its handler keeps aborting the program, or if the
    /// program can't read the timer's schedule.
    ///
    /// # The first and the last run
    /// A recurring timer first fires after one period, or at the next cron time. To also run
    /// immediately, add a [`schedule`](Self::schedule) with `Duration::ZERO` to the call that
    /// creates the timer. To start later, or to stagger many timers, call `repeat` when a one-shot
    /// timer fires. To stop after some runs or at a date, check a counter or [`now`](Self::now),
    /// both in the timer's handler and in `#[continue_]`.
    ///
    /// # Errors
    /// Fails in the same way as [`schedule`](Self::schedule).
    ///
    /// # Examples
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::job::Every;
    /// use noex::prelude::*;
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Quota {
    ///     used: u32,
    /// }
    ///
    /// #[noex::server(entity, durable, protocol = "quota")]
    /// impl Quota {
    ///     fn init(_user: String) -> Self {
    ///         Self { used: 0 }
    ///     }
    ///
    ///     #[continue_]
    ///     fn set_schedule(&self, cx: &mut Context<Self>) {
    ///         let hourly = Every::period(Duration::from_hours(1)).expect("it is not zero");
    ///         cx.repeat("reset", hourly).reset();
    ///     }
    ///
    ///     #[cast]
    ///     fn reset(&mut self) {
    ///         self.used = 0;
    ///     }
    /// }
    /// ```
    pub fn repeat(&self, name: impl AsRef<str>, every: Every) -> S::Casts<'_>
    where
        S: Durable,
    {
        warn_of_long_step(self.node(), S::protocol(), &every);
        let name = name.as_ref().into();
        let now = u64::try_from(store_time(self.node()).as_millis()).unwrap_or(u64::MAX);
        self.casts::<S>(Target::Series { name, every, now })
    }

    /// Removes the [timer](Self::schedule) `name` as part of this handler's commit. The timer does
    /// not fire after that, even if it is already due. It is not an error if the timer does not
    /// exist.
    ///
    /// # Errors
    /// If `name` is longer than 256 bytes, the server exits instead of committing.
    ///
    /// # Examples
    /// See [`schedule`](Self::schedule).
    pub fn unschedule(&self, name: impl AsRef<str>) {
        self.checked_keeper()
            .change(Change::CancelTimer(name.as_ref()));
    }

    fn casts<R: Durable>(&self, target: Target) -> R::Casts<'_> {
        let sink = Sink::Commit(&**self.checked_keeper());
        R::casts(Delivery::new(sink, target))
    }
}

/// Returns the receiver and the data of a message that is not a part of a handler's commit.
///
/// # Errors
/// [`StoreError::TooLarge`] or [`StoreError::Codec`] if the message can't be stored.
pub fn encode_message<R: Recipient>(
    to: &R,
    cast: impl FnOnce(<R::Server as Durable>::Casts<'_>),
) -> Result<(Destination, Bytes), StoreError> {
    const {
        assert!(
            is_durable::<R::Server>(),
            "the receiver of a durable message needs #[noex::server(durable)]"
        );
    }
    let no_cast = StoreError::Codec("the closure has chosen no cast".into());
    let message = Mutex::new(Err(no_cast));
    let target = Target::Server(to.destination());
    let delivery = Delivery::new(Sink::Caller(&message), target);
    cast(R::Server::casts(delivery));
    message.into_inner()
}

/// The time at which a [timer](Context::schedule) is due.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::store::Due;
///
/// let hour = Duration::from_hours(1);
/// assert_eq!(Due::from(hour), Due::After(hour));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Due {
    /// After this delay, counted from [`Context::now`].
    After(Duration),
    /// At this time, according to [`Context::now`].
    At(SystemTime),
}

impl From<Duration> for Due {
    fn from(delay: Duration) -> Self {
        Self::After(delay)
    }
}

impl From<SystemTime> for Due {
    fn from(time: SystemTime) -> Self {
        Self::At(time)
    }
}

/// A durable server that can receive [messages](Context::deliver) and [timers](Context::schedule).
/// `#[noex::server(durable)]` implements it.
///
/// # Examples
/// A server that is written without the macro uses [`Delivery`] directly. The clock server in this
/// example also sets the [`protocol`](GenServer::protocol) name under which its state is stored,
/// and uses [`after_move`](GenServer::after_move) to detect that the state has been loaded:
/// ```
/// use std::time::Duration;
///
/// use noex::gen_server::StateCodec;
/// use noex::prelude::*;
/// use noex::store::{Delivery, Durable};
///
/// #[derive(Serialize, Deserialize)]
/// struct Clock {
///     ticks: u64,
///     #[serde(skip)]
///     was_loaded: bool,
/// }
///
/// impl Durable for Clock {
///     type Casts<'a> = Delivery<'a, Self>;
///
///     fn casts(delivery: Delivery<'_, Self>) -> Self::Casts<'_> {
///         delivery
///     }
/// }
///
/// impl GenServer for Clock {
///     type Args = ();
///     type Call = ReplyTo<bool>;
///     type Cast = u64;
///     const STATE_CODEC: Option<StateCodec<Self>> = Some(StateCodec::durable(0));
///
///     fn protocol() -> &'static str {
///         "clock"
///     }
///
///     async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
///         Ok(Self { ticks: 0, was_loaded: false })
///     }
///
///     fn after_move(&mut self, _cx: &mut Context<Self>) {
///         self.was_loaded = true;
///     }
///
///     async fn handle_call(&mut self, reply: ReplyTo<bool>, _cx: &mut Context<Self>) -> Flow {
///         reply.send(self.was_loaded);
///         Flow::Continue
///     }
///
///     async fn handle_cast(&mut self, ticks: u64, cx: &mut Context<Self>) -> Flow {
///         self.ticks += ticks;
///         cx.schedule("tick", Duration::from_secs(1)).cast(1);
///         Flow::Continue
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = noex::testing::node().await;
/// assert_eq!(Clock::protocol(), "clock");
///
/// let clock = Clock::start(()).name(Global("clock")).await?;
/// clock.cast(1)?;
/// assert!(!clock.call(|reply| reply).await?);
/// clock.stop().await?;
///
/// // The second start loads the state, so `after_move` runs instead of `init`.
/// let clock = Clock::start(()).name(Global("clock")).await?;
/// assert!(clock.call(|reply| reply).await?);
/// # Ok(())
/// # }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not take durable messages or timers",
    note = "add `durable` to its #[noex::server(…)]"
)]
pub trait Durable: GenServer {
    /// The result of [`Context::deliver`], [`Context::schedule`] and [`Context::repeat`].
    type Casts<'a>;

    /// Wraps `delivery` in a builder that has a method for each of this server's casts.
    fn casts(delivery: Delivery<'_, Self>) -> Self::Casts<'_>;
}

/// A builder for a durable message or a timer for a server of type `S`. Finish it with
/// [`cast`](Self::cast). See [`Durable`] for an example.
#[must_use = "nothing is stored until a cast is chosen"]
pub struct Delivery<'a, S> {
    sink: Sink<'a>,
    target: Target,
    if_exists: bool,
    server: PhantomData<fn(S)>,
}

/// Where a [`Delivery`] puts its row.
#[derive(Clone, Copy)]
enum Sink<'a> {
    Commit(&'a dyn Keeper),
    /// The result of [`encode_message`].
    Caller(&'a Mutex<Result<(Destination, Bytes), StoreError>>),
}

impl Sink<'_> {
    fn change(self, change: Change<'_>) {
        match (self, change) {
            (Self::Commit(keeper), change) => keeper.change(change),
            (Self::Caller(result), Change::Message(to, data, _)) => *result.lock() = Ok((to, data)),
            (Self::Caller(result), Change::Invalid(cause)) => {
                *result.lock() = Err(StoreError::Codec(cause));
            }
            (Self::Caller(_), _) => unreachable!("only a handler sets timers"),
        }
    }
}

enum Target {
    Server(Result<Destination, CallError>),
    Timer {
        name: Box<str>,
        due: Duration,
    },
    /// `now` is in milliseconds since 1970.
    Series {
        name: Box<str>,
        every: Every,
        now: u64,
    },
}

impl<'a, S: GenServer> Delivery<'a, S> {
    const fn new(sink: Sink<'a>, target: Target) -> Self {
        Self {
            sink,
            target,
            if_exists: false,
            server: PhantomData,
        }
    }

    /// Drops the message if the entity has no state at the time of delivery, as in
    /// `cx.deliver(Wallet::of(user)).if_exists().deposit(5)`. This keeps a late message from
    /// recreating a deleted entity. The sender is not notified.
    ///
    /// This option has no effect on timers, because they are deleted together with the entity's
    /// state. It also has no effect on messages to a named server, because a running named server
    /// always has a state.
    pub const fn if_exists(mut self) -> Self {
        self.if_exists = matches!(self.target, Target::Server(_));
        self
    }

    /// Adds the message or the timer to the commit of the running handler.
    pub fn cast(self, cast: S::Cast) {
        let trace = match self.target {
            Target::Server(_) | Target::Timer { .. } => TraceContext::current(),
            // Its trace would never end.
            Target::Series { .. } => None,
        };
        let uses_digest = matches!(self.sink, Sink::Commit(keeper) if keeper.uses_digests());
        let (mut encoded, digest) = if has_casts::<S>() {
            encode_with_digest(cast, trace.as_ref(), uses_digest)
        } else {
            let error = CallError::Codec("its receiver has no casts".into());
            (Err(error), CastDigest::default())
        };
        if self.if_exists {
            encoded = encoded.and_then(encode_if_exists);
        }
        self.target.send(&self.sink, S::protocol(), encoded, digest);
    }
}

impl Target {
    fn send(
        self,
        sink: &Sink<'_>,
        kind: &str,
        encoded: Result<Bytes, CallError>,
        digest: CastDigest,
    ) {
        if let Sink::Caller(result) = sink
            && let Err(CallError::TooLarge { size, limit }) = encoded
        {
            *result.lock() = Err(StoreError::TooLarge { size, limit });
            return;
        }

        let encoded = encoded.map_err(|error| cause_of(&error));
        let invalid_timer = |cause| Change::Invalid(format!("a timer can't be stored: {cause}"));
        let invalid_message = |cause: String| {
            Change::Invalid(format!("a message for {kind} can't be stored: {cause}"))
        };

        match self {
            Self::Server(destination) => sink.change(match (destination, encoded) {
                (Ok(destination), Ok(cast)) => Change::Message(destination, cast, digest),
                (Ok(_), Err(cause)) => invalid_message(cause),
                (Err(error), _) => invalid_message(cause_of(&error)),
            }),
            Self::Timer { name, due } => sink.change(match encoded {
                Ok(cast) => Change::Timer {
                    name: &name,
                    due,
                    cast,
                    digest,
                },
                Err(cause) => invalid_timer(cause),
            }),
            Self::Series { name, every, now } => {
                let data = encoded.and_then(|cast| encode_series(&every, cast));
                sink.change(match (every.first_run(now), data) {
                    (Ok(due), Ok(data)) => Change::Series {
                        name: &name,
                        due: Duration::from_millis(due),
                        data,
                    },
                    (Err(cause), _) | (_, Err(cause)) => invalid_timer(cause),
                });
            }
        }
    }
}

impl<S> fmt::Debug for Delivery<'_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Delivery")
    }
}

/// An address that can be passed to [`Context::deliver`]. The address stays valid when the server
/// restarts.
///
/// # Examples
/// `Ledger` is a durable server that runs under a cluster-wide name.
/// ```
/// # use noex::prelude::*;
/// # #[derive(Serialize, Deserialize)]
/// # struct Ledger(u64);
/// # #[noex::server(durable, protocol = "ledger")]
/// # impl Ledger {
/// #     fn init() -> Self { Self(0) }
/// #     #[cast] fn book(&mut self, cents: u64) { self.0 += cents; }
/// # }
/// fn ledger() -> impl noex::store::Recipient<Server = Ledger> {
///     Ledger::at(Global("ledger"))
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not the address of a durable server",
    note = "use an entity such as `Account::of(7)`, or a name such as `Ledger::at(Global(\"ledger\"))`"
)]
pub trait Recipient {
    /// The type of the receiver.
    type Server: Durable;

    #[doc(hidden)]
    fn destination(&self) -> Result<Destination, CallError>;
}

impl<R: Recipient> Recipient for &R {
    type Server = R::Server;

    fn destination(&self) -> Result<Destination, CallError> {
        (**self).destination()
    }
}

impl<S: Durable, D: Dest<S> + Name> Recipient for At<S, D> {
    type Server = S;

    fn destination(&self) -> Result<Destination, CallError> {
        let Some(name) = self.address().as_key() else {
            return Err(CallError::Codec(
                "its name is not the key of a state".into(),
            ));
        };
        let address = self.to_boxed();
        let send_wake_up = move || {
            if let Some(address) = address
                && let Ok(Address::Remote { node, target }) = address.resolve()
            {
                let _found_by_the_scan = node.send_message(&target, wake_up());
            }
        };
        Ok(Destination {
            protocol: S::protocol(),
            key: key_of_name(name),
            wake_up: WakeUp::Named(Box::new(send_wake_up)),
        })
    }
}
