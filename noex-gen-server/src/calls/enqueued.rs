//! `Enqueued`: the state of a queued call, independent of its types.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use noex_core::call::{CallGuard, ReplyFuture};
use noex_core::trace::carrying;
use noex_core::{CallError, LocalNode, effects, report};
use tokio::time::Instant;

use super::stats::{Meter, Named};
use super::{CallOptions, Exchange, SentCall};
use crate::durable::BoxFuture;

/// Sends a request, which has so much time left.
pub(crate) type SendLater = Box<dyn FnOnce(Duration) -> Result<(), CallError> + Send>;

/// The state of a queued call, apart from the wait for its reply.
#[derive(Clone)]
pub(crate) struct Enqueued {
    server: &'static Named,
    meter: Meter,
    options: CallOptions,
    /// `None` if the request was queued immediately.
    unsent: Option<Unsent>,
}

/// A request that was refused, or is held until the state of its durable sender is stored.
#[derive(Clone)]
pub(crate) struct Unsent {
    /// Set when the request is sent or refused.
    outcome: Arc<OnceLock<Result<(), CallError>>>,
    /// The address of the effect that holds the request.
    effect: Option<usize>,
}

impl Enqueued {
    /// Combines the parts of a call with the result of sending its request.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(crate) fn after<W>(
        sent: Result<Option<Unsent>, CallError>,
        mut reply: Option<ReplyFuture<W>>,
        exchange: Exchange,
        server: &'static Named,
    ) -> SentCall<W> {
        let unsent = match sent {
            Ok(held) => held,
            Err(error) => {
                reply = None;
                Some(Unsent::refused(error))
            }
        };
        let enqueued = Self {
            server,
            meter: exchange.meter,
            options: exchange.options,
            unsent,
        };
        SentCall { reply, enqueued }
    }

    /// Returns `true` if the running handler holds the request, which can't be sent while that
    /// handler waits for the reply.
    #[inline]
    pub(super) fn waits_for_current_handler(&self) -> bool {
        match &self.unsent {
            Some(unsent) => unsent.report_if_held_by_current((self.server.name)()),
            None => false,
        }
    }

    pub(super) fn server_name(&self) -> &'static str {
        (self.server.name)()
    }

    #[inline]
    pub(super) fn succeed(&self) {
        self.meter.end(self.server, None);
    }

    /// Counts the failure of the call, and returns its [cause](Self::cause).
    #[cold]
    pub(super) fn fail(&self, error: CallError) -> CallError {
        let error = self.cause(error);
        self.meter.end(self.server, Some(&error));
        error
    }

    /// A request that was refused fails with the cause of that, instead of the `error` of its dropped
    /// reply handle.
    fn cause(&self, error: CallError) -> CallError {
        match self.unsent.as_ref().and_then(|unsent| unsent.outcome.get()) {
            Some(Err(cause)) => cause.clone(),
            Some(Ok(())) | None => self.options.precise_timeout(error),
        }
    }
}

impl Unsent {
    /// Holds the request of `guard` among the casts of the current handler, so that it keeps its
    /// place in their order.
    #[cold]
    pub(crate) fn hold(
        node: LocalNode,
        guard: CallGuard,
        send: SendLater,
    ) -> Result<Option<Self>, CallError> {
        if !effects::has_room() {
            return Err(CallError::Full);
        }
        let outcome = Arc::new(OnceLock::new());
        let shared = Arc::clone(&outcome);
        let effect: BoxFuture<'static, ()> = Box::pin(carrying(async move {
            // The reply handles that this effect drops only fail after it has set the outcome.
            let sent = match guard.deadline(&node) {
                Some(deadline) => send(deadline.saturating_duration_since(Instant::now())),
                // The caller has given up, and has its own error.
                None => Ok(()),
            };
            shared.get_or_init(|| sent);
        }));
        let address = std::ptr::from_ref(&*effect).addr();
        effects::hold_cast(effect);
        Ok(Some(Self {
            outcome,
            effect: Some(address),
        }))
    }

    #[cold]
    fn refused(error: CallError) -> Self {
        Self {
            outcome: Arc::new(OnceLock::from(Err(error))),
            effect: None,
        }
    }

    #[cold]
    fn report_if_held_by_current(&self, to: &str) -> bool {
        // After the request was sent, another effect can have the same address.
        let is_held = effects::are_held()
            && self.outcome.get().is_none()
            && self.effect.is_some_and(effects::is_held_by_current);
        if is_held {
            report!(
                warn,
                EventKind::Deadlock,
                to,
                "durable handler awaits a call that it has enqueued, which is only sent after the \
                 commit: failing the call; await it in `cx.cast_when`, or after `cx.commit`"
            );
        }
        is_held
    }
}
