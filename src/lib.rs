//! An actor runtime with distribution built in.
//!
//! noex brings Erlang's actor model to tokio, with typed messages. Its core needs no database:
//!
//! - **Actors.** An actor, which noex calls a *server*, is a struct that implements [`GenServer`].
//!   It handles one message at a time, so its state needs no lock.
//! - **Remote calls.** You call a server by its [`Pid`] or by a [`Global`] name, with the same code
//!   on every node. A [`Group`] adds publish/subscribe and presence.
//! - **Supervision.** A [`Supervisor`] restarts servers that fail. A [`DistributedSupervisor`] also
//!   restarts them elsewhere when their node fails.
//! - **Clustering.** The running copies of your program, called [nodes](Node), discover each other
//!   through gossip and monitor each other with heartbeats. There is no broker or coordinator.
//!
//! These features are built on the core:
//!
//! - **Durable [entities](entity).** noex runs one server per entity, such as an order or a chat
//!   room, and keeps its state in a file or in PostgreSQL. An acknowledged change survives
//!   `kill -9`. Calls, messages and timers can take effect exactly once.
//! - **Background [jobs](job).** A job retries external work, such as a payment. The job is stored
//!   in the same commit as its entity's state, so you don't need a separate queue.
//! - **Fault-injection tests.** `explore`, in [`testing`], finds the crash, delay or lost reply
//!   that breaks your program.
//!
//! # Dependencies
//!
//! ```toml
//! [dependencies]
//! noex = { path = "../noex" }
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["full"] }
//! ```
//!
//! For tests, also enable the features listed in the [`testing`] module.
//!
//! # A `GenServer`, called from another node
//!
//! This program runs a counter under a supervisor. If you pass a number as an argument, the program
//! instead looks up the counter by its cluster-wide name and calls it.
//!
//! ```no_run
//! use noex::prelude::*;
//!
//! struct Counter(u8);
//!
//! #[derive(Serialize, Deserialize)]
//! enum CounterCall {
//!     Add { by: u8, reply: ReplyTo<u8> },
//! }
//!
//! impl GenServer for Counter {
//!     type Args = u8;
//!     type Call = CounterCall; // messages with a reply
//!     type Cast = (); // messages without one
//!
//!     async fn init(start: u8, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
//!         Ok(Self(start))
//!     }
//!
//!     async fn handle_call(&mut self, call: CounterCall, _cx: &mut Context<Self>) -> Flow {
//!         let CounterCall::Add { by, reply } = call;
//!         self.0 = self.0.checked_add(by).expect("overflow");
//!         reply.send(self.0);
//!         Flow::Continue
//!     }
//! }
//!
//! #[noex::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     if let Some(by) = std::env::args().nth(1) {
//!         let by = by.parse()?;
//!         let pid = Global("counters/tea").wait_for_holder().await?;
//!         println!("{}", Counter::call(pid, |reply| CounterCall::Add { by, reply }).await?);
//!     } else {
//!         DistributedSupervisor::builder("counters").children(counters()).rebalance().start().await?;
//!         shutdown_signal().await;
//!     }
//!     Ok(())
//! }
//!
//! fn counters() -> [ChildSpec; 1] {
//!     [ChildSpec::new("tea", || Counter::start(40))] // registered as Global("counters/tea")
//! }
//! ```
//!
//! ```sh
//! NOEX_PORT=4370 cargo run                    # the node that runs the counter
//!
//! # in a second terminal
//! NOEX_SEEDS=127.0.0.1:4370 cargo run -- 2    # prints 42
//! NOEX_SEEDS=127.0.0.1:4370 cargo run -- 255  # fails: the counter panics and is restarted
//! NOEX_SEEDS=127.0.0.1:4370 cargo run -- 1    # prints 41
//! ```
//!
//! The [`server`](macro@server) macro generates the message types and the `GenServer`
//! implementation from plain methods. The example on [`Supervisor`] uses the macro, on a single
//! node.
//!
//! # A supervision tree across nodes
//!
//! Replace the `counters` function with this version to spread three counters over the cluster.
//! When a node stops or crashes, its counters restart on the remaining nodes.
//! [The guide](guide::trees_across_nodes) compares the other ways to distribute a tree.
//!
//! ```no_run
//! # use noex::prelude::*;
//! # struct Counter(u8);
//! # #[noex::server]
//! # impl Counter {
//! #     fn init(start: u8) -> Self { Self(start) }
//! # }
//! # fn main() {}
//! fn counters() -> [ChildSpec; 3] {
//!     ["tea", "coffee", "cocoa"].map(|id| {
//!         ChildSpec::new(id, move || {
//!             println!("starting {id}");
//!             Counter::start(40)
//!         })
//!     })
//! }
//! ```
//!
//! ```sh
//! export NOEX_SEEDS=127.0.0.1:4370,127.0.0.1:4371,127.0.0.1:4372  # in each of four terminals
//!
//! NOEX_PORT=4370 cargo run  # terminal 1
//! NOEX_PORT=4371 cargo run  # terminal 2
//! NOEX_PORT=4372 cargo run  # terminal 3
//! cargo run -- 2            # terminal 4: prints 42, wherever "tea" runs
//! ```
//!
//! # Durable entities and jobs
//!
//! An entity is a server that you call by key, and that starts on first use. Here, the
//! [`server`](macro@server) macro generates the `GenServer` implementation from plain methods.
//!
//! The `pay` job gives the payment provider the same idempotency key on every attempt, so a crash
//! never charges the card twice. The program needs a [store]: enable the `store` feature, and set
//! `NOEX_STORE=file:shop.redb`.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use noex::job::{Failure, Job, JobError, JobId, StepId};
//! use noex::prelude::*;
//!
//! #[derive(Serialize, Deserialize)]
//! struct Order {
//!     is_paid: bool,
//! }
//!
//! #[noex::server(entity, durable, protocol = "order")]
//! impl Order {
//!     fn init(_number: u64) -> Self {
//!         Self { is_paid: false }
//!     }
//!
//!     #[call]
//!     fn place(&self, cents: u64, cx: &mut Context<Self>) {
//!         cx.job().pay(cents); // stored before the reply is sent
//!     }
//!
//!     /// Retried after an error, a crash or a deployment.
//!     #[job(then = paid, timeout = Duration::from_secs(30))]
//!     async fn pay(cents: u64, job: Job<Self>) -> Result<(), Failure> {
//!         job.step("charge", |id| charge(id, cents)).await
//!     }
//!
//!     #[cast]
//!     fn paid(&mut self, _id: JobId, result: Result<(), JobError>) {
//!         self.is_paid = result.is_ok();
//!     }
//!
//!     #[call]
//!     fn is_paid(&self) -> bool {
//!         self.is_paid
//!     }
//! }
//!
//! async fn charge(_idempotency_key: StepId, cents: u64) -> std::io::Result<()> {
//!     println!("charging {cents} cents");
//!     Ok(())
//! }
//!
//! #[noex::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     Order::host(()).await?; // this node may run orders
//!     let order = Order::of(17);
//!     order.place(4_900).id("request 1").await?;
//!     order.is_paid().until(|is_paid| *is_paid).await?;
//!     println!("paid");
//!     Ok(())
//! }
//! ```
//!
//! # Where to start
//!
//! If you are new to noex, read [the guide](guide), which includes a reading path for programs
//! without a database, or skim [the cheat sheet](guide::cheat_sheet). In the repository,
//! `node scripts/book.cjs --open` shows the guide as a searchable book with diagrams, and
//! `examples/` has complete programs.
//!
//! | topic | start with |
//! |---|---|
//! | servers, calls, replies | [`server`](macro@server), [`ServerRef`], [`ReplyTo`] |
//! | servers without the macro | [`GenServer`], [`guide::gen_server`] |
//! | message ordering, loss and duplicates | [`guide::guarantees`] |
//! | plain timers, links, monitors | [`Context`] |
//! | errors, and when a retry is safe | [`CallError`], [`StartError`], [`ExitReason`] |
//! | names, groups | [`Global`], [`Group`] |
//! | restarting failed servers | [`Supervisor`], [`DynamicSupervisor`], [`DistributedSupervisor`] |
//! | a program as a tree of supervisors | [`main`](macro@main), [`run_application`] |
//! | nodes and their cluster | [`Node`], [`ClusterConfig`], [`cluster`] |
//! | sharding: a server for each key | [`entity`] |
//! | durable state | [`store`] |
//! | idempotent calls | [`Call::id`](gen_server::Call::id), [`Call::once`](gen_server::Call::once) |
//! | durable messages | [`Context::deliver`] |
//! | named and recurring timers | [`Context::schedule`], [`Context::repeat`] |
//! | external work, with retries and stored steps | [`job`] |
//! | messages from a web handler or an SQL transaction | [`store::Store::deliver`], [`store::Store::prepare`] |
//! | an entity's log, and views for queries | [`store::HasLog`], [`store::HasView`] |
//! | changing a stored state or a message | [`guide::new_version`], [`guide::changing_messages`] |
//! | errors as HTTP statuses | [`HttpStatus`] |
//! | tests with crashes and partitions | [`testing`] |
//! | log output, traces, metrics, health checks, the dashboard | [`logging`], [`observe`] |
//! | one interface for several server types | [`protocol`](macro@protocol) |
//! | state machines, plain state | [`state_machine`], [`Agent`] |
//! | tasks, supervised or not | [`task`], [`TaskSupervisor`] |
//! | blocking work, calls from other threads | [`blocking`] |
//! | plain processes, and what they are doing | [`process`], [`inspect`] |
//!
//! # Cargo features
//!
//! | feature | default | adds |
//! |---|---|---|
//! | `cluster` | yes | [`cluster`]; without it, a node has no network |
//! | `entities` | yes | [`entity`] |
//! | `logging` | yes | [`logging`]: `#[noex::main]` writes log events to standard error |
//! | `observe` | no | [`observe`] |
//! | `store` | no | a file as the [`store`] of one node |
//! | `postgres` | no | PostgreSQL as the [`store`] of a cluster; turns on `ring` in rustls |
//! | `cron` | no | cron expressions and time zones for [`job::Every`] |
//! | `testing` | no | [`testing`], for `[dev-dependencies]` |
//!
#![cfg_attr(not(feature = "observe"), doc = "[`observe`]: #cargo-features")]
#![cfg_attr(not(feature = "testing"), doc = "[`testing`]: #cargo-features")]

