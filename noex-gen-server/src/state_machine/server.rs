//! `StateMachine`: the server that runs a state machine.

use std::any::Any;
use std::fmt;
use std::pin::pin;

use noex_core::mailbox::Info;
use noex_core::process::{Contained, current_server};
use noex_core::trace::outside;
use noex_core::{ExitReason, TimerRef, TraceContext, current_pid, report};
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::machine::{Input, Machine, Next, Output, Step, TimeoutKey};
use super::traces::{Running, TimeoutTraces};
use super::{Event, GenStateMachine, StateContext};
use crate::context::server_context::Deadline;
use crate::lifecycle::default_terminate::is_overridden_by_machine;
use crate::{Flow, GenServer};

/// The server that runs a [`GenStateMachine`]. Started by [`GenStateMachine::start`].
pub struct StateMachine<M: GenStateMachine> {
    data: M,
    machine: Contained<Machine<M::State, EventWithDeadline<M>>>,
    /// The timer for the earliest time-out of the machine, and when it expires.
    timer: Option<(TimerRef, std::time::Instant)>,
    timeout_traces: TimeoutTraces,
}

/// An event with the deadline and the trace of its cause. The event may be handled much later,
/// while the server handles an unrelated message.
#[derive(Debug)]
struct EventWithDeadline<M: GenStateMachine> {
    event: Contained<Event<M>>,
    deadline: Deadline,
    trace: Option<TraceContext>,
}

impl<M: GenStateMachine> EventWithDeadline<M> {
    const fn new(event: Event<M>, deadline: Deadline, trace: Option<TraceContext>) -> Self {
        let event = Contained::new(event);
        Self {
            event,
            deadline,
            trace,
        }
    }
}

impl<M: GenStateMachine> From<TimeoutKey> for EventWithDeadline<M> {
    fn from(key: TimeoutKey) -> Self {
        Self::new(key.into(), Deadline::NONE, None)
    }
}

/// The value that `init` passes to `continue_with`, so that the machine handles [`Event::Enter`]
/// for the initial state before the first message.
struct Begin;

/// The message that the server sends to itself when a time-out of the machine expires.
struct TimeoutTick;

impl<M: GenStateMachine> GenServer for StateMachine<M> {
    type Args = M::Args;
    type Call = M::Call;
    type Cast = M::Cast;

    const IMPLEMENTS_TERMINATE: bool = is_overridden_by_machine(M::terminate);

    async fn init(args: M::Args, cx: &mut StateContext<M>) -> Result<Self, ExitReason> {
        // In a debug build, `?` would make two more copies of a large state on the stack.
        match M::init(args, cx).await {
            Ok((data, state)) => {
                if M::ENTER_CALLS {
                    cx.continue_with(Begin);
                }
                Ok(Self::new(data, state))
            }
            Err(reason) => Err(reason),
        }
    }

    // The handlers return the future of `run`. Awaiting it would copy it to the stack.
    fn handle_call(
        &mut self,
        call: M::Call,
        cx: &mut StateContext<M>,
    ) -> impl Future<Output = Flow> + Send {
        self.queue(Event::Call(call), cx);
        self.run(cx)
    }

    fn handle_cast(
        &mut self,
        cast: M::Cast,
        cx: &mut StateContext<M>,
    ) -> impl Future<Output = Flow> + Send {
        self.queue(Event::Cast(cast), cx);
        self.run(cx)
    }

    fn handle_info(
        &mut self,
        info: Info,
        cx: &mut StateContext<M>,
    ) -> impl Future<Output = Flow> + Send {
        match info {
            Info::Other(value) if value.is::<TimeoutTick>() => {
                self.timer = None;
                self.machine.handle_timeout(Instant::now().into_std());
            }
            info => self.queue(Event::Info(info), cx),
        }
        self.run(cx)
    }

    fn handle_continue(
        &mut self,
        value: Box<dyn Any + Send>,
        cx: &mut StateContext<M>,
    ) -> impl Future<Output = Flow> + Send {
        if !value.is::<Begin>() {
            let event = match value.downcast() {
                Ok(event) => *event,
                Err(value) => Event::Info(Info::Other(value)),
            };
            self.queue(event, cx);
        }
        self.run(cx)
    }

    async fn terminate(&mut self, reason: &ExitReason, cx: &mut StateContext<M>) {
        let state = self.machine.state();
        self.data.terminate(state, reason, cx).await;
    }

