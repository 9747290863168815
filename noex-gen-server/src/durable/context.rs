//! The methods with which a durable server commits, sets its alarm and deletes its state.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use noex_core::{ExitReason, Pid, explorer};

use super::{Change, Keeper, has_casts, is_durable, store_time};
use crate::context::pending_work::PendingWork;
use crate::versions::Storable;
use crate::{Context, Flow, GenServer};

/// The message that a durable server receives when its [alarm](Context::alarm_at) is due. Handle it
/// with `#[info] fn ring(&mut self, _alarm: Alarm)`.
///
/// # Examples
/// A trial account that is deleted after a while unless the customer pays, even if all nodes
/// restart in between:
/// ```
/// use std::time::{Duration, SystemTime};
///
/// use noex::prelude::*;
///
/// #[derive(Serialize, Deserialize)]
/// struct Trial;
///
/// #[noex::server(entity, durable, protocol = "trial")]
/// impl Trial {
///     fn init(_customer: u64, cx: &mut Context<Self>) -> Self {
///         cx.alarm_after(Duration::from_secs(10));
///         Self
///     }
///
///     #[call]
///     fn extend(&mut self, by: Duration, cx: &mut Context<Self>) -> Option<SystemTime> {
///         cx.alarm_at(cx.alarm()? + by);
///         cx.alarm()
///     }
///
///     #[call]
///     fn pay(&mut self, cx: &mut Context<Self>) {
///         cx.cancel_alarm();
///     }
///
///     #[info]
///     fn expire(&mut self, _alarm: Alarm, cx: &mut Context<Self>) {
///         cx.delete_state();
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = noex::testing::node().await;
/// Trial::host(()).await?;
/// Trial::of(1).extend(Duration::from_secs(5)).await?;
/// Trial::of(2).pay().await?;
///
/// tokio::time::sleep(Duration::from_secs(20)).await;
/// assert_eq!(Trial::of(1).pay().if_exists().await?, None);
/// assert_eq!(Trial::of(2).pay().if_exists().await?, Some(()));
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Alarm;

/// Methods for durable servers. Calling them in a server that is not durable is a compile error.
impl<S: GenServer> Context<S> {
    /// Stores the state in the middle of a handler, and sends any replies and casts that were
    /// waiting for the commit.
    ///
    /// Call `cx.commit(self).await` before an action that can't be rolled back, such as a call.
    ///
    /// The commit waits for as long as the store is unavailable. If the store rejects the state,
    /// the server exits, and the rest of the handler does not run.
    ///
    /// # Panics
    /// Panics if the state can't be encoded, can't be decoded again, or is larger than 1 MiB. Also
    /// panics if the commit exceeds any other limit.
    ///
    /// # Examples
    /// Store the invoice number before it is printed, so that a crash can't issue it twice:
    /// ```
    /// use noex::prelude::*;
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Invoices {
    ///     last: u64,
    /// }
    ///
    /// #[noex::server(entity, durable, protocol = "invoices")]
    /// impl Invoices {
    ///     fn init(_year: u32) -> Self {
    ///         Self { last: 0 }
    ///     }
    ///
    ///     #[call]
    ///     async fn issue(&mut self, cx: &mut Context<Self>) -> u64 {
    ///         self.last += 1;
    ///         cx.commit(self).await;
    ///         print_invoice(self.last, cx.epoch());
    ///         self.last
    ///     }
    /// }
    ///
    /// fn print_invoice(number: u64, _fencing_token: u64) {
    ///     assert!(number != 1, "the printer is jammed");
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = noex::testing::node().await;
    /// Invoices::host(()).await?;
    /// assert!(Invoices::of(2027_u32).issue().await.is_err());
    /// assert_eq!(Invoices::of(2027_u32).issue().await?, 2);
    /// # Ok(())
    /// # }
    /// ```
    #[expect(clippy::panic, reason = "the handler must not continue")]
    pub fn commit(&self, state: &S) -> impl Future<Output = ()> + Send + use<'_, S> {
        let keeper = self.checked_keeper();
        explorer::did(|| explorer::Effect::Commits);
        if let Err(reason) = keeper.commit(state) {
            panic!("{reason}");
        }
        poll_fn(|cx| keeper.poll_committed(cx))
    }