// This crate may know all crates that run a node: it combines them into a `Node`, and exports
// their API. It does not know how they work inside, such as the bytes between nodes.

mod application;
#[cfg(doctest)]
mod guide;
pub mod job;
#[cfg(all(doc, not(doctest)))]
noex_macros::guide!();
mod cast_wait_dest;
mod local_call;
mod local_reply_to;
#[cfg(feature = "logging")]
pub mod logging;
#[cfg(not(feature = "cluster"))]
mod no_cluster;
mod node;
#[cfg(feature = "observe")]
pub mod observe;
mod failure;
mod init_error;
mod private;
#[cfg(doctest)]
mod readme;
mod run;
#[cfg(feature = "cluster")]
mod main_config;
#[cfg(feature = "testing")]
mod simulated_store;
mod shutdown_request;
mod stop_times;
mod stopping;
mod exit_timer;
mod stderr;
pub mod store;
mod store_check;
#[cfg(feature = "testing")]
pub mod testing;

pub use application::run_application;
pub use cast_wait_dest::cast_wait;
pub use node::Node;
#[cfg(feature = "cluster")]
pub use noex_cluster::ClusterConfig;
pub use noex_core::codec::Bytes;
pub use noex_core::mailbox::Info;
pub use noex_core::node::SetDefaultError;
pub use noex_core::{ExitReason, Pid, Share, ShareError, Wire, inspect};
pub use noex_gen_server::{
    Agent, CallError, CallFailure, CastError, Connection, ConnectionEnd, Context, Flow, GenServer,
    HttpStatus, ReplyTo, Retry, ServerRef, StartError, blocking, state_machine, task,
};
/// Makes an async function the entry point of a cluster node.
///
/// ```no_run
/// use noex::prelude::*;
/// # struct Counter(u64);
/// # #[noex::server]
/// # impl Counter {
/// #     fn init(start: u64) -> Self { Self(start) }
/// #     #[call] fn get(&self) -> u64 { self.0 }
/// # }
///
/// #[noex::main]
/// async fn main() -> Result<(), StartError> {
///     Counter::start(0).name("counter").await?;
///     shutdown_signal().await;
///     Ok(())
/// }
/// ```
///
/// The node reads its configuration from the environment. These are the most common variables. See
/// [`ClusterConfig::from_env`] for the other cluster settings.
///
/// | variable | default | meaning |
/// |---|---|---|
/// | `NOEX_PORT` | 4369, or a free port | the port that other nodes connect to |
/// | `NOEX_SEEDS` | none | the nodes to join, as a comma-separated list of `host:port` |
/// | `NOEX_NAME` | the value of `HOSTNAME`, or `noex` | the node's name |
/// | `NOEX_SECRET` | none | the shared secret that nodes use to authenticate each other |
/// | `NOEX_LISTEN` | `127.0.0.1`, or `0.0.0.0` with a secret | the address to listen on |
/// | `RUST_LOG` | `info` | the log filter |
///
/// To configure the node in code, pass a function as `config`. The function runs after logging is
/// set up, and returns either a [`ClusterConfig`] or a `Result` containing one. If the function
/// returns an error, the program exits. Build your configuration on top of
/// [`ClusterConfig::from_env`] so that environment variables such as `NOEX_SEEDS` keep working.
///
/// ```no_run
/// use noex::cluster::{ClusterConfig, ConfigError};
///
/// fn cluster_config() -> Result<ClusterConfig, ConfigError> {
///     Ok(ClusterConfig::from_env()?.cluster_name("shop"))
/// }
///
/// #[noex::main(config = cluster_config)]
/// async fn main() {
///     noex::shutdown_signal().await;
/// }
/// ```
///
/// To set up `tracing` yourself, pass a function as `logging`. The function runs inside the tokio
/// runtime before the node starts. Its return value is kept alive until the node has stopped, so
/// you can return a guard that flushes the logs. If the function returns an error, the program
/// exits.
///
/// ```no_run
/// use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
///
/// fn set_up_logging() -> Result<(), TryInitError> {
///     tracing_subscriber::fmt().compact().finish().try_init()
/// }
///
/// #[noex::main(logging = set_up_logging)]
/// async fn main() {
///     tracing::info!("running");
/// }
/// ```
///
/// # When a shutdown cuts work off
/// Work that is still running is cut off at these times after a signal:
///
/// | second | what is cut off |
/// |---|---|
/// | 9 | Job steps are interrupted, and run again. A busy distributed child is killed if it has to move and isn't `movable`. This leaves 9 s for your supervision tree. |
/// | 14 | The other busy distributed children are killed. On their last host, they drop their remaining messages a second earlier, and run `#[terminate]`. |
/// | 16 | Servers drop their remaining messages, and run `#[terminate]`. One that is asked later gets a part of the time left. |
/// | 19 | The supervisor or server that is still stopping is killed, unless it has only just been asked. |
/// | 20 | Busy entities are killed. |
/// | 21 | All remaining servers are killed. |
///
/// A shutdown without a signal or a request doesn't wait for `main`, so the cut-offs from second 14
/// on come 5 s earlier. It takes up to 24 s only if that is needed to give your supervision tree
/// its 9 s.
///
/// If standard error is blocked for a second during a shutdown, noex drops log lines. If the log
/// stays blocked, noex forces the exit after 24 s, even if the deadline is lifted. Queued lines are
/// written as long as the reader keeps reading, but only until 5 s after a signal.
///
/// A shutdown takes 20 to 24 s at most if `main` fails, a vital task dies, or the program calls
/// `Node::stop`. If a signal arrives while `NOEX_STORE` is being opened, the store gets 1 s, `main`
/// never runs, and the exit code is 0.
pub use noex_macros::main;
/// Turns a trait into a protocol: a set of calls and casts that different server types can accept.
///
/// Use a protocol to send messages to a server without knowing its concrete type. For a trait named
/// `Store`, the macro generates:
///
/// - `StoreRef`, a reference to any server that accepts the protocol, with one method per message
/// - the message types `StoreCall` and `StoreCast`
/// - `impl Protocol for dyn Store`
///
/// To accept the protocol, a server declares `implements(Store)`. For each method of the trait, the
/// server needs a handler with the same name, parameters and reply type.
///
/// ```
/// use std::collections::BTreeMap;
///
/// use noex::prelude::*;
///
/// #[noex::protocol]
/// trait Store {
///     #[call]
///     fn get(&self, key: String) -> Option<u64>;
///
///     #[call]
///     fn put(&mut self, key: String, value: u64);
///
///     #[cast]
///     fn forget(&mut self, key: String);
/// }
///
/// struct MemoryStore(BTreeMap<String, u64>);
///
/// #[noex::server(implements(Store))]
/// impl MemoryStore {
///     fn init() -> Self {
///         Self(BTreeMap::new())
///     }
///
///     #[call]
///     fn get(&self, key: String) -> Option<u64> {
///         self.0.get(&key).copied()
///     }
///
///     #[call]
///     async fn put(&mut self, key: String, value: u64) {
///         self.0.insert(key, value);
///     }
///
///     #[cast]
///     fn forget(&mut self, key: String) {
///         self.0.remove(&key);
///     }
///
///     /// Not part of the protocol.
///     #[call]
///     fn count(&self) -> usize {
///         self.0.len()
///     }
/// }
///
/// /// Works with every server that accepts the protocol, on this node or another one.
/// async fn double(store: &StoreRef, key: &str) -> Result<(), CallError> {
///     let value = store.get(key.into()).await?.unwrap_or(1);
///     store.put(key.into(), 2 * value).await
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let node = Node::start_local().await;
/// let server = MemoryStore::start(()).await?;
/// let store = StoreRef::from(&server);
/// double(&store, "a").await?;
/// assert_eq!(store.get("a".into()).await?, Some(2));
/// assert_eq!(server.count().await?, 1);
/// store.forget("a".into())?;
/// // A reference can also be made from a pid or a name.
/// assert_eq!(StoreRef::from_pid(server.pid()).get("a".into()).await?, None);
/// MemoryStore::start(()).name(Global("store")).await?;
/// assert_eq!(StoreRef::named(Global("store"))?.get("a".into()).await?, None);
/// # node.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// # Contents of the trait
///
/// Mark each method with `#[call]` or `#[cast]`, as in a [`server`](macro@server). Leave out the
/// body, `async`, [`Flow`] and [`Context`], because each server chooses these for its own handlers.
/// Each server also decides whether a handler replies immediately, or takes a [`ReplyTo`] and
/// replies later.
///
/// The macro leaves the trait unchanged, and you never implement it. The type `dyn Store`
/// identifies the protocol, as in [`ProtocolRef`]`<dyn Store>` and [`Accepts`]`<dyn Store>`.
///
/// Methods and parameters can have [`#[serde(…)]`](macro@server#changing-a-message) attributes.
/// Attributes in the trait apply to the protocol's messages, while attributes on a handler apply to
/// the server's own messages. A `cfg` on a method or a parameter is evaluated in the crate that
/// defines the trait.
///
/// The trait can be generic, in which case a server declares, for example, `implements(Sink<u64>)`.
/// Type parameters get the bound [`Wire`], or `Send + 'static` if the protocol is `local`. Other
/// nodes identify a generic protocol by the paths of the trait and its type arguments, unless
/// `name` is an associated constant that depends on all parameters, as in
/// `name = T::PROTOCOL_NAME`. It is the whole name, so each protocol needs its own constant.
///
/// # Calls through a reference
///
/// Calls through a protocol reference have the same timeouts as any other call. They fail with
/// [`CallError::WrongServer`] if the server does not accept the protocol. See
/// [`ProtocolRef`](gen_server::ProtocolRef#performance) for their overhead.
///
/// # Arguments
///
/// - `local`: messages never leave their node, so they can contain anything that is `Send`. If the
///   protocol has calls, the servers that accept it must also be `local`.
/// - `name = "store"`: the name that identifies the protocol on the wire. The default is the
///   trait's path, so set a name to stay compatible when you move the trait to another module.
/// - `crate = actors`: the path to the `noex` crate, if you have renamed or re-exported it.
///
/// [`Accepts`]: gen_server::Accepts
/// [`ProtocolRef`]: gen_server::ProtocolRef
pub use noex_macros::protocol;
/// Turns an impl block into a server: an actor that owns its state and handles one message at a
/// time.
///
/// For a type named `Counter`, the macro generates:
///
/// - `CounterClient`, a trait with one method for each call and cast, implemented for
///   [`ServerRef`], [`Global`] and [`At`]. Import this trait to call the server from another
///   module.
/// - The message types `CounterCall` and `CounterCast`.
/// - `impl GenServer for Counter`.
///
/// The macro leaves your methods unchanged, so tests and other methods can call them directly.
///
/// ```
/// use noex::prelude::*;
///
/// struct Counter {
///     n: u64,
///     waiting: Vec<(u64, ReplyTo<u64>)>,
/// }
///
/// #[noex::server]
/// impl Counter {
///     fn init(start: u64) -> Self {
///         Self { n: start, waiting: Vec::new() }
///     }
///
///     #[call]
///     fn get(&self) -> u64 {
///         self.n
///     }
///
///     /// An `Err` is a normal reply; the server keeps running.
///     #[call]
///     async fn parse(&mut self, text: String) -> Result<u64, String> {
///         self.n = text.parse().map_err(|_| text)?;
///         Ok(self.n)
///     }
///
///     /// Replies later, when the counter has reached `at`.
///     #[call]
///     fn wait_for(&mut self, at: u64, reply: ReplyTo<u64>) {
///         self.waiting.push((at, reply));
///     }
///
///     #[cast]
///     fn add(&mut self, by: u64) {
///         self.n += by;
///         for (_, reply) in self.waiting.extract_if(.., |(at, _)| *at <= self.n) {
///             reply.send(self.n);
///         }
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::start_local().await;
/// let counter = Counter::start(40).name(Global("counter")).await?;
/// counter.add(2)?;
/// assert_eq!(counter.get().await?, 42);
/// assert_eq!(counter.parse("many".into()).await?, Err("many".into()));
/// // Every address has the same methods. Messages can also be built by hand.
/// assert_eq!(Counter::at(counter.pid()).get().await?, 42);
/// Global("counter").add(1)?;
/// let n = Counter::call(Global("counter"), CounterCall::Get).await?;
/// assert_eq!(n, 43);
/// # node.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// # Contents of the block
///
/// - `fn init(…)` creates the server's state. Its parameters become [`GenServer::Args`], which is
///   `()` for no parameters, the parameter's type for one, and a tuple for several. `init` returns
///   `Self` or a `Result`. The error can be an [`ExitReason`] or any type that implements
///   `Display`.
/// - `#[call]` handles a request. The handler returns either the reply or `(reply, Flow)`. To reply
///   later, take a [`ReplyTo`] parameter instead. To reply through a
///   [`LocalReplyTo`](gen_server::LocalReplyTo), also write `#[call(reply_later)]`.
/// - `#[cast]` handles a message that needs no reply.
/// - `#[info]` handles a notification. The parameter's type selects which notifications the handler
///   receives: [`Down`], [`Exit`], [`PeerEvent`], or your own type, posted as [`Info::Other`]. A
///   handler that takes [`Info`] receives every notification that has no handler of its own.
/// - `#[continue_]` does follow-up work before the server takes its next message. Schedule the work
///   from another handler with `cx.continue_with(CounterContinue::Load { key })`. A `#[continue_]`
///   handler without parameters also runs right after `init`, and after the server moves to another
///   node.
/// - `#[connect]` accepts a [`Connection`]. The handler takes the connection's label as its first
///   parameter, and returns the initial snapshot or a `Result` containing it.
/// - `#[presence]` runs when the server's connections have changed.
/// - `#[next(then = handler)]` marks an async method that waits for an event in the server's own
///   state, usually with `tokio::select!`. The method must be cancel-safe. `handler` has no
///   attribute, and is written like a `#[cast]` method with the event as its parameter. Events
///   come before queued messages, unless you add `mailbox_first` after the handler's name. See
///   [`HasEvents`](gen_server::HasEvents).
/// - `#[terminate]` runs when the server stops, and can take `reason: &ExitReason`. See
///   [`GenServer::terminate`].
///
/// `#[cast]`, `#[info]` and `#[continue_]` handlers return `()`, [`Flow`], `Result<(), E>` or
/// `Result<Flow, E>`, where `E` is any error type that `init` could return. Returning `Err` is the
/// same as returning [`Flow::Stop`] with the error and its causes as the reason. This means that a
/// durable server still commits the handler's changes.
///
/// A durable server can also define `#[view] fn view(&self) -> Summary`, which returns the part of
/// its state that [queries](store::HasView) can see. A durable entity can mark functions with
/// `#[job]` to run them as background jobs; see [`job`].
///
/// `init` and the handlers can be async, and can take `cx: &mut Context<Self>` as their last
/// parameter. Every handler takes `&self` or `&mut self`. An async handler that takes `&self`
/// requires the server to be `Sync`, so use `&mut self` if your type is not.
///
/// All of a server's handlers must be in the same impl block, but they can call methods from other
/// blocks. A method without one of the attributes above is an ordinary method. You can use `cfg`
/// and `cfg_attr` on `init`, on handlers, and on their parameters.
///
/// # Changing a message
///
/// Between nodes, a message is identified by its handler's name, and its fields by the parameter
/// names. You can therefore reorder handlers and parameters, or add leading and trailing
/// underscores to their names. For other changes, use `#[serde(…)]` to keep the old and new
/// versions compatible:
///
/// - On a call or a cast, `rename = "old_name"` sets the name that is sent, and
///   `alias = "other_name"` accepts an additional name.
/// - On a parameter, `rename`, `alias`, `default`, `with`, `serialize_with`, `deserialize_with` and
///   `skip_serializing_if` work as they do on a struct field. A new parameter must be an `Option`
///   or have a `default`.
///
/// # Arguments
///
/// - `local`: messages never leave this node, so they can contain anything that is `Send`. Sending
///   one to another node fails with [`CallError::LocalOnly`]. A handler that replies later takes a
///   `LocalReplyTo<R>`. If only one field has to stay on the node, wrap that field in
///   [`NodeLocal`] instead of using `local`.
/// - `blocking`: runs the server on [a dedicated thread](blocking::BlockingServer). The handlers
///   are synchronous, and the state does not have to be `Send`. References to the server have the
///   type `ServerRef<OnThread<Counter>>`. Inside the block, a `&mut Context<Self>` parameter stands
///   for a [`blocking::BlockingContext`].
/// - `entity`: runs [one server per key](entity). The first parameter of `init` is the key, and you
///   pass the remaining arguments to [`host`](entity::Entity::host).
/// - `idle_timeout = Duration::from_secs(60)`: stops an entity that has received no message for
///   this long.
/// - `message_timeout = Duration::from_secs(60)`: treats a durable message or a timer as failed if
///   its handler has not returned or committed within this time.
/// - `durable`: keeps the state in the node's [`store`], so that it survives crashes. Requires the
///   `protocol` argument.
/// - `movable`: lets the state move to another node when nodes join or stop gracefully. The state
///   is still lost in a crash. See [`GenServer::STATE_CODEC`].
/// - `format = 1`: the format version of a durable or movable state. A program rejects a state that
///   has a higher version than its own. To read an older format, define
///   `#[migrate(from = 0)] fn upgrade(old: Old) -> Self`. If you also define
///   `#[migrate(to = 0)] fn downgrade(&self) -> Old`, the server keeps writing the older format for
///   as long as that loses no data. See [`Migration`](gen_server::Migration).
/// - `removed = ["nick", "cards.pin"]`: the fields that a durable state has lost, and that may be
///   erased. See [`StateCodec::removed`](gen_server::StateCodec::removed).
/// - `log = Entry`: gives a durable server a [log](store::HasLog) with entries of this type.
/// - `implements(Store, Audited)`: the [protocols](macro@protocol) that the server accepts.
/// - `debug`: lets you [inspect](gen_server::Inspect::state) the state, formatted with its `Debug`
///   implementation. See [`GenServer::describe`].
/// - `protocol = "counter"`: the name that identifies the server's messages on the wire. See
///   [`GenServer::protocol`].
/// - `vis = pub(crate)`: the visibility of the generated items. The default is `pub`, so that they
///   are never less visible than the server. The generated items may contain private types.
/// - `crate = actors`: the path to the `noex` crate, if you have renamed or re-exported it.
///
/// # Generics
///
/// A server can be generic. The generated message types have the same generic parameters and bounds
/// as the impl block. Each concrete type needs its own name on the wire, so the `protocol` of a
/// generic server is an associated constant that depends on all parameters, as in
/// `protocol = T::SERVER_NAME`. It is the whole name, so each server needs its own constant. Without
/// `protocol`, the name is the type's path with its type arguments.
///
/// ```
/// use noex::Wire;
/// use noex::prelude::*;
///
/// struct Cell<T>(T);
///
/// #[noex::server]
/// impl<T: Wire + Clone> Cell<T> {
///     fn init(first: T) -> Self {
///         Self(first)
///     }
///
///     #[call]
///     fn replace(&mut self, value: T) -> T {
///         std::mem::replace(&mut self.0, value)
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let node = Node::start_local().await;
/// let cell = Cell::start("old".to_owned()).await?;
/// assert_eq!(cell.replace("new".to_owned()).await?, "old");
/// # node.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// # Servers with local messages
///
/// A `local` server can receive values that can't be serialized, such as closures.
///
/// ```
/// use noex::prelude::*;
///
/// struct Runner;
///
/// #[noex::server(local)]
/// impl Runner {
///     fn init() -> Self {
///         Self
///     }
///
///     #[call]
///     fn run(&self, job: Box<dyn FnOnce() -> u64 + Send>) -> u64 {
///         job()
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let node = Node::start_local().await;
/// let runner = Runner::start(()).await?;
/// assert_eq!(runner.run(Box::new(|| 42)).await?, 42);
/// # node.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// [`At`]: gen_server::At
/// [`Down`]: process::Down
/// [`Exit`]: process::Exit
/// [`NodeLocal`]: gen_server::NodeLocal
/// [`PeerEvent`]: process::PeerEvent
///
/// # Compatibility between releases
/// For servers that are named by their path, noex keeps the paths of its own public types.
///
/// To look up a generic server by name, include its type arguments:
/// `Latest::<Price>::at(Global("latest"))`. A generic trait takes its name from a constant too, as
/// in `#[noex::protocol(name = T::SINK)]`. With several type parameters, implement the constant's
/// trait for a tuple of them, and write `<(K, V)>::SINK`. An empty name fails to compile, but noex
/// doesn't check that names differ.
///
/// If a type is already deployed without a name, print its name with the old build, and copy it
/// exactly: `Latest::<Price>::protocol()` for a server, or `std::any::type_name::<dyn Sink<u64>>()`
/// for a protocol, whose name begins with the keyword `dyn` and a space.
///
/// These changes of a handler don't change its messages:
///
/// - Reorder handlers or parameters.
/// - Add or remove `async`, `mut`, `cx` or a returned `Flow`, or switch between `&self` and
///   `&mut self`.
/// - Add or remove `r#`, or underscores around a name, as in `_reason` and `type_`.
/// - Switch between `T`, `Box<T>` and `Arc<T>`, between `String` and `Arc<str>`, or between
///   `Vec<u8>` and `Bytes`.
/// - Switch between returning the reply and taking a `ReplyTo`, or rename the `ReplyTo`. The
///   exception is a call whose other arguments contain further `ReplyTo`s, because nodes then find
///   the caller's by its name. Don't rename that parameter, and if you introduce it, name it
///   `reply`.
///
/// You can keep a `rename` attribute permanently. To get rid of it, deploy three times: first with
/// `#[serde(rename = "old", alias = "new")]`, so that all nodes accept the new name, then with only
/// `#[serde(alias = "old")]`, and finally without the attribute.
pub use noex_macros::server;
pub use noex_placement::DistributedSupervisor;
pub use noex_placement::{MemoryLimit, MemoryLimitError};
pub use noex_registry::{Global, Group};
pub use noex_supervisor::{ChildSpec, DynamicSupervisor, Restart, Supervisor, TaskSupervisor};
pub use run::spawn;
pub use shutdown_request::request_shutdown;
pub use stopping::shutdown_signal;

