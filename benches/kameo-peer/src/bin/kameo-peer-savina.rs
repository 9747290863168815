//! The Savina programs on kameo 0.22, with its default features. The mailboxes are unbounded: with
//! the default of 64 messages, the teller and the accounts of `banking` can deadlock.

use kameo::mailbox;
use kameo::prelude::*;
use savina::chameneos::{Colour, Visit};
use savina::{
    Reporter, Savina, banking, big, chameneos, fork_join, philosophers, savina_main,
    yield_now_and_then,
};

const ARRIVES: &str = "the actor runs";

struct Kameo;

impl Savina for Kameo {
    const NAME: &'static str = "kameo";

    async fn counting(increments: u64, reporter: Reporter) -> impl Send {
        let counter = spawn(Counter(0));
        let producer = spawn(Producer { counter, reporter });
        tell(&producer, Produce(increments));
        producer
    }

    async fn fork_join(states: Vec<fork_join::Worker>, rounds: u64) -> impl Send {
        let workers: Vec<_> = states.into_iter().map(Worker).map(spawn).collect();
        let mut sent = 0;
        for number in 1..=rounds {
            for worker in &workers {
                tell(worker, Work(number));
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
            tell(member, Introduce(members.clone()));
        }
        for member in &members {
            tell(member, Begin);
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
            tell(&mall, Visitor(creature.clone(), colour));
            creatures.push(creature);
        }
        creatures
    }

    async fn banking(states: Vec<banking::Account>, state: banking::Teller) -> impl Send {
        let accounts = states.into_iter().map(Account).map(spawn).collect();
        let teller = spawn(Teller { state, accounts });
        tell(&teller, OrderAll);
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
            tell(&philosopher, AskForForks);
            philosophers.push(philosopher);
        }
        philosophers
    }
}

fn spawn<A: Actor<Args = A>>(actor: A) -> ActorRef<A> {
    A::spawn_with_mailbox(actor, mailbox::unbounded())
}

fn tell<A: Message<M>, M: Send + 'static>(actor: &ActorRef<A>, message: M) {
    actor.tell(message).try_send().expect(ARRIVES);
}

#[derive(Actor)]
struct Counter(u64);

struct Increment;

impl Message<Increment> for Counter {
    type Reply = ();

    async fn handle(&mut self, _: Increment, _: &mut Context<Self, ()>) {
        self.0 += 1;
    }
}

struct Retrieve;

impl Message<Retrieve> for Counter {
    type Reply = u64;

    async fn handle(&mut self, _: Retrieve, _: &mut Context<Self, u64>) -> u64 {
        self.0
    }
}

#[derive(Actor)]
struct Producer {
    counter: ActorRef<Counter>,
    reporter: Reporter,
}

struct Produce(u64);

impl Message<Produce> for Producer {
    type Reply = ();

    async fn handle(&mut self, Produce(increments): Produce, _: &mut Context<Self, ()>) {
        for sent in 1..=increments {
            tell(&self.counter, Increment);
            yield_now_and_then(sent).await;
        }
        let count = self.counter.ask(Retrieve).await.expect(ARRIVES);
        self.reporter.report(count);
    }
}

#[derive(Actor)]
struct Worker(fork_join::Worker);

struct Work(u64);

impl Message<Work> for Worker {
    type Reply = ();

    async fn handle(&mut self, Work(number): Work, _: &mut Context<Self, ()>) {
        self.0.work(number);
    }
}

#[derive(Actor)]
struct Member {
    state: big::Member,
    members: Vec<ActorRef<Member>>,
}

struct Introduce(Vec<ActorRef<Member>>);

impl Message<Introduce> for Member {
    type Reply = ();

    async fn handle(&mut self, Introduce(members): Introduce, _: &mut Context<Self, ()>) {
        self.members = members;
    }
}

struct Begin;

impl Message<Begin> for Member {
    type Reply = ();

    async fn handle(&mut self, _: Begin, _: &mut Context<Self, ()>) {
        let first = self.state.choose();
        tell(&self.members[first], Ping(self.state.id));
    }
}

struct Ping(usize);

impl Message<Ping> for Member {
    type Reply = ();

    async fn handle(&mut self, Ping(from): Ping, _: &mut Context<Self, ()>) {
        tell(&self.members[from], Pong(self.state.id));
    }
}

struct Pong(usize);

impl Message<Pong> for Member {
    type Reply = ();

    async fn handle(&mut self, Pong(from): Pong, _: &mut Context<Self, ()>) {
        if let Some(next) = self.state.handle_pong(from) {
            tell(&self.members[next], Ping(self.state.id));
        }
    }
}

#[derive(Actor)]
struct Mall(chameneos::Mall<ActorRef<Creature>>);

struct Visitor(ActorRef<Creature>, Colour);

impl Message<Visitor> for Mall {
    type Reply = ();

