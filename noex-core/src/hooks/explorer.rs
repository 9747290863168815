//! `Explorer`: learns what the user's code does in a run of `noex::testing::explore`, and disturbs
//! it. This is not part of the public API.
//!
//! Each run has a thread of its own, and the explorer belongs to that thread. Without the feature
//! `testing`, [`with`] is a constant, so its callers compile to nothing.
#![expect(
    clippy::exhaustive_enums,
    clippy::exhaustive_structs,
    missing_debug_implementations,
    reason = "only the crates of noex use them"
)]

use std::cell::{Cell, OnceCell};
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Context;
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;

use crate::call::{CallError, Deadlock};
use crate::exit::ExitReason;
use crate::id::{EncodedKey, Pid};
use crate::log::Line;
use crate::mailbox::Info;
use crate::node::LocalNode;

pub const IS_BUILT: bool = cfg!(feature = "testing");

/// Whether any thread has had an explorer. Reading it is cheaper than asking the thread.
static IS_USED: AtomicBool = AtomicBool::new(false);

thread_local! {
    static EXPLORER: OnceCell<Arc<dyn Explorer>> = const { OnceCell::new() };
    /// How many tasks noex has spawned in this thread, or has reported as foreign.
    static KNOWN_TASKS: Cell<usize> = const { Cell::new(0) };
}

