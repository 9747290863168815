//! Makes a task yield that has been sending casts for milliseconds within one poll.
//!
//! tokio does not say when a poll begins, but each poll begins with a new cooperative budget. So a
//! suspicious streak of casts uses up the budget. If the budget is still empty a millisecond later,
//! the task has not yielded since. `docs/design/pauses.md` explains the rules.

use std::cell::Cell;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::task::is_clock_paused;
use noex_core::yielding::wake_after_driver;
use tokio::task::coop::{has_budget_remaining, poll_proceed};
use tokio::time::Instant;

/// The number of casts between two looks at the clock.
const STRIDE: u32 = 64;

/// How long a streak lasts before it loses its budget, and then again before it yields.
const STAGE_TIME: Duration = Duration::from_millis(1);

/// More than tokio's budget. A task that is `unconstrained` never runs out.
const BUDGET_MAX: usize = 256;

thread_local! {
    /// How many casts this thread sends before the next one looks at the streak.
    static UNCHECKED: Cell<u32> = const { Cell::new(STRIDE) };
    static STREAK: Cell<Option<Streak>> = const { Cell::new(None) };
}

/// The casts that one task has sent on this thread.
#[derive(Clone, Copy)]
struct Streak {
    /// The address in the waker. Each future of a `FuturesUnordered` has its own, so such futures
    /// form no streak.
    waker: usize,
    stage: Stage,
}

/// `Watched ─► OutOfBudget ─► Overdue ─► Yielding`. Another waker or a new budget ends the streak.
#[derive(Clone, Copy)]
enum Stage {
    Watched {
        since: Instant,
    },
    OutOfBudget {
        since: Instant,
    },
    /// The next cast yields. Looking at two casts in a row rules out wakers that take turns.
    Overdue,
    /// This many casts have yielded in the current poll.
    Yielding {
        casts: u32,
    },
}

/// The part of a `CastWait` that decides whether it yields before it sends.
#[derive(Debug)]
pub(super) struct Turn {
    progress: Progress,
}

#[derive(Debug, Clone, Copy)]
enum Progress {
    NotPolled,
    /// The cast has yielded, and does so this many more times.
    Yielded {
        again: u32,
    },
    Passed,
}

impl Turn {
    pub(super) const fn new() -> Self {
        Self {
            progress: Progress::NotPolled,
        }
    }

    /// Returns `Ready` once the cast may be sent.
    #[inline]
    pub(super) fn poll(&mut self, cx: &Context<'_>) -> Poll<()> {
        let unchecked = UNCHECKED.get();
        if matches!(self.progress, Progress::NotPolled) && unchecked > 0 {
            UNCHECKED.set(unchecked - 1);
            self.progress = Progress::Passed;
            return Poll::Ready(());
        }
        self.poll_checked(cx)
    }

    #[cold]
    fn poll_checked(&mut self, cx: &Context<'_>) -> Poll<()> {
        let polls = match self.progress {
            Progress::NotPolled => polls_to_skip(cx),
            Progress::Yielded { again } => again,
            Progress::Passed => 0,
        };
        if polls == 0 {
            self.progress = Progress::Passed;
            return Poll::Ready(());
        }
        self.progress = Progress::Yielded { again: polls - 1 };
        wake_after_driver(cx);
        Poll::Pending
    }
}

/// A loop that cancels each cast that is not ready never yields. Its later casts must not all fail.
impl Drop for Turn {
    #[inline]
    fn drop(&mut self) {
        if matches!(self.progress, Progress::Yielded { .. }) {
            STREAK.set(None);
        }
    }
}

/// Advances the streak by a new cast, and returns for how many polls that cast waits. Each further
/// cast of the same poll waits one poll longer, so that the branches of a `join!` keep their order.
fn polls_to_skip(cx: &Context<'_>) -> u32 {
    let waker = cx.waker().data().addr();
    // A waker without data can't wake a task. It belongs to `now_or_never`, which must not fail.
    let stage = if waker == 0 || is_clock_paused() {
        None
    } else {
        let streak = STREAK.get().filter(|streak| streak.waker == waker);
        Some(next_stage(streak.map(|streak| streak.stage), cx))
    };

    STREAK.set(stage.map(|stage| Streak { waker, stage }));
    let (unchecked, polls) = match stage {
        None | Some(Stage::Watched { .. } | Stage::OutOfBudget { .. }) => (STRIDE, 0),
        Some(Stage::Overdue) => (0, 0),
        Some(Stage::Yielding { casts }) => (0, casts),
    };
    UNCHECKED.set(unchecked);
    polls
}

fn next_stage(stage: Option<Stage>, cx: &Context<'_>) -> Stage {
    let now = Instant::now();
    match stage {
        None => Stage::Watched { since: now },
        Some(Stage::Watched { since }) if now - since < STAGE_TIME => Stage::Watched { since },
        Some(Stage::Watched { .. }) => {
            use_up_budget(cx);
            Stage::OutOfBudget { since: now }
        }
        Some(_) if has_budget_remaining() => Stage::Watched { since: now },
        Some(Stage::OutOfBudget { since }) if now - since < STAGE_TIME => {
            Stage::OutOfBudget { since }
        }
        Some(Stage::OutOfBudget { .. }) => Stage::Overdue,
        Some(Stage::Overdue) => Stage::Yielding { casts: 1 },
        Some(Stage::Yielding { casts }) => Stage::Yielding { casts: casts + 1 },
    }
}

fn use_up_budget(cx: &Context<'_>) {
    let mut cx = Context::from_waker(cx.waker());
    for _ in 0..BUDGET_MAX {
        if has_budget_remaining()
            && let Poll::Ready(unit) = poll_proceed(&mut cx)
        {
            unit.made_progress();
        }
    }
}