/// Cluster configuration, node discovery, membership events, and information about other nodes.
/// <span class="stab portability">Requires the `cluster` feature (on by default)</span>
#[cfg(feature = "cluster")]
pub mod cluster {
    pub use noex_cluster::{
        Advertise, BackoffSettings, BindError, Cluster, ClusterConfig, ClusterEvent, ConfigError,
        Discovery, DiscoveryError, Dns, Events, Jitter, Missed, NodeInfo, NodeStatus, Preset,
        Secret, SecretError, Seed, SeedError, SessionStats, Snapshot, StaticList, Stats, Status,
        Subscription, ValidConfig,
    };
}

/// Entities: servers that are addressed by key, and started on first use on one of the cluster's
/// nodes.
/// <span class="stab portability">Requires the `entities` feature (on by default)</span>
///
/// ```
/// use noex::prelude::*;
///
/// struct Cart(Vec<String>);
///
/// #[noex::server(entity)]
/// impl Cart {
///     fn init(_customer: u64) -> Self {
///         Self(Vec::new())
///     }
///
///     #[call]
///     fn add(&mut self, product: String) -> usize {
///         self.0.push(product);
///         self.0.len()
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// Cart::host(()).await?; // on each node that may run carts
/// assert_eq!(Cart::of(7).add("tea".into()).await?, 1); // on any node
/// assert_eq!(Cart::of(7).add("milk".into()).await?, 2);
/// assert_eq!(Cart::of(8).add("tea".into()).await?, 1);
/// # Ok(())
/// # }
/// ```
#[cfg(feature = "entities")]
pub mod entity {
    pub use noex_placement::entity::{AsKey, Entity, EntityRef, Host};
}

