//! Watches the start of an entity, and ends it if it must not continue.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use noex_core::call::Inbound;
use noex_core::mailbox::Incoming;
use noex_core::process::{Process, catch_future};
use noex_core::{ExitReason, codec, effects};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::time::{Instant, Sleep, sleep};

use crate::ending::{Cause, ExitHook, Phase};
use crate::entity::{AnyEntity, answer_locate};
use crate::request::protocol_of;
use crate::{GenServer, Request};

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
pub(crate) async fn watch<S: GenServer, T>(
    process: &Process<Request<S>>,
    hook: &impl ExitHook<S>,
    phase: Phase,
    limit: Option<Duration>,
    work: impl Future<Output = Result<T, ExitReason>>,
) -> Result<T, NotStarted> {
    let mut work = pin!(catch_future(work));
    let mut timer: Option<(Instant, Pin<Box<Sleep>>)> = None;
    poll_fn(|cx| {
        if let Poll::Ready(done) = work.as_mut().poll(cx) {
            return Poll::Ready(Ok(done.map_err(ExitReason::Panic)??));
        }
        if hook.interrupts(phase) {
            return Poll::Ready(Err(NotStarted::new(Cause::Asked, ExitReason::Moved)));
        }
        let Some(limit) = limit else {
            return Poll::Pending;
        };
        let start_timer = || (Instant::now(), Box::pin(sleep(CHECK_INTERVAL)));
        let (began, timer) = timer.get_or_insert_with(start_timer);
        while timer.as_mut().poll(cx).is_ready() {
            if began.elapsed() >= limit {
                let reason = ExitReason::error(format_args!("init took longer than {limit:?}"));
                return Poll::Ready(Err(NotStarted::new(Cause::SlowInit, reason)));
            }
            if let Some(reason) = take_stop(process) {
                return Poll::Ready(Err(NotStarted::new(Cause::Asked, reason)));
            }
            timer.as_mut().reset(Instant::now() + CHECK_INTERVAL);
        }
        Poll::Pending
    })
    .await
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
fn take_stop<S: GenServer>(process: &Process<Request<S>>) -> Option<ExitReason> {
    let (node, now, mut is_behind) = (process.node(), Instant::now(), false);
    let taken = process.mailbox().take_first(|item| {
        is_behind |= match item {
            Incoming::Info(_) => false,
            Incoming::Message(it) => it.guard().is_none_or(|it| it.skip_reason(node).is_none()),
            Incoming::Encoded(inbound) if inbound.skip_reason(now).is_some() => false,
            Incoming::Encoded(inbound) if is_stop(inbound) => {
                return !is_behind || inbound.skip_reason(now + 2 * CHECK_INTERVAL).is_some();
            }
            Incoming::Encoded(_) => true,
        };
        false
    });
    match taken? {
        // A durable server would hold the reply until it has a state to store.
        Incoming::Encoded(inbound) => {
            effects::immediately(|| answer_locate(*inbound, process.pid()))
        }
        Incoming::Message(_) | Incoming::Info(_) => None,
    }
}

fn is_stop(inbound: &Inbound) -> bool {
    inbound.protocol() == protocol_of::<AnyEntity>()
        && codec::decode_value(inbound.payload()).is_ok_and(|it: Locate| it.stop.is_some())
}
