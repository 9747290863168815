//! A test cluster rests while nothing happens, and behaves afterwards as if it had not.

use std::time::{Duration, SystemTime};

use noex::job::{Failure, Job};
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use test_servers::lists::{events, millis, secs};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

/// The most by which a handler is late: it may have to read its row.
const LATENESS_MAX: Duration = millis(10);

macro_rules! bell {
    ($name:ident, $protocol:literal) => {
        /// Has the times at which it has rung.
        #[derive(Serialize, Deserialize)]
        struct $name(Vec<SystemTime>);

        #[noex::server(entity, durable, protocol = $protocol)]
        impl $name {
            const fn init(_key: u64) -> Self {
                Self(Vec::new())
            }

            /// Returns the current time.
            #[call]
            fn set(&self, timer: Duration, alarm: Duration, cx: &mut Context<Self>) -> SystemTime {
                cx.schedule("timer", timer).ring();
                cx.alarm_after(alarm);
                cx.now()
            }

            #[cast]
            fn ring(&mut self, cx: &mut Context<Self>) {
                self.0.push(cx.now());
            }

            #[info]
            fn wake(&mut self, _alarm: Alarm, cx: &mut Context<Self>) {
                self.0.push(cx.now());
            }

            #[call]
            fn rung(&self) -> Vec<SystemTime> {
                self.0.clone()
            }
        }
    };
}

bell!(Bell, "bell");
bell!(Chime, "chime");
bell!(Gong, "gong");
bell!(Horn, "horn");
bell!(Siren, "siren");

/// Rings a bell after a long handler.
#[derive(Serialize, Deserialize)]
struct Sleeper;

#[noex::server(entity, durable, protocol = "sleeper")]
impl Sleeper {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    async fn nap(&mut self, time: Duration, cx: &mut Context<Self>) -> SystemTime {
        sleep(time).await;
        cx.deliver(Bell::of(1)).ring();
        cx.now()
    }
}

/// Has a job that always fails.
#[derive(Serialize, Deserialize)]
struct Buyer;

#[noex::server(entity, durable, protocol = "buyer")]
impl Buyer {
    const fn init(_key: u64) -> Self {
        Self
    }

    #[call]
    fn buy(&self, cx: &mut Context<Self>) {
        cx.job().pay();
    }

    #[job(timeout = secs(30), give_up_after = DAY)]
    async fn pay(job: Job<Self>) -> Result<(), Failure> {
        let charge = async |_id| Err::<(), Failure>("the provider is down".into());
        job.step("charge", charge).await
    }
}

/// Starts "a" and "b" with the store. Only "a" hosts bells.
async fn bells() -> TestCluster {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    net.run_on("a", Bell::host(())).await.unwrap();
    net
}

/// Returns how often the runtime has waited for a timer so far.
fn wake_ups() -> u64 {
    Handle::current().metrics().worker_park_count(0)
}

async fn rung(net: &TestCluster, node: &str) -> Vec<SystemTime> {
    let entity = Bell::of(1);
    let rung = entity.rung().timeout(secs(60));
    net.run_on(node, rung).await.unwrap()
}

