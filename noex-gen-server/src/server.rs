//! `GenServer`: what you implement to define a server.

use std::any::{Any, type_name};
use std::future::Future;

use noex_core::inspect::Role;
use noex_core::key::KeyCodec;
use noex_core::mailbox::Info;
use noex_core::process::catch;
use noex_core::{ExitReason, Pid, ReplyTo, Wire, report};

use crate::calls::stats::{count_refused_cast, variant_name};
use crate::durable::default_protocol::note_default_protocol;
use crate::durable::is_durable;
use crate::lifecycle::default_terminate::{DefaultTerminate, is_overridden};
use crate::run::storage::Continues;
use crate::run::warnings;
use crate::{
    Accepted, At, Call, CallMany, CastError, CastWait, Context, Dest, OwnEvents, Start, StateCodec,
    Stop, casts,
};

/// A server, or actor: a process that owns some state and handles one message at a time.
///
/// There are two ways to define a server:
///
/// - Put `#[noex::server]` on an impl block with plain methods. The macro implements this trait,
///   and generates the message types and a typed method for each message, as in
///   `counter.get().await`. [`ServerRef`](crate::ServerRef) has an example.
/// - Implement this trait by hand, as below, if you want to define the message types yourself. Only
///   [`init`](Self::init) and [`handle_call`](Self::handle_call) are required.
///
/// Either way, [`start`](Self::start) runs the server and returns a reference to it. You can then
/// send it a [call](Self::call), which waits for a reply, or a [cast](Self::cast), which doesn't.
///
/// A panic in a callback only terminates this server. Callers that are waiting for a reply
/// immediately receive the exit reason.
///
/// After a panic, the state, each queued message and each timer are dropped separately. If one of
/// these destructors panics too, the log says `destructor panicked`, and the exit reason is still
/// the original panic.
///
/// A hand-written server lacks three checks that `#[noex::server]` adds: the `argument dropped`
/// warning when a node receives a field that it doesn't know, the caller's check that a call
/// with `until` doesn't go to a `&mut self` handler, and for a blocking server, the warning
/// that it stopped without running `terminate`.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// struct Counter(u64);
///
/// #[derive(Serialize, Deserialize)]
/// enum CounterCall {
///     Get { reply: ReplyTo<u64> },
/// }
///
/// impl GenServer for Counter {
///     type Args = u64;
///     type Call = CounterCall;
///     type Cast = u64;
///
///     async fn init(start: u64, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
///         Ok(Self(start))
///     }
///
///     async fn handle_call(&mut self, call: CounterCall, _cx: &mut Context<Self>) -> Flow {
///         match call {
///             CounterCall::Get { reply } => reply.send(self.0),
///         }
///         Flow::Continue
///     }
///
///     async fn handle_cast(&mut self, add: u64, _cx: &mut Context<Self>) -> Flow {
///         self.0 += add;
///         Flow::Continue
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let counter = Counter::start(40).await?;
/// counter.cast(2)?;
/// assert_eq!(counter.call(|reply| CounterCall::Get { reply }).await?, 42);
///
/// // Code that has no reference can address a server by its name.
/// Counter::start_link(0).name("visits").await?;
/// Counter::cast("visits", 1)?;
/// let visits = Counter::at("visits");
/// assert_eq!(Counter::call(&visits, |reply| CounterCall::Get { reply }).await?, 1);
/// Counter::stop("visits").await?;
/// # Ok(())
/// # }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a `GenServer`",
    label = "if `{Self}` is a blocking server, write `OnThread<{Self}>` instead",
    note = "a reference to a blocking server is a `ServerRef<noex::blocking::OnThread<{Self}>>`",
    note = "any other server needs `#[noex::server]` on its impl block, or `impl GenServer`"
)]
// If a callback has the wrong return type, the compiler quotes the line here with its comment.
pub trait GenServer: Sized + Send + 'static {
    /// The arguments of [`init`](Self::init).
    type Args: Send + 'static;
    /// The calls that the server handles: an enum in which each variant carries a [`ReplyTo`] for
    /// its own reply type. Prefer struct variants, so that you can add fields in a rolling
    /// deployment.
    ///
    /// Derive `Serialize` and `Deserialize` for the type. If it holds a value that is not
    /// serializable, such as a channel, derive `noex::gen_server::LocalMessage` instead.
    type Call: Wire;
    /// The casts that the server handles. This type must derive the same traits as
    /// [`Call`](Self::Call).
    type Cast: Wire;

    /// Set this to `Some(StateCodec::SERDE)` to let the state move to another node, or use
    /// `#[noex::server(movable)]`.
    ///
    /// Entities and the children of a distributed supervisor can move to another node when a node
    /// joins the cluster or stops gracefully. In a crash, the state is lost, and the server starts
    /// again with `init`.
    ///
    /// With [`StateCodec::durable`], or `#[noex::server(durable)]`, the state also survives a
    /// crash. [`StateCodec::migrations`] converts states written by other versions of the program.
    const STATE_CODEC: Option<StateCodec<Self>> = None;

    /// Set this to `Some(OwnEvents::of::<Event>())` to make the server wait for the events of its
    /// [`HasEvents`](crate::HasEvents) implementation, or use `#[next(then = handler)]`.
    const OWN_EVENTS: Option<OwnEvents<Self>> = None;

    /// Encodes the key that is passed to [`Store::read`](crate::Store::read).
    #[doc(hidden)]
    const KEY_CODEC: KeyCodec = KeyCodec::UNTYPED;

    /// How long the handler of a [durable message](Context::deliver) or a timer may take to return
    /// or [commit](Context::commit). By default, there is no limit.
    ///
    /// If the timeout expires, the server is terminated, and the message fails as if the handler
    /// had panicked.
    const MESSAGE_TIMEOUT: Option<std::time::Duration> = None;

    /// The id of [`protocol`](Self::protocol) on the wire, if it is known at compile time.
    #[doc(hidden)]
    const PROTOCOL_ID: Option<u64> = None;

    /// Whether no message of this server can leave its node.
    #[doc(hidden)]
    const IS_LOCAL: bool = false;

    /// Tells the servers of noex itself from those of the program.
    #[doc(hidden)]
    const __ROLE: Role = Role::Program;

    /// `false` if [`protocols`](Self::protocols) is known to be empty.
    #[doc(hidden)]
    const __MAY_HAVE_PROTOCOLS: bool = true;

    /// Whether the callbacks run on a thread of their own.
    #[doc(hidden)]
    const __HAS_THREAD: bool = false;

    /// Whether the server may have casts. The store is not scanned for the messages of others.
    #[doc(hidden)]
    const HAS_CASTS: bool = true;

    /// Whether some of its calls or casts are known not to be encodable.
    #[doc(hidden)]
    const HAS_LOCAL_MESSAGES: bool = false;

    /// The parameters of the casts and the jobs of a durable server.
    #[doc(hidden)]
    const __PARAMETERS: &'static crate::durable::Parameters = &crate::durable::Parameters::NONE;

    /// The [names](Self::call_name) of the `&mut self` calls. Empty if the macro is not used.
    #[doc(hidden)]
    const MUTATING_CALLS: &'static [&'static str] = &[];

    /// The [name](Self::call_name) of the `#[connect]` handler. Empty if there is none.
    #[doc(hidden)]
    const CONNECT_CALL: &'static str = "";

    /// Whether the server has a `#[terminate]` method.
    #[doc(hidden)]
    const HAS_TERMINATE: bool = false;

    /// Whether the server implements [`terminate`](Self::terminate), by hand or with the macro.
    #[doc(hidden)]
    const IMPLEMENTS_TERMINATE: bool = Self::HAS_TERMINATE || is_overridden(Self::terminate);

    /// Whether `handle_info` gets the wake-ups for the server, which is not durable.
    #[doc(hidden)]
    const TAKES_WAKE_UPS: bool = false;

    /// The default [`stop_timeout`](crate::Start::stop_timeout) of this server as an owned child.
    ///
    /// Without one, it may take as long as it makes progress. A supervisor needs `Duration::MAX`: it
    /// has limits for its own children, and if it were killed, it could not kill one that hangs.
    #[doc(hidden)]
    const __OWNED_STOP_TIMEOUT: Option<std::time::Duration> = None;

    /// Counts a refused cast under the name that the metrics have for this server.
    #[doc(hidden)]
    const COUNT_REFUSED_CAST: fn() = count_refused_cast::<Self>;

    /// Creates the state. The server handles no messages until `init` has finished.
    ///
    /// # Errors
    /// If `init` returns an error, the server does not start, and the code that started it receives
    /// the error.
    ///
    /// `?` converts noex errors, [`std::io::Error`] and boxed errors. [`ExitReason::with_causes`]
    /// converts any other error together with its causes. For an `anyhow::Error`, use
    /// [`ExitReason::error`]. `#[noex::server]` performs these conversions for you.
    fn init(
        args: Self::Args,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Result<Self, ExitReason>> + Send; // See `ExitReason::error`.

    /// Runs instead of [`init`](Self::init) when the state has [moved](Self::STATE_CODEC) to this
    /// node or has been loaded from the store. Timers, monitors, links and group memberships are
    /// not part of the state, so set them up again here.
    ///
    /// # Examples
    /// See [`Durable`](crate::Durable).
    fn after_move(&mut self, cx: &mut Context<Self>) {
        let _unused = cx;
    }

    /// Handles a call. The reply is sent through the call's [`ReplyTo`], now or later.
    ///
    /// A handler returns a [`Flow`], so it can't use `?`. Move the fallible work into a method, and
    /// either reply with its result or pass the result to [`Context::stop_on_error`].
    fn handle_call(
        &mut self,
        call: Self::Call,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Flow> + Send; // Pass a `Result` to `cx.stop_on_error`.

    /// Handles a cast. Servers without casts set `type Cast = ()` and don't implement this.
    fn handle_cast(
        &mut self,
        cast: Self::Cast,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Flow> + Send {
        drop(cast);
        report_dropped_cast(cx.pid(), type_name::<Self>());
        Continues
    }

    /// Handles all other messages: the exit of a monitored process, a [trapped](Context::trap_exit)
    /// exit signal, a node event, or a timer.
    ///
    /// # Examples
    /// A session that loads its data after `init`, expires after a minute, and saves the data
    /// when it stops:
    /// ```
    /// use std::any::Any;
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
    ///
    /// struct Session {
    ///     visits: u32,
    ///     saved: UnboundedSender<u32>,
    /// }
    ///
    /// struct Load;
    /// struct Expired;
    ///
    /// impl GenServer for Session {
    ///     type Args = UnboundedSender<u32>;
    ///     type Call = ReplyTo<u32>;
    ///     type Cast = ();
    ///
    ///     async fn init(saved: Self::Args, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
    ///         cx.continue_with(Load);
    ///         cx.send_after(Duration::from_secs(60), Expired);
    ///         Ok(Self { visits: 0, saved })
    ///     }
    ///
    ///     async fn handle_continue(
    ///         &mut self,
    ///         _load: Box<dyn Any + Send>,
    ///         _cx: &mut Context<Self>,
    ///     ) -> Flow {
    ///         self.visits = 41; // stands in for a slow query
    ///         Flow::Continue
    ///     }
    ///
    ///     async fn handle_call(&mut self, reply: ReplyTo<u32>, _cx: &mut Context<Self>) -> Flow {
    ///         self.visits += 1;
    ///         reply.send(self.visits);
    ///         Flow::Continue
    ///     }
    ///
    ///     async fn handle_info(&mut self, info: Info, _cx: &mut Context<Self>) -> Flow {
    ///         match info {
    ///             Info::Other(value) if value.is::<Expired>() => Flow::Stop(ExitReason::Normal),
    ///             _ => Flow::Continue,
    ///         }
    ///     }
    ///
    ///     async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
    ///         _ = self.saved.send(self.visits);
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let (tx, mut saved) = unbounded_channel();
    /// let session = Session::start(tx).await?;
    /// assert_eq!(session.call(|reply| reply).await?, 42);
    /// assert_eq!(session.ended().await, ExitReason::Normal);
    /// assert_eq!(saved.recv().await, Some(42));
    /// # Ok(())
    /// # }
    /// ```
    fn handle_info(
        &mut self,
        info: Info,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Flow> + Send {
        warnings::dropped_info(cx, &info);
        report_dropped_info(cx.pid(), type_name::<Self>(), &info);
        Continues
    }

    /// Handles a value that `init` or a handler passed to [`Context::continue_with`].
    ///
    /// This callback runs before the next message. Use it for work that must be done immediately
    /// but should not delay the reply.
    ///
    /// The value is a `Box<dyn Any>` because associated types can't have defaults, so a typed value
    /// would force every server to declare an extra type. Unlike a cast, the value need not be
    /// serializable.
    ///
    /// # Examples
    /// See [`handle_info`](Self::handle_info).
    fn handle_continue(
        &mut self,
        value: Box<dyn Any + Send>,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Flow> + Send {
        drop(value);
        report_dropped_continuation(cx.pid(), type_name::<Self>());
        Continues
    }

    /// The last callback to run when the server exits normally. It runs after a request to stop,
    /// such as that of a supervisor, or after a handler returns [`Flow::Stop`]. If the server [traps
    /// exit signals](Context::trap_exit), this method also runs when the server's parent fails or
    /// is shut down.
    ///
    /// `terminate` does not run after a panic, a kill, or an exit signal that is not trapped.
    ///
    /// `terminate` also runs before the state [moves](Self::STATE_CODEC) to another node. The
    /// reason is then [`ExitReason::Moved`]. If this method saves data to an external system, it
    /// should do so in that case too, because the destination node could crash.
    ///
    /// If `terminate` panics, the panic becomes the server's exit reason.
    ///
    /// # Examples
    /// See [`handle_info`](Self::handle_info).
    fn terminate(
        &mut self,
        reason: &ExitReason,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = ()> + Send {
        let _unused = (reason, cx);
        DefaultTerminate
    }

    /// Describes the state as a human-readable string, for
    /// [`Inspect::state`](crate::Inspect::state).
    ///
    /// Returns `None` by default, because the state may contain secrets. `#[noex::server(debug)]`
    /// implements this method using the state's `Debug` output.
    ///
    /// # Examples
    /// See [`Inspect`](crate::Inspect).
    #[must_use]
    fn describe(&self) -> Option<String> {
        None
    }

    /// Replies with the description of the state. Servers that keep their state on another thread
    /// override this.
    #[doc(hidden)]
    fn handle_describe(
        &mut self,
        reply: ReplyTo<Option<String>>,
    ) -> impl Future<Output = Flow> + Send {
        send_description(&|| self.describe(), reply);
        Continues
    }

    /// Returns the name that identifies this server's messages on the wire. The default is the
    /// type's path. Override this method to keep the wire format stable when you move the type to
    /// another module.
    ///
    /// A [durable](StateCodec::durable) server must override it, or it fails to start, because its
    /// states are stored under this name.
    ///
    /// # Examples
    /// See [`Durable`](crate::Durable).
    #[must_use]
    fn protocol() -> &'static str {
        if const { is_durable::<Self>() } {
            note_default_protocol();
        }
        type_name::<Self>()
    }

    /// Returns the name under which a call appears in the metrics. Called once for each variant of
    /// the enum. The default is the name that `Serialize` gives to the variant or struct.
    ///
    /// # Examples
    /// See [`Accepts`](crate::Accepts).
    #[must_use]
    fn call_name(call: &Self::Call) -> &'static str {
        variant_name(call)
    }

    /// The name of a cast in the story of a test. That of a `local` server can't be serialized.
    #[doc(hidden)]
    #[must_use]
    fn __cast_name(cast: &Self::Cast) -> &'static str {
        variant_name(cast)
    }

    /// The protocols that the server [accepts](crate::Accepts) in addition to its own messages.
    ///
    /// # Examples
    /// See [`Accepts`](crate::Accepts).
    #[must_use]
    fn protocols() -> &'static [Accepted<Self>] {
        &[]
    }

    /// Returns a typed address for the server at `to`: a pid, a local name, a local name on another
    /// node, or a cluster-wide name.
    ///
    /// If the server is defined with `#[noex::server]`, the address has the same typed methods as a
    /// [`ServerRef`](crate::ServerRef), as in `Counter::at("counter").get().await?`.
    fn at<D: Dest<Self>>(to: D) -> At<Self, D> {
        At::new(to)
    }

    /// Starts a server on the current node. The future is ready when [`init`](Self::init) has
    /// finished. In code that can't await, use [`Start::spawn`].
    fn start(args: Self::Args) -> Start<Self> {
        Start::new(args)
    }

    /// Like [`start`](Self::start), but also links the server to the calling process. If the caller
    /// is not a process, no link is created.
    ///
    /// If the server fails to start, the caller receives the error but no exit signal. If the caller
    /// is a server and exits normally, this one handles its queued messages and stops too.
    fn start_link(args: Self::Args) -> Start<Self> {
        Start::new(args).link()
    }

    /// Sends the request that `make` builds and waits for its reply.
    ///
    /// `to` is a reference, a pid or a name. The call times out after 5 s, unless you set
    /// [`Call::timeout`].
    ///
    /// # Delivery
    /// At most once. If the call fails, the server may still have handled the request, unless
    /// [`CallError::is_not_executed`](noex_core::CallError::is_not_executed) returns `true`. For
    /// ordering and message loss, see `noex::guide::guarantees`.
    ///
    /// # Cancel safety
    /// Dropping the future cancels the call. The server skips the request if it is still queued.
    fn call<R, D, F>(to: D, make: F) -> Call<Self, R, D, F>
    where
        R: Send + 'static,
        D: Dest<Self>,
        F: FnOnce(ReplyTo<R>) -> Self::Call,
    {
        Call::new(to, make)
    }

    /// Sends `message` without waiting for a reply.
    ///
    /// # Delivery
    /// At most once. For ordering and message loss, see `noex::guide::guarantees`.
    /// `Ok` means that the message was queued, not that it was handled.
    ///
    /// For a server on another node, `Ok` also means that there was room in the queue to that node.
    ///
    /// # Errors
    /// Returns [`CastError`] if the message was not queued. The error contains the message.
    fn cast<D: Dest<Self>>(to: D, message: Self::Cast) -> Result<(), CastError<Self::Cast>> {
        casts::send::<Self, D>(&to, message)
    }

    /// Like [`cast`](Self::cast), but waits while the server's mailbox is full. This backpressure
    /// slows producers down to the speed of the server, even across nodes.
    ///
    /// The wait times out after 5 s, unless you set [`CastWait::timeout`]. Without a timeout, two
    /// servers could wait for each other forever. A server that casts to itself does not wait.
    ///
    /// The function `noex::cast_wait` does the same thing, but lets you write the message as a
    /// method call, like an ordinary cast.
    ///
    /// # Delivery
    /// At most once. `Ok` means that the message was queued, not that it was handled. If the same
    /// process sends other messages while this cast is waiting, those messages are queued first.
    /// For ordering and message loss, see `noex::guide::guarantees`.
    ///
    /// # Errors
    /// The future returns a [`CastError`] if the message was not queued. The error contains the
    /// message.
    ///
    /// # Cancel safety
    /// Dropping the future cancels the cast. However, a message to another node is still sent if it
    /// has already been queued.
    ///
    /// # Examples
    /// `Counter` is the server from the [`ServerRef`](crate::ServerRef) example.
    /// ```
    /// use noex::prelude::*;
    /// # struct Counter(u64);
    /// # #[noex::server]
    /// # impl Counter {
    /// #     fn init(start: u64) -> Self { Self(start) }
    /// #     #[call] fn get(&self) -> u64 { self.0 }
    /// #     #[cast] fn add(&mut self, by: u64) { self.0 += by; }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = Node::start_local().await;
    /// let counter = Counter::start(0).mailbox_capacity(10.try_into()?).await?;
    /// for _ in 0..1_000 {
    ///     counter.cast_wait(CounterCast::Add { by: 1 }).await?;
    /// }
    /// assert_eq!(counter.get().await?, 1_000);
    /// # Ok(())
    /// # }
    /// ```
    fn cast_wait<D: Dest<Self>>(to: D, message: Self::Cast) -> CastWait<Self, D> {
        CastWait::new(to, message)
    }

    /// Sends the request that `make` builds to all servers in `to` concurrently, and waits until
    /// each of them has replied or failed.
    ///
    /// `to` is a list of addresses (references, pids, names), or a `Group`, which stands for its
    /// current members. The calls time out after 5 s, unless you set [`CallMany::timeout`].
    ///
    /// # Delivery
    /// At most once to each server, as with [`call`](Self::call).
    ///
    /// # Cancel safety
    /// Dropping the future cancels the calls that have not been answered.
    ///
    /// # Examples
    /// `Shard` is a server. Its `size` call returns the number that it was started with.
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    /// # struct Shard(u64);
    /// # #[noex::server]
    /// # impl Shard {
    /// #     fn init(size: u64) -> Self { Self(size) }
    /// #     #[call] fn size(&self) -> u64 { self.0 }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = Node::start_local().await;
    /// let shards = [Shard::start(3).await?, Shard::start(4).await?];
    /// shards[1].stop().await?;
    /// let call = Shard::call_many(&shards, ShardCall::Size);
    /// let sizes = call.timeout(Duration::from_secs(1)).await;
    /// assert_eq!(sizes.replies, [(&shards[0], 3)]);
    /// assert_eq!(sizes.failures, [(&shards[1], CallError::NoProcess)]);
    /// # Ok(())
    /// # }
    /// ```
    fn call_many<R, T, F>(to: T, make: F) -> CallMany<Self, R, T, F>
    where
        R: Send + 'static,
        T: IntoIterator<Item: Dest<Self> + Clone>,
        F: FnOnce(ReplyTo<R>) -> Self::Call + Clone,
    {
        CallMany::new(to, make)
    }

    /// Sends the message that `make` builds to all servers in `to`, without waiting.
    ///
    /// Returns the addresses for which the message was not queued, each paired with its error. `to`
    /// accepts the same addresses as [`call_many`](Self::call_many).
    ///
    /// `make` runs once for each server, because not every message can be cloned.
    ///
    /// # Delivery
    /// Each server gets the same guarantees as with [`cast`](Self::cast).
    ///
    /// # Examples
    /// `Counter` is the server from the [`ServerRef`](crate::ServerRef) example.
    /// ```
    /// use noex::prelude::*;
    /// # struct Counter(u64);
    /// # #[noex::server]
    /// # impl Counter {
    /// #     fn init(start: u64) -> Self { Self(start) }
    /// #     #[call] fn get(&self) -> u64 { self.0 }
    /// #     #[cast] fn add(&mut self, by: u64) { self.0 += by; }
    /// # }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = Node::start_local().await;
    /// let counters = [Counter::start(0).await?, Counter::start(40).await?];
    /// for (counter, error) in Counter::cast_many(&counters, || CounterCast::Add { by: 2 }) {
    ///     println!("{counter:?} did not get the message: {error}");
    /// }
    /// let counts = Counter::call_many(&counters, CounterCall::Get).await;
    /// assert_eq!(counts.replies, [(&counters[0], 2), (&counters[1], 42)]);
    /// # Ok(())
    /// # }
    /// ```
    fn cast_many<D: Dest<Self>>(
        to: impl IntoIterator<Item = D>,
        make: impl Fn() -> Self::Cast,
    ) -> Vec<(D, CastError<Self::Cast>)> {
        let mut failures = Vec::new();
        for to in to {
            if let Err(error) = Self::cast(&to, make()) {
                failures.push((to, error));
            }
        }
        failures
    }

    /// Asks the server to stop after handling the messages that were already sent to it, and waits
    /// for it to exit.
    fn stop<D: Dest<Self>>(to: D) -> Stop<Self, D> {
        Stop::new(to)
    }
}

/// Whether a server continues after a callback.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// fn after(attempts_left: u32) -> Flow {
///     if attempts_left == 0 {
///         return Flow::Stop(ExitReason::error("no attempt is left"));
///     }
///     Flow::Continue
/// }
/// # assert_eq!(after(1), Flow::Continue);
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Flow {
    /// Continue with the next message.
    Continue,
    /// Stop with this reason.
    Stop(ExitReason),
}

fn send_description(describe: &dyn Fn() -> Option<String>, reply: ReplyTo<Option<String>>) {
    // A panic in `describe` must not end the server.
    let described = catch(describe);
    reply.send(described.unwrap_or_else(|panic| Some(format!("describe {panic}"))));
}

fn report_dropped_cast(pid: Pid, server: &str) {
    report!(
        warn, EventKind::ProgrammingError, %pid, server,
        "cast dropped: the server does not implement handle_cast"
    );
}

fn report_dropped_info(pid: Pid, server: &str, info: &Info) {
    noex_core::debug!(
        %pid, server, ?info,
        "message dropped: the server does not implement handle_info"
    );
}

fn report_dropped_continuation(pid: Pid, server: &str) {
    report!(
        warn, EventKind::ProgrammingError, %pid, server,
        "continuation dropped: the server does not implement handle_continue"
    );
}
