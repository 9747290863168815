//! The memory limit beside memory that the application holds and frees. Each schedule runs with a
//! limit and without one, and must have the same outcome.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_core::EventKind;
use noex_placement::{MemoryGauge, enforced_memory_limit, set_memory_gauge};
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use test_servers::lists::{events, for_keys, millis, secs};
use test_servers::log::Log;
use tokio::time::sleep;

const MIB: usize = 1 << 20;
const PERIOD: Duration = secs(1);

/// The first keys of the rooms, and of the entities that are called once. Tickers begin at 0.
const ROOMS: u64 = 10_000;
const OTHERS: u64 = 20_000;

thread_local! {
    static TICKED: RefCell<BTreeSet<u64>> = RefCell::default();
}

/// The memory of a simulated process whose entities are too small to matter, in MiB.
#[derive(Default)]
struct Memory {
    used: AtomicUsize,
    total: AtomicUsize,
    is_broken: AtomicBool,
}

impl MemoryGauge for Memory {
    fn used(&self) -> Option<usize> {
        if self.is_broken.load(Relaxed) {
            return None;
        }
        Some(self.used.load(Relaxed) * MIB)
    }

    fn total(&self) -> usize {
        self.total.load(Relaxed) * MIB
    }
}

#[derive(Serialize, Deserialize)]
struct Tiny(u64);

#[noex::server(entity, durable, protocol = "tiny")]
impl Tiny {
    const fn init(key: u64) -> Self {
        Self(key)
    }

    #[call]
    async fn work(&self, time: Duration) {
        sleep(time).await;
    }

    #[cast]
    fn tick(&self, cx: &mut Context<Self>) {
        TICKED.with_borrow_mut(|ticked| ticked.insert(self.0));
        if self.0.is_multiple_of(2) {
            cx.cast_after(PERIOD, TinyCast::Tick);
        } else {
            cx.cast_when(async {
                sleep(PERIOD).await;
                TinyCast::Tick
            });
        }
    }

    #[connect]
    const fn watch(&self) -> u64 {
        self.0
    }
}

/// Starts a host in a container of 250 MiB, with this many `tickers`.
async fn start(seed: u64, limit: &str, tickers: u64) -> (TestCluster, Arc<Memory>) {
    let net = cluster_with_seed(1, seed).await;
    let node = net.node("a");
    let memory = node.local().extension_or_default::<Memory>();
    memory.used.store(30, Relaxed);
    memory.total.store(250, Relaxed);
    set_memory_gauge(node.local(), memory.clone());
    node.set_memory_limit(limit.parse().unwrap());
    net.open_store("a").await.unwrap();
    net.run_on("a", Tiny::host(())).await.unwrap();
    let tick = async { (0..tickers).try_for_each(|key| Tiny::of(key).tick()) };
    net.run_on("a", tick).await.unwrap();
    sleep(2 * PERIOD).await;
    (net, memory)
}

/// Returns how many entities tick.
async fn ticking() -> usize {
    TICKED.take();
    sleep(2 * PERIOD).await;
    TICKED.take().len()
}

#[derive(Debug, Default)]
struct Schedule {
    seed: u64,
    rooms: u64,
    tickers: u64,
    /// The sizes of the process in MiB, each with how long it lasts.
    sizes: Vec<(usize, Duration)>,
    /// Meanwhile, new keys get calls at this interval, and each handler takes this time.
    call_interval: Duration,
    handler_time: Duration,
}

#[derive(Debug, PartialEq)]
struct Outcome {
    failed_calls: usize,
    ticking: usize,
    rooms_restarted: usize,
}

impl Schedule {
    fn random(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut sizes = Vec::new();
        for _ in 0..3 {
            let base = rng.random_range(160..190);
            let top = rng.random_range(base..200);
            sizes.extend(creep(base..top, millis(rng.random_range(10..500))));
            sizes.push((
                rng.random_range(200..235),
                millis(rng.random_range(100..2_500)),
            ));
            let rest = if rng.random() { top } else { 30 };
            sizes.push((rest, millis(rng.random_range(1_000..5_000))));
        }
        Self {
            seed,
            rooms: rng.random_range(0..100),
            tickers: rng.random_range(1..30),
            sizes,
            call_interval: millis(rng.random_range(40..300)),
            handler_time: millis(rng.random_range(0..500)),
        }
    }

