//! `until`: a caller waits for a state.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{self, TestCluster, cluster};
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use test_servers::lists::{events, millis, running, secs};
use tokio::time::{Instant, sleep, timeout};

/// Counts the calls of `value` on all nodes.
type Reads = Arc<AtomicU64>;

#[derive(Serialize, Deserialize)]
struct Gauge(u64);

#[noex::server(entity, durable, protocol = "gauge", log = u64, idle_timeout = secs(30))]
impl Gauge {
    fn init(_name: String, _reads: Reads) -> Self {
        Self(0)
    }

    #[call]
    fn value(&self, cx: &mut Context<Self>) -> u64 {
        Self::shared(cx).fetch_add(1, Ordering::Relaxed);
        self.0
    }

    #[call]
    fn add(&mut self, by: u64) -> u64 {
        self.0 += by;
        self.0
    }

    #[cast]
    fn set(&mut self, value: u64) {
        self.0 = value;
    }

    #[call]
    fn delete(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[call]
    fn name(&self, cx: &mut Context<Self>) -> String {
        cx.key()
    }

    #[call]
    async fn act(&self, effect: String, cx: &mut Context<Self>) {
        match &*effect {
            "deliver" => cx.deliver(Self::of("other")).set(1),
            "cast" => Self::of("other").set(1).unwrap(),
            "schedule" => cx.schedule("later", secs(1)).set(1),
            "plain timer" => _ = cx.cast_after(secs(1), GaugeCast::Set { value: 1 }),
            "alarm" => cx.alarm_after(secs(1)),
            "append" => _ = cx.append(1),
            "delete" => cx.delete_state(),
            _ => cx.commit(self).await,
        }
    }
}

/// Has a commit whenever it stops.
#[derive(Serialize, Deserialize)]
struct Gate {
    is_open: bool,
    stops: u64,
}

#[noex::server(entity, durable, protocol = "gate")]
impl Gate {
    const fn init(_key: u64) -> Self {
        Self {
            is_open: false,
            stops: 0,
        }
    }

    #[call]
    const fn is_open(&self) -> bool {
        self.is_open
    }

    #[call]
    const fn open(&mut self) {
        self.is_open = true;
    }

    #[terminate]
    fn count_stop(&mut self, _reason: &ExitReason) {
        self.stops += 1;
        STOPS.set(STOPS.get() + 1);
    }
}

thread_local! {
    /// How often a gate has stopped. All nodes of a test run on one thread.
    static STOPS: Cell<u64> = const { Cell::new(0) };
}

/// A durable server with a name, and without the macro.
#[derive(Serialize, Deserialize)]
struct Till(u64);

impl GenServer for Till {
    type Args = ();
    type Call = (u64, ReplyTo<u64>);
    type Cast = ();
    const STATE_CODEC: Option<noex::gen_server::StateCodec<Self>> =
        Some(noex::gen_server::StateCodec::durable(0));

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn handle_call(&mut self, (by, reply): Self::Call, _cx: &mut Context<Self>) -> Flow {
        self.0 += by;
        reply.send(self.0);
        Flow::Continue
    }

    fn protocol() -> &'static str {
        "till"
    }
}

/// The gauge of an earlier version of the program: it is not durable, so it refuses the calls of `until`.
struct OldGauge(u64);

#[noex::server(entity, protocol = "gauge")]
impl OldGauge {
    fn init(_name: String) -> Self {
        Self(0)
    }

    #[call]
    fn value(&self) -> u64 {
        self.0
    }

    #[cast]
    fn set(&mut self, value: u64) {
        self.0 = value;
    }
}

/// Starts "a", "b" and "c" with a store. Only `hosts` run gauges.
async fn gauges(hosts: &[&str]) -> (TestCluster, Reads) {
    let net = cluster(3).await;
    let reads = Reads::default();
    for node in ["a", "b", "c"] {
        net.open_store(node).await.unwrap();
    }
    for node in hosts {
        let host = Gauge::host(Arc::clone(&reads));
        net.run_on(node, host).await.unwrap();
    }
    (net, reads)
}

async fn reaches(wanted: u64) -> Result<u64, CallError> {
    let gauge = Gauge::of("tank");
    let reached = gauge.value().until(|value| *value >= wanted);
    reached.timeout(Duration::from_hours(24)).await
}

