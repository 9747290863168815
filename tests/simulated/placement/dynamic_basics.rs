//! The requests of `DynamicChildren`, with and without a store.

use std::future::pending;
use std::sync::Arc;

use noex::prelude::*;
use noex::process::LocalNode;
use noex::supervisor::{DynamicChildState, StartChildError, TerminateChildError};
use noex::testing::{TestCluster, cluster};
use noex::{CallError, ExitReason, Pid, StartError};
use noex_durable::{ClusterName, Store};
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::{Duration, Instant, sleep};

/// The node `d` only sends.
const HOSTS: [&str; 3] = ["a", "b", "c"];

struct Echo(String);

#[noex::server]
impl Echo {
    async fn init(text: String) -> Self {
        match &*text {
            "hang" => pending().await,
            "nest" => assert!(start("inner", "inner").await.is_ok()),
            _ => {}
        }
        Self(text)
    }

    #[call]
    fn text(&self) -> String {
        self.0.clone()
    }
}

fn echoes() -> DynamicChildren<String> {
    DynamicChildren::of("echoes")
}

async fn start(id: &str, text: &str) -> Result<Pid, StartChildError> {
    echoes().start_child(id, text.to_owned()).await
}

async fn text_of(id: &str) -> Result<String, CallError> {
    Global(format!("echoes/{id}")).text().await
}

async fn run_host(net: &TestCluster, node: &str, has_store: bool) {
    if has_store {
        net.open_store(node).await.unwrap();
    }
    let builder = DistributedSupervisor::dynamic("echoes", |id, text: String| {
        assert_ne!(text, "panic");
        ChildSpec::new(id, move || Echo::start(text.clone()))
    });
    net.run_on(node, builder.start()).await.unwrap();
}

