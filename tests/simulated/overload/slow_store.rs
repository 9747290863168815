//! A store that is slow, has stalled, or is distant.
//!
//! The store is ten or more times slower than a real one would be, so that few calls overload it.

use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, node};
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use tokio::time::{Instant, sleep, sleep_until};

const LONG: Duration = Duration::from_mins(5);

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[derive(Serialize, Deserialize)]
struct Tally(u64);

#[noex::server(entity, durable, protocol = "tally")]
impl Tally {
    async fn init(_key: u64, time: Duration) -> Self {
        if !time.is_zero() {
            sleep(time).await;
        }
        Self(0)
    }

    #[call]
    const fn add(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }

    #[cast]
    const fn bump(&mut self) {
        self.0 += 1;
    }

    #[call]
    fn bump_later(&self, delay: Duration, cx: &mut Context<Self>) {
        cx.schedule("bump", delay).bump();
    }

    #[call]
    const fn count(&self) -> u64 {
        self.0
    }
}

/// The outcomes of calls, each with the time at which it was made.
struct Outcomes(Vec<(Duration, Result<u64, CallError>)>);

impl Outcomes {
    /// Returns how many of the calls from these seconds have succeeded in each second.
    fn goodput(&self, seconds: Range<u64>) -> f64 {
        let is_good = |(made, outcome): &&(Duration, Result<_, _>)| {
            seconds.contains(&made.as_secs()) && outcome.is_ok()
        };
        self.0.iter().filter(is_good).count() as f64 / (seconds.end - seconds.start) as f64
    }

    /// Returns when the last call was made that has failed.
    fn last_failure(&self) -> Option<Duration> {
        let last = self.0.iter().rfind(|(_, outcome)| outcome.is_err());
        last.map(|(made, _)| *made)
    }
}

/// Makes `rate` calls a second to the `keys` in turn, without waiting for their answers.
async fn offer(rate: u64, seconds: u64, keys: u64) -> Outcomes {
    let began = Instant::now();
    let mut calls = Vec::new();
    for index in 0..rate * seconds {
        let made = millis(index * 1_000 / rate);
        sleep_until(began + made).await;
        let call = add(index % keys);
        calls.push(noex::spawn(async move { (made, call.await) }));
    }
    Outcomes(Vec::from_iter(
        join_all(calls).await.into_iter().map(Result::unwrap),
    ))
}

/// Starts a node on which the first `keys` tallies run.
async fn with_tallies(keys: u64) -> TestCluster {
    let net = node().await;
    Tally::host(Duration::ZERO).await.unwrap();
    counts(0..keys).await;
    net
}

async fn add(key: u64) -> Result<u64, CallError> {
    Tally::of(key).add().await
}

async fn count(key: u64, timeout: Duration) -> Result<u64, CallError> {
    Tally::of(key).count().timeout(timeout).await
}

async fn counts(keys: Range<u64>) -> Vec<u64> {
    let calls = keys.map(|key| count(key, LONG));
    Vec::from_iter(join_all(calls).await.into_iter().map(Result::unwrap))
}

/// Starts the node again, so that no entity runs.
async fn restart(net: &TestCluster) {
    net.restart("a").await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Tally::host(Duration::ZERO)).await.unwrap();
}

fn events(net: &TestCluster, kind: EventKind) -> u64 {
    net.node("a").local().event_count(kind)
}

/// Lets `callers` call in a loop for this `time`. Returns when the last call has failed.
async fn in_loops(callers: u64, time: Duration) -> Option<Duration> {
    let began = Instant::now();
    let call_in_loop = async |caller| {
        let mut last_failure = None;
        while began.elapsed() < time {
            if add(caller).await.is_err() {
                last_failure = Some(began.elapsed());
            }
        }
        last_failure
    };
    join_all((0..callers).map(call_in_loop))
        .await
        .into_iter()
        .max()?
}

