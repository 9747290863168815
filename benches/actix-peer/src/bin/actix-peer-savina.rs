//! The Savina programs on actix 0.13. An actor stays on the thread of its arbiter. `mt2` starts the
//! actors on two arbiters in turn, and `ct` on one. `do_send` ignores the limit of a mailbox.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use actix::prelude::*;
use savina::chameneos::{Colour, Visit};
use savina::{
    Reporter, Savina, banking, big, chameneos, fork_join, philosophers, savina_main,
    yield_now_and_then,
};

const ARRIVES: &str = "the actor runs";

static ARBITERS: OnceLock<Vec<ArbiterHandle>> = OnceLock::new();

struct Actix;

impl Savina for Actix {
    const NAME: &'static str = "actix";

    async fn counting(increments: u64, reporter: Reporter) -> impl Send {
        let counter = spawn(Counter(0));
        let producer = spawn(Producer { counter, reporter });
        producer.do_send(Produce(increments));
        producer
    }

    async fn fork_join(states: Vec<fork_join::Worker>, rounds: u64) -> impl Send {
        let workers: Vec<_> = states.into_iter().map(Worker).map(spawn).collect();
        let mut sent = 0;
        for number in 1..=rounds {
            for worker in &workers {
                worker.do_send(Work(number));
                sent += 1;
                yield_now_and_then(sent).await;
            }
        }
        workers
    }

    async fn big(states: Vec<big::Member>) -> impl Send {
        let member = |state| Member {
            state,
            members: Vec::new(),
        };
        let members: Vec<_> = states.into_iter().map(member).map(spawn).collect();
        for member in &members {
            member.do_send(Introduce(members.clone()));
        }
        for member in &members {
            member.do_send(Begin);
        }
        members
    }

    async fn chameneos(states: Vec<chameneos::Creature>, meetings: u64) -> impl Send {
        let mall = spawn(Mall(chameneos::Mall::new(meetings)));
        let mut creatures = Vec::new();
        for state in states {
            let colour = state.colour;
            let creature = spawn(Creature {
                state,
                mall: mall.clone(),
            });
            mall.do_send(Visitor(creature.clone(), colour));
            creatures.push(creature);
        }
        creatures
    }

    async fn banking(states: Vec<banking::Account>, state: banking::Teller) -> impl Send {
        let accounts = states.into_iter().map(Account).map(spawn).collect();
        let teller = spawn(Teller { state, accounts });
        teller.do_send(OrderAll);
        teller
    }

    async fn philosophers(
        states: Vec<philosophers::Philosopher>,
        table: philosophers::Table,
    ) -> impl Send {
        let arbitrator = spawn(Arbitrator(table));
        let mut philosophers = Vec::new();
        for state in states {
            let arbitrator = arbitrator.clone();
            let philosopher = spawn(Philosopher { state, arbitrator });
            philosopher.do_send(AskForForks);
            philosophers.push(philosopher);
        }
        philosophers
    }

    fn block_on(runtime: &str, work: impl Future<Output = ()> + Send + 'static) {
        System::new().block_on(async {
            ARBITERS.get_or_init(|| match runtime {
                "ct" => vec![Arbiter::current()],
                _ => vec![Arbiter::current(), Arbiter::new().handle()],
            });
            actix::spawn(work).await.expect("the program ends");
        });
    }
}

fn spawn<A: Actor<Context = Context<A>> + Send>(actor: A) -> Addr<A> {
    static SPAWNED: AtomicUsize = AtomicUsize::new(0);
    let arbiters = ARBITERS.get().expect("block_on starts them");
    let index = SPAWNED.fetch_add(1, Ordering::Relaxed) % arbiters.len();
    A::start_in_arbiter(&arbiters[index], |_| actor)
}

struct Counter(u64);

impl Actor for Counter {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Increment;

impl Handler<Increment> for Counter {
    type Result = ();

    fn handle(&mut self, _: Increment, _: &mut Context<Self>) {
        self.0 += 1;
    }
}

#[derive(Message)]
#[rtype(result = "u64")]
struct Retrieve;

impl Handler<Retrieve> for Counter {
    type Result = u64;

    fn handle(&mut self, _: Retrieve, _: &mut Context<Self>) -> u64 {
        self.0
    }
}

struct Producer {
    counter: Addr<Counter>,
    reporter: Reporter,
}

impl Actor for Producer {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Produce(u64);

impl Handler<Produce> for Producer {
    type Result = ();

    fn handle(&mut self, Produce(increments): Produce, cx: &mut Context<Self>) {
        let counter = self.counter.clone();
        let reporter = self.reporter.clone();
        let produce = async move {
            for sent in 1..=increments {
                counter.do_send(Increment);
                yield_now_and_then(sent).await;
            }
            reporter.report(counter.send(Retrieve).await.expect(ARRIVES));
        };
        cx.wait(produce.into_actor(self));
    }
}

struct Worker(fork_join::Worker);

impl Actor for Worker {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Work(u64);

impl Handler<Work> for Worker {
    type Result = ();

    fn handle(&mut self, Work(number): Work, _: &mut Context<Self>) {
        self.0.work(number);
    }
}

struct Member {
    state: big::Member,
    members: Vec<Addr<Member>>,
}

impl Actor for Member {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Introduce(Vec<Addr<Member>>);

impl Handler<Introduce> for Member {
    type Result = ();

