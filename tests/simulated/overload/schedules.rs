//! Random schedules: clients that retry keep each key at 80 % of its capacity, through slowdowns,
//! stalls of the store, crashes and deployments.
//!
//! ```sh
//! NOEX_THOROUGH_TESTS=1 NOEX_TEST_SEEDS=0..100 cargo test --workspace --test overload schedules
//! ```

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use tokio::runtime::Builder;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::tills::{
    CALLER, KEYS, Market, Settings, Till, TillClient, has_begun, ms, note, secs, set_handler_time,
};
use crate::traffic::{Outcome, failed_since, next_number, offer_while, with_retries};

const HOSTS: [&str; 3] = ["a", "b", "c"];

/// A slow handler makes a schedule cheap. The time-outs are the default ones.
const HANDLER_TIME: Duration = ms(200);
const REQUESTS_PER_SECOND: f64 = 0.8 * 5.0 * KEYS.len() as f64;

/// No request fails that begins this long after the last fault. Faults in a row leave a backlog of
/// retries, for which only a fifth of the capacity is spare.
const RECOVERY_TIME: Duration = secs(60);

thread_local! {
    /// Whether all attempts to send the message with a number were refused.
    static REFUSED: RefCell<BTreeMap<u64, bool>> = RefCell::default();
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Slowdown,
    SlowStore,
    Stall,
    Outage,
    Crash,
    Deployment,
}

#[test]
fn contract_c93_schedules_are_whole_again_soon_after_the_last_fault() {
    for seed in seeds(quick_or_thorough(0..1, 0..12)) {
        println!("seed {seed}");
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        runtime.block_on(Box::pin(run(seed)));
    }
}

async fn run(seed: u64) {
    let settings = Settings {
        fails_on_overload: seed % 2 == 1,
        mailbox_capacity: [None, None, Some(10)][seed as usize % 3],
    };
    println!("{settings:?}");
    let market = Market::open(seed, &HOSTS, settings).await;
    market.net.set_delay(ms(1)..=ms(20));
    set_handler_time(HANDLER_TIME);
    let seen_orders = market.on(CALLER, follow_orders(KEYS[0])).await;

    let began = Instant::now();
    let faults_end = Cell::new(None);
    let faults = async {
        disturb(&market, seed).await;
        faults_end.set(Some(began.elapsed()));
    };
    let goes_on = |time| {
        let end = faults_end.get();
        end.is_none_or(|end| time < end + RECOVERY_TIME + secs(15))
    };
    let count = Cell::new(0);
    let request = |number| request(seed, count.replace(count.get() + 1), number);
    let load = market.on(CALLER, offer_while(REQUESTS_PER_SECOND, goes_on, request));
    let (outcomes, ()) = tokio::join!(load, faults);

    check_recovery(&outcomes, faults_end.get().unwrap());
    let tills = check_follow_ups(&market).await;
    check_refusals();
    assert!(
        seen_orders.has_changed().is_ok(),
        "the connection has ended"
    );
    assert_eq!(*seen_orders.borrow(), tills[0].orders);
}

async fn disturb(market: &Market, seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let kinds = [
        Fault::Slowdown,
        Fault::SlowStore,
        Fault::Stall,
        Fault::Outage,
        Fault::Crash,
        Fault::Deployment,
    ];
    let mut faults = kinds.repeat(quick_or_thorough(1, 2));
    faults.shuffle(&mut rng);

    for fault in faults {
        sleep(ms(rng.random_range(0..8_000))).await;
        let time = ms(rng.random_range(2_000..15_000));
        println!("{fault:?}, {time:?}");
        match fault {
            Fault::Slowdown => {
                set_handler_time(HANDLER_TIME * rng.random_range(2..12));
                sleep(time).await;
                set_handler_time(HANDLER_TIME);
            }
            Fault::SlowStore => {
                market.net.set_store_write_time(ms(150));
                market.net.set_store_read_time(ms(50));
                sleep(time).await;
                market.net.set_store_write_time(Duration::ZERO);
                market.net.set_store_read_time(Duration::ZERO);
            }
            Fault::Stall => {
                market.net.stall_commits(time);
                sleep(time).await;
            }
            Fault::Outage => {
                for name in HOSTS {
                    market.net.cut_store(name);
                }
                sleep(time).await;
                market.net.heal();
            }
            Fault::Crash => {
                let name = HOSTS.choose(&mut rng).unwrap();
                market.net.kill(name);
                sleep(time).await;
                market.join(name).await;
            }
            Fault::Deployment => {
                for name in HOSTS {
                    Box::pin(market.net.stop(name)).await;
                    market.join(name).await;
                }
            }
        }
    }
}

/// Makes the request with this `index` of a schedule, and records its refused attempts.
async fn request(seed: u64, index: u64, number: u64) -> Result<(), CallError> {
    let key = KEYS[index as usize % KEYS.len()];
    let till = Till::of(key);
    let next = KEYS[(index as usize + 1) % KEYS.len()];
    let kind = StdRng::seed_from_u64(seed << 32 | index).random_range(0..10);

    with_retries(|| async {
        // The attempts of an order have one id, so their arguments are equal too.
        let attempt = if kind == 0 { number } else { next_number() };
        let result = match kind {
            0 => till.order(attempt, next).timeout(secs(5)).id(&number).await,
            1 => note(key, attempt),
            2 => till.sell(attempt).once().await,
            3 => till.read(attempt).if_exists().await.map(drop),
            _ => till.sell(attempt).await,
        };
        let is_refused = result.as_ref().is_err_and(CallError::is_not_executed);
        REFUSED.with_borrow_mut(|refused| *refused.entry(attempt).or_insert(true) &= is_refused);
        result
    })
    .await
}

fn check_refusals() {
    let mut refused = REFUSED.take();
    refused.retain(|_, is_refused| *is_refused);
    println!("{} refused", refused.len());
    assert!(!refused.is_empty());
    assert_eq!(refused.into_keys().find(|number| has_begun(*number)), None);
}

fn check_recovery(outcomes: &[Outcome], faults_end: Duration) {
    let failed = failed_since(outcomes, Duration::ZERO);
    let last = failed.iter().map(|outcome| outcome.sent).max();
    let after = last.unwrap_or_default().saturating_sub(faults_end);
    let counts = (failed.len(), outcomes.len());
    println!("{counts:?} failed, the last {after:?} after the faults");
    assert!(after < RECOVERY_TIME);
}

/// Checks that the timer, the message and the job of each order have taken effect once.
async fn check_follow_ups(market: &Market) -> Vec<Till> {
    sleep(secs(120)).await;
    let mut tills = Vec::new();
    for key in KEYS {
        tills.push(market.on(CALLER, Till::of(key).totals()).await.unwrap());
    }
    let orders: u64 = tills.iter().map(|till| till.orders).sum();
    let follow_ups: u64 = tills.iter().map(|till| till.follow_ups).sum();
    assert!(orders > 0);
    assert_eq!(follow_ups, 3 * orders);
    tills
}

/// Connects to a till. The channel has its number of orders, and is closed with the connection.
async fn follow_orders(key: u64) -> watch::Receiver<u64> {
    let mut states = Till::of(key).watch().await.unwrap();
    let (tx, orders) = watch::channel(0);
    drop(noex::spawn(async move {
        while let Ok(Some(till)) = states.recv().await {
            tx.send_replace(till.orders);
        }
    }));
    orders
}
