//! `Effects`: the outgoing replies, casts and signals of a process, which are held back until
//! they are released.
//!
//! The owner of the `Effects` numbers the versions of the process's state. It seals the effects of a
//! handler with a version, and releases that version when its effects may be seen.
//!
//! ```text
//!   hold ──► current ── seal(version) ──► queue ── release(version) ──► sent, in order
//!                                                                    └─► delayed casts
//! ```
//!
//! Replies, casts, exit signals and timers check [`are_held`]. For all other code, this check of a
//! thread-local flag is the only cost. This module is not part of the public API.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::{fmt, mem};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::call::{CallGuard, ReplyAddress};
use crate::process::{
    AnyProcess, Contained, Process, Scope, Unanswered, catch, current_pid, fail_after_end,
    fail_unanswered, set_unanswered_error, wake,
};
use crate::{CallError, ExitReason, task, trace};

/// The limit on effects (such as replies and casts) that are waiting to be sent. At this limit, the
/// server stops taking messages until some of them have been sent.
const QUEUED_MAX: usize = 1_024;

/// The number of effects that one handler can hold before its further casts are refused.
const CURRENT_MAX: usize = 65_536;

/// What a handler has replied to the call of [`Effects::copy_reply`].
#[derive(Debug)]
#[expect(
    clippy::exhaustive_enums,
    reason = "noex-gen-server handles each variant"
)]
pub enum CopiedReply {
    /// The encoded reply or the error that the caller gets.
    Sent(Result<Bytes, CallError>),
    /// The reply can't be encoded, is too large, or could not be decoded again.
    Unencodable(CallError),
}

/// The maximum size of the encoded reply in a [`CopiedReply`], which is stored.
pub(crate) const COPIED_REPLY_SIZE_MAX: usize = 256 << 10;

/// A future that sends a cast. It may have to wait, but only for a limited time.
type Cast = Contained<Pin<Box<dyn Future<Output = ()> + Send>>>;

enum Effect {
    Cast(Cast),
    Other(Contained<Box<dyn FnOnce() + Send>>),
    /// See [`notify`].
    Notice(Contained<Box<dyn FnOnce() + Send>>),
}

thread_local! {
    static ARE_HELD: Cell<bool> = const { Cell::new(false) };
    static CURRENT: RefCell<Option<Arc<Effects>>> = const { RefCell::new(None) };
}

/// Returns `true` if the running code must [`hold`] its effects.
#[inline]
#[must_use]
pub fn are_held() -> bool {
    ARE_HELD.get()
}

/// Holds back an effect of the current handler until it is released. Must only be called if
/// [`are_held`] returns `true`.
pub fn hold(send: Box<dyn FnOnce() + Send>) {
    let send = Contained::new(send);
    with_current(|effects| effects.state.lock().current.push(Effect::Other(send)));
}

/// Like [`hold`], for code that only observes the release. It does not count as [`Effects::held`].
pub fn notify(notice: Box<dyn FnOnce() + Send>) {
    let notice = Effect::Notice(Contained::new(notice));
    with_current(|effects| effects.state.lock().current.push(notice));
}

/// Like [`hold`] if effects [`are_held`]. Otherwise runs `send` at once.
pub fn hold_or_run(send: impl FnOnce() + Send + 'static) {
    if are_held() {
        hold(Box::new(send));
    } else {
        send();
    }
}

/// Like [`hold`], for a cast. If sending the cast has to wait, later casts and calls wait too, but
/// replies don't.
pub fn hold_cast(send: Pin<Box<dyn Future<Output = ()> + Send>>) {
    let send = Contained::new(send);
    with_current(|effects| effects.state.lock().current.push(Effect::Cast(send)));
}

/// Returns `true` if the cast whose future has this address is among the effects of the current
/// handler, so that the handler would wait for it in vain. Must only be called if [`are_held`]
/// returns `true`.
#[must_use]
pub fn is_held_by_current(address: usize) -> bool {
    let is_wanted = |effect: &Effect| match effect {
        Effect::Cast(cast) => std::ptr::from_ref(&***cast).addr() == address,
        Effect::Other(_) | Effect::Notice(_) => false,
    };
    with_current(|effects| effects.state.lock().current.iter().any(is_wanted))
}

/// Returns `true` if the current handler may hold another cast. Must only be called if [`are_held`]
/// returns `true`.
#[must_use]
pub fn has_room() -> bool {
    with_current(|effects| effects.state.lock().current.len() < CURRENT_MAX)
}

