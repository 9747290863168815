//! States that move to other nodes.

use noex::gen_server::Dest;
use noex::prelude::*;
use noex::testing::cluster;
use test_servers::lists::{List, ListClient, for_keys, host, lists, millis, places, running, secs};
use tokio::time::sleep;

#[tokio::test(start_paused = true)]
async fn contract_c59_a_rolling_restart_keeps_all_states_and_the_order_of_messages() {
    let net = lists(&["a", "b"]).await;
    let mut sent = 0;
    let send = net.run_on("c", async {
        loop {
            (0..20).for_each(|key| List::of(key).push(sent).unwrap());
            sent += 1;
            sleep(millis(2)).await;
        }
    });
    let restart = async {
        for node in ["a", "b", "a"] {
            net.restart(node).await;
            host(&net, node).await;
            sleep(millis(50)).await;
        }
    };
    tokio::select! { () = restart => {}, () = send => {} }
    for numbers in for_keys(&net, "c", 20, async |key| List::of(key).numbers().await).await {
        assert_eq!(numbers, Vec::from_iter(0..sent));
    }
    assert_eq!(places(&net, "c", 20).await, ["b"; 20]);
}

#[tokio::test(start_paused = true)]
async fn contract_c59_a_minute_after_nodes_have_joined_the_load_is_even() {
    let net = lists(&["a"]).await;
    for_keys(&net, "a", 3_000, async |key| {
        List::of(key).extend(vec![key]).await
    })
    .await;
    host(&net, "b").await;
    host(&net, "c").await;
    sleep(secs(60)).await;
    let loads = ["a", "b", "c"].map(|node| running(&net, node));
    assert!(
        loads.iter().all(|it| (900..1_100).contains(it)),
        "{loads:?}"
    );
    let lists = for_keys(&net, "a", 3_000, async |key| List::of(key).numbers().await).await;
    assert_eq!(lists.concat(), Vec::from_iter(0..3_000));
}

/// Counts its calls. The count can't move.
struct Fixed(u64);

#[noex::server(entity)]
impl Fixed {
    fn init(_key: u64) -> Self {
        Self(0)
    }

