//! Tests of `PathMonitor`, with the default heartbeats: one in 5 s, and a detection time of 15 s.

use std::time::{Duration, Instant};

use noex_core::{Creation, NodeDownReason, Peer};

use super::{PathFault, PathMonitor, PathOutput};
use crate::proto::backoff::BackoffPolicy;
use crate::proto::membership::{
    DialFailure, DialId, Endpoint, InjectedFault, Input, NodeStats, Notice, OBSERVERS, Output,
    Rules, SessionId,
};
use crate::proto::wire::Refusal;

const SECOND: Duration = Duration::from_secs(1);
const DIAL: DialId = DialId(1);

fn peer(name: &str, creation: u64) -> Peer {
    let id = format!("{name}@h:1").parse().unwrap();
    Peer::new(id, Creation::from_bits(creation))
}

fn member() -> Peer {
    peer("b", 2)
}

/// The path to [`member`], and what the monitor has said about it.
struct Path {
    monitor: PathMonitor,
    now: Instant,
    /// Whether gossip brings the member's latest heartbeat each second.
    is_heard_of: bool,
    fault: Option<PathFault>,
    dials_asked: usize,
}

impl Path {
    fn new() -> Self {
        let rules = Rules {
            heartbeat_interval: 5 * SECOND,
            miss_threshold: 3,
            join_timeout: 10 * SECOND,
            discovery_interval: 10 * SECOND,
            backoff: BackoffPolicy {
                base: SECOND,
                max: 30 * SECOND,
                jitter: false,
            },
            observers: OBSERVERS,
            is_behind_proxy: false,
            fault: InjectedFault::default(),
        };
        let mut path = Self {
            monitor: PathMonitor::new(rules, 25 * SECOND),
            now: tokio::time::Instant::now().into_std(),
            is_heard_of: true,
            fault: None,
            dials_asked: 0,
        };
        path.output(&Output::PeerUp { peer: member() });
        path
    }

    fn output(&mut self, output: &Output) {
        self.monitor.handle_output(output, self.now);
        self.collect();
    }

    fn collect(&mut self) {
        while let Some(output) = self.monitor.poll_output() {
            match output {
                PathOutput::Broken { fault, .. } => self.fault = Some(fault),
                PathOutput::Healed { .. } => assert!(self.fault.take().is_some()),
                PathOutput::Dial { .. } => self.dials_asked += 1,
            }
        }
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.now += SECOND;
            if self.is_heard_of {
                self.hear_of(Duration::ZERO);
            }
            if self.monitor.poll_timeout().is_some_and(|at| at <= self.now) {
                self.monitor.handle_timeout(self.now);
                self.collect();
            }
        }
    }

    fn hear_of(&mut self, age: Duration) {
        self.output(&Output::Stats {
            peer: member(),
            stats: NodeStats::default(),
            age,
        });
    }

    /// Starts a dial, which this node answers.
    fn dial(&mut self, answering: Option<Peer>) {
        let to = Endpoint::Node(member().id);
        self.output(&Output::Dial { dial: DIAL, to });
        if let Some(peer) = answering {
            let identified = Input::Identified {
                dial: DIAL,
                peer,
                key: [0; 32],
            };
            self.monitor.handle_input(&identified, self.now);
        }
    }

    /// Lets one dial fail each second.
    fn fail_for(&mut self, seconds: u32, answering: Option<&Peer>, how: &DialFailure) {
        for _ in 0..seconds {
            self.dial(answering.cloned());
            let failed = Input::DialFailed {
                dial: DIAL,
                how: how.clone(),
            };
            self.monitor.handle_input(&failed, self.now);
            self.wait(1);
        }
    }

    fn open(&mut self) {
        self.output(&Output::SessionOpened {
            peer: member(),
            session: SessionId(1),
        });
    }

    fn open_and_lose(&mut self, seconds: u32) {
        self.open();
        self.wait(seconds);
        self.output(&Output::SessionLost { peer: member() });
    }

    fn open_and_stall(&mut self) {
        self.open();
        self.wait(25);
        self.monitor.handle_stall(&member().id, self.now);
        self.output(&Output::SessionLost { peer: member() });
    }
}

#[test]
fn contract_c104_dials_that_fail_for_a_detection_time_are_reported_until_a_session_opens() {
    let other = peer("c", 3);
    let member = member();
    for (answering, how, fault) in [
        (None, DialFailure::NoAnswer, PathFault::Dropped),
        (None, DialFailure::Refused, PathFault::Refused),
        (None, DialFailure::Reset, PathFault::Reset),
        (Some(&member), DialFailure::Lost, PathFault::Reset),
        (Some(&member), DialFailure::NoAnswer, PathFault::Stalled),
        (
            Some(&member),
            DialFailure::Declined(Refusal::WrongKey),
            PathFault::OtherNode(None),
        ),
        (
            Some(&other),
            DialFailure::Lost,
            PathFault::OtherNode(Some(other.id.clone())),
        ),
    ] {
        let mut path = Path::new();
        path.fail_for(15, answering, &how);
        assert_eq!(path.fault, None);
        path.fail_for(5, answering, &how);
        assert_eq!(path.fault, Some(fault));

        path.open();
        assert_eq!(path.fault, None);
        path.wait(5);
        assert_eq!(path.monitor.poll_timeout(), None);
        assert_eq!(path.dials_asked, 0);
    }
}

