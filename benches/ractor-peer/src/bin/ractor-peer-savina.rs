//! The Savina programs on ractor 0.16, with its default features. Its mailboxes are unbounded.

use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, call};
use savina::chameneos::{Colour, Visit};
use savina::{
    Reporter, Savina, banking, big, chameneos, fork_join, philosophers, savina_main,
    yield_now_and_then,
};

const ARRIVES: &str = "the actor runs";

struct Ractor;

impl Savina for Ractor {
    const NAME: &'static str = "ractor";

    async fn counting(increments: u64, reporter: Reporter) -> impl Send {
        let counter = spawn(Counter, 0).await;
        let producer = spawn(Producer, (counter, reporter)).await;
        producer.cast(Produce(increments)).expect(ARRIVES);
    }

    async fn fork_join(states: Vec<fork_join::Worker>, rounds: u64) -> impl Send {
        let mut workers = Vec::new();
        for state in states {
            workers.push(spawn(Worker, state).await);
        }
        let mut sent = 0;
        for number in 1..=rounds {
            for worker in &workers {
                worker.cast(Work(number)).expect(ARRIVES);
                sent += 1;
                yield_now_and_then(sent).await;
            }
        }
    }

    async fn big(states: Vec<big::Member>) -> impl Send {
        let mut members = Vec::new();
        for state in states {
            members.push(spawn(Member, (state, Vec::new())).await);
        }
        for member in &members {
            member
                .cast(ToMember::Introduce(members.clone()))
                .expect(ARRIVES);
        }
        for member in &members {
            member.cast(ToMember::Begin).expect(ARRIVES);
        }
    }

    async fn chameneos(states: Vec<chameneos::Creature>, meetings: u64) -> impl Send {
        let mall = spawn(Mall, chameneos::Mall::new(meetings)).await;
        for state in states {
            spawn(Creature, (state, mall.clone())).await;
        }
    }

    async fn banking(states: Vec<banking::Account>, teller: banking::Teller) -> impl Send {
        let mut accounts = Vec::new();
        for state in states {
            accounts.push(spawn(Account, state).await);
        }
        let teller = spawn(Teller, (teller, accounts)).await;
        teller.cast(ToTeller::OrderAll).expect(ARRIVES);
    }

    async fn philosophers(
        states: Vec<philosophers::Philosopher>,
        table: philosophers::Table,
    ) -> impl Send {
        let arbitrator = spawn(Arbitrator, table).await;
        for state in states {
            let philosopher = spawn(Philosopher, (state, arbitrator.clone())).await;
            philosopher.cast(ToPhilosopher::AskForForks).expect(ARRIVES);
        }
    }
}

type Outcome<T = ()> = Result<T, ActorProcessingErr>;

async fn spawn<A: Actor>(actor: A, arguments: A::Arguments) -> ActorRef<A::Msg> {
    let spawned = Actor::spawn(None, actor, arguments).await;
    spawned.expect("the actor starts").0
}

struct Counter;

enum ToCounter {
    Increment,
    Retrieve(RpcReplyPort<u64>),
}

impl Actor for Counter {
    type Msg = ToCounter;
    type State = u64;
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        match message {
            ToCounter::Increment => *state += 1,
            ToCounter::Retrieve(reply) => reply.send(*state).expect(ARRIVES),
        }
        Ok(())
    }
}

struct Producer;

struct Produce(u64);

impl Actor for Producer {
    type Msg = Produce;
    type State = (ActorRef<ToCounter>, Reporter);
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        let (counter, reporter) = state;
        for sent in 1..=message.0 {
            counter.cast(ToCounter::Increment).expect(ARRIVES);
            yield_now_and_then(sent).await;
        }
        reporter.report(call!(counter, ToCounter::Retrieve).expect(ARRIVES));
        Ok(())
    }
}

struct Worker;

struct Work(u64);

impl Actor for Worker {
    type Msg = Work;
    type State = fork_join::Worker;
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        state.work(message.0);
        Ok(())
    }
}

struct Member;

enum ToMember {
    Introduce(Vec<ActorRef<ToMember>>),
    Begin,
    Ping(usize),
    Pong(usize),
}

impl Actor for Member {
    type Msg = ToMember;
    type State = (big::Member, Vec<ActorRef<ToMember>>);
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        let (member, members) = state;
        let ping = ToMember::Ping(member.id);
        let pong = ToMember::Pong(member.id);
        match message {
            ToMember::Introduce(all) => *members = all,
            ToMember::Begin => members[member.choose()].cast(ping).expect(ARRIVES),
            ToMember::Ping(from) => members[from].cast(pong).expect(ARRIVES),
            ToMember::Pong(from) => {
                if let Some(next) = member.handle_pong(from) {
                    members[next].cast(ping).expect(ARRIVES);
                }
            }
        }
        Ok(())
    }
}

struct Mall;

struct Visitor(ActorRef<ToCreature>, Colour);

