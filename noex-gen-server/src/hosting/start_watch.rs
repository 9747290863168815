//! Watches the start of an entity, and ends it if it must not continue.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::call::Inbound;
use noex_core::process::catch_future;
use noex_core::{ExitReason, LocalNode, codec, effects};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::time::{Instant, Sleep, sleep};

use crate::hosting::entity::{AnyEntity, answer_locate};
use crate::hosting::server_process::{Queued, ServerProcess};
use crate::lifecycle::ending::{Cause, Interrupt, Phase};
use crate::run::request::protocol_of;

/// How often a slow `init` looks for a request to stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Why a server did not start.
pub(crate) struct NotStarted {
    pub(crate) cause: Cause,
    pub(crate) reason: ExitReason,
}

impl NotStarted {
    /// The entity has no state, and none of its messages needs one.
    pub(crate) const NOT_NEEDED: Self = Self::new(Cause::Asked, ExitReason::Normal);

    const fn new(cause: Cause, reason: ExitReason) -> Self {
        Self { cause, reason }
    }
}

impl From<ExitReason> for NotStarted {
    fn from(reason: ExitReason) -> Self {
        Self::new(Cause::Itself, reason)
    }
}

/// Waits for a phase of a start. Gives up if `hook` says so. If there is a `limit`, also gives up
/// after this time, and for a request to stop.
///
/// `work` should be a trait object, so that this is not compiled for each type of server.
pub(crate) async fn watch<T>(
    process: &dyn ServerProcess,
    hook: &dyn Interrupt,
    phase: Phase,
    limit: Option<Duration>,
    work: impl Future<Output = Result<T, ExitReason>>,
) -> Result<T, NotStarted> {
    let mut work = pin!(catch_future(work));
    let mut patience = limit.map(Patience::new);
    poll_fn(|cx| {
        match work.as_mut().poll(cx) {
            Poll::Ready(Ok(Ok(done))) => return Poll::Ready(Ok(done)),
            Poll::Ready(Ok(Err(reason))) => return Poll::Ready(Err(reason.into())),
            Poll::Ready(Err(panic)) => return Poll::Ready(Err(ExitReason::Panic(panic).into())),
            Poll::Pending => {}
        }

        if hook.interrupts(phase) {
            return Poll::Ready(Err(NotStarted::new(Cause::Asked, ExitReason::Moved)));
        }
        match &mut patience {
            Some(patience) => patience.poll_ended(process, cx).map(Err),
            None => Poll::Pending,
        }
    })
    .await
}

/// Limits the wait for a slow `init`.
struct Patience {
    limit: Duration,
    /// When the wait began, and the timer of the next check. An `init` that does not wait needs none.
    waiting: Option<(Instant, Pin<Box<Sleep>>)>,
}

impl Patience {
    const fn new(limit: Duration) -> Self {
        Self {
            limit,
            waiting: None,
        }
    }

    /// Waits until the limit is reached, or `process` is asked to stop.
    fn poll_ended(
        &mut self,
        process: &dyn ServerProcess,
        cx: &mut Context<'_>,
    ) -> Poll<NotStarted> {
        let limit = self.limit;
        let (began, next_check) = self
            .waiting
            .get_or_insert_with(|| (Instant::now(), Box::pin(sleep(CHECK_INTERVAL))));
        loop {
            ready!(next_check.as_mut().poll(cx));
            if began.elapsed() >= limit {
                let reason = ExitReason::error(format_args!("init took longer than {limit:?}"));
                return Poll::Ready(NotStarted::new(Cause::SlowInit, reason));
            }
            if let Some(reason) = take_stop(process) {
                return Poll::Ready(NotStarted::new(Cause::Asked, reason));
            }
            next_check.as_mut().reset(Instant::now() + CHECK_INTERVAL);
        }
    }
}

/// A `Locate` without its reply handle.
#[derive(Deserialize)]
struct Locate {
    stop: Option<IgnoredAny>,
    #[serde(rename = "reply")]
    _reply: IgnoredAny,
}

/// Answers a request to stop the entity, and returns the exit reason. A request behind other
/// messages only overtakes them when it would otherwise time out. They then go to the next process.
fn take_stop(process: &dyn ServerProcess) -> Option<ExitReason> {
    let now = Instant::now();
    let mut is_behind_message = false;
    let request = process.take_first(&mut |item| {
        if !is_wanted(item, process.node(), now) {
            return false;
        }
        if let Queued::Encoded(inbound) = item
            && is_stop(inbound)
        {
            let times_out_soon = inbound.skip_reason(now + 2 * CHECK_INTERVAL).is_some();
            return !is_behind_message || times_out_soon;
        }
        is_behind_message = true;
        false
    })?;
    // A durable server would hold the reply until it has a state to store.
    effects::immediately(|| {
        let (reason, reply) = answer_locate(*request, process.pid())?;
        reply.send(process.pid());
        Some(reason)
    })
}

/// Returns `true` for a cast, and for a call that its caller still waits for.
fn is_wanted(item: Queued<'_>, node: &LocalNode, now: Instant) -> bool {
    match item {
        Queued::Info => false,
        Queued::Request(Some(guard)) => guard.skip_reason(node).is_none(),
        Queued::Request(None) => true,
        Queued::Encoded(inbound) => inbound.skip_reason(now).is_none(),
    }
}

fn is_stop(inbound: &Inbound) -> bool {
    if inbound.protocol() != protocol_of::<AnyEntity>() {
        return false;
    }
    let decoded: Result<Locate, _> = codec::decode_value(inbound.payload());
    matches!(decoded, Ok(Locate { stop: Some(_), .. }))
}
