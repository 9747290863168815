//! The linked children of a server that exits normally.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use noex::prelude::*;
use noex::testing::cluster;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

/// What the helpers of one test have done.
type Done = Arc<Mutex<Vec<&'static str>>>;

struct Helper(Done);

#[noex::server]
impl Helper {
    fn init(done: Done) -> Self {
        Self(done)
    }

    #[cast]
    async fn work(&self, time: Duration) {
        sleep(time).await;
        self.0.lock().push("work");
    }

    #[cast]
    async fn hang(&self) {
        pending::<()>().await;
    }

    #[terminate]
    fn finish(&self) {
        self.0.lock().push("terminate");
    }
}

async fn helper_of(parent: Pid, done: &Done) -> ServerRef<Helper> {
    let start = Helper::start(Arc::clone(done)).link_with(parent);
    start.await.unwrap()
}

struct Session;

#[noex::server(entity, idle_timeout = SECOND)]
impl Session {
    fn init(_key: u32) -> Self {
        Self
    }

    #[call]
    async fn hire(&self) -> Pid {
        let helper = Helper::start_link(Done::default()).await.unwrap();
        helper.pid()
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c101_a_thousand_idle_entities_leave_no_linked_helper() {
    let node = Node::start_local().await;
    Session::host(()).await.unwrap();
    let mut helpers = Vec::new();
    for key in 0..1_000 {
        helpers.push(Session::of(key).hire().await.unwrap());
    }
    assert!(helpers.iter().all(|pid| node.local().is_alive(*pid)));
    sleep(2 * SECOND).await;
    assert!(!helpers.iter().any(|pid| node.local().is_alive(*pid)));
}

#[tokio::test(start_paused = true)]
async fn contract_c101_linked_children_and_theirs_stop_gracefully_after_a_normal_exit() {
    let _node = Node::start_local().await;
    let done = Done::default();
    let parent = Agent::start(|| ()).await.unwrap();
    let child = helper_of(parent.pid(), &done).await;
    let grandchild = helper_of(child.pid(), &done).await;
    child.work(SECOND).unwrap();
    grandchild.work(2 * SECOND).unwrap();

    parent.stop().await.unwrap();
    assert_eq!(*done.lock(), [""; 0], "the parent does not wait");
    assert_eq!(grandchild.ended().await, ExitReason::Normal);
    assert_eq!(*done.lock(), ["work", "terminate", "work", "terminate"]);
}

#[tokio::test(start_paused = true)]
async fn a_normal_exit_spares_partners_unlinked_children_and_those_of_tasks_or_other_nodes() {
    let net = cluster(2).await;
    let done = Done::default();
    let parent = net.run_on("a", Agent::start(|| ())).await.unwrap();
    let remote = net.run_on("b", helper_of(parent.pid(), &done)).await;
    let stop = async {
        let node = noex::process::LocalNode::current().unwrap();
        let partner = Helper::start(Arc::clone(&done)).await.unwrap();
        node.link(parent.pid(), partner.pid());
        let unlinked = helper_of(parent.pid(), &done).await;
        node.unlink(parent.pid(), unlinked.pid());
        let start = Helper::start_link(Arc::clone(&done));
        let of_task = Task::spawn_unlinked(start).await.unwrap().unwrap();

        sleep(SECOND).await;
        parent.stop().await.unwrap();
        sleep(SECOND).await;
        for helper in [partner, unlinked, of_task, remote] {
            helper.work(SECOND).unwrap();
        }
        sleep(2 * SECOND).await;
    };
    net.run_on("a", stop).await;
    assert_eq!(*done.lock(), ["work"; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_stopping_node_waits_for_such_a_child_unless_it_hangs() {
    let node = Node::start_local().await;
    let done = Done::default();
    let parent = Agent::start(|| ()).await.unwrap();
    helper_of(parent.pid(), &done).await.work(SECOND).unwrap();
    helper_of(parent.pid(), &done).await.hang().unwrap();
    parent.stop().await.unwrap();

    let began = Instant::now();
    node.stop().await;
    assert_eq!(*done.lock(), ["work", "terminate"]);
    assert!(began.elapsed() < 7 * SECOND, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn contract_c101_linked_children_and_theirs_stop_gracefully_when_their_node_stops() {
    let node = Node::start_local().await;
    let done = Done::default();
    let parent = Agent::start(|| ()).await.unwrap();
    let child = helper_of(parent.pid(), &done).await;
    let grandchild = helper_of(child.pid(), &done).await;
    child.work(SECOND).unwrap();
    grandchild.work(2 * SECOND).unwrap();
    for _ in 0..3 {
        helper_of(parent.pid(), &done).await.hang().unwrap();
    }

    let began = Instant::now();
    node.stop().await;
    assert_eq!(*done.lock(), ["work", "terminate", "work", "terminate"]);
    assert!(began.elapsed() < 8 * SECOND, "{:?}", began.elapsed());
}
