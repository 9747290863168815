//! Cluster-wide names.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use noex_core::{CallError, ExitReason, LocalNode, NameError, Pid, task};
use noex_gen_server::{GenServer, StartError};
use noex_registry::{Global, Group, Registry};
use noex_testkit::memory::until;
use tokio::task::yield_now;
use tokio::time::timeout;

use crate::support::{Ask, Network, Whoami, agreed_holder, end, idle, on, registry, settle};

/// Calls the holder of a name, from `node`.
async fn ask(node: &LocalNode, name: &str) -> Result<Pid, CallError> {
    on(node, Whoami::call(Global(name), Ask)).await
}

#[tokio::test(start_paused = true)]
async fn a_name_can_be_awaited_until_any_node_registers_it() {
    let (_network, nodes) = Network::with_nodes(2).await;
    for (node, name) in nodes.iter().zip(["one", "two"]) {
        let mut found = pin!(on(&nodes[0], Global(name).wait_for_holder()));
        assert!(timeout(Duration::ZERO, &mut found).await.is_err());
        let holder = idle(node);
        registry(node).register(name, holder).unwrap();
        assert_eq!(found.await, Ok(holder));
        // The node already knows the holder, so a second wait completes at once.
        let found = on(&nodes[0], Global(name).wait_for_holder());
        assert_eq!(timeout(Duration::ZERO, found).await, Ok(Ok(holder)));
    }
    let nowhere = Global("one").wait_for_holder().await;
    assert_eq!(nowhere, Err(CallError::NoNode));
}

