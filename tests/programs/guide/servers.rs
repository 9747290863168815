// The code of the guide's pages about single servers, names and groups.

use std::io::Write;
use std::num::NonZeroUsize;
use std::time::Duration;

use noex::Retry;
use noex::gen_server::{Adapted, AdaptedCaller, StopOnDrop};
use noex::prelude::*;
use noex::process::Overflow;
use noex::supervisor::PartitionSupervisor;

#[derive(Debug, Default)]
struct Price {
    cents: u64,
    journal: Vec<u8>,
    clients: Vec<Pid>,
}

#[noex::server(debug)]
impl Price {
    fn init(cents: u64) -> Self {
        Self { cents, ..Self::default() }
    }

    #[continue_]
    fn set_up(&mut self) {
        println!("the price starts at {}", self.cents);
    }

    #[terminate]
    fn clean_up(&mut self, reason: &ExitReason) {
        println!("the price ends at {}: {reason}", self.cents);
    }

    #[call]
    fn get(&self) -> u64 {
        self.cents
    }

    #[cast]
    fn close(&self) -> Flow {
        Flow::Stop(ExitReason::Normal)
    }

    #[cast]
    fn append(&mut self, line: String) -> anyhow::Result<()> {
        writeln!(self.journal, "{line}")?;
        Ok(())
    }

    #[cast]
    fn refresh(&self, cx: &mut Context<Self>) {
        cx.cast_when(async {
            let cents = ask_the_supplier().await;
            PriceCast::Set { cents }
        });
    }

    #[cast]
    fn set(&mut self, cents: u64) {
        self.cents = cents;
    }

    #[call]
    fn quote(&self, reply: ReplyTo<u64>, cx: &mut Context<Self>) {
        cx.spawn(async move { reply.send(ask_the_supplier().await) });
    }

    #[call]
    fn milk_price(&self, reply: ReplyTo<u64>, cx: &mut Context<Self>) {
        let milk = Price::at("milk");
        let call = milk.get().timeout(Duration::MAX).deadline(cx.deadline());
        let answer = call.enqueue();
        cx.spawn(async move {
            match answer.await {
                Ok(cents) => reply.send(cents),
                Err(error) => reply.fail(error),
            }
        });
    }

    #[cast]
    fn take_over_milk(&self, cx: &mut Context<Self>) -> anyhow::Result<()> {
        let milk = Price::at("milk");
        let answer = milk.get().enqueue();
        milk.set(0)?; // handled after `get`

        let current = self.cents;
        cx.cast_when(async move { PriceCast::Set { cents: answer.await.unwrap_or(current) } });
        Ok(())
    }

    #[call]
    async fn compare(&self, cx: &mut Context<Self>) -> bool {
        let other = Price::at("milk").get().deadline(cx.deadline()).await;
        other == Ok(self.cents)
    }

    #[cast]
    fn reset(&mut self, cx: &mut Context<Self>) {
        self.cents = 0;
        cx.cast_after(Duration::ZERO, PriceCast::Refresh);
    }

    #[cast]
    fn start_sale(&mut self, cx: &mut Context<Self>) {
        cx.cast_after(Duration::from_secs(10), PriceCast::Set { cents: self.cents });
        self.cents /= 2;
    }

    #[cast]
    fn tick(&self, cx: &mut Context<Self>) {
        let timer = cx.cast_interval(Duration::from_secs(60), || PriceCast::Refresh);
        // Later, in any handler:
        cx.cancel_timer(timer);
    }

    #[call]
    fn add_client(&mut self, client: Pid, cx: &mut Context<Self>) {
        if !self.clients.contains(&client) {
            cx.monitor(client);
            self.clients.push(client);
        }
    }

    #[info]
    fn client_ended(&mut self, down: Down) {
        self.clients.retain(|client| *client != down.pid);
    }

    #[call]
    fn pair_with(&self, partner: Pid, cx: &mut Context<Self>) {
        cx.trap_exit(true); // without this, this server exits when its partner fails
        cx.link(partner);
    }

    #[info]
    fn partner_ended(&self, exit: Exit) {
        println!("{} has ended: {}", exit.from, exit.reason);
    }

    #[cast]
    async fn with_full_mailbox(&mut self, is_reset: bool, cx: &mut Context<Self>) {
        while cx.this().append("sold".into()).is_ok() {}
        if is_reset { self.reset(cx) } else { self.refresh(cx) }
        tokio::time::sleep(Duration::from_secs(60)).await;
    }

    #[call]
    fn client_count(&self) -> usize {
        self.clients.len()
    }
}

struct Printer {
    lines: tokio::sync::mpsc::Sender<String>,
}

