//! `Opening`: sends the request for a connection until it has a snapshot and a mark.

use std::any::Any;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use noex_core::call::deadline_after;
use noex_core::{CallError, LocalNode};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::receiver::Reader;
use super::receivers::Receivers;
use super::turns::Turns;
use crate::connections::{ClientId, Counts};
use crate::durable::BoxFuture;
use crate::wrapped::{Next, OutsideCauses, Reach, Repeats};

/// How long a connection tries to get a new snapshot.
const RECONNECT_TIMEOUT: Duration = Duration::from_mins(1);

/// A reply can overtake its mark, and the mark can then be lost with its session. So the request is
/// repeated if the mark takes this long. The time doubles, in case the network is only slow.
const MARK_TIMEOUT: Duration = Duration::from_secs(1);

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
        self.open(timeout, true).await
    }

    /// Opens a connection that was cut.
    pub(super) async fn again(mut self, pause: Duration) -> Opened<T> {
        if !pause.is_zero() {
            sleep(pause).await;
        }
        // A reconnect must not undo a deletion.
        self.if_exists |= self.request.server().is_durable;
        let opened = self.open(RECONNECT_TIMEOUT, false).await;
        if let Ok(Answer::Accepted(_)) = opened {
            Counts::of(&self.node).add_reconnect();
        }
        opened
    }

    async fn open(&self, time: Duration, is_first: bool) -> Opened<T> {
        let mut deadline = deadline_after(Instant::now(), time);
        let server = self.request.server();
        let receiver = Receivers::of(&self.node).for_server(&self.node, server.hash)?;
        let turns = Turns::of(&self.node, server.hash);
        let reach = if server.is_process {
            Reach::Process
        } else {
            Reach::Holder
        };
        let mut repeats = Repeats::new(reach, true);
        let mut mark_timeout = MARK_TIMEOUT;

        loop {
            let mut next_turn = turns.next(&self.node);
            let turn = loop {
                let answers = turns.answers();
                let waited = timeout_at(deadline, &mut next_turn).await;
                // A server that answers others is within reach, however many wait for it.
                if !is_first && turns.answers() > answers {
                    deadline = Instant::now() + time;
                }
                match waited {
                    Ok(turn) => break turn,
                    Err(_) if Instant::now() >= deadline => return Err(CallError::Timeout),
                    Err(_) => {}
                }
            };

            let left = || deadline.saturating_duration_since(Instant::now());
            let reader = receiver.add_reader()?;
            let answer = self.request.send(reader.id(), self.if_exists, left()).await;
            if answer.is_ok() {
                turns.add_answer();
            }
            drop(turn);

            let error = match answer {
                Ok(Answer::Accepted(snapshot)) => {
                    let marked = poll_fn(|cx| reader.backlog.poll_marked(cx));
                    if timeout(mark_timeout.min(left()), marked).await.is_ok() {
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
            match repeats.failed(cause, left(), outside) {
                Next::Repeat { after } => sleep(after).await,
                Next::Fail(_) | Next::FailAtDeadline(_) => return Err(error),
            }
        }
    }
}
