//! `Deadlines`: ends the calls of a node that time out.
//!
//! A timer for each call would cost more than the call itself, and reading the clock
//! is expensive as well. Instead, a call only writes its time-out to its reply cell. One task, the
//! sweep, checks the cells every [`TICK`] while calls are made. It sets the deadlines of new calls,
//! and wakes the callers of those that have timed out.
//!
//! The time-out of a call begins when the sweep first sees the call. The sweep reads the clock
//! after the cell, so a call never times out too early, and at most one tick too late. That would
//! be too imprecise for short time-outs, so for those up to [`EXACT_UP_TO`] the caller reads the
//! clock itself.
//!
//! Cells are allocated in groups, called chunks. A new call first writes its cell, then marks the
//! chunk of the cell as touched, and wakes the sweep if it is asleep. There is no memory fence
//! between these steps, so the sweep can see their effects late or out of order, but within a tick.
//! The sweep still misses no call, for two reasons: it keeps checking a chunk for a full tick after
//! the chunk was touched, and before it sleeps, it runs one more tick after asking new calls to
//! wake it. The last call of a node begins before the node is dropped, so the sweep finds it as
//! well.
//!
//! A deadline is not computed from the tick in which its call started, because ticks can be late.
//! Calls from another runtime get no timers either: asking tokio for the current runtime changes a
//! reference count, and all calls would pay for that.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::task::Waker;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::cell::{Expiry, Generation, Opened, ReplyCell, TimeoutInfo};
use super::deadlock::DeadlockWatcher;
use super::{CallEdge, CallGuard, pool, watchdog};
use crate::node::WeakNode;

/// How often the sweep checks for timed-out calls while calls are being made. A time-out can be
/// late by this much.
const TICK: Duration = Duration::from_millis(10);

/// After this many ticks without a new call, the sweep sleeps until a call wakes it.
const QUIET_TICKS: u32 = 10;

/// Time-outs up to this length begin when the call is made. Longer ones begin when the sweep first
/// sees the call.
const EXACT_UP_TO: Duration = Duration::from_secs(1);

/// How long after the earliest deadline the sweep wakes up, so that one pass can end several calls
/// with similar deadlines.
const SLACK: Duration = Duration::from_millis(1);

/// The upper limit for time-outs in `deadline_after`. It keeps the deadline within the range of
/// `Instant` on every platform.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// Used in place of the earliest deadline when no call has a deadline.
const NEVER: u64 = Expiry::MAX;

/// The fallback bit in `Chunk::touched`, shared by all sweeps that find the other 63 bits in use.
const SHARED_BIT: u64 = 1 << 63;

/// The bits of `Chunk::touched` that are currently assigned. The sweep of each node gets one bit,
/// which tells it that a call has begun in a chunk.
static BITS: Mutex<u64> = Mutex::new(0);

/// How long a caller waits for a reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "a wait has a length or an end")]
pub enum Wait {
    /// Waits for this long. A time-out of more than a second can be up to 10 ms late. One of more
    /// than two years lasts for 30 years.
    For(Duration),
    /// Waits until this instant, however far away it is.
    Until(Instant),
}

/// Returns the deadline for a wait that starts at `now`. Timeouts are capped at one year.
#[must_use]
pub fn deadline_after(now: Instant, timeout: Duration) -> Instant {
    now + timeout.min(WAIT_MAX)
}

#[derive(Debug)]
pub(crate) struct Deadlines {
    /// A unique id, written to each reply cell that holds a call of this node.
    id: u32,
    /// This node's bit in `Chunk::touched`. It is set when a call begins in that chunk of reply
    /// cells, so that the sweep (the task that times out calls) knows which chunks to check.
    bit: u64,
    /// When the node was started. Deadlines are given in nanoseconds since this time.
    epoch: Instant,
    /// When the sweep wakes up next, in nanoseconds since `epoch`.
    armed: AtomicU64,
    /// Whether new calls must wake the sweep.
    asleep: AtomicBool,
    /// Whether a call has woken the sweep since its last pass began.
    woken: AtomicBool,
    /// Whether the node has been dropped. The sweep then ends once the last call of the node is
    /// over.
    closing: AtomicBool,
    rearm: Notify,
}

/// What the sweep remembers about a chunk of reply cells between its passes.
#[derive(Debug, Clone, Copy)]
struct ChunkState {
    /// A lower bound for the deadlines of the calls in the chunk.
    earliest: u64,
    /// When the sweep last saw that a call had begun in the chunk. The sweep keeps checking the
    /// chunk for a full tick after this, because a call that began at the same moment may not have
    /// been visible yet.
    touched: Option<u64>,
}

impl Deadlines {
    pub(super) const fn id(&self) -> u32 {
        self.id
    }

