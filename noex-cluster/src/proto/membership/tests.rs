//! Tests that feed single inputs to one machine. `tests/sim` tests clusters.

use std::collections::BTreeSet;
use std::iter;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use noex_core::{Creation, NodeDownReason, NodeId, Peer};

use super::dialling::WANTED_DIALS_MAX;
use super::fixtures::{KEY, life, next_life, own, peer, record};
use super::message::{Cause, Life, RECORDS_MAX, State, Update, Vote};
use super::{DialFailure, DialId, Endpoint, Input, Machine, Message, OBSERVERS, Output, SessionId};
use super::{Notice, Stream, Via};
use crate::proto::wire::Refusal;
use crate::sim::RULES;

/// The session between node 0, which is tested, and node 1.
const SESSION: SessionId = SessionId(0);

const CLOSED: Input = Input::Closed {
    session: SESSION,
    stream: Stream::Control,
};

/// A message from node 1 with the records of these nodes.
fn records(nodes: Range<u16>) -> Input {
    received(Message::State(State {
        records: nodes.map(|node| record(node, 0)).collect(),
        is_request: false,
    }))
}

fn gossip(update: Update) -> Input {
    received(Message::Updates(Arc::new(vec![update])))
}

/// A message from node 1.
const fn received(message: Message) -> Input {
    let session = SESSION;
    Input::Message { session, message }
}

/// A message to node 1.
const fn reply(message: Message) -> Output {
    let session = SESSION;
    Output::Send { session, message }
}

/// The machine of node 0, which has had a session with node 1 for a while. It has just received the
/// records of the other nodes, which are not simulated and never answer.
fn machine(size: u16) -> (Machine, Instant) {
    let mut now = tokio::time::Instant::now().into_std();
    let mut machine = Machine::new(own(), RULES, Vec::new(), 0, now);
    open(&mut machine, SESSION, peer(1), KEY, now).unwrap();
    now = advance(&mut machine, now, Duration::from_secs(3));
    for first in (2..size).step_by(RECORDS_MAX) {
        let end = size.min(first + u16::try_from(RECORDS_MAX).unwrap());
        machine.handle_input(records(first..end), now);
    }
    (machine, now)
}

/// Advances the time while node 1 keeps sending data. Drops the outputs.
fn advance(machine: &mut Machine, mut now: Instant, by: Duration) -> Instant {
    let end = now + by;
    while now < end {
        now += Duration::from_millis(100);
        machine.handle_input(Input::Heard { session: SESSION }, now);
        machine.handle_timeout(now);
        outputs(machine);
    }
    now
}

fn outputs(machine: &mut Machine) -> Vec<Output> {
    iter::from_fn(|| machine.poll_output()).collect()
}

/// Returns the dials that the machine has begun. Drops the other outputs.
fn dials(machine: &mut Machine) -> Vec<(DialId, Endpoint)> {
    let dial = |output| match output {
        Output::Dial { dial, to } => Some((dial, to)),
        _ => None,
    };
    outputs(machine).into_iter().filter_map(dial).collect()
}

fn is_told_down(machine: &mut Machine) -> bool {
    let is_down = |output: &Output| matches!(output, Output::PeerDown { .. });
    outputs(machine).iter().any(is_down)
}

/// Asks the machine for a session.
fn ask(
    machine: &mut Machine,
    session: SessionId,
    peer: Peer,
    key: [u8; 32],
    now: Instant,
) -> Result<(), Refusal> {
    machine.handle_input(Input::Asked { session, peer, key }, now);
    let answer = |output| match output {
        Output::Answer { answer, .. } => Some(answer),
        _ => None,
    };
    outputs(machine).into_iter().find_map(answer).unwrap()
}

/// Asks the machine for a session, and opens it.
fn open(
    machine: &mut Machine,
    session: SessionId,
    peer: Peer,
    key: [u8; 32],
    now: Instant,
) -> Result<(), Refusal> {
    ask(machine, session, peer.clone(), key, now)?;
    let incarnation = 0;
    let via = Via::Accept;
    machine.handle_input(
        Input::SessionOpened {
            session,
            peer,
            key,
            incarnation,
            via,
        },
        now,
    );
    Ok(())
}

