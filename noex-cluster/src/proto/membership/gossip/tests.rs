//! Tests of sending and merging gossip.

use std::sync::Arc;
use std::time::Duration;

use super::gossiper::Gossiper;
use super::merger::{Change, Merger};
use crate::proto::membership::fixtures::{
    cluster, connect, find_neighbours, gossiped, life, next_life, peer, record, sent, slot,
};
use crate::proto::membership::message::{Digest, MemberState, Message, NodeStats, Update};
use crate::proto::membership::output::SessionId;
use crate::proto::membership::tables::Tables;

fn present(node: u16) -> Update {
    Update::Present(peer(node).creation)
}

fn updates(updates: &[Update]) -> Message {
    Message::Updates(Arc::new(updates.to_vec()))
}

#[test]
fn the_first_update_is_sent_at_once_and_later_ones_together() {
    let (mut tables, mut cx) = cluster(2);
    find_neighbours(&mut tables, &cx);
    let mut gossiper = Gossiper::new(cx.now);
    gossiper.handle_timeout(&tables, &mut cx);
    connect(1, &mut tables, &cx);
    for node in 1..=3 {
        cx.gossip(present(node), None);
        gossiper.flush(&tables, &mut cx);
    }
    assert_eq!(sent(&mut cx), [(1, updates(&[present(1)]))]);
    assert_eq!(gossiper.timeout(), cx.now + Duration::from_millis(20));
    cx.now = gossiper.timeout();
    gossiper.flush(&tables, &mut cx);
    assert_eq!(sent(&mut cx), [(1, updates(&[present(2), present(3)]))]);
    assert!(gossiper.timeout() > cx.now);
}

#[test]
fn new_sessions_carry_updates_for_a_while_but_not_back_to_their_source() {
    let (mut tables, mut cx) = cluster(3);
    let mut gossiper = Gossiper::new(cx.now);
    for node in [1, 2] {
        gossiper.session_opened(connect(node, &mut tables, &cx), cx.now);
    }
    for expected in [vec![(2, updates(&[present(1)]))], vec![]] {
        cx.gossip(present(1), Some(SessionId(1)));
        gossiper.flush(&tables, &mut cx);
        assert_eq!(sent(&mut cx), expected);
        cx.now += Duration::from_secs(5);
    }
}

#[test]
fn a_view_that_just_changed_is_not_compared_unless_two_parts_are_merging() {
    for (age, is_merging, views) in [(0, false, 0), (1, false, 1), (0, true, 1)] {
        let (mut tables, mut cx) = cluster(3);
        let mut gossiper = Gossiper::new(cx.now);
        cx.now += Duration::from_secs(10);
        tables.members.set_state(slot(2), MemberState::Down, cx.now);
        cx.now += Duration::from_secs(age);
        if is_merging {
            gossiper.member_returned(cx.now);
        }
        let digest = Digest {
            view: !tables.members.view().hash,
            is_settled: true,
            reports: Vec::new(),
        };
        // The second digest comes too soon for another exchange.
        for _ in 0..2 {
            gossiper.digest_received(SessionId(1), &digest, &tables.members, &mut cx);
        }
        assert_eq!(sent(&mut cx).len(), views);
    }
}

#[test]
fn a_member_that_is_down_returns_only_with_a_higher_and_plausible_incarnation() {
    let (Tables { mut members, .. }, mut cx) = cluster(2);
    members.set_state(slot(1), MemberState::Down, cx.now);
    let merge = |number| Merger::default().record(&record(1, number), None, &members, &mut cx);
    let returned = Some(Change::Returned(slot(1), 1));
    assert_eq!([0, 1, u64::MAX].map(merge), [None, returned, None]);
    assert_eq!(gossiped(&mut cx), [Update::Up(record(1, 1))]);
}

#[test]
fn a_member_has_one_interval_to_refute_that_it_is_down() {
    let (Tables { members, .. }, mut cx) = cluster(3);
    let mut merger = Merger::default();
    for node in [1, 2, 2] {
        assert_eq!(merger.down(life(node), None, &members, &mut cx), None);
    }
    assert_eq!(gossiped(&mut cx), [life(1), life(2)].map(Update::Down));
    assert_eq!(merger.take_unrefuted(&members, cx.now), []);
    merger.member_raised(peer(1).creation);
    let unrefuted = merger.take_unrefuted(&members, cx.now + cx.rules.heartbeat_interval);
    assert_eq!(unrefuted, [Change::Down(slot(2))]);
}

#[test]
fn the_latest_life_waits_until_the_known_one_is_down() {
    let (Tables { members, .. }, mut cx) = cluster(2);
    for order in [[1, 2], [2, 1]] {
        let mut merger = Merger::default();
        for next in order.map(|incarnation| next_life(1, incarnation)) {
            assert_eq!(merger.record(&next, None, &members, &mut cx), None);
        }
        assert!(gossiped(&mut cx).contains(&Update::Down(life(1))));
        assert_eq!(merger.member_down(peer(1).creation), Some(next_life(1, 2)));
    }
}

#[test]
fn this_node_outranks_another_life_of_itself_only_once() {
    let (Tables { members, .. }, mut cx) = cluster(1);
    let mut merger = Merger::default();
    for change in [Some(Change::Refute(7)), None] {
        assert_eq!(
            merger.record(&next_life(0, 7), None, &members, &mut cx),
            change
        );
    }
}

#[test]
fn a_digest_passes_statistics_on_with_their_current_age() {
    let (tables, mut cx) = cluster(3);
    let mut gossiper = Gossiper::new(cx.now);
    let age = Duration::from_secs(1);
    gossiper.session_opened(SessionId(1), cx.now);
    gossiper.stats_received(&peer(2), NodeStats::default(), age, &mut cx);
    cx.now += age;
    gossiper.handle_timeout(&tables, &mut cx);
    let [(1, Message::Digest(digest))] = &sent(&mut cx)[..] else {
        panic!("expected one digest")
    };
    assert_eq!(digest.reports[0].age, 2 * age);
}
