//! The deadline of a stop: entities and children are only interrupted when it requires that.

use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::Shutdown;
use noex_core::stop_budget::StopBudget;
use tokio::time::{Instant, sleep};

use crate::cluster::{ALL_KINDS, CALLER, Cluster, KEYS, for_kinds};
use crate::counter::{ADD, Movable, Then, Work};
use crate::history::Kind;
use crate::world::{millis, secs, world};

const SLOW: Work = ADD.taking(millis(100));

/// The kinds that take their states along.
const MOVING: [Kind; 3] = [Kind::Movable, Kind::Durable, Kind::Child];

/// Starts only these hosts, so that no node stays when they stop.
async fn only_hosts(kind: Kind, hosts: &[&str]) -> Cluster {
    let cluster = Cluster::start(kind, hosts).await;
    cluster.net.stop(CALLER).await;
    cluster
}

/// Stops a node, whose handlers keep their times. Returns how many kills count for its exit code.
async fn stop(cluster: &Cluster, node: &str, budget: StopBudget) -> u64 {
    let local = cluster.net.node(node).local().clone();
    local.plan_stop(budget);
    cluster.net.stop(node).await;
    local.overdue_kills()
}

async fn queue(cluster: &Cluster, count: usize, work: Work) {
    for _ in 0..count {
        cluster.cast("a", &KEYS, work);
    }
    sleep(millis(50)).await;
}

fn unhandled() -> usize {
    world(|world| world.open_casts.len())
}

#[test]
fn contract_c101_the_last_host_handles_the_queued_work() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = only_hosts(kind, &["a"]).await;
        queue(&cluster, 80, SLOW).await;
        assert_eq!(stop(&cluster, "a", StopBudget::DIRECT).await, 0);
        assert_eq!(unhandled(), 0);
    });
}

#[test]
fn contract_c101_hosts_that_stop_together_handle_the_queued_work() {
    for delay in [0, 3, 120].map(millis) {
        for_kinds(&ALL_KINDS, async |kind| {
            let cluster = only_hosts(kind, &["a", "b"]).await;
            queue(&cluster, 16, ADD.taking(millis(500))).await;
            let later = async {
                sleep(delay).await;
                stop(&cluster, "b", StopBudget::DIRECT).await
            };
            let kills = tokio::join!(stop(&cluster, "a", StopBudget::DIRECT), later);
            assert_eq!((kills, unhandled()), ((0, 0), 0), "after {delay:?}");
        });
    }
}

#[test]
fn contract_c101_a_crash_on_the_last_host_costs_only_its_own_message() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = only_hosts(kind, &["a"]).await;
        queue(&cluster, 5, SLOW).await;
        queue(&cluster, 1, SLOW.then(Then::Panic)).await;
        queue(&cluster, 20, SLOW).await;
        assert_eq!(stop(&cluster, "a", StopBudget::DIRECT).await, 0);
        assert_eq!(unhandled(), 0);
    });
}

#[test]
fn contract_c101_the_queued_work_of_the_last_host_reaches_its_other_servers() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = only_hosts(kind, &["a"]).await;
        for _ in 0..20 {
            cluster.cast("a", &[0], SLOW.then(Then::Cast(kind.of(1))));
        }
        sleep(millis(50)).await;
        assert_eq!(stop(&cluster, "a", StopBudget::DIRECT).await, 0);
        assert_eq!(unhandled(), 0);
    });
}

#[test]
fn contract_c101_without_a_deadline_the_last_host_handles_minutes_of_work() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = only_hosts(kind, &["a"]).await;
        queue(&cluster, 40, ADD.taking(secs(3))).await;
        assert_eq!(stop(&cluster, "a", StopBudget::DIRECT.lifted()).await, 0);
        assert_eq!(unhandled(), 0);
    });
}