/// Waits until the effects of earlier handlers are sent, so that a call does not overtake them.
#[inline]
pub fn poll_earlier(cx: &Context<'_>) -> Poll<()> {
    #[cold]
    fn poll(cx: &Context<'_>) -> Poll<()> {
        with_current(|effects| effects.poll_sent(cx))
    }
    if are_held() {
        poll(cx)
    } else {
        Poll::Ready(())
    }
}

/// Runs `work`, and sends its effects at once instead of holding them. For noex's own code that
/// runs within a handler.
#[inline]
pub fn immediately<T>(work: impl FnOnce() -> T) -> T {
    let _restore = RestoreFlag(ARE_HELD.replace(false));
    work()
}

/// Runs `work`, and discards the effects that it holds.
#[inline]
pub fn discarding<T>(work: impl FnOnce() -> T) -> T {
    let before = held_count();
    let done = work();
    if let Some(before) = before {
        discard_from(before);
    }
    done
}

/// Returns the number of effects that the current handler has, if they are held.
#[inline]
fn held_count() -> Option<usize> {
    #[inline(never)]
    fn count() -> usize {
        with_current(|effects| effects.state.lock().current.len())
    }
    if are_held() { Some(count()) } else { None }
}

fn discard_from(index: usize) {
    // The destructors run without the lock.
    let discarded = with_current(|effects| effects.state.lock().current.split_off(index));
    drop(discarded);
}

/// Returns the call of [`Effects::copy_reply`]. Must only be called if [`are_held`] returns `true`.
pub(crate) fn copied_call() -> Option<ReplyAddress> {
    with_current(|effects| {
        if !effects.is_copying.load(Ordering::Relaxed) {
            return None;
        }
        Some(effects.state.lock().copied.as_ref()?.call)
    })
}

/// Records the reply to the [`copied_call`].
pub(crate) fn set_copied_reply(reply: CopiedReply) {
    with_current(|effects| {
        if let Some(copied) = &mut effects.state.lock().copied {
            copied.reply = Some(reply);
        }
    });
}

/// Returns the text that was passed to [`Effects::new`]. Must only be called if [`are_held`] returns
/// `true`.
pub(crate) fn unreleased_text() -> &'static str {
    with_current(|effects| effects.unreleased_text)
}

fn with_current<T>(work: impl FnOnce(&Effects) -> T) -> T {
    CURRENT.with_borrow(|effects| work(effects.as_ref().expect("effects are held")))
}

/// The effects (such as replies and casts) that one process holds back until they are released.
/// They can outlive the process while they wait for that. Calls that are still unanswered
/// when this value is dropped fail with [`CallError::Exited`].
pub struct Effects {
    process: Arc<dyn AnyProcess>,
    unreleased_text: &'static str,
    state: Mutex<State>,
    /// Whether `copied` is set, so that other replies need no lock for it.
    is_copying: AtomicBool,
}

#[derive(Default)]
struct State {
    /// The effects of the handler that is running.
    current: Vec<Effect>,
    /// The effects of earlier handlers, each with the version of the state that it waits for.
    queue: VecDeque<(u64, Effect)>,
    /// The latest version that was passed to `seal`.
    sealed: u64,
    /// The latest version that was passed to `release`.
    released: u64,
    /// Whether a thread is sending effects. Only one thread sends at a time, which keeps them in
    /// order.
    is_sending: bool,
    /// The casts that are queued after a cast that has to wait. `None` if no cast is waiting.
    delayed: Option<VecDeque<Cast>>,
    waiters: Vec<Waker>,
    copied: Option<Box<CopiedCall>>,
    /// The last call that has arrived encoded.
    encoded_call: Option<ReplyAddress>,
    /// Why the sealed versions will not be released.
    refusal: Option<Box<ExitReason>>,
}

/// The call of [`Effects::copy_reply`], and its reply.
struct CopiedCall {
    call: ReplyAddress,
    reply: Option<CopiedReply>,
}

