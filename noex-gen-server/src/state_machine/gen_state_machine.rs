//! `GenStateMachine`: what you implement to define a state machine.

use std::any::type_name;
use std::fmt::Debug;
use std::future::Future;

use noex_core::{ExitReason, Wire};

use super::{Event, StateMachine, Transition};
use crate::lifecycle::default_terminate::DefaultTerminate;
use crate::{Context, GenServer, Start};

/// The [`Context`] of a state machine, which provides monitors, links, timers and more.
pub type StateContext<M> = Context<StateMachine<M>>;

/// A state machine: a server that handles events differently in each state, like OTP's `gen_statem`
/// with a single `handle_event`. The state is usually an enum. Data that is common to all states is
/// stored in `self`.
///
/// # Examples
/// A door that locks itself after ten seconds, and makes callers wait until it is open:
/// ```
/// use std::time::Duration;
///
/// use noex::prelude::*;
/// use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
///
/// struct Door {
///     code: u32,
/// }
///
/// #[derive(Debug, Clone, PartialEq, Eq)]
/// enum State {
///     Locked,
///     Open,
/// }
///
/// #[derive(Serialize, Deserialize)]
/// enum Ask {
///     Knock(ReplyTo<()>),
/// }
///
/// impl GenStateMachine for Door {
///     type Args = u32;
///     type State = State;
///     type Call = Ask;
///     type Cast = u32;
///
///     async fn init(
///         code: u32,
///         _cx: &mut StateContext<Self>,
///     ) -> Result<(Self, State), ExitReason> {
///         Ok((Self { code }, State::Locked))
///     }
///
///     async fn handle_event(
///         &mut self,
///         state: &State,
///         event: Event<Self>,
///         _cx: &mut StateContext<Self>,
///     ) -> Transition<Self> {
///         match (state, event) {
///             (State::Locked, Event::Cast(code)) if code == self.code => {
///                 Transition::to(State::Open).state_timeout(Duration::from_secs(10))
///             }
///             (State::Open, Event::StateTimeout) => Transition::to(State::Locked),
///             (State::Locked, knock @ Event::Call(_)) => Transition::keep().postpone(knock),
///             (State::Open, Event::Call(Ask::Knock(reply))) => {
///                 reply.send(());
///                 Transition::keep()
///             }
///             _ => Transition::keep(),
///         }
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let _node = Node::start_local().await;
/// let door = Door::start(1234).await?;
/// let knock = door.call(Ask::Knock);
/// door.cast(1234)?;
/// knock.await?;
/// # Ok(())
/// # }
/// ```
pub trait GenStateMachine: Sized + Send + 'static {
    /// The arguments of [`init`](Self::init).
    type Args: Send + 'static;
    /// The states, usually an enum.
    type State: Eq + Clone + Debug + Send + Sync + 'static;
    /// The calls that the machine handles; see [`GenServer::Call`].
    type Call: Wire;
    /// The casts that the machine handles; see [`GenServer::Cast`].
    type Cast: Wire;

    /// Whether the machine receives an [`Event::Enter`] each time it enters a state. While handling
    /// this event, the machine is allowed to [repeat](Transition::repeat) the event. Changing
    /// state, postponing an event or inserting one makes the machine exit with an error.
    const ENTER_CALLS: bool = false;

    /// Creates the data and the initial state.
    ///
    /// An event that is passed to [`cx.continue_with`](Context::continue_with) is handled before the
    /// first message. If [`ENTER_CALLS`](Self::ENTER_CALLS) is set, [`Event::Enter`] still comes
    /// first.
    ///
    /// # Errors
    /// If `init` returns an error, the machine does not start, and the code that started it
    /// receives the error.
    ///
    /// # Examples
    /// A machine that begins connecting as soon as it starts:
    /// ```
    /// use noex::prelude::*;
    /// use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Connect;
    ///
    /// struct Line;
    ///
    /// impl GenStateMachine for Line {
    ///     type Args = ();
    ///     /// Whether it is connected.
    ///     type State = bool;
    ///     type Call = ReplyTo<bool>;
    ///     type Cast = Connect;
    ///
    ///     async fn init((): (), cx: &mut StateContext<Self>) -> Result<(Self, bool), ExitReason> {
    ///         cx.continue_with(Event::<Self>::Cast(Connect));
    ///         Ok((Self, false))
    ///     }
    ///
    ///     async fn handle_event(
    ///         &mut self,
    ///         state: &bool,
    ///         event: Event<Self>,
    ///         _cx: &mut StateContext<Self>,
    ///     ) -> Transition<Self> {
    ///         match event {
    ///             Event::Cast(Connect) => return Transition::to(true),
    ///             Event::Call(reply) => reply.send(*state),
    ///             _ => {}
    ///         }
    ///         Transition::keep()
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let _node = Node::start_local().await;
    /// let line = Line::start(()).await?;
    /// assert!(line.call(|reply| reply).await?);
    /// # Ok(())
    /// # }
    /// ```
    fn init(
        args: Self::Args,
        cx: &mut StateContext<Self>,
    ) -> impl Future<Output = Result<(Self, Self::State), ExitReason>> + Send;

    /// Handles an event. Events that can't be handled in the current state can be
    /// [postponed](Transition::postpone).
    fn handle_event(
        &mut self,
        state: &Self::State,
        event: Event<Self>,
        cx: &mut StateContext<Self>,
    ) -> impl Future<Output = Transition<Self>> + Send;

    /// Runs when the machine exits; see [`GenServer::terminate`].
    fn terminate(
        &mut self,
        state: &Self::State,
        reason: &ExitReason,
        cx: &mut StateContext<Self>,
    ) -> impl Future<Output = ()> + Send {
        let _unused = (state, reason, cx);
        DefaultTerminate
    }

    /// Describes the data and the state as a human-readable string; see [`GenServer::describe`].
    #[must_use]
    fn describe(&self, state: &Self::State) -> Option<String> {
        let _unused = state;
        None
    }

    /// See [`GenServer::protocol`].
    #[must_use]
    fn protocol() -> &'static str {
        type_name::<Self>()
    }

    /// Starts a machine on the current node; see [`GenServer::start`]. To call it by name or pid,
    /// use `StateMachine::<M>::call`.
    fn start(args: Self::Args) -> Start<StateMachine<Self>> {
        <StateMachine<Self> as GenServer>::start(args)
    }

    /// Like [`start`](Self::start), but also links the machine to the calling process.
    fn start_link(args: Self::Args) -> Start<StateMachine<Self>> {
        <StateMachine<Self> as GenServer>::start_link(args)
    }
}
