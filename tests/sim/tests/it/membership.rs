//! Tests of small clusters, each with one kind of fault. Delays are random.

use std::sync::Arc;
use std::time::Duration;

use noex_cluster::sim::{
    BackoffPolicy, Cause, Digest, Input, Life, MemberIdentity, MemberRecord, MemberState, Message,
    NodeStats, Notice, RULES, Report, Rules, Stream, Update, Vote,
};
use noex_core::NodeDownReason::{self, ConnectionClosed, GracefulShutdown, HeartbeatTimeout};
use noex_sim::truth::{EventKind, InstanceIndex};
use noex_sim::world::World;
use noex_testkit::quick_or_thorough;
use rand::RngExt;

/// The number of random runs of most tests.
const RUNS: u64 = 100;

/// The longest time for a reaction that does not wait for a time-out.
const AT_ONCE: Duration = Duration::from_millis(200);

/// The time after which a silent node must be down.
const DETECTION_MAX: Duration = Duration::from_millis(5_500);

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// Runs `test` with `runs` different random seeds, or with a tenth of them in a quick run. Each run
/// starts one node for each list of seed nodes in `seeds`. At the end, all faults are repaired. Then
/// all nodes must have the same view, and no invariant may be violated.
fn run(runs: u64, seeds: &[&[usize]], test: impl Fn(&mut World)) {
    let backoff = BackoffPolicy {
        jitter: false,
        ..RULES.backoff
    };
    for seed in 0..quick_or_thorough(runs.div_ceil(10), runs) {
        println!("seed {seed}");
        let mut world = World::new(Rules { backoff, ..RULES }, seed);
        for (host, seeds) in seeds.iter().enumerate() {
            world.start(host, seeds);
        }
        test(&mut world);
        world.heal();
        for host in 0..world.truth.size {
            world.resume(host);
        }
        world.run_until_one_view(seconds(60));
        world.check_views();
        assert_eq!(world.violations, []);
    }
}

/// Runs a test in clusters that all nodes have joined through the first one.
fn in_clusters(runs: u64, size: usize, test: impl Fn(&mut World)) {
    let mut seeds = vec![&[0][..]; size];
    seeds[0] = &[];
    run(runs, &seeds, |world| {
        world.run_for(seconds(10));
        assert!(world.has_one_view());
        world.log.clear();
        test(world);
    });
}

/// Runs a test in clusters in which the first node has sessions that membership does not need.
fn with_spare_sessions(test: impl Fn(&mut World)) {
    in_clusters(6, 24, |world| {
        // New sessions carry gossip for a while, so they do not count as unneeded at first.
        world.run_for(seconds(10));
        assert!(world.unneeded_sessions(0).len() > 3);
        test(world);
    });
}

/// Returns the events that a node received since the cluster formed, each with the host that it is
/// about.
fn events(world: &World, host: usize) -> Vec<(usize, EventKind)> {
    let host_of = |instance| world.truth.instance(instance).node;
    let entries = world.log.iter().filter(|entry| host_of(entry.to) == host);
    entries
        .map(|entry| (host_of(entry.about), entry.kind))
        .collect()
}

/// Checks that all other live nodes received one event that a node is down.
#[track_caller]
fn assert_down(world: &World, instance: InstanceIndex, reason: NodeDownReason) {
    let entries = world.log.iter().filter(|entry| entry.about == instance);
    let changes = entries
        .map(|entry| entry.kind)
        .filter(|what| what.is_change());
    let others = world
        .live_instances()
        .into_iter()
        .filter(|other| *other != instance);
    let expected: Vec<EventKind> = others.map(|_| EventKind::Down(reason)).collect();
    assert_eq!(changes.collect::<Vec<_>>(), expected);
}

/// Lets a random time pass that is shorter than `limit`.
fn run_below(world: &mut World, limit: Duration) {
    let time = world.rng().random_range(Duration::ZERO..limit);
    world.run_for(time);
}

fn dials(world: &World) -> usize {
    world.traffic().iter().map(|sent| sent.dials).sum()
}

fn changes(world: &World) -> usize {
    world.traffic().iter().map(|sent| sent.changes).sum()
}

/// Returns the hosts that were notified that another node uses their identity. The flag is `true`
/// if the notified node was a member of the cluster at that time.
fn duplicates(world: &World) -> Vec<(usize, bool)> {
    let notices = world.notices.iter();
    let found = notices.filter_map(|(host, notice)| match notice {
        Notice::IdentityInUse { is_member } => Some((*host, *is_member)),
        _ => None,
    });
    found.collect()
}