impl Actor for Mall {
    type Msg = Visitor;
    type State = chameneos::Mall<ActorRef<ToCreature>>;
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        let Visitor(visitor, colour) = message;
        match state.handle_visit(visitor) {
            Visit::Wait => {}
            Visit::Meet { first, second } => {
                first.cast(ToCreature::Meet(second, colour)).expect(ARRIVES);
            }
            Visit::Leave(visitor) => visitor.cast(ToCreature::Leave).expect(ARRIVES),
        }
        Ok(())
    }
}

struct Creature;

enum ToCreature {
    Meet(ActorRef<ToCreature>, Colour),
    Change(Colour),
    Leave,
}

impl Actor for Creature {
    type Msg = ToCreature;
    type State = (chameneos::Creature, ActorRef<Visitor>);
    type Arguments = Self::State;

    async fn pre_start(
        &self,
        this: ActorRef<Self::Msg>,
        state: Self::State,
    ) -> Outcome<Self::State> {
        let (creature, mall) = &state;
        mall.cast(Visitor(this, creature.colour)).expect(ARRIVES);
        Ok(state)
    }

    async fn handle(
        &self,
        this: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        let (creature, mall) = state;
        match message {
            ToCreature::Meet(other, colour) => {
                let colour = creature.meet(colour);
                other.cast(ToCreature::Change(colour)).expect(ARRIVES);
                mall.cast(Visitor(this, colour)).expect(ARRIVES);
            }
            ToCreature::Change(colour) => {
                creature.change(colour);
                mall.cast(Visitor(this, colour)).expect(ARRIVES);
            }
            ToCreature::Leave => creature.leave(),
        }
        Ok(())
    }
}

struct Teller;

enum ToTeller {
    OrderAll,
    Confirm,
}

impl Actor for Teller {
    type Msg = ToTeller;
    type State = (banking::Teller, Vec<ActorRef<ToAccount>>);
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        this: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        let (teller, accounts) = state;
        match message {
            ToTeller::OrderAll => {
                for transfer in &teller.transfers {
                    let to = accounts[transfer.to].clone();
                    let pay = ToAccount::Pay(to, transfer.amount, this.clone());
                    accounts[transfer.from].cast(pay).expect(ARRIVES);
                }
            }
            ToTeller::Confirm => {
                if teller.handle_confirmation() {
                    for account in accounts {
                        account.cast(ToAccount::Close).expect(ARRIVES);
                    }
                }
            }
        }
        Ok(())
    }
}

struct Account;

enum ToAccount {
    Pay(ActorRef<ToAccount>, u64, ActorRef<ToTeller>),
    Deposit(u64, RpcReplyPort<()>),
    Close,
}

impl Actor for Account {
    type Msg = ToAccount;
    type State = banking::Account;
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        match message {
            ToAccount::Pay(to, amount, teller) => {
                state.withdraw(amount);
                call!(to, ToAccount::Deposit, amount).expect(ARRIVES);
                teller.cast(ToTeller::Confirm).expect(ARRIVES);
            }
            ToAccount::Deposit(amount, reply) => {
                state.deposit(amount);
                reply.send(()).expect(ARRIVES);
            }
            ToAccount::Close => state.close(),
        }
        Ok(())
    }
}

struct Arbitrator;

enum ToArbitrator {
    TakeForks(ActorRef<ToPhilosopher>, usize),
    ReturnForks(usize),
}

impl Actor for Arbitrator {
    type Msg = ToArbitrator;
    type State = philosophers::Table;
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        match message {
            ToArbitrator::TakeForks(philosopher, seat) => {
                let answer = if state.take_forks(seat) {
                    ToPhilosopher::Eat
                } else {
                    ToPhilosopher::AskForForks
                };
                philosopher.cast(answer).expect(ARRIVES);
            }
            ToArbitrator::ReturnForks(seat) => state.return_forks(seat),
        }
        Ok(())
    }
}

struct Philosopher;

enum ToPhilosopher {
    AskForForks,
    Eat,
}

impl Actor for Philosopher {
    type Msg = ToPhilosopher;
    type State = (philosophers::Philosopher, ActorRef<ToArbitrator>);
    type Arguments = Self::State;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: Self::State) -> Outcome<Self::State> {
        Ok(state)
    }

    async fn handle(
        &self,
        this: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut Self::State,
    ) -> Outcome {
        let (philosopher, arbitrator) = state;
        let seat = philosopher.seat;
        let is_hungry = match message {
            ToPhilosopher::AskForForks => true,
            ToPhilosopher::Eat => {
                arbitrator
                    .cast(ToArbitrator::ReturnForks(seat))
                    .expect(ARRIVES);
                philosopher.eat()
            }
        };
        if is_hungry {
            arbitrator
                .cast(ToArbitrator::TakeForks(this, seat))
                .expect(ARRIVES);
        }
        Ok(())
    }
}

fn main() {
    savina_main::<Ractor>();
}
