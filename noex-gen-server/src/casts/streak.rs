//! Makes a task yield that has been sending casts for milliseconds within one poll.
//!
//! tokio does not say when a poll begins, but each poll begins with a full cooperative budget. So a
//! long streak of casts spends one unit now and then, and checks that the unit has not come back.
//! `docs/design/pauses.md` explains the rules.

use std::cell::Cell;
use std::task::{Context, Poll};
use std::time::Duration;

use noex_core::task::is_clock_paused;
use noex_core::yielding::wake_after_driver;
use tokio::task::coop::{has_budget_remaining, poll_proceed};
use tokio::time::Instant;

/// The number of casts between two looks at the clock.
const STRIDE: u32 = 64;

/// The least time between two marks on the budget.
const MARK_INTERVAL: Duration = Duration::from_micros(500);

/// A streak yields when it has found this many marks again.
const MARKS: u8 = 3;

/// How much of the budget other futures may spend between two looks. If they spend more, tokio
/// makes the task yield.
const SPENT_MAX: u32 = 4;

/// More than tokio's budget. A task that is `unconstrained` never runs out.
const BUDGET_MAX: u32 = 256;

thread_local! {
    /// How many casts this thread sends before the next one looks at the streak.
    static UNCHECKED: Cell<u32> = const { Cell::new(STRIDE) };
    static STREAK: Cell<Option<Streak>> = const { Cell::new(None) };
}

/// The casts that one task has sent on this thread, apparently within one poll.
#[derive(Clone, Copy)]
struct Streak {
    /// The address in the waker. Each future of a `FuturesUnordered` has its own, so such futures
    /// form no streak.
    waker: usize,
    /// When the streak began, or made its last mark.
    since: Instant,
    /// The budget that was left at the last look. `None` before the first mark.
    budget: Option<u32>,
    stage: Stage,
}

/// `Marking ─► Overdue ─► Yielding`. Another waker or a new budget begins a new streak.
#[derive(Clone, Copy)]
enum Stage {
    Marking {
        marks: u8,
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
pub(crate) struct Turn {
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
    pub(crate) const fn new() -> Self {
        Self {
            progress: Progress::NotPolled,
        }
    }

    /// Returns `Ready` once the cast may be sent.
    #[inline]
    pub(crate) fn poll(&mut self, cx: &Context<'_>) -> Poll<()> {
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
            Progress::Yielded { again } => {
                STREAK.set(None);
                again
            }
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
    let streak = match STREAK.get() {
        // A waker without data can't wake a task. It belongs to `now_or_never`, which must not fail.
        _ if waker == 0 => None,
        Some(streak) if streak.waker == waker => streak.advance(cx),
        Some(_) | None => Some(Streak::new(waker)),
    };

    STREAK.set(streak);
    let (unchecked, polls) = match streak.map(|streak| streak.stage) {
        None | Some(Stage::Marking { .. }) => (STRIDE, 0),
        Some(Stage::Overdue) => (0, 0),
        Some(Stage::Yielding { casts }) => (0, casts),
    };
    UNCHECKED.set(unchecked);
    polls
}

impl Streak {
    fn new(waker: usize) -> Self {
        Self {
            waker,
            since: Instant::now(),
            budget: None,
            stage: Stage::Marking { marks: 0 },
        }
    }

    /// Returns `None` if this task never has to yield.
    fn advance(mut self, cx: &Context<'_>) -> Option<Self> {
        let now = Instant::now();
        if matches!(self.stage, Stage::Marking { .. }) && now - self.since < MARK_INTERVAL {
            return Some(self);
        }
        if is_clock_paused() {
            return None;
        }

        let mut cx = Context::from_waker(cx.waker());
        let mut left = budget_left(&mut cx)?;
        if self
            .budget
            .is_some_and(|before| left > before || before - left > SPENT_MAX)
        {
            return Some(Self::new(self.waker));
        }

        self.stage = match self.stage {
            Stage::Marking { marks } if marks < MARKS => {
                // The last unit stays, so that no other future has to yield for a mark.
                if left > 1 && spend_unit(&mut cx) {
                    left -= 1;
                }
                Stage::Marking { marks: marks + 1 }
            }
            Stage::Marking { .. } => Stage::Overdue,
            Stage::Overdue => Stage::Yielding { casts: 1 },
            Stage::Yielding { casts } => Stage::Yielding { casts: casts + 1 },
        };
        self.since = now;
        self.budget = Some(left);
        Some(self)
    }
}

/// Counts the units of the task's budget, and leaves them there. Returns `None` without a limit.
fn budget_left(cx: &mut Context<'_>) -> Option<u32> {
    if !has_budget_remaining() {
        return Some(0);
    }
    // Dropping this restores the budget to what it is now.
    let _restore = poll_proceed(cx);
    (1..BUDGET_MAX).find(|_| !spend_unit(cx))
}

fn spend_unit(cx: &mut Context<'_>) -> bool {
    // Without a budget, `poll_proceed` would also wake the task.
    if has_budget_remaining()
        && let Poll::Ready(unit) = poll_proceed(cx)
    {
        unit.made_progress();
        return true;
    }
    false
}