/// Each method is called in the task of the handler or the caller that it is about.
pub trait Explorer {
    /// A server has its process, and will run `init` or get its state.
    fn server_starts(&self, server: Server<'_>);

    /// A server of this type does not start, because another process has its name.
    fn name_is_taken(&self, server: &'static str);

    /// A process has ended. It has no `reason` if its node has crashed.
    fn process_ends(&self, pid: Pid, reason: Option<&ExitReason>);

    /// A server begins a callback. A durable one has a `stored_name`, such as `order 1`. This
    /// unwinds if the server must fail instead.
    fn handler_begins(&self, pid: Pid, stored_name: Option<String>, callback: Callback<'_>);

    /// Returns `true` if the handler that has just begun must wait. It is woken afterwards.
    fn is_paused(&self, cx: &mut Context<'_>) -> bool;

    /// A server has ended its callback, if it has begun one.
    fn handler_ends(&self, pid: Pid);

    /// The running handler has an `effect`.
    fn did(&self, effect: Effect);

    /// A message is about to be sent.
    fn sends(&self, sent: Sent<'_>);

    /// A call to this type of `server` has its reply, or an `error`.
    fn call_ends(&self, server: &'static str, error: Option<&CallError>);

    /// A cast to this type of `server` is refused.
    fn cast_fails(&self, server: &'static str, error: &CallError);

    /// A node has found calls that wait for each other.
    fn finds_deadlock(&self, deadlock: &Deadlock);

    /// A node logs an event.
    fn logs(&self, node: &LocalNode, line: &Line);

    /// The running code does something at which no fault strikes.
    fn sees(&self, seen: Seen<'_>);

    /// The running code has spawned a task that belongs to no node.
    fn spawns_foreign_task(&self);

    /// A call with an id is about to be sent. Returns a delay for it.
    fn call_begins(&self, protocol: &str) -> Option<Duration>;
}

/// A server that starts.
pub struct Server<'a> {
    pub pid: Pid,
    pub parent: Option<Pid>,
    pub node: &'a LocalNode,
    pub type_name: &'static str,
    pub protocol: &'static str,
    pub key: Option<&'a EncodedKey>,
    pub is_durable: bool,
}

/// What a server runs.
#[derive(Clone, Copy)]
pub enum Callback<'a> {
    /// That of a durable server. Another server is in `init` from its start.
    Init,
    /// It takes up a state that has moved or was stored.
    Resume,
    /// With the names of all calls of this server that take `&mut self`.
    Call(Message<'a>, &'static [&'static str]),
    Cast(Message<'a>),
    Info(&'a Info),
    Event,
    Continue,
    Terminate,
}

/// A call or a cast. Its functions run code of the user.
#[derive(Clone, Copy)]
pub struct Message<'a> {
    pub name: &'a dyn Fn() -> &'static str,
    /// Returns a text such as `Place { count: 2 }`.
    pub text: &'a dyn Fn() -> String,
}

/// A message from the view of its sender.
#[derive(Clone, Copy)]
pub enum Sent<'a> {
    /// With the type of its server, its name, and its time-out.
    Call(&'static str, &'a dyn Fn() -> &'static str, Duration),
    /// With the type of its server, and its name.
    Cast(&'static str, &'static str),
    /// A value for this group, and its text.
    Value(&'a str, &'a dyn Fn() -> String),
}

/// What a story shows besides handlers and messages. The functions may run code of the user.
#[derive(Clone, Copy)]
pub enum Seen<'a> {
    /// See [`tell`].
    Line(&'a str, &'a dyn Fn() -> String),
    UsesGroup(&'a str),
    /// The running task reads a stream that this server has attached.
    ReadsStreamOf(Pid),
    /// The running server sets up something that ends with its process, such as a "monitor".
    SetsUp(&'static str),
    Cancels(&'static str),
    /// With a function that encodes the reply.
    Reply(&'a dyn Fn() -> Option<Bytes>),
    /// The hash and the text of a request id.
    GivenId([u8; 16], &'a str),
    /// The next handler is that of the call with this id.
    CallWithId([u8; 16]),
    /// The receipt of this id answers a call.
    RepeatedId([u8; 16]),
    Undecodable(Data, &'a dyn Display),
    /// The names of a handler, and of an argument for which it has no parameter.
    DropsArgument(&'a str, &'a str),
    /// The state of this server is decoded. The function returns the paths of unknown fields.
    Loads(&'a str, &'a dyn Fn() -> Vec<String>),
}

/// What one version of a program writes, and another one reads.
#[derive(Clone, Copy)]
pub enum Data {
    State,
    Call,
    Cast,
    /// A durable message or timer.
    StoredCast,
    /// The arguments of a job.
    Job,
    Step,
    /// A finished step, which the reader may have under another name.
    StepName,
}

/// What a handler does besides sending plain messages.
pub enum Effect {
    Commits,
    Continues,
    Deletes,
    Spawns,
    /// A plain timer with this delay.
    SetsTimer(Duration),
    /// One that is only told, such as `starts checkout`.
    Other(String),
}

impl From<String> for Effect {
    fn from(text: String) -> Self {
        Self::Other(text)
    }
}

/// Sets the explorer of this thread. Later calls have no effect.
pub fn install(explorer: Arc<dyn Explorer>) {
    IS_USED.store(true, Ordering::Relaxed);
    EXPLORER.with(|own| drop(own.set(explorer)));
}

/// Passes the explorer of this thread to `tell`, if there is one.
#[inline]
pub fn with<T: Default>(tell: impl FnOnce(&dyn Explorer) -> T) -> T {
    if IS_BUILT && let Some(explorer) = current() {
        return tell(&*explorer);
    }
    T::default()
}

/// Returns `true` in a thread of a run.
#[inline]
#[must_use]
pub fn is_installed() -> bool {
    with(|_| true)
}

/// Reports an effect of the running handler.
#[inline]
pub fn did<E: Into<Effect>>(effect: impl FnOnce() -> E) {
    with(|explorer| explorer.did(effect().into()));
}

/// See [`Explorer::sees`].
#[inline]
pub fn sees(seen: Seen<'_>) {
    with(|explorer| explorer.sees(seen));
}

/// Adds a line of the running server or task to the story. `action` is its `text` without values, and
/// is compared between runs.
#[inline]
pub fn tell(action: &str, text: impl Fn() -> String) {
    sees(Seen::Line(action, &text));
}

/// Like [`tell`], for a value or a member of a `group`.
#[inline]
pub fn tell_of_group(group: &str, action: &str, value: &dyn Fn() -> String) {
    if is_installed() {
        sees(Seen::UsesGroup(group));
        let action = format!("{action} {group:?}");
        tell(&action, || match value() {
            value if value.is_empty() => action.clone(),
            value => format!("{action}: {value}"),
        });
    }
}

/// Reports that this node can't decode `data`.
#[inline]
pub fn cannot_decode(data: Data, error: &dyn Display) {
    sees(Seen::Undecodable(data, error));
}

/// Reports a plain timer of the running handler.
#[inline]
pub fn sets_timer(delay: Duration) {
    did(|| Effect::SetsTimer(delay));
}

/// See [`Explorer::is_paused`].
#[inline]
pub fn is_paused(cx: &mut Context<'_>) -> bool {
    with(|explorer| explorer.is_paused(cx))
}

/// Returns the explorer of this thread.
#[inline]
#[must_use]
pub fn current() -> Option<Arc<dyn Explorer>> {
    if IS_BUILT && IS_USED.load(Ordering::Relaxed) {
        of_thread()
    } else {
        None
    }
}

#[cold]
fn of_thread() -> Option<Arc<dyn Explorer>> {
    // Access fails while the thread exits.
    EXPLORER.try_with(|own| own.get().cloned()).ok()?
}

#[inline]
pub(crate) fn count_own_task() {
    with(|_| KNOWN_TASKS.set(KNOWN_TASKS.get() + 1));
}

/// Notices `tokio::spawn`, for which tokio has no hook. A run has one thread, so no task ends during
/// a poll, and each further task of the runtime was spawned by the code that is polled.
pub(crate) struct ForeignTasks(Option<usize>);

impl ForeignTasks {
    #[inline]
    pub(crate) fn before_poll() -> Self {
        Self(with(|_| unknown_tasks()))
    }

    #[inline]
    pub(crate) fn after_poll(self) {
        if let Some(before) = self.0
            && let Some(after) = unknown_tasks()
            && let count @ 1.. = after.wrapping_sub(before).cast_signed()
        {
            KNOWN_TASKS.set(KNOWN_TASKS.get() + count.cast_unsigned());
            with(|explorer| explorer.spawns_foreign_task());
        }
    }
}

/// Only the difference of two results has a meaning.
fn unknown_tasks() -> Option<usize> {
    let alive = Handle::try_current().ok()?.metrics().num_alive_tasks();
    Some(alive.wrapping_sub(KNOWN_TASKS.get()))
}
