//! When a supervisor empties, passes on or closes the mailboxes of its children.

use std::time::Duration;

use noex_core::ExitReason;
use noex_core::process::Fault;

use super::rig::{Rig, crash, spec};
use crate::intensity::Intensity;
use crate::supervisor::machine::{Input, Rules};
use crate::{Restart, RestartDelay, Strategy};

const SECOND: Duration = Duration::from_secs(1);

fn keeping(rules: Rules) -> Rig {
    let mut rig = Rig::with(rules);
    rig.has_mail = true;
    let b = spec("b").restart(Restart::Transient);
    let c = spec("c").restart(Restart::Temporary);
    assert_eq!(rig.put(Input::Begin(vec![spec("a"), b, c])), "+a +b +c");
    rig
}

fn limited_to(restarts: usize) -> Rig {
    keeping(Rules {
        intensity: Intensity::new(restarts, SECOND),
        has_own_limit: true,
        ..Rules::default()
    })
}

#[test]
fn siblings_pass_their_messages_on_unless_they_are_temporary() {
    let mut rig = keeping(Rules {
        strategy: Strategy::OneForAll,
        ..Rules::default()
    });
    assert_eq!(rig.exit("a", crash()), "-c< xc -b> +a +b");
}

#[test]
fn a_mailbox_is_closed_if_no_restart_follows() {
    let mut rig = limited_to(3);
    assert_eq!(rig.exit("b", ExitReason::Normal), "xb");
    assert_eq!(rig.exit("c", crash()), "xc");
    assert_eq!(rig.request(Input::TerminateChild("a".into())).0, "-a< xa");
    rig.broken.insert("a");
    assert_eq!(rig.request(Input::RestartChild("a".into())).0, "!a xa");
}

#[test]
fn a_child_that_stands_by_has_no_mailbox() {
    let mut rig = limited_to(3);
    rig.taken.insert("a");
    assert_eq!(rig.exit("a", crash()), "~a xa =a");
}

#[test]
fn a_supervisor_that_gives_up_first_closes_the_mailbox_of_the_failed_child() {
    assert_eq!(limited_to(0).exit("a", crash()), "xa -c< xc -b< xb");
}

#[test]
fn a_supervisor_that_stops_restarts_children_within_its_limit() {
    let mut rig = limited_to(2);
    rig.slow.insert("b");
    assert_eq!(rig.put(Input::Shutdown), "-c< xc -b…");
    rig.exit("a", crash());
    assert_eq!(rig.time_out(), "+a");
    assert_eq!(rig.put(Input::DrainFailed(crash(), Fault::Own)), "+b -b…");
    rig.exit("a", crash());
    assert_eq!(rig.time_out(), "xa");
    assert_eq!(rig.put(Input::DrainFailed(crash(), Fault::Own)), "xb xa");
    assert_eq!(rig.end, Some(ExitReason::Shutdown));
}

#[test]
fn a_stop_ends_the_restart_delay_of_a_child_that_has_messages() {
    let mut rig = keeping(Rules {
        has_own_limit: true,
        restart_delay: RestartDelay {
            first: SECOND,
            max: SECOND,
        },
        ..Rules::default()
    });
    rig.exit("a", crash());
    rig.exit("b", crash());
    rig.empty.insert("a");
    assert_eq!(rig.put(Input::Shutdown), "-c< xc +b -b< xb xa");
}

#[test]
fn a_mailbox_that_waits_for_a_failing_sibling_is_emptied_by_a_stop_and_closed_with_that_sibling() {
    let failing = || {
        let mut rig = keeping(Rules {
            strategy: Strategy::RestForOne,
            ..Rules::default()
        });
        rig.broken.insert("a");
        assert_eq!(rig.exit("a", crash()), "-c< xc -b> !a");
        rig.empty.insert("a");
        rig
    };
    assert_eq!(failing().put(Input::Shutdown), "+b -b< xb xa");
    let terminate = Input::TerminateChild("a".into());
    assert_eq!(failing().request(terminate).0, "xa xb");
}