#[test]
fn a_member_that_refuses_sessions_permanently_is_down() {
    let (mut machine, now) = machine(2);
    machine.handle_input(CLOSED, now);
    let (dial, _) = dials(&mut machine)[0];
    let how = DialFailure::Declined(Refusal::WrongKey);
    machine.handle_input(Input::DialFailed { dial, how }, now);
    assert!(is_told_down(&mut machine));
}

#[test]
fn a_member_that_said_goodbye_is_down_after_its_lane_was_read_to_the_end() {
    let (mut machine, now) = machine(2);
    machine.handle_input(Input::Goodbye { session: SESSION }, now);
    machine.handle_timeout(now + Duration::from_secs(1));
    assert!(!is_told_down(&mut machine));
    machine.handle_input(Input::LaneEnded { session: SESSION }, now);
    assert!(is_told_down(&mut machine));
}

#[test]
fn a_member_that_answers_dials_but_opens_no_session_is_down_in_time() {
    let (mut machine, mut now) = machine(2);
    machine.handle_input(CLOSED, now);
    let end = now + 2 * RULES.detection_time();
    let mut is_down = false;
    while !is_down {
        now += Duration::from_millis(100);
        assert!(now < end);
        machine.handle_timeout(now);
        while let Some(output) = machine.poll_output() {
            if let Output::Dial { dial, .. } = output {
                let peer = peer(1);
                let key = KEY;
                let how = DialFailure::Lost;
                machine.handle_input(Input::Identified { dial, peer, key }, now);
                machine.handle_input(Input::DialFailed { dial, how }, now);
            }
            is_down |= matches!(output, Output::PeerDown { .. });
        }
    }
}

#[test]
fn excess_records_in_a_message_are_ignored() {
    let (mut machine, now) = machine(2);
    machine.handle_input(records(2..202), now);
    assert_eq!(machine.member_count(), 1 + RECORDS_MAX);
}

#[test]
fn a_vote_of_any_age_is_forwarded_after_its_suspect_was_confirmed_to_be_alive() {
    let (mut machine, mut now) = machine(40);
    let suspect = Life {
        creation: peer(2).creation,
        incarnation: 0,
    };
    let vote = Vote {
        suspect,
        voter: peer(3).creation,
        age: Duration::MAX,
        cause: Cause::Silent,
    };
    let second = SessionId(1);
    machine.handle_input(gossip(Update::Heard(suspect)), now);
    now = advance(&mut machine, now, RULES.ping_timeout());
    open(&mut machine, second, peer(4), KEY, now).unwrap();
    machine.handle_input(gossip(Update::Vote(vote)), now);
    machine.handle_timeout(now + RULES.heartbeat_interval / 2);
    let is_vote =
        |update: &Update| matches!(update, Update::Vote(sent) if sent.voter == vote.voter);
    let has_vote = |output: &Output| match output {
        Output::Send {
            session,
            message: Message::Updates(updates),
        } => *session == second && updates.iter().any(is_vote),
        _ => false,
    };
    assert!(outputs(&mut machine).iter().any(has_vote));
}

#[test]
fn a_ping_is_answered() {
    let (mut machine, now) = machine(2);
    machine.handle_input(received(Message::Ping), now);
    assert!(outputs(&mut machine).contains(&reply(Message::Pong)));
}

#[test]
fn an_indirect_ping_is_acknowledged_when_the_member_answers_a_ping() {
    let (mut machine, mut now) = machine(3);
    let session = SessionId(1);
    let about = peer(2).creation;
    open(&mut machine, session, peer(2), KEY, now).unwrap();
    now = advance(&mut machine, now, 2 * RULES.heartbeat_interval);
    let ack = reply(Message::IndirectAck { about });

    machine.handle_input(received(Message::IndirectPing { about }), now);
    let message = Message::Ping;
    assert_eq!(outputs(&mut machine), [Output::Send { session, message }]);
    let message = Message::Pong;
    machine.handle_input(Input::Message { session, message }, now);
    assert_eq!(outputs(&mut machine), [ack]);
}

#[test]
fn an_indirect_ping_is_acknowledged_when_the_member_answers_a_probe() {
    let (mut machine, now) = machine(3);
    let about = peer(2).creation;
    machine.handle_input(received(Message::IndirectPing { about }), now);
    let (dial, _) = dials(&mut machine)[0];
    let peer = peer(2);
    let key = KEY;
    machine.handle_input(Input::Identified { dial, peer, key }, now);
    assert!(outputs(&mut machine).contains(&reply(Message::IndirectAck { about })));
}

