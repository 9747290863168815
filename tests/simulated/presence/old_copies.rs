//! A node that was frozen during a partition has an old copy of the other side's members.

use std::collections::BTreeMap;
use std::time::Duration;

use noex::testing::cluster_with_seed;
use noex_testkit::quick_or_thorough;
use tokio::time::{sleep, timeout};

use crate::members::{ROOM, watch};

#[tokio::test(start_paused = true)]
async fn an_old_member_does_not_stay_if_a_frozen_node_wakes_as_a_partition_ends() {
    for seed in quick_or_thorough(0..2, 0..40) {
        let net = cluster_with_seed(5, seed).await;
        net.set_delay(Duration::from_millis(1)..=Duration::from_millis(20));
        // The others lose the node that is cut off, but not the frozen one.
        net.set_detection_time(Duration::from_secs(9));
        let old = net.run_on("c", ROOM.enter(&1_u32)).await.unwrap();
        net.settle().await;

        net.split(&["a"]);
        sleep(Duration::from_secs(2)).await;
        net.freeze("b", Duration::from_secs(8));
        let frozen = sleep(Duration::from_millis(8_000 - seed % 8 * 20));
        drop(old);
        let new = net.run_on("c", ROOM.enter(&2_u32)).await.unwrap();
        frozen.await;
        let mut watcher = watch(&net, "a").await;
        assert_eq!(watcher.recv().await.unwrap(), []);

        net.heal();
        let mut view = BTreeMap::new();
        while let Ok(changes) = timeout(Duration::from_secs(10), watcher.recv()).await {
            view.extend(changes.unwrap());
        }
        view.retain(|_, value| value.is_some());
        assert_eq!(view, [(new.pid(), Some(2))].into(), "seed {seed}");
    }
}
