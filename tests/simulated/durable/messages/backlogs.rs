//! Many timers fall due at midnight, and other work of their type falls due behind them.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::time::{Duration, SystemTime};

use noex::job::Every;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::{events, for_keys, millis, secs};
use tokio::time::{Instant, sleep, sleep_until};

use super::desk::texts;

/// With `LIMIT`, the bills of this many plans take over a minute.
const PLANS: u64 = 120;
const LIMIT: usize = 20;
const BILL_TIME: Duration = Duration::from_secs(7);

const DELAY_MAX: Duration = Duration::from_secs(2);

thread_local! {
    static BILLS: Cell<u64> = const { Cell::new(0) };
    /// How late each reminder has fired.
    static DELAYS: RefCell<Vec<Duration>> = RefCell::default();
    static TICKS: RefCell<Vec<Instant>> = RefCell::default();
}

#[derive(Serialize, Deserialize)]
struct Plan;

#[noex::server(entity, durable, protocol = "plan", idle_timeout = secs(600))]
impl Plan {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn now(&self, cx: &mut Context<Self>) -> SystemTime {
        cx.now()
    }

    #[call]
    fn bill_at(&self, time: SystemTime, cx: &mut Context<Self>) {
        cx.schedule("bill", time).bill();
    }

    #[call]
    fn remind_at(&self, time: SystemTime, cx: &mut Context<Self>) {
        cx.schedule("remind", time).remind(time);
    }

    #[call]
    fn hang_at(&self, time: SystemTime, cx: &mut Context<Self>) {
        cx.schedule("hang", time).hang();
    }

    #[call]
    fn tick_every(&self, period: Duration, cx: &mut Context<Self>) {
        cx.repeat("tick", Every::period(period).unwrap()).tick();
    }

    #[cast]
    async fn bill(&self) {
        sleep(BILL_TIME).await;
        BILLS.set(BILLS.get() + 1);
    }

    #[cast]
    fn remind(&self, time: SystemTime, cx: &mut Context<Self>) {
        DELAYS.with_borrow_mut(|all| all.push(cx.now().duration_since(time).unwrap()));
    }

    #[cast]
    async fn hang(&self) {
        pending::<()>().await;
    }

    #[cast]
    fn tick(&self) {
        TICKS.with_borrow_mut(|all| all.push(Instant::now()));
    }
}

/// The node "a" only has the store, and "b" hosts the plans.
struct Evening {
    net: TestCluster,
    midnight: SystemTime,
    midnight_instant: Instant,
}

impl Evening {
    async fn new(plans: u64, limit: usize) -> Self {
        let net = cluster(2).await;
        net.open_store("a").await.unwrap();
        host(&net, limit).await;
        let midnight = net.run_on("a", Plan::of(0).now()).await.unwrap() + secs(20);
        let midnight_instant = Instant::now() + secs(20);
        for_keys(&net, "a", plans, async |key| {
            Plan::of(key).bill_at(midnight).await
        })
        .await;
        Self {
            net,
            midnight,
            midnight_instant,
        }
    }

    async fn stop_all_plans(&self, limit: usize) {
        self.net.restart("b").await;
        host(&self.net, limit).await;
    }

    async fn remind(&self, key: u64, after_midnight: Duration) {
        let plan = Plan::of(key);
        self.net
            .run_on("a", plan.remind_at(self.midnight + after_midnight))
            .await
            .unwrap();
    }

    async fn until(&self, after_midnight: Duration) {
        sleep_until(self.midnight_instant + after_midnight).await;
    }
}

async fn host(net: &TestCluster, limit: usize) {
    net.node("b").local().keep_events();
    net.open_store("b").await.unwrap();
    net.run_on("b", Plan::host(()).limit(limit)).await.unwrap();
    net.settle().await;
}

#[track_caller]
fn assert_reminded(count: usize, delay_max: Duration) {
    let delays = DELAYS.take();
    assert!(
        delays.len() == count && delays.iter().all(|delay| *delay < delay_max),
        "{delays:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c95_timers_of_running_entities_fire_on_time_during_a_backlog() {
    let plans = 2_200;
    let evening = Evening::new(plans, usize::MAX).await;
    for key in 0..10 {
        evening.remind(plans + key, millis(1 + 700 * key)).await;
    }
    evening.stop_all_plans(600).await;
    // These entities have not set their timers themselves.
    for_keys(&evening.net, "a", 10, async |key| {
        Plan::of(plans + key).now().await
    })
    .await;
    let ticker = Plan::of(plans);
    evening
        .net
        .run_on("a", ticker.tick_every(secs(2)))
        .await
        .unwrap();
    evening.net.set_store_round_trip(millis(80));

    evening.until(secs(9)).await;
    assert!(BILLS.get() < plans / 2);
    assert_reminded(10, DELAY_MAX);
    let mut ticks = TICKS.take();
    ticks.push(Instant::now());
    assert!(
        ticks.len() > 5
            && ticks
                .windows(2)
                .all(|pair| pair[1] - pair[0] < secs(2) + DELAY_MAX),
        "{ticks:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn contract_c95_a_stopped_entity_with_a_later_timer_gets_the_next_free_place() {
    let evening = Evening::new(PLANS, usize::MAX).await;
    for key in 0..5 {
        evening.remind(PLANS + key, secs(3 + 4 * key)).await;
    }
    evening.stop_all_plans(LIMIT).await;

    evening.until(secs(30)).await;
    assert!(BILLS.get() < PLANS / 2);
    assert_reminded(5, BILL_TIME + DELAY_MAX);
    evening.until(secs(100)).await;
    assert_eq!(BILLS.get(), PLANS);
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_a_call_starts_takes_its_timer_out_of_the_backlog() {
    let evening = Evening::new(PLANS, usize::MAX).await;
    for key in 0..5 {
        evening.remind(PLANS + key, Duration::ZERO).await;
    }
    evening.stop_all_plans(LIMIT).await;

    evening.until(secs(3)).await;
    assert!(DELAYS.with_borrow(Vec::len) < 5);
    for_keys(&evening.net, "a", 5, async |key| {
        Plan::of(PLANS + key).now().await
    })
    .await;
    sleep(millis(50)).await;
    assert_reminded(5, secs(4));
}

#[tokio::test(start_paused = true)]
async fn contract_c95_a_backlog_is_reported_as_one_and_does_not_hide_a_hanging_handler() {
    let evening = Evening::new(PLANS, usize::MAX).await;
    let net = &evening.net;
    let stuck = Plan::of(PLANS);
    net.run_on("a", stuck.hang_at(evening.midnight + secs(5)))
        .await
        .unwrap();
    evening.stop_all_plans(LIMIT).await;

    evening.until(secs(170)).await;
    assert_eq!(BILLS.get(), PLANS);
    for node in ["a", "b"] {
        assert_eq!(events(net, node, EventKind::MessageBacklog), 1, "{node}");
        assert_eq!(events(net, node, EventKind::MessageWaits), 1, "{node}");
    }
    assert!(texts(net, EventKind::MessageBacklog).contains("has a backlog"));
    assert!(texts(net, EventKind::MessageWaits).contains("cast=hang"));
}
