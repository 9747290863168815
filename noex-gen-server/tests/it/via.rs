//! A custom registry: servers can be started, called and stopped by its names.

use std::collections::BTreeMap;
use std::sync::Arc;

use noex_core::{CallError, LocalNode, NameError, Pid};
use noex_gen_server::{Address, CastError, Dest, GenServer, Name, StartError};
use noex_testkit::memory::{Net, on};
use parking_lot::Mutex;

use crate::server::{Ask, Board, Init, Other, Probe, Tell};

/// The processes of all shards, by number. All nodes share this registry.
#[derive(Debug, Default)]
struct Shards(Mutex<BTreeMap<u32, Pid>>);

impl Shards {
    fn of(node: &LocalNode) -> Arc<Self> {
        node.extension().expect("the test adds it to all nodes")
    }

    fn on_all(nodes: &[LocalNode]) {
        let shards = Arc::new(Self::default());
        for node in nodes {
            node.extend(Arc::clone(&shards));
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct Shard(u32);

impl<S: GenServer> Dest<S> for Shard {
    fn resolve(&self) -> Result<Address<S>, CallError> {
        let node = LocalNode::current().ok_or(CallError::NoNode)?;
        let pid = Shards::of(&node).0.lock().get(&self.0).copied();
        Address::of_pid(node, pid.ok_or(CallError::NoProcess)?)
    }
}

impl Name for Shard {
    fn register(&self, node: &LocalNode, pid: Pid) -> Result<(), NameError> {
        let shards = Shards::of(node);
        let mut shards = shards.0.lock();
        match shards.get(&self.0) {
            Some(holder) if node.is_alive(*holder) => Err(NameError::Taken(*holder)),
            Some(_) | None => {
                shards.insert(self.0, pid);
                Ok(())
            }
        }
    }
}

/// Starts a server on `node` under the name `shard`.
async fn start(node: &LocalNode, shard: Shard) -> Result<Pid, StartError> {
    let server = Probe::start((Init::Ok, Board::new()));
    let server = server.name(shard).on(node).await?;
    Ok(server.pid())
}

#[tokio::test]
async fn local_and_remote_servers_can_be_used_by_custom_names() {
    let (_net, nodes) = Net::of(2);
    Shards::on_all(&nodes);
    for (node, shard) in nodes.iter().zip([Shard(7), Shard(8)]) {
        let pid = start(node, shard).await.unwrap();
        on(&nodes[0], async {
            Probe::cast(shard, Tell::Add(2)).unwrap();
            assert_eq!(Probe::call(shard, Ask::Sum).await, Ok(2));
            assert_eq!(Probe::call(&shard, Ask::Sum).await, Ok(2));
            Probe::stop(shard).await.unwrap();
            assert!(!node.is_alive(pid));
            let gone = Probe::call(shard, Ask::Sum).await;
            assert_eq!(gone, Err(CallError::NoProcess));
        })
        .await;
    }
}

#[tokio::test]
async fn a_server_can_not_be_started_under_a_taken_custom_name() {
    let (_net, nodes) = Net::of(1);
    Shards::on_all(&nodes);
    let first = start(&nodes[0], Shard(7)).await.unwrap();
    let second = start(&nodes[0], Shard(7)).await;
    assert_eq!(second, Err(StartError::AlreadyStarted(first)));
    on(&nodes[0], async { Probe::stop(Shard(7)).await })
        .await
        .unwrap();
    start(&nodes[0], Shard(7)).await.unwrap();
}

#[tokio::test]
async fn calls_to_custom_names_fail_with_the_same_errors_as_others() {
    let (_net, nodes) = Net::of(2);
    Shards::on_all(&nodes);
    let other = Other::start(()).name(Shard(1)).on(&nodes[0]);
    other.await.unwrap();
    on(&nodes[0], async {
        let nobody = Probe::call(Shard(7), Ask::Sum).await;
        assert_eq!(nobody, Err(CallError::NoProcess));
        let nobody = Probe::cast(Shard(7), Tell::Add(1));
        assert_eq!(nobody, Err(CastError::NoProcess(Tell::Add(1))));
        assert_eq!(Probe::stop(Shard(7)).await, Err(CallError::NoProcess));
        let wrong = Probe::call(Shard(1), Ask::Sum).await;
        assert_eq!(wrong, Err(CallError::WrongServer));
    })
    .await;
    let nowhere = Probe::call(Shard(1), Ask::Sum).await;
    assert_eq!(nowhere, Err(CallError::NoNode));
}

#[tokio::test]
async fn several_custom_names_can_be_called_at_once() {
    let (_net, nodes) = Net::of(2);
    Shards::on_all(&nodes);
    for (node, shard) in nodes.iter().zip([Shard(7), Shard(8)]) {
        start(node, shard).await.unwrap();
    }
    let to = [Shard(7), Shard(8), Shard(9)];
    let outcome = on(&nodes[0], Probe::call_many(to, Ask::Sum)).await;
    assert_eq!(outcome.replies, [(Shard(7), 0), (Shard(8), 0)]);
    assert_eq!(outcome.failures, [(Shard(9), CallError::NoProcess)]);
}