#[test]
fn contract_c101_a_busy_server_keeps_its_state_in_a_stop_with_more_time() {
    for_kinds(&MOVING, async |kind| {
        let cluster = Cluster::start(kind, &["a"]).await;
        queue(&cluster, 1, ADD.taking(secs(60))).await;
        cluster.join_as_host("b").await;
        let budget = StopBudget::DIRECT.with_extra_time(secs(120));
        assert_eq!(stop(&cluster, "a", budget).await, 0);
        assert_eq!(cluster.counts(&KEYS).await, [1; KEYS.len()]);
    });
}

#[test]
fn contract_c101_a_long_handler_on_the_last_host_finishes_in_a_stop_with_more_time() {
    for_kinds(&ALL_KINDS, async |kind| {
        let cluster = only_hosts(kind, &["a"]).await;
        queue(&cluster, 2, ADD.taking(secs(30))).await;
        let budget = StopBudget::DIRECT.with_extra_time(secs(120));
        assert_eq!(stop(&cluster, "a", budget).await, 0);
        assert_eq!(unhandled(), 0);
    });
}

#[test]
fn contract_c101_a_hung_server_is_killed_and_reported_even_without_a_deadline() {
    let beside_another = (&["a", "b"][..], &[Kind::Movable, Kind::Child][..]);
    for (hosts, kinds) in [(&["a"][..], &ALL_KINDS[..]), beside_another] {
        for_kinds(kinds, async |kind| {
            let cluster = only_hosts(kind, &["a"]).await;
            cluster.cast("a", &[0, 0], ADD.then(Then::Hang));
            sleep(millis(50)).await;
            for host in &hosts[1..] {
                cluster.join_as_host(host).await;
            }
            let began = Instant::now();
            assert_eq!(stop(&cluster, "a", StopBudget::DIRECT.lifted()).await, 1);
            // The end of the host is progress, so the deadline counts once more from then.
            assert!(began.elapsed() < 2 * secs(20), "{:?}", began.elapsed());
        });
    }
}

#[test]
fn contract_c101_a_server_that_casts_to_itself_does_not_prolong_a_stop() {
    struct Ticker;

    #[noex::server]
    impl Ticker {
        const fn init() -> Self {
            Self
        }

        #[cast]
        async fn tick(&self) {
            sleep(millis(10)).await;
            let _host_has_ended = Self::cast(Global("tickers/one"), TickerCast::Tick);
        }
    }

    for_kinds(&[Kind::Child], async |kind| {
        let cluster = only_hosts(kind, &["a"]).await;
        let start = async {
            let child = ChildSpec::new("one", || Ticker::start(()));
            let host = DistributedSupervisor::builder("tickers").child(child);
            host.start().await.unwrap();
            Global("tickers/one").wait_for_holder().await.unwrap();
            for _ in 0..3 {
                Ticker::cast(Global("tickers/one"), TickerCast::Tick).unwrap();
            }
        };
        cluster.net.run_on("a", start).await;
        let began = Instant::now();
        assert_eq!(stop(&cluster, "a", StopBudget::DIRECT.lifted()).await, 0);
        assert!(began.elapsed() < secs(1), "{:?}", began.elapsed());
    });
}

#[test]
fn contract_c101_the_own_timeout_of_a_child_is_a_hard_limit() {
    const LIMIT: Duration = secs(2);
    for hosts in [&["a"][..], &["a", "b"]] {
        for_kinds(&[Kind::Child], async |kind| {
            let cluster = Cluster::empty(kind, 1).await;
            for host in hosts {
                cluster.join(host).await;
                let child = ChildSpec::new("0", move || Movable::start(kind.of(0)));
                let builder = DistributedSupervisor::builder("children")
                    .child(child.shutdown(Shutdown::After(LIMIT)));
                cluster.net.run_on(host, builder.start()).await.unwrap();
                sleep(secs(1)).await;
                if *host == "a" {
                    cluster.cast("a", &[0, 0], ADD.taking(secs(60)));
                }
            }
            let began = Instant::now();
            let budget = StopBudget::DIRECT.with_extra_time(secs(120));
            assert_eq!(stop(&cluster, "a", budget).await, 1);
            assert!(began.elapsed() < LIMIT + secs(1), "{:?}", began.elapsed());
        });
    }
}
