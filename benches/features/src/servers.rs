//! The servers that the rows share. There are few types, because each is slow to compile.

use std::future::pending;
use std::time::Duration;

use futures_util::stream;
use noex::Bytes;
use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::state_machine::{Event, GenStateMachine, StateContext, Transition};
use tokio::sync::{Semaphore, mpsc};

use crate::Outcome;
use crate::suite::{LONG, all, check};
use crate::values::{Item, Line, Sample};

/// Counts what a server has handled, and answers the caller that waits for a count.
#[derive(Default)]
struct Tally {
    count: u64,
    waiter: Option<(u64, ReplyTo<u64>)>,
}

impl Tally {
    fn add(&mut self, count: u64) {
        self.count += count;
        if let Some((_, reply)) = self.waiter.take_if(|(goal, _)| self.count >= *goal) {
            reply.send(std::mem::take(&mut self.count));
        }
    }

    fn reach(&mut self, goal: u64, reply: ReplyTo<u64>) {
        self.waiter = Some((goal, reply));
        self.add(0);
    }
}

/// What a [`Worker`] can do with its context. Each counts once when it is done.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Chore {
    CastToItself,
    CastAfter(Duration),
    CancelTimer,
    /// Counts at once, and leaves the timer running.
    KeepTimer,
    CastWhen,
    /// Counts at once, and leaves the task running.
    KeepTask,
    Attach,
    Continue,
    Monitor(Pid),
    Link(Pid),
    Push,
    PushTo(u64),
}

#[derive(Default)]
pub struct Worker {
    tally: Tally,
    next: Option<ServerRef<Worker>>,
}

#[noex::server(protocol = "worker")]
impl Worker {
    fn init() -> Self {
        Self::default()
    }

    #[call]
    fn double(&self, number: u64) -> u64 {
        2 * number
    }

    #[call]
    fn double_later(&self, number: u64, reply: ReplyTo<u64>, cx: &mut Context<Self>) {
        cx.spawn(async move { reply.send(2 * number) });
    }

    #[call]
    fn echo(&self, items: Vec<Item>) -> Vec<Item> {
        items
    }

    #[call]
    fn echo_bytes(&self, bytes: Bytes) -> Bytes {
        bytes
    }

    #[cast]
    fn bump(&mut self) {
        self.tally.add(1);
    }

    #[call]
    fn reach(&mut self, goal: u64, reply: ReplyTo<u64>) {
        self.tally.reach(goal, reply);
    }

    #[cast]
    fn precede(&mut self, next: ServerRef<Worker>) {
        self.next = Some(next);
    }

    #[cast]
    fn pass_on(&mut self, hops: u64) {
        match &self.next {
            Some(next) if hops > 0 => next.pass_on(hops - 1).expect("the ring is closed"),
            _ => self.tally.add(1),
        }
    }

    #[cast]
    fn crash(&self) {
        // Unlike `panic!`, this prints nothing.
        std::panic::resume_unwind(Box::new("a bad message"));
    }

    /// Starts servers in a group. Each also has the global name `GROUP/NUMBER`.
    #[call]
    async fn recruit(&self, group: String, count: u64) -> Vec<ServerRef<Worker>> {
        let start = |number| {
            let start = Self::start(()).name(Group(group.clone()));
            start.name(Global(format!("{group}/{number}")))
        };
        all(count, start).await.expect("the names are free")
    }

    #[cast]
    fn publish_items(&self, topic: String, count: u64) {
        for number in 0..count {
            Group(&topic).publish(&Item::sample(number));
        }
    }

    #[connect]
    fn visit(&self, user: u64) -> u64 {
        user
    }

    #[cast]
    fn perform(&mut self, chore: Chore, count: u64, cx: &mut Context<Self>) {
        let mut repeat = |done: u64, step: &dyn Fn()| {
            (0..count).for_each(|_| step());
            self.tally.add(done);
        };
        let bump = || WorkerCast::Bump;
        match chore {
            Chore::CastToItself => repeat(0, &|| _ = cx.this().bump()),
            Chore::CastAfter(delay) => repeat(0, &|| _ = cx.cast_after(delay, bump())),
            Chore::CancelTimer => {
                repeat(count, &|| _ = cx.cancel_timer(cx.cast_after(LONG, bump())));
            }
            Chore::KeepTimer => repeat(count, &|| _ = cx.cast_after(LONG, bump())),
            Chore::CastWhen => repeat(0, &|| _ = cx.cast_when(async { WorkerCast::Bump })),
            Chore::KeepTask => repeat(count, &|| _ = cx.spawn(pending::<()>())),
            Chore::Attach => _ = cx.attach(stream::iter(0..count)),
            Chore::Continue => cx.continue_with(WorkerContinue::Step { left: count }),
            Chore::Monitor(pid) => repeat(count, &|| cx.demonitor(cx.monitor(pid))),
            Chore::Link(pid) => repeat(count, &|| {
                cx.link(pid);
                cx.unlink(pid);
            }),
            Chore::Push => repeat(count, &|| cx.push_all(&7)),
            Chore::PushTo(user) => repeat(count, &|| cx.push(&user, &7)),
        }
    }