    async fn handle(&mut self, Visitor(visitor, colour): Visitor, _: &mut Context<Self, ()>) {
        match self.0.handle_visit(visitor) {
            Visit::Wait => {}
            Visit::Meet { first, second } => tell(&first, Meet(second, colour)),
            Visit::Leave(visitor) => tell(&visitor, Leave),
        }
    }
}

#[derive(Actor)]
struct Creature {
    state: chameneos::Creature,
    mall: ActorRef<Mall>,
}

struct Meet(ActorRef<Creature>, Colour);

impl Message<Meet> for Creature {
    type Reply = ();

    async fn handle(&mut self, Meet(other, colour): Meet, cx: &mut Context<Self, ()>) {
        let colour = self.state.meet(colour);
        tell(&other, Change(colour));
        tell(&self.mall, Visitor(cx.actor_ref().clone(), colour));
    }
}

struct Change(Colour);

impl Message<Change> for Creature {
    type Reply = ();

    async fn handle(&mut self, Change(colour): Change, cx: &mut Context<Self, ()>) {
        self.state.change(colour);
        tell(&self.mall, Visitor(cx.actor_ref().clone(), colour));
    }
}

struct Leave;

impl Message<Leave> for Creature {
    type Reply = ();

    async fn handle(&mut self, _: Leave, _: &mut Context<Self, ()>) {
        self.state.leave();
    }
}

#[derive(Actor)]
struct Teller {
    state: banking::Teller,
    accounts: Vec<ActorRef<Account>>,
}

struct OrderAll;

impl Message<OrderAll> for Teller {
    type Reply = ();

    async fn handle(&mut self, _: OrderAll, cx: &mut Context<Self, ()>) {
        for transfer in &self.state.transfers {
            let to = self.accounts[transfer.to].clone();
            let pay = Pay(to, transfer.amount, cx.actor_ref().clone());
            tell(&self.accounts[transfer.from], pay);
        }
    }
}

struct Confirm;

impl Message<Confirm> for Teller {
    type Reply = ();

    async fn handle(&mut self, _: Confirm, _: &mut Context<Self, ()>) {
        if self.state.handle_confirmation() {
            for account in &self.accounts {
                tell(account, Close);
            }
        }
    }
}

#[derive(Actor)]
struct Account(banking::Account);

struct Pay(ActorRef<Account>, u64, ActorRef<Teller>);

impl Message<Pay> for Account {
    type Reply = ();

    async fn handle(&mut self, Pay(to, amount, teller): Pay, _: &mut Context<Self, ()>) {
        self.0.withdraw(amount);
        to.ask(Deposit(amount)).await.expect(ARRIVES);
        tell(&teller, Confirm);
    }
}

struct Deposit(u64);

impl Message<Deposit> for Account {
    type Reply = ();

    async fn handle(&mut self, Deposit(amount): Deposit, _: &mut Context<Self, ()>) {
        self.0.deposit(amount);
    }
}

struct Close;

impl Message<Close> for Account {
    type Reply = ();

    async fn handle(&mut self, _: Close, _: &mut Context<Self, ()>) {
        self.0.close();
    }
}

#[derive(Actor)]
struct Arbitrator(philosophers::Table);

struct TakeForks(ActorRef<Philosopher>, usize);

impl Message<TakeForks> for Arbitrator {
    type Reply = ();

    async fn handle(&mut self, TakeForks(philosopher, seat): TakeForks, _: &mut Context<Self, ()>) {
        if self.0.take_forks(seat) {
            tell(&philosopher, Eat);
        } else {
            tell(&philosopher, AskForForks);
        }
    }
}

struct ReturnForks(usize);

impl Message<ReturnForks> for Arbitrator {
    type Reply = ();

    async fn handle(&mut self, ReturnForks(seat): ReturnForks, _: &mut Context<Self, ()>) {
        self.0.return_forks(seat);
    }
}

#[derive(Actor)]
struct Philosopher {
    state: philosophers::Philosopher,
    arbitrator: ActorRef<Arbitrator>,
}

struct AskForForks;

impl Message<AskForForks> for Philosopher {
    type Reply = ();

    async fn handle(&mut self, _: AskForForks, cx: &mut Context<Self, ()>) {
        let request = TakeForks(cx.actor_ref().clone(), self.state.seat);
        tell(&self.arbitrator, request);
    }
}

struct Eat;

impl Message<Eat> for Philosopher {
    type Reply = ();

    async fn handle(&mut self, _: Eat, cx: &mut Context<Self, ()>) {
        let is_hungry = self.state.eat();
        tell(&self.arbitrator, ReturnForks(self.state.seat));
        if is_hungry {
            let request = TakeForks(cx.actor_ref().clone(), self.state.seat);
            tell(&self.arbitrator, request);
        }
    }
}

fn main() {
    savina_main::<Kameo>();
}
