//! The current node and process of the code that runs on a thread.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::AnyProcess;
use super::contained::drop_and_log;
use super::entered::Entered;
use crate::call::{CallError, LocalReplier, RemoteReplier};
use crate::explorer::ForeignTasks;
use crate::id::{Creation, EncodedKey, Pid};
use crate::node::{LocalNode, node_of_runtime_or_default};
use crate::panic::Clear;

/// A call that was left without a reply, because its reply handle was dropped.
#[derive(Debug)]
pub(crate) enum Unanswered {
    Local(LocalReplier),
    Remote(RemoteReplier),
    /// A call that fails with this error, whatever becomes of its process.
    WithError(Box<(Self, CallError)>),
}

impl Unanswered {
    pub(crate) fn fail(self, error: CallError) {
        match self {
            Self::Local(replier) => replier.fail(error),
            Self::Remote(remote) => remote.fail(error),
            Self::WithError(parts) => {
                let (call, own_error) = *parts;
                call.fail(own_error);
            }
        }
    }

    /// Returns the node of the caller, unless the call was never encoded.
    pub(super) fn remote_node(&self) -> Option<Creation> {
        match self {
            Self::Local(_) => None,
            Self::Remote(remote) => Some(remote.address().node),
            Self::WithError(parts) => parts.0.remote_node(),
        }
    }
}

/// What the running code belongs to: a process, only a node, or neither.
#[derive(Debug, Default)]
pub(crate) enum Scope {
    #[default]
    None,
    Node(LocalNode),
    Process(Arc<dyn AnyProcess>),
    /// Like `Node`, for the nodes that the program has [entered](LocalNode::enter).
    Entered(Box<Entered>),
}

#[derive(Debug)]
struct Current {
    scope: Scope,
    /// Reply handles that were dropped without a reply by the processes that are being polled.
    /// Polls can be nested, and the handles from the innermost poll come last.
    unanswered: Vec<Unanswered>,
}

thread_local! {
    static CURRENT: RefCell<Current> = const {
        RefCell::new(Current { scope: Scope::None, unanswered: Vec::new() })
    };
    /// Collects the calls in a message while it is dropped instead of being delivered.
    static UNDELIVERED: RefCell<Option<Vec<Unanswered>>> = const { RefCell::new(None) };
    /// The start of the current time slice: the time of the first clock check in the current poll
    /// of a process.
    static SLICE_BEGAN: Cell<Option<Duration>> = const { Cell::new(None) };
    static BOUND: RefCell<Option<Arc<OnceLock<LocalNode>>>> = const { RefCell::new(None) };
}

impl Scope {
    /// Makes this the current scope of the thread until the guard is dropped.
    pub(crate) fn enter(&mut self) -> ScopeGuard<'_> {
        self.swap();
        ScopeGuard(self)
    }

    /// Swaps this scope with the current one of the thread. Returns the number of reply handles in
    /// `unanswered`.
    #[inline]
    fn swap(&mut self) -> usize {
        if matches!(self, Self::Entered(_)) {
            Entered::prune(self);
        }
        CURRENT.with_borrow_mut(|current| {
            std::mem::swap(&mut current.scope, self);
            current.unanswered.len()
        })
    }

    /// Runs `work` in this scope. Also returns the reply handles that `work` dropped without a
    /// reply. A node that `work` leaves entered is left, so that a process stays itself.
    #[inline]
    pub(crate) fn run<T>(&mut self, work: impl FnOnce() -> T) -> (T, Option<Vec<Unanswered>>) {
        let before = self.swap();
        let tasks = ForeignTasks::before_poll();
        let done = work();
        tasks.after_poll();
        let after = self.swap();
        if matches!(self, Self::Entered(_)) {
            Entered::leave_all(self);
        }
        if after <= before {
            return (done, None);
        }
        (done, Some(unanswered_from(before)))
    }
}

fn unanswered_from(index: usize) -> Vec<Unanswered> {
    CURRENT.with_borrow_mut(|current| current.unanswered.split_off(index))
}

/// Restores the previous scope when it is dropped, also during a panic.
pub(crate) struct ScopeGuard<'a>(&'a mut Scope);

impl Drop for ScopeGuard<'_> {
    fn drop(&mut self) {
        self.0.swap();
    }
}

/// Fails a call because its reply handle was dropped. Inside a process, the call only fails when
/// the process receives its next message or the current poll is over, because the error depends on
/// whether the process ends.
pub(crate) fn fail_unanswered(call: Unanswered) {
    // Access fails while the thread exits.
    if UNDELIVERED.try_with(|calls| calls.borrow().is_some()) == Ok(true) {
        UNDELIVERED.with_borrow_mut(|calls| calls.get_or_insert_default().push(call));
    } else if current_pid().is_none() {
        call.fail(CallError::ReplyDropped);
    } else {
        CURRENT.with_borrow_mut(|current| {
            if let Scope::Process(process) = &current.scope {
                process.mailbox().header.set_unanswered();
            }
            current.unanswered.push(call);
        });
    }
}

