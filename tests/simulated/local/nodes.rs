//! Nodes without `#[noex::main]`: in a program, in a library, and in a unit test.

use std::time::Duration;

use noex::prelude::*;
use noex::testing;
use tokio::time::sleep;

struct Visits(u32);

#[noex::server(entity)]
impl Visits {
    fn init(_page: u8) -> Self {
        Self(0)
    }

    #[call]
    fn count(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }

    #[cast]
    fn add(&mut self) {
        self.0 += 1;
    }

    #[call]
    fn node_pid(&self) -> Pid {
        Node::current().unwrap().local().pid()
    }
}

/// A server of the program that uses a library.
struct User(Node);

#[noex::server]
impl User {
    fn init(library: Node) -> Self {
        Self(library)
    }

    #[call]
    async fn visit(&mut self) -> u32 {
        self.0.within(Visits::of(1).count()).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c88_the_node_of_a_library_does_not_disturb_that_of_its_program() {
    let program = Node::start_local().await;
    let libraries = [Node::start_private().await, Node::start_private().await];
    Visits::host(()).await.unwrap();
    assert_eq!(Visits::of(1).count().await, Ok(1));

    for library in libraries {
        library.within(Visits::host(())).await.unwrap();
        let user = User::start(library.clone()).await.unwrap();
        assert_eq!(user.visit().await, Ok(1));
        let found = library.within(Visits::of(1).node_pid()).await;
        assert_eq!(found, Ok(library.local().pid()));
        library.stop().await;
    }
    assert_eq!(Visits::of(1).count().await, Ok(2));
    program.stop().await;
}

#[test]
fn two_runtimes_have_a_current_node_each() {
    let runtimes = [(); 2].map(|()| tokio::runtime::Runtime::new().unwrap());
    let _nodes = runtimes
        .each_ref()
        .map(|runtime| runtime.block_on(Node::start_local()));
    for runtime in &runtimes {
        runtime.block_on(async {
            Visits::host(()).await.unwrap();
            assert_eq!(Visits::of(1).count().await, Ok(1));
        });
    }
}

#[derive(Serialize, Deserialize)]
struct Order {}

#[noex::server(entity, durable, protocol = "order")]
impl Order {
    fn init(_number: u8) -> Self {
        Self {}
    }

    #[call]
    fn place(&self, cx: &mut Context<Self>) {
        cx.deliver(Stock::of(1)).reserve(2);
    }
}

#[derive(Serialize, Deserialize)]
struct Stock {}

#[noex::server(entity, durable, protocol = "stock")]
impl Stock {
    fn init(_product: u8) -> Self {
        Self {}
    }

    #[cast]
    fn reserve(&self, _count: u32) {}
}

#[derive(Serialize, Deserialize)]
struct StandIn(Vec<u32>);

#[noex::server(entity, durable, protocol = "stock")]
impl StandIn {
    fn init(_product: u8) -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn reserve(&mut self, count: u32) {
        self.0.push(count);
    }

    #[call]
    fn reserved(&self) -> Vec<u32> {
        self.0.clone()
    }
}

async fn place_an_order_after(pause: Duration) -> Vec<u32> {
    let _node = testing::node().await;
    Order::host(()).await.unwrap();
    StandIn::host(()).await.unwrap();
    sleep(pause).await;
    Order::of(1).place().await.unwrap();
    testing::delivered().await;
    StandIn::of(1).reserved().await.unwrap()
}

#[tokio::test]
async fn contract_c88_one_line_sets_up_the_test_of_a_durable_handler() {
    assert_eq!(place_an_order_after(Duration::ZERO).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn the_node_of_a_test_works_after_an_idle_day() {
    assert_eq!(place_an_order_after(Duration::from_hours(24)).await, [2]);
}

#[tokio::test]
async fn a_private_node_stores_and_stops_without_being_current() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file:{}", folder.path().join("library.redb").display());
    for expected in [vec![2], vec![2, 2]] {
        let node = Node::start_private().await;
        node.open_store(&url).await.unwrap();
        let reserved = node.within(async {
            Order::host(()).await.unwrap();
            StandIn::host(()).await.unwrap();
            Order::of(1).place().await.unwrap();
            testing::delivered().await;
            StandIn::of(1).reserved().await
        });
        assert_eq!(reserved.await, Ok(expected));
        assert!(Node::current().is_none());
        node.stop().await;
    }
}

/// A durable server of the program that uses a library.
#[derive(Serialize, Deserialize)]
struct Customer(#[serde(skip)] Option<Node>, u32);

#[noex::server(entity, durable, protocol = "customer")]
impl Customer {
    fn init(_number: u8, library: Node) -> Self {
        Self(Some(library), 0)
    }

    #[call]
    async fn visit(&mut self) {
        self.1 += 1;
        let library = self.0.clone().unwrap();
        library.within(async { Visits::of(1).add().unwrap() }).await;
    }
}

#[tokio::test]
async fn a_cast_within_a_library_arrives_if_a_durable_handler_makes_it() {
    let _program = testing::node().await;
    let library = Node::start_private().await;
    library.within(Visits::host(())).await.unwrap();
    Customer::host(library.clone()).await.unwrap();
    Customer::of(1).visit().await.unwrap();
    assert_eq!(library.within(Visits::of(1).count()).await, Ok(2));
}
