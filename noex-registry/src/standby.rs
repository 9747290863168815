//! `Standby`: waits until a child of a supervisor can take a name that another process has.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use noex_core::{Pid, report};
use noex_gen_server::HolderChange;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::Registry;
use crate::proto::{ClaimHistory, Input, Prospect, is_node_pid};

/// How long a process that takes over a name waits for the previous holder to end. This is less
/// than the default time-out of a call (5 s), because calls to the name are waiting too, and the
/// new holder needs time to start and answer them.
const END_TIMEOUT: Duration = Duration::from_secs(3);

/// An extension of a node: how long its standbys leave a free name to other nodes.
#[derive(Debug)]
#[expect(clippy::exhaustive_structs, reason = "noex-placement creates it")]
pub struct StandbyDelay(pub Option<Duration>);

/// A child that stands by for a name. Dropping it cancels its reservation.
pub(crate) struct Standby {
    registry: Arc<Registry>,
    name: Arc<str>,
    reservation: Mutex<Option<ClaimHistory>>,
}

/// How the wait for a released name has ended.
enum Outcome {
    /// All members have granted the reservation.
    Granted,
    /// Another process has taken the name first.
    TakenBy(Pid),
}

impl Standby {
    /// Returns a future that completes when all members have granted the name to this node. The
    /// name then stays reserved until a process of this node registers it, or the future is
    /// dropped. Never completes on a node that is draining.
    pub(crate) fn wait(registry: Arc<Registry>, name: &str, holder: Pid) -> HolderChange {
        let standby = Arc::new(Self {
            registry,
            name: name.into(),
            reservation: Mutex::new(None),
        });
        let mut granted = Box::pin(Arc::clone(&standby).granted(holder));
        Box::pin(poll_fn(move |cx| {
            // An async block would drop the standby as soon as it completes.
            let _kept = &standby;
            granted.as_mut().poll(cx)
        }))
    }

    async fn granted(self: Arc<Self>, mut holder: Pid) {
        loop {
            self.released(holder).await;
            if let Some(delay) = self.delay() {
                sleep(delay).await;
            }
            let published = self.registry.published();
            let step = || self.step(holder);
            match published.wait_for_name(&self.name, step).await {
                Outcome::TakenBy(next) => holder = next,
                Outcome::Granted => return,
            }
        }
    }

    fn delay(&self) -> Option<Duration> {
        self.registry.node()?.extension::<StandbyDelay>()?.0
    }

    /// Waits until `holder` no longer has the name, and then at most [`END_TIMEOUT`] for its end.
    async fn released(&self, holder: Pid) {
        let name = &*self.name;
        let published = self.registry.published();
        let released = || match published.holder(name) {
            Some(now) if now == holder => None,
            Some(_) | None => Some(()),
        };
        published.wait_for_name(name, released).await;
        // The previous holder may still be running, because a stopping node releases its names
        // before it stops its processes. A reservation has no process to wait for.
        if is_node_pid(holder) {
            return;
        }
        if let Some(ended) = self.registry.node().map(|node| node.ended(holder))
            && timeout(END_TIMEOUT, ended).await.is_err()
        {
            report!(
                warn, EventKind::UncleanStop,
                name, %holder, timeout = ?END_TIMEOUT,
                "timed out waiting for the previous holder of the name to end"
            );
        }
    }

    /// Reserves the name if it is free. Returns `None` to wait for the next change. `ended` is the
    /// last holder.
    fn step(&self, ended: Pid) -> Option<Outcome> {
        let mut reservation = self.reservation.lock();
        match self.registry.prospect(&self.name, *reservation) {
            Prospect::Granted => Some(Outcome::Granted),
            Prospect::Held(holder) if self.registry.whereis(&self.name) == Some(holder) => {
                Some(Outcome::TakenBy(holder))
            }
            Prospect::Offered(holder) if holder != ended => Some(Outcome::TakenBy(holder)),
            Prospect::Free | Prospect::Offered(_) => {
                *reservation = self.registry.reserve(&self.name);
                None
            }
            Prospect::Held(_) | Prospect::Undecided => None,
        }
    }
}

impl Drop for Standby {
    fn drop(&mut self) {
        if let Some(history) = self.reservation.get_mut().take() {
            let name = Arc::clone(&self.name);
            self.registry
                .handle_now(Input::CancelReservation { name, history });
        }
    }
}