#[noex::server(local)]
impl Printer {
    fn init(lines: tokio::sync::mpsc::Sender<String>) -> Self {
        Self { lines }
    }

    #[call]
    async fn print(&self, make_line: Box<dyn FnOnce() -> String + Send>) -> anyhow::Result<()> {
        Ok(self.lines.send(make_line()).await?)
    }
}

struct Ticker {
    subscribers: Vec<Adapted<u64>>,
}

#[noex::server(local)]
impl Ticker {
    fn init() -> Self {
        Self { subscribers: Vec::new() }
    }

    #[cast]
    fn subscribe(&mut self, subscriber: Adapted<u64>) {
        self.subscribers.retain(|known| !known.is_same_server(&subscriber));
        self.subscribers.push(subscriber);
    }

    #[cast]
    fn publish(&mut self, cents: u64) {
        self.subscribers.retain(|subscriber| !subscriber.has_ended());
        for subscriber in &self.subscribers {
            if let Err(error) = subscriber.cast(cents) {
                println!("a subscriber misses a price: {error}");
            }
        }
    }
}

async fn ask_the_supplier() -> u64 {
    450
}

async fn start_and_stop() -> anyhow::Result<()> {
    let price = Price::start(100).await?;
    price.set(120)?; // a cast
    assert_eq!(price.get().await?, 120); // a call
    price.stop().await?;

    let price = StopOnDrop::new(Price::start(100).await?);
    price.append("sold".into())?;
    price.tick()?;
    price.start_sale()?;
    assert_eq!(price.get().await?, 50);
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(price.get().await?, 100);
    assert_eq!(price.quote().await?, 450);

    let client = Price::start(0).await?;
    price.add_client(client.pid()).await?;
    price.pair_with(client.pid()).await?;
    client.close()?;
    price.reset()?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(price.client_count().await?, 0);
    assert_eq!(price.get().await?, 450);
    Ok(())
}

/// The result of a task, and a message to the server itself, find the mailbox full.
async fn start_options() -> anyhow::Result<()> {
    let price = Price::start(100).name("tea").spawn()?;
    price.set(120)?; // handled after `init`
    assert_eq!(price.get().await?, 120);
    price.stop().await?;

    let span = tracing::info_span!("price", product = "coffee");
    let price = Price::start(100).span(span).await?;
    price.stop().await?;
    Ok(())
}

async fn full_mailbox() -> anyhow::Result<()> {
    for is_reset in [false, true] {
        let price = Price::start(1).mailbox_capacity(NonZeroUsize::MIN).await?;
        price.with_full_mailbox(is_reset)?;
        tokio::time::sleep(Duration::from_secs(120)).await;
        assert_eq!(price.get().await?, 450);
    }
    Ok(())
}

async fn calls() -> anyhow::Result<()> {
    const CAPACITY: NonZeroUsize = NonZeroUsize::new(100).unwrap();
    let price = Price::start(0).mailbox_capacity(CAPACITY).await?;

    price.set(1)?; // fails if the mailbox is full
    noex::cast_wait(&price).set(2).await?; // waits instead

    let start = Price::start(0).mailbox_capacity(CAPACITY);
    let price = start.mailbox_overflow(Overflow::DropOldest).await?;

    match price.get().timeout(Duration::from_secs(1)).await {
        Ok(cents) => println!("{cents} cents"),
        Err(error) if error.retry() == Retry::Safe => println!("has not run: {error}"),
        Err(error) => println!("don't repeat it blindly: {error}"),
    }

    let cents = price.get().fail_on_deadlock().await?;

    println!("{:?}", price.inspect().info());
    println!("{:?}", price.inspect().state().await);
    Ok(())
}

async fn names() -> anyhow::Result<()> {
    Price::start(100).name("milk").await?;
    let cents = Price::at("milk").get().await?;

    Price::start(100).name(Global("tea")).await?;

    // On any node:
    Global("tea").wait_for_holder().await?;
    let cents = Global("tea").get().await?;
    assert!(Global("tea").compare().await?);

    Price::start(100).name(Group("prices")).await?;
    Price::start(200).name(Group("prices")).await?;

    let all = Price::call_many(Group("prices"), PriceCall::Get).await;
    println!("{} replies, {} failures", all.replies.len(), all.failures.len());
    Price::cast_many(Group("prices"), || PriceCast::Refresh);
    assert_eq!(all.replies.len(), 2);
    Ok(())
}

async fn ordered_calls() -> anyhow::Result<()> {
    let price = Price::start(100).await?;
    let before = price.get().enqueue(); // sent now
    price.set(120)?; // handled after `get`
    assert_eq!(before.await?, 100);

    // The forwarded call and the call in the background both come before the new price of milk.
    let forwarded = price.milk_price().enqueue();
    price.take_over_milk()?;
    assert_eq!(forwarded.await?, 100);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!((price.get().await?, Price::at("milk").get().await?), (100, 0));
    Ok(())
}

