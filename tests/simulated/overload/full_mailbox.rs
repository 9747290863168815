//! An entity with a `mailbox_capacity` gets more messages than it handles.

use futures_util::future::{join, join_all};
use noex::prelude::*;
use noex_testkit::quick_or_thorough;
use tokio::time::{Instant, sleep, timeout};

use crate::tills::{
    CALLER, Desk, DeskClient, Market, Settings, Till, TillCast, TillClient, capacity, has_begun,
    ms, note, secs, serve, set_handler_time,
};
use crate::traffic::{assert_refused_have_not_run, failed_since, goodput, next_number, offer};

const HOST: &str = "a";

/// Starts a host whose mailboxes have room for a second of work.
async fn market() -> Market {
    let settings = Settings {
        mailbox_capacity: Some(capacity() as usize),
        ..Settings::default()
    };
    Market::open(1, &[HOST], settings).await
}

#[derive(Debug, Clone, Copy)]
enum Way {
    Call,
    Once,
    IfExists,
    CastWait,
}

async fn request(way: Way, number: u64) -> Result<(), CallError> {
    let till = Till::of(0);
    match way {
        Way::Call => till.sell(number).await,
        Way::Once => till.sell(number).once().await,
        Way::IfExists => till.read(number).if_exists().await.map(drop),
        Way::CastWait => {
            let sent = till.cast_wait(TillCast::Note { number }).await;
            sent.map_err(|_not_sent| CallError::Full)
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c93_calls_succeed_beside_too_many_casts_if_the_mailbox_has_a_capacity() {
    let nodes = [(HOST, HOST), (CALLER, HOST), (HOST, CALLER)];
    let ways = [Way::Call, Way::Once, Way::IfExists, Way::CastWait];
    for (way, (casts_from, calls_from)) in ways
        .into_iter()
        .flat_map(|way| nodes.map(|nodes| (way, nodes)))
    {
        let market = market().await;
        market.on(CALLER, Till::of(0).sell(u64::MAX)).await.unwrap();

        let time = secs(quick_or_thorough(12, 60));
        let cast = |number| async move { note(0, number) };
        let casts = market.on(casts_from, offer(2.0 * capacity(), time, cast));
        let call = |number| request(way, number);
        let calls = market.on(calls_from, offer(2.0, time + secs(5), call));
        let (casts, calls) = tokio::join!(casts, calls);

        let failed = failed_since(&calls, secs(0));
        assert!(
            failed.is_empty(),
            "{way:?}, {casts_from}, {calls_from}: {failed:?}"
        );
        assert!(failed_since(&casts, secs(0)).len() > casts.len() / 3);
        for cast in casts {
            assert!(matches!(cast.result, Ok(()) | Err(CallError::Full)));
            assert_eq!(has_begun(cast.number), cast.result.is_ok());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_durable_server_that_waits_for_room_gets_it_beside_too_many_casts() {
    let market = market().await;
    let cast = |number| async move { note(0, number) };
    // The durable server looks for room every 5 ms.
    let casts = offer(1000.0, secs(12), cast);
    let notes = async {
        for _ in 0..20 {
            sleep(ms(500)).await;
            let began = Instant::now();
            assert_eq!(Till::of(1).pass_note(next_number(), 0).await, Ok(true));
            assert!(began.elapsed() < ms(500));
        }
    };
    market.on(HOST, join(casts, notes)).await;
}

#[tokio::test(start_paused = true)]
async fn calls_that_wait_for_room_have_their_goodput_too() {
    for from in [HOST, CALLER] {
        let market = market().await;
        market.net.set_delay(ms(40)..=ms(50));
        let load = offer(quick_or_thorough(3.0, 10.0) * capacity(), secs(30), serve);
        let outcomes = market.on(from, load).await;
        let share = goodput(&outcomes, &(secs(15)..secs(30))) / capacity();
        assert!(share >= 0.9, "{share} from {from}");
        assert_refused_have_not_run(&outcomes);
    }
}

/// Starts a host with this mailbox `capacity`, a network delay of 40 to 50 ms, and handlers of 100 ms.
async fn distant_market(capacity: usize) -> Market {
    let settings = Settings {
        mailbox_capacity: Some(capacity),
        ..Settings::default()
    };
    let market = Market::open(1, &[HOST], settings).await;
    market.net.set_delay(ms(40)..=ms(50));
    set_handler_time(ms(100));
    market.on(CALLER, serve(next_number())).await.unwrap();
    market
}

#[tokio::test(start_paused = true)]
async fn contract_c93_calls_have_their_goodput_if_each_free_place_takes_a_round_trip() {
    let loads: &[f64] = quick_or_thorough(&[5.0], &[1.5, 2.0, 3.0, 5.0, 10.0, 30.0]);
    for load in loads {
        let market = distant_market(3).await;
        let calls = offer(load * 10.0, secs(30), serve);
        let watcher = async {
            sleep(secs(20)).await;
            Desk::of(0).watch().timeout(secs(5)).await.map(drop)
        };
        let (calls, watched) = market.on(CALLER, join(calls, watcher)).await;
        let share = goodput(&calls, &(secs(10)..secs(30))) / 10.0;
        assert!(share >= 0.85, "{share} at {load} times the capacity");
        assert_refused_have_not_run(&calls);
        assert_eq!(watched, Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn too_many_calls_have_their_goodput_again_after_their_entity_has_moved() {
    let loads: &[f64] = quick_or_thorough(&[2.0, 5.0], &[1.2, 1.5, 2.0, 2.5, 3.0, 5.0, 10.0, 30.0]);
    for (load, is_killed) in loads.iter().flat_map(|load| [(load, false), (load, true)]) {
        let market = distant_market(3).await;
        let calls = market.on(CALLER, offer(load * 10.0, secs(60), serve));
        let replace_host = async {
            market.join("b").await;
            sleep(secs(10)).await;
            if is_killed {
                market.net.kill(HOST);
            } else {
                Box::pin(market.net.stop(HOST)).await;
            }
        };
        let (calls, ()) = join(calls, replace_host).await;
        let share = goodput(&calls, &(secs(40)..secs(60))) / 10.0;
        assert!(share >= 0.85, "{share} at {load}, killed: {is_killed}");
        assert_refused_have_not_run(&calls);
    }
}

#[tokio::test(start_paused = true)]
async fn callers_that_just_fit_the_wait_for_room_succeed_again_after_a_move() {
    let market = distant_market(3).await;
    let began = Instant::now();
    let caller = async |_| {
        while began.elapsed() < secs(60) {
            let result = serve(next_number()).await;
            let is_calm = !(secs(10)..secs(45)).contains(&began.elapsed());
            assert!(result.is_ok() || !is_calm, "{:?}", began.elapsed());
        }
    };
    let replace_host = async {
        sleep(secs(10)).await;
        market.join("b").await;
        set_handler_time(secs(3));
        sleep(secs(1)).await;
        set_handler_time(ms(100));
        Box::pin(market.net.stop(HOST)).await;
    };
    // Its calls are cancelled while they wait, which is no sign of an overload.
    let impatient = async {
        while began.elapsed() < secs(60) {
            let _given_up = timeout(ms(3600), serve(next_number())).await;
        }
    };
    let callers = join(join_all((0..45).map(caller)), impatient);
    join(market.on(CALLER, callers), replace_host).await;
}

#[tokio::test(start_paused = true)]
async fn callers_that_just_fit_the_wait_for_room_succeed_again_after_a_hiccup() {
    let market = distant_market(3).await;
    let began = Instant::now();
    let caller = async |_| {
        while began.elapsed() < secs(50) {
            let result = serve(next_number()).await;
            let is_calm = !(secs(10)..secs(35)).contains(&began.elapsed());
            assert!(result.is_ok() || !is_calm, "{:?}", began.elapsed());
        }
    };
    let hiccup = async {
        sleep(secs(10)).await;
        set_handler_time(secs(3));
        sleep(secs(1)).await;
        set_handler_time(ms(100));
    };
    let callers = join_all((0..45).map(caller));
    market.on(CALLER, join(callers, hiccup)).await;
}

#[tokio::test(start_paused = true)]
async fn an_entity_with_a_full_mailbox_can_be_stopped() {
    let market = market().await;
    let desk = Desk::of(0);
    market.on(HOST, desk.serve(0)).await.unwrap();
    let stopped = async {
        while desk.note(1).is_ok() {}
        desk.stop().await
    };
    market.on(HOST, stopped).await.unwrap();
    sleep(secs(1)).await;
    assert_eq!(market.on(HOST, desk.handled()).await, Ok(Vec::new()));
}
