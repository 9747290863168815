//! Tests of the admission of sessions.

use noex_core::Peer;

use super::admission_control::{AdmissionControl, HANDSHAKE_TIMEOUT};
use crate::proto::membership::context::Context;
use crate::proto::membership::fixtures::{KEY, cluster, connect, next_life, outputs, peer, slot};
use crate::proto::membership::input::Via;
use crate::proto::membership::output::{DialId, SessionId};
use crate::proto::membership::tables::Tables;
use crate::proto::wire::Refusal;

fn ask(peer: &Peer, tables: &Tables, cx: &mut Context) -> Result<(), Refusal> {
    AdmissionControl::default().admit(peer, KEY, false, tables, cx)
}

#[test]
fn of_two_crossing_dials_that_of_the_smaller_identity_wins() {
    let (tables, mut cx) = cluster(1);
    let smaller = Peer::new("a@127.0.0.1:1".parse().unwrap(), peer(9).creation);
    let mut cross = |peer| AdmissionControl::default().admit(&peer, KEY, true, &tables, &mut cx);
    assert_eq!(cross(smaller), Ok(()));
    assert_eq!(cross(peer(1)), Err(Refusal::Crossing));
}

#[test]
fn a_dial_that_has_just_won_is_not_replaced() {
    let (mut tables, mut cx) = cluster(2);
    let via = Via::Dial(DialId(1));
    tables.sessions.open(SessionId(1), slot(1), via, cx.now);
    let answer = ask(&peer(1), &tables, &mut cx);
    assert_eq!(answer, Err(Refusal::AlreadyConnected));
    cx.now += HANDSHAKE_TIMEOUT;
    assert_eq!(ask(&peer(1), &tables, &mut cx), Ok(()));
}

#[test]
fn a_dial_of_the_peer_replaces_its_session_unless_that_is_about_to_close() {
    let (mut tables, mut cx) = cluster(2);
    let session = connect(1, &mut tables, &cx);
    assert_eq!(ask(&peer(1), &tables, &mut cx), Ok(()));
    tables
        .sessions
        .begin_idle_close(session, &tables.members, &mut cx);
    let answer = ask(&peer(1), &tables, &mut cx);
    assert_eq!(answer, Err(Refusal::AlreadyConnected));
}

#[test]
fn the_next_life_is_accepted_once_the_previous_one_is_silent() {
    let (mut tables, mut cx) = cluster(2);
    connect(1, &mut tables, &cx);
    let next = &next_life(1, 1).identity.peer;
    assert_eq!(ask(next, &tables, &mut cx), Err(Refusal::NameTaken));
    cx.now += 2 * cx.rules.heartbeat_interval;
    assert_eq!(ask(next, &tables, &mut cx), Ok(()));
}

#[test]
fn a_refusal_as_a_duplicate_is_reported_once_if_it_lasts() {
    let (tables, mut cx) = cluster(1);
    let mut admission = AdmissionControl::default();
    for notices in [0, 0, 1, 0] {
        admission.refused_as_duplicate(peer(1).creation, &tables, &mut cx);
        assert_eq!(outputs(&mut cx).len(), notices);
        cx.now += cx.rules.detection_time();
    }
}
