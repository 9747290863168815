//! One server gets more calls than it can answer.

use std::time::Duration;

use noex::prelude::*;
use noex_testkit::quick_or_thorough;
use tokio::time::sleep;

use crate::tills::{
    CALLER, Desk, DeskClient, Market, Settings, Till, TillClient, capacity, ms, secs,
    set_handler_time, usual_time,
};
use crate::traffic::{
    Outcome, assert_refused_have_not_run, failed_since, goodput, offer, with_retries,
};

const HOST: &str = "a";

const AT_ONCE: Settings = Settings {
    fails_on_overload: true,
    mailbox_capacity: None,
};

#[derive(Debug, Clone, Copy)]
enum Kind {
    Plain,
    Durable,
    WithId,
    IfExists,
}

async fn call(kind: Kind, number: u64) -> Result<(), CallError> {
    match kind {
        Kind::Plain => Desk::of(0).serve(number).await,
        Kind::Durable => Till::of(0).sell(number).await,
        Kind::WithId => Till::of(0).sell(number).timeout(secs(5)).id(&number).await,
        Kind::IfExists => Till::of(0).read(number).if_exists().await.map(drop),
    }
}

/// Offers a multiple of the capacity, and checks the goodput and the refusals. Returns the refused
/// calls of the time in which the mailbox has its final length.
async fn overload(settings: Settings, from: &str, kind: Kind, load: f64) -> Vec<Outcome> {
    let market = Market::open(1, &[HOST], settings).await;
    market.net.set_delay(ms(40)..=ms(50));
    market.on(HOST, Till::of(0).sell(u64::MAX)).await.unwrap();

    // The first call times out when the mailbox has 5 s of work. Its backlog takes 5 s more.
    let behind_at = secs(5).mul_f64(load / (load - 1.0));
    let steady_secs = if settings.fails_on_overload { 16 } else { 10 };
    let steady = behind_at + secs(6)..behind_at + secs(quick_or_thorough(steady_secs, 36));
    let request = |number| call(kind, number);
    let outcomes = market
        .on(from, offer(load * capacity(), steady.end, request))
        .await;

    let share = goodput(&outcomes, &steady) / capacity();
    println!("{kind:?} from {from} at {load}: goodput {share:.2}, {settings:?}");
    assert!(share >= 0.9, "{share}");
    assert_refused_have_not_run(&outcomes);

    let is_steady = |outcome: &&Outcome| steady.contains(&outcome.ended);
    let failed = failed_since(&outcomes, Duration::ZERO);
    let refused = Vec::from_iter(failed.into_iter().filter(is_steady).cloned());
    for outcome in &refused {
        assert_eq!(outcome.result, Err(CallError::Full), "{outcome:?}");
    }
    assert!(!refused.is_empty() && market.refused_on(HOST) >= refused.len() as u64);

    if let Kind::WithId = kind {
        // A refusal is not stored as the reply to its id.
        let number = refused[0].number;
        assert_eq!(market.on(from, call(kind, number)).await, Ok(()));
    }
    refused
}

async fn overload_at_each_load(from: &str, kind: Kind) {
    for load in quick_or_thorough(vec![1.2, 10.0], vec![1.2, 2.0, 10.0]) {
        let refused = overload(Settings::default(), from, kind, load).await;
        // A call waits for nearly all of its time.
        assert!(refused.iter().all(|call| call.ended - call.sent > secs(4)));
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_hot_key_answers_as_many_calls_as_it_can_and_refuses_the_others() {
    overload_at_each_load(HOST, Kind::Plain).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_hot_key_answers_calls_from_far_away() {
    overload_at_each_load(CALLER, Kind::Plain).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_hot_durable_key_stores_only_the_calls_that_it_answers() {
    for from in quick_or_thorough(vec![HOST], vec![HOST, CALLER]) {
        overload_at_each_load(from, Kind::Durable).await;
    }
}

#[tokio::test(start_paused = true)]
async fn calls_with_an_id_or_if_exists_are_refused_like_others() {
    for (from, kind) in [(HOST, Kind::WithId), (CALLER, Kind::IfExists)] {
        overload(Settings::default(), from, kind, 2.0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_with_fail_on_overload_a_refusal_comes_at_once() {
    let cases = [
        (HOST, Kind::Plain),
        (CALLER, Kind::Durable),
        (HOST, Kind::WithId),
        (CALLER, Kind::WithId),
    ];
    for (from, kind) in cases {
        let refused = overload(AT_ONCE, from, kind, quick_or_thorough(2.0, 10.0)).await;
        let slow = refused
            .iter()
            .filter(|call| call.ended - call.sent > ms(110));
        assert!(slow.count() <= refused.len() / 20, "{kind:?} from {from}");
    }
}

#[tokio::test(start_paused = true)]
async fn calls_with_an_id_have_their_goodput_with_a_distant_store() {
    let market = Market::open(1, &[HOST], Settings::default()).await;
    market.net.set_store_round_trip(ms(300));
    let request = |number| call(Kind::WithId, number);
    let load = offer(10.0 * capacity(), secs(24), request);
    let outcomes = market.on(HOST, load).await;
    let share = goodput(&outcomes, &(secs(12)..secs(24))) / capacity();
    println!("goodput with a distant store: {share:.2}");
    // The server also waits for the lookups of receipts.
    assert!(share >= 0.75, "{share}");
    assert_refused_have_not_run(&outcomes);
}

#[tokio::test(start_paused = true)]
async fn slow_handlers_have_their_goodput_too() {
    for time in [ms(400), secs(2)] {
        let market = Market::open(1, &[HOST], Settings::default()).await;
        set_handler_time(time);
        let capacity = 1.0 / time.as_secs_f64();
        let load = offer(10.0 * capacity, secs(60), |number| {
            call(Kind::Plain, number)
        });
        let outcomes = market.on(HOST, load).await;
        let share = goodput(&outcomes, &(secs(20)..secs(60))) / capacity;
        assert!(share >= 0.9, "{share} with {time:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_a_storm_of_retries_ends_soon_after_its_cause() {
    let slow = secs(5)..secs(15);
    for (settings, from) in [(Settings::default(), HOST), (AT_ONCE, CALLER)] {
        let market = Market::open(1, &[HOST], settings).await;
        let request = |number| with_retries(move || call(Kind::Plain, number));
        let load = market.on(from, offer(0.8 * capacity(), secs(60), request));
        let slowdown = async {
            sleep(slow.start).await;
            set_handler_time(10 * usual_time());
            sleep(slow.end - slow.start).await;
            set_handler_time(usual_time());
        };
        let (outcomes, ()) = tokio::join!(load, slowdown);

        let failed = failed_since(&outcomes, Duration::ZERO);
        let last = failed.iter().map(|outcome| outcome.sent).max();
        println!(
            "{} failed, the last sent at {last:?}, {settings:?}",
            failed.len()
        );
        assert!(market.refused_on(HOST) > 0);
        assert!(last < Some(slow.end + secs(15)));
    }
}