    pub(crate) fn new() -> Self {
        static NEXT_ID: AtomicU32 = AtomicU32::new(0);
        let mut bits = BITS.lock();
        let bit = (1 << bits.trailing_ones().min(63)) & (SHARED_BIT | !*bits);
        *bits |= bit & !SHARED_BIT;
        Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            bit,
            epoch: Instant::now(),
            armed: AtomicU64::new(NEVER),
            asleep: AtomicBool::new(true),
            woken: AtomicBool::new(false),
            closing: AtomicBool::new(false),
            rearm: Notify::new(),
        }
    }

    /// Begins a call that waits for `wait`. `edge` contains the caller and the callee. `caller` is
    /// woken when the wait is over.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn open(&self, wait: Wait, edge: CallEdge, caller: &Waker) -> (Opened, CallGuard) {
        // Clone the waker first, because cloning can run arbitrary code, which may panic.
        let caller = caller.clone();
        let (at, timeout) = match wait {
            Wait::For(timeout) if timeout > EXACT_UP_TO => (None, timeout),
            Wait::For(timeout) => (Some(self.nanos(Instant::now() + timeout)), timeout),
            Wait::Until(deadline) => (Some(self.nanos(deadline)), time_until(deadline)),
        };
        let cell = pool::take();
        cell.edge().set(edge);
        let timeout_info = TimeoutInfo::new(self.id, timeout);
        let (opened, generation) = cell.open(timeout_info, at, caller);
        cell.chunk.touch();
        let is_early = at.is_some_and(|at| at < self.armed.load(Ordering::SeqCst));
        if is_early || self.asleep.load(Ordering::Relaxed) {
            self.wake();
        }
        (opened, CallGuard::new(cell, generation))
    }

    pub(super) fn wake_if_asleep(&self) {
        if self.asleep.load(Ordering::SeqCst) {
            self.wake();
        }
    }

    /// Wakes the sweep. This does not clear `asleep`, because the write could take effect after the
    /// sweep has gone back to sleep. The sweep clears the flag itself.
    #[cold]
    pub(super) fn wake(&self) {
        self.woken.store(true, Ordering::SeqCst);
        self.rearm.notify_one();
        watchdog::alert();
    }

    /// Returns `false` if the call has timed out. In this case, wakes its caller without waiting
    /// for the sweep.
    #[inline]
    pub(super) fn check(&self, cell: &'static ReplyCell, generation: Generation) -> bool {
        // Most calls have no deadline yet, so there is no need to read the clock.
        match cell.expiry() {
            Expiry::NotStarted(_) => true,
            Expiry::At(nanos) => self.check_clock(cell, generation, nanos),
        }
    }

    fn check_clock(&self, cell: &'static ReplyCell, generation: Generation, at: u64) -> bool {
        let is_over = Instant::now() >= self.instant_of(at);
        // If the cell has been reused, the checked call is already over and `expire` does nothing.
        if is_over {
            cell.expire(generation);
        }
        !is_over
    }

    pub(super) fn instant_of(&self, nanos: u64) -> Instant {
        self.epoch + Duration::from_nanos(nanos)
    }

    /// Tells the sweep that the node is gone.
    pub(crate) fn close(&self) {
        self.closing.store(true, Ordering::SeqCst);
        self.rearm.notify_one();
    }

    /// Records that the sweep has ended, so that each new call alerts the watchdog. Returns whether
    /// the node still exists.
    pub(super) fn abandon(&self) -> bool {
        self.asleep.store(true, Ordering::SeqCst);
        self.woken.store(true, Ordering::SeqCst);
        !self.closing.load(Ordering::SeqCst)
    }

    /// Makes a pass for the watchdog, if the sweep is late. If the runtime `is_dropped`, no reply can
    /// come, so all calls end. Returns whether any has ended, and the time until the next check.
    pub(super) fn sweep_if_late(&self, is_dropped: bool) -> (bool, Duration) {
        // The sweep gets a head start of one tick.
        let now = self.nanos(Instant::now()).saturating_sub(nanos_of(TICK));
        let mut next = self.armed.load(Ordering::SeqCst);
        let mut has_expired = false;
        if next <= now || self.woken.load(Ordering::SeqCst) {
            // While the sweep counts as awake, new calls alert nothing, so the checks must go on.
            if self.asleep.load(Ordering::SeqCst) {
                next = NEVER;
            } else if now.saturating_sub(next) > nanos_of(TICK * QUIET_TICKS) {
                // The sweep would be asleep by now. One more pass follows, as it does there.
                self.asleep.store(true, Ordering::SeqCst);
            }
            let until = if is_dropped { NEVER } else { now };
            pool::for_each(|_chunk, cells| {
                next = next.min(self.sweep_cells(cells, until, &mut has_expired));
            });
        }
        (has_expired, Duration::from_nanos(next.saturating_sub(now)))
    }

    /// Whether the sweep sleeps until a call wakes it.
    #[cfg(all(test, not(noex_loom)))]
    pub(super) fn is_idle(&self) -> bool {
        self.asleep.load(Ordering::SeqCst) && self.armed.load(Ordering::SeqCst) == NEVER
    }

    /// Runs the sweep, until the node is gone and its last call is over.
    pub(crate) async fn run(&self, node: WeakNode) {
        let mut known = Vec::new();
        let mut watcher = DeadlockWatcher::new(node);
        let mut quiet = 0;
        loop {
            // During a pass, every new call with a deadline must wake the sweep again, because the
            // pass may already have checked the cell of that call.
            self.armed.store(NEVER, Ordering::SeqCst);
            self.woken.store(false, Ordering::SeqCst);
            let now = Instant::now();
            // Read the flag before the cells, so that the sweep sees the last call of the node.
            let closing = self.closing.load(Ordering::SeqCst);
            let (began, earliest) = self.sweep(now, &mut known, closing);
            if closing && earliest == NEVER {
                return;
            }

            if began {
                quiet = 0;
            }
            let tick = now + TICK;
            let mut next = if earliest < NEVER {
                Some(self.instant_of(earliest) + SLACK)
            } else {
                None
            };
            if quiet <= QUIET_TICKS {
                next = Some(next.map_or(tick, |next| next.min(tick)));
            }
            if let Some(check) = watcher.check(self.id, began) {
                next = Some(next.map_or(check, |next| next.min(check)));
            }

            // Set `asleep` one tick before the sweep stops ticking, so that all new calls see the
            // flag by then and wake the sweep.
            let asleep = quiet >= QUIET_TICKS;
            self.asleep.store(asleep, Ordering::SeqCst);
            let armed = next.map_or(NEVER, |next| self.nanos(next));
            self.armed.store(armed, Ordering::SeqCst);
            watchdog::alert();

            let notified = match next {
                None => {
                    self.rearm.notified().await;
                    true
                }
                Some(next) => tokio::select! {
                    // A random choice would keep a simulated run from being repeated.
                    biased;
                    () = sleep_until(next) => false,
                    () = self.rearm.notified() => true,
                },
            };

            quiet = match next {
                Some(next) if !notified && next >= tick => quiet.saturating_add(1),
                Some(_) if !notified => quiet,
                _notified => 0,
            };
        }
    }

    /// Wakes the callers that have timed out. Returns whether calls have begun since the last
    /// sweep, and the earliest deadline of those that still wait.
    fn sweep(&self, now: Instant, known: &mut Vec<ChunkState>, everything: bool) -> (bool, u64) {
        let now = self.nanos(now);
        let mut began = false;
        let mut earliest = NEVER;
        let mut index = 0;
        pool::for_each(|chunk, cells| {
            if known.len() == index {
                known.push(ChunkState {
                    earliest: NEVER,
                    touched: Some(now),
                });
            }
            let known = &mut known[index];
            index += 1;

            let touched = self.bit == SHARED_BIT || chunk.was_touched(self.bit);
            if touched {
                known.touched = Some(now);
            }
            if everything || known.touched.is_some() || known.earliest <= now {
                known.earliest = self.sweep_cells(cells, now, &mut false);
            }

            // A pass can miss a call that another thread is just writing, so the chunk counts as
            // touched for a whole tick.
            known.touched = known.touched.filter(|at| now < at + nanos_of(TICK));
            began |= touched && (self.bit != SHARED_BIT || known.earliest < NEVER);
            earliest = earliest.min(known.earliest);
        });
        (began, earliest)
    }

    /// Wakes the callers in `cells` that have timed out. Returns the earliest deadline of the
    /// others.
    fn sweep_cells(&self, cells: &'static [ReplyCell], now: u64, has_expired: &mut bool) -> u64 {
        let mut earliest = NEVER;
        for cell in cells {
            let Some((generation, at)) = self.waiting_call(cell) else {
                continue;
            };
            if at > now {
                earliest = earliest.min(at);
                continue;
            }
            *has_expired = true;
            cell.expire(generation);
        }
        earliest
    }

    /// If a call of this node is waiting in `cell`, returns its generation and its deadline. Sets
    /// the deadline if the call has none yet.
    fn waiting_call(&self, cell: &'static ReplyCell) -> Option<(Generation, u64)> {
        let generation = cell.waiting()?;
        let timeout_info = cell.timeout_info();
        if !timeout_info.is_of(self.id) {
            return None;
        }
        let mut expiry = cell.expiry();
        if expiry == Expiry::NotStarted(generation) {
            // Read the clock after the cell, otherwise the call could time out early.
            let over = self.nanos(Instant::now()) + nanos_of(timeout_info.wait());
            expiry = cell.start(generation, over.min(NEVER - 1));
        }
        match expiry {
            Expiry::At(at) => Some((generation, at)),
            // The cell has been reused. The new call has marked the chunk as touched, so the next
            // pass handles it.
            Expiry::NotStarted(_) => None,
        }
    }

    fn nanos(&self, at: Instant) -> u64 {
        nanos_of(at.saturating_duration_since(self.epoch))
    }
}

#[cold]
fn time_until(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

fn nanos_of(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).map_or(NEVER - 1, |nanos| nanos.min(NEVER - 1))
}

impl Drop for Deadlines {
    fn drop(&mut self) {
        *BITS.lock() &= !(self.bit & !SHARED_BIT);
    }
}