#[test]
fn nodes_that_know_one_seed_find_each_other() {
    in_clusters(RUNS, 7, |_| {});
}

#[test]
fn nodes_that_dial_each_other_keep_one_session() {
    run(RUNS * 10, &[&[1], &[0]], |world| {
        world.run_for(seconds(3));
        assert_eq!(
            events(world, 0),
            [(1, EventKind::Up), (1, EventKind::Opened)]
        );
        assert_eq!(
            events(world, 1),
            [(0, EventKind::Up), (0, EventKind::Opened)]
        );
        assert_eq!([0, 1].map(|host| world.sessions(host).len()), [1, 1]);
    });
}

#[test]
fn clusters_that_share_a_seed_merge_when_they_can_reach_each_other() {
    run(RUNS, &[&[2], &[0, 2], &[], &[2]], |world| {
        world.split(&[0, 1]);
        world.run_for(seconds(15));
        assert!(world.holds_sides(&[0, 1]));
    });
}

#[test]
fn a_killed_node_is_down_at_once() {
    in_clusters(RUNS, 5, |world| {
        world.kill(2);
        world.run_for(AT_ONCE);
        assert_down(world, world.instance_on(2), ConnectionClosed);
    });
}

#[test]
fn a_node_that_leaves_is_down_at_once_and_is_not_dialled_again() {
    in_clusters(RUNS, 4, |world| {
        let before = dials(world);
        world.leave(3);
        world.run_for(AT_ONCE);
        assert_down(world, world.instance_on(3), GracefulShutdown);
        world.run_for(seconds(2));
        world.finish(3);
        world.run_for(seconds(20));
        assert_eq!(dials(world), before);
    });
}

#[test]
fn a_paused_node_is_down_in_time_and_comes_back_as_the_same_life() {
    in_clusters(RUNS, 4, |world| {
        world.pause(1);
        world.run_for(DETECTION_MAX);
        assert_down(world, world.instance_on(1), HeartbeatTimeout);
        world.run_for(seconds(15));
        world.resume(1);
        world.run_for(seconds(40));
        let is_down = |(_, what): &_| matches!(what, EventKind::Down(_));
        assert!(!events(world, 1).iter().any(is_down));
    });
}

#[test]
fn a_node_whose_sessions_break_before_it_falls_silent_is_not_down_early() {
    in_clusters(RUNS, 3, |world| {
        run_below(world, seconds(4));
        world.reset(0, 1);
        world.reset(2, 1);
        world.pause(1);
        world.run_for(RULES.detection_time() - RULES.heartbeat_interval);
        assert_eq!(world.view(0), [1, 2]);
        assert_eq!(world.view(2), [0, 1]);
        world.run_for(seconds(16));
        assert_eq!(world.view(0), [2]);
        assert_eq!(world.view(2), [0]);
    });
}

#[test]
fn a_partition_is_noticed_in_time_and_heals() {
    in_clusters(RUNS, 4, |world| {
        world.split(&[2, 3]);
        world.run_for(DETECTION_MAX);
        assert!(world.holds_sides(&[2, 3]));
        let is_timeout = |(_, what): &_| *what == EventKind::Down(HeartbeatTimeout);
        assert_eq!(events(world, 0).iter().filter(|e| is_timeout(e)).count(), 2);
    });
}

#[test]
fn a_node_that_restarts_at_once_is_down_and_then_up_as_another_life() {
    in_clusters(RUNS, 4, |world| {
        let former = world.instance_on(2);
        world.kill(2);
        let next = world.start(2, &[0]);
        world.run_for(seconds(10));
        for host in [0, 1, 3] {
            let entries = world
                .log
                .iter()
                .filter(|entry| entry.to == world.instance_on(host));
            let entries = entries.filter(|entry| entry.kind.is_change());
            let entries: Vec<_> = entries.map(|entry| (entry.about, entry.kind)).collect();
            let expected = [
                (former, EventKind::Down(ConnectionClosed)),
                (next, EventKind::Up),
            ];
            assert_eq!(entries, expected);
        }
    });
}

#[test]
fn a_restarted_node_is_up_in_its_new_life_even_if_its_clock_was_set_back() {
    for size in 3..13 {
        in_clusters(3, size, |world| {
            world.clock_error = 1.0;
            if world.rng().random() {
                world.kill(1);
            } else {
                world.power_off(1);
            }
            run_below(world, Duration::from_millis(1_500));
            world.start(1, &[0, 2]);
            world.run_for(seconds(30));
            assert!(world.has_one_view());
        });
    }
}

