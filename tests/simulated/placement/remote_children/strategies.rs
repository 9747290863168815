//! Strategies, and the order of starts and stops.

use std::time::Duration;

use noex::prelude::*;
use noex::supervisor::ChildKind;
use noex::testing::{cluster, cluster_with_seed};
use noex_testkit::seeds;

use super::stage::{
    HOUR, Script, Subtree, alive, end, journal, local, pass_time, prefer, remote, script, start,
};

#[tokio::test(start_paused = true)]
async fn contract_c96_strategies_and_order_hold_across_nodes() {
    let net = cluster(3).await;
    for (strategy, restart) in [
        (Strategy::OneForOne, "-x@c +x@c"),
        (Strategy::RestForOne, "-x@c -z@b -y@a +x@c +y@a +z@b"),
        (
            Strategy::OneForAll,
            "-x@c -z@b -y@a -w@b +w@b +x@c +y@a +z@b",
        ),
    ] {
        let builder = Supervisor::builder().strategy(strategy).children([
            remote(script("w"), "b"),
            remote(script("x"), "c"),
            local("y"),
            remote(script("z"), "b"),
        ]);
        let supervisor = start(&net, builder).await;
        assert_eq!(journal(), "+w@b +x@c +y@a +z@b");
        end(&net, "x", ExitReason::error("crash")).await;
        assert_eq!(journal(), restart);
        net.run_on("a", supervisor.stop()).await.unwrap();
        assert_eq!(journal(), "-z@b -y@a -x@c -w@b");
    }
}

#[tokio::test(start_paused = true)]
async fn an_init_finds_the_name_of_the_previous_child() {
    for seed in seeds(0..2) {
        let net = cluster_with_seed(3, seed).await;
        net.set_delay(Duration::ZERO..=Duration::from_millis(50));
        let quick = |id, needs: Option<&str>| Script {
            init: Duration::ZERO,
            needs: needs.map(str::to_owned),
            ..script(id)
        };
        let builder = Supervisor::builder()
            .strategy(Strategy::OneForAll)
            .intensity(1, HOUR)
            .children([
                remote(quick("x", None), "b"),
                remote(quick("y", Some("x")), "c"),
                remote(quick("z", Some("y")), "a"),
            ]);
        let supervisor = start(&net, builder).await;
        end(&net, "z", ExitReason::error("crash")).await;
        assert_eq!(alive(), "x@b y@c z@a", "seed {seed}");
        net.run_on("a", supervisor.stop()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_remote_child_can_be_a_supervisor() {
    let net = cluster(3).await;
    let subtree = ChildSpec::remote::<Subtree>("subtree", script("inner"), prefer("b"));
    let supervisor = start(&net, Supervisor::builder().children([subtree, local("z")])).await;
    assert_eq!(journal(), "+inner@b +leaf@c +z@a");
    let children = net.run_on("a", supervisor.which_children()).await.unwrap();
    assert_eq!(children[0].kind, ChildKind::Supervisor);
    net.run_on("a", supervisor.stop()).await.unwrap();
    assert_eq!(journal(), "-z@a -leaf@c -inner@b");
}

#[tokio::test(start_paused = true)]
async fn a_failed_init_stops_the_earlier_children() {
    let net = cluster(3).await;
    net.settle().await;
    let broken = Script {
        needs: Some("nothing".into()),
        ..script("y")
    };
    let builder = Supervisor::builder().children([remote(script("x"), "b"), remote(broken, "c")]);
    let error = net.run_on("a", builder.start()).await.unwrap_err();
    assert!(
        error.to_string().contains("child `y` did not start"),
        "{error}"
    );
    assert_eq!(journal(), "+x@b -x@b");
    assert_eq!(alive(), "");
}

#[tokio::test(start_paused = true)]
async fn an_init_has_no_time_limit() {
    let net = cluster(2).await;
    let slow = Script {
        init: Duration::from_mins(2),
        ..script("x")
    };
    start(&net, Supervisor::builder().child(remote(slow, "b"))).await;
    assert_eq!(journal(), "+x@b");
}

#[tokio::test(start_paused = true)]
async fn a_remote_subtree_keeps_its_order_when_its_supervisor_moves() {
    let net = cluster(3).await;
    net.settle().await;
    let tree = ChildSpec::supervisor("tree", || {
        let subtree = ChildSpec::remote::<Subtree>("subtree", script("inner"), prefer("ac"));
        Supervisor::builder()
            .children([subtree, local("z")])
            .start()
    });
    for node in ["a", "b"] {
        let host = DistributedSupervisor::builder("app").child(tree.clone());
        net.run_on(node, async { host.start().await.unwrap() })
            .await;
        pass_time().await;
    }
    assert_eq!(journal(), "+inner@a +leaf@c +z@a");
    net.stop("a").await;
    pass_time().await;
    assert_eq!(journal(), "-z@a -leaf@c -inner@a +inner@c +leaf@c +z@b");
}