impl Effects {
    /// Creates an empty list of effects. `unreleased_text` is the text of the error with which held
    /// replies fail if their version is neither released nor refused.
    pub fn new<M: Send + 'static>(
        process: Arc<Process<M>>,
        unreleased_text: &'static str,
    ) -> Arc<Self> {
        Self::of_any(process, unreleased_text)
    }

    fn of_any(process: Arc<dyn AnyProcess>, unreleased_text: &'static str) -> Arc<Self> {
        Arc::new(Self {
            process,
            unreleased_text,
            state: Mutex::default(),
            is_copying: AtomicBool::new(false),
        })
    }

    /// Runs `future`, and holds back the replies, casts and other effects that it produces.
    pub fn holding<F: Future + ?Sized>(
        self: &Arc<Self>,
        future: Pin<Box<F>>,
    ) -> impl Future<Output = F::Output> + use<F> {
        Holding {
            effects: Arc::clone(self),
            future: Some(future),
        }
    }

    /// Queues the effects of the current handler. They are sent as soon as `version` of the state
    /// is released.
    pub fn seal(self: &Arc<Self>, version: u64) {
        self.change(|state| {
            state.sealed = version;
            let effects = state.current.drain(..);
            state.queue.extend(effects.map(|effect| (version, effect)));
        });
    }

    /// Sends the effects that wait for `version` of the state, or for an earlier one.
    pub fn release(self: &Arc<Self>, version: u64) {
        self.change(|state| state.released = version);
    }

    /// Records that the sealed versions will not be released. Their replies fail with `reason`.
    pub fn refused(&self, reason: ExitReason) {
        self.state.lock().refusal = Some(Box::new(reason));
    }

    /// Keeps a copy of the reply to `call` when the handler sends it. `None` ends that.
    pub fn copy_reply(&self, call: Option<ReplyAddress>) {
        self.state.lock().copied = call.map(|call| Box::new(CopiedCall { call, reply: None }));
        self.is_copying.store(call.is_some(), Ordering::Relaxed);
    }

    /// Takes the copy, if the reply has been sent.
    pub fn take_copied_reply(&self) -> Option<CopiedReply> {
        self.state.lock().copied.as_mut()?.reply.take()
    }

    /// Returns the number of effects that the current handler has held since the last `seal`.
    pub fn held(&self) -> usize {
        let is_effect = |effect: &&Effect| !matches!(effect, Effect::Notice(_));
        self.state.lock().current.iter().filter(is_effect).count()
    }

    /// Drops the effects of the current handler, because it has failed.
    pub fn discard(&self) {
        let current = mem::take(&mut self.state.lock().current);
        drop(current);
    }

    /// Records that the next handler is that of an encoded call.
    pub fn set_encoded_call(&self, call: Option<ReplyAddress>) {
        self.state.lock().encoded_call = call;
    }

    /// Like [`discard`](Self::discard), and the handler's own call gets `error` instead of the exit
    /// reason. That is the call of `guard`, or else the last encoded one.
    pub fn discard_call(&self, guard: Option<CallGuard>, error: CallError) {
        self.discard();
        let encoded_call = self.state.lock().encoded_call;
        let is_own = |call: &Unanswered| match (call, guard) {
            (Unanswered::Local(replier), Some(guard)) => guard.waits_for(replier),
            (Unanswered::Remote(remote), None) => Some(remote.address()) == encoded_call,
            (Unanswered::Local(_) | Unanswered::Remote(_) | Unanswered::WithError(_), _) => false,
        };
        set_unanswered_error(is_own, error);
    }

    /// Waits until all versions passed to `seal` are released, and their effects are sent.
    pub fn poll_sent(&self, cx: &Context<'_>) -> Poll<()> {
        ready!(self.poll_released(cx));
        self.poll_until(cx, |state| state.delayed.is_none())
    }

    /// Like [`poll_sent`](Self::poll_sent), but does not wait for delayed casts.
    pub fn poll_released(&self, cx: &Context<'_>) -> Poll<()> {
        self.poll_until(cx, |state| {
            state.released >= state.sealed && !state.is_sending
        })
    }

    /// Waits until the server may take its next message.
    pub fn poll_room(&self, cx: &Context<'_>) -> Poll<()> {
        self.poll_until(cx, |state| {
            let delayed = state.delayed.as_ref().map_or(0, VecDeque::len);
            state.queue.len() + delayed < QUEUED_MAX
        })
    }

    fn poll_until(&self, cx: &Context<'_>, is_ready: fn(&State) -> bool) -> Poll<()> {
        let mut state = self.state.lock();
        if is_ready(&state) {
            return Poll::Ready(());
        }
        if !state
            .waiters
            .iter()
            .any(|waiter| waiter.will_wake(cx.waker()))
        {
            state.waiters.push(cx.waker().clone());
        }
        Poll::Pending
    }

    fn change(self: &Arc<Self>, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        if !mem::replace(&mut state.is_sending, true) {
            drop(state);
            self.send_all();
        }
    }

    fn enter(self: &Arc<Self>) -> (RestoreFlag, RestoreCurrent) {
        let before = CURRENT.replace(Some(Arc::clone(self)));
        (RestoreFlag(ARE_HELD.replace(true)), RestoreCurrent(before))
    }

    fn send_all(self: &Arc<Self>) {
        while let Some(effect) = self.next_due() {
            match effect {
                Effect::Cast(cast) => self.send_cast(cast),
                Effect::Other(send) | Effect::Notice(send) => {
                    self.as_process(send.into_inner());
                }
            }
        }
    }

    fn send_cast(self: &Arc<Self>, mut cast: Cast) {
        if let Some(delayed) = &mut self.state.lock().delayed {
            return delayed.push_back(cast);
        }
        if self
            .poll_cast(&mut cast, &mut Context::from_waker(Waker::noop()))
            .is_ready()
        {
            return;
        }
        self.state.lock().delayed = Some([cast].into());
        let this = Arc::clone(self);
        // `poll_cast` catches each panic.
        drop(task::spawn(self.process.node(), async move {
            while let Some(mut cast) = this.next_delayed() {
                poll_fn(|cx| this.poll_cast(&mut cast, cx)).await;
            }
        }));
    }

    fn next_delayed(self: &Arc<Self>) -> Option<Cast> {
        let mut next = None;
        self.change(|state| {
            next = state.delayed.as_mut().and_then(VecDeque::pop_front);
            if next.is_none() {
                state.delayed = None;
            }
        });
        next
    }

    fn next_due(&self) -> Option<Effect> {
        let mut state = self.state.lock();
        let released = state.released;
        let next = state
            .queue
            .pop_front_if(|(version, _)| *version <= released);
        if next.is_none() {
            state.is_sending = false;
            let waiters = mem::take(&mut state.waiters);
            drop(state);
            waiters.into_iter().for_each(wake);
        }
        next.map(|(_, effect)| effect)
    }

    fn poll_cast(&self, cast: &mut Cast, cx: &mut Context<'_>) -> Poll<()> {
        self.as_process(|| cast.as_mut().poll(cx))
            .unwrap_or(Poll::Ready(()))
    }

    /// Runs `work` with the process as the sender, and fails the calls whose reply handle it drops.
    /// Returns `None` if the destructor of a message panics.
    fn as_process<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        let (result, unanswered) = self.run_in_scope(work);
        for call in unanswered {
            call.fail(CallError::ReplyDropped);
        }
        result
    }

    /// Like [`as_process`](Self::as_process), but returns the calls instead of failing them.
    fn run_in_scope<T>(&self, work: impl FnOnce() -> T) -> (Option<T>, Vec<Unanswered>) {
        let mut scope = Scope::Process(Arc::clone(&self.process));
        // A later handler can send the effects of earlier ones, which have their own traces.
        let (result, unanswered) = scope.run(|| catch(|| trace::outside(|| immediately(work))));
        (result.ok(), unanswered.unwrap_or_default())
    }
}

