//! `Counter`: the server of all tests here. Its messages say how long they take and how they fail,
//! because each further server type takes long to compile.

use std::future::pending;
use std::panic::resume_unwind;
use std::time::Duration;

use futures_util::future::BoxFuture;
use noex::gen_server::{CastError, Dest, StateCodec};
use noex::prelude::*;
use serde::{Deserializer, Serializer, de, ser};
use tokio::time::sleep;

use crate::history::{Event, Id, Key, Kind, Target};
use crate::world::{Init, current_node, is_fragile, millis, next_id, record, secs, world};

/// The keys of the distributed children are below this number.
pub(crate) const CHILDREN: Key = 6;

/// The time-out of a call that a handler makes.
const NESTED_TIMEOUT: Duration = secs(2);

/// The longest wait of a handler that begins while its node stops. Longer ones could reach the
/// deadline of the node, which is an exception to the promise.
const STOPPING_TIME_MAX: Duration = millis(500);

const PLAIN: u8 = 0;
const MOVABLE: u8 = 1;
const DURABLE: u8 = 2;

pub(crate) type Plain = Counter<PLAIN>;
pub(crate) type Movable = Counter<MOVABLE>;
pub(crate) type Durable = Counter<DURABLE>;

/// What a handler does.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Work {
    pub(crate) adds: u64,
    pub(crate) time: Duration,
    pub(crate) then: Then,
    /// The number of bytes that are added to the message.
    pub(crate) padding: usize,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Then {
    Return,
    Call(Target),
    Cast(Target),
    Kill(Pid),
    Panic,
    Hang,
    Stop,
}

pub(crate) const READ: Work = Work {
    adds: 0,
    time: Duration::ZERO,
    then: Then::Return,
    padding: 0,
};
pub(crate) const ADD: Work = Work { adds: 1, ..READ };

impl Work {
    pub(crate) const fn taking(self, time: Duration) -> Self {
        Self { time, ..self }
    }

