//! Casts for entities whose `init` fails during an outage.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::{events, secs};
use tokio::time::{Instant, sleep};

/// This key starts even in the outage.
const HEALTHY: u64 = u64::MAX;

thread_local! {
    static IS_DOWN: Cell<bool> = const { Cell::new(true) };
    static INITS: Cell<usize> = const { Cell::new(0) };
    static HANDLED: RefCell<BTreeMap<u64, Vec<u32>>> = RefCell::default();
}

struct Meter(u64);

#[noex::server(entity, protocol = "meter")]
impl Meter {
    fn init(key: u64) -> Result<Self, ExitReason> {
        INITS.set(INITS.get() + 1);
        if IS_DOWN.get() && key != HEALTHY {
            return Err(ExitReason::error("the database is down"));
        }
        Ok(Self(key))
    }

    #[cast]
    fn record(&self, number: u32, _padding: noex::Bytes) {
        HANDLED.with_borrow_mut(|handled| handled.entry(self.0).or_default().push(number));
    }

    #[call]
    const fn read(&self) {}
}

/// "a" only sends, and the others are hosts.
async fn with_hosts(hosts: &[&str]) -> TestCluster {
    IS_DOWN.set(true);
    HANDLED.take();
    let net = cluster(hosts.len() + 1).await;
    for name in hosts {
        net.run_on(name, Meter::host(())).await.unwrap();
    }
    net.settle().await;
    net
}

async fn cast(net: &TestCluster, from: &str, key: u64, count: u32, size: usize) {
    let cast = async {
        for number in 0..count {
            Meter::of(key).record(number, vec![0; size].into()).unwrap();
        }
    };
    net.run_on(from, cast).await;
}

async fn end_outage() {
    IS_DOWN.set(false);
    sleep(secs(31)).await;
}

fn handled(key: u64) -> Vec<u32> {
    HANDLED.with_borrow(|handled| handled.get(&key).cloned().unwrap_or_default())
}

#[tokio::test(start_paused = true)]
async fn contract_c101_casts_wait_while_init_fails_for_minutes() {
    for outage in [1, 120, 1_200] {
        let net = with_hosts(&["b", "c"]).await;
        for (key, from) in (0..).zip(["a", "b", "c"]) {
            cast(&net, from, key, 100, 0).await;
        }
        sleep(secs(outage)).await;
        assert!(net.run_on("a", Meter::of(0_u64).read()).await.is_err());

        end_outage().await;
        for key in 0..3 {
            assert_eq!(handled(key), Vec::from_iter(0..100), "{outage} s");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_full_buffer_drops_the_casts_of_the_key_that_has_failed_longest() {
    let net = with_hosts(&["b"]).await;
    // Seventeen of these keys fit into the buffer.
    for key in 0..20 {
        cast(&net, "a", key, 3, 320 << 10).await;
        sleep(secs(61)).await;
        net.run_on("a", Meter::of(HEALTHY).read()).await.unwrap();
    }
    let inits = INITS.get();
    sleep(secs(300)).await;
    assert!(INITS.get() - inits <= 17 * 10);

    end_outage().await;
    let kept = Vec::from_iter((0..20).filter(|key| handled(*key).len() == 3));
    assert_eq!(kept, Vec::from_iter(3..20));
    assert!(events(&net, "b", EventKind::EntityUnavailable) > 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c101_keys_that_fail_to_start_delay_no_stop_and_take_their_casts_along() {
    let net = with_hosts(&["b", "c"]).await;
    for key in 0..20 {
        cast(&net, "a", key, 5, 0).await;
    }
    for name in ["b", "c"] {
        sleep(secs(120)).await;
        let began = Instant::now();
        net.stop(name).await;
        assert!(began.elapsed() < secs(3), "{name}: {:?}", began.elapsed());
    }

    net.run_on("a", Meter::host(())).await.unwrap();
    end_outage().await;
    for key in 0..20 {
        assert_eq!(handled(key), Vec::from_iter(0..5));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_calls_start_a_key_that_has_long_been_failing_once_a_second() {
    let net = with_hosts(&["b"]).await;
    cast(&net, "a", 0, 100, 0).await;
    sleep(secs(120)).await;

    let inits = INITS.get();
    let calls = (0..100).map(async |number| {
        sleep(secs(5) / 100 * number).await;
        Meter::of(0_u64).read().await
    });
    let results = net.run_on("a", futures_util::future::join_all(calls)).await;
    assert!(results.iter().all(Result::is_err));
    assert!(INITS.get() - inits <= 7, "{}", INITS.get() - inits);

    IS_DOWN.set(false);
    net.run_on("a", Meter::of(0_u64).read()).await.unwrap();
    assert_eq!(handled(0), Vec::from_iter(0..100));
}