    fn describe(&self) -> Option<String> {
        self.data.describe(self.machine.state())
    }

    fn protocol() -> &'static str {
        M::protocol()
    }
}

impl<M: GenStateMachine> StateMachine<M> {
    fn new(data: M, state: M::State) -> Self {
        Self {
            data,
            machine: Contained::new(Machine::new(state, M::ENTER_CALLS)),
            timer: None,
            timeout_traces: TimeoutTraces::default(),
        }
    }

    fn queue(&mut self, event: Event<M>, cx: &StateContext<M>) {
        let deadline = cx.stored_deadline();
        let with_deadline = EventWithDeadline::new(event, deadline, TraceContext::current());
        self.machine.push(with_deadline);
    }

    /// Handles the queued events. The future of each event is pinned before it is wrapped, so that
    /// the wrappers don't copy it.
    async fn run(&mut self, cx: &mut StateContext<M>) -> Flow {
        let mut running = Running::default();
        while let Some(output) = self.machine.poll_output() {
            let state = self.machine.state();
            let done = match output {
                Output::Enter { from } => {
                    let enter = Event::Enter { from: from.clone() };
                    let transition = {
                        let handler = pin!(self.data.handle_event(state, enter, cx));
                        running.run(handler).await
                    };

                    let deadline = cx.stored_deadline();
                    let trace = running.trace();
                    let with_deadline = |event| EventWithDeadline::new(event, deadline, None);
                    let step = transition.into_step().map(with_deadline);
                    self.timeout_traces.set(&step.timeouts, trace.as_ref());
                    Input::Entered { from, step }
                }
                Output::Handle(EventWithDeadline {
                    event,
                    deadline,
                    trace,
                }) => {
                    cx.restore_deadline(deadline);
                    if let Event::Call(_) = &*event
                        && let Some(reason) = cx.skip_reason()
                    {
                        cx.process().count_skipped(reason);
                        Input::Handled(Step::new(Next::Keep))
                    } else {
                        running.begin(&event, trace.as_ref(), &mut self.timeout_traces);
                        let event = event.into_inner();
                        let transition = {
                            let handler = pin!(self.data.handle_event(state, event, cx));
                            running.run(handler).await
                        };

                        let now_in = running.trace();
                        let with_deadline =
                            |event| EventWithDeadline::new(event, deadline, now_in.clone());
                        let mut step = transition.into_step().map(with_deadline);
                        step.postponed = step
                            .postponed
                            .map(|event| EventWithDeadline { trace, ..event });
                        self.timeout_traces.set(&step.timeouts, now_in.as_ref());
                        Input::Handled(step)
                    }
                }
                Output::Stop(reason) => return Flow::Stop(reason),
            };
            self.machine.handle_input(done, Instant::now().into_std());

            // Yield: a machine that always inserts events, or repeats an enter event, would block
            // other tasks, and could not be killed.
            consume_budget().await;
        }

        self.arm(cx);
        Flow::Continue
    }

    fn arm(&mut self, cx: &StateContext<M>) {
        let wanted = self.machine.poll_timeout();
        if self.timer.map(|(_, at)| at) == wanted {
            return;
        }
        if let Some((timer, _)) = self.timer.take() {
            cx.cancel_timer(timer);
        }
        self.timer = wanted.map(|at| {
            let delay = Instant::from_std(at).saturating_duration_since(Instant::now());
            // The timer is shared by time-outs of different traces.
            (outside(|| cx.send_after(delay, TimeoutTick)), at)
        });
    }
}

impl<M: GenStateMachine> Drop for StateMachine<M> {
    fn drop(&mut self) {
        let is_cast = |waiting: &&EventWithDeadline<M>| matches!(*waiting.event, Event::Cast(_));
        report_dropped_casts(self.machine.unhandled().filter(is_cast).count());
    }
}

/// Logs the casts that an ending machine has left, because their senders get no error.
fn report_dropped_casts(dropped: usize) {
    if dropped > 0 {
        let pid = current_pid();
        let server = current_server();
        report!(
            warn,
            EventKind::CastsUnhandled,
            pid?,
            server?,
            dropped,
            "state machine ended with postponed casts: dropping them"
        );
    }
}

impl<M: GenStateMachine> fmt::Debug for StateMachine<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateMachine")
            .field("state", self.machine.state())
            .finish_non_exhaustive()
    }
}
