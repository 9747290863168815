//! Tests of the member table.

use std::time::Duration;

use noex_core::NodeDownReason;

use super::member_table::{MEMBERS_MAX, MEMORY};
use crate::proto::membership::fixtures::{cluster, gossiped, outputs, peer, record, slot};
use crate::proto::membership::message::{MemberState, Update};
use crate::proto::membership::output::{Output, SessionId};
use crate::proto::membership::tables::Tables;

#[test]
fn users_see_one_down_for_each_up() {
    let (Tables { mut members, .. }, mut cx) = cluster(2);
    let peer = peer(1);
    let reason = NodeDownReason::HeartbeatTimeout;
    members.report_up(slot(1), None, &mut cx);
    members.report_down(slot(1), reason, &mut cx);
    members.report_down(slot(1), reason, &mut cx);
    assert_eq!(outputs(&mut cx), [Output::PeerDown { peer, reason }]);
}

#[test]
fn a_disconnected_member_is_reported_as_up_only_with_a_new_session() {
    let (Tables { mut members, .. }, mut cx) = cluster(2);
    assert!(members.begin_leave(slot(1), true, cx.now));
    members.report_down(slot(1), NodeDownReason::GracefulShutdown, &mut cx);
    members.report_up(slot(1), None, &mut cx);
    assert_eq!(members.reported_up(slot(1)), None);
    members.report_session(slot(1), SessionId(1), &mut cx);
    assert_eq!(members.reported_up(slot(1)), Some(&peer(1)));
}

#[test]
fn each_leave_has_its_own_deadline() {
    let (Tables { mut members, .. }, mut cx) = cluster(3);
    members.begin_leave(slot(1), false, cx.now);
    members.begin_leave(slot(2), false, cx.now + Duration::from_secs(1));
    for node in [1, 2] {
        cx.now = members.timeout().unwrap();
        assert_eq!(members.take_overdue_leaves(&cx), [slot(node)]);
        members.report_down(slot(node), NodeDownReason::GracefulShutdown, &mut cx);
    }
    assert_eq!(members.timeout(), None);
}

#[test]
fn the_view_depends_only_on_the_lives_that_are_up_and_their_incarnations() {
    let (Tables { mut members, .. }, cx) = cluster(3);
    let before = members.view().hash;
    assert!(members.raise(slot(2), 1, cx.now));
    assert_ne!(members.view().hash, before);
    members.set_state(slot(2), MemberState::Down, cx.now);
    members.set_state(slot(2), MemberState::Left, cx.now);
    assert_eq!(members.view().hash, cluster(2).0.members.view().hash);
}

#[test]
fn views_are_equal_whatever_the_order_of_changes() {
    let view = |raises: [(u16, u64); 2]| {
        let (Tables { mut members, .. }, cx) = cluster(3);
        for (node, incarnation) in raises {
            members.raise(slot(node), incarnation, cx.now);
        }
        members.view().hash
    };
    assert_eq!(view([(1, 4), (2, 5)]), view([(2, 5), (1, 4)]));
    assert_ne!(view([(1, 4), (2, 5)]), view([(1, 5), (2, 4)]));
}

#[test]
fn a_statement_against_this_node_is_refuted_once() {
    let (Tables { mut members, .. }, mut cx) = cluster(1);
    members.refute(4, &mut cx);
    members.refute(4, &mut cx);
    assert_eq!(gossiped(&mut cx), [Update::Up(record(0, 5))]);
}

#[test]
fn only_members_that_are_not_up_expire() {
    let (Tables { mut members, .. }, mut cx) = cluster(3);
    members.set_state(slot(2), MemberState::Down, cx.now);
    assert_eq!(members.take_expired(&cx), []);
    cx.now += MEMORY;
    assert_eq!(members.take_expired(&cx), [slot(2)]);
}

#[test]
fn a_full_table_makes_room_only_by_forgetting_a_member_that_is_not_up() {
    let (Tables { mut members, .. }, mut cx) = cluster(1);
    let last = u16::try_from(MEMBERS_MAX).unwrap();
    for node in 1..=last {
        members.insert(&record(node, 0), &mut cx);
        members.set_state(slot(node), MemberState::Up, cx.now);
    }
    let new = record(last + 1, 0);
    assert_eq!(members.insert(&new, &mut cx), None);
    members.set_state(slot(7), MemberState::Down, cx.now);
    assert_eq!(members.insert(&new, &mut cx), Some(slot(7)));
    assert!(outputs(&mut cx).contains(&Output::Forgotten { node: peer(7).id }));
}
