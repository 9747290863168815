//! `enter`, `set`, `values`, `watch` and `announced`, one behaviour at a time.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use noex::prelude::*;
use noex::registry::{Presence, PresenceError, PresenceWatcher};
use noex::testing::{TestCluster, cluster};
use noex_core::codec::NodeLocal;
use noex_testkit::quick_or_thorough;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

pub(crate) const ROOM: Group<&str> = Group("room");

pub(crate) async fn values(net: &TestCluster, node: &str) -> Vec<(Pid, u32)> {
    net.run_on(node, async { ROOM.values() }).await
}

pub(crate) async fn watch(net: &TestCluster, node: &str) -> PresenceWatcher<u32> {
    net.run_on(node, async { ROOM.watch() }).await.unwrap()
}

async fn enter(net: &TestCluster, node: &str, value: u32) -> Presence<u32> {
    net.run_on(node, ROOM.enter(&value)).await.unwrap()
}

/// Has a member, and counts the events of its group.
#[derive(Serialize, Deserialize)]
struct Player {
    events: usize,
    score: u32,
    #[serde(skip)]
    member: Option<Presence<u32>>,
}

#[noex::server(entity, durable, protocol = "player")]
impl Player {
    const fn init(_key: u64) -> Self {
        Self {
            events: 0,
            score: 0,
            member: None,
        }
    }

    #[call]
    async fn sit_down(&mut self, cx: &mut Context<Self>) -> Pid {
        ROOM.monitor(cx.pid()).unwrap();
        self.member.insert(ROOM.enter(&0).await.unwrap()).pid()
    }

    /// Returns the values before the commit.
    #[call]
    fn score(&mut self) -> Vec<(Pid, u32)> {
        self.score += 1;
        self.member.as_ref().unwrap().set(&self.score).unwrap();
        ROOM.values()
    }

    #[call]
    const fn events(&self) -> usize {
        self.events
    }

    #[info]
    fn changed(&mut self, _event: GroupEvent) {
        self.events += 1;
    }
}

