//! Entities that call each other.

use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_testkit::quick_or_thorough;
use test_servers::lists::secs;
use tokio::time::{Instant, sleep};

const NODES: [&str; 3] = ["a", "b", "c"];

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Way {
    Plain,
    Once,
    Failing,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Step {
    Call(u64, Way),
    Sleep(Duration),
}

#[derive(Serialize, Deserialize)]
struct Relay(u64);

#[noex::server(entity, durable, protocol = "relay")]
impl Relay {
    const fn init(_key: u64) -> Self {
        Self(0)
    }

    /// Takes the steps up to the first call, and leaves the others to the called relay.
    #[call]
    async fn take(&mut self, mut steps: Vec<Step>) -> Result<(), CallError> {
        self.0 += 1;
        while !steps.is_empty() {
            match steps.remove(0) {
                Step::Sleep(time) => sleep(time).await,
                Step::Call(key, way) => {
                    let next = Self::of(key);
                    let call = next.take(steps).timeout(secs(10));
                    return match way {
                        Way::Plain => call.await?,
                        Way::Once => call.once().await?,
                        Way::Failing => call.fail_on_deadlock().await?,
                    };
                }
            }
        }
        Ok(())
    }
}

async fn relays(hosts: usize) -> TestCluster {
    let net = cluster(NODES.len()).await;
    for node in NODES {
        net.node(node).local().keep_events();
        net.open_store(node).await.unwrap();
    }
    for node in &NODES[..hosts] {
        let host = Relay::host(()).min_hosts(hosts);
        net.run_on(node, host).await.unwrap();
    }
    net
}

async fn take(net: &TestCluster, key: u64, steps: Vec<Step>) -> Result<(), CallError> {
    let first = Relay::of(key);
    net.run_on("a", first.take(steps).timeout(secs(60))).await?
}

fn reports(net: &TestCluster) -> Vec<String> {
    let events = NODES
        .iter()
        .flat_map(|node| net.node(node).local().events());
    let reports = events.filter(|event| event.kind == EventKind::Deadlock);
    reports.map(|event| event.text).collect()
}

#[tokio::test(start_paused = true)]
async fn a_cycle_of_entities_is_reported_once_with_their_keys_wherever_they_run() {
    for hosts in [1, 3] {
        for way in [Way::Plain, Way::Once] {
            for &length in quick_or_thorough(&[3][..], &[2, 3, 8]) {
                let net = relays(hosts).await;
                let steps = (1..=length).map(|key| Step::Call(key % length, way));
                let outcome = take(&net, 0, steps.collect()).await;
                assert_eq!(outcome, Err(CallError::Timeout));
                let reports = reports(&net);
                assert_eq!(reports.len(), 1, "{hosts} {way:?} {length}: {reports:?}");
                for key in 0..length {
                    let entity = format!("::Relay {key})");
                    assert!(reports[0].contains(&entity), "{reports:?}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_call_that_asks_for_it_fails_in_a_deadlock_between_nodes() {
    let net = relays(3).await;
    for failing in 0..6 {
        let mut steps = Vec::from_iter((1..=6).map(|key| Step::Call(key % 6, Way::Plain)));
        steps[failing] = Step::Call((failing as u64 + 1) % 6, Way::Failing);
        let began = Instant::now();
        assert_eq!(take(&net, 0, steps).await, Err(CallError::Deadlock));
        assert!(began.elapsed() < secs(4), "{:?}", began.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_cycle_is_found_whichever_call_closes_it_and_however_late() {
    let net = relays(3).await;
    for key in 1..12 {
        let late = vec![Step::Sleep(secs(3)), Step::Call(0, Way::Failing)];
        let early = vec![Step::Sleep(secs(1)), Step::Call(key, Way::Plain)];
        let outcomes = tokio::join!(take(&net, key, late), take(&net, 0, early));
        assert_eq!(outcomes, (Err(CallError::Deadlock), Ok(())), "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_chain_of_slow_calls_through_all_nodes_is_no_deadlock() {
    let net = relays(3).await;
    let mut steps = Vec::from_iter((1..12).map(|key| Step::Call(key, Way::Failing)));
    steps.push(Step::Sleep(secs(6)));
    assert_eq!(take(&net, 0, steps).await, Ok(()));
    assert_eq!(reports(&net), [""; 0]);
}
