//! What the simulated network has in common with a real one.

use futures_util::FutureExt;
use futures_util::future::join_all;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_core::mailbox::CAPACITY_DEFAULT;
use test_servers::lists::{List, ListClient, host, lists, millis, places, secs};
use tokio::time::sleep;

/// Remembers the numbers of the messages that it was sent.
struct Log(Vec<u32>);

#[noex::server]
impl Log {
    fn init() -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn note(&mut self, number: u32, _padding: String) {
        self.0.push(number);
    }

    #[call]
    fn size_of(&self, text: String) -> usize {
        text.len()
    }

    #[call]
    fn numbers(&self) -> Vec<u32> {
        self.0.clone()
    }
}

async fn start_log(net: &TestCluster, node: &str) -> Pid {
    net.run_on(node, async { Log::start(()).await })
        .await
        .unwrap()
        .pid()
}

async fn note(net: &TestCluster, node: &str, log: Pid, number: u32) {
    let cast = async { Log::at(log).note(number, String::new()).unwrap() };
    net.run_on(node, cast).await;
}

/// Returns the numbers of a log on "a", when nothing is on its way any more.
async fn numbers(net: &TestCluster, log: Pid) -> Vec<u32> {
    net.settle().await;
    net.run_on("a", Log::at(log).numbers()).await.unwrap()
}

/// Kills the host of an entity, sends `burst` casts to the entity at once, and then one call each
/// millisecond. Checks that its successor handles the calls in their order.
async fn check_order_after_a_kill(seed: u64, burst: usize) {
    let net = cluster_with_seed(3, seed).await;
    host(&net, "a").await;
    sleep(secs(1)).await;
    host(&net, "b").await;
    assert_eq!(places(&net, "c", 1).await, ["a"]);
    net.set_delay(millis(5)..=millis(20));
    net.kill("a");
    // The calls are sent in order, but only awaited at the end.
    let list = List::of(0_u64);
    let calls = net.run_on("c", async {
        (0..burst).for_each(|_| list.push(0).unwrap());
        let mut calls = Vec::new();
        for number in 0..100 {
            calls.push(Box::pin(list.extend(vec![number])));
            assert_eq!(calls.last_mut().unwrap().now_or_never(), None);
            sleep(millis(1)).await;
        }
        sleep(secs(2)).await;
        join_all(calls).await
    });
    // The first calls were written to the connection, and fail.
    let answered = (0..).zip(calls.await).filter(|(_, result)| result.is_ok());
    let answered: Vec<u64> = answered.map(|(number, _)| number).collect();
    assert!(answered.len() >= 75, "seed {seed}: {answered:?}");
    let handled = net.run_on("c", list.numbers()).await.unwrap();
    assert_eq!(handled, answered, "seed {seed}");
}

