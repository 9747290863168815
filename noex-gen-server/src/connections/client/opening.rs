//! `Opening`: sends the request for a connection until it has a snapshot and a mark.

use std::any::Any;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::call::deadline_after;
use noex_core::runtime::lend;
use noex_core::{CallError, LocalNode};
use tokio::time::Instant;
use tokio::time::{sleep, timeout, timeout_at};

use super::receiver::Reader;
use super::receivers::Receivers;
use super::request_permits::{RequestPermit, RequestPermits};
use crate::calls::enveloped::{Next, OutsideCauses, Reach, Repeats};
use crate::connections::message::Occasion;
use crate::connections::{ClientId, Counts};
use crate::durable::BoxFuture;

/// How long a connection tries to get a new snapshot.
const RECONNECT_TIMEOUT: Duration = Duration::from_mins(1);

/// A reply can overtake its mark, and the mark can then be lost with its session. So the request is
/// repeated if the mark takes this long. The time doubles, in case the network is only slow.
const MARK_TIMEOUT: Duration = Duration::from_secs(1);

/// A server that starts waits 250 ms for its clients, so they must not pause for longer.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// The call of a `#[connect]` handler, with its address.
pub(super) trait Request<T>: Send + Sync {
    fn server(&self) -> Server;

    fn send(
        &self,
        client: ClientId,
        if_exists: bool,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Answer<T>, CallError>>;
}

/// What an address says about its server.
pub(super) struct Server {
    pub(super) hash: u64,
    pub(super) is_process: bool,
    pub(super) is_durable: bool,
}

/// The error of a `#[connect]` handler.
pub(super) type Refusal = Box<dyn Any + Send>;

pub(super) enum Answer<T> {
    Accepted(T),
    Refused(Refusal),
    /// The entity has no state.
    Absent,
}

/// A snapshot, and the reader of the values after it.
pub(super) type Opened<T> = Result<Answer<(T, Reader)>, CallError>;

#[derive(Clone)]
pub(super) struct Opening<T> {
    pub(super) node: LocalNode,
    pub(super) request: Arc<dyn Request<T>>,
    pub(super) if_exists: bool,
}

impl<T: Send> Opening<T> {
    /// Opens a new connection. As with a call, it is an error if the server does not exist or fails.
    pub(super) async fn first(&self, timeout: Duration) -> Opened<T> {
        self.open(timeout, Occasion::First).await
    }

    /// Creates a timer, also for a caller that has neither a runtime nor a current node any more.
    fn timer<F>(&self, create: impl FnOnce() -> F) -> F {
        lend(|| Some(self.node.clone()), create)
    }

    /// Opens a connection again. The client stays listed until then if it still has a `replaced` one.
    pub(super) async fn again(mut self, pause: Duration, replaced: Option<Reader>) -> Opened<T> {
        if !pause.is_zero() {
            self.timer(|| sleep(pause)).await;
        }
        // A reconnect must not undo a deletion.
        let is_durable = self.request.server().is_durable;
        self.if_exists |= is_durable;
        let occasion = match replaced {
            Some(_) => Occasion::Replacement,
            None => Occasion::Return,
        };

        match self.open(RECONNECT_TIMEOUT, occasion).await? {
            Answer::Accepted(opened) => {
                Counts::of(&self.node).add_reconnect();
                Ok(Answer::Accepted(opened))
            }
            // Nothing has deleted this entity: it has ended without closing its connections.
            Answer::Absent if !is_durable => Err(CallError::NoProcess),
            answer => Ok(answer),
        }
    }

    async fn open(&self, time: Duration, occasion: Occasion) -> Opened<T> {
        let is_first = occasion == Occasion::First;
        let mut patience = Patience::new(time, occasion);
        let server = self.request.server();
        let receiver = Receivers::of(&self.node).for_server(&self.node, server.hash)?;
        let permits = RequestPermits::of(&self.node, server.hash);
        let reach = if server.is_process {
            Reach::Process
        } else {
            Reach::Holder
        };
        let mut repeats = Repeats::new(reach, true);
        let mut mark_timeout = MARK_TIMEOUT;

        loop {
            let permit = self.wait_for_permit(&permits, &mut patience).await?;
            let reader = receiver.add_reader(occasion)?;
            let sent = Instant::now();
            let request = self
                .request
                .send(reader.id(), self.if_exists, patience.left());
            let answer = permits.take(permit, request).await;
            if matches!(answer, Err(CallError::Timeout)) {
                patience.renew(&permits, sent);
            }

            let error = match answer {
                Ok(Answer::Accepted(snapshot)) => {
                    let marked = poll_fn(|cx| reader.backlog.poll_marked(cx));
                    let limit = mark_timeout.min(patience.left());
                    if self.timer(|| timeout(limit, marked)).await.is_ok() {
                        return Ok(Answer::Accepted((snapshot, reader)));
                    }
                    mark_timeout *= 2;
                    CallError::Timeout
                }
                Ok(Answer::Refused(refusal)) => return Ok(Answer::Refused(refusal)),
                Ok(Answer::Absent) => return Ok(Answer::Absent),
                Err(error) => error,
            };
            drop(reader);

            let outside = self
                .node
                .extension()
                .map_or(OutsideCauses::NONE, |known| *known);
            let cause = match &error {
                CallError::NoProcess | CallError::TooManyEntities
                    if is_first && repeats.is_first() =>
                {
                    return Err(error);
                }
                CallError::Exited(reason) if is_first && !outside.contain(reason) => {
                    return Err(error);
                }
                // This can be the answer of a host in the last step of its stop.
                CallError::NoNode if !self.node.is_draining() => CallError::Draining,
                // The server may be on its way through a node with another version of the program.
                _ if !is_first && error.is_not_understood() => CallError::Draining,
                _ => error.clone(),
            };
            match repeats.failed(cause, patience.left(), outside) {
                Next::Repeat { after } => self.timer(|| sleep(after.min(PAUSE_MAX))).await,
                Next::FailAtDeadline(_) if error == CallError::Timeout => {
                    return Err(permits.error_at_deadline());
                }
                Next::Fail(_) | Next::FailAtDeadline(_) => return Err(error),
            }
        }
    }

    async fn wait_for_permit(
        &self,
        permits: &Arc<RequestPermits>,
        patience: &mut Patience,
    ) -> Result<RequestPermit, CallError> {
        let began = Instant::now();
        let mut next = pin!(permits.next(&self.node));
        loop {
            let waited = self
                .timer(|| timeout_at(patience.deadline, &mut next))
                .await;
            patience.renew(permits, began);
            match waited {
                Ok(permit) => return Ok(permit),
                Err(_) if patience.left().is_zero() => return Err(permits.error_at_deadline()),
                Err(_) => {}
            }
        }
    }
}

/// How long a client still tries to get its snapshot.
struct Patience {
    deadline: Instant,
    /// The time of a reconnect. That of a first connection is a fixed time-out.
    renewal: Option<Duration>,
}

impl Patience {
    fn new(time: Duration, occasion: Occasion) -> Self {
        Self {
            deadline: deadline_after(Instant::now(), time),
            renewal: match occasion {
                Occasion::First => None,
                Occasion::Return | Occasion::Replacement => Some(time),
            },
        }
    }

    /// Lets the time of a reconnect begin again with the last answer after `since`. A server that
    /// answers others is within reach, however many wait for it.
    fn renew(&mut self, permits: &RequestPermits, since: Instant) {
        if let Some(time) = self.renewal
            && let Some(answered) = permits.last_answer()
            && answered > since
        {
            self.deadline = answered + time;
        }
    }

    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }
}
