//! Tests of the table of sessions.

use super::session_table::{Ending, SessionTable};
use crate::proto::membership::context::Context;
use crate::proto::membership::fixtures::{cluster, connect, outputs, peer, sent, slot};
use crate::proto::membership::input::Stream;
use crate::proto::membership::members::MemberTable;
use crate::proto::membership::message::Message;
use crate::proto::membership::output::{Output, SessionId};

const SESSION: SessionId = SessionId(1);

fn connected() -> (SessionTable, MemberTable, Context) {
    let (mut tables, cx) = cluster(2);
    connect(1, &mut tables, &cx);
    (tables.sessions, tables.members, cx)
}

#[test]
fn a_closed_stream_is_a_loss_unless_the_peer_said_goodbye() {
    let (sessions, mut members, cx) = connected();
    let endings = |members: &MemberTable| {
        [Stream::Control, Stream::Lane]
            .map(|stream| sessions.stream_closed(SESSION, stream, members))
    };
    assert_eq!(endings(&members), [Some(Ending::Lost(slot(1))); 2]);
    members.begin_leave(slot(1), false, cx.now);
    assert_eq!(endings(&members), [None, Some(Ending::Left(slot(1)))]);
}

#[test]
fn an_idle_session_stays_open_until_this_node_has_read_everything() {
    let (mut sessions, members, mut cx) = connected();
    sessions.begin_idle_close(SESSION, &members, &mut cx);
    assert_eq!(sessions.idle_close_confirmed(SESSION, &members), None);
    assert_eq!(sent(&mut cx), [(1, Message::IdleClose)]);
    let ending = sessions.lane_ended(SESSION, &members, &mut cx);
    assert_eq!(ending, Some(Ending::Idle(slot(1))));
    assert_eq!(sent(&mut cx), [(1, Message::IdleCloseAck)]);
}

#[test]
fn an_idle_session_stays_open_until_the_peer_has_read_everything() {
    let (mut sessions, members, mut cx) = connected();
    // The end of the lane arrives before the peer's request to close the idle session.
    assert_eq!(sessions.lane_ended(SESSION, &members, &mut cx), None);
    sessions.begin_idle_close(SESSION, &members, &mut cx);
    assert!(sent(&mut cx).contains(&(1, Message::IdleCloseAck)));
    assert_eq!(
        sessions.stream_closed(SESSION, Stream::Lane, &members),
        None
    );
    let ending = sessions.idle_close_confirmed(SESSION, &members);
    assert_eq!(ending, Some(Ending::Idle(slot(1))));
}

#[test]
fn an_idle_close_that_takes_too_long_is_a_loss() {
    let (mut sessions, members, mut cx) = connected();
    sessions.begin_idle_close(SESSION, &members, &mut cx);
    assert_eq!(sessions.overdue_idle_closes(&cx), []);
    cx.now += cx.rules.detection_time();
    assert_eq!(sessions.overdue_idle_closes(&cx), [Ending::Lost(slot(1))]);
}

#[test]
fn a_second_request_of_a_life_replaces_the_first() {
    let (mut sessions, _, mut cx) = connected();
    let [session, second] = [7, 8].map(SessionId);
    sessions.accept(session, peer(2).creation, &mut cx);
    sessions.accept(second, peer(2).creation, &mut cx);
    assert_eq!(outputs(&mut cx), [Output::CloseSession { session }]);
    assert_eq!(sessions.end_accept(session), None);
}
