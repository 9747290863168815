//! Recurring timers.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::panic::resume_unwind;
use std::time::{Duration, SystemTime};

use noex::job::Every;
use noex::prelude::*;
use noex::store::{MessageFilter, MessageStatus, Store, WaitingMessage};
use noex::testing::{TestCluster, cluster, crash_at_each_commit};
use noex_core::EventKind;
use noex_core::codec::{decode_value, encode_value};
use noex_durable::backend::auxiliary_tables::MessageList;
use serde_json::json;
use tokio::time::sleep;

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

// All nodes of a test run on one thread.
thread_local! {
    /// The schedule that a bell sets at each start.
    static AT_START: RefCell<Option<Every>> = RefCell::default();
    static FAULT: Cell<Fault> = const { Cell::new(Fault::None) };
    /// The time of each run of the handler, even if it is not committed.
    static ATTEMPTS: RefCell<Vec<u64>> = RefCell::default();
}

#[derive(Clone, Copy)]
enum Fault {
    None,
    Panic,
    Hang,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Ring {
    time: u64,
    tone: u64,
}

#[derive(Serialize, Deserialize)]
struct Bell(Vec<Ring>);

#[noex::server(entity, durable, protocol = "bell", idle_timeout = secs(3))]
impl Bell {
    fn init(_key: u64) -> Self {
        Self(Vec::new())
    }

    #[continue_]
    fn started(&self, cx: &mut Context<Self>) {
        if let Some(every) = AT_START.with_borrow(Clone::clone) {
            cx.repeat("ring", every).ring(0);
        }
    }

    /// Returns the time.
    #[call]
    fn set(&self, seconds: u64, tone: u64, cx: &mut Context<Self>) -> u64 {
        cx.repeat("ring", period(seconds)).ring(tone);
        now(cx)
    }

    #[call]
    fn reset(&self, seconds: u64, cx: &mut Context<Self>) -> u64 {
        cx.unschedule("ring");
        self.set(seconds, 0, cx)
    }

    #[call]
    fn ring_once(&self, deletes: bool, cx: &mut Context<Self>) {
        cx.repeat("ring", period(1)).last(deletes);
    }

    #[call]
    fn silence(&self, cx: &mut Context<Self>) {
        cx.unschedule("ring");
    }

    #[call]
    fn time(&self, cx: &mut Context<Self>) -> u64 {
        now(cx)
    }

    #[call]
    fn rings(&self) -> Vec<Ring> {
        self.0.clone()
    }

    #[cast]
    async fn ring(&mut self, tone: u64, cx: &mut Context<Self>) {
        let time = now(cx);
        ATTEMPTS.with_borrow_mut(|attempts| attempts.push(time));
        self.0.push(Ring { time, tone });
        match FAULT.get() {
            Fault::None => {}
            Fault::Panic => resume_unwind(Box::new("on purpose")),
            Fault::Hang => pending().await,
        }
    }

