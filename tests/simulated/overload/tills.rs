//! Entities whose handlers take a time that a test can change, and the cluster that runs them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use noex::gen_server::Dest;
use noex::job::{Failure, Job, JobError, JobId};
use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_placement::entity::PlacedSlots;
use noex_testkit::quick_or_thorough;
use tokio::time::sleep;

/// The node that hosts nothing.
pub(crate) const CALLER: &str = "z";

/// The keys that have a slot. Placing only these makes the nodes start faster.
pub(crate) const KEYS: [u64; 3] = [0, 1, 2];

thread_local! {
    // All nodes of a test run on its thread.
    static HANDLER_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static BEGUN: RefCell<BTreeSet<u64>> = RefCell::default();
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// Returns the time of a handler if nothing slows it down.
pub(crate) fn usual_time() -> Duration {
    quick_or_thorough(ms(50), ms(10))
}

/// Returns how many messages an entity handles in a second.
pub(crate) fn capacity() -> f64 {
    1.0 / usual_time().as_secs_f64()
}

pub(crate) fn set_handler_time(time: Duration) {
    HANDLER_TIME.set(time);
}

/// Returns `true` if a handler has begun for the message with this number.
pub(crate) fn has_begun(number: u64) -> bool {
    BEGUN.with_borrow(|begun| begun.contains(&number))
}

pub(crate) async fn work(number: u64) {
    BEGUN.with_borrow_mut(|begun| begun.insert(number));
    sleep(HANDLER_TIME.get()).await;
}

/// An entity without a stored state.
pub(crate) struct Desk {
    /// The numbers of its calls and casts, in their order.
    handled: Vec<u64>,
}

#[noex::server(entity, protocol = "desk")]
impl Desk {
    fn init(_key: u64) -> Self {
        let handled = Vec::new();
        Self { handled }
    }

    #[call]
    pub(crate) async fn serve(&mut self, number: u64) {
        work(number).await;
        self.handled.push(number);
    }

    #[cast]
    pub(crate) async fn note(&mut self, number: u64) {
        work(number).await;
        self.handled.push(number);
    }

    #[call]
    pub(crate) fn handled(&self) -> Vec<u64> {
        self.handled.clone()
    }

    #[connect]
    pub(crate) fn watch(&self) -> usize {
        self.handled.len()
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Till {
    pub(crate) sales: u64,
    pub(crate) orders: u64,
    /// The timers, durable messages and jobs of the orders that have ended.
    pub(crate) follow_ups: u64,
}

#[noex::server(entity, durable, protocol = "till")]
impl Till {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    pub(crate) async fn sell(&mut self, number: u64) {
        work(number).await;
        self.sales += 1;
    }

    /// Sets a timer, sends a durable message to the till `next`, and starts a job.
    #[call]
    pub(crate) async fn order(&mut self, number: u64, next: u64, cx: &mut Context<Self>) {
        work(number).await;
        self.orders += 1;
        cx.schedule(number.to_string().as_str(), secs(2))
            .follow_up();
        cx.deliver(Self::of(next)).follow_up();
        cx.job().ship(next);
        cx.push_all(self);
    }

    #[cast]
    pub(crate) async fn note(&self, number: u64) {
        work(number).await;
    }

    /// Sends a `note` to the till `next`, and waits for room.
    #[call]
    pub(crate) async fn pass_note(&self, number: u64, next: u64) -> bool {
        let note = TillCast::Note { number };
        Self::of(next).cast_wait(note).await.is_ok()
    }

    #[call]
    pub(crate) async fn read(&self, number: u64) {
        work(number).await;
    }

    #[cast]
    fn follow_up(&mut self) {
        self.follow_ups += 1;
    }

    #[job(then = shipped, timeout = secs(60), limit = 4)]
    async fn ship(next: u64, _job: Job<Self>) -> Result<(), Failure> {
        Self::of(next).totals().await?;
        Ok(())
    }

    #[cast]
    fn shipped(&mut self, _id: JobId, result: Result<(), JobError>) {
        result.unwrap();
        self.follow_ups += 1;
    }

    #[call]
    pub(crate) fn totals(&self) -> Self {
        self.clone()
    }

    #[connect]
    pub(crate) fn watch(&self) -> Self {
        self.clone()
    }
}

/// Calls the first desk.
pub(crate) async fn serve(number: u64) -> Result<(), CallError> {
    Desk::of(0).serve(number).await
}

/// Calls the first till.
pub(crate) async fn sell(number: u64) -> Result<(), CallError> {
    Till::of(0).sell(number).await
}

/// Sends a cast to a till, and returns a refusal as that of a call.
pub(crate) fn note(key: u64, number: u64) -> Result<(), CallError> {
    match Till::of(key).note(number) {
        Ok(()) => Ok(()),
        Err(noex::CastError::Full(_)) => Err(CallError::Full),
        Err(error) => Err(CallError::Exited(ExitReason::error(error))),
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Settings {
    pub(crate) fails_on_overload: bool,
    pub(crate) mailbox_capacity: Option<usize>,
}

pub(crate) struct Market {
    pub(crate) net: TestCluster,
    settings: Settings,
}

impl Market {
    /// Starts the caller and these hosts.
    pub(crate) async fn open(seed: u64, hosts: &[&str], settings: Settings) -> Self {
        BEGUN.take();
        set_handler_time(usual_time());
        let net = cluster_with_seed(0, seed).await;
        let caller = Box::pin(net.start(CALLER)).await;
        caller.local().fail_on_overload(settings.fails_on_overload);

        let market = Self { net, settings };
        for name in hosts {
            market.join(name).await;
        }
        market.net.settle().await;
        market
    }

    /// Starts a host.
    pub(crate) async fn join(&self, name: &str) {
        let node = Box::pin(self.net.start(name)).await;
        let mut slots = BTreeSet::new();
        for key in KEYS {
            slots.insert(Desk::of(key).as_entity().unwrap().slot);
            slots.insert(Till::of(key).as_entity().unwrap().slot);
        }
        let slots = PlacedSlots(slots.into_iter().collect());
        node.local().extend(Arc::new(slots));
        node.local()
            .fail_on_overload(self.settings.fails_on_overload);
        Box::pin(self.net.open_store(name)).await.unwrap();

        let mut desks = Desk::host(());
        let mut tills = Till::host(());
        if let Some(capacity) = self.settings.mailbox_capacity {
            let capacity = NonZeroUsize::new(capacity).unwrap();
            desks = desks.mailbox_capacity(capacity);
            tills = tills.mailbox_capacity(capacity);
        }
        Box::pin(self.net.run_on(name, desks)).await.unwrap();
        Box::pin(self.net.run_on(name, tills)).await.unwrap();
    }

    pub(crate) async fn on<F: IntoFuture>(&self, name: &str, future: F) -> F::Output {
        Box::pin(self.net.run_on(name, future)).await
    }

    pub(crate) fn refused_on(&self, name: &str) -> u64 {
        self.net.node(name).local().skipped_calls().refused
    }
}