/// Supporting types for calls, casts, server addresses and protocols.
pub mod gen_server {
    pub use crate::cast_wait_dest::CastWaitDest;
    pub use crate::local_call::LocalCall;
    pub use crate::local_reply_to::{CallLocal, LocalReplyTo};
    pub use noex_core::call::{Deadlock, DeadlockedProcess, Deadlocks, SkippedCalls};
    pub use noex_core::codec::{NodeLocal, Wire};
    #[doc(hidden)]
    pub use noex_gen_server::Request;
    pub use noex_gen_server::{
        Accepted, Accepts, Address, AgentCall, At, Call, CallError, CallFailure, CallIfExists,
        CallMany, CallManyOutcome, CallOnce, CastError, CastWait, Connect, Connection,
        ConnectionEnd, Context, Dest, Detailed, Flow, GenServer, HasConnections, HasKey, Inspect,
        Migration, Name, Protocol, ProtocolCall, ProtocolCastWait, ProtocolRef, ReplyTo, Retry,
        ServerRef, Start, StartError, StateCodec, Stop, StopOnDrop, Until, Whereis,
    };
    pub use noex_gen_server::{Adapted, AdaptedCall, AdaptedCaller, AdaptedCastWait, QueuedCall};
    pub use noex_gen_server::{HasEvents, OwnEvents};
    /// Marks a type as a message that never leaves its node. The type's fields and type parameters
    /// then only have to be `Send + 'static`.
    ///
    /// Derive this instead of `Serialize` and `Deserialize` on the `Call` or `Cast` type of a
    /// hand-written [`GenServer`], state machine or blocking server. Sending the message to another
    /// node fails with [`CallError::LocalOnly`]. If a reply is not serializable, use a
    /// [`LocalReplyTo`].
    ///
    /// Don't use local messages for an entity or a child of a distributed supervisor, because these
    /// servers can run on any node. When one of them moves to another node, its queued local calls
    /// fail, and its queued local casts are dropped.
    ///
    /// ```
    /// use noex::gen_server::{CallLocal, LocalMessage, LocalReplyTo};
    /// use noex::prelude::*;
    ///
    /// struct Stack<T>(Vec<T>);
    ///
    /// #[derive(LocalMessage)]
    /// enum StackCall<T: Send + 'static> {
    ///     Pop(LocalReplyTo<Option<T>>),
    /// }
    ///
    /// #[derive(LocalMessage)]
    /// struct Push<T>(T);
    ///
    /// impl<T: Send + 'static> GenServer for Stack<T> {
    ///     type Args = ();
    ///     type Call = StackCall<T>;
    ///     type Cast = Push<T>;
    ///
    ///     async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
    ///         Ok(Self(Vec::new()))
    ///     }
    ///
    ///     async fn handle_call(&mut self, call: Self::Call, _cx: &mut Context<Self>) -> Flow {
    ///         let StackCall::Pop(reply) = call;
    ///         reply.send(self.0.pop());
    ///         Flow::Continue
    ///     }
    ///
    ///     async fn handle_cast(&mut self, push: Push<T>, _cx: &mut Context<Self>) -> Flow {
    ///         self.0.push(push.0);
    ///         Flow::Continue
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = Node::start_local().await;
    /// let stack = Stack::start(()).await?;
    /// let now = std::time::Instant::now();
    /// stack.cast(Push(now))?;
    /// assert_eq!(stack.call_local(StackCall::Pop).await?, Some(now));
    /// # Ok(())
    /// # }
    /// ```
    ///
    pub use noex_macros::LocalMessage;
}