/// Chooses the `error` of one call whose reply handle the current process has dropped.
pub(crate) fn set_unanswered_error(is_selected: impl Fn(&Unanswered) -> bool, error: CallError) {
    CURRENT.with_borrow_mut(|Current { unanswered, .. }| {
        if let Some(index) = unanswered.iter().position(is_selected) {
            let call = unanswered.remove(index);
            unanswered.insert(index, Unanswered::WithError(Box::new((call, error))));
        }
    });
}

/// Takes the reply handles that the current process has dropped since its last receive.
pub(super) fn take_unanswered() -> Vec<Unanswered> {
    CURRENT.with_borrow_mut(|current| std::mem::take(&mut current.unanswered))
}

/// Drops a message that doesn't fit into a mailbox. Its calls fail with [`CallError::Full`].
pub(crate) fn discard<T>(message: T) {
    let calls = calls_in(&mut Some(message), type_name::<T>());
    fail_all(calls, &CallError::Full);
}

/// Drops a message that can't be delivered, and fails its calls with `error`. Unless the message is
/// a call with a single reply handle, its handles are forwarded ones.
pub fn refuse<T>(message: T, is_call: bool, error: &CallError) {
    let calls = calls_in(&mut Some(message), type_name::<T>());
    fail_refused(calls, is_call, error);
}

fn fail_refused(calls: Vec<Unanswered>, is_call: bool, error: &CallError) {
    match calls.len() {
        1 if is_call => fail_all(calls, error),
        _ => fail_all(calls, &error.clone().forwarded()),
    }
}

#[cold]
pub(super) fn fail_all(calls: Vec<Unanswered>, error: &CallError) {
    for call in calls {
        call.fail(error.clone());
    }
}

/// Drops a message, and returns the calls that its reply handles would have answered.
fn calls_in(message: &mut dyn Clear, type_name: &str) -> Vec<Unanswered> {
    let outer = UNDELIVERED.replace(Some(Vec::new()));
    drop_and_log(message, type_name);
    UNDELIVERED.replace(outer).unwrap_or_default()
}

/// Begins a new time slice, because the runtime polls a process.
#[inline]
pub(super) fn begin_time_slice() {
    SLICE_BEGAN.set(None);
}

/// Returns the time at which the time slice of the current process began. This is the time of its
/// first check of the clock.
pub(super) fn time_slice_began(now: Duration) -> Duration {
    let began = SLICE_BEGAN.get().unwrap_or(now);
    SLICE_BEGAN.set(Some(began));
    began
}

/// Returns the process that the running code belongs to, if any.
#[must_use]
pub fn current_pid() -> Option<Pid> {
    with_current_process(|process| Some(process.pid()))
}

/// Returns the type of the server that the running code belongs to, if any.
#[must_use]
pub fn current_server() -> Option<&'static str> {
    with_current_process(|process| process.origin().process_type().server_type())
}

/// Returns the key of the process that the running code belongs to, if any.
#[doc(hidden)]
#[must_use]
pub fn current_key() -> Option<EncodedKey> {
    with_current_process(|process| process.key().cloned())
}

/// Returns the process that the running code belongs to, if any.
pub(crate) fn current_process() -> Option<Arc<dyn AnyProcess>> {
    CURRENT
        .try_with(|current| match &current.borrow().scope {
            Scope::Process(process) => Some(Arc::clone(process)),
            Scope::Node(_) | Scope::Entered(_) | Scope::None => None,
        })
        .unwrap_or_default()
}

/// Lends the process that the running code belongs to, if any, to `look`.
#[inline]
fn with_current_process<T>(look: impl FnOnce(&dyn AnyProcess) -> Option<T>) -> Option<T> {
    // Access fails while the thread exits. This function can still be called then, by the
    // destructors of reply handles and futures.
    CURRENT
        .try_with(|current| match &current.borrow().scope {
            Scope::Process(process) => look(&**process),
            Scope::Node(_) | Scope::Entered(_) | Scope::None => None,
        })
        .unwrap_or_default()
}

/// Returns `true` if a mailbox belongs to the current process. `header_addr` is the address of the
/// mailbox's header, which identifies the mailbox.
pub(crate) fn is_mailbox_of_current_process(header_addr: usize) -> bool {
    let own_addr =
        with_current_process(|process| Some(std::ptr::from_ref(process.mailbox().header).addr()));
    own_addr == Some(header_addr)
}

/// Returns `true` if the running code belongs to `pid`, or to one of its tasks or linked children.
pub(crate) fn is_current_process_or_its_child(pid: Pid) -> bool {
    let is_related = |process: &dyn AnyProcess| Some(process.header().is_or_is_child_of(pid));
    with_current_process(is_related) == Some(true)
}

