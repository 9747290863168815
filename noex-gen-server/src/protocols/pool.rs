//! `PoolTarget`: the worker that a pool has chosen for one message.

use std::future::{poll_fn, ready};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use noex_core::call::{CallEdge, CallGuard};
use noex_core::mailbox::RoomClaim;
use noex_core::{CallError, LocalNode, effects, explorer, runtime};

use super::Protocol;
use super::protocol_target::{FoundBy, ProtocolTarget, WaitingCast, find};
use crate::calls::AnyUnqueued;
use crate::calls::stats::count_refused_cast;
use crate::{CastError, Whereis};

/// How often a waiting cast looks for a worker that is being restarted.
const RESTART_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// The least busy worker of a pool. It gets the message, except that a cast which has to wait goes
/// to the first worker with room. Otherwise one slow item would stop its sender, and so the pool.
pub(super) struct PoolTarget<P: Protocol + ?Sized> {
    pool: Arc<dyn Whereis + Send + Sync>,
    chosen: Arc<dyn ProtocolTarget<P>>,
}

/// What became of a cast that was offered to the workers.
enum Offer<C> {
    Finished(Result<(), CastError<C>>),
    /// The workers are full, and wake the task when they have room.
    Waiting {
        cast: C,
        /// One for each worker that can make room.
        claims: Vec<RoomClaim>,
        is_worker_missing: bool,
    },
}

impl<P: Protocol + ?Sized> PoolTarget<P> {
    /// Returns `None` if `pool` is not a pool, or has no running worker that accepts `P`.
    pub(super) fn choose(node: &LocalNode, pool: &Arc<dyn Whereis + Send + Sync>) -> Option<Self> {
        let workers = pool.__workers()?;
        let chosen = match pool.whereis(node).and_then(|pid| find(node, pid)) {
            Some(chosen) => chosen,
            // The least busy worker may have ended just now.
            None => workers.iter().find_map(|name| find_named(node, name))?,
        };
        let pool = Arc::clone(pool);
        Some(Self { pool, chosen })
    }

    /// Queues `cast` for the first worker that has room.
    fn offer(&self, mut cast: P::Cast, cx: &Context<'_>) -> Offer<P::Cast> {
        let mut is_worker_missing = false;
        let mut is_sender_full = false;
        let mut claims = Vec::new();
        for name in self.pool.__workers().unwrap_or_default() {
            let Some(worker) = find_named::<P>(self.node(), name) else {
                is_worker_missing = true;
                continue;
            };
            let Err(error) = worker.try_cast(cast, Some(cx)) else {
                return Offer::Finished(Ok(()));
            };
            match error {
                // While the sender waits, it can't make room in its own mailbox.
                CastError::Full(_) if worker.edge().is_self_call() => is_sender_full = true,
                CastError::Full(_) => claims.push(worker.claim_room()),
                _ => is_worker_missing = true,
            }
            cast = error.into_message();
        }

        if !claims.is_empty() {
            Offer::Waiting {
                cast,
                claims,
                is_worker_missing,
            }
        } else if is_sender_full {
            Offer::Finished(Err(refused::<P>(cast)))
        } else {
            Offer::Finished(Err(CastError::NoProcess(cast)))
        }
    }

