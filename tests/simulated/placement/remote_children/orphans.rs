//! No child outlives its supervisor, or the connection to it.

use std::time::Duration;

use noex::prelude::*;
use noex::testing::{TestCluster, cluster, cluster_with_seed};
use noex_testkit::{quick_or_thorough, seeds};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use super::stage::{
    HOUR, Script, Stage, Subtree, alive, journal, pass_time, prefer, remote, script, start,
};

fn kill_root(net: &TestCluster) {
    let node = net.node("a");
    let node = node.local();
    node.exit(
        node.pid(),
        node.whereis("root").unwrap(),
        ExitReason::Killed,
    )
    .unwrap();
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_child_that_hangs_in_init_or_terminate_is_no_orphan() {
    let faults: [fn(&TestCluster); 4] = [
        |net| net.kill("a"),
        |net| net.power_off("a"),
        |net| net.split(&["a"]),
        kill_root,
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let net = cluster(3).await;
        net.settle().await;
        let builder = Supervisor::builder().children([
            ChildSpec::remote::<Subtree>("subtree", script("inner"), prefer("b")),
            remote(
                Script {
                    terminate: HOUR,
                    ..script("x")
                },
                "b",
            ),
            remote(
                Script {
                    init: HOUR,
                    ..script("y")
                },
                "c",
            ),
        ]);
        drop(noex_core::task::spawn(
            net.node("a").local(),
            builder.start().name("root"),
        ));
        sleep(Duration::from_secs(3)).await;
        assert_eq!(alive(), "inner@b leaf@c x@b y@c");
        fault(&net);
        pass_time().await;
        assert_eq!(alive(), "", "fault {number}");
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_partition_during_a_slow_init_leaves_one_copy() {
    let net = cluster(3).await;
    let slow = Script {
        init: Duration::from_mins(1),
        ..script("x")
    };
    let partition = async {
        sleep(Duration::from_secs(10)).await;
        assert_eq!(alive(), "x@b");
        net.split(&["b"]);
        pass_time().await;
        net.heal();
    };
    tokio::join!(
        start(&net, Supervisor::builder().child(remote(slow, "bc"))),
        partition
    );
    pass_time().await;
    assert_eq!(journal(), "+x@c");
    assert_eq!(alive(), "x@c");
}

#[tokio::test(start_paused = true)]
async fn a_successor_on_the_same_node_waits_for_the_child_of_a_killed_supervisor() {
    let net = cluster(2).await;
    let slow = Script {
        terminate: Duration::from_secs(3),
        ..script("x")
    };
    let inner = Supervisor::builder().child(ChildSpec::remote::<Stage>("x", slow, prefer("b")));
    let inner = ChildSpec::supervisor("root", move || inner.clone().start().name("root"));
    start(&net, Supervisor::builder().child(inner)).await;
    kill_root(&net);
    pass_time().await;
    assert_eq!(journal(), "+x@b -x@b +x@b");
}

#[tokio::test(start_paused = true)]
async fn after_random_faults_each_remote_child_runs_once() {
    for seed in seeds(quick_or_thorough(0..2, 0..100)) {
        let mut rng = StdRng::seed_from_u64(seed);
        let net = cluster_with_seed(3, seed).await;
        net.set_delay(Duration::ZERO..=Duration::from_millis(20));
        let strategies = [
            Strategy::OneForOne,
            Strategy::RestForOne,
            Strategy::OneForAll,
        ];
        let builder = Supervisor::builder()
            .strategy(strategies[rng.random_range(0..3)])
            .intensity(30, HOUR)
            .child(remote(script("x"), "bc"))
            .child(ChildSpec::remote::<Subtree>(
                "subtree",
                script("inner"),
                prefer("bc"),
            ))
            .child(ChildSpec::remote::<Stage>("y", script("y"), prefer("cb")));
        let supervisor = start(&net, builder).await;

        for _ in 0..8 {
            let node = ["b", "c"][rng.random_range(0..2)];
            let time = Duration::from_millis(rng.random_range(0..12_000));
            match rng.random_range(0..6) {
                0 => {
                    net.kill(node);
                    net.start(node).await;
                }
                1 => drop(net.restart(node).await),
                fault => {
                    match fault {
                        2 => net.split(&[node]),
                        3 => net.cut("a", node),
                        4 => net.cut_one_way(node, "a"),
                        _ => net.freeze(node, time),
                    }
                    sleep(time).await;
                    net.heal();
                }
            }
            sleep(Duration::from_millis(rng.random_range(0..1_500))).await;
        }

        pass_time().await;
        let copies = alive();
        let ids: Vec<_> = copies.split([' ', '@']).step_by(2).collect();
        assert_eq!(ids, ["inner", "leaf", "x", "y"], "seed {seed}");
        net.run_on("a", supervisor.stop()).await.unwrap();
        assert_eq!(alive(), "", "seed {seed}");
    }
}