    #[cast]
    fn last(&self, deletes: bool, cx: &mut Context<Self>) {
        ATTEMPTS.with_borrow_mut(|attempts| attempts.push(now(cx)));
        if deletes {
            cx.delete_state();
        } else {
            cx.unschedule("ring");
        }
    }
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn period(seconds: u64) -> Every {
    Every::period(secs(seconds)).unwrap()
}

fn millis_of(time: SystemTime) -> u64 {
    let time = time.duration_since(SystemTime::UNIX_EPOCH).unwrap();
    time.as_millis().try_into().unwrap()
}

fn now(cx: &Context<Bell>) -> u64 {
    millis_of(cx.now())
}

/// Starts the node "a", which only has the store, and "b", which hosts the bells.
async fn tower() -> TestCluster {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    join(&net, "b").await;
    net
}

async fn join(net: &TestCluster, name: &str) {
    net.start(name).await;
    while net.open_store(name).await.is_err() {
        sleep(Duration::from_millis(100)).await;
    }
    net.run_on(name, Bell::host(())).await.unwrap();
    net.settle().await;
}

/// Stops the host, and starts it again when its clock is `ahead` by this many milliseconds.
async fn restart(net: &TestCluster, ahead: u64) {
    net.stop("b").await;
    net.set_clock_offset("b", Duration::from_millis(ahead));
    join(net, "b").await;
}

async fn set(net: &TestCluster, seconds: u64, tone: u64) -> u64 {
    let bell = Bell::of(0);
    net.run_on("a", bell.set(seconds, tone)).await.unwrap()
}

fn store(net: &TestCluster) -> Store {
    Store::of(&net.node("a")).unwrap()
}

/// Returns the stored rings, without starting the bell.
async fn rings(net: &TestCluster) -> Vec<Ring> {
    store(net).read::<Bell>(0_u64).await.unwrap().unwrap().0
}

/// Returns the whole seconds from `began` to each stored ring.
async fn seconds(net: &TestCluster, began: u64) -> Vec<u64> {
    let rings = rings(net).await;
    Vec::from_iter(rings.iter().map(|ring| (ring.time - began) / 1_000))
}

async fn timers(net: &TestCluster) -> Vec<WaitingMessage> {
    let all = MessageFilter::new("bell");
    store(net).messages(&all, None).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c77_a_timer_that_is_set_at_each_start_skips_no_night() {
    AT_START.set(Some(Every::cron("0 3 * * *", "Asia/Tokyo").unwrap()));
    let net = tower().await;
    let began = net.run_on("a", Bell::of(0).time()).await.unwrap();
    let first = millis_of(timers(&net).await[0].since);
    assert!(first % DAY == 18 * HOUR && first - began <= DAY);
    for night in 0..3 {
        // The host is down at 3:00, and a call starts the bell before or after the timer does.
        let due = first + night * DAY;
        for time in [due - HOUR / 2, due + HOUR, due + 2 * HOUR] {
            restart(&net, time.saturating_sub(began)).await;
            net.run_on("a", Bell::of(0).time()).await.unwrap();
            sleep(secs(2)).await;
            let expected = night + u64::from(time > due);
            assert_eq!(rings(&net).await.len() as u64, expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c77_the_runs_of_a_long_outage_become_one_and_the_series_keeps_its_phase() {
    let net = tower().await;
    let began = set(&net, 30, 0).await;
    net.kill("b");
    net.set_clock_offset("b", secs(5_400 + 30));
    join(&net, "b").await;
    sleep(secs(70)).await;
    let seconds = seconds(&net, began).await;
    assert!((5_430..5_450).contains(&seconds[0]), "{seconds:?}");
    assert_eq!(seconds[1..], [5_460, 5_490]);
}

#[tokio::test(start_paused = true)]
async fn contract_c77_a_failing_run_is_retried_until_the_next_one_and_never_parked() {
    AT_START.set(Some(period(4)));
    FAULT.set(Fault::Panic);
    let net = tower().await;
    net.run_on("a", Bell::of(0).time()).await.unwrap();
    let first = millis_of(timers(&net).await[0].since);
    sleep(secs(282)).await;
    let attempts = Vec::from_iter(ATTEMPTS.take().iter().map(|time| (time - first) / 1_000));
    let expected = [0, 1, 3].into_iter().chain((4..280).step_by(4));
    assert_eq!(attempts, Vec::from_iter(expected));
    assert_eq!(timers(&net).await[0].failures, 72);

    FAULT.set(Fault::None);
    sleep(secs(8)).await;
    assert_eq!(seconds(&net, first).await, [280, 284]);
    assert_eq!(timers(&net).await[0].status, MessageStatus::Waiting);
}

#[tokio::test(start_paused = true)]
async fn contract_c77_a_series_goes_on_when_its_entity_moves() {
    let net = tower().await;
    let began = set(&net, 2, 0).await;
    for (old, new) in [("b", "c"), ("c", "d"), ("d", "b")] {
        join(&net, new).await;
        sleep(Duration::from_millis(2_900)).await;
        net.stop(old).await;
    }
    sleep(secs(4)).await;
    let periods = Vec::from_iter(seconds(&net, began).await.iter().map(|second| second / 2));
    let last = (millis_of(timers(&net).await[0].since) - began) / 2_000;
    assert!(last > 6);
    assert_eq!(periods, Vec::from_iter(1..last));
}

#[tokio::test(start_paused = true)]
async fn contract_c77_no_crash_ends_a_series_or_doubles_a_run() {
    let host_all = async || {
        Bell::host(()).await.unwrap();
    };
    crash_at_each_commit(host_all, async || {
        let bell = Bell::of(0);
        let began = bell.set(20, 0).once().await.unwrap();
        sleep(secs(55)).await;
        bell.silence().once().await.unwrap();
        let rings = bell.rings().once().await.unwrap();
        let periods = Vec::from_iter(rings.iter().map(|ring| (ring.time - began) / 20_000));
        assert!(periods == [1, 2] || periods == [1, 2, 3], "{periods:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_is_set_in_each_call_rings_on_time_with_the_newest_cast() {
    let net = tower().await;
    let mut times = vec![set(&net, 1, 0).await];
    while times[times.len() - 1] - times[0] < 3_500 {
        times.push(set(&net, 1, times.len() as u64).await);
    }
    assert_eq!(seconds(&net, times[0]).await, [1, 2, 3]);
    for Ring { time, tone } in rings(&net).await {
        let tone = usize::try_from(tone).unwrap();
        assert!((times[tone]..=times[tone + 1]).contains(&time));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_schedule_keeps_an_earlier_time_unless_the_timer_is_removed_first() {
    let net = tower().await;
    set(&net, 100, 0).await;
    let began = set(&net, 2, 0).await;
    set(&net, 5, 0).await;
    sleep(secs(8)).await;
    assert_eq!(seconds(&net, began).await, [2, 7]);
    let reset = net.run_on("a", Bell::of(0).reset(60)).await.unwrap();
    assert_eq!(millis_of(timers(&net).await[0].since), reset + 60_000);
}

#[tokio::test(start_paused = true)]
async fn a_run_can_end_its_own_series() {
    let net = tower().await;
    for deletes in [false, true] {
        let bell = Bell::of(0);
        net.run_on("a", bell.ring_once(deletes)).await.unwrap();
        sleep(secs(4)).await;
        assert_eq!((ATTEMPTS.take().len(), timers(&net).await), (1, vec![]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_that_keeps_aborting_the_program_is_parked_until_an_operator_retries_it() {
    AT_START.set(Some(period(1)));
    FAULT.set(Fault::Hang);
    let net = tower().await;
    set(&net, 1, 0).await;
    let mut crashes = 0;
    for _ in 0..300 {
        sleep(Duration::from_millis(100)).await;
        if !ATTEMPTS.take().is_empty() {
            crashes += 1;
            net.kill("b");
            join(&net, "b").await;
        }
    }
    FAULT.set(Fault::None);
    set(&net, 1, 0).await;
    let parked = store(&net).parked("bell", None).await.unwrap();
    assert_eq!((crashes, &parked[0].every), (5, &Some(period(1))));
    assert!(store(&net).retry(&parked[0]).await.unwrap());
    sleep(secs(4)).await;
    assert!(rings(&net).await.len() >= 3);
}

#[tokio::test(start_paused = true)]
async fn the_tools_show_check_and_discard_a_series() {
    let net = tower().await;
    set(&net, 1, 7).await;
    let timer = timers(&net).await.remove(0);
    assert_eq!(timer.every, Some(period(1)));
    assert_eq!(timer.method.as_deref(), Some("ring"));
    assert_eq!(timer.cast, r#"{"Ring": {"tone": 7}}"#);
    let report = store(&net).check::<Bell>().await.unwrap();
    assert_eq!((report.messages, report.unusable), (1, 0));

    let filter = MessageFilter::new("bell").cast("ring");
    assert_eq!(store(&net).discard_messages(&filter).await.unwrap(), 1);
    assert_eq!(timers(&net).await, []);
}

#[tokio::test(start_paused = true)]
async fn the_stored_form_has_the_schedule_and_the_cast_as_bytes() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Data {
        every: serde_json::Value,
        stored: noex::Bytes,
    }
    let net = tower().await;
    let list = MessageList {
        kind: "bell".into(),
        is_parked_only: false,
        after: None,
    };
    let cron = json!({ "cron": { "expression": "@daily", "zone": "UTC" } });
    for (key, every, expected) in [
        (0, period(60), json!({ "period": 60_000 })),
        (1, Every::cron("@daily", "UTC").unwrap(), cron),
    ] {
        AT_START.set(Some(every));
        net.run_on("a", Bell::of(key).time()).await.unwrap();
        let store = store(&net);
        let rows = store.backend().auxiliary().list_messages(&list).await;
        let (_, row) = rows.unwrap().pop().unwrap();
        let data: Data = decode_value(&row.data).unwrap();
        assert_eq!(data.every, expected);
        let cast = json!({ "cast": { "Ring": { "tone": 0 } } });
        assert_eq!(data.stored[..], encode_value(&cast).unwrap()[..]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_that_is_longer_than_its_field_is_reported_once() {
    let net = tower().await;
    let warnings = || net.node("b").local().event_count(EventKind::BadSetting);
    let expressions = [
        ("*/90 * * * *", 1),
        ("*/90 * * * *", 0),
        ("0 5,0-23/36 * * *", 1),
        ("0 0 */45 * *", 1),
        ("0 0 1 */18 *", 1),
        ("0 0 * * */14", 1),
        ("*/60 */24 * */12 *", 0),
        ("@daily", 0),
    ];
    for (key, (expression, expected)) in (0_u64..).zip(expressions) {
        let before = warnings();
        AT_START.set(Some(Every::cron(expression, "UTC").unwrap()));
        net.run_on("a", Bell::of(key).time()).await.unwrap();
        assert_eq!(warnings() - before, expected, "{expression}");
    }
}