#[tokio::test(start_paused = true)]
async fn a_name_reaches_its_holder_from_every_node() {
    let (_network, nodes) = Network::with_nodes(3).await;
    let names = ["one", "two", "three"];
    let mut pids = Vec::new();
    for (node, name) in nodes.iter().zip(names) {
        let server = Whoami::start(()).name(Global(name)).on(node).await.unwrap();
        pids.push(server.pid());
    }
    settle().await;
    for node in &nodes {
        for (name, pid) in names.iter().zip(&pids) {
            assert_eq!(ask(node, name).await, Ok(*pid));
        }
        let mut all: Vec<_> = names.map(Arc::from).into_iter().zip(pids.clone()).collect();
        all.sort();
        assert_eq!(registry(node).names(), all);
        assert_eq!(registry(node).stats().registrations, 3);
        assert_eq!(registry(node).stats().local_registrations, 1);
        assert_eq!(ask(node, "four").await, Err(CallError::NoProcess));
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_server_of_a_name_does_not_start() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let name = || Global("one".to_owned());
    let first = Whoami::start(()).name(name()).on(&nodes[0]).await.unwrap();
    settle().await;
    for node in &nodes {
        let second = Whoami::start(()).name(name()).on(node).await;
        assert_eq!(second, Err(StartError::AlreadyStarted(first.pid())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_goes_with_its_process() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let pid = idle(&nodes[0]);
    registry(&nodes[0]).register("a", pid).unwrap();
    settle().await;
    assert_eq!(registry(&nodes[1]).whereis("a"), Some(pid));
    end(&nodes[0], pid).await;
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).whereis("a"), None);
        assert_eq!(registry(node).stats().registrations, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_goes_with_its_node_and_returns_with_it() {
    let (network, nodes) = Network::with_nodes(3).await;
    let pid = idle(&nodes[0]);
    registry(&nodes[0]).register("a", pid).unwrap();
    settle().await;
    network.lose(&nodes[0]);
    settle().await;
    assert_eq!(registry(&nodes[0]).whereis("a"), Some(pid));
    for node in &nodes[1..] {
        assert_eq!(registry(node).whereis("a"), None);
    }
    network.join(&nodes[0]);
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).whereis("a"), Some(pid));
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_claims_at_the_same_moment_one_stays() {
    let (_network, nodes) = Network::with_nodes(3).await;
    let pids = [idle(&nodes[0]), idle(&nodes[1])];
    // Neither node knows the claim of the other yet, because messages are only handled at the next
    // `await`.
    registry(&nodes[0]).register("a", pids[0]).unwrap();
    registry(&nodes[1]).register("a", pids[1]).unwrap();
    let ends = [nodes[0].ended(pids[0]), nodes[1].ended(pids[1])];
    let holder = agreed_holder(&nodes, "a").await;
    for ((pid, ended), node) in pids.into_iter().zip(ends).zip(&nodes) {
        if pid == holder {
            assert!(node.is_alive(pid));
        } else {
            assert_eq!(ended.await, ExitReason::NameConflict(holder));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_older_holder_keeps_its_name_when_a_split_heals() {
    let (network, nodes) = Network::with_nodes(2).await;
    network.lose(&nodes[1]);
    settle().await;
    let older = idle(&nodes[1]);
    let younger = idle(&nodes[0]);
    registry(&nodes[1]).register("a", older).unwrap();
    // Wait for the next millisecond, so that the second claim is younger. The registry reads the
    // wall clock, which keeps running while tokio's clock is paused.
    let at = wall();
    while wall() == at {
        yield_now().await;
    }
    registry(&nodes[0]).register("a", younger).unwrap();
    let ended = nodes[0].ended(younger);
    network.join(&nodes[1]);
    assert_eq!(ended.await, ExitReason::NameConflict(older));
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).whereis("a"), Some(older));
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_traps_exits_ends_too_when_it_loses_its_name() {
    let (network, nodes) = Network::with_nodes(2).await;
    network.lose(&nodes[1]);
    let mut ends = Vec::new();
    for node in &nodes {
        let server = Whoami::start(()).name(Global("a")).on(node).await.unwrap();
        node.trap_exit(server.pid(), true);
        ends.push((server.pid(), server.ended()));
    }
    network.join(&nodes[1]);
    let holder = agreed_holder(&nodes, "a").await;
    for (node, (pid, ended)) in nodes.iter().zip(ends) {
        if pid == holder {
            assert!(node.is_alive(pid));
        } else {
            assert_eq!(ended.await, ExitReason::NameConflict(holder));
        }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the registry's clock, which can't be paused"
)]
fn wall() -> u128 {
    let wall = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    wall.unwrap().as_millis()
}

#[tokio::test(start_paused = true)]
async fn a_name_is_free_on_its_node_before_the_end_of_its_process_is_reported() {
    let (_network, nodes) = Network::with_nodes(1).await;
    let node = &nodes[0];
    let first = idle(node);
    let second = idle(node);
    registry(node).register("a", first).unwrap();
    registry(node).join("g", first).unwrap();
    let taken = registry(node).register("a", second);
    assert_eq!(taken, Err(NameError::Taken(first)));
    let server = node.whereis("noex.registry").unwrap();
    // Stop the registry's process first, to show that the name is released without it.
    end(node, server).await;
    end(node, first).await;
    assert_eq!(registry(node).whereis("a"), None);
    assert_eq!(registry(node).members("g"), []);
    registry(node).register("a", second).unwrap();
    assert_eq!(registry(node).whereis("a"), Some(second));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_does_not_lead_to_a_server_that_was_stopped() {
    let (_network, nodes) = Network::with_nodes(1).await;
    for _ in 0..1000 {
        let start = Whoami::start(()).name(Global("a")).name(Group("g"));
        let server = start.on(&nodes[0]).await.unwrap();
        server.stop().await.unwrap();
        assert_eq!(registry(&nodes[0]).whereis("a"), None);
        assert_eq!(registry(&nodes[0]).members("g"), []);
    }
}

#[tokio::test(start_paused = true)]
async fn the_name_of_a_node_that_went_down_is_free_at_once() {
    let (network, nodes) = Network::with_nodes(2).await;
    let first = idle(&nodes[0]);
    let second = idle(&nodes[1]);
    registry(&nodes[0]).register("a", first).unwrap();
    settle().await;
    let taken = registry(&nodes[1]).register("a", second);
    assert_eq!(taken, Err(NameError::Taken(first)));
    network.lose(&nodes[0]);
    // The registry's process has not yet handled the event that the other node is down.
    assert_eq!(registry(&nodes[1]).whereis("a"), Some(first));
    registry(&nodes[1]).register("a", second).unwrap();
    settle().await;
    assert_eq!(registry(&nodes[1]).whereis("a"), Some(second));
}

#[tokio::test(start_paused = true)]
async fn any_process_can_unregister_a_name() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let pid = idle(&nodes[0]);
    for who in [&nodes[0], &nodes[1]] {
        registry(&nodes[0]).register("a", pid).unwrap();
        settle().await;
        assert_eq!(registry(who).unregister("a"), Some(pid));
        settle().await;
        for node in &nodes {
            assert_eq!(registry(node).whereis("a"), None);
        }
    }
    assert_eq!(registry(&nodes[0]).unregister("a"), None);
    assert!(nodes[0].is_alive(pid));
}

#[tokio::test(start_paused = true)]
async fn a_flood_that_was_lost_is_made_good() {
    let (network, nodes) = Network::with_nodes(3).await;
    network.loses_floods.store(true, Ordering::Relaxed);
    let pid = idle(&nodes[0]);
    registry(&nodes[0]).register("a", pid).unwrap();
    settle().await;
    assert_eq!(registry(&nodes[1]).whereis("a"), None);
    for _ in 0..2 {
        tokio::time::advance(Duration::from_secs(5)).await;
        settle().await;
    }
    for node in &nodes {
        assert_eq!(registry(node).whereis("a"), Some(pid));
    }
}

#[tokio::test(start_paused = true)]
async fn a_registry_that_is_started_again_goes_on_with_what_it_knew() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let node = &nodes[0];
    let stays = idle(node);
    let ends = idle(node);
    registry(node).register("stays", stays).unwrap();
    registry(node).register("ends", ends).unwrap();
    assert!(matches!(
        Registry::start(node).await,
        Err(StartError::AlreadyStarted(_))
    ));
    end(node, node.whereis("noex.registry").unwrap()).await;
    end(node, ends).await;
    Registry::start(node).await.unwrap();
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).names(), [("stays".into(), stays)]);
    }
}

#[tokio::test(start_paused = true)]
async fn only_living_processes_of_this_node_get_names() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let registry = registry(&nodes[0]);
    let own = idle(&nodes[0]);
    let other = idle(&nodes[1]);
    assert_eq!(registry.register("a", other), Err(NameError::NoProcess));
    assert_eq!(registry.register("", own), Err(NameError::Invalid));
    end(&nodes[0], own).await;
    assert_eq!(registry.register("a", own), Err(NameError::NoProcess));
}