#[track_caller]
fn assert_on_time(rung: &[SystemTime], due: &[SystemTime]) {
    assert_eq!(rung.len(), due.len());
    for (rung, due) in rung.iter().zip(due) {
        let lateness = rung.duration_since(*due).unwrap();
        assert!(lateness <= LATENESS_MAX, "{lateness:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_wakes_in_an_idle_day_and_no_lease_is_lost() {
    let net = cluster(2).await;
    for node in ["a", "b"] {
        net.open_store(node).await.unwrap();
        net.run_on(node, Bell::host(())).await.unwrap();
        net.run_on(node, Chime::host(())).await.unwrap();
        net.run_on(node, Gong::host(())).await.unwrap();
        net.run_on(node, Horn::host(())).await.unwrap();
        net.run_on(node, Siren::host(())).await.unwrap();
    }
    let entity = Bell::of(1);
    let set = entity.set(2 * DAY, 3 * DAY);
    net.run_on("a", set).await.unwrap();
    let began = wake_ups();
    // By then, the entity has stopped for being idle.
    sleep(HOUR).await;
    let before = wake_ups();
    assert!(before - began > 100, "the count includes the loops");
    sleep(DAY).await;
    assert!(wake_ups() - before < 20, "{}", wake_ups() - before);

    let asked = Instant::now();
    assert_eq!(rung(&net, "b").await, []);
    assert!(asked.elapsed() < millis(50));
    sleep(secs(10)).await;
    for node in ["a", "b"] {
        assert_eq!(events(&net, node, EventKind::NodePaused), 0);
        assert_eq!(events(&net, node, EventKind::LeaseLost), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_rests_between_the_retries_of_a_job() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Buyer::host(())).await.unwrap();
    net.run_on("a", Buyer::of(1).buy()).await.unwrap();
    sleep(HOUR / 4).await;

    let before = net.node("a").local().awake_time();
    sleep(HOUR).await;
    let awake = net.node("a").local().awake_time().saturating_sub(before);
    // There are at least 12 retries. With a minute for each, it would be over 12 minutes.
    assert!((secs(60)..secs(360)).contains(&awake), "{awake:?}");
}

#[tokio::test(start_paused = true)]
async fn a_timer_and_an_alarm_ring_on_time_during_a_rest_also_if_a_clock_jumps() {
    for &jump in quick_or_thorough(&[HOUR][..], &[Duration::ZERO, HOUR]) {
        let net = bells().await;
        let entity = Bell::of(1);
        let set = entity.set(5 * HOUR, 9 * HOUR);
        let set_at = net.run_on("a", set).await.unwrap();
        // Only a scan can start the entity on the next node.
        net.restart("a").await;
        net.open_store("a").await.unwrap();
        net.run_on("a", Bell::host(())).await.unwrap();
        sleep(HOUR).await;
        net.set_clock_offset("a", jump);
        net.set_clock_offset("b", jump);
        sleep(DAY).await;
        let due = [set_at + 5 * HOUR, set_at + 9 * HOUR];
        assert_on_time(&rung(&net, "b").await, &due);
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_goes_on_during_a_rest_and_its_message_is_delivered() {
    let net = bells().await;
    net.run_on("b", Sleeper::host(())).await.unwrap();
    let entity = Sleeper::of(1);
    let nap = entity.nap(HOUR).timeout(DAY);
    let sent_at = net.run_on("b", nap).await.unwrap();
    sleep(DAY).await;
    let rung = rung(&net, "b").await;
    assert!(rung[0].duration_since(sent_at).unwrap() < millis(50));
}

#[tokio::test(start_paused = true)]
async fn a_lease_expires_as_usual_after_a_rest() {
    // A rest begins after a minute. Later than this, the idle entity would give up its claim.
    for idle in [secs(59), secs(61), secs(62), secs(100)] {
        let net = bells().await;
        assert_eq!(rung(&net, "a").await, []);
        sleep(idle).await;
        net.kill("a");
        let killed_at = Instant::now();
        net.run_on("b", Bell::host(())).await.unwrap();
        assert_eq!(rung(&net, "b").await, []);
        let waited = killed_at.elapsed();
        assert!(millis(2_500) <= waited && waited <= secs(4), "{waited:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_ends_a_rest_and_no_rest_begins_while_it_lasts() {
    let faults: [fn(&TestCluster); 2] = [|net| net.freeze("a", secs(90)), |net| net.cut_store("a")];
    for fault in faults {
        let net = bells().await;
        sleep(DAY).await;
        fault(&net);
        sleep(secs(80)).await;
        let before = wake_ups();
        sleep(secs(9)).await;
        assert!(wake_ups() - before > 30, "{}", wake_ups() - before);
        net.heal();
        sleep(secs(5)).await;
        assert_eq!(events(&net, "a", EventKind::LeaseLost), 1);
    }
}
