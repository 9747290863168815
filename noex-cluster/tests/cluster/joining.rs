//! Nodes join a cluster by their seeds.

use noex_cluster::{NextVersion, Status};
use noex_testkit::free_port;
use tokio::time::timeout;

use super::harness::{DEADLINE, config, start, start_with_sync};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_join_by_a_seed() {
    let mut a = start(config("a", &[]));
    let mut b = start(config("b", &[a.id()]));
    a.sees(&[b.id()]).await;
    b.sees(&[a.id()]).await;
    timeout(DEADLINE, b.cluster.running()).await.unwrap();
    assert_eq!(
        (a.cluster.status(), b.cluster.status()),
        (Status::Running, Status::Running)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_learns_all_members_from_one_live_seed_among_dead_ones() {
    let mut a = start(config("a", &[]));
    let mut b = start(config("b", &[a.id()]));
    a.sees(&[b.id()]).await;
    let mut c = start(
        config("c", &[a.id()])
            .seed("127.0.0.1:1")
            .seed("127.0.0.1:2"),
    );
    c.sees(&[a.id(), b.id()]).await;
    a.sees(&[b.id(), c.id()]).await;
    b.sees(&[a.id(), c.id()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_seeds_runs_at_once() {
    let a = start(config("a", &[]));
    timeout(DEADLINE, a.cluster.running()).await.unwrap();
    assert_eq!(a.cluster.status(), Status::Running);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_dead_seeds_runs_alone_after_the_join_timeout() {
    let wait = std::time::Duration::from_millis(300);
    let a = start(config("a", &[]).seed("127.0.0.1:1").join_timeout(wait));
    timeout(DEADLINE, a.cluster.running()).await.unwrap();
    assert!(a.cluster.uptime() >= wait);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_joins_others_is_running_after_its_initial_sync() {
    let mut a = start(config("a", &[]));
    let (complete, completed) = tokio::sync::oneshot::channel::<()>();
    let initial_sync = async { completed.await.unwrap() };
    let b = start_with_sync(config("b", &[a.id()]), initial_sync);
    a.sees(&[b.id()]).await;
    assert_eq!(b.cluster.status(), Status::Starting);
    complete.send(()).unwrap();
    timeout(DEADLINE, b.cluster.running()).await.unwrap();
    assert_eq!(b.cluster.status(), Status::Running);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_initial_sync_does_not_complete_runs_after_the_join_timeout() {
    let mut a = start(config("a", &[]));
    let wait = std::time::Duration::from_secs(1);
    let config = config("b", &[a.id()]).join_timeout(wait);
    let b = start_with_sync(config, std::future::pending());
    a.sees(&[b.id()]).await;
    timeout(DEADLINE, b.cluster.running()).await.unwrap();
    assert!(b.cluster.uptime() >= wait);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seed_that_starts_later_is_found() {
    let port = free_port();
    let mut b = start(config("b", &[]).seed(format!("a@127.0.0.1:{port}")));
    let a = start(config("a", &[]).port(port));
    b.sees(&[a.id()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_name_behind_a_seed_is_used() {
    let mut a = start(config("a", &[]));
    let port = a.id().port();
    let b = start(config("b", &[]).seed(format!("other@127.0.0.1:{port}")));
    a.sees(&[b.id()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_recognises_itself_among_its_seeds() {
    let port = free_port();
    let mut a = start(
        config("a", &[])
            .port(port)
            .seed(format!("a@127.0.0.1:{port}")),
    );
    let b = start(config("b", &[a.id()]));
    a.sees(&[b.id()]).await;
    assert_eq!(a.cluster.nodes().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_returns_with_the_next_version_is_dialled_with_that_version() {
    let next = |config: noex_cluster::ClusterConfig| config.behave_as(NextVersion::Compatible);
    let mut old = start(config("b", &[]));
    let port = old.id().port();
    // `b` has no seeds, so only `a` dials. `a` remembers the handshake version of the old `b`.
    let mut a = start(next(config("a", &[old.id()])));
    a.sees(&[old.id()]).await;
    old.stop().await;
    a.sees(&[]).await;
    let new = start(next(config("b", &[])).port(port));
    a.sees(&[new.id()]).await;
}