    pub(crate) const fn then(self, then: Then) -> Self {
        Self { then, ..self }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Message {
    id: Id,
    work: Work,
    padding: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Answer {
    pub(crate) count: u64,
    pub(crate) node: String,
    pub(crate) pid: Pid,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Counter<const KIND: u8>(State);

#[derive(Serialize, Deserialize)]
struct State {
    #[serde(serialize_with = "encode", deserialize_with = "decode")]
    target: Target,
    count: u64,
    #[serde(skip)]
    life: Option<Life>,
}

/// Records the start and the end of a process, also if it is killed.
struct Life {
    id: Id,
    target: Target,
    node: String,
}

impl<const KIND: u8> GenServer for Counter<KIND> {
    type Args = Target;
    type Call = (Message, ReplyTo<Answer>);
    type Cast = Message;

    const STATE_CODEC: Option<StateCodec<Self>> = match KIND {
        PLAIN => None,
        MOVABLE => Some(StateCodec::SERDE),
        _ => Some(StateCodec::durable(0)),
    };

    async fn init(target: Target, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        State::init(target).await.map(Self)
    }

    fn after_move(&mut self, _cx: &mut Context<Self>) {
        let State { target, life, .. } = &mut self.0;
        life.get_or_insert_with(|| Life::start(*target));
    }

    async fn handle_call(&mut self, (message, reply): Self::Call, cx: &mut Context<Self>) -> Flow {
        let flow = self.handle_cast(message, cx).await;
        let count = self.0.count;
        let node = current_node();
        let pid = cx.pid();
        reply.send(Answer { count, node, pid });
        flow
    }

    async fn handle_cast(&mut self, message: Message, cx: &mut Context<Self>) -> Flow {
        if let Then::Kill(pid) = message.work.then {
            cx.exit(pid, ExitReason::Killed);
        }
        self.0.handle(message.id, message.work).await
    }

    async fn terminate(&mut self, _reason: &ExitReason, _cx: &mut Context<Self>) {
        self.0.life = None;
    }

    fn protocol() -> &'static str {
        ["plain", "movable", "durable"][usize::from(KIND)]
    }
}

impl<const KIND: u8> Entity for Counter<KIND> {
    type Key = Key;
    type Shared = ();

    fn init_args(key: Key, (): ()) -> Target {
        [Kind::Plain, Kind::Movable, Kind::Durable][usize::from(KIND)].of(key)
    }
}

impl State {
    async fn init(target: Target) -> Result<Self, ExitReason> {
        let life = Some(Life::start(target));
        let init = world(|world| {
            let planned = world.inits.get_mut(&target.key).and_then(Vec::pop);
            planned.unwrap_or(Init::Takes(world.init_time))
        });
        match init {
            Init::Takes(time) => wait(time).await,
            Init::Hangs => pending().await,
            Init::Fails => {
                record(target, Event::InitFailed);
                return Err(ExitReason::error("this `init` was asked to fail"));
            }
        }
        let count = 0;
        Ok(Self {
            target,
            count,
            life,
        })
    }

    async fn handle(&mut self, id: Id, work: Work) -> Flow {
        let target = self.target;
        let count = self.count;
        record(target, Event::Began { id, count });
        let life = self.life.as_ref().expect("`terminate` has not run");
        self.count += work.adds;
        wait(work.time.min(life.handler_time_max())).await;
        if matches!(work.then, Then::Panic | Then::Hang | Then::Stop) {
            record(target, Event::Doomed);
        }
        let mut flow = Flow::Continue;
        match work.then {
            Then::Return | Then::Kill(_) => {}
            // The history has the result.
            Then::Call(other) => drop(other.call(life.id, ADD, NESTED_TIMEOUT).await),
            Then::Cast(other) => other.cast(life.id, ADD),
            // Unlike `panic!`, this prints nothing.
            Then::Panic => resume_unwind(Box::new("this handler was asked to panic")),
            Then::Hang => pending().await,
            Then::Stop => flow = Flow::Stop(ExitReason::Normal),
        }
        record(target, Event::Finished { count: self.count });
        flow
    }
}

impl Life {
    fn start(target: Target) -> Self {
        let id = next_id();
        let node = current_node();
        let event = Event::Started {
            life: id,
            node: node.clone(),
        };
        record(target, event);
        Self { id, target, node }
    }

    fn is_node_stopping(&self) -> bool {
        world(|world| world.stopping_nodes.contains(&self.node))
    }

    fn handler_time_max(&self) -> Duration {
        if world(|world| world.is_hurried) {
            Duration::ZERO
        } else if self.is_node_stopping() {
            STOPPING_TIME_MAX
        } else {
            Duration::MAX
        }
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        let is_node_stopping = self.is_node_stopping();
        record(self.target, Event::Ended { is_node_stopping });
    }
}

impl Kind {
    pub(crate) const fn of(self, key: Key) -> Target {
        Target { kind: self, key }
    }

    /// Lets the current node run the servers of this kind.
    pub(crate) async fn host(self) {
        let child = |key| {
            let start = move || Movable::start(self.of(key)).name(Global(format!("child-{key}")));
            ChildSpec::new(key.to_string(), start)
        };
        let children = DistributedSupervisor::builder("children");
        let start = match self {
            Self::Plain => Plain::host(()).start(),
            Self::Movable => Movable::host(()).start(),
            Self::Durable => Durable::host(()).start(),
            Self::Child => children.children((0..CHILDREN).map(child)).start(),
        };
        start.await.unwrap();
    }
}

impl Target {
    /// Sends a cast from the current node, and records its result.
    pub(crate) fn cast(self, sender: Id, work: Work) {
        match self.try_cast(sender, work) {
            Ok(()) | Err(CastError::Full(_)) => {}
            Err(error) => record(self, Event::Refused(error.to_string())),
        }
    }

    /// Like [`cast`](Self::cast), but records nothing if the cast is refused.
    #[expect(clippy::result_large_err, reason = "the error contains the message")]
    pub(crate) fn try_cast(self, sender: Id, work: Work) -> Result<(), CastError<Message>> {
        let (id, message) = Message::new(work);
        let result = match self.kind {
            Kind::Plain => Plain::of(self.key).cast(message),
            Kind::Movable => Movable::of(self.key).cast(message),
            Kind::Durable => Durable::of(self.key).cast(message),
            Kind::Child => Movable::cast(self.name(), message),
        };
        result.map(|()| record(self, Event::Cast { id, sender }))
    }

    /// Makes a call from the current node, and records it with its result.
    pub(crate) fn call(
        self,
        sender: Id,
        work: Work,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Answer, CallError>> {
        Box::pin(async move {
            let (id, message) = Message::new(work);
            record(self, Event::Called { id, sender });
            let key = self.key;
            let make = move |reply| (message, reply);
            let result = match self.kind {
                Kind::Plain => Plain::call(Plain::of(key), make).timeout(timeout).await,
                Kind::Movable => Movable::call(Movable::of(key), make).timeout(timeout).await,
                Kind::Durable => Durable::call(Durable::of(key), make).timeout(timeout).await,
                Kind::Child => Movable::call(self.name(), make).timeout(timeout).await,
            };
            match &result {
                Ok(_) => record(self, Event::Answered(id)),
                Err(error) => record(self, Event::Failed(id, error.clone())),
            }
            result
        })
    }

    /// Half of the children are addressed by the name that their supervisor gives them, and the
    /// others by a name of their own.
    pub(crate) fn name(self) -> Global<String> {
        if self.key < CHILDREN / 2 {
            Global(format!("children/{}", self.key))
        } else {
            Global(format!("child-{}", self.key))
        }
    }

    pub(crate) fn slot(self) -> u16 {
        let slot = match self.kind {
            Kind::Plain => Plain::of(self.key).as_entity().map(|id| id.slot),
            Kind::Movable => Movable::of(self.key).as_entity().map(|id| id.slot),
            Kind::Durable => Durable::of(self.key).as_entity().map(|id| id.slot),
            Kind::Child => None,
        };
        slot.expect("only entities have slots")
    }
}

impl Message {
    fn new(work: Work) -> (Id, Self) {
        let id = next_id();
        let padding = "x".repeat(work.padding);
        (id, Self { id, work, padding })
    }
}

async fn wait(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}

fn encode<S: Serializer>(target: &Target, serializer: S) -> Result<S::Ok, S::Error> {
    if is_fragile(target.key) && world(|world| world.is_encoding_broken) {
        return Err(ser::Error::custom("this state can't be encoded"));
    }
    target.serialize(serializer)
}

fn decode<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Target, D::Error> {
    let target = Target::deserialize(deserializer)?;
    let node = current_node();
    if is_fragile(target.key) && world(|world| world.old_nodes.contains(&node)) {
        return Err(de::Error::custom("this node can't decode the state"));
    }
    Ok(target)
}
