//! `Queueing`: the steps of a cast that waits for room.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use noex_core::flow::Waiting;
use noex_core::mailbox::{PushError, RoomClaim};
use noex_core::runtime::{Delay, delay};
use noex_core::{CallError, LocalNode, Target, TraceContext, effects};

use super::any_cast::Push;
use super::{AnyCast, Place};
use crate::calls::enveloped::{self, Envelope};
use crate::durable::hold_cast;
use crate::hosting::entity::table_target;
use crate::hosting::holding_address::Unplaced;

/// How long a cast waits for room, unless it sets another time-out.
pub(crate) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// The delay before a cast is retried, in cases where there is no notification to wait for.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// The state of a cast that waits for room.
pub(crate) struct Queueing {
    wait: Wait,
    /// Set while the cast waits for room in a mailbox of this node.
    claim: Option<RoomClaim>,
    mode: Mode,
    /// Whether the cast was passed to the table of an entity or a distributed child.
    is_for_table: bool,
    /// Whether an entity without a state drops the cast.
    pub(crate) if_exists: bool,
    pub(super) timeout: Duration,
    /// The timer for `timeout`. Created when the cast first has to wait.
    deadline: Option<Delay>,
}

/// Whether a cast is sent directly, or was held until the state of a durable server was stored. The
/// sender of a held cast has already received `Ok`, so a full queue must not fail the cast.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Direct,
    /// A held `cast`. Without flow-control credit, the message is left in the session's queue or in
    /// the table of its entity, and the server does not wait for it.
    HeldCast,
    /// A held `cast_wait`. It waits for flow-control credit, which slows the sending server down.
    HeldCastWait,
}

/// What a cast waits for.
enum Wait {
    Nothing,
    /// Room in the mailbox of the process that the cast has found.
    Room,
    /// Flow-control credit for sending to another node.
    Credit {
        waiting: Waiting,
        can_retry: bool,
    },
    /// The end of the delay before the next attempt.
    Retry(Delay),
}

impl Queueing {
    pub(crate) const fn new(mode: Mode, timeout: Duration) -> Self {
        Self {
            wait: Wait::Nothing,
            claim: None,
            mode,
            is_for_table: false,
            if_exists: false,
            timeout,
            deadline: None,
        }
    }

    /// Tries to queue the message until the time-out. After an error, `cast` still has it.
    pub(super) fn poll(
        &mut self,
        cast: &mut dyn AnyCast,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        let polled = if effects::are_held() {
            self.poll_held(cast, cx)
        } else {
            self.poll_queued(cast, cx)
        };
        let outcome = match polled {
            // Most casts end here. Moving the large `Result` would slow them down.
            Poll::Ready(Ok(())) => {
                self.claim = None;
                return Poll::Ready(Ok(()));
            }
            Poll::Ready(outcome) => outcome,
            Poll::Pending => ready!(self.poll_deadline(cast, cx)),
        };
        // The sender may keep the finished future, but must not keep a claim.
        self.claim = None;
        if matches!(outcome, Err(CallError::Full)) {
            cast.count_refused();
        }
        Poll::Ready(outcome)
    }

    /// Whether the cast has had to wait.
    pub(super) const fn has_waited(&self) -> bool {
        self.deadline.is_some()
    }

    /// Whether the cast waits for something now.
    pub(super) const fn is_waiting(&self) -> bool {
        !matches!(self.wait, Wait::Nothing)
    }

    /// Like [`poll_queued`](Self::poll_queued), but for a cast sent by a durable server. The cast
    /// is held until the server's state is stored.
    #[cold]
    fn poll_held(
        &mut self,
        cast: &mut dyn AnyCast,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        loop {
            if let Wait::Retry(delay) = &mut self.wait {
                ready!(delay.as_mut().poll(cx));
            }
            let Err(cause) = hold_cast(cast, Mode::HeldCastWait, self.if_exists) else {
                return Poll::Ready(Ok(()));
            };
            if cause != CallError::Full || !effects::has_room() {
                return Poll::Ready(Err(cause));
            }
            if matches!(cast.place(self.if_exists), Ok(Place::Local)) {
                self.claim = Some(cast.process().claim_room());
            }
            self.wait = Wait::retry();
        }
    }

