//! A node that stops waits only once for linked children that hang, and longer for slow ones.

use std::time::Duration;

use noex::prelude::*;
use test_servers::log::Log;
use tokio::time::Instant;

use super::member::{Event, FOREVER, Journal, MILLISECOND, Member, MemberClient, Plan, SECOND};

fn poll(name: &str) {
    Member::at(name).work(FOREVER).unwrap();
}

/// Stops the node, and checks that this takes the `expected` time, and at most 0.7 s more.
async fn stop_in(node: &Node, journal: &Journal, expected: Duration) {
    let began = Instant::now();
    node.stop().await;
    let taken = began.elapsed();
    assert!(
        (expected..expected + MILLISECOND * 700).contains(&taken),
        "{taken:?}"
    );
    // Each member has a `terminate`, so each kill counts.
    let killed = journal.names(Event::Dropped).len() - journal.names(Event::Terminated).len();
    assert_eq!(node.local().overdue_kills(), killed as u64);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_linked_child_in_a_long_poll_gets_its_time_once() {
    for older_servers in 0..5 {
        let (log, _guard) = Log::start();
        let node = Node::start_local().await;
        let journal = Journal::default();
        for number in 0..older_servers {
            let older = Plan::new(&format!("older {number}"));
            older.start(&journal).await.unwrap();
        }
        let parent = Plan::new("parent").with([Plan::linked("child")]);
        parent.start(&journal).await.unwrap();
        poll("child");

        stop_in(&node, &journal, SECOND * 5).await;
        assert_eq!(journal.count("child", Event::Dropped), 1);
        assert_eq!(journal.names(Event::Terminated).len(), older_servers + 1);
        assert_eq!(log.counts("did not stop in time after its parent"), [1]);
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_generations_that_hang_are_killed_together() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let third = Plan::linked("third").with([Plan::linked("fourth")]);
    let first = Plan::linked("first").with([Plan::linked("idle").with([third])]);
    let parent = Plan::new("parent").with([first]);
    parent.start(&journal).await.unwrap();
    for name in ["first", "third", "fourth"] {
        poll(name);
    }

    stop_in(&node, &journal, SECOND * 5).await;
    assert_eq!(journal.names(Event::Terminated), ["parent", "idle"]);
    assert_eq!(journal.names(Event::Dropped).len(), 5);
}

#[tokio::test(start_paused = true)]
async fn the_children_of_several_parents_hang_at_the_same_time() {
    for parents in [2, 3, 20] {
        let node = Node::start_local().await;
        let journal = Journal::default();
        for parent in 0..parents {
            let names = Vec::from_iter((0..10).map(|child| format!("{parent}.{child}")));
            let children = names.iter().map(|name| Plan::linked(name));
            let plan = Plan::new(&parent.to_string()).with(children);
            plan.start(&journal).await.unwrap();
            for name in &names {
                poll(name);
            }
        }

        stop_in(&node, &journal, SECOND * 6).await;
        assert_eq!(journal.names(Event::Dropped).len(), 11 * parents);
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_handler_that_ends_soon_after_its_parent_outlasts_the_hang_of_another_child() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let older = Plan::new("older").with([Plan::linked("slow").stops_in(SECOND * 2)]);
    older.start(&journal).await.unwrap();
    let newer = Plan::new("newer").with([Plan::linked("hanging")]);
    newer.start(&journal).await.unwrap();
    poll("hanging");
    Member::at("slow").work(MILLISECOND * 5_800).unwrap();

    stop_in(&node, &journal, MILLISECOND * 7_800).await;
    assert_eq!(journal.names(Event::Terminated), ["newer", "older", "slow"]);
}

#[tokio::test(start_paused = true)]
async fn a_terminate_that_hangs_gets_its_time_once() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let parent = Plan::new("parent").with([Plan::linked("child").stops_in(FOREVER)]);
    parent.start(&journal).await.unwrap();

    stop_in(&node, &journal, SECOND * 5).await;
    assert_eq!(journal.count("child", Event::Dropped), 1);
}

#[tokio::test(start_paused = true)]
async fn the_child_of_a_supervised_server_hangs_only_once() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let own = journal.clone();
    let worker = Plan::linked("worker").with([Plan::linked("child")]);
    let worker = ChildSpec::new("worker", move || worker.start(&own));
    Supervisor::builder().child(worker).start().await.unwrap();
    poll("child");

    stop_in(&node, &journal, SECOND * 5).await;
    assert_eq!(journal.names(Event::Terminated), ["worker"]);
}

struct Room;

#[noex::server(entity)]
impl Room {
    async fn init(_key: u8, journal: Journal, cx: &mut Context<Self>) -> Result<Self, StartError> {
        let child = Plan::linked("child").start(&journal);
        child.link_with(cx.pid()).await?;
        Ok(Self)
    }

    #[call]
    const fn open(&self) {}
}

#[tokio::test(start_paused = true)]
async fn the_child_of_an_entity_hangs_only_once() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    Room::host(journal.clone()).await.unwrap();
    Room::of(1_u8).open().await.unwrap();
    poll("child");

    stop_in(&node, &journal, SECOND * 5).await;
    assert_eq!(journal.count("child", Event::Dropped), 1);
}