/// Like [`is_mailbox_of_current_process`], if that process has a parent.
pub(crate) fn is_mailbox_of_current_child(header_addr: usize) -> bool {
    is_mailbox_of_current_process(header_addr)
        && with_current_process(|process| Some(process.is_root())) == Some(false)
}

/// Returns the address of the current process, or 0 if there is none. This is cheaper than getting
/// its pid.
#[inline]
pub(crate) fn current_process_addr() -> usize {
    CURRENT
        .try_with(|current| match &current.borrow().scope {
            Scope::Process(process) => Arc::as_ptr(process).cast::<()>().addr(),
            Scope::Node(_) | Scope::Entered(_) | Scope::None => 0,
        })
        .unwrap_or_default()
}

pub(crate) fn current_node() -> Option<LocalNode> {
    let entered = CURRENT.try_with(|current| match &current.borrow().scope {
        Scope::Process(process) => Some(process.node().clone_for_thread()),
        Scope::Node(node) => Some(node.clone_for_thread()),
        Scope::Entered(entered) => Some(entered.node().clone_for_thread()),
        Scope::None => None,
    });
    let bound = || {
        BOUND.try_with(|bound| {
            bound
                .borrow()
                .as_ref()?
                .get()
                .map(LocalNode::clone_for_thread)
        })
    };
    entered
        .unwrap_or_default()
        .or_else(|| bound().unwrap_or_default())
        .or_else(node_of_runtime_or_default)
}

/// Lends the node that was entered or is bound to this thread to `look`, which must not enter a scope.
#[inline]
pub(crate) fn with_current_node<T>(look: impl Fn(&LocalNode) -> Option<T>) -> Option<T> {
    let seen = CURRENT.try_with(|current| match &current.borrow().scope {
        Scope::Process(process) => Ok(look(process.node())),
        Scope::Node(node) => Ok(look(node)),
        Scope::Entered(entered) => Ok(look(entered.node())),
        Scope::None => BOUND.try_with(|bound| look(bound.borrow().as_ref()?.get()?)),
    });
    seen.ok()?.ok()?
}

/// Returns `true` if `node` was entered or is bound to this thread, so that [`current_node`]
/// returns it. Cheaper than that function, because it changes no reference count.
#[inline]
pub(crate) fn is_current_node(node: &LocalNode) -> bool {
    with_current_node(|current| Some(current.is(node))) == Some(true)
}

/// Returns `true` if the running code and `target` belong to different nodes of a simulated network.
/// The code must then not use the processes of `target` directly, although it could.
#[doc(hidden)]
#[must_use]
#[inline]
pub fn is_across_test_network<'a>(target: impl FnOnce() -> &'a LocalNode) -> bool {
    if !cfg!(feature = "testing") {
        return false;
    }
    let target = target();
    let is_simulated = |node: &LocalNode| node.test_control().is_simulated();
    let is_other = |node: &LocalNode| node.creation() != target.creation() && is_simulated(node);
    let check = |scope: &Scope| match scope {
        Scope::Process(process) => is_other(process.node()),
        Scope::Node(node) => is_other(node),
        Scope::Entered(entered) => is_other(entered.node()),
        // A killed node would neither answer a call nor let it time out.
        Scope::None => target.test_control().is_killed(),
    };
    is_simulated(target) && CURRENT.try_with(|current| check(&current.borrow().scope)) == Ok(true)
}

/// Binds this thread to the node in `cell`. `cell` may be filled later.
pub(crate) fn bind_thread(cell: Arc<OnceLock<LocalNode>>) {
    BOUND.with_borrow_mut(|bound| *bound = Some(cell));
}

/// Lets `change` change the current scope. Returns `None` while the thread exits.
pub(super) fn change_scope<T>(change: impl FnOnce(&mut Scope) -> T) -> Option<T> {
    // The scope is taken out, because dropping a node can run code that reads the scope.
    let take = |current: &RefCell<Current>| std::mem::take(&mut current.borrow_mut().scope);
    let mut scope = CURRENT.try_with(take).ok()?;
    let changed = change(&mut scope);
    CURRENT.with_borrow_mut(|current| std::mem::swap(&mut current.scope, &mut scope));
    Some(changed)
}

/// Restores the previous scope when it is dropped. Created by `LocalNode::enter_block`.
#[doc(hidden)]
#[derive(Debug)]
pub struct BlockGuard {
    before: Scope,
    _not_send: PhantomData<*const ()>,
}

impl BlockGuard {
    pub(crate) fn new(node: LocalNode) -> Self {
        let mut before = Scope::Node(node);
        before.swap();
        Self {
            before,
            _not_send: PhantomData,
        }
    }
}

impl Drop for BlockGuard {
    fn drop(&mut self) {
        self.before.swap();
    }
}
