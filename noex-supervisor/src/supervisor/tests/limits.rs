//! The backoff and the limits of a supervisor with default settings.

use std::time::Duration;

use noex_core::process::Fault;

use super::rig::{Rig, crash, spec};
use crate::intensity::Intensity;
use crate::supervisor::machine::{Input, Rules, SupervisorKind};
use crate::{RestartDelay, Strategy};

const SECOND: Duration = Duration::from_secs(1);

fn begun() -> Rig {
    Rig::begun(Strategy::OneForOne, ["a", "b", "c"].map(spec))
}

/// Lets a child fail after each `run`, until the supervisor gives up or an hour has passed.
/// Returns the delays in milliseconds.
fn delays(rig: &mut Rig, id: &str, run: Duration, fail: fn(&mut Rig, &str) -> String) -> Vec<u128> {
    let end = rig.now + 3_600 * SECOND;
    let mut delays = Vec::new();
    while rig.now < end {
        rig.now += run;
        fail(rig, id);
        if rig.end.is_some() {
            break;
        }
        let at = rig.machine.poll_timeout();
        delays.push(at.map_or(0, |at| (at - rig.now).as_millis()));
        if let Some(at) = at {
            rig.now = at;
            rig.time_out();
        }
    }
    delays
}

fn by_itself(rig: &mut Rig, id: &str) -> String {
    rig.fail(id, Fault::Own)
}

fn in_its_start(rig: &mut Rig, id: &str) -> String {
    rig.exit(id, crash())
}

#[test]
fn quick_failures_back_off_and_end_the_supervisor_after_a_minute() {
    let mut rig = begun();
    let began = rig.now;
    let delays = delays(&mut rig, "b", Duration::ZERO, by_itself);
    assert_eq!(delays[..8], [0, 100, 200, 400, 800, 1_600, 3_200, 5_000]);
    assert_eq!(rig.now - began, Duration::from_millis(61_300));
    assert!(rig.end.is_some());
}

#[test]
fn slower_failures_are_restarted_at_once_and_forever() {
    let mut rig = begun();
    assert_eq!(delays(&mut rig, "b", SECOND, by_itself), [0; 3_600]);
}

#[test]
fn bad_messages_never_count() {
    let mut rig = begun();
    let by_message = |rig: &mut Rig, id: &str| rig.fail(id, Fault::Message);
    assert_eq!(delays(&mut rig, "b", SECOND / 2, by_message), [0; 7_200]);
}

#[test]
fn a_bad_message_that_follows_each_start_at_once_makes_no_hot_loop() {
    let mut rig = begun();
    for _ in 0..100 {
        assert_eq!(rig.fail("b", Fault::Message), "+b");
    }
    assert_eq!(rig.fail("b", Fault::InheritedMessage), "+b");
    assert_eq!(rig.fail("b", Fault::Message), "");
    assert_eq!(rig.machine.poll_timeout(), Some(rig.now + SECOND / 100));
}

#[test]
fn a_child_that_has_never_been_ready_has_three_restarts_without_a_delay() {
    let mut rig = begun();
    assert_eq!(delays(&mut rig, "b", SECOND / 2, in_its_start), [0; 3]);
}

#[test]
fn a_run_of_5_s_shows_that_a_child_works_even_if_a_sibling_ends_it() {
    let mut rig = Rig::begun(Strategy::OneForAll, ["a", "b", "c"].map(spec));
    rig.now += 5 * SECOND;
    rig.fail("a", Fault::Message);
    assert!(delays(&mut rig, "b", Duration::ZERO, in_its_start).len() > 15);
}

#[test]
fn an_earlier_streak_does_not_count_after_a_good_run() {
    let mut rig = Rig::begun(Strategy::OneForAll, ["a", "b", "c"].map(spec));
    by_itself(&mut rig, "b");
    rig.now += 100 * SECOND;
    rig.fail("a", Fault::Message);
    assert_eq!(
        delays(&mut rig, "b", Duration::ZERO, by_itself)[..2],
        [0, 100]
    );
}

#[test]
fn a_child_that_takes_over_a_name_backs_off_although_it_has_never_run() {
    let mut rig = Rig::new(Strategy::OneForOne);
    rig.taken.insert("a");
    assert_eq!(rig.put(Input::Begin(vec![spec("a")])), "~a =a");
    rig.taken.clear();
    rig.put(Input::NameReleased("a".into()));
    assert_eq!(rig.time_out(), "+a");
    assert!(delays(&mut rig, "a", Duration::ZERO, in_its_start).len() > 15);
}

#[test]
fn a_dynamic_supervisor_backs_off_and_never_gives_up() {
    let mut rig = Rig::with(Rules {
        kind: SupervisorKind::Dynamic { children_max: 1 },
        ..Rules::default()
    });
    rig.put(Input::StartChild(spec("a")));
    let delays = delays(&mut rig, "a.0", Duration::ZERO, in_its_start);
    assert_eq!((delays.len(), delays.last()), (726, Some(&5_000)));
    assert_eq!(rig.end, None);
}

#[test]
fn calls_are_refused_while_a_child_or_its_sibling_backs_off() {
    let mut rig = Rig::begun(Strategy::RestForOne, ["a", "b", "c"].map(spec));
    rig.has_mail = true;
    rig.broken.insert("b");
    assert_eq!(by_itself(&mut rig, "b"), "-c> !b #b #c");
}

#[test]
fn with_its_own_limit_a_supervisor_counts_a_backlog_of_bad_messages_once() {
    let mut rig = Rig::with(Rules {
        intensity: Intensity::new(1, 60 * SECOND),
        restart_delay: RestartDelay {
            first: SECOND,
            max: SECOND,
        },
        has_own_limit: true,
        ..Rules::default()
    });
    rig.put(Input::Begin(vec![spec("a")]));
    assert_eq!(rig.fail("a", Fault::Message), "");
    rig.now += SECOND;
    assert_eq!(rig.time_out(), "+a");
    for _ in 0..10 {
        assert_eq!(rig.fail("a", Fault::InheritedMessage), "+a");
    }
    rig.fail("a", Fault::Message);
    rig.now += SECOND;
    rig.time_out();
    assert!(rig.end.is_some());
}
