//! Plain servers that never rest, and scenarios that never end.

use std::future::pending;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::{Explore, Fault, explore, quiet};
use tokio::time::sleep;

use crate::explore::plain::supervise;
use crate::explore::world::{World, assert_has, failure_of};

struct Clock;

#[noex::server(local)]
impl Clock {
    fn init(period: Duration, cx: &mut Context<Self>) -> Self {
        cx.cast_interval(period, || ClockCast::Tick);
        Self
    }

    #[cast]
    fn tick(&self) {}
}

struct Worker(World);

#[noex::server]
impl Worker {
    fn init(world: World) -> Self {
        Self(world)
    }

    #[cast]
    async fn work(&self, time: Duration) {
        sleep(time).await;
        self.0.provider().number += 1;
    }

    #[cast]
    async fn hang(&self) {
        pending::<()>().await;
    }

    #[call]
    fn ping(&self) {}
}

const FAST: Duration = Duration::from_millis(40);
const SLOW: Duration = Duration::from_secs(1);

fn search(period: Duration, scenario: impl AsyncFn(World) + Sync + 'static) -> Explore<'static> {
    let host = move |world: World| async move {
        supervise(move || Clock::start(period)).await;
        supervise(move || Worker::start(world.clone()).name(Global("worker"))).await;
    };
    explore(World::default, host, scenario)
}

#[test]
fn contract_c85_quiet_waits_for_a_slow_handler_but_not_for_an_interval_or_a_hang() {
    let scenario = async |world: World| {
        Global("worker").work(Duration::from_secs(20)).unwrap();
        Global("worker").hang().unwrap();
        quiet().await;
        assert_eq!(world.provider().number, 1);
    };
    assert_eq!(
        failure_of(search(FAST, scenario).faults([Fault::Delay]).runs(5)),
        None
    );
}

#[test]
fn a_scenario_of_plain_servers_is_searched_by_default_and_an_interval_does_not_fill_its_story() {
    let report = failure_of(search(SLOW, async |world| {
        let _may_fail = Global("worker").work(Duration::from_secs(40));
        quiet().await;
        assert_eq!(world.provider().number, 1);
    }))
    .unwrap();
    assert_has(&report, &["fails: assertion"]);

    let report = failure_of(search(SLOW, async |_| {
        Global("worker").ping().await.unwrap();
        sleep(Duration::from_mins(1)).await;
        panic!("tell the story");
    }))
    .unwrap();
    assert_has(&report, &["host    Worker  ping", "host    Clock   tick"]);
    assert!(report.lines().count() < 15, "{report}");
}

#[test]
fn quiet_waits_for_all_casts_of_the_scenario_however_long_they_take() {
    let scenario = async |world: World| {
        for _ in 0..30 {
            Global("worker").work(Duration::from_mins(1)).unwrap();
        }
        quiet().await;
        assert_eq!(world.provider().number, 30);
    };
    assert_eq!(
        failure_of(search(SLOW, scenario).faults([Fault::Delay]).runs(1)),
        None
    );
}

#[test]
fn a_loop_of_failing_calls_fails_the_run() {
    let spin = async |_| while Global("nobody").ping().await.is_err() {};
    let report = failure_of(search(SLOW, spin).faults([Fault::Kill])).unwrap();
    assert_has(
        &report,
        &[
            "a loop that never waits",
            "a call to Worker fails: no such process",
        ],
    );
}

#[test]
#[ignore = "takes long: runs until the limits of a search"]
fn a_scenario_that_never_ends_beside_an_interval_fails_and_one_that_sleeps_does_not() {
    let search = |scenario: &'static str| {
        search(SLOW, async move |_| {
            Global("worker").ping().await.unwrap();
            match scenario {
                "waits" => pending().await,
                "retries" => {
                    while Global("nobody").ping().await.is_err() {
                        sleep(SLOW).await;
                    }
                }
                _ => noex::spawn(sleep(Duration::from_hours(48))).await.unwrap(),
            }
        })
        .faults([Fault::Delay])
        .runs(1)
    };
    assert_has(
        &failure_of(search("waits")).unwrap(),
        &["the scenario still waits", "ping"],
    );
    assert_has(
        &failure_of(search("retries")).unwrap(),
        &["all calls of the scenario have failed"],
    );
    assert_eq!(failure_of(search("sleeps")), None);
}
