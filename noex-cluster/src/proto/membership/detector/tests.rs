//! Tests of the failure detector. Node 1 is the suspect.

use std::sync::Arc;
use std::time::Duration;

use noex_core::Creation;

use super::failure_detector::{FailureDetector, Request};
use super::partition_check::PartitionCheck;
use crate::proto::membership::context::Context;
use crate::proto::membership::fixtures::{
    cluster, connect, find_neighbours, gossiped, life, peer, sent, slot,
};
use crate::proto::membership::message::{Cause, Message, Update, Vote};
use crate::proto::membership::neighbours::NewNeighbours;
use crate::proto::membership::output::SessionId;
use crate::proto::membership::tables::Tables;

const SUSPECT: Creation = Creation::from_bits(1);

/// The detector of a node that watches all others, and has sessions with them.
struct Watcher {
    detector: FailureDetector,
    tables: Tables,
    cx: Context,
    /// The highest number of a silent node. Nodes `1..=last_silent` are silent.
    last_silent: u64,
}

impl Watcher {
    fn new(size: u16) -> Self {
        let (mut tables, cx) = cluster(size);
        let mut detector = FailureDetector::new(cx.now);
        detector.set_subjects(&find_neighbours(&mut tables, &cx), &tables, &cx);
        for node in 1..size {
            connect(node, &mut tables, &cx);
        }
        Self {
            detector,
            tables,
            cx,
            last_silent: 1,
        }
    }

    fn advance(&mut self, milliseconds: u64) {
        let detector = &mut self.detector;
        let tables = &mut self.tables;
        let cx = &mut self.cx;
        for _ in 0..milliseconds / 50 {
            cx.now += Duration::from_millis(50);
            for node in self.last_silent + 1..9 {
                tables.sessions.heard(SessionId(node), cx.now);
            }
            if detector.tick_at() <= cx.now {
                detector.tick(tables, cx);
            }
            for slot in detector.due_subjects(cx) {
                detector.check_subject(slot, tables, cx);
            }
            detector.consider_partition_check(tables, cx);
            detector.continue_partition_check(tables, cx);
            detector.flush(cx);
        }
    }

    /// Receives a vote that reports 4 s of silence, one second less than the detection time.
    fn receive(&mut self, voter: u16, cause: Cause) {
        let vote = Vote {
            suspect: life(1),
            voter: peer(voter).creation,
            age: Duration::from_secs(4),
            cause,
        };
        let from = SessionId(voter.into());
        let Self { tables, cx, .. } = self;
        self.detector.vote_received(slot(1), vote, from, tables, cx);
    }

    fn refuse(&mut self, node: u16) {
        self.detector
            .refused(slot(node), &self.tables, &mut self.cx);
    }

    fn refute(&mut self, node: u16) {
        self.detector
            .clear_suspicion(slot(node), &self.tables, &self.cx);
    }

    fn gossiped_votes(&mut self) -> Vec<Vote> {
        let vote = |update| match update {
            Update::Vote(vote) => Some(vote),
            _ => None,
        };
        gossiped(&mut self.cx)
            .into_iter()
            .filter_map(vote)
            .collect()
    }

    fn indirect_pings(&mut self) -> usize {
        let ping = Message::IndirectPing { about: SUSPECT };
        let messages = sent(&mut self.cx).into_iter();
        messages.filter(|(_, message)| *message == ping).count()
    }

    fn has_verdict(&self) -> bool {
        self.detector.verdict(SUSPECT, &self.tables, &self.cx) == Some(slot(1))
    }
}

#[test]
fn three_different_voters_take_a_member_down_and_only_their_votes_are_forwarded() {
    let mut node = Watcher::new(9);
    for (voter, expected) in [(2, false), (3, false), (3, false), (4, true), (5, true)] {
        node.receive(voter, Cause::Closed);
        assert_eq!(node.has_verdict(), expected);
    }
    assert_eq!(node.gossiped_votes().len(), 3);
}