    #[call]
    fn monitor_all(&self, pids: Vec<Pid>, cx: &mut Context<Self>) {
        for pid in pids {
            cx.monitor(pid);
        }
    }

    #[info]
    fn item(&mut self, _item: u64) {
        self.tally.add(1);
    }

    #[info]
    fn down(&mut self, _down: Down) {
        self.tally.add(1);
    }

    #[continue_]
    fn step(&mut self, left: u64, cx: &mut Context<Self>) {
        self.tally.add(1);
        if left > 1 {
            cx.continue_with(WorkerContinue::Step { left: left - 1 });
        }
    }
}

pub async fn workers(count: u64) -> Result<Vec<ServerRef<Worker>>, StartError> {
    all(count, |_| Worker::start(())).await
}

/// Waits until `worker` has counted exactly to `count`.
pub async fn reach(worker: &ServerRef<Worker>, count: u64) -> Outcome {
    check(worker.reach(count).timeout(LONG).await?, count)
}

pub async fn perform(worker: &ServerRef<Worker>, chore: Chore, count: u64) -> Outcome {
    worker.perform(chore, count)?;
    reach(worker, count).await
}

/// The calls of the servers that do not use the macro.
#[derive(Serialize, Deserialize)]
pub enum Request {
    Double(u64, ReplyTo<u64>),
    Reach(u64, ReplyTo<u64>),
}

impl Request {
    fn answer(self, tally: &mut Tally) {
        match self {
            Self::Double(number, reply) => reply.send(2 * number),
            Self::Reach(goal, reply) => tally.reach(goal, reply),
        }
    }
}

pub struct ByTrait(Tally);

impl GenServer for ByTrait {
    type Args = ();
    type Call = Request;
    type Cast = u64;

    async fn init((): (), _: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(Tally::default()))
    }

    async fn handle_call(&mut self, request: Request, _: &mut Context<Self>) -> Flow {
        request.answer(&mut self.0);
        Flow::Continue
    }

    async fn handle_cast(&mut self, count: u64, _: &mut Context<Self>) -> Flow {
        self.0.add(count);
        Flow::Continue
    }
}

/// Has the states open and closed. While it is closed, it postpones the casts that count.
pub struct Gate(Tally);

#[derive(Serialize, Deserialize)]
pub enum GateCast {
    Bump,
    SetOpen(bool),
}

impl GenStateMachine for Gate {
    type Args = ();
    type State = bool;
    type Call = Request;
    type Cast = GateCast;

    async fn init((): (), _: &mut StateContext<Self>) -> Result<(Self, bool), ExitReason> {
        Ok((Self(Tally::default()), true))
    }

    async fn handle_event(
        &mut self,
        is_open: &bool,
        event: Event<Self>,
        _: &mut StateContext<Self>,
    ) -> Transition<Self> {
        match event {
            Event::Cast(GateCast::SetOpen(is_open)) => {
                return Transition::to(is_open).state_timeout(LONG);
            }
            Event::Cast(_) if !is_open => return Transition::keep().postpone(event),
            Event::Cast(_) => self.0.add(1),
            Event::Call(request) => request.answer(&mut self.0),
            _ => {}
        }
        Transition::keep()
    }
}

pub struct Blocking(u64);

#[noex::server(blocking)]
impl Blocking {
    fn init() -> Self {
        Self(0)
    }

    #[cast]
    fn bump(&mut self) {
        self.0 += 1;
    }

    #[call]
    fn take_count(&mut self) -> u64 {
        std::mem::take(&mut self.0)
    }
}

#[noex::protocol]
pub trait Tripler {
    #[call]
    fn triple(&self, number: u64) -> u64;
}

/// Has events of its own, and a shared protocol.
pub struct Reader {
    events: mpsc::UnboundedReceiver<u64>,
    tally: Tally,
}

#[noex::server(implements(Tripler))]
impl Reader {
    fn init(events: mpsc::UnboundedReceiver<u64>) -> Self {
        let tally = Tally::default();
        Self { events, tally }
    }

    #[next(then = handle_event)]
    async fn next_event(&mut self) -> u64 {
        match self.events.recv().await {
            Some(count) => count,
            None => pending().await,
        }
    }

    fn handle_event(&mut self, count: u64) {
        self.tally.add(count);
    }

    #[call]
    fn triple(&self, number: u64) -> u64 {
        3 * number
    }

    #[call]
    fn reach(&mut self, goal: u64, reply: ReplyTo<u64>) {
        self.tally.reach(goal, reply);
    }
}

