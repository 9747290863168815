//! Hosts with different versions of an entity type.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use test_servers::lists::{events, for_keys, secs};
use tokio::time::sleep;

#[derive(Serialize, Deserialize)]
struct Old {
    count: u64,
}

#[noex::server(entity, movable, protocol = "counter")]
impl Old {
    fn init(_key: u64) -> Self {
        Self { count: 0 }
    }

    #[call]
    fn add(&mut self, by: u64) -> u64 {
        self.count += by;
        self.count
    }
}

/// Has another field and another call. It can't decode counts above 255.
#[derive(Default, Serialize, Deserialize)]
struct New {
    count: u8,
    #[serde(default)]
    label: String,
}

#[noex::server(entity, movable, protocol = "counter")]
impl New {
    fn init(_key: u64) -> Self {
        Self::default()
    }

    #[call]
    fn add(&mut self, by: u8) -> u8 {
        self.count += by;
        self.count
    }

    #[call]
    fn label(&self) -> String {
        self.label.clone()
    }
}

/// Starts old hosts on "a" and "b", where the count of each key below `keys` is this key.
async fn counters(keys: u64) -> TestCluster {
    let net = cluster(3).await;
    for node in ["a", "b"] {
        net.run_on(node, Old::host(())).await.unwrap();
    }
    for_keys(&net, "c", keys, async |key| Old::of(key).add(key).await).await;
    net
}

async fn upgrade(net: &TestCluster, node: &str) {
    net.restart(node).await;
    net.run_on(node, New::host(())).await.unwrap();
    net.settle().await;
}

async fn counts(net: &TestCluster, keys: u64) -> Vec<u64> {
    for_keys(net, "c", keys, async |key| Old::of(key).add(0).await).await
}

#[tokio::test(start_paused = true)]
async fn a_compatible_version_takes_over_all_states() {
    let net = counters(200).await;
    upgrade(&net, "a").await;
    let unknown = net.run_on("a", New::of(7).label()).await;
    assert!(
        matches!(unknown, Err(CallError::NotUnderstood(_))),
        "{unknown:?}"
    );
    upgrade(&net, "b").await;
    assert_eq!(net.run_on("b", New::of(7).label()).await, Ok(String::new()));
    assert_eq!(counts(&net, 200).await, Vec::from_iter(0..200));
}

#[tokio::test(start_paused = true)]
#[ignore = "takes long: minutes of a simulated cluster"]
async fn a_state_that_can_not_be_decoded_stays_on_old_hosts_as_long_as_there_are_any() {
    let net = counters(400).await;
    for node in ["d", "e"] {
        net.start(node).await;
        net.run_on(node, New::host(())).await.unwrap();
    }
    sleep(secs(60)).await;
    assert!(events(&net, "d", EventKind::StateRefused) > 0);
    upgrade(&net, "a").await;
    assert_eq!(counts(&net, 400).await, Vec::from_iter(0..400));
    assert_eq!(events(&net, "d", EventKind::StateLost), 0);
    upgrade(&net, "b").await;
    assert_eq!(
        counts(&net, 400).await,
        Vec::from_iter((0..256).chain([0; 144]))
    );
    let lost = ["a", "d", "e"].map(|node| events(&net, node, EventKind::StateLost));
    assert_ne!(lost, [0; 3]);
}

#[tokio::test(start_paused = true)]
async fn two_types_with_one_name_are_an_error_at_the_start() {
    let _node = Node::start_local().await;
    Old::host(()).await.unwrap();
    assert!(matches!(
        Old::host(()).await,
        Err(StartError::AlreadyStarted(_))
    ));
    let error = New::host(()).await.unwrap_err().to_string();
    assert!(
        error.contains("both have the protocol name `counter`"),
        "{error}"
    );
    assert_eq!(New::of(1).label().await, Err(CallError::WrongServer));
}
