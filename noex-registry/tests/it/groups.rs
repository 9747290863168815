//! Process groups.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{self, Waker};
use std::time::Duration;

use allocation_counter::measure;
use noex_core::mailbox::{Incoming, Info};
use noex_core::process::{Receiver, SpawnOptions};
use noex_core::{CallError, ExitReason, LocalNode, NameError, Pid, ReplyTo};
use noex_gen_server::{Context, Flow, GenServer, StartError};
use noex_registry::{Group, GroupEvent, Registry};
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::support::{Ask, Network, Whoami, end, idle, on, registry, settle};

/// The group events that a process received, in order.
type Events = Arc<Mutex<Vec<GroupEvent>>>;

/// Starts a process that records the group events it receives, and never ends by itself.
fn watcher(node: &LocalNode) -> (Pid, Events) {
    let events = Events::default();
    let log = Arc::clone(&events);
    let body = |mut mailbox: Receiver<()>| async move {
        loop {
            if let Incoming::Info(info) = mailbox.recv().await
                && let Info::Other(other) = *info
                && let Ok(event) = other.downcast::<GroupEvent>()
            {
                log.lock().push(*event);
            }
        }
    };
    (node.spawn(SpawnOptions::default(), body).pid(), events)
}

fn joined_event(pid: Pid) -> GroupEvent {
    let group = "g".into();
    GroupEvent::Joined { group, pid }
}

fn left_event(pid: Pid) -> GroupEvent {
    let group = "g".into();
    GroupEvent::Left { group, pid }
}

fn sorted(mut pids: Vec<Pid>) -> Vec<Pid> {
    pids.sort();
    pids
}

#[tokio::test(start_paused = true)]
async fn members_on_any_node_can_be_awaited() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let mut found = pin!(on(&nodes[0], Group("g").wait_for_members(2)));
    let pids: Vec<Pid> = nodes.iter().map(idle).collect();
    for (node, pid) in nodes.iter().zip(&pids) {
        assert!(timeout(Duration::ZERO, &mut found).await.is_err());
        registry(node).join("g", *pid).unwrap();
        // Joining twice does not count as a second member.
        registry(node).join("g", *pid).unwrap();
    }
    assert_eq!(found.await, Ok(sorted(pids)));
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_members_copies_no_group_that_is_too_small() {
    const MEMBERS: usize = 1_000;
    let (_network, nodes) = Network::with_nodes(1).await;
    let _inside = nodes[0].enter();
    assert_eq!(Group("g").wait_for_members(0).await, Ok(Vec::new()));

    let mut found = pin!(Group("g").wait_for_members(MEMBERS));
    let mut cx = task::Context::from_waker(Waker::noop());
    for _ in 1..MEMBERS {
        Group("g").join(idle(&nodes[0])).unwrap();
        let counted = measure(|| assert!(found.as_mut().poll(&mut cx).is_pending()));
        assert!(counted.bytes_total < 1_000, "{}", counted.bytes_total);
    }
    Group("g").join(idle(&nodes[0])).unwrap();
    assert_eq!(found.await.unwrap().len(), MEMBERS);
}