#[tokio::test(start_paused = true)]
async fn a_caller_is_answered_right_after_the_commit_and_reads_only_after_commits() {
    for caller in ["a", "c"] {
        let (net, reads) = gauges(&["a"]).await;
        let add = async {
            for _ in 0..3 {
                sleep(Duration::from_hours(1)).await;
                Gauge::of("tank").add(1).await.unwrap();
            }
            Instant::now()
        };
        let (reached, added_at) =
            tokio::join!(net.run_on(caller, reaches(3)), net.run_on("b", add));

        assert_eq!(reached, Ok(3));
        assert!(added_at.elapsed() < millis(20));
        // Two at the start, and one for each commit: the entity has not ended as idle.
        assert_eq!(reads.load(Ordering::Relaxed), 5);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_goes_on_through_a_move_a_crash_a_cut_and_a_deletion() {
    let (net, reads) = gauges(&["a"]).await;
    let host = async |node| {
        let host = Gauge::host(Arc::clone(&reads));
        net.run_on(node, host).await.unwrap();
    };
    let disturb = async {
        sleep(secs(5)).await;
        host("b").await;
        net.stop("a").await;
        sleep(secs(5)).await;

        net.kill("b");
        sleep(secs(40)).await;
        net.start("d").await;
        net.open_store("d").await.unwrap();
        host("d").await;
        sleep(secs(5)).await;

        net.cut("c", "d");
        sleep(secs(10)).await;
        net.heal();
        sleep(secs(10)).await;
        let tank = Gauge::of("tank");
        net.run_on("d", tank.delete().once()).await.unwrap();
        net.run_on("d", tank.add(1).once()).await.unwrap();
    };
    let (reached, ()) = tokio::join!(net.run_on("c", reaches(1)), disturb);
    assert_eq!(reached, Ok(1));
}

#[tokio::test]
async fn no_fault_lets_a_caller_miss_the_last_state() {
    let host = async |reads| _ = Gauge::host(reads).await.unwrap();
    let scenario = async |_reads| {
        let add = async {
            for _ in 0..2 {
                Gauge::of("tank").add(1).once().await.unwrap();
            }
        };
        assert_eq!(tokio::join!(reaches(2), add).0, Ok(2));
    };
    let search = testing::explore(Reads::default, host, scenario);
    search.hosts(2).runs(quick_or_thorough(5, 60)).await;
}

#[tokio::test(start_paused = true)]
async fn with_if_exists_it_waits_for_the_entity_and_does_not_create_it() {
    let (net, _) = gauges(&["a"]).await;
    let tank = Gauge::of("tank");
    net.run_on("b", async {
        let store = Store::current().unwrap();
        let began = Instant::now();
        let missed = tank.value().until(|_| true).if_exists().await;
        assert_eq!(
            (missed, began.elapsed()),
            (Err(CallError::Timeout), secs(30))
        );
        assert!(store.read::<Gauge>("tank").await.unwrap().is_none());

        let create = async {
            sleep(secs(10)).await;
            store.deliver(Gauge::of("tank"), |to| to.set(7)).await
        };
        let wait = tank.value().if_exists().until(|value| *value > 0);
        assert_eq!(tokio::join!(wait, create), (Ok(7), Ok(())));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_host_that_does_not_know_until_is_polled() {
    let (net, _) = gauges(&[]).await;
    net.run_on("a", OldGauge::host(())).await.unwrap();
    let set = async {
        sleep(secs(10)).await;
        OldGauge::of("tank").set(3).unwrap();
        Instant::now()
    };
    let (reached, set_at) = tokio::join!(net.run_on("b", reaches(3)), net.run_on("a", set));
    assert_eq!(reached, Ok(3));
    assert!(set_at.elapsed() < millis(1_100));
}

#[tokio::test(start_paused = true)]
async fn a_wait_does_not_undo_a_deletion() {
    let (net, _) = gauges(&["a"]).await;
    let tank = Gauge::of("tank");
    let delete = async {
        sleep(secs(1)).await;
        tank.delete().await.unwrap();
    };
    let wait = tank.value().until(|value| *value > 0);
    let (missed, ()) = net.run_on("b", async { tokio::join!(wait, delete) }).await;
    assert_eq!(missed, Err(CallError::Timeout));
    assert_eq!(net.run_on("b", tank.value().if_exists()).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_does_more_than_read_fails_and_stores_nothing() {
    let (net, _) = gauges(&["a"]).await;
    let tank = Gauge::of("tank");
    let is_refusal = |error: CallError| {
        error.retry() == noex::Retry::Never && error.to_string().contains("must take `&self`")
    };
    net.run_on("b", async {
        tank.add(5).await.unwrap();
        assert!(is_refusal(tank.add(0).until(|_| true).await.unwrap_err()));
        let effects = ["deliver", "cast", "schedule", "plain timer", "alarm"];
        for effect in effects.into_iter().chain(["append", "delete", "commit"]) {
            let error = tank.act(effect.into()).until(|()| true).await.unwrap_err();
            assert!(is_refusal(error.clone()), "{effect}: {error}");
            sleep(secs(60)).await;
        }

        let store = Store::current().unwrap();
        assert_eq!(tank.value().await, Ok(5));
        assert_eq!(Gauge::of("other").value().await, Ok(0));
        assert_eq!(store.log::<Gauge>("tank").after(0, 9).await, Ok(vec![]));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_named_server_can_be_waited_for_and_its_node_stops_without_delay() {
    let (net, _) = gauges(&[]).await;
    let start = async || Till::start(()).name(Global("till")).await.unwrap();
    net.run_on("a", start()).await;
    net.settle().await;
    let add = |by| Till::call(Global("till"), move |reply| (by, reply));

    let move_and_add = async {
        sleep(secs(1)).await;
        let began = Instant::now();
        net.stop("a").await;
        assert!(began.elapsed() < secs(1), "{:?}", began.elapsed());
        net.run_on("c", start()).await;
        net.run_on("c", add(2)).await.unwrap();
    };
    let wait = net.run_on("b", add(0).until(|sum| *sum == 2));
    assert_eq!(tokio::join!(wait, move_and_add).0, Ok(2));

    let changing = net.run_on("b", add(1).until(|_| true)).await;
    assert!(changing.unwrap_err().to_string().contains("`until`"));
    net.settle().await;
    net.run_on("c", start()).await;
    assert_eq!(net.run_on("c", add(0)).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn callers_that_go_away_leave_nothing_and_the_entity_ends_as_idle() {
    let (net, _) = gauges(&["a"]).await;
    for caller in ["a", "b"] {
        let tank = Gauge::of("tank");
        let dropped = timeout(secs(100), join_all((0..100).map(|_| reaches(1))));
        let expired = tank.value().until(|_| false).timeout(secs(100));
        let gone = net.run_on(caller, async { tokio::join!(dropped, expired) });
        assert!(matches!(gone.await, (Err(_), Err(CallError::Timeout))));
        assert_eq!(running(&net, "a"), 1);

        sleep(secs(1)).await;
        let no_open_call = timeout(millis(1), net.node("a").local().drained()).await;
        assert!(no_open_call.is_ok(), "{caller}");
        sleep(secs(30)).await;
        assert_eq!(running(&net, "a"), 0, "{caller}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_keeps_committing_is_read_at_most_a_hundred_times_a_second() {
    let (net, reads) = gauges(&["a"]).await;
    let add = async {
        for value in 1..=2_000 {
            sleep(millis(1)).await;
            Gauge::of("tank").set(value).unwrap();
        }
    };
    let (reached, ()) = net
        .run_on("a", async { tokio::join!(reaches(2_000), add) })
        .await;
    assert_eq!(reached, Ok(2_000));
    assert!(reads.load(Ordering::Relaxed) < 250);
}

#[tokio::test(start_paused = true)]
async fn an_entity_knows_its_key_also_after_a_restart() {
    let (net, _) = gauges(&["a"]).await;
    let tank = Gauge::of("tank");
    for _ in 0..2 {
        assert_eq!(net.run_on("b", tank.name()).await, Ok("tank".into()));
        sleep(secs(60)).await;
    }
}

/// Lets a caller wait for each of `count` gates, on a host with room for fewer. Returns how many
/// gates have stopped in the first 5 s.
async fn stops_while_waiting(caller: &str, count: u64, limit: usize) -> u64 {
    let (net, _) = gauges(&[]).await;
    net.run_on("a", Gate::host(()).limit(limit)).await.unwrap();
    STOPS.set(0);
    let wait = async |key| {
        let gate = Gate::of(key);
        gate.is_open().until(|is_open| *is_open).await.unwrap();
        Instant::now()
    };
    let open = async |key| {
        Gate::of(key).open().await.unwrap();
        Instant::now()
    };
    let open_all = async {
        sleep(secs(5)).await;
        let stops = STOPS.get();
        assert!(running(&net, "a") <= limit);
        (stops, join_all((0..count).map(open)).await)
    };

    let both = async { tokio::join!(join_all((0..count).map(wait)), open_all) };
    let (answered, (stops, opened)) = net.run_on(caller, both).await;
    println!("measured: {stops} stops, {count} of {limit}");
    assert!(events(&net, "a", EventKind::LimitReached) > 0);
    for (answered, opened) in answered.into_iter().zip(opened) {
        assert!(answered < opened + millis(1_500), "{:?}", answered - opened);
    }
    stops
}

#[tokio::test(start_paused = true)]
async fn contract_c86_callers_back_off_if_their_entities_are_stopped_to_make_room() {
    let stops = stops_while_waiting("a", 110, 100).await;
    assert!(stops < 300, "{stops}");
}

#[tokio::test(start_paused = true)]
async fn callers_on_another_node_back_off_if_few_of_their_entities_fit() {
    for (count, limit) in [(2, 1), (30, 3)] {
        let stops = stops_while_waiting("b", count, limit).await;
        assert!(stops < 25 * count, "{stops} of {count}");
    }
}

#[tokio::test(start_paused = true)]
async fn entities_that_make_room_are_not_reported_if_no_caller_waits() {
    let (net, _) = gauges(&[]).await;
    net.run_on("a", Gate::host(()).limit(1)).await.unwrap();
    for key in 0..3 {
        let gate = Gate::of(key);
        let wait = gate.is_open().until(|is_open| *is_open).timeout(secs(1));
        assert_eq!(net.run_on("b", wait).await, Err(CallError::Timeout));
        sleep(secs(1)).await;
    }
    assert_eq!(events(&net, "a", EventKind::LimitReached), 0);
}