#[test]
fn only_a_dial_that_had_time_for_an_answer_counts_if_it_is_cancelled() {
    for (seconds, answering, fault) in [
        (5, None, Some(PathFault::Dropped)),
        (1, None, None),
        (5, Some(member()), None),
    ] {
        let mut path = Path::new();
        for _ in 0..30 {
            path.dial(answering.clone());
            path.wait(seconds);
            path.output(&Output::CancelDial { dial: DIAL });
        }
        assert_eq!(path.fault, fault);
    }
}

#[test]
fn contract_c104_a_crashed_member_is_not_reported_although_its_verdict_is_late() {
    let mut path = Path::new();
    path.is_heard_of = false;
    for second in 0..50 {
        // The last heartbeat is still being gossiped, and seems a little newer than it is.
        path.hear_of((second * SECOND).saturating_sub(SECOND));
        path.fail_for(1, None, &DialFailure::Refused);
    }
    path.dial(None);
    path.output(&Output::PeerDown {
        peer: member(),
        reason: NodeDownReason::HeartbeatTimeout,
    });
    path.fail_for(100, None, &DialFailure::Refused);
    assert_eq!(path.fault, None);
    assert_eq!(path.monitor.poll_timeout(), None);
}

#[test]
fn a_member_that_stays_up_is_reported_without_gossip_about_it() {
    let mut path = Path::new();
    path.is_heard_of = false;
    path.fail_for(65, None, &DialFailure::Refused);
    assert_eq!(path.fault, Some(PathFault::Refused));
}

#[test]
fn a_member_that_declines_or_has_a_session_is_reachable() {
    let mut path = Path::new();
    for refusal in [Refusal::Stopping, Refusal::Crossing] {
        path.fail_for(100, Some(&member()), &DialFailure::Declined(refusal));
    }
    path.open();
    path.fail_for(100, None, &DialFailure::Refused);
    assert_eq!(path.fault, None);
    assert_eq!(path.monitor.poll_timeout(), None);
}

#[test]
fn contract_c104_a_failing_path_is_dialled_again_although_no_signal_waits() {
    let mut path = Path::new();
    path.fail_for(1, None, &DialFailure::Refused);
    path.wait(14);
    assert_eq!(path.dials_asked, 1);
    assert_eq!(path.fault, None);

    path.fail_for(1, None, &DialFailure::Refused);
    path.wait(43);
    assert_eq!(path.fault, Some(PathFault::Refused));
    assert_eq!(path.dials_asked, 1);
    path.wait(1);
    assert_eq!(path.dials_asked, 2);
}

#[test]
fn contract_c104_sessions_that_stall_are_reported_until_one_lasts() {
    let mut path = Path::new();
    path.open_and_stall();
    path.open_and_stall();
    assert_eq!(path.fault, None);
    for _ in 0..5 {
        path.open_and_stall();
        assert_eq!(path.fault, Some(PathFault::Stalled));
    }
    path.open();
    path.wait(45);
    assert_eq!(path.fault, Some(PathFault::Stalled));
    path.wait(10);
    assert_eq!(path.fault, None);

    // The next large message comes a few minutes later.
    path.wait(200);
    path.open_and_stall();
    path.open();
    assert_eq!(path.fault, Some(PathFault::Stalled));
}

#[test]
fn stalls_that_are_rare_or_begin_an_outage_are_not_reported() {
    let mut path = Path::new();
    for _ in 0..3 {
        path.open_and_stall();
        path.open();
        assert_eq!(path.fault, None);
        path.wait(600);
    }
    for _ in 0..3 {
        path.open_and_stall();
        path.fail_for(1, None, &DialFailure::NoAnswer);
        path.open();
        assert_eq!(path.fault, None);
    }
}

#[test]
fn sessions_that_are_reset_are_reported_until_one_lasts() {
    let mut path = Path::new();
    for _ in 0..15 {
        path.open_and_lose(1);
        assert_eq!(path.fault, None);
    }
    for _ in 0..100 {
        path.open_and_lose(1);
        assert_eq!(path.fault, Some(PathFault::Reset));
    }
    path.open();
    path.wait(45);
    assert_eq!(path.fault, Some(PathFault::Reset));
    path.wait(10);
    assert_eq!(path.fault, None);
    assert_eq!(path.monitor.poll_timeout(), None);
}

#[test]
fn resets_that_are_few_or_rare_are_not_reported() {
    let mut path = Path::new();
    for _ in 0..3 {
        for seconds in [14, 14, 15] {
            path.open_and_lose(seconds);
            assert_eq!(path.fault, None);
        }
    }
    for _ in 0..5 {
        path.open_and_lose(1);
        assert_eq!(path.fault, None);
        path.wait(610);
    }
    assert_eq!(path.monitor.poll_timeout(), None);
    assert_eq!(path.dials_asked, 0);
}

#[test]
fn a_dial_that_fails_because_this_node_was_paused_is_not_reported() {
    let paused = Output::Notice(Notice::Paused);
    let failed = Input::DialFailed {
        dial: DIAL,
        how: DialFailure::NoAnswer,
    };
    for is_pause_noticed_first in [true, false] {
        let mut path = Path::new();
        path.dial(None);
        path.now += 100 * SECOND;
        if is_pause_noticed_first {
            path.output(&paused);
            path.monitor.handle_input(&failed, path.now);
        } else {
            path.monitor.handle_input(&failed, path.now);
            path.output(&paused);
        }
        path.wait(30);
        assert_eq!(path.fault, None);
    }
}

#[test]
fn a_broken_path_stays_reported_after_a_pause() {
    let mut path = Path::new();
    path.fail_for(20, None, &DialFailure::Refused);
    path.output(&Output::Notice(Notice::Paused));
    path.wait(50);
    assert_eq!(path.fault, Some(PathFault::Refused));
    assert_eq!(path.dials_asked, 1);
}