#[test]
fn fewer_votes_are_enough_if_no_watcher_can_add_one() {
    let mut node = Watcher::new(3);
    node.refuse(1);
    assert!(!node.has_verdict());
    node.refuse(2);
    assert!(node.has_verdict());
}

#[test]
fn a_silent_member_is_down_exactly_after_the_detection_time() {
    let mut node = Watcher::new(2);
    node.advance(4_950);
    assert!(!node.has_verdict());
    node.advance(50);
    assert!(node.has_verdict());
}

#[test]
fn a_vote_for_silence_is_kept_back_until_another_node_confirms_it() {
    let mut node = Watcher::new(9);
    node.advance(4_500);
    assert_eq!(node.indirect_pings(), 3);
    for votes in [0, 1, 0] {
        assert_eq!(node.gossiped_votes().len(), votes);
        node.detector
            .indirect_nack(SUSPECT, &node.tables, &mut node.cx);
    }
}

#[test]
fn a_node_that_hears_the_suspect_objects_instead_of_forwarding_the_vote() {
    let mut node = Watcher::new(9);
    node.receive(2, Cause::Silent);
    let objection = Message::Updates(Arc::new(vec![Update::Heard(life(1))]));
    assert_eq!(sent(&mut node.cx), [(2, objection)]);
    assert_eq!(node.gossiped_votes(), []);
}

#[test]
fn a_delayed_vote_is_sent_with_a_higher_age_unless_it_is_revoked() {
    let mut node = Watcher::new(9);
    node.advance(1_000);
    for undelayed in [1, 0] {
        node.receive(2, Cause::Silent);
        assert_eq!(node.gossiped_votes().len(), undelayed);
        node.refute(1);
    }
    node.receive(3, Cause::Silent);
    node.advance(100);
    let ages: Vec<Duration> = node.gossiped_votes().iter().map(|vote| vote.age).collect();
    assert_eq!(ages, [Duration::from_millis(4_100)]);
}

#[test]
fn a_wrong_vote_doubles_the_timeout_of_its_suspect() {
    let mut node = Watcher::new(9);
    node.refuse(1);
    node.refute(1);
    node.advance(7_950);
    assert_eq!(node.indirect_pings(), 0);
    node.advance(50);
    assert_eq!(node.indirect_pings(), 3);
}

#[test]
fn four_wrong_votes_make_a_node_unhealthy_for_a_while() {
    let mut node = Watcher::new(9);
    for suspect in 1..=4 {
        node.refuse(suspect);
        node.refute(suspect);
    }
    node.refuse(5);
    assert_eq!(node.gossiped_votes().len(), 4);
    node.advance(5_000);
    node.refuse(6);
    assert_eq!(node.gossiped_votes().len(), 1);
}

#[test]
fn a_paused_node_reads_its_sockets_before_it_reaches_a_verdict() {
    let mut node = Watcher::new(2);
    node.cx.now += Duration::from_secs(60);
    node.refuse(1);
    for _ in 0..2 {
        assert!(!node.has_verdict());
        node.advance(150);
    }
    assert!(node.has_verdict());
}

#[test]
fn a_node_that_misses_most_subjects_starts_a_partition_check() {
    let mut node = Watcher::new(4);
    node.last_silent = 2;
    node.advance(6_000);
    assert!(gossiped(&mut node.cx).contains(&Update::Present(peer(0).creation)));
}

#[test]
fn a_partition_check_is_void_until_all_live_neighbours_take_part() {
    let (tables, cx) = &mut cluster(4);
    find_neighbours(tables, cx);
    connect(3, tables, cx);
    let mut check = PartitionCheck::default();
    check.begin(peer(0).creation, cx);
    for is_valid in [false, true] {
        cx.now += cx.rules.heartbeat_interval;
        check.evaluate(tables, cx);
        assert_eq!(check.is_absent(SUSPECT, tables), is_valid);
        check.add(peer(3).creation, cx);
    }
}

