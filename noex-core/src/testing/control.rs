//! `TestControl`: lets a test stop the tasks of a node, and replaces its wall clock.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use parking_lot::Mutex;
use pin_project_lite::pin_project;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::{Rest, Rng};
use crate::explorer::ForeignTasks;
use crate::id::{Creation, NodeId};
use crate::node::{LocalNode, WeakNode};
use crate::process::wake;
use crate::sorted::SortedMap;
use crate::task::spawn_controlled;

/// The time at which every simulated network starts, as the time since the Unix epoch.
const WALL_CLOCK_START: Duration = Duration::from_secs(1_700_000_000);

/// Starts a node that a test controls, in the current tokio runtime.
///
/// # Panics
/// Panics outside of a tokio runtime.
#[must_use]
pub fn start_node(id: NodeId, creation: Creation, clock: WallClock) -> LocalNode {
    let shared = Arc::new(Shared::new(clock, creation));
    let control = TestControl(Some(Arc::clone(&shared)));
    let node = LocalNode::start_controlled(id, creation, control);
    shared.node.get_or_init(|| node.downgrade());
    node
}

/// Changes whether the tasks of a node from [`start_node`] run. A killed node stays killed.
pub fn set_condition(node: &LocalNode, condition: Condition) {
    node.test_control().set(condition);
}

/// Lets a node from [`start_node`] rest with its cluster. Without this, it never rests.
pub fn set_rest(node: &LocalNode, rest: &Rest) {
    if let Some(shared) = &node.test_control().0 {
        shared.rest.get_or_init(|| (rest.clone(), rest.total()));
    }
}

/// Runs `future` as a part of `node`, but outside of its processes. It waits while the node is
/// frozen.
///
/// # Panics
/// Panics if the node was killed.
pub async fn run_on<F: Future>(node: &LocalNode, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let is_killed = ready!(node.test_control().poll_killed(cx));
        assert!(!is_killed, "the node {} was killed", node.id());
        node.interrupt_rest();
        let _inside = node.enter_block();
        future.as_mut().poll(cx)
    })
    .await
}

/// Like [`run_on`], but waits forever if the node is killed. Unlike a task of the node, the future
/// is then not dropped, so it keeps what it has.
pub async fn run_until_killed<F: Future>(node: LocalNode, future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| {
        if ready!(node.test_control().poll_killed(cx)) {
            return Poll::Pending;
        }
        let _inside = node.enter_block();
        future.as_mut().poll(cx)
    })
    .await
}

/// Spawns a task that belongs to no node, so that it is never frozen or killed.
///
/// # Panics
/// Panics outside of a tokio runtime.
pub fn spawn_outside(future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_controlled(&Handle::current(), TestControl::default(), Box::pin(future))
}

/// Lets a test freeze or kill a node, and replace its wall clock. The default value does none of
/// this.
#[derive(Debug, Clone, Default)]
pub(crate) struct TestControl(Option<Arc<Shared>>);

#[derive(Debug)]
struct Shared {
    node: OnceLock<WeakNode>,
    /// The rest of the cluster, and its total before this node has started.
    rest: OnceLock<(Rest, Duration)>,
    clock: WallClock,
    state: Mutex<State>,
}

impl Shared {
    fn new(clock: WallClock, creation: Creation) -> Self {
        let state = State {
            condition: Condition::Running,
            woken: Vec::new(),
            tasks: SortedMap::new(),
            last_task: 0,
            rng: Rng::new(creation.bits()),
        };
        Self {
            node: OnceLock::new(),
            rest: OnceLock::new(),
            clock,
            state: Mutex::new(state),
        }
    }
}

/// The wall clock of a simulated machine. It follows tokio's clock. Clones are the same clock.
#[derive(Debug, Clone)]
pub struct WallClock {
    started: Instant,
    ahead: Arc<Mutex<Duration>>,
}

impl WallClock {
    /// Creates a clock. All clocks with the same `started` show the same time.
    #[must_use]
    pub fn new(started: Instant) -> Self {
        let ahead = Arc::default();
        Self { started, ahead }
    }

    /// Lets this clock run ahead of those that have no offset.
    pub fn set_offset(&self, ahead: Duration) {
        *self.ahead.lock() = ahead;
    }

    /// Returns the time since the Unix epoch.
    #[must_use]
    pub fn now(&self) -> Duration {
        WALL_CLOCK_START + self.started.elapsed() + *self.ahead.lock()
    }
}

#[derive(Debug)]
struct State {
    condition: Condition,
    /// The tasks that were woken while the node was frozen.
    woken: Vec<Waker>,
    /// The tasks that have begun to run, by their numbers. A kill wakes them.
    tasks: SortedMap<u64, Waker>,
    last_task: u64,
    /// Its seed is the creation of the node, which follows from the seed of the test.
    rng: Rng,
}

/// Whether the tasks of a node run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Condition {
    /// They run.
    Running,
    /// They wait until the node runs again.
    Frozen,
    /// They never run again. Their futures are dropped when the runtime next runs its tasks.
    Killed,
}

impl TestControl {
    /// Returns the control of the current node, or the default if there is none.
    pub(crate) fn current() -> Self {
        let node = LocalNode::current();
        node.map_or_else(Self::default, |node| node.test_control().clone())
    }

