//! Children with a cluster-wide name that another process owns.

use std::time::Duration;

use noex_core::ExitReason;
use noex_gen_server::StartError;

use super::rig::{Rig, crash, holder, spec};
use crate::intensity::Intensity;
use crate::supervisor::children::ChildState;
use crate::supervisor::error::Answer;
use crate::supervisor::machine::{Input, Rules};
use crate::{Restart, RestartDelay, Strategy};

/// Returns a supervisor with three children: `a` and `c` run, and `b` waits for its name. No
/// restarts are allowed.
fn standing_by(strategy: Strategy) -> Rig {
    let mut rig = Rig::with(Rules {
        strategy,
        intensity: Intensity::new(0, Duration::from_secs(5)),
        has_own_limit: true,
        ..Rules::default()
    });
    rig.taken.insert("b");
    let specs = ["a", "b", "c"].map(spec).into();
    assert_eq!(rig.put(Input::Begin(specs)), "+a ~b =b +c");
    assert_eq!(rig.state("b"), Some(ChildState::Standby));
    rig
}

#[test]
fn a_child_stands_by_while_its_name_is_taken_and_then_starts_alone() {
    for strategy in [
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
    ] {
        let mut rig = standing_by(strategy);
        assert_eq!(rig.machine.poll_timeout(), None);
        // Another process has taken the name before `b` could start.
        assert_eq!(rig.put(Input::NameReleased("b".into())), "");
        assert_eq!(rig.time_out(), "~b =b");
        rig.taken.clear();
        assert_eq!(rig.put(Input::NameReleased("b".into())), "");
        assert_eq!(rig.time_out(), "+b");
        assert_eq!(rig.machine.poll_timeout(), None);
    }
}

#[test]
fn a_child_that_loses_its_name_stands_by_without_a_restart() {
    for strategy in [
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
    ] {
        let mut rig = standing_by(strategy);
        rig.taken.insert("a");
        assert_eq!(rig.exit("a", ExitReason::NameConflict(holder())), "");
        assert_eq!(rig.state("a"), Some(ChildState::Standby));
        assert_eq!(rig.time_out(), "~a =a");
        assert_eq!(rig.end, None);
    }
}

#[test]
fn a_child_that_loses_its_name_during_its_start_stands_by() {
    let mut rig = standing_by(Strategy::OneForOne);
    rig.put(Input::NameReleased("b".into()));
    rig.machine.handle_timeout(rig.now);
    assert!(rig.machine.poll_output().is_some());
    let lost = StartError::Init(ExitReason::NameConflict(holder()));
    assert_eq!(rig.put(Input::StartFailed(lost)), "");
    assert_eq!(rig.state("b"), Some(ChildState::Standby));
    assert_eq!(rig.time_out(), "~b =b");
}

#[test]
fn a_child_that_stands_by_is_not_started_with_the_others() {
    let mut rig = Rig::new(Strategy::OneForAll);
    rig.taken.insert("b");
    let specs = ["a", "b", "c"].map(spec).into();
    assert_eq!(rig.put(Input::Begin(specs)), "+a ~b =b +c");
    assert_eq!(rig.exit("a", crash()), "-c +a +c");
    assert_eq!(rig.state("b"), Some(ChildState::Standby));
    assert_eq!(rig.put(Input::Shutdown), "-c -a");
}

#[test]
fn a_restart_that_finds_the_name_taken_is_the_last_one() {
    let mut rig = Rig::begun(Strategy::OneForAll, ["a", "b", "c"].map(spec));
    rig.taken.insert("a");
    assert_eq!(rig.exit("a", crash()), "-c -b ~a =a +b +c");
    assert_eq!(rig.state("a"), Some(ChildState::Standby));
    assert_eq!(rig.machine.poll_timeout(), None);
}

#[test]
fn a_child_that_stands_by_has_no_pending_restart() {
    let second = Duration::from_secs(1);
    let mut rig = Rig::with(Rules {
        strategy: Strategy::OneForAll,
        has_own_limit: true,
        restart_delay: RestartDelay {
            first: second,
            max: second,
        },
        ..Rules::default()
    });
    let specs = ["a", "b"].map(spec).into();
    assert_eq!(rig.put(Input::Begin(specs)), "+a +b");
    for id in ["a", "b"] {
        assert_eq!(rig.exit(id, crash()), "");
    }
    rig.taken.insert("b");
    rig.now += second;
    assert_eq!(rig.time_out(), "+a ~b =b");
    assert_eq!(rig.machine.poll_timeout(), None);
}

#[test]
fn a_start_after_a_standby_that_fails_is_followed_by_restarts() {
    let delay = RestartDelay {
        first: Duration::from_secs(2),
        max: Duration::from_secs(10),
    };
    for restart in [Restart::Permanent, Restart::Transient, Restart::Temporary] {
        let mut rig = Rig::with(Rules {
            restart_delay: delay,
            has_own_limit: true,
            ..Rules::default()
        });
        rig.taken.insert("a");
        let specs = vec![spec("a").restart(restart)];
        assert_eq!(rig.put(Input::Begin(specs)), "~a =a");
        rig.taken.clear();
        rig.broken.insert("a");
        rig.put(Input::NameReleased("a".into()));
        assert_eq!(rig.time_out(), "!a");
        if restart == Restart::Temporary {
            assert_eq!(rig.state("a"), None);
            continue;
        }
        assert_eq!(rig.state("a"), Some(ChildState::Restarting));
        assert_eq!(rig.machine.poll_timeout(), Some(rig.now + delay.first));
    }
}

#[test]
fn a_child_that_stands_by_can_be_terminated() {
    let mut rig = standing_by(Strategy::OneForOne);
    assert_eq!(rig.request(Input::StartChild(spec("b"))).1, Answer::Present);
    for ask in [Input::RestartChild, Input::DeleteChild] {
        assert_eq!(rig.request(ask("b".into())).1, Answer::Restarting);
    }
    rig.put(Input::NameReleased("b".into()));
    let stopped = rig.request(Input::TerminateChild("b".into()));
    assert_eq!(stopped, (String::new(), Answer::Done));
    assert_eq!(rig.machine.poll_timeout(), None);
    // If the message that the name is free arrives late, it has no effect.
    assert_eq!(rig.put(Input::NameReleased("b".into())), "");
    assert_eq!(rig.state("b"), Some(ChildState::Stopped));
}

#[test]
fn a_start_by_request_fails_if_the_name_is_taken() {
    let mut rig = standing_by(Strategy::OneForOne);
    let failed = || Answer::Failed(StartError::AlreadyStarted(holder()));
    rig.taken.insert("d");
    let asked = rig.request(Input::StartChild(spec("d")));
    assert_eq!(asked, ("~d".into(), failed()));
    assert_eq!(rig.state("d"), None);
    rig.request(Input::TerminateChild("b".into()));
    let asked = rig.request(Input::RestartChild("b".into()));
    assert_eq!(asked, ("~b".into(), failed()));
    assert_eq!(rig.state("b"), Some(ChildState::Stopped));
}