#[derive(Serialize, Deserialize)]
pub struct Cart(u64);

#[noex::server(entity, movable, protocol = "cart")]
impl Cart {
    fn init(_key: String) -> Self {
        Self(0)
    }

    #[call]
    fn double(&self, number: u64) -> u64 {
        2 * number
    }

    #[cast]
    fn bump(&mut self) {
        self.0 += 1;
    }

    #[call]
    fn take_count(&mut self) -> u64 {
        std::mem::take(&mut self.0)
    }

    #[cast]
    fn finish(&self) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }

    #[connect]
    fn visit(&self, user: u64) -> u64 {
        user
    }

    #[presence]
    fn count_visitors(&mut self, cx: &mut Context<Self>) {
        self.0 = cx.connections().len() as u64;
    }
}

pub fn cart(number: u64) -> EntityRef<Cart> {
    Cart::of(format!("customer-{number:08}"))
}

/// Has a permit for each durable message, timer and job that has been handled.
static HANDLED: Semaphore = Semaphore::const_new(0);

pub async fn handled(count: u64) -> Outcome {
    HANDLED.acquire_many(count.try_into()?).await?.forget();
    Ok(())
}

/// What an [`Account`] can add to its commit.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Effect {
    Append,
    DeliverToOne,
    DeliverToEach,
    /// Sets timers that are due at once.
    Schedule,
    /// Sets timers that are due tomorrow.
    KeepTimer,
    Job {
        steps: u64,
    },
    JobPerTenant,
    LimitedJob,
    CancelledJob,
    Delete,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Account {
    pub changes: u64,
    pub items: Vec<Item>,
    pub lines: Vec<Line>,
}

#[noex::server(entity, durable, protocol = "account", log = Item)]
impl Account {
    fn init(_number: u64) -> Self {
        Self::default()
    }

    #[call]
    fn fill_with(&mut self, items: u64, lines: u64) {
        self.items = Item::samples(items);
        self.lines = Line::samples(lines);
    }

    #[call]
    fn change(&mut self) -> u64 {
        self.changes += 1;
        self.changes
    }

    #[call]
    fn change_nothing(&mut self) -> u64 {
        self.changes
    }

    #[call]
    fn changes(&self) -> u64 {
        self.changes
    }

    #[cast]
    fn bump(&mut self) {
        self.changes += 1;
    }

    #[cast]
    fn receive(&mut self) {
        self.changes += 1;
        HANDLED.add_permits(1);
    }

    #[call]
    fn cause(&self, effect: Effect, count: u64, cx: &mut Context<Self>) {
        let tomorrow = Duration::from_hours(24);
        for number in 0..count {
            let name = || format!("reminder/{number}");
            match effect {
                Effect::Append => _ = cx.append(Item::sample(number)),
                Effect::DeliverToOne => cx.deliver(Self::of(1)).receive(),
                Effect::DeliverToEach => cx.deliver(Self::of(1 + number)).receive(),
                Effect::Schedule => cx.schedule(name(), cx.now()).receive(),
                Effect::KeepTimer => cx.schedule(name(), tomorrow).receive(),
                Effect::Job { steps } => _ = cx.job().ship(Item::sample(number), steps),
                Effect::JobPerTenant => _ = cx.job().export(number),
                Effect::LimitedJob => _ = cx.job().invoice(number),
                Effect::CancelledJob => cx.cancel_job(cx.job().invoice(number)),
                Effect::Delete => cx.delete_state(),
            }
        }
    }

    #[job(then = finished, timeout = LONG, give_up_after = LONG)]
    async fn ship(item: Item, steps: u64, job: Job<Self>) -> Result<(), Failure> {
        for step in 0..steps {
            let work = |_| async { Ok::<_, Failure>(item.clone()) };
            job.step(format!("step {step}"), work).await?;
        }
        Ok(())
    }

    #[job(then = finished, timeout = LONG, give_up_after = LONG, per(_tenant, limit = 3))]
    async fn export(_tenant: u64, _job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[job(then = finished, timeout = LONG, give_up_after = LONG, limit = 4)]
    async fn invoice(_number: u64, _job: Job<Self>) -> Result<(), Failure> {
        Ok(())
    }

    #[cast]
    fn finished(&mut self, _id: JobId, result: Result<(), JobError>) {
        self.changes += u64::from(result.is_ok());
        HANDLED.add_permits(1);
    }
}

#[derive(Serialize, Deserialize)]
pub struct Listed(Item);

#[noex::server(entity, durable, protocol = "listed")]
impl Listed {
    fn init(number: u64) -> Self {
        Self(Item::sample(number))
    }

    #[view]
    fn view(&self) -> Item {
        self.0.clone()
    }

    #[call]
    fn raise(&mut self) {
        self.0.cents += 1;
    }
}
