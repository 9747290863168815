//! `Traced`: a message that belongs to a trace, and how its handler runs in a span.

use std::any::Any;
use std::panic::resume_unwind;
use std::pin::Pin;

use noex_core::mailbox::Info;
use noex_core::process::catch_future;
use noex_core::trace::{Handler, Scope, Step, within};
use noex_core::{ExitReason, Panic, TraceContext};
use tokio::time::Instant;

use crate::call_stats::{UNNAMED, variant_name};
use crate::{Context, Flow, GenServer};

/// A message with the trace of its sender.
pub(crate) struct Traced<S: GenServer> {
    work: Work<S>,
    step: Step,
    trace: TraceContext,
    queued: Option<Instant>,
}

/// The argument of a handler.
pub(crate) enum Work<S: GenServer> {
    Call(S::Call),
    Cast(S::Cast),
    Info(Info),
    Continue(Box<dyn Any + Send>),
}

impl<S: GenServer> Traced<S> {
    #[cold]
    pub(crate) fn new(work: Work<S>, step: Step, trace: TraceContext) -> Box<Self> {
        Box::new(Self {
            work,
            step,
            trace,
            queued: None,
        })
    }

    /// Wraps a call or a cast that has been in the mailbox since `queued`.
    #[cold]
    pub(crate) fn queued(work: Work<S>, (trace, queued): (TraceContext, Instant)) -> Box<Self> {
        let is_call = matches!(work, Work::Call(_));
        let mut traced = Self::new(work, if is_call { Step::Call } else { Step::Cast }, trace);
        traced.queued = Some(queued);
        traced
    }

    pub(crate) fn announce(&self, cx: &Context<S>) {
        match &self.work {
            Work::Call(call) => cx.announce(call),
            Work::Cast(cast) => cx.announce(cast),
            Work::Info(info) => cx.announce_info(info),
            Work::Continue(_) => {}
        }
    }

    /// Runs the handler. The future is boxed, so that it makes no server larger.
    #[inline(never)]
    pub(crate) fn run(
        self: Box<Self>,
        state: &mut S,
        cx: &mut Context<S>,
    ) -> Pin<Box<impl Future<Output = Flow> + Send>> {
        Box::pin(async move {
            let scope = self.scope();
            let work = self.work;
            let handler = catch_future(async {
                match work {
                    Work::Call(call) => state.handle_call(call, cx).await,
                    Work::Cast(cast) => state.handle_cast(cast, cx).await,
                    Work::Info(info) => state.handle_info(info, cx).await,
                    Work::Continue(value) => state.handle_continue(value, cx).await,
                }
            });
            let outcome = within(scope.clone(), handler).await;
            end(scope, outcome)
        })
    }

    fn scope(&self) -> Option<Scope> {
        let protocol = S::protocol();
        // What the servers of noex do for a request is only a part of it while the request waits.
        let is_of_noex = protocol.starts_with("noex.") || protocol.starts_with("noex_supervisor::");
        if is_of_noex && self.step != Step::Call {
            return None;
        }
        let message = match &self.work {
            Work::Call(call) => S::call_name(call),
            Work::Cast(cast) => match variant_name(cast) {
                UNNAMED => "cast",
                name => name,
            },
            Work::Info(_) => "info",
            Work::Continue(_) => "continue",
        };
        let handler = Handler {
            step: self.step,
            protocol: Some(protocol),
            message,
            queued: self.queued,
        };
        Scope::handler(self.trace.clone(), handler)
    }
}

/// Ends the span of a handler.
fn end(scope: Option<Scope>, outcome: Result<Flow, Panic>) -> Flow {
    match (scope, &outcome) {
        (Some(scope), Err(panic)) => scope.fail(&ExitReason::Panic(panic.clone())),
        (Some(scope), Ok(Flow::Stop(reason))) if !reason.is_orderly() => {
            scope.fail(reason);
            scope.end();
        }
        (Some(scope), Ok(_)) => scope.end(),
        (None, _) => {}
    }
    // The message loop catches the panic again.
    outcome.unwrap_or_else(|panic| resume_unwind(Box::new(panic)))
}
