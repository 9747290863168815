//! Starts that fail on some nodes, are slow, or hang.

use noex::prelude::*;
use noex::supervisor::ChildState;
use noex::testing::{TestCluster, cluster};
use noex_core::EventKind;
use noex_supervisor::parts::{down_children, slow_starts};
use test_servers::lists::secs;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::stage::{
    Defect, ERROR, HOUR, Impatient, START_TIMEOUT, Stage, alive, end, local, pass_time, prefer,
    remote, repair_nodes, script, set_defect, start,
};

fn avoiding(nodes: &'static str) -> ChildSpec {
    remote(script("x"), nodes).avoid_failed_nodes(secs(100))
}

async fn crash(net: &TestCluster, id: &str) {
    end(net, id, ExitReason::error("a crash on purpose")).await;
}

/// Returns the children that are slow to start, with their seconds.
fn starting(net: &TestCluster) -> String {
    let mut texts = Vec::new();
    for start in slow_starts(net.node("a").local()) {
        texts.push(format!("{} {}", start.name(), start.elapsed.as_secs()));
    }
    texts.join(", ")
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_child_avoids_the_nodes_on_which_it_has_failed_to_start() {
    let net = cluster(6).await;
    for node in ["b", "c", "d", "e"] {
        set_defect(node, Defect::Fails);
    }
    let builder = Supervisor::builder().intensity(2, HOUR);
    start(&net, builder.child(avoiding("bcdef"))).await;
    assert_eq!(alive(), "x@f");

    repair_nodes();
    crash(&net, "x").await;
    assert_eq!(alive(), "x@f");
    sleep(secs(70)).await;
    crash(&net, "x").await;
    assert_eq!(alive(), "x@b");
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_remote_child_leaves_a_broken_node_and_returns_at_its_next_start() {
    let net = cluster(3).await;
    start(&net, Supervisor::builder().child(remote(script("x"), "bc"))).await;
    set_defect("b", Defect::Fails);
    crash(&net, "x").await;
    assert_eq!(alive(), "x@c");

    repair_nodes();
    crash(&net, "x").await;
    assert_eq!(alive(), "x@b");
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_remote_child_that_starts_nowhere_still_ends_its_supervisor() {
    let net = cluster(3).await;
    let builder = Supervisor::builder().child(remote(script("x"), "bc"));
    let supervisor = start(&net, builder).await;
    for node in ["b", "c"] {
        set_defect(node, Defect::Fails);
    }
    crash(&net, "x").await;
    sleep(secs(70)).await;
    assert!(!net.node("a").local().is_alive(supervisor.pid()));
}

#[tokio::test(start_paused = true)]
async fn a_child_that_fails_on_all_its_nodes_is_down_until_one_of_them_works() {
    let net = cluster(3).await;
    let supervisor = start(&net, Supervisor::builder().child(avoiding("bc"))).await;
    for node in ["b", "c"] {
        set_defect(node, Defect::Fails);
    }
    crash(&net, "x").await;
    sleep(secs(200)).await;
    let children = net.run_on("a", supervisor.which_children()).await.unwrap();
    assert_eq!(children[0].state, ChildState::Standby);
    assert!(
        down_children(net.node("a").local())[0]
            .error
            .contains(ERROR)
    );

    // A restarted node is offered before the period is over.
    repair_nodes();
    net.restart("c").await;
    sleep(secs(10)).await;
    assert_eq!(alive(), "x@c");
}

/// Returns the seconds after which a child runs again, if its `init` fails on all nodes for
/// `outage`, and how many failures its supervisor's node has reported.
async fn return_after(outage: Duration) -> (u64, u64) {
    let net = cluster(6).await;
    let child = remote(script("x"), "bcdef").avoid_failed_nodes(secs(60));
    // The crash and the first failure on all nodes use up this limit.
    start(&net, Supervisor::builder().intensity(2, HOUR).child(child)).await;
    for node in ["b", "c", "d", "e", "f"] {
        set_defect(node, Defect::Fails);
    }
    let began = Instant::now();
    let crash = async { Stage::cast(Global("x"), ExitReason::error("a crash on purpose")) };
    net.run_on("a", crash).await.unwrap();
    sleep(outage).await;

    repair_nodes();
    let holder = timeout(secs(70), Global("x").wait_for_holder());
    net.run_on("a", holder).await.unwrap().unwrap();
    let seconds = began.elapsed().as_secs();
    sleep(secs(1)).await;
    assert_eq!(alive(), "x@b");
    let failures = net.node("a").local().event_count(EventKind::ChildFailed);
    (seconds, failures)
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_child_that_avoids_all_nodes_is_back_soon_after_a_short_outage() {
    assert_eq!(return_after(secs(1)).await, (1, 1));
}

#[tokio::test(start_paused = true)]
async fn contract_c96_the_retries_of_avoided_nodes_back_off_and_are_not_counted() {
    // The delays are 1, 2, 4, 8, 16 and 32 s, and then a minute each. The second event is the
    // warning that the child has no node.
    let (seconds, failures) = return_after(secs(640)).await;
    assert!((663..=668).contains(&seconds), "{seconds}");
    assert_eq!(failures, 2);
}

#[tokio::test(start_paused = true)]
async fn a_first_start_that_fails_on_all_nodes_returns_the_error_even_with_no_period() {
    let net = cluster(2).await;
    net.settle().await;
    for node in ["a", "b"] {
        set_defect(node, Defect::Fails);
    }
    let child = remote(script("x"), "ba").avoid_failed_nodes(secs(0));
    let outcome = net
        .run_on("a", Supervisor::builder().child(child).start())
        .await;
    assert!(outcome.unwrap_err().to_string().contains(ERROR));
}

#[tokio::test(start_paused = true)]
async fn a_child_that_declines_to_start_tries_no_other_node() {
    let net = cluster(2).await;
    set_defect("b", Defect::Declines);
    start(&net, Supervisor::builder().child(avoiding("ba"))).await;
    pass_time().await;
    assert_eq!(alive(), "");
}

#[tokio::test(start_paused = true)]
async fn contract_c96_a_hanging_restart_is_listed_with_its_duration_and_is_not_down() {
    let nested = || Supervisor::builder().child(local("x")).start();
    let distributed = move || {
        let tree = ChildSpec::supervisor("tree", nested);
        DistributedSupervisor::builder("app").child(tree).start()
    };
    for (spec, host) in [
        (ChildSpec::supervisor("nested", nested), "a"),
        (ChildSpec::supervisor("app", distributed), "a"),
        (remote(script("x"), "b"), "b"),
    ] {
        let net = cluster(2).await;
        let supervisor = start(&net, Supervisor::builder().child(spec)).await;
        pass_time().await;
        set_defect(host, Defect::Takes(secs(100)));
        crash(&net, "x").await;
        sleep(secs(1) / 2).await;
        assert_eq!(starting(&net), "x 30");
        sleep(secs(60)).await;
        assert_eq!(starting(&net), "x 90");
        assert!(down_children(net.node("a").local()).is_empty());

        pass_time().await;
        assert_eq!(starting(&net), "");
        repair_nodes();
        net.run_on("a", supervisor.stop()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_hanging_restart_is_down_once_its_timeout_has_passed() {
    let net = cluster(5).await;
    let child = ChildSpec::remote_named::<Impatient>("x", Global("x"), script("x"), prefer("e"));
    let supervisor = start(&net, Supervisor::builder().child(child)).await;
    set_defect("e", Defect::Takes(HOUR));
    let a = net.node("a");
    let children = net.run_on("a", supervisor.which_children()).await.unwrap();
    let pid = children[0].pid.unwrap();
    net.node("e").local().end_process(pid, ExitReason::Killed);

    sleep(START_TIMEOUT - secs(1)).await;
    assert!(down_children(a.local()).is_empty());
    sleep(secs(7)).await;
    assert_eq!(down_children(a.local())[0].name(), "x");

    // The start ends with its supervisor.
    assert_ne!(starting(&net), "");
    a.local().end_process(supervisor.pid(), ExitReason::Killed);
    sleep(secs(1)).await;
    assert_eq!(starting(&net), "");
}
