//! Servers that implement `GenServer` without the macro.

use std::error::Error;
use std::io;
use std::marker::PhantomData;

use noex::prelude::*;
use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
use noex::{CastError, Wire, cluster, process, testing};
use noex_core::EventKind;
use test_servers::log::Log;

const SKIPPED: &str = "without its terminate method";

#[derive(Debug, thiserror::Error)]
#[error("no settings")]
struct NoSettings(#[source] io::Error);

/// The impls of noex must leave room for this one.
impl From<Box<NoSettings>> for ExitReason {
    fn from(_error: Box<NoSettings>) -> Self {
        Self::Shutdown
    }
}

/// Has no `terminate`. Calls the server with the given name in `init`, and fails on request.
struct Plain;

impl GenServer for Plain {
    type Args = Option<&'static str>;
    type Call = (Result<(), CallError>, ReplyTo<()>);
    type Cast = ();

    async fn init(other: Self::Args, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        if let Some(other) = other {
            Self::call(other, |reply| (Ok(()), reply)).await?;
        }
        Ok(Self)
    }

    async fn handle_call(&mut self, (result, reply): Self::Call, cx: &mut Context<Self>) -> Flow {
        if result.is_ok() {
            reply.send(());
        }
        cx.stop_on_error(result)
    }
}

struct Tidy;

impl GenServer for Tidy {
    type Args = bool;
    type Call = ();
    type Cast = ();

    async fn init(traps_exits: bool, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.trap_exit(traps_exits);
        Ok(Self)
    }

    async fn handle_call(&mut self, (): (), _cx: &mut Context<Self>) -> Flow {
        Flow::Continue
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {}
}

macro_rules! machine {
    ($name:ident { $($terminate:item)? }) => {
        struct $name;

        impl GenStateMachine for $name {
            type Args = ();
            type State = ();
            type Call = ();
            type Cast = ();

            async fn init((): (), _: &mut StateContext<Self>) -> Result<(Self, ()), ExitReason> {
                Ok((Self, ()))
            }

            async fn handle_event(
                &mut self,
                (): &(),
                _event: Event<Self>,
                _cx: &mut StateContext<Self>,
            ) -> Transition<Self> {
                Transition::keep()
            }

            $($terminate)?
        }
    };
}

machine!(PlainMachine {});
machine!(TidyMachine {
    async fn terminate(&mut self, (): &(), _: &ExitReason, _: &mut StateContext<Self>) {}
});

/// Returns the warnings about a skipped `terminate` after `child` has got an exit signal from its parent.
async fn warnings_at_stop(child: ChildSpec) -> usize {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let _current = node.enter();
    let parent = DynamicSupervisor::builder().start().await.unwrap();
    let child = parent.start_child(child.restart(Restart::Temporary)).await;
    let child = child.unwrap();
    let ended = node.local().ended(child);
    let sent = node.local().exit(parent.pid(), child, ExitReason::Shutdown);
    sent.unwrap();
    ended.await;
    node.stop().await;

    // `programming_error` would fire an alert.
    assert_eq!(node.local().event_count(EventKind::ProgrammingError), 0);
    let warnings = log.lines(SKIPPED).len();
    let events = node.local().event_count(EventKind::TerminateSkipped);
    assert_eq!(events, warnings as u64);
    warnings
}

#[tokio::test(start_paused = true)]
async fn a_skipped_terminate_is_reported_only_if_the_server_implements_it() {
    for (child, expected) in [
        (ChildSpec::new("skipped", || Tidy::start(false)), 1),
        (ChildSpec::new("traps exits", || Tidy::start(true)), 0),
        (ChildSpec::new("default", || Plain::start(None)), 0),
        (ChildSpec::new("machine", || TidyMachine::start(())), 1),
        (
            ChildSpec::new("plain machine", || PlainMachine::start(())),
            0,
        ),
        (
            ChildSpec::supervisor("supervisor", || Supervisor::builder().start()),
            0,
        ),
    ] {
        let id = child.id().to_owned();
        assert_eq!(warnings_at_stop(child).await, expected, "{id}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_question_mark_in_init_fails_the_start() {
    let _node = Node::start_local().await;
    let error = Plain::start(Some("missing")).await.unwrap_err();
    assert_eq!(
        error,
        StartError::Init(ExitReason::error(CallError::NoProcess))
    );
}

#[test]
fn converted_errors_keep_their_causes() {
    let error = || NoSettings(io::Error::other("no disk"));
    let reasons: [ExitReason; _] = [
        io::Error::other(error()).into(),
        Box::<dyn Error>::from(error()).into(),
        Box::<dyn Error + Send + Sync>::from(error()).into(),
    ];
    for reason in reasons {
        assert_eq!(reason, ExitReason::error("no settings: no disk"));
    }
    assert_eq!(ExitReason::from(Box::new(error())), ExitReason::Shutdown);
    assert_eq!(
        ExitReason::from(StartError::Timeout),
        ExitReason::error("init timed out")
    );
    assert_eq!(
        ExitReason::from(CastError::NoProcess(Tidy)),
        ExitReason::error("no such process")
    );
}

#[tokio::test(start_paused = true)]
async fn an_error_stops_the_server_reaches_the_caller_and_is_logged() {
    let (log, _guard) = Log::start();
    let _node = Node::start_local().await;
    let server = Plain::start(None).await.unwrap();
    server.call(|reply| (Ok(()), reply)).await.unwrap();

    let failed = server.call(|reply| (Err(CallError::Full), reply)).await;
    assert_eq!(failed, Err(CallError::Exited(CallError::Full.into())));
    assert_eq!(log.lines("handler returned an error").len(), 1);
}

#[derive(Serialize, Deserialize)]
enum OldCall {
    Struct { reply: ReplyTo<()> },
    Tuple(u8, ReplyTo<()>),
}

#[derive(Serialize, Deserialize)]
enum NewCall {
    Struct {
        note: Option<u8>,
        reply: ReplyTo<()>,
    },
    Tuple(u8, ReplyTo<()>, #[serde(default)] Option<u8>),
}

impl From<OldCall> for ReplyTo<()> {
    fn from((OldCall::Struct { reply } | OldCall::Tuple(_, reply)): OldCall) -> Self {
        reply
    }
}

impl From<NewCall> for ReplyTo<()> {
    fn from((NewCall::Struct { reply, .. } | NewCall::Tuple(_, reply, _)): NewCall) -> Self {
        reply
    }
}

/// A version of one server, with the calls `C`.
struct Version<C>(PhantomData<C>);

impl<C: Wire + Into<ReplyTo<()>>> GenServer for Version<C> {
    type Args = ();
    type Call = C;
    type Cast = ();

    fn protocol() -> &'static str {
        "version"
    }

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(PhantomData))
    }

    async fn handle_call(&mut self, call: C, _cx: &mut Context<Self>) -> Flow {
        call.into().send(());
        Flow::Continue
    }
}

#[tokio::test(start_paused = true)]
async fn a_struct_variant_can_gain_a_field_and_a_tuple_variant_cannot() {
    type Old = Version<OldCall>;
    type New = Version<NewCall>;
    let net = testing::cluster(2).await;
    let old = net.run_on("a", Old::start(())).await.unwrap().pid();
    let new = net.run_on("b", New::start(())).await.unwrap().pid();
    let note = Some(1);

    let call = Old::call(new, |reply| OldCall::Struct { reply });
    assert_eq!(net.run_on("a", call).await, Ok(()));
    let call = New::call(old, move |reply| NewCall::Struct { note, reply });
    assert_eq!(net.run_on("b", call).await, Ok(()));
    let call = New::call(old, move |reply| NewCall::Tuple(0, reply, note));
    assert!(net.run_on("b", call).await.unwrap_err().is_not_understood());
}

/// A program can name what these methods return, for example to keep it in a state.
const _: fn(&Node, ServerRef<Plain>) = |node, server| {
    let _subscription: cluster::Subscription = node.cluster().on_node_up(drop);
    let _stats: cluster::Stats = node.cluster().stats();
    let _stats: noex::registry::Stats = node.registry().stats();
    let _guard: process::EnterGuard = node.enter();
    let _ended: process::Ended = server.ended();
};
