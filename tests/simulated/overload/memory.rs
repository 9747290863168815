//! More entities are wanted than fit into the memory.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use noex::MemoryLimit;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster};
use noex_core::{EventKind, LocalNode};
use noex_placement::{MemoryGauge, set_memory_gauge};
use noex_testkit::quick_or_thorough;
use test_servers::lists::{events, for_keys, millis, running, secs};
use tokio::time::{Instant, sleep};

pub(crate) const MIB: usize = 1 << 20;

/// The memory of a container, and of a process without entities.
pub(crate) const TOTAL: usize = 128 * MIB;
const BASE: usize = 10 * MIB;

thread_local! {
    /// How often each page has started, and how often it has rung.
    static STARTS: RefCell<BTreeMap<u64, usize>> = RefCell::default();
    static RINGS: RefCell<BTreeMap<u64, usize>> = RefCell::default();
}

/// The memory of a simulated process, which never returns any to its system.
#[derive(Default)]
pub(crate) struct Heap {
    allocated: AtomicUsize,
    resident: AtomicUsize,
}

impl MemoryGauge for Heap {
    fn used(&self) -> Option<usize> {
        Some(BASE + self.resident.load(Relaxed))
    }

    fn total(&self) -> usize {
        TOTAL
    }
}

pub(crate) struct Allocation(Arc<Heap>, usize);

impl Allocation {
    pub(crate) fn new(node: &LocalNode, size: usize) -> Self {
        let heap = node.extension_or_default::<Heap>();
        let allocated = heap.allocated.fetch_add(size, Relaxed) + size;
        heap.resident.fetch_max(allocated, Relaxed);
        Self(heap, size)
    }
}