impl Drop for Effects {
    fn drop(&mut self) {
        let mut state = mem::take(self.state.get_mut());
        if !state.current.is_empty() || !state.queue.is_empty() {
            let reason = match state.refusal.take() {
                Some(reason) => *reason,
                None => ExitReason::error(self.unreleased_text),
            };
            let (_, calls) = self.run_in_scope(|| drop(state));
            let pid = self.process.pid();
            if !self.process.node().is_alive(pid) {
                return fail_after_end(&self.process, calls, &reason);
            }
            for call in calls {
                let error = CallError::Exited(reason.clone());
                if current_pid() == Some(pid) {
                    // The process is ending, and fails the call when its names are free.
                    fail_unanswered(Unanswered::WithError(Box::new((call, error))));
                } else {
                    call.fail(error);
                }
            }
        }
    }
}

impl fmt::Debug for Effects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Effects({})", self.process.pid())
    }
}

/// A future that holds back the effects of the inner future, including those of its destructors.
struct Holding<F: ?Sized> {
    effects: Arc<Effects>,
    future: Option<Pin<Box<F>>>,
}

impl<F: Future + ?Sized> Future for Holding<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let _held = self.effects.enter();
        self.future
            .as_mut()
            .expect("only `drop` takes it")
            .as_mut()
            .poll(cx)
    }
}

impl<F: ?Sized> Drop for Holding<F> {
    fn drop(&mut self) {
        let _held = self.effects.enter();
        self.future = None;
    }
}

struct RestoreFlag(bool);

impl Drop for RestoreFlag {
    #[inline]
    fn drop(&mut self) {
        ARE_HELD.set(self.0);
    }
}

struct RestoreCurrent(Option<Arc<Effects>>);

impl Drop for RestoreCurrent {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}