#[test]
fn a_node_that_restarts_at_another_address_is_up_and_is_not_taken_for_a_duplicate() {
    for size in 3..13 {
        in_clusters(3, size, |world| {
            let id = world.peer(1).id.clone();
            for (former, next) in [(1, size), (size, size + 1), (size + 1, size + 2)] {
                // The new node starts before any other node notices that the old one has ended.
                world.power_off(former);
                run_below(world, Duration::from_millis(1_500));
                world.start_as(id.clone(), next, &[0, 2]);
                world.run_for(seconds(30));
                assert!(world.has_one_view());
            }
            assert_eq!(duplicates(world), []);
        });
    }
}

#[test]
fn a_broken_session_is_replaced_and_no_node_is_down() {
    in_clusters(RUNS, 2, |world| {
        let session = world.sessions(0)[0];
        let stream = Stream::Control;
        // Drop packets, so that in some runs the close is delayed, and the other node still has the
        // old session when the new one opens.
        world.lose(0.5);
        world.input(0, Input::Closed { session, stream });
        world.heal();
        world.run_for(seconds(3));
        assert_eq!(
            events(world, 0),
            [(1, EventKind::Lost), (1, EventKind::Opened)]
        );
        assert_eq!(
            events(world, 1),
            [(0, EventKind::Lost), (0, EventKind::Opened)]
        );
    });
}

#[test]
fn a_broken_session_that_both_nodes_want_is_lost_only_once() {
    in_clusters(RUNS * 5, 2, |world| {
        world.reset(0, 1);
        run_below(world, Duration::from_millis(6));
        world.request_session(0, 1);
        world.request_session(1, 0);
        world.run_for(seconds(3));
        for (host, other) in [(0, 1), (1, 0)] {
            let mut entries = events(world, host);
            entries.retain(|(_, what)| *what != EventKind::Requested);
            assert_eq!(
                entries,
                [(other, EventKind::Lost), (other, EventKind::Opened)]
            );
        }
    });
}

#[test]
fn a_session_that_breaks_repeatedly_is_not_redialled_without_pause() {
    in_clusters(RUNS, 2, |world| {
        let before = dials(world);
        for _ in 0..1_000 {
            world.reset(0, 1);
            world.run_for(Duration::from_millis(10));
        }
        let count = dials(world) - before;
        assert!(count <= 120, "{count} dials in 10 s");
        world.run_for(seconds(5));
        assert!(world.has_one_view());
    });
}

#[test]
fn an_idle_session_that_is_wanted_as_soon_as_it_is_closed_opens_again_without_a_loss() {
    with_spare_sessions(|world| {
        let count = 2 * world.unneeded_sessions(0).len();
        world.close_idle_sessions(0);
        let mut read = 0;
        for _ in 0..1_000 {
            world.run_for(Duration::from_micros(100));
            let entries = world.log[read..].to_vec();
            read = world.log.len();
            for entry in entries
                .iter()
                .filter(|entry| entry.kind == EventKind::IdleClosed)
            {
                let [host, other] =
                    [entry.to, entry.about].map(|instance| world.truth.instance(instance).node);
                world.request_session(host, other);
            }
        }
        world.run_for(seconds(3));
        let count_of = |what| world.log.iter().filter(|entry| entry.kind == what).count();
        let counts = [EventKind::IdleClosed, EventKind::Opened, EventKind::Lost].map(count_of);
        assert_eq!(counts, [count, count, 0]);
    });
}

#[test]
fn a_session_that_can_not_be_closed_in_an_orderly_way_is_lost_and_no_node_is_down() {
    with_spare_sessions(|world| {
        let neighbours = world.neighbours(0);
        let count = world.unneeded_sessions(0).len();
        for other in (1..24).filter(|other| !neighbours.contains(other)) {
            world.add_delay(0, other, seconds(60));
        }
        world.close_idle_sessions(0);
        world.run_for(RULES.detection_time() + RULES.heartbeat_interval * 2);
        let entries: Vec<EventKind> = events(world, 0).into_iter().map(|(_, what)| what).collect();
        assert_eq!(entries, vec![EventKind::Lost; count]);
    });
}

#[test]
fn sessions_between_neighbours_are_not_closed_when_they_are_idle() {
    in_clusters(1, 4, |world| {
        world.run_for(seconds(10));
        for session in world.sessions(0) {
            world.input(0, Input::CloseIdle { session });
        }
        world.run_for(seconds(3));
        assert_eq!(world.sessions(0).len(), 3);
        assert_eq!(events(world, 0), []);
    });
}

