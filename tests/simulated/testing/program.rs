//! Tests of a small program with `noex::testing`.

use std::time::Duration;

use noex::prelude::*;
use noex::testing;
use tokio::time::{Instant, sleep};

/// What a customer wants to buy.
struct Cart {
    items: Vec<String>,
}

#[noex::server]
impl Cart {
    fn init() -> Self {
        Self { items: Vec::new() }
    }

    #[call]
    fn add(&mut self, item: String) -> usize {
        self.items.push(item);
        self.items.len()
    }
}

/// The program that runs on each node. One node has the cart, and the others stand by.
async fn run_shop() {
    let cart = ChildSpec::new("cart", || Cart::start(()).name(Global("cart")));
    Supervisor::builder().child(cart).start().await.unwrap();
}

async fn buy(item: &str) -> Result<usize, CallError> {
    Global("cart").add(item.into()).await
}

#[tokio::test]
async fn a_cart_counts_its_items() {
    let node = Node::start_local().await;
    let cart = Cart::start(()).await.unwrap();
    assert_eq!(cart.add("tea".into()).await, Ok(1));
    assert_eq!(cart.add("milk".into()).await, Ok(2));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn customers_on_all_nodes_use_the_same_cart() {
    let net = testing::cluster(2).await;
    net.run_on("a", run_shop()).await;
    net.run_on("b", run_shop()).await;
    net.settle().await;
    assert_eq!(net.run_on("a", buy("tea")).await, Ok(1));
    assert_eq!(net.run_on("b", buy("milk")).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn customers_can_go_on_when_a_node_is_lost() {
    let net = testing::cluster(3).await;
    for node in ["a", "b", "c"] {
        net.run_on(node, run_shop()).await;
        net.settle().await;
    }
    assert_eq!(net.run_on("b", buy("tea")).await, Ok(1));
    net.kill("a");
    net.settle().await;
    // The new cart is empty, because the old one was only in the memory of the lost node.
    assert_eq!(net.run_on("b", buy("milk")).await, Ok(1));
}

#[derive(Serialize, Deserialize)]
struct Wallet {
    cents: u64,
}

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(_customer: String) -> Self {
        Self { cents: 0 }
    }

    #[call]
    fn pay_in(&mut self, cents: u64) -> u64 {
        self.cents += cents;
        self.cents
    }
}

#[tokio::test(start_paused = true)]
async fn a_wallet_survives_the_crash_of_its_node() {
    let net = testing::cluster(2).await;
    net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    net.run_on("a", Wallet::host(())).await.unwrap();
    assert_eq!(net.run_on("b", Wallet::of("ann").pay_in(5)).await, Ok(5));
    net.kill("a");
    net.run_on("b", Wallet::host(())).await.unwrap();
    net.settle().await;
    assert_eq!(net.run_on("b", Wallet::of("ann").pay_in(2)).await, Ok(7));
}

#[derive(Serialize, Deserialize)]
struct Account {
    cents: u64,
}

#[noex::server(entity, durable, protocol = "account")]
impl Account {
    fn init(_number: u64) -> Self {
        Self { cents: 100 }
    }

    #[call]
    fn transfer(&mut self, to: u64, cents: u64, cx: &mut Context<Self>) {
        self.cents -= cents;
        cx.deliver(Self::of(to)).deposit(cents);
    }

    #[cast]
    fn deposit(&mut self, cents: u64) {
        self.cents += cents;
    }

    #[call]
    fn balance(&self) -> u64 {
        self.cents
    }
}

async fn host_accounts() {
    Account::host(()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_transfer_survives_a_crash_at_any_moment() {
    testing::crash_at_each_commit(host_accounts, async || {
        Account::of(1).transfer(2, 30).once().await.unwrap();
        testing::delivered().await;
        assert_eq!(Account::of(1).balance().once().await, Ok(70));
        assert_eq!(Account::of(2).balance().once().await, Ok(130));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_cart_on_the_larger_side_is_kept_after_a_split() {
    let net = testing::cluster(3).await;
    for node in ["a", "b", "c"] {
        net.run_on(node, run_shop()).await;
        net.settle().await;
    }
    assert_eq!(net.run_on("a", buy("tea")).await, Ok(1));
    net.split(&["a"]);
    net.settle().await;
    // Now each side has a cart.
    assert_eq!(net.run_on("a", buy("milk")).await, Ok(2));
    assert_eq!(net.run_on("b", buy("milk")).await, Ok(1));
    net.heal();
    net.settle().await;
    assert_eq!(net.run_on("a", buy("bread")).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn a_short_pause_of_a_node_only_delays_its_customers() {
    let net = testing::cluster(2).await;
    net.run_on("a", run_shop()).await;
    net.settle().await;
    let asked = Instant::now();
    net.freeze("a", Duration::from_secs(4));
    assert_eq!(net.run_on("b", buy("tea")).await, Ok(1));
    assert!(asked.elapsed() >= Duration::from_secs(4));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_pauses_for_too_long_is_down_and_comes_back() {
    let net = testing::cluster(2).await;
    for node in ["a", "b"] {
        net.run_on(node, run_shop()).await;
        net.settle().await;
    }
    assert_eq!(net.run_on("a", buy("tea")).await, Ok(1));
    let mut events = net.node("b").cluster().subscribe();
    let nap = net.run_on("a", async {
        let before = Instant::now();
        sleep(Duration::from_millis(1)).await;
        before.elapsed()
    });
    let freeze = async { net.freeze("a", Duration::from_secs(20)) };
    let (nap, ()) = tokio::join!(nap, freeze);
    assert!(nap >= Duration::from_secs(20), "the clock jumps");
    net.settle().await;
    let id = net.node("a").id().clone();
    let reason = NodeDownReason::HeartbeatTimeout;
    let down = ClusterEvent::NodeDown { id, reason };
    assert_eq!(events.next().await, Some(Ok(down)));
    let up = events.next().await;
    assert!(matches!(up, Some(Ok(ClusterEvent::NodeUp(_)))));
    // Node `b` has started a new, empty cart in the meantime. The cluster keeps the new cart.
    assert_eq!(net.run_on("a", buy("milk")).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn the_cart_moves_when_its_node_is_restarted() {
    let net = testing::cluster(2).await;
    for node in ["a", "b"] {
        net.run_on(node, run_shop()).await;
        net.settle().await;
    }
    let stopped = net.node("a");
    net.restart("a").await;
    assert_eq!(stopped.cluster().status(), Status::Stopped);
    assert_eq!(net.run_on("a", buy("tea")).await, Ok(1));
    let holder = net.node("a").registry().whereis("cart").unwrap();
    assert!(net.node("b").local().is_alive(holder));
}

#[tokio::test(start_paused = true)]
async fn a_group_has_members_on_all_nodes_that_are_up() {
    let net = testing::cluster(3).await;
    for node in ["a", "b", "c"] {
        let start = async { Cart::start(()).name(Group("carts")).await };
        net.run_on(node, start).await.unwrap();
    }
    net.settle().await;
    let members = |node| net.node(node).registry().members("carts").len();
    assert_eq!(["a", "b", "c"].map(members), [3, 3, 3]);
    net.power_off("c");
    sleep(Duration::from_secs(1)).await;
    assert_eq!(["a", "b"].map(members), [3, 3]);
    net.settle().await;
    assert_eq!(["a", "b"].map(members), [2, 2]);
    // A node that has started knows all members.
    let c = net.start("c").await;
    assert_eq!(members("c"), 2);
    let info = net.node("a").cluster().node_info(c.id()).await.unwrap();
    assert!(info.process_count > 0);
}

/// Lets customers on three nodes add items at the same time. Returns the places of their items.
async fn race(seed: u64) -> [Vec<usize>; 3] {
    let net = testing::cluster_with_seed(4, seed).await;
    net.run_on("a", run_shop()).await;
    net.settle().await;
    let customer = async |node| {
        let mut places = Vec::new();
        for _ in 0..20 {
            places.push(net.run_on(node, buy("tea")).await.unwrap());
        }
        places
    };
    tokio::join!(customer("b"), customer("c"), customer("d")).into()
}

#[tokio::test(start_paused = true)]
async fn the_same_seed_gives_the_same_run() {
    let first = race(7).await;
    assert_eq!(race(7).await, first);
    assert_ne!(race(8).await, first);
}

#[tokio::test(start_paused = true)]
async fn a_clock_offset_applies_to_every_node_with_the_name() {
    let net = testing::cluster(2).await;
    let clock = |name| net.node(name).local().wall_clock();
    let ahead = Duration::from_secs(3);
    net.set_clock_offset("b", ahead);
    net.set_clock_offset("c", 2 * ahead);
    assert_eq!(clock("b"), clock("a") + ahead);
    net.restart("b").await;
    net.start("c").await;
    assert_eq!(clock("b"), clock("a") + ahead);
    assert_eq!(clock("c"), clock("a") + 2 * ahead);
}
