//! The Savina programs on noex, with its defaults: bounded mailboxes, and a deadline of 5 s for
//! each call. A sender that can fill a mailbox waits for room.

use std::num::NonZeroUsize;

use noex::prelude::*;
use savina::chameneos::{Colour, Visit};
use savina::{
    Reporter, Savina, banking, big, chameneos, fork_join, philosophers, savina_main,
    yield_now_and_then,
};

const STARTS: &str = "the server starts";
const ARRIVES: &str = "the server runs, and its mailbox has room";

struct Noex;

impl Savina for Noex {
    const NAME: &'static str = "noex";

    async fn counting(increments: u64, reporter: Reporter) -> impl Send {
        let counter = Counter::start(()).await.expect(STARTS);
        let producer = Producer::start((counter, reporter)).await.expect(STARTS);
        producer.produce(increments).expect(ARRIVES);
    }

    async fn fork_join(states: Vec<fork_join::Worker>, rounds: u64) -> impl Send {
        let mut workers = Vec::new();
        for state in states {
            workers.push(Worker::start(state).await.expect(STARTS));
        }
        let mut sent = 0;
        for number in 1..=rounds {
            for worker in &workers {
                let work = WorkerCast::Work { number };
                worker.cast_wait(work).await.expect(ARRIVES);
                sent += 1;
                yield_now_and_then(sent).await;
            }
        }
    }

    async fn big(states: Vec<big::Member>) -> impl Send {
        let mut members = Vec::new();
        for state in states {
            members.push(Member::start(state).await.expect(STARTS));
        }
        for member in &members {
            member.introduce(members.clone()).expect(ARRIVES);
        }
        for member in &members {
            member.begin().expect(ARRIVES);
        }
    }

    async fn chameneos(states: Vec<chameneos::Creature>, meetings: u64) -> impl Send {
        let mall = Mall::start(meetings).await.expect(STARTS);
        for state in states {
            Creature::start((state, mall.clone())).await.expect(STARTS);
        }
    }

    async fn banking(states: Vec<banking::Account>, teller: banking::Teller) -> impl Send {
        let mut accounts = Vec::new();
        for state in states {
            accounts.push(Account::start(state).await.expect(STARTS));
        }
        // All confirmations can arrive while the teller still sends.
        let room = NonZeroUsize::MIN.saturating_add(teller.transfers.len());
        let start = Teller::start((teller, accounts)).mailbox_capacity(room);
        start.await.expect(STARTS).order_all().expect(ARRIVES);
    }

    async fn philosophers(
        states: Vec<philosophers::Philosopher>,
        table: philosophers::Table,
    ) -> impl Send {
        let arbitrator = Arbitrator::start(table).await.expect(STARTS);
        for state in states {
            let start = Philosopher::start((state, arbitrator.clone()));
            start.await.expect(STARTS).ask_for_forks().expect(ARRIVES);
        }
    }

    fn block_on(runtime: &str, work: impl Future<Output = ()> + Send + 'static) {
        let runtime = harness::tokio_rt(runtime);
        runtime.block_on(async {
            let _node = Node::start_local().await;
            tokio::spawn(work).await.expect("the program ends");
        });
        runtime.shutdown_background();
    }
}

struct Counter(u64);

#[noex::server]
impl Counter {
    fn init() -> Self {
        Self(0)
    }

    #[cast]
    fn increment(&mut self) {
        self.0 += 1;
    }

    #[call]
    fn retrieve(&self) -> u64 {
        self.0
    }
}

struct Producer {
    counter: ServerRef<Counter>,
    reporter: Reporter,
}

#[noex::server]
impl Producer {
    fn init(counter: ServerRef<Counter>, reporter: Reporter) -> Self {
        Self { counter, reporter }
    }

    #[cast]
    async fn produce(&mut self, increments: u64) {
        for sent in 1..=increments {
            let increment = CounterCast::Increment {};
            self.counter.cast_wait(increment).await.expect(ARRIVES);
            yield_now_and_then(sent).await;
        }
        let count = self.counter.retrieve().await.expect(ARRIVES);
        self.reporter.report(count);
    }
}

struct Worker(fork_join::Worker);

#[noex::server]
impl Worker {
    fn init(state: fork_join::Worker) -> Self {
        Self(state)
    }

    #[cast]
    fn work(&mut self, number: u64) {
        self.0.work(number);
    }
}

struct Member {
    state: big::Member,
    members: Vec<ServerRef<Member>>,
}

#[noex::server]
impl Member {
    fn init(state: big::Member) -> Self {
        let members = Vec::new();
        Self { state, members }
    }

    #[cast]
    fn introduce(&mut self, members: Vec<ServerRef<Member>>) {
        self.members = members;
    }

    #[cast]
    fn begin(&mut self) {
        let first = self.state.choose();
        self.members[first].ping(self.state.id).expect(ARRIVES);
    }

