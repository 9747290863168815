//! The claims of dynamic children leave the store, and their epochs still rise.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use noex::prelude::*;
use noex::store::Store;
use noex::testing::{TestCluster, cluster_with_seed};
use noex_durable::backend::{Key, Row, Version};
use noex_testkit::quick_or_thorough;
use test_servers::lists::{millis, secs};
use tokio::time::{sleep, timeout};

const WATERMARK: &[u8] = b"\xfdexpired";

#[derive(Serialize, Deserialize)]
struct Feed(u64);

#[noex::server(durable, protocol = "feed")]
impl Feed {
    fn init() -> Self {
        Self(0)
    }

    /// Returns the number of calls so far, and the epoch.
    #[call]
    fn visit(&mut self, cx: &mut Context<Self>) -> (u64, u64) {
        self.0 += 1;
        (self.0, cx.epoch())
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c97_a_reused_id_has_its_state_and_a_higher_epoch_after_its_claim_was_purged() {
    let net = cluster_with_seed(2, 1).await;
    let store = net.open_store("a").await.unwrap();
    net.open_store("b").await.unwrap();
    for node in ["a", "b"] {
        let feeds = DistributedSupervisor::dynamic("feeds", |id, ()| {
            ChildSpec::new(id, || Feed::start(()))
        });
        net.run_on(node, async { feeds.start().await })
            .await
            .unwrap();
    }
    let run_once = async |id: &str| {
        let feeds = DynamicChildren::<()>::of("feeds");
        feeds.start_child(id, ()).await.unwrap();
        let visit = Global(format!("feeds/{id}")).visit().await.unwrap();
        feeds.terminate_child(id).await.unwrap();
        visit
    };

    let mut last_epoch = 0;
    let day = Duration::from_hours(25);
    for (pause, visits) in [secs(0), secs(15), day, day].into_iter().zip(1..) {
        sleep(pause).await;
        if pause == day {
            // A test cluster only purges while it has work.
            net.run_on("a", run_once("other")).await;
            assert_eq!(claim_row(&store, "feeds/acme").await, None);
        }
        let (count, epoch) = net.run_on("b", run_once("acme")).await;
        assert_eq!(count, visits);
        assert!(epoch > last_epoch, "{epoch} follows {last_epoch}");
        last_epoch = epoch;
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_free_claims_of_a_dynamic_supervisor_expire_also_after_a_crash() {
    let (net, [a, b]) = separate_nodes(1).await;
    let abandoned = Vec::from_iter((0..300).map(|number| format!("feeds/{number}")));
    let mut claims = Vec::new();
    for item in &abandoned {
        claims.push(a.claim(&item.as_str().into()).await.unwrap());
    }
    claims.push(b.claim(&"feeds/held".into()).await.unwrap());
    drop(b.claim(&"feeds2/released".into()).await.unwrap());
    net.kill("a");
    sleep(secs(75)).await;

    for item in &abandoned {
        assert_eq!(claim_row(&b, item).await.unwrap().data, None, "{item}");
    }
    for item in ["feeds/held", "feeds2/released"] {
        assert!(claim_row(&b, item).await.unwrap().data.is_some(), "{item}");
    }
    drop(claims);
}

#[tokio::test(start_paused = true)]
async fn one_node_gets_a_new_claim_while_the_watermark_rises() {
    for seed in quick_or_thorough(0..2, 0..20) {
        let (_net, [a, b]) = separate_nodes(seed).await;
        for number in 1..40 {
            let item: Arc<str> = format!("feeds/{number}").into();
            let (first, second, ()) = tokio::join!(
                timeout(millis(100), claim_after(millis(2), &a, &item)),
                timeout(millis(100), claim_after(millis(3), &b, &item)),
                write_and_crash(&a, watermark(number)),
            );
            assert_ne!(first.is_ok(), second.is_ok(), "{item} with seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_after_the_reservation_of_a_claim_does_not_lower_its_epoch() {
    let (_net, [a, b]) = separate_nodes(1).await;
    let reservation = Row {
        format: 1,
        ..Row::plain(Key::claim(b"feeds/acme"), Version::FIRST, Some("c".into()))
    };
    write_and_crash(&a, watermark(70)).await;
    write_and_crash(&a, reservation).await;

    let _claim = b.claim(&"feeds/acme".into()).await.unwrap();
    assert_eq!(claim_row(&b, "feeds/acme").await.unwrap().version.get(), 71);
}

#[tokio::test(start_paused = true)]
async fn a_node_without_the_supervisor_does_not_reuse_the_version_of_a_purged_claim() {
    let net = cluster_with_seed(2, 1).await;
    let a = net.open_store("a").await.unwrap();
    let b = net.open_store("b").await.unwrap();
    b.leases().expire_claims("feeds");
    let item = "feeds/acme".into();
    drop(a.claim(&item).await.unwrap());
    let claim = b.claim(&item).await.unwrap();
    let epoch = claim_row(&b, &item).await.unwrap().version;
    drop(claim);

    sleep(Duration::from_hours(25)).await;
    // A test cluster only purges while it has work.
    drop(b.claim(&"other".into()).await.unwrap());
    assert_eq!(claim_row(&b, &item).await, None);
    let _claim = a.claim(&item).await.unwrap();
    assert!(claim_row(&a, &item).await.unwrap().version > epoch);
}

/// Returns the stores of two nodes that can't reach each other.
async fn separate_nodes(seed: u64) -> (TestCluster, [Store; 2]) {
    let net = cluster_with_seed(2, seed).await;
    net.split(&["a"]);
    net.settle().await;
    let stores = [
        net.open_store("a").await.unwrap(),
        net.open_store("b").await.unwrap(),
    ];
    for store in &stores {
        store.leases().expire_claims("feeds");
    }
    (net, stores)
}

async fn claim_after(delay: Duration, store: &Store, item: &Arc<str>) -> noex_durable::Claim {
    sleep(delay).await;
    store.claim(item).await.unwrap()
}

async fn claim_row(store: &Store, item: &str) -> Option<Row> {
    let keys = [Key::claim(item.as_bytes())];
    let stored = store.backend().read(&keys).await.unwrap().remove(0)?;
    Some(stored.row)
}

fn watermark(version: u64) -> Row {
    Row::plain(
        Key::claim(WATERMARK),
        Version::new(version),
        Some(Bytes::new()),
    )
}

/// Writes `row` under a lease that ends right afterwards.
async fn write_and_crash(store: &Store, row: Row) {
    let backend = store.backend();
    let lease = backend.begin_lease().await.unwrap();
    assert_eq!(
        backend.write(lease, [row.into()].into()).await,
        Ok(Vec::new())
    );
    backend.close(lease).await.unwrap();
}