/// Runs a scenario on `d`, first without a store and then with one.
async fn check(scenario: impl AsyncFn(&TestCluster, bool)) {
    for has_store in [false, true] {
        let net = cluster(4).await;
        for node in HOSTS {
            run_host(&net, node, has_store).await;
        }
        net.run_on("d", scenario(&net, has_store)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_id_is_started_restarted_terminated_and_reused_without_waiting() {
    check(async |_, _| {
        assert_eq!(echoes().which_children().await, Ok(Vec::new()));
        for round in 0..10 {
            let began = Instant::now();
            let pid = start("x", &round.to_string()).await.unwrap();
            assert_eq!(
                start("x", "other").await,
                Err(StartChildError::AlreadyStarted(pid))
            );
            assert_ne!(echoes().restart_child("x").await.unwrap(), pid);
            assert_eq!(text_of("x").await, Ok(round.to_string()));

            echoes().terminate_child("x").await.unwrap();
            assert_eq!(text_of("x").await, Err(CallError::NoProcess));
            assert_eq!(
                echoes().terminate_child("x").await,
                Err(TerminateChildError::NotFound)
            );
            assert!(began.elapsed() < millis(200), "{:?}", began.elapsed());
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_bad_start_names_its_cause_and_adds_nothing() {
    check(async |_, _| {
        for id in [String::new(), "x".repeat(249)] {
            assert_eq!(start(&id, "").await, Err(StartError::InvalidName.into()));
        }
        let numbers = DynamicChildren::<u32>::of("echoes");
        for (result, cause) in [
            (
                start("x", &"x".repeat(20_000)).await,
                "over the limit of 16384",
            ),
            (
                start("x", "panic").await,
                "the closure that describes the child",
            ),
            (start("x", "hang").await, "init timed out"),
            (
                numbers.start_child("x", 1).await,
                "arguments can't be decoded",
            ),
        ] {
            let error = result.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
        assert_eq!(echoes().which_children().await, Ok(Vec::new()));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_hanging_init_holds_up_nothing_and_can_be_terminated() {
    check(async |_, _| {
        let began = Instant::now();
        let others = async {
            start("outer", "nest").await.unwrap();
            assert_eq!(text_of("inner").await.unwrap(), "inner");
            while echoes().terminate_child("slow").await.is_err() {}
        };
        let (slow, ()) = tokio::join!(start("slow", "hang"), others);
        assert!(matches!(slow, Err(StartChildError::Start(_))), "{slow:?}");
        assert!(began.elapsed() < secs(2));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_hanging_first_init_is_logged_and_promises_no_restart() {
    check(async |_, _| {
        let (log, _guard) = Log::start();
        start("stuck", "hang").await.unwrap_err();
        for message in ["child is slow to start", "init took too long"] {
            let lines = log.lines(message);
            assert_eq!(lines.len(), 1, "{message}: {lines:#?}");
            assert!(lines[0].contains("stuck"), "{lines:#?}");
            assert!(!lines[0].contains("restart_in"), "{lines:#?}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn children_outlive_all_their_hosts() {
    check(async |net, has_store| {
        for id in 0..9 {
            start(&id.to_string(), "kept").await.unwrap();
        }
        for node in HOSTS {
            net.restart(node).await;
            run_host(net, node, has_store).await;
        }
        if has_store {
            for node in HOSTS {
                net.kill(node);
            }
            net.start("a").await;
            run_host(net, "a", has_store).await;
        }
        sleep(secs(10)).await;
        for id in 0..9 {
            assert_eq!(text_of(&id.to_string()).await.unwrap(), "kept");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_last_host_only_delays_the_children_that_have_just_started() {
    for victim in ["a", "b"] {
        check(async |net, _| {
            net.stop("c").await;
            for id in ["old-1", "old-2", "old-3"] {
                start(id, "").await.unwrap();
            }
            sleep(secs(10)).await;
            for id in ["new-1", "new-2"] {
                start(id, "").await.unwrap();
            }
            net.kill(victim);
            sleep(secs(8)).await;

            let mut down = echoes().which_children().await.unwrap();
            down.retain(|child| child.state != DynamicChildState::Running);
            let [child] = &down[..] else {
                panic!("{down:?}")
            };
            assert!(child.id.starts_with("new"));
            assert_eq!(child.state, DynamicChildState::Delayed { crashes: 1 });
            echoes()
                .timeout(secs(1))
                .restart_child(&child.id)
                .await
                .unwrap();
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_on_a_copy_of_the_store_does_not_change_the_list() {
    let net = cluster(4).await;
    net.split(&["d"]);
    sleep(secs(30)).await;
    for node in HOSTS {
        run_host(&net, node, true).await;
    }
    net.run_on("a", start("real", "")).await.unwrap();

    let staging = net.node("d");
    staging.local().extend(Arc::new(ClusterName("noex".into())));
    Store::open(staging.local(), net.copy_store())
        .await
        .unwrap();
    run_host(&net, "d", false).await;
    net.run_on("d", start("trial", "")).await.unwrap();
    net.run_on("d", echoes().terminate_child("real"))
        .await
        .unwrap();

    net.heal();
    sleep(secs(30)).await;
    net.run_on("a", start("second", "")).await.unwrap();
    let children = net.run_on("a", echoes().which_children()).await.unwrap();
    let ids = Vec::from_iter(children.iter().map(|child| &*child.id));
    assert_eq!(ids, ["real", "second"]);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_host_does_not_keep_the_children_of_others_down() {
    check(async |net, _| {
        net.set_detection_time(secs(60));
        for id in HOSTS {
            start(id, "").await.unwrap();
        }
        let coordinator = Global("noex.dynamic/echoes/coordinator")
            .wait_for_holder()
            .await
            .unwrap();
        let mut children = echoes().which_children().await.unwrap();
        children.retain(|child| child.pid.unwrap().creation() != coordinator.creation());
        let [frozen, healthy] = &children[..] else {
            panic!("{children:?}")
        };

        net.freeze(frozen.node.as_ref().unwrap().name(), secs(20));
        let impatient = echoes().timeout(millis(100));
        impatient
            .start_child("late", String::new())
            .await
            .unwrap_err();
        Echo::stop(healthy.pid.unwrap()).await.unwrap();
        assert_eq!(text_of(&healthy.id).await, Ok(String::new()));
    })
    .await;
}

/// Has nothing to do on the node `b`.
#[derive(serde::Serialize, serde::Deserialize)]
struct Picky(u32);

#[noex::server(movable)]
impl Picky {
    fn init() -> Result<Self, ExitReason> {
        if LocalNode::current().unwrap().id().name() == "b" {
            return Err(ExitReason::Normal);
        }
        Ok(Self(0))
    }

    #[call]
    fn bump(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }
}

/// Starts a host whose closure calls `hook`.
async fn run_picky(net: &TestCluster, node: &str, hook: impl Fn() + Send + Sync + 'static) {
    let builder = DistributedSupervisor::dynamic("picky", move |id, (): ()| {
        hook();
        ChildSpec::new(id, || Picky::start(()))
    });
    net.run_on(node, builder.start()).await.unwrap();
}

async fn cluster_with_picky_on_a() -> TestCluster {
    let net = cluster(4).await;
    run_picky(&net, "a", || {}).await;
    net.run_on("d", DynamicChildren::of("picky").start_child("x", ()))
        .await
        .unwrap();
    assert_eq!(bump(&net).await, Ok(1));
    sleep(secs(10)).await;
    net
}

async fn bump(net: &TestCluster) -> Result<u32, CallError> {
    net.run_on("d", async {
        Global("picky/x").bump().timeout(secs(60)).await
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_host_that_ignores_a_permanent_child_does_not_remove_it() {
    let net = cluster_with_picky_on_a().await;
    run_picky(&net, "b", || {}).await;
    net.kill("a");
    sleep(secs(10)).await;
    run_picky(&net, "c", || {}).await;
    net.stop("b").await;
    assert_eq!(bump(&net).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_child_whose_offer_kills_a_node_keeps_its_state_and_only_waits_on_the_last_host() {
    assert!(delay_after_fatal_offer(&["b", "c"]).await >= secs(15));
    assert!(delay_after_fatal_offer(&["b", "c", "e"]).await < secs(15));
}

/// Returns the time until a second one of `hosts` runs the closure of the child.
async fn delay_after_fatal_offer(hosts: &[&'static str]) -> Duration {
    let net = Arc::new(cluster_with_picky_on_a().await);
    net.start("e").await;
    let runs = Arc::new(parking_lot::Mutex::new(Vec::new()));
    let has_run = Arc::new(tokio::sync::Notify::new());
    for &node in hosts {
        let weak = Arc::downgrade(&net);
        let runs = Arc::clone(&runs);
        let has_run = Arc::clone(&has_run);
        let hook = move || {
            let mut runs = runs.lock();
            if runs.is_empty() {
                // Like an abort, this lets no further message out.
                weak.upgrade().unwrap().split(&[node]);
                has_run.notify_one();
            }
            runs.push((node, Instant::now()));
        };
        run_picky(&net, node, hook).await;
    }

    let abort = async {
        has_run.notified().await;
        let (victim, at) = runs.lock()[0];
        net.kill(victim);
        (victim, at)
    };
    // `net.stop` would remove the node from the cluster at once, so that `split` would not cut it off.
    let a = net.node("a");
    let ((), (victim, aborted_at)) = tokio::join!(a.stop(), abort);
    assert_eq!(bump(&net).await, Ok(2));
    let runs = runs.lock();
    let (_, at) = runs.iter().find(|(node, _)| *node != victim).unwrap();
    *at - aborted_at
}

#[tokio::test(start_paused = true)]
async fn no_supervisor_starts_below_a_dynamic_one() {
    let net = cluster_with_picky_on_a().await;
    let nested = DistributedSupervisor::builder("picky/more").start();
    let error = net.run_on("a", nested).await.unwrap_err().to_string();
    assert!(error.contains("below the dynamic supervisor"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_second_crash_only_counts_for_the_suspect_that_has_started_last() {
    let net = cluster(4).await;
    run_host(&net, "a", false).await;
    let count = async |state| {
        let children = echoes().which_children().await.unwrap();
        children.iter().filter(|child| child.state == state).count()
    };
    net.run_on("d", async {
        for id in 0..8 {
            start(&id.to_string(), "").await.unwrap();
        }
        run_host(&net, "b", false).await;
        net.kill("a");
        sleep(secs(5)).await;
        run_host(&net, "c", false).await;
        for id in 0..8 {
            echoes().restart_child(id.to_string()).await.unwrap();
        }
        net.kill("b");
        sleep(secs(5)).await;
        assert_eq!(count(DynamicChildState::Delayed { crashes: 1 }).await, 7);
        assert_eq!(count(DynamicChildState::Delayed { crashes: 2 }).await, 1);
    })
    .await;
}