    fn handle(&mut self, Introduce(members): Introduce, _: &mut Context<Self>) {
        self.members = members;
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Begin;

impl Handler<Begin> for Member {
    type Result = ();

    fn handle(&mut self, _: Begin, _: &mut Context<Self>) {
        let first = self.state.choose();
        self.members[first].do_send(Ping(self.state.id));
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Ping(usize);

impl Handler<Ping> for Member {
    type Result = ();

    fn handle(&mut self, Ping(from): Ping, _: &mut Context<Self>) {
        self.members[from].do_send(Pong(self.state.id));
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Pong(usize);

impl Handler<Pong> for Member {
    type Result = ();

    fn handle(&mut self, Pong(from): Pong, _: &mut Context<Self>) {
        if let Some(next) = self.state.handle_pong(from) {
            self.members[next].do_send(Ping(self.state.id));
        }
    }
}

struct Mall(chameneos::Mall<Addr<Creature>>);

impl Actor for Mall {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Visitor(Addr<Creature>, Colour);

impl Handler<Visitor> for Mall {
    type Result = ();

    fn handle(&mut self, Visitor(visitor, colour): Visitor, _: &mut Context<Self>) {
        match self.0.handle_visit(visitor) {
            Visit::Wait => {}
            Visit::Meet { first, second } => first.do_send(Meet(second, colour)),
            Visit::Leave(visitor) => visitor.do_send(Leave),
        }
    }
}

struct Creature {
    state: chameneos::Creature,
    mall: Addr<Mall>,
}

impl Actor for Creature {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Meet(Addr<Creature>, Colour);

impl Handler<Meet> for Creature {
    type Result = ();

    fn handle(&mut self, Meet(other, colour): Meet, cx: &mut Context<Self>) {
        let colour = self.state.meet(colour);
        other.do_send(Change(colour));
        self.mall.do_send(Visitor(cx.address(), colour));
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Change(Colour);

impl Handler<Change> for Creature {
    type Result = ();

    fn handle(&mut self, Change(colour): Change, cx: &mut Context<Self>) {
        self.state.change(colour);
        self.mall.do_send(Visitor(cx.address(), colour));
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Leave;

impl Handler<Leave> for Creature {
    type Result = ();

    fn handle(&mut self, _: Leave, _: &mut Context<Self>) {
        self.state.leave();
    }
}

struct Teller {
    state: banking::Teller,
    accounts: Vec<Addr<Account>>,
}

impl Actor for Teller {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct OrderAll;

impl Handler<OrderAll> for Teller {
    type Result = ();

    fn handle(&mut self, _: OrderAll, cx: &mut Context<Self>) {
        for transfer in &self.state.transfers {
            let to = self.accounts[transfer.to].clone();
            let pay = Pay(to, transfer.amount, cx.address());
            self.accounts[transfer.from].do_send(pay);
        }
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Confirm;

impl Handler<Confirm> for Teller {
    type Result = ();

    fn handle(&mut self, _: Confirm, _: &mut Context<Self>) {
        if self.state.handle_confirmation() {
            for account in &self.accounts {
                account.do_send(Close);
            }
        }
    }
}

struct Account(banking::Account);

impl Actor for Account {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct Pay(Addr<Account>, u64, Addr<Teller>);

impl Handler<Pay> for Account {
    type Result = ();

    fn handle(&mut self, Pay(to, amount, teller): Pay, cx: &mut Context<Self>) {
        self.0.withdraw(amount);
        let pay = async move {
            to.send(Deposit(amount)).await.expect(ARRIVES);
            teller.do_send(Confirm);
        };
        cx.wait(pay.into_actor(self));
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Deposit(u64);

impl Handler<Deposit> for Account {
    type Result = ();

    fn handle(&mut self, Deposit(amount): Deposit, _: &mut Context<Self>) {
        self.0.deposit(amount);
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Close;

impl Handler<Close> for Account {
    type Result = ();

    fn handle(&mut self, _: Close, _: &mut Context<Self>) {
        self.0.close();
    }
}

struct Arbitrator(philosophers::Table);

impl Actor for Arbitrator {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct TakeForks(Addr<Philosopher>, usize);

impl Handler<TakeForks> for Arbitrator {
    type Result = ();

    fn handle(&mut self, TakeForks(philosopher, seat): TakeForks, _: &mut Context<Self>) {
        if self.0.take_forks(seat) {
            philosopher.do_send(Eat);
        } else {
            philosopher.do_send(AskForForks);
        }
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct ReturnForks(usize);

impl Handler<ReturnForks> for Arbitrator {
    type Result = ();

    fn handle(&mut self, ReturnForks(seat): ReturnForks, _: &mut Context<Self>) {
        self.0.return_forks(seat);
    }
}

struct Philosopher {
    state: philosophers::Philosopher,
    arbitrator: Addr<Arbitrator>,
}

impl Actor for Philosopher {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
struct AskForForks;

impl Handler<AskForForks> for Philosopher {
    type Result = ();

    fn handle(&mut self, _: AskForForks, cx: &mut Context<Self>) {
        let request = TakeForks(cx.address(), self.state.seat);
        self.arbitrator.do_send(request);
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Eat;

impl Handler<Eat> for Philosopher {
    type Result = ();

    fn handle(&mut self, _: Eat, cx: &mut Context<Self>) {
        let is_hungry = self.state.eat();
        self.arbitrator.do_send(ReturnForks(self.state.seat));
        if is_hungry {
            let request = TakeForks(cx.address(), self.state.seat);
            self.arbitrator.do_send(request);
        }
    }
}

fn main() {
    savina_main::<Actix>();
}