    async fn run(&self, limit: &str) -> Outcome {
        let (net, memory) = start(self.seed, limit, self.tickers).await;
        let watch = async |key| Tiny::of(ROOMS + key).watch().await;
        let _clients = for_keys(&net, "a", self.rooms, watch).await;
        let locate = async |key| Tiny::of(ROOMS + key).locate().await;
        let before = for_keys(&net, "a", self.rooms, locate).await;

        let allocate = async {
            for (size, time) in &self.sizes {
                memory.used.store(*size, Relaxed);
                sleep(*time).await;
            }
        };
        let duration: Duration = self.sizes.iter().map(|(_, time)| time).sum();
        let count = duration.div_duration_f64(self.call_interval) as u32;
        let calls = (0..count).map(async |index| {
            sleep(self.call_interval * index).await;
            Tiny::of(OTHERS + u64::from(index))
                .work(self.handler_time)
                .await
        });
        let ((), results) = tokio::join!(allocate, net.run_on("a", join_all(calls)));

        let after = for_keys(&net, "a", self.rooms, locate).await;
        let rooms = before.iter().zip(&after);
        let outcome = Outcome {
            failed_calls: results.iter().filter(|result| result.is_err()).count(),
            ticking: ticking().await,
            rooms_restarted: rooms.filter(|(old, new)| old.pid() != new.pid()).count(),
        };
        net.kill("a");
        outcome
    }

    async fn assert_harmless(&self) {
        let unlimited = self.run("off").await;
        assert_eq!(unlimited.failed_calls, 0);
        assert_eq!(unlimited.ticking, self.tickers as usize);
        assert_eq!(self.run("200MiB").await, unlimited, "{self:?}");
    }
}

fn creep(sizes: Range<usize>, step: Duration) -> Vec<(usize, Duration)> {
    sizes.map(|size| (size, step)).collect()
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_peak_of_other_memory_stops_no_active_entity() {
    for time in [secs(2), secs(5), secs(20)] {
        let schedule = Schedule {
            tickers: 50,
            sizes: vec![(212, time), (30, secs(1))],
            call_interval: millis(500),
            ..Schedule::default()
        };
        schedule.assert_harmless().await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_rooms_with_clients_leave_places_for_other_keys() {
    let schedule = Schedule {
        rooms: 200,
        sizes: [creep(176..187, secs(2)), creep(210..215, secs(4))].concat(),
        call_interval: millis(500),
        ..Schedule::default()
    };
    schedule.assert_harmless().await;
}

#[tokio::test(start_paused = true)]
async fn contract_c93_the_limit_changes_no_outcome_beside_other_memory() {
    for seed in seeds(quick_or_thorough(0..1, 0..24)) {
        Schedule::random(seed).assert_harmless().await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_backoff_delays_new_keys_below_the_limit() {
    let (net, memory) = start(0, "200MiB", 5).await;
    for size in 176..187 {
        memory.used.store(size, Relaxed);
        sleep(millis(200)).await;
    }
    let work = async |key| Tiny::of(OTHERS + key).work(secs(1)).await;
    for_keys(&net, "a", 60, work).await;
    assert_eq!(ticking().await, 5);
}

#[tokio::test(start_paused = true)]
async fn active_entities_stop_with_a_warning_if_the_process_keeps_growing_or_is_nearly_killed() {
    for sizes in [creep(201..220, secs(1)), vec![(245, secs(1))]] {
        let (log, _guard) = Log::start();
        let (net, memory) = start(0, "200MiB", 50).await;
        for (size, time) in sizes {
            memory.used.store(size, Relaxed);
            sleep(time).await;
        }
        memory.used.store(30, Relaxed);
        let stopped = 50 - ticking().await as u64;
        assert!(stopped > 25, "{stopped}");
        assert_eq!(events(&net, "a", EventKind::LimitReached), stopped);
        assert!(!log.lines("active entity stopped to make room").is_empty());
        net.kill("a");
    }
}

#[tokio::test(start_paused = true)]
async fn a_percentage_follows_the_size_of_the_container() {
    let (log, _guard) = Log::start();
    let (net, memory) = start(0, "80%", 0).await;
    memory.total.store(500, Relaxed);
    sleep(secs(1)).await;
    assert_eq!(
        enforced_memory_limit(net.node("a").local()),
        Some(400 * MIB)
    );
    for sizes in ["limit_mib=200 total_mib=250", "limit_mib=400 total_mib=500"] {
        assert_eq!(log.lines(sizes).len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_warns_if_it_cannot_measure_its_memory() {
    let (net, memory) = start(0, "80%", 1).await;
    memory.is_broken.store(true, Relaxed);
    sleep(secs(5)).await;
    assert_eq!(events(&net, "a", EventKind::MemoryLow), 1);
}