#[tokio::test(start_paused = true)]
async fn a_watcher_on_another_node_gets_the_list_and_then_the_changes() {
    let net = cluster(2).await;
    let mut watcher = watch(&net, "b").await;
    assert_eq!(watcher.recv().await.unwrap(), []);
    let member = enter(&net, "a", 1).await;
    let pid = member.pid();
    assert_eq!(values(&net, "b").await, [(pid, 1)]);
    assert_eq!(watcher.recv().await.unwrap(), [(pid, Some(1))]);
    member.set(&2).unwrap();
    assert_eq!(watcher.recv().await.unwrap(), [(pid, Some(2))]);
    drop(member);
    assert_eq!(values(&net, "a").await, []);
    assert_eq!(watcher.recv().await.unwrap(), [(pid, None)]);
    assert!(net.node("b").registry().groups().is_empty());
    assert!(!net.node("a").local().is_alive(pid));
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_slow_watcher_gets_only_what_differs_from_its_last_item() {
    let net = cluster(1).await;
    let same = enter(&net, "a", 0).await;
    let changed = enter(&net, "a", 0).await;
    let mut watcher = watch(&net, "a").await;
    assert_eq!(watcher.recv().await.unwrap().len(), 2);
    for value in 1..=100 {
        same.set(&(value % 2)).unwrap();
        changed.set(&value).unwrap();
        drop(enter(&net, "a", value).await);
    }
    assert_eq!(watcher.recv().await.unwrap(), [(changed.pid(), Some(100))]);
}

#[tokio::test(start_paused = true)]
async fn contract_c87_one_group_has_both_listeners_and_members_with_values() {
    let net = cluster(2).await;
    let member = enter(&net, "a", 0).await;
    let mut lines = net.run_on("a", ROOM.listen::<u32>()).await.unwrap();
    for node in ["a", "b"] {
        net.run_on(node, async { ROOM.publish(&7_u32) }).await;
        assert_eq!(lines.recv().await, Some(Ok(7)));
        assert_eq!(net.node(node).registry().members("room"), [member.pid()]);
        assert_eq!(values(&net, node).await, [(member.pid(), 0)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_is_absent_while_its_value_has_another_type() {
    let net = cluster(2).await;
    let member = net.run_on("a", ROOM.enter(&-1)).await.unwrap();
    let mut watcher = watch(&net, "b").await;
    assert_eq!(values(&net, "b").await, []);
    assert_eq!(watcher.recv().await.unwrap(), []);
    for (value, seen) in [(1, Some(1)), (-2, None)] {
        member.set(&value).unwrap();
        assert_eq!(watcher.recv().await.unwrap(), [(member.pid(), seen)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_value_or_name_changes_nothing() {
    assert_eq!(ROOM.enter(&0).await.unwrap_err(), PresenceError::NoNode);
    let _node = Node::start_local().await;
    let largest = "x".repeat(1_021);
    let member = ROOM.enter(&largest).await.unwrap();
    let error = member.set(&"x".repeat(1_022)).unwrap_err();
    assert!(matches!(error, PresenceError::TooLarge { size: 1_025, .. }));
    let error = ROOM.enter(&NodeLocal(1)).await.unwrap_err();
    assert!(matches!(error, PresenceError::Codec(_)));
    let error = Group("").watch::<u32>().unwrap_err();
    assert_eq!(error, PresenceError::InvalidName);
    assert_eq!(ROOM.values(), [(member.pid(), largest)]);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_enter_leaves_no_member() {
    let net = cluster(2).await;
    net.freeze("b", Duration::from_millis(300));
    let entering = timeout(Duration::from_millis(100), ROOM.enter(&1));
    net.run_on("a", entering).await.unwrap_err();
    net.settle().await;
    assert_eq!(values(&net, "b").await, []);
}

#[tokio::test(start_paused = true)]
async fn contract_c87_a_durable_handler_sets_a_value_after_its_commit_and_without_an_event() {
    let net = cluster(1).await;
    net.open_store("a").await.unwrap();
    net.run_on("a", Player::host(())).await.unwrap();
    let player = Player::of(1);
    let pid = net.run_on("a", player.sit_down()).await.unwrap();
    assert_eq!(net.run_on("a", player.score()).await.unwrap(), [(pid, 0)]);
    assert_eq!(values(&net, "a").await, [(pid, 1)]);
    assert_eq!(net.run_on("a", player.events()).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_drains_loses_its_members_and_gets_no_new_ones() {
    let net = cluster(2).await;
    let early = enter(&net, "a", 1).await;
    net.node("a").registry().drain().await;
    assert_eq!(values(&net, "b").await, []);
    early.set(&2).unwrap();
    let _late = enter(&net, "a", 3).await;
    assert_eq!(values(&net, "b").await, []);
}

#[tokio::test(start_paused = true)]
async fn a_watcher_ends_when_its_node_stops() {
    let net = cluster(1).await;
    let mut watcher = watch(&net, "a").await;
    watcher.recv().await.unwrap();
    assert_eq!(tokio::join!(watcher.recv(), net.stop("a")).0, None);
    assert_eq!(watcher.recv().now_or_never(), Some(None));
}

#[tokio::test(start_paused = true)]
async fn contract_c87_announced_asks_again_after_a_lost_session() {
    let net = cluster(3).await;
    net.cut("a", "b");
    let announced = timeout(Duration::from_secs(30), async {
        net.run_on("a", ROOM.announced()).await;
        Instant::now()
    });
    let (announced_at, healed_at) = tokio::join!(announced, async {
        sleep(Duration::from_secs(10)).await;
        net.heal();
        Instant::now()
    });
    assert!(announced_at.unwrap() > healed_at);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_node_delays_only_the_first_member_until_it_has_answered() {
    let net = cluster(3).await;
    net.freeze("b", Duration::from_secs(3));
    let began = Instant::now();
    let mut members = Vec::new();
    for value in 0..12 {
        members.push(enter(&net, "a", value).await);
        assert_eq!(values(&net, "c").await.len(), members.len());
    }
    assert!(began.elapsed() < Duration::from_secs(1));

    sleep(Duration::from_secs(10)).await;
    net.settle().await;
    net.freeze("b", Duration::from_millis(300));
    let began = Instant::now();
    members.push(enter(&net, "a", 12).await);
    assert!(began.elapsed() >= Duration::from_millis(300));
}

#[tokio::test(start_paused = true)]
async fn announced_ends_when_a_silent_node_is_down() {
    let net = cluster(2).await;
    net.power_off("b");
    let announced = timeout(Duration::from_secs(30), ROOM.announced());
    net.run_on("a", announced).await.unwrap();
    assert_eq!(net.node("a").local().peers(), []);
}

#[tokio::test(start_paused = true)]
async fn a_mass_reconnect_takes_few_messages_and_its_nodes_stop_at_once() {
    const NODES: [&str; 3] = ["a", "b", "c"];
    let count = quick_or_thorough(1_500, 20_001);
    let net = cluster(3).await;
    let watchers = join_all(NODES.map(async |node| {
        let mut watcher = watch(&net, node).await;
        let mut seen = 0;
        while seen < count {
            seen += watcher.recv().await.unwrap().len();
        }
        assert_eq!(seen, count);
    }));
    let members = join_all((0..count).map(async |index| {
        sleep(Duration::from_micros(50 * index as u64)).await;
        enter(&net, NODES[index % 3], 0).await
    }));
    let (_, _members) = tokio::join!(watchers, members);

    // One by one, each member would cause two messages here.
    let node = net.node("a");
    let registry = node.local().whereis("noex.registry").unwrap();
    let handled = node.local().process_info(registry).unwrap().mailbox.handled;
    println!("{handled} messages");
    assert!(handled < count as u64 / 2);

    timeout(Duration::from_secs(1), net.stop("a"))
        .await
        .unwrap();
    assert_eq!(values(&net, "b").await.len(), count / 3 * 2);
}