    fn set(&self, condition: Condition) {
        let Some(shared) = &self.0 else { return };
        let mut state = shared.state.lock();
        if state.condition != Condition::Killed {
            state.condition = condition;
        }
        let mut woken = std::mem::take(&mut state.woken);
        if condition == Condition::Killed {
            woken.extend(std::mem::take(&mut state.tasks).into_values());
            state.rng.shuffle(&mut woken);
        }
        drop(state);
        woken.into_iter().for_each(wake);
    }

    /// Returns `Pending` while the node is frozen. Otherwise, returns whether it was killed.
    fn poll_killed(&self, cx: &Context<'_>) -> Poll<bool> {
        let Some(shared) = &self.0 else {
            return Poll::Ready(false);
        };
        let mut state = shared.state.lock();
        match state.condition {
            Condition::Running => Poll::Ready(false),
            Condition::Killed => Poll::Ready(true),
            Condition::Frozen => {
                state.woken.push(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Whether the node is in a simulated network.
    pub(crate) const fn is_simulated(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn is_killed(&self) -> bool {
        (self.0.as_ref()).is_some_and(|control| control.state.lock().condition == Condition::Killed)
    }

    /// Shuffles processes that are about to end together. On several threads they end in any order,
    /// and on the one thread of a test in the order in which they are woken.
    pub(crate) fn shuffle<T>(&self, ending: &mut [T]) {
        if let Some(shared) = &self.0 {
            shared.state.lock().rng.shuffle(ending);
        }
    }

    /// Returns a future that only runs while the node runs.
    pub(crate) fn wrap<F>(self, future: F) -> Controlled<F> {
        let task = if self.is_simulated() {
            Some(Box::new(SimulatedTask {
                is_after_kill: self.is_killed(),
                control: self,
                number: None,
            }))
        } else {
            None
        };
        Controlled {
            task,
            future: Some(future),
        }
    }

    /// The time since the Unix epoch, if the test replaces the wall clock.
    pub(crate) fn wall_clock(&self) -> Option<Duration> {
        Some(self.0.as_ref()?.clock.now())
    }

    pub(crate) fn until_awake(&self) -> impl Future<Output = ()> + use<> {
        let rest = self.rest().map(|(rest, _)| rest.clone());
        async move {
            if let Some(rest) = rest {
                rest.until_awake().await;
            }
        }
    }

    pub(crate) fn interrupt_rest(&self) {
        if let Some((rest, _)) = self.rest() {
            rest.interrupt();
        }
    }

    #[inline]
    pub(crate) fn rested(&self) -> Duration {
        match self.rest() {
            Some((rest, before)) => rest.total().saturating_sub(*before),
            None => Duration::ZERO,
        }
    }

    #[inline]
    fn rest(&self) -> Option<&(Rest, Duration)> {
        self.0.as_ref()?.rest.get()
    }

    /// Lets a kill wake a task. Returns the number of the task, unless the node is a real one.
    fn add_task(&self, waker: &Waker) -> Option<u64> {
        let mut state = self.0.as_ref()?.state.lock();
        state.last_task += 1;
        let number = state.last_task;
        state.tasks.insert(number, waker.clone());
        Some(number)
    }

    fn remove_task(&self, number: u64) {
        if let Some(shared) = &self.0 {
            shared.state.lock().tasks.remove(&number);
        }
    }

    /// Drops the future of a killed node. Its destructors run on that node, so what they send goes
    /// to connections that no longer carry anything, and what they report is not logged.
    fn drop_killed<F>(&self, mut future: Pin<&mut Option<F>>) {
        let node = self
            .0
            .as_ref()
            .and_then(|shared| shared.node.get())
            .and_then(WeakNode::upgrade);
        let _inside = node.as_ref().map(LocalNode::enter_block);
        future.set(None);
    }
}

struct SimulatedTask {
    control: TestControl,
    number: Option<u64>,
    /// A task that a destructor has spawned is kept, because its own destructor could spawn the
    /// next one, without end.
    is_after_kill: bool,
}

pin_project! {
    /// A task of a node. If the node is killed, the task drops its future, and never completes.
    pub(crate) struct Controlled<F> {
        // It is boxed, so that it makes no task of a real node larger.
        task: Option<Box<SimulatedTask>>,
        #[pin]
        future: Option<F>,
    }

    impl<F> PinnedDrop for Controlled<F> {
        fn drop(this: Pin<&mut Self>) {
            let this = this.project();
            let Some(task) = this.task else { return };
            if task.control.is_killed() {
                task.control.drop_killed(this.future);
            } else if let Some(number) = task.number {
                task.control.remove_task(number);
            }
        }
    }
}

impl<F: Future> Future for Controlled<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        if let Some(task) = this.task {
            if ready!(task.control.poll_killed(cx)) {
                if !task.is_after_kill {
                    task.control.drop_killed(this.future);
                }
                return Poll::Pending;
            }
            if task.number.is_none() {
                task.number = task.control.add_task(cx.waker());
            }
        }
        let future = this.future.as_pin_mut();
        let tasks = ForeignTasks::before_poll();
        let polled = future.expect("only a kill drops the future").poll(cx);
        tasks.after_poll();
        polled
    }
}