#[test]
fn a_node_that_leaves_while_its_idle_sessions_close_is_down_once() {
    with_spare_sessions(|world| {
        world.close_idle_sessions(0);
        run_below(world, Duration::from_millis(2));
        world.leave(0);
        for time in [AT_ONCE, seconds(5)] {
            world.run_for(time);
            assert_down(world, world.instance_on(0), GracefulShutdown);
        }
    });
}

#[test]
fn contract_c30_a_killed_node_is_dialled_after_each_of_the_promised_delays() {
    in_clusters(RUNS, 2, |world| {
        world.kill(1);
        // The first dial finds that the node is down. The back-off delays start after that dial.
        let mut due = world.now;
        let mut count = dials(world) + 1;
        for delay in [1, 2, 4, 8, 16, 30, 30] {
            due = due + seconds(delay);
            world.run_until(due);
            assert_eq!(dials(world), count, "before {delay} s");
            world.run_until(due + AT_ONCE);
            count += 1;
            assert_eq!(dials(world), count, "after {delay} s");
        }
    });
}

#[test]
fn a_disconnected_member_stays_away_until_it_is_reconnected() {
    in_clusters(RUNS, 3, |world| {
        world.disconnect(0, 1);
        world.run_for(seconds(60));
        assert_eq!([0, 1].map(|host| world.view(host)), [[2], [2]]);
        world.reconnect(0, 1);
        world.run_for(seconds(1));
        assert!(world.has_one_view());
    });
}

#[test]
fn contract_c45_a_disconnected_member_that_was_silent_in_the_meantime_stays_away() {
    in_clusters(RUNS / 2, 4, |world| {
        world.disconnect(0, 1);
        world.run_for(seconds(1));
        world.pause(1);
        world.run_for(seconds(20));
        world.resume(1);
        world.run_for(seconds(40));
        assert_eq!([0, 1].map(|host| world.view(host)), [[2, 3], [2, 3]]);
        assert_eq!(world.view(2), [0, 1, 3]);
        world.reconnect(0, 1);
        world.run_for(seconds(2));
        assert!(world.has_one_view());
    });
}

#[test]
fn contract_c45_a_disconnected_member_that_is_found_through_a_seed_stays_away() {
    in_clusters(RUNS, 3, |world| {
        world.disconnect(2, 1);
        world.run_for(seconds(1));
        let before = dials(world);
        world.resolve(2, 0, &[1]);
        world.run_for(seconds(60));
        assert!(dials(world) > before);
        assert_eq!([1, 2].map(|host| world.view(host)), [[0], [0]]);
        world.reconnect(2, 1);
    });
}

#[test]
fn contract_c45_a_member_that_is_disconnected_while_it_is_down_is_up_on_both_sides_or_on_none() {
    in_clusters(RUNS / 2, 4, |world| {
        world.pause(1);
        world.run_for(seconds(20));
        assert_eq!(world.view(0), [2, 3]);
        world.disconnect(0, 1);
        world.resume(1);
        world.run_for(seconds(40));
        assert_eq!(world.view(0).contains(&1), world.view(1).contains(&0));
        world.reconnect(0, 1);
        world.run_for(seconds(2));
        assert!(world.has_one_view());
    });
}

#[test]
fn a_member_that_is_disconnected_again_while_it_reconnects_is_down_once_for_each_time_it_was_up() {
    in_clusters(RUNS, 3, |world| {
        for _ in 0..3 {
            world.disconnect(0, 1);
            run_below(world, Duration::from_millis(10));
            world.reconnect(0, 1);
            run_below(world, Duration::from_millis(10));
        }
        world.disconnect(0, 1);
        world.run_for(seconds(10));
        world.reconnect(0, 1);
        world.run_for(seconds(1));
        assert!(world.has_one_view());
    });
}

#[test]
fn a_member_that_does_not_answer_when_it_is_reconnected_is_dialled_until_it_does() {
    in_clusters(RUNS, 3, |world| {
        world.disconnect(0, 1);
        world.run_for(seconds(1));
        world.pause(1);
        world.reconnect(0, 1);
        world.run_for(seconds(3));
        world.resume(1);
        world.run_for(seconds(10));
        assert!(world.has_one_view());
    });
}

#[test]
fn contract_c02_a_second_live_node_with_the_same_identity_is_refused_and_told_so_once() {
    in_clusters(RUNS, 3, |world| {
        world.start_as(world.peer(1).id.clone(), 3, &[0]);
        world.run_for(seconds(60));
        assert_eq!(world.log.len(), 0);
        assert_eq!(world.sessions(3), []);
        assert_eq!(duplicates(world), [(3, false)]);
        world.kill(3);
    });
}

