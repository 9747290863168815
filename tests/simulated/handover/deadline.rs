//! The deadline of a stop: entities and children are only interrupted when it requires that.

use std::cell::Cell;
use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::{ApplicationServer, Shutdown};
use noex_core::stop_budget::StopBudget;
use tokio::time::{Instant, sleep};

use crate::cluster::{ALL_KINDS, CALLER, Cluster, KEYS, for_kinds};
use crate::counter::{ADD, Movable, Then, Work};
use crate::history::Kind;
use crate::world::{millis, next_id, secs, world};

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
fn a_stop_fails_if_its_deadline_comes_before_a_state_has_moved() {
    for_kinds(&[Kind::Movable], async |kind| {
        let cluster = only_hosts(kind, &["a", "b"]).await;
        queue(&cluster, 1, ADD).await;
        cluster.net.set_detection_time(secs(120));
        cluster.net.freeze("b", secs(60));
        assert!(stop(&cluster, "a", StopBudget::DIRECT).await > 0);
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
            assert!(began.elapsed() < secs(16), "{:?}", began.elapsed());
        });
    }
}

#[test]
fn contract_c101_hung_servers_of_several_hosts_share_their_time_without_a_deadline() {
    for_kinds(&[Kind::Plain], async |kind| {
        let cluster = only_hosts(kind, &["a"]).await;
        let hang = async {
            Kind::Child.host().await;
            Kind::Movable.host().await;
            sleep(secs(1)).await;
            for kind in [Kind::Plain, Kind::Child, Kind::Movable] {
                for _ in 0..2 {
                    kind.of(0).cast(next_id(), ADD.then(Then::Hang));
                }
            }
        };
        cluster.net.run_on("a", Box::pin(hang)).await;
        sleep(millis(50)).await;
        let began = Instant::now();
        assert_eq!(stop(&cluster, "a", StopBudget::DIRECT.lifted()).await, 3);
        assert!(began.elapsed() < secs(16), "{:?}", began.elapsed());
    });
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

thread_local! {
    /// How many `Flusher`s have finished their `terminate`.
    static FLUSHED: Cell<usize> = const { Cell::new(0) };
}

/// Has the time that its `terminate` takes.
struct Flusher(Duration);

#[noex::server]
impl Flusher {
    const fn init(time: Duration) -> Self {
        Self(time)
    }

    #[cast]
    async fn work(&self, time: Duration) {
        sleep(time).await;
    }

    #[terminate]
    async fn flush(&self) {
        sleep(self.0).await;
        FLUSHED.set(FLUSHED.get() + 1);
    }
}

async fn start_application() {
    FLUSHED.set(0);
    let child = ChildSpec::new("flusher", || Flusher::start(secs(6)));
    let root = Supervisor::builder().child(child.shutdown(Shutdown::After(secs(8))));
    ApplicationServer::start(root).await.unwrap();
}

/// Starts a host with one child that can't move its state.
async fn start_host(name: &str) {
    let child = ChildSpec::new("one", || Flusher::start(millis(10)));
    let host = DistributedSupervisor::builder(name).child(child);
    host.start().await.unwrap();
    let child = Global(format!("{name}/one"));
    child.wait_for_holder().await.unwrap();
}

fn give_work(host: &str, time: Duration) {
    Flusher::at(Global(format!("{host}/one")))
        .work(time)
        .unwrap();
}

#[test]
fn contract_c101_a_busy_last_host_leaves_the_application_its_time() {
    for budget in [StopBudget::AFTER_SIGNAL, StopBudget::DIRECT] {
        for work in [ADD.taking(secs(1)), ADD.then(Then::Hang)] {
            for_kinds(&[Kind::Plain, Kind::Child], async |kind| {
                let cluster = only_hosts(kind, &["a"]).await;
                cluster.net.run_on("a", start_application()).await;
                cluster.cast("a", &[0; 60], work);
                sleep(millis(50)).await;
                stop(&cluster, "a", budget).await;
                assert_eq!(FLUSHED.get(), 1);
            });
        }
    }
}

#[test]
fn contract_c101_a_hung_child_that_moves_leaves_the_application_its_time() {
    for budget in [StopBudget::AFTER_SIGNAL, StopBudget::DIRECT] {
        for_kinds(&[Kind::Child], async |kind| {
            let cluster = Cluster::empty(kind, 1).await;
            for node in ["a", "b"] {
                cluster.join(node).await;
                cluster.net.run_on(node, start_host("host")).await;
            }
            let hang = async {
                start_application().await;
                give_work("host", secs(600));
            };
            cluster.net.run_on("a", hang).await;
            sleep(millis(50)).await;
            assert_eq!(stop(&cluster, "a", budget).await, 1);
            assert_eq!(FLUSHED.get(), 1);
        });
    }
}

#[test]
fn contract_c101_on_a_single_node_children_with_endless_backlogs_run_terminate() {
    const HOSTS: [&str; 5] = ["1", "2", "3", "4", "5"];
    for budget in [StopBudget::AFTER_SIGNAL, StopBudget::DIRECT] {
        for_kinds(&[Kind::Child], async |kind| {
            let cluster = Cluster::empty(kind, 1).await;
            cluster.join("a").await;
            let start = async {
                FLUSHED.set(0);
                Flusher::start(secs(1)).await.unwrap();
                for host in HOSTS {
                    start_host(host).await;
                }
                for host in HOSTS {
                    (0..400).for_each(|_| give_work(host, millis(100)));
                }
            };
            cluster.net.run_on("a", start).await;
            assert_eq!(stop(&cluster, "a", budget).await, 5);
            assert_eq!(FLUSHED.get(), HOSTS.len() + 1);
        });
    }
}