#[tokio::test(start_paused = true)]
async fn a_process_that_is_older_than_the_registry_can_have_a_name() {
    let node = LocalNode::start("n@127.0.0.1:1".parse().unwrap());
    let pid = idle(&node);
    let registry = Registry::start(&node).await.unwrap();
    assert_eq!(registry.register("a", pid), Ok(()));
    end(&node, pid).await;
    assert_eq!(registry.whereis("a"), None);
}

#[tokio::test]
async fn the_names_of_a_large_lost_node_go_in_slices_and_can_be_taken_meanwhile() {
    const NAMES: usize = 10_000;
    let (network, nodes) = Network::with_nodes(2).await;
    let holder = idle(&nodes[1]);
    for number in 0..NAMES {
        let name = format!("name {number:05}");
        registry(&nodes[1]).register(&name, holder).unwrap();
    }
    let has_last = || registry(&nodes[0]).whereis("name 09999").is_some();
    until("the names have arrived", has_last).await;
    let count = || registry(&nodes[0]).stats().registrations;
    assert_eq!(count(), NAMES);

    network.lose(&nodes[1]);
    let successor = idle(&nodes[0]);
    let own = registry(&nodes[0]);
    // A task that wakes itself gets a turn after each slice, unlike the body of a test.
    let take_meanwhile = poll_fn(move |cx| {
        let left = own.stats().registrations;
        if left == NAMES {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        for name in ["name 00000", "name 09999"] {
            own.register(name, successor).unwrap();
        }
        Poll::Ready(left)
    });
    let left = task::spawn(&nodes[0], take_meanwhile).await.unwrap();
    assert!(left > 0, "the registry has let the task run");

    settle().await;
    assert_eq!(count(), 2);
    assert_eq!(registry(&nodes[0]).whereis("name 09999"), Some(successor));
}