#[test]
fn contract_c02_nodes_with_one_identity_that_join_through_different_seeds_are_both_told_so() {
    in_clusters(RUNS, 2, |world| {
        world.start(2, &[0]);
        world.start_as(world.peer(2).id.clone(), 3, &[1]);
        world.run_for(seconds(50));
        let before = changes(world);
        world.run_for(seconds(10));
        assert!(
            changes(world) - before < 100,
            "they do not refute each other forever"
        );
        let mut entries = duplicates(world);
        entries.sort_unstable();
        assert_eq!(entries, [(2, true), (3, true)]);
        assert_eq!([0, 1].map(|host| world.view(host)), [[1, 2], [0, 3]]);
        // Only nodes 2 and 3 may be reported down, and only by nodes 0 and 1.
        let downs = world
            .log
            .iter()
            .filter(|entry| matches!(entry.kind, EventKind::Down(_)));
        for entry in downs {
            let hosts = [entry.to, entry.about].map(|instance| world.truth.instance(instance).node);
            assert!(hosts[0] < 2 && hosts[1] >= 2, "{entry:?}");
        }
        world.kill(3);
    });
}

#[test]
fn a_member_that_finds_another_node_with_its_identity_stays_in_the_cluster() {
    in_clusters(RUNS, 3, |world| {
        world.start_as(world.peer(1).id.clone(), 3, &[]);
        world.resolve(1, 0, &[0, 3]);
        world.run_for(seconds(30));
        let peer = world.peer(3).clone();
        let notice = (1, Notice::DuplicatePeer { peer });
        assert!(world.notices.contains(&notice));
        assert_eq!(duplicates(world), []);
        assert_eq!(world.log.len(), 0);
        world.kill(3);
    });
}

#[test]
fn no_number_in_a_message_of_a_member_crashes_a_node() {
    in_clusters(4, 4, |world| {
        let session = world.sessions(0)[0];
        let creations = [0, 1, 2, 3].map(|host| world.peer(host).creation);
        let numbers = [0, 1, u64::MAX - 1, u64::MAX];
        for (incarnation, creation) in numbers
            .into_iter()
            .flat_map(|number| creations.map(|creation| (number, creation)))
        {
            let age = Duration::new(incarnation, 999_999_999);
            let suspect = Life {
                creation,
                incarnation,
            };
            let stats = NodeStats {
                process_count: incarnation,
                uptime: age,
            };
            let vote = |cause| {
                Update::Vote(Vote {
                    suspect,
                    voter: creations[1],
                    age,
                    cause,
                })
            };
            let updates = vec![
                Update::Down(suspect),
                vote(Cause::Silent),
                vote(Cause::Closed),
                Update::Heard(suspect),
                Update::Present(creation),
            ];
            let digest = Digest {
                view: incarnation,
                is_settled: true,
                reports: vec![Report {
                    creation,
                    stats,
                    age,
                }],
            };
            for message in [
                Message::Updates(Arc::new(updates)),
                Message::Heartbeat(stats),
                Message::Digest(digest),
            ] {
                world.input(0, Input::Message { session, message });
                world.run_for(AT_ONCE);
            }
        }
        world.run_for(seconds(20));
    });
}

#[test]
fn a_member_can_not_use_up_the_incarnations_of_others() {
    in_clusters(1, 3, |world| {
        let session = world.sessions(0)[0];
        for host in [0, 1] {
            let peer = world.peer(host).clone();
            let suspect = Life {
                creation: peer.creation,
                incarnation: u64::MAX,
            };
            let vote = Vote {
                suspect,
                voter: world.peer(2).creation,
                age: Duration::ZERO,
                cause: Cause::Closed,
            };
            let record = MemberRecord {
                identity: Arc::new(MemberIdentity { peer, key: [0; 32] }),
                incarnation: u64::MAX,
                state: MemberState::Up,
            };
            let updates = vec![
                Update::Vote(vote),
                Update::Down(suspect),
                Update::Left(suspect),
                Update::Up(record),
            ];
            let message = Message::Updates(Arc::new(updates));
            world.input(0, Input::Message { session, message });
        }
        world.run_for(seconds(10));
        // Despite these forged updates, a member that is paused for a while can still refute that
        // it is down.
        for host in 0..3 {
            world.pause(host);
            world.run_for(seconds(8));
            world.resume(host);
            world.run_for(seconds(20));
            assert!(world.has_one_view());
        }
    });
}
