//! `SharedTask`: lets the thread of a blocking server poll the task of its process.
//!
//! After a callback, the thread needs the next message. Waking the task to fetch it would cost two
//! thread switches for each message, so the thread polls the task itself. There is still only one
//! message loop, and messages leave the mailbox one at a time. The task is not locked during a
//! callback, so the runtime can end the process while a callback hangs.

use std::cell::RefCell;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use super::AnyProcess;
use super::run::AnyTask;

thread_local! {
    /// The shared task whose initialization is being polled.
    static STARTING: RefCell<Option<Arc<Mutex<State>>>> = const { RefCell::new(None) };
}

/// The task of a process that was started with [`Launch::share`](super::Launch::share). The task
/// itself must not poll or wake this handle, because it is locked while it runs.
pub struct SharedTask(Arc<Mutex<State>>);

struct State {
    /// `None` after the process has ended.
    task: Option<Pin<Box<dyn AnyTask>>>,
    /// The waker from the runtime. Before its first poll, the task needs no wake-up.
    waker: Option<Waker>,
    /// Whether only the runtime may poll the task, because a test can freeze or kill its node.
    is_simulated: bool,
}

impl SharedTask {
    /// Returns the task whose initialization is running, if that task is shared.
    #[must_use]
    pub fn starting() -> Option<Self> {
        STARTING.with_borrow(Clone::clone).map(Self)
    }

    /// Has the effect of [`wake`](Self::wake), but polls the task on this thread if possible. The
    /// thread must have entered the node's runtime.
    pub fn poll_here(&self) {
        let state = &mut *self.0.lock();
        let (Some(task), Some(waker)) = (&mut state.task, &state.waker) else {
            return;
        };
        // The timeout of a start is checked outside of this task.
        if state.is_simulated || task.is_starting() {
            waker.wake_by_ref();
        } else if (task.as_mut().poll(&mut Context::from_waker(waker))).is_ready() {
            state.task = None;
            waker.wake_by_ref();
        }
    }

    /// Makes the runtime poll the task.
    pub fn wake(&self) {
        let waker = self.0.lock().waker.clone();
        if let Some(waker) = waker {
            super::wake(waker);
        }
    }
}

impl fmt::Debug for SharedTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedTask")
    }
}

/// The runtime's side of a [`SharedTask`]. Dropping it drops the task.
pub(super) struct TaskOwner {
    state: Arc<Mutex<State>>,
    /// `None` once a poll has found that the process has ended.
    process: Option<Arc<dyn AnyProcess>>,
}

impl TaskOwner {
    pub(super) fn new(task: Pin<Box<dyn AnyTask>>) -> Self {
        let process = task.process().cloned();
        let is_simulated = process
            .as_ref()
            .is_some_and(|process| process.node().test_control().is_simulated());
        let state = Arc::new(Mutex::new(State {
            task: Some(task),
            waker: None,
            is_simulated,
        }));
        Self { state, process }
    }

    /// Polls the task, or only its initialization if there is no `waker` yet.
    fn step(&mut self, waker: Option<&Waker>) -> Poll<()> {
        let state = &mut *self.state.lock();
        if state.waker.is_none() {
            // A task of tokio always has the same waker.
            state.waker = waker.cloned();
        }

        if let Some(task) = &mut state.task {
            // An initialization can start another process. The task catches all panics.
            let outer = STARTING.replace(task.is_starting().then(|| Arc::clone(&self.state)));
            let polled = match waker {
                Some(waker) => task.as_mut().poll(&mut Context::from_waker(waker)),
                None => task.as_mut().poll_start(),
            };
            STARTING.set(outer);
            if polled.is_pending() {
                return Poll::Pending;
            }
        }
        state.task = None;
        self.process = None;
        Poll::Ready(())
    }
}

impl Future for TaskOwner {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.step(Some(cx.waker()))
    }
}

impl AnyTask for TaskOwner {
    fn process(&self) -> Option<&Arc<dyn AnyProcess>> {
        self.process.as_ref()
    }

    fn is_starting(&self) -> bool {
        let state = self.state.lock();
        state.task.as_ref().is_some_and(|task| task.is_starting())
    }

    fn poll_start(mut self: Pin<&mut Self>) -> Poll<()> {
        self.step(None)
    }
}

impl Drop for TaskOwner {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        state.waker = None;
        let task = state.task.take();
        drop(state);
        drop(task);
    }
}