/// The low-level process API that servers are built on: mailboxes, links, monitors, and the node
/// that runs the processes.
pub mod process {
    pub use noex_core::mailbox::{Down, Exit, Incoming, Info, Overflow};
    pub use noex_core::node::Ended;
    pub use noex_core::process::{EnterGuard, FindError, Process, Receiver, SpawnOptions};
    pub use noex_core::{
        Creation, ExitReason, LocalNode, MonitorRef, NameError, NodeDownReason, NodeId,
        NodeIdError, Panic, Peer, PeerEvent, Pid, RouteError, TimerRef, current_pid,
    };

    // Signatures in this module mention these types, but their contents are internal.
    #[doc(hidden)]
    pub use noex_core::{Target, call::Inbound, call::ReplyFuture, mailbox::Mailbox};
}

/// Cluster-wide names and process groups.
pub mod registry {
    pub use noex_registry::{
        Global, Group, GroupEvent, Listener, Missed, Presence, PresenceError, PresenceWatcher,
        PublishingStats, Registry, Stats,
    };
}

/// Supervisors, child specifications, and applications.
pub mod supervisor {
    pub use crate::application::{ApplicationError, run_application};
    pub use noex_placement::{
        DistributedChildInfo, DistributedSupervisor, DistributedSupervisorBuilder,
        DistributedSupervisorClient, DynamicChildInfo, DynamicChildState, DynamicChildren,
    };
    pub use noex_supervisor::supervisor::NextFree;
    pub use noex_supervisor::supervisor::{
        ChildCounts, ChildInfo, ChildKind, ChildSpec, ChildState, DeleteChildError,
        DynamicSupervisor, DynamicSupervisorBuilder, DynamicSupervisorClient, Partition,
        PartitionSupervisor, RestartChildError, SpawnTask, StartChildError, Supervisor,
        SupervisorBuilder, SupervisorClient, TaskSupervisor, TerminateChildError,
    };
    pub use noex_supervisor::{
        Application, ApplicationServer, AutoShutdown, RemoteStart, Restart, RestartDelay, Shutdown,
        Spawner, Strategy, register_server,
    };
}

