//! The errors and log lines of a program that is only partly migrated from one node to a cluster.

use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::secs;
use tokio::time::sleep;

const NODES: [&str; 3] = ["a", "b", "c"];

struct Feed;

#[noex::server(local)]
impl Feed {
    const fn init() -> Self {
        Self
    }

    #[call]
    const fn position(&self) -> u64 {
        7
    }
}

struct Book;

#[noex::server(entity)]
impl Book {
    const fn init(_number: u64) -> Self {
        Self
    }

    #[call]
    const fn depth(&self) -> u64 {
        3
    }

    #[call]
    const fn scaled(&self, factor: NodeLocal<u64>) -> u64 {
        3 * factor.0
    }
}

async fn three_hosts() -> TestCluster {
    let net = cluster(3).await;
    for node in NODES {
        net.node(node).local().keep_events();
        let feed = ChildSpec::new("first", || Feed::start(()).name("feed"));
        let feeds = DistributedSupervisor::builder("feeds").child(feed);
        net.run_on(node, feeds.start()).await.unwrap();
        net.run_on(node, Book::host(())).await.unwrap();
    }
    sleep(secs(30)).await;
    net
}

/// Makes the call on each node, and checks that the failures and the log name the fix. Returns on
/// how many nodes the call has failed.
async fn failures<F>(net: &TestCluster, call: impl Fn() -> F, fix: &str, server: &str) -> usize
where
    F: Future<Output = Result<u64, CallError>> + Send + 'static,
{
    let mut count = 0;
    for node in NODES {
        let outcome = net.run_on(node, call()).await;
        let events = net.node(node).local().events().into_iter();
        let mut mistakes = events.filter(|event| event.kind == EventKind::ProgrammingError);
        if let Err(error) = outcome {
            count += 1;
            assert!(error.to_string().contains(fix), "{error}");
            let line = mistakes.next().unwrap().text;
            assert!(line.contains(fix) && line.contains(server), "{line}");
        }
        assert_eq!(mistakes.count(), 0);
    }
    count
}

#[tokio::test(start_paused = true)]
async fn a_call_to_a_distributed_child_that_is_still_local_names_the_fix() {
    let net = three_hosts().await;
    let call = || async { FeedClient::position(&Global("feeds/first")).await };
    assert_eq!(
        failures(&net, call, "remove `local`", "feeds/first").await,
        2
    );
}

#[tokio::test(start_paused = true)]
async fn a_call_to_an_entity_with_a_local_value_names_the_fix() {
    let net = three_hosts().await;
    let call = || async { Book::of(1_u64).scaled(NodeLocal(2)).await };
    assert_eq!(failures(&net, call, "`NodeLocal`", "Book").await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_call_to_the_local_name_of_a_distributed_child_names_the_fix() {
    let net = three_hosts().await;
    let call = || async { Feed::at("feed").position().await };
    assert_eq!(failures(&net, call, "`Global", "Feed").await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_call_to_the_former_local_name_of_an_entity_names_the_fix() {
    let net = three_hosts().await;
    let call = || async { Book::at("book 1").depth().await };
    assert_eq!(failures(&net, call, "key", "Book").await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_call_to_the_former_local_name_of_a_dynamic_child_names_the_fix() {
    let net = cluster(1).await;
    net.node("a").local().keep_events();
    let feed = |id: &str, (): ()| ChildSpec::new(id, || Feed::start(()));
    let feeds = DistributedSupervisor::dynamic("feeds", feed);
    net.run_on("a", feeds.start()).await.unwrap();
    sleep(secs(30)).await;
    let call = async {
        let feeds = DynamicChildren::<()>::of("feeds");
        feeds.start_child("acme", ()).await.unwrap();
        Feed::at("acme").position().await
    };
    assert_eq!(net.run_on("a", call).await, Err(CallError::NoProcess));
    let events = net.node("a").local().events();
    let names_the_fix = |text: &str| text.contains("`Global") && text.contains("Feed");
    assert!(events.iter().any(|event| names_the_fix(&event.text)));
}

#[tokio::test(start_paused = true)]
async fn a_missing_supervisor_is_not_logged_because_another_one_is_distributed() {
    let net = cluster(1).await;
    net.node("a").local().keep_events();
    let tree = ChildSpec::supervisor("tree", || Supervisor::builder().start());
    let trees = DistributedSupervisor::builder("trees").child(tree);
    net.run_on("a", trees.start()).await.unwrap();
    let stop = async { Supervisor::at("absent").stop().await };
    assert_eq!(net.run_on("a", stop).await, Err(CallError::NoProcess));
    let mut events = net.node("a").local().events().into_iter();
    assert!(events.all(|event| event.kind != EventKind::ProgrammingError));
}

#[tokio::test(start_paused = true)]
async fn a_missing_name_of_a_type_that_stays_on_its_node_is_not_logged() {
    let net = cluster(1).await;
    net.node("a").local().keep_events();
    net.run_on("a", Book::host(())).await.unwrap();
    let call = async { Feed::at("feed").position().await };
    assert_eq!(net.run_on("a", call).await, Err(CallError::NoProcess));
    let mut events = net.node("a").local().events().into_iter();
    assert!(events.all(|event| event.kind != EventKind::ProgrammingError));
}

#[tokio::test(start_paused = true)]
async fn dropping_a_node_with_an_entity_does_not_call_the_entity_late() {
    let node = Node::start_local().await;
    let local = node.local().clone();
    local.keep_events();
    Book::host(()).await.unwrap();
    assert_eq!(Book::of(1_u64).depth().await, Ok(3));
    drop(node);
    sleep(secs(30)).await;
    let lines = Vec::from_iter(local.events().into_iter().map(|event| event.text));
    assert!(!lines.concat().contains("in time"), "{lines:?}");
    assert_eq!(local.processes(), []);
}