    #[call]
    fn next(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn only_empty_slots_move_to_a_new_node_if_the_state_can_not_move() {
    let net = cluster(2).await;
    net.set_delay(millis(80)..=millis(80));
    let host = net.run_on("a", Fixed::host(()).start()).await.unwrap();
    let next = async |key| Fixed::of(key).next().await;
    for_keys(&net, "a", 200, next).await;
    net.run_on("b", Fixed::host(()).start()).await.unwrap();
    sleep(secs(30)).await;
    // Some of these entities start while the handover of their slots is announced.
    for_keys(&net, "b", 600, async |key| {
        sleep(millis(key * 25)).await;
        next(200 + key).await
    })
    .await;
    sleep(secs(15)).await;
    assert_eq!(for_keys(&net, "a", 800, next).await, [2; 800]);
    let slots = host.which_children().await.unwrap().into_iter();
    let moved = slots
        .filter(|it| it.node.as_ref().unwrap().name() == "b")
        .count();
    assert!((500..=512).contains(&moved), "{moved}");
}

#[tokio::test(start_paused = true)]
async fn a_busy_entity_does_not_delay_its_slot_and_can_call_it() {
    let net = lists(&["a"]).await;
    host(&net, "b").await;
    let slot = |key: u64| List::of(key).as_entity().unwrap().slot;
    let neighbour = (1..).find(|key| slot(*key) == slot(0)).unwrap();
    // Each state is larger than the limit of bytes in flight.
    let large = vec![u64::MAX; 500_000];
    net.run_on("a", List::of(neighbour).extend(large.clone()))
        .await
        .unwrap();
    let busy = List::of(0);
    let stop = async {
        sleep(millis(50)).await;
        net.stop("a").await;
    };
    let meanwhile = net.run_on("c", async {
        sleep(secs(1)).await;
        let place = List::of(neighbour).node().timeout(millis(50)).await;
        busy.push(7).unwrap();
        (place, busy.numbers().await.unwrap())
    });
    let copy = net.run_on("c", busy.copy(neighbour, secs(3)));
    let (copied, (), (place, numbers)) = tokio::join!(copy, stop, meanwhile);
    assert_eq!((copied, place), (Ok(Ok(())), Ok("b".into())));
    assert!(numbers == [large, vec![7]].concat());
}

#[tokio::test(start_paused = true)]
async fn a_monitor_tells_that_an_entity_has_moved() {
    let net = lists(&["a"]).await;
    host(&net, "b").await;
    let server = net.run_on("c", List::of(1).locate()).await.unwrap();
    let ended = net.node("c").local().ended(server.pid());
    net.stop("a").await;
    assert_eq!(ended.await, ExitReason::Moved);
}

#[tokio::test(start_paused = true)]
async fn states_go_to_another_host_if_the_first_one_does_not_answer() {
    let net = lists(&["a"]).await;
    host(&net, "b").await;
    host(&net, "c").await;
    for_keys(&net, "c", 200, async |key| {
        List::of(key).extend(vec![key]).await
    })
    .await;
    net.power_off("b");
    net.stop("a").await;
    let lists = for_keys(&net, "c", 200, async |key| List::of(key).numbers().await).await;
    assert_eq!(lists.concat(), Vec::from_iter(0..200));
}

/// Counts its calls. The count can move.
#[derive(Serialize, Deserialize)]
struct Tally(u64);

#[noex::server(movable)]
impl Tally {
    fn init() -> Self {
        Self(0)
    }

    #[call]
    fn count(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn movable_children_keep_their_states_and_are_the_only_ones_that_are_balanced() {
    let net = cluster(2).await;
    let supervisor = DistributedSupervisor::builder("s")
        .children((0..3).map(|id| ChildSpec::new(format!("fixed{id}"), || Fixed::start(0))))
        .children((0..2).map(|id| ChildSpec::new(format!("tally{id}"), || Tally::start(()))));
    let counts = async |node| {
        let fixed = async |id| Global(format!("s/fixed{id}")).next().await;
        let tally = async |id| Global(format!("s/tally{id}")).count().await;
        [
            for_keys(&net, node, 3, fixed).await,
            for_keys(&net, node, 2, tally).await,
        ]
        .concat()
    };
    let first = net.run_on("a", supervisor.clone().start()).await.unwrap();
    sleep(secs(1)).await;
    assert_eq!(counts("a").await, [1; 5]);
    net.run_on("b", supervisor.start()).await.unwrap();
    sleep(secs(60)).await;
    let children = first.which_children().await.unwrap().into_iter();
    let nodes: String = children
        .map(|it| it.node.unwrap().name().to_owned())
        .collect();
    assert_eq!(nodes, "aaabb");
    assert_eq!(counts("b").await, [2; 5]);
    net.stop("b").await;
    assert_eq!(counts("a").await, [3; 5]);
}

#[tokio::test(start_paused = true)]
async fn no_answered_call_is_lost_if_the_old_host_does_not_see_the_new_claim_in_time() {
    let net = lists(&["a"]).await;
    net.stop("c").await;
    places(&net, "b", 1_000).await;
    net.set_delay(millis(20)..=millis(20));
    host(&net, "b").await;
    while running(&net, "b") == 0 {
        sleep(millis(5)).await;
    }
    net.cut_one_way("b", "a");
    let add = for_keys(&net, "b", 1_000, async |key| {
        List::of(key).extend(vec![1]).await
    });
    tokio::join!(add, async {
        sleep(secs(3)).await;
        net.heal();
    });
    let lists = for_keys(&net, "b", 1_000, async |key| List::of(key).numbers().await).await;
    assert_eq!(lists.concat().len(), 1_000);
}

#[tokio::test(start_paused = true)]
async fn messages_keep_their_order_while_there_is_no_connection_to_their_node() {
    let net = lists(&["a", "b"]).await;
    let places = places(&net, "c", 20).await;
    let list = List::of(places.iter().position(|it| it == "a").unwrap() as u64);
    net.set_detection_time(secs(1));
    // "a" keeps its slots, because "b" can still reach it.
    net.cut("a", "c");
    net.settle().await;
    let send = for_keys(&net, "c", 20, async |number| {
        sleep(millis(number)).await;
        list.extend(vec![number]).await
    });
    let crash = async {
        sleep(millis(50)).await;
        net.kill("a");
    };
    tokio::join!(send, crash);
    let numbers = net.run_on("c", list.numbers()).await;
    assert_eq!(numbers, Ok(Vec::from_iter(0..20)));
}

#[tokio::test(start_paused = true)]
async fn a_busy_entity_has_no_second_copy_after_its_next_node_has_crashed() {
    let net = lists(&["a"]).await;
    host(&net, "b").await;
    let busy = List::of(0);
    let old_node = net.node("a");
    let stop = async {
        sleep(millis(50)).await;
        old_node.stop().await;
    };
    let crash = async {
        sleep(secs(1)).await;
        net.kill("b");
        host(&net, "c").await;
        sleep(millis(50)).await;
        assert_eq!(places(&net, "c", 1).await, ["c"]);
        assert_eq!(running(&net, "a"), 0, "the old copy still runs");
    };
    let _may_fail = tokio::join!(net.run_on("c", busy.copy(1, secs(3))), stop, crash);
}