    /// Tries to queue the message. Unless this succeeds, the message stays in `cast`.
    fn poll_queued(
        &mut self,
        cast: &mut dyn AnyCast,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        loop {
            let place = match &mut self.wait {
                Wait::Credit { waiting, .. } if ready!(waiting.poll_sent(cx)) => {
                    return Poll::Ready(Ok(()));
                }
                Wait::Credit {
                    can_retry: false, ..
                } => Err(CallError::Full),
                Wait::Nothing | Wait::Credit { .. } => cast.place(self.if_exists),
                Wait::Room => Ok(Place::Local),
                Wait::Retry(delay) => {
                    ready!(delay.as_mut().poll(cx));
                    cast.place(self.if_exists)
                }
            };

            let next = match &place {
                Ok(Place::Local) => return self.poll_push(cast, cx),
                Ok(Place::Remote { node, target }) => self.send(cast, node, target),
                Ok(Place::Unplaced(entity)) => self.send_unplaced(cast, entity),
                // The name is moving to another node.
                Err(CallError::Draining) => Ok(Wait::retry()),
                Err(CallError::TooManyEntities) if self.mode != Mode::Direct => {
                    self.send_to_table(cast)
                }
                Err(error) => Err(error.clone()),
            };
            match next {
                Ok(Wait::Nothing) => {
                    self.wait = Wait::Nothing;
                    return Poll::Ready(Ok(()));
                }
                Ok(wait) => self.wait = wait,
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    fn poll_push(
        &mut self,
        cast: &mut dyn AnyCast,
        cx: &Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        let how = match self.mode {
            Mode::Direct => Push::OrWait(&mut self.claim, cx),
            Mode::HeldCast | Mode::HeldCastWait => Push::Accepted,
        };
        match cast.push(how) {
            Ok(()) => Poll::Ready(Ok(())),
            Err(PushError::Closed(())) if cast.follow_name() => self.poll_push(cast, cx),
            Err(PushError::Closed(())) if has_next_process(cast) => {
                self.wait = Wait::Nothing;
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            Err(PushError::Closed(())) => Poll::Ready(Err(CallError::NoProcess)),
            // Fail a cast to the current process at once: while the process waits, it can't make
            // room in its own mailbox.
            Err(PushError::Full(())) if cast.process().is_current() => {
                Poll::Ready(Err(CallError::Full))
            }
            Err(PushError::Full(())) => {
                self.wait = Wait::Room;
                Poll::Pending
            }
        }
    }

    /// Leaves the message with the table of its entity, which has no room to start it yet.
    #[cold]
    fn send_to_table(&mut self, cast: &dyn AnyCast) -> Result<Wait, CallError> {
        let (Some(node), Some(id)) = (LocalNode::current(), cast.to().as_entity()) else {
            return Err(CallError::TooManyEntities);
        };
        let target = table_target(&node, id);
        self.mode = Mode::HeldCast;
        self.send(cast, &node, &target)
    }

    /// Leaves the message with a table, and returns what the cast has to wait for next.
    #[cold]
    fn send_unplaced(
        &mut self,
        cast: &mut dyn AnyCast,
        entity: &Unplaced,
    ) -> Result<Wait, CallError> {
        if !entity.is_host {
            return self.send(cast, &entity.node, &entity.target());
        }
        self.is_for_table = true;
        match cast.leave_with(entity, self.mode == Mode::HeldCast) {
            Ok(()) => Ok(Wait::Nothing),
            Err(CallError::Full) => Ok(Wait::retry()),
            Err(error) => Err(error),
        }
    }

    /// Sends the message to another node, and returns what the cast has to wait for next.
    fn send(
        &mut self,
        cast: &dyn AnyCast,
        node: &LocalNode,
        target: &Target,
    ) -> Result<Wait, CallError> {
        let mut encoded = cast.empty_message();
        encoded.flow.can_wait = true;
        encoded.trace = TraceContext::current();
        cast.encode(&mut encoded, node, target)?;
        if self.if_exists {
            let envelope = Envelope {
                protocol: encoded.protocol,
                if_exists: true,
                id: None,
            };
            encoded.payload = envelope.wrap(&encoded.payload);
            encoded.protocol = enveloped::PROTOCOL;
        }

        // A message that contains reply handles can't be retried, because the handles fail when the
        // first attempt fails.
        let can_retry = encoded.replies.is_empty();
        if self.mode != Mode::Direct && matches!(target, Target::Keyed { .. }) {
            self.is_for_table = true;
            encoded.flow.is_accepted = self.mode == Mode::HeldCast || !can_retry;
        }

        let is_up = || node.node_of(target.creation()).is_some();
        match node.send_or_wait(target, encoded) {
            Ok(None) => Ok(Wait::Nothing),
            Ok(Some(waiting)) if self.mode == Mode::HeldCast => {
                waiting.detach();
                Ok(Wait::Nothing)
            }
            Ok(Some(waiting)) => Ok(Wait::Credit { waiting, can_retry }),
            Err(CallError::Full | CallError::NoConnection { .. }) if can_retry && is_up() => {
                Ok(Wait::retry())
            }
            Err(error) => Err(error),
        }
    }

    fn poll_deadline(
        &mut self,
        cast: &mut dyn AnyCast,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), CallError>> {
        // A reference to a process also works without a current node.
        let start = || match self.wait {
            Wait::Room => delay(Some(cast.process().node()), self.timeout),
            Wait::Nothing | Wait::Credit { .. } | Wait::Retry(_) => {
                delay(LocalNode::current().as_ref(), self.timeout)
            }
        };
        let deadline = self.deadline.get_or_insert_with(start);
        ready!(deadline.as_mut().poll(cx));
        let has_table = self.is_for_table || cast.to().as_entity().is_some();
        if has_table && self.mode != Mode::Direct {
            // The cast was accepted, so the table keeps it from now on.
            self.mode = Mode::HeldCast;
            return match std::mem::replace(&mut self.wait, Wait::Nothing) {
                Wait::Credit { waiting, .. } if !waiting.withdraw() => Poll::Ready(Ok(())),
                _ => self.poll_queued(cast, cx),
            };
        }
        Poll::Ready(match std::mem::replace(&mut self.wait, Wait::Nothing) {
            Wait::Credit { waiting, .. } if self.mode == Mode::HeldCastWait => {
                waiting.detach();
                Ok(())
            }
            Wait::Credit { waiting, .. } if !waiting.withdraw() => Ok(()),
            Wait::Nothing | Wait::Room | Wait::Credit { .. } | Wait::Retry(_) => {
                Err(CallError::Full)
            }
        })
    }
}

impl Wait {
    fn retry() -> Self {
        Self::Retry(delay(LocalNode::current().as_ref(), RETRY_DELAY))
    }
}

/// Whether the server is an entity or a distributed child, so that another process follows.
fn has_next_process(cast: &mut dyn AnyCast) -> bool {
    cast.to().as_entity().is_some() || matches!(cast.route(), Ok(Place::Unplaced(_)))
}
