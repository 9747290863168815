//! Histories that the checker must reject, and similar ones that it must accept.

use noex::CallError::{NoHost, Timeout};
use test_servers::ledger_checker::{Violation, check};
use test_servers::ledger_history::Event::{
    Answered, Crashed, Ended, Failed, Handled, Recovered, Sent, Started,
};
use test_servers::ledger_history::{Event, Key, Message, State};

const KEY: Key = 7;
const ONE: Message = Message {
    key: KEY,
    sender: (0, 0),
    via: None,
    number: 1,
};
const TWO: Message = Message { number: 2, ..ONE };

fn state(messages: &[Message]) -> State {
    let messages = messages.iter().copied();
    messages.fold(State::default(), State::after)
}

/// Checks these events, after node 1 has handled the message `ONE`.
fn violation(events: &[Event]) -> Option<Violation> {
    let started = Started(KEY, 1, state(&[]));
    let first = [Sent(ONE), started, Handled(ONE, 1, state(&[ONE]))];
    check(&[&first, events].concat()).err().map(|it| it.0)
}

fn other_crash() -> Event {
    Crashed(9, Vec::new())
}

#[test]
fn an_answer_must_come_from_the_handler() {
    assert_eq!(violation(&[Answered(ONE, state(&[ONE]))]), None);
    let wrong = [Answered(ONE, state(&[TWO]))];
    assert_eq!(violation(&wrong), Some(Violation::WrongAnswer));
}

#[test]
fn a_refused_message_must_not_be_handled_before_or_after_its_error() {
    assert_eq!(violation(&[other_crash(), Failed(ONE, Timeout)]), None);
    let before = [other_crash(), Failed(ONE, NoHost)];
    assert_eq!(violation(&before), Some(Violation::UntrueError));
    let handled = Handled(TWO, 1, state(&[ONE, TWO]));
    let after = [other_crash(), Sent(TWO), Failed(TWO, NoHost), handled];
    assert_eq!(violation(&after), Some(Violation::UntrueError));
}

#[test]
fn only_sent_messages_may_be_handled_once_and_in_order() {
    let handled = |message| Handled(message, 1, state(&[ONE, message]));
    assert_eq!(violation(&[Sent(TWO), handled(TWO)]), None);
    assert_eq!(violation(&[handled(TWO)]), Some(Violation::NeverSent));
    assert_eq!(violation(&[handled(ONE)]), Some(Violation::HandledTwice));
    let zero = Message { number: 0, ..ONE };
    let late = [Sent(zero), handled(zero)];
    assert_eq!(violation(&late), Some(Violation::OutOfOrder));
}

#[test]
fn a_copy_may_only_start_after_the_last_one_has_ended() {
    let next = || Started(KEY, 2, state(&[ONE]));
    assert_eq!(violation(&[Ended(KEY, 1), next()]), None);
    assert_eq!(violation(&[next()]), Some(Violation::TwoCopies));
    let elsewhere = [Sent(TWO), Handled(TWO, 2, state(&[ONE, TWO]))];
    assert_eq!(violation(&elsewhere), Some(Violation::TwoCopies));
}

#[test]
fn a_state_may_only_be_lost_with_a_node_that_had_it_or_was_receiving_it() {
    let after = |crash, next| violation(&[Ended(KEY, 1), crash, Started(KEY, 2, state(next))]);
    assert_eq!(after(Crashed(1, Vec::new()), &[]), None);
    assert_eq!(after(Crashed(3, vec![KEY]), &[]), None);
    let lost = Some(Violation::StateLost);
    assert_eq!(after(other_crash(), &[]), lost);
    assert_eq!(after(Crashed(1, Vec::new()), &[TWO]), lost);
}

#[test]
fn a_message_may_only_fail_or_be_lost_during_a_crash() {
    assert_eq!(violation(&[other_crash(), Sent(TWO), Recovered]), None);
    let lost = [other_crash(), Recovered, Sent(TWO), Recovered];
    assert_eq!(violation(&lost), Some(Violation::MessageLost));
    let failed = [Failed(ONE, Timeout), other_crash()];
    assert_eq!(violation(&failed), Some(Violation::MessageFailed));
}