#[tokio::test(start_paused = true)]
async fn all_nodes_know_the_members_of_all() {
    let (_network, nodes) = Network::with_nodes(3).await;
    let mut pids = Vec::new();
    for node in &nodes {
        let server = Whoami::start(()).name(Group("g")).on(node).await.unwrap();
        pids.push(server.pid());
    }
    settle().await;
    for (node, pid) in nodes.iter().zip(&pids) {
        assert_eq!(registry(node).members("g"), sorted(pids.clone()));
        assert_eq!(registry(node).local_members("g"), [*pid]);
        assert_eq!(registry(node).groups(), ["g".into()]);
        assert_eq!(registry(node).stats().groups, 1);
        assert_eq!(registry(node).stats().registrations, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_that_leaves_or_ends_is_removed_on_all_nodes() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let leaves = idle(&nodes[0]);
    let ends = idle(&nodes[0]);
    for pid in [leaves, leaves, ends] {
        registry(&nodes[0]).join("g", pid).unwrap();
    }
    settle().await;
    assert_eq!(registry(&nodes[1]).members("g"), sorted(vec![leaves, ends]));
    assert!(registry(&nodes[0]).leave("g", leaves));
    end(&nodes[0], ends).await;
    settle().await;
    assert_eq!(
        registry(&nodes[1]).members("g"),
        [leaves],
        "it joined twice"
    );
    assert!(registry(&nodes[0]).leave("g", leaves));
    assert!(!registry(&nodes[0]).leave("g", leaves));
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).members("g"), []);
        assert!(registry(node).groups().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn the_members_of_a_node_go_with_it_and_return_with_it() {
    let (network, nodes) = Network::with_nodes(3).await;
    let pids: Vec<Pid> = nodes.iter().map(idle).collect();
    for (node, pid) in nodes.iter().zip(&pids) {
        registry(node).join("g", *pid).unwrap();
    }
    settle().await;
    network.lose(&nodes[0]);
    settle().await;
    assert_eq!(registry(&nodes[0]).members("g"), [pids[0]]);
    for node in &nodes[1..] {
        assert_eq!(registry(node).members("g"), sorted(pids[1..].to_vec()));
    }
    network.join(&nodes[0]);
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).members("g"), sorted(pids.clone()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_comes_later_learns_the_members() {
    let (network, nodes) = Network::with_nodes(1).await;
    let pid = idle(&nodes[0]);
    registry(&nodes[0]).join("g", pid).unwrap();
    let late = LocalNode::start("late@127.0.0.1:9".parse().unwrap());
    Registry::start(&late).await.unwrap();
    network.join(&late);
    settle().await;
    assert_eq!(registry(&late).members("g"), [pid]);
}

#[tokio::test(start_paused = true)]
async fn a_join_is_repaired_if_its_flood_was_lost() {
    let (network, nodes) = Network::with_nodes(3).await;
    network.loses_floods.store(true, Ordering::Relaxed);
    let pid = idle(&nodes[0]);
    registry(&nodes[0]).join("g", pid).unwrap();
    settle().await;
    assert_eq!(registry(&nodes[1]).members("g"), []);
    for _ in 0..2 {
        tokio::time::advance(Duration::from_secs(5)).await;
        settle().await;
    }
    for node in &nodes {
        assert_eq!(registry(node).members("g"), [pid]);
    }
}

#[tokio::test(start_paused = true)]
async fn only_living_processes_of_this_node_join() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let registry = registry(&nodes[0]);
    let own = idle(&nodes[0]);
    let other = idle(&nodes[1]);
    assert_eq!(registry.join("g", other), Err(NameError::NoProcess));
    assert_eq!(registry.join("", own), Err(NameError::Invalid));
    let long = "x".repeat(256);
    assert_eq!(registry.join(&long, own), Err(NameError::Invalid));
    assert_eq!(registry.join(&long[1..], own), Ok(()));
    end(&nodes[0], own).await;
    assert_eq!(registry.join("g", own), Err(NameError::NoProcess));
    let watched = registry.monitor_group("g", own);
    assert_eq!(watched, Err(NameError::NoProcess));
}

#[tokio::test(start_paused = true)]
async fn a_member_of_another_node_is_taken_out_there_alone() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let pid = idle(&nodes[0]);
    registry(&nodes[0]).join("g", pid).unwrap();
    settle().await;
    assert!(!registry(&nodes[1]).leave("g", pid));
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).members("g"), [pid]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_group_monitor_gets_the_members_and_each_change() {
    let (network, nodes) = Network::with_nodes(3).await;
    let pids: Vec<Pid> = nodes.iter().map(idle).collect();
    registry(&nodes[1]).join("g", pids[1]).unwrap();
    settle().await;
    let (watcher, events) = watcher(&nodes[0]);
    let there = registry(&nodes[0]).monitor_group("g", watcher);
    assert_eq!(there, Ok(vec![pids[1]]));
    registry(&nodes[0]).join("g", pids[0]).unwrap();
    settle().await;
    registry(&nodes[2]).join("g", pids[2]).unwrap();
    registry(&nodes[2]).join("other", pids[2]).unwrap();
    settle().await;
    end(&nodes[1], pids[1]).await;
    settle().await;
    network.lose(&nodes[2]);
    settle().await;
    let expected = [
        joined_event(pids[0]),
        joined_event(pids[2]),
        left_event(pids[1]),
        left_event(pids[2]),
    ];
    assert_eq!(*events.lock(), expected);
    registry(&nodes[0]).demonitor_group("g", watcher);
    registry(&nodes[0]).leave("g", pids[0]);
    settle().await;
    assert_eq!(events.lock().len(), expected.len());
}

#[tokio::test(start_paused = true)]
async fn a_registry_that_is_started_again_goes_on_with_groups_and_their_watchers() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let node = &nodes[0];
    let stays = idle(node);
    let ends = idle(node);
    let (watcher, events) = watcher(node);
    registry(node).monitor_group("g", watcher).unwrap();
    for pid in [stays, ends] {
        registry(node).join("g", pid).unwrap();
    }
    end(node, node.whereis("noex.registry").unwrap()).await;
    end(node, ends).await;
    Registry::start(node).await.unwrap();
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).members("g"), [stays]);
    }
    assert_eq!(
        *events.lock(),
        [joined_event(stays), joined_event(ends), left_event(ends)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_takes_its_processes_out_of_their_groups() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let pids: Vec<Pid> = nodes.iter().map(idle).collect();
    for (node, pid) in nodes.iter().zip(&pids) {
        registry(node).join("g", *pid).unwrap();
    }
    registry(&nodes[0]).register("a", pids[0]).unwrap();
    settle().await;
    registry(&nodes[0]).unregister_all();
    settle().await;
    for node in &nodes {
        assert_eq!(registry(node).members("g"), [pids[1]]);
        assert_eq!(registry(node).whereis("a"), None);
    }
    assert!(nodes[0].is_alive(pids[0]));
}

#[tokio::test(start_paused = true)]
async fn the_current_node_has_groups_once_its_registry_runs() {
    let node = LocalNode::start("n@127.0.0.1:1".parse().unwrap());
    let pid = idle(&node);
    assert_eq!(Group("g").join(pid), Err(NameError::NoProcess));
    assert_eq!(Group("g").members(), []);
    Registry::start(&node).await.unwrap();
    let _inside = node.enter();
    assert_eq!(Group("g").join(pid), Ok(()));
    assert_eq!(Group(String::from("g")).members(), [pid]);
    assert_eq!(Group("g").local_members(), [pid]);
    let (watcher, events) = watcher(&node);
    assert_eq!(Group("g").monitor(watcher), Ok(vec![pid]));
    let server = Whoami::start(()).await.unwrap();
    Group("g").join(&server).unwrap();
    settle().await;
    assert_eq!(*events.lock(), [joined_event(server.pid())]);
    Group("g").demonitor(watcher);
    assert!(Group("g").leave(&server));
    assert!(!Group("g").leave(&server));
    assert_eq!(Group("g").members(), [pid]);
    settle().await;
    assert_eq!(events.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_server_leaves_its_group_if_its_init_fails() {
    let (_network, nodes) = Network::with_nodes(1).await;
    let started = Whoami::start(())
        .name(Group("g"))
        .name(Group(String::new()))
        .on(&nodes[0])
        .await;
    assert_eq!(started, Err(StartError::InvalidName));
    settle().await;
    assert_eq!(registry(&nodes[0]).members("g"), []);
}

#[tokio::test(start_paused = true)]
async fn the_members_of_a_group_are_called_together_wherever_they_are() {
    let (network, nodes) = Network::with_nodes(3).await;
    let mut pids = Vec::new();
    for node in &nodes {
        let server = Whoami::start(()).name(Group("g")).on(node).await.unwrap();
        pids.push(server.pid());
    }
    settle().await;
    let call = || on(&nodes[0], Whoami::call_many(Group("g"), Ask));
    let answers = call().await;
    let expected = sorted(pids.clone()).into_iter().map(|pid| (pid, pid));
    assert_eq!(answers.replies, Vec::from_iter(expected));
    assert_eq!(answers.failures, []);
    // One of the members ends, and the other nodes don't know this yet.
    network.loses_floods.store(true, Ordering::Relaxed);
    end(&nodes[1], pids[1]).await;
    let answers = call().await;
    assert_eq!(answers.replies.len(), 2);
    assert_eq!(answers.failures, [(pids[1], CallError::NoProcess)]);
}

#[tokio::test(start_paused = true)]
async fn a_call_to_a_group_without_members_gives_an_empty_outcome() {
    let (_network, nodes) = Network::with_nodes(1).await;
    let nobody = on(&nodes[0], Whoami::call_many(Group("g"), Ask)).await;
    assert!(nobody.replies.is_empty() && nobody.failures.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_cast_to_a_group_reaches_each_member_once() {
    let (_network, nodes) = Network::with_nodes(2).await;
    let mut notes = Vec::new();
    for node in &nodes {
        let note = Note::start(()).on(node).await.unwrap();
        for _twice in 0..2 {
            registry(node).join("g", note.pid()).unwrap();
        }
        notes.push(note);
    }
    settle().await;
    let refused = on(&nodes[0], async { Note::cast_many(Group("g"), || 7) }).await;
    assert_eq!(refused, []);
    for (node, note) in nodes.iter().zip(&notes) {
        let noted = on(node, note.call(|reply| reply)).await;
        assert_eq!(noted, Ok(vec![7]));
    }
}

/// A server that stores the numbers it receives.
struct Note(Vec<u64>);

impl GenServer for Note {
    type Args = ();
    type Call = ReplyTo<Vec<u64>>;
    type Cast = u64;

    async fn init((): (), _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(Vec::new()))
    }

    async fn handle_call(&mut self, reply: Self::Call, _cx: &mut Context<Self>) -> Flow {
        reply.send(self.0.clone());
        Flow::Continue
    }

    async fn handle_cast(&mut self, number: u64, _cx: &mut Context<Self>) -> Flow {
        self.0.push(number);
        Flow::Continue
    }
}