#[tokio::test(start_paused = true)]
async fn calls_that_were_queued_for_a_killed_host_are_not_overtaken() {
    for seed in 0..2 {
        check_order_after_a_kill(seed, 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn calls_that_waited_for_credit_from_a_killed_host_are_not_overtaken() {
    check_order_after_a_kill(0, CAPACITY_DEFAULT.get()).await;
}

#[tokio::test(start_paused = true)]
async fn a_killed_node_loses_its_last_messages_but_a_stopped_one_does_not() {
    let net = cluster(3).await;
    net.set_delay(millis(1)..=millis(20));
    let of_b = start_log(&net, "a").await;
    let of_c = start_log(&net, "a").await;
    for number in 0..50 {
        sleep(millis(1)).await;
        note(&net, "b", of_b, number).await;
        note(&net, "c", of_c, number).await;
    }
    net.kill("b");
    net.stop("c").await;
    let arrived = numbers(&net, of_b).await;
    assert!((30..50).contains(&arrived.len()), "{arrived:?}");
    assert_eq!(arrived, Vec::from_iter(0..arrived.len() as u32));
    assert_eq!(numbers(&net, of_c).await, Vec::from_iter(0..50));
}

#[tokio::test(start_paused = true)]
async fn a_short_cut_only_delays_messages() {
    let net = cluster(2).await;
    let log = start_log(&net, "a").await;
    net.cut_one_way("b", "a");
    for number in 0..4 {
        note(&net, "b", log, number).await;
        sleep(secs(1)).await;
    }
    assert_eq!(net.run_on("a", Log::at(log).numbers()).await, Ok(vec![]));
    net.heal();
    note(&net, "b", log, 4).await;
    assert_eq!(numbers(&net, log).await, [0, 1, 2, 3, 4]);
}

/// Lets tasks send a message of each of these sizes at once. Returns the order of their arrival.
async fn order_of_arrival(sizes: &[usize]) -> Vec<u32> {
    let net = cluster(2).await;
    let log = start_log(&net, "a").await;
    for (number, size) in (0..).zip(sizes.iter().copied()) {
        let cast = async move { Log::at(log).note(number, "x".repeat(size)).unwrap() };
        drop(noex_core::task::spawn(net.node("b").local(), cast));
    }
    numbers(&net, log).await
}

#[tokio::test(start_paused = true)]
async fn a_small_message_overtakes_a_large_one_of_another_sender() {
    assert_eq!(order_of_arrival(&[500_000, 100_000, 1]).await, [2, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn the_order_of_a_backlog_is_the_same_in_each_run() {
    let first = order_of_arrival(&[40_000; 20]).await;
    assert_eq!(first.len(), 20);
    assert_eq!(order_of_arrival(&[40_000; 20]).await, first);
}

#[tokio::test(start_paused = true)]
async fn messages_have_the_default_limit_of_their_size() {
    let net = cluster(2).await;
    let log = Log::at(start_log(&net, "a").await);
    let send = async |size| net.run_on("b", log.size_of("x".repeat(size))).await;
    assert_eq!(send(16 << 20).await, Ok(16 << 20));
    let refused = send(17 << 20).await;
    assert!(
        matches!(refused, Err(CallError::TooLarge { .. })),
        "{refused:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn nodes_that_are_not_neighbours_connect_on_first_use() {
    let net = cluster(0).await;
    net.set_observers(1);
    let names = ["a", "b", "c", "d", "e"];
    for name in names {
        net.start(name).await;
    }
    net.settle().await;
    let last = net.node("e");
    assert_eq!(last.cluster().connected_nodes().len(), 4);
    assert_eq!(last.cluster().sessions().len(), 2);
    for name in &names[..4] {
        let log = Log::at(start_log(&net, name).await);
        assert_eq!(net.run_on("e", log.numbers()).await, Ok(vec![]));
    }
    assert_eq!(last.cluster().sessions().len(), 4);
}

#[tokio::test(start_paused = true)]
async fn a_reference_from_another_node_uses_the_network() {
    let net = cluster(2).await;
    let log = net
        .run_on("a", async { Log::start(()).await })
        .await
        .unwrap();
    assert_eq!(net.run_on("b", log.numbers()).await, Ok(vec![]));
    net.cut("a", "b");
    let lost = CallError::NoConnection { sent: true };
    assert_eq!(
        net.run_on("b", log.numbers().timeout(secs(9))).await,
        Err(lost)
    );
    assert_eq!(
        net.run_on("b", async { log.ended().await }).await,
        ExitReason::NoConnection
    );
    assert_eq!(net.run_on("a", log.numbers()).await, Ok(vec![]));
    assert_eq!(log.numbers().await, Ok(vec![]));
    net.kill("a");
    let call = tokio::time::timeout(secs(60), log.numbers()).await;
    assert!(call.expect("the call ends").is_err());
}

#[tokio::test(start_paused = true)]
async fn what_no_network_can_reach_is_shared_by_the_nodes_of_a_test() {
    let net = cluster(2).await;
    let outside = Node::start_local().await;
    let mock = Log::start(()).on(&outside).await.unwrap();
    let start = async {
        (
            Agent::start(|| 7).await.unwrap(),
            Log::start(()).await.unwrap(),
        )
    };
    let (agent, log) = net.run_on("a", start).await;
    net.cut("a", "b");
    let on_b = async {
        assert_eq!(Agent::get(&agent, |it| *it).await, Ok(7));
        assert_eq!(mock.numbers().await, Ok(vec![]));
        assert!(log.inspect().info().is_some());
    };
    net.run_on("b", on_b).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_stopped_from_another_one_hands_over_its_entities() {
    let net = lists(&["a"]).await;
    host(&net, "b").await;
    let list = List::of(0_u64);
    assert_eq!(places(&net, "c", 1).await, ["a"]);
    net.run_on("c", list.extend(vec![1])).await.unwrap();
    net.run_on("c", net.stop("a")).await;
    assert_eq!(net.run_on("c", list.numbers()).await, Ok(vec![1]));
}