#[tokio::test(start_paused = true)]
async fn contract_c93_writes_work_again_soon_after_a_stall() {
    let (keys, rate, row_time) = quick_or_thorough((300, 8, 60), (3_000, 80, 6));
    let net = with_tallies(keys).await;
    net.set_store_write_time(millis(row_time));
    net.stall_commits(secs(30));
    let outcomes = offer(rate, 50, keys).await;
    let last_failure = outcomes.last_failure().unwrap();
    println!("the last call has failed at {last_failure:?}");
    assert!(last_failure < secs(30 + 15));
    assert!((1..=2).contains(&events(&net, EventKind::StoreSlow)));

    // Each change is stored once, and no entity has failed.
    net.set_store_write_time(Duration::ZERO);
    assert_eq!(events(&net, EventKind::StateNotStored), 0);
    restart(&net).await;
    let stored = net.run_on("a", counts(0..keys)).await;
    assert_eq!(stored.iter().sum::<u64>(), rate * 50);
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_slow_store_answers_nearly_as_many_calls_as_it_can_write() {
    let (keys, capacity) = quick_or_thorough((300, 10), (3_000, 100));
    for percent in quick_or_thorough(vec![200], vec![120, 200, 1_000]) {
        let net = with_tallies(keys).await;
        net.set_store_write_time(millis(1_000 / capacity));
        // Until about 30 s, the commits of the batch that has timed out take a part of the capacity.
        let seconds = 60;
        let outcomes = offer(capacity * percent / 100, seconds, keys).await;
        let goodput = outcomes.goodput(seconds - 25..seconds - 5) / capacity as f64;
        println!("{percent} % of the capacity: {goodput}");
        // The quick form has only 200 answers to count.
        assert!(goodput >= quick_or_thorough(0.85, 0.9));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_cast_and_a_call_with_a_long_time_out_are_stored_beside_an_overload() {
    let net = with_tallies(301).await;
    net.set_store_write_time(millis(100));
    let others = async {
        sleep(secs(20)).await;
        Tally::of(300).bump().unwrap();
        // The second key has a commit whose caller has left.
        let [cast, late] = [300, 250].map(|key| count(key, secs(10)));
        assert_eq!(tokio::join!(cast, late), (Ok(1), Ok(1)));
    };
    tokio::join!(offer(20, 35, 300), others);
}

#[tokio::test(start_paused = true)]
async fn contract_c93_callers_in_a_loop_all_succeed_again_after_a_stall() {
    let net = with_tallies(40).await;
    net.set_store_write_time(millis(100));
    assert_eq!(in_loops(40, secs(20)).await, None);
    net.stall_commits(secs(7));
    let last_failure = in_loops(40, secs(60)).await;
    assert!(last_failure.unwrap() < secs(7 + 15), "{last_failure:?}");
}

#[tokio::test(start_paused = true)]
async fn a_burst_that_fits_its_time_out_and_a_short_stall_fail_no_call() {
    let net = with_tallies(400).await;
    net.set_store_write_time(millis(2));
    net.stall_commits(secs(3));
    let burst = join_all((0..400).map(add));
    assert_eq!(burst.await, vec![Ok(1); 400]);
    assert_eq!(events(&net, EventKind::StoreSlow), 0);
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_the_backlog_is_stored_at_once_and_the_store_is_not_called_slow() {
    let net = with_tallies(600).await;
    net.stall_commits(secs(12));
    let began = Instant::now();
    join_all((0..600).map(add)).await;
    assert_eq!(counts(0..600).await, [1; 600]);
    assert!(
        began.elapsed() < secs(12) + millis(50),
        "{:?}",
        began.elapsed()
    );
    assert_eq!(events(&net, EventKind::StoreSlow), 0);
}

#[tokio::test(start_paused = true)]
async fn contract_c93_loads_and_scans_that_time_out_get_smaller() {
    let net = with_tallies(0).await;
    let set_timer = |key| async move { Tally::of(key).bump_later(secs(10)).await };
    assert_eq!(
        join_all((0..100).map(set_timer)).await,
        [const { Ok(()) }; 100]
    );
    restart(&net).await;

    // Neither a scan nor a request for 64 loads or 64 pages can end in time.
    net.set_store_read_time(millis(100));
    sleep(secs(120)).await;
    net.cut_store("a");
    let at_once = |key| count(key, millis(1));
    let counts = net.run_on("a", join_all((0..100).map(at_once))).await;
    assert_eq!(counts, vec![Ok(1); 100]);
    assert_eq!(events(&net, EventKind::EntityFailed), 0);
}

/// Offers new keys to a store that allows 128 loads a second. Returns the share of that which is
/// answered in time at the end.
async fn goodput_of_new_keys(rate: u64, seconds: u64, init_time: Duration) -> f64 {
    let net = node().await;
    Tally::host(init_time).await.unwrap();
    net.set_store_round_trip(millis(500));
    let outcomes = offer(rate, seconds, u64::MAX).await;
    assert_eq!(events(&net, EventKind::EntityFailed), 0);

    // A refused call has not run, and its key starts at once.
    net.set_store_round_trip(Duration::ZERO);
    let keys = (0..).zip(&outcomes.0);
    let refused = keys.filter(|(_, (_, outcome))| *outcome == Err(CallError::Full));
    let refused = Vec::from_iter(refused.map(|(key, _)| key));
    assert!(refused.len() > 100);
    sleep(secs(2)).await;
    for key in refused.into_iter().rev().take(20) {
        assert_eq!(count(key, init_time + millis(50)).await, Ok(0));
    }

    let goodput = outcomes.goodput(seconds - 9..seconds - 3) / 128.0;
    println!("{rate} new keys a second, with an init of {init_time:?}: {goodput}");
    goodput
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_distant_store_loads_the_keys_whose_calls_can_be_answered() {
    assert!(goodput_of_new_keys(200, 25, Duration::ZERO).await >= 0.9);
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long"]
async fn contract_c93_the_loads_are_of_use_with_any_overload_and_with_a_slow_init() {
    for (rate, seconds, init_time) in [(140, 80, 0), (200, 60, 0), (1_280, 25, 0), (200, 40, 1)] {
        assert!(goodput_of_new_keys(rate, seconds, secs(init_time)).await >= 0.9);
    }
}

/// Starts a node whose store allows 50 loads a second.
async fn with_slow_loads() -> TestCluster {
    let net = with_tallies(0).await;
    net.set_store_read_time(millis(10));
    net
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_cast_and_a_long_time_out_keep_their_starts() {
    let net = with_slow_loads().await;
    let others = async {
        sleep(secs(10)).await;
        // The cast arrives when the load already waits for a call.
        let short = Tally::of(10_000).count().timeout(millis(500)).await;
        assert!(short.is_err());
        Tally::of(10_000).bump().unwrap();
        assert_eq!(Tally::of(10_001).add().timeout(LONG).await, Ok(1));
    };
    let (outcomes, ()) = tokio::join!(offer(60, 20, u64::MAX), others);
    assert!(outcomes.0.iter().any(|(_, it)| *it == Err(CallError::Full)));

    net.set_store_read_time(Duration::ZERO);
    sleep(secs(5)).await;
    restart(&net).await;
    assert_eq!(net.run_on("a", counts(10_000..10_001)).await, [1]);
}

#[tokio::test(start_paused = true)]
async fn a_burst_of_new_keys_that_fits_its_time_out_fails_no_call() {
    let net = with_tallies(0).await;
    net.set_store_round_trip(millis(500));
    let burst = join_all((0..192).map(add));
    assert_eq!(burst.await, vec![Ok(1); 192]);
}