impl Drop for Allocation {
    fn drop(&mut self) {
        self.0.allocated.fetch_sub(self.1, Relaxed);
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Page {
    key: u64,
    ticks: bool,
    #[serde(skip)]
    memory: Vec<Allocation>,
}

#[noex::server(entity, durable, protocol = "page")]
impl Page {
    async fn init(key: u64, time: Duration) -> Self {
        if !time.is_zero() {
            sleep(time).await;
        }
        Self {
            key,
            ticks: false,
            memory: Vec::new(),
        }
    }

    #[continue_]
    fn begin(&mut self, cx: &mut Context<Self>) {
        STARTS.with_borrow_mut(|starts| *starts.entry(self.key).or_default() += 1);
        self.grow(cx);
        if self.ticks {
            self.begin_to_tick(cx);
        }
    }

    #[call]
    const fn read(&self) {}

    #[call]
    fn grow(&mut self, cx: &mut Context<Self>) {
        self.memory.push(Allocation::new(cx.node(), MIB));
    }

    /// Reads another page, which reads the next one, to this `depth`.
    #[call]
    async fn follow_links(&self, depth: u8) -> Result<(), CallError> {
        match depth {
            0 => Ok(()),
            _ => Self::of(self.key + 1_000).follow_links(depth - 1).await?,
        }
    }

    #[call]
    async fn work(&self, time: Duration) {
        sleep(time).await;
    }

    #[call]
    fn begin_to_tick(&mut self, cx: &mut Context<Self>) {
        self.ticks = true;
        cx.cast_interval(millis(500), || PageCast::Tick);
    }

    #[cast]
    const fn tick(&self) {}

    #[call]
    fn plan(&self, after: Duration, hangs: bool, cx: &mut Context<Self>) {
        if self.key.is_multiple_of(2) || hangs {
            cx.schedule("ring", after).ring(hangs);
        } else {
            cx.alarm_after(after);
        }
    }

    #[cast]
    async fn ring(&self, hangs: bool) {
        if hangs {
            pending::<()>().await;
        }
        RINGS.with_borrow_mut(|rings| *rings.entry(self.key).or_default() += 1);
    }

    #[info]
    async fn alarm(&self, _alarm: Alarm) {
        self.ring(false).await;
    }

    #[connect]
    const fn watch(&self) -> u64 {
        self.key
    }
}

/// An entity that is not durable.
struct Cart(u64, #[expect(dead_code, reason = "it is kept")] Allocation);

#[noex::server(entity)]
impl Cart {
    fn init(_key: u64, cx: &mut Context<Self>) -> Self {
        Self(0, Allocation::new(cx.node(), MIB))
    }

    #[call]
    const fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

/// Starts a node with a store and a simulated memory.
async fn start(net: &TestCluster, name: &str, limit: &str) {
    let node = net.start(name).await;
    set_memory_gauge(node.local(), node.local().extension_or_default::<Heap>());
    node.set_memory_limit(limit.parse().unwrap());
    net.open_store(name).await.unwrap();
}

async fn host(net: &TestCluster, name: &str, limit: &str) {
    start(net, name, limit).await;
    net.run_on(name, Page::host(Duration::ZERO)).await.unwrap();
}

/// Returns a cluster in which these nodes host pages with a limit of 80 %.
async fn limited(names: &[&str]) -> TestCluster {
    let net = cluster(0).await;
    for name in names {
        start(&net, name, "80%").await;
    }
    for name in names {
        let host = Page::host(Duration::ZERO).min_hosts(names.len());
        net.run_on(name, host).await.unwrap();
    }
    net.settle().await;
    net
}

fn resident(net: &TestCluster, name: &str) -> usize {
    let heap = net.node(name).local().extension_or_default::<Heap>();
    heap.used().unwrap()
}

pub(crate) fn starts(keys: Range<u64>) -> usize {
    STARTS.with_borrow(|starts| starts.range(keys).map(|(_, count)| count).sum())
}

/// Reads one of the `keys` after each `pause`, on "a", and does not wait for the answers. Returns
/// how many calls have failed.
pub(crate) async fn crawl(net: &TestCluster, keys: Range<u64>, pause: Duration) -> usize {
    let reads = keys.zip(0..).map(async |(key, index)| {
        sleep(pause * index).await;
        Page::of(key).read().await
    });
    let results = net.run_on("a", join_all(reads)).await;
    results.iter().filter(|result| result.is_err()).count()
}

pub(crate) fn assert_healthy(net: &TestCluster, name: &str) {
    let resident = resident(net, name);
    assert!(resident < TOTAL * 85 / 100, "{name}: {}", resident / MIB);
    assert_eq!(events(net, name, EventKind::MemoryLow), 0, "{name}");
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_crawler_does_not_fill_the_memory() {
    for pause in [millis(10), Duration::ZERO] {
        let net = limited(&["a", "b"]).await;
        let keys = 0..quick_or_thorough(300, 1_500);
        assert_eq!(crawl(&net, keys, pause).await, 0);
        for name in ["a", "b"] {
            assert_healthy(&net, name);
            assert!(running(&net, name) > 40, "{}", running(&net, name));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_the_keys_of_a_crashed_node_wait_for_room_and_delay_no_others() {
    let net = limited(&["a", "b"]).await;
    let locate = async |key| Page::of(key).locate().await;
    let pages = for_keys(&net, "a", 300, locate).await;
    let own = net.node("a").local().creation();
    let is_own = |key: &u64| pages[*key as usize].pid().creation() == own;
    let (own_keys, inherited): (Vec<u64>, Vec<u64>) = (0..300).partition(is_own);
    for key in &inherited[..40] {
        net.run_on("a", Page::of(key).read()).await.unwrap();
    }
    net.kill("b");
    sleep(millis(500)).await;

    let read = async |key: &u64| Page::of(key).read().timeout(secs(60)).await.unwrap();
    let read_own = async {
        sleep(millis(300)).await;
        let began = Instant::now();
        join_all(own_keys.iter().map(read)).await;
        assert!(began.elapsed() < secs(2), "{:?}", began.elapsed());
    };
    let both = async { tokio::join!(join_all(inherited.iter().map(read)), read_own) };
    net.run_on("a", both).await;
    assert_healthy(&net, "a");
}

/// Starts a host that finds work for `count` pages, and checks that it does it beside calls.
async fn work_off(net: &TestCluster, count: u64) {
    host(net, "c", "80%").await;
    assert_eq!(crawl(net, count..count + 50, millis(20)).await, 0);
    sleep(quick_or_thorough(secs(10), secs(60))).await;
    let rings = Vec::from_iter(RINGS.take().into_values());
    assert_eq!(rings, vec![1; count as usize]);
    assert_eq!(events(net, "c", EventKind::MessageFailed), 0);
    assert_healthy(net, "c");
}

#[tokio::test(start_paused = true)]
async fn contract_c93_due_messages_wait_for_room() {
    let count = quick_or_thorough(300, 5_000);
    let net = cluster(1).await;
    let store = net.open_store("a").await.unwrap();
    let deliver = async |key| store.deliver(Page::of(key), |to| to.ring(false)).await;
    let results = net.run_on("a", join_all((0..count).map(deliver))).await;
    assert!(results.iter().all(Result::is_ok));
    work_off(&net, count).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c93_due_timers_and_alarms_wait_for_room() {
    let count = quick_or_thorough(300, 5_000);
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    host(&net, "b", "off").await;
    let plan = async |key| Page::of(key).plan(secs(20), false).await;
    for_keys(&net, "a", count, plan).await;
    net.stop("b").await;
    sleep(secs(20)).await;
    work_off(&net, count).await;
}

#[tokio::test(start_paused = true)]
async fn messages_that_are_stored_while_the_host_runs_wait_for_room() {
    let net = limited(&["a"]).await;
    let store = Store::of(&net.node("a")).unwrap();
    let deliver = async |key| store.deliver(Page::of(key), |to| to.ring(false)).await;
    net.run_on("a", join_all((0..400).map(deliver))).await;
    assert_eq!(crawl(&net, 400..420, millis(1)).await, 0);
    sleep(secs(10)).await;
    assert_eq!(RINGS.take().len(), 400);
    assert_healthy(&net, "a");
}

#[tokio::test(start_paused = true)]
async fn entities_that_tick_wait_for_room_when_they_move() {
    let net = limited(&["a", "b", "c"]).await;
    let tick = async |key| Page::of(key).begin_to_tick().await;
    for_keys(&net, "a", 150, tick).await;
    net.stop("b").await;
    net.stop("c").await;
    sleep(secs(5)).await;
    assert_healthy(&net, "a");
    assert!(running(&net, "a") > 40);
}

#[tokio::test(start_paused = true)]
async fn a_crawler_whose_entities_all_tick_does_not_fill_the_memory() {
    let net = limited(&["a"]).await;
    let tick = async |key| {
        sleep(millis(20 * key)).await;
        Page::of(key).begin_to_tick().await
    };
    for_keys(&net, "a", quick_or_thorough(400, 3_000), tick).await;
    assert!(resident(&net, "a") < TOTAL * 9 / 10);
    assert!(running(&net, "a") > 40, "{}", running(&net, "a"));
}

#[tokio::test(start_paused = true)]
async fn loads_do_not_pile_up_while_the_store_is_away() {
    let net = limited(&["a"]).await;
    crawl(&net, 0..50, millis(1)).await;
    net.cut_store("a");
    let heal = async {
        sleep(secs(2)).await;
        net.heal();
    };
    let (failed, ()) = tokio::join!(crawl(&net, 50..400, millis(5)), heal);
    assert_eq!(failed, 0);
    assert_healthy(&net, "a");
}

#[tokio::test(start_paused = true)]
async fn timers_that_hang_leave_memory_for_calls() {
    let net = limited(&["a"]).await;
    let plan = async |key| Page::of(key).plan(secs(30), true).await;
    for_keys(&net, "a", 200, plan).await;
    net.stop("a").await;
    host(&net, "a", "80%").await;
    sleep(secs(70)).await;
    assert_eq!(crawl(&net, 200..210, millis(100)).await, 0);
    assert_healthy(&net, "a");
}

#[tokio::test(start_paused = true)]
async fn entities_stop_if_others_grow_and_more_run_again_later() {
    let net = limited(&["a"]).await;
    crawl(&net, 0..150, millis(5)).await;
    let full = running(&net, "a");
    for _ in 0..60 {
        net.run_on("a", Page::of(149_u64).grow()).await.unwrap();
        sleep(millis(60)).await;
    }
    assert!(running(&net, "a") < full / 2, "{}", running(&net, "a"));
    assert!(resident(&net, "a") < TOTAL);

    net.run_on("a", Page::of(149_u64).stop()).await.unwrap();
    assert_eq!(crawl(&net, 150..550, millis(100)).await, 0);
    assert!(running(&net, "a") > full * 3 / 4, "{}", running(&net, "a"));
}

#[tokio::test(start_paused = true)]
async fn contract_c93_entities_that_are_not_durable_keep_their_states() {
    let net = limited(&["a"]).await;
    net.run_on("a", Cart::host(())).await.unwrap();
    let add = async |key| Cart::of(key).add().await;
    assert_eq!(for_keys(&net, "a", 100, add).await, [1; 100]);
    assert_eq!(crawl(&net, 0..100, millis(50)).await, 0);
    assert_eq!(events(&net, "a", EventKind::MemoryLow), 0);
    sleep(secs(10)).await;
    assert_eq!(for_keys(&net, "a", 100, add).await, [2; 100]);
    assert_eq!(events(&net, "a", EventKind::MemoryLow), 1);
    assert!(resident(&net, "a") < TOTAL);
}

#[tokio::test(start_paused = true)]
async fn contract_c93_entities_with_clients_stay_and_a_refused_call_starts_nothing() {
    let net = limited(&["a"]).await;
    let _current = net.node("a").enter();
    let mut clients = Vec::new();
    let error = loop {
        match Page::of(clients.len() as u64)
            .watch()
            .timeout(secs(2))
            .await
        {
            Ok(client) => clients.push(client),
            Err(error) => break error,
        }
        assert!(resident(&net, "a") < TOTAL);
    };
    assert_eq!(error, CallError::TooManyEntities);
    sleep(secs(1)).await;
    assert_eq!(events(&net, "a", EventKind::MemoryLow), 1);
    let count = clients.len() as u64;
    assert_eq!(running(&net, "a"), clients.len());

    drop(clients);
    sleep(secs(5)).await;
    assert_eq!(starts(0..count + 1), count as usize);
    assert_eq!(Page::of(count).read().await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn contract_c93_more_new_keys_than_fit_are_answered_as_fast_as_they_fit() {
    let net = cluster(0).await;
    host(&net, "a", "44%").await;
    // About 35 entities fit, so 175 of these 250 calls a second can be answered.
    let calls = (0..750).map(async |index| {
        sleep(millis(4) * index).await;
        let page = Page::of(u64::from(index));
        page.work(millis(200)).timeout(secs(1)).await
    });
    let results = net.run_on("a", join_all(calls)).await;
    let count = |wanted| results.iter().filter(|result| **result == wanted).count();
    let answered = count(Ok(()));
    let late = count(Err(CallError::Timeout));
    println!("measured: {answered} answered, {late} late");
    assert!(answered > 450 && late < answered / 10, "{answered}, {late}");
    assert_eq!(
        answered + late + count(Err(CallError::TooManyEntities)),
        750
    );
}

/// Lets a crawler read 100 keys a second, beside 10 pages that tick and `popular` ones that are
/// each read twice a second.
async fn crawl_beside_popular_keys(net: &TestCluster, popular: u64) {
    let tick = async |key| Page::of(key).begin_to_tick().await;
    for_keys(net, "a", 10, tick).await;
    sleep(secs(1)).await;
    let seconds = quick_or_thorough(5, 60);
    let read_popular = async {
        for _ in 0..2 * seconds {
            let pause = millis(500 / popular);
            assert_eq!(crawl(net, 100..100 + popular, pause).await, 0);
        }
    };
    let crawler = crawl(net, 1_000..1_000 + 100 * seconds, millis(10));
    let (failed, ()) = tokio::join!(crawler, read_popular);
    assert_eq!(failed, 0);

    let loads = starts(100..100 + popular);
    println!("measured: {loads} loads of {popular} popular keys");
    assert!(loads <= popular as usize * 3 / 2, "{loads}");
    assert_eq!(starts(0..10), 10);
    let locate = async |key| Page::of(key).locate().await;
    for_keys(net, "a", 10, locate).await;
    assert_eq!(starts(0..10), 10, "a page that ticks was stopped");
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_crawler_displaces_no_popular_key_and_no_ticker_at_the_limit_of_a_host() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    let host = Page::host(Duration::ZERO).limit(200);
    net.run_on("a", host).await.unwrap();
    crawl_beside_popular_keys(&net, 100).await;
}

#[tokio::test(start_paused = true)]
async fn a_crawler_displaces_neither_popular_keys_nor_tickers_at_the_memory_limit() {
    crawl_beside_popular_keys(&limited(&["a"]).await, 10).await;
}

#[tokio::test(start_paused = true)]
async fn slow_starts_run_together_while_there_is_memory() {
    let net = cluster(0).await;
    start(&net, "a", "100%").await;
    net.run_on("a", Page::host(secs(2))).await.unwrap();
    assert_eq!(crawl(&net, 0..60, Duration::ZERO).await, 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_node_without_a_limit_stops_nothing_and_warns() {
    let net = cluster(0).await;
    host(&net, "a", "off").await;
    net.node("a").local().keep_events();
    for (count, warnings) in [(90, 0), (110, 1)] {
        assert_eq!(crawl(&net, 0..count, Duration::ZERO).await, 0);
        sleep(secs(10)).await;
        assert_eq!(running(&net, "a"), count as usize);
        assert_eq!(events(&net, "a", EventKind::MemoryLow), warnings);
    }
    let events = net.node("a").local().events();
    assert!(
        events
            .iter()
            .any(|it| it.text.contains("NOEX_MEMORY_LIMIT"))
    );
}

#[tokio::test(start_paused = true)]
async fn keys_that_wait_start_when_the_limit_is_removed() {
    let net = limited(&["a"]).await;
    let work = async |key| Page::of(key).work(secs(3)).await;
    let remove = async {
        sleep(secs(1)).await;
        assert!(running(&net, "a") < 100);
        net.node("a").set_memory_limit(MemoryLimit::OFF);
    };
    tokio::join!(for_keys(&net, "a", 200, work), remove);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_with_a_limit_rests() {
    let net = limited(&["a"]).await;
    crawl(&net, 0..100, millis(1)).await;
    sleep(Duration::from_hours(24 * 365)).await;
    assert_eq!(crawl(&net, 0..200, Duration::ZERO).await, 0);
    assert_healthy(&net, "a");
}

#[tokio::test(start_paused = true)]
async fn the_memory_of_the_test_itself_has_no_effect() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.node("a").set_memory_limit(MemoryLimit::bytes(16 * MIB));
    net.run_on("a", Page::host(Duration::ZERO)).await.unwrap();
    assert_eq!(crawl(&net, 0..100, Duration::ZERO).await, 0);
    assert_eq!(running(&net, "a"), 100);
}

#[tokio::test(start_paused = true)]
async fn entities_that_call_new_keys_do_not_take_all_places() {
    let net = limited(&["a"]).await;
    let follow = |key| async move { Page::of(key).follow_links(2).await? };
    let results = net.run_on("a", join_all((0..150).map(follow))).await;
    assert_eq!(results, vec![Ok(()); 150]);
}

#[tokio::test(start_paused = true)]
async fn the_last_host_handles_the_casts_that_wait_for_room_before_it_stops() {
    let net = limited(&["a"]).await;
    RINGS.take();
    let send = async { (0..150).try_for_each(|key| Page::of(key).ring(false)) };
    net.run_on("a", send).await.unwrap();
    net.stop("a").await;
    assert_eq!(RINGS.take().len(), 150);
}

#[tokio::test(start_paused = true)]
async fn new_keys_that_are_busy_for_a_while_get_the_places_of_tickers() {
    let net = cluster(0).await;
    start(&net, "a", "off").await;
    let host = Page::host(Duration::ZERO).limit(40);
    net.run_on("a", host).await.unwrap();
    for key in 0..40 {
        net.run_on("a", Page::of(key).begin_to_tick())
            .await
            .unwrap();
    }
    sleep(secs(1)).await;

    // They need ten places.
    let work = |index: u32| async move {
        sleep(millis(50) * index).await;
        Page::of(1_000 + u64::from(index)).work(millis(500)).await
    };
    let results = net.run_on("a", join_all((0..200).map(work))).await;
    assert_eq!(results, vec![Ok(()); 200]);
}