#[test]
fn a_member_without_a_session_is_probed_for_another_node() {
    let (tables, mut cx) = cluster(3);
    let mut detector = FailureDetector::new(cx.now);
    let request = detector.indirect_ping(SessionId(2), SUSPECT, &tables, &mut cx);
    assert_eq!(request, Some(Request::Probe(peer(1))));
    cx.now += cx.rules.heartbeat_interval / 5;
    detector.expire_indirect_pings(&mut cx);
    assert_eq!(
        sent(&mut cx),
        [(2, Message::IndirectNack { about: SUSPECT })]
    );
}

#[test]
fn a_vote_that_was_confirmed_in_advance_is_sent_at_once() {
    let mut node = Watcher::new(9);
    node.advance(4_000);
    node.detector
        .indirect_nack(SUSPECT, &node.tables, &mut node.cx);
    node.advance(300);
    assert_eq!(node.gossiped_votes().len(), 1);
}

#[test]
fn a_subject_that_answers_another_node_gets_no_vote() {
    let mut node = Watcher::new(2);
    node.advance(4_000);
    node.detector.indirect_ack(SUSPECT, &node.tables, &node.cx);
    node.advance(1_000);
    assert_eq!(node.gossiped_votes(), []);
}

#[test]
fn an_objection_follows_the_votes_and_voids_those_that_arrive_after_it() {
    let mut node = Watcher::new(9);
    node.advance(1_000);
    node.receive(2, Cause::Silent);
    assert_eq!(node.gossiped_votes().len(), 1);
    node.detector
        .objection_received(life(1), SessionId(3), &node.tables, &mut node.cx);
    node.receive(4, Cause::Silent);
    node.advance(500);
    assert_eq!(gossiped(&mut node.cx), [Update::Heard(life(1))]);
}

#[test]
fn an_adopted_subject_is_suspected_within_an_interval() {
    let mut node = Watcher::new(9);
    node.cx.now += node.cx.rules.detection_time();
    node.detector = FailureDetector::new(node.cx.now);
    let new = NewNeighbours {
        subjects: [slot(1)].into(),
        added: Vec::new(),
        is_adoption: true,
    };
    node.detector.set_subjects(&new, &node.tables, &node.cx);
    node.advance(1_000);
    assert_eq!(node.indirect_pings(), 3);
}

#[test]
fn a_partition_check_is_void_until_a_contact_that_answered_takes_part() {
    let (tables, cx) = &mut cluster(3);
    let mut check = PartitionCheck::default();
    check.begin(peer(0).creation, cx);
    check.contact_answered(peer(2).creation);
    for is_valid in [false, true] {
        cx.now += cx.rules.heartbeat_interval;
        assert_eq!(check.evaluate(tables, cx), is_valid);
        check.add(peer(2).creation, cx);
    }
}

#[test]
fn announcements_from_shortly_before_a_partition_check_count() {
    let (_, cx) = &mut cluster(3);
    let mut check = PartitionCheck::default();
    for node in [1, 2] {
        check.add(peer(node).creation, cx);
        cx.now += cx.rules.heartbeat_interval;
    }
    assert_eq!(check.begin(peer(0).creation, cx), [peer(2).creation]);
}

#[test]
fn a_node_that_alone_misses_most_subjects_for_long_only_counts_votes_against_its_subjects() {
    let is_counted = |first_subject, last_silent, milliseconds| {
        let mut node = Watcher::new(9);
        let new = NewNeighbours {
            subjects: (first_subject..9).map(slot).collect(),
            added: Vec::new(),
            is_adoption: false,
        };
        node.detector.set_subjects(&new, &node.tables, &node.cx);
        node.last_silent = last_silent;
        node.advance(milliseconds);
        node.receive(8, Cause::Silent);
        let votes = node.gossiped_votes();
        votes.iter().any(|vote| vote.voter == peer(8).creation)
    };
    assert!(!is_counted(2, 6, 12_000));
    assert!(is_counted(1, 6, 12_000), "the suspect is a subject");
    assert!(is_counted(2, 5, 12_000), "only four subjects are silent");
    assert!(is_counted(2, 6, 7_000), "it may be a partition");
}