/// The items that most programs need.
///
/// The prelude leaves out the traits [`Dest`], [`Name`] and [`Whereis`], because their method names
/// could conflict with the names of your server's calls.
///
/// [`Dest`]: gen_server::Dest
/// [`Name`]: gen_server::Name
/// [`Whereis`]: gen_server::Whereis
pub mod prelude {
    #[cfg(feature = "cluster")]
    pub use crate::cluster::{ClusterConfig, ClusterEvent, Events, Secret, Status};
    #[cfg(feature = "entities")]
    pub use crate::entity::{Entity, EntityRef};
    pub use crate::gen_server::LocalMessage;
    #[doc(hidden)]
    pub use crate::private::{CastHints as _, InPrelude as _};
    pub use crate::process::{Down, Exit, NodeDownReason, NodeId, Pid};
    pub use crate::registry::{Global, Group, GroupEvent};
    pub use crate::store::Alarm;
    pub use crate::supervisor::{
        Application, ApplicationError, ChildSpec, DistributedSupervisor,
        DistributedSupervisorClient, DynamicChildren, DynamicSupervisor, DynamicSupervisorClient,
        Restart, Shutdown, Strategy, Supervisor, SupervisorClient, TaskSupervisor, run_application,
    };
    pub use crate::task::Task;
    pub use crate::{
        Agent, CallError, Context, ExitReason, Flow, GenServer, Info, Node, ReplyTo, ServerRef,
        StartError, shutdown_signal,
    };
    #[doc(hidden)]
    pub use noex_macros::{call, cast};
    pub use serde::{Deserialize, Serialize};
}

