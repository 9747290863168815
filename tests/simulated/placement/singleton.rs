//! A singleton as a distributed child, and the switch to it from a child that stands by.

use std::sync::Arc;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_testkit::{quick_or_thorough, seeds};
use test_servers::fragile::{BROKEN, FragileClient, Health, singleton, standby};
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

use crate::failing::{Ward, down};

/// The node `d` only sends.
const HOSTS: [&str; 3] = ["a", "b", "c"];

async fn run(net: &TestCluster, node: &str, child: ChildSpec) {
    let root = Supervisor::builder().child(child);
    net.run_on(node, root.start()).await.unwrap();
    sleep(secs(1)).await;
}

async fn place(net: &TestCluster) -> String {
    let call = async { Global("gold").node_name().timeout(secs(1)).await };
    net.run_on("d", call).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_rolling_deployment_switches_the_recipe_of_a_singleton_and_back() {
    for seed in seeds(quick_or_thorough(0..3, 0..30)) {
        let net = cluster_with_seed(4, seed).await;
        let ward = Arc::<Ward>::default();
        for node in HOSTS {
            run(&net, node, standby(ward.shared())).await;
        }
        let mut order = HOSTS;
        order.rotate_left(usize::try_from(seed % 3).unwrap());
        for recipe in [singleton, standby] {
            for node in order {
                let holder = place(&net).await;
                ward.take_starts();
                net.stop(node).await;
                assert_ne!(place(&net).await, node, "seed {seed}");
                net.start(node).await;
                run(&net, node, recipe(ward.shared())).await;
                sleep(secs(15)).await;
                assert_eq!(
                    ward.take_starts().len(),
                    usize::from(holder == node),
                    "seed {seed}"
                );
                assert_eq!(down(&net, &HOSTS), [""; 0]);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_singleton_loses_no_cast_in_a_deployment_with_a_broken_node() {
    let net = cluster(4).await;
    let ward = Arc::<Ward>::default();
    ward.set(&HOSTS, Health::Slow(millis(300)));
    for node in HOSTS {
        run(&net, node, singleton(ward.shared())).await;
    }
    ward.set(&["b"], BROKEN);
    let deploy = async {
        for node in HOSTS {
            net.restart(node).await;
            run(&net, node, singleton(ward.shared())).await;
        }
    };
    let send = async {
        for number in 0..400 {
            net.run_on("d", async { Global("gold").note(number) })
                .await
                .unwrap();
            sleep(millis(20)).await;
        }
    };
    tokio::join!(deploy, send);
    sleep(secs(5)).await;
    assert_eq!(ward.notes(), Vec::from_iter(0..400));
}

#[tokio::test(start_paused = true)]
async fn a_distributed_child_that_loses_its_name_after_a_partition_stands_by_again() {
    let net = cluster(4).await;
    let ward = Arc::<Ward>::default();
    run(&net, "a", standby(ward.shared())).await;
    run(&net, "b", singleton(ward.shared())).await;
    net.split(&["b"]);
    sleep(secs(30)).await;
    assert_eq!(ward.take_starts(), ["a", "b"]);

    net.heal();
    sleep(secs(30)).await;
    assert_eq!(place(&net).await, "a");
    assert_eq!(net.node("b").registry().whereis("singletons/gold"), None);
    net.stop("a").await;
    assert_eq!(place(&net).await, "b");
}
