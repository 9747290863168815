//! A durable feed passes records on, and acknowledges them after its commits.

use std::time::Duration;

use noex::prelude::*;
use noex::testing::{self, Fault, TestCluster, cluster};
use noex_testkit::quick_or_thorough;
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

use super::source::{self, Reader, Source};

#[derive(Default, Serialize, Deserialize)]
struct Relay {
    position: u64,
    #[serde(skip)]
    reader: Reader,
}

#[noex::server(durable, protocol = "relay")]
impl Relay {
    fn init() -> Self {
        Self::default()
    }

    /// Like a broker, the source repeats what is not acknowledged.
    #[continue_]
    fn open(&mut self) {
        self.reader = Reader::after(source::with(|source| source.acknowledged));
    }

    #[next(then = forward)]
    async fn next_record(&mut self) -> u64 {
        self.reader.next().await
    }

    fn forward(&mut self, number: u64, cx: &mut Context<Self>) {
        source::with(|source| source.handled += 1);
        if number > self.position {
            self.position = number;
            cx.deliver(Book::of(0)).add(number);
        }
        if source::with(|source| source.is_hasty) {
            acknowledge(number);
        } else {
            cx.spawn(async move { acknowledge(number) });
        }
    }
}

fn acknowledge(number: u64) {
    source::with(|source| source.acknowledged = source.acknowledged.max(number));
}

#[derive(Serialize, Deserialize)]
struct Book(Vec<u64>);

#[noex::server(entity, durable, protocol = "book")]
impl Book {
    const fn init(_key: u8) -> Self {
        Self(Vec::new())
    }

    #[cast]
    fn add(&mut self, number: u64) {
        self.0.push(number);
    }

    #[call]
    fn numbers(&self) -> Vec<u64> {
        self.0.clone()
    }
}

async fn host_all() {
    Book::host(()).await.unwrap();
    let relay = ChildSpec::new("relay", || Relay::start(()));
    let relays = DistributedSupervisor::builder("relays").child(relay);
    relays.start().await.unwrap();
}

async fn host(net: &TestCluster, node: &str) {
    net.open_store(node).await.unwrap();
    net.run_on(node, host_all()).await;
}

async fn check_book(count: u64) {
    assert_eq!(Book::of(0).numbers().await, Ok(Vec::from_iter(1..=count)));
    assert_eq!(source::with(|source| source.acknowledged), count);
}

#[tokio::test(start_paused = true)]
async fn contract_c105_records_are_passed_on_exactly_once_through_crashes_and_moves() {
    let net = cluster(3).await;
    net.set_store_write_time(millis(30));
    for node in ["a", "b", "c"] {
        host(&net, node).await;
    }
    let publish_for = async |time: Duration| {
        for _ in 0..time.as_millis() / 100 {
            sleep(millis(100)).await;
            source::publish(1);
        }
        // A commit is on its way.
        sleep(millis(10)).await;
    };

    for is_crash in [true, false] {
        for node in ["a", "b", "c"] {
            publish_for(secs(3)).await;
            if is_crash {
                net.kill(node);
            } else {
                net.stop(node).await;
            }
            sleep(secs(30)).await;
            net.start(node).await;
            host(&net, node).await;
        }
    }
    sleep(secs(30)).await;
    assert!(source::starts() > 2);
    net.run_on("a", check_book(6 * 30)).await;
}

#[tokio::test(start_paused = true)]
async fn contract_c105_events_and_acknowledgements_wait_for_a_stalled_store() {
    let net = cluster(1).await;
    host(&net, "a").await;
    sleep(secs(5)).await;
    net.stall_commits(secs(3));
    source::publish(2_000);
    sleep(secs(2)).await;
    let handled = source::with(|source| source.handled);
    assert!((2..=1_024).contains(&handled), "{handled} events");
    assert_eq!(source::with(|source| source.acknowledged), 0);

    sleep(secs(30)).await;
    net.run_on("a", check_book(2_000)).await;
}

fn explore_relay(is_hasty: bool) -> testing::Explore<'static> {
    let new_source = move || {
        let new = Source {
            is_hasty,
            ..Source::default()
        };
        source::with(|source| *source = new);
    };
    let scenario = async |()| {
        source::publish(2);
        testing::quiet().await;
        check_book(2).await;
    };
    testing::explore(new_source, async |()| host_all().await, scenario)
}

#[tokio::test]
async fn contract_c105_explore_passes_a_feed_that_acknowledges_after_its_commit() {
    let runs = quick_or_thorough(10, 200);
    explore_relay(false).faults(Fault::COMMON).runs(runs).await;
}

#[tokio::test]
#[should_panic(expected = "event")]
async fn contract_c105_explore_finds_an_acknowledgement_before_the_commit() {
    explore_relay(true).await;
}