    /// Offers `cast` to the workers whenever one may have room, for at most `timeout`.
    async fn wait_for_room(
        self: Arc<Self>,
        cast: P::Cast,
        timeout: Duration,
    ) -> Result<(), CastError<P::Cast>> {
        let sleep = |time| runtime::lend(|| Some(self.node().clone()), || tokio::time::sleep(time));
        let mut unsent = Some(cast);
        let mut deadline = pin!(sleep(timeout));
        let mut restart_check = pin!(None);
        let mut place: Option<Place<'_, P>> = None;
        poll_fn(|cx| {
            place.take_if(|place| !place.task.0.will_wake(cx.waker()));
            let place = place.get_or_insert_with(|| Place::new(&self, cx.waker()));
            let own = Context::from_waker(&place.waker);
            let cast = unsent.take().expect("the cast is not finished");
            let (cast, is_worker_missing) = match self.offer(cast, &own) {
                Offer::Finished(outcome) => return Poll::Ready(outcome),
                Offer::Waiting {
                    cast,
                    claims,
                    is_worker_missing,
                } => {
                    place.claims = claims;
                    (cast, is_worker_missing)
                }
            };
            if deadline.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(refused::<P>(cast)));
            }

            unsent = Some(cast);
            if is_worker_missing {
                restart_check.set(Some(sleep(RESTART_CHECK_INTERVAL)));
                if let Some(check) = restart_check.as_mut().as_pin_mut()
                    && check.poll(cx).is_ready()
                {
                    cx.waker().wake_by_ref();
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// The place of one cast among the waiting senders of all workers. Only one of them takes the cast,
/// so a worker that hangs would otherwise collect the wakers of all later senders.
struct Place<'a, P: Protocol + ?Sized> {
    pool: &'a PoolTarget<P>,
    task: Arc<TaskWaker>,
    /// It differs from the waker of the task, which may wait at the same workers for other
    /// messages.
    waker: Waker,
    claims: Vec<RoomClaim>,
}

struct TaskWaker(Waker);

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.0.wake_by_ref();
    }
}

impl<'a, P: Protocol + ?Sized> Place<'a, P> {
    fn new(pool: &'a PoolTarget<P>, task: &Waker) -> Self {
        let task = Arc::new(TaskWaker(task.clone()));
        let waker = Waker::from(Arc::clone(&task));
        Self {
            pool,
            task,
            waker,
            claims: Vec::new(),
        }
    }
}

impl<P: Protocol + ?Sized> Drop for Place<'_, P> {
    fn drop(&mut self) {
        for name in self.pool.pool.__workers().unwrap_or_default() {
            if let Some(worker) = find_named::<P>(self.pool.node(), name) {
                worker.forget_sender(&self.waker);
            }
        }
    }
}

impl<P: Protocol + ?Sized> ProtocolTarget<P> for PoolTarget<P> {
    fn node(&self) -> &LocalNode {
        self.chosen.node()
    }

    fn edge(&self) -> CallEdge {
        self.chosen.edge()
    }

    fn call(
        &self,
        call: P::Call,
        guard: CallGuard,
        by: FoundBy,
    ) -> Result<Option<Box<dyn AnyUnqueued>>, CallError> {
        self.chosen.call(call, guard, by)
    }

    fn cast(&self, cast: P::Cast, by: FoundBy) -> Result<(), CastError<P::Cast>> {
        self.chosen.cast(cast, by)
    }

    fn try_cast(&self, cast: P::Cast, cx: Option<&Context<'_>>) -> Result<(), CastError<P::Cast>> {
        self.chosen.try_cast(cast, cx)
    }

    fn claim_room(&self) -> RoomClaim {
        self.chosen.claim_room()
    }

    fn forget_sender(&self, sender: &Waker) {
        self.chosen.forget_sender(sender);
    }

    fn hold_cast(self: Arc<Self>, cast: P::Cast, by: FoundBy) -> Result<(), CastError<P::Cast>> {
        Arc::clone(&self.chosen).hold_cast(cast, by)
    }

    fn cast_wait(
        self: Arc<Self>,
        cast: P::Cast,
        timeout: Duration,
        by: FoundBy,
    ) -> WaitingCast<P::Cast> {
        // A cast that is held for a commit, or reported to a search for mistakes, needs its
        // receiver now.
        if effects::are_held() || explorer::is_installed() {
            return Arc::clone(&self.chosen).cast_wait(cast, timeout, by);
        }
        match self.try_cast(cast, None) {
            Ok(()) => Box::pin(ready(Ok(()))),
            Err(error) => Box::pin(self.wait_for_room(error.into_message(), timeout)),
        }
    }
}

fn find_named<P: Protocol + ?Sized>(
    node: &LocalNode,
    name: &str,
) -> Option<Arc<dyn ProtocolTarget<P>>> {
    let mut pid = node.whereis(name)?;
    loop {
        match find(node, pid) {
            Some(worker) => return Some(worker),
            None => pid = node.next_holder(name, pid)?,
        }
    }
}

/// Counts a cast that has found no room, and returns its error.
fn refused<P: Protocol + ?Sized>(cast: P::Cast) -> CastError<P::Cast> {
    count_refused_cast::<P>();
    CastError::Full(cast)
}
