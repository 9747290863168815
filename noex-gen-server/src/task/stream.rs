//! `TaskStream`: one task for each item of an iterator, with limited concurrency.

use std::fmt;
use std::future::{Future, poll_fn};
use std::iter::Fuse;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::ExitReason;
use noex_core::call::deadline_after;
use noex_core::sorted::SortedMap;
use tokio::time::Instant;

use super::{Task, TaskRef};
use crate::wake_queue::WakeQueue;

/// Runs one task for each item of an iterator, with limited concurrency. Created by
/// [`Task::async_stream`].
///
/// By default, results are returned in the order of the items, so a slow task delays the results
/// after it. Results that are ready but not yet read count towards the concurrency limit, so they
/// can't pile up. With [`unordered`](Self::unordered), each result is returned as soon as it is
/// ready.
///
/// New tasks are only started while the stream is polled for the next value.
///
/// # Examples
/// ```
/// use std::num::NonZeroUsize;
///
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let four = NonZeroUsize::new(4).ok_or("four is not zero")?;
/// let mut squares = Task::async_stream(1..=9, four, |number: u32| async move { number * number });
/// let mut sum = 0;
/// while let Some(square) = squares.next().await {
///     sum += square.map_err(|reason| reason.to_string())?;
/// }
/// assert_eq!(sum, 285);
/// # Ok(())
/// # }
/// ```
///
/// # Cancel safety
/// Dropping the stream kills the running tasks.
#[must_use = "no task is started unless the stream is polled for its values"]
pub struct TaskStream<I, F, W: Future> {
    items: Fuse<I>,
    make: F,
    concurrency_max: NonZeroUsize,
    ordered: bool,
    linked: bool,
    /// The tasks with pending results, keyed by the index of their input item.
    running: SortedMap<usize, TaskRef<W::Output>>,
    /// The number of tasks that were started.
    started: usize,
    /// The number of the first task that `woken` does not know. An ordered stream tells it of none.
    unwatched: usize,
    woken: WakeQueue,
}

/// No field is ever pinned.
impl<I, F, W: Future> Unpin for TaskStream<I, F, W> {}

impl<I, F, W> TaskStream<I, F, W>
where
    I: Iterator,
    F: FnMut(I::Item) -> W,
    W: Future<Output: Send> + Send + 'static,
{
    pub(super) fn new(items: I, concurrency_max: NonZeroUsize, make: F) -> Self {
        Self {
            items: items.fuse(),
            make,
            concurrency_max,
            ordered: true,
            linked: true,
            running: SortedMap::new(),
            started: 0,
            unwatched: 0,
            woken: WakeQueue::default(),
        }
    }

    /// Returns each value as soon as it is ready, instead of in the order of the items.
    ///
    /// # Examples
    /// Collect the fastest answers first, and tolerate a task that panics:
    /// ```
    /// use std::time::Duration;
    ///
    /// use noex::prelude::*;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let _node = Node::start_local().await;
    /// let ask = |millis: u64| async move {
    ///     tokio::time::sleep(Duration::from_millis(millis)).await;
    ///     assert!(millis < 500, "the mirror is down");
    ///     millis
    /// };
    /// let answers = Task::async_stream([900, 30, 10], 3.try_into()?, ask);
    /// let answers = answers.unordered().unlinked().collect().await;
    /// assert!(matches!(answers[..], [Ok(10), Ok(30), Err(ExitReason::Panic(_))]));
    /// # Ok(())
    /// # }
    /// ```
    pub const fn unordered(mut self) -> Self {
        self.ordered = false;
        self
    }

    /// Starts the tasks without a link to the caller. If a task fails, the stream yields an error,
    /// and the caller keeps running.
    ///
    /// # Examples
    /// See [`unordered`](Self::unordered).
    pub const fn unlinked(mut self) -> Self {
        self.linked = false;
        self
    }

    /// Returns the next value, or the exit reason of a task that failed. Returns `None` when all
    /// items are done.
    ///
    /// # Panics
    /// Panics if there is no current node, like [`Task::spawn`].
    ///
    /// # Cancel safety
    /// No value is lost if the future is dropped.
    pub async fn next(&mut self) -> Option<Result<W::Output, ExitReason>> {
        poll_fn(|cx| self.poll_next(cx)).await
    }

    /// Returns all values, in the order of the stream.
    ///
    /// # Examples
    /// See [`unordered`](Self::unordered).
    pub async fn collect(mut self) -> Vec<Result<W::Output, ExitReason>> {
        let mut values = Vec::new();
        while let Some(value) = self.next().await {
            values.push(value);
        }
        values
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<W::Output, ExitReason>>> {
        while self.running.len() < self.concurrency_max.get()
            && let Some(item) = self.items.next()
        {
            let work = (self.make)(item);
            let task = if self.linked {
                Task::spawn(work)
            } else {
                Task::spawn_unlinked(work)
            };
            self.running.insert(self.started, task);
            self.started += 1;
        }
        let Some((&oldest, _)) = self.running.first_key_value() else {
            return Poll::Ready(None);
        };

        let mut outcome = None;
        let mut poll_task = |number: usize, cx: &mut Context<'_>| {
            let Some(task) = self.running.get_mut(&number) else {
                return Poll::Pending;
            };
            outcome = Some(ready!(Pin::new(task).poll(cx)));
            self.running.remove(&number);
            Poll::Ready(())
        };
        if self.ordered {
            ready!(poll_task(oldest, cx));
        } else {
            for number in self.unwatched..self.started {
                self.woken.push(number);
            }
            self.unwatched = self.started;
            ready!(self.woken.poll_woken(cx, &mut poll_task));
        }
        Poll::Ready(outcome)
    }
}

impl<I, F, W: Future> Drop for TaskStream<I, F, W> {
    fn drop(&mut self) {
        self.running.values_mut().for_each(TaskRef::kill);
    }
}

impl<I, F, W: Future> fmt::Debug for TaskStream<I, F, W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskStream")
            .field("running", &self.running)
            .finish_non_exhaustive()
    }
}

/// Waits until all `tasks` have exited, and returns their results in the same order.
///
/// # Examples
/// ```
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let tasks = [2, 3].map(|number| Task::spawn(async move { number * number }));
/// assert_eq!(noex::task::await_many(tasks).await, [Ok(4), Ok(9)]);
/// # Ok(())
/// # }
/// ```
pub async fn await_many<T>(
    tasks: impl IntoIterator<Item = TaskRef<T>>,
) -> Vec<Result<T, ExitReason>> {
    let mut outcomes = Vec::new();
    for task in tasks {
        outcomes.push(task.await);
    }
    outcomes
}

/// Waits up to `timeout` for all `tasks` to exit, and returns their results. The result is `None`
/// for tasks that are still running. These tasks can be awaited again.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let _node = Node::start_local().await;
/// let mut tasks = [1, 60].map(|seconds| Task::spawn(async move {
///     tokio::time::sleep(Duration::from_secs(seconds)).await;
///     seconds
/// }));
/// let results = noex::task::yield_many(&mut tasks, Duration::from_secs(5)).await;
/// assert_eq!(results, [Some(Ok(1)), None]);
/// # Ok(())
/// # }
/// ```
pub async fn yield_many<T>(
    tasks: &mut [TaskRef<T>],
    timeout: Duration,
) -> Vec<Option<Result<T, ExitReason>>> {
    let deadline = deadline_after(Instant::now(), timeout);
    let mut outcomes = Vec::with_capacity(tasks.len());
    for task in tasks {
        outcomes.push(task.yield_until(deadline).await);
    }
    outcomes
}