#[test]
fn a_member_that_declines_a_dial_because_it_stops_has_left() {
    let (mut machine, now) = machine(2);
    machine.handle_input(CLOSED, now);
    let (dial, _) = dials(&mut machine)[0];
    let how = DialFailure::Declined(Refusal::Stopping);
    machine.handle_input(Input::DialFailed { dial, how }, now);
    let peer = peer(1);
    let reason = NodeDownReason::GracefulShutdown;
    assert!(outputs(&mut machine).contains(&Output::PeerDown { peer, reason }));
}

#[test]
fn a_pause_and_a_wrong_key_are_reported() {
    let (mut machine, now) = machine(2);
    machine.handle_timeout(now + 2 * RULES.heartbeat_interval);
    assert!(outputs(&mut machine).contains(&Output::Notice(Notice::Paused)));

    let session = SessionId(1);
    let key = [9; 32];
    let asked = Input::Asked {
        session,
        peer: peer(1),
        key,
    };
    machine.handle_input(asked, now + 2 * RULES.heartbeat_interval);
    let notice = Notice::KeyMismatch { peer: peer(1) };
    assert!(outputs(&mut machine).contains(&Output::Notice(notice)));
}

#[test]
fn a_key_from_gossip_does_not_keep_out_a_node_that_proves_another_one() {
    let (mut machine, now) = machine(3);
    let proved = [9; 32];
    let [first, second] = [1, 2].map(SessionId);
    assert_eq!(open(&mut machine, first, peer(2), proved, now), Ok(()));
    let is_closed = |output: &Output| matches!(output, Output::CloseSession { .. });
    assert!(!outputs(&mut machine).iter().any(is_closed));
    // From now on, only the key with which the node has authenticated is accepted.
    let answer = ask(&mut machine, second, peer(2), KEY, now);
    assert_eq!(answer, Err(Refusal::WrongKey));
}

#[test]
fn contract_c45_the_next_life_of_a_disconnected_member_is_accepted_at_once() {
    let (mut machine, mut now) = machine(40);
    now = advance(&mut machine, now, Duration::from_millis(200));
    let is_accepted = |machine: &mut Machine, node: &NodeId| {
        let next = Peer::new(node.clone(), Creation::from_bits(1_000));
        ask(machine, SessionId(1), next, KEY, now).is_ok()
    };
    // Find a member whose next life (run) is refused. For neighbours it is accepted, because this
    // node would have a session with the previous life if that were still running.
    let mut nodes = (2..40).map(|index| peer(index).id);
    let node = nodes.find(|node| !is_accepted(&mut machine, node)).unwrap();
    machine.handle_input(Input::Disconnect { node: node.clone() }, now);
    assert!(is_accepted(&mut machine, &node));
}

#[test]
fn a_program_that_sends_to_all_members_at_once_has_a_limited_number_of_dials() {
    let (mut machine, start) = machine(360);
    for index in 2..360 {
        let peer = peer(index).creation;
        machine.handle_input(Input::Wanted { peer }, start);
    }
    let mut dialled = BTreeSet::new();
    let mut now = start;
    while dialled.len() < 358 {
        assert!(machine.dial_count() <= WANTED_DIALS_MAX + 2 * OBSERVERS);
        while let Some(output) = machine.poll_output() {
            if let Output::Dial { dial, to } = output {
                dialled.insert(to);
                let how = DialFailure::NoAnswer;
                machine.handle_input(Input::DialFailed { dial, how }, now);
            }
        }
        now += Duration::from_millis(200);
        let count = dialled.len();
        assert!(now < start + Duration::from_secs(2), "{count} were dialled");
        machine.handle_timeout(now);
    }
}