    #[cast]
    fn ping(&self, from: usize) {
        self.members[from].pong(self.state.id).expect(ARRIVES);
    }

    #[cast]
    fn pong(&mut self, from: usize) {
        if let Some(next) = self.state.handle_pong(from) {
            self.members[next].ping(self.state.id).expect(ARRIVES);
        }
    }
}

struct Mall(chameneos::Mall<ServerRef<Creature>>);

#[noex::server]
impl Mall {
    fn init(meetings: u64) -> Self {
        Self(chameneos::Mall::new(meetings))
    }

    #[cast]
    fn visit(&mut self, visitor: ServerRef<Creature>, colour: Colour) {
        match self.0.handle_visit(visitor) {
            Visit::Wait => {}
            Visit::Meet { first, second } => first.meet(second, colour).expect(ARRIVES),
            Visit::Leave(visitor) => visitor.go_home().expect(ARRIVES),
        }
    }
}

struct Creature {
    state: chameneos::Creature,
    mall: ServerRef<Mall>,
}

#[noex::server]
impl Creature {
    fn init(state: chameneos::Creature, mall: ServerRef<Mall>, cx: &mut Context<Self>) -> Self {
        mall.visit(cx.this(), state.colour).expect(ARRIVES);
        Self { state, mall }
    }

    #[cast]
    fn meet(&mut self, other: ServerRef<Creature>, colour: Colour, cx: &mut Context<Self>) {
        let colour = self.state.meet(colour);
        other.change(colour).expect(ARRIVES);
        self.mall.visit(cx.this(), colour).expect(ARRIVES);
    }

    #[cast]
    fn change(&mut self, colour: Colour, cx: &mut Context<Self>) {
        self.state.change(colour);
        self.mall.visit(cx.this(), colour).expect(ARRIVES);
    }

    #[cast]
    fn go_home(&self) {
        self.state.leave();
    }
}

struct Teller {
    state: banking::Teller,
    accounts: Vec<ServerRef<Account>>,
}

#[noex::server]
impl Teller {
    fn init(state: banking::Teller, accounts: Vec<ServerRef<Account>>) -> Self {
        Self { state, accounts }
    }

    #[cast]
    fn order_all(&self, cx: &mut Context<Self>) {
        for transfer in &self.state.transfers {
            let from = &self.accounts[transfer.from];
            let to = &self.accounts[transfer.to];
            let ordered = from.pay(to.clone(), transfer.amount, cx.this());
            ordered.expect(ARRIVES);
        }
    }

    #[cast]
    fn confirm(&mut self) {
        if self.state.handle_confirmation() {
            for account in &self.accounts {
                account.close().expect(ARRIVES);
            }
        }
    }
}

struct Account(banking::Account);

#[noex::server]
impl Account {
    fn init(state: banking::Account) -> Self {
        Self(state)
    }

    #[cast]
    async fn pay(&mut self, to: ServerRef<Account>, amount: u64, teller: ServerRef<Teller>) {
        self.0.withdraw(amount);
        to.deposit(amount).await.expect(ARRIVES);
        teller.confirm().expect(ARRIVES);
    }

    #[call]
    fn deposit(&mut self, amount: u64) {
        self.0.deposit(amount);
    }

    #[cast]
    fn close(&self) {
        self.0.close();
    }
}

struct Arbitrator(philosophers::Table);

#[noex::server]
impl Arbitrator {
    fn init(table: philosophers::Table) -> Self {
        Self(table)
    }

    #[cast]
    fn take_forks(&mut self, philosopher: ServerRef<Philosopher>, seat: usize) {
        if self.0.take_forks(seat) {
            philosopher.eat().expect(ARRIVES);
        } else {
            philosopher.ask_for_forks().expect(ARRIVES);
        }
    }

    #[cast]
    fn return_forks(&mut self, seat: usize) {
        self.0.return_forks(seat);
    }
}

struct Philosopher {
    state: philosophers::Philosopher,
    arbitrator: ServerRef<Arbitrator>,
}

#[noex::server]
impl Philosopher {
    fn init(state: philosophers::Philosopher, arbitrator: ServerRef<Arbitrator>) -> Self {
        Self { state, arbitrator }
    }

    #[cast]
    fn ask_for_forks(&self, cx: &mut Context<Self>) {
        let asked = self.arbitrator.take_forks(cx.this(), self.state.seat);
        asked.expect(ARRIVES);
    }

    #[cast]
    fn eat(&mut self, cx: &mut Context<Self>) {
        let is_hungry = self.state.eat();
        self.arbitrator
            .return_forks(self.state.seat)
            .expect(ARRIVES);
        if is_hungry {
            Self::ask_for_forks(self, cx);
        }
    }
}

fn main() {
    savina_main::<Noex>();
}
