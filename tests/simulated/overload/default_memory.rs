//! A node in a container, without a memory limit of its own.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_placement::{MemoryGauge, enforced_memory_limit, set_memory_gauge};
use test_servers::lists::{millis, running, secs};
use tokio::time::{Instant, sleep};

use crate::memory::{
    Allocation, Heap, MIB, Page, PageClient, TOTAL, assert_healthy, crawl, starts,
};

#[derive(Serialize, Deserialize)]
struct Desk {
    #[serde(skip)]
    is_prepared: bool,
    #[serde(skip)]
    waiting: Option<ReplyTo<()>>,
}

#[noex::server(entity, durable, protocol = "desk")]
impl Desk {
    const fn init(_key: u64) -> Self {
        Self {
            is_prepared: false,
            waiting: None,
        }
    }

    #[call]
    fn stay(&mut self, cx: &mut Context<Self>) {
        self.is_prepared = true;
        cx.set_idle_timeout(None);
    }

    #[call]
    fn prepare(&mut self) {
        self.is_prepared = true;
    }

    #[call]
    fn plan(&mut self, cx: &mut Context<Self>) {
        self.is_prepared = true;
        cx.cast_after(secs(100), DeskCast::Answer);
    }

    #[call]
    fn wait(&mut self, reply: ReplyTo<()>) {
        self.waiting = Some(reply);
    }

    #[cast]
    fn answer(&mut self) {
        if let Some(reply) = self.waiting.take() {
            reply.send(());
        }
    }

    #[call]
    const fn is_prepared(&self) -> bool {
        self.is_prepared
    }
}

struct Machine(Arc<Heap>);

impl MemoryGauge for Machine {
    fn used(&self) -> Option<usize> {
        self.0.used()
    }

    fn total(&self) -> usize {
        TOTAL
    }

    fn is_whole_machine(&self) -> bool {
        true
    }
}

async fn host(gauge: fn(Arc<Heap>) -> Arc<dyn MemoryGauge>) -> TestCluster {
    let net = cluster(1).await;
    let node = net.node("a").local().clone();
    set_memory_gauge(&node, gauge(node.extension_or_default()));
    net.open_store("a").await.unwrap();
    net.run_on("a", Page::host(Duration::ZERO)).await.unwrap();
    net.run_on("a", Desk::host(())).await.unwrap();
    net.settle().await;
    net
}

#[tokio::test(start_paused = true)]
async fn contract_c101_idle_entities_do_not_fill_a_container() {
    for pause in [secs(1), millis(400)] {
        let net = host(|heap| heap).await;
        assert_eq!(crawl(&net, 0..250, pause).await, 0);
        assert_healthy(&net, "a");
        assert!(running(&net, "a") > 40, "{}", running(&net, "a"));
        let limit = enforced_memory_limit(net.node("a").local());
        assert_eq!(limit.map(|bytes| bytes / MIB), Some(102));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_default_limit_delays_no_start_and_refuses_no_call() {
    let net = host(|heap| heap).await;
    let _other_memory = Allocation::new(net.node("a").local(), TOTAL);
    sleep(secs(15)).await;

    let began = Instant::now();
    let work = (0..200_u64).map(async |key| Page::of(key).work(secs(3)).await);
    let results = net.run_on("a", join_all(work)).await;
    assert!(results.iter().all(Result::is_ok));
    assert!(began.elapsed() < secs(3) + millis(500));
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_default_limit_only_stops_entities_that_would_go_idle() {
    let net = host(|heap| heap).await;
    let _current = net.node("a").enter();
    Desk::of(1_u64).stay().await.unwrap();
    Desk::of(2_u64).plan().await.unwrap();
    Page::of(1_000_u64).begin_to_tick().await.unwrap();
    let _client = Page::of(1_001_u64).watch().await.unwrap();

    let _other_memory = Allocation::new(net.node("a").local(), TOTAL);
    let desk = Desk::of(3_u64);
    let crawl_and_answer = async {
        assert_eq!(crawl(&net, 0..100, millis(500)).await, 0);
        assert!(running(&net, "a") < 50, "{}", running(&net, "a"));
        desk.answer().unwrap();
    };
    let (late_reply, ()) = tokio::join!(desk.wait().timeout(secs(60)), crawl_and_answer);

    assert_eq!(late_reply, Ok(()));
    assert_eq!(Desk::of(1_u64).is_prepared().await, Ok(true));
    assert_eq!(Desk::of(2_u64).is_prepared().await, Ok(true));
    for key in [1_000_u64, 1_001] {
        Page::of(key).read().await.unwrap();
    }
    assert_eq!(starts(1_000..1_002), 2);
}

#[tokio::test(start_paused = true)]
async fn outside_of_a_container_the_default_stops_nothing() {
    let net = host(|heap| Arc::new(Machine(heap))).await;
    assert_eq!(crawl(&net, 0..150, millis(10)).await, 0);
    sleep(secs(5)).await;
    assert_eq!(running(&net, "a"), 150);
    assert_eq!(enforced_memory_limit(net.node("a").local()), None);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_the_default_limit_spares_entities_with_a_group_a_monitor_or_regular_calls() {
    let net = host(|heap| heap).await;
    let _current = net.node("a").enter();
    let node = net.node("a").local().clone();
    let mut pids = Vec::new();
    for key in 0..5_u64 {
        Desk::of(key).prepare().await.unwrap();
        pids.push(Desk::of(key).locate().await.unwrap().pid());
    }
    Group("desks").join(pids[0]).unwrap();
    node.monitor(pids[1], pids[2]);

    let _other_memory = Allocation::new(&node, TOTAL);
    let call_regularly = async {
        for _ in 0..20 {
            sleep(secs(5)).await;
            assert_eq!(Desk::of(3_u64).is_prepared().await, Ok(true));
        }
    };
    tokio::join!(crawl(&net, 0..200, millis(500)), call_regularly);
    let alive = Vec::from_iter(pids.iter().map(|pid| node.is_alive(*pid)));
    assert_eq!(alive, [true, true, true, true, false]);
}
