//! `PoolTarget`: the worker that a pool has chosen for one message.

use std::future::{poll_fn, ready};
use std::sync::Arc;
use std::task::{Context, Poll};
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
        is_worker_missing: bool,
    },
}

impl<P: Protocol + ?Sized> PoolTarget<P> {
    /// Returns `None` if `pool` is not a pool, or has no running worker that accepts `P`.
    pub(super) fn choose(node: &LocalNode, pool: &Arc<dyn Whereis + Send + Sync>) -> Option<Self> {
        let workers = pool.__workers()?;
        let chosen = match pool.__take_turn(node).and_then(|pid| find(node, pid)) {
            Some(chosen) => chosen,
            // The least busy worker may have ended just now.
            None => workers.iter().find_map(|name| find_named(node, name))?,
        };
        let pool = Arc::clone(pool);
        Some(Self { pool, chosen })
    }

    /// Queues `cast` for the first worker that has room. `claims` has a place for each worker.
    fn offer(
        &self,
        mut cast: P::Cast,
        claims: &mut Vec<Option<RoomClaim>>,
        cx: &Context<'_>,
    ) -> Offer<P::Cast> {
        let mut is_worker_missing = false;
        let mut is_sender_full = false;
        let mut can_get_room = false;
        let workers = self.pool.__workers().unwrap_or_default();
        claims.resize_with(workers.len(), || None);
        for (name, claim) in workers.iter().zip(claims) {
            let Some(worker) = find_named::<P>(self.node(), name) else {
                is_worker_missing = true;
                continue;
            };
            let Err(error) = worker.try_cast(cast, claim, Some(cx)) else {
                return Offer::Finished(Ok(()));
            };
            match error {
                // While the sender waits, it can't make room in its own mailbox.
                CastError::Full(_) if worker.edge().is_self_call() => {
                    *claim = None;
                    is_sender_full = true;
                }
                CastError::Full(_) => can_get_room = true,
                _ => is_worker_missing = true,
            }
            cast = error.into_message();
        }

        if can_get_room {
            Offer::Waiting {
                cast,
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
        let sleep = |time| runtime::delay(Some(self.node()), time);
        let mut unsent = Some(cast);
        let mut deadline = sleep(timeout);
        let mut restart_check = None;
        let mut claims = Vec::new();
        poll_fn(|cx| {
            let cast = unsent.take().expect("the cast is not finished");
            let (cast, is_worker_missing) = match self.offer(cast, &mut claims, cx) {
                Offer::Finished(outcome) => return Poll::Ready(outcome),
                Offer::Waiting {
                    cast,
                    is_worker_missing,
                } => (cast, is_worker_missing),
            };
            if deadline.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(refused::<P>(cast)));
            }

            unsent = Some(cast);
            if is_worker_missing {
                let check = restart_check.get_or_insert_with(|| sleep(RESTART_CHECK_INTERVAL));
                if check.as_mut().poll(cx).is_ready() {
                    restart_check = None;
                    cx.waker().wake_by_ref();
                }
            }
            Poll::Pending
        })
        .await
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
        can_wait: bool,
    ) -> Result<Option<Box<dyn AnyUnqueued>>, CallError> {
        self.chosen.call(call, guard, by, can_wait)
    }

    fn cast(&self, cast: P::Cast, by: FoundBy) -> Result<(), CastError<P::Cast>> {
        self.chosen.cast(cast, by)
    }

    fn try_cast(
        &self,
        cast: P::Cast,
        claim: &mut Option<RoomClaim>,
        cx: Option<&Context<'_>>,
    ) -> Result<(), CastError<P::Cast>> {
        self.chosen.try_cast(cast, claim, cx)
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
        match self.try_cast(cast, &mut None, None) {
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