#[test]
fn a_postponed_seed_is_not_dialled_while_a_session_with_another_one_opens() {
    let mut now = tokio::time::Instant::now().into_std();
    let mut machine = Machine::new(own(), RULES, vec![None], 0, now);
    let [met, postponed] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let addresses = vec![met, postponed];
    machine.handle_input(Input::Resolved { seed: 0, addresses }, now);
    machine.handle_timeout(now);
    let answered = dials(&mut machine).into_iter().map(|(dial, _)| dial);
    let answered: Vec<DialId> = answered.collect();
    for (index, dial) in (1..).zip(answered.iter().copied()) {
        let peer = peer(index);
        let key = KEY;
        machine.handle_input(Input::Identified { dial, peer, key }, now);
    }
    // The first seed is slow to open the session.
    for _ in 0..50 {
        now += Duration::from_millis(100);
        machine.handle_timeout(now);
        assert_eq!(dials(&mut machine), []);
    }
    let dial = answered[0];
    let how = DialFailure::Lost;
    machine.handle_input(Input::DialFailed { dial, how }, now);
    machine.handle_timeout(now + Duration::from_millis(200));
    let is_dialled = |(_, to): &(DialId, Endpoint)| *to == Endpoint::Address(postponed);
    assert!(dials(&mut machine).iter().any(is_dialled));
}

#[test]
fn a_seed_that_has_led_to_the_cluster_is_only_redialled_even_after_a_failure() {
    let mut now = tokio::time::Instant::now().into_std();
    let mut machine = Machine::new(own(), RULES, vec![None], 0, now);
    let balancer = SocketAddr::from(([127, 0, 0, 2], 1));
    let addresses = vec![balancer];
    machine.handle_input(Input::Resolved { seed: 0, addresses }, now);
    open(&mut machine, SESSION, peer(1), KEY, now).unwrap();

    // The balancer chooses the member, a dead host, this node, and two more dead hosts.
    let answers = [Some(peer(1)), None, Some(peer(0)), None, None];
    let deadline = now + Duration::from_mins(5);
    for (index, answer) in answers.into_iter().enumerate() {
        let (dial, to) = loop {
            assert!(now < deadline, "dial {index} is missing");
            now += Duration::from_millis(100);
            machine.handle_input(Input::Heard { session: SESSION }, now);
            machine.handle_timeout(now);
            if let Some(dial) = dials(&mut machine).pop() {
                break dial;
            }
        };
        let expected = match index {
            0 => Endpoint::Address(balancer),
            _ => Endpoint::Redial(balancer),
        };
        assert_eq!(to, expected, "dial {index}");
        let key = KEY;
        let how = DialFailure::Lost;
        let input = match answer {
            Some(peer) => Input::Identified { dial, peer, key },
            None => Input::DialFailed { dial, how },
        };
        machine.handle_input(input, now);
    }
}

#[test]
fn a_node_that_learns_of_many_members_dials_only_its_neighbours() {
    let (mut machine, mut now) = machine(120);
    now += Duration::from_secs(2);
    machine.handle_timeout(now);
    assert!((1..=2 * OBSERVERS).contains(&machine.dial_count()));
    let next = machine.poll_timeout().unwrap();
    assert!(next > now, "it waits before it tries again");
}

#[test]
fn a_seed_is_dialled_again_after_a_disconnect_has_cancelled_its_dial() {
    let now = tokio::time::Instant::now().into_std();
    let mut machine = Machine::new(own(), RULES, vec![None], 0, now);
    machine.add_known_members(&[record(1, 0)], now);
    let seed = SocketAddr::from(([127, 0, 0, 1], 1));
    let addresses = vec![seed];
    machine.handle_input(Input::Resolved { seed: 0, addresses }, now);
    let dial_to_seed = |machine: &mut Machine, now| {
        machine.handle_timeout(now);
        let mut dials = dials(machine).into_iter();
        let (dial, _) = dials.find(|(_, to)| *to == Endpoint::Address(seed))?;
        Some(dial)
    };
    let dial = dial_to_seed(&mut machine, now).unwrap();
    machine.handle_input(
        Input::Identified {
            dial,
            peer: peer(1),
            key: KEY,
        },
        now,
    );
    machine.handle_input(Input::Disconnect { node: peer(1).id }, now);
    // A seed's address is not dialled while its node is up, so make node 1 leave.
    open(&mut machine, SESSION, peer(2), KEY, now).unwrap();
    machine.handle_input(gossip(Update::Left(life(1))), now);
    assert!(dial_to_seed(&mut machine, now + RULES.backoff.max).is_some());
}

