//! A node that stops waits for the linked children of its servers.

use noex::prelude::*;
use test_servers::log::Log;
use tokio::time::Instant;

use super::member::{Event, FOREVER, Journal, MILLISECOND, Member, MemberClient, Plan, SECOND};

fn queue_work(name: &'static str) {
    for _ in 0..100 {
        Member::at(name).work(MILLISECOND * 2).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c98_a_node_that_stops_waits_for_linked_descendants() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let child = Plan::linked("child").with([Plan::linked("grandchild").stops_in(SECOND * 4)]);
    let parent = Plan::new("parent").with([child.stops_in(SECOND * 4)]);
    parent.start(&journal).await.unwrap();
    queue_work("child");

    node.stop().await;
    let order = ["parent", "child", "grandchild"];
    assert_eq!(journal.names(Event::Terminated), order);
    assert_eq!(journal.count("child", Event::Worked), 100);
}

#[tokio::test(start_paused = true)]
async fn an_older_server_outlives_a_linked_child_while_there_is_time() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    for number in 0..10 {
        let other = Plan::new(&format!("other {number}"));
        other.start(&journal).await.unwrap();
    }
    Plan::new("database").start(&journal).await.unwrap();
    let parent = Plan::new("parent").with([Plan::linked("child").needs("database")]);
    parent.start(&journal).await.unwrap();
    queue_work("child");

    node.stop().await;
    let order = ["parent", "child", "database"];
    assert_eq!(journal.names(Event::Terminated)[..3], order);
}

#[tokio::test(start_paused = true)]
async fn the_linked_child_of_a_supervised_server_stops_gracefully() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let own = journal.clone();
    let worker = move || {
        Plan::linked("worker")
            .with([Plan::linked("child")])
            .start(&own)
    };
    let supervisor = Supervisor::builder().child(ChildSpec::new("worker", worker));
    supervisor.start().await.unwrap();
    queue_work("child");

    node.stop().await;
    assert_eq!(journal.names(Event::Terminated), ["worker", "child"]);
}

#[tokio::test(start_paused = true)]
async fn a_child_that_has_outlived_its_parent_does_not_delay_the_node() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let plain = Plan {
        traps_exits: false,
        ..Plan::linked("plain")
    };
    let parent = Plan::new("parent").with([plain, Plan::linked("unlinked")]);
    let parent = parent.start(&journal).await.unwrap();
    let unlinked = node.local().whereis("unlinked").unwrap();
    node.local().unlink(parent.pid(), unlinked);
    parent.stop().await.unwrap();
    tokio::time::sleep(SECOND).await;

    let began = Instant::now();
    node.stop().await;
    assert!(began.elapsed() < MILLISECOND * 100, "{:?}", began.elapsed());
    assert_eq!(journal.names(Event::Terminated), ["parent", "plain"]);
}

#[tokio::test(start_paused = true)]
async fn a_linked_supervisor_that_kills_a_worker_changes_the_exit_code() {
    let node = Node::start_local().await;
    let journal = Journal::default();
    let parent = Plan::new("parent").start(&journal).await.unwrap();
    let own = journal.clone();
    let worker = move || Plan::linked("worker").stops_in(FOREVER).start(&own);
    let worker = ChildSpec::new("worker", worker).shutdown(Shutdown::After(SECOND));
    let supervisor = Supervisor::builder().child(worker).start();
    supervisor.link_with(parent.pid()).await.unwrap();

    node.stop().await;
    assert_eq!(journal.count("worker", Event::Dropped), 1);
    assert_eq!(node.local().overdue_kills(), 1);
}

#[tokio::test(start_paused = true)]
async fn contract_c98_linked_children_that_hang_cost_no_other_server_its_time() {
    let (log, _guard) = Log::start();
    let node = Node::start_local().await;
    let journal = Journal::default();
    for name in ["one", "two", "three"] {
        let hangs = Plan::linked(&format!("below {name}")).stops_in(FOREVER);
        let parent = Plan::new(name).stops_in(MILLISECOND * 4_900).with([hangs]);
        parent.start(&journal).await.unwrap();
    }

    let began = Instant::now();
    node.stop().await;
    assert!(began.elapsed() < SECOND * 17, "{:?}", began.elapsed());
    assert_eq!(journal.names(Event::Terminated), ["three", "two", "one"]);
    let kills = log.counts("did not stop in time after its parent");
    assert_eq!(kills.iter().sum::<u64>(), 3);
    assert_eq!(
        node.local().overdue_kills(),
        3,
        "the exit code depends on it"
    );
}