    /// Delivers an [`Alarm`] at `time`, or as soon as possible afterwards. A server has one alarm,
    /// so this replaces any existing alarm.
    ///
    /// The alarm is stored with the state, and starts the entity if it is not running. The alarm is
    /// cleared in the same write that stores its handler's changes, so those changes take effect
    /// exactly once. If the handler fails, or its node crashes before that write, the handler runs
    /// again from the start, including any part before a [`commit`](Self::commit).
    ///
    /// A failing alarm is retried with a backoff that grows from 1 s to 5 minutes.
    ///
    /// If many alarms are due, the earliest ones fire first. Entities that are handling their
    /// alarms take up at most half of this entity type's `limit` on the node, not counting any that
    /// take longer than 10 s. `Store::alarms` lists the alarms that are set.
    ///
    /// In new code, prefer a named timer: [`schedule`](Self::schedule).
    ///
    /// # Examples
    /// See [`Alarm`].
    pub fn alarm_at(&self, time: SystemTime) {
        let time = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        self.checked_keeper().change(Change::Alarm(Some(time)));
    }

    /// Like [`alarm_at`](Self::alarm_at), but fires after `delay`. In `noex::testing` clusters, the
    /// delay follows the paused clock.
    ///
    /// In new code, prefer a named timer: [`schedule`](Self::schedule).
    ///
    /// # Examples
    /// See [`Alarm`].
    pub fn alarm_after(&self, delay: Duration) {
        let time = store_time(self.node()).saturating_add(delay);
        self.checked_keeper().change(Change::Alarm(Some(time)));
    }

    /// Removes the alarm.
    ///
    /// # Examples
    /// See [`Alarm`].
    pub fn cancel_alarm(&self) {
        self.checked_keeper().change(Change::Alarm(None));
    }

    /// Returns the time of the alarm, if one is set.
    ///
    /// # Examples
    /// See [`Alarm`].
    #[must_use]
    pub fn alarm(&self) -> Option<SystemTime> {
        self.checked_keeper().alarm()
    }

    /// Removes the state, the alarm and the timers from the store as part of the next commit, and
    /// stops the server after the handler returns. The next time the server starts, it runs `init`.
    ///
    /// Durable messages that the server has sent are still delivered. If durable messages are still
    /// waiting to be delivered to a deleted entity, they recreate the entity, unless they were sent
    /// with [`if_exists`](super::Delivery::if_exists).
    ///
    /// # Examples
    /// See [`Alarm`].
    pub fn delete_state(&self) {
        let has_casts = has_casts::<S>();
        self.checked_keeper().change(Change::Delete { has_casts });
        if let Some(clients) = self.pending_work().clients.get() {
            clients.set_deleted();
        }
    }

    /// Returns the epoch: a number that is higher than the epoch of any earlier instance of this
    /// server on another node.
    ///
    /// Pass the epoch to other systems as a fencing token. The other system should reject any epoch
    /// lower than the highest one it has seen. This protects that system from a stale handler that
    /// resumes after its node was paused.
    ///
    /// # Examples
    /// See [`commit`](Self::commit).
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.checked_keeper().epoch()
    }

    /// Marks the current handler as read-only, so that the state is not encoded after it. Used for
    /// handlers that take `&self`.
    #[doc(hidden)]
    pub fn set_read_only(&self) {
        self.checked_keeper().change(Change::ReadOnly);
    }

    /// Queues the state for writing after a callback. Returns what the server does next.
    pub(crate) fn save(&self, state: &S, flow: Flow) -> Result<Flow, ExitReason> {
        self.pending_work()
            .save(self.pid(), state, flow, &|| self.deadline())
    }

    pub(crate) fn keeper(&self) -> &Arc<dyn Keeper> {
        self.pending_work().keeper()
    }

    pub(super) fn checked_keeper(&self) -> &Arc<dyn Keeper> {
        const {
            assert!(
                is_durable::<S>(),
                "this method needs #[noex::server(durable)]"
            );
        }
        self.keeper()
    }
}

impl PendingWork {
    pub(super) fn attach(&self, keeper: Arc<dyn Keeper>) {
        let _attached_before = self.keeper.set(keeper);
        // This records the end of the start, also for a server without an idle timeout.
        self.set_pending();
    }

    #[inline]
    pub(crate) fn keeper(&self) -> &Arc<dyn Keeper> {
        self.keeper.get().expect("a durable server has a keeper")
    }

    /// See [`Context::save`].
    #[inline]
    pub(super) fn save(
        &self,
        pid: Pid,
        state: &dyn Storable,
        flow: Flow,
        deadline: &dyn Fn() -> Option<tokio::time::Instant>,
    ) -> Result<Flow, ExitReason> {
        explorer::with(|explorer| explorer.handler_ends(pid));
        let continues = || self.has_continuation();
        let flow_of_keeper = self.keeper().end_handler(state, &continues, deadline)?;
        Ok(match flow {
            Flow::Continue => flow_of_keeper,
            Flow::Stop(reason) => Flow::Stop(reason),
        })
    }
}