#[test]
fn a_life_that_a_new_session_replaces_leaves_no_trace_in_the_view() {
    let view_after = |input| {
        let (mut machine, mut now) = machine(2);
        machine.handle_input(input, now);
        now += 2 * RULES.heartbeat_interval;
        let session = SessionId(1);
        let peer = next_life(1, 9).identity.peer.clone();
        ask(&mut machine, session, peer.clone(), KEY, now).unwrap();
        let opened = Input::SessionOpened {
            session,
            peer,
            key: KEY,
            incarnation: 9,
            via: Via::Accept,
        };
        machine.handle_input(opened, now);
        machine.handle_timeout(now);
        let view = |output| match output {
            Output::Send {
                message: Message::Digest(digest),
                ..
            } => Some(digest.view),
            _ => None,
        };
        outputs(&mut machine).into_iter().find_map(view).unwrap()
    };
    let expected = view_after(CLOSED);
    assert_eq!(view_after(gossip(Update::Up(next_life(1, 5)))), expected);
    assert_eq!(view_after(Input::Goodbye { session: SESSION }), expected);
}

#[test]
fn a_member_that_refutes_a_report_stays_up() {
    let (mut machine, now) = machine(3);
    machine.handle_input(gossip(Update::Down(life(2))), now);
    machine.handle_input(gossip(Update::Up(record(2, 1))), now);
    machine.handle_timeout(now + RULES.heartbeat_interval);
    assert!(!is_told_down(&mut machine));
}

#[test]
fn a_new_session_starts_with_the_open_votes() {
    let (mut machine, now) = machine(5);
    let vote = Update::Vote(Vote {
        suspect: life(2),
        voter: peer(1).creation,
        age: RULES.age_max(),
        cause: Cause::Silent,
    });
    machine.handle_input(gossip(vote.clone()), now);
    let session = SessionId(1);
    let message = Message::Updates(Arc::new(vec![vote]));
    open(&mut machine, session, peer(3), KEY, now).unwrap();
    assert!(outputs(&mut machine).contains(&Output::Send { session, message }));
}

#[test]
fn a_late_refutation_does_not_bring_back_a_member_that_has_left() {
    let (mut machine, now) = machine(3);
    let refutation = record(2, 1);
    machine.handle_input(gossip(Update::Left(refutation.life())), now);
    assert!(is_told_down(&mut machine));
    machine.handle_input(gossip(Update::Up(refutation)), now);
    let is_up = |output: &Output| matches!(output, Output::PeerUp { .. });
    assert!(!outputs(&mut machine).iter().any(is_up));
}

#[test]
fn a_refutation_that_arrived_during_a_short_pause_is_read_before_the_verdict() {
    for is_refuted in [false, true] {
        let (mut machine, now) = machine(9);
        let vote = |voter| {
            gossip(Update::Vote(Vote {
                suspect: life(2),
                voter: peer(voter).creation,
                age: RULES.detection_time() - Duration::from_millis(100),
                cause: Cause::Silent,
            }))
        };
        for voter in 3..6 {
            machine.handle_input(vote(voter), now);
        }
        let resumed_at = now + Duration::from_millis(200);
        machine.handle_input(vote(6), resumed_at);
        if is_refuted {
            machine.handle_input(gossip(Update::Up(record(2, 1))), resumed_at);
        }
        machine.handle_timeout(resumed_at);
        assert_eq!(is_told_down(&mut machine), !is_refuted);
    }
}

#[test]
fn contract_c78_an_introduction_opens_a_session_only_with_the_run_that_it_names() {
    let (mut machine, now) = machine(2);
    let restarted = next_life(7, 1).identity.peer.clone();
    for (found, is_asked) in [(restarted, false), (peer(8), false), (peer(7), true)] {
        machine.handle_input(Input::Introduce { peer: peer(7) }, now);
        machine.handle_input(Input::Introduce { peer: peer(7) }, now);
        let [(dial, to)] = <[_; 1]>::try_from(dials(&mut machine)).unwrap();
        assert_eq!(to, Endpoint::Node(peer(7).id));
        let identified = Input::Identified {
            dial,
            peer: found,
            key: KEY,
        };
        machine.handle_input(identified, now);
        let proceed = Output::Proceed { dial };
        assert_eq!(outputs(&mut machine).contains(&proceed), is_asked);
    }
}

#[test]
fn an_introduction_does_not_undo_a_disconnect() {
    let (mut machine, now) = machine(2);
    machine.handle_input(Input::Disconnect { node: peer(1).id }, now);
    machine.handle_input(Input::Introduce { peer: peer(1) }, now);
    assert_eq!(dials(&mut machine), []);
}