/// A forwarded call has the time of its caller, which can be more than the default timeout.
async fn slow_forwarding(node: &Node) -> anyhow::Result<()> {
    let price = Price::start(100).await?;
    let milk = node.local().whereis("milk").expect("it runs");
    node.local().suspend(milk);
    let patient = price.milk_price().timeout(Duration::from_secs(60)).enqueue();
    let hasty = price.milk_price().timeout(Duration::from_secs(10)).enqueue();
    tokio::time::sleep(Duration::from_secs(50)).await;
    node.local().resume(milk);

    assert_eq!(patient.await, Ok(0));
    assert!(hasty.await.is_err());
    Ok(())
}

async fn adapted() -> anyhow::Result<()> {
    let price = Price::start(100).await?;

    let euros: Adapted<u64> =
        Adapted::new(price.clone(), |euros| PriceCast::Set { cents: 100 * euros });
    euros.cast(2)?; // fails if the mailbox is full
    euros.cast_wait(3).await?; // waits instead

    let cents: AdaptedCaller<(), u64> =
        AdaptedCaller::new(price.clone(), |(), reply| PriceCall::Get(reply));
    assert_eq!(cents.call(()).await?, 300);
    Ok(())
}

async fn subscribers() -> anyhow::Result<()> {
    let ticker = Ticker::start(()).await?;
    let mut price = Price::start(0).name("subscriber").await?;
    for _restart in 0..3 {
        price.stop().await?;
        price = Price::start(0).name("subscriber").await?;
        ticker.subscribe(Adapted::new(Price::at("subscriber"), |cents| PriceCast::Set { cents }))?;
    }
    ticker.publish(7)?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(price.inspect().info().expect("it runs").mailbox.handled, 1);
    Ok(())
}

async fn limited_pool() -> anyhow::Result<()> {
    const WAITING: NonZeroUsize = NonZeroUsize::new(100).unwrap();
    let pool = PartitionSupervisor::new("pricing").queue_capacity(WAITING);
    pool.builder(|_index| Price::start(100)).start().await?;

    let workers = Price::at(pool.next_free());
    for cents in 0..1_000 {
        noex::cast_wait(&workers).set(cents).await?; // waits while 100 items are queued
    }
    Ok(())
}

async fn supervisors() -> anyhow::Result<()> {
    let pool = PartitionSupervisor::new("workers").queue_capacity(1_000.try_into()?);
    pool.builder(|_index| Price::start(100)).start().await?;

    Price::at(pool.next_free()).get().await?; // the next worker that is free
    Price::at(pool.any()).get().await?; // the least busy worker
    Price::at(pool.of("tea")).get().await?; // always the same worker for this key

    let prices = Supervisor::builder()
        .strategy(Strategy::RestForOne)
        .child(ChildSpec::new("net", || Price::start(100)))
        .child(ChildSpec::new("gross", || Price::start(121)).restart(Restart::Transient));
    prices.start().await?;

    let first = Duration::from_millis(100);
    let max = Duration::from_secs(30);
    let patient = Supervisor::builder()
        .intensity(20, Duration::from_mins(1))
        .restart_delay(noex::supervisor::RestartDelay { first, max });

    let prices = || Supervisor::builder().child(ChildSpec::new("net", || Price::start(100))).start();
    let root = Supervisor::builder().child(ChildSpec::supervisor("prices", prices));
    root.start().await?;

    let singletons = || {
        let gold = ChildSpec::new("gold", || Price::start(100).name(Global("gold")));
        DistributedSupervisor::builder("singletons").child(gold).move_after(3).start()
    };
    let root = Supervisor::builder().child(ChildSpec::supervisor("singletons", singletons));
    root.start().await?;

    Global("gold").wait_for_holder().await?;
    assert_eq!(Global("gold").get().await?, 100);
    Ok(())
}

async fn print_lost_nodes(node: &Node) -> anyhow::Result<()> {
    let mut events = node.cluster().subscribe();
    while let Some(event) = events.next().await {
        if let ClusterEvent::NodeDown { id, reason } = event? {
            println!("{id} is down: {reason}");
        }
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> anyhow::Result<()> {
    let node = Node::start_local().await;
    start_and_stop().await?;
    start_options().await?;
    full_mailbox().await?;
    calls().await?;
    names().await?;
    ordered_calls().await?;
    slow_forwarding(&node).await?;
    adapted().await?;
    subscribers().await?;
    limited_pool().await?;
    supervisors().await
}
