//! Tests of when nodes are dialled.

use std::time::Duration;

use noex_core::NodeDownReason;

use super::dial_planner::{DialPlanner, Evidence};
use crate::proto::membership::context::Context;
use crate::proto::membership::fixtures::{cluster, find_neighbours, life, outputs, peer, slot};
use crate::proto::membership::input::DialFailure;
use crate::proto::membership::message::MemberState;
use crate::proto::membership::output::{DialId, Output};
use crate::proto::membership::tables::Tables;
use crate::proto::wire::Refusal;

/// Lets the planner handle its time-out, and returns the dials that have begun.
fn begun(dials: &mut DialPlanner, tables: &Tables, cx: &mut Context) -> Vec<DialId> {
    dials.handle_timeout(tables, cx);
    let dial = |output| match output {
        Output::Dial { dial, .. } => Some(dial),
        _ => None,
    };
    outputs(cx).into_iter().filter_map(dial).collect()
}

fn fail(
    how: &DialFailure,
    dials: &mut DialPlanner,
    tables: &Tables,
    cx: &mut Context,
) -> Option<Evidence> {
    let dial = begun(dials, tables, cx)[0];
    let dial = dials.failed(dial).unwrap();
    dials.retry(&dial.target, Some(how), tables, cx);
    Evidence::of(&dial, how, tables)
}

#[test]
fn a_neighbour_is_redialled_at_once_unless_its_session_broke_early() {
    let (mut tables, mut cx) = cluster(2);
    find_neighbours(&mut tables, &cx);
    for (age, is_delayed) in [(Duration::ZERO, true), (Duration::from_secs(1), false)] {
        let mut dials = DialPlanner::new(Vec::new(), &cx);
        dials.session_lost(slot(1), age, &tables, &mut cx);
        assert_eq!(begun(&mut dials, &tables, &mut cx).is_empty(), is_delayed);
        assert_eq!(dials.timeout().is_some(), is_delayed);
    }
}

#[test]
fn another_member_is_dialled_once_when_a_signal_needs_it() {
    let (tables, mut cx) = cluster(2);
    let mut dials = DialPlanner::new(Vec::new(), &cx);
    dials.session_lost(slot(1), Duration::MAX, &tables, &mut cx);
    assert_eq!(begun(&mut dials, &tables, &mut cx), []);
    dials.wanted(peer(1).creation, &tables, &mut cx);
    fail(&DialFailure::NoAnswer, &mut dials, &tables, &mut cx);
    assert_eq!(outputs(&mut cx), [Output::SessionLost { peer: peer(1) }]);
    assert_eq!(dials.timeout(), None);
}

#[test]
fn a_dial_that_crossed_another_one_is_repeated_without_a_report() {
    let (tables, mut cx) = cluster(2);
    let mut dials = DialPlanner::new(Vec::new(), &cx);
    dials.wanted(peer(1).creation, &tables, &mut cx);
    let how = DialFailure::Declined(Refusal::Crossing);
    fail(&how, &mut dials, &tables, &mut cx);
    assert_eq!(outputs(&mut cx), []);
    cx.now = dials.timeout().unwrap();
    assert_eq!(begun(&mut dials, &tables, &mut cx).len(), 1);
}

#[test]
fn a_refusal_is_evidence_and_a_timeout_is_not() {
    let (tables, mut cx) = cluster(2);
    let mut evidence = |how| {
        let mut dials = DialPlanner::new(Vec::new(), &cx);
        dials.probe(peer(1), &mut cx);
        fail(&how, &mut dials, &tables, &mut cx)
    };
    let refused = DialFailure::Refused;
    let stopping = DialFailure::Declined(Refusal::Stopping);
    assert_eq!(evidence(refused), Some(Evidence::Refuses(slot(1))));
    assert_eq!(evidence(stopping), Some(Evidence::Leaves(life(1))));
    let reset = evidence(DialFailure::Reset);
    assert_eq!(reset, Some(Evidence::Refuses(slot(1))));
    assert_eq!(evidence(DialFailure::NoAnswer), None);
}

#[test]
fn an_unanswered_dial_to_a_lost_member_is_replaced_after_an_interval() {
    let (mut tables, mut cx) = cluster(2);
    let members = &mut tables.members;
    members.set_state(slot(1), MemberState::Down, cx.now);
    members.report_down(slot(1), NodeDownReason::HeartbeatTimeout, &mut cx);
    let mut dials = DialPlanner::new(Vec::new(), &cx);
    dials.search(slot(1), &tables, &mut cx);
    for _ in 0..10 {
        cx.now += cx.rules.heartbeat_interval;
        let dial = begun(&mut dials, &tables, &mut cx)[0];
        cx.now += cx.rules.heartbeat_interval;
        dials.tick(&tables, &mut cx);
        assert_eq!(outputs(&mut cx), [Output::CancelDial { dial }]);
    }
}