#[tokio::test(start_paused = true)]
async fn a_supervised_worker_that_hangs_is_killed_with_a_child_above_it() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let parent = Plan::new("parent").with([Plan::linked("child")]);
    parent.start(&journal).await.unwrap();
    let own = journal.clone();
    let worker = ChildSpec::new("worker", move || Plan::linked("worker").start(&own));
    let supervisor = Supervisor::builder().child(worker).start();
    let child = node.local().whereis("child").unwrap();
    supervisor.link_with(child).await.unwrap();
    poll("child");
    poll("worker");

    stop_in(&node, &journal, SECOND * 5).await;
    assert_eq!(journal.count("worker", Event::Started), 1);
    assert_eq!(journal.count("worker", Event::Dropped), 1);
}

#[tokio::test(start_paused = true)]
async fn a_healthy_child_of_one_that_hangs_keeps_its_time() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let healthy = Plan::linked("healthy").stops_in(SECOND * 4);
    let parent = Plan::new("parent").with([Plan::linked("child").with([healthy])]);
    parent.start(&journal).await.unwrap();
    poll("child");

    stop_in(&node, &journal, SECOND * 9).await;
    assert_eq!(journal.names(Event::Terminated), ["parent", "healthy"]);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_child_that_makes_progress_outlasts_a_sibling_that_hangs() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let busy = Plan::linked("busy").stops_in(SECOND * 2);
    let parent = Plan::new("parent").with([Plan::linked("hangs"), busy]);
    parent.start(&journal).await.unwrap();
    poll("hangs");
    // A mailbox only publishes its length after many more messages than these.
    for _ in 0..7 {
        Member::at("busy").work(SECOND).unwrap();
    }

    stop_in(&node, &journal, SECOND * 9).await;
    assert_eq!(journal.names(Event::Terminated), ["parent", "busy"]);
}

#[tokio::test(start_paused = true)]
async fn the_time_of_a_child_begins_when_its_parent_has_exited() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let child = Plan::linked("child").with([Plan::linked("grandchild")]);
    let parent = Plan::new("parent").with([child.stops_in(SECOND * 4)]);
    parent.start(&journal).await.unwrap();
    Member::at("grandchild").work(SECOND * 8).unwrap();

    stop_in(&node, &journal, SECOND * 8).await;
    assert_eq!(journal.count("grandchild", Event::Terminated), 1);
}

#[tokio::test(start_paused = true)]
async fn a_linked_child_that_stops_its_owned_children_does_not_hang() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let owned = ["one", "two"].map(|name| Plan::new(name).stops_in(SECOND * 3));
    let parent = Plan::new("parent").with([Plan::linked("child").with(owned)]);
    parent.start(&journal).await.unwrap();

    stop_in(&node, &journal, SECOND * 6).await;
    let order = ["parent", "child", "two", "one"];
    assert_eq!(journal.names(Event::Terminated), order);
}

#[tokio::test(start_paused = true)]
async fn a_linked_supervisor_that_stops_a_slow_worker_does_not_hang() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let parent = Plan::new("parent").start(&journal).await.unwrap();
    let own = journal.clone();
    let worker = move || Plan::linked("worker").stops_in(SECOND * 8).start(&own);
    let worker = ChildSpec::new("worker", worker).shutdown(Shutdown::After(SECOND * 9));
    let supervisor = Supervisor::builder().child(worker).start();
    supervisor.link_with(parent.pid()).await.unwrap();

    stop_in(&node, &journal, SECOND * 8).await;
    assert_eq!(journal.count("worker", Event::Terminated), 1);
}