/// The items that code generated by the macros uses.
#[doc(hidden)]
pub mod __private {
    pub use crate::cast_wait_dest::HasWaitingCasts;
    pub use crate::init_error::{BoxedError, InitError, TextError, exit_reason};
    #[cfg(feature = "cluster")]
    pub use crate::main_config::IntoConfig;
    pub use crate::private::{
        CastHints, DurableState, EntityMessage, ForThen, IsCall, IsCast, JobFunctions, Module,
        NoMessage, NoReply, NoStepType, OtherType, Pair, Probe, ReplyOf, SameAs, SameReply,
        any_info_as, convert_back, debug_text, durable_codec, for_then, info_as, is_entity_message,
        is_message, name_program, own_info_as, refuse_decode, refuse_encode, refuse_encode_named,
        require_send, same, same_reply, state_codec, unhandled, unhandled_continue,
    };
    pub use crate::run::{run, run_with_logging};
    pub use crate::store_check::{DurableType, JobsOfType};
    pub use inventory;
    pub use noex_core::codec::{by_table, decode_state, encode_state};
    pub use noex_core::key::KeyCodec;
    pub use noex_durable::{JobFunction, StepType, StepWitness};
    pub use noex_gen_server::connections;
    pub use noex_gen_server::durable::{JobOptions, NewJob, Parameter, Parameters, Per, Rate};
    pub use noex_gen_server::warnings::failed;
    pub use noex_macros::implement;
    #[cfg(feature = "entities")]
    pub use noex_placement::entity::{JobCall, JobResult, job_function};
    pub use serde;
}
