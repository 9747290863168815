//! The checker notices each kind of violation, and allows what the promise allows.

use noex::prelude::*;

use crate::checker::{Violation, check_key};
use crate::history::{Event, Id, Kind};

const ENDED: Event = Event::Ended {
    is_node_stopping: false,
};
const ENDED_BY_STOP: Event = Event::Ended {
    is_node_stopping: true,
};
const FINISHED: Event = Event::Finished { count: 1 };

const fn cast(id: Id) -> Event {
    Event::Cast { id, sender: 0 }
}

const fn called(id: Id) -> Event {
    Event::Called { id, sender: 0 }
}

const fn began(id: Id, count: u64) -> Event {
    Event::Began { id, count }
}

const fn started(life: Id) -> Event {
    let node = String::new();
    Event::Started { life, node }
}

fn violation(events: &[Event]) -> Option<Violation> {
    check_key(Kind::Movable, events).err()
}

/// Returns the kinds for which the next life may find `count`, after a life has counted to 1 and
/// has ended with `end`.
fn kinds_that_may_find(count: u64, end: &[Event]) -> Vec<Kind> {
    let before = [cast(1), started(7), began(1, 0), FINISHED];
    let after = [cast(3), started(8), began(3, count)];
    let events = [&before, end, &after].concat();
    let kinds = [Kind::Plain, Kind::Movable, Kind::Durable, Kind::Child].into_iter();
    kinds
        .filter(|kind| check_key(*kind, &events).is_ok())
        .collect()
}

#[test]
fn a_cast_must_be_accepted_and_handled_once() {
    assert_eq!(violation(&[cast(1), began(1, 0)]), None);
    assert_eq!(violation(&[cast(1)]), Some(Violation::CastLost(1)));
    let twice = [cast(1), began(1, 0), FINISHED, began(1, 1)];
    assert_eq!(violation(&twice), Some(Violation::HandledTwice(1)));
    let refused = Violation::CastRefused("no".into());
    assert_eq!(violation(&[Event::Refused("no".into())]), Some(refused));
}

#[test]
fn only_the_messages_of_one_sender_must_keep_their_order() {
    let with = |second| violation(&[cast(1), second, began(2, 0), FINISHED, began(1, 1)]);
    assert_eq!(with(called(2)), Some(Violation::Overtaken { id: 1, by: 2 }));
    assert_eq!(with(Event::Cast { id: 2, sender: 9 }), None);
}

#[test]
fn the_result_of_a_call_must_match_what_was_handled() {
    let unhandled = Some(Violation::AnsweredWithoutHandler(1));
    assert_eq!(violation(&[called(1), Event::Answered(1)]), unhandled);
    for (error, expected) in [
        (CallError::NoHost, Some(Violation::HandledDespiteError(1))),
        (CallError::Timeout, None),
    ] {
        let failed = || Event::Failed(1, error.clone());
        assert_eq!(violation(&[called(1), failed(), began(1, 0)]), expected);
        assert_eq!(violation(&[called(1), began(1, 0), failed()]), expected);
    }
}

#[test]
fn a_panic_may_only_fail_its_own_call() {
    let exited = CallError::Exited(ExitReason::Killed);
    let with = |id| {
        let failed = Event::Failed(id, exited.clone());
        violation(&[called(1), called(2), began(1, 0), Event::Doomed, failed])
    };
    assert_eq!(with(1), None);
    assert_eq!(with(2), Some(Violation::CallLost(2, exited.clone())));
}

#[test]
fn a_state_is_only_lost_in_a_panic_or_if_it_can_not_move() {
    use Kind::{Child, Durable, Movable, Plain};
    let panic = [cast(2), began(2, 1), Event::Doomed, ENDED];
    assert_eq!(kinds_that_may_find(0, &[ENDED]), []);
    assert_eq!(kinds_that_may_find(0, &[ENDED_BY_STOP]), [Plain]);
    assert_eq!(kinds_that_may_find(0, &panic), [Plain, Movable, Child]);
    assert_eq!(kinds_that_may_find(1, &panic), [Durable]);
    assert_eq!(kinds_that_may_find(2, &panic), []);
}

#[test]
fn a_life_must_end_between_handlers_and_before_the_next_one() {
    assert_eq!(violation(&[started(1), ENDED, started(2)]), None);
    let two = [started(1), started(2)];
    assert_eq!(violation(&two), Some(Violation::TwoLives(2)));
    let killed = [cast(1), began(1, 0), ENDED_BY_STOP];
    assert_eq!(violation(&killed), Some(Violation::KilledInHandler(1)));
}
