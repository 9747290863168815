//! A durable entity with a plain timer, a task or a stream starts again after a move or a failure.

use std::cell::Cell;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_core::EventKind;
use noex_durable::Operator;
use noex_durable::backend::{self, encode_key};
use noex_testkit::{quick_or_thorough, seeds};
use test_servers::lists::{millis, secs};
use test_servers::log::Log;
use tokio::time::sleep;

use crate::rooms::{ENDLESS, Key, Room, RoomClient, Rooms, Work, keys, open};

const TICKER: Key = (Work::Interval, 0);
const IDLE: [Work; 3] = [Work::Nothing, Work::Once, Work::OneTask];

/// Returns a cluster of three nodes, in which "a" is the only host, and runs these rooms.
async fn running(keys: &[Key]) -> (TestCluster, Rooms) {
    let net = cluster(3).await;
    let rooms = Rooms::default();
    rooms.host(&net, "a").await;
    open(&net, "a", keys).await;
    sleep(secs(1)).await;
    (net, rooms)
}

/// Replaces the host `old` by `new`.
async fn deploy(net: &TestCluster, rooms: &Rooms, old: &str, new: &str) {
    rooms.host(net, new).await;
    net.stop(old).await;
    sleep(secs(2)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c89_active_entities_continue_after_deployments() {
    let keys = keys(&ENDLESS, 6);
    let (net, rooms) = running(&keys).await;
    for (old, new) in [("a", "b"), ("b", "c")] {
        deploy(&net, &rooms, old, new).await;
        assert_eq!(rooms.silent(&net, new, &keys).await, []);
    }
    assert!(keys.iter().all(|key| rooms.starts(*key) == 3));
}

#[tokio::test(start_paused = true)]
async fn contract_c89_active_entities_continue_after_a_join() {
    let keys = keys(&ENDLESS, 4);
    let (net, rooms) = running(&keys).await;
    rooms.host(&net, "b").await;
    sleep(secs(30)).await;
    assert!(keys.iter().any(|key| rooms.starts(*key) > 1));
    assert_eq!(rooms.silent(&net, "a", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn contract_c89_active_entities_continue_if_their_next_host_stops_at_once() {
    for step in quick_or_thorough(1..3, 0..40) {
        let keys = keys(&ENDLESS, 4);
        let net = cluster_with_seed(3, step).await;
        let rooms = Rooms::default();
        rooms.host(&net, "a").await;
        open(&net, "a", &keys).await;
        rooms.host(&net, "b").await;
        rooms.host(&net, "c").await;
        net.set_delay(millis(1)..=millis(20));
        let second = async {
            sleep(millis(170 * step % 1_500)).await;
            net.stop("b").await;
        };
        tokio::join!(net.stop("a"), second);
        sleep(secs(10)).await;
        assert_eq!(rooms.silent(&net, "c", &keys).await, [], "step {step}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_moves_again_before_it_has_loaded_continues() {
    let keys = keys(&ENDLESS, 2);
    let (net, rooms) = running(&keys).await;
    rooms.host(&net, "b").await;
    sleep(secs(1)).await;
    net.cut_store("b");
    net.stop("a").await;
    rooms.host(&net, "c").await;
    net.stop("b").await;
    sleep(secs(10)).await;
    assert_eq!(rooms.silent(&net, "c", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_moves_during_a_slow_continuation_continues() {
    let (net, rooms) = running(&[TICKER]).await;
    // The second start is still running when its node has to kill it.
    for (old, new, seconds) in [("a", "b", 3_600), ("b", "c", 0)] {
        rooms.with(TICKER, |record| record.start_time = secs(seconds));
        deploy(&net, &rooms, old, new).await;
    }
    sleep(secs(10)).await;
    assert_eq!(rooms.silent(&net, "c", &[TICKER]).await, []);
}

#[tokio::test(start_paused = true)]
async fn active_entities_wait_with_a_caretaker_while_there_is_no_host() {
    let keys = keys(&ENDLESS, 2);
    let (net, rooms) = running(&keys).await;
    open(&net, "c", &keys).await;
    net.stop("a").await;
    sleep(secs(5)).await;
    rooms.host(&net, "b").await;
    sleep(secs(5)).await;
    assert_eq!(rooms.silent(&net, "b", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn active_entities_continue_if_only_their_host_is_stopped() {
    let keys = keys(&ENDLESS, 2);
    let (net, rooms) = running(&keys).await;
    rooms.host(&net, "b").await;
    let hosts = DistributedSupervisor::all(net.node("a").local());
    for host in hosts.into_values() {
        net.run_on("a", host.stop()).await.unwrap();
    }
    sleep(secs(10)).await;
    assert_eq!(rooms.silent(&net, "b", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn active_entities_continue_on_a_host_that_is_at_its_limit() {
    let keys = keys(&ENDLESS, 2);
    let (net, rooms) = running(&keys).await;
    net.open_store("b").await.unwrap();
    let host = Room::host(rooms.clone()).limit(2);
    net.run_on("b", host).await.unwrap();
    net.stop("a").await;
    net.run_on("b", Room::of(TICKER).crash()).await.unwrap_err();
    sleep(secs(2)).await;
    assert_eq!(rooms.silent(&net, "b", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_new_key_does_not_wait_until_a_host_is_back_at_its_limit() {
    let keys = keys(&[Work::Interval], 300);
    let (net, rooms) = running(&keys).await;
    net.open_store("b").await.unwrap();
    let host = Room::host(rooms.clone()).limit(10);
    net.run_on("b", host).await.unwrap();
    net.stop("a").await;
    sleep(secs(2)).await;

    open(&net, "b", &[(Work::Nothing, 0)]).await;
    assert!(rooms.silent(&net, "b", &keys).await.len() <= 2);
}

#[tokio::test(start_paused = true)]
async fn contract_c89_active_entities_continue_after_a_panic() {
    let keys = keys(&ENDLESS, 1);
    let (net, rooms) = running(&keys).await;
    for key in &keys {
        net.run_on("a", Room::of(key).crash()).await.unwrap_err();
    }
    sleep(secs(1)).await;
    assert_eq!(rooms.silent(&net, "a", &keys).await, []);

    // The panic of a tick leaves no timer and no task behind, and the next start fails too.
    for key in &keys {
        rooms.with(*key, |record| {
            record.failing_ticks = 1;
            record.failing_starts = 2;
        });
    }
    rooms.silent(&net, "a", &keys).await;
    sleep(secs(5)).await;
    assert_eq!(rooms.silent(&net, "a", &keys).await, []);
    assert!(keys.iter().all(|key| rooms.starts(*key) == 5));
}

#[tokio::test(start_paused = true)]
async fn contract_c89_active_entities_continue_after_a_long_outage_of_the_store() {
    let keys = keys(&ENDLESS, 1);
    let (net, rooms) = running(&keys).await;
    // A lease only expires if another node has the store.
    net.open_store("b").await.unwrap();
    net.cut_store("a");
    sleep(secs(300)).await;
    net.heal();
    sleep(secs(40)).await;
    assert!(keys.iter().all(|key| rooms.starts(*key) > 1));
    assert_eq!(rooms.silent(&net, "a", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn contract_c89_active_entities_continue_in_whatever_order_a_lost_lease_ends_their_tasks() {
    for seed in seeds(quick_or_thorough(0..1, 0..20)) {
        let active = keys(&ENDLESS, 4);
        let idle = keys(&IDLE, 4);
        let net = cluster_with_seed(2, seed).await;
        let rooms = Rooms::default();
        rooms.host(&net, "a").await;
        rooms.host(&net, "b").await;
        net.settle().await;
        open(&net, "b", &[&*active, &*idle].concat()).await;
        sleep(secs(1)).await;

        for _ in 0..3 {
            net.freeze("a", secs(5));
            sleep(secs(25)).await;
            assert_eq!(rooms.silent(&net, "b", &active).await, [], "seed {seed}");
        }
        assert!(net.node("a").local().event_count(EventKind::LeaseLost) > 0);
        assert!(
            idle.iter().all(|key| rooms.starts(*key) == 1),
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c89_messages_that_panic_do_not_stop_an_active_entity() {
    let keys = keys(&ENDLESS, 1);
    let (net, rooms) = running(&keys).await;
    for (node, is_call) in [("a", true), ("b", true), ("a", false), ("b", false)] {
        for _ in 0..12 {
            open(&net, node, &keys).await;
            for room in keys.iter().map(Room::of) {
                if is_call {
                    net.run_on(node, room.crash()).await.unwrap_err();
                } else {
                    net.run_on(node, async { room.crash_later() })
                        .await
                        .unwrap();
                }
            }
            sleep(millis(20)).await;
        }
        sleep(secs(2)).await;
        assert_eq!(rooms.silent(&net, "a", &keys).await, []);
    }
}

#[tokio::test(start_paused = true)]
async fn each_kind_of_own_work_that_always_panics_is_given_up() {
    let works = [
        Work::TimerChain,
        Work::TaskChain,
        Work::ResultChain,
        Work::TaskLoop,
        Work::Stream,
    ];
    let keys = keys(&works, 1);
    let (_net, rooms) = running(&keys).await;
    for key in &keys {
        rooms.with(*key, |record| record.failing_ticks = u32::MAX);
    }
    sleep(secs(300)).await;
    for key in keys {
        assert_eq!(rooms.starts(key), 10, "{key:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c89_a_loop_of_results_stays_one_loop_through_panics_and_moves() {
    let key = (Work::ResultChain, 0);
    let (net, rooms) = running(&[key]).await;
    let room = Room::of(key);
    // The result arrives during the stall, and is still in the mailbox at the end of the process.
    let stall = async { room.stall(secs(1)).unwrap() };
    net.run_on("c", stall).await;
    deploy(&net, &rooms, "a", "b").await;
    assert_eq!(rooms.silent(&net, "b", &[key]).await, []);
    for _ in 0..4 {
        let crash = async {
            room.stall(secs(1)).unwrap();
            room.crash().await.unwrap_err();
        };
        net.run_on("c", crash).await;
    }

    sleep(secs(5)).await;
    rooms.with(key, |record| record.ticks = 0);
    sleep(secs(10)).await;
    assert!((19..=20).contains(&rooms.with(key, |record| record.ticks)));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_while_it_is_cut_off_counts_as_crashed() {
    let (net, rooms) = running(&[TICKER]).await;
    net.split(&["a"]);
    rooms.host(&net, "b").await;
    net.stop("a").await;
    net.heal();
    sleep(secs(60)).await;
    assert_eq!(rooms.silent(&net, "b", &[TICKER]).await, [TICKER]);
    open(&net, "b", &[TICKER]).await;
    assert_eq!(rooms.silent(&net, "b", &[TICKER]).await, []);
}

#[tokio::test(start_paused = true)]
async fn lost_leases_do_not_count_as_failures_of_an_entity() {
    let (net, _rooms) = running(&[TICKER]).await;
    net.open_store("b").await.unwrap();
    for _ in 0..12 {
        net.cut_store("a");
        sleep(secs(10)).await;
        net.heal();
        sleep(secs(3)).await;
        open(&net, "a", &[TICKER]).await;
    }
    let node = net.node("a");
    assert!(node.local().event_count(EventKind::LeaseLost) > 10);
    assert_eq!(node.local().event_count(EventKind::EntityNotRestarted), 0);
}

#[tokio::test(start_paused = true)]
async fn active_entities_continue_if_their_node_was_paused_and_has_lost_its_slots() {
    let keys = keys(&ENDLESS, 2);
    let (net, rooms) = running(&keys).await;
    rooms.host(&net, "b").await;
    net.freeze("a", secs(20));
    sleep(secs(80)).await;
    assert_eq!(rooms.silent(&net, "b", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn active_entities_continue_if_their_paused_node_wakes_just_before_a_partition_heals() {
    for seed in seeds(quick_or_thorough(0..1, 0..24)) {
        let keys = keys(&[Work::Interval], 60);
        let net = cluster_with_seed(5, seed).await;
        let rooms = Rooms::default();
        for name in ["a", "b", "c", "d", "e"] {
            net.open_store(name).await.unwrap();
            let host = Room::host(rooms.clone()).min_hosts(5);
            net.run_on(name, host).await.unwrap();
        }
        net.settle().await;
        open(&net, "a", &keys).await;
        net.set_store_round_trip(millis(40));

        net.split(&["a", "b"]);
        sleep(secs(seed % 3 * 4)).await;
        net.freeze("c", secs(10));
        sleep(secs(10) + millis(20 << (seed % 8))).await;
        net.heal();
        sleep(secs(20)).await;
        assert_eq!(rooms.silent(&net, "a", &keys).await, [], "seed {seed}");
    }
}

/// Calls 100 new rooms with this `work` on a host that has room for eight beside the `active` ones.
/// Returns those of the latter that have stopped.
async fn displaced_by_crawler(active: &[Key], work: Work) -> Vec<Key> {
    let net = cluster(1).await;
    let rooms = Rooms::default();
    net.open_store("a").await.unwrap();
    let host = Room::host(rooms.clone()).limit(active.len() + 8);
    net.run_on("a", host).await.unwrap();
    open(&net, "a", active).await;
    assert_eq!(rooms.silent(&net, "a", active).await, []);
    // A call does not hide that a room is active.
    open(&net, "a", active).await;
    for key in keys(&[work], 100) {
        open(&net, "a", &[key]).await;
    }
    rooms.silent(&net, "a", active).await
}

#[tokio::test(start_paused = true)]
async fn a_crawler_displaces_no_kind_of_active_entity() {
    let active = keys(&ENDLESS, 2);
    assert_eq!(displaced_by_crawler(&active, Work::Nothing).await, []);
}

#[tokio::test(start_paused = true)]
async fn entities_whose_work_is_silent_make_room_before_those_that_tick() {
    let ticking = keys(&[Work::TimerChain, Work::ResultChain, Work::Stream], 2);
    assert_eq!(displaced_by_crawler(&ticking, Work::Silence).await, []);
}

#[tokio::test(start_paused = true)]
async fn contract_c89_an_entity_that_always_panics_backs_off_and_is_given_up() {
    let (log, _guard) = Log::start();
    let (_net, rooms) = running(&[TICKER]).await;
    rooms.with(TICKER, |record| record.failing_ticks = u32::MAX);
    sleep(secs(600)).await;

    let starts = rooms.with(TICKER, |record| record.starts.clone());
    assert_eq!(starts.len(), 10);
    for (pair, doublings) in starts[1..].windows(2).zip(1..) {
        assert!(pair[1] - pair[0] >= millis(100 << doublings));
    }
    assert_eq!(log.counts("event=entity_not_restarted"), [1]);
}

#[tokio::test(start_paused = true)]
async fn the_back_off_delays_no_message_and_no_move() {
    let keys = keys(&[Work::Interval], 3);
    let (net, rooms) = running(&keys).await;
    for key in &keys {
        rooms.with(*key, |record| record.failing_ticks = 9);
    }
    // The ninth failure is over, and its delay has about 25 s to go.
    sleep(secs(32)).await;
    assert_eq!(rooms.silent(&net, "a", &keys).await, keys);

    let send = async {
        Room::of(keys[0]).visit().await.unwrap();
        Room::of(keys[1]).stall(secs(0)).unwrap();
    };
    net.run_on("a", send).await;
    assert_eq!(rooms.silent(&net, "a", &keys).await, [keys[2]]);
    deploy(&net, &rooms, "a", "b").await;
    assert_eq!(rooms.silent(&net, "b", &keys).await, []);
}

#[tokio::test(start_paused = true)]
async fn contract_c89_idle_entities_stay_unloaded_after_a_deployment() {
    let keys = keys(&IDLE, 3);
    let (net, rooms) = running(&keys).await;
    deploy(&net, &rooms, "a", "b").await;
    sleep(secs(60)).await;
    assert!(keys.iter().all(|key| rooms.starts(*key) == 1));
}

#[tokio::test(start_paused = true)]
async fn an_idle_entity_stays_unloaded_after_a_panic() {
    let keys = keys(&[Work::Nothing, Work::Once], 1);
    let (net, rooms) = running(&keys).await;
    for key in &keys {
        net.run_on("a", Room::of(key).crash()).await.unwrap_err();
    }
    sleep(secs(60)).await;
    assert!(keys.iter().all(|key| rooms.starts(*key) == 1));
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_has_become_idle_after_a_restart_stays_unloaded_after_a_move() {
    let key = (Work::Once, 0);
    let (net, rooms) = running(&[]).await;
    rooms.with(key, |record| record.failing_ticks = 1);
    open(&net, "a", &[key]).await;
    sleep(secs(5)).await;
    assert_eq!(rooms.starts(key), 2);
    deploy(&net, &rooms, "a", "b").await;
    assert_eq!(rooms.starts(key), 2);
}

#[tokio::test(start_paused = true)]
async fn contract_c89_a_deleted_entity_stays_deleted() {
    let keys = keys(&[Work::Interval], 2);
    let (net, rooms) = running(&keys).await;
    net.run_on("a", Room::of(keys[0]).delete()).await.unwrap();

    let store = noex::store::Store::of(&net.node("a")).unwrap();
    let stored = backend::Key {
        kind: "active_room".into(),
        key: encode_key(&keys[1]).unwrap(),
    };
    let mut operator = Operator::on_node(&store).unwrap();
    // The simulated store has no removal of summaries, which is the last step.
    let _outcome = net.run_on("a", operator.delete(&stored)).await;

    sleep(secs(5)).await;
    deploy(&net, &rooms, "a", "b").await;
    for key in keys {
        assert_eq!(rooms.with(key, |it| (it.inits, it.starts.len())), (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_and_an_idle_time_out_are_final_even_if_terminate_panics() {
    let keys = keys(&[Work::Silence], 4);
    let (net, rooms) = running(&keys).await;
    for key in &keys[1..3] {
        rooms.with(*key, |record| record.fails_in_terminate = true);
    }
    for key in &keys[..2] {
        let _fails_with_terminate = net.run_on("a", Room::of(key).stop()).await;
    }
    sleep(secs(11 * 60)).await;
    deploy(&net, &rooms, "a", "b").await;
    assert!(keys.iter().all(|key| rooms.starts(*key) == 1));
}

#[tokio::test(start_paused = true)]
async fn a_stop_that_moves_with_the_mailbox_is_final() {
    let (net, rooms) = running(&[TICKER]).await;
    rooms.host(&net, "b").await;
    let stop = async {
        Room::of(TICKER).stall(secs(3)).unwrap();
        Room::of(TICKER).stop().timeout(secs(60)).await.unwrap();
    };
    let deployment = async {
        sleep(millis(100)).await;
        net.stop("a").await;
    };
    tokio::join!(net.run_on("b", stop), deployment);
    sleep(secs(5)).await;
    assert_eq!(rooms.starts(TICKER), 2);
    assert_eq!(rooms.silent(&net, "b", &[TICKER]).await, [TICKER]);
}

thread_local! {
    /// All nodes of a test run on one thread.
    static CLOCK_STARTS: Cell<u32> = const { Cell::new(0) };
}

#[derive(Serialize, Deserialize)]
struct Clock;

#[noex::server(entity, movable)]
impl Clock {
    fn init(_key: u32, cx: &mut Context<Self>) -> Self {
        CLOCK_STARTS.set(CLOCK_STARTS.get() + 1);
        cx.cast_interval(secs(1), || ClockCast::Tick);
        Self
    }

    #[cast]
    fn tick(&self) {
        panic!("this clock always fails");
    }
}

#[tokio::test(start_paused = true)]
async fn an_entity_that_is_not_durable_only_starts_again_for_a_message() {
    let net = cluster(1).await;
    net.run_on("a", Clock::host(())).await.unwrap();
    net.run_on("a", Clock::of(0).locate()).await.unwrap();
    sleep(secs(60)).await;
    assert_eq!(CLOCK_STARTS.get(), 1);
}
